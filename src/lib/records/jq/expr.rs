//! A compiled expression.
//!
//! A variable, parameter or label is addressed by its distance from the innermost binding.

use jaq_core::ops::{Cmp, Math};

use super::number::Number;
use super::pattern::{Pattern, Search};
use super::text::Text;
use super::value::{Builtin, Value};

pub(super) struct Program {
    pub main: Expr,
    pub functions: Vec<Expr>,
    /// Whether it calls `debug` or `stderr`.
    pub prints: bool,
}

pub(super) struct Expr {
    pub kind: Kind,
    /// Whether there is certainly at most one output, and no error after it.
    pub is_single: bool,
}

/// The forms that can be paths, as in `del(…)`, and all others.
pub(super) enum Kind {
    Identity,
    Empty,
    /// `..`
    Descend,
    /// `.a.b`, which is common enough for a form of its own.
    Members(Vec<String>),
    Index {
        base: Box<Expr>,
        key: Box<Expr>,
        is_optional: bool,
    },
    Iterate {
        is_optional: bool,
    },
    GetPath(Box<Expr>),
    Pipe(Box<Expr>, Box<Expr>),
    Comma(Vec<Expr>),
    Alternative(Box<Expr>, Box<Expr>),
    If {
        condition: Box<Expr>,
        then: Box<Expr>,
        otherwise: Box<Expr>,
    },
    Try {
        body: Box<Expr>,
        handler: Box<Expr>,
    },
    Bind(Binder, Box<Expr>),
    Label(Box<Expr>),
    Break(usize),
    Limit {
        count: Box<Expr>,
        body: Box<Expr>,
    },
    /// `outer` is the number of bindings between the call and the definition.
    Call {
        function: usize,
        outer: usize,
        arguments: Vec<Expr>,
    },
    Parameter(usize),
    Compute(Computation),
}

pub(super) enum Computation {
    Literal(Literal),
    Variable(usize),
    Environment(Vec<(String, String)>),
    Array(Box<Expr>),
    Object(Vec<(Expr, Expr)>),
    Calculate(Box<Expr>, Math, Box<Expr>),
    Compare(Box<Expr>, Cmp, Box<Expr>),
    /// With its arguments and its name.
    Builtin(Builtin, Vec<Expr>, String),
    /// With its key.
    Hmac(Box<Expr>),
    Range(Box<Expr>, Box<Expr>),
    Path(Box<Expr>),
    Delete(Box<Expr>),
    Assign(Box<Expr>, Assignment, Box<Expr>),
    /// `|=`
    Update(Box<Expr>, Box<Expr>),
    /// `foreach`, or `reduce` without `extract`.
    Fold {
        binder: Binder,
        init: Box<Expr>,
        update: Box<Expr>,
        extract: Option<Box<Expr>>,
    },
    Search {
        search: Search,
        pattern: PatternSource,
        replacement: Option<Box<Expr>>,
    },
}

/// `source as PATTERN`. The output of `source` is bound first, and then that of each part.
pub(super) struct Binder {
    pub source: Box<Expr>,
    pub parts: Vec<Expr>,
}

#[derive(Clone, Copy)]
pub(super) enum Assignment {
    /// `=`
    Replace,
    /// `+=` and the like.
    Calculate(Math),
    /// `//=`
    Default,
}

pub(super) enum PatternSource {
    Constant(Box<Pattern>),
    /// The pattern, and the flags if they are an argument of their own.
    Computed(Vec<Expr>),
}

#[derive(Clone)]
pub(super) enum Literal {
    Null,
    Bool(bool),
    Integer(i64),
    Float(f64),
    Decimal(String),
    Text(String),
}

impl Expr {
    pub fn literal(&self) -> Option<&Literal> {
        if let Kind::Compute(Computation::Literal(literal)) = &self.kind {
            Some(literal)
        } else {
            None
        }
    }

    pub fn literal_text(&self) -> Option<&str> {
        if let Some(Literal::Text(text)) = self.literal() { Some(text) } else { None }
    }

