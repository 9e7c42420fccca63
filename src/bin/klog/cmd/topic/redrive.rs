//! `klog topic redrive`.

use std::time::Instant;

use klog::client::{Acks, ClientError};
use klog::internal::records::text::list_of;
use klog::internal::tools::CancellationToken;
use klog::internal::tools::admin::required_acls::RequiredAcls;
use klog::internal::tools::copy::redrive::{
    Redrive, RedriveCount, RedriveOutcome, RedriveParams, RedriveRules,
};
use klog::internal::tools::log_end;
use klog::types::TopicName;
use serde::Serialize;
use serde_json::Value;

use super::copy::SourceWaitArgs;
use super::filter::{Filter, FilterArgs};
use crate::args::{self, ConfirmArgs, Partitions};
use crate::cmd::pipeline::{check_names, narrow};
use crate::command::{Names, Subcommand};
use crate::context::Context;
use crate::error::{Code, FAILED, Failure, SilentExit};
use crate::output::report::{Row, count_of, or_dash};
use crate::output::{Output, Unit};
use crate::process::signals;
use crate::session::Session;

#[derive(clap::Args)]
struct RedriveArgs {
    /// Dead-letter topic
    topic: String,
    /// Target topic [default: each record's original]
    #[arg(long, value_name = "TOPIC")]
    to: Option<String>,
    /// Only these partitions, e.g. 0,1,5-7
    #[arg(short, long, value_name = "N,…", value_parser = args::partitions)]
    #[arg(conflicts_with = "partitioner")]
    partitions: Option<Partitions>,
    #[command(flatten)]
    filter: FilterArgs,
    /// Also send the records that earlier runs sent
    #[arg(long)]
    again: bool,
    /// Also replace newer state in a compacted target
    #[arg(long)]
    overwrite: bool,
    /// Send even if the target would misplace records
    ///
    /// Keys then follow a named partitioner, and plain JSON may go to a topic whose records have
    /// schema ids. A start offset that was deleted is only a warning.
    #[arg(long, hide_short_help = true)]
    allow_loss: bool,
    /// Store which records were sent in this topic
    ///
    /// It is created if it is missing, and its name is also the transactional id. Every run must
    /// name it. Defaults to __klog-redrive-TOPIC.
    #[arg(long, value_name = "TOPIC", hide_short_help = true)]
    progress_topic: Option<String>,
    #[command(flatten)]
    wait: SourceWaitArgs,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

/// The number of dead letters with one target and error.
#[derive(Serialize)]
struct SelectedRow<'a> {
    target: &'a str,
    records: u64,
    error: Option<&'a str>,
}

impl<'a> SelectedRow<'a> {
    fn of(count: &'a RedriveCount) -> Self {
        let error = Some(count.error.as_str()).filter(|error| !error.is_empty());
        SelectedRow { target: count.target.as_str(), records: count.records, error }
    }
}

impl Row for SelectedRow<'_> {
    const HEADERS: &'static [&'static str] = &["target", "records", "error"];

    fn cells(&self) -> Vec<String> {
        vec![self.target.to_owned(), self.records.to_string(), or_dash(self.error)]
    }
}

#[derive(Serialize)]
struct RedriveResult<'a> {
    topic: &'a str,
    selected: Vec<SelectedRow<'a>>,
    sent: u64,
    already_sent: u64,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    also_read: Vec<&'a str>,
    #[serde(flatten)]
    newer_state: Option<NewerState>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    errors: Vec<Value>,
}

impl<'a> RedriveResult<'a> {
    fn new(
        topic: &'a TopicName,
        plan: &'a Redrive,
        outcome: &RedriveOutcome,
        failures: &[Failure],
        out: Output,
    ) -> Self {
        let newer_state = NewerState {
            outdated: plan.outdated.max(outcome.held_back),
            held_back: outcome.held_back,
        };
        RedriveResult {
            topic: topic.as_str(),
            selected: plan.counts.iter().map(SelectedRow::of).collect(),
            sent: outcome.sent,
            already_sent: outcome.already_sent,
            also_read: plan.also_read.iter().map(TopicName::as_str).collect(),
            newer_state: Some(newer_state).filter(|state| state.outdated > 0),
            errors: failures.iter().map(|failure| out.error_json(failure)).collect(),
        }
    }
}

