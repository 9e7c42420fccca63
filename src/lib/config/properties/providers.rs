//! Resolves config provider variables such as `${env:PASSWORD}` (KIP-421).
//!
//! As in Kafka, a variable whose provider is not listed in `config.providers` is plain text.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::config::properties::{self, Property};
use crate::config::{items, text};

/// The key that lists providers, and the prefix of their class and parameter keys.
pub const PROVIDERS: &str = "config.providers";

/// The declared providers.
#[derive(Debug)]
pub struct Providers {
    /// The class of each provider, if one is set.
    classes: BTreeMap<String, Option<String>>,
    /// Paths in variables are relative to this directory.
    directory: PathBuf,
}

impl Providers {
    /// Returns the providers `env`, `file` and `directory`, for a file in `directory` that cannot
    /// declare any.
    pub fn predeclared(directory: &Path) -> Providers {
        let classes = [
            ("env", "EnvVarConfigProvider"),
            ("file", "FileConfigProvider"),
            ("directory", "DirectoryConfigProvider"),
        ];
        Providers {
            classes: classes.map(|(name, class)| (name.to_owned(), Some(class.to_owned()))).into(),
            directory: directory.to_owned(),
        }
    }

    /// Removes the provider declarations from `entries`. Parameters are ignored: they only restrict
    /// variables from untrusted sources.
    pub fn take_from(entries: &mut Vec<Property>) -> Providers {
        let is_ours = |entry: &mut Property| {
            entry
                .key
                .strip_prefix(PROVIDERS)
                .is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
        };
        let declared: BTreeMap<String, String> =
            entries.extract_if(.., is_ours).map(|entry| (entry.key, entry.value)).collect();
        let names = declared.get(PROVIDERS).into_iter().flat_map(|names| items(names));
        let classes: BTreeMap<_, _> = names
            .map(|name| {
                (name.to_owned(), declared.get(&format!("{PROVIDERS}.{name}.class")).cloned())
            })
            .collect();
        Providers { classes, directory: PathBuf::new() }
    }

    /// Like [`Self::substitute`], and trims the result like any other property value.
    pub fn resolve(&self, value: &str) -> Result<String, String> {
        Ok(self.substitute(value)?.trim_ascii().to_owned())
    }

    /// Substitutes each `${PROVIDER:KEY}` and `${PROVIDER:PATH:KEY}`, without recursion.
    ///
    /// Fails if a variable cannot be resolved. Kafka keeps the literal text instead, which makes a
    /// guessable password.
    pub fn substitute(&self, value: &str) -> Result<String, String> {
        let mut whole = String::new();
        let mut rest = value;
        while let Some((before, after)) = rest.split_once("${")
            && let Some((variable, behind)) = after.split_once('}')
        {
            whole += before;
            let Some(provided) = self.provided(variable) else {
                whole += "${";
                rest = after;
                continue;
            };
            // If the `}` is missing, the variable extends into the following text, which may be a
            // password.
            let shown = variable.split(['"', '\'', ' ']).next().unwrap_or_default();
            whole += &provided.map_err(|why| format!("${{{shown}}}: {why}"))?;
            rest = behind;
        }
        Ok(whole + rest)
    }

    /// Returns the variables in `value` that [`Self::substitute`] replaces, as they are written.
    pub fn variables(&self, value: &str) -> Vec<String> {
        let variables = value.split("${").skip(1).filter_map(|rest| Some(rest.split_once('}')?.0));
        let declared = variables.filter(|variable| {
            variable.split_once(':').is_some_and(|(name, _)| self.classes.contains_key(name))
        });
        declared.map(|variable| format!("${{{variable}}}")).collect()
    }

    /// Returns whether `value` has a variable whose provider is not declared.
    pub fn has_unknown_provider(&self, value: &str) -> bool {
        let mut names = value
            .split("${")
            .skip(1)
            .filter_map(|rest| Some(rest.split_once('}')?.0.split_once(':')?.0));
        names.any(|name| !self.classes.contains_key(name))
    }

    /// Returns whether `value` has text that looks like a variable but is not substituted, such as
    /// a shell's `${NAME}` or `$NAME`.
    pub fn has_literal_variable(&self, value: &str) -> bool {
        let is_name = |name: &str| {
            name.starts_with(|c: char| c.is_ascii_uppercase())
                && name.bytes().all(|byte| matches!(byte, b'A'..=b'Z' | b'0'..=b'9' | b'_'))
        };
        let mut variables =
            value.split("${").skip(1).filter_map(|rest| Some(rest.split_once('}')?.0));
        variables.any(|variable| !variable.contains(':'))
            || self.has_unknown_provider(value)
            || value.strip_prefix('$').is_some_and(is_name)
    }

