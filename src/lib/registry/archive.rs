//! All schemas of a registry with their ids, and the way to give them to another registry.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::client::optional;
use super::declared::{DeclaredReference, DeclaredSchema, DeclaredText, Pin};
use super::model::{DEFAULT_CONTEXT, has_encryption_rule, split_context};
use super::plan::{FETCH_THREADS, SchemaPlan};
use super::server::{RecordKey, Setting};
use super::{
    Reference, RegistryClient, RegistryError, SchemaText, Version, compatibility_level, relative_to,
};
use crate::os::map_in_threads;
use crate::types::CollectMap as _;

const IMPORT: &str = "IMPORT";
/// The fields that make up what an id means.
const CONTENT_FIELDS: [&str; 5] = ["schemaType", "schema", "references", "metadata", "ruleSet"];

type Result<T> = std::result::Result<T, RegistryError>;

/// The schemas of a registry. Backups store it.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
pub struct Archive {
    /// The versions of each subject, including soft-deleted ones.
    subjects: BTreeMap<String, BTreeMap<i32, ArchivedVersion>>,
    /// The subjects' own compatibility levels. The empty subject has the global one.
    levels: BTreeMap<String, String>,
}

#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
struct ArchivedVersion {
    id: i32,
    is_deleted: bool,
    /// The [`CONTENT_FIELDS`] that differ from their defaults, as the API has them.
    content: Map<String, Value>,
}

/// What becomes of each id of the default context that another registry does not share.
pub type NewIds = BTreeMap<i32, NewId>;

/// An id in another registry.
#[derive(Clone, Debug, Default)]
pub struct NewId {
    /// The id there.
    pub id: i32,
    /// The subjects that had the old id.
    pub subjects: Vec<String>,
}

/// A subject, a version number and that version.
type Entry<'a> = (&'a str, i32, &'a ArchivedVersion);

impl Archive {
    /// Fetches all subjects.
    pub fn fetch(registry: &RegistryClient) -> Result<Archive> {
        let subjects = registry.subjects(true)?;
        let fetched = map_in_threads(&subjects, FETCH_THREADS, &|subject| {
            let live = optional(registry.versions(subject, false))?.unwrap_or_default();
            let mut versions = BTreeMap::new();
            for number in optional(registry.versions(subject, true))?.unwrap_or_default() {
                let object =
                    optional(registry.version_json(subject, Version::Number(number), true))?;
                if let Some(version) = object.as_ref().and_then(ArchivedVersion::of) {
                    let is_deleted = !live.contains(&number);
                    versions.insert(number, ArchivedVersion { is_deleted, ..version });
                }
            }
            Ok((versions, registry.own_compatibility(subject)?))
        })?;

        let mut archive = Archive::default();
        for (subject, (versions, level)) in subjects.into_iter().zip(fetched) {
            archive.levels.extend(level.map(|level| (subject.clone(), level)));
            archive.subjects.insert(subject, versions);
        }
        archive.levels.insert(String::new(), registry.compatibility(None)?);
        Ok(archive)
    }

    /// Applies the next record of a registry's topic. Like a registry, it skips an invalid one.
    pub fn apply(&mut self, key: &[u8], value: Option<&[u8]>) {
        let value: Value = value.and_then(|it| serde_json::from_slice(it).ok()).unwrap_or_default();
        match RecordKey::decode(key) {
            Ok(RecordKey::Schema(subject, number)) => {
                let versions = self.subjects.entry(subject).or_default();
                match ArchivedVersion::of(&value) {
                    Some(version) => versions.insert(number, version),
                    None => versions.remove(&number),
                };
            }
            Ok(RecordKey::Setting(Setting::Config, subject)) => {
                match value["compatibilityLevel"].as_str() {
                    Some(level) => self.levels.insert(subject, level.to_owned()),
                    None => self.levels.remove(&subject),
                };
            }
            Ok(RecordKey::DeleteSubject(subject)) => {
                for (number, version) in self.subjects.get_mut(&subject).into_iter().flatten() {
                    version.is_deleted |= Some(i64::from(*number)) <= value["version"].as_i64();
                }
            }
            Ok(_) | Err(_) => {}
        }
    }

