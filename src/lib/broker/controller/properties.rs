//! Property tests that apply random commands and check the controller's invariants after each one.
//!
//! A model tracks which replicas hold all committed records. It assumes that a leader commits
//! whenever its ISR is large enough.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;

use super::*;
use crate::config::{BrokerConfig, Settings};
use crate::types::{BrokerEpoch, BrokerId, LeaderEpoch, PartitionIndex, TopicId, Uuid};

const NODES: i32 = 5;
const TOPICS: [&str; 3] = ["a", "b", "c"];

/// A random command. Its numbers are mapped to existing brokers and partitions when it runs.
#[derive(Clone, Debug)]
struct Step {
    kind: u8,
    node: u8,
    partition: u8,
    /// Chooses among members and replicas.
    choice: u8,
    /// Whether to use stale epochs or to report lost logs.
    is_faulty: bool,
}

fn step() -> impl Strategy<Value = Step> {
    (0..31u8, 0..5u8, 0..6u8, any::<u8>(), prop::bool::weighted(0.2)).prop_map(
        |(kind, node, partition, choice, is_faulty)| Step {
            kind,
            node,
            partition,
            choice,
            is_faulty,
        },
    )
}

type Key = (TopicId, PartitionIndex);

struct Run {
    image: ClusterImage,
    next_index: u64,
    config: BrokerConfig,
    fixed: Settings,
    /// One bit for each broker to which the controller has no connection.
    unreachable: u8,
    /// The replicas of each partition that hold all committed records.
    complete_replicas: BTreeMap<Key, BTreeSet<BrokerId>>,
}

fn id(number: u8) -> BrokerId {
    BrokerId::new(i32::from(number) % NODES + 1).expect("positive")
}

impl Run {
    fn new() -> Run {
        let none = Settings::new();
        let config = BrokerConfig::read(&crate::config::Layers {
            node: &none,
            cluster: &none,
            fixed: &none,
        });
        let mut run = Run {
            image: ClusterImage::default(),
            next_index: 1,
            config,
            fixed: none,
            unreachable: 0,
            complete_replicas: BTreeMap::new(),
        };
        for node in 0..5 {
            run.register(id(node), 0, false);
            run.decide(&Command::UnfenceBroker(run.broker_ref(id(node), false)));
        }
        for (name, min) in TOPICS.iter().zip(["1", "2", "3"]) {
            let topic = NewTopic {
                name: (*name).to_owned(),
                partitions: Some(2),
                replication: Replication::Exactly(3),
                assignments: vec![],
                settings: vec![("min.insync.replicas".to_owned(), Some(min.to_owned()))],
                sending: None,
            };
            run.decide(&Command::CreateTopics { topics: vec![topic], validate_only: false });
        }
        run
    }

    fn broker_ref(&self, broker: BrokerId, is_faulty: bool) -> BrokerRef {
        let current = self.image.broker(broker).map_or(0, |broker| broker.epoch.get());
        BrokerRef {
            broker,
            epoch: BrokerEpoch::new(if is_faulty {
                current.saturating_sub(3).max(0)
            } else {
                current
            })
            .expect("not negative"),
        }
    }

    fn register(&mut self, broker: BrokerId, choice: u8, clean: bool) -> Reply {
        let logs = match self.image.broker(broker) {
            Some(current) if clean => LogCondition::Intact(current.epoch),
            Some(_) | None => LogCondition::Unverified,
        };
        let incarnation = Uuid::from_bytes([choice; 16]);
        let registration = Registration {
            broker,
            incarnation,
            logs,
            advertised: None,
            listeners: BTreeMap::new(),
            internal: None,
            rack: None,
            min_in_sync: None,
            has_default_min_isr: false,
        };
        self.decide(&Command::RegisterBroker(registration))
    }

    fn partition(&self, number: u8) -> Option<(Key, std::sync::Arc<Partition>)> {
        let topic = self.image.topic(TOPICS[usize::from(number) % TOPICS.len()])?;
        let index = usize::from(number) / TOPICS.len() % topic.partitions.len();
        let key = (
            topic.id,
            PartitionIndex::new(i32::try_from(index).expect("few")).expect("not negative"),
        );
        Some((key, topic.partitions[index].clone()))
    }

