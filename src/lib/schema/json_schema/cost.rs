//! Estimates the stack, time and memory that a schema or a value can take, because the validator
//! has no limits of its own.
//!
//! The estimate assumes that every branch and every pattern applies.

use std::collections::HashMap;

use serde_json::Value;

use super::graph::{AppliesTo, Graph, Node, NodeId, ROOT};
use super::size::{ERROR_BYTES, children, size_of_value};
use crate::schema::DataError;

/// The most subschemas that may be applied inside each other.
const DEPTH_MAX: usize = 400;
const VISITS_MAX: usize = 20_000_000;
const MEMO_MAX: usize = 1_000_000;
const ERRORS_BYTES_MAX: usize = 256 << 20;

fn longest_path(value: &Value) -> usize {
    children(value).map(|(key, child)| 1 + key.len() + longest_path(child)).max().unwrap_or(0)
}

/// Fails if it is not safe to ask the validator whether `value` is valid.
pub(super) fn check_verdict(graph: &Graph, value: &Value) -> Result<(), DataError> {
    if !graph.has_references && !graph.has_unevaluated {
        return Ok(());
    }
    match Estimator::new(graph, Unit::Visits, VISITS_MAX).visit(ROOT, value, 0) {
        // The validator memoizes references as the estimator does, but `unevaluated*` makes it
        // apply subschemas again.
        Some(cost) if !graph.has_unevaluated || cost.total <= VISITS_MAX => Ok(()),
        _ => Err(DataError::new(
            format!(
                "a value that needs at most {DEPTH_MAX} nested subschemas and {VISITS_MAX} \
                 validation steps"
            ),
            "a more complex value or a circular $ref",
        )),
    }
}

/// Returns whether it is safe to ask why `value` is invalid. The validator then keeps an error and
/// a copy of the value for every branch.
pub(super) fn can_explain(graph: &Graph, value: &Value) -> bool {
    let budget = ERRORS_BYTES_MAX / (1 + longest_path(value) / ERROR_BYTES);
    Estimator::new(graph, Unit::ErrorBytes, budget)
        .visit(ROOT, value, 0)
        .is_some_and(|cost| cost.total <= budget)
}

#[derive(Clone, Copy)]
enum Unit {
    Visits,
    ErrorBytes,
}

impl Unit {
    /// Returns the cost of applying `node` to `value`, without its subschemas.
    fn own_cost(self, node: &Node, value: &Value) -> usize {
        match self {
            Unit::Visits => {
                1 + node.edges.len() + value.as_object().map_or(0, |members| members.len())
            }
            Unit::ErrorBytes => {
                let required = node.list("required").iter().filter_map(Value::as_str);
                let absent_count = required.filter(|name| value.get(*name).is_none()).count();
                let dependent_bytes =
                    node.keywords.get("dependentRequired").map_or(0, size_of_value);
                let errors_count = 1 + absent_count + dependent_bytes / size_of::<Value>();
                let error_bytes = ERROR_BYTES + size_of_value(value);
                error_bytes.saturating_mul(errors_count) + node.bytes + node.edges.len()
            }
        }
    }
}

#[derive(Clone, Copy)]
struct Cost {
    /// Counts a subschema once for each path that leads to it.
    total: usize,
    height: usize,
    /// How often an enclosing `unevaluated*` may repeat the work: once for each nested subschema of
    /// the same value.
    repeats: usize,
}

impl Cost {
    /// Adds the cost of a subschema. A schema with `unevaluated*` applies it `repeats` more times.
    fn add_nested(&mut self, inner: Cost, repeats: usize, has_unevaluated: bool) {
        let times = if has_unevaluated { 1 + repeats } else { 1 };
        self.total = self.total.saturating_add(inner.total.saturating_mul(times));
        self.height = self.height.max(inner.height + 1);
        self.repeats = self.repeats.max(repeats);
    }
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
        let own = self.unit.own_cost(node, value);
        if depth >= DEPTH_MAX {
            return None;
        }
        self.budget = self.budget.checked_sub(own)?;

        let has_unevaluated = node.edges.iter().any(|edge| edge.keyword.starts_with("unevaluated"));
        let mut cost = Cost { total: own, height: 1, repeats: 0 };

        for (key, member) in value.as_object().into_iter().flatten() {
            if let Some(property) = node.properties.get(key) {
                let inner = self.visit(*property, member, depth + 1)?;
                cost.add_nested(inner, 0, has_unevaluated);
            }
        }

        for edge in &node.edges {
            match edge.target {
                AppliesTo::SameValue => {
                    let inner = if edge.keyword == "$ref" {
                        self.visit_once(edge.node, value, depth + 1)?
                    } else {
                        self.visit(edge.node, value, depth + 1)?
                    };
                    cost.add_nested(inner, inner.repeats + 1, has_unevaluated);
                }
                AppliesTo::Members => {
                    for (_, member) in value.as_object().into_iter().flatten() {
                        let inner = self.visit(edge.node, member, depth + 1)?;
                        cost.add_nested(inner, 0, has_unevaluated);
                    }
                }
                AppliesTo::Items => {
                    let repeats = usize::from(edge.keyword == "contains");
                    for item in value.as_array().into_iter().flatten() {
                        let inner = self.visit(edge.node, item, depth + 1)?;
                        cost.add_nested(inner, repeats, has_unevaluated);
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
