//! The syncs that a follower does not wait for before its next fetch, and their reports to the
//! leader.

use std::collections::BTreeSet;
use std::future::pending;
use std::pin::Pin;

use futures_util::future::FutureExt as _;
use futures_util::stream::{FuturesUnordered, StreamExt as _};

use crate::broker::runtime::supervisor::BackgroundJob;
use crate::broker::storage::partition::SyncWait;

use super::session::Key;

/// The syncs of one fetcher's partitions.
#[derive(Default)]
pub(super) struct Syncs {
    /// The partitions in `running`.
    awaited: BTreeSet<Key>,
    running: FuturesUnordered<Pin<Box<dyn Future<Output = Key> + Send + Sync>>>,
    /// The report in flight. Syncs that end meanwhile share the next one.
    report: Option<BackgroundJob<()>>,
}

impl Syncs {
    /// Watches a partition's sync, unless an earlier one is watched. That ends no later.
    pub fn watch(&mut self, key: Key, sync: SyncWait) {
        if self.awaited.insert(key) {
            self.running.push(Box::pin(sync.succeeds().map(move |_| key)));
        }
    }

    /// Waits until a report can be sent, and returns the partitions whose syncs have ended, even
    /// by failing. It is safe to cancel.
    pub async fn next_report(&mut self) -> Vec<Key> {
        if let Some(report) = &mut self.report {
            report.await;
            self.report = None;
        }
        let Some(first) = self.running.next().await else { return pending().await };
        self.awaited.remove(&first);
        let mut ended = self.take_ended();
        ended.push(first);
        ended
    }

    /// Returns the partitions whose syncs have ended, without waiting.
    pub fn take_ended(&mut self) -> Vec<Key> {
        let mut ended = Vec::new();
        while let Some(Some(key)) = self.running.next().now_or_never() {
            self.awaited.remove(&key);
            ended.push(key);
        }
        ended
    }

    /// Sets the report that [`Syncs::next_report`] waits for.
    pub fn set_report(&mut self, report: BackgroundJob<()>) {
        self.report = Some(report);
    }
}
