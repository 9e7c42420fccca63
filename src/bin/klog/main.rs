//! The `klog` command: picks the verb, runs it, and ends with the exit code that its outcome stands for.
//! It must never know what a verb does.

mod cli;
mod cmd;
mod exit;
mod flags;
mod output;
mod process;
mod session;

use std::ffi::OsString;
use std::io::Write as _;
use std::path::Path;
use std::process::ExitCode;

fn main() -> ExitCode {
    klog::cluster::follow_owner_as_service();
    let words = verb_of_link(std::env::args_os().collect());
    let code = output::finish(cli::run(words));
    if code != ExitCode::SUCCESS {
        let _ = std::io::stdout().flush();
        process::signals::pass_key_on();
    }
    code
}

/// Multi-call: through a link named `klog-produce` the binary is `klog produce`.
fn verb_of_link(mut words: Vec<OsString>) -> Vec<OsString> {
    let verb = words
        .first()
        .and_then(|program| Path::new(program).file_name())
        .and_then(|name| name.to_str())
        .and_then(|name| name.strip_prefix("klog-"))
        .filter(|verb| cli::is_verb(verb))
        .map(OsString::from);
    // The version is klog's own, and no verb has the flag.
    let is_version = words.get(1).is_some_and(|word| word == "--version" || word == "-V");
    // `klog-topic help` is `klog help topic`: nobody means a topic of that name.
    let place = if words.get(1).is_some_and(|word| word == "help") { 2 } else { 1 };
    if let (Some(verb), Some(program)) = (verb, words.first_mut()) {
        *program = OsString::from("klog");
        if !is_version {
            words.insert(place, verb);
        }
    }
    words
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn check(words: &[&str], expected: &[&str]) {
        assert_eq!(verb_of_link(words.iter().map(OsString::from).collect()), expected);
    }

    #[test]
    fn a_link_is_its_verb() {
        check(&["/usr/bin/klog", "serve"], &["/usr/bin/klog", "serve"]);
        check(&["/usr/bin/klog-serve", "--data", "x"], &["klog", "serve", "--data", "x"]);
        check(&["klog-serve", "--version"], &["klog", "--version"]);
        check(&["klog-topic", "help", "list"], &["klog", "help", "topic", "list"]);
        check(&["klog-produce", "t", "help"], &["klog", "produce", "t", "help"]);
        check(&["klog-nothing", "a"], &["klog-nothing", "a"]);
        check(&[], &[]);
    }
}
