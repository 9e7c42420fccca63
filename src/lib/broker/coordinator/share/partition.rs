//! One group's delivery state in one partition, at the partition's leader.
//!
//! ```text
//!  Available ── acquire ──► Acquired ── accept, gap ───────────────────────────────────► Complete
//!      ▲                     │   │                                                          ▲
//!      └────── release ──────┘   └─ reject, or a release ──────► Archiving ──── written ────┘
//!                                   at the delivery limit
//! ```
//!
//! Lock expiry and the end of a share session also release records. A group without a dead-letter
//! topic skips `Archiving`.

use std::ops::Range;
use std::sync::Arc;

use super::ShareError;
use super::window::{Cause, Delivery, Status, Window};
use crate::config::share::ShareConfig;
use crate::protocol::api::k78_share_fetch::{AcknowledgementBatch, AcquiredRecords};
use crate::protocol::api::k30004_share_state::{PartitionState, StateRange};
use crate::types::Tick;

const GAP: i8 = 0;
const RELEASE: i8 = 2;
const REJECT: i8 = 3;
const RENEW: i8 = 4;
/// How far a large batch may extend the window past `share.partition.max.record.locks`. It bounds
/// the size of a snapshot.
const OVERSHOOT_MAX: i64 = 10_000;

/// A share-partition during one *state epoch*, the fencing token that the coordinator issues each
/// time a leader loads the state.
pub struct SharePartition {
    window: Window,
    state_epoch: i64,
    /// Increases with every change that must be stored.
    sequence: i64,
}

/// The parameters with which a member acquires records.
pub struct AcquireParams<'a> {
    pub member: &'a Arc<str>,
    pub records_max: i64,
    /// Whether `records_max` is exact (`record_limit`), or rounded up to the end of a batch
    /// (`batch_optimized`).
    pub is_exact: bool,
    pub config: &'a ShareConfig,
}

/// The log read for the next acquisition.
pub struct ReadPlan {
    /// The offsets whose batches to read.
    pub offsets: Range<i64>,
    /// The last batch may be acquired up to here.
    end_max: i64,
}

/// Consecutive offsets that wait to be written to the dead-letter topic.
#[derive(Clone, Debug)]
pub struct DeadLetters {
    pub offsets: Range<i64>,
    pub delivery_count: i16,
    pub cause: Cause,
}

impl SharePartition {
    /// Restores a loaded state, which must have a start offset.
    pub fn new(state: &PartitionState) -> SharePartition {
        let mut window = Window::new(state.start_offset);
        for range in &state.ranges {
            window.update(window.end()..range.end_offset, |offsets, delivery| {
                let cause = [Cause::Rejected, Cause::DeliveryLimit]
                    .into_iter()
                    .find(|cause| *cause as i8 == range.dead_letter_cause);
                *delivery = match (range.delivery_count, cause) {
                    (..0, _) => Delivery::COMPLETE,
                    (count, Some(cause)) => {
                        Delivery { status: Status::Archiving(cause), count, batch_len: 0 }
                    }
                    (count, None) => Delivery {
                        status: Status::Available,
                        count,
                        batch_len: offsets.end - offsets.start,
                    },
                };
            });
        }
        SharePartition { window, state_epoch: state.state_epoch, sequence: state.sequence }
    }

    /// All changes so far are durable once a snapshot with this sequence is stored.
    pub fn sequence(&self) -> i64 {
        self.sequence
    }

    /// Marks the state as changed, so that it is stored again. That store fails if this state epoch
    /// was fenced.
    pub fn touch(&mut self) {
        self.sequence += 1;
    }

    /// Returns the state to store. Locks are not durable, and a delivery counts only once it has
    /// ended.
    pub fn snapshot(&self) -> PartitionState {
        let mut ranges: Vec<StateRange> = Vec::new();
        for run in self.window.runs() {
            let (delivery_count, dead_letter_cause) = match run.delivery.status {
                Status::Available => (run.delivery.count, 0),
                Status::Acquired { .. } => (run.delivery.count - 1, 0),
                Status::Archiving(cause) => (run.delivery.count, cause as i8),
                Status::Complete => (-1, 0),
            };
            ranges.pop_if(|last| {
                (last.delivery_count, last.dead_letter_cause) == (delivery_count, dead_letter_cause)
            });
            ranges.push(StateRange {
                end_offset: run.offsets.end,
                delivery_count,
                dead_letter_cause,
            });
        }

        ranges.pop_if(|last| last.delivery_count == 0);
        PartitionState {
            state_epoch: self.state_epoch,
            sequence: self.sequence,
            start_offset: self.window.start(),
            ranges,
            ..PartitionState::default()
        }
    }

