//! `klog quota`: manages client quotas by user, client id and IP address.

use klog::client::QuotaOwner;
use klog::internal::config::without_separators;
use klog::internal::tools::admin::quotas::{check_names, describe_entity};
use serde::Serialize;

use crate::args;
use crate::command::{Names, Resource, Scope, Subcommand};
use crate::context::Context;
use crate::error::{Code, Failure};
use crate::output::report::{Report, Row, or_dash};
use crate::session::Session;

const KEYS: &[&str] = &[
    "producer_byte_rate",
    "consumer_byte_rate",
    "request_percentage",
    "controller_mutation_rate",
    "connection_creation_rate",
];

#[derive(clap::Args)]
struct EntityArgs {
    /// Quota for this user
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Default quota for users without their own
    #[arg(long)]
    user_defaults: bool,
    /// Quota for this client ID
    #[arg(long, value_name = "NAME")]
    client_id: Option<String>,
    /// Default quota for client IDs without their own
    #[arg(long)]
    client_defaults: bool,
    /// Quota for this IP address
    #[arg(long, value_name = "ADDRESS")]
    ip: Option<String>,
    /// Default quota for IP addresses without their own
    #[arg(long)]
    ip_defaults: bool,
}

#[derive(clap::Args)]
struct SetArgs {
    /// Quota keys and values
    ///
    /// 'klog quota --help' lists the keys.
    #[arg(value_name = "KEY=VALUE", required = true, value_parser = parse_limit)]
    limit: Vec<(String, f64)>,
    #[command(flatten)]
    entity: EntityArgs,
    /// Validate the change without making it
    #[arg(long)]
    dry_run: bool,
}

#[derive(clap::Args)]
struct RemoveArgs {
    /// Quota keys [default: all]
    #[arg(value_name = "KEY")]
    limit: Vec<String>,
    #[command(flatten)]
    entity: EntityArgs,
    /// Validate the change without making it
    #[arg(long)]
    dry_run: bool,
}

#[derive(Serialize)]
struct QuotaRow {
    of: QuotaOwner,
    limit: String,
    /// `None` for a quota that was removed.
    value: Option<f64>,
}

impl QuotaRow {
    fn new(entity: &QuotaOwner, limit: &str, value: Option<f64>) -> Self {
        QuotaRow { of: entity.clone(), limit: limit.to_owned(), value }
    }
}

impl Row for QuotaRow {
    const HEADERS: &'static [&'static str] = &["user", "client id", "ip", "limit", "value"];

    fn cells(&self) -> Vec<String> {
        let component = |kind: &str| {
            or_dash(self.of.get(kind).map(|name| name.as_deref().unwrap_or("(default)")))
        };
        vec![
            component("user"),
            component("client-id"),
            component("ip"),
            self.limit.clone(),
            or_dash(self.value),
        ]
    }
}

pub fn command() -> Subcommand {
    Subcommand::group("quota", "Manage client quotas")
        .details(
            "Quota keys:\nproducer_byte_rate        bytes produced per second\n\
             consumer_byte_rate        bytes fetched per second\n\
             request_percentage        percentage of one thread's time\n\
             controller_mutation_rate  partitions created or deleted per second\n\
             connection_creation_rate  connections per second (IP addresses only)\n\n\
             Quotas apply per broker. If several match a client, the most specific wins: user and \
             client ID together, then user, then client ID. As in Kafka, rates are measured over \
             the last 11 s, so a client can exceed its quota if a single request uses several \
             seconds of it.",
        )
        .examples(&[
            (
                "klog quota set --user alice producer_byte_rate=1048576",
                "Limit alice to producing 1 MiB/s",
            ),
            (
                "klog quota set --client-defaults request_percentage=200",
                "Limit each client ID to the time of two threads",
            ),
        ])
        .acls(&[(Resource::Cluster, "alter-configs")])
        .scope(Scope::Brokers)
        .complete("limit", Names::Fixed(KEYS))
        .subcommands([list_command(), set_command(), remove_command()])
}

fn list_command() -> Subcommand {
    Subcommand::new("list", "List quotas", list)
        .examples(&[("klog quota list --client-id batch", "Show the quotas of one client ID")])
        .acls(&[(Resource::Cluster, "describe-configs")])
}

