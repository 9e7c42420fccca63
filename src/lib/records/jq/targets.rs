//! Finds the fields and headers of a record that an expression deletes, updates or assigns by name.
//!
//! The analysis follows the place of each term's input in the record, through pipes, functions and
//! variables. It ignores conditions, so a name in a branch that no record takes is found too. Where
//! it loses track of a value, the place is "anywhere in the record".

use std::rc::Rc;

use jaq_core::load::lex::StrPart;
use jaq_core::load::parse::{BinaryOp, Def, Pattern};
use jaq_core::ops::{Cmp, Math};
use jaq_core::path::{Opt, Part};

use super::syntax::{Term, literal_text};

/// A function is analysed at each call, so nested calls could take exponential time.
const VISITS_MAX: usize = 1 << 18;

/// A name that the expression edits, without a `?` after it.
#[derive(Clone, Debug)]
pub(super) struct Target {
    pub parent: Place,
    pub name: String,
    pub form: Form,
    /// Whether it is only assigned, which can be meant to add it.
    pub may_be_new: bool,
    /// Whether the expression also names it in another parent, as in `.a = .b.a`.
    pub is_named_elsewhere: bool,
}

/// How the expression names a [`Target`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    /// `.name`
    Member,
    /// `with_entries(select(.key != "name"))`
    EntryKey,
    /// `.headers[] | select(.name == "name")`
    Header,
}

/// The way from a record to some of its parts.
pub(super) type Place = Vec<Step>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Name(String),
    /// Any item or member.
    Each,
    /// `..`
    Descend,
    FromJson,
    /// `to_entries`. No target has this step.
    Entries,
}

/// What the expression does with the names of a term.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Read,
    /// They are read, for the new value of the headers.
    ReadForHeaders,
    Edited,
    Assigned,
}

type Scope<'t> = Option<Rc<Frame<'t>>>;

struct Frame<'t> {
    name: &'t str,
    binding: Binding<'t>,
    outer: Scope<'t>,
}

enum Binding<'t> {
    /// With the literal strings that it takes.
    Variable(Place, Vec<&'t str>),
    Parameter(&'t Term<'t>, Scope<'t>),
    Function(&'t Def<&'t str>),
}

#[derive(Default)]
struct Analysis<'t> {
    targets: Vec<Target>,
    /// The places that have got a value with another structure.
    replaced: Vec<Place>,
    /// The names that the expression has put into objects.
    created: Vec<&'t str>,
    /// The parent and the name of each member that the expression reads or edits.
    named: Vec<(Place, &'t str)>,
    /// The functions that are being analysed.
    calls: Vec<&'t Def<&'t str>>,
    visits_count: usize,
}

/// Returns the targets, each after those on the way to it.
pub(super) fn of_expression(term: &Term<'_>) -> Result<Vec<Target>, String> {
    let mut analysis = Analysis::default();
    analysis.visit(term, &[], Role::Read, &None);
    if analysis.visits_count > VISITS_MAX {
        return Err("its functions call each other too often to check its fields".to_owned());
    }
    check_commas(term)?;
    for target in &mut analysis.targets {
        let mut named = analysis.named.iter();
        target.is_named_elsewhere =
            named.any(|(parent, name)| *name == target.name && *parent != target.parent);
    }
    Ok(analysis.targets)
}

/// Rejects `del(.value.a), del(.value.b)`. Each of its results has the field that the other masks.
fn check_commas<'t>(term: &'t Term<'t>) -> Result<(), String> {
    match term {
        Term::Def(_, body) => return check_commas(body),
        Term::BinOp(first, BinaryOp::Pipe(_), next) => {
            check_commas(first)?;
            return check_commas(next);
        }
        _ => {}
    }
    let edited_place = |item: &'t Term<'t>| {
        let paths = match item {
            Term::Call("del", arguments) => arguments.first()?,
            Term::BinOp(paths, BinaryOp::Assign | BinaryOp::Update, _) => &**paths,
            _ => return None,
        };
        Some(Analysis::default().visit(paths, &[], Role::Read, &None))
    };
    let places: Option<Vec<Place>> = items(term).into_iter().map(edited_place).collect();
    if places.is_some_and(|places| places.iter().any(|place| *place != places[0])) {
        return Err("a comma writes one record for each edit, without the other edits; join the \
             edits with |, or write [A, B][] to get several records"
            .to_owned());
    }
    Ok(())
}

