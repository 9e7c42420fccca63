//! Starts clusters and their services, provisions them, changes their membership and removes
//! temporary ones.

#[cfg(feature = "console")]
pub(crate) mod apply;
pub(crate) mod command;
mod grants;
pub(crate) mod keep_topics;
pub(crate) mod log_maintenance;
pub(crate) mod membership;
pub(super) mod provision;
pub(crate) mod rejoin;
pub(super) mod restore;
pub(crate) mod services;
pub(super) mod start;
pub(crate) mod temporary;
pub(crate) mod traffic;
pub(crate) mod up;
