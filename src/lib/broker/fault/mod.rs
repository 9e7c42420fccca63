//! Request faults of local clusters: their definition, their files, and where each API puts an
//! error. The launcher and the broker share it.

mod layouts;
mod spec;
pub mod store;
mod walk;

pub use layouts::layout_of;
pub use spec::{Action, FaultSpec, Filter, RequestFault};
pub use walk::{InjectedErrors, Layout, NodeView, RequestPart, Walk};

/// The marker variable of a local cluster's node. It holds the cluster's directory, so that nodes
/// can be found without the state file.
pub const NODE_OF: &str = "KLOG_CLUSTER_NODE_OF";
/// The client id of the launcher and of the services that it starts. Their requests match no fault
/// and are not traced.
pub const LAUNCHER_CLIENT_ID: &str = "klog-cluster";
