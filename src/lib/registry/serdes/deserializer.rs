//! Decodes keys or values, with the schema that each one names or with a given one.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use super::glue::{self, has_glue_header};
use super::payload::{Payload, PayloadCodec, redact};
use super::prefix::Tagged;
use super::{LocalSchema, Primitive, RecordPart, SchemaId, SerdeError};
use crate::registry::{RegistryClient, RegistryError};
use crate::schema::{
    Anomaly, DataError, Declaration, DecodeOptions, Scalars, SchemaType, decode_container,
};

/// Binary data can look like any number of ids. The cache is emptied at this size.
const CACHED_SCHEMAS_MAX: usize = 1000;
/// After a failed request, look-ups fail at once for this long, and for a multiple of the time that
/// the request took. Otherwise every record would wait for a registry that is down.
const BACKOFF_MIN: Duration = Duration::from_secs(1);
const BACKOFF_FACTOR: u32 = 4;
/// Why a key or a value with Glue's header cannot be decoded.
pub const NEEDS_GLUE: &str =
    "its schema is in AWS Glue, so it needs the registry glue://REGION/REGISTRY";

/// How to decode a key or a value.
#[derive(Clone, Debug)]
pub enum Decoding {
    /// With the registry if the record has a schema id. Otherwise only if it is an Avro container.
    Auto,
    /// Not at all.
    Raw,
    /// With the registry. Every record must name a schema of this type, or be a container of it.
    Registered(SchemaType),
    /// As numbers or a UUID.
    Primitive(Primitive),
    /// With a schema file, unless the registry has the schema that the record names.
    Local(LocalSchema),
}

impl Decoding {
    /// Parses a name or a pack string.
    pub fn parse(text: &str) -> Result<Decoding, SerdeError> {
        const EXPECTED: &str = "auto, avro, protobuf, json-schema, int32, int64, double, uuid, \
             window, session, raw or a pack string such as '>q'";
        let unknown =
            || SerdeError::Schema(format!("unknown deserializer '{text}': expected {EXPECTED}"));
        Ok(match text {
            "auto" => Decoding::Auto,
            "raw" | "string" => Decoding::Raw,
            "avro" => Decoding::Registered(SchemaType::Avro),
            "protobuf" => Decoding::Registered(SchemaType::Protobuf),
            "json-schema" => Decoding::Registered(SchemaType::Json),
            _ => Decoding::Primitive(Primitive::parse(text).ok_or_else(unknown)?),
        })
    }
}

/// Describes the output of [`Deserializer::decode`].
#[derive(Clone, Copy, Debug)]
pub struct Decoded {
    /// The registered schema that was used.
    pub schema: Option<(SchemaType, SchemaId)>,
    /// False for unquoted text, such as a UUID.
    pub is_json: bool,
    layout: Layout,
}

/// What the decoded bytes consist of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Layout {
    Primitive,
    Container,
    /// A payload of the schema file, without a schema id.
    Bare,
    /// A schema id, in a header or before the payload.
    Tagged,
    /// Like `Tagged`, for the Protobuf message that was named with the schema file.
    Named,
}

impl Decoded {
    /// JSON that no schema describes.
    pub const JSON: Decoded = Decoded { schema: None, is_json: true, layout: Layout::Primitive };

    /// Returns whether a schema describes the data.
    pub fn has_schema(&self) -> bool {
        self.layout != Layout::Primitive
    }

    /// Returns whether the output is the unquoted text of a schema that is a single string.
    pub fn is_schema_string(&self) -> bool {
        self.has_schema() && !self.is_json
    }

    /// Returns whether [`DecodeOptions`] applied.
    pub fn has_options(&self) -> bool {
        !matches!(self.layout, Layout::Primitive | Layout::Container)
    }

    /// Describes an anomaly of the payload, with the id of its schema.
    pub fn describe(&self, anomaly: &Anomaly) -> String {
        match self.schema {
            Some((_, id)) => format!("{} (schema {id})", anomaly.error),
            None => anomaly.error.to_string(),
        }
    }
}

