//! `klog acl`: lists, adds and removes ACLs. A trailing `*` in a name makes it a prefix, and `*`
//! alone is the wildcard.

use std::ffi::OsStr;

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use klog::client::{
    Acl, AclEntry, AclFilter, AclOperation, PatternFilter, Permission, ResourceKind,
};
use klog::internal::client::CLUSTER_NAME;
use klog::internal::tools::admin::acls::{
    ANY, ESCAPED_STAR, applies_to_user, check_subnets, combine, display_name, is_for,
    operation_named, principal_of, user_of,
};
use serde::Serialize;

use crate::args;
use crate::command::{Resource, Scope, Subcommand};
use crate::context::Context;
use crate::error::{Code, Failure};
use crate::output::report::{Report, Row, count_of};
use crate::session::Session;

#[derive(clap::Args)]
struct FilterArgs {
    /// User name, or '*' for all users (repeatable)
    #[arg(long, value_name = "NAME", value_parser = args::non_empty)]
    user: Vec<String>,
    /// Topic name or 'PREFIX*' (repeatable)
    #[arg(short, long)]
    topic: Vec<String>,
    /// Consumer group ID or 'PREFIX*' (repeatable)
    #[arg(short, long)]
    group: Vec<String>,
    /// Transactional ID or 'PREFIX*' (repeatable)
    #[arg(long, value_name = "ID", value_parser = args::non_empty)]
    txn_id: Vec<String>,
    /// The cluster resource
    #[arg(long)]
    cluster: bool,
}

#[derive(clap::Args)]
struct AddArgs {
    /// Operations, e.g. read, write, describe or all
    #[arg(required = true, value_parser = operation_parser())]
    operation: Vec<AclOperation>,
    #[command(flatten)]
    filter: FilterArgs,
    /// Client IP address or CIDR subnet [default: any]
    #[arg(long, value_name = "ADDRESS")]
    from: Option<String>,
    /// Deny the operations instead of allowing them
    #[arg(long)]
    deny: bool,
    /// Show the changes without making them
    #[arg(long)]
    dry_run: bool,
}

#[derive(clap::Args)]
struct RemoveArgs {
    /// Operations, e.g. read, write, describe or all
    #[arg(value_parser = operation_parser())]
    operation: Vec<AclOperation>,
    #[command(flatten)]
    filter: FilterArgs,
    /// Client IP address or CIDR subnet [default: any]
    #[arg(long, value_name = "ADDRESS")]
    from: Option<String>,
    /// Remove only allow ACLs
    #[arg(long, conflicts_with = "deny")]
    allow: bool,
    /// Remove only deny ACLs
    #[arg(long)]
    deny: bool,
    /// Remove all ACLs
    #[arg(long)]
    all: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
    /// Show the matching ACLs without removing them
    #[arg(long)]
    dry_run: bool,
}

#[derive(Serialize)]
struct AclRow {
    principal: String,
    permission: &'static str,
    operation: &'static str,
    resource: &'static str,
    name: String,
    pattern: &'static str,
    host: String,
    #[serde(skip)]
    user: String,
    /// The name with its pattern, as flags spell it.
    #[serde(skip)]
    display_name: String,
}

impl AclRow {
    fn of(acl: &Acl) -> Self {
        let AclEntry { principal, host, operation, permission } = &acl.rule;
        AclRow {
            principal: principal.clone(),
            permission: permission.name(),
            operation: operation.name(),
            resource: acl.kind.name(),
            name: acl.name.clone(),
            pattern: acl.pattern.name(),
            host: host.clone(),
            user: user_of(acl).to_owned(),
            display_name: display_name(acl),
        }
    }
}

impl Row for AclRow {
    const HEADERS: &'static [&'static str] =
        &["user", "permission", "operation", "resource", "name", "from"];

    fn cells(&self) -> Vec<String> {
        vec![
            self.user.clone(),
            self.permission.to_owned(),
            self.operation.to_owned(),
            self.resource.to_owned(),
            self.display_name.clone(),
            self.host.clone(),
        ]
    }
}

#[derive(Serialize)]
struct PrincipalKey<'a> {
    principal: &'a str,
}

#[derive(Serialize)]
struct ResourceKey<'a> {
    resource: &'static str,
    name: &'a str,
}

