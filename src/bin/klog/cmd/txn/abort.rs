//! `klog txn abort`: open transactions by transactional id, and hanging ones by where they begin.

use clap::ArgMatches;
use klog::client::{ActiveProducer, ClientError, TransactionInfo};
use klog::types::{Offset, PartitionIndex, TopicName, TopicPartition};
use serde_json::json;

use super::hanging::{HIDDEN, Known, some_are_hidden, still_open};
use crate::exit::Failure;
use crate::exit::advice::ASK_ADMIN;
use crate::exit::advice::word;
use crate::flags::{names, number, text};
use crate::output::Talk;
use crate::output::report::Report;
use crate::session::Session;

/// Aborts what was named.
pub fn run(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let ids: Vec<String> = names(matches, "id").into_iter().map(str::to_owned).collect();
    let place = (text(matches, "topic"), number::<i32>(matches, "partition")?, number::<i64>(matches, "offset")?);
    match (ids.is_empty(), place) {
        (false, (None, None, None)) => of_ids(&ids, matches, talk),
        (true, (Some(topic), Some(partition), Some(offset))) => {
            let refused = || Failure::usage(format!("invalid -p {partition} -o {offset}: both must be 0 or greater"));
            let topic = TopicName::new(topic).map_err(ClientError::from)?;
            let tp = TopicPartition { topic, partition: PartitionIndex::new(partition).ok_or_else(refused)? };
            hanging(&tp, Offset::new(offset).ok_or_else(refused)?, matches, talk)
        }
        (_, _) => Err(Failure::usage("specify either transactional ids, or a hanging transaction with -t, -p and -o")
            .hint("find them with 'klog txn list' or 'klog txn hanging'")
            .into()),
    }
}

fn of_ids(ids: &[String], matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    // A former coordinator knows nothing of what was begun since.
    let session = Session::open_current(matches, talk)?;
    let admin = session.client.admin();
    let mut report = Report::new(talk, "transactions", &["transactional id", "result"]);
    let mut open = Vec::new();
    for (id, info) in session.wait(admin.describe_transactions(ids))? {
        match info {
            Ok(info) if info.is_open() => open.push(info),
            Ok(info) => add(&mut report, &info),
            Err(error) => report.fail(json!({ "transactional_id": id }), error),
        }
    }
    if talk.dry {
        for TransactionInfo { id, state, .. } in &open {
            report.add(vec![id.clone(), "would be aborted".into()], json!({ "transactional_id": id, "aborted": false, "found": state }));
        }
    } else if !open.is_empty() {
        let (names, is_sure) = (open.iter().map(|info| info.id.as_str()).collect::<Vec<_>>().join(", "), matches.get_flag("yes"));
        session.confirm(talk, &format!("Abort the open transactions of {names} and fence their producers?"), is_sure)?;
        for info @ TransactionInfo { id, .. } in &open {
            match abort(&session, info, is_sure) {
                Ok(found) => add(&mut report, &found),
                Err(error) => report.fail(json!({ "transactional_id": id }), error),
            }
        }
    }
    report.finish()
}

/// What became of a transaction that was found so: an open one was aborted.
fn add(report: &mut Report, found: &TransactionInfo) {
    let result = match found.state.as_str() {
        _ if found.is_open() => "aborted",
        _ if found.is_ended() => "nothing was open",
        "PrepareCommit" => "is being committed",
        _ => "is being aborted",
    };
    let object = json!({ "transactional_id": found.id, "aborted": found.is_open(), "found": found.state });
    report.add(vec![found.id.clone(), result.to_owned()], object);
}

/// Gives how it was found. Unless `any` will do, it fails where that is not the very one that `was` open.
fn abort(session: &Session, was: &TransactionInfo, any: bool) -> anyhow::Result<TransactionInfo> {
    let admin = session.client.admin();
    // An answer takes its time, so do the ids before this one, and who commits meanwhile is fenced without a word about that.
    let now = session.wait(admin.describe_transaction(&was.id))?;
    if !any && (!now.is_open() || (now.producer, now.started) != (was.producer, was.started)) {
        return Err(ended_meanwhile(&format!("the transaction of '{}'", was.id))
            .hint("use -y to abort whichever transaction is open")
            .into());
    }
    if now.is_open() {
        session.wait(admin.fence_producer(&was.id))?;
    }
    Ok(now)
}

fn ended_meanwhile(which: &str) -> Failure {
    Failure::failed("unknown_transaction", format!("{which} has already ended and may have committed; nothing was aborted"))
}

fn hanging(tp: &TopicPartition, offset: Offset, matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    // To a former coordinator a healthy transaction hangs.
    let session = Session::open_current(matches, talk)?;
    let admin = session.client.admin();
    let mut producers = Vec::new();
    for (_, found) in session.wait(admin.describe_producers(std::slice::from_ref(tp)))? {
        producers.extend(found?);
    }
    let Some(producer) = producers.into_iter().find(|producer| producer.open_from == Some(offset)) else {
        let failure = Failure::failed("unknown_transaction", format!("{tp}: no open transaction begins at offset {offset}"));
        return Err(failure.hint(format!("list the start offsets of open transactions with 'klog txn producers {}'", tp.topic)).into());
    };
    let open: (TopicPartition, ActiveProducer) = (tp.clone(), producer);
    if let Some(id) = Known::read(&session, std::slice::from_ref(&open))?.owner(tp, &producer) {
        let failure = Failure::failed("not_hanging", format!("{tp}: the transaction is not hanging: its coordinator tracks it as '{id}'"));
        return Err(failure.hint(format!("to abort it in all partitions, run: klog txn abort {}", word(id))).into());
    }
    // A healthy one would be committed in its other partitions, and not in this one.
    if some_are_hidden(&session)? {
        let failure = Failure::failed("not_known_to_hang", format!("{tp}: cannot determine whether the transaction is hanging: {HIDDEN}"));
        return Err(failure.hint(format!("{ASK_ADMIN}: klog acl add describe --user NAME --txn-id '*'")).into());
    }
    let mut report = Report::new(talk, "transactions", &["topic", "partition", "producer", "open from", "result"]);
    let row =
        |result: &str| vec![tp.topic.to_string(), tp.partition.to_string(), producer.id.to_string(), offset.to_string(), result.to_owned()];
    let object = |aborted: bool| {
        json!({
            "topic": tp.topic.as_str(), "partition": tp.partition.get(), "producer_id": producer.id.get(), "open_from": offset.get(),
            "aborted": aborted,
        })
    };
    if talk.dry {
        report.add(row("would be aborted"), object(false));
        return report.finish();
    }
    session.confirm(
        talk,
        &format!("Abort the transaction of producer {} that begins at offset {offset} of {tp}?", producer.id),
        matches.get_flag("yes"),
    )?;
    // The marker would end the producer's next transaction just as well.
    if still_open(&session, vec![open])?.is_empty() {
        return Err(ended_meanwhile(&format!("the transaction at offset {offset} of {tp}")).into());
    }
    session.wait(admin.abort_in_partition(tp, &producer))?;
    report.add(row("aborted"), object(true));
    report.finish()
}
