//! `klog topic describe`.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IsTerminal as _};

use klog::client::{
    ClientError, Cluster, ConfigEntry, ConfigResource, ConfigSource, Isolation, ListedOffset,
    OffsetSpec, PartitionInfo, TopicInfo,
};
use klog::internal::tools::admin::groups::{self, TopicReader};
use klog::internal::tools::admin::health::{
    BrokerHealth, BrokerState, Trouble, diagnose, probe_brokers,
};
use klog::internal::tools::admin::replicas::{self, ReplicaState};
use klog::types::{BrokerId, PartitionIndex, TopicPartition};
use serde::Serialize;

use super::reassignments::Reassignments;
use super::{DETAILS_TIMEOUT, TopicSelector, replica_rows};
use crate::cmd::config_entry::{ConfigRow, display_value, source_name};
use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::error::hints::Hint;
use crate::error::{self, Code, FAILED, Failure, SilentExit};
use crate::output::Output;
use crate::output::keys::NameKey;
use crate::output::report::{Item, Report, Row, list_of, or_dash};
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
    /// Show each replica's log end, and the high watermark
    ///
    /// Consumers can read up to the high watermark, which all in-sync replicas have reached. It
    /// stands still while they are fewer than min.insync.replicas. LAG is how far a replica ends before the longest one.
    #[arg(long)]
    replicas: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Health {
    UnderReplicated,
    Offline,
    UnderMinIsr,
}

#[derive(Serialize)]
struct TopicItem<'a> {
    name: &'a str,
    id: Option<String>,
    internal: bool,
    partitions: Option<Vec<PartitionState>>,
    /// `None` if they cannot be described.
    configs: Option<Vec<ConfigRow>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    groups: Option<Vec<ReaderRow<'a>>>,
}

impl Item for TopicItem<'_> {
    const COLUMNS: &'static [&'static str] = &[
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

    fn rows(&self) -> Vec<Vec<String>> {
        let cells = |state: &PartitionState| {
            let marked = |id: &i32| {
                if state.unreachable.contains(id) { format!("{id}?") } else { id.to_string() }
            };
            vec![
                self.name.to_owned(),
                state.partition.to_string(),
                or_dash(state.leader.as_ref().map(marked)),
                or_dash(state.leader_epoch),
                list_of(&state.replicas),
                list_of(state.isr.iter().map(marked)),
                list_of(&state.offline),
                or_dash(state.start),
                or_dash(state.end),
                or_dash(state.stable),
            ]
        };
        self.partitions.iter().flatten().map(cells).collect()
    }
}

#[derive(Serialize)]
struct PartitionState {
    partition: i32,
    leader: Option<i32>,
    leader_epoch: Option<i32>,
    replicas: Vec<i32>,
    isr: Vec<i32>,
    offline: Vec<i32>,
    /// The replicas whose broker the metadata lists, but that do not respond.
    unreachable: Vec<i32>,
    start: Option<i64>,
    end: Option<i64>,
    stable: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    replica_states: Option<Vec<ReplicaState>>,
}

/// A group that reads a topic.
#[derive(Serialize)]
struct ReaderRow<'a> {
    #[serde(skip)]
    topic: &'a str,
    group: &'a str,
    state: &'a str,
    #[serde(rename = "type")]
    kind: &'a str,
    members: Option<usize>,
    lag: Option<i64>,
    uncounted: u64,
}

impl<'a> ReaderRow<'a> {
    fn of(TopicReader { topic, info, lag }: &'a TopicReader) -> Self {
        ReaderRow {
            topic: topic.as_str(),
            group: &info.group,
            state: &info.state,
            kind: info.kind.as_str(),
            members: info.members_count(),
            lag: lag.value(),
            uncounted: lag.uncounted,
        }
    }
}

impl Row for ReaderRow<'_> {
    const HEADERS: &'static [&'static str] = &["topic", "group", "state", "type", "members", "lag"];

    fn cells(&self) -> Vec<String> {
        vec![
            self.topic.to_owned(),
            self.group.to_owned(),
            self.state.to_owned(),
            self.kind.to_owned(),
            or_dash(self.members),
            or_dash(self.lag),
        ]
    }
}

