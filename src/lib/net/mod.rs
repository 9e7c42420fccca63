//! Accepting and dialing TCP connections, SOCKS and HTTP. Nothing here knows Kafka's protocol.

pub(crate) mod accept;
pub(crate) mod blocking;
pub(crate) mod dial;
pub(crate) mod http_client;
#[cfg(feature = "registry")]
pub(crate) mod http_server;
pub(crate) mod monitor;
pub(crate) mod socks;
