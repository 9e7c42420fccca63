//! Hands the records of requests to one thread for each topic, and waits for their outcomes.

mod connection;
mod topic;

use std::collections::HashMap;
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use super::error::{Code, RestError, Result};
use super::limits::WRITERS_MAX;
use super::{Proxy, lock};
use crate::client::{ClientConfig, ClientError, RecordMetadata};
use crate::types::{PartitionIndex, TopicName, WallMs};
use connection::Connection;

/// Shorter than the time that the HTTP server gives a handler, so that the response has a result
/// for each record.
const WRITE_TIMEOUT: Duration = Duration::from_secs(45);

/// A record to write. Its bytes are usually a slice of the request's body.
#[derive(Default)]
pub struct Draft {
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub partition: Option<PartitionIndex>,
    pub timestamp: Option<WallMs>,
}

/// Records that a topic's guards admit or refuse together.
pub struct Batch {
    pub records: Vec<Draft>,
    /// The names and values of the headers that each record gets.
    pub headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
    /// Whether the sender has named the format of the values. Otherwise they must suit the topic.
    pub names_format: bool,
}

pub type Outcome = std::result::Result<(PartitionIndex, RecordMetadata), Arc<Failure>>;

/// Why a record was not acknowledged.
pub struct Failure {
    pub error: RestError,
    pub may_be_stored: bool,
    /// Whether the topic, the cluster or the producer is gone, so that a second attempt can succeed.
    is_stale: bool,
}

impl Failure {
    fn of(cause: &ClientError, may_be_stored: bool) -> Arc<Failure> {
        let mut error = Code::of_client(cause).with(cause);
        let is_replaced = matches!(error.code, Code::UNKNOWN_TOPIC | Code::UNKNOWN_PARTITION)
            || matches!(cause, ClientError::ClusterChanged { .. });
        if may_be_stored {
            // A status below 500 would say that nothing has happened.
            error.code = if cause.is_retriable() { Code::KAFKA_RETRIABLE } else { Code::KAFKA };
            error.message += "; the outcome is unknown: the record may have been stored";
        }
        Arc::new(Failure { error, may_be_stored, is_stale: is_replaced && !may_be_stored })
    }

    /// The cause may be gone, as after an ACL was added, so a new producer tries again.
    fn of_closed_producer(cause: &ClientError) -> Arc<Failure> {
        let error = Code::of_client(cause).with(cause);
        Arc::new(Failure { error, may_be_stored: false, is_stale: true })
    }

    /// The failure of a record for which no report has come.
    fn unreported() -> Arc<Failure> {
        let what = "the write".to_owned();
        let cause = ClientError::Timeout { what, after: WRITE_TIMEOUT, setting: "klog rest" };
        Failure::of(&cause, true)
    }
}

/// One caller's producer, and the queues of the topics that it writes.
pub struct Writers {
    proxy: Arc<Proxy>,
    config: ClientConfig,
    connection: Mutex<Option<Arc<Connection>>>,
    /// Not bounded here, because each job belongs to a waiting request.
    queues: Mutex<HashMap<TopicName, mpsc::Sender<Job>>>,
}

/// An attempt to write the records of a batch that have no outcome yet.
struct Job {
    batch: Arc<Batch>,
    outcomes: Vec<Option<Outcome>>,
    is_retry: bool,
    /// An error means that the attempt has written nothing.
    done: oneshot::Sender<Result<Vec<Option<Outcome>>>>,
}

/// A batch that is in its topic's queue.
pub struct PendingWrite {
    writers: Arc<Writers>,
    topic: TopicName,
    batch: Arc<Batch>,
    deadline: Instant,
    done: oneshot::Receiver<Result<Vec<Option<Outcome>>>>,
}

impl Writers {
    pub(super) fn new(proxy: Arc<Proxy>, config: ClientConfig) -> Writers {
        Writers { proxy, config, connection: Mutex::default(), queues: Mutex::default() }
    }

