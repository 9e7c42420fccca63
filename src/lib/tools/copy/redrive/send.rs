//! Sends the selected dead letters and their ledger records in transactions.

use std::ops::Range;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use super::headers::ErrorHeaders;
use super::ledger::{Ledger, OffsetSet};
use super::originals::Originals;
use super::{
    Redrive, RedriveOutcome, at_record, cannot_redrive, index_of, read_records, recorded_partition,
    remove_letters,
};
use crate::client::{
    ClientError, ConsumerRecord, DeliveryReport, NewRecord, Producer, TopicWriter,
};
use crate::records::text::count_of;
use crate::tools::copy::progress::is_fenced;
use crate::tools::copy::stall::StallMonitor;
use crate::tools::copy::{Burst, COMMIT_INTERVAL, push};
use crate::tools::read::range_reader::Ranges;
use crate::tools::{CancellationToken, Endpoint, Reporter, ToolError, ToolErrorKind};
use crate::types::{Offset, TopicPartition};

/// The state of one run.
struct Run<'a> {
    plan: &'a Redrive,
    endpoint: Endpoint<'a>,
    producer: &'a Producer,
    stall: StallMonitor<'a>,
    burst: Burst,
    /// One for each target of the plan.
    writers: Vec<TopicWriter>,
    /// The plan's selection, without the records whose key has gained newer state since.
    selected: Vec<OffsetSet>,
    ledger: Ledger,
    ledger_writer: TopicWriter,
    originals: Originals<'a>,
    /// The first failed delivery. It explains why the transaction cannot commit.
    failure: &'a OnceLock<ClientError>,
    /// The offsets that the open transaction has passed, by partition index.
    uncommitted: Vec<Range<Offset>>,
    uncommitted_records: u64,
    began: Instant,
    outcome: RedriveOutcome,
}

impl Redrive {
    /// Sends the selected records, and fences any other run for the same topic. After a
    /// cancellation, commits the records so far. `on_progress` receives the number of records
    /// passed to the producer.
    pub fn send(
        &self,
        endpoint: Endpoint<'_>,
        cancellation: Option<CancellationToken>,
        on_progress: &mut dyn FnMut(u64),
        reporter: &dyn Reporter,
    ) -> Result<RedriveOutcome, ToolError> {
        let outcome = self.outcome_before_sending();
        if self.counts.is_empty() {
            return Ok(outcome);
        }
        self.check_topic_ids(endpoint)?;

        let ledger = Ledger::of(&self.source);
        let failure = Arc::new(OnceLock::new());
        let shared = Arc::clone(&failure);
        let on_delivery = move |report: &DeliveryReport| {
            if let Err(error) = report.outcome() {
                shared.get_or_init(|| error.duplicate());
            }
        };
        let producer = endpoint.wait(Producer::transactional(
            endpoint.client,
            ledger.tp.topic.as_str(),
            on_delivery,
        ))?;
        ledger.create(endpoint, &self.source)?;

        let mut writers = Vec::new();
        for target in &self.targets {
            let mut writer = endpoint.wait(producer.topic(&target.info.name))?;
            writer.pin(target.info.id);
            writers.push(writer);
        }
        let ledger_writer = endpoint.wait(producer.topic(&ledger.tp.topic))?;

        let mut run = Run {
            plan: self,
            endpoint,
            producer: &producer,
            stall: StallMonitor::new(endpoint, producer.retry_status(), reporter),
            burst: Burst::default(),
            writers,
            selected: self.selected.clone(),
            ledger_writer,
            ledger,
            originals: Originals::new(endpoint, reporter),
            failure: &failure,
            uncommitted: vec![Offset::ZERO..Offset::ZERO; self.selected.len()],
            uncommitted_records: 0,
            began: Instant::now(),
            outcome,
        };
        run.stall.cancellation = cancellation;

        let result = run.send_all(on_progress, reporter);
        let outcome = run.outcome;
        drop(run);
        // This aborts an open transaction. If that fails, the next run or the timeout aborts it.
        let _ = endpoint.wait(producer.close());
        match result {
            Ok(()) => Ok(outcome),
            Err(error) => Err(self.stopped_by(error, outcome.sent)),
        }
    }

    /// Fails if the source or a target was recreated since the plan. A confirmation prompt may have
    /// taken any time.
    fn check_topic_ids(&self, endpoint: Endpoint<'_>) -> Result<(), ToolError> {
        for topic in self.targets.iter().map(|target| &target.info).chain([&self.source]) {
            let current = endpoint.wait(endpoint.client.refresh_topic(&topic.name, false))?;
            if current.id != topic.id {
                return Err(cannot_redrive(format!(
                    "topic '{}' was deleted and recreated after the preview",
                    topic.name
                )));
            }
        }
        Ok(())
    }

    /// Adds to an error how many records were `sent` before it, and explains a fenced producer.
    fn stopped_by(&self, error: ToolError, sent: u64) -> ToolError {
        let stopped = format!("stopped after sending {}", count_of(sent, "record"));
        if !error.client_error().is_some_and(is_fenced) {
            return error.context(stopped);
        }
        let message = format!(
            "{stopped}: another redrive of '{}' has started, or the transaction timed out",
            self.source.name
        );
        ToolError { message, ..error }
            .hint("once no other run is active, run the command again to send what is left")
    }
}

