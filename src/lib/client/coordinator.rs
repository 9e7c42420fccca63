//! Who coordinates a group or a transactional id, and requests that only the coordinator answers.
//! Owns what is remembered of coordinators; must never know what is asked of them.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::metadata::address;
use super::{Boxed, Client, ClientError, Lane, Target, Topics, lock};
use crate::types::BrokerId;
use crate::wire::api::ApiRequest;
use crate::wire::api::k10_find_coordinator::FindCoordinatorRequest;
use crate::wire::error::ErrorCode;

/// How long a member that leaves looks for its coordinator. Somebody waits for the end of the process meanwhile.
const LEAVE_MAX: Duration = Duration::from_secs(3);

/// What has a coordinator.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Coordinated {
    /// A group, by its name.
    Group(String),
    /// A producer with transactions, by its transactional id.
    Transaction(String),
}

impl Coordinated {
    /// Kafka's number of the kind, and the name.
    fn wire(&self) -> (i8, &str) {
        match self {
            Coordinated::Group(group) => (0, group),
            Coordinated::Transaction(id) => (1, id),
        }
    }
}

impl fmt::Display for Coordinated {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Coordinated::Group(group) => write!(f, "group '{group}'"),
            Coordinated::Transaction(id) => write!(f, "transactional id '{id}'"),
        }
    }
}

impl Client {
    /// Who coordinates a group, as known or as a broker says.
    pub(crate) async fn coordinator(&self, group: &str) -> Result<BrokerId, ClientError> {
        self.coordinator_of(&Coordinated::Group(group.to_owned())).await
    }

    /// The same for whatever has a coordinator.
    pub(crate) fn coordinator_of<'a>(&'a self, of: &'a Coordinated) -> Boxed<'a, BrokerId> {
        Box::pin(async move {
            let known = lock(&self.shared.coordinators).get(of).copied();
            if let Some(coordinator) = known {
                return Ok(coordinator);
            }
            let (key_type, key) = of.wire();
            let request = FindCoordinatorRequest { key: key.to_owned(), key_type, coordinator_keys: vec![key.to_owned()] };
            let response = self.call_any(&request).await?;
            let (id, at, code, message) = match response.coordinators.into_iter().next() {
                Some(found) => (found.node_id, address(&found.host, found.port), found.error_code, found.error_message),
                None => (response.node_id, address(&response.host, response.port), response.error_code, response.error_message),
            };
            ClientError::check(|| of.to_string(), code, message)?;
            let coordinator =
                BrokerId::new(id).ok_or_else(|| ClientError::broker(of.to_string(), ErrorCode::CoordinatorNotAvailable, None))?;
            // Another broker may answer where it was.
            if self.cluster().brokers.get(&coordinator).is_none_or(|known| known.address != at) {
                self.ask_metadata(Topics::None, false).await?;
            }
            lock(&self.shared.coordinators).insert(of.clone(), coordinator);
            Ok(coordinator)
        })
    }

    /// The group's coordinator is not who we thought: find it anew before the next request.
    pub(crate) fn forget_coordinator(&self, group: &str) {
        lock(&self.shared.coordinators).remove(&Coordinated::Group(group.to_owned()));
        self.ask_others();
    }

    /// Sends to a group's coordinator until it answers without an error that says to look for it again; `code` finds the error of an
    /// answer.
    pub(crate) async fn at_coordinator<R: ApiRequest>(
        &self,
        group: &str,
        request: &R,
        code: impl Fn(&R::Response) -> i16,
    ) -> Result<R::Response, ClientError> {
        self.at_coordinator_of(&Coordinated::Group(group.to_owned()), i16::MAX, request, code, is_elsewhere).await
    }

    /// The same for the last request of a member, which is tried for three seconds, and once where no broker can be reached. Any answer of the
    /// coordinator will do: one that refuses does not know the member.
    pub(crate) async fn take_leave<R: ApiRequest>(
        &self,
        group: &str,
        request: &R,
        code: impl Fn(&R::Response) -> i16,
    ) -> Result<(), ClientError> {
        let hasty = Client { unreachable_max: Duration::ZERO, ..self.clone() };
        let told = tokio::time::timeout(LEAVE_MAX, hasty.at_coordinator(group, request, code)).await;
        let Ok(told) = told else {
            let (of, why) = (Coordinated::Group(group.to_owned()), format!("no response within {} s", LEAVE_MAX.as_secs()));
            return Err(ClientError::broker(of.to_string(), ErrorCode::CoordinatorNotAvailable, Some(why)));
        };
        told.map(drop)
    }

