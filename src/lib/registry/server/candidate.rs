//! The schema of a request: finds it among stored versions, checks it against them, and turns it
//! into a new version.

use std::collections::BTreeSet;
use std::fmt::Display;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::definition::Definition;
use super::error::{ApiError, ApiResult, Code};
use super::id_file::IdFile;
use super::read::{parse, parse_stored};
use super::record::{Setting, StoredVersion};
use super::request::{HIDDEN_SUBJECT, Request};
use super::state::State;
use super::{guid, metadata, settings};
use crate::registry::level;
use crate::registry::model::{SchemaText, Version, qualify, split_context};
use crate::schema::{CompatibilityPolicy, Origin, Schema};

const REASONS_MAX: usize = 100;

pub struct Candidate<'a> {
    state: &'a State,
    request: &'a Request,
    subject: String,
    config: Value,
    definition: Definition,
    /// The text as it was sent.
    source: String,
    /// The version that the request's own metadata names.
    metadata_version: Option<String>,
    /// Parsed as a registered schema, which it may turn out to be. One that does not parse can
    /// still be found by its text.
    parsed: Result<Schema, String>,
}

impl<'a> Candidate<'a> {
    pub fn new(
        state: &'a State,
        request: &'a Request,
        subject: &str,
        mut text: SchemaText,
    ) -> ApiResult<Candidate<'a>> {
        let context = split_context(subject).0;
        let config = settings::effective(state, Setting::Config, subject);
        request.require_references(state, subject, &text.references)?;
        for reference in text.references.iter_mut().filter(|reference| reference.version == -1) {
            let latest =
                state.version(&qualify(context, &reference.subject), Version::Latest, false);
            reference.version = latest.map_err(|error| invalid(error.message))?.version;
        }

        let parsed = parse(state, Origin::Registered, &text, context);
        let source = text.schema.clone();
        if let Ok(parsed) = &parsed {
            text.schema = if request.flag("normalize") || config["normalize"] == true {
                parsed.normalized()
            } else {
                parsed.stored()
            };
        }

        let definition = Definition {
            fingerprint: parsed.as_ref().ok().map(fingerprint).into(),
            ..Definition::new(text, &request.body)
        };
        if ![&definition.metadata, &definition.rule_set]
            .iter()
            .all(|value| value.is_null() || value.is_object())
        {
            return Err(invalid("'metadata' and 'ruleSet' must be objects"));
        }

