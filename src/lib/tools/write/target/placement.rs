//! Sends a key of a compacted topic to the partition that has its earlier records.
//!
//! Compaction works within a partition, so a value or a tombstone in another one replaces nothing.
//! Clients hash keys differently, and only the stored records show which client writes a topic.

use super::TargetRules;
use super::key_sample::{KEY_PARTITIONERS, KeySample};
use super::topic::Topic;
use crate::client::{ClientError, Partitioner};
use crate::tools::{ToolError, ToolErrorKind};
use crate::types::PartitionIndex;

/// The number of records from which the partition count of a dump's topic is inferred.
const DUMP_KEYS_MAX: usize = 256;
/// The highest partition count that is tried for it.
const DUMP_PARTITIONS_MAX: usize = 1000;

pub(super) struct KeyPlacement {
    /// The topic's own keys. It is empty unless the topic may be compacted.
    stored: Option<KeySample>,
    strategy: Strategy,
    checks_partitions: bool,
    /// Whether the records come from a topic, whose partition count is known.
    is_copy: bool,
    /// The partitioners that fit every record of the dump so far.
    dump_partitioners: Vec<Partitioner>,
    /// The first records of the dump, and the first one that no partitioner fits.
    dump_keys: Vec<DumpKey>,
}

/// How to partition a record that has a key and no partition.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Strategy {
    Undecided,
    /// The producer's partitioner is right, or nothing shows that it is wrong.
    Configured,
    Recognised(Partitioner),
}

struct DumpKey {
    key: Vec<u8>,
    partition: PartitionIndex,
    number: u64,
}

impl KeyPlacement {
    pub fn new(rules: &TargetRules<'_>) -> KeyPlacement {
        let is_forced = rules.names_partitioner && rules.allows_loss;
        KeyPlacement {
            stored: None,
            strategy: if is_forced { Strategy::Configured } else { Strategy::Undecided },
            checks_partitions: rules.checks_partitions && !rules.allows_loss,
            is_copy: rules.source.is_some(),
            dump_partitioners: KEY_PARTITIONERS.to_vec(),
            dump_keys: Vec::new(),
        }
    }

    #[inline]
    pub fn places_keys(&self) -> bool {
        self.strategy != Strategy::Configured
            || self.stored.as_ref().is_some_and(KeySample::needs_lookup)
    }

    #[inline]
    pub fn checks_partitions(&self) -> bool {
        self.checks_partitions
    }

    /// Returns the partition for a key, or `None` if the producer's partitioner is to choose.
    #[inline]
    pub fn place(
        &mut self,
        topic: &mut Topic<'_>,
        rules: &TargetRules<'_>,
        (key, is_tombstone): (&[u8], bool),
        count: usize,
    ) -> Result<Option<PartitionIndex>, ToolError> {
        if self.strategy == Strategy::Undecided {
            self.strategy = self.choose_strategy(topic, rules, count)?;
        }
        if let Some(stored) = self.stored.as_ref().filter(|stored| stored.needs_lookup()) {
            if is_tombstone
                && !rules.allows_loss
                && let Some(both) = stored.split(key)
            {
                return Err(split_key(topic, both));
            }
            if let Some(partition) = stored.partition_of(key) {
                if !rules.names_partitioner {
                    return Ok(Some(partition));
                }
                let named = configured_partitioner(topic).partition_of_key(key, count);
                if stored.partitioners.is_empty() && named != Some(partition) {
                    return Err(contradiction(topic, "another partitioner"));
                }
            }
        }
        match self.strategy {
            Strategy::Undecided | Strategy::Configured => Ok(None),
            Strategy::Recognised(partitioner) => Ok(partitioner.partition_of_key(key, count)),
        }
    }

