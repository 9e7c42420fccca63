//! What the coordinator does about one request.

use super::error::TxnError;
use super::event::TxnResponse;
use super::state::Txn;

/// The result of deciding a request.
#[derive(Debug)]
pub(super) enum Decision {
    /// Reply without changing anything.
    Reply(Result<TxnResponse, TxnError>),
    /// Write this state, and reply once it is committed.
    Change(Txn, TxnResponse),
    /// Write this state, then decide the request again.
    ChangeAndRetry(Txn),
    /// Decide the request again when the pending change has completed.
    Wait,
}

impl From<TxnError> for Decision {
    fn from(error: TxnError) -> Decision {
        Decision::Reply(Err(error))
    }
}
