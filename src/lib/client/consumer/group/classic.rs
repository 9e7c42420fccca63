//! The classic group protocol: JoinGroup, SyncGroup, Heartbeat and LeaveGroup. One member, the
//! leader, computes the assignment.
//!
//! An eager member revokes all partitions before it rejoins. A cooperative member, whose assignors
//! are all cooperative, keeps fetching, revokes only what the new assignment takes away, and then
//! joins once more (KIP-429). The first assignment of a new cooperative member can therefore be
//! empty although partitions will follow.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::time::Duration;

use super::assignor::{MemberSubscription, assign, user_data};
use super::member::{Member, Subscribed};
use super::{Interrupt, Protocol};
use crate::client::consumer::millis;
use crate::client::{Assignor, ClientError, ConnectionSlot, Recipient, Topics};
use crate::host::{self, Instant};
use crate::protocol::api::Request;
use crate::protocol::api::k03_metadata::MetadataRequest;
use crate::protocol::api::k11_join_group::{
    JoinGroupRequest, JoinGroupResponse, RequestProtocol, ResponseMember,
};
use crate::protocol::api::k12_heartbeat::HeartbeatRequest;
use crate::protocol::api::k14_sync_group::{RequestAssignment, SyncGroupRequest};
use crate::protocol::consumer_protocol::{Subscription, decode_assignment, encode_assignment};
use crate::protocol::error::ErrorCode;
use crate::types::{BrokerId, TopicName, TopicPartition};

/// After this many heartbeats without a rebalance, no other member is still revoking partitions for
/// this one.
const STABLE_HEARTBEATS: u32 = 2;
/// How many times metadata is requested again before a previously known topic counts as deleted.
const MISSING_TOPIC_RETRIES: u32 = 5;

type PartitionCounts = BTreeMap<TopicName, usize>;

pub(super) struct ClassicProtocol {
    member: Member,
    /// The previous generation's assignment, for the sticky assignor. Unlike `owned`, it survives
    /// an eager revocation.
    previous: BTreeSet<TopicPartition>,
    /// On the leader, the topics that the current assignment was computed for.
    leader_topics: Option<PartitionCounts>,
    /// The topics of the last JoinGroup request.
    topics: BTreeSet<TopicName>,
    /// Carries the requests that the coordinator delays until all members have joined. Members that
    /// share a client must not share it.
    join_connection: ConnectionSlot,
    heartbeats: Heartbeats,
}

/// The heartbeats since the last join.
struct Heartbeats {
    successes: u32,
    last_success: Instant,
    /// The failures since `last_success`.
    failures: u32,
    last_topic_check: Instant,
}

impl Heartbeats {
    fn new() -> Heartbeats {
        Heartbeats {
            successes: 0,
            last_success: Instant::now(),
            failures: 0,
            last_topic_check: Instant::now(),
        }
    }
}

impl Protocol for ClassicProtocol {
    async fn join(&mut self) -> Result<Duration, Interrupt> {
        self.rebalance().await?;
        self.member.reset_backoff();
        self.heartbeats = Heartbeats::new();
        Ok(self.member.shared.config.heartbeat_interval)
    }

    async fn heartbeat(&mut self) -> Result<Duration, Interrupt> {
        self.member.check_poll_interval().await?;
        let result = self.send_heartbeat().await;

        let member = &mut self.member;
        let heartbeats = &mut self.heartbeats;
        let interval = member.shared.config.heartbeat_interval;
        let session_timeout = member.shared.config.session_timeout;
        match result {
            Ok(()) => {
                heartbeats.last_success = Instant::now();
                heartbeats.failures = 0;
                heartbeats.successes = heartbeats.successes.saturating_add(1);
                member.shared.reassign_recovered(&member.client.cluster());
                if !member.is_announced && heartbeats.successes >= STABLE_HEARTBEATS {
                    member.announce();
                }
            }
            // If the coordinator has moved, the member can find the new one within its session and
            // need not rejoin.
            Err(Interrupt::Retriable(_)) if heartbeats.last_success.elapsed() < session_timeout => {
                heartbeats.failures += 1;
                member.client.forget_coordinator(&member.group);
            }
            Err(interrupt) => return Err(interrupt),
        }

        if heartbeats.last_topic_check.elapsed() >= member.client.config().metadata_age_max {
            heartbeats.last_topic_check = Instant::now();
            // The check must be short, because it delays the next heartbeat.
            let has_changed =
                tokio::time::timeout(session_timeout / 3, self.have_topics_changed()).await;
            if has_changed == Ok(true) {
                return Err(Interrupt::Rebalance);
            }
        }

        // The first failure may have used up most of the session, so its retry comes early.
        Ok(if self.heartbeats.failures == 1 {
            interval.min(self.member.client.config().retry_delay())
        } else {
            interval
        })
    }

