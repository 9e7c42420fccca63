//! `klog group reset`.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context;
use clap::ArgMatches;
use klog::client::{CommittedOffset, try_together};
use klog::toolkit::copy::checkpoint::{self, CHECKPOINT_RETENTION, CheckpointOwner};
use klog::toolkit::format::offset_expr::{OffsetExpr, parse_offset};
use klog::toolkit::format::offsets_csv::{self, GroupOffsets};
use klog::toolkit::format::time::now_ms;
use klog::toolkit::offsets;
use klog::types::{Offset, RecordCount, TopicPartition};
use serde_json::json;

use crate::exit::Failure;
use crate::flags::{parse_partitions, text, texts};
use crate::output::Talk;
use crate::output::report::{Report, count_of, list_of, or_dash};
use crate::session::Session;

/// Where to.
#[derive(Debug, PartialEq)]
enum Target {
    Offset(OffsetExpr),
    /// Where it is, moved into what there is.
    Current,
    /// So many records further, or back.
    Shift(i64),
    File(String),
    Group(String),
}

/// Shows the plan, asks, and does it.
pub fn run(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let group = text(matches, "group").unwrap_or_default();
    let target = target(text(matches, "to").unwrap_or_default(), now_ms())?;
    let session = Session::open(matches, talk)?;
    session.prefer_current();
    let committed = super::positions(&session, group)?;
    refuse_active(&session, group)?;
    let scope = scope(&session, &texts(matches, "topic"), &committed, &target)?;
    let plan = plan(&session, group, &target, (scope.as_ref(), !texts(matches, "topic").is_empty()), &committed, talk)?;
    if plan.is_empty() {
        let nothing = |why: String| Failure::failed("nothing_to_reset", why);
        let of_topics = if texts(matches, "topic").is_empty() { "" } else { " for these topics" };
        return Err(match &target {
            Target::Group(other) => nothing(format!("group '{other}' has no committed offsets{of_topics} to copy to '{group}'")),
            Target::File(path) => nothing(format!("{path} contains no offsets of group '{group}'{of_topics}")),
            Target::Current | Target::Shift(_) if !of_topics.is_empty() => {
                nothing(format!("group '{group}' has no committed offsets{of_topics}")).hint("use --to earliest, latest, N or @TIME")
            }
            Target::Offset(_) | Target::Current | Target::Shift(_) => {
                nothing(format!("group '{group}' has no committed offsets to reset")).hint("select topics with -t TOPIC")
            }
        }
        .into());
    }
    // What was saved of a group lacks the partitions in which it had committed nothing then.
    let topics: BTreeSet<&str> = plan.keys().map(|tp| tp.topic.as_str()).collect();
    let beside = committed.keys().filter(|tp| scope.is_none() && topics.contains(tp.topic.as_str()));
    let left_out: Vec<&TopicPartition> = scope.iter().flatten().chain(beside).filter(|tp| !plan.contains_key(tp)).collect();
    if !left_out.is_empty() && !matches!(target, Target::Offset(_)) {
        talk.warn(format!("skipping partitions with no offset to reset to: {}", list_of(left_out)));
    }
    let dry = talk.dry;
    let from = |tp: &TopicPartition| committed.get(tp).map(|committed| committed.offset);
    let row = |tp: &TopicPartition, to: Offset| {
        vec![group.to_owned(), tp.topic.to_string(), tp.partition.to_string(), or_dash(from(tp)), to.to_string()]
    };
    let object = |tp: &TopicPartition, to: Offset| {
        json!({
            "group": group, "topic": tp.topic.as_str(), "partition": tp.partition.get(),
            "from": from(tp).map(|offset| offset.get()), "to": to.get(), "done": !dry,
        })
    };
    const HEADERS: &[&str] = &["group", "topic", "partition", "from", "to"];
    let mut report = Report::new(talk, "partitions", HEADERS);
    if dry {
        plan.iter().for_each(|(tp, to)| report.add(row(tp, *to), object(tp, *to)));
        return report.finish();
    }
    let yes = matches.get_flag("yes");
    if !yes && !talk.json {
        let rows: Vec<Vec<String>> = plan.iter().map(|(tp, to)| row(tp, *to)).collect();
        talk.table(HEADERS, &rows)?;
    }
    let question = format!("Reset the offsets of group '{group}' for {}?", count_of(plan.len() as u64, "partition"));
    session.confirm_about(talk, &question, yes, &topics)?;
    if !yes && super::positions(&session, group)? != committed {
        return Err(Failure::outdated(&format!("group '{group}' committed offsets")).into());
    }
    // A position that is taken over as it is keeps what was said with it, and the epoch by which a reader sees that the log was cut below it.
    let taken = match &target {
        Target::Current => committed.clone(),
        Target::Group(other) => session.wait(session.client.admin().group_offsets(other, None))?,
        Target::Offset(_) | Target::Shift(_) | Target::File(_) => BTreeMap::new(),
    };
    let position = |tp, to| {
        let position = taken.get(tp).filter(|at| at.offset == to).cloned().unwrap_or_else(|| CommittedOffset::at(to));
        // A mirror's epoch is part of its note.
        let stays = |was: &&CommittedOffset| **was == position && CheckpointOwner::of(&was.metadata) == Some(CheckpointOwner::Mirror);
        let note = committed.get(tp).filter(|was| !stays(was)).and_then(|was| checkpoint::metadata_after_reset(&was.metadata));
        CommittedOffset { metadata: note.unwrap_or(position.metadata), ..position }
    };
    let mut offsets: Vec<(TopicPartition, CommittedOffset)> = plan.iter().map(|(tp, to)| (tp.clone(), position(tp, *to))).collect();
    // Each position expires by its own age. A copy that finds some of its own would take the other partitions for new ones.
    let of_a_copy =
        committed.iter().filter(|(tp, at)| !plan.contains_key(tp) && CheckpointOwner::of(&at.metadata) == Some(CheckpointOwner::Copy));
    offsets.extend(of_a_copy.map(|(tp, at)| (tp.clone(), at.clone())));
    let kept_for =
        offsets.iter().any(|(_, at)| CheckpointOwner::of(&at.metadata) == Some(CheckpointOwner::Mirror)).then_some(CHECKPOINT_RETENTION);
    if committed.values().any(|at| CheckpointOwner::of(&at.metadata).is_some()) {
        talk.note(format!(
            "group '{group}' holds the offsets of a mirror or topic copy; a running one is not a group member and will \
             overwrite this reset"
        ));
    }
    for (tp, outcome) in session.wait(session.client.admin().commit_group_offsets(group, &offsets, kept_for))? {
        match (outcome, plan.get(&tp)) {
            (Ok(()), Some(to)) => report.add(row(&tp, *to), object(&tp, *to)),
            (Ok(()), None) => {}
            (Err(error), _) => report.fail(json!({ "group": group, "topic": tp.topic.as_str(), "partition": tp.partition.get() }), error),
        }
    }
    report.finish()
}

