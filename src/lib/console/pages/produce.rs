//! Produces a new record, or an edited copy of a stored one. Fields that are not edited keep their
//! exact bytes, unless the target topic's subject lacks their schema.

use axum::response::Response;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::topic_schemas::{Expected, Fit, TopicSchemas};
use super::{UNKNOWN_OUTCOME, blocking, dead_letter, record, topic_schemas, topics};
use crate::client::{Header, NewRecord, Producer, RecordMetadata};
use crate::console::error::{PageError, Result};
use crate::console::render;
use crate::console::request::PageRequest;
use crate::console::scan::formats::{Formats, ShownRecord};
use crate::records::command_line::quote;
use crate::records::payload::{as_text, hex, parse_hex};
use crate::records::record::RecordView;
use crate::registry::serdes::{RecordPart, Serializer};
use crate::schema::Scalars;
use crate::tools::copy::redrive::is_error_header;
use crate::tools::write::target::{Origin, Target, TargetRules};
use crate::tools::{Endpoint, Silent};
use crate::types::PartitionIndex;

type Nullable = Option<Vec<u8>>;

pub async fn form(request: &PageRequest) -> Result<Response> {
    let topic = topics::find(request).await?;
    let mut context = if request.has("offset") {
        let record = record::fetch(request).await?;
        blocking(request, move |request| copy_of(request, &record.view(&record.headers()))).await?
    } else {
        let TopicSchemas { parts: [key, value], warning } =
            Box::pin(topic_schemas::detect(request)).await?;
        let field = |expected: Expected, default: Option<&[u8]>| {
            expected.selector().map_or_else(
                || editable(default),
                |schema| json!({ "encoding": "schema", "text": "", "schema": schema }),
            )
        };
        json!({
            "key": field(key, None),
            "value": field(value, Some(b"")),
            "headers": [],
            "warnings": Vec::from_iter(warning),
        })
    };
    let target = context["original_topic"].as_str().unwrap_or(topic.name.as_str()).to_owned();
    context["command"] = json!(request.command("produce").arg(&target));
    context["target"] = json!(target);
    context["has_registry"] = json!(request.console.config.registry.is_some());
    render::page(request, "produce", context)
}

/// Picks an encoding that a textarea preserves. Browsers change carriage returns, so text with one
/// is edited as hex.
fn editable(bytes: Option<&[u8]>) -> Value {
    match bytes.map(|bytes| (bytes, as_text(bytes))) {
        None => json!({ "encoding": "null", "text": "" }),
        Some((_, Some(text))) if !text.contains('\r') => {
            json!({ "encoding": "text", "text": text })
        }
        Some((bytes, _)) => json!({ "encoding": "hex", "text": hex(bytes) }),
    }
}

/// An empty name as text would make a blank row, which is not sent.
fn editable_name(name: &[u8]) -> Value {
    if name.is_empty() { json!({ "encoding": "hex", "text": "" }) } else { editable(Some(name)) }
}

fn copy_of(request: &PageRequest, stored: &RecordView<'_>) -> Result<Value> {
    if stored.headers.len() > record::HEADERS_MAX {
        return Err(PageError::invalid(format!(
            "the record has more than {} headers, too many to edit here",
            record::HEADERS_MAX
        )));
    }

    let ShownRecord { record, decoded, .. } =
        Formats::parse(request)?.show(&request.console, stored)?;
    let shown = record.view(&[]);
    let texts = [shown.key, shown.value]
        .map(|bytes| String::from_utf8_lossy(bytes.unwrap_or_default()).into_owned());
    let field = |index: usize, bytes: Option<&[u8]>| {
        let (Some(bytes), Some(decoded)) =
            (bytes, decoded[index].filter(|decoded| decoded.schema.is_some()))
        else {
            return editable(bytes);
        };
        let text =
            if decoded.is_json { texts[index].clone() } else { json!(texts[index]).to_string() };
        let part = [RecordPart::Key, RecordPart::Value][index];
        let schema = topic_schemas::selector(request, stored, part).unwrap_or_default();
        let original = STANDARD.encode(bytes);
        json!({
            "encoding": "schema",
            "text": text,
            "schema": schema,
            "writer": schema,
            "original": original,
            "digest": digest(&schema, &text),
        })
    };

    // As in a redrive, a dead letter returns to its topic without the error headers.
    let original_topic = dead_letter::original_topic(stored.headers);
    let mut warnings = Vec::new();
    if original_topic.is_some() && stored.key.is_none() && stored.value.is_none() {
        warnings.push("This dead letter has only headers. Redrive it to send the original record.");
    }
    let headers: Vec<_> = stored
        .headers
        .iter()
        .filter(|header| original_topic.is_none() || !is_error_header(header.name))
        .map(|header| [editable_name(header.name), editable(header.value)])
        .collect();
    Ok(json!({
        "key": field(0, stored.key),
        "value": field(1, stored.value),
        "headers": headers,
        "original_topic": original_topic.as_ref().map(|topic| topic.as_str()),
        "warnings": warnings,
    }))
}

