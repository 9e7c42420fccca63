//! Gives the cells of a CSV row the types that a JSON Schema declares for them.

use std::collections::BTreeSet;

use serde_json::Value;

use super::JsonSchema;
use super::graph::{AppliesTo, Graph, Node, NodeId, ROOT};
use crate::schema::json::{Json, boolean_cell};
use crate::schema::{CellType, Column};

impl JsonSchema {
    pub fn columns(&self) -> Vec<Column> {
        let schemas = applicable(&self.graph, vec![ROOT]);
        let column = |name: &String| {
            let declared = applicable(
                &self.graph,
                schemas.iter().filter_map(|node| node.properties.get(name).copied()).collect(),
            );
            let formats = BTreeSet::from_iter(
                declared.iter().flat_map(|node| node.list("format")).filter_map(Value::as_str),
            );
            let types =
                Vec::from_iter(types_of(&declared).into_iter().filter(|name| *name != "null"));
            let cell_type = match (&types[..], &Vec::from_iter(formats)[..]) {
                (["integer"] | ["number"] | ["integer", "number"], _) => CellType::Number,
                (["string"], ["date"]) => CellType::Date,
                (["string"], ["date-time"]) => CellType::TimestampText,
                _ => CellType::Other,
            };
            Column { name: name.clone(), alias: None, cell_type }
        };
        BTreeSet::from_iter(schemas.iter().flat_map(|node| node.properties.keys()))
            .into_iter()
            .map(column)
            .collect()
    }
}

/// A cell that does not fit stays a string, for the validator to report.
pub(super) fn typed_row<'a>(graph: &Graph, row: &'a Json) -> Json<'a> {
    let schemas = applicable(graph, vec![ROOT]);
    let Json::Object(cells) = row else {
        return typed_cell(&schemas, row).unwrap_or_else(|| row.clone());
    };
    let typed = cells.iter().filter_map(|(name, cell)| {
        let mut declared: Vec<NodeId> =
            schemas.iter().filter_map(|node| node.properties.get(&**name).copied()).collect();
        if declared.is_empty() {
            let others = schemas.iter().flat_map(|node| {
                node.edges("patternProperties").chain(node.edges("additionalProperties"))
            });
            declared.extend(others.map(|edge| edge.node));
        }
        Some((name.clone(), typed_cell(&applicable(graph, declared), cell)?))
    });
    Json::Object(typed.collect())
}

/// Returns `None` for an empty cell that can be neither null nor a string.
fn typed_cell<'a>(schemas: &[&Node], cell: &'a Json) -> Option<Json<'a>> {
    let types = types_of(schemas);
    let typed = match cell.as_str() {
        Some("") if types.contains("null") => Some(Json::Null),
        _ if types.is_empty() || types.contains("string") => None,
        Some("") => return None,
        Some(text) => {
            let boolean = if types.contains("boolean") {
                boolean_cell(text.trim()).map(Json::Bool)
            } else {
                None
            };
            let parsed = Json::try_parse(text);
            if types.contains("integer") || types.contains("number") {
                parsed.or(boolean)
            } else {
                boolean.or(parsed)
            }
        }
        None => None,
    };
    Some(typed.unwrap_or_else(|| cell.clone()))
}

/// Returns the JSON types that any of the subschemas names.
fn types_of<'a>(schemas: &[&'a Node]) -> BTreeSet<&'a str> {
    let mut types = BTreeSet::new();
    for node in schemas {
        types.extend(node.list("type").iter().filter_map(Value::as_str));
        types.extend(
            node.list("enum")
                .iter()
                .chain(node.list("const"))
                .map(|value| jsonschema::JsonType::from(value).as_str()),
        );
    }
    types
}

/// Returns the given subschemas and those that they apply to the same value.
fn applicable(graph: &Graph, mut pending: Vec<NodeId>) -> Vec<&Node> {
    let mut seen = BTreeSet::new();
    while let Some(id) = pending.pop() {
        if seen.insert(id) {
            let edges = graph.nodes[id].edges.iter().filter(|edge| {
                edge.target == AppliesTo::SameValue && !matches!(edge.keyword, "not" | "if")
            });
            pending.extend(edges.map(|edge| edge.node));
        }
    }
    seen.into_iter().map(|id| &graph.nodes[id]).collect()
}
