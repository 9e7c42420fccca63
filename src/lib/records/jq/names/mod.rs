//! Judges by a sample of records whether an expression has a likely mistake.
//!
//! In jq, a missing field is null and an edit of it succeeds. So a misspelled filter would find
//! nothing, and a misspelled mask would pass the data on. One record that has a name settles it,
//! and so does a `?`. Any other name is in doubt if
//!
//! - the schema lacks it, or the same object has a [similar name](Likeness), or
//! - it is masked. Those names are also checked in [every record](super::masks).
//!
//! A field that is [compared with another type](super::expect) is in doubt in the same way.

pub(super) mod likeness;
mod search;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use self::likeness::{Likeness, as_member, nearest};
use self::search::Finding;
pub(super) use self::search::{Miss, visit_at};
use super::expect::Expectation;
use super::input::JqInput;
use super::syntax;
use super::usage::{Action, Form, Mention, Step, Usage};
use crate::schema::Declaration;

/// A mask learns from this many records with its name which similar names are other fields.
const LESSONS_MAX: u32 = 100;
/// The keys of a map can be endless.
const DISTINCT_MAX: usize = 1000;

/// The names and comparisons of an expression, and which of them some record has settled. Clones
/// share that.
#[derive(Clone, Debug, Default)]
pub struct NameCheck(Arc<Checks>);

#[derive(Debug, Default)]
struct Checks {
    names: Vec<Name>,
    /// Each with whether some record has had the expected type.
    comparisons: Vec<(Expectation, AtomicBool)>,
    /// Set at the end of the sample: whether a record must have each masked name that it lacked.
    requires_masks: OnceLock<bool>,
}

#[derive(Debug)]
struct Name {
    mention: Mention,
    /// The names beside it that the author has written too, and so knows to be others.
    neighbours: Vec<String>,
    is_found: AtomicBool,
    /// The paths of the similar fields that a record has had together with it, and whether their
    /// text has always been another.
    distinct: Mutex<BTreeMap<String, bool>>,
    lessons_left: AtomicU32,
}

