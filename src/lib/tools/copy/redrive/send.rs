//! Sends the selected dead letters and their ledger records in transactions.

use std::ops::Range;
use std::sync::Arc;

use super::destination::admit;
use super::headers::ErrorHeaders;
use super::ledger::{Ledger, OffsetSet};
use super::originals::Originals;
use super::{
    Redrive, RedriveOutcome, at_record, cannot_redrive, index_of, read_records, recorded_partition,
    remove_letters,
};
use crate::client::ConsumerRecord;
use crate::records::text::count_of;
use crate::tools::copy::delivery::send;
use crate::tools::read::source::Ranges;
use crate::tools::write::job::{Entries, Guarantee, Job, JobParams, is_fenced, replicas_of};
use crate::tools::write::target::Target;
use crate::tools::{CancellationToken, Endpoint, Reporter, Silent, ToolError, ToolErrorKind};
use crate::types::{Offset, TopicPartition};

/// The state of one run.
struct Run<'a> {
    plan: &'a Redrive,
    endpoint: Endpoint<'a>,
    job: Job<'a>,
    /// One for each target of the plan.
    targets: Vec<Target<'a>>,
    /// The plan's selection, without the records whose key has gained newer state since.
    selected: Vec<OffsetSet>,
    ledger: Ledger,
    originals: Originals<'a>,
    /// The offsets that the open transaction has passed, by partition index.
    uncommitted: Vec<Range<Offset>>,
    outcome: RedriveOutcome,
}

impl Redrive {
    /// Sends the selected records, and fences any other run for the same topic. After a
    /// cancellation, commits the records so far. `on_progress` receives the number of
    /// acknowledged records.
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

        let store = self.params.ledger_store();
        let ledger = Ledger::of(&self.source, store.topic(), &Entries::new())?;
        let guarantee = Guarantee::Resumable(Box::new(store));
        // A failed record fails the commit with its error.
        let params = JobParams { guarantee, follows: false, on_delivery: Arc::new(|_| {}) };
        let mut run = Run {
            plan: self,
            endpoint,
            job: Job::new(endpoint, params, reporter)?,
            targets: Vec::new(),
            selected: self.selected.clone(),
            ledger,
            originals: Originals::new(endpoint, self.restored.clone(), reporter),
            uncommitted: vec![Offset::ZERO..Offset::ZERO; self.selected.len()],
            outcome,
        };
        run.job.cancellation = cancellation;

        let result = run.send_all(on_progress, reporter);
        let outcome = RedriveOutcome { sent: run.job.committed().records, ..run.outcome };
        let _ = run.job.close();
        match result {
            Ok(()) if outcome.is_complete => {
                let handled = |it: RedriveOutcome| it.sent + it.already_sent + it.held_back;
                let expected = handled(self.outcome_before_sending()) + self.records();
                Ok(RedriveOutcome { deleted: expected.saturating_sub(handled(outcome)), ..outcome })
            }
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
        for destination in &plan.targets {
            // The plan has reported what the guards find.
            let mut target = destination.target(endpoint, &plan.params, &Silent);
            target.allow_plain();
            target.attach(self.job.producer())?;
            target.writer().pin(destination.info.id);
            self.targets.push(target);
        }
        // Earlier runs are fenced now, but one may have committed since the plan.
        let entries = self.job.load_progress(replicas_of(&plan.source))?;
        self.ledger = Ledger::of(&plan.source, &self.ledger.topic, &entries)?;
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
        if self.job.cancellation.as_ref().is_some_and(CancellationToken::is_cancelled) {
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
            on_progress(self.job.totals().records);
        }
        self.uncommitted[partition].end = record.offset.next();

        if self.job.is_commit_due() {
            self.commit()?;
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
        let mut new = payload.to_record(partition);
        let target = &mut self.targets[index];
        admit(target, &mut new, &errors).map_err(failed)?;
        send(&mut self.job, target.writer(), &new, (tp, record), 0)
    }

    /// Adds the offsets of the open transaction to the ledger, and commits both.
    fn commit(&mut self) -> Result<(), ToolError> {
        for (partition, passed) in self.uncommitted.iter_mut().enumerate() {
            let ranges = self.selected[partition].within(passed.clone());
            passed.start = passed.end;
            for (key, value) in self.ledger.add(partition, ranges) {
                self.job.put(&key, Some(&value))?;
            }
        }
        self.job.commit()
    }
}
