//! `klog topic config`.

use std::time::{Duration, Instant};

use klog::client::{AlterConfig, AlterOp, ClientError, ConfigEntry, ConfigResource, ConfigSource};
use klog::internal::config::Scope as ConfigScope;
use klog::internal::tools::admin::ineffective::note_ineffective_configs;
use klog::internal::tools::admin::retention::LossCheck;
use klog::internal::tools::admin::state_topics;
use klog::internal::tools::admin::topic_config::{
    affects_retention, effective, effective_after, value_after, values_equal,
};
use klog::types::TopicName;
use serde::Serialize;

use super::DETAILS_TIMEOUT;
use crate::args::{self, ConfirmArgs, KeyValue, items};
use crate::cmd::config_entry::{ConfigRow, assigned_values};
use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::error::{self, Code, Failure};
use crate::output::Output;
use crate::output::keys::NameKey;
use crate::output::report::{Report, Row};
use crate::session::Session;

/// The interval for polling until a change is visible.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(clap::Args)]
struct GetArgs {
    /// Topic name
    topic: String,
    /// Config keys [default: all]
    key: Vec<String>,
}

#[derive(clap::Args)]
struct SetArgs {
    /// Topic name
    topic: String,
    /// Config keys and values
    #[arg(value_name = "KEY=VALUE", required = true, value_parser = args::key_value)]
    value: Vec<KeyValue>,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

#[derive(clap::Args)]
struct UnsetArgs {
    /// Topic name
    topic: String,
    /// Config keys
    #[arg(required = true)]
    key: Vec<String>,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

/// A config with the value that a dry run would give it.
#[derive(Serialize)]
struct PlannedRow {
    #[serde(flatten)]
    current: ConfigRow,
    /// `None` if the topic would inherit the brokers' value.
    to: Option<String>,
}

impl Row for PlannedRow {
    const HEADERS: &'static [&'static str] = &["setting", "value", "source", "would be"];

