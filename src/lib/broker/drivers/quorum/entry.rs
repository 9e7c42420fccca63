//! The encoding of controller records as a metadata log entry. Snapshots use the same format.
//!
//! | Bytes | Contents |
//! |---|---|
//! | 1 | The format version, 0 |
//! | … | For each record, its length (4 bytes, big-endian) and its bytes |

use bytes::{Buf as _, Bytes};

use crate::broker::controller::{Record, RecordError};

const VERSION: u8 = 0;

/// Encodes records as one entry, which commits them atomically.
pub fn encode(records: &[Record]) -> Vec<u8> {
    let mut entry = vec![VERSION];
    for record in records {
        let bytes = record.encode();
        entry.extend(u32::try_from(bytes.len()).expect("records are small").to_be_bytes());
        entry.extend(bytes);
    }
    entry
}

/// Decodes an entry. Raft's own entries are empty and have no records.
pub fn decode(mut entry: Bytes) -> Result<Vec<Record>, RecordError> {
    let out_of_range = |what| RecordError::OutOfRange { what };
    if entry.is_empty() {
        return Ok(Vec::new());
    }
    if entry.get_u8() != VERSION {
        return Err(out_of_range("entry version (written by a newer version of klog)"));
    }
    let mut records = Vec::new();
    while entry.has_remaining() {
        let len = entry
            .try_get_u32()
            .ok()
            .and_then(|len| usize::try_from(len).ok())
            .filter(|len| *len <= entry.len());
        let bytes = entry.split_to(len.ok_or_else(|| out_of_range("record length"))?);
        records.push(Record::decode(bytes)?);
    }
    Ok(records)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{ProducerId, Uuid};

    #[test]
    fn records_round_trip_and_corruption_is_an_error() {
        let records = [
            Record::Cluster { id: Uuid::from_random([3; 16]) },
            Record::ProducerIds { next: ProducerId::new(7).expect("positive") },
        ];
        let entry = Bytes::from(encode(&records));
        assert_eq!(decode(entry.clone()).expect("reads"), records);
        assert!(decode(Bytes::new()).expect("the quorum's own").is_empty());
        assert!(decode(Bytes::from_static(&[9])).is_err());
        for len in 2..entry.len() {
            let truncated = decode(entry.slice(..len));
            // A truncation at a record boundary is not detected here. The quorum's storage
            // guarantees that entries are complete.
            assert!(
                truncated.is_err() || truncated.is_ok_and(|truncated| truncated.len() == 1),
                "cut at {len}"
            );
        }
    }
}
