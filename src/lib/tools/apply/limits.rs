//! Compares quotas and group configs with their declarations. Both are keys with values, which
//! change together for one owner.

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::acls::is_same_address;
use super::connection::Connection;
use super::error::{ApplyError, failure};
use super::plan::{Change, Failures, Plan, Stage};
use super::selection::Selection;
use crate::client::{AlterConfig, AlterOp, ClientError, ConfigResource, ConfigSource, QuotaOwner};
use crate::config::{self, Scope};
use crate::resources::configs::GroupConfigs;
use crate::resources::entries::QuotaEntry;
use crate::tools::admin::item_results::each_result;
use crate::tools::admin::quotas::{check_names, describe_entity};

type Values<V> = BTreeMap<String, V>;
/// The new value of each key that differs. `None` removes it.
type Edits<V> = Vec<(String, Option<V>)>;

pub fn export_quotas(
    connection: &dyn Connection,
    selection: &Selection,
) -> Result<Vec<QuotaEntry>, ApplyError> {
    let mut quotas = fetch_quotas(connection)?;
    quotas.retain(|owner, _| has_entity(selection, owner));
    Ok(quotas.iter().map(|(owner, limits)| QuotaEntry::new(owner, limits)).collect())
}

pub fn export_group_configs(
    connection: &dyn Connection,
    selection: &Selection,
) -> Result<BTreeMap<String, GroupConfigs>, ApplyError> {
    let mut groups = fetch_group_configs(connection, &select_groups(connection, selection)?)?;
    groups.retain(|_, configs| !configs.is_empty());
    Ok(groups.into_iter().map(|(group, configs)| (group, GroupConfigs(configs))).collect())
}

pub fn plan_quotas(
    plan: &mut Plan<'_>,
    declared: &BTreeMap<QuotaOwner, Values<f64>>,
    pruned: Option<&Selection>,
) -> Result<(), ApplyError> {
    if declared.is_empty() && pruned.is_none() {
        return Ok(());
    }
    let connection = plan.connection;
    let existing = fetch_quotas(connection)?;
    let mut respelled: BTreeMap<QuotaOwner, Values<f64>> = BTreeMap::new();
    for (owner, limits) in declared {
        respelled.entry(as_stored(owner, &existing)?.clone()).or_default().extend(limits.clone());
    }
    let declared = &respelled;
    let is_pruned =
        |owner: &QuotaOwner| pruned.is_some_and(|selection| has_entity(selection, owner));
    let (changes, edits) =
        compare(declared, &existing, is_pruned, describe_entity, |_, a, b| a == b);
    plan.add(Stage::Quotas, changes, move |dry_run| {
        let admin = connection.client().admin();
        let response = connection.block_on(admin.alter_many_quotas(&edits, dry_run));
        failures(&edits, each_result(response, edits.len()), describe_entity)
    });
    Ok(())
}

pub fn plan_group_configs(
    plan: &mut Plan<'_>,
    declared: &BTreeMap<String, Values<String>>,
    pruned: Option<&Selection>,
) -> Result<(), ApplyError> {
    let connection = plan.connection;
    let mut groups =
        pruned.map_or(Ok(Vec::new()), |selection| select_groups(connection, selection))?;
    groups.extend(declared.keys().cloned());
    let existing = fetch_group_configs(connection, &groups)?;
    let is_pruned = |group: &String| pruned.is_some_and(|selection| selection.has(group));
    let is_equal = |key: &str, a: &String, b: &String| {
        let parsed = |text| config::check(Scope::Group, key, text).ok();
        a == b || parsed(a).is_some_and(|a| Some(a) == parsed(b))
    };
    let (changes, edits) = compare(declared, &existing, is_pruned, String::clone, is_equal);
    plan.add(Stage::GroupConfigs, changes, move |dry_run| {
        let admin = connection.client().admin();
        let change = |(name, value): &(String, Option<String>)| AlterConfig {
            name: name.clone(),
            op: value.clone().map_or(AlterOp::Delete, AlterOp::Set),
        };
        let groups = edits
            .iter()
            .map(|(group, configs)| (group.clone(), Vec::from_iter(configs.iter().map(change))));
        let response =
            connection.block_on(admin.alter_many_group_configs(groups.collect(), dry_run));
        failures(&edits, each_result(response, edits.len()), |_| {
            "cannot change group configs".to_owned()
        })
    });
    Ok(())
}

