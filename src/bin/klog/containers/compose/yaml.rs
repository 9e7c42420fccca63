//! Parses a Compose file into a tree in which every value knows its file and line. Aliases and
//! merge keys are expanded.
//!
//! serde_yaml reports no positions, but it lends most strings from the input, and the address of
//! such a string gives its line.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::fmt;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, Error, MapAccess, SeqAccess, VariantAccess, Visitor,
};

use super::location::location;
use super::variables::Variables;
use crate::error::Failure;

/// The parser takes time quadratic in the number of open brackets.
const OPEN_BRACKETS_MAX: usize = 256;

/// A file, and the context in which its values are read.
pub struct Source {
    pub path: PathBuf,
    /// The base of relative paths.
    pub directory: PathBuf,
    pub variables: Rc<Variables>,
}

/// A YAML value. Cloning it does not copy its children.
#[derive(Clone)]
pub struct Node {
    pub value: Value,
    pub merge: Merge,
    pub source: Rc<Source>,
    line: usize,
}

#[derive(Clone)]
pub enum Value {
    Null,
    /// Any other scalar, before interpolation.
    Text(String),
    List(Rc<Vec<Node>>),
    Map(Rc<Vec<(String, Node)>>),
}

/// How a value combines with that of an earlier file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Merge {
    Extend,
    /// `!override`
    Override,
    /// `!reset`
    Reset,
}

impl Node {
    pub fn get(&self, key: &str) -> Option<&Node> {
        self.entries().iter().find(|(name, _)| name == key).map(|(_, node)| node)
    }

    pub fn entries(&self) -> &[(String, Node)] {
        if let Value::Map(entries) = &self.value { entries } else { &[] }
    }

    /// Returns the items of a list. Any other value except null counts as a list of one.
    pub fn items(&self) -> &[Node] {
        match &self.value {
            Value::Null => &[],
            Value::List(items) => items,
            Value::Text(_) | Value::Map(_) => std::slice::from_ref(self),
        }
    }

    pub fn location(&self) -> String {
        location(&self.source.path, self.line)
    }
}

/// Reads the documents of a file.
pub fn read(
    path: &Path,
    directory: &Path,
    variables: &Rc<Variables>,
) -> Result<Vec<Node>, Failure> {
    let text = variables.read(path)?;
    let source = Rc::new(Source {
        path: path.to_owned(),
        directory: directory.to_owned(),
        variables: Rc::clone(variables),
    });
    parse(&text, &source).map_err(|reason| Failure::usage(format!("{}: {reason}", path.display())))
}

/// Parses the config of a program into dotted keys below `key`, and their values. A list of strings
/// becomes one comma-separated value.
pub fn parse_flat(key: &str, text: &str) -> Result<Vec<(String, String)>, String> {
    let source = Rc::new(Source {
        path: PathBuf::new(),
        directory: PathBuf::new(),
        variables: Rc::default(),
    });
    let mut entries = Vec::new();
    for document in parse(text, &source)? {
        flatten(key, &document, &mut entries)?;
    }
    Ok(entries)
}

fn flatten(key: &str, node: &Node, entries: &mut Vec<(String, String)>) -> Result<(), String> {
    let key = key.trim_start_matches('.');
    node.source.variables.spend(key.len())?;
    let text =
        |node: &Node| if let Value::Text(text) = &node.value { Some(text.clone()) } else { None };
    match node.items().iter().map(text).collect::<Option<Vec<_>>>() {
        Some(texts) if texts.is_empty() => {}
        Some(texts) => entries.push((key.to_owned(), texts.join(","))),
        None if matches!(node.value, Value::List(_)) => {
            for (index, item) in node.items().iter().enumerate() {
                flatten(&format!("{key}.{index}"), item, entries)?;
            }
        }
        None => {
            for (name, child) in node.entries() {
                flatten(&format!("{key}.{name}"), child, entries)?;
            }
        }
    }
    Ok(())
}

pub fn parse(text: &str, source: &Rc<Source>) -> Result<Vec<Node>, String> {
    let mut open = 0_usize;
    for (line, number) in text.lines().zip(1..) {
        for byte in line.bytes() {
            open = (open + usize::from(b"[{".contains(&byte)))
                .saturating_sub(usize::from(b"]}".contains(&byte)));
            if open > OPEN_BRACKETS_MAX {
                return Err(format!(
                    "more than {OPEN_BRACKETS_MAX} brackets are open at line {number}"
                ));
            }
        }
    }

    let line_ends: Vec<usize> = text.match_indices('\n').map(|(offset, _)| offset).collect();
    let seed = NodeSeed { text, line_ends: &line_ends, line: &Cell::new(1), source };
    let explain = |error: serde_yaml::Error| {
        klog::internal::config::yaml::problem(text, &error)
            .replace("repetition limit exceeded", "the aliases expand too often")
    };
    serde_yaml::Deserializer::from_str(text)
        .map(|document| seed.deserialize(document).map_err(explain))
        .collect()
}

