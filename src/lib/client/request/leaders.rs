//! Splits a request among the leaders of its partitions, and retries the partitions that fail.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{Effect, Recipient};
use crate::client::{Client, ClientError, Cluster, ErrorCode, Topics};
use crate::host::{Instant, JoinSet};
use crate::protocol::api::Request;
use crate::types::{BrokerId, TopicId, TopicName, TopicPartition};

type PartitionResults<T> = Vec<(TopicPartition, Result<T, ClientError>)>;

/// The routing and retry state of [`Client::send_to_leaders`]. It is not generic, so that it is
/// compiled once.
struct Routing<'a> {
    client: &'a Client,
    effect: Effect,
    timeout: Duration,
    started: Instant,
    retries_count: u32,
    topics: Vec<TopicName>,
    /// The partitions without a final result.
    pending: BTreeSet<TopicPartition>,
    /// The last retriable error of each partition.
    last_errors: BTreeMap<TopicPartition, ClientError>,
    /// For a write, the id of each topic when it was first routed. The requests name topics, so a
    /// retry could reach a recreated one.
    topic_ids: BTreeMap<TopicName, Option<TopicId>>,
    /// The partitions that fresh metadata does not have.
    missing: PartitionErrors,
    /// The partitions whose leader may have applied a write.
    in_doubt: BTreeSet<TopicPartition>,
}

type PartitionErrors = Vec<(TopicPartition, ClientError)>;

impl Client {
    /// Sends one request to each leader of the partitions in `items`, concurrently, and retries
    /// partitions until `timeout`.
    ///
    /// `build` creates the request for one leader's items, and `parse` splits its response by
    /// partition. Returns one result for each distinct partition, in the order of `items`. An
    /// unresponsive leader delays the call, but fails only its own partitions.
    pub(crate) async fn send_to_leaders<R: Request<Response: Send> + Send + Sync, P: Clone, T>(
        &self,
        items: &[(TopicPartition, P)],
        effect: Effect,
        timeout: Duration,
        build: impl Fn(&[(TopicPartition, P)]) -> R,
        parse: impl Fn(R::Response) -> PartitionResults<T>,
    ) -> Result<PartitionResults<T>, ClientError> {
        let params: BTreeMap<TopicPartition, P> = items.iter().cloned().collect();
        let mut routing = Routing::new(self, effect, timeout, params.keys().cloned().collect());
        let mut results = BTreeMap::new();
        loop {
            let mut requests = JoinSet::new();
            for (leader, partitions) in routing.group_by_leader().await? {
                let request = build(&Vec::from_iter(
                    partitions.iter().map(|tp| (tp.clone(), params[tp].clone())),
                ));
                let client = self.clone();
                let timeout = routing.time_left();
                requests.spawn(async move {
                    let call = client.request(Recipient::Broker(leader), &request);
                    let response = call.total_timeout(timeout).send().await;
                    (partitions, response)
                });
            }

            while let Some(joined) = requests.join_next().await {
                // The partitions of a task that panicked stay pending.
                let Ok((partitions, response)) = joined else { continue };
                routing.record_attempt(partitions, response.as_ref().err())?;
                for (tp, result) in response.map(&parse).unwrap_or_default() {
                    match result {
                        // This includes a topic that was just deleted: the next metadata decides
                        // whether it exists.
                        Err(error) if error.is_retriable() => {
                            routing.last_errors.insert(tp, error);
                        }
                        result => {
                            routing.pending.remove(&tp);
                            results.insert(tp, result);
                        }
                    }
                }
            }

            let should_retry = routing.back_off().await;
            if !should_retry {
                break;
            }
        }

        results.extend(routing.into_errors().into_iter().map(|(tp, error)| (tp, Err(error))));
        Ok(in_request_order(items, results))
    }
}

