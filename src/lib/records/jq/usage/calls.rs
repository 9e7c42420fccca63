//! Visits calls: the expression's own functions at each call, and builtins by what they do.

use std::sync::LazyLock;

use regex::Regex;

use super::Action;
use super::flow::{Flow, Step, Unit};
use super::scope::Binding;
use super::walk::{Context, Role, Walk};
use crate::records::jq::syntax::{Term, items, literal_text};

/// A reference to a variable that no shell has expanded.
static VARIABLE: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"^(?:\$ENV\.|env\.|\$\{?)([A-Za-z_][A-Za-z0-9_]*)\}?$").expect("it is valid")
});

impl<'t> Walk<'t> {
    pub fn call(
        &mut self,
        whole: &'t Term<'t>,
        name: &str,
        arguments: &'t [Term<'t>],
        cx: Context<'_, 't>,
    ) -> Flow {
        let (definition, mut inner) = match cx.scope.find(name, arguments.len()) {
            None => return self.builtin(whole, name, arguments, cx),
            Some((Binding::Variable(..), _)) => return Flow::COMPUTED,
            Some((Binding::Parameter(term, scope), _)) => {
                return self.visit(term, Context { scope, ..cx });
            }
            Some((Binding::Function(definition), scope)) => (*definition, scope.clone()),
        };
        if self.calls.iter().any(|outer| std::ptr::eq(*outer, definition)) {
            // The result can be any part of the record that a variable holds.
            self.consume(&Flow::record());
            return self.unknown(arguments, cx.on(&Flow::COMPUTED));
        }

        for (parameter, argument) in definition.args.iter().copied().zip(arguments) {
            let closure = Binding::Parameter(argument, cx.scope.clone());
            inner = inner.with(parameter.trim_start_matches('$'), closure);
            if parameter.starts_with('$') {
                let flow = self.visit(argument, cx.to(Action::Read));
                inner = inner.with(parameter, Binding::Variable(flow, cx.scope.texts(argument)));
            }
        }
        self.calls.push(definition);
        let output = self.visit(&definition.body, Context { scope: &inner, ..cx });
        self.calls.pop();
        output
    }

    /// Visits the builtins that pass on a part of their input, or that use little of it.
    fn builtin(
        &mut self,
        whole: &'t Term<'t>,
        name: &str,
        arguments: &'t [Term<'t>],
        cx: Context<'_, 't>,
    ) -> Flow {
        let input = cx.input;
        match (name, arguments) {
            ("empty" | "true" | "false" | "null" | "not" | "type", []) => {}
            ("env", []) => return Flow::ENVIRONMENT,
            ("now", []) => return Flow { unit: Some(Unit::Seconds), ..Flow::COMPUTED },
            ("values" | "nulls" | "booleans" | "numbers" | "strings", [])
            | ("objects" | "arrays" | "iterables" | "scalars", []) => return input.clone(),
            ("select", [condition]) => {
                self.visit(condition, cx.reading());
                return input.clone();
            }
            ("has", [key]) => self.has(key, cx),
            ("first" | "last", []) => return self.step(input, &Step::Each),
            ("first" | "last", [body]) => return self.visit(body, cx),
            ("limit" | "skip" | "nth", [count, body]) => {
                self.operand(count, cx);
                return self.visit(body, cx);
            }
            ("getpath", [path]) => return self.path_value(path, cx),
            ("isempty", [body]) => drop(self.visit(body, cx.reading())),
            ("any" | "all", [source @ .., condition]) => {
                let candidates = match source.first() {
                    Some(source) => self.visit(source, cx.reading()),
                    None => self.step(input, &Step::Each),
                };
                self.visit(condition, cx.reading().on(&candidates));
            }
            ("map", [body]) => {
                let items = self.step(input, &Step::Each);
                return self.operand(body, cx.on(&items)).above(&Step::Each);
            }
            ("IN", [candidates]) => {
                self.consume(input);
                self.operand(candidates, cx);
                self.equate(input, candidates, cx);
            }
            ("IN", [subject, candidates]) => {
                let flow = self.operand(subject, cx);
                self.operand(candidates, cx);
                self.equate(&flow, candidates, cx);
            }
            _ => {
                self.consume(input);
                return self.computation(whole, name, arguments, cx);
            }
        }
        Flow::COMPUTED
    }

    /// Visits the builtins that use all of their input. Some keep its structure.
    fn computation(
        &mut self,
        whole: &'t Term<'t>,
        name: &str,
        arguments: &'t [Term<'t>],
        cx: Context<'_, 't>,
    ) -> Flow {
        let input = cx.input;
        let children = input.below(&Step::Each);
        match (name, arguments) {
            ("del", [paths]) => {
                let start = self.usage.mentions.len();
                let target = self.edit(whole, paths, cx.to(Action::Changed));
                self.mask(&target, start);
            }
            ("delpaths", [Term::Arr(Some(paths))]) => {
                for path in items(paths) {
                    let start = self.usage.mentions.len();
                    let target = self.path_value(path, cx.to(Action::Changed));
                    self.mask(&target, start);
                }
            }
            ("setpath", [path, new]) => {
                let target = self.path_value(path, cx.to(Action::Assigned));
                self.operand(new, cx.to(Action::Read));
                self.replace(target);
            }
            ("path", [body]) => {
                self.visit(body, cx);
                return Flow::COMPUTED;
            }
            ("pick" | "debug" | "delpaths" | "error", [_]) => drop(self.unknown(arguments, cx)),
            ("debug" | "stderr" | "sort" | "unique" | "reverse", []) => {}
            ("floor" | "ceil" | "round" | "trunc", []) => {
                return Flow { unit: input.unit, ..Flow::COMPUTED };
            }
            ("fromdate" | "fromdateiso8601" | "mktime", []) => {
                return Flow { unit: Some(Unit::Seconds), ..Flow::COMPUTED };
            }
            ("sort_by" | "unique_by", [key]) => drop(self.operand(key, cx.on(&children))),
            ("min_by" | "max_by", [key]) => {
                self.operand(key, cx.on(&children));
                return children;
            }
            ("group_by" | "INDEX", [_]) => return self.unknown(arguments, cx.on(&children)),
            ("map_values", [body]) => {
                return self.operand(body, cx.on(&children)).above(&Step::Each);
            }
            ("walk", [body]) => return self.rebuild(body, cx),
            ("with_entries", [body]) => {
                let entries = input.below(&Step::Entries).below(&Step::Each);
                let edited = self.operand(body, cx.on(&entries));
                return self.object_of(edited.above(&Step::Each));
            }
            ("to_entries", []) => return input.below(&Step::Entries),
            ("from_entries", []) => return self.object_of(input.clone()),
            ("fromjson", []) => return input.below(&Step::FromJson),
            ("recurse", []) => return self.descend(input),
            ("recurse" | "paths", [_, ..]) => {
                let parts = self.descend(input).reshaped();
                self.unknown(arguments, cx.on(&parts));
                return if name == "paths" { Flow::COMPUTED } else { parts };
            }
            ("match" | "capture" | "scan", _) => {
                self.usage.searches = true;
                return self.unknown(arguments, cx);
            }
            ("hmac", [key]) => {
                self.open_hashes_count += 1;
                let texts = cx.scope.texts(key).unwrap_or_default();
                if let Some(found) = texts.iter().find_map(|text| VARIABLE.captures(text)) {
                    self.note_mistake(format!(
                        "the key of hmac is the text \"{}\", not the variable; write hmac(env.{})",
                        &found[0], &found[1]
                    ));
                }
                return self.unknown(arguments, cx);
            }
            // Their arguments also run on other values than the input.
            ("sub" | "gsub" | "repeat" | "while" | "until" | "INDEX" | "JOIN", _)
            | ("truncate_stream", _) => {
                return self.unknown(arguments, cx.on(&input.clone().reshaped()));
            }
            _ => return self.unknown(arguments, cx),
        }
        Flow::at(input.places.clone())
    }

    fn unknown(&mut self, arguments: &'t [Term<'t>], cx: Context<'_, 't>) -> Flow {
        for argument in arguments {
            self.operand(argument, cx);
        }
        Flow::COMPUTED
    }

    /// A test for `value_b64` shows that the expression expects binary data. A test for another
    /// member of the record does not read it.
    fn has(&mut self, key: &'t Term<'t>, cx: Context<'_, 't>) {
        match literal_text(key) {
            Some(name) if cx.input.is_record() && !name.ends_with("_b64") => {
                self.step(cx.input, &Step::Name(name.to_owned()));
            }
            Some(_) | None => drop(self.index(cx.input, key, cx.reading())),
        }
    }

    /// Visits `walk(body)`.
    fn rebuild(&mut self, body: &'t Term<'t>, cx: Context<'_, 't>) -> Flow {
        let parts = self.descend(cx.input);
        let rebuilt = self.operand(body, cx.on(&parts));
        let keeps_names = rebuilt.places.iter().all(|place| parts.places.contains(place))
            && !self.has_renamed(&parts.below(&Step::Entries));
        let output = Flow::at(cx.input.places.clone());
        if keeps_names { output } else { output.reshaped() }
    }

    /// Returns the output of `from_entries`.
    fn object_of(&mut self, entries: Flow) -> Flow {
        if self.has_renamed(&entries) {
            return entries.above(&Step::Entries).reshaped();
        }
        // An object of the headers has their names, as the array does.
        let is_headers = |steps: &[Step]| matches!(steps, [only] if only.is_name("headers"));
        if entries.places.iter().all(|place| is_headers(&place.steps)) {
            return entries;
        }
        entries.above(&Step::Entries)
    }

    /// Returns whether the expression has changed the keys of these entries.
    fn has_renamed(&self, entries: &Flow) -> bool {
        let keys = entries.below(&Step::Each).below(&Step::Name("key".to_owned()));
        keys.places.iter().any(|key| self.replaced.contains(&key.steps))
    }

    /// Visits a path that is a value, such as `["value", "email"]`.
    fn path_value(&mut self, path: &'t Term<'t>, cx: Context<'_, 't>) -> Flow {
        let is_one_key =
            |key: &&Term<'_>| matches!(key, Term::Num(_)) || literal_text(key).is_some();
        if let Term::Arr(Some(keys)) = path
            && items(keys).iter().all(is_one_key)
        {
            let mut flow = cx.input.clone();
            for key in items(keys) {
                flow = self.index(&flow, key, cx);
            }
            return flow;
        }
        let role =
            if matches!(path, Term::Call("path", _)) { cx.role } else { Role::Acts(Action::Read) };
        let computed = self.visit(path, Context { role, ..cx });
        self.consume(&computed);
        self.step(cx.input, &Step::Descend).reshaped()
    }
}
