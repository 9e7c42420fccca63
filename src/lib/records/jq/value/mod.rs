//! The values of an expression. They borrow from the record, and are copied when they change.

mod assigned;
pub(super) mod exception;
mod parts;

use std::ops::Deref;
use std::rc::Rc;

use indexmap::IndexMap;

pub(super) use self::assigned::Assigned;
use self::exception::{Exception, Outcome};
use super::document::Node;
use super::memory::{self, Charge};
use super::number::Number;
use super::text::Text;

/// Bounds the recursion of everything that walks a value. A record nests at most 512 levels.
pub(super) const DEPTH_MAX: usize = 600;
/// The maximum length of an array, and number of results for one record.
pub(super) const ITEMS_MAX: usize = 1 << 23;

/// A filter that maps its input and the values of its arguments to one output.
pub(super) type Builtin = for<'a> fn(Value<'a>, &[Value<'a>]) -> Outcome<'a>;

#[derive(Clone, Default)]
pub(super) enum Value<'a> {
    #[default]
    Null,
    Bool(bool),
    Number(Number<'a>),
    String(Text<'a>),
    Array(Array<'a>),
    Object(Object<'a>),
}

#[derive(Clone)]
pub(super) enum Array<'a> {
    Parsed(Node<'a>),
    Built(Rc<Items<'a>>),
}

#[derive(Clone, Default)]
pub(super) struct Items<'a> {
    values: Vec<Value<'a>>,
    /// At least the depth of each value.
    depth: usize,
    /// The array that this one is an edited copy of.
    pub source: Option<Node<'a>>,
    /// Whether these are the record's headers, which have names.
    pub are_headers: bool,
    charge: Charge,
}

#[derive(Clone)]
pub(super) enum Object<'a> {
    Parsed(Node<'a>),
    Lazy(&'a dyn LazyObject, Guard),
    Assigned(Rc<Assigned<'a>>),
    Built(Rc<Members<'a>>),
}

/// A record or a header, as an object.
pub(super) trait LazyObject {
    /// Returns each name that the object can have, in order.
    fn names(&self) -> &'static [&'static str];
    fn member(&self, name: &str) -> Option<Value<'_>>;
    /// Returns `.headers.NAME` of a record, without building the array.
    fn header(&self, _name: &str) -> Option<Value<'_>> {
        None
    }
}

/// Whether an object is a record, and which of its members must not be binary when they are used.
#[derive(Clone, Copy, Default)]
pub(super) struct Guard {
    pub is_record: bool,
    pub key: bool,
    pub value: bool,
}

#[derive(Clone, Default)]
pub(super) struct Members<'a> {
    /// A removed member stays as `None`, because closing each gap would take quadratic time.
    map: IndexMap<Text<'a>, Option<Value<'a>>, foldhash::fast::RandomState>,
    removed_count: usize,
    charge: Charge,
    /// At least the depth of each value.
    depth: usize,
    /// Guards only the members that are binary.
    guard: Guard,
    /// The object that this one is an edited copy of.
    pub source: Option<Node<'a>>,
}

impl<'a> Value<'a> {
    pub fn type_name(&self) -> &'static str {
        match self {
            Value::Null => "null",
            Value::Bool(_) => "boolean",
            Value::Number(_) => "number",
            Value::String(_) => "string",
            Value::Array(_) => "array",
            Value::Object(_) => "object",
        }
    }

    pub fn is_true(&self) -> bool {
        !matches!(self, Value::Null | Value::Bool(false))
    }

    pub fn is_null(&self) -> bool {
        matches!(self, Value::Null)
    }

    pub fn is_container(&self) -> bool {
        matches!(self, Value::Array(_) | Value::Object(_))
    }

    pub fn is_record(&self) -> bool {
        match self {
            Value::Object(Object::Lazy(_, guard)) => guard.is_record,
            Value::Object(Object::Assigned(_)) => true,
            Value::Object(Object::Built(members)) => members.guard.is_record,
            _ => false,
        }
    }

    pub fn as_str(&self) -> Option<&str> {
        if let Value::String(text) = self { Some(text) } else { None }
    }

    /// Returns the value as the name of an object's member.
    pub fn as_name(&self) -> Outcome<'a, Text<'a>> {
        match self {
            Value::String(name) => Ok(name.clone()),
            _ => Err(Exception::error("Cannot use %v as object key", &[self])),
        }
    }

    /// Returns whether both are the same string, array or object, not only equal ones.
    pub fn is(&self, other: &Value<'a>) -> bool {
        match (self, other) {
            (Value::String(a), Value::String(b)) => std::ptr::eq::<str>(&**a, &**b),
            (Value::Array(Array::Parsed(a)), Value::Array(Array::Parsed(b)))
            | (Value::Object(Object::Parsed(a)), Value::Object(Object::Parsed(b))) => a.is(*b),
            (Value::Array(Array::Built(a)), Value::Array(Array::Built(b))) => Rc::ptr_eq(a, b),
            (Value::Object(Object::Built(a)), Value::Object(Object::Built(b))) => Rc::ptr_eq(a, b),
            (Value::Object(Object::Assigned(a)), Value::Object(Object::Assigned(b))) => {
                Rc::ptr_eq(a, b)
            }
            (Value::Object(Object::Lazy(a, _)), Value::Object(Object::Lazy(b, _))) => {
                std::ptr::addr_eq(*a, *b)
            }
            _ => false,
        }
    }

    pub fn as_f64(&self) -> Option<f64> {
        if let Value::Number(number) = self { Some(number.to_f64()) } else { None }
    }

    pub fn count(count: usize) -> Value<'a> {
        Value::from(count as i64)
    }

    pub fn object<const N: usize>(members: [(&'a str, Value<'a>); N]) -> Value<'a> {
        members.into_iter().map(|(name, value)| (Text::Borrowed(name), value)).collect()
    }

    /// Calls `each` with the index or name and the value of each child.
    pub fn for_each_child(
        &self,
        each: &mut dyn FnMut(Value<'a>, Value<'a>) -> Outcome<'a, ()>,
    ) -> Outcome<'a, ()> {
        match self {
            Value::Array(Array::Parsed(node)) => {
                let mut children = node.children().enumerate();
                children.try_for_each(|(index, child)| each(Value::count(index), child.value()))
            }
            Value::Array(Array::Built(items)) => {
                let mut children = items.iter().enumerate();
                children.try_for_each(|(index, child)| each(Value::count(index), child.clone()))
            }
            Value::Object(Object::Parsed(node)) if node.has_distinct_names() => node
                .children()
                .try_for_each(|child| each(Value::String(child.name()), child.value())),
            Value::Object(object) => {
                let members = object.members();
                members.require_readable()?;
                let mut children = members.iter();
                children
                    .try_for_each(|(name, child)| each(Value::String(name.clone()), child.clone()))
            }
            _ => Err(Exception::error("Cannot iterate over %v", &[self])),
        }
    }

    /// Returns the outputs of `.[]`.
    pub fn children(&self) -> Outcome<'a, Vec<Value<'a>>> {
        let mut children = Vec::new();
        self.for_each_child(&mut |_, child| {
            children.push(child);
            Ok(())
        })?;
        Ok(children)
    }

    /// Fails if a value that was just built is too large or too deep.
    pub fn within_limits(self) -> Outcome<'a> {
        memory::check()?;
        if self.depth() > DEPTH_MAX { Err(too_deep()) } else { Ok(self) }
    }

    fn depth(&self) -> usize {
        match self {
            Value::Array(Array::Parsed(node)) | Value::Object(Object::Parsed(node)) => node.depth(),
            Value::Array(Array::Built(items)) => items.depth + 1,
            Value::Object(Object::Built(members)) => members.depth + 1,
            Value::Object(Object::Assigned(record)) => record.depth + 1,
            // The true depth would take parsing. It adds to the limit at most once.
            Value::Object(Object::Lazy(..)) => 1,
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => 0,
        }
    }
}

