//! Compares ACLs with their declarations, and checks that the user keeps the right to change them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::connection::Connection;
use super::error::{ApplyError, Cause, failure};
use super::plan::{Change, Failures, Plan, Stage, State};
use super::selection::Selection;
use crate::client::{
    Acl, AclOperation, Client, ClientError, ConfigSource, LoginMechanism, Permission, ResourceKind,
};
use crate::records::text::count_of;
use crate::resources::entries::{AclEntry, Binding};
use crate::tools::admin::acls::{
    ANY, allows_everyone, applies_to_user, broker_configs, check_subnets, combine, display_name,
    fetch_if_enabled, has_subnet, is_deleted_with_user, kept_note, last_of_resources, principal_of,
    user_of,
};
use crate::tools::admin::topic_config::value_in;
use crate::types::Subnet;
use crate::types::address::split_host_port;

/// Returns the ACLs of one entry of a file.
pub fn bindings(entry: &AclEntry) -> Result<Vec<Acl>, ApplyError> {
    let checked = |acl: Acl| acl.checked().map_err(|error| ApplyError::invalid(error.to_string()));
    if let Some(binding) = &entry.binding {
        return Ok(vec![checked(binding.to_acl().map_err(ApplyError::invalid)?)?]);
    }

    let principals = entry.principals();
    let resources = entry.resources();
    if principals.is_empty() || resources.is_empty() {
        return Err(ApplyError::invalid(
            "an ACL needs a 'user', and a 'topic', 'group', 'txn-id' or 'cluster: true'",
        ));
    }

    let operations = entry.operations().map_err(|name| {
        ApplyError::invalid(format!("unknown operation '{name}'"))
            .hint("see 'klog acl add --help' for the operations")
    })?;
    let acls = combine(&principals, &resources, &operations, entry.host(), entry.permission())?;
    acls.into_iter().map(checked).collect()
}

/// Returns the selected ACLs, with one entry for the operations of a user on a resource.
pub fn export(
    connection: &dyn Connection,
    selection: &Selection,
) -> Result<Vec<AclEntry>, ApplyError> {
    let mut groups = BTreeMap::new();
    for acl in connection.block_on(fetch_if_enabled(&connection.client().admin()))? {
        if !selection.has(&display_name(&acl)) {
            continue;
        }
        let plain = entry_of(&acl);
        // An entry must read back as exactly this ACL.
        let is_plain = bindings(&plain).is_ok_and(|read| read == [acl.clone()]);
        let entry = if is_plain {
            plain
        } else {
            AclEntry { binding: Some(Binding::of(&acl)), ..AclEntry::default() }
        };
        let Acl { kind, name, pattern, rule } = acl;
        let key = (
            rule.principal,
            kind,
            name,
            pattern,
            rule.host,
            rule.permission,
            (!is_plain).then_some(rule.operation),
        );
        groups
            .entry(key)
            .and_modify(|group: &mut AclEntry| {
                group.allow.extend_from_slice(&entry.allow);
                group.deny.extend_from_slice(&entry.deny);
            })
            .or_insert(entry);
    }
    Ok(groups.into_values().collect())
}

fn entry_of(acl: &Acl) -> AclEntry {
    let name_if = |kind| Vec::from_iter((acl.kind == kind).then(|| display_name(acl)));
    let operation_if = |permission| {
        Vec::from_iter(
            (acl.rule.permission == permission).then(|| acl.rule.operation.name().to_owned()),
        )
    };
    AclEntry {
        user: vec![user_of(acl).to_owned()],
        topic: name_if(ResourceKind::Topic),
        group: name_if(ResourceKind::Group),
        txn_id: name_if(ResourceKind::TransactionalId),
        cluster: acl.kind == ResourceKind::Cluster,
        from: Some(acl.rule.host.clone()).filter(|host| host != ANY),
        allow: operation_if(Permission::Allow),
        deny: operation_if(Permission::Deny),
        binding: None,
    }
}

