//! The share group protocol (KIP-932) for the heartbeat driver. Assignments are not exclusive, so
//! nothing has to be revoked.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use super::Shared;
use crate::client::consumer::group::{Interrupt, Protocol, is_fenced};
use crate::client::{ClientError, CoordinatorKey, ErrorCode, Recipient};
use crate::protocol::api::k76_share_group_heartbeat::ShareGroupHeartbeatRequest;
use crate::types::backoff::Backoff;

const JOIN_EPOCH: i32 = 0;
const LEAVE_EPOCH: i32 = -1;
/// After this time the coordinator is looked up again, well within the default session timeout of
/// 45 s.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(10);
const INTERVAL_MIN: Duration = Duration::from_millis(50);

pub(super) struct ShareProtocol {
    shared: Arc<Shared>,
    epoch: i32,
    interval: Duration,
    has_all_topics: bool,
    /// The number of consecutive heartbeats that were sent early because topics were missing.
    early_heartbeats: u32,
}

impl Protocol for ShareProtocol {
    /// The next heartbeat joins if necessary.
    async fn join(&mut self) -> Result<Duration, Interrupt> {
        Ok(self.next_delay())
    }

    async fn heartbeat(&mut self) -> Result<Duration, Interrupt> {
        let result = tokio::time::timeout(HEARTBEAT_TIMEOUT, self.send_heartbeat()).await;
        result.unwrap_or_else(|_| {
            Err(ClientError::broker(self.subject(), ErrorCode::CoordinatorNotAvailable, None))
        })?;
        self.shared.update(|state| state.on_heartbeat(Ok(())));
        Ok(self.next_delay())
    }

    /// Continues even after a fatal error, because the caller can still acknowledge records.
    async fn recover(&mut self, interrupt: Interrupt) -> ControlFlow<()> {
        self.has_all_topics = false;
        if let Interrupt::Retriable(error) | Interrupt::Fatal(error) = interrupt {
            self.shared.update(|state| state.on_heartbeat(Err(error)));
        }
        ControlFlow::Continue(())
    }
}

impl ShareProtocol {
    pub fn new(shared: Arc<Shared>) -> ShareProtocol {
        ShareProtocol {
            shared,
            epoch: JOIN_EPOCH,
            interval: INTERVAL_MIN,
            has_all_topics: false,
            early_heartbeats: 0,
        }
    }

    fn next_delay(&mut self) -> Duration {
        // The coordinator assigns a topic only after initializing its state, which takes much less
        // than a heartbeat interval.
        let delay = if self.has_all_topics {
            self.interval
        } else {
            Backoff { first: INTERVAL_MIN, max: self.interval }.jittered(self.early_heartbeats / 2)
        };
        self.early_heartbeats =
            if self.has_all_topics { 0 } else { self.early_heartbeats.saturating_add(1) };
        delay
    }

    pub async fn send_heartbeat(&mut self) -> Result<(), ClientError> {
        let Shared { client, group, topics, .. } = &*self.shared;
        // A request with the subscription always gets the assignment, so a lost response does no
        // harm.
        let request = ShareGroupHeartbeatRequest {
            rack_id: Some(client.config().rack.clone()).filter(|rack| !rack.is_empty()),
            subscribed_topic_names: Some(topics.iter().map(ToString::to_string).collect()),
            ..request(&self.shared, self.epoch)
        };
        let key = CoordinatorKey::group(group);
        let response = client
            .request(Recipient::Coordinator(&key), &request)
            .retry(|response| response.error_code)
            .send()
            .await?;

        if self.epoch != JOIN_EPOCH && is_fenced(response.error_code.into()) {
            self.epoch = JOIN_EPOCH;
            self.has_all_topics = false;
            return Ok(());
        }
        ClientError::check(|| self.subject(), response.error_code, response.error_message)?;
        self.epoch = response.member_epoch;
        self.interval =
            Duration::from_millis(response.heartbeat_interval_ms.try_into().unwrap_or(0))
                .max(INTERVAL_MIN);
        if let Some(assignment) = response.assignment {
            let assigned = assignment.topic_partitions;
            self.has_all_topics = assigned.len() >= topics.len();
            let keys = assigned
                .iter()
                .flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic_id, *index)))
                .collect();
            self.shared.update(|state| state.assign(keys));
        }
        Ok(())
    }

    fn subject(&self) -> String {
        format!("group '{}'", self.shared.group)
    }
}

/// Leaves the group. If that fails, the coordinator removes the member after its session timeout.
pub(super) async fn leave(shared: &Shared) {
    let _ = shared
        .client
        .leave_group(&shared.group, &request(shared, LEAVE_EPOCH), |response| response.error_code)
        .await;
}

fn request(shared: &Shared, member_epoch: i32) -> ShareGroupHeartbeatRequest {
    ShareGroupHeartbeatRequest {
        group_id: shared.group.clone(),
        member_id: shared.member_id.clone(),
        member_epoch,
        rack_id: None,
        subscribed_topic_names: None,
    }
}
