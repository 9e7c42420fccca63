//! Maps a JSON document to a record, taking the key, timestamp and headers from its fields.

use std::borrow::Cow;

use super::cells::TimestampReader;
use super::{NOT_UTF8, Warnings, excerpt};
use crate::records::json;
use crate::records::record::InputRecord;

/// Which fields to copy into the record. Each is a path such as `customer.id`, or a column name.
#[derive(Clone, Debug, Default)]
pub struct FieldMapping {
    /// The field that holds the key.
    pub key: Option<String>,
    /// The field that holds the timestamp.
    pub timestamp: Option<String>,
    /// Header names, each with the field that holds its value.
    pub headers: Vec<(String, String)>,
}

impl FieldMapping {
    /// Returns all mapped fields.
    pub fn paths(&self) -> impl Iterator<Item = &String> {
        self.key.iter().chain(&self.timestamp).chain(self.headers.iter().map(|(_, path)| path))
    }

    pub(super) fn record<'a>(
        &'a self,
        document: &'a [u8],
        timestamps: &mut TimestampReader,
        warnings: &mut Warnings,
    ) -> Result<InputRecord<'a>, String> {
        str::from_utf8(document).map_err(|_| NOT_UTF8)?;
        // Also accepts jq's spelling, `.id`.
        let find = |path: &str| {
            json::find(document, path).or_else(|| json::find(document, path.strip_prefix('.')?))
        };
        let required = |flag: &str, path: &str| {
            find(path).ok_or_else(|| format!("missing field '{path}' ({flag})"))
        };
        let mut record =
            InputRecord { value: Some(Cow::Borrowed(document)), ..InputRecord::default() };
        if let Some(path) = &self.key {
            record.key = json::content(required("--key-field", path)?)?;
        }

        if let Some(path) = &self.timestamp {
            let value = required("--timestamp-field", path)?;
            let text = json::content(value)?.unwrap_or(Cow::Borrowed(value));
            let ms = timestamps.read(String::from_utf8_lossy(&text).trim());
            record.timestamp = Some(ms.map_err(|reason| {
                format!("the timestamp {} in field '{path}' {reason}", excerpt(value))
            })?);
        }

        for (name, path) in &self.headers {
            match find(path) {
                Some(value) => {
                    record.headers.push((Cow::Borrowed(name.as_bytes()), json::content(value)?))
                }
                None => warnings.add(
                    "a document lacks a field named by --header-field; such records are sent \
                     without that header",
                ),
            }
        }
        Ok(record)
    }
}