/// Adds the differences to `plan`. An undeclared ACL is deleted if its resource is `pruned`, or if
/// it allows one of the `deleted_users` something.
pub fn plan(
    plan: &mut Plan<'_>,
    declared: &BTreeSet<Acl>,
    pruned: Option<&Selection>,
    deleted_users: &BTreeSet<String>,
) -> Result<(), ApplyError> {
    if declared.is_empty() && pruned.is_none() && deleted_users.is_empty() {
        return Ok(());
    }
    let connection = plan.connection;
    let admin = connection.client().admin();
    let existing = if declared.is_empty() {
        connection.block_on(fetch_if_enabled(&admin))
    } else {
        connection.block_on(admin.describe_acls())
    };
    let existing = BTreeSet::from_iter(existing?);

    let is_pruned = |acl: &Acl| pruned.is_some_and(|selection| selection.has(&display_name(acl)));
    let is_orphaned = |acl: &Acl| {
        deleted_users.get(user_of(acl)).is_some_and(|user| is_deleted_with_user(acl, user))
    };
    if let Some(selection) = pruned {
        for acl in declared {
            selection.note([display_name(acl).as_str()]);
        }
    }
    let mut added: Vec<Acl> = declared.difference(&existing).cloned().collect();
    let mut deleted: Vec<Acl> = existing
        .difference(declared)
        .filter(|acl| is_pruned(acl) || is_orphaned(acl))
        .cloned()
        .collect();
    let all = Vec::from_iter(existing.iter().chain(&added).cloned());
    let mut last = connection.block_on(last_of_resources(connection.client(), &deleted, &all));
    let kept = BTreeSet::from_iter(last.extract_if(.., |acl| !is_pruned(acl)));
    for acl in &kept {
        connection.reporter().warn(&kept_note(acl));
    }
    deleted.retain(|acl| !kept.contains(acl));
    // No state in between may allow more than both ends do, or stop the requests that follow.
    let own = own_user(connection.client()).map(|user| principal_of(&user));
    let is_own = |acl: &Acl| own.as_ref().is_some_and(|own| concerns_admin(acl, own));
    added.sort_by_key(|acl| (!is_own(acl), acl.rule.permission == Permission::Allow));
    deleted.sort_by_key(|acl| acl.rule.permission == Permission::Deny);

    let count = |acls: &[Acl], permission| {
        acls.iter().filter(|acl| acl.rule.permission == permission).count()
    };
    let restricting = count(&added, Permission::Deny) + count(&deleted, Permission::Allow);
    if restricting > 0 {
        plan.questions
            .push(format!("Take access away with {}?", count_of(restricting as u64, "ACL change")));
    }
    let is_widening = |acl: &&Acl| acl.rule.permission == Permission::Deny || last.contains(*acl);
    let widening = deleted.iter().filter(is_widening).count();
    if widening > 0 {
        let acls = count_of(widening as u64, "ACL");
        plan.questions.push(format!("Let more users in by deleting {acls}?"));
    }
    let mut additions: Vec<Change> = added
        .iter()
        .map(|acl| Change::new(user_of(acl), "add", None, Some(describe(acl))))
        .collect();
    let mut deletions: Vec<Change> = deleted
        .iter()
        .map(|acl| Change::new(user_of(acl), "delete", Some(describe(acl)), None))
        .collect();
    if let Some(index) = added.iter().position(has_subnet)
        && let Err(error) = connection.block_on(check_subnets(&admin, &added))
    {
        additions[index].state = State::Failed(error.into());
    }

    let on_cluster = |acl: &&Acl| acl.kind == ResourceKind::Cluster;
    let before: Vec<&Acl> = existing.iter().filter(on_cluster).collect();
    let gone: BTreeSet<&Acl> = deleted.iter().filter(on_cluster).collect();
    let after: Vec<&Acl> = before
        .iter()
        .copied()
        .filter(|acl| !gone.contains(acl))
        .chain(added.iter().filter(on_cluster))
        .collect();
    match lockout(connection, own.as_deref(), &before, &after) {
        Lockout::No => {}
        Lockout::Possible => plan.questions.push("Change the ACLs of the cluster, which locks you out unless they name you and your address, or you are a super user?".to_owned()),
        Lockout::Certain(user) => {
            let failure = ApplyError::new(Cause::LockedOut, format!("the plan would lock out {user}, who could no longer change ACLs"));
            let hint = format!("declare the ACL {{user: '{user}', cluster: true, allow: alter}} and no deny against it, or apply the file as another user");
            let changes = additions.iter_mut().zip(&added).chain(deletions.iter_mut().zip(&deleted));
            let mut changes: Vec<_> = changes.filter(|(_, acl)| on_cluster(acl)).collect();
            changes.sort_by_key(|(_, acl)| !is_own(acl));
            if let Some((change, _)) = changes.first_mut() {
                change.state = State::Failed(failure.hint(hint));
            }
        }
    }

    for (stage, changes, acls) in
        [(Stage::Acls, additions, added), (Stage::DeleteAcls, deletions, deleted)]
    {
        plan.add(stage, changes, move |dry_run| {
            if dry_run {
                return check_may_alter(connection);
            }
            let admin = connection.client().admin();
            let results = if stage == Stage::Acls {
                connection.block_on(admin.create_acls(&acls))
            } else {
                connection.block_on(admin.delete_acls(&acls))
            };
            let errors: Vec<Option<ClientError>> = match results {
                Ok(results) => results.into_iter().map(|(_, result)| result.err()).collect(),
                Err(error) => acls.iter().map(|_| Some(error.duplicate())).collect(),
            };
            let failed = errors.into_iter().zip(&acls).enumerate();
            failed
                .filter_map(|(index, (error, acl))| Some((index, failure(acl.to_string(), error?))))
                .collect()
        });
    }
    Ok(())
}

