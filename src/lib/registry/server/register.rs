//! Handlers for requests that carry a schema: register, look up and check compatibility.

use serde_json::{Value, json};

use super::candidate::{Candidate, invalid};
use super::error::{ApiResult, Code};
use super::read::formatted;
use super::record::{Setting, StoredVersion};
use super::request::{Reply, Request, check_subject};
use super::settings;
use super::state::State;
use crate::client::AclOperation;
use crate::registry::model::{SchemaText, Version, integer, split_context};

pub fn register(state: &State, request: &Request) -> ApiResult<Reply> {
    let subject = request.subject(state);
    check_registration(request, &subject)?;

    let mut live = state.versions(&subject, false);
    // A request without a schema changes only the metadata or the rules.
    let has_schema = !request.body["schema"].as_str().unwrap_or_default().trim().is_empty();
    let text = match live.last() {
        Some(latest) if !has_schema => latest.definition.text.clone(),
        _ => schema_of(request)?,
    };
    let mut candidate = Candidate::new(state, request, &subject, text)?;

    let id = requested_id(request)?;
    let version = requested_version(request)?;
    let wanted_version = match version {
        Some(Version::Latest) => live.last().map(|latest| latest.version),
        Some(Version::Number(number)) => Some(number),
        None => None,
    };
    live.retain(|stored| {
        id.is_none_or(|id| id == stored.id)
            && wanted_version.is_none_or(|version| version == stored.version)
    });

    let is_import = settings::effective(state, Setting::Mode, &subject)["mode"] == "IMPORT";
    let existing =
        if is_import { candidate.find_in(&live) } else { find_or_inherit(&mut candidate, &live) };
    if let Some(existing) = existing {
        return Reply::json(formatted(state, request, existing)?);
    }

    request.require(AclOperation::Write, &subject)?;
    settings::check_writable(state, &subject)?;
    let stored = match (is_import, id) {
        (true, Some(id)) => candidate.import(id, version)?,
        (false, None) => candidate.append(version)?,
        (true, None) => {
            return Err(Code::NotPermitted.with(
                "a new schema needs an 'id' in IMPORT mode; set one or switch to READWRITE",
            ));
        }
        (false, Some(_)) => {
            return Err(
                Code::NotPermitted.with("an 'id' can be chosen only in IMPORT mode; see PUT /mode")
            );
        }
    };
    Reply::after(vec![stored.to_record()], formatted(state, request, &stored)?)
}

pub fn lookup(state: &State, request: &Request) -> ApiResult<Reply> {
    let found = state.search_contexts(&request.subject(state), &|subject| {
        let versions = state.subject(subject, request.flag("deleted"))?;
        let candidate = Candidate::new(state, request, subject, schema_of(request)?)?;
        let not_found =
            || Code::SchemaNotFound.with(format!("Schema not found in subject '{subject}'"));
        candidate
            .find_in(&versions)
            .ok_or_else(|| candidate.parsed().err().unwrap_or_else(not_found))
    })?;
    request.require(AclOperation::Describe, &found.subject)?;
    Reply::json(formatted(state, request, found)?)
}

pub fn check(state: &State, request: &Request) -> ApiResult<Reply> {
    let subject = request.subject(state);
    let mut candidate = Candidate::new(state, request, &subject, schema_of(request)?)?;
    let live = state.versions(&subject, false);
    let is_registered = candidate.find_in(&live).is_some();
    if !is_registered {
        candidate.validate()?;
    }

    let version =
        if request.path.contains_key("version") { Some(request.version()?) } else { None };
    let previous = match version {
        // Registering it again would succeed.
        None if is_registered => Vec::new(),
        None => live,
        Some(Version::Latest) => live.last().copied().into_iter().collect(),
        Some(version) => vec![
            state
                .version(&subject, version, false)
                .map_err(|error| Code::VersionNotFound.with(error.message))?,
        ],
    };

    candidate.inherit();
    let reasons = candidate.incompatibilities(&previous)?;
    let mut response = json!({ "is_compatible": reasons.is_empty() });
    if request.flag("verbose") {
        response["messages"] = Value::from(reasons);
    }
    Reply::json(response)
}

/// Rejects an invalid subject, and the fields that this registry does not support.
fn check_registration(request: &Request, subject: &str) -> ApiResult<()> {
    check_subject(subject)?;
    if split_context(subject).1.is_empty() {
        return Err(Code::InvalidSubject.with("the subject must not be empty"));
    }
    for field in ["schemaTagsToAdd", "schemaTagsToRemove"] {
        if request.body[field].as_array().is_some_and(|tags| !tags.is_empty()) {
            return Err(invalid(format!(
                "'{field}' is not supported; write the tags into the schema or its metadata"
            )));
        }
    }
    Ok(())
}

/// Returns the id that the request chooses. 0 and negative ids mean "not set".
fn requested_id(request: &Request) -> ApiResult<Option<i32>> {
    let id = integer_or_zero(request, "id")?;
    Ok((id > 0).then_some(id))
}

/// Returns the version that the request chooses. -1 means the latest or the next.
fn requested_version(request: &Request) -> ApiResult<Option<Version>> {
    match integer_or_zero(request, "version")? {
        -1 => Ok(Some(Version::Latest)),
        number if number > 0 => Ok(Some(Version::Number(number))),
        _ => Ok(None),
    }
}

fn integer_or_zero(request: &Request, field: &str) -> ApiResult<i32> {
    if request.body[field].is_null() {
        return Ok(0);
    }
    integer(&request.body, field).map_err(invalid)
}

/// Finds the schema as it was sent, unless the config would add metadata or rules to it. Otherwise
/// lets the candidate inherit them, and searches for the result.
fn find_or_inherit<'a>(
    candidate: &mut Candidate<'a>,
    versions: &[&'a StoredVersion],
) -> Option<&'a StoredVersion> {
    if !candidate.config_adds_metadata()
        && let Some(existing) = candidate.find_in(versions)
    {
        return Some(existing);
    }
    candidate.inherit();
    candidate.find_in(versions)
}

fn schema_of(request: &Request) -> ApiResult<SchemaText> {
    SchemaText::from_json(&request.body).map_err(invalid)
}
