//! `klog txn producers`: shows the producer state of partitions.

use klog::client::ActiveProducer;
use klog::internal::records::time::format_time;
use klog::types::TopicPartition;
use serde::Serialize;

use crate::args::{self, Partitions};
use crate::cmd::topic::{Missing, TopicSelector};
use crate::command::Subcommand;
use crate::context::Context;
use crate::output::keys::{PartitionKey, TopicKey};
use crate::output::report::{Report, Row, or_dash};
use crate::session::Session;

#[derive(clap::Args)]
struct ProducersArgs {
    /// Topic names
    #[arg(required = true)]
    topic: Vec<String>,
    /// Treat names as regular expressions
    ///
    /// Each must match a whole name.
    #[arg(short, long)]
    regex: bool,
    /// Only these partitions, e.g. 0,1,5-7
    #[arg(short, long, value_name = "N,…", value_parser = args::partitions)]
    partitions: Option<Partitions>,
}

/// A producer's state in one partition.
#[derive(Serialize)]
pub struct ProducerRow {
    #[serde(flatten)]
    tp: PartitionKey,
    producer_id: i64,
    producer_epoch: i16,
    last_sequence: Option<i32>,
    last_written: Option<i64>,
    coordinator_epoch: Option<i32>,
    open_from: Option<i64>,
}

impl ProducerRow {
    pub fn new(tp: &TopicPartition, producer: &ActiveProducer) -> Self {
        ProducerRow {
            tp: PartitionKey::of(tp),
            producer_id: producer.id.get(),
            producer_epoch: producer.epoch.get(),
            last_sequence: producer.last_sequence,
            last_written: producer.last_written.map(|at| at.0),
            coordinator_epoch: producer.coordinator_epoch,
            open_from: producer.open_from.map(|offset| offset.get()),
        }
    }
}

impl Row for ProducerRow {
    const HEADERS: &'static [&'static str] =
        &["topic", "partition", "producer", "epoch", "sequence", "last written", "open from"];

    fn cells(&self) -> Vec<String> {
        vec![
            self.tp.topic.clone(),
            self.tp.partition.to_string(),
            self.producer_id.to_string(),
            self.producer_epoch.to_string(),
            or_dash(self.last_sequence),
            or_dash(self.last_written.map(format_time)),
            or_dash(self.open_from),
        ]
    }
}

pub fn command() -> Subcommand {
    Subcommand::new("producers", "Show the idempotent producer state of partitions", run)
        .details(
            "OPEN FROM is the first offset of the producer's open transaction in the partition.",
        )
        .examples(&[("klog txn producers orders -p 0", "List the producers of partition 0")])
}

fn run(args: ProducersArgs, ctx: &Context) -> anyhow::Result<()> {
    let selector = TopicSelector::new(&args.topic, args.regex)?;
    let session = Session::open(ctx)?;
    let (tps, missing) = select_partitions(&session, &selector, args.partitions.as_ref())?;
    let mut report = Report::new(ctx.out, "producers");
    for (tp, producers) in session.block_on(session.client.admin().describe_producers(&tps))? {
        match producers {
            Ok(producers) => {
                for producer in &producers {
                    report.add(ProducerRow::new(&tp, producer));
                }
            }
            Err(error) => report.fail(PartitionKey::of(&tp), error),
        }
    }
    finish(report, missing)
}

/// Includes internal topics, because transactions also write to `__consumer_offsets`.
pub fn select_partitions(
    session: &Session,
    selector: &TopicSelector,
    wanted: Option<&Partitions>,
) -> anyhow::Result<(Vec<TopicPartition>, Vec<Missing>)> {
    let (topics, mut missing) = selector.find(session, true)?;
    missing.extend(selector.missing_partitions(&topics, wanted));
    let mut tps = Vec::new();
    for topic in topics {
        let all = topic.partitions.iter().map(|partition| partition.index);
        let selected =
            all.filter(|index| wanted.is_none_or(|wanted| wanted.contains(&index.get())));
        tps.extend(
            selected.map(|partition| TopicPartition { topic: topic.name.clone(), partition }),
        );
    }
    Ok((tps, missing))
}

pub fn finish(mut report: Report<ProducerRow>, missing: Vec<Missing>) -> anyhow::Result<()> {
    for missing in missing {
        report.fail(TopicKey { topic: &missing.name }, missing.failure);
    }
    report.finish()
}
