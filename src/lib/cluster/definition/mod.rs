//! The definition of a cluster: the `cluster.yaml` format and the saved options.

pub(crate) mod compose;
pub(crate) mod description;
pub(super) mod environment;
pub(crate) mod options;
