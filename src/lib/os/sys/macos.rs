//! The functions of `linux.rs` for macOS, from `sysctl` and libproc.
#![allow(unsafe_code)]

use std::ffi::CStr;
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, OwnedFd, RawFd};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::ptr::null_mut;

use nix::fcntl::{FcntlArg, fcntl};
use nix::libc::{self, c_int, siginfo_t};
use nix::spawn::PosixSpawnFlags;
use nix::sys::signal::Signal;
use nix::sys::socket::Backlog;
use nix::unistd::{Pid, getpgrp, getsid, tcgetpgrp};
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::{MemoryUse, Ports, ProcessState};

pub const ALLOWS_OVERLAPPING_LISTENERS: bool = true;
pub const BACKLOG_MAX: Backlog = Backlog::MAXCONN;
pub const BOOT_ID_SOURCE: &str = "sysctl kern.bootsessionuuid";
pub const DAMAGE_ERRNO: c_int = libc::EDEVERR;
pub const HAS_INDEPENDENT_LOCKS: bool = false;
pub const PEER_CLOSED: PollFlags = PollFlags::HUP;
pub const SPAWN_SESSION: PosixSpawnFlags = PosixSpawnFlags::from_bits_retain(SPAWN_SETSID);
/// The second flag closes every descriptor that is not passed explicitly.
pub const SPAWN_DETACHED: PosixSpawnFlags =
    PosixSpawnFlags::from_bits_retain(SPAWN_SETSID | libc::POSIX_SPAWN_CLOEXEC_DEFAULT);

// `libc` lacks these. `.ci/macos` checks each against the C expression behind it, with Apple's
// headers.
const SPAWN_SETSID: c_int = 0x400; // C: POSIX_SPAWN_SETSID
const KINFO_BYTES: usize = 648; // C: sizeof(struct kinfo_proc)
const KINFO_START_S: usize = 0; // C: offsetof(struct kinfo_proc, kp_proc.p_starttime.tv_sec)
const KINFO_START_US: usize = 8; // C: offsetof(struct kinfo_proc, kp_proc.p_starttime.tv_usec)
const KINFO_FLAGS: usize = 32; // C: offsetof(struct kinfo_proc, kp_proc.p_flag)
const KINFO_STATE: usize = 36; // C: offsetof(struct kinfo_proc, kp_proc.p_stat)
const KINFO_IGNORED: usize = 232; // C: offsetof(struct kinfo_proc, kp_proc.p_sigignore)
const KINFO_USER: usize = 392; // C: offsetof(struct kinfo_proc, kp_eproc.e_pcred.p_ruid)
const FLAG_EXITING: u32 = 0x2000; // C: P_WEXIT
const SOCKET_FLAVOR: c_int = 3; // C: PROC_PIDFDSOCKETINFO
const SOCKET_BYTES: usize = 792; // C: sizeof(struct socket_fdinfo)
const SOCKET_KIND: usize = 256; // C: offsetof(struct socket_fdinfo, psi.soi_kind)
// C: offsetof(struct socket_fdinfo, psi.soi_proto.pri_tcp.tcpsi_ini.insi_lport)
const SOCKET_PORT: usize = 268;
// C: offsetof(struct socket_fdinfo, psi.soi_proto.pri_tcp.tcpsi_ini.insi_fport)
const SOCKET_REMOTE_PORT: usize = 264;
// C: offsetof(struct socket_fdinfo, psi.soi_proto.pri_tcp.tcpsi_state)
const SOCKET_STATE: usize = 344;
const KIND_TCP: u32 = 2; // C: SOCKINFO_TCP
const STATE_LISTEN: u32 = 1; // C: TSI_S_LISTEN
const STATE_ESTABLISHED: u32 = 4; // C: TSI_S_ESTABLISHED

/// Pids are below this, so it also bounds the number of processes.
const PIDS_MAX: usize = 100_000;

pub fn boot_id() -> io::Result<String> {
    let id = named_sysctl::<64>(c"kern.bootsessionuuid")?;
    Ok(CStr::from_bytes_until_nul(&id).map_err(io::Error::other)?.to_string_lossy().into_owned())
}

