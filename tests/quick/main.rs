//! The integration tests of `cargo test`: the transcripts, the hazards, the layering, and a real
//! run of each thing that the README promises. All other ones are in `tests/it`.
#![allow(clippy::unwrap_used, missing_docs)]
mod console;
mod demo;
mod expressions;
mod hazards;
#[cfg(target_os = "linux")]
mod power_loss;
mod project;
#[allow(dead_code, unused_imports, reason = "`tests/it` uses the rest")]
#[path = "../support/mod.rs"]
mod support;
mod tidy;
mod transcript;
mod transcripts;
