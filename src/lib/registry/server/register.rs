//! Handlers for requests that carry a schema: register, look up and check compatibility.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::error::{ApiResult, Code};
use super::read::{formatted, parse, parse_stored};
use super::record::{Definition, Setting, StoredVersion};
use super::request::{Reply, Request, check_subject};
use super::settings;
use super::state::State;
use crate::registry::model::{SchemaText, Version, integer, qualify, split_context};
use crate::schema::Schema;

const REASONS_MAX: usize = 100;

pub fn register(state: &State, request: &Request) -> ApiResult<Reply> {
    let mut candidate = Candidate::new(state, request)?;
    check_subject(&candidate.subject)?;
    if split_context(&candidate.subject).1.is_empty() {
        return Err(Code::InvalidSubject.with("the subject must not be empty"));
    }
    // Clients send 0 or -1 for "not set".
    let requested = |field| match &request.body[field] {
        Value::Null => Ok(None),
        _ => integer(&request.body, field).map(|number| (number > 0).then_some(number)).map_err(|why| Code::InvalidSchema.with(why)),
    };
    let (id, version) = (requested("id")?, requested("version")?);
    let is_import = settings::effective(state, Setting::Mode, &candidate.subject)["mode"] == "IMPORT";
    let mut live = state.versions(&candidate.subject, false);
    live.retain(|stored| id.is_none_or(|id| id == stored.id) && version.is_none_or(|version| version == stored.version));
    if let Some(existing) = candidate.find_in(&live) {
        return Reply::json(formatted(state, request, existing)?);
    }
    if !is_import {
        candidate.inherit();
    }
    if let Some(existing) = live.iter().rfind(|stored| candidate.is_identical(stored)) {
        return Reply::json(formatted(state, request, existing)?);
    }
    settings::check_writable(state, &candidate.subject)?;
    let stored = match (is_import, id) {
        (true, Some(id)) => candidate.import(id, version)?,
        (false, None) => candidate.append(version)?,
        (true, None) => return Err(Code::NotPermitted.with("a new schema needs an 'id' in IMPORT mode; set one or switch to READWRITE")),
        (false, Some(_)) => return Err(Code::NotPermitted.with("an 'id' can be chosen only in IMPORT mode; see PUT /mode")),
    };
    Reply::after(vec![stored.to_record()], formatted(state, request, &stored)?)
}

pub fn lookup(state: &State, request: &Request) -> ApiResult<Reply> {
    let subject = request.subject(state);
    let versions = state.subject(&subject, request.flag("deleted"))?;
    let found = Candidate::new(state, request)?.find_in(&versions);
    Reply::json(formatted(
        state,
        request,
        found.ok_or_else(|| Code::SchemaNotFound.with(format!("Schema not found in subject '{subject}'")))?,
    )?)
}

pub fn check(state: &State, request: &Request) -> ApiResult<Reply> {
    let mut candidate = Candidate::new(state, request)?;
    let live = state.versions(&candidate.subject, false);
    let previous = match request.path.contains_key("version").then(|| request.version()).transpose()? {
        // Registering it again would succeed.
        None if candidate.find_in(&live).is_some() => Vec::new(),
        None => live,
        Some(Version::Latest) => live.last().copied().into_iter().collect(),
        Some(version) => {
            vec![state.version(&candidate.subject, version, false).map_err(|error| Code::VersionNotFound.with(error.message))?]
        }
    };
    candidate.inherit();
    let reasons = candidate.incompatibilities(&previous)?;
    let mut response = json!({ "is_compatible": reasons.is_empty() });
    if request.flag("verbose") {
        response["messages"] = reasons.into();
    }
    Reply::json(response)
}

/// The schema of a request.
struct Candidate<'a> {
    state: &'a State,
    subject: String,
    config: Value,
    definition: Definition,
    /// The text as it was sent.
    source: String,
    parsed: Schema,
}

