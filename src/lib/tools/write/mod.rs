//! The one way into a topic: a target decides where a record goes and whether it may, and a job
//! delivers and commits it.

pub mod create;
pub mod job;
pub mod restored;
pub mod target;
