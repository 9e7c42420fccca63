//! The functions of `fast.rs` in terms of POSIX. Many are optimisations, which do nothing here or
//! make the caller take its fallback.
#![allow(unsafe_code)]

use std::fs::File;
use std::io;
use std::mem::MaybeUninit;
use std::net::SocketAddr;
use std::ops::Range;
use std::os::fd::{AsFd, AsRawFd as _, BorrowedFd, OwnedFd, RawFd};
use std::path::Path;
use std::process::Command;
use std::ptr::null_mut;
use std::time::Duration;

use memmap2::MmapMut;
use nix::libc;
use nix::sys::signal::SigSet;
use nix::sys::socket::{MsgFlags, getsockopt, listen, sockopt};
use rustix::io::{Errno, FdFlags, fcntl_setfd, retry_on_intr};
use rustix::net::{SocketType, bind, getsockname};
use rustix::process::{Pid, Resource, Signal, getppid};

pub use super::sync_each::sync_each as sync_all;
use super::{BACKLOG_MAX, DirEvent, FileLength, lower_limit, memory_use};

pub const HAS_PARENT_DEATH_SIGNAL: bool = false;
pub const MORE_FOLLOWS: MsgFlags = MsgFlags::empty();

/// How often to check for an event that POSIX does not report.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// APFS is copy-on-write, and POSIX cannot identify a file system.
pub fn is_copied_on_write(_: &File) -> bool {
    true
}

pub fn has_large_folios(_: &File) -> bool {
    false
}

pub fn allocate(_: &File, _: Range<u64>, _: FileLength) -> io::Result<()> {
    Err(Errno::NOSYS.into())
}

/// macOS lacks `posix_fallocate`.
pub fn allocate_or_write(_: &File, _: Range<u64>) -> io::Result<()> {
    Err(Errno::NOSYS.into())
}

pub fn bypass_cache(_: &File) {}

pub fn prefault(_: &MmapMut, _: usize) {}

/// Does nothing, because macOS cannot drop a range from the page cache.
pub fn evict(_: &File, _: Range<u64>) {}

/// Fails, because POSIX cannot read from the page cache alone.
pub fn read_cached(_: &File, _: u64, _: &mut [u8]) -> rustix::io::Result<usize> {
    Err(Errno::NOSYS)
}

pub fn is_cached(_: &File, _: u64, _: u64) -> Option<bool> {
    None
}

pub fn start_write_back(_: &File, _: u64, _: u64) -> io::Result<()> {
    Ok(())
}

pub fn wait_for_write_back(_: &File, _: u64, _: u64) -> io::Result<()> {
    Ok(())
}

pub fn send_uncopied(_: BorrowedFd<'_>, _: &File, _: u64, _: usize) -> io::Result<usize> {
    Err(Errno::NOSYS.into())
}

pub fn set_corked(_: &impl AsFd, _: bool) -> io::Result<()> {
    Err(Errno::NOSYS.into())
}

pub fn set_unacknowledged_timeout(_: &impl AsFd, _: u32) -> nix::Result<()> {
    Ok(())
}

/// macOS does not report `SO_ACCEPTCONN`. The caller then uses [`listen_again`], which does no harm
/// to a listener.
pub fn is_listening(socket: &impl AsFd) -> nix::Result<bool> {
    getsockopt(socket, sockopt::SockType).map(|_| false)
}

/// Makes a listener refuse connections, and releases its port. It must not be registered with an
/// event loop.
///
/// Only closing stops a listener, so an unbound socket takes over its descriptor.
pub fn stop_listening(listener: &impl AsFd) -> io::Result<()> {
    let unbound =
        rustix::net::socket(getsockname(listener)?.address_family(), SocketType::STREAM, None)?;
    rustix::io::ioctl_fionbio(&unbound, true)?;
    // SAFETY: both descriptors are open. The second stays open throughout and remains a TCP socket,
    // so its owner stays valid.
    nix::Error::result(unsafe { libc::dup2(unbound.as_raw_fd(), listener.as_fd().as_raw_fd()) })?;
    Ok(fcntl_setfd(listener, FdFlags::CLOEXEC)?)
}

/// Resumes a listener at `address`. Fails while another socket has that address.
pub fn listen_again(listener: &impl AsFd, address: SocketAddr) -> io::Result<()> {
    rustix::net::sockopt::set_socket_reuseaddr(listener, true)?;
    if SocketAddr::try_from(getsockname(listener)?)?.port() == 0 {
        bind(listener, &address)?;
    }
    Ok(listen(listener, BACKLOG_MAX)?)
}

/// Always fails, because only Linux lets a socket choose its congestion control.
pub fn accept_unpaced(_: &impl AsFd) -> io::Result<()> {
    Err(Errno::NOSYS.into())
}

/// A writable pipe takes `PIPE_BUF` bytes without blocking.
pub fn write_without_blocking(file: &File, bytes: &[u8]) -> rustix::io::Result<usize> {
    let mut written = 0;
    for chunk in bytes.chunks(libc::PIPE_BUF) {
        let result = match select(&[file.as_fd()], Direction::Write, Some(Duration::ZERO)) {
            Ok(Some(_)) => rustix::io::write(file, chunk),
            Ok(None) => Err(Errno::AGAIN),
            Err(error) => Err(error),
        };
        match result {
            Ok(count) if count == chunk.len() => written += count,
            Ok(count) => return Ok(written + count),
            Err(error) if written == 0 => return Err(error),
            // The next call reports the error.
            Err(_) => break,
        }
    }
    Ok(written)
}

/// Does nothing, because POSIX cannot resize a pipe.
pub fn grow_pipe(_: &File, _: usize) {}

