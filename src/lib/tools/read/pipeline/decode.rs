//! Decodes each part of a record at most once, when a stage first needs it.

use super::Pipeline;
use super::error::{OnError, PipelineError, PipelineErrorKind, Problem, ProblemKind, at};
use super::needs::{Need, Needs};
use super::window::{EditedKey, Window};
use crate::client::{GROUPS_TOPIC, TRANSACTIONS_TOPIC};
use crate::records::binary_headers::binary_number;
use crate::records::internal::DecodedRecord;
use crate::records::jsonl::Embed;
use crate::records::record::{HeaderView, RecordView};
use crate::registry::RegistryClient;
use crate::registry::serdes::{
    Decoded, Decoding, Deserializer, NEEDS_GLUE, RecordPart, SerdeError, has_glue_header,
    has_glue_zlib, has_schema_id,
};
use crate::schema::{
    AnomalyKind, Declaration, DecodeOptions, Fields, Scalars, Schema, SchemaType, may_have_marks,
    unmark,
};

/// The deserializers of a pipeline.
#[derive(Clone, Debug, Default)]
pub struct Decodings {
    /// The user's choice for keys. Without one, a key is decoded with the schema that it names if a
    /// stage needs it.
    pub key: Option<Decoding>,
    /// The same for values.
    pub value: Option<Decoding>,
    /// Set if keys are windowed. `key` then applies to the inner key.
    pub key_window: Option<Window>,
    /// The deserializers of the headers with these names.
    pub headers: Vec<(String, Decoding)>,
    /// Whether the binary numbers in well-known headers become decimal.
    pub known_headers: bool,
    /// Whether transaction markers and the records of internal topics keep their stored bytes.
    pub raw_internal: bool,
    /// Where schema ids are looked up.
    pub registry: Option<RegistryClient>,
}

/// Which values are nested in a record's envelope, if they are valid JSON.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Nesting {
    /// None.
    Never,
    /// Those that a deserializer has turned into JSON.
    Decoded,
    /// Also those that are stored as JSON.
    #[default]
    Always,
}

impl Decodings {
    /// Returns the decodings that change nothing.
    pub fn raw() -> Decodings {
        let raw = Some(Decoding::Raw);
        Decodings { key: raw.clone(), value: raw, raw_internal: true, ..Decodings::default() }
    }

    /// Returns the deserializer and the effective need of each part that `needs` has decoded.
    pub fn in_use(&self, needs: Needs) -> impl Iterator<Item = (Option<&Decoding>, Need)> {
        let parts = [
            (self.key.as_ref(), self.key_window, needs.key),
            (self.value.as_ref(), None, needs.value),
        ];
        parts
            .into_iter()
            .map(|(decoding, window, need)| (decoding, Choice::of(decoding, window).adjust(need)))
            .filter(|(_, need)| *need != Need::Unused)
    }

    /// Returns whether this is a record that is decoded whatever the deserializers are.
    #[inline]
    pub fn is_internal(&self, topic: &str, is_control: bool) -> bool {
        !self.raw_internal && (is_control || is_internal_topic(topic))
    }

    pub(super) fn apply_to(&self, needs: Needs) -> bool {
        self.in_use(needs).next().is_some() || self.known_headers || !self.headers.is_empty()
    }
}

/// How the deserializer of a part was chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Choice {
    Automatic,
    Raw,
    Explicit,
}

impl Choice {
    fn of(decoding: Option<&Decoding>, window: Option<Window>) -> Choice {
        match decoding {
            _ if window.is_some() => Choice::Explicit,
            None => Choice::Automatic,
            Some(Decoding::Raw) => Choice::Raw,
            Some(_) => Choice::Explicit,
        }
    }

    #[inline]
    fn adjust(self, need: Need) -> Need {
        match (self, need) {
            (Choice::Raw, _) | (Choice::Automatic, Need::Optional) => Need::Unused,
            (Choice::Explicit, Need::Optional | Need::Passed) => Need::Read,
            (Choice::Automatic | Choice::Explicit, need) => need,
        }
    }
}

