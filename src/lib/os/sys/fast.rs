//! The calls that only Linux has and that make klog faster or more exact. `portable.rs` does
//! without them.
#![allow(unsafe_code)]

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::net::SocketAddr;
use std::ops::Range;
use std::os::fd::{AsFd, AsRawFd as _, BorrowedFd, OwnedFd, RawFd};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use memmap2::{Advice, MmapMut};
use nix::errno::Errno;
use nix::fcntl::{FallocateFlags, PosixFadviseAdvice, fallocate, posix_fadvise, posix_fallocate};
use nix::libc::{
    _SC_PAGESIZE, SYNC_FILE_RANGE_WAIT_BEFORE, SYNC_FILE_RANGE_WRITE, c_long, c_uint,
    sync_file_range, syscall, sysconf,
};
use nix::sys::signal::SigSet;
use nix::sys::signalfd::SignalFd;
use nix::sys::socket::{
    Backlog, MsgFlags, Shutdown, SockaddrStorage, bind, getsockopt, listen, setsockopt, shutdown,
    sockopt,
};
use nix::sys::statfs::{
    BTRFS_SUPER_MAGIC, EXT4_SUPER_MAGIC, F2FS_SUPER_MAGIC, FsType, OVERLAYFS_SUPER_MAGIC,
    TMPFS_MAGIC, fstatfs,
};
use nix::sys::utsname::uname;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
use rustix::fs::{AtFlags, OFlags, StatxFlags, fcntl_setfl, statx};
use rustix::io::{ReadWriteFlags, preadv2, pwritev2, retry_on_intr};
use rustix::net::connect_unspec;
use rustix::process::{
    PTracer, Pid, PidfdFlags, PidfdGetfdFlags, Resource, Signal, getpid, getppid, pidfd_getfd,
    pidfd_open, pidfd_send_signal, set_parent_process_death_signal, set_ptracer,
};

use super::sync_each::sync_each;
use super::{DirEvent, FileLength, lower_limit};
use crate::os::BLOCK_BYTES;
use crate::os::durable::is_unsupported;

/// Whether [`terminate_with_parent`] has an effect.
pub const HAS_PARENT_DEATH_SIGNAL: bool = true;
/// The send flag that makes the kernel wait for more data before it sends a packet.
pub const MORE_FOLLOWS: MsgFlags = MsgFlags::from_bits_retain(nix::libc::MSG_MORE);

/// The `statfs` magic numbers of btrfs, bcachefs and ZFS.
const COPIES_ON_WRITE: [FsType; 3] = [BTRFS_SUPER_MAGIC, FsType(0xca45_1a4e), FsType(0x2fc1_2fc1)];
/// `nix` does not define this for every C library.
const XFS: FsType = FsType(0x5846_5342);
/// The system call number of `cachestat` on all architectures that use the common table. `libc`
/// does not define it for all of them.
const CACHESTAT: c_long = 451;

/// The result of `cachestat`, in pages.
#[repr(C)]
#[derive(Default)]
struct CacheStat {
    cached: u64,
    /// The dirty, writeback, evicted and recently evicted counts, which are unused.
    others: [u64; 4],
}

/// Returns whether the file system may be copy-on-write. Preallocation then reserves no space, so
/// appends use no mapping.
pub fn is_copied_on_write(file: &File) -> bool {
    fstatfs(file).is_ok_and(|stat| copies_on_write(stat.filesystem_type(), stat.files()))
}

/// Returns whether the file system uses large folios for large writes. No system call reports that,
/// so it goes by the kernel version.
pub fn has_large_folios(file: &File) -> bool {
    let (Ok(stat), Ok(system)) = (fstatfs(file), uname()) else { return false };
    takes_large_folios(stat.filesystem_type(), &system.release().to_string_lossy())
}

/// Overlayfs hides the type of the underlying file system but reports its inode limit, which is 0
/// for btrfs.
fn copies_on_write(kind: FsType, inodes_max: u64) -> bool {
    COPIES_ON_WRITE.contains(&kind) || (kind == OVERLAYFS_SUPER_MAGIC && inodes_max == 0)
}

/// `release` is the kernel version. Overlayfs may be on XFS or ext4, so it needs the later version.
fn takes_large_folios(kind: FsType, release: &str) -> bool {
    let since = match kind {
        XFS => [6, 6],
        EXT4_SUPER_MAGIC | OVERLAYFS_SUPER_MAGIC => [6, 16],
        _ => return false,
    };
    let version = release
        .split(|letter: char| !letter.is_ascii_digit())
        .map_while(|number| number.parse::<u32>().ok());
    since.into_iter().le(version)
}

