//! The consumer group protocol (KIP-848). The coordinator computes the assignment, and each member
//! reconciles its part independently.
//!
//! A member first revokes the partitions that it loses, then adds the new ones, and then
//! acknowledges the result in a heartbeat. The coordinator reassigns a revoked partition only after
//! that, so the caller has time to commit. Other partitions are fetched throughout.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::time::Duration;

use super::member::{Member, Subscribed};
use super::{Interrupt, Protocol, is_fenced, random_member_id};
use crate::client::consumer::millis;
use crate::client::{ClientError, ConnectionClass, Recipient};
use crate::host::Instant;
use crate::protocol::api::k68_consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, RequestTopicPartition,
    ResponseTopicPartition,
};
use crate::protocol::error::ErrorCode;
use crate::types::backoff::Backoff;
use crate::types::{PartitionIndex, TopicId, TopicName, TopicPartition};

/// The feature that [`ClientError::Unsupported`] names if a broker supports only classic groups.
pub const CONSUMER_PROTOCOL: &str = "the consumer group protocol (KIP-848)";

/// The heartbeat interval of a new member. The coordinator computes an assignment shortly after the
/// join, and sends it in the next response.
const INITIAL_INTERVAL: Duration = Duration::from_millis(100);
/// A coordinator responds within five seconds, even if it cannot write to its log
/// (`offsets.commit.timeout.ms`).
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(6);

const JOIN_EPOCH: i32 = 0;

type TopicIds = BTreeMap<TopicName, TopicId>;

pub(super) struct ConsumerProtocol {
    member: Member,
    interval: Duration,
    /// The topic ids of the owned partitions.
    topic_ids: TopicIds,
    /// The assignment that is still to be reconciled.
    target: Option<Vec<ResponseTopicPartition>>,
    joined: Instant,
    /// Whether the coordinator may have missed the last heartbeat.
    needs_full_heartbeat: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum HeartbeatKind {
    KeepAlive,
    /// Also lists the owned partitions.
    Acknowledge,
}

impl Protocol for ConsumerProtocol {
    const LIMITS_HEARTBEATS: bool = true;

    async fn join(&mut self) -> Result<Duration, Interrupt> {
        self.heartbeat().await
    }

    async fn heartbeat(&mut self) -> Result<Duration, Interrupt> {
        self.member.check_poll_interval().await?;
        self.send_heartbeat(HeartbeatKind::KeepAlive).await?;
        self.member.reset_backoff();
        if let Some(target) = self.target.take() {
            return self.reconcile(target).await;
        }

        self.member.shared.reassign_recovered(&self.member.client.cluster());
        let is_new = self.joined.elapsed() <= 2 * self.interval;
        let may_announce = !self.member.is_announced && (!is_new || !self.member.owned.is_empty());
        if may_announce {
            let is_settled = self.is_settled().await;
            if is_settled {
                self.member.announce();
            }
        }
        Ok(if is_new && !self.member.is_announced {
            self.interval.min(INITIAL_INTERVAL)
        } else {
            self.interval
        })
    }

    async fn recover(&mut self, interrupt: Interrupt) -> ControlFlow<()> {
        self.needs_full_heartbeat = true;
        if matches!(interrupt, Interrupt::Fenced) {
            self.target = None;
        }
        self.member.recover(interrupt).await
    }
}

impl ConsumerProtocol {
    pub fn new(mut member: Member) -> ConsumerProtocol {
        // On a command line, an id with a leading dash would look like a flag.
        member.id = random_member_id().replacen('-', "m", 1);
        member.shared.state().is_assigned_by_id = true;
        ConsumerProtocol {
            member,
            interval: Duration::ZERO,
            topic_ids: TopicIds::new(),
            target: None,
            joined: Instant::now(),
            needs_full_heartbeat: true,
        }
    }

