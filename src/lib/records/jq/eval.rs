//! Evaluates the forms that can be paths. An expression passes each output to a callback, so that
//! bindings live on the stack and a step allocates nothing.

use std::cell::RefCell;

use super::expr::{Binder, Computation, Expr, Kind, Program};
use super::headers;
use super::interrupt::Steps;
use super::operators::{equals, test};
use super::paths;
use super::stack::StackBase;
use super::text::Text;
use super::value::Value;
use super::value::exception::{Emit, Exception, Flow, Outcome};

pub(super) type Env<'s, 'a> = Option<&'s Scope<'s, 'a>>;

pub(super) struct Evaluator<'a> {
    pub program: &'a Program,
    pub stack: StackBase,
    pub steps: Steps,
    /// The value of the record under `--map`. That of a tombstone is empty.
    pub edited_value: Option<&'a [u8]>,
    /// The strings that have gone through `hmac`.
    pub hashed: RefCell<Vec<Text<'a>>>,
}

/// One binding, and those outside it.
pub(super) struct Scope<'s, 'a> {
    binding: Binding<'s, 'a>,
    outer: Env<'s, 'a>,
}

enum Binding<'s, 'a> {
    Variable(Value<'a>),
    Parameter(&'a Expr, Env<'s, 'a>),
    Label,
}

/// What flows through an expression: a plain value, or one with its path.
pub(super) trait Item<'a>: Clone {
    const HAS_PATH: bool;

    fn value(&self) -> &Value<'a>;

    /// Returns false for a computed value in a path expression. Its parts cannot be edited, and
    /// `?` does not hide that.
    fn has_place(&self) -> bool;

    /// Returns the part `child` of this item, at `key`.
    fn child(&self, key: &Value<'a>, child: Value<'a>) -> Self;

    /// Runs `compute` on the value, and turns its outputs into items.
    fn compute(
        self,
        emit: Emit<'_, 'a, Self>,
        compute: impl FnOnce(Value<'a>, Emit<'_, 'a>) -> Flow<'a>,
    ) -> Flow<'a>;
}

/// A value in a path expression.
#[derive(Clone)]
struct Located<'a> {
    value: Value<'a>,
    /// `None` if the value was computed.
    path: Option<Vec<Value<'a>>>,
}

impl<'a> Evaluator<'a> {
    /// Calls `emit` with each output. It loops in tail position, so that recursion there, as in
    /// `until` and `repeat`, takes no stack.
    pub fn run<T: Item<'a>>(
        &self,
        mut expr: &'a Expr,
        mut env: Env<'_, 'a>,
        mut input: T,
        emit: Emit<'_, 'a, T>,
    ) -> Flow<'a> {
        self.check_limits()?;
        loop {
            match &expr.kind {
                Kind::Identity => return emit(input),
                Kind::Empty => return Ok(()),
                Kind::Members(names) => return self.members(names, &input)?.map_or(Ok(()), emit),
                Kind::Pipe(first, next) if is_single(first, env) => {
                    let Some(output) = self.single(first, env, input)? else { return Ok(()) };
                    input = output;
                    expr = next;
                }
                Kind::If { condition, then, otherwise } if is_single(condition, env) => {
                    let Some(flag) = self.peek(condition, env, input.value())? else {
                        return Ok(());
                    };
                    expr = if flag.is_true() { then } else { otherwise };
                }
                Kind::Pipe(first, next) if let Some(test) = single_test(first, env) => {
                    let Some(flag) = self.peek(test, env, input.value())? else { return Ok(()) };
                    if !flag.is_true() {
                        return Ok(());
                    }
                    expr = next;
                }
                Kind::Comma(items) => {
                    let Some((last, others)) = items.split_last() else { return Ok(()) };
                    for item in others {
                        self.run(item, env, input.clone(), emit)?;
                    }
                    expr = last;
                }
                Kind::Parameter(distance) => (expr, env) = parameter(env, *distance),
                Kind::Call { function, outer, arguments } if arguments.is_empty() => {
                    self.steps.take()?;
                    expr = &self.program.functions[*function];
                    env = skip(env, *outer);
                }
                Kind::Compute(computation) => {
                    return input
                        .compute(emit, |input, emit| self.compute(computation, env, input, emit));
                }
                kind => return self.run_nested(kind, env, input, emit),
            }
        }
    }

    #[inline(never)]
    fn run_nested<T: Item<'a>>(
        &self,
        kind: &'a Kind,
        env: Env<'_, 'a>,
        input: T,
        emit: Emit<'_, 'a, T>,
    ) -> Flow<'a> {
        match kind {
            Kind::Descend => self.descend(input, emit),
            Kind::Index { base, key, is_optional } => {
                self.with(key, env, input, &mut |input, key| {
                    self.run(base, env, input, &mut |item| match self.index(&item, &key) {
                        // As in jq, a search such as `.. | .a?` finds nothing in an array.
                        _ if *is_optional
                            && key.as_str().is_some()
                            && headers::of(item.value()).is_some()
                            && !ends_in_name(base) =>
                        {
                            Ok(())
                        }
                        Err(error) if *is_optional && error.is_catchable() && item.has_place() => {
                            if T::HAS_PATH && self.hides_field(base, item.value(), &key) {
                                let template = "Cannot index %t with string \"%s\"; \
                                     ? only allows a field to be absent from an object";
                                return Err(Exception::fatal(template, &[item.value(), &key]));
                            }
                            Ok(())
                        }
                        child => child?.map_or(Ok(()), &mut *emit),
                    })
                })
            }
            Kind::Iterate { is_optional: true }
                if !input.value().is_container() && input.has_place() =>
            {
                Ok(())
            }
            Kind::Iterate { .. } => iterate(&input, emit),
            Kind::GetPath(path) => self.with(path, env, input, &mut |mut item, path| {
                for key in paths::keys_of(&path)? {
                    let Some(child) = self.index(&item, &key)? else { return Ok(()) };
                    item = child;
                }
                emit(item)
            }),
            Kind::Pipe(first, next) => {
                self.run(first, env, input, &mut |item| self.run(next, env, item, emit))
            }
            Kind::If { condition, then, otherwise } => {
                self.with(condition, env, input, &mut |input, flag| {
                    self.run(if flag.is_true() { then } else { otherwise }, env, input, emit)
                })
            }
            Kind::Alternative(first, second) => self.alternative(first, second, env, input, emit),
            Kind::Try { body, handler } => self.try_catch(body, handler, env, input, emit),
            Kind::Bind(binder, body) if binder.parts.is_empty() => {
                self.with(&binder.source, env, input, &mut |input, value| {
                    self.run(body, Some(&Scope::variable(value, env)), input, emit)
                })
            }
            Kind::Bind(binder, body) => self.bind(binder, env, input.value(), &mut |env| {
                self.run(body, env, input.clone(), emit)
            }),
            Kind::Label(body) => self.label(body, env, input, emit),
            Kind::Break(distance) => Err(Exception::Break(scope(env, *distance).identity())),
            Kind::Limit { count, body } => self.with(count, env, input, &mut |input, count| {
                let invalid = || Exception::fatal("the limit %v is not a number", &[&count]);
                self.limit(count.as_f64().ok_or_else(invalid)?, body, env, input, emit)
            }),
            Kind::Call { function, outer, arguments } => self.call(
                &self.program.functions[*function],
                arguments,
                env,
                skip(env, *outer),
                input,
                emit,
            ),
            Kind::Identity
            | Kind::Empty
            | Kind::Members(_)
            | Kind::Comma(_)
            | Kind::Parameter(_)
            | Kind::Compute(_) => unreachable!("run handles these"),
        }
    }

    #[inline(always)]
    pub fn check_limits(&self) -> Flow<'a> {
        if self.stack.is_exhausted() {
            return Err(Exception::fatal("the expression recurses too deeply", &[]));
        }
        self.steps.take()
    }

    /// Returns the output of an expression that has at most one.
    pub fn single<T: Item<'a>>(
        &self,
        expr: &'a Expr,
        env: Env<'_, 'a>,
        input: T,
    ) -> Outcome<'a, Option<T>> {
        let mut output = None;
        self.run(expr, env, input, &mut |item| {
            output = Some(item);
            Ok(())
        })?;
        Ok(output)
    }

    /// Like [`Evaluator::single`], but leaves the input to the caller. The commonest conditions
    /// need no callback.
    #[inline]
    pub fn peek(
        &self,
        expr: &'a Expr,
        env: Env<'_, 'a>,
        input: &Value<'a>,
    ) -> Outcome<'a, Option<Value<'a>>> {
        self.check_limits()?;
        match &expr.kind {
            Kind::Identity => Ok(Some(input.clone())),
            Kind::Empty => Ok(None),
            Kind::Members(names) => self.members(names, input),
            Kind::Parameter(distance) => {
                let (expr, env) = parameter(env, *distance);
                self.peek(expr, env, input)
            }
            Kind::If { condition, then, otherwise } => {
                let Some(flag) = self.peek(condition, env, input)? else { return Ok(None) };
                self.peek(if flag.is_true() { then } else { otherwise }, env, input)
            }
            Kind::Compute(Computation::Literal(literal)) => Ok(Some(literal.value())),
            Kind::Compute(Computation::Compare(left, operator, right)) => {
                let Some(right) = self.peek(right, env, input)? else { return Ok(None) };
                let Some(left) = self.peek(left, env, input)? else { return Ok(None) };
                Ok(Some(Value::Bool(test(&left, *operator, &right)?)))
            }
            Kind::Compute(Computation::Builtin(builtin, arguments, _)) if arguments.is_empty() => {
                builtin(input.clone(), &[])?.within_limits().map(Some)
            }
            Kind::Compute(Computation::Builtin(builtin, arguments, _)) if arguments.len() == 1 => {
                let Some(argument) = self.peek(&arguments[0], env, input)? else { return Ok(None) };
                builtin(input.clone(), &[argument])?.within_limits().map(Some)
            }
            Kind::Pipe(first, next) => {
                self.peek(first, env, input)?.map_or(Ok(None), |value| self.peek(next, env, &value))
            }
            _ => self.single(expr, env, input.clone()),
        }
    }

    /// Calls `each` with the input and each output of `operand`. If there is one output, the input
    /// is not shared, so `each` can change it without a copy.
    pub fn with<T: Item<'a>>(
        &self,
        operand: &'a Expr,
        env: Env<'_, 'a>,
        input: T,
        each: &mut dyn FnMut(T, Value<'a>) -> Flow<'a>,
    ) -> Flow<'a> {
        if is_single(operand, env) {
            let output = self.peek(operand, env, input.value())?;
            return output.map_or(Ok(()), |output| each(input, output));
        }
        self.run(operand, env, input.value().clone(), &mut |output| each(input.clone(), output))
    }

    /// Calls `each` with the keys that lead to each output.
    pub fn paths(
        &self,
        expr: &'a Expr,
        env: Env<'_, 'a>,
        input: &Value<'a>,
        each: Emit<'_, 'a, Vec<Value<'a>>>,
    ) -> Flow<'a> {
        let root = Located { value: input.clone(), path: Some(Vec::new()) };
        self.run(expr, env, root, &mut |item| match item.path {
            Some(path) => each(path),
            None => Err(Exception::error("Invalid path expression with result %j", &[&item.value])),
        })
    }

    /// Calls `each` with the bindings for each output of the source.
    pub fn bind(
        &self,
        binder: &'a Binder,
        env: Env<'_, 'a>,
        input: &Value<'a>,
        each: &mut dyn FnMut(Env<'_, 'a>) -> Flow<'a>,
    ) -> Flow<'a> {
        self.bind_all(&binder.source, &binder.parts, env, input, each)
    }

    fn bind_all(
        &self,
        first: &'a Expr,
        rest: &'a [Expr],
        env: Env<'_, 'a>,
        input: &Value<'a>,
        each: &mut dyn FnMut(Env<'_, 'a>) -> Flow<'a>,
    ) -> Flow<'a> {
        self.run(first, env, input.clone(), &mut |value| {
            let scope = Scope::variable(value, env);
            match rest.split_first() {
                Some((next, rest)) => self.bind_all(next, rest, Some(&scope), input, each),
                None => each(Some(&scope)),
            }
        })
    }

    #[inline(always)]
    fn members<T: Item<'a>>(&self, names: &'a [String], input: &T) -> Outcome<'a, Option<T>> {
        if T::HAS_PATH {
            return self.located_members(names, input);
        }
        // An item without a path ignores the key.
        Ok(Some(input.child(&Value::Null, paths::members(input.value(), names)?)))
    }

    #[inline(never)]
    fn located_members<T: Item<'a>>(
        &self,
        names: &'a [String],
        input: &T,
    ) -> Outcome<'a, Option<T>> {
        let mut item = None;
        for name in names {
            item = self.index(item.as_ref().unwrap_or(input), &name.as_str().into())?;
            if item.is_none() {
                break;
            }
        }
        Ok(item)
    }

    #[inline]
    fn index<T: Item<'a>>(&self, item: &T, key: &Value<'a>) -> Outcome<'a, Option<T>> {
        if !item.has_place() {
            let template = "Invalid path expression near attempt to access element %j of %j";
            return Err(Exception::error(template, &[key, item.value()]));
        }
        Ok(Some(item.child(key, paths::index(item.value(), key)?)))
    }

    /// Returns whether `--map` would pass on the field `key` unedited, inside text or an array.
    /// `parent` is an output of `base`. A search such as `.. | .a?` expects other types.
    fn hides_field(&self, base: &Expr, parent: &Value<'a>, key: &Value<'a>) -> bool {
        let Some(value) = self.edited_value else { return false };
        let is_named = ends_in_name(base);
        let can_hide = match parent.as_str() {
            Some(text) => is_named || std::ptr::eq(text.as_bytes(), value),
            None => is_named && parent.is_container(),
        };
        can_hide && key.as_str().is_some()
    }

    fn descend<T: Item<'a>>(&self, item: T, emit: Emit<'_, 'a, T>) -> Flow<'a> {
        if !item.value().is_container() {
            return emit(item);
        }
        self.check_limits()?;
        emit(item.clone())?;
        iterate(&item, &mut |child| self.descend(child, emit))
    }

    fn alternative<T: Item<'a>>(
        &self,
        first: &'a Expr,
        second: &'a Expr,
        env: Env<'_, 'a>,
        input: T,
        emit: Emit<'_, 'a, T>,
    ) -> Flow<'a> {
        let mut has_output = false;
        self.run(first, env, input.clone(), &mut |item| {
            if !item.value().is_true() {
                return Ok(());
            }
            has_output = true;
            emit(item)
        })?;
        if has_output { Ok(()) } else { self.run(second, env, input, emit) }
    }

    fn try_catch<T: Item<'a>>(
        &self,
        body: &'a Expr,
        handler: &'a Expr,
        env: Env<'_, 'a>,
        input: T,
        emit: Emit<'_, 'a, T>,
    ) -> Flow<'a> {
        // An error in what consumes the outputs passes through the body, but is not its error.
        let mut consumer_failed = false;
        let flow = self.run(body, env, input.clone(), &mut |item| {
            let flow = emit(item);
            consumer_failed = flow.is_err();
            flow
        });
        match flow {
            Err(error) if error.is_catchable() && !consumer_failed => {
                if matches!(handler.kind, Kind::Empty) {
                    return Ok(());
                }
                input.compute(emit, |_, emit| self.run(handler, env, error.caught()?, emit))
            }
            flow => flow,
        }
    }

    fn label<T: Item<'a>>(
        &self,
        body: &'a Expr,
        env: Env<'_, 'a>,
        input: T,
        emit: Emit<'_, 'a, T>,
    ) -> Flow<'a> {
        let scope = Scope { binding: Binding::Label, outer: env };
        match self.run(body, Some(&scope), input, emit) {
            Err(Exception::Break(label)) if label == scope.identity() => Ok(()),
            flow => flow,
        }
    }

    /// A negative count is no limit.
    pub fn limit<T: Item<'a>>(
        &self,
        count: f64,
        body: &'a Expr,
        env: Env<'_, 'a>,
        input: T,
        emit: Emit<'_, 'a, T>,
    ) -> Flow<'a> {
        if count == 0.0 {
            return Ok(());
        }
        let mut left = if count > 0.0 { count } else { f64::INFINITY };
        let flow = self.run(body, env, input, &mut |item| {
            emit(item)?;
            left -= 1.0;
            if left > 0.0 { Ok(()) } else { Err(Exception::Stop) }
        });
        if left > 0.0 { flow } else { Ok(()) }
    }

    fn call<T: Item<'a>>(
        &self,
        body: &'a Expr,
        arguments: &'a [Expr],
        caller: Env<'_, 'a>,
        callee: Env<'_, 'a>,
        input: T,
        emit: Emit<'_, 'a, T>,
    ) -> Flow<'a> {
        let Some((argument, rest)) = arguments.split_first() else {
            return self.run(body, callee, input, emit);
        };
        // A parameter that is passed on needs no closure of its own.
        let (argument, env) = match argument.kind {
            Kind::Parameter(distance) => parameter(caller, distance),
            _ => (argument, caller),
        };
        let scope = Scope { binding: Binding::Parameter(argument, env), outer: callee };
        self.call(body, rest, caller, Some(&scope), input, emit)
    }
}

