//! The task of one consumer instance. It runs each request to its end, so a client that disconnects
//! leaves no change half done.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use futures_util::FutureExt as _;
use serde_json::{Value, json};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep_until, timeout_at};

use super::member::{BUFFER_BYTES_MAX, Member};
use super::page::{Encoder, Page};
use super::settings::Settings;
use super::{ILLEGAL_STATE, ReadParams};
use crate::client::{Client, CommittedOffset};
use crate::records::offset_expr::OffsetExpr;
use crate::rest::error::{Code, Result};
use crate::rest::{lock, media};
use crate::tools::offsets::{self, Watermarks};
use crate::tools::read::source::Subscription;
use crate::types::{Offset, TopicPartition};

const FORMAT_MISMATCH: Code = Code(40601);
/// For this long after a subscription, a request waits for the first assignment.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a read that has records waits for those of the other partitions.
const LINGER: Duration = Duration::from_millis(100);

pub type Reply = oneshot::Sender<Result<Response>>;

pub enum Call {
    Read(ReadParams),
    Subscribe(Subscription),
    Unsubscribe,
    ShowSubscription,
    Assign(BTreeSet<TopicPartition>),
    ShowAssignment,
    Seek(BTreeMap<TopicPartition, Offset>),
    /// No partitions stand for all that are assigned.
    SeekTo(OffsetExpr, BTreeSet<TopicPartition>),
    CommitPositions,
    Commit(Vec<(TopicPartition, CommittedOffset)>),
    ShowCommitted(Vec<TopicPartition>),
    Delete,
}

pub struct Instance {
    client: Client,
    group: String,
    settings: Settings,
    /// Only the blocking job of the current read locks it.
    encoder: Arc<Mutex<Encoder>>,
    member: Member,
    subscription: Option<Subscription>,
    join_deadline: Instant,
}

impl Instance {
    pub fn new(client: Client, group: String, settings: Settings, encoder: Encoder) -> Instance {
        Instance {
            member: Member::new(&client, settings.auto_commit),
            client,
            group,
            settings,
            encoder: Arc::new(Mutex::new(encoder)),
            subscription: None,
            join_deadline: Instant::now(),
        }
    }

    /// Serves calls until the instance is deleted or idle, or the proxy stops.
    pub async fn run(
        mut self,
        mut calls: mpsc::Receiver<(Call, Reply)>,
        mut stopping: watch::Receiver<bool>,
    ) {
        let deleted = tokio::select! {
            deleted = self.serve(&mut calls) => deleted,
            () = stopping.wait_for(|is_stopping| *is_stopping).map(drop) => None,
        };
        drop(calls);
        let closed = self.member.close().await;
        if let Some(reply) = deleted {
            let _ = reply.send(closed.map(no_content).map_err(|error| {
                error.code.with(format!(
                    "the instance is deleted, but its last records are not committed: {}",
                    error.message
                ))
            }));
        }
    }

    /// Returns the reply of the request that deletes the instance.
    async fn serve(&mut self, calls: &mut mpsc::Receiver<(Call, Reply)>) -> Option<Reply> {
        loop {
            let expiry = Instant::now() + self.settings.idle_timeout;
            let (call, reply) = loop {
                tokio::select! {
                    biased;
                    call = calls.recv() => break call?,
                    () = sleep_until(expiry) => return None,
                    step = self.member.next() => self.member.handle(step).await,
                }
            };
            let response = match call {
                Call::Read(params) => {
                    self.read(&params, reply).await;
                    continue;
                }
                Call::Delete => {
                    // Closing tries a failed commit again, and reports it.
                    let _ = self.member.confirm().await;
                    return Some(reply);
                }
                Call::Subscribe(subscription) => self.subscribe(subscription).await.map(no_content),
                Call::Unsubscribe => self.unsubscribe().await.map(no_content),
                Call::ShowSubscription => Ok(self.show_subscription().await),
                Call::Assign(partitions) => self.assign(&partitions).await.map(no_content),
                Call::ShowAssignment => Ok(self.show_assignment().await),
                Call::Seek(offsets) => {
                    self.await_join().await;
                    self.member.seek(&offsets).map(no_content)
                }
                Call::SeekTo(end, partitions) => {
                    self.seek_to(end, partitions).await.map(no_content)
                }
                Call::CommitPositions => self.member.commit_positions().await.map(committed),
                Call::Commit(offsets) => {
                    self.await_join().await;
                    self.member.commit(offsets).await.map(committed)
                }
                Call::ShowCommitted(partitions) => self.show_committed(&partitions).await,
            };
            let _ = reply.send(response);
        }
    }

