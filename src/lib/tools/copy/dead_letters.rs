//! Sets aside the records that a copy cannot process, as they are in the source.
//!
//! A dead letter shares the transaction of the other records. One that a map was to edit must stay
//! in the source's cluster, so it is acknowledged there before the checkpoint passes it.

use super::Copier;
use super::resume::{CopyParams, CopyPlan};
use super::write::send;
use crate::client::{ConsumerRecord, Header, NewRecord};
use crate::tools::write::job::{DEAD_LETTER, Guarantee, Job, JobParams};
use crate::tools::write::target::{Origin, Target};
use crate::tools::{Endpoint, Reporter, Side, ToolError};
use crate::types::TopicPartition;

/// The prefix of the error headers, which a redrive reads and removes.
const HEADER_PREFIX: &str = "__klog.errors.";

pub(super) struct DeadLetters<'a> {
    target: Target<'a>,
    /// Set if the topic is not in the cluster of the copy's job.
    pub job: Option<Job<'a>>,
    /// The id of the source's cluster, if the topic is not in it.
    cluster: Option<String>,
    has_warned: bool,
    reporter: &'a dyn Reporter,
}

impl<'a> CopyPlan<'a> {
    /// Returns whether dead letters go to the source's cluster, and the target is in another.
    pub fn keeps_dead_letters_in_source(&self) -> bool {
        self.params.masks && !self.shares_cluster
    }

    /// Returns the dead-letter topic, if the copy has one. Fails if it is not suitable.
    pub fn dead_letter_target(&self) -> Result<Option<Target<'a>>, ToolError> {
        let CopyParams { from, to, progress_topic, dead_letter, .. } = self.params;
        let Some(name) = dead_letter else { return Ok(None) };
        let is_in_target = !self.keeps_dead_letters_in_source();
        let is_in_source = self.shares_cluster || !is_in_target;
        if (is_in_source && name == from)
            || (is_in_target && (name == to || Some(name) == progress_topic))
        {
            return Err(ToolError::invalid("--dead-letter needs a topic of its own"));
        }
        let endpoint: Endpoint<'a> = if is_in_target { self.to } else { self.from };
        Target::for_dead_letters(endpoint, name.clone(), self.reporter).map(Some)
    }

    /// Gives the copier its dead-letter topic, at the start and after each restart.
    pub(super) fn open_dead_letters(&self, copier: &mut Copier<'a>) -> Result<(), ToolError> {
        if copier.dead_letters.is_none() {
            let Some(target) = self.dead_letter_target()? else { return Ok(()) };
            let mut job = None;
            let mut cluster = self.as_of.id.clone().filter(|_| !self.shares_cluster);
            if self.keeps_dead_letters_in_source() {
                let on_delivery = copier.routes.on_failure();
                let follows = self.params.follows;
                let params = JobParams { guarantee: Guarantee::Gapless, follows, on_delivery };
                let mut own = Job::on_side(Side::Source, self.from, params, self.reporter)?;
                own.cancellation = copier.job.cancellation.clone();
                job = Some(own);
                cluster = None;
            }
            let reporter = self.reporter;
            copier.dead_letters =
                Some(DeadLetters { target, job, cluster, has_warned: false, reporter });
        }

        let Some(DeadLetters { target, job, .. }) = &mut copier.dead_letters else { return Ok(()) };
        if let Some(job) = job {
            job.restart()?;
        }
        Ok(target.attach(job.as_ref().unwrap_or(&copier.job).producer())?)
    }
}

impl<'a> DeadLetters<'a> {
    /// Sends a record's key, value and headers, followed by the error headers. The dead letter gets
    /// the current time, so that retention does not delete it early.
    pub fn send(
        &mut self,
        main_job: &mut Job<'a>,
        tp: &TopicPartition,
        record: &ConsumerRecord<'_>,
        reason: &str,
    ) -> Result<(), ToolError> {
        let offset = record.offset;
        // A redrive counts the records that have the same reason.
        let reason = reason.replace(&format!(" at {tp}, offset {offset}"), "");
        let notice = format!("{tp}, offset {offset}: {reason}");
        if std::mem::replace(&mut self.has_warned, true) {
            self.reporter.debug(&notice);
        } else {
            let name = self.target.name();
            self.reporter
                .warn(&format!("{notice}; sending such records to '{name}' (-v lists them)"));
        }

        let mut errors = vec![
            ("topic", tp.topic.to_string()),
            ("partition", tp.partition.to_string()),
            ("offset", offset.to_string()),
            ("message", reason),
        ];
        errors.extend(self.cluster.clone().map(|id| ("cluster", id)));
        let errors = Vec::from_iter(
            errors.into_iter().map(|(name, value)| (format!("{HEADER_PREFIX}{name}"), value)),
        );
        let added = errors
            .iter()
            .map(|(name, value)| Header { key: name.as_bytes(), value: Some(value.as_bytes()) });
        let headers = Vec::from_iter(record.headers.chain(added));
        let ConsumerRecord { key, value, .. } = *record;
        let mut letter = NewRecord { key, value, headers: &headers, ..NewRecord::default() };
        self.target.admit(&mut letter, Origin::default())?;
        let job = self.job.as_mut().unwrap_or(main_job);
        send(job, self.target.writer(), &letter, (tp, record), DEAD_LETTER)?;
        if let Some(status) = self.reporter.status() {
            status.bad_records.add(1);
        }
        Ok(())
    }
}
