//! The table of supported APIs, and the routing of a request frame to its handler.

mod forward;
mod intercept;
mod internal;

use std::sync::Arc;

use bytes::Bytes;

use crate::broker::state::quotas::Quotas;
use crate::broker::telemetry::notices::CloseReason;
use crate::host::Instant;
use crate::protocol::api::ApiKey;
use crate::protocol::api::k18_api_versions::ResponseApiKey;
use crate::protocol::codec::Reader;
use crate::protocol::error::ErrorCode;
use crate::protocol::header::RequestHeader;

use super::buffer::ResponseBuffer;
use super::coalescer::WriteCoalescer;
use super::context::Context;
use super::handlers::*;
use super::reply::{Close, Reply, Responder, close_connection};

pub use intercept::Interception;

/// Each row is `ApiKey module MIN..=MAX;`. The advertised versions and the routing come from the
/// same row, so they cannot disagree.
///
/// An `inline` handler has `fn begin`, which returns a [`Reply`]. Any other has `async fn handle`,
/// which returns the response; a value after the versions is passed to it as an extra argument.
macro_rules! served {
    ($(
        inline {
            $($inline_name:ident $inline_module:ident $inline_min:literal..=$inline_max:literal;)*
        }
        async { $($name:ident $module:ident $min:literal..=$max:literal $(, $extra:expr)?;)* }
    )*) => {
        /// The version ranges that ApiVersions advertises, ordered by API key.
        pub const SERVED: &[ResponseApiKey] = &[$(
            $(ResponseApiKey {
                api_key: ApiKey::$inline_name as i16,
                min_version: $inline_min,
                max_version: $inline_max,
            },)*
            $(ResponseApiKey {
                api_key: ApiKey::$name as i16,
                min_version: $min,
                max_version: $max,
            },)*
        )*];

        fn call_handler(
            cx: &Arc<Context>,
            responder: Responder,
            body: Reader,
            out: &mut ResponseBuffer,
            coalescer: &mut WriteCoalescer,
        ) -> Result<Reply, Close> {
            match responder.api {
                $($(ApiKey::$inline_name => {
                    let request = responder.decode(cx, body)?;
                    $inline_module::begin(cx, responder, request, out, coalescer)
                })*)*
                $($(ApiKey::$name => {
                    let request = responder.decode(cx, body)?;
                    let cx = Arc::clone(cx);
                    Ok(Reply::Pending(Box::pin(async move {
                        let version = responder.version;
                        let response = $module::handle(&cx, version, request $(, $extra)?).await;
                        Ok(responder.encode(&cx, response.into()))
                    })))
                })*)*
                _ => Err(Close),
            }
        }
    };
}

