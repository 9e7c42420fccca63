//! Lists groups or transactions, of which each coordinator knows only its own.

use std::collections::BTreeMap;

use super::super::{ClientError, PartitionInfo, Recipient, Topics, concurrently};
use super::Admin;
use crate::host::Instant;
use crate::protocol::api::Request;
use crate::protocol::error::ErrorCode;
use crate::types::{BrokerId, TopicName, TopicPartition};

/// How many times a listing is attempted while coordinators keep moving.
const LISTINGS_MAX: u32 = 5;

/// The brokers whose results are missing from a listing, with their errors.
pub type BrokerErrors = BTreeMap<BrokerId, ClientError>;

/// The live brokers, and the partitions of the internal topic that determine which of them are
/// coordinators.
struct Coordinators {
    brokers: Vec<BrokerId>,
    topic: TopicName,
    partitions: Vec<PartitionInfo>,
}

impl Coordinators {
    /// Returns an error for a replica of each partition without a live leader. No broker lists that
    /// partition's entries or reports the gap.
    fn unavailable(&self) -> BrokerErrors {
        let leaderless = self.partitions.iter().filter(|partition| {
            partition.leader.is_none_or(|leader| !self.brokers.contains(&leader))
        });
        let unavailable = |partition: &PartitionInfo| {
            let tp = TopicPartition { topic: self.topic.clone(), partition: partition.index };
            Some((
                *partition.in_sync.iter().chain(&partition.replicas).next()?,
                ClientError::NoLeader { tp },
            ))
        };
        leaderless.rev().filter_map(unavailable).collect()
    }

    fn has_same_leaders(&self, other: &Coordinators) -> bool {
        let lead = |partition: &PartitionInfo| (partition.leader, partition.epoch);
        self.partitions.iter().map(lead).eq(other.partitions.iter().map(lead))
    }
}

impl Admin {
    /// Sends `request` to all live brokers, and returns their responses and the errors of the
    /// others.
    ///
    /// `topic` is the coordinators' internal topic, and `code` returns a response's error code.
    pub(super) async fn list_at_coordinators<R: Request<Response: Send> + Sync>(
        &self,
        topic: &str,
        request: &R,
        code: fn(&R::Response) -> i16,
    ) -> Result<(Vec<(BrokerId, R::Response)>, BrokerErrors), ClientError> {
        let mut coordinators = self.coordinators(topic).await?;
        for _ in 0..LISTINGS_MAX {
            let mut responses = Vec::new();
            let mut failed = coordinators.unavailable();
            let requests = coordinators
                .brokers
                .clone()
                .into_iter()
                .map(|broker| self.list_at_broker(broker, request, code));
            let results = concurrently(requests).await;
            for (broker, result) in coordinators.brokers.iter().zip(results) {
                match result {
                    Ok(response) => responses.push((*broker, response)),
                    Err(error) => {
                        failed.insert(*broker, error);
                    }
                }
            }
            if !failed.is_empty() {
                return Ok((responses, failed));
            }

            // Entries that moved to a broker after it had responded are in no response.
            let before = coordinators;
            coordinators = self.coordinators(topic).await?;
            if coordinators.has_same_leaders(&before) {
                return Ok((responses, failed));
            }
        }
        Err(ClientError::broker(
            format!("the leaders of {topic} keep changing"),
            ErrorCode::NotCoordinator,
            None,
        ))
    }

    /// Sends `request` to one broker. Retries until the admin timeout if the broker is still
    /// loading or the response is lost.
    async fn list_at_broker<R: Request<Response: Send> + Sync>(
        &self,
        broker: BrokerId,
        request: &R,
        code: fn(&R::Response) -> i16,
    ) -> Result<R::Response, ClientError> {
        let deadline = Instant::now() + self.timeout;
        let mut last_error = None;
        loop {
            let backoff = self.client.config().retry_delay();
            let left = deadline.saturating_duration_since(Instant::now());
            let result = self
                .client
                .request(Recipient::Broker(broker), request)
                .total_timeout(left)
                .send()
                .await;
            let checked = result.and_then(|response| {
                ClientError::check(|| format!("broker {broker}"), code(&response), None)?;
                Ok(response)
            });

            match checked {
                Err(error)
                    if error.is_retriable()
                        && !error.is_connect_error()
                        && Instant::now() + backoff < deadline =>
                {
                    last_error = Some(error);
                    tokio::time::sleep(backoff).await
                }
                // The last attempt had only the remaining time, so the previous error explains
                // more.
                Err(error @ ClientError::Timeout { .. }) => return Err(last_error.unwrap_or(error)),
                result => return result,
            }
        }
    }

    /// Fetches the current coordinators. There are no partitions if the topic does not exist yet,
    /// or the client may not describe it.
    async fn coordinators(&self, topic: &str) -> Result<Coordinators, ClientError> {
        let topic = TopicName::new(topic)?;
        let cluster = self.live_metadata(Topics::Named(std::slice::from_ref(&topic))).await?;
        let partitions =
            cluster.topics.get(&topic).map(|topic| topic.partitions.clone()).unwrap_or_default();
        Ok(Coordinators { brokers: cluster.brokers.keys().copied().collect(), topic, partitions })
    }
}
