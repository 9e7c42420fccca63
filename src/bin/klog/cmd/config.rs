//! `klog config`: shows and changes broker configs.

use std::collections::{BTreeMap, BTreeSet};

use klog::client::{
    AlterConfig, AlterOp, ConfigEntry, ConfigKind, ConfigResource, ConfigSource, TopicInfo, Topics,
};
use klog::internal::client::concurrently;
use klog::internal::config::Scope as ConfigScope;
use klog::internal::tools::admin::ineffective::note_ineffective_configs;
use klog::internal::tools::admin::retention::LossCheck;
use klog::internal::tools::admin::topic_config::{
    Configs, DESCRIBE_TIMEOUT, effective, is_set_by, lowered_default, overrides,
};
use klog::types::BrokerId;
use serde::Serialize;

use crate::args::{self, ConfirmArgs, InvalidValue, KeyValue};
use crate::cmd::config_entry::{ConfigRow, assigned_values, display_value, source_name};
use crate::command::{Resource, Scope, Subcommand};
use crate::context::Context;
use crate::error::{self, Code, Failure};
use crate::output::Output;
use crate::output::keys::NameKey;
use crate::output::report::{Report, Row, count_of, list_of, or_dash};
use crate::session::Session;

#[derive(clap::Args)]
struct GetArgs {
    /// Config keys
    key: Vec<String>,
    /// Only this broker
    #[arg(long, value_name = "ID", value_parser = parse_broker)]
    broker: Option<BrokerId>,
}

#[derive(clap::Args)]
struct SetArgs {
    /// Config keys and values
    #[arg(value_name = "KEY=VALUE", required = true, value_parser = args::key_value)]
    value: Vec<KeyValue>,
    /// Only this broker
    #[arg(long, value_name = "ID", value_parser = parse_broker)]
    broker: Option<BrokerId>,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

#[derive(clap::Args)]
struct UnsetArgs {
    /// Config keys
    #[arg(required = true)]
    key: Vec<String>,
    /// Only this broker
    #[arg(long, value_name = "ID", value_parser = parse_broker)]
    broker: Option<BrokerId>,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

#[derive(Serialize)]
struct BrokerConfigRow {
    broker: Option<i32>,
    #[serde(skip)]
    broker_name: String,
    #[serde(flatten)]
    config: ConfigRow,
}

impl Row for BrokerConfigRow {
    const HEADERS: &'static [&'static str] = &["broker", "setting", "value", "source"];

    fn cells(&self) -> Vec<String> {
        [vec![self.broker_name.clone()], self.config.cells()].concat()
    }
}

#[derive(Serialize)]
struct BrokerKey {
    broker: Option<i32>,
}

#[derive(Serialize)]
struct DescribedRow<'a> {
    #[serde(flatten)]
    config: ConfigRow,
    synonyms: Vec<Synonym<'a>>,
    documentation: Option<&'a str>,
    #[serde(skip)]
    entry: &'a ConfigEntry,
}

#[derive(Serialize)]
struct Synonym<'a> {
    name: &'a str,
    value: Option<&'a str>,
    source: &'static str,
}

impl<'a> DescribedRow<'a> {
    fn of(entry: &'a ConfigEntry) -> Self {
        let synonyms = entry.synonyms.iter().map(|synonym| Synonym {
            name: &synonym.name,
            value: synonym.value.as_deref(),
            source: source_name(synonym.source),
        });
        DescribedRow {
            config: ConfigRow::of(entry),
            synonyms: synonyms.collect(),
            documentation: entry.documentation.as_deref(),
            entry,
        }
    }
}

impl Row for DescribedRow<'_> {
    const HEADERS: &'static [&'static str] =
        &["setting", "value", "source", "changes", "also", "about"];

    fn cells(&self) -> Vec<String> {
        let entry = self.entry;
        let overridden = entry
            .synonyms
            .iter()
            .filter(|synonym| (synonym.source, &synonym.value) != (entry.source, &entry.value));
        let also: Vec<String> = overridden
            .map(|synonym| {
                let value = or_dash(synonym.value.as_ref());
                format!("{}={value} ({})", synonym.name, source_name(synonym.source))
            })
            .collect();
        let mut cells = self.config.cells();
        cells.push(if entry.read_only { "at start" } else { "while running" }.to_owned());
        cells.push(or_dash(Some(also.join(", ")).filter(|also| !also.is_empty())));
        cells.push(or_dash(self.documentation.filter(|text| !text.is_empty())));
        cells
    }
}

#[derive(Serialize)]
struct ChangeRow<'a> {
    /// `None` for the cluster-wide default.
    broker: Option<i32>,
    name: &'a str,
    value: Option<&'a str>,
    changed: bool,
    #[serde(skip)]
    result: &'static str,
}

