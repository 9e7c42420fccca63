//! Parses a Compose file into a tree in which every value knows its file and line.

use std::path::{Path, PathBuf};
use std::rc::Rc;

use super::location::location;
use super::variables::Variables;
use crate::cluster::containers::ContainerError;
use crate::config::yaml::{self, ScalarType};

/// A file, and the context in which its values are read.
pub struct ComposeFile {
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
    pub source: Rc<ComposeFile>,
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
) -> Result<Vec<Node>, ContainerError> {
    let text = variables.read(path)?;
    let source = Rc::new(ComposeFile {
        path: path.to_owned(),
        directory: directory.to_owned(),
        variables: Rc::clone(variables),
    });
    parse(&text, &source)
        .map_err(|reason| ContainerError::new(format!("{}: {reason}", path.display())))
}

/// Parses the config of a program into dotted keys below `key`, and their values. A list of strings
/// becomes one comma-separated value.
pub fn parse_flat(key: &str, text: &str) -> Result<Vec<(String, String)>, String> {
    let source = Rc::new(ComposeFile {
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

pub fn parse(text: &str, source: &Rc<ComposeFile>) -> Result<Vec<Node>, String> {
    yaml::documents(text)?.iter().map(|document| convert(document, source)).collect()
}

fn convert(node: &yaml::Node, source: &Rc<ComposeFile>) -> Result<Node, String> {
    let value = match &node.value {
        yaml::Value::Scalar(scalar_type) => scalar(*scalar_type, node),
        yaml::Value::List(items) => {
            let items = items.iter().map(|item| convert(item, source));
            Value::List(Rc::new(items.collect::<Result<_, _>>()?))
        }
        yaml::Value::Map(pairs) => {
            let mut entries = Vec::new();
            for (yaml::Node { text: name, line, .. }, value) in pairs {
                source.variables.spend(name.len())?;
                entries.push((name.clone(), Node { line: *line, ..convert(value, source)? }));
            }
            Value::Map(Rc::new(entries))
        }
    };
    source.variables.spend(node.text.len())?;
    let merge = match node.tag.as_deref() {
        Some("override") => Merge::Override,
        Some("reset") => Merge::Reset,
        Some(_) | None => Merge::Extend,
    };
    Ok(Node { value, merge, source: Rc::clone(source), line: node.line })
}

/// As in Compose, an unquoted number loses its spelling: `1.10` becomes `1.1`.
fn scalar(scalar_type: ScalarType, node: &yaml::Node) -> Value {
    Value::Text(match scalar_type {
        ScalarType::Null => return Value::Null,
        ScalarType::Bool(value) => value.to_string(),
        ScalarType::Unsigned(value) => value.to_string(),
        ScalarType::Signed(value) => value.to_string(),
        ScalarType::Float(value) => value.to_string(),
        ScalarType::Text => match legacy_integer(&node.text) {
            Some(value) if node.is_plain => value.to_string(),
            Some(_) | None => node.text.clone(),
        },
    })
}

/// Parses the integers of YAML 1.1 that Compose still reads: `1_000`, and the octal `010`.
fn legacy_integer(text: &str) -> Option<i64> {
    if text.starts_with('_') {
        return None;
    }
    let digits = text.replace('_', "");
    if digits.trim_start_matches(['+', '-']).starts_with('0')
        && let Ok(octal) = i64::from_str_radix(&digits, 8)
    {
        return Some(octal);
    }
    digits.parse().ok()
}