pub fn command() -> Subcommand {
    Subcommand::new("describe", "Show partitions, leaders, replicas, ISR, offsets and configs", run)
        .details(
            "Configs that have Kafka's default value are shown only with -v. A question mark \
             follows a broker that does not respond. If there is also no controller, the leaders \
             and ISRs are outdated, and the command exits with 1.",
        )
        .examples(&[
            ("klog topic describe orders --replicas", "Show how far each replica has come"),
            (
                "klog topic describe --health under-replicated",
                "Show the under-replicated partitions of all topics",
            ),
        ])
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
    let brokers = probe_replicas(&session, &topics);
    let mut partitions = partition_states(&session, &topics, &configs, &brokers, &args)?;
    let replica_table = replica_table(&topics, &partitions);
    let shown: Vec<&TopicInfo> = topics
        .iter()
        .filter(|topic| health.is_none() || partitions.contains_key(topic.name.as_str()))
        .collect();
    let (readers, has_all_groups) = if args.groups {
        let names: Vec<_> = shown.iter().map(|topic| topic.name.clone()).collect();
        let (readers, is_complete) =
            session.block_on(groups::readers(&session.client, &names, &out))?;
        (Some(readers), is_complete)
    } else {
        (None, true)
    };

    let mut report = Report::new(out, "topics");
    for topic in &shown {
        let name = topic.name.as_str();
        let states = partitions.remove(name);
        let groups = readers.as_ref().map(|readers| {
            readers.iter().filter(|reader| reader.topic == topic.name).map(ReaderRow::of).collect()
        });
        report.add(TopicItem {
            name,
            id: topic.id.map(|id| id.to_string()),
            internal: topic.internal,
            partitions: states,
            configs: configs.get(name).map(|entries| entries.iter().map(ConfigRow::of).collect()),
            groups,
        });
    }
    for missing in missing {
        report.fail(NameKey { name: &missing.name }, missing.failure);
    }
    for (name, error) in errors {
        let failure = error::from_client(&error, format!("cannot describe configs: {error}"));
        match health {
            Some(Health::UnderMinIsr) => report.fail(NameKey { name: &name }, failure),
            Some(_) => (),
            None => out.warn(failure.message),
        }
    }
    let outcome = if args.replicas && !out.json {
        // Scripts split the columns, and need no bars.
        let width = replica_rows::HEADERS.len() - usize::from(!io::stdout().is_terminal());
        let rows = Vec::from_iter(replica_table.iter().map(|row| row[..width].to_vec()));
        report.finish_with(&replica_rows::HEADERS[..width], &rows)
    } else {
        report.finish()
    };

    if !out.json && health.is_none() && !args.replicas {
        show_configs(&topics, &configs, out)?;
    }
    if !out.json
        && !shown.is_empty()
        && let Some(readers) = &readers
    {
        out.line("")?;
        out.print_rows(readers.iter().map(ReaderRow::of))?;
    }
    let is_current = report_unreachable(&session, &brokers);
    outcome?;
    if has_all_groups && is_current { Ok(()) } else { Err(SilentExit(FAILED).into()) }
}

/// Probes the listed brokers that have a replica of `topics`.
fn probe_replicas(session: &Session, topics: &[TopicInfo]) -> BTreeMap<BrokerId, BrokerHealth> {
    let mut cluster = Cluster::default();
    let known = session.client.cluster();
    let ids = topics.iter().flat_map(|topic| &topic.partitions).flat_map(|it| &it.replicas);
    for id in BTreeSet::from_iter(ids) {
        cluster.brokers.extend(known.brokers.get(id).map(|broker| (*id, broker.clone())));
    }
    session.block_on(probe_brokers(&session.client, &cluster, DETAILS_TIMEOUT))
}

/// Says why brokers are marked. Returns false if no controller can correct the metadata.
fn report_unreachable(session: &Session, brokers: &BTreeMap<BrokerId, BrokerHealth>) -> bool {
    let out = session.out;
    let mut is_any_down = false;
    for (id, broker) in brokers {
        if let Some(problem) = broker.problem() {
            out.warn(format!("broker {id} is {problem}"));
            is_any_down = true;
        }
    }
    if !is_any_down {
        return true;
    }
    match session.block_on(diagnose(&session.client)) {
        Some(trouble @ Trouble::NoController { .. }) if trouble.is_explained() => {
            let text = format!("{trouble}, so the leaders and ISRs are outdated");
            out.error(&Failure::failed(Code::NoController, text).hint(Hint::NoController));
            false
        }
        Some(_) | None => true,
    }
}

