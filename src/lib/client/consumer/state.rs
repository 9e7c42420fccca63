//! The positions, prefetched records and events that the caller, the fetcher task and the heartbeat
//! task share.
//!
//! One mutex guards them. It is never held across an await.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use tokio::sync::Notify;

use super::epochs::EpochHistory;
use super::fetch_session::FetchParams;
use super::{Event, Fetched, Position};
use crate::client::admin::{Membership, TopicIds};
use crate::client::{ClientError, Cluster, ConsumerConfig, FailedAttempt, lock};
use crate::host::Instant;
use crate::types::{BrokerId, LeaderEpoch, Offset, TopicId, TopicName, TopicPartition, limits};

#[derive(Debug)]
pub(super) struct Shared {
    pub(super) config: ConsumerConfig,
    state: Mutex<State>,
    /// Signals a new event or a fatal error.
    pub(super) wake_caller: Notify,
    /// Signals a changed position or assignment, or free space in the prefetch queue.
    pub(super) wake_fetcher: Notify,
    /// Signals a poll that completed a rebalance event or came after `max.poll.interval.ms`.
    pub(super) polled: Notify,
    /// Signals a change of `State::membership`.
    pub(super) epoch_changed: Notify,
}

#[derive(Debug)]
pub(super) struct State {
    pub(super) partitions: BTreeMap<TopicPartition, PartitionState>,
    queue: VecDeque<Prefetched>,
    queued_bytes: usize,
    events: VecDeque<Event>,
    last_token: u64,
    /// Whether the last poll returned a rebalance event.
    is_handling_rebalance: bool,
    /// The number of rebalance events that are queued, or that the caller has not polled past.
    pending_rebalances: usize,
    /// The partitions of the `Revoked` event that the last poll returned. The next poll removes
    /// them.
    revoked: BTreeSet<TopicPartition>,
    /// Whether the group assigns by topic id (KIP-848). The partitions of a recreated topic may
    /// then belong to another member.
    pub(super) is_assigned_by_id: bool,
    pub(super) includes_control: bool,
    /// The fetch size per partition in merge mode.
    pub(super) merge_fetch_bytes: Option<usize>,
    /// Whether a partition was resumed since the fetcher last planned its fetches.
    pub(super) has_resumed: bool,
    /// In merge mode, whether a resumed partition has had its first response since the last poll.
    pub(super) has_resume_response: bool,
    /// How long a partition may be unreadable before it fails.
    pub(super) retry_timeout: Option<Duration>,
    /// When the oldest fetch in flight was sent, and to whom.
    pub(super) oldest_fetch: Option<(Instant, BrokerId)>,
    /// The failed attempts of the last metadata refresh, if it reached no broker.
    pub(super) unreachable: Option<Vec<FailedAttempt>>,
    /// Since when requests to the coordinator have been failing, and the last error.
    pub(super) coordinator_failure: Option<(Instant, ClientError)>,
    /// The identity that commits use.
    pub(super) membership: Membership,
    pub(super) last_poll: Instant,
    /// When the coordinator may remove the member, unless it responds before. `None` outside the
    /// group.
    pub(super) session_end: Option<Instant>,
    /// The error that stopped the heartbeat task or the client.
    pub(super) fatal: Option<ClientError>,
}

/// An entry of the prefetch queue.
#[derive(Debug)]
struct Prefetched {
    /// The partition's token at the time of the fetch.
    token: u64,
    tp: TopicPartition,
    /// A failure is queued like records, so a caller that stops at it has received all earlier
    /// records.
    result: Result<Fetched, ClientError>,
}

