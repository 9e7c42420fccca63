//! The subschemas of a JSON Schema as a graph in which every `$ref` is an edge.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};

use jsonschema::{Draft, ReferencingError, Registry};
use serde_json::Value;

use super::documents::Documents;
use super::size::size_of_value;
use super::{java_pattern, opaque};
use crate::schema::error::excerpt;
use crate::schema::{Origin, SchemaError};

const NODES_MAX: usize = 100_000;
/// Patterns that are not ECMA 262 must be compiled to be checked.
const JAVA_PATTERNS_MAX: usize = 500;
/// Subschemas can overlap through references into `enum` or `default`, so their copies are limited
/// too.
const COPIED_BYTES_MAX: usize = 128 << 20;

/// An index into [`Graph::nodes`].
pub(super) type NodeId = usize;
pub(super) const ROOT: NodeId = 0;

/// What a keyword applies its subschemas to.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum AppliesTo {
    SameValue,
    Members,
    Items,
}

/// The keywords that hold subschemas, apart from `properties` and references.
const APPLICATORS: &[(AppliesTo, &[&str])] = &[
    (
        AppliesTo::SameValue,
        &["allOf", "anyOf", "oneOf", "not", "if", "then", "else", "dependentSchemas"],
    ),
    (
        AppliesTo::Members,
        &["patternProperties", "additionalProperties", "unevaluatedProperties", "propertyNames"],
    ),
    (
        AppliesTo::Items,
        &["items", "prefixItems", "additionalItems", "unevaluatedItems", "contains"],
    ),
];

pub(super) struct Graph {
    pub nodes: Vec<Node>,
    pub has_references: bool,
    pub has_unevaluated: bool,
}

/// A subschema. The keywords of older drafts have their 2020-12 names.
#[derive(Default)]
pub(super) struct Node {
    /// A boolean schema, or an object of the keywords that hold no subschemas.
    pub keywords: Value,
    /// The size of `keywords`.
    pub bytes: usize,
    pub properties: BTreeMap<String, NodeId>,
    pub edges: Vec<Edge>,
}

pub(super) struct Edge {
    pub keyword: &'static str,
    /// The pattern or property name, if the keyword holds a map of subschemas.
    pub key: String,
    pub target: AppliesTo,
    pub node: NodeId,
}

impl Node {
    pub fn edges(&self, keyword: &'static str) -> impl Iterator<Item = &Edge> {
        self.edges.iter().filter(move |edge| edge.keyword == keyword)
    }

    /// Returns the items of a keyword's array, or its only value.
    pub fn list(&self, keyword: &str) -> &[Value] {
        match self.keywords.get(keyword) {
            Some(Value::Array(items)) if keyword != "const" => items,
            Some(value) => std::slice::from_ref(value),
            None => &[],
        }
    }

    pub fn patterns(&self) -> impl Iterator<Item = &str> {
        self.edges("patternProperties")
            .map(|edge| edge.key.as_str())
            .chain(self.keywords["pattern"].as_str())
    }

    fn add_reference(&mut self, node: NodeId) {
        self.edges.push(Edge {
            keyword: "$ref",
            key: String::new(),
            target: AppliesTo::SameValue,
            node,
        });
    }

    fn add_keyword<'a>(
        &mut self,
        schema: &Value,
        keyword: &str,
        value: &'a Value,
        child: &mut dyn FnMut(&'a Value) -> NodeId,
    ) {
        let members = value.as_object().into_iter().flatten();
        let keyword = match keyword {
            "properties" => {
                for (name, value) in members {
                    self.properties.insert(name.clone(), child(value));
                }
                return;
            }
            "definitions" | "$defs" | "description" | "examples" => return,
            "items" if value.is_array() => "prefixItems",
            "items" if schema.get("prefixItems").is_some() => "additionalItems",
            "dependencies" | "dependentRequired" => "dependentSchemas",
            other => other,
        };

        let known = APPLICATORS.iter().find_map(|(target, names)| {
            Some((*target, *names.iter().find(|name| **name == keyword)?))
        });
        let Some((target, keyword)) = known else {
            self.keywords[keyword] = value.clone();
            return;
        };

        let mut link = |key: &str, value| {
            self.edges.push(Edge { keyword, key: key.to_owned(), target, node: child(value) })
        };
        match (keyword, value) {
            ("patternProperties" | "dependentSchemas", _) => {
                for (key, value) in members {
                    match value {
                        Value::Array(_) => self.keywords["dependentRequired"][key] = value.clone(),
                        _ => link(key, value),
                    }
                }
            }
            (_, Value::Array(items)) => {
                for item in items {
                    link("", item);
                }
            }
            _ => link("", value),
        }
    }
}

