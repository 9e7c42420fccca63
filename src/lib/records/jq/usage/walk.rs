//! Visits the terms of an expression, apart from calls.

use std::collections::{BTreeSet, HashMap};

use jaq_core::load::lex::StrPart;
use jaq_core::load::parse::{BinaryOp, Def, Pattern};
use jaq_core::ops::{Cmp, Math};
use jaq_core::path::{Opt, Part};

use super::flow::{Flow, Place, Step, Unit};
use super::scope::{Binding, Scope};
use super::{Action, Form, Mention, Usage};
use crate::records::jq::expect::{Expectation, Expected};
use crate::records::jq::input::{HEADER_MEMBERS, MEMBERS};
use crate::records::jq::names::likeness::{Likeness, as_member};
use crate::records::jq::stack::StackBase;
use crate::records::jq::syntax::{Term, TermId, items, literal_text};
use crate::schema::Fields;

/// A function is visited at each call, so nested calls could take exponential time.
const VISITS_MAX: usize = 1 << 18;
/// Values that can be at more places, or at a deeper one, count as computed.
const PLACES_MAX: usize = 64;
const STEPS_MAX: usize = 64;
/// From 2001 to 2286 in seconds, and a few weeks of 1970 in milliseconds.
const SECONDS_RANGE: std::ops::Range<f64> = 1e9..1e10;
const MIXED_UNITS: &str = ".timestamp is in milliseconds, but it meets a time in seconds; write \
     .timestamp / 1000, or multiply the seconds by 1000";

pub(super) struct Walk<'t> {
    pub usage: Usage,
    /// The places that have got a value with another structure.
    pub replaced: Vec<Vec<Step>>,
    /// The names that the expression has put into objects.
    created: Vec<&'t str>,
    /// The functions that are being visited.
    pub calls: Vec<&'t Def<&'t str>>,
    /// The calls of `hmac` whose field is not known yet.
    pub open_hashes_count: usize,
    /// How often something has been computed from the value so far.
    value_uses_count: usize,
    tests_for_tombstones: bool,
    visits_count: usize,
    stack: StackBase,
}

/// What a term sees, and what its names are for.
#[derive(Clone, Copy)]
pub(super) struct Context<'c, 't> {
    pub input: &'c Flow,
    pub scope: &'c Scope<'t>,
    pub role: Role,
    /// Whether any name may be absent, as in `(.a.b)?`.
    pub is_optional: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Acts(Action),
    /// The names are read, to choose the headers that an edit changes.
    Chooses,
}

impl<'c, 't> Context<'c, 't> {
    pub fn on<'d>(self, input: &'d Flow) -> Context<'d, 't>
    where
        'c: 'd,
    {
        Context { input, ..self }
    }

    pub fn to(self, action: Action) -> Context<'c, 't> {
        Context { role: Role::Acts(action), ..self }
    }

    /// Returns the context of a condition or an operand, which is no path to edit.
    pub fn reading(self) -> Context<'c, 't> {
        let is_read = self.role == Role::Acts(Action::Read);
        Context { role: if is_read { self.role } else { Role::Chooses }, ..self }
    }
}

