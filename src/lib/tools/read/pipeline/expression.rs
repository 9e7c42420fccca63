//! A jq expression as a stage: what it needs decoded, and what its errors mean.

use super::error::{OnError, PipelineError, PipelineErrorKind, Problem, ProblemKind, at};
use super::needs::{Need, Needs};
use crate::records::jq::{JqError, JqErrorKind, JqFilter, JqInput};
use crate::records::jsonl::Embed;
use crate::records::record::RecordView;
use crate::tools::ToolError;

/// A compiled expression. Clones share it.
#[derive(Clone, Debug)]
pub struct Expression {
    pub(super) name: &'static str,
    pub(super) filter: JqFilter,
    /// For [`OnError::Raw`]: the same expression, to which binary data is null.
    lenient: Option<JqFilter>,
    needs: Needs,
    /// The needs if only the truth of the results counts.
    condition_needs: Needs,
}

impl Expression {
    /// Compiles `code`. Errors call the expression `name`.
    pub fn parse(
        name: &'static str,
        code: &str,
        on_error: OnError,
    ) -> Result<Expression, ToolError> {
        Ok(Expression::new(name, JqFilter::parse(code)?, on_error))
    }

    /// Replaces the expression with the result of `relax`. Returns whether there is one.
    pub(super) fn relax(&mut self, relax: fn(&JqFilter) -> Option<JqFilter>) -> bool {
        let Some(filter) = relax(&self.filter) else { return false };
        *self = Expression::new(self.name, filter, OnError::Skip);
        true
    }

    pub(super) fn new(name: &'static str, filter: JqFilter, on_error: OnError) -> Expression {
        Expression {
            name,
            lenient: (on_error == OnError::Raw).then(|| filter.lenient()),
            needs: needs_of(&filter, JqFilter::may_use),
            condition_needs: needs_of(&filter, JqFilter::may_select_by),
            filter,
        }
    }

    /// Returns what must be decoded for the results.
    pub fn needs(&self) -> Needs {
        self.needs
    }

    /// Returns whether the text of the expression names this member of the record.
    pub(super) fn names(&self, member: &str) -> bool {
        self.filter.names(member)
    }

    /// Returns what must be decoded for [`Expression::holds`].
    pub fn condition_needs(&self) -> Needs {
        self.condition_needs
    }

    /// Like [`Expression::needs`], if a key that the results only pass on is needed as `key`. That
    /// does not apply if the key can decide whether there is a result.
    pub fn needs_showing(&self, key: Need) -> Needs {
        if self.needs.key == Need::Unused || self.filter.may_select_by("key") {
            return self.needs;
        }
        self.needs.max(Needs::of_key(key))
    }

    /// Returns whether a result is neither `false` nor `null`. An edited record as a result is an
    /// error: it is `=` in place of `==`, or an attempt to mask a record that is only selected.
    pub fn holds(
        &self,
        record: &RecordView<'_>,
        embed: Embed,
        problems: &mut Vec<Problem>,
    ) -> Result<bool, PipelineError> {
        self.evaluate(record, problems, |filter| filter.selects(&JqInput::new(record, embed)))
    }

    /// Calls `run` with the compiled expression, and names the record in its error. With
    /// [`OnError::Raw`], it calls `run` again if the expression reads binary data.
    pub fn evaluate<T>(
        &self,
        record: &RecordView<'_>,
        problems: &mut Vec<Problem>,
        mut run: impl FnMut(&JqFilter) -> Result<T, JqError>,
    ) -> Result<T, PipelineError> {
        let error = match run(&self.filter) {
            Ok(output) => return Ok(output),
            Err(error) => self.describe(record, &error),
        };
        let (PipelineErrorKind::Unreadable(_), Some(lenient)) = (&error.kind, &self.lenient) else {
            return Err(error);
        };
        problems.push(Problem { kind: ProblemKind::NotDecoded, message: error.message });
        run(lenient).map_err(|error| self.describe(record, &error))
    }

    fn describe(&self, record: &RecordView<'_>, error: &JqError) -> PipelineError {
        let name = self.name;
        let at = at(record);
        match error.kind {
            JqErrorKind::Unreadable(member) => PipelineError {
                kind: PipelineErrorKind::Unreadable(member),
                message: format!("{name} failed{at}: the {member} is not UTF-8"),
            },
            JqErrorKind::Interrupted => PipelineError {
                kind: PipelineErrorKind::Interrupted,
                message: format!("interrupted while {name} was still running{at}"),
            },
            JqErrorKind::Reshaped => PipelineError {
                kind: PipelineErrorKind::Edits,
                message: format!(
                    "{name} edits the record{at}, but here it only selects: the record would stay \
                     unchanged"
                ),
            },
            JqErrorKind::Unmasked { is_in_key } => PipelineError {
                kind: PipelineErrorKind::Unmasked { is_in_key },
                message: format!("{name} would not mask the record{at}: {error}"),
            },
            JqErrorKind::Failed | JqErrorKind::Fatal => PipelineError {
                kind: PipelineErrorKind::Expression {
                    name,
                    is_catchable: error.kind == JqErrorKind::Failed,
                },
                message: format!("{name} failed{at}: {error}"),
            },
        }
    }
}

/// A key is decoded only if the expression names it, because a big-endian number can look like a
/// schema id and would come out as another topic's record. An expression that names only the base64
/// form of the value wants its stored bytes.
fn needs_of(filter: &JqFilter, may_depend_on: fn(&JqFilter, &str) -> bool) -> Needs {
    let need = |member, is_decoded_unnamed| {
        if filter.reads(member) {
            Need::Parsed
        } else if !may_depend_on(filter, member) {
            Need::Unused
        } else if is_decoded_unnamed || filter.names(member) {
            Need::Passed
        } else {
            Need::Optional
        }
    };
    Needs { key: need("key", false), value: need("value", !filter.names("value_b64")) }
}
