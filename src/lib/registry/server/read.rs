//! Handlers that list and fetch subjects, versions and schemas.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::error::{ApiResult, Code};
use super::record::StoredVersion;
use super::request::{HIDDEN_SUBJECT, Reply, Request};
use super::state::State;
use crate::client::AclOperation;
use crate::registry::model::{
    DEFAULT_CONTEXT, SchemaText, Version, qualify, relative_to, split_context,
};
use crate::registry::{RegistryError, references};
use crate::schema::{Origin, Schema, SchemaType};

pub fn contexts(state: &State, request: &Request) -> ApiResult<Reply> {
    let contexts = state
        .all()
        .filter(|stored| request.may_read(&stored.subject))
        .map(StoredVersion::context)
        .chain([DEFAULT_CONTEXT]);
    request.page(
        contexts
            .filter(|context| context.starts_with(request.param("contextPrefix")))
            .collect::<BTreeSet<_>>(),
    )
}

pub fn subjects(state: &State, request: &Request) -> ApiResult<Reply> {
    let mut is_deleted = BTreeMap::new();
    let is_selected = subject_filter(request);
    for stored in state.all().filter(|stored| is_selected(&stored.subject)) {
        *is_deleted.entry(stored.subject.as_str()).or_insert(true) &= stored.deleted;
    }
    request.page(
        is_deleted
            .into_iter()
            .filter(|(_, deleted)| is_listed(request, *deleted))
            .map(|(subject, _)| subject),
    )
}

pub fn schemas(state: &State, request: &Request) -> ApiResult<Reply> {
    let mut aliases = BTreeMap::<String, Vec<&str>>::new();
    let is_selected = subject_filter(request);
    if request.flag("aliases") {
        for (alias, _) in state.configs() {
            if is_selected(alias)
                && let Some(target) = state.alias_target(alias)
                && request.may_read(&target)
            {
                aliases.entry(target).or_default().push(alias);
            }
        }
    }

    let selected = state
        .sorted()
        .filter(|stored| aliases.contains_key(&stored.subject) || is_selected(&stored.subject));
    let listed: Vec<_> = selected.filter(|stored| is_listed(request, stored.deleted)).collect();
    let groups =
        listed.chunk_by(|one, next| one.subject == next.subject && request.flag("latestOnly"));

    let has_rule_type = |stored: &StoredVersion| {
        let mut rules = stored
            .definition
            .rule_set
            .as_object()
            .into_iter()
            .flatten()
            .filter_map(|(_, list)| list.as_array())
            .flatten();
        request.param("ruleType").is_empty()
            || rules.any(|rule| rule["type"] == request.param("ruleType"))
    };
    request.page(
        groups
            .filter_map(|group| group.last().copied())
            .filter(|stored| has_rule_type(stored))
            .map(|stored| {
                let mut object = stored.to_json();
                if let Some(names) = aliases.get(&stored.subject) {
                    object["aliases"] = json!(names);
                }
                object
            }),
    )
}

pub fn versions(state: &State, request: &Request) -> ApiResult<Reply> {
    let versions = state.subject(&request.subject(state), is_listed(request, true))?;
    let negates = request.flag("deletedAsNegative");
    let listed = versions.iter().filter(|stored| is_listed(request, stored.deleted));
    request.page(listed.map(|stored| {
        if negates && stored.deleted { stored.version.saturating_neg() } else { stored.version }
    }))
}

/// Serves a schema by id, by GUID or by version.
pub fn schema(state: &State, request: &Request) -> ApiResult<Reply> {
    let stored = select(state, request)?;
    let mut response = formatted(state, request, stored)?;
    if request.flag("fetchMaxId") {
        response["maxId"] = state.last_id(stored.context()).into();
    }
    // Clients resolve the references of a schema in the context that they asked in.
    if stored.context() != split_context(&request.scope()).0
        || request.param("referenceFormat").eq_ignore_ascii_case("qualified")
    {
        for (index, reference) in stored.definition.text.references.iter().enumerate() {
            response["references"][index]["subject"] =
                relative_to(&stored.subject, &reference.subject).into();
        }
    }
    Reply::json(response)
}

