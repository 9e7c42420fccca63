//! The builtins that take or make strings, including the formats such as `@csv`.

use base64::Engine;
use base64::engine::general_purpose::{GeneralPurpose, NO_PAD, STANDARD};
use jaq_core::ops::Math;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use super::document::Document;
use super::memory::{BYTES_MAX, too_large};
use super::number::Number;
use super::operators::{calculate, split};
use super::text::Text;
use super::value::exception::{Exception, Outcome};
use super::value::{Builtin, Value};
use super::write::{to_json, to_text};

pub(super) fn named(name: &str, arity: usize) -> Option<Builtin> {
    const CASE: &str = "explode input must be a string";
    const TRIM: &str = "trim input must be a string";
    Some(match (name, arity) {
        ("tostring" | "@text", 0) => |input, _| to_text(&input).map(Value::String),
        ("tojson" | "@json", 0) => |input, _| to_json(&input).map(Value::from),
        ("fromjson", 0) => |input, _| from_json(&input),
        ("tonumber", 0) => |input, _| to_number(input),
        ("toboolean", 0) => |input, _| match (&input, input.as_str()) {
            (Value::Bool(_), _) => Ok(input),
            (_, Some(text @ ("true" | "false"))) => Ok(Value::Bool(text == "true")),
            _ => Err(Exception::error("%v cannot be parsed as a boolean", &[&input])),
        },
        ("utf8bytelength", 0) => |input, _| {
            Ok(Value::count(text(&input, "%v only strings have UTF-8 byte length")?.len()))
        },
        ("startswith", 1) => |input, arguments| {
            const MESSAGE: &str = "startswith() requires string inputs";
            Ok(Value::Bool(text(&input, MESSAGE)?.starts_with(&**text(&arguments[0], MESSAGE)?)))
        },
        ("endswith", 1) => |input, arguments| {
            const MESSAGE: &str = "endswith() requires string inputs";
            Ok(Value::Bool(text(&input, MESSAGE)?.ends_with(&**text(&arguments[0], MESSAGE)?)))
        },
        ("ltrimstr", 1) => {
            |input, arguments| Ok(part(input, |text| text.strip_prefix(arguments[0].as_str()?)))
        }
        ("rtrimstr", 1) => {
            |input, arguments| Ok(part(input, |text| text.strip_suffix(arguments[0].as_str()?)))
        }
        ("trim", 0) => |input, _| Ok(text(&input, TRIM)?.trim().to_owned().into()),
        ("ltrim", 0) => |input, _| Ok(text(&input, TRIM)?.trim_start().to_owned().into()),
        ("rtrim", 0) => |input, _| Ok(text(&input, TRIM)?.trim_end().to_owned().into()),
        ("ascii_downcase", 0) => |input, _| Ok(text(&input, CASE)?.to_ascii_lowercase().into()),
        ("ascii_upcase", 0) => |input, _| Ok(text(&input, CASE)?.to_ascii_uppercase().into()),
        ("explode", 0) => {
            |input, _| Ok(text(&input, CASE)?.chars().map(|c| Value::count(c as usize)).collect())
        }
        ("implode", 0) => |input, _| implode(&input),
        ("split", 1) => |input, arguments| {
            const MESSAGE: &str = "split input and separator must be strings";
            Ok(split(text(&input, MESSAGE)?, text(&arguments[0], MESSAGE)?))
        },
        ("join", 1) => |input, arguments| join(&input, &arguments[0]),
        ("_indices", 1) => |input, arguments| indices(&input, &arguments[0]),
        ("@html", 0) => |input, _| {
            let entities =
                [('&', "&amp;"), ('<', "&lt;"), ('>', "&gt;"), ('\'', "&apos;"), ('"', "&quot;")];
            Ok(escape(&to_text(&input)?, &entities).into())
        },
        ("@uri", 0) => |input, _| {
            const RESERVED: &AsciiSet =
                &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
            Ok(utf8_percent_encode(&to_text(&input)?, RESERVED).to_string().into())
        },
        ("@urid", 0) => |input, _| decode_uri(to_text(&input)?),
        ("@csv", 0) => |input, _| {
            row(&input, ",", "%v cannot be csv-formatted, only array", |cell| {
                format!("\"{}\"", escape(cell, &[('"', "\"\"")]))
            })
        },
        ("@tsv", 0) => |input, _| {
            row(&input, "\t", "%v cannot be tsv-formatted, only array", |cell| {
                escape(cell, &[('\t', "\\t"), ('\r', "\\r"), ('\n', "\\n"), ('\\', "\\\\")])
            })
        },
        ("@sh", 0) => |input, _| shell_words(input),
        ("@base64", 0) => |input, _| Ok(STANDARD.encode(to_text(&input)?.as_bytes()).into()),
        ("@base64d", 0) => |input, _| decode_base64(&input),
        _ => return None,
    })
}

