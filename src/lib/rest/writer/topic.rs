//! The thread that passes one topic's records through its [`Target`], whose guards block.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use super::connection::Connection;
use super::{Batch, Job, Writers};
use crate::client::{ClientError, Header, NewRecord, TopicInfo};
use crate::rest::error::{Code, RestError, Result};
use crate::rest::lock;
use crate::tools::write::target::{OnExpired, Origin, Target, TargetRules, Targets};
use crate::tools::{Endpoint, Silent, ToolError, ToolErrorKind};
use crate::types::{TopicName, TopicPartition};

/// How long the guards rely on the topic's configs and last records. An idle thread ends then too.
const TARGET_AGE_MAX: Duration = Duration::from_secs(30);
/// How long a writer relies on the topic's id and partition count.
const METADATA_AGE_MAX: Duration = Duration::from_secs(1);
/// A broker that does not respond must not hold up the records for the others.
const METADATA_TIMEOUT: Duration = Duration::from_millis(250);

pub struct TopicThread {
    writers: Arc<Writers>,
    name: TopicName,
    queue: Receiver<Job>,
    /// The jobs that were received and not yet written.
    jobs: Vec<Job>,
}

impl TopicThread {
    pub(super) fn new(
        writers: Arc<Writers>,
        name: TopicName,
        queue: Receiver<Job>,
        first: Job,
    ) -> TopicThread {
        TopicThread { writers, name, queue, jobs: vec![first] }
    }

    pub fn run(mut self) {
        while self.receive() {
            let Err(error) = self.write_while_current() else { continue };
            let error = RestError::from(error);
            self.jobs.extend(self.queue.try_iter());
            for job in self.jobs.drain(..) {
                let _ = job.done.send(Err(error.clone()));
            }
        }
    }

    /// Takes all waiting jobs, which then share batches and syncs. Returns false at the end.
    fn receive(&mut self) -> bool {
        loop {
            self.jobs.extend(self.queue.try_iter());
            // A request that has disconnected or timed out is not written.
            self.jobs.retain(|job| !job.done.is_closed());
            if !self.jobs.is_empty() {
                return true;
            }
            match self.queue.recv_timeout(TARGET_AGE_MAX) {
                Ok(job) => self.jobs.push(job),
                // A job that was sent before the removal is still received.
                Err(RecvTimeoutError::Timeout) => {
                    lock(&self.writers.queues).remove(&self.name);
                }
                Err(RecvTimeoutError::Disconnected) => return false,
            }
        }
    }

    /// Opens the topic, and writes jobs until it must be opened again.
    fn write_while_current(&mut self) -> std::result::Result<(), ToolError> {
        let writers = Arc::clone(&self.writers);
        let config = &writers.proxy.config;
        let connection = config.runtime.block_on(writers.connection())?;
        let endpoint = Endpoint { client: &connection.client, runtime: config.runtime };
        let on_expired = if config.allows_expired { OnExpired::Allow } else { OnExpired::Stop };
        let rules = TargetRules { on_expired, ..TargetRules::default() };
        let mut targets = Targets::new(endpoint, rules, None, &*config.reporter);
        let index = match targets.open(&connection.producer, &self.name) {
            Ok(index) => index,
            Err(error) => {
                if let Some(cause) = error.client_cause() {
                    connection.observe(cause);
                }
                return if connection.is_broken() { Ok(()) } else { Err(error) };
            }
        };
        let target = targets.get(index);
        let opened = endpoint.wait(connection.client.topic(&self.name, false))?;
        // Records then fail if the topic is recreated, and their retry meets its new guards.
        target.writer().pin(opened.id);
        // A target examines only its first value, so this one sees only values that are JSON.
        let rules = TargetRules { unspecified_schemas: [false, true], ..TargetRules::default() };
        let mut plain_json = Target::new(endpoint, self.name.clone(), rules, &Silent);

        let opened_at = Instant::now();
        let mut checked_at = opened_at;
        loop {
            for job in self.jobs.drain(..) {
                write(&connection, target, &mut plain_json, job);
            }
            connection.producer.send_now();

            let has_jobs = self.receive();
            let is_outdated = opened_at.elapsed() > TARGET_AGE_MAX
                || connection.is_broken()
                || self.jobs.iter().any(|job| needs_reopening(job, &opened));
            if !has_jobs || is_outdated {
                return Ok(());
            }
            if checked_at.elapsed() > METADATA_AGE_MAX {
                if has_changed(endpoint, &opened) {
                    return Ok(());
                }
                checked_at = Instant::now();
            }
        }
    }
}

fn needs_reopening(job: &Job, opened: &TopicInfo) -> bool {
    let mut named = job.batch.records.iter().filter_map(|record| record.partition);
    job.is_retry || named.any(|index| opened.partition(index).is_none())
}

/// Fetches the topic's metadata. In an outage, the producer's own retries apply.
fn has_changed(endpoint: Endpoint<'_>, opened: &TopicInfo) -> bool {
    let request = endpoint.client.refresh_topic(&opened.name, false);
    match endpoint.wait(async { tokio::time::timeout(METADATA_TIMEOUT, request).await }) {
        Ok(Ok(now)) => now.id != opened.id || now.partitions.len() != opened.partitions.len(),
        Ok(Err(error)) => !error.is_retriable(),
        Err(_) => false,
    }
}

fn write(connection: &Connection, target: &mut Target<'_>, plain_json: &mut Target<'_>, job: Job) {
    let batch = Arc::clone(&job.batch);
    let headers = Vec::from_iter(
        batch.headers.iter().map(|(key, value)| Header { key, value: value.as_deref() }),
    );

    let mut records = Vec::with_capacity(batch.records.len());
    for (index, draft) in batch.records.iter().enumerate() {
        if job.outcomes[index].is_some() {
            continue;
        }
        let mut record = NewRecord {
            key: draft.key.as_deref(),
            value: draft.value.as_deref(),
            headers: &headers,
            timestamp: draft.timestamp,
            partition: draft.partition,
        };
        if let Err(error) = admit(target, plain_json, &batch, &mut record) {
            let _ = job.done.send(Err(error));
            return;
        }
        records.push((index, record));
    }
    connection.push(target.writer(), job, &records);
}

fn admit(
    target: &mut Target<'_>,
    plain_json: &mut Target<'_>,
    batch: &Batch,
    record: &mut NewRecord<'_>,
) -> Result<()> {
    let partitions_count = target.writer().partitions_count();
    if let Some(index) = record.partition.filter(|it| it.get() as usize >= partitions_count) {
        let tp = TopicPartition::new(target.name().clone(), index);
        return Err(ClientError::UnknownPartition { tp, partitions_count }.into());
    }
    let is_json = matches!(record.value.map(<[u8]>::trim_ascii_start), Some([b'{' | b'[', ..]));
    if is_json && !batch.names_format {
        let mut value = NewRecord { key: None, ..*record };
        plain_json.admit(&mut value, Origin::default()).map_err(|error| match error.kind {
            ToolErrorKind::SchemaConflict => Code::SCHEMA_MISMATCH.with(format!(
                "{error}; add ?value_schema=SUBJECT to encode the body, or ?value_schema=raw to \
                 store it as it is"
            )),
            _ => error.into(),
        })?;
    }
    target.admit(record, Origin::default()).map_err(|error| match error.kind {
        ToolErrorKind::RecordExpired => Code::BAD_REQUEST.with(format!(
            "{error}; raise the topic's retention.ms, or start the proxy with --allow-expired"
        )),
        _ => error.into(),
    })
}
