//! The web console: server-rendered pages about any Kafka cluster. `README.md` has the design
//! notes.

mod chart;
mod error;
mod guard;
mod history;
mod login;
mod outage;
mod pages;
mod public_url;
mod render;
mod request;
pub mod sampler;
mod scan;
mod table;
mod topology;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tokio::sync::Semaphore;

use crate::client::{Client, ClientConfig, ClientError};
use crate::cluster::Home;
use crate::net::http_server::ServerTls;
use crate::os::Acceptor;
use crate::registry::RegistryClient;
use crate::tools::admin::health::BrokerHealth;
use crate::types::BrokerId;
use guard::Guard;
use history::History;
pub use login::LoginConfigError;
pub use public_url::PublicUrl;

/// The environment variable that sets the access token.
pub const TOKEN_VARIABLE: &str = "KLOG_CONSOLE_TOKEN";
/// The minimum timeout of scans and changes, which wait for a leader election instead of failing.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(20);

/// What the console connects to, and what it allows.
#[derive(Clone)]
pub struct ConsoleConfig {
    /// The client config. Its timeouts bound how long a page waits for a response. If it is
    /// read-only, the console rejects all changes, also to nodes and schemas.
    pub client: ClientConfig,
    /// The schema registry.
    pub registry: Option<RegistryClient>,
    /// The local cluster that the brokers belong to.
    pub local: Option<Home>,
    /// Serves HTTPS instead of HTTP.
    pub tls: Option<ServerTls>,
    /// The URL under which a reverse proxy serves the console.
    pub public_url: Option<PublicUrl>,
    /// The access token, which must be URL-safe. If it is `None` and a token is required, one is
    /// generated.
    pub token: Option<String>,
    /// If set, each user signs in with their own SASL credentials, for at most this long. Neither
    /// the token nor the credentials of `client` are then used, also not for `registry`.
    pub session_lifetime: Option<Duration>,
    /// The klog binary, which runs jq workers and node actions.
    pub program: PathBuf,
    /// The quoted flags that select these brokers in a displayed command.
    pub broker_flags: String,
    /// The quoted flags that select the registry in a displayed command.
    pub registry_flags: String,
}

/// A console that is bound to its address.
pub struct ConsoleServer {
    listener: Acceptor,
    address: SocketAddr,
    tls: Option<ServerTls>,
    public_url: Option<PublicUrl>,
    guard: Guard,
}

impl ConsoleServer {
    /// Prepares the console. It connects to the brokers only when a page needs them. `config` must
    /// have passed [`ConsoleConfig::check_login`].
    pub fn new(listener: Acceptor, mut config: ConsoleConfig) -> io::Result<ConsoleServer> {
        crate::tools::read::scan::configure_client(&mut config.client);
        crate::os::keep_heaps_small();
        // The extra half lets a registry report that it cannot reach the brokers either.
        let read_timeout = config.client.api_timeout.saturating_mul(3) / 2;
        config.registry = config.registry.map(|registry| registry.with_read_timeout(read_timeout));

        let address = listener.address();
        Ok(ConsoleServer {
            listener,
            address,
            tls: config.tls.clone(),
            public_url: config.public_url.clone(),
            guard: Guard::new(address, config)?,
        })
    }

    /// Returns the URL to open, including the token if one is required.
    pub fn url(&self) -> String {
        let host = if self.address.ip().is_unspecified() {
            format!("localhost:{}", self.address.port())
        } else {
            self.address.to_string()
        };
        let scheme = ServerTls::scheme(self.tls.as_ref());
        let base = self
            .public_url
            .as_ref()
            .map_or_else(|| format!("{scheme}://{host}"), PublicUrl::to_string);
        format!(
            "{base}/{}",
            self.guard.gate.token().map(|token| format!("?token={token}")).unwrap_or_default()
        )
    }

    /// Returns the address that the console listens on.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Serves requests until `stop` completes.
    pub async fn serve(self, stop: BoxFuture<'_, ()>) {
        let shared = self.guard.gate.shared_console().cloned();
        let sampler =
            shared.map(|console| tokio::spawn(history::sample_while_viewed(console).boxed()));
        let pages = guard::guarded_pages(self.guard);
        crate::net::http_server::serve(self.listener, self.tls, pages, stop).await;
        if let Some(sampler) = sampler {
            sampler.abort();
        }
    }
}

/// All state behind the pages. If users sign in, each session has its own, so that nothing can
/// cross between them.
struct Console {
    config: ConsoleConfig,
    /// Whether the brokers last reported that the signed-in user may alter the cluster.
    may_alter_cluster: AtomicBool,
    client: OnceLock<Client>,
    history: History,
    /// The brokers at the last probe. The metadata forgets one as soon as it is fenced.
    known_brokers: Mutex<BTreeMap<BrokerId, BrokerHealth>>,
    outage: outage::Outage,
    scans: Arc<Semaphore>,
}

impl Console {
    fn new(config: ConsoleConfig) -> Console {
        Console {
            config,
            may_alter_cluster: AtomicBool::new(false),
            client: OnceLock::new(),
            history: History::default(),
            known_brokers: Mutex::default(),
            outage: outage::Outage::default(),
            scans: Arc::new(Semaphore::new(scan::SCANS_MAX)),
        }
    }

    /// Returns the name of the user who is signed in.
    fn user(&self) -> Option<&str> {
        self.config.session_lifetime.map(|_| self.config.client.security.username.as_str())
    }

    /// Returns whether the ACLs allow seeing and changing the faults of a local cluster.
    fn may_alter_cluster(&self) -> bool {
        self.user().is_none() || self.may_alter_cluster.load(Ordering::Relaxed)
    }

    /// Returns whether pages show the buttons that control nodes.
    fn controls_nodes(&self) -> bool {
        self.config.local.is_some() && !self.config.client.read_only && self.may_alter_cluster()
    }

    /// Returns the shared client, for short requests.
    async fn client(&self) -> Result<&Client, ClientError> {
        if let Some(client) = self.client.get() {
            return Ok(client);
        }
        let client = Client::connect(self.config.client.clone()).await?.following_replacements();
        Ok(self.client.get_or_init(|| client))
    }

    /// Connects a client for one scan or change. Its requests cannot delay pages, and they end when
    /// it is dropped.
    fn dedicated_client(&self) -> BoxFuture<'static, Result<Client, ClientError>> {
        Box::pin(Client::connect(self.operation_config()))
    }

    /// Returns the client config for a scan or change.
    fn operation_config(&self) -> ClientConfig {
        let mut config = self.config.client.clone();
        config.request_timeout = config.request_timeout.max(OPERATION_TIMEOUT / 2);
        config.api_timeout = config.api_timeout.max(OPERATION_TIMEOUT);
        config.producer.delivery_timeout = OPERATION_TIMEOUT;
        // The bootstrap broker may have stopped since the console started.
        if let Some(client) = self.client.get() {
            config.bootstrap_servers.extend(
                client
                    .cluster()
                    .brokers
                    .values()
                    .map(|broker| self.config.client.route.address_of(broker).to_owned()),
            );
        }
        config
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