    async fn recover(&mut self, interrupt: Interrupt) -> ControlFlow<()> {
        if matches!(interrupt, Interrupt::Fenced) {
            // A static member joins with its old id first. Without one, it would take the instance
            // id from a successor.
            if self.member.instance_id().is_none() {
                self.member.id.clear();
            }
            self.previous.clear();
        }
        self.member.recover(interrupt).await
    }
}

impl ClassicProtocol {
    pub fn new(member: Member) -> ClassicProtocol {
        ClassicProtocol {
            member,
            previous: BTreeSet::new(),
            leader_topics: None,
            topics: BTreeSet::new(),
            join_connection: ConnectionSlot::default(),
            heartbeats: Heartbeats::new(),
        }
    }

    fn is_cooperative(&self) -> bool {
        self.member
            .shared
            .config
            .assignors
            .iter()
            .all(|assignor| *assignor == Assignor::CooperativeSticky)
    }

    /// Joins the next generation and takes over its assignment.
    async fn rebalance(&mut self) -> Result<(), Interrupt> {
        if !self.is_cooperative() {
            self.revoke(self.member.owned.clone()).await?;
        }
        self.topics = self.subscribed_topics().await.map_err(Interrupt::Retriable)?;

        let may_be_restart = self.member.id.is_empty() && self.member.instance_id().is_some();
        let joined = self.join_group().await?;
        self.member.id = joined.member_id.clone();
        self.member.epoch = Some(joined.generation_id);
        self.member.publish();

        let protocol = joined.protocol_name.clone().unwrap_or_default();
        // The assignor that the group chose decides this. It can be eager although this member
        // prefers a cooperative one, or vice versa.
        let is_complete = Assignor::parse(&protocol) != Some(Assignor::CooperativeSticky);
        let assignments = if joined.leader == joined.member_id {
            self.compute_assignments(&protocol, &joined).await.map_err(Interrupt::Retriable)?
        } else {
            self.leader_topics = None;
            Vec::new()
        };
        let may_be_stale = may_be_restart && assignments.is_empty();

        let request = SyncGroupRequest {
            group_id: self.member.group.clone(),
            generation_id: joined.generation_id,
            member_id: joined.member_id,
            group_instance_id: self.member.instance_id(),
            protocol_type: Some("consumer".to_owned()),
            protocol_name: Some(protocol),
            assignments,
        };
        let synced = self.send_delayed(&request).await?;
        self.check(synced.error_code)?;
        let assigned = decode_assignment(synced.assignment).map_err(|source| {
            Interrupt::Fatal(ClientError::Malformed {
                address: request.group_id,
                api: "SyncGroup",
                source,
            })
        })?;

        if may_be_stale && !self.is_current(&assigned).await {
            // Rejoining causes a rebalance even on a follower, because its subscription now
            // includes a generation and so has changed.
            self.previous = assigned;
            return Err(Interrupt::Rebalance);
        }
        self.apply_assignment(assigned, is_complete).await
    }

