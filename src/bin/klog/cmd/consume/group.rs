//! Handles assignments and revocations for `consume -g`.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use klog::client::{
    Client, ClientError, CommittedOffset, GroupProtocol, Isolation, OffsetSpec, Position, Topics,
};
use klog::types::TopicPartition;

use super::membership::Membership;
use super::poll::Poller;
use super::sink::{Interrupted, Sink};
use super::stdout::FlushUntil;
use super::timeouts::NOTICE_AFTER;
use crate::error::hints::shell_quote;
use crate::output::Output;

impl Poller<'_, '_> {
    pub fn membership(&mut self) -> &mut Membership {
        self.sink.membership.as_mut().expect("only a member gets the events of a group")
    }

    /// Returns whether the group has assigned `tp` to this member.
    pub fn owns(&self, tp: &TopicPartition) -> bool {
        self.sink.membership.as_ref().is_some_and(|membership| membership.owned.contains(tp))
    }

    pub fn disown(&mut self, tp: &TopicPartition) {
        if let Some(membership) = &mut self.sink.membership {
            membership.owned.remove(tp);
        }
    }

    /// Returns whether the member is waiting for an assignment, after joining or during a
    /// rebalance.
    pub fn is_awaiting_assignment(&self) -> bool {
        !self.plan.has_assignment()
            && self.sink.membership.as_ref().is_some_and(|membership| membership.owned.is_empty())
    }

