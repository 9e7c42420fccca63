//! Process-wide concerns: termination signals and thread limits.

pub mod signals;
pub mod threads;
