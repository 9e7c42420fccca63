//! Sorts the rows of a table and splits them into pages.

use std::cmp::Ordering;
use std::ops::Range;

use serde_json::{Value, json};

use super::error::Result;
use super::request::PageRequest;

/// The parameters that select the rows of a list. Links that sort it or turn its pages keep them.
pub const LIST_PARAMS: &[&str] = &["name", "q", "internal", "broker", "user"];
const ROWS_PER_PAGE: usize = 100;

/// Returns the indexes of the rows on the requested page, and the context of the `pager` macro.
pub fn page_of(request: &PageRequest, total: usize) -> Result<(Range<usize>, Value)> {
    let pages = total.div_ceil(ROWS_PER_PAGE).max(1);
    let page = request.number("page")?.unwrap_or(1).clamp(1, pages);
    let start = (page - 1) * ROWS_PER_PAGE;
    let end = total.min(page * ROWS_PER_PAGE);
    Ok((
        start..end,
        json!({ "page": page, "pages": pages, "first": start + 1, "last": end, "total": total }),
    ))
}

/// Returns the indexes of the items that [`arrange`] needs rows for. Only sorting needs all of
/// them.
pub fn needed(request: &PageRequest, total: usize) -> Result<Range<usize>> {
    Ok(if request.has("sort") { 0..total } else { page_of(request, total)?.0 })
}

/// Returns the rows of the requested page, and its pager. `rows` describes all `total` items, or
/// those that [`needed`] selects.
pub fn arrange(
    request: &PageRequest,
    rows: Vec<Value>,
    total: usize,
) -> Result<(Vec<Value>, Value)> {
    let (page, pager) = page_of(request, total)?;
    let mut rows = sorted(request, rows);
    if rows.len() == total {
        rows = rows.drain(page).collect();
    }
    Ok((rows, pager))
}

/// Sorts by the field that the `sort` parameter names, in descending order after a `-`. Unknown
/// values come last in either order.
pub fn sorted(request: &PageRequest, mut rows: Vec<Value>) -> Vec<Value> {
    let field = request.text("sort").trim_start_matches('-');
    let is_descending = request.text("sort").starts_with('-');
    if !field.is_empty() {
        rows.sort_by(|one, other| {
            let one = &one[field];
            let other = &other[field];
            one.is_null()
                .cmp(&other.is_null())
                .then_with(|| if is_descending { compare(other, one) } else { compare(one, other) })
        });
    }
    rows
}

fn compare(one: &Value, other: &Value) -> Ordering {
    let number = |value: &Value| value.as_f64().unwrap_or(f64::INFINITY);
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_lowercase);
    number(one).total_cmp(&number(other)).then_with(|| text(one).cmp(&text(other)))
}
