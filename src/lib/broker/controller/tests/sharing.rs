//! Tests that a change of a large image leaves the rest of it shared.

use std::collections::BTreeSet;
use std::ptr;

use crate::broker::controller::{ClusterImage, Partition, Record, Resource};
use crate::security::{Credential, Mechanism, Quota, QuotaEntity, QuotaKey};
use crate::types::{BrokerId, PartitionIndex, TopicId, TopicName};

const COUNT: u128 = 2000;

fn id(number: u128) -> TopicId {
    TopicId::from_bytes(number.to_be_bytes())
}

fn topic(name: &str, number: u128) -> Record {
    Record::Topic { name: TopicName::new(name).expect("a name"), id: id(number) }
}

fn entity(number: u128) -> QuotaEntity {
    QuotaEntity::read([("user", Some(format!("u{number}").as_str()))]).expect("an entity")
}

/// Returns the records of a topic, a group's config, a quota and a user.
fn one_of_each(number: u128) -> [Record; 5] {
    let leader = BrokerId::new(1);
    let replicas = Vec::from_iter(leader);
    let partition = Partition { isr: replicas.clone(), replicas, leader, ..Partition::default() };
    let index = PartitionIndex::new(0).expect("an index");
    let mechanism = Mechanism::Sha256;
    [
        topic(&format!("app.t{number}"), number),
        Record::Partition { topic: id(number), index, partition },
        Record::Setting {
            resource: Resource::Group(format!("g{number}")),
            name: "consumer.session.timeout.ms".to_owned(),
            value: Some("50000".to_owned()),
        },
        Record::Quota {
            entity: entity(number),
            key: QuotaKey::ProducerByteRate,
            quota: Quota::new(1.0),
        },
        Record::Credential {
            user: format!("u{number}"),
            mechanism,
            credential: Some(Credential::of_salted(mechanism, &[0; 32], vec![0], 4096)),
        },
    ]
}

/// Returns how many items of `after` are not at the address of one of `before`.
fn copied_count<'a, T: 'a>(
    before: impl Iterator<Item = &'a T>,
    after: impl Iterator<Item = &'a T>,
) -> usize {
    let shared: BTreeSet<*const T> = before.map(ptr::from_ref).collect();
    after.filter(|item| !shared.contains(&ptr::from_ref(*item))).count()
}

#[test]
fn a_change_copies_only_its_neighbours() {
    let records: Vec<Record> = (0..COUNT).flat_map(one_of_each).collect();
    let before = ClusterImage::default().after(&records);
    let mut after = before.after(&one_of_each(COUNT));
    after.apply(&Record::RemoveTopic { id: id(7) });

    let old = before.access();
    let new = after.access();
    let copied = [
        copied_count(before.topics(), after.topics()),
        copied_count(before.resources_set(), after.resources_set()),
        copied_count(old.quotas.keys(), new.quotas.keys()),
        copied_count(old.credentials.keys(), new.credentials.keys()),
    ];
    assert!(copied.iter().all(|count| (1..100).contains(count)), "{copied:?}");
    let changed: Vec<&str> = after.topics_changed_since(&before).map(TopicName::as_str).collect();
    assert_eq!(changed, ["app.t2000", "app.t7"]);

    // These are all that placement, capacity and elections read of the other topics.
    assert_eq!(after.replica_lists().map(|(_, count)| count).collect::<Vec<_>>(), [2000]);
    assert_eq!(after.unsettled_partitions().count(), 0);
}

#[test]
fn similar_names_are_found_until_their_topics_are_deleted() {
    let names = ["a_b", "a.b", "A_b", "a-b", "ab"];
    let records: Vec<Record> = names.into_iter().zip(0..).map(|(name, n)| topic(name, n)).collect();
    let mut image = ClusterImage::default().after(&records);
    let similar = |image: &ClusterImage| {
        image.names_like("A.B").map(TopicName::as_str).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(similar(&image), "A_b a.b a_b");
    image.apply(&Record::RemoveTopic { id: id(0) });
    image.apply(&Record::RemoveTopic { id: id(2) });
    assert_eq!(similar(&image), "a.b");
}
