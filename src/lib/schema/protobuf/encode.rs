//! Converts JSON to Protobuf's binary encoding. Fields are written in number order, so equal keys
//! hash to the same partition.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use prost_reflect::Kind;
use prost_reflect::prost::encoding::{
    DecodeContext, WireType, decode_key, encode_key, encode_varint, skip_field,
};

use super::types::{Field, MessageType, Shape, TYPE_URL, Types, UNKNOWN_FIELDS, deeper};
use super::well_known::{JsonForm, scaled};
use crate::schema::json::{Json, Member, boolean_cell};
use crate::schema::{DataError, Scalars};

pub(super) fn encode(
    types: &Types,
    indexes: &[usize],
    json: &[u8],
    scalars: Scalars,
    out: &mut Vec<u8>,
) -> Result<(), DataError> {
    let message = types.at(indexes)?;
    let json = Json::parse_data(json)?;
    let mut encoder = Encoder { types, scalars, out };
    if scalars != Scalars::CsvCells || json.members().is_empty() {
        return encoder.encode_message(message, &json, 0);
    }
    let typed = json.members().iter().enumerate().map(|(index, (name, cell))| {
        let cell = match message.position_of_name(name, index).zip(cell.as_str()) {
            Some((position, cell)) => typed_cell(types, &message.fields[position], cell),
            None => cell.clone(),
        };
        (name.clone(), cell)
    });
    encoder.encode_message(message, &Json::Object(typed.collect()), 0)
}

/// Converts a CSV cell. An empty one leaves its field unset. Numbers can stay strings, as anywhere
/// in Protobuf's JSON.
fn typed_cell<'a>(types: &Types, field: &Field, cell: &'a str) -> Json<'a> {
    let text = || Json::String(cell.trim().into());
    match (&field.kind, types.of(field)) {
        _ if cell.is_empty() && field.shape != Shape::Required => Json::Null,
        _ if field.is_repeated() => Json::try_parse(cell).unwrap_or_else(text),
        (_, Some(wrapper)) if wrapper.form == JsonForm::Unwrapped => {
            typed_cell(types, &wrapper.fields[0], cell)
        }
        (Kind::Message(_) | Kind::Enum(_), _) => Json::try_parse(cell).unwrap_or_else(text),
        (Kind::Bool, _) => boolean_cell(cell.trim()).map_or_else(text, Json::Bool),
        (Kind::String, _) => Json::String(cell.into()),
        _ => text(),
    }
}

struct Encoder<'a> {
    types: &'a Types,
    scalars: Scalars,
    out: &'a mut Vec<u8>,
}

