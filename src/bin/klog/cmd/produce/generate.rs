//! `produce --generate`: passes generated records to the [`Sink`].

use std::borrow::Cow;
use std::io::{self, IsTerminal as _, Read as _};
use std::path::Path;

use anyhow::Context as _;
use klog::internal::config::text;
use klog::internal::records::input::{FieldMapping, Framing, RecordParser};
use klog::internal::records::record::InputRecord;
use klog::internal::records::time::now_ms;
use klog::internal::registry::serdes::{FileSelector, RecordPart, Serializer};
use klog::internal::schema::{GenerateOptions, Generator, Scalars, Schema, SchemaType};
use klog::internal::tools::CancellationToken;

use super::encoding::RecordEncoder;
use super::input::InputStats;
use super::options::{Input, Options};
use super::prepared::Ahead;
use super::sink::Sink;
use super::tracker::DeliveryTracker;
use crate::error::{Code, Failure};
use crate::output::{Output, Unit};

/// With `--seed`, times in values start here, at 2026-01-01, and advance by this much per record.
const SEEDED_START_MS: i64 = 1_767_225_600_000;
const SEEDED_STEP_MS: i64 = 1000;
const EXAMPLE_BYTES_MAX: u64 = 16 << 20;
/// At full speed, signals and failures are checked after this many records.
const CHECK_EVERY: u64 = 1024;

/// The generators of a run.
pub struct GeneratedInput<'a> {
    options: &'a Options,
    fields: &'a FieldMapping,
    values: Generator,
    keys: Keys,
    /// Whether values go to the encoder as Avro, which spares writing and parsing JSON.
    sends_avro: bool,
    /// The time of the first record, if times do not follow the clock.
    start_ms: Option<i64>,
}

enum Keys {
    /// Records have no key, or get it from a flag.
    None,
    Numbered(fastrand::Rng, usize),
    Generated(Box<Generator>),
}

/// Fails if a schema file cannot be satisfied or lacks the field of a flag, so that it is not
/// registered.
pub fn check_schema_files(options: &Options) -> anyhow::Result<()> {
    let (true, Framing::Json(fields)) = (options.traffic.generates, &options.framing) else {
        return Ok(());
    };
    for (selector, fields) in
        [(&options.key_schema, &FieldMapping::default()), (&options.value_schema, fields)]
    {
        // The encoder reports a file that cannot be loaded.
        if let Some(selector) = selector
            && let Some(file) = FileSelector::parse(selector, &options.proto_path)
            && let Ok(serializer) = Serializer::bare(&file)
        {
            let required = fields.paths().cloned().collect();
            let plain = GenerateOptions { start_ms: now_ms(), required, ..Default::default() };
            check_fields(&generator_for(&serializer, selector, &plain)?, fields, options)?;
        }
    }
    Ok(())
}

impl<'a> GeneratedInput<'a> {
    /// Returns `None` without `--generate`.
    pub fn new(
        options: &'a Options,
        encoder: &mut RecordEncoder,
    ) -> anyhow::Result<Option<GeneratedInput<'a>>> {
        let traffic = &options.traffic;
        let (true, Framing::Json(fields)) = (traffic.generates, &options.framing) else {
            return Ok(None);
        };
        let start_ms = (traffic.seed.is_some() && !traffic.retimes)
            .then(|| options.timestamp.map_or(SEEDED_START_MS, |time| time.0));
        let seed = traffic.seed.unwrap_or_else(|| fastrand::u64(..));
        let of_values = GenerateOptions {
            seed,
            start_ms: start_ms.unwrap_or_else(now_ms),
            required: fields.paths().cloned().collect(),
            distinct: fields.key.clone().zip(traffic.keys),
        };
        // Another seed keeps the keys independent of the values.
        let of_keys = GenerateOptions {
            seed: !seed,
            required: Vec::new(),
            distinct: traffic.keys.map(|count| (String::new(), count)),
            ..of_values
        };

        let serializer = |part| encoder.serializer(part);
        let values = match serializer(RecordPart::Value).zip(options.value_schema.as_ref()) {
            Some((serializer, name)) => generator_for(serializer, name, &of_values)?,
            None => generator_for_example(&options.input, &of_values)?,
        };
        check_fields(&values, fields, options)?;
        let keys =
            match (serializer(RecordPart::Key).zip(options.key_schema.as_ref()), traffic.keys) {
                _ if fields.key.is_some() || options.key.is_some() => Keys::None,
                (Some((serializer, name)), _) => {
                    Keys::Generated(Box::new(generator_for(serializer, name, &of_keys)?))
                }
                (None, Some(count)) => {
                    Keys::Numbered(fastrand::Rng::with_seed(of_keys.seed), count)
                }
                (None, None) => Keys::None,
            };

