//! Reads a plain or compressed file at any position.

use std::fs::{File, Metadata};
use std::io::{self, ErrorKind, Read, Seek as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use flate2::read::MultiGzDecoder;
use serde::{Deserialize, Serialize};

use crate::os::sys::{descriptor_limit, has_writer};
use crate::records::input::InputDecoder;

/// The length of the head of a file, and of the window before a position. It is part of the stored
/// format.
pub(super) const WINDOW_BYTES: usize = 4096;
/// The descriptors that are left for connections and directories.
const SPARE_DESCRIPTORS: u64 = 256;

/// Identifies a file under any name. The birth time tells a reused inode apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct FileId {
    pub inode: u64,
    pub born_ns: Option<i64>,
    /// Set only without a birth time, because a reboot can renumber devices.
    pub device: Option<u64>,
}

impl FileId {
    pub fn of(metadata: &Metadata) -> FileId {
        let born_ns = metadata.created().ok().map(epoch_ns).filter(|born_ns| *born_ns > 0);
        let device = born_ns.is_none().then_some(metadata.dev());
        FileId { inode: metadata.ino(), born_ns, device }
    }
}

/// The metadata that a write changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Stamp {
    pub bytes: u64,
    pub modified_ns: i64,
}

impl Stamp {
    pub fn of(metadata: &Metadata) -> Stamp {
        Stamp { bytes: metadata.len(), modified_ns: metadata.modified().map_or(0, epoch_ns) }
    }
}

/// An open file. Positions count decompressed bytes.
pub(super) struct Content {
    /// `None` if descriptors are scarce. Each use then opens the file by its path, and fails with
    /// [`ErrorKind::NotFound`] if it was renamed.
    held: Option<Rc<File>>,
    pub path: PathBuf,
    id: FileId,
    /// The stamp up to which the file is known to be on its disk.
    synced: Option<Stamp>,
    codec: Option<Codec>,
    decoding: Option<Decoding>,
    /// The decompressed size, once it is known.
    decoded_size: Option<u64>,
}

#[derive(Clone, Copy)]
enum Codec {
    Gzip,
    Zstd,
}

/// A decoder, with its output since the start of the previous read.
struct Decoding {
    decoder: Box<dyn Read>,
    start: u64,
    bytes: Vec<u8>,
}

impl Content {
    /// Returns `None` if `path` no longer names the file `id`. Fails with
    /// [`ErrorKind::InvalidData`] for a format that has no lines.
    pub fn open(path: &Path, id: FileId) -> io::Result<Option<Content>> {
        let file = match open_as(path, id) {
            Err(error) if is_moved(&error) => return Ok(None),
            opened => opened?,
        };
        // A new descriptor has the lowest free number.
        let count = u64::from(file.as_raw_fd().unsigned_abs());
        let is_scarce = descriptor_limit()
            .is_some_and(|limit| count + SPARE_DESCRIPTORS.min(limit / 2) >= limit);
        let mut content = Content {
            held: Some(file),
            path: path.to_owned(),
            id,
            synced: None,
            codec: None,
            decoding: None,
            decoded_size: None,
        };
        content.codec = match content.head()?[..] {
            [0x1f, 0x8b, 0x08, ..] => Some(Codec::Gzip),
            [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50, 0x2a, 0x4d, 0x18, ..] => Some(Codec::Zstd),
            _ => None,
        };
        content.held.take_if(|_| is_scarce);
        Ok(Some(content))
    }

    /// Returns whether the file stays open, so that it outlasts a rename or a deletion.
    pub fn is_held(&self) -> bool {
        self.held.is_some()
    }

    fn file(&self) -> io::Result<Rc<File>> {
        self.held.clone().map_or_else(|| open_as(&self.path, self.id), Ok)
    }

    /// Makes the file durable as of `stamp`, unless it is known to be.
    pub fn sync(&mut self, stamp: Stamp) -> io::Result<()> {
        if self.synced.replace(stamp) == Some(stamp) {
            return Ok(());
        }
        self.file()?.sync_data()
    }

    /// See [`has_writer`].
    pub fn has_writer(&self) -> Option<bool> {
        has_writer(&*self.file().ok()?)
    }

    /// Fails if the content is another archive, or text in which a byte does not end a line.
    pub fn require_lines(&mut self) -> io::Result<()> {
        let head = self.head()?;
        if InputDecoder::is_plain(&head) {
            return Ok(());
        }
        let reason = "only UTF-8 text can be followed, which may be compressed with gzip or zstd";
        Err(io::Error::new(ErrorKind::InvalidData, reason))
    }

    pub fn is_compressed(&self) -> bool {
        self.codec.is_some()
    }

    pub fn stamp(&self) -> io::Result<Stamp> {
        Ok(Stamp::of(&self.file()?.metadata()?))
    }

    pub fn is_deleted(&self) -> bool {
        self.file().and_then(|file| file.metadata()).is_ok_and(|metadata| metadata.nlink() == 0)
    }

