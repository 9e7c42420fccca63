//! Keeps the names of earlier releases compiling.

use std::sync::Arc;
use std::time::Duration;

use super::peer::PeerError;
use super::{
    Admin, Client, ClientError, Cluster, ConfigEntry, ConfigResource, Consumer, Fetched,
    PartitionOffsets, Producer, RetryStatus, TopicInfo, TopicWriter, Topics,
};
use crate::types::{Offset, TopicId, TopicName, TopicPartition};
use crate::wire::records::Compression;

#[doc(hidden)]
#[deprecated = "renamed"]
pub use super::{
    AclEntry as Rule, BatchInfo as BatchFacts, BrokerErrors as Unheard,
    CommitResults as CommittedEach, DeliveryReport as Deliveries, FailedAttempt as Tried,
    NO_TIMESTAMP as NO_TIME, PartitionOffsets as Marks, RecordMetadata as Stored,
    RetryStatus as Setback, concurrently as together, try_concurrently as try_together,
};

impl Admin {
    #[doc(hidden)]
    #[deprecated = "use `live_metadata`"]
    pub async fn living(&self, topics: Topics<'_>) -> Result<Cluster, ClientError> {
        self.live_metadata(topics).await
    }

    #[doc(hidden)]
    #[deprecated = "use `try_configs_of`"]
    pub async fn configs_if_told(
        &self,
        resource: ConfigResource,
        documentation: bool,
    ) -> Option<Vec<ConfigEntry>> {
        self.try_configs_of(resource, documentation).await
    }
}

impl Fetched {
    #[doc(hidden)]
    #[deprecated = "use `partition_offsets`"]
    pub fn marks(&self) -> &PartitionOffsets {
        self.partition_offsets()
    }
}

impl Consumer {
    #[doc(hidden)]
    #[deprecated = "use `set_retry_timeout`"]
    pub fn give_up_after(&mut self, limit: Option<Duration>) {
        self.set_retry_timeout(limit)
    }

    #[doc(hidden)]
    #[deprecated = "use `coordinator_error`"]
    pub fn group_trouble(&self) -> Option<(Duration, ClientError)> {
        self.coordinator_error()
    }

    #[doc(hidden)]
    #[deprecated = "use `cached_end_offset`"]
    pub fn end_heard(&self, tp: &TopicPartition) -> Option<Offset> {
        self.cached_end_offset(tp)
    }

    #[doc(hidden)]
    #[deprecated = "use `fetch_error`"]
    pub fn trouble(&self, tp: &TopicPartition) -> Option<ClientError> {
        self.fetch_error(tp)
    }

    #[doc(hidden)]
    #[deprecated = "use `enable_merge_mode`"]
    pub fn read_in_turns(&mut self, partition_bytes: usize) {
        self.enable_merge_mode(partition_bytes)
    }

    #[doc(hidden)]
    #[deprecated = "use `is_revocation_pending`"]
    pub fn is_losing(&self, tp: &TopicPartition) -> bool {
        self.is_revocation_pending(tp)
    }
}

impl Cluster {
    #[doc(hidden)]
    #[deprecated = "use `is_recreated`"]
    pub fn is_remade(&self, topic: &TopicName, then: Option<TopicId>) -> bool {
        self.is_recreated(topic, then)
    }
}

impl Client {
    #[doc(hidden)]
    #[deprecated = "use `refresh_topic`"]
    pub async fn topic_now(
        &self,
        name: &TopicName,
        create: bool,
    ) -> Result<TopicInfo, ClientError> {
        self.refresh_topic(name, create).await
    }

    #[doc(hidden)]
    #[deprecated = "use `wait_for_topic`"]
    pub async fn topic_made(
        &self,
        name: &TopicName,
        partitions_min: usize,
    ) -> Result<TopicInfo, ClientError> {
        self.wait_for_topic(name, partitions_min).await
    }
}

impl PeerError {
    #[doc(hidden)]
    #[deprecated = "use `is_connection_refused`"]
    pub fn nobody_listens(&self) -> bool {
        self.is_connection_refused()
    }
}

impl RetryStatus {
    #[doc(hidden)]
    #[deprecated = "use `last_error`"]
    pub fn now(&self) -> Option<ClientError> {
        self.last_error()
    }

    #[doc(hidden)]
    #[deprecated = "use `stall_cause`"]
    pub fn cut_off(&self) -> Option<ClientError> {
        self.stall_cause()
    }
}

impl Producer {
    #[doc(hidden)]
    #[deprecated = "use `wait_for_capacity`"]
    pub async fn room(&self, bytes_len: usize) {
        self.wait_for_capacity(bytes_len).await
    }

    #[doc(hidden)]
    #[deprecated = "use `send_now`"]
    pub fn nudge(&self) {
        self.send_now()
    }

    #[doc(hidden)]
    #[deprecated = "use `retry_status`"]
    pub fn setback(&self) -> Arc<RetryStatus> {
        self.retry_status()
    }
}

impl TopicWriter {
    #[doc(hidden)]
    #[deprecated = "use `set_compression`"]
    pub fn pack_as(&mut self, compression: Compression) {
        self.set_compression(compression)
    }

    #[doc(hidden)]
    #[deprecated = "use `close_reason`"]
    pub fn why_closed(&self) -> ClientError {
        self.close_reason()
    }

    #[doc(hidden)]
    #[deprecated = "use `send_now`"]
    pub fn nudge(&self) {
        self.send_now()
    }
}
