//! The checkers. They read logs and responses, never the internal state of the code under test.
//!
//! I1, I2 and so on are the invariants in `report.rs`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::report::{Invariant, Scenario, Violation};
use super::share_consumers::ShareHistory;
use crate::broker::log::Log;
use crate::protocol::records::{BatchHeader, ControlType, Record, split_batches};
use crate::types::{BrokerId, LeaderEpoch, Offset};

/// A record as the checkers compare it.
#[derive(Clone, PartialEq, Eq)]
pub struct LoggedRecord {
    pub epoch: i32,
    pub key: Vec<u8>,
    /// Empty for a tombstone.
    pub value: Vec<u8>,
    /// The producer, if the record is part of a transaction.
    transaction_of: Option<i64>,
    /// Set for a transaction marker.
    marker: Option<ControlType>,
}

/// The result of reading a whole partition as a `read_committed` consumer.
pub struct CommittedRead {
    /// The last stable offset.
    pub end: Offset,
    pub records: Vec<(i64, LoggedRecord)>,
}

impl LoggedRecord {
    pub fn new(header: &BatchHeader, record: &Record<'_>) -> LoggedRecord {
        LoggedRecord {
            epoch: header.leader_epoch,
            key: record.key.unwrap_or_default().to_vec(),
            value: record.value.unwrap_or_default().to_vec(),
            transaction_of: header.attributes.is_transactional().then_some(header.producer_id),
            marker: if header.attributes.is_control() {
                record.key.and_then(ControlType::from_key)
            } else {
                None
            },
        }
    }
}

impl std::fmt::Debug for LoggedRecord {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:?} of epoch {}", String::from_utf8_lossy(&self.value).trim_end(), self.epoch)
    }
}

/// Returns the records of a log from `from` up to, but excluding, `upto`.
pub fn records(log: &Log, from: Offset, upto: Offset) -> Vec<(i64, LoggedRecord)> {
    let mut logged = Vec::new();
    let mut at = from;
    while at < upto {
        let Some(slice) =
            log.read(at, 1 << 16, upto, true).expect("a log can be read below its end")
        else {
            break;
        };
        let bytes = slice.to_vec().expect("reads");
        let before = at;
        for batch in split_batches(&bytes) {
            let batch = batch.expect("batches are complete");
            batch.check_crc().expect("valid");
            let decompressed = batch.decompress(1 << 20).expect("decompresses");
            for record in decompressed.records() {
                let record = record.expect("valid");
                let offset = decompressed.offset_of(&record);
                if at.get() <= offset && offset < upto.get() {
                    logged.push((offset, LoggedRecord::new(batch.header(), &record)));
                }
            }
            at = Offset::new(batch.header().last_offset()).expect("stamped").next().max(at);
        }
        assert!(at > before, "a read makes progress");
    }
    logged
}

/// Counts how often a `read_committed` consumer sees each transaction, keyed by producer and
/// transaction number.
fn committed_transactions(log: &Log) -> BTreeMap<(i32, u32), usize> {
    let mut open = BTreeMap::<i64, Vec<(i32, u32)>>::new();
    let mut seen = BTreeMap::new();
    let mut at = log.start();
    while let Some(slice) =
        log.read(at, 1 << 16, log.end(), true).expect("a log can be read below its end")
    {
        for batch in split_batches(&slice.to_vec().expect("reads")) {
            let batch = batch.expect("batches are complete");
            let header = *batch.header();
            at = Offset::new(header.last_offset()).expect("stamped").next();
            let decompressed = batch.decompress(1 << 20).expect("decompresses");
            if !header.attributes.is_transactional() {
                continue;
            }
            for record in decompressed.records() {
                let record = record.expect("valid");
                if !header.attributes.is_control() {
                    let text =
                        String::from_utf8_lossy(record.value.unwrap_or_default()).into_owned();
                    let (writer, number) = text.split_once(' ').expect("a writer and a number");
                    let transaction =
                        (writer.parse().expect("a number"), number.parse().expect("a number"));
                    open.entry(header.producer_id).or_default().push(transaction);
                    continue;
                }
                let ended = open.remove(&header.producer_id).unwrap_or_default();
                if record.key.and_then(ControlType::from_key) == Some(ControlType::Commit) {
                    for transaction in ended {
                        *seen.entry(transaction).or_default() += 1;
                    }
                }
            }
        }
    }
    seen
}

