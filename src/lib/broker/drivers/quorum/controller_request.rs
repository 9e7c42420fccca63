//! The requests that the controller's task takes, and its replies.

use tokio::sync::oneshot;

use crate::broker::controller::{BrokerRef, Command, Reply};
use crate::broker::error::ControlError;

/// A request to the controller on this node.
pub enum ControllerRequest {
    /// Run a command.
    Command { command: Command, reply: oneshot::Sender<Result<CommandResult, ControlError>> },
    /// A broker's heartbeat.
    Heartbeat {
        heartbeat: BrokerHeartbeat,
        reply: oneshot::Sender<Result<HeartbeatReply, ControlError>>,
    },
}

/// The result of a command.
#[derive(Clone, Debug)]
pub struct CommandResult {
    pub reply: Reply,
    /// The log index that a node must apply to see the result.
    pub index: u64,
}

/// A broker's heartbeat.
#[derive(Clone, Copy, Debug)]
pub struct BrokerHeartbeat {
    /// The broker and the epoch of its registration.
    pub broker_ref: BrokerRef,
    /// The last metadata log index that the broker has applied.
    pub applied: u64,
    /// Whether the broker is ready to lead partitions.
    pub ready: bool,
    /// The state that the broker requests.
    pub intent: Intent,
}

/// The state that a broker requests in a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Intent {
    /// Keep serving. This never cancels a controlled shutdown, because it may be a delayed
    /// heartbeat from before the shutdown.
    Serve,
    /// Begin a controlled shutdown, because the broker is stopping or cannot write. Other replicas
    /// take over as leaders.
    Leave,
    /// Cancel a controlled shutdown.
    Return,
}

/// The response to a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HeartbeatReply {
    /// The registration is current.
    Known {
        /// Whether the broker is fenced.
        fenced: bool,
        /// The log index that the broker must apply to see that state.
        index: u64,
    },
    /// The broker is not registered, or is registered with another epoch.
    Stale,
}
