//! The consumer, which reads partitions that are assigned manually or by a group.
//!
//! The caller, the fetcher task (`fetcher/`) and the heartbeat task (`group/`) communicate
//! through the state in `state.rs`.

mod commit;
mod epochs;
mod fetch_session;
mod fetched;
mod fetcher;
mod group;
mod preferred_replica;
mod rate_limit;
mod resolve;
pub(super) mod share;
mod state;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::task::AbortHandle;

pub use fetched::{
    BatchInfo, ConsumerRecord, Fetched, FetchedBatch, PartitionOffsets, StoredBatch,
};
pub use group::CONSUMER_PROTOCOL;

use super::admin::Membership;
use super::{
    Client, ClientError, Cluster, CommittedOffset, ConsumerConfig, ErrorCode, GroupMetadata,
    Isolation, OffsetSpec,
};
use crate::host::{self, Instant};
use crate::types::{LeaderEpoch, Offset, TopicId, TopicName, TopicPartition, WallMs};
use commit::Commit;
use fetcher::Fetcher;
use group::Subscribed;
use state::Shared;

/// The result of an offset commit for each partition.
pub type CommitResults = Vec<(TopicPartition, Result<(), ClientError>)>;

/// The position from which to read a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Position {
    /// At this offset.
    At(Offset),
    /// At this offset, with the leader epoch of the preceding record. If the log has been truncated
    /// below the offset, the consumer rewinds to the truncation point ([`Fetched::rewound`],
    /// KIP-320).
    AfterEpoch(Offset, LeaderEpoch),
    /// At the log start offset.
    Earliest,
    /// At the end of the log.
    Latest,
    /// At the first record with this timestamp or a later one; at the log end if there is none.
    AtTime(WallMs),
    /// At the group's committed offset. If there is none, `auto.offset.reset` applies.
    Committed,
}

impl Position {
    /// Returns the position for resuming at a saved offset, with the leader epoch of the preceding
    /// record if it is known.
    pub fn resumed(offset: Offset, epoch: Option<LeaderEpoch>) -> Position {
        epoch.map_or(Position::At(offset), |epoch| Position::AfterEpoch(offset, epoch))
    }

    /// Returns the offset, if it is known without a request to a broker.
    pub fn offset(self) -> Option<Offset> {
        match self {
            Position::At(offset) | Position::AfterEpoch(offset, _) => Some(offset),
            Position::Earliest | Position::Latest | Position::AtTime(_) | Position::Committed => {
                None
            }
        }
    }
}

/// An event returned by [`Consumer::poll`].
#[derive(Debug)]
pub enum Event {
    /// Records of one partition. It may be empty if the position advanced only past transaction
    /// markers or aborted records.
    Records(Fetched),
    /// The group assigned these partitions. Fetching starts at [`Position::Committed`] on the next
    /// [`Consumer::poll`]; call [`Consumer::seek`] first to override that. With the consumer
    /// protocol, more may follow until an empty set completes the assignment.
    Assigned(BTreeSet<TopicPartition>),
    /// These partitions will be revoked on the next [`Consumer::poll`], so commit their offsets
    /// now. In a classic group, an [`Event::Assigned`] always follows. It may be empty, or assign
    /// the same partitions again.
    Revoked(BTreeSet<TopicPartition>),
    /// The consumer no longer owns these partitions, and cannot commit offsets for them.
    Lost(BTreeSet<TopicPartition>),
    /// The topic of these partitions was deleted and recreated, and the consumer restarts at their
    /// beginning.
    ///
    /// Discard any saved positions and end offsets. Brokers with OffsetCommit v10 reject commits
    /// made before this event. With the consumer protocol, the group revokes the old partitions and
    /// assigns the new ones instead.
    TopicRecreated(BTreeSet<TopicPartition>),
    /// A partition can no longer be read. This event follows all records fetched from it, and other
    /// partitions continue. If its topic was missing and reappears, a group member receives
    /// [`Event::Assigned`].
    Failed {
        /// The partition.
        tp: TopicPartition,
        /// The cause.
        error: ClientError,
    },
}

