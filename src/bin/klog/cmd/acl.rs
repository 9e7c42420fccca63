//! `klog acl`: who may do what. A name that ends in `*` is a beginning, and `*` alone is everything, or everybody.

use std::net::IpAddr;

use clap::ArgMatches;
use klog::client::{Acl, AclFilter, AclOperation, CLUSTER_NAME, PatternFilter, PatternType, Permission, ResourceKind, Rule};
use klog::types::TopicName;
use serde_json::{Value, json};

use crate::exit::Failure;
use crate::flags::{text, texts};
use crate::output::Talk;
use crate::output::report::{Report, count_of};
use crate::session::Session;

const HEADERS: &[&str] = &["user", "permission", "operation", "resource", "name", "from"];
/// All users, all hosts, or all things of a kind.
const ANY: &str = "*";
/// A star that stands for nothing but itself: other clients can end a whole name with one.
const STAR: &str = "\\*";
/// What Kafka puts before a user's name.
const USER: &str = "User:";

/// Shows the rules that concern whoever and whatever is named.
pub fn list(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let (users, things) = (principals(matches), things(matches));
    let concerns = |acl: &Acl| {
        let everybody = acl.rule.principal.strip_prefix(USER) == Some(ANY);
        let is_about = |(kind, name): &(ResourceKind, &str)| {
            let is_within = *kind == acl.kind && name.strip_suffix(ANY).is_some_and(|beginning| acl.name.starts_with(beginning));
            let (kind, name) = (Some(*kind), Some(name.replace(STAR, ANY)));
            is_within || AclFilter { kind, name, pattern: PatternFilter::Match, ..AclFilter::default() }.fits(acl)
        };
        (users.is_empty() || everybody || users.iter().any(|user| is_for(acl, user))) && (things.is_empty() || things.iter().any(is_about))
    };
    let session = Session::open(matches, talk)?;
    let acls = session.wait(session.client.admin().describe_acls())?;
    let mut report = Report::new(talk, "acls", HEADERS);
    acls.iter().filter(|acl| concerns(acl)).for_each(|acl| add_row(&mut report, acl));
    report.finish()
}

/// Adds a rule for each user, thing and operation that go together.
pub fn add(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let (users, things, operations) = (principals(matches), things(matches), operations(matches));
    if users.is_empty() {
        return Err(Failure::usage("no user specified").hint("use --user NAME, or --user '*' for all users").into());
    }
    if things.is_empty() {
        return Err(Failure::usage("no resource specified").hint("use --topic, --group, --txn-id or --cluster").into());
    }
    if let Some(operation) = operations.iter().find(|operation| !things.iter().any(|(kind, _)| can_be_done(**operation, *kind))) {
        let (kind, _) = things[0];
        let known: Vec<&str> = kind.operations().iter().map(|operation| operation.name()).collect();
        let failure = Failure::usage(format!("operation '{}' does not apply to a {}", operation.name(), kind.name()));
        return Err(failure.hint(format!("valid operations for a {}: {}, all", kind.name(), known.join(", "))).into());
    }
    if let Some((kind, _)) = things.iter().find(|(kind, _)| !operations.iter().any(|operation| can_be_done(*operation, *kind))) {
        let named: Vec<&str> = operations.iter().map(|operation| operation.name()).collect();
        let failure = Failure::usage(format!("none of the given operations ({}) applies to a {}", named.join(", "), kind.name()));
        return Err(failure.hint("add an operation for that resource, or omit the resource").into());
    }
    // A star elsewhere is an ordinary letter to brokers, and no name has it.
    if let Some((kind, name)) =
        things.iter().find(|(_, name)| name.ends_with(STAR) || pattern(name).0 != ANY && pattern(name).0.contains(ANY))
    {
        let failure = Failure::usage(format!("invalid {} pattern '{name}': * is allowed only as a trailing wildcard", kind.name()));
        return Err(failure
            .hint(format!("use '{}*' to match all names with that prefix", name.split(['\\', '*']).next().unwrap_or_default()))
            .into());
    }
    refuse_what_means_nothing(&users, &things)?;
    let permission = if matches.get_flag("deny") { Permission::Deny } else { Permission::Allow };
    let host = text(matches, "from").unwrap_or(ANY);
    if host != ANY && host.parse::<IpAddr>().is_err() {
        let failure = Failure::usage(format!("invalid --from '{host}': expected an IP address"));
        return Err(failure.hint("use an address such as 10.0.0.7 or ::1, or omit --from to match all hosts").into());
    }
    let mut acls = Vec::new();
    for principal in &users {
        for (kind, name) in &things {
            let (name, pattern) = pattern(name);
            let fitting = operations.iter().filter(|operation| can_be_done(**operation, *kind));
            acls.extend(fitting.map(|operation| {
                let rule = Rule { principal: principal.clone(), host: host.to_owned(), operation: *operation, permission };
                Acl { kind: *kind, name: name.to_owned(), pattern, rule }
            }));
        }
    }
    let mut report = Report::new(talk, "acls", HEADERS);
    let session = Session::open(matches, talk)?;
    if talk.dry {
        // The protocol has no trial for rules; this much fails without an authorizer, and for who may not see them.
        session.wait(session.client.admin().describe_acls())?;
        acls.iter().for_each(|acl| add_row(&mut report, acl));
        return report.finish();
    }
    for (acl, added) in session.wait(session.client.admin().create_acls(&acls))? {
        match added {
            Ok(()) => add_row(&mut report, &acl),
            Err(error) => report.fail(object(&acl), error),
        }
    }
    report.finish()
}

