//! Passes the effects of request faults to a Fetch or ShareFetch that was already waiting when the
//! faults were added.

use std::sync::{Arc, Mutex};

use crate::broker::fault::InjectedErrors;
use crate::broker::runtime::lock::MutexExt as _;
use crate::broker::storage::watch::Waiter;

/// Shared by the interception of one fetch and its handler.
#[derive(Default)]
pub struct LateFaults(Mutex<Effects>);

#[derive(Default)]
struct Effects {
    errors: InjectedErrors,
    response: Option<ResponseOptions>,
    waiter: Option<Arc<Waiter>>,
}

/// Replaces the fields of the same names in the handler's responder.
#[derive(Clone, Copy)]
pub struct ResponseOptions {
    pub throttle_ms: u32,
    pub is_traced: bool,
}

impl LateFaults {
    /// Sets the effects of all faults so far, and wakes the handler.
    pub fn set(&self, errors: InjectedErrors, response: ResponseOptions) {
        let mut effects = self.0.locked();
        effects.errors = errors;
        effects.response = Some(response);
        let waiter = effects.waiter.take();
        drop(effects);

        if let Some(waiter) = waiter {
            waiter.wake();
        }
    }

    /// Takes the errors that have been set, and makes the next change wake `waiter`.
    pub fn take_errors(&self, waiter: &Arc<Waiter>) -> InjectedErrors {
        let mut effects = self.0.locked();
        effects.waiter = Some(Arc::clone(waiter));
        std::mem::take(&mut effects.errors)
    }

    /// Returns `None` if no fault was added.
    pub fn response_options(&self) -> Option<ResponseOptions> {
        self.0.locked().response
    }
}
