//! Walks a request with its API's [`Layout`]: lists its targets, removes those that fail, and adds
//! their errors to a response.

use std::sync::Arc;

use bytes::Bytes;

use crate::protocol::api::{ApiKey, Request};
use crate::protocol::codec::{DecodeError, Reader, Version, Wire, Writer};
use crate::protocol::error::ErrorCode;
use crate::types::Uuid;

/// What the requests of one API name, and where its responses have errors.
pub struct Layout {
    pub api: ApiKey,
    /// The kinds of names in a request, as bits.
    pub(super) keys: u8,
    pub(super) run: fn(&mut Walk<'_>) -> Result<(), DecodeError>,
}

/// The smallest part of a request that can fail: a partition, a topic, a group, a transactional id
/// or the whole request.
#[derive(Clone, Default)]
pub struct RequestPart {
    pub partition: Option<i32>,
    /// The topic's name, or its id as text if that is unknown.
    pub topic: Option<Arc<str>>,
    /// Zero if the request identifies the topic by name.
    topic_id: Uuid,
    pub group: Option<Arc<str>>,
    pub txn_id: Option<Arc<str>>,
}

impl RequestPart {
    fn is_topic(&self, name: Option<&str>, id: Uuid) -> bool {
        self.topic_id == id && (id != Uuid::ZERO || self.topic.as_deref() == name)
    }
}

/// The failing targets of one request.
#[derive(Clone, Default)]
pub struct InjectedErrors(pub Vec<(RequestPart, ErrorCode)>);

impl InjectedErrors {
    /// Returns the error of a partition. The topic's name and id must be as in the request, which
    /// has only one of them.
    pub fn of_partition(&self, name: &str, id: Uuid, index: i32) -> Option<ErrorCode> {
        self.0
            .iter()
            .find(|(target, _)| target.partition == Some(index) && target.is_topic(Some(name), id))
            .map(|(_, code)| *code)
    }
}

/// What a request refers to without listing it.
pub trait NodeView {
    /// Returns the name of the topic with this id.
    fn topic_name(&self, id: Uuid) -> Option<Arc<str>>;
    /// Returns the topics that the client may describe.
    fn topic_names(&self) -> Vec<String>;
    /// Returns the topic name, topic id and index of each partition in a fetch session.
    fn fetch_session(&self, id: i32) -> Vec<(String, Uuid, i32)>;
    /// Returns the partitions in a share session.
    fn share_session(&self, group: &str, member: &str) -> Vec<(Uuid, i32)>;

    /// Returns [`RequestPart::topic`] for a topic that is identified by its name or, if that is not
    /// zero, by its id.
    fn topic_label(&self, name: &str, id: Uuid) -> Arc<str> {
        if id == Uuid::ZERO {
            return name.into();
        }
        self.topic_name(id).unwrap_or_else(|| id.to_string().into())
    }
}

/// The encoded body of a response.
#[derive(Default)]
pub struct Encoded {
    body: Writer,
    error_code: Option<i16>,
}

impl Wire for Encoded {
    fn put(&self, _: Version, out: &mut Writer) {
        out.put(&self.body.bytes);
    }

    fn get(_: Version, input: &mut Reader) -> Result<Self, DecodeError> {
        let mut encoded = Encoded::default();
        encoded.body.put(input.take(input.left())?);
        Ok(encoded)
    }

    fn first_error_code(&self) -> Option<i16> {
        self.error_code
    }
}

/// One pass over a request.
pub struct Walk<'a> {
    pub(super) node: &'a dyn NodeView,
    pub(super) version: i16,
    request: Bytes,
    /// The handler's response, once there is one.
    handled: Option<Bytes>,
    errors: &'a InjectedErrors,
    throttle_ms: i32,
    /// The names that enclose the current position in the request.
    pub scope: RequestPart,
    /// The targets for which the response has an error field.
    pub targets: Vec<RequestPart>,
    /// Whether an error was added to the response.
    pub has_failed: bool,
    /// Whether part of the request remains for the handler.
    pub has_rest: bool,
    /// The request's body without the failed targets. Empty unless `has_failed`.
    pub rest: Writer,
    /// The response with the errors. Empty unless `has_failed`, or the handler's response was
    /// given.
    pub response: Encoded,
}

