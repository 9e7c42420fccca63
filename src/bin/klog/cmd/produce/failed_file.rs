//! Writes the `--failed` file.
//!
//! The file from a previous run may be this run's input, through a pipe. It is therefore kept until
//! the input has been read completely.

use std::fs::{self, File, Metadata};
use std::io::{self, BufRead as _, BufReader, BufWriter, Write as _};
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use klog::internal::records::input::Framing;
use nix::libc::PIPE_BUF;

use super::options::Input;
use crate::output::{is_peer_closed, stream_metadata};

/// The maximum length of a symlink chain on Linux.
const LINKS_MAX: usize = 40;

/// The file that receives the records that were not stored.
pub struct FailedFile {
    path: PathBuf,
    file: BufWriter<File>,
    previous: PreviousFile,
    input: Input,
    /// Whether the process that pipes the input was still running when the previous file was
    /// renamed. It may then have missed that file, as in `cat new failed`.
    may_be_unread: bool,
    /// The first write error.
    error: Option<io::Error>,
}

/// The state of the content from a previous run.
enum PreviousFile {
    Nothing,
    /// It is still under the original name.
    InPlace,
    Renamed(PathBuf),
}

/// How much of the input a run has read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InputProgress {
    Nothing,
    /// A signal or an error ended the run.
    Partial,
    /// All of it, with this number of records.
    Complete(u64),
}

impl FailedFile {
    /// Opens the file, so that an invalid path fails before any input is read.
    pub fn open(path: &Path, input: &Input) -> io::Result<FailedFile> {
        let old =
            resolve_links(path).and_then(|target| Some((target.symlink_metadata().ok()?, target)));
        let old = old.filter(|(metadata, _)| metadata.is_file() && metadata.len() > 0);
        // Open the path as given, so that the kernel's protection against other users' symlinks in
        // shared directories applies.
        let file = File::options().write(true).create(true).truncate(old.is_none()).open(path)?;
        let opened = file.metadata()?;
        if old.as_ref().is_some_and(|(metadata, _)| {
            (metadata.dev(), metadata.ino()) != (opened.dev(), opened.ino())
        }) {
            return Err(io::Error::other("the file was replaced while it was being opened"));
        }

        let is_old = old.is_some();
        let path = old.as_ref().map_or(path, |(_, target)| target);
        // The file may be the stdout pipe, where only writes up to `PIPE_BUF` are atomic.
        let file = BufWriter::with_capacity(PIPE_BUF, file);
        let previous = if is_old { PreviousFile::InPlace } else { PreviousFile::Nothing };
        Ok(FailedFile {
            path: path.to_owned(),
            file,
            previous,
            input: input.clone(),
            may_be_unread: false,
            error: None,
        })
    }

    /// Opens the file and keeps its content.
    pub fn open_to_append(path: &Path) -> io::Result<FailedFile> {
        let file = File::options().append(true).create(true).open(path)?;
        Ok(FailedFile {
            path: path.to_owned(),
            file: BufWriter::with_capacity(PIPE_BUF, file),
            previous: PreviousFile::Nothing,
            input: Input::Files(Vec::new()),
            may_be_unread: false,
            error: None,
        })
    }

    /// Appends lines, and waits until a regular file has them on disk.
    pub fn append_durably(&mut self, lines: &[u8]) -> io::Result<()> {
        let file = self.file.get_mut();
        file.write_all(lines)?;
        if file.metadata()?.is_file() { file.sync_data() } else { Ok(()) }
    }

    pub fn append(&mut self, line: &[u8]) {
        self.may_be_unread |=
            matches!(self.previous, PreviousFile::InPlace) && is_piped(&self.input, true);
        self.try_step(|failed| {
            failed.rotate()?;
            failed.file.write_all(line)
        });
    }

    /// Writes the buffered lines, because the process may be killed at any time.
    pub fn flush(&mut self) {
        self.try_step(|failed| failed.file.flush());
    }

