//! The types that have a JSON form other than an object of their fields.

use prost_reflect::prost::Message;
use prost_reflect::prost::encoding::{bytes, int32, uint32};
use prost_reflect::prost_types;

use crate::schema::decimal::Decimal;
use crate::schema::json::write_scalar;

const EPOCH: jiff::civil::DateTime = jiff::civil::datetime(1970, 1, 1, 0, 0, 0, 0);
/// The start of the year 1.
const TIMESTAMP_SECONDS_MIN: i64 = -62_135_596_800;
const NANOS_PER_SECOND: i128 = 1_000_000_000;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum JsonForm {
    Object,
    /// The value of its only field: the wrappers, `Struct` and `ListValue`.
    Unwrapped,
    /// `google.protobuf.Value`: the value of the field that is set.
    Value,
    Any,
    Scalar(ScalarForm),
}

/// A message that is a JSON string or number. A value that this form cannot express is an object.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum ScalarForm {
    Timestamp,
    Duration,
    FieldMask,
    Decimal,
}

impl ScalarForm {
    pub fn example(self) -> &'static str {
        match self {
            ScalarForm::Timestamp => "\"2026-01-31T12:00:00Z\"",
            ScalarForm::Duration => "\"1.5s\"",
            ScalarForm::FieldMask => "\"user.displayName,photo\"",
            ScalarForm::Decimal => "12.50",
        }
    }

    /// Appends the fields of the message that `text` stands for.
    pub fn encode(self, text: &str, out: &mut Vec<u8>) -> Option<()> {
        match self {
            ScalarForm::Timestamp => {
                // `jiff::Timestamp` ends a day before 9999-12-31, which databases use for "never".
                let pieces = jiff::fmt::temporal::Pieces::parse(text).ok()?;
                let local = pieces.date().to_datetime(pieces.time()?).duration_since(EPOCH);
                let nanos = local.as_nanos()
                    - i128::from(pieces.to_numeric_offset()?.seconds()) * NANOS_PER_SECOND;
                let seconds = nanos
                    .div_euclid(NANOS_PER_SECOND)
                    .try_into()
                    .ok()
                    .filter(|seconds| *seconds >= TIMESTAMP_SECONDS_MIN)?;
                prost_types::Timestamp { seconds, nanos: nanos.rem_euclid(NANOS_PER_SECOND) as i32 }
                    .encode(out)
                    .ok()
            }
            ScalarForm::Duration => {
                let nanos = scaled(text.strip_suffix('s')?, 9)?;
                let seconds = (nanos / NANOS_PER_SECOND).try_into().ok()?;
                prost_types::Duration { seconds, nanos: (nanos % NANOS_PER_SECOND) as i32 }
                    .encode(out)
                    .ok()
            }
            ScalarForm::FieldMask => {
                prost_types::FieldMask { paths: mask_paths(text) }.encode(out).ok()
            }
            ScalarForm::Decimal => {
                let decimal = Decimal::parse(text)?;
                bytes::encode(1, &decimal.to_bytes(1), out);
                uint32::encode(2, &(decimal.precision().max(1) as u32), out);
                if decimal.scale() != 0 {
                    int32::encode(3, &decimal.scale(), out);
                }
                Some(())
            }
        }
    }
}

/// Returns a decimal number times `10^scale`, if that is an integer.
pub(super) fn scaled(text: &str, scale: i32) -> Option<i128> {
    Some(i128::from_be_bytes(Decimal::parse(text)?.rescale(scale)?.to_bytes(16).try_into().ok()?))
}

pub(super) fn write_timestamp(seconds: i64, nanos: i32, out: &mut Vec<u8>) -> Option<()> {
    if seconds < TIMESTAMP_SECONDS_MIN || !(0..NANOS_PER_SECOND).contains(&nanos.into()) {
        return None;
    }
    let time = EPOCH.checked_add(jiff::SignedDuration::new(seconds, nanos)).ok()?;
    out.push(b'"');
    let printer =
        jiff::fmt::temporal::DateTimePrinter::new().precision(Some(fraction_digits(nanos)));
    printer.print_datetime(&time, &mut *out).expect("writing to memory cannot fail");
    out.extend_from_slice(b"Z\"");
    Some(())
}

pub(super) fn write_duration(seconds: i64, nanos: i32, out: &mut Vec<u8>) -> Option<()> {
    if seconds.signum() * i64::from(nanos) < 0 || i128::from(nanos).abs() >= NANOS_PER_SECOND {
        return None;
    }
    let text = format!(
        "{}{}.{:09}",
        if seconds < 0 || nanos < 0 { "-" } else { "" },
        seconds.unsigned_abs(),
        nanos.abs()
    );
    write_scalar(
        format_args!(
            "{}s",
            text[..text.len() - 9 + usize::from(fraction_digits(nanos))].trim_end_matches('.')
        ),
        out,
    );
    Some(())
}

pub(super) fn write_field_mask(paths: &[&str], out: &mut Vec<u8>) -> Option<()> {
    let text = super::camel_case(&paths.join(","));
    if mask_paths(&text) != paths {
        return None;
    }
    write_scalar(text, out);
    Some(())
}

fn mask_paths(text: &str) -> Vec<String> {
    let snake_case =
        |c: char| c.is_ascii_uppercase().then_some('_').into_iter().chain([c.to_ascii_lowercase()]);
    text.split_terminator(',')
        .map(|path| path.trim().chars().flat_map(snake_case).collect())
        .collect()
}

fn fraction_digits(nanos: i32) -> u8 {
    [0, 3, 6]
        .into_iter()
        .find(|digits| nanos % 10_i32.pow(9 - u32::from(*digits)) == 0)
        .unwrap_or(9)
}
