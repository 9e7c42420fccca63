//! The partitions of a consumer instance, their buffered records, and what may be committed.
//!
//! The member is polled between requests too, so that it never holds up a rebalance for long. It
//! therefore has records that no request has read, and two rules keep them from being lost:
//!
//! - The *position* of a partition is its first buffered offset. Only a response moves it past a
//!   record, and no commit passes it.
//! - A response may not arrive. An automatic commit leaves out a partition until the client has
//!   confirmed its last records with another request.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use tokio::time::{Instant, sleep_until, timeout};

use super::ILLEGAL_STATE;
use super::page::Page;
use crate::client::{Client, ClientError, CommittedOffset, Consumer, Fetched, Position};
use crate::records::offset_expr::OffsetExpr;
use crate::rest::error::{Code, RestError, Result};
use crate::tools::Silent;
use crate::tools::read::source::{Plan, PlanParams, Source, SourceEvent, Subscription};
use crate::types::{Offset, TopicPartition};

/// Fetching pauses while the buffer has this much.
pub const BUFFER_BYTES_MAX: usize = 1 << 20;
/// How long a rebalance waits for the client to confirm or commit its last records.
const REVOCATION_GRACE: Duration = Duration::from_secs(10);
const AUTO_COMMIT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the committed offsets of new partitions may be unavailable.
const RESUME_TIMEOUT: Duration = Duration::from_secs(300);
const POLL_TIMEOUT: Duration = Duration::from_secs(5);

type Partitions = BTreeSet<TopicPartition>;

pub struct Member {
    source: Source<'static>,
    auto_commit: bool,
    buffer: VecDeque<Fetched>,
    is_paused: bool,
    /// Whether the client has asked for records.
    has_read: bool,
    /// The partitions whose last response the client has not confirmed.
    unconfirmed: Partitions,
    /// Whether the group has taken such a partition away.
    has_lost_unconfirmed: bool,
    /// The highest offset that a response has reached in each partition.
    returned: BTreeMap<TopicPartition, Offset>,
    /// The positions that need no further automatic commit.
    committed: BTreeMap<TopicPartition, Offset>,
    /// The partitions that the group waits for, and when it gets them at the latest.
    revoking: Option<(Partitions, Instant)>,
    failed: BTreeMap<TopicPartition, RestError>,
    /// The error that has ended the membership.
    fatal: Option<RestError>,
}

/// A result of [`Member::next`].
pub enum Step {
    Polled(std::result::Result<Option<SourceEvent>, ClientError>),
    Release,
}

impl Member {
    pub fn new(client: &Client, auto_commit: bool) -> Member {
        Member {
            source: Source::new(Consumer::new(client), &Silent),
            auto_commit,
            buffer: VecDeque::new(),
            is_paused: false,
            has_read: false,
            unconfirmed: Partitions::new(),
            has_lost_unconfirmed: false,
            returned: BTreeMap::new(),
            committed: BTreeMap::new(),
            revoking: None,
            failed: BTreeMap::new(),
            fatal: None,
        }
    }

    pub async fn subscribe(&mut self, subscription: &Subscription) -> Result<()> {
        let params = PlanParams {
            partitions: &[],
            from: OffsetExpr::Stored,
            starts: &BTreeMap::new(),
            to: None,
            in_group: true,
            awaits_ends: false,
            streams: true,
            timeout: Duration::ZERO,
        };
        let plan = Plan::new(self.source.client(), &params, &Silent).await?;
        Ok(self.source.join(plan, subscription).await?)
    }

    /// Replaces the assignment. A partition that stays keeps its position.
    pub async fn assign(&mut self, wanted: &Partitions) -> Result<()> {
        let held = self.source.assignment();
        let added = Vec::from_iter(
            wanted.difference(&held).map(|tp| (tp.clone(), Position::Committed, None)),
        );
        let cluster = self.source.client().cluster();
        self.source.add(&added, &cluster).await?;
        let removed = &held - wanted;
        self.source.remove(&removed);
        self.forget(&removed);
        Ok(())
    }

    pub fn assignment(&self) -> Partitions {
        self.source.open().iter().chain(self.failed.keys()).cloned().collect()
    }

    pub fn is_joining(&self) -> bool {
        self.source.is_awaiting_assignment() && self.fatal.is_none()
    }

