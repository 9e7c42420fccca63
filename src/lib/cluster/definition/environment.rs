//! The parts of `cluster.yaml` beyond nodes and topics: options, users, ACLs, schemas, seed files,
//! traffic and request faults.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::de::DeserializeSeed;
use serde::{Deserialize, Deserializer};

use super::description;
use crate::broker::fault::FaultSpec;
use crate::cluster::security::credentials::USER;
use crate::cluster::store::home::io_error_at;
use crate::cluster::{
    ClusterError, DescribedNode, Description, OptionChange, PortChoice, Service, Topic,
};
use crate::config;
use crate::resources::configs::{GroupConfigs, broker_keys, is_foreign};
use crate::resources::entries::{self, AclEntry, Names, QuotaEntry, SchemaEntry, User, names};
use crate::resources::topics::{NameSeed, topics};
use crate::types::TopicName;

pub const AUTHORIZER: &str = "authorizer.class.name";

/// The options, users, ACLs, schemas and seed records that
/// [`Plan::up_with`](crate::cluster::Plan::up_with) sets up.
#[derive(Debug, Default)]
pub struct Environment {
    /// Changes to the saved options, applied in order.
    pub changes: Vec<OptionChange>,
    /// The definition file. Other paths are relative to its directory.
    pub(in crate::cluster) path: PathBuf,
    pub(in crate::cluster) users: Vec<User>,
    pub(in crate::cluster) acls: Vec<AclEntry>,
    pub(in crate::cluster) schemas: Vec<SchemaEntry>,
    pub(in crate::cluster) quotas: Vec<QuotaEntry>,
    pub(in crate::cluster) group_configs: BTreeMap<String, GroupConfigs>,
    pub(in crate::cluster) seeds: Vec<Seed>,
    pub(in crate::cluster) traffic: Vec<Seed>,
    pub(in crate::cluster) faults: Vec<FaultSpec>,
    pub(in crate::cluster) dropped_configs: BTreeMap<String, usize>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct ClusterFile {
    name: Option<String>,
    #[serde(deserialize_with = "description::nodes")]
    nodes: Option<Vec<DescribedNode>>,
    port: Option<PortChoice>,
    data: Option<PathBuf>,
    #[serde(deserialize_with = "broker_keys")]
    settings: BTreeMap<String, String>,
    #[serde(deserialize_with = "topics::<_, true>")]
    topics: Vec<Topic>,
    tls: Option<bool>,
    sasl: Option<String>,
    expose: Option<String>,
    with: Option<Names>,
    #[serde(rename = "registry-authorize")]
    registry_authorize: Option<bool>,
    users: Option<Vec<User>>,
    acls: Option<Vec<AclEntry>>,
    schemas: Option<Vec<SchemaEntry>>,
    quotas: Option<Vec<QuotaEntry>>,
    #[serde(rename = "group-configs")]
    group_configs: Option<BTreeMap<String, GroupConfigs>>,
    seeds: Option<Vec<Seed>>,
    traffic: Option<Vec<Seed>>,
    faults: Option<Vec<FaultSpec>>,
}

/// The arguments of one `klog produce`, which loads seed records or makes traffic.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Seed {
    #[serde(deserialize_with = "topic_name")]
    pub topic: TopicName,
    pub file: Option<String>,
    input: Option<Input>,
    format: Option<String>,
    delimiter: Option<String>,
    key: Option<String>,
    key_delimiter: Option<String>,
    key_field: Option<String>,
    timestamp_field: Option<String>,
    header: Option<Names>,
    header_field: Option<Names>,
    partition: Option<String>,
    partitioner: Option<String>,
    #[serde(default)]
    tombstones: bool,
    key_schema: Option<String>,
    pub value_schema: Option<String>,
    columns: Option<Names>,
    skip_lines: Option<String>,
    encoding: Option<String>,
    decimal_mark: Option<String>,
    date_order: Option<String>,
    time_zone: Option<String>,
    map: Option<String>,
    #[serde(default)]
    generate: bool,
    count: Option<String>,
    seed: Option<String>,
    keys: Option<String>,
    rate: Option<String>,
    speed: Option<String>,
    #[serde(default)]
    retime: bool,
    #[serde(default)]
    r#loop: bool,
    #[serde(default)]
    allow_expired: bool,
    #[serde(default)]
    keep_partitions: bool,
    #[serde(default)]
    allow_ambiguous: bool,
    /// Whether the file sets `retention.ms` for the topic. If not, old records turn retention off.
    #[serde(skip)]
    has_retention: bool,
    /// Whether the file sets the topic's partition count. If not, the topic grows to fit a dump.
    #[serde(skip)]
    has_partitions: bool,
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Input {
    Lines,
    Json,
    Csv,
    Tsv,
    JsonLines,
    Whole,
}

impl Environment {
    /// Reads a complete `cluster.yaml`. Seeds and traffic imply their topics, schemas imply the
    /// registry, and ACLs imply the authorizer.
    pub fn read(path: &Path) -> Result<(Description, Environment), ClusterError> {
        let text = config::text::read(path).map_err(io_error_at(path))?;
        Environment::parse(&text, path)
            .map_err(|reason| ClusterError::Description { path: path.to_owned(), reason })
    }

