//! The registry server: creates or validates its topic, loads it and serves the API.

mod auth;
mod authorizer;
mod candidate;
mod definition;
mod delete;
mod error;
mod grants;
mod guid;
mod id_file;
mod metadata;
mod permissions;
mod read;
mod record;
mod register;
mod request;
mod routes;
mod settings;
mod state;
mod store;
mod writer;

use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tokio::task::JoinSet;

use self::auth::Authenticator;
pub use self::authorizer::Authorization;
use self::authorizer::{AuthorizerWatch, has_authorizer};
use self::id_file::IdFile;
#[cfg(feature = "console")]
pub(super) use self::record::{Key as RecordKey, Setting};
use self::routes::AccessPolicy;
use self::store::Store;
use crate::client::{
    Acks, Client, ClientConfig, ClientError, ErrorCode, Isolation, OffsetReset, Password,
};
use crate::net::http_server::ServerTls;
use crate::os::Acceptor;
use crate::types::{Offset, TopicName, backoff};

/// Keeps one attempt short enough for a write to be retried within its own timeout.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// The configuration of a [`RegistryServer`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct RegistryServerConfig {
    /// The connection to the brokers.
    pub client: ClientConfig,
    /// The topic that holds the state.
    pub topic: TopicName,
    /// The replication factor if the topic is created. Default: the number of brokers, at most 3.
    pub replicas: Option<i16>,
    /// How long to wait for the brokers at startup.
    pub start_timeout: Duration,
    /// Whether HTTP clients must authenticate. Default: if `client` does.
    pub requires_auth: bool,
    /// `USER:PASSWORD` pairs that are accepted in addition to the brokers' SASL users.
    pub users: Vec<Password>,
    /// Whether each caller is limited by the brokers' ACLs. Callers that need not authenticate have
    /// the permissions of `client`.
    pub authorization: Authorization,
    /// Rejects all changes, and does not create the topic.
    pub read_only: bool,
    /// The compatibility level if none is stored. Default: `BACKWARD`.
    pub compatibility: Option<&'static str>,
    /// Serves HTTPS instead of HTTP.
    pub tls: Option<ServerTls>,
    /// A file that keeps ids from being given to other schemas after the topic is replaced.
    pub id_file: Option<PathBuf>,
}

/// Why a registry did not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RegistryStartError {
    /// A request to the brokers failed.
    #[error("{0}")]
    Client(#[from] ClientError),
    /// The topic is unsuitable or unreadable.
    #[error("{0}")]
    Topic(String),
    /// The brokers have ACLs, which cannot apply to [`RegistryServerConfig::users`].
    #[error("the brokers enforce ACLs, but do not know the registry's own users")]
    UnknownUsers,
}

/// A registry that has loaded its topic.
pub struct RegistryServer {
    store: Arc<Store>,
    policy: AccessPolicy,
    tls: Option<ServerTls>,
    /// Follows the topic until it is dropped.
    reader: JoinSet<()>,
}

impl RegistryServerConfig {
    /// Returns the defaults for these brokers.
    pub fn new(client: ClientConfig) -> RegistryServerConfig {
        let requires_auth =
            client.security.login || (client.security.tls && client.security.own.source.is_some());
        let topic = TopicName::new("_schemas").expect("the name is valid");
        RegistryServerConfig {
            start_timeout: client.api_timeout,
            client,
            topic,
            replicas: None,
            requires_auth,
            users: Vec::new(),
            authorization: Authorization::default(),
            read_only: false,
            compatibility: None,
            tls: None,
            id_file: None,
        }
    }
}

impl RegistryServer {
    /// Waits for the brokers, creates the topic if it is missing and reads it to its end.
    pub fn load(
        config: RegistryServerConfig,
    ) -> BoxFuture<'static, Result<RegistryServer, RegistryStartError>> {
        Box::pin(async move {
            let Opened { store, end, has_authorizer } = open_with_retries(&config).await?;

            let store = Arc::new(store);
            let mut reader = JoinSet::new();
            reader.spawn(Arc::clone(&store).follow().boxed());
            store.reach(end).await.map_err(|error| RegistryStartError::Topic(error.message))?;
            log_ignored_configs(&store).await;
            store.state.write().await.default_level = config.compatibility;
            if let Some(path) = &config.id_file {
                let mut state = store.state.write().await;
                // This adds the existing ids. After a failure, the next registration reports it.
                let _ = IdFile::open(path, &state);
                state.id_file = Some(path.clone());
            }

            let RegistryServerConfig {
                requires_auth, users, authorization, read_only, tls, ..
            } = config;
            let authenticator = Authenticator::new(
                requires_auth || authorization == Authorization::Always,
                &users,
                store.client.config().clone(),
            );
            let authorizer = AuthorizerWatch::new(authorization, has_authorizer);
            Ok(RegistryServer {
                store,
                policy: AccessPolicy { authenticator, authorizer, read_only },
                tls,
                reader,
            })
        })
    }

    /// Serves the API until `stop` completes.
    pub fn serve(self, listener: Acceptor, stop: BoxFuture<'_, ()>) -> BoxFuture<'_, ()> {
        let is_loopback = listener.address().ip().is_loopback();
        Box::pin(async move {
            crate::net::http_server::serve(
                listener,
                self.tls,
                routes::router(self.store, self.policy, is_loopback),
                stop,
            )
            .await;
            drop(self.reader);
        })
    }
}

/// The topic before it has been read.
struct Opened {
    store: Store,
    end: Offset,
    has_authorizer: bool,
}

