//! Shows and changes the configs of topics and brokers.

use axum::response::Response;
use serde_json::{Value, json};

use super::topics;
use crate::client::{
    Admin, AlterConfig, AlterOp, ConfigEntry, ConfigKind, ConfigResource, ConfigSource, Topics,
};
use crate::console::command::CommandLine;
use crate::console::error::{PageError, Result};
use crate::console::request::PageRequest;
use crate::console::{render, table, topology};
use crate::tools::admin::topic_config::{
    DESCRIBE_TIMEOUT, is_set_by, lowers_retention, may_retain_less, policy_of, value_after,
};
use crate::types::BrokerId;
use crate::types::OrderBy as _;

pub async fn list(request: &PageRequest) -> Result<Response> {
    let (mut entries, mut context) = fetch(request).await?;
    entries.retain(|entry| request.filter_matches(&entry.name));
    entries.order_by_key(|entry| {
        (
            !is_override(request, entry),
            entry.source == ConfigSource::Default && !request.has("topic"),
        )
    });
    context["configs"] = json!(table::sorted(
        request,
        entries.iter().map(|entry| describe(request, entry)).collect()
    ));
    render::page(request, "configs", context)
}

pub async fn form(request: &PageRequest) -> Result<Response> {
    let (entries, mut context) = fetch(request).await?;
    context["config"] = describe(request, selected(request, &entries)?);
    render::page(request, "config", context)
}

/// Fetches the configs of the topic or broker that the URL names. Also returns the context that its
/// pages share.
async fn fetch(request: &PageRequest) -> Result<(Vec<ConfigEntry>, Value)> {
    let with_config = |command: CommandLine| {
        if request.has("config") { command.arg(request.text("config")) } else { command }
    };
    let (resource, context) = if request.has("topic") {
        let name = topics::find(request).await?.name;
        let command = with_config(request.command("topic config get").arg(&name));
        (
            ConfigResource::topic(name.as_str()),
            json!({ "command": command, "path": format!("topics/{name}/configs") }),
        )
    } else {
        let brokers = fetch_live_brokers(request).await?;
        let broker = selected_broker(request, &brokers)?;
        let command = with_config(
            request
                .command("config get")
                .flag("--broker", &broker.to_string())
                .switch("-v", !request.has("config")),
        );
        let brokers = Vec::from_iter(brokers.iter().map(|id| id.get()));
        (
            ConfigResource::broker(broker),
            json!({
                "command": command,
                "path": "configs",
                "broker": broker.get(),
                "brokers": brokers,
            }),
        )
    };

    let admin = request.console.client().await?.admin();
    let entries = admin.configs_of(resource, request.has("config")).await?;
    Ok((entries, context))
}

async fn fetch_live_brokers(request: &PageRequest) -> Result<Vec<BrokerId>> {
    Ok(topology::fetch(&request.console, Topics::None).await?.brokers.keys().copied().collect())
}

fn selected_broker(request: &PageRequest, live: &[BrokerId]) -> Result<BrokerId> {
    let wanted = request.number::<i32>("broker")?;
    let found = live.iter().copied().find(|id| wanted.is_none_or(|wanted| wanted == id.get()));
    found.ok_or_else(|| PageError::not_found("this node is offline or does not exist"))
}

pub async fn alter_topic(request: &PageRequest) -> Result<Response> {
    let topic = request.topic()?;
    let change = change_of(request);
    let name = &change.name;
    if request.has("preview") {
        let subcommand =
            if request.has("unset") { "topic config unset" } else { "topic config set" };
        return render::preview(request.command(subcommand).arg(&topic).arg(argument_of(&change)));
    }

    let (entries, _) = fetch(request).await?;
    let needs_confirmation = !request.has("confirmed")
        && may_retain_less(policy_of(&entries), selected(request, &entries)?, &change.op);
    let admin = request.console.dedicated_client().await?.admin();
    // An unconfirmed change is only validated.
    admin
        .alter_configs(
            &ConfigResource::topic(topic.as_str()),
            std::slice::from_ref(&change),
            needs_confirmation,
        )
        .await?;
    if needs_confirmation {
        return render::confirm(
            format!("This change to {name} may delete existing records of {topic}. Apply it?"),
            "on",
        );
    }
    render::done(format!("Updated {name}"), format!("/topics/{topic}/configs"))
}

