//! One simulated replica: the production [`Driver`], plus the request handling that the broker's
//! connections and fetchers do around it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, LazyLock};

use bytes::Bytes;

use super::bug::Bug;
use super::checks::{CommittedRead, LoggedRecord};
use super::groups::{COORDINATOR, GROUP_PARTITION};
use super::node::{Message, NodeContext};
use super::report::{Invariant, Scenario};
use crate::broker::log::{
    CompactJob, Log, LogConfig, ReadError, ReadFrom, RecoveryParams, Shutdown, TxnProof, ValidBatch,
};
use crate::broker::partition::{
    AppendParams, CompactionReport, CompactionTrigger, Driver, FetchResult, FetcherAction,
    FetchingFollower, Isolation, IsrProposal, LeaderCompaction, LeaderFetchResult, Observer,
    PartitionReadError, ReadParams, ReadPhase, Reader, StorageEvent, Written,
};
use crate::broker::replica::{
    Acks, Assignment, FollowerFetch, LogOffsets, Outcome, Replica, ReplicaConfig, Ticket,
};
use crate::config::{Layers, Settings, TopicConfig};
use crate::protocol::records::{ControlType, split_batches};
use crate::types::{
    BrokerEpoch, BrokerId, LeaderEpoch, Offset, Tick, TopicId, TopicPartition, WallMs,
};

/// The compacted partition that a producer writes keys and tombstones to.
pub const KEYED_PARTITION: i32 = 4;
/// The timestamp of all records, and the wall-clock time of everything but compaction.
const WALL: WallMs = WallMs(1);
/// `replica.fetch.wait.max.ms`.
const FETCH_WAIT_MS: u64 = 80;
const FETCH_TIMEOUT_MS: u64 = 300;
const FETCH_BACKOFF_MS: u64 = 50;
const PRODUCE_TIMEOUT_MS: u64 = 400;

/// A follower's request.
#[derive(Clone, Copy, Debug)]
pub struct FetchRequest {
    position: FollowerFetch,
    follower: BrokerId,
    broker_epoch: BrokerEpoch,
    log_start: Offset,
    compaction: CompactionReport,
    /// Requests the log start and end offsets instead of records.
    is_list_offsets: bool,
}

/// The leader's response: an owned `LeaderFetchResult`.
#[derive(Clone, Debug)]
pub enum FetchResponse {
    Records {
        batches: Bytes,
        high_watermark: Offset,
        log_start: Offset,
        compaction: Option<LeaderCompaction>,
    },
    Other(LeaderFetchResult<'static>),
}

/// The sender of a batch, and how to append it.
#[derive(Clone, Copy, Debug)]
pub struct ProduceRequest {
    pub client: i32,
    pub call: u64,
    pub params: AppendParams,
}

/// Collects the driver's output for `SimPartition::process_output`.
#[derive(Default)]
pub struct Output {
    wakes_followers: bool,
    has_truncated: bool,
    was_stale: bool,
    completed: Vec<(Ticket, Outcome)>,
    proposals: Vec<IsrProposal>,
}

impl Observer for Output {
    // Simulated consumers poll, and simulated followers have no fetch sessions.
    fn wake_consumers(&mut self) {}
    fn mark_changed_for_followers(&mut self) {}

    fn wake_followers(&mut self) {
        self.wakes_followers = true;
    }

    fn complete(&mut self, ticket: Ticket, outcome: Outcome) {
        self.completed.push((ticket, outcome));
    }

    fn propose_isr(&mut self, proposal: IsrProposal) {
        self.proposals.push(proposal);
    }

    fn report(&mut self, tp: &TopicPartition, event: StorageEvent<'_>) {
        assert!(
            matches!(
                event,
                StorageEvent::Truncated { .. }
                    | StorageEvent::Stale { .. }
                    | StorageEvent::TailCopied { copy: Ok(_), .. }
            ),
            "{tp}: {event:?} without a storage fault"
        );
        self.has_truncated = true;
        self.was_stale |= matches!(event, StorageEvent::Stale { .. });
    }