    pub(super) fn parse(text: &str, path: &Path) -> Result<(Description, Environment), String> {
        let file: ClusterFile = config::yaml::read(text)?;
        let has_acls = file.acls.is_some();
        let mut environment = Environment {
            changes: file.option_changes()?,
            path: path.to_owned(),
            users: file.users.unwrap_or_default(),
            acls: file.acls.unwrap_or_default(),
            schemas: file.schemas.unwrap_or_default(),
            quotas: file.quotas.unwrap_or_default(),
            group_configs: file.group_configs.unwrap_or_default(),
            seeds: file.seeds.unwrap_or_default(),
            traffic: file.traffic.unwrap_or_default(),
            faults: file.faults.unwrap_or_default(),
            dropped_configs: BTreeMap::new(),
        };
        environment.validate()?;

        let ClusterFile { name, nodes, port, data, mut settings, mut topics, .. } = file;
        if has_acls {
            settings
                .entry(AUTHORIZER.to_owned())
                .or_insert_with(|| "StandardAuthorizer".to_owned());
        }
        // The file may be the export of other brokers.
        for topic in &mut topics {
            for (name, _) in topic.configs.extract_if(.., |name, text| is_foreign(name, text)) {
                *environment.dropped_configs.entry(name).or_default() += 1;
            }
        }
        for seed in environment.seeds.iter_mut().chain(&mut environment.traffic) {
            seed.has_retention = topics.iter().any(|topic| {
                topic.name == seed.topic.as_str() && topic.configs.contains_key("retention.ms")
            });
            seed.has_partitions = topics
                .iter()
                .any(|topic| topic.name == seed.topic.as_str() && topic.partitions.is_some());
            if !topics.iter().any(|topic| topic.name == seed.topic.as_str()) {
                topics.push(Topic {
                    name: seed.topic.to_string(),
                    partitions: None,
                    replicas: None,
                    configs: BTreeMap::new(),
                });
            }
        }
        Ok((Description { name, nodes, port, data, settings, topics }, environment))
    }

