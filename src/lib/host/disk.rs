//! The speed, the free space and the syncs of the disk. A simulation uses real files, adds faults,
//! and keeps track of what a power loss would leave.

use std::fs::File;
use std::io;

#[cfg(test)]
use super::simulated::disk::Scope;

/// [`File::sync_all`], for a file or a directory.
#[inline]
pub fn sync_all(file: &File) -> io::Result<()> {
    #[cfg(test)]
    if let Some(machine) = super::simulated::current_machine() {
        return machine.sync(Scope::One(file));
    }
    file.sync_all()
}

/// [`File::sync_data`].
#[inline]
pub fn sync_data(file: &File) -> io::Result<()> {
    #[cfg(test)]
    if let Some(machine) = super::simulated::current_machine() {
        return machine.sync(Scope::One(file));
    }
    file.sync_data()
}

/// Calls `sync`, which syncs a whole file system. A simulation syncs its machine's disk instead.
#[inline]
pub fn sync_file_system(sync: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
    #[cfg(test)]
    if let Some(machine) = super::simulated::current_machine() {
        return machine.sync(Scope::FileSystem);
    }
    sync()
}

/// Runs `sync` for all items at the same time, so that they wait for the disk only once. A
/// simulation runs them in order.
///
/// It returns the first item's error first. A lack of descriptors must not hide that a later item
/// has lost data, so list first what has records.
pub fn together<T: Sync, E: Send>(
    items: &[T],
    sync: impl Fn(&T) -> Result<(), E> + Sync,
) -> Result<(), E> {
    const THREADS_MAX: usize = 12;
    if items.len() <= 1 || super::is_simulated() {
        return items.iter().try_for_each(sync);
    }
    items.chunks(THREADS_MAX).try_for_each(|items| {
        std::thread::scope(|scope| {
            let sync = &sync;
            let start = |item| std::thread::Builder::new().spawn_scoped(scope, move || sync(item));
            let started = Vec::from_iter(items[1..].iter().map(|item| (item, start(item))));
            let mut result = sync(&items[0]);
            for (item, thread) in started {
                // Without a thread, it runs here.
                result = result.and(thread.map_or_else(
                    |_| sync(item),
                    |thread| thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
                ));
            }
            result
        })
    })
}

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