/// Decodes the current record into buffers that it reuses.
#[derive(Debug)]
pub(super) struct Decoder {
    pub key: PartDecoder,
    pub value: PartDecoder,
    pub policy: Policy,
    headers: Vec<(String, Deserializer)>,
    known_headers: bool,
    /// The decoded value of each header, or `None` for its stored bytes. Empty if no header is ever
    /// decoded.
    header_texts: Vec<Option<Vec<u8>>>,
    raw_internal: bool,
    internal: Option<DecodedRecord>,
    /// Whether the current record is an application's, to which the deserializers apply.
    is_user_record: bool,
    /// The part of the value that is enough for [`Decoder::require_fields`].
    value_fields: Fields,
    value_schema: Option<Schema>,
}

/// Decides what a failure means.
#[derive(Clone, Copy, Debug)]
pub(super) struct Policy {
    on_error: OnError,
    has_registry: bool,
    /// Whether the record is edited and encoded again. Messages then must not quote it, and it must
    /// match its schema exactly, because the edit would not see the rest.
    pub edits: bool,
    /// Whether bytes that are not UTF-8 must survive the edit.
    marks_invalid_utf8: bool,
}

#[derive(Debug)]
pub(super) struct PartDecoder {
    pub part: RecordPart,
    choice: Choice,
    deserializer: Deserializer,
    buffer: Vec<u8>,
    state: State,
    /// Whether `buffer` may lack fields.
    is_partial: bool,
    window: Option<Window>,
    /// The inner key of a decoded windowed key, as text or as it is stored.
    inner_buffer: Vec<u8>,
    /// How `inner_buffer` was decoded.
    inner: Option<Decoded>,
}

#[derive(Debug)]
enum State {
    Pending,
    Stored,
    /// `buffer` has the text.
    Decoded(Decoded),
    Failed(SerdeError),
}

impl Decoder {
    pub fn new(pipeline: &Pipeline) -> Decoder {
        let Pipeline { decodings, on_error, map, output, value_schema, .. } = pipeline;
        let part_decoder = |part, decoding: &Option<Decoding>, window| PartDecoder {
            part,
            choice: Choice::of(decoding.as_ref(), window),
            deserializer: Deserializer::new(
                part,
                decoding.clone().unwrap_or(Decoding::Auto),
                decodings.registry.clone(),
            ),
            buffer: Vec::new(),
            state: State::Pending,
            is_partial: false,
            window,
            inner_buffer: Vec::new(),
            inner: None,
        };
        let headers = decodings.headers.iter().map(|(name, decoding)| {
            (name.clone(), Deserializer::new(RecordPart::Value, decoding.clone(), None))
        });
        Decoder {
            key: part_decoder(RecordPart::Key, &decodings.key, decodings.key_window),
            value: part_decoder(RecordPart::Value, &decodings.value, None),
            policy: Policy {
                on_error: *on_error,
                has_registry: decodings.registry.is_some(),
                edits: map.is_some(),
                marks_invalid_utf8: map.is_some() && !output.shows_edits,
            },
            headers: headers.collect(),
            known_headers: decodings.known_headers,
            header_texts: Vec::new(),
            raw_internal: decodings.raw_internal,
            internal: None,
            is_user_record: true,
            value_fields: pipeline.value_fields(),
            value_schema: value_schema.clone(),
        }
    }

    /// Makes `record` the current one.
    #[inline]
    pub fn start(
        &mut self,
        record: &RecordView<'_>,
        problems: &mut Vec<Problem>,
    ) -> Result<(), PipelineError> {
        self.key.state = State::Pending;
        self.value.state = State::Pending;
        self.header_texts.clear();
        let is_internal =
            !self.raw_internal && (record.batch.control || is_internal_topic(record.topic));
        self.internal = if is_internal { DecodedRecord::of(record) } else { None };
        self.is_user_record = !is_internal && !record.batch.control;
        if self.known_headers || !self.headers.is_empty() {
            self.decode_headers(record, problems)?;
        }
        Ok(())
    }

