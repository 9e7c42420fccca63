//! `klog apply`: compares a cluster with YAML files, and applies the differences.

pub mod export;
mod files;
pub mod saved;

use std::path::{Path, PathBuf};

use klog::internal::tools::apply::{self, Change, Kind, Plan, PlanParams, Selection, State};
use serde::Serialize;

use crate::args::{self, ConfirmArgs};
use crate::cmd::cluster::secrets;
use crate::cmd::plan::{check_pruned_visible, confirm_plan, parse_prune, warn_hidden_subjects};
use crate::cmd::schema::RegistryArgs;
use crate::command::{Resource, Scope, Subcommand};
use crate::context::Context;
use crate::error::{FAILED, Failure, SilentExit};
use crate::output::Output;
use crate::output::report::{Report, Row, or_dash};
use crate::session::Session;

#[derive(clap::Args)]
struct KindArgs {
    /// Leave out these kinds, separated by commas
    #[arg(long, value_name = "KINDS", value_delimiter = ',', value_parser = args::choice(Kind::ALL))]
    without: Vec<Kind>,
    #[command(flatten)]
    registry: RegistryArgs,
}

#[derive(clap::Args)]
struct ApplyArgs {
    /// YAML or JSON file, directory, or - (repeatable)
    ///
    /// Use - for stdin. A later file or document overrides an earlier one, key by key. The files of
    /// a directory and its subdirectories are read in the order of their paths.
    #[arg(short, long, required = true)]
    file: Vec<PathBuf>,
    /// Delete what is not in the files
    ///
    /// With REGEX (repeatable), only what has a matching whole name. A kind that no file has a key
    /// for is left alone, and so are the topics of brokers and other tools.
    #[arg(long, value_name = "REGEX", num_args = 0..=1)]
    prune: Option<Vec<String>>,
    /// Only show the differences; exit with 1 if any exist
    #[arg(long)]
    check: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    kinds: KindArgs,
}

#[derive(Serialize)]
struct StepKey {
    kind: &'static str,
    name: String,
    what: String,
    from: Option<String>,
    to: Option<String>,
}

#[derive(Serialize)]
struct StepRow {
    #[serde(flatten)]
    step: StepKey,
    result: &'static str,
}

impl StepKey {
    fn of(Change { kind, name, what, from, to, .. }: &Change) -> StepKey {
        let kind = kind.key().trim_end_matches('s');
        StepKey { kind, name: name.clone(), what: what.clone(), from: from.clone(), to: to.clone() }
    }
}

impl StepRow {
    /// `result` is that of a change that was neither made nor left out.
    fn of(change: &Change, result: &'static str) -> StepRow {
        let result = match change.state {
            State::Unknown => "not compared",
            State::Undeclared => "not declared",
            State::NotValidated => "not validated",
            State::Done => change.done,
            State::Planned | State::Validated | State::Failed(_) => result,
        };
        StepRow { step: StepKey::of(change), result }
    }
}

impl Row for StepRow {
    const HEADERS: &'static [&'static str] = &["kind", "name", "what", "from", "to", "result"];

    fn cells(&self) -> Vec<String> {
        let StepKey { kind, name, what, from, to } = &self.step;
        vec![
            (*kind).to_owned(),
            name.clone(),
            what.clone(),
            or_dash(from.as_ref()),
            or_dash(to.as_ref()),
            self.result.to_owned(),
        ]
    }
}

pub fn command() -> Subcommand {
    Subcommand::new("apply", "Make a cluster match YAML files", run)
        .details(
            "The files have the keys topics, users, acls, quotas, group-configs and schemas of \
             cluster.yaml, as 'klog export' prints them. The keys of a local cluster are skipped.\n\n\
             All changes are validated before the first is made. Nothing is deleted without --prune. \
             The command asks for confirmation before it deletes records or takes access away, and \
             refuses a plan that would lock out the user who runs it.",
        )
        .examples(&[
            ("klog apply -f base.yaml -f prod.yaml --dry-run", "Show the plan and have the cluster validate it"),
            ("klog apply -f kafka/ --prune 'shop-.*' --check", "Fail if the cluster differs, or if the files omit something that starts with shop-"),
        ])
        .acls(&[
            (Resource::Topic, "create alter alter-configs"),
            (Resource::Group, "alter-configs"),
            (Resource::Cluster, "alter alter-configs"),
        ])
        .topic_acl_note("; --prune also needs 'delete'")
        .scope(Scope::Brokers)
}

