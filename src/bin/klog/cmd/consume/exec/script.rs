//! Turns the command of `--exec` into a script that fails if a stage of its last pipeline does.
//!
//! `pipefail` cannot do that. It changes every `if` and `$(…)` too, it counts SIGPIPE, and dash
//! lacks it before 0.5.13. So each stage of the last pipeline reports its status on a spare file
//! descriptor, and the rest of the command stays as it is. `sh -n` finds the stages, so klog needs
//! no parser of its own.

use std::io;
use std::process::{Command, Output};

use anyhow::Context as _;

use super::shell::{NO_SHELL, SHELL};
use crate::error::Failure;

/// Returns the script for a command. Fails on a syntax error, which would otherwise fail every
/// record until it is given up.
pub fn for_command(command: &str) -> anyhow::Result<String> {
    let parsed = parse(command).context(NO_SHELL)?;
    if !parsed.status.success() {
        let reason = String::from_utf8_lossy(&parsed.stderr);
        let message = format!("invalid command for --exec: {}", reason.trim());
        return Err(Failure::usage(message).into());
    }
    // A here-document without an end would swallow the added text.
    let script = watch_last_pipeline(command).filter(|script| is_valid(script));
    Ok(script.unwrap_or_else(|| command.to_owned()))
}

fn watch_last_pipeline(command: &str) -> Option<String> {
    let starts = stage_starts(command)?;
    let is_used = |fd: &u8| {
        [format!("{fd}<"), format!("{fd}>"), format!("&{fd}")].iter().any(|it| command.contains(it))
    };
    // Descriptors 3 and 9 are the ones that a caller most often passes on.
    let mut spare = (4..=8).rev().filter(|fd| !is_used(fd));
    let reports = spare.next()?;
    let stdout = spare.next()?;

    let watch = |role: &str, stage: &str| {
        format!("{{ klog_stage $? {role} && :; ( {stage} ) {reports}>&-; }}")
    };
    let mut stages = Vec::new();
    for pair in starts.windows(2) {
        stages.push(watch("piped", &command[pair[0]..pair[1] - "|".len()]));
    }
    // The line break ends a comment.
    stages.push(watch("last", &format!("{}\n", &command[*starts.last()?..])));
    Some(format!(
        "{} {} {{ {{ klog_redirect $? && :; {}; }} | klog_status; }} {stdout}>&1",
        functions(reports, stdout),
        &command[..starts[0]],
        stages.join(" | ")
    ))
}

/// The functions that the script needs, on one line so that the shell's messages keep their line
/// numbers. The first two leave `$?` as it was.
///
/// - `klog_redirect` uses `exec`, because BusyBox undoes other redirections before it runs a trap.
/// - `klog_stage` reports from a trap, which also runs after `set -e`.
/// - `klog_status` prefers the status of the last stage, as `sh` does. 141 is SIGPIPE.
fn functions(reports: u8, stdout: u8) -> String {
    format!(
        "klog_redirect() {{ exec {reports}>&1 >&{stdout} {stdout}>&-; return $1; }}; \
         klog_stage() {{ trap \"echo $2 \\$? >&{reports}\" EXIT; return $1; }}; \
         klog_status() {{ last=1 piped=0; while IFS=' ' read -r stage code; do \
         case $stage$code in last*) last=$code;; piped0|piped141) ;; *) piped=$code;; esac; \
         done; exit $((last ? last : piped)); }};"
    )
}

/// Returns where each stage starts, if the command ends in a pipeline whose status is its own.
fn stage_starts(command: &str) -> Option<Vec<usize>> {
    if !command.contains('|') {
        return None;
    }
    let continues =
        |at: usize| ["||", "&&", "&>", "|&"].iter().any(|it| command[at..].starts_with(it));
    let operators = command.rmatch_indices(['|', '&', ';', '\n']).filter(|(at, _)| !continues(*at));

    let mut starts = Vec::new();
    let mut end = command.len();
    for start in operators.map(|(at, _)| at + 1).chain([0]) {
        if !is_before_command(&command[..start]) {
            continue;
        }
        // It includes the operator that follows it.
        let text = command[start..end].trim_start();
        end = start;
        if text.is_empty() || text.starts_with('#') {
            continue;
        }
        let is_piped = text.ends_with('|') && !text.ends_with("||");
        if !is_piped && !starts.is_empty() {
            break;
        }
        if text.starts_with('!') || text.ends_with('&') {
            return None;
        }
        starts.insert(0, start);
    }
    (starts.len() > 1).then_some(starts)
}

/// Returns whether a command would follow `text`, outside of all quotes and compound commands.
/// A comment, a here-document or a list of arguments would accept a stray `fi` too.
fn is_before_command(text: &str) -> bool {
    is_valid(&format!("{text} :")) && !is_valid(&format!("{text} fi"))
}

fn is_valid(script: &str) -> bool {
    parse(script).is_ok_and(|parsed| parsed.status.success())
}

/// Has the shell parse a script without running it.
fn parse(script: &str) -> io::Result<Output> {
    Command::new(SHELL).args(["-n", "-c", "--", script]).output()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks that the script prints what the command does, and returns both statuses.
    #[track_caller]
    fn statuses(command: &str) -> [Option<i32>; 2] {
        let run = |script: &str| {
            Command::new(SHELL).args(["-c", "--", script]).output().expect("sh runs")
        };
        let plain = run(command);
        let watched = run(&for_command(command).expect("the syntax is valid"));
        assert_eq!(watched.stdout, plain.stdout, "{command}");
        [plain.status.code(), watched.status.code()]
    }

    #[test]
    fn failed_stage_of_the_last_pipeline_fails_the_script() {
        for (command, status) in [
            ("false | cat", 1),
            ("echo a | (exit 3) | cat", 3),
            ("no-such-program | cat", 127),
            ("exec false | cat", 1),
            ("true && false | cat", 1),
            ("false || false | cat", 1),
            ("set -eu; IFS=,; { false; echo no; } | cat", 1),
            ("false |\n # a |\n cat; # b | c\n\n# d", 1),
            ("false <<END | cat\na | b; c\nEND\n", 1),
            ("exec 8>&1; { echo a >&8; false; } | cat", 1),
            ("false 2>&1 | while read -r a; do echo $a | cat; done", 1),
        ] {
            assert_eq!(statuses(command), [Some(0), Some(status)], "{command}");
        }
    }

    #[test]
    fn other_commands_behave_as_in_sh() {
        for command in [
            "if yes | grep -q y; then echo alert; fi",
            "set -e; id=$(yes | head -c 8); echo $id",
            "yes | head -1",
            "true | (exit 141)",
            "false | exit 4",
            "set -e; true | false",
            "false | cat; echo done",
            "false | cat && echo yes",
            "false | cat || echo no",
            "false && echo a | cat",
            "{ false | cat; }",
            "false | cat &",
            "! true | false",
            "false; echo $? | cat",
            "a=1; f() { echo $a; }; f | cat",
            "echo 'false | a' \\| b # | c",
            "echo a | case a in a|b) cat;; esac",
            "cat <<END | cat\na",
        ] {
            let [plain, watched] = statuses(command);
            assert_eq!(watched, plain, "{command}");
        }
    }
}
