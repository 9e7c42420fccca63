//! Resolves the names in a term, and reduces its syntax to the forms of [`Expr`].

use std::collections::HashMap;
use std::sync::LazyLock;

use jaq_core::load::lex::StrPart;
use jaq_core::load::parse::{BinaryOp, Def, Pattern as Destructuring};
use jaq_core::ops::Math;
use jaq_core::path::{Opt, Part};

use super::builtins;
use super::expr::{Assignment, Binder, Computation, Expr, Kind, Literal, PatternSource, Program};
use super::messages::Quoting;
use super::number::Number;
use super::pattern::{Pattern, Search};
use super::stack::StackBase;
use super::syntax::{Term, TermId, items};
use super::value::Value;

static PRELUDE: LazyLock<Vec<Def>> = LazyLock::new(|| {
    jaq_core::load::parse(include_str!("prelude.jq"), |parser| parser.defs())
        .expect("the definitions are valid")
});

type Compiled<T = Expr> = Result<T, String>;

pub(super) type Substitutes = HashMap<TermId, Substitute>;

/// What the compiler makes of a term instead.
#[derive(Clone, Copy)]
pub(super) enum Substitute {
    /// An edit changes nothing, and a path leads nowhere.
    Omitted,
    /// Its first output, or null if it fails or has none.
    OrNull,
}

pub(super) fn compile<'s>(term: &Term<'s>, substitutes: &'s Substitutes) -> Compiled<Program> {
    let mut compiler = Compiler {
        substitutes,
        scope: Vec::new(),
        functions: Vec::new(),
        prelude: Vec::new(),
        stack: StackBase::here(),
        prints: false,
    };
    let main = compiler.term(term)?;
    Ok(Program { main, functions: compiler.functions, prints: compiler.prints })
}

struct Compiler<'s> {
    substitutes: &'s Substitutes,
    scope: Vec<Name<'s>>,
    functions: Vec<Expr>,
    /// The functions of the prelude that are in use.
    prelude: Vec<Function<'s>>,
    stack: StackBase,
    prints: bool,
}

