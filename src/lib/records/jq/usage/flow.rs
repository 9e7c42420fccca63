//! What the walk knows about the values that flow from one term to the next.

/// The values can be at any of these places, or be computed.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Flow {
    pub places: Vec<Place>,
    /// Set if they are times.
    pub unit: Option<Unit>,
    /// Whether one of them can be `env`.
    pub is_environment: bool,
}

/// A part of the record.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Place {
    pub steps: Vec<Step>,
    /// False if the expression has put something else there.
    pub is_exact: bool,
}

/// One step from a value to some of its parts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::records::jq) enum Step {
    Name(String),
    /// Any item or member.
    Each,
    /// `..`
    Descend,
    FromJson,
    /// `to_entries`. No parent of a name has this step.
    Entries,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unit {
    Seconds,
    Milliseconds,
}

impl Flow {
    pub const COMPUTED: Flow = Flow { places: Vec::new(), unit: None, is_environment: false };
    pub const ENVIRONMENT: Flow = Flow { places: Vec::new(), unit: None, is_environment: true };

    pub fn record() -> Flow {
        Flow::at(vec![Place { steps: Vec::new(), is_exact: true }])
    }

    pub fn at(places: Vec<Place>) -> Flow {
        Flow { places, ..Flow::COMPUTED }
    }

    /// Returns whether no value is another part than the record itself.
    pub fn is_record(&self) -> bool {
        !self.places.is_empty() && self.places.iter().all(|place| place.steps.is_empty())
    }

    /// Returns whether no value is another part than the record's value, or a part of that.
    pub fn is_in_value(&self) -> bool {
        let is_in_value = |place: &Place| place.is_in("value") || place.is_in("value_b64");
        !self.places.is_empty() && self.places.iter().all(is_in_value)
    }

    pub fn below(&self, step: &Step) -> Flow {
        Flow::at(self.places.iter().map(|place| place.below(step.clone())).collect())
    }

    /// Undoes the last step of each place that ends in `step`, and drops the others.
    pub fn above(mut self, step: &Step) -> Flow {
        self.places.retain_mut(|place| place.steps.pop().as_ref() == Some(step));
        Flow::at(self.places)
    }

    pub fn reshaped(mut self) -> Flow {
        for place in &mut self.places {
            place.is_exact = false;
        }
        Flow::at(self.places)
    }
}

impl Place {
    pub fn below(&self, step: Step) -> Place {
        Place { steps: [&self.steps[..], &[step]].concat(), ..*self }
    }

    /// Returns whether this is a member of the record, or a part of that.
    pub fn is_in(&self, member: &str) -> bool {
        self.steps.first().is_some_and(|first| first.is_name(member))
    }

    /// Returns whether this is the key, a number of the record, or a named part of the key, the
    /// value or the headers.
    pub fn is_field(&self) -> bool {
        let has_name = self.steps.iter().skip(1).any(|step| matches!(step, Step::Name(_)));
        let is_own = ["key", "partition", "offset", "timestamp"].iter().any(|it| self.is_in(it));
        self.is_exact && (is_own || has_name) && !self.steps.contains(&Step::Entries)
    }
}

impl Step {
    pub fn is_name(&self, wanted: &str) -> bool {
        matches!(self, Step::Name(name) if name == wanted)
    }
}