    async fn subscribe(&mut self, subscription: Subscription) -> Result<()> {
        match &self.subscription {
            Some(current) if is_same(current, &subscription) && self.member.error().is_none() => {
                return Ok(());
            }
            Some(_) => self.unsubscribe().await?,
            None if self.member.assignment().is_empty() => {}
            None => {
                return Err(ILLEGAL_STATE
                    .with("the instance has assigned partitions: delete its subscription first"));
            }
        }
        self.member.subscribe(&subscription).await?;
        self.subscription = Some(subscription);
        self.join_deadline = Instant::now() + JOIN_TIMEOUT;
        Ok(())
    }

    /// Also ends a manual assignment, as Kafka's consumer does.
    async fn unsubscribe(&mut self) -> Result<()> {
        // Closing tries a failed commit again, and reports it.
        let _ = self.member.confirm().await;
        self.subscription = None;
        let unused = Member::new(&self.client, self.settings.auto_commit);
        std::mem::replace(&mut self.member, unused).close().await
    }

    async fn assign(&mut self, partitions: &BTreeSet<TopicPartition>) -> Result<()> {
        if self.subscription.is_some() {
            return Err(ILLEGAL_STATE
                .with("the instance has a subscription: delete it before you assign partitions"));
        }
        self.member.confirm().await?;
        self.member.assign(partitions).await
    }

    async fn seek_to(
        &mut self,
        end: OffsetExpr,
        mut partitions: BTreeSet<TopicPartition>,
    ) -> Result<()> {
        self.await_join().await;
        if partitions.is_empty() {
            partitions = self.member.assignment();
        }
        let admin = self.client.admin();
        let isolation = self.client.config().consumer.isolation;
        let logs = Watermarks::fetch(&admin, &Vec::from_iter(partitions), isolation)
            .await?
            .require_all()?;
        let offsets = offsets::resolve(&admin, end, &logs).await?;
        self.member.seek(&offsets.into_iter().collect())
    }

    async fn show_subscription(&mut self) -> Response {
        let topics = if let Some(Subscription::Named(names)) = &self.subscription {
            BTreeSet::from_iter(names.iter().map(ToString::to_string))
        } else if self.subscription.is_some() {
            self.await_join().await;
            self.member.assignment().iter().map(|tp| tp.topic.to_string()).collect()
        } else {
            BTreeSet::new()
        };
        media::json(media::V2, &json!({ "topics": topics }))
    }

    async fn show_assignment(&mut self) -> Response {
        self.await_join().await;
        let partitions = Vec::from_iter(self.member.assignment().iter().map(partition_json));
        media::json(media::V2, &json!({ "partitions": partitions }))
    }

    async fn show_committed(&mut self, partitions: &[TopicPartition]) -> Result<Response> {
        let admin = self.client.admin();
        let mut offsets = Vec::new();
        for (tp, committed) in admin.group_offsets(&self.group, Some(partitions)).await? {
            let mut row = partition_json(&tp);
            row["offset"] = committed.offset.get().into();
            row["metadata"] = committed.metadata.into();
            offsets.push(row);
        }
        Ok(media::json(media::V2, &json!({ "offsets": offsets })))
    }