/// Returns `None`, because macOS does not tell one mount of a file system from the next.
pub fn mount_id(_device: u64) -> Option<u64> {
    None
}

/// Only a container's volumes matter, and containers run Linux.
pub fn mount_points() -> Vec<PathBuf> {
    Vec::new()
}

pub fn path_of(file: &File) -> Option<PathBuf> {
    let mut path = PathBuf::new();
    fcntl(file, FcntlArg::F_GETPATH(&mut path)).ok()?;
    Some(path)
}

pub fn descriptor_ceiling() -> Option<u64> {
    Some(u32::from_ne_bytes(named_sysctl(c"kern.maxfilesperproc").ok()?).into())
}

pub fn descriptors_count() -> Option<usize> {
    Some(descriptors_of(Pid::this().as_raw()).len())
}

/// [`SPAWN_DETACHED`] closes them all. An explicit close would fail the spawn if its descriptor is
/// already closed.
pub fn inheritable_descriptors() -> io::Result<Vec<RawFd>> {
    Ok(Vec::new())
}

pub fn mappings_max() -> Option<u64> {
    None
}

pub fn ram_bytes() -> Option<u64> {
    named_sysctl(c"hw.memsize").ok().map(u64::from_ne_bytes)
}

pub fn container_memory_limit() -> Option<u64> {
    None
}

pub fn memory_use(pid: Option<i32>) -> io::Result<MemoryUse> {
    // SAFETY: the structure has only integers, and is the one that the call fills for this flavor.
    let usage = unsafe {
        let mut usage: libc::rusage_info_v0 = std::mem::zeroed();
        nix::Error::result(libc::proc_pid_rusage(
            pid.unwrap_or(Pid::this().as_raw()),
            libc::RUSAGE_INFO_V0,
            (&raw mut usage).cast(),
        ))?;
        usage
    };
    Ok(MemoryUse {
        resident_bytes: Some(usage.ri_resident_size),
        private_bytes: Some(usage.ri_phys_footprint),
    })
}

/// macOS reports Ctrl-C as if the terminal emulator had called `kill`. So this checks that we are
/// in the foreground, and that the sender is alive and in another session.
pub fn is_from_terminal(signal: &siginfo_t) -> bool {
    let is_foreground =
        File::open("/dev/tty").is_ok_and(|terminal| tcgetpgrp(terminal) == Ok(getpgrp()));
    is_foreground
        && (signal.si_pid == 0
            || getsid(Some(Pid::from_raw(signal.si_pid)))
                .is_ok_and(|session| getsid(None) != Ok(session)))
}

pub fn ignores_signal(pid: i32, signal: Signal) -> bool {
    kinfo(pid).is_some_and(|info| word(&info, KINFO_IGNORED) >> (signal as i32 - 1) & 1 == 1)
}

/// macOS stops a process as a whole.
pub fn all_threads_stopped(pid: i32) -> bool {
    process_state(pid).is_none_or(|(state, _)| state != ProcessState::Running)
}

/// The start time is in microseconds since 1970. The kernel records it once, so setting the clock
/// does not change it.
pub fn process_state(pid: i32) -> Option<(ProcessState, u64)> {
    let info = kinfo(pid)?;
    let state = match u32::from(info[KINFO_STATE]) {
        libc::SZOMB => ProcessState::Gone,
        _ if word(&info, KINFO_FLAGS) & FLAG_EXITING != 0 => ProcessState::Ending,
        libc::SSTOP => ProcessState::Paused,
        _ => ProcessState::Running,
    };
    Some((
        state,
        u64::from(word(&info, KINFO_START_S)) * 1_000_000 + u64::from(word(&info, KINFO_START_US)),
    ))
}

pub fn command_line(pid: i32) -> Vec<String> {
    let (count, strings) = start_strings(pid).unwrap_or_default();
    strings.iter().take(count).map(|word| String::from_utf8_lossy(word).into_owned()).collect()
}

/// macOS hides the environment of restricted programs.
pub fn variables(pid: i32) -> impl Iterator<Item = Vec<u8>> {
    let (count, strings) = start_strings(pid).unwrap_or_default();
    strings.into_iter().skip(count).take_while(|pair| !pair.is_empty())
}

