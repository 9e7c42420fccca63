//! Starts a shell in a session of its own.

use std::ffi::{CStr, CString, OsStr};
use std::io;
use std::os::fd::{AsRawFd as _, BorrowedFd};
use std::os::unix::ffi::OsStrExt as _;

use klog::internal::os::sys;
use nix::spawn::{PosixSpawnAttr, PosixSpawnFileActions, PosixSpawnFlags, posix_spawn};
use nix::sys::signal::{SigSet, Signal};
use nix::unistd::Pid;

pub const NO_SHELL: &str = "cannot start the shell for --exec";
pub const SHELL: &str = "/bin/sh";

/// Stdin, stdout and stderr of a new process. It inherits those that are `None`.
pub type Streams<'a> = [Option<BorrowedFd<'a>>; 3];

/// Starts a script as the leader of a new session and process group. The caller must reap it.
///
/// A session has no controlling terminal, so opening `/dev/tty` fails at once. In a mere process
/// group, the kernel would stop the script when it uses the terminal. `std::process::Command` can
/// create a session only with `fork`, whose cost grows with klog's memory.
pub fn spawn(script: &str, variables: &[&CStr], streams: Streams<'_>) -> io::Result<Pid> {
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

    let words = [SHELL, "-c", "--", script];
    let args = words.into_iter().map(CString::new).collect::<Result<Vec<_>, _>>()?;
    Ok(posix_spawn(SHELL, &files, &attributes, &args, variables)?)
}

/// Returns `NAME=VALUE`, or `None` if it contains NUL.
pub fn variable(name: impl AsRef<OsStr>, value: &[u8]) -> Option<CString> {
    CString::new([name.as_ref().as_bytes(), b"=", value].concat()).ok()
}