impl<'a> Candidate<'a> {
    fn new(state: &'a State, request: &Request) -> ApiResult<Candidate<'a>> {
        let invalid = |why: String| Code::InvalidSchema.with(format!("Invalid schema: {why}"));
        let subject = request.subject(state);
        let (context, config) = (split_context(&subject).0, settings::effective(state, Setting::Config, &subject));
        let mut text = SchemaText::from_json(&request.body).map_err(invalid)?;
        for reference in text.references.iter_mut().filter(|reference| reference.version == -1) {
            let latest = state.version(&qualify(context, &reference.subject), Version::Latest, false);
            reference.version = latest.map_err(|error| invalid(error.message))?.version;
        }
        let parsed = parse(state, &text, context).map_err(invalid)?;
        let normalize = request.flag("normalize") || config["normalize"] == true;
        let source = std::mem::replace(&mut text.schema, if normalize { parsed.normalized() } else { parsed.stored() });
        let definition = Definition { fingerprint: Some(fingerprint(&parsed)).into(), ..Definition::new(text, &request.body) };
        if ![&definition.metadata, &definition.rule_set].iter().all(|value| value.is_null() || value.is_object()) {
            return Err(invalid("'metadata' and 'ruleSet' must be objects".to_owned()));
        }
        Ok(Candidate { state, subject, config, definition, source, parsed })
    }

    fn context(&self) -> &str {
        split_context(&self.subject).0
    }

    /// Finds the schema among a subject's versions. Serializers send no metadata or rules, and then match any.
    fn find_in(&self, versions: &[&'a StoredVersion]) -> Option<&'a StoredVersion> {
        let accepts = |requested: &Value, stored: &Value| requested.is_null() || pruned(requested) == pruned(stored);
        let matches = versions.iter().copied().filter(|stored| {
            accepts(&self.definition.metadata, &stored.definition.metadata)
                && accepts(&self.definition.rule_set, &stored.definition.rule_set)
                && self.has_same_schema(stored)
        });
        // Another registry may have given each spelling its own id.
        matches.max_by_key(|stored| (!stored.deleted, stored.definition.text.schema == self.source, stored.version))
    }

    fn has_same_schema(&self, stored: &StoredVersion) -> bool {
        let (ours, theirs) = (&self.definition, &stored.definition);
        let compute = || parse_stored(self.state, stored).ok().as_ref().map(fingerprint);
        ours.text.schema_type == theirs.text.schema_type
            && ours.text.references.len() == theirs.text.references.len()
            && (ours.text.schema == theirs.text.schema || ours.fingerprint.get() == Some(theirs.fingerprint.get_or_init(compute)))
            && BTreeSet::from_iter(&ours.text.references) == BTreeSet::from_iter(&theirs.text.references)
    }

    fn is_identical(&self, stored: &StoredVersion) -> bool {
        self.has_same_schema(stored)
            && stored.context() == self.context()
            && pruned(&self.definition.metadata) == pruned(&stored.definition.metadata)
            && pruned(&self.definition.rule_set) == pruned(&stored.definition.rule_set)
    }

    /// Takes missing metadata and rules from the latest version, and applies the config's defaults and overrides.
    fn inherit(&mut self) {
        let latest = self.state.versions(&self.subject, false).pop().map(|stored| &stored.definition);
        for (own, previous, name) in [
            (&mut self.definition.metadata, latest.map(|latest| &latest.metadata), "Metadata"),
            (&mut self.definition.rule_set, latest.map(|latest| &latest.rule_set), "RuleSet"),
        ] {
            let mut merged = self.config[format!("default{name}")].clone();
            merge(&mut merged, previous.filter(|_| own.is_null()).unwrap_or(own));
            merge(&mut merged, &self.config[format!("override{name}")]);
            *own = merged;
        }
    }

    /// Checks against the last of `previous`, or against all of them if the level is transitive.
    fn incompatibilities(&self, previous: &[&StoredVersion]) -> ApiResult<Vec<String>> {
        let level = self.config[settings::LEVEL].as_str().unwrap_or_default();
        if level == "NONE" {
            return Ok(Vec::new());
        }
        let group = |definition: &Definition| Some(definition.metadata["properties"][self.config["compatibilityGroup"].as_str()?].clone());
        let previous = previous.iter().rev().filter(|stored| group(&stored.definition) == group(&self.definition));
        let mut reasons = Vec::new();
        for stored in previous.take(if level.ends_with("_TRANSITIVE") { usize::MAX } else { 1 }) {
            let (old, new, version) = (parse_stored(self.state, stored)?, &self.parsed, stored.version);
            if !level.starts_with("FORWARD") {
                reasons
                    .extend(new.incompatibilities(&old).iter().map(|why| format!("the new schema cannot read version {version}: {why}")));
            }
            if !level.starts_with("BACKWARD") {
                reasons.extend(old.incompatibilities(new).iter().map(|why| format!("version {version} cannot read the new schema: {why}")));
            }
            reasons.truncate(REASONS_MAX);
        }
        Ok(reasons)
    }

    /// Builds the subject's next version. It reuses the id of an identical schema in any subject.
    fn append(self, requested_version: Option<i32>) -> ApiResult<StoredVersion> {
        let (state, subject, version) = (self.state, &self.subject, self.next_version()?);
        if requested_version.is_some_and(|requested| requested != version) {
            return Err(Code::InvalidSchema.with(format!("the next version of '{subject}' is {version}; other versions need IMPORT mode")));
        }
        for reference in &self.definition.text.references {
            let target = state.version(&qualify(self.context(), &reference.subject), Version::Number(reference.version), false);
            target.map_err(|error| Code::InvalidSchema.with(format!("reference '{}' is deleted: {}", reference.name, error.message)))?;
        }
        let reasons = self.incompatibilities(&state.versions(subject, false))?;
        if !reasons.is_empty() {
            let (level, reasons) = (self.config[settings::LEVEL].as_str().unwrap_or_default(), reasons.join("; "));
            return Err(Code::Incompatible.with(format!("the schema is incompatible with subject '{subject}' at level {level}: {reasons}")));
        }
        let identical = state.all().filter(|stored| self.is_identical(stored)).min_by_key(|stored| stored.id);
        let id = identical.map(|stored| stored.id).or_else(|| state.last_id(self.context()).checked_add(1));
        Ok(self.into_version(
            version,
            id.ok_or_else(|| Code::NotPermitted.with("no schema ids are left: 2147483647 has been used"))?,
            identical,
        ))
    }

    /// Builds a version with a chosen id, without checking compatibility.
    fn import(mut self, id: i32, version: Option<i32>) -> ApiResult<StoredVersion> {
        let (state, version) = (self.state, version.map_or_else(|| self.next_version(), Ok)?);
        let holder = state.with_id(id).find(|stored| stored.context() == self.context());
        if let Some(other) = holder.filter(|stored| !self.is_identical(stored)) {
            return Err(Code::NotPermitted.with(format!("id {id} belongs to a different schema in subject '{}'", other.subject)));
        }
        if let Some(other) = state.version(&self.subject, Version::Number(version), true).ok().filter(|stored| stored.id != id) {
            return Err(Code::NotPermitted.with(format!("version {version} of '{}' already has id {}", other.subject, other.id)));
        }
        // The GUID is a hash of the text, so the text is kept, unless it is a base64 descriptor.
        if self.source.contains(['{', '"', ';']) {
            self.definition.text.schema = std::mem::take(&mut self.source);
        }
        Ok(self.into_version(version, id, holder))
    }

    fn next_version(&self) -> ApiResult<i32> {
        let last = self.state.versions(&self.subject, true).last().map_or(0, |stored| stored.version);
        last.checked_add(1).ok_or_else(|| Code::NotPermitted.with("no versions are left: the subject has version 2147483647"))
    }

    /// All versions with one id have the same text, which `same_id` provides if there is one.
    fn into_version(self, version: i32, id: i32, same_id: Option<&StoredVersion>) -> StoredVersion {
        if let Some(stored) = same_id {
            return StoredVersion { subject: self.subject, version, deleted: false, ..stored.clone() };
        }
        let mut guid = self.definition.guid("");
        // One text can be both an Avro schema and a JSON Schema, and its references can mean other schemas in another context.
        let has_references = !self.definition.text.references.is_empty();
        if self.state.with_guid(guid).any(|stored| !self.has_same_schema(stored) || (has_references && stored.context() != self.context()))
        {
            guid = self.definition.guid(&format!("{}:{id}", self.context()));
        }
        StoredVersion { subject: self.subject, version, id, guid, deleted: false, definition: self.definition }
    }
}

fn fingerprint(schema: &Schema) -> String {
    STANDARD_NO_PAD.encode(Sha256::digest(schema.identity()))
}

/// Removes nulls, `false` and empty collections, which some clients send and others omit.
fn pruned(value: &Value) -> Option<Value> {
    let result: Value = match value {
        Value::Null | Value::Bool(false) => return None,
        Value::Array(items) => items.iter().filter_map(pruned).collect(),
        Value::Object(fields) => fields.iter().filter_map(|(name, value)| Some((name, pruned(value)?))).collect(),
        scalar => scalar.clone(),
    };
    (result != json!([]) && result != json!({})).then_some(result)
}

/// Merges objects by field and arrays as sets. A rule replaces the rule of the same name.
fn merge(base: &mut Value, overlay: &Value) {
    match (base, overlay) {
        (_, Value::Null) => (),
        (base @ Value::Object(_), Value::Object(fields)) => fields.iter().for_each(|(name, value)| merge(&mut base[name], value)),
        (Value::Array(base), Value::Array(items)) => {
            let name = |item: &Value| item.get("name").unwrap_or(item).to_string();
            let replaced: BTreeSet<String> = items.iter().map(name).collect();
            base.retain(|item| !replaced.contains(&name(item)));
            base.extend_from_slice(items);
        }
        (base, _) => *base = overlay.clone(),
    }
}
