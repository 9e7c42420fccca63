//! Converts Avro's binary encoding to JSON text in one pass.
//!
//! Like Avro's Java library, it reads a decimal that exceeds its precision, replaces invalid UTF-8
//! with U+FFFD, and ignores bytes after the value.

use super::input::{Failure, Input, InvalidUtf8, found};
use super::{
    AvroSchema, Binary, DURATION_PARTS, JsonKind, OutputLimit, Record, Temporal, Type, TypeId,
    Union,
};
use crate::schema::decimal::Decimal;
use crate::schema::json::{close, write_scalar};
use crate::schema::{Anomaly, AnomalyKind, DataError, DecodeOptions, Fields};

pub(super) fn decode(
    schema: &AvroSchema,
    options: DecodeOptions<'_>,
    payload: &[u8],
    out: &mut Vec<u8>,
) -> Result<Option<Anomaly>, DataError> {
    let invalid_utf8 =
        if options.marks_invalid_utf8 { InvalidUtf8::Mark } else { InvalidUtf8::Replace };
    let is_avro_json = options.is_standard_json;
    let limit = OutputLimit::new(payload, out);
    let decoder = Decoder { schema, input: Input(payload), invalid_utf8, is_avro_json, limit, out };
    let value_len = decoder.root(options.fields)?;
    if value_len == payload.len() {
        return Ok(None);
    }
    let error = DataError::new(
        format!("a payload of {value_len} bytes"),
        format!("{} bytes", payload.len()),
    );
    Ok(Some(Anomaly { kind: AnomalyKind::TrailingBytes, error }))
}

/// Converts the first of several concatenated values, and returns its length.
pub(super) fn decode_first(
    schema: &AvroSchema,
    fields: &Fields,
    values: &[u8],
    invalid_utf8: InvalidUtf8,
    out: &mut Vec<u8>,
) -> Result<usize, DataError> {
    let limit = OutputLimit::new(values, out);
    Decoder { schema, input: Input(values), invalid_utf8, is_avro_json: false, limit, out }
        .root(fields)
}

/// Reads the content of a `big-decimal`: the unscaled value as `bytes`, then the scale as an `int`.
pub(super) fn big_decimal(bytes: &[u8]) -> Option<Decimal> {
    let mut input = Input(bytes);
    let unscaled = input.bytes().ok()?;
    let scale = input.int().ok()?;
    if !input.0.is_empty() {
        return None;
    }
    Decimal::from_bytes(unscaled, scale)
}

struct Decoder<'a> {
    schema: &'a AvroSchema,
    input: Input<'a>,
    invalid_utf8: InvalidUtf8,
    is_avro_json: bool,
    out: &'a mut Vec<u8>,
    limit: OutputLimit,
}