        let metadata_version = metadata::version(&definition.metadata).map(str::to_owned);
        Ok(Candidate {
            state,
            request,
            subject: subject.to_owned(),
            config,
            definition,
            source,
            metadata_version,
            parsed,
        })
    }

    pub fn parsed(&self) -> ApiResult<&Schema> {
        self.parsed.as_ref().map_err(invalid)
    }

    /// Fails if the schema is not acceptable as a new version.
    pub fn validate(&self) -> ApiResult<()> {
        let parse_as_new = |text| parse(self.state, Origin::New, text, self.context());
        if let Err(why) = parse_as_new(&SchemaText {
            schema: self.source.clone(),
            ..self.definition.text.clone()
        }) {
            // A schema that another registry has accepted must stay usable in other subjects, and
            // must be able to evolve.
            let latest = self
                .state
                .versions(&self.subject, false)
                .pop()
                .map(|stored| &stored.definition.text);
            let evolves = latest
                .is_some_and(|text| parse(self.state, Origin::New, text, self.context()).is_err());
            if !evolves && !self.state.all().any(|stored| self.is_identical(stored)) {
                return Err(invalid(why));
            }
        }

        let parsed = self.parsed()?;
        if self.config["validateNewSchemas"] == true {
            parsed.check_defaults().map_err(invalid)
        } else {
            Ok(())
        }
    }

    /// Finds the schema among a subject's versions. Serializers send no metadata or rules, and then
    /// match any.
    pub fn find_in(&self, versions: &[&'a StoredVersion]) -> Option<&'a StoredVersion> {
        let accepts = |requested: &Value, stored: &Value| {
            requested.is_null() || metadata::are_equal(requested, stored)
        };
        let matches = versions.iter().copied().filter(|stored| {
            let version = || {
                metadata::version(&stored.definition.metadata)
                    .map_or_else(|| stored.version.to_string(), str::to_owned)
            };
            // Java's Avro serializers inline the references.
            let is_inlined =
                || self.definition.text.references.is_empty() && self.has_same_fingerprint(stored);
            accepts(&self.definition.metadata, &stored.definition.metadata)
                && accepts(&self.definition.rule_set, &stored.definition.rule_set)
                && self.metadata_version.as_ref().is_none_or(|requested| *requested == version())
                && (self.has_same_schema(stored) || is_inlined())
        });

        // Another registry may have given each spelling its own id.
        matches.max_by_key(|stored| {
            let text = &stored.definition.text.schema;
            (
                !stored.deleted,
                *text == self.source,
                *text == self.definition.text.schema,
                stored.version,
            )
        })
    }

    /// Whether the config has default or overriding metadata or rules.
    pub fn config_adds_metadata(&self) -> bool {
        ["defaultMetadata", "overrideMetadata", "defaultRuleSet", "overrideRuleSet"]
            .iter()
            .any(|key| !self.config[key].is_null())
    }

    /// Takes missing metadata and rules from the latest version, and applies the config's defaults
    /// and overrides.
    pub fn inherit(&mut self) {
        let latest =
            self.state.versions(&self.subject, false).pop().map(|stored| &stored.definition);
        for (own, previous, name) in [
            (&mut self.definition.metadata, latest.map(|latest| &latest.metadata), "Metadata"),
            (&mut self.definition.rule_set, latest.map(|latest| &latest.rule_set), "RuleSet"),
        ] {
            let mut merged = self.config[format!("default{name}")].clone();
            let given = match previous {
                Some(previous) if own.is_null() => previous,
                _ => &*own,
            };
            metadata::merge(&mut merged, given);
            metadata::merge(&mut merged, &self.config[format!("override{name}")]);
            *own = merged;
        }
    }

    /// Checks against the last of `previous`, or against all of them if the level is transitive.
    pub fn incompatibilities(&self, previous: &[&StoredVersion]) -> ApiResult<Vec<String>> {
        let level = self.config[settings::LEVEL].as_str().unwrap_or_default();
        let mut reasons = if self.config["validateFields"] == true {
            self.reserved_field_conflicts(previous)?
        } else {
            Vec::new()
        };

        let group = self.compatibility_group(&self.definition);
        let in_group = previous
            .iter()
            .rev()
            .filter(|stored| self.compatibility_group(&stored.definition) == group);
        for stored in in_group.take(level::checked_count(level)) {
            reasons.extend(self.incompatibilities_with(stored, level)?);
            reasons.truncate(REASONS_MAX);
        }
        Ok(reasons)
    }

    /// Returns the metadata property that the config's `compatibilityGroup` names. Only versions
    /// with the same value are checked against each other.
    fn compatibility_group<'d>(&self, definition: &'d Definition) -> Option<&'d Value> {
        let property = self.config["compatibilityGroup"].as_str()?;
        Some(&definition.metadata["properties"][property])
    }

    /// Checks against one version, in the directions that `level` requires.
    fn incompatibilities_with(
        &self,
        stored: &StoredVersion,
        level: &str,
    ) -> ApiResult<Vec<String>> {
        let policy = if self.config[settings::POLICY] == "LENIENT" {
            CompatibilityPolicy::Lenient
        } else {
            CompatibilityPolicy::Strict
        };
        let old = parse_stored(self.state, stored).map_err(|error| {
            let hint = "to register without a check, set the level to NONE";
            error.code.with(format!("{}; {hint}", error.message))
        })?;
        let new = self.parsed()?;
        let version = stored.version;

        let reasons = level::conflicts(level, policy, new, &old, version);

        // A reason can quote the fields of a referenced schema.
        if !reasons.is_empty() && !self.may_read_references(stored) {
            return Ok(vec![format!(
                "the new schema is incompatible with version {version}, which depends on \
                 {HIDDEN_SUBJECT}"
            )]);
        }
        Ok(reasons)
    }

    /// Builds the subject's next version. It reuses the id of an identical schema in any subject.
    pub fn append(mut self, requested: Option<Version>) -> ApiResult<StoredVersion> {
        self.validate()?;
        let state = self.state;
        let subject = &self.subject;
        let version = self.next_version()?;
        if matches!(requested, Some(Version::Number(requested)) if requested != version) {
            return Err(Code::InvalidSchema.with(format!(
                "the next version of '{subject}' is {version}; other versions need IMPORT mode"
            )));
        }

        for reference in &self.definition.text.references {
            let target = state.version(
                &qualify(self.context(), &reference.subject),
                Version::Number(reference.version),
                false,
            );
            target.map_err(|error| {
                Code::InvalidSchema
                    .with(format!("reference '{}' is deleted: {}", reference.name, error.message))
            })?;
        }

        let reasons = self.incompatibilities(&state.versions(subject, false))?;
        if !reasons.is_empty() {
            let level = self.config[settings::LEVEL].as_str().unwrap_or_default();
            let reasons = reasons.join("; ");
            return Err(Code::Incompatible.with(format!(
                "the schema is incompatible with subject '{subject}' at level {level}: {reasons}"
            )));
        }

        if requested.is_some() || metadata::version(&self.definition.metadata).is_some() {
            metadata::set_version(&mut self.definition.metadata, version);
        }

        let identical =
            state.all().filter(|stored| self.is_identical(stored)).min_by_key(|stored| stored.id);
        let id = match identical {
            Some(stored) => stored.id,
            None => self.new_id()?,
        };
        Ok(self.into_version(version, id, identical))
    }

    /// Builds a version with a chosen id, without validating it or checking compatibility.
    pub fn import(mut self, id: i32, requested: Option<Version>) -> ApiResult<StoredVersion> {
        self.parsed()?;
        let state = self.state;
        let version = if let Some(Version::Number(number)) = requested {
            number
        } else {
            self.next_version()?
        };

        let holder = state.with_id(id).find(|stored| stored.context() == self.context());
        if let Some(other) = holder.filter(|stored| !self.is_identical(stored)) {
            return Err(Code::NotPermitted.with(format!(
                "id {id} belongs to a different schema in {}",
                self.request.describe(other)
            )));
        }
        if let Some(other) = state
            .version(&self.subject, Version::Number(version), true)
            .ok()
            .filter(|stored| stored.id != id)
        {
            return Err(Code::NotPermitted.with(format!(
                "version {version} of '{}' already has id {}",
                other.subject, other.id
            )));
        }

        // The GUID is a hash of the text, so the text is kept, unless it is a base64 descriptor.
        if self.source.contains(['{', '"', ';']) {
            self.definition.text.schema = std::mem::take(&mut self.source);
        }
        if let Some(path) = &state.id_file {
            let mut file = IdFile::open(path, state).map_err(id_file_error)?;
            file.add(state, self.context(), id, &self.definition).map_err(id_file_error)?;
        }
        Ok(self.into_version(version, id, holder))
    }

    /// Chooses the id of a schema that is not stored yet. Repeating it gives the same id.
    fn new_id(&self) -> ApiResult<i32> {
        let state = self.state;
        let none_left =
            || Code::NotPermitted.with("no schema ids are left: 2147483647 has been used");
        let Some(path) = &state.id_file else {
            return state.last_id(self.context()).checked_add(1).ok_or_else(none_left);
        };

        let mut file = IdFile::open(path, state).map_err(id_file_error)?;
        let id = file.next_id(state, self.context(), &self.definition).ok_or_else(none_left)?;
        file.add(state, self.context(), id, &self.definition).map_err(id_file_error)?;
        Ok(id)
    }

    fn may_read_references(&self, stored: &StoredVersion) -> bool {
        self.request
            .require_references(self.state, &stored.subject, &stored.definition.text.references)
            .is_ok()
    }

    fn context(&self) -> &str {
        split_context(&self.subject).0
    }

    fn has_same_fingerprint(&self, stored: &StoredVersion) -> bool {
        let compute = || parse_stored(self.state, stored).ok().as_ref().map(fingerprint);
        self.definition.text.schema_type == stored.definition.text.schema_type
            && self.parsed.is_ok()
            && self.definition.fingerprint.get()
                == Some(stored.definition.fingerprint.get_or_init(compute))
    }

    fn has_same_schema(&self, stored: &StoredVersion) -> bool {
        let ours = &self.definition.text;
        let theirs = &stored.definition.text;
        ours.schema_type == theirs.schema_type
            && ours.references.len() == theirs.references.len()
            && BTreeSet::from_iter(&ours.references) == BTreeSet::from_iter(&theirs.references)
            && (ours.schema == theirs.schema || self.has_same_fingerprint(stored))
    }

    fn has_same_definition(&self, stored: &StoredVersion) -> bool {
        let ours = &self.definition;
        let theirs = &stored.definition;
        self.has_same_schema(stored)
            && metadata::version(&ours.metadata) == metadata::version(&theirs.metadata)
            && metadata::are_equal(&ours.metadata, &theirs.metadata)
            && metadata::are_equal(&ours.rule_set, &theirs.rule_set)
    }

    fn is_identical(&self, stored: &StoredVersion) -> bool {
        stored.context() == self.context() && self.has_same_definition(stored)
    }

    fn reserved_field_conflicts(&self, previous: &[&StoredVersion]) -> ApiResult<Vec<String>> {
        let parsed = self.parsed()?;
        let reserved = metadata::reserved_fields(&self.definition.metadata);
        let before = previous
            .last()
            .map(|stored| metadata::reserved_fields(&stored.definition.metadata))
            .unwrap_or_default();
        let released = before
            .difference(&reserved)
            .map(|name| format!("the new schema's metadata no longer reserves field '{name}'"));
        let used = reserved
            .iter()
            .filter(|name| parsed.has_field(name))
            .map(|name| format!("the new schema has reserved field '{name}'"));
        Ok(released.chain(used).take(REASONS_MAX).collect())
    }

    fn next_version(&self) -> ApiResult<i32> {
        let last =
            self.state.versions(&self.subject, true).last().map_or(0, |stored| stored.version);
        last.checked_add(1).ok_or_else(|| {
            Code::NotPermitted.with("no versions are left: the subject has version 2147483647")
        })
    }

    /// All versions with one id have the same text, which `same_id` provides if there is one.
    fn into_version(self, version: i32, id: i32, same_id: Option<&StoredVersion>) -> StoredVersion {
        if let Some(stored) = same_id {
            return StoredVersion {
                subject: self.subject,
                version,
                deleted: false,
                ..stored.clone()
            };
        }

        let mut guid = guid::of(&self.definition, "");
        // One text can be both an Avro schema and a JSON Schema, and its references can mean other
        // schemas in another context.
        let has_references = !self.definition.text.references.is_empty();
        let differs = |stored: &StoredVersion| {
            !self.has_same_definition(stored)
                || (has_references && stored.context() != self.context())
        };
        if self.state.with_guid(guid).any(differs) {
            guid = guid::of(&self.definition, &format!("{}:{id}", self.context()));
        }

        StoredVersion {
            subject: self.subject,
            version,
            id,
            guid,
            other_guid: None,
            deleted: false,
            definition: self.definition,
        }
    }
}

pub fn invalid(reason: impl Display) -> ApiError {
    Code::InvalidSchema.with(format!("Invalid schema: {reason}"))
}

fn id_file_error(error: std::io::Error) -> ApiError {
    Code::Store.with(format!("cannot record the schema id in the cluster's directory: {error}"))
}

fn fingerprint(schema: &Schema) -> String {
    STANDARD_NO_PAD.encode(Sha256::digest(schema.identity()))
}