/// Allocates disk space without writing it. Fails if the file system cannot do that.
pub fn allocate(file: &File, range: Range<u64>, length: FileLength) -> io::Result<()> {
    let flags = match length {
        FileLength::Extend => FallocateFlags::empty(),
        FileLength::Keep => FallocateFlags::FALLOC_FL_KEEP_SIZE,
    };
    Ok(fallocate(file, flags, signed(range.start)?, signed(range.end - range.start)?)?)
}

/// Like [`allocate`], but the C library may fall back to writing each block. Existing data is kept.
pub fn allocate_or_write(file: &File, range: Range<u64>) -> io::Result<()> {
    Ok(posix_fallocate(file, signed(range.start)?, signed(range.end - range.start)?)?)
}

/// Turns on `O_DIRECT` if the file system reports that it works with aligned blocks. Kernels before
/// 6.1 report nothing, and the file then keeps its page cache.
pub fn bypass_cache(file: &File) {
    let Ok(stat) = statx(file, "", AtFlags::EMPTY_PATH, StatxFlags::DIOALIGN) else { return };
    let fits = |alignment: u32| BLOCK_BYTES.is_multiple_of(alignment as usize);
    if fits(stat.stx_dio_mem_align) && fits(stat.stx_dio_offset_align) {
        let _ = fcntl_setfl(file, OFlags::DIRECT);
    }
}

/// Advises the kernel to make a part of a mapping writable now, which saves page faults.
pub fn prefault(map: &MmapMut, from: usize) {
    let _ = map.advise_range(Advice::PopulateWrite, from, map.len() - from);
}

/// Advises the kernel to drop a range from the page cache.
pub fn evict(file: &File, range: Range<u64>) {
    if let (Ok(from), Ok(len @ 1..)) =
        (signed(range.start), signed(range.end.saturating_sub(range.start)))
    {
        let _ = posix_fadvise(file, from, len, PosixFadviseAdvice::POSIX_FADV_DONTNEED);
    }
}

/// Reads from the page cache only. Fails with `AGAIN` if the read would block, and with another
/// error if the system cannot tell.
pub fn read_cached(file: &File, position: u64, into: &mut [u8]) -> rustix::io::Result<usize> {
    preadv2(file, &mut [IoSliceMut::new(into)], position, ReadWriteFlags::NOWAIT)
}

/// Returns whether all pages from byte `first` to byte `last` are in the page cache, or `None` if
/// the kernel cannot tell.
pub fn is_cached(file: &File, first: u64, last: u64) -> Option<bool> {
    let range = [first, last + 1 - first];
    let mut counts = CacheStat::default();
    // SAFETY: the pointers refer to two and five 64-bit integers, as `cachestat` expects, and the
    // descriptor is open.
    let done = unsafe { syscall(CACHESTAT, file.as_raw_fd(), range.as_ptr(), &raw mut counts, 0) };
    // SAFETY: `sysconf` takes no pointer.
    let page_bytes = unsafe { sysconf(_SC_PAGESIZE) };
    let page_bytes =
        u64::try_from(page_bytes).ok().filter(|page_bytes| done == 0 && *page_bytes > 0)?;
    Some(counts.cached > last / page_bytes - first / page_bytes)
}

/// Starts writeback of a range without waiting.
pub fn start_write_back(file: &File, from: u64, bytes_len: u64) -> io::Result<()> {
    sync_range(file, from, bytes_len, SYNC_FILE_RANGE_WRITE)
}

/// Waits for the writeback of a range that is in progress. That does not make the range durable.
pub fn wait_for_write_back(file: &File, from: u64, bytes_len: u64) -> io::Result<()> {
    sync_range(file, from, bytes_len, SYNC_FILE_RANGE_WAIT_BEFORE)
}

