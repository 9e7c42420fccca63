//! `klog topic delete`.

use klog::internal::tools::admin::topics::is_already_deleted;
use klog::types::TopicName;
use serde::Serialize;

use super::TopicSelector;
use crate::args::ConfirmArgs;
use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::error::Code;
use crate::output::keys::NameKey;
use crate::output::report::{Report, Row};
use crate::session::Session;

#[derive(clap::Args)]
struct DeleteArgs {
    /// Topic names
    #[arg(required = true)]
    topic: Vec<String>,
    /// Treat names as regular expressions
    ///
    /// Each must match a whole name. The topics of brokers and other tools, such as _schemas, are
    /// deleted only by their exact name.
    #[arg(short, long)]
    regex: bool,
    /// Succeed if the topic does not exist
    #[arg(long)]
    if_exists: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

#[derive(Serialize)]
struct DeleteRow {
    name: String,
    deleted: bool,
    #[serde(skip)]
    result: &'static str,
}

impl DeleteRow {
    fn planned(name: &str) -> Self {
        DeleteRow { name: name.to_owned(), deleted: false, result: "would be deleted" }
    }

    fn deleted(name: &str) -> Self {
        DeleteRow { name: name.to_owned(), deleted: true, result: "deleted" }
    }

    fn missing(name: &str) -> Self {
        DeleteRow { name: name.to_owned(), deleted: false, result: "not there" }
    }
}

impl Row for DeleteRow {
    const HEADERS: &'static [&'static str] = &["topic", "result"];

    fn cells(&self) -> Vec<String> {
        vec![self.name.clone(), self.result.to_owned()]
    }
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
    let (found, missing) = selector.find_sparing(&session)?;
    let names: Vec<TopicName> = found.iter().map(|topic| topic.name.clone()).collect();

    let mut report = Report::new(out, "topics");
    let if_exists = args.if_exists;
    let dependents = super::describe_dependents(&session, &names, args.confirm);
    if args.confirm.dry_run {
        for name in &names {
            report.add(DeleteRow::planned(name.as_str()));
        }
    } else if !names.is_empty() {
        let list = names.iter().map(TopicName::as_str).collect::<Vec<_>>().join(", ");
        let topics = names.iter().map(TopicName::as_str).collect();
        session.confirm_for_topics(
            &format!("{dependents}Delete {list} and all records?"),
            args.confirm.yes,
            &topics,
        )?;
        for (name, outcome) in session.block_on(session.client.admin().delete_topics(&names))? {
            match outcome {
                Ok(()) => report.add(DeleteRow::deleted(name.as_str())),
                Err(error) if if_exists && is_already_deleted(&error) => {
                    report.add(DeleteRow::missing(name.as_str()));
                }
                Err(error) => report.fail(NameKey { name: name.as_str() }, error),
            }
        }
    }

    for missing in missing {
        let key = NameKey { name: &missing.name };
        if missing.failure.code != Code::UnknownTopic {
            report.fail(key, missing.failure);
        } else if if_exists {
            report.add(DeleteRow::missing(&missing.name));
        } else {
            // Replace the usual hint, which suggests creating the topic.
            report.fail(key, missing.failure.hint("list topics with 'klog topic list'"));
        }
    }
    report.finish()
}
