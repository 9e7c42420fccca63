//! Opens a log after a clean shutdown, a crash or a power loss. `open.rs` describes what is trusted
//! in each case.

pub(super) mod listing;
pub(super) mod open;
mod reconcile;