/// The state of one assigned partition.
#[derive(Debug, Default)]
pub(super) struct PartitionState {
    /// Changes with every seek, which invalidates earlier fetches and prefetched records.
    pub(super) token: u64,
    /// Survives a seek, and changes if the partition is removed and assigned again.
    assignment_id: u64,
    /// A position that must be resolved to an offset before fetching can continue.
    pub(super) pending_seek: Option<Position>,
    /// Whether the fetcher is resolving it.
    pub(super) is_resolving: bool,
    /// The number of failed attempts to resolve it.
    pub(super) resolve_failures: u32,
    /// The offset after the records that the caller has received.
    pub(super) position: Option<Offset>,
    /// The epochs of those records. Prefetched records may come from a log that has diverged since.
    pub(super) epochs: EpochHistory,
    pub(super) fetch_offset: Option<Offset>,
    /// The leader epoch of the last prefetched record.
    pub(super) last_epoch: Option<LeaderEpoch>,
    /// The last fetch for which the leader reported a diverging epoch.
    pub(super) last_divergence: Option<FetchParams>,
    /// The last reported end offset. It survives a seek, because a fetch session reports only
    /// changes.
    pub(super) end: Option<Offset>,
    pub(super) paused: bool,
    /// Set from a pause until the first response after the resume.
    pub(super) is_end_stale: bool,
    /// Fetching stops at this offset.
    pub(super) range_end: Option<Offset>,
    pub(super) failed: bool,
    pub(super) backoff_until: Option<Instant>,
    pub(super) missing_since: Option<Instant>,
    /// Since when the partition has been unreadable, and the last error.
    pub(super) fetch_failure: Option<(Instant, ClientError)>,
    id_history: TopicIdHistory,
}

/// The last two ids seen for a topic name, newest first.
#[derive(Clone, Copy, Debug, Default)]
struct TopicIdHistory([Option<TopicId>; 2]);

impl PartitionState {
    /// Records the id from the metadata, and returns whether the topic was recreated. Ignores the
    /// previous id, because a lagging broker may still report it.
    pub(super) fn observe_topic_id(&mut self, id: TopicId) -> bool {
        let TopicIdHistory([last, before]) = &mut self.id_history;
        if [*last, *before].contains(&Some(id)) {
            return false;
        }
        *before = last.replace(id);
        before.is_some()
    }

    /// Returns whether the position is known to belong to a different topic id.
    pub(super) fn has_other_topic_id(&self, id: TopicId) -> bool {
        self.id_history.0[0].is_some_and(|own| own != id)
    }

    pub(super) fn record_failure(&mut self, cause: ClientError) {
        let since = self.fetch_failure.as_ref().map_or_else(Instant::now, |(since, _)| *since);
        self.fetch_failure = Some((since, cause));
    }
}

