//! Turns the brokers of a project into the nodes of one cluster.

use super::broker::Broker;
use super::listeners::{Audience, Listener, used_by_host};
use super::role::is_redpanda;
use super::service::{PublishedPort, Service};
use super::summary::Replacement;
use super::translation::{Translation, planned_address};
use crate::cluster::containers::ContainerError;
use crate::cluster::{
    ComposeProject, DescribedNode, Description, NODES_MAX, PortChoice, PublishedListener,
};
use crate::config::Settings;
use crate::types::{BrokerId, is_loopback};

pub const SEVERAL_CLUSTERS: &str =
    "klog starts one cluster; give the brokers of the others a profile, so that they are skipped";

impl Translation<'_> {
    /// Returns the nodes and their configs, and adds their other listeners to `project`. There must
    /// be a broker.
    pub fn add_nodes(
        &mut self,
        brokers: &[Broker],
        project: &mut ComposeProject,
    ) -> Result<Description, ContainerError> {
        let ids = node_ids(brokers)?;
        // Clients get the addresses of the listeners with the same name, so all nodes serve those
        // of the best published broker.
        let mut served = brokers
            .iter()
            .map(|broker| used_by_host(&broker.listeners))
            .min_by_key(|used| used[0].audience)
            .unwrap_or_default();
        let on_loopback_count = served.len();
        if self.expose.is_some() {
            served.extend(for_containers(brokers, &served));
        }
        project.is_secured = is_secured(brokers, &served);
        if served.len() > PublishedListener::PER_NODE_MAX {
            let reason = format!(
                "klog publishes at most {} listeners of a broker",
                PublishedListener::PER_NODE_MAX
            );
            return Err(brokers[0].service.blame(ContainerError::new(reason)));
        }

        let mut nodes = Vec::new();
        for (index, id) in ids.into_iter().enumerate() {
            let node = self.add_node(brokers, index, id, &served, on_loopback_count, project)?;
            nodes.push(node);
        }

        if brokers.len() > 1 && brokers.iter().any(Broker::has_inter_broker_security) {
            let note = "instead of the inter-broker listener's protocol, klog's nodes use \
                 loopback and authenticate with their own secret";
            self.setup.warnings.insert(note.to_owned());
        }

        let settings = take_shared_configs(&mut nodes);
        nodes.sort_by_key(|node| node.id);
        Ok(Description { nodes: Some(nodes), settings, ..Description::default() })
    }

    /// Adds the row and the published listeners of the broker at `index`, and returns its node. The
    /// first `on_loopback_count` of the `served` listeners are for the host, and the others for
    /// containers.
    fn add_node(
        &mut self,
        brokers: &[Broker],
        index: usize,
        id: BrokerId,
        served: &[&Listener],
        on_loopback_count: usize,
        project: &mut ComposeProject,
    ) -> Result<DescribedNode, ContainerError> {
        let broker = &brokers[index];
        let mut node =
            DescribedNode { id, port: Some(PortChoice::Auto), settings: broker.node_configs() };
        let mut addresses = Vec::new();
        let mut notes = vec![format!("node {id}")];
        let mut unserved: Vec<&Listener> =
            broker.listeners.iter().filter(|listener| listener.port.is_some()).collect();
        for (position, model) in served.iter().enumerate() {
            let listener = counterpart(broker, model)?;
            let port = self.choose_port(&broker.service, index, listener, position)?;
            let exposed = if position >= on_loopback_count { self.expose.as_deref() } else { None };
            let host = exposed.unwrap_or(loopback_host(listener));
            addresses.push(planned_address(host, port));
            notes.push(if exposed.is_some() {
                format!("listener {} is for containers", listener.name)
            } else {
                describe(listener)
            });
            unserved.retain(|other| other.name != listener.name);

            // Without security, the first listener is the node's own client listener.
            if position == 0 && !project.is_secured {
                node.port = Some(if port == 0 { PortChoice::Auto } else { PortChoice::From(port) });
                continue;
            }
            let configs = broker.security_of(listener, &mut self.setup)?;
            project.listeners.push(PublishedListener {
                node: id.get(),
                name: model.name.clone(),
                protocol: listener.protocol.clone(),
                host: host.to_owned(),
                port,
                port_fixed: port != 0,
                configs,
            });
        }

        for listener in unserved {
            notes.push(format!("listener {} is not served", listener.name));
            if listener.audience == Audience::Network {
                self.warn_unserved(brokers, broker, listener, &served[..on_loopback_count]);
            }
        }

        self.warn_about_edited_properties(&broker.service);
        let has_command =
            !(broker.service.entrypoint.is_empty() && broker.service.command.is_empty());
        if has_command && !is_redpanda(&broker.service) {
            notes.push("its command is read, not run".to_owned());
        }
        self.add_row(
            &broker.service,
            "started",
            Some((Replacement::Node(id), addresses.join(" "))),
            notes.join("; "),
        );
        Ok(node)
    }

    /// Returns the port of the listener at `position` of the broker at `index`, or 0 for any free
    /// one. `--port` replaces all published ports, and sets that of the first listener.
    fn choose_port(
        &mut self,
        service: &Service,
        index: usize,
        listener: &Listener,
        position: usize,
    ) -> Result<u16, ContainerError> {
        let Some(choice) = self.flags.port else {
            return self.reserve(listener.port.as_ref(), service);
        };
        let port = choice.of(index).map_err(ContainerError::new)?;
        Ok(if position == 0 { port.unwrap_or(0) } else { 0 })
    }

    /// Warns if a broker's command or init script seems to edit a properties file. The configs that
    /// it would add are unknown.
    fn warn_about_edited_properties(&mut self, service: &Service) {
        let init_script = service.variable("CUSTOM_INIT_SCRIPT").unwrap_or_default();
        let text =
            [&service.entrypoint.join(" "), &service.command.join(" "), init_script].join("\n");
        if text.split(['\n', ';', '&']).any(edits_properties) {
            let reason = "its command edits a properties file, and klog does not apply those \
                 configs; pass them with --set";
            self.setup.warnings.insert(service.error_at(&service.location, reason).message);
        }
    }

    /// Warns about a listener for other machines, and says whether `--expose` would serve it.
    fn warn_unserved(
        &mut self,
        brokers: &[Broker],
        broker: &Broker,
        listener: &Listener,
        on_loopback: &[&Listener],
    ) {
        let Listener { name, advertised_host: host, port: Some(port), .. } = listener else {
            return;
        };
        let can_expose =
            for_containers(brokers, on_loopback).iter().any(|other| other.name == *name);
        let fix = if can_expose {
            "add --expose HOST to serve it"
        } else {
            "--expose serves it only if every broker publishes it on a port of its own, with \
                 SASL if the project is secured"
        };
        let reason = format!(
            "listener {name} is not served, because it advertises {host} and klog binds only \
             loopback; {fix}"
        );
        self.setup.warnings.insert(broker.service.error_at(&port.location, &reason).message);
    }
}