    fn is_clock_trusted(&self) -> bool {
        true
    }
}

/// The location and checkpointed state of a replica's log.
pub struct OpenParams<'a> {
    pub node_dir: &'a Path,
    pub index: i32,
    pub topic: TopicId,
    pub shutdown: Shutdown,
    pub high_watermark: Offset,
    pub expires_tombstones: bool,
    pub bug: Option<Bug>,
}

/// One replica on one simulated node.
pub struct SimPartition {
    me: BrokerId,
    index: i32,
    driver: Driver<Output>,
    /// The driver was called since the last [`SimPartition::process_output`].
    pub has_output: bool,
    /// The checkers have read the log up to this offset.
    checked: Offset,
    is_isolated: bool,
    /// Appends whose responses wait for the coalesced write.
    coalesced: Vec<(ProduceRequest, Written)>,
    /// Appends whose responses wait for replication.
    replicating: BTreeMap<Ticket, (ProduceRequest, Written)>,
    last_ticket: u64,
    /// Follower fetches that wait for records, with their deadlines.
    delayed_fetches: Vec<(FetchRequest, u64)>,
    /// When this follower sends its next fetch: after a response, a backoff or a timeout.
    fetch_at: u64,
    /// Planned but not yet run, so that appends and truncations can come in between.
    compaction: Option<CompactJob>,
    /// For [`Bug::DedupeNotRebuilt`]: the producers that have written here, by leader epoch.
    seen_producers: BTreeSet<(LeaderEpoch, i64)>,
}

impl SimPartition {
    pub fn open(
        params: OpenParams<'_>,
        me: BrokerId,
        tick: Tick,
        assignment: Assignment,
        rules: ReplicaConfig,
    ) -> SimPartition {
        let OpenParams {
            node_dir,
            index,
            topic,
            shutdown,
            high_watermark,
            expires_tombstones,
            bug,
        } = params;
        let tp = super::transactions::partition(index);
        let config = log_config(index, expires_tombstones);
        let open_as = RecoveryParams { is_replicated: true, ..RecoveryParams::after(shutdown) };
        let log = Log::open(node_dir.join(dir_name(index)), tp, topic, config, open_as, WALL)
            .expect("recovery succeeds");
        let mut replica = Replica::new(
            me,
            tick,
            assignment,
            rules,
            LogOffsets { start: log.start(), high_watermark, end: log.end(), synced_end: None },
        );
        replica.joins_early = bug == Some(Bug::EpochStartIgnored);
        SimPartition {
            me,
            index,
            driver: Driver::new(log, replica, Output::default()),
            has_output: true,
            checked: Offset::ZERO,
            is_isolated: false,
            coalesced: Vec::new(),
            replicating: BTreeMap::new(),
            last_ticket: 0,
            delayed_fetches: Vec::new(),
            fetch_at: 0,
            compaction: None,
            seen_producers: BTreeSet::new(),
        }
    }

    pub fn log(&self) -> &Log {
        self.driver.log().expect("simulated partitions stay online")
    }

    /// Whether a coordinator's replay would get through the log without meeting damage.
    pub fn is_readable(&self) -> bool {
        let log = self.log();
        let mut from = self.log().start();
        while !log.needs_repair()
            && let Ok(Some(slice)) = log.read(from, usize::MAX, log.end(), true)
        {
            let bytes = slice.to_vec().expect("it was verified");
            let last = split_batches(&bytes)
                .flatten()
                .last()
                .and_then(|batch| Offset::new(batch.header().last_offset()));
            from = last.expect("a read returns a batch").next();
        }
        !log.needs_repair()
    }

    pub fn replica(&self) -> &Replica {
        self.driver.replica()
    }

    /// Returns the driver with its buffered appends written, as the broker's partition lock does.
    pub fn driver(&mut self) -> &mut Driver<Output> {
        self.has_output = true;
        self.driver.write_buffered().expect("no storage fault is injected");
        &mut self.driver
    }

    pub fn assign(&mut self, tick: Tick, assignment: Assignment) {
        if assignment.leader_epoch != self.replica().assignment().leader_epoch {
            self.fetch_at = 0;
        }
        self.driver().assign(tick, assignment);
    }

    pub fn set_isolated(&mut self, tick: Tick, is_isolated: bool) {
        if self.is_isolated != is_isolated {
            self.is_isolated = is_isolated;
            self.driver().set_isolated(tick, is_isolated);
        }
    }

