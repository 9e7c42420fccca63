//! Reads the configs of a share group that decide when a run must stop.

use klog::client::{Admin, ClientError, ConfigEntry, ErrorCode};

pub const ISOLATION_CONFIG: &str = "share.isolation.level";
pub const READ_COMMITTED: &str = "read_committed";
/// The brokers' default, for a group whose configs cannot be read.
const DELIVERY_LIMIT: i16 = 5;

pub struct GroupConfig {
    /// The number of deliveries after which the broker drops a record. `None` if a dead-letter topic
    /// gets it, or if the user wants it dropped.
    pub delivery_limit: Option<i16>,
    pub is_read_committed: bool,
}

impl GroupConfig {
    pub fn new(entries: &[ConfigEntry], discards_failed: bool) -> GroupConfig {
        let value = |name: &str| entries.iter().find(|entry| entry.name == name)?.value.as_deref();
        let has_dead_letters =
            value("errors.deadletterqueue.topic.name").is_some_and(|topic| !topic.is_empty());
        let limit = value("share.delivery.count.limit").and_then(|limit| limit.parse().ok());
        let keeps_records = !has_dead_letters && !discards_failed;
        GroupConfig {
            delivery_limit: keeps_records.then_some(limit.unwrap_or(DELIVERY_LIMIT)),
            is_read_committed: value(ISOLATION_CONFIG) == Some(READ_COMMITTED),
        }
    }
}

/// Returns the group's configs, or none if the principal may not describe them.
pub async fn fetch_entries(admin: &Admin, group: &str) -> Result<Vec<ConfigEntry>, ClientError> {
    match admin.group_configs(group).await {
        Err(error) if error.code() == Some(ErrorCode::GroupAuthorizationFailed) => Ok(Vec::new()),
        result => result,
    }
}
