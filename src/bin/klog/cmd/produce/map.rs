//! `produce --where` and `--map`: selects and edits each record before it is encoded.

use klog::client::Header;
use klog::internal::records::input::{ParseStep, RecordParser};
use klog::internal::records::record::{
    BatchMetadata, HeaderView, InputRecord, LogOffsets, RecordView,
};
use klog::internal::records::time::now_ms;
use klog::internal::schema::Schema;
use klog::internal::tools::read::pipeline::{
    Map, Pipeline, PipelineError, Progress, Survey, Worker,
};

use super::options::Options;
use crate::output::Output;

pub struct RecordMapper<'a> {
    options: &'a Options,
    pipeline: Pipeline,
    worker: Worker,
    is_mask: bool,
    /// Present until the first record is mapped.
    survey: Option<Survey>,
    /// That of `--follow`.
    pub progress: Progress,
    out: Output,
}

impl<'a> RecordMapper<'a> {
    /// Returns `None` without these flags. `schema` is that of the values.
    pub fn new(
        options: &'a Options,
        schema: Option<&Schema>,
        out: Output,
    ) -> Option<RecordMapper<'a>> {
        let pipeline = Pipeline { value_schema: schema.cloned(), ..options.pipeline.clone()? };
        let survey = Some(Survey::new(&pipeline, "the first records of the input"));
        let worker = pipeline.worker();
        let is_mask = pipeline.map.as_ref().is_some_and(Map::is_mask);
        let progress = Progress::None;
        Some(RecordMapper { options, pipeline, worker, is_mask, survey, progress, out })
    }

    /// Returns a copy for another thread, unless the expressions must see the records in order: the
    /// survey judges the first one, a mask's check learns from earlier ones, and `debug` prints them.
    pub fn fork(&self) -> Option<RecordMapper<'a>> {
        if self.survey.is_some() || self.is_mask || self.pipeline.prints() {
            return None;
        }
        let pipeline = self.pipeline.clone();
        let worker = pipeline.worker();
        Some(RecordMapper { pipeline, worker, survey: None, ..*self })
    }

    /// Adds the records at the start of the input to the sample, which is otherwise the first one.
    pub fn look_ahead(&mut self, mut input: &[u8]) {
        // The first row has every column.
        let (Some(survey), false) = (&mut self.survey, self.options.has_cells()) else { return };
        let mut parser = RecordParser::new(&self.options.framing);
        while !survey.is_settled() {
            let consumed = match parser.step(input, false) {
                Ok(ParseStep::Record(record, consumed)) => {
                    let headers = headers_of(self.options, &record, &[]);
                    survey.observe(&view_of(self.options, &record, &headers, None));
                    consumed
                }
                Ok(ParseStep::Skip(consumed) | ParseStep::Padding(consumed)) => consumed,
                Ok(ParseStep::More) | Err(_) => break,
            };
            input = &input[consumed..];
        }
    }

    /// Calls `take` with the records that replace `record`, or with why it cannot be edited. They
    /// have the headers of `-H` and the `extra` ones, and borrow what is unchanged.
    pub fn apply<T>(
        &mut self,
        record: &InputRecord<'_>,
        extra: &[Header<'_>],
        read_at_ms: Option<i64>,
        take: impl FnOnce(Result<Vec<InputRecord<'_>>, PipelineError>) -> T,
    ) -> T {
        // The key of `--key-field` borrows that field, so a mask would not see it as a copy.
        let owned = self.is_mask.then(|| record.clone().into_owned());
        let record = owned.as_ref().unwrap_or(record);
        let headers = headers_of(self.options, record, extra);
        let view = view_of(self.options, record, &headers, read_at_ms);
        if self.survey.is_some()
            && let Err(error) = self.judge(&view)
        {
            return take(Err(error));
        }
        take(self.worker.map(&view))
    }

    /// Ends the survey with the first record.
    #[cold]
    fn judge(&mut self, first: &RecordView<'_>) -> Result<(), PipelineError> {
        let Some(mut survey) = self.survey.take() else { return Ok(()) };
        survey.observe(first);
        survey.judge(self.progress, &self.out)
    }
}

fn headers_of<'r>(
    options: &'r Options,
    record: &'r InputRecord<'_>,
    extra: &[Header<'r>],
) -> Vec<HeaderView<'r>> {
    let own =
        record.headers.iter().map(|(name, value)| HeaderView { name, value: value.as_deref() });
    let common =
        options.headers.iter().map(|(name, value)| HeaderView { name, value: value.as_deref() });
    let extra = extra.iter().map(|header| HeaderView { name: header.key, value: header.value });
    own.chain(common).chain(extra).collect()
}

fn view_of<'r>(
    options: &'r Options,
    record: &'r InputRecord<'_>,
    headers: &'r [HeaderView<'r>],
    read_at_ms: Option<i64>,
) -> RecordView<'r> {
    let topic = options.topic.as_ref().map(|topic| topic.as_str()).or(record.topic.as_deref());
    let timestamp = options.timestamp.map(|time| time.0).or(record.timestamp);
    RecordView {
        topic: topic.unwrap_or_default(),
        partition: record.partition.unwrap_or(-1),
        offset: -1,
        timestamp: timestamp.or(read_at_ms).unwrap_or_else(now_ms),
        batch: BatchMetadata::default(),
        key: record.key.as_deref().or(options.key.as_deref()),
        value: record.value.as_deref().filter(|value| !(options.empty_is_null && value.is_empty())),
        headers,
        offsets: LogOffsets::default(),
        index: 0,
    }
}
