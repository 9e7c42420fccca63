//! A record after assignments to its members. It holds only what was assigned, so an edit of the key
//! neither parses the value nor copies the headers.

use std::rc::Rc;

use super::exception::Outcome;
use super::{Charge, Guard, LazyObject, Members, Object, Text, Value};

/// The members that an edit may change. An assignment to any other builds the whole object.
const NAMES: [&str; 4] = ["timestamp", "key", "value", "headers"];

#[derive(Clone)]
pub(in super::super) struct Assigned<'a> {
    record: &'a dyn LazyObject,
    guard: Guard,
    /// In the order of [`NAMES`].
    values: [Option<Value<'a>>; NAMES.len()],
    /// At least the depth of each value.
    pub(super) depth: usize,
    _charge: Charge,
}

/// One of the members that [`Assigned`] can hold.
#[derive(Clone, Copy)]
pub(in super::super) struct Slot(usize);

impl<'a> Assigned<'a> {
    /// Returns a copy of `object` for an assignment to `name`, unless the whole object must be built.
    #[inline]
    pub fn open(object: &Object<'a>, name: &str) -> Option<(Assigned<'a>, Slot)> {
        match object {
            Object::Lazy(record, guard) if guard.is_record => {
                let slot = Slot::of(name)?;
                let assigned = Assigned {
                    record: *record,
                    guard: *guard,
                    values: Default::default(),
                    depth: 0,
                    _charge: Charge::of(size_of::<Self>()),
                };
                Some((assigned, slot))
            }
            Object::Assigned(assigned) => Slot::of(name).map(|slot| (Self::clone(assigned), slot)),
            Object::Lazy(..) | Object::Parsed(_) | Object::Built(_) => None,
        }
    }

    /// Replaces a member with what `change` makes of it, and returns the record.
    #[inline]
    pub fn update(
        mut self,
        Slot(index): Slot,
        change: &mut dyn FnMut(Value<'a>) -> Outcome<'a>,
    ) -> Outcome<'a> {
        let old = match self.values[index].take() {
            Some(old) => old,
            None => self.original().get(NAMES[index])?.unwrap_or_default(),
        };
        let new = change(old)?;
        self.depth = self.depth.max(new.depth());
        self.values[index] = Some(new);
        Ok(Value::Object(Object::Assigned(Rc::new(self))))
    }

    /// Returns the members that were assigned.
    pub fn iter(&self) -> impl Iterator<Item = (&'static str, &Value<'a>)> {
        NAMES
            .into_iter()
            .zip(&self.values)
            .filter_map(|(name, value)| Some((name, value.as_ref()?)))
    }

    /// See [`Object::get`].
    pub(super) fn get(&self, name: &str) -> Outcome<'a, Option<Value<'a>>> {
        match self.find(name) {
            Some(value) => Ok(Some(value)),
            None => self.original().get(name),
        }
    }

    /// See [`Value::member`].
    pub(super) fn member(&self, name: &str) -> Option<Value<'a>> {
        let record = self.record;
        self.find(name).or_else(|| record.member(name))
    }

    pub(super) fn members(&self) -> Members<'a> {
        let mut members = self.original().into_members();
        for (name, value) in self.iter() {
            members.put(Text::Borrowed(name), value.clone());
        }
        members
    }

    fn find(&self, name: &str) -> Option<Value<'a>> {
        self.values[Slot::of(name)?.0].clone()
    }

    fn original(&self) -> Object<'a> {
        Object::Lazy(self.record, self.guard)
    }
}

impl Slot {
    #[inline]
    fn of(name: &str) -> Option<Slot> {
        NAMES.iter().position(|known| *known == name).map(Slot)
    }
}