    async fn await_join(&mut self) {
        let deadline = self.join_deadline;
        self.poll_while(deadline, Member::is_joining).await;
    }

    /// Handles events until the condition ends or the deadline passes.
    async fn poll_while(&mut self, deadline: Instant, condition: impl Fn(&Member) -> bool) {
        while condition(&self.member) {
            let Ok(step) = timeout_at(deadline, self.member.next()).await else { return };
            self.member.handle(step).await;
        }
    }

    /// The records stay buffered unless the client still waits for them.
    async fn read(&mut self, params: &ReadParams, mut reply: Reply) {
        match self.next_page(params, &mut reply).await {
            Ok(mut page) => {
                let body = std::mem::take(&mut page.body);
                let sent = reply.send(Ok(media::bytes(self.settings.format.media_type(), body)));
                if sent.is_ok() {
                    self.member.on_returned(page);
                }
            }
            Err(error) => {
                let _ = reply.send(Err(error));
            }
        }
    }

    async fn next_page(&mut self, params: &ReadParams, reply: &mut Reply) -> Result<Page> {
        let format = self.settings.format;
        if !params.formats.is_empty() && !params.formats.contains(&format) {
            return Err(FORMAT_MISMATCH.with(format!(
                "the instance has the format {}: accept {}",
                format.name(),
                format.media_type()
            )));
        }
        if self.subscription.is_none() && self.member.assignment().is_empty() {
            return Err(
                ILLEGAL_STATE.with("the instance has no subscription and no assigned partitions")
            );
        }
        // The next request tries again after any failure but a denial.
        if let Err(error) = self.member.confirm().await
            && error.code == Code::DENIED
        {
            return Err(error);
        }
        self.await_join().await;

        let deadline = Instant::now() + params.timeout_or(self.settings.read_timeout);
        let bytes_min = self.settings.read_bytes_min.min(BUFFER_BYTES_MAX);
        loop {
            while self.member.buffered_bytes() < bytes_min && self.member.error().is_none() {
                tokio::select! {
                    biased;
                    () = reply.closed() => return Err(Code::REQUEST_TIMEOUT.with("the client has disconnected")),
                    step = self.member.next() => self.member.handle(step).await,
                    () = sleep_until(deadline) => break,
                }
            }
            let is_short = |member: &Member| {
                member.expects_more() && member.buffered_bytes() < params.bytes_max
            };
            self.poll_while(deadline.min(Instant::now() + LINGER), is_short).await;

            let encoder = Arc::clone(&self.encoder);
            let fetches = self.member.buffer().clone();
            let bytes_max = params.bytes_max;
            let page =
                tokio::task::spawn_blocking(move || lock(&encoder).page(fetches, bytes_max)).await;
            let page = page.map_err(|error| Code::INTERNAL.with(error))?;
            if !page.returned.is_empty() {
                return Ok(page);
            }
            if let Some(error) = page.error.as_ref().or(self.member.error()) {
                return Err(error.clone());
            }
            if Instant::now() >= deadline {
                return Ok(page);
            }
            // The buffer had only transaction markers or aborted records.
            self.member.on_returned(page);
        }
    }
}

fn is_same(current: &Subscription, new: &Subscription) -> bool {
    match (current, new) {
        (Subscription::Named(current), Subscription::Named(new)) => current == new,
        (Subscription::Patterns(current), Subscription::Patterns(new)) => {
            current.iter().map(|(text, _)| text).eq(new.iter().map(|(text, _)| text))
        }
        (Subscription::Named(_) | Subscription::Patterns(_), _) => false,
    }
}

fn partition_json(tp: &TopicPartition) -> Value {
    json!({ "topic": tp.topic.as_str(), "partition": tp.partition.get() })
}

pub fn no_content((): ()) -> Response {
    StatusCode::NO_CONTENT.into_response()
}

/// Confluent's proxy responds to a commit with an empty list.
fn committed((): ()) -> Response {
    media::json(media::V2, &json!([]))
}
