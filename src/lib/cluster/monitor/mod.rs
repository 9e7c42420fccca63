//! Observes a running cluster: readiness, health and changes of node state.

pub(crate) mod catch_up;
pub(super) mod operator;
pub(crate) mod probe;
pub(crate) mod status;
pub(crate) mod watch;