served! {
    inline {
        Produce k00_produce 0..=13;
        Fetch k01_fetch 4..=18;
    }
    async {
        ListOffsets k02_list_offsets 1..=11;
        Metadata k03_metadata 0..=13;
        OffsetCommit k08_offset_commit 2..=10;
        OffsetFetch k09_offset_fetch 1..=10;
        FindCoordinator k10_find_coordinator 0..=6;
        JoinGroup k11_join_group 0..=9;
        Heartbeat k12_heartbeat 0..=4;
        LeaveGroup k13_leave_group 0..=5;
        SyncGroup k14_sync_group 0..=5;
        DescribeGroups k15_describe_groups 0..=6;
        ListGroups k16_list_groups 0..=5;
        SaslHandshake k17_sasl_handshake 0..=1;
        ApiVersions k18_api_versions 0..=5, SERVED;
        CreateTopics k19_create_topics 2..=7;
        DeleteTopics k20_delete_topics 1..=6;
        DeleteRecords k21_delete_records 0..=2;
        InitProducerId k22_init_producer_id 0..=5;
        OffsetForLeaderEpoch k23_offset_for_leader_epoch 2..=4;
        AddPartitionsToTxn k24_add_partitions_to_txn 0..=5;
        AddOffsetsToTxn k25_add_offsets_to_txn 0..=4;
        EndTxn k26_end_txn 0..=5;
        WriteTxnMarkers k27_write_txn_markers 1..=2;
        TxnOffsetCommit k28_txn_offset_commit 0..=6;
        DescribeAcls k29_describe_acls 1..=3;
        CreateAcls k30_create_acls 1..=3;
        DeleteAcls k31_delete_acls 1..=3;
        DescribeConfigs k32_describe_configs 1..=4;
        AlterConfigs k33_alter_configs 0..=2;
        AlterReplicaLogDirs k34_alter_replica_log_dirs 1..=2;
        DescribeLogDirs k35_describe_log_dirs 1..=5;
        SaslAuthenticate k36_sasl_authenticate 0..=2;
        CreatePartitions k37_create_partitions 0..=3;
        DeleteGroups k42_delete_groups 0..=3;
        ElectLeaders k43_elect_leaders 0..=2;
        IncrementalAlterConfigs k44_incremental_alter_configs 0..=1;
        AlterPartitionReassignments k45_alter_partition_reassignments 0..=1;
        ListPartitionReassignments k46_list_partition_reassignments 0..=0;
        OffsetDelete k47_offset_delete 0..=0;
        DescribeClientQuotas k48_describe_client_quotas 0..=1;
        AlterClientQuotas k49_alter_client_quotas 0..=1;
        DescribeUserScramCredentials k50_describe_user_scram_credentials 0..=0;
        AlterUserScramCredentials k51_alter_user_scram_credentials 0..=0;
        DescribeQuorum k55_describe_quorum 0..=2;
        UpdateFeatures k57_update_features 0..=2;
        DescribeCluster k60_describe_cluster 0..=2;
        DescribeProducers k61_describe_producers 0..=0;
        UnregisterBroker k64_unregister_broker 0..=0;
        DescribeTransactions k65_describe_transactions 0..=0;
        ListTransactions k66_list_transactions 0..=2;
        ConsumerGroupHeartbeat k68_consumer_group_heartbeat 0..=1;
        ConsumerGroupDescribe k69_consumer_group_describe 0..=1;
        ListConfigResources k74_list_config_resources 0..=1;
        DescribeTopicPartitions k75_describe_topic_partitions 0..=0;
        ShareGroupHeartbeat k76_share_group_heartbeat 1..=1;
        ShareGroupDescribe k77_share_group_describe 1..=1;
    }
    inline {
        ShareFetch k78_share_fetch 1..=2;
    }
    async {
        ShareAcknowledge k79_share_acknowledge 1..=2;
        AddRaftVoter k80_add_raft_voter 0..=1;
        RemoveRaftVoter k81_remove_raft_voter 0..=0;
        StreamsGroupHeartbeat k88_streams_group_heartbeat 0..=1, forward::create_topics;
        StreamsGroupDescribe k89_streams_group_describe 0..=1;
        DescribeShareGroupOffsets k90_describe_share_group_offsets 0..=1;
        AlterShareGroupOffsets k91_alter_share_group_offsets 0..=0;
        DeleteShareGroupOffsets k92_delete_share_group_offsets 0..=0;
    }
}

/// Starts one request. A response that is ready at once is appended to `out`.
pub fn begin(
    cx: &mut Arc<Context>,
    frame: Bytes,
    out: &mut ResponseBuffer,
    coalescer: &mut WriteCoalescer,
) -> Result<Reply, Close> {
    if !cx.has_quotas() {
        return route(cx, frame, out, coalescer);
    }
    let began = Instant::now();
    let reply = route(cx, frame, out, coalescer);
    cx.node.quotas.record_time(cx, began.elapsed());
    Ok(match reply? {
        // Work on another thread is charged by that thread.
        reply @ (Reply::Done | Reply::Suspended(_)) => reply,
        Reply::Pending(work) => Reply::Pending(Quotas::timed(Arc::clone(cx), work)),
        Reply::Pipelined(work) => Reply::Pipelined(Quotas::timed(Arc::clone(cx), work)),
    })
}

fn route(
    cx: &mut Arc<Context>,
    frame: Bytes,
    out: &mut ResponseBuffer,
    coalescer: &mut WriteCoalescer,
) -> Result<Reply, Close> {
    let request_bytes = frame.len();
    let mut body = if cx.is_internal { Reader::new(frame) } else { Reader::of_client(frame) };
    let header = RequestHeader::read(&mut body).map_err(|_| Close)?;
    let version = header.version;
    let client_id = header.client_id.as_deref().unwrap_or_default();
    if *cx.client_id != *client_id {
        *cx = Arc::new(Context { client_id: client_id.into(), ..Context::clone(cx) });
    }

    let api = ApiKey::try_from(header.key)
        .map_err(|_| close_connection(cx, CloseReason::UnsupportedApi))?;
    let responder = Responder::new(cx, api, &header, request_bytes);
    if cx.is_internal {
        let reply = if internal::serves(api) {
            api.checked_version(version).map_err(|_| Close)?;
            internal::begin(cx, responder, body, out, coalescer)?
        } else {
            serve(cx, responder, body, out, coalescer)?
        };
        return Ok(internal::in_order(cx, api, coalescer.connection_number, reply));
    }

    if matches!(api, ApiKey::Fetch | ApiKey::ShareFetch) && cx.node.interceptor.is_local_cluster() {
        return Interception::begin_fetch(cx, responder, body, out, coalescer);
    }

    if coalescer.fetches.is_none()
        && let Some(history) = &cx.node.fetch_history
    {
        coalescer.fetches =
            Some(history.add_client(cx.client_name(), coalescer.close_probe.clone()));
    }

    match Interception::of(cx, responder, &body) {
        None => serve(cx, responder, body, out, coalescer),
        Some(interception) => interception.begin(out, coalescer),
    }
}

