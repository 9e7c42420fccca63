//! The broker lifecycle: register, catch up with the metadata log, open the partitions, send
//! heartbeats, and shut down.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use crate::broker::controller::{
    BrokerRef, Command, ControllerError, LogCondition, Registration, Reply,
};
use crate::broker::error::{ControlError, MetadataError, StartError};
use crate::broker::log::{DataDir, Log, Shutdown};
use crate::broker::runtime::lock::MutexExt as _;
use crate::broker::state::metadata::{Metadata, MetadataSnapshot};
use crate::broker::state::peers::Peers;
use crate::broker::storage::partitions::{IncompleteLogs, Partitions};
use crate::broker::telemetry::incidents::Incident;
use crate::broker::telemetry::notices::Notice;
use crate::config::{Layers, Settings, TopicConfig};
use crate::host;
#[cfg(test)]
use crate::host::simulated::probes::Branch;
use crate::os::{even_if_full, write_file};
use crate::protocol::api::k30006_broker_report::LogEpoch;
use crate::types::files::BROKER_EPOCH;
use crate::types::limits::HEARTBEATS_PER_SESSION_MIN;
use crate::types::{BrokerEpoch, BrokerId, Clock as _, SystemClock, backoff};

use super::applier_command::ApplierCommand;
use super::controller_request::{BrokerHeartbeat, HeartbeatReply, Intent};
use super::driver::DriverCommand;
use super::health::HealthCheck;
use super::{ControllerClient, QuorumHandle, Role, recovery, voters};

/// How long a node waits for its registration before it logs a warning.
const WAITING_WARN_AFTER: Duration = Duration::from_secs(5);
/// The number of steps into which the broker session timeout is divided for detecting isolation.
const SESSION_STEPS: u32 = 10;
/// The shortest gap that counts as a process pause, however short the broker session timeout is.
const PAUSE_MIN: Duration = Duration::from_millis(500);
/// A refused connection proves a peer dead for one broker session timeout, and for at least this
/// long. Reconnects happen four times a second.
const DEATH_PROOF_TTL_MIN: Duration = Duration::from_millis(1_500);
/// How long client requests wait for fresh metadata after a process pause.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(3);
/// How often a node that was paused checks whether it has caught up.
const CATCH_UP_POLL_INTERVAL: Duration = Duration::from_millis(5);
/// How long a start waits for the controller to record this node's replica limit.
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a start waits for the clocks of brokers that neither respond nor refuse the connection.
const CLOCKS_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a shutdown waits to hand over partition and quorum leadership.
const HANDOVER_TIMEOUT: Duration = Duration::from_millis(1_500);

/// The addresses that a broker registers with the controller, as host and port.
#[derive(Clone, Debug, Default)]
pub struct BrokerEndpoints {
    /// The advertised address of the first client listener. If it is `None`, each client is given
    /// the address that it connected to.
    pub advertised: Option<(String, u16)>,
    /// The advertised address of each client listener, by name.
    pub listeners: BTreeMap<String, (String, u16)>,
    /// The inter-broker address.
    pub internal: Option<(String, u16)>,
}

/// Registers this broker with the controller, sends its heartbeats and hands over leadership at
/// shutdown.
pub struct Lifecycle {
    pub clock: SystemClock,
    pub metadata: Metadata,
    pub quorum: QuorumHandle,
    pub controller: ControllerClient,
    pub peers: Arc<Peers>,
    pub partitions: Partitions,
    pub initial_voters: BTreeSet<BrokerId>,
}

