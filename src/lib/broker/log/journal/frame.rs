//! The format of the journal's files. A file is a sequence of frames, each written with one sync.
//!
//! | Part | Fields, big-endian |
//! |---|---|
//! | Frame | CRC-32C of the rest (4), length of the entries (4), version (1), file number (8), entries |
//! | Entry | kind (1), length of the topic name (1), topic name, partition (4), offset (8) |
//! | Rest of a batches entry | end offset (8), topic id (16), length of the batches (4), batches |
//!
//! Files are reused, so a frame with another number than the file's first ends the file. Numbers
//! start at a random value, which keeps the bytes of an old record from passing as a frame.

use std::io;
use std::ops::Range;

use bytes::{Buf as _, BufMut as _};

use crate::types::{Offset, PartitionIndex, TopicId, TopicName, TopicPartition};

pub(super) const HEADER_LEN: usize = 17;
const VERSION: u8 = 0;
const BATCHES: u8 = 0;
const TRUNCATION: u8 = 1;

/// The entries that one sync of the journal makes durable.
#[derive(Debug)]
pub(crate) struct JournalFrame {
    /// Space for the header, and the entries.
    bytes: Vec<u8>,
    pub(super) partitions: Vec<TopicPartition>,
    /// Whether the directory of a partition may not be durable yet.
    pub(super) has_new_directory: bool,
}

/// One change of a log.
pub(super) struct Entry<'a> {
    pub tp: TopicPartition,
    pub change: Change<'a>,
}

pub(super) enum Change<'a> {
    /// The log got these batches, which took its end offset from the start of `offsets` to its end.
    Batches { topic_id: TopicId, offsets: Range<Offset>, batches: &'a [u8] },
    /// The log lost the records from this offset on.
    Truncation(Offset),
}

impl JournalFrame {
    pub(super) fn new() -> JournalFrame {
        let bytes = vec![0; HEADER_LEN];
        JournalFrame { bytes, partitions: Vec::new(), has_new_directory: false }
    }

    /// Returns the size of the frame in the file.
    pub(crate) fn bytes_len(&self) -> usize {
        self.bytes.len()
    }

    /// Returns whether committing the frame also syncs the data directory.
    pub(crate) fn has_new_directory(&self) -> bool {
        self.has_new_directory
    }

    /// Adds `bytes_len` bytes of batches, which `read` copies. Adds nothing if that fails.
    pub(super) fn add_batches(
        &mut self,
        tp: &TopicPartition,
        topic_id: TopicId,
        offsets: Range<Offset>,
        bytes_len: u32,
        read: impl FnOnce(&mut [u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        let entry_at = self.bytes.len();
        self.begin_entry(BATCHES, tp, offsets.start);
        self.bytes.put_i64(offsets.end.get());
        self.bytes.put_slice(&topic_id.to_bytes());
        self.bytes.put_u32(bytes_len);
        let batches_at = self.bytes.len();
        self.bytes.resize(batches_at + bytes_len as usize, 0);
        if let Err(error) = read(&mut self.bytes[batches_at..]) {
            self.bytes.truncate(entry_at);
            return Err(error);
        }
        self.partitions.push(tp.clone());
        Ok(())
    }

    pub(super) fn add_truncation(&mut self, tp: &TopicPartition, to: Offset) {
        self.begin_entry(TRUNCATION, tp, to);
    }

    fn begin_entry(&mut self, kind: u8, tp: &TopicPartition, offset: Offset) {
        let name = tp.topic.as_str();
        self.bytes.put_u8(kind);
        self.bytes.put_u8(u8::try_from(name.len()).expect("a topic name has at most 249 bytes"));
        self.bytes.put_slice(name.as_bytes());
        self.bytes.put_i32(tp.partition.get());
        self.bytes.put_i64(offset.get());
    }

    /// Completes the header for the file with this number, and returns the frame's bytes.
    pub(super) fn seal(&mut self, file_number: u64) -> &[u8] {
        let entries_len = u32::try_from(self.bytes.len() - HEADER_LEN);
        let mut header = &mut self.bytes[4..HEADER_LEN];
        header.put_u32(entries_len.expect("a frame is far smaller than 4 GiB"));
        header.put_u8(VERSION);
        header.put_u64(file_number);
        let checksum = crc_fast::crc32_iscsi(&self.bytes[4..]);
        self.bytes[..4].copy_from_slice(&checksum.to_be_bytes());
        &self.bytes
    }
}

/// Returns the file number in a frame's header, without verifying it.
pub(super) fn file_number(header: &[u8]) -> Option<u64> {
    header.get(HEADER_LEN - 8..)?.try_get_u64().ok()
}

/// Returns the entries of a file, up to the first frame that is incomplete or outdated.
pub(super) fn read_entries(file: &[u8]) -> io::Result<Vec<Entry<'_>>> {
    let mut entries = Vec::new();
    let mut rest = file;
    while file_number(rest) == file_number(file)
        && let Some((version, mut encoded)) = take_frame(&mut rest)
    {
        let unknown = || io::Error::other("the journal was written by a later version of klog");
        if version != VERSION {
            return Err(unknown());
        }
        while !encoded.is_empty() {
            entries.push(take_entry(&mut encoded).ok_or_else(unknown)?);
        }
    }
    Ok(entries)
}

/// Returns the version and the entries of the first frame, if its checksum is right.
fn take_frame<'a>(bytes: &mut &'a [u8]) -> Option<(u8, &'a [u8])> {
    let checksum = bytes.try_get_u32().ok()?;
    let checked = *bytes;
    let entries_len = bytes.try_get_u32().ok()? as usize;
    let version = bytes.try_get_u8().ok()?;
    bytes.try_get_u64().ok()?;
    let entries = bytes.split_off(..entries_len)?;
    let checked = &checked[..checked.len() - bytes.len()];
    (crc_fast::crc32_iscsi(checked) == checksum).then_some((version, entries))
}

fn take_entry<'a>(bytes: &mut &'a [u8]) -> Option<Entry<'a>> {
    let kind = bytes.try_get_u8().ok()?;
    let name_len = usize::from(bytes.try_get_u8().ok()?);
    let topic = TopicName::new(str::from_utf8(bytes.split_off(..name_len)?).ok()?).ok()?;
    let partition = PartitionIndex::new(bytes.try_get_i32().ok()?)?;
    let offset = Offset::new(bytes.try_get_i64().ok()?)?;
    let change = match kind {
        TRUNCATION => Change::Truncation(offset),
        BATCHES => {
            let end = Offset::new(bytes.try_get_i64().ok()?)?;
            let topic_id = TopicId::from_bytes(bytes.try_get_u128().ok()?.to_be_bytes());
            let batches_len = bytes.try_get_u32().ok()? as usize;
            let batches = bytes.split_off(..batches_len)?;
            Change::Batches { topic_id, offsets: offset..end, batches }
        }
        _ => return None,
    };
    Some(Entry { tp: TopicPartition { topic, partition }, change })
}