    /// Sends the next fetch on a follower. On a leader, ends write coalescing and fires the timers
    /// that are due.
    pub fn poll(&mut self, tick: Tick, broker_epoch: BrokerEpoch, cx: &mut NodeContext<'_>) {
        if self.fetch_at <= cx.now {
            self.send_fetch(broker_epoch, false, cx);
        }
        if !self.coalesced.is_empty() {
            self.end_coalescing(tick, cx);
        }
        while self.delayed_fetches.first().is_some_and(|(_, deadline)| *deadline <= cx.now) {
            let (request, _) = self.delayed_fetches.remove(0);
            self.serve_follower(request, ReadPhase::Again, cx);
        }
        if self.replica().next_deadline().is_some_and(|at| at <= tick) {
            self.driver().handle_timeout(tick);
        }
    }

    /// Appends a batch and returns whether it was accepted. If so, the response follows when its
    /// acks are satisfied.
    pub fn produce(
        &mut self,
        tick: Tick,
        bytes: Bytes,
        request: ProduceRequest,
        cx: &mut NodeContext<'_>,
    ) -> bool {
        let mut batch = ValidBatch::trusted(bytes).expect("clients send valid batches");
        if batch.header.attributes.is_control() {
            // Each transaction has its own epoch, so a late duplicate of a marker cannot end the
            // next transaction.
            batch.proof = TxnProof::RaisedEpoch;
        }
        let may_be_replaced = self.is_isolated
            && self.replica().is_leader()
            && self.replica().assignment().isr.len() != 1;
        cx.checks.cover(Scenario::ProduceToIsolatedLeader, may_be_replaced);
        cx.checks.cover(Scenario::CoalescedAppend, self.log().has_buffered());
        self.has_output = true;
        let Ok((written, _jobs)) = self.driver.append(&batch, request.params, tick, WALL) else {
            return false;
        };
        if cx.bug == Some(Bug::DedupeNotRebuilt) {
            let is_new = self.seen_producers.insert((written.epoch, batch.header.producer_id));
            if is_new && written.appended.duplicate {
                batch.header.producer_id = -1;
                let _ = self.driver.append(&batch, request.params, tick, WALL);
            }
        }
        if may_be_replaced {
            cx.checks.fail(Invariant::SingleLeader, || {
                format!("isolated node {} wrote to partition {}", self.me, self.index)
            });
        }
        cx.checks.check_epoch_leader(self.index, written.epoch, self.me);
        self.coalesced.push((request, written));
        if !request.params.may_buffer {
            self.end_coalescing(tick, cx);
        }
        true
    }

    /// Appends a coordinator's batch with acks=all, unless the coordinator's leader epoch has
    /// ended.
    pub fn produce_as_coordinator(
        &mut self,
        tick: Tick,
        bytes: Bytes,
        epoch: LeaderEpoch,
        call: u64,
        cx: &mut NodeContext<'_>,
    ) -> bool {
        let params = AppendParams { epoch: Some(epoch), acks: Acks::All, may_buffer: false };
        self.produce(tick, bytes, ProduceRequest { client: COORDINATOR, call, params }, cx)
    }

    /// Writes the buffered appends, then responds to each or starts its wait for replication.
    fn end_coalescing(&mut self, tick: Tick, cx: &mut NodeContext<'_>) {
        self.driver();
        for (request, written) in std::mem::take(&mut self.coalesced) {
            if written.must_wait(request.params.acks) {
                self.last_ticket += 1;
                let ticket = Ticket(self.last_ticket);
                self.driver.wait_for_commit(
                    tick,
                    ticket,
                    written.end(),
                    written.epoch,
                    tick.plus_ms(PRODUCE_TIMEOUT_MS),
                );
                self.replicating.insert(ticket, (request, written));
            } else {
                self.respond(request, &written, Outcome::Committed, cx);
            }
        }
    }

