//! Injects errors into every version of every API that a node advertises, and checks the field that
//! reports them.

use klog::internal::cluster::FaultSpec;
use klog::internal::protocol::api::{self, ApiKey, Request};
use klog::internal::protocol::codec::{Reader, Wire, Writer};
use klog::internal::protocol::error::ErrorCode;
use klog::internal::protocol::header::RequestHeader;
use klog::types::Uuid;

use super::{Fixture, add};
use crate::support::raw::RawConnection;

/// The name of every topic, group and transactional id in the requests.
const NAME: &str = "orders";

struct Row {
    api: ApiKey,
    /// Encodes a request for the topic with this id.
    request: fn(i16, Uuid, &mut Writer),
    /// Decodes a response and returns the field that should have the error.
    error: fn(i16, &mut Reader) -> i16,
}

/// A row is `Request { statements that fill it } => the error field;`.
macro_rules! rows {
    (|$r:ident, $v:ident, $id:ident| $($module:ident::$name:ident $fill:block => $error:expr;)*) => {
        &[$(Row {
            api: <api::$module::$name as Request>::KEY,
            request: |$v, $id, out| {
                let mut $r = api::$module::$name::default();
                $fill
                $r.put(<api::$module::$name as Request>::KEY.version($v), out);
            },
            error: |$v, input| {
                let version = <api::$module::$name as Request>::KEY.version($v);
                let $r = <api::$module::$name as Request>::Response::get(version, input).unwrap();
                $error
            },
        }),*]
    };
}

/// Adds a topic with partition 0 to a list.
macro_rules! topic {
    ($topics:expr, $partitions:ident $(, $field:ident = $value:expr)*) => {{
        let topic = add(&mut $topics);
        $(topic.$field = $value;)*
        add(&mut topic.$partitions);
    }};
}

fn name() -> String {
    NAME.to_owned()
}

