//! Decodes keys, values and headers before they are filtered and printed: as `-s` says, or else
//! with the known registry if something needs their content.

use std::io::IsTerminal;
use std::path::PathBuf;

use klog::internal::records::jq::JqFilter;
use klog::internal::records::jsonl::Embed;
use klog::internal::records::record::{HeaderView, RecordView};
use klog::internal::registry::RegistryClient;
use klog::internal::registry::serdes::{
    Decoding, Deserializer, FileSelector, RecordPart, SerdeError,
};
use klog::internal::schema::{AnomalyKind, SchemaType};
use klog::internal::tools::copy::redrive::binary_number;

use super::args::{ConsumeArgs, OutputType, ValueType};
use super::bad_records::{OnError, Problem, ProblemKind};
use crate::context::Context;
use crate::error::{self, Failure};
use crate::output::Output;
use crate::session::registry;

/// The value of `-s` that decodes the binary numbers in well-known headers.
const KNOWN_HEADERS: &str = "headers=auto";

/// The flags that `consume`, `topic copy` and `topic redrive` have in common.
#[derive(Clone, Copy)]
pub struct DecodingFlags<'a> {
    /// The values of `-s`.
    pub deserializers: &'a [String],
    pub registry: Option<&'a str>,
    pub proto_path: &'a [PathBuf],
    pub on_error: OnError,
}

/// Why a key or a value is decoded, which decides what a failure means. The strongest need counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Need {
    Unused,
    /// A terminal shows it. Any failure is only a warning.
    Displayed,
    /// The output may include it. If it does not match a schema, it keeps its stored bytes, because
    /// a big-endian number can look like a schema id.
    Passed,
    /// The result depends on its content, or `-s` was given. A failure makes a bad record.
    Read,
}

/// What is needed of a record's key and value.
#[derive(Clone, Copy, Debug)]
pub struct Needs {
    key: Need,
    value: Need,
}

impl Needs {
    /// Returns what `--grep` and `--jq` need to select records.
    ///
    /// A key is decoded only if a filter names it, because a big-endian number can look like a
    /// schema id and would come out as another topic's record.
    pub fn of_filters(grep: &[String], jq: Option<&JqFilter>) -> Needs {
        let reads = |prefix, member| greps(grep, prefix) || jq.is_some_and(|jq| jq.reads(member));
        let key = if reads("k:", "key") { Need::Read } else { Need::Unused };
        let value = if reads("v:", "value") {
            Need::Read
        } else if jq.is_some_and(|jq| jq.may_select_by("value")) {
            Need::Passed
        } else {
            Need::Unused
        };
        Needs { key, value }
    }

    fn raise(&mut self, other: Needs) {
        self.key = self.key.max(other.key);
        self.value = self.value.max(other.value);
    }

    fn strongest(self) -> Need {
        self.key.max(self.value)
    }
}

/// Which deserializers to use.
#[derive(Debug)]
pub struct DecodingOptions {
    key: Decoding,
    value: Decoding,
    /// From `header:NAME=TYPE`.
    headers: Vec<(String, Decoding)>,
    /// From `headers=auto`.
    decodes_known_headers: bool,
    registry: Option<RegistryClient>,
    /// The failure for a record with a schema id, if `-s avro` has no registry.
    no_registry: Option<Failure>,
    on_error: OnError,
    needs: Needs,
    /// Whether only `--grep` sees the decoded record, and the output has the stored bytes.
    only_selects: bool,
    /// False with `--value text`.
    embeds_value: bool,
    is_structured: bool,
    out: Output,
}