/// A rule that denies something to nobody looks as if it kept somebody out.
fn refuse_what_means_nothing(users: &[String], things: &[(ResourceKind, &str)]) -> Result<(), Failure> {
    let mut names = users.iter().filter_map(|user| user.strip_prefix(USER));
    if let Some(user) = names.find(|user| user.is_empty() || pattern(user).1 == PatternType::Prefixed) {
        return Err(Failure::usage(format!("invalid --user '{user}': expected a full user name"))
            .hint("repeat --user for each user, or use --user '*' for all users"));
    }
    for (_, name) in things.iter().filter(|(kind, name)| *kind == ResourceKind::Topic && *name != ANY) {
        // `.` is no name, but it may begin one.
        let (beginning, how) = pattern(name);
        let whole = if how == PatternType::Prefixed && matches!(beginning, "." | "..") { "x" } else { beginning };
        TopicName::new(whole).map_err(|error| Failure::usage(error.to_string()).hint("repeat --topic for each topic"))?;
    }
    Ok(())
}

/// Removes the rules that say just what is named, and whatever else they say.
pub fn remove(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let (users, things, operations) = (principals(matches), things(matches), operations(matches));
    let (host, only_deny) = (text(matches, "from"), matches.get_flag("deny"));
    if users.is_empty() && things.is_empty() && !matches.get_flag("all") {
        return Err(Failure::usage("no ACL filter specified")
            .hint("use --user, --topic, --group, --txn-id or --cluster, or --all for every ACL")
            .into());
    }
    let is_meant = |acl: &Acl| {
        (users.is_empty() || users.iter().any(|user| is_for(acl, user)))
            && (things.is_empty() || things.iter().any(|thing| names(acl, thing)))
            && (operations.is_empty() || operations.contains(&acl.rule.operation))
            && host.is_none_or(|host| host == acl.rule.host)
            && (!only_deny || acl.rule.permission == Permission::Deny)
    };
    let session = Session::open_current(matches, talk)?;
    let admin = session.client.admin();
    let acls: Vec<Acl> = session.wait(admin.describe_acls())?.into_iter().filter(is_meant).collect();
    if acls.is_empty() {
        let failure = Failure::failed("unknown_acl", "no matching ACL");
        return Err(failure.hint("list ACLs with 'klog acl list'").into());
    }
    let mut report = Report::new(talk, "acls", HEADERS);
    // A name that is mistyped beside others would keep its rights without a word.
    let unknown = |what: String| Failure::failed("unknown_acl", format!("no matching ACL for {what}"));
    for user in users.iter().filter(|user| !acls.iter().any(|acl| is_for(acl, user))) {
        report.fail(json!({ "principal": user }), unknown(user.clone()));
    }
    for (kind, name) in things.iter().filter(|thing| !acls.iter().any(|acl| names(acl, thing))) {
        report.fail(json!({ "resource": kind.name(), "name": name }), unknown(format!("{} '{name}'", kind.name())));
    }
    if talk.dry {
        acls.iter().for_each(|acl| add_row(&mut report, acl));
        return report.finish();
    }
    if !matches.get_flag("yes") {
        acls.iter().for_each(|acl| talk.note(acl.to_string()));
    }
    session.confirm(talk, &format!("Remove {}?", count_of(acls.len() as u64, "ACL")), matches.get_flag("yes"))?;
    for (acl, removed) in session.wait(admin.delete_acls(&acls))? {
        match removed {
            Ok(()) => add_row(&mut report, &acl),
            Err(error) => report.fail(object(&acl), error),
        }
    }
    report.finish()
}