/// Reads records from partitions assigned manually ([`Consumer::assign`]) or by a consumer group
/// ([`Consumer::subscribe`]).
///
/// A background task prefetches records. Offsets are never committed automatically: call
/// [`Consumer::commit`]. Dropping the consumer stops fetching, but only [`Consumer::close`] leaves
/// the group immediately.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
///
/// # use klog::broker::{Server, ServerConfig};
/// use klog::client::{Client, ClientConfig, CommittedOffset, Consumer, Event};
/// use klog::types::TopicName;
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let directory = tempfile::tempdir()?;
/// # let config = ServerConfig {
/// #     listen: "127.0.0.1:0".to_owned(),
/// #     data: directory.path().join("data"),
/// #     ..ServerConfig::default()
/// # };
/// # let server = Server::start(config).await?;
/// let mut config = ClientConfig::new(&server.address().to_string());
/// config.set("group.id", "billing")?;
/// let client = Client::connect(config).await?;
/// # let new_topic = klog::client::NewTopic {
/// #     name: "orders".to_owned(),
/// #     partitions: Some(1),
/// #     ..Default::default()
/// # };
/// # client.admin().create_topics(&[new_topic], false).await?.remove(0).1?;
/// # client.wait_for_topic(&TopicName::new("orders")?, 1).await?;
/// # let producer = klog::client::Producer::new(&client, |_| {});
/// # let mut writer = producer.topic(&TopicName::new("orders")?).await?;
/// # let record =
/// #     klog::client::NewRecord { value: Some("hello".as_bytes()), ..Default::default() };
/// # writer.send(&record).await?;
/// # producer.close().await?;
/// let mut consumer = Consumer::new(&client);
/// consumer.subscribe(&[TopicName::new("orders")?]).await?;
///
/// let mut values = Vec::new();
/// while values.is_empty() {
///     match consumer.poll(Duration::from_secs(60)).await?.ok_or("timed out")? {
///         Event::Records(fetched) => {
///             for batch in fetched.batches() {
///                 for record in batch?.records() {
///                     let value = record?.value.unwrap_or_default();
///                     values.push(String::from_utf8_lossy(value).into_owned());
///                 }
///             }
///             let offset = CommittedOffset::at(fetched.next_offset());
///             consumer.commit(&[(fetched.tp().clone(), offset)]).await?;
///         }
///         Event::Failed { error, .. } => return Err(error.into()),
///         _ => {}
///     }
/// }
/// assert_eq!(values, ["hello"]);
///
/// consumer.close().await?;
/// # server.stop().await?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct Consumer {
    client: Client,
    shared: Arc<Shared>,
    fetcher: AbortHandle,
    group: Option<AbortHandle>,
}

impl Consumer {
    /// Creates a consumer with the client's [`ConsumerConfig`](super::ConsumerConfig) and no
    /// partitions. Must be called within a Tokio runtime.
    pub fn new(client: &Client) -> Consumer {
        Consumer::with_isolation(client, client.config().consumer.isolation)
    }

    /// Like [`Consumer::new`], but ignores the client's `isolation.level`. Use it to read klog's
    /// own state.
    pub(crate) fn with_isolation(client: &Client, isolation: Isolation) -> Consumer {
        let shared =
            Arc::new(Shared::new(ConsumerConfig { isolation, ..client.config().consumer.clone() }));
        let fetcher = host::spawn(Fetcher::new(client.clone(), Arc::clone(&shared)).run().boxed())
            .abort_handle();
        Consumer { client: client.clone(), shared, fetcher, group: None }
    }

    /// Sets how long a partition may be unreadable before it fails with [`Event::Failed`]. The
    /// limit is capped at 5 s while no broker is reachable. The default, `None`, retries
    /// indefinitely.
    pub fn set_retry_timeout(&mut self, limit: Option<Duration>) {
        self.shared.state().retry_timeout = limit;
    }

    /// Returns the error if the last metadata refresh reached no broker. The consumer keeps
    /// retrying.
    pub fn unreachable(&self) -> Option<ClientError> {
        self.shared.state().unreachable.clone().map(|tried| ClientError::NoBroker { tried })
    }

    /// Returns an error if a fetch has had no response for `margin` beyond `fetch.max.wait.ms`.
    #[cfg(feature = "console")]
    pub(crate) fn unanswered_fetch(&self, margin: Duration) -> Option<ClientError> {
        let (sent_at, broker) = self.shared.state().oldest_fetch?;
        let after = self.shared.config.fetch_wait_max + margin;
        let what = format!("Fetch from broker {broker}");
        (sent_at.elapsed() >= after).then_some(ClientError::Timeout {
            what,
            after,
            setting: "no response",
        })
    }

