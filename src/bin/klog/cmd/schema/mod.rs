//! `klog schema`: the subcommands that call a schema registry.

pub mod serve;

use std::io::{self, IsTerminal as _, Write as _};
use std::path::PathBuf;

use klog::internal::registry::selectors::{
    SCHEMA_TYPES, SubjectSelector, parse_reference, parse_subject,
};
use klog::internal::registry::serdes::{SchemaFile, ensure_registered};
use klog::internal::registry::{
    COMPATIBILITY_LEVELS, Reference, RegistryClient, RegistryError, SchemaText, SubjectVersion,
    Version, compatibility_level, relative_to,
};
use klog::internal::schema::SchemaType;
use klog::internal::types::visible;
use serde::Serialize;

use crate::args::{self, ConfirmArgs};
use crate::command::{Names, Scope, Subcommand};
use crate::context::Context;
use crate::error::{FAILED, Failure, SilentExit};
use crate::output;
use crate::output::report::{Report, Row, list_of};
use crate::session;

#[derive(clap::Args)]
pub struct RegistryArgs {
    /// Schema registry
    #[arg(long, value_name = "URL", value_parser = args::non_empty)]
    #[arg(long_help = args::REGISTRY_HELP)]
    pub registry: Option<String>,
}

impl RegistryArgs {
    pub fn client(&self, ctx: &Context) -> anyhow::Result<RegistryClient> {
        session::registry::require(ctx, self.registry.as_deref())
    }

    /// Like [`RegistryArgs::client`], for a subcommand that does not work with Glue.
    fn confluent_client(&self, ctx: &Context) -> anyhow::Result<RegistryClient> {
        let registry = self.client(ctx)?;
        registry.require_confluent()?;
        Ok(registry)
    }
}

#[derive(clap::Args)]
struct ListArgs {
    /// Subjects whose versions to list
    subject: Vec<String>,
    /// Include soft-deleted versions
    #[arg(long)]
    deleted: bool,
    #[command(flatten)]
    registry: RegistryArgs,
}

#[derive(clap::Args)]
struct GetArgs {
    /// SUBJECT[:VERSION], id:N or guid:UUID
    #[arg(value_parser = parse_selector)]
    schema: SchemaSelector,
    /// Include soft-deleted versions
    #[arg(long)]
    deleted: bool,
    #[command(flatten)]
    registry: RegistryArgs,
}

#[derive(Clone)]
enum SchemaSelector {
    Id(i32),
    Guid(String),
    Subject(SubjectSelector),
}

#[derive(clap::Args)]
struct FileArgs {
    /// Schema file, or - for stdin
    file: PathBuf,
    /// Schema type [default: from the file]
    #[arg(long = "type", value_name = "TYPE", value_parser = args::choice(SCHEMA_TYPES))]
    schema_type: Option<SchemaType>,
    /// Reference a registered schema (repeatable)
    ///
    /// NAME is the Avro type, Protobuf import or JSON Schema $ref. Append :VERSION to use a version
    /// other than the latest.
    #[arg(long, value_name = "NAME=SUBJECT", value_parser = |text: &str| parse_reference(text).map_err(Failure::usage))]
    reference: Vec<(String, SubjectSelector)>,
    /// Look for .proto imports in DIR (repeatable)
    #[arg(short = 'I', long, value_name = "DIR", hide_short_help = true)]
    proto_path: Vec<PathBuf>,
}

#[derive(clap::Args)]
struct RegisterArgs {
    /// Subject name, e.g. orders-value
    subject: String,
    #[command(flatten)]
    file: FileArgs,
    /// Store the schema in normalized form
    #[arg(long)]
    normalize: bool,
    #[command(flatten)]
    registry: RegistryArgs,
}

#[derive(clap::Args)]
struct CheckArgs {
    /// Subject, or SUBJECT:VERSION to check against one version
    #[arg(value_parser = |text: &str| parse_subject(text).map_err(Failure::usage))]
    subject: SubjectSelector,
    #[command(flatten)]
    file: FileArgs,
    #[command(flatten)]
    registry: RegistryArgs,
}

