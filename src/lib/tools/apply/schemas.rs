//! Compares the subjects of a schema registry with their declarations.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::error::{ApplyError, Cause, failure};
use super::plan::{Change, Failures, Plan, Stage, State};
use super::selection::Selection;
use crate::records::text::{count_of, list_of};
use crate::registry::declared::{DeclaredReference, DeclaredSchema, DeclaredText, Pin};
use crate::registry::plan::{
    History, SchemaChange, SchemaPlan, SchemaStep, histories, levels_in_effect,
};
use crate::registry::selectors::{SCHEMA_TYPES, parse_reference};
use crate::registry::serdes::SchemaFile;
use crate::registry::{
    Reference, RegistryClient, RegistryError, Version, compatibility_level, relative_to,
};
use crate::resources::entries::SchemaEntry;
use crate::schema::SchemaType;
use crate::tools::Reporter;

/// The compatibility level of a registry that sets none.
const DEFAULT_LEVEL: &str = "BACKWARD";

/// Returns each version of the selected subjects, and of those that they reference. An inherited
/// level is written like the subject's own, unless it is the default.
pub fn export(
    registry: &RegistryClient,
    selection: &Selection,
) -> Result<Vec<SchemaEntry>, ApplyError> {
    let mut selected = registry.subjects(false)?;
    selected.retain(|subject| selection.has(subject));
    let subjects = with_references(registry, selected)?;

    // Without its rule, producers would store the fields in clear text.
    if let Some((subject, _)) = subjects.iter().find(|(_, history)| history.encrypts) {
        let message = format!(
            "subject '{subject}' has a rule that encrypts its data, which klog cannot export"
        );
        let error = ApplyError::new(Cause::Impossible, message);
        return Err(error.hint("select the other subjects with a pattern"));
    }
    let in_effect =
        levels_in_effect(registry, &Vec::from_iter(subjects.keys().map(String::as_str)))?;

    let mut entries = Vec::new();
    for ((subject, History { versions, level, .. }), in_effect) in
        subjects.into_iter().zip(in_effect)
    {
        let level = level.or((in_effect != DEFAULT_LEVEL).then_some(in_effect));
        let latest = versions.last().map(|(version, _)| *version);
        for (version, text) in versions {
            let name = SCHEMA_TYPES.iter().find(|(_, known)| *known == text.schema_type);
            let reference = |it: &Reference| format!("{}={}:{}", it.name, it.subject, it.version);
            entries.push(SchemaEntry {
                subject: subject.clone(),
                version: Some(version),
                compatibility: if Some(version) == latest { level.clone() } else { None },
                r#type: name.map(|(name, _)| (*name).to_owned()),
                reference: text.references.iter().map(reference).collect(),
                file: None,
                schema: Some(text.schema),
            });
        }
    }
    Ok(entries)
}

/// Fetches these subjects, and those that they reference directly or indirectly.
fn with_references(
    registry: &RegistryClient,
    mut pending: Vec<String>,
) -> Result<BTreeMap<String, History>, RegistryError> {
    let mut subjects = BTreeMap::new();
    while !pending.is_empty() {
        let fetched = histories(registry, &Vec::from_iter(pending.iter().map(String::as_str)))?;
        let mut referenced = BTreeSet::new();
        for (subject, history) in pending.into_iter().zip(fetched) {
            let references = history.versions.iter().flat_map(|(_, text)| &text.references);
            referenced.extend(references.map(|it| relative_to(&subject, &it.subject)));
            subjects.insert(subject, history);
        }
        pending =
            referenced.into_iter().filter(|subject| !subjects.contains_key(subject)).collect();
    }
    Ok(subjects)
}

/// Reads the files of the entries. Each import becomes an entry of its own. Relative paths start
/// from `working_dir`, which is empty for the current directory.
pub fn load_schemas(
    entries: &[(SchemaEntry, PathBuf)],
    working_dir: &Path,
) -> Result<Vec<DeclaredSchema>, ApplyError> {
    let mut declared = Vec::new();
    for (entry, directory) in entries {
        let subject = &entry.subject;
        let schema = load_entry(entry, directory, working_dir, &mut declared)
            .map_err(|error| cannot_register(subject, error))?;
        declared.push(schema);
    }
    Ok(declared)
}

