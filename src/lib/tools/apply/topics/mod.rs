//! Compares topics with their declarations.

mod perform;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context as _;
use klog::client::{
    AlterConfig, AlterOp, Client, Cluster, ConfigEntry, ConfigResource, ConfigSource, NewTopic,
    TopicInfo, Topics,
};
use klog::cluster::Topic;
use klog::internal::client::{concurrently, try_concurrently};
use klog::internal::tools::admin::owned_topics::SparedTopics;
use klog::internal::tools::admin::reassignment::Planner;
use klog::internal::tools::admin::retention::{self, LossCheck};
use klog::internal::tools::admin::state_topics;
use klog::internal::tools::admin::topic_config::{
    effective, effective_after, overrides, policy_of, retains_less, values_equal,
};
use klog::types::{BrokerId, TopicName, TopicNameError};

use super::plan::{Change, Plan, Stage, State};
use super::selection::Selection;
use crate::cmd::config_entry::note_ineffective_topic_configs;
use crate::cmd::topic::selector::describe_spared;
use crate::error::Failure;
use crate::output::Output;
use crate::output::report::{count_of, list_of, or_dash};
use crate::session::Session;

/// The desired topics. A property that the file omits is left unchanged, or gets the broker's
/// default.
pub type Declared = BTreeMap<TopicName, Topic>;
type Described = BTreeMap<String, Vec<ConfigEntry>>;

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

/// Fails for `--prune` without topics. That is probably the output of a generator that failed.
pub fn check_prunable(declared: &Declared, pruned: Option<&Selection>) -> Result<(), Failure> {
    if pruned.is_none() || !declared.is_empty() {
        return Ok(());
    }
    let message = "no topics are declared, so --prune would delete every topic that it matches";
    let hint = "check the file; if you do want to delete them, see 'klog topic delete --help'";
    Err(Failure::usage(message).hint(hint))
}

/// Adds the differences to `plan`. Of the `pruned` topics, one that is declared loses its other
/// configs, and any other is deleted.
pub fn plan(
    plan: &mut Plan<'_>,
    declared: &Declared,
    pruned: Option<&Selection>,
) -> anyhow::Result<()> {
    let session = plan.session;
    let admin = session.client.admin();
    let (cluster, cordoned) = if declared.values().any(|topic| topic.replicas.is_some()) {
        let (cluster, _) = session.block_on(admin.after_reassignments())?;
        let cordoned = session.block_on(admin.cordoned_brokers(cluster.brokers.keys().copied()));
        (cluster.into(), cordoned)
    } else {
        (session.block_on(session.client.metadata(Topics::All))?, BTreeSet::new())
    };
    let configs = session.block_on(configs(&session.client, &cluster, declared.keys()))?;
    let pruned = match pruned {
        Some(selection) => select(session, &cluster, declared, selection, "--prune keeps")?,
        None => BTreeSet::new(),
    };

    let mut steps = steps(declared, &cluster, &cordoned, &configs, &pruned);
    plan.questions.extend(session.block_on(questions(
        &session.client,
        &cluster,
        &configs,
        &steps,
    ))?);
    plan.topics.extend(steps.iter().map(|step| step.topic().to_owned()));
    let deletions =
        steps.split_off(steps.partition_point(|step| !matches!(step, Step::Delete { .. })));
    for (stage, steps) in [(Stage::Topics, steps), (Stage::DeleteTopics, deletions)] {
        let mut changes: Vec<Change> = steps.iter().map(Step::planned).collect();
        for (index, failure) in perform::impossible(&steps) {
            changes[index].state = State::Failed(failure);
        }
        plan.add(stage, changes, move |dry_run| {
            let failures = perform::perform(session, &steps, dry_run);
            // A real run validates first, and needs the notes only once.
            if dry_run == session.out.dry_run {
                let done =
                    steps.iter().enumerate().filter(|(index, _)| !failures.contains_key(index));
                note_ineffective(session, &Vec::from_iter(done.map(|(_, step)| step)), session.out);
            }
            failures
        });
    }
    Ok(())
}

/// Returns the selected topics, with the configs that are set on them.
pub fn export(session: &Session, selection: &Selection) -> anyhow::Result<Vec<Topic>> {
    let (cluster, _) = session.block_on(session.client.admin().after_reassignments())?;
    let names = select(session, &cluster, &Declared::new(), selection, "the export leaves out")?;
    let configs = session.block_on(configs(&session.client, &cluster, &names))?;
    let declaration = |topic: &TopicInfo| {
        let mut factors = topic.partitions.iter().map(|it| it.replicas.len());
        let factor = factors.next().filter(|first| factors.all(|other| other == *first));
        Topic {
            name: topic.name.to_string(),
            partitions: topic.partitions.len().try_into().ok(),
            replicas: factor.and_then(|factor| factor.try_into().ok()),
            configs: configs.get(topic.name.as_str()).map(|all| overrides(all)).unwrap_or_default(),
        }
    };
    Ok(names.iter().filter_map(|name| cluster.topics.get(name)).map(declaration).collect())
}

