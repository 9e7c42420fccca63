//! Runs a group coordinator's state machine: feeds it events, appends the records that it produces,
//! and delivers its replies.

use std::collections::VecDeque;
use std::sync::Arc;

use tokio::time::Instant;

use crate::broker::coordinator::group::{
    AppendFailure, AppendId, ClusterView, Effect, Event, GroupError, Groups, JoinRejection, Now,
    Record, Reply, Ticket,
};
use crate::broker::coordinator::share::ShareGroups;
use crate::broker::drivers::coordinators::{
    AppendStatus, CommitError, Coordinator, CoordinatorLog, CoordinatorRuntime, CoordinatorService,
    Coordinators, State, encode_batch,
};
use crate::broker::error::Unavailable;
use crate::broker::log::{AppendError, EndTxn, TxnProof, ValidBatch};
use crate::broker::storage::OFFSETS_TOPIC;
use crate::broker::storage::partition::{WriteError, Written};
use crate::broker::telemetry::changes::log_rebalances;
use crate::broker::telemetry::incidents::Incident;
#[cfg(test)]
use crate::host::simulated::probes::PlantedBug;
use crate::protocol::records::ProducerStamp;
use crate::types::{Clock as _, Tick};

use super::{GroupService, group_config, replay};

/// The state of all groups in one partition of `__consumer_offsets`.
pub struct Core {
    pub(super) groups: Groups,
    pub(super) share: ShareGroups,
    /// The latest append of share group records, until it is known to be committed.
    pub(super) last_share_append: Option<Arc<Written>>,
    /// The cluster view that `groups` last received.
    cluster: Arc<ClusterView>,
    /// When the log was loaded. No earlier coordinator can have known a topic that was created
    /// after this.
    loaded_at: Instant,
    /// Whether the offsets of deleted topics have been removed.
    is_swept: bool,
    clock: SessionClock,
}

/// A longer gap between two readings of a [`SessionClock`] means that the process was paused.
const READ_GAP_MS_MAX: u64 = super::DISCONNECT_CHECK_MS + 2_000;

/// The clock for member sessions. It stops while the node is isolated or paused, because no
/// heartbeat can arrive then. Members keep their remaining session time, much as they get a full
/// session after a restart.
#[derive(Default)]
struct SessionClock {
    read_at: Tick,
    is_stopped: bool,
    /// How far it is behind the node's clock.
    stopped_ms: u64,
}

impl SessionClock {
    /// Returns the clock's time. The interval since the last reading counts only if the clock was
    /// running at both ends and the process was not paused.
    fn read(&mut self, now: Tick, is_running: bool) -> Tick {
        let passed_ms = now.ms_since(self.read_at);
        if self.is_stopped || !is_running || passed_ms > READ_GAP_MS_MAX {
            self.stopped_ms += passed_ms;
        }
        self.read_at = now;
        self.is_stopped = !is_running;
        Tick::from_ms(now.as_ms().saturating_sub(self.stopped_ms))
    }

    /// Converts a time on this clock to the node's clock. Returns `None` while this clock is
    /// stopped.
    fn to_node_time(&self, time: Tick) -> Option<Tick> {
        (!self.is_stopped).then(|| time.plus_ms(self.stopped_ms))
    }
}

/// The transaction that a request belongs to.
#[derive(Clone, Copy)]
pub(super) enum TxnContext {
    /// The request is not transactional.
    None,
    /// A transactional offset commit, with its producer and the proof that the transaction includes
    /// this partition.
    Transaction(ProducerStamp, TxnProof),
    /// A transaction marker.
    End(EndTxn),
}

/// Whether to look for offsets of deleted topics even if that has been done before.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Sweep {
    IfNeeded,
    Always,
}

impl CoordinatorService for GroupService {
    const TOPIC: &'static str = OFFSETS_TOPIC;
    type Core = Core;
    type Reply = Reply;
    type FollowUp = ();

    fn runtime(&self) -> &CoordinatorRuntime {
        &self.runtime
    }

