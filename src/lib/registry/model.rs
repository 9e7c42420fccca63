//! The entities of the registry API and their JSON form.

use std::fmt;
use std::str::FromStr;

use serde_json::{Value, json};

use crate::schema::SchemaType;

/// The media type of requests and responses.
pub(super) const CONTENT_TYPE: &str = "application/vnd.schemaregistry.v1+json";

/// The names of the compatibility levels.
pub const COMPATIBILITY_LEVELS: [&str; 7] = [
    "NONE",
    "BACKWARD",
    "BACKWARD_TRANSITIVE",
    "FORWARD",
    "FORWARD_TRANSITIVE",
    "FULL",
    "FULL_TRANSITIVE",
];

/// Returns the compatibility level that `text` names, in any case and with `-` or `_`.
pub fn compatibility_level(text: &str) -> Result<&'static str, String> {
    let name = text.replace('-', "_");
    let found = COMPATIBILITY_LEVELS.into_iter().find(|known| known.eq_ignore_ascii_case(&name));
    found.ok_or_else(|| {
        format!("invalid level '{text}': expected one of {}", COMPATIBILITY_LEVELS.join(", "))
    })
}

/// An unparsed schema.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SchemaText {
    /// The schema language.
    pub schema_type: SchemaType,
    /// The source text.
    pub schema: String,
    /// The direct references.
    pub references: Vec<Reference>,
}

/// A schema's dependency on a registered schema.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Reference {
    /// The Avro full name, the Protobuf import path, or the URI of a `$ref`.
    pub name: String,
    /// The subject of the referenced schema.
    pub subject: String,
    /// The version. In a request, -1 is the latest.
    pub version: i32,
}

/// One version of a subject.
#[derive(Clone, Debug)]
pub struct SubjectVersion {
    /// The subject.
    pub subject: String,
    /// The version, from 1.
    pub version: i32,
    /// The schema id. It is 0 in Glue, where a version has only a GUID.
    pub id: i32,
    /// The schema GUID. Older registries have none.
    pub guid: Option<Guid>,
    /// Whether the version is soft-deleted.
    pub deleted: bool,
    /// The schema.
    pub text: SchemaText,
    /// Whether a data contract rule tells producers to encrypt the record or some of its fields.
    pub encrypts: bool,
}

/// A schema identifier that is derived from the schema's content, written as a UUID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Guid(pub [u8; 16]);

/// Selects a version of a subject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Version {
    /// The highest version that is not deleted.
    Latest,
    /// This version.
    Number(i32),
}

impl SchemaText {
    /// Reads `schema`, `schemaType` and `references`. A null is the same as a missing field.
    pub(crate) fn from_json(object: &Value) -> Result<SchemaText, String> {
        let schema_type = match &object["schemaType"] {
            name if name.is_null() || name == "" => SchemaType::Avro,
            name => (name.as_str().and_then(SchemaType::from_name)).ok_or_else(|| {
                format!("unknown schemaType {name}: expected AVRO, PROTOBUF or JSON")
            })?,
        };
        let reference = |item: &Value| {
            Ok(Reference {
                name: string(item, "name")?,
                subject: string(item, "subject")?,
                version: integer(item, "version")?,
            })
        };
        let references = match &object["references"] {
            Value::Null => Vec::new(),
            Value::Array(items) => items
                .iter()
                .map(reference)
                .collect::<Result<_, String>>()
                .map_err(|why| format!("references: {why}"))?,
            _ => return Err("'references' must be an array".to_owned()),
        };
        Ok(SchemaText { schema_type, schema: string(object, "schema")?, references })
    }

    /// Returns the schema with references that have the same meaning everywhere as they have in
    /// `subject`.
    pub fn relative_to(mut self, subject: &str) -> SchemaText {
        for reference in &mut self.references {
            reference.subject = relative_to(subject, &reference.subject);
        }
        self
    }

    pub(super) fn to_json(&self) -> Value {
        let mut object = json!({ "schemaType": self.schema_type.name(), "schema": self.schema });
        if !self.references.is_empty() {
            object["references"] = self.references.iter().map(Reference::to_json).collect();
        }
        object
    }
}

impl Reference {
    /// Returns the reference as the API writes it.
    pub fn to_json(&self) -> Value {
        json!({ "name": self.name, "subject": self.subject, "version": self.version })
    }
}

impl SubjectVersion {
    /// Returns the schema id, unless the version is Glue's.
    pub fn numeric_id(&self) -> Option<i32> {
        Some(self.id).filter(|id| *id != 0 || self.guid.is_none())
    }

    /// Returns what records name the version by: its id, or in Glue its GUID.
    pub fn shown_id(&self) -> String {
        match (self.numeric_id(), self.guid) {
            (None, Some(guid)) => guid.to_string(),
            _ => self.id.to_string(),
        }
    }

