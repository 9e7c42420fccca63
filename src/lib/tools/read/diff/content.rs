//! Reduces a record to what it means, whichever ids its schemas have.

use std::hash::Hasher as _;

use siphasher::sip128::{Hasher128 as _, SipHasher13};

use super::{DiffMode, Digest, Entry};
use crate::client::ConsumerRecord;
use crate::records::canonical_json;
use crate::registry::RegistryClient;
use crate::registry::serdes::{Decoding, Deserializer, RecordPart, SerdeError};

/// A record as it is compared.
#[derive(Clone, Debug)]
pub struct Content {
    /// The key.
    pub key: Part<Vec<u8>>,
    /// The value.
    pub value: Part<Vec<u8>>,
    /// The headers, without those that named the schema of a decoded part.
    pub headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
    /// In milliseconds since 1970, or -1.
    pub timestamp_ms: i64,
}

/// A key or a value.
#[derive(Clone, Copy, Debug)]
pub enum Part<B> {
    /// Null.
    Null,
    /// The stored bytes of a part that matches no known schema exactly.
    Stored(B),
    /// Canonical JSON, or the text of a schema that is a single string.
    Decoded(B),
}

/// Decodes the keys and values of one topic.
pub(super) struct ContentReader {
    topic: String,
    key: PartReader,
    value: PartReader,
}

struct PartReader {
    /// `None` if stored bytes are compared.
    deserializer: Option<Deserializer>,
    /// Uses the other topic's registry for what this topic's cannot decode.
    fallback: Option<Deserializer>,
    decoded: Vec<u8>,
    canonical: Vec<u8>,
}

impl ContentReader {
    /// Takes the topic's registry, and that of the topic that it is compared with.
    pub fn new(
        topic: &str,
        [registry, other]: [Option<&RegistryClient>; 2],
        is_raw: bool,
    ) -> ContentReader {
        // A copy keeps Glue's UUIDs, whichever registry its cluster has. Only between two of
        // Confluent's registries can one id name different schemas.
        let fallback = other.filter(|other| {
            registry
                .is_some_and(|own| own.url() != other.url() && (own.is_glue() || other.is_glue()))
        });
        let reader = |part| PartReader {
            deserializer: (!is_raw)
                .then(|| Deserializer::new(part, Decoding::Auto, registry.cloned())),
            fallback: fallback
                .map(|other| Deserializer::new(part, Decoding::Auto, Some(other.clone()))),
            decoded: Vec::new(),
            canonical: Vec::new(),
        };
        ContentReader {
            topic: topic.to_owned(),
            key: reader(RecordPart::Key),
            value: reader(RecordPart::Value),
        }
    }

    /// Also returns the value if the digest is that of its schema and its bytes.
    pub fn digest<'r>(
        &mut self,
        record: &ConsumerRecord<'r>,
        mode: DiffMode,
        hasher: SipHasher13,
    ) -> Result<(Digest, Option<&'r [u8]>), SerdeError> {
        let key = self.key.read(&self.topic, record.key, id_header(record, RecordPart::Key))?;
        let header = id_header(record, RecordPart::Value);
        let identified = match (&mut self.value.deserializer, record.value, header) {
            (Some(deserializer), Some(stored), None) => deserializer.identify(&self.topic, stored),
            _ => None,
        };
        let undecoded = identified.and(record.value);
        let (value, value_hash) = match identified {
            Some((schema, payload)) => {
                let mut hasher = hasher;
                hasher.write_u128(schema);
                let value = Part::Stored(payload);
                (value, value.hash(hasher))
            }
            None => {
                let value = self.value.read(&self.topic, record.value, header)?;
                (value, value.hash(hasher))
            }
        };
        let mut digest =
            Digest { key: key.hash(hasher), value: value_hash, headers: 0, timestamp_ms: 0 };
        let DiffMode::InOrder { compares_headers, compares_timestamps } = mode else {
            return Ok((digest, undecoded));
        };
        if compares_timestamps {
            digest.timestamp_ms = record.timestamp.map_or(-1, |time| time.0);
        }
        if compares_headers {
            let mut hasher = hasher;
            for (name, value) in headers(record, [key, value]) {
                hasher.write_usize(name.len());
                hasher.write(name);
                hasher.write_usize(value.map_or(usize::MAX, <[u8]>::len));
                hasher.write(value.unwrap_or_default());
            }
            digest.headers = hasher.finish128().as_u128();
        }
        Ok((digest, undecoded))
    }

    /// Gives an entry the digest of its decoded value.
    pub fn decode(&mut self, entry: &mut Entry, hasher: SipHasher13) -> Result<(), SerdeError> {
        if let Some(stored) = entry.undecoded.take() {
            entry.digest.value = self.value.read(&self.topic, Some(&stored), None)?.hash(hasher);
        }
        Ok(())
    }

    pub fn content(&mut self, record: &ConsumerRecord<'_>) -> Result<Content, SerdeError> {
        let key = self.key.read(&self.topic, record.key, id_header(record, RecordPart::Key))?;
        let value =
            self.value.read(&self.topic, record.value, id_header(record, RecordPart::Value))?;
        let headers = headers(record, [key, value])
            .map(|(name, value)| (name.to_vec(), value.map(<[u8]>::to_vec)));
        Ok(Content {
            key: key.owned(),
            value: value.owned(),
            headers: headers.collect(),
            timestamp_ms: record.timestamp.map_or(-1, |time| time.0),
        })
    }
}

