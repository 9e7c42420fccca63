//! `klog topic apply`: topics become what a file says. The plan is shown first, and nothing is done that is so already.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::sync::Arc;

use anyhow::Context;
use clap::ArgMatches;
use klog::client::{
    AlterConfig, AlterOp, Client, ClientError, Cluster, ConfigEntry, ConfigResource, ConfigSource, NewTopic, TopicInfo, Topics,
};
use klog::cluster::{Topic, declared_topics};
use klog::toolkit::reassignment::{self, ReplicaChange};
use klog::toolkit::topic_config::{may_retain_less, policy_of, retains_less, values_equal};
use klog::types::{TopicName, TopicNameError};
use serde_json::{Value, json};

use super::{delete, replicas};
use crate::cmd::settings::tell_remarks_of;
use crate::exit::Failure;
use crate::flags::text;
use crate::output::Talk;
use crate::output::report::{Report, count_of, list_of};
use crate::session::Session;

/// A schema registry creates this topic itself, so files rarely declare it. Without it, records that use a schema cannot be decoded.
const SCHEMAS_TOPIC: &str = "_schemas";

/// Which topics there shall be. What is not said of one is the cluster's to choose, and left as it is.
type Declared = BTreeMap<TopicName, Topic>;

/// One step from what is to what shall be.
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
        /// Than with what it inherits then.
        retains_less: bool,
    },
    Delete {
        topic: TopicName,
    },
    /// What no step can reach.
    Impossible {
        topic: TopicName,
        why: String,
    },
}

/// Shows the plan and does it.
pub fn run(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let path = text(matches, "file").unwrap_or_default();
    let declared = read(path)?;
    let prune = matches.get_flag("prune");
    let dry = talk.dry;
    // As it is left by a program that was to write it, and found nothing.
    if prune && declared.is_empty() {
        let failure = Failure::usage("no topics are declared, so --prune would delete every topic");
        return Err(failure.hint("to delete every topic, run: klog topic delete -r '.*'").into());
    }
    let session = Session::open_current(matches, talk)?;
    let cluster = match declared.values().any(|topic| topic.replicas.is_some()) {
        true => Arc::new(session.wait(session.client.admin().after_reassignments())?.0),
        false => session.wait(session.client.metadata(Topics::All))?,
    };
    let configs = session.wait(configs(&session.client, &cluster, &declared))?;
    let steps = plan(&declared, &cluster, &configs, prune);
    if steps.is_empty() {
        talk.note(format!("no changes: topics already match {}", if path == "-" { "stdin" } else { path }));
    }
    let mut report = Report::new(talk, "steps", &["topic", "what", "from", "to", "result"]);
    confirm(&session, &steps, matches, talk)?;
    let mut has_failed = false;
    let mut done = Vec::new();
    // The steps of a topic's settings go in one request: all of them or none.
    for group in by_request(steps) {
        // It may be the one that a topic was to take the place of which could not be made.
        if let [step @ Step::Delete { topic }] = &group[..]
            && has_failed
        {
            report.fail(
                step.object(),
                Failure::failed("not_deleted", format!("topic '{topic}' was not deleted because an earlier step failed")),
            );
            continue;
        }
        let outcome = perform(&session, &group, dry, &mut report);
        has_failed |= group.iter().any(|step| match step {
            Step::Delete { .. } => false,
            step => outcome.is_err() || matches!(step, Step::Impossible { .. }),
        });
        for step in &group {
            match (&outcome, step) {
                (_, Step::Impossible { topic, why }) => {
                    report.fail(step.object(), Failure::failed("impossible", format!("topic '{topic}': {why}")));
                }
                (Ok(word), _) => step.add(&mut report, word),
                (Err(error), _) => report.fail(step.object(), crate::exit::explain(error)),
            }
        }
        done.extend(group.into_iter().filter(|_| outcome.is_ok()));
    }
    remark_on(&session, &done, talk);
    report.finish()
}

/// Says which of the settings that were given have no effect, once for all topics.
fn remark_on(session: &Session, done: &[Step], talk: Talk) {
    // One that a dry run would make cannot be asked about.
    let is_there = |step: &&Step| !(talk.dry && matches!(step, Step::Create(_)));
    if let Some(step) = done.iter().filter(is_there).find(|step| !step.settings().is_empty()) {
        tell_remarks_of(session, step.topic(), talk, done.iter().flat_map(Step::settings));
    }
}

