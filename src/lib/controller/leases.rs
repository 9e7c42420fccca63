//! Until when each node is taken to be alive without saying so again. Time is an argument; must never know what becomes of a silent node.

use std::collections::BTreeMap;

use crate::types::{BrokerEpoch, BrokerId, Tick};

use super::command::BrokerLife;
use super::image::ClusterImage;

/// The leases that one controller has given. They are in its memory alone: the next controller begins them anew.
#[derive(Clone, Debug)]
pub struct Leases {
    length_ms: u64,
    held: BTreeMap<BrokerId, Lease>,
}

/// A node that had said nothing for some time when a controller began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Silent {
    /// Which node.
    pub broker: BrokerId,
    /// For how long, in milliseconds.
    pub for_ms: u64,
}

#[derive(Clone, Copy, Debug)]
struct Lease {
    epoch: BrokerEpoch,
    ends: Tick,
}

impl Leases {
    /// No leases yet; each will last that long after a heartbeat.
    pub fn new(length_ms: u64) -> Leases {
        Leases { length_ms, held: BTreeMap::new() }
    }

    /// This node is the controller from now on: every node that is not fenced has a whole lease, whoever it spoke to before, but for the controller
    /// before it: of that this node knows how long it has been silent. One that handed over in peace was not.
    pub fn begin(&mut self, now: Tick, image: &ClusterImage, before: Option<Silent>) {
        self.held.clear();
        for broker in image.brokers().filter(|broker| !broker.fenced) {
            let silent_ms = before.filter(|before| before.broker == broker.id).map_or(0, |before| before.for_ms);
            let heard = Tick::from_ms(now.as_ms().saturating_sub(silent_ms));
            self.heard(heard, BrokerLife { broker: broker.id, epoch: broker.epoch });
        }
    }

    /// A node has said that it is alive. What an older life of it says is not heard.
    pub fn heard(&mut self, now: Tick, life: BrokerLife) {
        let lease = Lease { epoch: life.epoch, ends: now.plus_ms(self.length_ms) };
        let held = self.held.entry(life.broker).or_insert(lease);
        if held.epoch <= lease.epoch {
            *held = lease;
        }
    }

    /// Nobody could be heard for so long.
    pub fn prolong(&mut self, by_ms: u64) {
        self.held.values_mut().for_each(|lease| lease.ends = lease.ends.plus_ms(by_ms));
    }

    /// The node is fenced or gone: nobody waits for it.
    pub fn forget(&mut self, broker: BrokerId) {
        self.held.remove(&broker);
    }

    /// Takes out the nodes whose leases have ended: they are to be fenced.
    pub fn expired(&mut self, now: Tick) -> Vec<BrokerLife> {
        let silent = self.held.iter().filter(|(_, lease)| lease.ends <= now);
        let silent: Vec<BrokerLife> = silent.map(|(broker, lease)| BrokerLife { broker: *broker, epoch: lease.epoch }).collect();
        silent.iter().for_each(|life| self.forget(life.broker));
        silent
    }

    /// When the next lease ends.
    pub fn next_deadline(&self) -> Option<Tick> {
        self.held.values().map(|lease| lease.ends).min()
    }
}

#[cfg(test)]
mod tests {
    use super::super::image::Broker;
    use super::super::record::Record;
    use super::*;

    fn life(broker: i32, epoch: i64) -> BrokerLife {
        BrokerLife { broker: BrokerId::new(broker).expect("an id"), epoch: BrokerEpoch::new(epoch).expect("an epoch") }
    }

    fn at(ms: u64) -> Tick {
        Tick::from_ms(ms)
    }

    #[test]
    fn a_silent_node_is_named_once_and_at_its_time() {
        let mut leases = Leases::new(100);
        assert_eq!(leases.next_deadline(), None);
        leases.heard(at(0), life(1, 7));
        leases.heard(at(30), life(2, 8));
        assert_eq!(leases.next_deadline(), Some(at(100)));
        leases.heard(at(60), life(1, 7));
        assert_eq!(leases.next_deadline(), Some(at(130)));
        assert_eq!(leases.expired(at(129)), []);
        assert_eq!(leases.expired(at(130)), [life(2, 8)]);
        assert_eq!(leases.expired(at(130)), []);
        assert_eq!(leases.next_deadline(), Some(at(160)));
        leases.prolong(40);
        assert_eq!(leases.next_deadline(), Some(at(200)));
        leases.forget(life(1, 7).broker);
        assert_eq!(leases.next_deadline(), None);
    }

    #[test]
    fn an_older_life_lengthens_nothing_and_a_later_one_takes_over() {
        let mut leases = Leases::new(100);
        leases.heard(at(0), life(1, 7));
        leases.heard(at(50), life(1, 6));
        assert_eq!(leases.next_deadline(), Some(at(100)));
        leases.heard(at(60), life(1, 9));
        assert_eq!(leases.expired(at(160)), [life(1, 9)]);
    }

    #[test]
    fn a_new_controller_gives_whole_leases_to_those_that_are_not_fenced() {
        let mut image = ClusterImage::default();
        for (id, fenced) in [(1, false), (2, true), (3, false)] {
            let BrokerLife { broker: id, epoch } = life(id, 4);
            image.apply(&Record::Broker(Broker { fenced, ..Broker::bare(id, epoch) }));
        }
        let mut leases = Leases::new(100);
        leases.heard(at(0), life(9, 1));
        leases.begin(at(500), &image, None);
        assert_eq!(leases.next_deadline(), Some(at(600)));
        assert_eq!(leases.expired(at(600)), [life(1, 4), life(3, 4)]);
        leases.begin(at(500), &image, Some(Silent { broker: life(3, 4).broker, for_ms: 70 }));
        assert_eq!(leases.expired(at(529)), []);
        assert_eq!(leases.expired(at(530)), [life(3, 4)]);
        assert_eq!(leases.expired(at(600)), [life(1, 4)]);
    }
}