/// Returns the number of arguments of a process, and its arguments followed by its environment.
fn start_strings(pid: i32) -> Option<(usize, Vec<Vec<u8>>)> {
    // The kernel does not fail for a buffer that is too short, and rejects one above its maximum.
    let mut bytes =
        vec![0; usize::try_from(u32::from_ne_bytes(named_sysctl(c"kern.argmax").ok()?)).ok()?];
    let len = sysctl(&mut [libc::CTL_KERN, libc::KERN_PROCARGS2, pid], &mut bytes)?;
    let (count, rest) = bytes.get(..len)?.split_first_chunk()?;
    // The path of the executable and its padding come first.
    let strings = rest.split(|byte| *byte == 0).skip(1).skip_while(|padding| padding.is_empty());
    Some((usize::try_from(u32::from_ne_bytes(*count)).ok()?, strings.map(<[u8]>::to_vec).collect()))
}

pub fn all_pids() -> impl Iterator<Item = i32> {
    let mut pids = vec![0; PIDS_MAX];
    // SAFETY: the call writes at most the given number of bytes.
    let count = unsafe { libc::proc_listallpids(pids.as_mut_ptr().cast(), size_in_bytes(&pids)) };
    pids.truncate(usize::try_from(count).unwrap_or(0));
    pids.into_iter()
}

pub fn user_of(pid: i32) -> Option<u32> {
    kinfo(pid).map(|info| word(&info, KINFO_USER))
}

/// macOS has no network namespaces.
pub fn is_in_other_network(_pid: i32) -> bool {
    false
}

/// Always fails, because PID 1 is launchd.
pub fn wait_for_exited_child() -> io::Result<i32> {
    Err(io::ErrorKind::Unsupported.into())
}

/// This and the next four serve only processes with a handle, and macOS has no handles.
pub fn parent_of(_pid: i32) -> Option<i32> {
    None
}

pub fn exit_status(_pid: i32, _handle: &OwnedFd) -> Option<ExitStatus> {
    None
}

pub fn pipe_id(_pid: i32, _descriptor: RawFd) -> Option<u64> {
    None
}

pub fn stdin_has_writers(_pid: i32, _pipe: u64) -> bool {
    true
}

pub fn open_for_writing(_pid: i32, _descriptor: RawFd) -> io::Result<std::fs::File> {
    Err(io::ErrorKind::Unsupported.into())
}

/// macOS does not record who holds an `flock`.
pub fn lock_holder(_: &Path) -> Option<i32> {
    None
}

pub fn ephemeral_port_min() -> Option<u16> {
    u32::from_ne_bytes(named_sysctl(c"net.inet.ip.portrange.first").ok()?).try_into().ok()
}

pub fn port_holder(port: u16) -> Option<i32> {
    all_pids().find(|pid| listeners_of(*pid).iter().any(|(_, own)| *own == port))
}

pub fn listeners_of(pid: i32) -> Vec<(RawFd, u16)> {
    let listeners = tcp_sockets(pid, STATE_LISTEN).into_iter();
    listeners.map(|(descriptor, ports)| (descriptor, ports.local)).collect()
}

pub fn connection_holders(wanted: &[Ports]) -> Vec<(Ports, i32)> {
    let of_process =
        |pid| tcp_sockets(pid, STATE_ESTABLISHED).into_iter().map(move |(_, ports)| (ports, pid));
    all_pids().flat_map(of_process).filter(|(ports, _)| wanted.contains(ports)).collect()
}

/// Returns the descriptor and ports of each TCP socket of a process that is in `state`.
fn tcp_sockets(pid: i32, state: u32) -> Vec<(RawFd, Ports)> {
    let socket = |descriptor| {
        let mut info = [0u8; SOCKET_BYTES];
        // SAFETY: the call writes at most the given number of bytes.
        let len = unsafe {
            libc::proc_pidfdinfo(
                pid,
                descriptor,
                SOCKET_FLAVOR,
                info.as_mut_ptr().cast(),
                size_in_bytes(&info),
            )
        };
        let is_wanted =
            len > 0 && word(&info, SOCKET_KIND) == KIND_TCP && word(&info, SOCKET_STATE) == state;
        let port = |at: usize| u16::from_be_bytes([info[at], info[at + 1]]);
        let ports = Ports { local: port(SOCKET_PORT), remote: port(SOCKET_REMOTE_PORT) };
        is_wanted.then_some((descriptor, ports))
    };
    sockets_of(pid).into_iter().filter_map(socket).collect()
}

