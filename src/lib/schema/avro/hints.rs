//! Plans the values that `arg.properties` asks for, as in the schemas of Kafka Connect's Datagen.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use super::encode::encode_literal;
use super::generate::string;
use super::{AvroSchema, Binary, Type, TypeId};
use crate::schema::SchemaError;
use crate::schema::error::excerpt;
use crate::schema::generate::node::{List, ListLayout, Node};
use crate::schema::generate::number::{Count, Iteration, Number, NumberEncoding, SCALE_MAX, Step};
use crate::schema::generate::pattern::text_for;
use crate::schema::generate::planner::{Planned, Planner};
use crate::schema::generate::text::Text;
use crate::schema::json::Json;

const LENGTH_MAX: usize = 100_000;
/// How far a length or a repetition exceeds its minimum, if no maximum is given.
const EXTRA_LENGTH: usize = 8;
/// The size of a range that has only one bound.
const OPEN_RANGE: i128 = 1000;
/// How many strings are drawn to find those of a length, or different keys.
const TRIALS: usize = 2000;

/// A result whose error says why a hint cannot be obeyed.
type Obeyed<T> = Result<T, String>;

/// The members of one object of hints that were not used yet.
struct Hints<'a>(Vec<(&'a str, &'a Json<'a>)>);

impl<'a> Hints<'a> {
    fn new(name: &str, json: &'a Json<'a>) -> Obeyed<Hints<'a>> {
        let Json::Object(members) = json else { return Err(format!("'{name}' must be an object")) };
        Ok(Hints(members.iter().map(|(name, value)| (&**name, value)).collect()))
    }

    fn take(&mut self, name: &str) -> Option<&'a Json<'a>> {
        let at = self.0.iter().position(|(own, _)| *own == name)?;
        Some(self.0.remove(at).1)
    }

    fn take_text(&mut self, name: &str) -> Obeyed<Option<&'a str>> {
        let text = |json: &'a Json| json.as_str().ok_or(format!("'{name}' must be a string"));
        self.take(name).map(text).transpose()
    }

    /// Takes a number as a count of `step`.
    fn take_count(&mut self, name: &str, step: Step) -> Obeyed<Option<i128>> {
        let count = |json: &Json| {
            let Json::Number(text) = json else { return None };
            let unit = 10_i64.pow(step.scale);
            if let Ok(whole) = text.parse::<i64>() {
                return Some(i128::from(whole) * i128::from(unit));
            }
            let count = text.parse::<f64>().ok()? * unit as f64;
            ((count - count.round()).abs() <= count.abs() * 1e-12).then_some(count.round() as i128)
        };
        let invalid = || format!("'{name}' is not a number of the field's type");
        self.take(name).map(|json| count(json).ok_or_else(invalid)).transpose()
    }

    /// Takes a number, or bounds of which the upper one is exclusive.
    fn take_length(&mut self) -> Obeyed<Option<RangeInclusive<usize>>> {
        let Some(json) = self.take("length") else { return Ok(None) };
        let (min, max) = match json.as_usize() {
            Some(len) => (len as i128, len as i128),
            None => {
                let mut bounds = Hints::new("length", json)?;
                let min = bounds.take_count("min", Step::ONE)?.unwrap_or(0);
                let end = bounds.take_count("max", Step::ONE)?;
                bounds.finish()?;
                (
                    min,
                    end.map_or(min.saturating_add(EXTRA_LENGTH as i128), |end| {
                        end.saturating_sub(1)
                    }),
                )
            }
        };
        if min < 0 || min > max || max > LENGTH_MAX as i128 {
            return Err(format!("'length' must be from 0 to {LENGTH_MAX}, with 'min' below 'max'"));
        }
        Ok(Some(min as usize..=max as usize))
    }

    fn take_options(&mut self) -> Obeyed<Option<&'a [Json<'a>]>> {
        match self.take("options") {
            None => Ok(None),
            Some(Json::Array(options)) if !options.is_empty() => Ok(Some(options)),
            Some(_) => Err("'options' must be an array of values; klog reads no file".to_owned()),
        }
    }

    /// Fails if a hint is left.
    fn finish(self) -> Obeyed<()> {
        match self.0.first() {
            Some((name, _)) => Err(format!("klog cannot obey '{}' here; remove it", excerpt(name))),
            None => Ok(()),
        }
    }
}

