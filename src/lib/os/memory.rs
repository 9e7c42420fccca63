//! The process's own memory: what was freed, but lies between things that are still in use, is given back to the system.
//! Must never know who allocates.
#![allow(unsafe_code)]

use std::fs;
use std::io;

/// Growth that is worth a look, in bytes; of a large process an eighth.
const WORTH_BYTES: u64 = 1 << 20;

/// One look in so many gives back although the process has not grown: what is freed does not show in its size.
const LOOKS_MAX: u32 = 6;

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

/// Resident memory that belongs to no file.
fn private_bytes() -> io::Result<u64> {
    let status = fs::read_to_string("/proc/self/status")?;
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:"));
    let kib = line.and_then(|line| line.split_whitespace().next()).and_then(|kib| kib.parse::<u64>().ok());
    Ok(kib.unwrap_or(0) << 10)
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
    fn what_lies_between_things_in_use_is_given_back() {
        let look = |memory: &mut PrivateMemory| memory.give_back().expect("gives back");
        assert_given_back(|_| (), look);
        // It was still in use when the growth was seen.
        assert_given_back(look, |memory| (0..LOOKS_MAX).for_each(|_| look(memory)));
    }
}
