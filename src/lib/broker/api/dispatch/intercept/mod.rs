//! Applies the request faults of a local cluster to one request, and reports the request to traces.
//! See `broker/fault/README.md`.

mod details;
mod waiting;

use std::sync::Arc;

use bytes::Bytes;

use crate::broker::api::authorization::AclResource;
use crate::broker::api::buffer::ResponseBuffer;
use crate::broker::api::coalescer::WriteCoalescer;
use crate::broker::api::context::Context;
use crate::broker::api::late_faults::LateFaults;
use crate::broker::api::reply::{Close, Reply, Responder, Resume};
use crate::broker::coordinator::share::SessionKey;
use crate::broker::fault::store::StoredFault;
use crate::broker::fault::{
    Action, Filter, InjectedErrors, LAUNCHER_CLIENT_ID, Layout, NodeView, RequestPart, Walk,
    layout_of,
};
use crate::broker::state::fetch_sessions::TopicRef;
use crate::broker::state::interceptor::{Rules, Trace};
use crate::host::Instant;
use crate::protocol::api::ApiKey;
use crate::protocol::api::k00_produce::ProduceResponse;
use crate::protocol::api::k30008_trace::TracedRequest;
use crate::protocol::codec::{Reader, Wire as _};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;
use crate::types::Uuid;

use super::{forward, is_supported, serve};

/// A trace shows at most this many topics, partitions, groups or transactional ids of a request.
const NAMES_MAX: usize = 100;

/// A request for which a fault has fired, or which a trace matches. Dropping it reports the request
/// to the traces.
pub struct Interception {
    cx: Arc<Context>,
    responder: Responder,
    layout: &'static Layout,
    header: Bytes,
    body: Bytes,
    received_at: Instant,
    targets: Vec<RequestPart>,
    fired: Vec<Arc<StoredFault>>,
    /// The newest fault that has seen the request.
    newest_seen_id: u64,
    errors: InjectedErrors,
    errors_after_write: InjectedErrors,
    /// Reaches the handler of a fetch, which may wait.
    late_faults: Option<Arc<LateFaults>>,
    /// Whether the handler's response must get the errors and the throttle time.
    needs_amending: bool,
    traces: Vec<Arc<Trace>>,
    /// `None` until there is a response.
    result: Option<ErrorCode>,
    has_records: bool,
    produce_response: Option<ProduceResponse>,
}

impl Interception {
    /// Counts the request for the faults that it matches. Returns `None` if it is to be served as
    /// usual.
    #[inline]
    pub fn of(cx: &Arc<Context>, responder: Responder, body: &Reader) -> Option<Box<Interception>> {
        if cx.node.interceptor.is_active() {
            Interception::examine(cx, responder, body, &cx.node.interceptor.rules())
        } else {
            None
        }
    }

    fn examine(
        cx: &Arc<Context>,
        responder: Responder,
        body: &Reader,
        rules: &Rules,
    ) -> Option<Box<Interception>> {
        let api = responder.api;
        let may_match = rules.faults.iter().any(|stored| may_fire(stored, cx, api))
            || rules.traces.iter().any(|trace| matches_header(&trace.filter, cx, api));
        if !may_match {
            return None;
        }

        let header_len = body.frame().len() - body.left();
        let mut this = Interception::new(cx, responder, body.frame(), header_len)?;
        this.apply(rules);
        Some(this).filter(|this| this.responder.is_traced || !this.fired.is_empty())
    }

    /// Returns `None` for an API that faults cannot match.
    fn new(
        cx: &Arc<Context>,
        responder: Responder,
        frame: &Bytes,
        header_len: usize,
    ) -> Option<Box<Interception>> {
        Some(Box::new(Interception {
            cx: Arc::clone(cx),
            responder,
            layout: layout_of(responder.api)?,
            header: frame.slice(..header_len),
            body: frame.slice(header_len..),
            received_at: Instant::now(),
            targets: vec![RequestPart::default()],
            fired: Vec::new(),
            newest_seen_id: 0,
            errors: InjectedErrors::default(),
            errors_after_write: InjectedErrors::default(),
            late_faults: None,
            needs_amending: false,
            traces: Vec::new(),
            result: None,
            has_records: false,
            produce_response: None,
        }))
    }

