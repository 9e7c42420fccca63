//! `klog topic describe`.

use std::collections::BTreeMap;

use klog::client::{
    ClientError, ConfigEntry, ConfigResource, ConfigSource, Isolation, ListedOffset, OffsetSpec,
    PartitionInfo, TopicInfo,
};
use klog::toolkit::groups::{self, TopicReader};
use klog::types::{CollectMap as _, TopicPartition};
use serde_json::{Value, json};

use super::reassignments::Reassignments;
use super::{DETAILS_TIMEOUT, TopicSelector};
use crate::cmd::config_entry::{config_json, display_value, source_name};
use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::error;
use crate::output::Output;
use crate::output::report::{OldReport, list_of, or_dash};
use crate::session::Session;

type Offsets = BTreeMap<TopicPartition, Option<i64>>;
type ByTopic<T> = BTreeMap<String, T>;

#[derive(clap::Args)]
struct DescribeArgs {
    /// Topic names
    topic: Vec<String>,
    /// Treat names as regular expressions
    ///
    /// Each must match a whole name.
    #[arg(short, long)]
    regex: bool,
    /// Show only unhealthy partitions, e.g. under-replicated
    ///
    /// Fails if the cluster has no controller, because the brokers then cannot tell which nodes are
    /// down.
    #[arg(long, value_name = "STATE")]
    health: Option<Health>,
    /// Also list the groups that read each topic, and their lag
    ///
    /// A group reads a topic if it has a committed offset, an assigned partition or a subscription
    /// there.
    #[arg(long)]
    groups: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Health {
    UnderReplicated,
    Offline,
    UnderMinIsr,
}

pub fn command() -> Subcommand {
    Subcommand::new("describe", "Show partitions, leaders, replicas, ISR, offsets and configs", run)
        .details("Configs that have Kafka's default value are shown only with -v.")
        .examples(&[(
            "klog topic describe --health under-replicated",
            "Show the under-replicated partitions of all topics",
        )])
        .acls(&[
            (Resource::Topic, "describe describe-configs"),
            (Resource::Group, "describe"),
            (Resource::Cluster, "describe"),
        ])
}

fn run(args: DescribeArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let health = args.health;
    let selector = TopicSelector::new(&args.topic, args.regex)?;
    // Without a controller, dead brokers stay in the metadata and every partition looks healthy.
    let session = if health.is_some() { Session::open_current(ctx)? } else { Session::open(ctx)? };
    // Internal topics can be unhealthy too, and a pattern selects every topic that matches.
    let internal = health.is_some() || !selector.is_empty();
    let (topics, missing) = selector.find(&session, internal)?;
    let (configs, errors) = configs(&session, &topics)?;
    let reassignments = Reassignments::fetch(
        &session,
        topics.iter().filter(|_| health == Some(Health::UnderReplicated)),
        DETAILS_TIMEOUT,
    );
    let partitions: Vec<(&TopicInfo, &PartitionInfo)> = topics
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(move |partition| (topic, partition)))
        .collect();
    let tps: Vec<TopicPartition> =
        partitions.iter().map(|(topic, partition)| topic.tp(partition)).collect();
    let offsets = |spec, isolation| offsets(&session, &tps, spec, isolation);
    let (starts, ends, stable) = session.block_on(async {
        tokio::try_join!(
            offsets(OffsetSpec::Earliest, Isolation::ReadUncommitted),
            offsets(OffsetSpec::Latest, Isolation::ReadUncommitted),
            offsets(OffsetSpec::Latest, Isolation::ReadCommitted),
        )
    })?;

