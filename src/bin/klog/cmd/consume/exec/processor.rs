//! Runs the commands for the queued records of all partitions, and writes the dead letters.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::Context as _;
use klog::client::Fetched;
use klog::types::{Offset, TopicPartition};

use super::dead_letter::DeadLetters;
use super::delivery::{AfterFailure, Delivery, Step};
use super::invocation::Invocation;
use super::jobs::{JobResult, Jobs, Joined};
use super::options::ExecOptions;
use super::queue::PartitionQueue;
use super::runner::{Outcome, Runner};
use crate::cmd::consume::printer::Printer;
use crate::error::{Code, Failure};
use crate::output::report::count_of;
use crate::output::{Output, STATUS};

/// A partition is not fetched while this many bytes wait behind its batch.
pub const BACKLOG_BYTES_MAX: usize = 1 << 20;
/// No partition is fetched while the queues hold this much, and nothing is decompressed while their
/// decompressed records do.
const QUEUES_BYTES_MAX: usize = 64 << 20;

pub struct Processor<'a> {
    options: &'a ExecOptions,
    dead_letters: Option<DeadLetters>,
    partitions: BTreeMap<TopicPartition, Partition>,
    pub jobs: Jobs<'a>,
    /// The partition that started a job last. The others go first next time.
    last_started: Option<TopicPartition>,
    /// The value of `-c`.
    count: Option<u64>,
    /// The number of records that a command has processed, or that became dead letters.
    pub finished_count: u64,
    dead_letters_count: u64,
    /// The dead letters that were started since a command last succeeded.
    dead_letters_in_a_row: u64,
    out: Output,
}

struct Partition {
    queue: PartitionQueue,
    /// Set from the first attempt for the queue's batch until its last record is finished.
    delivery: Option<Delivery>,
}