fn run(args: ApplyArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let pruned = args.prune.as_deref().map(parse_prune).transpose()?;
    let pruned = pruned.as_ref();
    let (mut declared, empty_file) = files::read(&args.file, &args.kinds.without, out)?;
    let is_preview = args.check || args.confirm.dry_run;
    if is_preview {
        declared.skip_passwords(&secrets::is_missing);
    }
    declared.resolve_passwords(&secrets::substitute)?;
    if pruned.is_some()
        && let Some(file) = empty_file
    {
        let message =
            format!("{} is empty, so --prune would delete what it should declare", file.display());
        return Err(Failure::usage(message).hint("check the command that wrote the file").into());
    }
    if let Some(topics) = &declared.topics {
        apply::check_prunable(topics, pruned)?;
    }
    if !declared.local_keys.is_empty() {
        let keys = Vec::from_iter(declared.local_keys.iter().copied()).join(", ");
        out.info(format!("skipping the keys of a local cluster: {keys}"));
    }
    let load = |entries| apply::load_schemas(entries, Path::new(""));
    let schemas = declared.schemas.as_deref().map(load).transpose()?;
    let schemas = schemas.filter(|schemas| !schemas.is_empty() || pruned.is_some());
    let registry = schemas.as_ref().map(|_| args.kinds.registry.client(ctx));
    let registry = registry.transpose().map_err(|error| out.cannot_read(Kind::Schemas, error))?;

    let session = Session::open_current(ctx)?;
    let params = PlanParams {
        schemas: registry.as_ref().zip(schemas.as_deref()),
        pruned,
        keeps_acls_of_deleted_users: args.kinds.without.contains(&Kind::Acls),
        is_dry_run: out.dry_run,
    };
    let mut plan =
        apply::plan(&session, &declared, params).map_err(|error| out.apply_failure(&error))?;
    for pattern in pruned.into_iter().flat_map(Selection::unmatched) {
        out.warn(format!("nothing matches --prune '{pattern}'"));
    }

    let hidden = check_pruned_visible(&session, declared.topics.as_ref().and(pruned), is_preview)?;
    if let Some(selection) = registry.as_ref().and(pruned) {
        warn_hidden_subjects(&session, selection)?;
    }
    warn_unresolved(&plan, out);
    let rows = Vec::from_iter(plan.differences());
    if rows.is_empty() && hidden.is_none() && (args.check || !plan.has_changes()) {
        out.info("no changes: the cluster already matches the files");
    }
    let differs = args.check && !rows.is_empty();
    if args.check {
        report(rows.into_iter(), "differs", out)?;
    } else {
        execute(&session, &mut plan, args.confirm)?;
    }
    if let Some(failure) = &hidden {
        out.error(failure);
    }
    if differs || hidden.is_some() { Err(SilentExit(FAILED).into()) } else { Ok(()) }
}

/// Explains the rows for which the plan changes nothing.
fn warn_unresolved(plan: &Plan<'_>, out: Output) {
    if plan.changes().any(|change| matches!(change.state, State::Unknown)) {
        out.warn(
            "a password lacks its secret, or fails on a listener without SCRAM; it stays as it \
             is, and 'klog user password' sets it",
        );
    }
    if plan.changes().any(|change| matches!(change.state, State::Undeclared)) {
        out.warn(
            "a subject has a later version than the files; declare it, or remove it with \
             'klog schema delete'",
        );
    }
}

/// Changes nothing unless the whole plan is valid and confirmed.
fn execute(session: &Session, plan: &mut Plan<'_>, confirm: ConfirmArgs) -> anyhow::Result<()> {
    let out = session.out;
    if confirm.dry_run {
        plan.review();
    } else {
        plan.validate();
    }
    if plan.changes().any(|change| matches!(change.state, State::NotValidated)) {
        out.warn(
            "some changes are not validated, because this user may lack the right to make them",
        );
    }
    if plan.has_failed() {
        let result = report(plan.changes(), "not done", out);
        out.info("nothing was changed");
        return result;
    }
    confirm_plan(session, plan, confirm, |change| StepRow::of(change, "planned"))?;
    if confirm.dry_run {
        return report(plan.changes(), "would be done", out);
    }
    plan.perform(false);
    report(plan.changes(), "not done", out)
}

/// Prints each change with its failure or its result. `pending` is that of a change not made.
fn report<'a>(
    changes: impl Iterator<Item = &'a Change>,
    pending: &'static str,
    out: Output,
) -> anyhow::Result<()> {
    let mut report = Report::new(out, "steps");
    let mut last_message = None;
    for change in changes {
        if let State::Failed(failure) = &change.state {
            // One request fails all config changes of a topic.
            let is_repeated = last_message.replace(&failure.message) == Some(&failure.message);
            if out.json || !is_repeated {
                report.fail(StepKey::of(change), failure.clone());
            }
        } else {
            report.add(StepRow::of(change, pending));
        }
    }
    report.finish()
}
