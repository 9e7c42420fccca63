//! The system calls and the checksum that the standard library lacks, for programs that are built
//! without crates. Linux only.
#![allow(dead_code, reason = "each program uses a part")]

use std::fs::File;
use std::io;
use std::net::TcpStream;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};

const EPOLL_CTL_ADD: i32 = 1;
const EPOLLIN: u32 = 1;
const MSG_MORE: i32 = 0x8000;
const IPPROTO_TCP: i32 = 6;
const TCP_CONGESTION: i32 = 13;
const MAX_EVENTS: usize = 4096;

#[derive(Clone, Copy, Default)]
#[repr(C)]
#[cfg_attr(target_arch = "x86_64", repr(packed))]
struct Event {
    kinds: u32,
    token: u64,
}

unsafe extern "C" {
    safe fn epoll_create1(flags: i32) -> i32;
    safe fn epoll_ctl(epoll: i32, operation: i32, fd: i32, event: &Event) -> i32;
    safe fn fallocate(fd: i32, mode: i32, offset: i64, length: i64) -> i32;
    safe fn sendfile(to: i32, from: i32, offset: &mut i64, length: usize) -> isize;
    fn epoll_wait(epoll: i32, events: *mut Event, max_events: i32, timeout_ms: i32) -> i32;
    fn send(fd: i32, bytes: *const u8, length: usize, flags: i32) -> isize;
    fn setsockopt(fd: i32, level: i32, name: i32, value: *const u8, length: u32) -> i32;
}

/// A level-triggered epoll instance.
pub struct Poll {
    fd: OwnedFd,
    events: Vec<Event>,
}

impl Poll {
    pub fn new() -> io::Result<Poll> {
        let fd = checked(epoll_create1(0) as isize)?;
        // SAFETY: the descriptor is new, so nothing else owns it.
        let fd = unsafe { OwnedFd::from_raw_fd(fd as i32) };
        Ok(Poll { fd, events: vec![Event::default(); MAX_EVENTS] })
    }

    pub fn add(&self, source: &impl AsRawFd, token: usize) -> io::Result<()> {
        let event = Event { kinds: EPOLLIN, token: token as u64 };
        checked(epoll_ctl(self.fd.as_raw_fd(), EPOLL_CTL_ADD, source.as_raw_fd(), &event) as isize)?;
        Ok(())
    }

    /// Returns the tokens of the readable sources. A timeout of -1 never ends.
    pub fn wait(&mut self, timeout_ms: i32) -> io::Result<Vec<usize>> {
        loop {
            // SAFETY: `new` gave `events` this length.
            let count = unsafe {
                epoll_wait(
                    self.fd.as_raw_fd(),
                    self.events.as_mut_ptr(),
                    MAX_EVENTS as i32,
                    timeout_ms,
                )
            };
            match checked(count as isize) {
                Ok(count) => {
                    return Ok(self.events[..count]
                        .iter()
                        .map(|event| event.token as usize)
                        .collect());
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
    }
}

pub fn allocate(file: &File, offset: usize, length: usize) -> io::Result<()> {
    checked(fallocate(file.as_raw_fd(), 0, offset as i64, length as i64) as isize)?;
    Ok(())
}

/// Turns off pacing, which costs CPU on loopback. klog does the same.
pub fn use_reno(socket: &impl AsRawFd) -> io::Result<()> {
    // SAFETY: the length is that of the name.
    checked(unsafe {
        setsockopt(socket.as_raw_fd(), IPPROTO_TCP, TCP_CONGESTION, b"reno".as_ptr(), 4)
    } as isize)?;
    Ok(())
}

/// Sends `head` and then a range of the file to a blocking socket.
pub fn send_file(
    socket: &TcpStream,
    head: &[u8],
    file: &File,
    range: std::ops::Range<usize>,
) -> io::Result<()> {
    // SAFETY: the pointer and the length are those of one slice.
    let sent = checked(unsafe { send(socket.as_raw_fd(), head.as_ptr(), head.len(), MSG_MORE) })?;
    assert_eq!(sent, head.len());
    let mut offset = range.start as i64;
    while (offset as usize) < range.end {
        let rest = range.end - offset as usize;
        checked(sendfile(socket.as_raw_fd(), file.as_raw_fd(), &mut offset, rest))?;
    }
    Ok(())
}

pub fn crc32c(bytes: &[u8]) -> u32 {
    #[cfg(target_arch = "x86_64")]
    assert!(std::arch::is_x86_feature_detected!("sse4.2"));
    #[cfg(target_arch = "aarch64")]
    assert!(std::arch::is_aarch64_feature_detected!("crc"));
    // SAFETY: the CPU has the instructions.
    unsafe { hardware_crc32c(bytes) }
}

#[cfg(target_arch = "x86_64")]
#[target_feature(enable = "sse4.2")]
fn hardware_crc32c(bytes: &[u8]) -> u32 {
    use std::arch::x86_64::{_mm_crc32_u8, _mm_crc32_u64};
    let (words, rest) = bytes.as_chunks();
    let crc = words
        .iter()
        .fold(u64::from(u32::MAX), |crc, word| _mm_crc32_u64(crc, u64::from_le_bytes(*word)));
    !rest.iter().fold(crc as u32, |crc, byte| _mm_crc32_u8(crc, *byte))
}

#[cfg(target_arch = "aarch64")]
#[target_feature(enable = "crc")]
fn hardware_crc32c(bytes: &[u8]) -> u32 {
    use std::arch::aarch64::{__crc32cb, __crc32cd};
    let (words, rest) = bytes.as_chunks();
    let crc = words.iter().fold(u32::MAX, |crc, word| __crc32cd(crc, u64::from_le_bytes(*word)));
    !rest.iter().fold(crc, |crc, byte| __crc32cb(crc, *byte))
}

fn checked(result: isize) -> io::Result<usize> {
    usize::try_from(result).map_err(|_| io::Error::last_os_error())
}
