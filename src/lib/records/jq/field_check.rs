//! Checks that the fields and headers that an expression edits exist.
//!
//! In jq, an edit of a missing field succeeds, so a misspelled mask would pass the data on. A name
//! is accepted once a record has it. Until then, a record is refused if it has:
//!
//! - the parent of a field that is deleted or updated, unless the schema declares the field;
//! - a name that resembles the missing one, also if that is only assigned or is declared;
//! - the name of an assigned field in another object of its value, unless the schema declares the
//!   field or the expression names both.

use std::collections::BTreeSet;

use memchr::memmem;

use super::input::JqInput;
use super::strings::from_json;
use super::targets::{self, Form, Step, Target};
use super::value::{Guard, Object, Value};
use super::{invalid, syntax};
use crate::records::ToolError;
use crate::records::text::excerpt;

/// How many of the names beside a missing one are remembered. The keys of a map can be endless.
const NAMES_MAX: usize = 1000;
const SUGGESTIONS_MAX: usize = 3;
const NAME_BYTES_MAX: usize = 128;

/// Returns whether the schema of a record declares a field. The path starts with `key` or `value`,
/// and has no steps for arrays.
pub type Declares<'a> = &'a dyn Fn(&[&str]) -> bool;

/// The names of an expression that no record has had yet.
#[derive(Clone, Debug)]
pub struct FieldCheck {
    unseen: Vec<Unseen>,
    has_seen_value: bool,
}

#[derive(Clone, Debug)]
struct Unseen {
    target: Target,
    /// The expression's other targets in the same parent. A rename edits two similar names.
    others: Vec<String>,
    is_declared: bool,
    /// The names that records had in its place. `None` until a record has had its parent.
    names: Option<BTreeSet<String>>,
    /// The one of them that it seems to be a misspelling of.
    similar: Option<String>,
    /// Whether a record had the name in another object.
    is_misplaced: bool,
}

/// A name that fails a [`FieldCheck`].
#[derive(Clone, Debug)]
pub struct UnknownField {
    /// Names the field and the nearest existing ones.
    pub message: String,
    /// Says how to accept the name.
    pub hint: String,
}

impl FieldCheck {
    /// Finds the names that the expression edits.
    pub fn parse(code: &str) -> Result<FieldCheck, ToolError> {
        let targets = syntax::parse(code).and_then(|term| targets::of_expression(&term));
        let targets = targets.map_err(|reason| invalid(code, &reason))?;
        let unseen = |target: &Target| {
            let siblings = targets.iter().filter(|other| other.parent == target.parent);
            Unseen {
                target: target.clone(),
                others: siblings.map(|other| other.name.clone()).collect(),
                is_declared: false,
                names: None,
                similar: None,
                is_misplaced: false,
            }
        };
        Ok(FieldCheck { unseen: targets.iter().map(unseen).collect(), has_seen_value: false })
    }

    /// Notes which of the names a record has.
    pub fn observe(&mut self, input: &JqInput<'_>, declares: Declares<'_>) {
        let has_value = input.record().value.is_some();
        self.has_seen_value |= has_value;
        let root = Value::Object(Object::Lazy(input, Guard::default()));
        self.unseen.retain_mut(|unseen| {
            // Such a field is most likely in the value, so a tombstone says nothing about it.
            let is_anywhere = unseen.target.parent.first() == Some(&Step::Descend);
            let is_unseen = (is_anywhere && !has_value) || !unseen.observe(&root, declares);
            if is_unseen && !unseen.is_declared && !unseen.is_misplaced {
                unseen.is_misplaced = unseen.target.is_elsewhere_in(input, &root);
            }
            is_unseen
        });
    }

    /// Notes which of the names the schema of the coming records declares.
    pub fn observe_schema(&mut self, declares: Declares<'_>) {
        for unseen in &mut self.unseen {
            unseen.is_declared |= unseen.target.declares(&unseen.target.name, declares);
        }
    }

