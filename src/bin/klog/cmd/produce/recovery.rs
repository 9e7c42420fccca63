//! Decides whether `--follow` continues after a failed transaction.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use klog::client::{ClientError, DeliveryReport, ErrorCode, NewRecord};
use klog::internal::tools::write::job::is_recoverable;

use crate::error::{Code, Failure};

/// How to get past a failure.
#[derive(Default)]
pub enum Recovery {
    /// Another attempt would fail too.
    #[default]
    Stop,
    /// Wait, and resume from the stored positions.
    Retry(ClientError),
    /// Resume at once, and save these records instead of sending them.
    Skip(RejectedRecords),
}

impl Recovery {
    /// Judges the first batch of a transaction that has failed.
    pub fn after(delivery: &DeliveryReport, error: &ClientError, can_skip: bool) -> Recovery {
        if is_recoverable(error) {
            return Recovery::Retry(error.duplicate());
        }
        if !(can_skip && RejectedRecords::is_verdict(error)) {
            return Recovery::Stop;
        }
        let mut rejected = RejectedRecords::default();
        delivery.failed(|_, record| {
            rejected.0.insert(hash_of(record), error.to_string());
        });
        if rejected.0.is_empty() { Recovery::Stop } else { Recovery::Skip(rejected) }
    }
}

/// The records that a broker has rejected for what they are, by their hashes, with its reasons.
#[derive(Default)]
pub struct RejectedRecords(BTreeMap<u64, String>);

impl RejectedRecords {
    /// Returns whether an error concerns the records themselves.
    pub fn is_verdict(error: &ClientError) -> bool {
        matches!(
            error.code(),
            Some(
                ErrorCode::MessageTooLarge
                    | ErrorCode::RecordListTooLarge
                    | ErrorCode::InvalidRecord
                    | ErrorCode::InvalidTimestamp
            )
        )
    }

    pub fn extend(&mut self, more: RejectedRecords) {
        self.0.extend(more.0);
    }

    #[inline]
    pub fn find(&self, record: &NewRecord<'_>) -> Option<Failure> {
        if self.0.is_empty() {
            return None;
        }
        Some(Failure::failed(Code::NotStored, self.0.get(&hash_of(record))?))
    }
}

fn hash_of(record: &NewRecord<'_>) -> u64 {
    let mut hasher = DefaultHasher::new();
    (record.key, record.value).hash(&mut hasher);
    hasher.finish()
}
