//! Parses schema types, subjects and references as flags and YAML files spell them.

use super::model::Version;
use crate::schema::SchemaType;

/// The name of each schema type.
pub const SCHEMA_TYPES: &[(&str, SchemaType)] = &[
    ("avro", SchemaType::Avro),
    ("protobuf", SchemaType::Protobuf),
    ("json-schema", SchemaType::Json),
];

/// A subject, and a version if one is given.
pub type SubjectSelector = (String, Option<Version>);

/// Parses `NAME=SUBJECT[:VERSION]`.
pub fn parse_reference(text: &str) -> Result<(String, SubjectSelector), String> {
    let parts =
        text.split_once('=').filter(|(name, target)| !name.is_empty() && !target.is_empty());
    let (name, target) = parts
        .ok_or_else(|| format!("invalid --reference '{text}': expected NAME=SUBJECT[:VERSION]"))?;
    Ok((name.to_owned(), parse_subject(target)?))
}

/// Parses `SUBJECT[:VERSION]`. A subject may itself contain colons.
pub fn parse_subject(text: &str) -> Result<SubjectSelector, String> {
    match text.rsplit_once(':') {
        Some((subject, version))
            if !subject.is_empty()
                && (version == "latest" || version.bytes().all(|byte| byte.is_ascii_digit())) =>
        {
            Ok((subject.to_owned(), Some(version.parse()?)))
        }
        _ => Ok((text.to_owned(), None)),
    }
}
