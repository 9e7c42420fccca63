//! Building blocks for tools that work against any Kafka cluster: record formats, config files,
//! lag, reassignment and mirroring.
//!
//! **Unstable.** This module is public only so that the `klog` binary can use it. Anything in it
//! may change in any release.
//!
//! The toolkit does not parse arguments, print or exit. It returns [`ToolError`] and sends
//! diagnostics to a [`Reporter`].

pub mod acls;
pub mod backward_search;
mod cancellation;
pub mod copy;
mod endpoint;
mod error;
pub mod expiry;
pub mod format;
pub mod groups;
pub mod lag;
pub mod listeners;
pub mod log_end;
pub mod marker_lag;
pub mod mirror;
pub mod offsets;
pub mod properties;
pub mod range_reader;
pub mod reassignment;
pub mod redrive;
mod reporter;
pub mod reset;
pub mod retention;
pub mod state_topics;
pub mod time_range;
pub mod topic_config;
pub mod users;
pub mod wait;

pub use cancellation::CancellationToken;
pub use endpoint::Endpoint;
pub use error::{ToolError, ToolErrorKind};
pub use reporter::Reporter;