    fn validate(&self) -> Result<(), String> {
        entries::validate(&self.users, &self.acls, &self.schemas)?;
        if let Some(index) = self.users.iter().position(|user| user.name == USER) {
            return Err(format!(
                "users[{index}]: the name '{USER}' is reserved for the generated super user"
            ));
        }
        for (index, fault) in self.faults.iter().enumerate() {
            fault.parse().map_err(|reason| format!("faults[{index}]: {reason}"))?;
            fault.check_topic().map_err(|reason| format!("faults[{index}]: {reason}"))?;
        }

        for (key, seeds) in [("seeds", &self.seeds), ("traffic", &self.traffic)] {
            let lacks_source = |seed: &Seed| {
                seed.file.is_none() && !(seed.generate && seed.value_schema.is_some())
            };
            if let Some(index) = seeds.iter().position(lacks_source) {
                return Err(format!(
                    "{key}[{index}]: add a 'file', or 'generate: true' and a 'value-schema'"
                ));
            }
        }
        let is_endless = |seed: &Seed| (seed.generate || seed.r#loop) && seed.count.is_none();
        if let Some(index) = self.seeds.iter().position(is_endless) {
            return Err(format!(
                "seeds[{index}] would never end: add a 'count', or move it to 'traffic'"
            ));
        }

        let seed_files = self.seeds.iter().chain(&self.traffic).flat_map(|seed| &seed.file);
        let schema_files = self.schemas.iter().flat_map(|schema| &schema.file);
        for file in schema_files.chain(seed_files) {
            let path = self.directory().join(file);
            path.metadata().map_err(|error| format!("cannot read {}: {error}", path.display()))?;
        }
        Ok(())
    }

    /// Replaces each password with the result of `resolve`, which receives it as written.
    pub fn resolve_passwords(
        &mut self,
        resolve: &dyn Fn(&str) -> Result<String, String>,
    ) -> Result<(), ClusterError> {
        for (index, user) in self.users.iter_mut().enumerate() {
            user.resolve_password(resolve).map_err(|why| ClusterError::Description {
                path: self.path.clone(),
                reason: format!("users[{index}].password: {why}"),
            })?;
        }
        Ok(())
    }

    /// Returns the topic configs of the file that only other brokers support, each with the number
    /// of topics that are created without it.
    pub fn dropped_configs(&self) -> &BTreeMap<String, usize> {
        &self.dropped_configs
    }

    /// Returns the users that are not created, because the file has no password for them.
    pub fn users_without_password(&self) -> Vec<&str> {
        self.users
            .iter()
            .filter(|user| user.password.is_none())
            .map(|user| user.name.as_str())
            .collect()
    }

    /// Returns whether the file declares anything that `klog apply` sets up in a local cluster.
    pub(in crate::cluster) fn needs_apply(&self) -> bool {
        !(self.acls.is_empty()
            && self.schemas.is_empty()
            && self.quotas.is_empty()
            && self.group_configs.is_empty())
    }

    /// Returns the directory that paths in the file are relative to.
    pub fn directory(&self) -> &Path {
        self.path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
    }
}

impl ClusterFile {
    fn option_changes(&self) -> Result<Vec<OptionChange>, String> {
        let mut changes = Vec::from_iter(self.tls.map(OptionChange::Tls));
        changes.extend(self.sasl.as_deref().map(OptionChange::sasl).transpose()?);
        changes.extend(self.expose.as_deref().map(OptionChange::expose).transpose()?);
        if self.with.is_some() {
            changes.extend(Service::OPTIONAL.map(OptionChange::Without));
        }
        for service in names(&self.with).iter().flat_map(|list| config::items(list)) {
            changes.push(OptionChange::with(service)?);
        }
        if self.schemas.as_ref().is_some_and(|schemas| !schemas.is_empty()) {
            changes.push(OptionChange::With(Service::Registry, None));
        }
        changes.extend(self.registry_authorize.map(OptionChange::RegistryAuthorize));
        Ok(changes)
    }
}

impl Seed {
    /// Returns the same entry for a process whose working directory is not `directory`.
    pub fn in_directory(&self, directory: &Path) -> Seed {
        let absolute = |file: &str| directory.join(file).to_string_lossy().into_owned();
        // A schema is a subject, or `[bare:]FILE[#MESSAGE]`.
        let schema = |selector: &String| {
            let name = selector.trim_start_matches("bare:");
            let prefix = &selector[..selector.len() - name.len()];
            let file = name.rsplit_once('#').map_or(name, |(file, _)| file);
            let is_file = directory.join(file).is_file();
            if is_file { format!("{prefix}{}", absolute(name)) } else { selector.clone() }
        };
        Seed {
            file: self.file.as_deref().map(absolute),
            key_schema: self.key_schema.as_ref().map(schema),
            value_schema: self.value_schema.as_ref().map(schema),
            ..self.clone()
        }
    }