    const HEADERS: &[&str] = &[
        "topic",
        "partition",
        "leader",
        "epoch",
        "replicas",
        "isr",
        "offline",
        "start",
        "end",
        "stable",
    ];
    let mut report = OldReport::new(out, "topics", HEADERS);
    let mut objects: BTreeMap<&str, Vec<Value>> = BTreeMap::new();
    for (topic, partition) in &partitions {
        let tp = topic.tp(partition);
        let unhealthy = |health| {
            is_unhealthy(
                health,
                partition,
                reassignments.catching_up_count(topic, partition),
                configs.get(topic.name.as_str()),
            )
        };
        if !health.is_none_or(unhealthy) {
            continue;
        }
        let at = |offsets: &Offsets| offsets.get(&tp).copied().flatten();
        let ids = |ids: &[klog::types::BrokerId]| ids.iter().map(|id| id.get()).collect::<Vec<_>>();
        let leader = partition.leader.map(|id| id.get());
        let epoch = partition.epoch.map(|epoch| epoch.get());
        objects.entry(topic.name.as_str()).or_default().push(json!({
            "partition": partition.index.get(), "leader": leader, "leader_epoch": epoch, "replicas": ids(&partition.replicas),
            "isr": ids(&partition.in_sync), "offline": ids(&partition.offline),
            "start": at(&starts), "end": at(&ends), "stable": at(&stable),
        }));
        if !out.json {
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
    let shown =
        topics.iter().filter(|topic| health.is_none() || objects.contains_key(topic.name.as_str()));
    let names: Vec<_> = shown.clone().map(|topic| topic.name.clone()).collect();
    let readers = args
        .groups
        .then(|| session.block_on(groups::readers(&session.client, &names, &out)))
        .transpose()?;
    if out.json {
        for topic in shown {
            let entries = configs
                .get(topic.name.as_str())
                .map(|entries| entries.iter().map(config_json).collect::<Vec<_>>());
            let mut object = json!({
                "name": topic.name.as_str(), "id": topic.id.map(|id| id.to_string()), "internal": topic.internal,
                "partitions": objects.get(topic.name.as_str()), "configs": entries,
            });
            if let Some(readers) = &readers {
                object["groups"] = readers
                    .iter()
                    .filter(|reader| reader.topic == topic.name)
                    .map(reader_json)
                    .collect();
            }
            report.add(Vec::new(), object);
        }
    }
    for missing in missing {
        report.fail(json!({ "name": missing.name }), missing.failure);
    }
    for (name, error) in errors {
        let failure = error::from_client(&error, format!("cannot describe configs: {error}"));
        match health {
            Some(Health::UnderMinIsr) => report.fail(json!({ "name": name }), failure),
            Some(_) => (),
            None => out.warn(failure.message),
        }
    }
    let outcome = report.finish();
    if !out.json && health.is_none() {
        show_configs(&topics, &configs, out)?;
    }
    if let Some(readers) = readers.filter(|_| !out.json && !names.is_empty()) {
        out.line("")?;
        out.table(
            &["topic", "group", "state", "type", "members", "lag"],
            &readers.iter().map(reader_row).collect::<Vec<_>>(),
        )?;
    }
    outcome
}

fn reader_row(TopicReader { topic, info, lag }: &TopicReader) -> Vec<String> {
    let members = or_dash(info.members_count());
    let kind = info.kind.as_str().to_owned();
    vec![
        topic.to_string(),
        info.group.clone(),
        info.state.clone(),
        kind,
        members,
        or_dash(lag.value()),
    ]
}

fn reader_json(TopicReader { info, lag, .. }: &TopicReader) -> Value {
    json!({
        "group": info.group, "state": info.state, "type": info.kind.as_str(), "members": info.members_count(), "lag": lag.value(),
        "uncounted": lag.uncounted,
    })
}

async fn offsets(
    session: &Session,
    tps: &[TopicPartition],
    spec: OffsetSpec,
    isolation: Isolation,
) -> Result<Offsets, ClientError> {
    let request: Vec<(TopicPartition, OffsetSpec)> =
        tps.iter().map(|tp| (tp.clone(), spec)).collect();
    let results =
        session.client.admin().within(DETAILS_TIMEOUT).list_offsets(&request, isolation).await?;
    let offset = |listed: ListedOffset| listed.offset.map(|offset| offset.get());
    Ok(results.into_iter().map(|(tp, listed)| (tp, listed.ok().and_then(offset))).collect_map())
}

/// Returns the configs of each topic, and the errors for topics that could not be described.
fn configs(
    session: &Session,
    topics: &[TopicInfo],
) -> anyhow::Result<(ByTopic<Vec<ConfigEntry>>, ByTopic<ClientError>)> {
    let resources: Vec<ConfigResource> =
        topics.iter().map(|topic| ConfigResource::topic(topic.name.as_str())).collect();
    let mut configs = ByTopic::new();
    let mut errors = ByTopic::new();
    for (resource, entries) in
        session.block_on(session.client.admin().describe_configs(&resources, false))?
    {
        match entries {
            Ok(entries) => _ = configs.insert(resource.name, entries),
            Err(error) => _ = errors.insert(resource.name, error),
        }
    }
    Ok((configs, errors))
}

fn is_unhealthy(
    health: Health,
    partition: &PartitionInfo,
    catching_up: usize,
    configs: Option<&Vec<ConfigEntry>>,
) -> bool {
    let in_sync = partition.synced().count();
    match health {
        Health::Offline => partition.leader.is_none(),
        Health::UnderReplicated => in_sync + catching_up < partition.replicas.len(),
        Health::UnderMinIsr => {
            let entries = configs.into_iter().flatten();
            let min = entries
                .filter(|entry| entry.name == "min.insync.replicas")
                .find_map(|entry| entry.value.as_ref()?.parse().ok());
            // Some hosted services list no replicas.
            partition.leader.is_none()
                || (in_sync < min.unwrap_or(1) && !partition.replicas.is_empty())
        }
    }
}

fn show_configs(
    topics: &[TopicInfo],
    configs: &ByTopic<Vec<ConfigEntry>>,
    out: Output,
) -> anyhow::Result<()> {
    let mut rows = Vec::new();
    for topic in topics {
        let entries = configs.get(topic.name.as_str()).into_iter().flatten();
        for entry in entries.filter(|entry| out.verbose || entry.source != ConfigSource::Default) {
            rows.push(vec![
                topic.name.to_string(),
                entry.name.clone(),
                display_value(entry),
                source_name(entry.source).to_owned(),
            ]);
        }
    }
    if !rows.is_empty() {
        out.line("")?;
        out.table(&["topic", "setting", "value", "source"], &rows)?;
    }
    Ok(())
}