    fn respond(
        &self,
        request: ProduceRequest,
        written: &Written,
        outcome: Outcome,
        cx: &mut NodeContext<'_>,
    ) {
        let ProduceRequest { client, call, params } = request;
        let succeeded = outcome == Outcome::Committed;
        if succeeded && params.acks == Acks::All {
            cx.committed.push((self.index, written.end()));
        }
        if client == COORDINATOR {
            cx.completed_appends.push((call, outcome));
        } else if params.acks != Acks::None {
            cx.sends.push((
                client,
                Message::Produced { call, first: succeeded.then_some(written.appended.first) },
            ));
        }
    }

    /// Fails the appends that wait for replication, because the replica is being deleted.
    pub fn close(self, cx: &mut NodeContext<'_>) {
        for (request, written) in self.replicating.values() {
            self.respond(*request, written, Outcome::LeaderChanged, cx);
        }
    }

    /// Serves a consumer's fetch. A consumer below the log start offset resets to it.
    pub fn serve_consumer(&mut self, from: Offset) -> Option<Bytes> {
        let params = fetch_params(from.max(self.log().start()), Reader::Consumer);
        self.driver().fetch(&params).ok().as_ref().map(batches_of)
    }

    /// Reads the whole partition as a `read_committed` consumer does; `None` if this replica serves
    /// no consumers.
    pub fn read_committed(&mut self) -> Option<CommittedRead> {
        let mut from = self.log().start();
        let mut records = Vec::new();
        loop {
            let params = ReadParams {
                isolation: Isolation::Committed,
                any_replica: true,
                ..fetch_params(from, Reader::Consumer)
            };
            let read = self.driver().fetch(&params).ok()?;
            let bytes = batches_of(&read);
            let mut listed = read.aborted.unwrap_or_default();
            let mut aborting = BTreeSet::new();
            if bytes.is_empty() {
                return Some(CommittedRead { end: read.last_stable, records });
            }
            for batch in split_batches(&bytes) {
                let decompressed =
                    batch.expect("batches are complete").decompress(1 << 20).expect("decompresses");
                let header = *decompressed.header();
                for txn in listed.extract_if(.., |txn| txn.first <= header.last_offset()) {
                    aborting.insert(txn.producer_id);
                }
                for record in decompressed.records().map(|record| record.expect("valid")) {
                    if !header.attributes.is_control() && !aborting.contains(&header.producer_id) {
                        records.push((
                            decompressed.offset_of(&record),
                            LoggedRecord::new(&header, &record),
                        ));
                    } else if header.attributes.is_control()
                        && record.key.and_then(ControlType::from_key) == Some(ControlType::Abort)
                    {
                        aborting.remove(&header.producer_id);
                    }
                }
                from = Offset::new(header.last_offset()).expect("stamped").next();
            }
        }
    }

    /// Responds to a follower, or delays a new fetch that finds no records.
    pub fn serve_follower(
        &mut self,
        request: FetchRequest,
        attempt: ReadPhase,
        cx: &mut NodeContext<'_>,
    ) {
        let FetchRequest {
            position,
            follower: id,
            broker_epoch,
            log_start,
            compaction,
            is_list_offsets,
        } = request;
        let epoch = Some(position.leader_epoch);
        let response = if is_list_offsets {
            let offsets = self.driver().leader_offsets(epoch);
            FetchResponse::Other(offsets.map_or(LeaderFetchResult::NotNow, |offsets| {
                LeaderFetchResult::Range { start: offsets.log_start, end: offsets.log_end }
            }))
        } else {
            let by = Reader::Replica(FetchingFollower {
                id,
                broker_epoch: Some(broker_epoch),
                log_start: Some(log_start),
                synced_end: None,
                phase: attempt,
            });
            match self.driver().fetch_with_report(
                &ReadParams {
                    epoch,
                    last_epoch: position.last_epoch,
                    ..fetch_params(position.from, by)
                },
                compaction,
            ) {
                Err(PartitionReadError::Read(ReadError::Io(_) | ReadError::Damaged { .. }))
                    if cx.checks.damaged.contains_key(&(self.me, self.index)) =>
                {
                    FetchResponse::Other(LeaderFetchResult::Failed)
                }
                result => response_of(result),
            }
        };
        if attempt != ReadPhase::Again
            && matches!(&response, FetchResponse::Records { batches, .. } if batches.is_empty())
        {
            self.delayed_fetches.push((request, cx.now + FETCH_WAIT_MS));
        } else {
            cx.sends.push((
                id.get(),
                Message::FetchResponse { partition: self.index, request, response },
            ));
        }
    }

