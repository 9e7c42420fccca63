//! The process's own memory: how much it may have; and what was freed, but lies between things that are still in use, is given back to the system.
//! Must never know who allocates.
#![allow(unsafe_code)]

use std::fs;
use std::io;
use std::path::Path;

use rustix::process::{Resource, getrlimit};

/// Growth that is worth a look, in bytes; of a large process an eighth.
const WORTH_BYTES: u64 = 1 << 20;

/// One look in so many gives back although the process has not grown: what is freed does not show in its size.
const LOOKS_MAX: u32 = 6;

/// How many heaps the threads of a node share.
#[cfg(target_env = "gnu")]
const HEAPS_MAX: i32 = 4;

/// Private memory, as it was after the last look that gave some back.
#[derive(Debug, Default)]
pub struct PrivateMemory {
    bytes_before: u64,
    looks_count: u32,
}

impl PrivateMemory {
    /// Where the process has grown since the last time, and now and then, gives back the free pages of its heaps. The C library does that by
    /// itself only at a heap's end: after a storm of requests one small thing that stays there holds on to all that lies before it.
    /// Takes microseconds where there is nothing to do, otherwise some milliseconds for which others may wait for memory.
    pub fn give_back(&mut self) -> io::Result<()> {
        let bytes = private_bytes()?;
        self.looks_count += 1;
        if self.bytes_before + WORTH_BYTES.max(self.bytes_before / 8) <= bytes || LOOKS_MAX <= self.looks_count {
            trim();
            *self = PrivateMemory { bytes_before: private_bytes()?, looks_count: 0 };
        } else {
            // What goes by itself is not to come back unnoticed.
            self.bytes_before = self.bytes_before.min(bytes);
        }
        Ok(())
    }
}

/// The most memory that this process may have, in bytes, by its control groups (a container's limit) and `ulimit -d`; `None` where none is known.
pub fn memory_limit() -> Option<u64> {
    let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    limit_of_groups(&groups, Path::new("/sys/fs/cgroup")).into_iter().chain(getrlimit(Resource::Data).current).min()
}

/// The smaller of [`memory_limit`] and the RAM of the machine, in bytes.
pub(crate) fn usable_memory() -> usize {
    let ram = nix::sys::sysinfo::sysinfo().ok().map(|info| info.ram_total());
    memory_limit().into_iter().chain(ram).min().and_then(|bytes| usize::try_from(bytes).ok()).unwrap_or(usize::MAX)
}

/// The least limit of the `groups`, lines of `NUMBER:CONTROLLERS:PATH` (cgroups(7)), and of those above them. A container may be told the
/// path that its host knows, and see its own group at the top of `mounted`.
fn limit_of_groups(groups: &str, mounted: &Path) -> Option<u64> {
    let files = groups.lines().filter_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(":/")?;
        let (top, name) = match controllers {
            "" => (mounted.to_path_buf(), "memory.max"),
            _ if controllers.split(',').any(|controller| controller == "memory") => (mounted.join(controllers), "memory.limit_in_bytes"),
            _ => return None,
        };
        Some(Path::new(path).ancestors().map(move |group| top.join(group).join(name)))
    });
    // No limit is `max`, or in the first version a number beyond any memory.
    files.flatten().filter_map(|file| fs::read_to_string(file).ok()?.trim().parse().ok()).min()
}

/// Resident memory that belongs to no file.
fn private_bytes() -> io::Result<u64> {
    let status = fs::read_to_string("/proc/self/status")?;
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:"));
    let kib = line.and_then(|line| line.split_whitespace().next()).and_then(|kib| kib.parse::<u64>().ok());
    Ok(kib.unwrap_or(0) << 10)
}

/// Keeps the heaps small on any host. Threads that start from now on share a few, unless the environment says how many: the C library makes up to
/// eight for each core, and each keeps megabytes at its end that cannot be given back. And they get no huge pages, with which the system fills
/// again what was given back. What is refused costs memory alone.
pub fn keep_heaps_small() {
    let _ = nix::sys::prctl::set_thp_disable(true);
    #[cfg(target_env = "gnu")]
    if std::env::var_os("MALLOC_ARENA_MAX").is_none() && !std::env::var("GLIBC_TUNABLES").is_ok_and(|set| set.contains("arena_max")) {
        // SAFETY: it takes no pointer, and sets one number under the lock of the first heap.
        let _ = unsafe { nix::libc::mallopt(nix::libc::M_ARENA_MAX, HEAPS_MAX) };
    }
}

#[cfg(target_env = "gnu")]
fn trim() {
    // SAFETY: it takes no pointer, locks what it looks at, and touches free memory alone. Whether there was any says the return value.
    let _ = unsafe { nix::libc::malloc_trim(0) };
}

/// Other C libraries give back by themselves.
#[cfg(not(target_env = "gnu"))]
fn trim() {}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Whether there is memory behind a page.
    fn is_resident(page: usize) -> bool {
        let mut found = 0;
        // SAFETY: it looks a page up in the system's tables, whatever lies there, and writes one byte to `found`.
        let looked = unsafe { nix::libc::mincore(page as *mut _, 1, &raw mut found) };
        looked == 0 && found & 1 == 1
    }

    /// Frees most of many small things between `before` and `after`.
    fn assert_given_back(before: impl FnOnce(&mut PrivateMemory), after: impl FnOnce(&mut PrivateMemory)) {
        let mut memory = PrivateMemory::default();
        let many: Vec<Vec<u8>> = (0..1 << 16).map(|_| vec![1; 1 << 10]).collect();
        let pages: BTreeSet<usize> = many.iter().map(|one| one.as_ptr() as usize & !0xfff).collect();
        before(&mut memory);
        // Every thousandth stays, the last one among them.
        let kept: Vec<Vec<u8>> = many.into_iter().rev().step_by(1000).collect();
        after(&mut memory);
        let held = pages.iter().filter(|page| is_resident(**page)).count();
        assert!(held < pages.len() / 4, "{held} of {} pages", pages.len());
        drop(kept);
    }

    #[test]
    fn the_least_limit_of_a_control_group_and_those_above_counts() {
        let mounted = tempfile::tempdir().expect("a folder");
        for (file, text) in [
            ("pod/memory.max", "200\n"),
            ("pod/node/memory.max", "max\n"),
            ("pod/small/memory.max", "100\n"),
            ("memory/memory.limit_in_bytes", "300\n"),
        ] {
            let file = mounted.path().join(file);
            fs::create_dir_all(file.parent().expect("has one")).and_then(|()| fs::write(file, text)).expect("writes");
        }
        for (groups, limit) in [
            ("0::/pod/node\n", Some(200)),
            ("0::/pod/small\n", Some(100)),
            ("0::/\n", None),
            ("5:cpu:/pod\n4:memory:/docker/a:b\n0::/\n", Some(300)),
            ("", None),
        ] {
            assert_eq!(limit_of_groups(groups, mounted.path()), limit, "{groups}");
        }
    }

    #[test]
    fn what_lies_between_things_in_use_is_given_back() {
        let look = |memory: &mut PrivateMemory| memory.give_back().expect("gives back");
        assert_given_back(|_| (), look);
        // It was still in use when the growth was seen.
        assert_given_back(look, |memory| (0..LOOKS_MAX).for_each(|_| look(memory)));
    }
}