/// On macOS, `poll` misses the end of a named pipe.
pub fn wait_readable(
    files: &[BorrowedFd<'_>],
    timeout: Option<Duration>,
) -> rustix::io::Result<Option<usize>> {
    select(files, Direction::Read, timeout)
}

enum Direction {
    Read,
    Write,
}

/// Returns the index of the first file that is ready, or `None` after the timeout.
fn select(
    files: &[BorrowedFd<'_>],
    direction: Direction,
    timeout: Option<Duration>,
) -> rustix::io::Result<Option<usize>> {
    let count = files.iter().map(|file| file.as_raw_fd() + 1).max().unwrap_or(0);
    if !usize::try_from(count).is_ok_and(|count| count <= libc::FD_SETSIZE) {
        return Err(Errno::MFILE);
    }
    // macOS rejects a timeout of more than three years.
    let mut timeout = timeout.map(|timeout| libc::timeval {
        tv_sec: timeout.as_secs().min(100_000_000).cast_signed(),
        tv_usec: timeout.subsec_micros() as libc::suseconds_t,
    });
    let timeout = timeout.as_mut().map_or(null_mut(), std::ptr::from_mut);
    // SAFETY: an `fd_set` of zeros is empty, and has a bit for each descriptor, as checked above.
    // The pointers outlive the calls.
    unsafe {
        let mut set: libc::fd_set = std::mem::zeroed();
        for file in files {
            libc::FD_SET(file.as_raw_fd(), &raw mut set);
        }
        let (read, write) = match direction {
            Direction::Read => (&raw mut set, null_mut()),
            Direction::Write => (null_mut(), &raw mut set),
        };
        if libc::select(count, read, write, null_mut(), timeout) < 0 {
            return Err(Errno::from_raw_os_error(nix::Error::last_raw()));
        }
        Ok(files.iter().position(|file| libc::FD_ISSET(file.as_raw_fd(), &raw const set)))
    }
}

/// Waits until the file is readable or one of the signals is pending.
pub fn wait_readable_unless(file: BorrowedFd<'_>, signals: &SigSet) -> io::Result<()> {
    loop {
        let is_readable = retry_on_intr(|| wait_readable(&[file], Some(POLL_INTERVAL)))?.is_some();
        let mut pending = MaybeUninit::zeroed();
        // SAFETY: `sigpending` initialises the set if it succeeds.
        let pending = unsafe {
            nix::Error::result(libc::sigpending(pending.as_mut_ptr()))?;
            SigSet::from_sigset_t_unchecked(pending.assume_init())
        };
        if signals.iter().any(|signal| pending.contains(signal)) {
            return Err(io::ErrorKind::Interrupted.into());
        }
        if is_readable {
            return Ok(());
        }
    }
}

/// Fails, because POSIX has no handles of processes.
pub fn open_process(_: Pid) -> rustix::io::Result<OwnedFd> {
    Err(Errno::NOSYS)
}

pub fn signal_process(_: &OwnedFd, _: Signal) -> rustix::io::Result<()> {
    Err(Errno::NOSYS)
}

pub fn borrow_descriptor(_: &OwnedFd, _: RawFd) -> io::Result<OwnedFd> {
    Err(Errno::NOSYS.into())
}

pub fn lend_descriptors() {}

/// Does nothing, because only Linux can signal a child when its parent ends.
pub fn terminate_with_parent(_: &mut Command) {}

/// A thread watches both conditions, because macOS rejects a data limit below the address space
/// that a process starts with.
pub fn confine_worker(bytes_max: u64) -> io::Result<()> {
    let parent = getppid();
    let is_too_large =
        move || memory_use(None).is_ok_and(|memory| memory.private_bytes > Some(bytes_max));
    std::thread::Builder::new().spawn(move || {
        while getppid() == parent && !is_too_large() {
            std::thread::park_timeout(POLL_INTERVAL);
        }
        std::process::exit(1)
    })?;
    let _ = lower_limit(Resource::Data, bytes_max);
    Ok(())
}

pub fn disable_huge_pages() {}

pub fn has_writer(_: &File) -> Option<bool> {
    None
}

#[derive(Debug)]
pub enum DirWatcher {}

impl DirWatcher {
    pub fn new() -> io::Result<DirWatcher> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub fn fd(&self) -> BorrowedFd<'_> {
        match *self {}
    }

    pub fn watch(&self, _directory: &Path) -> io::Result<i32> {
        match *self {}
    }

    pub fn take_events(&self) -> Vec<DirEvent> {
        match *self {}
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::io::Read as _;
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn write_stops_at_a_full_pipe() {
        let (mut reader, writer) = io::pipe().unwrap();
        let writer = File::from(OwnedFd::from(writer));
        let bytes: Vec<u8> = (0..1u32 << 20).flat_map(u32::to_be_bytes).collect();
        let written = write_without_blocking(&writer, &bytes).unwrap();
        assert_eq!(write_without_blocking(&writer, &bytes), Err(Errno::AGAIN));
        drop(writer);
        let mut read = Vec::new();
        reader.read_to_end(&mut read).unwrap();
        assert!(written > 0 && read == bytes[..written]);
    }

    #[test]
    fn stopped_listener_resumes_under_its_descriptor() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        stop_listening(&listener).unwrap();
        assert_eq!(listener.local_addr().unwrap().port(), 0, "the port is released");
        // Another test may have taken the old port.
        listen_again(&listener, "127.0.0.1:0".parse().unwrap()).unwrap();
        assert_eq!(listener.accept().unwrap_err().kind(), io::ErrorKind::WouldBlock);
        TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    }
}