/// Like [`schema`], but serves only the text.
pub fn schema_text(state: &State, request: &Request) -> ApiResult<Reply> {
    let response = formatted(state, request, select(state, request)?)?;
    Ok(Reply {
        body: response["schema"].as_str().unwrap_or_default().to_owned(),
        records: Vec::new(),
    })
}

pub fn referenced_by(state: &State, request: &Request) -> ApiResult<Reply> {
    let target = find_version(state, request, true)?;
    request.page(
        state
            .referrers(target, request.flag("deleted"))
            .filter(|stored| request.may_read(&stored.subject))
            .map(|stored| stored.id)
            .collect::<BTreeSet<_>>(),
    )
}

pub fn latest_with_metadata(state: &State, request: &Request) -> ApiResult<Reply> {
    let all =
        |name| request.query.iter().filter(move |(key, _)| key == name).map(|(_, value)| value);
    let versions = state.subject(&request.subject(state), request.flag("deleted"))?;
    let found = versions.iter().rfind(|stored| {
        all("key")
            .zip(all("value"))
            .all(|(key, value)| stored.definition.metadata["properties"][key] == *value)
    });
    let found = found
        .ok_or_else(|| Code::SchemaNotFound.with("no version has these metadata properties"))?;
    Reply::json(formatted(state, request, found)?)
}

pub fn subjects_of_id(state: &State, request: &Request) -> ApiResult<Reply> {
    request.page(
        uses(state, request)?.into_iter().map(|(subject, _)| subject).collect::<BTreeSet<_>>(),
    )
}

pub fn versions_of_id(state: &State, request: &Request) -> ApiResult<Reply> {
    request.page(
        uses(state, request)?
            .into_iter()
            .map(|(subject, version)| json!({ "subject": subject, "version": version })),
    )
}

pub fn ids_of_guid(state: &State, request: &Request) -> ApiResult<Reply> {
    let readable = state
        .with_guid(select(state, request)?.guid)
        .filter(|stored| request.may_read(&stored.subject));
    let ids: BTreeSet<_> = readable.map(|stored| (stored.context(), stored.id)).collect();
    request.page(ids.into_iter().map(|(context, id)| json!({ "context": context, "id": id })))
}

/// Returns a version as JSON, with its schema in the requested `format`.
pub fn formatted(state: &State, request: &Request, stored: &StoredVersion) -> ApiResult<Value> {
    let mut response = stored.to_json();
    if request.param("format").eq_ignore_ascii_case("serialized")
        && stored.definition.text.schema_type == SchemaType::Protobuf
    {
        response["schema"] = parse_stored(state, stored)?.serialized().into();
    }
    Ok(response)
}

/// Parses a schema whose references are in `state`.
pub fn parse(
    state: &State,
    origin: Origin,
    text: &SchemaText,
    context: &str,
) -> Result<Schema, String> {
    let fetch = |subject: &str, version| match state.version(
        &qualify(DEFAULT_CONTEXT, subject),
        Version::Number(version),
        true,
    ) {
        Ok(stored) => Ok(stored.definition.text.clone()),
        Err(error) => {
            Err(RegistryError::Schema(format!("unresolved reference: {}", error.message)))
        }
    };
    references::parse_as(origin, text, context, &fetch).map_err(|error| error.to_string())
}

pub fn parse_stored(state: &State, stored: &StoredVersion) -> ApiResult<Schema> {
    parse(state, Origin::Registered, &stored.definition.text, stored.context()).map_err(|why| {
        Code::InvalidSchema.with(format!(
            "cannot parse stored version {} of '{}': {why}",
            stored.version, stored.subject
        ))
    })
}

