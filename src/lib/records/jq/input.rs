//! A record as the input of an expression: the object that `-J` prints, built member by member.

use std::cell::OnceCell;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::document::Document;
use super::headers;
use super::value::{Guard, Items, LazyObject, Object, Value};
use crate::records::json;
use crate::records::jsonl::{self, Embed};
use crate::records::record::{HeaderView, RecordView};
use crate::schema::Declaration;

/// The members that a record can have.
pub(super) const MEMBERS: &[&str] = &[
    "topic",
    "partition",
    "offset",
    "timestamp",
    "timestamp_type",
    "leader_epoch",
    "control",
    "key",
    "key_b64",
    "value",
    "value_b64",
    "headers",
];

/// The members that a header can have.
pub(super) const HEADER_MEMBERS: &[&str] = &["name", "name_b64", "value", "value_b64"];

/// Returns what the schema of a record says about a field. The path starts with `key` or `value`,
/// and has no steps for arrays.
pub type Declares<'a> = &'a dyn Fn(&[&str]) -> Declaration;

/// A record for several expressions, which parse its key and value at most once between them.
pub struct JqInput<'a> {
    record: RecordView<'a>,
    embed: Embed,
    schema: Option<Declares<'a>>,
    key: OnceCell<Content<'a>>,
    value: OnceCell<Content<'a>>,
}

/// What the bytes of a key, value or header are.
enum Content<'a> {
    Null,
    Text(&'a str),
    Json(Document<'a>),
    Binary(&'a [u8]),
}

impl<'a> JqInput<'a> {
    /// Does no work until an expression reads the record.
    pub fn new(record: &RecordView<'a>, embed: Embed) -> JqInput<'a> {
        JqInput {
            record: *record,
            embed,
            schema: None,
            key: OnceCell::new(),
            value: OnceCell::new(),
        }
    }

    /// Lets the checks of names consult the record's schemas.
    pub fn with_schema(self, declares: Declares<'a>) -> JqInput<'a> {
        JqInput { schema: Some(declares), ..self }
    }

    pub(super) fn declares(&self, path: &[&str]) -> Declaration {
        self.schema.map_or(Declaration::Unknown, |declares| declares(path))
    }

    /// Returns the record as an object that has no errors for binary data.
    pub(super) fn unguarded(&self) -> Value<'_> {
        Value::Object(Object::Lazy(self, Guard::default()))
    }

    /// Returns the bytes of the value if an expression sees them as JSON, provided that they are.
    pub(super) fn embedded_value(&self) -> Option<&'a [u8]> {
        if self.embed.includes_value() { self.record.value } else { None }
    }

    pub(super) fn record(&self) -> &RecordView<'a> {
        &self.record
    }

    fn key(&self) -> &Content<'a> {
        self.key.get_or_init(|| Content::of(self.record.key, self.embed.includes_key()))
    }

    fn value(&self) -> &Content<'a> {
        self.value.get_or_init(|| Content::of(self.record.value, self.embed.includes_value()))
    }
}

impl LazyObject for JqInput<'_> {
    fn names(&self) -> &'static [&'static str] {
        MEMBERS
    }

    fn member(&self, name: &str) -> Option<Value<'_>> {
        let record = &self.record;
        Some(match name {
            "value" => self.value().plain()?,
            "key" => self.key().plain()?,
            "value_b64" => self.value().base64()?,
            "key_b64" => self.key().base64()?,
            "topic" => record.topic.into(),
            "partition" => i64::from(record.partition).into(),
            "offset" => record.offset.into(),
            "timestamp" => record.timestamp.into(),
            "timestamp_type" => record.batch.timestamp_type().into(),
            "leader_epoch" if record.batch.leader_epoch < 0 => Value::Null,
            "leader_epoch" => i64::from(record.batch.leader_epoch).into(),
            "control" if record.batch.control => Value::Bool(true),
            "headers" => {
                let mut items = Items::default();
                items.are_headers = true;
                for header in record.headers {
                    items.push(Value::Object(Object::Lazy(header, Guard::default())));
                }
                items.into()
            }
            _ => return None,
        })
    }

    fn header(&self, name: &str) -> Option<Value<'_>> {
        let found = self.record.headers.iter().rfind(|header| header.name == name.as_bytes());
        let found = found.map(|header| Value::Object(Object::Lazy(header, Guard::default())));
        Some(found.as_ref().map(headers::value_of).unwrap_or_default())
    }
}

impl LazyObject for HeaderView<'_> {
    fn names(&self) -> &'static [&'static str] {
        HEADER_MEMBERS
    }

    fn member(&self, name: &str) -> Option<Value<'_>> {
        match name {
            "name" => Content::of(Some(self.name), false).scalar(),
            "value" => Content::of(self.value, false).scalar(),
            "name_b64" => Content::of(Some(self.name), false).base64(),
            "value_b64" => Content::of(self.value, false).base64(),
            _ => None,
        }
    }
}

impl<'a> Content<'a> {
    fn of(bytes: Option<&'a [u8]>, is_embedded: bool) -> Content<'a> {
        let Some(bytes) = bytes else { return Content::Null };
        let Some(text) = json::as_utf8(bytes) else { return Content::Binary(bytes) };
        if !is_embedded || jsonl::stays_text(bytes) {
            return Content::Text(text);
        }
        Document::parse(text).map_or(Content::Text(text), Content::Json)
    }

    fn plain(&self) -> Option<Value<'_>> {
        if let Content::Json(document) = self {
            Some(document.root().value())
        } else {
            self.scalar()
        }
    }

    fn scalar(&self) -> Option<Value<'a>> {
        match *self {
            Content::Null => Some(Value::Null),
            Content::Text(text) => Some(text.into()),
            Content::Json(_) | Content::Binary(_) => None,
        }
    }

    fn base64(&self) -> Option<Value<'a>> {
        if let Content::Binary(bytes) = self { Some(STANDARD.encode(bytes).into()) } else { None }
    }
}
