//! `klog topic apply`: compares topics with a YAML file, and applies the differences.

mod perform;
mod prune;

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::sync::Arc;

use anyhow::Context as _;
use klog::client::{
    AlterConfig, AlterOp, Client, Cluster, ConfigEntry, ConfigResource, ConfigSource, NewTopic,
    TopicInfo, Topics,
};
use klog::cluster::Topic;
use klog::internal::client::try_concurrently;
use klog::internal::cluster::declared_topics;
use klog::internal::tools::admin::reassignment::Planner;
use klog::internal::tools::admin::topic_config::{
    may_retain_less, policy_of, retains_less, values_equal,
};
use klog::internal::tools::admin::{retention, state_topics};
use klog::types::{BrokerId, TopicName, TopicNameError};
use serde::Serialize;

use self::prune::PruneScope;
use crate::args::ConfirmArgs;
use crate::cmd::config_entry::note_ineffective_topic_configs;
use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::error::{FAILED, Failure, SilentExit};
use crate::output::Output;
use crate::output::report::{Report, Row, count_of, list_of, or_dash};
use crate::session::Session;

/// The desired topics. A property that the file omits is left unchanged, or gets the broker's
/// default.
type Declared = BTreeMap<TopicName, Topic>;

/// One change in the plan.
#[derive(Clone, Debug, PartialEq)]
enum Step {
    Create(NewTopic),
    Grow {
        topic: TopicName,
        from: i32,
        to: i32,
    },
    Replicas {
        topic: TopicName,
        from: usize,
        to: usize,
    },
    Set {
        topic: TopicName,
        name: String,
        from: Option<String>,
        to: String,
        retains_less: bool,
    },
    Unset {
        topic: TopicName,
        name: String,
        from: Option<String>,
        /// Whether the inherited value retains fewer records.
        retains_less: bool,
    },
    Delete {
        topic: TopicName,
    },
    /// A difference that cannot be resolved.
    Impossible {
        topic: TopicName,
        reason: String,
    },
}

#[derive(clap::Args)]
struct ApplyArgs {
    /// YAML file (- for stdin)
    #[arg(short, long)]
    file: String,
    /// Delete topics and configs that are not in the file
    ///
    /// With REGEX (repeatable), only among the topics whose whole name matches. The topics of
    /// brokers, Kafka Connect, Kafka Streams, MirrorMaker, schema registries and klog are kept. No
    /// topic is deleted if another change failed.
    #[arg(long, value_name = "REGEX", num_args = 0..=1)]
    prune: Option<Vec<String>>,
    /// Only show the differences; exit with 1 if any exist
    #[arg(long)]
    check: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

#[derive(Serialize)]
struct StepKey {
    topic: String,
    what: String,
    from: Option<String>,
    to: Option<String>,
}

#[derive(Serialize)]
struct StepRow {
    #[serde(flatten)]
    step: StepKey,
    result: &'static str,
}

impl Row for StepRow {
    const HEADERS: &'static [&'static str] = &["topic", "what", "from", "to", "result"];

    fn cells(&self) -> Vec<String> {
        vec![
            self.step.topic.clone(),
            self.step.what.clone(),
            or_dash(self.step.from.as_ref()),
            or_dash(self.step.to.as_ref()),
            self.result.to_owned(),
        ]
    }
}

pub fn command() -> Subcommand {
    Subcommand::new("apply", "Create or update topics to match a YAML file", run)
        .details(
            "File format:\ntopics: {NAME: {partitions: N, replicas: N, configs: {KEY: VALUE}}}\n\n\
             Only differences are applied. Anything that the file omits is left unchanged unless \
             --prune is given. The command asks for confirmation before it prunes, lowers a \
             replication factor, grows a compacted topic, or changes retention or cleanup.policy \
             in a way that deletes records.",
        )
        .examples(&[
            (
                "klog topic apply -f topics.yaml --dry-run",
                "Show the plan and have the brokers validate it",
            ),
            (
                "klog topic apply -f topics.yaml --prune 'shop-.*' --check",
                "Fail if the topics differ, or if the file omits one that starts with shop-",
            ),
        ])
        .acls(&[(Resource::Topic, "create alter alter-configs"), (Resource::Cluster, "alter")])
        .topic_acl_note("; --prune also needs 'delete'")
}

