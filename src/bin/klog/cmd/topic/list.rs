//! `klog topic list`.

use std::collections::{BTreeMap, BTreeSet};

use clap::ArgMatches;
use klog::client::{Isolation, OffsetSpec, TopicInfo};
use klog::types::{BrokerId, TopicName, TopicPartition};
use serde_json::json;

use super::moves::Moves;
use super::{SHOWN_WITHIN, find};
use crate::output::Talk;
use crate::output::report::{Report, or_dash, size_of};
use crate::session::Session;

/// Lists topics. What a broker does not tell is shown as `-`, and the list is whole all the same.
pub fn run(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let session = Session::open(matches, talk)?;
    let (topics, missing) = find(&session, matches, matches.get_flag("internal"))?;
    if matches.get_flag("names") {
        let mut report = Report::new(talk, "topics", &["topic"]);
        topics.iter().for_each(|topic| report.add(vec![topic.name.to_string()], json!({ "name": topic.name.as_str() })));
        missing.into_iter().for_each(|missing| report.fail(json!({ "name": missing.name }), missing.failure));
        return report.finish();
    }
    let moves = Moves::of(&session, &topics, SHOWN_WITHIN);
    let counts = counts(&session, &topics, talk);
    let sizes = sizes(&session, &topics, talk);
    let mut report = Report::new(talk, "topics", &["topic", "partitions", "replicas", "records", "size"]);
    for topic in &topics {
        let replicas = moves.replicas_count(topic);
        let (records, bytes) = (counts.get(&topic.name).copied(), sizes.get(&topic.name).copied());
        let row = vec![
            topic.name.to_string(),
            topic.partitions.len().to_string(),
            replicas.to_string(),
            or_dash(records),
            or_dash(bytes.map(size_of)),
        ];
        let object = json!({
            "name": topic.name.as_str(), "id": topic.id.map(|id| id.to_string()), "internal": topic.internal,
            "partitions": topic.partitions.len(), "replicas": replicas, "records": records, "bytes": bytes,
        });
        report.add(row, object);
    }
    for missing in missing {
        report.fail(json!({ "name": missing.name }), missing.failure);
    }
    report.finish()
}

/// Offsets between start and end of each topic whose partitions all answered.
fn counts(session: &Session, topics: &[TopicInfo], talk: Talk) -> BTreeMap<TopicName, u64> {
    // What nobody leads has nobody to say it, and would be waited for.
    let is_led = |topic: &&TopicInfo| topic.partitions.iter().all(|partition| partition.leader.is_some());
    let all: Vec<TopicPartition> = topics.iter().filter(is_led).flat_map(partitions_of).collect();
    let asked = |spec| all.iter().map(|tp| (tp.clone(), spec)).collect::<Vec<_>>();
    let admin = session.client.admin().within(SHOWN_WITHIN);
    let (starts, ends) = (asked(OffsetSpec::Earliest), asked(OffsetSpec::Latest));
    let answers = session.wait(async {
        tokio::join!(admin.list_offsets(&starts, Isolation::ReadUncommitted), admin.list_offsets(&ends, Isolation::ReadUncommitted))
    });
    let (Ok(starts), Ok(ends)) = answers else {
        talk.explain("cannot get record counts");
        return BTreeMap::new();
    };
    let mut counts: BTreeMap<TopicName, Option<u64>> = BTreeMap::new();
    for ((tp, start), (_, end)) in starts.iter().zip(&ends) {
        let count = match (start, end) {
            (Ok(start), Ok(end)) => start.offset.zip(end.offset).map(|(start, end)| (end - start).get().max(0) as u64),
            (Ok(_) | Err(_), Ok(_) | Err(_)) => None,
        };
        let sum = counts.entry(tp.topic.clone()).or_insert(Some(0));
        *sum = sum.zip(count).map(|(sum, count)| sum + count);
    }
    counts.into_iter().filter_map(|(topic, count)| Some((topic, count?))).collect()
}

fn partitions_of(topic: &TopicInfo) -> impl Iterator<Item = TopicPartition> + '_ {
    topic.partitions.iter().map(|partition| topic.tp(partition))
}

/// Bytes of all replicas of each topic whose brokers all answered.
fn sizes(session: &Session, topics: &[TopicInfo], talk: Talk) -> BTreeMap<TopicName, u64> {
    let described = session.wait(session.client.admin().within(SHOWN_WITHIN).describe_log_dirs());
    let (dirs, failed) = match described {
        Ok(described) => described,
        Err(error) => {
            talk.explain(format!("cannot get topic sizes: {error}"));
            return BTreeMap::new();
        }
    };
    for (broker, error) in &failed {
        talk.explain(format!("cannot get topic sizes from broker {broker}: {error}"));
    }
    let answered: BTreeSet<BrokerId> = dirs.iter().map(|dir| dir.broker).filter(|broker| !failed.contains_key(broker)).collect();
    // Some services name no replicas.
    let are_told = |replicas: &[BrokerId]| !replicas.is_empty() && replicas.iter().all(|id| answered.contains(id));
    let is_told = |topic: &&TopicInfo| topic.partitions.iter().all(|partition| are_told(&partition.replicas));
    let mut sizes: BTreeMap<TopicName, u64> = topics.iter().filter(is_told).map(|topic| (topic.name.clone(), 0)).collect();
    for partition in dirs.iter().flat_map(|dir| &dir.partitions) {
        if let Some(size) = sizes.get_mut(&partition.tp.topic) {
            *size += u64::try_from(partition.bytes).unwrap_or(0);
        }
    }
    sizes
}