impl<'a> ChangeRow<'a> {
    fn not_set(broker: Option<BrokerId>, change: &'a AlterConfig) -> Self {
        ChangeRow { changed: false, result: "was not set", ..ChangeRow::changed(broker, change) }
    }

    fn planned(broker: Option<BrokerId>, change: &'a AlterConfig) -> Self {
        ChangeRow {
            changed: false,
            result: "could be changed",
            ..ChangeRow::changed(broker, change)
        }
    }

    fn changed(broker: Option<BrokerId>, change: &'a AlterConfig) -> Self {
        let value = match &change.op {
            AlterOp::Set(value) | AlterOp::Append(value) | AlterOp::Subtract(value) => {
                Some(value.as_str())
            }
            AlterOp::Delete => None,
        };
        ChangeRow {
            broker: broker.map(|id| id.get()),
            name: &change.name,
            value,
            changed: true,
            result: "changed",
        }
    }
}

impl Row for ChangeRow<'_> {
    const HEADERS: &'static [&'static str] = &["broker", "setting", "value", "result"];

    fn cells(&self) -> Vec<String> {
        vec![
            self.broker.map_or_else(|| "all".to_owned(), |id| id.to_string()),
            self.name.to_owned(),
            or_dash(self.value),
            self.result.to_owned(),
        ]
    }
}

pub fn command() -> Subcommand {
    Subcommand::group("config", "Show and change broker configs")
        .details("For topic configs, use 'klog topic config'.")
        .examples(&[
            ("klog config get log.retention.ms", "Show the value and its source on each broker"),
            (
                "klog config set log.retention.ms=86400000",
                "Set the default retention to one day, without a restart",
            ),
        ])
        .acls(&[(Resource::Cluster, "alter-configs")])
        .scope(Scope::Brokers)
        .complete_configs(ConfigScope::Broker)
        .subcommands([get_command(), describe_command(), set_command(), unset_command()])
}

fn get_command() -> Subcommand {
    Subcommand::new("get", "Show each broker's config values and their sources", get)
        .details("Without KEY, configs that have Kafka's default value are shown only with -v.")
        .examples(&[(
            "klog config get log.retention.ms",
            "Show the value and its source on each broker",
        )])
        .acls(&[(Resource::Cluster, "describe-configs")])
}

fn describe_command() -> Subcommand {
    Subcommand::new(
        "describe",
        "Show configs with their descriptions and all their sources",
        describe,
    )
    .examples(&[(
        "klog config describe num.io.threads",
        "Show what a config does and whether it is dynamic",
    )])
    .acls(&[(Resource::Cluster, "describe-configs")])
}

fn set_command() -> Subcommand {
    Subcommand::new("set", "Set dynamic broker configs", set)
        .details(
            "Without --broker, sets the cluster-wide default. Brokers reject configs that can \
             only be set at startup. A change asks for confirmation if it would delete existing \
             records of topics that inherit the config.",
        )
        .examples(&[(
            "klog config set log.retention.ms=3600000 --broker 1",
            "Set the default retention to one hour on broker 1",
        )])
}

fn unset_command() -> Subcommand {
    Subcommand::new("unset", "Remove dynamic broker configs", unset).examples(&[(
        "klog config unset log.retention.ms --broker 1",
        "Remove the override on broker 1",
    )])
}

fn get(args: GetArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let keys = Vec::from_iter(args.key.iter().map(String::as_str));
    let session = Session::open(ctx)?;
    let resources = match args.broker {
        Some(id) => vec![ConfigResource::broker(id)],
        None => brokers(&session)?,
    };
    let results = session.block_on(session.client.admin().describe_configs(&resources, false))?;

    let is_shown = |entry: &&ConfigEntry| {
        if keys.is_empty() {
            out.verbose || entry.source != ConfigSource::Default
        } else {
            keys.contains(&entry.name.as_str())
        }
    };
    let mut report = Report::new(out, "configs");
    let mut unknown: BTreeSet<&str> = keys.iter().copied().collect();
    let mut responded = false;
    for (resource, entries) in results {
        let broker = resource.name.parse().ok();
        match entries {
            Ok(entries) => {
                responded = true;
                for entry in entries.iter().filter(is_shown) {
                    unknown.remove(entry.name.as_str());
                    report.add(BrokerConfigRow {
                        broker,
                        broker_name: resource.name.clone(),
                        config: ConfigRow::of(entry),
                    });
                }
            }
            Err(error) => report.fail(BrokerKey { broker }, error),
        }
    }
    if responded {
        for key in unknown {
            report.fail(NameKey { name: key }, unknown_config(key));
        }
    }
    report.finish()
}

