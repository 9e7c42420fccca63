//! Filters and projects records with a jq expression.

mod demand;
mod equality;
mod input;
mod next;
mod outline;
#[cfg(test)]
mod tests;

use std::fmt;

use jaq_core::data::JustLut;
use jaq_core::load::{self, Arena, File, Loader};
use jaq_core::{Compiler, Ctx, Filter, RunPtr, Vars, native};
use jaq_json::{Num, Rc, Val};

use self::demand::Demand;
use self::equality::Equality;
pub use self::next::{Edit, EditedRecord, JqError, JqErrorKind};
use self::outline::Outline;
use super::jsonl::Embed;
use super::record::RecordView;
use crate::records::ToolError;

/// Limits the memory for the results of one record, which stops expressions such as `repeat(.)`.
const RESULTS_BYTES_MAX: usize = 256 << 20;

/// A compiled jq expression. Its input is the record's `jsonl` envelope.
///
/// Evaluation is not sandboxed: an expression can read the environment, loop forever or overflow
/// the stack.
pub struct JqFilter {
    filter: Filter<JustLut<Val>>,
    /// The part of the input that decides whether there is a result.
    needed_to_decide: Demand,
    /// The part of the input that the results depend on.
    needed_for_results: Demand,
    equality: Option<Equality>,
    outline: Outline,
    code: String,
    is_lenient: bool,
}

/// One output of an expression.
#[derive(Debug)]
pub struct JqResult(Vec<u8>);

impl JqFilter {
    /// Compiles an expression.
    pub fn parse(code: &str) -> Result<JqFilter, ToolError> {
        let invalid = |reason: Option<String>| {
            ToolError::invalid(format!(
                "invalid jq expression '{code}': {}",
                reason.unwrap_or_default()
            ))
            .hint("example: select(.value.total > 10) | {key, total: .value.total}")
        };
        let arena = Arena::default();
        let corrections = load::parse(include_str!("jq/corrections.jq"), |parser| parser.defs())
            .expect("the definitions are valid");
        let standard = jaq_core::defs().chain(jaq_std::defs()).chain(jaq_json::defs());
        let modules = Loader::new(standard.chain(corrections))
            .load(&arena, File { code, path: () })
            .map_err(|errors| invalid(errors.first().and_then(|(_, error)| syntax_error(error))))?;
        let tojson: RunPtr<JustLut<Val>> =
            |cv| native::bome(to_json(&cv.1).map(Val::utf8_str).map_err(jaq_json::Error::str));
        let json_funs = jaq_json::funs::<JustLut<Val>>().filter(|(name, ..)| *name != "tojson");
        let json_funs =
            json_funs.chain([native::run::<JustLut<Val>>(("tojson", native::v(0), tojson))]);
        let compiler =
            Compiler::default().with_funs(jaq_core::funs().chain(jaq_std::funs()).chain(json_funs));
        let filter = compiler.compile(modules).map_err(|errors| {
            let undefined = errors.iter().flat_map(|(_, undefined)| undefined).next();
            let error = invalid(
                undefined.map(|(name, kind)| format!("undefined {} '{name}'", kind.as_str())),
            );
            if matches!(undefined, Some(("@csv" | "@tsv", _))) {
                error.hint("return an array or an object, and add --output csv")
            } else {
                error
            }
        })?;
        let term = load::parse(code, |parser| parser.term());
        Ok(JqFilter {
            filter,
            code: code.to_owned(),
            is_lenient: false,
            needed_to_decide: Demand::of_expression(code, &Demand::TYPE_ONLY),
            needed_for_results: Demand::of_expression(code, &Demand::Whole),
            equality: term.as_ref().and_then(Equality::of_expression),
            outline: term.as_ref().map(Outline::of_expression).unwrap_or_default(),
        })
    }

    /// Returns whether the results can depend on this member of the input, if only because they
    /// include it.
    pub fn may_use(&self, member: &str) -> bool {
        self.needed_for_results.of_member(member.as_bytes()).is_some()
    }

