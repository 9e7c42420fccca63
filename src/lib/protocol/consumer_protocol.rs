//! Kafka's `ConsumerProtocol`: the subscriptions and assignments that members of a classic group
//! exchange through the coordinator.
//!
//! - Subscription: version (i16), topics, user data, owned partitions (since version 1), generation
//!   (since 2), rack (since 3).
//! - Assignment: version (i16), partitions, user data.
//!
//! Both use the non-flexible encoding. A decoder reads the fields that it knows from a newer
//! version and ignores the rest.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::codec::{DecodeError, Nullable, Reader, Version, Wire, Writer};
use crate::types::{PartitionIndex, TopicName, TopicPartition};

const NON_FLEXIBLE: Version = Version { number: 0, flexible: false };

/// A member's subscription and its current partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subscription {
    /// The subscribed topics, sorted.
    pub topics: Vec<String>,
    /// Opaque data for the assignor.
    pub user_data: Option<Bytes>,
    /// The partitions that the member currently owns.
    pub owned: BTreeSet<TopicPartition>,
    /// The generation in which it received them.
    pub generation: Option<i32>,
    /// The member's rack.
    pub rack: Option<String>,
}

impl Subscription {
    /// Encodes the subscription in version 3.
    pub fn encode(&self) -> Bytes {
        let mut out = Writer::default();
        3i16.put(NON_FLEXIBLE, &mut out);
        self.topics.put(NON_FLEXIBLE, &mut out);
        Bytes::put_nullable(self.user_data.as_ref(), NON_FLEXIBLE, &mut out);
        put_partitions(&self.owned, &mut out);
        self.generation.unwrap_or(-1).put(NON_FLEXIBLE, &mut out);
        String::put_nullable(self.rack.as_ref(), NON_FLEXIBLE, &mut out);
        Bytes::from(out.bytes)
    }

    /// Reads any version.
    pub fn decode(bytes: Bytes) -> Result<Subscription, DecodeError> {
        let mut input = Reader::new(bytes);
        let version = i16::get(NON_FLEXIBLE, &mut input)?;
        let mut read =
            Subscription { topics: Vec::get(NON_FLEXIBLE, &mut input)?, ..Subscription::default() };
        read.user_data = Bytes::get_nullable(NON_FLEXIBLE, &mut input)?;
        if version >= 1 {
            read.owned = get_partitions(&mut input)?;
        }
        if version >= 2 {
            read.generation =
                Some(i32::get(NON_FLEXIBLE, &mut input)?).filter(|generation| *generation >= 0);
        }
        if version >= 3 {
            read.rack = String::get_nullable(NON_FLEXIBLE, &mut input)?;
        }
        Ok(read)
    }
}

/// Encodes an assignment in version 1.
pub fn encode_assignment(partitions: &BTreeSet<TopicPartition>) -> Bytes {
    let mut out = Writer::default();
    1i16.put(NON_FLEXIBLE, &mut out);
    put_partitions(partitions, &mut out);
    Bytes::put_nullable(None, NON_FLEXIBLE, &mut out);
    Bytes::from(out.bytes)
}

/// Decodes an assignment of any version. Empty input is an empty assignment.
pub fn decode_assignment(bytes: Bytes) -> Result<BTreeSet<TopicPartition>, DecodeError> {
    if bytes.is_empty() {
        return Ok(BTreeSet::new());
    }
    let mut input = Reader::new(bytes);
    i16::get(NON_FLEXIBLE, &mut input)?;
    get_partitions(&mut input)
}

/// Returns whether an encoded assignment contains user data.
pub fn has_user_data(assignment: Bytes) -> bool {
    let mut input = Reader::new(assignment);
    let mut read = || {
        i16::get(NON_FLEXIBLE, &mut input)?;
        get_partitions(&mut input)?;
        Bytes::get_nullable(NON_FLEXIBLE, &mut input)
    };
    read().is_ok_and(|data| data.is_some_and(|data| !data.is_empty()))
}

/// Writes partitions grouped by topic.
pub fn put_partitions(partitions: &BTreeSet<TopicPartition>, out: &mut Writer) {
    let mut topics: Vec<(&TopicName, Vec<i32>)> = Vec::new();
    for tp in partitions {
        match topics.last_mut().filter(|(topic, _)| *topic == &tp.topic) {
            Some((_, numbers)) => numbers.push(tp.partition.get()),
            None => topics.push((&tp.topic, vec![tp.partition.get()])),
        }
    }
    i32::try_from(topics.len()).expect("a member has far fewer topics").put(NON_FLEXIBLE, out);
    for (topic, numbers) in topics {
        topic.as_str().to_owned().put(NON_FLEXIBLE, out);
        numbers.put(NON_FLEXIBLE, out);
    }
}

/// Reads partitions grouped by topic, skipping invalid topic names and negative indexes.
pub fn get_partitions(input: &mut Reader) -> Result<BTreeSet<TopicPartition>, DecodeError> {
    let mut partitions = BTreeSet::new();
    for _ in 0..i32::get(NON_FLEXIBLE, input)? {
        let topic = String::get(NON_FLEXIBLE, input)?;
        let numbers = Vec::<i32>::get(NON_FLEXIBLE, input)?;
        let Ok(topic) = TopicName::new(&topic) else { continue };
        partitions.extend(
            numbers
                .into_iter()
                .filter_map(PartitionIndex::new)
                .map(|partition| TopicPartition { topic: topic.clone(), partition }),
        );
    }
    Ok(partitions)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tp(topic: &str, partition: i32) -> TopicPartition {
        let topic = TopicName::new(topic).expect("a topic name");
        TopicPartition { topic, partition: PartitionIndex::new(partition).expect("positive") }
    }

    #[test]
    fn subscription_round_trips() {
        let sent = Subscription {
            topics: vec!["a".into(), "b".into()],
            user_data: Some(Bytes::from_static(b"x")),
            owned: [tp("a", 0), tp("a", 2), tp("b", 1)].into(),
            generation: Some(7),
            rack: Some("r".into()),
        };
        assert_eq!(Subscription::decode(sent.encode()), Ok(sent));
    }

    #[test]
    fn decodes_java_client_encoding() {
        // What Java's ConsumerProtocol writes for version 0: topics [foo], no user data.
        let old =
            Bytes::from_static(&[0, 0, 0, 0, 0, 1, 0, 3, b'f', b'o', b'o', 0xff, 0xff, 0xff, 0xff]);
        let read = Subscription::decode(old).expect("version 0");
        assert_eq!(read, Subscription { topics: vec!["foo".into()], ..Subscription::default() });
        let assigned = Bytes::from_static(&[
            0, 0, 0, 0, 0, 1, 0, 3, b'f', b'o', b'o', 0, 0, 0, 1, 0, 0, 0, 5, 0xff, 0xff, 0xff,
            0xff,
        ]);
        assert_eq!(decode_assignment(assigned), Ok([tp("foo", 5)].into()));
    }

    #[test]
    fn assignment_round_trips() {
        let sent = [tp("a", 0), tp("b", 3)].into();
        assert_eq!(decode_assignment(encode_assignment(&sent)), Ok(sent));
        assert_eq!(decode_assignment(Bytes::new()), Ok(BTreeSet::new()));
    }
}
