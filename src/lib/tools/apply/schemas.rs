//! Compares the subjects of a schema registry with their declarations.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::error::{ApplyError, Cause, failure};
use super::plan::{Change, Failures, Plan, Stage};
use super::selection::Selection;
use crate::records::text::list_of;
use crate::registry::declared::{DeclaredReference, DeclaredSchema, DeclaredText, Pin};
use crate::registry::plan::{History, SchemaChange, SchemaPlan, SchemaStep, histories};
use crate::registry::selectors::{SCHEMA_TYPES, parse_reference};
use crate::registry::serdes::SchemaFile;
use crate::registry::{
    Reference, RegistryClient, RegistryError, Version, compatibility_level, relative_to,
};
use crate::resources::entries::SchemaEntry;
use crate::schema::SchemaType;
use crate::tools::Reporter;

/// Returns each version of the selected subjects, and of those that they reference.
pub fn export(
    registry: &RegistryClient,
    selection: &Selection,
    reporter: &dyn Reporter,
) -> Result<Vec<SchemaEntry>, ApplyError> {
    let mut selected = registry.subjects(false)?;
    selected.retain(|subject| selection.has(subject));
    let subjects = with_references(registry, selected)?;

    let mut entries = Vec::new();
    for (subject, History { versions, level, encrypts }) in subjects {
        if encrypts {
            reporter.warn(&format!("the export lacks the encryption rules of subject '{subject}'"));
        }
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

    plan.add(Stage::Schemas, schemas.steps.iter().map(change).collect(), move |dry_run| {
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
