//! Collects the settings of a UI or schema registry from its mounted files, variables and flags.

use std::path::{Path, PathBuf};

use super::service::Service;
use super::yaml;
use crate::config::properties;

const YAML_EXTENSIONS: [&str; 3] = ["yml", "yaml", "json"];
const PROPERTIES_EXTENSIONS: [&str; 2] = ["properties", "conf"];
/// The variables that hold a whole config file. Others may, if the command writes them to one.
const DOCUMENT_VARIABLES: [&str; 3] =
    ["AKHQ_CONFIGURATION", "SPRING_APPLICATION_JSON", "CONSOLE_CONFIG_FILE"];
/// The ends of the names of variables that hold flags.
const FLAG_VARIABLE_SUFFIXES: [&str; 3] = ["_OPTS", "_OPTIONS", "_ARGS"];

/// The settings of a program in a container.
#[derive(Default)]
pub struct ProgramConfig {
    /// In rising precedence. One file does not override another, because klog cannot know which of
    /// them the program reads.
    settings: Vec<Setting>,
    /// The configs that could not be read, each with the reason.
    pub unreadable: Vec<String>,
}

pub struct Setting {
    /// As written.
    pub name: String,
    pub value: String,
    pub location: String,
}

impl ProgramConfig {
    pub fn read(service: &Service) -> ProgramConfig {
        let mut config = ProgramConfig::default();
        for path in config_files(service) {
            match read_file(service, &path) {
                Ok(entries) => config.add_document(service, &path.display().to_string(), entries),
                Err(reason) => config.unreadable.push(format!("{}: {reason}", path.display())),
            }
        }

        for (name, text) in service
            .environment
            .iter()
            .filter(|(_, value)| value.contains('\n') || value.starts_with('{'))
        {
            match yaml::parse_flat("", text) {
                Ok(entries) => config.add_document(service, &location_of(service, name), entries),
                Err(_) if DOCUMENT_VARIABLES.contains(&name.as_str()) => {
                    config.unreadable.push(format!("{name}: it is not valid YAML"))
                }
                Err(_) => {}
            }
        }

        for (name, value) in service.environment.iter().filter(|(_, value)| !value.is_empty()) {
            config.set(name, value, location_of(service, name));
        }
        for (name, flags) in &service.environment {
            if FLAG_VARIABLE_SUFFIXES.iter().any(|suffix| name.ends_with(suffix)) {
                config.add_flags(flags, &location_of(service, name));
            }
        }
        for argument in service.entrypoint.iter().chain(&service.command) {
            config.add_flags(argument, &service.command_location);
        }
        config
    }

    /// Returns the settings with one of these names, in falling precedence. See [`is_one_of`].
    pub fn all<'a>(&'a self, names: &'a [&'a str]) -> impl Iterator<Item = &'a Setting> {
        self.settings.iter().rev().filter(move |setting| is_one_of(&setting.name, names))
    }

    /// Returns the first of these settings that is turned on.
    pub fn enabled<'a>(&'a self, names: &'a [&'a str]) -> Option<&'a Setting> {
        self.all(names).find(|setting| !is_off(&setting.value))
    }

    fn add_document(&mut self, service: &Service, location: &str, entries: Vec<(String, String)>) {
        for (name, value) in entries {
            let value = resolve_placeholder(service, &value).to_owned();
            self.settings.push(Setting { name, value, location: location.to_owned() });
        }
    }

    /// Adds each `-DNAME=VALUE` and `--NAME=VALUE`.
    fn add_flags(&mut self, text: &str, location: &str) {
        for word in text.split_whitespace() {
            let word = word.replace(['"', '\''], "");
            if let Some((name, value)) = word
                .strip_prefix("-D")
                .or(word.strip_prefix("--"))
                .and_then(|flag| flag.split_once('='))
            {
                self.set(name, value, location.to_owned());
            }
        }
    }

    fn set(&mut self, name: &str, value: &str, location: String) {
        self.settings.retain(|setting| !alphanumerics(&setting.name).eq(alphanumerics(name)));
        self.settings.push(Setting {
            name: name.to_owned(),
            value: value.trim().to_owned(),
            location,
        });
    }
}

