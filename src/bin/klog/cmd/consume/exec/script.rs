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
    let Some(starts) = stage_starts(command) else { return Ok(command.to_owned()) };
    // A here-document without an end would swallow the added text.
    let script = watch_stages(command, &starts).filter(|script| is_valid(script));
    let failure = Failure::usage("cannot watch the stages of the last pipeline of --exec");
    Ok(script.ok_or(failure.hint("end each here-document, or put the command into a file"))?)
}

/// Returns `None` if the command leaves no file descriptors to spare.
fn watch_stages(command: &str, starts: &[usize]) -> Option<String> {
    let is_used = |fd: &u8| {
        [format!("{fd}<"), format!("{fd}>"), format!("&{fd}")].iter().any(|it| command.contains(it))
    };
    // Descriptors 3 and 9 are the ones that a caller most often passes on.
    let mut spare = (4..=8).rev().filter(|fd| !is_used(fd));
    let reports = spare.next()?;
    let stdout = spare.next()?;

    let watch = |role: &str, stage: &str| {
        format!("{{ klog_stage \"$?\" {role} && :; ( {stage} ) {reports}>&-; }}")
    };
    let mut stages = Vec::new();
    for pair in starts.windows(2) {
        stages.push(watch("piped", &command[pair[0]..pair[1] - "|".len()]));
    }
    // The line break ends a comment.
    stages.push(watch("last", &format!("{}\n", &command[*starts.last()?..])));
    Some(format!(
        "{} {} {{ {{ klog_redirect \"$?\" && :; {}; }} | klog_status; }} {stdout}>&1",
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
        "klog_redirect() {{ exec {reports}>&1 >&{stdout} {stdout}>&-; return \"$1\"; }}; \
         klog_stage() {{ trap \"echo $2 \"'\"$?\" >&{reports}' EXIT; return \"$1\"; }}; \
         klog_status() {{ klog_last=1 klog_piped=0; while IFS=' ' read -r klog_role klog_code; do \
         case $klog_role$klog_code in last*) klog_last=$klog_code;; piped0|piped141) ;; \
         *) klog_piped=$klog_code;; esac; done; \
         exit \"$((klog_last ? klog_last : klog_piped))\"; }};"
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
        if text.is_empty() || text.starts_with('#') || text == "\\\n" {
            // It belongs to the next stage, which must start right after its `|`.
            if let Some(next) = starts.first_mut() {
                *next = start;
            }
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
