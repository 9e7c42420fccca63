//! Observes a running cluster: readiness, health and changes of node state.

pub(super) mod catch_up;
pub(super) mod operator;
pub(super) mod probe;
pub(super) mod status;
pub(super) mod watch;