    /// Returns whether no other member still has to revoke a partition for this one. A live member
    /// does so after its next heartbeat, and a crashed one keeps its partitions until its session
    /// expires. Also returns `true` if the coordinator will never describe the group.
    async fn is_settled(&self) -> bool {
        let Member { client, group, subscribed, owned, .. } = &self.member;
        // The request must be short, because it delays the next heartbeat.
        let timeout = RESPONSE_TIMEOUT + client.latency_allowance();
        let described = tokio::time::timeout(timeout, client.admin().describe_group(group)).await;
        match described {
            // Members that reconcile other topics do not matter.
            Ok(Ok(group)) if group.state == "Reconciling" => {
                let mut all = group.members.iter().flat_map(|member| {
                    member.assigned.iter().chain(member.target.iter().flatten())
                });
                all.all(|tp| owned.contains(tp) || !subscribed.contains(&tp.topic))
            }
            Ok(Ok(group)) => group.state != "Assigning",
            Ok(Err(error)) => !error.is_retriable(),
            Err(_) => false,
        }
    }

    /// Makes `target` the owned assignment and acknowledges it. Returns the delay before the next
    /// heartbeat.
    async fn reconcile(
        &mut self,
        target: Vec<ResponseTopicPartition>,
    ) -> Result<Duration, Interrupt> {
        let (assigned, topic_ids) =
            self.resolve_names(&target).await.map_err(Interrupt::Retriable)?;
        let has_unresolved = topic_ids.len() < target.len();

        let is_kept = |tp: &TopicPartition| {
            assigned.contains(tp) && topic_ids.get(&tp.topic) == self.topic_ids.get(&tp.topic)
        };
        let revoked: BTreeSet<TopicPartition> =
            self.member.owned.iter().filter(|tp| !is_kept(tp)).cloned().collect();
        if !revoked.is_empty() {
            self.revoke(&revoked).await?;
        }

        let added = self.member.visible(&(&assigned - &self.member.owned));
        self.member.owned = assigned;
        self.topic_ids = topic_ids;
        if !added.is_empty() {
            // More may follow: the partitions of a crashed member, or those that a static member
            // did not own before its restart.
            self.member.is_announced = false;
            self.member.shared.assign(added, &self.topic_ids);
        }

        self.send_heartbeat(HeartbeatKind::Acknowledge).await?;
        if has_unresolved && self.target.is_none() {
            // The topic was just created and will appear in the metadata.
            self.target = Some(target);
            return Ok(self.member.client.config().retry_delay());
        }
        Ok(Duration::ZERO)
    }

    /// Revokes partitions, and sends heartbeats until the caller has handled that.
    async fn revoke(&mut self, revoked: &BTreeSet<TopicPartition>) -> Result<(), Interrupt> {
        let visible = self.member.visible(revoked);
        if !visible.is_empty() {
            let deadline = self.member.begin_revocation(visible);
            while self.member.needs_heartbeat(self.interval, deadline).await? {
                match self.send_heartbeat(HeartbeatKind::KeepAlive).await {
                    Err(Interrupt::Retriable(_)) => {
                        self.needs_full_heartbeat = true;
                        self.member.client.forget_coordinator(&self.member.group);
                    }
                    result => result?,
                }
            }
        }
        self.member.end_revocation(revoked);
        // A caller with no partitions left gets an empty assignment once the group has settled,
        // like a new member.
        self.member.is_announced &= !self.member.visible(&self.member.owned).is_empty();
        Ok(())
    }

    /// Translates the assignment's topic ids to names. Omits topics that are not in the metadata
    /// yet.
    async fn resolve_names(
        &self,
        target: &[ResponseTopicPartition],
    ) -> Result<(BTreeSet<TopicPartition>, TopicIds), ClientError> {
        let cached_names = || -> BTreeMap<TopicId, TopicName> {
            self.member
                .client
                .cluster()
                .topics
                .values()
                .filter_map(|topic| Some((topic.id?, topic.name.clone())))
                .collect()
        };
        let mut names = cached_names();
        // A topic that is revoked entirely may have been recreated. If commits go by name, the
        // caller's next commit must detect that.
        let loses_topic =
            self.topic_ids.values().any(|id| target.iter().all(|topic| topic.topic_id != *id));
        if loses_topic || !target.iter().all(|topic| names.contains_key(&topic.topic_id)) {
            self.member.refresh_metadata().await?;
            names = cached_names();
        }

        let mut assigned = BTreeSet::new();
        let mut topic_ids = TopicIds::new();
        for topic in target {
            let Some(name) = names.get(&topic.topic_id) else { continue };
            topic_ids.insert(name.clone(), topic.topic_id);
            let partitions = topic.partitions.iter().copied().filter_map(PartitionIndex::new);
            assigned.extend(
                partitions.map(|partition| TopicPartition { topic: name.clone(), partition }),
            );
        }
        Ok((assigned, topic_ids))
    }

