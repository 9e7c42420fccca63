//! Searches a record for a name, and for its near misses.

use super::Name;
use super::likeness::{Likeness, as_member, is_namesake, is_plain};
use crate::records::jq::strings::from_json;
use crate::records::jq::text::Text;
use crate::records::jq::usage::{Form, Mention, Step};
use crate::records::jq::value::Value;

/// What one record has of a name.
#[derive(Default)]
pub(in crate::records::jq) struct Finding<'a> {
    pub is_present: bool,
    /// Whether the record must have it, and lacks it.
    pub is_overdue: bool,
    /// Its values that are not null, unless it is a header.
    pub values: Vec<Value<'a>>,
    /// Whether the record has an object that the name could be in.
    pub has_parent: bool,
    pub misses: Vec<Miss<'a>>,
}

/// A field or header that resembles a name.
pub(in crate::records::jq) struct Miss<'a> {
    /// The names that lead to it from the record, including its own. An item has none.
    path: Path<'a>,
    /// For a header, its name.
    pub value: Value<'a>,
    pub likeness: Likeness,
    /// Whether the record has the name too.
    pub is_beside_name: bool,
}

type Path<'a> = Vec<Option<Text<'a>>>;

impl Name {
    pub(super) fn search<'a>(&self, root: &Value<'a>) -> Finding<'a> {
        let wanted = self.mention.name.as_str();
        let mut finding = Finding::default();
        visit_at(root, &self.mention.parent, &mut Vec::new(), &mut |parent, path| {
            let is_present = self.is_in(parent);
            finding.is_present |= is_present;
            finding.has_parent |= self.is_header() || matches!(parent, Value::Object(_));
            // A mask of a null `email` hides nothing if `Email` has the address.
            let own = parent.member(wanted);
            let is_filled = is_present && !own.as_ref().is_some_and(Value::is_null);
            finding.values.extend(own.filter(|_| is_filled));
            self.for_each_child(parent, &mut |name, value| {
                if let Some(likeness) = Likeness::of(wanted, &name)
                    && !self.neighbours.iter().any(|known| *known == *name)
                {
                    let path = [path, &[Some(name)]].concat();
                    let is_beside_name =
                        if likeness == Likeness::Spelling { is_filled } else { is_present };
                    finding.misses.push(Miss { path, value, likeness, is_beside_name });
                }
            });
        });
        if self.mention.parent.contains(&Step::Descend) && finding.is_present {
            for miss in &mut finding.misses {
                miss.is_beside_name |= miss.likeness != Likeness::Spelling;
            }
        }

        // An empty array does not show which fields belong in it.
        let has_place = finding.has_parent || !self.mention.parent.contains(&Step::Each);
        if self.is_mask() && self.is_in_value() && has_place {
            self.search_elsewhere(root, &mut finding);
        }
        finding
    }

    /// Searches all objects of the value for namesakes.
    fn search_elsewhere<'a>(&self, root: &Value<'a>, finding: &mut Finding<'a>) {
        let Mention { parent, name: wanted, .. } = &self.mention;
        let Some((name, value)) = root.entry("value") else { return };
        let is_beside_name = !finding.values.is_empty();
        visit_at(&value, &[Step::Descend], &mut vec![Some(name)], &mut |part, path| {
            part.visit_children(&mut |name, value| {
                let Some(name) = name.filter(|name| is_namesake(wanted, name)) else { return };
                let is_own = |swap| *name == **wanted && leads_to(parent, swap, path);
                if is_own(None) {
                    return;
                }
                // An insert has no `before`, but its `after` shows the fields.
                finding.is_present |= is_own(Some(["before", "after"]));
                let is_earlier = is_own(Some(["after", "before"]));
                let likeness = if is_earlier { Likeness::Earlier } else { Likeness::Elsewhere };
                let path = [path, &[Some(name)]].concat();
                finding.misses.push(Miss { path, value, likeness, is_beside_name });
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

    pub(in crate::records::jq) fn is_header(&self) -> bool {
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
}

impl Miss<'_> {
    pub fn name(&self) -> &str {
        self.path.last().and_then(Option::as_deref).unwrap_or_default()
    }

    pub(super) fn names(&self) -> Vec<&str> {
        self.path.iter().filter_map(Option::as_deref).collect()
    }

    /// Returns the path as an expression. The keys of a map can be the data that is being masked.
    pub fn describe(&self) -> String {
        let parents = self.path[..self.path.len() - 1].iter().map(|name| match name {
            Some(name) if is_plain(name) => as_member(name),
            Some(_) | None => "[]".to_owned(),
        });
        String::from_iter(parents) + &as_member(self.name())
    }
}

/// Calls `each` with the parts of `value` that the steps lead to, and with their paths.
pub(super) fn visit_at<'a>(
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

/// Returns whether the steps can lead to the path, with the second name of `swap` for the first.
fn leads_to(steps: &[Step], swap: Option<[&str; 2]>, path: &[Option<Text<'_>>]) -> bool {
    let takes = |(step, name): (&Step, &Option<Text<'_>>)| match (step, swap) {
        (_, Some([from, to])) if step.is_name(from) => name.as_deref() == Some(to),
        (Step::Name(own), _) => name.as_deref() == Some(own.as_str()),
        (Step::Each | Step::Descend | Step::FromJson | Step::Entries, _) => true,
    };
    steps.contains(&Step::Descend)
        || (steps.len() == path.len() && steps.iter().zip(path).all(takes))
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