    /// Returns whether this member of the input can decide if a record is selected.
    pub fn may_select_by(&self, member: &str) -> bool {
        self.needed_to_decide.of_member(member.as_bytes()).is_some()
    }

    /// Returns whether the expression needs the content of `key` or `value`: it names that member,
    /// and does not also handle binary data by naming its `_b64` form.
    pub fn reads(&self, member: &str) -> bool {
        self.outline.names(member) && !self.outline.names_base64_of(member)
    }

    /// Returns the results for a record, or the message of a run-time error. No results means that
    /// the record is filtered out.
    fn run_record(&self, record: &RecordView<'_>, embed: Embed) -> Result<Vec<JqResult>, String> {
        self.run_on(&|demand| input::of_record(record, embed, demand))
    }

    /// Returns whether one of a record's results is an edited copy of it. That is an object which
    /// is neither the input nor a part of it, and which has the record's metadata or comes from an
    /// expression that assigns or deletes.
    pub fn has_edited(&self, record: &RecordView<'_>, embed: Embed, results: &[JqResult]) -> bool {
        let mut objects = results
            .iter()
            .filter(|result| result.json().starts_with(b"{"))
            .filter_map(|result| input::of_json(result.json(), &Demand::Whole).ok())
            .filter(|object| self.outline.has_edit || has_metadata(object))
            .peekable();
        if objects.peek().is_none() {
            return false;
        }
        let input = input::of_record(record, embed, &Demand::Whole);
        input.is_ok_and(|input| objects.any(|object| !is_part_of(&object, &input)))
    }

    /// Like [`JqFilter::run`], for an envelope that is already JSON text.
    pub fn run_json(&self, envelope: &[u8]) -> Result<Vec<JqResult>, String> {
        self.run_on(&|demand| input::of_json(envelope, demand))
    }

    /// A search drops most records, so it first builds only what is needed to decide that.
    fn run_on(
        &self,
        build_input: &dyn Fn(&Demand) -> Result<Val, String>,
    ) -> Result<Vec<JqResult>, String> {
        let input = build_input(&self.needed_to_decide)?;
        if self.equality.as_ref().is_some_and(|equality| equality.is_false_for(&input)) {
            return Ok(Vec::new());
        }
        if self.needed_to_decide == self.needed_for_results {
            return self.evaluate(input);
        }
        if !self.has_result_or_error(input) {
            return Ok(Vec::new());
        }
        let input = build_input(&self.needed_for_results)?;
        self.evaluate(input)
    }

    fn has_result_or_error(&self, input: Val) -> bool {
        self.filter.id.run((self.context(), input)).next().is_some()
    }

    fn context(&self) -> Ctx<'_, JustLut<Val>> {
        Ctx::<JustLut<Val>>::new(&self.filter.lut, Vars::new([]))
    }

    fn evaluate(&self, input: Val) -> Result<Vec<JqResult>, String> {
        let mut results = Vec::new();
        let mut bytes_len = 0;
        for result in self.filter.id.run((self.context(), input)) {
            let value = result.map_err(|exception| match exception.get_err() {
                Ok(error) => super::text::excerpt(error.to_string().as_bytes()),
                Err(_) => "the expression called halt".to_owned(),
            })?;
            let json = to_json(&value)?.into_bytes();
            bytes_len += json.capacity() + size_of::<JqResult>();
            if bytes_len > RESULTS_BYTES_MAX {
                return Err(format!("the results exceed {} MiB", RESULTS_BYTES_MAX >> 20));
            }
            results.push(JqResult(json));
        }
        Ok(results)
    }
}

impl fmt::Debug for JqFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JqFilter").finish_non_exhaustive()
    }
}

impl JqResult {
    /// Returns the result as compact JSON.
    pub fn json(&self) -> &[u8] {
        &self.0
    }

    /// Returns whether jq treats the result as true: it is neither `false` nor `null`.
    pub fn is_true(&self) -> bool {
        !matches!(self.json(), b"false" | b"null")
    }