impl<'a> Walk<'a> {
    /// Prepares a pass over the body of a request.
    pub fn new(
        node: &'a dyn NodeView,
        version: i16,
        request: Bytes,
        errors: &'a InjectedErrors,
        throttle_ms: i32,
    ) -> Walk<'a> {
        Walk {
            node,
            version,
            request,
            handled: None,
            errors,
            throttle_ms,
            scope: RequestPart::default(),
            targets: Vec::new(),
            has_failed: false,
            has_rest: false,
            rest: Writer::default(),
            response: Encoded::default(),
        }
    }

    /// Makes the pass. The errors are added to `handled`, the body of the handler's response, or
    /// else to an empty response.
    pub fn run(mut self, layout: &Layout, handled: Option<Bytes>) -> Result<Walk<'a>, DecodeError> {
        self.handled = handled;
        (layout.run)(&mut self)?;
        Ok(self)
    }

    pub(super) fn apply<R: Request>(
        &mut self,
        edit: fn(&mut R, &mut R::Response, &mut Walk<'_>),
    ) -> Result<(), DecodeError> {
        let version = R::KEY.version(self.version);
        let mut request = R::get(version, &mut Reader::of_client(self.request.clone()))?;
        let mut response = match &self.handled {
            Some(body) => R::Response::get(version, &mut Reader::new(body.clone()))?,
            None => R::Response::default(),
        };
        edit(&mut request, &mut response, self);
        if let Some(field) = response.throttle_time_ms() {
            *field = self.throttle_ms.max(*field);
        }
        if self.has_failed {
            request.put(version, &mut self.rest);
        }
        if self.has_failed || self.handled.is_some() {
            // A layout may have changed the version.
            response.put(R::KEY.version(self.version), &mut self.response.body);
            self.response.error_code = response.first_error_code();
        }
        Ok(())
    }

    /// Enters a group.
    pub(super) fn group(&mut self, id: &str) -> &mut Self {
        self.scope.group = Some(id.into());
        self
    }

    /// Enters a transactional id.
    pub(super) fn txn(&mut self, id: Option<&str>) -> &mut Self {
        self.scope.txn_id = id.map(Arc::from);
        self
    }

    /// Enters a topic that is identified by its name or, if that is not zero, by its id.
    pub(super) fn topic(&mut self, name: &str, id: Uuid) -> &mut Self {
        self.scope.topic = Some(self.node.topic_label(name, id));
        self.scope.topic_id = id;
        self
    }

    /// Visits a target. Returns its error code, which the caller must add to the response.
    pub(super) fn visit(&mut self, partition: Option<i32>) -> Option<i16> {
        let here = RequestPart { partition, ..self.scope.clone() };
        let is_here = |target: &RequestPart| {
            target.partition == partition
                && target.is_topic(here.topic.as_deref(), here.topic_id)
                && (&target.group, &target.txn_id) == (&here.group, &here.txn_id)
        };
        let code =
            self.errors.0.iter().find(|(target, _)| is_here(target)).map(|(_, code)| code.code());
        self.targets.push(here);
        self.has_failed |= code.is_some();
        self.has_rest |= code.is_none();
        code
    }

    /// Visits a partition whose error the handler looks up with [`InjectedErrors::of_partition`].
    pub(super) fn leave_to_handler(&mut self, partition: i32) {
        self.targets.push(RequestPart { partition: Some(partition), ..self.scope.clone() });
        self.has_rest = true;
    }

    /// Visits a request or group that has only one error field. Returns whether it failed.
    pub(super) fn fail(&mut self, field: &mut i16) -> bool {
        let Some(code) = self.visit(None) else { return false };
        *field = code;
        true
    }

    /// Visits the error field of a request or group whose topics have error fields too. It gets the
    /// errors for which `is_top_level` is true, or any error if there are no topics. Returns
    /// whether it failed.
    pub(super) fn fail_above(
        &mut self,
        field: &mut i16,
        has_topics: bool,
        is_top_level: fn(ErrorCode) -> bool,
    ) -> bool {
        self.scope.topic = None;
        self.scope.topic_id = Uuid::ZERO;
        if !has_topics {
            return self.fail(field);
        }
        let found = self
            .errors
            .0
            .iter()
            .find(|(target, code)| target.group == self.scope.group && is_top_level(*code));
        let Some((_, code)) = found else { return false };
        self.has_failed = true;
        *field = code.code();
        true
    }
}
