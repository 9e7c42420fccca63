//! The part of a group member that the classic and the consumer protocol share: its identity, and
//! the rebalance events for the caller.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use super::Interrupt;
use super::leave::leave;
use crate::client::admin::Membership;
use crate::client::consumer::Event;
use crate::client::consumer::state::Shared;
use crate::client::{Client, ClientError, Cluster, ErrorCode, GroupProtocol, Topics};
use crate::host::Instant;
use crate::types::{TopicName, TopicPartition};

/// A consumer's membership in its group.
pub(super) struct Member {
    pub client: Client,
    pub shared: Arc<Shared>,
    pub group: String,
    pub subscribed: Subscribed,
    pub id: String,
    /// The generation of a classic group, or the member epoch. `None` outside the group.
    pub epoch: Option<i32>,
    pub owned: BTreeSet<TopicPartition>,
    /// Whether the caller has been told that `owned` is the complete assignment.
    pub is_announced: bool,
    /// The number of consecutive retriable errors.
    pub failures: u32,
}

/// The topics that a consumer subscribes to.
#[derive(Clone, Debug)]
pub(in crate::client::consumer) enum Subscribed {
    Topics(BTreeSet<TopicName>),
    Pattern(regex::Regex),
}

impl Member {
    pub fn new(
        client: Client,
        shared: Arc<Shared>,
        group: String,
        subscribed: Subscribed,
    ) -> Member {
        Member {
            client,
            shared,
            group,
            subscribed,
            id: String::new(),
            epoch: None,
            owned: BTreeSet::new(),
            is_announced: false,
            failures: 0,
        }
    }

    /// Makes the member id and epoch available to offset commits and to [`leave`].
    pub fn publish(&self) {
        self.shared.state().membership = Membership {
            generation: self.epoch,
            member_id: self.id.clone(),
            instance_id: self.instance_id(),
        };
        self.shared.epoch_changed.notify_waiters();
    }

    pub fn instance_id(&self) -> Option<String> {
        self.shared.config.instance_id.clone()
    }

    pub fn rack(&self) -> Option<String> {
        Some(self.client.config().rack.clone()).filter(|rack| !rack.is_empty())
    }

    pub fn error(&self, code: ErrorCode, message: Option<String>) -> ClientError {
        ClientError::broker(format!("group '{}'", self.group), code, message)
    }

    /// Fetches metadata for the subscribed topics, or for all topics with a pattern.
    pub async fn refresh_metadata(&self) -> Result<Arc<Cluster>, ClientError> {
        match &self.subscribed {
            Subscribed::Topics(topics) => {
                self.client.metadata(Topics::Named(&Vec::from_iter(topics.iter().cloned()))).await
            }
            Subscribed::Pattern(_) => self.client.metadata(Topics::All).await,
        }
    }

    /// Returns the partitions that the caller gets to read. A KIP-848 coordinator also matches a
    /// pattern against internal topics. These are hidden, because a consumer that read its own
    /// offset commits would never reach the end.
    pub fn visible(&self, partitions: &BTreeSet<TopicPartition>) -> BTreeSet<TopicPartition> {
        let cluster = self.client.cluster();
        let hides = self.shared.config.group_protocol == GroupProtocol::Consumer
            && matches!(self.subscribed, Subscribed::Pattern(_));
        let is_internal =
            |tp: &TopicPartition| cluster.topics.get(&tp.topic).is_some_and(|topic| topic.internal);
        partitions.iter().filter(|tp| !(hides && is_internal(tp))).cloned().collect()
    }

    /// Tells the caller that its assignment is complete.
    pub fn announce(&mut self) {
        self.is_announced = true;
        self.shared.emit(Event::Assigned(BTreeSet::new()));
    }

    /// Tells the caller that partitions are being revoked. Returns the deadline for
    /// [`Self::needs_heartbeat`].
    pub fn begin_revocation(&self, revoked: BTreeSet<TopicPartition>) -> Instant {
        self.shared.emit(Event::Revoked(revoked));
        Instant::now() + self.shared.config.poll_interval_max
    }

    /// Waits for the caller to poll past the revocation. Returns `true` if `interval` elapses
    /// first, so that the member must send a heartbeat and wait again. Leaves the group after
    /// `deadline`, when the group no longer waits for this member.
    pub async fn needs_heartbeat(
        &self,
        interval: Duration,
        deadline: Instant,
    ) -> Result<bool, Interrupt> {
        if Instant::now() >= deadline {
            return Err(self.leave_unpolled().await);
        }
        let handled = tokio::time::timeout(interval, self.shared.rebalance_handled()).await;
        Ok(handled.is_err())
    }

    pub fn end_revocation(&mut self, revoked: &BTreeSet<TopicPartition>) {
        self.shared.state().remove(revoked);
        self.owned.retain(|tp| !revoked.contains(tp));
    }

    /// Leaves the group if the caller has not polled for `max.poll.interval.ms`.
    pub async fn check_poll_interval(&self) -> Result<(), Interrupt> {
        let is_overdue = self.shared.is_poll_overdue(&self.shared.state());
        if is_overdue { Err(self.leave_unpolled().await) } else { Ok(()) }
    }

