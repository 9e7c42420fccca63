//! Blocking access to a cluster.

use std::collections::BTreeMap;
use std::ops::Range;
use std::pin::{Pin, pin};

use tokio::runtime::Runtime;

use super::offsets::Watermarks;
use crate::client::TopicInfo;
use crate::client::{Client, ClientError, Isolation};
use crate::types::{Offset, TopicPartition};

/// A client and its runtime. Functions that take an endpoint block the calling thread and must not
/// be called from async code.
#[derive(Clone, Copy)]
pub struct Endpoint<'a> {
    /// The connection to the cluster.
    pub client: &'a Client,
    /// Runs the client's background tasks. Copying records requires a multi-threaded runtime.
    pub runtime: &'a Runtime,
}

impl Endpoint<'_> {
    /// Blocks on a future.
    pub fn wait<F: Future>(&self, future: F) -> F::Output {
        let mut output = None;
        self.run(pin!(async { output = Some(future.await) }));
        output.expect("the future has completed")
    }

    /// Takes a trait object so that the runtime's loop is compiled once, not once per future type.
    fn run(&self, future: Pin<&mut dyn Future<Output = ()>>) {
        self.runtime.block_on(future);
    }

    pub(super) fn enter<T>(&self, work: impl FnOnce() -> T) -> T {
        let _guard = self.runtime.enter();
        work()
    }

    /// Fetches the log start offsets and high watermarks.
    pub(super) fn watermarks(&self, tps: &[TopicPartition]) -> Result<Watermarks, ClientError> {
        self.watermarks_at(tps, Isolation::ReadUncommitted)
    }

    /// Returns whether a topic has never had a record.
    pub fn is_unwritten(&self, topic: &TopicInfo) -> Result<bool, ClientError> {
        let stored = self.stored_ranges(topic, Isolation::ReadUncommitted)?;
        Ok(stored.values().all(|range| range.end == Offset::ZERO))
    }

    /// Returns the offsets that a consumer can read now in each partition.
    pub fn stored_ranges(
        &self,
        topic: &TopicInfo,
        isolation: Isolation,
    ) -> Result<BTreeMap<TopicPartition, Range<Offset>>, ClientError> {
        let tps = Vec::from_iter(topic.partitions.iter().map(|partition| topic.tp(partition)));
        let watermarks = self.watermarks_at(&tps, isolation)?.require_all()?;
        let range_of = |tp: TopicPartition| watermarks.of(&tp).map(|(start, end)| (tp, start..end));
        Ok(tps.into_iter().filter_map(range_of).collect())
    }

    /// Fetches the start and end offsets that a consumer sees at this isolation level.
    pub(super) fn watermarks_at(
        &self,
        tps: &[TopicPartition],
        isolation: Isolation,
    ) -> Result<Watermarks, ClientError> {
        self.wait(Watermarks::fetch(&self.client.admin(), tps, isolation))
    }
}
