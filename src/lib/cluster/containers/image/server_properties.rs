//! Applies the lines of a `server.properties`, or the variables that an image turns into such
//! lines.

use super::environment::Variable;
use super::foreign_keys;
use super::stray_overrides::OVERRIDE_PREFIX;
use crate::cluster::containers::ContainerError;
use crate::config::properties::Property;
use crate::config::properties::providers::{PROVIDERS, Providers};
use crate::config::{self, JAAS, start_key};

/// Sets a config, given its name and value.
pub type Apply<'a> = &'a mut dyn FnMut(&str, &str) -> Result<(), String>;

/// Calls `apply` for each broker config and each of `flags` in a file. Legacy and vendor keys go to
/// `foreign`.
pub fn apply_file(
    entries: Vec<Property>,
    flags: &[&str],
    foreign: &mut config::Settings,
    apply: Apply<'_>,
) -> Result<(), String> {
    apply_properties(entries, None, flags, foreign, apply)
}

/// Treats variables like the lines of a properties file, which is what the images turn them into.
/// The caller must call `Ignored::take_stray_overrides` once it knows the listeners.
pub fn apply_variables(
    variables: Vec<Variable>,
    foreign: &mut config::Settings,
    apply: Apply<'_>,
) -> Result<(), ContainerError> {
    let numbered = variables
        .into_iter()
        .enumerate()
        .map(|(line, Variable { name, key, value })| (name, Property { line, key, value }));
    let (names, entries): (Vec<_>, Vec<_>) = numbered.unzip();
    apply_properties(entries, Some(&names), &[], foreign, apply).map_err(ContainerError::new)
}

/// Reports all errors at once. If there are `variables`, an entry's line is an index into them.
fn apply_properties(
    mut entries: Vec<Property>,
    variables: Option<&[String]>,
    flags: &[&str],
    foreign: &mut config::Settings,
    apply: Apply<'_>,
) -> Result<(), String> {
    let providers = Providers::take_from(&mut entries);
    let mut errors = Vec::new();
    for entry in entries {
        let key = entry.key.as_str();
        let variable = variables.and_then(|names| names.get(entry.line));
        let is_flag = flags.contains(&key);
        let is_key = variable.is_some()
            || entry.has_printable_key()
            || key.starts_with("confluent.")
            || foreign_keys::is_of_absent_component(key);

        // A continuation has joined the next line to this value. A later error about the value
        // would print that line's password.
        let result = if !key.ends_with(JAAS)
            && entry.value.to_ascii_lowercase().replace('_', ".").contains(JAAS)
        {
            Err(format!("the value contains {JAAS}: check for a trailing backslash"))
        } else if is_flag || start_key(key).is_some() {
            apply_known(&entry, &providers, apply)
        } else {
            let checked = if variable.is_some() && key.starts_with(OVERRIDE_PREFIX) {
                Ok(())
            } else if is_key {
                foreign_keys::check(&key.to_ascii_lowercase())
            } else if is_shell_variable(&entry) {
                foreign_keys::check_variable(key)
            } else {
                Err("unknown or invalid config".to_owned())
            };
            if checked.is_ok() {
                foreign.insert(entry.key.clone(), entry.value.clone());
            }
            checked
        };
        if let Err(reason) = result {
            errors.push(format!(
                "{}: {reason}",
                variable.cloned().unwrap_or_else(|| format!("line {}", entry.line))
            ));
        }
    }
    if errors.is_empty() { Ok(()) } else { Err(errors.join("; ")) }
}

/// Returns whether a line such as `JMX_PORT=9999` is meant for Kafka's start scripts. Any other
/// line without a key may be a part of a password, so no warning can name it.
fn is_shell_variable(entry: &Property) -> bool {
    let is_word = |word: &str| {
        word.starts_with(|first: char| first.is_ascii_uppercase())
            && word.bytes().all(|byte| byte.is_ascii_uppercase() || byte.is_ascii_digit())
    };
    !entry.value.is_empty() && entry.key.contains('_') && entry.key.split('_').all(is_word)
}

fn apply_known(entry: &Property, providers: &Providers, apply: Apply<'_>) -> Result<(), String> {
    // An unexpanded variable would be a guessable password.
    if providers.has_unknown_provider(&entry.value) {
        return Err(format!(
            "the value uses a variable ${{NAME:…}} whose NAME is not in {PROVIDERS}"
        ));
    }
    let value = providers.resolve(&entry.value)?;
    // A value with '=' may have swallowed another setting, which could be a password. Errors about
    // lists come later and quote them.
    let hidden = || format!("invalid value for {}", entry.key);
    if value.contains('=')
        && (entry.key.ends_with("listeners")
            || entry.key.ends_with("mechanisms")
            || entry.key.ends_with(".map"))
    {
        return Err(hidden());
    }
    apply(&entry.key, &value)
        .map_err(|reason| if value.contains(['=', '\n']) { hidden() } else { reason })
}
