//! Keeps the names of earlier releases compiling.

#[doc(hidden)]
#[deprecated = "renamed"]
pub use super::{
    Authorization as Rights, ClassicGroupDescription as Described,
    ConsumerDescription as DescribedConsumer, ConsumerGroupConfig as ConsumerRules,
    ConsumerGroupDescription as DescribedConsumers, ConsumerGroupRecord as ConsumersRecord,
    ConsumerHeartbeat as Beat, ConsumerHeartbeatReply as Beaten,
    GroupCoordinatorConfig as GroupRules, GroupListing as Listed, HeartbeatKind as Purpose,
    InvalidHeartbeat as BadBeat, JoinRejection as JoinRefused, JoinReply as Joined,
    LeavingMember as Leaving, MemberRef as Whom, MigrationPolicy as Migration, SyncReply as Synced,
    TopicIdPartition as Slot,
};
