//! `klog topic`: what its verbs share.

pub mod apply;
pub mod config;
pub mod copy;
pub mod create;
pub mod delete;
pub mod describe;
pub mod grow;
pub mod list;
mod moves;
pub mod offsets;
pub mod replicas;
pub mod trim;

use std::collections::BTreeSet;
use std::time::Duration;

use clap::ArgMatches;
use klog::client::{ClientError, Cluster, ErrorCode, TopicInfo, Topics, Unheard};
use klog::types::{BrokerId, PartitionIndex, TopicName, TopicPartition};
use regex::Regex;

use crate::exit::Failure;
use crate::flags::{names, patterns};
use crate::output::Talk;
use crate::session::Session;

/// How long a broker may take to say what is only shown: without it there is a `-`.
pub const SHOWN_WITHIN: Duration = Duration::from_secs(2);

/// A topic that a person named and that is not there, or a pattern that nothing fits.
#[derive(Debug)]
pub struct Missing {
    /// As typed.
    pub name: String,
    /// Why.
    pub failure: Failure,
}

impl Missing {
    /// The `things` that these brokers coordinate; those of the others are shown. Where there are none, it is all that is told.
    pub fn of_brokers(mut unheard: Unheard, things: &str, none_found: bool) -> Result<Vec<Missing>, ClientError> {
        if none_found && let Some((_, error)) = unheard.pop_first() {
            return Err(error);
        }
        let missing = |(broker, error): (BrokerId, ClientError)| {
            let message = format!("cannot list the {things} coordinated by broker {broker}: {error}");
            Missing { name: format!("those of broker {broker}"), failure: crate::exit::of_client(&error, message) }
        };
        Ok(unheard.into_iter().map(missing).collect())
    }
}

/// Which of the partitions of `-p` these topics lack. Of topics that were not named, those partitions count that there are.
pub fn lacking(matches: &ArgMatches, topics: &[TopicInfo], wanted: Option<&BTreeSet<i32>>) -> Vec<Missing> {
    let are_named = !names(matches, "topic").is_empty() && !matches.get_flag("regex");
    let indexes = wanted.into_iter().flatten().filter(|_| are_named).filter_map(|number| PartitionIndex::new(*number));
    let lacks = |(topic, partition): (&TopicInfo, PartitionIndex)| {
        let tp = topic.partition(partition).is_none().then(|| TopicPartition { topic: topic.name.clone(), partition })?;
        let (name, error) = (tp.to_string(), ClientError::UnknownPartition { tp, partitions_count: topic.partitions.len() });
        Some(Missing { name, failure: crate::exit::explain(&error.into()) })
    };
    topics.iter().flat_map(|topic| indexes.clone().map(move |index| (topic, index))).filter_map(lacks).collect()
}

/// Topics by name, or by patterns with `-r`; all of them where none is named.
pub fn find(session: &Session, matches: &ArgMatches, internal: bool) -> anyhow::Result<(Vec<TopicInfo>, Vec<Missing>)> {
    let named = names(matches, "topic");
    if named.is_empty() || matches.get_flag("regex") {
        return find_by(session, &patterns(&named)?, internal);
    }
    let mut missing = Vec::new();
    let mut wanted = Vec::new();
    for name in named {
        match TopicName::new(name) {
            Ok(topic) => wanted.push(topic),
            Err(error) => missing.push(Missing { name: name.to_owned(), failure: Failure::usage(error.to_string()) }),
        }
    }
    let cluster = session.wait(session.client.metadata(Topics::Named(&wanted)))?;
    let mut found = Vec::new();
    for name in wanted {
        match cluster.topics.get(&name) {
            Some(topic) => found.push(topic.clone()),
            None => missing.push(Missing { name: name.to_string(), failure: unknown(&cluster, &name) }),
        }
    }
    Ok((found, missing))
}

