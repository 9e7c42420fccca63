//! Control records: the markers that end a transaction.
//!
//! | part | bytes |
//! |---|---|
//! | key | version i16 = 0, type i16 |
//! | value of abort and commit | version i16 = 0, coordinator epoch i32 |

use super::{Attributes, BatchBuilder, BatchOptions, ProducerStamp};

/// The type of a control record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ControlType {
    /// The transaction was aborted.
    Abort,
    /// The transaction was committed.
    Commit,
    /// A record of Kafka's metadata quorum, or a future type. Consumers skip it.
    Other(i16),
}

impl ControlType {
    /// Parses the key of a control record. Returns `None` if it is too short.
    pub fn from_key(key: &[u8]) -> Option<ControlType> {
        let number = key.get(2..4)?.try_into().map(i16::from_be_bytes).ok()?;
        Some(match number {
            0 => ControlType::Abort,
            1 => ControlType::Commit,
            other => ControlType::Other(other),
        })
    }

    /// Returns the key of a control record of this type.
    pub fn key(self) -> [u8; 4] {
        let [high, low] = match self {
            ControlType::Abort => 0,
            ControlType::Commit => 1,
            ControlType::Other(number) => number,
        }
        .to_be_bytes();
        [0, 0, high, low]
    }

    /// Reads the coordinator's epoch from the value of an abort or a commit.
    pub fn coordinator_epoch(value: &[u8]) -> Option<i32> {
        value.get(2..6)?.try_into().map(i32::from_be_bytes).ok()
    }
}

/// Builds a batch that contains one transaction marker.
pub fn control_batch(
    control: ControlType,
    coordinator_epoch: i32,
    producer: ProducerStamp,
    timestamp: i64,
) -> Vec<u8> {
    let mut value = [0; 6];
    value[2..].copy_from_slice(&coordinator_epoch.to_be_bytes());
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.set_attributes(Attributes::default().transactional().control());
    builder.set_producer(ProducerStamp { base_sequence: -1, ..producer });
    builder
        .append(timestamp, Some(&control.key()), Some(&value), &[])
        .expect("an empty batch has room for one record");
    builder.finish()
}
