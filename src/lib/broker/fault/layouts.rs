//! One row for each API that clients call: the names in its request, and the fields of its response
//! in which Kafka reports an error.

use super::walk::{Layout, RequestPart, Walk};
use crate::protocol::api::{self, ApiKey, Request};
use crate::protocol::error::ErrorCode;
use crate::types::Uuid;

const NOTHING: u8 = 0;
pub(super) const TOPIC: u8 = 1;
pub(super) const PARTITION: u8 = 2;
pub(super) const GROUP: u8 = 4;
pub(super) const TXN: u8 = 8;
const PARTITIONS: u8 = TOPIC | PARTITION;

/// Returns the layout of an API, or `None` for an inter-broker API.
pub fn layout_of(api: ApiKey) -> Option<&'static Layout> {
    LAYOUTS.iter().find(|layout| layout.api == api)
}

/// A row is `Request, …: keys => statement;`. The statement visits each target, and moves failing
/// ones from the request to the response.
macro_rules! layouts {
    (
        |$request:ident, $response:ident, $walk:ident|
        $($($module:ident::$name:ident),+: $keys:expr => $body:expr;)*
    ) => {
        #[allow(unused_variables)]
        pub(super) const LAYOUTS: &[Layout] = &[$($(Layout {
            api: <api::$module::$name as Request>::KEY,
            keys: $keys,
            run: |walk| walk.apply::<api::$module::$name>(|$request, $response, $walk| { $body; }),
        },)+)*];
    };
}

/// Visits a list whose entries each have one result. `$enter` names the entry, and the remaining
/// arguments fill its result.
macro_rules! entries {
    (
        $walk:ident, $entries:expr => $results:expr,
        |$entry:pat_param| $enter:expr $(, $field:ident: $value:expr)*
    ) => {
        $entries.retain(|$entry| {
            $walk.scope = RequestPart::default();
            $enter;
            let Some(code) = $walk.visit(None) else { return true };
            let result = add(&mut $results);
            result.error_code = code;
            $(result.$field = $value;)*
            false
        })
    };
}

/// Visits a list of topics with partitions. Each `=>` pairs a field of the request with its
/// counterpart in the response: the list of topics, a topic's name and id, and its list of
/// partitions with their index. Then come the error field and other fields to set.
macro_rules! partitions {
    (
        $walk:ident, $topics:expr => $results:expr,
        [$($name:ident => $result_name:ident)?; $($id:ident)?],
        $partitions:ident $(.$index:ident)? => $result_partitions:ident.$result_index:ident,
        $error:ident $(, $field:ident: $value:expr)*
    ) => {
        $topics.retain_mut(|topic| {
            let name = partitions!(@or $(&topic.$name,)? "");
            $walk.topic(name, partitions!(@or $(topic.$id,)? Uuid::ZERO));
            let was_empty = topic.$partitions.is_empty();
            topic.$partitions.retain(|partition| {
                let index = (*partition)$(.$index)?;
                let Some(code) = $walk.visit(Some(index)) else { return true };
                let parent = find_or_add(&mut $results, |it| {
                    true $(&& it.$result_name == topic.$name)? $(&& it.$id == topic.$id)?
                });
                $(parent.$result_name.clone_from(&topic.$name);)?
                $(parent.$id = topic.$id;)?
                let result = add(&mut parent.$result_partitions);
                result.$result_index = index;
                result.$error = code;
                $(result.$field = $value;)*
                false
            });
            was_empty || !topic.$partitions.is_empty()
        })
    };
    (@or $first:expr $(, $default:expr)?) => { $first };
}

