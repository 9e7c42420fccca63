//! Adds nodes to a running cluster and decommissions them.
//!
//! Decommissioning has three steps: reassign the node's replicas (drain it), remove it from the
//! metadata quorum, and stop it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::start::{self, PreviousState, StartGuard};
use crate::client::{Client, ClientError, ErrorCode, QuorumInfo, TopicInfo, Topics};
use crate::cluster::monitor::probe::{self, NodeAddress};
use crate::cluster::security::credentials;
use crate::cluster::store::data_dir;
use crate::cluster::store::recovery::log_path;
use crate::cluster::{
    Cluster, ClusterError, ClusterState, Home, NODES_MAX, NodeState, State, error,
};
use crate::types::limits::VOTERS_MIN;
use crate::types::{BrokerId, Host, Placement, TopicName, TopicPartition, Voting};

/// How often to poll a reassignment or a voter change.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// A drain fails if no reassignment completes and no adding replica grows for this long.
const STALL_TIMEOUT: Duration = Duration::from_secs(180);
/// How long removal from the quorum may take, including the election of a new controller.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(60);
/// The timeout of one attempt to remove a node from the quorum.
const LEAVE_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long undoing a failed drain or addition may take.
const UNDO_TIMEOUT: Duration = Duration::from_secs(15);
/// How long to wait for cluster metadata, or for the set of voters to stabilize.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(10);

/// A partition and its target replicas.
pub type PlannedReassignment = (TopicPartition, Vec<BrokerId>);

/// Records how far a drain or decommission has got, so that [`Cluster::cancel_reassignments`] can
/// undo it.
#[derive(Debug, Default)]
pub struct DrainProgress {
    /// All reassignments that the drain has started or waited for.
    pub moves: Vec<PlannedReassignment>,
    /// The previous replicas, or previous reassignment target, of each partition that this drain
    /// reassigned.
    previous_replicas: BTreeMap<TopicPartition, Vec<BrokerId>>,
    /// Whether the request to unregister the node may have been sent.
    pub is_leaving: bool,
}

impl ClusterState {
    /// Returns the reassignments that would drain node `id`, without starting them.
    ///
    /// # Errors
    ///
    /// Fails if the node cannot be removed, for example because too few nodes would remain or a
    /// needed node is down.
    pub async fn moves_off(&self, id: BrokerId) -> Result<Vec<PlannedReassignment>, ClusterError> {
        Ok(self.plan(id).await?.0)
    }

    /// Like [`ClusterState::moves_off`], but also returns the metadata as it will be once the
    /// reassignments in progress complete.
    async fn plan(
        &self,
        id: BrokerId,
    ) -> Result<(Vec<PlannedReassignment>, crate::client::Cluster), ClusterError> {
        self.node(id)?;
        let client = self.client_without(id).await?;
        let quorum = timeout(QUORUM_TIMEOUT, client.admin().describe_quorum()).await;
        let quorum =
            quorum.map_err(|_| ClusterError::NoController { within: QUORUM_TIMEOUT })??;
        let (cluster, moving) = client.admin().after_reassignments().await?;

        let available = cluster
            .brokers
            .keys()
            .copied()
            .filter(|other| *other != id && self.is_available(*other));
        let cordoned = client.admin().cordoned_brokers(available).await;
        let others: Vec<BrokerId> = self
            .ids()
            .into_iter()
            .filter(|other| *other != id && !cordoned.contains(other))
            .collect();

        // Both checks are needed: metadata still lists a node that just died, and a running node
        // may be isolated, fenced or unregistered.
        let serves =
            |other: BrokerId| self.is_available(other) && cluster.brokers.contains_key(&other);
        check_majority_without(id, &quorum, serves)?;

        let secret = self.dir().and_then(|dir| Home::at(dir).read_secret().ok()?);
        let probe_topic = secret.as_deref().map(probe::topic_name);
        let topics = cluster
            .topics
            .values()
            .filter(|topic| Some(topic.name.as_str()) != probe_topic.as_deref());
        let mut moves =
            moves(topics, id, &others, serves, |id| cluster.brokers.get(&id)?.rack.as_deref())?;

        if let Some(id) =
            moves.iter().find_map(|planned| self.isolated_node_needed_by(planned, &cluster))
        {
            return Err(ClusterError::Isolated { id });
        }
        moves.extend(
            moving
                .iter()
                .filter(|moving| moving.removing.contains(&id))
                .map(|moving| (moving.tp.clone(), moving.target())),
        );
        for planned in &moves {
            self.check_can_complete(planned, &cluster)?;
        }
        Ok((moves, cluster))
    }

