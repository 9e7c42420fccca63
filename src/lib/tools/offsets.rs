//! Fetches partition watermarks, resolves offset expressions and reports gaps.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::client::{Admin, Client, ClientError, Consumer, ErrorCode, Isolation, OffsetSpec};
use crate::records::offset_expr::OffsetExpr;
use crate::tools::Reporter;
use crate::types::{Offset, PartitionIndex, RecordCount, TopicName, TopicPartition, WallMs};

/// The timeout for optional requests that must not delay the main work.
pub const BEST_EFFORT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a bounded read waits for a partition leader. Apache Kafka takes 13 s to elect one after
/// a crash.
pub const NO_LEADER_TIMEOUT: Duration = Duration::from_secs(20);

/// Returns the `wanted` partitions of a topic, or all of them. Fails if one does not exist.
pub async fn list_partitions(
    client: &Client,
    topic: &str,
    wanted: Option<&BTreeSet<i32>>,
) -> Result<Vec<TopicPartition>, ClientError> {
    let name = TopicName::new(topic)?;
    let info = client.refresh_topic(&name, false).await?;
    let tp = |partition: PartitionIndex| TopicPartition { topic: name.clone(), partition };
    let Some(wanted) = wanted else {
        return Ok(info.partitions.iter().map(|partition| tp(partition.index)).collect());
    };
    let mut tps = Vec::new();
    for number in wanted {
        // Callers reject negative numbers when parsing.
        let Some(index) = PartitionIndex::new(*number) else { continue };
        if info.partition(index).is_none() {
            return Err(ClientError::UnknownPartition {
                tp: tp(index),
                partitions_count: info.partitions.len(),
            });
        }
        tps.push(tp(index));
    }
    Ok(tps)
}

/// Returns whether an error means that the topic was deleted.
pub(super) fn is_unknown_topic(error: &ClientError) -> bool {
    let by_code = matches!(
        error.code(),
        Some(ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId)
    );
    // A partition disappears only if its topic was recreated.
    by_code
        || matches!(error, ClientError::UnknownTopic { .. } | ClientError::UnknownPartition { .. })
}

/// The start and end offsets of a set of partitions.
#[derive(Debug, Default)]
pub struct Watermarks {
    known: BTreeMap<TopicPartition, (Offset, Offset)>,
    /// The partitions whose offsets could not be fetched.
    pub failed: Vec<(TopicPartition, ClientError)>,
}

impl Watermarks {
    /// Fetches the offsets. The end is the high watermark, or the last stable offset with
    /// `read_committed`.
    pub async fn fetch(
        admin: &Admin,
        tps: &[TopicPartition],
        isolation: Isolation,
    ) -> Result<Watermarks, ClientError> {
        let request = |spec| tps.iter().map(|tp| (tp.clone(), spec)).collect::<Vec<_>>();
        let starts = request(OffsetSpec::Earliest);
        let ends = request(OffsetSpec::Latest);
        let (starts, ends) = tokio::try_join!(
            admin.list_offsets(&starts, isolation),
            admin.list_offsets(&ends, isolation)
        )?;
        let mut read = Watermarks::default();
        for ((tp, start), (_, end)) in starts.into_iter().zip(ends) {
            match (start, end) {
                (Ok(start), Ok(end)) => {
                    let start = start.offset.unwrap_or_default();
                    let end = end.offset.unwrap_or_default();
                    read.known.insert(tp, (start, end.max(start)));
                }
                (Err(error), _) | (Ok(_), Err(error)) => read.failed.push((tp, error)),
            }
        }
        Ok(read)
    }

    /// Fails if any partition failed.
    pub fn require_all(mut self) -> Result<Watermarks, ClientError> {
        match self.failed.pop() {
            Some((_, error)) => Err(error),
            None => Ok(self),
        }
    }

    /// Returns whether any partition ends before its end in `written`, which was fetched earlier.
    pub fn holds_back(&self, written: &Watermarks) -> bool {
        written.end_offsets().any(|(tp, last)| self.of(&tp).is_some_and(|(_, end)| end < last))
    }

    /// Warns about partitions that end before the `wanted` offset. `action` is a past participle
    /// such as "copied".
    pub fn warn_open_transactions(
        &self,
        wanted: impl IntoIterator<Item = (TopicPartition, Offset)>,
        action: &str,
        reporter: &dyn Reporter,
    ) {
        for (tp, last) in wanted {
            if let Some((_, end)) = self.of(&tp).filter(|(_, end)| *end < last) {
                let command = format!("klog txn producers {}", tp.topic);
                reporter.warn(&format!(
                    "{tp} is {action} only up to offset {end} of {last} because of an open \
                     transaction; see '{command}'"
                ));
            }
        }
    }

