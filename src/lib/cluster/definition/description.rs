//! Parses the nodes, configs and topics of `cluster.yaml`.
//!
//! Values are validated during deserialization, so that an error names the line.
//!
//! ```yaml
//! name: dev
//! nodes: 3                  # or: [{id: 1, port: 9092, settings: {broker.rack: a}}, {id: 2}]
//! port: 9092                # the first node's port, the others count up; or auto
//! data: /srv/dev
//! settings: {num.partitions: 3}
//! topics:
//!   orders: {partitions: 6, replicas: 3, configs: {retention.ms: 86400000}}
//! ```

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde::de::{DeserializeSeed, Deserializer, Error, SeqAccess, Visitor};

use crate::cluster::ClusterError;
use crate::config::{self, yaml};
use crate::resources::configs::broker_keys;
use crate::resources::topics::{Topic, parsed, topics};
use crate::types::BrokerId;

/// The maximum number of nodes in a local cluster.
pub const NODES_MAX: usize = 64;

/// The definition of a cluster in `cluster.yaml`. Flags and defaults supply what the file omits.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Description {
    /// The cluster's name.
    pub name: Option<String>,
    /// The nodes, sorted by id.
    #[serde(default, deserialize_with = "nodes")]
    pub nodes: Option<Vec<DescribedNode>>,
    /// How the client ports are chosen.
    pub port: Option<PortChoice>,
    /// The parent directory of the nodes' data directories.
    pub data: Option<PathBuf>,
    /// Broker configs for all nodes.
    #[serde(default, deserialize_with = "broker_keys")]
    pub settings: BTreeMap<String, String>,
    /// Topics to create.
    #[serde(default, deserialize_with = "topics::<_, true>")]
    pub topics: Vec<Topic>,
}

/// The definition of one node.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DescribedNode {
    /// The node id.
    #[serde(deserialize_with = "node_id")]
    pub id: BrokerId,
    /// The client port. Overrides the cluster's port choice.
    #[serde(default)]
    pub port: Option<PortChoice>,
    /// Broker configs for this node only.
    #[serde(default, deserialize_with = "broker_keys")]
    pub settings: BTreeMap<String, String>,
}

/// How the client ports of a cluster are chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PortChoice {
    /// Consecutive ports, starting with this one for the first node.
    From(u16),
    /// Any free ports.
    Auto,
}

impl PortChoice {
    /// Parses a port number or `auto`. Port 0 also means `auto`.
    pub fn parse(text: &str) -> Result<PortChoice, String> {
        match (text, text.parse()) {
            ("auto", _) | (_, Ok(0)) => Ok(PortChoice::Auto),
            (_, Ok(port)) => Ok(PortChoice::From(port)),
            (_, Err(_)) => {
                Err(format!("invalid port '{text}': expected a number up to 65535, or 'auto'"))
            }
        }
    }

    /// Returns the port of the node at the zero-based `index`, or `None` for any free port. Fails
    /// if the port would exceed 65535.
    pub fn of(self, index: usize) -> Result<Option<u16>, String> {
        match self {
            PortChoice::Auto => Ok(None),
            PortChoice::From(first) => {
                match u16::try_from(index).ok().and_then(|index| first.checked_add(index)) {
                    Some(port) => Ok(Some(port)),
                    None => Err(format!("not enough ports for all nodes starting at {first}")),
                }
            }
        }
    }
}

impl Description {
    /// Reads a file that has only these keys. [`crate::cluster::Environment::read`] accepts all
    /// keys.
    pub fn read(path: &Path) -> Result<Description, ClusterError> {
        let text = config::text::read(path)
            .map_err(|source| ClusterError::Io { path: path.to_owned(), source })?;
        Description::parse(&text)
            .map_err(|reason| ClusterError::Description { path: path.to_owned(), reason })
    }

    fn parse(text: &str) -> Result<Description, String> {
        yaml::read(text)
    }
}

/// Returns `count` nodes with ids from 1 and no overrides.
pub fn numbered(count: usize) -> Vec<DescribedNode> {
    let ids = (1..).map_while(BrokerId::new).take(count);
    ids.map(|id| DescribedNode { id, port: None, settings: BTreeMap::new() }).collect()
}

impl<'de> Deserialize<'de> for PortChoice {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<PortChoice, D::Error> {
        parsed("port", PortChoice::parse).deserialize(deserializer)
    }
}

fn node_id<'de, D: Deserializer<'de>>(deserializer: D) -> Result<BrokerId, D::Error> {
    let id = |text: &str| {
        text.parse()
            .ok()
            .and_then(BrokerId::new)
            .ok_or_else(|| format!("invalid node id '{text}': expected a non-negative number"))
    };
    parsed("id", id).deserialize(deserializer)
}

pub(in crate::cluster) fn nodes<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Vec<DescribedNode>>, D::Error> {
    deserializer.deserialize_any(NodesVisitor).map(Some)
}

