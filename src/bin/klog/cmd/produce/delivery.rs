//! Passes each record through its topic's target to the job, and reports those that are rejected.

use std::collections::BTreeSet;
use std::sync::Arc;

use klog::client::{Acks, ClientError, DeliveryReport, ErrorCode, NewRecord, PushError};
use klog::internal::records::output::OutputFormat;
use klog::internal::tools::write::job::{Guarantee, Job, JobParams, ProgressStore};
use klog::internal::tools::write::target::{EncodeBuffers, Origin, Target, TargetRules, Targets};
use klog::internal::tools::{ToolError, ToolErrorKind};

use super::failed_file::without_leading_line_breaks;
use super::options::Options;
use super::recovery::RejectedRecords;
use super::tracker::{self, DeliveryTracker};
use crate::error::{Code, Failure};
use crate::session::Session;

/// The hint for input from a topic with more partitions.
const MISSING_PARTITION_HINT: &str = "the input specifies partitions: repartition with \
     --partitioner murmur2, add partitions with 'klog topic grow', or create a new topic with \
     --create=N";

/// A job with its topics.
pub struct Delivery<'a> {
    pub session: &'a Session,
    pub options: &'a Options,
    pub tracker: DeliveryTracker,
    pub job: Job<'a>,
    targets: Targets<'a>,
    /// The index of the topic on the command line, if there is one.
    fixed: Option<usize>,
    /// The topics for which a hint was shown.
    missing_topics: BTreeSet<String>,
    has_shown_partition_hint: bool,
    reports_timestamps: bool,
    /// The records that a broker has rejected in an earlier attempt of the transaction.
    pub rejected: RejectedRecords,
}