impl Lifecycle {
    /// Registers the broker, opens its partitions, and waits until it is unfenced. Waits
    /// indefinitely for a controller.
    pub async fn join(
        &self,
        endpoints: BrokerEndpoints,
        settings: &Settings,
    ) -> Result<(), StartError> {
        let none = Settings::new();
        let layers = Layers { node: &none, cluster: &none, fixed: settings };
        let min_in_sync = TopicConfig::read(&layers, &none).min_insync_replicas;
        let registration = Registration {
            broker: self.metadata.node_id(),
            incarnation: self.quorum.incarnation(),
            logs: self.log_state(),
            advertised: endpoints.advertised,
            listeners: endpoints.listeners,
            internal: endpoints.internal,
            rack: self.metadata.config().rack.clone(),
            min_in_sync: Some(min_in_sync.unwrap_or(1)),
            has_default_min_isr: min_in_sync.is_none(),
        };
        let incarnation = host::select! {
            incarnation = self.register(&registration) => incarnation,
            never = self.log_waiting() => match never {},
        };
        self.quorum.registration.get_or_init(|| registration.clone());
        self.warn_about_peers();
        let data = self.partitions.dir().path();
        let is_recovering = recovery::is_pending(data);
        // Broker epochs only increase. A new epoch that is not above the stored one means that the
        // metadata is older than the data directory, whose newer topics would be treated as
        // deleted.
        if !is_recovering && self.read_epoch().is_some_and(|stored| incarnation.epoch <= stored) {
            return Err(MetadataError::OldMetadata {
                path: self.partitions.dir().path().to_owned(),
            }
            .into());
        }

        self.adopt(incarnation)?;
        self.wait_for_clocks().await;
        let (reply, opened) = oneshot::channel();
        let mut incomplete = IncompleteLogs::default();
        let sent = self.quorum.applier.send(ApplierCommand::Open(reply)).is_ok();
        if sent && let Ok(opened) = opened.await {
            incomplete = opened?;
        }

        self.report_incomplete_logs(&registration, &incomplete).await;
        if is_recovering {
            self.controller.report(self.log_epochs()).await;
            recovery::finish(data)
                .map_err(|error| StartError::EpochFile { path: data.to_owned(), error })?;
        } else {
            // The heartbeat task tries again, and a downgraded controller must not delay the start
            // forever.
            let _ = tokio::time::timeout(REPORT_TIMEOUT, self.controller.report(Vec::new())).await;
        }

        self.wait_until_unfenced(incarnation, &registration, &incomplete).await
    }

    /// Sends heartbeats until the broker is unfenced.
    async fn wait_until_unfenced(
        &self,
        mut incarnation: BrokerRef,
        registration: &Registration,
        incomplete: &IncompleteLogs,
    ) -> Result<(), StartError> {
        loop {
            match self.heartbeat(incarnation, Intent::Serve).await {
                Ok(HeartbeatReply::Known { fenced: false, index }) => {
                    self.metadata.wait_for(index, Instant::now() + Duration::from_secs(60)).await;
                    return Ok(());
                }
                // The controller lets any process replace a fenced registration, so a delayed
                // request of this node's previous process can replace this one. Nobody would ever
                // send heartbeats for it.
                Ok(HeartbeatReply::Stale) if self.is_replaced(incarnation) => {
                    let again = Registration { logs: self.log_state(), ..registration.clone() };
                    incarnation = self.register(&again).await;
                    self.adopt(incarnation)?;
                    self.report_incomplete_logs(registration, incomplete).await;
                }
                Ok(HeartbeatReply::Stale) => {
                    self.partitions.notices().log_once(&Notice::Unregistered)
                }
                Ok(HeartbeatReply::Known { .. }) | Err(_) => {}
            }
            tokio::time::sleep(backoff::BROKER_HEARTBEAT).await;
        }
    }

    /// Waits until each other broker has sent its time in a handshake or is known to have exited,
    /// so that the logs open with the cluster time.
    async fn wait_for_clocks(&self) {
        let image = self.metadata.image();
        let others = image
            .brokers()
            .filter(|broker| broker.id != self.metadata.node_id() && broker.internal.is_some());
        let others: Vec<BrokerId> = others.map(|broker| broker.id).collect();
        let mut reach = self.peers.watch_reachability();
        let all_known = reach.wait_for(|reach| {
            others.iter().all(|id| reach.connected.contains(id) || reach.dead.contains(id))
        });
        // A broker that responds later votes then.
        let _ = tokio::time::timeout(CLOCKS_TIMEOUT, all_known).await;
        self.peers.clocks.retain(&[others, self.peers.ids()].concat());
        self.peers.clocks.update();
    }