    /// Counts the request for the faults that have not seen it yet, and selects its traces.
    #[cold]
    fn apply(&mut self, rules: &Rules) {
        let Responder { api, version, .. } = self.responder;
        // A request that cannot be decoded is traced, and rejected as usual.
        if is_supported(api, version)
            && let Ok((targets, scope)) = self.walk(None).map(|walk| (walk.targets, walk.scope))
        {
            let has_error_field = !targets.is_empty();
            self.targets = if has_error_field { targets } else { vec![scope] };
            for stored in &rules.faults {
                let is_possible =
                    has_error_field || !matches!(stored.fault.action, Action::Error(_));
                if is_possible && stored.id > self.newest_seen_id && may_fire(stored, &self.cx, api)
                {
                    self.try_fault(stored);
                }
            }
        }
        self.newest_seen_id = rules.newest_id();

        let matches = |trace: &&Arc<Trace>| {
            matches_header(&trace.filter, &self.cx, api)
                && self.targets.iter().any(|target| trace.filter.matches(target))
        };
        self.traces = rules.traces.iter().filter(matches).cloned().collect();
        self.responder.is_traced = !self.traces.is_empty();
    }

    /// Fires a fault if it matches and its count allows.
    fn try_fault(&mut self, stored: &Arc<StoredFault>) {
        let action = stored.fault.action;
        let is_hit = |target: &&RequestPart| {
            stored.fault.filter.matches(target)
                && !(action.is_exclusive() && self.is_decided(target))
        };
        let targets: Vec<RequestPart> = self.targets.iter().filter(is_hit).cloned().collect();
        if targets.is_empty() || self.has_fired(Action::Disconnect) {
            return;
        }

        let has_fired = stored.fire();
        if !has_fired {
            return;
        }

        self.fired.push(Arc::clone(stored));
        match action {
            Action::Error(code) => {
                let is_after_write =
                    stored.fault.is_after_write && self.responder.api == ApiKey::Produce;
                let errors =
                    if is_after_write { &mut self.errors_after_write } else { &mut self.errors };
                errors.0.extend(targets.into_iter().map(|target| (target, code)));
            }
            Action::Throttle(time) => {
                self.responder.throttle_ms = self.responder.throttle_ms.max(time.as_millis() as u32)
            }
            Action::Delay(_) | Action::Disconnect | Action::DropResponse => (),
        }
    }

    /// Returns whether an older fault has decided the outcome of a target.
    fn is_decided(&self, target: &RequestPart) -> bool {
        let mut faults = self.fired.iter().map(|stored| &stored.fault);
        faults.any(|fault| fault.action.is_exclusive() && fault.filter.matches(target))
    }

    /// Starts the request.
    pub(super) fn begin(
        self: Box<Self>,
        out: &mut ResponseBuffer,
        coalescer: &mut WriteCoalescer,
    ) -> Result<Reply, Close> {
        if self.fired.is_empty() {
            return self.handle(out, coalescer);
        }
        // A suspended request lets the earlier ones on its connection complete, and holds back the
        // later ones.
        Ok(Reply::Suspended(Box::pin(async move {
            self.delay(&self.fired).await;
            Box::new(move |out: &mut ResponseBuffer, coalescer: &mut WriteCoalescer| {
                self.handle(out, coalescer)
            }) as Resume
        })))
    }

    /// Applies the faults to a request of a SASL exchange, which has no handler. Returns whether an
    /// error was appended to `out`.
    pub async fn fail_authentication(&mut self, out: &mut ResponseBuffer) -> Result<bool, Close> {
        self.delay(&self.fired).await;
        if self.has_fired(Action::Disconnect) || self.has_fired(Action::DropResponse) {
            return Err(Close);
        }
        let Some((_, code)) = self.errors.0.first() else { return Ok(false) };
        self.responder.send_unthrottled(&self.cx, &self.walk(None)?.response, &[], out);
        self.result = Some(*code);
        Ok(true)
    }

    /// Completes a request of a SASL exchange.
    pub fn complete_with(mut self: Box<Self>, result: ErrorCode) {
        self.result = Some(result);
    }

    async fn delay(&self, faults: &[Arc<StoredFault>]) {
        for stored in faults {
            if let Action::Delay(time) = stored.fault.action {
                self.cx.node.interceptor.delay(stored, time).await;
            }
        }
    }