/// A likely mistake. A later record of the sample can refute it.
#[derive(Clone, Debug)]
pub struct Doubt {
    /// Counts the names, and then the comparisons.
    index: usize,
    /// The text before and after the records that were searched.
    claim: String,
    evidence: String,
    /// Says how to correct or accept it.
    pub hint: String,
    /// Whether it is about a masked name.
    pub is_mask: bool,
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
                Some(known) => known.action = known.action.max(mention.action),
                None => required.push(mention.clone()),
            }
        }
        required.retain(|own| {
            let is_allowed = usage.mentions.iter().any(|it| it.is_optional && is_same(it, own));
            own.action == Action::Masked || (own.is_exact && !is_allowed)
        });
        let names = required.into_iter().map(|own| Name::new(own, &usage.mentions));
        let comparisons = usage.expectations.iter().map(|it| (it.clone(), AtomicBool::new(false)));
        NameCheck(Arc::new(Checks {
            names: names.collect(),
            comparisons: comparisons.collect(),
            requires_masks: OnceLock::new(),
        }))
    }

    /// Returns whether no record can raise a doubt any more.
    pub fn is_settled(&self) -> bool {
        self.unsettled().next().is_none()
    }

    /// Returns whether something unsettled can be in this member of the record.
    pub fn looks_into(&self, member: &str) -> bool {
        let is_anywhere = |first: &Step| !matches!(first, Step::Name(_)) && member == "value";
        self.unsettled().any(|(_, first)| first.is_name(member) || is_anywhere(first))
    }

    /// Returns the index and the first step of each unsettled name and comparison.
    fn unsettled(&self) -> impl Iterator<Item = (usize, &Step)> {
        let Checks { names, comparisons, .. } = &*self.0;
        let names = names.iter().map(|it| (it.is_settled(), &it.mention.parent[0]));
        let comparisons =
            comparisons.iter().map(|(it, is_met)| (is_met.load(Ordering::Relaxed), &it.place[0]));
        let all = names.chain(comparisons).enumerate();
        all.filter(|(_, (is_settled, _))| !is_settled).map(|(index, (_, first))| (index, first))
    }

    /// Notes what a record of the sample settles, and updates `doubts`, which it keeps in order.
    pub fn observe(&self, input: &JqInput<'_>, doubts: &mut Vec<Doubt>) {
        for (index, _) in self.unsettled() {
            let doubt = match self.0.names.get(index) {
                Some(name) => name.observe(index, input),
                None => self.observe_comparison(index, input),
            };
            let Some(doubt) = doubt else { continue };
            match doubts.binary_search_by_key(&index, |known| known.index) {
                Ok(at) if doubts[at].evidence.is_empty() => doubts[at] = doubt,
                Ok(_) => {}
                Err(at) => doubts.insert(at, doubt),
            }
        }
        doubts.retain(|doubt| self.unsettled().any(|(index, _)| index == doubt.index));
    }

    fn observe_comparison(&self, index: usize, input: &JqInput<'_>) -> Option<Doubt> {
        let (Expectation { place, expected }, is_met) =
            &self.0.comparisons[index - self.0.names.len()];
        let mut mismatch = None;
        visit_at(&input.unguarded(), place, &mut Vec::new(), &mut |field, _| {
            is_met.fetch_or(expected.is_met_by(field), Ordering::Relaxed);
            mismatch = mismatch.or(expected.mismatch(field));
        });
        let (found, hint) = mismatch?;
        Some(Doubt {
            index,
            claim: format!(
                "the field {} is compared with {expected}, but is not one",
                path_of(place)
            ),
            evidence: format!(": it is {found}"),
            hint: hint.to_owned(),
            is_mask: false,
        })
    }

    /// Ends the sample. A later record is unmasked if it lacks a masked name that no record has
    /// had, and either has a similar name or `requires_masks` is set.
    pub fn end_sample(&self, requires_masks: bool) {
        self.0.requires_masks.get_or_init(|| requires_masks);
    }

    /// Returns why a mask seems to miss this record: each message with the field that would stay,
    /// if that is known.
    pub(super) fn missed_by_masks<'a>(
        &self,
        input: &'a JqInput<'_>,
    ) -> Vec<(Option<Miss<'a>>, String)> {
        let requires_masks = self.0.requires_masks.get();
        let mut missed = Vec::new();
        for name in self.0.names.iter().filter(|name| name.is_mask()) {
            let learns = name.lessons_left.load(Ordering::Relaxed) > 0;
            let mut finding = name.search(&input.unguarded(), learns);
            if learns && finding.is_present {
                name.learn(&finding);
            }
            let is_unseen = requires_masks.is_some() && !name.settle(&finding, input);
            for miss in std::mem::take(&mut finding.misses) {
                if !miss.is_beside_name && !name.excuses(&miss, &finding, is_unseen, input) {
                    let message = format!(
                        "the {} is absent or null, but {} is there and would stay; edit that too, \
                         or write {} to keep it",
                        name.subject(),
                        miss.describe(),
                        name.optional_form()
                    );
                    missed.push((Some(miss), message));
                }
            }
            if is_unseen && requires_masks == Some(&true) && input.record().value.is_some() {
                let message = format!(
                    "the {} is not in any record so far; correct the name, or write {} if it may \
                     be absent",
                    name.subject(),
                    name.optional_form()
                );
                missed.push((None, message));
            }
        }
        missed
    }
}

impl Doubt {
    /// Returns the message. `records` says which records were searched.
    pub fn message(&self, records: &str) -> String {
        format!("{} in {records}{}", self.claim, self.evidence)
    }
}

impl Name {
    fn new(mention: Mention, all: &[Mention]) -> Name {
        let is_anywhere = |it: &Mention| it.parent.contains(&Step::Descend);
        let is_neighbour = |other: &&Mention| {
            // Reading `.email` does not show that `del(.emial)` is meant.
            let is_evidence = mention.action != Action::Masked || other.action != Action::Read;
            is_evidence
                && (other.parent == mention.parent || is_anywhere(other) || is_anywhere(&mention))
        };
        let neighbours = all.iter().filter(is_neighbour).map(|it| it.name.clone()).collect();
        Name {
            mention,
            neighbours,
            is_found: AtomicBool::new(false),
            distinct: Mutex::default(),
            lessons_left: AtomicU32::new(LESSONS_MAX),
        }
    }

    fn is_mask(&self) -> bool {
        self.mention.action == Action::Masked
    }

    /// A name in a reshaped value says nothing about the records, so only a mask checks it.
    fn is_settled(&self) -> bool {
        !self.mention.is_exact || self.is_found.load(Ordering::Relaxed)
    }

    /// Notes if the record or its schema has the name. Returns whether it is settled.
    fn settle(&self, finding: &Finding<'_>, input: &JqInput<'_>) -> bool {
        if !self.is_settled()
            && (finding.is_present || self.declaration(input) == Declaration::Declared)
        {
            self.is_found.store(true, Ordering::Relaxed);
        }
        self.is_settled()
    }

