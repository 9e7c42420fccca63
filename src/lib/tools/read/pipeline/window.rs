//! The windowed keys of Kafka Streams: an inner key, followed by big-endian times.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::records::jsonl;

/// The last millisecond of the year 9999. Text and most other layouts read as a later time.
const TIME_MAX_MS: i64 = 253_402_300_799_999;
const WINDOWS: [Window; 3] = [Window::Time, Window::Session, Window::Store];

/// The layout of the bytes after the inner key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Window {
    /// The start, as `TimeWindowedSerializer` writes it. The size is not stored.
    Time,
    /// The end and then the start, as in `SessionWindowedSerializer` and a session store's changelog.
    Session,
    /// The start and a 32-bit sequence number, as in a window store's changelog.
    Store,
}

/// The times of one key, in milliseconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Times {
    Time { start: i64 },
    Session { start: i64, end: i64 },
    Store { start: i64, sequence: i32 },
}

/// The inner key of an edited windowed key.
pub(super) enum EditedKey<'a> {
    Json(&'a str),
    Bytes(Vec<u8>),
}

/// The JSON that [`Times::write`] writes.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WindowedKey<'a> {
    #[serde(borrow)]
    key: Option<&'a RawValue>,
    key_b64: Option<String>,
    start: i64,
    end: Option<i64>,
    sequence: Option<i32>,
}

impl Window {
    /// Parses `NAME` or `NAME:INNER`, and also returns the deserializer of the inner key.
    pub fn parse(text: &str) -> Option<(Window, Option<&str>)> {
        let (name, inner) = match text.split_once(':') {
            Some((name, inner)) => (name, Some(inner)),
            None => (text, None),
        };
        let window = WINDOWS.into_iter().find(|window| window.name() == name)?;
        Some((window, inner))
    }

    /// Returns the inner key, or `None` if `stored` does not end with such a window.
    pub fn inner_key(self, stored: &[u8]) -> Option<&[u8]> {
        self.split(stored).map(|(inner, _)| inner)
    }

    pub(super) fn split(self, stored: &[u8]) -> Option<(&[u8], Times)> {
        let (inner, times) = match self {
            Window::Time => {
                let (inner, start) = split_time(stored)?;
                (inner, Times::Time { start })
            }
            Window::Session => {
                let (rest, start) = split_time(stored)?;
                let (inner, end) = split_time(rest)?;
                (inner, Times::Session { start, end })
            }
            Window::Store => {
                let (rest, sequence) = stored.split_last_chunk()?;
                let (inner, start) = split_time(rest)?;
                (inner, Times::Store { start, sequence: i32::from_be_bytes(*sequence) })
            }
        };
        times.are_valid().then_some((inner, times))
    }

    /// Returns the error for a key that [`Window::split`] rejects. It names a layout that fits.
    pub(super) fn mismatch(self, stored: &[u8]) -> String {
        let expected = match self {
            Window::Time => "the start of a window",
            Window::Session => "the end and the start of a session",
            Window::Store => "the start of a window and a sequence number",
        };
        match WINDOWS.into_iter().find(|other| other.split(stored).is_some()) {
            Some(other) => {
                format!("it does not end with {expected}; it fits -s key={}", other.name())
            }
            None => format!("it does not end with {expected}"),
        }
    }

    /// Parses the result of an edit. The error quotes no data.
    pub(super) fn parse_edit(self, json: &[u8]) -> Result<(EditedKey<'_>, Times), String> {
        let edited = serde_json::from_slice(json).ok().and_then(|key| self.check_edit(key));
        edited.ok_or_else(|| {
            let fields = match self {
                Window::Time => "key and start",
                Window::Session => "key, start and end",
                Window::Store => "key, start and sequence",
            };
            format!("expected an object with a valid {fields}; pass --key-schema for another key")
        })
    }

    fn check_edit(self, edited: WindowedKey<'_>) -> Option<(EditedKey<'_>, Times)> {
        let WindowedKey { key, key_b64, start, end, sequence } = edited;
        let times = match (self, end, sequence) {
            (Window::Time, None, None) => Times::Time { start },
            (Window::Session, Some(end), None) => Times::Session { start, end },
            (Window::Store, None, Some(sequence)) => Times::Store { start, sequence },
            (Window::Time | Window::Session | Window::Store, ..) => return None,
        };
        let inner = match (key, key_b64) {
            (Some(json), None) => EditedKey::Json(json.get()),
            (None, Some(text)) => EditedKey::Bytes(STANDARD.decode(text).ok()?),
            (Some(_), Some(_)) | (None, None) => return None,
        };
        times.are_valid().then_some((inner, times))
    }

    fn name(self) -> &'static str {
        match self {
            Window::Time => "window",
            Window::Session => "session",
            Window::Store => "window-store",
        }
    }
}

impl Times {
    /// Appends the JSON of a windowed key. `inner` is the inner key, decoded if possible.
    pub fn write(self, inner: &[u8], is_json: bool, out: &mut Vec<u8>) {
        out.push(b'{');
        if is_json {
            out.extend_from_slice(b"\"key\":");
            out.extend_from_slice(inner);
        } else {
            jsonl::write_field(out, "key", Some(inner));
        }
        let times = match self {
            Times::Time { start } => format!(r#","start":{start}}}"#),
            Times::Session { start, end } => format!(r#","start":{start},"end":{end}}}"#),
            Times::Store { start, sequence } => {
                format!(r#","start":{start},"sequence":{sequence}}}"#)
            }
        };
        out.extend_from_slice(times.as_bytes());
    }

    /// Appends the bytes that follow the inner key.
    pub fn encode(self, out: &mut Vec<u8>) {
        match self {
            Times::Time { start } => out.extend(start.to_be_bytes()),
            Times::Session { start, end } => {
                out.extend(end.to_be_bytes());
                out.extend(start.to_be_bytes());
            }
            Times::Store { start, sequence } => {
                out.extend(start.to_be_bytes());
                out.extend(sequence.to_be_bytes());
            }
        }
    }

    fn are_valid(self) -> bool {
        let is_time = |ms| (0..=TIME_MAX_MS).contains(&ms);
        match self {
            Times::Time { start } => is_time(start),
            Times::Session { start, end } => is_time(start) && is_time(end) && start <= end,
            Times::Store { start, sequence } => is_time(start) && sequence >= 0,
        }
    }
}

fn split_time(bytes: &[u8]) -> Option<(&[u8], i64)> {
    let (rest, time) = bytes.split_last_chunk()?;
    Some((rest, i64::from_be_bytes(*time)))
}
