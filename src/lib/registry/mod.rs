//! A client and a server for the REST API of Confluent Schema Registry. `README.md` has the design
//! notes.

#[cfg(feature = "console")]
pub mod archive;
mod client;
mod config;
pub mod declared;
mod error;
mod glue;
mod level;
mod model;
pub mod plan;
mod references;
pub(crate) mod selectors;
pub mod serdes;
mod server;

pub use crate::net::http_server::ServerTls;
pub use client::RegistryClient;
pub use config::{
    ISSUER_PROPERTY, RegistryConfig, RegistryProperty, URL_PROPERTY, USER_INFO_PROPERTY,
};
pub use error::{GlueErrorKind, RegistryError};
pub use model::{
    COMPATIBILITY_LEVELS, Guid, Reference, SchemaText, SubjectVersion, Version,
    compatibility_level, relative_to,
};
pub use server::{Authorization, RegistryServer, RegistryServerConfig, RegistryStartError};
