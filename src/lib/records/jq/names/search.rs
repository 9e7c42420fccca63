//! Searches a record for a name, and for its near misses.

use super::Name;
use super::likeness::{Likeness, as_member, is_plain};
use crate::records::jq::strings::from_json;
use crate::records::jq::text::Text;
use crate::records::jq::usage::{Form, Step};
use crate::records::jq::value::Value;

/// What one record has of a name.
#[derive(Default)]
pub(super) struct Finding<'a> {
    pub is_present: bool,
    /// Its first value that is not null, unless it is a header.
    pub value: Option<Value<'a>>,
    /// Whether the record has an object that the name could be in.
    pub has_parent: bool,
    pub misses: Vec<Miss<'a>>,
}

/// A field or header that resembles a name.
pub(in crate::records::jq) struct Miss<'a> {
    /// The names that lead to it from the record, including its own. An item has none.
    path: Vec<Option<Text<'a>>>,
    /// For a header, its name.
    pub value: Value<'a>,
    pub(super) likeness: Likeness,
    /// Whether the record has the name too.
    pub(super) is_beside_name: bool,
    pub is_header: bool,
    /// Whether it is in JSON within a string.
    pub is_in_text: bool,
}

type Path<'a> = Vec<Option<Text<'a>>>;

impl Name {
    /// Searches for near misses where the name is absent, or everywhere if `is_thorough`.
    pub(super) fn search<'a>(&self, root: &Value<'a>, is_thorough: bool) -> Finding<'a> {
        let wanted = self.mention.name.as_str();
        let mut finding = Finding::default();
        visit_at(root, &self.mention.parent, &mut Vec::new(), &mut |parent, path| {
            let is_present = self.is_in(parent);
            finding.is_present |= is_present;
            finding.has_parent |= self.is_header() || matches!(parent, Value::Object(_));
            // A mask of a null `email` hides nothing if `Email` has the address.
            let own = parent.member(wanted);
            let is_filled = is_present && !own.as_ref().is_some_and(|it| it.is_null());
            if is_filled && finding.value.is_none() {
                finding.value = own;
            }
            if is_filled && !is_thorough {
                return;
            }
            self.for_each_child(parent, &mut |name, value| {
                if let Some(likeness) = Likeness::of(wanted, &name)
                    && !self.neighbours.iter().any(|known| *known == *name)
                    && *name != *wanted
                {
                    let path = [path, &[Some(name)]].concat();
                    let is_beside =
                        if likeness == Likeness::Spelling { is_filled } else { is_present };
                    finding.misses.push(self.miss(path, value, likeness, is_beside));
                }
            });
        });

        // An empty array does not show which fields belong in it.
        let has_place = finding.has_parent || !self.mention.parent.contains(&Step::Each);
        if self.is_mask() && has_place && (is_thorough || finding.value.is_none()) {
            self.search_elsewhere(root, &mut finding);
        }
        if self.mention.parent.contains(&Step::Descend) && finding.is_present {
            for miss in finding.misses.iter_mut().filter(|miss| miss.likeness == Likeness::Typo) {
                miss.is_beside_name = true;
            }
        }
        finding
    }

    /// Searches all objects of the value for the name, in any spelling.
    fn search_elsewhere<'a>(&self, root: &Value<'a>, finding: &mut Finding<'a>) {
        let parent = &self.mention.parent;
        let wanted = self.mention.name.as_str();
        let is_exact = parent.iter().all(|step| matches!(step, Step::Name(_) | Step::Each));
        if !is_exact || !parent[0].is_name("value") {
            return;
        }
        let is_beside = finding.value.is_some();
        let everywhere = [parent[0].clone(), Step::Descend];
        visit_at(root, &everywhere, &mut Vec::new(), &mut |part, path| {
            self.for_each_child(part, &mut |name, value| {
                if Likeness::of(wanted, &name) == Some(Likeness::Spelling) {
                    let path = [path, &[Some(name)]].concat();
                    finding.misses.push(self.miss(path, value, Likeness::Elsewhere, is_beside));
                }
            });
        });
    }

    /// Returns whether the record shows that each `.[]` on the way to the name takes items.
    pub(super) fn passes_only_arrays(&self, root: &Value<'_>) -> bool {
        let parent = &self.mention.parent;
        (0..parent.len()).filter(|at| parent[*at] == Step::Each).all(|at| {
            let mut is_array = false;
            visit_at(root, &parent[..at], &mut Vec::new(), &mut |part, _| {
                is_array |= matches!(part, Value::Array(_));
            });
            is_array
        })
    }

    /// Returns the names in the first parent.
    pub(super) fn siblings(&self, root: &Value<'_>) -> Vec<String> {
        let mut names = Vec::new();
        visit_at(root, &self.mention.parent, &mut Vec::new(), &mut |parent, _| {
            if names.is_empty() {
                self.for_each_child(parent, &mut |name, _| names.push(name.to_string()));
            }
        });
        names
    }

    fn is_header(&self) -> bool {
        matches!(self.mention.form, Form::Header | Form::HeaderName)
    }

    fn is_in(&self, parent: &Value<'_>) -> bool {
        if !self.is_header() {
            return parent.member(&self.mention.name).is_some();
        }
        let mut is_found = false;
        self.for_each_child(parent, &mut |name, _| is_found |= *name == *self.mention.name);
        is_found
    }

    fn for_each_child<'a>(&self, parent: &Value<'a>, each: &mut dyn FnMut(Text<'a>, Value<'a>)) {
        parent.visit_children(&mut |name, child| match (name, self.is_header()) {
            (Some(name), false) => each(name, child),
            (None, true) => {
                if let Some(Value::String(name)) = child.member("name") {
                    each(name.clone(), Value::String(name));
                }
            }
            (Some(_), true) | (None, false) => {}
        });
    }

    fn miss<'a>(
        &self,
        path: Path<'a>,
        value: Value<'a>,
        likeness: Likeness,
        is_beside_name: bool,
    ) -> Miss<'a> {
        let is_in_text = self.mention.parent.contains(&Step::FromJson);
        Miss { path, value, likeness, is_beside_name, is_header: self.is_header(), is_in_text }
    }
}

