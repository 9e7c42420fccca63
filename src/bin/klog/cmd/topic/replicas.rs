//! `klog topic replicas`: more or fewer replicas, or others; what is moving; taking a move back.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use clap::ArgMatches;
use klog::client::{ClientError, Cluster, PartitionInfo, Reassignment, TopicInfo, Topics};
use klog::toolkit::reassignment::{self, ReplicaChange};
use klog::types::{BrokerId, TopicPartition};
use serde_json::{Value, json};

use super::{find, lacking};
use crate::exit::Failure;
use crate::flags::{self, assignment, duration, number, text, texts};
use crate::output::report::{Report, count_of, list_of};
use crate::output::{Talk, Unit};
use crate::process::signals::Stop;
use crate::session::Session;

/// How long a move is waited for where nothing else is said.
const WAIT_MAX: Duration = Duration::from_secs(300);
/// How long brokers may take to hear of its end.
const KNOWN_WITHIN: Duration = Duration::from_secs(5);
/// How often it is looked at.
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// The hint about a move that is waited for no longer.
const GOES_ON: &str = "the reassignment continues; check it with 'klog topic replicas' or revert it with --cancel";

/// What the flags wish for.
enum Wish {
    Show,
    Cancel,
    /// One list a partition.
    Exactly(Vec<Vec<BrokerId>>),
    Spread {
        count: Option<usize>,
        on: Vec<BrokerId>,
    },
}

/// Shows what is moving, or moves.
pub fn run(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let wish = wish(matches)?;
    let wait = duration(matches, "timeout")?.unwrap_or(WAIT_MAX);
    let partitions = flags::partitions(matches, "partitions")?;
    if texts(matches, "topic").is_empty() && !matches!(wish, Wish::Show) {
        return Err(Failure::usage("no topic specified").hint("use 'klog topic replicas TOPIC -r N'").into());
    }
    let session = Session::open_current(matches, talk)?;
    let (topics, missing) = find(&session, matches, true)?;
    let wanted = |partition: &PartitionInfo| partitions.as_ref().is_none_or(|wanted| wanted.contains(&partition.index.get()));
    let mut report = Report::new(talk, "partitions", &["topic", "partition", "from", "to", "result"]);
    for missing in missing.into_iter().chain(lacking(matches, &topics, partitions.as_ref())) {
        report.fail(json!({ "topic": missing.name }), missing.failure);
    }
    let tps: Vec<TopicPartition> =
        topics.iter().flat_map(|topic| topic.partitions.iter().filter(|p| wanted(p)).map(|partition| topic.tp(partition))).collect();
    match wish {
        Wish::Show => show(&session, &tps, &mut report)?,
        Wish::Cancel => cancel(&session, &tps, matches, talk, &mut report)?,
        Wish::Exactly(_) | Wish::Spread { .. } => {
            let (cluster, moving) = session.wait(session.client.admin().after_reassignments())?;
            let mut moves = Vec::new();
            for topic in topics.iter().map(|topic| cluster.topics.get(&topic.name).unwrap_or(topic)) {
                for each in moves_of(&cluster, topic, &wish, &wanted)? {
                    match moving.iter().find(|moving| moving.tp == each.tp) {
                        Some(moving) => moves.push(ReplicaChange { from: moving.origin(), ..each }),
                        None if each.from == each.to => add(&mut report, &each, "as it is"),
                        None => moves.push(each),
                    }
                }
            }
            let added = moves.iter().flat_map(|each| each.to.iter().filter(|id| !each.from.contains(id)));
            for id in added.filter(|id| !cluster.brokers.contains_key(id)).collect::<BTreeSet<_>>() {
                talk.warn(format!(
                    "broker {id} is not available: the reassignment waits if it is down, and is rejected if it does not exist"
                ));
            }
            do_moves(&session, &moves, matches, talk, wait, &mut report)?;
        }
    }
    report.finish()
}

fn wish(matches: &ArgMatches) -> anyhow::Result<Wish> {
    let count: Option<usize> = number(matches, "replicas")?;
    if count == Some(0) {
        return Err(Failure::usage("invalid replication factor '0': expected at least 1").into());
    }
    let exactly = assignment(matches)?;
    let on = text(matches, "on").map(brokers).transpose()?.unwrap_or_default();
    let cancel = matches.get_flag("cancel");
    let kinds = [cancel, !exactly.is_empty(), count.is_some() || !on.is_empty()];
    if 1 < kinds.iter().filter(|given| **given).count() {
        return Err(Failure::usage("--cancel, --assign and -r/--on are mutually exclusive").into());
    }
    Ok(match kinds {
        [true, ..] => Wish::Cancel,
        [_, true, _] => Wish::Exactly(exactly),
        [_, _, true] => Wish::Spread { count, on },
        [false, false, false] => Wish::Show,
    })
}