/// Changes the default of all brokers, or with `scope=node` the config of one.
pub async fn alter_broker(request: &PageRequest) -> Result<Response> {
    let change = change_of(request);
    let is_for_node = request.text("scope") == "node";
    let name = &change.name;
    if request.has("preview") {
        let command = request
            .command(if request.has("unset") { "config unset" } else { "config set" })
            .arg(argument_of(&change));
        return render::preview(
            command.flag("--broker", if is_for_node { request.text("broker") } else { "" }),
        );
    }

    let live = fetch_live_brokers(request).await?;
    let broker = selected_broker(request, &live)?;
    let (resource, source, affected, scope) = if is_for_node {
        (
            ConfigResource::broker(broker),
            ConfigSource::Broker,
            vec![broker],
            format!("node {broker}"),
        )
    } else {
        (
            ConfigResource { kind: ConfigKind::Broker, name: String::new() },
            ConfigSource::BrokerDefault,
            live,
            "all nodes".into(),
        )
    };

    let admin = request.console.dedicated_client().await?.admin();
    let entries = admin.configs_of(ConfigResource::broker(broker), true).await?;
    let entry = selected(request, &entries)?;
    // Brokers report success for deleting a config that is not set.
    if change.op == AlterOp::Delete && !is_set_by(entry, source) {
        return Err(PageError::invalid(format!("{name} has no override for {scope}")));
    }
    if entry.sensitive && change.op == AlterOp::Set(String::new()) {
        return Err(PageError::invalid(format!(
            "enter the new value of {name}: the brokers do not reveal the current one"
        )));
    }

    let (may_delete, notes) = Box::pin(effects(&admin, &affected, &change, source)).await;
    let needs_confirmation = may_delete && !request.has("confirmed");
    admin.alter_configs(&resource, std::slice::from_ref(&change), needs_confirmation).await?;
    if needs_confirmation {
        return render::confirm(
            format!(
                "This change to {name} may delete records of all topics that do not override it. \
                 Apply it?"
            ),
            "on",
        );
    }
    render::done(format!("Updated {name} for {scope}{notes}"), format!("/configs?broker={broker}"))
}

/// Returns whether a change may delete records on one of the brokers, and a line for each broker
/// that it does not reach.
async fn effects(
    admin: &Admin,
    brokers: &[BrokerId],
    change: &AlterConfig,
    source: ConfigSource,
) -> (bool, String) {
    let admin = admin.clone().within(DESCRIBE_TIMEOUT);
    let mut may_delete = false;
    let mut notes = String::new();
    let has_override = |entry: &ConfigEntry| {
        entry.name == change.name && entry.source == ConfigSource::Broker && entry.source != source
    };
    for broker in brokers {
        match admin.try_configs_of(ConfigResource::broker(*broker), true).await {
            Some(entries) if entries.iter().any(has_override) => {
                notes += &format!("\nNode {broker} keeps its own value")
            }
            Some(entries) => may_delete |= lowers_retention(&entries, change, source),
            None => may_delete |= change.name.starts_with("log."),
        }
    }
    (may_delete, notes)
}

fn change_of(request: &PageRequest) -> AlterConfig {
    let op = if request.has("unset") {
        AlterOp::Delete
    } else {
        AlterOp::Set(request.text("value").trim().to_owned())
    };
    AlterConfig { name: request.text("config").to_owned(), op }
}

/// Returns `KEY=VALUE`, or the key of a config to unset.
fn argument_of(change: &AlterConfig) -> String {
    if let AlterOp::Set(value) = &change.op {
        format!("{}={value}", change.name)
    } else {
        change.name.clone()
    }
}

/// Returns whether the config is set at a level that this page can change.
fn is_override(request: &PageRequest, entry: &ConfigEntry) -> bool {
    if request.has("topic") {
        entry.source == ConfigSource::Topic
    } else {
        matches!(entry.source, ConfigSource::Broker | ConfigSource::BrokerDefault)
    }
}

fn selected<'a>(request: &PageRequest, entries: &'a [ConfigEntry]) -> Result<&'a ConfigEntry> {
    let name = request.text("config");
    entries
        .iter()
        .find(|entry| entry.name == name)
        .ok_or_else(|| PageError::not_found(format!("unknown config '{name}'")))
}

fn describe(request: &PageRequest, entry: &ConfigEntry) -> Value {
    let source = match entry.source {
        ConfigSource::Topic => "topic",
        ConfigSource::Default => "default",
        ConfigSource::Broker | ConfigSource::BrokerDefault | ConfigSource::StaticBroker
            if request.has("topic") =>
        {
            "broker"
        }
        ConfigSource::Broker => "this node",
        ConfigSource::BrokerDefault => "all nodes",
        ConfigSource::StaticBroker => "startup",
        ConfigSource::Group | ConfigSource::Other => "other",
    };
    json!({
        "name": entry.name,
        "value": entry.value,
        "readable": readable(entry),
        "fallback": value_after(entry, &AlterOp::Delete),
        "source": source,
        "is_override": is_override(request, entry),
        "read_only": entry.read_only,
        "sensitive": entry.sensitive,
        "documentation": entry.documentation.as_deref().map(without_markup),
    })
}

/// Removes the HTML tags from Kafka's config documentation, which the page would show as text.
fn without_markup(text: &str) -> String {
    let tag =
        regex::Regex::new(r"</?(a|b|br|code|em|i|li|p|ul)\b[^<>]*>").expect("the pattern is valid");
    tag.replace_all(&text.replace("<li>", " ").replace("<p>", " "), "").into_owned()
}

/// Restates a duration or a size in a larger unit.
fn readable(entry: &ConfigEntry) -> Option<String> {
    let number = entry.value.as_ref()?.parse::<i64>().ok().filter(|number| *number >= 1000)?;
    match entry.name.rsplit('.').next()? {
        _ if number == i64::MAX => Some("unlimited".to_owned()),
        "bytes" => Some(render::size(number as f64)),
        "ms" => {
            let (ms, unit) = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "min"), (1000, "s")]
                .into_iter()
                .find(|(ms, _)| number % ms == 0)?;
            Some(format!("{} {unit}", number / ms))
        }
        _ => None,
    }
}