/// The position of a partition-level error.
#[allow(unused_variables, unused_mut)]
const INNERMOST: &[Row] = rows! { |r, v, id|
    k00_produce::ProduceRequest {
        (r.acks, r.transactional_id) = (1, Some(name()));

        topic!(r.topic_data, partition_data, name = name(), topic_id = id);
    } => r.responses[0].partition_responses[0].error_code;
    k01_fetch::FetchRequest { topic!(r.topics, partitions, topic = name(), topic_id = id); } => r.responses[0].partitions[0].error_code;
    k02_list_offsets::ListOffsetsRequest { topic!(r.topics, partitions, name = name()); } => r.topics[0].partitions[0].error_code;
    k03_metadata::MetadataRequest { add(r.topics.insert(Vec::new())).name = Some(name()); } => r.topics[0].error_code;
    k03_metadata::MetadataRequest {} => r.topics.iter().find(|topic| topic.name == Some(name())).unwrap().error_code;
    k08_offset_commit::OffsetCommitRequest { r.group_id = name(); topic!(r.topics, partitions, name = name(), topic_id = id); }
        => r.topics[0].partitions[0].error_code;
    k09_offset_fetch::OffsetFetchRequest {
        r.group_id = name();
        topic!(*r.topics.insert(Vec::new()), partition_indexes, name = name());
        add(&mut r.groups).group_id = name();
        topic!(*r.groups[0].topics.insert(Vec::new()), partition_indexes, name = name(), topic_id = id);
    } => if v < 8 { r.topics[0].partitions[0].error_code } else { r.groups[0].topics[0].partitions[0].error_code };
    k10_find_coordinator::FindCoordinatorRequest { (r.key, r.coordinator_keys) = (name(), vec![name()]); }
        => if v < 4 { r.error_code } else { r.coordinators[0].error_code };
    k11_join_group::JoinGroupRequest { r.group_id = name(); } => r.error_code;
    k12_heartbeat::HeartbeatRequest { r.group_id = name(); } => r.error_code;
    k13_leave_group::LeaveGroupRequest { r.group_id = name(); } => r.error_code;
    k14_sync_group::SyncGroupRequest { r.group_id = name(); } => r.error_code;
    k15_describe_groups::DescribeGroupsRequest { r.groups.push(name()); } => r.groups[0].error_code;
    k16_list_groups::ListGroupsRequest {} => r.error_code;
    k17_sasl_handshake::SaslHandshakeRequest {} => r.error_code;
    k18_api_versions::ApiVersionsRequest {} => r.error_code;
    k19_create_topics::CreateTopicsRequest { add(&mut r.topics).name = name(); } => r.topics[0].error_code;
    k20_delete_topics::DeleteTopicsRequest { r.topic_names.push(name()); add(&mut r.topics).topic_id = id; } => r.responses[0].error_code;
    k21_delete_records::DeleteRecordsRequest { topic!(r.topics, partitions, name = name()); } => r.topics[0].partitions[0].error_code;
    k22_init_producer_id::InitProducerIdRequest { r.transactional_id = Some(name()); } => r.error_code;
    k23_offset_for_leader_epoch::OffsetForLeaderEpochRequest { topic!(r.topics, partitions, topic = name()); }
        => r.topics[0].partitions[0].error_code;
    k24_add_partitions_to_txn::AddPartitionsToTxnRequest {
        r.v3_and_below_transactional_id = name();
        topic!(r.v3_and_below_topics, partitions, name = name());
        add(&mut r.transactions).transactional_id = name();
        topic!(r.transactions[0].topics, partitions, name = name());
    } => match v {
        ..4 => r.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code,
        _ => r.results_by_transaction[0].topic_results[0].results_by_partition[0].partition_error_code,
    };
    k25_add_offsets_to_txn::AddOffsetsToTxnRequest { (r.transactional_id, r.group_id) = (name(), name()); } => r.error_code;
    k26_end_txn::EndTxnRequest { r.transactional_id = name(); } => r.error_code;
    k27_write_txn_markers::WriteTxnMarkersRequest { topic!(add(&mut r.markers).topics, partition_indexes, name = name()); }
        => r.markers[0].topics[0].partitions[0].error_code;
    k28_txn_offset_commit::TxnOffsetCommitRequest {
        (r.transactional_id, r.group_id) = (name(), name());
        topic!(r.topics, partitions, name = name(), topic_id = id);
    } => r.topics[0].partitions[0].error_code;
    k29_describe_acls::DescribeAclsRequest {} => r.error_code;
    k30_create_acls::CreateAclsRequest { add(&mut r.creations); } => r.results[0].error_code;
    k31_delete_acls::DeleteAclsRequest { add(&mut r.filters); } => r.filter_results[0].error_code;
    k32_describe_configs::DescribeConfigsRequest { add(&mut r.resources).resource_type = 2; r.resources[0].resource_name = name(); }
        => r.results[0].error_code;
    k33_alter_configs::AlterConfigsRequest { add(&mut r.resources).resource_type = 2; r.resources[0].resource_name = name(); }
        => r.responses[0].error_code;
    k34_alter_replica_log_dirs::AlterReplicaLogDirsRequest { topic!(add(&mut r.dirs).topics, partitions, name = name()); }
        => r.results[0].partitions[0].error_code;
    k35_describe_log_dirs::DescribeLogDirsRequest {} => if v < 3 { r.results[0].error_code } else { r.error_code };
    k36_sasl_authenticate::SaslAuthenticateRequest {} => r.error_code;
    k37_create_partitions::CreatePartitionsRequest { add(&mut r.topics).name = name(); } => r.results[0].error_code;
    k42_delete_groups::DeleteGroupsRequest { r.groups_names.push(name()); } => r.results[0].error_code;
    k43_elect_leaders::ElectLeadersRequest { topic!(*r.topic_partitions.insert(Vec::new()), partitions, topic = name()); }
        => r.replica_election_results[0].partition_result[0].error_code;
    k44_incremental_alter_configs::IncrementalAlterConfigsRequest {
        add(&mut r.resources).resource_type = 2;
        r.resources[0].resource_name = name();
    } => r.responses[0].error_code;
    k45_alter_partition_reassignments::AlterPartitionReassignmentsRequest { topic!(r.topics, partitions, name = name()); }
        => r.responses[0].partitions[0].error_code;
    k46_list_partition_reassignments::ListPartitionReassignmentsRequest {} => r.error_code;
    k47_offset_delete::OffsetDeleteRequest { r.group_id = name(); topic!(r.topics, partitions, name = name()); }
        => r.topics[0].partitions[0].error_code;
    k48_describe_client_quotas::DescribeClientQuotasRequest {} => r.error_code;
    k49_alter_client_quotas::AlterClientQuotasRequest { add(&mut r.entries); } => r.entries[0].error_code;
    k50_describe_user_scram_credentials::DescribeUserScramCredentialsRequest {} => r.error_code;
    k51_alter_user_scram_credentials::AlterUserScramCredentialsRequest { add(&mut r.deletions); } => r.results[0].error_code;
    k55_describe_quorum::DescribeQuorumRequest {} => r.error_code;
    k57_update_features::UpdateFeaturesRequest {} => r.error_code;
    k60_describe_cluster::DescribeClusterRequest {} => r.error_code;
    k61_describe_producers::DescribeProducersRequest { topic!(r.topics, partition_indexes, name = name()); }
        => r.topics[0].partitions[0].error_code;
    k64_unregister_broker::UnregisterBrokerRequest {} => r.error_code;
    k65_describe_transactions::DescribeTransactionsRequest { r.transactional_ids.push(name()); } => r.transaction_states[0].error_code;
    k66_list_transactions::ListTransactionsRequest {} => r.error_code;
    k68_consumer_group_heartbeat::ConsumerGroupHeartbeatRequest { r.group_id = name(); } => r.error_code;
    k69_consumer_group_describe::ConsumerGroupDescribeRequest { r.group_ids.push(name()); } => r.groups[0].error_code;
    k74_list_config_resources::ListConfigResourcesRequest {} => r.error_code;
    k75_describe_topic_partitions::DescribeTopicPartitionsRequest { add(&mut r.topics).name = name(); } => r.topics[0].error_code;
    k76_share_group_heartbeat::ShareGroupHeartbeatRequest { r.group_id = name(); } => r.error_code;
    k77_share_group_describe::ShareGroupDescribeRequest { r.group_ids.push(name()); } => r.groups[0].error_code;
    k78_share_fetch::ShareFetchRequest {
        (r.group_id, r.member_id, r.max_records) = (Some(name()), Some(format!("member-{v}")), 1);
        topic!(r.topics, partitions, topic_id = id);
    } => r.responses[0].partitions[0].error_code;
    // This continues the session that the previous row opened.
    k79_share_acknowledge::ShareAcknowledgeRequest {
        (r.group_id, r.member_id, r.share_session_epoch) = (Some(name()), Some(format!("member-{v}")), 1);
        topic!(r.topics, partitions, topic_id = id);
    } => r.responses[0].partitions[0].error_code;
    k80_add_raft_voter::AddRaftVoterRequest {} => r.error_code;
    k81_remove_raft_voter::RemoveRaftVoterRequest {} => r.error_code;
    k88_streams_group_heartbeat::StreamsGroupHeartbeatRequest { r.group_id = name(); } => r.error_code;
    k89_streams_group_describe::StreamsGroupDescribeRequest { r.group_ids.push(name()); } => r.groups[0].error_code;
    k90_describe_share_group_offsets::DescribeShareGroupOffsetsRequest {
        add(&mut r.groups).group_id = name();
        topic!(*r.groups[0].topics.insert(Vec::new()), partitions, topic_name = name());
    } => r.groups[0].topics[0].partitions[0].error_code;
    k91_alter_share_group_offsets::AlterShareGroupOffsetsRequest { r.group_id = name(); topic!(r.topics, partitions, topic_name = name()); }
        => r.responses[0].partitions[0].error_code;
    k92_delete_share_group_offsets::DeleteShareGroupOffsetsRequest { r.group_id = name(); add(&mut r.topics).topic_name = name(); }
        => r.responses[0].error_code;
};

