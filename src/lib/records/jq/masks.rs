//! Refuses a result that still has data which `del` or `hmac` is meant to hide.
//!
//! The evidence is in the result, so an expression that also drops or edits that data passes. No
//! message quotes it.

use std::collections::HashMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use memchr::memmem;

use super::input::JqInput;
use super::names::likeness::{as_member, is_plain};
use super::names::{Miss, NameCheck, visit_at};
use super::operators::equals;
use super::text::Text;
use super::usage::{Action, Mention, Step, Usage};
use super::value::Value;
use super::value::exception::{Exception, Flow};
use super::write;

/// A shorter string is too often equal to another field by chance, unless that is the key.
const SECRET_BYTES_MIN: usize = 3;
/// From this length, a string also counts within another.
const EMBEDDED_BYTES_MIN: usize = 6;
const PSEUDONYM_BYTES: usize = 64;

/// What an expression hides.
pub(super) struct Mask {
    names: NameCheck,
    /// The masked names in the value, also those with a `?`.
    fields: Vec<Mention>,
}

/// What a mask may miss in one record.
pub(super) struct Exposure<'a> {
    mask: &'a Mask,
    record: Value<'a>,
    missed: Vec<(Option<Miss<'a>>, String)>,
    /// The masked names that have the same value in several places, with the count of each value.
    repeated: Vec<(&'a str, HashMap<String, usize>)>,
    /// Whether the value is text that seems to have a masked field.
    is_unparsed: bool,
}

impl Mask {
    pub fn of(usage: &Usage, names: &NameCheck) -> Mask {
        let is_in_value = |it: &&Mention| {
            let may_be_value = it.parent[0].is_name("value") || it.parent[0] == Step::Descend;
            it.action == Action::Masked && may_be_value && !it.parent.contains(&Step::FromJson)
        };
        let fields = usage.mentions.iter().filter(is_in_value).cloned().collect();
        Mask { names: names.clone(), fields }
    }

    pub fn examine<'a>(&'a self, input: &'a JqInput<'_>) -> Exposure<'a> {
        let record = input.unguarded();
        let value = if self.fields.is_empty() { None } else { record.member("value") };
        let value = value.unwrap_or_default();
        let text = input.record().value.unwrap_or_default();
        let mut repeated = Vec::new();
        for Mention { parent, name, .. } in &self.fields {
            // The search is cheaper than the walk.
            if memmem::find_iter(text, name).nth(1).is_none() {
                continue;
            }
            let counts = count_values(&value, name);
            let mut masked = HashMap::new();
            visit_at(&record, parent, &mut Vec::new(), &mut |object, _| {
                if let Some(own) = object.member(name).and_then(|own| telling_text(&own))
                    && let Some(count @ 2..) = counts.get(&own).copied()
                {
                    masked.insert(own, count);
                }
            });
            if !masked.is_empty() {
                repeated.push((name.as_str(), masked));
            }
        }
        let missed = self.names.missed_by_masks(input);
        Exposure { mask: self, record, missed, repeated, is_unparsed: self.hides_field(&value) }
    }

    /// Returns whether a value is text with `name:`, `name=` or `"name"` for a masked name.
    fn hides_field(&self, value: &Value<'_>) -> bool {
        let Some(text) = value.as_str().map(str::to_lowercase) else { return false };
        self.fields.iter().any(|field| {
            text.match_indices(&field.name.to_lowercase()).any(|(at, name)| {
                !text[..at].ends_with(char::is_alphanumeric)
                    && text[at + name.len()..].starts_with([':', '=', '"', '\'', '\\', '>'])
            })
        })
    }
}