impl<'s, 'a> Scope<'s, 'a> {
    fn variable(value: Value<'a>, outer: Env<'s, 'a>) -> Scope<'s, 'a> {
        Scope { binding: Binding::Variable(value), outer }
    }

    fn identity(&self) -> usize {
        std::ptr::from_ref(self).addr()
    }
}

impl<'a> Item<'a> for Value<'a> {
    const HAS_PATH: bool = false;

    fn value(&self) -> &Value<'a> {
        self
    }

    fn has_place(&self) -> bool {
        true
    }

    fn child(&self, _: &Value<'a>, child: Value<'a>) -> Value<'a> {
        child
    }

    #[inline(always)]
    fn compute(
        self,
        emit: Emit<'_, 'a>,
        compute: impl FnOnce(Value<'a>, Emit<'_, 'a>) -> Flow<'a>,
    ) -> Flow<'a> {
        compute(self, emit)
    }
}

impl<'a> Item<'a> for Located<'a> {
    const HAS_PATH: bool = true;

    fn value(&self) -> &Value<'a> {
        &self.value
    }

    fn has_place(&self) -> bool {
        self.path.is_some()
    }

    fn child(&self, key: &Value<'a>, child: Value<'a>) -> Self {
        let path = self.path.as_deref().map(|path| [path, std::slice::from_ref(key)].concat());
        Located { value: child, path }
    }

    /// As in jq, an output that is the input again keeps its path.
    fn compute(
        self,
        emit: Emit<'_, 'a, Self>,
        compute: impl FnOnce(Value<'a>, Emit<'_, 'a>) -> Flow<'a>,
    ) -> Flow<'a> {
        compute(self.value.clone(), &mut |value| {
            let is_input = match value {
                Value::Null | Value::Bool(_) => equals(&value, &self.value),
                _ => value.is(&self.value),
            };
            let path = if is_input { self.path.clone() } else { None };
            emit(Located { value, path })
        })
    }
}