impl<'a> Delivery<'a> {
    /// Opens the topic, so that a missing one fails before any input is read.
    pub fn new(
        session: &'a Session,
        options: &'a Options,
        rules: TargetRules<'a>,
        tracker: DeliveryTracker,
    ) -> Result<Delivery<'a>, ToolError> {
        let mut delivery = Delivery {
            session,
            options,
            job: new_job(session, options, tracker.clone())?,
            tracker,
            targets: Targets::new(session.endpoint(), rules, options.create, &session.out),
            fixed: None,
            missing_topics: BTreeSet::new(),
            has_shown_partition_hint: false,
            reports_timestamps: options.report.as_ref().is_some_and(OutputFormat::shows_time),
            rejected: RejectedRecords::default(),
        };
        delivery.open_topic()?;
        if let (Some(index), true) =
            (delivery.fixed, options.grows_if_empty && options.partition.is_none())
        {
            delivery.targets.grow_if_empty(index)?;
        }
        if let Some(target) = delivery.fixed_target()
            && options.may_have_keys()
            && target.writer().partitions_count() > 1
        {
            target.prefetch();
        }
        Ok(delivery)
    }

    /// Opens the topic on the command line for the job's current producer.
    pub fn open_topic(&mut self) -> Result<(), ToolError> {
        if let Some(topic) = &self.options.topic {
            self.fixed = Some(self.targets.open(self.job.producer(), topic)?);
        }
        Ok(())
    }

    /// Returns the topic on the command line.
    pub fn fixed_target(&mut self) -> Option<&mut Target<'a>> {
        Some(self.targets.get(self.fixed?))
    }

    /// Returns the index of a record's topic, or reports the record if it has none that exists.
    #[inline]
    pub fn route(
        &mut self,
        topic: Option<&str>,
        record: &NewRecord<'_>,
        number: u64,
    ) -> Option<usize> {
        let failure = match (self.fixed, topic) {
            (Some(index), _) => return Some(index),
            (None, Some(topic)) => match self.targets.find(self.job.producer(), topic) {
                Ok(index) => return Some(index),
                Err(mut error) => {
                    if !self.missing_topics.insert(topic.to_owned()) {
                        error =
                            ToolError { kind: ToolErrorKind::RecordRejected, hint: None, ..error };
                    }
                    Failure::from(error)
                }
            },
            (None, None) => {
                Failure::failed(Code::NoTopic, "no topic in the record or on the command line")
            }
        };
        self.tracker.reject(number, topic, record, failure);
        None
    }

    /// Returns the target of a record, unless [`Delivery::route`] will reject the record.
    pub fn find_target(&mut self, topic: Option<&str>) -> Option<&mut Target<'a>> {
        let index = match self.fixed {
            Some(index) => index,
            None => self.targets.find(self.job.producer(), topic?).ok()?,
        };
        Some(self.targets.get(index))
    }

    /// Sends a record to the target with this index. Returns false if it is rejected before it
    /// reaches the producer. `Err` means that no more records can be sent.
    #[inline]
    pub fn send<'r>(
        &mut self,
        index: usize,
        mut record: NewRecord<'r>,
        buffers: &'r mut EncodeBuffers,
        origin: Origin<'_>,
    ) -> Result<bool, ToolError> {
        let Origin { number, .. } = origin;
        let target = self.targets.get(index);
        match target.encode(&mut record, buffers) {
            Err(ToolError { kind: ToolErrorKind::RecordRejected, message, hint }) => {
                let hint = hint.map(|hint| format!("; {hint}")).unwrap_or_default();
                self.reject_input(origin, &(message + &hint));
                return Ok(false);
            }
            encoded => encoded?,
        };
        if self.reports_timestamps {
            record.timestamp = Some(self.tracker.record_timestamp(number, record.timestamp));
        }

        let tag = tracker::tag(number, record.partition);
        let is_keyed = record.partition.is_none() && record.key.is_some();
        target.admit(&mut record, origin)?;
        if let Some(failure) = self.rejected.find(&record) {
            self.tracker.reject(number, Some(target.name().as_str()), &record, failure);
            return Ok(false);
        }

        let mut pushed = self.job.send(target.writer(), &record, tag)?;
        self.targets.has_keyed_records |= is_keyed;
        while let Err(error) = pushed {
            if let Some(failure) = self.explain(&error)? {
                let topic = self.targets.get(index).name();
                self.tracker.reject(number, Some(topic.as_str()), &record, failure);
                return Ok(true);
            }
            pushed = self.job.send(self.targets.get(index).writer(), &record, tag)?;
        }
        self.tracker.count_sent();
        Ok(true)
    }

    /// Reports input that cannot become a record.
    pub fn reject_input(&self, origin: Origin<'_>, reason: &str) {
        let input = without_leading_line_breaks(&self.options.framing, origin.input);
        self.tracker.reject_input(origin.number, input, reason);
    }

    /// Returns why the producer has refused a record, or `None` if it takes the record now.
    #[cold]
    fn explain(&mut self, error: &PushError) -> Result<Option<Failure>, ClientError> {
        let PushError::NoPartition { tp, partitions_count } = error else {
            let code = Code::Kafka(ErrorCode::MessageTooLarge);
            return Ok(Some(Failure::failed(code, error.to_string())));
        };
        // The flags name the topic and the partition, so every other record would fail too.
        if self.options.partition.is_some() && self.options.topic.is_some() {
            let partitions_count = *partitions_count;
            return Err(ClientError::UnknownPartition { tp: tp.clone(), partitions_count });
        }
        if self.targets.ensure_partition(self.job.producer(), tp) {
            return Ok(None);
        }
        let mut failure = Failure::failed(Code::UnknownPartition, error.to_string());
        if self.options.partition.is_none() && !self.has_shown_partition_hint {
            self.has_shown_partition_hint = true;
            failure = failure.hint(MISSING_PARTITION_HINT);
        }
        Ok(Some(failure))
    }

    /// Sends the buffered records because the input has paused, unless `linger.ms` is set.
    pub fn send_now(&self) {
        if self.session.client.config().producer.linger.is_none() {
            self.job.producer().send_now();
        }
    }

    /// Waits for all delivery results.
    pub fn close(self) -> Result<(), ToolError> {
        self.targets.report_added_partitions();
        if self.session.client.config().producer.acks == Acks::None {
            self.job.flush()?;
            for broker in self.session.block_on(self.job.producer().disconnected_brokers()) {
                let message =
                    format!("broker {broker} closed the connection, so records may have been lost");
                let failure = Failure::failed(Code::NotStored, message);
                self.tracker.report_input_error(failure.hint("use --acks 1 or all to see errors"));
            }
        }
        self.job.close()
    }
}

fn new_job<'a>(
    session: &'a Session,
    options: &Options,
    tracker: DeliveryTracker,
) -> Result<Job<'a>, ToolError> {
    let follows = options.follows();
    let progress_topic = options.progress_topic.as_ref();
    if progress_topic.is_some() && progress_topic == options.topic.as_ref() {
        let message = "--progress-topic needs a topic of its own".to_owned();
        return Err(ToolError { kind: ToolErrorKind::InvalidInput, message, hint: None });
    }
    let guarantee = match &options.txn {
        None => Guarantee::Independent,
        Some(txn) if follows => {
            Guarantee::Resumable(Box::new(ProgressStore::new(&txn.id, progress_topic)))
        }
        Some(txn) => Guarantee::Transactional(txn.id.clone()),
    };
    let on_delivery = Arc::new(move |report: &DeliveryReport| tracker.on_delivery(report));
    match Job::new(
        session.endpoint(),
        JobParams { guarantee, follows: options.is_service(), on_delivery },
        &session.out,
    ) {
        Err(error) if follows => {
            Err(error.context("cannot use transactions, which --follow needs"))
        }
        job => job,
    }
}
