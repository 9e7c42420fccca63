//! Compares declared schemas with a registry, and lists the steps that register the missing ones.
//!
//! The planner keeps each subject as it will be after the steps so far. It can therefore check a
//! version against others that are not registered yet.

use std::collections::{BTreeMap, BTreeSet};

use super::client::optional;
use super::declared::{DeclaredReference, DeclaredSchema, Pin};
use super::model::DEFAULT_CONTEXT;
use super::serdes::ensure_registered;
use super::{
    Reference, RegistryClient, RegistryError, SchemaText, Version, level, references, relative_to,
};
use crate::os::map_in_threads;
use crate::schema::{CompatibilityPolicy, Schema};

/// The number of subjects that are fetched at the same time.
pub(super) const FETCH_THREADS: usize = 8;
const REFERENCE_DEPTH_MAX: usize = 100;

type Result<T> = std::result::Result<T, RegistryError>;

/// What a registry has for one subject.
#[derive(Clone, Debug)]
pub struct History {
    /// The versions that are not deleted, in order.
    pub versions: Vec<(i32, SchemaText)>,
    /// The subject's own compatibility level.
    pub level: Option<String>,
    /// Whether a version has a rule that encrypts fields.
    pub encrypts: bool,
}

/// A change of one subject.
#[derive(Debug)]
#[allow(missing_docs)]
pub enum SchemaChange {
    /// Sets or deletes the subject's own compatibility level.
    Level { from: Option<String>, to: Option<String> },
    /// Adds a version after `latest`.
    Register { latest: Option<i32>, version: i32, text: SchemaText },
}

/// One step of a [`SchemaPlan`].
#[derive(Debug)]
pub struct SchemaStep {
    /// The subject.
    pub subject: String,
    /// The change.
    pub change: SchemaChange,
    /// Why the registry would reject the change.
    pub problem: Option<RegistryError>,
}

/// The steps that give a registry the declared schemas, each after those that it needs.
#[derive(Debug)]
pub struct SchemaPlan {
    /// The steps.
    pub steps: Vec<SchemaStep>,
    /// The subjects that are declared or referenced.
    pub used: BTreeSet<String>,
    /// The version that each entry has or will get.
    pub versions: Vec<Option<i32>>,
    /// The latest version of each used subject after the steps.
    pub latest: BTreeMap<String, i32>,
}

/// Fetches the compatibility level that applies to each subject, which may be inherited.
pub fn levels_in_effect(registry: &RegistryClient, subjects: &[&str]) -> Result<Vec<String>> {
    map_in_threads(subjects, FETCH_THREADS, &|subject| registry.compatibility(Some(subject)))
}

/// Fetches the history of each subject. One that does not exist has no versions.
pub fn histories(registry: &RegistryClient, subjects: &[&str]) -> Result<Vec<History>> {
    map_in_threads(subjects, FETCH_THREADS, &|subject| history(registry, subject))
}

fn history(registry: &RegistryClient, subject: &str) -> Result<History> {
    let level = registry.own_compatibility(subject)?;
    let mut history = History { versions: Vec::new(), level, encrypts: false };
    for number in optional(registry.versions(subject, false))?.unwrap_or_default() {
        let version = registry.version(subject, Version::Number(number))?;
        history.encrypts |= version.encrypts;
        history.versions.push((number, version.text));
    }
    Ok(history)
}

impl SchemaPlan {
    /// Changes nothing. A subject that `is_pruned` loses a level that no entry declares.
    pub fn new(
        registry: &RegistryClient,
        entries: &[DeclaredSchema],
        is_pruned: &dyn Fn(&str) -> bool,
    ) -> Result<SchemaPlan> {
        let mut declared: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        for (index, entry) in entries.iter().enumerate() {
            declared.entry(&entry.subject).or_default().push(index);
        }
        let names: Vec<&str> = declared.keys().copied().collect();
        let subjects = names.iter().zip(histories(registry, &names)?);
        let mut planner = Planner {
            registry,
            entries,
            declared: &declared,
            subjects: subjects
                .map(|(name, stored)| ((*name).to_owned(), Subject::new(stored)))
                .collect(),
            versions: vec![None; entries.len()],
            global_level: None,
            steps: Vec::new(),
        };
        for index in 0..entries.len() {
            planner.plan_through(index, 0)?;
        }
        for name in names {
            let subject = planner.subject(name)?;
            let kept = if is_pruned(name) { None } else { subject.stored_level.clone() };
            let level = subject.declared_level.map(str::to_owned).or(kept);
            planner.set_level(name, level)?;
        }
        let Planner { steps, subjects, versions, .. } = planner;
        let latest = subjects.iter().filter_map(|(name, it)| Some((name.clone(), it.latest()?)));
        let latest = latest.collect();
        Ok(SchemaPlan { steps, used: subjects.into_keys().collect(), versions, latest })
    }