impl<'t> Walk<'t> {
    pub fn new() -> Walk<'t> {
        let usage = Usage {
            decided_by: Fields::NONE,
            shown: Fields::NONE,
            members: BTreeSet::new(),
            mentions: Vec::new(),
            variables: Vec::new(),
            searches: false,
            takes_key_from_value: false,
            mistake: None,
            expectations: Vec::new(),
            value_edits: HashMap::new(),
            is_complete: true,
        };
        Walk {
            usage,
            replaced: Vec::new(),
            created: Vec::new(),
            calls: Vec::new(),
            open_hashes_count: 0,
            value_uses_count: 0,
            tests_for_tombstones: false,
            visits_count: 0,
            stack: StackBase::here(),
        }
    }

    /// Visits a term whose input is the record.
    pub fn main(&mut self, term: &'t Term<'t>) -> Flow {
        let role = Role::Acts(Action::Read);
        let scope = &Scope::default();
        self.visit(term, Context { input: &Flow::record(), scope, role, is_optional: false })
    }

    pub fn finish(mut self, results: &Flow) -> Usage {
        if !self.usage.is_complete {
            self.consume(&Flow::record());
            self.usage.mentions.clear();
            self.usage.value_edits.clear();
        }
        self.usage.takes_key_from_value &= !self.tests_for_tombstones;
        let decided_by = self.usage.decided_by.clone();
        self.consume(results);
        self.usage.shown = std::mem::replace(&mut self.usage.decided_by, decided_by);
        self.usage
    }

    /// Returns what the outputs of a term are.
    pub fn visit(&mut self, term: &'t Term<'t>, cx: Context<'_, 't>) -> Flow {
        self.visits_count += 1;
        if self.visits_count > VISITS_MAX || self.stack.is_exhausted() {
            self.usage.is_complete = false;
            return Flow::COMPUTED;
        }
        let output = match term {
            Term::Id => cx.input.clone(),
            Term::Recurse => self.descend(cx.input),
            Term::Break(_) | Term::Arr(None) | Term::Num(_) => Flow::COMPUTED,
            Term::Var(name) => match cx.scope.find(name, 0) {
                Some((Binding::Variable(flow, _), _)) => flow.clone(),
                None if *name == "$ENV" => Flow::ENVIRONMENT,
                _ => Flow::COMPUTED,
            },
            Term::Label(_, body) => self.visit(body, cx),
            Term::Neg(inner) => Flow { places: Vec::new(), ..self.operand(inner, cx) },
            Term::Arr(Some(items)) => self.operand(items, cx).above(&Step::Each),
            Term::Str(_, parts) => self.string(parts, cx),
            Term::Obj(members) => self.object(members, cx),
            Term::TryCatch(body, handler) => self.try_catch(body, handler.as_deref(), cx),
            Term::IfThenElse(branches, otherwise) => {
                self.branches(branches, otherwise.as_deref(), cx)
            }
            Term::Fold(_, source, pattern, arguments) => self.fold(source, pattern, arguments, cx),
            Term::Def(definitions, body) => {
                let mut scope = cx.scope.clone();
                for definition in definitions {
                    scope = scope.with(definition.name, Binding::Function(definition));
                }
                self.visit(body, Context { scope: &scope, ..cx })
            }
            Term::Path(base, path) => self.path(base, &path.0, cx),
            Term::BinOp(_, BinaryOp::Comma, _) => self.visit_all(&items(term), cx),
            Term::BinOp(left, operator, right) => self.operation(term, (left, operator, right), cx),
            Term::Call(name, arguments) => self.call(term, name, arguments, cx),
        };
        self.bounded(output)
    }

    /// Visits a term whose outputs something is computed from.
    pub fn operand(&mut self, term: &'t Term<'t>, cx: Context<'_, 't>) -> Flow {
        let output = self.visit(term, cx.reading());
        self.consume(&output);
        output
    }

    /// Notes that all of these values is used.
    pub fn consume(&mut self, flow: &Flow) {
        for place in &flow.places {
            self.value_uses_count += usize::from(place.is_in("value"));
            *self.reach(place) = Fields::All;
        }
    }

    /// Notes that the type at a place is used. Returns what else is.
    pub fn reach(&mut self, place: &Place) -> &mut Fields {
        let mut fields = &mut self.usage.decided_by;
        for step in &place.steps {
            fields = match step {
                Step::Name(name) => fields.add_child(Some(name)),
                Step::Each => fields.add_child(None),
                Step::Descend | Step::FromJson | Step::Entries => {
                    *fields = Fields::All;
                    break;
                }
            };
        }
        fields
    }

    pub fn step(&mut self, input: &Flow, step: &Step) -> Flow {
        let output = input.below(step);
        for place in &output.places {
            self.reach(place);
        }
        output
    }

    pub fn descend(&mut self, input: &Flow) -> Flow {
        if input.places.iter().any(|place| place.steps.is_empty()) {
            self.usage.members.insert("value".to_owned());
        }
        self.step(input, &Step::Descend)
    }

    pub fn note_mistake(&mut self, reason: impl Into<String>) {
        self.usage.mistake.get_or_insert_with(|| reason.into());
    }

    fn bounded(&mut self, flow: Flow) -> Flow {
        if flow.places.len() <= PLACES_MAX
            && flow.places.iter().all(|it| it.steps.len() <= STEPS_MAX)
        {
            return flow;
        }
        self.consume(&flow);
        Flow::COMPUTED
    }

    fn visit_all(&mut self, terms: &[&'t Term<'t>], cx: Context<'_, 't>) -> Flow {
        let outputs = Vec::from_iter(terms.iter().map(|term| self.visit(term, cx)));
        union(outputs)
    }

    fn string(&mut self, parts: &'t [StrPart<&'t str, Term<'t>>], cx: Context<'_, 't>) -> Flow {
        for part in parts {
            if let StrPart::Term(inner) = part {
                self.operand(inner, cx);
            }
        }
        Flow::COMPUTED
    }

    fn object(&mut self, members: &'t [(Term<'t>, Option<Term<'t>>)], cx: Context<'_, 't>) -> Flow {
        for (key, value) in members {
            let name = literal_text(key);
            match (key, value) {
                (Term::Var(_), None) => drop(self.operand(key, cx)),
                // `{id}` is short for `{id: .id}`.
                (_, None) => {
                    let member = self.index(cx.input, key, cx.reading());
                    self.consume(&member);
                }
                (_, Some(value)) => {
                    self.operand(key, cx);
                    self.new_content(value, cx, name == Some("key") && cx.input.is_record());
                    self.created.extend(name);
                }
            }
        }
        Flow::COMPUTED
    }

    /// Visits the term that gives a field its content.
    fn new_content(&mut self, term: &'t Term<'t>, cx: Context<'_, 't>, is_key: bool) -> Flow {
        let uses_count = self.value_uses_count;
        let content = self.operand(term, cx);
        self.usage.takes_key_from_value |= is_key && self.value_uses_count > uses_count;
        content
    }

    /// `(.a.b)?` makes the names optional. `try (.a.b == 1)` only hides errors.
    fn try_catch(
        &mut self,
        body: &'t Term<'t>,
        handler: Option<&'t Term<'t>>,
        cx: Context<'_, 't>,
    ) -> Flow {
        let is_path = matches!(body, Term::Path(..) | Term::Call("has" | "getpath", _));
        let is_edited = matches!(cx.role, Role::Acts(Action::Assigned | Action::Changed));
        let is_optional = cx.is_optional || is_path || is_edited;
        let output = self.visit(body, Context { is_optional, ..cx });
        let Some(handler) = handler else { return output };
        union([output, self.visit(handler, cx.reading().on(&Flow::COMPUTED))])
    }

    fn branches(
        &mut self,
        branches: &'t [(Term<'t>, Term<'t>)],
        otherwise: Option<&'t Term<'t>>,
        cx: Context<'_, 't>,
    ) -> Flow {
        let mut outputs = Vec::new();
        for (condition, body) in branches {
            self.visit(condition, cx.reading());
            outputs.push(self.visit(body, cx));
        }
        outputs.push(otherwise.map_or_else(|| cx.input.clone(), |last| self.visit(last, cx)));
        union(outputs)
    }

    fn fold(
        &mut self,
        source: &'t Term<'t>,
        pattern: &'t Pattern<&'t str>,
        arguments: &'t [Term<'t>],
        cx: Context<'_, 't>,
    ) -> Flow {
        let [init, update, extract @ ..] = arguments else { return Flow::COMPUTED };
        let mut state = self.operand(init, cx);
        let scope = self.bind(source, pattern, cx);
        let cx = Context { scope: &scope, ..cx };
        let before = self.usage.mentions.len();
        let mistake = self.usage.mistake.clone();
        let next = self.operand(update, cx.on(&state));
        if next.places != state.places {
            // Only the first round starts where the walk did.
            self.usage.mentions.truncate(before);
            self.usage.mistake = mistake;
            state = state.reshaped();
            self.operand(update, cx.on(&state));
            state = Flow::COMPUTED;
        }
        extract.first().map_or_else(|| state.clone(), |extract| self.visit(extract, cx.on(&state)))
    }

    /// Returns the scope of the body of `source as pattern`.
    fn bind(
        &mut self,
        source: &'t Term<'t>,
        pattern: &'t Pattern<&'t str>,
        cx: Context<'_, 't>,
    ) -> Scope<'t> {
        let cx = cx.to(Action::Read);
        let flow = self.visit(source, cx);
        match pattern {
            Pattern::Var(name) => {
                cx.scope.with(name, Binding::Variable(flow, cx.scope.texts(source)))
            }
            Pattern::Arr(_) | Pattern::Obj(_) => self.destructure(flow, pattern, cx),
        }
    }

    fn destructure(
        &mut self,
        whole: Flow,
        pattern: &'t Pattern<&'t str>,
        cx: Context<'_, 't>,
    ) -> Scope<'t> {
        let mut scope = cx.scope.clone();
        match pattern {
            Pattern::Var(name) => return scope.with(name, Binding::Variable(whole, None)),
            Pattern::Arr(items) => {
                for item in items {
                    let part = self.step(&whole, &Step::Each);
                    scope = self.destructure(part, item, Context { scope: &scope, ..cx });
                }
            }
            Pattern::Obj(members) => {
                // A computed key can read the value that it indexes.
                for (key, member) in members {
                    if literal_text(key).is_none() {
                        self.consume(&whole);
                    }
                    let part = self.index(&whole, key, Context { scope: &scope, ..cx });
                    scope = self.destructure(part, member, Context { scope: &scope, ..cx });
                }
            }
        }
        scope
    }

    fn path(
        &mut self,
        base: &'t Term<'t>,
        parts: &'t [(Part<Term<'t>>, Opt)],
        cx: Context<'_, 't>,
    ) -> Flow {
        let mut flow = self.visit(base, cx);
        for (part, optional) in parts {
            let is_optional = cx.is_optional || matches!(optional, Opt::Optional);
            flow = match part {
                Part::Index(key) => self.index(&flow, key, Context { is_optional, ..cx }),
                Part::Range(None, None) => self.step(&flow, &Step::Each),
                Part::Range(start, end) => {
                    for bound in start.iter().chain(end) {
                        self.operand(bound, cx);
                    }
                    self.consume(&flow);
                    flow
                }
            };
            flow = self.bounded(flow);
        }
        flow
    }

    /// Visits `parent[key]`.
    pub fn index(&mut self, parent: &Flow, key: &'t Term<'t>, cx: Context<'_, 't>) -> Flow {
        let Some(names) = cx.scope.texts(key) else {
            self.operand(key, cx);
            // The key of an array can also be a slice, or items to search for.
            if !matches!(key, Term::Num(_) | Term::Neg(_) | Term::Str(..)) {
                self.consume(parent);
            }
            return self.step(parent, &Step::Each);
        };
        let members = Vec::from_iter(names.into_iter().map(|name| self.member(parent, name, cx)));
        union(members)
    }

    fn member(&mut self, parent: &Flow, name: &'t str, cx: Context<'_, 't>) -> Flow {
        let action = if let Role::Acts(action) = cx.role { action } else { Action::Read };
        if parent.is_environment {
            self.usage.variables.push(name.to_owned());
        }
        if parent.places.iter().all(|place| !place.is_exact) && !self.created.contains(&name) {
            let anywhere = Place { steps: vec![Step::Descend], is_exact: false };
            self.mention(&anywhere, name, Form::Member, action, cx.is_optional);
        }
        let mut output = Flow::COMPUTED;
        for place in &parent.places {
            let mut child = place.below(Step::Name(name.to_owned()));
            self.reach(&child);
            let is_replaced = self.replaced.contains(&child.steps);
            let is_checked = child.is_exact && !is_replaced;
            match &place.steps[..] {
                [] => {
                    self.usage.members.insert(name.to_owned());
                    output.unit = (name == "timestamp").then_some(Unit::Milliseconds);
                    let is_required = !cx.is_optional && action != Action::Assigned;
                    if is_checked && is_required && parent.is_record() && !MEMBERS.contains(&name) {
                        self.note_mistake(missing_member(name));
                    }
                }
                [object @ .., Step::Entries, Step::Each] if name == "value" => {
                    child.steps = [object, &[Step::Each]].concat();
                }
                [.., Step::Entries, Step::Each] if name != "key" => {
                    let is_created = action == Action::Assigned || self.created.contains(&name);
                    if is_checked && !cx.is_optional && !is_created {
                        self.note_mistake(format!(
                            "an entry has no member '{name}'; it has .key and .value"
                        ));
                    }
                }
                [first, Step::Each] if first.is_name("headers") => {
                    let is_required = !cx.is_optional && action != Action::Assigned;
                    if is_checked && is_required && !HEADER_MEMBERS.contains(&name) {
                        self.note_mistake(format!(
                            "a header has no member '{name}'; it has .name and .value"
                        ));
                    }
                }
                _ if !is_checked => {}
                [first] if first.is_name("headers") => {
                    self.mention(place, name, Form::Header, action, cx.is_optional);
                }
                _ => self.mention(place, name, Form::Member, action, cx.is_optional),
            }
            // `.name? == "a"` does not name a header.
            let hides_name = cx.is_optional && holder_of_name(&child.steps).is_some();
            child.is_exact = is_checked && !hides_name;
            output.places.push(child);
        }
        if action == Action::Assigned {
            self.created.push(name);
        }
        output
    }

    fn mention(
        &mut self,
        parent: &Place,
        name: &str,
        form: Form,
        action: Action,
        is_optional: bool,
    ) {
        if parent.steps.is_empty() || parent.steps.contains(&Step::Entries) {
            return;
        }
        self.usage.mentions.push(Mention {
            parent: parent.steps.clone(),
            name: name.to_owned(),
            form,
            action,
            is_hashed: false,
            is_optional,
            is_exact: parent.is_exact,
        });
    }

    /// Marks the names at which `target` ends as masked. Its own mentions begin at `start`. Returns
    /// the indexes of their mentions.
    pub fn mask(&mut self, target: &Flow, start: usize) -> Vec<usize> {
        let mentions = &mut self.usage.mentions;
        // No place leads to a name that a condition chooses, or to one in a reshaped value.
        let has_no_place =
            |it: &Mention| !it.is_exact || matches!(it.form, Form::EntryKey | Form::HeaderName);
        let mut masked = Vec::from_iter(start..mentions.len());
        masked.retain(|at| mentions[*at].action == Action::Changed && has_no_place(&mentions[*at]));
        for place in &target.places {
            let is_source =
                |it: &Mention| it.action != Action::Assigned && it.is_end_of(&place.steps);
            masked.extend(mentions.iter().rposition(is_source));
        }
        for at in &masked {
            mentions[*at].action = Action::Masked;
        }
        masked
    }

    /// Masks `input` if `hmac` has been called on it since `open_count` calls were open.
    fn mask_if_hashed(&mut self, input: &Flow, start: usize, open_count: usize) {
        if self.open_hashes_count <= open_count {
            return;
        }
        for at in self.mask(input, start) {
            self.usage.mentions[at].is_hashed = true;
            self.open_hashes_count = open_count;
        }
    }

    fn operation(
        &mut self,
        whole: &'t Term<'t>,
        (left, operator, right): (&'t Term<'t>, &'t BinaryOp<&'t str>, &'t Term<'t>),
        cx: Context<'_, 't>,
    ) -> Flow {
        match operator {
            BinaryOp::Pipe(Some(pattern)) => {
                let scope = self.bind(left, pattern, cx);
                self.visit(right, Context { scope: &scope, ..cx })
            }
            BinaryOp::Pipe(None) => {
                let first = self.visit(left, cx);
                let open_count = self.open_hashes_count;
                let output = self.visit(right, cx.on(&first));
                self.mask_if_hashed(&first, self.usage.mentions.len(), open_count);
                output
            }
            BinaryOp::Comma | BinaryOp::Alt => self.visit_all(&[left, right], cx),
            BinaryOp::And | BinaryOp::Or => {
                self.visit_all(&[left, right], cx.reading());
                Flow::COMPUTED
            }
            BinaryOp::Cmp(operator) => {
                let first = self.operand(left, cx);
                let second = self.operand(right, cx);
                self.relate((left, &first), (right, &second));
                if matches!(operator, Cmp::Eq | Cmp::Ne) {
                    self.equate(&first, right, cx);
                    self.equate(&second, left, cx);
                }
                Flow::COMPUTED
            }
            BinaryOp::Math(operator) => self.calculation(left, *operator, right, cx),
            BinaryOp::Assign | BinaryOp::Update | BinaryOp::UpdateMath(_) | BinaryOp::UpdateAlt => {
                self.assignment(whole, (left, operator, right), cx);
                Flow::at(cx.input.places.clone())
            }
        }
    }

    fn calculation(
        &mut self,
        left: &'t Term<'t>,
        operator: Math,
        right: &'t Term<'t>,
        cx: Context<'_, 't>,
    ) -> Flow {
        let first = self.operand(left, cx);
        let second = self.operand(right, cx);
        self.merge(&first, operator, right, cx);
        let unit = match (operator, first.unit, second.unit) {
            (Math::Add | Math::Sub, Some(unit), None) | (Math::Add, None, Some(unit)) => Some(unit),
            _ => None,
        };
        if operator == Math::Sub {
            self.relate((left, &first), (right, &second));
        }
        match right {
            Term::Obj(_) | Term::Arr(_) => Flow::at(first.places),
            _ => Flow { unit, ..union([first, second]).reshaped() },
        }
    }

    fn assignment(
        &mut self,
        whole: &'t Term<'t>,
        (paths, operator, operand): (&'t Term<'t>, &'t BinaryOp<&'t str>, &'t Term<'t>),
        cx: Context<'_, 't>,
    ) {
        let is_update = matches!(operator, BinaryOp::Update | BinaryOp::UpdateMath(_));
        let action = if is_update { Action::Changed } else { Action::Assigned };
        let start = self.usage.mentions.len();
        let target = self.edit(whole, paths, cx.to(action));
        let input = if matches!(operator, BinaryOp::Update) { &target } else { cx.input };
        let is_key = target.places.iter().any(|place| place.is_in("key"));
        let open_count = self.open_hashes_count;
        let is_shared = is_key
            && matches!(operator, BinaryOp::Update)
            && target.places.iter().any(|place| place.is_in("value"));
        let new = self.new_content(operand, cx.on(input).to(Action::Read), is_key && !is_shared);
        if matches!(operator, BinaryOp::Update) {
            self.mask_if_hashed(&target, start, open_count);
        }
        if is_shared {
            self.update_key(&target, operand, cx);
        }
        let is_reshaped = match operator {
            BinaryOp::UpdateMath(operator) => {
                self.merge(&target, *operator, operand, cx);
                // `.value += .value.user` may bring any members.
                !matches!(operand, Term::Obj(_) | Term::Arr(_) | Term::Num(_))
            }
            _ => new.places != target.places,
        };
        if target.unit == Some(Unit::Milliseconds) && new.unit == Some(Unit::Seconds) {
            self.note_mistake(MIXED_UNITS);
        }
        if is_reshaped {
            self.replace(target);
        }
    }

    /// Visits the `f` of `(.key, .value.id) |= f` again with only the key, as it runs for the key.
    fn update_key(&mut self, target: &Flow, operand: &'t Term<'t>, cx: Context<'_, 't>) {
        let places = target.places.iter().filter(|place| place.is_in("key"));
        let key = Flow::at(places.cloned().collect());
        let mentions_count = self.usage.mentions.len();
        let variables_count = self.usage.variables.len();
        let open_count = self.open_hashes_count;
        self.new_content(operand, cx.on(&key).to(Action::Read), true);
        // The first visit has noted these.
        self.usage.mentions.truncate(mentions_count);
        self.usage.variables.truncate(variables_count);
        self.open_hashes_count = open_count;
    }

    pub fn replace(&mut self, target: Flow) {
        for place in target.places {
            if !self.replaced.contains(&place.steps) {
                self.replaced.push(place.steps);
            }
        }
    }

    /// Visits the `paths` that the term `whole` edits, and returns their places.
    pub fn edit(&mut self, whole: &'t Term<'t>, paths: &'t Term<'t>, cx: Context<'_, 't>) -> Flow {
        self.consume(cx.input);
        let mut targets = Vec::new();
        let mut are_all_in_value = true;
        for path in items(paths) {
            let target = self.visit(path, cx);
            let is_in_value = cx.input.is_record() && target.is_in_value();
            *self.usage.value_edits.entry(TermId::of(path)).or_insert(true) &= is_in_value;
            are_all_in_value &= is_in_value;
            targets.push(target);
        }
        *self.usage.value_edits.entry(TermId::of(whole)).or_insert(true) &= are_all_in_value;
        union(targets)
    }

    /// Notes that `+ {a: 1}` assigns `.a`, and `* {a: {b: 1}}` assigns `.a.b`.
    fn merge(&mut self, at: &Flow, operator: Math, operand: &'t Term<'t>, cx: Context<'_, 't>) {
        let (Math::Add | Math::Mul, Term::Obj(members)) = (operator, operand) else { return };
        for (key, value) in members {
            let names = match (key, value) {
                (Term::Var(name), None) => Some(vec![&name[1..]]),
                _ => cx.scope.texts(key),
            };
            let Some(names) = names else {
                self.replace(at.clone());
                continue;
            };
            for name in names {
                let member = self.member(at, name, cx.to(Action::Assigned));
                match (operator, value) {
                    (Math::Mul, Some(inner @ Term::Obj(_))) => {
                        self.merge(&member, operator, inner, cx)
                    }
                    _ => self.replace(member),
                }
            }
        }
    }

    /// Notes that two values are compared or subtracted, which needs one unit of time.
    fn relate(&mut self, first: (&'t Term<'t>, &Flow), second: (&'t Term<'t>, &Flow)) {
        for ((term, own), (_, other)) in [(first, second), (second, first)] {
            let is_in_seconds = own.unit == Some(Unit::Seconds)
                || matches!(term, Term::Num(it) if it.parse().is_ok_and(|it| SECONDS_RANGE.contains(&it)));
            match other.unit {
                Some(Unit::Milliseconds) if is_in_seconds => self.note_mistake(MIXED_UNITS),
                Some(Unit::Seconds) => self.expect(own, Expected::Seconds),
                Some(Unit::Milliseconds) | None => {}
            }
        }
    }

    /// Notes that `subject` is tested for equality with the outputs of `other`.
    pub fn equate(&mut self, subject: &Flow, other: &'t Term<'t>, cx: Context<'_, 't>) {
        let is_value = |place: &Place| place.steps.len() == 1 && place.is_in("value");
        self.tests_for_tombstones |=
            matches!(other, Term::Call("null", _)) && subject.places.iter().any(is_value);
        for place in subject.places.iter().filter(|place| place.is_exact) {
            let Some((steps, form)) = holder_of_name(&place.steps) else { continue };
            if matches!(other, Term::Arr(_)) {
                self.note_mistake("a name never equals an array; write IN(\"a\", \"b\")");
            }
            let action = if cx.role == Role::Chooses { Action::Changed } else { Action::Read };
            let holder = Place { steps: steps.to_vec(), is_exact: true };
            for name in cx.scope.texts(other).unwrap_or_default() {
                self.mention(&holder, name, form, action, false);
            }
        }
        for literal in items(other) {
            if let Some(expected) = Expected::like(literal) {
                self.expect(subject, expected);
            }
        }
    }

    fn expect(&mut self, subject: &Flow, expected: Expected) {
        for place in subject.places.iter().filter(|place| place.is_field()) {
            let expectation = Expectation { place: place.steps.clone(), expected };
            if !self.usage.expectations.contains(&expectation) {
                self.usage.expectations.push(expectation);
            }
        }
    }
}