pub fn command() -> Subcommand {
    Subcommand::group("acl", "Manage access control lists (ACLs)")
        .details(
            "ACLs are enforced only if the brokers have an authorizer (authorizer.class.name). By \
             default it denies everything that no ACL allows. Deny ACLs take precedence over \
             allow ACLs. Allowing read, write, delete or alter also allows describe, and allowing \
             alter-configs also allows describe-configs.\n\n\
             A topic, group or transactional ID that ends in * is a prefix pattern. * alone \
             matches every resource of that type, or every user. If another client created an ACL \
             whose literal name ends in *, that character is shown as \\*; write it the same way \
             to remove the ACL.",
        )
        .examples(&[
            (
                "klog acl add read --user alice --topic orders --group billing",
                "Allow alice to consume 'orders' in the group 'billing'",
            ),
            (
                "klog acl add write create --user bob --topic 'logs-*'",
                "Allow bob to create and produce to topics that start with 'logs-'",
            ),
            ("klog acl list --topic orders", "List the ACLs that apply to a topic"),
        ])
        .acls(&[(Resource::Cluster, "alter")])
        .scope(Scope::Brokers)
        .subcommands([list_command(), add_command(), remove_command()])
}

fn list_command() -> Subcommand {
    Subcommand::new("list", "List ACLs", list)
        .details(
            "A resource filter lists every ACL that applies to the resource, including prefixed \
             and wildcard ACLs. --user also lists the ACLs for all users.",
        )
        .examples(&[("klog acl list --user alice", "List the ACLs that apply to alice")])
        .acls(&[(Resource::Cluster, "describe")])
}

fn add_command() -> Subcommand {
    Subcommand::new("add", "Add ACLs that allow or deny operations", add)
        .details(
            "Adds one ACL for each combination of user, resource and operation that is valid for \
             the resource. For example, 'read --topic orders --group billing' adds two ACLs per \
             user.",
        )
        .examples(&[
            (
                "klog acl add read --user alice --topic orders --group billing",
                "Allow alice to consume 'orders' in the group 'billing'",
            ),
            (
                "klog acl add all --user '*' --topic secret --deny --from 10.0.0.7",
                "Deny all access to a topic from one IP address",
            ),
        ])
}

fn remove_command() -> Subcommand {
    Subcommand::new("remove", "Remove ACLs", remove)
        .details(
            "Removes every ACL that matches the filters exactly. Omitted filters match anything.",
        )
        .examples(&[("klog acl remove --user alice", "Remove all of alice's ACLs")])
}

fn list(args: FilterArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let users = args.principals();
    let resources = args.resources();
    let is_relevant = |acl: &Acl| {
        let covers = |(kind, name): &(ResourceKind, &str)| {
            let is_within = *kind == acl.kind
                && name.strip_suffix(ANY).is_some_and(|prefix| acl.name.starts_with(prefix));
            let kind = Some(*kind);
            let name = Some(name.replace(ESCAPED_STAR, ANY));
            is_within
                || AclFilter { kind, name, pattern: PatternFilter::Match, ..AclFilter::default() }
                    .fits(acl)
        };
        (users.is_empty() || users.iter().any(|user| applies_to_user(acl, user)))
            && (resources.is_empty() || resources.iter().any(covers))
    };

    let session = Session::open(ctx)?;
    let acls = session.block_on(session.client.admin().describe_acls())?;
    let mut report = Report::new(out, "acls");
    for acl in acls.iter().filter(|acl| is_relevant(acl)) {
        report.add(AclRow::of(acl));
    }
    report.finish()
}

/// Adds an ACL for each valid combination of user, resource and operation.
fn add(args: AddArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let users = args.filter.principals();
    let resources = args.filter.resources();
    let operations = &args.operation;
    if users.is_empty() {
        return Err(Failure::usage("no user specified")
            .hint("use --user NAME, or --user '*' for all users")
            .into());
    }
    if resources.is_empty() {
        return Err(Failure::usage("no resource specified")
            .hint("use --topic, --group, --txn-id or --cluster")
            .into());
    }

    let permission = if args.deny { Permission::Deny } else { Permission::Allow };
    let acls =
        combine(&users, &resources, operations, args.from.as_deref().unwrap_or(ANY), permission)?;
    let mut report = Report::new(out, "acls");
    let session = Session::open(ctx)?;
    session.block_on(check_subnets(&session.client.admin(), &acls))?;
    if args.dry_run {
        // CreateAcls has no validate-only mode. DescribeAcls at least fails if there is no
        // authorizer, or the user cannot describe ACLs.
        session.block_on(session.client.admin().describe_acls())?;
        for acl in &acls {
            report.add(AclRow::of(acl));
        }
        return report.finish();
    }
    for (acl, added) in session.block_on(session.client.admin().create_acls(&acls))? {
        match added {
            Ok(()) => report.add(AclRow::of(&acl)),
            Err(error) => report.fail(AclRow::of(&acl), error),
        }
    }
    report.finish()
}

