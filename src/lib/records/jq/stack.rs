//! Turns deep recursion into an error before it overflows the stack.

/// Half of the smallest stack of a thread. The rest is for the caller and for walking values.
const BYTES_MAX: usize = 1 << 20;

/// The position on the stack at which some work began.
#[derive(Clone, Copy)]
pub(super) struct StackBase(usize);

impl StackBase {
    #[inline(always)]
    pub fn here() -> StackBase {
        let marker = 0_u8;
        StackBase((&raw const marker).addr())
    }

    #[inline(always)]
    pub fn is_exhausted(self) -> bool {
        self.0.abs_diff(StackBase::here().0) > BYTES_MAX
    }
}