    /// Returns the end offset of each partition.
    pub fn end_offsets(&self) -> impl Iterator<Item = (TopicPartition, Offset)> {
        self.known.iter().map(|(tp, (_, end))| (tp.clone(), *end))
    }

    /// Returns the start and end offset of a partition.
    pub fn of(&self, tp: &TopicPartition) -> Option<(Offset, Offset)> {
        self.known.get(tp).copied()
    }

    /// Returns whether the consumer has reached all end offsets. A record count cannot show this,
    /// because of markers and compaction.
    pub fn are_reached(&self, consumer: &Consumer) -> bool {
        self.known
            .iter()
            .all(|(tp, (_, end))| consumer.position(tp).is_some_and(|position| *end <= position))
    }

    /// Returns the partitions whose offsets are known.
    pub fn partitions(&self) -> impl Iterator<Item = &TopicPartition> {
        self.known.keys()
    }
}

/// Returns the start for `expr`, which has `resolved` within the log. A named offset before the log
/// stays, so that its reader reports the records that are gone.
pub fn named_start(expr: OffsetExpr, resolved: Offset) -> Offset {
    match expr {
        OffsetExpr::At(_) => {
            resolve_within(expr, resolved, resolved).map_or(resolved, |named| named.min(resolved))
        }
        _ => resolved,
    }
}

/// Resolves an expression against one partition's watermarks. Returns `None` for times and
/// committed offsets.
pub fn resolve_within(expr: OffsetExpr, start: Offset, end: Offset) -> Option<Offset> {
    let length = (end - start).get();
    let up_to_length = |count: u64| i64::try_from(count).unwrap_or(i64::MAX).min(length);
    Some(match expr {
        OffsetExpr::Start => start,
        OffsetExpr::End => end,
        OffsetExpr::At(offset) => Offset::new(i64::try_from(offset).unwrap_or(i64::MAX))?,
        OffsetExpr::AfterStart(after) => start + RecordCount::new(up_to_length(after)),
        OffsetExpr::BeforeEnd(before) => start + RecordCount::new(length - up_to_length(before)),
        OffsetExpr::Stored | OffsetExpr::Time(_) => return None,
    })
}

/// Resolves an expression for every partition, clamped to its watermarks. A time after the last
/// record gives the end offset.
pub async fn resolve(
    admin: &Admin,
    expr: OffsetExpr,
    ends: &Watermarks,
) -> Result<Vec<(TopicPartition, Offset)>, ClientError> {
    let timed: BTreeMap<TopicPartition, Option<Offset>> = match expr {
        OffsetExpr::Time(ms) => {
            let request: Vec<_> =
                ends.partitions().map(|tp| (tp.clone(), OffsetSpec::AtTime(WallMs(ms)))).collect();
            let each = admin.list_offsets(&request, Isolation::ReadUncommitted).await?;
            each.into_iter()
                .map(|(tp, listed)| Ok((tp, listed?.offset)))
                .collect::<Result<_, ClientError>>()?
        }
        OffsetExpr::Start
        | OffsetExpr::End
        | OffsetExpr::Stored
        | OffsetExpr::At(_)
        | OffsetExpr::AfterStart(_)
        | OffsetExpr::BeforeEnd(_) => BTreeMap::new(),
    };
    let resolve_one = |(tp, (start, end)): (&TopicPartition, &(Offset, Offset))| {
        let offset = resolve_within(expr, *start, *end)
            .or_else(|| timed.get(tp).copied().flatten())
            .unwrap_or(*end);
        (tp.clone(), offset.clamp(*start, *end))
    };
    Ok(ends.known.iter().map(resolve_one).collect())
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn expressions_resolve_within_watermarks() {
        for (expr, expected) in [
            (OffsetExpr::Start, Some(10)),
            (OffsetExpr::End, Some(20)),
            (OffsetExpr::At(3), Some(3)),
            (OffsetExpr::AfterStart(4), Some(14)),
            (OffsetExpr::AfterStart(40), Some(20)),
            (OffsetExpr::BeforeEnd(4), Some(16)),
            (OffsetExpr::BeforeEnd(0), Some(20)),
            (OffsetExpr::BeforeEnd(40), Some(10)),
            (OffsetExpr::BeforeEnd(u64::MAX), Some(10)),
            (OffsetExpr::Time(5), None),
            (OffsetExpr::Stored, None),
        ] {
            let start = Offset::new(10).unwrap();
            let end = Offset::new(20).unwrap();
            assert_eq!(
                resolve_within(expr, start, end).map(|offset| offset.get()),
                expected,
                "{expr:?}"
            );
        }
    }
}
