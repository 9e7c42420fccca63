//! Share groups in the broker: failover, lock expiry, offset resets, dead letters, ACLs and quotas.
//! Protocol edge cases are in `tests/conformance`.

use std::time::Duration;

use klog::internal::protocol::api::{
    Request, k19_create_topics as create, k27_write_txn_markers as markers,
    k30_create_acls as acls, k44_incremental_alter_configs as configs,
    k49_alter_client_quotas as quotas, k76_share_group_heartbeat as heartbeat,
    k77_share_group_describe as describe, k78_share_fetch as fetch,
    k79_share_acknowledge as acknowledge, k90_describe_share_group_offsets as offsets,
    k91_alter_share_group_offsets as alter, k92_delete_share_group_offsets as delete,
};
use klog::internal::protocol::codec::Wire;
use klog::internal::protocol::error::ErrorCode;
use klog::internal::protocol::records::{BatchBuilder, BatchOptions, split_batches};
use klog::types::{Offset, TopicId};

use crate::support::in_process::InProcessCluster;
use crate::support::produce::Produce;
use crate::support::raw::RawConnection;
use crate::support::{TEST_TIMEOUT, until};

const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const REJECT: i8 = 3;
const RENEW: i8 = 4;
const OFFSETS: &str = "__consumer_offsets";

/// Topic `t` has two batches of five records. Group `g` reads it from the start and has one member.
struct Queue {
    nodes: InProcessCluster,
    topic_id: TopicId,
}

impl Queue {
    /// On three nodes, node 1 leads the topic and node 2 is the coordinator.
    async fn start(count: i32, settings: &[&str]) -> Queue {
        let mut queue = Queue {
            nodes: InProcessCluster::start(count, settings).await,
            topic_id: TopicId::ZERO,
        };
        queue.create(OFFSETS, &[2, 3, 1]).await;
        queue.topic_id = queue.create("t", &[1, 3]).await;
        queue.set("g", "share.auto.offset.reset", "earliest");
        queue.produce();
        queue.produce();
        queue.succeed(OFFSETS, &heartbeat_request(0));
        queue
    }

    /// Creates a topic with one partition, on those of `replicas` that exist.
    async fn create(&self, name: &str, replicas: &[i32]) -> TopicId {
        let broker_ids =
            replicas.iter().copied().filter(|id| self.nodes.running().contains(id)).collect();
        let assignments = vec![create::RequestAssignment { partition_index: 0, broker_ids }];
        let topic = create::RequestTopic {
            name: name.into(),
            num_partitions: -1,
            replication_factor: -1,
            assignments,
            ..Default::default()
        };
        let request = create::CreateTopicsRequest {
            topics: vec![topic],
            timeout_ms: 30_000,
            ..Default::default()
        };
        self.nodes.call(1, 7, &request).await.topics[0].topic_id
    }

    /// Sets a config of group `g` or of a topic, at the leader of `t`.
    fn set(&self, resource: &str, name: &str, value: &str) {
        let config = configs::RequestConfig {
            name: name.into(),
            config_operation: 0,
            value: Some(value.into()),
        };
        let resource_type = if resource == "g" { 32 } else { 2 };
        let resource = configs::RequestResource {
            resource_type,
            resource_name: resource.into(),
            configs: vec![config],
        };
        self.succeed(
            "t",
            &configs::IncrementalAlterConfigsRequest {
                resources: vec![resource],
                validate_only: false,
            },
        );
    }

    /// Waits for a lag of 0. Returns the header values and the value length of each record that
    /// `dlq.g` then has.
    fn dead_letters(&self) -> Vec<String> {
        until("the records are archived", TEST_TIMEOUT, || {
            (self.start_and_lag().1 == 0).then_some(())
        });
        let read = |id| {
            let partition = self
                .nodes
                .server(id)
                .node()
                .partitions
                .table()
                .topic("dlq.g")?
                .partition(0)?
                .clone();
            partition
                .offsets(None)
                .ok()
                .map(|_| partition.read_copy(Offset::ZERO, 1 << 20).unwrap().unwrap_or_default())
        };
        let bytes = self.nodes.running().into_iter().find_map(read).unwrap();
        let mut letters = Vec::new();
        for batch in split_batches(&bytes) {
            for record in batch.unwrap().decompress(1 << 20).unwrap().records().map(Result::unwrap)
            {
                let values: Vec<_> = record
                    .headers
                    .map(|header| String::from_utf8_lossy(header.value.unwrap()))
                    .collect();
                letters.push(format!("{} {:?}", values.join(" "), record.value.map(<[u8]>::len)));
            }
        }
        letters
    }

