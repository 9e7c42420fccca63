//! An index of JSON text, from which values are built only when an expression reads them.

use super::number::Number;
use super::value::{Array, Object, Text, Value};
use crate::records::json::{self, Scanner, SyntaxError};

/// Valid JSON and the position of each value in it.
pub(super) struct Document<'a> {
    text: &'a str,
    /// One for each value, in the order of the text.
    entries: Vec<Entry>,
    depth: usize,
    has_escapes: bool,
}

#[derive(Clone, Copy)]
struct Entry {
    /// The quoted name of an object's member. Empty and at `start` for other values.
    name_start: u32,
    name_end: u32,
    start: u32,
    end: u32,
    /// The index of the first entry that is not nested in this one.
    next: u32,
}

/// A value in a [`Document`].
#[derive(Clone, Copy)]
pub(super) struct Node<'a> {
    document: &'a Document<'a>,
    index: u32,
}

impl<'a> Document<'a> {
    /// Accepts what [`json::is_valid`] does. `text` is shorter than 4 GiB, like any record.
    pub fn parse(text: &'a str) -> Result<Document<'a>, SyntaxError> {
        let mut document = Document {
            text,
            entries: Vec::with_capacity(text.len() / 12 + 1),
            depth: 0,
            has_escapes: memchr::memchr(b'\\', text.as_bytes()).is_some(),
        };
        let mut scanner = Scanner::new(text.as_bytes());
        document.add_value(&mut scanner, None, 0)?;
        if !scanner.is_at_end() {
            return Err(SyntaxError::Expected("the end of the text"));
        }
        Ok(document)
    }

    #[inline(always)]
    fn add_value(
        &mut self,
        scanner: &mut Scanner<'_>,
        name: Option<(u32, u32)>,
        depth: usize,
    ) -> Result<(), SyntaxError> {
        let first = scanner.next_token()?;
        let start = scanner.at as u32;
        let (name_start, name_end) = name.unwrap_or((start, start));
        let mut entry = Entry { name_start, name_end, start, end: 0, next: 0 };
        if matches!(first, b'{' | b'[') {
            self.entries.push(entry);
            return self.add_children(scanner, first == b'{', depth);
        }
        scanner.skip_value(depth)?;
        entry.end = scanner.at as u32;
        entry.next = self.entries.len() as u32 + 1;
        self.entries.push(entry);
        Ok(())
    }

    /// Adds the contents of the last entry.
    #[inline(never)]
    fn add_children(
        &mut self,
        scanner: &mut Scanner<'_>,
        is_object: bool,
        depth: usize,
    ) -> Result<(), SyntaxError> {
        let index = self.entries.len() - 1;
        self.depth = self.depth.max(depth + 1);
        scanner.enter(depth)?;
        let mut is_first = true;
        while scanner.has_child(if is_object { b'}' } else { b']' }, is_first)? {
            is_first = false;
            let name = if is_object { Some(scanner.member_name()?) } else { None };
            let name = name.map(|range| (range.start as u32, range.end as u32));
            self.add_value(scanner, name, depth + 1)?;
        }
        self.entries[index].end = scanner.at as u32;
        self.entries[index].next = self.entries.len() as u32;
        Ok(())
    }

    pub fn root(&self) -> Node<'_> {
        Node { document: self, index: 0 }
    }
}

impl<'a> Node<'a> {
    pub fn value(self) -> Value<'a> {
        let json = self.json();
        match json.as_bytes().first() {
            Some(b'"') => Value::String(self.decode(json)),
            Some(b'{') => Value::Object(Object::Parsed(self)),
            Some(b'[') => Value::Array(Array::Parsed(self)),
            Some(b't') => Value::Bool(true),
            Some(b'f') => Value::Bool(false),
            Some(b'n') | None => Value::Null,
            Some(_) => Value::Number(Number::of_json(json)),
        }
    }

    /// Returns the value as it is written.
    pub fn json(self) -> &'a str {
        self.slice(self.entry().start, self.entry().end)
    }

    /// Returns the name of an object's member.
    pub fn name(self) -> Text<'a> {
        self.decode(self.slice(self.entry().name_start, self.entry().name_end))
    }

    /// Returns an upper bound of the levels of arrays and objects in the value.
    pub fn depth(self) -> usize {
        self.document.depth
    }

    pub fn is(self, other: Node<'_>) -> bool {
        std::ptr::eq(self.entry(), other.entry())
    }

    pub fn children(self) -> impl Iterator<Item = Node<'a>> {
        let end = self.entry().next;
        let mut index = self.index + 1;
        std::iter::from_fn(move || {
            if index == end {
                return None;
            }
            let child = Node { document: self.document, index };
            index = child.entry().next;
            Some(child)
        })
    }

    /// Of two members with one name, the last counts.
    pub fn member(self, name: &str) -> Option<Node<'a>> {
        let has_name = |child: &Node<'a>| {
            let written = child.written_name();
            // An escape is longer than the character that it stands for.
            if self.document.has_escapes && written.len() >= name.len() && written.contains(&b'\\')
            {
                return *child.name() == *name;
            }
            written == name.as_bytes()
        };
        self.children().filter(has_name).last()
    }

    /// Returns true if a quick test shows that no two members have the same name.
    pub fn has_distinct_names(self) -> bool {
        const MEMBERS_MAX: usize = 64;
        let mut seen = 0_u128;
        for (count, child) in self.children().enumerate() {
            let name = child.written_name();
            if count == MEMBERS_MAX || (self.document.has_escapes && name.contains(&b'\\')) {
                return false;
            }
            let byte = |at: Option<&u8>| at.map_or(0, |byte| usize::from(*byte));
            let bit = 1 << ((name.len() * 29 + byte(name.first()) * 7 + byte(name.last())) % 128);
            let mut earlier = self.children().take(count);
            if seen & bit != 0 && earlier.any(|other| other.written_name() == name) {
                return false;
            }
            seen |= bit;
        }
        true
    }

    /// Returns the punctuation and whitespace of an array or object: for each child what precedes
    /// it and what follows its name, and then what follows the last child.
    pub fn layout(self) -> (Vec<(&'a str, &'a str)>, &'a str) {
        let mut gaps = Vec::new();
        let mut end = self.entry().start;
        for child in self.children().map(Node::entry) {
            gaps.push((self.slice(end, child.name_start), self.slice(child.name_end, child.start)));
            end = child.end;
        }
        (gaps, self.slice(end, self.entry().end))
    }

    fn entry(self) -> &'a Entry {
        &self.document.entries[self.index as usize]
    }

    fn slice(self, start: u32, end: u32) -> &'a str {
        &self.document.text[start as usize..end as usize]
    }

    fn written_name(self) -> &'a [u8] {
        let entry = self.entry();
        &self.document.text.as_bytes()[entry.name_start as usize + 1..entry.name_end as usize - 1]
    }

    fn decode(self, quoted: &'a str) -> Text<'a> {
        if self.document.has_escapes && quoted.contains('\\') {
            Text::decoded(json::lossy_text(quoted), quoted)
        } else {
            Text::Borrowed(&quoted[1..quoted.len() - 1])
        }
    }
}
