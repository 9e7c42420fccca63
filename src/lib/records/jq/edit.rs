//! Turns a result of `--map` into the changes to its record.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::number::Number;
use super::operators::equals;
use super::value::exception::{Exception, Outcome};
use super::value::{Assigned, Object, Value};
use super::write::{self, Style};
use crate::records::record::RecordView;

/// What an expression makes of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EditedRecord {
    /// The key.
    pub key: Edit,
    /// The value. That of a tombstone is always unchanged.
    pub value: Edit,
    /// The name and value of each header, or `None` if they are unchanged.
    pub headers: Option<Vec<Header>>,
    /// In milliseconds since 1970, or `None` if it is unchanged.
    pub timestamp: Option<i64>,
}

type Header = (Vec<u8>, Option<Vec<u8>>);

/// The new content of a key or value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Edit {
    /// The record keeps its bytes.
    Unchanged,
    /// Null.
    Null,
    /// A string, without quotes.
    Text(String),
    /// A number, boolean, array or object. The parts that were not touched keep their bytes.
    Json(Vec<u8>),
    /// The decoded `key_b64` or `value_b64`.
    Bytes(Vec<u8>),
}

impl EditedRecord {
    /// Compares `result` with `input`, which is the object of `record`.
    pub(super) fn of<'a>(
        result: &Value<'a>,
        input: &Object<'a>,
        record: &RecordView<'_>,
        takes_key_from_value: bool,
    ) -> Outcome<'a, EditedRecord> {
        let Value::Object(object) = result else {
            return Err(Exception::fatal(
                "the result is of type %t, not a record; assign to .value instead",
                &[result],
            ));
        };
        let Changes { key, value, mut headers, timestamp } = match object {
            Object::Lazy(..) if result.is_record() => Changes::default(),
            Object::Assigned(assigned) => Changes::of_assigned(assigned, result, record)?,
            Object::Lazy(..) | Object::Parsed(_) | Object::Built(_) => {
                Changes::of_whole(object, result.is_record(), input, record)?
            }
        };
        if let Some(new) = &headers {
            let old = record.headers.iter().map(|header| (header.name, header.value));
            if old.eq(new.iter().map(|(name, value)| (&name[..], value.as_deref()))) {
                headers = None;
            }
        }
        let value = match (value, record.value) {
            (Some(value), Some(_)) => {
                value.edit()?.relative_to(record.value, || input.get("value"))
            }
            _ => Edit::Unchanged,
        };
        let key = match key {
            Some(key) => key.edit()?.relative_to(record.key, || input.get("key")),
            None => Edit::Unchanged,
        };
        // As with `.key = .value.id`. With a key made from null, the tombstone would delete nothing.
        let is_made_from_null = takes_key_from_value && key != Edit::Unchanged;
        if record.value.is_none() && (key == Edit::Null || is_made_from_null) {
            let template = "a tombstone would lose its key; to drop it, add select(.value != null)";
            return Err(Exception::fatal(template, &[]));
        }
        Ok(EditedRecord { key, value, headers, timestamp })
    }

    /// Returns about how many bytes the edited copy of `record` takes.
    pub(super) fn size(&self, record: &RecordView<'_>) -> usize {
        let len = |edit: &Edit, old: Option<&[u8]>| match edit {
            Edit::Unchanged | Edit::Null => old.map_or(0, <[u8]>::len),
            Edit::Text(text) => text.len(),
            Edit::Json(bytes) | Edit::Bytes(bytes) => bytes.capacity(),
        };
        let headers = self.headers.iter().flatten();
        let headers_len: usize = headers
            .map(|(name, value)| {
                size_of::<Header>() + name.len() + value.as_ref().map_or(0, Vec::len)
            })
            .sum();
        // The list of results, and then that of the encoded records, grows by doubling.
        4 * size_of::<Self>()
            + len(&self.key, record.key)
            + len(&self.value, record.value)
            + headers_len
    }
}

impl Edit {
    /// Returns [`Edit::Unchanged`] if the content is that of `old`, which the expression saw as
    /// `seen`.
    fn relative_to<'a>(
        self,
        old: Option<&[u8]>,
        seen: impl Fn() -> Outcome<'a, Option<Value<'a>>>,
    ) -> Edit {
        let was_text = || matches!(seen(), Ok(Some(Value::String(_))));
        let is_same = match (&self, old) {
            (Edit::Null, None) => true,
            (Edit::Text(text), Some(old)) => text.as_bytes() == old && was_text(),
            (Edit::Json(json), Some(old)) => json == old.trim_ascii() && !was_text(),
            (Edit::Bytes(bytes), Some(old)) => bytes == old,
            _ => false,
        };
        if is_same { Edit::Unchanged } else { self }
    }

    fn into_bytes(self) -> Option<Vec<u8>> {
        match self {
            Edit::Unchanged | Edit::Null => None,
            Edit::Text(text) => Some(text.into_bytes()),
            Edit::Json(bytes) | Edit::Bytes(bytes) => Some(bytes),
        }
    }
}

/// The members of a result. Those that the expression cannot have changed are `None`.
#[derive(Default)]
struct Changes<'a> {
    key: Option<Field<'a>>,
    value: Option<Field<'a>>,
    headers: Option<Vec<Header>>,
    timestamp: Option<i64>,
}