layouts! { |request, response, walk|
    k00_produce::ProduceRequest: TXN | PARTITIONS =>
        for topic in &request.topic_data {
            walk.txn(request.transactional_id.as_deref()).topic(&topic.name, topic.topic_id);
            for partition in &topic.partition_data {
                walk.leave_to_handler(partition.index);
            }
        };
    k01_fetch::FetchRequest: PARTITIONS =>
        if walk.version < 7 || !walk.fail_above(&mut response.error_code, true, concerns_session) {
            for topic in &request.topics {
                walk.topic(&topic.topic, topic.topic_id);
                for partition in &topic.partitions {
                    walk.leave_to_handler(partition.partition);
                }
            }
            let session = if request.session_epoch > 0 {
                walk.node.fetch_session(request.session_id)
            } else {
                Vec::new()
            };
            for (name, id, index) in session {
                if !request.forgotten_topics_data.iter().any(|it| {
                    it.topic == name && it.topic_id == id && it.partitions.contains(&index)
                }) {
                    walk.topic(&name, id).leave_to_handler(index);
                }
            }
        };
    k78_share_fetch::ShareFetchRequest: GROUP | PARTITIONS => {
        let group = request.group_id.as_deref().unwrap_or_default();
        let member = request.member_id.as_deref().unwrap_or_default();
        let mut all = if request.share_session_epoch > 0 {
            walk.node.share_session(group, member)
        } else {
            Vec::new()
        };
        all.retain(|(id, index)| {
            !request
                .forgotten_topics_data
                .iter()
                .any(|it| it.topic_id == *id && it.partitions.contains(index))
        });
        for topic in &request.topics {
            all.extend(
                topic
                    .partitions
                    .iter()
                    .map(|partition| (topic.topic_id, partition.partition_index)),
            );
        }
        if !walk.group(group).fail_above(
            &mut response.error_code,
            !all.is_empty(),
            concerns_share_session,
        ) {
            for (id, index) in all {
                walk.topic("", id).leave_to_handler(index);
            }
        }
    };
    k79_share_acknowledge::ShareAcknowledgeRequest: GROUP | PARTITIONS => {
        walk.group(request.group_id.as_deref().unwrap_or_default());
        if !walk.fail_above(
            &mut response.error_code,
            !request.topics.is_empty(),
            concerns_share_session,
        ) {
            // The handler must advance the session's epoch.
            walk.has_rest = true;
            partitions!(walk, request.topics => response.responses, [; topic_id],
                partitions.partition_index => partitions.partition_index, error_code,
                current_leader: NO_LEADER);
        }
    };

    // Errors per partition.
    k02_list_offsets::ListOffsetsRequest: PARTITIONS =>
        partitions!(walk, request.topics => response.topics, [name => name;],
            partitions.partition_index => partitions.partition_index, error_code);
    k08_offset_commit::OffsetCommitRequest: GROUP | PARTITIONS => {
        walk.group(&request.group_id);
        partitions!(walk, request.topics => response.topics, [name => name; topic_id],
            partitions.partition_index => partitions.partition_index, error_code);
    };
    k21_delete_records::DeleteRecordsRequest: PARTITIONS =>
        partitions!(walk, request.topics => response.topics, [name => name;],
            partitions.partition_index => partitions.partition_index, error_code,
            low_watermark: -1);
    k23_offset_for_leader_epoch::OffsetForLeaderEpochRequest: PARTITIONS =>
        partitions!(walk, request.topics => response.topics, [topic => topic;],
            partitions.partition => partitions.partition, error_code);
    k24_add_partitions_to_txn::AddPartitionsToTxnRequest: TXN | PARTITIONS =>
        if walk.version < 4 {
            walk.txn(Some(&request.v3_and_below_transactional_id));
            partitions!(walk, request.v3_and_below_topics => response.results_by_topic_v3_and_below,
                [name => name;], partitions => results_by_partition.partition_index,
                partition_error_code);
        } else {
            for txn in &mut request.transactions {
                let result = find_or_add(&mut response.results_by_transaction, |it| {
                    it.transactional_id == txn.transactional_id
                });
                result.transactional_id.clone_from(&txn.transactional_id);
                walk.txn(Some(&txn.transactional_id));
                partitions!(walk, txn.topics => result.topic_results, [name => name;],
                    partitions => results_by_partition.partition_index, partition_error_code);
            }
        };
    k27_write_txn_markers::WriteTxnMarkersRequest: PARTITIONS =>
        for marker in &mut request.markers {
            let result =
                find_or_add(&mut response.markers, |it| it.producer_id == marker.producer_id);
            result.producer_id = marker.producer_id;
            partitions!(walk, marker.topics => result.topics, [name => name;],
                partition_indexes => partitions.partition_index, error_code);
        };
    k28_txn_offset_commit::TxnOffsetCommitRequest: TXN | GROUP | PARTITIONS => {
        walk.txn(Some(&request.transactional_id)).group(&request.group_id);
        partitions!(walk, request.topics => response.topics, [name => name; topic_id],
            partitions.partition_index => partitions.partition_index, error_code);
    };
    k34_alter_replica_log_dirs::AlterReplicaLogDirsRequest: PARTITIONS =>
        for dir in &mut request.dirs {
            partitions!(walk, dir.topics => response.results, [name => topic_name;],
                partitions => partitions.partition_index, error_code);
        };
    k61_describe_producers::DescribeProducersRequest: PARTITIONS =>
        partitions!(walk, request.topics => response.topics, [name => name;],
            partition_indexes => partitions.partition_index, error_code);

    // Errors per partition or for the request, depending on the code.
    k09_offset_fetch::OffsetFetchRequest: GROUP | PARTITIONS =>
        if walk.version < 8 {
            let has_topics = request.topics.as_ref().is_some_and(|topics| !topics.is_empty());
            walk.group(&request.group_id);
            if (walk.version < 2
                || !walk.fail_above(&mut response.error_code, has_topics, concerns_request))
                && let Some(topics) = &mut request.topics
            {
                partitions!(walk, topics => response.topics, [name => name;],
                    partition_indexes => partitions.partition_index, error_code,
                    committed_offset: -1, metadata: Some(String::new()));
            }
        } else {
            request.groups.retain_mut(|group| {
                let result = find_or_add(&mut response.groups, |it| it.group_id == group.group_id);
                result.group_id.clone_from(&group.group_id);
                let has_topics = group.topics.as_ref().is_some_and(|topics| !topics.is_empty());
                let has_failed = walk.group(&group.group_id).fail_above(
                    &mut result.error_code,
                    has_topics,
                    concerns_request,
                );
                if !has_failed && let Some(topics) = &mut group.topics {
                    partitions!(walk, topics => result.topics, [name => name; topic_id],
                        partition_indexes => partitions.partition_index, error_code,
                        committed_offset: -1, metadata: Some(String::new()));
                }
                !has_failed
            });
        };
    k43_elect_leaders::ElectLeadersRequest: PARTITIONS => {
        let has_topics = request.topic_partitions.as_ref().is_some_and(|topics| !topics.is_empty());
        if (walk.version < 1
            || !walk.fail_above(&mut response.error_code, has_topics, concerns_request))
            && let Some(topics) = &mut request.topic_partitions
        {
            partitions!(walk, topics => response.replica_election_results, [topic => topic;],
                partitions => partition_result.partition_id, error_code);
        }
    };
    k45_alter_partition_reassignments::AlterPartitionReassignmentsRequest: PARTITIONS =>
        if !walk.fail_above(&mut response.error_code, !request.topics.is_empty(), concerns_request)
        {
            partitions!(walk, request.topics => response.responses, [name => name;],
                partitions.partition_index => partitions.partition_index, error_code);
        };
    k47_offset_delete::OffsetDeleteRequest: GROUP | PARTITIONS =>
        if !walk.group(&request.group_id).fail_above(
            &mut response.error_code,
            !request.topics.is_empty(),
            concerns_request,
        ) {
            partitions!(walk, request.topics => response.topics, [name => name;],
                partitions.partition_index => partitions.partition_index, error_code);
        };
    k90_describe_share_group_offsets::DescribeShareGroupOffsetsRequest: GROUP | PARTITIONS =>
        request.groups.retain_mut(|group| {
            let result = find_or_add(&mut response.groups, |it| it.group_id == group.group_id);
            result.group_id.clone_from(&group.group_id);
            let has_topics = group.topics.as_ref().is_some_and(|topics| !topics.is_empty());
            let has_failed = walk.group(&group.group_id).fail_above(
                &mut result.error_code,
                has_topics,
                concerns_request,
            );
            if !has_failed && let Some(topics) = &mut group.topics {
                partitions!(walk, topics => result.topics, [topic_name => topic_name;],
                    partitions => partitions.partition_index, error_code, start_offset: -1);
            }
            !has_failed
        });
    k91_alter_share_group_offsets::AlterShareGroupOffsetsRequest: GROUP | PARTITIONS =>
        if !walk.group(&request.group_id).fail_above(
            &mut response.error_code,
            !request.topics.is_empty(),
            concerns_request,
        ) {
            partitions!(walk, request.topics => response.responses, [topic_name => topic_name;],
                partitions.partition_index => partitions.partition_index, error_code);
        };
    k92_delete_share_group_offsets::DeleteShareGroupOffsetsRequest: GROUP | TOPIC =>
        if !walk.group(&request.group_id).fail_above(
            &mut response.error_code,
            !request.topics.is_empty(),
            concerns_request,
        ) {
            entries!(walk, request.topics => response.responses,
                |it| walk.group(&request.group_id).topic(&it.topic_name, Uuid::ZERO),
                topic_name: it.topic_name.clone());
        };

    // Errors per topic.
    k03_metadata::MetadataRequest: TOPIC =>
        if walk.version < 13
            || !walk.fail_above(&mut response.error_code, true, |code| {
                code == ErrorCode::RebootstrapRequired
            })
        {
            // The handler must list the brokers.
            walk.has_rest = true;
            match request.topics.as_mut().filter(|topics| walk.version > 0 || !topics.is_empty()) {
                Some(topics) => topics.retain(|topic| {
                    let id = if topic.name.as_deref().is_none_or(str::is_empty) {
                        topic.topic_id
                    } else {
                        Uuid::ZERO
                    };
                    let Some(code) =
                        walk.topic(topic.name.as_deref().unwrap_or_default(), id).visit(None)
                    else {
                        return true;
                    };
                    // In version 0, a request that has no topics left gets all of them.
                    let result = find_or_add(&mut response.topics, |it| {
                        id == Uuid::ZERO && it.name == topic.name
                    });
                    result.error_code = code;
                    result.name = topic.name.clone();
                    result.topic_id = id;
                    result.partitions = Vec::new();
                    false
                }),
                None => {
                    for name in walk.node.topic_names() {
                        if let Some(code) = walk.topic(&name, Uuid::ZERO).visit(None)
                            && let Some(result) = response
                                .topics
                                .iter_mut()
                                .find(|it| it.name.as_ref() == Some(&name))
                        {
                            result.error_code = code;
                            result.partitions = Vec::new();
                        }
                    }
                }
            }
        };
    k75_describe_topic_partitions::DescribeTopicPartitionsRequest: TOPIC => {
        // The request stays complete, because an empty one means all topics.
        walk.has_rest = true;
        let named: Vec<String> = request.topics.iter().map(|topic| topic.name.clone()).collect();
        for name in if named.is_empty() { walk.node.topic_names() } else { named } {
            if let Some(code) = walk.topic(&name, Uuid::ZERO).visit(None)
                && let Some(result) =
                    response.topics.iter_mut().find(|it| it.name.as_ref() == Some(&name))
            {
                result.error_code = code;
                result.partitions = Vec::new();
            }
        }
    };
    k19_create_topics::CreateTopicsRequest: TOPIC =>
        entries!(walk, request.topics => response.topics, |it| walk.topic(&it.name, Uuid::ZERO),
            name: it.name.clone());
    k20_delete_topics::DeleteTopicsRequest: TOPIC => {
        entries!(walk, request.topic_names => response.responses,
            |name| walk.topic(name, Uuid::ZERO), name: Some(name.clone()));
        entries!(walk, request.topics => response.responses,
            |it| walk.topic(it.name.as_deref().unwrap_or_default(), it.topic_id),
            name: it.name.clone(), topic_id: it.topic_id);
    };
    k37_create_partitions::CreatePartitionsRequest: TOPIC =>
        entries!(walk, request.topics => response.results, |it| walk.topic(&it.name, Uuid::ZERO),
            name: it.name.clone());

    // Errors per group, transactional id or other entry.
    k10_find_coordinator::FindCoordinatorRequest: GROUP | TXN =>
        if walk.version >= 4 {
            entries!(walk, request.coordinator_keys => response.coordinators,
                |key| enter_coordinator(walk, request.key_type, key), key: key.clone(), node_id: -1,
                port: -1);
        } else {
            enter_coordinator(walk, request.key_type, &request.key);
            if walk.fail(&mut response.error_code) {
                response.node_id = -1;
                response.port = -1;
            }
        };
    k15_describe_groups::DescribeGroupsRequest: GROUP =>
        entries!(walk, request.groups => response.groups, |id| walk.group(id),
            group_id: id.clone());
    k42_delete_groups::DeleteGroupsRequest: GROUP =>
        entries!(walk, request.groups_names => response.results, |id| walk.group(id),
            group_id: id.clone());
    k69_consumer_group_describe::ConsumerGroupDescribeRequest,
    k77_share_group_describe::ShareGroupDescribeRequest,
    k89_streams_group_describe::StreamsGroupDescribeRequest: GROUP =>
        entries!(walk, request.group_ids => response.groups, |id| walk.group(id),
            group_id: id.clone());
    k65_describe_transactions::DescribeTransactionsRequest: TXN =>
        entries!(walk, request.transactional_ids => response.transaction_states,
            |id| walk.txn(Some(id)), transactional_id: id.clone());
    k32_describe_configs::DescribeConfigsRequest: TOPIC | GROUP =>
        entries!(walk, request.resources => response.results,
            |it| enter_resource(walk, it.resource_type, &it.resource_name),
            resource_type: it.resource_type, resource_name: it.resource_name.clone());
    k33_alter_configs::AlterConfigsRequest,
    k44_incremental_alter_configs::IncrementalAlterConfigsRequest: TOPIC | GROUP =>
        entries!(walk, request.resources => response.responses,
            |it| enter_resource(walk, it.resource_type, &it.resource_name),
            resource_type: it.resource_type, resource_name: it.resource_name.clone());
    k30_create_acls::CreateAclsRequest: NOTHING =>
        entries!(walk, request.creations => response.results, |_| {});
    k31_delete_acls::DeleteAclsRequest: NOTHING =>
        entries!(walk, request.filters => response.filter_results, |_| {});
    k49_alter_client_quotas::AlterClientQuotasRequest: NOTHING =>
        entries!(walk, request.entries => response.entries, |it| {},
            entity: it.entity.iter().map(quota_entity).collect());
    k51_alter_user_scram_credentials::AlterUserScramCredentialsRequest: NOTHING =>
        if let Some(code) = walk.visit(None) {
            for user in request
                .deletions
                .iter()
                .map(|it| &it.name)
                .chain(request.upsertions.iter().map(|it| &it.name))
            {
                let result = find_or_add(&mut response.results, |it| it.user == *user);
                result.user = user.clone();
                result.error_code = code;
            }
        };

    // One error for the request.
    k11_join_group::JoinGroupRequest: GROUP =>
        if walk.group(&request.group_id).fail(&mut response.error_code) {
            response.member_id.clone_from(&request.member_id);
        };
    k12_heartbeat::HeartbeatRequest, k13_leave_group::LeaveGroupRequest,
    k14_sync_group::SyncGroupRequest, k68_consumer_group_heartbeat::ConsumerGroupHeartbeatRequest,
    k76_share_group_heartbeat::ShareGroupHeartbeatRequest,
    k88_streams_group_heartbeat::StreamsGroupHeartbeatRequest: GROUP =>
        walk.group(&request.group_id).fail(&mut response.error_code);
    k22_init_producer_id::InitProducerIdRequest: TXN =>
        if walk.txn(request.transactional_id.as_deref()).fail(&mut response.error_code) {
            response.producer_epoch = -1;
        };
    k25_add_offsets_to_txn::AddOffsetsToTxnRequest: TXN | GROUP =>
        walk.txn(Some(&request.transactional_id))
            .group(&request.group_id)
            .fail(&mut response.error_code);
    k26_end_txn::EndTxnRequest: TXN =>
        walk.txn(Some(&request.transactional_id)).fail(&mut response.error_code);
    k18_api_versions::ApiVersionsRequest: NOTHING =>
        if walk.fail(&mut response.error_code)
            && response.error_code == ErrorCode::UnsupportedVersion.code()
        {
            // This error comes in version 0, with the range that the client may retry with
            // (KIP-511).
            let range = add(&mut response.api_keys);
            range.api_key = ApiKey::ApiVersions.number();
            range.max_version = (walk.version - 1).max(0);
            walk.version = 0;
        };
    k35_describe_log_dirs::DescribeLogDirsRequest: NOTHING =>
        if let Some(code) = walk.visit(None) {
            let is_top_level = walk.version >= 3 && code != ErrorCode::KafkaStorageError.code();
            if is_top_level {
                response.error_code = code;
            } else {
                add(&mut response.results).error_code = code;
            }
        };
    k16_list_groups::ListGroupsRequest, k17_sasl_handshake::SaslHandshakeRequest,
    k29_describe_acls::DescribeAclsRequest, k36_sasl_authenticate::SaslAuthenticateRequest,
    k46_list_partition_reassignments::ListPartitionReassignmentsRequest,
    k48_describe_client_quotas::DescribeClientQuotasRequest,
    k50_describe_user_scram_credentials::DescribeUserScramCredentialsRequest,
    k55_describe_quorum::DescribeQuorumRequest, k57_update_features::UpdateFeaturesRequest,
    k60_describe_cluster::DescribeClusterRequest, k64_unregister_broker::UnregisterBrokerRequest,
    k66_list_transactions::ListTransactionsRequest,
    k74_list_config_resources::ListConfigResourcesRequest, k80_add_raft_voter::AddRaftVoterRequest,
    k81_remove_raft_voter::RemoveRaftVoterRequest: NOTHING =>
        walk.fail(&mut response.error_code);
}