pub(super) fn too_deep<'a>() -> Exception<'a> {
    Exception::fatal("a value is nested deeper than 600 levels", &[])
}

impl<'a> Node<'a> {
    #[inline(always)]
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
}

impl<'a> Array<'a> {
    pub fn len(&self) -> usize {
        match self {
            Array::Parsed(node) => node.len(),
            Array::Built(items) => items.len(),
        }
    }

    pub fn get(&self, index: usize) -> Option<Value<'a>> {
        match self {
            Array::Parsed(node) => node.item(index).map(Node::value),
            Array::Built(items) => items.get(index).cloned(),
        }
    }

    pub fn items(&self) -> Rc<Items<'a>> {
        match self {
            Array::Parsed(node) => {
                let values = node.children().map(Node::value).collect();
                Rc::new(Items { source: Some(*node), ..Items::of(values, node.depth()) })
            }
            Array::Built(items) => Rc::clone(items),
        }
    }

    /// Returns the items for a change. They are copied only if they are shared.
    pub fn into_items(self) -> Items<'a> {
        let items = self.items();
        drop(self);
        Rc::unwrap_or_clone(items)
    }
}

impl<'a> Items<'a> {
    fn of(values: Vec<Value<'a>>, depth: usize) -> Items<'a> {
        let charge = Charge::of(values.capacity() * size_of::<Value<'_>>());
        Items { values, depth, source: None, are_headers: false, charge }
    }

    pub fn push(&mut self, value: Value<'a>) {
        self.depth = self.depth.max(value.depth());
        self.values.push(value);
        self.update_charge();
    }

    fn update_charge(&mut self) {
        self.charge.set(self.values.capacity() * size_of::<Value<'_>>());
    }

    /// Returns the old value. An array that is too short is padded with null.
    pub fn replace(&mut self, index: usize, value: Value<'a>) -> Value<'a> {
        if index >= self.values.len() {
            self.values.resize(index + 1, Value::Null);
            self.update_charge();
        }
        self.depth = self.depth.max(value.depth());
        std::mem::replace(&mut self.values[index], value)
    }

    /// Removes each item whose flag is set.
    pub fn remove(&mut self, flags: &[bool]) {
        let mut flags = flags.iter();
        self.values.retain(|_| flags.next() != Some(&true));
    }
}

impl<'a> Object<'a> {
    #[inline(always)]
    pub fn get(&self, name: &str) -> Outcome<'a, Option<Value<'a>>> {
        match self {
            Object::Parsed(node) => Ok(node.member(name).map(Node::value)),
            Object::Lazy(object, guard) => {
                let member = object.member(name);
                // A member is binary if it is absent under its plain name.
                match guard.protected(name) {
                    Some(plain) if member.is_none() == (plain == name) => {
                        Err(Exception::Unreadable(plain))
                    }
                    _ => Ok(member),
                }
            }
            Object::Assigned(record) => record.get(name),
            Object::Built(members) => {
                members.require_readable_member(name)?;
                Ok(members.get(name).cloned())
            }
        }
    }

    /// Code that gives their values to the expression calls [`Members::require_readable`] first.
    pub fn members(&self) -> Rc<Members<'a>> {
        match self {
            Object::Parsed(node) => {
                let mut members = Members::with_capacity(node.children().count());
                members
                    .map
                    .extend(node.children().map(|child| (child.name(), Some(child.value()))));
                Rc::new(Members { depth: node.depth(), source: Some(*node), ..members })
            }
            Object::Lazy(object, guard) => {
                let mut members = Members::with_capacity(object.names().len());
                for name in object.names() {
                    if let Some(value) = object.member(name) {
                        members.put(Text::Borrowed(name), value);
                    }
                }
                members.guard = Guard {
                    is_record: guard.is_record,
                    key: guard.key && !members.map.contains_key("key"),
                    value: guard.value && !members.map.contains_key("value"),
                };
                Rc::new(members)
            }
            Object::Assigned(record) => Rc::new(record.members()),
            Object::Built(members) => Rc::clone(members),
        }
    }

    /// Returns the members for a change. They are copied only if they are shared.
    pub fn into_members(self) -> Members<'a> {
        let members = self.members();
        drop(self);
        Rc::unwrap_or_clone(members)
    }
}

impl Guard {
    /// Returns `key` or `value` if `name` is a form of that member, and it is guarded.
    fn protected(self, name: &str) -> Option<&'static str> {
        match name {
            "key" | "key_b64" if self.key => Some("key"),
            "value" | "value_b64" if self.value => Some("value"),
            _ => None,
        }
    }
}

impl<'a> Members<'a> {
    pub fn with_capacity(capacity: usize) -> Members<'a> {
        let map = IndexMap::with_capacity_and_hasher(capacity, Default::default());
        let mut members = Members { map, ..Members::default() };
        members.update_charge();
        members
    }

