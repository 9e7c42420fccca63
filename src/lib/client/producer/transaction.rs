//! Tracks a producer's transaction and talks to its coordinator (KIP-98, KIP-360, KIP-447,
//! KIP-890).
//!
//! A transaction becomes abort-only when a record, an offset or the commit is rejected. Nothing
//! more is sent for it then. Once the producer is fenced, it cannot start another.
//!
//! With `transaction.version` 2, the cluster adds partitions implicitly and bumps the epoch at the
//! end of each transaction. With older versions, the producer adds each partition first, and
//! requests a new epoch after an abort.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard};

use tokio::sync::Notify;

use super::batch::Identity;
use crate::client::admin::by_topic;
use crate::client::error::is_retriable;
use crate::client::request::Outcome;
use crate::client::{
    Client, ClientError, CommittedOffset, ConnectionClass, CoordinatorKey, GroupMetadata,
    Recipient, lock,
};
use crate::host;
use crate::protocol::api::k22_init_producer_id::InitProducerIdRequest;
use crate::protocol::api::k24_add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, RequestTopic as AddedTopic,
};
use crate::protocol::api::k25_add_offsets_to_txn::AddOffsetsToTxnRequest;
use crate::protocol::api::k26_end_txn::{EndTxnRequest, EndTxnResponse};
use crate::protocol::api::k28_txn_offset_commit::{
    RequestPartition as CommitPartition, RequestTopic as CommitTopic, TxnOffsetCommitRequest,
    TxnOffsetCommitResponse,
};
use crate::protocol::api::{ApiKey, Request};
use crate::protocol::error::ErrorCode;
use crate::types::{LeaderEpoch, TopicId, TopicName, TopicPartition};

#[derive(Debug)]
pub(super) struct Transactions {
    client: Client,
    id: String,
    state: Mutex<State>,
    /// Signals that the transaction became abort-only or ended, or that a request to add to it has
    /// finished.
    changed: Notify,
}

#[derive(Debug, Default)]
struct State {
    identity: Identity,
    /// Whether the cluster adds partitions and groups implicitly (`transaction.version` 2).
    is_implicit: bool,
    open: bool,
    /// Whether the coordinator may know the transaction and has not confirmed its end.
    is_registered: bool,
    partitions: BTreeSet<TopicPartition>,
    /// The ids of the topics that have acknowledged records of the transaction.
    topics: BTreeMap<TopicName, TopicId>,
    /// Whether AddPartitionsToTxn is in progress.
    is_adding_partitions: bool,
    /// The number of calls of [`Transactions::send_offsets`] in progress.
    sending_offsets_count: usize,
    /// The number of calls of [`Transactions::end`], which tells a transaction from the next.
    ended_count: u64,
    /// The error that made the transaction abort-only.
    abort_error: Option<ClientError>,
    /// The error that prevents any further transaction.
    fatal_error: Option<ClientError>,
    /// Whether the next transaction needs a new epoch first.
    needs_new_epoch: bool,
    /// Whether the identity has changed and the sender has not adopted it yet.
    renewed: bool,
}

/// Counts a call of [`Transactions::send_offsets`] until it returns or is cancelled.
struct SendingOffsets<'a>(&'a Transactions);

impl Drop for SendingOffsets<'_> {
    fn drop(&mut self) {
        self.0.state().sending_offsets_count -= 1;
        self.0.changed.notify_waiters();
    }
}

/// Whether a partition's batches may be sent.
#[derive(Debug)]
pub(super) enum Admission {
    Allowed,
    /// The partition must first be added to the transaction.
    NeedsAdding,
    /// The batches must wait for a transaction to begin, for a new epoch or for AddPartitionsToTxn.
    Later,
    /// The transaction is abort-only.
    Rejected(ClientError),
}

/// The last versions that do not imply `transaction.version` 2. Later AddPartitionsToTxn versions
/// are for brokers only.
const PRODUCE_EXPLICIT_MAX: i16 = 11;
const ADD_PARTITIONS_OF_CLIENTS_MAX: i16 = 3;
const END_EXPLICIT_MAX: i16 = 4;
const OFFSETS_EXPLICIT_MAX: i16 = 4;

