//! Works out how an expression uses a record, in one walk of its syntax tree.
//!
//! The walk follows the places in the record that each term's input can be at, through pipes,
//! functions and variables. It ignores conditions, so it also finds what a branch that no record
//! takes would use.
//!
//! Decoders skip what is unused, so one rule must hold: a term that computes with its input, or
//! that the walk does not know, uses all of it.

mod calls;
mod flow;
mod scope;
mod walk;

use std::collections::{BTreeSet, HashMap};

use jaq_core::load::parse::BinaryOp;

use self::flow::Flow;
pub(super) use self::flow::Step;
use self::walk::Walk;
use super::expect::Expectation;
use super::syntax::{Term, TermId, items};
use crate::schema::Fields;

/// What the text of an expression says about its use of a record.
pub(super) struct Usage {
    /// The parts that decide whether there is a result, and whether it is true.
    pub decided_by: Fields,
    /// The parts that the results depend on.
    pub shown: Fields,
    /// The members of the record that it names. `del(.value.email)` names `value`, and
    /// `del(.headers)` does not, although both pass the whole record on.
    pub members: BTreeSet<String>,
    /// Each use of a field or header by name, in the order of the text.
    pub mentions: Vec<Mention>,
    /// The environment variables that it names, in the order of the text.
    pub variables: Vec<String>,
    /// Whether it calls `match`, `capture` or `scan`, which have a result only for a match.
    pub searches: bool,
    /// Whether it makes the key from the value, and never tests whether that is null.
    pub takes_key_from_value: bool,
    /// The first mistake that no record is needed for.
    pub mistake: Option<String>,
    /// The fields that are compared with something of a known type.
    pub expectations: Vec<Expectation>,
    /// For each edit and each path that it edits, whether that is always within the value.
    pub value_edits: HashMap<TermId, bool>,
    /// False if the walk gave up. All of the record then counts as used, and no name is known.
    pub is_complete: bool,
}

/// One use of a name.
#[derive(Clone, Debug)]
pub(super) struct Mention {
    pub parent: Vec<Step>,
    pub name: String,
    pub form: Form,
    pub action: Action,
    /// Whether a `?` allows it to be absent.
    pub is_optional: bool,
    /// False if the expression has reshaped the parent, which is then "anywhere in the record".
    pub is_exact: bool,
    /// Whether `hmac` gets it.
    pub is_hashed: bool,
}

/// How an expression spells a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    /// `.name`
    Member,
    /// `with_entries(select(.key != "name"))`
    EntryKey,
    /// `.headers.name`
    Header,
    /// `.headers[] | select(.name == "name")`
    HeaderName,
}

/// What an expression does with a name. Of several uses, the greatest counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Action {
    Read,
    /// It is on the path of an update or a deletion.
    Changed,
    /// It may be meant to add the field.
    Assigned,
    /// `del` removes it, or `hmac` gets it.
    Masked,
}

impl Mention {
    /// Returns whether the steps lead to this field, or to its items.
    fn is_end_of(&self, steps: &[Step]) -> bool {
        let Some([own, rest @ ..]) = steps.strip_prefix(&self.parent[..]) else { return false };
        own.is_name(&self.name) && rest.iter().all(|step| *step == Step::Each)
    }
}

impl Usage {
    pub fn of(term: &Term<'_>) -> Usage {
        let mut walk = Walk::new();
        let results = walk.main(term);
        let mut usage = walk.finish(&results);

        // An expression that compares a field with two types expects both.
        let all = usage.expectations.clone();
        usage.expectations.retain(|own| {
            !all.iter().any(|it| it.place == own.place && it.expected.excludes(own.expected))
        });
        usage
    }

    /// Returns whether the expression names `member`, and not its `_b64` form.
    pub fn reads(&self, member: &str) -> bool {
        self.members.contains(member) && !self.names_base64_of(member)
    }

    /// Returns whether the expression names `{member}_b64`.
    pub fn names_base64_of(&self, member: &str) -> bool {
        self.members.iter().any(|name| name.strip_suffix("_b64") == Some(member))
    }
}

/// Returns whether a member of the record is among `fields`, as text or in its `_b64` form.
pub(super) fn includes(fields: &Fields, member: &str) -> bool {
    fields.member(member).is_some() || fields.member(&format!("{member}_b64")).is_some()
}

/// Rejects `del(.value.a), del(.value.b)`. Each of its results has the field that the other masks.
pub(super) fn check_commas<'t>(term: &'t Term<'t>) -> Result<(), String> {
    match term {
        Term::Def(_, body) => return check_commas(body),
        Term::BinOp(first, BinaryOp::Pipe(_), next) => {
            check_commas(first)?;
            return check_commas(next);
        }
        _ => {}
    }
    let edited_places = |item: &'t Term<'t>| {
        let paths = match item {
            Term::Call("del", arguments) => arguments.first()?,
            Term::BinOp(paths, BinaryOp::Assign | BinaryOp::Update, _) => &**paths,
            _ => return None,
        };
        Some(Walk::new().main(paths))
    };
    let edits: Option<Vec<Flow>> = items(term).into_iter().map(edited_places).collect();
    if edits.is_some_and(|edits| edits.iter().any(|edit| *edit != edits[0])) {
        return Err("a comma writes one record for each edit, without the other edits; join the \
             edits with |, or write [A, B][] to get several records"
            .to_owned());
    }
    Ok(())
}