/// The offsets of the records whose transactions end with an abort marker.
fn aborted_offsets(history: &[(i64, LoggedRecord)]) -> BTreeSet<i64> {
    let mut open = BTreeMap::<i64, Vec<i64>>::new();
    let mut aborted = BTreeSet::new();
    for (offset, logged) in history {
        match (logged.transaction_of, logged.marker) {
            (Some(producer), None) => open.entry(producer).or_default().push(*offset),
            (Some(producer), Some(marker)) => {
                let offsets = open.remove(&producer).unwrap_or_default();
                if marker == ControlType::Abort {
                    aborted.extend(offsets);
                }
            }
            (None, _) => (),
        }
    }
    aborted
}

/// The facts that a run has established, against which all later observations are checked.
#[derive(Debug, Default)]
pub struct Checks {
    /// Records below any high watermark (I2, I6).
    committed: BTreeMap<(i32, i64), LoggedRecord>,
    /// The acknowledged value at each partition and offset (I1).
    acked: BTreeMap<(i32, i64), Vec<u8>>,
    /// The leader that wrote under each partition and leader epoch (I4).
    leaders: BTreeMap<(i32, LeaderEpoch), BrokerId>,
    /// The leader of each Raft term, and the last term in which each node sent a message (I4).
    term_leaders: BTreeMap<u64, BrokerId>,
    terms: BTreeMap<BrokerId, u64>,
    /// The owner of each group partition, by generation and partition (I8).
    owners: BTreeMap<(i32, i32), String>,
    /// The confirmed outcome of each transaction, by producer and transaction number. `true` is a
    /// commit (I10).
    outcomes: BTreeMap<(i32, u32), bool>,
    /// The newest generation with an assignment, and the highest acknowledged offset commit of each
    /// group partition.
    generation: i32,
    committed_offsets: BTreeMap<i32, i64>,
    /// The highest offset that DeleteRecords has requested for each partition.
    pub trimmed: BTreeMap<i32, i64>,
    pub share: ShareHistory,
    /// The first violation.
    pub violation: Option<Violation>,
    pub scenarios: BTreeSet<Scenario>,
    /// The replicas that have an unrepaired storage fault, each with the end offset of the damaged
    /// segment.
    pub damaged: BTreeMap<(BrokerId, i32), Offset>,
    pub repairs_count: usize,
}

impl Checks {
    /// Records a violation, unless there was an earlier one.
    pub fn fail(&mut self, invariant: Invariant, details: impl FnOnce() -> String) {
        self.violation.get_or_insert_with(|| Violation { invariant, details: details() });
    }

    fn require(&mut self, invariant: Invariant, holds: bool, details: impl FnOnce() -> String) {
        if !holds {
            self.fail(invariant, details);
        }
    }

    /// Records whether the run has reached a scenario.
    pub fn cover(&mut self, scenario: Scenario, is_reached: bool) {
        if is_reached {
            self.scenarios.insert(scenario);
        }
    }

    /// Checks that `node` is the only leader of a Raft term.
    pub fn check_term_leader(&mut self, node: BrokerId, term: u64) {
        let first = *self.term_leaders.entry(term).or_insert(node);
        self.require(Invariant::SingleLeader, first == node, || {
            format!("nodes {first} and {node} both lead term {term}")
        });
    }

    /// Checks the term in which a node sends messages. It must never decrease, even after a power
    /// loss, or the node could vote twice.
    pub fn check_term(&mut self, node: BrokerId, term: u64) {
        let before = self.terms.insert(node, term).unwrap_or(0);
        self.require(Invariant::SingleLeader, term >= before, || {
            format!("the term of node {node} fell from {before} to {term}")
        });
    }

