//! Shared state that drivers update and request handlers read.

pub mod features;
pub mod fetch_history;
pub mod fetch_sessions;
pub mod interceptor;
pub mod listener;
pub mod metadata;
pub mod oauth;
pub mod peers;
pub mod producer_ids;
pub mod quotas;
pub mod request_memory;
pub mod tls;