fn sync_range(file: &File, from: u64, bytes_len: u64, how: c_uint) -> io::Result<()> {
    // SAFETY: the call takes no pointer, and the descriptor is borrowed, hence open.
    let done = unsafe { sync_file_range(file.as_raw_fd(), signed(from)?, signed(bytes_len)?, how) };
    if done == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Makes the files in the directory `path` durable. Linux syncs the whole file system, which is
/// faster than syncing thousands of files.
///
/// On FUSE and some shared file systems, `syncfs` succeeds without reaching the disk behind them.
pub fn sync_all(path: &Path) -> io::Result<()> {
    let dir = File::open(path)?;
    if !fstatfs(&dir).is_ok_and(|stat| is_local(stat.filesystem_type())) {
        return sync_each(path);
    }
    match nix::unistd::syncfs(dir).map_err(io::Error::from) {
        Err(error) if is_unsupported(&error) => sync_each(path),
        synced => synced,
    }
}

/// Returns whether any process has a file open for writing, or `None` if that cannot be known.
///
/// A read lease is refused exactly then. Only the file's owner, or a process with `CAP_LEASE`, may
/// ask for one, and it says nothing about other machines.
pub fn has_writer(file: &File) -> Option<bool> {
    use nix::libc::{F_RDLCK, F_SETLEASE, F_UNLCK, SIGURG, c_int, fcntl};
    /// `libc` does not define this for every C library.
    const F_SETSIG: c_int = 10;
    if !is_local(fstatfs(file).ok()?.filesystem_type()) {
        return None;
    }
    // SAFETY: these commands take an integer, and the descriptor is borrowed, hence open.
    let set =
        |command, value: c_int| Errno::result(unsafe { fcntl(file.as_raw_fd(), command, value) });
    // A writer that arrives during the lease would send SIGIO, which ends the process.
    set(F_SETSIG, SIGURG).ok()?;
    match set(F_SETLEASE, F_RDLCK) {
        Ok(_) => set(F_SETLEASE, F_UNLCK).ok().map(|_| false),
        Err(errno) => (errno == Errno::EAGAIN).then_some(true),
    }
}

/// Returns whether this kernel is known to be the only one that writes to a file system.
fn is_local(kind: FsType) -> bool {
    [EXT4_SUPER_MAGIC, XFS, F2FS_SUPER_MAGIC, OVERLAYFS_SUPER_MAGIC, TMPFS_MAGIC].contains(&kind)
        || COPIES_ON_WRITE.contains(&kind)
}

/// Sends up to `bytes_len` bytes of a file without copying them, and returns how many. Fails if the
/// file system cannot do that.
pub fn send_uncopied(
    socket: BorrowedFd<'_>,
    file: &File,
    position: u64,
    bytes_len: usize,
) -> io::Result<usize> {
    Ok(nix::sys::sendfile::sendfile64(socket, file, Some(&mut signed(position)?), bytes_len)?)
}

fn signed(n: u64) -> io::Result<i64> {
    i64::try_from(n).map_err(io::Error::other)
}

/// Makes a socket hold back partial packets, or sends them and ends that. Fails if the system
/// cannot do so.
pub fn set_corked(socket: &impl AsFd, is_corked: bool) -> io::Result<()> {
    Ok(setsockopt(socket, sockopt::TcpCork, &is_corked)?)
}

/// Makes the kernel close a connection whose sent data stays unacknowledged for this long, if the
/// system can do so.
pub fn set_unacknowledged_timeout(socket: &impl AsFd, timeout_ms: u32) -> nix::Result<()> {
    setsockopt(socket, sockopt::TcpUserTimeout, &timeout_ms)
}

/// Returns whether a socket is known to be listening. Fails if the descriptor is not a socket.
pub fn is_listening(socket: &impl AsFd) -> nix::Result<bool> {
    getsockopt(socket, sockopt::AcceptConn)
}

/// Makes a listener refuse connections while it keeps its port, so that clients cannot reach
/// another program there. A port that the system chose is released anyway, and so is every port on
/// systems other than Linux.
pub fn stop_listening(listener: &impl AsFd) -> io::Result<()> {
    setsockopt(listener, sockopt::ReuseAddr, &false)?;
    Ok(shutdown(listener.as_fd().as_raw_fd(), Shutdown::Both)?)
}

/// Resumes a listener at `address`. Fails while another socket has that address.
pub fn listen_again(listener: &impl AsFd, address: SocketAddr) -> io::Result<()> {
    // Reset the shutdown state. After two shutdowns, every accepted connection would inherit it.
    let _ = connect_unspec(listener);
    setsockopt(listener, sockopt::ReuseAddr, &true)?;
    match bind(listener.as_fd().as_raw_fd(), &SockaddrStorage::from(address)) {
        // It is still bound.
        Ok(()) | Err(Errno::EINVAL) => Ok(listen(listener, Backlog::MAXALLOWABLE)?),
        Err(error) => Err(error.into()),
    }
}

/// Makes accepted connections use Reno congestion control, which does not pace and which every
/// kernel allows.
///
/// Compared with BBR, this saves a third of the CPU for 1 MiB responses over loopback. It must be
/// set on the listener: switching a connection that started with BBR made it slower. Fails if the
/// system does not allow the choice.
pub fn accept_unpaced(listener: &impl AsFd) -> io::Result<()> {
    Ok(setsockopt(listener, sockopt::TcpCongestion, &"reno".into())?)
}

/// Returns how many data packets a TCP socket has sent (`tcpi_data_segs_out`).
/// Reports changes of the files in some directories.
#[derive(Debug)]
pub struct DirWatcher(OwnedFd);

impl DirWatcher {
    /// Fails if the system cannot watch directories. The caller must then poll.
    pub fn new() -> io::Result<DirWatcher> {
        Ok(DirWatcher(inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK)?))
    }

    /// Returns a descriptor that is readable while there are events.
    pub fn fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }

    /// Watches a directory until it is deleted. Returns the same number for the same directory.
    pub fn watch(&self, directory: &Path) -> io::Result<i32> {
        let names = WatchFlags::CREATE | WatchFlags::DELETE | WatchFlags::MOVE;
        let own = WatchFlags::MOVE_SELF | WatchFlags::EXCL_UNLINK;
        let flags = names | own | WatchFlags::MODIFY | WatchFlags::ATTRIB;
        Ok(inotify::add_watch(&self.0, directory, flags)?)
    }

    /// Takes the pending events without blocking.
    pub fn take_events(&self) -> Vec<DirEvent> {
        /// The kernel's default queue length. More events arrived during the call.
        const EVENTS_MAX: usize = 16_384;
        let mut buffer = [MaybeUninit::uninit(); 16 << 10];
        let mut reader = inotify::Reader::new(&self.0, &mut buffer);
        let mut events = Vec::new();
        while events.len() < EVENTS_MAX || !reader.is_buffer_empty() {
            let Ok(event) = reader.next() else { break };
            let name = event.file_name().map(|name| OsStr::from_bytes(name.to_bytes()).to_owned());
            events.push(match name {
                None => DirEvent::Other,
                Some(_) if event.events().contains(ReadFlags::ISDIR) => DirEvent::Other,
                Some(name) if event.events() == ReadFlags::MODIFY => {
                    DirEvent::Written(event.wd(), name)
                }
                Some(name) => DirEvent::Changed(event.wd(), name),
            });
        }
        events
    }
}