impl<'a> Processor<'a> {
    pub fn new(
        runner: &'a Runner<'a>,
        dead_letters: Option<DeadLetters>,
        count: Option<u64>,
        out: Output,
    ) -> Processor<'a> {
        Processor {
            options: runner.options,
            dead_letters,
            partitions: BTreeMap::new(),
            jobs: Jobs::new(runner),
            last_started: None,
            count,
            finished_count: 0,
            dead_letters_count: 0,
            dead_letters_in_a_row: 0,
            out,
        }
    }

    /// Queues the records before `end`.
    pub fn push(&mut self, fetched: Fetched, end: Option<Offset>) {
        let tp = fetched.tp();
        let partition = self.partitions.entry(tp.clone()).or_insert_with(|| Partition {
            queue: PartitionQueue::new(fetched.from_offset()),
            delivery: None,
        });
        partition.queue.push(fetched, end);
    }

    /// Returns the offsets that can be committed, and forgets the queues that have become empty.
    pub fn take_positions(&mut self) -> Vec<(TopicPartition, Offset)> {
        let all = self.partitions.iter();
        let positions =
            all.map(|(tp, partition)| (tp.clone(), partition.queue.position())).collect();
        self.partitions.retain(|_, partition| !partition.queue.is_empty());
        positions
    }

    /// Returns the partitions that have queued records.
    pub fn unfinished(&self) -> BTreeSet<TopicPartition> {
        self.partitions.keys().cloned().collect()
    }

    pub fn is_idle(&self) -> bool {
        self.partitions.is_empty()
    }

    /// Returns whether a record has passed the filters and is not finished.
    pub fn has_work(&self) -> bool {
        self.partitions.values().any(|partition| !partition.queue.batch().is_empty())
    }

    pub fn is_count_reached(&self) -> bool {
        self.count.is_some_and(|count| self.finished_count >= count)
    }

    /// Returns those of `owned` that must not be fetched, so that memory stays bounded.
    pub fn full_partitions(&self, owned: &BTreeSet<TopicPartition>) -> BTreeSet<TopicPartition> {
        let queues = self.partitions.values().map(|partition| &partition.queue);
        let total: usize =
            queues.map(|queue| queue.fetched_bytes() + queue.decompressed_bytes()).sum();
        if total >= QUEUES_BYTES_MAX {
            return owned.clone();
        }
        let all = self.partitions.iter();
        all.filter(|(_, partition)| partition.queue.backlog_bytes() >= BACKLOG_BYTES_MAX)
            .map(|(tp, _)| tp.clone())
            .collect()
    }

    /// Kills the partition's command. Its records stay queued, and the attempt is no failure.
    pub fn kill(&mut self, tp: &TopicPartition, reason: &str) {
        let was_running = self.jobs.kill(tp);
        if was_running && let Some(partition) = self.partitions.get(tp) {
            let records = partition.describe(tp);
            self.out.warn(format!("killed the command for {records}: {reason}; not committed"));
        }
    }

    /// Kills the partition's command and drops its records. Returns whether it had any.
    pub fn discard(&mut self, tp: &TopicPartition, reason: &str) -> bool {
        self.kill(tp, reason);
        self.partitions.remove(tp).is_some()
    }

    /// Starts the jobs that are due, and returns the time until the next one may be. `is_at_end`
    /// tells whether a partition will get no more records.
    pub fn start_jobs(
        &mut self,
        printer: &mut Printer<'_>,
        may_start: &dyn Fn(&TopicPartition) -> bool,
        is_at_end: &dyn Fn(&TopicPartition) -> bool,
    ) -> anyhow::Result<Duration> {
        let mut order: Vec<TopicPartition> = self.partitions.keys().cloned().collect();
        let served_count = order.partition_point(|tp| Some(tp) <= self.last_started.as_ref());
        order.rotate_left(served_count);

        let mut wait = Duration::MAX;
        for tp in &order {
            if self.jobs.count() >= self.options.jobs {
                break;
            }
            if self.jobs.is_running(tp) || !may_start(tp) {
                continue;
            }
            let due_in = self.prepare(tp, printer, is_at_end(tp))?;
            if !due_in.is_zero() {
                wait = wait.min(due_in);
                continue;
            }
            // Formatting may have waited for the schema registry.
            if may_start(tp) {
                self.start(tp)?;
                self.last_started = Some(tp.clone());
            }
        }
        Ok(wait)
    }

    /// Fills the partition's batch, and begins its delivery if it is complete or has waited long
    /// enough. Returns the time until the next step of the delivery.
    fn prepare(
        &mut self,
        tp: &TopicPartition,
        printer: &mut Printer<'_>,
        is_at_end: bool,
    ) -> anyhow::Result<Duration> {
        if let Some(delivery) = &self.partitions[tp].delivery {
            return Ok(delivery.due_in(Instant::now()));
        }
        let records_max = self.options.batch.unwrap_or(1).min(self.records_left());
        if records_max == 0 {
            return Ok(Duration::MAX);
        }
        let used_bytes: usize =
            self.partitions.values().map(|partition| partition.queue.decompressed_bytes()).sum();
        let Partition { queue, delivery } = self.partitions.get_mut(tp).expect("it has a queue");
        queue.fill(printer, records_max, QUEUES_BYTES_MAX.saturating_sub(used_bytes));
        if let Some(error) = queue.take_error() {
            return Err(error);
        }
        if queue.batch().is_empty() {
            return Ok(Duration::MAX);
        }

        let can_grow = used_bytes < QUEUES_BYTES_MAX && (queue.has_more() || !is_at_end);
        let is_complete = queue.is_batch_complete(records_max) || !can_grow;
        let wait = self.options.batch_wait.saturating_sub(queue.batch_since().elapsed());
        if !is_complete && !wait.is_zero() {
            return Ok(wait);
        }
        *delivery = Some(Delivery::new(queue.batch().len().min(records_max), Instant::now()));
        Ok(Duration::ZERO)
    }

    /// Returns how many more records `-c` allows to be delivered.
    fn records_left(&self) -> usize {
        let Some(count) = self.count else { return usize::MAX };
        let deliveries =
            self.partitions.values().filter_map(|partition| partition.delivery.as_ref());
        let delivering: usize = deliveries.map(|delivery| delivery.records_count).sum();
        let unfinished = count.saturating_sub(self.finished_count);
        usize::try_from(unfinished).unwrap_or(usize::MAX).saturating_sub(delivering)
    }

    /// Takes the next step of the partition's delivery.
    fn start(&mut self, tp: &TopicPartition) -> anyhow::Result<()> {
        let Some(Partition { queue, delivery: Some(delivery) }) = self.partitions.get_mut(tp)
        else {
            return Ok(());
        };
        if let Step::GiveUp(outcome) = delivery.step.clone() {
            let delivery_count = delivery.delivery_count;
            return self.give_up(tp, delivery_count, outcome);
        }

        delivery.delivery_count = delivery.delivery_count.saturating_add(1);
        let batch = queue.batch();
        let count = delivery.current_count();
        let inputs: Vec<&[u8]> = batch.range(..count).map(|record| &record.input[..]).collect();
        let input = inputs.concat();
        let invocation = if self.options.batch.is_some() {
            let offsets = batch[0].offset()..=batch[count - 1].offset();
            Invocation::for_batch(tp, &offsets, count, delivery.delivery_count, input)
        } else {
            let record = batch[0].edited.as_ref().unwrap_or(&batch[0].queued.record);
            record.with_view(|view| Invocation::for_record(view, delivery.delivery_count, input))
        };
        self.jobs.start_command(tp, &invocation, self.partitions[tp].describe(tp))
    }

    /// Starts to write the dead letter of a record that has used up its retries. Fails if that ends
    /// the run.
    fn give_up(
        &mut self,
        tp: &TopicPartition,
        delivery_count: u32,
        outcome: Outcome,
    ) -> anyhow::Result<()> {
        let first = &self.partitions[tp].queue.batch()[0];
        let Some(dead_letters) = &self.dead_letters else {
            let message = format!(
                "the command failed ({}) for {tp}, offset {}, after {}; the record is not \
                 committed",
                outcome.ending,
                first.offset(),
                count_of(delivery_count.into(), "attempt"),
            );
            let hint = "the next run starts at this record; --dead-letter TOPIC sets it aside";
            return Err(Failure::failed(Code::ExecFailed, message).hint(hint).into());
        };
        let write = dead_letters.write(tp, &first.queued, delivery_count, outcome);
        self.jobs.start_dead_letter(tp, write);

        self.dead_letters_in_a_row += 1;
        if Some(self.dead_letters_in_a_row) != self.options.dead_letters_max {
            return Ok(());
        }
        let message = format!(
            "stopped because the command failed for {} in a row, the last at {tp}, offset {}",
            count_of(self.dead_letters_in_a_row, "record"),
            first.offset()
        );
        let hint = format!(
            "if this is no outage, raise --max-dead-letters; 'klog topic redrive {}' sends the \
             dead letters back",
            dead_letters.topic
        );
        Err(Failure::failed(Code::TooManyDeadLetters, message).hint(hint).into())
    }

    /// Handles the end of a job. While the run `is_stopping`, a failed command is not retried.
    pub fn finish(&mut self, joined: Joined, is_stopping: bool) -> anyhow::Result<()> {
        let Some((tp, result)) = self.jobs.finish(joined)? else { return Ok(()) };
        let Some(partition) = self.partitions.get_mut(&tp) else { return Ok(()) };
        let records = partition.describe(&tp);
        let counter = match result {
            JobResult::Command(outcome) => {
                let outcome = outcome.context("cannot run the command of --exec")?;
                let ending = outcome.ending;
                ending.check_runnable(|| format!("did not commit {records}"))?;
                if !ending.is_success() {
                    let next =
                        if is_stopping { None } else { partition.fail(outcome, self.options) };
                    let consequence = match next {
                        None => "not committed".to_owned(),
                        Some(AfterFailure::Retry(Duration::ZERO)) => "retrying".to_owned(),
                        Some(AfterFailure::Retry(delay)) => format!("retrying in {delay:?}"),
                        Some(AfterFailure::Split) => "trying them one by one".to_owned(),
                        Some(AfterFailure::GiveUp) => "no retries are left".to_owned(),
                    };
                    self.out.warn(format!(
                        "the command failed ({ending}) for {records}; {consequence}"
                    ));
                    return Ok(());
                }
                self.dead_letters_in_a_row = 0;
                &STATUS.records_out
            }
            JobResult::DeadLetter(written) => {
                written.with_context(|| {
                    format!("cannot write the dead letter for {records}, which is not committed")
                })?;
                self.dead_letters_count += 1;
                self.out.warn(format!("wrote a dead letter for {records}"));
                &STATUS.bad_records
            }
        };
        let count = partition.advance() as u64;
        counter.add(count);
        self.finished_count += count;
        Ok(())
    }

    pub fn report_dead_letters(&self) {
        if let Some(dead_letters) = &self.dead_letters
            && self.dead_letters_count > 0
        {
            let letters = count_of(self.dead_letters_count, "dead letter");
            self.out.warn(format!("wrote {letters} to '{}'", dead_letters.topic));
        }
    }
}

impl Partition {
    /// Names the records of the current command.
    fn describe(&self, tp: &TopicPartition) -> String {
        let count = self.delivery.as_ref().map_or(0, Delivery::current_count);
        let mut offsets = self.queue.batch().range(..count).map(|record| record.offset());
        let first = offsets.next();
        match (first, offsets.next_back()) {
            (Some(first), Some(last)) => format!("{tp}, offsets {first} to {last}"),
            (Some(first), None) => format!("{tp}, offset {first}"),
            (None, _) => tp.to_string(),
        }
    }

    fn fail(&mut self, outcome: Outcome, options: &ExecOptions) -> Option<AfterFailure> {
        let delivery = self.delivery.as_mut()?;
        Some(delivery.fail(outcome, options, Instant::now()))
    }

    /// Removes the current records, and returns their number.
    fn advance(&mut self) -> usize {
        let Some(delivery) = &mut self.delivery else { return 0 };
        let count = delivery.current_count();
        self.queue.remove(count);
        delivery.advance(Instant::now());
        if delivery.records_count == 0 {
            self.delivery = None;
        }
        count
    }
}