#[derive(clap::Args)]
struct DeleteArgs {
    /// Subject, or SUBJECT:VERSION
    #[arg(value_parser = |text: &str| parse_subject(text).map_err(Failure::usage))]
    subject: SubjectSelector,
    /// Delete permanently instead of soft-deleting
    #[arg(long)]
    permanent: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    registry: RegistryArgs,
}

#[derive(clap::Args)]
struct CompatibilityArgs {
    /// Subject name, e.g. orders-value
    subject: Option<String>,
    /// New level
    level: Option<String>,
    /// Use the global config; omit SUBJECT
    #[arg(long)]
    global: bool,
    /// Delete the config, so that the default applies
    #[arg(long)]
    reset: bool,
    #[command(flatten)]
    registry: RegistryArgs,
}

/// One version of a subject.
#[derive(Serialize)]
struct VersionSummary {
    subject: String,
    version: i32,
    /// `None` in Glue.
    id: Option<i32>,
    #[serde(skip)]
    shown_id: String,
    guid: Option<String>,
    #[serde(rename = "type")]
    schema_type: &'static str,
    deleted: bool,
}

impl VersionSummary {
    fn of(found: &SubjectVersion) -> Self {
        VersionSummary {
            subject: found.subject.clone(),
            version: found.version,
            id: found.numeric_id(),
            shown_id: found.shown_id(),
            guid: found.guid.map(|guid| guid.to_string()),
            schema_type: found.text.schema_type.name(),
            deleted: found.deleted,
        }
    }

    fn cells_with(&self, last: &str) -> Vec<String> {
        vec![
            self.subject.clone(),
            self.version.to_string(),
            self.shown_id.clone(),
            self.schema_type.to_owned(),
            last.to_owned(),
        ]
    }
}

impl Row for VersionSummary {
    const HEADERS: &'static [&'static str] = &["subject", "version", "id", "type", "state"];

    fn cells(&self) -> Vec<String> {
        self.cells_with(if self.deleted { "deleted" } else { "active" })
    }
}

#[derive(Serialize)]
struct RegisterRow {
    #[serde(flatten)]
    version: VersionSummary,
    result: &'static str,
}

impl Row for RegisterRow {
    const HEADERS: &'static [&'static str] = &["subject", "version", "id", "type", "result"];

    fn cells(&self) -> Vec<String> {
        self.version.cells_with(self.result)
    }
}

#[derive(Serialize)]
struct DeleteRow<'a> {
    subject: &'a str,
    versions: Vec<i32>,
    result: String,
}

impl Row for DeleteRow<'_> {
    const HEADERS: &'static [&'static str] = &["subject", "versions", "result"];

    fn cells(&self) -> Vec<String> {
        vec![self.subject.to_owned(), list_of(&self.versions), self.result.clone()]
    }
}

#[derive(Serialize)]
struct SubjectKey<'a> {
    subject: &'a str,
}

/// The result of `schema get`.
#[derive(Serialize)]
struct FoundSchema<'a> {
    #[serde(flatten)]
    identity: SchemaIdentity,
    #[serde(rename = "type")]
    schema_type: &'static str,
    schema: &'a str,
    references: Vec<SchemaReference<'a>>,
}

impl<'a> FoundSchema<'a> {
    fn new(identity: SchemaIdentity, text: &'a SchemaText) -> Self {
        let references = text.references.iter().map(|Reference { name, subject, version }| {
            SchemaReference { name, subject, version: *version }
        });
        FoundSchema {
            identity,
            schema_type: text.schema_type.name(),
            schema: &text.schema,
            references: references.collect(),
        }
    }
}

/// What is known about a schema, which depends on how it was selected.
#[derive(Serialize)]
#[serde(untagged)]
enum SchemaIdentity {
    Id { id: i32 },
    Guid { guid: String },
    Version(VersionSummary),
}

#[derive(Serialize)]
struct SchemaReference<'a> {
    name: &'a str,
    subject: &'a str,
    version: i32,
}