    /// Flushes the file. Returns the new path of the previous content if that is kept.
    pub fn finish(mut self, progress: InputProgress) -> io::Result<Option<PathBuf>> {
        if progress != InputProgress::Nothing {
            self.try_step(FailedFile::rotate);
        }
        self.flush();
        // A pipe from a failed filter ends like any other, so also compare the record count with
        // the previous file.
        let is_read = |backup: &Path| match progress {
            InputProgress::Complete(records) => {
                !(self.may_be_unread
                    || (is_piped(&self.input, false) && has_more_lines(backup, records)))
            }
            InputProgress::Nothing | InputProgress::Partial => false,
        };
        match (self.error, self.previous) {
            (Some(error), _) => Err(error),
            (None, PreviousFile::Renamed(backup)) if is_read(&backup) => {
                fs::remove_file(backup).map(|()| None)
            }
            (None, PreviousFile::Renamed(backup)) => Ok(Some(backup)),
            (None, PreviousFile::Nothing | PreviousFile::InPlace) => Ok(None),
        }
    }

    fn try_step(&mut self, step: impl FnOnce(&mut FailedFile) -> io::Result<()>) {
        if let Err(error) = step(self) {
            self.error.get_or_insert(error);
        }
    }

    /// Moves the previous content aside and creates a new file, so that a process reading the old
    /// file still gets all of it. If the directory is not writable, the file is truncated instead.
    fn rotate(&mut self) -> io::Result<()> {
        if !matches!(self.previous, PreviousFile::InPlace) {
            return Ok(());
        }
        let mode = self.path.metadata().map_or(0o600, |old| old.mode());
        let names = std::iter::once("before".to_owned())
            .chain((2..).map(|number: u64| format!("before{number}")));
        let free = names
            .map(|name| self.path.with_added_extension(name))
            .find(|backup| backup.symlink_metadata().is_err());

        let mut backup = None;
        if let Some(free) = free {
            let renamed = fs::rename(&self.path, &free);
            if renamed.is_ok() {
                backup = Some(free);
            }
        }
        if backup.is_none() {
            let _ = fs::remove_file(&self.path);
        }

        let file =
            File::options().write(true).create(true).truncate(true).mode(mode).open(&self.path);
        // If the new file cannot be created, restore the old name. The next line tries again.
        if file.is_err()
            && let Some(backup) = &backup
        {
            let _ = fs::rename(backup, &self.path);
        }
        self.file = BufWriter::new(file?);
        self.previous = backup.map_or(PreviousFile::Nothing, PreviousFile::Renamed);
        Ok(())
    }
}

/// Follows symlinks to the file. Returns `None` for a link to a descriptor, such as `/dev/stdout`,
/// because another process holds that file open.
fn resolve_links(path: &Path) -> Option<PathBuf> {
    let next = |link: &PathBuf| Some(link.with_file_name(fs::read_link(link).ok()?));
    let hops: Vec<PathBuf> =
        std::iter::successors(Some(path.to_owned()), next).take(LINKS_MAX).collect();
    let is_descriptor = |hop: &PathBuf| {
        hop.parent()
            .and_then(|dir| dir.canonicalize().ok())
            .is_some_and(|dir| klog::internal::os::sys::is_per_process(&dir))
    };
    if hops.iter().any(is_descriptor) {
        return None;
    }
    hops.last().cloned()
}

/// Returns true if the file has more than `count` lines, or cannot be opened.
fn has_more_lines(path: &Path, count: u64) -> bool {
    File::open(path).map_or(true, |file| {
        BufReader::new(file)
            .split(b'\n')
            .nth(usize::try_from(count).unwrap_or(usize::MAX))
            .is_some()
    })
}

/// Returns whether an input is a pipe or socket. With `only_open`, stdin counts only while its
/// writer is still connected.
fn is_piped(input: &Input, only_open: bool) -> bool {
    let is_pipe = |metadata: io::Result<Metadata>| {
        metadata.is_ok_and(|metadata| {
            metadata.file_type().is_fifo() || metadata.file_type().is_socket()
        })
    };
    let stdin =
        || is_pipe(stream_metadata(&io::stdin())) && !(only_open && is_peer_closed(&io::stdin()));
    match input {
        Input::Stdin => stdin(),
        Input::Files(files) => files
            .iter()
            .any(|path| if path.as_os_str() == "-" { stdin() } else { is_pipe(path.metadata()) }),
    }
}

/// Returns the text of a rejected record. A CSV row includes the line breaks before it.
pub(super) fn without_leading_line_breaks<'i>(framing: &Framing, input: &'i [u8]) -> &'i [u8] {
    if !framing.is_text() {
        return input;
    }
    let start = input.iter().take_while(|byte| b"\r\n".contains(byte)).count();
    &input[start..]
}