    /// Returns which records the consumer sees.
    #[cfg(feature = "console")]
    pub(crate) fn isolation(&self) -> Isolation {
        self.shared.config.isolation
    }

    /// Returns how long requests to the group coordinator have been failing, and the last error;
    /// `None` if they are not. The consumer retries indefinitely.
    pub fn coordinator_error(&self) -> Option<(Duration, ClientError)> {
        self.shared
            .state()
            .coordinator_failure
            .as_ref()
            .map(|(since, error)| (since.elapsed(), error.duplicate()))
    }

    /// Returns whether the partition may have existing records still to deliver. Use it to merge
    /// partitions by timestamp (KIP-695).
    ///
    /// It is also true if the leader has not reported an end offset yet, or not since a pause,
    /// unless the partition is unreadable.
    pub fn is_behind(&self, tp: &TopicPartition) -> bool {
        let state = self.shared.state();
        let Some(assigned) = state.partitions.get(tp) else { return false };
        let has_more = assigned.position.zip(assigned.end).map(|(position, end)| position < end);
        has_more == Some(true)
            || assigned.fetch_failure.is_none() && (assigned.is_end_stale || has_more.is_none())
    }

    /// Returns the partition's end offset from the last fetch response, at this consumer's
    /// isolation level. A new leader may report a value that is too low.
    pub fn cached_end_offset(&self, tp: &TopicPartition) -> Option<Offset> {
        self.shared.state().partitions.get(tp)?.end
    }

    /// Returns whether the partition's start position is unresolved, or its last fetch failed. This
    /// is briefly true during a leader change.
    pub fn waits_for_leader(&self, tp: &TopicPartition) -> bool {
        self.shared
            .state()
            .partitions
            .get(tp)
            .is_some_and(|assigned| assigned.position.is_none() || assigned.fetch_failure.is_some())
    }

    /// Returns the error from the last attempt to read the partition, if that attempt failed.
    pub fn fetch_error(&self, tp: &TopicPartition) -> Option<ClientError> {
        Some(self.shared.state().partitions.get(tp)?.fetch_failure.as_ref()?.1.duplicate())
    }

    /// Sets whether transaction markers (control records) are delivered as records.
    pub fn show_control(&mut self, includes: bool) {
        self.shared.state().includes_control = includes;
    }

    /// Tunes fetching for callers that buffer records of every partition and pause those whose
    /// buffer is full.
    ///
    /// Each fetch requests at most `partition_bytes` per partition, or one batch if that is larger,
    /// and prefetching is reduced. While a partition is paused, fetches do not wait at the broker,
    /// so they cannot delay it when it resumes. [`Consumer::poll`] returns early after the first
    /// response for a resumed partition, because [`Consumer::is_behind`] may have changed.
    pub fn enable_merge_mode(&mut self, partition_bytes: usize) {
        self.shared.state().merge_fetch_bytes = Some(partition_bytes);
    }

    /// Restores the configured fetch sizes after [`Consumer::enable_merge_mode`].
    pub fn disable_merge_mode(&mut self) {
        self.shared.state().merge_fetch_bytes = None;
    }

    /// Replaces the assignment with these partitions.
    ///
    /// # Errors
    ///
    /// Fails if a partition does not exist, if its metadata cannot be fetched, or if the consumer
    /// has subscribed.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. The assignment changes only when it completes successfully.
    pub async fn assign(
        &mut self,
        partitions: &[(TopicPartition, Position)],
    ) -> Result<(), ClientError> {
        self.check(partitions.iter().map(|(tp, _)| tp)).await?;
        self.shared.state().replace(&partitions.iter().cloned().collect::<BTreeMap<_, _>>());
        self.shared.wake_fetcher.notify_one();
        Ok(())
    }

