//! Rewrites arguments that clap would misread or reject, mostly habits from kcat.

use std::ffi::OsString;

use clap::{Arg, Command};

use super::{aliases, help};
use crate::command::Subcommand;
use crate::error::Failure;

/// The flags whose values may start with `=`.
const DELIMITERS: [&str; 2] = ["key-delimiter", "delimiter"];

/// The ids of the global flags that can be repeated.
const REPEATABLE: [&str; 2] = ["property", "address_map"];

/// Positional arguments that are flags in other tools, and in `produce` and `consume`.
const NAMES: [(&str, &str); 2] = [("topic", "-t"), ("group", "-g")];

/// Returns the arguments to pass to clap, and the full name of the command that they select, such
/// as `klog topic list`.
pub(super) fn normalize(
    tree: &Subcommand,
    words: Vec<OsString>,
) -> Result<(Vec<OsString>, String), Failure> {
    let root = &help::parser_of(tree, tree.name);
    let mut selected = tree;
    let mut selected_parser = None;
    let mut words = words.into_iter().peekable();
    let mut command_name = root.get_name().to_owned();
    let mut normalized = Vec::from_iter(words.next());
    // For a global flag, clap keeps only the values after the last subcommand that has any. So the
    // repeatable ones are repeated after each subcommand.
    let mut properties = Vec::new();
    while let Some(word) = words.next_if(|word| word != "--") {
        let command = selected_parser.as_ref().unwrap_or(root);
        let text = word.to_str().unwrap_or_default();
        let next = words
            .peek()
            .and_then(|next| next.to_str())
            .filter(|next| !is_flag(root, command, &command_name, next));
        if let Some(translation) = aliases::translate(root, command, &command_name, text, next)? {
            let rest = words.skip(usize::from(translation.uses_next));
            words = Vec::from_iter(translation.words.into_iter().map(OsString::from).chain(rest))
                .into_iter()
                .peekable();
            continue;
        }

        let (flag_name, attached) = match text.split_once('=') {
            Some((flag_name, value)) => (flag_name, Some(value)),
            None => (text, None),
        };
        let name =
            attached.or_else(|| words.peek()?.to_str()).filter(|name| !name.starts_with('-'));
        // The flag whose value is the next word.
        let mut expects_value = None;
        if name.is_some() && is_redundant_flag(command, flag_name)? {
            match attached {
                Some(value) => normalized.push(value.into()),
                None => normalized.extend(words.next()),
            }
            continue;
        } else if let Some(long) = flag_name.strip_prefix("--") {
            if let Some(flag) =
                value_flags(root, command).find(|flag| flag.get_long() == Some(long))
            {
                let is_optional = flag.get_num_args().is_some_and(|range| range.min_values() == 0);
                let is_bare = flag.is_require_equals_set() || (is_optional && name.is_none());
                if attached.is_none() && !is_bare {
                    expects_value = Some(flag);
                }
                remember_property(&mut properties, flag, attached, words.peek());
            }
        } else if let Some(letters) = text.strip_prefix('-') {
            if let Some((flag, letter, value)) = find_short_value_flag(root, command, letters) {
                let attached = if value.is_empty() {
                    expects_value = Some(flag);
                    None
                } else {
                    Some(value.strip_prefix('=').unwrap_or(value))
                };
                remember_property(&mut properties, flag, attached, words.peek());
                if DELIMITERS.contains(&flag.get_long().unwrap_or_default())
                    && is_equals_sign(letter, value)?
                {
                    normalized.push(format!("{text}=").into());
                    continue;
                }
            }
        } else if let Some(inner) = selected.find(text) {
            selected = inner;
            selected_parser = Some(help::own_parser(inner));
            command_name = format!("{command_name} {}", inner.name);
            normalized.push(word);
            normalized.extend(properties.iter().cloned());
            continue;
        } else if command.get_positionals().any(Arg::is_trailing_var_arg_set) {
            // The remaining arguments belong to another program.
            normalized.push(word);
            break;
        }

        if let Some(flag) = expects_value
            && flag.is_allow_hyphen_values_set()
            && let Some(next) = words.peek().and_then(|next| next.to_str())
            && is_flag(root, command, &command_name, next)
        {
            return Err(missing_value(flag, text, next));
        }
        normalized.push(word);
        if expects_value.is_some() {
            normalized.extend(words.next());
        }
    }
    normalized.extend(words);
    Ok((normalized, command_name))
}