    fn observe(&self, index: usize, input: &JqInput<'_>) -> Option<Doubt> {
        let Mention { name, action, .. } = &self.mention;
        let root = &input.unguarded();
        let finding = self.search(root, true);
        if finding.is_present {
            self.learn(&finding);
        }
        if self.settle(&finding, input) {
            return None;
        }

        let misses = finding.misses.iter();
        let misses = misses.filter(|miss| self.is_mask() || miss.likeness <= Likeness::Typo);
        // A schema's path has no steps for the members that `.[]` takes from an object.
        let is_lacking = self.declaration(input) == Declaration::Lacking
            && *action != Action::Assigned
            && (finding.has_parent || self.passes_only_arrays(root));
        let similar = match misses.min_by_key(|miss| miss.likeness) {
            Some(miss) if miss.likeness == Likeness::Elsewhere => miss.describe(),
            Some(miss) => miss.name().to_owned(),
            None if is_lacking => nearest(name, self.siblings(root)),
            None if self.is_mask() && input.record().value.is_some() => String::new(),
            None => return None,
        };
        let mut evidence = if is_lacking { ", nor in its schema" } else { "" }.to_owned();
        if !similar.is_empty() {
            evidence += &format!(" (nearest: {similar})");
        }
        let intent = if *action == Action::Assigned { "to add it" } else { "if it may be absent" };
        Some(Doubt {
            index,
            claim: format!("the {} is not", self.subject()),
            evidence,
            hint: format!("correct the name, or write {} {intent}", self.optional_form()),
            is_mask: self.is_mask(),
        })
    }

    /// Notes that the similar fields of a record that has the name are other fields.
    fn learn(&self, finding: &Finding<'_>) {
        let count_down = |left: u32| left.checked_sub(1);
        let _ = self.lessons_left.try_update(Ordering::Relaxed, Ordering::Relaxed, count_down);
        let mut distinct = self.distinct.lock().unwrap_or_else(PoisonError::into_inner);
        let text = finding.value.as_ref().and_then(|value| value.as_str());
        for miss in finding.misses.iter().filter(|miss| miss.is_beside_name) {
            if distinct.len() < DISTINCT_MAX {
                let differs = text.is_none() || text != miss.value.as_str();
                *distinct.entry(miss.describe()).or_insert(true) &= differs;
            }
        }
    }

    /// Returns whether a near miss in a record that lacks the name is known to be another field.
    fn excuses(
        &self,
        miss: &Miss<'_>,
        finding: &Finding<'_>,
        is_unseen: bool,
        input: &JqInput<'_>,
    ) -> bool {
        let is_distinct = || {
            let distinct = self.distinct.lock().unwrap_or_else(PoisonError::into_inner);
            distinct.get(&miss.describe()) == Some(&true)
        };
        let is_known = match miss.likeness {
            Likeness::Part => !is_unseen || miss.value.as_str().is_none(),
            Likeness::Spelling => false,
            Likeness::Typo => is_distinct(),
            Likeness::Elsewhere => (finding.is_present || !finding.has_parent) && is_distinct(),
        };
        // The schema of a change event declares the same data twice, as `before` and `after`.
        let are_both_declared = || {
            miss.likeness != Likeness::Elsewhere
                && self.declaration(input) == Declaration::Declared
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

    /// Returns what to call the name in a message.
    fn subject(&self) -> String {
        let Mention { parent, name, form, .. } = &self.mention;
        if matches!(form, Form::Header | Form::HeaderName) {
            return format!("header '{name}'");
        }
        format!("field {}{}", path_of(parent), as_member(name))
    }

    fn optional_form(&self) -> String {
        match self.mention.form {
            Form::Member | Form::Header => format!("{}?", as_member(&self.mention.name)),
            Form::EntryKey => ".key? in the comparison".to_owned(),
            Form::HeaderName => ".name? in the comparison".to_owned(),
        }
    }
}

/// Returns the expression for the steps. It omits those before an unknown place.
fn path_of(steps: &[Step]) -> String {
    let mut path = String::new();
    for step in steps {
        match step {
            Step::Name(name) => path += &as_member(name),
            Step::Each => path += "[]",
            Step::Descend | Step::Entries => path.clear(),
            Step::FromJson => path += " | fromjson | ",
        }
    }
    path
}