impl Transactions {
    /// Initializes the transactional id. This fences its previous producer and aborts that
    /// producer's open transaction.
    pub(super) async fn open(client: &Client, id: &str) -> Result<Transactions, ClientError> {
        let state = State {
            identity: Identity { id: -1, epoch: -1, transactional: true },
            ..State::default()
        };
        let transactions = Transactions {
            client: client.clone(),
            id: id.to_owned(),
            state: Mutex::new(state),
            changed: Notify::new(),
        };
        transactions.init_producer_id().await?;

        let coordinator = client.coordinator_of(&transactions.coordinator_key()).await?;
        let connection = client.connection_to(coordinator, ConnectionClass::General).await?;
        let supports = |key: ApiKey, version| {
            connection.api_versions().get(&key).is_some_and(|(_, max)| version <= *max)
        };
        let is_implicit = connection.feature("transaction.version") >= 2
            && supports(ApiKey::Produce, PRODUCE_EXPLICIT_MAX + 1)
            && supports(ApiKey::EndTxn, END_EXPLICIT_MAX + 1)
            && supports(ApiKey::TxnOffsetCommit, OFFSETS_EXPLICIT_MAX + 1);
        transactions.state().is_implicit = is_implicit;
        Ok(transactions)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    fn coordinator_key(&self) -> CoordinatorKey {
        CoordinatorKey::Transaction(self.id.clone())
    }

    pub(super) fn id(&self) -> &str {
        &self.id
    }

    /// Returns the highest Produce version that matches the transaction protocol in use.
    pub(super) fn produce_max_version(&self) -> i16 {
        if self.state().is_implicit { i16::MAX } else { PRODUCE_EXPLICIT_MAX }
    }

    pub(super) fn is_open(&self) -> bool {
        self.state().open
    }

    pub(super) async fn begin(&self) -> Result<(), ClientError> {
        let needs_new_epoch = {
            let state = self.state();
            if let Some(error) = &state.fatal_error {
                return Err(error.duplicate());
            }
            if state.open {
                return Err(ClientError::Usage(
                    "a transaction is already open; commit or abort it first",
                ));
            }
            state.needs_new_epoch
        };
        if needs_new_epoch {
            self.init_producer_id().await?;
        }
        let mut state = self.state();
        state.open = true;
        state.is_registered = false;
        Ok(())
    }

    /// Returns the identity once after each change. The sender calls this when nothing is in
    /// flight.
    pub(super) fn take_new_identity(&self) -> Option<Identity> {
        let mut state = self.state();
        std::mem::take(&mut state.renewed).then_some(state.identity)
    }

    pub(super) fn identity(&self) -> Identity {
        self.state().identity
    }

    /// Decides whether a partition's batches may be sent.
    pub(super) fn admit(&self, tp: &TopicPartition) -> Admission {
        let mut state = self.state();
        if let Some(error) = &state.abort_error {
            return Admission::Rejected(error.duplicate());
        }
        if !state.open || state.renewed {
            return Admission::Later;
        }
        if state.partitions.contains(tp) {
            return Admission::Allowed;
        }
        if state.is_implicit {
            state.is_registered = true;
            state.partitions.insert(tp.clone());
            return Admission::Allowed;
        }
        if state.is_adding_partitions { Admission::Later } else { Admission::NeedsAdding }
    }

    /// Marks [`Self::add_partitions`] as in progress. Returns `false` if there is no transaction to
    /// add to.
    pub(super) fn start_adding_partitions(&self) -> bool {
        let mut state = self.state();
        state.is_adding_partitions = state.open && state.abort_error.is_none();
        state.is_adding_partitions
    }

    /// Adds partitions to the transaction. A failure makes it abort-only. The request is cancelled
    /// when the transaction becomes abort-only, because its retries could outlast the abort and add
    /// the partitions to the next transaction.
    pub(super) async fn add_partitions(&self, partitions: BTreeSet<TopicPartition>) {
        let items: Vec<(TopicPartition, ())> =
            partitions.iter().map(|tp| (tp.clone(), ())).collect();
        let topic = |(name, partitions): (String, Vec<(i32, ())>)| AddedTopic {
            name,
            partitions: partitions.into_iter().map(|(number, ())| number).collect(),
            ..AddedTopic::default()
        };
        let identity = self.identity();
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.id.clone(),
            v3_and_below_producer_id: identity.id,
            v3_and_below_producer_epoch: identity.epoch,
            v3_and_below_topics: by_topic(&items).into_iter().map(topic).collect(),
            ..AddPartitionsToTxnRequest::default()
        };

        self.state().is_registered = true;
        let adding = self.send(ADD_PARTITIONS_OF_CLIENTS_MAX, &request, add_partitions_error);
        let added = host::select! {
            biased;
            () = self.wait_until(|state| state.abort_error.is_some()) => None,
            added = adding => Some(added),
        };

        let mut state = self.state();
        match added {
            Some(Ok(_)) => state.partitions.extend(partitions),
            Some(Err(error)) => set_abort_error(&mut state, &error),
            None => (),
        }
        drop(state);
        self.finish_adding_partitions();
    }

