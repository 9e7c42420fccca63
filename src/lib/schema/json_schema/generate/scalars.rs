//! Plans the numbers and strings of a JSON Schema.

use std::collections::BTreeSet;

use jsonschema::Validator;
use serde_json::{Value, json};

use super::Merged;
use crate::schema::SchemaError;
use crate::schema::generate::node::Node;
use crate::schema::generate::number::{Bound, Domain, NumberEncoding, SCALE_MAX, Step};
use crate::schema::generate::pattern::text_for;
use crate::schema::generate::planner::{Planned, Planner};
use crate::schema::generate::text::Text;

/// A grammar is used as it is if this many of its strings in a row are valid.
const TRIALS_MIN: usize = 200;
/// Otherwise the valid ones among this many are used.
const TRIALS_MAX: usize = 2000;
/// Fewer valid strings than this are used only if no other grammar has more.
const VALID_MIN: usize = 100;
/// How much longer than necessary a string of no known kind may be.
const EXTRA_CHARS: usize = 8;

pub(super) fn integer(merged: &Merged<'_>, planner: &Planner<'_>) -> Planned {
    number(merged, Some(Step::ONE), planner)
}

pub(super) fn number(
    merged: &Merged<'_>,
    mut step: Option<Step>,
    planner: &Planner<'_>,
) -> Planned {
    let mut encoding = NumberEncoding::Json;
    for factor in merged.keyword("multipleOf").filter_map(Value::as_f64) {
        let common = step_of(factor).and_then(|own| common_multiple(own, step.unwrap_or(own)));
        step = Some(common.ok_or_else(|| planner.error("its multipleOf has too many digits"))?);
        encoding = NumberEncoding::JsonMultiple;
    }

    let mut domain = Domain { step, ..Domain::ANY };
    for bound in bounds(merged, "minimum", "exclusiveMinimum") {
        if bound.value > domain.min.value || bound.value == domain.min.value && bound.is_exclusive {
            domain.min = bound;
        }
    }
    for bound in bounds(merged, "maximum", "exclusiveMaximum") {
        if bound.value < domain.max.value || bound.value == domain.max.value && bound.is_exclusive {
            domain.max = bound;
        }
    }
    planner.number(domain, encoding).map(Node::Number)
}

/// In draft 4, the exclusive keyword is a boolean that modifies the inclusive one.
fn bounds(merged: &Merged<'_>, inclusive: &str, exclusive: &str) -> Vec<Bound> {
    let mut bounds = Vec::new();
    for keywords in merged.all().map(|schema| &schema.keywords) {
        let is_exclusive = keywords[exclusive] == true;
        bounds.extend(keywords[inclusive].as_f64().map(|value| Bound { value, is_exclusive }));
        bounds
            .extend(keywords[exclusive].as_f64().map(|value| Bound { value, is_exclusive: true }));
    }
    bounds
}

fn step_of(factor: f64) -> Option<Step> {
    let text = factor.to_string();
    let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
    let digits: i64 = format!("{whole}{fraction}").parse().ok()?;
    let scale = u32::try_from(fraction.len()).ok()?;
    (digits > 0 && scale <= SCALE_MAX).then_some(Step { digits, scale })
}

/// Returns the least common multiple, without trailing zeros in its fraction.
fn common_multiple(first: Step, second: Step) -> Option<Step> {
    let scale = first.scale.max(second.scale);
    let digits = |step: Step| step.digits.checked_mul(10_i64.pow(scale - step.scale));
    let mut divisor = digits(first)?;
    let mut rest = digits(second)?;
    while rest != 0 {
        divisor %= rest;
        std::mem::swap(&mut divisor, &mut rest);
    }
    let mut step = Step { digits: (digits(first)? / divisor).checked_mul(digits(second)?)?, scale };
    while step.scale > 0 && step.digits % 10 == 0 {
        step = Step { digits: step.digits / 10, scale: step.scale - 1 };
    }
    Some(step)
}

pub(super) fn string(merged: &Merged<'_>, planner: &mut Planner<'_>) -> Result<Text, SchemaError> {
    constrained(merged, None, planner)
}