/// Fails the first change of a stage that needs `alter` on the cluster. Its requests have no mode
/// that only validates.
pub fn check_may_alter(connection: &dyn Connection) -> Failures {
    if connection.may_alter_cluster() {
        return Failures::new();
    }
    let message = "cannot change users or ACLs: that needs the operation 'alter' on the cluster";
    [(0, ApplyError::new(Cause::MayNotAlterCluster, message))].into()
}

/// Returns the name that the brokers know this client by, unless a certificate, token or ticket
/// decides it.
pub fn own_user(client: &Client) -> Option<String> {
    let security = &client.config().security;
    match security.selected_mechanism() {
        _ if !security.login => (!security.tls).then(|| "ANONYMOUS".to_owned()),
        Some(LoginMechanism::OAuthBearer | LoginMechanism::MskIam | LoginMechanism::Gssapi) => None,
        Some(LoginMechanism::Password(_)) | None => Some(security.username.clone()),
    }
}

/// Whether a plan takes the right to change ACLs from the user who runs it.
enum Lockout<'a> {
    No,
    Possible,
    Certain(&'a str),
}

/// Compares the ACLs of the cluster resource `before` and `after` the plan.
fn lockout<'a>(
    connection: &dyn Connection,
    own: Option<&'a str>,
    before: &[&Acl],
    after: &[&Acl],
) -> Lockout<'a> {
    let rules = |acls: &[&Acl]| -> Vec<crate::client::AclEntry> {
        let own = acls.iter().filter(|acl| own.is_some_and(|own| concerns_admin(acl, own)));
        own.map(|acl| acl.rule.clone()).collect()
    };
    let old = rules(before);
    let new = rules(after);
    let allows = |rules: &[crate::client::AclEntry], host: &str| {
        let denies = |host: &str| {
            let mut denied = rules.iter().filter(|rule| rule.permission == Permission::Deny);
            denied.any(|rule| covers_host(&rule.host, host))
        };
        let mut own = rules.iter().filter(|rule| covers_host(&rule.host, host));
        !denies(host)
            && !denies(other_loopback(host))
            && own.any(|rule| rule.operation != AclOperation::Describe)
    };
    let may_allow = |rules: &[crate::client::AclEntry], host: &str| {
        allows(rules, host) || allows(rules, other_loopback(host))
    };
    // NAT can change the address that a remote broker sees, so the client may have any of these.
    // A subnet stands for those of its addresses that no narrower ACL names.
    let mut hosts: Vec<&str> =
        old.iter().chain(&new).map(|rule| rule.host.as_str()).chain([ANY]).collect();
    let cluster = connection.client().cluster();
    let address = cluster.brokers.values().find_map(|broker| split_host_port(&broker.address));
    match address.map(|(host, _)| host) {
        Some("127.0.0.1" | "localhost") => hosts = vec!["127.0.0.1"],
        Some("::1") => hosts = vec!["::1"],
        Some(_) | None => {}
    }
    let is_first = before.is_empty() && !after.is_empty();
    hosts.retain(|host| is_first || may_allow(&old, host));
    if (old == new && !is_first) || hosts.iter().all(|host| allows(&new, host)) {
        return Lockout::No;
    }
    let may_keep = hosts.iter().any(|host| may_allow(&new, host));

    // Apache Kafka lists the super users if they are set, but hides the value.
    let configs = connection.block_on(broker_configs(connection.client()));
    let value = |name| value_in(configs.as_deref()?, name);
    let is_set = |name| {
        configs.as_ref().is_none_or(|all| {
            all.iter().any(|it| it.name == name && it.source != ConfigSource::Default)
        })
    };
    let is_super_user = match value("super.users") {
        Some(users) => own.map(|own| users.split(';').any(|user| user.trim() == own)),
        None => (!is_set("super.users")).then_some(false),
    };
    let is_open = configs.as_deref().is_none_or(allows_everyone);
    match (own, is_super_user) {
        (_, Some(true)) => Lockout::No,
        // Without an ACL, only a super user can have come this far.
        _ if is_first && !is_open => Lockout::No,
        _ if after.is_empty() && configs.is_none() => Lockout::Possible,
        _ if after.is_empty() && is_open => Lockout::No,
        _ if may_keep => Lockout::Possible,
        (Some(own), Some(false)) => Lockout::Certain(own),
        (Some(own), None) if !is_first => Lockout::Certain(own),
        _ => Lockout::Possible,
    }
}