    pub fn len(&self) -> usize {
        self.map.len() - self.removed_count
    }

    fn get(&self, name: &str) -> Option<&Value<'a>> {
        self.map.get(name)?.as_ref()
    }

    pub fn iter(&self) -> impl Iterator<Item = (&Text<'a>, &Value<'a>)> {
        self.map.iter().filter_map(|(name, value)| Some((name, value.as_ref()?)))
    }

    pub fn sorted(&self) -> Vec<(&Text<'a>, &Value<'a>)> {
        let mut members: Vec<_> = self.iter().collect();
        members.sort_unstable_by(|a, b| str::cmp(a.0, b.0));
        members
    }

    /// Returns the old value. An existing member keeps its position.
    pub fn insert(&mut self, name: Text<'a>, value: Value<'a>) -> Outcome<'a, Option<Value<'a>>> {
        self.require_readable_member(&name)?;
        Ok(self.put(name, value))
    }

    pub fn remove(&mut self, name: &str) -> Outcome<'a, ()> {
        self.require_readable_member(name)?;
        let removed = self.map.get_mut(name).and_then(Option::take);
        self.removed_count += usize::from(removed.is_some());
        if self.removed_count > self.len() {
            self.close_gaps();
        }
        Ok(())
    }

    pub fn require_readable(&self) -> Outcome<'a, ()> {
        self.require_readable_member("value")?;
        self.require_readable_member("key")
    }

    fn require_readable_member(&self, name: &str) -> Outcome<'a, ()> {
        self.guard.protected(name).map_or(Ok(()), |member| Err(Exception::Unreadable(member)))
    }

    fn put(&mut self, name: Text<'a>, value: Value<'a>) -> Option<Value<'a>> {
        self.depth = self.depth.max(value.depth());
        // A member that comes back is the last.
        if self.removed_count > 0 && matches!(self.map.get(&name), Some(None)) {
            self.close_gaps();
        }
        let old = self.map.insert(name, Some(value)).flatten();
        self.update_charge();
        old
    }

    fn close_gaps(&mut self) {
        self.map.retain(|_, value| value.is_some());
        self.removed_count = 0;
    }

    fn update_charge(&mut self) {
        // Each member also has a hash and an index.
        self.charge.set(self.map.capacity() * size_of::<(Text<'_>, Value<'_>, [usize; 2])>());
    }
}

