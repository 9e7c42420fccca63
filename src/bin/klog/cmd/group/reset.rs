//! `klog group reset`.

use anyhow::Context as _;
use klog::internal::records::offsets_csv;
use klog::internal::records::time::now_ms;
use klog::internal::tools::admin::reset::{ResetPlan, ResetTarget, TopicSelection};
use klog::types::{Offset, TopicPartition};
use serde::Serialize;

use super::GroupPartitionKey;
use crate::args::{self, ConfirmArgs};
use crate::command::{Names, Resource, Subcommand};
use crate::context::Context;
use crate::error::Failure;
use crate::output::report::{Report, Row, count_of, or_dash};
use crate::session::Session;

#[derive(clap::Args)]
struct ResetArgs {
    /// Group ID
    group: String,
    /// New offset, e.g. earliest, latest, N, -N or @TIME
    #[arg(long, value_name = "TARGET")]
    to: String,
    /// Only this topic or these partitions (repeatable)
    ///
    /// Defaults to all topics in which the group has committed offsets.
    #[arg(short, long, value_name = "TOPIC[:N,…]", value_parser = args::topic_partitions)]
    topic: Vec<TopicSelection>,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

#[derive(Serialize)]
struct ResetRow<'a> {
    #[serde(flatten)]
    key: GroupPartitionKey<'a>,
    from: Option<i64>,
    to: i64,
    /// False in a dry run.
    done: bool,
    new_group: bool,
}

impl Row for ResetRow<'_> {
    const HEADERS: &'static [&'static str] = &["group", "topic", "partition", "from", "to"];

    fn cells(&self) -> Vec<String> {
        vec![
            self.key.group.to_owned(),
            self.key.tp.topic.clone(),
            self.key.tp.partition.to_string(),
            or_dash(self.from),
            self.to.to_string(),
        ]
    }
}

pub fn command() -> Subcommand {
    Subcommand::new("reset", "Reset a group's committed offsets", run)
        .details(
            "Shows the plan and asks for confirmation. The group must have no active members, \
             because they would overwrite the new offsets.\n\n\
             Targets (--to):\nearliest     the log start offset\n\
             latest       the end of the partition\n\
             current      the committed offset, clamped to the available range\n\
             N            offset N\n+N, -N       the committed offset shifted by N\n\
             @TIME        the first offset with a timestamp at or after TIME\n\
             file:FILE    the offsets in a CSV file\n\
             group:OTHER  the committed offsets of another group\n\n\
             TIME is RFC 3339, a date, epoch seconds or milliseconds, or a relative time such as \
             -1h. Without a UTC offset it is local time (TZ). A time more than a day in the \
             future is rejected.\n\nFILE has [group,]topic,partition,offset lines, as written by \
             'klog group export'. With a header row, columns may be in any order and others are \
             ignored. If there is a group column, only the rows for GROUP are used.\n\n\
             Without -t, the targets earliest, latest, N and @TIME apply to every partition of \
             the topics in which the group has committed offsets. For a group used by 'klog \
             mirror' or 'klog topic copy', they apply only to partitions with a committed offset. \
             A Kafka Streams application keeps its offsets in repartition topics, unless the \
             target is latest, current, a file or a group.",
        )
        .examples(&[
            ("klog group reset billing --to earliest --dry-run", "Preview a reset to the start"),
            (
                "klog group reset billing --to earliest -t orders:0,1 -y",
                "Rewind partitions 0 and 1 of 'orders' to the start",
            ),
        ])
        .acls(&[(Resource::Topic, "read"), (Resource::Group, "read")])
        .complete("topic", Names::Topics)
        .complete("to", Names::Fixed(&["earliest", "latest"]))
}

fn run(args: ResetArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let group = args.group.as_str();
    let topics = &args.topic;
    let target = parse_target(&args.to, group)?;
    let session = Session::open(ctx)?;
    session.prefer_current();
    let plan = session.block_on(ResetPlan::new(&session.client, group, &target, topics, &out))?;
    if plan.creates_group() {
        out.warn(format!(
            "group '{group}' does not exist, so this reset creates a new group; 'klog group list' \
             shows the existing ones"
        ));
    }

    let row = |tp: &TopicPartition, to: Offset| ResetRow {
        key: GroupPartitionKey::new(group, tp),
        from: plan.previous(tp).map(|offset| offset.get()),
        to: to.get(),
        done: !out.dry_run,
        new_group: plan.creates_group(),
    };
    let mut report = Report::new(out, "partitions");
    if out.dry_run {
        for (tp, to) in &plan.offsets {
            report.add(row(tp, *to));
        }
        return report.finish();
    }

    let yes = args.confirm.yes;
    if !yes && !out.json {
        out.print_rows(plan.offsets.iter().map(|(tp, to)| row(tp, *to)))?;
    }
    let question = format!(
        "Reset the offsets of group '{group}' for {}?",
        count_of(plan.offsets.len() as u64, "partition")
    );
    session.confirm_for_topics(
        &question,
        yes,
        &plan.offsets.keys().map(|tp| tp.topic.as_str()).collect(),
    )?;

    let admin = session.client.admin();
    if !yes && !session.block_on(plan.is_current(&admin))? {
        return Err(Failure::outdated(&format!("group '{group}' committed offsets")).into());
    }
    for (tp, result) in session.block_on(plan.apply(&admin, &out))? {
        match result {
            Ok(()) => report.add(row(&tp, plan.offsets[&tp])),
            Err(error) => report.fail(GroupPartitionKey::new(group, &tp), error),
        }
    }
    report.finish()
}

fn parse_target(text: &str, group: &str) -> anyhow::Result<ResetTarget> {
    let Some(path) = text.strip_prefix("file:") else {
        return Ok(ResetTarget::parse(text, now_ms())?);
    };
    let csv = klog::internal::config::text::read(path).with_context(|| path.to_owned())?;
    Ok(ResetTarget::File {
        name: path.to_owned(),
        offsets: offsets_csv::parse(&csv, group).map_err(|error| error.context(path))?,
    })
}