/// Each name except that of a function has a binding at run time.
enum Name<'s> {
    /// With its value if that is constant.
    Variable(&'s str, Option<Literal>),
    Parameter(&'s str),
    Label(&'s str),
    Function(Function<'s>),
}

#[derive(Clone, Copy)]
struct Function<'s> {
    name: &'s str,
    arity: usize,
    index: usize,
}

impl<'s> Compiler<'s> {
    fn term(&mut self, term: &Term<'s>) -> Compiled {
        if self.stack.is_exhausted() {
            return Err("it is too long or nested too deeply".to_owned());
        }
        let scope_len = self.scope.len();
        let compiled = match term {
            Term::Id => Ok(Kind::Identity.into()),
            Term::Recurse => Ok(Kind::Descend.into()),
            Term::Num(digits) => number(digits),
            Term::Str(format, parts) => self.string(format.unwrap_or("@text"), parts),
            Term::Arr(items) => self.array(items.as_deref()),
            Term::Obj(members) => self.object(members),
            Term::Neg(inner) => self.term(inner).and_then(negation),
            Term::BinOp(_, BinaryOp::Comma, _) => self.comma(term),
            Term::BinOp(source, BinaryOp::Pipe(Some(pattern)), body) => {
                self.bind(source, pattern, body)
            }
            Term::BinOp(left, operator, right) => self.operation(left, operator, right),
            Term::Label(name, body) => {
                self.scope.push(Name::Label(name));
                self.boxed(body).map(|body| Kind::Label(body).into())
            }
            Term::Break(name) => self.jump(name),
            Term::Fold(keyword, source, pattern, arguments) => {
                self.fold(keyword, source, pattern, arguments)
            }
            Term::TryCatch(body, handler) => self.try_catch(body, handler.as_deref()),
            Term::IfThenElse(branches, otherwise) => self.branches(branches, otherwise.as_deref()),
            Term::Def(definitions, body) => self.definitions(definitions, body),
            Term::Call(name, arguments) => self.call(name, arguments),
            Term::Var(name) => self.variable(name),
            Term::Path(base, path) => self.path(base, &path.0),
        };
        self.scope.truncate(scope_len);
        match self.substitutes.get(&TermId::of(term)) {
            Some(substitute) => compiled.map(|expr| substitute.apply(term, expr)),
            None => compiled,
        }
    }

    fn boxed(&mut self, term: &Term<'s>) -> Compiled<Box<Expr>> {
        self.term(term).map(Box::new)
    }

    fn term_or(&mut self, term: Option<&Term<'s>>, default: impl Into<Expr>) -> Compiled {
        term.map_or(Ok(default.into()), |term| self.term(term))
    }

    /// Returns the innermost matching name, and the number of bindings inside it.
    fn find(&self, matches: impl Fn(&Name<'s>) -> bool) -> Option<(&Name<'s>, usize)> {
        let position = self.scope.iter().rposition(matches)?;
        Some((&self.scope[position], self.bindings_from(position + 1)))
    }

    fn bindings_from(&self, position: usize) -> usize {
        self.scope[position..].iter().filter(|name| !matches!(name, Name::Function(_))).count()
    }

    fn variable(&self, wanted: &str) -> Compiled {
        match self.find(|name| matches!(name, Name::Variable(name, _) if *name == wanted)) {
            Some((Name::Variable(_, Some(literal)), _)) => Ok(literal.clone().into()),
            Some((_, distance)) => Ok(Computation::Variable(distance).into()),
            None if wanted == "$ENV" => Ok(environment()),
            None if wanted.bytes().any(|byte| byte.is_ascii_lowercase()) => {
                Err(format!("undefined variable '{wanted}'"))
            }
            None => Err(format!(
                "undefined variable '{wanted}'; for the environment, write env.{}",
                &wanted[1..]
            )),
        }
    }

    fn jump(&self, wanted: &str) -> Compiled {
        let found = self.find(|name| matches!(name, Name::Label(name) if *name == wanted));
        let (_, distance) = found.ok_or_else(|| format!("undefined label '{wanted}'"))?;
        Ok(Kind::Break(distance).into())
    }

    fn string(&mut self, format: &'s str, parts: &[StrPart<&'s str, Term<'s>>]) -> Compiled {
        let mut sum = text("");
        for part in parts {
            let part = match part {
                StrPart::Str(part) => text(part),
                StrPart::Char(part) => text(part.encode_utf8(&mut [0; 4])),
                StrPart::Term(term) => self.term(term)?.pipe(builtin(format, Vec::new())?),
            };
            sum = calculation(sum, Math::Add, part);
        }
        Ok(sum)
    }

    fn array(&mut self, items: Option<&Term<'s>>) -> Compiled {
        Ok(Computation::Array(self.term_or(items, Kind::Empty)?.into()).into())
    }

    fn object(&mut self, members: &[(Term<'s>, Option<Term<'s>>)]) -> Compiled {
        let mut compiled = Vec::new();
        for (name, value) in members {
            compiled.push(match (name, value) {
                (_, Some(value)) => (self.term(name)?, self.term(value)?),
                (Term::Var(variable), None) => (text(&variable[1..]), self.term(name)?),
                (_, None) => {
                    let key = self.term(name)?;
                    if !key.is_single {
                        return Err("a name with several outputs needs a value".to_owned());
                    }
                    (self.term(name)?, index(Kind::Identity.into(), key, false))
                }
            });
        }
        Ok(Computation::Object(compiled).into())
    }

    /// A long list must not make the compiler recurse.
    fn comma(&mut self, term: &Term<'s>) -> Compiled {
        let compiled = items(term).into_iter().map(|item| self.term(item));
        Ok(Kind::Comma(compiled.collect::<Compiled<_>>()?).into())
    }

    fn operation(
        &mut self,
        left: &Term<'s>,
        operator: &BinaryOp<&str>,
        right: &Term<'s>,
    ) -> Compiled {
        let left = self.term(left)?;
        let right = self.term(right)?;
        Ok(combine(left, operator, right))
    }

    fn bind(
        &mut self,
        source: &Term<'s>,
        pattern: &Destructuring<&'s str>,
        body: &Term<'s>,
    ) -> Compiled {
        // jq 1.7 binds only the last operand, and later releases bind the whole operation.
        if let Term::Neg(_) | Term::BinOp(..) = source
            && !matches!(source, Term::BinOp(_, BinaryOp::Pipe(_), _))
        {
            return Err("put the operation before 'as' in parentheses".to_owned());
        }
        let binder = self.binder(source, pattern)?;
        Ok(Kind::Bind(binder, self.boxed(body)?).into())
    }

    /// Adds the variables of the pattern to the scope.
    fn binder(&mut self, source: &Term<'s>, pattern: &Destructuring<&'s str>) -> Compiled<Binder> {
        let source = self.boxed(source)?;
        let mut parts = Vec::new();
        self.destructure(pattern, source.literal().cloned(), &mut parts)?;
        Ok(Binder { source, parts })
    }

    fn destructure(
        &mut self,
        pattern: &Destructuring<&'s str>,
        literal: Option<Literal>,
        parts: &mut Vec<Expr>,
    ) -> Compiled<()> {
        let position = self.scope.len();
        let name = if let Destructuring::Var(name) = pattern { name } else { "" };
        self.scope.push(Name::Variable(name, literal));
        let mut add_part = |compiler: &mut Self, key: Expr, pattern| {
            let whole = Expr::from(Computation::Variable(compiler.bindings_from(position + 1)));
            parts.push(whole.pipe(index(Kind::Identity.into(), key, false)));
            compiler.destructure(pattern, None, parts)
        };
        match pattern {
            Destructuring::Var(_) => {}
            Destructuring::Arr(items) => {
                for (index, item) in (0..).zip(items) {
                    add_part(self, Literal::Integer(index).into(), item)?;
                }
            }
            Destructuring::Obj(members) => {
                for (key, member) in members {
                    let key = self.term(key)?;
                    add_part(self, key, member)?;
                }
            }
        }
        Ok(())
    }

    fn fold(
        &mut self,
        keyword: &str,
        source: &Term<'s>,
        pattern: &Destructuring<&'s str>,
        arguments: &[Term<'s>],
    ) -> Compiled {
        let (init, update, extract) = match (keyword, arguments) {
            ("reduce", [init, update]) => (init, update, None),
            ("foreach", [init, update]) => (init, update, Some(&Term::Id)),
            ("foreach", [init, update, extract]) => (init, update, Some(extract)),
            _ => return Err(format!("expected (INIT; UPDATE) after {keyword}")),
        };
        let init = self.boxed(init)?;
        let binder = self.binder(source, pattern)?;
        let update = self.boxed(update)?;
        let extract = extract.map(|extract| self.boxed(extract)).transpose()?;
        Ok(Computation::Fold { binder, init, update, extract }.into())
    }

    fn try_catch(&mut self, body: &Term<'s>, handler: Option<&Term<'s>>) -> Compiled {
        let body = self.boxed(body)?;
        let handler = self.term_or(handler, Kind::Empty)?.into();
        Ok(Kind::Try { body, handler }.into())
    }

    fn branches(
        &mut self,
        branches: &[(Term<'s>, Term<'s>)],
        otherwise: Option<&Term<'s>>,
    ) -> Compiled {
        let mut rest = self.term_or(otherwise, Kind::Identity)?;
        for (condition, then) in branches.iter().rev() {
            rest = choice(self.term(condition)?, self.term(then)?, rest);
        }
        Ok(rest)
    }

    fn path(&mut self, base: &Term<'s>, parts: &[(Part<Term<'s>>, Opt)]) -> Compiled {
        let mut path = self.term(base)?;
        for (part, optional) in parts {
            let is_optional = matches!(optional, Opt::Optional);
            path = match part {
                Part::Index(key) => index(path, self.term(key)?, is_optional),
                Part::Range(None, None) => path.pipe(Kind::Iterate { is_optional }.into()),
                Part::Range(start, end) => {
                    let start = (text("start"), self.term_or(start.as_ref(), Literal::Null)?);
                    let end = (text("end"), self.term_or(end.as_ref(), Literal::Null)?);
                    index(path, Computation::Object(vec![start, end]).into(), is_optional)
                }
            };
        }
        Ok(path)
    }

    fn definitions(&mut self, definitions: &[Def<&'s str>], body: &Term<'s>) -> Compiled {
        for definition in definitions {
            let function = self.declare(definition);
            self.scope.push(Name::Function(function));
            self.define(function, definition)?;
        }
        self.term(body)
    }

    fn declare(&mut self, definition: &Def<&'s str>) -> Function<'s> {
        let index = self.functions.len();
        self.functions.push(Expr { kind: Kind::Empty, is_single: false });
        Function { name: definition.name, arity: definition.args.len(), index }
    }

    /// `def f($a): BODY` is short for `def f(a): a as $a | BODY`.
    fn define(&mut self, function: Function<'s>, definition: &Def<&'s str>) -> Compiled<()> {
        let scope_len = self.scope.len();
        for parameter in &definition.args {
            self.scope.push(Name::Parameter(parameter.trim_start_matches('$')));
        }
        let mut sources = Vec::new();
        for (position, parameter) in definition.args.iter().enumerate() {
            if parameter.starts_with('$') {
                sources.push(Kind::Parameter(self.bindings_from(scope_len + position + 1)));
                self.scope.push(Name::Variable(parameter, None));
            }
        }
        let mut body = self.term(&definition.body)?;
        for source in sources.into_iter().rev() {
            let binder = Binder { source: Box::new(source.into()), parts: Vec::new() };
            body = Kind::Bind(binder, body.into()).into();
        }
        self.functions[function.index] = body;
        self.scope.truncate(scope_len);
        Ok(())
    }

    fn call(&mut self, wanted: &str, terms: &[Term<'s>]) -> Compiled {
        let mut arguments = Vec::new();
        for term in terms {
            arguments.push(self.term(term)?);
        }
        let found = self.find(|name| match name {
            Name::Parameter(name) => *name == wanted && terms.is_empty(),
            Name::Function(function) => function.name == wanted && function.arity == terms.len(),
            Name::Variable(..) | Name::Label(_) => false,
        });
        let (function, outer) = match found {
            Some((Name::Function(function), outer)) => (function.index, outer),
            Some((_, distance)) => return Ok(Kind::Parameter(distance).into()),
            None => match self.prelude_function(wanted, terms.len())? {
                Some(function) => (function.index, self.bindings_from(0)),
                None => {
                    self.prints |= matches!(wanted, "debug" | "stderr");
                    return primitive(wanted, arguments);
                }
            },
        };
        let is_single = self.functions[function].is_single;
        Ok(Expr { kind: Kind::Call { function, outer, arguments }, is_single })
    }

    /// Compiles a function of the prelude when it is first used.
    fn prelude_function(&mut self, name: &str, arity: usize) -> Compiled<Option<Function<'s>>> {
        let known = self.prelude.iter().find(|known| known.name == name && known.arity == arity);
        if let Some(function) = known {
            return Ok(Some(*function));
        }
        let definition =
            PRELUDE.iter().find(|known| known.name == name && known.args.len() == arity);
        let Some(definition) = definition else { return Ok(None) };
        let function = self.declare(definition);
        self.prelude.push(function);
        let scope = std::mem::take(&mut self.scope);
        self.define(function, definition)?;
        self.scope = scope;
        Ok(Some(function))
    }
}

impl Substitute {
    fn apply(self, term: &Term<'_>, expr: Expr) -> Expr {
        let is_edit = matches!(
            term,
            Term::Call("del", _)
                | Term::BinOp(
                    _,
                    BinaryOp::Assign
                        | BinaryOp::Update
                        | BinaryOp::UpdateMath(_)
                        | BinaryOp::UpdateAlt,
                    _
                )
        );
        match self {
            Substitute::Omitted if is_edit => Kind::Identity.into(),
            Substitute::Omitted => Kind::Empty.into(),
            Substitute::OrNull => {
                let tried = Kind::Try { body: expr.into(), handler: Box::new(Kind::Empty.into()) };
                first(Kind::Comma(vec![tried.into(), Literal::Null.into()]).into())
            }
        }
    }
}

fn first(body: Expr) -> Expr {
    Kind::Limit { count: Box::new(Literal::Integer(1).into()), body: body.into() }.into()
}

/// Compiles a call of a function that is not written in jq.
fn primitive(name: &str, mut arguments: Vec<Expr>) -> Compiled {
    if let Some(search) = Search::named(name, arguments.len()) {
        return pattern_search(search, arguments);
    }
    if let ("hmac", [key]) = (name, arguments.as_slice())
        && key.literal().is_some()
        && key.literal_text().is_none_or(str::is_empty)
    {
        return Err(builtins::HMAC_WITHOUT_KEY.to_owned());
    }
    let arity = arguments.len();
    let mut next = || Box::new(arguments.remove(0));
    Ok(match (name, arity) {
        ("empty", 0) => Kind::Empty.into(),
        ("null", 0) => Literal::Null.into(),
        ("true", 0) => Literal::Bool(true).into(),
        ("false", 0) => Literal::Bool(false).into(),
        ("recurse", 0) => Kind::Descend.into(),
        ("env", 0) => environment(),
        ("select", 1) => choice(*next(), Kind::Identity.into(), Kind::Empty.into()),
        ("map", 1) => {
            let items = Expr::from(Kind::Iterate { is_optional: false });
            Computation::Array(items.pipe(*next()).into()).into()
        }
        ("first", 1) => first(*next()),
        ("hmac", 1) => Computation::Hmac(next()).into(),
        ("limit", 2) => Kind::Limit { count: next(), body: next() }.into(),
        ("getpath", 1) => Kind::GetPath(next()).into(),
        ("path", 1) => Computation::Path(next()).into(),
        ("del", 1) => Computation::Delete(next()).into(),
        ("range", 2) => Computation::Range(next(), next()).into(),
        _ => return builtin(name, arguments),
    })
}

fn builtin(name: &str, arguments: Vec<Expr>) -> Compiled {
    match (builtins::named(name, arguments.len()), arguments.len()) {
        (Some(builtin), _) => Ok(Computation::Builtin(builtin, arguments, name.to_owned()).into()),
        (None, 0) => Err(format!("undefined filter '{name}'")),
        (None, arity) => Err(format!("undefined filter '{name}/{arity}'")),
    }
}

fn pattern_search(search: Search, mut arguments: Vec<Expr>) -> Compiled {
    let replacement = search.replaces().then(|| Box::new(arguments.remove(1)));
    let literals: Option<Vec<_>> =
        arguments.iter().map(|argument| Some(argument.literal()?.value())).collect();
    let constant = literals.map(|literals| {
        Pattern::of_arguments(search, &literals).map_err(|error| error.describe(Quoting::All))
    });
    let pattern = match constant {
        Some(pattern) => PatternSource::Constant(Box::new(pattern?)),
        None => PatternSource::Computed(arguments),
    };
    Ok(Computation::Search { search, pattern, replacement }.into())
}

fn combine(left: Expr, operator: &BinaryOp<&str>, right: Expr) -> Expr {
    let flag = |flag| Expr::from(Literal::Bool(flag));
    let truth = |expr| choice(expr, flag(true), flag(false));
    let assignment = match operator {
        BinaryOp::Pipe(_) => return left.pipe(right),
        BinaryOp::Comma => return Kind::Comma(vec![left, right]).into(),
        BinaryOp::Alt => return Kind::Alternative(left.into(), right.into()).into(),
        BinaryOp::Or => return choice(left, flag(true), truth(right)),
        BinaryOp::And => return choice(left, truth(right), flag(false)),
        BinaryOp::Math(operator) => return calculation(left, *operator, right),
        BinaryOp::Cmp(operator) => {
            return Computation::Compare(left.into(), *operator, right.into()).into();
        }
        BinaryOp::Update => return Computation::Update(left.into(), right.into()).into(),
        BinaryOp::Assign => Assignment::Replace,
        BinaryOp::UpdateMath(operator) => Assignment::Calculate(*operator),
        BinaryOp::UpdateAlt => Assignment::Default,
    };
    Computation::Assign(left.into(), assignment, right.into()).into()
}

fn calculation(left: Expr, operator: Math, right: Expr) -> Expr {
    match (left.literal_text(), operator, right.literal_text()) {
        (Some(left), Math::Add, Some(right)) => text(&[left, right].concat()),
        _ => Computation::Calculate(left.into(), operator, right.into()).into(),
    }
}

fn negation(inner: Expr) -> Compiled {
    if let Some(Value::Number(number)) = inner.literal().map(Literal::value) {
        return Ok(Literal::of_number(&number.negated()).into());
    }
    Ok(inner.pipe(builtin("-", Vec::new())?))
}

fn index(base: Expr, key: Expr, is_optional: bool) -> Expr {
    match (&base.kind, key.literal_text()) {
        (Kind::Compute(Computation::Environment(variables)), Some(wanted)) => {
            let found = variables.iter().find(|(name, _)| name == wanted);
            found.map_or(Literal::Null.into(), |(_, value)| text(value))
        }
        (_, Some(name)) if !is_optional => base.pipe(Kind::Members(vec![name.to_owned()]).into()),
        _ => Kind::Index { base: base.into(), key: key.into(), is_optional }.into(),
    }
}

fn choice(condition: Expr, then: Expr, otherwise: Expr) -> Expr {
    Kind::If { condition: condition.into(), then: then.into(), otherwise: otherwise.into() }.into()
}

fn number(digits: &str) -> Compiled {
    let number = Number::parse(digits).ok_or_else(|| format!("invalid number '{digits}'"))?;
    Ok(Literal::of_number(&number).into())
}

fn text(text: &str) -> Expr {
    Literal::Text(text.to_owned()).into()
}

fn environment() -> Expr {
    let lossy = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
    let variables = std::env::vars_os().map(|(name, value)| (lossy(name), lossy(value)));
    Computation::Environment(variables.collect()).into()
}
