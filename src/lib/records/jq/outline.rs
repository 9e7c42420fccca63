//! Finds the members of its input that a jq expression names.
//!
//! [`Demand`](super::demand::Demand) bounds what an expression may observe. This analysis gives
//! what it asks for: `del(.value.email)` names `value`, and `del(.headers)` does not, although both
//! pass the whole record on. A member with a computed name is not found.

use std::collections::BTreeSet;

use jaq_core::load::lex::StrPart;
use jaq_core::load::parse::{BinaryOp, Pattern};
use jaq_core::path::Part;

use super::syntax::{Term, literal_text};

/// What the text of an expression says about its use of a record.
#[derive(Debug, Default)]
pub(super) struct Outline {
    members: BTreeSet<String>,
    /// The variables that are bound to the record.
    aliases: BTreeSet<String>,
}

impl Outline {
    pub fn of_expression(term: &Term<'_>) -> Outline {
        let mut outline = Outline::default();
        outline.visit(term, true);
        outline
    }

    /// Returns whether the expression names this member of the record.
    pub fn names(&self, member: &str) -> bool {
        self.members.contains(member)
    }

    /// Returns whether the expression names `{member}_b64`.
    pub fn names_base64_of(&self, member: &str) -> bool {
        self.members.iter().any(|name| name.strip_suffix("_b64") == Some(member))
    }

    /// Visits a term whose input is the record if `on_record` is set. Returns whether an output can
    /// be the record, edited or not.
    fn visit(&mut self, term: &Term<'_>, on_record: bool) -> bool {
        match term {
            Term::Id => on_record,
            Term::Var(name) => self.aliases.contains(*name),
            Term::Num(_) | Term::Break(_) | Term::Arr(None) => false,
            Term::Recurse => self.visit_call("recurse", &[], on_record),
            Term::Call(name, arguments) => self.visit_call(name, arguments, on_record),
            Term::Label(_, body) | Term::TryCatch(body, _) => self.visit(body, on_record),
            Term::BinOp(left, operator, right) => {
                self.visit_operation(left, operator, right, on_record)
            }
            Term::Arr(Some(inner)) | Term::Neg(inner) => {
                self.visit(inner, on_record);
                false
            }
            Term::Str(_, parts) => {
                for part in parts {
                    if let StrPart::Term(inner) = part {
                        self.visit(inner, on_record);
                    }
                }
                false
            }
            Term::Obj(entries) => {
                for (key, value) in entries {
                    self.visit(key, on_record);
                    if let Some(value) = value {
                        self.visit(value, on_record);
                    } else if on_record {
                        self.add(key);
                    }
                }
                false
            }
            Term::Path(base, path) => {
                let mut is_record = self.visit(base, on_record);
                for (part, _) in &path.0 {
                    if let Part::Index(index) = part {
                        self.visit(index, on_record);
                        if is_record {
                            self.add(index);
                        }
                    }
                    is_record = false;
                }
                is_record
            }
            Term::IfThenElse(branches, otherwise) => {
                let mut is_record =
                    self.visit(otherwise.as_deref().unwrap_or(&Term::Id), on_record);
                for (condition, body) in branches {
                    self.visit(condition, on_record);
                    is_record |= self.visit(body, on_record);
                }
                is_record
            }
            Term::Fold(_, source, _, arguments) => {
                self.visit(source, on_record);
                let mut is_record = on_record;
                for argument in arguments {
                    is_record = self.visit(argument, is_record);
                }
                is_record
            }
            Term::Def(definitions, body) => {
                for definition in definitions {
                    self.visit(&definition.body, on_record);
                }
                self.visit(body, on_record)
            }
        }
    }

    fn visit_operation(
        &mut self,
        left: &Term<'_>,
        operator: &BinaryOp<&str>,
        right: &Term<'_>,
        on_record: bool,
    ) -> bool {
        let is_left_record = self.visit(left, on_record);
        match operator {
            BinaryOp::Pipe(None) => self.visit(right, is_left_record),
            BinaryOp::Pipe(Some(pattern)) => {
                if is_left_record {
                    self.bind(pattern);
                }
                self.visit(right, on_record)
            }
            BinaryOp::Comma | BinaryOp::Alt | BinaryOp::Math(_) => {
                let is_right_record = self.visit(right, on_record);
                is_left_record || is_right_record
            }
            BinaryOp::And | BinaryOp::Or | BinaryOp::Cmp(_) => {
                self.visit(right, on_record);
                false
            }
            BinaryOp::Update => {
                self.visit(right, is_left_record);
                on_record
            }
            BinaryOp::Assign | BinaryOp::UpdateMath(_) | BinaryOp::UpdateAlt => {
                self.visit(right, on_record);
                on_record
            }
        }
    }

    fn visit_call(&mut self, name: &str, arguments: &[Term<'_>], on_record: bool) -> bool {
        if on_record && matches!(name, "recurse" | "walk") {
            self.members.insert("value".to_owned());
        }
        if on_record && let ("has", [key]) = (name, arguments) {
            // A test for `value_b64` shows that the expression expects binary data.
            if literal_text(key).is_some_and(|member| member.ends_with("_b64")) {
                self.add(key);
            }
        }
        for (index, argument) in arguments.iter().enumerate() {
            let gets_items = match name {
                "map" | "map_values" | "with_entries" | "walk" | "recurse" | "paths" => true,
                "any" | "all" => index + 1 == arguments.len(),
                _ => false,
            };
            self.visit(argument, on_record && !gets_items);
        }
        on_record && matches!(name, "select" | "del" | "delpaths" | "pick" | "debug")
    }

    /// Notes that the record is bound to `pattern`.
    fn bind(&mut self, pattern: &Pattern<&str>) {
        match pattern {
            Pattern::Var(name) => {
                self.aliases.insert((*name).to_owned());
            }
            Pattern::Obj(entries) => {
                for (key, _) in entries {
                    self.add(key);
                }
            }
            Pattern::Arr(_) => {}
        }
    }

    fn add(&mut self, index: &Term<'_>) {
        if let Some(name) = literal_text(index) {
            self.members.insert(name.to_owned());
        }
    }
}
