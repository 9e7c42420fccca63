//! Writes and reads the files that hold record batches.
//!
//! A partition with many new records gets a file of its own, and the others share one. So the number
//! of files follows the bytes. A file is open only during a call, so the number of partitions is not
//! limited by descriptors.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{IoSlice, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};

use crc_fast::Digest;

use super::directory::{append_to, checksum_text, create_dirs, damaged, file_error, new_digest};
use super::format::{DataFile, Piece, Run, SavedPieces, TopicKey, offset};
use crate::client::Fetched;
use crate::os::is_unsupported;
use crate::os::sys::start_write_back;
use crate::protocol::records::{BatchHeader, BatchView, RecordError, split_batches};
use crate::tools::{ToolError, ToolErrorKind};
use crate::types::{Offset, TopicPartition, limits};

/// A read returns the batches in this many bytes, or one larger batch.
const READ_BYTES: u64 = 1 << 20;
/// Fewer bytes at a time go to the shared file.
const OWN_FILE_BYTES_MIN: u64 = 256 << 10;
/// A file of this size gets no more batches, so that a [`Piece`] needs only 32 bits for a position.
const FILE_BYTES_MAX: u64 = 1 << 30;

/// One series of a partition.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SeriesKey {
    pub topic: TopicKey,
    pub partition: u32,
    pub series: i64,
}

/// The files of several runs, which their pieces name by index.
#[derive(Default)]
pub(super) struct DataFiles {
    pub root: PathBuf,
    pub list: Vec<DataFile>,
}

/// The files and pieces of a run that is not committed yet.
pub(super) struct SegmentWriter {
    dir: PathBuf,
    files: Vec<DataFile>,
    /// The index of the file that takes small pieces.
    shared: Option<u32>,
    /// The index of each committed file that stays in use.
    kept: BTreeMap<PathBuf, u32>,
    series: BTreeMap<SeriesKey, OpenSeries>,
}

struct OpenSeries {
    since_ms: Option<i64>,
    pieces: Vec<Piece>,
    /// That of the last piece.
    digest: Digest,
}

/// Reads a committed piece from its start, and fails at its end unless it is intact.
pub(super) struct SegmentReader<'a> {
    /// Whether to skip what is damaged instead of failing.
    pub salvages: bool,
    /// The first damage that it has skipped.
    pub damage: Option<ToolError>,
    file: &'a DataFile,
    piece: Piece,
    path: PathBuf,
    tp: &'a TopicPartition,
    from: Offset,
    /// The number of bytes that it has read, and the offset after them.
    position: u64,
    next_offset: i64,
    digest: Digest,
}

impl DataFiles {
    pub fn of(&self, piece: &Piece) -> &DataFile {
        &self.list[piece.file as usize]
    }

    /// Takes the files of a run, and returns its pieces with their new indexes.
    pub fn add(&mut self, run: &mut Run) -> Vec<(SeriesKey, SavedPieces)> {
        let first = self.list.len() as u32;
        self.list.append(&mut run.data);
        let mut all = Vec::new();
        for (topic, partitions) in std::mem::take(&mut run.pieces) {
            for mut saved in partitions {
                for piece in &mut saved.pieces {
                    piece.file += first;
                }
                let SavedPieces { partition, series, .. } = saved;
                all.push((SeriesKey { topic: topic.clone(), partition, series }, saved));
            }
        }
        all
    }

    /// The records before `from` are hidden.
    pub fn read<'a>(
        &'a self,
        tp: &'a TopicPartition,
        piece: &Piece,
        from: Offset,
    ) -> SegmentReader<'a> {
        let file = self.of(piece);
        SegmentReader {
            salvages: false,
            damage: None,
            file,
            piece: *piece,
            path: self.root.join(&file.path),
            tp,
            from: from.max(offset(file.start)),
            position: 0,
            next_offset: 0,
            digest: new_digest(),
        }
    }
}

impl SegmentWriter {
    /// Each new file in `dir` has its index as its name.
    pub fn new(dir: PathBuf) -> SegmentWriter {
        let (kept, series) = Default::default();
        SegmentWriter { dir, files: Vec::new(), shared: None, kept, series }
    }

