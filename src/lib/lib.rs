#![doc = include_str!("README.md")]
#![cfg_attr(
    not(feature = "console"),
    allow(dead_code, unused_imports, reason = "some items serve only the optional modules")
)]

pub mod broker;
pub mod client;
pub mod cluster;
pub mod config;
#[cfg(feature = "console")]
pub mod console;
mod host;
mod net;
pub mod os;
pub mod protocol;
#[cfg(feature = "console")]
pub mod records;
#[cfg(feature = "registry")]
pub mod registry;
#[cfg(feature = "registry")]
pub mod schema;
pub mod security;
#[cfg(test)]
mod sim;
#[cfg(feature = "console")]
pub mod tools;
pub mod types;