fn target(text: &str, now_ms: i64) -> Result<Target, Failure> {
    if let Some(path) = text.strip_prefix("file:") {
        return Ok(Target::File(path.to_owned()));
    }
    if let Some(group) = text.strip_prefix("group:") {
        return Ok(Target::Group(group.to_owned()));
    }
    if text == "current" {
        return Ok(Target::Current);
    }
    let refused = || {
        Failure::usage(format!("invalid offset '{text}' for --to"))
            .hint("use earliest, latest, current, N, +N, -N, @TIME (such as @2026-12-01), file:FILE or group:OTHER")
    };
    match parse_offset(text, now_ms).map_err(|_| refused())?.reject_far_future(now_ms)? {
        OffsetExpr::Stored => Err(refused()),
        OffsetExpr::AfterStart(count) => Ok(Target::Shift(i64::try_from(count).map_err(|_| refused())?)),
        OffsetExpr::BeforeEnd(count) => Ok(Target::Shift(-i64::try_from(count).map_err(|_| refused())?)),
        edge @ (OffsetExpr::Start | OffsetExpr::End | OffsetExpr::At(_) | OffsetExpr::Time(_)) => Ok(Target::Offset(edge)),
    }
}

/// A member holds its positions in memory and commits over whatever is set from outside.
fn refuse_active(session: &Session, group: &str) -> anyhow::Result<()> {
    for (_, info) in session.wait(session.client.admin().describe_groups(&[group.to_owned()]))? {
        let info = info?;
        if info.members_count().is_none() {
            let text = format!("cannot reset offsets: {} group '{group}' is {} and has active members", info.kind.as_str(), info.state);
            return Err(Failure::failed("group_active", text).hint("stop the application first").into());
        }
        if !info.members.is_empty() {
            let clients: BTreeSet<&str> = info.members.iter().map(|member| member.client_id.as_str()).collect();
            let clients = clients.into_iter().collect::<Vec<_>>().join("', '");
            let members = count_of(info.members.len() as u64, "active member");
            let text = format!("cannot reset offsets: group '{group}' is {} and has {members} (client ID '{clients}')", info.state);
            return Err(Failure::failed("group_active", text)
                .hint("stop the consumers first, or remove them with 'klog group kick'")
                .into());
        }
    }
    Ok(())
}

