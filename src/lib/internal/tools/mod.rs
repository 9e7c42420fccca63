//! The parts of `tools` that are used.

pub use crate::tools::{
    CancellationToken, Endpoint, Lag, Metric, Ready, Reporter, Side, Silent, Status, ToolError,
    ToolErrorKind,
};

pub mod admin;

pub mod apply {
    pub use crate::tools::apply::{
        ApplyError, Cause, Change, Connection, Declared, Kind, Plan, PlanParams, Selection, State,
        catch_up, check_prunable, load_schemas, own_user, plan, plan_topics, raise_retention,
        topics_by_name,
    };

    pub mod export {
        pub use crate::tools::apply::export::{read, read_schemas};
    }
}

pub mod checkpoint {
    pub use crate::tools::checkpoint::CheckpointOwner;
}

pub mod copy;

pub mod follow {
    pub use crate::tools::follow::{
        Chunk, ContainerFormat, FilePattern, Flush, FollowParams, Follower, Inheritance, Joined,
        LINE_BYTES_MAX, LineSplitter, Malformed, Message, SentLines, Stored, pod_of,
    };
}

pub mod log_end {
    pub use crate::tools::log_end::{Hidden, Wait, require_readable, wait_until_readable};
}

pub mod offsets {
    pub use crate::tools::offsets::{
        BEST_EFFORT_TIMEOUT, NO_LEADER_TIMEOUT, Watermarks, list_partitions, named_start, resolve,
        resolve_within,
    };
}

pub mod read;

pub mod write {
    pub mod create;
    pub mod job;
    pub mod restored {
        pub use crate::tools::write::restored::RestoredTopics;
    }
    pub mod target;
}

pub mod backup {
    pub use crate::tools::backup::{
        Backup, BackupParams, Depth, Moment, MomentParams, MomentTopic, Restore, RestoreParams,
        RestoreSummary, RunSummary, SavedOffsets,
    };
}
