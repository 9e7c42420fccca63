//! Tells from a few records whether a topic has schema ids.

use std::ops::ControlFlow;

use crate::client::{ConsumerRecord, Header};
use crate::registry::serdes::{RecordPart, has_glue_header};
use crate::tools::write::target::{id_header, schema_id};

const SAMPLE_RECORDS: usize = 16;
/// Other binary data may start with 0 too, but no registry has millions of ids.
const ID_MAX: i32 = 1 << 24;

/// Counts the keys and the values of some records, by [`RecordPart`].
#[derive(Default)]
pub(super) struct IdSample {
    records_count: usize,
    counts: [usize; 2],
    ids_counts: [usize; 2],
    /// Whether one with an id does not have the size of a number or a UUID.
    has_other_size: [bool; 2],
    glue_counts: [usize; 2],
}

impl IdSample {
    /// Returns `Break` once the sample is complete.
    pub fn add(&mut self, record: &ConsumerRecord<'_>) -> ControlFlow<()> {
        let headers: Vec<Header<'_>> = record.headers.collect();
        for (part, bytes) in [(RecordPart::Key, record.key), (RecordPart::Value, record.value)] {
            let Some(bytes) = bytes else { continue };
            let has_header = id_header(&headers, part).is_some();
            let has_id = has_header || schema_id(Some(bytes), None).is_some_and(|id| id < ID_MAX);
            self.has_other_size[part as usize] |=
                has_header || (has_id && !may_be_binary(bytes, part));
            self.counts[part as usize] += 1;
            self.ids_counts[part as usize] += usize::from(has_id);
            self.glue_counts[part as usize] += usize::from(has_glue_header(bytes));
        }
        self.records_count += 1;
        if self.records_count < SAMPLE_RECORDS {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        }
    }

    /// Returns whether most keys or most values name a schema in AWS Glue.
    pub fn is_from_glue(&self) -> bool {
        self.glue_counts.iter().zip(self.counts).any(|(glue_count, count)| glue_count * 2 > count)
    }

    /// Goes by the majority, because some binary records look as if they had an id.
    pub fn has_ids(&self) -> bool {
        [RecordPart::Key as usize, RecordPart::Value as usize]
            .into_iter()
            .any(|part| self.has_other_size[part] && self.ids_counts[part] * 2 > self.counts[part])
    }
}

/// A large 64-bit number starts like a schema id. So can a UUID, or such a number with a window.
fn may_be_binary(bytes: &[u8], part: RecordPart) -> bool {
    bytes.len() == 8 || (part == RecordPart::Key && bytes.len() == 16)
}
