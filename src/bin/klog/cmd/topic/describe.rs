//! `klog topic describe`.

use std::collections::BTreeMap;

use clap::ArgMatches;
use klog::client::{ClientError, ConfigEntry, ConfigResource, ConfigSource, Isolation, ListedOffset, OffsetSpec, PartitionInfo, TopicInfo};
use klog::types::TopicPartition;
use serde_json::{Value, json};

use super::moves::Moves;
use super::{SHOWN_WITHIN, find};
use crate::cmd::settings::{config_json, source_of, value_of};
use crate::exit;
use crate::flags::{text, texts};
use crate::output::Talk;
use crate::output::report::{Report, list_of, or_dash};
use crate::session::Session;

type Offsets = BTreeMap<TopicPartition, Option<i64>>;
type ByTopic<T> = BTreeMap<String, T>;

/// Shows topics. A partition without a leader has no offsets and spoils nothing else.
pub fn run(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let health = text(matches, "health");
    // Without a controller nobody notes that a broker has died, and all looks well.
    let session = if health.is_some() { Session::open_current(matches, talk)? } else { Session::open(matches, talk)? };
    // What brokers keep for themselves may be sick, too, and whoever gives a pattern means all that it fits.
    let internal = health.is_some() || !texts(matches, "topic").is_empty();
    let (topics, missing) = find(&session, matches, internal)?;
    let (configs, untold) = configs(&session, &topics)?;
    let moves = Moves::of(&session, topics.iter().filter(|_| health == Some("under-replicated")), SHOWN_WITHIN);
    let partitions: Vec<(&TopicInfo, &PartitionInfo)> =
        topics.iter().flat_map(|topic| topic.partitions.iter().map(move |partition| (topic, partition))).collect();
    let tps: Vec<TopicPartition> = partitions.iter().map(|(topic, partition)| topic.tp(partition)).collect();
    let offsets = |spec, isolation| offsets(&session, &tps, spec, isolation);
    let (starts, ends, stable) = session.wait(async {
        tokio::try_join!(
            offsets(OffsetSpec::Earliest, Isolation::ReadUncommitted),
            offsets(OffsetSpec::Latest, Isolation::ReadUncommitted),
            offsets(OffsetSpec::Latest, Isolation::ReadCommitted),
        )
    })?;

    const HEADERS: &[&str] = &["topic", "partition", "leader", "epoch", "replicas", "isr", "offline", "start", "end", "stable"];
    let mut report = Report::new(talk, "topics", HEADERS);
    let mut objects: BTreeMap<&str, Vec<Value>> = BTreeMap::new();
    for (topic, partition) in &partitions {
        let tp = topic.tp(partition);
        let sick = |health| is_sick(health, partition, moves.coming_count(topic, partition), configs.get(topic.name.as_str()));
        if !health.is_none_or(sick) {
            continue;
        }
        let at = |offsets: &Offsets| offsets.get(&tp).copied().flatten();
        let ids = |ids: &[klog::types::BrokerId]| ids.iter().map(|id| id.get()).collect::<Vec<_>>();
        let (leader, epoch) = (partition.leader.map(|id| id.get()), partition.epoch.map(|epoch| epoch.get()));
        objects.entry(topic.name.as_str()).or_default().push(json!({
            "partition": partition.index.get(), "leader": leader, "leader_epoch": epoch, "replicas": ids(&partition.replicas),
            "isr": ids(&partition.in_sync), "offline": ids(&partition.offline),
            "start": at(&starts), "end": at(&ends), "stable": at(&stable),
        }));
        if !talk.json {
            let row = vec![
                topic.name.to_string(),
                partition.index.to_string(),
                or_dash(leader),
                or_dash(epoch),
                list_of(ids(&partition.replicas)),
                list_of(ids(&partition.in_sync)),
                list_of(ids(&partition.offline)),
                or_dash(at(&starts)),
                or_dash(at(&ends)),
                or_dash(at(&stable)),
            ];
            report.add(row, Value::Null);
        }
    }
    if talk.json {
        for topic in topics.iter().filter(|topic| health.is_none() || objects.contains_key(topic.name.as_str())) {
            let settings = configs.get(topic.name.as_str()).map(|entries| entries.iter().map(config_json).collect::<Vec<_>>());
            let object = json!({
                "name": topic.name.as_str(), "id": topic.id.map(|id| id.to_string()), "internal": topic.internal,
                "partitions": objects.get(topic.name.as_str()), "configs": settings,
            });
            report.add(Vec::new(), object);
        }
    }
    for missing in missing {
        report.fail(json!({ "name": missing.name }), missing.failure);
    }
    for (name, error) in untold {
        let failure = exit::of_client(&error, format!("cannot describe configs: {error}"));
        match health {
            Some("under-min-isr") => report.fail(json!({ "name": name }), failure),
            Some(_) => (),
            None => talk.warn(failure.message),
        }
    }
    let outcome = report.finish();
    if !talk.json && health.is_none() {
        show_configs(&topics, &configs, talk)?;
    }
    outcome
}

