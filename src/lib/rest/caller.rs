//! Everything that the proxy keeps for one set of credentials. Nothing in it is shared with others.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use tokio::sync::OnceCell;

use super::Proxy;
use super::error::{Code, Result};
use super::schemas::Schemas;
use super::writer::Writers;
use crate::client::{Client, ClientConfig, ClientError, TopicInfo};
use crate::registry::RegistryClient;
use crate::types::TopicName;

/// The sender of a request. The guard adds it to the request's extensions.
pub struct Caller {
    pub(super) proxy: Arc<Proxy>,
    /// The Kafka user, or the digest of a token. `None` if the brokers have no users.
    pub user: Option<String>,
    /// The config for reads, with the caller's credentials.
    pub config: ClientConfig,
    pub registry: Option<RegistryClient>,
    pub schemas: Schemas,
    pub writers: Arc<Writers>,
    client: OnceCell<Client>,
}

impl Caller {
    pub(super) fn new(
        proxy: Arc<Proxy>,
        user: Option<String>,
        mut config: ClientConfig,
        registry: Option<RegistryClient>,
    ) -> Caller {
        let writers = Arc::new(Writers::new(Arc::clone(&proxy), config.clone()));
        crate::tools::read::scan::configure_client(&mut config);
        let shares_login = proxy.config.registry.as_ref().is_some_and(|own| {
            own.has_credentials() && !(user.is_some() && own.takes_sasl_passwords())
        });
        let schemas = Schemas::new(registry.clone(), shares_login);
        Caller { proxy, user, config, registry, schemas, writers, client: OnceCell::new() }
    }

    /// Returns the shared client, for short requests.
    pub async fn client(&self) -> Result<Client> {
        let connect = async || self.dedicated_client().await.map(Client::following_replacements);
        Ok(self.client.get_or_try_init(connect).await?.clone())
    }

    /// Connects a client whose requests delay no others.
    pub fn dedicated_client(&self) -> BoxFuture<'static, std::result::Result<Client, ClientError>> {
        Box::pin(Client::connect(self.config.clone()))
    }

    /// Fetches the metadata of a topic, without creating it.
    pub async fn topic(&self, name: &TopicName) -> Result<TopicInfo> {
        let client = self.client().await?;
        Ok(client.refresh_topic(name, false).await?)
    }

    pub fn require_registry(&self) -> Result<&RegistryClient> {
        self.schemas.registry()
    }

    /// Fails if the proxy is read-only. The client enforces that too, but only once it sends a
    /// change.
    pub fn require_writable(&self) -> Result<()> {
        if self.config.read_only {
            return Err(Code::DENIED.with("this proxy is read-only"));
        }
        Ok(())
    }
}