/// Returns the host that a listener advertises on loopback. A certificate for local use is more
/// likely to name localhost than its address.
fn loopback_host(listener: &Listener) -> &'static str {
    if listener.protocol.ends_with("SSL") && listener.advertised_host != "127.0.0.1" {
        "localhost"
    } else {
        "127.0.0.1"
    }
}

/// Removes the configs that all nodes have in common, and returns them. As configs of the cluster,
/// they also reach nodes that are added later.
fn take_shared_configs(nodes: &mut [DescribedNode]) -> Settings {
    let mut settings: Settings = nodes[0].settings.clone();
    settings.retain(|key, value| nodes.iter().all(|node| node.settings.get(key) == Some(&*value)));
    for node in nodes {
        node.settings.retain(|key, _| !settings.contains_key(key));
    }
    settings
}

/// Returns whether a shell command redirects to a properties file or its template, or passes one to
/// `sed` or `tee`.
fn edits_properties(command: &str) -> bool {
    let is_properties = |word: &str| word.contains(".properties");
    let target = command.rsplit_once('>').and_then(|(_, rest)| rest.split_whitespace().next());
    let uses_editor = command.split_whitespace().any(|word| matches!(word, "sed" | "tee"));
    let last_word = command.split_whitespace().last();
    target.is_some_and(is_properties) || (uses_editor && last_word.is_some_and(is_properties))
}

fn is_secured(brokers: &[Broker], served: &[&Listener]) -> bool {
    served.iter().any(|listener| listener.protocol != "PLAINTEXT")
        || brokers.iter().any(Broker::has_authorizer)
}