fn load_entry(
    entry: &SchemaEntry,
    directory: &Path,
    working_dir: &Path,
    imports: &mut Vec<DeclaredSchema>,
) -> Result<DeclaredSchema, ApplyError> {
    let level = entry
        .compatibility
        .as_deref()
        .map(compatibility_level)
        .transpose()
        .map_err(ApplyError::invalid)?;
    let schema_type = entry.r#type.as_deref().map(|name| {
        let known = SCHEMA_TYPES
            .iter()
            .find(|(known, _)| known.eq_ignore_ascii_case(name))
            .map(|(_, it)| *it);
        known.ok_or_else(|| {
            ApplyError::invalid(format!(
                "invalid type '{name}': expected avro, protobuf or json-schema"
            ))
        })
    });
    let schema_type = schema_type.transpose()?;
    let mut references = Vec::new();
    for text in &entry.reference {
        let (name, (subject, version)) = parse_reference(text).map_err(ApplyError::invalid)?;
        let pin = if let Some(Version::Number(number)) = version {
            Pin::Version(number)
        } else {
            Pin::Latest
        };
        references.push(DeclaredReference { name, subject, pin });
    }

    let text = match (&entry.file, &entry.schema) {
        (Some(file), _) => {
            // Loading needs only the names of the references.
            let named = |it: &DeclaredReference| Reference {
                name: it.name.clone(),
                subject: it.subject.clone(),
                version: -1,
            };
            let provided: Vec<Reference> = references.iter().map(named).collect();
            let file = SchemaFile::load_in(
                working_dir,
                &directory.join(file),
                schema_type,
                &provided,
                &[],
            )?;
            Some(file.declare(&entry.subject, references, imports))
        }
        (None, Some(schema)) => Some(DeclaredText {
            schema_type: schema_type.unwrap_or(SchemaType::Avro),
            schema: schema.clone(),
            references,
        }),
        (None, None) => None,
    };
    Ok(DeclaredSchema { subject: entry.subject.clone(), version: entry.version, level, text })
}

/// Adds the differences to `plan`. An undeclared subject that is `pruned` is soft-deleted.
pub fn plan<'a>(
    plan: &mut Plan<'a>,
    registry: &'a RegistryClient,
    declared: &[DeclaredSchema],
    pruned: Option<&Selection>,
) -> Result<(), ApplyError> {
    let is_pruned = |subject: &str| pruned.is_some_and(|selection| selection.has(subject));
    let schemas = SchemaPlan::new(registry, declared, &is_pruned)?;
    let all = if pruned.is_some() { registry.subjects(false)? } else { Vec::new() };
    let (mut deleted, kept): (Vec<_>, Vec<_>) =
        all.into_iter().partition(|subject| is_pruned(subject) && !schemas.used.contains(subject));
    if !deleted.is_empty() {
        let needed = with_references(registry, kept)?;
        let spared = Vec::from_iter(deleted.extract_if(.., |subject| needed.contains_key(subject)));
        if !spared.is_empty() {
            plan.connection
                .reporter()
                .info(&format!("--prune keeps the referenced subjects {}", list_of(spared)));
        }
    }

    note_inherited_levels(registry, declared, &schemas.steps, plan.connection.reporter());
    let mut changes = changes_of(registry, &schemas.steps)?;
    changes.extend(undeclared_versions(declared, &schemas));
    plan.add(Stage::Schemas, changes, move |dry_run| {
        let Some((index, error)) = (!dry_run).then(|| schemas.perform(registry).err()).flatten()
        else {
            return Failures::new();
        };
        let skipped = |(index, step): (usize, &SchemaStep)| {
            let message = format!(
                "subject '{}' was not changed because an earlier step failed",
                step.subject
            );
            (index, ApplyError::new(Cause::Skipped, message))
        };
        let mut failures: Failures =
            schemas.steps.iter().enumerate().skip(index).map(skipped).collect();
        failures.insert(index, cannot_register(&schemas.steps[index].subject, error));
        failures
    });

    if !deleted.is_empty() {
        plan.questions.push(format!("Soft-delete the subjects {}?", list_of(&deleted)));
    }
    let changes =
        deleted.iter().map(|subject| Change::new(subject, "delete", None, None)).collect();
    plan.add(Stage::DeleteSubjects, changes, move |dry_run| {
        if dry_run { Failures::new() } else { delete(registry, &deleted) }
    });
    Ok(())
}

