#![allow(clippy::unwrap_used)]

use super::*;
use crate::client::{BrokerInfo, PartitionSize, TopicInfo};
use crate::types::{Host, PartitionIndex, Placement, TopicName};

const GIB: i64 = 1 << 30;

fn id(number: usize) -> BrokerId {
    BrokerId::new(number as i32).unwrap()
}

#[derive(Default)]
struct Case {
    cluster: Cluster,
    sizes: BTreeMap<TopicPartition, i64>,
    cordoned: BTreeSet<BrokerId>,
    free_bytes: BTreeMap<BrokerId, i64>,
}

impl Case {
    /// Adds a broker for each letter, which is its rack. A dash is no rack.
    fn add_brokers(&mut self, racks: &str) {
        for rack in racks.chars() {
            let id = id(self.cluster.brokers.len() + 1);
            let rack = (rack != '-').then(|| rack.to_string());
            self.cluster.brokers.insert(id, BrokerInfo { id, address: String::new(), rack });
        }
    }

    /// Places a topic as the controller does, with a partition for each size.
    fn add_topic(&mut self, factor: usize, sizes: &[i64]) {
        let brokers = self.cluster.brokers.values();
        let hosts = brokers.map(|it| Host { id: it.id, rack: it.rack.as_deref(), is_active: true });
        let held = partitions(&self.cluster).map(|(_, partition)| &partition.replicas[..]);
        let mut placement = Placement::new(hosts, held);
        placement.begin_topic(std::iter::empty());
        let mut assignment = Vec::new();
        for bytes in sizes {
            assignment.push((placement.place(factor).unwrap(), *bytes));
        }
        self.add_assigned(assignment);
    }

    /// Adds a topic whose partitions have these replicas and sizes.
    fn add_assigned(&mut self, assignment: Vec<(Vec<BrokerId>, i64)>) {
        let name = TopicName::new(&format!("t{}", self.cluster.topics.len())).unwrap();
        let mut topic = TopicInfo { name, id: None, internal: false, partitions: Vec::new() };
        for (index, (replicas, bytes)) in (0..).zip(assignment) {
            let partition = PartitionInfo {
                index: PartitionIndex::new(index).unwrap(),
                leader: Some(replicas[0]),
                has_hidden_leader: false,
                epoch: None,
                in_sync: replicas.clone(),
                replicas,
                offline: Vec::new(),
            };
            self.sizes.insert(topic.tp(&partition), bytes);
            topic.partitions.push(partition);
        }
        self.cluster.topics.insert(topic.name.clone(), topic);
    }

    /// Returns the number of racks of these brokers. One without a rack counts as its own.
    fn racks_count(&self, ids: &[BrokerId]) -> usize {
        let rack_of = |id: &BrokerId| self.cluster.brokers[id].rack.as_deref().ok_or(*id);
        BTreeSet::from_iter(ids.iter().map(rack_of)).len()
    }

    fn plan(&self, drained: &[BrokerId]) -> Result<Balance, ToolError> {
        let dir = |broker: &BrokerId| {
            let held = partitions(&self.cluster).filter(|(_, it)| it.replicas.contains(broker));
            let size = |(tp, _)| PartitionSize { bytes: self.sizes[&tp], tp, lag: 0 };
            LogDirInfo {
                broker: *broker,
                path: String::new(),
                total_bytes: Some(100 * GIB),
                usable_bytes: self.free_bytes.get(broker).copied(),
                is_cordoned: self.cordoned.contains(broker),
                partitions: held.map(size).collect(),
            }
        };
        let dirs = Vec::from_iter(self.cluster.brokers.keys().map(dir));
        let disks = Disks::new(&dirs);
        let changes =
            plan_changes(&self.cluster, &cordoned_brokers(&dirs), drained, disks.clone())?;
        Ok(Balance {
            cluster: self.cluster.clone(),
            ongoing: Vec::new(),
            changes,
            disks,
            cordons: Cordons::default(),
            offline: Vec::new(),
            can_elect: true,
            moving: BTreeMap::new(),
            dirs,
        })
    }

