//! Broker configs that keep a busy machine from changing the outcome of a test.

/// Keeps a broker from being fenced when a busy machine starves it; a local cluster's default is
/// one second. A killed broker is still detected at once.
pub const LONG_SESSION: &str = "broker.session.timeout.ms=20000";
/// Keeps the active controller from changing when its process or its disk stalls briefly.
pub const STABLE_CONTROLLER: &str = "controller.quorum.election.timeout.ms=6000";

/// Long timeouts, so that a stalled machine fences no broker and shrinks no ISR. Only an exited
/// process counts as failed.
pub const NO_TIMEOUTS: [&str; 2] =
    ["broker.session.timeout.ms=600000", "replica.lag.time.max.ms=600000"];
