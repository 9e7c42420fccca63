//! Detects that a broker closed a connection that carried `acks=0` requests. That is its only way
//! to report a rejected batch.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::client::connection::{Connection, api_versions_request};
use crate::client::lock;
use crate::types::BrokerId;

/// How long to wait for brokers to process the requests sent so far.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(super) struct UnacknowledgedSends {
    /// The connection last used for each broker.
    connections: Mutex<BTreeMap<BrokerId, Arc<Connection>>>,
    /// The brokers that closed an earlier connection.
    disconnected: Mutex<BTreeSet<BrokerId>>,
}

impl UnacknowledgedSends {
    pub(super) fn record(&self, broker: BrokerId, connection: &Arc<Connection>) {
        let previous = lock(&self.connections).insert(broker, Arc::clone(connection));
        if previous.is_some_and(|previous| previous.close_reason().is_some()) {
            lock(&self.disconnected).insert(broker);
        }
    }

    /// A broker handles a connection's requests in order, so a response to one more request shows
    /// that it rejected none before.
    pub(super) async fn disconnected_brokers(&self) -> BTreeSet<BrokerId> {
        let connections = lock(&self.connections).clone();
        let probes = connections
            .values()
            .map(|connection| async move { connection.call(&api_versions_request()).await });
        let _ = tokio::time::timeout(PROBE_TIMEOUT, futures_util::future::join_all(probes)).await;
        let mut brokers = lock(&self.disconnected).clone();
        brokers.extend(
            connections
                .iter()
                .filter(|(_, connection)| connection.close_reason().is_some())
                .map(|(broker, _)| *broker),
        );
        brokers
    }
}