#[derive(Clone, Copy)]
struct NodeSeed<'a> {
    text: &'a str,
    line_ends: &'a [usize],
    /// The line of the latest string that was lent from `text`.
    line: &'a Cell<usize>,
    source: &'a Rc<Source>,
}

impl NodeSeed<'_> {
    fn node<E: Error>(self, value: Value, line: usize) -> Result<Node, E> {
        let bytes = if let Value::Text(text) = &value { text.len() } else { 0 };
        self.source.variables.spend(bytes).map_err(E::custom)?;
        Ok(Node { value, merge: Merge::Extend, source: Rc::clone(self.source), line })
    }
}

impl<'de> DeserializeSeed<'de> for NodeSeed<'_> {
    type Value = Node;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Node, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for NodeSeed<'_> {
    type Value = Node;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a YAML value")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Node, E> {
        self.node(Value::Text(text.to_owned()), self.line.get())
    }

    fn visit_borrowed_str<E: Error>(self, text: &'de str) -> Result<Node, E> {
        if let Some(offset) = text
            .as_ptr()
            .addr()
            .checked_sub(self.text.as_ptr().addr())
            .filter(|offset| *offset < self.text.len())
        {
            self.line.set(self.line_ends.partition_point(|end| *end < offset) + 1);
        }
        self.visit_str(text)
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Node, E> {
        self.visit_str(&value.to_string())
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Node, E> {
        self.visit_str(&value.to_string())
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Node, E> {
        self.visit_str(&value.to_string())
    }

    fn visit_i128<E: Error>(self, value: i128) -> Result<Node, E> {
        self.visit_str(&value.to_string())
    }

    fn visit_u128<E: Error>(self, value: u128) -> Result<Node, E> {
        self.visit_str(&value.to_string())
    }

    /// As in Compose, `1.10` becomes `1.1`.
    fn visit_f64<E: Error>(self, value: f64) -> Result<Node, E> {
        self.visit_str(&value.to_string())
    }

    fn visit_unit<E: Error>(self) -> Result<Node, E> {
        self.node(Value::Null, self.line.get())
    }

    fn visit_none<E: Error>(self) -> Result<Node, E> {
        self.visit_unit()
    }

    fn visit_enum<A: EnumAccess<'de>>(self, tagged: A) -> Result<Node, A::Error> {
        let (tag, value) = tagged.variant::<String>()?;
        let merge = match tag.as_str() {
            "override" => Merge::Override,
            "reset" => Merge::Reset,
            _ => Merge::Extend,
        };
        Ok(Node { merge, ..value.newtype_variant_seed(self)? })
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Node, A::Error> {
        let line = self.line.get();
        let mut items = Vec::new();
        while let Some(item) = list.next_element_seed(self)? {
            items.push(item);
        }
        let line = items.first().map_or(line, |first| first.line);
        self.node(Value::List(Rc::new(items)), line)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Node, A::Error> {
        let mut entries = Vec::new();
        let mut merged = Vec::<(String, Node)>::new();
        let mut names = BTreeSet::new();
        while let Some(Node { value: key, line, .. }) = map.next_key_seed(self)? {
            let node = Node { line, ..map.next_value_seed(self)? };
            match key {
                Value::Text(name) if name == "<<" => {
                    merged.extend(node.items().iter().flat_map(Node::entries).cloned())
                }
                Value::Text(name) => {
                    let is_new = names.insert(name.clone());
                    if !is_new {
                        return Err(A::Error::custom(format!(
                            "line {line} repeats the key '{name}' of the mapping"
                        )));
                    }
                    entries.push((name, node));
                }
                Value::Null | Value::List(_) | Value::Map(_) => {
                    return Err(A::Error::custom("a key is not a string"));
                }
            }
        }

        // The mapping's own keys win, then the earlier of the merged mappings.
        for (name, node) in merged {
            let is_new = names.insert(name.clone());
            if is_new {
                entries.push((name, node));
            }
        }
        let line = entries.first().map_or(self.line.get(), |(_, first)| first.line);
        self.node(Value::Map(Rc::new(entries)), line)
    }
}