    /// Performs the steps in order. Stops at the first that fails, and returns its index.
    pub fn perform(
        &self,
        registry: &RegistryClient,
    ) -> std::result::Result<(), (usize, RegistryError)> {
        // Another client may have taken the planned number of a version.
        let mut assigned: BTreeMap<(String, i32), i32> = BTreeMap::new();
        for (index, SchemaStep { subject, change, .. }) in self.steps.iter().enumerate() {
            let result = match change {
                SchemaChange::Level { to, .. } => {
                    registry.set_compatibility(Some(subject), to.as_deref())
                }
                SchemaChange::Register { version, text, .. } => {
                    let mut text = text.clone();
                    for reference in &mut text.references {
                        let planned = (relative_to(subject, &reference.subject), reference.version);
                        reference.version =
                            assigned.get(&planned).copied().unwrap_or(reference.version);
                    }
                    ensure_registered(registry, subject, &text, false).map(|(registered, _)| {
                        assigned.insert((subject.clone(), *version), registered.version);
                    })
                }
            };
            result.map_err(|error| (index, error))?;
        }
        Ok(())
    }
}

/// A subject as it will be after the steps so far.
struct Subject {
    /// The registry's versions, and then the planned ones.
    versions: Vec<(i32, SchemaText)>,
    stored_count: usize,
    level: Option<String>,
    stored_level: Option<String>,
    declared_level: Option<&'static str>,
    /// How many of the subject's entries are planned.
    planned_count: usize,
    /// Whether the references of its next entry are being planned.
    is_waiting: bool,
}

impl Subject {
    fn new(History { versions, level, .. }: History) -> Subject {
        Subject {
            stored_count: versions.len(),
            versions,
            stored_level: level.clone(),
            level,
            declared_level: None,
            planned_count: 0,
            is_waiting: false,
        }
    }

    fn latest(&self) -> Option<i32> {
        self.versions.last().map(|(version, _)| *version)
    }

    fn is_planned(&self, version: i32) -> bool {
        self.versions[self.stored_count..].iter().any(|(planned, _)| *planned == version)
    }
}

struct Planner<'a> {
    registry: &'a RegistryClient,
    entries: &'a [DeclaredSchema],
    /// The indexes of each subject's entries.
    declared: &'a BTreeMap<&'a str, Vec<usize>>,
    subjects: BTreeMap<String, Subject>,
    /// The version that each planned entry has in this registry.
    versions: Vec<Option<i32>>,
    global_level: Option<String>,
    steps: Vec<SchemaStep>,
}