impl Decoder<'_> {
    /// Converts one value, and returns its length.
    fn root(mut self, fields: &Fields) -> Result<usize, DataError> {
        let input_len = self.input.0.len();
        self.value(self.schema.root, fields, 0).map_err(|error| *error)?;
        Ok(input_len - self.input.0.len())
    }

    /// Every value prints at least one byte, so the output limit also bounds the time.
    fn value(&mut self, id: TypeId, fields: &Fields, depth: usize) -> Result<(), Box<DataError>> {
        self.limit.check(self.out, depth)?;
        let avro_type = self.schema.get(id);
        self.typed(avro_type, fields, depth + 1).map_err(|failure| match failure {
            Failure::Found(found) => {
                Box::new(DataError::new(self.schema.describe(avro_type), found))
            }
            Failure::Nested(error) => error,
        })
    }

    #[inline]
    fn typed(&mut self, avro_type: &Type, fields: &Fields, depth: usize) -> Result<(), Failure> {
        let input = &mut self.input;
        let out = &mut *self.out;
        match avro_type {
            // Avro's JSON encoding ignores logical types.
            Type::Int(Some(_)) if self.is_avro_json => write_scalar(input.int()?, out),
            Type::Long(Some(_)) if self.is_avro_json => write_scalar(input.long()?, out),
            Type::Bytes(_) if self.is_avro_json => {
                return write_binary(input.bytes()?, Binary::Plain, out);
            }
            Type::Fixed(_, size, _) if self.is_avro_json => {
                return write_binary(input.take(*size)?, Binary::Plain, out);
            }
            Type::Null => out.extend_from_slice(b"null"),
            Type::Boolean => match input.array()? {
                [byte @ (0 | 1)] => write_scalar(byte == 1, out),
                [byte] => return Err(found(format_args!("byte {byte}"))),
            },
            Type::Int(temporal) => write_integer(input.int()?.into(), *temporal, out),
            Type::Long(temporal) => write_integer(input.long()?, *temporal, out),
            Type::Float => write_float(f32::from_le_bytes(input.array()?), out),
            Type::Double => write_float(f64::from_le_bytes(input.array()?), out),
            Type::String { .. } => write_scalar(&*input.string(self.invalid_utf8)?, out),
            Type::Bytes(binary) => return write_binary(input.bytes()?, *binary, out),
            Type::Fixed(_, size, binary) => return write_binary(input.take(*size)?, *binary, out),
            Type::Enum(_, enumeration) => {
                write_scalar(input.choice(&enumeration.symbols)?.as_str(), out)
            }
            Type::Record(_, record) => return self.record(record, fields, depth),
            Type::Array(items) => return self.array(*items, fields.items(), depth),
            Type::Map(values) => return self.map(*values, depth),
            Type::Union(union) => return self.union(union, fields, depth),
        }
        Ok(())
    }

    fn record(&mut self, record: &Record, fields: &Fields, depth: usize) -> Result<(), Failure> {
        self.out.push(b'{');
        for field in &record.fields {
            let used = fields.member(&field.name);
            // A field that cannot be skipped is decoded, which also finds the words for an error.
            if used.is_none() && self.input.skip(self.schema, field.type_id) {
                continue;
            }
            write_name(&field.name, self.out);
            self.value(field.type_id, used.unwrap_or(&Fields::All), depth)
                .map_err(|error| Failure::Nested(error.in_field(&field.name).into()))?;
            self.out.push(b',');
        }
        close(b'}', self.out);
        Ok(())
    }

    fn array(&mut self, items: TypeId, fields: &Fields, depth: usize) -> Result<(), Failure> {
        self.out.push(b'[');
        let mut left = 0;
        let mut index = 0;
        while self.input.next_item(&mut left)? {
            self.value(items, fields, depth)
                .map_err(|error| Failure::Nested(error.in_item(index).into()))?;
            self.out.push(b',');
            index += 1;
        }
        close(b']', self.out);
        Ok(())
    }

    fn map(&mut self, values: TypeId, depth: usize) -> Result<(), Failure> {
        self.out.push(b'{');
        let mut left = 0;
        while self.input.next_item(&mut left)? {
            let key = self.input.string(self.invalid_utf8)?;
            write_scalar(&*key, self.out);
            self.out.push(b':');
            self.value(values, &Fields::All, depth)
                .map_err(|error| Failure::Nested(error.in_field(&key).into()))?;
            self.out.push(b',');
        }
        close(b'}', self.out);
        Ok(())
    }

    fn union(&mut self, union: &Union, fields: &Fields, depth: usize) -> Result<(), Failure> {
        let branch = self.input.choice(&union.branches)?;
        let branch_type = self.schema.get(branch.type_id);
        let start = self.out.len();
        // The names in `fields` may be those of a wrapper.
        let may_be_wrapped = self.is_avro_json
            || branch.is_ambiguous
            || matches!(branch_type, Type::Record(_, record) if record.fields.len() == 1);
        let fields = if may_be_wrapped { &Fields::All } else { fields };
        self.value(branch.type_id, fields, depth).map_err(Failure::Nested)?;
        let is_wrapped = if self.is_avro_json {
            !matches!(branch_type, Type::Null)
        } else {
            branch.is_ambiguous || is_misleading(union, branch_type, &self.out[start..])
        };
        if is_wrapped {
            let value_len = self.out.len() - start;
            self.out.push(b'{');
            write_scalar(branch_type.label(), self.out);
            self.out.push(b':');
            self.out[start..].rotate_left(value_len);
            self.out.push(b'}');
        }
        Ok(())
    }
}