impl AvroSchema {
    /// Plans a value. The hints of its field take precedence over those of its type.
    pub(super) fn plan_hinted(
        &self,
        id: TypeId,
        of_field: Option<&str>,
        planner: &mut Planner<'_>,
    ) -> Planned {
        let Some(text) = of_field.or(self.hints.get(&id).map(String::as_str)) else {
            return self.plan_unhinted(id, planner);
        };
        let json = Json::parse_schema(text)?;
        if let (Type::Union(union), None) = (self.get(id), json.get("options")) {
            return self.plan_union(union, of_field, planner);
        }
        let obeyed = Hints::new("arg.properties", &json).and_then(|mut hints| {
            let planned = self.obey(id, &mut hints, planner)?;
            hints.finish().map(|()| planned)
        });
        obeyed.map_err(|reason| planner.reject(format!("in arg.properties, {reason}")))?
    }

    /// The inner error is about the type, and may only end an optional value.
    fn obey(&self, id: TypeId, hints: &mut Hints, planner: &mut Planner<'_>) -> Obeyed<Planned> {
        let is_string = matches!(self.get(id), Type::String { .. });
        if !is_string && let Some(options) = hints.take_options()? {
            let literals =
                options.iter().map(|json| encode_literal(self, id, json).map(Node::Literal));
            let literals: Result<_, _> = literals.collect();
            return Ok(Ok(Node::Choice(
                literals.map_err(|error| format!("an option is invalid: {error}"))?,
            )));
        }
        let int = i32::MIN.into()..=i32::MAX.into();
        let long = i64::MIN..=i64::MAX;
        let node = match self.get(id) {
            Type::Boolean => boolean(hints, planner)?,
            Type::Int(_) => number(hints, int, Some(0), NumberEncoding::AvroLong, planner)?,
            Type::Long(_) => number(hints, long, Some(0), NumberEncoding::AvroLong, planner)?,
            Type::Float => number(hints, long, None, NumberEncoding::AvroFloat, planner)?,
            Type::Double => number(hints, long, None, NumberEncoding::AvroDouble, planner)?,
            Type::Bytes(Binary::Decimal { precision, scale })
            | Type::Fixed(_, _, Binary::Decimal { precision, scale }) => {
                let size =
                    if let Type::Fixed(_, size, _) = self.get(id) { Some(*size) } else { None };
                let zeros = scale.saturating_sub(SCALE_MAX as usize / 2) as u32;
                let max = 10_i64.pow((*precision as u32 - zeros).min(18)) - 1;
                let encoding = NumberEncoding::AvroDecimal { zeros, size };
                // Larger counts would overflow with their zeros.
                match zeros {
                    ..=19 => {
                        number(hints, -max..=max, Some(*scale as u32 - zeros), encoding, planner)?
                    }
                    _ => None,
                }
            }
            Type::String { .. } => text(hints, planner)?.map(Node::AvroString),
            Type::Bytes(Binary::Plain) => {
                hints.take_length()?.map(Text::letters).map(Node::AvroString)
            }
            Type::Array(item) => {
                return Ok(self.list(id, *item, hints.take_length()?, Vec::new(), planner));
            }
            Type::Map(value) => {
                let count = hints.take_length()?;
                let keys = map_keys(hints, count.clone().unwrap_or(1..=3), planner)?;
                return Ok(self.list(id, *value, count, keys, planner));
            }
            _ => None,
        };
        Ok(node.map_or_else(|| self.plan_unhinted(id, planner), Ok))
    }

