//! Runs data-driven tests of the state machines.
//!
//! A script consists of blocks separated by blank lines. Each block has commands, a line `----`,
//! and the expected output.

use std::path::Path;

/// Runs every script in a directory of the repository and compares the output. With
/// `UPDATE_EXPECT=1`, rewrites the files instead.
pub fn check_all(dir: &str, run: impl Fn(&str) -> String) {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join(dir);
    let mut files: Vec<_> = std::fs::read_dir(&dir)
        .expect("the scripts are there")
        .map(|f| f.expect("a file").path())
        .collect();
    files.sort();
    assert!(!files.is_empty(), "no scripts in {dir:?}");
    for file in files {
        let expected = std::fs::read_to_string(&file).expect("a script");
        let actual = run(&expected);
        if std::env::var_os("UPDATE_EXPECT").is_some() {
            std::fs::write(&file, actual).expect("the script can be written");
        } else {
            assert!(
                expected == actual,
                "{}: unexpected output (UPDATE_EXPECT=1 accepts it):\n{actual}",
                file.display()
            );
        }
    }
}

/// Passes the command lines of each block to `step`, and returns the script with the actual output
/// filled in.
pub fn play(script: &str, mut step: impl FnMut(&[&str]) -> String) -> String {
    let mut actual = String::new();
    for block in script.trim_end().split("\n\n") {
        let commands = block.trim().split("----").next().unwrap_or_default();
        actual.push_str(commands.trim_end());
        actual.push('\n');
        let commands: Vec<_> = commands
            .lines()
            .filter(|line| !line.trim().is_empty() && !line.starts_with('#'))
            .collect();
        if !commands.is_empty() {
            actual.push_str("----\n");
            actual.push_str(&step(&commands));
        }
        actual.push('\n');
    }
    actual.truncate(actual.trim_end().len());
    actual.push('\n');
    actual
}
