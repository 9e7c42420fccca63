//! Gives records the ids under which another registry already has their schemas.

use super::prefix::{self, Tagged};
use super::translator::{decodes, is_lookalike};
use super::{Decoding, Deserializer, RecordPart, SchemaId};
use crate::registry::archive::NewIds;
use crate::registry::{RegistryClient, RegistryError};

/// Translates the schema ids of the keys or the values of one topic.
pub struct IdTranslator<'a> {
    part: RecordPart,
    topic: &'a str,
    subject: String,
    ids: &'a NewIds,
    deserializer: Deserializer,
}

impl<'a> IdTranslator<'a> {
    /// `registry` has the new ids.
    pub fn new(
        part: RecordPart,
        topic: &'a str,
        ids: &'a NewIds,
        registry: &RegistryClient,
    ) -> Self {
        let deserializer = Deserializer::new(part, Decoding::Auto, Some(registry.clone()));
        IdTranslator { part, topic, subject: part.subject(topic), ids, deserializer }
    }

    /// Works like [`SchemaTranslator::translate`](super::SchemaTranslator::translate).
    pub fn translate(
        &mut self,
        bytes: &[u8],
        header: Option<&[u8]>,
    ) -> Result<Option<Vec<u8>>, RegistryError> {
        // A GUID is the same in every registry.
        let Some(Tagged { id: SchemaId::Id(id), .. }) = Tagged::read(bytes, header) else {
            return Ok(None);
        };
        let Some(new) = self.ids.get(&id) else { return Ok(None) };
        let mut translated = prefix::write(new.id, None);
        translated.extend_from_slice(&header.unwrap_or(bytes)[translated.len()..]);

        // Binary data can start like the id of any schema, and must not be changed.
        let is_certain = header.is_some() || new.subjects.contains(&self.subject);
        let is_id = is_certain
            || (!is_lookalike(self.part, &new.subjects, bytes)
                && decodes(&mut self.deserializer, self.topic, &translated)?);
        Ok(is_id.then_some(translated))
    }
}
