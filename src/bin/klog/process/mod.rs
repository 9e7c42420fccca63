//! Process-wide concerns: termination signals, thread limits and work on several cores.

pub mod parallel;
pub mod signals;
pub mod threads;
