//! Key 79, ShareAcknowledge: accepts, releases, rejects or renews acquired records, and may close
//! the share session.

use std::collections::BTreeMap;

use crate::broker::api::context::Context;
use crate::broker::coordinator::share::{OPEN_EPOCH, SessionUpdate, ShareError};
use crate::protocol::api::k79_share_acknowledge::{
    ResponsePartition, ResponseTopic, ShareAcknowledgeRequest, ShareAcknowledgeResponse,
};

use super::share::{Failure, Redirects, SessionRequest};

pub async fn handle(
    cx: &Context,
    _version: i16,
    request: ShareAcknowledgeRequest,
) -> ShareAcknowledgeResponse {
    let failed = |failure: Failure| ShareAcknowledgeResponse {
        error_code: failure.code(),
        error_message: failure.message(),
        ..Default::default()
    };
    acknowledge(cx, request).await.unwrap_or_else(failed)
}

async fn acknowledge(
    cx: &Context,
    request: ShareAcknowledgeRequest,
) -> Result<ShareAcknowledgeResponse, Failure> {
    if request.share_session_epoch == OPEN_EPOCH {
        return Err(ShareError::InvalidSessionEpoch.into());
    }
    let update = SessionUpdate { epoch: request.share_session_epoch, ..SessionUpdate::default() };
    let session = SessionRequest::begin(
        cx,
        request.group_id.as_deref(),
        request.member_id.as_deref(),
        update,
    )?;
    let results = session.acknowledge(request.topics, request.is_renew_ack).await;

    let mut redirects = Redirects::default();
    let mut topics = BTreeMap::<_, Vec<_>>::new();
    for (id, failure) in results {
        let current_leader = redirects.add(cx, id, &[failure.code()]);
        let result = ResponsePartition {
            partition_index: id.1,
            error_code: failure.code(),
            error_message: failure.message(),
            current_leader,
        };
        topics.entry(id.0).or_default().push(result);
    }
    Ok(ShareAcknowledgeResponse {
        acquisition_lock_timeout_ms: session.config.lock_ms.cast_signed(),
        responses: topics
            .into_iter()
            .map(|(topic_id, partitions)| ResponseTopic { topic_id, partitions })
            .collect(),
        node_endpoints: redirects.endpoints(cx),
        ..Default::default()
    })
}
