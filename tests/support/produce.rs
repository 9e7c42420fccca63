//! Builds Produce requests.

use bytes::Bytes;
use klog::internal::protocol::api::k00_produce::{
    ProduceRequest, RequestPartitionData, RequestTopicData,
};
use klog::internal::protocol::codec::Records;
use klog::internal::protocol::records::{BatchBuilder, BatchOptions};
use klog::types::Uuid;

/// Builds a Produce request for one topic. The defaults are `acks=all` and a timeout of 30 s.
pub struct Produce {
    request: ProduceRequest,
}

impl Produce {
    /// Addresses the topic by name, as versions up to 12 do.
    pub fn to(topic: &str) -> Produce {
        Produce::new(RequestTopicData { name: topic.to_owned(), ..RequestTopicData::default() })
    }

    /// Addresses the topic by id, as versions from 13 do.
    pub fn to_id(topic_id: Uuid) -> Produce {
        Produce::new(RequestTopicData { topic_id, ..RequestTopicData::default() })
    }

    fn new(topic: RequestTopicData) -> Produce {
        let request = ProduceRequest {
            transactional_id: None,
            acks: -1,
            timeout_ms: 30_000,
            topic_data: vec![topic],
        };
        Produce { request }
    }

    pub fn acks(mut self, acks: i16) -> Produce {
        self.request.acks = acks;
        self
    }

    pub fn timeout_ms(mut self, timeout_ms: i32) -> Produce {
        self.request.timeout_ms = timeout_ms;
        self
    }

    pub fn transactional_id(mut self, id: &str) -> Produce {
        self.request.transactional_id = Some(id.to_owned());
        self
    }

    /// Adds an encoded batch for a partition. The bytes need not be valid.
    pub fn batch(self, partition: i32, batch: impl Into<Bytes>) -> Produce {
        self.batch_for_each([partition], batch)
    }

    /// Adds the same encoded batch for each of `partitions`.
    pub fn batch_for_each(
        mut self,
        partitions: impl IntoIterator<Item = i32>,
        batch: impl Into<Bytes>,
    ) -> Produce {
        let batch = batch.into();
        for index in partitions {
            let data = RequestPartitionData { index, records: Records::Here(batch.clone()) };
            self.request.topic_data[0].partition_data.push(data);
        }
        self
    }

    pub fn build(self) -> ProduceRequest {
        self.request
    }
}

/// Encodes one batch with a record for each value.
pub fn batch(values: &[String]) -> Bytes {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    for value in values {
        builder.append(1, None, Some(value.as_bytes()), &[]).unwrap();
    }
    builder.finish().into()
}

/// Builds a request that appends `values` to partition 0.
pub fn write(name: &str, acks: i16, timeout_ms: i32, values: &[String]) -> ProduceRequest {
    Produce::to(name).acks(acks).timeout_ms(timeout_ms).batch(0, batch(values)).build()
}
