//! Moves a share group back to records that nobody has processed.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use klog::client::{Admin, ClientError, ErrorCode};
use klog::internal::tools::read::source::POLL_TIMEOUT;
use klog::types::{Offset, TopicPartition};

/// How long a reset waits for other members, which may be stopping for the same reason.
const MEMBERS_WAIT: Duration = Duration::from_secs(5);

/// Makes the group deliver all records from `offsets` on again, and returns its new start offsets.
/// Fails if the group keeps a member.
pub async fn move_back(
    admin: &Admin,
    group: &str,
    offsets: &BTreeMap<TopicPartition, Offset>,
) -> Result<BTreeMap<TopicPartition, Offset>, ClientError> {
    let deadline = Instant::now() + MEMBERS_WAIT;
    loop {
        match reset(admin, group, offsets).await {
            Err(error)
                if error.code() == Some(ErrorCode::NonEmptyGroup) && Instant::now() < deadline =>
            {
                tokio::time::sleep(POLL_TIMEOUT).await;
            }
            result => return result,
        }
    }
}

async fn reset(
    admin: &Admin,
    group: &str,
    offsets: &BTreeMap<TopicPartition, Offset>,
) -> Result<BTreeMap<TopicPartition, Offset>, ClientError> {
    let current = admin.share_group_offsets(group).await?;
    let mut starts = Vec::new();
    for (tp, offset) in offsets {
        // Earlier records may be incomplete too, so the start offset must not rise.
        let start = current.get(tp).and_then(|current| current.start);
        starts.push((tp.clone(), start.map_or(*offset, |start| start.min(*offset))));
    }
    for (_, result) in admin.alter_share_group_offsets(group, &starts).await? {
        result?;
    }
    Ok(BTreeMap::from_iter(starts))
}
