//! Converts Protobuf's binary encoding to JSON text.
//!
//! Fields can occur in any order and more than once, so each message is first scanned into a sorted
//! list of occurrences. A field that the reader does not use is only checked, so a record has the same
//! errors for every reader.

use std::collections::BTreeMap;
use std::ops::Range;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost_reflect::Kind;
use prost_reflect::prost::encoding::{
    DecodeContext, WireType, decode_key, decode_varint, key_len, skip_field,
};

use super::types::{Field, MessageType, Shape, TYPE_URL, Types, UNKNOWN_FIELDS, deeper};
use super::well_known::{self, JsonForm, ScalarForm};
use crate::schema::decimal::Decimal;
use crate::schema::json::{close, lossy_text, write_scalar};
use crate::schema::{Anomaly, AnomalyKind, DataError, DecodeOptions, Fields, marks};

/// Field names and defaults make the JSON larger than the payload, by a factor that the schema
/// chooses.
const OUTPUT_BYTES_MAX: usize = 256 << 20;
/// The position of a field that the schema does not declare. It sorts last.
const UNKNOWN: usize = usize::MAX;
/// A field with deeper messages is decoded even if it is unused, which checks the real limit.
const SKIP_DEPTH_MAX: usize = 32;
const TRUNCATED: &str = "truncated or invalid data";

pub(super) fn decode(
    types: &Types,
    indexes: &[usize],
    DecodeOptions { fields, marks_invalid_utf8, is_standard_json }: DecodeOptions<'_>,
    payload: &[u8],
    out: &mut Vec<u8>,
) -> Result<Option<Anomaly>, DataError> {
    let mut stack = Vec::with_capacity(24);
    stack.push(Occurrence { bytes: payload, ..Occurrence::default() });
    let out_len_max = out.len() + OUTPUT_BYTES_MAX;
    let mut decoder = Decoder {
        types,
        stack,
        out,
        out_len_max,
        marks_invalid_utf8,
        is_standard_json,
        wrong_wire_type: None,
    };
    decoder.message(types.at(indexes)?, 0..1, fields, 0)?;
    Ok(decoder.wrong_wire_type.map(|error| Anomaly { kind: AnomalyKind::WireType, error }))
}

/// One value on the wire. The default is also the default of every scalar type.
#[derive(Clone, Copy, Default)]
struct Occurrence<'a> {
    /// The position in [`MessageType::fields`].
    field: usize,
    bits: u64,
    /// The content of a length-delimited value or a group, or all bytes of an unknown field.
    bytes: &'a [u8],
    is_packed: bool,
}

/// Positions in [`Decoder::stack`].
type Span = Range<usize>;

struct Decoder<'a> {
    types: &'a Types,
    /// The occurrences in the current message, after those in the enclosing ones.
    stack: Vec<Occurrence<'a>>,
    out: &'a mut Vec<u8>,
    out_len_max: usize,
    marks_invalid_utf8: bool,
    is_standard_json: bool,
    /// The first field whose wire type differs from its declaration.
    wrong_wire_type: Option<DataError>,
}

impl<'a> Decoder<'a> {
    /// Writes the message that results from merging `parts`.
    fn message(
        &mut self,
        message: &MessageType,
        parts: Span,
        used: &Fields,
        depth: usize,
    ) -> Result<(), DataError> {
        let all = self.scan(message, parts)?;
        let depth = deeper(depth)?;
        let last = self.stack[all.clone()].last().map(|last| last.field);
        let form = if last == Some(UNKNOWN) { JsonForm::Object } else { message.form };
        match form {
            JsonForm::Unwrapped | JsonForm::Value => {
                self.field(&message.fields[last.unwrap_or(0)], all.clone(), &Fields::All, depth)?
            }
            JsonForm::Scalar(ScalarForm::Decimal) if self.is_standard_json => {
                self.object(message, all.clone(), used, depth)?
            }
            JsonForm::Scalar(form) => {
                let written = self.scalar_message(form, &all);
                if written.is_none() {
                    self.object(message, all.clone(), used, depth)?;
                }
            }
            JsonForm::Object => self.object(message, all.clone(), used, depth)?,
            JsonForm::Any => {
                self.out.push(b'{');
                self.any(message, &all, depth)?;
                close(b'}', self.out);
            }
        }
        self.stack.truncate(all.start);
        Ok(())
    }

