//! `klog topic redrive`.

use std::time::Instant;

use klog::client::ClientError;
use klog::toolkit::redrive::{Redrive, RedriveCount, RedriveOutcome, RedriveParams};
use klog::types::TopicName;
use serde_json::json;

use super::filter::{Filter, FilterArgs};
use crate::args::ConfirmArgs;
use crate::command::{Names, Resource, Subcommand};
use crate::context::Context;
use crate::error::{FAILED, Failure, SilentExit};
use crate::output::Unit;
use crate::output::report::{count_of, or_dash};
use crate::process::signals::Shutdown;

#[derive(clap::Args)]
struct RedriveArgs {
    /// Dead-letter topic
    topic: String,
    /// Target topic [default: each record's original]
    #[arg(long, value_name = "TOPIC")]
    to: Option<String>,
    #[command(flatten)]
    filter: FilterArgs,
    /// Also send the records that earlier runs sent
    #[arg(long)]
    again: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

pub fn command() -> Subcommand {
    Subcommand::new("redrive", "Send dead letters back to their original topics", run)
        .details(
            "The original topic and partition come from the error headers of Spring Kafka, Kafka Connect, Kafka Streams or a share \
             group. If a header repeats, the last one wins. A record that goes to another topic is partitioned by its key. Keys, values \
             and user headers keep their bytes, the error headers are removed, and the timestamp is the current time. If a dead letter \
             has only headers, its original is fetched by offset.\n\n\
             The command first checks all selected records up to the current end offsets, and prints their number by target and error. \
             The offsets that it sends are stored in the compacted topic __klog-redrive-TOPIC, in the same transactions as the records, \
             and every later run skips them. A new run fences an active one. Consumers with isolation.level=read_committed therefore get \
             each record once, even if a run is killed. Other consumers also get the records of aborted transactions.",
        )
        .examples(&[
            ("klog topic redrive orders-dlt --dry-run", "Count the dead letters by target and error"),
            ("klog topic redrive orders-dlt -o @-1h --grep 'h:kafka_dlt-exception-message:timed out'", "Send back recent timeouts"),
        ])
        .acls(&[(Resource::Topic, "read write create"), (Resource::Txn, "write")])
        .topic_acl_note(" ('read' on the dead letters, 'write' on the targets, and all three on __klog-redrive-TOPIC)")
        .complete("to", Names::Topics)
}

fn run(args: RedriveArgs, ctx: &Context) -> anyhow::Result<()> {
    let (out, filter) = (ctx.out, Filter::new(&args.filter, ctx)?);
    let name = |text: &str| TopicName::new(text).map_err(ClientError::from);
    let (topic, to) = (name(&args.topic)?, args.to.as_deref().map(name).transpose()?);
    let session = super::copy::connect(ctx)?;
    let params = RedriveParams { topic: topic.clone(), to, range: filter.range, ends: None, again: args.again };
    let plan = Redrive::plan(session.endpoint(), params, filter.predicate().as_deref_mut(), &out)?;
    let error_of = |count: &RedriveCount| Some(count.error.clone()).filter(|error| !error.is_empty());
    if !out.json && !plan.counts.is_empty() {
        let row = |count: &RedriveCount| vec![count.target.to_string(), count.records.to_string(), or_dash(error_of(count))];
        out.table(&["target", "records", "error"], &plan.counts.iter().map(row).collect::<Vec<_>>())?;
    }
    if !out.json && plan.already_sent > 0 {
        out.info(format!("skipping {} that earlier runs sent; --again includes them", count_of(plan.already_sent, "record")));
    }

    let mut outcome = RedriveOutcome { sent: 0, already_sent: plan.already_sent, is_complete: true };
    let summary = if plan.counts.is_empty() {
        format!("no records to send from {topic}")
    } else if args.confirm.dry_run {
        "nothing was changed (--dry-run)".to_owned()
    } else {
        session.confirm(&format!("Send {} from {topic}?", count_of(plan.records(), "record")), args.confirm.yes)?;
        let (shutdown, start_time) = (Shutdown::install(out)?, Instant::now());
        let mut progress = out.progress("sent", Some(plan.records()), Unit::Records);
        outcome = plan.send(session.endpoint(), Some(shutdown.token.clone()), &mut |count| progress.set(count), &out)?;
        progress.clear();
        if outcome.already_sent > plan.already_sent {
            out.info(format!("another run has sent {} since the preview", count_of(outcome.already_sent - plan.already_sent, "record")));
        }
        format!("sent {} from {topic} in {:.2} s", count_of(outcome.sent, "record"), start_time.elapsed().as_secs_f64())
    };
    let hint =
        if args.again { "with --again, another run repeats the records that this one sent" } else { "run the command again to resume" };
    let interrupted = (!outcome.is_complete).then(|| Failure::interrupted("interrupted before all records were sent").hint(hint));
    if out.json {
        let count = |count: &RedriveCount| json!({ "target": count.target.as_str(), "records": count.records, "error": error_of(count) });
        let selected: Vec<_> = plan.counts.iter().map(count).collect();
        let mut object =
            json!({ "topic": topic.as_str(), "selected": selected, "sent": outcome.sent, "already_sent": outcome.already_sent });
        if let Some(interrupted) = &interrupted {
            object["errors"] = json!([out.error_json(interrupted)]);
        }
        out.print_json(&object)?;
    } else {
        interrupted.iter().for_each(|failure| out.error(failure));
        out.info(summary);
    }
    if outcome.is_complete { Ok(()) } else { Err(SilentExit(FAILED).into()) }
}
