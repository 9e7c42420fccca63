//! Follows the `_schemas` topic and runs handlers on the resulting state.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{RwLock, watch};
use tokio::time::timeout;

use super::error::{ApiResult, Code};
use super::record::FINGERPRINT_HEADER;
use super::request::{Handler, Reply, Request};
use super::state::State;
use crate::client::{
    Client, ClientError, Cluster, Consumer, Event, Fetched, Isolation, OffsetSpec, Position,
};
use crate::types::{Offset, TopicPartition, backoff};

/// Bounds the threads and the memory that parse schemas.
const CONCURRENT_HANDLERS_MAX: u32 = 16;
/// How long a read waits for the brokers before it is served from memory.
const STALE_READ_AFTER: Duration = Duration::from_secs(2);
/// How long a request waits for them if it cannot be served from memory.
const SYNC_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_TIMEOUT: Duration = Duration::from_secs(1);

pub struct Store {
    pub client: Client,
    pub tp: TopicPartition,
    /// The metadata at startup, which has the topic's id.
    pub cluster: Arc<Cluster>,
    pub state: Arc<RwLock<State>>,
    pub progress: watch::Sender<Progress>,
}

/// How much of the topic the state reflects.
#[derive(Clone, Debug)]
pub struct Progress {
    /// The next offset to read.
    pub position: Offset,
    /// The number of committed records that were read. Unlike `position`, it ignores markers and
    /// aborted transactions.
    pub revision: u64,
    /// The writer's last barrier, until it is read as committed.
    pub unconfirmed: Option<Offset>,
    /// Why the topic cannot be read.
    pub failure: Option<String>,
}

impl Store {
    /// Returns an empty store, and the offset that it must reach to be loaded.
    pub async fn open(client: Client, tp: TopicPartition) -> Result<(Store, Offset), ClientError> {
        let position = list_offset(&client, &tp, OffsetSpec::Earliest).await?;
        let end = list_offset(&client, &tp, OffsetSpec::Latest).await?;
        let state = Arc::new(RwLock::with_max_readers(State::default(), CONCURRENT_HANDLERS_MAX));
        let progress = watch::Sender::new(Progress {
            position,
            revision: 0,
            unconfirmed: None,
            failure: None,
        });
        Ok((Store { cluster: client.cluster(), client, tp, state, progress }, end))
    }

    /// Authorizes a request and runs its handler, on the state as it is.
    pub async fn run(&self, handler: Handler, request: &Arc<Request>) -> ApiResult<Reply> {
        let state = Arc::clone(&self.state).read_owned().await;
        let request = Arc::clone(request);
        let run = move || {
            request.authorize(&state)?;
            handler(&state, &request)
        };
        tokio::task::spawn_blocking(run)
            .await
            .map_err(|error| Code::Internal.with(error.to_string()))?
    }

    /// Runs a read after catching up with what other instances have committed.
    ///
    /// Without the brokers, only a success is served from memory: "not found" could be wrong, and
    /// clients cache it.
    pub async fn run_or_stale(&self, handler: Handler, request: &Arc<Request>) -> ApiResult<Reply> {
        let synced = timeout(STALE_READ_AFTER, self.sync()).await;
        let is_current = matches!(synced, Ok(Ok(())));
        let reply = self.run(handler, request).await;
        if is_current || reply.is_ok() {
            return reply;
        }
        self.run_current(handler, request).await
    }

    /// Runs a handler after catching up, or fails.
    pub async fn run_current(&self, handler: Handler, request: &Arc<Request>) -> ApiResult<Reply> {
        let timed_out = |_| {
            Code::Store
                .with(format!("cannot read {}: the brokers did not respond in time", self.tp))
        };
        timeout(SYNC_TIMEOUT, self.sync()).await.map_err(timed_out)??;
        self.run(handler, request).await
    }

    async fn sync(&self) -> ApiResult<()> {
        let end = list_offset(&self.client, &self.tp, OffsetSpec::Latest).await;
        let end =
            end.map_err(|error| Code::Store.with(format!("cannot read {}: {error}", self.tp)))?;
        self.reach(end).await
    }

