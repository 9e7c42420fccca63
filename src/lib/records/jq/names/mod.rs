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

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use self::likeness::{Likeness, as_member, nearest};
use self::search::visit_at;
pub(super) use self::search::{Finding, Miss};
use super::expect::Expectation;
use super::input::JqInput;
use super::secrets::is_in_key;
use super::syntax;
use super::usage::{Action, Form, Mention, Step, Usage};
use crate::schema::Declaration;

/// The keys of a map can be endless.
const DISTINCT_MAX: usize = 1000;

/// The names and comparisons of an expression that no record has settled, each with the evidence
/// against it. Each sample needs its own clone.
#[derive(Clone, Debug, Default)]
pub struct NameCheck(Vec<(Subject, Option<Doubt>)>);

#[derive(Clone, Debug)]
enum Subject {
    Name(Arc<Name>),
    Comparison(Expectation),
    /// Whether a masked name is a copy of the key. It raises no doubt.
    KeyCopy(Arc<Name>),
}

/// A name in an expression. Through it, a sample tells the workers what it has found about a mask.
#[derive(Debug)]
pub(super) struct Name {
    pub mention: Mention,
    /// The names beside it that the author has written too, and so knows to be others.
    neighbours: Vec<String>,
    /// Whether a record must have it, unless an earlier one of its topic did.
    is_required: AtomicBool,
    /// The topics in which a record has had it.
    topics: TopicSet,
    /// The topics in which an earlier run has found it.
    earlier_topics: TopicSet,
    /// The topics in which a record has had it with a value that is not in its key.
    topics_with_other_key: TopicSet,
    /// The topics in which a record has had it with a value that is in its key.
    topics_with_same_key: TopicSet,
    /// The paths of the similar fields that a record has had together with it, and whether their
    /// text has always been another.
    distinct: Mutex<BTreeMap<String, bool>>,
}

#[derive(Debug, Default)]
struct TopicSet(Mutex<BTreeSet<String>>);

/// A likely mistake. A later record of the sample can refute it.
#[derive(Clone, Debug)]
pub struct Doubt {
    /// The text before and after the records that were searched.
    claim: String,
    evidence: String,
    /// Says how to correct or accept it.
    pub hint: String,
    /// Whether it is about a masked name that no earlier run is known to have found.
    pub is_mask: bool,
}

impl NameCheck {
    /// Finds the names of an expression without compiling it. An invalid one has none.
    pub fn parse(code: &str) -> NameCheck {
        let Ok(term) = syntax::parse(code) else { return NameCheck::default() };
        let usage = Usage::of(&term);
        NameCheck::of(&usage, &Name::all(&usage))
    }

    pub(super) fn of(usage: &Usage, names: &[Arc<Name>]) -> NameCheck {
        // A name in a reshaped value says nothing about the records.
        let names = names.iter().filter(|it| it.mention.is_exact && !it.mention.is_optional);
        let comparisons = usage.expectations.iter().cloned().map(Subject::Comparison);
        let subjects = names.cloned().map(Subject::Name).chain(comparisons);
        NameCheck(subjects.map(|subject| (subject, None)).collect())
    }

    /// Makes a sample look for a record in which each masked field differs from the key.
    pub(super) fn compare_with_key(&mut self, names: &[Arc<Name>]) {
        let masked = names.iter().filter(|name| name.is_mask() && name.is_in_value());
        self.0.extend(masked.map(|name| (Subject::KeyCopy(Arc::clone(name)), None)));
    }

