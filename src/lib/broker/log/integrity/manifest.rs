//! `klog-manifest`: the checksummed record of what a partition directory must contain.
//!
//! ```text
//! klog-manifest 1
//! partition NAME TOPIC_ID
//! offsets START END DENSE_FROM EPOCHS_FROM
//! epoch EPOCH START
//! segment BASE END BYTES STATE DIGEST ABORTED_COUNT ABORTED_CHECKSUM MAX_TIMESTAMP ITS_OFFSET
//! crc32c CHECKSUM
//! ```
//!
//! `-` stands for an unknown value. Every version keeps the form of the first and last lines.
//!
//! The manifest may lag behind the log but never overstates it: an entry is added after its bytes
//! are written, and is withdrawn before they are removed or replaced. It needs no fsync of its own.
//! After a power loss, entries above the recovery point are ignored, and a torn manifest counts as
//! absent.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::{self, Write as _};
use std::path::Path;

use super::envelope;
use crate::broker::log::epochs::Epochs;
use crate::broker::log::error::io_at;
use crate::broker::log::file_op::FileOp;
use crate::broker::log::maintenance::truncate::TruncationState;
use crate::broker::log::segment::MaxTimestamp;
use crate::broker::log::{Log, LogError, Shutdown, partition_of};
use crate::host;
use crate::os::{is_disk_full, read_optional, write_file};
use crate::types::{LeaderEpoch, Offset, TopicId};

/// The file's name in a partition directory. Apache Kafka ignores it.
pub(crate) const MANIFEST: &str = "klog-manifest";
const VERSION: u32 = 1;

/// The contents of the file.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::broker::log) struct Manifest {
    partition: String,
    pub(in crate::broker::log) topic_id: TopicId,
    pub(in crate::broker::log) start: Offset,
    /// `epochs` is complete below this offset.
    pub(in crate::broker::log) end: Offset,
    /// From here on the log has no offset gaps. `None` if a gap may be anywhere.
    pub(in crate::broker::log) dense_from: Option<Offset>,
    /// From here on every batch was stored with the epoch that the epoch cache gives for it.
    pub(in crate::broker::log) epochs_from: Offset,
    pub(in crate::broker::log) epochs: Epochs,
    pub(in crate::broker::log) segments: BTreeMap<Offset, SegmentEntry>,
}

/// The manifest's entry for one segment.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(in crate::broker::log) struct SegmentEntry {
    pub(in crate::broker::log) end: Offset,
    pub(in crate::broker::log) bytes_len: u64,
    pub(in crate::broker::log) state: SegmentState,
    /// The sum of [`super::check::digest_of`] over its batches.
    pub(in crate::broker::log) digest: Option<u64>,
    pub(in crate::broker::log) aborted_count: usize,
    pub(in crate::broker::log) aborted_checksum: u64,
    pub(in crate::broker::log) max_timestamp: Option<MaxTimestamp>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(in crate::broker::log) enum SegmentState {
    /// The segment may have grown since.
    Active,
    Closed,
    /// Closed, and waiting for repair.
    Damaged,
}

/// The result of reading the file.
pub(in crate::broker::log) enum StoredManifest {
    Absent,
    Corrupt,
    Valid(Manifest),
}

impl StoredManifest {
    /// Fails if the file is from a newer version. The manifest of a differently named partition
    /// counts as absent.
    pub(in crate::broker::log) fn read(dir: &Path) -> io::Result<StoredManifest> {
        let Some(bytes) = read_optional(&dir.join(MANIFEST))? else {
            return Ok(StoredManifest::Absent);
        };
        let Some(body) = envelope::open(MANIFEST, VERSION, &bytes)? else {
            return Ok(StoredManifest::Corrupt);
        };
        Ok(match Manifest::parse(body) {
            Some(manifest)
                if partition_of(dir).is_some_and(|tp| tp.to_string() != manifest.partition) =>
            {
                StoredManifest::Absent
            }
            Some(manifest) => StoredManifest::Valid(manifest),
            None => StoredManifest::Corrupt,
        })
    }

    pub(in crate::broker::log) fn valid(self) -> Option<Manifest> {
        match self {
            StoredManifest::Valid(manifest) => Some(manifest),
            StoredManifest::Absent | StoredManifest::Corrupt => None,
        }
    }
}