    /// Records that [`Self::add_partitions`] has finished or was dropped.
    pub(super) fn finish_adding_partitions(&self) {
        self.state().is_adding_partitions = false;
        self.changed.notify_waiters();
    }

    async fn wait_until(&self, condition: impl Fn(&State) -> bool) {
        loop {
            // The future is created before the check, so that it misses no later change.
            let changed = self.changed.notified();
            if condition(&self.state()) {
                return;
            }
            changed.await;
        }
    }

    /// Records an acknowledgement. Fails the transaction if the topic was recreated since its
    /// earlier records, because the brokers would commit only the later ones.
    pub(super) fn on_acknowledged(&self, tp: &TopicPartition) {
        let Some(id) = self.client.cluster().topic_id(&tp.topic) else { return };
        let first_id = *self.state().topics.entry(tp.topic.clone()).or_insert(id);
        if first_id != id {
            let message =
                "the topic was deleted and recreated after this transaction wrote to it".to_owned();
            self.fail(&ClientError::broker(
                tp.to_string(),
                ErrorCode::InconsistentTopicId,
                Some(message),
            ));
        }
    }

    /// Makes the open transaction abort-only.
    pub(super) fn fail(&self, error: &ClientError) {
        let mut state = self.state();
        if state.open {
            set_abort_error(&mut state, error);
            self.changed.notify_waiters();
        }
    }

    /// Stops all sending for the transaction, and waits for AddPartitionsToTxn to finish.
    pub(super) async fn stop_sending(&self) {
        self.fail(&ClientError::Closed("transaction"));
        self.wait_until(|state| !state.is_adding_partitions).await;
    }

    /// Waits for the offsets that are being added, which would otherwise miss the commit.
    pub(super) async fn flush_offsets(&self) {
        self.wait_until(|state| state.sending_offsets_count == 0).await;
    }

    /// Fails unless a transaction is open and can be committed.
    pub(super) fn check(&self) -> Result<(), ClientError> {
        let state = self.state();
        if !state.open {
            return Err(ClientError::Usage("no transaction is open"));
        }
        state.abort_error.as_ref().map_or(Ok(()), |error| Err(error.duplicate()))
    }

    /// Ends the transaction, which must have no batches in flight. After a rejected commit, it
    /// stays open and must be aborted. If an abort gets no response, the coordinator aborts after
    /// `transaction.timeout.ms`.
    pub(super) async fn end(&self, committed: bool) -> Result<(), ClientError> {
        let (identity, is_implicit) = {
            let mut state = self.state();
            state.open = false;
            state.abort_error = None;
            state.ended_count += 1;
            self.changed.notify_waiters();
            state.partitions.clear();
            state.topics.clear();
            match &state.fatal_error {
                Some(error) => return Err(error.duplicate()),
                None if !state.is_registered => return Ok(()),
                None => (),
            }
            // Failed batches have left sequence gaps, and some may still reach a broker. A new
            // epoch fences them.
            state.needs_new_epoch = !committed;
            (state.identity, state.is_implicit)
        };

        let request = EndTxnRequest {
            transactional_id: self.id.clone(),
            producer_id: identity.id,
            producer_epoch: identity.epoch,
            committed,
        };
        let max_version = if is_implicit { i16::MAX } else { END_EXPLICIT_MAX };
        // Only a commit waits for an unreachable cluster, because the coordinator eventually aborts
        // by itself.
        let client = if committed { self.client.with_full_timeout() } else { self.client.clone() };
        let key = self.coordinator_key();
        let call = client.request(Recipient::Coordinator(&key), &request).max_version(max_version);
        let Outcome { result, in_doubt } = call
            .retry(|response| response.error_code)
            .retry_codes(is_retriable)
            .send_tracked()
            .await;
        let result = match result {
            Ok(response) => self.check_code(&key, response.error_code).map(|()| response),
            Err(error) => Err(error),
        };
        self.on_ended(committed, Outcome { result, in_doubt })
    }

