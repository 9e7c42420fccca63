//! Limits the memory that all values and results of one evaluation take together.

use std::cell::Cell;

use super::value::exception::{Exception, Flow};

pub(super) const BYTES_MAX: usize = 256 << 20;
/// About what an `Rc` and the allocator add to a string, an array or an object.
const OVERHEAD_BYTES: usize = 96;

thread_local! {
    static USED_BYTES: Cell<usize> = const { Cell::new(0) };
    /// Stays set when the memory is freed, because a value may have been cut short meanwhile.
    static WAS_EXCEEDED: Cell<bool> = const { Cell::new(false) };
}

/// Counts the bytes of one allocation until it is dropped.
#[derive(Default)]
pub(super) struct Charge(usize);

impl Charge {
    #[inline]
    pub fn of(bytes_len: usize) -> Charge {
        let mut charge = Charge::default();
        charge.set(bytes_len);
        charge
    }

    #[inline]
    pub fn set(&mut self, bytes_len: usize) {
        self.replace(bytes_len + OVERHEAD_BYTES);
    }

    #[inline]
    pub fn add(&mut self, bytes_len: usize) {
        self.replace(self.0 + bytes_len);
    }

    #[inline]
    fn replace(&mut self, bytes_len: usize) {
        if self.0 == bytes_len {
            return;
        }
        let used = USED_BYTES.get() - self.0 + bytes_len;
        USED_BYTES.set(used);
        self.0 = bytes_len;
        if used > BYTES_MAX {
            WAS_EXCEEDED.set(true);
        }
    }
}

impl Clone for Charge {
    fn clone(&self) -> Charge {
        let mut charge = Charge::default();
        charge.replace(self.0);
        charge
    }
}

impl Drop for Charge {
    #[inline]
    fn drop(&mut self) {
        USED_BYTES.set(USED_BYTES.get() - self.0);
    }
}

/// Begins an evaluation.
#[inline]
pub(super) fn reset() {
    WAS_EXCEEDED.set(false);
}

/// Returns whether a value that is being built must be cut short. The evaluation then fails.
#[inline]
pub(super) fn is_full() -> bool {
    USED_BYTES.get() > BYTES_MAX
}

/// Fails if the evaluation has exceeded the limit at any time.
#[inline]
pub(super) fn check<'a>() -> Flow<'a> {
    if WAS_EXCEEDED.get() { Err(too_large()) } else { Ok(()) }
}

#[cold]
pub(super) fn too_large<'a>() -> Exception<'a> {
    Exception::fatal("the values and results for one record exceed 256 MiB", &[])
}
