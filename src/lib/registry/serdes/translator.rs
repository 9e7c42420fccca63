//! Gives records the schema ids of another registry, in which it registers their schemas.

use std::collections::HashMap;

use super::prefix::Tagged;
use super::{
    Decoding, Deserializer, RecordPart, SchemaId, SerdeError, ensure_registered, has_glue_header,
};
use crate::registry::{RegistryClient, RegistryError, SchemaText, SubjectVersion, Version};

/// Binary data can look like any number of ids. The cache is emptied at this size.
const CACHED_IDS_MAX: usize = 10_000;
/// Ends a cycle of references.
const REFERENCE_DEPTH_MAX: usize = 100;

/// Translates the schema ids of the keys or the values of one topic.
#[derive(Debug)]
pub struct SchemaTranslator {
    source: Option<RegistryClient>,
    target: Option<RegistryClient>,
    part: RecordPart,
    from: String,
    to: String,
    /// `None` if the source registry lacks the id, or it is one of Glue.
    schemas: HashMap<SchemaId, Option<SourceSchema>>,
    /// The target's version number of each referenced version of the source.
    referenced: HashMap<(String, i32), i32>,
    deserializer: Deserializer,
    /// Whether the target must have the schemas of Glue's UUIDs, which never change.
    checks_glue: bool,
}

#[derive(Debug)]
struct SourceSchema {
    text: SchemaText,
    /// Its version in the source topic's subject, if it is there.
    in_topic_subject: Option<SubjectVersion>,
    /// Otherwise, the subjects that have it.
    subjects: Vec<String>,
    /// The bytes that name it in the target, once it is registered there.
    prefix: Option<Vec<u8>>,
}

/// Why a schema id cannot be translated.
#[derive(Debug, thiserror::Error)]
pub enum TranslateError {
    /// The bytes look as if they had this id.
    #[error("it has schema {0}, and the source's schema registry is not known")]
    NoSourceRegistry(SchemaId),
    /// The source's registry has this id.
    #[error("it has schema {0}, and the target's schema registry is not known")]
    NoTargetRegistry(SchemaId),
    /// One of the registries is Glue, and the target's lacks this schema.
    #[error("its schema ({0}) is not in {1}, and klog copies no schemas to or from AWS Glue")]
    NotInTarget(SchemaId, String),
    /// A request failed, or the target's registry has rejected the schema.
    #[error(transparent)]
    Registry(#[from] RegistryError),
}

impl SchemaTranslator {
    /// Takes the registry and the topic of each side. Without one of the registries, a record with
    /// a schema id is an error.
    pub fn new(
        part: RecordPart,
        (source, from): (Option<RegistryClient>, &str),
        (target, to): (Option<RegistryClient>, &str),
    ) -> SchemaTranslator {
        SchemaTranslator {
            deserializer: Deserializer::new(part, Decoding::Auto, source.clone()),
            source,
            target,
            part,
            from: from.to_owned(),
            to: to.to_owned(),
            schemas: HashMap::new(),
            referenced: HashMap::new(),
            checks_glue: false,
        }
    }

    /// Makes a record with Glue's header an error, unless the target's registry can decode it.
    pub fn checking_glue(self, checks_glue: bool) -> SchemaTranslator {
        SchemaTranslator { checks_glue, ..self }
    }

    /// Returns the new value of the [schema id header](RecordPart::header) if there is one, and
    /// otherwise that of `bytes`. Returns `None` if it stays the same.
    pub fn translate(
        &mut self,
        bytes: &[u8],
        header: Option<&[u8]>,
    ) -> Result<Option<Vec<u8>>, TranslateError> {
        let Some(Tagged { id, .. }) = Tagged::read(bytes, header) else { return Ok(None) };
        if header.is_none() && !self.is_prefix(id, bytes) {
            return Ok(None);
        }
        if !self.schemas.contains_key(&id) {
            let schema = self.look_up(id)?;
            if self.schemas.len() >= CACHED_IDS_MAX {
                self.schemas.clear();
            }
            self.schemas.insert(id, schema);
        }
        let Some(Some(schema)) = self.schemas.get(&id) else { return Ok(None) };
        let is_registered = schema.prefix.is_some();

        // Binary data can start like the id of any schema, and must not be changed.
        let is_certain = header.is_some() || schema.in_topic_subject.is_some();
        if !is_certain
            && (is_lookalike(self.part, &schema.subjects, bytes)
                || !decodes(&mut self.deserializer, &self.from, bytes)?)
        {
            return Ok(None);
        }
        if !is_registered {
            self.register(id)?;
        }

        let prefix = self.schemas[&id].as_ref().and_then(|schema| schema.prefix.as_deref());
        let prefix = prefix.expect("the schema is registered");
        let (old, rest) = header.unwrap_or(bytes).split_at(match id {
            SchemaId::Id(_) => 5,
            SchemaId::Guid(_) => 17,
            SchemaId::Glue(_) => return Ok(None),
        });
        Ok((old != prefix).then(|| [prefix, rest].concat()))
    }

