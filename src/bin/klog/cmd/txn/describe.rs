//! `klog txn describe`.

use std::time::Duration;

use klog::client::{TransactionFilter, TransactionInfo};
use klog::internal::records::time::now_ms;
use serde::Serialize;

use super::list::{find, id_patterns};
use crate::args;
use crate::command::Subcommand;
use crate::context::Context;
use crate::output::keys::{PartitionKey, TransactionKey};
use crate::output::report::{Report, Row, list_of, or_dash};
use crate::session::Session;

#[derive(clap::Args)]
struct DescribeArgs {
    /// Transactional IDs
    #[arg(required = true)]
    id: Vec<String>,
    /// Treat names as regular expressions
    ///
    /// Each must match a whole name.
    #[arg(short, long)]
    regex: bool,
}

#[derive(Serialize)]
struct TransactionRow {
    transactional_id: String,
    state: String,
    producer_id: Option<i64>,
    producer_epoch: Option<i16>,
    coordinator: i32,
    timeout_ms: u64,
    started: Option<i64>,
    open_ms: Option<u64>,
    partitions: Vec<PartitionKey>,
    #[serde(skip)]
    partition_names: String,
}

impl TransactionRow {
    fn of(info: &TransactionInfo) -> Self {
        let (producer, epoch) = info.producer.unzip();
        TransactionRow {
            transactional_id: info.id.clone(),
            state: info.state.clone(),
            producer_id: producer.map(|id| id.get()),
            producer_epoch: epoch.map(|epoch| epoch.get()),
            coordinator: info.coordinator.get(),
            timeout_ms: info.timeout.as_millis() as u64,
            started: info.started.map(|at| at.0),
            open_ms: open_for(info).map(|open| open.as_millis() as u64),
            partitions: info.partitions.iter().map(PartitionKey::of).collect(),
            partition_names: list_of(&info.partitions),
        }
    }
}

impl Row for TransactionRow {
    const HEADERS: &'static [&'static str] = &[
        "transactional id",
        "state",
        "producer",
        "epoch",
        "coordinator",
        "timeout",
        "open for",
        "partitions",
    ];

    fn cells(&self) -> Vec<String> {
        vec![
            self.transactional_id.clone(),
            self.state.clone(),
            or_dash(self.producer_id),
            or_dash(self.producer_epoch),
            self.coordinator.to_string(),
            format_duration(Duration::from_millis(self.timeout_ms)),
            or_dash(self.open_ms.map(Duration::from_millis).map(format_duration)),
            self.partition_names.clone(),
        ]
    }
}

pub fn command() -> Subcommand {
    Subcommand::new("describe", "Show a transaction's producer, state and partitions", run)
        .examples(&[("klog txn describe payments", "Describe the transactional ID 'payments'")])
}

fn run(args: DescribeArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let patterns = args.regex.then(|| id_patterns(&args.id, true)).transpose()?;
    let session = Session::open(ctx)?;
    let (ids, missing): (Vec<String>, _) = match patterns {
        Some(patterns) => {
            let (found, missing) = find(&session, &patterns, &TransactionFilter::default())?;
            (found.into_iter().map(|listing| listing.id).collect(), missing)
        }
        None => (args::unique(&args.id).into_iter().map(str::to_owned).collect(), Vec::new()),
    };

    let mut report = Report::new(out, "transactions");
    for (id, info) in session.block_on(session.client.admin().describe_transactions(&ids))? {
        match info {
            Ok(info) => report.add(TransactionRow::of(&info)),
            Err(error) => report.fail(TransactionKey { transactional_id: &id }, error),
        }
    }
    for missing in missing {
        report.fail(TransactionKey { transactional_id: &missing.name }, missing.failure);
    }
    report.finish()
}

/// Returns how long the transaction has been open, or `None` if it has completed.
fn open_for(info: &TransactionInfo) -> Option<Duration> {
    if info.is_ended() {
        return None;
    }
    let started = info.started?;
    Some(Duration::from_millis(u64::try_from(now_ms() - started.0).unwrap_or_default()))
}

/// Formats a duration with two significant units, such as `950ms`, `12.3s`, `5m10s` or `2d4h`.
fn format_duration(duration: Duration) -> String {
    let seconds = duration.as_secs();
    let ms = duration.subsec_millis();
    match seconds {
        0 => format!("{ms}ms"),
        1..60 => format!("{seconds}.{}s", ms / 100),
        60..3600 => format!("{}m{}s", seconds / 60, seconds % 60),
        3600..86_400 => format!("{}h{}m", seconds / 3600, seconds % 3600 / 60),
        _ => format!("{}d{}h", seconds / 86_400, seconds % 86_400 / 3600),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_have_two_units() {
        for (ms, expected) in [
            (0, "0ms"),
            (950, "950ms"),
            (12_345, "12.3s"),
            (310_000, "5m10s"),
            (10_920_000, "3h2m"),
            (187_200_000, "2d4h"),
        ] {
            assert_eq!(format_duration(Duration::from_millis(ms)), expected);
        }
    }
}
