//! Runs a terminal transcript from `tests/scripts/cli` and compares its output.
//!
//! ```text
//! # a comment
//! $ printf 'a\n\nb' | klog produce t      a command for `sh`, run against the script's own node in an empty directory
//! ! klog: 3 records, …                    stdout, then stderr prefixed with `!`; `…` matches any text within a line
//! = 1                                     the exit code, unless it is 0
//! ```
//! `UPDATE_EXPECT=1` writes the actual output to the files, keeping lines that match through `…`.
//!
//! Commands must work with the tools of both Linux and macOS. [`PRELUDE`] has functions for that.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::support::system::output_within;
use crate::support::{Node, TEST_TIMEOUT};

/// `squeeze` removes the padding of `wc`, `uniq -c` and `od`, which differs between systems.
/// `unwritable COMMAND…` gives a command a stdout on which every write fails.
const PRELUDE: &str = r#"squeeze() { awk 'NF { $1 = $1; print }'; }; unwritable() (trap '' XFSZ; ulimit -f 0; "$@" > unwritable.out)"#;
pub const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/scripts/cli");

/// Runs one command and returns its output in transcript form.
fn run(line: &str, node: &Node, dir: &Path, variables: &[(&str, &str)]) -> Vec<String> {
    let program = Path::new(env!("CARGO_BIN_EXE_klog")).parent().unwrap();
    let path = format!("{}:{}", program.display(), std::env::var("PATH").unwrap());
    let mut command = Command::new("sh");
    command.args(["-c", &format!("{PRELUDE}; {line}")]).current_dir(dir).env("LC_ALL", "C");
    command
        .env("PATH", path)
        .env("KLOG_BROKERS", node.address())
        .env("XDG_CONFIG_HOME", dir)
        .env("XDG_DATA_HOME", dir);
    let output = output_within(command.envs(variables.iter().copied()), TEST_TIMEOUT * 2);
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let mut lines: Vec<String> = text(&output.stdout).lines().map(str::to_owned).collect();
    lines.extend(text(&output.stderr).lines().map(|line| format!("! {line}")));
    if !output.status.success() {
        lines.push(format!("= {}", output.status.code().unwrap()));
    }
    lines
}

/// Whether `line` matches `expected`, in which `…` is a wildcard.
pub fn matches_pattern(expected: &str, line: &str) -> bool {
    let mut parts = expected.split('…');
    let Some(mut rest) = line.strip_prefix(parts.next().unwrap()) else { return false };
    let mut last = None;
    for part in parts {
        let Some(at) = rest.find(part) else { return false };
        rest = &rest[at + part.len()..];
        last = Some(part);
    }
    rest.is_empty() || last.is_some_and(|last| line.ends_with(last))
}

/// Runs a script against this node, with more environment variables.
pub fn check_against(name: &str, node: &Node, variables: &[(&str, &str)]) {
    let file = Path::new(SCRIPTS).join(name).with_extension("txt");
    let transcript = fs::read_to_string(&file).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let mut actual = String::new();
    let mut lines = transcript.lines().peekable();
    while let Some(line) = lines.next() {
        actual += &format!("{line}\n");
        let Some(command) = line.strip_prefix("$ ") else { continue };
        let mut expected = Vec::new();
        while let Some(line) =
            lines.next_if(|line| !line.starts_with("$ ") && !line.starts_with("# "))
        {
            expected.push(line);
        }
        // A blank line before the next comment is only formatting.
        let gap = expected.pop_if(|line| line.is_empty() && lines.peek().is_some());
        for (at, line) in run(command, node, dir.path(), variables).into_iter().enumerate() {
            let kept = expected.get(at).filter(|expected| matches_pattern(expected, &line));
            actual += &format!("{}\n", kept.map_or(line.as_str(), |kept| *kept));
        }
        actual += if gap.is_some() { "\n" } else { "" };
    }
    if std::env::var_os("UPDATE_EXPECT").is_some() {
        fs::write(&file, actual).unwrap();
    } else {
        assert!(
            transcript == actual,
            "{}: this came of it (UPDATE_EXPECT=1 writes it down):\n{}",
            file.display(),
            difference(&transcript, &actual)
        );
    }
}

/// Shows the first differing lines, starting at their command.
fn difference(transcript: &str, actual: &str) -> String {
    let same = transcript
        .lines()
        .zip(actual.lines())
        .take_while(|(transcript, actual)| transcript == actual)
        .count();
    let from = actual
        .lines()
        .take(same + 1)
        .collect::<Vec<_>>()
        .iter()
        .rposition(|line| line.starts_with("$ "))
        .unwrap_or(0);
    let shown = |text: &str| {
        text.lines()
            .skip(from)
            .take(same - from + 8)
            .map(|line| format!("  {line}\n"))
            .collect::<String>()
    };
    format!("expected:\n{}came:\n{}", shown(transcript), shown(actual))
}