impl Graph {
    pub fn new(documents: &Documents) -> Result<Graph, SchemaError> {
        let builder = Registry::new().retriever(documents.retriever()).draft(documents.draft);
        let registry = builder
            .add(documents.base.as_str(), &documents.root)
            .and_then(|builder| builder.prepare())
            .map_err(unresolved)?;
        let (root, resolver, draft) =
            registry.resolver(documents.base.clone()).lookup("#").map_err(unresolved)?.into_inner();

        let mut found = FoundSchemas::new(root, Ok(resolver), draft);
        let mut nodes = Vec::new();
        let mut copied_bytes = 0;
        let is_new = documents.origin == Origin::New;

        while let Some((schema, resolver, draft)) = found.queue.pop_front() {
            let resolver = resolver.map_err(unresolved)?;
            let mut node = Node {
                keywords: schema.as_bool().map_or(Value::Null, Value::Bool),
                ..Node::default()
            };
            // Up to draft 7, the keywords next to a `$ref` have no effect.
            let ignores_siblings = draft <= Draft::Draft7 && schema["$ref"].is_string();
            for (keyword, value) in schema.as_object().into_iter().flatten() {
                if let Some(reference) = as_reference(keyword, value) {
                    if is_new && keyword != "$ref" {
                        check_dynamic_reference(resolver.base_uri().as_str())?;
                    }
                    match resolver.lookup(reference) {
                        Ok(resolved) => {
                            let (target, resolver, draft) = resolved.into_inner();
                            let id = found.add(target, Ok(resolver), draft);
                            node.add_reference(id);
                        }
                        Err(error) if is_new => return Err(unresolved(error)),
                        // A registered schema must remain comparable.
                        Err(_) => node.keywords = opaque(reference),
                    }
                } else if !ignores_siblings || keyword == "default" {
                    node.add_keyword(schema, keyword, value, &mut |child| {
                        let draft = draft.detect(child);
                        let resolver = resolver.in_subresource(draft.create_resource_ref(child));
                        found.add(child, resolver, draft)
                    });
                }
            }

            node.bytes = size_of_value(&node.keywords);
            copied_bytes += node.bytes;
            check_size(found.ids.len(), copied_bytes)?;
            nodes.push(node);
        }

        if is_new {
            check_patterns(&nodes)?;
        }
        Ok(Graph::from_nodes(nodes))
    }

    fn from_nodes(nodes: Vec<Node>) -> Graph {
        let has = |prefix| {
            nodes.iter().flat_map(|node| &node.edges).any(|edge| edge.keyword.starts_with(prefix))
        };
        Graph { has_references: has("$ref"), has_unevaluated: has("unevaluated"), nodes }
    }
}

/// The subschemas that have been found so far. They are numbered as they are found, and their nodes
/// are built in the same order.
///
/// `R` holds a subschema's resolver, whose type the `jsonschema` crate does not export.
struct FoundSchemas<'a, R> {
    ids: HashMap<*const Value, NodeId>,
    /// The subschemas that have no node yet.
    queue: VecDeque<(&'a Value, R, Draft)>,
}

impl<'a, R> FoundSchemas<'a, R> {
    fn new(root: &'a Value, resolver: R, draft: Draft) -> FoundSchemas<'a, R> {
        FoundSchemas {
            ids: HashMap::from([(std::ptr::from_ref(root), ROOT)]),
            queue: VecDeque::from([(root, resolver, draft)]),
        }
    }

    /// Returns the id of a subschema, and queues the subschema if it is new.
    fn add(&mut self, schema: &'a Value, resolver: R, draft: Draft) -> NodeId {
        let address = std::ptr::from_ref(schema);
        if let Some(id) = self.ids.get(&address) {
            return *id;
        }
        let id = self.ids.len();
        self.ids.insert(address, id);
        self.queue.push_back((schema, resolver, draft));
        id
    }
}

/// Returns the URI if the keyword is a reference.
fn as_reference<'a>(keyword: &str, value: &'a Value) -> Option<&'a str> {
    match keyword {
        "$ref" | "$dynamicRef" | "$recursiveRef" => value.as_str(),
        _ => None,
    }
}

/// Rejects a `$dynamicRef` or `$recursiveRef` inside a meta-schema.
fn check_dynamic_reference(base_uri: &str) -> Result<(), SchemaError> {
    if base_uri.contains("//json-schema.org/") {
        return Err(SchemaError::new(
            "a $ref to the meta-schema of draft 2019-09 or 2020-12 is not supported",
        ));
    }
    Ok(())
}

fn check_size(nodes_count: usize, copied_bytes: usize) -> Result<(), SchemaError> {
    if nodes_count > NODES_MAX || copied_bytes > COPIED_BYTES_MAX {
        return Err(SchemaError::new(format!(
            "the schema exceeds {NODES_MAX} subschemas or {} MiB",
            COPIED_BYTES_MAX >> 20
        )));
    }
    Ok(())
}

fn check_patterns(nodes: &[Node]) -> Result<(), SchemaError> {
    let others: BTreeSet<&str> = nodes
        .iter()
        .flat_map(Node::patterns)
        .filter(|pattern| !java_pattern::is_ecma(pattern))
        .collect();
    if others.len() > JAVA_PATTERNS_MAX {
        return Err(SchemaError::new(format!(
            "the schema has more than {JAVA_PATTERNS_MAX} patterns that are not ECMA 262"
        )));
    }
    for pattern in others {
        if !java_pattern::compiles(pattern) {
            return Err(SchemaError::new(format!(
                "invalid JSON Schema: '{}' is not a supported regular expression",
                excerpt(pattern)
            )));
        }
    }
    Ok(())
}

fn unresolved(error: ReferencingError) -> SchemaError {
    SchemaError::new(match error {
        ReferencingError::Unretrievable { uri, .. } => {
            format!(
                "cannot resolve $ref '{}': add it as a reference; remote schemas are not fetched",
                excerpt(uri.trim_start_matches("json-schema:///"))
            )
        }
        other => format!("cannot resolve $ref: {}", excerpt(&other.to_string())),
    })
}
