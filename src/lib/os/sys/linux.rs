//! Facts about a Linux system that POSIX does not provide, mostly from `/proc` and `/sys`.
#![allow(unsafe_code)]

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::fd::{AsFd, AsRawFd as _, OwnedFd, RawFd};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use nix::libc::{self, TIOCOUTQ, c_int, ioctl, siginfo_t};
use nix::spawn::PosixSpawnFlags;
use nix::sys::signal::Signal;
use nix::sys::socket::Backlog;
use nix::sys::stat::{major, minor};
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::{MemoryUse, Ports, ProcessState};

/// Whether `SO_REUSEADDR` lets one socket listen on a specific address and another on the wildcard
/// address, with the same port.
pub const ALLOWS_OVERLAPPING_LISTENERS: bool = false;
/// The longest queue of connections that a listener may have.
pub const BACKLOG_MAX: Backlog = Backlog::MAXALLOWABLE;
/// The source of [`boot_id`], for error messages.
pub const BOOT_ID_SOURCE: &str = "/proc/sys/kernel/random/boot_id";
/// The system's own error number for a damaged file system or device.
pub const DAMAGE_ERRNO: c_int = libc::EUCLEAN;
/// Whether `flock` and POSIX record locks are independent, so that excluding both kinds takes both.
pub const HAS_INDEPENDENT_LOCKS: bool = true;
/// The poll event of a socket whose peer has closed its write side, even if unread data remains.
pub const PEER_CLOSED: PollFlags = PollFlags::RDHUP;
/// `POSIX_SPAWN_SETSID`, which `nix` does not define.
pub const SPAWN_SESSION: PosixSpawnFlags = PosixSpawnFlags::from_bits_retain(0x80);
/// The flags that detach a spawned process.
pub const SPAWN_DETACHED: PosixSpawnFlags = SPAWN_SESSION;

/// The size of a "kB" in `/proc/PID/status`.
const STATUS_UNIT: u64 = 1024;
/// The kernel's flag for an exiting thread (`include/linux/sched.h`).
const PF_EXITING: u32 = 4;
/// The initial buffer size for `cmdline` and `environ`. Each must be read with a single call to be
/// consistent.
const READ_BUFFER_BYTES: usize = 16 << 10;
/// How many times to retry an empty read. Wrappers such as `env` and `nice` call `execve` several
/// times in a row.
const EMPTY_READS_MAX: u32 = 4;
/// How long to wait for an `execve` to complete.
const EXEC_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Returns the id of the current boot. While it is unchanged, the page cache has survived unless
/// the file system was remounted.
pub fn boot_id() -> io::Result<String> {
    Ok(fs::read_to_string(BOOT_ID_SOURCE)?.trim().to_owned())
}

/// Returns a number that changes each time the file system on `device` (`st_dev`) is mounted, but
/// not for bind mounts. Unmounting a volume discards its page cache.
///
/// The number is the inode of the file system's directory in `/sys/fs`. Returns `None` if it has
/// none.
pub fn mount_id(device: u64) -> Option<u64> {
    mount_id_in(Path::new("/sys"), device)
}

fn mount_id_in(sys: &Path, device: u64) -> Option<u64> {
    let block =
        fs::read_link(sys.join(format!("dev/block/{}:{}", major(device), minor(device)))).ok()?;
    let name = block.file_name()?;
    for kind in ["ext4", "xfs", "f2fs"] {
        if let Ok(metadata) = fs::metadata(sys.join("fs").join(kind).join(name)) {
            return Some(metadata.ino());
        }
    }
    None
}

/// Returns the mount points of this process, which in a container include its volumes.
pub fn mount_points() -> Vec<PathBuf> {
    let mounts = fs::read_to_string("/proc/self/mounts").unwrap_or_default();
    mounts.lines().filter_map(|mount| mount.split(' ').nth(1)).map(PathBuf::from).collect()
}

/// Returns the current path of an open file.
pub fn path_of(file: &File) -> Option<PathBuf> {
    fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd())).ok()
}

/// Returns a limit of descriptors that applies even if `ulimit -n` is higher.
pub fn descriptor_ceiling() -> Option<u64> {
    None
}