impl<'t> Analysis<'t> {
    /// Visits a term whose input is at `at`. Returns the place of its outputs.
    fn visit(&mut self, term: &'t Term<'t>, at: &[Step], role: Role, scope: &Scope<'t>) -> Place {
        self.visits_count += 1;
        if self.visits_count > VISITS_MAX {
            return anywhere();
        }
        match term {
            Term::Id | Term::Break(_) => at.to_vec(),
            Term::Recurse => below(at, Step::Descend),
            Term::Num(_) | Term::Arr(None) => anywhere(),
            Term::Var(name) => variable(scope, name).map_or_else(anywhere, |(at, _)| at.to_vec()),
            Term::Neg(inner) | Term::Label(_, inner) => self.visit(inner, at, role, scope),
            Term::Arr(Some(items)) => without(self.visit(items, at, role, scope), Step::Each),
            Term::Str(_, parts) => {
                for part in parts {
                    if let StrPart::Term(inner) = part {
                        self.visit(inner, at, role, scope);
                    }
                }
                anywhere()
            }
            Term::Obj(members) => {
                for (key, value) in members {
                    let name = literal_text(key);
                    let role = if name == Some("headers") { Role::ReadForHeaders } else { role };
                    self.visit(value.as_ref().unwrap_or(key), at, role, scope);
                    self.created.extend(name);
                }
                anywhere()
            }
            Term::TryCatch(body, handler) => {
                // `del((.a.b)?)` makes the names optional. `try del(.a.b)` only hides errors.
                let role = if role == Role::ReadForHeaders { role } else { Role::Read };
                let output = self.visit(body, at, role, scope);
                if let Some(handler) = handler {
                    self.visit(handler, &anywhere(), role, scope);
                }
                output
            }
            Term::IfThenElse(branches, otherwise) => {
                let mut outputs = Vec::new();
                for (condition, body) in branches {
                    self.visit(condition, at, role, scope);
                    outputs.push(self.visit(body, at, role, scope));
                }
                let last = self.visit(otherwise.as_deref().unwrap_or(&Term::Id), at, role, scope);
                outputs.into_iter().fold(last, either)
            }
            Term::Fold(_, source, pattern, arguments) => {
                let scope = self.bind(source, pattern, at, scope);
                let mut state = at.to_vec();
                for argument in arguments {
                    state = self.visit(argument, &state, role, &scope);
                }
                state
            }
            Term::Def(definitions, body) => {
                let mut scope = scope.clone();
                for definition in definitions {
                    scope = with(scope, definition.name, Binding::Function(definition));
                }
                self.visit(body, at, role, &scope)
            }
            Term::Path(base, path) => {
                let mut place = self.visit(base, at, role, scope);
                for (part, optional) in &path.0 {
                    place = match part {
                        Part::Index(key) => self.index(&place, key, *optional, role, scope),
                        Part::Range(None, None) => below(&place, Step::Each),
                        Part::Range(..) => place,
                    };
                }
                place
            }
            Term::BinOp(left, operator, right) => {
                self.operation((left, operator, right), at, role, scope)
            }
            Term::Call(name, arguments) => self.call(name, arguments, at, role, scope),
        }
    }