pub fn sockets_of(pid: i32) -> Vec<RawFd> {
    descriptors_of(pid)
        .iter()
        .filter(|open| open.proc_fdtype.cast_signed() == libc::PROX_FDTYPE_SOCKET)
        .map(|open| open.proc_fd)
        .collect()
}

fn descriptors_of(pid: i32) -> Vec<libc::proc_fdinfo> {
    let count_of =
        |bytes_len: c_int| usize::try_from(bytes_len).unwrap_or(0) / size_of::<libc::proc_fdinfo>();
    // SAFETY: without a buffer, the call only returns the size that it needs.
    let needed = unsafe { libc::proc_pidinfo(pid, libc::PROC_PIDLISTFDS, 0, null_mut(), 0) };
    let mut open = vec![libc::proc_fdinfo { proc_fd: 0, proc_fdtype: 0 }; count_of(needed)];
    // SAFETY: the call writes at most the given number of bytes.
    let filled = unsafe {
        libc::proc_pidinfo(
            pid,
            libc::PROC_PIDLISTFDS,
            0,
            open.as_mut_ptr().cast(),
            size_in_bytes(&open),
        )
    };
    open.truncate(count_of(filled));
    open
}

/// `FIONREAD` is always 0 at the write end, but the size of an anonymous pipe is its unread data. A
/// named pipe, which has a device, tells nothing.
pub fn unread_pipe_bytes(pipe: &File) -> Option<u64> {
    let unread = pipe.metadata().ok().filter(|pipe| pipe.dev() == 0)?.len();
    // Closing the read end discards the data, so check afterwards that it is still open.
    let mut polled = [PollFd::new(pipe, PollFlags::OUT)];
    poll(&mut polled, Some(&Timespec::default())).ok()?;
    (!polled[0].revents().intersects(PollFlags::HUP | PollFlags::ERR | PollFlags::NVAL))
        .then_some(unread)
}

/// Always fails on macOS, where a local socket's data goes straight to the peer's buffer and the
/// sender cannot see whether it was read.
pub fn unsent_bytes(_socket: &impl AsFd) -> io::Result<u64> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Returns the `kinfo_proc` of any user's process, even of one that is not yet reaped.
fn kinfo(pid: i32) -> Option<[u8; KINFO_BYTES]> {
    let mut info = [0; KINFO_BYTES];
    // The call succeeds with no bytes if there is no such process.
    (sysctl(&mut [libc::CTL_KERN, libc::KERN_PROC, libc::KERN_PROC_PID, pid], &mut info)?
        == KINFO_BYTES)
        .then_some(info)
}

/// Reads a value into `into`, and returns its length.
fn sysctl(name: &mut [c_int], into: &mut [u8]) -> Option<usize> {
    let name_len = name.len().try_into().ok()?;
    let mut len = into.len();
    // SAFETY: the call reads `name_len` integers and writes at most `len` bytes.
    let done = unsafe {
        libc::sysctl(
            name.as_mut_ptr(),
            name_len,
            into.as_mut_ptr().cast(),
            &raw mut len,
            null_mut(),
            0,
        )
    };
    (done == 0).then_some(len)
}

/// Reads a value of at most `N` bytes, padded with zeros.
fn named_sysctl<const N: usize>(name: &CStr) -> io::Result<[u8; N]> {
    let mut value = [0; N];
    let mut len = N;
    // SAFETY: the name ends with a NUL, and the call writes at most `len` bytes.
    nix::Error::result(unsafe {
        libc::sysctlbyname(name.as_ptr(), value.as_mut_ptr().cast(), &raw mut len, null_mut(), 0)
    })?;
    Ok(value)
}

/// Reads a 32-bit field of a structure, or the low half of a 64-bit one.
fn word(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]])
}

fn size_in_bytes<T>(buffer: &[T]) -> c_int {
    size_of_val(buffer).try_into().unwrap_or(c_int::MAX)
}
