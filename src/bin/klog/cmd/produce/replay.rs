//! `produce --speed`: sends records with the gaps between their timestamps.
//!
//! A dump lists one partition after another. So the records of files are held back and merged by
//! time, while each partition keeps its order.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use klog::internal::records::record::InputRecord;
use klog::internal::tools::CancellationToken;

use super::prepared::Ahead;
use super::sink::Sink;
use crate::error::{Code, Failure};
use crate::output::Output;

/// How much memory the records that are held back may take.
const HELD_BYTES_MAX: usize = 256 << 20;
/// A partition that is further behind than this has lost its gaps.
const BEHIND_MS_MAX: i64 = 1000;
/// The gap between two passes over records that all have the same timestamp.
const DEFAULT_GAP_MS: f64 = 1000.0;
/// Keeps the time of a record within what `Instant` can hold.
const WAIT_SECONDS_MAX: f64 = 1e9;

pub struct Replay {
    speed: f64,
    out: Output,
    held: Vec<HeldRecord>,
    held_bytes: usize,
    /// The latest timestamp so far of each topic and partition in the input.
    latest_ms: BTreeMap<(Option<String>, Option<i32>), i64>,
    /// When the first record of this pass over the input is due.
    start: Option<Instant>,
    sent: Option<SentRange>,
    /// The highest number of a record that was passed to the sink.
    pub last_number: u64,
}

struct HeldRecord {
    record: InputRecord<'static>,
    input: Vec<u8>,
    number: u64,
    /// Its timestamp, or a later one before it in its partition.
    due_ms: i64,
}

/// The records of this pass that were sent.
#[derive(Clone, Copy)]
struct SentRange {
    first_ms: i64,
    last_ms: i64,
    count: u64,
}

impl Replay {
    pub fn new(speed: f64, out: Output) -> Replay {
        Replay {
            speed,
            out,
            held: Vec::new(),
            held_bytes: 0,
            latest_ms: BTreeMap::new(),
            start: None,
            sent: None,
            last_number: 0,
        }
    }

    /// Keeps a record for [`Replay::play`]. One without a timestamp follows the one before it.
    pub fn hold(
        &mut self,
        record: InputRecord<'_>,
        input: &[u8],
        number: u64,
    ) -> Result<(), Failure> {
        let timestamp = record.timestamp.filter(|ms| *ms >= 0);
        let Some(timestamp) = timestamp.or_else(|| self.latest_ms.values().max().copied()) else {
            let message = format!("--speed needs timestamps, but record {number} has none");
            return Err(
                Failure::failed(Code::BadInput, message).hint("set a pace with --rate instead")
            );
        };
        let partition = (record.topic.as_deref().map(str::to_owned), record.partition);
        let latest = self.latest_ms.entry(partition).or_insert(timestamp);
        *latest = timestamp.max(*latest);

        self.held_bytes += size_of::<HeldRecord>() + 2 * input.len();
        let record = record.into_owned();
        self.held.push(HeldRecord { record, input: input.to_vec(), number, due_ms: *latest });
        Ok(())
    }

    pub fn is_full(&self) -> bool {
        self.held_bytes >= HELD_BYTES_MAX
    }

    /// Sends each record that is held when it is due. Returns whether a signal left some unsent.
    pub fn play(
        &mut self,
        sink: &mut Sink<'_>,
        shutdown: &CancellationToken,
    ) -> anyhow::Result<bool> {
        let mut held = std::mem::take(&mut self.held);
        self.held_bytes = 0;
        held.sort_by_key(|held| (held.due_ms, held.number));
        for HeldRecord { record, input, number, due_ms } in held {
            let due = self.schedule(due_ms);
            sink.delivery.check()?;
            sink.wait_for_reader(shutdown);
            let is_interrupted = sink.wait_until(due, shutdown)? || sink.pace(shutdown)?;
            if is_interrupted {
                return Ok(true);
            }
            self.last_number = self.last_number.max(number);
            sink.push(&record, &[], &input, number, Ahead::default())?;
        }
        Ok(false)
    }

    /// Lets the next pass start an average gap after the last record.
    pub fn finish_pass(&mut self) {
        self.latest_ms.clear();
        let Some(SentRange { first_ms, last_ms, count }) = self.sent.take() else { return };
        let span_ms = (last_ms - first_ms) as f64;
        let gap_ms = if span_ms > 0.0 { span_ms / (count - 1) as f64 } else { DEFAULT_GAP_MS };
        // After a stall, the passes that were missed are not made up for.
        self.start = Some(self.time_after(span_ms + gap_ms).max(Instant::now()));
    }

    /// Counts a record as sent, and returns when it is due.
    fn schedule(&mut self, due_ms: i64) -> Instant {
        let sent =
            self.sent.get_or_insert(SentRange { first_ms: due_ms, last_ms: due_ms, count: 0 });
        if sent.last_ms - due_ms > BEHIND_MS_MAX {
            self.out.info_once(
                "a partition is behind the others, so its records are sent at once; replay a file, \
                 or dump the topic with 'klog consume --order time'"
                    .to_owned(),
            );
        }
        sent.last_ms = sent.last_ms.max(due_ms);
        sent.count += 1;
        let elapsed_ms = (due_ms - sent.first_ms).max(0);
        self.time_after(elapsed_ms as f64)
    }

    /// Returns the time at which `input_ms` of the input have passed.
    fn time_after(&mut self, input_ms: f64) -> Instant {
        let seconds = (input_ms / 1000.0 / self.speed).min(WAIT_SECONDS_MAX);
        *self.start.get_or_insert_with(Instant::now) + Duration::from_secs_f64(seconds)
    }
}