    /// Returns whether the metadata has a later registration of this broker.
    fn is_replaced(&self, incarnation: BrokerRef) -> bool {
        self.metadata
            .image()
            .broker(incarnation.broker)
            .is_some_and(|broker| broker.epoch > incarnation.epoch)
    }

    /// Tries to take the node id back from another process, such as the machine that this one has
    /// replaced. The controller agrees once that process is gone.
    async fn register_again(&self, incarnation: BrokerRef) {
        let Some(first) = self.quorum.registration.get() else { return };
        if !self.is_replaced(incarnation) {
            return;
        }
        let again = Registration { logs: LogCondition::Intact(incarnation.epoch), ..first.clone() };
        // After any failure, the next heartbeat is stale too, and leads here again.
        let reply = self.controller.control(Command::RegisterBroker(again)).await;
        if let Ok(Reply::Registered(Ok(epoch))) = reply
            && let Err(error) = self.adopt(BrokerRef { epoch, ..incarnation })
        {
            tracing::error!(target: "klog::broker", node = incarnation.broker.get(), "{error}");
        }
    }

    /// Stores the broker epoch of a new registration, and uses it for all further requests.
    fn adopt(&self, incarnation: BrokerRef) -> Result<(), StartError> {
        let path = self.partitions.dir().path().join(BROKER_EPOCH);
        // No sync is needed, because the epoch is not trusted after a power failure anyway.
        let epoch = incarnation.epoch.get().to_string().into_bytes();
        let write = || even_if_full(write_file, &path, &epoch);
        let written = self.partitions.dir().reserve().cover(epoch.len(), write);
        written.map_err(|error| StartError::EpochFile { path, error })?;
        self.quorum.set_registration(incarnation);
        Ok(())
    }

    /// Tells the controller which logs have lost records.
    async fn report_incomplete_logs(&self, registration: &Registration, logs: &IncompleteLogs) {
        if logs.short.is_empty() {
            return;
        }
        #[cfg(test)]
        Branch::IncompleteLogsReported.reach();
        let logs = LogCondition::Short(logs.short.clone());
        self.register(&Registration { logs, ..registration.clone() }).await;
        // If this fails, the next start reports the same logs again.
        self.partitions.checkpoint_offsets().await;
    }

    /// Runs before this node is unfenced, so its own automatic promotion causes no warning.
    fn warn_about_peers(&self) {
        let warning =
            voters::peers_mismatch(&self.initial_voters, &self.quorum.roles.members().voters);
        if !self.initial_voters.is_empty()
            && let Some(warning) = warning
        {
            let node = self.metadata.node_id().get();
            let event = "peers_mismatch";
            tracing::warn!(target: "klog::broker", node, %event, "{warning}");
        }
    }

    /// Returns the latest leader epoch of each log. After a recovery, it can be above the
    /// partition's epoch in the metadata.
    fn log_epochs(&self) -> Vec<LogEpoch> {
        let table = self.partitions.table();
        let logs = table.partitions().filter_map(|partition| {
            let tp = partition.tp();
            let epoch = partition.with_log(Log::latest_epoch)??;
            Some(LogEpoch {
                topic_id: table.topic(tp.topic.as_str())?.id,
                partition: tp.partition.get(),
                leader_epoch: epoch.get(),
            })
        });
        logs.collect()
    }

