//! Reports an outage once, and its end once.
//!
//! The errors of one outage differ from retry to retry, and several tasks may notice it. So the
//! state is process-wide, as stderr is, and only a more serious error gets another message.

use std::sync::{Mutex, MutexGuard, PoisonError};

use klog::client::{ClientError, ConnectFailure};

use super::Output;

/// The most serious error that was reported during the current outage.
static REPORTED: Mutex<Option<Severity>> = Mutex::new(None);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Severity {
    /// A broker responds with an error, or a partition has no leader.
    Failing,
    Disconnected,
    /// A broker is back, but TLS or authentication fails. Waiting will probably not help.
    Rejected,
}

impl Output {
    /// Prints `message`, which describes `error`, unless this outage was already reported.
    pub fn outage(&self, error: &ClientError, message: impl AsRef<str>) {
        let severity = Some(Severity::of(error));
        let mut reported = reported();
        if severity <= *reported {
            return;
        }
        *reported = severity;
        drop(reported);
        self.warn(message);
    }

    /// Reports the end of the outage, if there is one. Call it after a request has succeeded.
    pub fn end_outage(&self) {
        let ended = reported().take();
        match ended {
            Some(Severity::Failing) => self.warn("recovered: requests succeed again"),
            Some(Severity::Disconnected | Severity::Rejected) => self.warn("reconnected"),
            None => (),
        }
    }
}

impl Severity {
    fn of(error: &ClientError) -> Severity {
        let fails_tls = |cause: Option<ConnectFailure>| {
            matches!(
                cause,
                Some(
                    ConnectFailure::Certificate(_)
                        | ConnectFailure::ClientCertificateRejected
                        | ConnectFailure::TlsAlert
                        | ConnectFailure::UnexpectedTls
                )
            )
        };
        match error {
            ClientError::NoBroker { tried } if tried.iter().any(|one| fails_tls(one.cause)) => {
                Severity::Rejected
            }
            ClientError::Connect { cause, .. } if fails_tls(*cause) => Severity::Rejected,
            ClientError::Login { .. } | ClientError::NoToken { .. } => Severity::Rejected,
            ClientError::NoBroker { .. }
            | ClientError::Connect { .. }
            | ClientError::Disconnected { .. }
            | ClientError::Timeout { .. } => Severity::Disconnected,
            _ => Severity::Failing,
        }
    }
}

fn reported() -> MutexGuard<'static, Option<Severity>> {
    REPORTED.lock().unwrap_or_else(PoisonError::into_inner)
}