    fn handle(
        mut self: Box<Self>,
        out: &mut ResponseBuffer,
        coalescer: &mut WriteCoalescer,
    ) -> Result<Reply, Close> {
        if self.has_fired(Action::Disconnect) {
            return Err(Close);
        }

        let mut own = ResponseBuffer::default();
        let mut rest = None;
        if !self.errors.0.is_empty() {
            let Walk { has_failed, has_rest, rest: body, response, .. } = self.walk(None)?;
            if has_failed && !has_rest {
                self.responder.send_unthrottled(&self.cx, &response, &[], &mut own);
                return self.follow(Reply::Done, own, out);
            }
            rest = has_failed.then_some(body.bytes);
        }

        // Another node may encode the response to a forwarded request.
        let is_forwarded = forward::is_forwarded(self.responder.api);
        self.needs_amending = rest.is_some() || is_forwarded;
        let body = match rest.as_deref().or(is_forwarded.then_some(&self.body[..])) {
            None => Reader::of_client(self.body.clone()),
            Some(body) => {
                let mut frame = Reader::of_client([&self.header[..], body].concat().into());
                frame.take(self.header.len()).map_err(|_| Close)?;
                frame
            }
        };

        coalescer.injected = self.errors.clone();
        coalescer.injected_after_write = self.errors_after_write.clone();
        coalescer.late_faults.clone_from(&self.late_faults);
        let reply = serve(&self.cx, self.responder, body, &mut own, coalescer);
        coalescer.injected = InjectedErrors::default();
        coalescer.injected_after_write = InjectedErrors::default();
        coalescer.late_faults = None;
        self.follow(reply?, own, out)
    }

    /// Passes the handler's response through [`Interception::finish`] once it is ready. `own` has
    /// the response of [`Reply::Done`].
    fn follow(
        self: Box<Self>,
        reply: Reply,
        own: ResponseBuffer,
        out: &mut ResponseBuffer,
    ) -> Result<Reply, Close> {
        Ok(match reply {
            Reply::Done => {
                out.append(self.finish(own)?);
                Reply::Done
            }
            // Later Produce requests must not start, or their responses would be dropped too.
            Reply::Pipelined(work) if self.has_fired(Action::DropResponse) => {
                Reply::Suspended(Box::pin(async move {
                    let _ = work.await;
                    drop(self);
                    Box::new(|_: &mut ResponseBuffer, _: &mut WriteCoalescer| Err(Close)) as Resume
                }))
            }
            Reply::Pipelined(work) => {
                Reply::Pipelined(Box::pin(async move { self.finish(work.await?) }))
            }
            Reply::Pending(work) => Reply::Pending(Box::pin(self.finish_pending(work))),
            Reply::Suspended(work) => Reply::Suspended(Box::pin(async move {
                let resume = work.await;
                Box::new(move |out: &mut ResponseBuffer, coalescer: &mut WriteCoalescer| {
                    let mut own = ResponseBuffer::default();
                    let reply = resume(&mut own, coalescer)?;
                    self.follow(reply, own, out)
                }) as Resume
            })),
        })
    }

    fn finish(mut self: Box<Self>, mut response: ResponseBuffer) -> Result<ResponseBuffer, Close> {
        if self.has_fired(Action::DropResponse) {
            return Err(Close);
        }
        let Responder { api, version, correlation_id, throttle_ms, .. } = self.responder;
        let throttle_ms = throttle_ms.max(response.throttle_ms());
        if self.needs_amending {
            let mut frame = Reader::new(std::mem::take(&mut response).into_frame());
            api.read_response_header(version, &mut frame).map_err(|_| Close)?;
            let amended =
                self.walk(Some(frame.take_shared(frame.left()).map_err(|_| Close)?))?.response;
            response.put(api, version, correlation_id, &amended, &[]);
            response.error_code = amended.first_error_code();
        }
        response.throttle(throttle_ms);
        self.result = Some(response.error_code.map_or(ErrorCode::None, ErrorCode::from));
        self.has_records = response.has_records;
        self.keep_produce_response(&response);
        Ok(response)
    }

    fn has_fired(&self, action: Action) -> bool {
        self.fired.iter().any(|stored| stored.fault.action == action)
    }