    /// Logs which voters the node is waiting for, so that it does not appear to hang.
    async fn log_waiting(&self) -> Infallible {
        tokio::time::sleep(WAITING_WARN_AFTER).await;
        // A joining node knows the voters only from its configuration.
        let mut others = self.quorum.roles.members().voters;
        let is_only_voter = others.iter().eq([&self.metadata.node_id()]);
        others.extend(&self.initial_voters);
        others.remove(&self.metadata.node_id());
        if !others.is_empty() {
            let mut reasons: String = others
                .into_iter()
                .filter_map(|id| Some(format!("; node {id}: {}", self.peers.connection_error(id)?)))
                .collect();
            if is_only_voter {
                reasons += "; this node's metadata has it as the only voter, but may be an old \
                    backup: start another node of --peers, or list only this node if no other votes";
            }
            self.partitions.notices().log_once(&Notice::WaitingForQuorum(reasons));
        } else if recovery::is_pending(self.partitions.dir().path()) {
            let reason = "; this node has discarded its metadata, and knows no other voter: start \
                 them, and list them in --peers";
            self.partitions.notices().log_once(&Notice::WaitingForQuorum(reason.to_owned()));
        }
        std::future::pending().await
    }

    /// Returns the state of this node's logs for its registration.
    fn log_state(&self) -> LogCondition {
        match self.intact_epoch() {
            // Broker epoch 0 precedes every registration, so the controller treats these logs as an
            // old copy. Such a replica leads only after an unclean election.
            _ if recovery::is_pending(self.partitions.dir().path()) => {
                LogCondition::Intact(BrokerEpoch::new(0).expect("not negative"))
            }
            Some(epoch) => LogCondition::Intact(epoch),
            None if is_new_disk(self.partitions.dir()) => LogCondition::Gone,
            None => LogCondition::Unverified,
        }
    }

    /// Returns the broker epoch under which the logs were written, unless they may have lost
    /// records since.
    fn intact_epoch(&self) -> Option<BrokerEpoch> {
        match self.partitions.dir().shutdown() {
            // A process crash loses no written data, because the page cache survives it.
            Shutdown::Clean | Shutdown::ProcessDied => self.read_epoch(),
            Shutdown::PowerLost => None,
        }
    }

    fn read_epoch(&self) -> Option<BrokerEpoch> {
        let text = std::fs::read_to_string(self.partitions.dir().path().join(BROKER_EPOCH)).ok()?;
        text.trim().parse().ok().and_then(BrokerEpoch::new)
    }

    async fn register(&self, registration: &Registration) -> BrokerRef {
        // A diverged log can reach the index of the registration without containing it.
        let is_applied = || {
            self.metadata
                .image()
                .broker(registration.broker)
                .is_some_and(|me| me.incarnation == registration.incarnation)
        };

        // By then, the session of a process that has exited has expired.
        let mut warn_at = Some(
            Instant::now()
                + Duration::from_millis(self.metadata.config().broker_session_ms.saturating_mul(2)),
        );
        loop {
            let reply =
                self.controller.control(Command::RegisterBroker(registration.clone())).await;
            let is_duplicate = match reply {
                Ok(Reply::Registered(Ok(epoch))) if is_applied() => {
                    return BrokerRef { broker: registration.broker, epoch };
                }
                Ok(Reply::Registered(Err(ControllerError::DuplicateRegistration { .. }))) => true,
                // There is no controller, or the peers name one that has this node's id.
                Ok(_) | Err(_) => {
                    let is_referred_to_itself = self
                        .peers
                        .referred()
                        .borrow()
                        .as_ref()
                        .is_some_and(|(id, _)| *id == registration.broker);
                    is_referred_to_itself && self.quorum.roles.role().leader.is_none()
                }
            };
            if is_duplicate && warn_at.is_some_and(|at| Instant::now() >= at) {
                warn_at = None;
                let node = registration.broker.get();
                let event = "duplicate_node_id";
                tracing::warn!(
                    target: "klog::broker", node, %event,
                    "the node is not ready: another process is registered as node {node}; stop \
                     one of them, or use another --node-id"
                );
            }
            tokio::time::sleep(backoff::BROKER_HEARTBEAT).await;
        }
    }