impl Manifest {
    fn parse(body: &str) -> Option<Manifest> {
        let offset = |word: &str| Offset::new(word.parse().ok()?);
        let mut lines = body.lines().map(|line| line.split(' ').collect::<Vec<_>>());
        let ["partition", partition, topic_id] = lines.next()?[..] else { return None };
        let ["offsets", start, end, dense_from, epochs_from] = lines.next()?[..] else {
            return None;
        };

        let mut epochs = Epochs::default();
        let mut segments = BTreeMap::new();
        for line in lines {
            match line[..] {
                ["epoch", epoch, start] => {
                    epochs.assign(LeaderEpoch::new(epoch.parse().ok()?)?, offset(start)?);
                }
                [
                    "segment",
                    base,
                    end,
                    bytes_len,
                    state,
                    digest,
                    aborted_count,
                    aborted_checksum,
                    timestamp,
                    at,
                ] => {
                    let states =
                        [SegmentState::Active, SegmentState::Closed, SegmentState::Damaged];
                    let entry = SegmentEntry {
                        end: offset(end)?,
                        bytes_len: bytes_len.parse().ok()?,
                        state: states.into_iter().find(|known| known.name() == state)?,
                        digest: digest.parse().ok(),
                        aborted_count: aborted_count.parse().ok()?,
                        aborted_checksum: aborted_checksum.parse().ok()?,
                        max_timestamp: timestamp
                            .parse()
                            .ok()
                            .zip(offset(at))
                            .map(|(timestamp, offset)| MaxTimestamp { timestamp, offset }),
                    };
                    segments.insert(offset(base)?, entry);
                }
                _ => return None,
            }
        }

        Some(Manifest {
            partition: partition.to_owned(),
            topic_id: TopicId::parse(topic_id)?,
            start: offset(start)?,
            end: offset(end)?,
            dense_from: offset(dense_from),
            epochs_from: offset(epochs_from)?,
            epochs,
            segments,
        })
    }

    pub(in crate::broker::log) fn to_text(&self) -> String {
        let mut text = format!("partition {} {}\n", self.partition, self.topic_id);
        let _ = writeln!(
            text,
            "offsets {} {} {} {}",
            self.start,
            self.end,
            or_dash(self.dense_from),
            self.epochs_from
        );
        for (epoch, start) in self.epochs.iter() {
            let _ = writeln!(text, "epoch {epoch} {start}");
        }

        for (base, entry) in &self.segments {
            let SegmentEntry { end, bytes_len, aborted_count, aborted_checksum, .. } = entry;
            let state = entry.state.name();
            let digest = or_dash(entry.digest);
            let timestamp = or_dash(entry.max_timestamp.map(|it| it.timestamp));
            let at = or_dash(entry.max_timestamp.map(|it| it.offset));
            let _ = writeln!(
                text,
                "segment {base} {end} {bytes_len} {state} {digest} {aborted_count} \
                 {aborted_checksum} {timestamp} {at}"
            );
        }
        envelope::seal(MANIFEST, VERSION, &text)
    }

    /// Drops the entries that may be invalid after the last run: deleted records, and whatever a
    /// power loss may have lost.
    pub(in crate::broker::log) fn binding_after(
        mut self,
        shutdown: Shutdown,
        recovery_point: Offset,
        log_start: Offset,
    ) -> Manifest {
        self.start = self.start.max(log_start);
        self.segments.retain(|_, entry| entry.end > self.start);
        if shutdown == Shutdown::PowerLost {
            self.segments.retain(|_, entry| match entry.state {
                SegmentState::Active => false,
                SegmentState::Closed => entry.end <= recovery_point,
                SegmentState::Damaged => true,
            });
            self.end = self
                .segments
                .values()
                .next_back()
                .map_or(Offset::ZERO, |last| last.end.min(self.end));
            self.epochs.truncate(self.end);
            self.dense_from = None;
        }
        self
    }