/// Returns the listeners that `--expose` adds to `on_loopback`: those that advertise the host by a
/// name such as `host.docker.internal`.
fn for_containers<'a>(brokers: &'a [Broker], on_loopback: &[&'a Listener]) -> Vec<&'a Listener> {
    let number = |listener: &Listener| {
        listener.port.as_ref().map(|port| port.number).filter(|number| *number != 0)
    };
    let has_free_counterpart = |broker: &Broker, model: &Listener| {
        let taken: Vec<&Listener> =
            on_loopback.iter().filter_map(|served| counterpart(broker, served).ok()).collect();
        let is_free = |own: &Listener| {
            taken.iter().all(|other| {
                other.name != own.name && (number(own).is_none() || number(other) != number(own))
            })
        };
        broker.listeners.iter().any(|own| {
            own.name == model.name
                && own.protocol == model.protocol
                && own.port.is_some()
                && is_free(own)
        })
    };

    let mut listeners: Vec<&Listener> = brokers[0]
        .listeners
        .iter()
        .filter(|listener| listener.audience == Audience::Network)
        .collect();
    listeners.retain(|model| brokers.iter().all(|broker| has_free_counterpart(broker, model)));
    // Other machines must authenticate to a secured cluster, as on its own exposed listener.
    if is_secured(brokers, &[on_loopback, &listeners].concat()) {
        listeners.retain(|listener| listener.protocol.starts_with("SASL"));
    }
    listeners
}

/// A broker without an id gets the lowest free one.
fn node_ids(brokers: &[Broker]) -> Result<Vec<BrokerId>, ContainerError> {
    let first = i32::from(!brokers.iter().any(|broker| is_redpanda(&broker.service)));
    let mut free = (first..)
        .map_while(BrokerId::new)
        .filter(|id| brokers.iter().all(|broker| broker.id != Some(*id)));
    for (index, broker) in brokers.iter().enumerate() {
        let differ =
            |(own, other): (String, String)| !own.is_empty() && !other.is_empty() && own != other;
        let is_apart = |other: &&Broker| {
            broker.cluster_identity().into_iter().zip(other.cluster_identity()).any(differ)
        };
        let reason = if let Some((twin, id)) =
            brokers[..index].iter().find(|other| other.id == broker.id).zip(broker.id)
        {
            format!("service '{}' also has id {id} (node.id or broker.id)", twin.service.name)
        } else if let Some(other) = brokers[..index].iter().find(is_apart) {
            format!(
                "service '{}' has another cluster.id or other controller.quorum.voters",
                other.service.name
            )
        } else if index == NODES_MAX {
            format!("a cluster has at most {NODES_MAX} nodes")
        } else {
            continue;
        };
        return Err(broker.service.blame(ContainerError::new(reason).hint(SEVERAL_CLUSTERS)));
    }

    let mut ids = Vec::new();
    for broker in brokers {
        match broker.id {
            Some(id) => ids.push(id),
            None => ids.extend(free.next()),
        }
    }
    Ok(ids)
}

/// Returns the broker's listener that serves the same clients as `model`.
fn counterpart<'a>(broker: &'a Broker, model: &Listener) -> Result<&'a Listener, ContainerError> {
    let used = used_by_host(&broker.listeners);
    let by_name = broker
        .listeners
        .iter()
        .find(|own| own.name == model.name && (own.port.is_some() || used[0].port.is_none()));
    by_name
        .into_iter()
        .chain(used.iter().copied())
        .find(|own| own.protocol == model.protocol)
        .ok_or_else(|| {
            let reason = format!(
                "its listeners have no {} listener {} like the other brokers",
                model.protocol, model.name
            );
            broker.service.blame(ContainerError::new(reason))
        })
}

/// Names a listener, and says what klog changes about it.
fn describe(listener: &Listener) -> String {
    let Listener { name, protocol, advertised_host: host, advertised_port, port, .. } = listener;
    let mut text = if protocol == "PLAINTEXT" || protocol == name {
        format!("listener {name}")
    } else {
        format!("listener {name} ({protocol})")
    };
    match (port, advertised_port) {
        (None, _) => text += " is not published",
        (Some(PublishedPort { number, .. }), Some(advertised))
            if !host.is_empty() && (!is_loopback(host) || number != advertised) =>
        {
            text += &format!(" advertises loopback instead of {host}:{advertised}");
        }
        (Some(_), _) => {}
    }
    text
}
