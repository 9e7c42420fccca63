//! The only member of a classic group, which sends its requests one by one.

use klog::internal::protocol::api::k08_offset_commit::{
    OffsetCommitRequest, RequestPartition, RequestTopic,
};
use klog::internal::protocol::api::k11_join_group::{JoinGroupRequest, RequestProtocol};
use klog::internal::protocol::api::k13_leave_group::LeaveGroupRequest;
use klog::internal::protocol::api::k14_sync_group::{RequestAssignment, SyncGroupRequest};
use klog::internal::protocol::consumer_protocol::{Subscription, encode_assignment};
use klog::types::{PartitionIndex, TopicName, TopicPartition};

use super::raw::RawConnection;

/// A member that needs no heartbeat during a test.
pub struct Member {
    conn: RawConnection,
    join: JoinGroupRequest,
    generation_id: i32,
}

impl Member {
    /// Joins a group whose coordinator is loaded. The group is stable after [`Self::sync`].
    pub fn join(conn: RawConnection, group: &str, topics: &[&str]) -> Member {
        let topics = topics.iter().map(|topic| (*topic).to_owned()).collect();
        let metadata = Subscription { topics, ..Subscription::default() }.encode();
        let join = JoinGroupRequest {
            group_id: group.into(),
            session_timeout_ms: 600_000,
            protocol_type: "consumer".into(),
            protocols: vec![RequestProtocol { name: "range".into(), metadata }],
            ..JoinGroupRequest::default()
        };
        let mut member = Member { conn, join, generation_id: -1 };
        member.rejoin();
        member
    }

    /// Starts a new generation.
    pub fn rejoin(&mut self) {
        let joined = self.conn.call(0, &self.join);
        assert_eq!(joined.error_code, 0);
        self.join.member_id = joined.member_id;
        self.generation_id = joined.generation_id;
    }

    /// Assigns these partitions to itself.
    pub fn sync(&mut self, partitions: &[(&str, i32)]) {
        let tps = partitions.iter().map(|(topic, index)| TopicPartition {
            topic: TopicName::new(topic).unwrap(),
            partition: PartitionIndex::new(*index).unwrap(),
        });
        let member_id = self.join.member_id.clone();
        let assignment = encode_assignment(&tps.collect());
        let sync = SyncGroupRequest {
            group_id: self.join.group_id.clone(),
            generation_id: self.generation_id,
            member_id: member_id.clone(),
            assignments: vec![RequestAssignment { member_id, assignment }],
            ..SyncGroupRequest::default()
        };
        assert_eq!(self.conn.call(0, &sync).error_code, 0);
    }

    pub fn leave(mut self) {
        let leave = LeaveGroupRequest {
            group_id: self.join.group_id,
            member_id: self.join.member_id,
            ..LeaveGroupRequest::default()
        };
        assert_eq!(self.conn.call(0, &leave).error_code, 0);
    }
}

/// Commits an offset in partition 0 for a group without members.
pub fn commit(conn: &mut RawConnection, group: &str, topic: &str, committed_offset: i64) {
    let partitions = vec![RequestPartition { committed_offset, ..RequestPartition::default() }];
    let request = OffsetCommitRequest {
        group_id: group.into(),
        topics: vec![RequestTopic { name: topic.into(), partitions, ..RequestTopic::default() }],
        ..OffsetCommitRequest::default()
    };
    assert_eq!(conn.call(2, &request).topics[0].partitions[0].error_code, 0);
}