    /// Checks the assignment that a restarted static member got back (KIP-345). It must contain
    /// only subscribed topics, and each of their partitions must have an owner. The coordinator
    /// checks neither. Returns `true` if the requests for the check fail.
    async fn is_current(&self, assigned: &BTreeSet<TopicPartition>) -> bool {
        if !assigned.iter().all(|tp| self.topics.contains(&tp.topic)) {
            return false;
        }

        let admin = self.member.client.admin();
        // The leader checks the topics of all members.
        let topics = self
            .leader_topics
            .iter()
            .flat_map(BTreeMap::keys)
            .chain(&self.topics)
            .cloned()
            .collect();
        let requests = async {
            tokio::try_join!(
                admin.describe_group(&self.member.group),
                self.partition_counts(topics)
            )
        };
        // The check must be short, because it delays the first heartbeat.
        let Ok(Ok((group, counts))) =
            tokio::time::timeout(self.member.shared.config.session_timeout / 3, requests).await
        else {
            return true;
        };

        let mut owned_counts: BTreeMap<&TopicName, usize> = BTreeMap::new();
        for tp in group.members.iter().flat_map(|member| &member.assigned) {
            *owned_counts.entry(&tp.topic).or_default() += 1;
        }
        counts.iter().all(|(topic, count)| owned_counts.get(topic).unwrap_or(&0) >= count)
    }

    async fn join_group(&mut self) -> Result<JoinGroupResponse, Interrupt> {
        for _ in 0..2 {
            let member = &self.member;
            let config = &self.member.shared.config;
            let protocol = |assignor: &Assignor| {
                let subscription = Subscription {
                    topics: self.topics.iter().map(ToString::to_string).collect(),
                    user_data: user_data(*assignor, &self.previous, member.epoch),
                    owned: if self.is_cooperative() {
                        member.owned.clone()
                    } else {
                        BTreeSet::new()
                    },
                    generation: member.epoch,
                    rack: member.rack(),
                };
                RequestProtocol {
                    name: assignor.name().to_owned(),
                    metadata: subscription.encode(),
                }
            };
            let request = JoinGroupRequest {
                group_id: member.group.clone(),
                session_timeout_ms: millis(config.session_timeout),
                rebalance_timeout_ms: millis(config.poll_interval_max),
                member_id: member.id.clone(),
                group_instance_id: member.instance_id(),
                protocol_type: "consumer".to_owned(),
                protocols: config.assignors.iter().map(protocol).collect(),
                reason: None,
            };

            let response = self.send_delayed(&request).await?;
            let has_old_static_id =
                request.group_instance_id.is_some() && !request.member_id.is_empty();
            self.member.id = match ErrorCode::from(response.error_code) {
                // The coordinator issues an id before it admits a new member (KIP-394). From now
                // on, closing the consumer must leave the group.
                ErrorCode::MemberIdRequired => response.member_id,
                // The member has lost its partitions already, and nobody has its instance id.
                ErrorCode::UnknownMemberId if has_old_static_id && self.member.epoch.is_none() => {
                    String::new()
                }
                code @ ErrorCode::InconsistentGroupProtocol => {
                    self.member.end_session();
                    return Err(self.member.refusal(code, None).await.into());
                }
                _ => return self.check(response.error_code).map(|()| response),
            };
            self.member.publish();
        }
        Err(Interrupt::Rebalance)
    }

    /// Sends a request that the coordinator delays until all members have joined. That can take
    /// minutes, so the member waits only while the coordinator responds to other requests.
    async fn send_delayed<R: Request>(&self, request: &R) -> Result<R::Response, ClientError> {
        let Member { client, shared, group, .. } = &self.member;
        let coordinator = client.coordinator(group).await?;
        let connection = client.dedicated_connection(&self.join_connection, coordinator).await?;
        let timeout = shared.config.poll_interval_max + client.config().request_timeout;
        let response = async {
            let pending = connection.submit(i16::MAX, request, Vec::new()).await?;
            connection.receive(pending.timeout(timeout)).await
        };
        host::select! {
            response = response => response,
            error = self.probe(coordinator) => {
                connection.close("the coordinator is not responding");
                Err(error)
            }
        }
    }

    /// Sends small requests to the coordinator on another connection, until one fails.
    async fn probe(&self, coordinator: BrokerId) -> ClientError {
        let Member { client, shared, .. } = &self.member;
        let request = MetadataRequest {
            topics: Some(Vec::new()),
            allow_auto_topic_creation: false,
            ..MetadataRequest::default()
        };
        let started = Instant::now();
        let config = client.config();
        loop {
            tokio::time::sleep(shared.config.heartbeat_interval).await;
            let sent_at = Instant::now();
            if let Err(error) =
                client.request(Recipient::Broker(coordinator), &request).send().await
            {
                client.mark_unresponsive(coordinator);
                return error;
            }
            // A member cannot expire while the coordinator delays its request.
            self.member.renew_session(sent_at, shared.config.session_timeout);
            // An error response would have arrived by now. The coordinator is waiting for other
            // members, so earlier errors are obsolete.
            if started.elapsed() >= config.request_timeout.min(config.api_timeout / 2) {
                shared.state().coordinator_failure = None;
            }
        }
    }