    /// Waits for something to pass to [`Self::handle`]. Cancel safe.
    pub async fn next(&mut self) -> Step {
        if self.fatal.is_some() {
            std::future::pending::<()>().await;
        }
        // The next poll would give the partitions away.
        if let Some((partitions, deadline)) = &self.revoking {
            if !partitions.is_disjoint(&self.unconfirmed) {
                sleep_until(*deadline).await;
            }
            return Step::Release;
        }
        Step::Polled(self.source.next(POLL_TIMEOUT).await)
    }

    pub async fn handle(&mut self, step: Step) {
        let handled = match step {
            Step::Polled(Ok(event)) => self.on_event(event).await,
            Step::Polled(Err(error)) => Err(error),
            Step::Release => {
                // After a failure, the next owner repeats some records.
                let _ = self.commit_automatically().await;
                self.finish_revocation();
                Ok(())
            }
        };
        if let Err(error) = handled {
            self.fatal = Some(error.into());
        }
    }

    async fn on_event(
        &mut self,
        mut event: Option<SourceEvent>,
    ) -> std::result::Result<(), ClientError> {
        // The consumer's position is already past the records that follow a gap.
        if let Some(SourceEvent::Gap { error, .. }) = &event {
            tracing::warn!("{error}");
            event = self.source.next(Duration::ZERO).await?;
        }
        match event {
            Some(SourceEvent::Records { fetched, .. }) => self.buffer.push_back(fetched),
            Some(SourceEvent::Assigned(partitions)) => {
                self.forget(&partitions);
                self.source.resume(&partitions, RESUME_TIMEOUT).await?;
            }
            Some(SourceEvent::Revoked(partitions)) => {
                self.revoking = Some((partitions, Instant::now() + REVOCATION_GRACE));
            }
            Some(SourceEvent::Lost(partitions)) => self.release(&partitions),
            Some(SourceEvent::Recreated(partitions)) => {
                self.forget(&partitions);
                self.returned.retain(|tp, _| !partitions.contains(tp));
            }
            Some(SourceEvent::Failed { tp, error, .. }) => {
                self.failed.insert(tp, error.into());
            }
            Some(
                SourceEvent::Gap { .. } | SourceEvent::Truncated { .. } | SourceEvent::Added(_),
            )
            | None => {}
        }
        self.limit_fetching();
        Ok(())
    }

    fn finish_revocation(&mut self) {
        if let Some((partitions, _)) = self.revoking.take() {
            self.release(&partitions);
        }
    }

    fn release(&mut self, partitions: &Partitions) {
        self.has_lost_unconfirmed |= !partitions.is_disjoint(&self.unconfirmed);
        self.source.release(partitions);
        self.forget(partitions);
    }

    /// Drops what is known of partitions whose position is about to change.
    fn forget(&mut self, partitions: &Partitions) {
        self.buffer.retain(|fetched| !partitions.contains(fetched.tp()));
        for tp in partitions {
            self.unconfirmed.remove(tp);
            self.committed.remove(tp);
            self.failed.remove(tp);
        }
        self.limit_fetching();
    }

    fn limit_fetching(&mut self) {
        let is_full = self.buffered_bytes() >= BUFFER_BYTES_MAX;
        // A partition that was added or moved during a pause is not paused yet.
        if is_full || self.is_paused {
            for tp in self.source.assignment() {
                self.source.set_paused(&tp, is_full);
            }
        }
        self.is_paused = is_full;
    }

    pub fn buffered_bytes(&self) -> usize {
        self.buffer.iter().map(Fetched::bytes_len).sum()
    }

    pub fn buffer(&self) -> &VecDeque<Fetched> {
        &self.buffer
    }

    /// Returns whether records that exist already may be on their way to the buffer.
    pub fn expects_more(&self) -> bool {
        !self.is_paused && self.source.open().iter().any(|tp| self.source.may_have_more(tp))
    }

    /// Returns why the member or one of its partitions gets no more records.
    pub fn error(&self) -> Option<&RestError> {
        self.fatal.as_ref().or(self.failed.values().next())
    }

    /// Notes that the client has sent a request after its last read, and so has those records.
    pub async fn confirm(&mut self) -> Result<()> {
        self.unconfirmed.clear();
        self.has_lost_unconfirmed = false;
        let committed = self.commit_automatically().await;
        // Otherwise each response from the buffer would make the group wait for another request.
        self.finish_revocation();
        committed
    }

