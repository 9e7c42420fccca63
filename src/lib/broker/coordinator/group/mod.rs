//! The group coordinator: membership, rebalances and committed offsets for one
//! partition of `__consumer_offsets`.
//!
//! [`Groups`] is a state machine. It takes [`Event`]s and the time, returns [`Effect`]s, and
//! performs no I/O.
//!
//! In a *classic* group, one member computes the assignment. Such a group has these states:
//!
//! | From | To | Trigger |
//! |---|---|---|
//! | Empty | PreparingRebalance | The first member joins |
//! | PreparingRebalance | CompletingRebalance | All members have rejoined, or the rebalance timeout expires |
//! | PreparingRebalance | Empty | No member is left |
//! | CompletingRebalance | Stable | The leader's assignment is committed |
//! | CompletingRebalance, Stable | PreparingRebalance | A member joins, leaves, expires or never syncs |
//! | Empty | Dead | The group is deleted or expires. It is removed once its tombstone is committed |
//!
//! In a *consumer* group (KIP-848), the coordinator computes the assignment. See `consumer/`.
//! In a *streams* group (KIP-1071), it assigns the tasks of a topology. See `streams/`. What the
//! two have in common is in `membership/`.

mod cluster;
mod event;
mod groups;
mod heartbeat;
mod ids;

mod members;
mod state;

mod join;
mod leave;
mod missing_topics;
mod rebalance;
mod sync;

mod consumer;
mod membership;
mod streams;

mod appends;
mod codec;
mod context;
mod history;
mod offsets;
mod record;
mod staged;
mod subscription;
mod timers;

#[cfg(test)]
mod script;
#[cfg(test)]
mod tests;

pub use cluster::{
    Authorization, ClusterView, ConsumerGroupConfig, StreamsGroupConfig, TopicIdPartition,
};
pub use consumer::{
    Assignor, ConsumerDescription, ConsumerGroupDescription, ConsumerHeartbeat,
    ConsumerHeartbeatReply,
};
pub use event::{
    AppendFailure, AppendId, ClassicGroupDescription, CommitOffsets, DescribedMember, Effect,
    EndTransaction, Event, Expulsion, GroupCoordinatorConfig, GroupError, GroupListing, GroupState,
    Join, JoinRejection, JoinReply, LeavingMember, MemberRef, MigrationPolicy, Now, OffsetToCommit,
    Reply, Sync, Ticket,
};
pub use groups::Groups;
pub use heartbeat::HeartbeatKind;
pub use history::Rebalances;
pub use ids::{Generation, InstanceId, MemberId, Protocol};
pub use record::{Committed, GroupRecord, Record};
pub use streams::{StreamsHeartbeat, StreamsHeartbeatReply, StreamsStatus};