    async fn send_heartbeat(&self) -> Result<(), Interrupt> {
        let Member { client, shared, group, id, epoch, .. } = &self.member;
        let Some(generation_id) = *epoch else { return Ok(()) };
        let request = HeartbeatRequest {
            group_id: group.clone(),
            generation_id,
            member_id: id.clone(),
            group_instance_id: self.member.instance_id(),
        };
        let coordinator = client.coordinator(group).await?;
        // If the coordinator stalls, the member needs the rest of its session to find the next one.
        let timeout = shared.config.session_timeout * 2 / 3;
        let sent_at = Instant::now();
        let response = client
            .request(Recipient::Broker(coordinator), &request)
            .timeout(timeout, "session.timeout.ms")
            .send()
            .await?;
        self.check_as_of(response.error_code, sent_at)
    }

    fn check(&self, code: i16) -> Result<(), Interrupt> {
        self.check_as_of(code, Instant::now())
    }

    /// Interprets the error code of a response, which also tells whether the session goes on.
    fn check_as_of(&self, code: i16, time: Instant) -> Result<(), Interrupt> {
        let result = match ErrorCode::from(code) {
            ErrorCode::None => Ok(()),
            ErrorCode::RebalanceInProgress => Err(Interrupt::Rebalance),
            ErrorCode::UnknownMemberId | ErrorCode::IllegalGeneration => Err(Interrupt::Fenced),
            code => Err(self.member.error(code, None).into()),
        };
        match result {
            Ok(()) | Err(Interrupt::Rebalance) => {
                self.member.renew_session(time, self.member.shared.config.session_timeout);
            }
            Err(Interrupt::Fenced | Interrupt::Fatal(_)) => self.member.end_session(),
            Err(Interrupt::Retriable(_)) => {}
        }
        result
    }

    /// Returns the subscribed topics. A pattern selects from the existing topics that are not
    /// internal.
    async fn subscribed_topics(&self) -> Result<BTreeSet<TopicName>, ClientError> {
        if let Subscribed::Topics(topics) = &self.member.subscribed {
            return Ok(topics.clone());
        }
        let cluster = self.member.refresh_metadata().await?;
        let matching = cluster
            .topics
            .values()
            .filter(|topic| !topic.internal && self.member.subscribed.contains(&topic.name));
        Ok(matching.map(|topic| topic.name.clone()).collect())
    }

    /// Runs the assignor on the leader. A restarted static leader keeps the existing assignment
    /// (KIP-814), but still watches the topics.
    async fn compute_assignments(
        &mut self,
        protocol: &str,
        joined: &JoinGroupResponse,
    ) -> Result<Vec<RequestAssignment>, ClientError> {
        let decode = |member: &ResponseMember| MemberSubscription {
            id: member.member_id.clone(),
            instance_id: member.group_instance_id.clone(),
            // A member with a malformed subscription gets no partitions.
            subscription: Subscription::decode(member.metadata.clone()).unwrap_or_default(),
        };
        let members: Vec<_> = joined.members.iter().map(decode).collect();
        let topics = members
            .iter()
            .flat_map(|member| &member.subscription.topics)
            .filter_map(|name| TopicName::new(name).ok())
            .collect();
        let counts = self.partition_counts(topics).await?;

        let assignor = Assignor::parse(protocol).unwrap_or(Assignor::Range);
        let assignment = if joined.skip_assignment {
            BTreeMap::new()
        } else {
            assign(assignor, &members, &counts)
        };
        self.leader_topics = Some(counts);
        Ok(assignment
            .into_iter()
            .map(|(member_id, tps)| RequestAssignment {
                member_id,
                assignment: encode_assignment(&tps),
            })
            .collect())
    }

