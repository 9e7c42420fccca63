//! The engine's next interface, on top of the current engine.

use super::JqFilter;
use crate::records::jsonl::Embed;
use crate::records::record::RecordView;

/// Why an expression has no results for a record.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct JqError {
    /// The cause.
    pub kind: JqErrorKind,
    /// What failed.
    pub message: String,
}

/// The cause of a [`JqError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JqErrorKind {
    /// This member is not UTF-8.
    Unreadable(&'static str),
    /// A condition returned an edited record.
    Reshaped,
    /// Any other error.
    Failed,
}

/// One result of a map.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct EditedRecord {
    pub key: Edit,
    pub value: Edit,
    pub headers: Option<Vec<(Vec<u8>, Option<Vec<u8>>)>>,
    pub timestamp: Option<i64>,
}

/// What a map has made of a key or a value.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Edit {
    Unchanged,
    Null,
    Text(String),
    Json(Vec<u8>),
    Bytes(Vec<u8>),
}

#[allow(missing_docs)]
impl JqFilter {
    pub fn names(&self, member: &str) -> bool {
        self.outline.names(member)
    }

    pub fn may_test(&self, member: &str) -> bool {
        self.may_select_by(member)
    }

    pub fn lenient(&self) -> JqFilter {
        JqFilter { is_lenient: true, ..JqFilter::parse(&self.code).expect("it has compiled") }
    }

    pub fn run(
        &self,
        record: &RecordView<'_>,
        embed: Embed,
    ) -> Result<Vec<super::JqResult>, JqError> {
        for (member, bytes) in [("key", record.key), ("value", record.value)] {
            let is_read = !self.is_lenient && self.reads(member);
            if is_read && bytes.is_some_and(|bytes| str::from_utf8(bytes).is_err()) {
                return Err(JqError {
                    kind: JqErrorKind::Unreadable(member),
                    message: String::new(),
                });
            }
        }
        self.run_record(record, embed)
            .map_err(|message| JqError { kind: JqErrorKind::Failed, message })
    }

    pub fn selects_unchanged(
        &self,
        record: &RecordView<'_>,
        embed: Embed,
    ) -> Result<bool, JqError> {
        let results = self.run(record, embed)?;
        if self.has_edited(record, embed, &results) {
            return Err(JqError { kind: JqErrorKind::Reshaped, message: String::new() });
        }
        Ok(results.iter().any(super::JqResult::is_true))
    }

    pub fn edit(&self, _: &RecordView<'_>, _: Embed) -> Result<Vec<EditedRecord>, JqError> {
        Err(JqError { kind: JqErrorKind::Failed, message: "edits are not supported".to_owned() })
    }
}