/// Returns how many descriptors this process has open.
pub fn descriptors_count() -> Option<usize> {
    fs::read_dir("/proc/self/fd").ok().map(Iterator::count)
}

/// Returns the descriptors that a process spawned with `SPAWN_DETACHED` may inherit unless they
/// are closed explicitly.
pub fn inheritable_descriptors() -> io::Result<Vec<RawFd>> {
    Ok(fs::read_dir("/proc/self/fd")?
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
        .collect())
}

/// Returns how many memory mappings a process may have.
pub fn mappings_max() -> Option<u64> {
    fs::read_to_string("/proc/sys/vm/max_map_count").ok()?.trim().parse().ok()
}

/// Returns the RAM of the machine.
pub fn ram_bytes() -> Option<u64> {
    nix::sys::sysinfo::sysinfo().ok().map(|info| info.ram_total())
}

/// Returns the memory limit of this process's container or service, in bytes.
pub fn container_memory_limit() -> Option<u64> {
    limit_of_groups(
        &fs::read_to_string("/proc/self/cgroup").unwrap_or_default(),
        Path::new("/sys/fs/cgroup"),
    )
}

/// Returns the lowest memory limit of `groups` and their ancestors. `groups` has lines of
/// `NUMBER:CONTROLLERS:PATH`, see cgroups(7). A container may see the host's path there while its
/// own group is the root of `mounted`.
fn limit_of_groups(groups: &str, mounted: &Path) -> Option<u64> {
    let files = groups.lines().filter_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(":/")?;
        let (top, name) = match controllers {
            "" => (mounted.to_path_buf(), "memory.max"),
            _ if controllers.split(',').any(|controller| controller == "memory") => {
                (mounted.join(controllers), "memory.limit_in_bytes")
            }
            _ => return None,
        };
        Some(Path::new(path).ancestors().map(move |group| top.join(group).join(name)))
    });
    // "Unlimited" is `max` in cgroup v2, which fails to parse, and a huge number in v1.
    files.flatten().filter_map(|file| fs::read_to_string(file).ok()?.trim().parse().ok()).min()
}

/// Returns the memory use of a process, or of this one if `pid` is `None`.
pub fn memory_use(pid: Option<i32>) -> io::Result<MemoryUse> {
    let status = fs::read(
        pid.map_or_else(|| "/proc/self/status".to_owned(), |pid| format!("/proc/{pid}/status")),
    )?;
    let status = String::from_utf8_lossy(&status);
    let bytes = |key| first_word_after(&status, key)?.parse::<u64>().ok()?.checked_mul(STATUS_UNIT);
    Ok(MemoryUse { resident_bytes: bytes("VmRSS:"), private_bytes: bytes("RssAnon:") })
}

/// Returns whether the terminal sent a signal, as for Ctrl-C, and not a process with `kill`.
pub fn is_from_terminal(signal: &siginfo_t) -> bool {
    signal.si_code == libc::SI_KERNEL
}

/// Returns whether a process ignores a signal.
pub fn ignores_signal(pid: i32, signal: Signal) -> bool {
    let mask = status_field(pid, "SigIgn:").and_then(|mask| u64::from_str_radix(&mask, 16).ok());
    mask.is_some_and(|mask| mask >> (signal as i32 - 1) & 1 == 1)
}

/// Returns whether no thread of a process is running.
pub fn all_threads_stopped(pid: i32) -> bool {
    let Ok(threads) = fs::read_dir(format!("/proc/{pid}/task")) else { return true };
    threads.flatten().all(|thread| {
        let line = read_lossy(thread.path().join("stat"));
        // A thread that has exited counts as stopped.
        line.and_then(|line| parse_stat(&line))
            .is_none_or(|(state, _)| state != ProcessState::Running)
    })
}

/// Returns the state and start time of a process, even of one that has exited and is not yet
/// reaped. It reads the main thread's `stat`.
///
/// `/proc/PID/stat` is not used because QEMU, which runs containers of other architectures, fakes
/// that file for the process itself. Its start time then differs from what other processes see.
pub fn process_state(pid: i32) -> Option<(ProcessState, u64)> {
    parse_stat(&read_lossy(format!("/proc/{pid}/task/{pid}/stat"))?)
}