/// Decodes keys or values, and caches the schemas that they name.
#[derive(Debug)]
pub struct Deserializer {
    decoding: Decoding,
    registry: Option<RegistryClient>,
    part: RecordPart,
    /// The topic of the last record that named a schema.
    topic: String,
    /// The schemas of `topic`. An id can mean another schema in another topic, because each context
    /// has its own ids.
    schemas: Schemas,
    other_topics: HashMap<String, Schemas>,
    /// The number of schemas in `schemas` and `other_topics`.
    schemas_count: usize,
    /// For each topic and id, the result of [`Deserializer::is_binary_key`].
    foreign_ids: HashMap<String, HashMap<i32, bool>>,
    /// The last failure of the registry, and when to try again.
    outage: Option<(RegistryError, Instant)>,
}

type Schemas = HashMap<SchemaId, Result<PayloadCodec, SerdeError>, foldhash::fast::RandomState>;

impl Deserializer {
    /// Creates a deserializer. Without a registry, [`Decoding::Auto`] decodes nothing.
    pub fn new(
        part: RecordPart,
        decoding: Decoding,
        registry: Option<RegistryClient>,
    ) -> Deserializer {
        Deserializer {
            decoding,
            registry,
            part,
            topic: String::new(),
            schemas: Schemas::default(),
            other_topics: HashMap::new(),
            schemas_count: 0,
            foreign_ids: HashMap::new(),
            outage: None,
        }
    }

    /// Returns whether the decoding is [`Decoding::Auto`].
    pub fn is_auto(&self) -> bool {
        matches!(self.decoding, Decoding::Auto)
    }

