//! The subjects of the schema registry, their versions and differences, and the registration of
//! schemas.

use axum::response::Response;
use imara_diff::{Algorithm, Diff, InternedInput};
use serde_json::{Value, json};

use super::{UNKNOWN_OUTCOME, blocking};
use crate::console::error::{PageError, Result};
use crate::console::request::{PageRequest, encode};
use crate::console::{render, table};
use crate::records::command_line::quote;
use crate::records::payload;
use crate::registry::serdes::ensure_registered;
use crate::registry::{
    Reference, RegistryClient, RegistryError, SchemaText, SubjectVersion, Version, relative_to,
};
use crate::schema::SchemaType;

/// The names that `klog schema register --type` takes.
const SCHEMA_TYPES: [(&str, SchemaType); 3] = [
    ("avro", SchemaType::Avro),
    ("protobuf", SchemaType::Protobuf),
    ("json-schema", SchemaType::Json),
];

pub async fn list(request: &PageRequest) -> Result<Response> {
    blocking(request, |request| {
        let command = request.registry_command("schema list");
        let Some(registry) = &request.console.config.registry else {
            return render::page(request, "schemas", json!({ "command": command }));
        };
        let mut subjects = registry.latest_versions()?;
        subjects.retain(|latest| request.filter_matches(&latest.subject));
        let (subjects, pager) =
            table::arrange(request, subjects.iter().map(summary).collect(), subjects.len())?;
        let context = json!({
            "command": command,
            "registry": registry.url(),
            "subjects": subjects,
            "pager": pager,
        });
        render::page(request, "schemas", context)
    })
    .await
}

pub async fn show(request: &PageRequest) -> Result<Response> {
    blocking(request, |request| {
        let registry = registry_of(request)?;
        let subject = request.text("name");
        let shown = registry.version(
            subject,
            request.number("version")?.map_or(Version::Latest, Version::Number),
        )?;
        let base = match request.number("compare")? {
            Some(number) => Some(registry.version(subject, Version::Number(number))?),
            None => None,
        };
        let versions = registry.versions(subject, false)?;
        let compatibility = registry.compatibility(Some(subject)).ok();

        let old = base.as_ref().unwrap_or(&shown);
        let get = |of: &SubjectVersion| {
            request.registry_command("schema get").arg(format!("{subject}:{}", of.version))
        };
        let command = match &base {
            // `schema get` lists the references on stderr.
            Some(base) => format!("diff -u <({} 2>&1) <({} 2>&1)", get(base), get(&shown)),
            None => get(&shown).to_string(),
        };
        let context = json!({
            "command": command,
            "schema": summary(&shown),
            "versions": versions,
            "compatibility": compatibility,
            "references": diff_references(old, &shown),
            "compare": base.as_ref().map(|base| base.version),
            "lines": diff(old, &shown),
        });
        render::page(request, "subject", context)
    })
    .await
}

/// Shows the form. For an existing subject, it starts from the latest version.
pub async fn register_form(request: &PageRequest) -> Result<Response> {
    blocking(request, |request| {
        let registry = registry_of(request)?;
        let command = request.registry_command("schema register").arg("SUBJECT").arg("FILE");
        let mut context = json!({ "command": command });
        if request.has("name") {
            let text = registry.version(request.text("name"), Version::Latest)?.text;
            let references = text
                .references
                .iter()
                .map(|Reference { name, subject, version }| format!("{name}={subject}:{version}"));
            context["references"] = json!(Vec::from_iter(references).join("\n"));
            let known = SCHEMA_TYPES.iter().find(|(_, kind)| *kind == text.schema_type);
            context["type"] = json!(known.map(|(name, _)| name));
            context["schema"] = json!(payload::indented(&text.schema));
        }
        render::page(request, "schema_register", context)
    })
    .await
}

/// Checks a schema against the subject's compatibility level. Then registers it, unless `check` is
/// set.
pub async fn register(request: &PageRequest) -> Result<Response> {
    blocking(request, |request| {
        let registry = registry_of(request)?;
        let subject = request.text("subject").trim();
        if subject.is_empty() {
            return Err(PageError::invalid("enter a subject, such as orders-value"));
        }
        let known = SCHEMA_TYPES.into_iter().find(|(name, _)| *name == request.text("type"));
        let (type_name, schema_type) =
            known.ok_or_else(|| PageError::invalid("select a schema type"))?;
        let lines =
            request.text("references").lines().map(str::trim).filter(|line| !line.is_empty());
        if request.has("preview") {
            let command = request
                .registry_command("schema register")
                .arg(subject)
                .arg("-")
                .flag("--type", type_name);
            let command = lines.fold(command, |command, line| command.flag("--reference", line));
            return render::preview(format!(
                "printf %s {} | {command}",
                quote(request.text("schema"))
            ));
        }
        let mut references = Vec::new();
        for line in lines {
            references.push(parse_reference(registry, subject, line)?);
        }
        let text =
            SchemaText { schema_type, schema: request.text("schema").to_owned(), references };
        let verdict = check(registry, subject, &text)?;
        if request.has("check") {
            return render::message(verdict);
        }
        let registered = ensure_registered(registry, subject, &text, false);
        let (found, is_new) = registered.map_err(|error| {
            let is_refused = matches!(error, RegistryError::Rejected { status: 400..500, .. });
            let error = PageError::from(error);
            if is_refused { error } else { error.with_line(UNKNOWN_OUTCOME) }
        })?;
        let message = if is_new {
            format!("Registered version {} with ID {}", found.version, found.id)
        } else {
            verdict
        };
        render::done(
            message,
            format!("/schemas/show?name={}&version={}", encode(&found.subject), found.version),
        )
    })
    .await
}