    /// Returns whether the records so far justify all names, so that a search can end.
    pub fn is_settled(&self) -> bool {
        let is_settled = |unseen: &Unseen| {
            let may_be_new = unseen.target.may_be_new && self.has_seen_value;
            !unseen.looks_mistaken() && (unseen.is_declared || may_be_new)
        };
        self.unseen.iter().all(is_settled)
    }

    /// Fails if the records so far must not be edited. `records` returns what to call them.
    pub fn verify(&self, records: impl FnOnce() -> String) -> Result<(), UnknownField> {
        let refused = self.unseen.iter().find(|unseen| unseen.is_refused());
        refused.map_or(Ok(()), |unseen| Err(unseen.describe(&records())))
    }
}

impl Unseen {
    /// Returns whether the record has the name.
    fn observe(&mut self, root: &Value<'_>, declares: Declares<'_>) -> bool {
        let target = &self.target;
        self.is_declared = self.is_declared || target.declares(&target.name, declares);
        let mut is_found = false;
        for parent in values_at(root, &target.parent) {
            let Some(names) = names_in(&parent, target.form) else { continue };
            let seen = self.names.get_or_insert_default();
            for name in names.iter().filter_map(Value::as_str) {
                is_found |= name == target.name;
                if name.len() > NAME_BYTES_MAX || seen.contains(name) {
                    continue;
                }
                if seen.len() < NAMES_MAX {
                    seen.insert(name.to_owned());
                }
                let is_distinct = || {
                    self.others.iter().any(|other| other == name)
                        || (self.is_declared && target.declares(name, declares))
                };
                if resembles(&target.name, name) && !is_distinct() {
                    self.similar = Some(name.to_owned());
                }
            }
        }
        is_found
    }

    fn looks_mistaken(&self) -> bool {
        self.similar.is_some() || (self.is_misplaced && !self.is_declared)
    }

    fn is_refused(&self) -> bool {
        let is_required = !self.target.may_be_new && !self.is_declared;
        self.looks_mistaken() || (is_required && self.names.is_some())
    }

    fn describe(&self, records: &str) -> UnknownField {
        let Target { name, form, may_be_new, .. } = &self.target;
        let path = self.target.path();
        let (what, optional) = match form {
            Form::Member => (format!("field {path}"), format!("{}?", member(name))),
            Form::EntryKey => (format!("field {path}"), ".key? in the comparison".to_owned()),
            Form::Header => (format!("header '{name}'"), ".name? in the comparison".to_owned()),
        };
        let mut message = format!("the {what} is not in {records}");
        // The keys of a map can be the data that is being masked.
        let names = self.names.iter().flatten().chain(&self.similar);
        let mut names: Vec<&str> = names.map(String::as_str).filter(|it| is_plain(it)).collect();
        names.sort_by_cached_key(|other| (distance(name, other), *other));
        names.dedup();
        names.truncate(SUGGESTIONS_MAX);
        if self.is_misplaced {
            message += ", but another object of the value has a field of that name";
        } else if !names.is_empty() {
            message += &format!(" (nearest: {})", names.join(", "));
        }
        let intent = if *may_be_new { "to add the field" } else { "if it may be absent" };
        let mistake = if self.is_misplaced { "path" } else { "name" };
        let hint = format!("correct the {mistake}, or write {optional} {intent}");
        UnknownField { message, hint }
    }
}

impl Target {
    /// Returns whether an assignment would add this field to a value that has it in another object.
    fn is_elsewhere_in(&self, input: &JqInput<'_>, root: &Value<'_>) -> bool {
        let is_in_value = matches!(self.parent.first(), Some(Step::Name(part)) if part == "value");
        if !self.may_be_new || self.is_named_elsewhere || !is_in_value {
            return false;
        }
        // A new field is checked in every record, and the search is cheaper than the walk.
        let text = input.record().value.unwrap_or_default();
        if memmem::find(text, self.name.as_bytes()).is_none() {
            return false;
        }
        // A null parent or an empty array does not show which fields belong in it.
        let parents = values_at(root, &self.parent);
        let is_absent = parents.is_empty() && !self.parent.contains(&Step::Each);
        if !is_absent && parents.iter().all(Value::is_null) {
            return false;
        }
        let parts = values_at(root, &[Step::Name("value".to_owned()), Step::Descend]);
        parts.iter().any(|part| get(part, &self.name).is_some())
    }