    /// Checks that `node` is the only one that writes to a partition in this leader epoch.
    pub fn check_epoch_leader(&mut self, partition: i32, epoch: LeaderEpoch, node: BrokerId) {
        let first = *self.leaders.entry((partition, epoch)).or_insert(node);
        self.require(Invariant::SingleLeader, first == node, || {
            format!("nodes {first} and {node} both lead partition {partition} in epoch {epoch}")
        });
    }

    /// Checks the records that a replica's high watermark has passed. They must be identical on all
    /// replicas.
    pub fn check_committed_records(
        &mut self,
        partition: i32,
        node: BrokerId,
        log: &Log,
        from: Offset,
        to: Offset,
    ) {
        let from = self.damaged.get(&(node, partition)).map_or(from, |end| from.max(*end));
        for (offset, logged) in records(log, from.max(log.start()), to) {
            let known = self.committed.entry((partition, offset)).or_insert_with(|| logged.clone());
            if *known != logged {
                let known = known.clone();
                self.fail(Invariant::LogMatching, || {
                    format!(
                        "node {node} has {logged:?} at {partition}/{offset}, where {known:?} was \
                         committed"
                    )
                });
            }
        }
    }

    /// Checks a leader's high watermark, which moved from `moved.start` to `moved.end`.
    pub fn check_leader_high_watermark(
        &mut self,
        leader: (i32, LeaderEpoch, BrokerId),
        moved: Range<Offset>,
        end: Offset,
    ) {
        self.require(
            Invariant::HighWatermark,
            moved.start <= moved.end && moved.end <= end,
            || format!("the high watermark of {leader:?} moved {moved:?}; the log ends at {end}"),
        );
    }

    /// Reports an ISR member that lacks records below its leader's high watermark.
    pub fn report_isr_member_behind(
        &mut self,
        partition: i32,
        node: BrokerId,
        high_watermark: Offset,
        end: Offset,
    ) {
        self.fail(Invariant::HighWatermark, || {
            format!(
                "the high watermark of partition {partition} is {high_watermark}, but ISR member \
                 {node} lacks records; it ends at {end}"
            )
        });
    }

    /// Checks that the acknowledged records up to `end` are on enough replicas.
    pub fn check_min_isr(&mut self, partition: i32, end: Offset, holders: usize, required: usize) {
        self.require(Invariant::MinInSync, holders >= required, || {
            format!(
                "{partition}/{end} is acknowledged while {holders} replicas have it, not \
                 {required}"
            )
        });
    }

    /// Records that an acks=all producer received an acknowledgement.
    pub fn acked(&mut self, partition: i32, offset: i64, value: Vec<u8>) {
        self.acked.insert((partition, offset), value);
    }

    /// Records a DeleteRecords request.
    pub fn record_deletion(&mut self, partition: i32, to: Offset) {
        let known = self.trimmed.entry(partition).or_default();
        *known = to.get().max(*known);
    }

    /// Returns the offset from which no record may have been deleted.
    fn retained_from(&self, partition: i32) -> i64 {
        self.trimmed.get(&partition).copied().unwrap_or(0)
    }

    /// Checks a record that a consumer at position `expected` received.
    pub fn check_consumed(
        &mut self,
        partition: i32,
        offset: i64,
        logged: &LoggedRecord,
        expected: i64,
    ) {
        self.require(Invariant::CommittedReads, offset >= expected, || {
            format!("a consumer of partition {partition} got {offset} after {expected}")
        });
        let retained_from = self.retained_from(partition).max(expected);
        let skipped = self
            .committed
            .range((partition, retained_from)..(partition, offset.max(retained_from)))
            .next()
            .map(|((_, at), _)| *at);
        self.require(Invariant::CommittedReads, skipped.is_none(), || {
            format!("a consumer of partition {partition} got {offset}, but skipped {skipped:?}")
        });
        let known = self.committed.get(&(partition, offset)).cloned();
        self.require(Invariant::CommittedReads, known.as_ref() == Some(logged), || {
            format!("a consumer got {logged:?} at {partition}/{offset}, committed is {known:?}")
        });
    }

