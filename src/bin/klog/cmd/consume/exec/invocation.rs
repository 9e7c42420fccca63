//! The input of a command of `--exec`, and the variables that describe it.

use std::collections::BTreeMap;
use std::ffi::CString;
use std::ops::RangeInclusive;
use std::os::unix::ffi::OsStrExt;

use bytes::Bytes;
use klog::internal::records::record::RecordView;
use klog::types::{Offset, TopicPartition};

use super::process_tree::MARK;
use super::shell::variable;

/// Records choose the names of header variables, so the prefix keeps them away from `PATH` and the
/// like.
const PREFIX: &str = "KLOG_RECORD_";
/// The space for key and headers. Linux guarantees 128 KiB for all arguments and variables.
const VARIABLE_BYTES_MAX: usize = 64 << 10;

/// What the command gets for one record or batch.
pub struct Invocation {
    pub(super) variables: Vec<CString>,
    pub(super) input: Bytes,
}

impl Invocation {
    /// Omits a key or header that is null, contains NUL or does not fit. Of repeated headers, the
    /// last one counts.
    pub fn for_record(record: &RecordView<'_>, delivery_count: u32, input: Vec<u8>) -> Invocation {
        let metadata = [
            ("TOPIC", record.topic.to_owned()),
            ("PARTITION", record.partition.to_string()),
            ("OFFSET", record.offset.to_string()),
            ("TIMESTAMP", record.timestamp.to_string()),
            ("DELIVERY_COUNT", delivery_count.to_string()),
        ];
        let mut variables = record_variables(&metadata);
        let letter = |byte: &u8| {
            if byte.is_ascii_alphanumeric() { char::from(byte.to_ascii_uppercase()) } else { '_' }
        };
        let headers: BTreeMap<String, Option<&[u8]>> = record
            .headers
            .iter()
            .map(|header| {
                (
                    format!("{PREFIX}HEADER_{}", String::from_iter(header.name.iter().map(letter))),
                    header.value,
                )
            })
            .collect();

        let mut free = VARIABLE_BYTES_MAX;
        for (name, value) in [(format!("{PREFIX}KEY"), record.key)].into_iter().chain(headers) {
            if let Some(value) =
                value.filter(|value| name.len() + value.len() <= free && !value.contains(&0))
            {
                free -= name.len() + value.len();
                variables.extend(variable(name, value));
            }
        }
        Invocation { variables, input: input.into() }
    }

    /// Describes `records_count` records of `--batch`. Their offsets may have gaps.
    pub fn for_batch(
        tp: &TopicPartition,
        offsets: &RangeInclusive<Offset>,
        records_count: usize,
        delivery_count: u32,
        input: Vec<u8>,
    ) -> Invocation {
        let metadata = [
            ("TOPIC", tp.topic.to_string()),
            ("PARTITION", tp.partition.to_string()),
            ("FIRST_OFFSET", offsets.start().to_string()),
            ("LAST_OFFSET", offsets.end().to_string()),
            ("COUNT", records_count.to_string()),
            ("DELIVERY_COUNT", delivery_count.to_string()),
        ];
        Invocation { variables: record_variables(&metadata), input: input.into() }
    }
}

/// Returns klog's environment, without what an outer `--exec` has set.
pub(super) fn inherited_variables() -> Vec<CString> {
    std::env::vars_os()
        .filter(|(name, _)| !name.as_bytes().starts_with(PREFIX.as_bytes()) && name != MARK)
        .filter_map(|(name, value)| variable(name, value.as_bytes()))
        .collect()
}

fn record_variables(metadata: &[(&str, String)]) -> Vec<CString> {
    let all = metadata.iter();
    all.filter_map(|(name, value)| variable(format!("{PREFIX}{name}"), value.as_bytes())).collect()
}