impl Shared {
    pub(super) fn new(config: ConsumerConfig) -> Shared {
        let state = State {
            partitions: BTreeMap::new(),
            queue: VecDeque::new(),
            queued_bytes: 0,
            events: VecDeque::new(),
            last_token: 0,
            is_handling_rebalance: false,
            pending_rebalances: 0,
            revoked: BTreeSet::new(),
            is_assigned_by_id: false,
            includes_control: false,
            merge_fetch_bytes: None,
            has_resumed: false,
            has_resume_response: false,
            retry_timeout: None,
            oldest_fetch: None,
            unreachable: None,
            coordinator_failure: None,
            membership: Membership::default(),
            last_poll: Instant::now(),
            session_end: None,
            fatal: None,
        };
        Shared {
            config,
            state: Mutex::new(state),
            wake_caller: Notify::new(),
            wake_fetcher: Notify::new(),
            polled: Notify::new(),
            epoch_changed: Notify::new(),
        }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    pub(super) fn membership(&self) -> Membership {
        self.state().membership.clone()
    }

    /// Queues an event and wakes the caller.
    pub(super) fn emit(&self, event: Event) {
        self.state().emit(event);
        self.wake_caller.notify_one();
    }

    /// Starts partitions that the group has assigned at their committed offsets, and tells the
    /// caller.
    pub(super) fn assign(
        &self,
        added: BTreeSet<TopicPartition>,
        topic_ids: &BTreeMap<TopicName, TopicId>,
    ) {
        self.state().assign(added, topic_ids);
        self.wake_caller.notify_one();
    }

    /// Stops fetching a partition, unless it has had a seek since `token`. The caller receives the
    /// error after the prefetched records.
    pub(super) fn fail_partition(&self, tp: &TopicPartition, token: u64, cause: ClientError) {
        let mut state = self.state();
        let Some(assigned) = state.current(tp, token) else { return };
        assigned.failed = true;
        state.queue.push_back(Prefetched { token, tp: tp.clone(), result: Err(cause) });
        drop(state);
        self.wake_caller.notify_one();
    }

    /// Restarts the partitions that failed because their topic was missing, if it has reappeared.
    /// The member has owned them all along, so no rebalance would do this.
    pub(super) fn reassign_recovered(&self, cluster: &Cluster) {
        let mut state = self.state();
        let has_recovered = |(tp, assigned): &(&TopicPartition, &PartitionState)| {
            assigned.failed && assigned.missing_since.is_some() && cluster.partition(tp).is_some()
        };
        let recovered: BTreeSet<TopicPartition> =
            state.partitions.iter().filter(has_recovered).map(|(tp, _)| tp.clone()).collect();
        if recovered.is_empty() {
            return;
        }
        state.assign(recovered, &BTreeMap::new());
        drop(state);
        self.wake_caller.notify_one();
    }

    /// Reports an error that every later poll returns.
    pub(super) fn fail(&self, error: ClientError) {
        self.state().fatal = Some(error);
        self.wake_caller.notify_one();
    }

    pub(super) fn next_event(&self) -> Option<Event> {
        let mut state = self.state();
        let was_full = self.is_full(&state);
        let mut event = state.take_event();
        if event.is_none() {
            event = state.take_prefetched();
        }
        // The fetcher is woken only if it was waiting for space, because each wakeup scans all
        // partitions.
        let has_space = was_full && !self.is_full(&state);
        drop(state);
        if has_space {
            self.wake_fetcher.notify_one();
        }
        event
    }

    /// Returns whether the prefetch queue is too large for another fetch.
    pub(super) fn is_full(&self, state: &State) -> bool {
        state.queued_bytes >= self.config.queued_bytes_max
            || state.merge_fetch_bytes.is_some()
                && state.queued_bytes >= limits::MERGE_PREFETCH_BYTES_MAX
    }

    /// Records a poll, which completes the rebalance event that the previous poll returned.
    pub(super) fn on_poll(&self) {
        let mut state = self.state();
        let was_overdue = self.is_poll_overdue(&state);
        state.last_poll = Instant::now();
        let was_handling = std::mem::take(&mut state.is_handling_rebalance);
        state.pending_rebalances =
            state.pending_rebalances.saturating_sub(usize::from(was_handling));
        // The heartbeat task would remove them too late: this poll could return records whose
        // offsets can no longer be committed.
        let revoked = std::mem::take(&mut state.revoked);
        if !revoked.is_empty() {
            state.remove(&revoked);
        }
        drop(state);
        if was_handling || was_overdue {
            self.polled.notify_waiters();
            self.wake_fetcher.notify_one();
        }
    }

    /// Returns whether the caller has not polled for `max.poll.interval.ms`.
    pub(super) fn is_poll_overdue(&self, state: &State) -> bool {
        state.last_poll.elapsed() > self.config.poll_interval_max
    }

    /// Waits until no poll is overdue.
    pub(super) async fn wait_for_poll(&self) {
        loop {
            let notified = self.polled.notified();
            if !self.is_poll_overdue(&self.state()) {
                return;
            }
            notified.await;
        }
    }

    /// Waits until the caller has polled past every rebalance event.
    pub(super) async fn rebalance_handled(&self) {
        loop {
            let notified = self.polled.notified();
            if self.state().pending_rebalances == 0 {
                return;
            }
            notified.await;
        }
    }
}

impl State {
    /// Replaces the assignment and all positions.
    pub(super) fn replace(&mut self, partitions: &BTreeMap<TopicPartition, Position>) {
        self.partitions.retain(|tp, _| partitions.contains_key(tp));
        for (tp, position) in partitions {
            self.add(tp, *position);
        }
        self.discard_stale();
    }

    /// Assigns a partition, or moves its position.
    pub(super) fn add(&mut self, tp: &TopicPartition, position: Position) {
        self.last_token += 1;
        let offset = position.offset();
        let (end, paused, id_history) = self
            .partitions
            .get(tp)
            .map(|assigned| (assigned.end, assigned.paused, assigned.id_history))
            .unwrap_or_default();
        let assigned = PartitionState {
            token: self.last_token,
            assignment_id: self.assignment_id(tp).unwrap_or(self.last_token),
            pending_seek: offset.is_none().then_some(position),
            position: offset,
            fetch_offset: offset,
            epochs: EpochHistory::starting_at(position),
            last_epoch: EpochHistory::starting_at(position).last(),
            end,
            paused,
            is_end_stale: paused,
            id_history,
            ..PartitionState::default()
        };
        self.partitions.insert(tp.clone(), assigned);
    }