fn parse_stat(text: &str) -> Option<(ProcessState, u64)> {
    // The name is in parentheses and may itself contain parentheses and spaces, so count fields
    // from the last `)`.
    let (_, rest) = text.rsplit_once(')')?;
    let mut fields = rest.split_whitespace();
    let state = fields.next()?;
    // Field 9, `flags`, and field 20, `num_threads`; the state was field 3.
    let flags: u32 = fields.nth(5)?.parse().ok()?;
    let threads: u32 = fields.nth(10)?.parse().ok()?;
    let process_state = match state {
        // The line describes the main thread. The other threads of a killed process exit in any
        // order. Until the last one has, the process holds its files and ports and cannot be
        // reaped.
        "Z" if threads > 1 => ProcessState::Ending,
        "Z" | "X" | "x" => ProcessState::Gone,
        _ if flags & PF_EXITING != 0 => ProcessState::Ending,
        "T" | "t" => ProcessState::Paused,
        _ => ProcessState::Running,
    };
    // Field 22, `starttime`.
    Some((process_state, fields.nth(1)?.parse().ok()?))
}

/// Returns the arguments of a process, including its name.
pub fn command_line(pid: i32) -> Vec<String> {
    let bytes = read_proc_file(pid, "cmdline");
    let args =
        bytes.split(|byte| *byte == 0).map(|word| String::from_utf8_lossy(word).into_owned());
    let mut args: Vec<String> = args.collect();
    // Each argument ends with a NUL, so the last element is empty.
    args.pop();
    args
}

/// Returns the initial environment of a process as `NAME=VALUE` entries. It is empty if access is
/// denied.
pub fn variables(pid: i32) -> impl Iterator<Item = Vec<u8>> {
    read_proc_file(pid, "environ")
        .split(|byte| *byte == 0)
        .map(<[u8]>::to_vec)
        .collect::<Vec<_>>()
        .into_iter()
}

/// Reads `cmdline` or `environ`. Both are empty during `execve`, and a descriptor opened before it
/// reads EOF, so empty reads are retried.
fn read_proc_file(pid: i32, name: &str) -> Vec<u8> {
    let deadline = Instant::now() + EXEC_TIMEOUT;
    let mut bytes = vec![0; READ_BUFFER_BYTES];
    let mut empty_count = 0;
    loop {
        let Ok(mut file) = fs::File::open(format!("/proc/{pid}/{name}")) else { return Vec::new() };
        let Ok(len) = file.read(&mut bytes) else { return Vec::new() };
        drop(file);
        match len {
            0 if is_in_exec(pid) && Instant::now() < deadline => {
                std::thread::park_timeout(POLL_INTERVAL)
            }
            // An `execve` may have completed just after the read.
            0 if empty_count < EMPTY_READS_MAX => empty_count += 1,
            _ if len == bytes.len() => bytes.resize(2 * len, 0),
            _ => return bytes[..len].to_vec(),
        }
    }
}

/// Whether the process is inside `execve`: it has memory (`vsize`, field 23 of `stat`) but no code
/// yet (`startcode`, field 26).
///
/// The kernel sets `startcode` after the environment. gVisor reports 0 for every process, which the
/// check of our own pid detects.
fn is_in_exec(pid: i32) -> bool {
    let lacks_code = |pid: i32| {
        let text = read_lossy(format!("/proc/{pid}/task/{pid}/stat")).unwrap_or_default();
        let field = |number: usize| text.rsplit_once(')')?.1.split_whitespace().nth(number - 3);
        field(23) != Some("0") && field(26) == Some("0")
    };
    lacks_code(pid) && !lacks_code(std::process::id().cast_signed())
}

/// Reads a file that contains a process name. The kernel truncates the name to 15 bytes, possibly
/// inside a UTF-8 sequence.
fn read_lossy(path: impl AsRef<Path>) -> Option<String> {
    Some(String::from_utf8_lossy(&fs::read(path).ok()?).into_owned())
}

/// Returns the first word after `key` in `/proc/PID/status`.
fn status_field(pid: i32, key: &str) -> Option<String> {
    first_word_after(&read_lossy(format!("/proc/{pid}/status"))?, key).map(str::to_owned)
}

fn first_word_after<'a>(text: &'a str, key: &str) -> Option<&'a str> {
    text.lines().find_map(|line| line.strip_prefix(key))?.split_whitespace().next()
}

