//! Converts plain JSON, Avro's JSON encoding and CSV cells to Avro's binary encoding.

use super::binary::{write_bytes, write_long};
use super::decode::big_decimal;
use super::{
    AvroSchema, Binary, DURATION_PARTS, Field, JsonKind, OutputLimit, Record, Temporal, Type,
    TypeId, Union,
};
use crate::schema::decimal::Decimal;
use crate::schema::error::{UNKNOWN_FIELD, excerpt};
use crate::schema::json::{Json, Member, boolean_cell};
use crate::schema::{DataError, Scalars};

/// Trying union branches and expanding defaults can take exponential time, so the work is limited
/// by the size of the input.
const STEPS_MIN: usize = 500_000;
const STEPS_PER_BYTE: usize = 32;

type Result<T = ()> = std::result::Result<T, DataError>;

pub(super) fn encode(
    schema: &AvroSchema,
    json: &[u8],
    scalars: Scalars,
    out: &mut Vec<u8>,
) -> Result {
    let source = match scalars {
        Scalars::Typed | Scalars::Edited | Scalars::Marked => ValueOrigin::Json,
        Scalars::CsvCells => ValueOrigin::Cell,
        Scalars::AvroJson => ValueOrigin::AvroJson,
    };
    let mut encoder = Encoder {
        schema,
        scalars,
        limit: OutputLimit::new(json, out),
        steps_left: STEPS_MIN + STEPS_PER_BYTE * json.len(),
        out,
    };
    encoder.encode_value(schema.root, &Json::parse_data(json)?, source, 0)
}

/// Encodes a value of one type, which a schema spells as a default or as plain JSON.
#[cfg(feature = "cli")]
pub(super) fn encode_literal(schema: &AvroSchema, id: TypeId, json: &Json) -> Result<Vec<u8>> {
    let encode_as = |source| {
        let mut out = Vec::new();
        let limit = OutputLimit::new(schema.stored.as_bytes(), &out);
        let scalars = Scalars::Typed;
        let mut encoder = Encoder { schema, scalars, limit, steps_left: STEPS_MIN, out: &mut out };
        encoder.encode_value(id, json, source, 0).map(|()| out)
    };
    encode_as(ValueOrigin::Default).or_else(|_| encode_as(ValueOrigin::Json))
}

/// Where a value comes from, which decides what its strings mean.
#[derive(Clone, Copy, PartialEq)]
enum ValueOrigin {
    Json,
    /// Avro's JSON encoding: a string for `bytes` or `fixed` is bytes, and a time is in its unit.
    AvroJson,
    /// A scalar directly inside a union wrapper.
    Wrapped,
    /// A string in a union without a wrapper, which cannot be Avro's JSON encoding.
    Unwrapped,
    Cell,
    /// A default in the schema: unions have no wrappers, and decimals are bytes.
    Default,
}

struct Encoder<'a> {
    schema: &'a AvroSchema,
    scalars: Scalars,
    out: &'a mut Vec<u8>,
    limit: OutputLimit,
    steps_left: usize,
}