    /// Adds batches whose records count from `start` on. Returns the number of those records.
    pub fn append(
        &mut self,
        (key, since_ms): (&SeriesKey, Option<i64>),
        start: i64,
        batches: &[BatchView<'_>],
    ) -> Result<u64, ToolError> {
        let (Some(first), Some(last)) = (batches.first(), batches.last()) else { return Ok(0) };
        let bytes_len: u64 = batches.iter().map(|batch| batch.bytes().len() as u64).sum();
        let base = first.header().base_offset;
        let is_cut = base < start;
        let is_small = bytes_len < OWN_FILE_BYTES_MIN && !is_cut;
        let previous = self.series.get(key).and_then(|series| series.pieces.last());
        let extended = previous.filter(|piece| !is_cut && self.can_extend(piece, is_small));
        let extended = extended.map(|piece| piece.file);
        let index = match extended {
            Some(index) => index,
            None if is_small => self.shared_file()?,
            None => self.new_file(DataFile { start: start.max(base), ..DataFile::default() })?,
        };

        let file = &mut self.files[index as usize];
        let position = file.bytes_len;
        write(&self.dir.join(index.to_string()), position, batches, !file.is_shared)?;
        file.bytes_len += bytes_len;
        let series = self.series.entry(key.clone()).or_insert_with(|| OpenSeries::new(since_ms));
        if extended.is_none() {
            series.digest = new_digest();
            let position = position as u32;
            series.pieces.push(Piece { file: index, position, ..Piece::default() });
        }
        let mut records_count = 0;
        for batch in batches {
            series.digest.update(batch.bytes());
            records_count += count_from(batch, start);
        }
        let piece = series.pieces.last_mut().expect("it was extended or added");
        piece.bytes_len += bytes_len as u32;
        piece.records_count += records_count;
        piece.end = last.header().last_offset().saturating_add(1);
        piece.checksum = series.digest.finalize() as u32;
        Ok(records_count.into())
    }

    /// Adds a piece that stays in its committed file.
    pub fn keep(&mut self, key: &SeriesKey, file: &DataFile, piece: Piece) {
        let next = self.files.len() as u32;
        let index = *self.kept.entry(file.path.clone()).or_insert(next);
        if index == next {
            self.files.push(file.clone());
        }
        let series = self.series.entry(key.clone()).or_insert_with(|| OpenSeries::new(None));
        series.pieces.push(Piece { file: index, ..piece });
    }

    /// Makes the next small piece start another file.
    pub fn end_shared_file(&mut self) {
        self.shared = None;
    }

    /// Moves the files and pieces to their run, and starts again without any.
    pub fn finish(&mut self, run: &mut Run) {
        let finished = std::mem::replace(self, SegmentWriter::new(self.dir.clone()));
        run.data = finished.files;
        for (SeriesKey { topic, partition, series }, open) in finished.series {
            let since_ms = open.since_ms.filter(|ms| *ms != run.since_ms);
            let saved = SavedPieces { partition, series, since_ms, pieces: open.pieces };
            run.pieces.entry(topic).or_default().push(saved);
        }
    }

    fn can_extend(&self, piece: &Piece, is_small: bool) -> bool {
        let file = &self.files[piece.file as usize];
        file.path.as_os_str().is_empty()
            && file.bytes_len == u64::from(piece.position) + u64::from(piece.bytes_len)
            && file.bytes_len < FILE_BYTES_MAX
            && piece.records_count < u32::MAX / 2
            && (is_small || !file.is_shared)
    }

    fn shared_file(&mut self) -> Result<u32, ToolError> {
        let has_room = |index: &u32| self.files[*index as usize].bytes_len < FILE_BYTES_MAX;
        if let Some(index) = self.shared.filter(has_room) {
            return Ok(index);
        }
        let index = self.new_file(DataFile { is_shared: true, ..DataFile::default() })?;
        self.shared = Some(index);
        Ok(index)
    }

    fn new_file(&mut self, file: DataFile) -> Result<u32, ToolError> {
        create_dirs(&self.dir)?;
        self.files.push(file);
        Ok(self.files.len() as u32 - 1)
    }
}

impl OpenSeries {
    fn new(since_ms: Option<i64>) -> OpenSeries {
        OpenSeries { since_ms, pieces: Vec::new(), digest: new_digest() }
    }
}

impl SegmentReader<'_> {
    /// Returns the next batches, as if they had been fetched.
    pub fn next(&mut self) -> Result<Option<Fetched>, ToolError> {
        let bytes_len = self.file.len_of(&self.piece);
        while self.position < bytes_len {
            match self.read_batches() {
                Ok(Some(fetched)) => return Ok(Some(fetched)),
                Ok(None) => {}
                Err(error) => {
                    self.on_damage(error)?;
                    self.position = bytes_len;
                }
            }
        }
        let is_intact = match &self.file.whole {
            Some(whole) => checksum_text(&self.digest) == whole.checksum,
            None => self.digest.finalize() as u32 == self.piece.checksum,
        };
        if !is_intact {
            self.on_damage(damaged(&self.path, "has a wrong checksum"))?;
        }
        Ok(None)
    }