    fn operation(
        &mut self,
        (left, operator, right): (&'t Term<'t>, &'t BinaryOp<&'t str>, &'t Term<'t>),
        at: &[Step],
        role: Role,
        scope: &Scope<'t>,
    ) -> Place {
        let left_role = match operator {
            BinaryOp::Pipe(Some(pattern)) => {
                let scope = self.bind(left, pattern, at, scope);
                return self.visit(right, at, role, &scope);
            }
            BinaryOp::Update | BinaryOp::UpdateMath(_) => Role::Edited,
            BinaryOp::Assign | BinaryOp::UpdateAlt => Role::Assigned,
            _ => role,
        };
        let first = self.visit(left, at, left_role, scope);
        let is_in_headers = matches!(first.first(), Some(Step::Name(name)) if name == "headers");
        let operand_role = if is_in_headers { Role::ReadForHeaders } else { Role::Read };
        match operator {
            BinaryOp::Pipe(_) => self.visit(right, &first, role, scope),
            BinaryOp::Comma | BinaryOp::Alt => either(first, self.visit(right, at, role, scope)),
            BinaryOp::Math(operator) => {
                self.visit(right, at, role, scope);
                self.merge(&first, *operator, right, scope);
                first
            }
            BinaryOp::And | BinaryOp::Or | BinaryOp::Cmp(_) => {
                let second = self.visit(right, at, role, scope);
                if matches!(operator, BinaryOp::Cmp(Cmp::Eq | Cmp::Ne)) {
                    self.compare(&first, right, role, scope);
                    self.compare(&second, left, role, scope);
                }
                anywhere()
            }
            BinaryOp::UpdateMath(operator) => {
                self.visit(right, at, Role::Read, scope);
                self.merge(&first, *operator, right, scope);
                // `.value += .value.user` may bring any members.
                if matches!(right, Term::Path(..)) && !is_in_headers {
                    self.replaced.push(first);
                }
                at.to_vec()
            }
            BinaryOp::Update | BinaryOp::Assign | BinaryOp::UpdateAlt => {
                let input = if matches!(operator, BinaryOp::Update) { &first[..] } else { at };
                let new = self.visit(right, input, operand_role, scope);
                if new != first {
                    self.replaced.push(first);
                }
                at.to_vec()
            }
        }
    }

