//! Makes an expression select records whatever their value and headers are. What remains are its
//! conditions on the key and on the position, which a tombstone can meet too.

use jaq_core::load::parse::BinaryOp;

use super::syntax::Term;
use super::usage::{Usage, includes};

/// Relaxes the places at which an edit drops a record. Returns whether there were any.
pub(super) fn edit(term: &mut Term<'_>) -> bool {
    match term {
        Term::Call("select", _) => condition(term),
        Term::BinOp(left, BinaryOp::Pipe(None) | BinaryOp::Comma, right) => {
            let is_left_relaxed = edit(left);
            edit(right) || is_left_relaxed
        }
        Term::BinOp(_, BinaryOp::Pipe(Some(_)), body) | Term::Def(_, body) => edit(body),
        Term::IfThenElse(branches, otherwise) => {
            let mut is_relaxed = false;
            for (test, body) in branches.iter_mut() {
                if is_empty(body) && !is_on_position(test) {
                    *test = Term::Call("false", Vec::new());
                    is_relaxed = true;
                }
                is_relaxed |= edit(body);
            }
            match (otherwise, branches.iter_mut().rfind(|(_, body)| !is_empty(body))) {
                (Some(otherwise), Some((test, _))) if is_empty(otherwise) => {
                    is_relaxed |= condition(test);
                }
                (Some(otherwise), _) => is_relaxed |= edit(otherwise),
                (None, _) => {}
            }
            is_relaxed
        }
        _ => false,
    }
}

/// Makes each part of a condition true that is not on the key or the position. Returns whether
/// there was one.
pub(super) fn condition(term: &mut Term<'_>) -> bool {
    match term {
        Term::Call("select", arguments) if arguments.len() == 1 => condition(&mut arguments[0]),
        Term::BinOp(left, BinaryOp::And, right) => {
            let is_left_relaxed = condition(left);
            condition(right) || is_left_relaxed
        }
        _ if is_on_position(term) => false,
        _ => {
            *term = Term::Call("true", Vec::new());
            true
        }
    }
}

/// Returns whether a condition depends on the key or the position, and on no other part.
fn is_on_position(term: &Term<'_>) -> bool {
    let fields = Usage::of(term).decided_by;
    let includes_any = |members: &[&str]| members.iter().any(|member| includes(&fields, member));
    includes_any(&["key", "topic", "partition", "offset", "timestamp"])
        && !includes_any(&["value", "headers"])
}

fn is_empty(term: &Term<'_>) -> bool {
    matches!(term, Term::Call("empty", arguments) if arguments.is_empty())
}
