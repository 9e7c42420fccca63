//! Blocking access to a cluster.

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
        let tp = |partition| TopicPartition { topic: topic.name.clone(), partition };
        let tps = Vec::from_iter(topic.partitions.iter().map(|partition| tp(partition.index)));
        let watermarks = self.watermarks(&tps)?.require_all()?;
        Ok(tps.iter().filter_map(|tp| watermarks.of(tp)).all(|(_, end)| end == Offset::ZERO))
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