/// Starts a request of a Kafka API, or rejects its version.
fn serve(
    cx: &Arc<Context>,
    responder: Responder,
    body: Reader,
    out: &mut ResponseBuffer,
    coalescer: &mut WriteCoalescer,
) -> Result<Reply, Close> {
    let Responder { api, version, correlation_id, .. } = responder;
    let served = versions_of(api).ok_or_else(|| {
        responder.reject(cx, ErrorCode::UnsupportedVersion, CloseReason::UnsupportedApi)
    })?;
    if is_supported(api, version) {
        // The metadata of an isolated node may be stale. Closing the connection makes the client
        // try another broker.
        if api == ApiKey::Metadata && cx.node.quorum.is_isolated() {
            return Err(Close);
        }
        if forward::is_forwarded(api) {
            let forwarding = forward::serve(cx.clone(), responder, body.frame().clone());
            return Ok(Reply::Pending(Box::pin(forwarding)));
        }
        return call_handler(cx, responder, body, out, coalescer);
    }

    if api == ApiKey::ApiVersions {
        let response = k18_api_versions::unknown_version(served);
        out.put(api, 0, correlation_id, &response, &[]);
        out.error_code = Some(response.error_code);
        responder.record(cx, || Some(response.error_code));
        return Ok(Reply::Done);
    }

    // Like Kafka, Produce advertises versions below the lowest that it accepts.
    let min = served.min_version.max(api.versions().0);
    let reason = match version {
        ..0 => CloseReason::Malformed(api),
        _ if version < min => CloseReason::TooOld { api, version, min },
        _ => CloseReason::TooNew { api, max: served.max_version },
    };
    Err(responder.reject(cx, ErrorCode::UnsupportedVersion, reason))
}

fn is_supported(api: ApiKey, version: i16) -> bool {
    api.checked_version(version).is_ok()
        && versions_of(api).is_some_and(|it| (it.min_version..=it.max_version).contains(&version))
}

fn versions_of(api: ApiKey) -> Option<&'static ResponseApiKey> {
    SERVED.iter().find(|served| served.api_key == api as i16)
}

/// Starts a controller request on this node, without forwarding it.
fn begin_locally(
    cx: &Arc<Context>,
    frame: Bytes,
    out: &mut ResponseBuffer,
) -> Result<Reply, Close> {
    let request_bytes = frame.len();
    let mut body = Reader::of_client(frame);
    let header = RequestHeader::read(&mut body).map_err(|_| Close)?;
    let api = ApiKey::try_from(header.key).map_err(|_| Close)?;
    let served = versions_of(api).ok_or(Close)?;
    if !forward::is_forwarded(api)
        || !(served.min_version..=served.max_version).contains(&header.version)
    {
        return Err(Close);
    }
    let responder = Responder::unrecorded(api, &header, request_bytes);
    let cx = Arc::new(Context {
        client_id: header.client_id.unwrap_or_default().into(),
        ..Context::clone(cx)
    });
    call_handler(&cx, responder, body, out, &mut WriteCoalescer::default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn served_apis_are_sorted_and_decodable() {
        for pair in SERVED.windows(2) {
            assert!(pair[0].api_key < pair[1].api_key);
        }
        for served in SERVED {
            let (first, last) = ApiKey::try_from(served.api_key).expect("a key of ours").versions();
            assert!(served.max_version <= last);
            assert!(
                ApiKey::try_from(served.api_key)
                    .ok()
                    .and_then(crate::broker::fault::layout_of)
                    .is_some()
            );
            assert!((served.api_key as usize) < crate::broker::telemetry::requests::API_KEYS_END);
            // Only Produce advertises a minimum version that it rejects.
            assert!(served.min_version >= first || served.api_key == 0);
        }
    }
}