/// In what these topics are not as described, a line for each step that it would take.
pub async fn differences(client: &Client, described: &[Topic]) -> anyhow::Result<Vec<String>> {
    let declared = by_name(described)?;
    let cluster = client.metadata(Topics::All).await?;
    let configs = configs(client, &cluster, &declared).await?;
    let line = |step: &Step| match step.words() {
        (what, from, Some(to)) => format!("topic '{}' ({what}: from {} to {to})", step.topic(), crate::output::report::or_dash(from)),
        (what, _, None) => format!("topic '{}' ({what})", step.topic()),
    };
    // One that was made just now may not be known to the node that was asked.
    Ok(plan(&declared, &cluster, &configs, false).iter().filter(|step| !matches!(step, Step::Create(_))).map(line).collect())
}

fn read(path: &str) -> anyhow::Result<Declared> {
    let mut bytes = Vec::new();
    let text = match path {
        "-" => std::io::stdin().read_to_end(&mut bytes).and_then(|_| klog::config::text::decode(&bytes)),
        path => klog::config::text::read(path),
    }
    .with_context(|| path.to_owned())?;
    Ok(by_name(&declared_topics(&text).map_err(|problem| Failure::usage(format!("{path}: {problem}")))?)?)
}

fn by_name(topics: &[Topic]) -> Result<Declared, TopicNameError> {
    topics.iter().map(|topic| Ok((TopicName::new(&topic.name)?, topic.clone()))).collect()
}

/// The settings of every declared topic that is there.
async fn configs(client: &Client, cluster: &Cluster, declared: &Declared) -> anyhow::Result<BTreeMap<String, Vec<ConfigEntry>>> {
    let there = declared.keys().filter(|name| cluster.topics.contains_key(*name));
    let resources: Vec<ConfigResource> = there.map(|name| ConfigResource::topic(name.as_str())).collect();
    let mut configs = BTreeMap::new();
    for (resource, entries) in client.admin().describe_configs(&resources, false).await? {
        configs.insert(resource.name, entries?);
    }
    Ok(configs)
}

/// What differs, in the order in which it is done: nothing is deleted before everything else was done.
fn plan(declared: &Declared, cluster: &Cluster, configs: &BTreeMap<String, Vec<ConfigEntry>>, prune: bool) -> Vec<Step> {
    let mut steps = Vec::new();
    for (name, wanted) in declared {
        match cluster.topics.get(name) {
            None => steps.push(Step::Create(new_topic(name, wanted))),
            Some(topic) => {
                steps.extend(partitions_step(topic, wanted));
                steps.extend(config_steps(name, wanted, configs.get(name.as_str()).map_or(&[], Vec::as_slice), prune));
                steps.extend(replicas_step(cluster, topic, wanted));
            }
        }
    }
    if prune {
        let is_prunable = |topic: &TopicInfo| !topic.internal && topic.name.as_str() != SCHEMAS_TOPIC;
        let extra = cluster.topics.values().filter(|topic| is_prunable(topic) && !declared.contains_key(&topic.name));
        steps.extend(extra.map(|topic| Step::Delete { topic: topic.name.clone() }));
    }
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
    Some(match from < to {
        true => Step::Grow { topic, from, to },
        false => {
            Step::Impossible { topic, why: format!("cannot shrink from {} to {to}", count_of(u64::from(from.unsigned_abs()), "partition")) }
        }
    })
}

fn replicas_step(cluster: &Cluster, topic: &TopicInfo, wanted: &Topic) -> Option<Step> {
    let to = usize::try_from(wanted.replicas?).ok()?;
    let from = topic.partitions.iter().map(|partition| partition.replicas.len()).find(|from| *from != to)?;
    let name = topic.name.clone();
    Some(match reassignment::plan_replication_factor(cluster, topic, to) {
        Ok(_) => Step::Replicas { topic: name, from, to },
        Err(failure) => Step::Impossible { topic: name, why: failure.message },
    })
}

