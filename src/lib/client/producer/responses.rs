//! Decides for each batch of a Produce request whether it succeeded, is retried, is split, fails or
//! needs a new producer id.

use std::collections::{BTreeMap, BTreeSet};

use super::RecordMetadata;
use super::batch::{Batch, Identity};
use super::send_state::PartitionSendState;
use super::sender::{AfterFailure, IdentityState, Renewal, Sender};
use crate::client::error::is_retriable;
use crate::client::{ClientError, lock};
use crate::protocol::api::k00_produce::{ProduceResponse, ResponsePartitionResponse};
use crate::protocol::error::ErrorCode;
use crate::types::{Offset, TopicPartition, WallMs, join_host_port};

impl Sender {
    pub(super) fn on_response(
        &mut self,
        result: Result<Option<ProduceResponse>, ClientError>,
        batches: Vec<(TopicPartition, Batch)>,
    ) {
        let response = match result {
            Ok(response) => response,
            Err(failure) => {
                self.on_request_failed(&failure, batches);
                return;
            }
        };

        let mut partitions = BTreeMap::new();
        let mut endpoints = Vec::new();
        let has_response = response.is_some();
        if let Some(response) = response {
            endpoints = response
                .node_endpoints
                .iter()
                .map(|node| (node.node_id, join_host_port(&node.host, node.port)))
                .collect();
            for topic in response.responses {
                for partition in topic.partition_responses {
                    partitions.insert((topic.name.clone(), partition.index), partition);
                }
            }
        }

        for (tp, batch) in batches {
            let partition = partitions.remove(&(tp.topic.as_str().to_owned(), tp.partition.get()));
            self.send_state(&tp).on_returned(batch.sequence);
            match partition {
                Some(partition) => self.on_partition_response(&tp, batch, partition, &endpoints),
                None if has_response => {
                    let message = Some("missing from the broker's response".to_owned());
                    self.retry(
                        &tp,
                        batch,
                        ClientError::broker(tp.to_string(), ErrorCode::UnknownServerError, message),
                        true,
                    );
                }
                None => self.complete(
                    &tp,
                    batch,
                    RecordMetadata { base_offset: None, append_time: None },
                ),
            }
            if self.send_state(&tp).is_acknowledged_past_gap() {
                self.renew(Renewal::NewId);
            }
        }
    }

    /// Handles a request without a response, whose batches may have been appended.
    fn on_request_failed(&mut self, failure: &ClientError, batches: Vec<(TopicPartition, Batch)>) {
        self.request_refresh();
        for (tp, batch) in batches {
            self.send_state(&tp).on_returned(batch.sequence);
            if failure.is_retriable() || matches!(failure, ClientError::Closed(_)) {
                self.retry(&tp, batch, failure.duplicate(), true);
            } else if matches!(failure, ClientError::Unsupported { .. }) {
                // An unsupported request was never sent.
                self.fail(&tp, batch, failure.duplicate());
            } else {
                self.fail_in_doubt(&tp, batch, failure.duplicate());
            }
        }
    }