    fn list(
        &self,
        id: TypeId,
        item: TypeId,
        count: Option<RangeInclusive<usize>>,
        keys: Vec<Vec<u8>>,
        planner: &mut Planner<'_>,
    ) -> Result<Node, SchemaError> {
        let bounds = count.clone().unwrap_or(0..=usize::MAX);
        let mut node = planner.list(ListLayout::AvroBlock, keys, bounds, |planner| {
            planner.nested(id, |planner| self.plan_type(item, planner))
        })?;
        if let (Node::List(list), Some(count)) = (&mut node, count) {
            let List { count: planned, keys, .. } = &mut **list;
            let max = if keys.is_empty() { *count.end() } else { keys.len().min(*count.end()) };
            // A recursive type must end.
            if *planned.end() > 0 {
                *planned = max.min(*count.start())..=max;
            }
        }
        Ok(node)
    }
}

/// Returns different keys for a map with `count` entries.
fn map_keys(
    hints: &mut Hints,
    count: RangeInclusive<usize>,
    planner: &mut Planner<'_>,
) -> Obeyed<Vec<Vec<u8>>> {
    let mut grammar = None;
    if let Some(json) = hints.take("keys") {
        let mut hints = Hints::new("keys", json)?;
        grammar = text(&mut hints, planner)?;
        hints.finish()?;
    }
    let grammar = grammar.unwrap_or(Text::letters(8..=8));
    let mut random = planner.trial_random();
    let keys = (0..TRIALS + 2 * count.end()).map(|_| string(grammar.draw(&mut random)));
    Ok(Vec::from_iter(BTreeSet::from_iter(keys)))
}

fn boolean(hints: &mut Hints, planner: &mut Planner<'_>) -> Obeyed<Option<Node>> {
    let count = if let Some(json) = hints.take("odds") {
        let odds = if let Json::Number(text) = json { text.parse().ok() } else { None };
        let odds = odds.filter(|odds| (0.0..=1.0).contains(odds));
        Count::Chance(odds.ok_or("'odds' must be from 0 to 1")?)
    } else if let Some(json) = hints.take("iteration") {
        let mut hints = Hints::new("iteration", json)?;
        let Some(Json::Bool(first)) = hints.take("start") else {
            return Err("'iteration' needs a 'start' of true or false".to_owned());
        };
        hints.finish()?;
        let slot = planner.new_counter();
        Count::Iteration(Iteration { slot, start: 0, span: 2, first: (*first).into(), stride: 1 })
    } else {
        return Ok(None);
    };
    Ok(Some(Node::Number(Number { count, step: Step::ONE, encoding: NumberEncoding::AvroBoolean })))
}

/// `limits` are the counts that the type can hold. Without a `scale`, the hints decide it.
fn number(
    hints: &mut Hints,
    limits: RangeInclusive<i64>,
    scale: Option<u32>,
    encoding: NumberEncoding,
    planner: &mut Planner<'_>,
) -> Obeyed<Option<Node>> {
    let step_for = |json| Step::of_scale(scale.unwrap_or_else(|| scale_of(json)));
    let (count, step) = if let Some(json) = hints.take("iteration") {
        let step = step_for(json);
        (Count::Iteration(iteration(json, limits, step, planner)?), step)
    } else if let Some(json) = hints.take("range") {
        let step = step_for(json);
        (Count::Range(range(json, limits, step)?), step)
    } else {
        return Ok(None);
    };
    Ok(Some(Node::Number(Number { count, step, encoding })))
}

/// Returns the fraction digits of floating-point values: those of the hints, and at least two.
fn scale_of(json: &Json) -> u32 {
    let digits = |(_, value): &(_, Json)| {
        let Json::Number(text) = value else { return None };
        let plain = text.parse::<f64>().ok()?.to_string();
        Some(plain.split_once('.')?.1.len() as u32 + 1)
    };
    json.members().iter().filter_map(digits).max().unwrap_or(0).clamp(2, SCALE_MAX)
}