    pub fn arguments(&self) -> Vec<String> {
        let (input, source) = match self.input.unwrap_or_else(|| self.default_input()) {
            Input::Lines => (None, "lines"),
            Input::Json => (Some("--input=json"), "lines"),
            Input::Csv => (Some("--input=csv"), "lines"),
            Input::Tsv => (Some("--input=tsv"), "lines"),
            Input::JsonLines => (Some("--json-lines"), "lines"),
            Input::Whole => (None, "whole"),
        };

        let mut args = vec!["produce"];
        args.extend(input);
        for (flag, is_set) in [
            ("--grow-if-empty", !self.has_partitions),
            ("--null", self.tombstones),
            ("--allow-ambiguous", self.allow_ambiguous),
            ("--keep-partitions", self.keep_partitions),
            ("--generate", self.generate),
            ("--retime", self.retime),
            ("--loop", self.r#loop),
        ] {
            if is_set {
                args.push(flag);
            }
        }
        if self.allow_expired {
            args.push("--allow-expired");
        } else if !self.has_retention {
            args.push("--keep-expired");
        }

        let flags = [
            (source, self.file.as_slice()),
            ("format", self.format.as_slice()),
            ("delimiter", self.delimiter.as_slice()),
            ("key", self.key.as_slice()),
            ("key-delimiter", self.key_delimiter.as_slice()),
            ("key-field", self.key_field.as_slice()),
            ("timestamp-field", self.timestamp_field.as_slice()),
            ("header", names(&self.header)),
            ("header-field", names(&self.header_field)),
            ("partition", self.partition.as_slice()),
            ("partitioner", self.partitioner.as_slice()),
            ("key-schema", self.key_schema.as_slice()),
            ("value-schema", self.value_schema.as_slice()),
            ("columns", names(&self.columns)),
            ("skip-lines", self.skip_lines.as_slice()),
            ("encoding", self.encoding.as_slice()),
            ("decimal-mark", self.decimal_mark.as_slice()),
            ("date-order", self.date_order.as_slice()),
            ("time-zone", self.time_zone.as_slice()),
            ("map", self.map.as_slice()),
            ("count", self.count.as_slice()),
            ("seed", self.seed.as_slice()),
            ("keys", self.keys.as_slice()),
            ("rate", self.rate.as_slice()),
            ("speed", self.speed.as_slice()),
        ];
        command_line(&args, &flags, &[self.topic.to_string()])
    }

    fn default_input(&self) -> Input {
        if self.format.is_some() || self.delimiter.is_some() || self.key_delimiter.is_some() {
            return Input::Lines;
        }
        let file = self.file.as_deref().unwrap_or_default();
        match file.to_ascii_lowercase().trim_end_matches(".gz").rsplit('.').next() {
            Some("json" | "jsonl" | "ndjson") => Input::Json,
            Some("csv") => Input::Csv,
            Some("tsv") => Input::Tsv,
            _ => Input::Lines,
        }
    }
}

fn topic_name<'de, D: Deserializer<'de>>(deserializer: D) -> Result<TopicName, D::Error> {
    NameSeed(|name: &str| TopicName::new(name).map_err(|error| error.to_string()))
        .deserialize(deserializer)
}

/// Builds arguments in which no value can be mistaken for a flag.
fn command_line(args: &[&str], flags: &[(&str, &[String])], operands: &[String]) -> Vec<String> {
    let flags = flags
        .iter()
        .flat_map(|(flag, values)| values.iter().map(move |value| format!("--{flag}={value}")));
    args.iter()
        .map(ToString::to_string)
        .chain(flags)
        .chain(["--".to_owned()])
        .chain(operands.iter().cloned())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resources::{LOCAL_KEYS, Resources};

    #[test]
    fn every_key_of_a_local_cluster_is_known() {
        let error =
            Environment::parse("unknown: 1", "cluster.yaml".as_ref()).expect_err("is unknown");
        let keys: Vec<&str> = error.split('`').skip(3).step_by(2).collect();
        assert!(keys.len() > LOCAL_KEYS.len(), "{error}");
        for key in keys {
            assert_eq!(Resources::parse(&format!("{key}:")).err(), None);
        }
    }
}
