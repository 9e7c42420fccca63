//! Rebuilds the group state from a partition of `__consumer_offsets`.

use std::sync::Arc;

use bytes::Bytes;

use crate::broker::coordinator::group::{
    EndTransaction, GroupCoordinatorConfig, GroupRecord, Groups, Record,
};
use crate::broker::coordinator::share::ShareGroups;
use crate::broker::drivers::coordinators::CoordinatorLog;
#[cfg(test)]
use crate::host::simulated::probes::PlantedBug;
use crate::protocol::codec::DecodeError;
use crate::protocol::records::{BatchHeader, ControlType};
use crate::protocol::share_records::ShareRecord;
use crate::types::WallMs;

use super::GroupService;

/// Replays the log, including the pending offsets of open transactions. Returns `None` if it cannot
/// be read to its end. Blocks.
pub(super) fn load_groups(
    log: &CoordinatorLog,
    service: &GroupService,
    config: Arc<GroupCoordinatorConfig>,
) -> Option<(Groups, ShareGroups)> {
    let mut groups = Groups::new(config);
    let mut share = ShareGroups::new(log.end()?.get());
    #[cfg(test)]
    if PlantedBug::GroupLogNotReplayed.is_planted() {
        return Some((groups, share));
    }
    let restore_epoch = service.runtime.metadata.image().annotations().restore_epoch;
    log.replay(&service.runtime, |batch, key, value| {
        // The members in a restored snapshot have mostly exited, and a new member would have to
        // wait for their sessions to expire.
        let is_restored = (0..restore_epoch.get()).contains(&batch.leader_epoch);
        if replay(&mut groups, batch, key, value, is_restored)?.is_some() {
            return Ok(Some(()));
        }
        let Some(record) = ShareRecord::decode(key, value)? else { return Ok(None) };
        match record {
            ShareRecord::Member(..) | ShareRecord::Assignment(..) if is_restored => (),
            record => share.apply(record),
        }
        Ok(Some(()))
    })?;
    Some((groups, share))
}

fn replay(
    groups: &mut Groups,
    batch: &BatchHeader,
    key: &Bytes,
    value: Option<&Bytes>,
    is_restored: bool,
) -> Result<Option<()>, DecodeError> {
    let producer_id = batch.producer_id;
    if batch.attributes.is_control() {
        let marker =
            ControlType::from_key(key).filter(|control| !matches!(control, ControlType::Other(_)));
        let Some(marker) = marker else { return Ok(None) };
        groups.replay_end(EndTransaction { producer_id, commits: marker == ControlType::Commit });
        return Ok(Some(()));
    }

    let Some(record) = Record::decode(key, value)? else { return Ok(None) };
    match record {
        record if batch.attributes.is_transactional() => {
            groups.replay_in_transaction(producer_id, record)
        }
        Record::Consumer(..) | Record::Target(..) | Record::Current(..) if is_restored => (),
        Record::Streams(_, record) if is_restored && record.is_of_member() => (),
        Record::Group(id, Some(group)) if is_restored => {
            let empty = GroupRecord { protocol: None, leader: None, members: Vec::new(), ..group };
            groups.replay(Record::Group(id, Some(empty)), WallMs(batch.max_timestamp));
        }
        record => groups.replay(record, WallMs(batch.max_timestamp)),
    }
    Ok(Some(()))
}