    fn coordinators(&self) -> &Coordinators<GroupService> {
        &self.groups.coordinators
    }

    fn load(&self, log: &CoordinatorLog) -> Option<(Core, ())> {
        let (mut groups, mut share) = replay::load_groups(
            log,
            self,
            Arc::new(group_config(&self.runtime.metadata.config())),
        )?;
        let mut effects = Vec::new();
        let now = self.now();
        groups.replayed(now, self.groups.view.current(self), &mut effects);
        assert!(effects.is_empty(), "a replay has no effects");
        share.replayed(now.tick);
        let clock = SessionClock { read_at: now.tick, ..SessionClock::default() };
        Some((
            Core {
                groups,
                share,
                last_share_append: None,
                cluster: Arc::default(),
                loaded_at: Instant::now(),
                is_swept: false,
                clock,
            },
            (),
        ))
    }

    fn after_load(_: &Arc<Coordinator<GroupService>>, _: &Arc<GroupService>, (): ()) {}

    fn next_deadline(core: &Core) -> Option<Tick> {
        core.clock.to_node_time(
            core.groups.next_deadline().into_iter().chain(core.share.next_deadline()).min()?,
        )
    }
}

impl Coordinator<GroupService> {
    /// Submits a request and waits for its reply.
    pub(super) async fn submit(
        self: &Arc<Self>,
        service: &Arc<GroupService>,
        txn: TxnContext,
        event: impl FnOnce(Ticket) -> Event,
    ) -> Result<Reply, Unavailable> {
        self.loaded().await?;
        let receiver = {
            let mut state = self.lock()?;
            let ticket = state.next_ticket();
            let event = event(ticket);
            if let Some(rejection) = id_conflict(&state.core, &event) {
                return Ok(rejection);
            }
            if let Some(reply) = self.run_steps(service, &mut state, event, Some((ticket, txn))) {
                return Ok(reply);
            }
            state.wait(ticket)
        };
        // Retiring a coordinator drops the senders. The clients then look for the new coordinator.
        receiver.await.map_err(|_| Unavailable::NotCoordinator)
    }

    /// Applies an event that has no reply.
    pub(super) fn drive(self: &Arc<Self>, service: &Arc<GroupService>, event: Event) {
        if let Ok(mut state) = self.lock() {
            self.run_steps(service, &mut state, event, None);
        }
    }

    /// Stops or restarts the session clock if the node's isolation has changed.
    pub(super) fn update_clock(&self, service: &GroupService) {
        if let Ok(mut state) = self.lock() {
            self.advance_clock(service, &mut state.core);
        }
    }

    /// Advances the coordinator's clock, and returns its time. While the coordinator is not active,
    /// this also makes a sweep due.
    pub(super) fn advance_clock(&self, service: &GroupService, core: &mut Core) -> Now {
        let now = service.now();
        let is_active = self.log.is_active();
        // Topics may be deleted during the isolation.
        core.is_swept &= is_active;
        Now { tick: core.clock.read(now.tick, is_active), ..now }
    }

    /// Reports the pending requests whose clients have disconnected to the state machine.
    pub(super) fn check_disconnected(self: &Arc<Self>, service: &Arc<GroupService>) {
        let Ok(mut state) = self.lock() else { return };
        let tickets = state.take_disconnected();
        drop(state);
        if !tickets.is_empty() {
            self.drive(service, Event::Disconnected(tickets));
        }
    }

