//! `klog txn list`.

use std::time::Duration;

use klog::client::{TransactionFilter, TransactionListing};
use klog::types::ProducerId;
use regex::Regex;
use serde::Serialize;

use crate::args::{self, InvalidValue};
use crate::cmd::topic::Missing;
use crate::command::Subcommand;
use crate::context::Context;
use crate::error::{Code, Failure};
use crate::output::keys::TransactionKey;
use crate::output::report::{Report, Row};
use crate::session::Session;

const STATES: [&str; 8] = [
    "Empty",
    "Ongoing",
    "PrepareCommit",
    "PrepareAbort",
    "CompleteCommit",
    "CompleteAbort",
    "PrepareEpochFence",
    "Dead",
];

#[derive(clap::Args)]
struct ListArgs {
    /// Transactional IDs
    id: Vec<String>,
    /// Treat names as regular expressions
    ///
    /// Each must match a whole name.
    #[arg(short, long)]
    regex: bool,
    /// Filter by state, e.g. Ongoing (repeatable)
    #[arg(long, value_parser = STATES)]
    state: Vec<String>,
    /// Filter by producer ID (repeatable)
    #[arg(long, value_name = "N", value_parser = parse_producer_id)]
    producer_id: Vec<ProducerId>,
    /// Only transactions open for longer, e.g. 30s
    #[arg(long, value_name = "DURATION", value_parser = args::duration)]
    longer_than: Option<Duration>,
}

#[derive(Serialize)]
struct ListingRow {
    transactional_id: String,
    state: String,
    producer_id: i64,
    coordinator: i32,
}

impl ListingRow {
    fn of(listing: TransactionListing) -> Self {
        ListingRow {
            transactional_id: listing.id,
            state: listing.state,
            producer_id: listing.producer_id,
            coordinator: listing.coordinator.get(),
        }
    }
}

impl Row for ListingRow {
    const HEADERS: &'static [&'static str] =
        &["transactional id", "state", "producer", "coordinator"];

    fn cells(&self) -> Vec<String> {
        vec![
            self.transactional_id.clone(),
            self.state.clone(),
            self.producer_id.to_string(),
            self.coordinator.to_string(),
        ]
    }
}

pub fn command() -> Subcommand {
    Subcommand::new("list", "List transactional IDs and their transaction state", run)
        .examples(&[("klog txn list --state Ongoing", "List open transactions")])
}

fn parse_producer_id(text: &str) -> Result<ProducerId, InvalidValue> {
    text.parse()
        .ok()
        .and_then(ProducerId::new)
        .ok_or_else(|| InvalidValue::new("expected a non-negative integer"))
}

fn run(args: ListArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let patterns = id_patterns(&args.id, args.regex)?;
    let filter = TransactionFilter {
        states: args.state,
        producer_ids: args.producer_id,
        open_longer_than: args.longer_than,
    };
    let session = Session::open(ctx)?;
    let (found, missing) = find(&session, &patterns, &filter)?;
    let mut report = Report::new(out, "transactions");
    for listing in found {
        report.add(ListingRow::of(listing));
    }
    for missing in missing {
        report.fail(TransactionKey { transactional_id: &missing.name }, missing.failure);
    }
    report.finish()
}

/// Returns each id with a regular expression for it. Ids are matched literally unless `regex` is
/// set.
pub fn id_patterns(ids: &[String], regex: bool) -> Result<Vec<(String, Regex)>, Failure> {
    let ids = args::unique(ids);
    let sources: Vec<String> =
        ids.iter().map(|id| if regex { id.to_string() } else { regex::escape(id) }).collect();
    Ok(ids
        .into_iter()
        .zip(args::patterns(&sources)?)
        .map(|(id, (_, pattern))| (id.to_owned(), pattern))
        .collect())
}

/// Lists the transactional ids that match any pattern, or all if there is no pattern.
pub fn find(
    session: &Session,
    patterns: &[(String, Regex)],
    filter: &TransactionFilter,
) -> anyhow::Result<(Vec<TransactionListing>, Vec<Missing>)> {
    let (all, broker_errors) =
        session.block_on(session.client.admin().list_transactions(filter))?;
    let broker_errors = Missing::from_broker_errors(broker_errors, "transactions", all.is_empty())?;
    let is_match = |listing: &TransactionListing| {
        patterns.is_empty() || patterns.iter().any(|(_, pattern)| pattern.is_match(&listing.id))
    };
    let found: Vec<TransactionListing> = all.into_iter().filter(is_match).collect();
    // With a filter, an id without a match may still exist.
    let unmatched = patterns.iter().filter(|(_, pattern)| {
        *filter == TransactionFilter::default()
            && !found.iter().any(|listing| pattern.is_match(&listing.id))
    });
    let missing = unmatched.map(|(name, _)| Missing {
        name: name.clone(),
        failure: Failure::failed(
            Code::UnknownTransactionalId,
            format!("no transactional id matches '{name}'"),
        )
        .hint("list transactional ids with 'klog txn list'"),
    });
    let missing = broker_errors.into_iter().chain(missing).collect();
    Ok((found, missing))
}