    /// Returns whether the schema declares `name` in this target's parent.
    fn declares(&self, name: &str, declares: Declares<'_>) -> bool {
        let mut path = Vec::new();
        for step in &self.parent {
            match step {
                Step::Name(name) => path.push(name.as_str()),
                Step::Each => {}
                Step::Descend | Step::FromJson | Step::Entries => return false,
            }
        }
        path.push(name);
        declares(&path)
    }

    /// Returns the path as a jq expression. It is only the name if the parent is unknown.
    fn path(&self) -> String {
        let mut path = String::new();
        for step in &self.parent {
            match step {
                Step::Name(name) => path += &member(name),
                Step::Each => path += "[]",
                Step::Descend | Step::Entries => path.clear(),
                Step::FromJson => path += " | fromjson | ",
            }
        }
        path + &member(&self.name)
    }
}

fn values_at<'a>(root: &Value<'a>, place: &[Step]) -> Vec<Value<'a>> {
    let children = |value: &Value<'a>| match value {
        Value::Array(_) | Value::Object(_) => value.children().unwrap_or_default(),
        _ => Vec::new(),
    };
    let mut values = vec![root.clone()];
    for step in place {
        let mut pending = std::mem::take(&mut values);
        while let Some(value) = pending.pop() {
            match step {
                Step::Name(name) => values.extend(get(&value, name)),
                Step::Each => values.extend(children(&value)),
                Step::Descend => {
                    pending.extend(children(&value));
                    values.push(value);
                }
                Step::FromJson => values.extend(from_json(&value).ok()),
                Step::Entries => {}
            }
        }
    }
    values
}

/// Returns `None` if `parent` has nothing that an edit by name could miss.
fn names_in<'a>(parent: &Value<'a>, form: Form) -> Option<Vec<Value<'a>>> {
    let names: Vec<Value<'a>> = match (parent, form) {
        (Value::Array(headers), Form::Header) => {
            headers.items().iter().filter_map(|header| get(header, "name")).collect()
        }
        (Value::Object(Object::Parsed(node)), Form::Member | Form::EntryKey) => {
            node.children().map(|child| Value::String(child.name())).collect()
        }
        (Value::Object(object), Form::Member | Form::EntryKey) => {
            object.members().iter().map(|(name, _)| Value::String(name.clone())).collect()
        }
        _ => return None,
    };
    (!names.is_empty()).then_some(names)
}

fn get<'a>(value: &Value<'a>, name: &str) -> Option<Value<'a>> {
    if let Value::Object(object) = value { object.get(name).ok().flatten() } else { None }
}

/// Returns whether a typo can explain the difference. `line1` and `line2` are two fields.
fn resembles(typed: &str, existing: &str) -> bool {
    let digits = |name: &str| String::from_iter(name.chars().filter(char::is_ascii_digit));
    let typos_max = match typed.chars().count() {
        ..3 => 0,
        3..8 => 1,
        _ => 2,
    };
    distance(typed, existing) <= typos_max && digits(typed) == digits(existing)
}

/// Case and separators do not count.
fn distance(first: &str, second: &str) -> usize {
    let simplified = |name: &str| name.to_lowercase().replace(['_', '-'], "");
    strsim::osa_distance(&simplified(first), &simplified(second))
}

fn is_plain(name: &str) -> bool {
    name.starts_with(|first: char| first.is_alphabetic() || first == '_')
        && name.chars().all(|it| it.is_alphanumeric() || matches!(it, '_' | '-'))
}

fn member(name: &str) -> String {
    if is_plain(name) && name.is_ascii() && !name.contains('-') {
        format!(".{name}")
    } else {
        format!(".\"{}\"", excerpt(name.as_bytes()))
    }
}