/// Returns the ids of all visible processes.
pub fn all_pids() -> impl Iterator<Item = i32> {
    fs::read_dir("/proc")
        .into_iter()
        .flatten()
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
}

/// Returns the real user id, which a setuid program does not change.
pub fn user_of(pid: i32) -> Option<u32> {
    status_field(pid, "Uid:")?.parse().ok()
}

/// Returns whether a process is known to be in another network namespace than this one.
pub fn is_in_other_network(pid: i32) -> bool {
    let own = fs::read_link("/proc/self/ns/net");
    let other = fs::read_link(format!("/proc/{pid}/ns/net"));
    matches!((own, other), (Ok(own), Ok(other)) if own != other)
}

/// Returns the parent of a process, unless it is outside this PID namespace.
pub fn parent_of(pid: i32) -> Option<i32> {
    status_field(pid, "PPid:")?.parse().ok().filter(|parent| *parent != 0)
}

/// Waits until any child has exited, and returns its pid without reaping it. Fails if there is no
/// child. Only PID 1 needs this.
pub fn wait_for_exited_child() -> io::Result<i32> {
    // SAFETY: the struct has only integers, for which zero is valid. The call writes one such
    // struct, and sets its pid if it succeeds.
    unsafe {
        let mut info: siginfo_t = std::mem::zeroed();
        let done = libc::waitid(libc::P_ALL, 0, &raw mut info, libc::WEXITED | libc::WNOWAIT);
        if done == 0 { Ok(info.si_pid()) } else { Err(io::Error::last_os_error()) }
    }
}

/// Returns the status of a process that has exited and need not be our child. `handle` is from
/// `open_process`. Before Linux 6.15, the status is lost once the parent has reaped the process.
pub fn exit_status(pid: i32, handle: &OwnedFd) -> Option<ExitStatus> {
    // Race: the status moves from `stat` to the handle when the parent reaps the process, so `stat`
    // is read first.
    let stat = read_lossy(format!("/proc/{pid}/stat")).unwrap_or_default();
    let is_unreaped = parse_stat(&stat).is_some_and(|(state, _)| state == ProcessState::Gone);
    // SAFETY: the struct has only integers, for which zero is valid.
    let mut info: libc::pidfd_info = unsafe { std::mem::zeroed() };
    let exit_flag = u64::from(libc::PIDFD_INFO_EXIT);
    info.mask = exit_flag;
    // SAFETY: the request encodes the size of `info`, which outlives the call. The descriptor is
    // borrowed, hence open.
    let done = unsafe { ioctl(handle.as_raw_fd(), libc::PIDFD_GET_INFO, &raw mut info) };
    if done == 0 && info.mask & exit_flag != 0 {
        return Some(ExitStatus::from_raw(info.exit_code));
    }
    // Field 52, `exit_code`; the state is field 3.
    let code = stat.rsplit_once(')')?.1.split_whitespace().nth(52 - 3)?.parse().ok()?;
    is_unreaped.then(|| ExitStatus::from_raw(code))
}

/// Returns a number that identifies the anonymous pipe behind a descriptor of a process. Returns
/// `None` for any other file, or if the descriptor is not visible to us.
pub fn pipe_id(pid: i32, descriptor: RawFd) -> Option<u64> {
    let target = fs::read_link(format!("/proc/{pid}/fd/{descriptor}")).ok()?;
    target.to_str()?.strip_prefix("pipe:[")?.strip_suffix(']')?.parse().ok()
}

/// Returns whether the stdin of a process may still be the pipe with this [`pipe_id`], and have an
/// open write end.
pub fn stdin_has_writers(pid: i32, pipe: u64) -> bool {
    let mut options = File::options();
    options.read(true).custom_flags(libc::O_NONBLOCK | libc::O_NOCTTY);
    let stdin = match options.open(format!("/proc/{pid}/fd/0")) {
        Ok(stdin) => stdin,
        Err(error) => return error.kind() != io::ErrorKind::NotFound,
    };
    let mut polled = [PollFd::new(&stdin, PollFlags::IN)];
    // After a failure, no event is set.
    let _ = poll(&mut polled, Some(&Timespec::default()));
    stdin.metadata().is_ok_and(|stdin| stdin.ino() == pipe)
        && !polled[0].revents().contains(PollFlags::HUP)
}