/// Returns the values that come from any of the flows.
pub(super) fn union(flows: impl IntoIterator<Item = Flow>) -> Flow {
    let mut flows = flows.into_iter();
    let mut union = flows.next().unwrap_or_default();
    for flow in flows {
        if union.unit != flow.unit {
            union.unit = None;
        }
        union.is_environment |= flow.is_environment;
        for place in flow.places {
            if !union.places.contains(&place) {
                union.places.push(place);
            }
        }
    }
    union
}

/// If the value at a place is the name of a member or a header, returns what holds that.
fn holder_of_name(steps: &[Step]) -> Option<(&[Step], Form)> {
    match steps {
        [object @ .., Step::Entries, Step::Each, last] if last.is_name("key") => {
            Some((object, Form::EntryKey))
        }
        [first, Step::Each, last] if first.is_name("headers") && last.is_name("name") => {
            Some((&steps[..1], Form::HeaderName))
        }
        _ => None,
    }
}

fn missing_member(name: &str) -> String {
    let is_like = |member| Likeness::of(name, member).is_some_and(|it| it <= Likeness::Typo);
    match MEMBERS.iter().find(|member| is_like(member)) {
        Some(member) => format!("a record has no member '{name}' (nearest: {member})"),
        None => format!(
            "a record has no member '{name}'; fields are below .value, as in .value{}",
            as_member(name)
        ),
    }
}
