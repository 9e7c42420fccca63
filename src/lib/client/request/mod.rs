//! The request path: routes a request to its [`Recipient`], retries it, and refreshes the metadata
//! that routing depends on.
//!
//! [`leaders`] splits a request among partition leaders. Produce and Fetch are pipelined, so their
//! tasks use a [`Connection`] directly.

mod leaders;

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt as _};

use super::connection::AnyRequest;
use super::error::is_retriable;
use super::pool::{ConnectRace, Endpoint};
use super::recipient::{Recipient, is_coordinator_error};
use super::unresponsive::ResponseWatch;
use super::{
    Client, ClientError, Connection, ConnectionClass, CoordinatorKey, ErrorCode, FailedAttempt,
    Topics, lock,
};
use crate::net::dial::ATTEMPT_DELAY;
use crate::protocol::api::Request;
use crate::types::BrokerId;

/// Whether a request changes anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    Read,
    /// If an attempt is in doubt, a retriable error becomes [`ClientError::Unsure`].
    Write,
}

/// The result of [`RequestBuilder::send_tracked`].
pub(crate) struct Outcome<T> {
    pub result: Result<T, ClientError>,
    /// Whether an attempt was sent but got no final response. The broker may have applied it, and
    /// rejected a later attempt for that reason.
    pub in_doubt: bool,
}

/// A request with its target and options. By default it is sent once, on a
/// [`ConnectionClass::General`] connection.
#[must_use]
pub(crate) struct RequestBuilder<'a, R: Request> {
    client: &'a Client,
    target: Recipient<'a>,
    options: Options,
    exchange: TypedExchange<'a, R>,
    precondition: Option<&'a dyn Precondition>,
}

/// What must still hold for a request to be sent again.
pub(crate) trait Precondition: Sync {
    /// Fails if the request must not be repeated.
    fn check(&self) -> BoxFuture<'_, Result<(), ClientError>>;
}

#[derive(Clone, Copy)]
struct Options {
    class: ConnectionClass,
    max_version: i16,
    effect: Effect,
    /// The response timeout, and the property that it derives from.
    timeout: Option<(Duration, &'static str)>,
    total_timeout: Option<Duration>,
    is_hedged: bool,
    retries: bool,
    is_retried: fn(ErrorCode) -> bool,
}

/// A request and the place for its response, with their types erased so that [`Call`] is compiled
/// once.
trait Exchange: Sync {
    fn request(&self) -> &dyn AnyRequest;

    /// Decodes and stores a response, and returns its error code.
    fn store_response(
        &self,
        connection: &Connection,
        version: i16,
        frame: Bytes,
    ) -> Result<ErrorCode, ClientError>;
}

struct TypedExchange<'a, R: Request> {
    request: &'a R,
    error_code: fn(&R::Response) -> i16,
    response: Mutex<Option<R::Response>>,
}

/// One request across all of its attempts.
struct Call<'a> {
    client: &'a Client,
    target: Recipient<'a>,
    options: Options,
    exchange: &'a dyn Exchange,
    precondition: Option<&'a dyn Precondition>,
    is_retry: AtomicBool,
    in_doubt: AtomicBool,
}

impl Client {
    pub(crate) fn request<'a, R: Request>(
        &'a self,
        target: Recipient<'a>,
        request: &'a R,
    ) -> RequestBuilder<'a, R> {
        let exchange = TypedExchange { request, error_code: |_| 0, response: Mutex::new(None) };
        let options = Options::new(target);
        RequestBuilder { client: self, target, options, exchange, precondition: None }
    }
}

impl Options {
    fn new(target: Recipient<'_>) -> Options {
        Options {
            class: ConnectionClass::General,
            max_version: i16::MAX,
            effect: Effect::Read,
            timeout: None,
            total_timeout: None,
            is_hedged: false,
            retries: false,
            is_retried: match target {
                Recipient::Any | Recipient::Bootstrap | Recipient::Broker(_) => is_retriable,
                Recipient::Coordinator(_) => is_coordinator_error,
                Recipient::Controller => |code| code == ErrorCode::NotController,
            },
        }
    }
}

impl<'a, R: Request<Response: Send> + Sync> RequestBuilder<'a, R> {
    pub fn class(mut self, class: ConnectionClass) -> Self {
        self.options.class = class;
        self
    }

    pub fn max_version(mut self, max_version: i16) -> Self {
        self.options.max_version = max_version;
        self
    }

