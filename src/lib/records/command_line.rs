//! Builds the `klog` command that is equivalent to a view or a form.

use std::fmt;

use serde::{Serialize, Serializer};

use crate::records::text::shell_quote;
use crate::types::visible;

pub struct CommandLine {
    subcommand: &'static str,
    arguments: Vec<String>,
    flags: String,
    connection_flags: String,
}

impl CommandLine {
    pub fn new(subcommand: &'static str, connection_flags: String) -> CommandLine {
        CommandLine { subcommand, arguments: Vec::new(), flags: String::new(), connection_flags }
    }

    pub fn arg(mut self, argument: impl ToString) -> CommandLine {
        self.arguments.push(argument.to_string());
        self
    }

    /// Adds a flag, unless its value is empty.
    pub fn flag(mut self, name: &str, value: &str) -> CommandLine {
        if !value.is_empty() {
            self.flags += &format!(
                " {name}{}{}",
                if value.starts_with('-') { '=' } else { ' ' },
                quote(value)
            );
        }
        self
    }

    pub fn switch(mut self, name: &str, is_set: bool) -> CommandLine {
        if is_set {
            self.flags += &format!(" {name}");
        }
        self
    }
}

impl fmt::Display for CommandLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let CommandLine { subcommand, flags, connection_flags, .. } = self;
        let arguments: String =
            self.arguments.iter().map(|argument| format!(" {}", quote(argument))).collect();
        if self.arguments.iter().any(|argument| argument.starts_with('-') && argument != "-") {
            write!(f, "klog {subcommand}{flags}{connection_flags} --{arguments}")
        } else {
            write!(f, "klog {subcommand}{arguments}{flags}{connection_flags}")
        }
    }
}

impl Serialize for CommandLine {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// Quotes one shell word. Control characters need `$'…'`, because a terminal acts on them when they
/// are pasted.
pub fn quote(word: &str) -> String {
    match shlex::try_quote(word) {
        Ok(quoted) if visible(word) == word => quoted.into_owned(),
        _ => shell_quote(word),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_cannot_act_as_flags_or_control_a_terminal() {
        let command = |name| {
            CommandLine::new("group reset", " -b host".to_owned())
                .arg(name)
                .flag("--to", "-1")
                .flag("-t", "")
                .to_string()
        };
        assert_eq!(command("a $b"), "klog group reset 'a $b' --to=-1 -b host");
        assert_eq!(command("-y"), "klog group reset --to=-1 -b host -- -y");
        assert_eq!(command("\x03ls\n"), r"klog group reset $'\x03ls\n' --to=-1 -b host");
    }
}
