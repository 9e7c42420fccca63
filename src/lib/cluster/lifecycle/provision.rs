//! Sets up a running cluster as `cluster.yaml` declares. The planner of `klog apply` and
//! `klog produce` do most of it, so the file means the same here as on any other cluster.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::process::Stdio;

use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;

use super::grants::Grants;
use crate::client::{
    Acl, Client, CredentialChange, ErrorCode, Isolation, Mechanism, OffsetSpec, PartitionInfo,
};
use crate::cluster::definition::environment::AUTHORIZER;
use crate::cluster::monitor::probe::{self, NodeAddress};
use crate::cluster::store::home::{SEEDING, io_error_at};
use crate::cluster::store::recovery;
use crate::cluster::system::{process, spawn};
use crate::cluster::{
    Cluster, ClusterError, ClusterState, Environment, NodeState, Process, Service,
};
use crate::os::terminate_with_parent;
use crate::resources::Resources;
use crate::types::{Offset, TopicName, TopicPartition};

impl Environment {
    /// Checks that the cluster has the options that the file relies on.
    pub(in crate::cluster) fn check(&self, state: &ClusterState) -> Result<(), ClusterError> {
        let reason =
            if state.options.sasl.is_none() && !(self.users.is_empty() && self.acls.is_empty()) {
                "users and acls need SASL: add 'sasl: SCRAM-SHA-512'"
            } else if !self.acls.is_empty() && lacks_authorizer(state) {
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
    /// Like [`Provisioner::run`], but also removes the users and ACLs that only the previous file
    /// had. A file that cannot be applied removes none.
    pub async fn replace_previous(&self) -> Result<(), ClusterError> {
        let Cluster { home, state, .. } = self.cluster;
        let previous = Grants::read(home)?;
        let mut current = Grants::of(self.environment);
        self.apply_resources().await?;
        for user in previous.users.difference(&current.users) {
            self.delete_user(user).await?;
        }
        let dropped = Vec::from_iter(previous.acls.difference(&current.acls).cloned());
        if !dropped.is_empty() {
            if lacks_authorizer(state) {
                // The ACLs have no effect now, and only an authorizer can remove them.
                current.acls.extend(dropped);
            } else {
                self.delete_acls(&dropped).await?;
            }
        }

        self.add_users_and_seeds().await?;
        if !(current.is_empty() && previous.is_empty()) {
            current.write(home)?;
        }
        Ok(())
    }

    async fn delete_user(&self, user: &str) -> Result<(), ClusterError> {
        let state = &self.cluster.state;
        let client = state.connect_launcher(&state.brokers()).await?;
        for mechanism in Mechanism::ALL {
            let deleted =
                client.admin().alter_user(user, &[CredentialChange::Delete(mechanism)]).await;
            match deleted {
                Err(error) if error.code() == Some(ErrorCode::ResourceNotFound) => (),
                deleted => deleted?,
            }
        }
        Ok(())
    }

    /// An ACL that is already gone is not an error.
    async fn delete_acls(&self, acls: &[Acl]) -> Result<(), ClusterError> {
        let state = &self.cluster.state;
        let client = state.connect_launcher(&state.brokers()).await?;
        let results = client.admin().delete_acls(acls).await?;
        Ok(results.into_iter().try_for_each(|(_, result)| result)?)
    }

    pub async fn run(&self) -> Result<(), ClusterError> {
        self.apply_resources().await?;
        self.add_users_and_seeds().await
    }

    async fn apply_resources(&self) -> Result<(), ClusterError> {
        if self.environment.needs_apply() {
            let Environment { acls, schemas, quotas, group_configs, .. } = self.environment;
            let resources = Resources {
                acls: Some(acls.clone()),
                quotas: Some(quotas.clone()),
                group_configs: Some(group_configs.clone()),
                schemas: Some(schemas.clone()),
                ..Resources::default()
            };
            self.apply(resources).await?;
        }
        Ok(())
    }

    async fn add_users_and_seeds(&self) -> Result<(), ClusterError> {
        let Cluster { home, state, .. } = self.cluster;
        // Users come after the ACLs: once a node has applied a user, it also has the earlier ACLs.
        for user in &self.environment.users {
            let Some(password) = &user.password else { continue };
            let nodes: Vec<NodeAddress> = state
                .nodes
                .iter()
                .filter(|node| state.is_available(node.id()))
                .map(|node| NodeAddress::of(state, node))
                .collect();
            let secret = home.secret()?;
            let set = probe::set_password(&nodes, &secret, &user.name, password).await;
            set.map_err(|why| self.failed(format!("cannot create user '{}': {why}", user.name)))?;
        }

        if !self.environment.seeds.is_empty() {
            self.seed().await?;
        }
        Ok(())
    }

    #[cfg(feature = "console")]
    async fn apply(&self, resources: Resources) -> Result<(), ClusterError> {
        let applied = super::apply::run(self.cluster, resources, self.environment.directory());
        applied.await.map_err(io_error_at(&self.environment.path))
    }

    /// This build has neither the planner nor the schema parsers, but the nodes' binary has.
    #[cfg(not(feature = "console"))]
    async fn apply(&self, resources: Resources) -> Result<(), ClusterError> {
        let arguments = ["apply", "--file=-", "--yes", "--quiet"].map(str::to_owned);
        self.klog("cannot apply the file", arguments.into(), &resources.to_yaml()).await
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
            let source = seed.file.as_ref().or(seed.value_schema.as_ref());
            let source = source.map_or("", String::as_str);
            let context = format!("cannot seed topic '{topic}' from {source}");
            self.klog(&context, seed.arguments(), "").await?;
        }
        Ok(())
    }

    async fn klog(
        &self,
        context: &str,
        arguments: Vec<String>,
        input: &str,
    ) -> Result<(), ClusterError> {
        let mut command = Command::new(self.program);
        terminate_with_parent(command.as_std_mut());
        command
            .arg0("klog")
            .args(self.cluster.state.launcher_flags())
            .args(arguments)
            .current_dir(self.environment.directory());
        command
            .env_clear()
            .envs(spawn::client_environment(&self.cluster.home))
            .stdin(if input.is_empty() { Stdio::null() } else { Stdio::piped() })
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .kill_on_drop(true);

        let mut child = command.spawn().map_err(io_error_at(self.program))?;
        if let Some(mut stdin) = child.stdin.take() {
            // If the child has exited, its own error says more.
            let _ = stdin.write_all(input.as_bytes()).await;
        }
        let output = child.wait_with_output().await.map_err(io_error_at(self.program))?;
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

/// Returns whether a running node has no authorizer.
fn lacks_authorizer(state: &ClusterState) -> bool {
    let has_authorizer = |node: &Process| {
        recovery::settings_in(&process::command_line(node.pid)).contains_key(AUTHORIZER)
    };
    !state.nodes.iter().filter_map(NodeState::alive).all(has_authorizer)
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
