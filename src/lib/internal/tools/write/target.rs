//! The parts of `tools::write::target` that are used.