fn describe(args: GetArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let keys = Vec::from_iter(args.key.iter().map(String::as_str));
    let session = Session::open(ctx)?;
    let resource = match args.broker {
        Some(id) => ConfigResource::broker(id),
        None => {
            let all = brokers(&session)?;
            let first = all.first().ok_or_else(|| {
                Failure::failed(Code::Unreachable, "the cluster metadata lists no brokers")
            })?;
            if all.len() > 1 {
                out.info(format!(
                    "showing broker {}; use --broker for another broker, or 'klog config get' for \
                     all brokers",
                    first.name
                ));
            }
            first.clone()
        }
    };

    let mut report = Report::new(out, "configs");
    let entries = session.block_on(session.client.admin().configs_of(resource, true))?;
    for entry in
        entries.iter().filter(|entry| keys.is_empty() || keys.contains(&entry.name.as_str()))
    {
        report.add(DescribedRow::of(entry));
    }
    for key in keys.iter().filter(|key| !entries.iter().any(|entry| entry.name == **key)) {
        report.fail(NameKey { name: key }, unknown_config(key));
    }
    report.finish()
}

fn set(args: SetArgs, ctx: &Context) -> anyhow::Result<()> {
    let changes: Vec<_> = args
        .value
        .into_iter()
        .map(|(name, value)| AlterConfig { name, op: AlterOp::Set(value) })
        .collect();
    alter(ctx, args.broker, &changes, args.confirm)
}

fn unset(args: UnsetArgs, ctx: &Context) -> anyhow::Result<()> {
    let changes: Vec<_> =
        args.key.into_iter().map(|name| AlterConfig { name, op: AlterOp::Delete }).collect();
    alter(ctx, args.broker, &changes, args.confirm)
}

/// Applies the changes atomically to one broker, or to the cluster-wide default.
fn alter(
    ctx: &Context,
    broker: Option<BrokerId>,
    changes: &[AlterConfig],
    confirm: ConfirmArgs,
) -> anyhow::Result<()> {
    let out = ctx.out;
    let ConfirmArgs { yes, dry_run } = confirm;
    let session = Session::open(ctx)?;
    let (resource, source) = match broker {
        Some(id) => (ConfigResource::broker(id), ConfigSource::Broker),
        None => (
            ConfigResource { kind: ConfigKind::Broker, name: String::new() },
            ConfigSource::BrokerDefault,
        ),
    };
    let before = fetch_configs(&session, broker);
    let admin = session.client.admin();
    let send = |validate_only| {
        session.block_on(admin.alter_configs(&resource, changes, validate_only)).map_err(|error| {
            error::from_config_request(error, Some(ConfigScope::Broker), assigned_values(changes))
        })
    };

    let lowered = lowered_defaults(&before, changes, source);
    let may_ask = (dry_run || !yes) && !lowered.is_empty();
    if may_ask || dry_run {
        send(true)?;
    }
    if may_ask && let Some(question) = loss_question(&session, broker, &lowered)? {
        session.confirm_or_preview(&question, confirm, &BTreeSet::new())?;
    }
    if !dry_run {
        send(false)?;
    }

    note_ineffective(&session, broker, &before, changes);
    let mut report = Report::new(out, "configs");
    for change in changes {
        let entries = || before.values().flatten().filter(|entry| entry.name == change.name);
        // Brokers report success for deleting a config that is unset or unknown.
        let is_noop = change.op == AlterOp::Delete
            && !before.is_empty()
            && !entries().any(|entry| is_set_by(entry, source));
        if is_noop && entries().next().is_none() {
            report.fail(NameKey { name: &change.name }, unknown_config(&change.name));
            continue;
        }
        warn_about_overrides(&before, change, source, out);
        report.add(if is_noop {
            ChangeRow::not_set(broker, change)
        } else if dry_run {
            ChangeRow::planned(broker, change)
        } else {
            ChangeRow::changed(broker, change)
        });
    }
    report.finish()
}

/// Prints a note for each changed config that has no effect.
fn note_ineffective(
    session: &Session,
    broker: Option<BrokerId>,
    before: &BTreeMap<String, Vec<ConfigEntry>>,
    changes: &[AlterConfig],
) {
    // klog describes a config that it does not implement only once it is set.
    let is_new = |(name, _): (&str, &str)| {
        before.values().next().is_some_and(|entries| entries.iter().all(|entry| entry.name != name))
    };
    let has_new = assigned_values(changes).any(is_new);
    let after = if has_new { Some(fetch_configs(session, broker)) } else { None };
    let described = after.as_ref().unwrap_or(before).values().max_by_key(|entries| entries.len());
    note_ineffective_configs(
        described.map_or(&[], Vec::as_slice),
        &session.out,
        assigned_values(changes),
    );
}