    /// Replaces the contents by newer ones. A version that is gone stays as a soft-deleted one,
    /// because old records may have its id.
    pub fn update(&mut self, newer: Archive) {
        let mut older = std::mem::replace(self, newer);
        for version in older.subjects.values_mut().flat_map(BTreeMap::values_mut) {
            version.is_deleted = true;
        }
        older.levels.clear();
        self.add_missing(older);
    }

    /// Adds the versions of `other` whose ids are not in use.
    pub fn add_missing(&mut self, other: Archive) {
        let known = self.contents_by_id();
        let is_missing = |(subject, _, version): &Entry<'_>| {
            !known.contains_key(&(split_context(subject).0, version.id))
        };
        for (subject, number, version) in Vec::from_iter(other.entries().filter(is_missing)) {
            let versions = self.subjects.entry(subject.to_owned()).or_default();
            if versions.entry(number).or_insert_with(|| version.clone()).id != version.id {
                // A subject that was deleted permanently counts from 1 again.
                let version = ArchivedVersion { is_deleted: true, ..version.clone() };
                self.subjects.insert(format!("{subject}-id-{}", version.id), [(1, version)].into());
            }
        }
        for (subject, level) in other.levels {
            self.levels.entry(subject).or_insert(level);
        }
    }

    /// Returns the subjects that have a version.
    pub fn subjects(&self) -> impl Iterator<Item = &str> {
        let subjects = self.subjects.iter().filter(|(_, versions)| !versions.is_empty());
        subjects.map(|(subject, _)| subject.as_str())
    }

    /// Returns all ids.
    pub fn ids(&self) -> BTreeSet<i32> {
        self.entries().map(|(_, _, version)| version.id).collect()
    }

    /// Returns a copy without these subjects, except those that the others reference, or that are
    /// needed for one of the `used` ids.
    pub fn without(&self, subjects: &BTreeSet<String>, used: &BTreeSet<i32>) -> Archive {
        let (others, kept): (Vec<_>, Vec<_>) =
            self.entries().partition(|it| subjects.contains(it.0));
        let kept_ids = BTreeSet::from_iter(kept.iter().map(|it| it.2.id));
        let needed =
            others.iter().filter(|it| used.contains(&it.2.id) && !kept_ids.contains(&it.2.id));
        let mut pending = Vec::from_iter(kept.iter().chain(needed).map(|it| it.0.to_owned()));
        let mut archive = Archive::default();
        while let Some(subject) = pending.pop() {
            let Some(versions) = self.subjects.get(&subject) else { continue };
            if archive.subjects.contains_key(&subject) {
                continue;
            }
            let references =
                versions.values().flat_map(|it| it.text()).flat_map(|text| text.references);
            pending.extend(references.map(|reference| relative_to(&subject, &reference.subject)));
            archive.subjects.insert(subject, versions.clone());
        }
        archive.levels.clone_from(&self.levels);
        archive.levels.retain(|subject, _| {
            !subjects.contains(subject) || archive.subjects.contains_key(subject)
        });
        archive
    }

    /// Names an id or a version that means another schema in `existing`, if there is one.
    pub fn conflict(&self, existing: &Archive) -> Option<String> {
        let contents = existing.contents_by_id();
        self.entries().find_map(|(subject, number, version)| {
            let other = contents.get(&(split_context(subject).0, version.id));
            if other.is_some_and(|other| **other != version.content) {
                return Some(format!("schema id {}", version.id));
            }
            let is_taken =
                existing.get(subject, number).is_some_and(|other| other.id != version.id);
            is_taken.then(|| format!("version {number} of subject '{subject}'"))
        })
    }

    /// Returns the keys and values that add what it lacks to the topic of a registry.
    pub fn missing_records(&self, existing: &Archive) -> Vec<(String, String)> {
        let mut records = Vec::new();
        for (subject, level) in self.missing_levels(existing) {
            let key = RecordKey::Setting(Setting::Config, subject.to_owned());
            records.push((key.encode(), json!({ "compatibilityLevel": level }).to_string()));
        }
        for (subject, number, version) in self.missing(existing) {
            let mut value = version.to_json(number);
            value["subject"] = json!(subject);
            value["deleted"] = json!(version.is_deleted);
            records
                .push((RecordKey::Schema(subject.to_owned(), number).encode(), value.to_string()));
        }
        records
    }

    /// Gives a registry the versions that it lacks, with their ids if it can. `existing` is what it
    /// has. Returns the ids that differ there.
    pub fn restore(
        &self,
        registry: &RegistryClient,
        existing: &Archive,
        was_interrupted: bool,
    ) -> Result<NewIds> {
        if self.conflict(existing).is_some() || !self.import(registry, existing, was_interrupted)? {
            return self.register(registry, existing);
        }
        // A schema cannot be deleted before those that reference it.
        let mut deleted =
            Vec::from_iter(self.entries().filter(|(_, _, version)| version.is_deleted));
        deleted.sort_by_key(|(_, _, version)| -version.id);
        for (subject, number, _) in deleted {
            if existing.get(subject, number).is_none_or(|it| was_interrupted && !it.is_deleted) {
                soft_delete(registry, subject, number)?;
            }
        }
        Ok(NewIds::new())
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
        subjects.extend(self.subjects().filter(|_| was_interrupted));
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
    fn register(&self, registry: &RegistryClient, existing: &Archive) -> Result<NewIds> {
        let mut ids = Vec::new();
        let mut pending = Vec::new();
        let mut declared = Vec::new();
        for entry @ (subject, number, version) in self.entries() {
            // A lookup would not find a soft-deleted version. References may differ in their numbers.
            let mut others = existing.subjects.get(subject).into_iter().flat_map(BTreeMap::values);
            if version.is_deleted
                && let Some(same) = others.find(|it| it.content == version.content)
            {
                ids.push((entry, same.id));
                continue;
            }
            let is_new = existing.subjects.get(subject).is_none_or(BTreeMap::is_empty);
            let level = self.levels.get(subject).filter(|_| is_new);
            declared.push(DeclaredSchema {
                subject: subject.to_owned(),
                version: Some(number),
                level: level.and_then(|level| compatibility_level(level).ok()),
                text: Some(version.declared()?),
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

    fn contents_by_id(&self) -> BTreeMap<(&str, i32), &Map<String, Value>> {
        let by_id =
            self.entries().map(|(subject, _, it)| ((split_context(subject).0, it.id), &it.content));
        by_id.collect_map()
    }

    fn entries(&self) -> impl Iterator<Item = Entry<'_>> {
        self.subjects.iter().flat_map(|(subject, versions)| {
            versions.iter().map(move |(number, version)| (subject.as_str(), *number, version))
        })
    }

    fn get(&self, subject: &str, number: i32) -> Option<&ArchivedVersion> {
        self.subjects.get(subject)?.get(&number)
    }
}

impl ArchivedVersion {
    /// Reads a response of the API, or a value of a registry's topic.
    fn of(object: &Value) -> Option<ArchivedVersion> {
        let mut content = object.as_object()?.clone();
        content.retain(|field, value| {
            let is_default = value.is_null()
                || *value == json!([])
                || (field == "schemaType" && value == "AVRO");
            CONTENT_FIELDS.contains(&field.as_str()) && !is_default
        });
        let id = i32::try_from(object["id"].as_i64()?).ok()?;
        Some(ArchivedVersion { id, is_deleted: object["deleted"] == true, content })
    }

    fn to_json(&self, number: i32) -> Value {
        let mut object = Value::Object(self.content.clone());
        object["id"] = json!(self.id);
        object["version"] = json!(number);
        object
    }

    fn text(&self) -> Result<SchemaText> {
        SchemaText::from_json(&Value::Object(self.content.clone())).map_err(RegistryError::Schema)
    }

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