impl Encoder<'_> {
    fn encode_value(
        &mut self,
        id: TypeId,
        json: &Json,
        source: ValueOrigin,
        depth: usize,
    ) -> Result {
        if let Err(error) = self.limit.check(self.out, depth) {
            self.steps_left = 0;
            return Err(error);
        }
        let text_len = match json {
            Json::Number(text) => text.len(),
            _ => json.as_str().map_or(0, str::len),
        };
        self.spend(1 + text_len / 8)?;

        let avro_type = self.schema.get(id);
        match (avro_type, json) {
            (Type::Union(union), _) => self.encode_union(avro_type, union, json, source, depth + 1),
            (Type::Record(name, record), Json::Object(members)) => {
                self.encode_record(&name.full, record, members, source, depth + 1)
            }
            (Type::Array(item_type), Json::Array(items)) => {
                self.encode_block(items.len(), |this, at| {
                    this.encode_value(*item_type, &items[at], source, depth + 1)
                        .map_err(|error| error.in_item(at))
                })
            }
            (Type::Map(value_type), Json::Object(members)) => {
                self.encode_block(members.len(), |this, at| {
                    let (key, value) = &members[at];
                    this.spend(key.len() / 8)?;
                    write_bytes(&this.scalars.bytes_of(key), this.out);
                    this.encode_value(*value_type, value, source, depth + 1)
                        .map_err(|error| error.in_field(key))
                })
            }
            (Type::String { .. }, Json::String(text)) => {
                write_bytes(&self.scalars.bytes_of(text), self.out);
                Ok(())
            }
            _ => {
                let written = write_scalar(avro_type, json, source, self.out);
                if written.is_some() {
                    return Ok(());
                }
                match embedded_json(json, source) {
                    Some(embedded) => self.encode_value(id, &embedded, ValueOrigin::Json, depth),
                    None => Err(self.mismatch(avro_type, json, source)),
                }
            }
        }
    }

    fn encode_block(
        &mut self,
        count: usize,
        mut item: impl FnMut(&mut Self, usize) -> Result,
    ) -> Result {
        if count > 0 {
            write_long(count as i64, self.out);
        }
        for at in 0..count {
            item(self, at)?;
        }
        self.out.push(0);
        Ok(())
    }

    fn encode_record(
        &mut self,
        name: &str,
        record: &Record,
        members: &[Member],
        source: ValueOrigin,
        depth: usize,
    ) -> Result {
        self.spend(record.fields.len() / 8)?;
        let mut values = vec![None; record.fields.len()];
        for (at, (key, value)) in members.iter().enumerate() {
            self.spend(1 + key.len() / 8)?;
            let is_in_order = record.fields.get(at).is_some_and(|field| field.name == *key);
            let position = if is_in_order { Some(at) } else { record.by_name.get(&**key).copied() };
            let Some(at) = position else {
                if self.scalars.omits_unknown(value) {
                    continue;
                }
                return Err(DataError::new(
                    format!("a field of record {}", excerpt(name)),
                    UNKNOWN_FIELD,
                )
                .in_field(key));
            };
            if values[at].replace(value).is_some() {
                return Err(DataError::new("one value", "a duplicate key").in_field(key));
            }
        }

        for (field, value) in record.fields.iter().zip(values) {
            let takes_empty = matches!(
                self.schema.get(field.type_id),
                Type::String { .. } | Type::Bytes(Binary::Plain) | Type::Union(_)
            );
            match value.filter(|value| takes_empty || !is_empty_cell(value, source)) {
                Some(value) => self.encode_value(field.type_id, value, source, depth),
                None => self.encode_absent(field, depth),
            }
            .map_err(|error| error.in_field(&field.name))?;
        }
        Ok(())
    }

    /// Writes the default of a field, or null if it has none.
    fn encode_absent(&mut self, field: &Field, depth: usize) -> Result {
        let text = field.default.as_deref().unwrap_or("null");
        self.spend(text.len() / 8)?;
        self.encode_value(
            field.type_id,
            &Json::parse_data(text.as_bytes())?,
            ValueOrigin::Default,
            depth,
        )
        .map_err(|error| match field.default {
            _ if self.steps_left == 0 => error,
            Some(_) => DataError {
                found: format!("no value, and the schema's default {} is invalid", excerpt(text)),
                ..error
            },
            None => DataError { found: "no value".to_owned(), ..error },
        })
    }

    fn encode_union(
        &mut self,
        union_type: &Type,
        union: &Union,
        json: &Json,
        source: ValueOrigin,
        depth: usize,
    ) -> Result {
        self.spend(union.branches.len() / 8)?;
        if is_empty_cell(json, source)
            && let Some(null) = union.by_label.get("null")
        {
            return self.encode_branch(union, *null, &Json::Null, source, depth)?;
        }

        let mut errors = Vec::new();
        // In a nullable text column, a cell that looks like a wrapper is still text.
        let is_only_nullable = union.branches.len() <= 2 && union.by_label.contains_key("null");
        let embedded = if is_only_nullable { None } else { embedded_json(json, source) };
        if let [(label, inner)] = embedded.as_ref().unwrap_or(json).members()
            && source != ValueOrigin::Default
            && let Some(at) = union.by_label.get(&**label)
        {
            let source = match (source, inner.as_str()) {
                (ValueOrigin::AvroJson, _) => source,
                (_, Some(_)) => ValueOrigin::Wrapped,
                (_, None) => ValueOrigin::Json,
            };
            match self.encode_branch(union, *at, inner, source, depth)? {
                Ok(()) => return Ok(()),
                Err(error) => errors.push(error),
            }
        }

        // A value without a wrapper is plain JSON, whatever the input was declared to be.
        let source = match (source, json.as_str()) {
            (ValueOrigin::Json | ValueOrigin::AvroJson, Some(_)) => ValueOrigin::Unwrapped,
            (ValueOrigin::AvroJson, None) => ValueOrigin::Json,
            (_, _) => source,
        };
        let is_wrapped = !errors.is_empty();
        let candidates = self.branch_order(union, json, source);
        for (tried, at) in candidates.iter().enumerate() {
            match self.encode_branch(union, *at, json, source, depth)? {
                Ok(()) if source == ValueOrigin::Default => return Ok(()),
                Ok(()) => {
                    return self.check_one_record(union, &candidates[tried..], json, source, depth);
                }
                Err(error) if !is_wrapped && !error.path.is_empty() => errors.push(error),
                Err(_) => (),
            }
        }

        Err(closest_error(errors).unwrap_or_else(|| self.mismatch(union_type, json, source)))
    }

    /// Returns the indexes of the branches in the order in which to try them for `json`.
    fn branch_order(&self, union: &Union, json: &Json, source: ValueOrigin) -> Vec<usize> {
        // A default takes the first matching branch in the order of the schema.
        if source == ValueOrigin::Default {
            return (0..union.branches.len()).collect();
        }
        // Branches of the value's own JSON kind come first. The sort is stable.
        let kind = kind_of(json);
        let mut order = union.preference.clone();
        order.sort_by_key(|at| self.schema.get(union.branches[*at].type_id).json_kind() != kind);
        order
    }

    /// Fails if the first of `candidates`, which matched, is a record and another record matches
    /// too.
    fn check_one_record(
        &mut self,
        union: &Union,
        candidates: &[usize],
        json: &Json,
        source: ValueOrigin,
        depth: usize,
    ) -> Result {
        let schema = self.schema;
        let mut types = candidates.iter().map(|at| (*at, schema.get(union.branches[*at].type_id)));
        let Some((_, Type::Record(first, _))) = types.next() else { return Ok(()) };
        for (at, other) in types.filter(|(_, other)| matches!(other, Type::Record(..))) {
            if self.encode_branch(union, at, json, source, depth)?.is_ok() {
                let first = excerpt(&first.full);
                let other = excerpt(other.label());
                let expected = format!("a union wrapper such as {{\"{first}\": ...}}");
                return Err(DataError::new(
                    expected,
                    format!("an object that matches both {first} and {other}"),
                ));
            }
        }
        Ok(())
    }

    /// Writes a branch, or nothing if the value does not match it. The outer error is an exceeded
    /// limit, which ends the search.
    fn encode_branch(
        &mut self,
        union: &Union,
        at: usize,
        json: &Json,
        source: ValueOrigin,
        depth: usize,
    ) -> Result<Result> {
        let start = self.out.len();
        write_long(at as i64, self.out);
        match self.encode_value(union.branches[at].type_id, json, source, depth) {
            Err(error) if self.steps_left == 0 => Err(error),
            Err(error) => {
                self.out.truncate(start);
                Ok(Err(error))
            }
            Ok(()) => Ok(Ok(())),
        }
    }

    fn spend(&mut self, steps: usize) -> Result {
        self.steps_left = self.steps_left.saturating_sub(steps);
        if self.steps_left == 0 {
            return Err(DataError::new(
                "union wrappers and explicit field values",
                "too many union branches to try or defaults to expand",
            ));
        }
        Ok(())
    }

    fn mismatch(&self, expected: &Type, json: &Json, source: ValueOrigin) -> DataError {
        let types = match expected {
            Type::Union(union) => {
                union.branches.iter().map(|branch| self.schema.get(branch.type_id)).collect()
            }
            _ => vec![expected],
        };
        let doubt = |avro_type: &Type| match avro_type {
            Type::Long(Some(temporal)) => {
                doubt_unit(*temporal, exact_integer(numeral(json, source)?)?, source)
            }
            _ => None,
        };
        if let Some(doubt) = types.into_iter().find_map(doubt) {
            return DataError::new(
                self.schema.describe(expected),
                format!("{} ({doubt})", json.describe()),
            );
        }

        let is_decimal = matches!(expected, Type::Bytes(_) | Type::Fixed(..))
            && expected.json_kind() == JsonKind::Number;
        let hint = match json.as_str() {
            Some(_)
                if matches!(
                    expected,
                    Type::Bytes(Binary::InvalidDecimal) | Type::Fixed(_, _, Binary::InvalidDecimal)
                ) =>
            {
                ""
            }
            Some(_) if source != ValueOrigin::Cell && is_decimal => {
                " (write it as a number, without quotes)"
            }
            Some(text) if source != ValueOrigin::Cell && Decimal::parse(text).is_some() => {
                " (a string, not a number)"
            }
            Some(_) if matches!(expected, Type::Bytes(Binary::Plain)) => {
                " (each character is one byte, from \\u0000 to \\u00ff)"
            }
            _ => "",
        };
        DataError::new(self.schema.describe(expected), json.describe() + hint)
    }
}

