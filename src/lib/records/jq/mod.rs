//! Selects, projects and edits records with a jq expression.
//!
//! An expression gives the result that jq 1.7 gives, or an error. jaq parses it, but does not run
//! it: its interpreter differs from jq in assignments and in the order of outputs, cannot fail a
//! comparison, and does not bound its recursion.

mod builtins;
mod compile;
mod compute;
mod dates;
mod document;
mod edit;
mod eval;
mod expect;
mod expr;
#[cfg(test)]
mod fast_path_tests;
mod headers;
mod input;
mod interrupt;
mod masks;
mod math;
mod memory;
mod messages;
mod names;
mod number;
mod operators;
mod paths;
mod pattern;
mod prefilter;
mod relax;
mod rows;
mod secrets;
mod stack;
mod strings;
mod syntax;
#[cfg(test)]
mod tests;
mod text;
mod tombstone;
mod usage;
mod value;
mod write;

use std::cell::RefCell;
use std::fmt;
use std::sync::Arc;

use self::compile::Substitutes;
pub use self::edit::{Edit, EditedRecord};
use self::eval::Evaluator;
use self::expr::Program;
pub use self::input::{Declares, JqInput};
use self::interrupt::Steps;
pub use self::interrupt::interrupt_long_evaluations;
use self::masks::Exposure;
use self::memory::Charge;
use self::messages::Quoting;
use self::names::Name;
pub use self::names::NameCheck;
use self::prefilter::Prefilter;
use self::rows::RowWriter;
use self::stack::StackBase;
use self::usage::Usage;
use self::value::exception::{Emit, Exception, Flow};
use self::value::{Guard, ITEMS_MAX, Object, Value};
use self::write::Style;
use super::csv_rows::CsvRows;
use super::text::excerpt;
use crate::records::ToolError;
use crate::schema::Fields;

/// A compiled jq expression. Its input is the record's `jsonl` envelope.
///
/// Evaluation is not sandboxed: an expression can read the environment or loop forever.
/// Optimised, it needs at most 2 MiB of stack.
#[derive(Clone)]
pub struct JqFilter {
    compiled: Arc<Compiled>,
    /// The members that are unreadable if they are binary. The others are null then.
    guard: Guard,
}

struct Compiled {
    code: String,
    program: Program,
    /// The program of an edit for a record without a value.
    tombstone_program: Option<Program>,
    usage: Usage,
    names: NameCheck,
    masked: Vec<Arc<Name>>,
    prefilter: Option<Prefilter>,
    /// An expression that names `key_b64` or `value_b64` handles binary data itself.
    guard: Guard,
}

/// One output of an expression.
#[derive(Debug)]
pub struct JqResult(Vec<u8>);