impl<'a> Changes<'a> {
    /// Reads only what was assigned. `result` is the value that holds it.
    fn of_assigned(
        assigned: &Assigned<'a>,
        result: &Value<'a>,
        record: &RecordView<'_>,
    ) -> Outcome<'a, Changes<'a>> {
        let mut changes = Changes::default();
        for (name, member) in assigned.iter() {
            let field =
                |base64| Field { plain: Some(member.clone()), base64: result.member(base64) };
            match name {
                "key" => changes.key = Some(field("key_b64")),
                "value" => changes.value = Some(field("value_b64")),
                "headers" => changes.headers = Some(headers_of(member)?),
                "timestamp" => changes.timestamp = changed_timestamp(member, record)?,
                _ => unreachable!("an assignment to another member builds the whole object"),
            }
        }
        Ok(changes)
    }

    /// Reads each member of an object that the expression has built.
    fn of_whole(
        object: &Object<'a>,
        is_record: bool,
        input: &Object<'a>,
        record: &RecordView<'_>,
    ) -> Outcome<'a, Changes<'a>> {
        let mut key = Field::default();
        let mut value = Field::default();
        let mut headers = Vec::new();
        let mut timestamp = None;
        for (name, member) in object.members().iter() {
            let member = member.clone();
            match &**name {
                "key" => key.plain = Some(member),
                "key_b64" => key.base64 = Some(member),
                "value" => value.plain = Some(member),
                "value_b64" => value.base64 = Some(member),
                "headers" => headers = headers_of(&member)?,
                "timestamp" => timestamp = changed_timestamp(&member, record)?,
                other => check_unchanged(input.get(other)?, &Value::String(name.clone()), &member)?,
            }
        }
        if key.is_absent() && value.is_absent() && !is_record {
            return Err(Exception::fatal(
                "the result has neither key nor value; assign to .value instead",
                &[],
            ));
        }
        Ok(Changes { key: Some(key), value: Some(value), headers: Some(headers), timestamp })
    }
}

/// A member of a result, and its `_b64` form.
#[derive(Default)]
struct Field<'a> {
    plain: Option<Value<'a>>,
    base64: Option<Value<'a>>,
}

impl<'a> Field<'a> {
    fn is_absent(&self) -> bool {
        self.plain.is_none() && self.base64.is_none()
    }

    fn edit(self) -> Outcome<'a, Edit> {
        match (self.plain, self.base64.filter(|base64| !base64.is_null())) {
            (None | Some(Value::Null), None) => Ok(Edit::Null),
            (Some(Value::String(text)), None) => Ok(Edit::Text(text.to_string())),
            (Some(value), None) => write::to_bytes(&value, Style::Verbatim).map(Edit::Json),
            (None, Some(base64)) => {
                let bytes = base64.as_str().and_then(|text| STANDARD.decode(text).ok());
                bytes
                    .map(Edit::Bytes)
                    .ok_or_else(|| Exception::fatal("a _b64 member is not base64", &[]))
            }
            (Some(_), Some(_)) => Err(Exception::fatal(
                "the result has a member and its _b64 form; delete one of them",
                &[],
            )),
        }
    }
}

fn check_unchanged<'a>(
    old: Option<Value<'a>>,
    name: &Value<'a>,
    new: &Value<'a>,
) -> Outcome<'a, ()> {
    let template = match old {
        Some(old) if equals(&old, new) => return Ok(()),
        Some(_) => "'%s' cannot be changed, only key, value, headers and timestamp",
        None => "a record has no member '%s'; fields are below .value",
    };
    Err(Exception::fatal(template, &[name]))
}

fn changed_timestamp<'a>(value: &Value<'a>, record: &RecordView<'_>) -> Outcome<'a, Option<i64>> {
    match value {
        Value::Number(Number::Integer(ms)) if *ms == record.timestamp => Ok(None),
        Value::Number(Number::Integer(ms @ 0..)) => Ok(Some(*ms)),
        _ => match value.as_f64().map(Number::of_f64) {
            Some(Number::Integer(ms @ 0..)) => Ok(Some(ms)),
            _ => Err(Exception::fatal(
                "the timestamp is not a whole number of milliseconds since 1970",
                &[],
            )),
        },
    }
}

fn headers_of<'a>(value: &Value<'a>) -> Outcome<'a, Vec<Header>> {
    let invalid = || Exception::fatal("the headers are not an array of {name, value} objects", &[]);
    let items = match value {
        Value::Null => return Ok(Vec::new()),
        Value::Array(array) => array.items(),
        _ => return Err(invalid()),
    };
    let mut headers = Vec::new();
    for item in items.iter() {
        let Value::Object(header) = item else { return Err(invalid()) };
        // `to_entries` calls the name `key`.
        let plain_name = header.get("name")?.or(header.get("key")?);
        let name = Field { plain: plain_name, base64: header.get("name_b64")? };
        let value = Field { plain: header.get("value")?, base64: header.get("value_b64")? };
        headers.push((name.edit()?.into_bytes().ok_or_else(invalid)?, value.edit()?.into_bytes()));
    }
    Ok(headers)
}
