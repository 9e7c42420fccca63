//! Why a share group request fails.

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ShareError {
    #[error("{0}")]
    Invalid(&'static str),
    #[error("the group id must not be empty")]
    InvalidGroupId,
    #[error("the share group does not exist")]
    GroupNotFound,
    #[error(
        "the group is not a share group: use another group id, or delete the consumer group first"
    )]
    NotShareGroup,
    #[error("the group has active members: stop them first")]
    NonEmptyGroup,
    #[error("the group is full: see group.share.max.size")]
    GroupFull,
    #[error("the member is not in the group and must rejoin")]
    UnknownMember,
    #[error("the member epoch is fenced: the member must rejoin")]
    FencedMember,
    #[error("the share group has no state for this topic or partition")]
    NoState,
    #[error("the partition has a new leader, or the group's offsets were changed")]
    FencedState,
    #[error(
        "the member does not hold the record: its lock expired, or it was already acknowledged"
    )]
    NotAcquired,
    #[error("the group does not allow lock renewal: see share.renew.acknowledge.enable")]
    RenewalDisabled,
    #[error("the share session does not exist")]
    SessionNotFound,
    #[error("the share session epoch is not the expected one")]
    InvalidSessionEpoch,
    #[error(
        "the broker has too many share sessions (group.share.max.share.sessions), or too many \
         partitions in them"
    )]
    SessionLimit,
    #[error("this broker is not the group's coordinator")]
    NotCoordinator,
    #[error("the coordinator is loading")]
    Loading,
    #[error("the coordinator cannot read or replicate the group's state")]
    Unavailable,
    #[error("the log could not be searched for the start offset")]
    Storage,
    #[error("the acknowledgement was not stored in time: the records may be delivered again")]
    Unconfirmed,
}