    /// Returns whether no record can raise a doubt any more.
    pub fn is_settled(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether something unsettled can be in this member of the record.
    pub fn looks_into(&self, member: &str) -> bool {
        let is_anywhere = |first: &Step| !matches!(first, Step::Name(_)) && member == "value";
        let leads_there = |first: &Step| first.is_name(member) || is_anywhere(first);
        self.0.iter().any(|(subject, _)| match subject {
            Subject::Name(name) => leads_there(&name.mention.parent[0]),
            Subject::Comparison(comparison) => leads_there(&comparison.place[0]),
            Subject::KeyCopy(_) => matches!(member, "key" | "value"),
        })
    }

    /// Notes what a record of the sample settles, or speaks against.
    pub fn observe(&mut self, input: &JqInput<'_>) {
        self.0.retain_mut(|(subject, known)| {
            let (is_settled, doubt) = match subject {
                Subject::Name(name) => name.observe(input),
                Subject::Comparison(comparison) => compare(comparison, input),
                Subject::KeyCopy(name) => {
                    name.compare_with_key(input, &name.search(&input.unguarded()));
                    let record = input.record();
                    (record.key.is_none() || name.differs_from_key(record.topic), None)
                }
            };
            if doubt.is_some() && known.as_ref().is_none_or(|it| it.evidence.is_empty()) {
                *known = doubt;
            }
            !is_settled
        });
    }

    /// Returns the likely mistakes that the records so far show.
    pub fn doubts(&self) -> impl Iterator<Item = &Doubt> {
        self.0.iter().filter_map(|(_, doubt)| doubt.as_ref())
    }

    /// Makes the first record of a topic unmasked if it lacks an unsettled masked name.
    pub fn require_masks(&self) {
        for (subject, _) in &self.0 {
            if let Subject::Name(name) = subject {
                name.is_required.store(true, Ordering::Relaxed);
            }
        }
    }

    /// Returns whether a masked name is unsettled.
    pub fn has_masks(&self) -> bool {
        self.masks().next().is_some()
    }

    /// Returns the ids of the masked names that a record of the topic may lack by now.
    pub fn found_masks(&self, topic: &str) -> Vec<u32> {
        let is_found = |name: &&Name| {
            !name.is_required.load(Ordering::Relaxed)
                || name.topics.contains(topic)
                || name.earlier_topics.contains(topic)
        };
        self.masks().filter(is_found).map(Name::id).collect()
    }

    /// Notes that [`NameCheck::found_masks`] has returned these ids in an earlier run.
    pub fn restore_masks(&self, topic: &str, ids: &[u32]) {
        for name in self.masks().filter(|name| ids.contains(&name.id())) {
            name.earlier_topics.insert(topic);
        }
    }

    fn masks(&self) -> impl Iterator<Item = &Name> {
        self.0.iter().filter_map(|(subject, _)| match subject {
            Subject::Name(name) if name.is_mask() => Some(&**name),
            Subject::Name(_) | Subject::Comparison(_) | Subject::KeyCopy(_) => None,
        })
    }
}

impl TopicSet {
    fn contains(&self, topic: &str) -> bool {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).contains(topic)
    }

    fn insert(&self, topic: &str) {
        let mut topics = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if !topics.contains(topic) {
            topics.insert(topic.to_owned());
        }
    }
}

impl Doubt {
    /// Returns the message. `records` says which records were searched.
    pub fn message(&self, records: &str) -> String {
        format!("{} in {records}{}", self.claim, self.evidence)
    }
}

impl Name {
    /// Returns each name of an expression once, with the use that decides about it.
    pub fn all(usage: &Usage) -> Vec<Arc<Name>> {
        // One `?` allows a name to be absent, but not for a mask that has none.
        let rank = |it: &Mention| {
            let is_masked = it.action == Action::Masked;
            (is_masked, it.is_optional != is_masked, it.action)
        };
        let mut uses: Vec<&Mention> = Vec::new();
        for own in &usage.mentions {
            match uses.iter_mut().find(|it| it.name == own.name && it.parent == own.parent) {
                Some(known) if rank(own) > rank(known) => *known = own,
                Some(_) => {}
                None => uses.push(own),
            }
        }
        uses.into_iter().map(|own| Arc::new(Name::new(own, &usage.mentions))).collect()
    }

