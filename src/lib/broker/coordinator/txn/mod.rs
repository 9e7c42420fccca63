//! The transaction coordinator for one partition of `__transaction_state` (KIP-98,
//! KIP-360, KIP-890, KIP-1228).
//!
//! [`Transactions`] is a state machine. It takes [`Event`]s and the time, returns [`Effect`]s, and
//! performs no I/O. Each transactional id is in one of these states, where *idle* means Empty,
//! CompleteCommit or CompleteAbort:
//!
//! | From | To | Trigger |
//! |---|---|---|
//! | unknown, idle | Empty | InitProducerId |
//! | idle, Ongoing | Ongoing | Partitions are added |
//! | Ongoing | PrepareCommit | EndTxn commits |
//! | Ongoing | PrepareAbort | EndTxn aborts, the transaction times out, or InitProducerId fences it |
//! | PrepareCommit | CompleteCommit | All markers are written |
//! | PrepareAbort | CompleteAbort | All markers are written |
//! | idle | CompleteAbort | EndTxn aborts an empty transaction (V2 only) |
//! | idle | removed | The transactional id expires |

mod error;
mod event;
mod state;

mod add;
mod decision;
mod end;
mod init;

pub mod layout;
pub(crate) mod restore;
mod timers;
mod transactions;

#[cfg(test)]
mod script;

pub use error::{AppendFailure, TxnError};
pub use event::{
    AppendId, Effect, Event, InitParams, Now, Record, Reply, Ticket, TxnCoordinatorConfig,
    TxnMarkers, TxnRequest, TxnResponse,
};
pub use state::{Producer, Protocol, Txn, TxnResult, TxnState};
pub use transactions::Transactions;