    /// Returns the error if a run with an end has failed to join the group for
    /// `default.api.timeout.ms`.
    pub fn join_error(&self) -> Option<ClientError> {
        if !self.plan.has_end() {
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
                    Err(error) if error.is_retriable() && started.elapsed() < retry_for => self
                        .sink
                        .out
                        .debug(format!("cannot fetch the committed offsets yet: {error}")),
                    result => return result,
                }
            }
        });
        if let Ok(committed) = tokio::time::timeout(NOTICE_AFTER, &mut request).await {
            return committed;
        }
        self.sink.out.info(
            "waiting for the group's committed offsets: an open transaction may be blocking them \
             (see 'klog txn list')",
        );
        request.await
    }

    /// Starts newly assigned partitions at their committed offsets, or at `-o` if they have none.
    async fn assigned(
        &mut self,
        partitions: &BTreeSet<TopicPartition>,
        retry_for: Duration,
    ) -> anyhow::Result<()> {
        let cluster = self.consumer.client().cluster();
        let (recreated, tps): (Vec<_>, Vec<_>) = partitions
            .iter()
            .cloned()
            .partition(|tp| self.plan.has_end() && self.plan.is_recreated(&cluster, &tp.topic));
        for tp in &recreated {
            self.consumer.pause(tp);
            if !self.plan.is_finished(tp) {
                self.fail(tp, ClientError::TopicRecreated { tp: tp.clone() })?;
            }
        }

        let mut resume_notice =
            if tps.is_empty() { None } else { self.membership().resume_notice.take() };
        // Skip the request if possible, because an unavailable coordinator would delay the records.
        let committed = if tps.is_empty() {
            BTreeMap::new()
        } else {
            self.fetch_committed(&tps, retry_for).await?
        };
        self.find_out_of_range(&committed).await?;
        let restarted: Vec<_> = tps
            .iter()
            .filter(|tp| !committed.contains_key(tp) && self.plan.is_recreated(&cluster, &tp.topic))
            .collect();
        self.report_recreated(restarted.into_iter());
        for tp in &tps {
            if let Some(id) = self.consumer.topic_id(tp) {
                self.plan.record_topic_id(&tp.topic, id);
            }
            let position = match committed.get(tp) {
                Some(committed) => {
                    if let Some(group) = resume_notice.take() {
                        let hint = format!(
                            "to reset them, run: klog group reset {} --to WHERE",
                            shell_quote(&group)
                        );
                        self.sink.out.info(format!(
                            "resuming group '{group}' from its committed offsets (-o applies only \
                             to partitions without one); {hint}"
                        ));
                    }
                    self.membership().committer.set_committed(tp, committed.offset);
                    self.sink.printer.resume(tp);
                    Position::resumed(committed.offset, committed.epoch)
                }
                None if self.plan.is_recreated(&cluster, &tp.topic) => Position::Earliest,
                None => self.plan.position(tp),
            };

            // The partition may already be revoked again. It stays open until the next event
            // reports that.
            let sought = self.consumer.seek(tp, position);
            if sought.is_err() {
                self.plan.add(tp.clone());
                continue;
            }

            let is_finished = self.plan.assigned(tp, position);
            if is_finished {
                self.consumer.pause(tp);
            }
        }

        self.membership().owned.extend(tps.iter().cloned());
        // With KIP-848 an assignment can arrive in parts, and a run with an end must wait for all
        // of them.
        if tps.is_empty()
            || !self.plan.has_end()
            || self.consumer.client().config().consumer.group_protocol == GroupProtocol::Classic
        {
            self.plan.mark_assigned();
        }

        self.sink.out.debug(format!(
            "assigned {}",
            tps.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
        ));
        Ok(())
    }

    /// Finds committed offsets past the log end. An offset past the planned end means either that
    /// another member consumed further, or that the log lost records. In the second case, new
    /// records reuse those offsets.
    async fn find_out_of_range(
        &mut self,
        committed: &BTreeMap<TopicPartition, CommittedOffset>,
    ) -> Result<(), ClientError> {
        let past_end = committed
            .iter()
            .filter(|(tp, at)| self.plan.end(tp).is_some_and(|end| end < at.offset));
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
                self.plan.mark_out_of_range(tp, at.offset);
            }
        }
        Ok(())
    }

    pub async fn on_assigned(
        &mut self,
        partitions: &BTreeSet<TopicPartition>,
    ) -> anyhow::Result<()> {
        let retry_for = if self.plan.has_end() {
            Duration::ZERO
        } else {
            self.sink.options.timeout.unwrap_or(Duration::MAX)
        };
        let shutdown = self.sink.shutdown.clone();
        let assigned = self.assigned(partitions, retry_for);
        shutdown.run_until_cancelled(assigned).await.unwrap_or(Ok(()))
    }

    pub fn on_lost(&mut self, partitions: &BTreeSet<TopicPartition>) {
        self.membership().warn_evicted();
        self.drop_partitions(partitions, self.consumer.assignment().is_empty());
    }

    /// Commits what was read from stdout, and then gives up the partitions.
    pub async fn on_revoked(&mut self, partitions: BTreeSet<TopicPartition>) -> anyhow::Result<()> {
        self.sink.flush(self.consumer, FlushUntil::Read)?;
        let records_count = self.sink.records_count();
        let Sink { membership: Some(membership), stdout, shutdown, .. } = &mut *self.sink else {
            return Ok(());
        };
        let positions = membership.positions(self.consumer, stdout)?;
        let commit = membership.committer.commit_and_wait(self.consumer, positions);
        let result = shutdown.run_until_cancelled(commit).await;
        // After a signal, the final commit covers these partitions. They stay assigned,
        // because there is no further poll.
        let Some(retriable_error) = result.transpose()? else { return Ok(()) };
        membership.report_rebalance_commit(retriable_error, records_count);
        self.complete_revocation(partitions);
        Ok(())
    }

    pub fn complete_revocation(&mut self, partitions: BTreeSet<TopicPartition>) {
        let is_classic =
            self.consumer.client().config().consumer.group_protocol == GroupProtocol::Classic;
        let has_lost_all = is_classic || partitions.len() == self.consumer.assignment().len();
        self.drop_partitions(&partitions, has_lost_all);
        if !self.plan.has_end() {
            tokio::spawn(
                warn_deleted_topics(self.consumer.client().clone(), partitions, self.sink.out)
                    .boxed(),
            );
        }
    }

    /// Forgets revoked or lost partitions. With `awaits_assignment`, only the next assignment
    /// decides whether the run is done.
    fn drop_partitions(&mut self, partitions: &BTreeSet<TopicPartition>, awaits_assignment: bool) {
        if awaits_assignment {
            self.plan.await_assignment();
        }
        for tp in partitions {
            self.disown(tp);
            self.forget(tp);
            self.plan.revoked(tp);
        }
    }

    /// Reports partitions that were revoked before their end because their topic was deleted or
    /// recreated. Another member finishes the others.
    pub async fn finish_plan(&mut self) -> anyhow::Result<()> {
        let by_topic = self.plan.unfinished();
        if by_topic.is_empty() {
            return Ok(());
        }
        let topics: Vec<_> = by_topic.keys().cloned().collect();
        let request = self.consumer.client().metadata(Topics::Named(&topics));
        let cluster =
            self.sink.shutdown.run_until_cancelled(request).await.ok_or(Interrupted)??;
        for (topic, tp) in by_topic {
            if !cluster.topics.contains_key(&topic) {
                self.fail(&tp, ClientError::UnknownTopic { topic })?;
            } else if self.plan.is_recreated(&cluster, &topic) {
                self.fail(&tp, ClientError::TopicRecreated { tp: tp.clone() })?;
            }
        }
        Ok(())
    }
}

/// Warns about revoked partitions whose topic was deleted. The group revokes them like any others,
/// so the user would otherwise wait for records without an explanation.
async fn warn_deleted_topics(client: Client, revoked: BTreeSet<TopicPartition>, out: Output) {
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
