//! The registry's contents, as a function of the committed records. Applying a record never parses
//! its schema.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde_json::Value;

use super::error::{ApiResult, Code};
use super::record::{Key, Setting, StoredVersion};
use crate::registry::model::{DEFAULT_CONTEXT, Guid, Version, integer, qualify, split_context};

/// Numbers the schema records in log order.
type Sequence = u64;

#[derive(Debug, Default)]
pub struct State {
    versions: BTreeMap<Sequence, StoredVersion>,
    by_subject: BTreeMap<(String, i32), Sequence>,
    by_id: BTreeSet<(i32, Sequence)>,
    by_guid: BTreeSet<(Guid, Sequence)>,
    settings: BTreeMap<(Setting, String), Value>,
    /// The highest id of each context, including hard-deleted schemas.
    last_ids: BTreeMap<String, i32>,
    /// Keys that other software has spelled differently. Compaction would keep their records under
    /// a newer one of ours.
    other_spellings: BTreeMap<Key, BTreeSet<Vec<u8>>>,
    /// The path of the `IdFile`, on a local cluster.
    pub id_file: Option<PathBuf>,
    /// The compatibility level if none is stored. `None` means `BACKWARD`.
    pub default_level: Option<&'static str>,
}

impl State {
    /// Applies a committed record. An error says why it was skipped.
    pub fn apply(
        &mut self,
        raw_key: &[u8],
        value: Option<&[u8]>,
        fingerprint: Option<&[u8]>,
    ) -> Result<(), String> {
        let key = Key::decode(raw_key)?;
        if key == Key::Noop {
            return Ok(());
        }

        if key.encode().as_bytes() != raw_key {
            let spellings = self.other_spellings.entry(key.clone()).or_default();
            if value.is_some() {
                spellings.insert(raw_key.to_vec());
            } else {
                spellings.remove(raw_key);
            }
        }

        let value = value
            .filter(|bytes| !bytes.is_empty())
            .map(|bytes| serde_json::from_slice(bytes).map(Value::Object))
            .transpose()
            .map_err(|error| format!("the value is not a JSON object: {error}"))?;
        match (key, value) {
            (Key::Schema(subject, version), Some(value)) => {
                // The id stays reserved even if the schema is of an unknown type.
                self.reserve_id(split_context(&subject).0, integer(&value, "id")?);
                self.insert(StoredVersion {
                    subject,
                    version,
                    ..StoredVersion::decode(&value, fingerprint)?
                });
            }
            (Key::Schema(subject, version), None) => self.remove(&(subject, version)),
            (Key::Setting(setting, scope), Some(value)) => {
                self.settings.insert((setting, scope), value);
            }
            (Key::Setting(setting, scope), None) => {
                self.settings.remove(&(setting, scope));
            }
            (Key::DeleteSubject(subject), Some(value)) => {
                for (_, sequence) in self
                    .by_subject
                    .range((subject.clone(), i32::MIN)..=(subject, integer(&value, "version")?))
                {
                    self.versions.entry(*sequence).and_modify(|stored| stored.deleted = true);
                }
            }
            (Key::ClearSubject(scope), Some(_)) => {
                let cleared = self.in_scope(&scope).filter(|stored| stored.deleted);
                let cleared: Vec<_> =
                    cleared.map(|stored| (stored.subject.clone(), stored.version)).collect();
                for key in &cleared {
                    self.remove(key);
                }
            }
            (Key::LastId(context), Some(value)) => {
                self.reserve_id(&context, integer(&value, "id")?)
            }
            (Key::DeleteSubject(_) | Key::ClearSubject(_) | Key::LastId(_), None)
            | (Key::Noop, _) => (),
        }
        Ok(())
    }

    /// All versions in log order, including soft-deleted ones.
    pub fn all(&self) -> impl Iterator<Item = &StoredVersion> {
        self.versions.values()
    }

    /// Like [`State::all`], ordered by subject and version.
    pub fn sorted(&self) -> impl Iterator<Item = &StoredVersion> {
        self.by_subject.values().map(|sequence| &self.versions[sequence])
    }

    /// The versions of a subject, or of a whole context if `scope` names no subject.
    pub fn in_scope<'a>(&'a self, scope: &'a str) -> impl Iterator<Item = &'a StoredVersion> {
        self.all().filter(move |stored| {
            stored.subject == scope || (stored.context(), "") == split_context(scope)
        })
    }

    /// A subject's versions in ascending order. `deleted` includes soft-deleted ones.
    pub fn versions(&self, subject: &str, deleted: bool) -> Vec<&StoredVersion> {
        let range =
            self.by_subject.range((subject.to_owned(), i32::MIN)..=(subject.to_owned(), i32::MAX));
        range
            .map(|(_, sequence)| &self.versions[sequence])
            .filter(|stored| deleted || !stored.deleted)
            .collect()
    }

