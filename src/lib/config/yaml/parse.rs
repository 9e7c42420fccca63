//! Builds [`Node`]s from the parser's events, within limits on depth and on the expansion of aliases.

use std::collections::{BTreeMap, BTreeSet};

use granit_parser::{ErrorKind, Event, Parser, ScalarStyle, Tag};

use super::message::problem;
use super::tree::{Node, ScalarType, Value};

const MERGE_KEY: &str = "<<";
const DEPTH_MAX: usize = 128;
const TOO_DEEP: &str = "the values are nested more than 128 levels deep";
/// What a node costs besides its text.
const NODE_BYTES: usize = 64;
/// The copies that anchors and aliases need may cost this much, plus a multiple of the file's size.
const COPIED_BYTES_BASE: usize = 16 << 20;
const EXPANSION_FACTOR: usize = 128;

/// A node with its size. Aliases count as what they expand to.
#[derive(Clone)]
struct Measured {
    node: Node,
    bytes: usize,
    height: usize,
}

/// A list or mapping whose end has not been read.
struct Open {
    measured: Measured,
    anchor: usize,
    /// For a mapping, keys and values in turn.
    children: Vec<Node>,
}

struct Builder<'a> {
    text: &'a str,
    open: Vec<Open>,
    anchors: BTreeMap<usize, Measured>,
    remaining_bytes: usize,
    documents: Vec<Node>,
}

/// Parses all documents of a file.
///
/// # Errors
///
/// Returns a message that names the problem and its line, and quotes no password.
pub fn documents(text: &str) -> Result<Vec<Node>, String> {
    let mut builder = Builder {
        text,
        open: Vec::new(),
        anchors: BTreeMap::new(),
        remaining_bytes: COPIED_BYTES_BASE + text.len().saturating_mul(EXPANSION_FACTOR),
        documents: Vec::new(),
    };
    for (index, event) in Parser::new_from_str(text).enumerate() {
        let (event, span) = event.map_err(|error| {
            let is_deep = matches!(error.kind(), ErrorKind::RecursionLimitExceeded);
            let message = if is_deep { TOO_DEEP.to_owned() } else { error.info() };
            problem(text, &message, error.marker().line(), error.marker().col() + 1)
        })?;
        let at = Node {
            line: span.start.line(),
            column: span.start.col() + 1,
            index,
            ..Node::default()
        };
        builder.read(event, at)?;
    }
    Ok(builder.documents)
}

impl Builder<'_> {
    /// `at` is an empty node with the position of the event.
    fn read(&mut self, event: Event<'_>, mut at: Node) -> Result<(), String> {
        at.tag =
            event.tag().filter(|tag| !tag.is_yaml_core_schema()).map(|tag| tag.suffix().to_owned());
        match event {
            Event::Scalar { value, style, anchor_id, tag, .. } => {
                at.is_plain = matches!(style, ScalarStyle::Plain { .. });
                if !matches!(style, ScalarStyle::Plain { implicit: true, .. }) {
                    at.text = value.into_owned();
                }
                let is_typed = match tag.as_deref().and_then(Tag::core_suffix) {
                    Some(name) => name != "str",
                    None => at.is_plain,
                };
                at.value = Value::Scalar(if is_typed {
                    ScalarType::of_plain(&at.text)
                } else {
                    ScalarType::Text
                });
                let bytes = NODE_BYTES + at.text.len();
                self.add(Measured { node: at, bytes, height: 0 }, anchor_id)
            }
            Event::SequenceStart { anchor_id, .. } => {
                self.start(Node { value: Value::List(Vec::new()), ..at }, anchor_id)
            }
            Event::MappingStart { anchor_id, .. } => {
                self.start(Node { value: Value::Map(Vec::new()), ..at }, anchor_id)
            }
            Event::SequenceEnd { .. } | Event::MappingEnd { .. } => self.end(),
            Event::Alias { anchor_id, .. } => {
                let Some(anchored) = self.anchors.get(&anchor_id).cloned() else {
                    return Err(self.error("the alias is inside its own anchor", &at));
                };
                if self.open.len() + anchored.height > DEPTH_MAX {
                    return Err(self.error(TOO_DEEP, &at));
                }
                self.spend(anchored.bytes, &at)?;
                self.add(anchored, 0)
            }
            _ => Ok(()),
        }
    }

    fn start(&mut self, node: Node, anchor: usize) -> Result<(), String> {
        if self.open.len() == DEPTH_MAX {
            return Err(self.error(TOO_DEEP, &node));
        }
        let measured = Measured { node, bytes: NODE_BYTES, height: 1 };
        self.open.push(Open { measured, anchor, children: Vec::new() });
        Ok(())
    }

    fn end(&mut self) -> Result<(), String> {
        let Some(Open { mut measured, anchor, children }) = self.open.pop() else { return Ok(()) };
        measured.node.value = if measured.node.is_map() {
            Value::Map(self.entries(children)?)
        } else {
            Value::List(children)
        };
        self.add(measured, anchor)
    }

    /// Adds a complete node to its parent. The anchor 0 is none.
    fn add(&mut self, measured: Measured, anchor: usize) -> Result<(), String> {
        if anchor != 0 {
            self.spend(measured.bytes, &measured.node)?;
            self.anchors.insert(anchor, measured.clone());
        }
        let Some(parent) = self.open.last_mut() else {
            self.documents.push(measured.node);
            return Ok(());
        };
        parent.measured.bytes += measured.bytes;
        parent.measured.height = parent.measured.height.max(measured.height + 1);
        parent.children.push(measured.node);
        Ok(())
    }

    /// Pairs the children of a mapping, and expands its merge keys.
    fn entries(&self, children: Vec<Node>) -> Result<Vec<(Node, Node)>, String> {
        let mut own = Vec::with_capacity(children.len() / 2);
        let mut merged = Vec::new();
        let mut children = children.into_iter();
        while let Some((key, value)) = children.next().zip(children.next()) {
            if !matches!(key.value, Value::Scalar(_)) {
                return Err(self.error("a key is not a string", &key));
            }
            if key.text != MERGE_KEY || !key.is_plain {
                own.push((key, value));
            } else if is_mergeable(&value) {
                merged.push(value);
            } else {
                return Err(self.error(
                    "expected a mapping to merge, such as *NAME, or a list of them",
                    &value,
                ));
            }
        }

        let mut names = BTreeSet::new();
        if let Some((key, _)) = own.iter().find(|(key, _)| !names.insert(&key.text)) {
            return Err(self.error(&format!("duplicate key '{}'", key.text), key));
        }
        Ok(if merged.is_empty() { own } else { merge(own, merged) })
    }

    fn spend(&mut self, bytes: usize, at: &Node) -> Result<(), String> {
        let remaining = self.remaining_bytes.checked_sub(bytes);
        self.remaining_bytes =
            remaining.ok_or_else(|| self.error("the aliases expand too often", at))?;
        Ok(())
    }

    fn error(&self, message: &str, at: &Node) -> String {
        problem(self.text, message, at.line, at.column)
    }
}

fn is_mergeable(node: &Node) -> bool {
    match &node.value {
        Value::Map(_) => true,
        Value::List(items) => items.iter().all(Node::is_map),
        Value::Scalar(_) => node.is_null(),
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
            Value::Map(inherited) => {
                entries.extend(
                    inherited.into_iter().filter(|(key, _)| names.insert(key.text.clone())),
                );
            }
        }
    }
    entries.extend(own);
    entries
}
