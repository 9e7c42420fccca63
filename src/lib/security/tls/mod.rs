//! Key stores, trust stores, certificate verification and the client's side of TLS.

pub(crate) mod client;
mod decrypted;
mod jks;
mod store;
pub(crate) mod trust;

pub(crate) use client::{
    CaUsedAsEndEntity, TlsClientConfig, connect_tls, connect_tls_with, tls_config,
};
pub(crate) use store::invalid_input;
pub use store::{KeyStore, StoreSource, TrustStore};
