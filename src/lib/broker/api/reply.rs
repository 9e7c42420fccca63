//! How a handler responds to a request, and what the connection does next.

use std::io;

use futures_util::future::BoxFuture;
use tracing::Level;

use crate::broker::telemetry::notices::CloseReason;
use crate::broker::telemetry::requests::RequestMetrics;
use crate::host::Instant;
use crate::os::FileSlice;
use crate::protocol::api::ApiKey;
use crate::protocol::codec::{Reader, Wire};
use crate::protocol::error::ErrorCode;
use crate::protocol::header::RequestHeader;

use super::buffer::ResponseBuffer;
use super::coalescer::WriteCoalescer;
use super::context::Context;
use super::late_faults::{LateFaults, ResponseOptions};
use super::quotas::RequestUsage;

/// The request gets no response, and the connection is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Close;

impl From<io::Error> for Close {
    fn from(_: io::Error) -> Close {
        Close
    }
}

/// Logs why a connection is closed. The protocol has no way to tell the client.
pub fn close_connection(cx: &Context, reason: CloseReason) -> Close {
    cx.node.partitions.notices().log_closed(reason);
    Close
}

/// The state of a request once its handler has done all that it can without waiting.
pub enum Reply {
    /// The response is in the buffer, or the client expects none. This path needs no boxed future.
    Done,
    /// The handler is still running. The connection starts no other request until it completes.
    Pending(PendingResponse),
    /// The records are appended, and only the acknowledgement is outstanding. Later Produce
    /// requests may start.
    Pipelined(PendingResponse),
    /// A Produce request needs another thread or a coordinator before it can append. The connection
    /// starts no other request, and resumes this one even if the client has disconnected. Request
    /// faults use this too.
    Suspended(BoxFuture<'static, Resume>),
}

/// A response that is not ready yet.
pub type PendingResponse = BoxFuture<'static, Result<ResponseBuffer, Close>>;
/// The rest of a suspended Produce request, to be run on the connection's task.
pub type Resume =
    Box<dyn FnOnce(&mut ResponseBuffer, &mut WriteCoalescer) -> Result<Reply, Close> + Send>;

/// A response and the records that it carries, if any.
#[derive(Debug)]
pub struct WithRecords<R> {
    pub response: R,
    /// The file regions that its `Records::Elsewhere` fields refer to.
    pub slices: Vec<FileSlice>,
    /// The size of the records that were copied into the response itself.
    pub copied_len: usize,
}

impl<R> From<R> for WithRecords<R> {
    fn from(response: R) -> Self {
        WithRecords { response, slices: Vec::new(), copied_len: 0 }
    }
}

/// The `tracing` target of the request log.
const REQUEST_LOG: &str = "klog::request";

/// Completes one request: charges quotas, encodes the response, and records the request in the
/// metrics and the request log.
#[derive(Clone, Copy)]
pub struct Responder {
    pub api: ApiKey,
    pub version: i16,
    pub correlation_id: i32,
    /// The throttle time that a request fault injects.
    pub throttle_ms: u32,
    /// Whether a trace needs the outcome, which is then left in the [`ResponseBuffer`].
    pub is_traced: bool,
    request_bytes: usize,
    /// `None` if neither metrics nor the request log need the latency.
    received_at: Option<Instant>,
}

impl Responder {
    /// Creates the responder for a request that has just arrived.
    pub fn new(
        cx: &Context,
        api: ApiKey,
        header: &RequestHeader,
        request_bytes: usize,
    ) -> Responder {
        let metrics = metrics_of(cx);
        if let Some(metrics) = metrics {
            metrics.received(api, request_bytes);
        }
        let received_at = (metrics.is_some() || is_logged(cx)).then(Instant::now);
        Responder { received_at, ..Responder::unrecorded(api, header, request_bytes) }
    }

    /// Creates the responder for a forwarded request, which the node that received it records.
    pub fn unrecorded(api: ApiKey, header: &RequestHeader, request_bytes: usize) -> Responder {
        let RequestHeader { version, correlation_id, .. } = *header;
        Responder {
            api,
            version,
            correlation_id,
            throttle_ms: 0,
            is_traced: false,
            request_bytes,
            received_at: None,
        }
    }

    /// Applies the faults that were added while a fetch was waiting.
    pub(super) fn with_late_faults(self, late_faults: Option<&LateFaults>) -> Responder {
        match late_faults.and_then(LateFaults::response_options) {
            Some(ResponseOptions { throttle_ms, is_traced }) => {
                Responder { throttle_ms, is_traced, ..self }
            }
            None => self,
        }
    }

    /// Decodes the request body. Trailing bytes are ignored, as in Kafka.
    pub fn decode<R: Wire>(self, cx: &Context, mut body: Reader) -> Result<R, Close> {
        R::get(self.api.version(self.version), &mut body).map_err(|_| {
            self.reject(cx, ErrorCode::InvalidRequest, CloseReason::Malformed(self.api))
        })
    }

