//! Selects, projects and edits records with a jq expression.
//!
//! An expression gives the result that jq 1.7 gives, or an error. jaq parses it, but does not run
//! it: its interpreter differs from jq in assignments and in the order of outputs, cannot fail a
//! comparison, and does not bound its recursion.

mod builtins;
mod compile;
mod compute;
mod dates;
mod demand;
mod document;
mod edit;
mod eval;
mod expr;
mod field_check;
mod input;
mod interrupt;
mod messages;
mod misplaced;
mod number;
mod operators;
mod outline;
mod paths;
mod pattern;
mod relax;
mod stack;
mod strings;
mod syntax;
mod targets;
#[cfg(test)]
mod tests;
mod text;
mod value;
mod write;

use std::fmt;
use std::sync::Arc;

use self::demand::Demand;
pub use self::edit::{Edit, EditedRecord};
use self::eval::Evaluator;
use self::expr::Program;
pub use self::field_check::{Declares, FieldCheck, UnknownField};
pub use self::input::JqInput;
use self::interrupt::Steps;
pub use self::interrupt::interrupt_long_evaluations;
use self::messages::Quoting;
use self::outline::Outline;
use self::stack::StackBase;
use self::value::exception::{Emit, Exception, Flow};
use self::value::{BYTES_MAX, Guard, ITEMS_MAX, Object, Value, too_large};
use self::write::Style;
use super::jsonl::Embed;
use super::record::RecordView;
use super::text::excerpt;
use crate::records::ToolError;

/// A compiled jq expression. Its input is the record's `jsonl` envelope.
///
/// Evaluation is not sandboxed: an expression can read the environment, loop forever or exhaust
/// the memory. Optimised, it needs at most 2 MiB of stack.
#[derive(Clone)]
pub struct JqFilter {
    compiled: Arc<Compiled>,
    /// The members that are unreadable if they are binary. The others are null then.
    guard: Guard,
}

struct Compiled {
    code: String,
    program: Program,
    /// The part of the input that decides whether there is a result, and whether it is true.
    needed_to_decide: Demand,
    /// The part of the input that the results depend on.
    needed_for_results: Demand,
    outline: Outline,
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
        let invalid = |reason: String| invalid(code, &reason);
        let example = "example: select(.value.total > 10) | {key, total: .value.total}";
        let term = syntax::parse(code).map_err(|reason| invalid(reason).hint(example))?;
        JqFilter::compile(code, &term).map_err(invalid)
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
        if has_changed { JqFilter::compile(code, &term).ok() } else { None }
    }

    fn compile(code: &str, term: &syntax::Term<'_>) -> Result<JqFilter, String> {
        let program = compile::compile(term)?;
        misplaced::check(&program.main)?;
        let outline = Outline::of_expression(term);
        let guard = Guard {
            is_record: true,
            key: !outline.names_base64_of("key"),
            value: !outline.names_base64_of("value"),
        };
        let compiled = Compiled {
            code: code.to_owned(),
            program,
            needed_to_decide: Demand::of_expression(term, &Demand::TYPE_ONLY),
            needed_for_results: Demand::of_expression(term, &Demand::Whole),
            outline,
            guard,
        };
        Ok(JqFilter { compiled: Arc::new(compiled), guard })
    }

    /// Returns a filter that sees a binary key or value as null, except in [`JqFilter::edit`].
    pub fn lenient(&self) -> JqFilter {
        JqFilter { guard: Guard { key: false, value: false, ..self.guard }, ..self.clone() }
    }

    /// Returns whether the results can depend on this member of the input, if only because they
    /// include it.
    pub fn may_use(&self, member: &str) -> bool {
        self.compiled.needed_for_results.includes(member)
    }

    /// Returns whether this member of the input can decide if there is a result, or a true one.
    pub fn may_select_by(&self, member: &str) -> bool {
        self.compiled.needed_to_decide.includes(member)
    }

    /// Returns whether the text of the expression names this member of the input.
    pub fn names(&self, member: &str) -> bool {
        self.compiled.outline.names(member)
    }

    /// Returns whether the expression needs the content of `key` or `value`: it names that member,
    /// and does not also handle binary data by naming its `_b64` form.
    pub fn reads(&self, member: &str) -> bool {
        self.names(member) && !self.compiled.outline.names_base64_of(member)
    }

    /// Returns the results for a record. No results means that the record is filtered out.
    pub fn run(&self, record: &RecordView<'_>, embed: Embed) -> Result<Vec<JqResult>, JqError> {
        let input = JqInput::new(record, embed);
        let mut results = Vec::new();
        let mut bytes_len = 0;
        self.evaluate(self.root(&input), &mut |result| {
            let json = write::to_bytes(&result, Style::Result)?;
            bytes_len += json.capacity() + size_of::<JqResult>();
            results.push(JqResult(json));
            if bytes_len > BYTES_MAX { Err(too_large()) } else { Ok(()) }
        })?;
        Ok(results)
    }

    /// Returns whether a result is neither `false` nor `null`. A string, array or object that is
    /// not the record or a part of it is [`JqErrorKind::Reshaped`], because its author expects an
    /// edit.
    pub fn selects(&self, record: &RecordView<'_>, embed: Embed) -> Result<bool, JqError> {
        let input = JqInput::new(record, embed);
        let root = self.root(&input);
        let mut is_selected = false;
        let mut is_reshaped = false;
        self.evaluate(root.clone(), &mut |result| {
            is_selected |= result.is_true();
            let has_content = result.is_container() || result.as_str().is_some();
            is_reshaped |= has_content && !operators::is_part_of(&result, &root);
            Ok(())
        })?;
        if is_reshaped {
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
        let evaluator = Evaluator {
            keeps_tombstone: record.value.is_none(),
            edited_value: record.value,
            ..self.evaluator()
        };
        let mut records = Vec::new();
        let mut bytes_len = 0;
        let root = Value::Object(object.clone());
        let flow = self.evaluate_with(&evaluator, root, &mut |result| {
            let edited = EditedRecord::of(&result, &object, record)?;
            bytes_len += edited.size(record);
            records.push(edited);
            if bytes_len > BYTES_MAX { Err(too_large()) } else { Ok(()) }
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
        let evaluator = self.evaluator();
        let flow = self.evaluate_with(&evaluator, input, emit);
        flow.map_err(|error| JqError::of(&error, &evaluator, Quoting::All))
    }

    fn evaluate_with<'a>(
        &'a self,
        evaluator: &Evaluator<'a>,
        input: Value<'a>,
        emit: Emit<'_, 'a>,
    ) -> Flow<'a> {
        let mut count = 0;
        evaluator.run(&self.compiled.program.main, None, input, &mut |result| {
            count += 1;
            if count > ITEMS_MAX { Err(too_large()) } else { emit(result) }
        })
    }

    fn evaluator(&self) -> Evaluator<'_> {
        let functions = &self.compiled.program.functions;
        Evaluator {
            functions,
            stack: StackBase::here(),
            steps: Steps::default(),
            keeps_tombstone: false,
            edited_value: None,
        }
    }
}

impl JqError {
    fn of(exception: &Exception<'_>, evaluator: &Evaluator<'_>, quoting: Quoting<'_>) -> JqError {
        let kind = match exception {
            _ if evaluator.steps.is_interrupted() => JqErrorKind::Interrupted,
            Exception::Unreadable(member) => JqErrorKind::Unreadable(member),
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

fn invalid(code: &str, reason: &str) -> ToolError {
    let code = excerpt(code.as_bytes());
    ToolError::invalid(format!("invalid jq expression '{code}': {reason}"))
}