    #[cold]
    fn choose_strategy(
        &mut self,
        topic: &mut Topic<'_>,
        rules: &TargetRules<'_>,
        count: usize,
    ) -> Result<Strategy, ToolError> {
        if count < 2 || topic.is_new || !topic.may_be_compacted()? {
            return Ok(Strategy::Configured);
        }
        let configured = configured_partitioner(topic);
        let stored = self.stored(topic)?;
        let name = &topic.name;
        if stored.has_strays && stored.is_partial {
            topic.reporter.warn(&format!(
                "no known partitioner fits the keys of topic '{name}', so a record may miss the \
                 partition that has its key; only its oldest and newest keys were read"
            ));
        }

        let mut fitting = stored.partitioners.clone();
        let mut owner = name;
        if let Some((from, source)) = &rules.source
            && fitting.len() != 1
            && !rules.names_partitioner
        {
            // The applications that will write to the copy partition like those of the source.
            let mut inherited = KeySample::read(*from, source)?.partitioners;
            inherited.retain(|partitioner| fitting.is_empty() || fitting.contains(partitioner));
            if !inherited.is_empty() {
                fitting = inherited;
                owner = source;
            }
        }

        let is_configured = |partitioner: &Partitioner| match configured {
            Partitioner::Consistent => *partitioner == Partitioner::ConsistentRandom,
            Partitioner::RoundRobin => *partitioner == Partitioner::Murmur2,
            configured => *partitioner == configured,
        };
        if fitting.is_empty() || fitting.iter().any(is_configured) {
            return Ok(Strategy::Configured);
        }
        let recognised = fitting[0];
        if !rules.names_partitioner {
            topic.reporter.info(&format!(
                "using partitioner {}, which has placed the keys of topic '{owner}'",
                recognised.name()
            ));
            return Ok(Strategy::Recognised(recognised));
        }
        match topic.is_compacted()? {
            Some(_) => Err(contradiction(topic, recognised.name())),
            None => Ok(Strategy::Configured),
        }
    }

    /// Notes a record of a dump before any is written. Fails if the topic has its key elsewhere.
    pub fn expect(
        &mut self,
        topic: &mut Topic<'_>,
        (key, kept): (&[u8], PartitionIndex),
        number: u64,
        count: usize,
    ) -> Result<(), ToolError> {
        if !self.checks_partitions || count < 2 || kept.get().unsigned_abs() as usize >= count {
            return Ok(());
        }
        let flag = if self.is_copy { "-X partitioner=" } else { "--partitioner " };
        let stored = self.stored(topic)?;
        if !stored.is_empty() {
            return check_against(stored, topic, (key, kept), (number, count), flag);
        }

        let had_partitioner = !self.dump_partitioners.is_empty();
        self.dump_partitioners.retain(|partitioner| fits(*partitioner, (key, kept), count));
        let is_first_misfit = had_partitioner && self.dump_partitioners.is_empty();
        if self.dump_keys.len() < DUMP_KEYS_MAX || is_first_misfit {
            self.dump_keys.push(DumpKey { key: key.to_vec(), partition: kept, number });
        }
        Ok(())
    }

    /// Fails if later records with this key would go to another partition than `kept`.
    #[inline]
    pub fn check(
        &mut self,
        topic: &mut Topic<'_>,
        (key, kept): (&[u8], PartitionIndex),
        number: u64,
        count: usize,
    ) -> Result<(), ToolError> {
        self.expect(topic, (key, kept), number, count)?;
        if self.dump_partitioners.is_empty() {
            if !self.is_copy {
                self.judge_dump(topic, count)?;
            }
            self.checks_partitions = false;
        }
        Ok(())
    }

    /// Handles a dump that no partitioner fits. It is either from a topic with another partition
    /// count, or from one with its own partitioner, whose keys must stay where they are.
    #[cold]
    fn judge_dump(&self, topic: &mut Topic<'_>, count: usize) -> Result<(), ToolError> {
        let fits_all = |partitioner, count| {
            self.dump_keys.iter().all(|it| fits(partitioner, (&it.key, it.partition), count))
        };
        let fitting = |count| KEY_PARTITIONERS.into_iter().find(|it| fits_all(*it, count));
        // Later records may still give the topic the partition count of the dump.
        if topic.may_grow
            && (topic.is_compacted()? == Some(false)
                || (count..=DUMP_PARTITIONS_MAX).find_map(fitting).is_some())
        {
            return Ok(());
        }
        let original = (1..=DUMP_PARTITIONS_MAX).find_map(fitting);
        let partitioner = original.unwrap_or(Partitioner::Murmur2);
        let Some(mismatch) = self.dump_keys.iter().find_map(|dumped| {
            let of_key = partitioner.partition_of_key(&dumped.key, count)?;
            let mismatch = || mismatch(topic, dumped.number, dumped.partition, of_key);
            (of_key != dumped.partition).then(mismatch)
        }) else {
            return Ok(());
        };

        let by_key = format!("--partitioner {}", partitioner.name());
        let compaction = match topic.is_compacted()? {
            Some(false) => {
                let advice = format!("to partition all records by key, use {by_key}");
                topic.reporter.warn(&format!("{mismatch}; {advice}"));
                return Ok(());
            }
            _ if original.is_none() && !self.has_split_key() => return Ok(()),
            Some(true) => "is compacted",
            None => "has configs that cannot be read, so it may be compacted",
        };
        let message =
            format!("{mismatch}; the topic {compaction}, and a tombstone would not delete it");
        let hint = match original {
            Some(_) => format!(
                "the input seems to be from a topic with another partition count: use that count, \
                 partition all records by key with {by_key}, or pass --keep-partitions"
            ),
            None => "the input has a key in two partitions; to restore it so, pass \
                 --keep-partitions"
                .to_owned(),
        };
        Err(ToolError::new(ToolErrorKind::WrongPartition, message).hint(hint))
    }