    /// Makes the next write open the topic again.
    pub fn forget(&self, topic: &TopicName) {
        lock(&self.queues).remove(topic);
    }

    /// Returns the producer, which is replaced after a fatal error.
    async fn connection(&self) -> std::result::Result<Arc<Connection>, ClientError> {
        let current = lock(&self.connection).clone();
        if let Some(usable) = current.filter(|it| !it.is_broken()) {
            return Ok(usable);
        }
        let new = Arc::new(Connection::open(self.config.clone()).await?);
        let mut current = lock(&self.connection);
        current.take_if(|it| it.is_broken());
        Ok(Arc::clone(current.get_or_insert(new)))
    }
}

/// Queues a batch. The batches of one caller and topic are written in the order of these calls.
pub fn submit(writers: &Arc<Writers>, topic: &TopicName, batch: Batch) -> Result<PendingWrite> {
    let batch = Arc::new(batch);
    let (done, receiver) = oneshot::channel();
    let outcomes = vec![None; batch.records.len()];
    enqueue(writers, topic, Job { batch: Arc::clone(&batch), outcomes, is_retry: false, done })?;
    Ok(PendingWrite {
        writers: Arc::clone(writers),
        topic: topic.clone(),
        batch,
        deadline: Instant::now() + WRITE_TIMEOUT,
        done: receiver,
    })
}

impl PendingWrite {
    /// Waits for the outcome of each record. An error means that none was written.
    pub async fn outcomes(self) -> Result<Vec<Outcome>> {
        let PendingWrite { writers, topic, batch, deadline, done } = self;
        let mut outcomes = match timeout_at(deadline, done).await {
            Ok(Ok(outcomes)) => outcomes?,
            Ok(Err(_)) | Err(_) => vec![None; batch.records.len()],
        };

        let is_stale = |outcome: &Option<Outcome>| matches!(outcome, Some(Err(it)) if it.is_stale);
        if outcomes.iter().any(is_stale) {
            let kept = Vec::from_iter(
                outcomes
                    .iter()
                    .map(|outcome| if is_stale(outcome) { None } else { outcome.clone() }),
            );
            let (done, receiver) = oneshot::channel();
            let retry = Job { batch, outcomes: kept.clone(), is_retry: true, done };
            let queued = enqueue(&writers, &topic, retry);
            if queued.is_ok() {
                match timeout_at(deadline, receiver).await {
                    Ok(Ok(Ok(retried))) => outcomes = retried,
                    Ok(Ok(Err(error))) if kept.iter().all(Option::is_none) => return Err(error),
                    Ok(Ok(Err(_))) => (),
                    Ok(Err(_)) | Err(_) => outcomes = kept,
                }
            }
        }
        let or_unreported =
            |outcome: Option<Outcome>| outcome.unwrap_or_else(|| Err(Failure::unreported()));
        Ok(outcomes.into_iter().map(or_unreported).collect())
    }
}

fn enqueue(writers: &Arc<Writers>, topic: &TopicName, mut job: Job) -> Result<()> {
    let mut queues = lock(&writers.queues);
    if let Some(queue) = queues.get(topic) {
        match queue.send(job) {
            Ok(()) => return Ok(()),
            Err(mpsc::SendError(unsent)) => job = unsent,
        }
    }

    let Ok(permit) = Arc::clone(&writers.proxy.writers).try_acquire_owned() else {
        let message = format!("{WRITERS_MAX} topics are being written, which is the limit");
        return Err(Code::TOO_MANY.with(message));
    };
    let (queue, jobs) = mpsc::channel();
    queues.insert(topic.clone(), queue);
    let thread = topic::TopicThread::new(Arc::clone(writers), topic.clone(), jobs, job);
    tokio::task::spawn_blocking(move || {
        thread.run();
        drop(permit);
    });
    Ok(())
}