    /// Like [`Self::add`], for a position that belongs to a specific topic id.
    pub(super) fn add_with_topic_id(
        &mut self,
        tp: &TopicPartition,
        position: Position,
        topic: Option<TopicId>,
    ) {
        self.add(tp, position);
        if let Some(assigned) = self.partitions.get_mut(tp) {
            assigned.id_history = TopicIdHistory([topic, None]);
        }
    }

    fn assign(
        &mut self,
        added: BTreeSet<TopicPartition>,
        topic_ids: &BTreeMap<TopicName, TopicId>,
    ) {
        for tp in &added {
            match topic_ids.get(&tp.topic) {
                Some(id) => self.add_with_topic_id(tp, Position::Committed, Some(*id)),
                None => self.add(tp, Position::Committed),
            }
        }
        self.emit(Event::Assigned(added));
    }

    /// Returns a number that stays the same for as long as the partition stays assigned, or `None`
    /// if it is not.
    pub(super) fn assignment_id(&self, tp: &TopicPartition) -> Option<u64> {
        self.partitions.get(tp).map(|assigned| assigned.assignment_id)
    }

    /// Returns the partition's state, unless it has had a seek since `token`.
    pub(super) fn current(
        &mut self,
        tp: &TopicPartition,
        token: u64,
    ) -> Option<&mut PartitionState> {
        self.partitions.get_mut(tp).filter(|assigned| assigned.token == token)
    }

    /// Returns the known topic ids that the caller's positions refer to. For a recreated topic,
    /// that is the old id until the caller has received [`Event::TopicRecreated`].
    pub(super) fn topic_ids<'a>(
        &self,
        tps: impl Iterator<Item = &'a TopicPartition>,
        cluster: &Cluster,
    ) -> TopicIds {
        let id_of = |tp: &TopicPartition| {
            let TopicIdHistory([last, before]) =
                self.partitions.get(tp).map(|assigned| assigned.id_history).unwrap_or_default();
            let is_unreported = self
                .events
                .iter()
                .any(|event| matches!(event, Event::TopicRecreated(tps) if tps.contains(tp)));
            if is_unreported { before } else { last.or_else(|| cluster.topic_id(&tp.topic)) }
        };
        tps.filter_map(|tp| Some((tp.clone(), id_of(tp)?))).collect()
    }

    pub(super) fn remove(&mut self, partitions: &BTreeSet<TopicPartition>) {
        self.partitions.retain(|tp, _| !partitions.contains(tp));
        self.discard_stale();
    }

    /// Records the result of fetching a partition, unless it has had a seek since `token`.
    pub(super) fn on_fetch_result(
        &mut self,
        tp: &TopicPartition,
        token: u64,
        fetch_result: Result<(), ClientError>,
    ) {
        let Some(assigned) = self.current(tp, token) else { return };
        match fetch_result {
            Ok(()) => assigned.fetch_failure = None,
            Err(cause) => assigned.record_failure(cause),
        }
    }

    /// Discards the prefetched records of removed partitions and old positions.
    pub(super) fn discard_stale(&mut self) {
        let partitions = &self.partitions;
        self.queue.retain(|entry| {
            partitions.get(&entry.tp).is_some_and(|assigned| assigned.token == entry.token)
        });
        self.queued_bytes = self
            .queue
            .iter()
            .filter_map(|entry| entry.result.as_ref().ok())
            .map(Fetched::bytes_len)
            .sum();
    }

    pub(super) fn queue(&mut self, token: u64, fetched: Fetched) {
        self.queued_bytes += fetched.bytes_len();
        self.queue.push_back(Prefetched { token, tp: fetched.tp.clone(), result: Ok(fetched) });
    }

    /// Returns whether the caller still has to handle a rebalance event. No positions are resolved
    /// until then.
    pub(super) fn is_rebalancing(&self) -> bool {
        self.pending_rebalances > 0
    }

    /// Returns whether a queued event revokes the partition or reports it lost.
    pub(super) fn is_revocation_pending(&self, tp: &TopicPartition) -> bool {
        self.events.iter().any(
            |event| matches!(event, Event::Revoked(tps) | Event::Lost(tps) if tps.contains(tp)),
        )
    }

    pub(super) fn emit(&mut self, event: Event) {
        if is_rebalance(&event) {
            self.pending_rebalances += 1;
        }
        self.events.push_back(event);
    }