fn run(args: ApplyArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let path = args.file.as_str();
    let scope = args.prune.as_deref().map(PruneScope::parse).transpose()?;
    let dry_run = args.confirm.dry_run;
    let declared = read(path)?;
    // An empty file is probably the output of a generator that failed.
    if scope.is_some() && declared.is_empty() {
        let message = "no topics are declared, so --prune would delete every topic that it matches";
        let hint = "check the file; if you do want to delete them, see 'klog topic delete --help'";
        return Err(Failure::usage(message).hint(hint).into());
    }

    let session = Session::open_current(ctx)?;
    let declares_replicas = declared.values().any(|topic| topic.replicas.is_some());
    let cluster = if declares_replicas {
        let (cluster, _) = session.block_on(session.client.admin().after_reassignments())?;
        Arc::new(cluster)
    } else {
        session.block_on(session.client.metadata(Topics::All))?
    };
    let configs = session.block_on(configs(&session.client, &cluster, &declared))?;
    let cordoned = if declares_replicas {
        session.block_on(session.client.admin().cordoned_brokers(cluster.brokers.keys().copied()))
    } else {
        BTreeSet::new()
    };

    let pruned = match scope {
        Some(scope) => scope.select(&session, &cluster, &declared)?,
        None => BTreeSet::new(),
    };

    let steps = plan(&declared, &cluster, &cordoned, &configs, &pruned);
    if steps.is_empty() {
        out.info(format!(
            "no changes: topics already match {}",
            if path == "-" { "stdin" } else { path }
        ));
    }
    if args.check {
        report(out, &steps, perform::impossible(&steps), |_| "differs")?;
        return if steps.is_empty() { Ok(()) } else { Err(SilentExit(FAILED).into()) };
    }

    confirm(&session, &cluster, &configs, &steps, args.confirm)?;
    let failures = perform::perform(&session, &steps, dry_run);
    let done = steps.iter().enumerate().filter(|(index, _)| !failures.contains_key(index));
    note_ineffective(&session, &Vec::from_iter(done.map(|(_, step)| step)), out);
    report(out, &steps, failures, |step| match (dry_run, step) {
        (true, _) => "would be done",
        (false, Step::Replicas { .. }) => "moving",
        (false, _) => "done",
    })
}

/// Prints each step with its failure, or else with its `result`.
fn report(
    out: Output,
    steps: &[Step],
    mut failures: BTreeMap<usize, Failure>,
    result: impl Fn(&Step) -> &'static str,
) -> anyhow::Result<()> {
    let mut report = Report::new(out, "steps");
    for (index, step) in steps.iter().enumerate() {
        match failures.remove(&index) {
            Some(failure) => report.fail(step.key(), failure),
            None => report.add(step.row(result(step))),
        }
    }
    report.finish()
}

/// Prints a note for each config that has no effect, once for all topics.
fn note_ineffective(session: &Session, done: &[&Step], out: Output) {
    let done = || done.iter().copied();
    // A topic that a dry run would create cannot be described.
    let exists = |step: &&Step| !(out.dry_run && matches!(step, Step::Create(_)));
    if let Some(step) = done().filter(exists).find(|step| !step.configs().is_empty()) {
        note_ineffective_topic_configs(session, step.topic(), done().flat_map(Step::configs));
    }
}