    /// Fetches the partition counts. A missing topic counts as 0, so that its creation is detected
    /// as a change.
    async fn partition_counts(
        &self,
        topics: BTreeSet<TopicName>,
    ) -> Result<PartitionCounts, ClientError> {
        let client = &self.member.client;
        let names = Vec::from_iter(topics);
        let known: Vec<&TopicName> =
            names.iter().filter(|name| client.cluster().topics.contains_key(*name)).collect();
        let mut cluster = client.metadata(Topics::Named(&names)).await?;
        // A lagging broker reports a new topic as unknown, like a deleted one. It would then stay
        // unassigned until the next check.
        for _ in 0..MISSING_TOPIC_RETRIES {
            if known.iter().all(|name| cluster.topics.contains_key(*name)) {
                break;
            }
            client.rotate_brokers();
            tokio::time::sleep(client.config().retry_delay()).await;
            cluster = client.metadata(Topics::Named(&names)).await?;
        }
        Ok(names
            .iter()
            .map(|name| {
                (name.clone(), cluster.topics.get(name).map_or(0, |topic| topic.partitions.len()))
            })
            .collect())
    }

    /// Returns whether the subscribed topics have changed or, on the leader, the partition count of
    /// any member's topic.
    async fn have_topics_changed(&self) -> bool {
        let topics = self.subscribed_topics().await;
        let has_changed = topics.is_ok_and(|topics| topics != self.topics);
        let Some(before) = &self.leader_topics else { return has_changed };
        let counts = self.partition_counts(before.keys().cloned().collect()).await;
        has_changed || counts.is_ok_and(|counts| counts != *before)
    }

    /// Revokes and adds partitions. Unless the assignment `is_complete`, more may follow once other
    /// members have revoked them.
    async fn apply_assignment(
        &mut self,
        assigned: BTreeSet<TopicPartition>,
        is_complete: bool,
    ) -> Result<(), Interrupt> {
        let revoked = &self.member.owned - &assigned;
        let added = &assigned - &self.member.owned;
        let mut topics: Vec<TopicName> = added.iter().map(|tp| tp.topic.clone()).collect();
        topics.dedup();
        // Cached topics are refreshed too, because the committed offsets may belong to a recreated
        // topic.
        if !topics.is_empty() {
            self.member
                .client
                .metadata(Topics::Named(&topics))
                .await
                .map_err(Interrupt::Retriable)?;
        }

        let must_rejoin = !revoked.is_empty();
        self.revoke(revoked).await?;
        self.previous.clone_from(&assigned);
        self.member.owned = assigned;
        if !added.is_empty() || is_complete {
            self.member.is_announced = true;
            self.member.shared.assign(added, &BTreeMap::new());
        }
        // The revoked partitions go to their new owners in the next generation.
        if must_rejoin { Err(Interrupt::Rebalance) } else { Ok(()) }
    }