impl DecodingOptions {
    /// Returns `None` if records are filtered and printed as they are stored.
    pub fn new(
        args: &ConsumeArgs,
        jq: Option<&JqFilter>,
        ctx: &Context,
    ) -> anyhow::Result<Option<DecodingOptions>> {
        let out = ctx.out;
        let flags = DecodingFlags {
            deserializers: &args.deserializer,
            registry: args.registry.as_deref(),
            proto_path: &args.proto_path,
            on_error: args.on_error,
        };
        let is_structured = is_structured(args, out);
        let embeds_value = args.value != Some(ValueType::Text);
        if !args.deserializer.is_empty() {
            let options = DecodingOptions::parse(flags, uses_key(args, out), is_structured, ctx)?;
            return Ok(Some(DecodingOptions { embeds_value, ..options }));
        }
        if args.raw || formats_stored_bytes(args) {
            return Ok(None);
        }

        let mut needs = Needs::of_filters(&args.grep, jq);
        let mut only_selects = false;
        // A command or a share group must not get a record whose decoding failed with a warning.
        let is_displayed =
            std::io::stdout().is_terminal() && args.exec.is_none() && args.share.is_none();
        let key = if is_displayed && uses_key(args, out) { Need::Displayed } else { Need::Unused };
        match (jq, args.output) {
            (Some(jq), _) => {
                let key = if jq.may_use("key") { key } else { Need::Unused };
                let value = if jq.may_use("value") { Need::Passed } else { Need::Unused };
                needs.raise(Needs { key, value });
            }
            (None, Some(OutputType::Csv)) => needs.raise(Needs { key, value: Need::Read }),
            (None, _) if is_displayed => needs.raise(Needs { key, value: Need::Displayed }),
            (None, _) => only_selects = true,
        }
        let options = DecodingOptions::automatic(flags, needs, is_structured, ctx)?;
        Ok(options.map(|options| DecodingOptions { embeds_value, only_selects, ..options }))
    }

    /// Returns the options for a run without `-s`, or `None` if nothing is needed or no registry is
    /// known.
    pub fn automatic(
        flags: DecodingFlags<'_>,
        needs: Needs,
        is_structured: bool,
        ctx: &Context,
    ) -> anyhow::Result<Option<DecodingOptions>> {
        if needs.strongest() == Need::Unused {
            return Ok(None);
        }
        let registry = match registry::find(ctx, flags.registry) {
            Ok(None) => return Ok(None),
            Ok(registry) => registry,
            Err(error) if needs.strongest() == Need::Displayed => {
                ctx.out.warn(format!("records are not decoded: {error:#}"));
                return Ok(None);
            }
            Err(error) => return Err(error),
        };
        let [key, value] = [needs.key, needs.value]
            .map(|need| if need == Need::Unused { Decoding::Raw } else { Decoding::Auto });
        let raw = DecodingOptions::parse(flags, false, is_structured, ctx)?;
        Ok(Some(DecodingOptions { key, value, registry, needs, ..raw }))
    }

    /// Returns whether a decoder prints warnings of its own.
    pub fn may_warn(&self) -> bool {
        [self.needs.key, self.needs.value].contains(&Need::Displayed)
    }

    /// Returns whether the output has the stored bytes of the records that are selected.
    pub fn only_selects(&self) -> bool {
        self.only_selects
    }

    /// Applies `--on-error` to a part of a record that cannot be decoded. Adds a problem unless
    /// that is a failure.
    fn handle(&self, failure: Failure, problems: &mut Vec<Problem>) -> Result<(), Failure> {
        let kind = match self.on_error {
            OnError::Fail => {
                return Err(failure.hint(
                    "--on-error skip leaves such records out, and --on-error raw uses their stored \
                     bytes",
                ));
            }
            OnError::Skip => ProblemKind::Skipped,
            OnError::Raw => ProblemKind::NotDecoded,
        };
        problems.push(Problem { kind, message: failure.message });
        Ok(())
    }