fn brokers(list: &str) -> Result<Vec<BrokerId>, Failure> {
    let ids: Option<Vec<BrokerId>> = list.split(',').map(|id| id.trim().parse().ok().and_then(BrokerId::new)).collect();
    ids.ok_or_else(|| Failure::usage(format!("invalid --on '{list}': expected broker ids")).hint("use a list such as 1,2,3"))
}

fn moves_of(
    cluster: &Cluster,
    topic: &TopicInfo,
    wish: &Wish,
    wanted: &impl Fn(&PartitionInfo) -> bool,
) -> Result<Vec<ReplicaChange>, Failure> {
    let partitions: Vec<&PartitionInfo> = topic.partitions.iter().filter(|partition| wanted(partition)).collect();
    let mut moves = Vec::new();
    match wish {
        Wish::Show | Wish::Cancel => {}
        Wish::Exactly(lists) => {
            if lists.len() != partitions.len() {
                let text = format!("--assign has {} lists for {} partitions of topic '{}'", lists.len(), partitions.len(), topic.name);
                return Err(Failure::usage(text).hint("give one replica list per partition, or select partitions with -p"));
            }
            for (partition, to) in partitions.iter().zip(lists) {
                moves.push(ReplicaChange { tp: topic.tp(partition), from: partition.replicas.clone(), to: to.clone() });
            }
        }
        Wish::Spread { count, on } => {
            moves = reassignment::plan(cluster, topic, &partitions, *count, on)?;
        }
    }
    Ok(moves)
}

fn show(session: &Session, tps: &[TopicPartition], report: &mut Report) -> anyhow::Result<()> {
    for moving in session.wait(session.client.admin().list_reassignments(Some(tps)))? {
        add(report, &ReplicaChange { tp: moving.tp.clone(), from: moving.origin(), to: moving.target() }, "moving");
    }
    Ok(())
}

fn cancel(session: &Session, tps: &[TopicPartition], matches: &ArgMatches, talk: Talk, report: &mut Report) -> anyhow::Result<()> {
    let admin = session.client.admin();
    let moving = session.wait(admin.list_reassignments(Some(tps)))?;
    let back = |moving: &Reassignment| ReplicaChange { tp: moving.tp.clone(), from: moving.replicas.clone(), to: moving.origin() };
    let moves: Vec<ReplicaChange> = moving.iter().map(back).collect();
    if moves.is_empty() {
        talk.note("no reassignments in progress");
        return Ok(());
    }
    if talk.dry {
        moves.iter().for_each(|each| add(report, each, "would be taken back"));
        return Ok(());
    }
    confirm(session, &format!("Cancel {}?", count_of(moves.len() as u64, "reassignment")), &moves, matches, talk)?;
    let asked: Vec<_> = moves.iter().map(|each| (each.tp.clone(), None)).collect();
    for (each, (_, outcome)) in moves.iter().zip(session.wait(admin.reassign(&asked))?) {
        match outcome {
            Ok(()) => add(report, each, "taken back"),
            Err(error) => report.fail(object(each), error),
        }
    }
    Ok(())
}

fn confirm(session: &Session, question: &str, moves: &[ReplicaChange], matches: &ArgMatches, talk: Talk) -> Result<(), Failure> {
    let (yes, before) = (matches.get_flag("yes"), session.client.cluster());
    session.confirm_about(talk, question, yes, &moves.iter().map(|each| each.tp.topic.as_str()).collect())?;
    let now = session.client.cluster();
    let has_moved = |each: &&ReplicaChange| {
        before.partition(&each.tp).zip(now.partition(&each.tp)).is_some_and(|(was, is)| was.replicas != is.replicas)
    };
    match moves.iter().find(has_moved).filter(|_| !yes) {
        Some(each) => Err(Failure::outdated(&format!("the replicas of {} changed", each.tp))),
        None => Ok(()),
    }
}

fn do_moves(
    session: &Session,
    moves: &[ReplicaChange],
    matches: &ArgMatches,
    talk: Talk,
    wait: Duration,
    report: &mut Report,
) -> anyhow::Result<()> {
    if talk.dry {
        moves.iter().for_each(|each| add(report, each, "would move"));
        return Ok(());
    }
    if moves.is_empty() {
        return Ok(());
    }
    confirm(session, &format!("Reassign {}?", count_of(moves.len() as u64, "partition")), moves, matches, talk)?;
    // Who ends the command may take it for the end of the moves.
    let stop = Stop::install(talk)?;
    let started = start(session, moves, report)?;
    if matches.get_flag("no-wait") {
        started.iter().for_each(|each| add(report, each, "moving"));
        return Ok(());
    }
    let left = wait_for(session, &started, talk, wait, &stop)?;
    let left_of = |each: &ReplicaChange| left.iter().find(|moving| moving.tp == each.tp);
    let astray = astray(session, started.iter().filter(|each| left_of(each).is_none()).collect())?;
    for each in &started {
        match left_of(each) {
            Some(moving) => report.fail(object(each), not_done(session, moving, wait)),
            None if astray.contains(&each) => {
                let text = format!(
                    "{} was not reassigned to {}: the reassignment was cancelled or replaced, or the topic was deleted",
                    each.tp,
                    list_of(&each.to)
                );
                report.fail(object(each), Failure::failed("not_moved", text).hint("show its replicas with 'klog topic describe'"));
            }
            None => add(report, each, "moved"),
        }
    }
    Ok(())
}