    async fn heartbeat(
        &self,
        incarnation: BrokerRef,
        intent: Intent,
    ) -> Result<HeartbeatReply, ControlError> {
        self.controller
            .send_heartbeat(BrokerHeartbeat {
                broker_ref: incarnation,
                applied: self.metadata.applied(),
                ready: true,
                intent,
            })
            .await
    }

    /// Sends heartbeats until dropped: at the configured interval, and immediately after a
    /// controller change or after being fenced.
    pub async fn run(self: Arc<Self>, health: HealthCheck) {
        let silent_steps = AtomicU32::new(0);
        host::select! {
            () = self.send_heartbeats(&silent_steps, health) => (),
            () = self.detect_isolation(&silent_steps) => (),
            () = self.detect_pauses(&silent_steps) => (),
            () = self.controller.keep_limit_reported() => (),
        }
    }

    /// Returns the heartbeat interval and the session timeout. If the controller's timeout is
    /// shorter than this node's, it applies.
    fn heartbeat_timing(&self) -> (Duration, Duration) {
        let settings = self.metadata.config();
        let granted_ms = Some(self.quorum.controller_session_ms.load(Ordering::Relaxed))
            .filter(|ms| (1..settings.broker_session_ms).contains(ms));
        let interval_ms = granted_ms.map_or(settings.broker_heartbeat_ms, |ms| {
            settings.broker_heartbeat_ms.min(ms / HEARTBEATS_PER_SESSION_MIN)
        });
        (
            Duration::from_millis(interval_ms),
            Duration::from_millis(granted_ms.unwrap_or(settings.broker_session_ms)),
        )
    }

    async fn send_heartbeats(&self, silent_steps: &AtomicU32, mut health: HealthCheck) {
        let timeout = Duration::from_millis(self.metadata.config().broker_session_ms);
        let mut snapshot = self.metadata.watch();
        while let Some(incarnation) = self.quorum.broker_ref() {
            // Send no heartbeats while the applier is stalled, so that the node is fenced.
            // Otherwise it would be assigned partitions that it never learns of, and would keep
            // leading those that have moved.
            if health.detect_stall() {
                tokio::time::sleep(backoff::BROKER_HEARTBEAT).await;
                continue;
            }

            if self.metadata.image().departed().contains(&self.metadata.node_id()) {
                self.partitions.notices().log_once(&Notice::Unregistered);
            }

            let role = self.quorum.roles.role();
            let sent = Instant::now();
            let before = silent_steps.load(Ordering::Relaxed);
            let intent = health.check_disk();
            let request = async {
                // After a pause, this node may wrongly believe that it is the controller and
                // acknowledge its own heartbeat.
                if role.is_active_leader && self.quorum.pause_detector.may_be_stale(sent) {
                    self.controller.control(Command::Confirm).await?;
                }
                self.heartbeat(incarnation, intent).await
            };
            // The effects appear in the image, and a lost heartbeat is followed by the next. The
            // timeout is a whole session, because the round trip may take longer than the heartbeat
            // interval.
            host::select! {
                response = tokio::time::timeout(timeout, request) => {
                    if let Ok(Ok(HeartbeatReply::Known { index, .. })) = response {
                        let (interval, session) = self.heartbeat_timing();
                        let recent = sent..sent + interval + session;
                        *self.quorum.last_ack.locked() = Some((recent, index));
                        silent_steps.fetch_sub(before, Ordering::Relaxed);
                        self.end_isolation(index, sent + interval).await;
                    } else if let Ok(Ok(HeartbeatReply::Stale)) = response {
                        self.partitions.notices().log_once(&Notice::Unregistered);
                        self.register_again(incarnation).await;
                    }
                }
                _ = self.quorum.roles.changed_from(role) => continue,
            }
            self.wait_for_next_heartbeat(sent, role, &mut snapshot).await;
        }
    }

