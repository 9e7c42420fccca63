//! The entry point of the `klog` binary.

mod args;
mod cli;
mod cmd;
mod command;
mod context;
mod error;
mod output;
mod process;
mod session;

use std::ffi::OsString;
use std::io::Write as _;
use std::path::Path;
use std::process::ExitCode;

use klog::internal::tools::read::scan::{JQ_WORKER_NAME, run_jq_worker};

fn main() -> ExitCode {
    if std::env::args_os().next().is_some_and(|name| name == JQ_WORKER_NAME) {
        return run_jq_worker().map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS);
    }
    klog::internal::cluster::follow_owner_as_service();
    let args = expand_symlink_name(std::env::args_os().collect());
    let code = cli::run(args);
    if code != ExitCode::SUCCESS {
        let _ = std::io::stdout().flush();
        process::signals::reraise_ctrl_c();
    }
    code
}

/// Inserts the subcommand that a symlink stands for, so that `klog-produce` runs `klog produce`.
fn expand_symlink_name(mut args: Vec<OsString>) -> Vec<OsString> {
    let subcommand = args
        .first()
        .and_then(|program| Path::new(program).file_name())
        .and_then(|name| name.to_str())
        .and_then(|name| name.strip_prefix("klog-"))
        .filter(|subcommand| cli::is_subcommand(subcommand))
        .map(OsString::from);
    // Only the top-level command has `--version`.
    let is_version = args.get(1).is_some_and(|word| word == "--version" || word == "-V");
    // `klog-topic help` means `klog help topic`, not a topic named "help".
    let index = if args.get(1).is_some_and(|word| word == "help") { 2 } else { 1 };
    if let (Some(subcommand), Some(program)) = (subcommand, args.first_mut()) {
        *program = OsString::from("klog");
        if !is_version {
            args.insert(index, subcommand);
        }
    }
    args
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn check(args: &[&str], expected: &[&str]) {
        assert_eq!(expand_symlink_name(args.iter().map(OsString::from).collect()), expected);
    }

    #[test]
    fn symlink_name_selects_the_subcommand() {
        check(&["/usr/bin/klog", "serve"], &["/usr/bin/klog", "serve"]);
        check(&["/usr/bin/klog-serve", "--data", "x"], &["klog", "serve", "--data", "x"]);
        check(&["klog-serve", "--version"], &["klog", "--version"]);
        check(&["klog-topic", "help", "list"], &["klog", "help", "topic", "list"]);
        check(&["klog-produce", "t", "help"], &["klog", "produce", "t", "help"]);
        check(&["klog-nothing", "a"], &["klog-nothing", "a"]);
        check(&[], &[]);
    }
}