    /// Returns the end offset and the last leader epoch of a partition's known committed records.
    pub fn committed_end(&self, partition: i32) -> Option<(Offset, i32)> {
        let ((_, offset), logged) =
            self.committed.range((partition, 0)..(partition + 1, 0)).next_back()?;
        Some((Offset::new(*offset).expect("positive").next(), logged.epoch))
    }

    /// Reports an ISR member that lacks committed records, although it could be elected.
    pub fn report_isr_member_incomplete(
        &mut self,
        partition: i32,
        node: BrokerId,
        end: Offset,
        committed: Offset,
    ) {
        self.fail(Invariant::Durability, || {
            format!(
                "node {node} is in the ISR of partition {partition} with a log that ends at \
                 {end}; committed is {committed}"
            )
        });
    }

    /// Checks that `member` is the only owner of a group partition in this generation.
    pub fn check_owner(&mut self, partition: i32, generation: i32, member: &str) {
        let first =
            self.owners.entry((generation, partition)).or_insert_with(|| member.to_owned()).clone();
        self.require(Invariant::GroupOwnership, first == member, || {
            format!(
                "{first} and {member} both own shared partition {partition} in generation \
                 {generation}"
            )
        });
    }

    /// Reports two live members of the consumer group that own the same partition.
    pub fn report_double_owner(&mut self, partition: i32, one: i32, other: i32) {
        self.fail(Invariant::GroupOwnership, || {
            format!("{one} still reads shared partition {partition}, and {other} was given it")
        });
    }

    /// Reports two live threads of one process that have the same task, in any role.
    pub fn report_task_twice_in_process(&mut self, partition: i32, one: i32, other: i32) {
        self.fail(Invariant::GroupOwnership, || {
            format!("{one} and {other} share a process, and both have task {partition}")
        });
    }

    /// Records that a coordinator has sent assignments of a generation.
    pub fn record_generation(&mut self, generation: i32) {
        self.generation = self.generation.max(generation);
    }

    /// Checks an acknowledged offset commit. A deposed coordinator (`is_current` is false) may
    /// acknowledge an old generation late.
    pub fn check_offset_commit(
        &mut self,
        partition: i32,
        offset: i64,
        generation: i32,
        is_current: bool,
    ) {
        let newest = self.generation;
        self.require(Invariant::GroupOwnership, !is_current || generation >= newest, || {
            format!(
                "generation {generation} committed an offset of shared partition {partition} \
                 after {newest} had begun"
            )
        });
        let known = self.committed_offsets.entry(partition).or_insert(offset);
        *known = offset.max(*known);
    }

    /// Checks that the current coordinator returns at least the last acknowledged committed offset.
    pub fn check_offset_fetch(&mut self, partition: i32, offset: i64) {
        let known = self.committed_offsets.get(&partition).copied().unwrap_or(-1);
        self.require(Invariant::GroupOwnership, offset >= known, || {
            format!(
                "offset {known} was committed for shared partition {partition}, but its next \
                 owner fetched {offset}"
            )
        });
    }