    fn step(&mut self, step: &Step) {
        let node = id(step.node);
        match step.kind {
            0..4 => _ = self.decide(&Command::FenceBroker(self.broker_ref(node, step.is_faulty))),
            4..9 => _ = self.decide(&Command::UnfenceBroker(self.broker_ref(node, step.is_faulty))),
            9..13 => {
                let before = self.image.broker(node).map(|broker| broker.epoch);
                let same = self.image.broker(node).is_some_and(|broker| {
                    broker.incarnation == Uuid::from_bytes([step.choice; 16])
                });
                let reply = self.register(node, step.choice, !step.is_faulty);
                let has_lost_logs = (step.is_faulty || before.is_none()) && !same;
                if has_lost_logs && matches!(reply, Reply::Registered(Ok(_))) {
                    for complete_replicas in self.complete_replicas.values_mut() {
                        complete_replicas.remove(&node);
                    }
                }
            }
            13 => _ = self.decide(&Command::BeginShutdown(self.broker_ref(node, step.is_faulty))),
            14 => _ = self.decide(&Command::EndShutdown(self.broker_ref(node, step.is_faulty))),
            15 => _ = self.decide(&Command::UnregisterBroker { broker: node }),
            16..23 => self.propose(step),
            23..25 | 27 => self.reassign(step),
            25 => {
                _ = self.decide(&Command::ElectLeaders {
                    election: Election::Preferred,
                    partitions: None,
                })
            }
            26 => _ = self.decide(&Command::BalanceLeaders),
            28 => {
                let topic = TOPICS[usize::from(step.partition) % TOPICS.len()].to_owned();
                let value = (step.choice % 3 + 1).to_string();
                let change = ConfigUpdate::Each(vec![(
                    "min.insync.replicas".to_owned(),
                    Operation::Set(Some(value)),
                )]);
                let changes = vec![ConfigChange { resource: Resource::Topic(topic), change }];
                self.decide(&Command::AlterConfigs { changes, validate_only: false });
            }
            30 => {
                _ = self.decide(&Command::ElectLeaders {
                    election: Election::Unclean,
                    partitions: None,
                })
            }
            _ => {
                let topic = TOPICS[usize::from(step.partition) % TOPICS.len()];
                let count = 2 + i32::from(step.choice % 2);
                let topics =
                    vec![NewPartitions { topic: topic.to_owned(), count, assignments: None }];
                self.decide(&Command::CreatePartitions { topics, validate_only: false });
            }
        }
    }

    /// Proposes an ISR with one member more or fewer, usually from the leader.
    fn propose(&mut self, step: &Step) {
        let Some(((topic, index), current)) = self.partition(step.partition) else { return };
        let from =
            if step.is_faulty { id(step.node) } else { current.leader.unwrap_or(id(step.node)) };
        let other = current.replicas[usize::from(step.choice) % current.replicas.len()];
        let mut isr = current.isr.clone();
        match isr.iter().position(|member| *member == other) {
            Some(at) if other != from => _ = isr.remove(at),
            Some(_) => (),
            None => isr.push(other),
        }
        let change = IsrChange {
            topic,
            index,
            leader_epoch: if step.is_faulty && step.choice.is_multiple_of(2) {
                LeaderEpoch::ZERO
            } else {
                current.leader_epoch
            },
            partition_epoch: current.partition_epoch
                - i32::from(step.is_faulty && step.choice.is_multiple_of(3)),
            isr: isr
                .iter()
                .map(|member| {
                    self.broker_ref(*member, step.is_faulty && step.choice.is_multiple_of(5))
                })
                .collect(),
        };
        let command =
            Command::AlterPartitions { from: self.broker_ref(from, false), changes: vec![change] };
        let Reply::PartitionsAltered(Ok(results)) = self.decide(&command) else { return };
        if let [IsrChangeResult { outcome: Ok(after), .. }] = &results[..] {
            assert_eq!(current.leader, Some(from), "only the leader may change the ISR");
            // A leader adds only replicas that have caught up.
            let complete_replicas = self.complete_replicas.entry((topic, index)).or_default();
            complete_replicas.extend(after.isr.iter().filter(|member| isr.contains(member)));
        }
    }

    fn reassign(&mut self, step: &Step) {
        let Some(((topic, index), current)) = self.partition(step.partition) else { return };
        let name = self.image.topic_by_id(topic).expect("is there").name.to_string();
        let count = usize::from(step.choice % 4) + 1;
        let target = (0..).map(|i| i32::from((step.node + i) % 5) + 1).take(count).collect();
        let replicas =
            if step.is_faulty && !current.adding.is_empty() { None } else { Some(target) };
        let partitions = vec![Reassignment { topic: name, partition: index.get(), replicas }];
        self.decide(&Command::Reassign { partitions, replication_may_change: true });
    }