/// Retries [`open`] until the start timeout, while the brokers are unreachable or too few.
async fn open_with_retries(config: &RegistryServerConfig) -> Result<Opened, RegistryStartError> {
    let started = Instant::now();
    let mut has_warned = false;
    let may_pass = |error: &ClientError| {
        error.is_retriable() || error.code() == Some(ErrorCode::InvalidReplicationFactor)
    };
    loop {
        match open(config).await {
            Err(RegistryStartError::Client(error))
                if may_pass(&error) && started.elapsed() < config.start_timeout =>
            {
                if !has_warned {
                    has_warned = true;
                    tracing::warn!(
                        target: "klog::registry",
                        "the schema registry is waiting for the brokers: {error}"
                    );
                }
                tokio::time::sleep(backoff::TRANSIENT_FAILURE).await;
            }
            opened => return opened,
        }
    }
}

async fn open(config: &RegistryServerConfig) -> Result<Opened, RegistryStartError> {
    let client =
        Client::connect(store_config(config.client.clone())).await?.following_replacements();
    let has_authorizer = check_authorizer(&client, config).await?;
    let name = &config.topic;
    let topic = match client.refresh_topic(name, false).await {
        Err(ClientError::UnknownTopic { .. }) if config.read_only => {
            return Err(RegistryStartError::Topic(format!(
                "topic '{name}' does not exist, and a read-only registry does not create it"
            )));
        }
        Err(ClientError::UnknownTopic { .. }) => {
            create_topic(&client, config).await?;
            client.wait_for_topic(name, 1).await?
        }
        found => found?,
    };

    let [partition] = &topic.partitions[..] else {
        return Err(RegistryStartError::Topic(format!(
            "topic '{name}' must have one partition, but has {}",
            topic.partitions.len()
        )));
    };
    let replicas = partition.replicas.len();
    if config.replicas.is_none() && replicas < client.cluster().brokers.len().min(3) {
        tracing::warn!(
            target: "klog::registry",
            "topic '{name}' has replication factor {replicas}; raise it with 'klog topic replicas'"
        );
    }

    let configs = match client.admin().topic_configs(name.as_str()).await {
        Err(error @ ClientError::Unsupported { .. }) => {
            tracing::warn!(
                target: "klog::registry",
                "cannot check that topic '{name}' has cleanup.policy=compact: {error}"
            );
            Vec::new()
        }
        configs => configs?,
    };
    if configs.iter().any(|entry| {
        entry.name == "cleanup.policy"
            && entry.value.as_ref().is_some_and(|policy| policy.contains("delete"))
    }) {
        let fix = format!("klog topic config set {name} cleanup.policy=compact");
        return Err(RegistryStartError::Topic(format!(
            "retention would delete schemas from topic '{name}'; run '{fix}'"
        )));
    }

    let (store, end) = Store::open(client, topic.tp(partition)).await?;
    Ok(Opened { store, end, has_authorizer })
}

/// Returns whether the brokers have an authorizer that the registry must follow.
async fn check_authorizer(
    client: &Client,
    config: &RegistryServerConfig,
) -> Result<bool, RegistryStartError> {
    if config.authorization == Authorization::Never {
        return Ok(false);
    }
    let has_authorizer = has_authorizer(client).await?;
    if has_authorizer && !config.users.is_empty() {
        return Err(RegistryStartError::UnknownUsers);
    }
    if !has_authorizer && config.authorization == Authorization::Always {
        tracing::warn!(
            target: "klog::registry",
            "the brokers have no authorizer, so every user of the registry is allowed everything"
        );
    }
    Ok(has_authorizer)
}

async fn log_ignored_configs(store: &Store) {
    let state = store.state.read().await;
    for entry in settings::ignored_configs(&state) {
        tracing::warn!(
            target: "klog::registry",
            "the registry does not apply the stored config {entry}"
        );
    }
}

async fn create_topic(client: &Client, config: &RegistryServerConfig) -> Result<(), ClientError> {
    let replicas = config.replicas.unwrap_or(client.cluster().brokers.len().clamp(1, 3) as i16);
    // If an acknowledged record were lost, its id would be given out again.
    let mut preferred = vec![("unclean.leader.election.enable", "false")];
    if replicas >= 3 {
        preferred.push(("min.insync.replicas", "2"));
    }
    preferred.push(("flush.messages", "1"));

    let name = &config.topic;
    let omitted = client.admin().create_state_topic(name, Some(replicas), &preferred).await?;
    for (key, value) in omitted {
        tracing::warn!(
            target: "klog::registry",
            "the cluster rejects {key}={value}, so topic '{name}' has the brokers' default"
        );
    }
    Ok(())
}

/// Overrides the properties on which the write protocol depends. A profile may have set them for
/// other purposes.
fn store_config(mut config: ClientConfig) -> ClientConfig {
    let defaults = ClientConfig::default();
    config.producer = defaults.producer;
    config.consumer = defaults.consumer;
    config.allow_auto_create = false;
    config.producer.acks = Acks::All;
    config.producer.idempotence = true;
    config.producer.linger = Some(Duration::ZERO);
    config.consumer.isolation = Isolation::ReadCommitted;
    config.consumer.offset_reset = OffsetReset::None;
    config.api_timeout = config.api_timeout.min(CALL_TIMEOUT);
    config.leader_timeout = CALL_TIMEOUT;
    config.request_timeout = CALL_TIMEOUT / 2;
    config.producer.delivery_timeout = CALL_TIMEOUT;
    config.retry_backoff = Duration::from_millis(10);
    config
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
