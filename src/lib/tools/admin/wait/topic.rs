//! Waits until a topic has enough records.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::time::Duration;

use crate::client::{Client, ClientError, Consumer, Isolation};
use crate::records::text::count_of;
use crate::tools::Reporter;
use crate::tools::offsets::Watermarks;
use crate::tools::read::source::{Ranges, Source, SourceEvent};
use crate::types::{LeaderEpoch, Offset, TopicId, TopicName, TopicPartition};

use super::{Shortfall, poll};

/// Counts the records of a topic. The client must use `read_committed`.
pub struct TopicWait {
    topic: TopicName,
    wanted: u64,
    /// The number of records so far.
    pub count: u64,
    /// The offset up to which each partition is counted.
    positions: BTreeMap<TopicPartition, Offset>,
    counted_in: Option<LogIdentity>,
}

/// If any of these changes, counted records may be gone.
#[derive(PartialEq, Eq)]
struct LogIdentity {
    topic_id: Option<TopicId>,
    epochs: Vec<Option<LeaderEpoch>>,
    starts: Vec<Offset>,
}

impl TopicWait {
    /// Prepares to wait for at least `wanted` records.
    pub fn new(topic: TopicName, wanted: u64) -> TopicWait {
        TopicWait { topic, wanted, count: 0, positions: BTreeMap::new(), counted_in: None }
    }

    /// Waits until the topic exists and has the records, or until the timeout.
    pub async fn run(
        &mut self,
        client: &Client,
        timeout: Duration,
        reporter: &dyn Reporter,
    ) -> Result<Shortfall, ClientError> {
        let mut source = Source::new(Consumer::new(client), reporter);
        poll(timeout, async || self.check(&mut source).await.map(Shortfall::of)).await
    }

    async fn check(&mut self, source: &mut Source<'_>) -> Result<Vec<String>, ClientError> {
        let has_earlier_count = self.count > 0;
        let missing = self.count_new(source).await?;
        if !missing.is_empty() || !has_earlier_count {
            return Ok(missing);
        }

        // Compaction leaves no sign that it has removed records which an earlier check counted.
        self.forget();
        self.count_new(source).await
    }

    fn forget(&mut self) {
        self.count = 0;
        self.positions.clear();
    }

    /// Counts the records after [`Self::positions`], and describes what is missing.
    async fn count_new(&mut self, source: &mut Source<'_>) -> Result<Vec<String>, ClientError> {
        let client = source.client().clone();
        let info = client.refresh_topic(&self.topic, false).await?;
        let tps: Vec<_> = info.partitions.iter().map(|partition| info.tp(partition)).collect();
        let stable = Watermarks::fetch(&client.admin(), &tps, Isolation::ReadCommitted)
            .await?
            .require_all()?;

        let identity = Some(LogIdentity {
            topic_id: info.id,
            epochs: info.partitions.iter().map(|partition| partition.epoch).collect(),
            starts: tps.iter().filter_map(|tp| Some(stable.of(tp)?.0)).collect(),
        });
        if self.counted_in != identity {
            self.counted_in = identity;
            self.forget();
        }

        let ranges = self.uncounted_ranges(&tps, &stable);
        source.read(ranges).await?;
        while self.count < self.wanted
            && let Some(event) = source.next_event().await?
        {
            match event {
                SourceEvent::Records { fetched, .. } if fetched.rewound().is_none() => {
                    let _ = fetched.for_each(|_| {
                        self.count += 1;
                        ControlFlow::<()>::Continue(())
                    })?;
                    self.positions.insert(fetched.tp().clone(), fetched.next_offset());
                }
                SourceEvent::Records { .. } | SourceEvent::Truncated { .. } => {
                    self.forget();
                    return Ok(vec![
                        "the log was truncated while its records were counted".to_owned(),
                    ]);
                }
                SourceEvent::Failed { error, .. } => return Err(error),
                _ => (),
            }
        }

        if self.count >= self.wanted {
            return Ok(Vec::new());
        }
        let mut missing =
            vec![format!("it has {} of {}", self.count, count_of(self.wanted, "record"))];
        let written = Watermarks::fetch(&client.admin(), &tps, Isolation::ReadUncommitted).await?;
        if stable.holds_back(&written) {
            missing.push("more may be behind an open transaction".to_owned());
        }
        Ok(missing)
    }

    /// Returns the offsets in `stable` that follow the counted ones.
    fn uncounted_ranges(&self, tps: &[TopicPartition], stable: &Watermarks) -> Ranges {
        let mut ranges = Ranges::new();
        for tp in tps {
            let Some((start, end)) = stable.of(tp) else { continue };
            let first = self.positions.get(tp).map_or(start, |position| start.max(*position));
            ranges.insert(tp.clone(), first..end);
        }
        ranges
    }
}
