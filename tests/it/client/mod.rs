//! The client library.

mod http;
mod library;
mod sasl;
mod stale_requests;