    fn decide(&mut self, command: &Command) -> Reply {
        let mut ids = self.next_index;
        let mut new_id = || {
            ids += 1;
            Uuid::from_bytes((u128::from(ids) << 64).to_be_bytes())
        };
        let config = &self.config;
        let fixed = &self.fixed;
        let next_index = self.next_index;
        let mut cx = DecisionContext {
            config,
            fixed,
            next_index,
            new_id: &mut new_id,
            coming_count: 0,
            folds_case: false,
        };
        let mut contacts = Contacts::assumed(&self.image);
        contacts.0.retain(|id, _| self.unreachable & (1 << id.get()) == 0);
        let Decision { records, reply } =
            decide_with_contacts(&self.image, command, &mut cx, &contacts);
        self.next_index += 1;
        let before = self.image.clone();
        for record in &records {
            let read = Record::decode(record.encode().into());
            assert_eq!(read.as_ref(), Ok(record));
            assert!(self.image.fits(record), "{record:?}");
            self.image.apply(record);
        }
        for record in &records {
            if let Record::Partition { topic, index, partition } = record {
                self.complete_replicas
                    .entry((*topic, *index))
                    .or_insert_with(|| partition.isr.iter().copied().collect());
            }
        }
        let changed =
            records.iter().filter(|record| matches!(record, Record::Partition { .. })).count();
        self.check_epochs(&before, changed, command);
        reply
    }

    fn check_epochs(&self, before: &ClusterImage, changed: usize, command: &Command) {
        let mut differing = 0;
        for topic in self.image.topics() {
            let old = before.topic_by_id(topic.id);
            for (i, partition) in topic.partitions.iter().enumerate() {
                let Some(old) = old.and_then(|old| old.partitions.get(i)) else {
                    differing += 1;
                    continue;
                };
                let same = old == partition;
                differing += usize::from(!same);
                assert_eq!(
                    partition.partition_epoch,
                    old.partition_epoch + i32::from(!same),
                    "{command:?}"
                );
                let leaves = old.replicas.iter().any(|id| !partition.replicas.contains(id));
                let begins = i32::from(leaves || partition.leader != old.leader);
                assert_eq!(
                    partition.leader_epoch.get(),
                    old.leader_epoch.get() + begins,
                    "{command:?}"
                );
            }
        }
        assert_eq!(
            changed, differing,
            "each change has one record, and each record is a change: {command:?}"
        );
        for broker in self.image.brokers() {
            if let Some(old) = before.broker(broker.id) {
                assert!(broker.epoch >= old.epoch);
            }
        }
    }

    fn check(&mut self, after: &Step) {
        let mut restored = ClusterImage::default();
        for record in &self.image.to_records() {
            restored.apply(record);
        }
        assert_eq!(restored, self.image, "a snapshot rebuilds the image");
        let unsettled = self.image.partitions().filter(|(_, _, partition)| {
            partition.depends_on_min_isr() || partition.is_reassigning()
        });
        assert!(self.image.unsettled_partitions().eq(unsettled));
        assert_eq!(self.image.partitions_count(), self.image.partitions().count());
        for (replicas, count) in self.image.replica_lists() {
            let same = self.image.partitions().filter(|(_, _, it)| it.replicas == replicas);
            assert_eq!(same.count(), count);
        }
        let min_of = |topic: &Topic| {
            topic.settings["min.insync.replicas"].parse::<usize>().expect("a number")
        };
        for topic in self.image.topics() {
            for (index, current) in (0..).zip(&topic.partitions) {
                let key = (topic.id, PartitionIndex::new(index).expect("not negative"));
                let min = min_of(topic).min(current.replicas.len());
                let what = format!("{}-{index} {current:?} after {after:?}", topic.name);
                check_partition(&self.image, current, min, &what);
                if self.unreachable == 0 && current.leader.is_some() {
                    let unfenced =
                        |id: &BrokerId| self.image.broker(*id).is_some_and(|broker| !broker.fenced);
                    assert!(
                        current.isr.iter().all(unfenced),
                        "the ISR of an online partition has no fenced member: {what}"
                    );
                }
                let complete_replicas =
                    self.complete_replicas.get_mut(&key).expect("noted when it was made");
                check_committed_records(complete_replicas, current, min, &what);
            }
        }
    }
}

