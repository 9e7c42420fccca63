//! The time that a majority of the nodes agrees on. A node stamps and expires everything by it,
//! whatever its own clock shows.
//!
//! A clock is represented by its *origin*: the time that it shows minus this machine's uptime, in
//! microseconds. An origin changes only if the clock is set or drifts. A peer's reading therefore
//! stays valid, and a jump of this node's own clock has no effect until the next vote.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, UNIX_EPOCH};

use crate::host;
use crate::os::sys::uptime;
use crate::types::{BrokerId, WallMs};

use super::lock::MutexExt as _;

/// Two clocks agree if they differ by no more than this.
const SKEW_US_MAX: u64 = 60_000_000;
/// The readings of one clock vary with the network delay. Following smaller changes would make
/// timestamps go back and forth.
const JITTER_US_MAX: u64 = 1_000_000;
/// How long nothing expires after the cluster time has jumped. A job reads the time before it
/// checks [`PeerClocks::is_trusted`].
const PAUSE_AFTER_JUMP: Duration = Duration::from_secs(3);

/// The clocks of the nodes, and the cluster time that results from them. Reading that time takes no
/// lock.
#[derive(Debug)]
pub struct PeerClocks {
    origin_us: AtomicI64,
    /// The uptime from which data may expire.
    trusted_from_us: AtomicI64,
    file_lag_ms: AtomicI64,
    readings: Mutex<Readings>,
}

/// How this node's own clock compares with those of the other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Agreement {
    /// A majority agrees with it.
    Agrees,
    /// A majority agrees on another time.
    Outvoted,
    /// No time has a majority.
    NoMajority,
}

/// The origins of the peers' clocks. A peer that has not sent its time since this node started has
/// no vote.
#[derive(Debug, Default)]
struct Readings {
    peers: BTreeMap<BrokerId, i64>,
    /// The last origin on which a majority of two or more clocks agreed.
    agreed_us: Option<i64>,
    /// Whether the cluster has other nodes, even if none has sent its time.
    has_members: bool,
}

impl Default for PeerClocks {
    fn default() -> PeerClocks {
        PeerClocks {
            origin_us: AtomicI64::new(own_origin_us()),
            trusted_from_us: AtomicI64::new(0),
            file_lag_ms: AtomicI64::new(0),
            readings: Mutex::default(),
        }
    }
}

impl PeerClocks {
    /// Returns the cluster time.
    pub fn now(&self) -> WallMs {
        WallMs(self.origin_us.load(Ordering::Relaxed).saturating_add(micros(uptime())) / 1000)
    }

    /// Returns whether data may expire by this clock.
    pub fn is_trusted(&self) -> bool {
        micros(uptime()) >= self.trusted_from_us.load(Ordering::Acquire)
    }

    /// Returns how far this node's own clock is ahead of the cluster time.
    pub fn skew_ms(&self) -> i64 {
        own_origin_us().saturating_sub(self.origin_us.load(Ordering::Relaxed)) / 1000
    }

    /// Returns the most that this node's own clock has been behind the cluster time. Its files look
    /// older than they are by up to this.
    pub fn file_lag_ms(&self) -> i64 {
        self.file_lag_ms.load(Ordering::Relaxed)
    }

    /// Records the time that a peer has just sent, or that it cannot send one, as after its exit.
    ///
    /// In that case its last vote stays unless it is known to be wrong, so that an exit does not
    /// give a wrong clock the majority.
    pub fn set(&self, peer: BrokerId, time: Option<WallMs>) {
        let mut readings = self.readings.locked();
        if let Some(time) = time {
            readings
                .peers
                .insert(peer, time.0.saturating_mul(1000).saturating_sub(micros(uptime())));
        } else if let Some(agreed_us) = readings.agreed_us {
            readings.peers.retain(|id, origin_us| *id != peer || agree(*origin_us, agreed_us));
        }
        drop(readings);
        self.update();
    }