    /// Returns the internal topics that have too few replicas to survive a node failure, although
    /// the cluster now has enough nodes.
    ///
    /// Such topics were created or reassigned while the cluster was smaller. The result is empty if
    /// no node responds.
    pub async fn narrow_topics(&self) -> Vec<TopicName> {
        let request = async {
            let client = self.connect_launcher(&self.brokers()).await?;
            client.metadata(Topics::All).await
        };
        let Ok(Ok(cluster)) = timeout(QUORUM_TIMEOUT, request).await else { return Vec::new() };
        let is_narrow = |topic: &&TopicInfo| {
            topic.partitions.iter().any(|partition| partition.replicas.len() < VOTERS_MIN)
        };
        let internal = cluster
            .topics
            .values()
            .filter(|topic| topic.internal && self.nodes.len() >= VOTERS_MIN);
        internal.filter(is_narrow).map(|topic| topic.name.clone()).collect()
    }

    fn is_running(&self, id: BrokerId) -> bool {
        self.node(id).is_ok_and(|node| node.state() == State::Running)
    }

    pub(in crate::cluster) fn is_available(&self, id: BrokerId) -> bool {
        self.is_running(id) && self.reaches_majority(id)
    }

    async fn client_without(&self, id: BrokerId) -> Result<Client, ClusterError> {
        let others =
            self.nodes.iter().filter(|node| node.id() != id && node.state() == State::Running);
        // Prefer nodes that reach a majority, because an isolated node has stale metadata.
        let (connected, isolated): (Vec<_>, Vec<_>) =
            others.partition(|node| self.reaches_majority(node.id()));
        let others = if connected.is_empty() { isolated } else { connected };
        let brokers = others.into_iter().map(NodeState::address).collect::<Vec<_>>().join(",");
        if brokers.is_empty() {
            return Err(ClusterError::LastNode { id });
        }
        Ok(self.connect_launcher(&brokers).await?)
    }

    /// Checks that a reassignment can complete. That needs a running ISR member to replicate from,
    /// and every target replica to be running, including those that the partition already has.
    fn check_can_complete(
        &self,
        (tp, replicas): &PlannedReassignment,
        cluster: &crate::client::Cluster,
    ) -> Result<(), ClusterError> {
        let in_sync = in_sync(tp, cluster);
        let has_source = in_sync.iter().any(|id| self.is_running(*id));
        if !has_source && let Some(last) = in_sync.first() {
            return Err(ClusterError::SourceDown {
                tp: tp.clone(),
                id: *last,
                is: self.node(*last)?.state(),
            });
        }
        match replicas
            .iter()
            .find_map(|id| self.node(*id).ok().filter(|node| node.state() != State::Running))
        {
            Some(node) => {
                Err(ClusterError::ReplicaDown { tp: tp.clone(), id: node.id(), is: node.state() })
            }
            None => Ok(()),
        }
    }

    /// Returns a running but isolated node that this reassignment needs. The reassignment would
    /// stall until the network is healed.
    fn isolated_node_needed_by(
        &self,
        (tp, replicas): &PlannedReassignment,
        cluster: &crate::client::Cluster,
    ) -> Option<BrokerId> {
        let in_sync = in_sync(tp, cluster);
        let has_source = in_sync.iter().any(|id| self.is_available(*id));
        let sources = if has_source { &[] } else { in_sync };
        sources
            .iter()
            .chain(replicas)
            .copied()
            .find(|id| self.is_running(*id) && !self.is_available(*id))
    }
}

fn in_sync<'a>(tp: &TopicPartition, cluster: &'a crate::client::Cluster) -> &'a [BrokerId] {
    cluster
        .topics
        .get(&tp.topic)
        .and_then(|topic| topic.partition(tp.partition))
        .map_or(&[], |now| &now.in_sync)
}

