//! Splits subschemas into shapes that each state one thing, which is the form that the
//! compatibility rules compare.
//!
//! For example, `{"type": ["string", "null"], "enum": [..]}` becomes
//! `allOf(enum, anyOf(string, null))`.

use serde_json::Value;

use super::graph::{Graph, Node, ROOT};

/// An index into [`Shapes`].
pub(super) type ShapeId = usize;

/// References can form a cycle.
const REFERENCE_CHAIN_MAX: usize = 16;

/// The keywords that imply a type if `type` is absent.
const TYPE_KEYWORDS: [(&str, &[&str]); 4] = [
    ("string", &["minLength", "maxLength", "pattern"]),
    ("number", &["minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"]),
    (
        "array",
        &[
            "items",
            "prefixItems",
            "additionalItems",
            "minItems",
            "maxItems",
            "uniqueItems",
            "contains",
            "unevaluatedItems",
        ],
    ),
    (
        "object",
        &[
            "required",
            "additionalProperties",
            "unevaluatedProperties",
            "patternProperties",
            "minProperties",
            "maxProperties",
            "dependentRequired",
            "dependentSchemas",
        ],
    ),
];

pub(super) enum Shape<'a> {
    Any,
    Never,
    /// A reference, or a combination with one member.
    Alias(ShapeId),
    Typed(&'a str, Subschema<'a>),
    Enum(&'a [Value]),
    Not(ShapeId),
    Conditional,
    All(Vec<ShapeId>),
    /// `anyOf` or `oneOf`.
    Sum(&'static str, Vec<ShapeId>),
}

impl Shape<'_> {
    pub fn name(&self) -> &str {
        match self {
            Shape::Any => "unconstrained value",
            Shape::Never => "false",
            Shape::Alias(_) => "$ref",
            Shape::Typed(name, _) | Shape::Sum(name, _) => name,
            Shape::Enum(_) => "enum",
            Shape::Not(_) => "not",
            Shape::Conditional => "if",
            Shape::All(_) => "combination of constraints",
        }
    }
}

/// A node whose children are addressed as shapes.
#[derive(Clone, Copy)]
pub(super) struct Subschema<'a> {
    pub node: &'a Node,
    graph: &'a Graph,
    /// The shape of the graph's first node.
    offset: ShapeId,
}

impl<'a> Subschema<'a> {
    pub fn keyed(self, keyword: &'static str) -> impl Iterator<Item = (&'a str, ShapeId)> {
        self.node.edges(keyword).map(move |edge| (edge.key.as_str(), self.offset + edge.node))
    }

    pub fn children(self, keyword: &'static str) -> impl Iterator<Item = ShapeId> {
        self.keyed(keyword).map(|(_, id)| id)
    }

    pub fn property(self, name: &str) -> Option<ShapeId> {
        self.node.properties.get(name).map(|id| self.offset + id)
    }

    pub fn has_default_for(self, property: &str) -> bool {
        let first = self.node.properties.get(property).map(|id| &self.graph.nodes[*id]);
        let chain = std::iter::successors(first, |node| {
            node.edges("$ref").next().map(|edge| &self.graph.nodes[edge.node])
        });
        chain.take(REFERENCE_CHAIN_MAX).any(|node| node.keywords.get("default").is_some())
    }
}

/// The shapes of both schemas in one table, so that `not` can swap the reader and the writer.
pub(super) struct Shapes<'a>(Vec<Shape<'a>>);

impl<'a> Shapes<'a> {
    /// Stands in for an absent subschema.
    pub const ANY: ShapeId = 0;

    pub fn new() -> Shapes<'a> {
        Shapes(vec![Shape::Any])
    }

    pub fn get(&self, id: ShapeId) -> &Shape<'a> {
        &self.0[id]
    }

    /// Adds a schema and returns its root.
    pub fn add(&mut self, graph: &'a Graph) -> ShapeId {
        let offset = self.0.len();
        self.0.resize_with(offset + graph.nodes.len(), || Shape::Any);
        for (id, node) in graph.nodes.iter().enumerate() {
            self.0[offset + id] = self.split(Subschema { node, graph, offset });
        }
        offset + ROOT
    }

    fn split(&mut self, schema: Subschema<'a>) -> Shape<'a> {
        let node = schema.node;
        let is_empty = |node: &Node| {
            node.keywords.is_null() && node.properties.is_empty() && node.edges.is_empty()
        };
        if node.keywords == false
            || node.edges("not").any(|edge| is_empty(&schema.graph.nodes[edge.node]))
        {
            return Shape::Never;
        }

        let mut parts: Vec<Shape> = schema.children("$ref").map(Shape::Alias).collect();
        let mut types: Vec<Shape> = node
            .list("type")
            .iter()
            .filter_map(Value::as_str)
            .map(|name| Shape::Typed(name, schema))
            .collect();
        if types.is_empty() {
            let has = |keyword: &&'static str| {
                node.keywords.get(keyword).is_some() || node.edges(keyword).next().is_some()
            };
            let implied = TYPE_KEYWORDS.iter().filter(|(name, words)| {
                words.iter().any(has) || (*name == "object" && !node.properties.is_empty())
            });
            parts.extend(implied.map(|(name, _)| Shape::Typed(name, schema)));
        } else if types.len() == 1 {
            parts.append(&mut types);
        } else {
            parts.push(Shape::Sum("anyOf", self.append(types)));
        }

        parts.extend(
            ["enum", "const"]
                .into_iter()
                .filter(|word| node.keywords.get(word).is_some())
                .map(|word| Shape::Enum(node.list(word))),
        );
        parts.extend(schema.children("not").map(Shape::Not));
        parts.extend(schema.children("if").map(|_| Shape::Conditional));
        parts.extend(schema.children("allOf").map(Shape::Alias));
        for keyword in ["anyOf", "oneOf"] {
            let branches: Vec<ShapeId> = schema.children(keyword).collect();
            match branches[..] {
                [] => (),
                [only] => parts.push(Shape::Alias(only)),
                _ => parts.push(Shape::Sum(keyword, branches)),
            }
        }

        if parts.len() > 1 {
            Shape::All(self.append(parts))
        } else {
            parts.pop().unwrap_or(Shape::Any)
        }
    }

    fn append(&mut self, shapes: Vec<Shape<'a>>) -> Vec<ShapeId> {
        let start = self.0.len();
        self.0.extend(shapes);
        (start..self.0.len()).collect()
    }
}