/// Applies the declared configs with which existing topics retain more records. Returns one line
/// for each difference that remains.
pub async fn raise_retention(
    client: &Client,
    described: &[Topic],
    out: Output,
) -> anyhow::Result<Vec<String>> {
    let declared = by_name(described)?;
    let cluster = client.metadata(Topics::All).await?;
    let configs = configs(client, &cluster, &declared).await?;
    let line = |step: &Step| match step.columns() {
        (what, from, Some(to)) => {
            format!("topic '{}' ({what}: from {} to {to})", step.topic(), or_dash(from))
        }
        (what, _, None) => format!("topic '{}' ({what})", step.topic()),
    };

    let mut remaining = Vec::new();
    for step in plan(&declared, &cluster, &BTreeSet::new(), &configs, &BTreeSet::new()) {
        match &step {
            // The broker may not know a topic that was just created.
            Step::Create(_) => {}
            Step::Set { topic, name, to, retains_less: false, .. } if is_retention_limit(name) => {
                let resource = ConfigResource::topic(topic.as_str());
                let change = AlterConfig { name: name.clone(), op: AlterOp::Set(to.clone()) };
                match client.admin().alter_configs(&resource, &[change], false).await {
                    Ok(()) => out.info(format!("changed {}", line(&step))),
                    Err(_) => remaining.push(line(&step)),
                }
            }
            _ => remaining.push(line(&step)),
        }
    }
    Ok(remaining)
}

fn is_retention_limit(name: &str) -> bool {
    [retention::RETENTION_MS, retention::RETENTION_BYTES].contains(&name)
}

fn read(path: &str) -> anyhow::Result<Declared> {
    let mut bytes = Vec::new();
    let text = match path {
        "-" => std::io::stdin()
            .read_to_end(&mut bytes)
            .and_then(|_| klog::internal::config::text::decode(&bytes)),
        path => klog::internal::config::text::read(path),
    }
    .with_context(|| path.to_owned())?;
    Ok(by_name(
        &declared_topics(&text).map_err(|problem| Failure::usage(format!("{path}: {problem}")))?,
    )?)
}

fn by_name(topics: &[Topic]) -> Result<Declared, TopicNameError> {
    topics.iter().map(|topic| Ok((TopicName::new(&topic.name)?, topic.clone()))).collect()
}

/// Fetches the configs of the declared topics that exist.
async fn configs(
    client: &Client,
    cluster: &Cluster,
    declared: &Declared,
) -> anyhow::Result<BTreeMap<String, Vec<ConfigEntry>>> {
    let existing = declared.keys().filter(|name| cluster.topics.contains_key(*name));
    let resources: Vec<ConfigResource> =
        existing.map(|name| ConfigResource::topic(name.as_str())).collect();
    let mut configs = BTreeMap::new();
    for (resource, entries) in client.admin().describe_configs(&resources, false).await? {
        configs.insert(resource.name, entries?);
    }
    Ok(configs)
}

/// Returns the steps of each declared topic, and then the deletions. What the file omits is removed
/// from the `pruned` topics.
fn plan(
    declared: &Declared,
    cluster: &Cluster,
    cordoned: &BTreeSet<BrokerId>,
    configs: &BTreeMap<String, Vec<ConfigEntry>>,
    pruned: &BTreeSet<TopicName>,
) -> Vec<Step> {
    let mut planner = Planner::new(cluster, cordoned);
    let mut steps = Vec::new();
    for (name, wanted) in declared {
        match cluster.topics.get(name) {
            None => steps.push(Step::Create(new_topic(name, wanted))),
            Some(topic) => {
                steps.extend(partitions_step(topic, wanted));
                steps.extend(config_steps(
                    name,
                    wanted,
                    configs.get(name.as_str()).map_or(&[], Vec::as_slice),
                    pruned.contains(name),
                ));
                steps.extend(replicas_step(&mut planner, topic, wanted));
            }
        }
    }
    let extra = pruned.iter().filter(|topic| !declared.contains_key(*topic));
    steps.extend(extra.map(|topic| Step::Delete { topic: topic.clone() }));
    steps
}

fn new_topic(name: &TopicName, wanted: &Topic) -> NewTopic {
    NewTopic {
        name: name.to_string(),
        partitions: wanted.partitions,
        replicas: wanted.replicas,
        configs: wanted.configs.clone(),
        ..NewTopic::default()
    }
}