    fn walk(&self, handled: Option<Bytes>) -> Result<Walk<'_>, Close> {
        let Responder { version, throttle_ms, .. } = self.responder;
        Walk::new(&*self.cx, version, self.body.clone(), &self.errors, throttle_ms.cast_signed())
            .run(self.layout, handled)
            .map_err(|_| Close)
    }

    /// Whether a trace hides the request by default. A trace of one heartbeat API would otherwise
    /// be empty.
    fn is_routine(&self, filter: &Filter) -> bool {
        let is_routine = match self.responder.api {
            ApiKey::Heartbeat
            | ApiKey::ConsumerGroupHeartbeat
            | ApiKey::ShareGroupHeartbeat
            | ApiKey::StreamsGroupHeartbeat => filter.api.is_none(),
            ApiKey::Fetch | ApiKey::ShareFetch => !self.has_records,
            _ => false,
        };
        is_routine && self.fired.is_empty() && self.result.is_none_or(|code| !code.is_error())
    }

    fn names(&self, name_of: fn(&RequestPart) -> Option<&str>) -> Vec<String> {
        let mut names = Vec::new();
        for name in self.targets.iter().filter_map(name_of) {
            if names.len() < NAMES_MAX && !names.contains(&name) {
                names.push(name);
            }
        }
        names.into_iter().map(|name| format!("{name:.255}")).collect()
    }

    fn traced(&self) -> TracedRequest {
        let latency = self.received_at.elapsed();
        let mut traced = TracedRequest {
            time_ms: self.cx.node.clock().wall().0 - latency.as_millis() as i64,
            client_id: format!("{:.255}", self.cx.client_id),
            api: self.responder.api.name().to_owned(),
            version: self.responder.version,
            topics: self.names(|target| target.topic.as_deref()),
            groups: self.names(|target| target.group.as_deref()),
            txn_ids: self.names(|target| target.txn_id.as_deref()),
            result: self
                .result
                .map_or("CLOSED", |code| if code.is_error() { code.name() } else { "OK" })
                .to_owned(),
            faults: self.fired.iter().map(|stored| stored.id.cast_signed()).collect(),
            latency_us: latency.as_micros() as i64,
            ..TracedRequest::default()
        };
        self.add_details(&mut traced);
        traced
    }
}

impl Drop for Interception {
    fn drop(&mut self) {
        let mut traced = None;
        for trace in
            self.traces.iter().filter(|trace| trace.shows_all || !self.is_routine(&trace.filter))
        {
            trace.push(traced.get_or_insert_with(|| self.traced()));
        }
    }
}

impl NodeView for Context {
    fn topic_name(&self, id: Uuid) -> Option<Arc<str>> {
        self.node.image().topic_by_id(id).map(|topic| topic.name.as_str().into())
    }

    fn topic_names(&self) -> Vec<String> {
        let image = self.node.image();
        let names = image.topics().map(|topic| topic.name.as_str());
        names
            .filter(|name| self.is_authorized(AclOperation::Describe, AclResource::Topic(name)))
            .map(str::to_owned)
            .collect()
    }

    fn fetch_session(&self, id: i32) -> Vec<(String, Uuid, i32)> {
        let partition = |(topic, index)| match topic {
            TopicRef::Name(name) => (name.to_string(), Uuid::ZERO, index),
            TopicRef::Id(id) => (String::new(), id, index),
        };
        let partitions = self.node.with_fetch_sessions(|sessions| sessions.activate_all(id));
        partitions.into_iter().map(partition).collect()
    }

    fn share_session(&self, group: &str, member: &str) -> Vec<(Uuid, i32)> {
        self.node
            .share_service
            .sessions()
            .partitions(&SessionKey { group: group.into(), member: member.into() })
    }
}

/// Checks the fields of a filter that need no decoding of the request's body.
fn matches_header(filter: &Filter, cx: &Context, api: ApiKey) -> bool {
    let is_exempt = cx.is_internal || *cx.client_id == *LAUNCHER_CLIENT_ID;
    !is_exempt && filter.matches_header(cx.node.id().get(), api, &cx.client_id)
}

fn may_fire(stored: &StoredFault, cx: &Context, api: ApiKey) -> bool {
    matches_header(&stored.fault.filter, cx, api)
        && stored.fault.action.applies_to(api)
        && stored.is_active()
}