    /// Like [`Consumer::assign`], but stops fetching each partition at the end of its range, and
    /// resumes paused partitions.
    ///
    /// Stopping avoids fetches that wait at the log end and delay other partitions. The last fetch
    /// may include records past the range.
    pub async fn assign_ranges(
        &mut self,
        ranges: &BTreeMap<TopicPartition, Range<Offset>>,
    ) -> Result<(), ClientError> {
        self.check(ranges.keys()).await?;
        // The ends are set under the same lock, so that the fetcher cannot pass one before it knows
        // of it.
        let mut state = self.shared.state();
        state.replace(
            &ranges
                .iter()
                .map(|(tp, range)| (tp.clone(), Position::At(range.start)))
                .collect::<BTreeMap<_, _>>(),
        );
        for (assigned, range) in state.partitions.values_mut().zip(ranges.values()) {
            assigned.range_end = Some(range.end);
            assigned.paused = false;
        }
        drop(state);
        self.shared.wake_fetcher.notify_one();
        Ok(())
    }

    /// Adds partitions to the assignment. Those already assigned keep their position. Fails like
    /// [`Consumer::assign`].
    ///
    /// The positions refer to the topic ids in `as_of`. A topic recreated since then causes
    /// [`Event::TopicRecreated`].
    pub async fn assign_more(
        &mut self,
        partitions: &[(TopicPartition, Position)],
        as_of: &Cluster,
    ) -> Result<(), ClientError> {
        self.check(partitions.iter().map(|(tp, _)| tp)).await?;
        let mut state = self.shared.state();
        for (tp, position) in partitions {
            if !state.partitions.contains_key(tp) {
                state.add_with_topic_id(tp, *position, as_of.topic_id(&tp.topic));
            }
        }
        drop(state);
        self.shared.wake_fetcher.notify_one();
        Ok(())
    }

    /// Removes manually assigned partitions, discarding their positions and prefetched records.
    pub fn unassign(&mut self, partitions: &BTreeSet<TopicPartition>) {
        self.shared.state().remove(partitions);
        self.shared.wake_fetcher.notify_one();
    }

    /// Checks that the partitions exist and can be assigned manually.
    async fn check(
        &self,
        partitions: impl Iterator<Item = &TopicPartition>,
    ) -> Result<(), ClientError> {
        if self.group.is_some() {
            return Err(ClientError::Usage(
                "cannot assign partitions manually: the consumer has subscribed as a group member",
            ));
        }
        for tp in partitions {
            // `Client::topic` clones the topic, which would take seconds for thousands of
            // partitions.
            if self
                .client
                .cluster()
                .topics
                .get(&tp.topic)
                .is_some_and(|topic| topic.partition(tp.partition).is_some())
            {
                continue;
            }
            let topic = self.client.topic(&tp.topic, false).await?;
            if topic.partition(tp.partition).is_none() {
                return Err(ClientError::UnknownPartition {
                    tp: tp.clone(),
                    partitions_count: topic.partitions.len(),
                });
            }
        }
        Ok(())
    }

    /// Subscribes to `topics` as a member of the group `group.id`.
    ///
    /// The consumer joins in the background. [`Consumer::poll`] reports its partitions as
    /// [`Event::Assigned`], and any fatal group error.
    ///
    /// # Errors
    ///
    /// Returns [`ClientError::Usage`] if `group.id` is not set, or if the consumer already has a
    /// subscription or an assignment.
    pub async fn subscribe(&mut self, topics: &[TopicName]) -> Result<(), ClientError> {
        self.join(Subscribed::Topics(topics.iter().cloned().collect()))
    }

    /// Like [`Consumer::subscribe`], for all topics whose entire name matches `pattern`, including
    /// those created later.
    pub async fn subscribe_pattern(&mut self, pattern: regex::Regex) -> Result<(), ClientError> {
        self.join(Subscribed::anchored(&pattern)?)
    }

    fn join(&mut self, subscribed: Subscribed) -> Result<(), ClientError> {
        let group = self
            .shared
            .config
            .group_id
            .clone()
            .ok_or(ClientError::Usage("cannot subscribe: group.id is not set"))?;
        if self.group.is_some() || !self.shared.state().partitions.is_empty() {
            return Err(ClientError::Usage(
                "cannot subscribe: the consumer already has a subscription or assigned partitions",
            ));
        }
        self.group =
            Some(group::spawn(self.client.clone(), Arc::clone(&self.shared), group, subscribed));
        Ok(())
    }