    /// Parses the values of `-s`. Keys are decoded only if something reads them. `is_structured` is
    /// set if records become JSON or CSV.
    pub fn parse(
        flags: DecodingFlags<'_>,
        reads_keys: bool,
        is_structured: bool,
        ctx: &Context,
    ) -> anyhow::Result<DecodingOptions> {
        let is_for_headers = |argument: &&String| {
            ["header:", "header=", "headers="].iter().any(|prefix| argument.starts_with(prefix))
        };
        let (for_headers, others): (Vec<&String>, Vec<&String>) =
            flags.deserializers.iter().partition(is_for_headers);
        let (key, value) = parse_all(&others, flags.proto_path)?;
        let key = if reads_keys { key } else { Decoding::Raw };
        let named = for_headers.iter().filter(|argument| argument.as_str() != KNOWN_HEADERS);
        let headers = named.map(|argument| parse_header(argument)).collect::<Result<_, _>>()?;
        let needs_registry = [&key, &value]
            .iter()
            .any(|decoding| matches!(decoding, Decoding::Auto | Decoding::Registered(_)));
        // Avro containers bring their own schema.
        let may_be_containers = [&key, &value]
            .iter()
            .any(|decoding| matches!(decoding, Decoding::Registered(SchemaType::Avro)));
        let mut registry = None;
        let mut no_registry = None;
        if needs_registry {
            match registry::require(ctx, flags.registry).map_err(|error| error::classify(&error)) {
                Ok(client) => registry = Some(client),
                Err(failure) if may_be_containers && failure.code == "no_registry" => {
                    no_registry = Some(failure);
                }
                Err(failure) => return Err(failure.into()),
            }
        }
        Ok(DecodingOptions {
            key,
            value,
            headers,
            decodes_known_headers: for_headers
                .iter()
                .any(|argument| argument.as_str() == KNOWN_HEADERS),
            registry,
            no_registry,
            on_error: flags.on_error,
            needs: Needs { key: Need::Read, value: Need::Read },
            only_selects: false,
            embeds_value: true,
            is_structured,
            out: ctx.out,
        })
    }
}

/// Parses `header:NAME=TYPE`.
fn parse_header(argument: &str) -> Result<(String, Decoding), Failure> {
    let parts = argument.strip_prefix("header:").and_then(|rest| rest.rsplit_once('='));
    match parts.map(|(name, decoding)| (name, Decoding::parse(decoding))) {
        Some((name, Ok(decoding @ (Decoding::Primitive(_) | Decoding::Raw)))) => {
            Ok((name.to_owned(), decoding))
        }
        Some(_) | None => Err(Failure::usage(format!("invalid -s '{argument}'")).hint(
            "use -s headers=auto for Spring Kafka's headers, or -s header:NAME=TYPE with a number \
             type, uuid or a pack string",
        )),
    }
}

/// Returns the decodings of keys and values. `key=` and `value=` override an argument without a
/// prefix.
fn parse_all(
    arguments: &[&String],
    proto_path: &[PathBuf],
) -> Result<(Decoding, Decoding), Failure> {
    let mut key = None;
    let mut value = None;
    let mut both = None;
    for argument in arguments {
        let (slot, name) = match argument.split_once('=') {
            Some(("key", name)) => (&mut key, name),
            Some(("value", name)) => (&mut value, name),
            _ => (&mut both, argument.as_str()),
        };
        let decoding = match FileSelector::parse(name, proto_path) {
            Some(file) => Decoding::Local(file.load()?),
            None => Decoding::parse(name).map_err(|error| {
                Failure::usage(error.to_string())
                    .hint("a schema file must end in .avsc, .proto or .json, or start with ./")
            })?,
        };
        if slot.replace(decoding).is_some() {
            return Err(Failure::usage(format!("-s {argument} conflicts with an earlier -s"))
                .hint("use -s key=TYPE -s value=TYPE"));
        }
    }

    let both = both.unwrap_or(Decoding::Raw);
    // Topics with a value schema often have plain keys.
    let key = key.unwrap_or_else(|| match &both {
        Decoding::Auto | Decoding::Registered(_) => Decoding::Auto,
        Decoding::Raw | Decoding::Local(_) => Decoding::Raw,
        Decoding::Primitive(_) => both.clone(),
    });
    Ok((key, value.unwrap_or(both)))
}

/// Returns whether records become JSON or CSV, which have their own quoting.
fn is_structured(args: &ConsumeArgs, out: Output) -> bool {
    out.json
        || args.json_lines
        || args.jq.is_some()
        || args.output.is_some_and(|output| output != OutputType::Text)
}

/// Returns whether keys are printed or filtered. If not, they cannot fail to decode.
fn uses_key(args: &ConsumeArgs, out: Output) -> bool {
    is_structured(args, out)
        || args.key_delimiter.is_some()
        || args.format.as_ref().is_some_and(|format| format.contains("%k") || format.contains("%K"))
        || greps(&args.grep, "k:")
}

