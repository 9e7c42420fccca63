//! The demo of the README.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use crate::support::sandbox::{CommandOutput, Sandbox};
use crate::support::system::output_within;
use crate::support::{LONG_SESSION, TEST_TIMEOUT};

const REPO: &str = env!("CARGO_MANIFEST_DIR");

#[test]
fn every_line_arrives_once_although_a_leader_is_killed() {
    let sandbox = Sandbox::new();
    let script = format!("{REPO}/examples/pipeline.sh");
    let words = ["cluster", "run", "--set", LONG_SESSION, "--", "sh", &script, "10000"];
    let mut command = sandbox.command(&words);
    command.env("KLOG", env!("CARGO_BIN_EXE_klog"));
    let output = CommandOutput::from_output(&output_within(&mut command, 2 * TEST_TIMEOUT));
    let output = output.assert_success();
    assert!(output.stderr.contains("pipeline: killed node "), "{}", output.stderr);
    assert_eq!(output.stdout, "pipeline: 10000 lines in, 10000 out, every line exactly once\n");
}

/// If one dependency had other features, `cargo test` would compile it and klog a second time.
#[test]
fn tests_reuse_the_build_of_the_demo() {
    let config = fs::read_to_string(format!("{REPO}/.cargo/config.toml")).unwrap();
    let features = config.split_once("--features ").unwrap().1.split(' ').next().unwrap();
    let demo = packages(&["--edges", "normal,build", "--features", features]);
    let tests = packages(&["--edges", "normal,build,dev"]);
    assert!(demo.len() > 100, "{demo:?}");
    let rebuilt = Vec::from_iter(demo.difference(&tests));
    assert!(rebuilt.is_empty(), "give the alias 'demo' the tests' features of {rebuilt:?}");
}

/// Returns each package of a build, with its features.
fn packages(arguments: &[&str]) -> BTreeSet<String> {
    let mut command = Command::new(env!("CARGO"));
    command.args(["tree", "--offline", "--prefix", "none", "--format", "{p} {f}"]);
    let output = output_within(command.args(arguments).current_dir(REPO), TEST_TIMEOUT);
    let listed = CommandOutput::from_output(&output).assert_success().stdout;
    listed.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}
