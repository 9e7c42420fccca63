//! Resolves the topic names and patterns on a command line.

use anyhow::Context as _;
use klog::client::{BrokerErrors, ClientError, Cluster, ErrorCode, TopicInfo, Topics};
use klog::internal::tools::admin::owned_topics::{SparedTopics, describe_spared};
use klog::types::{BrokerId, PartitionIndex, TopicName, TopicPartition};
use regex::Regex;

use crate::args::{self, Partitions};
use crate::error::{Code, Failure};
use crate::output::Output;
use crate::session::Session;

/// The topics that a command line selects.
pub enum TopicSelector {
    Names(Vec<String>),
    /// An empty list selects all topics.
    Patterns(Vec<(String, Regex)>),
}

impl TopicSelector {
    /// Treats `names` as regular expressions if `regex` is set.
    pub fn new(names: &[String], regex: bool) -> Result<TopicSelector, Failure> {
        let names = args::unique(names);
        if names.is_empty() || regex {
            return args::patterns(&names).map(TopicSelector::Patterns);
        }
        Ok(TopicSelector::Names(names.into_iter().map(str::to_owned).collect()))
    }

    /// Returns whether no name or pattern was given.
    pub fn is_empty(&self) -> bool {
        matches!(self, TopicSelector::Patterns(patterns) if patterns.is_empty())
    }

    /// Fetches the selected topics. Patterns match internal topics only if `internal` is set.
    pub fn find(
        &self,
        session: &Session,
        internal: bool,
    ) -> anyhow::Result<(Vec<TopicInfo>, Vec<Missing>)> {
        match self {
            TopicSelector::Names(names) => find_named(session, names),
            TopicSelector::Patterns(patterns) => find_matching(session, patterns, internal),
        }
    }

    /// Like [`TopicSelector::find`], without the topics that patterns spare. A pattern that matches
    /// only such topics is missing.
    pub fn find_sparing(
        &self,
        session: &Session,
    ) -> anyhow::Result<(Vec<TopicInfo>, Vec<Missing>)> {
        let (mut found, mut missing) = self.find(session, false)?;
        let TopicSelector::Patterns(patterns) = self else { return Ok((found, missing)) };
        let mut spared = SparedTopics::except(patterns.iter().map(|(text, _)| text.as_str()));
        let cluster = session.client.cluster();
        let left_out = leave_out_spared(&mut spared, &mut found, session, &cluster)?;
        for (text, pattern) in patterns {
            let is_match = |name: &TopicName| pattern.is_match(name.as_str());
            if left_out.iter().any(is_match) && !found.iter().any(|topic| is_match(&topic.name)) {
                let message = format!("'{text}' matches only topics of other tools");
                let failure = Failure::failed(Code::UnknownTopic, message);
                missing.push(Missing { name: text.clone(), failure });
            }
        }
        Ok((found, missing))
    }

    /// Returns the partitions of `-p` that do not exist. That is an error only for topics that were
    /// selected by name.
    pub fn missing_partitions(
        &self,
        topics: &[TopicInfo],
        wanted: Option<&Partitions>,
    ) -> Vec<Missing> {
        if !matches!(self, TopicSelector::Names(_)) {
            return Vec::new();
        }
        let indexes =
            wanted.into_iter().flatten().filter_map(|number| PartitionIndex::new(*number));
        let missing = |(topic, partition): (&TopicInfo, PartitionIndex)| {
            if topic.partition(partition).is_some() {
                return None;
            }
            let tp = TopicPartition { topic: topic.name.clone(), partition };
            let name = tp.to_string();
            let error =
                ClientError::UnknownPartition { tp, partitions_count: topic.partitions.len() };
            Some(Missing { name, failure: crate::error::classify(&error.into()) })
        };
        topics
            .iter()
            .flat_map(|topic| indexes.clone().map(move |index| (topic, index)))
            .filter_map(missing)
            .collect()
    }
}

/// A name that does not exist, or a pattern without a match.
#[derive(Debug)]
pub struct Missing {
    pub name: String,
    pub failure: Failure,
}

impl Missing {
    /// Converts the errors of brokers that could not list their groups or transactions. If the
    /// other brokers listed none, the first error fails the command.
    pub fn from_broker_errors(
        mut errors: BrokerErrors,
        kind: &str,
        none_found: bool,
    ) -> Result<Vec<Missing>, ClientError> {
        if none_found && let Some((_, error)) = errors.pop_first() {
            return Err(error);
        }
        let missing = |(broker, error): (BrokerId, ClientError)| {
            let message = format!("cannot list the {kind} coordinated by broker {broker}: {error}");
            Missing {
                name: format!("those of broker {broker}"),
                failure: crate::error::from_client(&error, message),
            }
        };
        Ok(errors.into_iter().map(missing).collect())
    }
}