#[cfg(test)]
pub fn packets_sent(socket: &impl AsFd) -> u32 {
    use nix::libc::{IPPROTO_TCP, TCP_INFO, getsockopt};
    /// The counter is the last of this many 32-bit words in `struct tcp_info`.
    const WORDS: u32 = 40;
    let mut info = [0u32; WORDS as usize];
    let mut bytes_len = 4 * WORDS;
    // SAFETY: the call writes at most `bytes_len` bytes, which `info` has; the descriptor is
    // borrowed, hence open.
    let done = unsafe {
        getsockopt(
            socket.as_fd().as_raw_fd(),
            IPPROTO_TCP,
            TCP_INFO,
            info.as_mut_ptr().cast(),
            &raw mut bytes_len,
        )
    };
    assert_eq!(done, 0, "{}", io::Error::last_os_error());
    info[WORDS as usize - 1]
}

/// Writes to a pipe or socket without blocking, and without setting `O_NONBLOCK`, which other
/// processes would share.
///
/// Fails with `AGAIN` if it is full. Anonymous pipes support this since Linux 6.4. Otherwise it
/// fails with `OPNOTSUPP` or `NOSYS`.
pub fn write_without_blocking(file: &File, bytes: &[u8]) -> rustix::io::Result<usize> {
    pwritev2(file, &[IoSlice::new(bytes)], u64::MAX, ReadWriteFlags::NOWAIT)
}

/// Raises the capacity of a pipe, if the system allows that.
pub fn grow_pipe(pipe: &File, bytes_len: usize) {
    let _ = rustix::pipe::fcntl_setpipe_size(pipe, bytes_len);
}