    fn connect(&self, topic: &str) -> RawConnection {
        let leads = |id: &i32| {
            let table = self.nodes.server(*id).node().partitions.table();
            table
                .topic(topic)
                .and_then(|topic| topic.partition(0))
                .is_some_and(|partition| partition.offsets(None).is_ok())
        };
        let leader =
            until("a leader", TEST_TIMEOUT, || self.nodes.running().into_iter().find(leads));
        RawConnection::connect(&self.nodes.server(leader).address().to_string()).unwrap()
    }

    /// Sends a request to the leader of `topic` until it succeeds.
    fn succeed<R: Request>(&self, topic: &str, request: &R) -> R::Response {
        let attempt = || {
            Some(self.connect(topic).call(R::KEY.versions().1, request))
                .filter(|response| response.first_error_code().is_none())
        };
        until(R::KEY.name(), TEST_TIMEOUT, attempt)
    }

    fn error<R: Request>(&self, request: &R) -> ErrorCode {
        error_of(&self.connect(OFFSETS).call(R::KEY.versions().1, request))
    }

    /// The batch is large enough to be sent with `sendfile`.
    fn produce(&self) {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        (0..5).for_each(|_| _ = builder.append(1, None, Some(&[b'v'; 8_000]), &[]).unwrap());
        self.succeed("t", &Produce::to_id(self.topic_id).batch(0, builder.finish()).build());
    }

    fn session(&self, member: &str) -> Session {
        Session {
            raw: self.connect("t"),
            topic_id: self.topic_id,
            member: member.into(),
            epochs: 0..,
        }
    }

    fn start_and_lag(&self) -> (i64, i64) {
        let partition =
            || self.succeed(OFFSETS, &offsets_request()).groups[0].topics[0].partitions[0].clone();
        until("the lag", TEST_TIMEOUT, || {
            Some(partition())
                .filter(|found| found.lag >= 0)
                .map(|found| (found.start_offset, found.lag))
        })
    }
}

struct Session {
    raw: RawConnection,
    topic_id: TopicId,
    member: String,
    epochs: std::ops::RangeFrom<i32>,
}

impl Session {
    fn topics(&self, acks: &[(i64, i64, i8)]) -> Vec<fetch::RequestTopic> {
        let batch = |&(first_offset, last_offset, kind)| fetch::AcknowledgementBatch {
            first_offset,
            last_offset,
            acknowledge_types: vec![kind],
        };
        let partitions = vec![fetch::RequestPartition {
            partition_index: 0,
            acknowledgement_batches: acks.iter().map(batch).collect(),
        }];
        vec![fetch::RequestTopic { topic_id: self.topic_id, partitions }]
    }

    /// The fetch waits for longer than the test does, so a missed wakeup fails the test.
    fn send_fetch(&mut self) {
        let request = fetch::ShareFetchRequest {
            group_id: Some("g".into()),
            member_id: Some(self.member.clone()),
            share_session_epoch: self.epochs.next().unwrap(),
            max_wait_ms: i32::MAX,
            max_records: 100,
            topics: self.topics(&[]),
            ..Default::default()
        };
        self.raw.send(2, &request).unwrap();
    }

    fn read_fetch(&mut self) -> fetch::ShareFetchResponse {
        self.raw.read::<fetch::ShareFetchRequest>(2).unwrap().unwrap().1
    }

    fn fetch(&mut self) -> fetch::ShareFetchResponse {
        self.send_fetch();
        self.read_fetch()
    }

    fn acknowledgement(&mut self, acks: &[(i64, i64, i8)]) -> acknowledge::ShareAcknowledgeRequest {
        let group_id = Some("g".into());
        let member_id = Some(self.member.clone());
        let share_session_epoch = self.epochs.next().unwrap();
        acknowledge::ShareAcknowledgeRequest {
            group_id,
            member_id,
            share_session_epoch,
            is_renew_ack: acks.iter().any(|ack| ack.2 == RENEW),
            topics: self.topics(acks),
        }
    }