fn text<'v, 'a>(value: &'v Value<'a>, template: &'static str) -> Outcome<'a, &'v Text<'a>> {
    match value {
        Value::String(text) => Ok(text),
        _ => Err(Exception::error(template, &[value])),
    }
}

/// Returns a part of a string, or the value itself if it has none.
fn part<'a>(value: Value<'a>, find: impl Fn(&str) -> Option<&str>) -> Value<'a> {
    value.as_str().and_then(find).map(|part| part.to_owned().into()).unwrap_or(value)
}

fn to_number(value: Value<'_>) -> Outcome<'_> {
    if let Value::Number(_) = value {
        return Ok(value);
    }
    let number = value.as_str().and_then(|text| Number::parse(text.trim_ascii()));
    number
        .map(Value::Number)
        .ok_or_else(|| Exception::error("%v cannot be parsed as a number", &[&value]))
}

pub(super) fn from_json<'a>(value: &Value<'a>) -> Outcome<'a> {
    let text = text(value, "%v only strings can be parsed")?;
    if let Some(number) = Number::parse(text.trim_ascii()) {
        return Ok(Value::Number(number));
    }
    // Each value takes an entry of the document, and then its own memory.
    let values_count = memchr::memchr3_iter(b',', b'[', b'{', text.as_bytes()).count();
    if values_count > BYTES_MAX / size_of::<Value<'_>>() / 2 {
        return Err(too_large());
    }
    match Document::parse(text) {
        Ok(document) => Ok(detached(&document.root().value())),
        Err(error) => {
            Err(Exception::error("%v is not JSON: %s", &[value, &error.to_string().into()]))
        }
    }
}

/// Returns a copy that borrows nothing.
fn detached<'a>(value: &Value<'_>) -> Value<'a> {
    let copy = |text: &str| Text::from(text.to_owned());
    match value {
        Value::Null => Value::Null,
        Value::Bool(flag) => Value::Bool(*flag),
        Value::Number(Number::Integer(integer)) => (*integer).into(),
        Value::Number(number) => Value::Number(Number::Literal(copy(&number.as_written()))),
        Value::String(text) => Value::String(copy(text)),
        Value::Array(array) => {
            let mut items = Vec::new();
            for item in array.items().iter() {
                items.push(detached(item));
            }
            items.into()
        }
        Value::Object(object) => {
            let mut members = Vec::new();
            for (name, member) in object.members().iter() {
                members.push((copy(name), detached(member)));
            }
            members.into_iter().collect()
        }
    }
}

fn implode<'a>(value: &Value<'a>) -> Outcome<'a> {
    let Value::Array(codes) = value else {
        return Err(Exception::error("implode input must be an array", &[]));
    };
    let mut text = String::new();
    for code in codes.items().iter() {
        let Some(number) = code.as_f64().filter(|number| !number.is_nan()) else {
            let template = "%v can't be imploded, unicode codepoint needs to be numeric";
            return Err(Exception::error(template, &[code]));
        };
        let character = u32::try_from(number as i64).ok().and_then(char::from_u32);
        text.push(character.unwrap_or(char::REPLACEMENT_CHARACTER));
    }
    Ok(text.into())
}

fn join<'a>(items: &Value<'a>, separator: &Value<'a>) -> Outcome<'a> {
    let mut joined = Value::from("");
    for (index, mut item) in items.children()?.into_iter().enumerate() {
        if index > 0 {
            joined = calculate(joined, Math::Add, separator)?;
        }
        if let Value::Bool(_) | Value::Number(_) = item {
            item = to_json(&item)?.into();
        }
        joined = calculate(joined, Math::Add, &item)?;
    }
    Ok(joined)
}

