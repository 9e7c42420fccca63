//! The records of `__transaction_state`, in Kafka's format. Each key and value is a two-byte
//! version followed by the message.

#![allow(missing_docs)]

use bytes::{BufMut as _, Bytes, BytesMut};

use super::codec::{DecodeError, Reader, Version, Wire, Writer, message};

message! {
    /// Key of a transactional id, version 0.
    TransactionLogKey {
        transactional_id: String => 0..,
    }
    /// The state of a transactional id, versions 0-1, flexible from 1.
    TransactionLogValue {
        producer_id: i64 => 0..,
        previous_producer_id: i64 => 1..; tag 0; default -1,
        next_producer_id: i64 => 1..; tag 1; default -1,
        producer_epoch: i16 => 0..,
        next_producer_epoch: i16 => 1..; tag 3; default -1,
        transaction_timeout_ms: i32 => 0..,
        transaction_status: i8 => 0..,
        transaction_partitions: Option<Vec<PartitionsSchema>> => 0..; null 0..,
        transaction_last_update_timestamp_ms: i64 => 0..,
        transaction_start_timestamp_ms: i64 => 0..,
        client_transaction_version: i16 => 1..; tag 2,
    }
    /// The partitions of one topic that a transaction wrote to.
    PartitionsSchema {
        topic: String => 0..,
        partition_ids: Vec<i32> => 0..,
    }
}

const KEY_VERSION: i16 = 0;
const VALUE_VERSION_MAX: i16 = 1;
const TOPIC: &str = "__transaction_state";

impl TransactionLogKey {
    /// Decodes a key. Returns `None` for an unknown record type.
    pub fn decode(bytes: &Bytes) -> Result<Option<TransactionLogKey>, DecodeError> {
        let (number, mut input) = versioned(bytes)?;
        if number != KEY_VERSION {
            return Ok(None);
        }
        TransactionLogKey::get(Version { number, flexible: false }, &mut input).map(Some)
    }

    /// Writes the key.
    pub fn encode(&self) -> Bytes {
        encoded(Version { number: KEY_VERSION, flexible: false }, self)
    }
}

impl TransactionLogValue {
    /// Reads a value of any version.
    pub fn decode(bytes: &Bytes) -> Result<TransactionLogValue, DecodeError> {
        let (number, mut input) = versioned(bytes)?;
        if !(0..=VALUE_VERSION_MAX).contains(&number) {
            return Err(DecodeError::UnsupportedVersion { api: TOPIC, version: number });
        }
        TransactionLogValue::get(Version { number, flexible: number >= 1 }, &mut input)
    }

    /// Encodes the value in the version that Kafka 4.3 writes.
    pub fn encode(&self) -> Bytes {
        encoded(Version { number: VALUE_VERSION_MAX, flexible: true }, self)
    }

    /// Returns Kafka's name for the transaction state.
    pub fn status(&self) -> &'static str {
        match self.transaction_status {
            0 => "Empty",
            1 => "Ongoing",
            2 => "PrepareCommit",
            3 => "PrepareAbort",
            4 => "CompleteCommit",
            5 => "CompleteAbort",
            6 => "Dead",
            7 => "PrepareEpochFence",
            _ => "Unknown",
        }
    }
}

fn versioned(bytes: &Bytes) -> Result<(i16, Reader), DecodeError> {
    let mut input = Reader::new(bytes.clone());
    let number = i16::get(Version { number: 0, flexible: false }, &mut input)?;
    Ok((number, input))
}

fn encoded(version: Version, message: &impl Wire) -> Bytes {
    let mut out = Writer::default();
    message.put(version, &mut out);
    let mut bytes = BytesMut::with_capacity(2 + out.bytes.len());
    bytes.put_i16(version.number);
    bytes.put_slice(&out.bytes);
    bytes.freeze()
}
