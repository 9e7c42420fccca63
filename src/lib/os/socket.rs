//! The calls on sockets that tokio lacks. In unit tests, each also handles a simulated socket.

use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::os::fd::AsRawFd as _;

use nix::libc::linger;
use nix::sys::socket::{MsgFlags, Shutdown, setsockopt, sockopt};
use rustix::event::{PollFd, Timespec, poll};
use tokio::io::Interest;

use super::{FileSlice, sys};
use crate::host::net::{Descriptor, Socket, StoppedListener, TcpStream};

/// The options of TCP keepalive. `None` keeps the system's default.
#[derive(Clone, Copy, Debug)]
pub struct Keepalive {
    pub is_enabled: bool,
    /// The idle time before the first probe.
    pub idle_s: u32,
    pub interval_s: Option<u32>,
    pub probes_count: Option<u32>,
}

/// Sends without blocking.
#[inline]
pub fn try_send(stream: &TcpStream, bytes: &[u8]) -> io::Result<usize> {
    match stream.descriptor() {
        Descriptor::Real(fd) => stream.try_io(Interest::WRITABLE, || {
            Ok(nix::sys::socket::send(fd.as_raw_fd(), bytes, sys::NO_SIGPIPE)?)
        }),
        #[cfg(test)]
        Descriptor::Simulated(endpoint) => endpoint.try_write(&[IoSlice::new(bytes)]),
    }
}

/// Sends several parts in one call, without blocking.
#[inline]
pub fn try_send_parts(
    stream: &TcpStream,
    parts: &[IoSlice<'_>],
    flags: MsgFlags,
) -> io::Result<usize> {
    match stream.descriptor() {
        Descriptor::Real(fd) => stream.try_io(Interest::WRITABLE, || {
            let flags = flags.union(sys::NO_SIGPIPE);
            Ok(nix::sys::socket::sendmsg::<()>(fd.as_raw_fd(), parts, &[], flags, None)?)
        }),
        #[cfg(test)]
        Descriptor::Simulated(endpoint) => endpoint.try_write(parts),
    }
}

/// Sends a slice from byte `sent` on, without blocking on the socket. See [`super::sendfile`].
#[inline]
pub fn try_send_file(stream: &TcpStream, slice: &FileSlice, sent: usize) -> io::Result<usize> {
    match stream.descriptor() {
        Descriptor::Real(fd) => {
            stream.try_io(Interest::WRITABLE, || super::sendfile(fd, slice, sent))
        }
        #[cfg(test)]
        Descriptor::Simulated(endpoint) => {
            let bytes = slice.part(sent, usize::MAX).to_vec()?;
            endpoint.try_write(&[IoSlice::new(&bytes)])
        }
    }
}

/// Makes the kernel hold partial packets, or send them.
#[inline]
pub fn set_corked(stream: &TcpStream, is_corked: bool) -> io::Result<()> {
    match stream.descriptor() {
        Descriptor::Real(fd) => sys::set_corked(&fd, is_corked),
        #[cfg(test)]
        Descriptor::Simulated(_) => Ok(()),
    }
}

/// Returns whether the peer has closed its write side or the connection is broken. There may still
/// be unread data. Returns `false` if the system cannot tell.
pub fn has_peer_closed(stream: &TcpStream) -> bool {
    match stream.descriptor() {
        Descriptor::Real(fd) => {
            let mut sockets = [PollFd::new(&fd, sys::PEER_CLOSED)];
            let polled = poll(&mut sockets, Some(&Timespec { tv_sec: 0, tv_nsec: 0 }));
            polled.is_ok_and(|found| found > 0)
        }
        #[cfg(test)]
        Descriptor::Simulated(endpoint) => endpoint.has_peer_closed(),
    }
}

/// Makes reads report the end of the stream once they have returned what has arrived.
pub fn shut_down_reading(stream: &TcpStream) {
    match stream.descriptor() {
        Descriptor::Real(fd) => {
            // This fails only if the peer has already disconnected.
            let _ = nix::sys::socket::shutdown(fd.as_raw_fd(), Shutdown::Read);
        }
        #[cfg(test)]
        Descriptor::Simulated(endpoint) => endpoint.shut_down_reading(),
    }
}

/// Also makes writes fail, and tells the peer that the connection has ended.
pub fn shut_down(stream: &TcpStream) {
    match stream.descriptor() {
        Descriptor::Real(fd) => {
            // This fails only if the peer has already disconnected.
            let _ = nix::sys::socket::shutdown(fd.as_raw_fd(), Shutdown::Both);
        }
        // The simulation has no SASL users, whose sessions alone are ended in this way.
        #[cfg(test)]
        Descriptor::Simulated(endpoint) => endpoint.shut_down_reading(),
    }
}

pub fn set_keepalive(stream: &TcpStream, keepalive: Keepalive) -> nix::Result<()> {
    match stream.descriptor() {
        Descriptor::Real(fd) => {
            sys::set_keepalive_idle(&fd, keepalive.idle_s)?;
            if let Some(interval_s) = keepalive.interval_s {
                setsockopt(&fd, sockopt::TcpKeepInterval, &interval_s)?;
            }
            if let Some(probes_count) = keepalive.probes_count {
                setsockopt(&fd, sockopt::TcpKeepCount, &probes_count)?;
            }
            setsockopt(&fd, sockopt::KeepAlive, &keepalive.is_enabled)
        }
        // The simulated network probes exactly the sockets that have a user timeout.
        #[cfg(test)]
        Descriptor::Simulated(_) => Ok(()),
    }
}

/// Sets how long sent data may stay unacknowledged before the kernel closes the connection.
pub fn set_user_timeout(socket: &impl Socket, timeout_ms: u32) -> nix::Result<()> {
    match socket.descriptor() {
        Descriptor::Real(fd) => sys::set_unacknowledged_timeout(&fd, timeout_ms),
        #[cfg(test)]
        Descriptor::Simulated(endpoint) => {
            endpoint.set_user_timeout(std::time::Duration::from_millis(timeout_ms.into()));
            Ok(())
        }
    }
}

/// Makes the kernel discard unsent data when the socket is closed, instead of delivering it late.
pub fn reset_on_close(socket: &impl Socket) -> nix::Result<()> {
    match socket.descriptor() {
        Descriptor::Real(fd) => {
            setsockopt(&fd, sockopt::Linger, &linger { l_onoff: 1, l_linger: 0 })
        }
        #[cfg(test)]
        Descriptor::Simulated(endpoint) => {
            endpoint.reset_on_close();
            Ok(())
        }
    }
}

/// Makes a listener refuse connections. It keeps its address if the system allows.
pub fn stop_listening(listener: &StoppedListener) -> io::Result<()> {
    #[cfg(test)]
    let listener = match listener {
        StoppedListener::Real(listener) => listener,
        StoppedListener::Simulated(listener) => {
            listener.stop();
            return Ok(());
        }
    };
    sys::stop_listening(listener)
}

/// Undoes [`stop_listening`].
pub fn listen_again(listener: &StoppedListener, address: SocketAddr) -> io::Result<()> {
    #[cfg(test)]
    let listener = match listener {
        StoppedListener::Real(listener) => listener,
        StoppedListener::Simulated(listener) => return listener.listen(),
    };
    sys::listen_again(listener, address)
}
