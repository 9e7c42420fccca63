//! Charges requests to client quotas and computes throttle times (KIP-219). Inter-broker requests
//! are exempt.

use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures_util::future::BoxFuture;

use crate::broker::state::quotas::Quotas;
use crate::host::Instant;
use crate::protocol::api::ApiKey;
use crate::security::{QuotaClient, QuotaKey};
use crate::types::limits::PARTITIONS_PER_REQUEST_MAX;
use crate::types::{Clock, SystemClock, Tick};

use super::context::Context;

/// The size of one request and its response, for quota accounting.
pub struct RequestUsage {
    /// The request's API.
    pub api: ApiKey,
    /// The size of the request.
    pub request_bytes: usize,
    /// The size of the records in the response.
    pub records_bytes: usize,
}

/// The items of a request, split by the controller mutation quota (KIP-599).
pub struct Mutations<T> {
    /// The items within the quota.
    pub allowed: Vec<T>,
    /// The items that exceed the quota.
    pub throttled: Vec<T>,
    /// The charge for the allowed items.
    pub charge: Charge,
}

/// The partition mutations that a client was charged for before the controller decided.
#[derive(Default)]
pub struct Charge {
    partitions_count: usize,
    throttle_ms: u64,
}

impl Charge {
    /// Refunds all but the `partitions_count` partitions that were actually created or deleted.
    pub fn keep(&mut self, cx: &Context, partitions_count: usize) {
        if partitions_count < self.partitions_count {
            let refunded_count = self.partitions_count - partitions_count;
            self.partitions_count = partitions_count;
            self.throttle_ms = cx.node.quotas.ledger().refund(
                cx.node.clock.tick(),
                quota_client(cx),
                refunded_count,
            );
        }
    }

    /// Returns the throttle time in milliseconds.
    pub fn throttle_ms(&self) -> i32 {
        i32::try_from(self.throttle_ms).unwrap_or(i32::MAX)
    }
}

fn quota_client(cx: &Context) -> QuotaClient<'_> {
    QuotaClient { user: &cx.user, client_id: &cx.client_id }
}

impl Quotas {
    /// Charges a request and its response, and returns the throttle time in milliseconds.
    pub fn settle(&self, cx: &Context, clock: &SystemClock, usage: &RequestUsage) -> u32 {
        if cx.is_internal {
            return 0;
        }
        let now = clock.tick();
        let mut ledger = self.ledger();
        let spent = match usage.api {
            ApiKey::Produce => ledger.spend(
                now,
                QuotaKey::ProducerByteRate,
                quota_client(cx),
                usage.request_bytes as f64,
            ),
            ApiKey::Fetch | ApiKey::ShareFetch => ledger.spend(
                now,
                QuotaKey::ConsumerByteRate,
                quota_client(cx),
                usage.records_bytes as f64,
            ),
            _ => 0,
        };
        let throttle_ms =
            spent.max(ledger.spend(now, QuotaKey::RequestPercentage, quota_client(cx), 0.0));
        u32::try_from(throttle_ms).unwrap_or(u32::MAX).min(i32::MAX.unsigned_abs())
    }

    /// Returns the most that a client's quota allows in one fetch, if it has a quota.
    pub fn fetch_bytes_max(&self, cx: &Context) -> Option<usize> {
        if !self.in_force() || cx.is_internal {
            return None;
        }
        let bytes_max = self.ledger().read_bytes_max(quota_client(cx))?;
        // The cast saturates.
        Some(bytes_max as usize)
    }

    /// Returns whether a client is over its fetch quota, counting all its connections.
    pub fn has_read_too_much(&self, cx: &Context, now: Tick) -> bool {
        self.in_force()
            && !cx.is_internal
            && self.ledger().spend(now, QuotaKey::ConsumerByteRate, quota_client(cx), 0.0) > 0
    }

    /// Charges a client for the partitions that each item creates or deletes (KIP-599). Unless
    /// `strict` is set, no item is rejected, because older clients do not know the error.
    pub fn mutate<T>(
        &self,
        cx: &Context,
        items: Vec<T>,
        strict: bool,
        partitions: impl Fn(&T) -> usize,
    ) -> Mutations<T> {
        let mut mutations =
            Mutations { allowed: Vec::new(), throttled: Vec::new(), charge: Charge::default() };
        if !self.in_force() || cx.is_internal {
            return Mutations { allowed: items, ..mutations };
        }

        let now = cx.node.clock.tick();
        let mut ledger = self.ledger();
        for item in items {
            // A request never creates more than this, and the charge is not refunded if the
            // controller does not respond.
            let count = partitions(&item).min(PARTITIONS_PER_REQUEST_MAX);
            let throttle_ms = match ledger.mutate(now, quota_client(cx), count, strict) {
                Ok(throttle_ms) => {
                    mutations.allowed.push(item);
                    mutations.charge.partitions_count += count;
                    throttle_ms
                }
                Err(throttle_ms) => {
                    mutations.throttled.push(item);
                    throttle_ms
                }
            };
            mutations.charge.throttle_ms = mutations.charge.throttle_ms.max(throttle_ms);
        }
        mutations
    }

    /// Charges the thread time that a request used. It affects the throttle time of the next
    /// response.
    pub fn record_time(&self, cx: &Context, elapsed: Duration) {
        if !cx.is_internal {
            let now = cx.node.clock.tick();
            self.ledger().spend(
                now,
                QuotaKey::RequestPercentage,
                quota_client(cx),
                elapsed.as_secs_f64() * 100.0,
            );
        }
    }

    /// Wraps a future so that the time of each poll is charged to the client.
    pub fn timed<T: 'static>(
        cx: Arc<Context>,
        mut work: BoxFuture<'static, T>,
    ) -> BoxFuture<'static, T> {
        Box::pin(std::future::poll_fn(move |task| {
            let began = Instant::now();
            let polled: Poll<_> = work.as_mut().poll(task);
            cx.node.quotas.record_time(&cx, began.elapsed());
            polled
        }))
    }
}
