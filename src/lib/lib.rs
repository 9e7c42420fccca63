#![doc = include_str!("ARCHITECTURE.md")]

pub mod access;
pub mod broker;
pub mod client;
pub mod cluster;
pub mod config;
#[doc(hidden)]
pub mod console;
pub mod controller;
pub mod group;
mod http;
pub mod inspect;
pub mod log;
pub mod os;
mod partition;
pub mod raft;
#[doc(hidden)]
pub mod registry;
pub mod replica;
#[doc(hidden)]
pub mod schema;
mod share;
#[cfg(test)]
mod sim;
#[doc(hidden)]
pub mod toolkit;
pub mod txn;
pub mod types;
pub mod wire;