    /// Returns the next event, or `None` if there is none within `wait`.
    ///
    /// A group member must poll at least every `max.poll.interval.ms`, or it leaves the group until
    /// the next call. Each call also confirms that the caller has handled the previous rebalance
    /// event.
    ///
    /// # Errors
    ///
    /// Fails if the group membership has ended with an error that is not retriable, such as a
    /// failed authorization. Later calls return the same error. Errors of a single partition are
    /// reported as [`Event::Failed`].
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. If it is cancelled, no event is lost.
    pub async fn poll(&mut self, wait: Duration) -> Result<Option<Event>, ClientError> {
        self.shared.on_poll();
        let until = Instant::now() + wait.min(super::config::DURATION_MAX);
        loop {
            if let Some(event) = self.shared.next_event() {
                return Ok(Some(event));
            }
            if let Some(error) = &self.shared.state().fatal {
                return Err(error.duplicate());
            }
            if std::mem::take(&mut self.shared.state().has_resume_response) {
                return Ok(None);
            }

            // `notify_one` stores a permit, so an event that arrives after the checks above is not
            // missed. A long wait is split up, so that a waiting caller does not exceed
            // `max.poll.interval.ms`.
            let wake_at = until.min(Instant::now() + self.shared.config.poll_interval_max / 2);
            let woken = tokio::time::timeout_at(
                host::to_deadline(wake_at),
                self.shared.wake_caller.notified(),
            )
            .await;
            if woken.is_err() {
                self.shared.on_poll();
                if Instant::now() >= until {
                    return Ok(self.shared.next_event());
                }
            }
        }
    }

    /// Resets the `max.poll.interval.ms` timer during slow processing. Has no effect once the timer
    /// has expired.
    pub fn keep_alive(&self) {
        let mut state = self.shared.state();
        if !self.shared.is_poll_overdue(&state) {
            state.last_poll = Instant::now();
        }
    }

    /// Returns whether the coordinator has confirmed the membership within `session.timeout.ms`.
    ///
    /// If not, other members may already own the partitions. [`Event::Lost`] reports that only once
    /// the coordinator is reachable again.
    #[doc(hidden)]
    pub fn has_session(&self) -> bool {
        self.shared.state().session_end.is_some_and(|end| Instant::now() < end)
    }

    /// Makes [`Self::has_session`] false until the coordinator confirms the membership again.
    #[doc(hidden)]
    pub fn expire_session(&self) {
        self.shared.state().session_end = None;
    }

    /// Returns whether a queued event revokes this partition or reports it lost. If so, its
    /// unprocessed records can be dropped: the next owner resumes from the committed offset.
    pub fn is_revocation_pending(&self, tp: &TopicPartition) -> bool {
        self.shared.state().is_revocation_pending(tp)
    }

    /// Moves the position of an assigned partition, and discards its prefetched records.
    ///
    /// # Errors
    ///
    /// Returns [`ClientError::Usage`] if the partition is not assigned. A position that cannot be
    /// resolved causes [`Event::Failed`] later.
    pub fn seek(&mut self, tp: &TopicPartition, position: Position) -> Result<(), ClientError> {
        let mut state = self.shared.state();
        if !state.partitions.contains_key(tp) {
            return Err(ClientError::Usage(
                "cannot seek: the partition is not assigned to this consumer",
            ));
        }
        state.add(tp, position);
        state.discard_stale();
        drop(state);
        self.shared.wake_fetcher.notify_one();
        Ok(())
    }

    /// Suspends fetching from a partition. Prefetched records are still delivered.
    pub fn pause(&mut self, tp: &TopicPartition) {
        if let Some(assigned) = self.shared.state().partitions.get_mut(tp) {
            assigned.paused = true;
            assigned.is_end_stale = true;
        }
    }

    /// Resumes fetching from a paused partition.
    pub fn resume(&mut self, tp: &TopicPartition) {
        let mut state = self.shared.state();
        if let Some(assigned) = state.partitions.get_mut(tp)
            && assigned.paused
        {
            assigned.paused = false;
            state.has_resumed = true;
        }
        drop(state);
        self.shared.wake_fetcher.notify_one();
    }

    /// Returns the assigned partitions.
    pub fn assignment(&self) -> BTreeSet<TopicPartition> {
        self.shared.state().partitions.keys().cloned().collect()
    }

    /// Returns the offset after the partition's last [`Event::Records`], or else its start
    /// position; `None` if that is not known yet.
    pub fn position(&self, tp: &TopicPartition) -> Option<Offset> {
        self.shared.state().partitions.get(tp).and_then(|assigned| assigned.position)
    }