    /// Removes the records of a response from the buffer, which the page was made from.
    pub fn on_returned(&mut self, page: Page) {
        self.has_read = true;
        self.buffer = page.rest;
        for (tp, offset) in page.returned {
            let highest = self.returned.entry(tp.clone()).or_default();
            *highest = offset.max(*highest);
            self.unconfirmed.insert(tp);
        }
        self.limit_fetching();
    }

    /// Moves all of these partitions, or none if one is not assigned.
    pub fn seek(&mut self, offsets: &BTreeMap<TopicPartition, Offset>) -> Result<()> {
        let held = self.assignment();
        if let Some(tp) = offsets.keys().find(|tp| !held.contains(*tp)) {
            return Err(ILLEGAL_STATE
                .with(format!("cannot seek {tp}: it is not assigned to this instance")));
        }
        for (tp, offset) in offsets {
            self.source.seek(tp, *offset)?;
            self.forget(&Partitions::from([tp.clone()]));
        }
        Ok(())
    }

    fn positions(&self) -> BTreeMap<TopicPartition, Offset> {
        let fetched = |tp: &TopicPartition| Some((tp.clone(), self.source.fetch_position(tp)?));
        let mut positions: BTreeMap<_, _> = self.source.open().iter().filter_map(fetched).collect();
        for fetched in self.buffer.iter().rev() {
            positions.insert(fetched.tp().clone(), fetched.from_offset());
        }
        positions
    }

    /// Commits all records that were returned.
    pub async fn commit_positions(&mut self) -> Result<()> {
        let positions = self.positions();
        self.send_positions(positions).await?;
        self.unconfirmed.clear();
        if std::mem::take(&mut self.has_lost_unconfirmed) {
            return Err(ILLEGAL_STATE.with(
                "the group was rebalanced after the last read, so some of its records are not committed and will be delivered again",
            ));
        }
        Ok(())
    }

    /// Commits the client's own offsets. An instance that has never read may set any.
    pub async fn commit(&mut self, offsets: Vec<(TopicPartition, CommittedOffset)>) -> Result<()> {
        let positions = self.positions();
        for (tp, CommittedOffset { offset, .. }) in &offsets {
            let reached = positions.get(tp).max(self.returned.get(tp)).copied().unwrap_or_default();
            if self.has_read && *offset > reached {
                return Err(ILLEGAL_STATE.with(format!(
                    "cannot commit {tp}: the group would skip offset {reached}, which this instance has not returned; name the last record that you have processed, or seek first"
                )));
            }
        }
        for (tp, result) in self.source.commit_with_metadata(&offsets).await? {
            result?;
            self.unconfirmed.remove(&tp);
            self.committed.remove(&tp);
        }
        // The first read starts at the committed offsets, although fetching has begun.
        if !self.has_read {
            let held = self.assignment();
            let starts = offsets.into_iter().filter(|(tp, _)| held.contains(tp));
            self.seek(&starts.map(|(tp, committed)| (tp, committed.offset)).collect())?;
        }
        Ok(())
    }

    async fn commit_automatically(&mut self) -> Result<()> {
        if !self.auto_commit || !self.has_read {
            return Ok(());
        }
        let mut positions = self.positions();
        positions.retain(|tp, offset| {
            !self.unconfirmed.contains(tp) && self.committed.get(tp) != Some(&*offset)
        });
        let sent = timeout(AUTO_COMMIT_TIMEOUT, self.send_positions(positions)).await;
        sent.map_err(|_| Code::KAFKA_RETRIABLE.with("the commit timed out"))?
    }

    async fn send_positions(&mut self, positions: BTreeMap<TopicPartition, Offset>) -> Result<()> {
        if positions.is_empty() {
            return Ok(());
        }
        let commit = self.source.commit(&positions, &|_| String::new());
        for (_, result) in commit.await? {
            result?;
        }
        self.committed.extend(positions);
        Ok(())
    }

    /// Commits what is confirmed, and leaves the group. The error is that of the commit.
    pub async fn close(mut self) -> Result<()> {
        let committed = self.commit_automatically().await;
        // After a failure, the group removes the member when its session ends.
        let _ = self.source.leave().await;
        committed
    }
}
