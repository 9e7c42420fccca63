//! Evaluates the forms that build new values.

use std::mem::take;

use jaq_core::ops::Math;

use super::builtins::hmac;
use super::eval::{Env, Evaluator, is_single, variable};
use super::expr::{Assignment, Binder, Computation, Expr, Kind, PatternSource};
use super::headers;
use super::interrupt::Steps;
use super::masks;
use super::memory::{self, Charge};
use super::operators::{calculate, test};
use super::paths;
use super::pattern::{Pattern, Search};
use super::text::Text;
use super::value::exception::{Emit, Exception, Flow, Outcome};
use super::value::{Items, Members, Value};

impl<'a> Evaluator<'a> {
    pub fn compute(
        &self,
        computation: &'a Computation,
        env: Env<'_, 'a>,
        input: Value<'a>,
        emit: Emit<'_, 'a>,
    ) -> Flow<'a> {
        match computation {
            Computation::Literal(literal) => emit(literal.value()),
            Computation::Variable(distance) => emit(variable(env, *distance)),
            Computation::Environment(variables) => emit(object_of(variables)),
            Computation::Array(items) => self
                .collect(items, env, input)
                .and_then(|items| emit(Value::from(items).within_limits()?)),
            Computation::Object(members) => {
                self.object(members, Members::default(), env, &input, emit)
            }
            // As in jq, the right operand is evaluated first.
            Computation::Calculate(left, operator, right) => {
                self.with(right, env, input, &mut |input, right| {
                    self.run(left, env, input, &mut |left| {
                        emit(calculate(left, *operator, &right)?)
                    })
                })
            }
            Computation::Compare(left, operator, right) => {
                self.with(right, env, input, &mut |input, right| {
                    self.run(left, env, input, &mut |left| {
                        emit(Value::Bool(test(&left, *operator, &right)?))
                    })
                })
            }
            Computation::Builtin(builtin, arguments, _) => {
                self.with_all(arguments, env, input, &mut |input, values| {
                    emit(builtin(input, values)?.within_limits()?)
                })
            }
            Computation::Hmac(key) => self.with(key, env, input, &mut |input, key| {
                let pseudonym = hmac(&input, &key)?;
                masks::note_secrets(&input, &mut self.hashed.borrow_mut());
                emit(pseudonym.within_limits()?)
            }),
            Computation::Range(start, end) => self.with(start, env, input, &mut |input, start| {
                self.run(end, env, input, &mut |end| range(start.clone(), &end, &self.steps, emit))
            }),
            Computation::Path(expr) => {
                self.paths(expr, env, &input, &mut |path| emit(Value::from(path).within_limits()?))
            }
            Computation::Delete(target) => self
                .all_paths(target, env, &input)
                .and_then(|targets| emit(paths::delete(input, targets)?)),
            Computation::Assign(target, assignment, operand) => {
                self.assign(target, *assignment, operand, env, input, emit)
            }
            Computation::Update(target, change) => {
                self.update(target, change, env, input).and_then(emit)
            }
            Computation::Fold { binder, init, update, extract } => {
                let mut has_run = false;
                self.with(init, env, input, &mut |input, state| {
                    // jq runs the later ones on null instead of the input.
                    if std::mem::replace(&mut has_run, true) {
                        let template = "reduce and foreach take only one initial value";
                        return Err(Exception::fatal(template, &[]));
                    }
                    self.fold(binder, (update, extract.as_deref()), env, &input, state, emit)
                })
            }
            Computation::Search { search, pattern, replacement } => {
                self.search(*search, pattern, replacement.as_deref(), env, input, emit)
            }
        }
    }

    /// Calls `each` for each combination of outputs. The first argument varies fastest.
    fn with_all(
        &self,
        arguments: &'a [Expr],
        env: Env<'_, 'a>,
        input: Value<'a>,
        each: &mut dyn FnMut(Value<'a>, &[Value<'a>]) -> Flow<'a>,
    ) -> Flow<'a> {
        match arguments {
            [] => each(input, &[]),
            [only] => self.with(only, env, input, &mut |input, value| each(input, &[value])),
            [rest @ .., last] => self.with(last, env, input, &mut |input, last| {
                self.with_all(rest, env, input, &mut |input, values| {
                    each(input, &[values, std::slice::from_ref(&last)].concat())
                })
            }),
        }
    }

    fn collect(
        &self,
        expr: &'a Expr,
        env: Env<'_, 'a>,
        input: Value<'a>,
    ) -> Outcome<'a, Items<'a>> {
        let mut items = Items::default();
        self.run(expr, env, input, &mut |item| {
            items.push(item);
            memory::check()
        })?;
        Ok(items)
    }

    fn object(
        &self,
        mut rest: &'a [(Expr, Expr)],
        mut members: Members<'a>,
        env: Env<'_, 'a>,
        input: &Value<'a>,
        emit: Emit<'_, 'a>,
    ) -> Flow<'a> {
        while let Some((name, value)) = rest.split_off_first() {
            if is_single(name, env) && is_single(value, env) {
                let Some(name) = self.peek(name, env, input)? else { return Ok(()) };
                let Some(value) = self.peek(value, env, input)? else { return Ok(()) };
                members.insert(name.as_name()?, value)?;
            } else {
                return self.run(name, env, input.clone(), &mut |name| {
                    self.run(value, env, input.clone(), &mut |value| {
                        let mut members = members.clone();
                        members.insert(name.as_name()?, value)?;
                        self.object(rest, members, env, input, emit)
                    })
                });
            }
        }
        emit(Value::from(members).within_limits()?)
    }

    fn all_paths(
        &self,
        target: &'a Expr,
        env: Env<'_, 'a>,
        input: &Value<'a>,
    ) -> Outcome<'a, Vec<Vec<Value<'a>>>> {
        let mut paths = Vec::new();
        let mut charge = Charge::default();
        self.paths(target, env, input, &mut |path| {
            charge.add((path.capacity() + 2) * size_of::<Value<'_>>());
            paths.push(path);
            memory::check()
        })?;
        Ok(paths)
    }

    fn assign(
        &self,
        target: &'a Expr,
        assignment: Assignment,
        operand: &'a Expr,
        env: Env<'_, 'a>,
        input: Value<'a>,
        emit: Emit<'_, 'a>,
    ) -> Flow<'a> {
        self.with(operand, env, input, &mut |mut whole, operand| {
            // The path of `.name = …` is known without a search.
            if let (Kind::Members(names), Assignment::Replace, Value::Object(_)) =
                (&target.kind, assignment, &whole)
                && let [name] = &names[..]
            {
                return emit(paths::set(whole, &[name.as_str().into()], operand)?);
            }
            for path in self.all_paths(target, env, &whole)? {
                let new = match assignment {
                    Assignment::Replace => operand.clone(),
                    Assignment::Calculate(operator) => {
                        calculate(paths::get(&whole, &path)?, operator, &operand)?
                    }
                    Assignment::Default => {
                        let old = paths::get(&whole, &path)?;
                        if old.is_true() { old } else { operand.clone() }
                    }
                };
                whole = paths::set(whole, &path, new)?;
            }
            emit(whole)
        })
    }

    /// Replaces each target with the first output of `change`, and deletes it if there is none.
    fn update(
        &self,
        target: &'a Expr,
        change: &'a Expr,
        env: Env<'_, 'a>,
        mut whole: Value<'a>,
    ) -> Outcome<'a> {
        let mut deleted = Vec::new();
        for path in self.all_paths(target, env, &whole)? {
            let mut first = None;
            self.limit(1.0, change, env, paths::get(&whole, &path)?, &mut |output| {
                first = Some(output);
                Ok(())
            })?;
            match first {
                Some(Value::Null) if self.stays_absent(&whole, &path)? => {}
                Some(new) => whole = paths::set(whole, &path, new)?,
                None => deleted.push(path),
            }
        }
        paths::delete(whole, deleted)
    }

    /// Returns whether `--map` leaves out a null that an update gives for `path`. jq would create
    /// the field and its parents, which the source lacks and its schema may forbid.
    fn stays_absent(&self, whole: &Value<'a>, path: &[Value<'a>]) -> Outcome<'a, bool> {
        let (Some(_), Some((last, parent))) = (self.edited_value, path.split_last()) else {
            return Ok(false);
        };
        let parent = paths::get(whole, parent)?;
        Ok(match (last.as_str(), headers::of(&parent)) {
            (Some(name), Some(headers)) => headers::get(headers, name).is_none(),
            (Some(name), None) => parent.member(name).is_none(),
            (None, _) => parent.is_null(),
        })
    }

    /// The state is the last output of the update, or null if it has none.
    fn fold(
        &self,
        binder: &'a Binder,
        (update, extract): (&'a Expr, Option<&'a Expr>),
        env: Env<'_, 'a>,
        input: &Value<'a>,
        mut state: Value<'a>,
        emit: Emit<'_, 'a>,
    ) -> Flow<'a> {
        self.bind(binder, env, input, &mut |env| {
            self.run(update, env, take(&mut state), &mut |next| {
                state = next;
                extract.map_or(Ok(()), |extract| self.run(extract, env, state.clone(), emit))
            })
        })?;
        if extract.is_none() { emit(state) } else { Ok(()) }
    }

    fn search(
        &self,
        search: Search,
        pattern: &'a PatternSource,
        replacement: Option<&'a Expr>,
        env: Env<'_, 'a>,
        input: Value<'a>,
        emit: Emit<'_, 'a>,
    ) -> Flow<'a> {
        let mut replace = |captures| match replacement {
            Some(replacement) => self.collect(replacement, env, captures),
            None => Ok(Items::default()),
        };
        match pattern {
            PatternSource::Constant(pattern) => pattern.run(&input, &mut replace, emit),
            PatternSource::Computed(arguments) => {
                self.with_all(arguments, env, input, &mut |input, values| {
                    Pattern::cached(search, values)?.run(&input, &mut replace, emit)
                })
            }
        }
    }
}

fn range<'a>(mut next: Value<'a>, end: &Value<'a>, steps: &Steps, emit: Emit<'_, 'a>) -> Flow<'a> {
    loop {
        steps.take()?;
        let (Value::Number(number), Value::Number(end)) = (&next, end) else {
            return Err(Exception::error("Range bounds must be numeric", &[]));
        };
        if number.compare(end).is_ge() && !end.to_f64().is_nan() {
            return Ok(());
        }
        emit(next.clone())?;
        next = calculate(next, Math::Add, &Value::count(1))?;
    }
}

fn object_of(pairs: &[(String, String)]) -> Value<'_> {
    pairs.iter().map(|(name, value)| (Text::Borrowed(name), value.as_str().into())).collect()
}