    fn on_partition_response(
        &mut self,
        tp: &TopicPartition,
        mut batch: Batch,
        partition: ResponsePartitionResponse,
        endpoints: &[(i32, String)],
    ) {
        let was_in_doubt = std::mem::take(&mut batch.in_doubt);
        let code = ErrorCode::from(partition.error_code);
        let failure = || ClientError::broker(tp.to_string(), code, partition.error_message.clone());
        match code {
            ErrorCode::None => {
                let append_time =
                    Some(partition.log_append_time_ms).filter(|ms| *ms >= 0).map(WallMs);
                // An offset so large that the batch's records would overflow it is invalid.
                let base_offset = Offset::new(partition.base_offset)
                    .filter(|base| base.get() < i64::MAX - i64::from(i32::MAX));
                self.complete(tp, batch, RecordMetadata { base_offset, append_time });
            }
            // An earlier attempt was appended, but the broker no longer knows its offset.
            ErrorCode::DuplicateSequenceNumber => {
                self.complete(tp, batch, RecordMetadata { base_offset: None, append_time: None })
            }
            ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge
                if batch.records_count > 1 && batch.is_readable() =>
            {
                // Without a lower limit, every later batch would also be sent once per split.
                if let Some(topic) = lock(&self.accumulator.topics).get(&tp.topic) {
                    topic.limit_batches(batch.uncompressed_len / 2);
                }
                self.split_in_half(tp, batch, was_in_doubt);
            }
            ErrorCode::InvalidRecord | ErrorCode::InvalidTimestamp
                if rejects_some_records(&batch, &partition) && batch.is_readable() =>
            {
                match self.after_failure {
                    AfterFailure::Continue if !was_in_doubt => {
                        self.fail_rejected(tp, batch, &partition)
                    }
                    // Splitting continues until the first rejected record is alone and all records
                    // before it are acknowledged. The halves keep their sequences.
                    AfterFailure::Continue | AfterFailure::Stop => {
                        self.split_in_half(tp, batch, was_in_doubt)
                    }
                }
            }
            // The original may have been appended before the topic's config changed. The rejection
            // of an earlier part then proves no gap.
            ErrorCode::OutOfOrderSequenceNumber if batch.is_part_of_in_doubt => {
                self.fail_in_doubt(tp, batch, failure())
            }
            ErrorCode::OutOfOrderSequenceNumber
                if self.send_state(tp).is_behind_a_failure(batch.sequence) =>
            {
                // An earlier batch caused this error. That batch's response may arrive later,
                // possibly from another leader.
                self.send_state(tp).requeue(batch);
            }
            ErrorCode::OutOfOrderSequenceNumber
            | ErrorCode::UnknownProducerId
            | ErrorCode::InvalidProducerEpoch
                if self.identity != IdentityState::None && !self.keeps_identity =>
            {
                // The broker has lost the producer state, or considers the epoch outdated.
                self.renew(Renewal::NewId);
                self.retry(tp, batch, failure(), false);
            }
            code if is_retriable(code) => {
                let leader = &partition.current_leader;
                let is_updated =
                    self.client.update_leader(tp, leader.leader_id, leader.leader_epoch, endpoints);
                if !is_updated {
                    self.request_refresh();
                }
                // This failure does not settle an earlier attempt whose response was lost.
                self.retry(tp, batch, failure(), was_in_doubt || !precedes_append(code));
            }
            // This error can follow the append. The broker would then drop the next batch with
            // these sequences as a duplicate.
            ErrorCode::UnknownServerError => self.fail_in_doubt(tp, batch, failure()),
            // Failing it now would stop the partition and fail the earlier batches. It is rejected
            // again once they have completed.
            _ if self.after_failure == AfterFailure::Stop
                && !was_in_doubt
                && self.send_state(tp).has_pending_before(batch.sequence) =>
            {
                self.send_state(tp).requeue(batch);
            }
            _ => self.fail(tp, Batch { in_doubt: was_in_doubt, ..batch }, failure()),
        }
    }

    fn complete(&mut self, tp: &TopicPartition, batch: Batch, stored: RecordMetadata) {
        let identity = self.current_identity();
        let send_state = self.send_state(tp);
        send_state.on_acknowledged(identity, batch.next_sequence());
        if batch.is_part_of_in_doubt {
            send_state.clear_doubts();
        }
        if let Some(transactions) = &self.transactions {
            transactions.on_acknowledged(tp);
        }
        *lock(&self.accumulator.retry_status.last_error) = None;
        batch.finish(tp, Ok(stored), &self.accumulator, &mut *self.on_delivery);
    }

    /// Queues a batch for another attempt, or fails it if `retries` is exhausted.
    fn retry(
        &mut self,
        tp: &TopicPartition,
        mut batch: Batch,
        failure: ClientError,
        in_doubt: bool,
    ) {
        batch.attempts += 1;
        batch.may_be_stored |= in_doubt;
        batch.in_doubt = in_doubt && self.identity != IdentityState::None;
        if batch.attempts > self.accumulator.config.retries {
            self.fail(tp, batch, failure);
            return;
        }
        *lock(&self.accumulator.retry_status.last_error) = Some(failure.duplicate());
        batch.failure = Some(failure.duplicate());
        self.back_off(tp, batch.attempts);
        let send_state = self.send_state(tp);
        send_state.last_error = Some(failure);
        send_state.requeue(batch);
    }