/// Detects whether a decoded field was edited. Encoding it again could reorder maps or drop unknown
/// fields.
fn digest(schema: &str, text: &str) -> String {
    render::digest(&format!("{schema}\n{text}"))
}

pub async fn send(request: &PageRequest) -> Result<Response> {
    let topic = request.topic()?;
    let partition = request.number("partition")?.and_then(PartitionIndex::new);
    let (request, mut risks) = Box::pin(with_topic_schemas(request)).await?;
    let request = &request;
    let draft = blocking(request, Draft::parse).await?;
    if request.has("preview") {
        let command = request
            .command("produce")
            .arg(&topic)
            .flag("-p", request.text("partition"))
            .switch("-J", true);
        return render::preview(format!(
            "printf '%s\\n' {} | {command}",
            quote(&draft.envelope().to_string())
        ));
    }

    // The shared client's short timeouts reveal an outage before the record is in doubt.
    let reached = topics::find(request).await;
    reached.map_err(|error| error.with_line("The record was not sent."))?;
    risks.extend(Box::pin(risk_of_text(request)).await?);
    if !risks.is_empty() {
        let question = format!("{}\n\nProduce the record anyway?", risks.join("\n"));
        if let Some(dialog) = render::unless_confirmed(request, &question) {
            return Ok(dialog);
        }
    }

    let (partition, stored) =
        blocking(request, move |request| write(request, &draft, partition)).await?;
    let offset =
        stored.base_offset.map(|offset| format!(" at offset {offset}")).unwrap_or_default();
    render::done(
        format!("Produced to partition {partition}{offset}"),
        format!("/topics/{topic}/records"),
    )
}

/// Lets the target topic decide the schema of each part for which the user has not named one. Also
/// returns why its consumers may be unable to read a schema that a copy keeps.
async fn with_topic_schemas(request: &PageRequest) -> Result<(PageRequest, Vec<String>)> {
    let is_open = |part: &RecordPart| {
        let param = |name: &str| request.text(&format!("{part}_{name}"));
        param("encoding") == "schema" && ["", param("writer")].contains(&param("schema"))
    };
    let parts = Vec::from_iter([RecordPart::Key, RecordPart::Value].into_iter().filter(is_open));
    if parts.is_empty() {
        return Ok((request.clone(), Vec::new()));
    }
    let schemas = topic_schemas::detect(request).await?;
    blocking(request, move |request| {
        let mut request = request.clone();
        let mut risks = Vec::new();
        for part in parts {
            let field = format!("{part}_schema");
            let is_copy = request.has(&format!("{part}_original"));
            request = match schemas.parts[part as usize].selector() {
                _ if is_copy => {
                    let (schema, risk) = schema_of_copy(&request, &schemas, part)?;
                    risks.extend(risk);
                    request.replacing(&field, schema)
                }
                Some(selector) => request.replacing(&field, selector.to_owned()),
                None => request.replacing(&format!("{part}_encoding"), "text".to_owned()),
            };
        }
        Ok((request, risks))
    })
    .await
}

/// Returns the schema for a part of a stored record, and the risk if it is not the target's.
fn schema_of_copy(
    request: &PageRequest,
    schemas: &TopicSchemas,
    part: RecordPart,
) -> Result<(String, Option<String>)> {
    let param = |suffix: &str| request.text(&format!("{part}{suffix}"));
    let writer = param("_writer");
    let topic = request.topic()?;
    let fit = if request.text("copied_from") == topic.as_str() {
        Fit::Fits
    } else {
        schemas.fit(request, part, writer)?
    };
    // No selector names a schema GUID, so only the stored bytes can keep one.
    let is_unusable = writer.is_empty() && param("_digest") != digest(writer, param(""));
    let kept = match schemas.parts[part as usize].selector() {
        Some(selector) if is_unusable => selector,
        Some(_) | None => writer,
    };
    Ok(match fit {
        Fit::Fits => (kept.to_owned(), None),
        Fit::Needs(selector) => (selector, None),
        Fit::Doubtful(risk) => (kept.to_owned(), Some(risk)),
    })
}

/// Writes the record with a client of its own.
fn write(
    request: &PageRequest,
    draft: &Draft,
    partition: Option<PartitionIndex>,
) -> Result<(PartitionIndex, RecordMetadata)> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(PageError::internal)?;
    let client = runtime.block_on(request.console.dedicated_client())?;
    let endpoint = Endpoint { client: &client, runtime: &runtime };
    let producer = runtime.block_on(async { Producer::new(&client, |_| {}) });
    let mut target = Target::new(endpoint, request.topic()?, TargetRules::default(), &Silent);
    target.attach(&producer)?;

    let headers: Vec<_> =
        draft.headers.iter().map(|(key, value)| Header { key, value: value.as_deref() }).collect();
    let mut record = NewRecord {
        key: draft.key.as_deref(),
        value: draft.value.as_deref(),
        headers: &headers,
        timestamp: None,
        partition,
    };
    let admitted = target.admit(&mut record, Origin::default());
    admitted.map_err(|error| PageError::from(error).with_line("The record was not sent."))?;
    runtime.block_on(target.writer().send(&record)).map_err(|error| {
        let is_in_doubt = error.is_retriable();
        let error = PageError::from(error);
        if is_in_doubt { error.with_line(UNKNOWN_OUTCOME) } else { error }
    })
}