    /// Revokes partitions, and sends heartbeats until the caller has handled that.
    async fn revoke(&mut self, revoked: BTreeSet<TopicPartition>) -> Result<(), Interrupt> {
        if revoked.is_empty() {
            return Ok(());
        }
        let deadline = self.member.begin_revocation(revoked.clone());
        let interval = self.member.shared.config.heartbeat_interval;
        while self.member.needs_heartbeat(interval, deadline).await? {
            if let Err(Interrupt::Retriable(_)) = self.send_heartbeat().await {
                self.member.client.forget_coordinator(&self.member.group);
            }
        }
        self.member.end_revocation(&revoked);
        // The partitions come back if their intended owner leaves before the next generation.
        self.member.is_announced = false;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::client::Client;
    use crate::client::consumer::rate_limit::ROUND_MIN;
    use crate::client::consumer::{Event, group};
    use crate::client::fake::{FakeBroker, Script};
    use crate::protocol::api::ApiKey;

    /// A timeout that only a failing test reaches.
    const LONG: Duration = Duration::from_secs(60);

    fn protocol(client: Client) -> ClassicProtocol {
        ClassicProtocol::new(Member::of(client))
    }

    async fn join_group(client: Client) -> Result<JoinGroupResponse, Interrupt> {
        tokio::time::timeout(LONG, protocol(client).join_group()).await.expect("completes")
    }

    async fn join_with_probes(
        script: Script,
        request_timeout: Duration,
    ) -> Result<JoinGroupResponse, Interrupt> {
        let client = FakeBroker::start(script).await.client(|config| {
            (config.request_timeout, config.connect_timeout) = (request_timeout, request_timeout);
            config.consumer.heartbeat_interval = Duration::from_millis(1);
        });
        join_group(client).await
    }

    /// Counts the requests from the first JoinGroup on.
    fn since_join(received: &[ApiKey]) -> usize {
        received.iter().skip_while(|api| **api != ApiKey::JoinGroup).count()
    }

    #[tokio::test]
    async fn rejected_joins_are_rate_limited() {
        let broker = FakeBroker::start(|api, _| {
            Some(if api == ApiKey::JoinGroup {
                ErrorCode::UnknownMemberId
            } else {
                ErrorCode::None
            })
        })
        .await;
        let started = Instant::now();
        tokio::spawn(group::run(protocol(broker.client(|_| ()))));
        broker.wait_for(ApiKey::JoinGroup, 30).await;
        assert!(started.elapsed() >= ROUND_MIN * 2);
    }

    #[tokio::test]
    async fn restarted_leader_keeps_watching_topics() {
        let mut protocol =
            protocol(FakeBroker::start(|_, _| Some(ErrorCode::None)).await.client(|_| ()));
        assert!(tokio::time::timeout(LONG, protocol.join()).await.expect("completes").is_ok());
        assert_eq!(
            protocol.leader_topics,
            Some(BTreeMap::from([(TopicName::new("t").expect("valid"), 1)]))
        );
    }

    /// The member has owned the partition all along, so no rebalance reports it.
    #[tokio::test]
    async fn partition_is_reassigned_when_its_topic_reappears() {
        let client = FakeBroker::start(|_, _| Some(ErrorCode::None)).await.client(|_| ());
        client.metadata(Topics::All).await.expect("responds");
        let mut protocol = protocol(client);
        let tp = protocol.member.shared.add_missing_partition();
        assert!(protocol.heartbeat().await.is_ok());
        assert!(matches!(
            protocol.member.shared.next_event(),
            Some(Event::Assigned(tps)) if tps.contains(&tp)
        ));
    }

    #[tokio::test]
    async fn join_waits_while_probes_succeed() {
        let script: Script = |api, received| {
            (api != ApiKey::JoinGroup || since_join(received) > 5).then_some(ErrorCode::None)
        };
        assert!(join_with_probes(script, LONG).await.is_ok());
    }

    #[tokio::test]
    async fn join_fails_when_a_probe_times_out() {
        let script: Script = |_, received| (since_join(received) == 0).then_some(ErrorCode::None);
        assert!(matches!(
            join_with_probes(script, Duration::from_millis(500)).await,
            Err(Interrupt::Retriable(_))
        ));
    }

    #[tokio::test]
    async fn delayed_join_clears_the_coordinator_error() {
        let broker =
            FakeBroker::start(|api, _| (api != ApiKey::JoinGroup).then_some(ErrorCode::None)).await;
        let client = broker.client(|config| {
            (config.api_timeout, config.consumer.heartbeat_interval) =
                (Duration::ZERO, Duration::from_millis(1))
        });
        let mut protocol = protocol(client);
        let shared = Arc::clone(&protocol.member.shared);
        shared.state().coordinator_failure = Some((Instant::now(), ClientError::Usage("obsolete")));
        tokio::select! {
            _ = protocol.join_group() => panic!("the join is delayed"),
            () = broker.wait_for(ApiKey::Metadata, 4) => {
                assert!(shared.state().coordinator_failure.is_none())
            }
        }
    }

    #[tokio::test]
    async fn members_that_share_a_client_join_concurrently() {
        // The coordinator responds once both have joined.
        let script: Script = |api, received| {
            let joins = received.iter().filter(|api| **api == ApiKey::JoinGroup).count();
            (api != ApiKey::JoinGroup || joins == 2).then_some(ErrorCode::None)
        };
        let client = FakeBroker::start(script).await.client(|_| ());
        let (first, second) = tokio::join!(join_group(client.clone()), join_group(client));
        assert!(first.is_ok() && second.is_ok());
    }
}
