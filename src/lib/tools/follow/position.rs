//! The stored format of a file's position. Every later release must read it.

use std::io;

use crc_fast::crc32_iscsi as crc32c;
use memchr::memchr_iter;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::container::SentLines;
use super::content::{Content, FileId, Stamp, WINDOW_BYTES};
use crate::records::{ToolError, ToolErrorKind};

const VERSION: u32 = 1;
/// The key of [`FirstRun`].
pub(super) const FIRST_RUN_KEY: &str = "follow";
/// The key of a [`Position`] is this and a number, which orders files from old to new.
pub(super) const FILE_PREFIX: &str = "file:";

/// When the first run started. A file that was rotated earlier is read only if a pattern matches.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct FirstRun {
    pub started_ns: i64,
    /// `None` belongs to the topic of the next run.
    pub topic: Option<Destination>,
}

/// The topic that positions belong to.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Destination {
    pub name: String,
    /// `None` if the brokers have no topic ids.
    pub id: Option<String>,
}

/// How much of one generation of a log was read. It moves with the content, from file to file.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Position {
    /// The name that a pattern matched while the content was written.
    pub name: String,
    /// That name without symbolic links.
    pub origin: String,
    /// Where the content is now.
    pub path: String,
    pub id: FileId,
    /// The file's metadata when it last held this content.
    pub stamp: Stamp,
    /// The length of the content at that time.
    pub size: u64,
    /// The number of lines before the offset.
    pub lines: u64,
    pub fingerprint: Fingerprint,
    pub state: State,
    /// The names of the columns, if the content is a table.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub columns: Vec<String>,
    /// How far each stream of a container's log was sent, which can be past the offset.
    #[serde(default, skip_serializing_if = "SentLines::is_empty")]
    pub sent: SentLines,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum State {
    Followed,
    /// The file repeats the start of another, so it is not read.
    Copy,
    /// The file is missing. It may return, as when its file system is mounted again.
    Gone {
        since_ns: i64,
    },
}

/// An offset, with the CRC-32C checksums that recognise the content that it belongs to.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Fingerprint {
    pub offset: u64,
    /// Covers the window before the offset.
    window_crc: u32,
    /// How much of the head was seen, which can be more than the offset.
    head_bytes: usize,
    head_crc: u32,
    /// Cover the first 1, 2… 16, 32, 64… lines of the head, to recognise a copy that is shorter.
    line_crcs: Vec<u32>,
}

impl Fingerprint {
    /// Extends the head, given bytes from the start of the content.
    pub fn see(&mut self, start: &[u8]) {
        let mut head = &start[..start.len().min(WINDOW_BYTES)];
        // A program that allocates its file in advance overwrites the zeros after its last line.
        if let Some(last) = head.iter().rposition(|byte| *byte != 0) {
            head = &head[..=last];
        }
        if head.len() > self.head_bytes {
            self.head_bytes = head.len();
            self.head_crc = crc32c(head);
            self.line_crcs = line_crcs(head);
        }
    }

    /// Sets the offset, given at least a window of the bytes before it.
    pub fn seek(&mut self, offset: u64, before: &[u8]) {
        self.offset = offset;
        self.window_crc = crc32c(&before[before.len().saturating_sub(WINDOW_BYTES)..]);
    }

    pub fn rewind(&mut self) {
        self.seek(0, &[]);
    }

    /// Returns the length of the shortest content that can match.
    pub fn size_min(&self) -> u64 {
        self.offset.max(self.head_bytes as u64)
    }

    /// Returns whether nothing in `head` contradicts this fingerprint.
    pub fn allows(&self, head: &[u8]) -> bool {
        match head.get(..self.head_bytes) {
            Some(seen) => crc32c(seen) == self.head_crc,
            None => self.line_crcs.starts_with(&line_crcs(head)),
        }
    }

    /// Returns whether `content` has all that was seen.
    pub fn matches(&self, content: &mut Content) -> io::Result<bool> {
        let head = content.head()?;
        Ok(head.len() >= self.head_bytes && self.allows(&head) && self.matches_window(content)?)
    }

    /// Returns whether `content` has only the start of what was seen, and at least a line of it.
    pub fn matches_start(&self, content: &mut Content) -> io::Result<bool> {
        let head = content.head()?;
        if !self.allows(&head) || (head.len() < self.head_bytes && !head.contains(&b'\n')) {
            return Ok(false);
        }
        let size = content.size()?;
        Ok(size < self.size_min() && (size < self.offset || self.matches_window(content)?))
    }

    fn matches_window(&self, content: &mut Content) -> io::Result<bool> {
        let window = content.window(self.offset)?;
        Ok(window.is_some_and(|window| crc32c(&window) == self.window_crc))
    }
}

fn line_crcs(head: &[u8]) -> Vec<u32> {
    let ends = memchr_iter(b'\n', head).zip(1_u32..);
    let marks = ends.filter(|(_, count)| *count <= 16 || count.is_power_of_two());
    marks.map(|(at, _)| crc32c(&head[..=at])).collect()
}

/// Returns a value as a JSON object that also has the version of the format.
pub(super) fn encode(value: &impl Serialize) -> String {
    let mut object = serde_json::to_value(value).expect("all keys are strings");
    object["version"] = VERSION.into();
    object.to_string()
}

pub(super) fn decode<T: DeserializeOwned>(key: &str, text: &str) -> Result<T, ToolError> {
    #[derive(Deserialize)]
    struct Versioned {
        version: u32,
    }
    let invalid = |error: serde_json::Error| {
        let message = format!("the stored position '{key}' is invalid: {error}");
        ToolError::new(ToolErrorKind::StateTopic, message)
    };
    let Versioned { version } = serde_json::from_str(text).map_err(invalid)?;
    if version != VERSION {
        let message = format!("the stored position '{key}' has the unknown format {version}");
        let error = ToolError::new(ToolErrorKind::StateTopic, message);
        return Err(error.hint("a later release has written it; use that release"));
    }
    serde_json::from_str(text).map_err(invalid)
}