/// The partitions that `-t` names; without it, those that the group committed, and for a place in the log all of their topics: readers
/// commit nothing in a partition that has given them nothing. `None`: the file or the other group says which.
fn scope(
    session: &Session,
    topics: &[&str],
    committed: &BTreeMap<TopicPartition, CommittedOffset>,
    target: &Target,
) -> anyhow::Result<Option<Vec<TopicPartition>>> {
    if topics.is_empty() {
        return Ok(match target {
            Target::File(_) | Target::Group(_) => None,
            // Not of a mirror, which would pass over records of a new partition, nor of a copy, which goes by its own notes alone.
            Target::Offset(_) if committed.values().all(|at| CheckpointOwner::of(&at.metadata).is_none()) => {
                let topics = BTreeSet::from_iter(committed.keys().map(|tp| tp.topic.as_str()));
                Some(
                    session
                        .wait(try_together(topics.into_iter().map(|topic| offsets::list_partitions(&session.client, topic, None))))?
                        .concat(),
                )
            }
            Target::Offset(_) | Target::Current | Target::Shift(_) => Some(committed.keys().cloned().collect()),
        });
    }
    let mut tps = Vec::new();
    for given in topics {
        let (topic, partitions) = match given.split_once(':') {
            Some((topic, list)) => (topic, Some(parse_partitions(list)?)),
            None => (*given, None),
        };
        tps.extend(session.partitions(topic, partitions.as_ref())?);
    }
    Ok(Some(tps))
}

fn plan(
    session: &Session,
    group: &str,
    target: &Target,
    (scope, is_typed): (Option<&Vec<TopicPartition>>, bool),
    committed: &BTreeMap<TopicPartition, CommittedOffset>,
    talk: Talk,
) -> anyhow::Result<GroupOffsets> {
    let wanted: Option<GroupOffsets> = match target {
        Target::Offset(_) => None,
        Target::Current => Some(committed.iter().map(|(tp, committed)| (tp.clone(), committed.offset)).collect()),
        Target::Shift(by) => Some(committed.iter().map(|(tp, committed)| (tp.clone(), shifted(committed.offset, *by))).collect()),
        Target::File(path) => {
            let text = klog::config::text::read(path).with_context(|| path.clone())?;
            Some(offsets_csv::parse(&text, group).map_err(|error| error.context(path))?)
        }
        Target::Group(other) => {
            let theirs = super::positions(session, other)?;
            Some(theirs.into_iter().map(|(tp, committed)| (tp, committed.offset)).collect())
        }
    };
    let tps: Vec<TopicPartition> = match (scope, &wanted) {
        (Some(scope), None) => scope.clone(),
        (Some(scope), Some(wanted)) => scope.iter().filter(|tp| wanted.contains_key(tp)).cloned().collect(),
        (None, wanted) => wanted.iter().flat_map(|wanted| wanted.keys().cloned()).collect(),
    };
    let mut ends = session.watermarks(&tps)?;
    // One that nobody has named, and in which the group has never been, is left out.
    for (_, error) in ends.failed.extract_if(.., |(tp, _)| !is_typed && wanted.is_none() && !committed.contains_key(tp)) {
        talk.warn(format!("{error}; skipping this partition"));
    }
    let ends = ends.require_all()?;
    // A time that has lost its @, or an offset of another cluster.
    let named = |tp: &TopicPartition| match target {
        Target::Offset(OffsetExpr::At(offset)) => Offset::new(i64::try_from(*offset).ok()?),
        Target::File(_) => wanted.as_ref()?.get(tp).copied(),
        Target::Offset(_) | Target::Current | Target::Shift(_) | Target::Group(_) => None,
    };
    let beyond: Vec<_> = tps.iter().filter(|tp| named(tp).zip(ends.of(tp)).is_some_and(|(offset, (_, end))| end < offset)).collect();
    if !beyond.is_empty() {
        talk.warn(format!("the offset is past the end of the log, so the group will skip all records in: {}", list_of(beyond)));
    }
    let Target::Offset(edge) = target else {
        let clamp = |tp: TopicPartition| {
            let (start, end) = ends.of(&tp)?;
            let to = wanted.as_ref()?.get(&tp)?.clamp(&start, &end).to_owned();
            Some((tp, to))
        };
        return Ok(tps.into_iter().filter_map(clamp).collect());
    };
    Ok(session.resolve_offsets(*edge, &ends)?.into_iter().collect())
}

fn shifted(offset: Offset, by: i64) -> Offset {
    let by = by.max(-offset.get()).min(i64::MAX - offset.get());
    offset + RecordCount::new(by)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn targets() {
        for (text, expected) in [
            ("earliest", Target::Offset(OffsetExpr::Start)),
            ("latest", Target::Offset(OffsetExpr::End)),
            ("current", Target::Current),
            ("7", Target::Offset(OffsetExpr::At(7))),
            ("+7", Target::Shift(7)),
            ("-7", Target::Shift(-7)),
            ("@5", Target::Offset(OffsetExpr::Time(5))),
            ("file:a.csv", Target::File("a.csv".into())),
            ("group:g", Target::Group("g".into())),
        ] {
            assert_eq!(target(text, 0).unwrap(), expected, "{text}");
        }
        assert!(target("nowhere", 0).is_err());
        assert!(target("stored", 0).is_err());
    }

    #[test]
    fn shifts_stay_offsets() {
        assert_eq!(shifted(Offset::new(5).unwrap(), -9), Offset::ZERO);
        assert_eq!(shifted(Offset::new(5).unwrap(), i64::MAX).get(), i64::MAX);
    }
}
