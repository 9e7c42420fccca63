//! `klog user`: manages SCRAM credentials.

mod password;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use klog::client::{Mechanism, ScramCredential};
use klog::internal::tools::admin::users;
use klog::internal::tools::apply::own_user;
use serde::Serialize;

pub use self::password::new_password;

use crate::error::hints::shell_quote;
use crate::error::{Code, Failure};
use crate::output::report::{Report, Row, count_of};

use crate::args::{self, ConfirmArgs, InvalidValue};
use crate::command::{Resource, Scope, Subcommand};
use crate::context::Context;
use crate::session::Session;

#[derive(clap::Args)]
struct ListArgs {
    /// User names [default: all]
    user: Vec<String>,
}

#[derive(clap::Args)]
struct SetArgs {
    /// User name
    user: String,
    /// SCRAM-SHA-256 or SCRAM-SHA-512 [default: both]
    #[arg(long, value_name = "NAME", value_parser = mechanism_parser())]
    mechanism: Option<Mechanism>,
    /// SCRAM iteration count, 4096 to 16384
    ///
    /// Defaults to the user's current count, or 4096.
    #[arg(long, value_name = "N", value_parser = parse_iterations)]
    iterations: Option<i32>,
    /// Read the password from the first line of stdin
    #[arg(long)]
    password_stdin: bool,
}

#[derive(clap::Args)]
struct DeleteArgs {
    /// User names
    #[arg(required = true)]
    user: Vec<String>,
    /// SCRAM-SHA-256 or SCRAM-SHA-512 [default: both]
    #[arg(long, value_name = "NAME", value_parser = mechanism_parser())]
    mechanism: Option<Mechanism>,
    /// Keep the allow ACLs that name the users
    #[arg(long)]
    keep_acls: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

#[derive(Serialize)]
struct CredentialRow {
    user: String,
    mechanism: &'static str,
    iterations: i32,
}

impl CredentialRow {
    fn new(user: &str, credential: ScramCredential) -> Self {
        CredentialRow {
            user: user.to_owned(),
            mechanism: credential.mechanism.name(),
            iterations: credential.iterations,
        }
    }
}

impl Row for CredentialRow {
    const HEADERS: &'static [&'static str] = &["user", "mechanism", "iterations"];

    fn cells(&self) -> Vec<String> {
        vec![self.user.clone(), self.mechanism.to_owned(), self.iterations.to_string()]
    }
}

#[derive(Serialize)]
struct DeleteRow<'a> {
    user: &'a str,
    mechanism: &'static str,
    /// False in a dry run.
    deleted: bool,
}

impl Row for DeleteRow<'_> {
    const HEADERS: &'static [&'static str] = &["user", "mechanism", "result"];

    fn cells(&self) -> Vec<String> {
        let result = if self.deleted { "deleted" } else { "would be deleted" };
        vec![self.user.to_owned(), self.mechanism.to_owned(), result.to_owned()]
    }
}

#[derive(Serialize)]
struct UserKey<'a> {
    user: &'a str,
}

pub fn command() -> Subcommand {
    Subcommand::group("user", "Manage SCRAM users")
        .examples(&[
            ("klog user create alice", "Create a user, prompting for the password"),
            ("klog user list", "List all users"),
        ])
        .acls(&[(Resource::Cluster, "alter")])
        .scope(Scope::Brokers)
        .subcommands([list_command(), create_command(), password_command(), delete_command()])
}

fn list_command() -> Subcommand {
    Subcommand::new("list", "List users with their SCRAM mechanisms and iteration counts", list)
        .examples(&[("klog user list", "List all users")])
        .acls(&[(Resource::Cluster, "describe")])
}

fn create_command() -> Subcommand {
    Subcommand::new("create", "Create a user", |args, ctx| set(args, ctx, true))
        .details(
            "The password comes from stdin (--password-stdin), KLOG_NEW_PASSWORD or a prompt. \
             Only a salted hash is sent to the brokers.",
        )
        .examples(&[(
            "pass show alice | klog user create alice --password-stdin",
            "Read the password from a password manager",
        )])
}

fn password_command() -> Subcommand {
    Subcommand::new("password", "Change a user's password", |args, ctx| set(args, ctx, false))
        .details(
            "The password comes from stdin (--password-stdin), KLOG_NEW_PASSWORD or a prompt. \
             Only a salted hash is sent to the brokers.",
        )
        .examples(&[(
            "klog user password alice --password-stdin < secret",
            "Read the new password from a file",
        )])
}

fn delete_command() -> Subcommand {
    Subcommand::new("delete", "Delete users, or their credentials for one mechanism", delete)
        .details(
            "A user who loses the last credential also loses the allow ACLs that name it, so that \
             a later user of that name starts without rights. Deny ACLs and quotas are kept.\n\n\
             klog brokers close the users' connections. Apache \
             Kafka does so only after connections.max.reauth.ms, if that is set.",
        )
        .examples(&[(
            "klog user delete alice --dry-run",
            "Show which credentials would be deleted",
        )])
}

fn list(args: ListArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let users = Vec::from_iter(args::unique(&args.user).into_iter().map(str::to_owned));
    let session = Session::open(ctx)?;
    let mut report = Report::new(out, "users");
    for (user, credentials) in session.block_on(session.client.admin().describe_users(&users))? {
        match credentials {
            Ok(credentials) => {
                for credential in credentials {
                    report.add(CredentialRow::new(&user, credential));
                }
            }
            Err(error) => report.fail(UserKey { user: &user }, error),
        }
    }
    report.finish()
}