    /// Decodes the parts that a stage needs.
    #[inline]
    pub fn require(
        &mut self,
        record: &RecordView<'_>,
        needs: Needs,
        problems: &mut Vec<Problem>,
    ) -> Result<(), PipelineError> {
        self.decode(record, needs, true, problems)
    }

    /// Like [`Decoder::require`], for a stage whose fields are among [`Pipeline::value_fields`].
    #[inline]
    pub fn require_fields(
        &mut self,
        record: &RecordView<'_>,
        needs: Needs,
        problems: &mut Vec<Problem>,
    ) -> Result<(), PipelineError> {
        self.decode(record, needs, false, problems)
    }

    #[inline]
    fn decode(
        &mut self,
        record: &RecordView<'_>,
        needs: Needs,
        is_whole: bool,
        problems: &mut Vec<Problem>,
    ) -> Result<(), PipelineError> {
        let value_fields = if is_whole { &Fields::All } else { &self.value_fields };
        for (decoder, need, fields) in
            [(&mut self.key, needs.key, &Fields::All), (&mut self.value, needs.value, value_fields)]
        {
            let need = decoder.choice.adjust(need);
            if need != Need::Unused && self.is_user_record {
                decoder.require(record, need, fields, self.policy, problems)?;
            }
        }
        Ok(())
    }

    /// Returns the record as a stage with these needs sees it, after [`Decoder::require`].
    /// `headers` must be empty, and may receive the decoded headers.
    #[inline]
    pub fn view<'v, 'r: 'v>(
        &'r self,
        record: &RecordView<'r>,
        needs: Needs,
        nesting: Nesting,
        headers: &'v mut Vec<HeaderView<'r>>,
    ) -> (RecordView<'v>, Embed) {
        let mut view: RecordView<'v> = *record;
        if let Some(internal) = &self.internal {
            view.key = Some(internal.key.as_bytes());
            view.value = internal.value.as_ref().map(String::as_bytes);
            return (view, Embed::Both);
        }
        if !self.header_texts.is_empty() {
            for (header, text) in record.headers.iter().zip(&self.header_texts) {
                let value = text.as_deref().or(header.value);
                headers.push(HeaderView { name: header.name, value });
            }
            view.headers = headers;
        }

        let [key, value] = self.decoded(needs);
        if key.is_some() {
            view.key = Some(&self.key.buffer);
        }
        if value.is_some() {
            view.value = Some(&self.value.buffer);
        }
        let nests_value = match value {
            Some(decoded) => decoded.is_json && nesting != Nesting::Never,
            None => nesting == Nesting::Always,
        };
        (view, Embed::of([key.is_some_and(|decoded| decoded.is_json), nests_value]))
    }

    /// Returns how the key and the value in the view for these needs were decoded.
    #[inline]
    pub fn decoded(&self, needs: Needs) -> [Option<Decoded>; 2] {
        [self.key.decoded(needs.key), self.value.decoded(needs.value)]
    }

    /// Returns what the schema of the decoded key or value says about a field, such as
    /// `["value", "user", "email"]`.
    pub fn declares(&self, record: &RecordView<'_>, path: &[&str]) -> Declaration {
        let (decoder, path) = match (path, &self.value_schema) {
            // The input may have more fields, which an edit removes.
            (["value", path @ ..], Some(schema)) => {
                return schema.declares(&[], path).max(Declaration::Unknown);
            }
            (["key", path @ ..], _) => (&self.key, path),
            (["value", path @ ..], None) => (&self.value, path),
            _ => return Declaration::Unknown,
        };
        let (State::Decoded(decoded), Some(bytes)) = (&decoder.state, decoder.inner_bytes(record))
        else {
            return Declaration::Unknown;
        };
        let (decoded, path) = match (decoder.window, decoder.inner, path) {
            (None, ..) => (*decoded, path),
            (Some(_), Some(inner), ["key", path @ ..]) => (inner, path),
            (Some(_), ..) => return Declaration::Unknown,
        };
        decoder.deserializer.declares(decoded, bytes, schema_header(decoder.part, record), path)
    }

    /// Returns whether the decoded key or value may have marks for bytes that are not UTF-8.
    pub fn has_marks(&self) -> bool {
        [&self.key, &self.value].into_iter().any(|PartDecoder { state, buffer, .. }| {
            matches!(state, State::Decoded(decoded) if decoded.has_options())
                && may_have_marks(buffer)
        })
    }

    /// Returns whether the key or the value was not decoded because it needs another kind of
    /// registry.
    pub fn needs_other_registry(&self, record: &RecordView<'_>) -> bool {
        [&self.key, &self.value].into_iter().any(|part| part.registry_mismatch(record).is_some())
    }

    pub fn internal(&self) -> Option<&DecodedRecord> {
        self.internal.as_ref()
    }

    /// Turns the decoded strings that have a line break into JSON.
    pub fn quote_line_breaks(&mut self) {
        for PartDecoder { state, buffer, .. } in [&mut self.key, &mut self.value] {
            if let State::Decoded(decoded) = state
                && decoded.is_schema_string()
                && memchr::memchr2(b'\n', b'\r', buffer).is_some()
            {
                *buffer = json_string(&String::from_utf8_lossy(buffer));
                decoded.is_json = true;
            }
        }
    }

    fn decode_headers(
        &mut self,
        record: &RecordView<'_>,
        problems: &mut Vec<Problem>,
    ) -> Result<(), PipelineError> {
        for header in record.headers {
            let named = self.headers.iter_mut().rfind(|(name, _)| name.as_bytes() == header.name);
            let Some(((name, deserializer), bytes)) = named.zip(header.value) else {
                let number = if self.known_headers { binary_number(header) } else { None };
                self.header_texts.push(number.map(|number| number.to_string().into_bytes()));
                continue;
            };
            let mut text = Vec::new();
            match deserializer.decode(record.topic, bytes, None, &mut text) {
                Ok(decoded) => self.header_texts.push(decoded.map(|_| text)),
                Err(error) => {
                    let error = self.policy.error(&format!("header '{name}'"), record, &error);
                    self.policy.use_stored_or_fail(error, problems)?;
                    self.header_texts.push(None);
                }
            }
        }
        Ok(())
    }
}

