//! What people type who come from kcat, and clap would take for something else or for nothing. Must never know what a verb does.

use std::ffi::OsString;

use clap::Command;
use clap::error::{ContextKind, ErrorKind};

use crate::exit::Failure;

/// The flags whose values may well begin with `=`.
const DELIMITERS: [&str; 2] = ["key-delimiter", "delimiter"];

/// To kcat the `=` of `-K=…` is part of the delimiter, to clap it is not. Alone it can only be that; before more it is refused, for the wrong
/// guess would store other keys without a word.
pub(super) fn with_delimiters(root: &Command, mut words: Vec<OsString>) -> Result<Vec<OsString>, Failure> {
    let (mut verb, mut is_value) = (root, false);
    for word in words.iter_mut().skip(1).take_while(|word| *word != "--") {
        let Some(text) = word.to_str().filter(|_| !std::mem::take(&mut is_value)) else { continue };
        let with_values = || verb.get_arguments().chain(root.get_arguments()).filter(|flag| flag.get_action().takes_values());
        if let Some(long) = text.strip_prefix("--") {
            is_value = with_values().any(|flag| flag.get_long() == Some(long) && !flag.is_require_equals_set());
        } else if let Some(letters) = text.strip_prefix('-') {
            let takes_rest = |(at, letter)| Some((with_values().find(|flag| flag.get_short() == Some(letter))?, letter, at));
            let Some((flag, letter, at)) = letters.char_indices().find_map(takes_rest) else { continue };
            let value = &letters[at + letter.len_utf8()..];
            is_value = value.is_empty();
            match value.strip_prefix('=').filter(|_| DELIMITERS.contains(&flag.get_id().as_str())) {
                None => {}
                Some("") => word.push("="),
                Some(rest) => {
                    let both = format!("-{letter} '{value}' or -{letter} '{rest}'");
                    return Err(Failure::usage(format!("-{letter}{value} may mean two things")).hint(both));
                }
            }
        } else {
            verb = verb.find_subcommand(text).unwrap_or(verb);
        }
    }
    Ok(words)
}

/// The verb for a letter by which kcat is told what to do.
pub(super) fn of_kcat(error: &clap::Error) -> Option<String> {
    let flag = error.get(ContextKind::InvalidArg).filter(|_| error.kind() == ErrorKind::UnknownArgument)?.to_string();
    let verb = match flag.as_str() {
        "-C" => "consume",
        "-P" => "produce",
        "-G" => "consume -g GROUP",
        "-L" => "topic describe",
        "-Q" => "topic offsets",
        _ => return None,
    };
    Some(format!("klog {verb} does what kcat {flag} does, and needs no such flag"))
}
