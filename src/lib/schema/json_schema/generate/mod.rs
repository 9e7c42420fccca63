//! Plans random values of a JSON Schema.
//!
//! The subschemas that apply to one value are merged, and each alternative of `anyOf`, `oneOf` and
//! `if` is planned with them. The generator validates every value, which covers the other keywords.

mod scalars;

use std::collections::BTreeSet;

use regex::Regex;
use serde_json::Value;

use super::JsonSchema;
use super::graph::{Graph, Node as Subschema, NodeId, ROOT};
use crate::schema::SchemaError;
use crate::schema::generate::node::{ListLayout, Member, Node};
use crate::schema::generate::planner::{MAP_KEYS, Planned, Planner};

/// The most items or properties that a schema may require.
const COUNT_MAX: usize = 100_000;
/// Alternatives multiply. Past this many choices for one value, `if` is left to the validator.
const CONDITIONS_MAX: usize = 4;
const CHOICES_MAX: usize = 32;
/// Each type with the keywords that suggest it if `type` is absent.
const TYPES: [(&str, &[&str]); 7] = [
    ("object", &["required", "minProperties", "additionalProperties", "patternProperties"]),
    ("array", &["items", "prefixItems", "contains", "minItems", "maxItems"]),
    ("number", &["minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"]),
    ("string", &[]),
    ("integer", &[]),
    ("boolean", &[]),
    ("null", &[]),
];

/// A subschema and one of its keywords that has alternatives.
type Choice = (NodeId, &'static str);

impl JsonSchema {
    pub fn plan(&self, planner: &mut Planner<'_>) -> Planned {
        let root = &self.graph.nodes[ROOT];
        let is_described = ["type", "enum", "const", "required"]
            .iter()
            .any(|keyword| root.keywords.get(keyword).is_some());
        if !is_described && root.edges.is_empty() && root.properties.is_empty() {
            return Err(planner.error(
                "the JSON Schema has no type or properties; if it is an example, pass it with -l",
            ));
        }
        planner.root_name = root.keywords["title"].as_str().unwrap_or_default().to_owned();
        value(&self.graph, &[ROOT], planner)
    }
}

/// Plans a value that matches all of `ids`.
fn value(graph: &Graph, ids: &[NodeId], planner: &mut Planner<'_>) -> Planned {
    let merged = Merged { graph, ids: Vec::new(), chosen: Vec::new() }.with(ids);
    planner.nested(ids.first().copied().unwrap_or(NodeId::MAX), |planner| merged.plan(planner))
}

/// The subschemas that apply to one value.
#[derive(Clone)]
struct Merged<'a> {
    graph: &'a Graph,
    ids: Vec<NodeId>,
    /// The keywords of which one alternative is among `ids`.
    chosen: Vec<Choice>,
}

