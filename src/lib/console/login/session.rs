//! One user's session: a console with that user's credentials, and the checks that end it.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::body::{Body, HttpBody as _};
use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, StreamExt as _};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::client::{AclOperation, ClientError};
use crate::console::error::{PageError, Result};
use crate::console::{Console, history};

const IDLE_TIMEOUT: Duration = Duration::from_secs(3600);
/// How often a session that is in use authenticates again. Apache Kafka keeps the connections of a
/// deleted user open, so only a new connection shows that the credentials are still valid.
const CHECK_PERIOD: Duration = Duration::from_secs(5);
/// A request waits for the next check if the last one is older.
const CHECK_AGE_MAX: Duration = Duration::from_secs(10);
/// The longest wait for a check. Pages must keep working while the brokers do not respond.
const CHECK_WAIT: Duration = Duration::from_secs(4);

pub struct Session {
    pub console: Arc<Console>,
    used: Notify,
    /// When the last check ended without a rejection.
    checked: watch::Sender<Instant>,
    has_ended: watch::Sender<bool>,
}

impl Session {
    /// Takes a console whose credentials the brokers have just accepted.
    pub fn new(console: Console) -> Session {
        Session {
            console: Arc::new(console),
            used: Notify::new(),
            checked: watch::Sender::new(Instant::now()),
            has_ended: watch::Sender::new(false),
        }
    }

    /// Samples the cluster and checks the credentials until the session ends.
    pub async fn run(&self, lifetime: Duration) {
        let sampler = tokio::spawn(history::sample_while_viewed(Arc::clone(&self.console)).boxed());
        tokio::select! {
            () = self.ended() => (),
            () = sleep(lifetime) => (),
            () = self.check_while_used() => (),
        }
        self.end();
        sampler.abort();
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

    async fn ended(&self) {
        let mut has_ended = self.has_ended.subscribe();
        // The sender is in `self`, so the channel stays open.
        let _ = has_ended.wait_for(|has_ended| *has_ended).await;
    }

    /// Returns once the session is idle, or the brokers reject its credentials.
    async fn check_while_used(&self) {
        let mut idle_at = Instant::now() + IDLE_TIMEOUT;
        loop {
            sleep(CHECK_PERIOD).await;
            tokio::select! {
                biased;
                () = self.used.notified() => idle_at = Instant::now() + IDLE_TIMEOUT,
                // The sampler uses the credentials for minutes after the last request.
                () = self.console.history.sampling() => (),
                () = sleep_until(idle_at) => return,
            }
            let checked = authenticate(&self.console).await;
            if matches!(checked, Err(ClientError::Login { .. })) {
                return;
            }
            self.checked.send_replace(Instant::now());
        }
    }
}

/// Opens a new connection with the console's credentials. For a local cluster, it also updates
/// whether they may control the nodes.
pub fn authenticate(console: &Console) -> BoxFuture<'_, std::result::Result<(), ClientError>> {
    Box::pin(async move {
        let client = console.dedicated_client().await?;
        if console.config.local.is_some() {
            let operations = client.admin().cluster_operations().await?;
            let may_alter = operations.contains(&AclOperation::Alter);
            console.may_alter_cluster.store(may_alter, Ordering::Relaxed);
        }
        Ok(())
    })
}

/// Fails if the user who is signed in may not alter the cluster. The brokers do not see a node
/// control, so the console enforces this ACL itself.
pub async fn authorize_node_control(console: &Console) -> Result<()> {
    if console.user().is_none() {
        return Ok(());
    }
    // While no broker responds, the last known permission applies. Otherwise nobody could start
    // the nodes again.
    let checked = timeout(CHECK_WAIT, authenticate(console)).await;
    if let Ok(Err(error @ ClientError::Login { .. })) = checked {
        return Err(error.into());
    }
    if !console.may_alter_cluster() {
        return Err(PageError::forbidden(
            "controlling nodes and faults needs the permission to alter the cluster",
        ));
    }
    Ok(())
}
