//! Starts the command of `--exec`, with its input and the variables that describe it.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::io;
use std::ops::RangeInclusive;
use std::os::unix::ffi::OsStrExt;
use std::process::{ExitStatus, Stdio};

use anyhow::Context as _;
use klog::internal::records::record::RecordView;
use klog::internal::types::CollectMap as _;
use klog::types::{Offset, TopicPartition};
use tokio::io::AsyncWriteExt;
use tokio::process::{Child, Command};

use crate::error::Failure;

pub const SHELL: &str = "/bin/sh";
pub const NO_SHELL: &str = "cannot start /bin/sh for --exec";
/// Records choose the names of header variables, so the prefix keeps them away from `PATH` and the
/// like.
const PREFIX: &str = "KLOG_RECORD_";
/// The space for key and headers. Linux guarantees 128 KiB for all arguments and variables.
const VARIABLE_BYTES_MAX: usize = 64 << 10;

/// The command for one record or batch, ready to start.
pub struct Invocation(Command);

impl Invocation {
    /// Omits a key or header that is null, contains NUL or does not fit. Of repeated headers, the
    /// last one counts.
    pub fn for_record(script: &str, record: &RecordView<'_>, delivery_count: u32) -> Invocation {
        let metadata = [
            ("TOPIC", record.topic.to_owned()),
            ("PARTITION", record.partition.to_string()),
            ("OFFSET", record.offset.to_string()),
            ("TIMESTAMP", record.timestamp.to_string()),
            ("DELIVERY_COUNT", delivery_count.to_string()),
        ];
        let mut command = shell(script, &metadata);
        let letter = |byte: &u8| {
            if byte.is_ascii_alphanumeric() { char::from(byte.to_ascii_uppercase()) } else { '_' }
        };
        let headers: BTreeMap<String, Option<&[u8]>> = record
            .headers
            .iter()
            .map(|header| {
                (
                    format!("{PREFIX}HEADER_{}", String::from_iter(header.name.iter().map(letter))),
                    header.value,
                )
            })
            .collect_map();

        let mut free = VARIABLE_BYTES_MAX;
        for (name, value) in [(format!("{PREFIX}KEY"), record.key)].into_iter().chain(headers) {
            if let Some(value) =
                value.filter(|value| name.len() + value.len() <= free && !value.contains(&0))
            {
                free -= name.len() + value.len();
                command.env(name, OsStr::from_bytes(value));
            }
        }
        Invocation(command)
    }

    /// Describes `records_count` records of `--batch`. Their offsets may have gaps.
    pub fn for_batch(
        script: &str,
        tp: &TopicPartition,
        offsets: &RangeInclusive<Offset>,
        records_count: usize,
        delivery_count: u32,
    ) -> Invocation {
        let metadata = [
            ("TOPIC", tp.topic.to_string()),
            ("PARTITION", tp.partition.to_string()),
            ("FIRST_OFFSET", offsets.start().to_string()),
            ("LAST_OFFSET", offsets.end().to_string()),
            ("COUNT", records_count.to_string()),
            ("DELIVERY_COUNT", delivery_count.to_string()),
        ];
        Invocation(shell(script, &metadata))
    }

    pub fn command(&mut self) -> &mut Command {
        &mut self.0
    }

    /// Must run on the main thread: the runtime's threads block signals, and a child would inherit
    /// that mask.
    pub fn spawn(&mut self) -> anyhow::Result<Child> {
        self.0.spawn().context(NO_SHELL)
    }
}

/// Writes the command's input and waits for its exit. The command does not have to read the input.
pub async fn feed(mut child: Child, input: &[u8]) -> io::Result<ExitStatus> {
    let mut stdin = child.stdin.take().expect("stdin is piped");
    let written = tokio::select! {
        written = stdin.write_all(input) => written,
        status = child.wait() => return status,
    };
    drop(stdin);
    let status = child.wait().await;
    match written {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(error),
        Ok(()) | Err(_) => status,
    }
}

/// Has the shell parse the command without running it. A syntax error would otherwise fail every
/// record until it is given up.
pub fn check_syntax(command: &str) -> anyhow::Result<()> {
    let output = std::process::Command::new(SHELL)
        .args(["-n", "-c", "--", command])
        .output()
        .context(NO_SHELL)?;
    if !output.status.success() {
        return Err(Failure::usage(format!(
            "invalid command for --exec: {}",
            String::from_utf8_lossy(&output.stderr).trim()
        ))
        .into());
    }
    Ok(())
}

/// Fails on the shell's statuses for "not executable" and "not found". Every other record would
/// fail too, so none may be given up. `consequence` says what happens to this one.
pub fn check_runnable(
    status: ExitStatus,
    consequence: impl FnOnce() -> String,
) -> Result<(), Failure> {
    if !matches!(status.code(), Some(126 | 127)) {
        return Ok(());
    }
    let message = format!("the command of --exec cannot be run ({status}); {}", consequence());
    Err(Failure::failed("exec_failed", message).hint("check the program's path and permissions"))
}

/// Returns the command with these variables, and without those that klog has inherited.
fn shell(script: &str, metadata: &[(&str, String)]) -> Command {
    let mut command = Command::new(SHELL);
    command.args(["-c", "--", script]).stdin(Stdio::piped());
    for (name, _) in std::env::vars_os() {
        if name.as_bytes().starts_with(PREFIX.as_bytes()) {
            command.env_remove(name);
        }
    }
    command.envs(metadata.iter().map(|(name, value)| (format!("{PREFIX}{name}"), value)));
    command
}
