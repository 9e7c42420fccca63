//! Sizes the disk space that the node holds back, so that it can start and stop on a full disk.

use crate::os::{Loan, disk_space};

use super::Partitions;

/// For the metadata log and the node's own files.
const BASE_BYTES: u64 = 2 << 20;
/// For the small files of one replica, which a shutdown or a recovery may have to create: two
/// indexes, a producer snapshot, the manifest, the leader epochs and the topic id.
const REPLICA_BYTES: u64 = 24 << 10;
/// The reserve takes at most one part in this many of the disk.
const DISK_PARTS: u64 = 32;
/// For the producer snapshot, the indexes and the manifest that a roll writes.
const ROLL_BYTES: u64 = 128 << 10;
/// Rolls leave this much for the metadata log, because other writers may take what is lent.
const KEPT_BYTES_MIN: u64 = 512 << 10;

impl Partitions {
    /// Frees the space for one roll until the loan is dropped, if the reserve can spare it.
    pub(super) fn lend_for_roll(&self) -> Option<Loan<'_>> {
        self.shared.dir.reserve().lend_part(ROLL_BYTES, KEPT_BYTES_MIN)
    }

    /// Adjusts the reserve to the number of replicas, and replaces what a full disk has used up.
    pub(super) fn resize_reserve(&self) {
        let dir = &self.shared.dir;
        if dir.check_in_place().is_err() {
            return;
        }
        let Ok(space) = disk_space(dir.path()) else { return };
        let replicas_count = self.table().partitions().count() as u64;
        let bytes_len = BASE_BYTES + replicas_count * REPLICA_BYTES;
        let bytes_len = bytes_len.min(space.bytes_total / DISK_PARTS);
        // The disk may have space for the base only.
        if dir.reserve().bytes_len() < BASE_BYTES {
            dir.reserve().resize(bytes_len.min(BASE_BYTES));
        }
        dir.reserve().resize(bytes_len);
    }
}
