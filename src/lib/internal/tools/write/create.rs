//! The parts of `tools::write::create` that are used.