/// Returns the error of the union branch that knows the fields and matches most deeply, which is
/// probably the intended one. The first error wins a tie.
fn closest_error(errors: Vec<DataError>) -> Option<DataError> {
    errors
        .into_iter()
        .rev()
        .max_by_key(|error| (error.path.matches(['.', '[']).count(), error.found != UNKNOWN_FIELD))
}

fn kind_of(json: &Json) -> JsonKind {
    match json {
        Json::Null => JsonKind::Null,
        Json::Bool(_) => JsonKind::Bool,
        Json::Number(_) => JsonKind::Number,
        Json::String(_) => JsonKind::String,
        Json::Array(_) => JsonKind::Array,
        Json::Object(_) => JsonKind::Object,
    }
}

/// Returns the text of a CSV cell, and `None` for any other value.
fn cell_text<'a>(json: &'a Json, source: ValueOrigin) -> Option<&'a str> {
    if source == ValueOrigin::Cell { json.as_str() } else { None }
}

fn is_empty_cell(json: &Json, source: ValueOrigin) -> bool {
    source == ValueOrigin::Cell && json.as_str() == Some("")
}

/// Parses a CSV cell that holds an array or an object.
fn embedded_json<'a>(json: &'a Json, source: ValueOrigin) -> Option<Json<'a>> {
    let cell = cell_text(json, source)?;
    if !cell.trim_start().starts_with(['[', '{']) {
        return None;
    }
    Json::try_parse(cell)
}