    pub(super) fn from_json(object: &Value) -> Result<SubjectVersion, String> {
        Ok(SubjectVersion {
            subject: string(object, "subject")?,
            version: integer(object, "version")?,
            id: integer(object, "id")?,
            guid: object["guid"].as_str().and_then(|text| text.parse().ok()),
            deleted: object["deleted"] == true,
            text: SchemaText::from_json(object)?,
            encrypts: has_encryption_rule(object),
        })
    }
}

/// Returns whether the `ruleSet` of a schema has an enabled rule of type `ENCRYPT` or
/// `ENCRYPT_PAYLOAD`.
pub(super) fn has_encryption_rule(object: &Value) -> bool {
    let lists = object["ruleSet"].as_object().into_iter().flatten();
    lists.filter_map(|(_, list)| list.as_array()).flatten().any(|rule| {
        rule["type"].as_str().is_some_and(|kind| kind.starts_with("ENCRYPT"))
            && rule["disabled"] != true
    })
}

impl fmt::Display for Guid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hex = hex::encode(self.0);
        write!(f, "{}-{}-{}-{}-{}", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..])
    }
}

impl FromStr for Guid {
    type Err = String;

    fn from_str(text: &str) -> Result<Guid, String> {
        let mut bytes = [0; 16];
        hex::decode_to_slice(text.replace('-', ""), &mut bytes)
            .map_err(|_| format!("invalid GUID '{text}': expected a UUID"))?;
        Ok(Guid(bytes))
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Version::Latest => f.write_str("latest"),
            Version::Number(number) => number.fmt(f),
        }
    }
}

impl FromStr for Version {
    type Err = String;

    fn from_str(text: &str) -> Result<Version, String> {
        match text.parse() {
            Ok(number @ 1..) => Ok(Version::Number(number)),
            _ if text == "-1" || text.eq_ignore_ascii_case("latest") => Ok(Version::Latest),
            _ => Err(format!("invalid version '{text}': expected 1 to 2147483647, or 'latest'")),
        }
    }
}

/// The context of subjects that name none. Each context has its own schema ids.
pub(super) const DEFAULT_CONTEXT: &str = ".";

/// Splits `:.context:name` into `.context` and `name`.
pub(super) fn split_context(subject: &str) -> (&str, &str) {
    match subject.strip_prefix(':').filter(|rest| rest.starts_with('.')) {
        Some(rest) => rest.split_once(':').unwrap_or((rest, "")),
        None => (DEFAULT_CONTEXT, subject),
    }
}

/// A subject as a request or a reference names it. Its canonical name, which `Display` writes,
/// parses to the same value.
///
/// An empty name stands for a whole context, or for the global scope.
#[derive(Clone, Copy)]
pub(super) struct Subject<'a> {
    context: &'a str,
    name: &'a str,
}

impl<'a> Subject<'a> {
    /// Parses a subject that is in `context` unless it names its own.
    pub fn parse(context: &'a str, text: &'a str) -> Subject<'a> {
        let (mut context, mut name) =
            if text.starts_with(":.") { split_context(text) } else { (context, text) };
        // The default context has no prefix in a canonical name, so a prefix that follows `:.:`
        // names the context.
        while context == DEFAULT_CONTEXT && name.starts_with(":.") {
            let (inner_context, rest) = split_context(name);
            context = inner_context;
            name = rest;
        }
        Subject { context, name }
    }

    /// Returns the name without the context.
    pub fn name(self) -> &'a str {
        self.name
    }
}

impl std::fmt::Display for Subject<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.context == DEFAULT_CONTEXT {
            f.write_str(self.name)
        } else {
            write!(f, ":{}:{}", self.context, self.name)
        }
    }
}

/// Returns the canonical name of `subject`, which is in `context` unless it names its own.
pub(super) fn qualify(context: &str, subject: &str) -> String {
    Subject::parse(context, subject).to_string()
}

/// Puts `subject` into the context of `parent`, unless it names its own. `:.:` is kept, because a
/// registry's URL can name a context too.
pub fn relative_to(parent: &str, subject: &str) -> String {
    if subject.starts_with(":.") {
        subject.to_owned()
    } else {
        qualify(split_context(parent).0, subject)
    }
}

pub(super) fn string(object: &Value, field: &str) -> Result<String, String> {
    object[field].as_str().map(str::to_owned).ok_or_else(|| format!("'{field}' must be a string"))
}

pub(super) fn integer(object: &Value, field: &str) -> Result<i32, String> {
    object[field]
        .as_i64()
        .and_then(|number| number.try_into().ok())
        .ok_or_else(|| format!("'{field}' must be a 32-bit integer"))
}
