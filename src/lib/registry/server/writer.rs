//! Commits a handler's records so that writes from all instances are serializable.
//!
//! All instances share one transactional id, so the coordinator allows one open transaction among
//! them. A write:
//!
//! 1. begins a transaction, fencing the previous writer if there was another, and appends a `NOOP`
//!    record as a barrier;
//! 2. waits until the state includes everything before the barrier, and runs the handler on that
//!    state;
//! 3. appends the handler's records and commits.
//!
//! If another instance starts in between, the transaction is aborted and the write starts again.

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::error::{ApiError, ApiResult, Code};
use super::record::{FINGERPRINT_HEADER, Key, Record};
use super::request::{Handler, Reply, Request};
use super::store::Store;
use crate::client::{ClientError, ErrorCode, Header, NewRecord, Producer, TopicWriter};
use crate::types::{Offset, PartitionIndex};

const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a fenced instance waits for the other one to commit before it fences that one in turn.
const YIELD_MS: std::ops::Range<u64> = 400..800;

#[derive(Default)]
pub struct Writer {
    /// The producer of the last write and the revision after it. At any other revision, another
    /// instance has fenced it.
    idle: Mutex<Option<(Producer, u64)>>,
}

/// One request, across its attempts.
struct PendingWrite<'a> {
    store: &'a Store,
    handler: Handler,
    request: &'a Arc<Request>,
    /// The reply of an attempt whose commit failed, but may have taken effect.
    in_doubt: Option<Reply>,
    last_error: Option<ClientError>,
}

enum AttemptError {
    Retry(Option<ClientError>),
    Final(ApiError),
}

impl Writer {
    pub async fn write(
        &self,
        store: &Store,
        handler: Handler,
        request: &Arc<Request>,
    ) -> ApiResult<Reply> {
        let mut write = PendingWrite { store, handler, request, in_doubt: None, last_error: None };
        if let Ok(result) = timeout(WRITE_TIMEOUT, Box::pin(self.retry(&mut write))).await {
            return result;
        }
        let outcome =
            if write.in_doubt.is_some() { "may still take effect" } else { "changed nothing" };
        let cause = write.last_error.map(|error| format!(": {error}")).unwrap_or_default();
        let needs =
            format!("{} and __transaction_state need leaders and enough replicas", store.tp.topic);
        Err(Code::Timeout.with(format!("the write timed out and {outcome}{cause}; {needs}")))
    }

    async fn retry(&self, write: &mut PendingWrite<'_>) -> ApiResult<Reply> {
        let mut idle = self.idle.lock().await;
        let store = write.store;
        loop {
            let revision = store.wait_for(&|_| true).await?.revision;
            let producer = match idle.take() {
                Some((producer, after)) if after == revision => Some(producer),
                _ => None,
            };
            match write.attempt(producer).await {
                Ok((producer, result)) => {
                    *idle = Some((producer, store.progress.borrow().revision));
                    return result;
                }
                Err(AttemptError::Final(error)) => return Err(error),
                Err(AttemptError::Retry(error)) => {
                    tracing::debug!(target: "klog::registry", ?error, "retrying a write");
                    write.last_error = error;
                }
            }
            let pause = Duration::from_millis(fastrand::u64(YIELD_MS));
            let _ = timeout(pause, store.wait_for(&|progress| progress.revision > revision)).await;
        }
    }
}

impl PendingWrite<'_> {
    /// A failed attempt drops its producer. The next producer, or the transaction timeout, aborts
    /// what it left open.
    async fn attempt(
        &mut self,
        producer: Option<Producer>,
    ) -> Result<(Producer, ApiResult<Reply>), AttemptError> {
        let store = self.store;
        let name = &self.store.tp.topic;
        let producer = match producer {
            Some(producer) => producer,
            None => {
                Producer::transactional(&store.client, &format!("klog-registry-{name}"), |_| ())
                    .await?
            }
        };
        let mut topic = producer.topic(name).await?;
        topic.pin(store.cluster.topic_id(name));
        producer.begin().await?;

        let barrier = send(&mut topic, Key::Noop.encode().as_bytes(), None).await?;
        let progress = store.wait_for(&|progress| progress.position >= barrier).await?;
        // A read_committed consumer cannot pass an open transaction, so this one is aborted or in
        // another log.
        if progress.position != barrier {
            return Err(AttemptError::Retry(None));
        }

        let result = match self.in_doubt.take() {
            Some(committed) if progress.unconfirmed.is_none() => Ok(committed),
            _ => store.run(self.handler, self.request).await,
        };
        let mut reply = match result {
            Ok(reply) if !reply.records.is_empty() => reply,
            // The result does not depend on this transaction. If the commit fails, so does the
            // producer's next attempt.
            result => {
                let _ = producer.commit().await;
                return Ok((producer, result));
            }
        };

        let mut last = barrier;
        for record in std::mem::take(&mut reply.records) {
            let other_spellings: Vec<Vec<u8>> =
                store.state.read().await.other_spellings(&record.key).cloned().collect();
            for key in other_spellings {
                send(&mut topic, &key, None).await?;
            }
            last = send(&mut topic, record.key.encode().as_bytes(), Some(&record)).await?;
        }

        store.progress.send_modify(|progress| progress.unconfirmed = Some(barrier));
        self.in_doubt = Some(Reply { body: reply.body.clone(), records: Vec::new() });
        producer.commit().await?;

        // Once this instance has read the records, every other instance can.
        let progress = store.wait_for(&|progress| progress.position > last).await?;
        if progress.unconfirmed.is_some() {
            Err(AttemptError::Retry(None))
        } else {
            Ok((producer, Ok(reply)))
        }
    }
}

/// Appends `record` under `key`, or a tombstone, and returns its offset.
async fn send(
    topic: &mut TopicWriter,
    key: &[u8],
    record: Option<&Record>,
) -> Result<Offset, AttemptError> {
    let value = record.and_then(|record| record.value.as_ref()).map(Value::to_string);
    let header = record.and_then(|record| {
        Some(Header {
            key: FINGERPRINT_HEADER,
            value: Some(record.fingerprint.as_ref()?.as_bytes()),
        })
    });
    let value = value.as_deref().map(str::as_bytes);
    let headers = header.as_slice();
    let (_, stored) = topic
        .send(&NewRecord {
            key: Some(key),
            value,
            headers,
            timestamp: None,
            partition: PartitionIndex::new(0),
        })
        .await?;
    stored.base_offset.ok_or(AttemptError::Retry(None))
}

impl From<ApiError> for AttemptError {
    fn from(error: ApiError) -> AttemptError {
        AttemptError::Final(error)
    }
}

impl From<ClientError> for AttemptError {
    /// Brokers report fencing with many different codes, so everything is retried that is not known
    /// to be permanent.
    fn from(error: ClientError) -> AttemptError {
        match (&error, error.code()) {
            (ClientError::RecordTooLarge { .. }, _)
            | (_, Some(ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge)) => {
                Code::SchemaTooLarge
                    .with(format!("the schema exceeds the topic's max.message.bytes: {error}"))
                    .into()
            }
            (ClientError::Unsupported { .. } | ClientError::Login { .. }, _)
            | (
                _,
                Some(
                    ErrorCode::TopicAuthorizationFailed
                    | ErrorCode::TransactionalIdAuthorizationFailed,
                ),
            ) => Code::Store
                .with(format!("the registry cannot write to the brokers: {error}"))
                .into(),
            _ => AttemptError::Retry(Some(error)),
        }
    }
}