/// Writes a value of a type that contains no other types. Returns `None` and writes nothing if it
/// does not match.
fn write_scalar(
    avro_type: &Type,
    json: &Json,
    source: ValueOrigin,
    out: &mut Vec<u8>,
) -> Option<()> {
    let cell = cell_text(json, source).map(str::trim);
    let number = numeral(json, source);
    let integer = |temporal: &Option<Temporal>| {
        let count = || {
            exact_integer(number?).filter(|count| {
                temporal.is_none_or(|temporal| doubt_unit(temporal, *count, source).is_none())
            })
        };
        temporal.and_then(|temporal| temporal.parse(json.as_str()?.trim())).or_else(count)
    };
    let non_finite = json.as_str().filter(|text| matches!(*text, "NaN" | "Infinity" | "-Infinity"));

    match (avro_type, json) {
        (Type::Null, Json::Null) => (),
        (Type::Boolean, Json::Bool(value)) => out.push(u8::from(*value)),
        (Type::Boolean, _) => out.push(u8::from(boolean_cell(cell?)?)),
        // A number in a date or time column is more likely a spreadsheet's serial number than
        // Avro's count.
        (Type::Int(Some(temporal)), _) if cell.is_some() => write_long(temporal.parse(cell?)?, out),
        (Type::Int(temporal), _) => write_long(i32::try_from(integer(temporal)?).ok()?.into(), out),
        (Type::Long(temporal), _) => write_long(integer(temporal)?, out),
        (Type::Float, _) => {
            let value: f32 = non_finite.or(number)?.parse().ok()?;
            if !value.is_finite() && non_finite.is_none() {
                return None;
            }
            out.extend(value.to_le_bytes());
        }
        (Type::Double, _) => {
            let value: f64 = non_finite.or(number)?.parse().ok()?;
            if !value.is_finite() && non_finite.is_none() {
                return None;
            }
            out.extend(value.to_le_bytes());
        }
        (Type::Enum(_, enumeration), Json::String(symbol)) => {
            write_long(*enumeration.by_name.get(cell.unwrap_or(symbol))? as i64, out)
        }
        (Type::Bytes(logical), _) => write_bytes(&binary(*logical, None, json, source)?, out),
        (Type::Fixed(_, size, logical), _) => {
            out.extend(binary(*logical, Some(*size), json, source)?)
        }
        _ => return None,
    }
    Some(())
}

/// Returns the text of a JSON number or a CSV cell.
fn numeral<'a>(json: &'a Json, source: ValueOrigin) -> Option<&'a str> {
    if let Json::Number(text) = json { Some(text) } else { cell_text(json, source).map(str::trim) }
}

fn exact_integer(text: &str) -> Option<i64> {
    text.parse().ok().or_else(|| Decimal::parse(text)?.into_integer())
}

/// Explains why a number is probably not in the unit of its timestamp.
fn doubt_unit(temporal: Temporal, count: i64, source: ValueOrigin) -> Option<String> {
    match source {
        ValueOrigin::Cell => temporal.doubt_cell(count),
        ValueOrigin::Json | ValueOrigin::Wrapped | ValueOrigin::Unwrapped => {
            temporal.doubt_number(count)
        }
        ValueOrigin::AvroJson | ValueOrigin::Default => None,
    }
}