impl<'a> Deref for Items<'a> {
    type Target = [Value<'a>];

    fn deref(&self) -> &[Value<'a>] {
        &self.values
    }
}

impl From<String> for Value<'_> {
    fn from(text: String) -> Self {
        Value::String(text.into())
    }
}

impl<'a> From<&'a str> for Value<'a> {
    fn from(text: &'a str) -> Self {
        Value::String(Text::Borrowed(text))
    }
}

impl From<i64> for Value<'_> {
    fn from(number: i64) -> Self {
        Value::Number(Number::Integer(number))
    }
}

impl From<f64> for Value<'_> {
    fn from(number: f64) -> Self {
        Value::Number(Number::of_f64(number))
    }
}

impl<'a> From<Items<'a>> for Value<'a> {
    fn from(mut items: Items<'a>) -> Self {
        items.update_charge();
        Value::Array(Array::Built(Rc::new(items)))
    }
}

impl<'a> From<Members<'a>> for Value<'a> {
    fn from(mut members: Members<'a>) -> Self {
        members.update_charge();
        Value::Object(Object::Built(Rc::new(members)))
    }
}

impl<'a> From<Vec<Value<'a>>> for Value<'a> {
    fn from(values: Vec<Value<'a>>) -> Self {
        let depth = values.iter().map(Value::depth).max().unwrap_or(0);
        Items::of(values, depth).into()
    }
}

impl<'a> FromIterator<Value<'a>> for Value<'a> {
    fn from_iter<I: IntoIterator<Item = Value<'a>>>(values: I) -> Self {
        let mut items = Items::default();
        for value in values.into_iter().take_while(|_| !memory::is_full()) {
            items.push(value);
        }
        items.into()
    }
}

impl<'a> FromIterator<(Text<'a>, Value<'a>)> for Value<'a> {
    fn from_iter<I: IntoIterator<Item = (Text<'a>, Value<'a>)>>(pairs: I) -> Self {
        let pairs = pairs.into_iter();
        let mut members = Members::with_capacity(pairs.size_hint().0);
        for (name, value) in pairs {
            members.put(name, value);
        }
        members.into()
    }
}
