//! What the languages share while they turn a schema into a tree of [`Node`]s.
//!
//! A recursive type is unrolled. Where that must end, planning fails, and the nearest field that is
//! optional, nullable or a list goes without the value.

use std::ops::RangeInclusive;

use super::names::{FieldName, Pools, TypicalRange};
use super::node::{List, ListLayout, Node};
use super::number::{Count, Domain, Number, NumberEncoding, SCALE_MAX, Step};
use super::random::{DAY_MS, Moment, Random};
use super::text::Text;
use crate::schema::SchemaError;
use crate::schema::error::excerpt;

/// The levels of nesting down to which optional values are planned. If the tree is too large, the
/// next is tried.
const OPTIONAL_DEPTHS: [usize; 7] = [12, 6, 4, 3, 2, 1, 0];
/// The size of a tree with optional values, and of one without.
const STEPS_MAX: usize = 10_000;
const REQUIRED_STEPS_MAX: usize = 200_000;
const DEPTH_MAX: usize = 64;
/// How often a type may enclose itself.
const RECURSIONS_MAX: usize = 2;
/// Numbers whose name says nothing.
const DEFAULT_RANGE: TypicalRange = TypicalRange { min: 0.0, max: 1000.0, scale: 2 };
/// Bounds that are no further apart than this describe the data, and not only its type.
const NARROW_SPAN_MAX: f64 = 1e6;
/// The keys of maps.
pub(in crate::schema) const MAP_KEYS: [&str; 6] =
    ["source", "region", "team", "tier", "env", "zone"];

pub(in crate::schema) type Planned = Result<Node, SchemaError>;

/// What the caller requires of generated values.
#[derive(Clone, Debug, Default)]
pub struct GenerateOptions {
    /// Decides all random choices.
    pub seed: u64,
    /// The time of the first value, in epoch milliseconds.
    pub start_ms: i64,
    /// The paths of fields, such as `user.id`, that are never absent or null.
    pub required: Vec<String>,
    /// The path of a field, and how many different values it has. They do not depend on the seed.
    /// An empty path is the whole value.
    pub distinct: Option<(String, usize)>,
}

impl GenerateOptions {
    pub(super) fn distinct_count(&self, path: &str) -> Option<usize> {
        self.distinct.as_ref().filter(|(own, _)| normalize(own) == path).map(|(_, count)| *count)
    }
}

pub(in crate::schema) struct Planner<'a> {
    options: &'a GenerateOptions,
    /// The names of the enclosing fields.
    path: Vec<String>,
    /// The name of the outermost type.
    pub root_name: String,
    /// Identifies the enclosing types.
    enclosing: Vec<usize>,
    optional_depth: usize,
    steps_left: usize,
    /// How many arrays and maps enclose the value.
    lists_count: usize,
    counters_count: usize,
    /// An error that going without an optional value must not hide.
    rejection: Option<SchemaError>,
    pools: Pools,
}