/// Opens the file behind a descriptor of a process for appending. For a pipe, that is its write end.
pub fn open_for_writing(pid: i32, descriptor: RawFd) -> io::Result<File> {
    let mut options = File::options();
    options.append(true).custom_flags(libc::O_NONBLOCK | libc::O_NOCTTY);
    let file = options.open(format!("/proc/{pid}/fd/{descriptor}"))?;
    // Only the opening of a named pipe must not block.
    rustix::io::ioctl_fionbio(&file, false)?;
    Ok(file)
}

/// Returns the pid that holds the `flock` on a file.
pub fn lock_holder(path: &Path) -> Option<i32> {
    let inode = fs::metadata(path).ok()?.ino();
    let locks = fs::read_to_string("/proc/locks").ok()?;
    // A line looks like `1: FLOCK  ADVISORY  WRITE 4711 08:01:131076 0 EOF`.
    // The device is ignored, because some file systems report a different one here.
    locks.lines().find_map(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let holds = fields.get(1) == Some(&"FLOCK")
            && fields.get(5)?.rsplit(':').next()?.parse() == Ok(inode);
        if holds { fields.get(4)?.parse().ok() } else { None }
    })
}

/// Returns the lowest port that the system assigns to outgoing connections.
pub fn ephemeral_port_min() -> Option<u16> {
    fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range")
        .ok()?
        .split_whitespace()
        .next()?
        .parse()
        .ok()
}

/// Returns the process that listens on a TCP port, if its descriptors are visible to us.
pub fn port_holder(port: u16) -> Option<i32> {
    let inodes: Vec<u64> = listening()
        .into_iter()
        .filter(|(taken, _)| *taken == port)
        .map(|(_, inode)| inode)
        .collect();
    all_pids().find(|pid| sockets(*pid).iter().any(|(_, inode)| inodes.contains(inode)))
}

/// Returns the descriptor and port of each TCP socket on which a process listens.
pub fn listeners_of(pid: i32) -> Vec<(RawFd, u16)> {
    let own = sockets(pid);
    listening()
        .into_iter()
        .filter_map(|(port, inode)| Some((own.iter().find(|(_, own)| *own == inode)?.0, port)))
        .collect()
}

/// Returns the descriptors of the sockets that a process has open.
pub fn sockets_of(pid: i32) -> Vec<RawFd> {
    sockets(pid).into_iter().map(|(descriptor, _)| descriptor).collect()
}

/// Returns the processes that have the `wanted` connections open, if their descriptors are visible
/// to us. A connection has several after a `fork`.
pub fn connection_holders(wanted: &[Ports]) -> Vec<(Ports, i32)> {
    let mut connections = tcp_sockets(STATE_ESTABLISHED);
    connections.retain(|(ports, _)| wanted.contains(ports));
    let mut holders = Vec::new();
    if connections.is_empty() {
        return holders;
    }
    for pid in all_pids() {
        for (_, own) in sockets(pid) {
            let held = connections.iter().filter(|(_, inode)| *inode == own);
            holders.extend(held.map(|(ports, _)| (*ports, pid)));
        }
    }
    holders
}

/// The states of a socket in `/proc/net/tcp`.
const STATE_ESTABLISHED: &str = "01";
const STATE_LISTEN: &str = "0A";

/// Returns the port and inode of every listening TCP socket on this machine.
fn listening() -> Vec<(u16, u64)> {
    tcp_sockets(STATE_LISTEN).into_iter().map(|(ports, inode)| (ports.local, inode)).collect()
}

/// Returns the ports and inode of every TCP socket on this machine that is in `state`.
fn tcp_sockets(state: &str) -> Vec<(Ports, u64)> {
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"]
        .map(|path| fs::read_to_string(path).unwrap_or_default());
    let lines = tables.iter().flat_map(|table| table.lines());
    lines.filter_map(|line| parse_tcp_socket(line, state)).collect()
}