fn principals(matches: &ArgMatches) -> Vec<String> {
    let principal = |user: &str| if user.starts_with(USER) { user.to_owned() } else { format!("{USER}{user}") };
    texts(matches, "user").into_iter().map(principal).collect()
}

/// Whether a rule names that one of [`principals`]. Other clients make rules for principals that are no users, such as `Group:ops`.
fn is_for(acl: &Acl, principal: &str) -> bool {
    principal == acl.rule.principal || principal.strip_prefix(USER) == Some(&acl.rule.principal)
}

/// Whether a rule names just that one of [`things`].
fn names(acl: &Acl, (kind, name): &(ResourceKind, &str)) -> bool {
    *kind == acl.kind && *name == shown_name(acl)
}

fn shown_name(acl: &Acl) -> String {
    match (acl.pattern, pattern(&acl.name)) {
        (PatternType::Prefixed, _) => format!("{}{ANY}", acl.name),
        (PatternType::Literal, (beginning, PatternType::Prefixed)) => format!("{beginning}{STAR}"),
        (PatternType::Literal, (name, PatternType::Literal)) => name.to_owned(),
    }
}

/// What is named, as it was typed.
fn things(matches: &ArgMatches) -> Vec<(ResourceKind, &str)> {
    let kinds = [(ResourceKind::Topic, "topic"), (ResourceKind::Group, "group"), (ResourceKind::TransactionalId, "txn-id")];
    let named = kinds.into_iter().flat_map(|(kind, flag)| texts(matches, flag).into_iter().map(move |name| (kind, name)));
    let cluster = matches.get_flag("cluster").then_some((ResourceKind::Cluster, CLUSTER_NAME));
    named.chain(cluster).collect()
}

fn operations(matches: &ArgMatches) -> Vec<AclOperation> {
    texts(matches, "operation").into_iter().filter_map(AclOperation::of_name).collect()
}

fn can_be_done(operation: AclOperation, kind: ResourceKind) -> bool {
    operation == AclOperation::All || kind.operations().contains(&operation)
}

/// A name as rules have it.
fn pattern(name: &str) -> (&str, PatternType) {
    match name.strip_suffix(ANY) {
        Some("") | None => (name, PatternType::Literal),
        Some(beginning) => (beginning, PatternType::Prefixed),
    }
}

fn add_row(report: &mut Report, acl: &Acl) {
    let user = acl.rule.principal.strip_prefix(USER).unwrap_or(&acl.rule.principal).to_owned();
    let name = shown_name(acl);
    let Rule { operation, permission, host, .. } = &acl.rule;
    let words = [permission.name(), operation.name(), acl.kind.name()].map(str::to_owned);
    report.add([&[user][..], &words, &[name, host.clone()]].concat(), object(acl));
}

fn object(acl: &Acl) -> Value {
    let Rule { principal, host, operation, permission } = &acl.rule;
    json!({
        "principal": principal, "permission": permission.name(), "operation": operation.name(), "resource": acl.kind.name(),
        "name": acl.name, "pattern": acl.pattern.name(), "host": host,
    })
}