    fn send_fetch(
        &mut self,
        broker_epoch: BrokerEpoch,
        is_list_offsets: bool,
        cx: &mut NodeContext<'_>,
    ) {
        self.fetch_at = cx.now + FETCH_TIMEOUT_MS;
        let Some((position, log_start)) = self.driver.next_fetch() else { return };
        let compaction = self.driver.compaction_report().unwrap_or_default();
        let request = FetchRequest {
            position,
            follower: self.me,
            broker_epoch,
            log_start,
            compaction,
            is_list_offsets,
        };
        cx.sends.push((position.leader.get(), Message::Fetch { partition: self.index, request }));
    }

    pub fn handle_fetch_response(
        &mut self,
        tick: Tick,
        request: &FetchRequest,
        response: &FetchResponse,
        cx: &mut NodeContext<'_>,
    ) {
        let (response, compaction) = match *response {
            FetchResponse::Records { ref batches, high_watermark, log_start, compaction } => {
                (LeaderFetchResult::Records { batches, high_watermark, log_start }, compaction)
            }
            FetchResponse::Other(other) => (other, None),
        };
        let (next, _jobs) = self
            .driver()
            .handle_fetch_response(&request.position, response, compaction, tick, WALL)
            .expect("no storage fault is injected");
        match next {
            // A newer fetch is in flight or scheduled.
            FetcherAction::Ignored => (),
            FetcherAction::Fetch
            | FetcherAction::CheckpointRecoveryPoint
            | FetcherAction::CheckpointLogStart => self.fetch_at = cx.now,
            FetcherAction::BackOff => self.fetch_at = cx.now + FETCH_BACKOFF_MS,
            FetcherAction::ListOffsets => self.send_fetch(request.broker_epoch, true, cx),
        }
    }

    /// Runs the compaction job that the previous call planned, then flushes closed segments and
    /// plans the next job.
    pub fn compact(&mut self, cx: &NodeContext<'_>) {
        if cx.checks.damaged.contains_key(&(self.me, self.index)) {
            // A job that was planned before the fault may fail, but must not hide the damage.
            if let Some(job) = self.compaction.take() {
                let _ = job.run(|segment| self.driver().apply_compaction(segment));
            }
            return;
        }
        if let Some(job) = self.compaction.take() {
            let is_intact = job.end() <= self.log().active_base();
            let result = job.run(|segment| self.driver().apply_compaction(segment));
            assert!(result.is_ok() || !is_intact, "compaction failed: {result:?}");
        }
        if !is_compacted(self.index) {
            return;
        }
        let now = WallMs(cx.now.cast_signed());
        let driver = self.driver();
        while let Some(log) = driver.log() {
            let job = log.closed_flush_job().expect("no storage fault is injected");
            let Some(job) = job else { break };
            let flushed = job.run();
            driver.apply_flush(flushed, now).expect("no storage fault is injected");
        }
        self.compaction = driver
            .plan_compaction(CompactionTrigger::Schedule, now)
            .expect("no storage fault is injected");
    }

    /// Deletes the segments below the log start offset.
    pub fn delete_old_segments(&mut self) {
        let jobs = self.driver().housekeeping(WALL, true).expect("no storage fault is injected");
        if let Some(removal) = jobs.removal {
            removal.run().expect("no storage fault is injected");
        }
    }

    /// Sends the responses that the driver has released, shows its high watermark to the checkers,
    /// and returns its ISR proposals.
    pub fn process_output(&mut self, cx: &mut NodeContext<'_>) -> Vec<IsrProposal> {
        self.has_output = false;
        let output = std::mem::take(&mut self.driver.observer);
        for (ticket, outcome) in output.completed {
            let (request, written) =
                self.replicating.remove(&ticket).expect("each wait completes once");
            self.respond(request, &written, outcome, cx);
        }
        if output.wakes_followers {
            for (request, _) in std::mem::take(&mut self.delayed_fetches) {
                self.serve_follower(request, ReadPhase::Again, cx);
            }
        } else if self.coalesced.is_empty()
            && self
                .delayed_fetches
                .iter()
                .any(|(request, _)| request.position.from < self.log().end())
        {
            cx.checks.fail(Invariant::Liveness, || {
                format!("an append to partition {} did not wake a delayed fetch", self.index)
            });
        }
        cx.truncated |= output.has_truncated;
        cx.checks.cover(Scenario::StaleReplicaRebuilt, output.was_stale);
        // Buffered records are not visible yet, and a crash may still lose them.
        if !self.log().has_buffered() {
            self.check_high_watermark(cx);
        }
        output.proposals
    }

