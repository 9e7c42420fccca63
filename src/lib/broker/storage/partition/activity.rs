//! Indexes the partitions by the periodic jobs that concern them, so that no job has to visit idle
//! partitions.
//!
//! Membership is derived from a partition's state whenever its lock is released. No code that
//! changes a partition has to announce it.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};

use crate::broker::partition::{Driver, Observer as _};
use crate::broker::runtime::lock::MutexExt as _;
use crate::types::{BrokerId, Offset, Tick, WallMs};

use super::{BrokerObserver, Partition};

/// The partitions of one node, by the jobs that they need. No other lock is taken while one of its
/// locks is held.
#[derive(Debug, Default)]
pub(crate) struct Activity {
    sets: [Mutex<BTreeMap<Serial, Weak<Partition>>>; PartitionSet::ALL.len()],
    /// When idle partitions become active again. A partition has at most one entry.
    timers: Mutex<BTreeMap<(Tick, Serial), Weak<Partition>>>,
    /// When each follower last sent a fetch. That fetch also counts for the idle partitions of its
    /// fetch session, which it does not list.
    replica_fetches: Mutex<BTreeMap<BrokerId, Tick>>,
    has_panicked: AtomicBool,
    /// Whether [`Activity::free_preallocated`] has found nothing since the last housekeeping.
    lacks_preallocated: AtomicBool,
    next_serial: AtomicU64,
}

/// Identifies a partition, and orders the partitions by when they were opened.
type Serial = u64;

/// A subset of a node's open partitions.
#[derive(Clone, Copy, Debug)]
pub(crate) enum PartitionSet {
    /// Has had pending work since its last housekeeping. See [`Driver::has_pending_work`].
    Active,
    /// Has changed its offsets since the last checkpoint, or has gone offline.
    Changed,
    /// Holds records.
    NonEmpty,
    /// Holds records and has `cleanup.policy=compact`.
    Compacted,
}

impl PartitionSet {
    const ALL: [PartitionSet; 4] = [
        PartitionSet::Active,
        PartitionSet::Changed,
        PartitionSet::NonEmpty,
        PartitionSet::Compacted,
    ];
}

impl Activity {
    /// Returns the current members of a set.
    pub(crate) fn members(&self, set: PartitionSet) -> Vec<Arc<Partition>> {
        let mut entries = self.sets[set as usize].locked();
        entries.retain(|_, member| member.strong_count() > 0);
        entries.values().filter_map(Weak::upgrade).collect()
    }

    /// Frees the preallocated space of all partitions, for a write that has found the disk full.
    /// Call it without any partition's lock.
    pub(super) fn free_preallocated(&self) {
        // On a disk that stays full, each rejected write would otherwise visit every partition.
        if self.lacks_preallocated.load(Ordering::Relaxed) {
            return;
        }
        let mut has_freed = false;
        for partition in self.members(PartitionSet::Active) {
            has_freed |= partition.lock().free_preallocated();
        }
        self.lacks_preallocated.store(!has_freed, Ordering::Relaxed);
    }

    /// Begins a round of housekeeping: activates the partitions whose timers are due.
    pub(crate) fn fire_timers(&self, now: Tick) {
        self.lacks_preallocated.store(false, Ordering::Relaxed);
        let due: Vec<_> =
            self.timers.locked().extract_if(..=(now, Serial::MAX), |_, _| true).collect();
        for partition in due.iter().filter_map(|(_, partition)| partition.upgrade()) {
            partition.activate();
        }
    }

    /// Records the arrival of a follower's fetch.
    pub(crate) fn record_replica_fetch(&self, follower: BrokerId, at: Tick) {
        self.replica_fetches.locked().insert(follower, at);
    }

    pub(super) fn last_replica_fetch(&self, follower: BrokerId) -> Option<Tick> {
        self.replica_fetches.locked().get(&follower).copied()
    }

    /// Returns whether a panic has taken any partition offline.
    pub(crate) fn has_panicked(&self) -> bool {
        self.has_panicked.load(Ordering::Acquire)
    }

    pub(super) fn record_panic(&self) {
        self.has_panicked.store(true, Ordering::Release);
    }
}

/// The offsets of a replica that the checkpoint files store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReplicaOffsets {
    pub recovery_point: Offset,
    pub start: Offset,
    pub high_watermark: Offset,
    pub cleaned_to: Offset,
}