fn set_command() -> Subcommand {
    Subcommand::new("set", "Set quotas", set).examples(&[(
        "klog quota set producer_byte_rate=1048576 --client-id batch",
        "Limit the client ID 'batch' to producing 1 MiB/s",
    )])
}

fn remove_command() -> Subcommand {
    Subcommand::new("remove", "Remove quotas", remove)
        .examples(&[("klog quota remove --client-id batch", "Remove all quotas of one client ID")])
}

fn list(args: EntityArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let entity = args.filter()?;
    let session = Session::open(ctx)?;
    let mut report = Report::new(out, "quotas");
    for (entity, limits) in session.block_on(session.client.admin().describe_quotas(&entity))? {
        for (key, value) in &limits {
            report.add(QuotaRow::new(&entity, key, Some(*value)));
        }
    }
    report.finish()
}

fn parse_limit(text: &str) -> Result<(String, f64), Failure> {
    let (key, value) = args::key_value(text)?;
    Ok((
        key,
        without_separators(&value).parse().map_err(|_| {
            Failure::usage(format!("invalid quota '{text}': '{value}' is not a number"))
        })?,
    ))
}

fn set(args: SetArgs, ctx: &Context) -> anyhow::Result<()> {
    let entity = args.entity.required()?;
    check_names(&entity)?;
    let limits: Vec<_> = args.limit.into_iter().map(|(key, value)| (key, Some(value))).collect();
    let session = Session::open(ctx)?;
    alter(&session, &entity, &limits, args.dry_run)
}

fn remove(args: RemoveArgs, ctx: &Context) -> anyhow::Result<()> {
    let entity = args.entity.required()?;
    let mut keys = args.limit;
    let session = Session::open_current(ctx)?;
    let current = session.block_on(session.client.admin().describe_quotas(&entity))?;
    // Every result matches the filter. Compare only the number of components, because the broker
    // may normalize an IP address.
    let current = current
        .into_iter()
        .find(|(owner, _)| owner.len() == entity.len())
        .map(|(_, limits)| limits)
        .unwrap_or_default();
    let unset_key = keys.iter().map(String::as_str).find(|key| !current.contains_key(*key));
    if unset_key.is_some() || current.is_empty() {
        let missing = unset_key.unwrap_or("quota");
        let failure = Failure::failed(
            Code::NoQuota,
            format!("{} has no {missing}", describe_entity(&entity)),
        );
        return Err(failure.hint("list quotas with 'klog quota list'").into());
    }

    if keys.is_empty() {
        keys = current.into_keys().collect();
    }
    alter(
        &session,
        &entity,
        &keys.into_iter().map(|key| (key, None)).collect::<Vec<_>>(),
        args.dry_run,
    )
}

fn alter(
    session: &Session,
    entity: &QuotaOwner,
    limits: &[(String, Option<f64>)],
    dry_run: bool,
) -> anyhow::Result<()> {
    session.block_on(session.client.admin().alter_quotas(entity, limits, dry_run))?;
    let mut report = Report::new(session.out, "quotas");
    for (key, value) in limits {
        report.add(QuotaRow::new(entity, key, *value));
    }
    report.finish()
}

impl EntityArgs {
    /// Returns the entity components on the command line, which may be none.
    fn filter(&self) -> Result<QuotaOwner, Failure> {
        let mut entity = QuotaOwner::new();
        for (kind, name, default_flag, is_default) in [
            ("user", &self.user, "user-defaults", self.user_defaults),
            ("client-id", &self.client_id, "client-defaults", self.client_defaults),
            ("ip", &self.ip, "ip-defaults", self.ip_defaults),
        ] {
            if name.is_some() && is_default {
                return Err(Failure::usage(format!(
                    "--{kind} and --{default_flag} are mutually exclusive"
                )));
            }
            if name.is_some() || is_default {
                entity.insert(kind.to_owned(), name.clone());
            }
        }
        Ok(entity)
    }

    fn required(&self) -> Result<QuotaOwner, Failure> {
        let hint = "use --user, --client-id, --ip, or a default such as --user-defaults";
        Some(self.filter()?)
            .filter(|entity| !entity.is_empty())
            .ok_or_else(|| Failure::usage("no quota entity specified").hint(hint))
    }
}