    /// Sets the other nodes of the cluster, and removes the votes of any others.
    pub fn retain(&self, members: &[BrokerId]) {
        let mut readings = self.readings.locked();
        readings.peers.retain(|id, _| members.contains(id));
        readings.has_members = !members.is_empty();
    }

    /// Reads this node's own clock, and sets the cluster time by a new vote.
    pub fn update(&self) -> Agreement {
        let mut readings = self.readings.locked();
        let own_us = own_origin_us();
        let (origin_us, agreement) = readings.vote(own_us);
        if agreement == Agreement::NoMajority {
            self.trusted_from_us.store(i64::MAX, Ordering::Release);
        } else if !agree(origin_us, self.origin_us.load(Ordering::Relaxed)) {
            self.trusted_from_us.store(micros(uptime() + PAUSE_AFTER_JUMP), Ordering::Release);
        } else if self.trusted_from_us.load(Ordering::Relaxed) == i64::MAX {
            self.trusted_from_us.store(0, Ordering::Release);
        }
        self.file_lag_ms.fetch_max(origin_us.saturating_sub(own_us) / 1000, Ordering::Relaxed);
        self.origin_us.store(origin_us, Ordering::Release);
        agreement
    }
}

impl Readings {
    /// Returns the origin of the cluster time.
    fn vote(&mut self, own_us: i64) -> (i64, Agreement) {
        let mut all: Vec<i64> = self.peers.values().copied().chain([own_us]).collect();
        all.sort_unstable();
        let votes_for =
            |origin_us: i64| all.iter().filter(|other| agree(**other, origin_us)).count();
        // The other replicas would adopt what a lone node expires, so another clock must have
        // confirmed its own.
        let is_confirmed = self.agreed_us.is_some_and(|agreed_us| agree(agreed_us, own_us));
        let is_unconfirmed = self.has_members && self.peers.is_empty() && !is_confirmed;
        let has_majority = |origin_us: i64| !is_unconfirmed && 2 * votes_for(origin_us) > all.len();
        if has_majority(own_us) {
            if all.len() > 1 {
                self.agreed_us = Some(own_us);
            }
            return (own_us, Agreement::Agrees);
        }

        // Any majority of clocks that agree with each other includes the median.
        let median_us = all[all.len() / 2];
        if has_majority(median_us) {
            let steady_us = self
                .agreed_us
                .filter(|agreed_us| agreed_us.abs_diff(median_us) <= JITTER_US_MAX)
                .unwrap_or(median_us);
            self.agreed_us = Some(steady_us);
            return (steady_us, Agreement::Outvoted);
        }

        // If nothing says which clock is right, take the later one. Records that are stamped too
        // late are only kept longer, but those that are stamped too early are deleted as soon as
        // there is a majority again.
        self.agreed_us = self.agreed_us.filter(|agreed_us| votes_for(*agreed_us) > 0);
        (self.agreed_us.unwrap_or(median_us), Agreement::NoMajority)
    }
}

fn agree(one_us: i64, other_us: i64) -> bool {
    one_us.abs_diff(other_us) <= SKEW_US_MAX
}

/// Returns the origin of this machine's clock. A delay between the two system calls lowers the
/// result, so the highest of several is used.
fn own_origin_us() -> i64 {
    let read = || {
        let time = host::system_time().duration_since(UNIX_EPOCH).unwrap_or_default();
        micros(time) - micros(uptime())
    };
    read().max(read()).max(read())
}