    /// Plans an acquisition, lowest offsets first. Returns `None` if the window is full and nothing
    /// in it is available.
    pub fn plan(&self, params: &AcquireParams<'_>) -> Option<ReadPlan> {
        let end = self.window.end();
        let limit = self.window.start().saturating_add(params.config.locks_max.into());
        let available =
            self.window.runs().iter().filter(|run| run.delivery.status == Status::Available);
        let candidates =
            available.map(|run| (run.offsets.clone(), throttled_len(&run.delivery, params.config)));

        let mut end_max = if end < limit { limit.saturating_add(OVERSHOOT_MAX) } else { end };
        let mut planned = None::<Range<i64>>;
        let mut left = params.records_max;
        for (offsets, throttled_len) in
            candidates.chain((end < limit).then_some((end..limit, None)))
        {
            if let Some(len) = throttled_len {
                // Records near the delivery limit (see `throttled_len`) never share an acquisition
                // with others.
                end_max = if planned.is_some() {
                    offsets.start
                } else {
                    offsets.end.min(offsets.start + len)
                };
            }
            let len = left.min(offsets.end.min(end_max) - offsets.start);
            if len > 0 {
                planned = Some(
                    planned.map_or(offsets.start, |planned| planned.start)..offsets.start + len,
                );
                left -= len;
            }
            if throttled_len.is_some() {
                break;
            }
        }

        planned.map(|offsets| ReadPlan {
            end_max: if params.is_exact { offsets.end } else { end_max },
            offsets,
        })
    }

    /// Locks the available records among the batches that were `read` for `plan`, and archives the
    /// `aborted` ones.
    /// If it acquires nothing it has archived something, so the caller should plan again.
    pub fn acquire(
        &mut self,
        now: Tick,
        params: &AcquireParams<'_>,
        plan: &ReadPlan,
        read: Range<i64>,
        aborted: &[Range<i64>],
    ) -> Vec<AcquiredRecords> {
        let mut acquired: Vec<AcquiredRecords> = Vec::new();
        if plan.offsets.start < read.start {
            // Compaction removed these offsets.
            self.archive(plan.offsets.start..read.start);
            return acquired;
        }

        for offsets in aborted {
            self.archive(offsets.clone());
        }
        self.window.update(plan.offsets.start..read.end.min(plan.end_max), |offsets, delivery| {
            if delivery.status != Status::Available {
                return;
            }
            if delivery.count == 0 {
                delivery.batch_len = offsets.end - offsets.start;
            }
            delivery.count = delivery.count.saturating_add(1);
            delivery.status = lock(now, params.member, params.config);
            acquired.push(AcquiredRecords {
                first_offset: offsets.start,
                last_offset: offsets.end - 1,
                delivery_count: delivery.count,
            });
        });
        self.window.compact();
        acquired
    }

    /// Archives the available records among `offsets`, for example those below the log start
    /// offset. Locks stay valid.
    pub fn archive(&mut self, offsets: Range<i64>) {
        self.window.update(offsets, |_, delivery| {
            if delivery.status == Status::Available {
                *delivery = Delivery::COMPLETE;
                self.sequence += 1;
            }
        });
        self.window.compact();
    }

    /// Returns the records that wait for the dead-letter topic, in offset order.
    pub fn dead_letters(&self) -> Vec<DeadLetters> {
        let waiting = self.window.runs().iter().filter_map(|run| {
            let Status::Archiving(cause) = run.delivery.status else { return None };
            Some(DeadLetters {
                offsets: run.offsets.clone(),
                delivery_count: run.delivery.count,
                cause,
            })
        });
        waiting.collect()
    }

    /// Archives the offsets below `end` in `written`, which is an earlier result of
    /// [`SharePartition::dead_letters`].
    pub fn archive_dead_letters(&mut self, written: &[DeadLetters], end: i64) {
        for letters in written {
            self.window
                .update(letters.offsets.start..letters.offsets.end.min(end), |_, delivery| {
                    *delivery = Delivery::COMPLETE
                });
        }
        self.sequence += 1;
        self.window.compact();
    }