impl PartReader {
    fn read<'a>(
        &'a mut self,
        topic: &str,
        stored: Option<&'a [u8]>,
        header: Option<&[u8]>,
    ) -> Result<Part<&'a [u8]>, SerdeError> {
        let Some(stored) = stored else { return Ok(Part::Null) };
        let Some(deserializer) = &mut self.deserializer else { return Ok(Part::Stored(stored)) };
        self.decoded.clear();
        let mut result = deserializer.decode(topic, stored, header, &mut self.decoded);
        if let Some(fallback) = &mut self.fallback
            && matches!(result, Ok(None) | Err(SerdeError::Data(_)))
        {
            self.decoded.clear();
            result = fallback.decode(topic, stored, header, &mut self.decoded);
        }
        match result {
            Ok(Some(decoded)) if decoded.is_json => {
                self.canonical.clear();
                canonical_json::write(&mut self.canonical, &self.decoded);
                Ok(Part::Decoded(&self.canonical))
            }
            Ok(Some(_)) => Ok(Part::Decoded(&self.decoded)),
            // A big-endian number can look like a schema id.
            Ok(None) | Err(SerdeError::Data(_)) => Ok(Part::Stored(stored)),
            Err(error) => Err(error),
        }
    }
}

impl Part<&[u8]> {
    fn hash(self, mut hasher: SipHasher13) -> u128 {
        let (tag, bytes) = match self {
            Part::Null => return 0,
            Part::Stored(bytes) => (0, bytes),
            Part::Decoded(bytes) => (1, bytes),
        };
        hasher.write(bytes);
        hasher.write_u8(tag);
        hasher.finish128().as_u128()
    }

    fn owned(self) -> Part<Vec<u8>> {
        match self {
            Part::Null => Part::Null,
            Part::Stored(bytes) => Part::Stored(bytes.to_vec()),
            Part::Decoded(bytes) => Part::Decoded(bytes.to_vec()),
        }
    }
}

/// Returns the value of the header that names the schema of a part.
fn id_header<'r>(record: &ConsumerRecord<'r>, part: RecordPart) -> Option<&'r [u8]> {
    record.headers.filter(|header| header.key == part.header().as_bytes()).last()?.value
}

/// Returns the headers, without those that name the schema of a decoded key or value.
fn headers<'r>(
    record: &ConsumerRecord<'r>,
    parts: [Part<&[u8]>; 2],
) -> impl Iterator<Item = (&'r [u8], Option<&'r [u8]>)> + use<'r> {
    let [has_decoded_key, has_decoded_value] = parts.map(|part| matches!(part, Part::Decoded(_)));
    let is_schema_id = move |name: &[u8]| {
        has_decoded_key && name == RecordPart::Key.header().as_bytes()
            || has_decoded_value && name == RecordPart::Value.header().as_bytes()
    };
    let pairs = record.headers.map(|header| (header.key, header.value));
    pairs.filter(move |(name, _)| !is_schema_id(name))
}
