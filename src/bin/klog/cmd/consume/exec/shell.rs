//! Chooses a shell, and starts it in a session of its own.

use std::ffi::{CStr, CString, OsStr};
use std::io;
use std::os::fd::{AsRawFd as _, BorrowedFd};
use std::os::unix::ffi::OsStrExt as _;
use std::process::{Command, Output};

use anyhow::Context as _;
use klog::internal::os::sys;
use nix::spawn::{PosixSpawnAttr, PosixSpawnFileActions, PosixSpawnFlags, posix_spawn};
use nix::sys::signal::{SigSet, Signal};
use nix::unistd::Pid;

use crate::error::Failure;

pub const NO_SHELL: &str = "cannot start the shell for --exec";
/// Bash without its startup files, and with the `echo`, braces and `set -e` of dash.
const BASH_OPTIONS: &[&str] =
    &["--norc", "-p", "+B", "-O", "xpg_echo", "-O", "inherit_errexit", "-o", "pipefail"];
/// The shells in which a pipeline fails if any stage does. Debian 12 and Ubuntu 24.04 have a
/// `/bin/sh` that cannot do that, but always have bash.
const PIPEFAIL_SHELLS: [Shell; 2] = [
    Shell { path: Shell::PLAIN.path, options: &["-o", "pipefail"] },
    Shell { path: "/bin/bash", options: BASH_OPTIONS },
];

/// A program that runs scripts, and its options.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shell {
    path: &'static str,
    options: &'static [&'static str],
}

impl Shell {
    pub const PLAIN: Shell = Shell { path: "/bin/sh", options: &[] };

    /// Returns the shell for the command of `--exec`. Fails on a syntax error, which would otherwise
    /// fail every record until it is given up.
    pub fn for_command(command: &str) -> anyhow::Result<Shell> {
        let parsed = Shell::PLAIN.parse(command).context(NO_SHELL)?;
        if !parsed.status.success() {
            let reason = String::from_utf8_lossy(&parsed.stderr);
            let message = format!("invalid command for --exec: {}", reason.trim());
            return Err(Failure::usage(message).into());
        }
        if !command.replace("||", "").contains('|') {
            return Ok(Shell::PLAIN);
        }
        for shell in PIPEFAIL_SHELLS {
            if shell.parse(command).is_ok_and(|parsed| parsed.status.success()) {
                return Ok(shell);
            }
        }
        let failure = Failure::usage(
            "cannot run a pipeline with --exec: no shell here reports the failure of each stage",
        );
        Err(failure.hint("install bash, or put the command into a script file").into())
    }

    /// Has the shell parse a command without running it.
    fn parse(self, command: &str) -> io::Result<Output> {
        Command::new(self.path).args(self.options).args(["-n", "-c", "--", command]).output()
    }
}

/// Stdin, stdout and stderr of a new process. It inherits those that are `None`.
pub type Streams<'a> = [Option<BorrowedFd<'a>>; 3];

/// Starts a script as the leader of a new session and process group. The caller must reap it.
///
/// A session has no controlling terminal, so opening `/dev/tty` fails at once. In a mere process
/// group, the kernel would stop the script when it uses the terminal. `std::process::Command` can
/// create a session only with `fork`, whose cost grows with klog's memory.
pub fn spawn(
    shell: Shell,
    script: &str,
    variables: &[&CStr],
    streams: Streams<'_>,
) -> io::Result<Pid> {
    let mut files = PosixSpawnFileActions::init()?;
    for (target, stream) in (0..).zip(streams) {
        if let Some(stream) = stream {
            files.add_dup2(stream.as_raw_fd(), target)?;
        }
    }
    // klog blocks some signals and ignores SIGPIPE, and a child would inherit both.
    let mut attributes = PosixSpawnAttr::init()?;
    attributes.set_sigmask(&SigSet::empty())?;
    attributes.set_sigdefault(&SigSet::from(Signal::SIGPIPE))?;
    let resets = PosixSpawnFlags::POSIX_SPAWN_SETSIGMASK | PosixSpawnFlags::POSIX_SPAWN_SETSIGDEF;
    attributes.set_flags(sys::SPAWN_SESSION | resets)?;

    let words = [&[shell.path], shell.options, &["-c", "--", script]].concat();
    let args = words.into_iter().map(CString::new).collect::<Result<Vec<_>, _>>()?;
    Ok(posix_spawn(shell.path, &files, &attributes, &args, variables)?)
}

/// Returns `NAME=VALUE`, or `None` if it contains NUL.
pub fn variable(name: impl AsRef<OsStr>, value: &[u8]) -> Option<CString> {
    CString::new([name.as_ref().as_bytes(), b"=", value].concat()).ok()
}