    /// Returns `None` after it has skipped a damaged batch. Fails if it cannot find the next one.
    fn read_batches(&mut self) -> Result<Option<Fetched>, ToolError> {
        let mut bytes = self.read(READ_BYTES)?;
        let first = BatchHeader::read(&bytes).map_err(|error| self.invalid(&error))?;
        if first.total_len() > bytes.len() {
            bytes = self.read(first.total_len() as u64)?;
        }
        if first.total_len() > bytes.len() {
            return Err(self.invalid(&RecordError::Truncated));
        }

        let mut bytes_len = 0;
        for batch in split_batches(&bytes).map_while(Result::ok) {
            let header = batch.header();
            // A batch's own checksum leaves out its offset.
            let is_in_order =
                header.base_offset >= self.next_offset && header.last_offset() < self.piece.end;
            if !is_in_order || batch.check_crc().is_err() {
                break;
            }
            bytes_len += batch.bytes().len();
            self.next_offset = header.last_offset().saturating_add(1);
        }
        if bytes_len == 0 {
            self.on_damage(self.invalid(&"its checksum or offset is wrong"))?;
            self.position += first.total_len() as u64;
            return Ok(None);
        }
        bytes.truncate(bytes_len);
        self.digest.update(&bytes);
        self.position += bytes_len as u64;
        let offsets = self.from..offset(self.next_offset).max(self.from);
        Ok(Some(Fetched::of_batches(self.tp.clone(), bytes.into(), offsets)))
    }

    fn read(&self, bytes_max: u64) -> Result<Vec<u8>, ToolError> {
        let mut file = File::open(&self.path).map_err(file_error("read", &self.path))?;
        let bytes_len = bytes_max.min(self.file.len_of(&self.piece) - self.position);
        let mut bytes = Vec::with_capacity(usize::try_from(bytes_len).unwrap_or_default());
        file.seek(SeekFrom::Start(self.file_position()))
            .and_then(|_| file.take(bytes_len).read_to_end(&mut bytes))
            .map_err(file_error("read", &self.path))?;
        Ok(bytes)
    }

    fn on_damage(&mut self, error: ToolError) -> Result<(), ToolError> {
        if !self.salvages || !matches!(error.kind, ToolErrorKind::DamagedBackup) {
            return Err(error);
        }
        self.damage.get_or_insert(error);
        Ok(())
    }

    fn file_position(&self) -> u64 {
        u64::from(self.piece.position) + self.position
    }

    fn invalid(&self, reason: &dyn std::fmt::Display) -> ToolError {
        let position = self.file_position();
        damaged(&self.path, &format!("has an invalid batch at byte {position}: {reason}"))
    }
}

fn write(
    path: &Path,
    position: u64,
    batches: &[BatchView<'_>],
    writes_back: bool,
) -> Result<(), ToolError> {
    let mut slices = Vec::from_iter(batches.iter().map(|batch| IoSlice::new(batch.bytes())));
    let bytes_len = slices.iter().map(|slice| slice.len() as u64).sum();
    let mut write = || {
        let mut file = append_to(path)?;
        let mut rest = slices.as_mut_slice();
        while !rest.is_empty() {
            let written = file.write_vectored(rest)?;
            IoSlice::advance_slices(&mut rest, written);
        }
        if !writes_back {
            return Ok(());
        }
        // The disk works while the next records arrive.
        match start_write_back(&file, position, bytes_len) {
            Err(error) if is_unsupported(&error) => Ok(()),
            started => started,
        }
    };
    write().map_err(file_error("write", path))
}

/// Counts the records of a batch from an offset on.
fn count_from(batch: &BatchView<'_>, start: i64) -> u32 {
    let header = batch.header();
    if header.attributes.is_control() {
        return 0;
    }
    if header.base_offset < start
        && let Ok(unpacked) = batch.decompress(limits::UNCOMPRESSED_BYTES_MAX)
    {
        let records = unpacked.records().map_while(Result::ok);
        return records.filter(|record| unpacked.offset_of(record) >= start).count() as u32;
    }
    header.records_count.unsigned_abs()
}
