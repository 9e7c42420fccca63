#![doc = include_str!("README.md")]
#![cfg_attr(not(test), deny(clippy::panic, clippy::print_stdout, clippy::print_stderr))]
#![cfg_attr(
    not(feature = "console"),
    allow(dead_code, unused_imports, reason = "some items serve only the optional modules")
)]

pub mod broker;
pub mod client;
pub mod cluster;
mod config;
#[cfg(feature = "console")]
#[allow(missing_docs, reason = "only `internal` exports it")]
mod console;
mod host;
#[doc(hidden)]
pub mod internal;
mod net;
mod os;
mod protocol;
#[cfg(feature = "console")]
mod records;
#[cfg(feature = "registry")]
mod registry;
mod resources;
#[cfg(feature = "console")]
#[allow(missing_docs, reason = "only `internal` exports it")]
mod rest;
#[cfg(feature = "registry")]
mod schema;
mod security;
#[cfg(test)]
mod sim;
#[cfg(feature = "console")]
mod tools;
pub mod types;
