//! Keeps the names of earlier releases compiling.

#[doc(hidden)]
#[deprecated = "renamed"]
pub use super::{
    CommandOutcome as Ended, DesiredState as Wanted, DrainProgress as Begun,
    PlannedReassignment as Move, ShutdownSignal as End, ShutdownSignals as Ends,
    StartOutcome as Came, TemporaryCluster as ThrowAway, until_fully_replicated as until_whole,
};