fn config_steps(topic: &TopicName, wanted: &Topic, entries: &[ConfigEntry], prune: bool) -> Vec<Step> {
    let mut steps = Vec::new();
    for (name, value) in &wanted.configs {
        let entry = entries.iter().find(|entry| entry.name == *name);
        let now = entry.and_then(|entry| entry.value.clone());
        // What a topic only inherits changes with the brokers' settings.
        let is_own = entry.is_some_and(|entry| entry.source == ConfigSource::Topic);
        if !is_own || !now.as_ref().is_some_and(|now| values_equal(name, now, value)) {
            let retains_less = now.as_ref().is_some_and(|now| retains_less(policy_of(entries), name, value, now));
            steps.push(Step::Set { topic: topic.clone(), name: name.clone(), from: now, to: value.clone(), retains_less });
        }
    }
    let own = entries.iter().filter(|entry| entry.source == ConfigSource::Topic && !wanted.configs.contains_key(&entry.name));
    for entry in own.filter(|_| prune) {
        let retains_less = may_retain_less(policy_of(entries), entry, &AlterOp::Delete);
        steps.push(Step::Unset { topic: topic.clone(), name: entry.name.clone(), from: entry.value.clone(), retains_less });
    }
    steps
}

/// Steps that are one request.
fn by_request(steps: Vec<Step>) -> Vec<Vec<Step>> {
    let mut groups: Vec<Vec<Step>> = Vec::new();
    let setting_of = |step: &Step| match step {
        Step::Set { topic, .. } | Step::Unset { topic, .. } => Some(topic.clone()),
        Step::Create(_) | Step::Grow { .. } | Step::Replicas { .. } | Step::Delete { .. } | Step::Impossible { .. } => None,
    };
    for step in steps {
        let topic = setting_of(&step);
        match groups.last_mut().filter(|group| topic.is_some() && group.first().and_then(setting_of) == topic) {
            Some(group) => group.push(step),
            None => groups.push(vec![step]),
        }
    }
    groups
}

/// Only what takes something away asks.
fn confirm(session: &Session, steps: &[Step], matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let taken = steps.iter().filter(|step| matches!(step, Step::Delete { .. } | Step::Unset { .. })).count();
    let shortened: BTreeSet<&str> = steps.iter().filter(|step| step.retains_less()).map(Step::topic).collect();
    let thinned: Vec<&str> =
        steps.iter().filter(|step| matches!(step, Step::Replicas { from, to, .. } if to < from)).map(Step::topic).collect();
    if taken == 0 && shortened.is_empty() && thinned.is_empty() {
        return Ok(());
    }
    let yes = matches.get_flag("yes");
    if !yes && !talk.json && !talk.dry {
        let rows: Vec<Vec<String>> = steps.iter().map(|step| step.row("planned")).collect();
        talk.table(&["topic", "what", "from", "to", "result"], &rows)?;
    }
    let deleted: Vec<&str> =
        steps.iter().filter_map(|step| if let Step::Delete { topic } = step { Some(topic.as_str()) } else { None }).collect();
    let unset_count = taken - deleted.len();
    let questions = [
        (!deleted.is_empty()).then(|| format!("Delete {} and all records?", deleted.join(", "))),
        (!shortened.is_empty()).then(|| format!("Reduce retention of {}, which may delete existing records?", list_of(shortened))),
        (!thinned.is_empty()).then(|| format!("Reduce the replication factor of {}?", list_of(thinned))),
        (0 < unset_count).then(|| format!("Remove {}?", count_of(unset_count as u64, "config override"))),
    ];
    let question = questions.into_iter().flatten().collect::<Vec<_>>().join(" ");
    if talk.dry {
        // Who has tried it may go on with -y, and would never see it.
        talk.note(format!("a real run would prompt: {question}"));
        return Ok(());
    }
    Ok(session.confirm_about(talk, &question, yes, &steps.iter().map(Step::topic).collect())?)
}

