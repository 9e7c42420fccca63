//! Share groups (KIP-932) as deterministic state machines. `README.md` explains how they fit
//! together.
//!
//! | Type | Runs on | Owns |
//! |---|---|---|
//! | [`ShareGroups`] | The group coordinator | Members, assignments and the durable state of each share-partition |
//! | [`SharePartition`] | The partition leader | Acquisition locks and delivery counts |
//! | [`ShareSessions`] | Every broker | The partitions that each member fetches there |

mod assignor;
mod environment;
mod error;
mod groups;
mod member;
mod offsets;
mod partition;
#[cfg(test)]
mod script;
mod sessions;
mod window;

pub use environment::Environment;
pub use error::ShareError;
pub use groups::{Heartbeat, ShareGroup, ShareGroups};
pub use offsets::{deliverable, is_archiving, lag, truncate};
pub use partition::{AcquireParams, DeadLetters, SharePartition, validate_acknowledgements};
pub use sessions::{CLOSE_EPOCH, OPEN_EPOCH, SessionKey, SessionUpdate, ShareSessions};
pub use window::Cause;

/// A topic id and a partition index.
pub type PartitionId = (crate::types::TopicId, i32);

/// Checks a member id. Clients generate a UUID, whose longest form has 36 characters.
pub fn validate_member_id(id: &str) -> Result<(), ShareError> {
    if id.trim().is_empty() || id.len() > 36 {
        Err(ShareError::Invalid("the member id must have 1 to 36 characters"))
    } else {
        Ok(())
    }
}
