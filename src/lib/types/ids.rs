//! Identifiers of brokers, topics, partitions and producers.

use std::fmt;
use std::sync::Arc;

use super::limits;

macro_rules! id {
    ($(#[$meta:meta])* $name:ident($t:ty)) => {
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name($t);

        impl $name {
            /// Returns `None` for a negative number, which means "none" on the wire.
            pub fn new(number: $t) -> Option<$name> {
                (0 <= number).then_some($name(number))
            }

            /// Returns the number, which is never negative.
            pub fn get(self) -> $t {
                self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

id! {
    /// A broker's id in its cluster (Kafka's `node.id`).
    BrokerId(i32)
}
id! {
    /// Identifies one registration of a broker (KIP-631). It increases with each registration, and
    /// requests with an older epoch are rejected.
    BrokerEpoch(i64)
}
id! {
    /// A partition's index in its topic, starting at 0.
    PartitionIndex(i32)
}
id! {
    /// A producer id, allocated by the controller.
    ProducerId(i64)
}
id! {
    /// The epoch of a producer id. A newer epoch fences the older ones.
    ProducerEpoch(i16)
}

impl ProducerEpoch {
    /// The epoch of a newly allocated producer id.
    pub const FIRST: ProducerEpoch = ProducerEpoch(0);
    /// The highest possible epoch.
    pub const LAST: ProducerEpoch = ProducerEpoch(i16::MAX);

    /// Returns the next epoch, or `None` after [`ProducerEpoch::LAST`].
    pub fn next(self) -> Option<ProducerEpoch> {
        self.0.checked_add(1).map(ProducerEpoch)
    }
}

/// A 128-bit id of a topic, cluster or directory. Kafka formats it as 22 characters of URL-safe
/// base64.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Uuid([u8; 16]);

impl Uuid {
    /// The id that means "none".
    pub const ZERO: Uuid = Uuid([0; 16]);

    /// Creates an id from its bytes in wire order.
    pub fn from_bytes(bytes: [u8; 16]) -> Uuid {
        Uuid(bytes)
    }

    /// Returns the bytes in wire order.
    pub fn to_bytes(self) -> [u8; 16] {
        self.0
    }

    /// Creates a version 4 UUID from 16 random bytes.
    pub fn from_random(mut bytes: [u8; 16]) -> Uuid {
        bytes[6] = bytes[6] & 0x0f | 0x40;
        bytes[8] = bytes[8] & 0x3f | 0x80;
        Uuid(bytes)
    }

    /// Parses Kafka's base64 form. Returns `None` if the text is invalid.
    pub fn parse(text: &str) -> Option<Uuid> {
        use base64::Engine as _;
        let bytes = base64::engine::general_purpose::URL_SAFE_NO_PAD.decode(text).ok()?;
        bytes.try_into().ok().map(Uuid)
    }
}

impl fmt::Display for Uuid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        use base64::Engine as _;
        f.write_str(&base64::engine::general_purpose::URL_SAFE_NO_PAD.encode(self.0))
    }
}

impl fmt::Debug for Uuid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A topic id (KIP-516). A topic that is deleted and created again gets a new one.
pub type TopicId = Uuid;

/// A group id. Any string is valid, including the empty one.
pub type GroupId = Arc<str>;

/// A producer's `transactional.id`, which stays the same across its restarts.
pub type TransactionalId = Arc<str>;

/// A valid topic name: 1 to 249 characters of `a-z A-Z 0-9 . _ -`, and neither `.` nor `..`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicName(Arc<str>);

/// Why a string is not a valid topic name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TopicNameError {
    /// The name is empty.
    #[error("a topic name must not be empty")]
    Empty,
    /// The name is longer than `limits::TOPIC_NAME_LEN_MAX` bytes.
    #[error(
        "a topic name must have at most {} characters, but this one has {len}",
        limits::TOPIC_NAME_LEN_MAX
    )]
    TooLong {
        /// The length in bytes.
        len: usize,
    },
    /// The name is `.` or `..`.
    #[error("a topic name must not be '.' or '..'")]
    Dots,
    /// The name contains a character that is not allowed.
    #[error(
        "invalid character {character:?} in topic name '{name}': only ASCII letters, digits, '.', \
         '_' and '-' are allowed"
    )]
    BadCharacter {
        /// The rejected name.
        name: String,
        /// The first invalid character.
        character: char,
    },
}

impl TopicName {
    /// Validates a name like Kafka's `Topic.validate`.
    pub fn new(name: &str) -> Result<TopicName, TopicNameError> {
        let is_invalid = |c: &char| !(c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-'));
        match name {
            "" => Err(TopicNameError::Empty),
            "." | ".." => Err(TopicNameError::Dots),
            _ if name.len() > limits::TOPIC_NAME_LEN_MAX => {
                Err(TopicNameError::TooLong { len: name.len() })
            }
            _ => match name.chars().find(is_invalid) {
                Some(character) => {
                    Err(TopicNameError::BadCharacter { name: name.to_owned(), character })
                }
                None => Ok(TopicName(name.into())),
            },
        }
    }

    /// Returns the name as a string slice.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns whether this is one of the topics that store committed offsets and transaction
    /// state.
    pub fn is_internal(&self) -> bool {
        matches!(self.as_str(), "__consumer_offsets" | "__transaction_state")
    }
}

impl std::borrow::Borrow<str> for TopicName {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for TopicName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Lets a program name a broker with a literal. Every `u16` is a valid id.
impl From<u16> for BrokerId {
    fn from(number: u16) -> BrokerId {
        BrokerId(number.into())
    }
}

/// Lets a program name a partition with a literal. Every `u16` is a valid index.
impl From<u16> for PartitionIndex {
    fn from(number: u16) -> PartitionIndex {
        PartitionIndex(number.into())
    }
}

/// A partition of a topic. It is displayed as `topic-partition`, which is also the name of its
/// directory.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicPartition {
    /// The topic.
    pub topic: TopicName,
    /// The partition's index in the topic.
    pub partition: PartitionIndex,
}

impl TopicPartition {
    /// Names a partition by a [`PartitionIndex`] or by a literal such as `0`.
    pub fn new(topic: TopicName, partition: impl Into<PartitionIndex>) -> TopicPartition {
        TopicPartition { topic, partition: partition.into() }
    }

    /// Parses `topic-partition`. Returns `None` for any other text.
    pub fn parse(text: &str) -> Option<TopicPartition> {
        let (topic, partition) = text.rsplit_once('-')?;
        let partition = PartitionIndex::new(partition.parse().ok()?)
            .filter(|number| number.to_string() == partition)?;
        Some(TopicPartition { topic: TopicName::new(topic).ok()?, partition })
    }
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_literal_names_a_partition_or_a_broker() {
        let topic = TopicName::new("t").expect("is valid");
        assert_eq!(Some(TopicPartition::new(topic, 7)), TopicPartition::parse("t-7"));
        assert_eq!(Some(BrokerId::from(2)), BrokerId::new(2));
    }

    #[test]
    fn topic_names() {
        for good in ["a", "A.b_c-9", "...", &"x".repeat(249)] {
            assert!(TopicName::new(good).is_ok(), "{good}");
        }
        for bad in ["", ".", "..", "a b", "é", "a/b", "a\0", &"x".repeat(250)] {
            assert!(TopicName::new(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn uuid_uses_kafka_base64_format() {
        let text = "Dsk8dXk_RomMwXWcl7rXEg";
        assert_eq!(Uuid::parse(text).expect("an id").to_string(), text);
        assert_eq!(Uuid::parse("too short"), None);
    }
}
