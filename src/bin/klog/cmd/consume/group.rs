//! Handles assignments, revocations and commits for `consume -g`.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::time::{Duration, Instant};

use klog::client::{
    Client, ClientError, CommittedOffset, GroupProtocol, Isolation, OffsetSpec, Position, Topics,
};
use klog::types::{TopicName, TopicPartition};
use regex::Regex;

use super::options::Options;
use super::plan::Plan;
use super::processed::{Processed, RunEnd, wait_for_reader};
use super::reader::Reader;
use super::replay::{READER_FAILED, list_offsets, not_moved_back};
use super::timeouts::{NOTICE_AFTER, POLL_TIMEOUT};
use crate::error::hints::shell_quote;
use crate::error::{self, Failure};
use crate::output::Output;

/// How long the final commit is retried.
const LAST_COMMIT_MAX: Duration = Duration::from_secs(5);

impl Reader<'_> {
    pub(super) async fn subscribe(
        &mut self,
        options: &Options,
        topics: &[TopicName],
    ) -> anyhow::Result<()> {
        if !options.regex {
            return Ok(self.consumer.subscribe(topics).await?);
        }
        let alternatives: Vec<String> =
            options.topics.iter().map(|text| format!("(?:{text})")).collect();
        Ok(self.consumer.subscribe_pattern(Regex::new(&alternatives.join("|"))?).await?)
    }

    /// Returns whether the member is waiting for an assignment, after joining or during a
    /// rebalance.
    pub(super) fn is_awaiting_assignment(&self, plan: &Plan) -> bool {
        self.in_group && !plan.has_assignment() && self.owned.is_empty()
    }

    /// Returns the error if a run with an end has failed to join the group for
    /// `default.api.timeout.ms`.
    pub(super) fn join_error(&self, plan: &Plan) -> Option<ClientError> {
        if !plan.has_end() {
            return None;
        }
        let (duration, error) = self.consumer.coordinator_error()?;
        (duration >= self.consumer.client().config().api_timeout).then_some(error)
    }

    /// Fetches the committed offsets. Retriable errors are retried for `retry_for`.
    async fn fetch_committed(
        &self,
        tps: &[TopicPartition],
        retry_for: Duration,
    ) -> Result<BTreeMap<TopicPartition, CommittedOffset>, ClientError> {
        let started = Instant::now();
        let mut request = pin!(async {
            loop {
                match self.consumer.committed(tps).await {
                    Err(error) if error.is_retriable() && started.elapsed() < retry_for => {
                        self.out.debug(format!("cannot fetch the committed offsets yet: {error}"))
                    }
                    result => return result,
                }
            }
        });
        if let Ok(committed) = tokio::time::timeout(NOTICE_AFTER, &mut request).await {
            return committed;
        }
        self.out.info(
            "waiting for the group's committed offsets: an open transaction may be blocking them \
             (see 'klog txn list')",
        );
        request.await
    }

    /// Starts newly assigned partitions at their committed offsets, or at `-o` if they have none.
    pub(super) async fn assigned(
        &mut self,
        partitions: &BTreeSet<TopicPartition>,
        plan: &mut Plan,
        retry_for: Duration,
    ) -> anyhow::Result<()> {
        let cluster = self.consumer.client().cluster();
        let (recreated, tps): (Vec<_>, Vec<_>) = partitions
            .iter()
            .cloned()
            .partition(|tp| plan.has_end() && plan.is_recreated(&cluster, &tp.topic));
        for tp in &recreated {
            self.consumer.pause(tp);
            if !plan.is_finished(tp) {
                self.fail(tp, ClientError::TopicRecreated { tp: tp.clone() }, plan)?;
            }
        }

        let mut resume_notice = if tps.is_empty() { None } else { self.resume_notice.take() };
        // Skip the request if possible, because an unavailable coordinator would delay the records.
        let committed = if tps.is_empty() {
            BTreeMap::new()
        } else {
            self.fetch_committed(&tps, retry_for).await?
        };
        self.find_out_of_range(&committed, plan).await?;
        self.report_recreated(
            tps.iter()
                .filter(|tp| !committed.contains_key(tp) && plan.is_recreated(&cluster, &tp.topic)),
        );
        for tp in &tps {
            if let Some(id) = self.consumer.topic_id(tp) {
                plan.record_topic_id(&tp.topic, id);
            }
            let position = match committed.get(tp) {
                Some(committed) => {
                    if let Some(group) = resume_notice.take() {
                        let hint = format!(
                            "to reset them, run: klog group reset {} --to WHERE",
                            shell_quote(&group)
                        );
                        self.out.info(format!(
                            "resuming group '{group}' from its committed offsets (-o applies only \
                             to partitions without one); {hint}"
                        ));
                    }
                    self.committer.set_committed(tp, committed.offset);
                    self.printer.resume(tp);
                    Position::resumed(committed.offset, committed.epoch)
                }
                None if plan.is_recreated(&cluster, &tp.topic) => Position::Earliest,
                None => plan.position(tp),
            };

            // The partition may already be revoked again. It stays open until the next event
            // reports that.
            let sought = self.consumer.seek(tp, position);
            if sought.is_err() {
                plan.add(tp.clone());
                continue;
            }

            let is_finished = plan.assigned(tp, position);
            if is_finished {
                self.consumer.pause(tp);
            }
        }

        self.owned.extend(tps.iter().cloned());
        // With KIP-848 an assignment can arrive in parts, and a run with an end must wait for all
        // of them.
        if tps.is_empty()
            || !plan.has_end()
            || self.consumer.client().config().consumer.group_protocol == GroupProtocol::Classic
        {
            plan.mark_assigned();
        }

        self.out.debug(format!(
            "assigned {}",
            tps.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
        ));
        Ok(())
    }

    /// Finds committed offsets past the log end. An offset past the planned end means either that
    /// another member consumed further, or that the log lost records. In the second case, new
    /// records reuse those offsets.
    async fn find_out_of_range(
        &self,
        committed: &BTreeMap<TopicPartition, CommittedOffset>,
        plan: &mut Plan,
    ) -> Result<(), ClientError> {
        let past_end =
            committed.iter().filter(|(tp, at)| plan.end(tp).is_some_and(|end| end < at.offset));
        let request: Vec<_> = past_end.map(|(tp, _)| (tp.clone(), OffsetSpec::Latest)).collect();
        if request.is_empty() {
            return Ok(());
        }
        let admin = self.consumer.client().admin();
        let ends = admin.list_offsets(&request, Isolation::ReadUncommitted).await?;
        for (tp, listed) in ends {
            if let Some((end, at)) = listed?.offset.zip(committed.get(&tp))
                && end < at.offset
            {
                plan.mark_out_of_range(tp, at.offset);
            }
        }
        Ok(())
    }

    /// Forgets revoked or lost partitions. With `awaits_assignment`, only the next assignment
    /// decides whether the run is done.
    pub(super) fn drop_partitions(
        &mut self,
        partitions: &BTreeSet<TopicPartition>,
        plan: &mut Plan,
        awaits_assignment: bool,
    ) {
        if awaits_assignment {
            plan.await_assignment();
        }
        for tp in partitions {
            self.owned.remove(tp);
            self.forget(tp, plan);
            plan.revoked(tp);
        }
    }

    /// Reports partitions that were revoked before their end because their topic was deleted or
    /// recreated. Another member finishes the others.
    pub(super) async fn check_unfinished(&mut self, plan: &mut Plan) -> Result<(), ClientError> {
        let by_topic = plan.unfinished();
        if by_topic.is_empty() {
            return Ok(());
        }
        let topics: Vec<_> = by_topic.keys().cloned().collect();
        let cluster = self.consumer.client().metadata(Topics::Named(&topics)).await?;
        for (topic, tp) in by_topic {
            if !cluster.topics.contains_key(&topic) {
                self.fail(&tp, ClientError::UnknownTopic { topic }, plan)?;
            } else if plan.is_recreated(&cluster, &topic) {
                self.fail(&tp, ClientError::TopicRecreated { tp: tp.clone() }, plan)?;
            }
        }
        Ok(())
    }

    /// Waits for the reader of stdout, and commits what it has processed. Fails if the reader has.
    pub(super) async fn commit_processed(&mut self, end: RunEnd) -> anyhow::Result<()> {
        if !self.committer.is_enabled() {
            return Ok(());
        }
        // Check this before taking the positions. A record that is read in between then causes a
        // needless warning instead of a missing one.
        if self.stdout.has_unread() {
            self.out
                .warn("records not yet read from stdout are not committed and will be redelivered");
        }
        let keep_alive = || self.consumer.keep_alive();
        let processed = wait_for_reader(&mut self.stdout, end, &self.shutdown, &keep_alive).await;
        let (reason, undone) = match &processed {
            Processed::AllRead => return self.commit_final().await,
            Processed::BeforeLastRead => (
                "the reader of stdout exited early, and may have dropped records that it had read",
                self.stdout.undo_last_read(),
            ),
            Processed::Nothing(reason) => (reason.as_str(), self.stdout.undo_all()),
        };

        let committed = self.commit_final().await;
        let positions = self.stdout.positions();
        let (moved, stuck): (BTreeMap<_, _>, BTreeMap<_, _>) =
            undone.into_iter().partition(|(tp, _)| {
                positions.get(tp).is_some_and(|offset| self.committer.is_committed(tp, *offset))
            });
        let mut message = reason.to_owned();
        if !moved.is_empty() {
            message += &format!("; the next run starts at {}", list_offsets(&moved));
        }
        if !stuck.is_empty() {
            self.out.warn(message);
            let cause = match committed {
                Ok(()) => "this member no longer has those partitions".to_owned(),
                Err(error) => format!("{error:#}"),
            };
            return Err(not_moved_back(&stuck, &cause).into());
        }
        if processed == Processed::BeforeLastRead {
            self.out.warn(message);
            return committed;
        }
        let hint = "to commit each record once it is processed, use --exec COMMAND";
        Err(Failure::failed(READER_FAILED, message).hint(hint).into())
    }

    /// Commits the final offsets, and retries retriable errors for a short time.
    async fn commit_final(&mut self) -> anyhow::Result<()> {
        let deadline = Instant::now() + LAST_COMMIT_MAX;
        let positions = self.positions()?;
        if !self.committer.has_uncommitted(&positions) {
            // This only repeats confirmed offsets, so an unavailable coordinator is no failure.
            let commit = self.committer.commit_and_wait(&self.consumer, positions);
            if let Ok(Err(error)) = tokio::time::timeout(LAST_COMMIT_MAX, commit).await {
                self.out.debug(format!("cannot repeat the last offset commit: {error}"));
            }
            if self.committer.take_evicted() {
                self.warn_evicted();
            }
            return Ok(());
        }
        while let Some(error) =
            self.committer.commit_and_wait(&self.consumer, positions.clone()).await?
        {
            if Instant::now() > deadline {
                let failure = error::from_client(
                    &error,
                    format!(
                        "the final offset commit was not confirmed, so records may be \
                         redelivered: {error}"
                    ),
                );
                return Err(Failure { code: "not_committed", ..failure }.into());
            }
            tokio::time::sleep(POLL_TIMEOUT).await;
        }

        if self.records_count() > 0 && self.committer.has_uncommitted(&positions) {
            let message = "the final offset commit was rejected (no longer a group member, or the \
                           topic was deleted); records may be redelivered";
            let runs_commands = self.finished_count.is_some();
            if runs_commands {
                return Err(Failure::failed("not_committed", message).into());
            }
            self.out.warn(message);
        } else if self.committer.take_evicted() {
            self.warn_evicted();
        }
        Ok(())
    }

    pub(super) fn warn_evicted(&mut self) {
        self.committer.take_evicted();
        let message = if self.finished_count.is_some() {
            "removed from the group (no heartbeat for session.timeout.ms): records processed since \
             the last commit may be redelivered"
        } else {
            "removed from the group (no heartbeat for session.timeout.ms, or stdout blocked for \
             max.poll.interval.ms): records printed since the last commit may be redelivered"
        };
        self.out.warn(message);
    }
}

/// Warns about revoked partitions whose topic was deleted. The group revokes them like any others,
/// so the user would otherwise wait for records without an explanation.
pub(super) async fn warn_deleted_topics(
    client: Client,
    revoked: BTreeSet<TopicPartition>,
    out: Output,
) {
    let topics = Vec::from_iter(BTreeSet::from_iter(revoked.into_iter().map(|tp| tp.topic)));
    let Ok(cluster) = client.metadata(Topics::Named(&topics)).await else { return };
    for topic in &topics {
        // A topic is also missing from the metadata if the principal lost access to it.
        if cluster.topics.contains_key(topic) {
            continue;
        }
        let refreshed = client.refresh_topic(topic, false).await;
        if matches!(refreshed, Err(ClientError::UnknownTopic { .. })) {
            out.warn(format!(
                "topic '{topic}' was deleted; reading will resume if it is recreated"
            ));
        }
    }
}
