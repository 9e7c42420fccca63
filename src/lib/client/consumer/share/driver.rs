//! Sends a share consumer's requests to the partition leaders, and keeps track of those leaders.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt as _};

use super::Shared;
use super::session::{Request, Response};
use crate::client::{Client, ClientError, Connection, ErrorCode, Topics, lock};
use crate::host::{self, Instant};
use crate::protocol::api::k78_share_fetch::ShareFetchRequest;
use crate::types::BrokerId;

/// The first ShareFetch version with record limits (KIP-1206) and lock renewal (KIP-1222).
const VERSION_MIN: i16 = 2;
/// How often timers are checked. The shortest lock duration is one second.
const TICK: Duration = Duration::from_millis(100);
/// After this time without a response, the driver checks whether the broker was fenced.
const SLOW_RESPONSE: Duration = Duration::from_secs(1);
const METADATA_TIMEOUT: Duration = Duration::from_secs(3);

/// Runs until all sessions are closed. Each session has its own connection, because a broker ends a
/// session when that closes.
pub(super) async fn run(shared: Arc<Shared>) {
    let mut connections: BTreeMap<BrokerId, Connection> = BTreeMap::new();
    let mut in_flight = FuturesUnordered::new();
    loop {
        {
            let mut state = lock(&shared.state);
            for (broker, request) in state.requests(Instant::now()) {
                let connection = connections.remove(&broker);
                in_flight.push(exchange(&shared, broker, connection, request));
            }
            connections.retain(|broker, _| state.has_session(*broker));
            if state.take_stale_metadata() {
                shared.refresh_metadata.notify_one();
            }
            if state.is_closed() {
                return;
            }
        }
        shared.wake_caller.notify_one();

        host::select! {
            Some((broker, result)) = in_flight.next() => {
                let response = match result {
                    Ok((connection, response)) => {
                        connections.insert(broker, connection);
                        Ok(response)
                    }
                    Err(error) => Err(error),
                };
                lock(&shared.state).on_response(Instant::now(), broker, response);
            }
            () = shared.wake_driver.notified() => {}
            () = tokio::time::sleep(TICK) => {}
        }
    }
}

/// Refreshes the metadata on demand, until the task is aborted.
pub(super) async fn track_leaders(shared: Arc<Shared>) {
    let client = &shared.client;
    loop {
        let _ = tokio::time::timeout(
            client.config().metadata_age_max,
            shared.refresh_metadata.notified(),
        )
        .await;
        // After a failure, the cached leaders stay in use, and requests to them report the cause.
        let refresh = client.refresh_metadata(Topics::Named(&shared.topics), false);
        let _ = tokio::time::timeout(METADATA_TIMEOUT + client.latency_allowance(), refresh).await;
        let has_all_leaders = shared.update(|state| state.route(&client.cluster(), &shared.topics));
        if !has_all_leaders {
            shared.refresh_metadata.notify_one();
        }
        tokio::time::sleep(client.config().retry_delay()).await;
    }
}

/// Sends one request. Gives up early on a fenced broker, whose fetch would otherwise tie up its
/// part of the record limit.
async fn exchange(
    shared: &Shared,
    broker: BrokerId,
    connection: Option<Connection>,
    request: Request,
) -> (BrokerId, Result<(Connection, Response), ClientError>) {
    let mut response = Box::pin(send(&shared.client, broker, connection, request));
    loop {
        if let Ok(result) = tokio::time::timeout(SLOW_RESPONSE, &mut response).await {
            return (broker, result);
        }
        if !shared.client.cluster().brokers.contains_key(&broker) {
            return (
                broker,
                Err(ClientError::broker(
                    format!("broker {broker}"),
                    ErrorCode::BrokerNotAvailable,
                    None,
                )),
            );
        }
        shared.refresh_metadata.notify_one();
    }
}

async fn send(
    client: &Client,
    broker: BrokerId,
    connection: Option<Connection>,
    request: Request,
) -> Result<(Connection, Response), ClientError> {
    let connection = match connection {
        Some(connection) => connection,
        None => client.open_connection(broker).await?,
    };
    if connection.version::<ShareFetchRequest>(i16::MAX)? < VERSION_MIN {
        return Err(connection.unsupported(
            "record limits and lock renewal for share groups (Kafka 4.2)".to_owned(),
        ));
    }

    let response = match request {
        Request::Fetch(request) => Response::Fetch(connection.call(&request).await?),
        Request::Acknowledge(request) => Response::Acknowledge(connection.call(&request).await?),
    };
    let (code, message) = match &response {
        Response::Fetch(response) => (response.error_code, &response.error_message),
        Response::Acknowledge(response) => (response.error_code, &response.error_message),
    };
    ClientError::check(|| format!("share session with broker {broker}"), code, message.clone())?;
    Ok((connection, response))
}
