//! Tracks broker heartbeats, so that the controller can fence brokers whose leases expire.

use std::collections::BTreeMap;

use crate::types::{BrokerEpoch, BrokerId, Tick};

use super::command::BrokerRef;
use super::image::ClusterImage;

/// The broker leases of one controller. They exist only in memory, so a new controller starts with
/// fresh ones.
#[derive(Clone, Debug)]
pub struct Leases {
    length_ms: u64,
    leases: BTreeMap<BrokerId, Lease>,
}

/// The previous controller, and how long it had been silent when the new one took over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SilentBroker {
    /// The broker id.
    pub broker: BrokerId,
    /// The duration of the silence, in milliseconds.
    pub for_ms: u64,
}

#[derive(Clone, Copy, Debug)]
struct Lease {
    epoch: BrokerEpoch,
    expires_at: Tick,
}

impl Leases {
    /// Creates an empty set of leases, each of which will last `length_ms` after a heartbeat.
    pub fn new(length_ms: u64) -> Leases {
        Leases { length_ms, leases: BTreeMap::new() }
    }

    /// Grants every unfenced broker a full lease when this node becomes controller.
    ///
    /// The lease of the previous controller, `before`, is shortened by the time for which it has
    /// been silent. That time is zero after a graceful handover.
    pub fn begin(&mut self, now: Tick, image: &ClusterImage, before: Option<SilentBroker>) {
        self.leases.clear();
        for broker in image.brokers().filter(|broker| !broker.fenced) {
            let silent_ms = before
                .filter(|before| before.broker == broker.id)
                .map_or(0, |before| before.for_ms);
            let last_heartbeat = Tick::from_ms(now.as_ms().saturating_sub(silent_ms));
            self.renew(last_heartbeat, BrokerRef { broker: broker.id, epoch: broker.epoch });
        }
    }

    /// Renews a lease after a heartbeat. A heartbeat with a stale broker epoch is ignored.
    pub fn renew(&mut self, now: Tick, broker_ref: BrokerRef) {
        let lease = Lease { epoch: broker_ref.epoch, expires_at: now.plus_ms(self.length_ms) };
        let leases = self.leases.entry(broker_ref.broker).or_insert(lease);
        if lease.epoch >= leases.epoch {
            *leases = lease;
        }
    }

    /// Extends all leases, after a period in which the controller could not receive heartbeats.
    pub fn prolong(&mut self, by_ms: u64) {
        for lease in self.leases.values_mut() {
            lease.expires_at = lease.expires_at.plus_ms(by_ms);
        }
    }

    /// Drops the lease of a broker that was fenced or unregistered.
    pub fn forget(&mut self, broker: BrokerId) {
        self.leases.remove(&broker);
    }

    /// Removes the expired leases and returns their brokers, which must be fenced.
    pub fn expired(&mut self, now: Tick) -> Vec<BrokerRef> {
        let silent = self.leases.iter().filter(|(_, lease)| lease.expires_at <= now);
        let silent: Vec<BrokerRef> = silent
            .map(|(broker, lease)| BrokerRef { broker: *broker, epoch: lease.epoch })
            .collect();
        for broker_ref in &silent {
            self.forget(broker_ref.broker);
        }
        silent
    }

    /// Returns when the next lease expires.
    pub fn next_deadline(&self) -> Option<Tick> {
        self.leases.values().map(|lease| lease.expires_at).min()
    }
}

#[cfg(test)]
mod tests {
    use super::super::image::Broker;
    use super::super::record::Record;
    use super::*;

    fn broker_ref(broker: i32, epoch: i64) -> BrokerRef {
        BrokerRef {
            broker: BrokerId::new(broker).expect("an id"),
            epoch: BrokerEpoch::new(epoch).expect("an epoch"),
        }
    }

    fn at(ms: u64) -> Tick {
        Tick::from_ms(ms)
    }

    #[test]
    fn lease_expires_once_at_its_deadline() {
        let mut leases = Leases::new(100);
        assert_eq!(leases.next_deadline(), None);
        leases.renew(at(0), broker_ref(1, 7));
        leases.renew(at(30), broker_ref(2, 8));
        assert_eq!(leases.next_deadline(), Some(at(100)));
        leases.renew(at(60), broker_ref(1, 7));
        assert_eq!(leases.next_deadline(), Some(at(130)));
        assert_eq!(leases.expired(at(129)), []);
        assert_eq!(leases.expired(at(130)), [broker_ref(2, 8)]);
        assert_eq!(leases.expired(at(130)), []);
        assert_eq!(leases.next_deadline(), Some(at(160)));
        leases.prolong(40);
        assert_eq!(leases.next_deadline(), Some(at(200)));
        leases.forget(broker_ref(1, 7).broker);
        assert_eq!(leases.next_deadline(), None);
    }

    #[test]
    fn stale_epoch_does_not_renew_a_lease_and_a_newer_one_replaces_it() {
        let mut leases = Leases::new(100);
        leases.renew(at(0), broker_ref(1, 7));
        leases.renew(at(50), broker_ref(1, 6));
        assert_eq!(leases.next_deadline(), Some(at(100)));
        leases.renew(at(60), broker_ref(1, 9));
        assert_eq!(leases.expired(at(160)), [broker_ref(1, 9)]);
    }

    #[test]
    fn new_controller_grants_full_leases_to_unfenced_brokers() {
        let mut image = ClusterImage::default();
        for (id, fenced) in [(1, false), (2, true), (3, false)] {
            let BrokerRef { broker: id, epoch } = broker_ref(id, 4);
            image.apply(&Record::Broker(Broker { fenced, ..Broker::for_test(id, epoch) }));
        }
        let mut leases = Leases::new(100);
        leases.renew(at(0), broker_ref(9, 1));
        leases.begin(at(500), &image, None);
        assert_eq!(leases.next_deadline(), Some(at(600)));
        assert_eq!(leases.expired(at(600)), [broker_ref(1, 4), broker_ref(3, 4)]);
        leases.begin(
            at(500),
            &image,
            Some(SilentBroker { broker: broker_ref(3, 4).broker, for_ms: 70 }),
        );
        assert_eq!(leases.expired(at(529)), []);
        assert_eq!(leases.expired(at(530)), [broker_ref(3, 4)]);
        assert_eq!(leases.expired(at(600)), [broker_ref(1, 4)]);
    }
}
