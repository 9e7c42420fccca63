//! Gives the schemas of an archive to another registry, with their ids if it can.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use super::same::Located;
use super::{Archive, ArchivedVersion, Entry, Result};
use crate::registry::declared::{DeclaredReference, DeclaredSchema, DeclaredText, Pin};
use crate::registry::model::{DEFAULT_CONTEXT, has_encryption_rule, split_context};
use crate::registry::plan::SchemaPlan;
use crate::registry::server::{RecordKey, Setting};
use crate::registry::{
    Reference, RegistryClient, RegistryError, SchemaText, Version, compatibility_level, level,
    relative_to,
};

const IMPORT: &str = "IMPORT";
/// Ends the name of a subject that has the saved versions of one that is in other use.
const SIDE_SUFFIX: &str = "-restored";

/// The translation of each schema id in the default context that another registry does not share.
pub type NewIds = BTreeMap<i32, NewId>;

/// An id in another registry.
#[derive(Clone, Debug, Default)]
pub struct NewId {
    /// The id there.
    pub id: i32,
    /// The subjects that had the old id.
    pub subjects: Vec<String>,
}

/// The state of the target registry during a restore.
pub struct Destination<'a> {
    /// The current contents of the registry.
    pub existing: &'a Archive,
    /// Whether the original topics stay in use, so that no subject may get another latest version.
    pub is_beside: bool,
    /// The subjects that are restored only because others need them. They keep their latest version
    /// too.
    pub foreign_subjects: &'a BTreeSet<String>,
    /// Whether subjects may still be in IMPORT mode.
    pub was_interrupted: bool,
}

impl Destination<'_> {
    fn keeps_latest(&self, subject: &str) -> bool {
        self.is_beside || self.foreign_subjects.contains(subject)
    }
}

impl Archive {
    /// Names an id or a version that means another schema in `existing`, if there is one.
    pub fn conflict(&self, existing: &Archive) -> Option<String> {
        let by_id = existing.entries().map(|(subject, _, version)| {
            ((split_context(subject).0, version.id), existing.locate(subject, version))
        });
        let by_id = BTreeMap::from_iter(by_id);
        self.entries().find_map(|(subject, number, version)| {
            let other = by_id.get(&(split_context(subject).0, version.id));
            if other.is_some_and(|other| !other.has_same_content(self.locate(subject, version))) {
                return Some(format!("schema id {}", version.id));
            }
            let is_taken =
                existing.get(subject, number).is_some_and(|other| other.id != version.id);
            is_taken.then(|| format!("version {number} of subject '{subject}'"))
        })
    }

    /// Returns the keys and values that add what it lacks to the topic of a registry.
    pub fn missing_records(&self, to: &Destination<'_>) -> Vec<(String, String)> {
        let existing = to.existing;
        let mut records = Vec::new();
        for (subject, level) in self.missing_levels(existing) {
            let key = RecordKey::Setting(Setting::Config, subject.to_owned());
            records.push((key.encode(), json!({ "compatibilityLevel": level }).to_string()));
        }
        for (subject, number, version) in self.keeping_latest(to).missing(existing) {
            let mut value = version.to_json(number);
            value["subject"] = json!(subject);
            value["deleted"] = json!(version.is_deleted);
            records
                .push((RecordKey::Schema(subject.to_owned(), number).encode(), value.to_string()));
        }
        records
    }

    /// Gives a registry the versions that it lacks. Returns the ids that differ there.
    pub fn restore(&self, registry: &RegistryClient, to: &Destination<'_>) -> Result<NewIds> {
        let Destination { existing, was_interrupted, .. } = *to;
        let imported = self.keeping_latest(to);
        if self.conflict(existing).is_some()
            || !imported.import(registry, existing, was_interrupted)?
        {
            return self.register(registry, to);
        }
        // A schema cannot be deleted before those that reference it.
        let mut deleted =
            Vec::from_iter(imported.entries().filter(|(_, _, version)| version.is_deleted));
        deleted.sort_by_key(|(_, _, version)| -version.id);
        for (subject, number, _) in deleted {
            if existing.get(subject, number).is_none_or(|it| was_interrupted && !it.is_deleted) {
                soft_delete(registry, subject, number)?;
            }
        }
        Ok(NewIds::new())
    }

    /// Returns a copy in which the versions that must not become a subject's latest are soft-deleted.
    fn keeping_latest(&self, to: &Destination<'_>) -> Archive {
        let mut archive = self.clone();
        for (subject, versions) in &mut archive.subjects {
            if to.existing.latest(subject).is_none() {
                continue;
            }
            let keeps_latest = to.keeps_latest(subject);
            for (number, version) in versions {
                version.is_deleted |=
                    to.existing.get(subject, *number).map_or(keeps_latest, |it| it.is_deleted);
            }
        }
        archive
    }