    fn call(
        &mut self,
        name: &str,
        arguments: &'t [Term<'t>],
        at: &[Step],
        role: Role,
        scope: &Scope<'t>,
    ) -> Place {
        let Some(frame) = find(scope, name, arguments.len()) else {
            return self.builtin(name, arguments, at, role, scope);
        };
        let definition = match &frame.binding {
            Binding::Variable(..) => return anywhere(),
            Binding::Parameter(term, scope) => return self.visit(term, at, role, scope),
            Binding::Function(definition) => *definition,
        };
        if self.calls.iter().any(|outer| std::ptr::eq(*outer, definition)) {
            for argument in arguments {
                self.visit(argument, &anywhere(), Role::Read, scope);
            }
            return anywhere();
        }

        let mut inner = Some(Rc::clone(frame));
        for (parameter, argument) in definition.args.iter().copied().zip(arguments) {
            let closure = Binding::Parameter(argument, scope.clone());
            inner = with(inner, parameter.trim_start_matches('$'), closure);
            if parameter.starts_with('$') {
                let place = self.visit(argument, at, Role::Read, scope);
                inner = with(inner, parameter, Binding::Variable(place, texts(argument, scope)));
            }
        }
        self.calls.push(definition);
        let output = self.visit(&definition.body, at, role, &inner);
        self.calls.pop();
        output
    }

    fn builtin(
        &mut self,
        name: &str,
        arguments: &'t [Term<'t>],
        at: &[Step],
        role: Role,
        scope: &Scope<'t>,
    ) -> Place {
        match (name, arguments) {
            ("del", [paths]) => drop(self.visit(paths, at, Role::Edited, scope)),
            ("delpaths", [Term::Arr(Some(paths))]) => {
                for path in items(paths) {
                    self.path(path, at, Role::Edited, scope);
                }
            }
            ("setpath", [path, new]) => {
                let place = self.path(path, at, Role::Assigned, scope);
                self.visit(new, at, Role::Read, scope);
                self.replaced.push(place);
            }
            ("getpath", [path]) => return self.path(path, at, role, scope),
            ("select", [condition]) => drop(self.visit(condition, at, role, scope)),
            ("path" | "first" | "last" | "limit", [.., body]) => {
                return self.visit(body, at, role, scope);
            }
            ("map" | "map_values", [body]) => {
                return without(self.visit(body, &below(at, Step::Each), role, scope), Step::Each);
            }
            ("walk", [body]) => drop(self.visit(body, &below(at, Step::Descend), role, scope)),
            ("with_entries", [body]) => {
                self.visit(body, &[at, &[Step::Entries, Step::Each]].concat(), role, scope);
            }
            ("IN", [subject @ .., candidates]) => {
                let place = self.visit(subject.first().unwrap_or(&Term::Id), at, role, scope);
                self.compare(&place, candidates, role, scope);
                return anywhere();
            }
            ("to_entries", []) => return below(at, Step::Entries),
            ("from_entries", []) => return without(at.to_vec(), Step::Entries),
            ("fromjson", []) => return below(at, Step::FromJson),
            ("recurse", _) => return below(at, Step::Descend),
            ("first" | "last", []) => return below(at, Step::Each),
            ("empty" | "error" | "debug" | "values" | "objects" | "arrays" | "iterables", _) => {}
            _ => {
                for argument in arguments {
                    self.visit(argument, &anywhere(), Role::Read, scope);
                }
                return anywhere();
            }
        }
        at.to_vec()
    }

    fn bind(
        &mut self,
        source: &'t Term<'t>,
        pattern: &'t Pattern<&'t str>,
        at: &[Step],
        scope: &Scope<'t>,
    ) -> Scope<'t> {
        let place = self.visit(source, at, Role::Read, scope);
        let Pattern::Var(name) = pattern else { return scope.clone() };
        with(scope.clone(), name, Binding::Variable(place, texts(source, scope)))
    }

    /// Visits a path that is a value, such as `["value", "email"]`.
    fn path(&mut self, path: &'t Term<'t>, at: &[Step], role: Role, scope: &Scope<'t>) -> Place {
        let Term::Arr(Some(keys)) = path else {
            let role = if matches!(path, Term::Call("path", _)) { role } else { Role::Read };
            self.visit(path, at, role, scope);
            return anywhere();
        };
        let mut place = at.to_vec();
        for key in items(keys) {
            place = self.index(&place, key, Opt::Essential, role, scope);
        }
        place
    }

    /// Visits `.[key]`.
    fn index(
        &mut self,
        at: &[Step],
        key: &'t Term<'t>,
        optional: Opt,
        role: Role,
        scope: &Scope<'t>,
    ) -> Place {
        let mut places = Vec::new();
        for name in texts(key, scope) {
            places.push(self.member(at, name, optional, role));
        }
        places.into_iter().reduce(either).unwrap_or_else(|| below(at, Step::Each))
    }

    fn member(&mut self, at: &[Step], name: &'t str, optional: Opt, role: Role) -> Place {
        let is_optional = matches!(optional, Opt::Optional);
        if let ([object @ .., Step::Entries, Step::Each], "value") = (at, name) {
            return below(object, Step::Each);
        }
        let place = below(at, Step::Name(name.to_owned()));
        if !self.named.iter().any(|(parent, other)| *other == name && parent == at) {
            self.named.push((at.to_vec(), name));
        }
        let is_created = at == [Step::Descend] && self.created.contains(&name);
        // `.name? == "a"` does not name a target.
        let hides_key = is_optional && compared(&place).is_some();
        if is_created || hides_key || self.replaced.contains(&place) {
            return anywhere();
        }
        if role == Role::Assigned {
            self.created.push(name);
        }
        if matches!(role, Role::Edited | Role::Assigned) && !is_optional {
            self.add(at, name, Form::Member, role == Role::Assigned);
        }
        place
    }

    /// Notes that `+ {a: 1}` assigns `.a`, and `* {a: {b: 1}}` assigns `.a.b`.
    fn merge(&mut self, at: &[Step], operator: Math, operand: &'t Term<'t>, scope: &Scope<'t>) {
        let (Math::Add | Math::Mul, Term::Obj(members)) = (operator, operand) else { return };
        for (key, value) in members {
            let place = self.index(at, key, Opt::Essential, Role::Assigned, scope);
            match (operator, value) {
                (Math::Mul, Some(inner @ Term::Obj(_))) => {
                    self.merge(&place, operator, inner, scope);
                }
                _ => self.replaced.push(place),
            }
        }
    }

    /// Notes the names that are chosen by comparing the value at `place` with `other`.
    fn compare(&mut self, place: &[Step], other: &'t Term<'t>, role: Role, scope: &Scope<'t>) {
        let Some((parent, form)) = compared(place) else { return };
        if form == Form::Header && role == Role::Read {
            return;
        }
        // Kafka calls the name of a header its key, but the record has no such member.
        if form == Form::Header && place.last() == Some(&Step::Name("key".to_owned())) {
            return self.add(&below(parent, Step::Each), "key", Form::Member, false);
        }
        for name in texts(other, scope) {
            self.add(parent, name, form, false);
        }
    }

    /// The first use of a name decides, because a later one may edit what that has added.
    fn add(&mut self, parent: &[Step], name: &str, form: Form, may_be_new: bool) {
        let is_known = self.targets.iter().any(|it| it.parent == parent && it.name == name);
        if !is_known && !parent.is_empty() && !parent.contains(&Step::Entries) {
            let parent = parent.to_vec();
            let name = name.to_owned();
            self.targets.push(Target { parent, name, form, may_be_new, is_named_elsewhere: false });
        }
    }
}

