//! The parts of `tools::copy` that are used.

pub use crate::tools::copy::{
    CLIENT_PROPERTIES, Copier, CopyOutcome, TakeResults, Transform, Transformed,
    check_checkpoint_group, require_acks,
};

pub mod mirror {
    pub use crate::tools::copy::mirror::{
        Mirror, MirrorOptions, MirrorSummary, PlanEvent, TopicSelector, require_distinct_clusters,
    };
}

pub mod redrive {
    pub use crate::tools::copy::redrive::{
        Redrive, RedriveCount, RedriveOutcome, RedriveParams, RedriveRules,
    };
}

pub mod resume {
    pub use crate::tools::copy::resume::{CopyParams, CopyPlan, ResumeError, SchemaIds};
}
