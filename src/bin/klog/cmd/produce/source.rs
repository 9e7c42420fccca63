//! Reads the input in large chunks, without delaying complete records when the input pauses.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, IsTerminal, Read, Seek};
use std::os::fd::AsFd;
use std::os::unix::fs::{FileTypeExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::rc::Rc;
use std::time::{Duration, Instant};

use klog::internal::records::input::InputDecoder;
use klog::internal::tools::{CancellationToken, Ready};
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::sys::termios::{LocalFlags, tcgetattr};

use crate::output::is_peer_closed;

/// The size of one read, small enough to still be in the L2 cache when it is parsed.
const READ_BYTES: usize = 128 << 10;
/// The initial size of the buffer. A record may be longer: the buffer grows to hold it.
const CHUNK_BYTES: usize = 1 << 20;
/// Reading a long record continues for this long per buffered chunk, or until the input pauses this
/// long, before it is parsed again.
const READ_AHEAD_TIME: Duration = Duration::from_millis(100);
/// A terminal in canonical mode keeps this many bytes of a line and silently drops the rest. See
/// termios(3).
pub const TERMINAL_LINE_BYTES_MAX: usize = 4095;

/// A file or stdin.
pub struct InputFile<'a> {
    file: Rc<File>,
    decoder: InputDecoder<'a>,
    /// True for pipes, terminals and other files that are not regular.
    may_block: bool,
    is_stdin: bool,
    /// Cached, because `isatty` fails after the terminal hangs up.
    is_terminal: bool,
    /// The total bytes read.
    read_len: u64,
    /// The positions of the line ends that the terminal may have truncated.
    truncated_lines: BTreeSet<u64>,
    length: Option<u64>,
    shutdown: &'a CancellationToken,
    buffer: Vec<u8>,
    /// `buffer[from..to]` has been read but not consumed.
    from: usize,
    to: usize,
    /// See [`InputFile::read_whole_chunks`].
    reads_whole_chunks: bool,
    /// An error that followed some input, and is returned after that input is parsed.
    error: Option<io::Error>,
}

/// The result of [`InputFile::fill`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FillResult {
    /// More input may follow.
    More,
    End,
    /// A shutdown was requested, or the terminal hung up.
    Interrupted,
}

/// Fails with `WouldBlock` instead of waiting. `O_NONBLOCK` is not an option, because other
/// processes may share stdin.
struct PolledFile<'a> {
    file: Rc<File>,
    may_block: bool,
    /// macOS reports the end of a named pipe only once, so waiting for it again would hang.
    has_ended: bool,
    shutdown: &'a CancellationToken,
}

impl Read for PolledFile<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.has_ended {
            return Ok(0);
        }
        if self.may_block
            && self.shutdown.wait_for(Some(self.file.as_fd()), Some(0))? != Ready::Input
        {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        let count = (&*self.file).read(buffer)?;
        self.has_ended = self.may_block && count == 0 && !buffer.is_empty();
        Ok(count)
    }
}

impl<'a> InputFile<'a> {
    /// Opens stdin. Text is decompressed and transcoded if necessary.
    pub fn stdin(is_text: bool, shutdown: &'a CancellationToken) -> io::Result<InputFile<'a>> {
        if io::stdin().is_terminal() {
            // Without a prompt, the command would appear to hang.
            let _ = std::io::Write::write_all(
                &mut io::stderr(),
                b"klog: enter one record per line; press Ctrl-D to finish\n",
            );
        }
        Ok(InputFile {
            is_stdin: true,
            ..InputFile::new(
                File::from(io::stdin().as_fd().try_clone_to_owned()?),
                is_text,
                shutdown,
            )
        })
    }

    pub fn file(
        path: &Path,
        is_text: bool,
        shutdown: &'a CancellationToken,
    ) -> io::Result<InputFile<'a>> {
        if !path.metadata()?.file_type().is_fifo() {
            return Ok(InputFile::new(File::open(path)?, is_text, shutdown));
        }
        // A blocking open of a named pipe waits for a writer and ignores shutdown requests.
        let file = File::options().read(true).custom_flags(OFlag::O_NONBLOCK.bits()).open(path)?;
        fcntl(&file, FcntlArg::F_SETFL(OFlag::empty()))?;
        Ok(InputFile::new(file, is_text, shutdown))
    }

