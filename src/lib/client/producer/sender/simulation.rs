//! A seeded simulation of an idempotent sender and one partition leader, with rejections and lost
//! responses.
//!
//! It checks that no record is duplicated or reordered in the log, and that every delivery report
//! is true.

use std::collections::VecDeque;
use std::sync::Mutex;

use super::tests::{id, later, push, response_with, sender};
use super::*;
use crate::client::producer::batch::visit;
use crate::protocol::api::k00_produce::ResponseRecordError;
use crate::protocol::error::ErrorCode;
use crate::protocol::records::BatchView;

/// The number of batches in which a broker detects duplicates (Kafka's `ProducerStateEntry`), and
/// the in-flight limit.
const WINDOW: usize = 5;
const INVALID_EVERY: u64 = 23;

/// A leader that validates in the order of Kafka's `UnifiedLog`: size, then records, then
/// sequences.
struct Leader {
    log: Vec<u64>,
    /// The sequence ranges of each producer id's last batches.
    producers: BTreeMap<i64, VecDeque<(i32, i32)>>,
    records_max: usize,
    /// Which of every [`INVALID_EVERY`] records is rejected. It can change, as configs do and as
    /// timestamps age.
    invalid: u64,
    faults: Faults,
}

/// The faults of a run, in addition to oversized batches and too few replicas.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Faults {
    /// Connections close, and the wait for replicas times out.
    LostResponses,
    /// The leader rejects some records.
    InvalidRecords,
    /// Both of the above, which together can leave valid records in doubt.
    Both,
    /// Adds faults that fail valid records: config changes, unknown server errors and delivery
    /// timeouts.
    All,
}

impl Leader {
    fn rejects(&self, number: u64) -> bool {
        self.faults != Faults::LostResponses && number % INVALID_EVERY == self.invalid
    }

    /// Returns the error code and the indexes of the rejected records.
    fn append(&mut self, batch: &Batch) -> (ErrorCode, Vec<i32>) {
        let mut numbers = Vec::new();
        visit(&batch.bytes, |_, _, record| {
            numbers.push(record.value.map_or(0, <[u8]>::len) as u64 - 1)
        });
        if numbers.len() > self.records_max {
            return (ErrorCode::MessageTooLarge, Vec::new());
        }
        let invalid: Vec<i32> = (0..)
            .zip(&numbers)
            .filter(|(_, number)| self.rejects(**number))
            .map(|(nth, _)| nth)
            .collect();
        if !invalid.is_empty() {
            return (ErrorCode::InvalidRecord, invalid);
        }
        let view = BatchView::first(&batch.bytes).expect("valid");
        let span = (view.header().base_sequence, view.header().base_sequence + batch.records_count);
        let known = self.producers.entry(view.header().producer_id).or_default();
        if known.contains(&span) {
            return (ErrorCode::None, Vec::new());
        }
        if known.back().is_some_and(|(_, end)| *end != span.0) {
            return (ErrorCode::OutOfOrderSequenceNumber, Vec::new());
        }
        known.push_back(span);
        known.drain(..known.len().saturating_sub(WINDOW));
        self.log.extend(numbers);
        (ErrorCode::None, Vec::new())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Stored,
    Rejected,
    Unknown,
}

struct World {
    sender: Sender,
    tp: TopicPartition,
    leader: Leader,
    /// Requests that the leader has not read yet.
    unread: VecDeque<Batch>,
    /// Responses that the sender has not read yet.
    responses: VecDeque<(Batch, ErrorCode, Vec<i32>)>,
    pushed: u64,
    ids: std::ops::RangeFrom<i64>,
}

impl World {
    /// Pushes a record whose length encodes its number.
    fn push(&mut self) {
        push(&self.sender, &self.tp, self.pushed, &vec![0; self.pushed as usize + 1]);
        self.pushed += 1;
    }

    fn send(&mut self) {
        if self.sender.needs_identity() {
            self.sender.adopt_identity(Identity {
                id: self.ids.next().expect("unbounded"),
                epoch: 0,
                transactional: false,
            });
        }
        if self.sender.requests_in_flight < WINDOW
            && self.sender.admit(&self.tp, &mut BTreeSet::new())
            && let Next::Send(batch) = self.sender.next_batch(&self.tp, id(1), later(), true)
        {
            self.sender.requests_in_flight += 1;
            self.unread.push_back(batch);
        }
    }

    /// Lets the leader handle a request. It can fail `before` the append, or `after` a successful
    /// one.
    fn serve(&mut self, before: Option<ErrorCode>, after: Option<ErrorCode>) {
        let Some(batch) = self.unread.pop_front() else { return };
        let (code, named) = match before {
            Some(code) => (code, Vec::new()),
            None => self.leader.append(&batch),
        };
        let code = if code == ErrorCode::None { after.unwrap_or(code) } else { code };
        self.responses.push_back((batch, code, named));
    }

    fn receive(&mut self) {
        let Some((batch, code, named)) = self.responses.pop_front() else { return };
        let mut response = response_with(code).expect("succeeds").expect("exists");
        response.responses[0].partition_responses[0].record_errors = named
            .into_iter()
            .map(|batch_index| ResponseRecordError { batch_index, batch_index_error_message: None })
            .collect();
        self.sender.requests_in_flight -= 1;
        self.sender.on_response(Ok(Some(response)), vec![(self.tp.clone(), batch)]);
    }