    pub fn effect(mut self, effect: Effect) -> Self {
        self.options.effect = effect;
        self
    }

    /// Waits for the response for `timeout`, if that is shorter than `request.timeout.ms`. The
    /// error names `property`.
    pub fn timeout(mut self, timeout: Duration, property: &'static str) -> Self {
        self.options.timeout =
            (timeout < self.client.config().request_timeout).then_some((timeout, property));
        self
    }

    /// For [`Recipient::Broker`]: limits the whole attempt, including the time to connect.
    pub fn total_timeout(mut self, timeout: Duration) -> Self {
        self.options.total_timeout = Some(timeout);
        self
    }

    /// For [`Recipient::Any`]: also sends the request to the next broker after each [`ATTEMPT_DELAY`],
    /// and takes the first response.
    pub fn hedged(mut self) -> Self {
        self.options.is_hedged = true;
        self
    }

    /// Retries until `default.api.timeout.ms` after network errors, and after responses whose
    /// `error_code` calls for it.
    ///
    /// For a coordinator or the controller, those are the codes which mean that it has moved or is
    /// not ready. For other targets, they are all retriable codes. A response with any other code
    /// is returned, and the caller must check it.
    pub fn retry(mut self, error_code: fn(&R::Response) -> i16) -> Self {
        self.options.retries = true;
        self.exchange.error_code = error_code;
        self
    }

    /// Replaces the codes that [`Self::retry`] retries.
    pub fn retry_codes(mut self, is_retried: fn(ErrorCode) -> bool) -> Self {
        self.options.is_retried = is_retried;
        self
    }

    /// Checks `precondition` before every attempt but the first.
    pub fn retry_if(mut self, precondition: &'a dyn Precondition) -> Self {
        self.precondition = Some(precondition);
        self
    }

    pub async fn send(self) -> Result<R::Response, ClientError> {
        self.send_tracked().await.result
    }

    /// Like [`Self::send`], and also returns whether an attempt is in doubt.
    pub async fn send_tracked(self) -> Outcome<R::Response> {
        let Outcome { result, in_doubt } =
            Call::run(self.client, self.target, self.options, &self.exchange, self.precondition)
                .await;
        let response = lock(&self.exchange.response).take();
        Outcome {
            result: result.map(|()| response.expect("a successful attempt stores its response")),
            in_doubt,
        }
    }
}

impl<R: Request<Response: Send> + Sync> Exchange for TypedExchange<'_, R> {
    fn request(&self) -> &dyn AnyRequest {
        self.request
    }

    fn store_response(
        &self,
        connection: &Connection,
        version: i16,
        frame: Bytes,
    ) -> Result<ErrorCode, ClientError> {
        let response = connection.decode::<R>(version, frame)?;
        let code = (self.error_code)(&response);
        *lock(&self.response) = Some(response);
        Ok(code.into())
    }
}

