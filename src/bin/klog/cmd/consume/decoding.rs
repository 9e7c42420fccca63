//! `consume -s`: decodes keys, values and headers before they are filtered and printed.

use std::io::IsTerminal;

use klog::registry::RegistryClient;
use klog::registry::serdes::{Decoding, Deserializer, FileSelector, RecordPart, SerdeError};
use klog::toolkit::format::jsonl::Embed;
use klog::toolkit::format::record::{HeaderView, RecordView};
use klog::toolkit::redrive::binary_number;

use super::args::{ConsumeArgs, OutputType, ValueType};
use crate::context::Context;
use crate::error::Failure;
use crate::output::Output;
use crate::session::registry;

/// The value of `-s` that decodes the binary numbers in well-known headers.
const KNOWN_HEADERS: &str = "headers=auto";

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
    /// Decoding was not requested, so a failure is only a warning.
    is_implicit: bool,
    /// False with `--value text`.
    embeds_value: bool,
    is_structured: bool,
    out: Output,
}

impl DecodingOptions {
    /// Returns `None` if records are printed as they are stored.
    pub fn new(args: &ConsumeArgs, ctx: &Context) -> anyhow::Result<Option<DecodingOptions>> {
        let out = ctx.out;
        let url = args.registry.as_deref();
        let is_implicit = args.deserializer.is_empty();
        if is_implicit
            && (args.raw || !std::io::stdout().is_terminal() || formats_stored_bytes(args))
        {
            return Ok(None);
        }

        let options = if is_implicit {
            let registry = match registry::find(ctx, url) {
                Ok(None) => return Ok(None),
                Ok(registry) => registry,
                Err(error) => {
                    out.warn(format!("records are not decoded: {error:#}"));
                    return Ok(None);
                }
            };
            let key = if uses_key(args, out) { Decoding::Auto } else { Decoding::Raw };
            let raw = DecodingOptions::parse(&[], url, false, is_structured(args, out), ctx)?;
            DecodingOptions { key, value: Decoding::Auto, registry, is_implicit, ..raw }
        } else {
            DecodingOptions::parse(
                &args.deserializer,
                url,
                uses_key(args, out),
                is_structured(args, out),
                ctx,
            )?
        };
        Ok(Some(DecodingOptions { embeds_value: args.value != Some(ValueType::Text), ..options }))
    }

    /// Returns whether decoding was not requested.
    pub fn is_implicit(&self) -> bool {
        self.is_implicit
    }

    /// Parses the values of `-s`. Keys are decoded only if something reads them. `is_structured` is
    /// set if records become JSON or CSV.
    pub fn parse(
        arguments: &[String],
        url: Option<&str>,
        reads_keys: bool,
        is_structured: bool,
        ctx: &Context,
    ) -> anyhow::Result<DecodingOptions> {
        let is_for_headers = |argument: &&String| {
            ["header:", "header=", "headers="].iter().any(|prefix| argument.starts_with(prefix))
        };
        let (for_headers, others): (Vec<&String>, Vec<&String>) =
            arguments.iter().partition(is_for_headers);
        let (key, value) = parse_all(&others)?;
        let key = if reads_keys { key } else { Decoding::Raw };
        let named = for_headers.iter().filter(|argument| argument.as_str() != KNOWN_HEADERS);
        let headers = named.map(|argument| parse_header(argument)).collect::<Result<_, _>>()?;
        let needs_registry = [&key, &value]
            .iter()
            .any(|decoding| matches!(decoding, Decoding::Auto | Decoding::Registered(_)));
        let registry = if needs_registry { Some(registry::require(ctx, url)?) } else { None };
        Ok(DecodingOptions {
            key,
            value,
            headers,
            decodes_known_headers: for_headers
                .iter()
                .any(|argument| argument.as_str() == KNOWN_HEADERS),
            registry,
            is_implicit: false,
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
fn parse_all(arguments: &[&String]) -> Result<(Decoding, Decoding), Failure> {
    let mut key = None;
    let mut value = None;
    let mut both = None;
    for argument in arguments {
        let (slot, name) = match argument.split_once('=') {
            Some(("key", name)) => (&mut key, name),
            Some(("value", name)) => (&mut value, name),
            _ => (&mut both, argument.as_str()),
        };
        let decoding = match FileSelector::parse(name) {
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
        || args.grep.iter().any(|filter| filter.trim_start_matches('!').starts_with("k:"))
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
        RecordDecoder { key, value, headers: headers.collect() }
    }

    /// Calls `f` with the decoded record, and which of its parts `-J` nests. `embed` applies to a
    /// value that was not decoded.
    pub fn decode<T>(
        &mut self,
        record: &RecordView<'_>,
        embed: Embed,
        f: impl FnOnce(&RecordView<'_>, Embed) -> T,
    ) -> Result<T, Failure> {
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
        let key = self.key.decode(record, record.key)?;
        let value = self.value.decode(record, record.value)?;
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
        Ok(f(&RecordView { key, value, headers, ..*record }, embed))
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
            let decoded =
                deserializer.decode(record.topic, bytes, None, &mut text).map_err(|error| {
                    let message = format!(
                        "cannot decode header '{name}' at {}-{}, offset {}: {error}",
                        record.topic, record.partition, record.offset
                    );
                    Failure { message, ..error.into() }
                })?;
            texts.push(decoded.map(|_| text));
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
    ) -> Result<Option<(&[u8], bool)>, Failure> {
        let Some(bytes) = bytes else { return Ok(None) };
        let part = self.part;
        let header = record
            .headers
            .iter()
            .rfind(|header| header.name == part.header().as_bytes())
            .and_then(|header| header.value);
        self.buffer.clear();
        let error = match self.deserializer.decode(record.topic, bytes, header, &mut self.buffer) {
            Ok(Some(decoded))
                if !decoded.is_json
                    && self.quotes_line_breaks
                    && memchr::memchr2(b'\n', b'\r', &self.buffer).is_some() =>
            {
                self.buffer = serde_json::Value::from(String::from_utf8_lossy(&self.buffer))
                    .to_string()
                    .into_bytes();
                return Ok(Some((&self.buffer, true)));
            }
            Ok(decoded) => return Ok(decoded.map(|decoded| (&self.buffer[..], decoded.is_json))),
            Err(error) => error,
        };

        let message = format!(
            "cannot decode the {part} at {}-{}, offset {}: {error}",
            record.topic, record.partition, record.offset
        );
        let is_registry_failure = matches!(error, SerdeError::Registry(_));
        if !self.options.is_implicit {
            let failure = Failure { message, ..error.into() };
            return Err(if is_registry_failure {
                failure
            } else {
                failure.hint(format!("-s {part}=raw prints {part}s as they are stored"))
            });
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
        Ok(None)
    }
}