    /// Fails a batch that may have been appended.
    fn fail_in_doubt(&mut self, tp: &TopicPartition, mut batch: Batch, failure: ClientError) {
        batch.in_doubt = self.identity != IdentityState::None;
        batch.may_be_stored = true;
        self.fail(tp, batch, failure);
    }

    fn fail(&mut self, tp: &TopicPartition, batch: Batch, failure: ClientError) {
        self.on_failure(tp, &failure);
        if batch.in_doubt {
            self.renew(Renewal::NextEpoch);
        } else {
            self.send_state(tp).record_gap(batch.sequence);
        }
        batch.finish(tp, Err(failure), &self.accumulator, &mut *self.on_delivery);
    }

    /// Splits a rejected batch, because the broker may accept its halves.
    fn split_in_half(&mut self, tp: &TopicPartition, batch: Batch, in_doubt: bool) {
        let half = batch.records_count / 2;
        let parts = batch.split(&self.accumulator, self.current_identity(), |nth| nth >= half);
        let send_state = self.send_state(tp);
        for part in parts {
            send_state.requeue(Batch { in_doubt, is_part_of_in_doubt: in_doubt, ..part });
        }
    }

    /// Fails the records that the broker named, with its message, and resends the others.
    fn fail_rejected(
        &mut self,
        tp: &TopicPartition,
        batch: Batch,
        partition: &ResponsePartitionResponse,
    ) {
        let rejected: BTreeMap<i32, Option<String>> = partition
            .record_errors
            .iter()
            .map(|error| (error.batch_index, error.batch_index_error_message.clone()))
            .collect();
        let message =
            rejected.values().flatten().next().cloned().or_else(|| partition.error_message.clone());

        let from = batch.sequence;
        let mut parts = batch
            .split(&self.accumulator, self.current_identity(), |nth| !rejected.contains_key(&nth));
        let Some(kept) = parts.pop() else { return };
        let Some(invalid) = parts.pop() else { return };
        let send_state = self.send_state(tp);
        send_state.record_gap(from);
        send_state.requeue(kept);

        let failure =
            ClientError::broker(tp.to_string(), ErrorCode::from(partition.error_code), message);
        self.on_failure(tp, &failure);
        invalid.finish(tp, Err(failure), &self.accumulator, &mut *self.on_delivery);
    }

    fn send_state(&mut self, tp: &TopicPartition) -> &mut PartitionSendState {
        self.partitions
            .get_mut(tp)
            .expect("a partition's state is created before its first batch and never removed")
    }

    fn current_identity(&self) -> Option<Identity> {
        match &self.identity {
            IdentityState::Valid(identity) | IdentityState::Stale(identity, _) => Some(*identity),
            IdentityState::None | IdentityState::Needed | IdentityState::Requested => None,
        }
    }
}

/// Returns whether a retriable error proves that the batch was not appended. Any other can also end
/// the wait for replicas: Kafka's `DelayedProduce` returns NOT_LEADER_OR_FOLLOWER for an appended
/// batch that the next leader may have.
fn precedes_append(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::CorruptMessage
            | ErrorCode::NotEnoughReplicas
            | ErrorCode::UnknownTopicId
            | ErrorCode::ConcurrentTransactions
    )
}

/// Returns whether the broker rejected some of the batch's records, but not all.
fn rejects_some_records(batch: &Batch, partition: &ResponsePartitionResponse) -> bool {
    let named = partition
        .record_errors
        .iter()
        .map(|error| error.batch_index)
        .filter(|nth| (0..batch.records_count).contains(nth));
    let rejected = named.collect::<BTreeSet<i32>>().len();
    0 < rejected && rejected < batch.records_count as usize
}