/// Returns one change for each key that differs, and the same as edits of each owner.
fn compare<O: Ord + Clone, V: Clone + ToString>(
    declared: &BTreeMap<O, Values<V>>,
    existing: &BTreeMap<O, Values<V>>,
    is_pruned: impl Fn(&O) -> bool,
    name: impl Fn(&O) -> String,
    is_equal: impl Fn(&str, &V, &V) -> bool,
) -> (Vec<Change>, Vec<(O, Edits<V>)>) {
    let none = Values::new();
    let mut changes = Vec::new();
    let mut all_edits = Vec::new();
    for owner in declared.keys().chain(existing.keys().filter(|it| !declared.contains_key(it))) {
        let wanted = declared.get(owner).unwrap_or(&none);
        let current = existing.get(owner).unwrap_or(&none);
        let differs = |(key, value): &(&String, &V)| {
            !current.get(*key).is_some_and(|now| is_equal(key, now, value))
        };
        let mut edits: Edits<V> = wanted
            .iter()
            .filter(differs)
            .map(|(key, value)| (key.clone(), Some(value.clone())))
            .collect();
        if is_pruned(owner) {
            edits.extend(
                current
                    .keys()
                    .filter(|key| !wanted.contains_key(*key))
                    .map(|key| (key.clone(), None)),
            );
        }
        for (key, value) in &edits {
            let what = format!("{} {key}", if value.is_some() { "set" } else { "unset" });
            changes.push(Change::new(
                name(owner),
                what,
                current.get(key).map(V::to_string),
                value.as_ref().map(V::to_string),
            ));
        }
        if !edits.is_empty() {
            all_edits.push((owner.clone(), edits));
        }
    }
    (changes, all_edits)
}

/// Gives the error of each owner to all of its changes.
fn failures<O, V>(
    edits: &[(O, Edits<V>)],
    results: Vec<Result<(), ClientError>>,
    context: impl Fn(&O) -> String,
) -> Failures {
    let mut of_changes = Vec::new();
    for ((owner, edits), result) in edits.iter().zip(results) {
        let failed = result.err().map(|error| failure(context(owner), error));
        of_changes.extend(std::iter::repeat_n(failed, edits.len()));
    }
    of_changes
        .into_iter()
        .enumerate()
        .filter_map(|(index, failed)| Some((index, failed?)))
        .collect()
}

/// Returns the entity as the brokers spell it, which may differ for an address. Checks a new one.
fn as_stored<'a>(
    owner: &'a QuotaOwner,
    existing: &'a BTreeMap<QuotaOwner, Values<f64>>,
) -> Result<&'a QuotaOwner, ApplyError> {
    if existing.contains_key(owner) {
        return Ok(owner);
    }
    check_names(owner)?;
    let address_of = |owner: &'a QuotaOwner| owner.get("ip")?.as_deref();
    let Some(address) = address_of(owner) else { return Ok(owner) };
    if address.parse::<IpAddr>().is_err() {
        return Err(ApplyError::invalid(format!(
            "invalid ip '{address}': expected an address such as 10.0.0.7"
        )));
    }
    let is_same =
        |other: &&'a QuotaOwner| address_of(other).is_some_and(|it| is_same_address(it, address));
    Ok(existing.keys().find(is_same).unwrap_or(owner))
}

/// A default has no name, so a pattern does not select it.
fn has_entity(selection: &Selection, owner: &QuotaOwner) -> bool {
    selection.is_everything()
        || owner.values().all(|name| name.as_ref().is_some_and(|name| selection.has(name)))
}

fn fetch_quotas(
    connection: &dyn Connection,
) -> Result<BTreeMap<QuotaOwner, Values<f64>>, ClientError> {
    let quotas =
        connection.block_on(connection.client().admin().describe_quotas(&QuotaOwner::new()))?;
    Ok(quotas.into_iter().collect())
}

fn select_groups(
    connection: &dyn Connection,
    selection: &Selection,
) -> Result<Vec<String>, ClientError> {
    match connection.block_on(connection.client().admin().groups_with_configs()) {
        Ok(groups) => Ok(groups.into_iter().filter(|group| selection.has(group)).collect()),
        Err(error) if error.is_unsupported() => {
            connection
                .reporter()
                .info("these brokers cannot list group configs, which Kafka can from 4.1");
            Ok(Vec::new())
        }
        Err(error) => Err(error),
    }
}

/// Returns the configs that are set on each group itself.
fn fetch_group_configs(
    connection: &dyn Connection,
    groups: &[String],
) -> Result<BTreeMap<String, Values<String>>, ClientError> {
    let resources: Vec<_> = groups.iter().map(|group| ConfigResource::group(group)).collect();
    let mut existing = BTreeMap::new();
    for (resource, entries) in
        connection.block_on(connection.client().admin().describe_configs(&resources, false))?
    {
        let own = entries?.into_iter().filter(|entry| entry.source == ConfigSource::Group);
        existing.insert(resource.name, own.filter_map(|it| Some((it.name, it.value?))).collect());
    }
    Ok(existing)
}
