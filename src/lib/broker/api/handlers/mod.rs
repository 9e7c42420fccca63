//! The request handlers, one file per API key, and the helpers that they share.

pub mod k00_produce;
pub mod k01_fetch;
pub mod k02_list_offsets;
pub mod k03_metadata;
pub mod k08_offset_commit;
pub mod k09_offset_fetch;
pub mod k10_find_coordinator;
pub mod k11_join_group;
pub mod k12_heartbeat;
pub mod k13_leave_group;
pub mod k14_sync_group;
pub mod k15_describe_groups;
pub mod k16_list_groups;
pub mod k17_sasl_handshake;
pub mod k18_api_versions;
pub mod k19_create_topics;
pub mod k20_delete_topics;
pub mod k21_delete_records;
pub mod k22_init_producer_id;
pub mod k23_offset_for_leader_epoch;
pub mod k24_add_partitions_to_txn;
pub mod k25_add_offsets_to_txn;
pub mod k26_end_txn;
pub mod k27_write_txn_markers;
pub mod k28_txn_offset_commit;
pub mod k29_describe_acls;
pub mod k30009_maintain_logs;
pub mod k30_create_acls;
pub mod k31_delete_acls;
pub mod k32_describe_configs;
pub mod k33_alter_configs;
pub mod k34_alter_replica_log_dirs;
pub mod k35_describe_log_dirs;
pub mod k36_sasl_authenticate;
pub mod k37_create_partitions;
pub mod k42_delete_groups;
pub mod k43_elect_leaders;
pub mod k44_incremental_alter_configs;
pub mod k45_alter_partition_reassignments;
pub mod k46_list_partition_reassignments;
pub mod k47_offset_delete;
pub mod k48_describe_client_quotas;
pub mod k49_alter_client_quotas;
pub mod k50_describe_user_scram_credentials;
pub mod k51_alter_user_scram_credentials;
pub mod k55_describe_quorum;
pub mod k57_update_features;
pub mod k60_describe_cluster;
pub mod k61_describe_producers;
pub mod k64_unregister_broker;
pub mod k65_describe_transactions;
pub mod k66_list_transactions;
pub mod k68_consumer_group_heartbeat;
pub mod k69_consumer_group_describe;
pub mod k74_list_config_resources;
pub mod k75_describe_topic_partitions;
pub mod k76_share_group_heartbeat;
pub mod k77_share_group_describe;
pub mod k78_share_fetch;
pub mod k79_share_acknowledge;
pub mod k80_add_raft_voter;
pub mod k81_remove_raft_voter;
pub mod k88_streams_group_heartbeat;
pub mod k89_streams_group_describe;
pub mod k90_describe_share_group_offsets;
pub mod k91_alter_share_group_offsets;
pub mod k92_delete_share_group_offsets;

mod acls;
mod configs;
mod groups;
mod restored;
mod share;

pub use configs::{check_cordon, config_resource};

use std::collections::{BTreeMap, BTreeSet};

use crate::broker::controller::{Broker, ClusterImage};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;
use crate::types::BrokerId;

use super::authorization::AclResource;
use super::context::Context;
use super::node::Node;

/// The error message for an authorization failure.
const NOT_AUTHORIZED: &str = "Authorization failed.";
/// The error message for an exceeded controller mutation quota.
const OVER_QUOTA: &str = "The throttling quota has been exceeded.";
/// The value of an `authorized_operations` field that the client did not request.
const OPERATIONS_OMITTED: i32 = i32::MIN;

/// Returns the `cluster_authorized_operations` field. It needs the Describe permission on the
/// cluster.
fn cluster_operations(cx: &Context, requested: bool) -> i32 {
    if !requested {
        OPERATIONS_OMITTED
    } else if cx.is_authorized(AclOperation::Describe, AclResource::Cluster) {
        cx.operations(AclResource::Cluster)
    } else {
        0
    }
}

