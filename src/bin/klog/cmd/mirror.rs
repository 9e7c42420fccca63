//! `klog mirror`: reads the flags, runs a [`Mirror`] and prints its plan or summary.

use std::collections::BTreeSet;

use anyhow::Context;
use clap::ArgMatches;
use klog::client::{Cluster, TopicInfo, Topics};
use klog::toolkit::ToolError;
use klog::toolkit::copy::checkpoint::CheckpointOwner;
use klog::toolkit::copy::{CLIENT_PROPERTIES, check_checkpoint_group, require_acks};
use klog::toolkit::mirror::{Mirror, MirrorOptions, MirrorSummary, PlanEvent, TopicSelector, require_distinct_clusters};
use klog::types::TopicName;
use serde_json::json;

use crate::cmd::topic;
use crate::exit::{FAILED, Failure, Silent};
use crate::flags::{number, patterns, text, texts};
use crate::output::report::{Report, count_of, size_of};
use crate::output::{self, Talk, Unit};
use crate::process::signals::Stop;
use crate::session::{self, Own, Session};

/// Copies what there is, or follows.
pub fn run(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let place = |flag| session::config_of_side(matches, talk, flag, Own { defaults: &[], needs: CLIENT_PROPERTIES });
    let from = Session::open_parallel(place("from")?).context("source cluster")?;
    let to = Session::open_parallel(place("to")?).context("target cluster")?;
    require_acks(to.endpoint())?;
    [&from, &to].into_iter().for_each(Session::prefer_current);
    let (source, target) =
        (from.wait(from.client.metadata(Topics::All))?, to.wait(to.client.metadata(Topics::All)).context("target cluster")?);
    require_distinct_clusters(&source, &target)?;
    let topics = chosen(matches, &source, &from.flag())?;
    // Topics that are named may be deleted and come again; otherwise new ones may come, too.
    let open = texts(matches, "topic").is_empty() || matches.get_flag("regex");
    if open {
        topic::tell_unfound(&source, &patterns(&texts(matches, "topic"))?, matches.get_flag("follow"), talk)?;
    }
    let reads = |name: &TopicName| topics.iter().any(|topic| topic.name == *name);
    let is_own = |note: &str| CheckpointOwner::of(note) == Some(CheckpointOwner::Mirror);
    text(matches, "name").map_or(Ok(()), |name| check_checkpoint_group(from.endpoint(), ("--name", name), reads, is_own))?;
    let follows = matches.get_flag("follow");
    let options = MirrorOptions {
        name: text(matches, "name"),
        groups: patterns(&texts(matches, "groups"))?,
        replicas: number(matches, "replicas")?,
        follows,
        source_args: from.flag(),
        target_args: to.flag(),
        on_skipped: &|error| print_skipped(error, follows, talk),
    };
    let mirror = Mirror::new(from.endpoint(), to.endpoint(), &target, options, &talk);
    if talk.dry {
        return print_plan(&mirror, &topics, &target, talk);
    }
    let topics = mirror.prepare_topics(topics, &target)?;
    let named = |source: &Cluster| topics.iter().filter_map(|topic| source.topics.get(&topic.name)).cloned().collect();
    let later: TopicSelector<'_> = &|source| if open { chosen(matches, source, "").unwrap_or_default() } else { named(source) };
    let start = mirror.start_offsets(&topics, &BTreeSet::new())?;
    let mut stop = Stop::install(talk)?;
    let mut progress = talk.progress("mirrored", (!follows).then_some(u64::try_from(start.total)?), Unit::Records);
    let summary = mirror.run(&topics, start, later, &mut stop.token, |records| progress.set(records))?;
    progress.clear();
    print_summary(summary, talk)
}