    fn new(file: File, is_text: bool, shutdown: &'a CancellationToken) -> InputFile<'a> {
        let regular = file.metadata().ok().filter(|metadata| metadata.is_file());
        let length = regular.as_ref().map(|metadata| metadata.len());
        let is_terminal = file.is_terminal();
        let may_block = regular.is_none();
        let file = Rc::new(file);
        InputFile {
            decoder: InputDecoder::new(
                Box::new(PolledFile {
                    file: Rc::clone(&file),
                    may_block,
                    has_ended: false,
                    shutdown,
                }),
                is_text && !is_terminal,
            ),
            is_terminal,
            file,
            may_block,
            is_stdin: false,
            read_len: 0,
            truncated_lines: BTreeSet::new(),
            length,
            shutdown,
            buffer: vec![0; CHUNK_BYTES],
            from: 0,
            to: 0,
            reads_whole_chunks: false,
            error: None,
        }
    }

    /// Makes [`InputFile::fill`] read all input that is ready, up to a chunk, so that there is work
    /// for several threads.
    pub fn read_whole_chunks(&mut self) {
        self.reads_whole_chunks = !self.is_terminal;
    }

    /// Converts the text from `encoding`. Call it before the first read.
    pub fn set_encoding(&mut self, encoding: &'static encoding_rs::Encoding) {
        self.decoder.set_text_encoding(encoding);
    }

    pub fn is_terminal(&self) -> bool {
        self.is_terminal
    }

    /// Returns whether the bytes are the records of an Avro container file, as JSON lines.
    pub fn is_avro(&self) -> bool {
        self.decoder.is_avro()
    }

    /// Returns whether the terminal may have truncated a line within the `len` bytes at position
    /// `start`.
    pub fn is_truncated_within(&self, start: u64, len: usize) -> bool {
        self.is_terminal && self.truncated_lines.range(start..start + len as u64).next().is_some()
    }

    /// Returns the size of a regular file.
    pub fn length(&self) -> Option<u64> {
        self.length
    }

    /// Converts a count of consumed bytes to a position that is comparable with [`InputFile::length`].
    pub fn position(&self, consumed: u64) -> u64 {
        if self.decoder.is_transforming() {
            (&*self.file).stream_position().unwrap_or(consumed)
        } else {
            consumed
        }
    }

    pub fn shutdown(&self) -> &'a CancellationToken {
        self.shutdown
    }

    /// Returns the bytes that are read but not consumed.
    pub fn bytes(&self) -> &[u8] {
        &self.buffer[self.from..self.to]
    }

    /// Discards the first `count` bytes.
    pub fn consume(&mut self, count: usize) {
        self.from += count;
        assert!(self.from <= self.to);
    }

    /// Returns whether input remained when a signal arrived.
    ///
    /// A named pipe that has not ended always has more. Stdin may be endless, as with `tail -f`, so
    /// it has more only if data is ready.
    pub fn has_more(&self) -> bool {
        match self.length {
            _ if self.decoder.is_transforming() => true,
            // The file's size may have changed since it was opened.
            Some(initial_len) => {
                let length = self.file.metadata().map_or(initial_len, |metadata| metadata.len());
                (&*self.file).stream_position().map_or(true, |position| position < length)
            }
            None => {
                !self.is_stdin
                    || rustix::io::ioctl_fionread(&self.file).is_ok_and(|bytes| bytes > 0)
            }
        }
    }