#[derive(Serialize)]
struct CheckResult<'a> {
    subject: &'a str,
    compatible: bool,
    reasons: &'a [String],
}

#[derive(Serialize)]
struct CompatibilityResult<'a> {
    /// `None` for the global level.
    subject: Option<&'a str>,
    compatibility: &'a str,
}

pub fn command() -> Subcommand {
    Subcommand::group("schema", "Manage schemas, or run a schema registry")
        .details("These subcommands work with any registry that has Confluent's REST API. 'list' and 'get' \
             also work with AWS Glue, whose URL is glue://REGION/REGISTRY.")
        .examples(&[(
            "klog schema register orders-value order.avsc",
            "Register a schema for the values of 'orders'",
        )])
        .scope(Scope::Brokers)
        .subcommands([
            list_command(),
            get_command(),
            register_command(),
            check_command(),
            delete_command(),
            compatibility_command(),
            serve::command(),
        ])
}

fn list_command() -> Subcommand {
    Subcommand::new("list", "List subjects, or the versions of some", list)
        .details("Without arguments, shows the latest version of each subject.")
        .examples(&[("klog schema list orders-value", "List all versions of a subject")])
}

fn get_command() -> Subcommand {
    Subcommand::new("get", "Print a schema", get)
        .details("With --json, also prints its type and references.")
        .examples(&[
            ("klog schema get orders-value:2", "Print version 2"),
            ("klog schema get id:7", "Print the schema with ID 7"),
        ])
}

fn register_command() -> Subcommand {
    Subcommand::new("register", "Register a schema under a subject", register)
        .details(
            "Changes nothing if the subject already has the schema. Local files that the schema \
             imports are registered first, each under its import name, unless --reference names \
             them.",
        )
        .examples(&[
            (
                "klog schema register orders-value order.proto",
                "Register a Protobuf schema and its imports",
            ),
            (
                "klog schema register orders-value order.avsc --reference shop.Money=money:1",
                "Use a type from another subject",
            ),
        ])
}

fn check_command() -> Subcommand {
    Subcommand::new("check", "Check whether a schema is compatible with a subject", check)
        .details(
            "Applies the subject's compatibility level and registers nothing. If the schema is \
             incompatible, prints the reasons and exits with 1.",
        )
        .examples(&[(
            "klog schema check orders-value order.avsc",
            "Check whether the schema could be registered",
        )])
}

fn delete_command() -> Subcommand {
    Subcommand::new("delete", "Delete a subject or one of its versions", delete)
        .details(
            "A soft-deleted schema can still be fetched by ID, so existing records stay readable. \
             After a permanent delete they do not, unless another version has the same ID.",
        )
        .examples(&[("klog schema delete orders-value:1", "Soft-delete version 1")])
}

fn compatibility_command() -> Subcommand {
    Subcommand::new("compatibility", "Show or set a compatibility level", compatibility)
        .details(
            "The levels are NONE, BACKWARD, FORWARD, FULL, BACKWARD_TRANSITIVE, \
             FORWARD_TRANSITIVE and FULL_TRANSITIVE.",
        )
        .complete("level", Names::Fixed(&klog::internal::registry::COMPATIBILITY_LEVELS))
        .examples(&[
            ("klog schema compatibility orders-value FULL", "Set the level of a subject"),
            (
                "klog schema compatibility --global NONE",
                "Set the level of subjects that have none of their own",
            ),
        ])
}

fn list(args: ListArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let registry = args.registry.client(ctx)?;
    let deleted = args.deleted;
    let subjects = args::unique(&args.subject);
    let mut report = Report::new(out, "schemas");
    let mut found = Vec::new();
    if subjects.is_empty() && deleted {
        for subject in registry.subjects(true)? {
            found.extend(versions_of(&registry, &subject, true, 1)?);
        }
    } else if subjects.is_empty() {
        found = registry.latest_versions()?;
    }
    for subject in subjects {
        match versions_of(&registry, subject, deleted, usize::MAX) {
            Ok(versions) => found.extend(versions),
            Err(error) => report.fail(SubjectKey { subject }, error),
        }
    }
    for version in &found {
        report.add(VersionSummary::of(version));
    }
    report.finish()
}

