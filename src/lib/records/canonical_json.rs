//! Gives JSON values that mean the same one spelling, so that their bytes can be compared.

use super::json;
use crate::schema::Decimal;

/// Appends `value` with sorted members, and without whitespace, needless escapes or trailing zeros.
/// Invalid JSON is appended unchanged.
pub fn write(out: &mut Vec<u8>, value: &[u8]) {
    if json::is_valid(value) {
        write_valid(out, value.trim_ascii());
    } else {
        out.extend_from_slice(value);
    }
}

/// Appends a JSON number without an exponent or trailing zeros.
#[inline]
pub fn write_number(out: &mut Vec<u8>, number: &[u8]) {
    let has_exponent = number.iter().any(|byte| matches!(byte, b'e' | b'E'));
    let has_trailing_zero = number.ends_with(b"0") && number.contains(&b'.');
    if !has_exponent && !has_trailing_zero && number != b"-0" {
        return out.extend_from_slice(number);
    }
    match str::from_utf8(number).ok().and_then(Decimal::parse_plain) {
        Some(decimal) => out.extend_from_slice(decimal.to_shortest().as_bytes()),
        None => out.extend_from_slice(number),
    }
}

fn write_valid(out: &mut Vec<u8>, value: &[u8]) {
    match value.first() {
        Some(b'{') => {
            let children: Vec<&[u8]> = json::children(value).collect();
            let mut members: Vec<&[&[u8]; 2]> = children.as_chunks().0.iter().collect();
            members.sort_by_cached_key(|member| json::content(member[0]).ok());
            out.push(b'{');
            for (index, member) in members.into_iter().enumerate() {
                if index > 0 {
                    out.push(b',');
                }
                write_valid(out, member[0]);
                out.push(b':');
                write_valid(out, member[1]);
            }
            out.push(b'}');
        }
        Some(b'[') => {
            out.push(b'[');
            for (index, element) in json::children(value).enumerate() {
                if index > 0 {
                    out.push(b',');
                }
                write_valid(out, element);
            }
            out.push(b']');
        }
        Some(b'"') if value.contains(&b'\\') => match serde_json::from_slice::<String>(value) {
            Ok(text) => out.extend(serde_json::Value::from(text).to_string().bytes()),
            Err(_) => out.extend_from_slice(value),
        },
        Some(b'-' | b'0'..=b'9') => write_number(out, value),
        _ => out.extend_from_slice(value),
    }
}
