//! Works out which parts of its input a jq expression can observe, and so must be decoded.
//!
//! The analysis runs backwards, from what is needed of a term's outputs to what is needed of its
//! input. Only indexing by a literal name and tests for truth need less than a whole value. Any
//! term that is not known here needs its whole input.

use jaq_core::load::lex::StrPart;
use jaq_core::load::parse::{BinaryOp, Pattern};
use jaq_core::path::{Part, Path};

use super::syntax::{Term, literal_text};

/// The part of a JSON value that is needed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Demand {
    Whole,
    /// Of an object, only these members. Any other value is needed whole.
    Members(Vec<(String, Demand)>),
}

impl Demand {
    /// Enough to tell the type of a value, and whether it is true.
    pub const TYPE_ONLY: Demand = Demand::Members(Vec::new());

    /// Returns what an expression needs of its input, if `output` is needed of its results.
    pub fn of_expression(term: &Term<'_>, output: &Demand) -> Demand {
        of_term(term, output)
    }

    /// Returns whether a member of the record is needed, as text or in its `_b64` form.
    pub fn includes(&self, member: &str) -> bool {
        match self {
            Demand::Whole => true,
            Demand::Members(members) => {
                members.iter().any(|(name, _)| name.strip_suffix("_b64").unwrap_or(name) == member)
            }
        }
    }

    fn member(name: &str, demand: Demand) -> Demand {
        Demand::Members(vec![(name.to_owned(), demand)])
    }

    /// Widens this demand to cover `other` too.
    fn add(&mut self, other: Demand) {
        let Demand::Members(members) = self else { return };
        let Demand::Members(added) = other else {
            *self = Demand::Whole;
            return;
        };
        for (name, demand) in added {
            match members.iter_mut().find(|(known, _)| *known == name) {
                Some((_, known)) => known.add(demand),
                None => members.push((name, demand)),
            }
        }
    }
}

fn of_term(term: &Term<'_>, output: &Demand) -> Demand {
    match term {
        Term::Id => output.clone(),
        // A variable is always bound to a whole value.
        Term::Num(_) | Term::Var(_) | Term::Arr(None) => Demand::TYPE_ONLY,
        Term::Arr(Some(inner)) | Term::Neg(inner) => of_operand(inner),
        Term::Str(_, parts) => union(parts.iter().map(of_string_part)),
        Term::Obj(entries) => union(entries.iter().map(of_object_entry)),
        Term::Path(base, path) => of_path(base, path, output),
        Term::BinOp(left, operator, right) => of_operation(left, operator, right, output),
        Term::Call(name, arguments) => of_call(name, arguments, output),
        // The input of the handler is the error.
        Term::TryCatch(body, _) => of_term(body, output),
        Term::IfThenElse(branches, otherwise) => {
            let mut demand = of_term(otherwise.as_deref().unwrap_or(&Term::Id), output);
            for (condition, body) in branches {
                demand.add(of_condition(condition));
                demand.add(of_term(body, output));
            }
            demand
        }
        // A definition can replace any function that `of_call` knows.
        Term::Def(..) | Term::Recurse | Term::Fold(..) | Term::Label(..) | Term::Break(_) => {
            Demand::Whole
        }
    }
}

/// Returns the demand of a term whose outputs are needed whole.
fn of_operand(term: &Term<'_>) -> Demand {
    of_term(term, &Demand::Whole)
}

/// Returns the demand of a term whose outputs are only tested for truth.
fn of_condition(term: &Term<'_>) -> Demand {
    of_term(term, &Demand::TYPE_ONLY)
}

fn of_string_part(part: &StrPart<&str, Term<'_>>) -> Demand {
    match part {
        StrPart::Term(term) => of_operand(term),
        StrPart::Str(_) | StrPart::Char(_) => Demand::TYPE_ONLY,
    }
}

fn of_object_entry((key, value): &(Term<'_>, Option<Term<'_>>)) -> Demand {
    match (key, value) {
        (_, Some(value)) => union([of_operand(key), of_operand(value)]),
        (Term::Var(_), None) => Demand::TYPE_ONLY,
        // `{id}` is short for `{id: .id}`.
        (_, None) => of_index(key, Demand::Whole),
    }
}

fn of_path(base: &Term<'_>, path: &Path<Term<'_>>, output: &Demand) -> Demand {
    let mut of_base = output.clone();
    // An index is computed from the input of the whole path.
    let mut of_indexes = Demand::TYPE_ONLY;
    for (part, _) in path.0.iter().rev() {
        match part {
            Part::Index(index) => {
                of_base = of_index(index, of_base);
                of_indexes.add(of_operand(index));
            }
            Part::Range(from, to) => {
                of_base = Demand::Whole;
                of_indexes.add(union(from.iter().chain(to).map(of_operand)));
            }
        }
    }
    union([of_term(base, &of_base), of_indexes])
}

/// Returns what is needed of a value, if `output` is needed of its member at `index`.
fn of_index(index: &Term<'_>, output: Demand) -> Demand {
    match literal_text(index) {
        Some(name) => Demand::member(name, output),
        None => Demand::Whole,
    }
}

fn of_operation(
    left: &Term<'_>,
    operator: &BinaryOp<&str>,
    right: &Term<'_>,
    output: &Demand,
) -> Demand {
    match operator {
        BinaryOp::Pipe(None) => of_term(left, &of_term(right, output)),
        BinaryOp::Pipe(Some(Pattern::Var(_))) => union([of_operand(left), of_term(right, output)]),
        BinaryOp::Comma | BinaryOp::Alt => union([of_term(left, output), of_term(right, output)]),
        BinaryOp::And | BinaryOp::Or => union([of_condition(left), of_condition(right)]),
        BinaryOp::Math(_) | BinaryOp::Cmp(_) => union([of_operand(left), of_operand(right)]),
        BinaryOp::Pipe(Some(Pattern::Arr(_) | Pattern::Obj(_)))
        | BinaryOp::Assign
        | BinaryOp::Update
        | BinaryOp::UpdateMath(_)
        | BinaryOp::UpdateAlt => Demand::Whole,
    }
}

fn of_call(name: &str, arguments: &[Term<'_>], output: &Demand) -> Demand {
    match (name, arguments) {
        ("select", [condition]) => union([of_condition(condition), output.clone()]),
        ("has", [key]) => of_index(key, Demand::TYPE_ONLY),
        ("empty" | "true" | "false" | "null" | "now" | "not" | "type", []) => Demand::TYPE_ONLY,
        _ => Demand::Whole,
    }
}

fn union(demands: impl IntoIterator<Item = Demand>) -> Demand {
    let mut union = Demand::TYPE_ONLY;
    for demand in demands {
        union.add(demand);
    }
    union
}