/// Explains why consumers may be unable to read a key or value that is sent as text.
async fn risk_of_text(request: &PageRequest) -> Result<Option<String>> {
    let is_text = |part: RecordPart| request.text(&format!("{part}_encoding")) == "text";
    let parts = [RecordPart::Key, RecordPart::Value];
    if !parts.into_iter().any(is_text) {
        return Ok(None);
    }
    let TopicSchemas { parts: expected, warning } =
        Box::pin(topic_schemas::detect(request)).await?;
    let topic = request.topic()?;
    let mut parts = parts.into_iter().zip(expected);
    let mismatch = parts.find(|(part, expected)| is_text(*part) && expected.selector().is_some());
    let risk = mismatch.map(|(part, _)| {
        format!(
            "The {part}s of {topic} have a schema. Its consumers may fail on a record without one."
        )
    });
    let doubt = warning.map(|warning| format!("{warning}\nThe value would be sent as plain text."));
    Ok(if is_text(RecordPart::Value) { risk.or(doubt) } else { risk })
}

/// The record that the form describes.
#[derive(Default)]
struct Draft {
    key: Nullable,
    value: Nullable,
    headers: Vec<(Vec<u8>, Nullable)>,
}

impl Draft {
    fn parse(request: &PageRequest) -> Result<Draft> {
        let column = |name: &str, label| -> Result<Vec<Nullable>> {
            request
                .all(&format!("{name}_encoding"))
                .zip(request.all(name))
                .map(|(encoding, text)| bytes_of(label, encoding, text))
                .collect()
        };
        let names = column("header_name", "header name")?;
        let values = column("header_value", "header value")?;
        if names.len() != values.len() || names.contains(&None) {
            return Err(PageError::invalid("each header needs a name and a value"));
        }
        let mut draft = Draft::default();
        let rows = names.into_iter().flatten().zip(values).zip(request.all("header_name_encoding"));
        for ((name, value), name_encoding) in rows {
            let is_blank = name_encoding == "text"
                && name.is_empty()
                && value.as_ref().is_none_or(Vec::is_empty);
            if !is_blank {
                draft.headers.push((name, value));
            }
        }
        draft.key = draft.parse_part(request, RecordPart::Key)?;
        draft.value = draft.parse_part(request, RecordPart::Value)?;
        Ok(draft)
    }

    fn parse_part(&mut self, request: &PageRequest, part: RecordPart) -> Result<Nullable> {
        let param = |suffix: &str| request.text(&format!("{part}{suffix}"));
        let text = param("");
        let schema = param("_schema");
        if param("_encoding") != "schema" {
            return bytes_of(&part.to_string(), param("_encoding"), text);
        }
        if param("_digest") == digest(schema, text) {
            return STANDARD.decode(param("_original")).map(Some).map_err(PageError::invalid);
        }
        if schema.is_empty() {
            return Err(PageError::invalid(format!(
                "name the {part} schema: SUBJECT[:VERSION] or id:N, then #MESSAGE for Protobuf"
            )));
        }

        let registry = request
            .console
            .config
            .registry
            .as_ref()
            .ok_or_else(|| PageError::invalid("no schema registry is configured"))?;
        let mut bytes = Vec::new();
        Serializer::registered(registry, schema, Some(&part.subject(request.topic()?.as_str())))
            .and_then(|serializer| serializer.encode(text.as_bytes(), Scalars::Typed, &mut bytes))
            .map_err(|error| PageError::invalid(format!("cannot encode the {part}: {error}")))?;

        // The schema id is now in the payload, and consumers would prefer one in a header.
        self.headers.retain(|(name, _)| name != part.header().as_bytes());
        Ok(Some(bytes))
    }

    /// Returns the input line of `klog produce -J`.
    fn envelope(&self) -> Value {
        let field = |name: &str, bytes: Option<&[u8]>| match bytes
            .map(|bytes| as_text(bytes).ok_or(bytes))
            .transpose()
        {
            Ok(text) => (name.to_owned(), json!(text)),
            Err(binary) => (format!("{name}_b64"), json!(STANDARD.encode(binary))),
        };
        let mut envelope = Value::from_iter([
            field("key", self.key.as_deref()),
            field("value", self.value.as_deref()),
        ]);
        if !self.headers.is_empty() {
            let headers = self
                .headers
                .iter()
                .map(|(name, value)| [field("name", Some(name)), field("value", value.as_deref())]);
            envelope["headers"] = headers.map(Value::from_iter).collect();
        }
        envelope
    }
}

fn bytes_of(label: &str, encoding: &str, text: &str) -> Result<Nullable> {
    match encoding {
        "null" => Ok(None),
        "text" => Ok(Some(text.into())),
        "hex" => parse_hex(text).map(Some).ok_or_else(|| {
            PageError::invalid(format!("invalid {label}: expected hex bytes such as 00 ff 1a"))
        }),
        _ => Err(PageError::invalid(format!(
            "unknown encoding '{encoding}' for the {label}: use text, hex or null"
        ))),
    }
}
