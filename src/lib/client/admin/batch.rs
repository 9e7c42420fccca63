//! Sends many changes to the controller in requests of limited size, and retries those that a quota
//! throttles (KIP-599).
//!
//! A broker accepts items while the client's quota lasts, and rejects the others with
//! THROTTLING_QUOTA_EXCEEDED. It then reads nothing from the connection for the throttle time. The
//! client waits that long outside of every timeout, so a call lasts as long as it makes progress.

use std::collections::VecDeque;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::{Admin, ClientError, write_unless};
use crate::client::{ConnectionClass, Outcome, Recipient};
use crate::protocol::api::Request;
use crate::protocol::error::ErrorCode;

/// The total [`Change::weight`] of a request. Kafka rejects one that needs more than 10,000
/// metadata records, and its controller does nothing else while it handles one.
pub(super) const WEIGHT_MAX: usize = 2_000;

/// One item of a request to the controller.
pub(super) trait Change: Sync + Sized {
    type Request: Request<Response: Send> + Send + Sync;
    type Output: Send;

    /// [`ConnectionClass::Mutation`] if the change counts towards `controller_mutation_rate`.
    const CLASS: ConnectionClass = ConnectionClass::General;

    /// Estimates the controller's work for the change, in metadata records.
    fn weight(&self) -> usize {
        1
    }

    /// Names the item in an error.
    fn subject(&self) -> String;

    fn request(batch: &[&Self], timeout_ms: i32, validate_only: bool) -> Self::Request;

    /// Returns the code that decides whether the whole request is retried.
    fn error_code(response: &Response<Self>) -> i16;

    /// Returns one result for each item of `batch`, in its order.
    fn results(batch: &[&Self], response: Response<Self>) -> Results<Self::Output>;
}

pub(super) type Response<C> = <<C as Change>::Request as Request>::Response;
pub(super) type Results<T> = Vec<Result<T, ClientError>>;

/// Decides which items are sent next. It is not generic, so that it is compiled once.
struct Batches {
    weights: Vec<usize>,
    /// The indexes of the items without a final result.
    pending: VecDeque<usize>,
    weight_max: usize,
    /// The number of items in the next request. It follows what the quota admits.
    len_max: usize,
    /// The client's count of accepted requests when this call was last throttled.
    accepted_seen: Option<usize>,
    /// How long the call has waited without the quota admitting any request of this client.
    stalled: Duration,
}

/// What a response means for one item.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Accepted,
    Throttled,
    /// POLICY_VIOLATION, with which brokers also reject a request for its size.
    Violation,
    Rejected,
}

impl Admin {
    /// Sends `changes`, and returns the outcome of each, in order.
    ///
    /// If a request gets no response, its items and all later ones fail. The call itself fails only
    /// if that error is true of every item.
    pub(super) async fn send_changes<C: Change>(
        &self,
        changes: &[C],
        validate_only: bool,
    ) -> Result<Vec<Outcome<C::Output>>, ClientError> {
        let client = &self.client;
        let accepted_count = &client.shared.accepted_changes;
        let weights = changes.iter().map(|change| change.weight().max(1)).collect();
        let mut batches = Batches::new(weights);
        let mut results: Vec<Option<Result<C::Output, ClientError>>> = Vec::new();
        results.resize_with(changes.len(), || None);
        let mut in_doubt = vec![false; changes.len()];
        let mut wait = client.throttle_left(C::CLASS);

        while let Some(indexes) = batches.next() {
            if !wait.is_zero() {
                tokio::time::sleep(wait).await;
            }
            let batch: Vec<&C> = indexes.iter().map(|index| &changes[*index]).collect();
            let request = C::request(&batch, self.timeout_ms(), validate_only);
            let sent = client
                .request(Recipient::Controller, &request)
                .class(C::CLASS)
                .effect(write_unless(validate_only))
                .retry(C::error_code)
                .send_tracked()
                .await;
            let response = match sent.result {
                Ok(response) => response,
                Err(error) => {
                    let is_unsure = matches!(error, ClientError::Unsure(_));
                    let differs = is_unsure && !batches.pending.is_empty();
                    if !differs && results.iter().all(Option::is_none) {
                        return Err(error);
                    }
                    for index in indexes {
                        let error = failure_of(changes[index].subject(), &error, "no result");
                        results[index] = Some(Err(error.in_doubt_if(is_unsure)));
                    }
                    for index in batches.pending.drain(..) {
                        let error = failure_of(changes[index].subject(), &error, "not sent");
                        results[index] = Some(Err(error));
                    }
                    break;
                }
            };

            let mut verdicts = Vec::with_capacity(indexes.len());
            for (index, result) in indexes.into_iter().zip(C::results(&batch, response)) {
                verdicts.push((index, Verdict::of(result.as_ref().err())));
                in_doubt[index] |= sent.in_doubt;
                results[index] = Some(result);
            }
            batches.record(&verdicts);
            if count(&verdicts, Verdict::Accepted) > 0 {
                accepted_count.fetch_add(1, Ordering::Relaxed);
            }

            wait = client.throttle_left(C::CLASS);
            if count(&verdicts, Verdict::Throttled) == 0 {
                continue;
            }
            if wait.is_zero() {
                wait = client.config().retry_delay();
            }
            let stalled = batches.stall(wait, accepted_count.load(Ordering::Relaxed));
            if stalled > client.config().api_timeout {
                break;
            }
        }

        let mut outcomes = Vec::with_capacity(changes.len());
        for ((change, result), in_doubt) in changes.iter().zip(results).zip(in_doubt) {
            // Only a stall leaves items without a result.
            let code = ErrorCode::ThrottlingQuotaExceeded;
            let result =
                result.unwrap_or_else(|| Err(ClientError::broker(change.subject(), code, None)));
            outcomes.push(Outcome { result, in_doubt });
        }
        Ok(outcomes)
    }
}