    fn cells(&self) -> Vec<String> {
        let mut cells = self.current.cells();
        cells.push(self.to.as_deref().unwrap_or("(the brokers')").to_owned());
        cells
    }
}

pub fn command() -> Subcommand {
    Subcommand::group("config", "Show and change topic configs")
        .details("A change asks for confirmation if it would delete records that the topic holds.")
        .examples(&[(
            "klog topic config set orders cleanup.policy=compact",
            "Enable log compaction",
        )])
        .acls(&[(Resource::Topic, "describe alter-configs")])
        .complete_configs(ConfigScope::Topic)
        .subcommands([
            get_command(),
            set_command(),
            unset_command(),
            append_command(),
            subtract_command(),
        ])
}

fn get_command() -> Subcommand {
    Subcommand::new("get", "Show config values and their sources", get)
        .examples(&[(
            "klog topic config get orders retention.ms",
            "Show the retention time and where it is set",
        )])
        .acls(&[(Resource::Topic, "describe describe-configs"), (Resource::Cluster, "describe")])
}

fn set_command() -> Subcommand {
    Subcommand::new("set", "Set topic configs", |args, ctx| apply(args, ctx, AlterOp::Set))
        .examples(&[(
            "klog topic config set orders retention.ms=1h",
            "Retain records for one hour",
        )])
}

fn unset_command() -> Subcommand {
    Subcommand::new("unset", "Reset topic configs to their defaults", unset).examples(&[(
        "klog topic config unset orders retention.ms",
        "Use the broker's default retention",
    )])
}

fn append_command() -> Subcommand {
    Subcommand::new("append", "Add values to list configs", |args, ctx| {
        apply(args, ctx, AlterOp::Append)
    })
    .examples(&[(
        "klog topic config append orders cleanup.policy=compact",
        "Add compaction to the cleanup policy",
    )])
}

fn subtract_command() -> Subcommand {
    Subcommand::new("subtract", "Remove values from list configs", |args, ctx| {
        apply(args, ctx, AlterOp::Subtract)
    })
    .examples(&[(
        "klog topic config subtract orders cleanup.policy=delete",
        "Stop deleting segments by age or size",
    )])
}

fn get(args: GetArgs, ctx: &Context) -> anyhow::Result<()> {
    let session = Session::open(ctx)?;
    let entries = session.topic_configs(&args.topic)?;
    show(&entries, ctx.out, &args.topic, &Vec::from_iter(args.key.iter().map(String::as_str)))
}

/// Prints the configs in `keys`, or all if it is empty.
fn show(entries: &[ConfigEntry], out: Output, topic: &str, keys: &[&str]) -> anyhow::Result<()> {
    let mut report = Report::new(out, "configs");
    for entry in
        entries.iter().filter(|entry| keys.is_empty() || keys.contains(&entry.name.as_str()))
    {
        report.add(ConfigRow::of(entry));
    }
    for key in keys.iter().filter(|key| !entries.iter().any(|entry| entry.name == **key)) {
        report.fail(NameKey { name: key }, unknown_config(topic, key));
    }
    report.finish()
}

fn unknown_config(topic: &str, key: &str) -> Failure {
    Failure::failed(Code::UnknownSetting, format!("unknown topic config '{key}'"))
        .hint(format!("list configs with 'klog topic config get {topic}'"))
}

fn apply(args: SetArgs, ctx: &Context, op: fn(String) -> AlterOp) -> anyhow::Result<()> {
    let changes: Vec<_> =
        args.value.into_iter().map(|(name, value)| AlterConfig { name, op: op(value) }).collect();
    alter(ctx, &args.topic, &changes, args.confirm)
}

fn unset(args: UnsetArgs, ctx: &Context) -> anyhow::Result<()> {
    let changes: Vec<_> =
        args.key.into_iter().map(|name| AlterConfig { name, op: AlterOp::Delete }).collect();
    alter(ctx, &args.topic, &changes, args.confirm)
}

/// Applies the changes atomically, then prints the new values.
fn alter(
    ctx: &Context,
    topic: &str,
    changes: &[AlterConfig],
    confirm: ConfirmArgs,
) -> anyhow::Result<()> {
    let out = ctx.out;
    let ConfirmArgs { yes, dry_run } = confirm;
    let session = Session::open_current(ctx)?;
    let send = |validate_only| {
        let admin = session.client.admin();
        let resource = ConfigResource::topic(topic);
        session.block_on(admin.alter_configs(&resource, changes, validate_only)).map_err(|error| {
            error::from_config_request(error, Some(ConfigScope::Topic), assigned_values(changes))
        })
    };

    let may_ask = (dry_run || !yes) && changes.iter().any(|it| affects_retention(&it.name));
    if may_ask || dry_run {
        send(true)?;
    }
    if may_ask && let Some(question) = loss_question(&session, topic, changes)? {
        session.confirm_or_preview(&question, confirm, &[topic].into())?;
    }
    if !dry_run {
        send(false)?;
    }

    let described =
        session.block_on(session.client.admin().configs_of(ConfigResource::topic(topic), true));
    note_ineffective_configs(
        described.as_deref().unwrap_or_default(),
        &out,
        assigned_values(changes),
    );
    if dry_run {
        return show_plan(&described?, out, topic, changes);
    }
    show_applied(&session, topic, changes, out)
}

/// Prints the new values, once the broker reports them.
fn show_applied(
    session: &Session,
    topic: &str,
    changes: &[AlterConfig],
    out: Output,
) -> anyhow::Result<()> {
    let mut entries = match session.topic_configs(topic) {
        Err(error) if error.is_unsupported() => {
            out.info(format!("the config was changed, but cannot be shown: {error}"));
            return show(&[], out, topic, &[]);
        }
        entries => entries?,
    };
    // Brokers apply the change at different times. Poll, so that an old value is not shown as the
    // result.
    let deadline = Instant::now() + DETAILS_TIMEOUT;
    while !changes.iter().all(|change| is_applied(change, &entries)) && Instant::now() < deadline {
        session.block_on(async { tokio::time::sleep(POLL_INTERVAL).await });
        entries = session.topic_configs(topic)?;
    }
    if !changes.iter().all(|change| is_applied(change, &entries)) {
        out.info(
            "the config was changed, but the broker reports another value: it normalized the \
             value or has not applied it yet",
        );
    }

    let keys: Vec<&str> = changes.iter().map(|change| change.name.as_str()).collect();
    show(&entries, out, topic, &keys)
}

/// Returns the question to ask if the changes would delete existing records.
fn loss_question(
    session: &Session,
    topic: &str,
    changes: &[AlterConfig],
) -> anyhow::Result<Option<String>> {
    let name = TopicName::new(topic).map_err(ClientError::from)?;
    let info = session.block_on(session.client.refresh_topic(&name, false))?;
    let entries = match session.topic_configs(topic) {
        Err(error) if error.is_unsupported() => Vec::new(),
        entries => entries?,
    };
    let after = effective_after(&entries, changes);
    let loss = LossCheck::new(&session.client);
    let deleting = session.block_on(loss.deleting_configs(&info, &effective(&entries), &after));
    if deleting.is_empty() {
        return Ok(None);
    }

    // The brokers do not always report the value that replaces an override.
    let assignment = |name: &&str| {
        if changes.iter().any(|change| change.name == *name && change.op == AlterOp::Delete) {
            return Some(format!("the default {name}"));
        }
        Some(format!("{name}={}", after.get(*name)?))
    };
    let configs = Vec::from_iter(deleting.iter().filter_map(assignment)).join(" and ");
    let state = state_topics::dependents(&name).map(|text| format!("{text}. ")).unwrap_or_default();
    Ok(Some(format!(
        "{state}With {configs}, the brokers may delete existing records of topic '{topic}'. \
         Apply the change?"
    )))
}

/// Prints the current and the planned values.
fn show_plan(
    entries: &[ConfigEntry],
    out: Output,
    topic: &str,
    changes: &[AlterConfig],
) -> anyhow::Result<()> {
    let mut report = Report::new(out, "configs");
    for change in changes {
        let Some(entry) = entries.iter().find(|entry| entry.name == change.name) else {
            report.fail(NameKey { name: &change.name }, unknown_config(topic, &change.name));
            continue;
        };
        let to = value_after(entry, &change.op);
        report.add(PlannedRow { current: ConfigRow::of(entry), to });
    }
    report.finish()
}

/// Returns whether `entries` reflect the change. This can be a false negative if the broker
/// normalized the value.
fn is_applied(change: &AlterConfig, entries: &[ConfigEntry]) -> bool {
    let Some(entry) = entries.iter().find(|entry| entry.name == change.name) else { return true };
    let now = entry.value.as_deref().unwrap_or_default();
    let has = |item: &str| items(now).any(|present| present == item);
    match &change.op {
        AlterOp::Set(value) => values_equal(&change.name, now, value),
        AlterOp::Delete => entry.source != ConfigSource::Topic,
        AlterOp::Append(added) => items(added).all(has),
        AlterOp::Subtract(removed) => !items(removed).any(has),
    }
}
