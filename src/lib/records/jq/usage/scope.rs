//! The variables and functions that a term can see.

use std::rc::Rc;

use jaq_core::load::parse::{BinaryOp, Def};
use jaq_core::path::Part;

use super::flow::Flow;
use crate::records::jq::syntax::{Term, items, literal_text};

#[derive(Clone, Default)]
pub(super) struct Scope<'t>(Option<Rc<Frame<'t>>>);

struct Frame<'t> {
    name: &'t str,
    binding: Binding<'t>,
    outer: Scope<'t>,
}

pub(super) enum Binding<'t> {
    /// With its values if they are all literal strings.
    Variable(Flow, Option<Vec<&'t str>>),
    Parameter(&'t Term<'t>, Scope<'t>),
    Function(&'t Def<&'t str>),
}

impl<'t> Scope<'t> {
    pub fn with(&self, name: &'t str, binding: Binding<'t>) -> Scope<'t> {
        Scope(Some(Rc::new(Frame { name, binding, outer: self.clone() })))
    }

    /// Returns the innermost binding of a name, and the scope that ends with it.
    pub fn find(&self, name: &str, arity: usize) -> Option<(&Binding<'t>, &Scope<'t>)> {
        let mut scope = self;
        loop {
            let frame = scope.0.as_ref()?;
            let own_arity = match &frame.binding {
                Binding::Function(definition) => definition.args.len(),
                Binding::Variable(..) | Binding::Parameter(..) => 0,
            };
            if frame.name == name && own_arity == arity {
                return Some((&frame.binding, scope));
            }
            scope = &frame.outer;
        }
    }

    /// Returns the outputs of a term if they are all literal strings.
    pub fn texts(&self, term: &'t Term<'t>) -> Option<Vec<&'t str>> {
        let mut found = Vec::new();
        for item in items(term) {
            match item {
                Term::Var(name) => {
                    let (Binding::Variable(_, texts), _) = self.find(name, 0)? else { return None };
                    found.extend(texts.as_ref()?);
                }
                Term::Call(name, arguments) if arguments.is_empty() => {
                    let (Binding::Parameter(term, scope), _) = self.find(name, 0)? else {
                        return None;
                    };
                    found.extend(scope.texts(term)?);
                }
                // The parser has turned `(X) as` into `(X | .) as`.
                Term::BinOp(inner, BinaryOp::Pipe(None), next) if matches!(**next, Term::Id) => {
                    found.extend(self.texts(inner)?);
                }
                Term::Path(base, path) => match (&**base, &path.0[..]) {
                    (Term::Arr(Some(list)), [(Part::Range(None, None), _)]) => {
                        found.extend(self.texts(list)?);
                    }
                    _ => return None,
                },
                _ => found.push(literal_text(item)?),
            }
        }
        found.sort_unstable();
        found.dedup();
        Some(found)
    }
}