fn micros(duration: Duration) -> i64 {
    i64::try_from(duration.as_micros()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::Agreement::{Agrees, NoMajority, Outvoted};
    use super::*;

    const SECOND_US: i64 = 1_000_000;
    const DAY_MS: i64 = 86_400_000;

    fn id(number: i32) -> BrokerId {
        BrokerId::new(number).expect("positive")
    }

    /// Holds one vote after another. Each has the own clock, the peers' clocks and the expected
    /// result, in seconds.
    fn check(votes: &[(i64, &[i64], i64, Agreement)]) {
        let mut readings = Readings::default();
        for (own_s, peers_s, expected_s, agreement) in votes {
            readings.peers =
                (1..).map(id).zip(peers_s.iter().map(|seconds| seconds * SECOND_US)).collect();
            assert_eq!(
                readings.vote(own_s * SECOND_US),
                (expected_s * SECOND_US, *agreement),
                "{votes:?}"
            );
        }
    }

    #[test]
    fn the_majority_sets_the_time() {
        check(&[(600, &[], 600, Agrees)]);
        check(&[(0, &[30], 0, Agrees)]);
        check(&[(0, &[0, 600], 0, Agrees)]);
        check(&[(0, &[0, 0, 600, -600], 0, Agrees)]);
        check(&[(600, &[0, 0], 0, Outvoted)]);
        check(&[(-600, &[0, 0], 0, Outvoted)]);
        check(&[(600, &[600, 0, 0, 0], 0, Outvoted)]);
        check(&[
            (0, &[0, 0], 0, Agrees),
            (600, &[0, 0], 0, Outvoted),
            (600, &[600, 0], 600, Agrees),
        ]);
    }

    #[test]
    fn network_delays_do_not_move_the_time() {
        check(&[
            (-600, &[0, 0], 0, Outvoted),
            (-600, &[-1, -1], 0, Outvoted),
            (-600, &[5, 5], 5, Outvoted),
        ]);
    }

    #[test]
    fn without_a_majority_the_last_agreed_time_continues() {
        check(&[(0, &[0], 0, Agrees), (600, &[0], 0, NoMajority)]);
        check(&[(0, &[0], 0, Agrees), (0, &[600], 0, NoMajority)]);
        // No clock shows that time any longer.
        check(&[(0, &[0], 0, Agrees), (600, &[900], 900, NoMajority)]);
    }

    #[test]
    fn a_node_that_has_seen_no_majority_takes_the_later_time() {
        check(&[(-600, &[], -600, Agrees), (-600, &[0], 0, NoMajority)]);
        check(&[(0, &[-600], 0, NoMajority)]);
        check(&[(0, &[0, 600, 600], 600, NoMajority)]);
        check(&[(0, &[-600, 600], 0, NoMajority)]);
    }

    fn record(clock: &PeerClocks, peer: i32, ahead_ms: i64) {
        clock.set(id(peer), Some(WallMs(WallMs::from(SystemTime::now()).0 + ahead_ms)));
    }

    #[test]
    fn nothing_expires_without_a_majority_or_just_after_a_jump() {
        let clock = PeerClocks::default();
        assert!(clock.is_trusted());
        record(&clock, 1, -DAY_MS);
        assert!(!clock.is_trusted());
        record(&clock, 2, 0);
        assert!(clock.is_trusted());
        assert_eq!(clock.file_lag_ms(), 0);
        let before = uptime();
        record(&clock, 1, DAY_MS);
        record(&clock, 2, DAY_MS);
        assert!(clock.trusted_from_us.load(Ordering::Relaxed) >= micros(before + PAUSE_AFTER_JUMP));
        for day_ms in [
            -clock.skew_ms(),
            clock.file_lag_ms(),
            clock.now().0 - WallMs::from(SystemTime::now()).0,
        ] {
            assert!(day_ms.abs_diff(DAY_MS) < 60_000, "{day_ms}");
        }
    }

    #[test]
    fn an_exit_removes_only_a_vote_that_is_known_to_be_wrong() {
        let clock = PeerClocks::default();
        record(&clock, 1, -DAY_MS);
        clock.set(id(1), None);
        assert_eq!(clock.update(), NoMajority);
        record(&clock, 1, 0);
        clock.set(id(1), None);
        assert_eq!(clock.readings.locked().peers.len(), 1);
        record(&clock, 1, DAY_MS);
        clock.set(id(1), None);
        assert_eq!(clock.update(), Agrees);
    }
}