/// Compares whole names, without regard to case, separators and list indexes. These programs take
/// `kafka.clusters[0].read-only` and `KAFKA_CLUSTERS_0_READONLY` for one setting.
pub fn is_one_of(name: &str, names: &[&str]) -> bool {
    let letters = |name| alphanumerics(name).filter(|c| !c.is_ascii_digit());
    names.iter().any(|other| letters(name).eq(letters(other)))
}

pub fn is_off(value: &str) -> bool {
    ["", "false", "no", "off", "0", "none", "disabled"]
        .iter()
        .any(|off| value.eq_ignore_ascii_case(off))
}

fn alphanumerics(name: &str) -> impl Iterator<Item = char> {
    name.chars().filter(char::is_ascii_alphanumeric).map(|c| c.to_ascii_lowercase())
}

fn location_of(service: &Service, variable: &str) -> String {
    service.variable_locations.get(variable).unwrap_or(&service.location).clone()
}

/// Returns the mounted files that have a config's extension, and those without an extension that a
/// variable or flag names.
fn config_files(service: &Service) -> Vec<PathBuf> {
    let is_config = |path: &PathBuf| {
        has_extension(path, &YAML_EXTENSIONS) || has_extension(path, &PROPERTIES_EXTENSIONS)
    };
    let texts = service.environment.values().chain(&service.entrypoint).chain(&service.command);
    let words = texts
        .flat_map(|text| text.split([' ', ',', '=', ':', '"', '\'']))
        .filter(|word| word.starts_with('/'));
    let named = words.map(PathBuf::from).filter(|path| {
        service.mounts.may_exist(path) && (is_config(path) || path.extension().is_none())
    });
    let mut files: Vec<PathBuf> =
        service.mounts.files().into_iter().filter(is_config).chain(named).collect();
    files.sort();
    files.dedup();
    files
}

fn has_extension(path: &Path, extensions: &[&str]) -> bool {
    path.extension().is_some_and(|own| extensions.iter().any(|extension| own == *extension))
}

/// The error does not quote the file, which may hold passwords.
fn read_file(service: &Service, path: &Path) -> Result<Vec<(String, String)>, String> {
    if !has_extension(path, &PROPERTIES_EXTENSIONS) {
        let is_yaml = has_extension(path, &YAML_EXTENSIONS);
        match service.mounts.read_text(path).map(|text| yaml::parse_flat("", &text)) {
            // A properties file is one string in YAML.
            Ok(Ok(entries)) if is_yaml || entries.iter().all(|(name, _)| !name.is_empty()) => {
                return Ok(entries);
            }
            Ok(_) if is_yaml => return Err("it is not valid YAML".to_owned()),
            Err(error) if is_yaml => return Err(error.to_string()),
            Ok(_) | Err(_) => {}
        }
    }
    let entries = service
        .mounts
        .read(path)
        .and_then(|bytes| properties::decode(&bytes))
        .map_err(|error| error.to_string())?;
    Ok(entries.into_iter().map(|property| (property.key, property.value)).collect())
}

/// Resolves a value of the form `${NAME}`, `${NAME:DEFAULT}` or `${?NAME}` from the container's
/// variables.
fn resolve_placeholder<'a>(service: &'a Service, value: &'a str) -> &'a str {
    let value = value.trim().trim_matches('"');
    let Some(reference) = value.strip_prefix("${").and_then(|rest| rest.strip_suffix('}')) else {
        return value;
    };
    let (name, default) = match reference.strip_prefix('?') {
        Some(name) => (name, ""),
        None => reference.split_once(':').unwrap_or((reference, value)),
    };
    service.variable(name).unwrap_or(default)
}
