//! Adds or removes one voter of the metadata quorum on an operator's request.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use crate::broker::controller::{Annotation, Command, QuorumRole};
use crate::broker::error::ControlError;
use crate::broker::quorum::{ChangeBasis, MembershipChange, MembershipChangeError, Status};
use crate::protocol::error::ErrorCode;
use crate::types::BrokerId;

use super::ControllerClient;
use super::driver::DriverCommand;
use super::recovery::list;

/// How long the nodes have to show that they are alive and have caught up.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(3);
const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);
const TRANSFER_BACKOFF: Duration = Duration::from_millis(130);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Why the voters were not changed. The texts go to the client.
#[derive(Debug, thiserror::Error)]
pub enum VoterError {
    #[error("Node {0} is already a voter.")]
    AlreadyVoter(BrokerId),
    #[error("Node {id} is not a voter. The voters are {}.", list(voters))]
    NotVoter { id: BrokerId, voters: BTreeSet<BrokerId> },
    #[error(
        "Node {0} has not joined the cluster. Start it with the cluster's secret and --peers \
         first."
    )]
    Unknown(BrokerId),
    #[error("Node {0} is the only voter. Add another one first.")]
    LastVoter(BrokerId),
    #[error(
        "Node {0} is offline or has not caught up with the metadata log. Start it, or retry later."
    )]
    Behind(BrokerId),
    #[error(
        "The quorum would lose its majority: the voters would be {}, with {} offline or behind. \
         Start or remove those voters first.",
        list(voters),
        list(offline)
    )]
    NoMajority { voters: BTreeSet<BrokerId>, offline: BTreeSet<BrokerId> },
    #[error(transparent)]
    Control(#[from] ControlError),
}

impl VoterError {
    pub fn code(&self) -> ErrorCode {
        match self {
            VoterError::AlreadyVoter(_) => ErrorCode::DuplicateVoter,
            VoterError::NotVoter { .. } => ErrorCode::VoterNotFound,
            VoterError::Unknown(_) => ErrorCode::BrokerIdNotRegistered,
            VoterError::LastVoter(_) | VoterError::Behind(_) | VoterError::NoMajority { .. } => {
                ErrorCode::InvalidRequest
            }
            VoterError::Control(error) => crate::broker::to_wire::control(error),
        }
    }
}

impl ControllerClient {
    /// Gives a node a role, and returns when the change is committed. Concurrent changes run one
    /// after the other.
    ///
    /// Fails with `NotController` unless this node is the controller. A controller that is to be
    /// removed first transfers its leadership.
    pub(crate) async fn change_voter(
        &self,
        id: BrokerId,
        role: QuorumRole,
    ) -> Result<(), VoterError> {
        let _guard = self.quorum.changing_members.lock().await;
        let term = self.quorum.roles.role().term;
        // Committing the barrier also completes any change that is in progress. A node that has
        // just died will lack this entry, so it does not count as caught up.
        let barrier = self.decide_locally(Command::Barrier).await?.index;
        let status = self.leader_status().await?;
        let basis = ChangeBasis { term, voters: status.voters.clone() };
        let voters = self.voters_after(status, id, role)?;
        self.await_majority(&voters, (role == QuorumRole::Voter).then_some(id), barrier).await?;
        if id == self.metadata.node_id() {
            let error = self.resign().await;
            return Err(error.into());
        }

        // The role is recorded first, so that no later controller undoes the change.
        self.decide_locally(Command::Annotate(Annotation::QuorumRole(id, role))).await?;
        let proposed = self.quorum.driver.call(|reply| match role {
            QuorumRole::Voter => {
                DriverCommand::Change(MembershipChange::AddVoter(id), basis, reply)
            }
            QuorumRole::Observer => DriverCommand::Demote(id, basis, reply),
        });
        let index = match proposed.await {
            Ok(Ok(proposed)) => proposed.index,
            Ok(Err(MembershipChangeError::Already)) => return Ok(()),
            Ok(Err(MembershipChangeError::NotLeader(_) | MembershipChangeError::Leader)) => {
                return Err(ControlError::NotController.into());
            }
            Ok(Err(MembershipChangeError::InProgress)) | Err(_) => {
                return Err(ControlError::Busy.into());
            }
        };
        if !self.metadata.wait_for(index, Instant::now() + COMMIT_TIMEOUT).await {
            return Err(ControlError::TimedOut.into());
        }

        // Another leader may have replaced the entry.
        if self.leader_status().await?.voters == voters {
            Ok(())
        } else {
            Err(ControlError::Lost.into())
        }
    }