fn get(args: GetArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let registry = args.registry.client(ctx)?;
    let (identity, schema) = match args.schema {
        SchemaSelector::Id(id) => (SchemaIdentity::Id { id }, registry.schema_by_id(id)?),
        SchemaSelector::Guid(guid) => {
            let schema = registry.schema_by_guid(guid.parse().map_err(Failure::usage)?)?;
            (SchemaIdentity::Guid { guid }, schema)
        }
        SchemaSelector::Subject((subject, version)) => {
            let mut version = version.unwrap_or(Version::Latest);
            // A registry's "latest" skips soft-deleted versions.
            if args.deleted && version == Version::Latest {
                version = registry.versions(&subject, true)?.pop().map_or(version, Version::Number);
            }
            let found = registry.find_version(&subject, version, args.deleted)?;
            (SchemaIdentity::Version(VersionSummary::of(&found)), found.text)
        }
    };

    if out.json {
        return Ok(out.print_json(&FoundSchema::new(identity, &schema))?);
    }

    for Reference { name, subject, version } in &schema.references {
        out.info(format!("references {name}={subject}:{version}"));
    }
    let mut source = schema.schema;
    if io::stdout().is_terminal() {
        source = source.lines().map(|line| visible(&line.replace('\t', "    ")) + "\n").collect();
    }
    Ok(output::ignore_broken_pipe(writeln!(io::stdout(), "{}", source.trim_end_matches('\n')))?)
}

fn register(args: RegisterArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let registry = args.registry.confluent_client(ctx)?;
    let subject = args.subject.as_str();
    let normalize = args.normalize;
    let schema = load(&args.file, &registry, subject)?
        .register_imports(&registry, subject)
        .map_err(Failure::from)?;
    let (version, is_new) = ensure_registered(&registry, subject, &schema, normalize)?;
    let result = if is_new { "registered" } else { "unchanged" };

    let mut report = Report::new(out, "schemas");
    report.add(RegisterRow { version: VersionSummary::of(&version), result });
    report.finish()
}

fn check(args: CheckArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let registry = args.registry.confluent_client(ctx)?;
    let subject = args.subject.0.as_str();
    let version = args.subject.1;
    let schema = load(&args.file, &registry, subject)?
        .lookup_imports(&registry, subject)
        .map_err(Failure::from)?;
    let reasons = registry.check(subject, version, &schema)?;
    if reasons.is_empty() && live_versions(&registry, subject)?.is_empty() {
        out.info(format!("subject '{subject}' has no versions to check against"));
    }
    if out.json {
        out.print_json(&CheckResult {
            subject,
            compatible: reasons.is_empty(),
            reasons: &reasons,
        })?;
    } else {
        out.line(if reasons.is_empty() { "compatible" } else { "incompatible" })?;
        for reason in &reasons {
            out.line(format!("  {reason}"))?;
        }
    }
    if reasons.is_empty() { Ok(()) } else { Err(SilentExit(FAILED).into()) }
}

fn delete(args: DeleteArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let registry = args.registry.confluent_client(ctx)?;
    let subject = args.subject.0.as_str();
    let version = args.subject.1;
    let permanent = args.permanent;
    let fetch_targets = || match version {
        Some(version) => Ok(vec![
            registry
                .find_version(subject, version, permanent && version != Version::Latest)?
                .version,
        ]),
        None => registry.versions(subject, permanent),
    };

    let mut versions = fetch_targets()?;
    if !out.dry_run {
        let action = if permanent { "Permanently delete" } else { "Soft-delete" };
        let plural = if versions.len() == 1 { "" } else { "s" };
        let question = format!(
            "At {}: {action} version{plural} {} of subject {subject}?",
            registry.url(),
            list_of(&versions)
        );
        out.confirm(&question, args.confirm.yes)?;
        if !args.confirm.yes && fetch_targets()? != versions {
            return Err(Failure::outdated(&format!("subject '{subject}' changed")).into());
        }
        let version = version.and(versions.first().copied()).map(Version::Number);
        if permanent
            && live_versions(&registry, subject)?.iter().any(|live| versions.contains(live))
        {
            registry.delete(subject, version, false)?;
        }
        versions = registry.delete(subject, version, permanent)?;
    }

    let result = format!(
        "{}{}deleted",
        if out.dry_run { "would be " } else { "" },
        if permanent { "" } else { "soft-" }
    );
    let mut report = Report::new(out, "subjects");
    report.add(DeleteRow { subject, versions, result });
    report.finish()
}

