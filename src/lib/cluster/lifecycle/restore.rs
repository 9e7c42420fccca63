//! Resets a cluster or restores a snapshot: prepares new data while the nodes still run, then
//! restarts them on it.
//!
//! A reset loads its topics and seed data into a second set of nodes on other ports. In the cluster
//! itself, an open client could create a topic or write a record first, or fail to authenticate
//! before its user exists again.

use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::provision::Provisioner;
use super::start::{self, PreviousState, StartGuard};
use crate::broker::StoredMetadata;
use crate::broker::log::DataDir;
use crate::cluster::definition::options::MECHANISMS;
use crate::cluster::security::credentials::PASSWORD;
use crate::cluster::store::home::{DEFINITION, SCHEMA_IDS, SEEDING, io_error_at};
use crate::cluster::store::staging::node_dir;
use crate::cluster::store::{data_dir, recovery};
use crate::cluster::{
    Cluster, ClusterError, ClusterState, DesiredState, Environment, Home, NodeState, Options, Plan,
    Process, Service, Snapshot, StagedData, Topic, error,
};
use crate::resources::entries::User;
use crate::resources::topics::cap_replicas;
use crate::types::BrokerId;
use crate::types::files::BOOT;

/// The prefixes of the broker configs that describe listeners. The nodes that load seed data must
/// not use the cluster's addresses.
const LISTENER_CONFIGS: [&str; 8] = [
    "listener",
    "advertised.",
    "port",
    "host.name",
    "inter.broker.listener.",
    "security.",
    "ssl.",
    "sasl.oauthbearer.",
];

/// What a reset applies again.
#[derive(Default, Serialize, Deserialize)]
struct SavedDefinition {
    /// The cluster file, which a reset reads again.
    file: Option<PathBuf>,
    /// Topics that may not be in the file.
    topics: Vec<Topic>,
    /// The names and passwords of users, if there is no file.
    users: Vec<(String, String)>,
}

impl Home {
    /// Returns what the last `up` with a definition asked for: the cluster file if there is one,
    /// the topics and the environment.
    #[doc(hidden)]
    pub fn definition(&self) -> Result<(Option<PathBuf>, Vec<Topic>, Environment), ClusterError> {
        let invalid = |error| {
            io::Error::other(format!(
                "{error}; name the cluster file again with 'klog cluster up -d -f FILE'"
            ))
        };
        let text = self.read_text(DEFINITION)?;
        let parsed = text
            .map(|text| serde_json::from_str(&text).map_err(|error| error.to_string()))
            .transpose();
        let SavedDefinition { file, mut topics, users } = parsed
            .map_err(invalid)
            .map_err(io_error_at(&self.dir().join(DEFINITION)))?
            .unwrap_or_default();

        let Some(file) = file else {
            let users =
                users.into_iter().map(|(name, password)| User::new(&name, &password)).collect();
            return Ok((None, topics, Environment { users, ..Environment::default() }));
        };

        if !can_read_again(&file) {
            return Err(io_error_at(&file)(invalid(
                "a reset needs this cluster file, but it is gone".to_owned(),
            )));
        }
        let (description, environment) = Environment::read(&file)?;
        for topic in description.topics {
            if !topics.iter().any(|saved| saved.name == topic.name) {
                topics.push(topic);
            }
        }
        if let Some(state) = self.read()? {
            cap_replicas(&mut topics, state.nodes.len());
        }
        Ok((Some(file), topics, environment))
    }

    /// Returns the console's last generated token. The next console gets it too, so that its URL
    /// stays valid across a reset.
    pub(in crate::cluster) fn console_token(&self) -> Option<String> {
        let url = self.saved_service_url(Service::Console, None)?;
        let (_, token) = url.split_once("?token=")?;
        token
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_'))
            .then(|| token.to_owned())
    }

