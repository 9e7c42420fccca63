//! REBOOTSTRAP_REQUIRED (KIP-1102), and a bootstrap address that leads to another cluster.

use klog::client::{
    Client, ClientConfig, ClientError, Consumer, ErrorCode, NewRecord, NewTopic, Producer, Topics,
};
use klog::internal::protocol::api::k03_metadata::{MetadataRequest, MetadataResponse};
use klog::types::TopicName;

use crate::support::TEST_TIMEOUT;
use crate::support::cli::{check, ok};
use crate::support::proxy::ProxiedNode;

fn rebootstrap() -> MetadataResponse {
    MetadataResponse { error_code: ErrorCode::RebootstrapRequired.code(), ..<_>::default() }
}

/// The commands bootstrap at the node, and the broker that it advertises is the proxy.
#[test]
fn commands_get_metadata_from_the_bootstrap_servers_if_a_broker_asks_for_that() {
    let proxy = ProxiedNode::start();
    proxy.mock::<MetadataRequest>(rebootstrap());
    ok(&proxy.node, &["topic", "create", "t"], b"");
    ok(&proxy.node, &["produce", "t"], b"a\n");
    check(&proxy.node, &["consume", "t", "-e"], "a\n");
    check(&proxy.node, &["consume", "t", "-g", "g", "-o", "start", "-c", "1"], "a\n");
}

#[tokio::test]
async fn client_retries_if_the_bootstrap_server_asks_for_it_too() {
    let proxy = ProxiedNode::start();
    proxy.mock_next::<MetadataRequest>(3, rebootstrap());
    let client = Client::connect(ClientConfig::new(&proxy.address)).await.unwrap();
    assert_eq!(client.cluster().brokers.len(), 1);
}

#[tokio::test]
async fn client_stops_at_another_cluster() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["topic", "create", "t"], b"");
    let topic = TopicName::new("t").unwrap();
    let mut config = ClientConfig::new(&proxy.address);
    config.set("group.id", "g").unwrap();
    let client = Client::connect(config).await.unwrap();
    let producer = Producer::new(&client, |_| {});
    let mut writer = producer.topic(&topic).await.unwrap();
    let record = NewRecord { value: Some(b"a"), ..NewRecord::default() };
    writer.send(&record).await.unwrap();
    let mut consumer = Consumer::new(&client);
    consumer.subscribe(std::slice::from_ref(&topic)).await.unwrap();
    consumer.poll(TEST_TIMEOUT).await.unwrap().expect("an assignment");

    let another = MetadataResponse { cluster_id: Some("another".to_owned()), ..<_>::default() };
    proxy.mock_next::<MetadataRequest>(1, rebootstrap());
    proxy.mock::<MetadataRequest>(another);
    let mut errors = vec![client.metadata(Topics::All).await.unwrap_err()];
    errors.push(writer.send(&record).await.unwrap_err());
    let new = NewTopic { name: "new".to_owned(), ..NewTopic::default() };
    errors.push(client.admin().create_topics(&[new], false).await.unwrap_err());
    loop {
        match consumer.poll(TEST_TIMEOUT).await {
            Ok(event) => assert!(event.is_some(), "the consumer does not fail"),
            Err(error) => break errors.push(error),
        }
    }
    for error in errors {
        assert!(
            matches!(&error, ClientError::ClusterChanged { now, .. } if now == "another"),
            "{error}"
        );
    }
}