pub(super) fn variable<'a>(env: Env<'_, 'a>, distance: usize) -> Value<'a> {
    match &scope(env, distance).binding {
        Binding::Variable(value) => value.clone(),
        Binding::Parameter(..) | Binding::Label => unreachable!("the compiler found a variable"),
    }
}

fn parameter<'s, 'a>(env: Env<'s, 'a>, distance: usize) -> (&'a Expr, Env<'s, 'a>) {
    match scope(env, distance).binding {
        Binding::Parameter(expr, env) => (expr, env),
        Binding::Variable(_) | Binding::Label => unreachable!("the compiler found a parameter"),
    }
}

fn scope<'s, 'a>(env: Env<'s, 'a>, distance: usize) -> &'s Scope<'s, 'a> {
    skip(env, distance).expect("the compiler counted the bindings")
}

fn skip<'s, 'a>(env: Env<'s, 'a>, count: usize) -> Env<'s, 'a> {
    (0..count).fold(env, |env, _| env?.outer)
}

#[inline]
pub(super) fn is_single<'a>(expr: &'a Expr, env: Env<'_, 'a>) -> bool {
    expr.is_single
        || matches!(expr.kind, Kind::Parameter(distance) if parameter(env, distance).0.is_single)
}

/// Returns whether the last step of a path is the name of a member.
fn ends_in_name(path: &Expr) -> bool {
    match &path.kind {
        Kind::Members(_) => true,
        Kind::Index { key, .. } => key.literal_text().is_some(),
        Kind::Pipe(_, last) => ends_in_name(last),
        _ => false,
    }
}

/// Returns `test` if the expression is `select(test)`, and `test` has at most one output.
fn single_test<'a>(expr: &'a Expr, env: Env<'_, 'a>) -> Option<&'a Expr> {
    let Kind::If { condition, then, otherwise } = &expr.kind else { return None };
    let is_select = matches!((&then.kind, &otherwise.kind), (Kind::Identity, Kind::Empty));
    (is_select && is_single(condition, env)).then_some(condition)
}

fn iterate<'a, T: Item<'a>>(item: &T, emit: Emit<'_, 'a, T>) -> Flow<'a> {
    if !item.has_place() {
        let template = "Invalid path expression near attempt to iterate through %j";
        return Err(Exception::error(template, &[item.value()]));
    }
    item.value().for_each_child(&mut |key, child| emit(item.child(&key, child)))
}
