//! The users, ACLs, quotas and group configs of a backup. It has an export of each kind.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use klog::internal::cluster::Resources;

use super::files::Declared;
use super::plan::{Plan, State};
use super::selection::Selection;
use super::{Kind, StepRow, acls, export, limits, users};
use crate::args::ConfirmArgs;
use crate::error::Failure;
use crate::session::Session;

/// The text of each export, by the key of its kind.
pub type Exports = BTreeMap<String, String>;

/// Exports all kinds except those in `without`. Adds a failure for each that cannot be read.
pub fn export(
    session: &Session,
    without: &[Kind],
    failures: &mut Vec<Failure>,
) -> anyhow::Result<Exports> {
    let everything = Selection::new(&[])?;
    let mut exports = Exports::new();
    for kind in [Kind::Users, Kind::Acls, Kind::Quotas, Kind::GroupConfigs] {
        if without.contains(&kind) {
            continue;
        }
        let mut file = Resources::default();
        match export::read(&mut file, kind, session, &everything) {
            Ok(()) => drop(exports.insert(kind.key().to_owned(), file.to_yaml())),
            Err(error) => {
                failures.push(kind.cannot_read(error.context("cannot be saved"), session.out))
            }
        }
    }
    Ok(exports)
}

/// Returns the changes that add the saved entries of these kinds, once the cluster has validated
/// them and the user has confirmed them.
pub fn plan<'a>(
    session: &'a Session,
    declared: &'a Declared,
    confirm: ConfirmArgs,
) -> anyhow::Result<Plan<'a>> {
    let mut plan = Plan::new(session);
    if let Some(groups) = &declared.group_configs {
        limits::plan_group_configs(&mut plan, groups, None)?;
    }
    if let Some(quotas) = &declared.quotas {
        limits::plan_quotas(&mut plan, quotas, None)?;
    }
    if let Some(declared) = &declared.acls {
        acls::plan(&mut plan, declared, None, &BTreeSet::new())?;
    }
    plan.validate();
    if let Some(failure) = failures(&plan).into_iter().next() {
        return Err(failure.into());
    }
    plan.confirm(confirm, |change| StepRow::of(change, "planned"))?;
    Ok(plan)
}

/// Parses the exports of these kinds. Fails if the backup has left one out.
pub fn declared(exports: &Exports, kinds: &[Kind]) -> Result<Declared, Failure> {
    let mut declared = Declared::default();
    for key in kinds.iter().map(|kind| kind.key()) {
        let text = exports
            .get(key)
            .ok_or_else(|| Failure::usage(format!("the backup has not saved the {key}")))?;
        declared.merge(Resources::parse(text).map_err(Failure::usage)?, Path::new(key))?;
    }
    Ok(declared)
}

pub fn failures(plan: &Plan<'_>) -> Vec<Failure> {
    let failed = |state: &State| {
        if let State::Failed(failure) = state { Some(failure.clone()) } else { None }
    };
    plan.changes().filter_map(|change| failed(&change.state)).collect()
}

/// Returns the saved users, without those that the cluster is known to have.
pub fn missing_users(exports: &Exports, session: Option<&Session>) -> Vec<String> {
    let saved = declared(exports, &[Kind::Users]).ok().and_then(|declared| declared.users);
    let mut saved = saved.unwrap_or_default();
    if let Some(session) = session
        && !saved.is_empty()
        && let Ok(everything) = Selection::new(&[])
    {
        for user in users::export(session, &everything).unwrap_or_default() {
            saved.remove(&user.name);
        }
    }
    saved.into_keys().collect()
}
