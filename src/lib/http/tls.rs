//! The certificate with which a server speaks HTTPS.

use std::sync::Arc;
use std::{fmt, io};

use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::sign::SingleCertAndKey;

use crate::client::KeyStore;
use crate::client::security::trust;

/// A server's certificate chain and private key.
#[derive(Clone)]
pub struct ServerTls(pub(super) TlsAcceptor);

impl ServerTls {
    /// Reads a keystore. Fails with the name of the file that cannot be used.
    pub fn load(store: &KeyStore) -> io::Result<ServerTls> {
        let key = store.read()?.ok_or_else(|| io::Error::other("no certificate is configured"))?;
        let builder = ServerConfig::builder_with_provider(trust::provider())
            .with_safe_default_protocol_versions();
        let config = builder
            .map_err(io::Error::other)?
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(key)));
        Ok(ServerTls(TlsAcceptor::from(Arc::new(config))))
    }

    /// Returns the URL scheme of a server with this config.
    pub fn scheme(tls: Option<&ServerTls>) -> &'static str {
        if tls.is_some() { "https" } else { "http" }
    }
}

impl fmt::Debug for ServerTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServerTls").finish_non_exhaustive()
    }
}