    /// Applies the outcome of EndTxn, whose error code has been checked.
    fn on_ended(
        &self,
        committed: bool,
        outcome: Outcome<EndTxnResponse>,
    ) -> Result<(), ClientError> {
        let Outcome { result, in_doubt } = outcome;
        let mut state = self.state();
        match result {
            Ok(response) => {
                state.is_registered = false;
                drop(state);
                // With `transaction.version` 2, the response has the next epoch.
                if response.producer_id >= 0 {
                    self.renew(response.producer_id, response.producer_epoch);
                }
                Ok(())
            }
            // The coordinator did not know the transaction after all.
            Err(error) if !committed && error.code() == Some(ErrorCode::InvalidTxnState) => {
                state.is_registered = false;
                Ok(())
            }
            // An earlier attempt may have committed, even if a later one was rejected, for example
            // because the producer was fenced since.
            Err(error) if committed && in_doubt => {
                let undecided = ClientError::Undecided {
                    transactional_id: self.id.clone(),
                    reason: Box::new(error),
                };
                state.fatal_error = Some(undecided.duplicate());
                Err(undecided)
            }
            Err(error) => {
                if committed && state.fatal_error.is_none() {
                    state.open = true;
                    set_abort_error(&mut state, &error);
                }
                Err(error)
            }
        }
    }

    fn renew(&self, id: i64, epoch: i16) {
        let mut state = self.state();
        state.identity = Identity { id, epoch, transactional: true };
        state.renewed = true;
        state.needs_new_epoch = false;
    }

