//! What the pages show of a dead letter's error headers.

use serde_json::{Value, json};

use crate::client::Header;
use crate::records::payload::{Preview, Style};
use crate::records::record::HeaderView;
use crate::tools::copy::redrive::{ErrorHeaders, is_reserved};
use crate::types::TopicName;

/// Returns the topic that a dead letter came from, if a redrive would send it there.
pub fn original_topic(headers: &[HeaderView<'_>]) -> Option<TopicName> {
    let name = str::from_utf8(parse(headers).topic?).ok()?;
    TopicName::new(name).ok().filter(|topic| !is_reserved(topic))
}

/// The error of a dead letter, for a row of the record list.
pub struct ErrorPreview {
    full: Preview,
    /// An exception class without its package, which would fill the column, or the last line of a
    /// command's stderr.
    short: Preview,
}

impl ErrorPreview {
    /// Returns `None` if the headers name no error.
    pub fn of(headers: &[HeaderView<'_>]) -> Option<ErrorPreview> {
        let headers = parse(headers);
        let error = headers.error();
        if error.is_empty() {
            return None;
        }
        let last_line = headers.stderr.and_then(|text| text.rsplit(|byte| *byte == b'\n').next());
        if let Some(line) = last_line {
            let full = Preview::of(Some(&[error, b": ", line].concat()));
            return Some(ErrorPreview { full, short: Preview::of(Some(line)) });
        }
        let short = without_package(error);
        Some(ErrorPreview { full: Preview::of(Some(error)), short: Preview::of(Some(short)) })
    }

    pub fn json(&self) -> Value {
        json!({ "full": self.full.json(Style::Text), "short": self.short.json(Style::Text) })
    }
}

fn parse<'a>(headers: &[HeaderView<'a>]) -> ErrorHeaders<'a> {
    let headers = headers.iter().map(|header| Header { key: header.name, value: header.value });
    ErrorHeaders::parse(headers)
}

/// Returns the simple name of a Java class. Any other text is returned unchanged.
fn without_package(error: &[u8]) -> &[u8] {
    let is_class = error.iter().all(|byte| byte.is_ascii_alphanumeric() || b"._$".contains(byte));
    match error.rsplit(|byte| *byte == b'.').next() {
        Some(name) if is_class && name.first().is_some_and(u8::is_ascii_uppercase) => name,
        Some(_) | None => error,
    }
}
