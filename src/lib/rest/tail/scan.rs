//! Reads and filters the records of one tail. It has a thread and connections of its own, so a slow
//! reader delays no other request.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::FutureExt as _;

use super::cursor::PARTITIONS_MAX;
use super::output::Output;
use super::query::Query;
use crate::client::{Client, Consumer, Fetched};
use crate::records::offset_expr::OffsetExpr;
use crate::rest::caller::Caller;
use crate::rest::consumers::limit_prefetching;
use crate::rest::error::{Code, RestError, Result};
use crate::tools::Silent;
use crate::tools::offsets::{self, Watermarks};
use crate::tools::read::pipeline::{PipelineErrorKind, Progress};
use crate::tools::read::scan::{ScanError, ScanLimit, ScanParams, Scanner, Sink, for_each_view};
use crate::tools::read::source::{POLL_TIMEOUT, Plan, Ranges, Source, SourceEvent, Subscription};
use crate::tools::read::time_range::TimeFilter;
use crate::types::{Offset, TopicPartition};

/// How often an idle stream of events shows proxies that it is alive.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(15);
/// How long a read with an end may keep matches back to fill a chunk.
const FLUSH_INTERVAL: Duration = Duration::from_secs(1);
const DISCOVERY_INTERVAL: Duration = Duration::from_secs(5);

pub struct Tail<'a> {
    pub caller: &'a Caller,
    pub query: &'a Query,
    pub output: &'a mut Output,
    pub limit: &'a ScanLimit,
    /// Whether the response is a stream of events.
    pub has_ids: bool,
    /// Whether the output's cursor is that of an earlier request.
    pub is_resumed: bool,
}