    /// Requests a producer id, or the next epoch of the current one (KIP-360).
    async fn init_producer_id(&self) -> Result<(), ClientError> {
        let identity = self.identity();
        let timeout = self.client.config().producer.transaction_timeout;
        let request = InitProducerIdRequest {
            transactional_id: Some(self.id.clone()),
            transaction_timeout_ms: i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX),
            producer_id: identity.id,
            producer_epoch: identity.epoch,
            ..InitProducerIdRequest::default()
        };
        let response = self.send(i16::MAX, &request, |response| response.error_code).await?;
        self.renew(response.producer_id, response.producer_epoch);
        Ok(())
    }

    /// Adds a group's offsets to the transaction. The retries stop when it ends, because they would
    /// add the offsets to the next one.
    pub(super) async fn send_offsets(
        &self,
        group: &GroupMetadata,
        offsets: &[(TopicPartition, CommittedOffset)],
    ) -> Result<(), ClientError> {
        self.check()?;
        // No request would register the transaction, and the coordinator rejects the commit of an
        // unknown one.
        if offsets.is_empty() {
            return Ok(());
        }

        let (identity, is_implicit, ended_count) = {
            let mut state = self.state();
            state.is_registered = true;
            state.sending_offsets_count += 1;
            (state.identity, state.is_implicit, state.ended_count)
        };
        let _sending = SendingOffsets(self);

        let result = async {
            if !is_implicit {
                let request = AddOffsetsToTxnRequest {
                    transactional_id: self.id.clone(),
                    producer_id: identity.id,
                    producer_epoch: identity.epoch,
                    group_id: group.group.clone(),
                };
                self.send(i16::MAX, &request, |response| response.error_code).await?;
            }
            let key = CoordinatorKey::group(&group.group);
            let max_version = if is_implicit { i16::MAX } else { OFFSETS_EXPLICIT_MAX };
            let request = self.offsets_request(identity, group, offsets);
            let client = self.client.with_full_timeout();
            let call =
                client.request(Recipient::Coordinator(&key), &request).max_version(max_version);
            let response = call.retry(offsets_error).retry_codes(is_retriable).send().await?;
            self.check_code(&key, offsets_error(&response))
        };

        let result = host::select! {
            biased;
            () = self.wait_until(|state| state.ended_count != ended_count) => {
                return Err(ClientError::Closed("transaction"));
            }
            result = result => result,
        };
        if let Err(error) = &result {
            self.fail(error);
        }
        result
    }

    fn offsets_request(
        &self,
        identity: Identity,
        group: &GroupMetadata,
        offsets: &[(TopicPartition, CommittedOffset)],
    ) -> TxnOffsetCommitRequest {
        let partition = |(partition_index, committed): (i32, CommittedOffset)| CommitPartition {
            partition_index,
            committed_offset: committed.offset.get(),
            committed_leader_epoch: committed.epoch.map_or(-1, LeaderEpoch::get),
            committed_metadata: Some(committed.metadata),
        };
        let topic = |(name, partitions): (String, Vec<(i32, CommittedOffset)>)| CommitTopic {
            name,
            partitions: partitions.into_iter().map(partition).collect(),
            ..CommitTopic::default()
        };
        TxnOffsetCommitRequest {
            transactional_id: self.id.clone(),
            group_id: group.group.clone(),
            producer_id: identity.id,
            producer_epoch: identity.epoch,
            generation_id: group.membership.generation.unwrap_or(-1),
            member_id: group.membership.member_id.clone(),
            group_instance_id: group.membership.instance_id.clone(),
            topics: by_topic(offsets).into_iter().map(topic).collect(),
        }
    }

    /// Sends a request to the transaction coordinator, with retries. During a transaction, it waits
    /// for an unreachable cluster, as records do.
    async fn send<R: Request<Response: Send> + Sync>(
        &self,
        max_version: i16,
        request: &R,
        code: fn(&R::Response) -> i16,
    ) -> Result<R::Response, ClientError> {
        let client =
            if self.is_open() { self.client.with_full_timeout() } else { self.client.clone() };
        let key = self.coordinator_key();
        let call = client.request(Recipient::Coordinator(&key), request).max_version(max_version);
        let response = call.retry(code).retry_codes(is_retriable).send().await?;
        self.check_code(&key, code(&response))?;
        Ok(response)
    }

    fn check_code(&self, key: &CoordinatorKey, code: i16) -> Result<(), ClientError> {
        match ErrorCode::from(code) {
            ErrorCode::ProducerFenced | ErrorCode::InvalidProducerEpoch => {
                let fenced = ClientError::Fenced { transactional_id: self.id.clone() };
                self.state().fatal_error = Some(fenced.duplicate());
                Err(fenced)
            }
            _ => ClientError::check(|| key.to_string(), code, None),
        }
    }
}

/// Keeps the first error, because later ones are its consequences.
fn set_abort_error(state: &mut State, error: &ClientError) {
    state.abort_error.get_or_insert_with(|| error.duplicate());
}

/// Returns the error of the partition that failed. The other partitions report
/// OPERATION_NOT_ATTEMPTED.
fn add_partitions_error(response: &AddPartitionsToTxnResponse) -> i16 {
    let codes =
        response.results_by_topic_v3_and_below.iter().flat_map(|topic| &topic.results_by_partition);
    let failed = |code: &i16| {
        !matches!(ErrorCode::from(*code), ErrorCode::None | ErrorCode::OperationNotAttempted)
    };
    codes.map(|partition| partition.partition_error_code).find(failed).unwrap_or(0)
}

