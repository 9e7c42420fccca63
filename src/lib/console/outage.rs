//! The notice about an outage that the layout shows on every page.
//!
//! Each probe of the cluster updates it. `assets/live.js` polls it, so that a page which needs no
//! broker, or which stays open, has it too.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use serde::Serialize;

use super::error::{PageError, Result};
use super::topology::{self, Topology};
use super::{Console, lock};
use crate::client::Topics;

/// A poll reuses a probe that is younger than this, plus the period of page refreshes.
const REUSE_TIME: Duration = Duration::from_secs(1);
/// Pages do not show the result of an older probe.
const AGE_MAX: Duration = Duration::from_secs(60);

/// The time and the result of the last probe.
#[derive(Default)]
pub struct Outage(Mutex<Option<(Instant, Option<Notice>)>>);

#[derive(Clone, Serialize)]
pub struct Notice {
    text: String,
    /// Whether no broker can be used.
    is_total: bool,
}

impl Outage {
    pub fn record(&self, probe: &Result<Topology>) {
        let notice = match probe {
            Ok(topology) => topology.warning().map(|text| Notice { text, is_total: false }),
            Err(error) => Some(Notice::of(error)),
        };
        *lock(&self.0) = Some((Instant::now(), notice));
    }

    fn is_younger_than(&self, age: Duration) -> bool {
        lock(&self.0).as_ref().is_some_and(|(at, _)| at.elapsed() < age)
    }
}

impl Notice {
    fn of(error: &PageError) -> Notice {
        Notice { text: format!("{}.\n{}", error.title, error.message), is_total: true }
    }
}

/// Returns what is known without a request to the brokers.
pub fn known(console: &Console) -> Option<Notice> {
    if let Err(error) = topology::check_running(console) {
        return Some(Notice::of(&error));
    }
    let (at, notice) = lock(&console.outage.0).clone()?;
    notice.filter(|_| at.elapsed() < AGE_MAX)
}

/// Probes the cluster, unless a page has just done so.
pub async fn refresh(console: &Console) {
    if !console.outage.is_younger_than(REUSE_TIME + console.history.period()) {
        // An error becomes the notice.
        let _ = topology::fetch(console, Topics::None).await;
    }
}