    /// Returns whether the id that `bytes` start with needs a look-up.
    fn is_prefix(&self, id: SchemaId, bytes: &[u8]) -> bool {
        let has_only_glue = self.source.is_none() && self.glue_target().is_some();
        let may_be_binary = self.part == RecordPart::Key && matches!(bytes.len(), 8 | 16);
        match id {
            // As in decoding with Glue, such a key is a 64-bit number or a UUID.
            SchemaId::Id(_) if has_only_glue && may_be_binary => false,
            // A small big-endian number looks like id 0.
            SchemaId::Id(id) => id > 0,
            // Only a header holds a GUID.
            SchemaId::Guid(_) => false,
            SchemaId::Glue(_) => self.checks_glue && has_glue_header(bytes),
        }
    }

    fn glue_target(&self) -> Option<&RegistryClient> {
        self.target.as_ref().filter(|target| target.is_glue())
    }

    /// Fails if the target's registry lacks a schema of Glue.
    fn check_glue(&self, id: SchemaId) -> Result<(), TranslateError> {
        let target = self.target.as_ref().ok_or(TranslateError::NoTargetRegistry(id))?;
        if id.fetch(target, &self.to)?.is_some() {
            return Ok(());
        }
        // Binary data can start like Glue's header.
        if let Some(source) = self.source.as_ref().filter(|source| source.is_glue())
            && id.fetch(source, &self.from)?.is_none()
        {
            return Ok(());
        }
        Err(TranslateError::NotInTarget(id, target.url().to_owned()))
    }

    fn reject_glue_target(&self, id: SchemaId) -> Result<(), TranslateError> {
        match self.glue_target() {
            Some(target) => Err(TranslateError::NotInTarget(id, target.url().to_owned())),
            None => Ok(()),
        }
    }

    /// Returns `None` if the id stays as it is.
    fn look_up(&self, id: SchemaId) -> Result<Option<SourceSchema>, TranslateError> {
        if let SchemaId::Glue(_) = id {
            self.check_glue(id)?;
            return Ok(None);
        }
        let Some(source) = &self.source else {
            // Naming the source's registry would not help.
            self.reject_glue_target(id)?;
            return Err(TranslateError::NoSourceRegistry(id));
        };
        let subject = self.part.subject(&self.from);
        let Some(text) = id.fetch(source, &subject)? else { return Ok(None) };
        let in_topic_subject = match source.lookup(&subject, &text, false) {
            // The user may be allowed to read schemas only by id.
            Err(RegistryError::Rejected { status: 403, .. }) => None,
            found => found?,
        };
        let subjects = match id {
            SchemaId::Id(id) if in_topic_subject.is_none() => source.subjects_of(id, &subject)?,
            SchemaId::Id(_) | SchemaId::Guid(_) | SchemaId::Glue(_) => Vec::new(),
        };
        Ok(Some(SourceSchema { text, in_topic_subject, subjects, prefix: None }))
    }

    /// Registers a schema that was looked up, and sets its prefix.
    fn register(&mut self, id: SchemaId) -> Result<(), TranslateError> {
        self.reject_glue_target(id)?;
        let (Some(source), Some(target), Some(Some(schema))) =
            (&self.source, &self.target, self.schemas.get_mut(&id))
        else {
            return Err(TranslateError::NoTargetRegistry(id));
        };
        let mut copy = SchemaCopy { source, target, referenced: &mut self.referenced, depth: 0 };
        let topic_subject = self.part.subject(&self.to);
        let registered = match &schema.in_topic_subject {
            Some(version) => copy.version(version, &topic_subject)?,
            None => {
                let mut subjects = schema.subjects.iter();
                let subject = subjects.find_map(|it| record_subject(it, &self.from, &self.to));
                copy.text(&schema.text, &subject.unwrap_or(topic_subject))?
            }
        };
        schema.prefix = Some(match (id, registered.guid) {
            (SchemaId::Guid(_), Some(guid)) => [&[1][..], &guid.0[..]].concat(),
            (SchemaId::Guid(_), None) | (SchemaId::Id(_) | SchemaId::Glue(_), _) => {
                super::prefix::write(registered.id, None)
            }
        });
        Ok(())
    }
}

/// Returns whether `bytes` only look as if they had the id of these subjects, none of which is their
/// topic's. The keys of one topic do not have the schema of values, and eight bytes are more likely
/// a 64-bit number than a tiny record from another topic.
pub(super) fn is_lookalike(part: RecordPart, subjects: &[String], bytes: &[u8]) -> bool {
    let (own_part, other_part) = match part {
        RecordPart::Key => ("-key", "-value"),
        RecordPart::Value => ("-value", "-key"),
    };
    let is_foreign = |subject: &String| {
        subject.ends_with(other_part)
            || (bytes.len() == size_of::<i64>() && subject.ends_with(own_part))
    };
    !subjects.is_empty() && subjects.iter().all(is_foreign)
}

pub(super) fn decodes(
    deserializer: &mut Deserializer,
    topic: &str,
    bytes: &[u8],
) -> Result<bool, RegistryError> {
    match deserializer.decode(topic, bytes, None, &mut Vec::new()) {
        Ok(decoded) => Ok(decoded.is_some()),
        Err(SerdeError::Data(_)) => Ok(false),
        Err(SerdeError::Schema(reason)) => Err(RegistryError::Schema(reason)),
        Err(SerdeError::Registry(error)) => Err(error),
    }
}

/// Registers schemas of one registry in another.
struct SchemaCopy<'a> {
    source: &'a RegistryClient,
    target: &'a RegistryClient,
    referenced: &'a mut HashMap<(String, i32), i32>,
    depth: usize,
}