impl Cluster {
    /// Returns the id for the next node to add.
    ///
    /// # Errors
    ///
    /// Fails if no controller could register the node, or if the cluster already has [`NODES_MAX`]
    /// nodes.
    pub fn next_id(&self) -> Result<BrokerId, ClusterError> {
        if !self.state.has_majority() {
            let down =
                self.state.nodes.iter().filter(|node| node.voter && node.state() != State::Running);
            return Err(ClusterError::TooFewVoters { down: down.map(NodeState::id).collect() });
        }
        let could_lead = |node: &NodeState| node.voter && self.state.is_available(node.id());
        if let Some(id) = self.state.isolated_ids().first()
            && !self.state.nodes.iter().any(could_lead)
        {
            return Err(ClusterError::Isolated { id: *id });
        }

        let last =
            self.state.nodes.last().map_or(0, |node| node.id().get()).max(self.state.last_id);
        match last.checked_add(1).and_then(BrokerId::new) {
            Some(id) if self.state.nodes.len() < NODES_MAX => Ok(id),
            Some(_) | None => Err(ClusterError::Different {
                name: self.state.name.clone(),
                has: error::format_nodes(&self.state.ids()),
                requested: "another node".to_owned(),
            }),
        }
    }

    /// Starts a new node and waits until it acknowledges a record. Without a `port`, a free one is
    /// chosen.
    ///
    /// The node joins the metadata quorum as an observer, and becomes a voter if `Voting` calls
    /// for one.
    ///
    /// # Cancel safety
    ///
    /// If this fails or is dropped, the node is killed but may stay registered. Call
    /// [`Cluster::forget`] to unregister it.
    pub async fn add(
        &mut self,
        id: BrokerId,
        port: Option<u16>,
        program: &Path,
    ) -> Result<(), ClusterError> {
        // A stopped node's port is free now, but taking it would keep that node from restarting.
        if let Some(port) = port.filter(|port| *port != 0)
            && let Some(other) =
                self.state.nodes.iter().find(|node| [node.port, node.internal_port].contains(&port))
        {
            let holder = Some(format!("node {}", other.id()));
            return Err(ClusterError::PortTaken {
                port,
                what: format!("client listener of node {id}"),
                holder,
            });
        }

        let mut undo =
            StartGuard::new(&self.home, PreviousState::Saved(Box::new(self.state.clone())));
        let dir = self.state.data_root().unwrap_or(self.home.dir()).to_owned();
        let mut node = NodeState::new(id, dir.join(format!("node-{id}")), log_path(&self.home, id));
        node.voter = false;
        node.port = port.unwrap_or(0);
        node.port_fixed = port.is_some();

        // Put the new node on the majority's side of a network partition. Otherwise isolated nodes
        // could reach the others through it.
        let isolated = self.state.isolated_ids();
        self.state.nodes.push(node);
        self.cut(&[id], &isolated)?;
        let to_notify: Vec<BrokerId> =
            isolated.into_iter().filter(|other| self.state.is_running(*other)).collect();
        self.send_faults(&to_notify).await?;

        let started = start::start(&self.home, &mut self.state, &[id], program, &mut undo).await?;
        if self.has_faults(id) {
            start::unless_dead(&started, self.send_faults_after_start(&[id])).await?;
        }
        let readiness = start::wait_until_ready(&self.home, &started, &[]).await?;
        start::reject_full_disk(readiness)?;
        undo.disarm();
        self.sync_voters().await
    }

    /// Unregisters a node after [`Cluster::add`] failed or was dropped. Another node that became a
    /// voter along with it remains a voter.
    pub async fn forget(&mut self, id: BrokerId) -> Result<(), ClusterError> {
        // There is nothing to undo if the node never started.
        let Ok(node) = self.state.node(id) else { return Ok(()) };
        if node.process.is_none() {
            return Ok(());
        }
        // The node was added, and only the last step was dropped.
        if node.alive().is_some() {
            return self.sync_voters().await;
        }

        let unregistering = async {
            self.delete_probe(id).await?;
            // A new topic may have replicas on the node until the controller notices that it is
            // dead.
            loop {
                match self.leave_quorum(id).await {
                    Err(error) if has_replicas(&error) => sleep(POLL_INTERVAL).await,
                    left => return left,
                }
            }
        };
        let quorum = timeout(UNDO_TIMEOUT, unregistering)
            .await
            .unwrap_or(Err(ClusterError::VoterNotRemoved { id, within: UNDO_TIMEOUT }))?;

        self.heal(&[id])?;
        self.state.nodes.retain(|node| node.id() != id);
        self.set_voters(&quorum);
        self.home.write(&self.state)
    }

