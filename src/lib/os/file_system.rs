//! What the file system under a file does with writes, as far as that decides how it is written best. Must never know what is written.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use nix::sys::stat::{major, minor};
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

/// A number that is another each time the file system on that device (`st_dev`) is mounted anew, and the same under each further name of it, as in
/// containers: that of its folder in `/sys/fs`. `None` where it has none there. A volume that was torn away takes its page cache along.
pub fn mounting_of(device: u64) -> Option<u64> {
    mounting_in(Path::new("/sys"), device)
}

fn mounting_in(sys: &Path, device: u64) -> Option<u64> {
    let block = fs::read_link(sys.join(format!("dev/block/{}:{}", major(device), minor(device)))).ok()?;
    let name = block.file_name()?;
    ["ext4", "xfs", "f2fs"].into_iter().find_map(|kind| Some(fs::metadata(sys.join("fs").join(kind).join(name)).ok()?.ino()))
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
    fn each_mounting_has_its_number() {
        let sys = tempfile::tempdir().expect("a folder");
        let (sys, device) = (sys.path(), nix::sys::stat::makedev(7, 3));
        fs::create_dir_all(sys.join("dev/block")).expect("is made");
        std::os::unix::fs::symlink("../../devices/virtual/block/loop3", sys.join("dev/block/7:3")).expect("links");
        assert_eq!(mounting_in(sys, device), None);
        let [first, second] = ["before", "last"].map(|name| {
            fs::create_dir_all(sys.join("fs/xfs/loop3")).expect("is made");
            let mounting = mounting_in(sys, device);
            fs::rename(sys.join("fs"), sys.join(name)).expect("is moved");
            mounting.expect("is mounted")
        });
        assert_ne!(first, second);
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