    /// Returns a string without quotes and any other result as JSON, like `jq -r`.
    pub fn text(&self) -> std::borrow::Cow<'_, [u8]> {
        super::json::content(&self.0).ok().flatten().unwrap_or(self.json().into())
    }
}

/// Returns whether a value has most of the members that describe a record in its envelope.
fn has_metadata(value: &Val) -> bool {
    const NAMES: [&str; 7] =
        ["topic", "partition", "offset", "timestamp", "timestamp_type", "leader_epoch", "headers"];
    let Val::Obj(members) = value else { return false };
    let found = NAMES.into_iter().filter(|name| members.contains_key(&Val::utf8_str(*name)));
    found.count() >= NAMES.len() - 2
}

/// Returns whether `part` equals `whole` or a value that is nested in it.
fn is_part_of(part: &Val, whole: &Val) -> bool {
    if part == whole {
        return true;
    }
    match whole {
        Val::Arr(items) => items.iter().any(|item| is_part_of(part, item)),
        Val::Obj(members) => members.values().any(|member| is_part_of(part, member)),
        Val::Null | Val::Bool(_) | Val::Num(_) | Val::TStr(_) | Val::BStr(_) => false,
    }
}

/// Prints a value as jq does. jaq prints a superset of JSON, with `NaN`, `Infinity`, byte strings
/// and keys of any type.
fn to_json(value: &Val) -> Result<String, String> {
    Ok(if is_json(value) { value.to_string() } else { nearest_json(value)?.to_string() })
}

fn is_json(value: &Val) -> bool {
    match value {
        Val::Null | Val::Bool(_) | Val::TStr(_) | Val::Num(Num::Int(_) | Num::BigInt(_)) => true,
        Val::Num(Num::Float(number)) => number.is_finite(),
        Val::Num(Num::Dec(text)) => super::json::is_valid(text.as_bytes()),
        Val::BStr(_) => false,
        Val::Arr(items) => items.iter().all(is_json),
        Val::Obj(members) => {
            members.iter().all(|(key, value)| matches!(key, Val::TStr(_)) && is_json(value))
        }
    }
}

fn nearest_json(value: &Val) -> Result<Val, String> {
    let largest = |sign| Val::Num(Num::Dec(Rc::new(format!("{sign}1.7976931348623157e+308"))));
    let member = |(key, value): (&Val, &Val)| match key {
        Val::TStr(_) => Ok((key.clone(), nearest_json(value)?)),
        _ => Err(format!(
            "the object key {} is not a string; convert it with tostring",
            super::text::excerpt(key.to_string().as_bytes())
        )),
    };
    Ok(match value {
        Val::Num(Num::Float(number)) if number.is_nan() => Val::Null,
        Val::Num(Num::Float(number)) if number.is_infinite() => {
            largest(if *number < 0.0 { "-" } else { "" })
        }
        // A spelling that JSON lacks, such as `+1.5`.
        Val::Num(Num::Dec(text)) if !is_json(value) => {
            nearest_json(&Val::Num(Num::Float(text.parse().unwrap_or(f64::NAN))))?
        }
        Val::BStr(_) => {
            return Err(
                "JSON has no byte strings; convert the result of tobytes with tostring or @base64"
                    .to_owned(),
            );
        }
        Val::Arr(items) => items.iter().map(nearest_json).collect::<Result<_, _>>()?,
        Val::Obj(members) => Val::obj(members.iter().map(member).collect::<Result<_, _>>()?),
        Val::Null | Val::Bool(_) | Val::TStr(_) | Val::Num(_) => value.clone(),
    })
}

fn syntax_error(error: &load::Error<&str>) -> Option<String> {
    let (expected, found) = match error {
        load::Error::Io(_) => return Some("modules are not supported".to_owned()),
        load::Error::Lex(errors) => {
            errors.first().map(|(expected, found)| (expected.as_str(), *found))?
        }
        load::Error::Parse(errors) => {
            errors.first().map(|(expected, found)| (expected.as_str(), *found))?
        }
    };
    Some(if found.is_empty() {
        format!("expected {expected} at the end")
    } else {
        format!("expected {expected} at '{found}'")
    })
}
