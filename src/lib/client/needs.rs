//! What a request says that its older versions have no place for, and that must not go unsaid: the broker would do something else, and say
//! that it went well. Must never know what a broker offers.

use std::any::Any;

use crate::wire::api::k03_metadata::MetadataRequest;
use crate::wire::api::k11_join_group::JoinGroupRequest;
use crate::wire::api::k19_create_topics::CreateTopicsRequest;
use crate::wire::api::k43_elect_leaders::ElectLeadersRequest;

/// The feature of [`ClientError::Unsupported`](super::ClientError::Unsupported) where a broker has to be told both numbers (before KIP-464).
pub const TOPIC_DEFAULTS: &str = "new topics without a number of partitions and of replicas";

/// The first version that can carry this request, and the feature that needs it; `None` where every version can.
pub(super) fn needs(request: &dyn Any) -> Option<(i16, &'static str)> {
    if let Some(request) = request.downcast_ref::<MetadataRequest>() {
        let must_not_make = !request.allow_auto_topic_creation && request.topics.as_ref().is_some_and(|topics| !topics.is_empty());
        return must_not_make.then_some((4, "asking for a topic without making it (Kafka 0.11 does)"));
    }
    if let Some(request) = request.downcast_ref::<JoinGroupRequest>() {
        return request.group_instance_id.is_some().then_some((5, "static members (group.instance.id)"));
    }
    if let Some(request) = request.downcast_ref::<CreateTopicsRequest>() {
        let mut unassigned = request.topics.iter().filter(|topic| topic.assignments.is_empty());
        return unassigned.any(|topic| topic.num_partitions == -1 || topic.replication_factor == -1).then_some((4, TOPIC_DEFAULTS));
    }
    let request = request.downcast_ref::<ElectLeadersRequest>()?;
    (request.election_type != 0).then_some((1, "unclean elections"))
}