fn offsets_error(response: &TxnOffsetCommitResponse) -> i16 {
    let codes = response
        .topics
        .iter()
        .flat_map(|topic| &topic.partitions)
        .map(|partition| partition.error_code);
    codes.into_iter().find(|code| *code != 0).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures_util::FutureExt as _;

    use super::*;
    use crate::client::UNREACHABLE_TIMEOUT;
    use crate::client::fake::{FakeBroker, Script};
    use crate::types::{Offset, PartitionIndex, TopicName};

    /// Opens a transaction that the coordinator knows.
    async fn open(script: Script) -> (std::sync::Arc<FakeBroker>, Transactions) {
        let broker = FakeBroker::start(script).await;
        let transactions = Transactions::open(&broker.client(|_| ()), "id").await.expect("opens");
        transactions.begin().await.expect("begins");
        let topic = TopicName::new("t").expect("valid");
        let partition = PartitionIndex::new(0).expect("valid");
        transactions.add_partitions(BTreeSet::from([TopicPartition { topic, partition }])).await;
        transactions.check().expect("is open");
        (broker, transactions)
    }

    fn end_requests(received: &[ApiKey]) -> usize {
        received.iter().filter(|api| **api == ApiKey::EndTxn).count()
    }

    #[tokio::test]
    async fn rejected_commit_can_be_aborted() {
        const DENIED: ErrorCode = ErrorCode::TransactionalIdAuthorizationFailed;
        let script: Script = |api, received| {
            Some(if api == ApiKey::EndTxn && end_requests(received) < 3 {
                DENIED
            } else {
                ErrorCode::None
            })
        };
        let (broker, transactions) = open(script).await;
        assert_eq!(transactions.end(true).await.expect_err("rejected").code(), Some(DENIED));
        assert_eq!(transactions.check().expect_err("abort-only").code(), Some(DENIED));
        assert_eq!(transactions.end(false).await.expect_err("rejected").code(), Some(DENIED));
        for _ in 0..2 {
            transactions.end(false).await.expect("ends");
            assert_eq!(broker.received(ApiKey::EndTxn), 3);
        }
    }

    #[tokio::test]
    async fn commit_waits_for_a_new_coordinator() {
        let script: Script = |api, received| {
            let nth = received.iter().filter(|api| **api == ApiKey::FindCoordinator).count();
            Some(if api == ApiKey::FindCoordinator && nth == 2 {
                ErrorCode::BrokerNotAvailable
            } else {
                ErrorCode::None
            })
        };
        let (broker, mut transactions) = open(script).await;
        // The first backoff outlasts the retries for a cluster without any reachable broker.
        let wait = UNREACHABLE_TIMEOUT;
        transactions.client =
            broker.client(|config| (config.retry_backoff, config.retry_backoff_max) = (wait, wait));
        transactions.end(true).await.expect("finds the new coordinator");
        assert_eq!(
            (broker.received(ApiKey::FindCoordinator), broker.received(ApiKey::EndTxn)),
            (3, 1)
        );
    }

    /// The first attempt may have committed before another producer fenced this one.
    #[tokio::test]
    async fn commit_fenced_after_an_inconclusive_attempt_is_undecided() {
        let script: Script = |api, received| {
            Some(match (api, end_requests(received)) {
                (ApiKey::EndTxn, 1) => ErrorCode::CoordinatorNotAvailable,
                (ApiKey::EndTxn, _) => ErrorCode::ProducerFenced,
                _ => ErrorCode::None,
            })
        };
        let (_broker, transactions) = open(script).await;
        assert!(matches!(transactions.end(true).await, Err(ClientError::Undecided { .. })));
        assert!(matches!(transactions.end(false).await, Err(ClientError::Undecided { .. })));
    }

    #[tokio::test]
    async fn commit_waits_for_a_restarting_cluster_and_is_abortable_if_never_sent() {
        let (_broker, mut transactions) = open(|_, _| Some(ErrorCode::None)).await;
        // The socket reserves the port but does not listen.
        let socket = tokio::net::TcpSocket::new_v4().expect("a socket");
        socket.bind("127.0.0.1:0".parse().expect("valid")).expect("binds");
        let address = socket.local_addr().expect("is bound").to_string();
        let client = |api_timeout| {
            let mut config = crate::client::ClientConfig::new(&address);
            config.api_timeout = api_timeout;
            config.retry_backoff = UNREACHABLE_TIMEOUT;
            config.retry_backoff_max = UNREACHABLE_TIMEOUT;
            Client::new(config)
        };
        transactions.client = client(2 * UNREACHABLE_TIMEOUT);
        let waits = tokio::time::timeout(Duration::from_millis(500), transactions.end(true)).await;
        assert!(waits.is_err(), "the commit did not wait: {waits:?}");
        transactions.client = client(UNREACHABLE_TIMEOUT);
        assert!(transactions.end(true).await.expect_err("cannot connect").is_connect_error());
        assert!(transactions.check().expect_err("abort-only").is_connect_error());
    }

    #[tokio::test]
    async fn pending_partitions_are_not_added_to_the_next_transaction() {
        let script: Script = |api, received| {
            let adds = received.iter().filter(|api| **api == ApiKey::AddPartitionsToTxn).count();
            Some(match (api, end_requests(received)) {
                (ApiKey::AddPartitionsToTxn, 0) if adds > 1 => ErrorCode::ConcurrentTransactions,
                // The request has the previous transaction's epoch.
                (ApiKey::AddPartitionsToTxn, 1..) => ErrorCode::InvalidProducerEpoch,
                _ => ErrorCode::None,
            })
        };
        let (broker, transactions) = open(script).await;
        assert!(transactions.start_adding_partitions());
        let next = async {
            broker.wait_for(ApiKey::AddPartitionsToTxn, 2).await;
            transactions.stop_sending().await;
            transactions.end(false).await.expect("is aborted");
            transactions.begin().await.expect("begins");
        };
        let topic = TopicName::new("t").expect("valid");
        let late = TopicPartition { topic, partition: PartitionIndex::new(1).expect("valid") };
        tokio::join!(transactions.add_partitions(BTreeSet::from([late.clone()])), next);
        transactions.check().expect("the new transaction has not failed");
        assert!(
            matches!(transactions.admit(&late), Admission::Later),
            "the sender must adopt the new epoch first"
        );
        assert!(transactions.take_new_identity().is_some());
        assert!(matches!(transactions.admit(&late), Admission::NeedsAdding));
    }

    #[tokio::test]
    async fn pending_offsets_delay_a_commit_and_end_with_an_abort() {
        let script: Script = |api, received| {
            Some(match (api, end_requests(received)) {
                (ApiKey::AddOffsetsToTxn, 0) => ErrorCode::ConcurrentTransactions,
                // The request has the previous transaction's epoch.
                (ApiKey::AddOffsetsToTxn, 1..) => ErrorCode::InvalidProducerEpoch,
                _ => ErrorCode::None,
            })
        };
        let (broker, transactions) = open(script).await;
        let next = async {
            broker.wait_for(ApiKey::AddOffsetsToTxn, 1).await;
            assert!(
                transactions.flush_offsets().now_or_never().is_none(),
                "a commit would not wait"
            );
            transactions.stop_sending().await;
            transactions.end(false).await.expect("is aborted");
            transactions.begin().await.expect("begins");
        };
        let tp = TopicPartition {
            topic: TopicName::new("t").expect("valid"),
            partition: PartitionIndex::new(0).expect("valid"),
        };
        let offsets = [(tp, CommittedOffset::at(Offset::ZERO))];
        let group = GroupMetadata::of_group("g");
        let (sent, ()) = tokio::join!(transactions.send_offsets(&group, &offsets), next);
        assert!(matches!(sent, Err(ClientError::Closed(_))), "{sent:?}");
        transactions.check().expect("the new transaction has not failed");
        assert!(transactions.flush_offsets().now_or_never().is_some());
    }

    #[tokio::test]
    async fn empty_offsets_do_not_register_the_transaction() {
        let broker = FakeBroker::start(|_, _| Some(ErrorCode::None)).await;
        let transactions = Transactions::open(&broker.client(|_| ()), "id").await.expect("opens");
        transactions.begin().await.expect("begins");
        transactions.send_offsets(&GroupMetadata::of_group("g"), &[]).await.expect("succeeds");
        transactions.end(true).await.expect("ends");
        assert_eq!(broker.received(ApiKey::EndTxn), 0);
    }

    /// Each attempt may have started the commit, which would explain CONCURRENT_TRANSACTIONS for
    /// the next one.
    #[tokio::test]
    async fn commit_with_only_inconclusive_responses_is_undecided() {
        let script: Script = |api, _| {
            Some(if api == ApiKey::EndTxn {
                ErrorCode::ConcurrentTransactions
            } else {
                ErrorCode::None
            })
        };
        let (broker, mut transactions) = open(script).await;
        transactions.client = broker.client(|config| config.api_timeout = Duration::from_secs(1));
        assert!(matches!(transactions.end(true).await, Err(ClientError::Undecided { .. })));
        assert!(matches!(transactions.end(false).await, Err(ClientError::Undecided { .. })));
    }
}
