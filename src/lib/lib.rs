#![doc = include_str!("README.md")]
#![cfg_attr(
    not(feature = "console"),
    allow(dead_code, unused_imports, reason = "some items serve only the optional modules")
)]

mod accept;
pub mod access;
pub mod broker;
pub mod client;
pub mod cluster;
pub mod config;
#[cfg(feature = "console")]
#[doc(hidden)]
pub mod console;
pub mod controller;
mod fault;
pub mod group;
mod host;
#[cfg(feature = "registry")]
mod http;
pub mod inspect;
pub mod log;
pub mod os;
mod partition;
pub mod raft;
#[cfg(feature = "registry")]
#[doc(hidden)]
pub mod registry;
pub mod replica;
#[cfg(feature = "registry")]
#[doc(hidden)]
pub mod schema;
mod share;
#[cfg(test)]
mod sim;
#[cfg(feature = "console")]
#[doc(hidden)]
pub mod toolkit;
pub mod txn;
pub mod types;
pub mod wire;