    /// Writes a message as an object of its fields.
    #[inline]
    fn object(
        &mut self,
        message: &MessageType,
        all: Span,
        used: &Fields,
        depth: usize,
    ) -> Result<(), DataError> {
        self.out.push(b'{');
        self.members(message, all, used, depth)?;
        close(b'}', self.out);
        Ok(())
    }

    /// Pushes the occurrences in `parts`, sorted by field.
    fn scan(&mut self, message: &MessageType, parts: Span) -> Result<Span, DataError> {
        let start = self.stack.len();
        let mut oneofs_count = 0;
        for part in parts {
            let mut input = self.stack[part].bytes;
            while !input.is_empty() {
                let before = input;
                let invalid = || DataError::new(format!("a field of {}", message.name), TRUNCATED);
                let (number, wire_type) = decode_key(&mut input).map_err(|_| invalid())?;
                let value = read(&mut input, number, wire_type);
                let Some(position) = self.position_of(message, number, wire_type) else {
                    self.stack.push(Occurrence {
                        field: UNKNOWN,
                        bytes: &before[..before.len() - input.len()],
                        ..value.ok_or_else(invalid)?
                    });
                    continue;
                };

                let field = &message.fields[position];
                let is_packed = wire_type != field.wire_type;
                let value = value.ok_or_else(|| field.mismatch(TRUNCATED).in_field(&field.name))?;
                self.stack.push(Occurrence { field: position, is_packed, ..value });
                oneofs_count += usize::from(field.oneof.is_some());
            }
        }

        if oneofs_count > 1 {
            self.resolve_oneofs(message, start);
        }
        self.stack[start..].sort_by_key(|occurrence| occurrence.field);
        Ok(start..self.stack.len())
    }

    /// Returns the position of the field that a key belongs to. As in Google's parsers, a field
    /// with another wire type is unknown.
    #[inline]
    fn position_of(
        &mut self,
        message: &MessageType,
        number: u32,
        wire_type: WireType,
    ) -> Option<usize> {
        let position = message.position_of(number)?;
        let field = &message.fields[position];
        if field.accepts(wire_type) {
            return Some(position);
        }
        if self.wrong_wire_type.is_none() {
            let error = field.mismatch(format!("wire type {}", wire_type as u8));
            self.wrong_wire_type = Some(error.in_field(&field.name));
        }
        None
    }

    /// Drops each occurrence that is followed by another member of its `oneof`.
    fn resolve_oneofs(&mut self, message: &MessageType, start: usize) {
        let mut winners = BTreeMap::new();
        for occurrence in self.stack.split_off(start).into_iter().rev() {
            if let Some(oneof) = message.fields.get(occurrence.field).and_then(|field| field.oneof)
            {
                let winner = winners.entry(oneof).or_insert(occurrence.field);
                if *winner != occurrence.field {
                    *winner = UNKNOWN;
                    continue;
                }
            }
            self.stack.push(occurrence);
        }
        self.stack[start..].reverse();
    }

    /// Returns the occurrences of one field.
    fn find(&self, all: &Span, field: usize) -> Span {
        let sorted = &self.stack[all.clone()];
        let start = sorted.iter().take_while(|other| other.field < field).count();
        let count = sorted[start..].iter().take_while(|other| other.field == field).count();
        all.start + start..all.start + start + count
    }