fn find_named(
    session: &Session,
    names: &[String],
) -> anyhow::Result<(Vec<TopicInfo>, Vec<Missing>)> {
    let mut missing = Vec::new();
    let mut wanted = Vec::new();
    for name in names {
        match TopicName::new(name) {
            Ok(topic) => wanted.push(topic),
            Err(error) => missing.push(Missing {
                name: name.to_owned(),
                failure: Failure::usage(error.to_string()),
            }),
        }
    }
    let cluster = session.block_on(session.client.metadata(Topics::Named(&wanted)))?;
    let mut found = Vec::new();
    for name in wanted {
        match cluster.topics.get(&name) {
            Some(topic) => found.push(topic.clone()),
            None => {
                missing.push(Missing { name: name.to_string(), failure: unknown(&cluster, &name) })
            }
        }
    }
    Ok((found, missing))
}

fn unknown(cluster: &Cluster, name: &TopicName) -> Failure {
    let error = match cluster.failed.get(name.as_str()) {
        Some(ErrorCode::UnknownTopicOrPartition) | None => {
            ClientError::UnknownTopic { topic: name.clone() }
        }
        Some(code) => ClientError::broker(format!("topic '{name}'"), *code, None),
    };
    crate::error::classify(&error.into())
}

fn find_matching(
    session: &Session,
    patterns: &[(String, Regex)],
    internal: bool,
) -> anyhow::Result<(Vec<TopicInfo>, Vec<Missing>)> {
    let cluster = session.block_on(session.client.metadata(Topics::All))?;
    let is_match = |topic: &&TopicInfo| {
        (internal || !topic.internal)
            && (patterns.is_empty()
                || patterns.iter().any(|(_, pattern)| pattern.is_match(topic.name.as_str())))
    };
    let found: Vec<TopicInfo> = cluster.topics.values().filter(is_match).cloned().collect();
    let missing = unavailable(&cluster, patterns, internal)
        .chain(unmatched(&cluster, patterns, internal))
        .collect();
    Ok((found, missing))
}

/// Calls [`SparedTopics::remove_from`], and names the topics that it returns.
pub fn leave_out_spared(
    spared: &mut SparedTopics,
    matching: &mut Vec<TopicInfo>,
    session: &Session,
    cluster: &Cluster,
) -> anyhow::Result<Vec<TopicName>> {
    let names = spared.remove_from(matching, (&session.client, cluster), &session.out);
    let names =
        session.block_on(names).context("cannot check whether other tools use the topics")?;
    if !names.is_empty() {
        let topics = describe_spared(&names);
        session.out.info(format!("leaving out {topics}; to include one, give its exact name"));
    }
    Ok(names)
}

/// Warns about each pattern without a match. A matching topic whose metadata has an error fails the
/// command, unless it `follows` and will pick the topic up later.
pub fn check_patterns(
    cluster: &Cluster,
    patterns: &[(String, Regex)],
    follows: bool,
    out: Output,
) -> Result<(), Failure> {
    for missing in unavailable(cluster, patterns, false) {
        if !follows {
            return Err(missing.failure);
        }
        out.warn(missing.failure.message);
    }
    for missing in unmatched(cluster, patterns, false) {
        out.warn(missing.failure.message);
    }
    Ok(())
}

/// Returns the matching topics whose metadata has an error. Deleted and unauthorized topics do not
/// match a pattern.
fn unavailable(
    cluster: &Cluster,
    patterns: &[(String, Regex)],
    internal: bool,
) -> impl Iterator<Item = Missing> {
    use ErrorCode::{TopicAuthorizationFailed, UnknownTopicId, UnknownTopicOrPartition};
    let existing = cluster.failed.iter().filter(|(_, code)| {
        !matches!(code, UnknownTopicOrPartition | UnknownTopicId | TopicAuthorizationFailed)
    });
    let matching = existing.filter(|(name, _)| {
        patterns.is_empty() || patterns.iter().any(|(_, pattern)| pattern.is_match(name))
    });
    let names = matching
        .filter_map(|(name, _)| TopicName::new(name).ok())
        .filter(move |name| internal || !name.is_internal());
    names.map(|name| Missing { name: name.to_string(), failure: unknown(cluster, &name) })
}

/// Returns the patterns that match no topic.
fn unmatched(
    cluster: &Cluster,
    patterns: &[(String, Regex)],
    internal: bool,
) -> impl Iterator<Item = Missing> {
    let names = move || {
        cluster
            .topics
            .values()
            .filter(move |topic| internal || !topic.internal)
            .map(|topic| topic.name.as_str())
    };
    let unmatched =
        patterns.iter().filter(move |(_, pattern)| !names().any(|name| pattern.is_match(name)));
    unmatched.map(|(text, _)| Missing {
        name: text.clone(),
        failure: Failure::failed(Code::UnknownTopic, format!("no topic matches '{text}'"))
            .hint("list topics with 'klog topic list'"),
    })
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn every_failed_broker_is_reported() {
        let errors = || {
            (1..=2)
                .map(|id| (BrokerId::new(id).unwrap(), ClientError::Closed("connection")))
                .collect()
        };
        let names = |missing: Vec<Missing>| {
            missing.into_iter().map(|missing| missing.name).collect::<Vec<_>>()
        };
        assert_eq!(
            names(Missing::from_broker_errors(errors(), "groups", false).unwrap()),
            ["those of broker 1", "those of broker 2"]
        );
        assert!(Missing::from_broker_errors(errors(), "groups", true).is_err());
        assert!(
            Missing::from_broker_errors(BrokerErrors::new(), "groups", true).unwrap().is_empty()
        );
    }
}