/// Fetches the configs of one or all brokers, by broker id. Errors are ignored, because a user may
/// be allowed to alter configs but not to describe them.
fn fetch_configs(
    session: &Session,
    broker: Option<BrokerId>,
) -> BTreeMap<String, Vec<ConfigEntry>> {
    let resources = match broker {
        Some(id) => vec![ConfigResource::broker(id)],
        None => brokers(session).unwrap_or_default(),
    };
    let admin = session.client.admin().within(DESCRIBE_TIMEOUT);
    let results = session.block_on(concurrently(
        resources.iter().map(|resource| admin.try_configs_of(resource.clone(), true)),
    ));
    resources
        .into_iter()
        .zip(results)
        .filter_map(|(resource, entries)| Some((resource.name, entries?)))
        .collect()
}

/// Returns the topic defaults that would retain less on a broker, with their new values.
fn lowered_defaults(
    before: &BTreeMap<String, Vec<ConfigEntry>>,
    changes: &[AlterConfig],
    source: ConfigSource,
) -> Configs {
    let unknown = before.is_empty().then_some(&[][..]);
    let mut lowered = Configs::new();
    for entries in before.values().map(Vec::as_slice).chain(unknown) {
        let reaching = changes.iter().filter(|it| own_override(entries, it, source).is_none());
        lowered.extend(reaching.filter_map(|change| lowered_default(entries, change, source)));
    }
    lowered
}

/// Returns the question to ask if the `lowered` defaults would delete existing records, on one
/// broker or on any.
fn loss_question(
    session: &Session,
    broker: Option<BrokerId>,
    lowered: &Configs,
) -> anyhow::Result<Option<String>> {
    const LISTED_MAX: usize = 10;
    let cluster = session.block_on(session.client.metadata(Topics::All))?;
    let admin = session.client.admin();
    let loss = LossCheck::new(&session.client);
    let loses_records = async |topic: &TopicInfo| {
        let entries = admin.topic_configs(topic.name.as_str()).await.unwrap_or_default();
        let own = overrides(&entries);
        let mut before = effective(&entries);
        let mut after = before.clone();
        for (name, value) in lowered.iter().filter(|(name, _)| !own.contains_key(*name)) {
            // The broker that described the topic may have this value already, unlike the others.
            if before.get(name) == Some(value) {
                before.remove(name);
            }
            after.insert(name.clone(), value.clone());
        }
        !loss.deleting_configs(topic, &before, &after).await.is_empty()
    };

    let is_on_broker = |topic: &&TopicInfo| {
        broker.is_none_or(|id| topic.partitions.iter().any(|it| it.replicas.contains(&id)))
    };
    let topics: Vec<&TopicInfo> = cluster.topics.values().filter(is_on_broker).collect();
    let results = session.block_on(concurrently(topics.iter().map(|topic| loses_records(topic))));
    let affected: Vec<_> =
        topics.iter().zip(results).filter(|(_, loses)| *loses).map(|(it, _)| &it.name).collect();
    if affected.is_empty() {
        return Ok(None);
    }
    let count = count_of(affected.len() as u64, "topic");
    let names = list_of(affected.iter().take(LISTED_MAX));
    let more = if affected.len() > LISTED_MAX { ",…" } else { "" };
    Ok(Some(format!(
        "The brokers may delete existing records of {count} ({names}{more}). Apply the change?"
    )))
}

/// Returns a broker's own value that takes precedence over a change at the level `source`.
fn own_override<'a>(
    entries: &'a [ConfigEntry],
    change: &AlterConfig,
    source: ConfigSource,
) -> Option<&'a ConfigEntry> {
    entries.iter().find(|entry| {
        entry.name == change.name && entry.source == ConfigSource::Broker && entry.source != source
    })
}

/// Warns about brokers that override the changed config. `source` is the level being changed.
fn warn_about_overrides(
    before: &BTreeMap<String, Vec<ConfigEntry>>,
    change: &AlterConfig,
    source: ConfigSource,
    out: Output,
) {
    let name = &change.name;
    for (id, entries) in before {
        if let Some(own) = own_override(entries, change, source) {
            out.warn(format!(
                "broker {id} overrides this with {name}={}; remove the override with 'klog config \
                 unset {name} --broker {id}'",
                display_value(own)
            ));
        }
    }
}

fn unknown_config(key: &str) -> Failure {
    Failure::failed(Code::UnknownSetting, format!("unknown broker config '{key}'"))
        .hint("list configs with 'klog config get -v'")
}

fn parse_broker(text: &str) -> Result<BrokerId, InvalidValue> {
    BrokerId::new(args::integer(text)?).ok_or_else(|| InvalidValue::new("expected 0 or greater"))
}

fn brokers(session: &Session) -> anyhow::Result<Vec<ConfigResource>> {
    let cluster = session.block_on(session.client.admin().live_metadata(Topics::None))?;
    Ok(cluster.brokers.keys().map(|id| ConfigResource::broker(*id)).collect())
}
