//! Compares topics with their declarations.

mod ignored;
mod inherited;
mod perform;
mod step;

use std::collections::{BTreeMap, BTreeSet};

use self::step::Step;
use super::connection::Connection;
use super::error::{ApplyError, failure};
use super::plan::{Change, Plan, Stage, State};
use super::selection::Selection;
use crate::client::{
    AlterConfig, AlterOp, Client, ClientError, Cluster, ConfigEntry, ConfigResource, ConfigSource,
    NewTopic, TopicInfo, Topics,
};
use crate::client::{concurrently, try_concurrently};
use crate::records::text::{count_of, list_of};
use crate::resources::topics::Topic;
use crate::tools::Reporter;
use crate::tools::admin::ineffective::note_ineffective_topic_configs;
use crate::tools::admin::owned_topics::{SparedTopics, describe_spared};
use crate::tools::admin::reassignment::Planner;
use crate::tools::admin::retention::{self, LossCheck};
use crate::tools::admin::state_topics;
use crate::tools::admin::topic_config::{
    effective, effective_after, is_override, policy_of, portable_overrides, retains_less,
    values_equal,
};
use crate::types::{BrokerId, TopicName, TopicNameError};

/// The desired topics. A property that the file omits is left unchanged, or gets the broker's
/// default.
pub type Declared = BTreeMap<TopicName, Topic>;
type Described = BTreeMap<String, Vec<ConfigEntry>>;

/// Fails for `--prune` without topics. That is probably the output of a generator that failed.
pub fn check_prunable(declared: &Declared, pruned: Option<&Selection>) -> Result<(), ApplyError> {
    if pruned.is_none() || !declared.is_empty() {
        return Ok(());
    }
    let message = "no topics are declared, so --prune would delete every topic that it matches";
    let hint = "check the file; if you do want to delete them, see 'klog topic delete --help'";
    Err(ApplyError::invalid(message).hint(hint))
}

/// Adds the differences to `plan`. Of the `pruned` topics, one that is declared loses its other
/// configs, and any other is deleted.
pub fn plan(
    plan: &mut Plan<'_>,
    declared: &Declared,
    pruned: Option<&Selection>,
    is_dry_run: bool,
) -> Result<(), ApplyError> {
    let connection = plan.connection;
    let admin = connection.client().admin();
    let (cluster, cordoned) = if declared.values().any(|topic| topic.replicas.is_some()) {
        let (cluster, _) = connection.block_on(admin.after_reassignments())?;
        let cordoned = connection.block_on(admin.cordoned_brokers(cluster.brokers.keys().copied()));
        (cluster.into(), cordoned)
    } else {
        (connection.block_on(connection.client().metadata(Topics::All))?, BTreeSet::new())
    };
    let configs = connection.block_on(configs(connection.client(), &cluster, declared.keys()))?;
    let pruned = match pruned {
        Some(selection) => select(connection, &cluster, declared, selection, "--prune keeps")?,
        None => BTreeSet::new(),
    };

    let mut steps = steps(declared, &cluster, &cordoned, &configs, &pruned);
    plan.questions.extend(connection.block_on(questions(
        connection.client(),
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
            let mut failures = perform::perform(connection, &steps, dry_run);
            if !dry_run {
                connection.block_on(ignored::report(connection, &steps, &mut failures));
            }
            // A real run validates first, and needs the notes only once.
            if dry_run == is_dry_run {
                let done =
                    steps.iter().enumerate().filter(|(index, _)| !failures.contains_key(index));
                let done = Vec::from_iter(done.map(|(_, step)| step));
                note_ineffective(connection, &done, dry_run);
                if !dry_run {
                    connection.block_on(inherited::report(connection, &done));
                }
            }
            failures
        });
    }
    Ok(())
}

/// Returns the selected topics, with the configs that they need in another cluster.
pub fn export(
    connection: &dyn Connection,
    selection: &Selection,
) -> Result<Vec<Topic>, ApplyError> {
    let (cluster, _) = connection.block_on(connection.client().admin().after_reassignments())?;
    let names = select(connection, &cluster, &Declared::new(), selection, "the export leaves out")?;
    let configs = connection.block_on(configs(connection.client(), &cluster, &names))?;
    let declaration = |topic: &TopicInfo| {
        let mut factors = topic.partitions.iter().map(|it| it.replicas.len());
        let factor = factors.next().filter(|first| factors.all(|other| other == *first));
        Topic {
            name: topic.name.to_string(),
            partitions: topic.partitions.len().try_into().ok(),
            replicas: factor.and_then(|factor| factor.try_into().ok()),
            configs: configs
                .get(topic.name.as_str())
                .map(|all| portable_overrides(all))
                .unwrap_or_default(),
        }
    };
    Ok(names.iter().filter_map(|name| cluster.topics.get(name)).map(declaration).collect())
}