    pub(in crate::cluster) fn save_definition(
        &self,
        plan: &Plan,
        environment: &Environment,
    ) -> Result<(), ClusterError> {
        let Environment { path, users, seeds, .. } = environment;
        if path.as_os_str().is_empty() && plan.topics.is_empty() {
            return Ok(());
        }

        // A pipe or a converted file of another format cannot be read again, so its topics and
        // users are saved instead.
        let needs_file = environment.needs_apply() || !seeds.is_empty();
        let file = std::path::absolute(path)
            .ok()
            .filter(|file| needs_file || can_read_again(file) && Environment::read(file).is_ok());
        // A topic that is removed from the file must not come back. Only temporary clusters also
        // take topics as flags.
        let topics =
            if file.is_none() || plan.owner.is_some() { plan.topics.clone() } else { Vec::new() };
        let credentials =
            |user: &User| Some((user.name.clone(), user.password.as_ref()?.reveal().to_owned()));
        let users = if file.is_none() {
            users.iter().filter_map(credentials).collect()
        } else {
            Vec::new()
        };

        let text = serde_json::to_string(&SavedDefinition { file, topics, users })
            .map_err(io::Error::other);
        self.write_private(DEFINITION, &text.map_err(io_error_at(path))?)
    }
}

impl Cluster {
    /// Copies a snapshot for [`Cluster::replace_data`]. Nodes that were added after it was saved
    /// get no partitions. Blocks.
    #[doc(hidden)]
    pub fn stage_snapshot(&self, snapshot: &Snapshot) -> Result<StagedData, ClusterError> {
        let removed: Vec<BrokerId> =
            snapshot.nodes.iter().copied().filter(|id| self.state.node(*id).is_err()).collect();
        if !removed.is_empty() {
            let reason = format!(
                "it has data of {}, which the cluster no longer has",
                error::format_nodes(&removed)
            );
            return Err(io_error_at(Path::new(&format!(
                "cannot restore snapshot '{}'",
                snapshot.name
            )))(io::Error::other(reason)));
        }

        let staged = StagedData::new(&self.state)?;
        let pairs: Vec<_> = snapshot
            .nodes
            .iter()
            .map(|id| (node_dir(&snapshot.dir, *id), node_dir(&staged.dir, *id)))
            .collect();
        data_dir::copy_all(&pairs)?;
        for (_, copy) in pairs.iter().filter(|(_, copy)| copy.join(BOOT).exists()) {
            DataDir::trust_copy(copy).map_err(io_error_at(copy))?;
        }

        // Find a damaged snapshot before any node is stopped.
        self.read_metadata(&staged.dir).map_err(io_error_at(&snapshot.dir))?;
        Ok(staged)
    }

    /// Creates the data of a new cluster with these topics and this environment, for
    /// [`Cluster::replace_data`].
    ///
    /// # Cancel safety
    ///
    /// If this fails or is dropped, nothing has changed.
    #[doc(hidden)]
    pub async fn stage_reset(
        &self,
        topics: &[Topic],
        environment: &Environment,
        program: &Path,
    ) -> Result<StagedData, ClusterError> {
        environment.check(&self.state)?;
        let staged = StagedData::new(&self.state)?;
        let parent = self.state.data_root().unwrap_or(self.home.dir());
        let current = self.read_metadata(parent).map_err(io_error_at(parent))?;
        self.write_metadata(&current.emptied().replacing(&current), &staged.dir)?;

        if topics.is_empty() && environment.users.is_empty() && !environment.needs_apply() {
            return Ok(staged);
        }

        let home = Home::at(&staged.dir);
        if let Some(password) = self.home.read_text(PASSWORD)? {
            home.write_private(PASSWORD, &password)?;
        }
        let link = home.dir().join(SCHEMA_IDS);
        std::os::unix::fs::symlink(self.home.dir().join(SCHEMA_IDS), &link)
            .map_err(io_error_at(&link))?;

        // The lock of this cluster also covers its staging directory, so `lock` never waits.
        let lock = home.lock().await?;
        let mut loader = Cluster { lock, state: loader_state(&self.state, &home), home };

        // This guard is never disarmed, so it kills the loader's processes in any case.
        let mut processes = StartGuard::new(&loader.home, PreviousState::NoState);
        let ids = self.state.ids();
        let readiness = loader.start_and_verify(&ids, program, topics, &mut processes).await?;
        super::start::reject_full_disk(readiness)?;
        loader.reconcile_services(None, program, &mut processes).await?;
        Provisioner { cluster: &loader, environment, program }.run().await?;
        Ok(staged)
    }

