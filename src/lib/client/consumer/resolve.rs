//! Resolves a [`Position`] to an offset, from the group's committed offsets or with ListOffsets.

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use super::Position;
use super::state::Shared;
use crate::client::{Admin, Client, ClientError, Isolation, OffsetReset, OffsetSpec};
use crate::host;
use crate::types::{CollectMap as _, LeaderEpoch, Offset, TopicPartition, WallMs};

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
    let mut resolved = Resolutions::new();
    let mut committed = BTreeMap::new();
    let from_group: Vec<TopicPartition> = seeks
        .iter()
        .filter(|(_, _, position)| *position == Position::Committed)
        .map(|(tp, ..)| tp.clone())
        .collect();
    if let Some(group) = &shared.config.group_id
        && !from_group.is_empty()
    {
        match client.stable_offsets(group, &from_group).await {
            Ok(offsets) => committed = offsets,
            Err(error) => {
                return seeks
                    .into_iter()
                    .map(|(tp, token, _)| (tp, token, Err(error.duplicate())))
                    .collect();
            }
        }
    }

    let mut tokens = BTreeMap::new();
    let mut request = Vec::new();
    for (tp, token, position) in seeks {
        let spec = match (position, shared.config.offset_reset) {
            (Position::At(_) | Position::AfterEpoch(..), _) => {
                unreachable!("an offset needs no resolving")
            }
            (Position::Committed, reset) => match (committed.remove(&tp), reset) {
                (Some(committed), _) => {
                    resolved.push((tp, token, Ok((committed.offset, committed.epoch))));
                    continue;
                }
                (None, OffsetReset::Earliest) => OffsetSpec::Earliest,
                (None, OffsetReset::Latest) => OffsetSpec::Latest,
                (None, OffsetReset::ByDuration(age)) => OffsetSpec::AtTime(before_now(age)),
                (None, OffsetReset::None) => {
                    resolved.push((tp.clone(), token, Err(ClientError::NoOffset { tp })));
                    continue;
                }
            },
            (Position::Earliest, _) => OffsetSpec::Earliest,
            (Position::Latest, _) => OffsetSpec::Latest,
            (Position::AtTime(time), _) => OffsetSpec::AtTime(time),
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
            .collect_map(),
        Err(error) => {
            request.iter().map(|(tp, _)| (tp.clone(), Err(error.duplicate()))).collect_map()
        }
    }
}

pub(super) fn before_now(age: Duration) -> WallMs {
    host::system_time().checked_sub(age).unwrap_or(UNIX_EPOCH).into()
}
