//! Refuses a result that still has data which `del` or `hmac` is meant to hide.
//!
//! The evidence is in the result, so an expression that also drops or edits that data passes. No
//! message quotes it.

use std::collections::HashMap;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::input::JqInput;
use super::names::likeness::{Likeness, as_member, is_namesake, is_plain};
use super::names::{Finding, Miss, Name};
use super::operators::equals;
use super::secrets::{
    EMBEDDED_BYTES_MIN, SECRET_BYTES_MIN, any_scalar, is_small_number, reveals, text_of,
};
use super::text::Text;
use super::usage::Step;
use super::value::Value;
use super::value::exception::{Exception, Flow};

/// What a mask may miss in one record.
pub(super) struct Exposure<'a, 'r> {
    input: &'a JqInput<'r>,
    record: Value<'a>,
    /// What the record has of each masked name.
    findings: Vec<(&'a Name, Finding<'a>)>,
}

impl<'a, 'r> Exposure<'a, 'r> {
    pub fn of(masked: &'a [Arc<Name>], input: &'a JqInput<'r>) -> Exposure<'a, 'r> {
        let findings = masked.iter().map(|name| (&**name, name.examine(input))).collect();
        Exposure { input, record: input.unguarded(), findings }
    }

    /// `hashed` has the strings that have gone through `hmac`.
    pub fn check(&self, result: &Value<'a>, hashed: &[Text<'a>], is_record: bool) -> Flow<'a> {
        if self.findings.is_empty() && hashed.is_empty() {
            return Ok(());
        }
        let is_record = is_record || result.is_record();
        let in_labels = [hashed, &self.addresses_in_labels(result)].concat();
        // The key comes first, because a record that fails for another reason may be skipped. So may
        // one whose key has a small number by chance, as order 7 of customer 7 does.
        let mut in_key = in_labels.clone();
        if in_key.iter().any(|it| is_small_number(it)) {
            for (name, finding) in &self.findings {
                name.compare_with_key(self.input, finding);
            }
            in_key.retain(|it| !is_small_number(it) || self.may_be_key(it));
        }
        in_key.extend(self.secret_key_of_tombstone());
        for member in ["key", "key_b64"] {
            let key = result.member(member).unwrap_or_default();
            if self.find_copy(member, &key, &in_key, is_record).is_some() {
                return Err(Exception::UnmaskedKey);
            }
        }

        let mut findings = self.findings.iter();
        let mut leak = findings.find_map(|(name, finding)| {
            let stand_in = self.find_stand_in(name, finding, result);
            stand_in.or_else(|| self.find_namesake(name, finding, result, is_record))
        });
        result.visit_children(&mut |member, part| {
            let member = member.as_deref().unwrap_or_default();
            let secrets = match member {
                "key" | "key_b64" | "headers" => &in_labels[..],
                _ if member == "value" || !is_record => hashed,
                _ => return,
            };
            if leak.is_none()
                && let Some(place) = self.find_copy(member, &part, secrets, is_record)
            {
                leak = Some(format!(
                    "a value that went through hmac or del is also in {place}; mask or delete that \
                     too"
                ));
            }
        });
        leak.map_or(Ok(()), |message| Err(Exception::Unmasked(message.into())))
    }

    /// Returns the key of a tombstone, if other records show that it holds a hashed field or a
    /// deleted email address.
    fn secret_key_of_tombstone(&self) -> Option<Text<'a>> {
        let record = self.input.record();
        let key = record.key?;
        if record.value.is_some() {
            return None;
        }
        let is_secret = self.findings.iter().any(|(name, _)| {
            name.is_key(record.topic) && (name.mention.is_hashed || key.contains(&b'@'))
        });
        if !is_secret {
            return None;
        }
        text_of(&self.record.member("key")?).map(Text::from)
    }

    /// Returns whether a secret comes from masked fields that have never differed from the key.
    fn may_be_key(&self, secret: &str) -> bool {
        let topic = self.input.record().topic;
        let is_source = |(name, finding): &&(&Name, Finding<'a>)| {
            name.is_in_value() && any_scalar(&finding.values, &|text| text == secret)
        };
        let mut sources = self.findings.iter().filter(is_source).peekable();
        sources.peek().is_some() && !sources.any(|(name, _)| name.differs_from_key(topic))
    }

    /// Returns the email addresses that the result has lost, but that the record's key or a header
    /// has. Any other deleted value may be an id, which is meant to stay there.
    fn addresses_in_labels(&self, result: &Value<'a>) -> Vec<Text<'a>> {
        let record = self.input.record();
        let is_in_label = |text: &str| {
            let mut labels = record.headers.iter().filter_map(|it| it.value).chain(record.key);
            labels.any(|label| reveals(label, text, false))
        };
        let mut addresses = Vec::new();
        for (name, finding) in &self.findings {
            let is_kept = |value: &Value<'a>| {
                let kept = count_values(result, &name.mention.name);
                text_of(value).is_some_and(|text| kept.contains_key(&text))
            };
            for value in &finding.values {
                value.any_part(None, &mut |_, part| {
                    let address = part.as_str().filter(|it| it.contains('@') && is_in_label(it));
                    if let Some(address) = address
                        && !is_kept(value)
                    {
                        addresses.push(Text::from(address.to_owned()));
                    }
                    false
                });
            }
        }
        addresses
    }

    /// Says what the result has instead of a masked name that the record lacks.
    fn find_stand_in(
        &self,
        name: &Name,
        finding: &Finding<'a>,
        result: &Value<'a>,
    ) -> Option<String> {
        let is_in_text = name.mention.parent.contains(&Step::FromJson);
        let stays = |miss: &&Miss<'a>| {
            let member = if name.is_header() { "name" } else { miss.name() };
            let is_miss = &mut |own: Option<&str>, part: &Value<'a>| {
                own == Some(member) && equals(part, &miss.value)
            };
            !miss.is_beside_name
                && !miss.value.is_null()
                && !name.mention.is_optional
                && !name.differs_from(miss, self.input)
                && (is_in_text || result.any_part(None, is_miss))
        };
        if let Some(miss) = finding.misses.iter().find(stays) {
            return Some(format!(
                "the {} is absent or null, but {} is there and would stay; edit that too, or write \
                 {} to keep it",
                name.subject(),
                miss.describe(),
                name.optional_form()
            ));
        }
        if finding.is_overdue {
            return Some(format!(
                "the {} is not in any record so far; correct the name, or write {} if it may be \
                 absent",
                name.subject(),
                name.optional_form()
            ));
        }
        let is_unparsed = |part: &Value<'a>| is_field_in_text(&name.mention.name, part);
        let stays_unparsed = name.is_in_value()
            && is_unparsed(&self.value())
            && result.any_part(None, &mut |_, part| is_unparsed(part));
        let message = "the value is not valid JSON, so its fields would stay as they are";
        stays_unparsed.then(|| message.to_owned())
    }

    /// Says which field of the same name keeps a value that the mask has hidden, or its earlier one.
    fn find_namesake(
        &self,
        name: &Name,
        finding: &Finding<'a>,
        result: &Value<'a>,
        is_record: bool,
    ) -> Option<String> {
        if !name.is_in_value() || finding.values.len() + finding.misses.len() < 2 {
            return None;
        }
        let name = name.mention.name.as_str();
        let value = if is_record { result.member("value")? } else { result.clone() };
        let [before, after] = [self.value(), value].map(|value| count_values(&value, name));
        let stays = |text: &String| text.len() >= SECRET_BYTES_MIN && after.contains_key(text);
        // If all copies of a value remain, a condition has spared it.
        let own = finding.values.iter().filter_map(text_of);
        let hidden = Vec::from_iter(own.filter(|text| after.get(text) < before.get(text)));
        if hidden.iter().any(stays) {
            let name = as_member(name);
            return Some(format!(
                "another field {name} has the same value; mask or delete that too, or remove \
                 the first with |= empty"
            ));
        }
        let mut earlier = finding.misses.iter().filter(|miss| miss.likeness == Likeness::Earlier);
        let miss = earlier.find(|miss| text_of(&miss.value).is_some_and(|text| stays(&text)))?;
        let path = miss.describe();
        (!hidden.is_empty())
            .then(|| format!("{path} has its earlier value; mask or delete that too"))
    }

    /// Returns where a member of the result has a secret, apart from the field that it came from.
    fn find_copy(
        &self,
        member: &str,
        whole: &Value<'a>,
        secrets: &[Text<'a>],
        is_record: bool,
    ) -> Option<String> {
        if secrets.is_empty() {
            return None;
        }
        let is_key = matches!(member, "key" | "key_b64");
        let mut found = None;
        whole.any_part(Some(member), &mut |name, part| {
            let name = name.unwrap_or_default();
            let is_named_by = |secret: &Text<'a>| reveals(name.as_bytes(), secret, false);
            if !is_plain(name) && secrets.iter().any(is_named_by) {
                found = Some("the name of a field".to_owned());
                return true;
            }
            let (text, is_number) = match part {
                Value::String(text) => (text.clone(), false),
                Value::Number(number) => (number.as_written().to_string().into(), true),
                _ => return false,
            };
            let text: &Text<'a> = &text;
            let decoded = name.ends_with("_b64").then(|| STANDARD.decode(&**text).ok()).flatten();
            let bytes = decoded.as_deref().unwrap_or(text.as_bytes());
            let is_copy = |secret: &Text<'a>| {
                reveals(bytes, secret, is_key)
                    && !(secret.is(text) && (!is_record || self.had(name, text)))
                    && (!is_number || is_key || member == "headers" || self.has_number_twice(text))
            };
            if (member, name) != ("headers", "name") && secrets.iter().any(is_copy) {
                found = Some(match member {
                    _ if is_key => "the key".to_owned(),
                    "headers" => "a header".to_owned(),
                    _ if is_plain(name) => format!("the field {}", as_member(name)),
                    _ => "another field".to_owned(),
                });
            }
            found.is_some()
        });
        found
    }

    fn value(&self) -> Value<'a> {
        self.record.member("value").unwrap_or_default()
    }

    /// Returns whether the record's value has a number in two places, of which one is then a copy.
    /// Short numbers are too often equal by chance.
    fn has_number_twice(&self, digits: &str) -> bool {
        let mut count = 0;
        digits.len() >= EMBEDDED_BYTES_MIN
            && self.value().any_part(None, &mut |_, part| {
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

/// Returns whether a value is text with `name:`, `name=` or `"name"`.
fn is_field_in_text(name: &str, value: &Value<'_>) -> bool {
    let Some(text) = value.as_str().map(str::to_lowercase) else { return false };
    text.match_indices(&name.to_lowercase()).any(|(at, name)| {
        !text[..at].ends_with(char::is_alphanumeric)
            && text[at + name.len()..].starts_with([':', '=', '"', '\'', '\\', '>'])
    })
}

/// Returns how often the namesakes of `name` have each value, at any depth.
fn count_values(value: &Value<'_>, name: &str) -> HashMap<String, usize> {
    let mut counts = HashMap::new();
    value.any_part(None, &mut |_, part| {
        part.visit_children(&mut |own, member| {
            if own.is_some_and(|own| is_namesake(name, &own))
                && let Some(text) = text_of(&member)
            {
                *counts.entry(text).or_default() += 1;
            }
        });
        false
    });
    counts
}
