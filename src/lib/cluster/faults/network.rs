//! Injects network faults: partitions between nodes, delays, and nodes that clients cannot reach.
//!
//! The cluster state holds all faults. Each node is sent the ones that concern it, and is sent them
//! again after a restart or a pause.

use std::time::Duration;

use crate::broker::peer::PeerError;
use crate::cluster::lifecycle::start::READY_TIMEOUT;
use crate::cluster::monitor::probe;
use crate::cluster::{Cluster, ClusterError, ClusterState, State};
use crate::protocol::api::k01_fetch::FetchRequest;
use crate::protocol::api::k30003_faults::FaultsRequest;
use crate::types::{BrokerId, Offset, TopicPartition, Uuid};

/// The maximum network delay that the command line accepts, in milliseconds.
pub const DELAY_MS_MAX: u32 = 60_000;

/// How long a node may take to apply its faults. A paused node never responds.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

impl Cluster {
    /// Blocks all traffic between the nodes in `one` and the nodes in `other`. Takes effect at
    /// [`Cluster::tell_faults`].
    pub fn cut(&mut self, one: &[BrokerId], other: &[BrokerId]) -> Result<(), ClusterError> {
        self.check_nodes_exist(one.iter().chain(other))?;
        for (a, b) in one.iter().flat_map(|a| other.iter().map(move |b| (a.get(), b.get()))) {
            self.state.cuts.insert((a.min(b), a.max(b)));
        }
        Ok(())
    }

    /// Makes these nodes unreachable for clients. Takes effect at [`Cluster::tell_faults`].
    pub fn hide(&mut self, ids: &[BrokerId]) -> Result<(), ClusterError> {
        self.check_nodes_exist(ids.iter())?;
        self.state.hidden.extend(ids.iter().map(|id| id.get()));
        Ok(())
    }

    /// Delays what node `id` sends to other nodes by `ms` milliseconds; 0 removes the delay. Takes
    /// effect at [`Cluster::tell_faults`].
    pub fn delay(&mut self, id: BrokerId, ms: u32) -> Result<(), ClusterError> {
        self.check_nodes_exist([id].iter())?;
        if ms == 0 {
            self.state.delays.remove(&id.get());
        } else {
            self.state.delays.insert(id.get(), ms);
        }
        Ok(())
    }

    /// Removes the network faults of these nodes, or of all nodes if `ids` is empty. Takes effect
    /// at [`Cluster::tell_faults`].
    ///
    /// If `ids` is empty, the request faults of `klog cluster fault` also end, at once.
    pub fn heal(&mut self, ids: &[BrokerId]) -> Result<(), ClusterError> {
        if ids.is_empty() {
            self.clear_request_faults()?;
        }
        self.heal_network(ids)
    }

    /// Like [`Cluster::heal`], but keeps the request faults.
    pub(in crate::cluster) fn heal_network(
        &mut self,
        ids: &[BrokerId],
    ) -> Result<(), ClusterError> {
        self.check_nodes_exist(ids.iter())?;
        let is_selected =
            |id: i32| ids.is_empty() || ids.iter().any(|is_selected| is_selected.get() == id);
        self.state.cuts.retain(|(one, other)| !is_selected(*one) && !is_selected(*other));
        self.state.hidden.retain(|id| !is_selected(*id));
        self.state.delays.retain(|id, _| !is_selected(*id));
        Ok(())
    }

    /// Makes a running node verify the batch at an offset now, instead of at its next scrub.
    /// Returns whether it responded.
    pub async fn request_verification(
        &self,
        id: BrokerId,
        tp: &TopicPartition,
        at: Offset,
    ) -> bool {
        /// The last version of Fetch that identifies topics by name.
        const BY_NAME: i16 = 12;
        let request = async {
            let node = self.state.node(id).ok().filter(|node| node.state() == State::Running)?;
            let secret = self.home.secret().ok()?;
            let address = node.internal_address();
            let connection =
                probe::connect_internal(&address, id, &secret, REQUEST_TIMEOUT).await.ok()?;
            connection.call(BY_NAME, &FetchRequest::for_repair(tp, Uuid::ZERO, at)).await.ok()
        };
        let response = tokio::time::timeout(REQUEST_TIMEOUT, request).await;
        matches!(response, Ok(Some(_)))
    }

