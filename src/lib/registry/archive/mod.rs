//! All schemas of a registry with their ids.

mod restore;
mod same;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::client::optional;
use super::model::split_context;
use super::plan::FETCH_THREADS;
use super::server::{RecordKey, Setting};
use super::{RegistryClient, RegistryError, SchemaText, Version, relative_to};
use crate::os::map_in_threads;
pub use restore::{Destination, NewIds};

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

/// What turns one [`Archive`] into another. An entry without a value was removed.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
pub struct ArchiveChanges {
    subjects: BTreeMap<String, BTreeMap<i32, Option<ArchivedVersion>>>,
    levels: BTreeMap<String, Option<String>>,
}

type Versions = BTreeMap<i32, ArchivedVersion>;

/// A subject, a version number and that version.
type Entry<'a> = (&'a str, i32, &'a ArchivedVersion);

impl Archive {
    /// Fetches all subjects.
    pub fn fetch(registry: &RegistryClient) -> Result<Archive> {
        let subjects = registry.subjects(true)?;
        let listed = list_versions(registry, true)?;
        let live = list_versions(registry, false)?;
        let fetched = map_in_threads(&subjects, FETCH_THREADS, &|subject| {
            // The list lacks the subjects of other contexts, and some registries have none.
            let versions = match listed.get(subject) {
                Some(versions) => {
                    let mut versions = versions.clone();
                    for (number, version) in &mut versions {
                        version.is_deleted =
                            live.get(subject).is_none_or(|live| !live.contains_key(number));
                    }
                    versions
                }
                None => fetch_versions(registry, subject)?,
            };
            // The API has no list of these.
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

    /// Returns the difference, unless there is none.
    pub fn changes_since(&self, earlier: &Archive) -> Option<ArchiveChanges> {
        let mut changes = ArchiveChanges::default();
        for (subject, number, _) in self.entries().chain(earlier.entries()) {
            let version = self.get(subject, number);
            if version != earlier.get(subject, number) {
                let versions = changes.subjects.entry(subject.to_owned()).or_default();
                versions.insert(number, version.cloned());
            }
        }
        for subject in self.levels.keys().chain(earlier.levels.keys()) {
            let level = self.levels.get(subject);
            if level != earlier.levels.get(subject) {
                changes.levels.insert(subject.clone(), level.cloned());
            }
        }
        (changes != ArchiveChanges::default()).then_some(changes)
    }

    /// Applies the result of [`Self::changes_since`] to the earlier archive.
    pub fn apply_changes(&mut self, changes: ArchiveChanges) {
        for (subject, changed) in changes.subjects {
            let versions = self.subjects.entry(subject).or_default();
            for (number, version) in changed {
                match version {
                    Some(version) => versions.insert(number, version),
                    None => versions.remove(&number),
                };
            }
        }
        for (subject, level) in changes.levels {
            match level {
                Some(level) => self.levels.insert(subject, level),
                None => self.levels.remove(&subject),
            };
        }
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

    fn contents_by_id(&self) -> BTreeMap<(&str, i32), &Map<String, Value>> {
        let by_id =
            self.entries().map(|(subject, _, it)| ((split_context(subject).0, it.id), &it.content));
        by_id.collect()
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
}

/// Returns the versions that the registry lists, by subject.
fn list_versions(registry: &RegistryClient, deleted: bool) -> Result<BTreeMap<String, Versions>> {
    let mut subjects: BTreeMap<String, Versions> = BTreeMap::new();
    let mut offset = 0;
    loop {
        let page = registry.versions_page(deleted, offset)?;
        offset += page.len();
        // A registry may limit the size of a page, or ignore the offset.
        let mut has_new = false;
        for object in &page {
            let number = object["version"].as_i64().and_then(|it| i32::try_from(it).ok());
            if let (Some(subject), Some(number), Some(version)) =
                (object["subject"].as_str(), number, ArchivedVersion::of(object))
            {
                let versions = subjects.entry(subject.to_owned()).or_default();
                has_new |= versions.insert(number, version).is_none();
            }
        }
        if !has_new {
            return Ok(subjects);
        }
    }
}

fn fetch_versions(registry: &RegistryClient, subject: &str) -> Result<Versions> {
    let live = optional(registry.versions(subject, false))?.unwrap_or_default();
    let mut versions = BTreeMap::new();
    for number in optional(registry.versions(subject, true))?.unwrap_or_default() {
        let object = optional(registry.version_json(subject, Version::Number(number), true))?;
        if let Some(version) = object.as_ref().and_then(ArchivedVersion::of) {
            let is_deleted = !live.contains(&number);
            versions.insert(number, ArchivedVersion { is_deleted, ..version });
        }
    }
    Ok(versions)
}