    /// Returns the leader epoch of the record before `position`, if it was consumed recently. Use
    /// it for [`CommittedOffset::epoch`].
    pub fn epoch_before(&self, tp: &TopicPartition, position: Offset) -> Option<LeaderEpoch> {
        self.shared.state().partitions.get(tp)?.epochs.before(position)
    }

    /// Returns the id of the topic that the partition's position refers to; `None` if the brokers
    /// do not support topic ids.
    pub fn topic_id(&self, tp: &TopicPartition) -> Option<TopicId> {
        let cluster = self.client.cluster();
        self.shared.state().topic_ids([tp].into_iter(), &cluster).into_values().next()
    }

    /// Fetches the group's committed offsets, omitting partitions that have none. Waits for pending
    /// transactional offset commits.
    ///
    /// # Errors
    ///
    /// Fails if `group.id` is not set, or if the request to the coordinator fails.
    pub async fn committed(
        &self,
        partitions: &[TopicPartition],
    ) -> Result<BTreeMap<TopicPartition, CommittedOffset>, ClientError> {
        self.client.stable_offsets(self.group_id()?, partitions).await
    }

    /// Commits offsets and waits for the coordinator's response. Each offset should be one past the
    /// last processed record.
    ///
    /// # Errors
    ///
    /// Returns the first partition error; other partitions may have been committed. A member that
    /// was removed from the group gets [`ErrorCode::UnknownMemberId`] until it rejoins.
    ///
    /// # Cancel safety
    ///
    /// If the call is cancelled, the offsets may or may not have been committed.
    pub async fn commit(
        &self,
        offsets: &[(TopicPartition, CommittedOffset)],
    ) -> Result<(), ClientError> {
        let results = self.commit_each(offsets).await?;
        for (_, result) in results {
            result?;
        }
        Ok(())
    }

    /// Like [`Consumer::commit`], but returns a result for each partition. The future does not
    /// borrow the consumer, so it can run concurrently with polling.
    ///
    /// If the group takes a partition from this member after the call, its offset is not sent any
    /// more, even if the partition comes back. It then fails with [`ErrorCode::IllegalGeneration`],
    /// or [`ErrorCode::StaleMemberEpoch`] with the consumer protocol. Concurrent commits of one
    /// partition may take effect in any order, so finish or drop one before you start the next.
    pub fn commit_each(
        &self,
        offsets: &[(TopicPartition, CommittedOffset)],
    ) -> impl Future<Output = Result<CommitResults, ClientError>> + Send + use<> {
        Commit::new(&self.client, &self.shared, self.group.is_some(), offsets).send()
    }

    /// Returns the current group membership, for
    /// [`Producer::send_offsets`](super::Producer::send_offsets). Fails if `group.id` is not set,
    /// or if the consumer has subscribed but is not currently a member.
    pub fn group_metadata(&self) -> Result<GroupMetadata, ClientError> {
        let membership =
            commit_identity(&self.shared, &self.shared.membership(), self.group.is_some())?;
        Ok(GroupMetadata { group: self.group_id()?.to_owned(), membership })
    }

    /// Fetches the partitions' end offsets: the last stable offset with `read_committed`, otherwise
    /// the high watermark.
    pub async fn end_offsets(
        &self,
        partitions: &[TopicPartition],
    ) -> Result<BTreeMap<TopicPartition, Offset>, ClientError> {
        let request: Vec<(TopicPartition, OffsetSpec)> =
            partitions.iter().map(|tp| (tp.clone(), OffsetSpec::Latest)).collect();
        let results =
            self.client.admin().list_offsets(&request, self.shared.config.isolation).await?;
        results
            .into_iter()
            .map(|(tp, listed)| Ok((tp, listed?.offset.unwrap_or_default())))
            .collect()
    }

    fn group_id(&self) -> Result<&str, ClientError> {
        group_id(&self.shared)
    }

    /// Returns the client that this consumer uses.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Leaves the group and stops the consumer. Does not commit offsets.
    ///
    /// # Errors
    ///
    /// Fails if the coordinator does not respond within 3 s. The group may then keep the member
    /// until its session times out.
    ///
    /// # Cancel safety
    ///
    /// Cancelling the call has the same effect as dropping the consumer.
    pub async fn close(mut self) -> Result<(), ClientError> {
        let Some(task) = self.group.take() else { return Ok(()) };
        task.abort();
        group::leave(&self.client, &self.shared, self.group_id()?, "the consumer is closed").await
    }
}

