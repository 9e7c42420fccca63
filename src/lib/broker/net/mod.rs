//! Sockets: client listeners, the inter-broker listener and the HTTP endpoints.

pub mod accept;
pub mod connection;
pub mod http;
pub mod internal;

mod revocation;