impl Run<'_> {
    fn send_all(
        &mut self,
        on_progress: &mut dyn FnMut(u64),
        reporter: &dyn Reporter,
    ) -> Result<(), ToolError> {
        let plan = self.plan;
        let endpoint = self.endpoint;
        endpoint.wait(self.producer.begin())?;
        self.load_ledger(reporter)?;
        if !plan.params.overwrite {
            self.hold_back_outdated(reporter)?;
        }

        let spans = plan.source.partitions.iter().zip(&self.selected);
        let ranges: Ranges = spans
            .filter_map(|(partition, selected)| Some((plan.source.tp(partition), selected.span()?)))
            .collect();
        let isolation = endpoint.client.config().consumer.isolation;
        let read = read_records(endpoint, ranges, isolation, reporter, &mut |fetched, record| {
            self.on_record(fetched.tp(), record, &mut *on_progress)
        });

        // After a cancellation, the records so far are committed.
        if self.outcome.is_complete {
            read?;
        }
        self.commit()
    }

    /// Reads the ledger again. Earlier runs are fenced now, but one may have committed since the
    /// plan.
    fn load_ledger(&mut self, reporter: &dyn Reporter) -> Result<(), ToolError> {
        // Only the current leader can acknowledge this empty record, so its offset is past
        // everything that earlier runs wrote. A listed end offset could come from a deposed leader.
        let start = NewRecord {
            key: Some(b"-:0:start"),
            value: Some(b""),
            partition: Some(self.ledger.tp.partition),
            ..NewRecord::default()
        };
        let (_, stored) = self.stall.wait_for_all(self.ledger_writer.send(&start))??;
        self.ledger.load(self.endpoint, stored.base_offset, reporter)?;
        Ok(())
    }

    /// Deselects the unsent records whose key has gained newer state since the plan.
    fn hold_back_outdated(&mut self, reporter: &dyn Reporter) -> Result<(), ToolError> {
        let plan = self.plan;
        let mut outdated = plan.newer_state.clone().scan(self.endpoint, reporter)?;
        outdated.retain(|letter| {
            plan.params.again || !self.ledger.sent[letter.partition].contains(letter.offset)
        });
        self.outcome.held_back += remove_letters(&mut self.selected, &outdated);
        Ok(())
    }

    /// Sends a dead letter if it is selected and unsent. Starts a new transaction if one is due.
    fn on_record(
        &mut self,
        tp: &TopicPartition,
        record: &ConsumerRecord<'_>,
        on_progress: &mut dyn FnMut(u64),
    ) -> Result<(), ToolError> {
        if self.stall.cancellation.as_ref().is_some_and(CancellationToken::is_cancelled) {
            self.outcome.is_complete = false;
            return Err(ToolError::new(ToolErrorKind::Cancelled, "interrupted"));
        }

        let partition = index_of(tp);
        if !self.selected[partition].contains(record.offset) {
            // The filter has left it out, or it is held back.
        } else if !self.plan.params.again && self.ledger.sent[partition].contains(record.offset) {
            self.outcome.already_sent += 1;
        } else {
            self.send_record(tp, record)?;
            on_progress(self.outcome.sent + self.uncommitted_records);
        }
        self.uncommitted[partition].end = record.offset.next();

        if self.began.elapsed() >= COMMIT_INTERVAL {
            self.commit()?;
            self.endpoint.wait(self.producer.begin())?;
        }
        Ok(())
    }

    fn send_record(
        &mut self,
        tp: &TopicPartition,
        record: &ConsumerRecord<'_>,
    ) -> Result<(), ToolError> {
        let failed = |error| at_record(error, tp, record.offset);
        let errors = ErrorHeaders::parse(record.headers);
        let index = self
            .plan
            .target_index(&errors)
            .ok_or_else(|| failed(cannot_redrive("it has changed since the preview")))?;
        let partition =
            recorded_partition(&errors, &self.plan.targets[index].info).map_err(failed)?;
        let payload = self.originals.contents(record, &errors)?.payload(record).map_err(failed)?;
        let new = payload.to_record(partition);
        self.writers[index].set_compression(record.batch.compression);
        push(&mut self.writers[index], (self.producer, &self.stall), &new, tp, record.offset)?;
        self.uncommitted_records += 1;
        self.burst.add(&new);
        self.burst.flush_if_full(self.producer, &self.stall)
    }

    /// Adds the offsets of the open transaction to the ledger, and commits both.
    fn commit(&mut self) -> Result<(), ToolError> {
        for (partition, passed) in self.uncommitted.iter_mut().enumerate() {
            let ranges = self.selected[partition].within(passed.clone());
            passed.start = passed.end;
            for (key, value) in self.ledger.add(partition, ranges) {
                let partition = Some(self.ledger.tp.partition);
                let new = NewRecord {
                    key: Some(key.as_bytes()),
                    value: Some(value.as_bytes()),
                    partition,
                    ..NewRecord::default()
                };
                push(
                    &mut self.ledger_writer,
                    (self.producer, &self.stall),
                    &new,
                    &self.ledger.tp,
                    Offset::ZERO,
                )?;
            }
        }

        self.stall.wait_for_all(self.producer.flush())??;
        if let Some(error) = self.failure.get() {
            return Err(error.duplicate().into());
        }
        self.endpoint.wait(self.producer.commit())?;
        self.outcome.sent += std::mem::take(&mut self.uncommitted_records);
        self.began = Instant::now();
        Ok(())
    }
}
