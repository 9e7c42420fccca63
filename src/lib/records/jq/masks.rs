//! Refuses a result that still has data which its expression is meant to hide.
//!
//! The evidence is in the result, so an expression that also drops or edits that data passes. No
//! message quotes it.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::input::JqInput;
use super::names::likeness::{as_member, is_plain};
use super::names::{Miss, NameCheck};
use super::operators::equals;
use super::text::Text;
use super::usage::{Action, Usage};
use super::value::Value;
use super::value::exception::{Exception, Flow};

/// A shorter string is too often equal to another field by chance, unless that is the key.
const SECRET_BYTES_MIN: usize = 3;
/// From this length, a string also counts within a key or a header, which may be encoded.
const EMBEDDED_BYTES_MIN: usize = 6;

/// What an expression hides.
pub(super) struct Mask {
    names: NameCheck,
    /// If it edits within the value, all names that it edits.
    names_in_value: Option<Vec<String>>,
}

/// What a mask may miss in one record.
pub(super) struct Exposure<'a> {
    mask: &'a Mask,
    record: Value<'a>,
    missed: Vec<(Miss<'a>, String)>,
    /// Whether the value is text that seems to have fields.
    is_unparsed: bool,
}

impl Mask {
    pub fn of(usage: &Usage, names: &NameCheck) -> Mask {
        let edited = usage.mentions.iter().filter(|it| it.action == Action::Changed);
        let edited = Vec::from_iter(edited.map(|it| it.name.clone()));
        Mask { names: names.clone(), names_in_value: usage.edits_within_value.then_some(edited) }
    }

    pub fn examine<'a>(&'a self, input: &'a JqInput<'_>) -> Exposure<'a> {
        let missed =
            if self.names.has_edits() { self.names.missed_by_edits(input) } else { Vec::new() };
        let is_unparsed = self.names_in_value.is_some()
            && input.unguarded().member("value").is_some_and(|value| self.hides_fields(&value));
        Exposure { mask: self, record: input.unguarded(), missed, is_unparsed }
    }

    /// Returns whether a value is text with fields, which an edit of members does not see.
    fn hides_fields(&self, value: &Value<'_>) -> bool {
        let Some(text) = value.as_str() else { return false };
        let start = text.trim_start_matches(['\u{feff}', ' ', '\t', '\r', '\n']);
        let is_like_json =
            start.starts_with('{') || start.starts_with("[\"") || text.contains("\":");
        is_like_json || self.names_in_value.iter().flatten().any(|name| text.contains(name))
    }
}

impl<'a> Exposure<'a> {
    /// `hashed` has the strings that have gone through `hmac`.
    pub fn check(&self, result: &Value<'a>, hashed: &[Text<'a>], is_record: bool) -> Flow<'a> {
        let refuse = |message: &str| Err(Exception::Unmasked(message.into()));
        if let Some((_, message)) = self.missed.iter().find(|(miss, _)| remains(miss, result)) {
            return refuse(message);
        }
        if self.is_unparsed && result.any_part(None, &mut |_, part| self.mask.hides_fields(part)) {
            return refuse("the value is not valid JSON, so its fields would stay as they are");
        }
        if hashed.is_empty() {
            return Ok(());
        }
        match self.find_copy(result, hashed, is_record || result.is_record()) {
            Some(place) => refuse(&format!(
                "a value that went through hmac is also in {place}; mask or delete that too"
            )),
            None => Ok(()),
        }
    }

    /// Returns where the result has one of the strings, apart from the field that it came from.
    fn find_copy(
        &self,
        result: &Value<'a>,
        hashed: &[Text<'a>],
        is_record: bool,
    ) -> Option<String> {
        let mut found = None;
        let mut search = |member: &str, whole: &Value<'a>| {
            let is_label = matches!(member, "key" | "key_b64" | "headers");
            whole.any_part(Some(member), &mut |name, part| {
                let name = name.unwrap_or_default();
                let is_named_by =
                    |secret: &Text<'a>| reveals(name.as_bytes(), secret, false, false);
                if !is_plain(name) && hashed.iter().any(is_named_by) {
                    found = Some("the name of a field".to_owned());
                    return true;
                }
                // Two numbers in the value are too often equal by chance.
                let text = &match part {
                    Value::String(text) => text.clone(),
                    Value::Number(number) if is_label => number.as_written().to_string().into(),
                    _ => return false,
                };
                let decoded =
                    name.ends_with("_b64").then(|| STANDARD.decode(&**text).ok()).flatten();
                let bytes = decoded.as_deref().unwrap_or(text.as_bytes());
                let is_copy = |secret: &Text<'a>| {
                    reveals(bytes, secret, member.starts_with("key"), is_label)
                        && !(secret.is(text) && (!is_record || self.had(name, text)))
                };
                let is_found = (member, name) != ("headers", "name") && hashed.iter().any(is_copy);
                if is_found {
                    found = Some(match member {
                        "key" | "key_b64" => "the key".to_owned(),
                        "headers" => "a header".to_owned(),
                        _ if is_plain(name) => format!("the field {}", as_member(name)),
                        _ => "another field".to_owned(),
                    });
                }
                is_found
            });
        };
        if is_record {
            for member in ["value", "key", "key_b64", "headers"] {
                if let Some(part) = result.member(member) {
                    search(member, &part);
                }
            }
        } else {
            result.visit_children(&mut |name, part| search(name.as_deref().unwrap_or(""), &part));
        }
        found
    }

    /// Returns whether the record has this very string under this name.
    fn had(&self, name: &str, text: &Text<'a>) -> bool {
        self.record.any_part(None, &mut |own_name, part| {
            own_name.unwrap_or_default() == name
                && matches!(part, Value::String(own) if own.is(text))
        })
    }
}

/// Adds the text of an input of `hmac`, or that of its items.
pub(super) fn note_secrets<'a>(input: &Value<'a>, hashed: &mut Vec<Text<'a>>) {
    let secret = match input {
        Value::String(text) => text.clone(),
        Value::Number(number) => number.as_written().to_string().into(),
        Value::Array(_) => return input.visit_children(&mut |_, item| note_secrets(&item, hashed)),
        Value::Null | Value::Bool(_) | Value::Object(_) => return,
    };
    if hashed.last() != Some(&secret) {
        hashed.push(secret);
    }
}

fn remains<'a>(miss: &Miss<'a>, result: &Value<'a>) -> bool {
    let member = if miss.is_header { "name" } else { miss.name() };
    miss.is_in_text
        || result
            .any_part(None, &mut |name, part| name == Some(member) && equals(part, &miss.value))
}

fn reveals(field: &[u8], secret: &str, is_key: bool, is_label: bool) -> bool {
    let secret = secret.trim_ascii().as_bytes();
    if is_label && secret.len() >= EMBEDDED_BYTES_MIN {
        return field.windows(secret.len()).any(|part| part.eq_ignore_ascii_case(secret));
    }
    let bytes_min = if is_key { 1 } else { SECRET_BYTES_MIN };
    secret.len() >= bytes_min && field.trim_ascii().eq_ignore_ascii_case(secret)
}
