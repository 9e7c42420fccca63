//! An index of JSON text, from which values are built only when an expression reads them.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashMap};
use std::ops::Range;

use super::text::Text;
use crate::records::json::{self, Observer, Scanner, SyntaxError};

/// A search among the children of a value is linear, unless the value has more entries than this
/// and the document has had this many such searches.
const LARGE_ENTRIES_MIN: u32 = 512;
const LINEAR_SEARCHES_MAX: u32 = 16;

/// Valid JSON and the position of each value in it.
pub(super) struct Document<'a> {
    text: &'a str,
    /// One for each value, in the order of the text.
    entries: Entries,
    depth: usize,
    has_escapes: bool,
    /// Whether there is whitespace between tokens, or before the first.
    has_whitespace: bool,
    large_searches_count: Cell<u32>,
    /// By the index of their parent's entry.
    children: RefCell<BTreeMap<u32, Children>>,
}

/// The entries of the children of a large array or object.
struct Children {
    in_order: Vec<u32>,
    by_name: HashMap<String, u32>,
}

#[derive(Clone, Copy)]
struct Entry {
    /// The quoted name of an object's member. Empty for other values.
    name_start: u32,
    name_end: u32,
    start: u32,
    end: u32,
    /// The index of the first entry that is not nested in this one.
    next: u32,
}

/// A list whose memory the thread reuses for its next document.
struct Entries(Vec<Entry>);

thread_local! {
    static SPARE_ENTRIES: Cell<Vec<Entry>> = const { Cell::new(Vec::new()) };
}

impl Entries {
    /// A thread does not keep the memory of a larger list.
    const SPARE_CAPACITY_MAX: usize = 4096;

    fn new() -> Entries {
        Entries(SPARE_ENTRIES.take())
    }
}

impl Drop for Entries {
    fn drop(&mut self) {
        if self.0.capacity() <= Entries::SPARE_CAPACITY_MAX {
            self.0.clear();
            SPARE_ENTRIES.set(std::mem::take(&mut self.0));
        }
    }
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
        let mut scanner = Scanner::new(text.as_bytes());
        let mut indexer = Indexer { entries: Entries::new(), open: 0, depth: 0, depth_max: 0 };
        scanner.visit_value(0, &mut indexer)?;
        let has_whitespace = scanner.has_whitespace;
        if !scanner.is_at_end() {
            return Err(SyntaxError::Expected("the end of the text"));
        }
        let has_escapes = scanner.has_escapes;
        Ok(Document {
            text,
            entries: indexer.entries,
            depth: indexer.depth_max,
            has_escapes,
            has_whitespace,
            large_searches_count: Cell::new(0),
            children: RefCell::default(),
        })
    }

    pub fn root(&self) -> Node<'_> {
        Node { document: self, index: 0 }
    }
}

impl<'a> Node<'a> {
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

    /// Returns false if the value certainly has no whitespace between its tokens.
    pub fn may_have_whitespace(self) -> bool {
        self.document.has_whitespace
    }

    /// Returns the value and all that are nested in it.
    pub fn parts(self) -> impl Iterator<Item = Node<'a>> {
        (self.index..self.entry().next).map(move |index| Node { index, ..self })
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

    pub fn len(self) -> usize {
        self.look_up(|children| children.in_order.len()).unwrap_or_else(|| self.children().count())
    }

    pub fn item(self, position: usize) -> Option<Node<'a>> {
        match self.look_up(|children| children.in_order.get(position).copied()) {
            Some(index) => Some(Node { index: index?, ..self }),
            None => self.children().nth(position),
        }
    }

    /// Returns `None` unless a table of the children pays.
    #[inline]
    fn look_up<T>(self, find: impl FnOnce(&Children) -> T) -> Option<T> {
        if self.entry().next - self.index < LARGE_ENTRIES_MIN {
            return None;
        }
        let count = &self.document.large_searches_count;
        if count.get() < LINEAR_SEARCHES_MAX {
            count.set(count.get() + 1);
            return None;
        }
        let mut tables = self.document.children.borrow_mut();
        Some(find(tables.entry(self.index).or_insert_with(|| self.table())))
    }

    #[cold]
    fn table(self) -> Children {
        let members = self.children().filter(|child| child.entry().name_end > 0);
        Children {
            in_order: self.children().map(|child| child.index).collect(),
            by_name: members.map(|child| (child.name().to_string(), child.index)).collect(),
        }
    }

    /// Of two members with one name, the last counts.
    pub fn member(self, name: &str) -> Option<Node<'a>> {
        if let Some(index) = self.look_up(|children| children.by_name.get(name).copied()) {
            return Some(Node { index: index?, ..self });
        }
        let has_name = |child: &Node<'a>| {
            let entry = child.entry();
            let written_len = (entry.name_end - entry.name_start) as usize - 2;
            if written_len != name.len() && !self.document.has_escapes {
                return false;
            }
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
            gaps.push(if child.name_end == 0 {
                (self.slice(end, child.start), "")
            } else {
                (self.slice(end, child.name_start), self.slice(child.name_end, child.start))
            });
            end = child.end;
        }
        (gaps, self.slice(end, self.entry().end))
    }

    fn entry(self) -> &'a Entry {
        &self.document.entries.0[self.index as usize]
    }

    fn slice(self, start: u32, end: u32) -> &'a str {
        &self.document.text[start as usize..end as usize]
    }

    fn written_name(self) -> &'a [u8] {
        let entry = self.entry();
        &self.document.text.as_bytes()[entry.name_start as usize + 1..entry.name_end as usize - 1]
    }

    pub fn decode(self, quoted: &'a str) -> Text<'a> {
        if self.document.has_escapes && quoted.contains('\\') {
            Text::decoded(json::lossy_text(quoted), quoted)
        } else {
            Text::Borrowed(&quoted[1..quoted.len() - 1])
        }
    }
}

struct Indexer {
    entries: Entries,
    /// The innermost open entry. Until it is closed, its `next` is the entry around it.
    open: u32,
    depth: usize,
    depth_max: usize,
}

impl Indexer {
    #[inline(always)]
    fn push(&mut self, name: Range<usize>, value: Range<usize>, next: u32) {
        self.entries.0.push(Entry {
            name_start: name.start as u32,
            name_end: name.end as u32,
            start: value.start as u32,
            end: value.end as u32,
            next,
        });
    }
}

impl Observer for Indexer {
    #[inline(always)]
    fn scalar(&mut self, name: Range<usize>, value: Range<usize>) {
        self.push(name, value, self.entries.0.len() as u32 + 1);
    }

    #[inline(always)]
    fn open(&mut self, name: Range<usize>, start: usize) {
        let outer = std::mem::replace(&mut self.open, self.entries.0.len() as u32);
        self.push(name, start..start, outer);
        self.depth += 1;
        self.depth_max = self.depth_max.max(self.depth);
    }

    #[inline(always)]
    fn close(&mut self, end: usize) {
        let next = self.entries.0.len() as u32;
        let entry = &mut self.entries.0[self.open as usize];
        entry.end = end as u32;
        self.open = std::mem::replace(&mut entry.next, next);
        self.depth -= 1;
    }
}