/// Parses a line of `/proc/net/tcp`, such as `0: 0100007F:2384 00000000:0000 0A … uid timeout
/// inode`, if the socket is in `state`.
fn parse_tcp_socket(line: &str, state: &str) -> Option<(Ports, u64)> {
    let fields: Vec<&str> = line.split_whitespace().collect();
    if *fields.get(3)? != state {
        return None;
    }
    let port = |index: usize| u16::from_str_radix(fields.get(index)?.rsplit_once(':')?.1, 16).ok();
    Some((Ports { local: port(1)?, remote: port(2)? }, fields.get(9)?.parse().ok()?))
}

/// Returns the descriptor and inode of each socket that a process has open.
fn sockets(pid: i32) -> Vec<(i32, u64)> {
    let Ok(open) = fs::read_dir(format!("/proc/{pid}/fd")) else { return Vec::new() };
    let socket = |entry: fs::DirEntry| {
        let target = fs::read_link(entry.path()).ok()?;
        let inode = target.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok()?;
        Some((entry.file_name().to_str()?.parse().ok()?, inode))
    };
    open.filter_map(|entry| socket(entry.ok()?)).collect()
}

/// Returns how many bytes written to a pipe are still unread, or `None` if the system cannot tell.
pub fn unread_pipe_bytes(pipe: &File) -> Option<u64> {
    rustix::io::ioctl_fionread(pipe).ok()
}