    /// Returns the reason if `bytes` need the other kind of registry. It quotes no data.
    pub fn registry_mismatch(&self, bytes: &[u8], header: Option<&[u8]>) -> Option<&'static str> {
        let registry = self.registry.as_ref()?;
        let uses_registry = matches!(self.decoding, Decoding::Auto | Decoding::Registered(_));
        if !uses_registry || !has_schema_id(bytes, header) {
            return None;
        }
        match (header.is_none() && has_glue_header(bytes), registry.is_glue()) {
            (true, false) => Some(NEEDS_GLUE),
            (false, true) => Some("its schema id needs a Confluent registry, not AWS Glue"),
            (true, true) | (false, false) => None,
        }
    }

    /// Appends the decoded form of `bytes`, or returns `None` if they are to be shown unchanged.
    /// `header` is the value of the last [schema id header](RecordPart::header).
    ///
    /// An `Anomaly` is an error. A caller that can show a warning uses [`Self::decode_lenient`].
    pub fn decode(
        &mut self,
        topic: &str,
        bytes: &[u8],
        header: Option<&[u8]>,
        out: &mut Vec<u8>,
    ) -> Result<Option<Decoded>, SerdeError> {
        let start = out.len();
        match self.decode_lenient(DecodeOptions::default(), topic, bytes, header, out)? {
            Some((decoded, Some(anomaly))) => {
                out.truncate(start);
                Err(SerdeError::Data(decoded.describe(&anomaly)))
            }
            Some((decoded, None)) => Ok(Some(decoded)),
            None => Ok(None),
        }
    }

    /// Like [`Self::decode`], but reads past an `Anomaly` and returns it.
    pub fn decode_lenient(
        &mut self,
        options: DecodeOptions<'_>,
        topic: &str,
        bytes: &[u8],
        header: Option<&[u8]>,
        out: &mut Vec<u8>,
    ) -> Result<Option<(Decoded, Option<Anomaly>)>, SerdeError> {
        if header.is_none()
            && let Some(json) = self.read_container(bytes)?
        {
            out.extend_from_slice(&json);
            let decoded = Decoded { schema: None, is_json: true, layout: Layout::Container };
            return Ok(Some((decoded, None)));
        }

        let has_id = has_schema_id(bytes, header)
            && (header.is_some() || !self.is_binary_key(topic, bytes)?);
        let required_type = match &self.decoding {
            Decoding::Auto if has_id && self.registry.is_some() => None,
            Decoding::Auto | Decoding::Raw => return Ok(None),
            Decoding::Registered(schema_type) => Some(*schema_type),
            Decoding::Primitive(primitive) => {
                let is_json = primitive.decode(bytes, out)?;
                let decoded = Decoded { schema: None, is_json, layout: Layout::Primitive };
                return Ok(Some((decoded, None)));
            }
            Decoding::Local(local) => {
                let local = local.clone();
                let is_tagged = has_id && !local.is_bare;
                let inflated = if is_tagged { glue::inflate(bytes, header)? } else { bytes.into() };
                let tagged = if is_tagged { Tagged::read(&inflated, header) } else { None };
                let bytes = &*inflated;
                return self.decode_local(&local, options, topic, bytes, tagged, out).map(Some);
            }
        };

        let bytes = &*glue::inflate(bytes, header)?;
        let tagged = Tagged::read(bytes, header).ok_or_else(|| missing_id_error(bytes, header))?;
        let id = tagged.id;
        let codec = self.look_up(topic, id)?.as_ref().map_err(SerdeError::clone)?;
        decode_registered(codec, required_type, options, tagged, out).map(Some)
    }

    /// Returns whether `bytes` are a 64-bit number or a UUID that only starts like a schema id.
    /// Without a chosen deserializer, such a key is decoded only with a schema that belongs to it.
    fn is_binary_key(&mut self, topic: &str, bytes: &[u8]) -> Result<bool, SerdeError> {
        let may_be_binary = self.part == RecordPart::Key && matches!(bytes.len(), 8 | 16);
        if !may_be_binary || !self.is_auto() {
            return Ok(false);
        }
        let (Some(registry), Some(Tagged { id: SchemaId::Id(id), .. })) =
            (&self.registry, Tagged::read(bytes, None))
        else {
            return Ok(false);
        };
        if registry.is_glue() {
            return Ok(true);
        }
        if let Some(known) = self.foreign_ids.get(topic).and_then(|ids| ids.get(&id)) {
            return Ok(*known);
        }

        let registry = registry.clone();
        let subject = self.part.subject(topic);
        let is_foreign = match self.look_up(topic, SchemaId::Id(id))? {
            // If the topic's keys have a subject, a missing id is damage or a wrong registry.
            Err(SerdeError::Data(_)) => match registry.versions(&subject, false) {
                Err(error) if error.is_not_found() => true,
                Err(RegistryError::Rejected { status: 403, .. }) | Ok(_) => false,
                Err(error) => return Err(error.into()),
            },
            Err(_) | Ok(_) => {
                // The name of a dead-letter topic or a mirror's copy contains the original's.
                let is_of_others = |subject: &String| match subject.strip_suffix("-key") {
                    Some(owner) => bytes.len() == 8 && !topic.contains(owner),
                    None => subject.ends_with("-value"),
                };
                let subjects = registry.subjects_of(id, &subject)?;
                !subjects.is_empty() && subjects.iter().all(is_of_others)
            }
        };
        let ids = self.foreign_ids.entry(topic.to_owned()).or_default();
        if ids.len() >= CACHED_SCHEMAS_MAX {
            ids.clear();
        }
        ids.insert(id, is_foreign);
        Ok(is_foreign)
    }

    /// Returns a hash of the registered schema that `bytes` start with, and their payload. If both are
    /// equal for two records, so are the decoded forms. Returns `None` unless that is certain.
    pub fn identify<'b>(&mut self, topic: &str, bytes: &'b [u8]) -> Option<(u128, &'b [u8])> {
        if self.registry.is_none()
            || !has_schema_id(bytes, None)
            || glue::is_compressed(bytes, None)
        {
            return None;
        }
        let tagged = Tagged::read(bytes, None)?;
        let codec = self.look_up(topic, tagged.id).ok()?.as_ref().ok()?;
        Some((codec.identity?, tagged.payload))
    }

    /// Appends `input` in the encoding of `original`, which the last call has decoded as `decoded`.
    /// The error quotes no data.
    pub fn encode_like(
        &self,
        decoded: Decoded,
        original: &[u8],
        header: Option<&[u8]>,
        input: &[u8],
        scalars: Scalars,
        out: &mut Vec<u8>,
    ) -> Result<(), String> {
        let codec = match (decoded.layout, decoded.schema, &self.decoding) {
            (Layout::Container, ..) => {
                return Err("it is an Avro container, so the result needs a schema".to_owned());
            }
            (_, Some((_, id)), _) => self.schemas.get(&id).and_then(|codec| codec.as_ref().ok()),
            (_, None, Decoding::Primitive(primitive)) => {
                return primitive.encode(input, out).map_err(|error| redact(&error, None));
            }
            (_, None, Decoding::Local(local)) => Some(&local.codec),
            (_, None, Decoding::Auto | Decoding::Raw | Decoding::Registered(_)) => None,
        };
        let codec = codec.expect("the schema of the last record is cached");
        encode_after_prefix(codec, decoded, original, header, input, scalars, out)
            .map_err(|error| redact(&error, Some(&codec.schema)))
    }

    /// Returns what the schema of `original`, which the last call has decoded as `decoded`, says
    /// about the field at `path`.
    pub fn declares(
        &self,
        decoded: Decoded,
        original: &[u8],
        header: Option<&[u8]>,
        path: &[&str],
    ) -> Declaration {
        let codec = match (decoded.schema, &self.decoding) {
            (Some((_, id)), _) => self.schemas.get(&id).and_then(|codec| codec.as_ref().ok()),
            (None, Decoding::Local(local)) if decoded.layout != Layout::Container => {
                Some(&local.codec)
            }
            (None, _) => None,
        };
        let Some(codec @ PayloadCodec { schema, .. }) = codec else { return Declaration::Unknown };
        if decoded.layout != Layout::Tagged || schema.schema_type() != SchemaType::Protobuf {
            return schema.declares(&[], path);
        }
        let Ok(original) = glue::inflate(original, header) else { return Declaration::Unknown };
        let indexes = Tagged::read(&original, header).map(|mut tagged| tagged.take_indexes(codec));
        let Some(Ok(indexes)) = indexes else { return Declaration::Unknown };
        schema.declares(if indexes.is_empty() { &[0] } else { indexes.as_slice() }, path)
    }

    /// Decodes with a schema file. Another version of an Avro schema can read the same bytes as
    /// other fields, so the writer's schema is used if the registry has it.
    fn decode_local(
        &mut self,
        local: &LocalSchema,
        options: DecodeOptions<'_>,
        topic: &str,
        bytes: &[u8],
        tagged: Option<Tagged<'_>>,
        out: &mut Vec<u8>,
    ) -> Result<(Decoded, Option<Anomaly>), SerdeError> {
        let with_file = |Payload { is_json, anomaly }, layout| {
            (Decoded { schema: None, is_json, layout }, anomaly)
        };
        let Some(tagged) = tagged else {
            return Ok(with_file(local.codec.decode(options, bytes, out)?, Layout::Bare));
        };
        let mut writer = None;
        if self.registry.is_some() {
            writer = match self.look_up(topic, tagged.id)? {
                Ok(codec) => Some(codec),
                // The id is missing, so the record comes from another registry.
                Err(SerdeError::Data(_)) => None,
                Err(error) => return Err(error.clone()),
            };
        }

        // Only an Avro payload can itself start with a magic byte.
        let schema_type = local.codec.schema.schema_type();
        let may_be_bare = schema_type == SchemaType::Avro && tagged.payload.len() < bytes.len();
        if may_be_bare && local.codec.fits(bytes) {
            if writer.into_iter().chain([&local.codec]).any(|codec| codec.fits(tagged.payload)) {
                return Err(SerdeError::Data(format!(
                    "the first {} bytes could be a schema id or data; use the registry for an id, \
                     or bare:FILE for data",
                    bytes.len() - tagged.payload.len()
                )));
            }
            return Ok(with_file(local.codec.decode(options, bytes, out)?, Layout::Bare));
        }

        let named = local.names_message.then(|| named_payload(local, tagged)).transpose()?;
        Ok(match (writer, named) {
            (Some(writer), _) => {
                decode_registered(writer, Some(schema_type), options, tagged, out)?
            }
            (None, Some(payload)) => {
                with_file(local.codec.decode(options, payload, out)?, Layout::Named)
            }
            (None, None) => {
                with_file(decode_tagged(&local.codec, options, tagged, out)?, Layout::Tagged)
            }
        })
    }

    /// Returns the schema with this id, or why it is missing or invalid.
    fn look_up(
        &mut self,
        topic: &str,
        id: SchemaId,
    ) -> Result<&Result<PayloadCodec, SerdeError>, SerdeError> {
        if self.topic != topic {
            self.switch_to(topic);
        }
        if !self.schemas.contains_key(&id) {
            if let Some((error, retry_at)) = &self.outage
                && Instant::now() < *retry_at
            {
                return Err(error.clone().into());
            }
            let started = Instant::now();
            let fetched = self.fetch(id);
            if let Err(SerdeError::Registry(error)) = &fetched {
                let backoff = BACKOFF_MIN + started.elapsed() * BACKOFF_FACTOR;
                self.outage = Some((error.clone(), Instant::now() + backoff));
            }
            fetched?;
        }
        Ok(&self.schemas[&id])
    }

    /// Returns the JSON of an Avro object container, which brings its own schema. Returns `None`
    /// for other bytes, and if the decoding excludes Avro.
    fn read_container(&self, bytes: &[u8]) -> Result<Option<Vec<u8>>, SerdeError> {
        let local = match &self.decoding {
            Decoding::Auto | Decoding::Registered(SchemaType::Avro) => None,
            Decoding::Local(local) if local.codec.schema.schema_type() == SchemaType::Avro => {
                Some(local)
            }
            Decoding::Raw
            | Decoding::Registered(_)
            | Decoding::Primitive(_)
            | Decoding::Local(_) => return Ok(None),
        };
        match decode_container(bytes).transpose() {
            // A value without a schema id can start with the magic bytes by chance.
            Err(_) if local.is_some_and(|local| local.codec.fits(bytes)) => Ok(None),
            json => json.map_err(|error| SerdeError::Data(error.to_string())),
        }
    }

    fn switch_to(&mut self, topic: &str) {
        let cached = self.other_topics.remove(topic).unwrap_or_default();
        let schemas = std::mem::replace(&mut self.schemas, cached);
        let previous = std::mem::replace(&mut self.topic, topic.to_owned());
        if !schemas.is_empty() {
            self.other_topics.insert(previous, schemas);
        }
    }

    /// Caches a schema, or the fact that it is missing or invalid. Other failures may pass, so they
    /// are not cached.
    fn fetch(&mut self, id: SchemaId) -> Result<(), SerdeError> {
        let is_glue = matches!(id, SchemaId::Glue(_));
        let registry = self.registry.as_ref().ok_or_else(|| {
            let reason = if is_glue { NEEDS_GLUE } else { "no schema registry is configured" };
            SerdeError::Schema(reason.to_owned())
        })?;

        let codec = match id.fetch(registry, &self.part.subject(&self.topic))? {
            None if is_glue && !registry.is_glue() => Err(SerdeError::Data(NEEDS_GLUE.to_owned())),
            None => Err(SerdeError::Data(format!(
                "schema {id} is not in the registry at {}",
                registry.url()
            ))),
            Some(text) => match registry.parse(&text) {
                Err(RegistryError::Schema(reason)) => {
                    Err(SerdeError::Schema(format!("schema {id}: {reason}")))
                }
                schema => {
                    Ok(PayloadCodec::registered(registry, schema?).identified(&text, registry))
                }
            },
        };

        if self.schemas_count >= CACHED_SCHEMAS_MAX {
            self.schemas = Schemas::default();
            self.other_topics = HashMap::new();
            self.schemas_count = 0;
        }
        self.schemas_count += 1;
        self.schemas.insert(id, codec);
        Ok(())
    }
}