/// One partition's entries in [`Activity`]. Protected by the partition's lock.
#[derive(Debug)]
pub(super) struct Membership {
    pub(super) activity: Arc<Activity>,
    serial: Serial,
    partition: Weak<Partition>,
    is_member: [bool; PartitionSet::ALL.len()],
    timer: Option<Tick>,
    /// As of the last release of the lock; `None` while offline.
    offsets: Option<ReplicaOffsets>,
    releases_count: u64,
}

impl Membership {
    pub(super) fn new(activity: Arc<Activity>, partition: Weak<Partition>) -> Membership {
        let serial = activity.next_serial.fetch_add(1, Ordering::Relaxed);
        Membership {
            activity,
            serial,
            partition,
            is_member: Default::default(),
            timer: None,
            offsets: None,
            releases_count: 0,
        }
    }

    #[inline]
    pub(super) fn set(&mut self, set: PartitionSet, is_member: bool) {
        if self.is_member[set as usize] == is_member {
            return;
        }
        self.is_member[set as usize] = is_member;
        let mut members = self.activity.sets[set as usize].locked();
        if is_member {
            members.insert(self.serial, self.partition.clone());
        } else {
            members.remove(&self.serial);
        }
    }

    fn set_timer(&mut self, at: Option<Tick>) {
        let previous = std::mem::replace(&mut self.timer, at);
        let mut timers = self.activity.timers.locked();
        if let Some(previous) = previous {
            timers.remove(&(previous, self.serial));
        }
        if let Some(at) = at {
            timers.insert((at, self.serial), self.partition.clone());
        }
    }
}

impl Partition {
    /// Makes the periodic jobs visit this partition, until the next housekeeping finds it idle.
    pub(crate) fn activate(&self) {
        self.lock().observer.membership.set(PartitionSet::Active, true);
    }

    /// Makes the periodic jobs skip this partition unless it has pending work. Call after a
    /// housekeeping that left nothing to retry.
    pub(crate) fn deactivate_if_idle(&self, tick: Tick, now: WallMs) {
        let mut driver = self.lock();
        if !driver.has_pending_work() {
            let due_in_ms = driver.log().and_then(|log| log.housekeeping_due_in_ms(now));
            driver.observer.membership.set(PartitionSet::Active, false);
            driver.observer.membership.set_timer(due_in_ms.map(|ms| tick.plus_ms(ms)));
        }
    }

    /// Returns the offsets to checkpoint, or `None` if the partition is offline, and removes it
    /// from [`PartitionSet::Changed`].
    pub(crate) fn take_offsets(&self) -> Option<ReplicaOffsets> {
        let mut driver = self.lock();
        driver.observer.membership.set(PartitionSet::Changed, false);
        offsets_of(&driver)
    }

    /// Returns how often this partition has been locked. Tests use it to count work.
    pub fn visits_count(&self) -> u64 {
        self.lock_or_take_offline().observer.membership.releases_count
    }
}

/// Updates a partition's membership. Call before its lock is released.
pub(super) fn update(driver: &mut Driver<BrokerObserver>) {
    let offsets = offsets_of(driver);
    let is_active = offsets.is_some()
        && (driver.observer.membership.is_member[PartitionSet::Active as usize]
            || driver.has_pending_work());
    let non_empty = driver.log().filter(|log| log.start() < log.end());
    let is_non_empty = non_empty.is_some();
    let is_compacted = non_empty.is_some_and(|log| log.config().topic.compact);

    let membership = &mut driver.observer.membership;
    membership.releases_count += 1;
    membership.set(PartitionSet::Active, is_active);
    membership.set(PartitionSet::NonEmpty, is_non_empty);
    membership.set(PartitionSet::Compacted, is_compacted);
    let previous = std::mem::replace(&mut membership.offsets, offsets);
    if previous == offsets {
        return;
    }
    membership.set(PartitionSet::Changed, true);
    match (previous, offsets) {
        (_, None) => membership.set_timer(None),
        // Retention or truncation. Fetch sessions do not read an idle partition unless it wakes
        // them.
        (Some(previous), Some(current))
            if current.start != previous.start
                || current.high_watermark < previous.high_watermark =>
        {
            driver.observer.wake_consumers();
            driver.observer.wake_followers();
        }
        (_, Some(_)) => (),
    }
}

fn offsets_of(driver: &Driver<BrokerObserver>) -> Option<ReplicaOffsets> {
    let log = driver.log()?;
    let high_watermark = driver.replica().high_watermark();
    Some(ReplicaOffsets {
        recovery_point: log.sealed_end(),
        start: log.start(),
        high_watermark,
        cleaned_to: log.cleaned_to(),
    })
}
