//! Applies a fault to the Fetch and ShareFetch requests that are waiting when it is added.

use std::pin::pin;
use std::sync::Arc;

use futures_util::future::{Either, select};

use crate::broker::api::buffer::ResponseBuffer;
use crate::broker::api::coalescer::WriteCoalescer;
use crate::broker::api::context::Context;
use crate::broker::api::dispatch::serve;
use crate::broker::api::late_faults::{LateFaults, ResponseOptions};
use crate::broker::api::reply::{Close, PendingResponse, Reply, Responder};
use crate::broker::fault::{Action, Walk};
use crate::protocol::codec::Reader;

use super::Interception;

impl Interception {
    /// Starts a fetch on a local cluster. If it has to wait, it is intercepted although no fault
    /// matches it yet.
    pub(in crate::broker::api::dispatch) fn begin_fetch(
        cx: &Arc<Context>,
        responder: Responder,
        body: Reader,
        out: &mut ResponseBuffer,
        coalescer: &mut WriteCoalescer,
    ) -> Result<Reply, Close> {
        let rules = cx.node.interceptor.rules();
        let late_faults = Arc::<LateFaults>::default();
        if let Some(mut this) = Interception::examine(cx, responder, &body, &rules) {
            this.late_faults = Some(late_faults);
            return this.begin(out, coalescer);
        }

        let frame = body.frame().clone();
        let header_len = frame.len() - body.left();
        coalescer.late_faults = Some(Arc::clone(&late_faults));
        let reply = serve(cx, responder, body, out, coalescer);
        coalescer.late_faults = None;
        let Ok(Reply::Pending(work)) = reply else { return reply };

        let mut this = Interception::new(cx, responder, &frame, header_len).ok_or(Close)?;
        this.newest_seen_id = rules.newest_id();
        this.late_faults = Some(late_faults);
        Ok(Reply::Pending(Box::pin(this.finish_pending(work))))
    }

    /// Awaits the handler's response. Meanwhile, a fetch is counted for each new fault.
    pub(super) async fn finish_pending(
        mut self: Box<Self>,
        mut work: PendingResponse,
    ) -> Result<ResponseBuffer, Close> {
        let Some(late_faults) = self.late_faults.take() else {
            return self.finish(work.await?);
        };
        let interceptor = Arc::clone(&self.cx.node.interceptor);
        loop {
            // The faults are polled first, so that the handler cannot return a record that was
            // written after a fault was added.
            let added = pin!(interceptor.added_after(self.newest_seen_id));
            let rules = match select(added, &mut work).await {
                Either::Left((rules, _)) => rules,
                Either::Right((response, _)) => return self.finish(response?),
            };

            let earlier_count = self.fired.len();
            self.apply(&rules);
            self.delay(&self.fired[earlier_count..]).await;
            if self.has_fired(Action::Disconnect) {
                return Err(Close);
            }
            if let Some(response) = self.top_level_error()? {
                return self.finish(response);
            }

            let Responder { throttle_ms, is_traced, .. } = self.responder;
            late_faults.set(self.errors.clone(), ResponseOptions { throttle_ms, is_traced });
        }
    }

    /// Returns the response if an error fails the whole request, as an error of its session does.
    fn top_level_error(&self) -> Result<Option<ResponseBuffer>, Close> {
        if self.errors.0.is_empty() {
            return Ok(None);
        }
        let Walk { has_failed, response, .. } = self.walk(None)?;
        if !has_failed {
            return Ok(None);
        }

        let mut out = ResponseBuffer::default();
        self.responder.send_unthrottled(&self.cx, &response, &[], &mut out);
        Ok(Some(out))
    }
}
