//! Handlers that list and fetch subjects, versions and schemas.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::error::{ApiResult, Code};
use super::record::StoredVersion;
use super::request::{Reply, Request};
use super::state::State;
use crate::registry::model::{DEFAULT_CONTEXT, SchemaText, Version, qualify, split_context};
use crate::registry::{RegistryError, references};
use crate::schema::{Schema, SchemaType};

pub fn contexts(state: &State, request: &Request) -> ApiResult<Reply> {
    request.page(state.all().map(StoredVersion::context).chain([DEFAULT_CONTEXT]).collect::<BTreeSet<_>>())
}

pub fn subjects(state: &State, request: &Request) -> ApiResult<Reply> {
    let mut is_deleted = BTreeMap::new();
    for stored in with_prefix(state, request) {
        *is_deleted.entry(stored.subject.as_str()).or_insert(true) &= stored.deleted;
    }
    request.page(is_deleted.into_iter().filter(|(_, deleted)| is_listed(request, *deleted)).map(|(subject, _)| subject))
}

pub fn schemas(state: &State, request: &Request) -> ApiResult<Reply> {
    let listed: Vec<_> = with_prefix(state, request).filter(|stored| is_listed(request, stored.deleted)).collect();
    let groups = listed.chunk_by(|one, next| one.subject == next.subject && request.flag("latestOnly"));
    request.page(groups.filter_map(|group| Some(group.last()?.to_json())))
}

pub fn versions(state: &State, request: &Request) -> ApiResult<Reply> {
    let versions = state.subject(&request.subject(state), is_listed(request, true))?;
    request.page(versions.iter().filter(|stored| is_listed(request, stored.deleted)).map(|stored| stored.version))
}

/// Serves a schema by id, by GUID or by version.
pub fn schema(state: &State, request: &Request) -> ApiResult<Reply> {
    let stored = select(state, request)?;
    let mut response = formatted(state, request, stored)?;
    if request.flag("fetchMaxId") {
        response["maxId"] = state.last_id(stored.context()).into();
    }
    // Clients resolve the references of a schema in the context that they asked in.
    if stored.context() != split_context(&request.scope()).0 {
        for (index, reference) in stored.definition.text.references.iter().enumerate() {
            response["references"][index]["subject"] = qualify(stored.context(), &reference.subject).into();
        }
    }
    Reply::json(response)
}

/// Like [`schema`], but serves only the text.
pub fn schema_text(state: &State, request: &Request) -> ApiResult<Reply> {
    let response = formatted(state, request, select(state, request)?)?;
    Ok(Reply { body: response["schema"].as_str().unwrap_or_default().to_owned(), records: Vec::new() })
}

pub fn referenced_by(state: &State, request: &Request) -> ApiResult<Reply> {
    let version = request.version()?;
    let target = state.version(&request.subject(state), version, version != Version::Latest)?;
    request.page(state.referrers(target, false).map(|stored| stored.id).collect::<BTreeSet<_>>())
}

pub fn latest_with_metadata(state: &State, request: &Request) -> ApiResult<Reply> {
    let all = |name| request.query.iter().filter(move |(key, _)| key == name).map(|(_, value)| value);
    let versions = state.subject(&request.subject(state), request.flag("deleted"))?;
    let found = versions
        .iter()
        .rfind(|stored| all("key").zip(all("value")).all(|(key, value)| stored.definition.metadata["properties"][key] == *value));
    Reply::json(formatted(state, request, found.ok_or_else(|| Code::SchemaNotFound.with("no version has these metadata properties"))?)?)
}

pub fn subjects_of_id(state: &State, request: &Request) -> ApiResult<Reply> {
    request.page(uses(state, request)?.into_iter().map(|(subject, _)| subject).collect::<BTreeSet<_>>())
}

pub fn versions_of_id(state: &State, request: &Request) -> ApiResult<Reply> {
    request.page(uses(state, request)?.into_iter().map(|(subject, version)| json!({ "subject": subject, "version": version })))
}

