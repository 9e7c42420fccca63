//! Produces a new record, or an edited copy of a stored one. Fields that are not edited keep their
//! exact bytes.

use axum::response::Response;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::topic_schemas::TopicSchemas;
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
        let TopicSchemas { selectors: [key, value], warning } =
            Box::pin(topic_schemas::detect(request)).await?;
        let field = |schema: Option<String>, default: Option<&[u8]>| {
            schema.map_or_else(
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
        .map(|header| [Some(header.name), header.value].map(editable))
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
    STANDARD.encode(<sha2::Sha256 as sha2::Digest>::digest(format!("{schema}\n{text}")))
}

pub async fn send(request: &PageRequest) -> Result<Response> {
    let topic = request.topic()?;
    let partition = request.number("partition")?.and_then(PartitionIndex::new);
    let request = &Box::pin(with_topic_schemas(request)).await?;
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
    if !request.has("confirmed")
        && let Some(risk) = Box::pin(risk_of_text(request)).await?
    {
        return render::confirm(format!("{risk}\n\nProduce plain text anyway?"), "on");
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

/// Fills an empty schema field with the topic's schema. Without one, that part is sent as text.
async fn with_topic_schemas(request: &PageRequest) -> Result<PageRequest> {
    let mut request = request.clone();
    for (index, part) in [RecordPart::Key, RecordPart::Value].into_iter().enumerate() {
        let [encoding, schema] = ["encoding", "schema"].map(|name| format!("{part}_{name}"));
        if request.text(&encoding) != "schema" || request.has(&schema) {
            continue;
        }
        request = match topic_schemas::detect(&request).await?.selectors[index].take() {
            Some(selector) => request.replacing(&schema, selector),
            None => request.replacing(&encoding, "text".to_owned()),
        };
    }
    Ok(request)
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
    let TopicSchemas { selectors, warning } = Box::pin(topic_schemas::detect(request)).await?;
    let topic = request.topic()?;
    let mismatch =
        parts.into_iter().zip(selectors).find(|(part, schema)| is_text(*part) && schema.is_some());
    let risk = mismatch.map(|(part, _)| {
        format!(
            "The {part}s of {topic} have a schema. Its consumers may fail on a record without one."
        )
    });
    Ok(if is_text(RecordPart::Value) { risk.or(warning) } else { risk })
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
        let mut draft = Draft {
            headers: names.into_iter().flatten().zip(values).collect(),
            ..Draft::default()
        };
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