    fn acknowledge(&mut self, acks: &[(i64, i64, i8)]) -> ErrorCode {
        let request = self.acknowledgement(acks);
        error_of(&self.raw.call(2, &request))
    }

    fn assert_no_response(&mut self) {
        self.raw.set_read_timeout(Duration::from_millis(200));
        assert_eq!(self.raw.read_frame().unwrap_err().kind(), std::io::ErrorKind::WouldBlock);
        self.raw.set_read_timeout(TEST_TIMEOUT);
    }
}

/// Returns the first offset, last offset and delivery count of each range, after checking that the
/// response has those records.
fn acquired(response: fetch::ShareFetchResponse) -> Vec<(i64, i64, i16)> {
    assert_eq!(error_of(&response), ErrorCode::None);
    let partition = &response.responses[0].partitions[0];
    let batches = split_batches(partition.records.bytes().unwrap())
        .map(Result::unwrap)
        .inspect(|batch| batch.check_crc().unwrap());
    let offsets: Vec<_> = batches
        .flat_map(|batch| batch.header().base_offset..=batch.header().last_offset())
        .collect();
    let ranges = partition
        .acquired_records
        .iter()
        .map(|range| (range.first_offset, range.last_offset, range.delivery_count));
    ranges
        .inspect(|(first, last, _)| assert!(offsets.contains(first) && offsets.contains(last)))
        .collect()
}

fn error_of(response: &impl Wire) -> ErrorCode {
    response.first_error_code().unwrap_or(0).into()
}

fn heartbeat_request(member_epoch: i32) -> heartbeat::ShareGroupHeartbeatRequest {
    let subscribed_topic_names = Some(vec!["t".into()]);
    heartbeat::ShareGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: "a".into(),
        member_epoch,
        subscribed_topic_names,
        rack_id: None,
    }
}

fn describe_request() -> describe::ShareGroupDescribeRequest {
    describe::ShareGroupDescribeRequest { group_ids: vec!["g".into()], ..Default::default() }
}

fn offsets_request() -> offsets::DescribeShareGroupOffsetsRequest {
    let topics = Some(vec![offsets::RequestTopic { topic_name: "t".into(), partitions: vec![0] }]);
    offsets::DescribeShareGroupOffsetsRequest {
        groups: vec![offsets::RequestGroup { group_id: "g".into(), topics }],
    }
}

fn alter_request(start_offset: i64) -> alter::AlterShareGroupOffsetsRequest {
    let partitions = vec![alter::RequestPartition { partition_index: 0, start_offset }];
    alter::AlterShareGroupOffsetsRequest {
        group_id: "g".into(),
        topics: vec![alter::RequestTopic { topic_name: "t".into(), partitions }],
    }
}

