//! Caches a secret that is slow to obtain, and refreshes it before it expires: a provider's token,
//! or the output of a command.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::watch;

use super::error::no_token;
use crate::client::ClientError;
use crate::net::blocking::spawn_detached;
use crate::security::Password;
use crate::types::backoff;

/// A secret is not used this close to its expiry, because its times are whole seconds and a request
/// follows the authentication. The margin is at most a third of the lifetime.
const EXPIRY_MARGIN: Duration = Duration::from_secs(2);

/// One secret, shared by all connections that use it. It needs no runtime.
#[derive(Debug, Default)]
pub struct SecretCache(watch::Sender<CacheState>);

/// A password, a token or the output of the AWS CLI.
pub struct Secret {
    pub text: Password,
    /// Set if the secret was already cached when it was requested, so that its source may have a
    /// newer one.
    cached_in: Option<Arc<SecretCache>>,
}

#[derive(Debug, Default)]
struct CacheState {
    issued: Option<Issued>,
    /// The last failure, and when the next fetch may start.
    failure: Option<(Instant, ClientError)>,
    is_refreshing: bool,
}

/// A secret as its source returned it.
#[derive(Debug)]
pub struct Issued {
    pub text: Password,
    pub requested_at: Instant,
    /// [`Duration::MAX`] keeps the secret until it is rejected.
    pub lifetime: Duration,
}

pub struct FetchError {
    pub error: Box<ClientError>,
    pub retry_after: Option<Duration>,
}

/// Obtains a new secret. Blocks.
type Fetch = Box<dyn FnOnce() -> Result<Issued, FetchError> + Send>;

impl SecretCache {
    /// Calls `fetch` on another thread if a refresh is due, and waits for that only if the cached
    /// secret is unusable. `source` names the origin in errors.
    pub async fn get(self: &Arc<Self>, source: &str, fetch: Fetch) -> Result<Secret, ClientError> {
        let now = Instant::now();
        let cached = self.0.borrow().usable(now).cloned();
        let has_started = self.0.send_if_modified(|state| state.start_refresh(now));
        if has_started {
            let cache = Arc::clone(self);
            let panicked = no_token(source, "internal error");
            let refresh = move || {
                let fetched = catch_unwind(AssertUnwindSafe(fetch));
                cache.finish_refresh(fetched.unwrap_or_else(|_| Err(panicked.into())));
            };
            if let Err(error) = spawn_detached("credentials", Box::new(refresh)) {
                self.finish_refresh(Err(no_token(source, error).into()));
            }
        }

        if let Some(text) = cached {
            return Ok(Secret { text, cached_in: Some(Arc::clone(self)) });
        }
        let mut changes = self.0.subscribe();
        let state =
            changes.wait_for(|state| !state.is_refreshing).await.expect("we hold the sender");
        match (&state.failure, &state.issued) {
            (Some((_, error)), _) => Err(error.duplicate()),
            (None, Some(issued)) => Ok(Secret::new(issued.text.clone())),
            (None, None) => {
                Err(no_token(source, "a server rejected the credentials that were just issued"))
            }
        }
    }

    fn finish_refresh(&self, result: Result<Issued, FetchError>) {
        self.0.send_modify(|state| state.finish_refresh(Instant::now(), result));
    }
}

/// A cache is no part of the value of the config that holds it.
impl PartialEq for SecretCache {
    fn eq(&self, _: &SecretCache) -> bool {
        true
    }
}

impl Secret {
    /// Wraps a secret that a retry would not replace.
    pub fn new(text: Password) -> Secret {
        Secret { text, cached_in: None }
    }

    /// Removes a rejected secret from its cache, and returns whether a retry may get a better one.
    ///
    /// A cached secret may have been rotated, or have expired while the machine slept.
    pub fn invalidate(&self) -> bool {
        let Some(cache) = &self.cached_in else { return false };
        cache.0.send_modify(|state| {
            state.issued.take_if(|issued| issued.text == self.text);
        });
        true
    }
}

impl CacheState {
    fn usable(&self, now: Instant) -> Option<&Password> {
        let is_valid = |issued: &&Issued| {
            now - issued.requested_at < issued.lifetime - EXPIRY_MARGIN.min(issued.lifetime / 3)
        };
        self.issued.as_ref().filter(is_valid).map(|issued| &issued.text)
    }

    /// Returns whether to start a refresh now. It is due after two thirds of the lifetime, which is
    /// before any session re-authenticates.
    fn start_refresh(&mut self, now: Instant) -> bool {
        let is_fresh = self
            .issued
            .as_ref()
            .is_some_and(|issued| now - issued.requested_at < issued.lifetime / 3 * 2);
        let starts = !is_fresh
            && !self.is_refreshing
            && self.failure.as_ref().is_none_or(|(retry_at, _)| now >= *retry_at);
        self.is_refreshing |= starts;
        starts
    }

    fn finish_refresh(&mut self, now: Instant, result: Result<Issued, FetchError>) {
        self.is_refreshing = false;
        match result {
            Ok(issued) => {
                self.issued = Some(issued);
                self.failure = None;
            }
            Err(failure) => {
                self.failure = Some((
                    now + backoff::OUTAGE.max(failure.retry_after.unwrap_or_default()),
                    *failure.error,
                ))
            }
        }
    }
}

impl From<ClientError> for FetchError {
    fn from(error: ClientError) -> FetchError {
        FetchError { error: Box::new(error), retry_after: None }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn a_token_is_refreshed_early_and_outlasts_a_provider_outage() {
        let mut state = CacheState::default();
        let started = Instant::now();
        // The time, the usable token, whether a refresh starts, and the provider's response: a
        // token for 90 s, `!` or `429` for a failure, or nothing yet.
        for (second, usable, refreshes, response) in [
            (0, "", true, "!"),
            (0, "", false, ""),
            (10, "", true, "a"),
            (69, "a", false, ""),
            (70, "a", true, "b"),
            (130, "b", true, ""),
            (135, "b", false, "!"),
            (157, "b", true, "!"),
            (158, "", true, "429"),
            (177, "", false, ""),
            (178, "", true, "c"),
        ] {
            let now = started + Duration::from_secs(second);
            assert_eq!(state.usable(now).map_or("", Password::reveal), usable, "at {second}");
            assert_eq!(state.start_refresh(now), refreshes, "at {second}");
            match response {
                "" => (),
                "!" => state.finish_refresh(now, Err(no_token("it", "is away").into())),
                "429" => state.finish_refresh(
                    now,
                    Err(FetchError {
                        retry_after: Some(Duration::from_secs(20)),
                        ..no_token("it", "is busy").into()
                    }),
                ),
                text => state.finish_refresh(
                    now,
                    Ok(Issued {
                        text: Password::new(text),
                        requested_at: now,
                        lifetime: Duration::from_secs(90),
                    }),
                ),
            }
        }
    }

    #[test]
    fn a_valid_token_is_returned_without_waiting_for_the_provider() {
        let cache = Arc::<SecretCache>::default();
        let lifetime = Duration::from_secs(400);
        let requested_at = Instant::now().checked_sub(lifetime / 4 * 3).expect("is a time");
        cache.0.send_modify(|state| {
            state.issued = Some(Issued { text: Password::new("old"), requested_at, lifetime })
        });
        let (_respond, response) = std::sync::mpsc::channel();
        let fetch = move || response.recv().map_err(|error| no_token("it", error).into());
        let token = cache.get("it", Box::new(fetch)).now_or_never().expect("does not wait");
        assert!(
            token.is_ok_and(|token| token.text.reveal() == "old") && cache.0.borrow().is_refreshing
        );
    }
}
