//! Detects and repairs damaged segments.
//!
//! The manifest records what a log must contain. Reads and scrubs check the segments against it,
//! `health.rs` tracks the result, and a repair replaces a damaged segment with batches from other
//! replicas.

pub(super) mod audit;
pub(super) mod check;
pub(super) mod envelope;
pub(super) mod health;
pub(super) mod manifest;
pub(super) mod refetch;
pub(super) mod repair;
pub(super) mod scrub;
pub(super) mod scrub_indexes;