impl PartDecoder {
    #[inline]
    fn decoded(&self, need: Need) -> Option<Decoded> {
        match &self.state {
            State::Decoded(decoded) if self.choice.adjust(need) != Need::Unused => Some(*decoded),
            State::Pending | State::Stored | State::Decoded(_) | State::Failed(_) => None,
        }
    }

    /// Returns whether the user has not said how to read the part.
    pub fn is_automatic(&self) -> bool {
        self.deserializer.is_auto()
    }

    /// Returns whether the part names a schema, and the user has not said how to read it.
    pub fn may_have_schema(&self, record: &RecordView<'_>) -> bool {
        self.is_automatic()
            && self
                .inner_bytes(record)
                .is_some_and(|bytes| has_schema_id(bytes, schema_header(self.part, record)))
    }

    /// Returns the stored bytes that the deserializer gets, which exclude a window.
    pub fn inner_bytes<'r>(&self, record: &RecordView<'r>) -> Option<&'r [u8]> {
        let bytes = stored(self.part, record)?;
        self.window.map_or(Some(bytes), |window| window.inner_key(bytes))
    }

    /// Returns the inner key, if the part was decoded as a windowed key.
    pub fn inner_text(&self) -> Option<&[u8]> {
        let is_decoded = self.window.is_some() && matches!(self.state, State::Decoded(_));
        is_decoded.then_some(&self.inner_buffer[..])
    }

    /// Appends `input` in the encoding of this part of `record`, which was decoded as `decoded`.
    /// The error quotes no data.
    pub fn encode_like(
        &self,
        decoded: Decoded,
        record: &RecordView<'_>,
        input: &[u8],
        scalars: Scalars,
        out: &mut Vec<u8>,
    ) -> Result<(), String> {
        let original = self.inner_bytes(record).unwrap_or_default();
        let header = schema_header(self.part, record);
        let Some(window) = self.window else {
            return self.deserializer.encode_like(decoded, original, header, input, scalars, out);
        };

        let (edited, times) = window.parse_edit(input)?;
        let has_schema = self.inner.is_some_and(|inner| inner.has_schema());
        let text = match edited {
            EditedKey::Json(json) => match serde_json::from_str::<String>(json) {
                Ok(text) if !has_schema => text.into_bytes(),
                Ok(_) | Err(_) => json.into(),
            },
            EditedKey::Bytes(bytes) => bytes,
        };
        match self.inner {
            Some(inner) => {
                self.deserializer.encode_like(inner, original, header, &text, scalars, out)?;
            }
            None if scalars == Scalars::Marked => out.extend_from_slice(&unmark(&text)),
            None => out.extend_from_slice(&text),
        }
        times.encode(out);
        Ok(())
    }

    fn require(
        &mut self,
        record: &RecordView<'_>,
        need: Need,
        fields: &Fields,
        policy: Policy,
        problems: &mut Vec<Problem>,
    ) -> Result<(), PipelineError> {
        let part = self.part;
        let is_whole = matches!(fields, Fields::All);
        if matches!(self.state, State::Pending) || (self.is_partial && is_whole) {
            let options = DecodeOptions {
                fields,
                marks_invalid_utf8: policy.marks_invalid_utf8,
                is_standard_json: false,
            };
            self.state = self.decode(record, options, policy, problems);
            self.is_partial = !is_whole
                && matches!(self.state, State::Decoded(decoded)
                    if decoded.schema.is_none_or(|(language, _)| language != SchemaType::Json));
        }
        let error = match &self.state {
            State::Failed(error) => match self.registry_mismatch(record) {
                Some(reason) => PipelineError {
                    kind: PipelineErrorKind::OtherRegistry,
                    message: format!("cannot decode the {part}{}: {reason}", at(record)),
                },
                None => policy.error(&format!("the {part}"), record, error),
            },
            State::Stored | State::Decoded(_)
                if !policy.has_registry
                    && self.needs_schema(record, need)
                    && self.lacks_schema(record) =>
            {
                let reason = if self.inner_bytes(record).is_some_and(has_glue_header) {
                    NEEDS_GLUE
                } else {
                    "it has a schema id, but no schema registry is configured"
                };
                let message = format!("cannot decode the {part}{}: {reason}", at(record));
                PipelineError { kind: PipelineErrorKind::UnknownSchema, message }
            }
            State::Pending | State::Stored | State::Decoded(_) => return Ok(()),
        };
        if need == Need::Displayed {
            problems.push(Problem { kind: ProblemKind::ShownAsStored, message: error.message });
            return Ok(());
        }
        if need == Need::Passed && error.kind.is_bad_record() {
            return Ok(());
        }
        policy.use_stored_or_fail(error, problems)
    }

    /// Returns the reason if the part was not decoded because it needs another kind of registry.
    fn registry_mismatch(&self, record: &RecordView<'_>) -> Option<&'static str> {
        let State::Failed(SerdeError::Data(_)) = self.state else { return None };
        let header = schema_header(self.part, record);
        self.deserializer.registry_mismatch(self.inner_bytes(record)?, header)
    }

    /// Returns whether the result would be wrong for the encoded bytes. A search finds text in
    /// those, unless they are compressed.
    #[inline]
    fn needs_schema(&self, record: &RecordView<'_>, need: Need) -> bool {
        need == Need::Parsed
            || (need == Need::Read && self.inner_bytes(record).is_some_and(has_glue_zlib))
    }

    /// Returns whether the part, or its inner key, names a schema and was not decoded.
    fn lacks_schema(&self, record: &RecordView<'_>) -> bool {
        let is_stored = match self.window {
            Some(_) => self.inner.is_none(),
            None => matches!(self.state, State::Stored),
        };
        is_stored && self.may_have_schema(record)
    }

    fn decode(
        &mut self,
        record: &RecordView<'_>,
        options: DecodeOptions<'_>,
        policy: Policy,
        problems: &mut Vec<Problem>,
    ) -> State {
        let Some(bytes) = stored(self.part, record) else { return State::Stored };
        let Some(window) = self.window else {
            return self.deserialize(bytes, record, options, policy, problems);
        };
        let Some((inner_key, times)) = window.split(bytes) else {
            return State::Failed(SerdeError::Data(window.mismatch(bytes)));
        };

        self.inner = match self.deserialize(inner_key, record, options, policy, problems) {
            State::Decoded(decoded) => Some(decoded),
            State::Pending | State::Stored => None,
            failed @ State::Failed(_) => return failed,
        };
        self.inner_buffer.clear();
        let text = if self.inner.is_some() { &self.buffer[..] } else { inner_key };
        self.inner_buffer.extend_from_slice(text);

        self.buffer.clear();
        let is_json = self.inner.is_some_and(|inner| inner.is_json);
        times.write(&self.inner_buffer, is_json, &mut self.buffer);
        let mut decoded = self.inner.unwrap_or(Decoded::JSON);
        decoded.is_json = true;
        State::Decoded(decoded)
    }

    fn deserialize(
        &mut self,
        bytes: &[u8],
        record: &RecordView<'_>,
        options: DecodeOptions<'_>,
        policy: Policy,
        problems: &mut Vec<Problem>,
    ) -> State {
        let part = self.part;
        let header = schema_header(part, record);
        self.buffer.clear();
        match self.deserializer.decode_lenient(
            options,
            record.topic,
            bytes,
            header,
            &mut self.buffer,
        ) {
            Ok(None) => State::Stored,
            Ok(Some((decoded, None))) => State::Decoded(decoded),
            Ok(Some((decoded, Some(anomaly)))) => {
                let description = decoded.describe(&anomaly);
                if policy.edits {
                    return State::Failed(SerdeError::Data(description));
                }
                let kind = match anomaly.kind {
                    AnomalyKind::WireType => ProblemKind::WireType,
                    AnomalyKind::TrailingBytes => ProblemKind::TrailingBytes,
                };
                let message = format!("the {part}{}: {description}", at(record));
                problems.push(Problem { kind, message });
                State::Decoded(decoded)
            }
            Err(error) => State::Failed(error),
        }
    }
}

