//! `klog consume`: prints records to stdout, up to an end or indefinitely (follow mode).
//!
//! `Consumer (prefetches) → Printer (filters, formats) → TrackedStdout (knows what was read) →
//! Committer (in a group)`
//!
//! `reader.rs` has the state of a run without `--share`. `poll.rs`, `tail.rs`, `last_per_key.rs`
//! and `exec/member.rs` are the four loops that drive it, and `run.rs` chooses among them.
//! `processed.rs` decides at the end whether a group must move back because its reader failed.

mod args;
mod backlog;
pub mod bad_records;
mod command;
mod committer;
pub mod decoding;
mod emit;
mod exec;
mod follow;
mod group;
mod key_offsets;
mod last_per_key;
mod merge;
mod options;
mod owned_record;
mod parallel;
mod pipeline;
mod plan;
mod poll;
mod printer;
mod processed;
mod reader;
mod replay;
mod run;
#[cfg(test)]
mod sample;
mod search_progress;
mod selection;
mod share;
mod stdout;
mod subscription;
mod tail;
mod timeouts;
mod transactions;
mod watch;

pub use command::command;