    /// Appends the response to `out`. A client over its quota gets a throttle time and is muted for
    /// that long (KIP-219).
    pub fn send<R: Wire>(
        self,
        cx: &Context,
        reply: WithRecords<R>,
        out: &mut ResponseBuffer,
    ) -> Reply {
        let WithRecords { mut response, slices, copied_len } = reply;
        let quota_ms = self
            .charge(cx, || copied_len + slices.iter().map(|slice| slice.bytes_len).sum::<usize>());
        if let Some(field) = response.throttle_time_ms() {
            // The handler may have set a throttle time already.
            let ms = quota_ms.max(self.throttle_ms).max(u32::try_from(*field).unwrap_or(0));
            if ms != 0 {
                *field = ms.cast_signed();
                out.throttle(ms);
            }
        }
        out.has_records = copied_len > 0 || !slices.is_empty();
        // Growing in steps would copy the records again. The extra part is for the other fields.
        out.writer.bytes.reserve(copied_len + copied_len / 8);
        self.send_unthrottled(cx, &response, &slices, out)
    }

    /// Appends a response that does not count towards any quota.
    pub fn send_unthrottled(
        self,
        cx: &Context,
        response: &impl Wire,
        slices: &[FileSlice],
        out: &mut ResponseBuffer,
    ) -> Reply {
        out.put(self.api, self.version, self.correlation_id, response, slices);
        if self.is_traced {
            out.error_code = response.first_error_code();
        }
        self.record(cx, || response.first_error_code());
        Reply::Done
    }

    /// Like [`Responder::send`], for the end of a [`PendingResponse`].
    pub fn encode<R: Wire>(self, cx: &Context, reply: WithRecords<R>) -> ResponseBuffer {
        let mut out = ResponseBuffer::default();
        self.send(cx, reply, &mut out);
        out
    }

    /// Completes a request that expects no response. The client is still throttled.
    pub fn send_nothing(self, cx: &Context, out: &mut ResponseBuffer) -> Reply {
        let throttle_ms = self.charge(cx, || 0);
        out.throttle(throttle_ms);
        self.record(cx, || None);
        Reply::Done
    }

    /// Closes the connection instead of responding. `error` appears only in the request log.
    pub fn reject(self, cx: &Context, error: ErrorCode, reason: CloseReason) -> Close {
        self.record(cx, || Some(error.code()));
        close_connection(cx, reason)
    }

    /// Records the completed request. `error_code` is called only if the request log is enabled.
    pub fn record(self, cx: &Context, error_code: impl FnOnce() -> Option<i16>) {
        let Some(received_at) = self.received_at else { return };
        let latency_us = u64::try_from(received_at.elapsed().as_micros()).unwrap_or(u64::MAX);
        if let Some(metrics) = metrics_of(cx) {
            metrics.completed(self.api, latency_us);
        }
        if is_logged(cx) {
            self.log(cx, error_code().map_or(ErrorCode::None, ErrorCode::from), latency_us);
        }
    }

    #[cold]
    fn log(self, cx: &Context, error: ErrorCode, latency_us: u64) {
        let node = cx.node.id().get();
        let api = self.api.name();
        let error = error.name();
        let Responder { version, correlation_id, .. } = self;
        if let Some(peer) = cx.peer {
            tracing::trace!(
                target: REQUEST_LOG, node, peer = peer.get(), %api, version, %error, latency_us,
                "inter-broker request"
            );
        } else {
            // Text from the client is recorded as string fields, which subscribers quote and
            // escape.
            let client_id = format!("{:.255}", cx.client_id);
            let user = format!("{:.255}", cx.user);
            let host = cx.client_host.trim_start_matches('/');
            tracing::debug!(
                target: REQUEST_LOG, node, client_id, user, %host, %api, version, correlation_id,
                %error, latency_us, "request"
            );
        }
    }

    /// Returns the throttle time in milliseconds.
    fn charge(self, cx: &Context, records_bytes: impl FnOnce() -> usize) -> u32 {
        if !cx.has_quotas() {
            return 0;
        }
        let usage = RequestUsage {
            api: self.api,
            request_bytes: self.request_bytes,
            records_bytes: records_bytes(),
        };
        cx.node.quotas.settle(cx, &cx.node.clock, &usage)
    }
}

fn metrics_of(cx: &Context) -> Option<&RequestMetrics> {
    if cx.is_internal { None } else { cx.node.request_metrics.as_ref() }
}

#[inline]
fn is_logged(cx: &Context) -> bool {
    match cx.peer {
        Some(_) => tracing::enabled!(target: REQUEST_LOG, Level::TRACE),
        None => tracing::enabled!(target: REQUEST_LOG, Level::DEBUG),
    }
}