fn compatibility(args: CompatibilityArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let global = args.global;
    let reset = args.reset;
    let (subject, level) = match (args.subject.as_deref(), args.level.as_deref()) {
        (Some(_), Some(_)) if global => {
            return Err(Failure::usage("--global takes no subject").into());
        }
        (level, _) if global => (None, level),
        (None, _) if reset => {
            return Err(Failure::usage("--reset needs a subject or --global").into());
        }
        (Some(level), None) if COMPATIBILITY_LEVELS.contains(&level) => {
            return Err(Failure::usage(format!(
                "level {level} needs a subject before it, or --global"
            ))
            .into());
        }
        given => given,
    };

    let level = level.map(compatibility_level).transpose().map_err(Failure::usage)?;
    if reset && level.is_some() {
        return Err(Failure::usage("--reset takes no level").into());
    }

    let registry = args.registry.confluent_client(ctx)?;
    if reset || level.is_some() {
        registry.set_compatibility(subject, level)?;
    }
    let level = match level {
        Some(level) => level.to_owned(),
        None => registry.compatibility(subject)?,
    };
    if out.json {
        out.print_json(&CompatibilityResult { subject, compatibility: &level })?;
    } else {
        out.line(level)?;
    }
    Ok(())
}

/// Fetches the last `count` versions. Most registries do not say whether a version is deleted, so
/// the lists are compared.
fn versions_of(
    registry: &RegistryClient,
    subject: &str,
    deleted: bool,
    count: usize,
) -> Result<Vec<SubjectVersion>, RegistryError> {
    let all = registry.versions(subject, deleted)?;
    let live = live_versions(registry, subject)?;
    let mut versions = Vec::new();
    for number in all.iter().skip(all.len().saturating_sub(count)) {
        let found = registry.find_version(subject, Version::Number(*number), deleted)?;
        versions.push(SubjectVersion { deleted: !live.contains(number), ..found });
    }
    Ok(versions)
}

fn live_versions(registry: &RegistryClient, subject: &str) -> Result<Vec<i32>, RegistryError> {
    registry
        .versions(subject, false)
        .or_else(|error| if error.is_not_found() { Ok(Vec::new()) } else { Err(error) })
}

/// Loads the schema file for `parent`, in whose context the subjects of `--reference` are.
fn load(args: &FileArgs, registry: &RegistryClient, parent: &str) -> anyhow::Result<SchemaFile> {
    let mut references = Vec::new();
    for (name, (subject, version)) in &args.reference {
        let version = registry
            .version(&relative_to(parent, subject), version.unwrap_or(Version::Latest))?
            .version;
        references.push(Reference { name: name.clone(), subject: subject.clone(), version });
    }
    let FileArgs { file, schema_type, proto_path, .. } = args;
    let loaded = SchemaFile::load_with_proto_path(file, *schema_type, &references, proto_path);
    Ok(loaded.map_err(Failure::from)?)
}

fn parse_selector(text: &str) -> Result<SchemaSelector, Failure> {
    if let Some(id) = text.strip_prefix("id:") {
        id.parse()
            .map(SchemaSelector::Id)
            .map_err(|_| Failure::usage(format!("invalid schema ID '{id}': expected a number")))
    } else if let Some(guid) = text.strip_prefix("guid:") {
        Ok(SchemaSelector::Guid(guid.to_owned()))
    } else {
        parse_subject(text).map(SchemaSelector::Subject).map_err(Failure::usage)
    }
}
