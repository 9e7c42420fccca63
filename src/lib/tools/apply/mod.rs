//! Compares a cluster with its declarations, and applies the differences.
//!
//! Each kind has a module that reads it for an export, and that adds its changes to the one
//! [`Plan`]. Functions that take a [`Connection`] block the calling thread.

mod acls;
mod connection;
mod declared;
mod error;
pub mod export;
mod kind;
mod limits;
mod plan;
mod schemas;
mod selection;
mod topics;
mod users;

use std::collections::BTreeSet;

pub use self::acls::own_user;
pub use self::connection::{Connection, catch_up};
pub use self::declared::Declared;
pub use self::error::{ApplyError, Cause};
pub use self::kind::Kind;
pub use self::plan::{Change, Plan, State};
pub use self::schemas::load_schemas;
pub use self::selection::Selection;
pub use self::topics::{check_prunable, raise_retention, topics_by_name};
use crate::registry::RegistryClient;
use crate::registry::declared::DeclaredSchema;

/// The options of [`plan()`].
#[derive(Clone, Copy, Default)]
pub struct PlanParams<'a> {
    /// The registry, and the result of [`load_schemas`].
    pub schemas: Option<(&'a RegistryClient, &'a [DeclaredSchema])>,
    /// What is deleted unless it is declared.
    pub pruned: Option<&'a Selection>,
    pub keeps_acls_of_deleted_users: bool,
    /// Whether the plan will only be validated.
    pub is_dry_run: bool,
}

/// Returns the changes that make the cluster match `declared`. Changes nothing.
pub fn plan<'a>(
    connection: &'a dyn Connection,
    declared: &'a Declared,
    params: PlanParams<'a>,
) -> Result<Plan<'a>, ApplyError> {
    let pruned = params.pruned;
    let reading = |kind| move |error| ApplyError { kind: Some(kind), ..error };
    let mut plan = Plan::new(connection);
    if let Some(topics) = &declared.topics {
        topics::plan(&mut plan, topics, pruned, params.is_dry_run)
            .map_err(reading(Kind::Topics))?;
    }
    if let Some(groups) = &declared.group_configs {
        limits::plan_group_configs(&mut plan, groups, pruned)
            .map_err(reading(Kind::GroupConfigs))?;
    }
    if let Some(quotas) = &declared.quotas {
        limits::plan_quotas(&mut plan, quotas, pruned).map_err(reading(Kind::Quotas))?;
    }
    if let Some((registry, schemas)) = params.schemas {
        schemas::plan(&mut plan, registry, schemas, pruned).map_err(reading(Kind::Schemas))?;
    }
    let mut deleted_users = BTreeSet::new();
    if let Some(users) = &declared.users {
        deleted_users = users::plan(&mut plan, users, &declared.unknown_passwords, pruned)
            .map_err(reading(Kind::Users))?;
    }
    if params.keeps_acls_of_deleted_users {
        deleted_users.clear();
    }
    let pruned_acls = declared.acls.as_ref().and(pruned);
    acls::plan(
        &mut plan,
        declared.acls.as_ref().unwrap_or(&BTreeSet::new()),
        pruned_acls,
        &deleted_users,
    )
    .map_err(reading(Kind::Acls))?;
    Ok(plan)
}

/// Like [`plan()`], for topics alone.
pub fn plan_topics<'a>(
    connection: &'a dyn Connection,
    declared: &topics::Declared,
    pruned: Option<&Selection>,
    is_dry_run: bool,
) -> Result<Plan<'a>, ApplyError> {
    let mut plan = Plan::new(connection);
    topics::plan(&mut plan, declared, pruned, is_dry_run)?;
    Ok(plan)
}
