//! Applies the ACLs, quotas, group configs and schemas of `cluster.yaml` with the planner of
//! `klog apply`.

use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::{fmt, io, thread};

use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;

use crate::client::{Client, ClientError};
use crate::cluster::security::credentials::USER;
use crate::cluster::{Cluster, ClusterState, Service};
use crate::registry::{RegistryClient, RegistryConfig};
use crate::resources::Resources;
use crate::tools::apply::{self, ApplyError, Connection, Declared, PlanParams};
use crate::tools::{Reporter, Silent};

/// As much as a main thread has, because schemas are parsed recursively.
const STACK_BYTES: usize = 8 << 20;
/// How messages name the file. A build without the planner pipes it to `klog apply`.
const STDIN: &str = "-";

/// The failures of a cluster file. It is the source of a `ClusterError::Io`.
#[derive(Debug, thiserror::Error)]
pub struct NotApplied(pub Vec<ApplyError>);

/// What the planner's thread needs.
struct Work {
    state: ClusterState,
    registry_url: Option<String>,
    /// The directory that schema files are relative to.
    directory: PathBuf,
}

struct LauncherConnection {
    client: Client,
    runtime: Runtime,
}

/// Makes the cluster match `resources`. Changes nothing unless all of them are valid.
///
/// The planner blocks, so it gets a thread. A blocking task would keep the caller's runtime from
/// shutting down after a signal.
///
/// # Cancel safety
///
/// If this is dropped before the plan is validated, nothing changes. Later, the thread finishes it.
pub(super) async fn run(
    cluster: &Cluster,
    resources: Resources,
    directory: &Path,
) -> io::Result<()> {
    let work = Work {
        state: cluster.state.clone(),
        registry_url: cluster.home.service_url(Service::Registry),
        directory: directory.to_owned(),
    };
    let (sender, receiver) = oneshot::channel();
    thread::Builder::new().name("apply".to_owned()).stack_size(STACK_BYTES).spawn(move || {
        let result = work.apply(resources, &|| sender.is_closed());
        // The caller may be gone.
        let _ = sender.send(result);
    })?;
    receiver.await.map_err(io::Error::other)?
}

impl Work {
    fn apply(&self, resources: Resources, is_cancelled: &dyn Fn() -> bool) -> io::Result<()> {
        let mut declared = Declared::default();
        let merged = declared.merge(resources, Path::new(STDIN));
        merged.map_err(|error| not_applied(error.context(STDIN)))?;
        let entries = declared.schemas.as_deref().unwrap_or_default();
        let schemas = apply::load_schemas(entries, &self.directory).map_err(not_applied)?;
        let registry = if schemas.is_empty() { None } else { Some(self.registry()?) };

        let runtime = Builder::new_current_thread().enable_all().build()?;
        let client = runtime.block_on(self.state.connect_launcher(&self.state.brokers()));
        let client = client.map_err(not_applied)?;
        runtime.block_on(apply::catch_up(&client)).map_err(not_applied)?;
        let connection = LauncherConnection { client, runtime };

        let schemas = registry.as_ref().map(|registry| (registry, &schemas[..]));
        let params = PlanParams { schemas, ..PlanParams::default() };
        let mut plan = apply::plan(&connection, &declared, params).map_err(not_applied)?;
        plan.validate();
        if !plan.has_failed() && !is_cancelled() {
            plan.perform(false);
        }
        if plan.has_failed() {
            return Err(io::Error::other(NotApplied(plan.failures().cloned().collect())));
        }
        Ok(())
    }

    /// Returns a client of the cluster's own registry, with the launcher's credentials.
    fn registry(&self) -> io::Result<RegistryClient> {
        let Some(url) = &self.registry_url else {
            return Err(io::Error::other("the schema registry is not running"));
        };
        let invalid = |error| not_applied(ClientError::Config(error));
        let mut config = RegistryConfig::new(url).map_err(invalid)?;
        let mut client = self.state.launcher_config(&self.state.brokers());
        self.state.pin_nodes(&mut client);
        if client.security.login {
            config.inherit_sasl(client);
        }
        if config.url().starts_with("https:") {
            if let Some(ca) = self.state.ca_file() {
                config.set("schema.registry.ssl.ca.location", &ca).map_err(invalid)?;
            }
            config.is_local = true;
        }
        RegistryClient::new(config).map_err(not_applied)
    }
}

impl Connection for LauncherConnection {
    fn client(&self) -> &Client {
        &self.client
    }

    fn reporter(&self) -> &dyn Reporter {
        &Silent
    }

    fn run(&self, future: Pin<&mut dyn Future<Output = ()>>) {
        self.runtime.block_on(future);
    }

    fn generated_user(&self) -> Option<&str> {
        Some(USER)
    }
}

impl NotApplied {
    /// The line above the failures.
    pub const SUMMARY: &str = "cannot apply the file";
}

impl fmt::Display for NotApplied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:", NotApplied::SUMMARY)?;
        for error in &self.0 {
            let kind = error.kind.map(|kind| format!("{}: ", kind.key()));
            write!(f, "\nklog: {}{error}", kind.unwrap_or_default())?;
        }
        Ok(())
    }
}

fn not_applied(error: impl Into<ApplyError>) -> io::Error {
    io::Error::other(NotApplied(vec![error.into()]))
}