    /// Removes the offsets of topics that no longer exist. They were deleted while there was no
    /// coordinator, or the tombstones were lost.
    pub(super) fn sweep(self: &Arc<Self>, service: &Arc<GroupService>, sweep: Sweep) {
        let Ok(mut state) = self.lock() else { return };
        // Until the metadata is at least as new as the load, an unknown topic may be a new one.
        if (sweep == Sweep::Always || !state.core.is_swept)
            && self.log.is_active()
            && service.controller.knows_all_before(state.core.loaded_at)
        {
            state.core.is_swept = true;
            // Use the partition table, as commits do, because it is ahead of the image.
            let table = service.runtime.partitions.table();
            self.delete_share_topics(service, &mut state.core, &|id| {
                table.topic_by_id(id).is_none()
            });
            let gone = state
                .core
                .groups
                .topics_committed()
                .into_iter()
                .filter(|(_, id)| table.topic_by_id(*id).is_none());
            let gone: Vec<_> = gone.map(|(topic, id)| (topic.clone(), id)).collect();
            if !gone.is_empty() {
                self.run_steps(service, &mut state, Event::TopicsGone(gone), None);
            }
        }
    }

    /// Applies an event and all events that follow from it immediately. Returns the reply to
    /// `request`, if there is one already.
    fn run_steps(
        self: &Arc<Self>,
        service: &Arc<GroupService>,
        state: &mut State<GroupService>,
        event: Event,
        request: Option<(Ticket, TxnContext)>,
    ) -> Option<Reply> {
        let (request, txn) = request.unzip();
        let txn = txn.unwrap_or(TxnContext::None);
        let mut events = VecDeque::from([event]);
        let mut effects = Vec::new();
        let mut own_reply = None;

        if events.front().is_some_and(|event| state.core.groups.needs_cluster(event)) {
            let cluster = service.groups.view.current(service);
            if !Arc::ptr_eq(&cluster, &state.core.cluster) {
                state.core.cluster = cluster.clone();
                events.push_front(Event::Cluster(cluster));
            }
        }

        let now = self.advance_clock(service, &mut state.core);
        while let Some(event) = events.pop_front() {
            state.core.groups.step(now, event, &mut effects);
            for effect in effects.drain(..) {
                match effect {
                    Effect::Append(id, records) => {
                        let node = service.runtime.metadata.node_id();
                        log_rebalances(node, &records, &state.core.groups);
                        let outcome = self.append(service, id, &records, TxnContext::None);
                        events.extend(outcome);
                    }
                    Effect::AppendInTransaction(id, records) => {
                        let outcome = self.append(service, id, &records, txn);
                        events.extend(outcome);
                    }
                    Effect::AppendMarker(id) => {
                        let outcome = self.append_marker(service, id, txn);
                        events.extend(outcome);
                    }
                    Effect::Reply(ticket, reply) if Some(ticket) == request => {
                        own_reply = Some(reply)
                    }
                    Effect::Reply(ticket, reply) => state.reply(ticket, reply),
                    Effect::Expelled(group, member, why) => {
                        service.runtime.partitions.notices().log_incident(
                            &Incident::MemberRemoved { group, member: member.to_string(), why },
                        );
                    }
                }
            }
        }
        service.coordinators().schedule(GroupService::next_deadline(&state.core));
        own_reply
    }

    /// Appends records under the coordinator's lock, which keeps them in step order. Returns the
    /// outcome if it is known immediately.
    fn append(
        self: &Arc<Self>,
        service: &Arc<GroupService>,
        id: AppendId,
        records: &[Record],
        txn: TxnContext,
    ) -> Option<Event> {
        let (producer, proof) = match txn {
            TxnContext::Transaction(producer, proof) => (Some(producer), Some(proof)),
            TxnContext::None | TxnContext::End(_) => (None, None),
        };
        let Some(mut batch) = encode_batch(
            records.iter().map(Record::encode),
            service.runtime.clock.wall(),
            producer,
        ) else {
            return Some(Event::Rejected(id, AppendFailure::TooLarge));
        };
        batch.proof = proof.unwrap_or(batch.proof);
        self.append_batch(service, id, &batch)
    }

    fn append_marker(
        self: &Arc<Self>,
        service: &Arc<GroupService>,
        id: AppendId,
        txn: TxnContext,
    ) -> Option<Event> {
        let TxnContext::End(end) = txn else {
            unreachable!("only the end of a transaction appends a marker")
        };
        self.append_batch(service, id, &ValidBatch::marker(&end, service.runtime.clock.wall()))
    }

