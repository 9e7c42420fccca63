//! The format of the journal's files. A file is a sequence of frames, each written with one sync.
//!
//! | Part | Fields, big-endian |
//! |---|---|
//! | Frame | CRC-32C of the rest (4), length of the entries (4), version (1), file number (8), entries |
//! | Entry | kind (1), length of the topic name (1), topic name, partition (4), offset (8) |
//! | Rest of a batches entry | end offset (8), topic id (16), length of the batches (4), batches |
//! | Padding | kind (1), zeros up to the end of the frame |
//!
//! Padding ends a frame at a block boundary, so that no write touches a sector of an earlier frame.
//! Version 0 has none.
//!
//! Files are reused, so a frame with another number than the file's first is outdated. Numbers
//! start at a random value, which keeps the bytes of an old record from passing as a frame.

use std::io;
use std::ops::Range;

use bytes::{Buf as _, BufMut as _};

use crate::os::AlignedBuffer;
use crate::types::{Offset, PartitionIndex, TopicId, TopicName, TopicPartition};

pub(super) const HEADER_LEN: usize = 17;
const VERSION: u8 = 1;
const BATCHES: u8 = 0;
const TRUNCATION: u8 = 1;
const PADDING: u8 = 2;
/// No run uses this many file numbers.
const FILES_MAX: u64 = 1 << 28;

/// The entries that one sync of the journal makes durable.
#[derive(Debug)]
pub(crate) struct JournalFrame {
    /// Space for the header, and the entries.
    pub(super) bytes: AlignedBuffer,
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
    /// Creates an empty frame in the memory of `bytes`.
    pub(super) fn new(mut bytes: AlignedBuffer) -> JournalFrame {
        bytes.truncate(0);
        bytes.extend_by(HEADER_LEN);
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
        self.bytes.push(&offsets.end.get().to_be_bytes());
        self.bytes.push(&topic_id.to_bytes());
        self.bytes.push(&bytes_len.to_be_bytes());
        if let Err(error) = read(self.bytes.extend_by(bytes_len as usize)) {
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
        let name_len = u8::try_from(name.len()).expect("a topic name has at most 249 bytes");
        self.bytes.push(&[kind, name_len]);
        self.bytes.push(name.as_bytes());
        self.bytes.push(&tp.partition.get().to_be_bytes());
        self.bytes.push(&offset.get().to_be_bytes());
    }

    /// Ends the frame at a multiple of `block_bytes`.
    pub(super) fn pad(&mut self, block_bytes: usize) {
        let padding_len = self.bytes.len().next_multiple_of(block_bytes) - self.bytes.len();
        if let Some((kind, zeros)) = self.bytes.extend_by(padding_len).split_first_mut() {
            *kind = PADDING;
            zeros.fill(0);
        }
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

/// The intact frames of a file.
#[derive(Default)]
pub(super) struct Frames<'a> {
    pub file_number: Option<u64>,
    /// The entries of adjacent frames. Damage separates these groups.
    pub groups: Vec<Vec<Entry<'a>>>,
    /// The position of the first damaged frame.
    pub damaged_at: Option<usize>,
}

/// Reads a file of the run that began with the file number `first_number`, if that is known.
///
/// A frame is written only after the one before is synced. So an invalid frame is damaged if an
/// intact one follows it, and otherwise it was never acknowledged.
pub(super) fn read_frames(file: &[u8], first_number: Option<u64>) -> io::Result<Frames<'_>> {
    let Some(number) = number_of_file(file, first_number) else { return Ok(Frames::default()) };
    let mut frames = Frames { file_number: Some(number), groups: Vec::new(), damaged_at: None };
    let mut entries = Vec::new();
    let mut position = 0;
    while let Some((at, frame)) = find_frame(file, position, |found| found == number) {
        if at > position {
            frames.damaged_at.get_or_insert(position);
            frames.groups.push(std::mem::take(&mut entries));
        }
        position = at + HEADER_LEN + frame.entries.len();
        let unknown = || io::Error::other("the journal was written by a later version of klog");
        if frame.version > VERSION {
            return Err(unknown());
        }
        let mut encoded = frame.entries;
        while encoded.first().is_some_and(|kind| *kind != PADDING) {
            entries.push(take_entry(&mut encoded).ok_or_else(unknown)?);
        }
    }
    frames.groups.push(entries);
    Ok(frames)
}

/// Returns the number of the file's current frames, even if that of the first is damaged.
fn number_of_file(file: &[u8], first_number: Option<u64>) -> Option<u64> {
    let stated = stated_number(file)?;
    let is_retired = stated == 0 && take_entry(&mut &file[HEADER_LEN..]).is_some();
    if is_retired {
        return None;
    }
    let is_of_run =
        |number: u64| first_number.is_some_and(|first| number.wrapping_sub(first) < FILES_MAX);
    let (at, _) = find_frame(file, 0, |number| number == stated || is_of_run(number))?;
    let found = stated_number(&file[at..])?;
    // The first write to a reused file was torn, and outdated frames follow it.
    let is_outdated = found < stated && is_of_run(stated) && Frame::parse(file, found).is_none();
    (!is_outdated).then_some(found)
}

/// Returns the first intact frame at or after `from` that has a wanted number, and its position.
fn find_frame(
    file: &[u8],
    from: usize,
    is_wanted: impl Fn(u64) -> bool,
) -> Option<(usize, Frame<'_>)> {
    (from..file.len()).find_map(|at| {
        let number =
            stated_number(&file[at..]).filter(|number| *number != 0 && is_wanted(*number))?;
        Some((at, Frame::parse(&file[at..], number)?))
    })
}

/// Returns the file number in a frame's header, without verifying it.
#[inline]
fn stated_number(frame: &[u8]) -> Option<u64> {
    frame.get(HEADER_LEN - 8..)?.first_chunk().copied().map(u64::from_be_bytes)
}

struct Frame<'a> {
    version: u8,
    entries: &'a [u8],
}

impl<'a> Frame<'a> {
    /// Returns the first frame, if its checksum is right with this file number.
    fn parse(mut bytes: &'a [u8], file_number: u64) -> Option<Frame<'a>> {
        let checksum = bytes.try_get_u32().ok()?;
        let mut digest = crc_fast::Digest::new(crc_fast::CrcAlgorithm::Crc32Iscsi);
        digest.update(bytes.get(..5)?);
        let entries_len = bytes.try_get_u32().ok()? as usize;
        let version = bytes.try_get_u8().ok()?;
        let entries = bytes.get(8..)?.get(..entries_len)?;
        digest.update(&file_number.to_be_bytes());
        digest.update(entries);
        (digest.finalize() == u64::from(checksum)).then_some(Frame { version, entries })
    }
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
