//! Parses YAML into a tree of [`Node`]s.
//!
//! serde_yaml gives either the type of a scalar or its spelling. So [`Survey`] lists the type of
//! each node, and [`Builder`] reads the text again with that list. serde_yaml lends most scalars
//! from the input, and their address gives their line.

use std::collections::BTreeSet;
use std::fmt;

use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, Error, MapAccess, SeqAccess, VariantAccess, Visitor,
};

use super::message::{TOO_MANY_ALIASES, problem};
use super::{anchors, nesting};

const MERGE_KEY: &str = "<<";
/// What a node costs besides its text.
const NODE_BYTES: usize = 64;
/// With its aliases expanded, a file may cost this much plus a multiple of its size.
const EXPANDED_BYTES_BASE: usize = 16 << 20;
const EXPANSION_FACTOR: usize = 128;

/// A YAML value, with its aliases and merge keys expanded.
#[derive(Debug, Default)]
pub struct Node {
    /// The type, and the children.
    pub value: Value,
    /// The text of a scalar as it was written, so that `1.50` keeps its zero.
    pub text: String,
    /// Whether this is a scalar without quotes on one line.
    pub is_plain: bool,
    /// The name of a local tag such as `!reset`.
    pub tag: Option<String>,
    /// The line, from 1. For a block scalar or one with escapes, that of the previous scalar.
    pub line: usize,
    /// The position among all nodes of the file.
    pub(super) index: usize,
}

/// The type and the children of a [`Node`].
#[derive(Debug)]
pub enum Value {
    /// A value without children.
    Scalar(ScalarType),
    /// A sequence.
    List(Vec<Node>),
    /// A mapping with scalar keys, which may repeat. Merged entries come first.
    Map(Vec<(Node, Node)>),
}

/// What YAML takes a scalar for.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs)]
pub enum ScalarType {
    Null,
    Bool(bool),
    Unsigned(u128),
    Signed(i128),
    Float(f64),
    Text,
}

impl Default for Value {
    fn default() -> Value {
        Value::Scalar(ScalarType::Null)
    }
}

impl Node {
    pub(super) fn is_null(&self) -> bool {
        matches!(self.value, Value::Scalar(ScalarType::Null))
    }

    fn is_map(&self) -> bool {
        matches!(self.value, Value::Map(_))
    }
}

/// Parses all documents of a file.
///
/// # Errors
///
/// Returns a message that names the problem and its line, and quotes no password.
pub fn documents(text: &str) -> Result<Vec<Node>, String> {
    build(text, None)
}

/// Returns `message` with the path, line and column of a node. serde_yaml reveals those only in
/// errors, so this parses the text again and fails at that node.
pub(super) fn error_at(text: &str, index: usize, message: &str) -> String {
    build(text, Some((index, message))).err().unwrap_or_else(|| message.to_owned())
}

fn build(text: &str, failure: Option<(usize, &str)>) -> Result<Vec<Node>, String> {
    if text.lines().all(|line| line.trim().is_empty() || line.trim_start().starts_with('#')) {
        return Ok(Vec::new());
    }
    nesting::check(text)?;
    anchors::check(text)?;
    let explain = |error: serde_yaml::Error| problem(text, &error);

    let remaining_bytes = EXPANDED_BYTES_BASE + text.len().saturating_mul(EXPANSION_FACTOR);
    let mut survey = Survey { shapes: Vec::new(), remaining_bytes };
    for document in serde_yaml::Deserializer::from_str(text) {
        (&mut survey).deserialize(document).map_err(explain)?;
    }

    let mut builder = Builder {
        text,
        line_ends: text.match_indices('\n').map(|(offset, _)| offset).collect(),
        line: 1,
        shapes: survey.shapes.into_iter().enumerate(),
        failure,
    };
    let mut documents = Vec::new();
    for document in serde_yaml::Deserializer::from_str(text) {
        documents.push(builder.seed(Role::Value).deserialize(document).map_err(explain)?);
    }
    Ok(documents)
}

/// A node's type without its children, and its tag.
type Shape = (Value, Option<String>);

/// The first pass, which lists the nodes in the order in which they start.
struct Survey {
    shapes: Vec<Shape>,
    remaining_bytes: usize,
}

impl Survey {
    fn add<E: Error>(&mut self, value: Value, text_bytes: usize) -> Result<(), E> {
        let remaining = self.remaining_bytes.checked_sub(NODE_BYTES + text_bytes);
        self.remaining_bytes = remaining.ok_or_else(|| E::custom(TOO_MANY_ALIASES))?;
        self.shapes.push((value, None));
        Ok(())
    }

    fn add_scalar<E: Error>(&mut self, scalar_type: ScalarType) -> Result<(), E> {
        self.add(Value::Scalar(scalar_type), 0)
    }
}

impl<'de> DeserializeSeed<'de> for &mut Survey {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for &mut Survey {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a YAML value")
    }