    fn new(mention: &Mention, all: &[Mention]) -> Name {
        let is_anywhere = |it: &Mention| it.parent.contains(&Step::Descend);
        let is_neighbour = |other: &&Mention| {
            // Reading `.email` does not show that `del(.emial)` is meant.
            let is_evidence = mention.action != Action::Masked || other.action != Action::Read;
            is_evidence
                && (other.parent == mention.parent || is_anywhere(other) || is_anywhere(mention))
        };
        Name {
            mention: mention.clone(),
            neighbours: all.iter().filter(is_neighbour).map(|it| it.name.clone()).collect(),
            is_required: AtomicBool::new(false),
            topics: TopicSet::default(),
            earlier_topics: TopicSet::default(),
            topics_with_other_key: TopicSet::default(),
            topics_with_same_key: TopicSet::default(),
            distinct: Mutex::default(),
        }
    }

    /// Returns a checksum of the path. Groups store it, so it must not change between releases.
    fn id(&self) -> u32 {
        let parents = self.mention.parent.iter().filter_map(|step| match step {
            Step::Name(name) => Some(name.as_str()),
            Step::Each | Step::Descend | Step::FromJson | Step::Entries => None,
        });
        let path = Vec::from_iter(parents.chain([self.mention.name.as_str()])).join("\0");
        crc_fast::crc32_iscsi(path.as_bytes())
    }

    pub fn is_mask(&self) -> bool {
        self.mention.action == Action::Masked
    }

    /// Returns whether it can be a field of the value, other than in JSON within a string.
    pub fn is_in_value(&self) -> bool {
        let parent = &self.mention.parent;
        let may_be_value = parent[0].is_name("value") || parent[0] == Step::Descend;
        may_be_value && !parent.contains(&Step::FromJson)
    }

    /// Returns whether the record settles the name, and what speaks against it otherwise.
    fn observe(&self, input: &JqInput<'_>) -> (bool, Option<Doubt>) {
        let Mention { name, action, .. } = &self.mention;
        let finding = self.examine(input);
        if self.is_had_by(input, &finding) {
            return (true, None);
        }

        // A new field is often another word, as `stage` is beside `state`.
        let misses = finding.misses.iter();
        let misses =
            misses.filter(|it| *action != Action::Assigned || it.likeness <= Likeness::Typo);
        // A schema's path has no steps for the members that `.[]` takes from an object.
        let root = &input.unguarded();
        let is_lacking = self.declaration(input) == Declaration::Lacking
            && *action != Action::Assigned
            && (finding.has_parent || self.passes_only_arrays(root));
        let similar = match misses.min_by_key(|miss| miss.likeness) {
            Some(miss) if miss.likeness >= Likeness::Elsewhere => miss.describe(),
            Some(miss) => miss.name().to_owned(),
            None if is_lacking => nearest(name, self.siblings(root)),
            None if self.is_mask() && input.record().value.is_some() => String::new(),
            None => return (false, None),
        };
        let mut evidence = if is_lacking { ", nor in its schema" } else { "" }.to_owned();
        if !similar.is_empty() {
            evidence += &format!(" (nearest: {similar})");
        }
        let intent = if *action == Action::Assigned { "to add it" } else { "if it may be absent" };
        let doubt = Doubt {
            claim: format!("the {} is not", self.subject()),
            evidence,
            hint: format!("correct the name, or write {} {intent}", self.optional_form()),
            is_mask: self.is_mask() && !self.earlier_topics.contains(input.record().topic),
        };
        (false, Some(doubt))
    }

