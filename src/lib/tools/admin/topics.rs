//! Interprets the results of deleting topics.

use crate::client::{ClientError, ErrorCode};

/// Whether a DeleteTopics error means that another client deleted the topic after this command
/// found it.
pub fn is_already_deleted(error: &ClientError) -> bool {
    error.code() == Some(ErrorCode::UnknownTopicOrPartition)
}