/// Returns up to `count` different property names that match `rules` and `pattern`.
pub(super) fn names(
    rules: &Merged<'_>,
    pattern: Option<&str>,
    count: usize,
    planner: &mut Planner<'_>,
) -> Vec<String> {
    if let Some(values) = rules.listed_values() {
        return values
            .into_iter()
            .filter_map(Value::as_str)
            .map(str::to_owned)
            .take(count)
            .collect();
    }
    let mut names = BTreeSet::new();
    if count > 0
        && let Ok(text) = constrained(rules, pattern, planner)
    {
        let mut random = planner.trial_random();
        for _ in 0..count * VALID_MIN {
            if names.len() < count {
                names.insert(text.draw(&mut random).to_owned());
            }
        }
    }
    names.into_iter().collect()
}

/// Returns the most plausible strings that have the lengths and match the patterns.
fn constrained(
    merged: &Merged<'_>,
    name_pattern: Option<&str>,
    planner: &mut Planner<'_>,
) -> Result<Text, SchemaError> {
    let (min, max) = merged.checked_bounds(["minLength", "maxLength"], planner)?;
    let mut patterns = Vec::from_iter(merged.keyword("pattern").filter_map(Value::as_str));
    patterns.extend(name_pattern);
    let format = merged.keyword("format").chain(merged.keyword("contentEncoding"));
    let formatted = format.filter_map(Value::as_str).find_map(|name| planner.text_in_format(name));
    let has_format = formatted.is_some();
    let plausible = formatted.unwrap_or_else(|| planner.text());
    if patterns.is_empty() && min == 0 && max == usize::MAX {
        return Ok(plausible);
    }

    let mut grammars = vec![plausible];
    grammars.extend(planner.code_text());
    grammars.extend(merged.keyword("format").filter_map(Value::as_str).find_map(short_text));
    for pattern in &patterns {
        for extra in [EXTRA_CHARS, 2 * min + 64] {
            grammars.extend(text_for(pattern, extra.min(max)));
        }
        // A pattern without anchors matches a part of the string.
        let padded = |text| Text::Sequence(vec![text, Text::letters(0..=min)]);
        grammars.extend(text_for(pattern, 0).map(padded));
    }
    if !has_format {
        grammars.push(Text::letters(min.max(1).min(max)..=max.min(min + EXTRA_CHARS)));
    }

    let rules = Vec::from_iter(patterns.iter().map(|pattern| json!({ "pattern": pattern })));
    let validator = match &rules[..] {
        [] => None,
        _ => jsonschema::draft7::new(&json!({ "allOf": rules })).ok(),
    };
    let is_valid = |text: &str| {
        let matches = |validator: &Validator| validator.is_valid(&Value::from(text));
        (min..=max).contains(&text.chars().count()) && validator.as_ref().is_none_or(matches)
    };
    first_valid(grammars, &is_valid, planner).ok_or_else(|| {
        planner.error("found no string with its pattern, format and length; simplify the pattern")
    })
}

/// Returns strings of a format for a field that is too short for its plausible ones.
fn short_text(format: &str) -> Option<Text> {
    // RFC 2606 reserves the top-level domain.
    let (prefix, suffix) = match format {
        "email" | "idn-email" => ("", "@x.test"),
        "hostname" | "idn-hostname" => ("", ".test"),
        "uri" | "iri" | "uri-reference" | "iri-reference" => ("http://", ".test"),
        _ => return None,
    };
    Some(Text::letters(1..=6).between(prefix, suffix))
}

fn first_valid(
    grammars: Vec<Text>,
    is_valid: &dyn Fn(&str) -> bool,
    planner: &Planner<'_>,
) -> Option<Text> {
    let mut random = planner.trial_random();
    let mut best = Vec::new();
    for grammar in grammars {
        let mut valid = Vec::new();
        for trial in 1..=TRIALS_MAX {
            random.next_person();
            let text = grammar.draw(&mut random);
            if is_valid(text) {
                valid.push(text.to_owned());
            }
            if trial == TRIALS_MIN && valid.len() == trial {
                return Some(grammar);
            }
        }
        if valid.len() > best.len() {
            best = valid;
        }
        if best.len() >= VALID_MIN {
            break;
        }
    }
    (!best.is_empty()).then(|| Text::Pool(best.into()))
}
