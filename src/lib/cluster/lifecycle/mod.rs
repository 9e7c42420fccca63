//! Starts clusters and their services, provisions them, changes their membership and removes
//! temporary ones.

pub(super) mod command;
pub(super) mod keep_topics;
pub(super) mod log_maintenance;
pub(super) mod membership;
pub(super) mod provision;
pub(super) mod rejoin;
pub(super) mod restore;
pub(super) mod services;
pub(super) mod start;
pub(super) mod temporary;
pub(super) mod up;