/// Does one request, or has the cluster check it. Gives what came of it in a word.
fn perform(session: &Session, steps: &[Step], dry: bool, report: &mut Report) -> anyhow::Result<&'static str> {
    let admin = session.client.admin();
    let Some(first) = steps.first() else { return Ok("done") };
    match first {
        Step::Impossible { .. } => {}
        Step::Create(topic) => {
            for (_, outcome) in session.wait(admin.create_topics(std::slice::from_ref(topic), dry))? {
                outcome?;
            }
            if !dry {
                let name = TopicName::new(&topic.name).map_err(ClientError::from)?;
                session.wait(session.client.topic_made(&name, 1))?;
            }
        }
        Step::Grow { topic, to, .. } => {
            session.wait(admin.create_partitions(topic, *to, &[], dry))?;
            if !dry {
                session.wait(session.client.topic_made(topic, usize::try_from(*to)?))?;
            }
        }
        Step::Replicas { topic, to, .. } if !dry => {
            // Planned anew: partitions that were added a step before are to have them too.
            let (cluster, _) = session.wait(admin.after_reassignments())?;
            let now = cluster.topics.get(topic).ok_or_else(|| ClientError::UnknownTopic { topic: topic.clone() })?;
            let moves: Vec<ReplicaChange> =
                reassignment::plan_replication_factor(&cluster, now, *to)?.into_iter().filter(|each| each.from != each.to).collect();
            if replicas::start(session, &moves, report)?.len() < moves.len() {
                return Err(Failure::failed("not_moved", format!("topic '{topic}': some partition reassignments did not start")).into());
            }
            return Ok("moving");
        }
        Step::Set { topic, .. } | Step::Unset { topic, .. } => {
            let changes: Vec<AlterConfig> = steps.iter().filter_map(Step::change).collect();
            session.wait(admin.alter_configs(&ConfigResource::topic(topic.as_str()), &changes, dry))?;
        }
        Step::Delete { topic } if !dry => {
            for (_, outcome) in session.wait(admin.delete_topics(std::slice::from_ref(topic)))? {
                outcome.or_else(|error| if delete::is_already_deleted(&error) { Ok(()) } else { Err(error) })?;
            }
        }
        Step::Replicas { .. } | Step::Delete { .. } => {}
    }
    Ok(if dry { "would be done" } else { "done" })
}

impl Step {
    /// Names and values of the settings that it gives.
    fn settings(&self) -> Vec<(&str, &str)> {
        match self {
            Step::Create(topic) => topic.configs.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect(),
            Step::Set { name, to, .. } => vec![(name, to)],
            Step::Grow { .. } | Step::Replicas { .. } | Step::Unset { .. } | Step::Delete { .. } | Step::Impossible { .. } => Vec::new(),
        }
    }

    /// Whether it has the brokers delete records that they would have kept.
    fn retains_less(&self) -> bool {
        matches!(self, Step::Set { retains_less: true, .. } | Step::Unset { retains_less: true, .. })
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
            Step::Set { name, to, .. } => Some(AlterConfig { name: name.clone(), op: AlterOp::Set(to.clone()) }),
            Step::Unset { name, .. } => Some(AlterConfig { name: name.clone(), op: AlterOp::Delete }),
            Step::Create(_) | Step::Grow { .. } | Step::Replicas { .. } | Step::Delete { .. } | Step::Impossible { .. } => None,
        }
    }

    /// What, from, to.
    fn words(&self) -> (String, Option<String>, Option<String>) {
        let some = |text: &dyn ToString| Some(text.to_string());
        match self {
            Step::Create(topic) => {
                let count = |number: Option<i64>, what: &str| number.map(|number| format!("{number} {what}"));
                let counts = [count(topic.partitions.map(i64::from), "partitions"), count(topic.replicas.map(i64::from), "replicas")];
                let configs = topic.configs.iter().map(|(name, value)| format!("{name}={value}"));
                let all: Vec<String> = counts.into_iter().flatten().chain(configs).collect();
                ("create".to_owned(), None, Some(all.join(", ")).filter(|all| !all.is_empty()))
            }
            Step::Grow { from, to, .. } => ("partitions".to_owned(), some(from), some(to)),
            Step::Replicas { from, to, .. } => ("replicas".to_owned(), some(from), some(to)),
            Step::Set { name, from, to, .. } => (format!("set {name}"), from.clone(), some(to)),
            Step::Unset { name, from, .. } => (format!("unset {name}"), from.clone(), None),
            Step::Delete { .. } => ("delete".to_owned(), None, None),
            Step::Impossible { why, .. } => (why.clone(), None, None),
        }
    }

    fn row(&self, result: &str) -> Vec<String> {
        let (what, from, to) = self.words();
        let dash = |text: Option<String>| crate::output::report::or_dash(text);
        vec![self.topic().to_owned(), what, dash(from), dash(to), result.to_owned()]
    }

    fn object(&self) -> Value {
        let (what, from, to) = self.words();
        json!({ "topic": self.topic(), "what": what, "from": from, "to": to })
    }

    fn add(&self, report: &mut Report, result: &str) {
        let mut object = self.object();
        object["result"] = json!(result);
        report.add(self.row(result), object);
    }
}