/// The records whose keys have newer state in a compacted target.
#[derive(Serialize)]
struct NewerState {
    outdated: u64,
    held_back: u64,
}

pub fn command() -> Subcommand {
    Subcommand::new("redrive", "Send dead letters back to their original topics", run)
        .details(
            "The original topic and partition come from the error headers of Spring Kafka, Spring \
             Cloud Stream, Quarkus, Kafka Connect, Kafka Streams, a share group or 'klog consume \
             --dead-letter'. The last failure wins. \
             A record that goes to another topic is partitioned by its key. Keys, \
             values and user headers keep their bytes, the error headers are removed, and the \
             timestamp is the current time. If a dead letter has only headers, its original is \
             fetched by offset.\n\nIf the key of a record has a newer value or a tombstone in a \
             compacted target, the record is held back and the command fails after it has sent \
             the others. --overwrite sends such records too.\n\n\
             The command first checks all selected records up to the current end offsets, and \
             prints their number by target and error. The offsets that it sends are stored in the \
             compacted topic __klog-redrive-TOPIC, in the same transactions as the records, and \
             every later run skips them. A new run fences an active one. Consumers with \
             isolation.level=read_committed therefore get each record once, even if a run is \
             killed. Other consumers also get the records of aborted transactions.",
        )
        .examples(&[
            (
                "klog topic redrive orders-dlt --dry-run",
                "Count the dead letters by target and error",
            ),
            (
                "klog topic redrive orders-dlt -o @-1h --grep \
                 'h:kafka_dlt-exception-message:timed out'",
                "Send back recent timeouts",
            ),
        ])
        .acls(RequiredAcls::REDRIVE.operations)
        .topic_acl_note(RequiredAcls::REDRIVE.topic_note)
        .complete("to", Names::Topics)
}

fn run(args: RedriveArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let mut filter = Filter::new(&args.filter, ctx)?;
    let name = |text: &str| TopicName::new(text).map_err(ClientError::from);
    let topic = name(&args.topic)?;
    let to = args.to.as_deref().map(name).transpose()?;
    let progress_topic = args.progress_topic.as_deref().map(name).transpose()?;

    let session = connect(ctx)?;
    let only = narrow(&mut filter.pipeline, &session, topic.as_str())?;
    let partitions = only.map(|partition| Partitions::from([partition])).or(args.partitions);
    let tps = session.partitions(topic.as_str(), partitions.as_ref())?;
    let timeout = args.wait.timeout();
    let wait = log_end::wait_until_readable(&session.client, &tps, filter.range.to, timeout, &out);
    if let Some((_, error)) = session.block_on(wait)?.pop_first() {
        return Err(error.into());
    }

    let params = RedriveParams {
        topic: topic.clone(),
        to,
        partitions,
        range: filter.range,
        offsets: None,
        again: args.again,
        overwrite: args.overwrite,
        progress_topic,
        rules: RedriveRules {
            allows_loss: args.allow_loss,
            names_partitioner: ctx.connection.property("partitioner").is_some(),
        },
    };
    check_names(&filter.pipeline, &session, std::slice::from_ref(&topic), || {
        params.progress(session.endpoint())
    })?;
    let plan = Redrive::plan(session.endpoint(), params, filter.predicate().as_deref_mut(), &out)?;
    if !out.json {
        print_preview(&plan, out)?;
    }

    let mut outcome = plan.outcome_before_sending();
    let summary = if plan.counts.is_empty() {
        format!("no records to send from {topic}")
    } else if args.confirm.dry_run {
        "nothing was changed (--dry-run)".to_owned()
    } else {
        confirm(&session, &plan, &topic, args.confirm.yes)?;
        let shutdown = signals::install(out)?;
        let start_time = Instant::now();
        outcome = send(&session, &plan, &shutdown, out)?;
        format!(
            "sent {} from {topic} in {:.2} s",
            count_of(outcome.sent, "record"),
            start_time.elapsed().as_secs_f64()
        )
    };

    let mut failures = failures_of(&outcome, args.again);
    match &plan.gap {
        Some(gap) if args.allow_loss => out.warn(&gap.message),
        Some(gap) => failures.push(gap.into()),
        None => {}
    }
    if out.json {
        out.print_json(&RedriveResult::new(&topic, &plan, &outcome, &failures, out))?;
    } else {
        for failure in &failures {
            out.error(failure);
        }
        out.info(summary);
    }
    if failures.is_empty() { Ok(()) } else { Err(SilentExit(FAILED).into()) }
}

