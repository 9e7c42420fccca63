//! `klog txn list` and `describe`.

use clap::ArgMatches;
use klog::client::{TransactionFilter, TransactionListing};
use klog::types::ProducerId;
use serde_json::json;

use super::{open_for, show_duration};
use crate::cmd::topic::Missing;
use crate::exit::Failure;
use crate::flags::{duration, names, patterns, texts};
use crate::output::Talk;
use crate::output::report::{Report, list_of, or_dash};
use crate::session::Session;

/// Lists transactional ids.
pub fn run(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let producer = |text: &str| {
        let id = text.parse().ok().and_then(ProducerId::new);
        id.ok_or_else(|| Failure::usage(format!("invalid --producer-id '{text}': expected a non-negative integer")))
    };
    let filter = TransactionFilter {
        states: texts(matches, "state").into_iter().map(str::to_owned).collect(),
        producer_ids: texts(matches, "producer-id").into_iter().map(producer).collect::<Result<_, _>>()?,
        open_longer_than: duration(matches, "longer-than")?,
    };
    let session = Session::open(matches, talk)?;
    let (found, missing) = find(&session, matches, &filter)?;
    let mut report = Report::new(talk, "transactions", &["transactional id", "state", "producer", "coordinator"]);
    for listing in found {
        let object = json!({
            "transactional_id": listing.id, "state": listing.state, "producer_id": listing.producer_id,
            "coordinator": listing.coordinator.get(),
        });
        report.add(vec![listing.id, listing.state, listing.producer_id.to_string(), listing.coordinator.to_string()], object);
    }
    for missing in missing {
        report.fail(json!({ "transactional_id": missing.name }), missing.failure);
    }
    report.finish()
}

/// Shows transactional ids.
pub fn describe(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let session = Session::open(matches, talk)?;
    let (ids, missing) = match matches.get_flag("regex") {
        true => {
            let (found, missing) = find(&session, matches, &TransactionFilter::default())?;
            (found.into_iter().map(|listing| listing.id).collect(), missing)
        }
        false => (names(matches, "id").into_iter().map(str::to_owned).collect::<Vec<_>>(), Vec::new()),
    };
    const HEADERS: &[&str] = &["transactional id", "state", "producer", "epoch", "coordinator", "timeout", "open for", "partitions"];
    let mut report = Report::new(talk, "transactions", HEADERS);
    for (id, info) in session.wait(session.client.admin().describe_transactions(&ids))? {
        let info = match info {
            Ok(info) => info,
            Err(error) => {
                report.fail(json!({ "transactional_id": id }), error);
                continue;
            }
        };
        let open = open_for(&info);
        let (producer, epoch) = info.producer.unzip();
        let row = vec![
            id,
            info.state.clone(),
            or_dash(producer),
            or_dash(epoch),
            info.coordinator.to_string(),
            show_duration(info.timeout),
            or_dash(open.map(show_duration)),
            list_of(&info.partitions),
        ];
        let partitions = info.partitions.iter().map(|tp| json!({ "topic": tp.topic.as_str(), "partition": tp.partition.get() }));
        let object = json!({
            "transactional_id": info.id, "state": info.state, "producer_id": producer.map(|id| id.get()),
            "producer_epoch": epoch.map(|epoch| epoch.get()), "coordinator": info.coordinator.get(),
            "timeout_ms": info.timeout.as_millis() as u64, "started": info.started.map(|at| at.0),
            "open_ms": open.map(|open| open.as_millis() as u64), "partitions": partitions.collect::<Vec<_>>(),
        });
        report.add(row, object);
    }
    for missing in missing {
        report.fail(json!({ "transactional_id": missing.name }), missing.failure);
    }
    report.finish()
}

/// Transactional ids by name, or by patterns with `-r`; all of them where none is named.
fn find(session: &Session, matches: &ArgMatches, filter: &TransactionFilter) -> anyhow::Result<(Vec<TransactionListing>, Vec<Missing>)> {
    let named = names(matches, "id");
    let patterns = match matches.get_flag("regex") {
        true => patterns(&named)?,
        false => {
            patterns(&named.iter().map(|name| regex::escape(name)).collect::<Vec<_>>().iter().map(String::as_str).collect::<Vec<_>>())?
        }
    };
    let (all, unheard) = session.wait(session.client.admin().list_transactions(filter))?;
    let unheard = Missing::of_brokers(unheard, "transactions", all.is_empty())?;
    let fits = |listing: &TransactionListing| patterns.is_empty() || patterns.iter().any(|(_, pattern)| pattern.is_match(&listing.id));
    let found: Vec<TransactionListing> = all.into_iter().filter(fits).collect();
    // With filters a name that is left out may well be there.
    let unused = named
        .iter()
        .zip(&patterns)
        .filter(|(_, (_, pattern))| *filter == TransactionFilter::default() && !found.iter().any(|listing| pattern.is_match(&listing.id)));
    let missing = unused.map(|(name, _)| Missing {
        name: (*name).to_owned(),
        failure: Failure::failed("unknown_transactional_id", format!("no transactional id matches '{name}'"))
            .hint("list transactional ids with 'klog txn list'"),
    });
    let missing = unheard.into_iter().chain(missing).collect();
    Ok((found, missing))
}
