//! Creates the ACLs, users, schemas and seed records of `cluster.yaml` in a running cluster.
//! Most steps run klog's own subcommands, so the file accepts the same input as the command line.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::process::Stdio;

use tokio::process::Command;

use crate::client::{Client, Isolation, OffsetSpec, PartitionInfo};
use crate::cluster::definition::environment::{AUTHORIZER, command_line};
use crate::cluster::monitor::probe::{self, NodeAddress};
use crate::cluster::store::home::{GRANTS, SEEDING, io_error_at};
use crate::cluster::store::recovery;
use crate::cluster::system::{process, spawn};
use crate::cluster::{
    Cluster, ClusterError, ClusterState, Environment, NodeState, Process, Service,
};
use crate::os::end_with_us;
use crate::types::{Offset, TopicName, TopicPartition};

impl Environment {
    /// Records the file's users and ACLs, and describes those that only the previous file had. They
    /// remain in the cluster.
    pub fn record_grants(&self, cluster: &Cluster) -> Result<Vec<String>, ClusterError> {
        let users = self.users.iter().map(|user| format!("user create {}", user.name));
        let current: Vec<String> =
            users.chain(self.acls.iter().map(|acl| acl.arguments().join(" "))).collect();
        let previous = cluster.home.read_text(GRANTS)?.unwrap_or_default();
        if !(current.is_empty() && previous.is_empty()) {
            cluster.home.write_private(GRANTS, &current.join("\n"))?;
        }
        Ok(previous.lines().map(str::to_owned).filter(|grant| !current.contains(grant)).collect())
    }

    /// Checks that the cluster has the options that the file relies on.
    pub(in crate::cluster) fn check(&self, state: &ClusterState) -> Result<(), ClusterError> {
        let lacks_authorizer = |node: &Process| {
            !recovery::settings_in(&process::command_line(node.pid)).contains_key(AUTHORIZER)
        };
        let reason =
            if state.options.sasl.is_none() && !(self.users.is_empty() && self.acls.is_empty()) {
                "users and acls need SASL: add 'sasl: SCRAM-SHA-512'"
            } else if !self.acls.is_empty()
                && state.nodes.iter().filter_map(NodeState::alive).any(lacks_authorizer)
            {
                "acls need the authorizer, which the running nodes do not have: run 'klog cluster \
                 down' first"
            } else if !self.schemas.is_empty()
                && !state.options.services.contains_key(&Service::Registry)
            {
                "schemas need the registry: omit --without registry"
            } else {
                return Ok(());
            };
        Err(ClusterError::Description { path: self.path.clone(), reason: reason.to_owned() })
    }
}

pub struct Provisioner<'a> {
    pub cluster: &'a Cluster,
    pub environment: &'a Environment,
    pub program: &'a Path,
}

impl Provisioner<'_> {
    pub async fn run(&self) -> Result<(), ClusterError> {
        let Cluster { home, state, .. } = self.cluster;
        for (index, acl) in self.environment.acls.iter().enumerate() {
            self.klog(&format!("cannot add acls[{index}]"), acl.arguments()).await?;
        }

        // Users come after the ACLs: once a node has applied a user, it also has the earlier ACLs.
        for user in &self.environment.users {
            let nodes: Vec<NodeAddress> = state
                .nodes
                .iter()
                .filter(|node| state.is_available(node.id()))
                .map(|node| NodeAddress::of(state, node))
                .collect();
            let secret = home.secret()?;
            let set = probe::set_password(&nodes, &secret, &user.name, &user.password).await;
            set.map_err(|why| self.failed(format!("cannot create user '{}': {why}", user.name)))?;
        }

        for schema in &self.environment.schemas {
            let context = format!("cannot register subject '{}'", schema.subject);
            if let Some(level) = &schema.compatibility {
                let operands = [schema.subject.clone(), level.clone()];
                let arguments = command_line(&["schema", "compatibility"], &[], &operands);
                self.klog(&context, arguments).await?;
            }
            self.klog(&context, schema.arguments()).await?;
        }

        if !self.environment.seeds.is_empty() {
            self.seed().await?;
        }
        Ok(())
    }

    /// Seeds the topics that have never had a record. [`SEEDING`] lists those whose seeding began
    /// and has not completed.
    async fn seed(&self) -> Result<(), ClusterError> {
        let Cluster { home, state, .. } = self.cluster;
        let client = state.connect_launcher(&state.brokers()).await?;
        // The topics may have been created through another node a moment ago.
        client.admin().catch_up().await?;

        let text = home.read_text(SEEDING)?.unwrap_or_default();
        let mut incomplete: BTreeSet<&str> = text.lines().collect();
        let save = |topics: &BTreeSet<&str>| {
            home.write_private(SEEDING, &Vec::from_iter(topics.iter().copied()).join("\n"))
        };

        for topic in self.environment.seeds.iter().map(|seed| &seed.topic).collect::<BTreeSet<_>>()
        {
            if was_written(&client, topic).await? {
                if incomplete.contains(topic.as_str()) {
                    return Err(self.failed(format!(
                        "an earlier seeding of topic '{topic}' did not complete; start the \
                         cluster without -f, run 'klog topic delete {topic}' and try again, or \
                         remove the topic's seeds from the file"
                    )));
                }
                continue;
            }

            incomplete.insert(topic.as_str());
            save(&incomplete)?;
            self.seed_topic(topic).await?;
            incomplete.remove(topic.as_str());
            save(&incomplete)?;
        }
        Ok(())
    }

    /// Writes the seed records of one topic.
    pub async fn seed_topic(&self, topic: &TopicName) -> Result<(), ClusterError> {
        for seed in self.environment.seeds.iter().filter(|seed| seed.topic == *topic) {
            let context = format!("cannot seed topic '{topic}' from {}", seed.file);
            self.klog(&context, seed.arguments()).await?;
        }
        Ok(())
    }

    async fn klog(&self, context: &str, arguments: Vec<String>) -> Result<(), ClusterError> {
        let mut command = Command::new(self.program);
        end_with_us(command.as_std_mut());
        command
            .arg0("klog")
            .args(self.cluster.state.launcher_flags())
            .args(arguments)
            .current_dir(self.environment.directory());
        command
            .env_clear()
            .envs(spawn::client_environment(&self.cluster.home))
            .stdin(Stdio::null())
            .kill_on_drop(true);

        let output = command.output().await.map_err(io_error_at(self.program))?;
        if !output.status.success() {
            let stderr = String::from_utf8_lossy(&output.stderr);
            return Err(self.failed(format!("{context}:\n{}", stderr.trim_end())));
        }
        Ok(())
    }

    fn failed(&self, message: String) -> ClusterError {
        io_error_at(&self.environment.path)(io::Error::other(message))
    }
}

async fn was_written(client: &Client, topic: &TopicName) -> Result<bool, ClusterError> {
    let info = client.refresh_topic(topic, false).await?;
    let latest = |partition: &PartitionInfo| {
        (TopicPartition { topic: topic.clone(), partition: partition.index }, OffsetSpec::Latest)
    };
    let requests: Vec<_> = info.partitions.iter().map(latest).collect();
    let ends = client.admin().list_offsets(&requests, Isolation::ReadUncommitted).await?;
    for (_, end) in ends {
        if end?.offset.is_some_and(|end| end != Offset::default()) {
            return Ok(true);
        }
    }
    Ok(false)
}
