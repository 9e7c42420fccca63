//! Integration tests, built as one binary. Each directory is an area, and `support` is their kit.
#![allow(clippy::unwrap_used, missing_docs)]

mod backup;
mod broker;
mod cli;
mod client;
mod cluster;
mod connecting;
mod console;
mod hazards;
mod local;
mod mirror;
mod project;
mod registry;
mod security;
mod storage;
mod support;
mod tidy;
mod wire;
