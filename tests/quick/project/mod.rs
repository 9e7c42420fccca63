//! The documentation, the examples and the packages.

mod deployment;
mod docs;
mod examples;
#[cfg(target_os = "linux")]
mod packaging;
mod pages;
mod released;