/// Returns whether a key or a value names a schema, in its first bytes or in `header`.
pub fn has_schema_id(bytes: &[u8], header: Option<&[u8]>) -> bool {
    // A small big-endian number looks like id 0.
    header.is_some()
        || matches!(Tagged::read(bytes, None), Some(Tagged { id: SchemaId::Id(1..), .. }))
        || has_glue_header(bytes)
}

fn decode_registered(
    codec: &PayloadCodec,
    required_type: Option<SchemaType>,
    options: DecodeOptions<'_>,
    tagged: Tagged<'_>,
    out: &mut Vec<u8>,
) -> Result<(Decoded, Option<Anomaly>), SerdeError> {
    let id = tagged.id;
    let schema_type = codec.schema.schema_type();
    if let Some(required) = required_type.filter(|required| *required != schema_type) {
        return Err(SerdeError::Data(format!("schema {id} is {schema_type}, not {required}")));
    }
    let Payload { is_json, anomaly } = decode_tagged(codec, options, tagged, out)
        .map_err(|error| SerdeError::Data(format!("{error} (schema {id})")))?;
    Ok((Decoded { schema: Some((schema_type, id)), is_json, layout: Layout::Tagged }, anomaly))
}

/// Returns the error for a record that names no schema. It quotes the bytes where the id should be.
fn missing_id_error(bytes: &[u8], header: Option<&[u8]>) -> DataError {
    let (expected, found) = match header {
        Some(header) => ("a GUID in the schema id header", header),
        None => ("a schema id prefix or header", bytes),
    };
    DataError::new(expected, format!("\"{}\"", found[..found.len().min(20)].escape_ascii()))
}

