//! The tree that writes random values.

use std::collections::HashSet;
use std::ops::RangeInclusive;

use super::number::Number;
use super::random::Random;
use super::text::Text;
use crate::schema::avro::binary::{write_bytes, write_long};
use crate::schema::json::{close, write_scalar};

/// Nested lists stop growing past this size.
pub(super) const VALUE_BYTES_MAX: usize = 16 << 20;
/// How often an item of a list is drawn until it differs from the earlier ones.
const UNIQUE_ATTEMPTS_MAX: usize = 100;

/// Writes a part of a value.
pub(in crate::schema) enum Node {
    Literal(Vec<u8>),
    Sequence(Vec<Node>),
    /// One of at least one node.
    Choice(Vec<Node>),
    /// A value, or sometimes the given encoding of null.
    Nullable(Box<Node>, Vec<u8>),
    JsonObject(Vec<Member>),
    List(Box<List>),
    Number(Number),
    JsonString(Text),
    AvroString(Text),
    /// This many random bytes.
    Bytes(usize),
}

/// A member of a JSON object.
pub(in crate::schema) struct Member {
    /// Writes the name, the colon and the value.
    pub node: Node,
    pub is_optional: bool,
}

/// An array or a map.
pub(in crate::schema) struct List {
    pub item: Node,
    pub count: RangeInclusive<usize>,
    /// What can precede an item of a map. Has at least as many entries as `count` allows.
    pub keys: Vec<Vec<u8>>,
    pub layout: ListLayout,
}

#[derive(Clone, Copy, PartialEq)]
pub(in crate::schema) enum ListLayout {
    JsonArray,
    /// An array without duplicates.
    JsonSet,
    JsonObject,
    AvroBlock,
}

impl Node {
    pub fn literal(text: &str) -> Node {
        Node::Literal(text.into())
    }

    pub fn json_boolean() -> Node {
        Node::Choice(vec![Node::literal("true"), Node::literal("false")])
    }

    /// Returns a JSON array with one item from each node.
    pub fn json_tuple(items: Vec<Node>) -> Node {
        let mut parts = vec![Node::literal("[")];
        for item in items {
            if parts.len() > 1 {
                parts.push(Node::literal(","));
            }
            parts.push(item);
        }
        parts.push(Node::literal("]"));
        Node::Sequence(parts)
    }

    /// Returns a choice among `count` different results of `write`, or why there are fewer.
    pub fn distinct(count: usize, write: &mut dyn FnMut(&mut Vec<u8>)) -> Result<Node, String> {
        /// A domain of exactly `count` values yields its last one after about `count` draws.
        const MISSES_PER_VALUE: usize = 30;
        let mut seen = HashSet::new();
        let mut literals = Vec::new();
        let mut misses = 0;
        while literals.len() < count {
            let mut value = Vec::new();
            write(&mut value);
            let is_new = seen.insert(value.clone());
            if is_new {
                literals.push(Node::Literal(value));
                misses = 0;
                continue;
            }
            misses += 1;
            if misses > MISSES_PER_VALUE * literals.len() {
                let found = literals.len();
                return Err(format!("found only {found} different values; lower --keys"));
            }
        }
        Ok(Node::Choice(literals))
    }

    pub fn write(&self, random: &mut Random, out: &mut Vec<u8>) {
        match self {
            Node::Literal(bytes) => out.extend_from_slice(bytes),
            Node::Sequence(nodes) => {
                for node in nodes {
                    node.write(random, out);
                }
            }
            Node::Choice(nodes) => random.pick(nodes).write(random, out),
            Node::Nullable(node, null) => {
                if random.has_optional() {
                    node.write(random, out);
                } else {
                    out.extend_from_slice(null);
                }
            }
            Node::JsonObject(members) => {
                out.push(b'{');
                for member in members {
                    if !member.is_optional || random.has_optional() {
                        member.node.write(random, out);
                        out.push(b',');
                    }
                }
                close(b'}', out);
            }
            Node::List(list) => list.write(random, out),
            Node::Number(number) => number.write(random, out),
            Node::JsonString(text) => write_scalar(text.draw(random), out),
            Node::AvroString(text) => write_bytes(text.draw(random).as_bytes(), out),
            Node::Bytes(len) => {
                let start = out.len();
                out.resize(start + len, 0);
                random.rng.fill(&mut out[start..]);
            }
        }
    }
}

impl Member {
    pub fn new(name: &str, value: Node, is_optional: bool) -> Member {
        Member { node: Node::Sequence(vec![Node::Literal(json_name(name)), value]), is_optional }
    }
}

impl List {
    fn write(&self, random: &mut Random, out: &mut Vec<u8>) {
        let count = random.rng.usize(self.count.clone());
        let first_key = random.rng.usize(..self.keys.len().max(1));
        let mut keys = self.keys.iter().cycle().skip(first_key);
        let person = random.person;
        let mut seen = HashSet::new();
        match self.layout {
            ListLayout::JsonArray | ListLayout::JsonSet => out.push(b'['),
            ListLayout::JsonObject => out.push(b'{'),
            ListLayout::AvroBlock if count > 0 => write_long(count as i64, out),
            ListLayout::AvroBlock => (),
        }

        for _ in 0..count {
            if out.len() > VALUE_BYTES_MAX {
                break;
            }
            if let Some(key) = keys.next() {
                out.extend_from_slice(key);
            }
            if self.layout == ListLayout::JsonSet {
                self.write_unique(&mut seen, random, out);
                continue;
            }
            random.next_person();
            self.item.write(random, out);
            if self.layout != ListLayout::AvroBlock {
                out.push(b',');
            }
        }

        random.person = person;
        match self.layout {
            ListLayout::JsonArray | ListLayout::JsonSet => close(b']', out),
            ListLayout::JsonObject => close(b'}', out),
            ListLayout::AvroBlock => out.push(0),
        }
    }

    /// Writes an item that is not in `seen`, or nothing if none is found.
    fn write_unique(&self, seen: &mut HashSet<Vec<u8>>, random: &mut Random, out: &mut Vec<u8>) {
        let start = out.len();
        for _ in 0..UNIQUE_ATTEMPTS_MAX {
            random.next_person();
            self.item.write(random, out);
            let is_new = seen.insert(out[start..].to_vec());
            if is_new {
                out.push(b',');
                return;
            }
            out.truncate(start);
        }
    }
}

/// Returns the quoted name of a member, with its colon.
pub(in crate::schema) fn json_name(name: &str) -> Vec<u8> {
    let mut text = Vec::new();
    write_scalar(name, &mut text);
    text.push(b':');
    text
}