impl Planner<'_> {
    fn subject(&mut self, name: &str) -> Result<&mut Subject> {
        if !self.subjects.contains_key(name) {
            self.subjects.insert(name.to_owned(), Subject::new(history(self.registry, name)?));
        }
        Ok(self.subjects.get_mut(name).expect("it was inserted"))
    }

    /// Plans the entry at `index`, after the earlier entries of its subject.
    fn plan_through(&mut self, index: usize, depth: usize) -> Result<()> {
        let name = self.entries[index].subject.as_str();
        let indexes = &self.declared[name];
        while let Some(&next) =
            indexes.get(self.subject(name)?.planned_count).filter(|next| **next <= index)
        {
            if std::mem::replace(&mut self.subject(name)?.is_waiting, true)
                || depth > REFERENCE_DEPTH_MAX
            {
                return Err(RegistryError::Schema(format!(
                    "the references of subject '{name}' form a cycle, or are more than {REFERENCE_DEPTH_MAX} levels deep"
                )));
            }
            self.versions[next] = self.plan_entry(next, depth)?;
            let subject = self.subject(name)?;
            subject.is_waiting = false;
            subject.planned_count += 1;
        }
        Ok(())
    }

    /// Returns the version that the entry has or will get.
    fn plan_entry(&mut self, index: usize, depth: usize) -> Result<Option<i32>> {
        let entry = &self.entries[index];
        let name = entry.subject.as_str();
        let subject = self.subject(name)?;
        subject.declared_level = entry.level.or(subject.declared_level);
        let Some(declared) = &entry.text else { return Ok(None) };

        let mut text = SchemaText {
            schema_type: declared.schema_type,
            schema: declared.schema.clone(),
            references: Vec::new(),
        };
        let mut is_known_to_registry = true;
        for DeclaredReference { name: reference, subject, pin } in &declared.references {
            let target = relative_to(name, subject);
            let version = self.resolve(index, &target, *pin, depth)?;
            is_known_to_registry &= !self.subject(&target)?.is_planned(version);
            text.references.push(Reference {
                name: reference.clone(),
                subject: subject.clone(),
                version,
            });
        }

        let registry = self.registry;
        let subject = self.subject(name)?;
        if let Some((version, _)) = subject.versions.iter().find(|(_, other)| *other == text) {
            return Ok(Some(*version));
        }
        // The registry decides which spellings are the same schema. The check below reports an
        // invalid one.
        if subject.stored_count > 0 && is_known_to_registry {
            match registry.lookup(name, &text, false) {
                Ok(Some(found)) if found.subject == name => return Ok(Some(found.version)),
                Ok(_) | Err(RegistryError::Rejected { status: 422, .. }) => {}
                Err(error) => return Err(error),
            }
        }
        self.register(entry, text, is_known_to_registry).map(Some)
    }

    /// Returns the version of `target` that the entry at `index` refers to.
    fn resolve(&mut self, index: usize, target: &str, pin: Pin, depth: usize) -> Result<i32> {
        let entries = self.entries;
        let candidates = self.declared.get(target).into_iter().flatten().copied();
        let mut candidates = candidates.filter(|other| entries[*other].text.is_some());
        let declared = match pin {
            Pin::Entry(entry) => Some(entry),
            Pin::Version(version) => {
                candidates.find(|other| entries[*other].version == Some(version))
            }
            Pin::Latest => {
                candidates.clone().rfind(|other| *other < index).or(candidates.next_back())
            }
        };
        if let Some(declared) = declared {
            self.plan_through(declared, depth + 1)?;
        }
        let found = match (declared, pin) {
            (Some(declared), _) => self.versions[declared],
            (None, Pin::Version(version)) => {
                self.subject(target)?.versions.iter().map(|(it, _)| *it).find(|it| *it == version)
            }
            (None, Pin::Latest | Pin::Entry(_)) => self.subject(target)?.latest(),
        };
        found.ok_or_else(|| {
            let version = if let Pin::Version(version) = pin { format!(":{version}") } else { String::new() };
            RegistryError::Schema(format!(
                "subject '{}' references '{target}{version}', which is neither declared nor registered",
                entries[index].subject
            ))
        })
    }

    /// Plans a new version, and returns its number.
    fn register(
        &mut self,
        entry: &DeclaredSchema,
        text: SchemaText,
        is_known_to_registry: bool,
    ) -> Result<i32> {
        let name = entry.subject.as_str();
        let registry = self.registry;
        let subject = self.subject(name)?;
        let mut own_level =
            subject.declared_level.map(str::to_owned).or(subject.stored_level.clone());
        let is_new = subject.stored_count == 0;
        let is_unchanged = subject.versions.len() == subject.stored_count;
        let latest = subject.latest();
        // A deleted version keeps its number.
        let last = if is_unchanged {
            optional(registry.versions(name, true))?.and_then(|all| all.last().copied())
        } else {
            latest
        };
        let version = last.unwrap_or(0).saturating_add(1);

        let reasons = if is_known_to_registry
            && is_unchanged
            && (is_new || own_level == subject.stored_level)
        {
            optional(registry.check(name, None, &text)).map(Option::unwrap_or_default)
        } else {
            self.check(name, &text, own_level.as_deref())
        };
        let problem = match reasons {
            Ok(reasons) if reasons.is_empty() => None,
            // Numbered versions are the history of another registry, whose level may have changed.
            Ok(_) if is_new && !is_unchanged && entry.version.is_some() => {
                own_level = Some(level::NONE.to_owned());
                None
            }
            Ok(reasons) => Some(RegistryError::Rejected {
                status: 409,
                code: 409,
                message: reasons.join("; "),
            }),
            Err(
                error @ (RegistryError::Schema(_) | RegistryError::Rejected { status: 422, .. }),
            ) => Some(error),
            Err(error) => return Err(error),
        };

        self.set_level(name, own_level)?;
        self.subject(name)?.versions.push((version, text.clone()));
        let change = SchemaChange::Register { latest, version, text };
        self.steps.push(SchemaStep { subject: name.to_owned(), change, problem });
        Ok(version)
    }

    /// Checks `text` here, because the registry lacks some of what it will be checked against.
    fn check(
        &mut self,
        name: &str,
        text: &SchemaText,
        own_level: Option<&str>,
    ) -> Result<Vec<String>> {
        if own_level.is_none() && self.global_level.is_none() {
            self.global_level = Some(self.registry.compatibility(None)?);
        }
        let level = own_level.or(self.global_level.as_deref()).unwrap_or(level::NONE);
        let new = self.parse(name, text)?;
        let mut reasons = Vec::new();
        for (version, old) in
            self.subjects[name].versions.iter().rev().take(level::checked_count(level))
        {
            let old = self.parse(name, old)?;
            reasons.extend(level::conflicts(
                level,
                CompatibilityPolicy::Strict,
                &new,
                &old,
                *version,
            ));
        }
        Ok(reasons)
    }

    fn parse(&self, name: &str, text: &SchemaText) -> Result<Schema> {
        references::parse(&text.clone().relative_to(name), DEFAULT_CONTEXT, &|subject, version| {
            let mut known = self.subjects.get(subject).into_iter().flat_map(|it| &it.versions);
            match known.find(|(number, _)| *number == version) {
                Some((_, text)) => Ok(text.clone()),
                None => {
                    Ok(self.registry.find_version(subject, Version::Number(version), true)?.text)
                }
            }
        })
    }

    fn set_level(&mut self, name: &str, to: Option<String>) -> Result<()> {
        let from = std::mem::replace(&mut self.subject(name)?.level, to.clone());
        if from != to {
            let change = SchemaChange::Level { from, to };
            self.steps.push(SchemaStep { subject: name.to_owned(), change, problem: None });
        }
        Ok(())
    }
}
