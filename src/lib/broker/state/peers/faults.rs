//! Network faults that a test has injected into this node: blocked peers, delays and blocked
//! clients.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use tokio::sync::watch;

use crate::broker::peer::{Fault, FaultGate};
use crate::broker::runtime::lock::MutexExt as _;
use crate::protocol::api::k30003_faults::FaultsRequest;
use crate::types::BrokerId;

/// The injected network faults of one node.
pub struct Faults {
    table: Mutex<PeerFaults>,
    clients: watch::Sender<Fault>,
    /// A copy of the flag in `clients` that is cheap to read on every request.
    clients_blocked: AtomicBool,
}

#[derive(Default)]
struct PeerFaults {
    blocked: BTreeSet<BrokerId>,
    delay: Duration,
    senders: BTreeMap<BrokerId, watch::Sender<Fault>>,
}

impl PeerFaults {
    fn fault(&self, peer: BrokerId) -> Fault {
        Fault { blocked: self.blocked.contains(&peer), delay: self.delay }
    }
}

impl Default for Faults {
    fn default() -> Self {
        Faults {
            table: Mutex::default(),
            clients: watch::channel(Fault::default()).0,
            clients_blocked: AtomicBool::new(false),
        }
    }
}

impl Faults {
    fn table(&self) -> MutexGuard<'_, PeerFaults> {
        self.table.locked()
    }

    /// Returns the gate that applies the faults to one connection to or from `peer`.
    pub fn gate(&self, peer: BrokerId) -> FaultGate {
        let mut table = self.table();
        let fault = table.fault(peer);
        let sender = table.senders.entry(peer).or_insert_with(|| watch::channel(fault).0);
        FaultGate::of(sender.subscribe())
    }

    /// Replaces all faults.
    pub fn set(&self, request: &FaultsRequest) {
        let mut table = self.table();
        table.blocked = request.blocked.iter().copied().filter_map(BrokerId::new).collect();
        table.delay = Duration::from_millis(u64::try_from(request.delay_ms).unwrap_or(0));
        for (peer, sender) in &table.senders {
            sender.send_replace(table.fault(*peer));
        }
        self.clients_blocked.store(request.clients_blocked, Ordering::Relaxed);
        self.clients
            .send_replace(Fault { blocked: request.clients_blocked, delay: Duration::ZERO });
    }

    /// Waits while client traffic is blocked.
    pub async fn pass_clients(&self) {
        if self.clients_blocked.load(Ordering::Relaxed) {
            FaultGate::of(self.clients.subscribe()).pass().await;
        }
    }
}
