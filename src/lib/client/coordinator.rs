//! Finds and caches the coordinators of groups and transactional ids.

use std::time::Duration;

use super::{Boxed, Client, ClientError, CoordinatorKey, Recipient, Topics, lock};
use crate::protocol::api::Request;
use crate::protocol::api::k10_find_coordinator::FindCoordinatorRequest;
use crate::protocol::error::ErrorCode;
use crate::types::{BrokerId, join_host_port};

/// Short, because a process is usually waiting to exit while a member leaves its group.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(3);

impl Client {
    /// Like [`Client::coordinator_of`], for a group.
    pub(crate) async fn coordinator(&self, group: &str) -> Result<BrokerId, ClientError> {
        self.coordinator_of(&CoordinatorKey::group(group)).await
    }

    /// Returns the cached coordinator, or sends one FindCoordinator request.
    pub(crate) fn coordinator_of<'a>(&'a self, key: &'a CoordinatorKey) -> Boxed<'a, BrokerId> {
        Box::pin(async move {
            let cached = lock(&self.shared.coordinators).get(key).copied();
            if let Some(coordinator) = cached {
                return Ok(coordinator);
            }

            let (key_type, name) = match key {
                CoordinatorKey::Group(group) => (0, group),
                CoordinatorKey::Transaction(id) => (1, id),
            };
            let request = FindCoordinatorRequest {
                key: name.clone(),
                key_type,
                coordinator_keys: vec![name.clone()],
            };
            let response = self.request(Recipient::Any, &request).send().await?;

            let (id, advertised, code, message) = match response.coordinators.into_iter().next() {
                Some(found) => (
                    found.node_id,
                    join_host_port(&found.host, found.port),
                    found.error_code,
                    found.error_message,
                ),
                None => (
                    response.node_id,
                    join_host_port(&response.host, response.port),
                    response.error_code,
                    response.error_message,
                ),
            };
            ClientError::check(|| key.to_string(), code, message)?;
            let coordinator = BrokerId::new(id).ok_or_else(|| {
                ClientError::broker(key.to_string(), ErrorCode::CoordinatorNotAvailable, None)
            })?;

            // If the coordinator has moved, another broker may now listen at its cached address.
            if self
                .cluster()
                .brokers
                .get(&coordinator)
                .is_none_or(|known| known.address != advertised)
            {
                self.fetch_metadata(Topics::None, false).await?;
            }
            lock(&self.shared.coordinators).insert(key.clone(), coordinator);
            Ok(coordinator)
        })
    }

    /// Removes a group's coordinator from the cache. The next lookup goes to another broker.
    pub(crate) fn forget_coordinator(&self, group: &str) {
        lock(&self.shared.coordinators).remove(&CoordinatorKey::group(group));
        self.rotate_brokers();
    }

    /// Sends the request with which a member leaves its group. It is retried for three seconds,
    /// unless no broker is reachable.
    ///
    /// Any final response counts as success, because a coordinator that rejects the request does
    /// not know the member.
    pub(crate) async fn leave_group<R: Request<Response: Send> + Sync>(
        &self,
        group: &str,
        request: &R,
        error_code: fn(&R::Response) -> i16,
    ) -> Result<(), ClientError> {
        let client = Client { unreachable_timeout: Duration::ZERO, ..self.clone() };
        let key = CoordinatorKey::group(group);
        let response =
            client.request(Recipient::Coordinator(&key), request).retry(error_code).send();
        let Ok(response) = tokio::time::timeout(LEAVE_TIMEOUT, response).await else {
            let message = format!("no response within {} s", LEAVE_TIMEOUT.as_secs());
            return Err(ClientError::broker(
                key.to_string(),
                ErrorCode::CoordinatorNotAvailable,
                Some(message),
            ));
        };
        response.map(drop)
    }
}
