//! Decodes keys and values in the selected formats, and the records of internal topics.

use super::formats::Formats;
use crate::client::{GROUPS_TOPIC, TRANSACTIONS_TOPIC};
use crate::console::Console;
use crate::records::internal::DecodedRecord;
use crate::records::jsonl::Embed;
use crate::records::record::{HeaderView, RecordView};
use crate::registry::RegistryClient;
use crate::registry::serdes::{Decoded, Deserializer, RecordPart, SerdeError};

pub struct Decoder {
    is_internal: bool,
    internal: Option<DecodedRecord>,
    /// For the key and the value.
    deserializers: Vec<(RecordPart, Deserializer, Vec<u8>)>,
    /// How the last record's key and value were decoded.
    pub decoded: [Option<Decoded>; 2],
    /// The last decoding error. A registry error ends decoding, because every further record would
    /// wait for the registry.
    pub error: Option<SerdeError>,
}

impl Decoder {
    pub fn new(console: &Console, topic: &str, formats: Formats) -> Decoder {
        Decoder::with_registry(console.config.registry.as_ref(), topic, formats)
    }

    pub fn with_registry(
        registry: Option<&RegistryClient>,
        topic: &str,
        formats: Formats,
    ) -> Decoder {
        let deserializers = [RecordPart::Key, RecordPart::Value]
            .into_iter()
            .zip(formats.decodings())
            .map(|(part, decoding)| {
                (part, Deserializer::new(part, decoding, registry.cloned()), Vec::new())
            });
        let is_internal =
            formats == Formats::AUTO && [GROUPS_TOPIC, TRANSACTIONS_TOPIC].contains(&topic);
        Decoder {
            is_internal,
            internal: None,
            deserializers: deserializers.collect(),
            decoded: [None; 2],
            error: None,
        }
    }

    /// Returns the record as it is shown, and which fields have become JSON. Blocks if a schema is
    /// not cached.
    pub fn decode<'a>(&'a mut self, stored: &RecordView<'a>) -> (RecordView<'a>, Embed) {
        let mut view = *stored;
        if self.is_internal {
            self.internal = DecodedRecord::of(stored);
            let Some(record) = &self.internal else { return (view, Embed::Nothing) };
            view.key = Some(record.key.as_bytes());
            view.value = record.value.as_ref().map(String::as_bytes);
            return (view, Embed::Both);
        }

        self.decoded = [None; 2];
        let fields = [&mut view.key, &mut view.value].into_iter().zip(&mut self.decoded);
        for ((part, deserializer, buffer), (field, decoded)) in
            self.deserializers.iter_mut().zip(fields)
        {
            if matches!(self.error, Some(SerdeError::Registry(_))) {
                break;
            }
            let Some(bytes) = *field else {
                continue;
            };
            let header =
                stored.headers.iter().rfind(|header| header.name == part.header().as_bytes());
            buffer.clear();
            match deserializer.decode(
                stored.topic,
                bytes,
                header.and_then(|header| header.value),
                buffer,
            ) {
                Ok(None) => {}
                Ok(how) => {
                    *field = Some(buffer.as_slice());
                    *decoded = how;
                }
                Err(error) => self.error = Some(error),
            }
        }

        match self.decoded.map(|decoded| decoded.is_some_and(|decoded| decoded.is_json)) {
            [true, true] => (view, Embed::Both),
            [true, false] => (view, Embed::Key),
            [false, true] => (view, Embed::Value),
            [false, false] => (view, Embed::Nothing),
        }
    }
}

/// A copy of a record that outlives its fetch response.
pub struct OwnedRecord {
    metadata: RecordView<'static>,
    topic: String,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
    headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

impl OwnedRecord {
    pub fn of(view: &RecordView<'_>) -> OwnedRecord {
        OwnedRecord {
            metadata: RecordView { topic: "", key: None, value: None, headers: &[], ..*view },
            topic: view.topic.to_owned(),
            key: view.key.map(<[u8]>::to_vec),
            value: view.value.map(<[u8]>::to_vec),
            headers: view
                .headers
                .iter()
                .map(|header| (header.name.to_vec(), header.value.map(<[u8]>::to_vec)))
                .collect(),
        }
    }

    pub fn headers(&self) -> Vec<HeaderView<'_>> {
        self.headers
            .iter()
            .map(|(name, value)| HeaderView { name, value: value.as_deref() })
            .collect()
    }

    pub fn view<'a>(&'a self, headers: &'a [HeaderView<'a>]) -> RecordView<'a> {
        RecordView {
            topic: &self.topic,
            key: self.key.as_deref(),
            value: self.value.as_deref(),
            headers,
            ..self.metadata
        }
    }
}
