//! The parts of `tools::write::job` that are used.