fn partitions_step(topic: &TopicInfo, wanted: &Topic) -> Option<Step> {
    let from = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
    let to = wanted.partitions.filter(|to| *to != from)?;
    let topic = topic.name.clone();
    if from < to {
        if let Err(error) = state_topics::check_growable(&topic) {
            return Some(Step::Impossible { topic, reason: error.message });
        }
        return Some(Step::Grow { topic, from, to });
    }
    let current = count_of(u64::from(from.unsigned_abs()), "partition");
    Some(Step::Impossible { topic, reason: format!("cannot shrink from {current} to {to}") })
}

fn replicas_step(planner: &mut Planner<'_>, topic: &TopicInfo, wanted: &Topic) -> Option<Step> {
    let to = usize::try_from(wanted.replicas?).ok()?;
    let from = topic
        .partitions
        .iter()
        .map(|partition| partition.replicas.len())
        .find(|from| *from != to)?;
    let name = topic.name.clone();
    Some(match planner.plan_replication_factor(topic, to) {
        Ok(_) => Step::Replicas { topic: name, from, to },
        Err(failure) => Step::Impossible { topic: name, reason: failure.message },
    })
}

fn config_steps(
    topic: &TopicName,
    wanted: &Topic,
    entries: &[ConfigEntry],
    prune: bool,
) -> Vec<Step> {
    let mut steps = Vec::new();
    for (name, value) in &wanted.configs {
        let entry = entries.iter().find(|entry| entry.name == *name);
        let now = entry.and_then(|entry| entry.value.clone());
        // An inherited value changes with the broker config, so set it even if it is equal now.
        let is_own = entry.is_some_and(|entry| entry.source == ConfigSource::Topic);
        if !is_own || !now.as_ref().is_some_and(|now| values_equal(name, now, value)) {
            let retains_less =
                now.as_ref().is_some_and(|now| retains_less(policy_of(entries), name, value, now));
            steps.push(Step::Set {
                topic: topic.clone(),
                name: name.clone(),
                from: now,
                to: value.clone(),
                retains_less,
            });
        }
    }
    if !prune {
        return steps;
    }

    let own = entries.iter().filter(|entry| {
        entry.source == ConfigSource::Topic && !wanted.configs.contains_key(&entry.name)
    });
    for entry in own {
        let retains_less = may_retain_less(policy_of(entries), entry, &AlterOp::Delete);
        steps.push(Step::Unset {
            topic: topic.clone(),
            name: entry.name.clone(),
            from: entry.value.clone(),
            retains_less,
        });
    }
    steps
}

/// Asks for confirmation if any step removes data, configs or replicas, or grows a compacted topic.
fn confirm(
    session: &Session,
    cluster: &Cluster,
    configs: &BTreeMap<String, Vec<ConfigEntry>>,
    steps: &[Step],
    confirm: ConfirmArgs,
) -> anyhow::Result<()> {
    let out = session.out;
    let yes = confirm.yes;
    let is_compacted = |name: &&str| {
        configs.get(*name).is_none_or(|entries| policy_of(entries).contains("compact"))
    };
    let grown = steps.iter().filter(|step| matches!(step, Step::Grow { .. })).map(Step::topic);
    let compacted = grown.filter(is_compacted).filter_map(|name| cluster.topics.get(name));
    let checks = compacted.map(|topic| retention::growth_question(&session.client, topic));
    let mut questions =
        Vec::from_iter(session.block_on(try_concurrently(checks))?.into_iter().flatten());
    questions.extend(removal_questions(steps));
    if questions.is_empty() {
        return Ok(());
    }

    if !yes && !out.json && !out.dry_run {
        out.print_rows(steps.iter().map(|step| step.row("planned")))?;
    }
    let topics = steps.iter().map(Step::topic).collect();
    Ok(super::confirm_or_preview(session, &questions.join(" "), confirm, &topics)?)
}

