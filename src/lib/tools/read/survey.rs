//! Checks the names in a pipeline's expressions against a topic, before a tool prints, commits or
//! writes anything.
//!
//! The survey reads the whole log, not the range of the run: a worker that starts at the end must
//! still know that older records had an optional field.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::time::Duration;

use tokio::time::timeout;

use super::pipeline::{Pipeline, PipelineError, Worker};
use super::source::{Ranges, Source};
use crate::client::{Client, Consumer};
use crate::records::record::{HeaderView, RecordView};
use crate::tools::offsets::Watermarks;
use crate::tools::{Reporter, Silent};
use crate::types::{Offset, TopicName};

/// The records to read at the start of one partition, and at the ends of all.
const SAMPLE_COUNT: usize = 1000;
/// The further records to read if there is evidence against a name.
const SEARCH_COUNT: usize = 100_000;
/// The survey gives up after this time without a response. The run then reports the outage, and
/// checks the names in the records that it reads.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);

/// Fails if the records of the topics show that a name is wrong. It usually reads one record.
pub async fn check_names(
    client: &Client,
    topics: &[TopicName],
    pipeline: &Pipeline,
    reporter: &dyn Reporter,
) -> Result<(), PipelineError> {
    let mut worker = pipeline.worker();
    if worker.has_found_names() {
        return Ok(());
    }
    let logs = timeout(RESPONSE_TIMEOUT, logs_of(client, topics)).await.ok().flatten();
    let Some(logs) = logs.filter(|logs| !logs.is_empty()) else { return Ok(()) };

    let first: BTreeMap<_, _> =
        logs.iter().take(1).map(|(tp, log)| (tp.clone(), log.clone())).collect();
    let newest_count = (SAMPLE_COUNT / logs.len()).max(10) as i64;
    let newest = logs.iter().map(|(tp, log)| {
        let start = Offset::new(log.end.get() - newest_count).unwrap_or_default();
        (tp.clone(), start.max(log.start)..log.end)
    });
    let newest: BTreeMap<_, _> = newest.collect();
    let mut source = Source::new(Consumer::new(client), &Silent);
    read(&mut source, first, SAMPLE_COUNT, &mut worker).await;
    read(&mut source, newest, SEARCH_COUNT, &mut worker).await;
    if worker.doubts_names() {
        read(&mut source, logs, SEARCH_COUNT, &mut worker).await;
    }

    let names = Vec::from_iter(topics.iter().take(3).map(TopicName::as_str));
    let others = if topics.len() > names.len() { " and others" } else { "" };
    let records = format!("any record of {}{others} that was checked", names.join(", "));
    worker.verify_names(&records)?;
    for (flag, check) in pipeline.name_checks() {
        for field in check.unseen_masks() {
            reporter.warn(&format!("{flag}: the {field} is not in {records}"));
        }
    }
    Ok(())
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

/// Shows the worker up to `count` records, until it has found all names.
async fn read(source: &mut Source<'_>, ranges: Ranges, mut count: usize, worker: &mut Worker) {
    if worker.has_found_names() {
        return;
    }
    let Ok(Ok(())) = timeout(RESPONSE_TIMEOUT, source.read(ranges)).await else { return };
    while let Ok(Ok(Some((fetched, _)))) = timeout(RESPONSE_TIMEOUT, source.next_existing()).await {
        let flow = fetched.for_each(|record| {
            worker.survey(&RecordView::of(&fetched, record, &HeaderView::all(record)));
            count -= 1;
            let is_done = count == 0 || worker.has_found_names();
            if is_done { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        if !matches!(flow, Ok(ControlFlow::Continue(()))) {
            return;
        }
    }
}