/// Explains why the schema can be registered, or fails with the registry's reasons.
fn check(registry: &RegistryClient, subject: &str, text: &SchemaText) -> Result<String> {
    let is_first = match registry.versions(subject, false) {
        Err(error) if error.is_not_found() => true,
        // A user may be allowed to register a schema but not to list the versions.
        Ok(_) | Err(RegistryError::Rejected { status: 400..500, .. }) => false,
        Err(error) => return Err(PageError::from(error).with_line("Nothing was registered.")),
    };
    if !is_first && let Ok(Some(found)) = registry.lookup(subject, text, false) {
        return Ok(format!("The subject already has this schema as version {}", found.version));
    }
    let reasons = registry.check(subject, None, text)?;
    let level = registry
        .compatibility(Some(subject))
        .map(|level| format!(" ({level})"))
        .unwrap_or_default();
    if !reasons.is_empty() {
        return Err(PageError::conflict(format!(
            "The schema is not compatible with {subject}{level}:\n{}",
            reasons.join("\n")
        )));
    }
    Ok(if is_first {
        format!("{subject} has no versions to check against")
    } else {
        format!("The schema is compatible with {subject}{level}")
    })
}

/// Parses `NAME=SUBJECT[:VERSION]`. A subject may itself contain colons.
fn parse_reference(registry: &RegistryClient, parent: &str, line: &str) -> Result<Reference> {
    let parts =
        line.split_once('=').filter(|(name, target)| !name.is_empty() && !target.is_empty());
    let (name, target) = parts.ok_or_else(|| {
        PageError::invalid(format!("invalid reference '{line}': expected NAME=SUBJECT[:VERSION]"))
    })?;
    let versioned = target
        .rsplit_once(':')
        .and_then(|(subject, version)| Some((subject, version.parse::<Version>().ok()?)));
    let (subject, version) = versioned.unwrap_or((target, Version::Latest));
    let version = registry.version(&relative_to(parent, subject), version)?.version;
    Ok(Reference { name: name.to_owned(), subject: subject.to_owned(), version })
}

fn registry_of(request: &PageRequest) -> Result<&RegistryClient> {
    request
        .console
        .config
        .registry
        .as_ref()
        .ok_or_else(|| PageError::not_found("no schema registry is configured"))
}

fn summary(version: &SubjectVersion) -> Value {
    json!({
        "subject": version.subject,
        "version": version.version,
        "id": version.numeric_id().map_or_else(|| json!(version.shown_id()), Value::from),
        "type": version.text.schema_type.to_string(),
    })
}

/// Lists the references of both versions, and marks those that only one has.
fn diff_references(old: &SubjectVersion, new: &SubjectVersion) -> Vec<Value> {
    let [old, new] = [old, new].map(|it| it.text.clone().relative_to(&it.subject).references);
    let row = |reference: &Reference, kind: &str| {
        json!([reference.name, reference.subject, reference.version, kind])
    };
    let removed = old.iter().filter(|it| !new.contains(it)).map(|it| row(it, "removed"));
    let kept = new.iter().map(|it| row(it, if old.contains(it) { "same" } else { "added" }));
    removed.chain(kept).collect()
}

fn diff(old: &SubjectVersion, new: &SubjectVersion) -> Vec<Value> {
    let [old, new] = [old, new]
        .map(|version| format!("{}\n", payload::indented(&version.text.schema).trim_end()));
    let diff = Diff::compute(Algorithm::Myers, &InternedInput::new(old.as_str(), new.as_str()));
    let mut old = (0..).zip(old.lines()).peekable();
    let mut new = (0..).zip(new.lines());
    let mut lines = Vec::new();
    loop {
        while let Some((_, text)) = old.next_if(|(index, _)| diff.is_removed(*index)) {
            lines.push(json!({ "kind": "removed", "number": null, "text": text.trim_end() }));
        }
        let Some((index, text)) = new.next() else { return lines };
        let unchanged = if diff.is_added(index) { None } else { old.next() };
        let kind = if unchanged.is_some() { "same" } else { "added" };
        lines.push(json!({ "kind": kind, "number": index + 1, "text": text.trim_end() }));
    }
}
