//! The state machines of the coordinators. `broker::drivers` runs them.

pub mod group;
pub(crate) mod share;
pub mod txn;
