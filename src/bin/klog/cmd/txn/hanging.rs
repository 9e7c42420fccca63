//! `klog txn producers` and `hanging`: what partitions know of transactions, and which of these no coordinator knows.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use clap::ArgMatches;
use klog::client::{ActiveProducer, ClientError, ErrorCode, PatternType, ResourceKind, TransactionFilter, TransactionInfo};
use klog::toolkit::format::time::{format_time, now_ms};
use klog::types::{ProducerId, TopicPartition};
use serde_json::{Value, json};

use crate::cmd::topic::{self, Missing};
use crate::flags::{duration, partitions};
use crate::output::Talk;
use crate::output::report::{Report, or_dash};
use crate::session::Session;

/// The longest that a transaction may be open, unless brokers were told otherwise (`transaction.max.timeout.ms`).
const TRANSACTION_MAX: Duration = Duration::from_secs(900);

/// What is said where [`some_are_hidden`].
pub const HIDDEN: &str = "not authorized to describe all transactional ids";

/// A producer with a transaction that is open in a partition.
pub type Open = (TopicPartition, ActiveProducer);

/// Shows what partitions remember.
pub fn producers(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let session = Session::open(matches, talk)?;
    let (tps, missing) = chosen(&session, matches, true)?;
    const HEADERS: &[&str] = &["topic", "partition", "producer", "epoch", "sequence", "last written", "open from"];
    let mut report = Report::new(talk, "producers", HEADERS);
    for (tp, producers) in session.wait(session.client.admin().describe_producers(&tps))? {
        match producers {
            Ok(producers) => producers.iter().for_each(|producer| report.add(row(&tp, producer), object(&tp, producer))),
            Err(error) => report.fail(json!({ "topic": tp.topic.as_str(), "partition": tp.partition.get() }), error),
        }
    }
    finish(report, missing)
}

/// Finds hanging transactions.
pub fn run(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let silent_for = duration(matches, "longer-than")?.unwrap_or(TRANSACTION_MAX);
    let session = Session::open(matches, talk)?;
    session.prefer_current();
    // A transaction of positions can hang too.
    let (tps, missing) = chosen(&session, matches, true)?;
    const HEADERS: &[&str] = &["topic", "partition", "producer", "epoch", "sequence", "last written", "open from"];
    let mut report = Report::new(talk, "hanging", HEADERS);
    let before = now_ms().saturating_sub(i64::try_from(silent_for.as_millis()).unwrap_or(i64::MAX));
    let mut open: Vec<Open> = Vec::new();
    for (tp, producers) in session.wait(session.client.admin().describe_producers(&tps))? {
        match producers {
            Ok(producers) => open.extend(producers.into_iter().filter(|p| is_silent(p, before)).map(|producer| (tp.clone(), producer))),
            Err(error) => report.fail(json!({ "topic": tp.topic.as_str(), "partition": tp.partition.get() }), error),
        }
    }
    let known = Known::read(&session, &open)?;
    open.retain(|(tp, producer)| known.owner(tp, producer).is_none());
    let hanging = still_open(&session, open)?;
    if !hanging.is_empty() && some_are_hidden(&session)? {
        talk.warn(format!("{HIDDEN}: these may be healthy transactions of other users"));
    }
    hanging.iter().for_each(|(tp, producer)| report.add(row(tp, producer), object(tp, producer)));
    finish(report, missing)?;
    if hanging.is_empty() {
        talk.note("no hanging transactions");
    }
    Ok(())
}

/// Those that have not ended since: coordinators do not know a transaction either that they have just ended.
pub fn still_open(session: &Session, mut open: Vec<Open>) -> Result<Vec<Open>, ClientError> {
    let tps: BTreeSet<TopicPartition> = open.iter().map(|(tp, _)| tp.clone()).collect();
    for (described, now) in session.wait(session.client.admin().describe_producers(&Vec::from_iter(tps)))? {
        let now = now?;
        open.retain(|(tp, was)| *tp != described || now.iter().any(|is| (is.id, is.open_from) == (was.id, was.open_from)));
    }
    Ok(open)
}