    /// Resolves one variable. Returns `None` if its provider is not declared.
    fn provided(&self, variable: &str) -> Option<Result<String, String>> {
        let (name, rest) = variable.split_once(':')?;
        let Some(class) = self.classes.get(name)? else {
            return Some(Err(format!("{PROVIDERS}.{name}.class is not set")));
        };
        let (path, key) = rest.split_once(':').unwrap_or(("", rest));
        Some(match (class.rsplit('.').next(), path) {
            (Some("EnvVarConfigProvider"), "") => variable_of(key),
            (Some("EnvVarConfigProvider"), _) => {
                Err(format!("EnvVarConfigProvider takes no path: use ${{{name}:VARIABLE}}"))
            }
            (Some("FileConfigProvider" | "DirectoryConfigProvider"), "") => {
                Err(format!("missing path: use ${{{name}:PATH:KEY}}"))
            }
            (Some("FileConfigProvider"), _) => property(&self.directory.join(path), key),
            (Some("DirectoryConfigProvider"), _) => file_in(&self.directory.join(path), key),
            (_, _) => Err("unsupported provider class: expected EnvVarConfigProvider, \
                     FileConfigProvider or DirectoryConfigProvider"
                .to_owned()),
        })
    }
}

fn variable_of(key: &str) -> Result<String, String> {
    // `VarError` would reveal a value that is not UTF-8.
    std::env::var(key)
        .map_err(|_| "the environment variable is not set, or is not valid UTF-8".to_owned())
}

fn file_in(directory: &Path, name: &str) -> Result<String, String> {
    let text = text::read(directory.join(name)).map_err(|error| error.to_string())?;
    // A trailing newline is not part of the secret.
    Ok(text.trim_end_matches(['\r', '\n']).to_owned())
}

fn property(path: &Path, key: &str) -> Result<String, String> {
    let entries = properties::read(path).map_err(|error| error.to_string())?;
    entries
        .into_iter()
        .find(|entry| entry.key == key)
        .map(|entry| entry.value)
        .ok_or_else(|| "the file has no such key".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_stand_for_what_their_providers_have() {
        let directory = tempfile::tempdir().expect("a folder");
        let at = directory.path().display().to_string();
        let declared = "config.providers=e, f,d,vault,bare\nconfig.providers.e.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
            config.providers.f.class=FileConfigProvider\nconfig.providers.f.param.allowed.paths=/\nconfig.providers.d.class=DirectoryConfigProvider
            config.providers.vault.class=com.example.Vault\nconfig.providers.unnamed.class=FileConfigProvider\nconfig.providersx=1";
        for (name, text) in
            [("said", declared), ("secrets", "a=1\nb = ${e:PATH}"), ("one", "s3cret\n")]
        {
            std::fs::write(directory.path().join(name), text).expect("writes");
        }
        let mut entries = properties::read(directory.path().join("said")).expect("reads");
        let providers = Providers::take_from(&mut entries);
        assert_eq!(
            entries.iter().map(|entry| entry.key.as_str()).collect::<Vec<_>>(),
            ["config.providersx"]
        );
        for (value, expected) in [
            ("${e:PATH}", Ok(std::env::var("PATH").expect("is set").as_str())),
            ("x=\"${f:AT/secrets:a}\" ${f:AT/secrets:b}!", Ok("x=\"1\" ${e:PATH}!")),
            ("<${d:AT:one}>", Ok("<s3cret>")),
            ("a=\"${e:U\" password=\"s3cret\" b=\"${e:B}\"", Err("${e:U}: ")),
            (
                "$ ${ ${e} ${unnamed:a:b} ${${f:AT/secrets:a}} ${e:",
                Ok("$ ${ ${e} ${unnamed:a:b} ${1} ${e:"),
            ),
            ("${e:KLOG_NOT_SET}", Err("${e:KLOG_NOT_SET}: the environment variable is not set")),
            ("${e:a:b}", Err("use ${e:VARIABLE}")),
            ("${f:a}", Err("use ${f:PATH:KEY}")),
            ("${f:AT/secrets:c}", Err("no such key")),
            ("${f:AT/none:a}", Err("No such file")),
            ("${d:AT:none}", Err("No such file")),
            ("${vault:a:b}", Err("unsupported provider class")),
            ("${bare:a}", Err("config.providers.bare.class is not set")),
        ] {
            match (
                providers.resolve(
                    &value.replace("AT/", &format!("{at}/")).replace(":AT:", &format!(":{at}:")),
                ),
                expected,
            ) {
                (Ok(got), Ok(expected)) => assert_eq!(got, expected),
                (Err(got), Err(expected)) => assert!(got.contains(expected), "{got}"),
                (got, _) => panic!("{value}: {got:?}"),
            }
        }
    }
}
