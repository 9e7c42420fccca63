//! Estimates the stack, time and memory that validating a value can take, because the validator has no limits of its own.
//!
//! The estimate assumes that every branch and every pattern applies.

use std::collections::HashMap;

use serde_json::Value;

use super::graph::{Graph, NodeId, ROOT, Target};
use crate::schema::DataError;

/// The most subschemas that may be applied inside each other.
const DEPTH_MAX: usize = 400;
const VISITS_MAX: usize = 20_000_000;
const MEMO_MAX: usize = 1_000_000;
const ERROR_BYTES: usize = 256;
const ERRORS_BYTES_MAX: usize = 256 << 20;

/// Fails if it is not safe to ask the validator whether `value` is valid.
pub(super) fn check_verdict(graph: &Graph, value: &Value) -> Result<(), DataError> {
    if !graph.has_references && !graph.has_unevaluated {
        return Ok(());
    }
    match Estimator::new(graph, Unit::Visits, VISITS_MAX).visit(ROOT, value, 0) {
        // The validator memoizes references as the estimator does, but `unevaluated*` makes it apply subschemas again.
        Some(cost) if !graph.has_unevaluated || cost.total <= VISITS_MAX => Ok(()),
        _ => Err(DataError::new(
            format!("a value that needs at most {DEPTH_MAX} nested subschemas and {VISITS_MAX} validation steps"),
            "a more complex value or a circular $ref",
        )),
    }
}

/// Returns whether it is safe to ask why `value` is invalid. The validator then keeps an error and a copy of the value for every branch.
pub(super) fn can_explain(graph: &Graph, value: &Value) -> bool {
    Estimator::new(graph, Unit::ErrorBytes, ERRORS_BYTES_MAX).visit(ROOT, value, 0).is_some_and(|cost| cost.total <= ERRORS_BYTES_MAX)
}

/// Returns roughly how much memory a value takes.
pub(super) fn size_of_value(value: &Value) -> usize {
    let content = match value {
        Value::Null | Value::Bool(_) | Value::Number(_) => 0,
        Value::String(text) => text.len(),
        Value::Array(items) => items.iter().map(size_of_value).sum(),
        Value::Object(members) => members.iter().map(|(key, value)| size_of::<String>() + key.len() + size_of_value(value)).sum(),
    };
    size_of::<Value>() + content
}

#[derive(Clone, Copy)]
enum Unit {
    Visits,
    ErrorBytes,
}

#[derive(Clone, Copy)]
struct Cost {
    /// Counts a subschema once for each path that leads to it.
    total: usize,
    height: usize,
}

struct Estimator<'a> {
    graph: &'a Graph,
    unit: Unit,
    /// Bounds the estimator's own work.
    budget: usize,
    memo: HashMap<(NodeId, *const Value), Cost>,
}

impl Estimator<'_> {
    fn new(graph: &Graph, unit: Unit, budget: usize) -> Estimator<'_> {
        Estimator { graph, unit, budget, memo: HashMap::new() }
    }

    fn visit(&mut self, id: NodeId, value: &Value, depth: usize) -> Option<Cost> {
        let node = &self.graph.nodes[id];
        let own = match self.unit {
            Unit::Visits => 1 + node.edges.len() + value.as_object().map_or(0, |members| members.len()),
            Unit::ErrorBytes => {
                let absent = node.list("required").iter().filter(|name| name.as_str().is_some_and(|name| value.get(name).is_none()));
                let errors_count =
                    1 + absent.count() + node.keywords.get("dependentRequired").map_or(0, size_of_value) / size_of::<Value>();
                (ERROR_BYTES + size_of_value(value)).saturating_mul(errors_count) + node.bytes + node.edges.len()
            }
        };
        self.budget = self.budget.checked_sub(own).filter(|_| depth < DEPTH_MAX)?;
        let passes =
            if self.graph.has_unevaluated && node.edges.iter().any(|edge| edge.keyword.starts_with("unevaluated")) { 2 } else { 1 };
        let mut cost = Cost { total: own, height: 1 };
        let mut add = |inner: Cost, passes: usize| {
            cost = Cost { total: cost.total.saturating_add(inner.total.saturating_mul(passes)), height: cost.height.max(inner.height + 1) };
        };
        let members = || value.as_object().into_iter().flatten();
        for (key, member) in members() {
            if let Some(property) = node.properties.get(key) {
                add(self.visit(*property, member, depth + 1)?, 1);
            }
        }
        for edge in &node.edges {
            match edge.target {
                Target::SameValue if edge.keyword == "$ref" => add(self.visit_once(edge.node, value, depth + 1)?, passes),
                Target::SameValue => add(self.visit(edge.node, value, depth + 1)?, passes),
                Target::Members => {
                    for (_, member) in members() {
                        add(self.visit(edge.node, member, depth + 1)?, 1);
                    }
                }
                Target::Items => {
                    for item in value.as_array().into_iter().flatten() {
                        add(self.visit(edge.node, item, depth + 1)?, 1);
                    }
                }
            }
        }
        Some(cost)
    }

    fn visit_once(&mut self, id: NodeId, value: &Value, depth: usize) -> Option<Cost> {
        let key = (id, std::ptr::from_ref(value));
        if let Some(known) = self.memo.get(&key) {
            return (depth + known.height <= DEPTH_MAX).then_some(*known);
        }
        let cost = self.visit(id, value, depth)?;
        if cost.height > 1 && self.memo.len() < MEMO_MAX {
            self.memo.insert(key, cost);
        }
        Some(cost)
    }
}
