//! Resolves the flags to the topics and partitions to consume, and to the position to start at.

use klog::client::{OffsetReset, Topics};
use klog::internal::client::try_concurrently;
use klog::internal::records::offset_expr::{OffsetExpr, OffsetRange};
use klog::internal::records::time::now_ms;
use klog::internal::tools::offsets;
use klog::internal::tools::read::source::Subscription;
use klog::types::{TopicName, TopicPartition};

use super::options::Options;
use crate::cmd::topic;
use crate::error::{Code, Failure};
use crate::session::Session;

/// Returns the topics to consume. Patterns select from the topics that exist now.
pub fn topics(
    session: &Session,
    options: &Options,
    in_group: bool,
) -> anyhow::Result<Vec<TopicName>> {
    let patterns = match &options.subscription {
        Subscription::Named(names) => {
            session.block_on(try_concurrently(
                names.iter().map(|name| session.client.refresh_topic(name, false)),
            ))?;
            return Ok(names.clone());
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