    /// Withdraws everything from `to` on. A damaged segment stays listed, so that its damage is not
    /// forgotten.
    pub(in crate::broker::log) fn truncate(&mut self, to: Offset) {
        self.segments.retain(|base, entry| {
            entry.end <= to || (*base < to && entry.state == SegmentState::Damaged)
        });
        for entry in self.segments.values_mut().filter(|entry| entry.end > to) {
            entry.end = to;
            entry.digest = None;
        }
        self.start = self.start.min(to);
        self.end = self.end.min(to);
        self.epochs.truncate(to);
    }

    /// Writes the file if its contents differ. On a full disk it is overwritten in place.
    fn write(&self, path: &Path) -> io::Result<()> {
        let text = self.to_text();
        let stored = std::fs::read(path);
        let is_absent = stored.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::NotFound);
        let stored = stored.unwrap_or_default();
        if stored == text.as_bytes() || (is_absent && self.end == Offset::ZERO) {
            return Ok(());
        }

        match write_file(path, text.as_bytes()) {
            Err(error)
                if is_disk_full(&error) && text.len() <= stored.len().next_multiple_of(512) =>
            {
                let mut file = std::fs::File::options().write(true).open(path)?;
                file.write_all(text.as_bytes())?;
                file.set_len(text.len() as u64)?;
                // Unlike a rename, this write is not ordered before the directory changes that
                // follow.
                host::disk::sync_data(&file)
            }
            written => written,
        }
    }
}

impl SegmentState {
    fn name(self) -> &'static str {
        match self {
            SegmentState::Active => "active",
            SegmentState::Closed => "closed",
            SegmentState::Damaged => "damaged",
        }
    }
}

fn or_dash(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

impl Log {
    /// Describes the log as it is now.
    pub(in crate::broker::log) fn manifest(&self) -> Manifest {
        let entries = self
            .segments
            .iter()
            .enumerate()
            .filter(|(i, segment)| segment.base < self.segment_end(*i))
            .map(|(i, segment)| {
                let state = if segment.health.has_bad_records() {
                    SegmentState::Damaged
                } else if i + 1 == self.segments.len() {
                    SegmentState::Active
                } else {
                    SegmentState::Closed
                };
                let entry = SegmentEntry {
                    end: self.segment_end(i),
                    bytes_len: segment.bytes_len,
                    state,
                    digest: segment.health.digest,
                    aborted_count: segment.aborted.written_count(),
                    aborted_checksum: segment.aborted.checksum(),
                    max_timestamp: segment.cached_max_timestamp(),
                };
                (segment.base, entry)
            });
        Manifest {
            partition: self.tp.to_string(),
            topic_id: self.topic_id,
            start: self.start,
            end: self.end,
            dense_from: self.integrity.dense_from,
            epochs_from: self.integrity.epochs_from,
            epochs: self.epochs.clone(),
            segments: entries.collect(),
        }
    }

    /// Brings the manifest up to date. After a failure the old one still holds, and housekeeping
    /// retries.
    pub(in crate::broker::log) fn save_manifest(&mut self) {
        // A failed compaction swap or truncation leaves files that differ from the segments in
        // memory.
        if !self.is_poisoned() && self.truncation == TruncationState::Idle {
            self.integrity.dense_from.get_or_insert(self.end);
            let written = self.manifest().write(&self.dir.join(MANIFEST));
            self.integrity.is_manifest_stale = written.is_err();
        }
    }

    /// Writes a manifest that holds both before and after a change. Call it before touching any
    /// file.
    ///
    /// A manifest that cannot be written is removed, because freeing space must work on a full
    /// disk. It is never removed while it records damage.
    pub(in crate::broker::log) fn withdraw(
        &mut self,
        change: impl FnOnce(&mut Manifest),
    ) -> Result<(), LogError> {
        let mut manifest = self.manifest();
        let path = self.dir.join(MANIFEST);
        change(&mut manifest);
        if self.is_poisoned() {
            manifest.segments.retain(|_, entry| entry.state == SegmentState::Damaged);
        }
        self.integrity.is_manifest_stale = true;
        match manifest.write(&path) {
            Err(_)
                if manifest.segments.values().all(|entry| entry.state != SegmentState::Damaged) =>
            {
                FileOp::Remove(path).apply()
            }
            written => written.map_err(io_at(path)),
        }
    }
}