    /// Returns when the file was deleted, unless it was written since.
    pub fn deleted_ns(&self) -> Option<i64> {
        let metadata = self.file().ok()?.metadata().ok()?;
        let changed_ns = metadata.ctime().checked_mul(1_000_000_000)?;
        let changed_ns = changed_ns.checked_add(metadata.ctime_nsec())?;
        let is_last_change = changed_ns > Stamp::of(&metadata).modified_ns;
        (metadata.nlink() == 0 && is_last_change).then_some(changed_ns)
    }

    /// Returns the length of the content. Fails for compressed data that is incomplete.
    pub fn size(&mut self) -> io::Result<u64> {
        let Some(codec) = self.codec else { return Ok(self.stamp()?.bytes) };
        if let Some(size) = self.decoded_size {
            return Ok(size);
        }
        // All decoders share the file's offset.
        self.decoding = None;
        let size = io::copy(&mut self.decoder(codec)?, &mut io::sink())?;
        self.decoded_size = Some(size);
        Ok(size)
    }

    /// Returns up to [`WINDOW_BYTES`] from the start.
    pub fn head(&mut self) -> io::Result<Vec<u8>> {
        let mut head = Vec::new();
        self.read(0, WINDOW_BYTES, &mut head)?;
        Ok(head)
    }

    /// Returns up to [`WINDOW_BYTES`] that end at `end`, or `None` if the content is shorter.
    pub fn window(&mut self, end: u64) -> io::Result<Option<Vec<u8>>> {
        let len = window_len(end);
        let mut window = Vec::new();
        self.read(end - len as u64, len, &mut window)?;
        Ok((window.len() == len).then_some(window))
    }

    /// Replaces `buffer` with `len` bytes from `start`, or fewer at the end.
    pub fn read(&mut self, start: u64, len: usize, buffer: &mut Vec<u8>) -> io::Result<()> {
        if let Some(codec) = self.codec {
            return self.decode(codec, start, len, buffer);
        }
        let file = self.file()?;
        buffer.resize(len, 0);
        let mut filled = 0;
        while filled < len {
            match file.read_at(&mut buffer[filled..], start + filled as u64)? {
                0 => break,
                count => filled += count,
            }
        }
        buffer.truncate(filled);
        Ok(())
    }

    /// Frees the memory of the decoder.
    pub fn stop_decoding(&mut self) {
        self.decoding = None;
    }

    fn decode(
        &mut self,
        codec: Codec,
        start: u64,
        len: usize,
        buffer: &mut Vec<u8>,
    ) -> io::Result<()> {
        let mut decoding = match self.decoding.take() {
            Some(decoding) if decoding.start <= start => decoding,
            _ => Decoding { decoder: self.decoder(codec)?, start: 0, bytes: Vec::new() },
        };
        let skipped = start - decoding.start;
        let Decoding { decoder, bytes, .. } = &mut decoding;
        let buffered = skipped.min(bytes.len() as u64);
        bytes.drain(..buffered as usize);
        io::copy(&mut decoder.by_ref().take(skipped - buffered), &mut io::sink())?;
        decoder.by_ref().take(len.saturating_sub(bytes.len()) as u64).read_to_end(bytes)?;

        buffer.clear();
        buffer.extend_from_slice(&bytes[..len.min(bytes.len())]);
        self.decoding = Some(Decoding { start, ..decoding });
        Ok(())
    }

    fn decoder(&self, codec: Codec) -> io::Result<Box<dyn Read>> {
        let mut file = self.file()?.try_clone()?;
        file.rewind()?;
        Ok(match codec {
            Codec::Gzip => Box::new(MultiGzDecoder::new(file)),
            Codec::Zstd => Box::new(zstd::Decoder::new(file)?),
        })
    }
}

fn open_as(path: &Path, id: FileId) -> io::Result<Rc<File>> {
    let file = File::open(path)?;
    if FileId::of(&file.metadata()?) != id {
        return Err(ErrorKind::NotFound.into());
    }
    Ok(Rc::new(file))
}

/// Returns whether a file was renamed or deleted since it was listed.
pub(super) fn is_moved(error: &io::Error) -> bool {
    error.kind() == ErrorKind::NotFound
}

/// Returns the length of the window that ends at `end`.
pub(super) fn window_len(end: u64) -> usize {
    end.min(WINDOW_BYTES as u64) as usize
}

pub(super) fn now_ns() -> i64 {
    epoch_ns(SystemTime::now())
}

/// Returns the time since `time_ns`, which is zero if that is in the future.
pub(super) fn age(time_ns: i64) -> Duration {
    Duration::from_nanos(now_ns().saturating_sub(time_ns).max(0).cast_unsigned())
}

fn epoch_ns(time: SystemTime) -> i64 {
    let since_epoch = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since_epoch.as_nanos()).unwrap_or(i64::MAX)
}