fn decode_tagged(
    codec: &PayloadCodec,
    options: DecodeOptions<'_>,
    mut tagged: Tagged<'_>,
    out: &mut Vec<u8>,
) -> Result<Payload, DataError> {
    if codec.schema.schema_type() != SchemaType::Protobuf {
        return codec.decode(options, tagged.payload, out);
    }
    let indexes = tagged.take_indexes(codec)?;
    codec.schema.decode_message(&indexes, options, tagged.payload, out).map(Payload::json)
}

/// Returns the payload, unless it is another message of the file than the named one.
fn named_payload<'a>(local: &LocalSchema, mut tagged: Tagged<'a>) -> Result<&'a [u8], SerdeError> {
    let schema = &local.codec.schema;
    let indexes = tagged.take_indexes(&local.codec)?;
    let indexes = if indexes.is_empty() { &[0] } else { indexes.as_slice() };
    // Indexes that the file lacks are accepted, because it may be an excerpt of the writer's
    // schema.
    if schema.message_indexes() != Some(indexes)
        && let Some(other) = schema.message_name(indexes)
    {
        return Err(SerdeError::Data(format!(
            "the record holds message {other}; omit #MESSAGE to decode each record as its own type"
        )));
    }
    Ok(tagged.payload)
}

/// Appends the schema id and the message indexes that `original` starts with, and the payload for
/// `input`, which is compressed if that of `original` is.
fn encode_after_prefix(
    codec: &PayloadCodec,
    decoded: Decoded,
    original: &[u8],
    header: Option<&[u8]>,
    input: &[u8],
    scalars: Scalars,
    out: &mut Vec<u8>,
) -> Result<(), DataError> {
    if decoded.layout != Layout::Bare && glue::is_compressed(original, header) {
        let inflated = glue::inflate(original, header)?;
        let mut record = Vec::new();
        encode_after_prefix(codec, decoded, &inflated, header, input, scalars, &mut record)?;
        glue::deflate(&record, out);
        return Ok(());
    }
    let tagged = if decoded.layout == Layout::Bare { None } else { Tagged::read(original, header) };
    let Some(mut tagged) = tagged else { return codec.encode(input, scalars, out) };
    let is_protobuf = codec.schema.schema_type() == SchemaType::Protobuf;
    let indexes = is_protobuf.then(|| tagged.take_indexes(codec)).transpose()?;
    out.extend_from_slice(&original[..original.len() - tagged.payload.len()]);
    match indexes {
        Some(indexes) if decoded.layout != Layout::Named => {
            codec.schema.encode_message(&indexes, input, scalars, out)
        }
        Some(_) | None => codec.encode(input, scalars, out),
    }
}
