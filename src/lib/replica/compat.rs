//! Keeps the names of earlier releases compiling.

use super::{FollowerAction, FollowerFetch, FollowerLog, LeaderResponse, Replica, ReplicaError};
use crate::types::{BrokerEpoch, BrokerId, LeaderEpoch};

#[doc(hidden)]
#[deprecated = "renamed"]
pub use super::{
    FollowerAction as Todo, FollowerFetch as CopyAsk, IsrResponse as IsrAnswer,
    LeaderResponse as LeaderSaid, LogOffsets as LogMarks, ReplicaConfig as ReplicaRules,
    ReplicaError as Refusal,
};

impl Replica {
    #[doc(hidden)]
    #[deprecated = "use `next_fetch`"]
    pub fn copy_ask(&self, last_epoch: Option<LeaderEpoch>) -> Option<FollowerFetch> {
        self.next_fetch(last_epoch)
    }

    #[doc(hidden)]
    #[deprecated = "use `handle_fetch_response`"]
    pub fn copied(
        &self,
        request: &FollowerFetch,
        log: FollowerLog,
        response: LeaderResponse,
    ) -> FollowerAction {
        self.handle_fetch_response(request, log, response)
    }

    #[doc(hidden)]
    #[deprecated = "use `check_follower`"]
    pub fn follower(
        &self,
        by: BrokerId,
        broker_epoch: Option<BrokerEpoch>,
    ) -> Result<(), ReplicaError> {
        self.check_follower(by, broker_epoch)
    }

    #[doc(hidden)]
    #[deprecated = "use `check_leader`"]
    pub fn lead(&self, claimed: Option<LeaderEpoch>) -> Result<LeaderEpoch, ReplicaError> {
        self.check_leader(claimed)
    }

    #[doc(hidden)]
    #[deprecated = "use `check_readable`"]
    pub fn serve(
        &self,
        as_node: Option<BrokerId>,
        any_replica: bool,
        claimed: Option<LeaderEpoch>,
    ) -> Result<LeaderEpoch, ReplicaError> {
        self.check_readable(as_node, any_replica, claimed)
    }

    #[doc(hidden)]
    #[deprecated = "use `check_leader_epoch`"]
    pub fn known(&self, claimed: Option<LeaderEpoch>) -> Result<LeaderEpoch, ReplicaError> {
        self.check_leader_epoch(claimed)
    }

    #[doc(hidden)]
    #[deprecated = "use `check_high_watermark`"]
    pub fn mark_is_settled(&self) -> Result<(), ReplicaError> {
        self.check_high_watermark()
    }
}
