//! The socket options with which the kernel detects an unreachable node.

use std::os::fd::AsFd;

use nix::libc::linger;
use nix::sys::socket::{setsockopt, sockopt};
use tokio::net::TcpStream;

use crate::os::sys;

/// How long sent data may stay unacknowledged before the connection is closed (`TCP_USER_TIMEOUT`).
/// By default the kernel retransmits for 15 minutes with exponential backoff, so a healed link
/// would stay unused for as long again as it was down.
const USER_TIMEOUT_MS: u32 = 3_000;
/// The same during a bulk transfer. The limit also applies to a full receive window, which a slow
/// tunnel reopens only after many seconds.
const BULK_USER_TIMEOUT_MS: u32 = 120_000;
/// Less data than this fits in any receive window.
const BULK_BYTES_MIN: u64 = 32 << 10;
/// The idle time before a keepalive probe, and the interval between probes. A node that awaits a
/// response sends nothing, and would not otherwise notice that the other machine is gone. A paused
/// process still passes, because its kernel acknowledges the probes.
const KEEPALIVE_S: u32 = 1;

/// Makes the kernel close an inter-broker connection within seconds if the peer becomes
/// unreachable. Both ends must call this.
pub fn enable_dead_peer_detection(stream: &TcpStream) -> nix::Result<()> {
    sys::set_unacknowledged_timeout(stream, USER_TIMEOUT_MS)?;
    sys::set_keepalive_idle(stream, KEEPALIVE_S)?;
    setsockopt(stream, sockopt::TcpKeepInterval, &KEEPALIVE_S)?;
    setsockopt(stream, sockopt::KeepAlive, &true)
}

/// Relaxes a socket's [`enable_dead_peer_detection`] during bulk transfers.
#[derive(Debug, Default)]
pub(crate) struct UserTimeout {
    is_bulk: bool,
}

impl UserTimeout {
    /// Sets the timeout for the amount of data that is on its way to the peer.
    pub fn update(&mut self, socket: &impl AsFd, undelivered_bytes: u64) {
        let is_bulk = undelivered_bytes >= BULK_BYTES_MIN;
        if is_bulk == self.is_bulk {
            return;
        }
        self.is_bulk = is_bulk;
        // If this fails, the previous timeout stays.
        let _ = sys::set_unacknowledged_timeout(
            socket,
            if is_bulk { BULK_USER_TIMEOUT_MS } else { USER_TIMEOUT_MS },
        );
    }

    /// Like [`Self::update`], but never shortens the timeout. It is for a listener, which does not
    /// learn when its responses arrive.
    pub fn raise(&mut self, socket: &impl AsFd, undelivered_bytes: u64) {
        if !self.is_bulk {
            self.update(socket, undelivered_bytes);
        }
    }
}

/// Makes the kernel discard unsent data when the socket is closed, instead of delivering it late.
pub(super) fn reset_on_close(socket: &impl AsFd) {
    // If this fails, the peer rejects the late requests that could do harm.
    let _ = setsockopt(socket, sockopt::Linger, &linger { l_onoff: 1, l_linger: 0 });
}
