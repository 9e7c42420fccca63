//! Resolves the flags to the topics and partitions to consume, and to the position to start at.

use std::time::Duration;

use klog::client::{ClientError, OffsetReset, Topics};
use klog::internal::client::try_concurrently;
use klog::internal::records::offset_expr::{OffsetExpr, OffsetRange};
use klog::internal::records::time::now_ms;
use klog::internal::tools::offsets;
use klog::internal::tools::read::source::Subscription;
use klog::types::{TopicName, TopicPartition};

use super::mode::Mode;
use super::options::Options;
use crate::cmd::topic;
use crate::error::{self, Code, Failure};
use crate::session::Session;

/// Returns the topics to consume that exist now. A run without an end waits until there is one, and
/// finds the others later.
pub fn topics(
    session: &Session,
    options: &mut Options,
    mode: &Mode,
) -> anyhow::Result<Vec<TopicName>> {
    let follows = options.range.to.is_none() && options.count != Some(0);
    let timeout = if follows { options.timeout.unwrap_or(Duration::MAX) } else { Duration::ZERO };
    let is_share = matches!(mode, Mode::Share(..));
    let in_group = is_share || mode.group().is_some();
    // A member of a share group gets its topics only once.
    let needs_all = !follows || is_share;
    let mut attempts = 0;
    let topics = session.await_topic(timeout, || {
        attempts += 1;
        existing(session, options, needs_all, in_group)
    })?;

    // As in a partition that is added later, all records are newer than the start.
    let are_new = attempts > 1 && (!needs_all || topics.len() == 1);
    let reset = session.client.config().consumer.offset_reset;
    let start = start_offset(options.range, reset, in_group);
    if are_new && matches!(start, OffsetExpr::End | OffsetExpr::BeforeEnd(_)) {
        options.range.from = Some(OffsetExpr::Start);
    }
    Ok(topics)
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