/// Removes the ACLs that exactly match each given filter.
fn remove(args: RemoveArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let users = args.filter.principals();
    let resources = args.filter.resources();
    if users.is_empty() && resources.is_empty() && !args.all {
        return Err(Failure::usage("no ACL filter specified")
            .hint("use --user, --topic, --group, --txn-id or --cluster, or --all for every ACL")
            .into());
    }

    let session = Session::open_current(ctx)?;
    let admin = session.client.admin();
    let mut acls = session.block_on(admin.describe_acls())?;
    acls.retain(|acl| args.selects(acl, &users, &resources));
    if acls.is_empty() {
        let failure = Failure::failed(Code::UnknownAcl, "no matching ACL");
        return Err(failure.hint("list ACLs with 'klog acl list'").into());
    }

    let mut report = Report::new(out, "acls");
    report_unmatched(&acls, &users, &resources, &mut report);
    if args.dry_run {
        for acl in &acls {
            report.add(AclRow::of(acl));
        }
        return report.finish();
    }

    if !args.yes {
        for acl in &acls {
            out.info(acl.to_string());
        }
    }
    session.confirm(&format!("Remove {}?", count_of(acls.len() as u64, "ACL")), args.yes)?;
    for (acl, removed) in session.block_on(admin.delete_acls(&acls))? {
        match removed {
            Ok(()) => report.add(AclRow::of(&acl)),
            Err(error) => report.fail(AclRow::of(&acl), error),
        }
    }
    report.finish()
}

/// Reports each user and resource that none of `acls` is for. Otherwise a typo in one of several
/// names would silently leave its ACLs in place.
fn report_unmatched(
    acls: &[Acl],
    users: &[String],
    resources: &[(ResourceKind, &str)],
    report: &mut Report<impl Row>,
) {
    let unknown =
        |what: &str| Failure::failed(Code::UnknownAcl, format!("no matching ACL for {what}"));
    for user in users {
        if !acls.iter().any(|acl| is_for(acl, user)) {
            report.fail(PrincipalKey { principal: user }, unknown(user));
        }
    }
    for resource in resources {
        if !acls.iter().any(|acl| has_resource(acl, resource)) {
            let (kind, name) = resource;
            let failure = unknown(&format!("{} '{name}'", kind.name()));
            report.fail(ResourceKey { resource: kind.name(), name }, failure);
        }
    }
}

impl RemoveArgs {
    /// Returns whether `acl` matches every filter. `users` and `resources` are those of the flags.
    fn selects(&self, acl: &Acl, users: &[String], resources: &[(ResourceKind, &str)]) -> bool {
        (users.is_empty() || users.iter().any(|user| is_for(acl, user)))
            && (resources.is_empty()
                || resources.iter().any(|resource| has_resource(acl, resource)))
            && (self.operation.is_empty() || self.operation.contains(&acl.rule.operation))
            && self.from.as_deref().is_none_or(|host| host == acl.rule.host)
            && (!self.allow || acl.rule.permission == Permission::Allow)
            && (!self.deny || acl.rule.permission == Permission::Deny)
    }
}

impl FilterArgs {
    fn principals(&self) -> Vec<String> {
        self.user.iter().map(|user| principal_of(user)).collect()
    }

    /// Returns the resources with their names as given, including any `*`.
    fn resources(&self) -> Vec<(ResourceKind, &str)> {
        let kinds = [
            (ResourceKind::Topic, &self.topic),
            (ResourceKind::Group, &self.group),
            (ResourceKind::TransactionalId, &self.txn_id),
        ];
        let named = kinds
            .into_iter()
            .flat_map(|(kind, names)| names.iter().map(move |name| (kind, name.as_str())));
        named.chain(self.cluster.then_some((ResourceKind::Cluster, CLUSTER_NAME))).collect()
    }
}

/// Returns whether `acl` has exactly this resource pattern.
fn has_resource(acl: &Acl, (kind, name): &(ResourceKind, &str)) -> bool {
    *kind == acl.kind && *name == display_name(acl)
}

fn operation_parser() -> impl TypedValueParser<Value = AclOperation> {
    let names = "all read write create delete alter describe cluster-action describe-configs \
         alter-configs idempotent-write two-phase-commit";
    OperationNames(PossibleValuesParser::new(names.split(' ')))
        .try_map(|name| AclOperation::of_name(&name).ok_or("unknown operation"))
}

/// Lists klog's names of the operations, and accepts the spellings of other tools too.
#[derive(Clone)]
struct OperationNames(PossibleValuesParser);

impl TypedValueParser for OperationNames {
    type Value = String;

    fn parse_ref(
        &self,
        command: &clap::Command,
        arg: Option<&clap::Arg>,
        value: &OsStr,
    ) -> Result<String, clap::Error> {
        let operation = value.to_str().and_then(operation_named);
        let name = operation.map_or(value, |operation| OsStr::new(operation.name()));
        self.0.parse_ref(command, arg, name)
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        self.0.possible_values()
    }
}
