//! A file that holds disk space for the few writes that must work on a full disk: those that start
//! a node, stop it, and delete a topic.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::PathBuf;

use super::sys::{self, FileLength};
use super::{disk_space, is_disk_full, is_unsupported};
use crate::host;

/// The extra space that a write may need for partly used blocks and for metadata.
const OVERHEAD_BYTES: u64 = 16 << 10;
/// Space is taken back to this precision.
const BLOCK_BYTES: u64 = 4096;

/// A file whose only purpose is to occupy space. Its contents are never read, and it may be deleted
/// at any time. No method fails, because everything but a full disk works without the file.
#[derive(Clone, Debug)]
pub struct Reserve {
    path: PathBuf,
}

/// Takes the space of [`Reserve::lend`] back when it is dropped, as far as it is still free.
#[derive(Debug)]
#[must_use]
pub struct Loan<'a> {
    reserve: &'a Reserve,
    bytes_len: u64,
}

impl Reserve {
    /// Returns the reserve in this file, which need not exist.
    pub fn at(path: PathBuf) -> Reserve {
        Reserve { path }
    }

    /// Sets the size of the reserve. It does not grow by more than half of the free space.
    pub fn resize(&self, bytes_len: u64) {
        let held = self.bytes_len();
        if bytes_len < held {
            self.shrink_to(bytes_len);
        } else if bytes_len > held && bytes_len - held <= self.free_bytes() / 2 {
            self.grow_to(bytes_len);
        }
    }

    /// Returns the size of the reserve.
    pub fn bytes_len(&self) -> u64 {
        fs::metadata(&self.path).map_or(0, |file| file.len())
    }

    /// Frees the whole reserve, unless the disk has that much free space anyway.
    pub fn lend(&self) -> Loan<'_> {
        let bytes_len = self.bytes_len();
        if self.free_bytes() < bytes_len {
            self.shrink_to(0);
        }
        Loan { reserve: self, bytes_len }
    }

    /// Frees `bytes_len` bytes, unless that would leave less than `kept_bytes_min`.
    pub fn lend_part(&self, bytes_len: u64, kept_bytes_min: u64) -> Option<Loan<'_>> {
        let held = self.bytes_len();
        let kept = held.checked_sub(bytes_len).filter(|kept| *kept >= kept_bytes_min)?;
        self.shrink_to(kept);
        Some(Loan { reserve: self, bytes_len: held })
    }

    /// Runs `write`, which needs about `bytes_len` bytes. While it fails on a full disk, frees that
    /// much and runs it again. It frees no more, because other writers would take the rest.
    pub fn cover<T>(
        &self,
        bytes_len: usize,
        mut write: impl FnMut() -> io::Result<T>,
    ) -> io::Result<T> {
        let mut written = write();
        if !written.as_ref().is_err_and(is_disk_full) {
            return written;
        }
        let loan = Loan { reserve: self, bytes_len: self.bytes_len() };
        let mut held = loan.bytes_len;
        while held > 0 && written.as_ref().is_err_and(is_disk_full) {
            held = held.saturating_sub(bytes_len as u64 + OVERHEAD_BYTES);
            self.shrink_to(held);
            written = write();
        }
        written
    }

    fn free_bytes(&self) -> u64 {
        let space = self.path.parent().and_then(|dir| disk_space(dir).ok());
        space.map_or(0, |space| space.bytes_usable)
    }

    fn shrink_to(&self, bytes_len: u64) {
        // Another thread may have shrunk it further, and a hole would hold no space.
        if bytes_len < self.bytes_len()
            && let Ok(file) = File::options().write(true).open(&self.path)
        {
            let _ = file.set_len(bytes_len);
        }
    }

    /// Grows the file to `bytes_len`, or as far as the disk allows.
    fn grow_to(&self, bytes_len: u64) {
        let mut held = self.bytes_len();
        // A simulated disk is full or not, whatever its files hold.
        if held >= bytes_len || host::is_simulated() {
            return;
        }
        let Ok(file) = File::options().append(true).create(true).open(&self.path) else { return };
        let mut step = bytes_len - held;
        while held < bytes_len {
            let end = bytes_len.min(held + step);
            match extend(&file, held, end) {
                Ok(()) => held = end,
                Err(error) => {
                    // A part may have been allocated.
                    let _ = file.set_len(held);
                    if !is_disk_full(&error) || step <= BLOCK_BYTES {
                        return;
                    }
                    step = (step / 2).next_multiple_of(BLOCK_BYTES);
                }
            }
        }
    }
}

impl Drop for Loan<'_> {
    fn drop(&mut self) {
        self.reserve.grow_to(self.bytes_len);
    }
}

/// Extends a file that is open for appending from `from` to `end` bytes, without a hole.
fn extend(mut file: &File, from: u64, end: u64) -> io::Result<()> {
    match sys::allocate(file, from..end, FileLength::Extend) {
        Err(error) if is_unsupported(&error) => {
            io::copy(&mut io::repeat(0).take(end - from), &mut file).map(drop)
        }
        allocated => allocated,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn write_on_a_full_disk_gets_only_what_it_needs() {
        let dir = tempfile::tempdir().expect("a directory");
        let reserve = Reserve::at(dir.path().join("reserve"));
        reserve.resize(100 << 10);
        let mut sizes_kib = Vec::new();
        let written = reserve.cover(24 << 10, || {
            sizes_kib.push(reserve.bytes_len() >> 10);
            Err::<(), _>(io::ErrorKind::StorageFull.into())
        });
        assert!(written.is_err());
        assert_eq!(sizes_kib, [100, 60, 20, 0]);
        assert_eq!(reserve.bytes_len(), 100 << 10, "the space is taken back");
    }
}
