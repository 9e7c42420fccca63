//! `--exec`: passes records to a command.
//!
//! With `-g`: `Member (polls, commits) → Processor (a queue and a delivery for each partition) →
//! Jobs → Runner`. The `Member` takes records from the `Reading`, and its `Feed` formats them.
//! `--share` has its own loop around the `Runner`.
//!
//! The `Runner` starts an `Invocation` as one of klog's `Children`, times it and relays its output.

pub mod children;
pub mod dead_letter;
pub mod delivery;
pub mod feed;
pub mod invocation;
mod jobs;
pub mod member;
pub mod options;
pub mod process_tree;
pub mod processor;
mod queue;
mod relay;
pub mod runner;
mod script;
mod shell;
