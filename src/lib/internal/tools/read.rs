//! The parts of `tools::read` that are used.

pub mod backward_search {
    pub use crate::tools::read::backward_search::{ByTime, Match, Tail};
}

pub use crate::tools::read::{OwnedRecord, browse};

pub mod pipeline {
    pub use crate::tools::read::pipeline::{
        Decodings, Expression, GroupMasks, KeyFilter, Map, Need, Needs, Nesting, OnError, Pipeline,
        PipelineError, PipelineErrorKind, Presentation, Problem, ProblemKind, Progress, Sample,
        Selected, Selection, Survey, Window, Worker,
    };
}

pub mod blocking {
    pub use crate::tools::read::blocking::{for_each_before, read_fetches, read_records};
}

pub mod count {
    pub use crate::tools::read::count::{
        Count, CountParams, Counted, Counter, Function, Group, Rank, Totals,
    };
}

pub mod diff {
    pub use crate::tools::read::diff::{
        Content, Diff, DiffError, DiffMode, DiffParams, DiffTopic, Difference, Field, Part, compare,
    };
}

pub mod snapshot {
    pub use crate::tools::read::snapshot::{offsets_count, ranges};
}

pub mod source {
    pub use crate::tools::read::source::{
        POLL_TIMEOUT, Plan, PlanParams, Ranges, Resumed, Source, SourceEvent, Subscription,
        gap_error, read_up_to,
    };
}

pub mod scan {
    pub use crate::tools::read::scan::{JQ_WORKER_NAME, run_jq_worker};
}

pub mod survey {
    pub use crate::tools::read::survey::{group_progress, restore_masks, sample, share_progress};
}

pub mod time_range {
    pub use crate::tools::read::time_range::TimeFilter;
}
