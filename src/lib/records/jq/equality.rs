//! Tests the commonest search, `select(.a.b == LITERAL)`, without jaq, which allocates for every
//! step of an expression.

use jaq_core::load::parse::BinaryOp;
use jaq_core::ops::Cmp;
use jaq_core::path::Part;
use jaq_json::Val;

use super::demand::{Term, literal_text};

/// A condition without which an expression has neither a result nor an error.
pub(super) struct Equality {
    /// The names that lead from the input to the compared value.
    path: Vec<String>,
    literal: Literal,
}

enum Literal {
    Text(String),
    Integer(isize),
}

impl Equality {
    /// Returns the condition that an expression starts with, if it has that form.
    pub fn of_expression(term: &Term<'_>) -> Option<Equality> {
        match term {
            Term::BinOp(first, BinaryOp::Pipe(None), _) => Equality::of_expression(first),
            Term::Call("select", arguments) => {
                let [condition] = arguments.as_slice() else { return None };
                Equality::of_condition(condition)
            }
            _ => None,
        }
    }

    fn of_condition(term: &Term<'_>) -> Option<Equality> {
        match term {
            // The second operand is not evaluated if the first is false.
            Term::BinOp(first, BinaryOp::And, _) => Equality::of_condition(first),
            Term::BinOp(path, BinaryOp::Cmp(Cmp::Eq), literal) => {
                Some(Equality { path: names_of(path)?, literal: Literal::of(literal)? })
            }
            _ => None,
        }
    }

    /// Returns whether the condition is certainly false. It is not if the path leads through
    /// anything but objects, because that may be an error.
    pub fn is_false_for(&self, input: &Val) -> bool {
        let mut value = input;
        for name in &self.path {
            let Val::Obj(members) = value else { return false };
            // The input has few members, and a lookup by hash would allocate its key.
            match members.iter().find(|(key, _)| is_text(key, name)) {
                Some((_, member)) => value = member,
                None => return true,
            }
        }
        match &self.literal {
            Literal::Text(text) => !is_text(value, text),
            Literal::Integer(number) => *value != Val::from(*number),
        }
    }
}

impl Literal {
    fn of(term: &Term<'_>) -> Option<Literal> {
        match term {
            Term::Num(digits) => digits.parse().ok().map(Literal::Integer),
            _ => literal_text(term).map(|text| Literal::Text(text.to_owned())),
        }
    }
}

/// Returns the names in a path such as `.a.b`.
fn names_of(term: &Term<'_>) -> Option<Vec<String>> {
    let Term::Path(base, path) = term else { return None };
    if !matches!(**base, Term::Id) {
        return None;
    }
    let name_of = |part: &Part<Term<'_>>| match part {
        Part::Index(index) => literal_text(index).map(str::to_owned),
        Part::Range(..) => None,
    };
    path.0.iter().map(|(part, _)| name_of(part)).collect()
}

fn is_text(value: &Val, text: &str) -> bool {
    matches!(value, Val::TStr(bytes) | Val::BStr(bytes) if **bytes == text)
}