fn delete_request() -> delete::DeleteShareGroupOffsetsRequest {
    delete::DeleteShareGroupOffsetsRequest {
        group_id: "g".into(),
        topics: vec![delete::RequestTopic { topic_name: "t".into() }],
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledgements_survive_the_loss_of_the_leader() {
    for count in [1, 3] {
        let mut queue = Queue::start(count, &[]).await;
        let mut session = queue.session("a");
        assert_eq!(acquired(session.fetch()), [(0, 9, 1)]);
        assert_eq!(
            session.acknowledge(&[(0, 1, ACCEPT), (2, 3, RELEASE), (4, 9, ACCEPT)]),
            ErrorCode::None
        );
        assert_eq!(queue.start_and_lag(), (2, 2));
        queue.nodes.kill(1);
        if count == 1 {
            queue.nodes.open(1).await;
        }
        assert_eq!(acquired(queue.session("b").fetch()), [(2, 3, 2)]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn members_and_locks_survive_the_loss_of_the_coordinator() {
    let mut queue = Queue::start(3, &[]).await;
    let mut session = queue.session("a");
    assert_eq!(acquired(session.fetch()), [(0, 9, 1)]);
    queue.produce();
    let mut renewing = queue.session("b");
    assert_eq!(acquired(renewing.fetch()), [(10, 14, 1)]);
    queue.nodes.isolate(2);
    let request = session.acknowledgement(&[(0, 4, ACCEPT)]);
    session.raw.send(2, &request).unwrap();
    assert_eq!(renewing.acknowledge(&[(10, 14, RENEW)]), ErrorCode::None);
    session.assert_no_response();
    queue.nodes.kill(2);
    assert_eq!(
        error_of(&session.raw.read::<acknowledge::ShareAcknowledgeRequest>(2).unwrap().unwrap().1),
        ErrorCode::None
    );
    assert_eq!(session.acknowledge(&[(5, 6, ACCEPT)]), ErrorCode::None);
    assert_eq!(queue.start_and_lag(), (7, 8));
    assert_eq!(queue.error(&heartbeat_request(1)), ErrorCode::None);
}

#[tokio::test(flavor = "multi_thread")]
async fn another_broker_redirects_to_the_leader() {
    let queue = Queue::start(3, &[]).await;
    let response = Session { raw: queue.connect(OFFSETS), ..queue.session("a") }.fetch();
    assert_eq!(
        (error_of(&response), response.responses[0].partitions[0].current_leader.leader_id),
        (ErrorCode::NotLeaderOrFollower, 1)
    );
    assert_eq!(response.node_endpoints[0].port, i32::from(queue.nodes.server(1).address().port()));
}

#[tokio::test(flavor = "multi_thread")]
async fn appends_and_releases_wake_waiting_fetches() {
    let queue = Queue::start(1, &[]).await;
    let [mut a, mut b] = ["a", "b"].map(|member| queue.session(member));
    assert_eq!(acquired(a.fetch()), [(0, 9, 1)]);
    b.send_fetch();
    b.assert_no_response();
    queue.produce();
    assert_eq!(acquired(b.read_fetch()), [(10, 14, 1)]);
    b.send_fetch();
    b.assert_no_response();
    assert_eq!(a.acknowledge(&[(3, 3, RELEASE)]), ErrorCode::None);
    assert_eq!(acquired(b.read_fetch()), [(3, 3, 2)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn locks_and_members_expire() {
    let times =
        ["record.lock.duration.ms=1000", "session.timeout.ms=2000", "heartbeat.interval.ms=500"];
    let settings = times
        .map(|time| [format!("group.share.{time}"), format!("group.share.min.{time}")])
        .concat();
    let queue = Queue::start(1, &settings.iter().map(String::as_str).collect::<Vec<_>>()).await;
    // With a stored start offset, the fetches do not depend on when the member expires.
    queue.error(&heartbeat_request(-1));
    queue.succeed(OFFSETS, &alter_request(0));
    queue.succeed(OFFSETS, &heartbeat_request(0));
    let [mut a, mut b] = ["a", "b"].map(|member| queue.session(member));
    assert_eq!(acquired(a.fetch()), [(0, 9, 1)]);
    assert_eq!(acquired(b.fetch()), [(0, 9, 2)]);
    assert_eq!(a.acknowledge(&[(0, 9, ACCEPT)]), ErrorCode::InvalidRecordState);
    until("the member expires", TEST_TIMEOUT, || {
        queue.succeed(OFFSETS, &describe_request()).groups[0].members.is_empty().then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn changed_offsets_replace_the_state_at_the_leader() {
    let queue = Queue::start(3, &[]).await;
    let [mut a, mut b, mut c] = ["a", "b", "c"].map(|member| queue.session(member));
    assert_eq!(acquired(a.fetch()), [(0, 9, 1)]);
    assert_eq!(a.acknowledge(&[(0, 9, RELEASE)]), ErrorCode::None);
    queue.succeed(OFFSETS, &heartbeat_request(-1));
    queue.succeed(OFFSETS, &alter_request(7));
    assert_eq!(acquired(b.fetch()), [(7, 9, 1)]);
    queue.succeed(OFFSETS, &delete_request());
    assert_ne!(b.acknowledge(&[(7, 9, ACCEPT)]), ErrorCode::None);
    assert_eq!(error_of(&c.fetch()), ErrorCode::UnknownTopicOrPartition);
    queue.succeed(OFFSETS, &heartbeat_request(0));
    assert_eq!(acquired(c.fetch()), [(0, 9, 1)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_offset_past_the_log_end_skips_no_new_records() {
    let queue = Queue::start(1, &[]).await;
    queue.succeed(OFFSETS, &heartbeat_request(-1));
    queue.succeed(OFFSETS, &alter_request(12));
    let mut session = queue.session("a");
    session.send_fetch();
    until("the start offset is the log end", TEST_TIMEOUT, || {
        (queue.start_and_lag() == (10, 0)).then_some(())
    });
    queue.produce();
    assert_eq!(acquired(session.read_fetch()), [(10, 14, 1)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn offsets_reused_after_an_unclean_election_are_delivered() {
    let mut queue = Queue::start(3, &["unclean.leader.election.enable=true"]).await;
    queue.nodes.stop(3).await;
    queue.produce();
    let mut session = queue.session("a");
    assert_eq!(acquired(session.fetch()), [(0, 14, 1)]);
    assert_eq!(session.acknowledge(&[(0, 14, ACCEPT)]), ErrorCode::None);
    queue.nodes.kill(1);
    queue.nodes.open(3).await;
    queue.produce();
    queue.produce();
    assert_eq!(acquired(queue.session("b").fetch()), [(10, 19, 1)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_leader_writes_the_waiting_dead_letters_without_a_fetch() {
    for count in [1, 3] {
        let mut queue = Queue::start(count, &[]).await;
        queue.create("dlq.g", if count == 1 { &[1] } else { &[2, 3] }).await;
        queue.set("g", "errors.deadletterqueue.topic.name", "dlq.g");
        queue.set("g", "share.delivery.count.limit", "2");
        let mut session = queue.session("a");
        assert_eq!(acquired(session.fetch()), [(0, 9, 1)]);
        assert_eq!(
            session.acknowledge(&[(0, 1, ACCEPT), (2, 2, RELEASE), (3, 3, REJECT), (4, 9, ACCEPT)]),
            ErrorCode::None
        );
        assert_eq!(acquired(session.fetch()), [(2, 2, 2)]);
        assert_eq!(session.acknowledge(&[(2, 2, RELEASE)]), ErrorCode::None);
        assert_eq!(queue.start_and_lag(), (2, 2));
        queue.nodes.kill(1);
        if count == 1 {
            queue.nodes.open(1).await;
        }
        queue.set("dlq.g", "errors.deadletterqueue.group.enable", "true");
        let expected = [
            "t 0 2 g 2 Offset delivery count exceeded the threshold. None",
            "t 0 3 g 1 Offset rejected by client. None",
        ];
        assert_eq!(queue.dead_letters(), expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_letters_copy_the_records_that_fit_into_a_created_topic() {
    let queue = Queue::start(3, &["errors.deadletterqueue.auto.create.topics.enable=true"]).await;
    queue.set("g", "errors.deadletterqueue.topic.name", "dlq.g");
    queue.set("g", "errors.deadletterqueue.copy.record.enable", "true");
    let mut session = queue.session("a");
    let mut expected = Vec::new();
    // Each value has 8,000 bytes. The limits allow all of them in one batch, one per batch, and
    // none together with its headers.
    for (first, limit, copied) in
        [(0, None, Some(8_000)), (10, Some("9000"), Some(8_000)), (20, Some("8100"), None)]
    {
        if let Some(limit) = limit {
            queue.set("dlq.g", "max.message.bytes", limit);
            for id in 1..=3 {
                let is_set = |topic: &klog::internal::broker::controller::Topic| {
                    topic.settings.values().any(|value| value == limit)
                };
                queue
                    .nodes
                    .until(id, "the limit", |node| {
                        node.image().topic("dlq.g").is_some_and(|topic| is_set(topic))
                    })
                    .await;
            }
            queue.produce();
            queue.produce();
        }
        assert_eq!(acquired(session.fetch()), [(first, first + 9, 1)]);
        assert_eq!(
            session.acknowledge(&[(first, first + 2, ACCEPT), (first + 3, first + 9, REJECT)]),
            ErrorCode::None
        );
        expected.extend(
            (first + 3..=first + 9)
                .map(|offset| format!("t 0 {offset} g 1 Offset rejected by client. {copied:?}")),
        );
        assert_eq!(queue.dead_letters(), expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_marker_is_neither_lag_nor_a_dead_letter() {
    let queue = Queue::start(3, &[]).await;
    queue.create("dlq.g", &[1]).await;
    queue.set("dlq.g", "errors.deadletterqueue.group.enable", "true");
    queue.set("g", "errors.deadletterqueue.topic.name", "dlq.g");
    queue.set("g", "share.delivery.count.limit", "2");
    let mut session = queue.session("a");
    assert_eq!(acquired(session.fetch()), [(0, 9, 1)]);
    assert_eq!(session.acknowledge(&[(0, 9, ACCEPT)]), ErrorCode::None);
    let topics = vec![markers::RequestTopic {
        name: "t".into(),
        partition_indexes: vec![0],
        ..Default::default()
    }];
    let marker = markers::RequestMarker {
        producer_id: 7,
        transaction_result: true,
        topics,
        ..Default::default()
    };
    queue.succeed("t", &markers::WriteTxnMarkersRequest { markers: vec![marker] });
    assert_eq!(queue.start_and_lag(), (10, 0));
    for count in [1, 2] {
        assert_eq!(acquired(session.fetch()), [(10, 10, count)]);
        assert_eq!(session.acknowledge(&[(10, 10, RELEASE)]), ErrorCode::None);
    }
    assert_eq!((queue.dead_letters(), queue.start_and_lag()), (Vec::new(), (11, 0)));
}

#[tokio::test(flavor = "multi_thread")]
async fn each_request_needs_its_acls() {
    let topic = 2;
    let group = 3;
    let read = 3;
    let write = 4;
    let delete = 6;
    let describe = 8;
    let queue = Queue::start(
        1,
        &["authorizer.class.name=StandardAuthorizer", "allow.everyone.if.no.acl.found=true"],
    )
    .await;
    let allow = |resource_type, operation, user: &str| {
        let resource_name = if resource_type == topic { "t" } else { "g" }.into();
        let principal = format!("User:{user}");
        let acl = acls::RequestCreation {
            resource_type,
            resource_name,
            resource_pattern_type: 3,
            principal,
            host: "*".into(),
            operation,
            permission_type: 3,
        };
        queue.succeed("t", &acls::CreateAclsRequest { creations: vec![acl] });
    };
    // One letter per request: denied on the Group, denied on the Topic, or allowed.
    let denials = || {
        let mut session = queue.session("a");
        let codes = [
            queue.error(&describe_request()),
            queue.error(&offsets_request()),
            error_of(&session.fetch()),
            session.acknowledge(&[(0, 0, ACCEPT)]),
            queue.error(&heartbeat_request(-1)),
            queue.error(&alter_request(0)),
            queue.error(&delete_request()),
        ];
        String::from_iter(codes.map(|code| match code {
            ErrorCode::GroupAuthorizationFailed => 'G',
            ErrorCode::TopicAuthorizationFailed => 'T',
            _ => '-',
        }))
    };
    allow(topic, write, "other");
    allow(group, read, "other");
    assert_eq!(denials(), "GGGGGGG");
    let steps = [
        (group, describe, "TTGGGGG"),
        (group, read, "TTTTT-G"),
        (topic, describe, "--TT-TG"),
        (group, delete, "--TT-TT"),
        (topic, read, "-------"),
    ];
    for (resource, operation, expected) in steps {
        allow(resource, operation, "ANONYMOUS");
        assert_eq!(denials(), expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn fetches_count_towards_the_consumer_quota() {
    let queue = Queue::start(1, &[]).await;
    let entity = vec![quotas::RequestEntity { entity_type: "client-id".into(), entity_name: None }];
    let ops =
        vec![quotas::RequestOp { key: "consumer_byte_rate".into(), value: 100.0, remove: false }];
    queue.succeed(
        "t",
        &quotas::AlterClientQuotasRequest {
            entries: vec![quotas::RequestEntry { entity, ops }],
            validate_only: false,
        },
    );
    for (member, expected) in [("a", &[(0, 4, 1)][..]), ("b", &[])] {
        let response = queue.session(member).fetch();
        assert!(response.throttle_time_ms > 0);
        assert_eq!(acquired(response), expected);
    }
}