    /// The final check of a partition: all replicas are identical, and no committed or acknowledged
    /// record is missing.
    pub fn check_final(
        &mut self,
        partition: i32,
        logs: &[(BrokerId, &Log)],
        idempotent: &BTreeSet<i32>,
    ) {
        // A replica may learn the log start offset late, or forget it in a restart.
        let Some((_, first)) = logs.iter().max_by_key(|(_, log)| log.start()) else { return };
        let from = first.start();
        let retained_from = self.retained_from(partition);
        self.require(Invariant::Durability, from.get() <= retained_from, || {
            format!("partition {partition} begins at {from}, and was to begin at {retained_from}")
        });
        let reference = records(first, from, first.end());
        for (node, log) in logs {
            let here = records(log, from, log.end());
            self.require(Invariant::LogMatching, here == reference, || {
                format!("the log of node {node} for partition {partition} differs")
            });
        }
        self.check_order(partition, &reference);
        let by_offset: BTreeMap<i64, &LoggedRecord> =
            reference.iter().map(|(offset, logged)| (*offset, logged)).collect();
        let committed: Vec<_> = self
            .committed
            .range((partition, from.get())..(partition + 1, 0))
            .map(|((_, o), f)| (*o, f.clone()))
            .collect();
        for (offset, logged) in committed {
            let here = by_offset.get(&offset).copied();
            self.require(Invariant::LogMatching, here == Some(&logged), || {
                format!("{logged:?} was visible at {partition}/{offset}, now there is {here:?}")
            });
        }
        let acked: Vec<_> = self
            .acked
            .range((partition, from.get())..(partition + 1, 0))
            .map(|((_, o), v)| (*o, v.clone()))
            .collect();
        for (offset, value) in acked {
            let here = by_offset.get(&offset).copied();
            self.require(
                Invariant::Durability,
                here.map(|logged| &logged.value) == Some(&value),
                || {
                    let value = String::from_utf8_lossy(&value);
                    format!(
                        "{value:?} was acknowledged at {partition}/{offset}, now there is {here:?}"
                    )
                },
            );
        }
        // Each value is "<producer> <number>". An idempotent producer's numbers must appear once
        // each, in order.
        let mut last: BTreeMap<i32, u64> = BTreeMap::new();
        for (offset, logged) in &reference {
            let text = String::from_utf8_lossy(&logged.value).into_owned();
            // Markers have other values.
            if !text.starts_with(|c: char| c.is_ascii_digit()) {
                continue;
            }
            let Some((producer, number)) = text.split_once(' ') else { continue };
            let producer = producer.parse().expect("a number");
            let number = number.trim_end().parse().expect("a number");
            if idempotent.contains(&producer) {
                let before = last.insert(producer, number);
                self.require(Invariant::Idempotence, before < Some(number), || {
                    format!("{text} is at {partition}/{offset}, after {before:?}")
                });
            }
        }
    }

    /// The final check of one replica of a compacted partition. Replicas compact independently, so
    /// each is compared with the history.
    pub fn check_final_compacted(&mut self, partition: i32, node: BrokerId, log: &Log) {
        let stored = records(log, log.start(), log.end());
        self.check_order(partition, &stored);
        let changed = stored
            .iter()
            .find(|(offset, logged)| self.committed.get(&(partition, *offset)) != Some(logged));
        self.require(Invariant::LogMatching, changed.is_none(), || {
            format!("node {node} has uncommitted {changed:?} in partition {partition}")
        });
        let history = self.history(partition, log.end());
        let is_marker = |(_, logged): &&(i64, LoggedRecord)| logged.marker.is_some();
        self.cover(Scenario::RecordsCompacted, stored.len() < history.len());
        self.cover(
            Scenario::MarkerExpired,
            stored.iter().filter(is_marker).count() < history.iter().filter(is_marker).count(),
        );
        let aborted = aborted_offsets(&history);
        let records = stored
            .into_iter()
            .filter(|(offset, logged)| logged.marker.is_none() && !aborted.contains(offset))
            .collect();
        self.table_read(partition, node, &CommittedRead { end: log.end(), records });
    }

