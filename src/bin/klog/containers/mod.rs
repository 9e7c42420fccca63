//! Reads the configuration of Kafka containers: the variables and mounted files of one container,
//! and the Docker Compose project that defines several.

pub mod compose;
pub mod image;
