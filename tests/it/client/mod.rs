//! The client library.

mod http;
mod library;
mod rebootstrap;
mod sasl;
mod stale_requests;