    /// Applies the plan, checks what holds for every plan, and returns the loads and the copies.
    fn balance(&mut self, drained: &[BrokerId]) -> (Vec<Load>, usize) {
        let plan = self.plan(drained).unwrap();
        for ReplicaChange { tp, from, to } in &plan.changes {
            assert_eq!(BTreeSet::from_iter(to).len(), from.len(), "{tp}");
            assert!(!drained.is_empty() || self.racks_count(to) >= self.racks_count(from), "{tp}");
            assert!(to.iter().all(|id| !self.cordoned.contains(id)), "Kafka rejects {tp}: {to:?}");
            let topic = self.cluster.topics.get_mut(&tp.topic).unwrap();
            let partition = &mut topic.partitions[tp.partition.get() as usize];
            partition.replicas = to.clone();
            partition.leader = Some(to[0]);
        }
        assert_eq!(self.plan(drained).unwrap().changes, []);
        let copies = plan.changes.iter().flat_map(ReplicaChange::added).count();
        (plan.loads().into_values().map(|[_, after]| after).collect(), copies)
    }
}

fn replicas(loads: &[Load]) -> Vec<usize> {
    loads.iter().map(|load| load.replicas).collect()
}

fn range(values: impl Iterator<Item = usize> + Clone) -> usize {
    values.clone().max().unwrap() - values.min().unwrap()
}

/// Returns how many of a topic's partitions each of `brokers` holds.
fn replicas_of(topic: &TopicInfo, brokers: &[BrokerId]) -> Vec<usize> {
    let count = |id| topic.partitions.iter().filter(|it| it.replicas.contains(id)).count();
    brokers.iter().map(count).collect()
}

fn leaders_of(topic: &TopicInfo, brokers: &[BrokerId]) -> Vec<usize> {
    let count = |id: &BrokerId| topic.partitions.iter().filter(|it| it.replicas[0] == *id).count();
    brokers.iter().map(count).collect()
}

/// Returns the copies that at least are needed to spread `total` replicas evenly.
fn fewest_copies(mut held: Vec<usize>, total: usize) -> usize {
    held.sort_by_key(|count| std::cmp::Reverse(*count));
    let share = |rank| total / held.len() + usize::from(rank < total % held.len());
    (0..held.len()).map(|rank| share(rank).saturating_sub(held[rank])).sum()
}

fn grown(before: &str, added: &str, factor: usize, sizes: &[i64]) -> Case {
    let mut case = Case::default();
    case.add_brokers(before);
    case.add_topic(factor, sizes);
    case.add_brokers(added);
    case
}

#[test]
fn new_broker_gets_its_share_of_every_topic() {
    let mut case = grown("---", "", 3, &[GIB; 12]);
    case.add_topic(3, &[1; 24]);
    case.add_brokers("-");
    let (loads, copies) = case.balance(&[]);
    assert_eq!(loads, [Load { replicas: 27, leaders: 9, bytes: 9 * GIB + 18 }; 4]);
    assert_eq!(copies, 27);
}

#[test]
fn empty_topic_does_not_stand_in_for_a_full_one() {
    let mut case = grown("---", "-", 3, &[1; 12]);
    // The controller gives the new broker more than its share of this one.
    case.add_topic(3, &[0; 50]);
    case.balance(&[]);
    let topic = case.cluster.topics.values().next().unwrap();
    let brokers = [1, 2, 3, 4].map(id);
    assert_eq!(replicas_of(topic, &brokers), [9; 4]);
    assert_eq!(leaders_of(topic, &brokers), [3; 4]);
}

#[test]
fn partition_leaves_a_rack_only_for_a_known_one() {
    for (racks, copies) in [("aabb", 2), ("aa--", 0), ("aaaa", 0)] {
        let mut case = Case::default();
        case.add_brokers(racks);
        case.add_assigned(vec![(vec![id(1), id(2)], 1), (vec![id(3), id(4)], 1)]);
        assert_eq!(case.balance(&[]).1, copies, "{racks}");
    }
}

#[test]
fn broker_without_a_rack_replaces_no_known_rack() {
    assert_eq!(replicas(&grown("xyx", "-", 2, &[1; 6]).balance(&[]).0), [3, 6, 3, 0]);
    assert_eq!(replicas(&grown("xyx", "-", 2, &[1; 6]).balance(&[id(1)]).0), [0, 6, 6, 0]);
    // These partitions have no second rack to lose, or a replica to spare.
    assert_eq!(replicas(&grown("xyx", "-", 1, &[1; 12]).balance(&[]).0), [3; 4]);
    assert_eq!(replicas(&grown("xyx", "-", 3, &[1; 6]).balance(&[]).0), [4, 6, 4, 4]);
}

#[test]
fn offline_partition_is_left_out() {
    let mut case = grown("-", "-", 1, &[1; 5]);
    case.cluster.topics.values_mut().next().unwrap().partitions[0].leader = None;
    assert_eq!(replicas(&case.balance(&[]).0), [3, 2]);
    assert_eq!(replicas(&case.balance(&[id(1)]).0), [1, 4]);
}

