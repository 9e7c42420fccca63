//! `klog topic create`.

use std::collections::BTreeMap;

use klog::client::{CreatedTopic, ErrorCode, NewTopic};
use klog::internal::config::Scope as ConfigScope;
use klog::internal::tools::admin::ineffective::note_ineffective_topic_configs;
use klog::types::TopicName;
use serde::Serialize;

use crate::args::{self, Assignment, KeyValue};
use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::error::{self, Failure};
use crate::output::keys::NameKey;
use crate::output::report::{Report, Row, or_dash};
use crate::session::Session;

#[derive(clap::Args)]
struct CreateArgs {
    /// Topic names
    #[arg(required = true)]
    topic: Vec<String>,
    /// Number of partitions
    ///
    /// Defaults to the broker's num.partitions.
    #[arg(short, long, value_name = "N")]
    partitions: Option<i32>,
    /// Replication factor
    ///
    /// Defaults to the broker's default.replication.factor.
    #[arg(short, long, value_name = "N")]
    replicas: Option<i16>,
    /// Set a topic config (repeatable)
    #[arg(short, long, value_name = "KEY=VALUE", value_parser = args::key_value)]
    config: Vec<KeyValue>,
    /// Manual replica assignment, e.g. 1:2,2:3
    ///
    /// Commas separate partitions, and colons separate the broker IDs of one partition.
    #[arg(long, value_name = "IDS,…", value_parser = args::assignment)]
    assign: Option<Assignment>,
    /// Succeed if the topic already exists
    #[arg(long)]
    if_not_exists: bool,
    /// Show the changes without making them
    #[arg(long)]
    dry_run: bool,
}

#[derive(Serialize)]
struct CreateRow {
    name: String,
    /// Absent for a topic that already existed.
    #[serde(flatten)]
    layout: Option<Layout>,
    created: bool,
    #[serde(skip)]
    result: &'static str,
}

impl CreateRow {
    fn created(name: String, topic: &CreatedTopic, dry_run: bool) -> Self {
        let layout = Layout {
            id: topic.id.map(|id| id.to_string()),
            partitions: topic.partitions,
            replicas: topic.replicas,
        };
        let result = if dry_run { "could be created" } else { "created" };
        CreateRow { name, layout: Some(layout), created: !dry_run, result }
    }

    fn existing(name: String) -> Self {
        CreateRow { name, layout: None, created: false, result: "exists" }
    }
}

impl Row for CreateRow {
    const HEADERS: &'static [&'static str] = &["topic", "partitions", "replicas", "result"];

    fn cells(&self) -> Vec<String> {
        let layout = self.layout.as_ref();
        vec![
            self.name.clone(),
            or_dash(layout.and_then(|layout| layout.partitions)),
            or_dash(layout.and_then(|layout| layout.replicas)),
            self.result.to_owned(),
        ]
    }
}

#[derive(Serialize)]
struct Layout {
    id: Option<String>,
    partitions: Option<i32>,
    replicas: Option<i16>,
}

pub fn command() -> Subcommand {
    Subcommand::new("create", "Create topics", run)
        .examples(&[
            (
                "klog topic create orders invoices -p 6 -r 3",
                "Create two topics, each with six partitions and replication factor 3",
            ),
            (
                "klog topic create users -r 3 -c cleanup.policy=compact -c min.insync.replicas=2",
                "Create a compacted topic",
            ),
        ])
        .acls(&[(Resource::Topic, "create describe")])
}

fn run(args: CreateArgs, ctx: &Context) -> anyhow::Result<()> {
    let CreateArgs { topic: names, partitions, replicas, config, assign, if_not_exists, dry_run } =
        args;
    if assign.is_some() && (partitions.is_some() || replicas.is_some()) {
        return Err(Failure::usage(
            "--assign already sets the partition count and replication factor; omit -p and -r",
        )
        .into());
    }
    let out = ctx.out;
    let assignment = assign.unwrap_or_default();
    let configs = BTreeMap::from_iter(config);
    let topic = |name: &str| NewTopic {
        name: name.to_owned(),
        partitions,
        replicas,
        assignment: assignment.clone(),
        configs: configs.clone(),
    };
    let topics: Vec<NewTopic> = args::unique(&names).into_iter().map(topic).collect();
    let config_pairs = || configs.iter().map(|(name, value)| (name.as_str(), value.as_str()));

    let session = Session::open(ctx)?;
    let mut report = Report::new(out, "topics");
    let outcomes = session.block_on(session.client.admin().create_topics(&topics, dry_run))?;

    // Wait until all brokers know the topics, so that the next command finds them. A slow broker
    // causes only a warning.
    let created = outcomes
        .iter()
        .filter(|(_, outcome)| outcome.is_ok() && !dry_run)
        .filter_map(|(name, _)| TopicName::new(name).ok());
    let created = created.map(|name| (name, 1)).collect();
    for (name, error) in session.block_on(session.client.admin().wait_for_topics(&created)) {
        out.warn(format!("topic '{name}' was created but is not ready yet: {error}"));
    }
    if let Some((name, _)) = outcomes.iter().find(|(_, outcome)| outcome.is_ok() && !dry_run) {
        let note =
            note_ineffective_topic_configs(&session.client, name, &session.out, config_pairs());
        session.block_on(note);
    }

    for (name, outcome) in outcomes {
        match outcome {
            Ok(topic) => report.add(CreateRow::created(name, &topic, dry_run)),
            Err(error) if if_not_exists && error.code() == Some(ErrorCode::TopicAlreadyExists) => {
                report.add(CreateRow::existing(name));
            }
            Err(error) => report.fail(
                NameKey { name: &name },
                error::from_config_request(error, Some(ConfigScope::Topic), config_pairs()),
            ),
        }
    }
    report.finish()
}