/// Returns the selected topics, except those of other tools. It names those after `spared_note`.
fn select(
    connection: &dyn Connection,
    cluster: &Cluster,
    declared: &Declared,
    selection: &Selection,
    spared_note: &str,
) -> Result<BTreeSet<TopicName>, ApplyError> {
    selection.note(declared.keys().map(TopicName::as_str));
    let mut selected = cluster
        .topics
        .values()
        .filter(|topic| selection.has(topic.name.as_str()))
        .cloned()
        .collect();

    let mut spared = SparedTopics::default();
    spared.unread = declared.keys().cloned().collect();
    let kept =
        spared.remove_from(&mut selected, (connection.client(), cluster), connection.reporter());
    let mut kept = connection
        .block_on(kept)
        .map_err(|error| failure("cannot check whether other tools use the topics", error))?;
    // Nobody expects these among the topics of applications.
    kept.retain(|name| !declared.contains_key(name) && state_topics::dependents(name).is_none());
    if !kept.is_empty() {
        connection.reporter().info(&format!("{spared_note} {}", describe_spared(&kept)));
    }
    Ok(selected.into_iter().map(|topic| topic.name).collect())
}

/// Reports a note for each config that has no effect, once for all topics.
fn note_ineffective(connection: &dyn Connection, done: &[&Step], dry_run: bool) {
    let done = || done.iter().copied();
    // A topic that a dry run would create cannot be described.
    let exists = |step: &&Step| !(dry_run && matches!(step, Step::Create(_)));
    if let Some(step) = done().filter(exists).find(|step| !step.configs().is_empty()) {
        let set = done().flat_map(Step::configs);
        let note = note_ineffective_topic_configs(
            connection.client(),
            step.topic(),
            connection.reporter(),
            set,
        );
        connection.block_on(note);
    }
}

/// Applies the declared configs with which existing topics retain more records. Returns one line
/// for each difference that remains.
pub async fn raise_retention(
    client: &Client,
    described: &[Topic],
    reporter: &dyn Reporter,
) -> Result<Vec<String>, ApplyError> {
    let declared = topics_by_name(described).map_err(ClientError::from)?;
    let cluster = client.metadata(Topics::All).await?;
    let configs = configs(client, &cluster, declared.keys()).await?;
    let line = |step: &Step| match step.columns() {
        (what, from, Some(to)) => {
            format!(
                "topic '{}' ({what}: from {} to {to})",
                step.topic(),
                from.as_deref().unwrap_or("-")
            )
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
                    Ok(()) => reporter.info(&format!("changed {}", line(&step))),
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

pub fn topics_by_name(topics: &[Topic]) -> Result<Declared, TopicNameError> {
    topics.iter().map(|topic| Ok((TopicName::new(&topic.name)?, topic.clone()))).collect()
}

/// Fetches the configs of those topics that exist.
async fn configs(
    client: &Client,
    cluster: &Cluster,
    names: impl IntoIterator<Item = &TopicName>,
) -> Result<Described, ApplyError> {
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
    // Brokers compare a new name with the existing topics, but not with the others of its request.
    let mut metric_names = BTreeMap::new();
    for (name, wanted) in declared {
        match cluster.topics.get(name) {
            None => steps.push(match metric_names.insert(name.as_str().replace('.', "_"), name) {
                None => Step::Create(new_topic(name, wanted)),
                Some(other) => {
                    let reason = format!("collides with '{other}', as '.' counts as '_'");
                    Step::Impossible { topic: name.clone(), reason }
                }
            }),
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
        let is_in_effect = now.as_ref().is_some_and(|now| values_equal(name, now, value));
        if !is_own || !is_in_effect {
            let retains_less =
                now.as_ref().is_some_and(|now| retains_less(policy_of(entries), name, value, now));
            steps.push(Step::Set {
                topic: topic.clone(),
                name: name.clone(),
                from: now,
                to: value.clone(),
                retains_less,
                is_in_effect,
            });
        }
    }
    if !prune {
        return steps;
    }

    let own = entries
        .iter()
        .filter(|entry| is_override(entry) && !wanted.configs.contains_key(&entry.name));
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
) -> Result<Vec<String>, ApplyError> {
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