    fn take_event(&mut self) -> Option<Event> {
        let event = self.events.pop_front()?;
        self.is_handling_rebalance |= is_rebalance(&event);
        if let Event::Revoked(tps) = &event {
            self.revoked.extend(tps.iter().cloned());
        }
        Some(event)
    }

    fn take_prefetched(&mut self) -> Option<Event> {
        loop {
            let Prefetched { token, tp, result } = self.queue.pop_front()?;
            self.queued_bytes -= result.as_ref().map_or(0, Fetched::bytes_len);
            let Some(assigned) = self.current(&tp, token) else { continue };
            return Some(match result {
                Ok(fetched) => {
                    assigned.position = Some(fetched.next);
                    assigned.epochs.record(&fetched);
                    Event::Records(fetched)
                }
                Err(error) => Event::Failed { tp, error },
            });
        }
    }
}

fn is_rebalance(event: &Event) -> bool {
    match event {
        Event::Assigned(_) | Event::Revoked(_) | Event::Lost(_) => true,
        Event::Records(_) | Event::TopicRecreated(_) | Event::Failed { .. } => false,
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::types::PartitionIndex;

    impl Shared {
        /// Assigns the fake broker's partition, in the state in which it has failed because its
        /// topic was missing.
        pub(in super::super) fn add_missing_partition(&self) -> TopicPartition {
            let tp = TopicPartition {
                topic: TopicName::new("t").expect("valid"),
                partition: PartitionIndex::new(0).expect("valid"),
            };
            let mut state = self.state();
            state.add(&tp, Position::At(Offset::ZERO));
            let assigned = state.partitions.get_mut(&tp).expect("was added");
            (assigned.failed, assigned.missing_since) = (true, Some(Instant::now()));
            tp
        }
    }

    /// Creates a consumer state with prefetched batches of 10 bytes each.
    fn with_prefetched(batches_count: usize) -> (Shared, TopicPartition) {
        let shared =
            Shared::new(ConsumerConfig { queued_bytes_max: 20, ..ConsumerConfig::default() });
        let tp = TopicPartition {
            topic: TopicName::new("t").expect("valid"),
            partition: PartitionIndex::new(0).expect("valid"),
        };
        shared.state().add(&tp, Position::At(Offset::ZERO));
        let token = shared.state().last_token;
        for _ in 0..batches_count {
            let fetched = Fetched {
                records: Bytes::from_static(&[0; 10]),
                ..Fetched::jump(tp.clone(), Offset::ZERO, Offset::ZERO)
            };
            shared.state().queue(token, fetched);
        }
        (shared, tp)
    }

    #[test]
    fn revoked_partition_delivers_nothing_after_the_next_poll() {
        let (shared, tp) = with_prefetched(2);
        assert!(matches!(shared.next_event(), Some(Event::Records(_))));
        shared.emit(Event::Revoked(BTreeSet::from([tp.clone()])));
        assert!(matches!(shared.next_event(), Some(Event::Revoked(_))));
        assert!(shared.state().partitions.contains_key(&tp), "its position can be committed now");
        shared.on_poll();
        assert!(shared.next_event().is_none());
    }

    #[test]
    fn failure_is_delivered_after_prefetched_records() {
        let (shared, tp) = with_prefetched(2);
        let token = shared.state().last_token;
        shared.fail_partition(&tp, token, ClientError::NoLeader { tp: tp.clone() });
        assert!(matches!(shared.next_event(), Some(Event::Records(_))));
        assert!(matches!(shared.next_event(), Some(Event::Records(_))));
        assert!(matches!(shared.next_event(), Some(Event::Failed { .. })));
        // A seek discards the failure.
        shared.fail_partition(&tp, token, ClientError::NoLeader { tp: tp.clone() });
        shared.state().add(&tp, Position::Earliest);
        assert!(shared.next_event().is_none());
        assert!(!shared.state().partitions[&tp].failed);
    }

    #[tokio::test]
    async fn fetcher_is_woken_when_the_queue_has_space_again() {
        let (shared, _) = with_prefetched(3);
        let mut woken = Vec::new();
        while shared.next_event().is_some() {
            woken.push(
                tokio::time::timeout(Duration::ZERO, shared.wake_fetcher.notified()).await.is_ok(),
            );
        }
        assert_eq!(woken, [false, true, false]);
    }
}