/// Returns the content of `bytes`, or of a `fixed` of `size`.
fn binary(
    logical: Binary,
    size: Option<usize>,
    json: &Json,
    source: ValueOrigin,
) -> Option<Vec<u8>> {
    let Json::String(text) = json else { return readable(logical, size, json) };
    let raw: Option<Vec<u8>> = text.chars().map(|c| u8::try_from(c).ok()).collect();
    let raw = raw.filter(|raw| size.is_none_or(|size| size == raw.len()));
    if source == ValueOrigin::AvroJson {
        return raw;
    }
    let raw = raw.filter(|raw| match logical {
        Binary::Plain => true,
        _ if source == ValueOrigin::Cell => false,
        Binary::InvalidDecimal => {
            matches!(source, ValueOrigin::Wrapped | ValueOrigin::Default)
                || Decimal::parse(text.trim()).is_none()
        }
        Binary::Uuid | Binary::Duration => true,
        _ if source == ValueOrigin::Unwrapped
            || raw.is_empty() && source != ValueOrigin::Default =>
        {
            false
        }
        Binary::Decimal { precision, .. } => {
            Decimal::from_bytes(raw, 0).is_some_and(|decimal| decimal.precision() <= precision)
        }
        Binary::BigDecimal => big_decimal(raw).is_some(),
    });

    if matches!(logical, Binary::Plain | Binary::InvalidDecimal)
        || (source == ValueOrigin::Default && raw.is_some())
    {
        return raw;
    }
    let Some(raw) = raw else { return readable(logical, size, json) };
    if matches!(logical, Binary::Uuid | Binary::Duration) {
        return Some(raw).filter(|raw| {
            source == ValueOrigin::Wrapped || !raw.iter().all(|byte| matches!(byte, b' '..=b'~'))
        });
    }

    // The string may be text or the bytes of Avro's JSON encoding, where "12" is 125.94 at scale 2.
    // If in doubt, it is rejected.
    let has_fraction =
        raw.windows(3).any(|three| matches!(three, [b'0'..=b'9', b'.', b'0'..=b'9']));
    match source {
        ValueOrigin::Wrapped => (!has_fraction).then_some(raw),
        _ if has_fraction && Decimal::parse(text).is_some() => readable(logical, size, json),
        _ => is_clearly_binary(&raw).then_some(raw),
    }
}

/// Returns false for Latin-1 that could be a word or a formatted number, even with a stray control
/// character.
fn is_clearly_binary(raw: &[u8]) -> bool {
    let has_digit = raw.iter().any(u8::is_ascii_digit);
    let has_number =
        raw.windows(2).any(|pair| matches!(pair, [b'0'..=b'9' | b'.' | b',', b'0'..=b'9']));
    // A euro sign in the wrong encoding becomes a non-ASCII control character.
    let is_control = |c: char| c.is_control() && !c.is_whitespace() && (c.is_ascii() || !has_digit);
    let is_sign_extended = matches!(raw, [0, 0, ..] | [0xff, 0xff, ..]);
    is_sign_extended
        || (!has_number && raw.iter().any(|byte| *byte == 0xff || is_control(char::from(*byte))))
}

/// Converts the readable form of a logical type.
fn readable(logical: Binary, size: Option<usize>, json: &Json) -> Option<Vec<u8>> {
    let decimal =
        || Decimal::parse(if let Json::Number(text) = json { text } else { json.as_str()?.trim() });
    let mut bytes = Vec::new();
    match logical {
        Binary::Plain | Binary::InvalidDecimal => return None,
        Binary::Decimal { precision, scale } => {
            bytes = decimal()?
                .rescale(scale as i32)
                .filter(|decimal| decimal.precision() <= precision)?
                .to_bytes(size.unwrap_or(1));
        }
        Binary::BigDecimal => {
            let decimal = decimal()?;
            write_bytes(&decimal.to_bytes(1), &mut bytes);
            write_long(decimal.scale().into(), &mut bytes);
        }
        Binary::Uuid => {
            let text =
                json.as_str().filter(|text| text.split('-').map(str::len).eq([8, 4, 4, 4, 12]))?;
            bytes.extend(hex::decode(text.replace('-', "")).ok()?);
        }
        Binary::Duration if json.members().len() != DURATION_PARTS.len() => return None,
        Binary::Duration => {
            for part in DURATION_PARTS {
                bytes.extend(u32::try_from(json.get(part)?.as_usize()?).ok()?.to_le_bytes());
            }
        }
    }
    Some(bytes)
}
