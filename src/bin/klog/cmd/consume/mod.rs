//! `klog consume`: prints records to stdout, up to an end or indefinitely (follow mode).
//!
//! `Source (prefetches) → Printer (filters, formats) → TrackedStdout (knows what was read) →
//! ReadOffsets → Committer (in a group)`
//!
//! `run.rs` starts the loop of a `Mode`: `poll.rs` for ranges and groups, `tail.rs`,
//! `last_per_key.rs`, `exec/member.rs` or `share/`. All but the last write to a `Sink`.
//! `processed.rs` decides at the end whether a group must move back because its reader failed.

mod args;
mod backlog;
mod command;
mod committer;
mod emit;
mod exec;
mod fingerprints;
mod key_offsets;
mod last_per_key;
mod membership;
mod merge;
mod mode;
mod options;
mod parallel;
mod pipeline;
mod poll;
mod printer;
mod processed;
mod read_offsets;
mod reading;
mod replay;
mod run;
#[cfg(test)]
mod sample;
mod search_progress;
mod selection;
mod share;
mod sink;
mod stdout;
mod tail;
mod watcher;
mod watcher_process;

pub use command::command;
