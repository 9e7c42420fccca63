//! Keeps a peer's requests in order when it replaces a connection.
//!
//! A proxy can hold a request until its sender has given up, repeated it on a new connection and
//! moved on. A late WriteTxnMarkers would then end the producer's next transaction, and a late
//! forwarded request would undo a newer change.
//!
//! A node opens a connection only after the previous one of its class has completed the handshake,
//! so the listener accepts them in that order. The rule needs nothing from the sender.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use crate::broker::runtime::lock::MutexExt as _;
use crate::protocol::api::ApiKey;
use crate::types::BrokerId;

/// The position of an inter-broker connection in the order in which the listener accepted them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConnectionNumber(pub u64);

/// The newest connection that has carried an API of a peer. The lock is held while such a request
/// runs.
type Newest = tokio::sync::Mutex<ConnectionNumber>;

/// Fences the connections that peers have replaced.
#[derive(Default)]
pub struct RequestOrder {
    newest: Mutex<BTreeMap<(BrokerId, ApiKey), Arc<Newest>>>,
}

impl RequestOrder {
    /// Returns whether a late request of this API could do harm. Others carry an epoch or a
    /// sequence, or only read.
    pub fn applies_to(api: ApiKey) -> bool {
        matches!(api, ApiKey::WriteTxnMarkers | ApiKey::Forward)
    }

    /// Runs a request, or returns `None` if a newer connection of the peer has carried one of the
    /// same API.
    ///
    /// It first waits for the peer's running request. That one could otherwise pass the check,
    /// wait, and take effect after its retry.
    pub async fn run<T>(
        &self,
        peer: BrokerId,
        api: ApiKey,
        connection: ConnectionNumber,
        request: impl Future<Output = T>,
    ) -> Option<T> {
        let newest = Arc::clone(self.newest.locked().entry((peer, api)).or_default());
        let mut newest = newest.lock().await;
        if connection < *newest {
            return None;
        }
        *newest = connection;
        Some(request.await)
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt as _;
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn retry_waits_for_the_running_request_and_then_fences_its_connection() {
        let order = RequestOrder::default();
        let [peer, other] = [1, 2].map(|id| BrokerId::new(id).expect("not negative"));
        let markers = |peer, number| {
            order.run(peer, ApiKey::WriteTxnMarkers, ConnectionNumber(number), async {})
        };
        let (finish, finished) = oneshot::channel();
        let mut first =
            pin!(order.run(peer, ApiKey::WriteTxnMarkers, ConnectionNumber(1), finished));
        let mut retry = pin!(markers(peer, 2));
        assert!(first.as_mut().now_or_never().is_none());
        assert!(retry.as_mut().now_or_never().is_none(), "the retry overtook the running request");
        finish.send(()).expect("is running");
        assert!(first.await.is_some());
        assert!(retry.await.is_some());
        assert!(markers(peer, 1).await.is_none());
        assert!(markers(other, 1).await.is_some());
        assert!(order.run(peer, ApiKey::Forward, ConnectionNumber(1), async {}).await.is_some());
    }
}
