//! Encodes keys or values with one schema.

use super::payload::{PayloadCodec, redact};
use super::{
    Decoding, FileSelector, LocalSchema, Primitive, SerdeError, ensure_registered, glue, prefix,
    split_message,
};
use crate::registry::{RegistryClient, Version};
use crate::schema::{DataError, Scalars, Schema};

/// Encodes JSON as a key or a value.
#[derive(Clone, Debug)]
pub struct Serializer(Encoding);

#[derive(Clone, Debug)]
enum Encoding {
    Schema { prefix: Vec<u8>, codec: PayloadCodec },
    Primitive(Primitive),
    Raw,
}

impl Serializer {
    /// Uses a registered schema: `SUBJECT[:VERSION]` or `id:N`, in Glue `guid:UUID`.
    /// `#MESSAGE` selects a Protobuf
    /// message other than the first. An id means what it means to consumers of the topic whose
    /// subject is `topic_subject`.
    pub fn registered(
        registry: &RegistryClient,
        selector: &str,
        topic_subject: Option<&str>,
    ) -> Result<Serializer, SerdeError> {
        let (name, message) = split_message(selector);
        if registry.is_glue() {
            return Serializer::in_glue(registry, name, message);
        }
        let (id, text, encrypts) = if let Some(id) = name.strip_prefix("id:") {
            let id = id.parse().map_err(|_| {
                SerdeError::Schema(format!("invalid schema id '{id}': expected a number"))
            })?;
            let text = registry.schema_by_id_for(id, topic_subject)?;
            (id, text, registry.id_encrypts(id, topic_subject)?)
        } else {
            let (subject, version) = split_version(name);
            let found = registry.version(subject, version)?;
            (found.id, found.text.relative_to(&found.subject), found.encrypts)
        };
        if encrypts {
            return Err(needs_encryption(id));
        }
        let schema = registry.parse(&text)?.with_message(message)?;
        Ok(Serializer::with_id(id, PayloadCodec::new(schema)))
    }

    fn in_glue(
        registry: &RegistryClient,
        name: &str,
        message: Option<&str>,
    ) -> Result<Serializer, SerdeError> {
        let (uuid, text) = if let Some(uuid) = name.strip_prefix("guid:") {
            let uuid = uuid.parse().map_err(SerdeError::Schema)?;
            (uuid, registry.schema_by_guid(uuid)?)
        } else {
            let (name, version) = split_version(name);
            let found = registry.version(name, version)?;
            (found.guid.expect("every version in Glue has a UUID"), found.text)
        };
        let codec =
            PayloadCodec::registered(registry, registry.parse(&text)?.with_message(message)?);
        Ok(Serializer(Encoding::Schema { prefix: glue::write(uuid, &codec), codec }))
    }

    /// Uses a schema file, which is registered with its imports unless `subject` has it already.
    /// Also returns the id if it was added.
    pub fn register(
        registry: &RegistryClient,
        subject: &str,
        selector: &FileSelector<'_>,
    ) -> Result<(Serializer, Option<i32>), SerdeError> {
        let (file, local) = selector.load_file()?;
        let text = file.register_imports(registry, subject)?;
        let (version, is_new) = ensure_registered(registry, subject, &text, false)?;
        if version.encrypts {
            return Err(needs_encryption(version.id));
        }
        Ok((Serializer::with_id(version.id, local.codec), is_new.then_some(version.id)))
    }

    /// Uses a schema file and writes no schema id.
    pub fn bare(selector: &FileSelector<'_>) -> Result<Serializer, SerdeError> {
        let local = selector.load()?;
        Ok(Serializer(Encoding::Schema { prefix: Vec::new(), codec: local.codec }))
    }

    /// Writes numbers or UUIDs.
    pub fn primitive(primitive: Primitive) -> Serializer {
        Serializer(Encoding::Primitive(primitive))
    }

    /// Writes the input as it is.
    pub fn raw() -> Serializer {
        Serializer(Encoding::Raw)
    }

    fn with_id(id: i32, codec: PayloadCodec) -> Serializer {
        Serializer(Encoding::Schema {
            prefix: prefix::write(id, codec.schema.message_indexes()),
            codec,
        })
    }

    /// Returns a serializer that writes no schema id, and the decoding that reads its output.
    pub fn into_bare(self) -> (Serializer, Decoding) {
        match self.0 {
            Encoding::Schema { codec, .. } => {
                let local =
                    LocalSchema { codec: codec.clone(), is_bare: true, names_message: false };
                (Serializer(Encoding::Schema { prefix: Vec::new(), codec }), Decoding::Local(local))
            }
            Encoding::Primitive(primitive) => {
                (Serializer::primitive(primitive.clone()), Decoding::Primitive(primitive))
            }
            Encoding::Raw => (self, Decoding::Raw),
        }
    }

    /// Returns the schema, unless this writes numbers, UUIDs or raw bytes.
    pub fn schema(&self) -> Option<&Schema> {
        match &self.0 {
            Encoding::Schema { codec, .. } => Some(&codec.schema),
            Encoding::Primitive(_) | Encoding::Raw => None,
        }
    }

    /// Returns what precedes a payload: the schema id, if there is one.
    pub fn prefix(&self) -> &[u8] {
        match &self.0 {
            Encoding::Schema { prefix, .. } => prefix,
            Encoding::Primitive(_) | Encoding::Raw => &[],
        }
    }

    /// Appends the encoded form of `json`. An error leaves `out` unchanged.
    pub fn encode(
        &self,
        json: &[u8],
        scalars: Scalars,
        out: &mut Vec<u8>,
    ) -> Result<(), SerdeError> {
        Ok(self.append(json, scalars, out)?)
    }

    /// Like [`Serializer::encode`], with an error that quotes no data.
    pub fn encode_redacted(
        &self,
        json: &[u8],
        scalars: Scalars,
        out: &mut Vec<u8>,
    ) -> Result<(), String> {
        self.append(json, scalars, out).map_err(|error| redact(&error, self.schema()))
    }

    fn append(&self, json: &[u8], scalars: Scalars, out: &mut Vec<u8>) -> Result<(), DataError> {
        let start = out.len();
        let encoded = match &self.0 {
            Encoding::Schema { prefix, codec } => {
                out.extend_from_slice(prefix);
                codec.encode(json, scalars, out)
            }
            Encoding::Primitive(primitive) => primitive.encode(json, out),
            Encoding::Raw => {
                out.extend_from_slice(json);
                Ok(())
            }
        };
        if encoded.is_err() {
            out.truncate(start);
        }
        encoded
    }
}

/// Splits `SUBJECT[:VERSION]`. A subject can contain colons, as in `:.context:orders`.
fn split_version(name: &str) -> (&str, Version) {
    let versioned =
        name.rsplit_once(':').and_then(|(subject, version)| Some((subject, version.parse().ok()?)));
    versioned.unwrap_or((name, Version::Latest))
}

fn needs_encryption(id: i32) -> SerdeError {
    SerdeError::Schema(format!(
        "schema {id} has a rule that encrypts its data, which klog would write in clear text; use \
         a producer that runs the rule, or a version without it"
    ))
}
