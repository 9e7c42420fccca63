//! The users, ACLs, quotas and group configs of a backup. It has an export of each kind.

use std::collections::BTreeMap;
use std::path::Path;

use klog::internal::resources::Resources;
use klog::internal::tools::apply::{self, Declared, Kind, Plan, PlanParams, Selection, export};

use super::StepRow;
use crate::args::ConfirmArgs;
use crate::cmd::plan::confirm_plan;
use crate::error::Failure;
use crate::session::Session;

/// The text of each export, by the key of its kind.
pub type Exports = BTreeMap<String, String>;

/// Exports all kinds except those in `without`. Adds a failure for each that cannot be read.
pub fn export(session: &Session, without: &[Kind], failures: &mut Vec<Failure>) -> Exports {
    let everything = Selection::default();
    let mut exports = Exports::new();
    for kind in [Kind::Users, Kind::Acls, Kind::Quotas, Kind::GroupConfigs] {
        if without.contains(&kind) {
            continue;
        }
        let mut file = Resources::default();
        match export::read(&mut file, kind, session, &everything) {
            Ok(()) => drop(exports.insert(kind.key().to_owned(), file.to_yaml())),
            Err(error) => {
                let error = error.context("cannot be saved");
                failures.push(session.out.cannot_read(kind, error.into()));
            }
        }
    }
    exports
}

/// Returns the changes that add the saved entries of these kinds, once the cluster has validated
/// them and the user has confirmed them.
pub fn plan<'a>(
    session: &'a Session,
    declared: &'a Declared,
    confirm: ConfirmArgs,
) -> anyhow::Result<Plan<'a>> {
    let mut plan = apply::plan(session, declared, PlanParams::default())?;
    plan.validate();
    if let Some(failure) = plan.failures().next() {
        return Err(failure.clone().into());
    }
    confirm_plan(session, &plan, confirm, |change| StepRow::of(change, "planned"))?;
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

/// Returns the saved configs of each group.
pub fn group_configs(exports: &Exports) -> BTreeMap<String, BTreeMap<String, String>> {
    let saved = declared(exports, &[Kind::GroupConfigs]).ok();
    saved.and_then(|declared| declared.group_configs).unwrap_or_default()
}

/// Returns the saved users, without those that the cluster is known to have.
pub fn missing_users(exports: &Exports, session: Option<&Session>) -> Vec<String> {
    let saved = declared(exports, &[Kind::Users]).ok().and_then(|declared| declared.users);
    let mut saved = saved.unwrap_or_default();
    if let Some(session) = session
        && !saved.is_empty()
    {
        let mut existing = Resources::default();
        // If the users cannot be read, none is known to exist.
        let _ = export::read(&mut existing, Kind::Users, session, &Selection::default());
        for user in existing.users.unwrap_or_default() {
            saved.remove(&user.name);
        }
    }
    saved.into_keys().collect()
}
