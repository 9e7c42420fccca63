//! A producer that all requests of one caller share, and the jobs that wait for its reports.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use super::{Failure, Job, Outcome};
use crate::client::{
    Client, ClientConfig, ClientError, DeliveryReport, NewRecord, Producer, PushError,
    RecordMetadata, TopicWriter,
};
use crate::rest::lock;
use crate::types::RecordCount;

pub struct Connection {
    pub client: Client,
    pub producer: Producer,
    waiting: Arc<Mutex<Waiting>>,
    is_closed: AtomicBool,
}

#[derive(Default)]
struct Waiting {
    /// By the tag of their first record, each with the number of outcomes that it lacks.
    jobs: BTreeMap<u64, (Job, usize)>,
    next_tag: u64,
}

impl Connection {
    pub async fn open(config: ClientConfig) -> Result<Connection, ClientError> {
        let client = Box::pin(Client::connect(config)).await?;
        let waiting = Arc::new(Mutex::new(Waiting::default()));
        let reported = Arc::clone(&waiting);
        let producer = Producer::new(&client, move |report| lock(&reported).report(report));
        Ok(Connection { client, producer, waiting, is_closed: AtomicBool::new(false) })
    }

    pub fn is_broken(&self) -> bool {
        self.is_closed.load(Ordering::Relaxed)
    }

    /// Marks the producer as unusable if `error` is fatal for it.
    pub fn observe(&self, error: &ClientError) {
        if matches!(error, ClientError::ClusterChanged { .. } | ClientError::Closed(_)) {
            self.is_closed.store(true, Ordering::Relaxed);
        }
    }

    /// Buffers the admitted records of a job, each with its index in the batch. Blocks while the
    /// producer's buffer is full.
    pub(super) fn push(
        &self,
        writer: &mut TopicWriter,
        job: Job,
        records: &[(usize, NewRecord<'_>)],
    ) {
        if records.is_empty() {
            let _ = job.done.send(Ok(job.outcomes));
            return;
        }
        let first_tag = lock(&self.waiting).add(job, records.len());
        for (index, record) in records {
            let tag = first_tag + *index as u64;
            let cause = match writer.push_blocking(record, tag) {
                Ok(_) => continue,
                Err(PushError::TooLarge { bytes_len, bytes_max }) => {
                    ClientError::RecordTooLarge { bytes_len, bytes_max }
                }
                Err(PushError::NoPartition { tp, partitions_count }) => {
                    ClientError::UnknownPartition { tp, partitions_count }
                }
                Err(PushError::Closed | PushError::Full { .. }) => {
                    self.is_closed.store(true, Ordering::Relaxed);
                    let failure = Failure::of_closed_producer(&writer.close_reason());
                    lock(&self.waiting).settle(tag, Err(failure));
                    continue;
                }
            };
            lock(&self.waiting).settle(tag, Err(Failure::of(&cause, false)));
        }
    }
}

impl Waiting {
    /// Returns the tag of the batch's first record.
    fn add(&mut self, job: Job, missing: usize) -> u64 {
        let first_tag = self.next_tag;
        self.next_tag += job.outcomes.len() as u64;
        self.jobs.insert(first_tag, (job, missing));
        first_tag
    }

    fn report(&mut self, report: &DeliveryReport) {
        let outcome = report.outcome().map_err(|cause| Failure::of(cause, report.may_be_stored()));
        let partition = report.tp().partition;
        for (tag, nth) in report.tags().zip(0..) {
            let own = outcome.clone().map(|batch| {
                let base_offset = batch.base_offset.map(|base| base + RecordCount::new(nth));
                (partition, RecordMetadata { base_offset, ..*batch })
            });
            self.settle(tag, own);
        }
    }

    fn settle(&mut self, tag: u64, outcome: Outcome) {
        let Some((&first_tag, (job, missing))) = self.jobs.range_mut(..=tag).next_back() else {
            return;
        };
        let Some(slot) = job.outcomes.get_mut((tag - first_tag) as usize) else { return };
        *slot = Some(outcome);
        *missing -= 1;
        if *missing == 0
            && let Some((job, _)) = self.jobs.remove(&first_tag)
        {
            let _ = job.done.send(Ok(job.outcomes));
        }
    }
}