    /// The last value of a singular field wins.
    fn last(&self, occurrences: Span) -> Occurrence<'a> {
        self.stack[occurrences].last().copied().unwrap_or_default()
    }

    fn key(&mut self, name: &str) {
        self.out.push(b'"');
        self.out.extend_from_slice(name.as_bytes());
        self.out.extend_from_slice(b"\":");
    }

    fn members(
        &mut self,
        message: &MessageType,
        mut rest: Span,
        used: &Fields,
        depth: usize,
    ) -> Result<(), DataError> {
        let mut always_set = message.always_set.iter().copied().peekable();
        loop {
            let next = self.stack[rest.clone()].first().map_or(UNKNOWN, |next| next.field);
            let position = always_set.next_if(|position| *position <= next).unwrap_or(next);
            let Some(field) = message.fields.get(position) else { break };
            let occurrences = self.find(&rest, position);
            if occurrences.is_empty() && field.shape == Shape::Required {
                return Err(field.missing());
            }
            rest.start = occurrences.end;
            let used = used.member(&field.name);
            // A field that may be invalid is decoded, which also finds the words for an error.
            if used.is_none()
                && self.stack[occurrences.clone()]
                    .iter()
                    .all(|occurrence| is_valid(self.types, field, occurrence, depth))
            {
                continue;
            }
            if self.is_standard_json {
                write_scalar(&field.json_name, self.out);
                self.out.push(b':');
            } else {
                self.key(&field.name);
            }
            let had_anomaly = self.wrong_wire_type.is_some();
            self.field(field, occurrences, used.unwrap_or(&Fields::All), depth)
                .map_err(|error| error.in_field(&field.name))?;
            if !had_anomaly && let Some(error) = self.wrong_wire_type.take() {
                self.wrong_wire_type = Some(error.in_field(&field.name));
            }
            self.out.push(b',');
        }
        if !rest.is_empty() && used.member(UNKNOWN_FIELDS).is_some() {
            self.unknown(rest);
        }
        Ok(())
    }

    fn unknown(&mut self, occurrences: Span) {
        if !occurrences.is_empty() {
            let bytes: Vec<u8> =
                self.stack[occurrences].iter().flat_map(|unknown| unknown.bytes).copied().collect();
            self.key(UNKNOWN_FIELDS);
            write_scalar(STANDARD.encode(bytes), self.out);
        }
    }

    fn field(
        &mut self,
        field: &Field,
        occurrences: Span,
        used: &Fields,
        depth: usize,
    ) -> Result<(), DataError> {
        match field.shape {
            Shape::Implicit | Shape::Optional | Shape::Required => {
                self.value(field, occurrences, used, depth)
            }
            Shape::List | Shape::PackedList => self.list(field, occurrences, used.items(), depth),
            Shape::Map => self.map(self.types.entry_of(field), occurrences, depth),
        }
    }

    fn value(
        &mut self,
        field: &Field,
        occurrences: Span,
        used: &Fields,
        depth: usize,
    ) -> Result<(), DataError> {
        match self.types.of(field) {
            Some(message) => self.message(message, occurrences, used, depth)?,
            None => self.scalar(field, self.last(occurrences))?,
        }
        self.check_size()
    }

    #[inline]
    fn scalar(&mut self, field: &Field, value: Occurrence<'_>) -> Result<(), DataError> {
        let is_quoted = self.is_standard_json
            && matches!(
                field.kind,
                Kind::Int64 | Kind::Uint64 | Kind::Sint64 | Kind::Fixed64 | Kind::Sfixed64
            );
        if !is_quoted {
            return write_value(field, value, self.marks_invalid_utf8, self.out);
        }
        self.out.push(b'"');
        write_value(field, value, self.marks_invalid_utf8, self.out)?;
        self.out.push(b'"');
        Ok(())
    }

    fn check_size(&self) -> Result<(), DataError> {
        if self.out.len() > self.out_len_max {
            Err(DataError::new(format!("at most {} MiB of JSON", OUTPUT_BYTES_MAX >> 20), "more"))
        } else {
            Ok(())
        }
    }

    fn list(
        &mut self,
        field: &Field,
        occurrences: Span,
        used: &Fields,
        depth: usize,
    ) -> Result<(), DataError> {
        self.out.push(b'[');
        for (index, at) in occurrences.enumerate() {
            let Occurrence { is_packed, mut bytes, .. } = self.stack[at];
            if !is_packed {
                self.value(field, at..at + 1, used, depth).map_err(|error| error.in_item(index))?;
                self.out.push(b',');
            }
            while is_packed && !bytes.is_empty() {
                let item = read(&mut bytes, field.number, field.wire_type)
                    .ok_or_else(|| field.mismatch(TRUNCATED))?;
                self.scalar(field, item)?;
                self.out.push(b',');
                self.check_size()?;
            }
        }
        close(b']', self.out);
        Ok(())
    }

    fn map(
        &mut self,
        entry: &MessageType,
        occurrences: Span,
        depth: usize,
    ) -> Result<(), DataError> {
        self.out.push(b'{');
        let mut members = Vec::with_capacity(occurrences.len());
        for at in occurrences {
            let all = self.scan(entry, at..at + 1)?;
            let start = self.out.len();
            self.value(&entry.fields[0], self.find(&all, 0), &Fields::All, depth)?;
            if self.out[start] != b'"' {
                self.out.insert(start, b'"');
                self.out.push(b'"');
            }
            let key = start + 1..self.out.len() - 1;
            self.out.push(b':');
            self.value(&entry.fields[1], self.find(&all, 1), &Fields::All, depth).map_err(
                |error| error.in_field(&String::from_utf8_lossy(&self.out[key.clone()])),
            )?;
            self.out.push(b',');
            members.push(MapMember { key, text: start..self.out.len() });
            self.stack.truncate(all.start);
        }
        remove_replaced(members, self.out);
        close(b'}', self.out);
        Ok(())
    }

    fn any(&mut self, any: &MessageType, all: &Span, depth: usize) -> Result<(), DataError> {
        let url = self.last(self.find(all, 0));
        let content = self.find(all, 1).next_back().map_or(0..0, |last| last..last + 1);
        self.key(TYPE_URL);
        write_value(&any.fields[0], url, self.marks_invalid_utf8, self.out)?;
        self.out.push(b',');
        match self.types.by_url(&String::from_utf8_lossy(url.bytes)) {
            Some(message) if message.form == JsonForm::Object => {
                let all = self.scan(message, content)?;
                self.members(message, all, &Fields::All, depth)?;
            }
            Some(message) => {
                self.key("value");
                self.message(message, content, &Fields::All, depth)?;
            }
            None => self.unknown(content),
        }
        Ok(())
    }

    fn scalar_message(&mut self, form: ScalarForm, all: &Span) -> Option<()> {
        let [first, second, third] = [0, 1, 2].map(|field| self.last(self.find(all, field)));
        match form {
            ScalarForm::Timestamp => {
                well_known::write_timestamp(first.bits as i64, second.bits as i32, self.out)
            }
            ScalarForm::Duration => {
                well_known::write_duration(first.bits as i64, second.bits as i32, self.out)
            }
            ScalarForm::Decimal => {
                let decimal = Decimal::from_bytes(first.bytes, third.bits as i32)?;
                decimal.write(self.out);
                Some(())
            }
            ScalarForm::FieldMask => {
                let paths: Option<Vec<_>> = self.stack[all.clone()]
                    .iter()
                    .map(|path| str::from_utf8(path.bytes).ok())
                    .collect();
                well_known::write_field_mask(&paths?, self.out)
            }
        }
    }
}