async fn offsets(session: &Session, tps: &[TopicPartition], spec: OffsetSpec, isolation: Isolation) -> Result<Offsets, ClientError> {
    let asked: Vec<(TopicPartition, OffsetSpec)> = tps.iter().map(|tp| (tp.clone(), spec)).collect();
    let each = session.client.admin().within(SHOWN_WITHIN).list_offsets(&asked, isolation).await?;
    let offset = |listed: ListedOffset| listed.offset.map(|offset| offset.get());
    Ok(each.into_iter().map(|(tp, listed)| (tp, listed.ok().and_then(offset))).collect())
}

/// The settings of each topic, and why those of others are not told.
fn configs(session: &Session, topics: &[TopicInfo]) -> anyhow::Result<(ByTopic<Vec<ConfigEntry>>, ByTopic<ClientError>)> {
    let resources: Vec<ConfigResource> = topics.iter().map(|topic| ConfigResource::topic(topic.name.as_str())).collect();
    let (mut told, mut untold) = (ByTopic::new(), ByTopic::new());
    for (resource, entries) in session.wait(session.client.admin().describe_configs(&resources, false))? {
        match entries {
            Ok(entries) => _ = told.insert(resource.name, entries),
            Err(error) => _ = untold.insert(resource.name, error),
        }
    }
    Ok((told, untold))
}

fn is_sick(health: &str, partition: &PartitionInfo, coming_count: usize, configs: Option<&Vec<ConfigEntry>>) -> bool {
    let in_sync = partition.synced().count();
    match health {
        "offline" => partition.leader.is_none(),
        "under-replicated" => in_sync + coming_count < partition.replicas.len(),
        // The flag knows three words; this is the third one.
        _ => {
            let entries = configs.into_iter().flatten();
            let min = entries.filter(|entry| entry.name == "min.insync.replicas").find_map(|entry| entry.value.as_ref()?.parse().ok());
            // Some services name no replicas.
            partition.leader.is_none() || (in_sync < min.unwrap_or(1) && !partition.replicas.is_empty())
        }
    }
}

fn show_configs(topics: &[TopicInfo], configs: &ByTopic<Vec<ConfigEntry>>, talk: Talk) -> anyhow::Result<()> {
    let mut rows = Vec::new();
    for topic in topics {
        let entries = configs.get(topic.name.as_str()).into_iter().flatten();
        for entry in entries.filter(|entry| talk.verbose || entry.source != ConfigSource::Default) {
            rows.push(vec![topic.name.to_string(), entry.name.clone(), value_of(entry), source_of(entry.source).to_owned()]);
        }
    }
    if !rows.is_empty() {
        talk.line("")?;
        talk.table(&["topic", "setting", "value", "source"], &rows)?;
    }
    Ok(())
}
