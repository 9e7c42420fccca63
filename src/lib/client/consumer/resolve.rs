//! Resolves a [`Position`] to an offset, from the group's committed offsets or with ListOffsets.

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use super::Position;
use super::state::Shared;
use crate::client::{
    Admin, Client, ClientError, CommittedOffset, Isolation, OffsetReset, OffsetSpec,
};
use crate::host;
use crate::types::{LeaderEpoch, Offset, TopicPartition, WallMs};

/// An offset and, if it was committed with one, the epoch of the preceding record.
pub(super) type ResolvedOffset = (Offset, Option<LeaderEpoch>);

/// The result for each partition, with the partition's token.
pub(super) type Resolutions = Vec<(TopicPartition, u64, Result<ResolvedOffset, ClientError>)>;

/// ListOffsets results. The offset is `None` if no record is as new as the requested time.
type Listed = BTreeMap<TopicPartition, Result<Option<Offset>, ClientError>>;

/// Resolves positions to offsets. `timeout` limits the wait for partition leaders.
pub(super) async fn resolve(
    client: &Client,
    shared: &Shared,
    timeout: Duration,
    seeks: Vec<(TopicPartition, u64, Position)>,
) -> Resolutions {
    let committed = committed_offsets(client, shared, &seeks).await;
    let mut committed = match committed {
        Ok(offsets) => offsets,
        Err(error) => {
            return seeks
                .into_iter()
                .map(|(tp, token, _)| (tp, token, Err(error.duplicate())))
                .collect();
        }
    };

    let mut resolved = Resolutions::new();
    let mut tokens = BTreeMap::new();
    let mut request = Vec::new();
    for (tp, token, position) in seeks {
        if position == Position::Committed
            && let Some(commit) = committed.remove(&tp)
        {
            resolved.push((tp, token, Ok((commit.offset, commit.epoch))));
            continue;
        }
        let Some(spec) = offset_spec(position, shared.config.offset_reset) else {
            resolved.push((tp.clone(), token, Err(ClientError::NoOffset { tp })));
            continue;
        };
        tokens.insert(tp.clone(), token);
        request.push((tp, spec));
    }

    let admin = Admin::new(client.clone(), timeout);
    let (by_time, others): (Vec<_>, Vec<_>) =
        request.into_iter().partition(|(_, spec)| matches!(spec, OffsetSpec::AtTime(_)));
    let by_time = list_by_time(&admin, by_time).await;
    let others = list(&admin, shared.config.isolation, &others).await;
    for (tp, offset) in by_time.into_iter().chain(others) {
        if let Some(token) = tokens.remove(&tp) {
            resolved.push((tp, token, offset.map(|offset| (offset.unwrap_or_default(), None))));
        }
    }
    resolved
}

/// Fetches the group's offsets for the partitions that seek to [`Position::Committed`].
async fn committed_offsets(
    client: &Client,
    shared: &Shared,
    seeks: &[(TopicPartition, u64, Position)],
) -> Result<BTreeMap<TopicPartition, CommittedOffset>, ClientError> {
    let partitions: Vec<TopicPartition> = seeks
        .iter()
        .filter(|(_, _, position)| *position == Position::Committed)
        .map(|(tp, ..)| tp.clone())
        .collect();
    match &shared.config.group_id {
        Some(group) if !partitions.is_empty() => client.stable_offsets(group, &partitions).await,
        Some(_) | None => Ok(BTreeMap::new()),
    }
}

/// Returns the lookup for a position that no committed offset has resolved, or `None` if
/// `auto.offset.reset` allows none.
fn offset_spec(position: Position, reset: OffsetReset) -> Option<OffsetSpec> {
    match position {
        Position::At(_) | Position::AfterEpoch(..) => unreachable!("an offset needs no resolving"),
        Position::Earliest => Some(OffsetSpec::Earliest),
        Position::Latest => Some(OffsetSpec::Latest),
        Position::AtTime(time) => Some(OffsetSpec::AtTime(time)),
        Position::Committed => match reset {
            OffsetReset::Earliest => Some(OffsetSpec::Earliest),
            OffsetReset::Latest => Some(OffsetSpec::Latest),
            OffsetReset::ByDuration(age) => Some(OffsetSpec::AtTime(before_now(age))),
            OffsetReset::None => None,
        },
    }
}

/// Looks up offsets by time, falling back to the log end if no record is new enough.
///
/// The end is fetched first, because a record that arrives after the search could be new enough.
/// Both requests are `read_uncommitted`, because the first match and older records before it may
/// lie beyond an open transaction.
async fn list_by_time(admin: &Admin, mut request: Vec<(TopicPartition, OffsetSpec)>) -> Listed {
    let ends: Vec<_> = request.iter().map(|(tp, _)| (tp.clone(), OffsetSpec::Latest)).collect();
    let mut listed = list(admin, Isolation::ReadUncommitted, &ends).await;
    // A leader that has timed out is not queried again.
    request.retain(|(tp, _)| listed.get(tp).is_some_and(Result::is_ok));
    let found = list(admin, Isolation::ReadUncommitted, &request).await;
    listed.extend(found.into_iter().filter(|(_, offset)| !matches!(offset, Ok(None))));
    listed
}

async fn list(
    admin: &Admin,
    isolation: Isolation,
    request: &[(TopicPartition, OffsetSpec)],
) -> Listed {
    match admin.list_offsets(request, isolation).await {
        Ok(results) => results
            .into_iter()
            .map(|(tp, response)| (tp, response.map(|listed| listed.offset)))
            .collect(),
        Err(error) => request.iter().map(|(tp, _)| (tp.clone(), Err(error.duplicate()))).collect(),
    }
}

pub(super) fn before_now(age: Duration) -> WallMs {
    host::system_time().checked_sub(age).unwrap_or(UNIX_EPOCH).into()
}