impl Routing<'_> {
    fn new(
        client: &Client,
        effect: Effect,
        timeout: Duration,
        pending: BTreeSet<TopicPartition>,
    ) -> Routing<'_> {
        let mut topics: Vec<TopicName> = pending.iter().map(|tp| tp.topic.clone()).collect();
        topics.dedup();
        Routing {
            client,
            effect,
            timeout,
            started: Instant::now(),
            retries_count: 0,
            topics,
            pending,
            last_errors: BTreeMap::new(),
            topic_ids: BTreeMap::new(),
            missing: Vec::new(),
            in_doubt: BTreeSet::new(),
        }
    }

    fn time_left(&self) -> Duration {
        self.timeout.saturating_sub(self.started.elapsed())
    }

    fn needs_refresh(&self) -> bool {
        let cluster = self.client.cluster();
        let mut leaders = self.pending.iter().filter_map(|tp| cluster.partition(tp)?.leader);
        // An unresponsive leader would use up the whole timeout, and leave no time for a retry.
        self.retries_count > 0
            || self.topics.iter().any(|topic| !cluster.topics.contains_key(topic))
            || leaders.any(|leader| self.client.is_unresponsive(leader))
    }

    /// Refreshes the metadata if necessary, and returns the pending partitions of each leader.
    async fn group_by_leader(
        &mut self,
    ) -> Result<BTreeMap<BrokerId, Vec<TopicPartition>>, ClientError> {
        let is_fresh = self.needs_refresh();
        if is_fresh {
            self.client
                .metadata(Topics::Named(&self.topics))
                .await
                .map_err(|error| error.in_doubt_if(!self.in_doubt.is_empty()))?;
        }
        let cluster = self.client.cluster();
        if self.effect == Effect::Write {
            self.fail_recreated(&cluster);
        }

        let mut leaders: BTreeMap<BrokerId, Vec<TopicPartition>> = BTreeMap::new();
        let missing_before = self.missing.len();
        for tp in &self.pending {
            match cluster.partition(tp).map(|partition| partition.leader) {
                Some(Some(leader)) => leaders.entry(leader).or_default().push(tp.clone()),
                Some(None) => {
                    self.last_errors.insert(tp.clone(), ClientError::NoLeader { tp: tp.clone() });
                }
                // Cached metadata may be older than the partition.
                None if !is_fresh => {
                    self.last_errors.insert(tp.clone(), missing_error(&cluster, tp));
                }
                None => self.missing.push((tp.clone(), missing_error(&cluster, tp))),
            }
        }
        for (tp, _) in &self.missing[missing_before..] {
            self.pending.remove(tp);
        }
        Ok(leaders)
    }

    /// Fails the pending partitions whose topic was recreated since the first round.
    fn fail_recreated(&mut self, cluster: &Cluster) {
        for topic in &self.topics {
            let first_id =
                *self.topic_ids.entry(topic.clone()).or_insert_with(|| cluster.topic_id(topic));
            if !cluster.is_recreated(topic, first_id) {
                continue;
            }
            for tp in self.pending.extract_if(.., |tp| tp.topic == *topic) {
                let message =
                    "the topic was deleted and recreated, so the request was not sent again"
                        .to_owned();
                let error = ClientError::broker(
                    tp.to_string(),
                    ErrorCode::InconsistentTopicId,
                    Some(message),
                );
                self.missing.push((tp, error));
            }
        }
    }

    /// Records how the request to one leader ended. An error that is not retriable fails the whole
    /// call.
    fn record_attempt(
        &mut self,
        partitions: Vec<TopicPartition>,
        error: Option<&ClientError>,
    ) -> Result<(), ClientError> {
        if self.effect == Effect::Write && !error.is_some_and(ClientError::is_connect_error) {
            self.in_doubt.extend(partitions.iter().cloned());
        }
        let Some(error) = error else { return Ok(()) };
        if !error.is_retriable() {
            return Err(error.duplicate());
        }
        for tp in partitions {
            // An earlier error explains more than a timeout of the last attempt.
            if !matches!(error, ClientError::Timeout { .. }) || !self.last_errors.contains_key(&tp)
            {
                self.last_errors.insert(tp, error.duplicate());
            }
        }
        Ok(())
    }

    /// Waits for the next round. Returns `false` if nothing is pending or the time is up.
    async fn back_off(&mut self) -> bool {
        let config = self.client.config();
        let wait = config.retry_policy().jittered(self.retries_count);
        if self.pending.is_empty() || wait >= self.time_left() {
            return false;
        }
        self.retries_count = self.retries_count.saturating_add(1);
        tokio::time::sleep(wait).await;
        true
    }

    fn into_errors(self) -> PartitionErrors {
        let Routing { pending, last_errors, mut missing, in_doubt, .. } = self;
        let failed = last_errors.into_iter().filter(|(tp, _)| pending.contains(tp));
        missing.extend(
            failed.map(|(tp, error)| (tp.clone(), error.in_doubt_if(in_doubt.contains(&tp)))),
        );
        missing
    }
}

/// Returns one result for each distinct partition of `items`, in their order.
fn in_request_order<P, T>(
    items: &[(TopicPartition, P)],
    mut results: BTreeMap<TopicPartition, Result<T, ClientError>>,
) -> PartitionResults<T> {
    let mut seen = BTreeSet::new();
    let mut ordered = Vec::new();
    for (tp, _) in items {
        let is_first = seen.insert(tp);
        if !is_first {
            continue;
        }
        let result = match results.remove(tp) {
            Some(result) => result,
            // The leader omitted the partition from its response.
            None => Err(ClientError::broker(tp.to_string(), ErrorCode::UnknownServerError, None)),
        };
        ordered.push((tp.clone(), result));
    }
    ordered
}

/// Returns the error for a partition that is not in the metadata.
fn missing_error(cluster: &Cluster, tp: &TopicPartition) -> ClientError {
    match (cluster.topics.get(&tp.topic), cluster.failed.get(tp.topic.as_str())) {
        (Some(topic), _) => ClientError::UnknownPartition {
            tp: tp.clone(),
            partitions_count: topic.partitions.len(),
        },
        (None, Some(code)) if *code != ErrorCode::UnknownTopicOrPartition => {
            ClientError::broker(format!("topic '{}'", tp.topic), *code, None)
        }
        (None, Some(_) | None) => ClientError::UnknownTopic { topic: tp.topic.clone() },
    }
}