    /// Waits until all records before `end` are applied.
    pub async fn reach(&self, end: Offset) -> ApiResult<()> {
        self.wait_for(&|progress| progress.position >= end).await.map(drop)
    }

    /// Waits for a condition. Fails if the topic cannot be read.
    pub async fn wait_for(
        &self,
        condition: &(dyn Fn(&Progress) -> bool + Sync),
    ) -> ApiResult<Progress> {
        let mut changes = self.progress.subscribe();
        let progress = changes
            .wait_for(|progress| progress.failure.is_some() || condition(progress))
            .await
            .expect("the store has the sender");
        match &progress.failure {
            Some(failure) => Err(Code::Store.with(failure)),
            None => Ok(progress.clone()),
        }
    }

    /// Reads the topic until it loses records. The state is then the only copy of them, so it is
    /// kept and no longer changed.
    pub async fn follow(self: Arc<Self>) {
        loop {
            match self.consume().await {
                Ok(()) => break,
                Err(error) => self.set_failure(Some(format!("cannot read {}: {error}", self.tp))),
            }
            tokio::time::sleep(backoff::OUTAGE).await;
        }
        let advice = "this instance is read-only and still serves the old schemas: export them, \
             then restart it";
        self.set_failure(Some(format!(
            "topic '{}' was recreated or truncated; {advice}",
            self.tp.topic
        )));
    }

    /// Returns `Ok` if the topic was recreated or truncated.
    async fn consume(&self) -> Result<(), ClientError> {
        let position = Position::At(self.progress.borrow().position);
        let mut consumer = Consumer::new(&self.client);
        consumer.assign_more(&[(self.tp.clone(), position)], &self.cluster).await?;
        loop {
            match consumer.poll(POLL_TIMEOUT).await? {
                Some(
                    Event::TopicRecreated(_)
                    | Event::Failed {
                        error: ClientError::OffsetOutOfRange { .. } | ClientError::Truncated { .. },
                        ..
                    },
                ) => {
                    return Ok(());
                }
                Some(Event::Records(fetched)) => self.apply(&fetched).await?,
                Some(Event::Failed { error, .. }) => return Err(error),
                _ => (),
            }
            if consumer.cached_end_offset(&self.tp).is_some() {
                self.set_failure(None);
            }
        }
    }

    async fn apply(&self, fetched: &Fetched) -> Result<(), ClientError> {
        let mut state = self.state.write().await;
        let mut offsets = Vec::new();
        for batch in fetched.batches() {
            let batch = batch?;
            for record in batch.records() {
                let record = record?;
                let mut headers = record.headers;
                let fingerprint = headers
                    .find(|header| header.key == FINGERPRINT_HEADER)
                    .and_then(|header| header.value);
                let applied =
                    state.apply(record.key.unwrap_or_default(), record.value, fingerprint);
                if let Err(why) = applied {
                    tracing::warn!(
                        target: "klog::registry",
                        "skipped the record at offset {} of {}: {why}",
                        record.offset,
                        self.tp
                    );
                }
                offsets.push(record.offset);
            }
        }

        self.progress.send_modify(|progress| {
            progress.position = fetched.next_offset();
            progress.revision += offsets.len() as u64;
            progress.unconfirmed.take_if(|barrier| offsets.contains(barrier));
        });
        Ok(())
    }

    fn set_failure(&self, failure: Option<String>) {
        let is_new = self.progress.send_if_modified(|progress| {
            let previous = std::mem::replace(&mut progress.failure, failure.clone());
            previous != failure
        });
        if is_new && let Some(failure) = failure {
            tracing::error!(target: "klog::registry", "{failure}");
        }
    }
}

async fn list_offset(
    client: &Client,
    tp: &TopicPartition,
    spec: OffsetSpec,
) -> Result<Offset, ClientError> {
    let mut listed =
        client.admin().list_offsets(&[(tp.clone(), spec)], Isolation::ReadCommitted).await?;
    Ok(listed
        .pop()
        .map(|(_, result)| result)
        .transpose()?
        .and_then(|listed| listed.offset)
        .unwrap_or(Offset::ZERO))
}