impl<'a> Exposure<'a> {
    /// `hashed` has the strings that have gone through `hmac`.
    pub fn check(&self, result: &Value<'a>, hashed: &[Text<'a>], is_record: bool) -> Flow<'a> {
        let refuse = |message: &str| Err(Exception::Unmasked(message.into()));
        for (miss, message) in &self.missed {
            if miss.as_ref().is_none_or(|miss| remains(miss, result)) {
                return refuse(message);
            }
        }
        if self.is_unparsed && result.any_part(None, &mut |_, part| self.mask.hides_field(part)) {
            return refuse("the value is not valid JSON, so its fields would stay as they are");
        }
        let is_record = is_record || result.is_record();
        for (name, before) in &self.repeated {
            let value = if is_record { result.member("value") } else { Some(result.clone()) };
            let after = count_values(&value.unwrap_or_default(), name);
            // If all of them remain, a condition has spared this record.
            if after.iter().any(|(text, count)| before.get(text).is_some_and(|all| count < all)) {
                return refuse(&format!(
                    "another field {} has the same value; mask or delete that too",
                    as_member(name)
                ));
            }
        }
        if hashed.is_empty() {
            return Ok(());
        }
        match self.find_copy(result, hashed, is_record) {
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
                let is_named_by = |secret: &Text<'a>| reveals(name.as_bytes(), secret, false);
                if !is_plain(name) && hashed.iter().any(is_named_by) {
                    found = Some("the name of a field".to_owned());
                    return true;
                }
                let (text, is_number) = match part {
                    Value::String(text) => (text.clone(), false),
                    Value::Number(number) => (number.as_written().to_string().into(), !is_label),
                    _ => return false,
                };
                let text: &Text<'a> = &text;
                let decoded =
                    name.ends_with("_b64").then(|| STANDARD.decode(&**text).ok()).flatten();
                let bytes = decoded.as_deref().unwrap_or(text.as_bytes());
                let is_copy = |secret: &Text<'a>| {
                    reveals(bytes, secret, member.starts_with("key"))
                        && !(secret.is(text) && (!is_record || self.had(name, text)))
                        && (!is_number || self.has_number_twice(text))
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

    /// Returns whether the record's value has a number in two places, of which one is then a copy.
    /// Short numbers are too often equal by chance.
    fn has_number_twice(&self, digits: &str) -> bool {
        let value = self.record.member("value").unwrap_or_default();
        let mut count = 0;
        digits.len() >= EMBEDDED_BYTES_MIN
            && value.any_part(None, &mut |_, part| {
                count += usize::from(match part {
                    Value::Number(number) => *number.as_written() == *digits,
                    _ => part.as_str() == Some(digits),
                });
                count == 2
            })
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

/// Returns how often the members called `name` have each value, at any depth.
fn count_values(value: &Value<'_>, name: &str) -> HashMap<String, usize> {
    let mut counts = HashMap::new();
    value.any_part(None, &mut |_, part| {
        if let Some(text) = part.member(name).and_then(|member| telling_text(&member)) {
            *counts.entry(text).or_default() += 1;
        }
        false
    });
    counts
}

/// Returns the text of a value, unless two fields are too often equal to it by chance.
fn telling_text(value: &Value<'_>) -> Option<String> {
    let text = match value {
        Value::Null | Value::Bool(_) => return None,
        Value::String(text) => text.to_string(),
        Value::Number(_) | Value::Array(_) | Value::Object(_) => write::to_json(value).ok()?,
    };
    Some(text).filter(|text| text.len() >= SECRET_BYTES_MIN)
}

fn reveals(field: &[u8], secret: &str, is_key: bool) -> bool {
    if secret.is_ascii() {
        return reveals_ascii(field, secret, is_key);
    }
    let field = String::from_utf8_lossy(field).to_lowercase();
    reveals_ascii(field.as_bytes(), &secret.to_lowercase(), is_key)
}

/// Like [`reveals`], but ignores only the case of ASCII letters.
fn reveals_ascii(field: &[u8], secret: &str, is_key: bool) -> bool {
    let secret = secret.trim_ascii().as_bytes();
    if field.trim_ascii().eq_ignore_ascii_case(secret) {
        return secret.len() >= if is_key { 1 } else { SECRET_BYTES_MIN };
    }
    // A pseudonym, or a longer number, has the digits of another by chance.
    let is_pseudonym = field.len() == PSEUDONYM_BYTES && field.iter().all(u8::is_ascii_hexdigit);
    let splits_number = |at: usize| {
        let pair = field.get(at.saturating_sub(1)..=at);
        matches!(pair, Some([b'0'..=b'9', b'0'..=b'9']))
    };
    secret.len() >= EMBEDDED_BYTES_MIN
        && !is_pseudonym
        && field.windows(secret.len()).enumerate().any(|(at, part)| {
            part.eq_ignore_ascii_case(secret)
                && !splits_number(at)
                && !splits_number(at + secret.len())
        })
}