    /// [`Client::at_coordinator`] for whatever has a coordinator, in a version of at most `cap`; `retried` says after which errors it is asked again.
    pub(crate) async fn at_coordinator_of<R: ApiRequest>(
        &self,
        of: &Coordinated,
        cap: i16,
        request: &R,
        code: impl Fn(&R::Response) -> i16,
        retried: fn(ErrorCode) -> bool,
    ) -> Result<R::Response, ClientError> {
        self.at_coordinator_unsure(of, cap, request, code, retried, &AtomicBool::new(false)).await
    }

    /// The same for a change, whose failure says where it may have been made. Tells, too, whether an earlier try had no final answer: that one may
    /// have done what this one is refused for.
    pub(crate) async fn change_at_coordinator<R: ApiRequest>(
        &self,
        of: &Coordinated,
        cap: i16,
        request: &R,
        code: impl Fn(&R::Response) -> i16,
        retried: fn(ErrorCode) -> bool,
    ) -> Result<(R::Response, bool), ClientError> {
        let unsure = AtomicBool::new(false);
        match self.at_coordinator_unsure(of, cap, request, code, retried, &unsure).await {
            Ok(response) => Ok((response, unsure.into_inner())),
            Err(error) => Err(error.of_change(unsure.into_inner())),
        }
    }

    /// [`Client::at_coordinator_of`], and `unsure` is set where a connection had the request and no final answer came to that try: the
    /// coordinator may have done what it says, whatever becomes of later ones.
    pub(crate) async fn at_coordinator_unsure<R: ApiRequest>(
        &self,
        of: &Coordinated,
        cap: i16,
        request: &R,
        code: impl Fn(&R::Response) -> i16,
        retried: fn(ErrorCode) -> bool,
        unsure: &AtomicBool,
    ) -> Result<R::Response, ClientError> {
        self.retry(R::API.name(), async || {
            let coordinator = self.coordinator_of(of).await?;
            let asked = async {
                let connection = self.connection(Target::Broker(coordinator), Lane::General).await?;
                let pending = connection.submit(cap, request, Vec::new()).await?;
                let was_unsure = unsure.swap(true, Ordering::Relaxed);
                connection.answer(pending).await.map(|response| (response, was_unsure))
            };
            let failure = match self.awaited(Target::Broker(coordinator), asked).await {
                Ok((response, was_unsure)) => match ErrorCode::from(code(&response)) {
                    code if retried(code) => {
                        // It has not looked at the request. The coordinator of a transaction says so after its write, too.
                        if code == ErrorCode::CoordinatorLoadInProgress && matches!(of, Coordinated::Group(_)) {
                            unsure.store(was_unsure, Ordering::Relaxed);
                        }
                        ClientError::broker(of.to_string(), code, None)
                    }
                    _ => {
                        unsure.store(was_unsure, Ordering::Relaxed);
                        return Ok(response);
                    }
                },
                Err(error) => error,
            };
            if failure.code().is_none_or(is_elsewhere) {
                lock(&self.shared.coordinators).remove(of);
            }
            // A coordinator that cannot be reached may have left the cluster.
            if failure.code().is_none() {
                let _ = self.ask_metadata(Topics::None, false).await;
            }
            // Until the cluster takes a coordinator for dead, seconds after it died, it goes on naming it.
            Err(self.unless_alone(failure, &of.to_string(), ErrorCode::CoordinatorNotAvailable).await)
        })
        .await
    }
}

/// Whether a code says that the coordinator has to be looked for again, or is not ready yet.
pub(crate) fn is_elsewhere(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::CoordinatorLoadInProgress | ErrorCode::CoordinatorNotAvailable | ErrorCode::NotCoordinator)
}
