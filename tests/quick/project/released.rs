//! Compiles the Rust examples that each release documented. They are never run.
//!
//! Change an example only as an upgrade step in the changelog says.
#![allow(
    dead_code,
    unused_variables,
    clippy::all,
    reason = "the examples stay as they were released"
)]

#[path = "../../released/examples.rs"]
mod examples;

use std::fs;

#[test]
fn the_examples_of_every_release_are_compiled() {
    let releases = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released")).unwrap();
    for entry in releases.map(Result::unwrap) {
        if !entry.path().join("cli.txt").exists() {
            continue;
        }
        let release = entry.file_name().into_string().unwrap();
        assert!(
            include_str!("../../released/examples.rs").contains(&format!("//! - {release}\n")),
            "run 'tests/released/examples.py {release}'"
        );
    }
}