/// If the value at `place` is the name of a member or a header, returns what holds that.
fn compared(place: &[Step]) -> Option<(&[Step], Form)> {
    match place {
        [object @ .., Step::Entries, Step::Each, Step::Name(member)] if member == "key" => {
            Some((object, Form::EntryKey))
        }
        [Step::Name(list), Step::Each, Step::Name(member)]
            if list == "headers" && (member == "name" || member == "key") =>
        {
            Some((&place[..1], Form::Header))
        }
        _ => None,
    }
}

/// Returns the outputs of a term that are literal strings.
fn texts<'t>(term: &'t Term<'t>, scope: &Scope<'t>) -> Vec<&'t str> {
    let mut found = Vec::new();
    for item in items(term) {
        match item {
            Term::Var(name) => found.extend(variable(scope, name).map_or(&[][..], |(_, all)| all)),
            // The parser has turned `(X) as` into `(X | .) as`.
            Term::BinOp(inner, BinaryOp::Pipe(None), next) if matches!(**next, Term::Id) => {
                found.extend(texts(inner, scope));
            }
            Term::Path(base, path) => {
                if let (Term::Arr(Some(list)), [(Part::Range(None, None), _)]) =
                    (&**base, &path.0[..])
                {
                    found.extend(texts(list, scope));
                }
            }
            _ => found.extend(literal_text(item)),
        }
    }
    found.sort_unstable();
    found.dedup();
    found
}

/// Splits a term at its commas.
fn items<'t>(mut term: &'t Term<'t>) -> Vec<&'t Term<'t>> {
    let mut items = Vec::new();
    while let Term::BinOp(rest, BinaryOp::Comma, last) = term {
        items.push(&**last);
        term = rest;
    }
    items.push(term);
    items.reverse();
    items
}

fn with<'t>(outer: Scope<'t>, name: &'t str, binding: Binding<'t>) -> Scope<'t> {
    Some(Rc::new(Frame { name, binding, outer }))
}

fn find<'s, 't>(scope: &'s Scope<'t>, name: &str, arity: usize) -> Option<&'s Rc<Frame<'t>>> {
    let arity_of = |frame: &Frame<'_>| match &frame.binding {
        Binding::Function(definition) => definition.args.len(),
        Binding::Variable(..) | Binding::Parameter(..) => 0,
    };
    let mut frames = std::iter::successors(scope.as_ref(), |frame| frame.outer.as_ref());
    frames.find(|frame| frame.name == name && arity_of(frame) == arity)
}

fn variable<'s, 't>(scope: &'s Scope<'t>, name: &str) -> Option<(&'s [Step], &'s [&'t str])> {
    let Binding::Variable(place, texts) = &find(scope, name, 0)?.binding else { return None };
    Some((place, texts))
}

fn anywhere() -> Place {
    vec![Step::Descend]
}

fn either(first: Place, second: Place) -> Place {
    if first == second { first } else { anywhere() }
}

fn below(place: &[Step], step: Step) -> Place {
    [place, &[step]].concat()
}

/// Undoes the last step, which must be `step`.
fn without(mut place: Place, step: Step) -> Place {
    let last = place.pop();
    if last == Some(step) { place } else { anywhere() }
}
