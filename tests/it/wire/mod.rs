//! The encoding of requests and records: captured, malformed and oversized input.

mod golden;
mod golden_records;
mod hostile;
mod hostile_codec;
mod hostile_sizes;
