//! Finds the text of a masked value in other data.

use percent_encoding::percent_decode;

use super::input::JqInput;
use super::value::Value;
use super::write;

/// A shorter string is too often equal to another field by chance, unless that is the key.
pub(super) const SECRET_BYTES_MIN: usize = 3;
/// From this length, a string also counts within another.
pub(super) const EMBEDDED_BYTES_MIN: usize = 6;
const PSEUDONYM_BYTES: usize = 64;

/// Returns whether the record's key shows one of the values, or `None` without a key or a value.
pub(super) fn is_in_key(values: &[Value<'_>], input: &JqInput<'_>) -> Option<bool> {
    let bytes = input.record().key?;
    let key = [input.unguarded().member("key").unwrap_or_default()];
    let is_shown = |secret: &str| {
        reveals(bytes, secret, true)
            || any_scalar(&key, &|part| reveals(part.as_bytes(), secret, true))
    };
    any_scalar(values, &|text| !text.is_empty()).then(|| any_scalar(values, &is_shown))
}

/// Returns whether the text of a string or a number within the values passes the test.
pub(super) fn any_scalar(values: &[Value<'_>], test: &dyn Fn(&str) -> bool) -> bool {
    values.iter().any(|value| {
        value.any_part(None, &mut |_, part| {
            !part.is_container() && text_of(part).is_some_and(|text| test(&text))
        })
    })
}

pub(super) fn is_small_number(text: &str) -> bool {
    text.len() < EMBEDDED_BYTES_MIN && text.parse::<u32>().is_ok()
}

/// Returns the text of a value, unless it is null or a boolean.
pub(super) fn text_of(value: &Value<'_>) -> Option<String> {
    match value {
        Value::Null | Value::Bool(_) => None,
        Value::String(text) => Some(text.to_string()),
        Value::Number(_) | Value::Array(_) | Value::Object(_) => write::to_json(value).ok(),
    }
}

/// Returns whether a field has the secret in any letter case, also with the escapes of a URL or of
/// JSON.
pub(super) fn reveals(field: &[u8], secret: &str, is_key: bool) -> bool {
    let is_in = |field: &[u8], secret: &str| {
        if secret.is_ascii() {
            return reveals_ascii(field, secret, is_key);
        }
        let field = String::from_utf8_lossy(field).to_lowercase();
        reveals_ascii(field.as_bytes(), &secret.to_lowercase(), is_key)
    };
    let has_escapes = memchr::memchr3(b'%', b'+', b'\\', field).is_some();
    is_in(field, secret)
        || (has_escapes && is_in(unescaped(field).as_bytes(), &secret.replace('+', " ")))
}

/// Like [`reveals`], but ignores only the case of ASCII letters.
fn reveals_ascii(field: &[u8], secret: &str, is_key: bool) -> bool {
    let secret = secret.trim_ascii().as_bytes();
    let is_secret = |part: &[u8]| part.trim_ascii().eq_ignore_ascii_case(secret);
    let is_telling = secret.len() >= if is_key { 1 } else { SECRET_BYTES_MIN };
    if is_secret(field) {
        return is_telling;
    }
    if secret.len() < EMBEDDED_BYTES_MIN {
        let separators: &[u8] = if is_key { b"\"=&:,}" } else { b"\"=&" };
        return is_telling && field.split(|byte| separators.contains(byte)).any(is_secret);
    }
    // A pseudonym or a longer number has the digits of another by chance, and a longer word the
    // letters.
    let is_pseudonym = field.len() == PSEUDONYM_BYTES && field.iter().all(u8::is_ascii_hexdigit);
    let splits = |at: usize| match field.get(at.saturating_sub(1)..=at) {
        Some([b'0'..=b'9', b'0'..=b'9']) => true,
        Some([b'a'..=b'z' | b'A'..=b'Z', b'a'..=b'z'] | [b'A'..=b'Z', b'A'..=b'Z']) => {
            secret.iter().all(|byte| byte.is_ascii_alphabetic() || !byte.is_ascii())
        }
        _ => false,
    };
    !is_pseudonym
        && field.windows(secret.len()).enumerate().any(|(at, part)| {
            part.eq_ignore_ascii_case(secret) && !splits(at) && !splits(at + secret.len())
        })
}

/// Resolves the escapes of a URL and of JSON. A `+` or an escaped control character becomes a space.
fn unescaped(field: &[u8]) -> String {
    let decoded = percent_decode(field).decode_utf8_lossy().replace('+', " ");
    let mut parts = decoded.split('\\');
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let digits = part.strip_prefix('u').and_then(|rest| rest.get(..4));
        let code = digits.and_then(|digits| u32::from_str_radix(digits, 16).ok());
        match code.and_then(char::from_u32) {
            Some(letter) => text += &format!("{letter}{}", &part[5..]),
            None if part.starts_with(['n', 'r', 't']) => text += &format!(" {}", &part[1..]),
            None => text += part,
        }
    }
    text
}