impl<'a> Merged<'a> {
    /// Adds subschemas, and those that they refer to.
    fn with(mut self, ids: &[NodeId]) -> Merged<'a> {
        let graph = self.graph;
        let mut pending = ids.to_vec();
        while let Some(id) = pending.pop() {
            if !self.ids.contains(&id) {
                self.ids.push(id);
                pending.extend(children(&graph.nodes[id], "$ref"));
                pending.extend(children(&graph.nodes[id], "allOf"));
            }
        }
        self
    }

    fn all(&self) -> impl Iterator<Item = &'a Subschema> {
        let graph = self.graph;
        self.ids.iter().map(move |id| &graph.nodes[*id])
    }

    /// Returns the value of a keyword in each subschema that has it.
    fn keyword(&self, name: &'static str) -> impl Iterator<Item = &'a Value> {
        self.all().filter_map(move |schema| schema.keywords.get(name))
    }

    /// Returns the tightest of the bounds such as `minItems` and `maxItems`.
    fn count_bounds(&self, min: &'static str, max: &'static str) -> (usize, usize) {
        let count = |value: &Value| value.as_f64().map(|count| count as usize);
        let least = self.keyword(min).filter_map(count).max().unwrap_or(0);
        (least, self.keyword(max).filter_map(count).min().unwrap_or(usize::MAX))
    }

    fn checked_bounds(
        &self,
        [min, max]: [&'static str; 2],
        planner: &Planner<'_>,
    ) -> Result<(usize, usize), SchemaError> {
        match self.count_bounds(min, max) {
            (least, most) if least > most => Err(planner.error(format!("{min} exceeds {max}"))),
            (least, _) if least > COUNT_MAX => {
                Err(planner.error(format!("{min} exceeds the limit of {COUNT_MAX}")))
            }
            bounds => Ok(bounds),
        }
    }

    fn plan(&self, planner: &mut Planner<'_>) -> Planned {
        planner.spend()?;
        let allows_all = |id: NodeId| {
            let schema = &self.graph.nodes[id];
            let has_keywords = schema.keywords.is_object() || schema.keywords == false;
            !has_keywords && schema.edges.is_empty() && schema.properties.is_empty()
        };
        if self.all().any(|own| own.keywords == false || children(own, "not").any(allows_all)) {
            return Err(planner.error("it allows no value"));
        }

        if let Some((choice, alternatives)) = self.next_choice() {
            return planner.choice(alternatives.len(), None, &mut |planner, at| {
                let mut merged = self.clone().with(&alternatives[at]);
                merged.chosen.push(choice);
                merged.plan(planner)
            });
        }
        if let Some(values) = self.listed_values() {
            return planner.choice(values.len(), None, &mut |_, at| {
                Ok(Node::literal(&values[at].to_string()))
            });
        }

        let types = self.types();
        planner.choice(types.len(), None, &mut |planner, at| match types[at] {
            "object" => self.object(planner),
            "array" => self.array(planner),
            "number" => scalars::number(self, None, planner),
            "integer" => scalars::integer(self, planner),
            "string" => scalars::string(self, planner).map(Node::JsonString),
            "boolean" => Ok(Node::json_boolean()),
            _ => Ok(Node::literal("null")),
        })
    }

    /// Returns a keyword that is not decided yet, and the subschemas of each of its alternatives.
    fn next_choice(&self) -> Option<(Choice, Vec<Vec<NodeId>>)> {
        let keywords: &[&'static str] = match self.chosen.len() {
            ..CONDITIONS_MAX => &["anyOf", "oneOf", "if"],
            CONDITIONS_MAX..CHOICES_MAX => &["anyOf", "oneOf"],
            _ => &[],
        };
        let mut candidates =
            keywords.iter().flat_map(|keyword| self.ids.iter().map(move |id| (*id, *keyword)));
        let (id, keyword) = candidates.find(|choice| {
            let has_keyword = children(&self.graph.nodes[choice.0], choice.1).next().is_some();
            has_keyword && !self.chosen.contains(choice)
        })?;

        let schema = &self.graph.nodes[id];
        let alternatives = if keyword == "if" {
            let then = children(schema, "if").chain(children(schema, "then"));
            vec![then.collect(), children(schema, "else").collect()]
        } else {
            children(schema, keyword).map(|id| vec![id]).collect()
        };
        Some(((id, keyword), alternatives))
    }

    /// Returns the values that all of `enum`, `const` and `type` allow, if any are listed.
    fn listed_values(&self) -> Option<Vec<&'a Value>> {
        let lists = self.all().flat_map(|schema| [schema.list("enum"), schema.list("const")]);
        let lists = Vec::from_iter(lists.filter(|list| !list.is_empty()));
        let (first, others) = lists.split_first()?;
        let is_allowed = |value: &&Value| {
            let is_integer = value.as_f64().is_some_and(|number| number.fract() == 0.0);
            let own_type = jsonschema::JsonType::from(*value).as_str();
            self.allows(if is_integer { "integer" } else { own_type })
                && others.iter().all(|list| list.contains(value))
        };
        Some(first.iter().filter(is_allowed).collect())
    }

    fn allows(&self, name: &str) -> bool {
        let matches = |listed: &Value| listed == name || name == "integer" && listed == "number";
        self.all().all(|own| own.list("type").is_empty() || own.list("type").iter().any(matches))
    }

    fn types(&self) -> Vec<&'static str> {
        if self.keyword("type").next().is_some() {
            let is_needed = |name: &&str| *name != "integer" || !self.allows("number");
            let names = TYPES.iter().map(|(name, _)| *name);
            return names.filter(|name| self.allows(name)).filter(is_needed).collect();
        }
        if self.all().any(|schema| !schema.properties.is_empty()) {
            return vec!["object"];
        }
        let has = |keyword: &&'static str| {
            self.keyword(keyword).next().is_some()
                || self.all().any(|schema| children(schema, keyword).next().is_some())
        };
        let suggested = TYPES.iter().find(|(_, keywords)| keywords.iter().any(has));
        vec![suggested.map_or("string", |(name, _)| *name)]
    }

    fn object(&self, planner: &mut Planner<'_>) -> Planned {
        let (min, max) = self.checked_bounds(["minProperties", "maxProperties"], planner)?;
        let required = self.required_names();
        let declared = self.all().flat_map(|schema| schema.properties.keys()).map(String::as_str);
        let declared = BTreeSet::from_iter(declared.chain(required.iter().copied()));
        let mut names = Vec::from_iter(declared.iter().map(|name| (*name).to_owned()));
        let is_map = declared.is_empty();
        let extra_count = if is_map { min.max(3) } else { min.saturating_sub(declared.len()) };
        names.extend(self.extra_names(extra_count, planner));

        let mut members = Vec::new();
        let mut missing_count = min.saturating_sub(required.len());
        let mut free_count = max.saturating_sub(required.len());
        for name in &names {
            let is_listed = required.contains(name.as_str());
            let is_required = is_listed || planner.requires(name);
            if !is_required && free_count == 0 {
                continue;
            }
            let plan = |planner: &mut Planner<'_>| {
                planner.field(name, |planner| value(self.graph, &self.property(name), planner))
            };
            let node = if missing_count > 0 && !is_required {
                plan(planner).ok()
            } else {
                planner.optional(is_required, plan)?
            };
            let Some(node) = node else { continue };

            members.push(Member::new(name, node, !is_required && missing_count == 0));
            if !is_listed {
                missing_count = missing_count.saturating_sub(1);
                free_count = free_count.saturating_sub(1);
            }
        }
        Ok(Node::JsonObject(members))
    }

    /// Includes the properties that another property requires, which then need not be absent.
    fn required_names(&self) -> BTreeSet<&'a str> {
        let dependent = self.keyword("dependentRequired").filter_map(Value::as_object);
        let dependent = dependent.flat_map(|lists| lists.values()).filter_map(Value::as_array);
        let listed = self.all().flat_map(|schema| schema.list("required"));
        listed.chain(dependent.flatten()).filter_map(Value::as_str).collect()
    }

    /// Returns up to `count` names for properties that are not declared.
    fn extra_names(&self, count: usize, planner: &mut Planner<'_>) -> Vec<String> {
        let patterns = self.all().flat_map(|schema| schema.edges("patternProperties"));
        let pattern = patterns.map(|edge| edge.key.as_str()).next();
        let rules = Vec::from_iter(self.all().flat_map(|own| children(own, "propertyNames")));
        if pattern.is_none() && rules.is_empty() {
            let numbered = (1..).map(|number: usize| format!("key{number}"));
            return MAP_KEYS.map(str::to_owned).into_iter().chain(numbered).take(count).collect();
        }
        let rules = Merged { graph: self.graph, ids: Vec::new(), chosen: Vec::new() }.with(&rules);
        scalars::names(&rules, pattern, count, planner)
    }

    /// Returns the subschemas of a property.
    fn property(&self, name: &str) -> Vec<NodeId> {
        let mut ids = Vec::new();
        for schema in self.all() {
            let matching = schema
                .edges("patternProperties")
                .filter(|edge| Regex::new(&edge.key).is_ok_and(|pattern| pattern.is_match(name)));
            let declared = schema.properties.get(name).copied();
            let own = Vec::from_iter(declared.into_iter().chain(matching.map(|edge| edge.node)));
            if own.is_empty() {
                ids.extend(children(schema, "additionalProperties"));
            }
            ids.extend(own);
        }
        if ids.is_empty() {
            ids.extend(self.all().flat_map(|schema| children(schema, "unevaluatedProperties")));
        }
        ids
    }

    fn array(&self, planner: &mut Planner<'_>) -> Planned {
        let (min, max) = self.checked_bounds(["minItems", "maxItems"], planner)?;
        let prefix_len = self.all().map(|own| children(own, "prefixItems").count()).max();
        let prefix_len = prefix_len.unwrap_or(0);
        let contains = Vec::from_iter(self.all().flat_map(|own| children(own, "contains")));
        if prefix_len == 0 && contains.is_empty() {
            let is_unique = self.keyword("uniqueItems").any(|value| *value == true);
            let layout = if is_unique { ListLayout::JsonSet } else { ListLayout::JsonArray };
            return planner.list(layout, Vec::new(), min..=max, |planner| {
                value(self.graph, &self.item(0), planner)
            });
        }

        // The items that `contains` asks for follow the prefix.
        let (contained_min, _) = self.checked_bounds(["minContains", "maxContains"], planner)?;
        let contained_end = prefix_len + contains.len() * contained_min.max(1);
        let mut items = Vec::new();
        for index in 0..contained_end.max(min).min(max) {
            let mut ids = self.item(index);
            if (prefix_len..contained_end).contains(&index) {
                ids.push(contains[(index - prefix_len) % contains.len()]);
            }
            items.push(value(self.graph, &ids, planner)?);
        }
        Ok(Node::json_tuple(items))
    }

    /// Returns the subschemas of the item at `index`.
    fn item(&self, index: usize) -> Vec<NodeId> {
        let of_schema = |schema: &Subschema| {
            let has_prefix = children(schema, "prefixItems").next().is_some();
            let rest = if has_prefix { "additionalItems" } else { "items" };
            children(schema, "prefixItems").nth(index).or(children(schema, rest).next())
        };
        self.all().filter_map(of_schema).collect()
    }
}

fn children(schema: &Subschema, keyword: &'static str) -> impl Iterator<Item = NodeId> {
    schema.edges(keyword).map(|edge| edge.node)
}
