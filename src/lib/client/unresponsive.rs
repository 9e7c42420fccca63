//! Tracks the brokers that left a request without a response, so that later requests avoid them.
//!
//! A caller whose deadline is shorter than `request.timeout.ms` cancels its request before it
//! fails. That also counts, or every retry would go to the same stalled broker.

use std::io;
use std::time::Duration;

use super::pool::Endpoint;
use super::{Client, ClientError, lock};
use crate::host::Instant;
use crate::types::BrokerId;

/// A request that is cancelled sooner says nothing about its broker.
const CANCELLED_AFTER_MIN: Duration = Duration::from_millis(750);

/// Marks a broker as unresponsive if a request to it times out, or is cancelled after a long wait.
pub(super) struct ResponseWatch<'a> {
    client: &'a Client,
    /// `None` once the request has completed.
    endpoint: Option<Endpoint>,
    started: Instant,
}

impl ResponseWatch<'_> {
    pub fn start(client: &Client, endpoint: Endpoint) -> ResponseWatch<'_> {
        ResponseWatch { client, endpoint: Some(endpoint), started: Instant::now() }
    }

    pub fn finish(mut self, error: Option<&ClientError>) {
        let Some(endpoint) = self.endpoint.take() else { return };
        match error {
            None => {
                lock(&self.client.shared.unresponsive).remove(&endpoint);
            }
            Some(ClientError::Timeout { .. }) => self.client.mark_endpoint(endpoint),
            Some(ClientError::Connect { source, .. })
                if source.kind() == io::ErrorKind::TimedOut =>
            {
                self.client.mark_endpoint(endpoint)
            }
            Some(_) => (),
        }
    }
}

impl Drop for ResponseWatch<'_> {
    fn drop(&mut self) {
        if let Some(endpoint) = self.endpoint.take()
            && self.started.elapsed() >= CANCELLED_AFTER_MIN
        {
            self.client.mark_endpoint(endpoint);
        }
    }
}

impl Client {
    /// Marks a broker as unresponsive. Requests to any broker then try it last, and its groups and
    /// transactional ids are looked up again.
    pub(crate) fn mark_unresponsive(&self, broker: BrokerId) {
        self.mark_endpoint(Endpoint::Broker(broker));
    }

    fn mark_endpoint(&self, endpoint: Endpoint) {
        lock(&self.shared.coordinators)
            .retain(|_, coordinator| Endpoint::Broker(*coordinator) != endpoint);
        lock(&self.shared.unresponsive).insert(endpoint);
    }

    pub(super) fn is_unresponsive(&self, broker: BrokerId) -> bool {
        lock(&self.shared.unresponsive).contains(&Endpoint::Broker(broker))
    }

    /// Marks the `candidates` that were tried before `winner`, which responded first. They may only
    /// be slow, so they stay coordinators.
    pub(super) fn mark_overtaken(&self, winner: &Endpoint, candidates: &[Endpoint]) {
        let mut unresponsive = lock(&self.shared.unresponsive);
        unresponsive
            .extend(candidates.iter().take_while(|candidate| *candidate != winner).cloned());
        unresponsive.remove(winner);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::fake::FakeBroker;
    use crate::client::{CoordinatorKey, Recipient};
    use crate::protocol::api::ApiKey;
    use crate::protocol::api::k26_end_txn::EndTxnRequest;
    use crate::protocol::error::ErrorCode;

    #[tokio::test]
    async fn a_cancelled_request_invalidates_its_coordinator() {
        let broker =
            FakeBroker::start(|api, _| (api != ApiKey::EndTxn).then_some(ErrorCode::None)).await;
        let client = broker.client(|_| ());
        let key = CoordinatorKey::Transaction("t".to_owned());
        let request = EndTxnRequest::default();
        let id = client.coordinator_of(&key).await.expect("is found");
        let response = client
            .request(Recipient::Coordinator(&key), &request)
            .retry(|response| response.error_code)
            .send();
        assert!(tokio::time::timeout(2 * CANCELLED_AFTER_MIN, response).await.is_err());
        assert!(client.is_unresponsive(id) && lock(&client.shared.coordinators).is_empty());
    }
}