    /// Kills the nodes and services, replaces all data, clears the faults and starts everything
    /// again.
    ///
    /// # Cancel safety
    ///
    /// If this fails or is dropped, the cluster has either its old data or the new data, but it may
    /// be down.
    #[doc(hidden)]
    pub async fn replace_data(
        &mut self,
        staged: StagedData,
        program: &Path,
    ) -> Result<(), ClusterError> {
        for node in self.state.nodes.iter().filter(|node| node.alive().is_none()) {
            start::check_data_unlocked(node)?;
        }

        let ids = self.state.ids();
        let mut stopped = self.state.clone();
        let mut processes = Vec::new();
        for id in &ids {
            let node = stopped.set_desired(*id, DesiredState::Stopped)?;
            processes.extend(node.alive().cloned());
        }
        // Save first, so that a `Watch` does not report deaths.
        self.home.write(&stopped)?;
        self.state = stopped;
        self.home.kill_services();
        start::kill(&processes);
        self.heal(&[])?;
        self.home.write(&self.state)?;

        // The current metadata is final only now that no node can assign another producer id or
        // leader epoch.
        let prepared = self.update_staged_metadata(&staged);
        if prepared.is_ok() {
            staged.commit()?;
            self.home.remove_file(SEEDING)?;
        }

        // Deleting the old data takes a while, so it overlaps with the start.
        let deletion = tokio::task::spawn_blocking(move || drop(staged));
        let mut started = self.start(&ids, program).await.map(drop);
        if started.is_ok() {
            let services = Vec::from_iter(self.state.options.services.keys().copied());
            started = self.start_services(&services, program).await;
        }
        if started.is_ok() {
            started = self.resume_traffic(program).await;
        }
        deletion.await.unwrap_or_default();
        prepared.and(started)
    }

    /// Rewrites the staged metadata, so that it can replace the current metadata.
    fn update_staged_metadata(&self, staged: &StagedData) -> Result<(), ClusterError> {
        let parent = self.state.data_root().unwrap_or(self.home.dir());
        let new = self.read_metadata(&staged.dir).map_err(io_error_at(&staged.dir))?;
        let current = self.read_metadata(parent).ok();
        self.write_metadata(&new.replacing(current.as_ref().unwrap_or(&new)), &staged.dir)
    }

    fn read_metadata(&self, parent: &Path) -> io::Result<StoredMetadata> {
        StoredMetadata::read(&Vec::from_iter(
            self.state.ids().into_iter().map(|id| node_dir(parent, id)),
        ))
    }

    fn write_metadata(&self, metadata: &StoredMetadata, parent: &Path) -> Result<(), ClusterError> {
        let ids = |voter: bool| {
            self.state
                .nodes
                .iter()
                .filter(|node| node.voter == voter)
                .map(NodeState::id)
                .collect::<Vec<_>>()
        };
        for node in &self.state.nodes {
            let data = node_dir(parent, node.id());
            metadata.write(&data, &ids(true), &ids(false)).map_err(io_error_at(&data))?;
        }
        Ok(())
    }
}

/// Returns the state of a temporary cluster in `home` that stores records as `state` does, but has
/// other ports and no TLS.
fn loader_state(state: &ClusterState, home: &Home) -> ClusterState {
    let node = |original: &NodeState| {
        let mut node = NodeState::new(
            original.id(),
            node_dir(home.dir(), original.id()),
            recovery::log_path(home, original.id()),
        );
        node.voter = original.voter;
        node.settings = original.settings.clone();
        node
    };
    let mut loader = ClusterState::new(state.name.clone(), state.nodes.iter().map(node).collect());
    loader.owner = Process::of(std::process::id().cast_signed());
    loader.settings.clone_from(&state.settings);
    for settings in
        loader.nodes.iter_mut().map(|node| &mut node.settings).chain([&mut loader.settings])
    {
        settings.retain(|key, _| {
            key != MECHANISMS && !LISTENER_CONFIGS.iter().any(|prefix| key.starts_with(prefix))
        });
    }

    let registry = state
        .options
        .services
        .contains_key(&Service::Registry)
        .then_some((Service::Registry, None));
    let sasl = state.options.password_mechanism().map(str::to_owned);
    loader.options =
        Options { sasl, services: registry.into_iter().collect(), ..Options::default() };
    loader
}

/// Whether a path will name the same regular file in another process.
fn can_read_again(file: &Path) -> bool {
    file.is_file() && !crate::os::sys::is_per_process(file)
}