    fn disconnect(&mut self) {
        for batch in self.responses.drain(..).map(|(batch, ..)| batch).chain(self.unread.drain(..))
        {
            let lost = ClientError::Disconnected {
                address: "h:1".to_owned(),
                api: "Produce",
                reason: String::new(),
                cause: None,
            };
            self.sender.requests_in_flight -= 1;
            self.sender.on_response(Err(lost), vec![(self.tp.clone(), batch)]);
        }
    }

    /// Runs without faults until every record has a result.
    fn finish(&mut self, seed: u64) {
        for _ in 0..10_000 {
            if self.sender.partitions[&self.tp].is_idle() {
                return;
            }
            self.send();
            self.serve(None, None);
            self.receive();
        }
        panic!("seed {seed}: the run does not finish");
    }
}

fn run(seed: u64, faults: Faults, after_failure: AfterFailure) {
    let has_all_faults = faults == Faults::All;
    let loses = faults != Faults::InvalidRecords;
    let mut random = fastrand::Rng::with_seed(seed);
    let (mut sender, tp) = sender();
    let outcomes = Arc::new(Mutex::new(BTreeMap::new()));
    let reported = Arc::clone(&outcomes);
    sender.after_failure = after_failure;
    sender.on_delivery = Box::new(move |report: &DeliveryReport| {
        let failed = if report.may_be_stored() { Outcome::Unknown } else { Outcome::Rejected };
        for tag in report.tags() {
            assert_eq!(
                lock(&reported).insert(tag, report.outcome().map_or(failed, |_| Outcome::Stored)),
                None,
                "seed {seed}: reported twice"
            );
        }
    });
    let leader = Leader {
        log: Vec::new(),
        producers: BTreeMap::new(),
        records_max: random.usize(1..8),
        invalid: INVALID_EVERY - 1,
        faults,
    };
    let mut world = World {
        sender,
        tp,
        leader,
        unread: VecDeque::new(),
        responses: VecDeque::new(),
        pushed: 1,
        ids: 100..,
    };
    for _ in 0..400 {
        match random.u8(..100) {
            0..20 => world.push(),
            20..52 => world.send(),
            52..70 => world.serve(None, None),
            70..88 => world.receive(),
            88..90 => world.serve(Some(ErrorCode::NotEnoughReplicas), None),
            90..93 if loses => world.serve(None, Some(ErrorCode::RequestTimedOut)),
            93..95 if loses => world.disconnect(),
            95 => {
                // During a pause, the producer state expires or the topic is recreated.
                world.finish(seed);
                world.leader.producers.clear();
            }
            96 if has_all_faults => world.leader.records_max = random.usize(..8),
            97 if has_all_faults => world.leader.invalid = random.u64(..INVALID_EVERY),
            98 if has_all_faults => world.serve(
                random.bool().then_some(ErrorCode::UnknownServerError),
                Some(ErrorCode::UnknownServerError),
            ),
            99 if has_all_faults && world.sender.requests_in_flight == 0 => {
                world.sender.fail_partition(&world.tp, None, &ClientError::Closed("test"))
            }
            _ => (),
        }
    }
    world.finish(seed);
    let log = &world.leader.log;
    let outcomes = lock(&outcomes);
    assert!(
        log.is_sorted_by(|one, next| one < next),
        "seed {seed}: duplicated or reordered: {log:?}"
    );
    assert_eq!(outcomes.len() as u64, world.pushed, "seed {seed}");
    for (number, outcome) in outcomes.iter() {
        assert!(
            *outcome == Outcome::Unknown || (*outcome == Outcome::Stored) == log.contains(number),
            "seed {seed}: {number} is not {outcome:?}"
        );
        let first = if after_failure == AfterFailure::Stop { 0 } else { *number };
        let is_due =
            !has_all_faults && !(first..=*number).any(|number| world.leader.rejects(number));
        let is_excused = faults == Faults::Both && *outcome == Outcome::Unknown;
        assert!(
            !is_due || *outcome == Outcome::Stored || is_excused,
            "seed {seed}: valid record {number} is {outcome:?}"
        );
    }
    if after_failure == AfterFailure::Stop {
        assert!(log.iter().copied().eq(0..log.len() as u64), "seed {seed}: a gap in {log:?}");
    }
}

fn run_many(faults: Faults) {
    for seed in 0..500 {
        run(seed, faults, if seed % 4 == 0 { AfterFailure::Stop } else { AfterFailure::Continue });
    }
}

#[test]
fn lost_responses_fail_no_record() {
    run_many(Faults::LostResponses);
}

#[test]
fn invalid_records_fail_no_other_record() {
    run_many(Faults::InvalidRecords);
}

#[test]
fn valid_records_are_never_reported_as_rejected() {
    run_many(Faults::Both);
}

#[test]
fn delivery_reports_are_true_under_all_faults() {
    run_many(Faults::All);
    // With this seed, records expire before they are sent, and the broker then loses the producer
    // state.
    run(6133, Faults::All, AfterFailure::Continue);
}