/// The position of a top-level error, for the APIs that have both kinds. The requests are those of
/// [`INNERMOST`].
#[allow(unused_variables, unused_mut)]
const OUTERMOST: &[Row] = rows! { |r, v, id|
    k01_fetch::FetchRequest {} => if v < 7 { r.responses[0].partitions[0].error_code } else { r.error_code };

    k03_metadata::MetadataRequest {} => if v < 13 { r.topics[0].error_code } else { r.error_code };
    k09_offset_fetch::OffsetFetchRequest {}
        => match v { 1 => r.topics[0].partitions[0].error_code, 2..8 => r.error_code, _ => r.groups[0].error_code };
    k43_elect_leaders::ElectLeadersRequest {}
        => if v < 1 { r.replica_election_results[0].partition_result[0].error_code } else { r.error_code };
    k45_alter_partition_reassignments::AlterPartitionReassignmentsRequest {} => r.error_code;
    k47_offset_delete::OffsetDeleteRequest {} => r.error_code;
    k78_share_fetch::ShareFetchRequest {} => r.error_code;
    k79_share_acknowledge::ShareAcknowledgeRequest {} => r.error_code;
    k90_describe_share_group_offsets::DescribeShareGroupOffsetsRequest {} => r.groups[0].error_code;
    k91_alter_share_group_offsets::AlterShareGroupOffsetsRequest {} => r.error_code;
    k92_delete_share_group_offsets::DeleteShareGroupOffsetsRequest {} => r.error_code;
};

