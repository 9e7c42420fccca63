//! Rejects `del(.email)` and `.total > 10`, which lack `.value`. They would not fail on any record,
//! but mask nothing or select the wrong records.

use super::expr::{Computation, Expr, Kind};
use super::input::MEMBERS;

/// Fails if the expression deletes or compares a member that its input certainly lacks.
pub(super) fn check(main: &Expr) -> Result<(), String> {
    visit(main).map(drop)
}

/// Visits an expression whose input is a record without added members. Returns whether all its
/// outputs are such records.
fn visit(expr: &Expr) -> Result<bool, String> {
    Ok(match &expr.kind {
        Kind::Identity | Kind::Empty => true,
        Kind::Pipe(first, next) => visit(first)? && visit(next)?,
        Kind::Comma(items) => {
            items.iter().try_fold(true, |all, item| visit(item).map(|it| all && it))?
        }
        Kind::If { condition, then, otherwise } => {
            visit(condition)?;
            visit(then)? & visit(otherwise)?
        }
        Kind::Try { body, handler } => visit(body)? && matches!(handler.kind, Kind::Empty),
        Kind::Compute(Computation::Delete(paths)) => {
            check_paths(paths)?;
            true
        }
        Kind::Compute(Computation::Compare(left, _, right)) => {
            check_paths(left)?;
            check_paths(right)?;
            false
        }
        Kind::Compute(Computation::Assign(path, ..) | Computation::Update(path, _)) => {
            first_name(path).is_some_and(|name| MEMBERS.contains(&name))
        }
        _ => false,
    })
}

fn check_paths(paths: &Expr) -> Result<(), String> {
    if let Kind::Comma(items) = &paths.kind {
        return items.iter().try_for_each(check_paths);
    }
    match first_name(paths) {
        Some(name) if !MEMBERS.contains(&name) => {
            Err(format!("a record has no member '{name}'; fields are below .value"))
        }
        _ => Ok(()),
    }
}

/// Returns the member of the input at which a path starts.
fn first_name(path: &Expr) -> Option<&str> {
    match &path.kind {
        Kind::Members(names) => names.first().map(String::as_str),
        Kind::Index { base, key, .. } if matches!(base.kind, Kind::Identity) => key.literal_text(),
        Kind::Index { base: first, .. } | Kind::Pipe(first, _) => first_name(first),
        _ => None,
    }
}