fn range(json: &Json, limits: RangeInclusive<i64>, step: Step) -> Obeyed<RangeInclusive<i64>> {
    let mut hints = Hints::new("range", json)?;
    let min = hints.take_count("min", step)?;
    let end = hints.take_count("max", step)?;
    hints.finish()?;
    let open = OPEN_RANGE * 10_i128.pow(step.scale);
    let (min, end) = match (min, end) {
        (Some(min), Some(end)) => (min, end),
        (Some(min), None) => (min, min.saturating_add(open)),
        (None, Some(end @ 1..)) => (0, end),
        (None, Some(end)) => (end.saturating_sub(open), end),
        (None, None) => return Err("'range' needs a 'min' or a 'max'".to_owned()),
    };
    let min = min.max((*limits.start()).into());
    let max = end.saturating_sub(1).min((*limits.end()).into());
    if min > max {
        return Err("no value of the field's type is at least 'min' and below 'max'".to_owned());
    }
    Ok(min as i64..=max as i64)
}

fn iteration(
    json: &Json,
    limits: RangeInclusive<i64>,
    step: Step,
    planner: &mut Planner<'_>,
) -> Obeyed<Iteration> {
    let limits = i128::from(*limits.start())..=i128::from(*limits.end());
    let mut hints = Hints::new("iteration", json)?;
    let mut take = |name| match hints.take_count(name, step)? {
        Some(count) if !limits.contains(&count) => {
            Err(format!("'{name}' is too large for the field's type"))
        }
        count => Ok(count),
    };
    let start = take("start")?.ok_or("'iteration' needs a 'start'")?;
    let restart = take("restart")?;
    let initial = take("initial")?;
    let one = 10_i128.pow(step.scale);
    let stride =
        take("step")?.unwrap_or(if restart.is_some_and(|end| end < start) { -one } else { one });
    hints.finish()?;
    let end = restart.unwrap_or(if stride < 0 { limits.start() - 1 } else { limits.end() + 1 });
    let span = end - start;
    let first = initial.unwrap_or(start) - start;
    if span.signum() * stride.signum() != 1 || !(0..span.abs()).contains(&(first * span.signum())) {
        return Err("'step' must lead from 'start' through 'initial' to 'restart'".to_owned());
    }
    Ok(Iteration { slot: planner.new_counter(), start, span, first, stride })
}

/// Returns `None` without a hint for strings.
fn text(hints: &mut Hints, planner: &mut Planner<'_>) -> Obeyed<Option<Text>> {
    let body = if let Some(options) = hints.take_options()? {
        let texts: Option<Vec<&str>> = options.iter().map(Json::as_str).collect();
        Some(Text::one_of(&texts.ok_or("an option is not a string")?))
    } else if let Some(json) = hints.take("iteration") {
        Some(Text::Iteration(iteration(json, i64::MIN..=i64::MAX, Step::ONE, planner)?))
    } else if let Some(pattern) = hints.take_text("regex")? {
        Some(matching(pattern, hints.take_length()?, planner)?)
    } else {
        hints.take_length()?.map(Text::letters)
    };
    Ok(match (hints.take_text("prefix")?, hints.take_text("suffix")?) {
        (None, None) => body,
        (prefix, suffix) => {
            let body = body.unwrap_or_else(|| planner.word());
            Some(body.between(prefix.unwrap_or_default(), suffix.unwrap_or_default()))
        }
    })
}