    /// Waits until the heartbeat interval has passed since `sent`, the controller has changed, or
    /// this broker is fenced.
    async fn wait_for_next_heartbeat(
        &self,
        sent: Instant,
        role: Role,
        snapshot: &mut watch::Receiver<MetadataSnapshot>,
    ) {
        let me = self.metadata.node_id();
        let fenced = async {
            // Drop the returned guard here, so that it is not held during the sleep below.
            let _ = snapshot
                .wait_for(|snapshot| snapshot.image.broker(me).is_none_or(|broker| broker.fenced))
                .await;
        };
        host::select! {
            () = tokio::time::sleep_until(sent + self.heartbeat_timing().0) => (),
            _ = self.quorum.roles.changed_from(role) => (),
            () = fenced => tokio::time::sleep(backoff::BROKER_HEARTBEAT).await,
        }
    }

    /// Isolates the node after a broker session timeout without a heartbeat response. Time is
    /// counted in steps, so a process pause counts as only one step.
    async fn detect_isolation(&self, silent_steps: &AtomicU32) {
        let mut is_logged = false;
        loop {
            let (_, session) = self.heartbeat_timing();
            tokio::time::sleep((session / SESSION_STEPS).max(Duration::from_millis(1))).await;
            let steps = silent_steps.fetch_add(1, Ordering::Relaxed) + 1;
            let is_long = steps >= SESSION_STEPS;
            if !is_long {
                is_logged = false;
                continue;
            }
            // A peer is dead if it recently refused a connection. Right after a pause, the peers
            // have not been tried again yet.
            let now = Instant::now();
            let since = if self.quorum.pause_detector.may_be_stale(now) {
                None
            } else {
                now.checked_sub(session.max(DEATH_PROOF_TTL_MIN))
            };
            let is_dead = |id| {
                since.map_or(self.peers.is_dead(id), |since| {
                    self.peers.is_still_dead(id, host::to_instant(since))
                })
            };
            let mut is_isolated = self.controller.may_be_outvoted(|id| !is_dead(id));
            if !is_isolated {
                is_isolated = self.peer_knows_controller(session).await;
            }

            if !is_isolated {
                self.end_isolation_without_controller(now + session / SESSION_STEPS).await;
            } else if silent_steps.load(Ordering::Relaxed) >= SESSION_STEPS {
                // No heartbeat was acknowledged during the checks above.
                self.set_isolated(true);
            }
            if !is_isolated && !is_logged && self.quorum.roles.role().leader.is_none() {
                is_logged = true;
                self.partitions.notices().log_incident(&Incident::NoController);
            }
        }
    }

    /// After a process pause of half the broker session timeout, holds client requests until the
    /// metadata is current. If the controller does not respond and the whole timeout has passed,
    /// isolates the node.
    async fn detect_pauses(&self, silent_steps: &AtomicU32) {
        let mut now = Instant::now();
        loop {
            let ran = now;
            let session = self.heartbeat_timing().1;
            let pause_min = (session / 2).max(PAUSE_MIN);
            self.quorum.pause_detector.set_fresh_until(now + pause_min);
            // If a pause was detected: a moment during it, and when the process resumed.
            let mut missed = None;
            let mut interval = pause_min / 2;
            loop {
                tokio::time::sleep(interval).await;
                let fresh_until = now + pause_min;
                now = Instant::now();
                if now > fresh_until {
                    #[cfg(test)]
                    Branch::PauseDetected.reach();
                    missed = Some((fresh_until, now));
                }
                let Some((moment, resumed_at)) = missed else { break };
                if self.controller.knows_all_before(moment)
                    || !self.controller.may_be_outvoted(|id| {
                        !self.peers.is_still_dead(id, host::to_instant(moment))
                    })
                {
                    break;
                }
                if now >= resumed_at + CATCH_UP_TIMEOUT {
                    if now >= ran + session {
                        silent_steps.fetch_max(SESSION_STEPS, Ordering::Relaxed);
                        self.set_isolated(true);
                    }
                    break;
                }
                interval = CATCH_UP_POLL_INTERVAL;
            }
        }
    }