/// Returns true if a quick test shows that a value decodes without an error or an anomaly.
#[inline(always)]
fn is_valid(types: &Types, field: &Field, value: &Occurrence<'_>, depth: usize) -> bool {
    let mut bytes = value.bytes;
    if value.is_packed {
        while !bytes.is_empty() {
            if read(&mut bytes, field.number, field.wire_type).is_none() {
                return false;
            }
        }
        return true;
    }
    if let Some(message) = types.of(field) {
        // An entry without a value has an empty message, which lacks its required fields.
        let entry_value =
            if field.shape == Shape::Map { types.of(&message.fields[1]) } else { None };
        return entry_value.is_none_or(|value| value.required.is_empty())
            && is_valid_message(types, message, bytes, depth + 1);
    }
    let is_text = field.requires_utf8 && matches!(field.kind, Kind::String);
    !is_text || bytes.is_ascii() || str::from_utf8(bytes).is_ok()
}

/// Like [`is_valid`], for the encoding of a message.
fn is_valid_message(types: &Types, message: &MessageType, mut input: &[u8], depth: usize) -> bool {
    if depth > SKIP_DEPTH_MAX || message.form == JsonForm::Any {
        return false;
    }
    // Writers keep the fields in order, so the required ones are awaited one by one.
    let mut required = message.required.as_slice();
    while !input.is_empty() {
        let Ok((number, wire_type)) = decode_key(&mut input) else { return false };
        let Some(mut value) = read(&mut input, number, wire_type) else { return false };
        let Some(position) = message.position_of(number) else { continue };
        let field = &message.fields[position];
        value.is_packed = wire_type != field.wire_type;
        if !field.accepts(wire_type) || !is_valid(types, field, &value, depth) {
            return false;
        }
        if required.first() == Some(&position) {
            required = &required[1..];
        }
    }
    required.is_empty()
}

