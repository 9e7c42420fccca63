//! Checks a pipeline's expressions against a sample of a topic, before a tool prints, commits or
//! writes anything. No likely mistake stops a run after that.
//!
//! The survey reads the whole log, not the range of the run: a worker that starts at the end must
//! still know that older records had an optional field.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::time::Duration;

use tokio::time::timeout;

use super::pipeline::{GroupMasks, Pipeline, Progress, Survey};
use super::source::{Ranges, Source};
use crate::client::{Client, Consumer};
use crate::records::record::{HeaderView, RecordView};
use crate::tools::Silent;
use crate::tools::offsets::Watermarks;
use crate::types::{Offset, TopicName};

/// The records to read at the start of one partition, and at the ends of all.
const SAMPLE_COUNT: usize = 1000;
/// The further records to read if there is evidence against a name.
const SEARCH_COUNT: usize = 100_000;
/// The survey gives up after this time without a response. The run then reports the outage.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);

/// Shows records of each topic to the pipeline's expressions, usually one. What one topic has says
/// nothing about another.
pub async fn sample(client: &Client, topics: &[TopicName], pipeline: &Pipeline) -> Survey {
    let unread = Survey::new(pipeline, "any record");
    if unread.is_settled() {
        return unread;
    }
    let logs = timeout(RESPONSE_TIMEOUT, logs_of(client, topics)).await.ok().flatten();
    let Some(mut logs) = logs.filter(|logs| !logs.is_empty()) else { return unread };

    let mut source = Source::new(Consumer::new(client), &Silent);
    let mut all = Survey::new(&Pipeline::default(), "");
    for topic in topics {
        let mut survey = Survey::new(pipeline, &format!("any record of {topic} that was checked"));
        let own = Ranges::from_iter(logs.extract_if(.., |tp, _| tp.topic == *topic));
        if !own.is_empty() {
            sample_topic(&mut source, own, &mut survey).await;
        }
        all.append(survey);
    }
    all
}

async fn sample_topic(source: &mut Source<'_>, logs: Ranges, survey: &mut Survey) {
    let first: BTreeMap<_, _> =
        logs.iter().take(1).map(|(tp, log)| (tp.clone(), log.clone())).collect();
    let newest_count = (SAMPLE_COUNT / logs.len()).max(10) as i64;
    let newest = logs.iter().map(|(tp, log)| {
        let start = Offset::new(log.end.get() - newest_count).unwrap_or_default();
        (tp.clone(), start.max(log.start)..log.end)
    });
    let newest: BTreeMap<_, _> = newest.collect();
    read(source, first, SAMPLE_COUNT, survey).await;
    read(source, newest, SEARCH_COUNT, survey).await;
    if survey.has_doubts() {
        read(source, logs, SEARCH_COUNT, survey).await;
    }
}

/// Tells the masks which names a consumer group has found before. Call it before [`sample`].
pub async fn restore_masks(client: &Client, group: &str, masks: &GroupMasks) {
    if masks.is_empty() {
        return;
    }
    let fetched = timeout(RESPONSE_TIMEOUT, client.admin().group_offsets(group, None)).await;
    let Ok(Ok(offsets)) = fetched else { return };
    for (tp, committed) in &offsets {
        masks.restore(tp.topic.as_str(), &committed.metadata);
    }
}

/// Returns a consumer group's progress in the topics. Without an answer, it may have some. An
/// offset does not show that a mask was tried, because the expression may have changed since.
pub async fn group_progress(client: &Client, group: &str, topics: &[TopicName]) -> Progress {
    let fetched = timeout(RESPONSE_TIMEOUT, client.admin().group_offsets(group, None)).await;
    let Ok(Ok(offsets)) = fetched else { return Progress::AtStart };
    let has_offsets = offsets.keys().any(|tp| topics.contains(&tp.topic));
    if has_offsets { Progress::AtStart } else { Progress::None }
}

/// Returns a share group's progress in the topics. Without an answer, it may have some.
pub async fn share_progress(client: &Client, group: &str, topics: &[TopicName]) -> Progress {
    let fetched = timeout(RESPONSE_TIMEOUT, client.admin().share_group_offsets(group)).await;
    let Ok(Ok(mut offsets)) = fetched else { return Progress::AtStart };
    offsets.retain(|tp, _| topics.contains(&tp.topic));
    Progress::of(offsets.values().filter_map(|offset| offset.start))
}

/// Returns the offsets of each partition that has any.
async fn logs_of(client: &Client, topics: &[TopicName]) -> Option<Ranges> {
    let mut tps = Vec::new();
    for name in topics {
        let known = client.cluster().topics.get(name).cloned();
        let topic = match known {
            Some(topic) => topic,
            None => client.refresh_topic(name, false).await.ok()?,
        };
        tps.extend(topic.partitions.iter().map(|partition| topic.tp(partition)));
    }
    let isolation = client.config().consumer.isolation;
    let watermarks = Watermarks::fetch(&client.admin(), &tps, isolation).await.ok()?;
    let logs = tps.into_iter().filter_map(|tp| {
        let (start, end) = watermarks.of(&tp)?;
        (start < end).then_some((tp, start..end))
    });
    Some(logs.collect())
}

/// Shows the survey up to `count` records, until it is settled.
async fn read(source: &mut Source<'_>, ranges: Ranges, mut count: usize, survey: &mut Survey) {
    if survey.is_settled() {
        return;
    }
    let Ok(Ok(())) = timeout(RESPONSE_TIMEOUT, source.read(ranges)).await else { return };
    while let Ok(Ok(Some((fetched, _)))) = timeout(RESPONSE_TIMEOUT, source.next_existing()).await {
        let flow = fetched.for_each(|record| {
            survey.observe(&RecordView::of(&fetched, record, &HeaderView::all(record)));
            count -= 1;
            let is_done = count == 0 || survey.is_settled();
            if is_done { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        if !matches!(flow, Ok(ControlFlow::Continue(()))) {
            return;
        }
    }
}
