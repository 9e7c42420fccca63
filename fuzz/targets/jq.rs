//! Fuzzes jq. The first line is an expression, and the rest is a record's value. Compiling and
//! running it must yield results or an error.
#![no_main]

use klog::internal::records::jq::{JqFilter, JqInput};
use klog::internal::records::jsonl::Embed;
use klog::internal::records::record::{HeaderView, RecordView};

/// An expression with one of these may never end, or writes to stderr.
const AVOIDED: &[&str] =
    &["def", "repeat", "while", "until", "recurse", "range", "combinations", "debug", "stderr"];

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let mut parts = bytes.splitn(2, |byte| *byte == b'\n');
    let Some(Ok(code)) = parts.next().map(str::from_utf8) else { return };
    let Ok(filter) = JqFilter::parse_edit(code) else { return };
    if AVOIDED.iter().any(|word| code.contains(word)) {
        return;
    }
    let record = RecordView {
        topic: "t",
        partition: 0,
        offset: 1,
        timestamp: 2,
        batch: Default::default(),
        key: Some(b"k"),
        value: parts.next(),
        headers: &[HeaderView { name: b"a", value: Some(b"1") }],
        offsets: Default::default(),
        index: 0,
    };
    let input = JqInput::new(&record, Embed::Value);
    filter.name_check().clone().observe(&input);
    let _ = filter.selects(&input);
    let _ = filter.run(&input);
    let _ = filter.edit(&input);
});
