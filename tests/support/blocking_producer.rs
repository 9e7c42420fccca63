//! klog's own producer for synchronous tests, which can keep a transaction open while they do other
//! things.

use klog::client::{Client, ClientConfig, NewRecord, Producer};
use klog::types::TopicName;
use tokio::runtime::{Builder, Runtime};

/// An idempotent producer whose calls block, and panic on any error. Dropping it does not end its
/// transaction.
pub struct BlockingProducer {
    producer: Producer,
    runtime: Runtime,
}

impl BlockingProducer {
    pub fn connect(
        brokers: &str,
        transactional_id: Option<&str>,
        properties: &[(&str, &str)],
    ) -> BlockingProducer {
        let mut config = ClientConfig::new(brokers);
        config.allow_auto_create = true;
        for (key, value) in properties {
            config.set(key, value).unwrap();
        }
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let producer = runtime.block_on(async {
            let client = Client::connect(config).await.unwrap();
            match transactional_id {
                Some(id) => Producer::transactional(&client, id, |_| ()).await.unwrap(),
                None => Producer::new(&client, |_| ()),
            }
        });
        BlockingProducer { producer, runtime }
    }

    /// Sends one record and waits for its acknowledgement.
    pub fn send(&self, topic: &str, key: &str, value: &str) {
        let record = NewRecord {
            key: Some(key.as_bytes()),
            value: Some(value.as_bytes()),
            ..NewRecord::default()
        };
        let mut writer =
            self.runtime.block_on(self.producer.topic(&TopicName::new(topic).unwrap())).unwrap();
        self.runtime.block_on(writer.send(&record)).unwrap();
    }

    /// Begins a transaction with one record.
    pub fn begin_with(&self, topic: &str, key: &str, value: &str) {
        self.runtime.block_on(self.producer.begin()).unwrap();
        self.send(topic, key, value);
    }

    pub fn commit(&self) {
        self.runtime.block_on(self.producer.commit()).unwrap();
    }

    pub fn abort(&self) {
        self.runtime.block_on(self.producer.abort()).unwrap();
    }
}
