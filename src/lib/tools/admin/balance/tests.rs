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
        let name = TopicName::new(&format!("t{}", self.cluster.topics.len())).unwrap();
        let mut topic = TopicInfo { name, id: None, internal: false, partitions: Vec::new() };
        for (index, bytes) in (0..).zip(sizes) {
            let replicas = placement.place(factor).unwrap();
            let partition = PartitionInfo {
                index: PartitionIndex::new(index).unwrap(),
                leader: Some(replicas[0]),
                has_hidden_leader: false,
                epoch: None,
                in_sync: replicas.clone(),
                replicas,
                offline: Vec::new(),
            };
            self.sizes.insert(topic.tp(&partition), *bytes);
            topic.partitions.push(partition);
        }
        self.cluster.topics.insert(topic.name.clone(), topic);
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
                partitions: held.map(size).collect(),
            }
        };
        let dirs = Vec::from_iter(self.cluster.brokers.keys().map(dir));
        let disks = Disks::new(&dirs);
        let changes = plan_changes(&self.cluster, &self.cordoned, drained, disks.clone())?;
        let cluster = self.cluster.clone();
        Ok(Balance { cluster, ongoing: Vec::new(), changes, disks, moving: BTreeSet::new(), dirs })
    }

    /// Applies the plan, checks what holds for every plan, and returns the loads and the copies.
    fn balance(&mut self, drained: &[BrokerId]) -> (Vec<Load>, usize) {
        let plan = self.plan(drained).unwrap();
        for ReplicaChange { tp, from, to } in &plan.changes {
            let racks = |ids: &[BrokerId]| {
                BTreeSet::from_iter(ids.iter().map(|id| &plan.cluster.brokers[id].rack)).len()
            };
            assert_eq!(BTreeSet::from_iter(to).len(), from.len(), "{tp}");
            assert!(!drained.is_empty() || racks(to) >= racks(from), "{tp}");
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
        let mut held = Vec::from_iter(before.values().map(|[now, _]| now.replicas));
        held.sort_by_key(|count| std::cmp::Reverse(*count));
        let share = |rank| total / held.len() + usize::from(rank < total % held.len());
        fewest_sum += (0..held.len()).map(|i| share(i).saturating_sub(held[i])).sum::<usize>();

        let (loads, copies) = case.balance(&drained);
        copies_sum += copies;
        let staying = (1..).zip(&loads).filter(|(number, _)| !drained.contains(&id(*number)));
        assert!(range(staying.clone().map(|(_, load)| load.replicas)) <= 1, "{seed}: {loads:?}");
        assert!(range(staying.clone().map(|(_, load)| load.leaders)) <= 1, "{seed}: {loads:?}");
        assert_eq!(staying.map(|(_, load)| load.replicas).sum::<usize>(), total, "{seed}");
    }
    assert!(copies_sum * 100 <= fewest_sum * 105, "{copies_sum} against {fewest_sum}");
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