    fn check_nodes_exist<'a>(
        &self,
        ids: impl Iterator<Item = &'a BrokerId>,
    ) -> Result<(), ClusterError> {
        for id in ids {
            self.state.node(*id)?;
        }
        Ok(())
    }

    /// Saves the network faults and applies them to every running node.
    ///
    /// # Errors
    ///
    /// Returns [`ClusterError::Fault`] for the first node that could not be updated, after trying
    /// all the others.
    pub async fn tell_faults(&mut self) -> Result<(), ClusterError> {
        self.home.write(&self.state)?;
        let running: Vec<BrokerId> = self
            .state
            .nodes
            .iter()
            .filter(|node| node.state() == State::Running)
            .map(|node| node.id())
            .collect();
        self.send_faults(&running).await?;
        self.sync_voters_if_promoting().await
    }

    /// Sends each of these nodes its faults. Continues after a failure, and returns the first one.
    pub(in crate::cluster) async fn send_faults(
        &self,
        ids: &[BrokerId],
    ) -> Result<(), ClusterError> {
        self.send_faults_within(ids, REQUEST_TIMEOUT).await
    }

    /// Like [`Cluster::send_faults`], with a longer timeout for nodes that are still starting.
    pub(in crate::cluster) async fn send_faults_after_start(
        &self,
        ids: &[BrokerId],
    ) -> Result<(), ClusterError> {
        self.send_faults_within(ids, READY_TIMEOUT).await
    }

    async fn send_faults_within(
        &self,
        ids: &[BrokerId],
        within: Duration,
    ) -> Result<(), ClusterError> {
        let secret = self.home.secret()?;
        let mut outcome = Ok(());
        for id in ids {
            let node = self.state.node(*id)?;
            let request = faults_request(&self.state, *id);
            let address = node.internal_address();
            let sending = send(&address, *id, &secret, &request, within);
            let sent = tokio::time::timeout(within, sending).await;
            let reason = match sent {
                Ok(Ok(())) => continue,
                Ok(Err(error)) => error.to_string(),
                Err(_) => format!("no response within {within:?}"),
            };
            outcome = outcome.and(Err(ClusterError::Fault { id: *id, reason }));
        }
        outcome
    }

    /// Whether any network fault involves this node.
    pub(in crate::cluster) fn has_faults(&self, id: BrokerId) -> bool {
        faults_request(&self.state, id) != FaultsRequest::default()
    }
}

fn faults_request(state: &ClusterState, id: BrokerId) -> FaultsRequest {
    let node_id = id.get();
    let other = |(one, other): &(i32, i32)| {
        if *one == node_id { Some(*other) } else { (*other == node_id).then_some(*one) }
    };
    FaultsRequest {
        blocked: state.cuts.iter().filter_map(other).collect(),
        delay_ms: state.delays.get(&node_id).map_or(0, |ms| i32::try_from(*ms).unwrap_or(i32::MAX)),
        clients_blocked: state.hidden.contains(&node_id),
    }
}

async fn send(
    address: &str,
    id: BrokerId,
    secret: &str,
    request: &FaultsRequest,
    within: Duration,
) -> Result<(), PeerError> {
    let connection = probe::connect_internal(address, id, secret, within).await?;
    connection.call(0, request).await?;
    Ok(())
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::cluster::{Home, NodeState};

    fn ids(numbers: &[i32]) -> Vec<BrokerId> {
        numbers.iter().map(|number| BrokerId::new(*number).unwrap()).collect()
    }

    #[tokio::test]
    async fn each_node_gets_only_its_own_faults() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::at(dir.path());
        let nodes = ids(&[1, 2, 3, 4])
            .into_iter()
            .map(|id| NodeState::new(id, "d".into(), "l".into()))
            .collect();
        home.write(&ClusterState::new("t".to_owned(), nodes)).unwrap();
        let mut cluster = Cluster::open(&home).await.unwrap();
        let blocked = |cluster: &Cluster| {
            ids(&[1, 2, 3, 4])
                .into_iter()
                .map(|id| faults_request(&cluster.state, id).blocked)
                .collect::<Vec<_>>()
        };

        cluster.cut(&ids(&[1, 2]), &ids(&[3])).unwrap();
        cluster.cut(&ids(&[3]), &ids(&[1])).unwrap();
        assert_eq!(blocked(&cluster), [vec![3], vec![3], vec![1, 2], vec![]]);
        cluster.delay(ids(&[4])[0], 50).unwrap();
        cluster.hide(&ids(&[4])).unwrap();
        assert_eq!(
            faults_request(&cluster.state, ids(&[4])[0]),
            FaultsRequest { blocked: vec![], delay_ms: 50, clients_blocked: true }
        );

        cluster.heal(&ids(&[1])).unwrap();
        assert_eq!(blocked(&cluster), [vec![], vec![3], vec![2], vec![]]);
        assert!(cluster.has_faults(ids(&[4])[0]));
        cluster.heal(&[]).unwrap();
        assert!(ids(&[1, 2, 3, 4]).into_iter().all(|id| !cluster.has_faults(id)));
        assert!(cluster.cut(&ids(&[1]), &ids(&[9])).is_err());
    }
}
