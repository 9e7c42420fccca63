//! `--exec`: passes records to a command. `options.rs` and `runner.rs` also serve `--share`. The
//! other files are for `-g`:
//!
//! `Member (polls, commits) → Processor (a queue and a delivery for each partition) → Jobs`

pub mod dead_letter;
pub mod delivery;
mod jobs;
pub mod member;
pub mod options;
mod process_group;
pub mod processor;
mod queue;
pub mod runner;
