//! The kit: everything that tests share. CONTRIBUTING.md says what to use when.
// Some helpers serve only the tests that need Linux.
#![cfg_attr(any(not(target_os = "linux"), feature = "portable"), allow(dead_code))]

pub mod allocator;
pub mod assignment;
pub mod blocking_producer;
pub mod brokers;
pub mod cli;
mod configs;
pub mod console;
pub mod consume_process;
pub mod files;
pub mod foreground;
pub mod golden;
pub mod http;
pub mod in_process;
pub mod local_cluster;
pub mod member;
pub mod mirror_process;
pub mod mock_http;
pub mod node;
pub mod oauth;
pub mod port;
pub mod produce;
pub mod produce_process;
pub mod proxy;
pub mod random;
pub mod raw;
pub mod registry;
mod requirements;
pub mod sandbox;
pub mod serve_cluster;
pub mod shipper;
mod signals;
pub mod system;
pub mod terminal;
pub mod tls;
pub mod txn;
mod wait;

pub use configs::{LONG_SESSION, NO_TIMEOUTS, STABLE_CONTROLLER};
pub use node::Node;
pub use requirements::{in_mount_namespace, skip};
pub use signals::{is_signal_ignored, shutdown_signals};
pub use wait::{TEST_TIMEOUT, inject_latency, poll, transmit, until};
