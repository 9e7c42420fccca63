//! Returns to `bootstrap.servers` when a broker asks for it (KIP-1102), and keeps a client with
//! the cluster that it first reached.
//!
//! Offsets, producer ids and group memberships mean nothing in another cluster. A client that finds
//! another cluster id therefore closes its connections and opens no more.

use std::sync::atomic::Ordering;

use super::{Boxed, Client, ClientError, ErrorCode, Recipient, Shared, lock};
use crate::protocol::api::k03_metadata::{MetadataRequest, MetadataResponse};

impl Client {
    /// Sends a Metadata request to any broker, and to `bootstrap.servers` if that one responds with
    /// REBOOTSTRAP_REQUIRED.
    ///
    /// The known brokers stay in the cache until a response replaces them. Otherwise other requests
    /// would go to a bootstrap server before its cluster id is known.
    pub(super) fn send_metadata<'a>(
        &'a self,
        request: &'a MetadataRequest,
    ) -> Boxed<'a, MetadataResponse> {
        Box::pin(async move {
            let mut response = self.request(Recipient::Any, request).send().await?;
            if response.error_code == ErrorCode::RebootstrapRequired.code() {
                self.disconnect("a broker has asked the client to bootstrap again");
                response = self.request(Recipient::Bootstrap, request).send().await?;
            }
            ClientError::check(|| "Metadata".to_owned(), response.error_code, None)?;
            if let Some(id) = &response.cluster_id {
                self.observe_cluster_id(id);
            }
            self.check_cluster()?;
            Ok(response)
        })
    }

    /// Lets this client and its clones continue with a cluster that has replaced the first one. It
    /// is for servers that keep nothing of the old cluster.
    #[cfg(feature = "registry")]
    pub(crate) fn following_replacements(self) -> Client {
        self.shared.follows_replacements.store(true, Ordering::Relaxed);
        self
    }

    /// Fails with [`ClientError::ClusterChanged`] once the client has found another cluster.
    pub(super) fn check_cluster(&self) -> Result<(), ClientError> {
        self.shared.check_cluster()
    }

    fn observe_cluster_id(&self, id: &str) {
        let Some(known) = self.cluster().id.clone().filter(|known| known != id) else { return };
        let servers = self.config().bootstrap_servers.join(",");
        let error = ClientError::ClusterChanged { servers, before: known, now: id.to_owned() };
        if self.shared.follows_replacements.load(Ordering::Relaxed) {
            tracing::warn!("{error}");
            return;
        }
        let _ = self.shared.cluster_changed.set(error);
        self.disconnect("the cluster was replaced");
    }

    /// Closes the pooled connections, and forgets what was learned through them. Behind a proxy, a
    /// new connection to the same address may reach another broker.
    fn disconnect(&self, reason: &str) {
        let slots = std::mem::take(&mut *lock(&self.shared.slots));
        for slot in slots.values() {
            slot.close(reason);
        }
        lock(&self.shared.coordinators).clear();
        lock(&self.shared.unresponsive).clear();
    }
}

impl Shared {
    pub(super) fn check_cluster(&self) -> Result<(), ClientError> {
        self.cluster_changed.get().map_or(Ok(()), |error| Err(error.duplicate()))
    }
}
