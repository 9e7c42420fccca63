//! Checks the names of the fields and headers that an expression uses.
//!
//! In jq, a missing field is null and an edit of it succeeds. So a misspelled filter would find
//! nothing, and a misspelled mask would pass the data on. One rule holds for every expression:
//!
//! **A name is an error on evidence that it is wrong.** No record has it so far, and either the
//! schema lacks it or a record has a near miss. A `?` allows it.
//!
//! One record that has a name settles it. The names of a mask are also checked in
//! [every record](super::masks).

pub(super) mod likeness;
mod search;

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use self::likeness::{Likeness, as_member, nearest};
use self::search::Finding;
pub(super) use self::search::Miss;
use super::input::JqInput;
use super::syntax;
use super::usage::{Action, Form, Mention, Step, Usage};
use super::value::Value;
use crate::schema::Declaration;

/// A mask learns from this many records with its name which similar names are other fields.
const LESSONS_MAX: u32 = 100;
/// The keys of a map can be endless.
const DISTINCT_MAX: usize = 1000;

/// The names of an expression, and which of them some record has had. Clones share that.
#[derive(Clone, Debug, Default)]
pub struct NameCheck(Arc<[Name]>);

#[derive(Debug)]
struct Name {
    mention: Mention,
    /// The names beside it that the author has written too, and so knows to be others.
    neighbours: Vec<String>,
    /// Whether the expression also names it in another parent, as in `.a = .b.a`.
    is_named_elsewhere: bool,
    is_found: AtomicBool,
    /// The paths of the similar fields that a record has had together with it.
    distinct: Mutex<BTreeSet<String>>,
    lessons_left: AtomicU32,
}

/// Evidence that a name is wrong. A record that has the name refutes it.
#[derive(Clone, Debug)]
pub struct Doubt {
    index: usize,
    subject: String,
    evidence: String,
    /// Says how to accept the name.
    pub hint: String,
}

impl NameCheck {
    /// Finds the names of an expression without compiling it. An invalid one has none.
    pub fn parse(code: &str) -> NameCheck {
        syntax::parse(code).map(|term| NameCheck::of(&Usage::of(&term))).unwrap_or_default()
    }

    pub(super) fn of(usage: &Usage) -> NameCheck {
        let is_same = |a: &Mention, b: &Mention| a.name == b.name && a.parent == b.parent;
        let mut required: Vec<Mention> = Vec::new();
        for mention in usage.mentions.iter().filter(|it| !it.is_optional) {
            match required.iter_mut().find(|known| is_same(known, mention)) {
                // The first edit decides, because a later one may change what that has added.
                Some(known) if known.action == Action::Read => known.action = mention.action,
                Some(_) => {}
                None => required.push(mention.clone()),
            }
        }
        required.retain(|own| {
            let is_allowed = usage.mentions.iter().any(|it| it.is_optional && is_same(it, own));
            own.action != Action::Read || (own.is_exact && !is_allowed)
        });
        NameCheck(required.into_iter().map(|own| Name::new(own, &usage.mentions)).collect())
    }

    /// Returns whether no record can raise a doubt any more.
    #[inline]
    pub fn is_settled(&self) -> bool {
        self.0.iter().all(Name::is_settled)
    }

    /// Returns whether an unsettled name can be in this member of the record.
    pub fn looks_into(&self, member: &str) -> bool {
        let first_steps =
            self.0.iter().filter(|it| !it.is_settled()).map(|it| &it.mention.parent[0]);
        let is_anywhere = |first: &Step| !matches!(first, Step::Name(_)) && member == "value";
        first_steps.into_iter().any(|first| first.is_name(member) || is_anywhere(first))
    }