    /// Lets other members take over the partitions until the caller polls again.
    async fn leave_unpolled(&self) -> Interrupt {
        // If this fails, or the member is static, the session timeout has the same effect later.
        let _ = leave(
            &self.client,
            &self.shared,
            &self.group,
            "the consumer did not poll within max.poll.interval.ms",
        )
        .await;
        Interrupt::Fenced
    }

    /// Records that the coordinator keeps the member for `timeout` from `since`. A heartbeat counts
    /// from when it was sent, because the process may have been stopped before it read the response.
    pub fn renew_session(&self, since: Instant, timeout: Duration) {
        self.shared.state().session_end = Some(since + timeout);
    }

    pub fn end_session(&self) {
        self.shared.state().session_end = None;
    }

    pub fn reset_backoff(&mut self) {
        self.failures = 0;
        self.shared.state().coordinator_failure = None;
    }

    /// The part of [`super::Protocol::recover`] that both protocols share.
    pub async fn recover(&mut self, interrupt: Interrupt) -> ControlFlow<()> {
        match interrupt {
            Interrupt::Rebalance => {}
            Interrupt::Fenced => {
                self.epoch = None;
                self.publish();
                self.lose_partitions().await;
                self.shared.wait_for_poll().await;
            }
            Interrupt::Retriable(error) => self.back_off(error).await,
            Interrupt::Fatal(error) => {
                self.lose_partitions().await;
                self.shared.fail(error);
                return ControlFlow::Break(());
            }
        }
        ControlFlow::Continue(())
    }

    async fn lose_partitions(&mut self) {
        self.end_session();
        self.is_announced = false;
        let owned = std::mem::take(&mut self.owned);
        let lost = self.visible(&owned);
        if lost.is_empty() {
            return;
        }
        self.shared.state().remove(&lost);
        self.shared.emit(Event::Lost(lost));
        // This wait has no limit. If the member got the partitions back before the caller saw the
        // loss, the caller could commit its old positions.
        self.shared.rebalance_handled().await;
    }

    /// Records the error, and waits before the coordinator is looked up again.
    async fn back_off(&mut self, error: ClientError) {
        self.client.forget_coordinator(&self.group);
        let had_no_response = error.code().is_none();
        let policy = self.client.config().retry_policy_after(&error);
        {
            let failure = &mut self.shared.state().coordinator_failure;
            let since = failure.as_ref().map_or_else(Instant::now, |(since, _)| *since);
            *failure = Some((since, error));
        }
        if had_no_response {
            // The coordinator may have left the cluster. The refresh must be short, because the
            // session timeout is running.
            let _ = tokio::time::timeout(
                self.shared.config.session_timeout / 3,
                self.client.fetch_metadata(Topics::None, false),
            )
            .await;
        }
        tokio::time::sleep(policy.jittered(self.failures)).await;
        self.failures = self.failures.saturating_add(1);
    }
}

impl Subscribed {
    /// Anchors `pattern`, so that it matches whole topic names whichever of its alternatives a
    /// search would find first.
    pub fn anchored(pattern: &regex::Regex) -> Result<Subscribed, ClientError> {
        let anchored = regex::Regex::new(&format!("^(?:{pattern})$")).map(Subscribed::Pattern);
        anchored.map_err(|_| {
            ClientError::Usage("invalid pattern: it cannot be anchored to match whole topic names")
        })
    }

    pub fn contains(&self, topic: &TopicName) -> bool {
        match self {
            Subscribed::Topics(topics) => topics.contains(topic),
            Subscribed::Pattern(pattern) => pattern.is_match(topic.as_str()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::fake::FakeBroker;
    use crate::protocol::api::ApiKey;

    impl Member {
        /// A member of group `g` without topics.
        pub fn of(client: Client) -> Member {
            let shared = Arc::new(Shared::new(client.config().consumer.clone()));
            Member::new(client, shared, "g".to_owned(), Subscribed::Topics(BTreeSet::new()))
        }
    }

    #[test]
    fn pattern_matches_whole_names() {
        let subscribed =
            Subscribed::anchored(&regex::Regex::new("a|ab|c.*").expect("valid")).expect("valid");
        let matches = ["a", "ab", "abc", "ba", "cd", "bcd"]
            .map(|name| subscribed.contains(&TopicName::new(name).expect("valid")));
        assert_eq!(matches, [true, true, false, false, true, false]);
    }

    #[tokio::test]
    async fn leave_is_retried_after_the_coordinator_moves() {
        let broker = FakeBroker::start(|api, received| {
            let is_first = received.iter().filter(|other| **other == api).count() == 1;
            let leaves = matches!(api, ApiKey::LeaveGroup | ApiKey::ConsumerGroupHeartbeat);
            Some(if leaves && is_first { ErrorCode::NotCoordinator } else { ErrorCode::None })
        })
        .await;
        for protocol in [GroupProtocol::Classic, GroupProtocol::Consumer] {
            let client = broker.client(|config| {
                (config.retry_backoff, config.consumer.group_protocol) = (Duration::ZERO, protocol)
            });
            let member = Member { id: "m".to_owned(), epoch: Some(1), ..Member::of(client) };
            member.publish();
            leave(&member.client, &member.shared, "g", "").await.expect("leaves");
        }
        assert_eq!(
            [ApiKey::LeaveGroup, ApiKey::ConsumerGroupHeartbeat].map(|api| broker.received(api)),
            [2, 2]
        );
    }
}
