//! The certificate with which a server speaks HTTPS.

use std::{fmt, io};

use tokio_rustls::TlsAcceptor;

use crate::security::tls::KeyStore;

/// A server's certificate chain and private key.
#[derive(Clone)]
pub struct ServerTls(pub(super) TlsAcceptor);

impl ServerTls {
    /// Reads a keystore. Fails with the name of the file that cannot be used.
    pub fn load(store: &KeyStore) -> io::Result<ServerTls> {
        store.acceptor().map(ServerTls)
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
