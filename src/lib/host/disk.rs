//! The speed and the free space of the disk. A simulation uses real files, and adds these faults.

use std::io;

/// Marks a place where a thread of its own has blocked on the disk. It takes time only in a
/// simulation, which does its I/O in an instant.
#[inline]
pub async fn wait() {
    #[cfg(test)]
    if let Some(machine) = super::simulated::current_machine() {
        machine.wait_for_disk().await;
    }
}

/// Like [`wait`], for an append to space that is allocated. That can go on while calls that change
/// directories hang.
#[inline]
pub async fn wait_for_append() {
    #[cfg(test)]
    if let Some(machine) = super::simulated::current_machine() {
        machine.wait_for_append().await;
    }
}

/// Returns the free space of a simulated disk, or `None` for a real one.
#[inline]
pub fn simulated_free_bytes() -> Option<u64> {
    #[cfg(test)]
    if let Some(machine) = super::simulated::current_machine() {
        return Some(if machine.state().is_disk_full { 0 } else { 1 << 40 });
    }
    None
}

/// Fails if a simulation has filled the disk. Call it before a write that needs new space.
#[inline]
pub fn check_space() -> io::Result<()> {
    if simulated_free_bytes() == Some(0) {
        return Err(rustix::io::Errno::NOSPC.into());
    }
    Ok(())
}