impl<'a> Call<'a> {
    fn run(
        client: &'a Client,
        target: Recipient<'a>,
        options: Options,
        exchange: &'a dyn Exchange,
        precondition: Option<&'a dyn Precondition>,
    ) -> BoxFuture<'a, Outcome<()>> {
        Box::pin(async move {
            let call = Call {
                client,
                target,
                options,
                exchange,
                precondition,
                is_retry: AtomicBool::new(false),
                in_doubt: AtomicBool::new(false),
            };
            let result = if options.retries {
                client.retry(call.api_name(), || call.attempt()).await
            } else {
                call.attempt().await
            };
            let in_doubt = call.in_doubt.into_inner();
            Outcome {
                result: result.map_err(|error| {
                    error.in_doubt_if(in_doubt && options.effect == Effect::Write)
                }),
                in_doubt,
            }
        })
    }

    fn api_name(&self) -> &'static str {
        self.exchange.request().api().name()
    }

    async fn attempt(&self) -> Result<(), ClientError> {
        let is_retry = self.is_retry.swap(true, Ordering::Relaxed);
        if is_retry && let Some(precondition) = self.precondition {
            precondition.check().await?;
        }

        let was_in_doubt = self.in_doubt.load(Ordering::Relaxed);
        match self.target {
            Recipient::Any if self.options.is_hedged => {
                let code = self.send_hedged().await?;
                self.check(code)?;
            }
            Recipient::Any | Recipient::Bootstrap => {
                let code = self.send_to_any().await?;
                self.check(code)?;
            }
            Recipient::Broker(broker) => {
                let code = self.send_to_broker(broker).await?;
                self.check(code)?;
            }
            Recipient::Coordinator(key) => self.send_to_coordinator(key, was_in_doubt).await?,
            Recipient::Controller => self.send_to_controller().await?,
        }
        // This attempt got a final response, so only earlier ones can be in doubt.
        self.in_doubt.store(was_in_doubt, Ordering::Relaxed);
        Ok(())
    }

    /// Fails if the response's error code calls for a retry.
    fn check(&self, code: ErrorCode) -> Result<(), ClientError> {
        if (self.options.is_retried)(code) {
            Err(ClientError::broker(self.api_name(), code, None))
        } else {
            Ok(())
        }
    }

    async fn send_to_any(&self) -> Result<ErrorCode, ClientError> {
        let mut tried = Vec::new();
        let mut timeout = None;
        let candidates = if matches!(self.target, Recipient::Bootstrap) {
            self.client.bootstrap_candidates()
        } else {
            self.client.candidates()
        };
        let mut race = ConnectRace::new(self.client, self.options.class, candidates);
        while let Some((endpoint, connected)) = race.next().await {
            let watch = ResponseWatch::start(self.client, endpoint);
            let result = match connected {
                Ok(connection) => self.send_on(&connection).await,
                Err(error) => Err(error),
            };
            watch.finish(result.as_ref().err());
            match result {
                Err(ClientError::Connect { address, source, cause }) => {
                    tried.push(FailedAttempt { address, reason: source.to_string(), cause })
                }
                Err(ClientError::Disconnected { address, reason, cause, .. }) => {
                    tried.push(FailedAttempt { address, reason, cause })
                }
                Err(error @ ClientError::Timeout { .. }) => timeout = Some(error),
                result => return result,
            }
        }

        // A bootstrap server is usually also a known broker.
        let mut seen = BTreeSet::new();
        let mut distinct = Vec::new();
        for attempt in tried {
            let is_first = seen.insert((attempt.address.clone(), attempt.reason.clone()));
            if is_first {
                distinct.push(attempt);
            }
        }
        // A broker that is reachable but slow explains more than those that are down.
        Err(timeout.unwrap_or(ClientError::NoBroker { tried: distinct }))
    }

    async fn send_hedged(&self) -> Result<ErrorCode, ClientError> {
        let candidates = self.client.candidates();
        let mut attempts = FuturesUnordered::new();
        for (position, endpoint) in (0..).zip(&candidates) {
            attempts.push(async move {
                let result = self.send_after(ATTEMPT_DELAY * position, endpoint).await;
                (endpoint, result)
            });
        }
        let mut failure = ClientError::NoBroker { tried: Vec::new() };
        while let Some((endpoint, result)) = attempts.next().await {
            match result {
                // The first error from a reachable broker is kept.
                Err(error) if error.is_retriable() => {
                    if failure.is_connect_error() {
                        failure = error;
                    }
                }
                result => {
                    self.client.mark_overtaken(endpoint, &candidates);
                    return result;
                }
            }
        }
        Err(failure)
    }

    /// Runs one of the hedged attempts.
    async fn send_after(
        &self,
        delay: Duration,
        endpoint: &Endpoint,
    ) -> Result<ErrorCode, ClientError> {
        tokio::time::sleep(delay).await;
        let connection =
            self.client.pooled_connection(endpoint.clone(), self.options.class).await?;
        let mut guard = EvictOnCancel {
            client: self.client,
            key: Some((endpoint.clone(), self.options.class)),
        };
        let result = self.send_on(&connection).await;
        guard.key = None;
        result
    }

    async fn send_to_broker(&self, broker: BrokerId) -> Result<ErrorCode, ClientError> {
        let watched = async {
            let watch = ResponseWatch::start(self.client, Endpoint::Broker(broker));
            let result = self.connect_and_send(broker).await;
            watch.finish(result.as_ref().err());
            result
        };
        let Some(after) = self.options.total_timeout else { return watched.await };
        tokio::time::timeout(after, watched).await.unwrap_or_else(|_| {
            Err(ClientError::Timeout {
                what: format!("{} to broker {broker}", self.api_name()),
                after,
                setting: "default.api.timeout.ms",
            })
        })
    }

    async fn send_to_coordinator(
        &self,
        key: &CoordinatorKey,
        was_in_doubt: bool,
    ) -> Result<(), ClientError> {
        let coordinator = self.client.coordinator_of(key).await?;
        let error = match self.send_to_broker(coordinator).await {
            Ok(code) if !(self.options.is_retried)(code) => return Ok(()),
            Ok(code) => {
                // A loading group coordinator has not processed the request. A transaction
                // coordinator can return this after its write.
                if code == ErrorCode::CoordinatorLoadInProgress
                    && matches!(key, CoordinatorKey::Group(_))
                {
                    self.in_doubt.store(was_in_doubt, Ordering::Relaxed);
                }
                ClientError::broker(key.to_string(), code, None)
            }
            Err(error) => error,
        };

        if error.code().is_none_or(is_coordinator_error) {
            lock(&self.client.shared.coordinators).remove(key);
        }
        // An unreachable coordinator may have left the cluster.
        if error.code().is_none() {
            let _ = self.client.fetch_metadata(Topics::None, false).await;
        }
        // The cluster keeps naming a dead coordinator for some seconds, until it fences that
        // broker.
        Err(self.as_failover(error, &key.to_string(), ErrorCode::CoordinatorNotAvailable).await)
    }

    async fn send_to_controller(&self) -> Result<(), ClientError> {
        let controller = self.client.cluster().controller;
        let result = match controller {
            Some(controller) => self.connect_and_send(controller).await,
            None => {
                // Several brokers may be tried, and any of them may forward the request.
                self.in_doubt.store(true, Ordering::Relaxed);
                self.send_to_any().await
            }
        };

        // Another controller may have been elected.
        if result
            .as_ref()
            .map_or_else(ClientError::is_retriable, |code| (self.options.is_retried)(*code))
        {
            self.client.fetch_metadata(Topics::None, false).await?;
        }
        match result {
            // Waiting for the old controller may have used up the shorter timeout for unreachable
            // brokers.
            Err(error)
                if self
                    .client
                    .cluster()
                    .controller
                    .is_some_and(|current| Some(current) != controller) =>
            {
                Err(self.as_failover(error, self.api_name(), ErrorCode::NotController).await)
            }
            // After NOT_CONTROLLER the attempt stays in doubt: a controller that resigned during
            // the change may have committed it.
            result => self.check(result?),
        }
    }

    /// Turns a failure to connect into `code` if another broker is reachable, and so can take over
    /// the role.
    ///
    /// An error code is retried until `default.api.timeout.ms`, whereas connection errors are
    /// retried only briefly.
    async fn as_failover(&self, error: ClientError, subject: &str, code: ErrorCode) -> ClientError {
        if !matches!(error, ClientError::Connect { .. }) {
            return error;
        }
        match self.client.connect_to_any_broker().await {
            Ok(()) => ClientError::broker(subject, code, Some(error.to_string())),
            Err(_) => error,
        }
    }

    async fn connect_and_send(&self, broker: BrokerId) -> Result<ErrorCode, ClientError> {
        let connection = self.client.connection_to(broker, self.options.class).await?;
        self.send_on(&connection).await
    }

    async fn send_on(&self, connection: &Connection) -> Result<ErrorCode, ClientError> {
        let encoded =
            connection.encode(self.options.max_version, self.exchange.request(), Vec::new())?;
        let version = encoded.version;
        let mut in_flight = connection.enqueue(encoded).await?;
        self.in_doubt.store(true, Ordering::Relaxed);
        in_flight.timeout = self.options.timeout.map_or(in_flight.timeout, |(timeout, _)| timeout);
        let frame = connection.receive_frame(in_flight).await;
        match (frame, self.options.timeout) {
            (Err(ClientError::Timeout { what, after, .. }), Some((_, setting))) => {
                Err(ClientError::Timeout { what, after, setting })
            }
            (frame, _) => self.exchange.store_response(connection, version, frame?),
        }
    }
}

/// Removes a connection from the pool if its request is cancelled. Later requests would wait for as
/// long as the broker delays that one.
struct EvictOnCancel<'a> {
    client: &'a Client,
    key: Option<(Endpoint, ConnectionClass)>,
}

impl Drop for EvictOnCancel<'_> {
    fn drop(&mut self) {
        if let Some(key) = &self.key {
            lock(&self.client.shared.slots).remove(key);
        }
    }
}