fn matching(
    pattern: &str,
    length: Option<RangeInclusive<usize>>,
    planner: &Planner<'_>,
) -> Obeyed<Text> {
    let extra = length.as_ref().map_or(EXTRA_LENGTH, |length| *length.end());
    // A grammar would ignore a look-around.
    let grammar = regex_syntax::parse(pattern).ok().and_then(|_| text_for(pattern, extra));
    let grammar =
        grammar.ok_or(format!("klog cannot generate the regex '{}'", excerpt(pattern)))?;
    let Some(length) = length else { return Ok(grammar) };
    let mut random = planner.trial_random();
    let texts = (0..TRIALS).map(|_| grammar.draw(&mut random).to_owned());
    let fitting = Vec::from_iter(texts.filter(|text| length.contains(&text.chars().count())));
    if fitting.is_empty() {
        return Err("no string was found that fits both 'regex' and 'length'".to_owned());
    }
    Ok(Text::Pool(fitting.into()))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::schema::{GenerateOptions, Generator, Schema, SchemaType};

    /// Returns 200 values of a field of this type.
    fn values(field_type: &Value) -> Result<Vec<Value>, String> {
        let text =
            json!({"type": "record", "name": "R", "fields": [{"name": "id", "type": field_type}]});
        let schema = Schema::parse(SchemaType::Avro, &text.to_string(), &[]).expect("parses");
        let generator = Generator::for_schema(&schema, &GenerateOptions::default());
        let mut generator = generator.map_err(|error| error.to_string())?;
        let next = |_| {
            generator.advance(0);
            let mut out = Vec::new();
            generator.write_json(&mut out).expect("decodes");
            serde_json::from_slice::<Value>(&out).expect("JSON")["id"].take()
        };
        Ok((0..200).map(next).collect())
    }

    fn hinted(name: &str, hints: Value) -> Value {
        json!({"type": name, "items": "null", "values": "null", "arg.properties": hints})
    }

    #[test]
    fn each_allowed_value_occurs_and_no_other() {
        for (name, hints, expected) in [
            ("string", json!({"options": ["S", "M"], "prefix": "x"}), json!(["xM", "xS"])),
            ("string", json!({"regex": "U_[12]?"}), json!(["U_", "U_1", "U_2"])),
            (
                "string",
                json!({"regex": "a+", "length": {"min": 2, "max": 4}}),
                json!(["aa", "aaa"]),
            ),
            ("int", json!({"range": {"min": 5, "max": 8}}), json!([5, 6, 7])),
            (
                "long",
                json!({"options": [9_007_199_254_740_993_i64]}),
                json!([9_007_199_254_740_993_i64]),
            ),
            ("boolean", json!({"odds": 1}), json!([true])),
            ("array", json!({"length": {"max": 2}}), json!([[], [null]])),
            (
                "map",
                json!({"length": 1, "keys": {"options": ["a", "b"]}}),
                json!([{"a": null}, {"b": null}]),
            ),
        ] {
            let mut found = values(&hinted(name, hints)).expect("is obeyed");
            found.sort_by_key(Value::to_string);
            found.dedup();
            assert_eq!(Value::from(found), expected);
        }
        let doubles = values(&hinted("double", json!({"range": {"min": 0.1, "max": 0.2}})));
        let is_within = |value: &Value| value.as_f64().is_some_and(|it| (0.1..0.2).contains(&it));
        assert!(doubles.expect("is obeyed").iter().all(is_within));
    }

    #[test]
    fn iterations_count_and_restart() {
        for (name, hints, expected) in [
            ("int", json!({"start": 1, "restart": 4, "initial": 2}), json!([2, 3, 1, 2])),
            ("long", json!({"start": 0, "restart": -5, "step": -2}), json!([0, -2, -4, -1])),
            (
                "double",
                json!({"start": 0.5, "step": 0.25, "restart": 1}),
                json!([0.5, 0.75, 0.5, 0.75]),
            ),
            ("string", json!({"start": 9}), json!(["9", "10", "11", "12"])),
            ("boolean", json!({"start": true}), json!([true, false, true, false])),
        ] {
            let found = values(&hinted(name, json!({"iteration": hints}))).expect("is obeyed");
            assert_eq!(Value::from(&found[..4]), expected);
        }
    }

    #[test]
    fn hint_that_is_not_obeyed_is_an_error_even_in_an_optional_field() {
        for (name, hints, message) in [
            ("string", json!({"kind": "email"}), "cannot obey 'kind'"),
            ("int", json!({"options": [1], "range": {"min": 1}}), "cannot obey 'range'"),
            ("int", json!({"options": ["a"]}), "an option is invalid"),
            ("int", json!({"range": {"min": 1, "max": 1}}), "no value"),
            ("int", json!({"iteration": {"start": 1, "step": 0}}), "'step' must lead"),
            ("string", json!({"options": {"file": "a"}}), "reads no file"),
            ("string", json!({"regex": "(?!a)."}), "cannot generate the regex"),
        ] {
            let error = values(&json!(["null", hinted(name, hints)])).expect_err(message);
            assert!(error.starts_with("field id: ") && error.contains(message), "{error}");
        }
    }
}