fn unknown(cluster: &Cluster, name: &TopicName) -> Failure {
    let error = match cluster.failed.get(name.as_str()) {
        Some(ErrorCode::UnknownTopicOrPartition) | None => ClientError::UnknownTopic { topic: name.clone() },
        Some(code) => ClientError::broker(format!("topic '{name}'"), *code, None),
    };
    crate::exit::explain(&error.into())
}

fn find_by(session: &Session, patterns: &[(String, Regex)], internal: bool) -> anyhow::Result<(Vec<TopicInfo>, Vec<Missing>)> {
    let cluster = session.wait(session.client.metadata(Topics::All))?;
    let fits = |topic: &TopicInfo| {
        let asked = patterns.iter().any(|(_, pattern)| pattern.is_match(topic.name.as_str()));
        if patterns.is_empty() { internal || !topic.internal } else { asked && (internal || !topic.internal) }
    };
    let found: Vec<TopicInfo> = cluster.topics.values().filter(|topic| fits(topic)).cloned().collect();
    let missing = undescribed(&cluster, patterns, internal).chain(unused(&cluster, patterns, internal)).collect();
    Ok((found, missing))
}

/// For who reads what fits these patterns, or everything: warns of each that nothing fits. A topic that is there and cannot be described is an
/// error, unless the reader `follows` and so comes to it later.
pub fn tell_unfound(cluster: &Cluster, patterns: &[(String, Regex)], follows: bool, talk: Talk) -> Result<(), Failure> {
    for missing in undescribed(cluster, patterns, false) {
        if !follows {
            return Err(missing.failure);
        }
        talk.warn(missing.failure.message);
    }
    unused(cluster, patterns, false).for_each(|missing| talk.warn(missing.failure.message));
    Ok(())
}

/// Topics that fit, of which brokers give an error in place of their partitions. What is gone or hidden is not meant by a pattern.
fn undescribed(cluster: &Cluster, patterns: &[(String, Regex)], internal: bool) -> impl Iterator<Item = Missing> {
    use ErrorCode::{TopicAuthorizationFailed, UnknownTopicId, UnknownTopicOrPartition};
    let there =
        cluster.failed.iter().filter(|(_, code)| !matches!(code, UnknownTopicOrPartition | UnknownTopicId | TopicAuthorizationFailed));
    let fitting = there.filter(|(name, _)| patterns.is_empty() || patterns.iter().any(|(_, pattern)| pattern.is_match(name)));
    let names = fitting.filter_map(|(name, _)| TopicName::new(name).ok()).filter(move |name| internal || !name.is_internal());
    names.map(|name| Missing { name: name.to_string(), failure: unknown(cluster, &name) })
}

/// The patterns that no topic fits.
fn unused(cluster: &Cluster, patterns: &[(String, Regex)], internal: bool) -> impl Iterator<Item = Missing> {
    let names = move || cluster.topics.values().filter(move |topic| internal || !topic.internal).map(|topic| topic.name.as_str());
    let unused = patterns.iter().filter(move |(_, pattern)| !names().any(|name| pattern.is_match(name)));
    unused.map(|(text, _)| Missing {
        name: text.clone(),
        failure: Failure::failed("unknown_topic", format!("no topic matches '{text}'")).hint("list topics with 'klog topic list'"),
    })
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn every_broker_that_does_not_answer_is_told() {
        let unheard = || (1..=2).map(|id| (BrokerId::new(id).unwrap(), ClientError::Closed("connection"))).collect();
        let names = |missing: Vec<Missing>| missing.into_iter().map(|missing| missing.name).collect::<Vec<_>>();
        assert_eq!(names(Missing::of_brokers(unheard(), "groups", false).unwrap()), ["those of broker 1", "those of broker 2"]);
        assert!(Missing::of_brokers(unheard(), "groups", true).is_err());
        assert!(Missing::of_brokers(Unheard::new(), "groups", true).unwrap().is_empty());
    }
}