/// Returns a question for each kind of step that removes topics, records, replicas or configs.
fn removal_questions(steps: &[Step]) -> Vec<String> {
    let topics_of = |is_selected: fn(&Step) -> bool| -> Vec<&str> {
        steps.iter().filter(|step| is_selected(step)).map(Step::topic).collect()
    };
    let deleted = topics_of(|step| matches!(step, Step::Delete { .. }));
    let less_retention = BTreeSet::from_iter(topics_of(Step::retains_less));
    let fewer_replicas =
        topics_of(|step| matches!(step, Step::Replicas { from, to, .. } if to < from));
    let unset_count = steps.iter().filter(|step| matches!(step, Step::Unset { .. })).count();

    let mut questions = Vec::new();
    if !deleted.is_empty() {
        questions.push(format!("Delete {} and all records?", deleted.join(", ")));
    }
    if !less_retention.is_empty() {
        let topics = list_of(less_retention);
        questions.push(format!("Reduce retention of {topics}, which may delete existing records?"));
    }
    if !fewer_replicas.is_empty() {
        questions.push(format!("Reduce the replication factor of {}?", list_of(fewer_replicas)));
    }
    if unset_count > 0 {
        questions.push(format!("Remove {}?", count_of(unset_count as u64, "config override")));
    }
    questions
}

impl Step {
    /// Returns the configs that this step sets.
    fn configs(&self) -> Vec<(&str, &str)> {
        match self {
            Step::Create(topic) => {
                topic.configs.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect()
            }
            Step::Set { name, to, .. } => vec![(name, to)],
            Step::Grow { .. }
            | Step::Replicas { .. }
            | Step::Unset { .. }
            | Step::Delete { .. }
            | Step::Impossible { .. } => Vec::new(),
        }
    }

    /// Returns whether this step makes the brokers delete records that they would otherwise retain.
    fn retains_less(&self) -> bool {
        matches!(
            self,
            Step::Set { retains_less: true, .. } | Step::Unset { retains_less: true, .. }
        )
    }

    fn topic(&self) -> &str {
        match self {
            Step::Create(topic) => &topic.name,
            Step::Grow { topic, .. }
            | Step::Replicas { topic, .. }
            | Step::Set { topic, .. }
            | Step::Unset { topic, .. }
            | Step::Delete { topic }
            | Step::Impossible { topic, .. } => topic.as_str(),
        }
    }

    fn change(&self) -> Option<AlterConfig> {
        match self {
            Step::Set { name, to, .. } => {
                Some(AlterConfig { name: name.clone(), op: AlterOp::Set(to.clone()) })
            }
            Step::Unset { name, .. } => {
                Some(AlterConfig { name: name.clone(), op: AlterOp::Delete })
            }
            Step::Create(_)
            | Step::Grow { .. }
            | Step::Replicas { .. }
            | Step::Delete { .. }
            | Step::Impossible { .. } => None,
        }
    }

    /// Returns the "what", "from" and "to" columns.
    fn columns(&self) -> (String, Option<String>, Option<String>) {
        let some = |text: &dyn ToString| Some(text.to_string());
        match self {
            Step::Create(topic) => {
                let count = |number: Option<i64>, what: &str| {
                    number.map(|number| format!("{number} {what}"))
                };
                let counts = [
                    count(topic.partitions.map(i64::from), "partitions"),
                    count(topic.replicas.map(i64::from), "replicas"),
                ];
                let configs = topic.configs.iter().map(|(name, value)| format!("{name}={value}"));
                let all: Vec<String> = counts.into_iter().flatten().chain(configs).collect();
                ("create".to_owned(), None, Some(all.join(", ")).filter(|all| !all.is_empty()))
            }
            Step::Grow { from, to, .. } => ("partitions".to_owned(), some(from), some(to)),
            Step::Replicas { from, to, .. } => ("replicas".to_owned(), some(from), some(to)),
            Step::Set { name, from, to, .. } => (format!("set {name}"), from.clone(), some(to)),
            Step::Unset { name, from, .. } => (format!("unset {name}"), from.clone(), None),
            Step::Delete { .. } => ("delete".to_owned(), None, None),
            Step::Impossible { reason, .. } => (reason.clone(), None, None),
        }
    }

    fn key(&self) -> StepKey {
        let (what, from, to) = self.columns();
        StepKey { topic: self.topic().to_owned(), what, from, to }
    }

    fn row(&self, result: &'static str) -> StepRow {
        StepRow { step: self.key(), result }
    }
}