const NO_LEADER: api::k78_share_fetch::CurrentLeader =
    api::k78_share_fetch::CurrentLeader { leader_id: -1, leader_epoch: -1 };

fn concerns_session(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::FetchSessionIdNotFound
            | ErrorCode::InvalidFetchSessionEpoch
            | ErrorCode::FetchSessionTopicIdError
    )
}

fn concerns_share_session(code: ErrorCode) -> bool {
    use ErrorCode::{
        GroupAuthorizationFailed, InvalidShareSessionEpoch, ShareSessionLimitReached,
        ShareSessionNotFound, UnknownMemberId,
    };
    matches!(
        code,
        ShareSessionNotFound
            | InvalidShareSessionEpoch
            | ShareSessionLimitReached
            | GroupAuthorizationFailed
            | UnknownMemberId
    )
}

/// Whether the group and admin APIs that have both kinds of field report this error for the request
/// or group instead of per partition.
fn concerns_request(code: ErrorCode) -> bool {
    use ErrorCode::*;
    let of_topic = matches!(
        code,
        UnknownTopicOrPartition | UnknownTopicId | InvalidTopicException | TopicAuthorizationFailed
    );
    let of_offset = matches!(code, UnstableOffsetCommit | GroupSubscribedToTopic);
    let of_leader = matches!(
        code,
        PreferredLeaderNotAvailable
            | EligibleLeadersNotAvailable
            | ElectionNotNeeded
            | LeaderNotAvailable
    );
    let of_replicas = matches!(
        code,
        InvalidReplicaAssignment
            | InvalidReplicationFactor
            | NoReassignmentInProgress
            | NotLeaderOrFollower
    );
    !(of_topic || of_offset || of_leader || of_replicas)
}