    async fn send_heartbeat(&mut self, kind: HeartbeatKind) -> Result<(), Interrupt> {
        let client = &self.member.client;
        let request = self.request(kind);
        let coordinator = client.coordinator(&self.member.group).await?;
        let connection = client.connection_to(coordinator, ConnectionClass::General).await?;
        let unsupported = || connection.unsupported(CONSUMER_PROTOCOL.to_owned());
        connection.version::<ConsumerGroupHeartbeatRequest>(i16::MAX).map_err(|_| unsupported())?;
        if self.member.epoch.is_none() {
            // From now on, closing the consumer must leave the group.
            self.member.publish();
        }

        let call = client
            .request(Recipient::Broker(coordinator), &request)
            .timeout(self.timeout(), "group.consumer.heartbeat.interval.ms");
        let sent_at = Instant::now();
        let response = call.send().await?;
        match ErrorCode::from(response.error_code) {
            ErrorCode::None => {}
            // The broker has the protocol, but `group.version` disables it.
            ErrorCode::UnsupportedVersion => return Err(unsupported().into()),
            code if is_fenced(code) && self.member.epoch.is_some() => {
                return Err(Interrupt::Fenced);
            }
            code @ ErrorCode::GroupIdNotFound if self.member.epoch.is_none() => {
                return Err(self.member.refusal(code, response.error_message).await.into());
            }
            code => return Err(self.member.error(code, response.error_message).into()),
        }
        self.on_response(response, sent_at);
        Ok(())
    }

    /// Returns the heartbeat timeout. If the coordinator stalls, the member must find the next one
    /// within its session. Brokers do not report the session timeout, so this is derived from the
    /// interval. It doubles after each failure, in case the network is slow.
    fn timeout(&self) -> Duration {
        let first = if self.member.epoch.is_some() {
            RESPONSE_TIMEOUT.max(2 * self.interval)
        } else {
            Duration::MAX
        };
        Backoff { first, max: Duration::MAX }.delay(self.member.failures)
    }

    /// Builds a heartbeat. It omits the fields that the coordinator is known to have.
    fn request(&self, kind: HeartbeatKind) -> ConsumerGroupHeartbeatRequest {
        let member = &self.member;
        let mut request = ConsumerGroupHeartbeatRequest {
            group_id: member.group.clone(),
            member_id: member.id.clone(),
            member_epoch: member.epoch.unwrap_or(JOIN_EPOCH),
            instance_id: member.instance_id(),
            ..ConsumerGroupHeartbeatRequest::default()
        };
        if self.needs_full_heartbeat {
            request.rack_id = member.rack();
            request.rebalance_timeout_ms = millis(member.shared.config.poll_interval_max);
            request.server_assignor.clone_from(&member.shared.config.remote_assignor);
            match &member.subscribed {
                Subscribed::Topics(topics) => {
                    request.subscribed_topic_names =
                        Some(topics.iter().map(ToString::to_string).collect());
                }
                // The coordinator matches the pattern, also against topics that are created later.
                Subscribed::Pattern(pattern) => {
                    request.subscribed_topic_names = Some(Vec::new());
                    request.subscribed_topic_regex = Some(pattern.to_string());
                }
            }
        }
        if self.needs_full_heartbeat || kind == HeartbeatKind::Acknowledge {
            request.topic_partitions = Some(self.owned_by_id());
        }
        request
    }

    fn owned_by_id(&self) -> Vec<RequestTopicPartition> {
        let mut topics: BTreeMap<TopicId, Vec<i32>> = BTreeMap::new();
        for tp in &self.member.owned {
            let Some(id) = self.topic_ids.get(&tp.topic) else { continue };
            topics.entry(*id).or_default().push(tp.partition.get());
        }
        topics
            .into_iter()
            .map(|(topic_id, partitions)| RequestTopicPartition { topic_id, partitions })
            .collect()
    }