/// One output of an expression, by type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JqValue<'a> {
    /// Null, or NaN.
    Null,
    /// A boolean.
    Bool(bool),
    /// A JSON number, as it is written in the record unless it was computed.
    Number(&'a str),
    /// The content of a string.
    Text(&'a str),
    /// An array or object as compact JSON.
    Json(&'a str),
}

/// The failure of an expression on a record.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct JqError {
    /// The cause.
    pub kind: JqErrorKind,
    /// What failed.
    pub message: String,
}

/// The cause of a [`JqError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JqErrorKind {
    /// The expression touched `key` or `value`, which is not UTF-8. `try` does not catch this.
    Unreadable(&'static str),
    /// An expression that must only select has an edited or projected record as its result.
    Reshaped,
    /// A result still has data that the expression is meant to hide.
    Unmasked {
        /// Whether the data is in the key.
        is_in_key: bool,
    },
    /// An error that jq does not have, and that `try` therefore does not catch.
    Fatal,
    /// See [`interrupt_long_evaluations`]. The record is not at fault.
    Interrupted,
    /// Any other error.
    Failed,
}

impl JqFilter {
    /// Compiles an expression. Constant patterns and keys of `hmac` are checked too.
    pub fn parse(code: &str) -> Result<JqFilter, ToolError> {
        JqFilter::compile(code, &parse(code)?, false).map_err(|reason| invalid(code, &reason))
    }

    /// Compiles an expression for [`JqFilter::edit`].
    pub fn parse_edit(code: &str) -> Result<JqFilter, ToolError> {
        let term = parse(code)?;
        let filter =
            JqFilter::compile(code, &term, true).map_err(|reason| invalid(code, &reason))?;
        if !filter.compiled.usage.is_complete {
            return Err(invalid(
                code,
                "its functions call each other too often to check its fields",
            ));
        }
        usage::check_commas(&term).map_err(|reason| invalid(code, &reason))?;
        Ok(filter)
    }

    /// Returns this condition without its tests of the value and the headers, if it has any.
    pub(crate) fn relaxed_condition(&self) -> Option<JqFilter> {
        self.rewritten(relax::condition)
    }

    /// Returns this edit without the tests of the value and the headers by which it drops records,
    /// if it has any.
    pub(crate) fn relaxed_edit(&self) -> Option<JqFilter> {
        self.rewritten(relax::edit)
    }

    fn rewritten(&self, rewrite: fn(&mut syntax::Term<'_>) -> bool) -> Option<JqFilter> {
        let code = &self.compiled.code;
        let mut term = syntax::parse(code).ok()?;
        let has_changed = rewrite(&mut term);
        let is_edit = self.compiled.tombstone_program.is_some();
        if has_changed { JqFilter::compile(code, &term, is_edit).ok() } else { None }
    }

    fn compile(code: &str, term: &syntax::Term<'_>, is_edit: bool) -> Result<JqFilter, String> {
        let mut usage = Usage::of(term);
        let mut substitutes = Substitutes::new();
        let program = compile::compile(term, &substitutes)?;
        if let Some(mistake) = usage.mistake.take() {
            return Err(mistake);
        }
        let mut tombstone_program = None;
        if is_edit {
            tombstone::add_substitutes(term, &usage, &mut substitutes);
            tombstone_program = Some(compile::compile(term, &substitutes)?);
        }
        let guard = Guard {
            is_record: true,
            key: !usage.names_base64_of("key"),
            value: !usage.names_base64_of("value"),
        };
        let names = Name::all(&usage);
        let mut check = NameCheck::of(&usage, &names);
        check.compare_with_key(&names);
        let compiled = Compiled {
            code: code.to_owned(),
            prefilter: Prefilter::of(&program.main),
            program,
            tombstone_program,
            names: check,
            masked: names.into_iter().filter(|name| name.is_mask()).collect(),
            usage,
            guard,
        };
        Ok(JqFilter { compiled: Arc::new(compiled), guard })
    }

    /// Returns whether a result can be [`JqErrorKind::Unmasked`].
    pub fn is_mask(&self) -> bool {
        !self.compiled.masked.is_empty() || self.compiled.code.contains("hmac")
    }

    /// Returns whether the expression can write to stderr, where the order of its records shows.
    pub fn prints(&self) -> bool {
        self.compiled.program.prints
    }

    /// Returns the check of the expression's names. The caller must show a clone the records.
    pub fn name_check(&self) -> &NameCheck {
        &self.compiled.names
    }

    /// Returns the parts of the input that the results depend on.
    pub fn shown_fields(&self) -> &Fields {
        &self.compiled.usage.shown
    }

    /// Returns the parts of the input that decide if there is a result, or a true one.
    pub fn deciding_fields(&self) -> &Fields {
        &self.compiled.usage.decided_by
    }

    /// Returns a filter that sees a binary key or value as null, except in [`JqFilter::edit`].
    pub fn lenient(&self) -> JqFilter {
        JqFilter { guard: Guard { key: false, value: false, ..self.guard }, ..self.clone() }
    }

    /// Returns whether the results can depend on this member of the input, if only because they
    /// include it.
    pub fn may_use(&self, member: &str) -> bool {
        usage::includes(self.shown_fields(), member)
    }

    /// Returns whether this member of the input can decide if there is a result, or a true one.
    pub fn may_select_by(&self, member: &str) -> bool {
        usage::includes(self.deciding_fields(), member)
    }

    /// Returns whether the text of the expression names this member of the input.
    pub fn names(&self, member: &str) -> bool {
        self.compiled.usage.members.contains(member)
    }

    /// Returns whether the expression needs the content of `key` or `value`: it names that member,
    /// and does not also handle binary data by naming its `_b64` form.
    pub fn reads(&self, member: &str) -> bool {
        self.compiled.usage.reads(member)
    }

    /// Like [`JqFilter::reads`], without compiling the expression. An invalid one reads nothing.
    pub(crate) fn code_reads(code: &str, member: &str) -> bool {
        syntax::parse(code).is_ok_and(|term| Usage::of(&term).reads(member))
    }

    /// Returns the environment variables that an expression names. An invalid one names none.
    pub fn variables_of(code: &str) -> Vec<String> {
        syntax::parse(code).map(|term| Usage::of(&term).variables).unwrap_or_default()
    }

    /// Returns the results for a record. No results means that the record is filtered out.
    pub fn run(&self, input: &JqInput<'_>) -> Result<Vec<JqResult>, JqError> {
        let mut results = Vec::new();
        let mut charge = Charge::default();
        self.evaluate_for_output(input, &mut |result| {
            let json = write::to_bytes(&result, Style::Result)?;
            charge.add(json.capacity() + 2 * size_of::<JqResult>());
            results.push(JqResult(json));
            Ok(())
        })?;
        Ok(results)
    }

    /// Like [`JqFilter::run`], but adds each result other than null to `rows`, and returns whether
    /// there is any result. A failure adds nothing.
    pub fn add_rows(&self, input: &JqInput<'_>, rows: &mut CsvRows) -> Result<bool, JqError> {
        let earlier_count = rows.count();
        let mut writer = RowWriter::new(rows);
        let mut has_result = false;
        let outcome = self.evaluate_for_output(input, &mut |result| {
            has_result = true;
            writer.push(&result)
        });
        drop(writer);
        if outcome.is_err() {
            rows.truncate(earlier_count);
        }
        outcome.map(|()| has_result)
    }

    /// Calls `emit` with each result that passes the checks of masks.
    fn evaluate_for_output<'a>(
        &'a self,
        input: &'a JqInput<'_>,
        emit: Emit<'_, 'a>,
    ) -> Result<(), JqError> {
        let evaluator = Evaluator::new(&self.compiled.program);
        let exposure = Exposure::of(&self.compiled.masked, input);
        let flow = evaluator.main(self.root(input), &mut |result| {
            exposure.check(&result, &evaluator.hashed.borrow(), false)?;
            emit(result)
        });
        flow.map_err(|error| {
            let code = &self.compiled.code;
            let quoting = if self.is_mask() { Quoting::OnlyFrom(code) } else { Quoting::All };
            JqError::of(&error, &evaluator, quoting)
        })
    }

    /// Returns whether a result is neither `false` nor `null`. A string, array or object that is
    /// not the record or a part of it is [`JqErrorKind::Reshaped`], because its author expects an
    /// edit, unless it is what a regular expression has found.
    pub fn selects(&self, input: &JqInput<'_>) -> Result<bool, JqError> {
        if let (Some(prefilter), Some(json)) = (&self.compiled.prefilter, input.embedded_value())
            && prefilter.rejects(json)
        {
            return Ok(false);
        }
        let root = self.root(input);
        let mut is_selected = false;
        let mut is_reshaped = false;
        self.evaluate(root.clone(), &mut |result| {
            is_selected |= result.is_true();
            let has_content = result.is_container() || result.as_str().is_some();
            is_reshaped |= has_content && !operators::is_part_of(&result, &root);
            Ok(())
        })?;
        let Usage { searches, value_edits, .. } = &self.compiled.usage;
        if is_reshaped && !(*searches && value_edits.is_empty()) {
            let message = "the result is not the record or a part of it".to_owned();
            return Err(JqError { kind: JqErrorKind::Reshaped, message });
        }
        Ok(is_selected)
    }

    /// Returns the records that the expression makes of this one. An error never quotes data.
    ///
    /// A tombstone stays one: edits of its value are skipped, and the others apply.
    pub fn edit(&self, input: &JqInput<'_>) -> Result<Vec<EditedRecord>, JqError> {
        let record = input.record();
        let object = Object::Lazy(input, self.compiled.guard);
        let Compiled { program, tombstone_program, masked, usage, .. } = &*self.compiled;
        let program = match tombstone_program {
            Some(tombstone_program) if record.value.is_none() => tombstone_program,
            Some(_) | None => program,
        };
        let edited_value = Some(record.value.unwrap_or_default());
        let evaluator = Evaluator { edited_value, ..Evaluator::new(program) };
        let exposure = Exposure::of(masked, input);
        let mut records = Vec::new();
        let mut charge = Charge::default();
        let flow = evaluator.main(Value::Object(object.clone()), &mut |result| {
            let edited = EditedRecord::of(&result, &object, record, usage.takes_key_from_value)?;
            exposure.check(&result, &evaluator.hashed.borrow(), true)?;
            charge.add(edited.size(record));
            records.push(edited);
            Ok(())
        });
        flow.map_err(|error| {
            JqError::of(&error, &evaluator, Quoting::OnlyFrom(&self.compiled.code))
        })?;
        Ok(records)
    }

    /// Calls `each` with each result.
    pub fn values(
        &self,
        input: &JqInput<'_>,
        each: &mut dyn FnMut(JqValue<'_>),
    ) -> Result<(), JqError> {
        self.evaluate(self.root(input), &mut |result| {
            match &result {
                Value::Null => each(JqValue::Null),
                Value::Bool(flag) => each(JqValue::Bool(*flag)),
                Value::Number(number::Number::Integer(integer)) => {
                    each(JqValue::Number(itoa::Buffer::new().format(*integer)));
                }
                Value::Number(number) => match &*number.as_written() {
                    "null" => each(JqValue::Null),
                    text => each(JqValue::Number(text)),
                },
                Value::String(text) => each(JqValue::Text(text)),
                Value::Array(_) | Value::Object(_) => {
                    each(JqValue::Json(&write::to_json(&result)?))
                }
            }
            Ok(())
        })
    }

    fn root<'a>(&self, input: &'a JqInput<'_>) -> Value<'a> {
        Value::Object(Object::Lazy(input, self.guard))
    }

    fn evaluate<'a>(&'a self, input: Value<'a>, emit: Emit<'_, 'a>) -> Result<(), JqError> {
        let evaluator = Evaluator::new(&self.compiled.program);
        evaluator.main(input, emit).map_err(|error| JqError::of(&error, &evaluator, Quoting::All))
    }
}

impl<'a> Evaluator<'a> {
    fn new(program: &'a Program) -> Evaluator<'a> {
        Evaluator {
            program,
            stack: StackBase::here(),
            steps: Steps::default(),
            edited_value: None,
            hashed: RefCell::default(),
        }
    }

    /// Runs the whole program.
    fn main(&self, input: Value<'a>, emit: Emit<'_, 'a>) -> Flow<'a> {
        memory::reset();
        let mut count = 0;
        self.run(&self.program.main, None, input, &mut |result| {
            count += 1;
            if count > ITEMS_MAX {
                return Err(Exception::fatal("a record has more than 8,388,608 results", &[]));
            }
            memory::check()?;
            emit(result)
        })?;
        memory::check()
    }
}

impl JqError {
    fn of(exception: &Exception<'_>, evaluator: &Evaluator<'_>, quoting: Quoting<'_>) -> JqError {
        let kind = match exception {
            _ if evaluator.steps.is_interrupted() => JqErrorKind::Interrupted,
            Exception::Unreadable(member) => JqErrorKind::Unreadable(member),
            Exception::Unmasked(_) => JqErrorKind::Unmasked { is_in_key: false },
            Exception::UnmaskedKey => JqErrorKind::Unmasked { is_in_key: true },
            Exception::Fatal(_) => JqErrorKind::Fatal,
            _ => JqErrorKind::Failed,
        };
        JqError { kind, message: exception.describe(quoting) }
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

fn parse(code: &str) -> Result<syntax::Term<'_>, ToolError> {
    let example = "example: select(.value.total > 10) | {key, total: .value.total}";
    syntax::parse(code).map_err(|reason| invalid(code, &reason).hint(example))
}

fn invalid(code: &str, reason: &str) -> ToolError {
    let code = excerpt(code.as_bytes());
    ToolError::invalid(format!("invalid jq expression '{code}': {reason}"))
}