/// Those of the moves that are over, and have not brought their partitions where they were to.
fn astray<'a>(session: &Session, mut over: Vec<&'a ReplicaChange>) -> Result<Vec<&'a ReplicaChange>, ClientError> {
    let began = Instant::now();
    loop {
        let cluster = session.wait(session.client.metadata(Topics::All))?;
        let now = |tp: &TopicPartition| cluster.topics.get(&tp.topic)?.partition(tp.partition);
        over.retain(|each| now(&each.tp).is_none_or(|now| now.replicas != each.to));
        if over.is_empty() || KNOWN_WITHIN <= began.elapsed() {
            return Ok(over);
        }
        session.wait(async { tokio::time::sleep(LOOK_EVERY).await });
    }
}

/// Begins moves; those that the cluster refuses are told. Gives those that began.
pub fn start(session: &Session, moves: &[ReplicaChange], report: &mut Report) -> anyhow::Result<Vec<ReplicaChange>> {
    let asked: Vec<_> = moves.iter().map(|each| (each.tp.clone(), Some(each.to.clone()))).collect();
    let mut started = Vec::new();
    for (each, (_, outcome)) in moves.iter().zip(session.wait(session.client.admin().reassign(&asked))?) {
        match outcome {
            Ok(()) => started.push(each.clone()),
            Err(error) => report.fail(object(each), error),
        }
    }
    Ok(started)
}

/// Waits until they are done. Gives those that were not in time; a signal is an error.
fn wait_for(session: &Session, moves: &[ReplicaChange], talk: Talk, wait: Duration, stop: &Stop) -> anyhow::Result<Vec<Reassignment>> {
    let tps: Vec<TopicPartition> = moves.iter().map(|each| each.tp.clone()).collect();
    let mut progress = talk.progress("reassigned", Some(tps.len() as u64), Unit::Partitions);
    let began = Instant::now();
    loop {
        let Some(left) = session.wait(stop.clone().unless_asked(session.client.admin().list_reassignments(Some(&tps)))) else {
            progress.clear();
            return Err(Failure::interrupted("interrupted before the reassignment completed").hint(GOES_ON).into());
        };
        let left = left?;
        progress.set((tps.len() - left.len().min(tps.len())) as u64);
        if left.is_empty() || wait <= began.elapsed() {
            progress.clear();
            return Ok(left);
        }
        session.wait(async { tokio::time::sleep(LOOK_EVERY).await });
    }
}

fn not_done(session: &Session, moving: &Reassignment, wait: Duration) -> Failure {
    if session.client.cluster().partition(&moving.tp).is_some_and(PartitionInfo::is_leaderless) {
        let text = format!("{} has no leader to replicate from", moving.tp);
        return Failure::failed("not_done", text).hint(format!("restart a broker that has its records; {GOES_ON}"));
    }
    let awaited: Vec<&BrokerId> = moving.adding.iter().filter(|id| !moving.removing.contains(id)).collect();
    let text = match awaited.is_empty() {
        true => format!("{}: reassignment still in progress after {} s", moving.tp, wait.as_secs()),
        false => format!("{}: broker {} has not joined the ISR after {} s", moving.tp, list_of(awaited), wait.as_secs()),
    };
    Failure::failed("not_done", text).hint(format!("{GOES_ON}; use --timeout to wait longer"))
}

fn object(each: &ReplicaChange) -> Value {
    let ids = |brokers: &[BrokerId]| brokers.iter().map(|id| id.get()).collect::<Vec<_>>();
    json!({ "topic": each.tp.topic.as_str(), "partition": each.tp.partition.get(), "from": ids(&each.from), "to": ids(&each.to) })
}

fn add(report: &mut Report, each: &ReplicaChange, result: &str) {
    let row = vec![each.tp.topic.to_string(), each.tp.partition.to_string(), list_of(&each.from), list_of(&each.to), result.to_owned()];
    let mut object = object(each);
    object["result"] = json!(result);
    report.add(row, object);
}
