//! The integration tests that `cargo test` leaves to `tests/slow`. Each directory is an area.
#![allow(clippy::unwrap_used, missing_docs)]

mod backup;
mod broker;
mod cli;
mod client;
mod cluster;
mod connecting;
mod console;
mod local;
mod mirror;
mod registry;
mod rest;
mod security;
mod storage;
// Some helpers serve only the tests that need Linux.
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), allow(dead_code))]
#[path = "../support/mod.rs"]
mod support;
mod wire;