impl Policy {
    #[cold]
    fn error(self, what: &str, record: &RecordView<'_>, error: &SerdeError) -> PipelineError {
        let mut reason = error.to_string();
        let kind = match error {
            SerdeError::Registry(error) => PipelineErrorKind::Registry(error.clone()),
            SerdeError::Schema(_) if !self.has_registry => {
                return PipelineError { kind: PipelineErrorKind::NoRegistry, message: reason };
            }
            SerdeError::Schema(_) => PipelineErrorKind::InvalidSchema,
            SerdeError::Data(_) if self.edits => {
                reason = "it does not match its schema, or the registry lacks that schema".into();
                PipelineErrorKind::Unmappable
            }
            SerdeError::Data(_) => PipelineErrorKind::Undecodable,
        };
        PipelineError { kind, message: format!("cannot decode {what}{}: {reason}", at(record)) }
    }

    fn use_stored_or_fail(
        self,
        error: PipelineError,
        problems: &mut Vec<Problem>,
    ) -> Result<(), PipelineError> {
        if self.on_error != OnError::Raw || !error.kind.is_bad_record() {
            return Err(error);
        }
        problems.push(Problem { kind: ProblemKind::NotDecoded, message: error.message });
        Ok(())
    }
}

pub(super) fn stored<'a>(part: RecordPart, record: &RecordView<'a>) -> Option<&'a [u8]> {
    match part {
        RecordPart::Key => record.key,
        RecordPart::Value => record.value,
    }
}

/// Returns the value of the header that names the schema of a part.
pub(super) fn schema_header<'a>(part: RecordPart, record: &RecordView<'a>) -> Option<&'a [u8]> {
    record.headers.iter().rfind(|header| header.name == part.header().as_bytes())?.value
}

pub(super) fn json_string(text: &str) -> Vec<u8> {
    serde_json::Value::from(text).to_string().into_bytes()
}

#[inline]
fn is_internal_topic(topic: &str) -> bool {
    topic == GROUPS_TOPIC || topic == TRANSACTIONS_TOPIC
}