impl Planner<'_> {
    /// Returns the richest tree of `build` that is not too large.
    pub(super) fn plan(
        options: &GenerateOptions,
        build: &dyn Fn(&mut Planner<'_>) -> Planned,
    ) -> Planned {
        let mut planner = Planner {
            options,
            path: Vec::new(),
            root_name: String::new(),
            enclosing: Vec::new(),
            optional_depth: 0,
            steps_left: 0,
            lists_count: 0,
            counters_count: 0,
            rejection: None,
            pools: Pools::default(),
        };
        for depth in OPTIONAL_DEPTHS {
            planner.optional_depth = depth;
            planner.steps_left = if depth > 1 { STEPS_MAX } else { REQUIRED_STEPS_MAX };
            let planned = build(&mut planner);
            if let Some(rejection) = planner.rejection {
                return Err(rejection);
            }
            if planner.steps_left > 0 {
                return planned;
            }
        }
        Err(SchemaError::new(format!("a value needs more than {REQUIRED_STEPS_MAX} fields")))
    }

    /// Returns the error for the current field.
    pub fn error(&self, reason: impl std::fmt::Display) -> SchemaError {
        match self.path.join(".") {
            path if path.is_empty() => SchemaError::new(reason.to_string()),
            path => SchemaError::new(format!("field {}: {reason}", excerpt(&path))),
        }
    }

    /// Like [`Planner::error`], and makes the whole plan fail.
    pub fn reject(&mut self, reason: String) -> SchemaError {
        self.rejection = self.rejection.take().or(Some(self.error(&reason)));
        self.error(reason)
    }

    /// Returns a slot for an iteration.
    pub fn new_counter(&mut self) -> usize {
        self.counters_count += 1;
        self.counters_count
    }

    /// Counts a node towards the size of the tree.
    pub fn spend(&mut self) -> Result<(), SchemaError> {
        self.steps_left = self.steps_left.saturating_sub(1);
        if self.steps_left == 0 { Err(self.error("the schema is too large")) } else { Ok(()) }
    }

    /// Plans the value of a field.
    pub fn field(&mut self, name: &str, build: impl FnOnce(&mut Self) -> Planned) -> Planned {
        self.spend()?;
        self.path.push(name.to_owned());
        let planned = build(self).and_then(|node| self.limit_values(node));
        self.path.pop();
        planned
    }

    /// Plans a value of the type that `id` identifies, which may contain itself.
    pub fn nested(&mut self, id: usize, build: impl FnOnce(&mut Self) -> Planned) -> Planned {
        self.spend()?;
        if self.enclosing.iter().filter(|other| **other == id).count() == RECURSIONS_MAX {
            return Err(self.error("its type always contains itself, so no value is finite"));
        }
        if self.enclosing.len() == DEPTH_MAX {
            return Err(self.error(format!("it is nested more than {DEPTH_MAX} levels deep")));
        }
        self.enclosing.push(id);
        let planned = build(self);
        self.enclosing.pop();
        planned
    }

    /// Returns whether to plan what a value can go without.
    pub fn has_room(&self) -> bool {
        self.enclosing.len() <= self.optional_depth && self.optional_depth > 0
    }

    /// Returns whether the caller needs the current field, or one inside it.
    pub fn is_required(&self) -> bool {
        self.requires_path(&self.path.join("."))
    }

    /// Like [`Planner::is_required`], for a field of the current value.
    pub fn requires(&self, name: &str) -> bool {
        let path = Vec::from_iter(self.path.iter().map(String::as_str).chain([name]));
        self.requires_path(&path.join("."))
    }

    /// Plans a value that the record can go without, unless it is `is_required`.
    pub fn optional(
        &mut self,
        is_required: bool,
        build: impl FnOnce(&mut Self) -> Planned,
    ) -> Result<Option<Node>, SchemaError> {
        if is_required {
            return build(self).map(Some);
        }
        Ok(if self.has_room() { build(self).ok() } else { None })
    }

    /// Plans each of `count` alternatives that has a value, or only the first if there is no room.
    /// `null` is the encoding of null, if that is a further alternative.
    pub fn choice(
        &mut self,
        count: usize,
        mut null: Option<Vec<u8>>,
        build: &mut dyn FnMut(&mut Self, usize) -> Planned,
    ) -> Planned {
        let is_required = self.is_required() || self.path.is_empty();
        let mut nodes = Vec::new();
        let mut first_error = None;
        for index in 0..count {
            let has_value = !nodes.is_empty() || null.is_some() && !is_required;
            if has_value && !self.has_room() {
                break;
            }
            match build(self, index) {
                Ok(Node::Literal(json)) if json == b"null" => null = Some(json),
                Ok(node) => nodes.push(node),
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        match (nodes.is_empty(), null) {
            (true, Some(null)) => Ok(Node::Literal(null)),
            (true, None) => Err(first_error.unwrap_or_else(|| self.error("it allows no value"))),
            (false, Some(null)) if !is_required => {
                Ok(Node::Nullable(Box::new(Node::Choice(nodes)), null))
            }
            (false, _) => Ok(Node::Choice(nodes)),
        }
    }

    /// Plans an array or a map of a few items. `keys` is empty for an array.
    pub fn list(
        &mut self,
        layout: ListLayout,
        keys: Vec<Vec<u8>>,
        bounds: RangeInclusive<usize>,
        item: impl FnOnce(&mut Self) -> Planned,
    ) -> Planned {
        let is_required = *bounds.start() > 0 || self.is_required();
        let max = if keys.is_empty() { *bounds.end() } else { keys.len().min(*bounds.end()) };
        let min = (*bounds.start()).max(1).min(max);
        // The size of a value grows exponentially with the depth of its lists.
        let extra = if self.enclosing.len() <= 3 { 2 } else { 1 };
        self.lists_count += 1;
        let item = self.optional(is_required, item);
        self.lists_count -= 1;
        let list = match item? {
            Some(item) => List { item, count: min..=max.min(min + extra), keys, layout },
            None => List { item: Node::literal(""), count: 0..=0, keys, layout },
        };
        Ok(Node::List(Box::new(list)))
    }

    /// Returns strings that suit the name of the current field.
    pub fn text(&mut self) -> Text {
        self.name().text(&mut self.pools).unwrap_or_else(|| self.word())
    }

    /// Returns the codes of what the current field names, for a field that is too short for names.
    pub fn code_text(&mut self) -> Option<Text> {
        let name = self.name();
        if name.ends_with("country") { name.text_of("countrycode", &mut self.pools) } else { None }
    }

    pub fn word(&mut self) -> Text {
        self.pools.word()
    }

    /// Returns the strings of a JSON Schema `format`.
    pub fn text_in_format(&mut self, format: &str) -> Option<Text> {
        self.name().text_of(format, &mut self.pools)
    }

    /// Returns the strings for the current field if it describes a person or a place.
    pub(super) fn personal_text(&mut self) -> Option<Text> {
        let name = self.name();
        if name.is_personal(&mut self.pools) { name.text(&mut self.pools) } else { None }
    }

    pub fn moment(&self) -> Moment {
        self.name().moment()
    }

    /// Returns the state for trial values, which does not depend on the seed.
    pub fn trial_random(&self) -> Random {
        Random::new(0, self.options.start_ms)
    }

    /// Returns numbers in `domain` that suit the name of the current field.
    pub fn number(&self, domain: Domain, encoding: NumberEncoding) -> Result<Number, SchemaError> {
        if domain.step == Some(Step::ONE)
            && let Some(count) = self.special_integer(&domain.counts(Step::ONE))
        {
            return Ok(Number { count, step: Step::ONE, encoding });
        }

        let named = self.name().typical_range();
        let typical = named.unwrap_or(DEFAULT_RANGE);
        let finer = || {
            let mut steps = (typical.scale.max(1)..=SCALE_MAX).map(Step::of_scale);
            steps.find(|step| !domain.counts(*step).is_empty())
        };
        let step = domain.step.or_else(finer).unwrap_or(Step::ONE);
        let allowed = domain.counts(step);
        if allowed.is_empty() {
            return Err(self.error("no number lies within its bounds"));
        }

        let usual = Domain::between(typical.min, typical.max, None).counts(step);
        let (first, last) = allowed.clone().into_inner();
        let shared = first.max(*usual.start())..=last.min(*usual.end());
        let is_narrow = domain.max.value - domain.min.value <= NARROW_SPAN_MAX;
        let span = usual.end().saturating_sub(*usual.start()).max(10);
        let range = if shared.start() < shared.end() && (named.is_some() || !is_narrow) {
            shared
        } else if is_narrow {
            allowed
        } else if last <= 0 {
            last.saturating_sub(span).max(first)..=last
        } else {
            first.max(0)..=first.max(0).saturating_add(span).min(last)
        };
        Ok(Number { count: Count::Range(range), step, encoding })
    }

    /// Returns the record's number for its id, and epoch times for a time, if `allowed` has them.
    pub(super) fn special_integer(&self, allowed: &RangeInclusive<i64>) -> Option<Count> {
        let name = self.name();
        let is_key = self.options.distinct_count("").is_some()
            || self.options.distinct_count(&self.path.join(".")).is_some();
        let is_top_id = name.is_own_id() && self.path.len() <= 1 && self.enclosing.len() <= 2;
        // The items of a list would all have the same number.
        if (is_top_id && self.lists_count == 0 || is_key && name.is_id()) && allowed.contains(&1) {
            return Some(Count::RecordNumber { max: *allowed.end() });
        }

        let moment = name.moment();
        let days = self.options.start_ms / DAY_MS;
        let earliest = if moment == Moment::Birth { days - 80 * 365 } else { days };
        let fits = |per_day: &&i64| {
            [earliest, days + 2 * 365]
                .iter()
                .all(|day| allowed.contains(&day.saturating_mul(**per_day)))
        };
        name.time_units().iter().find(fits).map(|per_day| Count::Time { moment, per_day: *per_day })
    }

    pub(super) fn name(&self) -> FieldName {
        match &self.path[..] {
            [] => FieldName::new("id", ""),
            [name] => FieldName::new(name, &self.root_name),
            [.., parent, name] => FieldName::new(name, parent),
        }
    }

    fn requires_path(&self, path: &str) -> bool {
        self.options.required.iter().any(|required| {
            let required = normalize(required);
            required.strip_prefix(path).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
        })
    }

    /// Applies [`GenerateOptions::distinct`] to the node of the current field.
    fn limit_values(&self, node: Node) -> Planned {
        let path = self.path.join(".");
        let Some(count) = self.options.distinct_count(&path) else { return Ok(node) };
        let mut random = self.trial_random();
        let limited = Node::distinct(count, &mut |out| {
            random.start_record(self.options.start_ms);
            node.write(&mut random, out);
        });
        limited.map_err(|reason| self.error(reason))
    }
}

/// Removes a leading dot and the array indexes from a path.
fn normalize(path: &str) -> String {
    let names = path.split('.').filter(|name| !name.bytes().all(|byte| byte.is_ascii_digit()));
    Vec::from_iter(names).join(".")
}
