//! Compiles the Rust examples that each release documented. They are never run.
//!
//! Change an example only as an upgrade step in the changelog says.
#![allow(
    dead_code,
    unused_variables,
    clippy::all,
    reason = "the examples stay as they were released"
)]

#[path = "../../released/b030bec2/examples.rs"]
mod b030bec2;
#[path = "../../released/b1a89bf3/examples.rs"]
mod b1a89bf3;
#[path = "../../released/bfab8188/examples.rs"]
mod bfab8188;
#[path = "../../released/c578cc45/examples.rs"]
mod c578cc45;
#[path = "../../released/fe1c0d79/examples.rs"]
mod fe1c0d79;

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
            include_str!("released.rs").contains(&format!("/{release}/examples.rs")),
            "run 'tests/released/examples.py {release}', and add its file to this module"
        );
    }
}