impl Batches {
    fn new(weights: Vec<usize>) -> Batches {
        Batches {
            pending: (0..weights.len()).collect(),
            weights,
            weight_max: WEIGHT_MAX,
            len_max: usize::MAX,
            accepted_seen: None,
            stalled: Duration::ZERO,
        }
    }

    /// Takes the items of the next request: at least one, whatever its weight.
    fn next(&mut self) -> Option<Vec<usize>> {
        let first = self.pending.pop_front()?;
        let mut weight = self.weights[first];
        let mut batch = vec![first];
        while let Some(index) = self.pending.front() {
            weight = weight.saturating_add(self.weights[*index]);
            if weight > self.weight_max || batch.len() >= self.len_max {
                break;
            }
            batch.extend(self.pending.pop_front());
        }
        Some(batch)
    }

    /// Queues the items of a response that are sent again, and adapts the size of requests.
    fn record(&mut self, verdicts: &[(usize, Verdict)]) {
        let accepted_count = count(verdicts, Verdict::Accepted);
        let may_be_too_large = accepted_count == 0 && count(verdicts, Verdict::Violation) > 1;
        if may_be_too_large {
            let weights = verdicts.iter().map(|(index, _)| self.weights[*index]);
            self.weight_max = weights.sum::<usize>() / 2;
        }
        self.len_max = match count(verdicts, Verdict::Throttled) {
            0 => self.len_max.saturating_mul(2),
            _ => 2 * accepted_count + 1,
        };
        for (index, verdict) in verdicts.iter().rev() {
            if *verdict == Verdict::Throttled
                || (*verdict == Verdict::Violation && may_be_too_large)
            {
                self.pending.push_front(*index);
            }
        }
    }

    /// Records that the call has to wait for the quota, and returns for how long it has stalled.
    /// The first wait after any progress does not count, however long the broker makes it.
    fn stall(&mut self, wait: Duration, accepted_count: usize) -> Duration {
        if self.accepted_seen == Some(accepted_count) {
            self.stalled += wait;
        } else {
            self.stalled = Duration::ZERO;
        }
        self.accepted_seen = Some(accepted_count);
        self.stalled
    }
}

impl Verdict {
    fn of(error: Option<&ClientError>) -> Verdict {
        match error.map(ClientError::code) {
            None => Verdict::Accepted,
            Some(Some(ErrorCode::ThrottlingQuotaExceeded)) => Verdict::Throttled,
            Some(Some(ErrorCode::PolicyViolation)) => Verdict::Violation,
            Some(_) => Verdict::Rejected,
        }
    }
}

/// Attributes the error of a whole request to one item.
fn failure_of(subject: String, error: &ClientError, effect: &str) -> ClientError {
    let code = error.code().unwrap_or(ErrorCode::NetworkException);
    ClientError::broker(subject, code, Some(format!("{effect}: {}", error.reason())))
}

fn count(verdicts: &[(usize, Verdict)], wanted: Verdict) -> usize {
    verdicts.iter().filter(|(_, verdict)| *verdict == wanted).count()
}
