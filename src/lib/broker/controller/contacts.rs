//! What the controller's connections reveal about the brokers.
//!
//! After an outage, the metadata still lists every broker as active. Only its connections tell the
//! controller which of them have returned.

use std::collections::BTreeMap;

use crate::types::{BrokerId, Uuid};

use super::image::{Broker, ClusterImage};

/// The last contact with each broker since the controller's process started.
#[derive(Clone, Debug, Default)]
pub(crate) struct Contacts(pub BTreeMap<BrokerId, Contact>);

/// The last process that responded under a broker's id.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Contact {
    pub incarnation: Uuid,
    pub is_connected: bool,
}

/// The evidence that a broker can lead soon, weakest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Liveness {
    /// The controller has no connection to it, or only to a process that is starting. That process
    /// may yet report that it has lost its logs.
    Unknown,
    /// The registered process has served and still responds, but it is stopping or fenced.
    Reachable,
    /// The registered process responds and is active.
    Serving,
}

impl Contacts {
    /// Takes the metadata at its word: the brokers that are not fenced are connected.
    pub(super) fn assumed(image: &ClusterImage) -> Contacts {
        let contact = |broker: &Broker| Contact {
            incarnation: broker.incarnation,
            is_connected: !broker.fenced,
        };
        Contacts(image.brokers().map(|broker| (broker.id, contact(broker))).collect())
    }

    pub(crate) fn liveness(&self, broker: &Broker) -> Liveness {
        let responds = self.0.get(&broker.id).is_some_and(|contact| {
            contact.is_connected && contact.incarnation == broker.incarnation
        });
        if responds && broker.is_active() {
            Liveness::Serving
        } else if responds && broker.has_served() {
            Liveness::Reachable
        } else {
            Liveness::Unknown
        }
    }

    /// Returns the liveness of every registered broker, after `changed` has replaced its entry in
    /// `image`.
    pub(super) fn liveness_after(
        &self,
        image: &ClusterImage,
        changed: &Broker,
    ) -> BTreeMap<BrokerId, Liveness> {
        let mut all: BTreeMap<BrokerId, Liveness> =
            image.brokers().map(|broker| (broker.id, self.liveness(broker))).collect();
        // Only a broker's own heartbeat makes it active.
        all.insert(
            changed.id,
            if changed.is_active() { Liveness::Serving } else { self.liveness(changed) },
        );
        all
    }

    /// Whether a fenced broker may be about to serve. That holds unless the controller has seen its
    /// latest process serve and fail.
    pub(crate) fn may_be_starting(&self, broker: &Broker) -> bool {
        let was_seen =
            self.0.get(&broker.id).is_some_and(|contact| contact.incarnation == broker.incarnation);
        broker.fenced && !(was_seen && broker.has_served())
    }
}
