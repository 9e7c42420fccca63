//! The files of a cluster, and the recovery of its state if they are lost, copied or moved.

pub(super) mod data_dir;
pub(super) mod home;
pub(super) mod recovery;
pub(super) mod relocation;
pub(super) mod snapshots;
pub(super) mod staging;
pub(super) mod state;
