//! Sets aside the records that a copy cannot process, as they are in the source.
//!
//! A dead letter may be one that a filter or a map was to keep from the target, so it stays in the
//! source's cluster. If the target is there too, it shares the transaction of the other records.
//! Otherwise it is acknowledged before the checkpoint passes it.

use super::delivery::send;
use crate::client::{ConsumerRecord, Header, NewRecord};
use crate::tools::write::job::{DEAD_LETTER, Job};
use crate::tools::write::target::{Origin, Target};
use crate::tools::{Reporter, ToolError};
use crate::types::TopicPartition;

/// The prefix of the error headers, which a redrive reads and removes.
const HEADER_PREFIX: &str = "__klog.errors.";

pub(super) struct DeadLetters<'a> {
    target: Target<'a>,
    /// Set if the topic is not in the cluster of the copy's job.
    pub job: Option<Job<'a>>,
    has_warned: bool,
    reporter: &'a dyn Reporter,
}

impl<'a> DeadLetters<'a> {
    pub fn new(
        target: Target<'a>,
        job: Option<Job<'a>>,
        reporter: &'a dyn Reporter,
    ) -> DeadLetters<'a> {
        DeadLetters { target, job, has_warned: false, reporter }
    }

    /// Opens the topic, at the start and after each restart of `main_job`.
    pub fn attach(&mut self, main_job: &Job<'a>) -> Result<(), ToolError> {
        if let Some(job) = &mut self.job {
            job.restart()?;
        }
        Ok(self.target.attach(self.job.as_ref().unwrap_or(main_job).producer())?)
    }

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

        let errors = [
            ("topic", tp.topic.to_string()),
            ("partition", tp.partition.to_string()),
            ("offset", offset.to_string()),
            ("message", reason),
        ];
        let errors = errors.map(|(name, value)| (format!("{HEADER_PREFIX}{name}"), value));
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
