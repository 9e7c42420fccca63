//! Runs the scripts in `tests/scripts/group/`, and tests the rules that do not suit a script.

use std::sync::Arc;

use super::*;
use crate::protocol::consumer_protocol::Subscription;
use crate::types::script::check_all;
use crate::types::{GroupId, PartitionIndex, TopicName, TopicPartition, WallMs};

#[test]
fn scripts() {
    check_all("tests/scripts/group", script::run);
}

/// A coordinator whose appends commit immediately.
struct Harness {
    groups: Groups,
    ticket: Ticket,
}

impl Harness {
    /// Sends a request and returns its reply, or `None` if it is parked.
    fn step(&mut self, event: impl FnOnce(Ticket) -> Event) -> Option<Reply> {
        self.ticket += 1;
        let requested = self.ticket;
        let mut result = None;
        let mut events = vec![event(requested)];
        while let Some(event) = events.pop() {
            let is_delete = matches!(event, Event::Delete(..));
            let mut effects = Vec::new();
            self.groups.step(Now::default(), event, &mut effects);
            for effect in effects {
                match effect {
                    // Leave the tombstone uncommitted, so that the group stays in the Dead state.
                    Effect::Append(..) if is_delete => (),
                    Effect::Append(id, _)
                    | Effect::AppendInTransaction(id, _)
                    | Effect::AppendMarker(id) => events.push(Event::Committed(id)),
                    Effect::Reply(ticket, reply) if ticket == requested => result = Some(reply),
                    Effect::Reply(..) | Effect::Expelled(..) => (),
                }
            }
        }
        result
    }

    /// Joins as a new member with the id `m-{id_suffix}`, or rejoins as `member`.
    fn join(&mut self, id_suffix: &str, member: Option<&str>) -> Option<Reply> {
        self.step(|ticket| Event::Join(ticket, join(id_suffix, member)))
    }

    fn sync(&mut self, generation: i32) {
        let sync = Sync {
            sender: member_ref(Some("m-1"), generation),
            protocol_type: None,
            protocol: None,
            must_name_protocol: false,
            assignments: Vec::new(),
        };
        assert!(matches!(self.step(|ticket| Event::Sync(ticket, sync)), Some(Reply::Sync(Ok(_)))));
    }

    fn leave(&mut self, member: &str) {
        let leaving =
            LeavingMember { reason: None, member: Some(MemberId::new(member)), instance: None };
        self.step(|ticket| Event::Leave(ticket, "g".into(), vec![leaving]));
    }

    /// Returns a coordinator with a group in `state` and generation 2. Its only established member,
    /// if any, is `m-1`.
    fn in_state(state: GroupState) -> Harness {
        let mut harness =
            Harness { groups: Groups::new(Arc::new(GroupCoordinatorConfig::default())), ticket: 0 };
        assert!(matches!(harness.join("1", None), Some(Reply::Join(Ok(_)))));
        match state {
            GroupState::Empty | GroupState::Dead => {
                harness.leave("m-1");
                if state == GroupState::Dead {
                    harness.step(|ticket| Event::Delete(ticket, "g".into()));
                }
            }
            GroupState::NotReady | GroupState::Assigning | GroupState::Reconciling => {
                unreachable!("no classic group is ever in these")
            }
            GroupState::PreparingRebalance
            | GroupState::CompletingRebalance
            | GroupState::Stable => {
                // Reach generation 2 by letting another member join and leave.
                harness.sync(1);
                harness.join("2", None);
                harness.leave("m-2");
                assert!(matches!(harness.join("", Some("m-1")), Some(Reply::Join(Ok(_)))));
                if state != GroupState::CompletingRebalance {
                    harness.sync(2);
                }
                if state == GroupState::PreparingRebalance {
                    harness.join("3", None);
                }
            }
        }
        assert_eq!(harness.groups.describe("g").map(|group| group.state), Some(state));
        harness
    }
}

fn join(id_suffix: &str, member: Option<&str>) -> Join {
    Join {
        group: "g".into(),
        member: member.map(MemberId::new),
        instance: None,
        client_id: "m".into(),
        client_host: "/here".into(),
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: None,
        protocol_type: "consumer".into(),
        protocols: vec![Protocol {
            name: "cooperative-sticky".into(),
            metadata: Subscription::default().encode(),
        }],
        id_first: false,
        may_skip_assignment: false,
        fresh: id_suffix.into(),
    }
}

/// A string in a record key is limited to 32,767 bytes, and a client id alone can be that long.
#[test]
fn member_id_is_short_even_for_a_long_client_id() {
    let heartbeat_request = ConsumerHeartbeat {
        group: "g".into(),
        member: Some(MemberId::new("newer")),
        purpose: HeartbeatKind::of(0),
        instance: None,
        rack: None,
        client_id: "c".into(),
        client_host: "/here".into(),
        user: "u".into(),
        rebalance_timeout_ms: Some(60_000),
        topics: Some(vec!["t".to_owned()]),
        pattern: None,
        assignor: None,
        holds: Some(Default::default()),
    };
    for consumer_request in [None, Some(heartbeat_request)] {
        let mut harness =
            Harness { groups: Groups::new(Arc::new(GroupCoordinatorConfig::default())), ticket: 0 };
        if let Some(heartbeat_request) = consumer_request {
            assert!(matches!(
                harness
                    .step(|ticket| Event::ConsumerHeartbeat(ticket, Box::new(heartbeat_request))),
                Some(Reply::ConsumerHeartbeat(Ok(_)))
            ));
        }
        let long = Join { client_id: "a".repeat(32_767).into(), ..join("1", None) };
        let result = harness.step(|ticket| Event::Join(ticket, long));
        let Some(Reply::Join(Ok(joined))) = result else { panic!("{result:?}") };
        assert_eq!(joined.member.to_string().len(), 1002);
    }
}