/// Waits until one of `files` is readable or at its end, and returns the lowest such index. Returns
/// `None` after the timeout.
pub fn wait_readable(
    files: &[BorrowedFd<'_>],
    timeout: Option<Duration>,
) -> rustix::io::Result<Option<usize>> {
    let mut polled: Vec<_> = files.iter().map(|file| PollFd::new(file, PollFlags::IN)).collect();
    poll(&mut polled, timeout.and_then(|timeout| Timespec::try_from(timeout).ok()).as_ref())?;
    Ok(polled.iter().position(|file| !file.revents().is_empty()))
}

/// Waits until `file` is readable. Fails with `Interrupted` once one of the blocked `signals` is
/// pending, which it stays.
pub fn wait_readable_unless(file: BorrowedFd<'_>, signals: &SigSet) -> io::Result<()> {
    let signals = SignalFd::new(signals)?;
    let ready = retry_on_intr(|| wait_readable(&[signals.as_fd(), file], None))?;
    if ready == Some(0) { Err(io::ErrorKind::Interrupted.into()) } else { Ok(()) }
}

/// Opens a handle that refers to one process even if its pid is reused, and that becomes readable
/// when the process exits.
///
/// Fails with `SRCH` if there is no such process. Any other error means that handles are
/// unavailable, as in gVisor.
pub fn open_process(pid: Pid) -> rustix::io::Result<OwnedFd> {
    pidfd_open(pid, PidfdFlags::empty())
}

/// Sends a signal through a handle from [`open_process`].
pub fn signal_process(handle: &OwnedFd, signal: Signal) -> rustix::io::Result<()> {
    pidfd_send_signal(handle, signal)
}

/// Duplicates a descriptor of the process behind a handle from [`open_process`].
pub fn borrow_descriptor(handle: &OwnedFd, descriptor: RawFd) -> io::Result<OwnedFd> {
    Ok(pidfd_getfd(handle, descriptor, PidfdGetfdFlags::empty())?)
}

/// Lets this user's other processes use [`borrow_descriptor`] on this one. Under the Yama security
/// module, only its ancestors can by default.
pub fn lend_descriptors() {
    // A kernel without Yama rejects the call and does not need it.
    let _ = set_ptracer(PTracer::Any);
}

/// Makes the kernel send SIGTERM to the child when the thread that spawns it ends, even if the
/// parent is killed. It does nothing on systems other than Linux.
pub fn terminate_with_parent(command: &mut Command) {
    let parent = getpid();
    let set_death_signal = move || {
        set_parent_process_death_signal(Some(Signal::TERM))?;
        // If the parent died before the call above, the signal will never come.
        if getppid() == Some(parent) {
            Ok(())
        } else {
            Err(io::Error::from(io::ErrorKind::NotFound))
        }
    };
    // SAFETY: the closure runs between fork and exec, when another thread may have held any lock.
    // It only makes two system calls, and neither allocates nor locks.
    unsafe {
        command.pre_exec(set_death_signal);
    }
}

/// Ends this process when its parent ends, or when it needs more memory than `bytes_max`.
pub fn confine_worker(bytes_max: u64) -> io::Result<()> {
    set_parent_process_death_signal(Some(Signal::KILL))?;
    lower_limit(Resource::Data, bytes_max)
}

/// Disables transparent huge pages for this process and its children.
pub fn disable_huge_pages() {
    let _ = nix::sys::prctl::set_thp_disable(true);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlayfs_on_btrfs_is_copy_on_write() {
        let table = [
            (OVERLAYFS_SUPER_MAGIC, 0, true),
            (OVERLAYFS_SUPER_MAGIC, 1000, false),
            (BTRFS_SUPER_MAGIC, 0, true),
            (FsType(0xef53), 1000, false),
        ];
        for (kind, inodes_max, want) in table {
            assert_eq!(copies_on_write(kind, inodes_max), want, "{kind:?} {inodes_max}");
        }
    }

    #[test]
    fn fuse_and_9p_are_synced_file_by_file() {
        let kinds = [EXT4_SUPER_MAGIC, FsType(0x6573_5546), FsType(0x0102_1997)];
        assert_eq!(kinds.map(is_local), [true, false, false]);
    }

    #[test]
    fn large_folios_depend_on_the_kernel_version() {
        for (kind, release, want) in [
            (EXT4_SUPER_MAGIC, "6.8.0-45-generic", false),
            (EXT4_SUPER_MAGIC, "6.16-rc1", true),
            (OVERLAYFS_SUPER_MAGIC, "7.0.1", true),
            (XFS, "6.6.0", true),
            (XFS, "5.14.0-503.el9", false),
            (XFS, "", false),
            (BTRFS_SUPER_MAGIC, "7.0.1", false),
        ] {
            assert_eq!(takes_large_folios(kind, release), want, "{kind:?} {release}");
        }
    }
}