/// Accepts a node count or a list of nodes. An untagged enum would report every mistake as "no
/// variant matched".
struct NodesVisitor;

impl<'de> Visitor<'de> for NodesVisitor {
    type Value = Vec<DescribedNode>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "a number of nodes from 1 to {NODES_MAX}, or a list such as [{{id: 1}}, {{id: 2}}]"
        )
    }

    fn visit_u64<E: Error>(self, count: u64) -> Result<Self::Value, E> {
        let valid = usize::try_from(count).ok().filter(|count| (1..=NODES_MAX).contains(count));
        valid
            .map(numbered)
            .ok_or_else(|| E::invalid_value(serde::de::Unexpected::Unsigned(count), &self))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Self::Value, E> {
        let count =
            text.parse().map_err(|_| E::invalid_type(serde::de::Unexpected::Str(text), &self))?;
        self.visit_u64(count)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
        let mut nodes: Vec<DescribedNode> = Vec::new();
        while let Some(node) = list.next_element::<DescribedNode>()? {
            if nodes.iter().any(|other| other.id == node.id) {
                return Err(A::Error::custom(format!("duplicate node id {}", node.id)));
            }
            nodes.push(node);
        }
        nodes.sort_by_key(|node| node.id);
        match nodes.len() {
            1..=NODES_MAX => Ok(nodes),
            count => Err(A::Error::invalid_length(count, &self)),
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn parses_every_key() {
        let text = "name: shop\nnodes: [{id: 3}, {id: 1, port: 9099, settings: {broker.rack: a}}]\n\
             port: auto\ndata: /srv/shop\nsettings: {num.partitions: 3, \
             auto.create.topics.enable: false}\n\
             topics:\n  orders: {partitions: 6, replicas: 2, configs: {retention.ms: 1000}}\n  \
             plain:\n";
        let read = Description::parse(text).unwrap();
        assert_eq!(read.name.as_deref(), Some("shop"));
        let nodes = read.nodes.unwrap();
        assert_eq!(
            nodes.iter().map(|node| (node.id.get(), node.port)).collect::<Vec<_>>(),
            [(1, Some(PortChoice::From(9099))), (3, None)]
        );
        assert_eq!(nodes[0].settings["broker.rack"], "a");
        assert_eq!(read.port, Some(PortChoice::Auto));
        assert_eq!(read.settings["auto.create.topics.enable"], "false");
        assert_eq!(
            read.topics.iter().map(|topic| topic.name.as_str()).collect::<Vec<_>>(),
            ["orders", "plain"]
        );
        assert_eq!(read.topics[0].partitions, Some(6));
        assert_eq!(Description::parse("# nothing yet\n").unwrap(), Description::default());
        for text in
            ["1.10", "12345678901234567890123456789012", "-12345678901234567890123456789012"]
        {
            assert!(
                Description::parse(&format!("settings: {{broker.rack: {text}}}"))
                    .unwrap_err()
                    .contains("put it in quotes")
            );
        }
        assert_eq!(Description::parse("nodes: 3").unwrap().nodes.unwrap(), numbered(3));
    }

    #[test]
    fn errors_name_the_line() {
        for (text, args) in [
            ("nodes: 0\n", "from 1 to 64"),
            ("nodes: many\n", "a number of nodes"),
            ("name: a\nnodes:\n  - id: 1\n  - id: 1\n", "duplicate node id 1"),
            ("name: a\nnodes:\n  - id: -1\n", "invalid node id"),
            ("name: a\nnodes:\n  - {id: 1, prot: 3}\n", "prot"),
            ("name: a\nport: 70000\n", "invalid port"),
            ("name: a\nsettings:\n  num.partitions: 0\n", "num.partitions"),
            ("name: a\nsettings:\n  num.partitons: 1\n", "Unknown broker config name"),
            ("name: a\ntopics:\n  t: {partitions: 0}\n", "at least 1"),
            ("name: a\ntopics:\n  t: {configs: {retention.ms: soon}}\n", "retention.ms"),
            ("name: a\ntopics:\n  a b: {}\n", "topic name"),
            ("nmae: a\n", "nmae"),
            ("- a\n", "expected"),
        ] {
            let error = Description::parse(text).unwrap_err();
            assert!(error.contains(args), "{text:?}: {error}");
            // An error about a whole list has no line.
            assert!(
                error.contains("line") || args == "duplicate node id 1" || text.starts_with("- "),
                "{text:?}: {error}"
            );
        }
    }

    #[test]
    fn ports_count_up_from_the_first() {
        assert_eq!(PortChoice::parse("auto"), Ok(PortChoice::Auto));
        assert_eq!(PortChoice::parse("0"), Ok(PortChoice::Auto));
        assert!(PortChoice::parse("x").is_err());
        assert_eq!(PortChoice::From(9092).of(2), Ok(Some(9094)));
        assert!(PortChoice::From(65535).of(1).is_err());
        assert_eq!(PortChoice::Auto.of(9), Ok(None));
    }
}