    /// Returns the subject under which the versions of `subject` are registered. Another application
    /// may use the name, or the same one may have moved on.
    fn home(&self, subject: &str, to: &Destination<'_>) -> String {
        let Some(latest) = to.existing.latest(subject) else { return subject.to_owned() };
        let has = |archive: &Archive, wanted: Located<'_>| {
            archive.versions(subject).any(|it| archive.locate(subject, it).has_same_schema(wanted))
        };
        let is_complete =
            self.versions(subject).all(|version| has(to.existing, self.locate(subject, version)));
        let is_behind = has(self, to.existing.locate(subject, latest));
        if is_complete || (is_behind && !to.keeps_latest(subject)) {
            subject.to_owned()
        } else {
            format!("{subject}{SIDE_SUFFIX}")
        }
    }

    fn latest(&self, subject: &str) -> Option<&ArchivedVersion> {
        self.versions(subject).rfind(|version| !version.is_deleted)
    }

    fn versions(&self, subject: &str) -> impl DoubleEndedIterator<Item = &ArchivedVersion> {
        self.subjects.get(subject).into_iter().flat_map(BTreeMap::values)
    }

    /// Returns false if the registry does not let the client choose ids.
    fn import(
        &self,
        registry: &RegistryClient,
        existing: &Archive,
        was_interrupted: bool,
    ) -> Result<bool> {
        for (subject, level) in self.missing_levels(existing) {
            registry.set_compatibility(Some(subject).filter(|it| !it.is_empty()), Some(level))?;
        }
        let missing = self.missing(existing);
        let mut subjects = BTreeSet::from_iter(missing.iter().map(|(subject, ..)| *subject));
        if was_interrupted {
            subjects.extend(self.subjects());
        }
        let mut modes = Vec::new();
        let mut imported = Ok(true);
        for subject in subjects {
            let switched = registry
                .own_mode(subject)
                .and_then(|mode| registry.set_mode(subject, Some(IMPORT)).map(|()| mode));
            match switched {
                Ok(mode) => modes.push((subject, mode.filter(|mode| mode != IMPORT))),
                Err(RegistryError::Rejected { status: 403..=405 | 422 | 501, .. }) => {
                    imported = Ok(false)
                }
                Err(error) => imported = Err(error),
            }
            if !matches!(imported, Ok(true)) {
                break;
            }
        }
        if matches!(imported, Ok(true)) {
            imported = import_all(registry, missing).map(|()| true);
        }
        for (subject, mode) in modes {
            registry.set_mode(subject, mode.as_deref())?;
        }
        imported
    }

    /// Registers the versions as any client would.
    fn register(&self, registry: &RegistryClient, to: &Destination<'_>) -> Result<NewIds> {
        let existing = to.existing;
        let homes: BTreeMap<_, _> =
            self.subjects().map(|subject| (subject, self.home(subject, to))).collect();
        let mut ids = Vec::new();
        let mut pending = Vec::new();
        let mut declared = Vec::new();
        for entry @ (subject, number, version) in self.entries() {
            let home = homes[subject].as_str();
            // A lookup would not find a soft-deleted version, and registering it would revive it.
            let saved = self.locate(subject, version);
            let same = existing
                .versions(home)
                .rfind(|it| existing.locate(home, it).has_same_content(saved));
            if let Some(same) = same
                && (version.is_deleted || (same.is_deleted && existing.latest(home).is_some()))
            {
                ids.push((entry, same.id));
                continue;
            }
            let level = match self.levels.get(subject) {
                _ if home != subject => Some(level::NONE),
                Some(level) if existing.versions(home).next().is_none() => {
                    compatibility_level(level).ok()
                }
                Some(_) | None => None,
            };
            let mut text = version.declared()?;
            for reference in &mut text.references {
                if let Some(home) = homes.get(relative_to(subject, &reference.subject).as_str()) {
                    reference.subject.clone_from(home);
                }
            }
            declared.push(DeclaredSchema {
                subject: home.to_owned(),
                version: Some(number),
                level,
                text: Some(text),
            });
            pending.push(entry);
        }
        let in_subject =
            |subject: &str, error| RegistryError::Schema(format!("subject '{subject}': {error}"));
        let plan = SchemaPlan::new(registry, &declared, &|_| false)?;
        if let Some((step, problem)) =
            plan.steps.iter().find_map(|it| Some((it, it.problem.as_ref()?)))
        {
            return Err(in_subject(&step.subject, problem.clone()));
        }
        plan.perform(registry)
            .map_err(|(index, error)| in_subject(&plan.steps[index].subject, error))?;

        let numbers = SchemaPlan::new(registry, &declared, &|_| false)?.versions;
        let now = Archive::fetch(registry)?;
        let mut live = BTreeSet::new();
        let mut deleted = Vec::new();
        for (entry @ (subject, _, version), number) in pending.into_iter().zip(numbers) {
            let subject = homes[subject].as_str();
            let found = number.and_then(|number| Some((number, now.get(subject, number)?)));
            let missing =
                || RegistryError::Schema(format!("subject '{subject}' has changed meanwhile"));
            let (number, registered) = found.ok_or_else(missing)?;
            ids.push((entry, registered.id));
            if !version.is_deleted || existing.get(subject, number).is_some() {
                live.insert((subject, number));
            }
            deleted.push((subject, number));
        }
        for (subject, number) in deleted.into_iter().filter(|version| !live.contains(version)) {
            soft_delete(registry, subject, number)?;
        }

        let mut new_ids = NewIds::new();
        for ((subject, _, version), id) in ids {
            if split_context(subject).0 == DEFAULT_CONTEXT && id != version.id {
                let new = new_ids.entry(version.id).or_insert(NewId { id, subjects: Vec::new() });
                new.subjects.push(subject.to_owned());
            }
        }
        Ok(new_ids)
    }

    /// Returns the versions that `existing` lacks or has soft-deleted, each after those it references.
    fn missing(&self, existing: &Archive) -> Vec<Entry<'_>> {
        let is_missing = |(subject, number, version): &Entry<'_>| {
            existing.get(subject, *number).is_none_or(|it| it.is_deleted && !version.is_deleted)
        };
        let mut missing = Vec::from_iter(self.entries().filter(is_missing));
        missing.sort_by_key(|(_, _, version)| version.id);
        missing
    }

    /// A registry that has subjects keeps its global level, and the levels of those subjects.
    fn missing_levels(&self, existing: &Archive) -> Vec<(&str, &str)> {
        let taken = BTreeSet::from_iter(existing.subjects());
        let mut levels = Vec::from_iter(
            self.levels.iter().map(|(subject, level)| (subject.as_str(), level.as_str())),
        );
        levels.retain(|(subject, level)| match (*subject, existing.levels.get(*subject)) {
            ("", current) => taken.is_empty() && current.is_none_or(|current| current != level),
            (subject, current) => current.is_none() && !taken.contains(subject),
        });
        levels
    }
}