/// Reads the value that follows a field's key.
#[inline(always)]
fn read<'a>(input: &mut &'a [u8], number: u32, wire_type: WireType) -> Option<Occurrence<'a>> {
    let mut value = Occurrence::default();
    match wire_type {
        WireType::Varint => value.bits = decode_varint(input).ok()?,
        WireType::ThirtyTwoBit => {
            value.bits = u32::from_le_bytes(input.split_off(..4)?.try_into().ok()?).into()
        }
        WireType::SixtyFourBit => {
            value.bits = u64::from_le_bytes(input.split_off(..8)?.try_into().ok()?)
        }
        WireType::LengthDelimited => {
            let bytes_len = usize::try_from(decode_varint(input).ok()?).ok()?;
            value.bytes = input.split_off(..bytes_len)?;
        }
        WireType::StartGroup => {
            let before = *input;
            skip_field(wire_type, number, input, DecodeContext::default()).ok()?;
            value.bytes = &before[..before.len() - input.len() - key_len(number)];
        }
        WireType::EndGroup => return None,
    }
    Some(value)
}

/// Writes a value that is not a message.
fn write_value(
    field: &Field,
    Occurrence { bits, bytes, .. }: Occurrence<'_>,
    marks_invalid_utf8: bool,
    out: &mut Vec<u8>,
) -> Result<(), DataError> {
    let unzigzag = |bits: u64| (bits >> 1) as i64 ^ -((bits & 1) as i64);
    let non_finite = |number: f64| number.to_string().replace("inf", "Infinity");
    let float = f32::from_bits(bits as u32);
    let double = f64::from_bits(bits);

    match &field.kind {
        Kind::Int32 | Kind::Sfixed32 => write_scalar(bits as i32, out),
        Kind::Int64 | Kind::Sfixed64 => write_scalar(bits as i64, out),
        Kind::Uint32 | Kind::Fixed32 => write_scalar(bits as u32, out),
        Kind::Uint64 | Kind::Fixed64 => write_scalar(bits, out),
        Kind::Sint32 => write_scalar(unzigzag((bits as u32).into()), out),
        Kind::Sint64 => write_scalar(unzigzag(bits), out),
        Kind::Bool => write_scalar(bits != 0, out),
        Kind::Float if float.is_finite() => write_scalar(float, out),
        Kind::Float => write_scalar(non_finite(float.into()), out),
        Kind::Double if double.is_finite() => write_scalar(double, out),
        Kind::Double => write_scalar(non_finite(double), out),
        Kind::String if field.requires_utf8 && str::from_utf8(bytes).is_err() => {
            return Err(field.mismatch("invalid UTF-8"));
        }
        Kind::String if marks_invalid_utf8 => write_scalar(&*marks::mark(bytes), out),
        Kind::String => write_scalar(&*lossy_text(bytes), out),
        Kind::Bytes | Kind::Message(_) => write_scalar(STANDARD.encode(bytes), out),
        Kind::Enum(_) if field.is_null_value() => out.extend_from_slice(b"null"),
        Kind::Enum(values) => match values.get_value(bits as i32) {
            Some(value) => write_scalar(value.name(), out),
            None => write_scalar(bits as i32, out),
        },
    }
    Ok(())
}

/// Where a member of a map is in the output.
struct MapMember {
    key: Span,
    /// The key, the value and the comma after it.
    text: Span,
}

/// Keeps only the last member with each key, as Protobuf does. The members end the output.
fn remove_replaced(mut members: Vec<MapMember>, out: &mut Vec<u8>) {
    let Some(first) = members.first() else { return };
    let start = first.text.start;
    let count = members.len();
    let key = |member: &MapMember| &out[member.key.clone()];
    members.reverse();
    members.sort_by_key(key);
    members.dedup_by(|one, other| key(one) == key(other));
    if members.len() == count {
        return;
    }

    members.sort_by_key(|member| member.text.start);
    let kept: Vec<u8> = members.into_iter().flat_map(|member| &out[member.text]).copied().collect();
    out.truncate(start);
    out.extend_from_slice(&kept);
}