    /// Checks that reading a compacted partition gives the same latest value per key as its whole
    /// history below the same offset.
    pub fn table_read(&mut self, partition: i32, node: BrokerId, read: &CommittedRead) {
        let history = self.history(partition, read.end);
        // A transaction that begins below the last stable offset may end above it.
        let aborted =
            aborted_offsets(&self.history(partition, Offset::new(i64::MAX).expect("positive")));
        let visible = history
            .iter()
            .filter(|(offset, logged)| logged.marker.is_none() && !aborted.contains(offset));
        let expected: BTreeMap<_, _> = visible
            .map(|(offset, logged)| (&logged.key, (*offset, logged.value.is_empty())))
            .collect();
        let latest: BTreeMap<_, _> =
            read.records.iter().map(|(offset, logged)| (&logged.key, *offset)).collect();
        self.cover(Scenario::TombstoneExpired, latest.len() < expected.len());
        let revived = read.records.iter().find(|(offset, _)| aborted.contains(offset));
        self.require(Invariant::Compaction, revived.is_none(), || {
            format!("node {node} serves aborted {revived:?} in partition {partition}")
        });
        let wrong = expected.into_iter().find_map(|(key, (offset, is_tombstone))| {
            let logged = latest.get(key).copied();
            (logged != Some(offset) && !(is_tombstone && logged.is_none()))
                .then_some((offset, logged))
        });
        if let Some((offset, logged)) = wrong {
            self.fail(Invariant::Compaction, || {
                format!(
                    "a key was last written at {partition}/{offset}, but node {node} has it at \
                     {logged:?}"
                )
            });
        }
    }

    /// Everything that was ever committed below `end`.
    fn history(&self, partition: i32, end: Offset) -> Vec<(i64, LoggedRecord)> {
        self.committed
            .range((partition, 0)..(partition, end.get()))
            .map(|((_, offset), logged)| (*offset, logged.clone()))
            .collect()
    }

    fn check_order(&mut self, partition: i32, records: &[(i64, LoggedRecord)]) {
        let rising = records
            .windows(2)
            .all(|pair| pair[0].1.epoch <= pair[1].1.epoch && pair[0].0 < pair[1].0);
        self.require(Invariant::LogOrder, rising, || {
            format!("epochs or offsets fall in partition {partition}")
        });
    }

    /// Records the outcome of a transaction that was confirmed to its producer.
    pub fn transaction_ended(&mut self, writer: i32, number: u32, commits: bool) {
        self.outcomes.insert((writer, number), commits);
    }

    /// The final check that each transaction is visible in all of `logs` or in none. Every
    /// transaction writes to all of them.
    pub fn check_final_transactions(&mut self, logs: &[&Log]) {
        let seen: Vec<BTreeMap<(i32, u32), usize>> =
            logs.iter().map(|log| committed_transactions(log)).collect();
        let deleted: BTreeSet<(i32, u32)> = logs
            .iter()
            .zip(0..)
            .flat_map(|(log, partition)| self.deleted(partition, log.start()))
            .collect();
        let all: BTreeSet<(i32, u32)> =
            seen.iter().flat_map(BTreeMap::keys).chain(self.outcomes.keys()).copied().collect();
        for transaction in all.difference(&deleted) {
            let counts: Vec<usize> =
                seen.iter().map(|seen| seen.get(transaction).copied().unwrap_or(0)).collect();
            let outcome = self.outcomes.get(transaction).copied();
            let committed = outcome.unwrap_or_else(|| counts.iter().any(|count| *count > 0));
            self.require(
                Invariant::Atomicity,
                counts.iter().all(|count| *count == usize::from(committed)),
                || {
                    format!(
                        "transaction {transaction:?} is visible {counts:?} times in its \
                         partitions; its confirmed outcome is {outcome:?}"
                    )
                },
            );
        }
    }

    /// Returns the (producer, number) pairs of the records below `start`, which were deleted.
    fn deleted(&self, partition: i32, start: Offset) -> Vec<(i32, u32)> {
        let deleted = self.committed.range((partition, 0)..(partition, start.get()));
        let numbers = |logged: &LoggedRecord| {
            let text = String::from_utf8_lossy(&logged.value).into_owned();
            let (writer, number) = text.trim_end().split_once(' ')?;
            Some((writer.parse().ok()?, number.parse().ok()?))
        };
        deleted.filter_map(|(_, logged)| numbers(logged)).collect()
    }

    pub fn acked_count(&self) -> usize {
        self.acked.len()
    }
}