    /// Deletes the probe topic of an interrupted start, through a node other than `id`. If that
    /// fails, the next readiness probe deletes it.
    async fn delete_probe(&self, id: BrokerId) -> Result<(), ClusterError> {
        let is_usable = |node: &&NodeState| node.id() != id && self.state.is_available(node.id());
        let Some(other) = self.state.nodes.iter().find(is_usable) else { return Ok(()) };
        let address = NodeAddress::of(&self.state, other);
        let secret = self.home.secret()?;
        let _ = probe::delete_probe_topic(&address, &secret).await;
        Ok(())
    }

    /// Reassigns all replicas of node `id` to other nodes and waits until that is complete.
    ///
    /// # Cancel safety
    ///
    /// Reassignments are recorded in `progress` before they start. If this fails or is dropped,
    /// pass it to [`Cluster::cancel_reassignments`].
    pub async fn drain(
        &self,
        id: BrokerId,
        progress: &mut DrainProgress,
    ) -> Result<(), ClusterError> {
        let client = self.state.client_without(id).await?;
        loop {
            let (moves, cluster) = self.state.plan(id).await?;
            if moves.is_empty() {
                let secret = self.home.secret()?;
                if cluster.topics.contains_key(probe::topic_name(&secret).as_str()) {
                    self.delete_probe(id).await?;
                }
                return Ok(());
            }

            progress.moves.extend(moves.iter().cloned());
            let mut requests = Vec::new();
            for (tp, to) in &moves {
                // If someone else is already reassigning the partition away from this node, only
                // wait for that.
                if let Some(before) = cluster.partition(tp).filter(|before| before.replicas != *to)
                {
                    progress.previous_replicas.insert(tp.clone(), before.replicas.clone());
                    requests.push((tp.clone(), Some(to.clone())));
                }
            }

            let results = client.admin().reassign(&requests).await?;
            for (_, result) in results {
                result?;
            }
            // Plan again afterwards, because a topic may have been created during the wait.
            self.allowing_heal(self.wait_for_reassignments(&client, id, &moves)).await?;
        }
    }

