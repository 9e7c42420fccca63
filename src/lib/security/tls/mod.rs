//! Key stores, trust stores, certificate verification and the client's side of TLS.

mod algorithms;
pub(crate) mod client;
mod decrypted;
mod error;
mod jks;
mod store;
pub(crate) mod trust;

pub(crate) use algorithms::UnsupportedAlgorithm;
pub(crate) use client::{
    CaUsedAsEndEntity, TlsClientConfig, connect_tls, connect_tls_with, tls_config,
};
pub(crate) use error::{TlsError, explain};
pub(crate) use store::invalid_input;
pub use store::{KeyStore, StoreSource, TrustStore};
