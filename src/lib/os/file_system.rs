//! What the file system under a file does with writes, as far as that decides how it is written best. Must never know what is written.

use nix::sys::statfs::{BTRFS_SUPER_MAGIC, EXT4_SUPER_MAGIC, FsType, OVERLAYFS_SUPER_MAGIC, fstatfs};
use nix::sys::utsname::uname;

use super::LogFile;

/// btrfs, bcachefs and ZFS, by the numbers with which `statfs` tells them.
const COPIES_ON_WRITE: [FsType; 3] = [BTRFS_SUPER_MAGIC, FsType(0xca45_1a4e), FsType(0x2fc1_2fc1)];
/// `nix` does not name it for each C library.
const XFS: FsType = FsType(0x5846_5342);

impl LogFile {
    /// Whether its file system writes what was changed to another place on the disk. One that does not say so does not.
    pub(super) fn is_copied_on_write(&self) -> bool {
        fstatfs(&self.file).is_ok_and(|stat| copies_on_write(stat.filesystem_type(), stat.files()))
    }

    /// Whether a write gets its page cache in pieces as long as itself (large folios), as far as versions tell: no call does.
    pub(super) fn has_large_folios(&self) -> bool {
        let (Ok(stat), Ok(system)) = (fstatfs(&self.file), uname()) else { return false };
        takes_large_folios(stat.filesystem_type(), &system.release().to_string_lossy())
    }
}

/// A container's own layers go by their own name, but say how many inodes the file system under them can have: btrfs has no number for that.
fn copies_on_write(kind: FsType, inodes_max: u64) -> bool {
    COPIES_ON_WRITE.contains(&kind) || (kind == OVERLAYFS_SUPER_MAGIC && inodes_max == 0)
}

/// `release` is that of Linux. Under a container's layers there may be either file system.
fn takes_large_folios(kind: FsType, release: &str) -> bool {
    let since = match kind {
        XFS => [6, 6],
        EXT4_SUPER_MAGIC | OVERLAYFS_SUPER_MAGIC => [6, 16],
        _ => return false,
    };
    let version = release.split(|letter: char| !letter.is_ascii_digit()).map_while(|number| number.parse::<u32>().ok());
    since.into_iter().le(version)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_layers_of_a_container_are_as_what_they_lie_on() {
        let table = [
            (OVERLAYFS_SUPER_MAGIC, 0, true),
            (OVERLAYFS_SUPER_MAGIC, 1000, false),
            (BTRFS_SUPER_MAGIC, 0, true),
            (FsType(0xef53), 1000, false),
        ];
        for (kind, inodes_max, want) in table {
            assert_eq!(copies_on_write(kind, inodes_max), want, "{kind:?} {inodes_max}");
        }
    }

    #[test]
    fn large_folios_came_with_versions() {
        for (kind, release, want) in [
            (EXT4_SUPER_MAGIC, "6.8.0-45-generic", false),
            (EXT4_SUPER_MAGIC, "6.16-rc1", true),
            (OVERLAYFS_SUPER_MAGIC, "7.0.1", true),
            (XFS, "6.6.0", true),
            (XFS, "5.14.0-503.el9", false),
            (XFS, "", false),
            (BTRFS_SUPER_MAGIC, "7.0.1", false),
        ] {
            assert_eq!(takes_large_folios(kind, release), want, "{kind:?} {release}");
        }
    }
}