fn check_partition(image: &ClusterImage, current: &Partition, min: usize, what: &str) {
    let set = |ids: &[BrokerId]| ids.iter().copied().collect::<BTreeSet<_>>();
    let [replicas, isr, elr] = [&current.replicas, &current.isr, &current.elr].map(|ids| set(ids));
    assert_eq!(
        (replicas.len(), isr.len(), elr.len()),
        (current.replicas.len(), current.isr.len(), current.elr.len()),
        "none twice: {what}"
    );
    assert!(
        isr.is_subset(&replicas) && elr.is_subset(&replicas) && isr.is_disjoint(&elr),
        "{what}"
    );
    assert!(
        set(&current.adding).is_subset(&replicas) && set(&current.removing).is_subset(&replicas),
        "{what}"
    );
    assert!(
        (current.elr.is_empty() && current.last_known_elr.is_empty()) || current.isr.len() < min,
        "an ELR only while nothing is committed: {what}"
    );
    let is_reassigning = !current.adding.is_empty() || !current.removing.is_empty();
    assert!(
        !is_reassigning || !(&replicas - &set(&current.removing)).is_subset(&isr),
        "a reassignment waits for nothing: {what}"
    );
    let is_active = |id: &BrokerId| image.broker(*id).is_some_and(Broker::is_active);
    match current.leader {
        Some(leader) => {
            assert!(isr.contains(&leader), "{what}");
            assert!(
                image.broker(leader).is_some_and(|broker| !broker.fenced),
                "the leader is not fenced: {what}"
            );
            assert!(
                is_active(&leader) || !isr.iter().any(is_active),
                "a stopping broker leads only if no other can: {what}"
            );
        }
        None => assert!(!isr.iter().chain(&elr).any(is_active), "somebody could lead: {what}"),
    }
}

fn check_committed_records(
    complete_replicas: &mut BTreeSet<BrokerId>,
    current: &Partition,
    min: usize,
    what: &str,
) {
    if current.recovering {
        // After an unclean election, the leader's log defines what is committed.
        complete_replicas.extend(&current.isr);
    }
    for id in current.isr.iter().chain(&current.elr) {
        assert!(
            complete_replicas.contains(id),
            "{id} lacks what was committed: {what}, {complete_replicas:?} hold it"
        );
    }
    if current.leader.is_some() && current.isr.len() >= min {
        *complete_replicas = current.isr.iter().copied().collect();
    }
}

proptest! {
    #![proptest_config(proptest::test_runner::Config {
        cases: 200,
        rng_seed: proptest::test_runner::RngSeed::Fixed(1),
        failure_persistence: None,
        ..Default::default()
    })]
    #[test]
    fn random_commands_preserve_the_invariants(steps in prop::collection::vec(step(), 1..80)) {
        let mut run = Run::new();
        for step in &steps {
            run.step(step);
            run.check(step);
        }
    }

    #[test]
    fn unreachable_brokers_preserve_the_invariants(
        unreachable in 1..32u8,
        steps in prop::collection::vec(step(), 1..80),
    ) {
        let mut run = Run { unreachable: unreachable << 1, ..Run::new() };
        for step in &steps {
            run.step(step);
            run.check(step);
        }
    }
}

#[test]
fn a_change_of_one_partition_copies_no_other() {
    let mut run = Run::new();
    let topic = NewTopic {
        name: "many".to_owned(),
        partitions: Some(2000),
        replication: Replication::Exactly(3),
        assignments: vec![],
        settings: vec![],
        sending: None,
    };
    run.decide(&Command::CreateTopics { topics: vec![topic], validate_only: false });
    let before = run.image.clone();
    run.decide(&Command::FenceBroker(run.broker_ref(id(0), false)));
    let old = before.topic("many").expect("is there");
    let new = run.image.topic("many").expect("is there");
    let held =
        old.partitions.iter().filter(|partition| partition.replicas.contains(&id(0))).count();
    let copied = old
        .partitions
        .iter()
        .zip(&new.partitions)
        .filter(|(old, new)| !std::sync::Arc::ptr_eq(old, new))
        .count();
    assert_eq!(copied, held);
    assert!((1000..1400).contains(&held), "{held} of 2000, three of five nodes each");
}
