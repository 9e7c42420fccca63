//! `klog group config`.

use klog::client::{AlterConfig, AlterOp, ConfigEntry, ConfigResource, ErrorCode, Topics};
use serde::Serialize;

use crate::args::{self, KeyValue};
use crate::cmd::config_entry::{ConfigRow, assigned_values};
use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::error::hints::shell_quote;
use crate::error::{self, Code, Failure};
use crate::output::keys::NameKey;
use crate::output::report::{Report, Row, or_dash};
use crate::session::Session;

const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";
const DEAD_LETTERS_ENABLE: &str = "errors.deadletterqueue.group.enable";
const DEAD_LETTER_PREFIX: &str = "errors.deadletterqueue.topic.name.prefix";

#[derive(clap::Args)]
struct GetArgs {
    /// Group ID
    group: String,
    /// Config keys [default: all]
    key: Vec<String>,
}

#[derive(clap::Args)]
struct SetArgs {
    /// Group ID
    group: String,
    /// Config keys and values
    #[arg(value_name = "KEY=VALUE", required = true, value_parser = args::key_value)]
    value: Vec<KeyValue>,
    /// Show the changes without making them
    #[arg(long)]
    dry_run: bool,
}

#[derive(clap::Args)]
struct UnsetArgs {
    /// Group ID
    group: String,
    /// Config keys
    #[arg(required = true)]
    key: Vec<String>,
    /// Show the changes without making them
    #[arg(long)]
    dry_run: bool,
}

#[derive(Serialize)]
struct ChangeRow<'a> {
    name: &'a str,
    /// `None` resets the config.
    value: Option<&'a str>,
}

impl Row for ChangeRow<'_> {
    const HEADERS: &'static [&'static str] = &["setting", "value"];

    fn cells(&self) -> Vec<String> {
        vec![self.name.to_owned(), or_dash(self.value)]
    }
}

pub fn command() -> Subcommand {
    Subcommand::group("config", "Show and change group configs")
        .details("Configs can be set before the group exists, and remain after it is deleted.")
        .examples(&[(
            "klog group config set workers share.isolation.level=read_committed",
            "Hide aborted records from a share group",
        )])
        .acls(&[(Resource::Group, "alter-configs")])
        .complete_configs(klog::internal::config::Scope::Group)
        .subcommands([get_command(), set_command(), unset_command()])
}

fn get_command() -> Subcommand {
    Subcommand::new("get", "Show config values and their sources", get)
        .examples(&[("klog group config get workers", "Show all configs of the group")])
        .acls(&[(Resource::Group, "describe-configs")])
}

fn set_command() -> Subcommand {
    Subcommand::new("set", "Set group configs", set).examples(&[
        (
            "klog group config set workers share.delivery.count.limit=10",
            "Deliver each record up to ten times",
        ),
        (
            "klog group config set workers errors.deadletterqueue.topic.name=dlq.jobs",
            "Write failed records to a dead-letter topic",
        ),
    ])
}

fn unset_command() -> Subcommand {
    Subcommand::new("unset", "Reset group configs to their defaults", unset).examples(&[(
        "klog group config unset workers share.delivery.count.limit",
        "Use the broker's delivery limit",
    )])
}

fn get(args: GetArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let group = args.group.as_str();
    let keys = args::unique(&args.key);
    let session = Session::open(ctx)?;
    let entries = session.block_on(session.client.admin().group_configs(group))?;
    let mut report = Report::new(out, "configs");
    for entry in
        entries.iter().filter(|entry| keys.is_empty() || keys.contains(&entry.name.as_str()))
    {
        report.add(ConfigRow::of(entry));
    }
    for key in keys.into_iter().filter(|key| entries.iter().all(|entry| entry.name != *key)) {
        let failure =
            Failure::failed(Code::UnknownSetting, format!("unknown group config '{key}'"));
        report.fail(
            NameKey { name: key },
            failure.hint(format!(
                "to list configs, run: klog group config get {}",
                shell_quote(group)
            )),
        );
    }
    report.finish()
}

fn set(args: SetArgs, ctx: &Context) -> anyhow::Result<()> {
    alter(
        ctx,
        &args.group,
        args.value.iter().map(|(key, value)| (key.as_str(), Some(value.as_str()))).collect(),
        args.dry_run,
    )
}

fn unset(args: UnsetArgs, ctx: &Context) -> anyhow::Result<()> {
    alter(
        ctx,
        &args.group,
        args::unique(&args.key).into_iter().map(|key| (key, None)).collect(),
        args.dry_run,
    )
}

fn alter(
    ctx: &Context,
    group: &str,
    values: Vec<(&str, Option<&str>)>,
    dry_run: bool,
) -> anyhow::Result<()> {
    let mut changes = Vec::new();
    let mut report = Report::new(ctx.out, "configs");
    let topic = values
        .iter()
        .find(|(key, _)| *key == DEAD_LETTER_TOPIC)
        .and_then(|(_, value)| value.map(str::trim));
    for (key, value) in values {
        changes.push(AlterConfig {
            name: key.to_owned(),
            op: value.map_or(AlterOp::Delete, |value| AlterOp::Set(value.to_owned())),
        });
        report.add(ChangeRow { name: key, value });
    }

    let session = Session::open(ctx)?;
    session
        .block_on(session.client.admin().alter_group_configs(group, &changes, dry_run))
        .map_err(|error| error::from_config_request(error, None, assigned_values(&changes)))?;
    if let Some(topic) = topic
        && !topic.is_empty()
        && let Some(problem) = dead_letter_problem(&session, topic)
    {
        ctx.out.warn(format!("the group cannot write dead letters: {problem}"));
    }
    report.finish()
}

/// Explains why brokers will not write dead letters to `topic`. They accept the config regardless,
/// and only log the problem. Errors are ignored, because a user may be allowed to alter the group
/// but not to describe the topic or the brokers.
fn dead_letter_problem(session: &Session, topic: &str) -> Option<String> {
    let admin = session.client.admin();
    let value = |entries: &[ConfigEntry], name: &str| {
        entries.iter().find(|entry| entry.name == name)?.value.clone()
    };
    let cluster = session.block_on(admin.live_metadata(Topics::None)).ok()?;
    let broker = *cluster.brokers.keys().next()?;
    let broker_configs = session
        .block_on(admin.try_configs_of(ConfigResource::broker(broker), false))
        .unwrap_or_default();
    if let Some(prefix) =
        value(&broker_configs, DEAD_LETTER_PREFIX).filter(|prefix| !topic.starts_with(prefix))
    {
        return Some(format!("the topic's name must start with '{prefix}' ({DEAD_LETTER_PREFIX})"));
    }

    let fix = match session.block_on(admin.topic_configs(topic)) {
        Ok(entries) if value(&entries, DEAD_LETTERS_ENABLE)? == "false" => {
            format!("does not accept them; run: klog topic config set {}", shell_quote(topic))
        }
        Err(error)
            if error.code() == Some(ErrorCode::UnknownTopicOrPartition)
                && value(&broker_configs, "errors.deadletterqueue.auto.create.topics.enable")?
                    == "false" =>
        {
            format!("does not exist; run: klog topic create {} -c", shell_quote(topic))
        }
        Ok(_) | Err(_) => return None,
    };
    Some(format!("topic '{topic}' {fix} {DEAD_LETTERS_ENABLE}=true"))
}
