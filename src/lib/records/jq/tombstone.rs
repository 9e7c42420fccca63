//! Decides which edits of an expression apply to a tombstone.
//!
//! A tombstone stays one, so its new value is ignored. Computing that value from null would fail,
//! so a tombstone gets a program of its own, without the edits of the value.

use jaq_core::load::parse::BinaryOp;
use jaq_core::ops::Math;

use super::compile::{Substitute, Substitutes};
use super::syntax::{Term, TermId, literal_text};
use super::usage::Usage;

/// Adds what the compiler must change for a tombstone.
pub(super) fn add_substitutes(main: &Term<'_>, usage: &Usage, substitutes: &mut Substitutes) {
    for (term, _) in usage.value_edits.iter().filter(|(_, is_in_value)| **is_in_value) {
        substitutes.insert(*term, Substitute::Omitted);
    }
    add_built_values(main, substitutes);
}

/// Finds the `value` of each object literal that is a record. It may fail, or have no output.
fn add_built_values(term: &Term<'_>, substitutes: &mut Substitutes) {
    match term {
        Term::Obj(members) => {
            for (name, value) in members {
                if let (Some("value"), Some(value)) = (literal_text(name), value) {
                    substitutes.insert(TermId::of(value), Substitute::OrNull);
                }
            }
        }
        Term::BinOp(
            left,
            BinaryOp::Pipe(None) | BinaryOp::Comma | BinaryOp::Math(Math::Add | Math::Mul),
            right,
        ) => {
            add_built_values(left, substitutes);
            add_built_values(right, substitutes);
        }
        Term::BinOp(_, BinaryOp::Pipe(Some(_)), body) | Term::Def(_, body) => {
            add_built_values(body, substitutes);
        }
        Term::IfThenElse(branches, otherwise) => {
            for body in branches.iter().map(|(_, body)| body).chain(otherwise.as_deref()) {
                add_built_values(body, substitutes);
            }
        }
        _ => {}
    }
}