/// Reports each level other than the default that new subjects get without declaring it.
fn note_inherited_levels(
    registry: &RegistryClient,
    declared: &[DeclaredSchema],
    steps: &[SchemaStep],
    reporter: &dyn Reporter,
) {
    let with_level = declared.iter().filter(|entry| entry.level.is_some());
    let with_level: BTreeSet<&str> = with_level.map(|entry| entry.subject.as_str()).collect();
    let subjects: Vec<&str> = steps
        .iter()
        .filter(|step| matches!(step.change, SchemaChange::Register { latest: None, .. }))
        .map(|step| step.subject.as_str())
        .filter(|subject| !with_level.contains(subject))
        .collect();
    // A user who may register need not be allowed to read the levels.
    let levels = levels_in_effect(registry, &subjects).unwrap_or_default();
    let mut inheriting: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (subject, level) in subjects.into_iter().zip(levels) {
        if level != DEFAULT_LEVEL {
            inheriting.entry(level).or_default().push(subject);
        }
    }
    for (level, subjects) in inheriting {
        reporter.info(&format!(
            "the registry's compatibility level {level} applies to {}, such as '{}'",
            count_of(subjects.len() as u64, "new subject"),
            subjects[0]
        ));
    }
}

/// Returns the row of each step.
fn changes_of(
    registry: &RegistryClient,
    steps: &[SchemaStep],
) -> Result<Vec<Change>, RegistryError> {
    let mut changes: Vec<Change> = steps.iter().map(change).collect();
    let mut inheriting = Vec::new();
    let mut subjects = Vec::new();
    for (row, step) in changes.iter_mut().zip(steps) {
        if matches!(step.change, SchemaChange::Level { from: None, .. }) {
            inheriting.push(row);
            subjects.push(step.subject.as_str());
        }
    }
    for (row, level) in inheriting.into_iter().zip(levels_in_effect(registry, &subjects)?) {
        row.is_in_effect = row.to == Some(level);
    }
    Ok(changes)
}

/// Returns a row for each subject whose latest version, which producers use, is not declared.
/// Earlier versions are history that a file need not have.
fn undeclared_versions(declared: &[DeclaredSchema], schemas: &SchemaPlan) -> Vec<Change> {
    // An import names one version of a subject that others may own.
    let texts = declared.iter().filter_map(|entry| entry.text.as_ref());
    let imports: BTreeSet<usize> = texts
        .flat_map(|text| &text.references)
        .filter_map(|it| if let Pin::Entry(index) = it.pin { Some(index) } else { None })
        .collect();
    let mut newest: BTreeMap<&str, i32> = BTreeMap::new();
    let mut owned = BTreeSet::new();
    for (index, (entry, version)) in declared.iter().zip(&schemas.versions).enumerate() {
        let Some(version) = *version else { continue };
        let known = newest.entry(entry.subject.as_str()).or_default();
        *known = version.max(*known);
        if !imports.contains(&index) {
            owned.insert(entry.subject.as_str());
        }
    }

    let row = |subject: &str| {
        let wanted = *newest.get(subject)?;
        let latest = schemas.latest.get(subject).filter(|latest| **latest > wanted)?;
        let from = Some(format!("version {latest}"));
        let change = Change::new(subject, "latest", from, Some(format!("version {wanted}")));
        Some(Change { state: State::Undeclared, ..change })
    };
    owned.into_iter().filter_map(row).collect()
}

fn change(SchemaStep { subject, change, problem }: &SchemaStep) -> Change {
    let change = match change {
        SchemaChange::Level { from, to } => {
            Change::new(subject, "compatibility", from.clone(), to.clone())
        }
        SchemaChange::Register { latest, version, .. } => {
            let shown = |version: i32| format!("version {version}");
            Change::new(subject, "register", latest.map(shown), Some(shown(*version)))
        }
    };
    match problem {
        Some(error) => change.refused(cannot_register(subject, error.clone())),
        None => change,
    }
}

/// A subject cannot be deleted while another references it, so each round retries the rest.
fn delete(registry: &RegistryClient, subjects: &[String]) -> Failures {
    let mut pending: Vec<usize> = (0..subjects.len()).collect();
    loop {
        let attempt =
            |index: &usize| Some((*index, registry.delete(&subjects[*index], None, false).err()?));
        let errors: BTreeMap<usize, RegistryError> = pending.iter().filter_map(attempt).collect();
        if errors.len() == pending.len() {
            let failed = |(index, error): (usize, RegistryError)| {
                (index, failure(format!("cannot delete subject '{}'", subjects[index]), error))
            };
            return errors.into_iter().map(failed).collect();
        }
        pending = errors.into_keys().collect();
    }
}

fn cannot_register(subject: &str, error: impl Into<ApplyError>) -> ApplyError {
    failure(format!("cannot register subject '{subject}'"), error)
}