struct Checker {
    fixture: Fixture,
    connection: RawConnection,
    served: Vec<api::k18_api_versions::ResponseApiKey>,
}

impl Checker {
    fn new() -> Checker {
        let fixture = Fixture::new(1);
        let mut connection = fixture.connect(1);
        let served =
            connection.call(0, &api::k18_api_versions::ApiVersionsRequest::default()).api_keys;
        Checker { fixture, connection, served }
    }

    /// Sends the request of `row` in every version, and checks the field that `expected` reads.
    fn check(&mut self, row: &Row, expected: &Row, code: ErrorCode) {
        let served = self.served.iter().find(|served| served.api_key == row.api.number()).unwrap();
        for version in served.min_version.max(row.api.versions().0)..=served.max_version {
            let label = format!("{} v{version}", row.api.name());
            let mut frame = Writer::default();
            println!("{label}");
            RequestHeader { key: row.api.number(), version, correlation_id: 7, client_id: None }
                .write(&mut frame);
            (row.request)(version, self.fixture.topic_id, &mut frame);
            self.connection.send_frame(&frame.bytes).unwrap();
            let response = self.connection.read_frame().unwrap().expect(&label);
            let mut input = Reader::new(response);
            assert_eq!(row.api.read_response_header(version, &mut input), Ok(7), "{label}");
            assert_eq!(
                (ErrorCode::from((expected.error)(version, &mut input)), input.left()),
                (code, 0),
                "{label}"
            );
        }
    }
}

#[test]
fn every_version_of_every_api_reports_an_injected_error() {
    let mut checker = Checker::new();
    for served in &checker.served {
        assert!(
            INNERMOST.iter().any(|row| row.api.number() == served.api_key),
            "API {} has no row",
            served.api_key
        );
    }
    // No handler would return this error for these requests.
    let code = ErrorCode::UnstableOffsetCommit;
    let name = || Some(name());
    let filters = [
        (String::new(), FaultSpec::default()),
        (format!("--topic {NAME}"), FaultSpec { topic: name(), ..FaultSpec::default() }),
        ("--partition 0".to_owned(), FaultSpec { partition: Some(0), ..FaultSpec::default() }),
        (format!("--group {NAME}"), FaultSpec { group: name(), ..FaultSpec::default() }),
        (format!("--txn-id {NAME}"), FaultSpec { txn_id: name(), ..FaultSpec::default() }),
    ];
    for (flags, filter) in filters {
        checker.fixture.add(&format!("--error {code} {flags}"));
        for row in INNERMOST {
            // These requests name one kind of resource at a time.
            let names_other_kind = match row.api {
                ApiKey::FindCoordinator => filter.txn_id.is_some(),
                ApiKey::DescribeConfigs
                | ApiKey::AlterConfigs
                | ApiKey::IncrementalAlterConfigs => filter.group.is_some(),
                _ => false,
            };
            let spec = FaultSpec { api: Some(row.api.name().to_owned()), ..filter.clone() };
            if spec.filter().is_ok() && !names_other_kind {
                checker.check(row, row, code);
            }
        }
        checker.fixture.sandbox.cluster("fault clear").assert_success();
    }
}

#[test]
fn errors_of_a_session_or_coordinator_are_at_the_top_level() {
    let mut checker = Checker::new();
    for expected in OUTERMOST {
        let code = match expected.api {
            ApiKey::Fetch => ErrorCode::InvalidFetchSessionEpoch,
            ApiKey::Metadata => ErrorCode::RebootstrapRequired,
            ApiKey::ShareFetch | ApiKey::ShareAcknowledge => ErrorCode::ShareSessionLimitReached,
            _ => ErrorCode::CoordinatorLoadInProgress,
        };
        checker
            .fixture
            .add(&format!("--api {} --topic {NAME} --error {code}", expected.api.name()));
        checker.check(
            INNERMOST.iter().find(|row| row.api == expected.api).unwrap(),
            expected,
            code,
        );
    }
}
