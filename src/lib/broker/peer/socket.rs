//! The socket options with which the kernel detects an unreachable node.

use crate::host::net::{Socket, TcpStream};
use crate::os::socket::{Keepalive, set_keepalive, set_user_timeout};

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
    set_user_timeout(stream, USER_TIMEOUT_MS)?;
    let keepalive = Keepalive {
        is_enabled: true,
        idle_s: KEEPALIVE_S,
        interval_s: Some(KEEPALIVE_S),
        probes_count: None,
    };
    set_keepalive(stream, keepalive)
}

/// Relaxes a socket's [`enable_dead_peer_detection`] during bulk transfers.
#[derive(Debug, Default)]
pub(crate) struct UserTimeout {
    is_bulk: bool,
}

impl UserTimeout {
    /// Sets the timeout for the amount of data that is on its way to the peer.
    pub fn update(&mut self, socket: &impl Socket, undelivered_bytes: u64) {
        let is_bulk = undelivered_bytes >= BULK_BYTES_MIN;
        if is_bulk == self.is_bulk {
            return;
        }
        self.is_bulk = is_bulk;
        // If this fails, the previous timeout stays.
        let _ =
            set_user_timeout(socket, if is_bulk { BULK_USER_TIMEOUT_MS } else { USER_TIMEOUT_MS });
    }

    /// Like [`Self::update`], but never shortens the timeout. It is for a listener, which does not
    /// learn when its responses arrive.
    pub fn raise(&mut self, socket: &impl Socket, undelivered_bytes: u64) {
        if !self.is_bulk {
            self.update(socket, undelivered_bytes);
        }
    }
}
