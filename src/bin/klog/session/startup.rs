//! Waits for brokers that have not started yet.

use std::time::{Duration, Instant};

use klog::client::{Client, ClientError, ConnectFailure, FailedAttempt};
use tokio::runtime::Builder;

use super::{SessionConfig, connect_error};
use crate::context::Context;
use crate::error::{self, Code, Failure};
use crate::process::signals;

const RETRY_DELAY: Duration = Duration::from_millis(250);

/// Returns when a broker responds, or when connecting fails for a reason that waiting cannot
/// remove. Opening the session then reports that reason.
///
/// Returns the time waited. Each attempt builds a new config, because the
/// address and the credentials of a local cluster are known only while it runs.
pub fn wait_for_brokers(
    ctx: &Context,
    config: impl Fn(&Context) -> anyhow::Result<SessionConfig>,
    timeout: Duration,
) -> anyhow::Result<Duration> {
    let quiet = ctx.quiet();
    let start = Instant::now();
    let runtime = signals::runtime(&mut Builder::new_current_thread())?;
    let Some(mut failure) = runtime.block_on(outage(config(&quiet))) else {
        return Ok(Duration::ZERO);
    };
    ctx.out.info(format!("waiting for a broker: {}", failure.message));

    let attempts = async {
        loop {
            tokio::time::sleep(RETRY_DELAY).await;
            let Some(latest) = outage(config(&quiet)).await else { return };
            failure = latest;
        }
    };
    let left = timeout.saturating_sub(start.elapsed());
    let ended = runtime.block_on(async { tokio::time::timeout(left, attempts).await });
    // A DNS lookup that hangs must not outlast the timeout.
    runtime.shutdown_background();
    if ended.is_err() {
        let message = format!("timed out after {} s: {}", timeout.as_secs_f64(), failure.message);
        return Err(Failure { message, ..failure }.into());
    }
    Ok(start.elapsed())
}

/// Tries to connect, and returns the failure if brokers that have not started explain it.
async fn outage(config: anyhow::Result<SessionConfig>) -> Option<Failure> {
    let error = match config {
        Err(error) => error,
        Ok(SessionConfig { client, brokers, out, .. }) => {
            client.security.check_files().ok()?;
            out.hints.spelling.set_connection(&client);
            match Client::connect(client).await.err()? {
                ClientError::NoBroker { tried } if tried.iter().any(has_wrong_tls) => return None,
                error => connect_error(error, &brokers, out),
            }
        }
    };
    let failure = error::classify(&error);
    matches!(failure.code, Code::Unreachable | Code::UnknownCluster).then_some(failure)
}

/// A closed or reset connection proves nothing: a port forwarder does that until its broker listens.
fn has_wrong_tls(attempt: &FailedAttempt) -> bool {
    use ConnectFailure::{
        Certificate, ClientCertificateRejected, TlsAlert, TlsFiles, UnexpectedTls,
    };
    matches!(
        attempt.cause,
        Some(Certificate(_) | ClientCertificateRejected | TlsAlert | TlsFiles | UnexpectedTls)
    )
}
