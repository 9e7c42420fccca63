//! Resolves the flags to the topics and partitions to consume, and to the position to start at.

use std::time::Duration;

use klog::client::{ClientError, OffsetReset, Topics};
use klog::internal::client::try_concurrently;
use klog::internal::records::offset_expr::{OffsetExpr, OffsetRange};
use klog::internal::records::time::now_ms;
use klog::internal::tools::offsets;
use klog::internal::tools::read::source::Subscription;
use klog::types::{TopicName, TopicPartition};

use super::options::Options;
use crate::cmd::topic;
use crate::error::{self, Code, Failure};
use crate::session::Session;

/// The kind of group that a run joins.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum GroupType {
    Consumer,
    Share,
}

/// Returns the topics to consume that exist now. A run without an end waits until there is one, and
/// finds the others later.
pub fn topics(
    session: &Session,
    options: &mut Options,
    group: Option<GroupType>,
) -> anyhow::Result<Vec<TopicName>> {
    let reset = session.client.config().consumer.offset_reset;
    let starts_at_end = start_offset(options.range, reset, group.is_some()).counts_from_end();
    // A share group gets all its topics at once, with one start. While it waited for one of them,
    // the end of the others would move.
    let is_share = group == Some(GroupType::Share);
    let would_skip = is_share && starts_at_end && options.topics.len() > 1;
    let has_end = options.range.to.is_some() || options.exit || options.count == Some(0);
    let waits = !has_end && !would_skip;

    let timeout = if waits { options.timeout.unwrap_or(Duration::MAX) } else { Duration::ZERO };
    session.await_topic(timeout, |has_waited| {
        // As in a partition that is added later, all records are newer than the start.
        if has_waited && starts_at_end {
            options.range.from = Some(OffsetExpr::Start);
        }
        existing(session, options, !waits || is_share, group.is_some())
    })
}

/// Fails if no topic exists, or with `needs_all`, if any named one is missing.
fn existing(
    session: &Session,
    options: &Options,
    needs_all: bool,
    in_group: bool,
) -> anyhow::Result<Vec<TopicName>> {
    let patterns = match &options.subscription {
        Subscription::Named(names) => {
            let find = async |name| match session.client.refresh_topic(name, false).await {
                Err(error @ ClientError::UnknownTopic { .. }) if !needs_all => Ok(Err(error)),
                result => result.map(|topic| Ok(topic.name)),
            };
            let results = session.block_on(try_concurrently(names.iter().map(find)))?;
            let has_any = results.iter().any(Result::is_ok);
            let mut found = Vec::new();
            for result in results {
                match result {
                    Err(error) if has_any => {
                        session.report_awaited(&error::classify(&error.into()))
                    }
                    result => found.push(result?),
                }
            }
            return Ok(found);
        }
        Subscription::Patterns(patterns) => patterns,
    };
    let cluster = session.block_on(session.client.metadata(Topics::All))?;
    let found: Vec<TopicName> =
        options.subscription.select(&cluster).into_iter().map(|topic| topic.name.clone()).collect();
    if found.is_empty() && !in_group {
        let failure = Failure::failed(
            Code::UnknownTopic,
            format!("no topic matches '{}'", options.topics.join("', '")),
        );
        return Err(failure.hint("see 'klog topic list'").into());
    }
    topic::check_patterns(&cluster, patterns, options.range.to.is_none(), session.out)?;
    Ok(found)
}

/// Returns the partitions to consume. A named topic must have all partitions of `-p`. With
/// patterns, one match is enough.
pub fn partitions(
    session: &Session,
    options: &Options,
    topics: &[TopicName],
) -> anyhow::Result<Vec<TopicPartition>> {
    let named = if options.regex { None } else { options.partitions.as_ref() };
    let requests =
        topics.iter().map(|topic| offsets::list_partitions(&session.client, topic.as_str(), named));
    let mut tps = session.block_on(try_concurrently(requests))?.concat();
    if let Some(selected) = &options.partitions {
        tps.retain(|tp| selected.contains(&tp.partition.get()));
        if tps.is_empty() {
            let message = format!(
                "no topic matching '{}' has any of the requested partitions",
                options.topics.join("', '")
            );
            return Err(Failure::failed(Code::UnknownPartition, message).into());
        }
    }
    Ok(tps)
}

/// Returns the start offset from `-o`, or else from `auto.offset.reset`.
pub fn start_offset(range: OffsetRange, reset: OffsetReset, in_group: bool) -> OffsetExpr {
    match (range.from, reset) {
        (Some(expr), _) if expr != OffsetExpr::Stored => expr,
        (_, OffsetReset::Earliest) => OffsetExpr::Start,
        (_, OffsetReset::Latest) => OffsetExpr::End,
        (_, OffsetReset::ByDuration(age)) => OffsetExpr::Time(
            now_ms().saturating_sub(i64::try_from(age.as_millis()).unwrap_or(i64::MAX)),
        ),
        // Only a group can lack a committed offset.
        (_, OffsetReset::None) if in_group => OffsetExpr::Stored,
        (_, OffsetReset::None) => OffsetExpr::Start,
    }
}
