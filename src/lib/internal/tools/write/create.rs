//! The parts of `tools::write::create` that are used.

pub use crate::tools::write::create::{
    Inherited, Probe, TopicCreator, TopicSpec, check_lossless, source_configs,
};