    /// Applies all of the batches or none. They must have passed [`validate_acknowledgements`].
    /// Offsets below the start are ignored.
    ///
    /// Returns the sequence that must be stored before the response is sent. Renewals need none,
    /// because locks are not durable.
    pub fn acknowledge(
        &mut self,
        now: Tick,
        member: &Arc<str>,
        batches: &[AcknowledgementBatch],
        config: &ShareConfig,
    ) -> Result<i64, ShareError> {
        let only_renews =
            batches.iter().flat_map(|batch| &batch.acknowledge_types).all(|kind| *kind == RENEW);
        let start = self.window.start();
        let mut previous_last = -1;
        let batches = batches.iter().filter(|batch| batch.last_offset >= start);

        for batch in batches.clone() {
            // Kafka reports offsets past the window as INVALID_REQUEST, unless the window is empty.
            if batch.last_offset >= self.window.end() && !self.window.runs().is_empty() {
                return Err(ShareError::Invalid(
                    "the acknowledgement includes offsets that were not acquired from this leader",
                ));
            }
            let is_held = batch.last_offset < self.window.end()
                && batch.first_offset > previous_last
                && self
                    .window
                    .overlapping(batch.first_offset..batch.last_offset + 1)
                    .all(|run| is_held_by(&run.delivery.status, member));
            if !is_held {
                return Err(ShareError::NotAcquired);
            }
            if !config.may_renew && batch.acknowledge_types.contains(&RENEW) {
                return Err(ShareError::RenewalDisabled);
            }
            previous_last = batch.last_offset;
        }

        for batch in batches {
            let mut first = batch.first_offset;
            for same in batch.acknowledge_types.chunk_by(i8::eq) {
                let end = if batch.acknowledge_types.len() == 1 {
                    batch.last_offset + 1
                } else {
                    first + same.len() as i64
                };
                self.window.update(first..end, |_, delivery| match same[0] {
                    RENEW => delivery.status = lock(now, member, config),
                    RELEASE => release(delivery, config),
                    REJECT => give_up(delivery, Cause::Rejected, config),
                    _ => *delivery = Delivery::COMPLETE,
                });
                if same[0] != RENEW {
                    self.sequence += 1;
                }
                first = end;
            }
        }
        self.window.compact();
        Ok(if only_renews { 0 } else { self.sequence })
    }

    /// Releases all records of a member whose share session has ended.
    pub fn release_member(&mut self, member: &str, config: &ShareConfig) {
        self.release_if(config, &|status| is_held_by(status, member));
    }

    /// Releases the records whose locks have expired.
    pub fn expire_locks(&mut self, now: Tick, config: &ShareConfig) {
        if self.next_deadline().is_some_and(|at| at <= now) {
            self.release_if(config, &|status| expiry(status).is_some_and(|at| at <= now));
        }
    }

    /// When the next lock expires.
    pub fn next_deadline(&self) -> Option<Tick> {
        self.window.runs().iter().filter_map(|run| expiry(&run.delivery.status)).min()
    }

    fn release_if(&mut self, config: &ShareConfig, matches: &dyn Fn(&Status) -> bool) {
        self.window.update(0..self.window.end(), |_, delivery| {
            if matches(&delivery.status) {
                release(delivery, config);
                self.sequence += 1;
            }
        });
        self.window.compact();
    }
}

/// Checks the form of one partition's acknowledgements. `is_renewal` is the request's `IsRenewAck`
/// flag.
pub fn validate_acknowledgements(
    batches: &[AcknowledgementBatch],
    is_renewal: bool,
) -> Result<(), ShareError> {
    let mut previous_last = 0;
    for AcknowledgementBatch { first_offset, last_offset, acknowledge_types: types } in batches {
        let problem = if *first_offset < previous_last || last_offset < first_offset {
            "acknowledged offsets must be in ascending order"
        } else if types.len() != 1 && types.len() as i64 - 1 != last_offset - first_offset {
            "an acknowledgement needs one type, or one per offset"
        } else if types.iter().any(|kind| !(GAP..=RENEW).contains(kind)) {
            "unknown acknowledge type"
        } else if !is_renewal && types.contains(&RENEW) {
            "a request that renews locks must set IsRenewAck"
        } else {
            previous_last = *last_offset;
            continue;
        };
        return Err(ShareError::Invalid(problem));
    }
    Ok(())
}

/// From half the delivery limit on, each attempt delivers half as many records together, and the
/// last attempt only one. A record that crashes its consumer then cannot take its neighbours to the
/// limit.
fn throttled_len(delivery: &Delivery, config: &ShareConfig) -> Option<i64> {
    let halvings =
        u32::try_from(delivery.count - ((config.deliveries_max + 1) / 2).max(2)).ok()? + 1;
    Some(if delivery.count >= config.deliveries_max - 1 {
        1
    } else {
        delivery.batch_len.unbounded_shr(halvings).max(1)
    })
}

fn lock(now: Tick, member: &Arc<str>, config: &ShareConfig) -> Status {
    Status::Acquired { member: member.clone(), until: now.plus_ms(config.lock_ms.into()) }
}

fn release(delivery: &mut Delivery, config: &ShareConfig) {
    if delivery.count >= config.deliveries_max {
        give_up(delivery, Cause::DeliveryLimit, config);
    } else {
        delivery.status = Status::Available;
    }
}

fn give_up(delivery: &mut Delivery, cause: Cause, config: &ShareConfig) {
    *delivery = if config.has_dead_letter_topic {
        Delivery { status: Status::Archiving(cause), count: delivery.count, batch_len: 0 }
    } else {
        Delivery::COMPLETE
    };
}

fn is_held_by(status: &Status, id: &str) -> bool {
    matches!(status, Status::Acquired { member, .. } if **member == *id)
}

fn expiry(status: &Status) -> Option<Tick> {
    match status {
        Status::Acquired { until, .. } => Some(*until),
        Status::Available | Status::Archiving(_) | Status::Complete => None,
    }
}
