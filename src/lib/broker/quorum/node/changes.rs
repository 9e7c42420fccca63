//! Converts changes of the voters between their stored form and that of the `raft` crate.

use raft::eraftpb::{ConfChangeSingle, ConfChangeType, ConfChangeV2};

use crate::broker::quorum::message::raft_id_of;
use crate::types::BrokerId;

pub(super) fn kind_to_wire(kind: ConfChangeType) -> i8 {
    match kind {
        ConfChangeType::AddLearnerNode => 0,
        ConfChangeType::AddNode => 1,
        ConfChangeType::RemoveNode => 2,
    }
}

pub(super) fn kind_from_wire(kind: i8) -> ConfChangeType {
    match kind {
        0 => ConfChangeType::AddLearnerNode,
        1 => ConfChangeType::AddNode,
        _ => ConfChangeType::RemoveNode,
    }
}

pub(super) fn to_conf_change(kind: ConfChangeType, node: BrokerId) -> ConfChangeV2 {
    let mut single = ConfChangeSingle { node_id: raft_id_of(node), ..Default::default() };
    single.set_change_type(kind);
    let mut change = ConfChangeV2::default();
    change.set_changes(vec![single].into());
    change
}