/// Returns whether the encoder could take this particular value for a wrapper or for another
/// branch.
fn is_misleading(union: &Union, branch: &Type, printed: &[u8]) -> bool {
    match branch {
        Type::Record(_, record) => {
            matches!(record.fields.as_slice(), [only] if union.by_label.contains_key(&only.name))
        }
        Type::Map(_) => {
            let first_key =
                serde_json::Deserializer::from_slice(&printed[1..]).into_iter::<String>().next();
            matches!(first_key, Some(Ok(key)) if union.by_label.contains_key(&key))
        }
        _ => {
            let is_unusual = printed.starts_with(b"\"") != (branch.json_kind() == JsonKind::String);
            is_unusual
                && union.branches.len() > 1 + usize::from(union.by_label.contains_key("null"))
        }
    }
}

/// Appends a key that needs no escaping.
fn write_name(name: &str, out: &mut Vec<u8>) {
    out.push(b'"');
    out.extend_from_slice(name.as_bytes());
    out.extend_from_slice(b"\":");
}

fn write_integer(value: i64, temporal: Option<Temporal>, out: &mut Vec<u8>) {
    let written = match temporal {
        Some(temporal) => temporal.write(value, out),
        None => None,
    };
    if written.is_none() {
        write_scalar(value, out);
    }
}

fn write_float(value: impl Into<f64> + serde::Serialize + Copy, out: &mut Vec<u8>) {
    match value.into() {
        f64::INFINITY => write_scalar("Infinity", out),
        f64::NEG_INFINITY => write_scalar("-Infinity", out),
        wide if wide.is_nan() => write_scalar("NaN", out),
        _ => write_scalar(value, out),
    }
}

fn hex_digits(byte: u8) -> [u8; 2] {
    let mut digits = [0; 2];
    hex::encode_to_slice([byte], &mut digits).expect("a byte has two digits");
    digits
}

fn write_binary(bytes: &[u8], binary: Binary, out: &mut Vec<u8>) -> Result<(), Failure> {
    match binary {
        // One character per byte, as in Avro's JSON encoding. The encoder could not tell Base64
        // from that.
        Binary::Plain | Binary::InvalidDecimal => {
            out.push(b'"');
            for &byte in bytes {
                match byte {
                    b'"' | b'\\' => out.extend([b'\\', byte]),
                    b' '..=b'~' => out.push(byte),
                    _ => out.extend(b"\\u00".iter().chain(&hex_digits(byte))),
                }
            }
            out.push(b'"');
        }
        Binary::Decimal { scale, .. } => Decimal::from_bytes(bytes, scale as i32)
            .ok_or_else(|| found(format_args!("{} bytes", bytes.len())))?
            .write(out),
        Binary::BigDecimal => {
            big_decimal(bytes).ok_or_else(|| found("a malformed or overlong number"))?.write(out)
        }
        Binary::Uuid => {
            out.push(b'"');
            for (at, byte) in bytes.iter().enumerate() {
                if matches!(at, 4 | 6 | 8 | 10) {
                    out.push(b'-');
                }
                out.extend(hex_digits(*byte));
            }
            out.push(b'"');
        }
        Binary::Duration => {
            out.push(b'{');
            for (name, part) in DURATION_PARTS.iter().zip(bytes.as_chunks().0) {
                write_name(name, out);
                write_scalar(u32::from_le_bytes(*part), out);
                out.push(b',');
            }
            close(b'}', out);
        }
    }
    Ok(())
}
