//! Variables in a file of properties, such as `${env:PASSWORD}`, which keep secrets out of it (KIP-421). Must never know what a property does.
//!
//! The file names its providers in `config.providers`. What stands between `${` and `}` and names none of them is plain text, as in Kafka.

use std::collections::BTreeMap;
use std::path::Path;

use klog::config::{items, text};

use super::properties::{self, Entry};

/// The key with the names of providers; those of their classes and parameters begin with it.
pub const PROVIDERS: &str = "config.providers";

/// The providers of a file: each name with its class, if that is given.
#[derive(Debug)]
pub struct Providers(BTreeMap<String, Option<String>>);

impl Providers {
    /// Takes what is said of providers out of `entries`. Their parameters only fence in variables that others write, and here there are none.
    pub fn take_from(entries: &mut Vec<Entry>) -> Providers {
        let is_ours = |entry: &mut Entry| entry.key.strip_prefix(PROVIDERS).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'));
        let said: BTreeMap<String, String> = entries.extract_if(.., is_ours).map(|entry| (entry.key, entry.value)).collect();
        let names = said.get(PROVIDERS).into_iter().flat_map(|names| items(names));
        Providers(names.map(|name| (name.to_owned(), said.get(&format!("{PROVIDERS}.{name}.class")).cloned())).collect())
    }

    /// `value` with what each `${PROVIDER:KEY}` or `${PROVIDER:PATH:KEY}` stands for; that is not searched for variables again.
    ///
    /// # Errors
    /// Where a variable stands for nothing. Kafka leaves it as it is, and so makes a password of a text that anybody can guess.
    pub fn resolved(&self, value: &str) -> Result<String, String> {
        let (mut whole, mut rest) = (String::new(), value);
        while let Some((before, after)) = rest.split_once("${")
            && let Some((variable, behind)) = after.split_once('}')
        {
            whole += before;
            let Some(provided) = self.provided(variable) else {
                whole += "${";
                rest = after;
                continue;
            };
            // Where its `}` was forgotten, it reaches into what follows, and that may be a password.
            let shown = variable.split(['"', '\'', ' ']).next().unwrap_or_default();
            whole += &provided.map_err(|why| format!("${{{shown}}}: {why}"))?;
            rest = behind;
        }
        Ok((whole + rest).trim_ascii().to_owned())
    }

    /// Whether `value` has what looks like a variable, and names no provider.
    pub fn is_lacking_in(&self, value: &str) -> bool {
        let mut names = value.split("${").skip(1).filter_map(|rest| Some(rest.split_once('}')?.0.split_once(':')?.0));
        names.any(|name| !self.0.contains_key(name))
    }

    /// Nothing where `variable` names no provider.
    fn provided(&self, variable: &str) -> Option<Result<String, String>> {
        let (name, rest) = variable.split_once(':')?;
        let Some(class) = self.0.get(name)? else { return Some(Err(format!("{PROVIDERS}.{name}.class is not set"))) };
        let (path, key) = rest.split_once(':').unwrap_or(("", rest));
        Some(match (class.rsplit('.').next(), path) {
            (Some("EnvVarConfigProvider"), "") => variable_of(key),
            (Some("EnvVarConfigProvider"), _) => Err(format!("EnvVarConfigProvider takes no path: use ${{{name}:VARIABLE}}")),
            (Some("FileConfigProvider" | "DirectoryConfigProvider"), "") => Err(format!("missing path: use ${{{name}:PATH:KEY}}")),
            (Some("FileConfigProvider"), _) => property(path, key),
            (Some("DirectoryConfigProvider"), _) => file_in(path, key),
            (_, _) => {
                Err("unsupported provider class: expected EnvVarConfigProvider, FileConfigProvider or DirectoryConfigProvider".to_owned())
            }
        })
    }
}

fn variable_of(key: &str) -> Result<String, String> {
    // The error of the standard library shows a value that is not UTF-8.
    std::env::var(key).map_err(|_| "the environment variable is not set, or is not valid UTF-8".to_owned())
}

fn file_in(folder: &str, name: &str) -> Result<String, String> {
    let text = text::read(Path::new(folder).join(name)).map_err(|error| error.to_string())?;
    // `echo` and editors end a file in a newline, which nobody means for a part of the secret.
    Ok(text.trim_end_matches(['\r', '\n']).to_owned())
}

fn property(path: &str, key: &str) -> Result<String, String> {
    let entries = properties::read(path).map_err(|error| error.to_string())?;
    entries.into_iter().find(|entry| entry.key == key).map(|entry| entry.value).ok_or_else(|| "the file has no such key".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_stand_for_what_their_providers_have() {
        let folder = tempfile::tempdir().expect("a folder");
        let at = folder.path().display().to_string();
        let said = "config.providers=e, f,d,vault,bare\nconfig.providers.e.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
            config.providers.f.class=FileConfigProvider\nconfig.providers.f.param.allowed.paths=/\nconfig.providers.d.class=DirectoryConfigProvider
            config.providers.vault.class=com.example.Vault\nconfig.providers.unnamed.class=FileConfigProvider\nconfig.providersx=1";
        for (name, text) in [("said", said), ("secrets", "a=1\nb = ${e:PATH}"), ("one", "s3cret\n")] {
            std::fs::write(folder.path().join(name), text).expect("writes");
        }
        let mut entries = properties::read(folder.path().join("said")).expect("reads");
        let providers = Providers::take_from(&mut entries);
        assert_eq!(entries.iter().map(|entry| entry.key.as_str()).collect::<Vec<_>>(), ["config.providersx"]);
        for (value, expected) in [
            ("${e:PATH}", Ok(std::env::var("PATH").expect("is set").as_str())),
            ("x=\"${f:AT/secrets:a}\" ${f:AT/secrets:b}!", Ok("x=\"1\" ${e:PATH}!")),
            ("<${d:AT:one}>", Ok("<s3cret>")),
            ("a=\"${e:U\" password=\"s3cret\" b=\"${e:B}\"", Err("${e:U}: ")),
            ("$ ${ ${e} ${unnamed:a:b} ${${f:AT/secrets:a}} ${e:", Ok("$ ${ ${e} ${unnamed:a:b} ${1} ${e:")),
            ("${e:KLOG_NOT_SET}", Err("${e:KLOG_NOT_SET}: the environment variable is not set")),
            ("${e:a:b}", Err("use ${e:VARIABLE}")),
            ("${f:a}", Err("use ${f:PATH:KEY}")),
            ("${f:AT/secrets:c}", Err("no such key")),
            ("${f:AT/none:a}", Err("No such file")),
            ("${d:AT:none}", Err("No such file")),
            ("${vault:a:b}", Err("unsupported provider class")),
            ("${bare:a}", Err("config.providers.bare.class is not set")),
        ] {
            match (providers.resolved(&value.replace("AT/", &format!("{at}/")).replace(":AT:", &format!(":{at}:"))), expected) {
                (Ok(got), Ok(expected)) => assert_eq!(got, expected),
                (Err(got), Err(expected)) => assert!(got.contains(expected), "{got}"),
                (got, _) => panic!("{value}: {got:?}"),
            }
        }
    }
}
