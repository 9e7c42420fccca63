//! Translates the variables and mounted files of the apache/kafka, Confluent and Bitnami images
//! into broker configs.
//!
//! `klog serve --env` reads them inside the container. `container` reads them from outside, for a
//! service of a Compose project.

mod bitnami;
pub mod container;
pub mod environment;
mod foreign_keys;
pub mod ignored;
mod jaas_file;
pub mod mounts;
pub mod security;
pub mod server_properties;
mod stray_overrides;