    fn voters_after(
        &self,
        status: Status,
        id: BrokerId,
        role: QuorumRole,
    ) -> Result<BTreeSet<BrokerId>, VoterError> {
        let Status { mut voters, learners, .. } = status;
        match role {
            QuorumRole::Voter if voters.contains(&id) => return Err(VoterError::AlreadyVoter(id)),
            QuorumRole::Voter if self.metadata.image().broker(id).is_none() => {
                return Err(VoterError::Unknown(id));
            }
            QuorumRole::Voter if !learners.contains(&id) => return Err(VoterError::Behind(id)),
            QuorumRole::Voter => voters.insert(id),
            QuorumRole::Observer if !voters.contains(&id) => {
                return Err(VoterError::NotVoter { id, voters });
            }
            QuorumRole::Observer if voters.len() == 1 => return Err(VoterError::LastVoter(id)),
            QuorumRole::Observer => voters.remove(&id),
        };
        Ok(voters)
    }

    /// Waits until the added node and a majority of `voters` have the entry at `index`.
    async fn await_majority(
        &self,
        voters: &BTreeSet<BrokerId>,
        added: Option<BrokerId>,
        index: u64,
    ) -> Result<(), VoterError> {
        let deadline = Instant::now() + CATCH_UP_TIMEOUT;
        loop {
            let status = self.leader_status().await?;
            let is_offline = |id: &BrokerId| {
                *id != status.me
                    && status.progress.get(id).is_none_or(|progress| progress.matched < index)
            };
            let offline: BTreeSet<BrokerId> = voters.iter().copied().filter(is_offline).collect();
            let error = match added.filter(is_offline) {
                Some(id) => VoterError::Behind(id),
                None if 2 * offline.len() >= voters.len() => {
                    VoterError::NoMajority { voters: voters.clone(), offline }
                }
                None => return Ok(()),
            };
            if Instant::now() >= deadline {
                return Err(error);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Transfers the leadership, and returns the error that sends the request to the next
    /// controller.
    async fn resign(&self) -> ControlError {
        let role = self.quorum.roles.role();
        let deadline = Instant::now() + COMMIT_TIMEOUT;
        while Instant::now() < deadline {
            // A transfer fails if the successor does not catch up within an election timeout.
            let _ = self.quorum.driver.try_send(DriverCommand::TransferLeadership);
            if !role.is_active_leader {
                return ControlError::NotController;
            }
            if timeout(TRANSFER_BACKOFF, self.quorum.roles.changed_from(role)).await.is_ok() {
                return ControlError::NotController;
            }
        }
        ControlError::TimedOut
    }

    async fn leader_status(&self) -> Result<Status, ControlError> {
        match self.quorum.status().await {
            Ok(status) if status.is_active_leader => Ok(status),
            Ok(_) | Err(_) => Err(ControlError::NotController),
        }
    }
}

/// Returns a warning if the voters in `--peers` are not the cluster's.
pub(super) fn peers_mismatch(
    peers: &BTreeSet<BrokerId>,
    voters: &BTreeSet<BrokerId>,
) -> Option<String> {
    let add = peers.difference(voters).map(|id| format!("'klog cluster quorum add {id}'"));
    let remove = voters.difference(peers).map(|id| format!("'klog cluster quorum remove {id}'"));
    let commands = add.chain(remove).collect::<Vec<_>>().join(", then ");
    let peers = list(peers);
    let voters = list(voters);
    (!commands.is_empty()).then(|| {
        format!(
            "--peers lists {peers}, but the voters are {voters}: it does not change them. Correct \
             --peers, or run {commands}"
        )
    })
}