    /// Searches a record, and notes that the similar fields beside the name are other fields.
    pub fn examine<'a>(&self, input: &'a JqInput<'_>) -> Finding<'a> {
        let mut finding = self.search(&input.unguarded());
        finding.is_overdue = self.is_required.load(Ordering::Relaxed)
            && !self.is_had_by(input, &finding)
            && !self.earlier_topics.contains(input.record().topic)
            && input.record().value.is_some();
        let text = finding.values.first().and_then(|value| value.as_str());
        for miss in finding.misses.iter().filter(|miss| miss.is_beside_name) {
            let path = miss.describe();
            let mut distinct = self.distinct.lock().unwrap_or_else(PoisonError::into_inner);
            if distinct.len() < DISTINCT_MAX {
                let differs = text.is_none() || text != miss.value.as_str();
                *distinct.entry(path).or_insert(true) &= differs;
            }
        }
        finding
    }

    /// Returns whether the record, its schema or an earlier record of its topic has the name.
    fn is_had_by(&self, input: &JqInput<'_>, finding: &Finding<'_>) -> bool {
        let is_had = finding.is_present || self.declaration(input) == Declaration::Declared;
        if !self.is_mask() {
            return is_had;
        }
        let topic = input.record().topic;
        if is_had {
            self.topics.insert(topic);
        }
        is_had || self.topics.contains(topic)
    }

    /// Notes whether the record has the field in its key.
    pub fn compare_with_key(&self, input: &JqInput<'_>, finding: &Finding<'_>) {
        let topic = input.record().topic;
        if self.differs_from_key(topic) {
            return;
        }
        match is_in_key(&finding.values, input) {
            Some(true) => self.topics_with_same_key.insert(topic),
            Some(false) => self.topics_with_other_key.insert(topic),
            None => (),
        }
    }

    /// Returns whether all compared records have had the field in their keys.
    pub fn is_key(&self, topic: &str) -> bool {
        self.topics_with_same_key.contains(topic) && !self.differs_from_key(topic)
    }

    /// Returns whether a record of the topic has shown that the field is no copy of the key.
    pub fn differs_from_key(&self, topic: &str) -> bool {
        self.topics_with_other_key.contains(topic)
    }

    /// Returns whether a near miss in a record that lacks the name is known to be another field.
    pub fn differs_from(&self, miss: &Miss<'_>, input: &JqInput<'_>) -> bool {
        let is_distinct = || {
            let distinct = self.distinct.lock().unwrap_or_else(PoisonError::into_inner);
            distinct.get(&miss.describe()) == Some(&true)
        };
        let are_both_declared = || {
            self.declaration(input) == Declaration::Declared
                && input.declares(&miss.names()) == Declaration::Declared
        };
        match miss.likeness {
            Likeness::Spelling => are_both_declared(),
            Likeness::Typo | Likeness::Letter => is_distinct() || are_both_declared(),
            Likeness::Elsewhere => is_distinct(),
            Likeness::Earlier => false,
        }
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
    pub fn subject(&self) -> String {
        let Mention { parent, name, .. } = &self.mention;
        if self.is_header() {
            return format!("header '{name}'");
        }
        format!("field {}{}", path_of(parent), as_member(name))
    }

    pub fn optional_form(&self) -> String {
        match self.mention.form {
            Form::Member | Form::Header => format!("{}?", as_member(&self.mention.name)),
            Form::EntryKey => ".key? in the comparison".to_owned(),
            Form::HeaderName => ".name? in the comparison".to_owned(),
        }
    }
}

/// Returns whether the record settles a comparison, and what speaks against it otherwise.
fn compare(comparison: &Expectation, input: &JqInput<'_>) -> (bool, Option<Doubt>) {
    let Expectation { place, expected } = comparison;
    let mut is_met = false;
    let mut mismatch = None;
    visit_at(&input.unguarded(), place, &mut Vec::new(), &mut |field, _| {
        is_met |= expected.is_met_by(field);
        mismatch = mismatch.or(expected.mismatch(field));
    });
    let doubt = mismatch.map(|(found, hint)| Doubt {
        claim: format!("the field {} is compared with {expected}, but is not one", path_of(place)),
        evidence: format!(": it is {found}"),
        hint: hint.to_owned(),
        is_mask: false,
    });
    (is_met, doubt)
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