    fn visit_unit<E: Error>(self) -> Result<(), E> {
        self.add_scalar(ScalarType::Null)
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<(), E> {
        self.add_scalar(ScalarType::Bool(value))
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<(), E> {
        self.visit_u128(value.into())
    }

    fn visit_u128<E: Error>(self, value: u128) -> Result<(), E> {
        self.add_scalar(ScalarType::Unsigned(value))
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<(), E> {
        self.visit_i128(value.into())
    }

    fn visit_i128<E: Error>(self, value: i128) -> Result<(), E> {
        self.add_scalar(ScalarType::Signed(value))
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<(), E> {
        self.add_scalar(ScalarType::Float(value))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<(), E> {
        self.add(Value::Scalar(ScalarType::Text), text.len())
    }

    fn visit_enum<A: EnumAccess<'de>>(self, tagged: A) -> Result<(), A::Error> {
        let index = self.shapes.len();
        let (tag, value) = tagged.variant::<String>()?;
        value.newtype_variant_seed(&mut *self)?;
        self.shapes[index].1 = Some(tag);
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        self.add::<A::Error>(Value::List(Vec::new()), 0)?;
        while list.next_element_seed(&mut *self)?.is_some() {}
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        self.add::<A::Error>(Value::Map(Vec::new()), 0)?;
        while map.next_key_seed(&mut *self)?.is_some() {
            map.next_value_seed(&mut *self)?;
        }
        Ok(())
    }
}

/// The second pass.
struct Builder<'a> {
    text: &'a str,
    line_ends: Vec<usize>,
    /// The line of the latest scalar that was lent from `text`.
    line: usize,
    shapes: std::iter::Enumerate<std::vec::IntoIter<Shape>>,
    /// The index of the node at which to fail, and the message.
    failure: Option<(usize, &'a str)>,
}

impl<'a> Builder<'a> {
    fn seed(&mut self, role: Role) -> NodeSeed<'_, 'a> {
        NodeSeed { builder: self, role, node: Node::default() }
    }
}

#[derive(Clone, Copy)]
enum Role {
    Key,
    Value,
    /// The value of a merge key.
    Merged,
}

struct NodeSeed<'b, 'a> {
    builder: &'b mut Builder<'a>,
    role: Role,
    node: Node,
}

impl NodeSeed<'_, '_> {
    /// Runs inside the visitor, so that serde_yaml gives an error the position of this node.
    fn finish<E: Error>(self) -> Result<Node, E> {
        let NodeSeed { builder, role, node } = self;
        if let Some((index, message)) = builder.failure
            && index == node.index
        {
            return Err(E::custom(message));
        }
        let is_mergeable = || match &node.value {
            Value::Map(_) => true,
            Value::List(items) => items.iter().all(Node::is_map),
            Value::Scalar(_) => node.is_null(),
        };
        match role {
            Role::Key if !matches!(node.value, Value::Scalar(_)) => {
                Err(E::custom("a key is not a string"))
            }
            Role::Merged if !is_mergeable() => {
                Err(E::custom("expected a mapping to merge, such as *NAME, or a list of them"))
            }
            Role::Key | Role::Value | Role::Merged => Ok(node),
        }
    }
}

impl<'de> DeserializeSeed<'de> for NodeSeed<'_, '_> {
    type Value = Node;

    fn deserialize<D: Deserializer<'de>>(mut self, deserializer: D) -> Result<Node, D::Error> {
        let (index, (value, tag)) =
            self.builder.shapes.next().expect("both passes read the same text");
        self.node = Node { value, tag, index, line: self.builder.line, ..Node::default() };
        match self.node.value {
            Value::Scalar(_) => deserializer.deserialize_str(self),
            Value::List(_) => deserializer.deserialize_seq(self),
            Value::Map(_) => deserializer.deserialize_map(self),
        }
    }
}

impl<'de> Visitor<'de> for NodeSeed<'_, '_> {
    type Value = Node;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a YAML value")
    }

    fn visit_str<E: Error>(mut self, text: &str) -> Result<Node, E> {
        self.node.text = text.to_owned();
        self.finish()
    }

    fn visit_borrowed_str<E: Error>(mut self, text: &'de str) -> Result<Node, E> {
        let file = self.builder.text;
        let offset = text.as_ptr().addr().wrapping_sub(file.as_ptr().addr());
        if let Some(before) = file.get(..offset) {
            self.builder.line = self.builder.line_ends.partition_point(|end| *end < offset) + 1;
            self.node.line = self.builder.line;
            self.node.is_plain = !before.ends_with(['"', '\'']);
        }
        self.visit_str(text)
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut list: A) -> Result<Node, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = list.next_element_seed(self.builder.seed(Role::Value))? {
            items.push(item);
        }
        self.node.line = items.first().map_or(self.node.line, |first| first.line);
        self.node.value = Value::List(items);
        self.finish()
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Node, A::Error> {
        let mut own = Vec::new();
        let mut merged = Vec::new();
        while let Some(key) = map.next_key_seed(self.builder.seed(Role::Key))? {
            if own.is_empty() && merged.is_empty() {
                self.node.line = key.line;
            }
            if key.text == MERGE_KEY && key.is_plain {
                merged.push(map.next_value_seed(self.builder.seed(Role::Merged))?);
            } else {
                own.push((key, map.next_value_seed(self.builder.seed(Role::Value))?));
            }
        }
        self.node.value = Value::Map(if merged.is_empty() { own } else { merge(own, merged) });
        self.finish()
    }
}

/// Adds the entries of the `merged` mappings and lists of mappings. A mapping's own keys win, and
/// then those of the earlier mapping.
fn merge(own: Vec<(Node, Node)>, merged: Vec<Node>) -> Vec<(Node, Node)> {
    let mut names: BTreeSet<String> = own.iter().map(|(key, _)| key.text.clone()).collect();
    let mut entries = Vec::new();
    let mut pending: Vec<Node> = merged.into_iter().rev().collect();
    while let Some(node) = pending.pop() {
        match node.value {
            Value::Scalar(_) => {}
            Value::List(mappings) => pending.extend(mappings.into_iter().rev()),
            Value::Map(mut inherited) => {
                // A key that repeats within one mapping stays repeated, for the reader to reject.
                inherited.retain(|(key, _)| !names.contains(&key.text));
                names.extend(inherited.iter().map(|(key, _)| key.text.clone()));
                entries.extend(inherited);
            }
        }
    }
    entries.extend(own);
    entries
}