/// Whether there can be transactional ids that coordinators keep from us: their lists leave those out without a word. They tell by
/// refusing a question about one: of each that an access rule names, as far as we may read those, and of one that none does.
pub fn some_are_hidden(session: &Session) -> Result<bool, ClientError> {
    let admin = session.client.admin();
    let rules = match session.wait(admin.describe_acls()) {
        Ok(rules) => rules,
        // Hosted brokers keep rules of their own.
        Err(error) if !error.is_retriable() => Vec::new(),
        Err(error) => return Err(error),
    };
    let any = format!("{:016x}", fastrand::u64(..));
    let named = rules.into_iter().filter(|acl| acl.kind == ResourceKind::TransactionalId).map(|acl| match acl.pattern {
        PatternType::Literal => acl.name,
        PatternType::Prefixed => acl.name + &any,
    });
    let ids: BTreeSet<String> = named.chain([any.clone()]).collect();
    let asked = session.wait(admin.describe_transactions(&Vec::from_iter(ids)))?;
    Ok(asked.iter().any(|(_, info)| info.as_ref().is_err_and(|error| error.code() == Some(ErrorCode::TransactionalIdAuthorizationFailed))))
}

fn is_silent(producer: &ActiveProducer, before: i64) -> bool {
    producer.open_from.is_some() && producer.last_written.is_none_or(|last| last.0 <= before)
}

/// What coordinators know of the producers of open transactions.
pub struct Known {
    transactions: BTreeMap<ProducerId, TransactionInfo>,
}

impl Known {
    /// Asks every coordinator.
    pub fn read(session: &Session, open: &[Open]) -> Result<Known, ClientError> {
        let admin = session.client.admin();
        let producer_ids: BTreeSet<ProducerId> = open.iter().map(|(_, producer)| producer.id).collect();
        if producer_ids.is_empty() {
            return Ok(Known { transactions: BTreeMap::new() });
        }
        let filter = TransactionFilter { producer_ids: producer_ids.into_iter().collect(), ..TransactionFilter::default() };
        let (listed, mut unheard) = session.wait(admin.list_transactions(&filter))?;
        // Without an answer nobody can say that a transaction hangs.
        if let Some((_, error)) = unheard.pop_first() {
            return Err(error);
        }
        let ids: Vec<String> = listed.into_iter().map(|listing| listing.id).collect();
        let mut transactions = BTreeMap::new();
        for (_, info) in session.wait(admin.describe_transactions(&ids))? {
            let info = info?;
            transactions.extend(info.producer.map(|(id, _)| (id, info)));
        }
        Ok(Known { transactions })
    }

    /// The transactional id whose coordinator will end the producer's transaction in this partition.
    pub fn owner(&self, tp: &TopicPartition, producer: &ActiveProducer) -> Option<&str> {
        self.transactions.get(&producer.id).filter(|info| info.partitions.contains(tp)).map(|info| info.id.as_str())
    }
}

fn chosen(session: &Session, matches: &ArgMatches, internal: bool) -> anyhow::Result<(Vec<TopicPartition>, Vec<Missing>)> {
    let wanted = partitions(matches, "partitions")?;
    let (topics, mut missing) = topic::find(session, matches, internal)?;
    missing.extend(topic::lacking(matches, &topics, wanted.as_ref()));
    let mut tps = Vec::new();
    for topic in topics {
        let all = topic.partitions.iter().map(|partition| partition.index);
        let fits = all.filter(|index| wanted.as_ref().is_none_or(|wanted| wanted.contains(&index.get())));
        tps.extend(fits.map(|partition| TopicPartition { topic: topic.name.clone(), partition }));
    }
    Ok((tps, missing))
}

fn row(tp: &TopicPartition, producer: &ActiveProducer) -> Vec<String> {
    vec![
        tp.topic.to_string(),
        tp.partition.to_string(),
        producer.id.to_string(),
        producer.epoch.to_string(),
        or_dash(producer.last_sequence),
        or_dash(producer.last_written.map(|at| format_time(at.0))),
        or_dash(producer.open_from),
    ]
}

fn object(tp: &TopicPartition, producer: &ActiveProducer) -> Value {
    json!({
        "topic": tp.topic.as_str(), "partition": tp.partition.get(), "producer_id": producer.id.get(),
        "producer_epoch": producer.epoch.get(), "last_sequence": producer.last_sequence,
        "last_written": producer.last_written.map(|at| at.0), "coordinator_epoch": producer.coordinator_epoch,
        "open_from": producer.open_from.map(|offset| offset.get()),
    })
}

fn finish(mut report: Report, missing: Vec<Missing>) -> anyhow::Result<()> {
    for missing in missing {
        report.fail(json!({ "topic": missing.name }), missing.failure);
    }
    report.finish()
}