    fn on_response(&mut self, response: ConsumerGroupHeartbeatResponse, sent_at: Instant) {
        self.needs_full_heartbeat = false;
        self.interval = Duration::from_millis(
            u64::try_from(response.heartbeat_interval_ms).unwrap_or_default(),
        );
        // Brokers do not report their session timeout, but it spans several heartbeats.
        let session_timeout = self.member.shared.config.session_timeout.max(3 * self.interval);
        self.member.renew_session(sent_at, session_timeout);
        if let Some(id) = response.member_id {
            self.member.id = id;
        }
        if self.member.epoch.is_none() {
            self.joined = Instant::now();
        }
        let previous_epoch = self.member.epoch.replace(response.member_epoch);
        if previous_epoch != Some(response.member_epoch) {
            self.member.publish();
        }
        if let Some(assignment) = response.assignment {
            self.target = Some(assignment.topic_partitions);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::client::consumer::{Event, group};
    use crate::client::fake::{FakeBroker, Script};
    use crate::client::{GroupProtocol, Topics};
    use crate::protocol::api::ApiKey;

    async fn protocol(script: Script) -> (ConsumerProtocol, Arc<FakeBroker>) {
        let broker = FakeBroker::start(script).await;
        let client =
            broker.client(|config| config.consumer.group_protocol = GroupProtocol::Consumer);
        (ConsumerProtocol::new(Member::of(client)), broker)
    }

    fn heartbeats(received: &[ApiKey]) -> usize {
        received.iter().filter(|api| **api == ApiKey::ConsumerGroupHeartbeat).count()
    }

    #[tokio::test]
    async fn partition_is_reassigned_when_its_topic_reappears() {
        let (mut protocol, _) = protocol(|_, _| Some(ErrorCode::None)).await;
        protocol.member.client.metadata(Topics::All).await.expect("responds");
        let tp = protocol.member.shared.add_missing_partition();
        // Skip describing the group, which the fake broker does not support.
        protocol.member.is_announced = true;
        assert!(protocol.heartbeat().await.is_ok());
        assert!(matches!(
            protocol.member.shared.next_event(),
            Some(Event::Assigned(tps)) if tps.contains(&tp)
        ));
    }

    #[tokio::test]
    async fn heartbeat_to_a_stalled_coordinator_times_out_within_a_short_session() {
        let (mut protocol, _) =
            protocol(|_, received| (heartbeats(received) < 2).then_some(ErrorCode::None)).await;
        assert!(protocol.send_heartbeat(HeartbeatKind::KeepAlive).await.is_ok());
        let result = protocol.send_heartbeat(HeartbeatKind::KeepAlive).await;
        assert!(matches!(
            result,
            Err(Interrupt::Retriable(ClientError::Timeout { after: RESPONSE_TIMEOUT, .. }))
        ));
    }

    #[tokio::test]
    async fn member_closed_during_its_first_heartbeat_leaves() {
        let script: Script = |api, received| {
            (heartbeats(received) != 1 || api != ApiKey::ConsumerGroupHeartbeat)
                .then_some(ErrorCode::None)
        };
        let (mut protocol, broker) = protocol(script).await;
        tokio::select! {
            _ = protocol.send_heartbeat(HeartbeatKind::KeepAlive) => {
                panic!("the broker does not respond")
            }
            () = broker.wait_for(ApiKey::ConsumerGroupHeartbeat, 1) => (),
        }
        group::leave(&broker.client(|_| ()), &protocol.member.shared, "g", "")
            .await
            .expect("leaves");
        assert_eq!(broker.received(ApiKey::ConsumerGroupHeartbeat), 2);
    }

    /// A driver that looped without yielding would hang this test.
    #[tokio::test]
    async fn driver_waits_for_a_caller_that_does_not_poll() {
        let client = FakeBroker::start(|_, _| None)
            .await
            .client(|config| config.consumer.poll_interval_max = Duration::ZERO);
        let driver = group::run(ConsumerProtocol::new(Member::of(client)));
        assert!(tokio::time::timeout(Duration::from_millis(1), driver).await.is_err());
    }
}