fn member_ref(member: Option<&str>, generation: i32) -> MemberRef {
    MemberRef {
        group: "g".into(),
        member: member.map(MemberId::new),
        instance: None,
        generation: Generation::new(generation),
    }
}

/// Mirrors Kafka's `ClassicGroup.validateOffsetCommit`. The ending generation may commit during
/// PreparingRebalance. During CompletingRebalance, members of the new generation must retry, and
/// the old generation is rejected.
#[test]
fn offset_commit_validation_by_group_state() {
    use GroupError::{Dead, IllegalGeneration, RebalanceInProgress, UnknownMember};
    type Outcome = Result<(), GroupError>;
    const OK: Outcome = Ok(());
    let states = [
        GroupState::Empty,
        GroupState::PreparingRebalance,
        GroupState::CompletingRebalance,
        GroupState::Stable,
        GroupState::Dead,
    ];
    #[rustfmt::skip]
    let table: [(&str, Option<&str>, i32, [Outcome; 5]); 7] = [
        ("a member of this generation",  Some("m-1"), 2,  [Err(UnknownMember), OK, Err(RebalanceInProgress), OK, Err(Dead)]),
        ("a member of the one before",   Some("m-1"), 1,  [Err(UnknownMember), Err(IllegalGeneration), Err(IllegalGeneration), Err(IllegalGeneration), Err(Dead)]),
        ("a member of the next",         Some("m-1"), 3,  [Err(UnknownMember), Err(IllegalGeneration), Err(IllegalGeneration), Err(IllegalGeneration), Err(Dead)]),
        ("a member without generation",  Some("m-1"), -1, [OK, Err(IllegalGeneration), Err(IllegalGeneration), Err(IllegalGeneration), Err(Dead)]),
        ("somebody unknown",             Some("m-9"), 2,  [Err(UnknownMember), Err(UnknownMember), Err(UnknownMember), Err(UnknownMember), Err(Dead)]),
        ("nobody, with a generation",    None,        2,  [Err(UnknownMember), Err(UnknownMember), Err(UnknownMember), Err(UnknownMember), Err(Dead)]),
        ("a simple consumer",            None,        -1, [OK, Err(UnknownMember), Err(UnknownMember), Err(UnknownMember), Err(Dead)]),
    ];
    for (who, member, generation, results) in table {
        for (state, expected) in states.into_iter().zip(results) {
            let mut harness = Harness::in_state(state);
            let at = TopicPartition {
                topic: TopicName::new("t").expect("a name"),
                partition: PartitionIndex::new(0).expect("positive"),
            };
            let committed = Committed {
                offset: 5,
                leader_epoch: None,
                metadata: "".into(),
                committed_at: WallMs(0),
                expires_at: None,
                topic_id: None,
            };
            let commit = CommitOffsets {
                producer_id: None,
                sender: member_ref(member, generation),
                knows_missing_groups: true,
                retention_ms: None,
                offsets: vec![OffsetToCommit { partition: at, committed }],
            };
            let result = harness.step(|ticket| Event::Commit(ticket, commit));
            let Some(Reply::Commit(result)) = result else {
                panic!("{who} in {state:?}: {result:?}")
            };
            assert_eq!(
                result.map(|each| assert_eq!(each, [Ok(())])),
                expected,
                "{who} in {state:?}"
            );
        }
    }
}

/// Every tombstone repeats the group id.
#[test]
fn the_tombstones_of_a_group_with_a_long_name_fit_into_batches() {
    let mut harness =
        Harness { groups: Groups::new(Arc::new(GroupCoordinatorConfig::default())), ticket: 0 };
    let group = GroupId::from("g".repeat(32_000));
    let topic = TopicName::new("t").expect("a name");
    for partition in (0..5_000).filter_map(PartitionIndex::new) {
        let committed = Committed {
            offset: 5,
            leader_epoch: None,
            metadata: "".into(),
            committed_at: WallMs(0),
            expires_at: None,
            topic_id: None,
        };
        let offsets = vec![OffsetToCommit {
            partition: TopicPartition { topic: topic.clone(), partition },
            committed,
        }];
        let sender = MemberRef { group: group.clone(), ..member_ref(None, -1) };
        let commit = CommitOffsets {
            producer_id: None,
            sender,
            knows_missing_groups: true,
            retention_ms: None,
            offsets,
        };
        assert!(matches!(
            harness.step(|ticket| Event::Commit(ticket, commit)),
            Some(Reply::Commit(Ok(_)))
        ));
    }
    let mut effects = Vec::new();
    harness.groups.step(Now::default(), Event::Delete(0, group.clone()), &mut effects);
    let counts: Vec<usize> = effects
        .iter()
        .map(|effect| if let Effect::Append(_, records) = effect { records.len() } else { 0 })
        .collect();
    assert!(counts.iter().sum::<usize>() >= 5_000, "{counts:?}");
    assert!(
        counts
            .iter()
            .all(|count| count * group.len() < crate::types::limits::COORDINATOR_BATCH_BYTES_MAX),
        "{counts:?}"
    );
}
