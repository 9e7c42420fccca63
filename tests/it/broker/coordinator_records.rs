//! Coordinators report the records that they cannot decode.

use std::path::Path;

use klog::broker::{Server, ServerConfig};
use klog::internal::broker::log::ValidBatch;
use klog::internal::broker::replica::Acks;
use klog::internal::protocol::api::k16_list_groups::ListGroupsRequest;
use klog::internal::protocol::api::k66_list_transactions::ListTransactionsRequest;
use klog::internal::protocol::records::{BatchBuilder, BatchOptions};

use crate::support::Node;
use crate::support::raw::RawConnection;

/// Clients cannot write to internal topics, so this uses an embedded server.
#[tokio::main]
async fn append(data: &Path, topic: &str, records: &[(&[u8], &[u8])]) {
    let settings = ["offsets.topic.num.partitions", "transaction.state.log.num.partitions"]
        .map(|key| (key.into(), "1".into()))
        .into();
    let server = Server::start(ServerConfig {
        listen: "127.0.0.1:0".into(),
        data: data.into(),
        settings,
        ..<_>::default()
    })
    .await
    .unwrap();
    let node = server.node();
    let mut batch = BatchBuilder::new(BatchOptions::default());
    node.controller_client.create_on_demand(&[topic]).await.unwrap();
    for (key, value) in records {
        batch.append(1, Some(key), Some(value), &[]).unwrap();
    }
    let batch = ValidBatch::trusted(batch.finish().into()).unwrap();
    let partition = node.partitions.table().topic(topic).unwrap().partition(0).unwrap().clone();
    partition.append(&batch, Acks::All, node.clock().tick(), node.clock().wall()).unwrap();
    server.stop().await.unwrap();
}

#[test]
fn undecodable_records_are_logged_and_newer_ones_fail_the_load() {
    for (topic, key) in
        [("__consumer_offsets", b"\0\x02\0\x01g"), ("__transaction_state", b"\0\0\0\x01t")]
    {
        for (value, message, loads) in [
            (b"\0\0", "skipped 2 undecodable record(s), the first at offset 0", true),
            (b"\0\x63", "the record at offset 1 was written by a newer version", false),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let data = dir.path().join("data");
            append(&data, topic, &[(b"\0\x63unknown type", b""), (key, value)]);
            let node = Node::open(&data, &[]);
            node.wait_for_log(&format!("{topic}-0: {message}"));
            let mut client = RawConnection::connect(node.address()).unwrap();
            let codes = [
                client.call(0, &ListGroupsRequest::default()).error_code,
                client.call(0, &ListTransactionsRequest::default()).error_code,
            ];
            assert_eq!(codes == [0, 0], loads, "{topic}: {codes:?}");
        }
    }
}
