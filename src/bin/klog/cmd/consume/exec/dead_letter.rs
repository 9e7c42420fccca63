//! `--dead-letter`: copies a record that keeps failing to another topic.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use klog::client::{Acks, ClientConfig, ClientError, ErrorCode, Header, NewRecord, Producer};
use klog::internal::tools::read::source::Subscription;
use klog::internal::tools::write::target::Target;
use klog::types::{TopicName, TopicPartition};

use super::queue::QueuedRecord;
use super::runner::Outcome;
use crate::error::Failure;
use crate::output::Output;
use crate::session::Session;

/// The prefix of the error headers, which `topic redrive` reads and removes.
const HEADER_PREFIX: &str = "__klog.errors.";

pub struct DeadLetters {
    pub topic: TopicName,
    group: String,
    producer: Arc<Producer>,
}

impl DeadLetters {
    /// Fails if `topic` is consumed, because its records would circle forever.
    pub fn check_topic(topic: &TopicName, subscription: &Subscription) -> Result<(), Failure> {
        if !subscription.contains(topic) {
            return Ok(());
        }
        Err(Failure::usage(format!("the dead-letter topic '{topic}' is also consumed"))
            .hint("choose another topic for --dead-letter"))
    }

    /// Makes the producer wait for all in-sync replicas, because the record's offset is committed
    /// next.
    pub fn require_acks(config: &mut ClientConfig, out: Output) {
        if config.producer.acks != Acks::All {
            out.warn("ignoring acks: dead letters are always written with acks=all");
            config.producer.acks = Acks::All;
        }
    }

    /// Fails if the topic does not exist or is compacted.
    pub fn open(session: &Session, topic: &TopicName, group: &str) -> anyhow::Result<DeadLetters> {
        Target::for_dead_letters(session.endpoint(), topic.clone(), &session.out)?;
        let producer = session.enter(|| Producer::new(&session.client, |_| {}));
        Ok(DeadLetters {
            topic: topic.clone(),
            group: group.to_owned(),
            producer: Arc::new(producer),
        })
    }

    /// Returns the write of a record's key, value and headers, followed by the error headers. The
    /// dead letter gets the current time, so that retention does not delete it early.
    pub fn write(
        &self,
        tp: &TopicPartition,
        queued: &QueuedRecord,
        delivery_count: u32,
        outcome: Outcome,
    ) -> BoxFuture<'static, Result<(), ClientError>> {
        let errors = [
            ("topic", tp.topic.to_string()),
            ("partition", tp.partition.to_string()),
            ("offset", queued.record.offset.to_string()),
            ("group", self.group.clone()),
            ("delivery.count", delivery_count.to_string()),
            ("message", outcome.ending.to_string()),
        ];
        let errors = errors.map(|(name, value)| (format!("{HEADER_PREFIX}{name}"), value));
        let QueuedRecord { record, compression } = queued.clone();
        let producer = Arc::clone(&self.producer);
        let topic = self.topic.clone();
        let write = async move {
            let mut writer = producer.topic(&topic).await?;
            // A large record may fit the topic's limit only if it is compressed again.
            writer.set_compression(compression);
            let own_headers = record.headers();
            let view = record.view(&own_headers);
            let own = view.headers.iter().map(|own| Header { key: own.name, value: own.value });
            let added = errors.iter().map(|(name, value)| Header {
                key: name.as_bytes(),
                value: Some(value.as_bytes()),
            });
            let mut headers: Vec<Header<'_>> = own.chain(added).collect();
            let required_count = headers.len();
            let stderr_name = format!("{HEADER_PREFIX}stderr");
            if !outcome.stderr.is_empty() {
                let value = Some(outcome.stderr.as_bytes());
                headers.push(Header { key: stderr_name.as_bytes(), value });
            }
            let letter = NewRecord {
                key: view.key,
                value: view.value,
                headers: &headers,
                ..NewRecord::default()
            };
            match writer.send(&letter).await {
                // The record matters more than the command's output.
                Err(error) if is_too_large(&error) && headers.len() > required_count => {
                    let headers = &headers[..required_count];
                    writer.send(&NewRecord { headers, ..letter }).await?
                }
                sent => sent?,
            };
            Ok(())
        };
        write.boxed()
    }
}

fn is_too_large(error: &ClientError) -> bool {
    matches!(error, ClientError::RecordTooLarge { .. })
        || matches!(error.code(), Some(ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge))
}
