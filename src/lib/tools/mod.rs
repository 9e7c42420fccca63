//! Building blocks for tools that work against any Kafka cluster: reading ranges of records,
//! administration and copying.
//!
//! They do not parse arguments, print or exit. They return [`ToolError`] and send diagnostics to a
//! [`Reporter`].

pub mod admin;
#[allow(missing_docs, reason = "only `internal` exports it")]
pub mod apply;
pub mod backup;
mod cancellation;
pub mod checkpoint;
pub mod copy;
mod endpoint;
pub mod follow;
pub mod log_end;
pub mod offset_map;
pub mod offsets;
pub mod read;
mod reporter;
mod status;
pub mod write;

pub use crate::records::{ToolError, ToolErrorKind};
pub use cancellation::{CancellationToken, Ready};
pub use endpoint::Endpoint;
pub use reporter::{Reporter, Silent};
pub use status::{Lag, Metric, Side, Status};