impl SchemaCopy<'_> {
    /// Registers a version under `subject`. A new subject gets the source's compatibility level,
    /// and the earlier versions first: records may name them in any order, but the last one to be
    /// registered becomes the latest.
    fn version(
        &mut self,
        version: &SubjectVersion,
        subject: &str,
    ) -> Result<SubjectVersion, RegistryError> {
        if version.encrypts {
            return Err(RegistryError::Schema(format!(
                "schema {} has a rule that encrypts its data, which klog cannot copy",
                version.id
            )));
        }
        let text =
            self.with_target_references(&version.text.clone().relative_to(&version.subject))?;
        if let Some(found) = self.target.lookup(subject, &text, false)?
            && found.subject == subject
        {
            return Ok(found);
        }

        let known_count = match self.target.versions(subject, false) {
            Err(error) if error.is_not_found() => 0,
            versions => versions?.len(),
        };
        if known_count == 0 {
            self.copy_compatibility(&version.subject, subject);
        }
        let numbers = self.source.versions(&version.subject, false)?;
        for number in
            numbers.into_iter().filter(|number| *number < version.version).skip(known_count)
        {
            let earlier = self.source.version(&version.subject, Version::Number(number))?;
            match self.text(&earlier.text.relative_to(&version.subject), subject) {
                // No record may need this version.
                Ok(_) | Err(RegistryError::Rejected { status: 409, .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(ensure_registered(self.target, subject, &text, false)?.0)
    }

    fn text(&mut self, text: &SchemaText, subject: &str) -> Result<SubjectVersion, RegistryError> {
        let text = self.with_target_references(text)?;
        Ok(ensure_registered(self.target, subject, &text, false)?.0)
    }

    /// Registers the referenced schemas under their own subjects, where their versions may differ.
    fn with_target_references(&mut self, text: &SchemaText) -> Result<SchemaText, RegistryError> {
        if self.depth >= REFERENCE_DEPTH_MAX {
            return Err(RegistryError::Schema("the schema's references form a cycle".to_owned()));
        }
        let mut text = text.clone();
        for reference in &mut text.references {
            let key = (reference.subject.clone(), reference.version);
            if !self.referenced.contains_key(&key) {
                let is_exact = reference.version > 0;
                let number = if is_exact { Version::Number(key.1) } else { Version::Latest };
                let version = self.source.find_version(&key.0, number, is_exact)?;
                self.depth += 1;
                let registered = if version.deleted {
                    self.text(&version.text.relative_to(&key.0), &key.0)?
                } else {
                    self.version(&version, &key.0)?
                };
                self.depth -= 1;
                self.referenced.insert(key.clone(), registered.version);
            }
            reference.version = self.referenced[&key];
        }
        Ok(text)
    }

    /// A failure is left to the registration, which shows whether the level matters.
    fn copy_compatibility(&self, from: &str, to: &str) {
        let level = self.source.compatibility(Some(from));
        let current = self.target.compatibility(Some(to));
        let default = self.target.compatibility(None);
        // A level that the user has set for the subject stays.
        if let (Ok(level), Ok(current), Ok(default)) = (level, current, default)
            && level != current
            && current == default
        {
            let _ = self.target.set_compatibility(Some(to), Some(&level));
        }
    }
}

/// Returns the target's subject for one that is named after a record type, with or without the
/// topic. Returns `None` for the subject of a topic.
fn record_subject(subject: &str, from: &str, to: &str) -> Option<String> {
    if subject.ends_with("-key") || subject.ends_with("-value") {
        return None;
    }
    Some(match subject.strip_prefix(from).filter(|rest| rest.starts_with('-')) {
        Some(rest) => format!("{to}{rest}"),
        None => subject.to_owned(),
    })
}
