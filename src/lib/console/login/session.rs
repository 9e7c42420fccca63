//! One user's session: a console with that user's credentials, and the checks that end it.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tokio::time::{sleep, timeout};

use crate::client::{AclOperation, ClientError};
use crate::console::error::{PageError, Result};
use crate::console::{Console, history};
use crate::net::http_server::session::{self, CHECK_WAIT, SessionState};

pub type Session = session::Session<Console>;

impl SessionState for Console {
    const IDLE_TIMEOUT: Duration = Duration::from_secs(3600);

    fn is_rejected(&self) -> BoxFuture<'_, bool> {
        authenticate(self).map(|checked| matches!(checked, Err(ClientError::Login { .. }))).boxed()
    }

    /// The sampler uses the credentials for minutes after the last request.
    fn background_use(&self) -> BoxFuture<'_, ()> {
        self.history.sampling().boxed()
    }
}

/// Samples the cluster and checks the credentials until the session ends.
pub async fn run(session: &Session, lifetime: Duration) {
    let sampler = tokio::spawn(history::sample_while_viewed(Arc::clone(&session.state)).boxed());
    tokio::select! {
        () = session.ended() => (),
        () = sleep(lifetime) => (),
        () = session.check_while_used() => (),
    }
    session.end();
    sampler.abort();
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