    fn check_high_watermark(&mut self, cx: &mut NodeContext<'_>) {
        let high_watermark = self.replica().high_watermark();
        let checked = std::mem::replace(&mut self.checked, high_watermark);
        if checked == high_watermark {
            return;
        }
        if self.replica().is_leader() {
            let epoch = self.replica().assignment().leader_epoch;
            cx.checks.check_leader_high_watermark(
                (self.index, epoch, self.me),
                checked..high_watermark,
                self.log().end(),
            );
            cx.high_watermarks.push((self.index, epoch, high_watermark));
        }
        cx.checks.check_committed_records(self.index, self.me, self.log(), checked, high_watermark);
    }
}

/// Returns the name of a partition's directory.
pub fn dir_name(index: i32) -> String {
    format!("t-{index}")
}

/// The coordinators' partitions are compacted, as in production, and so is [`KEYED_PARTITION`].
pub fn is_compacted(index: i32) -> bool {
    index >= GROUP_PARTITION
}

/// Segments are tiny, so that they roll and are compacted within a few seconds.
fn log_config(index: i32, expires_tombstones: bool) -> Arc<LogConfig> {
    static DEFAULTS: LazyLock<TopicConfig> = LazyLock::new(|| {
        let none = Settings::new();
        TopicConfig::read(&Layers { fixed: &none, node: &none, cluster: &none }, &none)
    });
    let compact = is_compacted(index);
    let mut topic = TopicConfig {
        compact,
        delete: !compact,
        segment_bytes: 8 << 10,
        min_cleanable_dirty_ratio: 0.25,
        // This simulation checks that replication alone keeps records.
        write_caching: true,
        ..DEFAULTS.clone()
    };
    if index == KEYED_PARTITION && expires_tombstones {
        topic.segment_bytes = 512;
        topic.delete_retention_ms = 50;
    } else if compact {
        topic.segment_bytes = 3 << 10;
    }
    Arc::new(LogConfig { topic, producer_expiry_ms: 86_400_000 })
}

fn fetch_params(from: Offset, by: Reader) -> ReadParams {
    ReadParams {
        from: from.get(),
        bytes_max: 4096,
        first_batch_always: true,
        isolation: Isolation::Uncommitted,
        by,
        epoch: None,
        last_epoch: None,
        any_replica: false,
        source: ReadFrom::Disk,
    }
}

/// Stands for encoding a Fetch response on the leader and decoding it on the follower.
fn response_of(
    result: Result<(FetchResult, Option<LeaderCompaction>), PartitionReadError>,
) -> FetchResponse {
    FetchResponse::Other(match result {
        Ok((FetchResult { diverging: Some((epoch, end)), log_start, .. }, _)) => {
            LeaderFetchResult::Diverging { epoch: Some(epoch), end, log_start }
        }
        Ok((read, compaction)) => {
            return FetchResponse::Records {
                batches: batches_of(&read),
                high_watermark: read.high_watermark,
                log_start: read.log_start,
                compaction,
            };
        }
        Err(
            PartitionReadError::Read(ReadError::OutOfRange { .. })
            | PartitionReadError::EpochUnknown { .. },
        ) => LeaderFetchResult::OutOfRange,
        Err(PartitionReadError::Rejected(_) | PartitionReadError::Gone) => {
            LeaderFetchResult::NotNow
        }
        Err(PartitionReadError::Read(error)) => {
            unreachable!("a read failed without an injected storage fault: {error}")
        }
    })
}

fn batches_of(read: &FetchResult) -> Bytes {
    read.slice.as_ref().map_or_else(Bytes::new, |slice| {
        slice.to_vec().expect("no storage fault is injected").into()
    })
}
