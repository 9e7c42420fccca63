//! The share consumer (KIP-932): acquires records from a queue and acknowledges them individually.

mod acquired;
mod driver;
mod member;
mod session;
mod state;
#[cfg(test)]
mod tests;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::sync::Notify;

pub use acquired::{ShareDelivery, ShareRecords};

use super::group::{self, random_member_id};
use crate::client::{Client, ClientError, lock};
use crate::host::Instant;
use crate::host::JoinSet;
use crate::types::{TopicId, TopicName, TopicPartition};
use member::ShareProtocol;
use state::State;

/// Share requests identify a partition by topic id and index.
type PartitionKey = (TopicId, i32);

/// The outcome of processing a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AcknowledgeType {
    /// The record was processed.
    Accept = 1,
    /// The record should be delivered again, unless it has reached the delivery count limit.
    Release = 2,
    /// The record cannot be processed and must not be delivered again.
    Reject = 3,
}

/// A result of [`ShareConsumer::poll`].
#[derive(Debug)]
#[non_exhaustive]
pub enum ShareEvent {
    /// Records that are locked for this consumer until it acknowledges them.
    Records(ShareRecords),
    /// An acknowledgement or lock renewal failed, for example in a leader change. The records may
    /// be delivered again.
    Unconfirmed {
        /// The records' partition.
        tp: TopicPartition,
        /// The number of records.
        count: usize,
        /// The cause.
        error: ClientError,
    },
}

/// A member of a share group. Requires klog, or Apache Kafka 4.2 or later.
///
/// Every delivery counts towards a record's delivery limit, so the consumer does not prefetch.
/// Background tasks send heartbeats and acknowledgements, and renew the locks of unacknowledged
/// records. The group's configs set the start offset and the isolation level.
///
/// # Examples
///
/// ```no_run
/// use std::ops::ControlFlow;
/// use std::time::Duration;
///
/// use klog::client::{AcknowledgeType, Client, ShareConsumer, ShareEvent};
/// use klog::types::TopicName;
///
/// # async fn work(client: &Client) -> Result<(), Box<dyn std::error::Error>> {
/// let mut consumer = ShareConsumer::join(client, "workers", &[TopicName::new("jobs")?]).await?;
/// while let Some(event) = consumer.poll(10, Duration::from_secs(30)).await? {
///     let ShareEvent::Records(records) = event else { continue };
///     let _ = records.for_each(|record, delivery| {
///         println!("job {:?}, attempt {}", record.value, delivery.count());
///         consumer.acknowledge(&[delivery], AcknowledgeType::Accept);
///         ControlFlow::<()>::Continue(())
///     })?;
/// }
/// consumer.close().await?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct ShareConsumer {
    shared: Arc<Shared>,
    tasks: JoinSet<()>,
}

#[derive(Debug)]
struct Shared {
    client: Client,
    group: String,
    member_id: String,
    topics: Vec<TopicName>,
    state: Mutex<State>,
    wake_caller: Notify,
    wake_driver: Notify,
    refresh_metadata: Notify,
}

impl ShareConsumer {
    /// Joins `group` and subscribes to `topics`. Must be called within a Tokio runtime.
    ///
    /// # Errors
    ///
    /// Fails if the first heartbeat fails, for example because the cluster does not support share
    /// groups or denies access to the group.
    pub async fn join(
        client: &Client,
        group: &str,
        topics: &[TopicName],
    ) -> Result<ShareConsumer, ClientError> {
        let member_id = random_member_id();
        let shared = Arc::new(Shared {
            state: Mutex::new(State::new(group, &member_id, client.config())),
            client: client.clone(),
            group: group.to_owned(),
            member_id,
            topics: topics.to_vec(),
            wake_caller: Notify::new(),
            wake_driver: Notify::new(),
            refresh_metadata: Notify::new(),
        });
        let mut protocol = ShareProtocol::new(Arc::clone(&shared));
        protocol.send_heartbeat().await?;
        Ok(ShareConsumer::spawn(shared, protocol))
    }

    fn spawn(shared: Arc<Shared>, protocol: ShareProtocol) -> ShareConsumer {
        let mut tasks = JoinSet::new();
        tasks.spawn(group::run(protocol).boxed());
        tasks.spawn(driver::track_leaders(Arc::clone(&shared)).boxed());
        tasks.spawn(driver::run(Arc::clone(&shared)).boxed());
        ShareConsumer { shared, tasks }
    }

