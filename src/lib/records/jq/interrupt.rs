//! Ends long evaluations once the process shuts down, because an expression may never end.

use std::cell::Cell;
use std::sync::atomic::{AtomicBool, Ordering};

use super::value::exception::{Exception, Flow};

/// The steps that an evaluation may still take during a shutdown. An ordinary one needs far fewer.
const STEPS_MAX: u32 = 1 << 20;

static IS_SHUTTING_DOWN: AtomicBool = AtomicBool::new(false);
/// Once one evaluation was interrupted, the others do not get their steps.
static HAS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Makes all long evaluations in this process fail with
/// [`JqErrorKind::Interrupted`](super::JqErrorKind::Interrupted). It cannot be undone.
pub fn interrupt_long_evaluations() {
    IS_SHUTTING_DOWN.store(true, Ordering::Relaxed);
}

/// Counts the steps of one evaluation since the shutdown began.
#[derive(Default)]
pub(super) struct Steps(Cell<u32>);

impl Steps {
    #[inline(always)]
    pub fn take<'a>(&self) -> Flow<'a> {
        if IS_SHUTTING_DOWN.load(Ordering::Relaxed) { self.count() } else { Ok(()) }
    }

    pub fn is_interrupted(&self) -> bool {
        self.0.get() == STEPS_MAX
    }

    #[cold]
    fn count<'a>(&self) -> Flow<'a> {
        let has_interrupted = HAS_INTERRUPTED.load(Ordering::Relaxed);
        self.0.set(if has_interrupted { STEPS_MAX } else { self.0.get() + 1 });
        if !self.is_interrupted() {
            return Ok(());
        }
        HAS_INTERRUPTED.store(true, Ordering::Relaxed);
        Err(Exception::fatal("the evaluation was interrupted", &[]))
    }
}