impl Tail<'_> {
    /// Blocks until the tail is complete, its reader has disconnected, or the proxy stops.
    pub fn run(mut self) -> Result<()> {
        let Tail { caller, query, limit, .. } = self;
        let stopping = caller.proxy.stopping();
        let mut config = caller.config.clone();
        limit_prefetching(&mut config);
        let params = ScanParams {
            topic: &query.topic,
            pipeline: query.pipeline.clone(),
            search: &query.search,
            times: TimeFilter::of(query.range),
            program: &caller.proxy.config.program,
        };
        let progress = if self.is_resumed { Progress::Advanced } else { Progress::None };
        let mut scanner =
            Scanner::start_with(progress, Client::connect(config).boxed(), params, limit)?;
        let mut source = Source::new(Consumer::new(&scanner.client), &Silent);
        let mut loose_starts = limit.wait(Box::pin(self.start(&mut source)))??;
        let follows = query.range.to.is_none();
        if follows || self.has_ids {
            self.output.checkpoint();
        }

        while !source.is_done() && !self.output.is_complete() {
            if *stopping.borrow() {
                return Err(Code::UNAVAILABLE.with("the proxy is stopping"));
            }
            match limit.wait(Box::pin(source.next(POLL_TIMEOUT)))?? {
                Some(SourceEvent::Records { fetched, end }) => {
                    loose_starts.remove(fetched.tp());
                    self.write(&mut scanner, &fetched, end)?;
                }
                Some(SourceEvent::Gap { tp, error }) if !loose_starts.contains(&tp) => {
                    self.output.gap(&error.message)?
                }
                Some(SourceEvent::Truncated { tp, .. }) => self.output.gap(&truncated(&tp))?,
                Some(SourceEvent::Failed { error, was_finished: false, .. }) => {
                    return Err(error.into());
                }
                // A browser connects again, and then learns of the gap.
                Some(SourceEvent::Recreated(_)) => {
                    return Err(Code::KAFKA_RETRIABLE.with(recreated(query)));
                }
                Some(_) | None => {}
            }
            if self.has_ids && self.output.since_flush() >= CHECKPOINT_INTERVAL {
                self.output.checkpoint();
            } else if follows || self.output.since_flush() >= FLUSH_INTERVAL {
                self.output.flush();
            }
        }
        Ok(())
    }

    /// Fixes the start of each partition in the cursor, so that `end` or `-10` is resolved only
    /// once. Returns the partitions that lack nothing if the log start moves before their first
    /// fetch.
    async fn start(&mut self, source: &mut Source<'_>) -> Result<BTreeSet<TopicPartition>> {
        let query = self.query;
        let client = source.client().clone();
        let admin = client.admin();
        let tps =
            offsets::list_partitions(&client, query.topic.as_str(), query.partitions.as_ref())
                .await?;
        if self.has_ids && tps.len() > PARTITIONS_MAX {
            return Err(Code::BAD_REQUEST.with(format!("a stream of events has at most {PARTITIONS_MAX} partitions: select some with partition=0,1")));
        }
        let metadata = client.cluster();
        let topic_id = metadata.topic_id(&query.topic).map(|id| id.to_string()).unwrap_or_default();
        if self.is_resumed && self.output.cursor.topic_id != topic_id {
            self.output.gap(&recreated(query))?;
            self.output.cursor.clear_offsets();
        }
        self.output.cursor.topic_id = topic_id;

        let isolation = client.config().consumer.isolation;
        let logs = Watermarks::fetch(&admin, &tps, isolation).await?.require_all()?;
        // A partition that an earlier request did not know has only newer records.
        let from = query.range.from.filter(|_| !self.is_resumed).unwrap_or(OffsetExpr::Start);
        let mut starts = BTreeMap::new();
        let mut loose_starts = BTreeSet::new();
        for (tp, resolved) in offsets::resolve(&admin, from, &logs).await? {
            let saved = self.output.cursor.get(tp.partition.get());
            if saved.is_none() && !matches!(from, OffsetExpr::At(_)) {
                loose_starts.insert(tp.clone());
            }
            let start = saved.unwrap_or_else(|| offsets::named_start(from, resolved));
            self.output.cursor.set(tp.partition.get(), start);
            starts.insert(tp, start);
        }

        let Some(to) = query.range.to else {
            source.start(Plan::following(&starts, metadata)).await?;
            let topic = Subscription::Named(vec![query.topic.clone()]);
            source.follow(topic, query.partitions.clone(), DISCOVERY_INTERVAL);
            return Ok(loose_starts);
        };
        // A record of a time range can be anywhere up to the end of the log.
        let to = if matches!(to, OffsetExpr::Time(_)) { OffsetExpr::End } else { to };
        let ends = offsets::resolve(&admin, to, &logs).await?;
        let ranges: Ranges =
            starts.into_iter().zip(ends).map(|((tp, start), (_, end))| (tp, start..end)).collect();
        source.read(ranges).await?;
        Ok(loose_starts)
    }

    /// Writes the matches among the records before `end`.
    fn write(&mut self, scanner: &mut Scanner, fetched: &Fetched, end: Offset) -> Result<()> {
        let output = &mut *self.output;
        if fetched.rewound().is_some() {
            output.gap(&truncated(fetched.tp()))?;
        }
        let sink: &mut Sink<'_> = &mut |view, embed, _| {
            output.record(view, embed);
            Ok(())
        };
        let examined = for_each_view(fetched, end, &mut |view| scanner.examine(view, sink));
        // The matches before a bad record still count.
        let evaluated = scanner.evaluate_pending(sink);
        if !output.is_complete() {
            evaluated.and(examined)?;
            output.cursor.set(fetched.tp().partition.get(), end);
        }
        Ok(())
    }
}

fn truncated(tp: &TopicPartition) -> String {
    format!("{tp} was truncated, so its offsets no longer refer to the same records")
}

fn recreated(query: &Query) -> String {
    format!("topic '{}' was deleted and recreated", query.topic)
}

impl From<ScanError> for RestError {
    fn from(error: ScanError) -> RestError {
        match error {
            ScanError::Client(error) => error.into(),
            ScanError::Record(error) => match error.kind {
                PipelineErrorKind::Registry(cause) => cause.into(),
                kind if kind.is_bad_record() => Code::UNPROCESSABLE.with(format!(
                    "{}; add on_error=skip to leave such records out",
                    error.message
                )),
                _ => Code::BAD_REQUEST.with(error.message),
            },
            ScanError::Invalid(message) => Code::BAD_REQUEST.with(message),
            ScanError::Changed(message) => Code::KAFKA_RETRIABLE.with(message),
            ScanError::Internal(message) => Code::INTERNAL.with(message),
        }
    }
}