pub fn ids_of_guid(state: &State, request: &Request) -> ApiResult<Reply> {
    let ids: BTreeSet<_> = state.with_guid(select(state, request)?.guid).map(|stored| (stored.context(), stored.id)).collect();
    request.page(ids.into_iter().map(|(context, id)| json!({ "context": context, "id": id })))
}

/// Returns a version as JSON, with its schema in the requested `format`.
pub fn formatted(state: &State, request: &Request, stored: &StoredVersion) -> ApiResult<Value> {
    let mut response = stored.to_json();
    if request.param("format").eq_ignore_ascii_case("serialized") && stored.definition.text.schema_type == SchemaType::Protobuf {
        response["schema"] = parse_stored(state, stored)?.serialized().into();
    }
    Ok(response)
}

/// Parses a schema whose references are in `state`.
pub fn parse(state: &State, text: &SchemaText, context: &str) -> Result<Schema, String> {
    let fetch = |subject: &str, version| match state.version(subject, Version::Number(version), true) {
        Ok(stored) => Ok(stored.definition.text.clone()),
        Err(error) => Err(RegistryError::Schema(format!("unresolved reference: {}", error.message))),
    };
    references::parse(text, context, &fetch).map_err(|error| error.to_string())
}

pub fn parse_stored(state: &State, stored: &StoredVersion) -> ApiResult<Schema> {
    parse(state, &stored.definition.text, stored.context())
        .map_err(|why| Code::InvalidSchema.with(format!("cannot parse stored version {} of '{}': {why}", stored.version, stored.subject)))
}

/// Finds the version that the path names.
fn select<'a>(state: &'a State, request: &Request) -> ApiResult<&'a StoredVersion> {
    let subject = request.subject(state);
    let (name, found) = if let Some(guid) = request.path.get("guid") {
        (guid, guid.parse().ok().and_then(|guid| state.with_guid(guid).next()))
    } else if let Some(id) = request.path.get("id") {
        let (context, name) = split_context(&subject);
        // If the default context lacks the id, a subject of the same name in another context may have it.
        let has_name = |stored: &StoredVersion| split_context(&stored.subject).1 == name;
        let holders = id.parse().into_iter().flat_map(|id| state.with_id(id));
        let visible = holders.filter(|stored| stored.context() == context || (context == DEFAULT_CONTEXT && has_name(stored)));
        (id, visible.min_by_key(|stored| (stored.context() != context, !has_name(stored))))
    } else {
        return state.version(&subject, request.version()?, request.flag("deleted"));
    };
    found.ok_or_else(|| Code::SchemaNotFound.with(format!("Schema {name} not found")))
}

/// Returns the subjects and versions that have the id in the path.
fn uses<'a>(state: &'a State, request: &Request) -> ApiResult<BTreeSet<(&'a str, i32)>> {
    let first = select(state, request)?;
    let holders = state.with_id(first.id).filter(|stored| stored.context() == first.context() && is_listed(request, stored.deleted));
    Ok(holders.map(|stored| (stored.subject.as_str(), stored.version)).collect())
}

/// Applies `subjectPrefix`, in which `:*:` stands for all contexts.
fn with_prefix<'a>(state: &'a State, request: &Request) -> impl Iterator<Item = &'a StoredVersion> {
    let given = request.param("subjectPrefix");
    let any_context = (given.is_empty() || given.starts_with(":*:")) && !request.path.contains_key("context");
    let prefix = request.qualify(given.trim_start_matches(":*:"));
    state.sorted().filter(move |stored| {
        let ((context, name), wanted) = (split_context(&stored.subject), split_context(&prefix));
        (any_context || context == wanted.0) && name.starts_with(wanted.1)
    })
}

fn is_listed(request: &Request, deleted: bool) -> bool {
    if request.flag("deletedOnly") { deleted } else { !deleted || request.flag("deleted") }
}
