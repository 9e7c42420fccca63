//! The input and output of handlers, which are pure functions of the state and a request.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::error::{ApiResult, Code};
use super::permissions::Permissions;
use super::record::{Record, StoredVersion};
use super::state::State;
use crate::client::AclOperation;
use crate::registry::model::{
    DEFAULT_CONTEXT, Reference, Subject, Version, qualify, split_context,
};

const SUBJECT_BYTES_MAX: usize = 1024;
/// Replaces a name that the caller did not send and may not list.
pub const HIDDEN_SUBJECT: &str = "a subject whose topic you may not describe";

/// It may run several times for one request, each time on a newer state.
pub type Handler = fn(&State, &Request) -> ApiResult<Reply>;

pub struct Request {
    pub path: BTreeMap<String, String>,
    pub query: Vec<(String, String)>,
    /// An object for POST and PUT, otherwise null.
    pub body: Value,
    /// The permission that the route requires on the subject or scope that the request names.
    pub operation: AclOperation,
    /// `None` if every caller may do everything.
    pub permissions: Option<Permissions>,
}

/// A successful response, to be sent once `records` are committed.
#[derive(Debug)]
pub struct Reply {
    pub body: String,
    pub records: Vec<Record>,
}

impl Reply {
    pub fn json(body: impl Into<Value>) -> ApiResult<Reply> {
        Reply::after(Vec::new(), body)
    }

    pub fn after(records: Vec<Record>, body: impl Into<Value>) -> ApiResult<Reply> {
        Ok(Reply { body: body.into().to_string(), records })
    }
}

impl Request {
    /// A path parameter, or else a query parameter. Empty if there is neither.
    pub fn param(&self, name: &str) -> &str {
        let in_query = || self.query.iter().find(|(key, _)| key == name).map(|(_, value)| value);
        self.path.get(name).or_else(in_query).map_or("", String::as_str)
    }

    pub fn flag(&self, name: &str) -> bool {
        self.param(name).eq_ignore_ascii_case("true")
    }

    /// Puts `subject` into the context of a `/contexts/NAME` path prefix.
    pub fn qualify(&self, subject: &str) -> String {
        let name = self
            .path
            .get("context")
            .map_or("", |name| name.trim_matches(':').trim_start_matches('.'));
        // The context in the path may contain colons, so the joined name is parsed like any other.
        qualify(DEFAULT_CONTEXT, &qualify(&format!("{DEFAULT_CONTEXT}{name}"), subject))
    }

    /// The subject as given, a context, or empty for the global scope.
    pub fn scope(&self) -> String {
        self.qualify(self.param("subject"))
    }

    /// The subject, or the one that it is an alias of.
    pub fn subject(&self, state: &State) -> String {
        let scope = self.scope();
        state.alias_target(&scope).unwrap_or(scope)
    }

    /// Checks the subjects that the request names. Handlers check the subjects that they find.
    pub fn authorize(&self, state: &State) -> ApiResult<()> {
        // With an id or a GUID, the subject only selects a context.
        if self.path.contains_key("id") || self.path.contains_key("guid") {
            return Ok(());
        }
        // An alias has a config of its own.
        let scope = if self.operation == AclOperation::AlterConfigs {
            self.scope()
        } else {
            self.subject(state)
        };
        // All checks run, so that one request to the brokers fetches what they lack.
        let checks = [
            self.require(AclOperation::Describe, &self.scope()),
            if scope == self.scope() { Ok(()) } else { self.require_alias_target(&scope) },
            self.require(self.operation, &scope),
        ];
        checks.into_iter().collect()
    }

    /// Fails unless the caller may read the subject that the request's alias stands for.
    fn require_alias_target(&self, target: &str) -> ApiResult<()> {
        if self.may_read(target) {
            return Ok(());
        }
        let alias = self.scope();
        Err(Code::Denied.with(format!("not authorized: '{alias}' is an alias of {HIDDEN_SUBJECT}")))
    }

    /// Fails unless the caller may read the `references` of a schema in `subject`, and all that
    /// they reference in turn.
    pub fn require_references(
        &self,
        state: &State,
        subject: &str,
        references: &[Reference],
    ) -> ApiResult<()> {
        if self.permissions.is_none() {
            return Ok(());
        }

        let resolve = |parent: &str, reference: &Reference| {
            (qualify(split_context(parent).0, &reference.subject), reference.version)
        };
        let mut pending: Vec<(String, i32)> =
            references.iter().map(|reference| resolve(subject, reference)).collect();
        // Every check runs, so that one request to the brokers fetches what they lack.
        let mut direct = Vec::new();
        for (target, _) in &pending {
            direct.push(self.require(AclOperation::Describe, target));
        }

        let mut visited = BTreeSet::new();
        let mut is_readable = true;
        while let Some((target, number)) = pending.pop() {
            if !visited.insert((target.clone(), number)) {
                continue;
            }
            if !self.may_read(&target) {
                is_readable = false;
            }
            let found = match number {
                -1 => state.version(&target, Version::Latest, false),
                _ => state.version(&target, Version::Number(number), true),
            };
            if let Ok(stored) = found {
                pending.extend(
                    stored
                        .definition
                        .text
                        .references
                        .iter()
                        .map(|reference| resolve(&target, reference)),
                );
            }
        }

        direct.into_iter().collect::<ApiResult<()>>()?;
        if is_readable {
            Ok(())
        } else {
            Err(Code::Denied
                .with(format!("not authorized: the schema depends on {HIDDEN_SUBJECT}")))
        }
    }

    /// Names a version in a message, if the caller may read it.
    pub fn describe(&self, stored: &StoredVersion) -> String {
        if self.may_read(&stored.subject) {
            format!("version {} of '{}'", stored.version, stored.subject)
        } else {
            HIDDEN_SUBJECT.to_owned()
        }
    }

    /// Fails unless the caller may apply `operation` to a subject, a context or the global scope.
    pub fn require(&self, operation: AclOperation, scope: &str) -> ApiResult<()> {
        let Some(permissions) = &self.permissions else { return Ok(()) };
        permissions.require(operation, Subject::parse(DEFAULT_CONTEXT, scope))
    }

    pub fn may_read(&self, subject: &str) -> bool {
        self.require(AclOperation::Describe, subject).is_ok()
    }

    pub fn version(&self) -> ApiResult<Version> {
        self.param("version").parse().map_err(|why: String| Code::InvalidVersion.with(why))
    }

    /// Responds with the part of `items` that `offset` and `limit` select. A negative limit is no
    /// limit.
    pub fn page(&self, items: impl IntoIterator<Item: Into<Value>>) -> ApiResult<Reply> {
        let offset = self.count("offset")?.unwrap_or(0);
        let limit = self.count("limit")?.filter(|limit| *limit > 0);
        Reply::json(
            items.into_iter().skip(offset).take(limit.unwrap_or(usize::MAX)).collect::<Value>(),
        )
    }

    fn count(&self, name: &str) -> ApiResult<Option<usize>> {
        match self.param(name) {
            "" => Ok(None),
            text => Ok(text
                .parse::<i64>()
                .map_err(|_| Code::BadRequest.with(format!("'{name}' must be an integer")))?
                .try_into()
                .ok()),
        }
    }
}

/// Checks a name before it is stored.
pub fn check_subject(subject: &str) -> ApiResult<()> {
    if subject.len() > SUBJECT_BYTES_MAX || subject.contains(char::is_control) {
        return Err(Code::InvalidSubject.with(format!(
            "a subject has at most {SUBJECT_BYTES_MAX} bytes and no control characters"
        )));
    }
    Ok(())
}