    /// Reads more input. Fewer than `bytes_max` unconsumed bytes must be buffered, and the buffer
    /// grows to at most that.
    ///
    /// Calls `on_wait` before it blocks, and returns without new bytes after `wait_ms`.
    pub fn fill(
        &mut self,
        bytes_max: usize,
        wait_ms: Option<u64>,
        on_wait: impl FnOnce(),
    ) -> io::Result<FillResult> {
        if let Some(error) = self.error.take() {
            return Err(error);
        }
        self.reserve(bytes_max);
        let is_long = self.to >= CHUNK_BYTES;
        let mut filled = self.fill_once(wait_ms, on_wait)?;

        while self.reads_whole_chunks && filled == FillResult::More && self.to < CHUNK_BYTES {
            match self.read() {
                Ok(Some(next)) => filled = next,
                Ok(None) => break,
                Err(error) => {
                    self.error = Some(error);
                    break;
                }
            }
        }

        // The parser rescans an incomplete record from its start, and a pipe yields 64 KiB per
        // read. Parsing a long record after every read would take quadratic time.
        if !is_long {
            return Ok(filled);
        }
        let started = Instant::now();
        while filled == FillResult::More
            && self.to < self.buffer.len()
            && let Some(remaining) =
                (READ_AHEAD_TIME * (self.to / CHUNK_BYTES) as u32).checked_sub(started.elapsed())
        {
            match self.read()? {
                Some(next) => filled = next,
                None => {
                    let wait_ms = u64::try_from(remaining.min(READ_AHEAD_TIME).as_millis()).ok();
                    let ready = self.shutdown.wait_for(Some(self.file.as_fd()), wait_ms)?;
                    if ready != Ready::Input {
                        break;
                    }
                }
            }
        }
        Ok(filled)
    }

    fn fill_once(
        &mut self,
        wait_ms: Option<u64>,
        on_wait: impl FnOnce(),
    ) -> io::Result<FillResult> {
        if self.shutdown.is_cancelled() {
            return Ok(FillResult::Interrupted);
        }
        if let Some(filled) = self.read()? {
            return Ok(filled);
        }
        on_wait();
        self.shutdown.wait_for(Some(self.file.as_fd()), wait_ms)?;
        if self.shutdown.is_cancelled() {
            Ok(FillResult::Interrupted)
        } else {
            Ok(self.read()?.unwrap_or(FillResult::More))
        }
    }

    /// Returns `None` if no input is ready.
    fn read(&mut self) -> io::Result<Option<FillResult>> {
        // An incomplete record is parsed again after each read, so reads grow with it.
        let end = self.buffer.len().min(READ_BYTES + 4 * self.to);
        loop {
            match self.decoder.read(&mut self.buffer[self.to..end]) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(None),
                // Ctrl-C also kills the writer of the pipe, possibly in the middle of a record.
                Ok(0) | Err(_) if self.may_block && self.shutdown.is_cancelled() => {
                    return Ok(Some(FillResult::Interrupted));
                }
                // The terminal hung up, and the shell's SIGHUP has not arrived yet. This is not
                // Ctrl-D.
                Ok(0) if self.is_terminal && is_peer_closed(&self.file) => {
                    return Ok(Some(FillResult::Interrupted));
                }
                Ok(0) => return Ok(Some(FillResult::End)),
                Ok(count) => {
                    let read = &self.buffer[self.to..self.to + count];
                    let is_canonical = || {
                        tcgetattr(&self.file)
                            .is_ok_and(|modes| modes.local_flags.contains(LocalFlags::ICANON))
                    };
                    self.read_len += count as u64;
                    if self.is_terminal
                        && read.strip_suffix(b"\n").unwrap_or(read).len() >= TERMINAL_LINE_BYTES_MAX
                        && is_canonical()
                    {
                        self.truncated_lines.insert(self.read_len - 1);
                    }
                    self.to += count;
                    return Ok(Some(FillResult::More));
                }
                Err(error)
                    if error.kind() == io::ErrorKind::Interrupted
                        && !self.shutdown.is_cancelled() => {}
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {
                    return Ok(Some(FillResult::Interrupted));
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Moves the unconsumed bytes to the front, and doubles the buffer if they fill it.
    fn reserve(&mut self, bytes_max: usize) {
        self.buffer.copy_within(self.from..self.to, 0);
        self.to -= self.from;
        self.from = 0;
        if self.to == self.buffer.len() {
            let wanted = (self.to * 2).min(bytes_max).max(CHUNK_BYTES);
            self.buffer.reserve_exact(wanted - self.to);
            self.buffer.resize(wanted, 0);
        }
    }
}
