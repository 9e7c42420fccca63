//! Reads the configuration of Kafka containers: the variables and mounted files of one container,
//! and the Docker Compose project that defines several.

pub mod compose;
mod error;
pub mod image;

pub use error::ContainerError;