fn replica_table(topics: &[TopicInfo], states: &ByTopic<Vec<PartitionState>>) -> Vec<Vec<String>> {
    let mut rows = Vec::new();
    for topic in topics {
        for state in states.get(topic.name.as_str()).into_iter().flatten() {
            let Some(partition) = PartitionIndex::new(state.partition) else { continue };
            let tp = TopicPartition { topic: topic.name.clone(), partition };
            rows.extend(
                state.replica_states.iter().flatten().map(|it| replica_rows::cells(&tp, it)),
            );
        }
    }
    rows
}

/// Fetches the offsets of all partitions, and returns the partitions that `health` selects.
fn partition_states(
    session: &Session,
    topics: &[TopicInfo],
    configs: &ByTopic<Vec<ConfigEntry>>,
    brokers: &BTreeMap<BrokerId, BrokerHealth>,
    args: &DescribeArgs,
) -> Result<ByTopic<Vec<PartitionState>>, ClientError> {
    let health = args.health;
    let is_down = |id: &BrokerId| brokers.get(id).is_some_and(|it| it.state != BrokerState::Up);
    let reassignments = if health == Some(Health::UnderReplicated) {
        Reassignments::fetch(session, topics, DETAILS_TIMEOUT)
    } else {
        Reassignments::default()
    };
    let partitions: Vec<(&TopicInfo, &PartitionInfo)> = topics
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(move |partition| (topic, partition)))
        .collect();
    let reachable = partitions.iter().filter(|(_, it)| !it.leader.as_ref().is_some_and(is_down));
    let tps = Vec::from_iter(reachable.map(|(topic, partition)| topic.tp(partition)));
    let (starts, ends, stable) = session.block_on(async {
        tokio::try_join!(
            offsets(session, &tps, OffsetSpec::Earliest, Isolation::ReadUncommitted),
            offsets(session, &tps, OffsetSpec::Latest, Isolation::ReadUncommitted),
            offsets(session, &tps, OffsetSpec::Latest, Isolation::ReadCommitted),
        )
    })?;

    let mut replica_states = BTreeMap::new();
    if args.replicas {
        let up = Vec::from_iter(brokers.keys().copied().filter(|id| !is_down(id)));
        let admin = session.client.admin().within(DETAILS_TIMEOUT);
        replica_states = session.block_on(replicas::describe(&admin, &partitions, &up));
    }

    let mut states: ByTopic<Vec<PartitionState>> = ByTopic::new();
    for (topic, partition) in partitions {
        let tp = &topic.tp(partition);
        if let Some(health) = health {
            let catching_up = reassignments.catching_up_count(topic, partition);
            if !is_unhealthy(health, partition, catching_up, configs.get(topic.name.as_str())) {
                continue;
            }
        }
        let at = |offsets: &Offsets| offsets.get(tp).copied().flatten();
        let ids = |ids: &[BrokerId]| ids.iter().map(|id| id.get()).collect();
        states.entry(topic.name.to_string()).or_default().push(PartitionState {
            partition: partition.index.get(),
            leader: partition.leader.map(|id| id.get()),
            leader_epoch: partition.epoch.map(|epoch| epoch.get()),
            replicas: ids(&partition.replicas),
            isr: ids(&partition.in_sync),
            offline: ids(&partition.offline),
            unreachable: ids(&Vec::from_iter(partition.replicas.iter().copied().filter(is_down))),
            start: at(&starts),
            end: at(&ends),
            stable: at(&stable),
            replica_states: replica_states.remove(tp),
        });
    }
    Ok(states)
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
    Ok(results.into_iter().map(|(tp, listed)| (tp, listed.ok().and_then(offset))).collect())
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
            Ok(entries) => {
                configs.insert(resource.name, entries);
            }
            Err(error) => {
                errors.insert(resource.name, error);
            }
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