    /// Notes the names that a record has. Adds a doubt for each other name that it has evidence
    /// against, unless `doubts` has one.
    pub fn observe(&self, input: &JqInput<'_>, doubts: &mut Vec<Doubt>) {
        let root = input.unguarded();
        for (index, name) in self.0.iter().enumerate().filter(|(_, name)| !name.is_settled()) {
            let finding = name.search(input, &root, true);
            let declaration = name.declaration(input);
            if finding.is_present {
                name.learn(&finding);
            }
            if finding.is_present || declaration == Declaration::Declared {
                name.is_found.store(true, Ordering::Relaxed);
            } else if doubts.iter().all(|doubt| doubt.index != index) {
                doubts.extend(name.doubt(index, &finding, declaration, &root));
            }
        }
        doubts.retain(|doubt| !self.0[doubt.index].is_settled());
    }

    /// Returns the fields that the expression deletes or updates, and that no record has had.
    pub fn unseen_masks(&self) -> impl Iterator<Item = String> {
        let unseen = self.0.iter().filter(|name| !name.is_settled());
        unseen.filter(|name| name.mention.action == Action::Changed).map(Name::subject)
    }

    /// Returns whether the expression deletes, updates or assigns a name without a `?`.
    pub(super) fn has_edits(&self) -> bool {
        self.0.iter().any(|name| name.mention.action != Action::Read)
    }

    /// Returns the fields of a record that an edit by name seems to miss, each with a message.
    pub(super) fn missed_by_edits<'a>(&self, input: &'a JqInput<'_>) -> Vec<(Miss<'a>, String)> {
        let root = input.unguarded();
        let mut missed = Vec::new();
        for name in self.0.iter().filter(|name| name.mention.action != Action::Read) {
            let learns = name.lessons_left.load(Ordering::Relaxed) > 0;
            let finding = name.search(input, &root, learns);
            if learns && finding.is_present {
                name.learn(&finding);
            }
            for miss in finding.misses {
                if !miss.is_beside_name && !name.excuses(&miss, finding.has_parent, input) {
                    let message = format!(
                        "the {} is absent, but {} is there and would stay; edit that too, or write \
                         {} to keep it",
                        name.subject(),
                        miss.describe(),
                        name.optional_form()
                    );
                    missed.push((miss, message));
                }
            }
        }
        missed
    }
}

impl Doubt {
    /// Returns the error message. `records` says which records were searched.
    pub fn message(&self, records: &str) -> String {
        format!("the {} is not in {records}{}", self.subject, self.evidence)
    }
}

impl Name {
    fn new(mention: Mention, all: &[Mention]) -> Name {
        let is_anywhere = |it: &Mention| it.parent.contains(&Step::Descend);
        // Reading `.email` does not show that `del(.emial)` is meant.
        let is_evidence =
            |it: &&Mention| mention.action != Action::Changed || it.action != Action::Read;
        let mut neighbours = BTreeSet::new();
        let mut is_named_elsewhere = false;
        for other in all.iter().filter(is_evidence) {
            if other.parent == mention.parent || is_anywhere(other) || is_anywhere(&mention) {
                neighbours.insert(other.name.clone());
            }
            is_named_elsewhere |= other.name == mention.name && other.parent != mention.parent;
        }
        Name {
            mention,
            neighbours: neighbours.into_iter().collect(),
            is_named_elsewhere,
            is_found: AtomicBool::new(false),
            distinct: Mutex::default(),
            lessons_left: AtomicU32::new(LESSONS_MAX),
        }
    }

    /// A name in a reshaped value says nothing about the records, so only a mask checks it.
    #[inline]
    fn is_settled(&self) -> bool {
        !self.mention.is_exact || self.is_found.load(Ordering::Relaxed)
    }

