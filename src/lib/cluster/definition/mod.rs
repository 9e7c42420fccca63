//! The definition of a cluster: the `cluster.yaml` format and the saved options.

pub(super) mod compose;
pub(super) mod description;
pub(super) mod environment;
pub(super) mod options;
