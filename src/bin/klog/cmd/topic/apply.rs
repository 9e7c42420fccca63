//! `klog topic apply`: `klog apply` for a file that has only topics.

use klog::internal::resources::declared_topics;
use klog::internal::tools::apply::{self, Change, Selection, State};
use serde::Serialize;

use crate::args::ConfirmArgs;
use crate::cmd::plan::{check_pruned_visible, confirm_plan, parse_prune, read_text};
use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::error::{Code, FAILED, Failure, SilentExit};
use crate::output::report::{Report, Row, or_dash};
use crate::session::Session;

#[derive(clap::Args)]
struct ApplyArgs {
    /// YAML file (- for stdin)
    #[arg(short, long)]
    file: String,
    /// Delete topics and configs that are not in the file
    ///
    /// With REGEX (repeatable), only among the topics whose whole name matches. The topics of
    /// brokers, Kafka Connect, Kafka Streams, MirrorMaker, schema registries and klog are kept. No
    /// topic is deleted if another change failed.
    #[arg(long, value_name = "REGEX", num_args = 0..=1)]
    prune: Option<Vec<String>>,
    /// Only show the differences; exit with 1 if any exist
    #[arg(long)]
    check: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

#[derive(Serialize)]
struct StepKey {
    topic: String,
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
    fn of(Change { name, what, from, to, .. }: &Change) -> StepKey {
        StepKey { topic: name.clone(), what: what.clone(), from: from.clone(), to: to.clone() }
    }
}

impl Row for StepRow {
    const HEADERS: &'static [&'static str] = &["topic", "what", "from", "to", "result"];

    fn cells(&self) -> Vec<String> {
        vec![
            self.step.topic.clone(),
            self.step.what.clone(),
            or_dash(self.step.from.as_ref()),
            or_dash(self.step.to.as_ref()),
            self.result.to_owned(),
        ]
    }
}

pub fn command() -> Subcommand {
    Subcommand::new("apply", "Create or update topics to match a YAML file", run)
        .details(
            "File format:\ntopics: {NAME: {partitions: N, replicas: N, configs: {KEY: VALUE}}}\n\n\
             Only differences are applied. Anything that the file omits is left unchanged unless \
             --prune is given. The command asks for confirmation before it deletes a topic, lowers \
             a replication factor, grows a compacted topic, or changes retention or cleanup.policy \
             in a way that deletes records.\n\n\
             'klog apply' also takes users, ACLs, quotas and schemas.",
        )
        .examples(&[
            (
                "klog topic apply -f topics.yaml --dry-run",
                "Show the plan and have the brokers validate it",
            ),
            (
                "klog topic apply -f topics.yaml --prune 'shop-.*' --check",
                "Fail if the topics differ, or if the file omits one that starts with shop-",
            ),
        ])
        .acls(&[(Resource::Topic, "create alter alter-configs"), (Resource::Cluster, "alter")])
        .topic_acl_note("; --prune also needs 'delete'")
}

fn run(args: ApplyArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let path = args.file.as_str();
    let pruned = args.prune.as_deref().map(parse_prune).transpose()?;
    let declared = declared_topics(&read_text(path.as_ref())?)
        .map_err(|problem| Failure::usage(format!("{path}: {problem}")))?;
    let declared = apply::topics_by_name(&declared)?;
    apply::check_prunable(&declared, pruned.as_ref())?;

    let session = Session::open_current(ctx)?;
    let mut plan = apply::plan_topics(&session, &declared, pruned.as_ref(), out.dry_run)?;
    for pattern in pruned.iter().flat_map(Selection::unmatched) {
        out.warn(format!("no topic matches --prune '{pattern}'"));
    }
    let is_shown = |change: &&Change| !(args.check && change.is_in_effect);
    let has_rows = plan.changes().any(|change| is_shown(&change));
    let is_preview = args.check || args.confirm.dry_run;
    let hidden = check_pruned_visible(&session, pruned.as_ref(), is_preview)?;
    if !has_rows && hidden.is_none() {
        out.info(format!(
            "no changes: topics already match {}",
            if path == "-" { "stdin" } else { path }
        ));
    }
    if !args.check {
        confirm_plan(&session, &plan, args.confirm, |change| StepRow {
            step: StepKey::of(change),
            result: "planned",
        })?;
        plan.perform(args.confirm.dry_run);
    }

    let mut report = Report::new(out, "steps");
    for change in plan.changes().filter(is_shown) {
        let step = StepKey::of(change);
        match &change.state {
            State::Failed(failure) => report.fail(step, failure.clone()),
            _ if args.check => report.add(StepRow { step, result: "differs" }),
            State::Validated => report.add(StepRow { step, result: "would be done" }),
            State::Done => report.add(StepRow { step, result: change.done }),
            // A topic that failed may have been meant to replace this one.
            State::Planned | State::Unknown | State::Undeclared | State::NotValidated => {
                let text = format!(
                    "topic '{}' was not deleted because an earlier step failed",
                    step.topic
                );
                report.fail(step, Failure::failed(Code::NotDeleted, text));
            }
        }
    }
    report.finish()?;
    if let Some(failure) = &hidden {
        out.error(failure);
    }
    if (args.check && has_rows) || hidden.is_some() {
        Err(SilentExit(FAILED).into())
    } else {
        Ok(())
    }
}
