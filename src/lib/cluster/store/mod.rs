//! The files of a cluster, and the recovery of its state if they are lost, copied or moved.

pub(crate) mod data_dir;
pub(crate) mod home;
pub(super) mod recovery;
pub(super) mod relocation;
pub(crate) mod snapshots;
pub(crate) mod staging;
pub(super) mod state;
