//! Every call that differs between operating systems. `../README.md` lists the differences.
//!
//! Two pairs of files have the same functions, which the first of each pair documents:
//!
//! - `fast.rs` uses Linux's own calls, and `portable.rs` gets by with POSIX. The feature `portable`
//!   selects the second on Linux too.
//! - `linux.rs` and `macos.rs` provide what POSIX lacks, such as facts about other processes.

#[cfg(all(target_os = "linux", not(feature = "portable")))]
#[path = "fast.rs"]
mod calls;
#[cfg(any(not(target_os = "linux"), feature = "portable"))]
#[path = "portable.rs"]
mod calls;
mod closed_stdout;
#[cfg(target_os = "linux")]
#[path = "linux.rs"]
mod native;
#[cfg(target_os = "macos")]
#[path = "macos.rs"]
#[allow(missing_docs)] // linux.rs has them
mod native;
mod sync_each;
mod uptime;
#[cfg(not(any(target_os = "linux", target_os = "macos")))]
compile_error!("klog supports only Linux and macOS");

use std::ffi::OsString;
use std::io;
use std::os::fd::AsFd;
use std::path::Path;
use std::time::Duration;

use nix::sys::socket::MsgFlags;
use rustix::net::{AddressFamily, SocketType, sockopt};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

pub use calls::*;
pub use closed_stdout::was_stdout_closed;
pub use native::*;
pub(crate) use uptime::uptime;

/// `MSG_NOSIGNAL`, which `nix` does not define for every system. A send to a closed socket then
/// raises no SIGPIPE.
pub const NO_SIGPIPE: MsgFlags = MsgFlags::from_bits_retain(nix::libc::MSG_NOSIGNAL);

/// Whether allocating space past the end of a file changes its length.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileLength {
    Extend,
    Keep,
}

/// A change in a directory of a [`DirWatcher`], with the number of its watch and the file's name.
#[derive(Debug)]
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), allow(dead_code))]
pub enum DirEvent {
    /// A file was written or truncated.
    Written(i32, OsString),
    /// A file was created, renamed or deleted, or its permissions were changed.
    Changed(i32, OsString),
    /// A directory has changed, or events were lost.
    Other,
}

/// The state of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProcessState {
    /// The process is running or sleeping.
    Running,
    /// The process is stopped by a signal, and continues on SIGCONT.
    Paused,
    /// The process is exiting, but some of its threads still exist.
    Ending,
    /// The process has exited.
    Gone,
}

/// The ports of a TCP socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ports {
    /// The socket's own port.
    pub local: u16,
    /// The peer's port, or 0 for a listener.
    pub remote: u16,
}

/// The resident memory of a process.
#[derive(Clone, Copy, Debug, Default)]
pub struct MemoryUse {
    /// Including mapped files.
    pub resident_bytes: Option<u64>,
    /// Excluding mapped files.
    pub private_bytes: Option<u64>,
}

/// Returns how many descriptors this process may open.
pub fn descriptor_limit() -> Option<u64> {
    getrlimit(Resource::Nofile).current.into_iter().chain(descriptor_ceiling()).min()
}

/// Raises the soft limit of descriptors as far as the system allows. On failure, the process keeps
/// its limit.
pub fn raise_descriptor_limit() {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    let _ = setrlimit(
        Resource::Nofile,
        Rlimit { current: maximum.into_iter().chain(descriptor_ceiling()).min(), maximum },
    );
}

/// Lowers the soft and the hard limit of a resource, which cannot be undone.
pub fn lower_limit(resource: Resource, limit: u64) -> io::Result<()> {
    let limit = Some(limit.min(getrlimit(resource).maximum.unwrap_or(limit)));
    Ok(setrlimit(resource, Rlimit { current: limit, maximum: limit })?)
}

/// Returns the machine's host name, which may be empty.
pub fn host_name() -> String {
    nix::sys::utsname::uname()
        .map(|system| system.nodename().to_string_lossy().into_owned())
        .unwrap_or_default()
}

/// Returns whether a new IPv6 socket also serves IPv4.
pub fn is_dual_stack() -> bool {
    rustix::net::socket(AddressFamily::INET6, SocketType::STREAM, None)
        .and_then(sockopt::ipv6_v6only)
        == Ok(false)
}

/// Sets how long a connection is idle before its first keepalive probe. The option's name differs
/// between systems.
pub fn set_keepalive_idle(socket: &impl AsFd, seconds: u32) -> nix::Result<()> {
    sockopt::set_tcp_keepidle(socket, Duration::from_secs(seconds.into()))
        .map_err(|error| nix::Error::from_raw(error.raw_os_error()))
}

/// Returns whether a path may depend on the process that opens it, as the path of a descriptor
/// does. Symlinks are not followed.
pub fn is_per_process(path: &Path) -> bool {
    ["/dev/stdin", "/dev/fd", "/proc"].iter().any(|prefix| path.starts_with(prefix))
}