    fn append_batch(
        self: &Arc<Self>,
        service: &Arc<GroupService>,
        id: AppendId,
        batch: &ValidBatch,
    ) -> Option<Event> {
        match self.log.append(&service.runtime, batch) {
            Ok(AppendStatus::Committed) => Some(Event::Committed(id)),
            #[cfg(test)]
            Ok(_) if PlantedBug::CommitConfirmedEarly.is_planted() => Some(Event::Committed(id)),
            Ok(AppendStatus::Pending(written)) => {
                service.runtime.tasks.spawn(self.clone().finish(service.clone(), id, written));
                None
            }
            Err(error) => Some(Event::Rejected(id, failure(&error))),
        }
    }

    async fn finish(self: Arc<Self>, service: Arc<GroupService>, id: AppendId, written: Written) {
        let on_late = |why| self.drive(&service, Event::Late(id, commit_failure(why)));
        let is_committed = self.log.wait_for_outcome(&service.runtime, written, on_late).await;
        let event = if is_committed {
            Event::Committed(id)
        } else {
            Event::Rejected(id, AppendFailure::NotLeader)
        };
        self.drive(&service, event);
    }
}

fn failure(error: &WriteError) -> AppendFailure {
    match error {
        WriteError::Append(
            AppendError::OldProducerEpoch { .. } | AppendError::MarkerTooLate { .. },
        ) => AppendFailure::OldProducer,
        WriteError::Append(AppendError::OldCoordinatorEpoch { .. }) => {
            AppendFailure::OldCoordinator
        }
        WriteError::Append(AppendError::NoTransaction { .. }) => AppendFailure::NoTransaction,
        other => commit_failure(other.into()),
    }
}

fn commit_failure(why: CommitError) -> AppendFailure {
    match why {
        CommitError::NotLeader => AppendFailure::NotLeader,
        CommitError::NotReplicated => AppendFailure::NotReplicated,
        CommitError::Storage => AppendFailure::Storage,
    }
}

/// Returns the error reply for an event that would create a consumer group with the id of a share
/// group.
fn id_conflict(core: &Core, event: &Event) -> Option<Reply> {
    // Both kinds can exist if a broker without share groups was the coordinator in between.
    let is_taken = |id: &str| core.share.get(id).is_some() && !core.groups.contains(id);
    match event {
        Event::Join(_, join) if is_taken(&join.group) => Some(Reply::Join(Err(JoinRejection {
            member: join.member.clone(),
            error: GroupError::InconsistentProtocol,
        }))),
        Event::ConsumerHeartbeat(_, beat) if is_taken(&beat.group) => {
            Some(Reply::ConsumerHeartbeat(Err(GroupError::GroupNotFound)))
        }
        Event::StreamsHeartbeat(_, beat) if is_taken(&beat.request.group_id) => {
            Some(Reply::StreamsHeartbeat(Err(GroupError::OtherGroupType)))
        }
        Event::Commit(_, commit) if is_taken(&commit.sender.group) => {
            Some(Reply::Commit(Err(GroupError::GroupNotFound)))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sessions_do_not_expire_during_isolation_or_a_pause() {
        let mut clock = SessionClock::default();
        let readings =
            [(1_000, true), (3_000, false), (60_000, false), (64_000, true), (65_000, true)];
        let read = readings.map(|(ms, is_running)| {
            (
                clock.read(Tick::from_ms(ms), is_running).as_ms(),
                clock.to_node_time(Tick::from_ms(10_000)).map(Tick::as_ms),
            )
        });
        assert_eq!(
            read,
            [
                (1_000, Some(10_000)),
                (1_000, None),
                (1_000, None),
                (1_000, Some(73_000)),
                (2_000, Some(73_000))
            ]
        );
        assert_eq!(
            clock.read(Tick::from_ms(80_000), true).as_ms(),
            2_000,
            "the process was paused"
        );
    }
}