    pub fn pipe(self, next: Expr) -> Expr {
        match (self.kind, next.kind) {
            (Kind::Identity, kind) => Expr { kind, ..next },
            (kind, Kind::Identity) => Expr { kind, ..self },
            (Kind::Members(first), Kind::Members(rest)) => {
                Kind::Members([first, rest].concat()).into()
            }
            (first, second) => {
                let first = Box::new(Expr { kind: first, ..self });
                Kind::Pipe(first, Box::new(Expr { kind: second, ..next })).into()
            }
        }
    }
}

impl Literal {
    pub fn of_number(number: &Number<'_>) -> Literal {
        match number {
            Number::Integer(integer) => Literal::Integer(*integer),
            Number::Float(float) => Literal::Float(*float),
            Number::Literal(text) => Literal::Decimal(text.to_string()),
        }
    }

    pub fn value(&self) -> Value<'_> {
        match self {
            Literal::Null => Value::Null,
            Literal::Bool(flag) => Value::Bool(*flag),
            Literal::Integer(integer) => Value::from(*integer),
            Literal::Float(float) => Value::Number(Number::Float(*float)),
            Literal::Decimal(text) => Value::Number(Number::Literal(Text::Borrowed(text))),
            Literal::Text(text) => text.as_str().into(),
        }
    }
}

impl Kind {
    fn is_single(&self) -> bool {
        match self {
            Kind::Identity | Kind::Empty | Kind::Members(_) | Kind::Break(_) => true,
            Kind::Descend | Kind::Iterate { .. } | Kind::Comma(_) => false,
            Kind::Call { .. } | Kind::Parameter(_) => false,
            Kind::GetPath(inner) | Kind::Label(inner) => inner.is_single,
            Kind::Index { base: a, key: b, .. }
            | Kind::Pipe(a, b)
            | Kind::Alternative(a, b)
            | Kind::Try { body: a, handler: b } => a.is_single && b.is_single,
            Kind::If { condition, then, otherwise } => {
                condition.is_single && then.is_single && otherwise.is_single
            }
            Kind::Bind(binder, body) => {
                binder.source.is_single && all_single(&binder.parts) && body.is_single
            }
            Kind::Limit { count, .. } => matches!(count.literal(), Some(Literal::Integer(1))),
            Kind::Compute(computation) => computation.is_single(),
        }
    }
}

impl Computation {
    fn is_single(&self) -> bool {
        match self {
            Computation::Literal(_)
            | Computation::Variable(_)
            | Computation::Environment(_)
            | Computation::Array(_)
            | Computation::Delete(_)
            | Computation::Update(..) => true,
            Computation::Range(..) => false,
            Computation::Object(members) => {
                members.iter().all(|(name, value)| name.is_single && value.is_single)
            }
            Computation::Calculate(a, _, b) | Computation::Compare(a, _, b) => {
                a.is_single && b.is_single
            }
            Computation::Builtin(_, arguments, _) => all_single(arguments),
            Computation::Path(inner)
            | Computation::Hmac(inner)
            | Computation::Assign(_, _, inner) => inner.is_single,
            Computation::Fold { init, extract, .. } => init.is_single && extract.is_none(),
            Computation::Search { search, pattern, .. } => {
                *search == Search::Test && matches!(pattern, PatternSource::Constant(_))
            }
        }
    }
}

impl From<Kind> for Expr {
    fn from(kind: Kind) -> Expr {
        Expr { is_single: kind.is_single(), kind }
    }
}

impl From<Computation> for Expr {
    fn from(computation: Computation) -> Expr {
        Kind::Compute(computation).into()
    }
}

impl From<Literal> for Expr {
    fn from(literal: Literal) -> Expr {
        Computation::Literal(literal).into()
    }
}

fn all_single(exprs: &[Expr]) -> bool {
    exprs.iter().all(|expr| expr.is_single)
}
