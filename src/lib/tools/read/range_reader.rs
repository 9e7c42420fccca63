//! Reads a fixed offset range of each of several partitions.
//!
//! A range can end without a record at its last offset, because of transaction markers, compaction,
//! retention or truncation. [`RangeReader`] detects the end in all these cases. Kafka reads only
//! forwards, so [`backward_search`](super::backward_search) yields successively earlier ranges.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::time::Duration;

use crate::client::{ClientError, Consumer, Event, Fetched};
use crate::tools::Reporter;
use crate::tools::offsets::{self, NO_LEADER_TIMEOUT};
use crate::types::{CollectMap as _, Offset, TopicPartition};

const POLL_TIMEOUT: Duration = Duration::from_millis(200);

/// An offset range for each partition.
pub type Ranges = BTreeMap<TopicPartition, Range<Offset>>;

/// Polls a consumer until every partition has reached the end of its range. Call [`Self::next`]
/// until [`Self::is_done`].
///
/// The methods borrow the consumer, so that the caller can use it between events and for later
/// ranges.
#[derive(Debug)]
pub struct RangeReader {
    /// The end offsets of the unfinished ranges.
    ends: BTreeMap<TopicPartition, Offset>,
    pending: VecDeque<RangeEvent>,
}

/// A result of [`RangeReader::next`].
#[derive(Debug)]
pub enum RangeEvent {
    /// The next records of a range. After a truncation below the position, [`Fetched::rewound`] is
    /// set and offsets repeat.
    Records {
        /// The records. The caller must ignore those at or after `end`.
        fetched: Fetched,
        /// The end of the range.
        end: Offset,
    },
    /// The log was truncated between the position and the end of the range. Reading continues up to
    /// the new log end.
    Truncated {
        /// The partition.
        tp: TopicPartition,
        /// The new log end.
        end: Offset,
    },
    /// A partition cannot be read, or its topic was recreated ([`ClientError::TopicRecreated`]).
    /// Its range ends here.
    Failed {
        /// The partition.
        tp: TopicPartition,
        /// The cause.
        error: ClientError,
        /// Whether the range had ended before the failure.
        was_finished: bool,
    },
}

impl RangeReader {
    /// Replaces the consumer's assignment with the non-empty `ranges`. A partition fails after
    /// [`NO_LEADER_TIMEOUT`] without a leader.
    pub async fn start(
        consumer: &mut Consumer,
        mut ranges: Ranges,
    ) -> Result<RangeReader, ClientError> {
        ranges.retain(|_, range| !range.is_empty());
        consumer.set_retry_timeout(Some(NO_LEADER_TIMEOUT));
        consumer.assign_ranges(&ranges).await?;
        Ok(RangeReader {
            ends: ranges.into_iter().map(|(tp, range)| (tp, range.end)).collect_map(),
            pending: VecDeque::new(),
        })
    }

    /// Returns whether all ranges have ended and all events were returned.
    pub fn is_done(&self) -> bool {
        self.ends.is_empty() && self.pending.is_empty()
    }

    /// Returns the next event, or `None` if the consumer was idle for 200 ms. Warns about
    /// truncations. Cancel safe.
    pub async fn next(
        &mut self,
        consumer: &mut Consumer,
        reporter: &dyn Reporter,
    ) -> Result<Option<RangeEvent>, ClientError> {
        while self.pending.is_empty() {
            match consumer.poll(POLL_TIMEOUT).await? {
                Some(Event::Records(fetched)) => {
                    let Some(&end) = self.ends.get(fetched.tp()) else { continue };
                    if fetched.next_offset() >= end {
                        self.finish(consumer, fetched.tp());
                    }
                    return Ok(Some(RangeEvent::Records { fetched, end }));
                }
                Some(Event::Failed { tp, error }) => self.fail(consumer, tp, error),
                Some(Event::TopicRecreated(tps)) => {
                    for tp in tps {
                        self.fail(consumer, tp.clone(), ClientError::TopicRecreated { tp });
                    }
                }
                // Only group members get these.
                Some(Event::Assigned(_) | Event::Revoked(_) | Event::Lost(_)) => {}
                None => {
                    self.check_ends(consumer, reporter).await;
                    break;
                }
            }
        }
        Ok(self.pending.pop_front())
    }

    /// Ends a partition's range early.
    pub fn finish(&mut self, consumer: &mut Consumer, tp: &TopicPartition) {
        self.ends.remove(tp);
        consumer.pause(tp);
    }

    fn fail(&mut self, consumer: &mut Consumer, tp: TopicPartition, error: ClientError) {
        let was_finished = !self.ends.contains_key(&tp);
        self.finish(consumer, &tp);
        self.pending.push_back(RangeEvent::Failed { tp, error, was_finished });
    }

    /// Finds ranges that ended without a record: a truncation can move the end, and retention can
    /// move the position past it.
    async fn check_ends(&mut self, consumer: &Consumer, reporter: &dyn Reporter) {
        let ends = self.ends.iter().map(|(tp, end)| (tp, *end));
        let truncated = offsets::truncated_ends(reporter, consumer, ends).await;
        for (tp, end) in truncated {
            self.ends.insert(tp.clone(), end);
            self.pending.push_back(RangeEvent::Truncated { tp, end });
        }
        self.ends.retain(|tp, end| consumer.position(tp).is_none_or(|position| position < *end));
    }
}