    /// Returns whether the dump has a key in two partitions, which no partitioner explains.
    fn has_split_key(&self) -> bool {
        let keys = &self.dump_keys;
        keys.iter().any(|a| keys.iter().any(|b| a.key == b.key && a.partition != b.partition))
    }

    #[inline]
    fn stored(&mut self, topic: &mut Topic<'_>) -> Result<&KeySample, ClientError> {
        if self.stored.is_none() && !topic.is_new && topic.may_be_compacted()? {
            self.stored = Some(KeySample::read(topic.endpoint, &topic.name)?);
        }
        Ok(self.stored.get_or_insert_default())
    }
}

/// Fails if the `stored` keys show that this one belongs in another partition than `kept`. `flag`
/// precedes the name of a partitioner in the hint.
fn check_against(
    stored: &KeySample,
    topic: &Topic<'_>,
    (key, kept): (&[u8], PartitionIndex),
    (number, count): (u64, usize),
    flag: &str,
) -> Result<(), ToolError> {
    if stored.partitioners.iter().any(|partitioner| fits(*partitioner, (key, kept), count)) {
        return Ok(());
    }
    let recognised = stored.partitioners.first();
    let of_key = recognised.and_then(|partitioner| partitioner.partition_of_key(key, count));
    let Some(right) = stored.partition_of(key).or(of_key).filter(|right| *right != kept) else {
        return Ok(());
    };
    let message = format!(
        "{}, judging by the stored records; compaction would not replace the key's other values",
        mismatch(topic, number, kept, right)
    );
    let by_key = recognised.map_or(String::new(), |partitioner| {
        format!("partition by key with {flag}{}, ", partitioner.name())
    });
    let hint = format!("{by_key}use an empty topic, or write it anyway with --allow-loss");
    Err(ToolError::new(ToolErrorKind::WrongPartition, message).hint(hint))
}

#[inline]
fn fits(partitioner: Partitioner, (key, partition): (&[u8], PartitionIndex), count: usize) -> bool {
    partitioner.partition_of_key(key, count).is_none_or(|of_key| of_key == partition)
}

fn configured_partitioner(topic: &Topic<'_>) -> Partitioner {
    topic.endpoint.client.config().producer.partitioner
}

fn mismatch(topic: &Topic<'_>, number: u64, kept: PartitionIndex, right: PartitionIndex) -> String {
    let name = &topic.name;
    format!(
        "record {number} keeps partition {kept} from the input, but its key maps to {name}-{right}"
    )
}

/// Returns the error for a tombstone that would delete only one of its key's values.
fn split_key(topic: &Topic<'_>, (a, b): (PartitionIndex, PartitionIndex)) -> ToolError {
    let message = format!(
        "a key of compacted topic '{}' has values in partitions {a} and {b}, and a tombstone \
         deletes only one",
        topic.name
    );
    let hint = format!(
        "write the tombstones to each partition, as with 'klog produce -p {a}', or delete only the \
         newest value with --allow-loss"
    );
    ToolError::new(ToolErrorKind::WrongPartition, message).hint(hint)
}

/// Returns the error for a named partitioner other than the `actual` one of the stored keys.
fn contradiction(topic: &Topic<'_>, actual: &str) -> ToolError {
    let message = format!(
        "the keys of compacted topic '{}' were placed by {actual}, so with {} a value or a \
         tombstone would miss the earlier records of its key",
        topic.name,
        configured_partitioner(topic).name()
    );
    ToolError::new(ToolErrorKind::WrongPartition, message)
        .hint("name no partitioner, or use this one anyway with --allow-loss")
}
