//! Which parts of a value a reader uses.

/// The parts of a value that must be decoded. A decoder may give more.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Fields {
    /// The whole value.
    #[default]
    All,
    /// The type of the value, all of a scalar, and these children.
    Only {
        /// The members of an object.
        named: Vec<(String, Fields)>,
        /// What is used of every item or member.
        each: Option<Box<Fields>>,
    },
}

impl Fields {
    /// No child.
    pub const NONE: Fields = Fields::Only { named: Vec::new(), each: None };

    /// Returns what is used of a member, or `None` if it is unused.
    #[inline]
    pub fn member(&self, name: &str) -> Option<&Fields> {
        match self {
            Fields::All | Fields::Only { each: Some(_), .. } => Some(&Fields::All),
            Fields::Only { named, .. } => {
                named.iter().find(|(known, _)| known == name).map(|(_, fields)| fields)
            }
        }
    }

    /// Returns what is used of the items of an array.
    pub(super) fn items(&self) -> &Fields {
        match self {
            Fields::Only { each: Some(each), .. } => each,
            Fields::All | Fields::Only { .. } => &Fields::All,
        }
    }

    /// Adds the member with this name, or every child without one. Returns what is used of it.
    pub fn add_child(&mut self, name: Option<&str>) -> &mut Fields {
        match (self, name) {
            (all @ Fields::All, _) => all,
            (Fields::Only { each, .. }, None) => each.get_or_insert(Box::new(Fields::NONE)),
            (Fields::Only { named, .. }, Some(name)) => {
                let known = named.iter().position(|(known, _)| known == name);
                let index = known.unwrap_or(named.len());
                if known.is_none() {
                    named.push((name.to_owned(), Fields::NONE));
                }
                &mut named[index].1
            }
        }
    }

    /// Widens these fields to cover `other` too.
    pub fn add(&mut self, other: &Fields) {
        let Fields::Only { named, each } = other else {
            *self = Fields::All;
            return;
        };
        for (name, fields) in named {
            self.add_child(Some(name)).add(fields);
        }
        if let Some(fields) = each {
            self.add_child(None).add(fields);
        }
    }
}