/// Returns the selected topics, except those of other tools. It names those after `spared_note`.
fn select(
    session: &Session,
    cluster: &Cluster,
    declared: &Declared,
    selection: &Selection,
    spared_note: &str,
) -> anyhow::Result<BTreeSet<TopicName>> {
    selection.note(declared.keys().map(TopicName::as_str));
    let mut selected = cluster
        .topics
        .values()
        .filter(|topic| selection.has(topic.name.as_str()))
        .cloned()
        .collect();

    let mut spared = SparedTopics::default();
    spared.unread = declared.keys().cloned().collect();
    let kept = spared.remove_from(&mut selected, (&session.client, cluster), &session.out);
    let mut kept =
        session.block_on(kept).context("cannot check whether other tools use the topics")?;
    // Nobody expects these among the topics of applications.
    kept.retain(|name| !declared.contains_key(name) && state_topics::dependents(name).is_none());
    if !kept.is_empty() {
        session.out.info(format!("{spared_note} {}", describe_spared(&kept)));
    }
    Ok(selected.into_iter().map(|topic| topic.name).collect())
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
    let configs = configs(client, &cluster, declared.keys()).await?;
    let line = |step: &Step| match step.columns() {
        (what, from, Some(to)) => {
            format!("topic '{}' ({what}: from {} to {to})", step.topic(), or_dash(from))
        }
        (what, _, None) => format!("topic '{}' ({what})", step.topic()),
    };

    let mut remaining = Vec::new();
    for step in steps(&declared, &cluster, &BTreeSet::new(), &configs, &BTreeSet::new()) {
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

pub fn by_name(topics: &[Topic]) -> Result<Declared, TopicNameError> {
    topics.iter().map(|topic| Ok((TopicName::new(&topic.name)?, topic.clone()))).collect()
}

/// Fetches the configs of those topics that exist.
async fn configs(
    client: &Client,
    cluster: &Cluster,
    names: impl IntoIterator<Item = &TopicName>,
) -> anyhow::Result<Described> {
    let existing = names.into_iter().filter(|name| cluster.topics.contains_key(*name));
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
fn steps(
    declared: &Declared,
    cluster: &Cluster,
    cordoned: &BTreeSet<BrokerId>,
    configs: &Described,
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
        steps.push(Step::Unset {
            topic: topic.clone(),
            name: entry.name.clone(),
            from: entry.value.clone(),
        });
    }
    steps
}

/// Returns a question for each kind of step that deletes records or replicas, or that grows a
/// compacted topic.
async fn questions(
    client: &Client,
    cluster: &Cluster,
    configs: &Described,
    steps: &[Step],
) -> anyhow::Result<Vec<String>> {
    let topics_of = |is_selected: fn(&Step) -> bool| -> Vec<&str> {
        steps.iter().filter(|step| is_selected(step)).map(Step::topic).collect()
    };
    let is_compacted = |name: &&str| {
        configs.get(*name).is_none_or(|entries| policy_of(entries).contains("compact"))
    };
    let grown = topics_of(|step| matches!(step, Step::Grow { .. }));
    let compacted =
        grown.into_iter().filter(is_compacted).filter_map(|name| cluster.topics.get(name));
    let checks = compacted.map(|topic| retention::growth_question(client, topic));
    let mut questions = Vec::from_iter(try_concurrently(checks).await?.into_iter().flatten());

    let deleted = topics_of(|step| matches!(step, Step::Delete { .. }));
    if !deleted.is_empty() {
        questions.push(format!("Delete {} and all records?", deleted.join(", ")));
    }

    let loss = LossCheck::new(client);
    let checks = steps.chunk_by(|a, b| a.topic() == b.topic()).map(async |steps| {
        let name = steps[0].topic();
        let (topic, entries) = cluster.topics.get(name).zip(configs.get(name))?;
        let changes: Vec<AlterConfig> = steps.iter().filter_map(Step::change).collect();
        let after = effective_after(entries, &changes);
        let deleting = loss.deleting_configs(topic, &effective(entries), &after).await;
        (!deleting.is_empty()).then_some(name)
    });
    let losing = Vec::from_iter(concurrently(checks).await.into_iter().flatten());
    if !losing.is_empty() {
        let topics = list_of(losing);
        questions.push(format!("Reduce retention of {topics}, which may delete existing records?"));
    }

    let fewer_replicas =
        topics_of(|step| matches!(step, Step::Replicas { from, to, .. } if to < from));
    if !fewer_replicas.is_empty() {
        questions.push(format!("Reduce the replication factor of {}?", list_of(fewer_replicas)));
    }
    Ok(questions)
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

    fn planned(&self) -> Change {
        let (what, from, to) = self.columns();
        let done = if matches!(self, Step::Replicas { .. }) { "moving" } else { "done" };
        Change { done, ..Change::new(self.topic(), what, from, to) }
    }
}
