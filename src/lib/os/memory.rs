//! The process's memory: finds its limit, configures the allocator, and returns free heap pages to
//! the system.
#![allow(unsafe_code)]

use std::io;

use rustix::process::{Resource, getrlimit};

use super::sys;

/// The minimum growth that triggers a trim. For a large process it is an eighth of its size.
const TRIM_GROWTH_BYTES_MIN: u64 = 1 << 20;

/// Trim after this many checks even without growth, because freed memory does not show in the
/// resident size.
const CHECKS_PER_TRIM_MAX: u32 = 6;

/// The maximum number of malloc arenas.
#[cfg(target_env = "gnu")]
const ARENAS_MAX: i32 = 4;

/// Tracks the process's anonymous resident memory to decide when to trim the heap.
#[derive(Debug, Default)]
pub struct PrivateMemory {
    bytes_before: u64,
    checks_count: u32,
}

impl PrivateMemory {
    /// Returns free heap pages to the system if the process has grown, and occasionally otherwise.
    /// Call it periodically.
    ///
    /// glibc by itself frees only the end of a heap, so after a burst one small allocation can pin
    /// everything before it. A trim takes a few milliseconds, during which allocations may block.
    /// Otherwise the call takes microseconds.
    pub fn release_free_pages(&mut self) -> io::Result<()> {
        let bytes = private_bytes()?;
        self.checks_count += 1;
        if bytes >= self.bytes_before + TRIM_GROWTH_BYTES_MIN.max(self.bytes_before / 8)
            || self.checks_count >= CHECKS_PER_TRIM_MAX
        {
            trim();
            *self = PrivateMemory { bytes_before: private_bytes()?, checks_count: 0 };
        } else {
            // Lower the baseline, so that growth after a shrink is noticed.
            self.bytes_before = self.bytes_before.min(bytes);
        }
        Ok(())
    }
}

/// Returns the process's memory limit in bytes, from its cgroups and `ulimit -d`. Returns `None` if
/// it has none.
pub fn memory_limit() -> Option<u64> {
    sys::container_memory_limit().into_iter().chain(getrlimit(Resource::Data).current).min()
}

/// The smaller of [`memory_limit`] and the RAM of the machine, in bytes.
pub(crate) fn usable_memory() -> usize {
    memory_limit()
        .into_iter()
        .chain(sys::ram_bytes())
        .min()
        .and_then(|bytes| usize::try_from(bytes).ok())
        .unwrap_or(usize::MAX)
}

/// Returns the anonymous resident memory.
fn private_bytes() -> io::Result<u64> {
    Ok(sys::memory_use(None)?.private_bytes.unwrap_or(0))
}

/// Configures the whole process for low memory use. Failures are ignored.
///
/// It disables transparent huge pages, which would refill trimmed memory. With glibc it also limits
/// new threads to four malloc arenas, unless the environment sets a limit. The default is eight per
/// core, and each retains megabytes that cannot be trimmed.
pub fn keep_heaps_small() {
    sys::disable_huge_pages();
    #[cfg(target_env = "gnu")]
    if std::env::var_os("MALLOC_ARENA_MAX").is_none()
        && !std::env::var("GLIBC_TUNABLES").is_ok_and(|set| set.contains("arena_max"))
    {
        // SAFETY: `mallopt` takes no pointer, and sets one value under the main arena's lock.
        let _ = unsafe { nix::libc::mallopt(nix::libc::M_ARENA_MAX, ARENAS_MAX) };
    }
}

#[cfg(target_env = "gnu")]
fn trim() {
    // SAFETY: `malloc_trim` takes no pointer, locks each arena and touches only free memory.
    let _ = unsafe { nix::libc::malloc_trim(0) };
}

/// Other C libraries release free memory by themselves.
#[cfg(not(target_env = "gnu"))]
fn trim() {}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Returns whether a page is resident.
    fn is_resident(page: usize) -> bool {
        let mut found = 0;
        // SAFETY: `mincore` does not access the page, and writes one byte to `found`.
        let result = unsafe { nix::libc::mincore(page as *mut _, 1, &raw mut found) };
        result == 0 && found & 1 == 1
    }

    /// Frees most of many small allocations between `before` and `after`, and asserts that their
    /// pages were released.
    fn assert_released(
        before: impl FnOnce(&mut PrivateMemory),
        after: impl FnOnce(&mut PrivateMemory),
    ) {
        let mut memory = PrivateMemory::default();
        let many: Vec<Vec<u8>> = (0..1 << 16).map(|_| vec![1; 1 << 10]).collect();
        let pages: BTreeSet<usize> =
            many.iter().map(|one| one.as_ptr() as usize & !0xfff).collect();
        before(&mut memory);
        // Keep every thousandth allocation, including the last.
        let kept: Vec<Vec<u8>> = many.into_iter().rev().step_by(1000).collect();
        after(&mut memory);
        let held = pages.iter().filter(|page| is_resident(**page)).count();
        assert!(held < pages.len() / 4, "{held} of {} pages", pages.len());
        drop(kept);
    }

    #[test]
    fn free_pages_between_live_allocations_are_released() {
        let check = |memory: &mut PrivateMemory| memory.release_free_pages().expect("trims");
        assert_released(|_| (), check);
        // The memory is freed only after the check that saw the growth.
        assert_released(check, |memory| (0..CHECKS_PER_TRIM_MAX).for_each(|_| check(memory)));
    }
}