/// As in jq 1.7, a position in a string counts bytes, and occurrences may overlap.
fn indices<'a>(value: &Value<'a>, wanted: &Value<'a>) -> Outcome<'a> {
    let (Value::String(text), Value::String(wanted)) = (value, wanted) else {
        return Err(Exception::error("Cannot index %t with %t", &[value, wanted]));
    };
    let finder = memchr::memmem::Finder::new(wanted.as_bytes());
    let find_from = |start: usize| Some(start + finder.find(&text.as_bytes()[start..])?);
    let first = if wanted.is_empty() { None } else { find_from(0) };
    Ok(std::iter::successors(first, |at| find_from(at + 1)).map(Value::count).collect())
}

fn escape(text: &str, replacements: &[(char, &str)]) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        // The evaluation fails on a string of this size.
        if escaped.len() > BYTES_MAX {
            break;
        }
        match replacements.iter().find(|(special, _)| *special == c) {
            Some((_, replacement)) => escaped.push_str(replacement),
            None if c == '\0' => escaped.push_str("\\0"),
            None => escaped.push(c),
        }
    }
    escaped
}

fn row<'a>(
    value: &Value<'a>,
    separator: &str,
    not_array: &'static str,
    quote: fn(&str) -> String,
) -> Outcome<'a> {
    let Value::Array(cells) = value else { return Err(Exception::error(not_array, &[value])) };
    join_cells(&cells.items(), separator, &|cell| match cell {
        Value::String(text) => Ok(quote(text)),
        Value::Array(_) | Value::Object(_) => {
            Err(Exception::error("%v is not valid in a csv row", &[cell]))
        }
        _ if cell.is_null() || cell.as_f64().is_some_and(f64::is_nan) => Ok(String::new()),
        _ => to_json(cell),
    })
}

fn shell_words(value: Value<'_>) -> Outcome<'_> {
    let words = if let Value::Array(_) = value { value.children()? } else { vec![value] };
    join_cells(&words, " ", &|word| match word {
        Value::String(text) => Ok(format!("'{}'", escape(text, &[('\'', r"'\''")]))),
        Value::Array(_) | Value::Object(_) => {
            Err(Exception::error("%v can not be escaped for shell", &[word]))
        }
        _ => to_json(word),
    })
}

fn join_cells<'a>(
    cells: &[Value<'a>],
    separator: &str,
    format: &dyn Fn(&Value<'a>) -> Outcome<'a, String>,
) -> Outcome<'a> {
    let mut line = String::new();
    for (index, cell) in cells.iter().enumerate() {
        if index > 0 {
            line += separator;
        }
        line += &format(cell)?;
        if line.len() > BYTES_MAX {
            return Err(too_large());
        }
    }
    Ok(line.into())
}

fn decode_uri(text: Text<'_>) -> Outcome<'_> {
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    match percent_decode_str(&text).decode_utf8() {
        Ok(decoded) if text.split('%').skip(1).all(is_escape) => Ok(decoded.into_owned().into()),
        _ => {
            Err(Exception::error("%v is not a valid uri encoding", &[&Value::String(text.clone())]))
        }
    }
}

/// Padding is optional, and ends the data.
fn decode_base64<'a>(value: &Value<'a>) -> Outcome<'a> {
    const LENIENT: GeneralPurpose = GeneralPurpose::new(
        &base64::alphabet::STANDARD,
        NO_PAD.with_decode_allow_trailing_bits(true),
    );
    let text = to_text(value)?;
    match LENIENT.decode(text.split('=').next().unwrap_or_default()) {
        Ok(bytes) => Ok(lossy(&bytes).into()),
        Err(base64::DecodeError::InvalidLength(_)) => {
            Err(Exception::error("%v trailing base64 byte found", &[&Value::String(text)]))
        }
        Err(_) => Err(Exception::error("%v is not valid base64 data", &[&Value::String(text)])),
    }
}

/// Replaces invalid UTF-8 as jq does: one U+FFFD stands for a lead byte and the continuation bytes
/// that it announces, or for the rest of the text if that is shorter.
fn lossy(mut bytes: &[u8]) -> String {
    let mut text = String::new();
    while let Some(chunk) = bytes.utf8_chunks().next() {
        text += chunk.valid();
        bytes = &bytes[chunk.valid().len()..];
        let Some(lead) = bytes.first() else { break };
        let announced = if (0xc2..=0xf4).contains(lead) { lead.leading_ones() as usize } else { 1 };
        let len = bytes.get(1..announced).map_or(bytes.len(), |rest| {
            1 + rest.iter().take_while(|byte| byte.leading_ones() == 1).count()
        });
        text.push(char::REPLACEMENT_CHARACTER);
        bytes = &bytes[len..];
    }
    text
}
