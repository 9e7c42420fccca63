//! The parts of `tools::write::target` that are used.

pub use crate::tools::write::target::{
    CreateSpec, EncodeBuffers, KnownSubjects, OnExpired, Origin, SchemaFingerprints, SchemaIdCheck,
    SplitKeys, Subjects, Target, TargetRules, Targets, check_schema_conflicts,
    create_deleted_topics,
};