impl Miss<'_> {
    pub fn name(&self) -> &str {
        self.path.last().and_then(Option::as_deref).unwrap_or_default()
    }

    pub(super) fn names(&self) -> Vec<&str> {
        self.path.iter().filter_map(Option::as_deref).collect()
    }

    /// Returns the path as an expression. The keys of a map can be the data that is being masked.
    pub(super) fn describe(&self) -> String {
        let parents = self.path[..self.path.len() - 1].iter().map(|name| match name {
            Some(name) if is_plain(name) => as_member(name),
            Some(_) | None => "[]".to_owned(),
        });
        String::from_iter(parents) + &as_member(self.name())
    }
}

/// Calls `each` with the parts of `value` that the steps lead to, and with their paths.
pub(in crate::records::jq) fn visit_at<'a>(
    value: &Value<'a>,
    steps: &[Step],
    path: &mut Path<'a>,
    each: &mut dyn FnMut(&Value<'a>, &[Option<Text<'a>>]),
) {
    let Some((step, rest)) = steps.split_first() else { return each(value, path) };
    match step {
        Step::Name(name) => {
            let is_headers = matches!(&path[..], [Some(only)] if **only == *"headers");
            let entry = if is_headers { last_header(value, name) } else { value.entry(name) };
            if let Some((name, child)) = entry {
                path.push(Some(name));
                visit_at(&child, rest, path, each);
                path.pop();
            }
        }
        Step::Each | Step::Descend => {
            if *step == Step::Descend {
                visit_at(value, rest, path, each);
            }
            value.visit_children(&mut |name, child| {
                path.push(name);
                visit_at(&child, if *step == Step::Each { rest } else { steps }, path, each);
                path.pop();
            });
        }
        Step::FromJson => {
            if let Ok(parsed) = from_json(value) {
                visit_at(&parsed, rest, path, each);
            }
        }
        Step::Entries => {}
    }
}

fn last_header<'a>(headers: &Value<'a>, wanted: &str) -> Option<(Text<'a>, Value<'a>)> {
    let mut last = None;
    headers.visit_children(&mut |_, header| {
        if let Some(Value::String(name)) = header.member("name")
            && *name == *wanted
        {
            last = header.member("value").map(|value| (name, value));
        }
    });
    last
}
