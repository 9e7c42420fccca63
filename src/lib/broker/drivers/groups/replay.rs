//! Reading a partition of `__consumer_offsets` from its start. Owns which records count; must never know what they mean.

use std::sync::Arc;

use crate::broker::drivers::coordinators::{OwnLog, each_record};
use crate::group::{EndTransaction, GroupRules, Groups, Record};
use crate::types::WallMs;
use crate::wire::records::{BatchView, ControlType};

use super::GroupService;

/// The groups that the log's records tell of, with the offsets of transactions that are open still; none if it cannot be read to its end. Blocks.
pub(super) fn groups_in(log: &OwnLog, service: &GroupService, rules: Arc<GroupRules>) -> Option<Groups> {
    let mut groups = Groups::new(rules);
    log.replay(&service.runtime, |batch| replay(&mut groups, batch))?;
    Some(groups)
}

fn replay(groups: &mut Groups, batch: &BatchView<'_>) -> Option<()> {
    let (attributes, producer_id) = (batch.header().attributes, batch.header().producer_id);
    each_record(batch, |key, value| {
        if attributes.is_control() {
            match ControlType::from_key(key) {
                Some(ControlType::Commit) => groups.replay_end(EndTransaction { producer_id, commits: true }),
                Some(ControlType::Abort) => groups.replay_end(EndTransaction { producer_id, commits: false }),
                Some(ControlType::Other(_)) | None => (),
            }
            return;
        }
        // One record that makes no sense must not take all groups with it.
        let Ok(Some(record)) = Record::decode(key, value) else { return };
        match attributes.is_transactional() {
            true => groups.replay_in_transaction(producer_id, record),
            false => groups.replay(record, WallMs(batch.header().max_timestamp)),
        }
    })
}