/// Returns whether a value of `--grep` applies to the field with this prefix.
pub fn greps(filters: &[String], prefix: &str) -> bool {
    filters.iter().any(|filter| filter.trim_start_matches('!').starts_with(prefix))
}

/// Returns whether `-f` asks for sizes or bytes, which automatic decoding must not change.
fn formats_stored_bytes(args: &ConsumeArgs) -> bool {
    args.format.as_ref().is_some_and(|format| {
        ["{hex}", "{base64}", "%K", "%V", "%S", "%R"].iter().any(|part| format.contains(part))
    })
}

/// Decodes records into buffers that it reuses.
pub struct RecordDecoder<'a> {
    key: PartDecoder<'a>,
    value: PartDecoder<'a>,
    headers: Vec<(&'a str, Deserializer)>,
    /// The problems of the last record, for the caller to count.
    pub problems: Vec<Problem>,
}

struct PartDecoder<'a> {
    options: &'a DecodingOptions,
    part: RecordPart,
    deserializer: Deserializer,
    buffer: Vec<u8>,
    /// Whether a string with a line break is printed as JSON, so that `produce` reads it as one
    /// record.
    quotes_line_breaks: bool,
    has_warned: bool,
}

impl<'a> RecordDecoder<'a> {
    pub fn new(options: &'a DecodingOptions) -> RecordDecoder<'a> {
        let [key, value] = [(RecordPart::Key, &options.key), (RecordPart::Value, &options.value)]
            .map(|(part, decoding)| {
                let deserializer =
                    Deserializer::new(part, decoding.clone(), options.registry.clone());
                let quotes_line_breaks =
                    !options.is_structured && !matches!(decoding, Decoding::Primitive(_));
                PartDecoder {
                    options,
                    part,
                    deserializer,
                    buffer: Vec::new(),
                    quotes_line_breaks,
                    has_warned: false,
                }
            });
        let headers = options.headers.iter();
        let headers = headers.map(|(name, decoding)| {
            (name.as_str(), Deserializer::new(RecordPart::Value, decoding.clone(), None))
        });
        RecordDecoder { key, value, headers: headers.collect(), problems: Vec::new() }
    }

    /// Calls `f` with the decoded record, and which of its parts `-J` nests. `embed` applies to a
    /// value that was not decoded. Returns `None` if `--on-error` skips the record.
    pub fn decode<T>(
        &mut self,
        record: &RecordView<'_>,
        embed: Embed,
        f: impl FnOnce(&RecordView<'_>, Embed) -> T,
    ) -> Result<Option<T>, Failure> {
        self.problems.clear();
        let texts = self.decode_headers(record)?;
        let decoded = record.headers.iter().zip(&texts);
        let decoded: Vec<_> = decoded
            .map(|(header, text)| HeaderView {
                name: header.name,
                value: text.as_deref().or(header.value),
            })
            .collect();
        let headers = if decoded.is_empty() { record.headers } else { &decoded[..] };
        let embeds_value = self.value.options.embeds_value;
        let key = self.key.decode(record, record.key, &mut self.problems)?;
        let value = self.value.decode(record, record.value, &mut self.problems)?;
        if self.problems.iter().any(|problem| problem.kind == ProblemKind::Skipped) {
            return Ok(None);
        }

        let nests_key = key.is_some_and(|(_, is_json)| is_json);
        let nests_value =
            value.map_or(embed == Embed::Value, |(_, is_json)| is_json && embeds_value);
        let embed = match (nests_key, nests_value) {
            (false, false) => Embed::Nothing,
            (false, true) => Embed::Value,
            (true, false) => Embed::Key,
            (true, true) => Embed::Both,
        };
        let key = key.map(|(text, _)| text).or(record.key);
        let value = value.map(|(text, _)| text).or(record.value);
        Ok(Some(f(&RecordView { key, value, headers, ..*record }, embed)))
    }

    /// Returns the decoded text of each header, or `None` to keep its bytes. The result is empty if
    /// no header is ever decoded.
    fn decode_headers(&mut self, record: &RecordView<'_>) -> Result<Vec<Option<Vec<u8>>>, Failure> {
        let decodes_known = self.value.options.decodes_known_headers;
        if self.headers.is_empty() && !decodes_known {
            return Ok(Vec::new());
        }

        let mut texts = Vec::with_capacity(record.headers.len());
        for header in record.headers {
            let named = self.headers.iter_mut().rfind(|(name, _)| name.as_bytes() == header.name);
            let Some(((name, deserializer), bytes)) = named.zip(header.value) else {
                let number = if decodes_known { binary_number(header) } else { None };
                texts.push(number.map(|number| number.to_string().into_bytes()));
                continue;
            };
            let mut text = Vec::new();
            match deserializer.decode(record.topic, bytes, None, &mut text) {
                Ok(decoded) => texts.push(decoded.map(|_| text)),
                Err(error) => {
                    let message =
                        format!("cannot decode header '{name}' at {}: {error}", position(record));
                    let failure = Failure { message, ..error.into() };
                    self.value.options.handle(failure, &mut self.problems)?;
                    texts.push(None);
                }
            }
        }
        Ok(texts)
    }
}

impl PartDecoder<'_> {
    /// Returns the decoded text and whether it is JSON, or `None` to keep the bytes.
    fn decode(
        &mut self,
        record: &RecordView<'_>,
        bytes: Option<&[u8]>,
        problems: &mut Vec<Problem>,
    ) -> Result<Option<(&[u8], bool)>, Failure> {
        let Some(bytes) = bytes else { return Ok(None) };
        let part = self.part;
        let header = record
            .headers
            .iter()
            .rfind(|header| header.name == part.header().as_bytes())
            .and_then(|header| header.value);
        self.buffer.clear();
        let result =
            self.deserializer.decode_lenient(record.topic, bytes, header, &mut self.buffer);
        let (decoded, anomaly) = match result {
            Ok(Some(decoded)) => decoded,
            Ok(None) => return Ok(None),
            Err(error) => {
                self.on_error(record, error, problems)?;
                return Ok(None);
            }
        };
        if let Some(anomaly) = anomaly {
            let kind = match anomaly.kind {
                AnomalyKind::WireType => ProblemKind::WireType,
                AnomalyKind::TrailingBytes => ProblemKind::TrailingBytes,
            };
            let message =
                format!("the {part} at {}: {}", position(record), decoded.describe(&anomaly));
            problems.push(Problem { kind, message });
        }

        let needs_quotes = !decoded.is_json
            && self.quotes_line_breaks
            && memchr::memchr2(b'\n', b'\r', &self.buffer).is_some();
        if needs_quotes {
            self.buffer = serde_json::Value::from(String::from_utf8_lossy(&self.buffer))
                .to_string()
                .into_bytes();
        }
        Ok(Some((&self.buffer, decoded.is_json || needs_quotes)))
    }

    /// Returns the failure if the error ends the run.
    fn on_error(
        &mut self,
        record: &RecordView<'_>,
        error: SerdeError,
        problems: &mut Vec<Problem>,
    ) -> Result<(), Failure> {
        let part = self.part;
        let message = format!("cannot decode the {part} at {}: {error}", position(record));
        let is_registry_failure = matches!(error, SerdeError::Registry(_));
        let need = match part {
            RecordPart::Key => self.options.needs.key,
            RecordPart::Value => self.options.needs.value,
        };
        if need == Need::Passed && !is_registry_failure {
            return Ok(());
        }
        if need != Need::Displayed {
            // Without a working registry, `--on-error` would apply to every record.
            return match (error, &self.options.no_registry) {
                (SerdeError::Schema(_), Some(no_registry)) => Err(no_registry.clone()),
                (error, _) if is_registry_failure => Err(Failure { message, ..error.into() }),
                (error, _) => self.options.handle(Failure { message, ..error.into() }, problems),
            };
        }

        if !self.has_warned || is_registry_failure {
            self.has_warned = true;
            self.options
                .out
                .warn(format!("{message}; such {part}s are printed as they are stored"));
        }
        if is_registry_failure {
            // Otherwise every record would wait for the registry.
            self.deserializer = Deserializer::new(part, Decoding::Raw, None);
        }
        Ok(())
    }
}

fn position(record: &RecordView<'_>) -> String {
    format!("{}-{}, offset {}", record.topic, record.partition, record.offset)
}