/// Finds the version that the path names.
fn select<'a>(state: &'a State, request: &Request) -> ApiResult<&'a StoredVersion> {
    let subject = request.subject(state);
    let (name, holders): (_, Vec<&StoredVersion>) = if let Some(guid) = request.path.get("guid") {
        (guid, guid.parse().into_iter().flat_map(|guid| state.with_guid(guid)).collect())
    } else if let Some(id) = request.path.get("id") {
        (id, id.parse().map(|id| holders_of_id(state, id, &subject)).unwrap_or_default())
    } else {
        return find_version(state, request, request.flag("deleted"));
    };

    if holders.is_empty() {
        return Err(Code::SchemaNotFound.with(format!("Schema {name} not found")));
    }
    let readable = holders.into_iter().find(|stored| request.may_read(&stored.subject));
    readable.ok_or_else(|| {
        Code::Denied.with(format!("not authorized: schema {name} belongs to {HIDDEN_SUBJECT}"))
    })
}

/// Finds the subject and version in the path. `deleted` includes soft-deleted versions.
fn find_version<'a>(
    state: &'a State,
    request: &Request,
    deleted: bool,
) -> ApiResult<&'a StoredVersion> {
    let version = request.version()?;
    // The latest version is a soft-deleted one only if all are.
    let find = |subject: &str| {
        state.version(subject, version, false).or_else(|_| state.version(subject, version, deleted))
    };
    let found = state.search_contexts(&request.subject(state), &find)?;
    request.require(AclOperation::Describe, &found.subject)?;
    Ok(found)
}

/// Returns the versions that have `id` in one context, those of `subject` first.
///
/// Deserializers ask with their topic's subject but without a context. So a context in which that
/// subject has the id is preferred.
fn holders_of_id<'a>(state: &'a State, id: i32, subject: &str) -> Vec<&'a StoredVersion> {
    let (context, name) = split_context(subject);
    let has_name = |stored: &StoredVersion| split_context(&stored.subject).1 == name;
    let is_visible = |stored: &&StoredVersion| {
        stored.context() == context || (context == DEFAULT_CONTEXT && has_name(stored))
    };
    let mut holders: Vec<_> = state.with_id(id).filter(is_visible).collect();
    holders.sort_by_key(|&stored| (!has_name(stored), stored.context()));
    let chosen = holders.first().map(|&stored| stored.context());
    holders.retain(|stored| Some(stored.context()) == chosen);
    holders
}

/// Returns the subjects and versions that have the id in the path.
fn uses<'a>(state: &'a State, request: &Request) -> ApiResult<BTreeSet<(&'a str, i32)>> {
    let first = select(state, request)?;
    let holders = state
        .with_id(first.id)
        .filter(|stored| stored.context() == first.context() && is_listed(request, stored.deleted));
    Ok(holders
        .filter(|stored| request.may_read(&stored.subject))
        .map(|stored| (stored.subject.as_str(), stored.version))
        .collect())
}

/// Selects the subjects that the caller may read and that have the `subjectPrefix`, in which `:*:`
/// stands for all contexts.
fn subject_filter(request: &Request) -> impl Fn(&str) -> bool {
    let given = request.param("subjectPrefix");
    let any_context =
        (given.is_empty() || given.starts_with(":*:")) && !request.path.contains_key("context");
    let prefix = request.qualify(given.trim_start_matches(":*:"));
    move |subject| {
        let (context, name) = split_context(subject);
        let (wanted_context, name_prefix) = split_context(&prefix);
        (any_context || context == wanted_context)
            && name.starts_with(name_prefix)
            && request.may_read(subject)
    }
}

fn is_listed(request: &Request, deleted: bool) -> bool {
    if request.flag("deletedOnly") {
        deleted
    } else {
        !deleted || request.flag("deleted") || request.flag("deletedAsNegative")
    }
}