/// klog's brokers take the two loopback addresses for one host, and Apache Kafka does not. Any
/// other host is returned as it is.
fn other_loopback(host: &str) -> &str {
    match host {
        "127.0.0.1" => "::1",
        "::1" => "127.0.0.1",
        other => other,
    }
}

/// Returns whether an ACL with the host `outer` applies to all clients that `inner` stands for.
fn covers_host(outer: &str, inner: &str) -> bool {
    let subnets = Subnet::parse(outer).zip(Subnet::parse(inner));
    outer == ANY || outer == inner || subnets.is_some_and(|(outer, inner)| outer.contains(inner))
}

/// Compares two IP addresses in any spelling.
pub fn is_same_address(one: &str, other: &str) -> bool {
    let parsed = |text: &str| text.parse().ok().map(|address: IpAddr| address.to_canonical());
    one == other || parsed(one).is_some_and(|one| Some(one) == parsed(other))
}

/// Returns whether `acl` helps to decide if `principal` may read and change ACLs.
fn concerns_admin(acl: &Acl, principal: &str) -> bool {
    acl.kind == ResourceKind::Cluster
        && applies_to_user(acl, principal)
        && matches!(
            acl.rule.operation,
            AclOperation::All | AclOperation::Alter | AclOperation::Describe
        )
}

/// Describes an ACL without its user: `allow read topic orders`.
fn describe(acl: &Acl) -> String {
    let mut text =
        format!("{} {} {}", acl.rule.permission.name(), acl.rule.operation.name(), acl.kind.name());
    if acl.kind != ResourceKind::Cluster {
        text += &format!(" {}", display_name(acl));
    }
    if acl.rule.host != ANY {
        text += &format!(" from {}", acl.rule.host);
    }
    text
}
