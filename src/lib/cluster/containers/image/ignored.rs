//! Collects the configs that have no effect, for one warning at startup.

use std::collections::BTreeSet;

use super::foreign_keys;
use super::stray_overrides::{OVERRIDE_PREFIX, is_stray};
use crate::broker::ServerConfig;
use crate::broker::config::protocol_map::protocol_of;
use crate::cluster::containers::ContainerError;
use crate::config::{JAAS, Key, Settings, items_of, start_key};
use crate::types::visible;

/// A value above 1 shows that a broker expects others.
const REPLICATION_KEYS: [&str; 3] =
    ["default.replication.factor", "min.insync.replicas", "offsets.topic.replication.factor"];

/// The configs and variables that are accepted but have no effect.
#[derive(Default)]
pub struct Ignored {
    /// Legacy and vendor keys with their values.
    pub foreign: Settings,
    /// Other keys and variables.
    pub names: BTreeSet<String>,
}

impl Ignored {
    /// Returns whether `zookeeper.connect` names a server.
    pub fn has_zookeeper(&self) -> bool {
        self.foreign.get("zookeeper.connect").is_some_and(|servers| !servers.is_empty())
    }

    /// Kafka ignores an unprefixed `sasl.jaas.config`. That is safe if each SASL listener declares
    /// its own PLAIN users or has no PLAIN.
    pub fn take_redundant_jaas(&mut self, config: &mut ServerConfig) {
        let mut sasl = config.listeners();
        sasl.retain(|listener| {
            protocol_of(&config.settings, &listener.name).to_ascii_uppercase().starts_with("SASL_")
        });
        let is_redundant = sasl.iter().all(|listener| {
            let own = |key: &str| {
                config
                    .settings
                    .get(&format!("listener.name.{}.{key}", listener.name.to_ascii_lowercase()))
            };
            let mechanisms =
                own("sasl.enabled.mechanisms").or(config.settings.get("sasl.enabled.mechanisms"));
            own("plain.sasl.jaas.config").is_some()
                || mechanisms.is_some_and(|list| !list.to_ascii_uppercase().contains("PLAIN"))
        });
        if sasl.is_empty() || !is_redundant {
            return;
        }

        if config.settings.remove(JAAS).is_some() {
            self.names.insert(JAAS.to_owned());
        }
    }

    /// Takes the leftovers among the `listener.name.NAME.*` configs of a container. Fails for an
    /// unknown one that a listener may need. No node will listen on the `unserved` listeners.
    pub fn take_stray_overrides(
        &mut self,
        config: &mut ServerConfig,
        unserved: &[&str],
    ) -> Result<(), ContainerError> {
        for (key, value) in &self.foreign {
            if key.starts_with(OVERRIDE_PREFIX)
                && !is_stray(config, unserved, key, value)
                && let Err(reason) = foreign_keys::check(&key.to_ascii_lowercase())
            {
                return Err(ContainerError::new(format!("{}: {reason}", visible(key))));
            }
        }
        let strays =
            config.settings.iter().filter(|(key, value)| is_stray(config, unserved, key, value));
        let strays = Vec::from_iter(strays.map(|(key, _)| key.clone()));
        for key in strays {
            config.settings.remove(&key);
            self.names.insert(key);
        }
        Ok(())
    }

    /// Fails if the final configuration lacks the security or replication that an ignored key
    /// implies.
    pub fn into_warnings(mut self, config: &ServerConfig) -> Result<Vec<String>, ContainerError> {
        self.check_client_properties(config)?;
        let settings = &config.settings;
        let mut warnings = Vec::new();

        if self.has_zookeeper() && config.cluster.is_none() {
            let fix = "for a cluster, set controller.quorum.voters=1@HOST:PORT,… and \
                 KLOG_CLUSTER_SECRET on every node";
            let is_above_one = |key: &&str| {
                settings
                    .get(*key)
                    .is_some_and(|value| value.parse().is_ok_and(|count: i32| count > 1))
            };
            if let Some(key) = REPLICATION_KEYS.into_iter().find(is_above_one) {
                return Err(ContainerError::new(format!(
                    "{key} needs several brokers, but klog cannot find them through ZooKeeper"
                ))
                .hint(fix));
            }

            // Kafka's default replication factor for offsets is 3, so a single broker has to set
            // it, unless its image does.
            if config.node_id.get() > 1
                && !settings.contains_key("offsets.topic.replication.factor")
            {
                let reason = format!(
                    "broker {} appears to be one of several, but klog cannot find them through \
                     ZooKeeper",
                    config.node_id
                );
                return Err(ContainerError::new(reason)
                    .hint(format!("{fix}; for a single broker, remove zookeeper.connect")));
            }
            warnings.push(format!("klog does not use ZooKeeper, so this broker runs alone; {fix}"));
        }

        self.names.extend(self.foreign.into_keys());
        self.names.extend(
            settings.keys().filter(|name| start_key(name).is_some_and(Key::is_ignored)).cloned(),
        );
        if items_of(settings, "process.roles").count() == 1 {
            self.names.insert("process.roles".to_owned());
        }
        if !self.names.is_empty() {
            warnings.push(format!(
                "these configs have no effect in klog: {}",
                visible(&Vec::from_iter(self.names).join(", "))
            ));
        }
        Ok(warnings)
    }

    /// Fails if a client property implies TLS or SASL, which no listener uses.
    pub fn check_client_properties(&self, config: &ServerConfig) -> Result<(), ContainerError> {
        let listeners = config.listeners();
        let is_served = |layer| {
            listeners.iter().any(|each| {
                protocol_of(&config.settings, &each.name).to_ascii_uppercase().contains(layer)
            })
        };
        let protocol = self
            .foreign
            .get("security.protocol")
            .map(|protocol| protocol.to_ascii_uppercase())
            .unwrap_or_default();
        for (key, layer, is_implied) in [
            ("security.protocol", "SSL", protocol.contains("SSL")),
            ("security.protocol", "SASL", protocol.contains("SASL")),
            ("sasl.mechanism", "SASL", self.foreign.contains_key("sasl.mechanism")),
        ] {
            if is_implied && !is_served(layer) {
                return Err(ContainerError::new(format!(
                    "{key} is a client property, and no listener uses {layer}"
                ))
                .hint("set the protocol in listeners or listener.security.protocol.map"));
            }
        }
        Ok(())
    }
}
