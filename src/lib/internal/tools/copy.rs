//! The parts of `tools::copy` that are used.

pub use crate::tools::copy::{
    CLIENT_PROPERTIES, Copier, CopyOutcome, Transform, Transformed, check_checkpoint_group,
    check_schema_conflicts, require_acks,
};

pub mod mirror {
    pub use crate::tools::copy::mirror::{
        Mirror, MirrorOptions, MirrorSummary, PlanEvent, TopicSelector, require_distinct_clusters,
    };
}

pub mod progress {
    pub use crate::tools::copy::progress::{Entries, ProgressStore, is_fenced, is_recoverable};
}

pub mod redrive {
    pub use crate::tools::copy::redrive::{Redrive, RedriveCount, RedriveOutcome, RedriveParams};
}

pub mod resume {
    pub use crate::tools::copy::resume::{CopyParams, CopyPlan, ResumeError, SchemaIds};
}

pub mod target {
    pub use crate::tools::copy::target::{
        check_lossless, fit_to_cluster, keep_capacity, new_target_configs, override_defaults,
        source_configs,
    };
}