impl ArchivedVersion {
    fn declared(&self) -> Result<DeclaredText> {
        if has_encryption_rule(&self.to_json(1)) {
            let reason =
                "has a rule that encrypts its data, which klog can restore only with its id";
            return Err(RegistryError::Schema(format!("schema {} {reason}", self.id)));
        }
        let SchemaText { schema_type, schema, references } = self.text()?;
        let pinned = |Reference { name, subject, version }| DeclaredReference {
            name,
            subject,
            pin: Pin::Version(version),
        };
        Ok(DeclaredText {
            schema_type,
            schema,
            references: references.into_iter().map(pinned).collect(),
        })
    }
}

/// An earlier import may have given a referenced schema a higher id, so each round retries the rest.
fn import_all(registry: &RegistryClient, mut pending: Vec<Entry<'_>>) -> Result<()> {
    loop {
        let mut failed = Vec::new();
        let mut last_error = None;
        for entry @ (subject, number, version) in pending.iter().copied() {
            match registry.import(subject, &version.to_json(number)) {
                Err(error @ RegistryError::Rejected { .. }) => {
                    failed.push(entry);
                    last_error = Some(error);
                }
                imported => imported?,
            }
        }
        match last_error {
            Some(_) if failed.len() < pending.len() => pending = failed,
            error => return error.map_or(Ok(()), Err),
        }
    }
}

/// A version that another one references stays.
fn soft_delete(registry: &RegistryClient, subject: &str, number: i32) -> Result<()> {
    match registry.delete(subject, Some(Version::Number(number)), false) {
        Err(RegistryError::Rejected { status: 404 | 422, .. }) => Ok(()),
        deleted => deleted.map(drop),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn archive(schema_type: &str, schema: &str) -> Archive {
        let mut archive = Archive::default();
        let value = json!({ "id": 1, "schemaType": schema_type, "schema": schema }).to_string();
        let key = RecordKey::Schema("s".to_owned(), 1).encode();
        archive.apply(key.as_bytes(), Some(value.as_bytes()));
        archive
    }

    #[test]
    fn a_respelled_schema_is_the_saved_one() {
        let avro = r#"{"type":"record","name":"R","fields":[{"name":"debit","type":"int"}]}"#;
        let sorted =
            r#"{"fields": [{"name": "debit", "type": "int"}], "name": "R", "type": "record"}"#;
        let proto = "syntax = \"proto3\"; message R { int32 debit = 1; }";
        let indented = "syntax = \"proto3\";\n\nmessage R {\n  int32 debit = 1;\n}\n";
        let json = r#"{"type":"object","required":["debit"]}"#;
        let spaced = r#"{"required": ["debit"], "type": "object"}"#;
        for (schema_type, saved, respelled) in
            [("AVRO", avro, sorted), ("PROTOBUF", proto, indented), ("JSON", json, spaced)]
        {
            let saved = archive(schema_type, saved);
            let other = respelled.replace("debit", "credit");
            for (text, home) in [(respelled, "s"), (other.as_str(), "s-restored")] {
                let existing = archive(schema_type, text);
                let to = Destination {
                    existing: &existing,
                    is_beside: false,
                    foreign_subjects: &BTreeSet::new(),
                    was_interrupted: false,
                };
                assert_eq!(saved.home("s", &to), home, "{text}");
                assert_eq!(saved.conflict(&existing).is_some(), home != "s", "{text}");
            }
        }
    }
}