    fn doubt(
        &self,
        index: usize,
        finding: &Finding<'_>,
        declaration: Declaration,
        root: &Value<'_>,
    ) -> Option<Doubt> {
        let Mention { name, action, .. } = &self.mention;
        // A parent that is absent does not show which fields belong in it.
        let is_evidence = |miss: &&Miss<'_>| match miss.likeness {
            Likeness::Spelling | Likeness::Typo => true,
            Likeness::Part => *action == Action::Changed && miss.value.as_str().is_some(),
            Likeness::Elsewhere => finding.has_parent && !self.is_named_elsewhere,
        };
        let miss = finding.misses.iter().filter(is_evidence).min_by_key(|miss| miss.likeness);
        // A schema's path has no steps for the members that `.[]` takes from an object.
        let is_lacking = declaration == Declaration::Lacking
            && *action != Action::Assigned
            && (finding.has_parent || self.passes_only_arrays(root));
        let (mistake, similar) = match miss {
            Some(miss) if miss.likeness == Likeness::Elsewhere => ("path", miss.describe()),
            Some(miss) => ("name", miss.plain_name().to_owned()),
            None if is_lacking => ("name", nearest(name, self.siblings(root))),
            None => return None,
        };
        let mut evidence = if is_lacking { ", nor in its schema" } else { "" }.to_owned();
        if !similar.is_empty() {
            evidence += &format!(" (nearest: {similar})");
        }
        let intent = if *action == Action::Assigned { "to add it" } else { "if it may be absent" };
        let hint = format!("correct the {mistake}, or write {} {intent}", self.optional_form());
        Some(Doubt { index, subject: self.subject(), evidence, hint })
    }

    /// Notes that the similar fields of a record that has the name are other fields.
    fn learn(&self, finding: &Finding<'_>) {
        let count_down = |left: u32| left.checked_sub(1);
        let _ = self.lessons_left.try_update(Ordering::Relaxed, Ordering::Relaxed, count_down);
        let mut distinct = self.distinct.lock().unwrap_or_else(PoisonError::into_inner);
        for miss in finding.misses.iter().filter(|miss| miss.is_beside_name) {
            if distinct.len() < DISTINCT_MAX {
                distinct.insert(miss.describe());
            }
        }
    }

    /// Returns whether a near miss in a record that lacks the name is known to be another field.
    fn excuses(&self, miss: &Miss<'_>, has_parent: bool, input: &JqInput<'_>) -> bool {
        let is_distinct = || {
            self.distinct.lock().unwrap_or_else(PoisonError::into_inner).contains(&miss.describe())
        };
        let is_known = match miss.likeness {
            Likeness::Part => true,
            Likeness::Spelling => false,
            Likeness::Typo => is_distinct(),
            Likeness::Elsewhere => {
                let is_moved = self.is_named_elsewhere && self.mention.action == Action::Assigned;
                is_moved || (!has_parent && is_distinct())
            }
        };
        let are_both_declared = || {
            self.declaration(input) == Declaration::Declared
                && input.declares(&miss.names()) == Declaration::Declared
        };
        is_known || miss.value.is_null() || are_both_declared()
    }

    fn declaration(&self, input: &JqInput<'_>) -> Declaration {
        let mut path = Vec::new();
        for step in &self.mention.parent {
            match step {
                Step::Name(name) => path.push(name.as_str()),
                Step::Each => {}
                Step::Descend | Step::FromJson | Step::Entries => return Declaration::Unknown,
            }
        }
        path.push(&self.mention.name);
        input.declares(&path)
    }

    /// Returns what to call the name in a message. A field whose parent is unknown has no path.
    fn subject(&self) -> String {
        let Mention { parent, name, form, .. } = &self.mention;
        if matches!(form, Form::Header | Form::HeaderName) {
            return format!("header '{name}'");
        }
        let mut path = String::new();
        for step in parent {
            match step {
                Step::Name(name) => path += &as_member(name),
                Step::Each => path += "[]",
                Step::Descend | Step::Entries => path.clear(),
                Step::FromJson => path += " | fromjson | ",
            }
        }
        format!("field {path}{}", as_member(name))
    }

    fn optional_form(&self) -> String {
        match self.mention.form {
            Form::Member | Form::Header => format!("{}?", as_member(&self.mention.name)),
            Form::EntryKey => ".key? in the comparison".to_owned(),
            Form::HeaderName => ".name? in the comparison".to_owned(),
        }
    }
}