    async fn wait_for_reassignments(
        &self,
        client: &Client,
        id: BrokerId,
        moves: &[PlannedReassignment],
    ) -> Result<(), ClusterError> {
        let mut remaining_count = moves.len();
        let mut copied = 0;
        let mut since = Instant::now();
        loop {
            let cluster = client.metadata(Topics::All).await?;
            let held: BTreeSet<TopicPartition> =
                cluster.topics.values().flat_map(|topic| held_by(topic, id)).collect();
            let left: Vec<&PlannedReassignment> =
                moves.iter().filter(|(tp, _)| held.contains(tp)).collect();
            let Some((tp, _)) = left.first() else { return Ok(()) };
            for planned in &left {
                self.state.check_can_complete(planned, &cluster)?;
            }

            if left.len() < remaining_count {
                remaining_count = left.len();
                copied = 0;
                since = Instant::now();
            }
            if since.elapsed() >= STALL_TIMEOUT {
                let copied_now = copied_bytes(client, &cluster, &left).await;
                if copied_now <= copied {
                    return Err(ClusterError::NotMoved {
                        id,
                        tp: tp.clone(),
                        left_count: remaining_count,
                        within: STALL_TIMEOUT,
                    });
                }
                copied = copied_now;
                since = Instant::now();
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Cancels the reassignments in `progress` that have not completed. Their partitions return to
    /// their previous replicas or reassignment target.
    pub async fn cancel_reassignments(
        &self,
        id: BrokerId,
        progress: &DrainProgress,
    ) -> Result<(), ClusterError> {
        if progress.previous_replicas.is_empty() {
            return Ok(());
        }
        let cancelling = async {
            let admin = self.state.client_without(id).await?.admin();
            // Match the target too: after one of ours completed, someone else may have started
            // another for the same partition.
            let ours: BTreeSet<&PlannedReassignment> = progress
                .moves
                .iter()
                .filter(|(tp, _)| progress.previous_replicas.contains_key(tp))
                .collect();
            let in_progress = admin.list_reassignments(None).await?;
            let moving = in_progress.into_iter().map(|moving| (moving.tp.clone(), moving.target()));
            let cancels: Vec<_> =
                moving.filter(|moving| ours.contains(moving)).map(|(tp, _)| (tp, None)).collect();

            let mut restores = Vec::new();
            let results = admin.reassign(&cancels).await?;
            for (tp, cancelled) in results {
                match cancelled {
                    // Cancelling does not restore the replica order, which determines the preferred
                    // leader.
                    Ok(()) => {
                        if let Some(before) = progress.previous_replicas.get(&tp) {
                            restores.push((tp, Some(before.clone())));
                        }
                    }
                    // The reassignment has just completed, or the topic was deleted.
                    Err(
                        ClientError::Broker { code: ErrorCode::NoReassignmentInProgress, .. }
                        | ClientError::Broker { code: ErrorCode::UnknownTopicOrPartition, .. },
                    ) => (),
                    Err(error) => return Err(error.into()),
                }
            }

            let results = admin.reassign(&restores).await?;
            for (_, result) in results {
                result?;
            }
            Ok(())
        };
        timeout(UNDO_TIMEOUT, cancelling)
            .await
            .unwrap_or(Err(ClusterError::NoController { within: UNDO_TIMEOUT }))
    }

    /// Unregisters a drained node, stops it, and deletes its state and data. Call
    /// [`Cluster::drain`] first, with the same `progress`.
    pub async fn decommission(
        &mut self,
        id: BrokerId,
        progress: &mut DrainProgress,
    ) -> Result<(), ClusterError> {
        let mut stalled_since = None;
        // The node keeps running until it has left the quorum. If it is one of two voters, its
        // removal needs its own vote.
        let quorum = loop {
            progress.is_leaving = true;
            let left = self.allowing_heal(self.leave_quorum(id)).await;
            self.state.drop_healed_faults(&self.home);
            match left {
                // A topic was created on the node after the drain.
                Err(error) if has_replicas(&error) => {
                    progress.is_leaving = false;
                    let move_count = progress.moves.len();
                    self.drain(id, progress).await?;
                    if progress.moves.len() > move_count {
                        stalled_since = None;
                    } else {
                        let since = stalled_since.get_or_insert_with(Instant::now);
                        if since.elapsed() >= QUORUM_TIMEOUT {
                            return Err(ClusterError::HiddenReplicas { id });
                        }
                    }
                    sleep(POLL_INTERVAL).await;
                }
                left => break left?,
            }
        };

        self.set_voters(&quorum);
        self.stop(&[id]).await?;
        let data = self.state.node(id)?.data.clone();
        self.state.last_id =
            self.state.nodes.last().map_or(0, |node| node.id().get()).max(self.state.last_id);
        self.state.nodes.retain(|node| node.id() != id);
        self.remove_faults_of(id);
        self.home.write(&self.state)?;
        data_dir::remove(&data)?;
        credentials::write_client_files(&self.home, &self.state)
    }

    async fn leave_quorum(&self, id: BrokerId) -> Result<QuorumInfo, ClusterError> {
        let leaving = async {
            loop {
                // A request may reach the leaving node, which has no controller once it is removed.
                // A new client starts with the other nodes.
                if let Ok(left) = timeout(LEAVE_ATTEMPT_TIMEOUT, self.try_leave_quorum(id)).await {
                    return left;
                }
            }
        };
        timeout(LEAVE_TIMEOUT, leaving)
            .await
            .unwrap_or(Err(ClusterError::VoterNotRemoved { id, within: LEAVE_TIMEOUT }))
    }

    async fn try_leave_quorum(&self, id: BrokerId) -> Result<QuorumInfo, ClusterError> {
        let admin = self.state.client_without(id).await?.admin();
        match admin.unregister_broker(id).await {
            // An earlier attempt may have unregistered it.
            Err(ClientError::Broker { code: ErrorCode::BrokerIdNotRegistered, .. }) | Ok(()) => (),
            Err(error) => return Err(error.into()),
        }
        loop {
            // The controller removes an unregistered node from the quorum.
            let quorum = admin.describe_quorum().await?;
            if quorum.voters.iter().all(|voter| voter.id != id) {
                return Ok(quorum);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Calls [`Cluster::sync_voters`] if an observer is now reachable that the controller is going
    /// to promote.
    pub(in crate::cluster) async fn sync_voters_if_promoting(
        &mut self,
    ) -> Result<(), ClusterError> {
        let (voters, followers): (Vec<&NodeState>, Vec<&NodeState>) =
            self.state.nodes.iter().partition(|node| node.voter);
        let followers_count =
            followers.iter().filter(|node| self.state.is_available(node.id())).count();
        if (Voting { voters_count: voters.len(), followers_count }).lacks_voter() {
            self.sync_voters().await
        } else {
            Ok(())
        }
    }

    /// Waits for the set of voters to stabilize and saves it in the state file.
    ///
    /// The controller promotes observers while the voters are too few or even in number. If the
    /// nodes do not respond in time, the saved voters stay unchanged. That is not an error, because
    /// no caller depends on the result.
    pub(in crate::cluster) async fn sync_voters(&mut self) -> Result<(), ClusterError> {
        let voting = |quorum: &QuorumInfo| Voting {
            voters_count: quorum.voters.len(),
            followers_count: quorum
                .observers
                .iter()
                .filter(|observer| self.state.is_available(observer.id))
                .count(),
        };
        let settled = async {
            let running = self
                .state
                .nodes
                .iter()
                .filter(|node| node.state() == State::Running)
                .map(NodeState::address);
            let client =
                self.state.connect_launcher(&running.collect::<Vec<_>>().join(",")).await.ok()?;
            loop {
                let quorum = client.admin().describe_quorum().await.ok()?;
                if !voting(&quorum).lacks_voter() {
                    return Some(quorum);
                }
                sleep(POLL_INTERVAL).await;
            }
        };

        if let Ok(Some(quorum)) = timeout(QUORUM_TIMEOUT, settled).await {
            self.set_voters(&quorum);
        }
        self.home.write(&self.state)
    }

    fn set_voters(&mut self, quorum: &QuorumInfo) {
        for node in &mut self.state.nodes {
            node.voter = quorum.voters.iter().any(|voter| voter.id == node.id());
        }
    }

    fn remove_faults_of(&mut self, id: BrokerId) {
        let id = id.get();
        self.state.cuts.retain(|(one, other)| *one != id && *other != id);
        self.state.hidden.remove(&id);
        self.state.delays.remove(&id);
    }
}

/// Checks that a majority of the remaining voters is available, counting an observer that would be
/// promoted to replace node `id`.
fn check_majority_without(
    id: BrokerId,
    quorum: &QuorumInfo,
    serves: impl Fn(BrokerId) -> bool,
) -> Result<(), ClusterError> {
    let left = quorum.voters.iter().map(|voter| voter.id).filter(|voter| *voter != id);
    let (serving, down): (Vec<BrokerId>, Vec<BrokerId>) = left.partition(|voter| serves(*voter));
    let is_even = (serving.len() + down.len()).is_multiple_of(2);
    let promoted_count = usize::from(
        is_even && quorum.observers.iter().any(|observer| observer.id != id && serves(observer.id)),
    );
    if serving.len() + promoted_count > down.len() {
        Ok(())
    } else {
        Err(ClusterError::NoMajority { id, down })
    }
}

/// Returns the total size of the target replicas that are not in the ISR yet. Nodes that do not
/// respond count as zero.
async fn copied_bytes(
    client: &Client,
    cluster: &crate::client::Cluster,
    moves: &[&PlannedReassignment],
) -> i64 {
    let moving: BTreeSet<&TopicPartition> = moves.iter().map(|(tp, _)| tp).collect();
    let (dirs, _) =
        client.admin().within(LEAVE_ATTEMPT_TIMEOUT).describe_log_dirs().await.unwrap_or_default();
    let copies = |broker, tp| {
        moving.contains(tp)
            && cluster.partition(tp).is_some_and(|now| !now.in_sync.contains(&broker))
    };
    let sizes = dirs
        .iter()
        .flat_map(|dir| dir.partitions.iter().filter(|size| copies(dir.broker, &size.tp)));
    sizes.map(|size| size.bytes).sum()
}

/// Whether unregistering a node failed because it still has replicas.
fn has_replicas(error: &ClusterError) -> bool {
    matches!(
        error,
        ClusterError::Client(ClientError::Broker { code: ErrorCode::InvalidReplicaAssignment, .. })
    )
}

fn held_by(topic: &TopicInfo, id: BrokerId) -> impl Iterator<Item = TopicPartition> {
    let held = topic.partitions.iter().filter(move |partition| partition.replicas.contains(&id));
    held.map(|partition| topic.tp(partition))
}

/// Chooses a replacement for each replica on node `id`, by the rules for placing new replicas.
///
/// If no node is left to take a replica, an internal topic loses it. For a user's topic that is an
/// error.
fn moves<'a>(
    topics: impl Iterator<Item = &'a TopicInfo>,
    id: BrokerId,
    others: &[BrokerId],
    serves: impl Fn(BrokerId) -> bool,
    rack_of: impl Fn(BrokerId) -> Option<&'a str>,
) -> Result<Vec<PlannedReassignment>, ClusterError> {
    let topics: Vec<&TopicInfo> = topics.collect();
    let hosts = others.iter().map(|other| Host {
        id: *other,
        rack: rack_of(*other),
        is_active: serves(*other),
    });
    let mut placement = Placement::new(
        hosts,
        topics.iter().flat_map(|topic| &topic.partitions).map(|partition| &partition.replicas[..]),
    );

    let mut moves = Vec::new();
    for topic in topics {
        for partition in
            topic.partitions.iter().filter(|partition| partition.replicas.contains(&id))
        {
            let tp = topic.tp(partition);
            let current = &partition.replicas;
            let replicas = match placement.replace(current, id) {
                Some(replicas) => replicas,
                None if topic.internal && current.len() > 1 => {
                    current.iter().copied().filter(|replica| *replica != id).collect()
                }
                None => {
                    return Err(ClusterError::TooFewNodes {
                        tp,
                        replicas: current.len(),
                        left: others.len(),
                    });
                }
            };
            moves.push((tp, replicas));
        }
    }
    Ok(moves)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::client::PartitionInfo;
    use crate::types::{PartitionIndex, TopicName};

    fn ids(numbers: &[i32]) -> Vec<BrokerId> {
        numbers.iter().map(|number| BrokerId::new(*number).unwrap()).collect()
    }

    fn topic(name: &str, internal: bool, replicas: &[&[i32]]) -> TopicInfo {
        let partition = |(index, replicas): (i32, &&[i32])| PartitionInfo {
            index: PartitionIndex::new(index).unwrap(),
            leader: None,
            has_hidden_leader: false,
            epoch: None,
            replicas: ids(replicas),
            in_sync: Vec::new(),
            offline: Vec::new(),
        };
        TopicInfo {
            name: TopicName::new(name).unwrap(),
            id: None,
            internal,
            partitions: (0..).zip(replicas).map(partition).collect(),
        }
    }

    fn check(topics: &[TopicInfo], others: &[i32], expected: &[(&str, &[i32])]) {
        let moves =
            moves(topics.iter(), BrokerId::new(3).unwrap(), &ids(others), |_| true, |_| None)
                .unwrap();
        let moves: Vec<(String, Vec<BrokerId>)> =
            moves.into_iter().map(|(tp, to)| (tp.to_string(), to)).collect();
        let expected: Vec<(String, Vec<BrokerId>)> =
            expected.iter().map(|(tp, to)| ((*tp).to_owned(), ids(to))).collect();
        assert_eq!(moves, expected);
    }

    #[test]
    fn replacement_is_least_loaded_node_and_keeps_replica_order() {
        check(
            &[topic("t", false, &[&[1], &[3], &[3], &[2, 3]])],
            &[1, 2, 4],
            &[("t-1", &[4]), ("t-2", &[1]), ("t-3", &[2, 4])],
        );
        check(&[topic("t", false, &[&[1, 2]])], &[1, 2], &[]);
    }

    #[test]
    fn replacement_prefers_rack_without_replica() {
        let topics = [topic("t", false, &[&[1, 3], &[4], &[4]])];
        let rack_of = |id: BrokerId| Some(if id.get() < 3 { "north" } else { "south" });
        assert_eq!(
            moves(topics.iter(), BrokerId::new(3).unwrap(), &ids(&[1, 2, 4]), |_| true, rack_of)
                .unwrap()[0]
                .1,
            ids(&[1, 4])
        );
    }

    #[test]
    fn only_internal_topics_may_lose_a_replica() {
        check(
            &[topic("__consumer_offsets", true, &[&[3, 1, 2]])],
            &[1, 2],
            &[("__consumer_offsets-0", &[1, 2])],
        );
        let topics = [topic("t", false, &[&[3, 1, 2]])];
        let error =
            moves(topics.iter(), BrokerId::new(3).unwrap(), &ids(&[1, 2]), |_| true, |_| None)
                .unwrap_err();
        assert!(matches!(error, ClusterError::TooFewNodes { replicas: 3, left: 2, .. }), "{error}");
    }
}
