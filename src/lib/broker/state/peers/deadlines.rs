//! Decides when a connection to a peer is replaced.
//!
//! The kernel detects an unreachable machine, but not a proxy that acknowledges data and forwards
//! none. So every connection is closed after a time without progress, and is not used again while a
//! request that its caller gave up is still unanswered.

use std::sync::Arc;
use std::time::Duration;

use crate::broker::peer::{PeerConnection, PeerConnectionClass};
use crate::broker::telemetry::incidents::Incident;
use crate::config::{BrokerConfig, Settings};
#[cfg(test)]
use crate::host::simulated::probes::{Branch, PlantedBug};
use crate::protocol::api::k18_api_versions::ApiVersionsRequest;

use super::{LinkKey, PING_VERSION, Peers};

/// The default of `replica.socket.timeout.ms`.
const SOCKET_TIMEOUT: Duration = Duration::from_secs(30);
/// Any lower value would close connections to a node that is only busy.
const SOCKET_TIMEOUT_MIN: Duration = Duration::from_secs(1);
/// The longest timeout of a connection whose requests take the peer little time.
const PROMPT_TIMEOUT_MAX: Duration = Duration::from_secs(10);
/// How many pings per timeout the persistent connection carries.
const PINGS_PER_TIMEOUT: u32 = 4;
/// A request that was given up sooner was not slow. Its caller lost interest, for example after a
/// controller change.
const LOGGED_WAIT_MIN: Duration = Duration::from_millis(500);

/// How long inter-broker connections may go without progress.
#[derive(Clone, Copy, Debug)]
pub struct Deadlines {
    socket_timeout: Duration,
    /// How long a leader may delay a replica fetch.
    fetch_wait: Duration,
}

impl Default for Deadlines {
    fn default() -> Deadlines {
        Deadlines { socket_timeout: SOCKET_TIMEOUT, fetch_wait: Duration::ZERO }
    }
}

impl Deadlines {
    /// Reads the node's static `settings`, which have been validated.
    pub fn read(settings: &Settings, config: &BrokerConfig) -> Deadlines {
        let configured_ms =
            settings.get("replica.socket.timeout.ms").and_then(|text| text.trim().parse().ok());
        Deadlines {
            socket_timeout: configured_ms
                .map_or(SOCKET_TIMEOUT, Duration::from_millis)
                .max(SOCKET_TIMEOUT_MIN),
            fetch_wait: Duration::from_millis(config.replica_fetch_wait_ms.unsigned_abs().into()),
        }
    }

    pub(super) fn timeout(self, (_, class, api): LinkKey) -> Duration {
        match (class, api) {
            (PeerConnectionClass::Fetch, _) => self.fetch_wait + self.socket_timeout,
            // A client's request can take the controller long, for example if it creates thousands
            // of partitions.
            (PeerConnectionClass::Forward, None) => self.socket_timeout,
            _ => self.socket_timeout.min(PROMPT_TIMEOUT_MAX),
        }
    }
}

impl Peers {
    /// Closes a new connection, and logs that, if it ever stalls.
    pub(super) fn enforce_deadline(&self, key: LinkKey, connection: &PeerConnection) {
        #[cfg(test)]
        if PlantedBug::SilentConnectionKept.is_planted() {
            return;
        }
        let notices = Arc::clone(&self.security.notices);
        connection.close_if_stalled(self.deadlines.timeout(key), move || {
            #[cfg(test)]
            Branch::SilentConnectionClosed.reach();
            notices.log_incident(&stalled(key));
        });
    }

    /// Retires a connection if a new request would wait behind one that has timed out. Returns
    /// whether it did.
    pub(super) fn retire_if_blocked(&self, key: LinkKey, connection: &PeerConnection) -> bool {
        #[cfg(test)]
        if PlantedBug::SilentConnectionKept.is_planted() {
            return false;
        }
        // A ping is given up sooner than a distant peer can respond.
        if key.1 == PeerConnectionClass::Ping {
            return false;
        }
        let Some(waited) = connection.abandoned_request_age() else { return false };
        if waited >= LOGGED_WAIT_MIN {
            self.security.notices.log_incident(&stalled(key));
        }
        #[cfg(test)]
        Branch::BlockedConnectionRetired.reach();
        connection.reset_on_close();
        true
    }

    /// Pings a peer over the persistent connection until that closes. Raft messages have no
    /// responses that would show progress.
    pub(super) async fn ping_until_closed(&self, key: LinkKey, connection: &PeerConnection) {
        let interval = self.deadlines.timeout(key) / PINGS_PER_TIMEOUT;
        while tokio::time::timeout(interval, connection.ended()).await.is_err() {
            // A failure closes the connection.
            let _ = connection.call(PING_VERSION, &ApiVersionsRequest::default()).await;
        }
    }
}

fn stalled((peer, class, api): LinkKey) -> Incident {
    let purpose = match class {
        PeerConnectionClass::Raft => "Raft messages",
        PeerConnectionClass::Heartbeat => "heartbeats",
        PeerConnectionClass::Control => "control requests",
        PeerConnectionClass::Forward => "forwarded requests",
        PeerConnectionClass::Fetch => "replica fetches",
        PeerConnectionClass::Ping => "pings",
        PeerConnectionClass::Markers => "transaction markers",
        PeerConnectionClass::Transactions => "transaction verification",
    };
    Incident::ConnectionStalled { peer, purpose: api.map_or(purpose, |api| api.name()) }
}