fn enter_coordinator(walk: &mut Walk<'_>, key_type: i8, key: &str) {
    const TRANSACTION: i8 = 1;
    if key_type == TRANSACTION {
        walk.txn(Some(key));
    } else {
        walk.group(key);
    }
}

fn enter_resource(walk: &mut Walk<'_>, resource_type: i8, name: &str) {
    const TOPIC_CONFIGS: i8 = 2;
    const GROUP_CONFIGS: i8 = 32;
    if resource_type == TOPIC_CONFIGS {
        walk.topic(name, Uuid::ZERO);
    } else if resource_type == GROUP_CONFIGS {
        walk.group(name);
    }
}

fn quota_entity(
    entity: &api::k49_alter_client_quotas::RequestEntity,
) -> api::k49_alter_client_quotas::ResponseEntity {
    api::k49_alter_client_quotas::ResponseEntity {
        entity_type: entity.entity_type.clone(),
        entity_name: entity.entity_name.clone(),
    }
}

fn add<T: Default>(list: &mut Vec<T>) -> &mut T {
    list.push(T::default());
    list.last_mut().expect("an item was just added")
}

fn find_or_add<T: Default>(list: &mut Vec<T>, is_wanted: impl Fn(&T) -> bool) -> &mut T {
    match list.iter().position(is_wanted) {
        Some(index) => &mut list[index],
        None => add(list),
    }
}