    /// Like [`State::versions`], but fails if there are none.
    pub fn subject(&self, subject: &str, deleted: bool) -> ApiResult<Vec<&StoredVersion>> {
        let versions = self.versions(subject, deleted);
        if versions.is_empty() {
            Err(Code::SubjectNotFound.with(format!("Subject '{subject}' not found")))
        } else {
            Ok(versions)
        }
    }

    pub fn version(
        &self,
        subject: &str,
        version: Version,
        deleted: bool,
    ) -> ApiResult<&StoredVersion> {
        let found = self
            .subject(subject, deleted)?
            .into_iter()
            .rfind(|stored| [Version::Latest, Version::Number(stored.version)].contains(&version));
        found.ok_or_else(|| {
            Code::VersionNotFound
                .with(format!("Version {version} not found in subject '{subject}'"))
        })
    }

    /// Runs `find` on `subject`. If the default context has no such subject, also tries that name
    /// in each other context.
    pub fn search_contexts<T>(
        &self,
        subject: &str,
        find: &dyn Fn(&str) -> ApiResult<T>,
    ) -> ApiResult<T> {
        let error = match find(subject) {
            Ok(found) => return Ok(found),
            Err(error) => error,
        };
        let is_absent =
            split_context(subject).0 == DEFAULT_CONTEXT && self.versions(subject, true).is_empty();
        if is_absent {
            for context in self.last_ids.keys() {
                if let Ok(found) = find(&qualify(context, subject)) {
                    return Ok(found);
                }
            }
        }
        Err(error)
    }

    /// The versions that have this id in any context, oldest record first.
    pub fn with_id(&self, id: i32) -> impl Iterator<Item = &StoredVersion> {
        self.by_id
            .range((id, 0)..=(id, Sequence::MAX))
            .map(|(_, sequence)| &self.versions[sequence])
    }

    pub fn with_guid(&self, guid: Guid) -> impl Iterator<Item = &StoredVersion> {
        self.by_guid
            .range((guid, 0)..=(guid, Sequence::MAX))
            .map(|(_, sequence)| &self.versions[sequence])
    }

    /// The versions that reference `target`. `deleted` includes soft-deleted ones.
    pub fn referrers<'a>(
        &'a self,
        target: &'a StoredVersion,
        deleted: bool,
    ) -> impl Iterator<Item = &'a StoredVersion> {
        self.all().filter(move |stored| deleted || !stored.deleted).filter(|stored| {
            let mut references = stored.definition.text.references.iter();
            references.any(|reference| {
                reference.version == target.version
                    && qualify(stored.context(), &reference.subject) == target.subject
            })
        })
    }

    pub fn last_id(&self, context: &str) -> i32 {
        self.last_ids.get(context).copied().unwrap_or(0)
    }

    /// The config or mode that is set on exactly this scope.
    pub fn setting(&self, setting: Setting, scope: &str) -> Option<&Value> {
        self.settings.get(&(setting, scope.to_owned()))
    }

    /// The scopes that have a config, with that config.
    pub fn configs(&self) -> impl Iterator<Item = (&str, &Value)> {
        self.settings
            .iter()
            .filter(|((setting, _), _)| *setting == Setting::Config)
            .map(|((_, scope), config)| (scope.as_str(), config))
    }

    /// The subject that `subject` is an alias of.
    pub fn alias_target(&self, subject: &str) -> Option<String> {
        let (context, name) = split_context(subject);
        let target = self.setting(Setting::Config, subject)?["alias"].as_str()?;
        (!name.is_empty() && !target.is_empty()).then(|| qualify(context, target))
    }

    pub fn other_spellings(&self, key: &Key) -> impl Iterator<Item = &Vec<u8>> {
        self.other_spellings.get(key).into_iter().flatten()
    }

    fn reserve_id(&mut self, context: &str, id: i32) {
        self.last_ids.insert(context.to_owned(), id.max(self.last_id(context)));
    }

    fn insert(&mut self, stored: StoredVersion) {
        let key = (stored.subject.clone(), stored.version);
        self.remove(&key);
        let sequence = self.versions.last_key_value().map_or(0, |(last, _)| last + 1);
        self.by_subject.insert(key, sequence);
        self.by_id.insert((stored.id, sequence));
        self.by_guid.extend(
            stored.other_guid.into_iter().chain([stored.guid]).map(|guid| (guid, sequence)),
        );
        self.versions.insert(sequence, stored);
    }

    fn remove(&mut self, key: &(String, i32)) {
        let Some(sequence) = self.by_subject.remove(key) else { return };
        let Some(stored) = self.versions.remove(&sequence) else { return };
        self.by_id.remove(&(stored.id, sequence));
        for guid in stored.other_guid.into_iter().chain([stored.guid]) {
            self.by_guid.remove(&(guid, sequence));
        }
    }
}