/// Returns how many bytes are in a socket's send queue (`SIOCOUTQ`).
///
/// It always fails on macOS.
///
/// For a local socket this is 0 once the peer has read everything. Until then it includes overhead,
/// and so exceeds the bytes written.
pub fn unsent_bytes(socket: &impl AsFd) -> io::Result<u64> {
    let mut held: c_int = 0;
    // SAFETY: the ioctl writes one `int` to `held`, which outlives the call. The descriptor is
    // borrowed, hence open.
    let done = unsafe { ioctl(socket.as_fd().as_raw_fd(), TIOCOUTQ, &raw mut held) };
    if done == 0 { Ok(u64::try_from(held).unwrap_or(0)) } else { Err(io::Error::last_os_error()) }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::collections::BTreeSet;
    use std::io::Write as _;
    use std::os::unix::net::UnixStream;
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn a_name_with_parentheses_does_not_shift_the_fields() {
        let rest = "1 2 3 4 5 64 7 8 9 10 11 12 13 14 15 16 1 18 4711 20";
        assert_eq!(parse_stat(&format!("7 (a) b) S {rest}")), Some((ProcessState::Running, 4711)));
        assert_eq!(parse_stat(&format!("7 (a) T {rest}")), Some((ProcessState::Paused, 4711)));
        assert_eq!(parse_stat(&format!("7 (a) Z {rest}")), Some((ProcessState::Gone, 4711)));
        assert_eq!(parse_stat("7 (a) S 1"), None);
    }

    #[test]
    fn a_process_has_ended_with_its_last_thread() {
        let line = |threads: u32| {
            format!("7 (a) Z 1 2 3 4 5 64 7 8 9 10 11 12 13 14 15 16 {threads} 18 4711 20")
        };
        assert_eq!(parse_stat(&line(2)), Some((ProcessState::Ending, 4711)));
        assert_eq!(parse_stat(&line(1)), Some((ProcessState::Gone, 4711)));
        let ending = "7 (a) R 1 2 3 4 5 4194308 7 8 9 10 11 12 13 14 15 16 1 18 4711 20";
        assert_eq!(parse_stat(ending), Some((ProcessState::Ending, 4711)));
    }

    /// `spawn` returns during the child's `execve`, and each `env` calls `execve` again.
    #[test]
    fn environment_is_complete_during_exec() {
        for _ in 0..50 {
            let mut child = Command::new("env")
                .args(["env", "env", "cat"])
                .stdin(Stdio::piped())
                .spawn()
                .unwrap();
            let pid = child.id().cast_signed();
            let counts = BTreeSet::from_iter(
                (0..50).map(|_| variables(pid).filter(|pair| !pair.is_empty()).count()),
            );
            child.wait().unwrap();
            assert_eq!(counts, BTreeSet::from([std::env::vars_os().count()]));
        }
    }

    #[cfg(not(feature = "portable"))]
    #[test]
    fn reader_of_a_pipe_is_followed_to_its_exit() {
        let (reader, writer) = io::pipe().unwrap();
        let mut child =
            Command::new("sh").args(["-c", "cat; exit 3"]).stdin(reader).spawn().unwrap();
        let pid = child.id().cast_signed();
        let own_pid = std::process::id().cast_signed();
        let handle = super::super::open_process(rustix::process::Pid::from_child(&child)).unwrap();
        let pipe = pipe_id(own_pid, writer.as_raw_fd()).unwrap();
        assert_eq!((pipe_id(pid, 0), parent_of(pid)), (Some(pipe), Some(own_pid)));
        assert!(stdin_has_writers(pid, pipe) && !stdin_has_writers(pid, pipe + 1));
        assert_eq!(exit_status(pid, &handle), None);
        drop(writer);
        super::super::wait_readable(&[handle.as_fd()], None).unwrap();
        assert_eq!(exit_status(pid, &handle).unwrap().code(), Some(3));
        child.wait().unwrap();
    }

    #[test]
    fn the_holder_of_a_lock_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("lock");
        let file = fs::File::create(&path).unwrap();
        assert_eq!(lock_holder(&path), None);
        file.lock().unwrap();
        assert_eq!(lock_holder(&path), Some(std::process::id().cast_signed()));
    }

    #[test]
    fn parses_proc_net_tcp() {
        let line = "   3: 0100007F:2384 00000000:0000 0A 00000000:00000000 00:00000000 \
             00000000     0        0 77310 1 0";
        let listener = (Ports { local: 9092, remote: 0 }, 77310);
        assert_eq!(parse_tcp_socket(line, STATE_LISTEN), Some(listener));
        assert_eq!(parse_tcp_socket(line, STATE_ESTABLISHED), None);
        assert_eq!(parse_tcp_socket("  sl  local_address rem_address   st", STATE_LISTEN), None);
    }

    #[test]
    fn lowest_limit_of_a_cgroup_and_its_ancestors_applies() {
        let mounted = tempfile::tempdir().expect("a directory");
        for (file, text) in [
            ("pod/memory.max", "200\n"),
            ("pod/node/memory.max", "max\n"),
            ("pod/small/memory.max", "100\n"),
            ("memory/memory.limit_in_bytes", "300\n"),
        ] {
            let file = mounted.path().join(file);
            fs::create_dir_all(file.parent().expect("has one"))
                .and_then(|()| fs::write(file, text))
                .expect("writes");
        }
        for (groups, limit) in [
            ("0::/pod/node\n", Some(200)),
            ("0::/pod/small\n", Some(100)),
            ("0::/\n", None),
            ("5:cpu:/pod\n4:memory:/docker/a:b\n0::/\n", Some(300)),
            ("", None),
        ] {
            assert_eq!(limit_of_groups(groups, mounted.path()), limit, "{groups}");
        }
    }

    #[test]
    fn remount_changes_the_mount_id() {
        let sys = tempfile::tempdir().expect("a directory");
        let sys = sys.path();
        let device = nix::sys::stat::makedev(7, 3);
        fs::create_dir_all(sys.join("dev/block")).expect("creates");
        std::os::unix::fs::symlink("../../devices/virtual/block/loop3", sys.join("dev/block/7:3"))
            .expect("links");
        assert_eq!(mount_id_in(sys, device), None);
        let [first, second] = ["before", "last"].map(|name| {
            fs::create_dir_all(sys.join("fs/xfs/loop3")).expect("creates");
            let mount = mount_id_in(sys, device);
            fs::rename(sys.join("fs"), sys.join(name)).expect("is moved");
            mount.expect("is mounted")
        });
        assert_ne!(first, second);
    }

    #[test]
    fn send_queue_is_empty_after_the_peer_reads_everything() {
        let (mut reader, mut writer) = UnixStream::pair().expect("a pair");
        assert_eq!(unsent_bytes(&writer).expect("a socket"), 0);
        writer.write_all(b"ab").expect("fits");
        reader.read_exact(&mut [0]).expect("reads");
        assert!(unsent_bytes(&writer).expect("a socket") > 0);
        reader.read_exact(&mut [0]).expect("reads");
        assert_eq!(unsent_bytes(&writer).expect("a socket"), 0);
        assert!(unsent_bytes(&tempfile::tempfile().expect("a file")).is_err());
    }
}