#[test]
fn drained_partition_leaves_a_cordoned_broker_too() {
    let mut case = grown("--", "--", 2, &[1; 4]);
    case.cordoned.insert(id(2));
    let error = case.plan(&[id(1), id(4)]).unwrap_err();
    assert!(error.message.contains("cordoned: 2"), "{}", error.message);
    assert_eq!(replicas(&case.balance(&[id(1)]).0), [0, 0, 4, 4]);
}

#[test]
fn replicas_stay_in_their_racks() {
    let (loads, copies) = grown("abc", "bb", 3, &[1; 30]).balance(&[]);
    assert_eq!((replicas(&loads), copies), (vec![30, 10, 30, 10, 10], 20));
    assert!(loads.iter().all(|load| load.leaders == 6), "{loads:?}");
}

#[test]
fn cordoned_broker_gets_nothing() {
    let mut case = grown("--", "--", 1, &[1; 12]);
    case.cordoned.insert(id(3));
    assert_eq!(replicas(&case.balance(&[]).0), [4, 4, 0, 4]);
}

#[test]
fn a_tenth_of_a_disk_stays_free() {
    let mut case = grown("-", "-", 1, &[GIB; 20]);
    case.free_bytes.insert(id(2), 13 * GIB);
    assert_eq!(case.plan(&[]).unwrap().changes.len(), 3);
    let error = case.plan(&[id(1)]).unwrap_err();
    assert!(error.message.contains("free space"), "{}", error.message);
}

#[test]
fn large_partitions_are_swapped_for_small_ones() {
    let (loads, copies) = grown("--", "", 1, &[GIB, 1].repeat(4)).balance(&[]);
    assert_eq!(loads, [Load { replicas: 4, leaders: 4, bytes: 2 * GIB + 2 }; 2]);
    assert_eq!(copies, 4);
    assert_eq!(grown("--", "", 1, &[1 << 20, 1].repeat(4)).balance(&[]).1, 0);
    assert_eq!(grown("--", "", 1, &[100 * GIB, 1, 1, 1]).balance(&[]).1, 0);
}

#[test]
fn drain_keeps_the_replication_factor() {
    let mut case = grown("----", "", 3, &[1; 8]);
    let held = case.plan(&[]).unwrap().loads()[&id(3)][0].replicas;
    let (loads, copies) = case.balance(&[id(3)]);
    assert_eq!((replicas(&loads), copies), (vec![8, 8, 0, 8], held));
    let error = grown("---", "", 3, &[1]).plan(&[id(3)]).unwrap_err();
    assert!(matches!(error.kind, ToolErrorKind::TooFewBrokers), "{}", error.message);
}

#[test]
fn random_clusters_get_even_with_nearly_the_fewest_copies() {
    let (mut copies_sum, mut fewest_sum) = (0, 0);
    for seed in 0..100 {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut case = Case::default();
        let old_count = random.usize(4..9);
        case.add_brokers(&"-".repeat(old_count));
        for _ in 0..random.usize(1..12) {
            let sizes = vec![random.i64(..1000).max(0); random.usize(1..30)];
            case.add_topic(random.usize(2..4), &sizes);
        }
        case.add_brokers(&"-".repeat(random.usize(0..4)));
        let drained = Vec::from_iter(random.bool().then(|| id(random.usize(1..=old_count))));

        let mut before = case.plan(&drained).unwrap().loads();
        let total: usize = before.values().map(|[now, _]| now.replicas).sum();
        before.retain(|id, _| !drained.contains(id));
        let held = Vec::from_iter(before.values().map(|[now, _]| now.replicas));
        let brokers = Vec::from_iter(before.into_keys());
        let for_topic = |topic: &TopicInfo| {
            let total = topic.partitions.iter().map(|it| it.replicas.len()).sum();
            fewest_copies(replicas_of(topic, &brokers), total)
        };
        let for_topics: usize = case.cluster.topics.values().map(for_topic).sum();
        fewest_sum += for_topics.max(fewest_copies(held, total));

        let (loads, copies) = case.balance(&drained);
        copies_sum += copies;
        let staying = (1..).zip(&loads).filter(|(number, _)| !drained.contains(&id(*number)));
        assert!(range(staying.clone().map(|(_, load)| load.replicas)) <= 1, "{seed}: {loads:?}");
        assert!(range(staying.clone().map(|(_, load)| load.leaders)) <= 1, "{seed}: {loads:?}");
        assert_eq!(staying.map(|(_, load)| load.replicas).sum::<usize>(), total, "{seed}");
    }
    assert!(copies_sum * 100 <= fewest_sum * 105, "{copies_sum} against {fewest_sum}");
}

