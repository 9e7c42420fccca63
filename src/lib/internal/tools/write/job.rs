//! The parts of `tools::write::job` that are used.

pub use crate::tools::write::job::{
    Entries, Guarantee, Job, JobParams, ProgressStore, Totals, is_fenced, is_recoverable,
    replicas_of,
};
