//! Lets a standby follow a compacted partition that was saved afresh.
//!
//! The new series may lack the tombstones of keys that the standby has. Compaction keeps a record of
//! every key that has a value, so those are the keys of which the series has no record. They get
//! tombstones before the new records. After a kill, the same comparison finds the rest.

use std::collections::{BTreeSet, HashSet};
use std::ops::Range;

use siphasher::sip128::SipHasher13;

use super::claims::{Existing, has_other_records};
use super::{Progress, Restore};
use crate::client::Isolation;
use crate::registry::archive::NewIds;
use crate::registry::serdes::{IdTranslator, RecordPart};
use crate::tools::ToolError;
use crate::tools::backup::format::offset;
use crate::tools::backup::schemas::registry_error;
use crate::tools::backup::selected::MomentPartition;
use crate::tools::read::blocking::{for_each_before, read_records};
use crate::tools::read::source::Ranges;
use crate::types::{Offset, TopicPartition};

type KeyHashes = HashSet<[u8; 16]>;

impl Restore<'_> {
    /// Writes the tombstones, and moves the claims past them.
    pub(super) fn delete_missing_keys(
        &self,
        states: &mut [Existing],
        new_ids: &NewIds,
        progress: &Progress<'_>,
    ) -> Result<(), ToolError> {
        for (index, state) in states.iter_mut().enumerate() {
            let Existing::Claimed(_, claim) = state else { continue };
            for (number, written) in std::mem::take(&mut claim.renewed) {
                let partition = &self.moment.topics[index].partitions[number];
                let saved = self.saved_keys(partition, new_ids)?;
                let topic = self.names[index].clone();
                let tp = TopicPartition { topic, partition: partition.tp.partition };
                let logs = self.to.watermarks(std::slice::from_ref(&tp))?.require_all()?;
                let (start, end) = logs.of(&tp).unwrap_or_default();
                let keys = self.other_keys(&tp, start..end, written, &saved)?;
                self.write_tombstones(index, &partition.tp, &keys, progress)?;
                claim.renew(number, end.get().saturating_add_unsigned(keys.len() as u64));
            }
        }
        Ok(())
    }

    fn saved_keys(
        &self,
        partition: &MomentPartition,
        new_ids: &NewIds,
    ) -> Result<KeyHashes, ToolError> {
        let topic = partition.tp.topic.as_str();
        let registry = self.params.registry.filter(|_| !new_ids.is_empty());
        let mut translator =
            registry.map(|registry| IdTranslator::new(RecordPart::Key, topic, new_ids, registry));
        let mut hashes = KeyHashes::new();
        for piece in partition.pieces.iter().filter(|piece| piece.end > partition.log_start) {
            let mut reader =
                self.moment.files.read(&partition.tp, piece, offset(partition.log_start));
            while let Some(fetched) = reader.next()? {
                for_each_before::<ToolError>(&fetched, fetched.next_offset(), |record| {
                    let Some(key) = record.key else { return Ok(()) };
                    hashes.insert(hash_of(key));
                    if let Some(translator) = &mut translator
                        && let Some(key) =
                            translator.translate(key, None).map_err(registry_error)?
                    {
                        hashes.insert(hash_of(&key));
                    }
                    Ok(())
                })?;
            }
        }
        Ok(hashes)
    }

    /// Returns the keys that have a value in the target, and are not `saved`. From the offset `written`
    /// on, it may have only the tombstones of a killed run.
    fn other_keys(
        &self,
        tp: &TopicPartition,
        log: Range<Offset>,
        written: i64,
        saved: &KeyHashes,
    ) -> Result<BTreeSet<Vec<u8>>, ToolError> {
        let mut keys = BTreeSet::new();
        let ranges = Ranges::from([(tp.clone(), log)]);
        let isolation = Isolation::ReadUncommitted;
        read_records(self.to, ranges, isolation, self.reporter, &mut |_, record| {
            if record.offset.get() >= written && record.value.is_some() {
                return Err(has_other_records(tp.topic.as_str()));
            }
            let Some(key) = record.key else { return Ok(()) };
            if record.value.is_none() {
                keys.remove(key);
            } else if !saved.contains(&hash_of(key)) {
                keys.insert(key.to_vec());
            }
            Ok(())
        })?;
        Ok(keys)
    }
}

fn hash_of(key: &[u8]) -> [u8; 16] {
    SipHasher13::new().hash(key).as_bytes()
}
