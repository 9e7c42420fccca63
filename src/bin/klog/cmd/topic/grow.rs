//! `klog topic grow`.

use klog::internal::tools::admin::{retention, state_topics};
use klog::types::TopicName;
use serde::Serialize;

use crate::args::{self, Assignment, ConfirmArgs};
use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::error::Failure;
use crate::output::report::{Report, Row};
use crate::session::Session;

#[derive(clap::Args)]
struct GrowArgs {
    /// Topic name
    topic: String,
    /// New partition count, or +N to add N partitions
    #[arg(value_name = "N", value_parser = parse_count)]
    to: NewCount,
    /// Manual replica assignment, e.g. 1:2,2:3
    ///
    /// Commas separate partitions, and colons separate the broker IDs of one partition.
    #[arg(long, value_name = "IDS,…", value_parser = args::assignment)]
    assign: Option<Assignment>,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

#[derive(Clone, Copy)]
enum NewCount {
    Total(i32),
    Additional(i32),
}

#[derive(Serialize)]
struct GrowRow<'a> {
    name: &'a str,
    before: i32,
    partitions: i32,
    /// False in a dry run.
    grown: bool,
}

impl Row for GrowRow<'_> {
    const HEADERS: &'static [&'static str] = &["topic", "before", "after", "result"];

    fn cells(&self) -> Vec<String> {
        let result = if self.grown { "grown" } else { "could grow" };
        vec![
            self.name.to_owned(),
            self.before.to_string(),
            self.partitions.to_string(),
            result.to_owned(),
        ]
    }
}

pub fn command() -> Subcommand {
    Subcommand::new("grow", "Add partitions to a topic", run)
        .details(
            "Changing the partition count changes which partition a key maps to. Existing records \
             are not moved, so a compacted topic with records needs confirmation.",
        )
        .examples(&[
            ("klog topic grow orders 12", "Increase the partition count to 12"),
            ("klog topic grow orders +2", "Add two partitions"),
        ])
        .acls(&[(Resource::Topic, "alter describe-configs")])
}

fn run(args: GrowArgs, ctx: &Context) -> anyhow::Result<()> {
    let topic = TopicName::new(&args.topic).map_err(klog::client::ClientError::from)?;
    let out = ctx.out;
    let ConfirmArgs { yes, dry_run } = args.confirm;
    state_topics::check_growable(&topic)?;
    let assignment = args.assign.unwrap_or_default();

    let session = Session::open_current(ctx)?;
    let current = session.block_on(session.client.refresh_topic(&topic, false))?;
    let before = i32::try_from(current.partitions.len())?;
    let count = match args.to {
        NewCount::Total(count) => count,
        NewCount::Additional(count) => {
            before.checked_add(count).ok_or_else(|| invalid_count(&format!("+{count}")))?
        }
    };

    let admin = session.client.admin();
    let send = |validate_only| {
        session.block_on(admin.create_partitions(&topic, count, &assignment, validate_only))
    };
    let question = if dry_run || !yes {
        session.block_on(retention::growth_question(&session.client, &current))?
    } else {
        None
    };
    if dry_run || question.is_some() {
        send(true)?;
    }
    if let Some(question) = question {
        session.confirm_or_preview(&question, args.confirm, &[topic.as_str()].into())?;
    }
    if !dry_run {
        send(false)?;
    }

    // Wait until all brokers know the partitions, so that the next command finds them.
    if !dry_run {
        let ready =
            session.block_on(session.client.wait_for_topic(&topic, usize::try_from(count)?));
        if let Err(error) = ready {
            out.warn(format!(
                "partitions were added to topic '{topic}' but are not ready yet: {error}"
            ));
        }
    }

    let mut report = Report::new(out, "topics");
    report.add(GrowRow { name: topic.as_str(), before, partitions: count, grown: !dry_run });
    report.finish()
}

fn parse_count(text: &str) -> Result<NewCount, Failure> {
    let count = text
        .strip_prefix('+')
        .unwrap_or(text)
        .parse()
        .ok()
        .filter(|count| *count > 0)
        .ok_or_else(|| invalid_count(text))?;
    Ok(if text.starts_with('+') { NewCount::Additional(count) } else { NewCount::Total(count) })
}

fn invalid_count(text: &str) -> Failure {
    Failure::usage(format!("invalid partition count '{text}': expected a positive number, N or +N"))
}
