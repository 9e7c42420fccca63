//! The destination of a request.

use std::fmt;

use crate::protocol::error::ErrorCode;
use crate::types::BrokerId;

/// The destination of a request.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Recipient<'a> {
    /// The first known broker or bootstrap server that responds.
    Any,
    /// The first bootstrap server that responds.
    Bootstrap,
    Broker(BrokerId),
    Coordinator(&'a CoordinatorKey),
    /// The controller in the metadata, or any broker if there is none.
    Controller,
}

/// A group id or a transactional id.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CoordinatorKey {
    Group(String),
    Transaction(String),
}

impl CoordinatorKey {
    pub(crate) fn group(group: &str) -> CoordinatorKey {
        CoordinatorKey::Group(group.to_owned())
    }
}

impl fmt::Display for CoordinatorKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CoordinatorKey::Group(group) => write!(f, "group '{group}'"),
            CoordinatorKey::Transaction(id) => write!(f, "transactional id '{id}'"),
        }
    }
}

/// Returns whether `code` means that the coordinator has moved or is not ready.
pub(crate) fn is_coordinator_error(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::CoordinatorLoadInProgress
            | ErrorCode::CoordinatorNotAvailable
            | ErrorCode::NotCoordinator
    )
}