/// Topics by name or pattern; all but the brokers' own where none is named. `flag` leads to the source.
fn chosen(matches: &ArgMatches, source: &Cluster, flag: &str) -> anyhow::Result<Vec<TopicInfo>> {
    let named = texts(matches, "topic");
    let found = |fits: &dyn Fn(&TopicInfo) -> bool| source.topics.values().filter(|topic| fits(topic)).cloned().collect::<Vec<_>>();
    let missing = |what: String| Failure::failed("unknown_topic", what).hint(format!("to list topics, run: klog topic list{flag}"));
    if named.is_empty() || matches.get_flag("regex") {
        let patterns = patterns(&named)?;
        let topics = found(&|topic| {
            !topic.internal && (patterns.is_empty() || patterns.iter().any(|(_, pattern)| pattern.is_match(topic.name.as_str())))
        });
        return if topics.is_empty() { Err(missing("no matching topics in the source".to_owned()).into()) } else { Ok(topics) };
    }
    if let Some(name) = named.iter().find(|name| !source.topics.contains_key(**name)) {
        return Err(missing(format!("topic '{name}' does not exist in the source, or you are not authorized to describe it")).into());
    }
    Ok(found(&|topic| named.contains(&topic.name.as_str())))
}

fn print_skipped(error: &ToolError, follows: bool, talk: Talk) {
    if !talk.json {
        output::failure(&error.into());
    } else if follows {
        // The JSON summary includes the error, but is printed only when the mirror stops.
        talk.warn(&error.message);
    }
}

fn print_plan(mirror: &Mirror<'_>, topics: &[TopicInfo], target: &Cluster, talk: Talk) -> anyhow::Result<()> {
    let mut report = Report::new(talk, "topics", &["topic", "partitions", "records", "target", "settings"]);
    mirror.plan(topics, target, &mut |event| match event {
        PlanEvent::Topic { topic, records, configs } => {
            let (name, count) = (topic.name.as_str(), topic.partitions.len());
            let becomes = match target.topics.get(&topic.name).map(|there| there.partitions.len()) {
                None => "would be made".to_owned(),
                Some(has) if has < count => format!("would grow from {has}"),
                Some(_) => "is there".to_owned(),
            };
            let shown: Vec<String> = configs.iter().map(|(name, value)| format!("{name}={value}")).collect();
            let shown = if shown.is_empty() { "-".to_owned() } else { shown.join(" ") };
            let object = json!({ "topic": name, "partitions": count, "records": records, "target": becomes, "settings": configs });
            report.add(vec![name.to_owned(), count.to_string(), records.to_string(), becomes, shown], object);
        }
        PlanEvent::TopicFailed(topic, error) => report.fail(json!({ "topic": topic.name.as_str() }), error),
        PlanEvent::GroupFailed(group, error) => report.fail(json!({ "topic": null, "group": group }), error),
        PlanEvent::Failed(error) => report.fail(json!({ "topic": null }), error),
    })?;
    report.finish()
}

fn print_summary(summary: MirrorSummary, talk: Talk) -> anyhow::Result<()> {
    let MirrorSummary { records, bytes, groups, elapsed, is_incomplete, skipped } = summary;
    let seconds = elapsed.as_secs_f64();
    let interrupted = is_incomplete.then(|| {
        let failure = Failure::interrupted("interrupted before the end of the source: the mirror is incomplete");
        failure.hint("run the same command again to resume")
    });
    if talk.json {
        let mut object = json!({ "records": records, "bytes": bytes, "groups": groups, "seconds": seconds });
        let errors: Vec<_> = skipped.iter().map(Failure::from).chain(interrupted).map(|failure| failure.json()).collect();
        if !errors.is_empty() {
            object["errors"] = errors.into();
        }
        talk.object(&object)?;
    } else {
        interrupted.iter().for_each(output::failure);
        talk.note(format!(
            "{}, {} and {} in {seconds:.2} s",
            count_of(records, "record"),
            size_of(bytes),
            count_of(groups as u64, "group")
        ));
    }
    if !is_incomplete && skipped.is_empty() { Ok(()) } else { Err(Silent(FAILED).into()) }
}
