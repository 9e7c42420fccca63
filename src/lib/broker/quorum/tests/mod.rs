//! Deterministic tests of in-memory quorums.

mod cluster;
mod elections;
mod invalid_messages;
mod members;
mod outdated_voters;
mod proposals;
mod random;
mod replaced;
mod restored;
mod storage;