/// Sets a password. The user must not exist if `is_new` is set, and must exist otherwise.
fn set(args: SetArgs, ctx: &Context, is_new: bool) -> anyhow::Result<()> {
    let out = ctx.out;
    let user = args.user.as_str();
    let iterations = args.iterations;
    if is_new && let Some(name) = user.strip_prefix("User:") {
        let failure = Failure::usage(format!(
            "invalid user name '{user}': the 'User:' prefix is only for ACL principals"
        ));
        return Err(failure.hint(format!("run: klog user create {}", shell_quote(name))).into());
    }

    let session = Session::open_current(ctx)?;
    let admin = session.client.admin();
    let existing = session.block_on(users::fetch_credentials(&admin, user))?;
    if is_new && !existing.is_empty() {
        let failure = Failure::failed(Code::UserExists, format!("user '{user}' already exists"));
        return Err(failure
            .hint(format!("to change the password, run: klog user password {}", shell_quote(user)))
            .into());
    }
    if !is_new && existing.is_empty() {
        let failure = Failure::failed(Code::UnknownUser, format!("user '{user}' does not exist"));
        return Err(failure
            .hint(format!("to create the user, run: klog user create {}", shell_quote(user)))
            .into());
    }

    if !is_new {
        check_not_needed(&session, &[user])?;
    }

    let password = new_password(user, Some(args.password_stdin))?;
    let credentials = users::new_credentials(&existing, args.mechanism, iterations);
    session.block_on(users::set_password(&admin, user, &credentials, &password, &out))?;
    for remaining in existing
        .iter()
        .filter(|existing| args.mechanism.is_some_and(|only| only != existing.mechanism))
    {
        out.warn(format!(
            "user '{user}' can still authenticate with the old password using {}",
            remaining.mechanism.name()
        ));
    }
    let mut report = Report::new(out, "users");
    for credential in credentials {
        report.add(CredentialRow::new(user, credential));
    }
    report.finish()
}

/// Fails for the user with which a local cluster's own commands sign in.
fn check_not_needed(session: &Session, users: &[&str]) -> Result<(), Failure> {
    let local = session.local_cluster();
    let reason = users.iter().find_map(|user| local.as_ref()?.needs_user(user));
    reason.map_or(Ok(()), |reason| Err(Failure::failed(Code::LockedOut, reason)))
}

fn delete(args: DeleteArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let users = args::unique(&args.user);
    let only = args.mechanism;
    let session = Session::open(ctx)?;
    let admin = session.client.admin();
    let dry_run = args.confirm.dry_run;
    let mut acls = Vec::new();
    for user in &users {
        let fetch = users::orphaned_acls(&admin, user, only);
        acls.push(if args.keep_acls { Vec::new() } else { session.block_on(fetch)? });
    }
    for note in session.block_on(users::keep_last_acls(&session.client, &mut acls))? {
        out.warn(note);
    }
    check_not_needed(&session, &users)?;
    let own = own_user(&session.client);
    if let Some((user, _)) = users
        .iter()
        .zip(&acls)
        .find(|(user, acls)| own.as_deref() == Some(**user) && !acls.is_empty())
    {
        let message = format!(
            "cannot delete '{user}', who runs this command and could then not delete its ACLs"
        );
        return Err(Failure::failed(Code::LockedOut, message)
            .hint("sign in as another user")
            .into());
    }
    let listed: Vec<String> = acls.iter().flatten().map(ToString::to_string).collect();
    let with_acls = match listed.len() {
        0 => String::new(),
        count => format!(" and {} ({})", count_of(count as u64, "ACL"), listed.join("; ")),
    };
    if !dry_run {
        session.confirm(&format!("Delete {}{with_acls}?", users.join(", ")), args.confirm.yes)?;
    }

    let mut report = Report::new(out, "users");
    for (user, acls) in users.into_iter().zip(acls) {
        let deletion = async {
            let removed = users::delete(&admin, user, only, dry_run).await?;
            if !dry_run {
                users::delete_acls(&admin, user, &acls).await?;
            }
            for acl in &acls {
                out.info(format!(
                    "{} the ACL: {acl}",
                    if dry_run { "would delete" } else { "deleted" }
                ));
            }
            anyhow::Ok(removed)
        };
        match session.block_on(deletion) {
            Ok(removed) if removed.is_empty() => {
                let suffix = only.map_or(String::new(), |only| format!(" for {only}"));
                let failure = Failure::failed(
                    Code::UnknownUser,
                    format!("user '{user}' does not exist{suffix}"),
                );
                report.fail(UserKey { user }, failure.hint("list users with 'klog user list'"));
            }
            Ok(removed) => {
                for mechanism in removed {
                    report.add(DeleteRow { user, mechanism: mechanism.name(), deleted: !dry_run });
                }
            }
            Err(error) => report.fail(UserKey { user }, error),
        }
    }
    report.finish()
}

fn mechanism_parser() -> impl TypedValueParser<Value = Mechanism> {
    PossibleValuesParser::new(["SCRAM-SHA-256", "SCRAM-SHA-512"])
        .try_map(|name| Mechanism::of_name(&name).ok_or("unknown mechanism"))
}

fn parse_iterations(text: &str) -> Result<i32, InvalidValue> {
    let min = Mechanism::ITERATIONS_MIN;
    let max = Mechanism::ITERATIONS_MAX;
    Some(args::integer(text)?)
        .filter(|count| (min..=max).contains(count))
        .ok_or_else(|| InvalidValue::new(format!("expected {min} to {max}")))
}
