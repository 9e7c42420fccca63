//! `klog consume`: prints records to stdout, up to an end or indefinitely (follow mode).
//!
//! A `Reading` owns the `Source`, the group and its offsets. Its records go to one of two
//! `Recipient`s, which move the offsets through `Commits`:
//!
//! ```text
//! Reading → Sink (filters, formats) → TrackedStdout (knows what is read) → ReadOffsets → Committer
//!         → Feed (filters, formats) → the commands of --exec             ↗
//! ```
//!
//! `run.rs` starts the loop of a `Mode`. `poll.rs` (ranges and groups), `tail.rs` and
//! `last_per_key.rs` print, and `exec/member.rs` runs commands. `closing.rs` ends each of them.
//! `share/` has a consumer and loops of its own.
//! `processed.rs` decides at the end whether a group must move back because its reader failed.

mod args;
mod backlog;
mod closing;
mod command;
mod commits;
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
mod recipient;
mod replay;
mod run;
#[cfg(test)]
mod sample;
mod schema_hint;
mod search_progress;
mod selection;
mod share;
mod sink;
mod stdout;
mod tail;
mod watcher;
mod watcher_process;

pub use command::command;