fn group_id(shared: &Shared) -> Result<&str, ClientError> {
    shared
        .config
        .group_id
        .as_deref()
        .ok_or(ClientError::Usage("cannot use committed offsets: group.id is not set"))
}

/// Returns the identity for a commit. A subscribed consumer that is currently not a member must not
/// commit anonymously: a temporarily empty group would accept that, and overwrite the offsets of a
/// member that has read further.
fn commit_identity(
    shared: &Shared,
    membership: &Membership,
    is_subscribed: bool,
) -> Result<Membership, ClientError> {
    if is_subscribed && membership.generation.is_none() {
        return Err(ClientError::broker(
            format!("group '{}'", group_id(shared)?),
            ErrorCode::UnknownMemberId,
            None,
        ));
    }
    Ok(membership.clone())
}

/// Converts a duration for a request field, saturating.
fn millis(duration: Duration) -> i32 {
    i32::try_from(duration.as_millis()).unwrap_or(i32::MAX)
}

impl Drop for Consumer {
    fn drop(&mut self) {
        self.fetcher.abort();
        if let Some(task) = &self.group {
            task.abort();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::ClientConfig;
    use crate::types::PartitionIndex;

    #[tokio::test]
    async fn subscribed_consumer_cannot_commit_outside_the_group() {
        let mut config = ClientConfig::new("h:1");
        config.consumer.group_id = Some("g".to_owned());
        let mut consumer = Consumer::new(&Client::new(config));
        assert!(consumer.group_metadata().is_ok(), "a consumer without a subscription may commit");
        let topic = TopicName::new("t").expect("valid");
        consumer.subscribe(std::slice::from_ref(&topic)).await.expect("joins");
        let code = |error: ClientError| error.code();
        assert_eq!(consumer.group_metadata().map_err(code), Err(Some(ErrorCode::UnknownMemberId)));
        let tp = TopicPartition { topic, partition: PartitionIndex::new(0).expect("valid") };
        let committed = consumer.commit(&[(tp, CommittedOffset::at(Offset::ZERO))]).await;
        assert_eq!(committed.map_err(code), Err(Some(ErrorCode::UnknownMemberId)));
    }

    #[tokio::test]
    async fn partition_waits_for_a_leader_until_it_is_fetched() {
        let consumer = Consumer::new(&Client::new(ClientConfig::new("h:1")));
        let tp = TopicPartition {
            topic: TopicName::new("t").expect("valid"),
            partition: PartitionIndex::new(0).expect("valid"),
        };
        assert!(!consumer.waits_for_leader(&tp), "the partition is not assigned");
        for (position, failure, waits) in [
            (Position::Earliest, None, true),
            (Position::At(Offset::ZERO), None, false),
            (Position::At(Offset::ZERO), Some(ClientError::NoLeader { tp: tp.clone() }), true),
        ] {
            let mut state = consumer.shared.state();
            state.add(&tp, position);
            failure.into_iter().for_each(|cause| {
                state
                    .partitions
                    .values_mut()
                    .for_each(|assigned| assigned.record_failure(cause.duplicate()))
            });
            drop(state);
            assert_eq!(consumer.waits_for_leader(&tp), waits, "{position:?}");
        }
    }

    #[tokio::test]
    async fn partition_with_unread_records_is_behind_without_a_leader() {
        let consumer = Consumer::new(&Client::new(ClientConfig::new("h:1")));
        let tp = TopicPartition {
            topic: TopicName::new("t").expect("valid"),
            partition: PartitionIndex::new(0).expect("valid"),
        };
        for (end, is_behind) in [(None, false), (Offset::new(0), false), (Offset::new(1), true)] {
            let mut state = consumer.shared.state();
            state.add(&tp, Position::At(Offset::ZERO));
            for assigned in state.partitions.values_mut() {
                assigned.end = end;
                assigned.record_failure(ClientError::NoLeader { tp: tp.clone() });
            }
            drop(state);
            assert_eq!(consumer.is_behind(&tp), is_behind, "{end:?}");
        }
    }
}
