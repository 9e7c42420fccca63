//! `produce --map`: edits each record before it is encoded.

use klog::internal::records::record::{
    BatchMetadata, HeaderView, InputRecord, LogOffsets, RecordView,
};
use klog::internal::records::time::now_ms;
use klog::internal::schema::Schema;
use klog::internal::tools::read::pipeline::{Decodings, Pipeline, PipelineError, Worker};

use super::options::Options;

pub struct RecordMapper<'a> {
    options: &'a Options,
    worker: Worker,
}

impl<'a> RecordMapper<'a> {
    /// Returns `None` without `--map`. `schema` is that of the values.
    pub fn new(options: &'a Options, schema: Option<&Schema>) -> Option<RecordMapper<'a>> {
        let mut map = options.map.clone()?;
        if let Some(schema) = schema {
            map.expect_values(schema);
        }
        let pipeline =
            Pipeline { map: Some(map), decodings: Decodings::raw(), ..Pipeline::default() };
        Some(RecordMapper { options, worker: pipeline.worker() })
    }

    /// Returns the records that replace `record`, or why it cannot be edited.
    pub fn apply(
        &mut self,
        record: &InputRecord<'_>,
    ) -> Result<Vec<InputRecord<'static>>, PipelineError> {
        let options = self.options;
        let headers = record.headers.iter();
        let headers = Vec::from_iter(
            headers.map(|(name, value)| HeaderView { name, value: value.as_deref() }),
        );
        let topic = options.topic.as_ref().map(|topic| topic.as_str()).or(record.topic.as_deref());
        let timestamp = options.timestamp.map(|time| time.0).or(record.timestamp);
        let view = RecordView {
            topic: topic.unwrap_or_default(),
            partition: record.partition.unwrap_or(-1),
            offset: -1,
            timestamp: timestamp.unwrap_or_else(now_ms),
            batch: BatchMetadata::default(),
            key: record.key.as_deref().or(options.key.as_deref()),
            value: record
                .value
                .as_deref()
                .filter(|value| !(options.empty_is_null && value.is_empty())),
            headers: &headers,
            offsets: LogOffsets::default(),
            index: 0,
        };

        let edited = self.worker.map(&view)?;
        let with_topic =
            |edited| InputRecord { topic: record.topic.clone(), ..edited }.into_owned();
        Ok(edited.into_iter().map(with_topic).collect())
    }
}