/// Removes duplicate entries and keeps the order. Otherwise a request that repeats one name could
/// cause a response thousands of times its size.
fn once<T, K: Ord>(mut requested: Vec<T>, named: impl Fn(&T) -> K) -> impl Iterator<Item = T> {
    let mut seen = BTreeSet::new();
    let mut distinct_count = 0;
    for index in 0..requested.len() {
        if seen.insert(named(&requested[index])) {
            requested.swap(distinct_count, index);
            distinct_count += 1;
        }
    }
    requested.truncate(distinct_count);
    requested.into_iter()
}

/// Like [`once`], for entries that have contents, such as a topic's partitions: `merge` adds each
/// repeat to the first entry of its name.
fn merged<T, K: Ord>(
    entries: Vec<T>,
    name_of: impl Fn(&T) -> K,
    merge: impl Fn(&mut T, T),
) -> std::vec::IntoIter<T> {
    let mut positions = BTreeMap::new();
    let mut distinct = Vec::new();
    for entry in entries {
        let position = *positions.entry(name_of(&entry)).or_insert(distinct.len());
        match distinct.get_mut(position) {
            Some(first) => merge(first, entry),
            None => distinct.push(entry),
        }
    }
    distinct.into_iter()
}

/// Returns the absolute path of the data directory, as reported to clients.
fn log_dir(cx: &Context) -> String {
    let dir = cx.node.data_dir.path();
    dir.canonicalize().unwrap_or_else(|_| dir.to_owned()).to_string_lossy().into_owned()
}

/// Returns the replicas whose brokers are fenced or unregistered.
fn offline(image: &ClusterImage, replicas: &[BrokerId]) -> Vec<i32> {
    let is_online = |id: &BrokerId| image.broker(*id).is_some_and(|broker| !broker.fenced);
    replicas.iter().filter(|id| !is_online(id)).map(|id| id.get()).collect()
}

/// Returns the endpoints of the leaders that a response names (KIP-951). Each API has its own
/// endpoint type, which `build` creates from the id, host, port and rack.
fn leader_endpoints<T>(
    cx: &Context,
    leaders: &BTreeSet<BrokerId>,
    build: impl Fn(i32, String, i32, Option<String>) -> T,
) -> Vec<T> {
    if leaders.is_empty() {
        return Vec::new();
    }
    let image = cx.node.image();
    let endpoint = |broker: &Broker| {
        let (host, port) = cx.address_of(broker.id, &image)?;
        Some(build(broker.id.get(), host, i32::from(port), broker.rack.clone()))
    };
    leaders.iter().filter_map(|id| image.broker(*id)).filter_map(endpoint).collect()
}

/// Returns the controller id for a response: the actual controller if the client can reach it, or
/// -1 if there is none.
fn controller_id(cx: &Context, image: &ClusterImage) -> i32 {
    let serving = cx
        .node
        .controller_client
        .controller_id()
        .filter(|id| image.broker(*id).is_some_and(|broker| !broker.fenced));
    // Otherwise name this node, since any node forwards controller requests.
    serving
        .map(|id| if cx.address_of(id, image).is_some() { id } else { cx.node.id() })
        .map_or(-1, BrokerId::get)
}

/// Replaces PRODUCER_FENCED with INVALID_PRODUCER_EPOCH for request versions below `from`, which do
/// not know it.
fn downgrade_fenced(from: i16, version: i16, code: ErrorCode) -> ErrorCode {
    if version < from && code == ErrorCode::ProducerFenced {
        ErrorCode::InvalidProducerEpoch
    } else {
        code
    }
}

/// Returns the error for a member's heartbeat that failed with `code`. A reset or restore of a
/// local cluster can remove the whole group. Clients treat GROUP_ID_NOT_FOUND as fatal, but join
/// again after UNKNOWN_MEMBER_ID.
fn heartbeat_error(node: &Node, member_epoch: i32, code: ErrorCode) -> ErrorCode {
    let was_restored = || node.image().annotations().restore_epoch.get() > 0;
    if code == ErrorCode::GroupIdNotFound && member_epoch > 0 && was_restored() {
        ErrorCode::UnknownMemberId
    } else {
        code
    }
}
