//! The bytes that identify a record's schema. They precede the payload or fill a header.
//!
//! | Bytes | Content |
//! |---|---|
//! | 1 | The magic byte: 0 for an id, 1 for a GUID |
//! | 4 or 16 | The big-endian id, or the GUID |
//! | 1 or more | Protobuf only: the number of message indexes, then each, as zigzag varints. A single 0 stands for `[0]` |
//!
//! [`glue`] has the format of AWS Glue.

use std::fmt;

use super::glue;
use super::payload::{PayloadCodec, read_count, write_count};
use crate::registry::client::optional;
use crate::registry::{Guid, RegistryClient, RegistryError, SchemaText};
use crate::schema::DataError;

/// More than the nesting that a schema may have.
const INDEXES_MAX: usize = 100;

/// How a record names its schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SchemaId {
    /// By the id that one registry gave it.
    Id(i32),
    /// By its fingerprint.
    Guid(Guid),
    /// By the UUID of its version in AWS Glue.
    Glue(Guid),
}

impl SchemaId {
    /// Returns the schema as consumers of the topic of `subject` get it, or `None` if the registry
    /// lacks it.
    pub(super) fn fetch(
        self,
        registry: &RegistryClient,
        subject: &str,
    ) -> Result<Option<SchemaText>, RegistryError> {
        optional(match (self, registry.is_glue()) {
            (SchemaId::Id(id), false) => registry.schema_by_id_for(id, Some(subject)),
            (SchemaId::Guid(guid), false) | (SchemaId::Glue(guid), true) => {
                registry.schema_by_guid_for(guid, Some(subject))
            }
            (SchemaId::Id(_) | SchemaId::Guid(_), true) | (SchemaId::Glue(_), false) => {
                return Ok(None);
            }
        })
    }
}

impl fmt::Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SchemaId::Id(id) => write!(f, "id {id}"),
            SchemaId::Guid(guid) => write!(f, "GUID {guid}"),
            SchemaId::Glue(uuid) => write!(f, "version {uuid}"),
        }
    }
}

/// A key or a value with a schema id.
#[derive(Clone, Copy)]
pub(super) struct Tagged<'a> {
    pub id: SchemaId,
    pub payload: &'a [u8],
    /// The rest of the header, if the id came from there.
    header: Option<&'a [u8]>,
}

impl<'a> Tagged<'a> {
    /// Reads the id from the header if there is one, and otherwise from the start of `bytes`. The
    /// payload is compressed unless `bytes` come from [`glue::inflate`].
    pub fn read(bytes: &'a [u8], header: Option<&'a [u8]>) -> Option<Tagged<'a>> {
        let (id, rest) = match header.unwrap_or(bytes) {
            [0, rest @ ..] => rest
                .split_first_chunk()
                .map(|(id, rest)| (SchemaId::Id(i32::from_be_bytes(*id)), rest))?,
            [1, rest @ ..] => {
                rest.split_first_chunk().map(|(guid, rest)| (SchemaId::Guid(Guid(*guid)), rest))?
            }
            [glue::MAGIC, glue::PLAIN | glue::ZLIB, rest @ ..] if header.is_none() => {
                rest.split_first_chunk().map(|(uuid, rest)| (SchemaId::Glue(Guid(*uuid)), rest))?
            }
            _ => return None,
        };
        Some(Tagged {
            id,
            payload: if header.is_some() { bytes } else { rest },
            header: header.and(Some(rest)),
        })
    }

    /// Consumes the Protobuf message indexes. An empty list means the first message.
    pub fn take_indexes(&mut self, codec: &PayloadCodec) -> Result<Vec<usize>, DataError> {
        if matches!(self.id, SchemaId::Glue(_)) {
            return glue::take_indexes(&mut self.payload, codec);
        }
        let input = self.header.as_mut().unwrap_or(&mut self.payload);
        let invalid = || DataError::new("message indexes after the schema id", "other bytes");
        let count = read_count(input).filter(|count| *count <= INDEXES_MAX).ok_or_else(invalid)?;
        let mut indexes = Vec::new();
        for _ in 0..count {
            let index = read_count(input).ok_or_else(invalid)?;
            indexes.push(index);
        }
        Ok(indexes)
    }
}

/// Returns the prefix for an id and, for Protobuf, message indexes.
pub(super) fn write(id: i32, indexes: Option<&[usize]>) -> Vec<u8> {
    let mut prefix = vec![0];
    prefix.extend(id.to_be_bytes());
    match indexes {
        None => {}
        Some([0]) => prefix.push(0),
        Some(indexes) => {
            write_count(&mut prefix, indexes.len());
            for index in indexes {
                write_count(&mut prefix, *index);
            }
        }
    }
    prefix
}