/// Prints the number of selected records by target and error.
fn print_preview(plan: &Redrive, out: Output) -> anyhow::Result<()> {
    if !plan.counts.is_empty() {
        out.print_rows(plan.counts.iter().map(SelectedRow::of))?;
    }
    if plan.already_sent > 0 {
        out.info(format!(
            "skipping {} that earlier runs sent; --again includes them",
            count_of(plan.already_sent, "record")
        ));
    }
    Ok(())
}

fn confirm(session: &Session, plan: &Redrive, topic: &TopicName, yes: bool) -> Result<(), Failure> {
    let also_read = if plan.also_read.is_empty() {
        String::new()
    } else {
        format!(", reading {} too", list_of(&plan.also_read))
    };
    let records = count_of(plan.records(), "record");
    session.confirm(&format!("Send {records} from {topic}{also_read}?"), yes)
}

/// Sends the records of the plan, and shows the progress.
fn send(
    session: &Session,
    plan: &Redrive,
    shutdown: &CancellationToken,
    out: Output,
) -> anyhow::Result<RedriveOutcome> {
    let mut progress = out.progress("sent", Some(plan.records()), Unit::Records);
    let outcome = plan.send(
        session.endpoint(),
        Some(shutdown.clone()),
        &mut |count| progress.set(count),
        &out,
    )?;
    progress.clear();
    if outcome.already_sent > plan.already_sent {
        out.info(format!(
            "another run has sent {} since the preview",
            count_of(outcome.already_sent - plan.already_sent, "record")
        ));
    }
    Ok(outcome)
}

/// Returns the reasons why selected records were not sent.
fn failures_of(outcome: &RedriveOutcome, again: bool) -> Vec<Failure> {
    let mut failures = Vec::new();
    if !outcome.is_complete {
        let hint = if again {
            "with --again, another run repeats the records that this one sent"
        } else {
            "run the command again to resume"
        };
        failures.push(Failure::interrupted("interrupted before all records were sent").hint(hint));
    }
    if outcome.deleted > 0 {
        let message =
            format!("{} deleted since the preview", count_of(outcome.deleted, "selected record"));
        failures.push(Failure::failed(Code::SourceGap, message));
    }
    if outcome.held_back > 0 {
        let message = format!(
            "held back {} that may replace newer state in a compacted topic",
            count_of(outcome.held_back, "record")
        );
        let hint = "use --overwrite to send such records, or --to for another topic";
        failures.push(Failure::failed(Code::NewerState, message).hint(hint));
    }
    failures
}

/// The records share their transactions with the ledger, so the user's `acks` and
/// `enable.idempotence` cannot apply.
fn connect(ctx: &Context) -> anyhow::Result<Session> {
    let mut config = super::copy::client_config(ctx)?;
    let producer = &mut config.client.producer;
    if !producer.is_idempotent() {
        ctx.out
            .warn("ignoring acks and enable.idempotence: a redrive always writes in transactions");
        producer.acks = Acks::All;
        producer.idempotence = true;
    }
    super::copy::connect(config)
}