        let needs_json = options.tee.is_some() || options.pipeline.is_some();
        let sends_avro = !needs_json && encoder.expect_avro_values();
        Ok(Some(GeneratedInput { options, fields, values, keys, sends_avro, start_ms }))
    }

    /// Sends records until `--count`, a signal or the first failure.
    pub fn run(
        mut self,
        sink: &mut Sink<'_>,
        tracker: &DeliveryTracker,
        shutdown: &CancellationToken,
        stats: &mut InputStats,
        out: Output,
    ) -> anyhow::Result<()> {
        let count = self.options.traffic.count;
        let mut progress = out.progress("produced", count, Unit::Records);
        if sink.writes_stdout() {
            progress.clear();
        }
        let mut parser = RecordParser::new(&self.options.framing).with_schema(sink.table_schema());
        let has_fields = self.fields.paths().next().is_some();
        let mut json = Vec::new();
        let mut key = Vec::new();

        while count != Some(stats.records) {
            let is_due = stats.records < CHECK_EVERY || stats.records.is_multiple_of(CHECK_EVERY);
            if is_due || sink.is_paced() {
                progress.set(stats.records);
                stats.publish();
                if tracker.failed() > 0 {
                    stats.is_cut_short = true;
                    break;
                }
                sink.wait_for_reader(shutdown);
                let is_interrupted = sink.pace(shutdown)?;
                if is_interrupted {
                    stats.is_interrupted = true;
                    stats.is_incomplete = count.is_some();
                    break;
                }
            }

            let elapsed_ms = (stats.records as i64).saturating_mul(SEEDED_STEP_MS);
            let time_ms = self.start_ms.map_or_else(now_ms, |ms| ms.saturating_add(elapsed_ms));
            stats.records += 1;
            self.values.advance(time_ms);
            json.clear();
            if has_fields || !self.sends_avro {
                self.values.write_json(&mut json)?;
            }
            let mut record = if has_fields {
                parser.map_document(self.fields, &json).map_err(unmappable)?
            } else {
                InputRecord::default()
            };

            let value = match self.values.avro() {
                Some(avro) if self.sends_avro => avro,
                Some(_) | None => &json[..],
            };
            record.value = Some(Cow::Borrowed(value));
            self.keys.write_next(time_ms, &mut key)?;
            if !key.is_empty() {
                record.key = Some(Cow::Borrowed(&key));
            }
            stats.bytes += value.len() as u64;
            sink.push(&record, &[], &json, stats.records, Ahead::default())?;
        }
        progress.clear();
        stats.publish();
        Ok(())
    }
}

impl Keys {
    /// Replaces `key` with the next key. It stays empty if there is none.
    fn write_next(&mut self, time_ms: i64, key: &mut Vec<u8>) -> anyhow::Result<()> {
        key.clear();
        match self {
            Keys::None => (),
            Keys::Numbered(rng, count) => {
                key.extend_from_slice(b"key-");
                serde_json::to_writer(key, &rng.usize(1..=*count))?;
            }
            Keys::Generated(generator) => {
                generator.advance(time_ms);
                generator.write_json(key)?;
            }
        }
        Ok(())
    }
}

/// Fails if the value that a new generator holds lacks a field that a flag names.
fn check_fields(
    values: &Generator,
    fields: &FieldMapping,
    options: &Options,
) -> anyhow::Result<()> {
    if fields.paths().next().is_none() {
        return Ok(());
    }
    let mut json = Vec::new();
    values.write_json(&mut json)?;
    RecordParser::new(&options.framing).map_document(fields, &json).map_err(unmappable)?;
    Ok(())
}

fn unmappable(reason: String) -> Failure {
    Failure::usage(format!("in a generated value: {reason}"))
}

/// `name` is the schema as the flag gives it.
fn generator_for(
    serializer: &Serializer,
    name: &str,
    options: &GenerateOptions,
) -> Result<Generator, Failure> {
    let failure = |reason: String| {
        Failure::failed(Code::BadInput, format!("cannot generate records from {name}: {reason}"))
    };
    let schema = match serializer.schema() {
        Some(schema) => schema.clone(),
        None => primitive_schema(serializer)
            .ok_or_else(|| failure("it has several fields; use a schema".to_owned()))?,
    };
    Generator::for_schema(&schema, options).map_err(|error| failure(error.to_string()))
}

/// Returns a schema for the input of a serializer of numbers or UUIDs.
fn primitive_schema(serializer: &Serializer) -> Option<Schema> {
    let accepts =
        |text: &str| serializer.encode(text.as_bytes(), Scalars::Typed, &mut Vec::new()).is_ok();
    let max = [i32::MAX, i16::MAX.into(), i8::MAX.into()]
        .into_iter()
        .find(|max| accepts(&max.to_string()));
    let text = match max {
        Some(max) => format!(r#"{{"type":"integer","minimum":1,"maximum":{max}}}"#),
        None if accepts("00000000-0000-4000-8000-000000000000") => {
            r#"{"type":"string","format":"uuid"}"#.to_owned()
        }
        None => return None,
    };
    Schema::parse(SchemaType::Json, &text, &[]).ok()
}

fn generator_for_example(input: &Input, options: &GenerateOptions) -> anyhow::Result<Generator> {
    let path = match input {
        Input::Files(files) => files.first().map_or(Path::new("-"), |file| file.as_path()),
        Input::Stdin => Path::new("-"),
    };
    let is_stdin = path.as_os_str() == "-";
    let missing = || {
        Failure::usage("--generate needs a schema or an example")
            .hint("add --value-schema SCHEMA, or -l FILE with one JSON document")
    };
    if is_stdin && io::stdin().is_terminal() {
        return Err(missing().into());
    }

    let name = if is_stdin { "stdin".to_owned() } else { path.display().to_string() };
    let reader: Box<dyn io::Read> = if is_stdin {
        Box::new(io::stdin())
    } else {
        Box::new(std::fs::File::open(path).context(name.clone())?)
    };
    let mut bytes = Vec::new();
    reader.take(EXAMPLE_BYTES_MAX + 1).read_to_end(&mut bytes).context(name.clone())?;
    let failure = |reason: String| {
        Failure::failed(Code::BadInput, format!("cannot generate records from {name}: {reason}"))
    };
    if bytes.len() as u64 > EXAMPLE_BYTES_MAX {
        return Err(failure(format!("it exceeds {} MiB", EXAMPLE_BYTES_MAX >> 20)).into());
    }
    let example = text::decode(&bytes).map_err(|error| failure(error.to_string()))?;
    if example.trim().is_empty() {
        return Err(missing().into());
    }
    Ok(Generator::for_example(&example, options).map_err(|error| failure(error.to_string()))?)
}