    /// Returns whether a connected voter knows another controller. A firewall that rejects
    /// connections makes live voters look dead, while they continue without this node.
    async fn peer_knows_controller(&self, within: Duration) -> bool {
        let reached = &self.quorum.roles.members().voters
            & &self.peers.watch_reachability().borrow().connected;
        let responses =
            join_all(reached.into_iter().map(|peer| {
                tokio::time::timeout(within, self.controller.has_other_controller(peer))
            }));
        responses.await.contains(&Ok(true))
    }

    /// Ends the isolation, if the entry at `index` is applied by `deadline`. The entries before it
    /// may give this node's partitions to others. As their old leader, it would accept writes that
    /// get lost, and reset consumers whose offsets are past the end of its logs.
    async fn end_isolation(&self, index: u64, deadline: Instant) {
        if self.quorum.is_isolated() && self.metadata.wait_for(index, deadline).await {
            self.set_isolated(false);
        }
    }

    /// Like [`Self::end_isolation`], for all entries that this node knows to be committed.
    async fn end_isolation_without_controller(&self, deadline: Instant) {
        if !self.quorum.is_isolated() {
            return;
        }
        let Ok(Ok(status)) = tokio::time::timeout_at(deadline, self.quorum.status()).await else {
            return;
        };
        let acknowledged_index = self.quorum.last_ack().map_or(0, |(_, index)| index);
        self.end_isolation(status.commit_index.max(acknowledged_index), deadline).await;
    }

    /// Tells the partitions whether other nodes may have taken over their leadership.
    fn set_isolated(&self, is_isolated: bool) {
        let update = |known: &mut bool| std::mem::replace(known, is_isolated) != is_isolated;
        let has_changed = self.quorum.isolated.send_if_modified(update);
        if has_changed {
            #[cfg(test)]
            Branch::NodeIsolated.reach();
            self.partitions.set_isolated(self.clock.tick(), is_isolated);
            self.partitions.notices().log_incident(if is_isolated {
                &Incident::Isolated
            } else {
                &Incident::IsolationEnded
            });
        }
    }

    /// Hands over partition and quorum leadership. Returns at once if no other broker is alive.
    pub async fn leave(&self) {
        self.quorum.is_stopping.store(true, Ordering::Relaxed);
        let others = self
            .metadata
            .image()
            .brokers()
            .any(|broker| broker.id != self.metadata.node_id() && !broker.fenced);
        if !others {
            return;
        }

        let Some(incarnation) = self.quorum.broker_ref() else { return };
        let leaving = async {
            if let Ok(HeartbeatReply::Known { index, .. }) =
                self.heartbeat(incarnation, Intent::Leave).await
            {
                self.metadata.wait_for(index, Instant::now() + HANDOVER_TIMEOUT).await;
            }
            let role = self.quorum.roles.role();
            if !role.is_active_leader {
                return;
            }
            if self.quorum.driver.try_send(DriverCommand::TransferLeadership).is_ok() {
                self.quorum.roles.changed_from(role).await;
            }
        };
        // Shutdown proceeds in any case. Leadership that was not handed over fails over when the
        // process exits.
        let voters = self.quorum.roles.members().voters;
        let mut reach = self.peers.watch_reachability();
        // As when the whole cluster stops. Nobody can take over then.
        let majority_gone =
            reach.wait_for(|reach| 2 * voters.difference(&reach.dead).count() <= voters.len());
        host::select! {
            _ = tokio::time::timeout(HANDOVER_TIMEOUT, leaving) => (),
            () = async { drop(majority_gone.await) } => (),
        }
    }
}

/// Returns whether the data directory has never been used. Having no partitions is not enough: a
/// power failure can lose new ones, and may leave the epoch file empty.
fn is_new_disk(dir: &DataDir) -> bool {
    !dir.path().join(BROKER_EPOCH).exists() && dir.partitions().is_ok_and(|found| found.is_empty())
}
