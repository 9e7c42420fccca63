//! Credentials that the brokers have accepted, and the checks that end their use.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, HttpBody as _};
use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// How often a session that is in use authenticates again. Apache Kafka keeps the connections of a
/// deleted user open, so only a new connection shows that the credentials are still valid.
const CHECK_PERIOD: Duration = Duration::from_secs(5);
/// A request waits for the next check if the last one is older.
const CHECK_AGE_MAX: Duration = Duration::from_secs(10);
/// The longest wait for a check. A server must keep working while the brokers do not respond.
pub const CHECK_WAIT: Duration = Duration::from_secs(4);

/// What a server keeps for one user's credentials.
pub struct Session<T> {
    pub state: Arc<T>,
    used: Notify,
    /// When the last check ended without a rejection.
    checked: watch::Sender<Instant>,
    has_ended: watch::Sender<bool>,
}

/// The state behind a session.
pub trait SessionState: Send + Sync + 'static {
    /// A session ends after this time without use.
    const IDLE_TIMEOUT: Duration;

    /// Opens a new connection, and returns whether the brokers have rejected the credentials.
    fn is_rejected(&self) -> BoxFuture<'_, bool>;

    /// Completes if the credentials are in use between requests.
    fn background_use(&self) -> BoxFuture<'_, ()> {
        Box::pin(std::future::pending())
    }
}

impl<T: SessionState> Session<T> {
    /// Takes a state whose credentials the brokers have just accepted.
    pub fn new(state: T) -> Session<T> {
        Session {
            state: Arc::new(state),
            used: Notify::new(),
            checked: watch::Sender::new(Instant::now()),
            has_ended: watch::Sender::new(false),
        }
    }

    pub fn end(&self) {
        self.has_ended.send_replace(true);
    }

    pub fn has_ended(&self) -> bool {
        *self.has_ended.borrow()
    }

    /// Counts as use of the session, and returns whether it is still valid.
    pub async fn admit(&self) -> bool {
        self.used.notify_one();
        let mut checked = self.checked.subscribe();
        let recent_check =
            async { checked.wait_for(|at| at.elapsed() < CHECK_AGE_MAX).await.is_ok() };
        tokio::select! {
            biased;
            () = self.ended() => false,
            _ = timeout(CHECK_WAIT, recent_check) => true,
        }
    }

    /// Makes a streamed response fail when the session ends, which also cancels its scan.
    pub fn stream_while_valid(self: Arc<Self>, body: Body) -> Body {
        if body.size_hint().exact().is_some() {
            return body;
        }
        let state = (self, body.into_data_stream());
        Body::from_stream(futures_util::stream::try_unfold(
            state,
            |(session, mut chunks)| async move {
                let chunk = tokio::select! {
                    chunk = chunks.next() => chunk,
                    () = session.ended() => None,
                };
                let is_valid = session.admit().await;
                if !is_valid {
                    return Err(io::Error::other("the session has ended"));
                }
                let chunk = chunk.transpose().map_err(io::Error::other)?;
                Ok(chunk.map(|chunk| (chunk, (session, chunks))))
            },
        ))
    }

    pub async fn ended(&self) {
        let mut has_ended = self.has_ended.subscribe();
        // The sender is in `self`, so the channel stays open.
        let _ = has_ended.wait_for(|has_ended| *has_ended).await;
    }

    /// Returns once the session is idle, or the brokers reject its credentials.
    pub async fn check_while_used(&self) {
        let mut idle_at = Instant::now() + T::IDLE_TIMEOUT;
        loop {
            sleep(CHECK_PERIOD).await;
            tokio::select! {
                biased;
                () = self.used.notified() => idle_at = Instant::now() + T::IDLE_TIMEOUT,
                () = self.state.background_use() => (),
                () = sleep_until(idle_at) => return,
            }
            let is_rejected = self.state.is_rejected().await;
            if is_rejected {
                return;
            }
            self.checked.send_replace(Instant::now());
        }
    }
}