impl Encoder<'_> {
    fn encode_message(
        &mut self,
        message: &MessageType,
        json: &Json<'_>,
        depth: usize,
    ) -> Result<(), DataError> {
        let depth = deeper(depth)?;
        match (message.form, json) {
            (JsonForm::Value, _) => {
                let position = match json {
                    Json::Null => 0,
                    Json::Number(_) => 1,
                    Json::String(_) => 2,
                    Json::Bool(_) => 3,
                    Json::Object(_) => 4,
                    Json::Array(_) => 5,
                };
                self.encode_field(&message.fields[position], json, depth)
            }
            (JsonForm::Unwrapped, _)
                if json.members().is_empty() || message.fields[0].shape == Shape::Map =>
            {
                self.encode_field(&message.fields[0], json, depth)
            }
            (JsonForm::Any, _) if json.get(TYPE_URL).is_some() => {
                self.encode_any(message, json, depth)
            }
            (_, Json::Object(members)) => self.encode_members(message, &mut members.iter(), depth),
            (JsonForm::Scalar(form), _) => {
                let invalid = || {
                    let expected = format!("{} (such as {})", message.name, form.example());
                    DataError::new(expected, json.describe())
                };
                let text = numeral(json).ok_or_else(invalid)?;
                form.encode(text, self.out).ok_or_else(invalid)
            }
            (JsonForm::Object | JsonForm::Any | JsonForm::Unwrapped, _) => {
                Err(DataError::new(format!("message {}", message.name), json.describe()))
            }
        }
    }

    fn encode_members<'j>(
        &mut self,
        message: &MessageType,
        members: &mut dyn Iterator<Item = &'j Member<'j>>,
        depth: usize,
    ) -> Result<(), DataError> {
        let mut values = BTreeMap::new();
        let mut oneofs = BTreeMap::new();
        let mut unknown = Vec::new();

        for (index, (name, json)) in members.enumerate() {
            if name == UNKNOWN_FIELDS {
                unknown.extend(unknown_fields(json)?);
                continue;
            }
            let invalid =
                |expected: String, found: &str| DataError::new(expected, found).in_field(name);
            let Some(position) = message.position_of_name(name, index) else {
                if self.scalars.omits_unknown(json) {
                    continue;
                }
                return Err(invalid(format!("a field of {}", message.name), "an unknown name"));
            };
            let field = &message.fields[position];
            let holds_null = || {
                !field.is_repeated()
                    && (field.is_null_value()
                        || self.types.of(field).is_some_and(|of| of.form == JsonForm::Value))
            };
            if *json == Json::Null && !holds_null() {
                continue;
            }

            if values.insert(position, json).is_some() {
                return Err(invalid("one value".to_owned(), "a second one"));
            }
            let Some(oneof) = field.oneof else { continue };
            if let Some(other) = oneofs.insert(oneof, name) {
                return Err(invalid(
                    format!("no value, because '{other}' is in the same oneof"),
                    &json.describe(),
                ));
            }
        }

        if let Some(position) =
            message.required.iter().find(|position| !values.contains_key(position))
        {
            return Err(message.fields[*position].missing());
        }

        for (position, json) in values {
            let field = &message.fields[position];
            self.encode_field(field, json, depth).map_err(|error| error.in_field(&field.name))?;
        }
        self.out.extend(unknown);
        Ok(())
    }

    fn encode_field(
        &mut self,
        field: &Field,
        json: &Json<'_>,
        depth: usize,
    ) -> Result<(), DataError> {
        let start = self.out.len();
        match (field.shape, json) {
            (Shape::Optional | Shape::Required, _) => self.encode_with_key(field, json, depth)?,
            (Shape::Implicit, _) => {
                let content = self.write_key(field.number, field.wire_type);
                self.encode_value(field, json, depth)?;
                self.omit_default(start, content);
            }
            (Shape::List, Json::Array(items)) => {
                for (index, item) in items.iter().enumerate() {
                    self.encode_with_key(field, item, depth)
                        .map_err(|error| error.in_item(index))?;
                }
            }
            (Shape::PackedList, Json::Array(items)) => {
                let content = self.write_key(field.number, WireType::LengthDelimited);
                for (index, item) in items.iter().enumerate() {
                    self.encode_value(field, item, depth).map_err(|error| error.in_item(index))?;
                }
                self.insert_length(content);
                self.omit_default(start, content);
            }
            (Shape::Map, Json::Object(members)) => {
                for (key, value) in members {
                    self.encode_map_entry(field, key, value, depth)
                        .map_err(|error| error.in_field(key))?;
                }
            }
            (Shape::List | Shape::PackedList, _) => {
                return Err(DataError::new("an array", json.describe()));
            }
            (Shape::Map, _) => return Err(DataError::new("an object", json.describe())),
        }
        Ok(())
    }

    fn encode_map_entry(
        &mut self,
        map: &Field,
        key: &str,
        value: &Json<'_>,
        depth: usize,
    ) -> Result<(), DataError> {
        let entry = self.types.entry_of(map);
        let content = self.write_key(map.number, WireType::LengthDelimited);
        let key = match key.parse() {
            Ok(flag) if entry.fields[0].kind == Kind::Bool => Json::Bool(flag),
            _ => Json::String(key.into()),
        };
        self.encode_with_key(&entry.fields[0], &key, depth)?;
        self.encode_with_key(&entry.fields[1], value, depth)?;
        self.insert_length(content);
        Ok(())
    }

    fn encode_any(
        &mut self,
        any: &MessageType,
        json: &Json<'_>,
        depth: usize,
    ) -> Result<(), DataError> {
        let url = json.get(TYPE_URL).unwrap_or(&Json::Null);
        self.encode_field(&any.fields[0], url, depth).map_err(|error| error.in_field(TYPE_URL))?;

        let start = self.out.len();
        let content = self.write_key(2, WireType::LengthDelimited);
        let others: Vec<_> = json.members().iter().filter(|(name, _)| name != TYPE_URL).collect();
        match (url.as_str().and_then(|url| self.types.by_url(url)), &others[..]) {
            (Some(message), _) if message.form == JsonForm::Object => {
                self.encode_members(message, &mut others.iter().copied(), depth)?
            }
            (Some(message), [(name, value)]) if name == "value" => {
                self.encode_message(message, value, depth).map_err(|error| error.in_field(name))?
            }
            (Some(message), _) => {
                return Err(DataError::new(
                    format!("the {} in a member named \"value\"", message.name),
                    "other members",
                ));
            }
            (None, []) => {}
            (None, [(name, value)]) if name == UNKNOWN_FIELDS => {
                let bytes =
                    base64(value).ok_or_else(|| any.fields[1].mismatch(value.describe()))?;
                self.out.extend(bytes);
            }
            (None, _) => {
                return Err(DataError::new(
                    "a type that the schema declares or imports",
                    url.describe(),
                )
                .in_field(TYPE_URL));
            }
        }

        self.insert_length(content);
        self.omit_default(start, content);
        Ok(())
    }

    fn encode_with_key(
        &mut self,
        field: &Field,
        json: &Json<'_>,
        depth: usize,
    ) -> Result<(), DataError> {
        self.write_key(field.number, field.wire_type);
        self.encode_value(field, json, depth)
    }

    fn encode_value(
        &mut self,
        field: &Field,
        json: &Json<'_>,
        depth: usize,
    ) -> Result<(), DataError> {
        let start = self.out.len();
        match self.types.of(field) {
            Some(message) => self.encode_message(message, json, depth)?,
            None => write_value(field, json, self.scalars, self.out)
                .ok_or_else(|| field.mismatch(json.describe()))?,
        }
        match field.wire_type {
            WireType::LengthDelimited => self.insert_length(start),
            WireType::StartGroup => encode_key(field.number, WireType::EndGroup, self.out),
            _ => {}
        }
        Ok(())
    }

    /// Writes a field's key and returns where its content starts.
    fn write_key(&mut self, number: u32, wire_type: WireType) -> usize {
        encode_key(number, wire_type, self.out);
        self.out.len()
    }

    fn insert_length(&mut self, content: usize) {
        let bytes_len = self.out.len() - content;
        encode_varint(bytes_len as u64, self.out);
        self.out[content..].rotate_left(bytes_len);
    }

    /// Removes the field at `start` if it is zero or has length zero.
    fn omit_default(&mut self, start: usize, content: usize) {
        if self.out[content..].iter().all(|byte| *byte == 0) {
            self.out.truncate(start);
        }
    }
}