/// Returns the arguments of `command` that take a value, followed by the global ones.
fn value_flags<'a>(root: &'a Command, command: &'a Command) -> impl Iterator<Item = &'a Arg> {
    command
        .get_arguments()
        .chain(root.get_arguments())
        .filter(|flag| flag.get_action().takes_values())
}

/// Finds the first flag that takes a value in a group of short flags. Also returns its letter and
/// the rest of the group, which is the value.
fn find_short_value_flag<'a, 'w>(
    root: &'a Command,
    command: &'a Command,
    letters: &'w str,
) -> Option<(&'a Arg, char, &'w str)> {
    letters.char_indices().find_map(|(index, letter)| {
        let flag = value_flags(root, command).find(|flag| flag.get_short() == Some(letter))?;
        Some((flag, letter, &letters[index + letter.len_utf8()..]))
    })
}

/// Returns the error for a flag, written as `typed`, whose value would be the flag `next`.
fn missing_value(flag: &Arg, typed: &str, next: &str) -> Failure {
    let long = flag.get_long().unwrap_or_default();
    Failure::usage(format!("{typed} requires a value, but is followed by the flag {next}"))
        .hint(format!("to use it as the value, write --{long}={next}"))
}

/// Adds `flag` and its value to `properties` if it is a repeatable global flag. The value is
/// `attached`, or else the `next` word.
fn remember_property(
    properties: &mut Vec<OsString>,
    flag: &Arg,
    attached: Option<&str>,
    next: Option<&OsString>,
) {
    if !REPEATABLE.contains(&flag.get_id().as_str()) {
        return;
    }
    if let Some(value) = attached.map(OsString::from).or_else(|| next.cloned()) {
        properties.push(format!("--{}", flag.get_long().unwrap_or_default()).into());
        properties.push(value);
    }
}

/// Returns whether `word` is a flag of this command. Values may start with `-`, but
/// `-g $GROUP --dry-run` with an empty variable must not use `--dry-run` as the group and make real
/// changes.
fn is_flag(root: &Command, command: &Command, command_name: &str, word: &str) -> bool {
    let flags = || command.get_arguments().chain(root.get_arguments());
    if let Some(long) = word.strip_prefix("--") {
        let long = long.split_once('=').map_or(long, |(long, _)| long);
        return long == "help"
            || aliases::is_known(command_name, &format!("--{long}"))
            || flags().any(|flag| flag.get_long() == Some(long));
    }
    let letters = word.strip_prefix('-').unwrap_or_default();
    !letters.is_empty()
        && letters
            .chars()
            .all(|letter| letter == 'h' || flags().any(|flag| flag.get_short() == Some(letter)))
}

/// Returns whether a delimiter is `=`. kcat reads the `=` of `-K=…` as part of the delimiter, and
/// clap does not. A longer value is rejected, because a wrong guess would silently produce
/// different keys.
fn is_equals_sign(letter: char, value: &str) -> Result<bool, Failure> {
    match value.strip_prefix('=') {
        None => Ok(false),
        Some("") => Ok(true),
        Some(rest) => {
            let both = format!("write -{letter} '{value}' or -{letter} '{rest}'");
            Err(Failure::usage(format!("-{letter}{value} is ambiguous")).hint(both))
        }
    }
}

/// Returns whether `flag` names something that the command takes as a positional argument. Fails if
/// the command has several, because only their order distinguishes them.
fn is_redundant_flag(command: &Command, flag: &str) -> Result<bool, Failure> {
    let Some((name, short)) = NAMES
        .into_iter()
        .find(|(name, short)| flag == *short || flag.strip_prefix("--") == Some(name))
    else {
        return Ok(false);
    };
    let is_own = |own: &Arg| {
        own.get_long() == Some(name)
            || own.get_short().is_some_and(|letter| short.ends_with(letter))
    };
    if command.get_arguments().any(is_own)
        || !command.get_positionals().any(|positional| positional.get_id() == name)
    {
        return Ok(false);
    }
    match command.get_positionals().count() {
        1 => Ok(true),
        _ => Err(Failure::usage(format!("unexpected argument '{flag}' found"))
            .hint(format!("pass the {name} name as a positional argument"))),
    }
}