    /// Requests up to `records_max` more records and returns the next event, or `None` after
    /// `timeout`.
    ///
    /// The request stays in effect until the next call, so a call with a lower limit can return
    /// records that an earlier one requested.
    ///
    /// # Errors
    ///
    /// Fails after a heartbeat or fetch error that is not retriable. The consumer then acquires no
    /// more records, but it can still acknowledge and close.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. If it is cancelled, no event is lost.
    pub async fn poll(
        &mut self,
        records_max: usize,
        timeout: Duration,
    ) -> Result<Option<ShareEvent>, ClientError> {
        self.shared.update(|state| state.request(records_max));
        self.shared.next_event(timeout).await
    }

    /// Like [`Self::poll`], but does not wait for new records. It also returns `None` once the
    /// consumer [is caught up](Self::is_caught_up), and then leaves no fetch in flight that would
    /// delay an acknowledgement or [`Self::close`].
    ///
    /// # Errors
    ///
    /// Fails like [`Self::poll`].
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. If it is cancelled, no event is lost.
    pub async fn poll_available(
        &mut self,
        records_max: usize,
        timeout: Duration,
    ) -> Result<Option<ShareEvent>, ClientError> {
        self.shared.update(|state| state.request_available(records_max));
        self.shared.next_event(timeout).await
    }

    /// Queues acknowledgements, which are sent as soon as possible. Only the first one for a
    /// delivery counts.
    ///
    /// A failure is reported as [`ShareEvent::Unconfirmed`], or by [`Self::close`].
    pub fn acknowledge(&self, deliveries: &[ShareDelivery], outcome: AcknowledgeType) {
        self.shared.update(|state| {
            for delivery in deliveries {
                state.acknowledge(delivery, outcome);
            }
        });
    }

    /// Returns whether an unacknowledged delivery still has its lock. If not, another member may
    /// have acquired the record.
    pub fn is_locked(&self, delivery: &ShareDelivery) -> bool {
        lock(&self.shared.state).is_locked(delivery, Instant::now())
    }

    /// Returns whether the consumer has an assignment, holds no records, and got none in its last
    /// fetch from each leader.
    pub fn is_idle(&self) -> bool {
        lock(&self.shared.state).is_idle()
    }

    /// Returns whether the last poll was [`Self::poll_available`], and every leader has had no
    /// record for it.
    ///
    /// The group may still have records: other members may hold them, or a leader may be loading
    /// the group's state. Only [its offsets](crate::client::Admin::share_group_offsets) show that.
    pub fn is_caught_up(&self) -> bool {
        lock(&self.shared.state).is_caught_up()
    }

    /// Returns an error that currently prevents heartbeats or fetches. The consumer retries
    /// indefinitely.
    pub fn retriable_error(&self) -> Option<ClientError> {
        lock(&self.shared.state).retriable_error().map(ClientError::duplicate)
    }

    /// Sends the pending acknowledgements, releases all other records and leaves the group.
    ///
    /// # Errors
    ///
    /// Fails if an acknowledgement was not confirmed and [`Self::poll`] has not reported that.
    ///
    /// # Cancel safety
    ///
    /// If the call is cancelled, pending acknowledgements may be lost, and their records are then
    /// delivered again.
    pub async fn close(mut self) -> Result<(), ClientError> {
        self.shared.update(State::close);
        // Only the driver ever returns.
        self.tasks.join_next().await;
        self.tasks.shutdown().await;
        member::leave(&self.shared).await;
        lock(&self.shared.state).take_unconfirmed().map_or(Ok(()), Err)
    }
}

impl Shared {
    async fn next_event(&self, timeout: Duration) -> Result<Option<ShareEvent>, ClientError> {
        let next = async {
            loop {
                {
                    let mut state = lock(&self.state);
                    let event = state.next_event()?;
                    if event.is_some() || state.is_caught_up() {
                        return Ok(event);
                    }
                }
                self.wake_caller.notified().await;
            }
        };
        tokio::time::timeout(timeout, next).await.unwrap_or(Ok(None))
    }

    fn update<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let result = change(&mut lock(&self.state));
        self.wake_driver.notify_one();
        result
    }
}
