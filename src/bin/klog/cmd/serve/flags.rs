//! The values of `klog serve` that both flags and configs can set.

use std::collections::BTreeMap;

use klog::types::BrokerId;

/// The long flags that the config file can also set.
pub const FLAGS: [&str; 7] =
    ["node-id", "listen", "advertise", "internal-listen", "peers", "data", "http"];
/// The default port of the client listener.
pub const CLIENT_PORT: u16 = 9092;

/// The values that decide whether and how the node joins a cluster.
#[derive(Default)]
pub struct ClusterFlags {
    /// Whether the address of the first client listener was set explicitly.
    pub has_listen: bool,
    pub internal_listen: Option<String>,
    pub peers: Option<BTreeMap<BrokerId, String>>,
    pub secret: Option<String>,
}