/// Returns a cluster whose topics lie on random brokers, whatever their racks.
fn scattered(random: &mut fastrand::Rng, racks: &str) -> Case {
    let mut case = Case::default();
    case.add_brokers(racks);
    for _ in 0..random.usize(1..8) {
        let factor = random.usize(1..=3);
        let mut brokers = Vec::from_iter(case.cluster.brokers.keys().copied());
        random.shuffle(&mut brokers);
        brokers.truncate(random.usize(factor..=racks.len()));
        let mut assignment = Vec::new();
        for _ in 0..random.usize(1..25) {
            random.shuffle(&mut brokers);
            assignment.push((brokers[..factor].to_vec(), 1 << random.u32(10..30)));
        }
        case.add_assigned(assignment);
    }
    case
}

/// Checks that no replica could go to a broker with two fewer of its topic without losing a rack.
fn check_no_better_move(case: &Case, topic: &TopicInfo, brokers: &[BrokerId], context: &str) {
    let counts = BTreeMap::from_iter(brokers.iter().copied().zip(replicas_of(topic, brokers)));
    for PartitionInfo { replicas, .. } in &topic.partitions {
        for (position, from) in replicas.iter().enumerate() {
            for to in brokers.iter().filter(|to| !replicas.contains(to)) {
                let mut moved = replicas.clone();
                moved[position] = *to;
                let loses_rack = case.racks_count(&moved) < case.racks_count(replicas);
                assert!(loses_rack || counts[from] <= counts[to] + 1, "{context}: {counts:?}");
            }
        }
    }
}

#[test]
fn every_topic_of_a_random_cluster_is_spread_over_racks_and_brokers() {
    for seed in 0..300 {
        let mut random = fastrand::Rng::with_seed(seed);
        let racks = match seed % 3 {
            0 => "-".repeat(random.usize(4..10)),
            1 => "abcd"[..random.usize(2..=4)].repeat(random.usize(2..4)),
            _ => String::from_iter((0..random.usize(4..10)).map(|_| random.char('a'..='d'))),
        };
        let mut case = scattered(&mut random, &racks);
        let drained = Vec::from_iter(random.bool().then(|| id(random.usize(1..=racks.len()))));
        case.balance(&drained);

        let mut brokers = Vec::from_iter(case.cluster.brokers.keys().copied());
        brokers.retain(|id| !drained.contains(id));
        let has_equal_racks = seed % 3 == 0 || (seed % 3 == 1 && drained.is_empty());
        for topic in case.cluster.topics.values() {
            let context = format!("seed {seed}, racks {racks}, topic {}", topic.name);
            for PartitionInfo { replicas, .. } in &topic.partitions {
                let racks_max = replicas.len().min(case.racks_count(&brokers));
                assert_eq!(case.racks_count(replicas), racks_max, "{context}");
                assert!(replicas.iter().all(|id| brokers.contains(id)), "{context}");
            }
            check_no_better_move(&case, topic, &brokers, &context);
            if has_equal_racks {
                for counts in [replicas_of(topic, &brokers), leaders_of(topic, &brokers)] {
                    assert!(range(counts.iter().copied()) <= 1, "{context}: {counts:?}");
                }
            }
        }
    }
}

#[test]
fn no_target_in_a_random_cluster_names_a_cordoned_broker() {
    for seed in 0..100 {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut case = scattered(&mut random, ["------", "abcabc"][seed as usize % 2]);
        case.cordoned.extend([id(random.usize(1..=6)), id(random.usize(1..=6))]);
        let drained = Vec::from_iter(random.bool().then(|| id(random.usize(1..=6))));
        case.balance(&drained);
    }
}

#[test]
fn plan_with_racks_and_skewed_sizes_is_final() {
    for seed in 0..100 {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut case = Case::default();
        for count in [random.usize(3..8), random.usize(1..4)] {
            case.add_brokers(&String::from_iter((0..count).map(|_| random.char('a'..='c'))));
            let sizes = Vec::from_iter((0..random.usize(1..40)).map(|_| 1 << random.u32(10..34)));
            case.add_topic(random.usize(1..4), &sizes);
        }
        case.balance(&[]);
    }
}
