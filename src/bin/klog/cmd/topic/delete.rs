//! `klog topic delete`.

use klog::client::{ClientError, ErrorCode};
use klog::types::TopicName;
use serde_json::json;

use super::TopicSelector;
use crate::args::ConfirmArgs;
use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::output::report::OldReport;
use crate::session::Session;

#[derive(clap::Args)]
struct DeleteArgs {
    /// Topic names
    #[arg(required = true)]
    topic: Vec<String>,
    /// Treat names as regular expressions
    ///
    /// Each must match a whole name.
    #[arg(short, long)]
    regex: bool,
    /// Succeed if the topic does not exist
    #[arg(long)]
    if_exists: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

pub fn command() -> Subcommand {
    Subcommand::new("delete", "Delete topics and all their records", run)
        .examples(&[(
            "klog topic delete -r 'test-.*' --dry-run",
            "Show which topics would be deleted",
        )])
        .acls(&[(Resource::Topic, "delete")])
}

fn run(args: DeleteArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let selector = TopicSelector::new(&args.topic, args.regex)?;
    let session = Session::open_current(ctx)?;
    let (found, missing) = selector.find(&session, false)?;
    let names: Vec<TopicName> = found.iter().map(|topic| topic.name.clone()).collect();
    let mut report = OldReport::new(out, "topics", &["topic", "result"]);
    let if_exists = args.if_exists;
    let is_internal = names.iter().any(TopicName::is_internal);
    if args.confirm.dry_run {
        if is_internal {
            out.info(
                "deleting an internal topic would also delete committed offsets or transaction \
                 state",
            );
        }
        for name in &names {
            report.add(
                vec![name.to_string(), "would be deleted".into()],
                json!({ "name": name.as_str(), "deleted": false }),
            );
        }
    } else if !names.is_empty() {
        let list = names.iter().map(TopicName::as_str).collect::<Vec<_>>().join(", ");
        let warning = if is_internal {
            " This also deletes committed offsets or transaction state."
        } else {
            ""
        };
        let topics = names.iter().map(TopicName::as_str).collect();
        session.confirm_for_topics(
            &format!("Delete {list} and all records?{warning}"),
            args.confirm.yes,
            &topics,
        )?;
        for (name, outcome) in session.block_on(session.client.admin().delete_topics(&names))? {
            match outcome {
                Ok(()) => report.add(
                    vec![name.to_string(), "deleted".into()],
                    json!({ "name": name.as_str(), "deleted": true }),
                ),
                Err(error) if if_exists && is_already_deleted(&error) => {
                    add_missing(&mut report, name.as_str())
                }
                Err(error) => report.fail(json!({ "name": name.as_str() }), error),
            }
        }
    }
    for missing in missing {
        match missing.failure.code == "unknown_topic" {
            true if if_exists => add_missing(&mut report, &missing.name),
            // Replace the usual hint, which suggests creating the topic.
            true => report.fail(
                json!({ "name": missing.name }),
                missing.failure.hint("list topics with 'klog topic list'"),
            ),
            false => report.fail(json!({ "name": missing.name }), missing.failure),
        }
    }
    report.finish()
}

/// Whether a DeleteTopics error means that another client deleted the topic after this command
/// found it.
pub(super) fn is_already_deleted(error: &ClientError) -> bool {
    error.code() == Some(ErrorCode::UnknownTopicOrPartition)
}

fn add_missing(report: &mut OldReport, name: &str) {
    report
        .add(vec![name.to_owned(), "not there".into()], json!({ "name": name, "deleted": false }));
}