/// Writes a value that is not a message, without a length.
fn write_value(field: &Field, json: &Json<'_>, scalars: Scalars, out: &mut Vec<u8>) -> Option<()> {
    let integer =
        || numeral(json).and_then(|text| text.parse::<i128>().ok().or_else(|| scaled(text, 0)));
    let int32 = || i32::try_from(integer()?).ok().map(i64::from);
    let zigzag = |number: i64| (number << 1 ^ number >> 63) as u64;
    let is_non_finite = || matches!(json.as_str(), Some("NaN" | "Infinity" | "-Infinity"));

    let bits = match (&field.kind, json) {
        (Kind::String, _) => {
            let bytes = scalars.bytes_of(json.as_str()?);
            if scalars == Scalars::Marked && field.requires_utf8 {
                str::from_utf8(&bytes).ok()?;
            }
            out.extend_from_slice(&bytes);
            return Some(());
        }
        (Kind::Bytes, _) => {
            out.extend(base64(json)?);
            return Some(());
        }
        (Kind::Enum(_), Json::Null) if field.is_null_value() => 0,
        (Kind::Enum(values), Json::String(name)) => values.get_value_by_name(name)?.number() as u64,
        (Kind::Int32 | Kind::Sfixed32 | Kind::Enum(_), _) => int32()? as u64,
        (Kind::Int64 | Kind::Sfixed64, _) => i64::try_from(integer()?).ok()? as u64,
        (Kind::Uint32 | Kind::Fixed32, _) => u32::try_from(integer()?).ok()?.into(),
        (Kind::Uint64 | Kind::Fixed64, _) => integer()?.try_into().ok()?,
        (Kind::Sint32, _) => zigzag(int32()?),
        (Kind::Sint64, _) => zigzag(integer()?.try_into().ok()?),
        (Kind::Float, _) => numeral(json)?
            .parse::<f32>()
            .ok()
            .filter(|number| number.is_finite() || is_non_finite())?
            .to_bits()
            .into(),
        (Kind::Double, _) => numeral(json)?
            .parse::<f64>()
            .ok()
            .filter(|number| number.is_finite() || is_non_finite())?
            .to_bits(),
        (Kind::Bool, Json::Bool(value)) => u64::from(*value),
        (Kind::Bool | Kind::Message(_), _) => return None,
    };

    match field.wire_type {
        WireType::ThirtyTwoBit => out.extend((bits as u32).to_le_bytes()),
        WireType::SixtyFourBit => out.extend(bits.to_le_bytes()),
        _ => encode_varint(bits, out),
    }
    Some(())
}

fn numeral<'a>(json: &'a Json<'_>) -> Option<&'a str> {
    if let Json::Number(text) = json { Some(text) } else { json.as_str() }
}

fn base64(json: &Json<'_>) -> Option<Vec<u8>> {
    let text = json.as_str()?.trim_end_matches('=');
    STANDARD_NO_PAD.decode(text).or_else(|_| URL_SAFE_NO_PAD.decode(text)).ok()
}

fn unknown_fields(json: &Json<'_>) -> Result<Vec<u8>, DataError> {
    let invalid = || {
        DataError::new("encoded Protobuf fields in base64", json.describe())
            .in_field(UNKNOWN_FIELDS)
    };
    let bytes = base64(json).ok_or_else(invalid)?;
    let mut rest = &bytes[..];
    while !rest.is_empty() {
        let (number, wire_type) = decode_key(&mut rest).map_err(|_| invalid())?;
        skip_field(wire_type, number, &mut rest, DecodeContext::default())
            .map_err(|_| invalid())?;
    }
    Ok(bytes)
}
