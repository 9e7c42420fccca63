//! Shows and changes the configs of topics and brokers.

use axum::response::Response;
use serde_json::{Value, json};

use super::topics;
use crate::client::{
    Admin, AlterConfig, AlterOp, ConfigEntry, ConfigKind, ConfigResource, ConfigSource, Topics,
};
use crate::config::in_config_unit;
use crate::console::error::{PageError, Result};
use crate::console::request::PageRequest;
use crate::console::{render, table, topology};
use crate::records::command_line::CommandLine;
use crate::tools::admin::health::{BrokerHealth, BrokerState, Brokers, Registrations};
use crate::tools::admin::topic_config::{
    DESCRIBE_TIMEOUT, is_set_by, lowers_retention, may_retain_less, policy_of, value_after,
};
use crate::types::BrokerId;

const NODE_DOWN: &str = "The node is down";

pub async fn list(request: &PageRequest) -> Result<Response> {
    let (mut entries, mut context) = fetch(request).await?;
    entries.retain(|entry| request.filter_matches(&entry.name));
    entries.sort_by_key(|entry| {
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
        let topology = topology::fetch(&request.console, Topics::All).await?;
        let broker = selected_broker(request, &topology.brokers)?;
        let command = with_config(
            request
                .command("config get")
                .flag("--broker", &broker.to_string())
                .switch("-v", !request.has("config")),
        );
        let down = check_up(&topology.brokers, broker).err();
        let context = json!({
            "command": command,
            "path": "configs",
            "broker": broker.get(),
            "brokers": Vec::from_iter(topology.brokers.all.keys().map(|id| id.get())),
            "down": down.as_ref().map(|error| &error.message),
        });
        match down {
            Some(error) if request.has("config") => return Err(error),
            // The list keeps the tabs that lead to the other nodes.
            Some(_) => return Ok((Vec::new(), context)),
            None => (ConfigResource::broker(broker), context),
        }
    };

    let admin = request.console.client().await?.admin();
    let entries = admin.configs_of(resource, request.has("config")).await?;
    Ok((entries, context))
}

/// Returns the node that the URL names, or else the first one that is up.
fn selected_broker(request: &PageRequest, brokers: &Brokers) -> Result<BrokerId> {
    let Some(wanted) = request.number::<i32>("broker")? else {
        let up = brokers.ids(BrokerState::Up);
        let first = up.first().or(brokers.all.keys().next()).copied();
        return first.ok_or_else(|| PageError::unavailable(NODE_DOWN, "no node is online"));
    };
    let found = brokers.all.keys().copied().find(|id| id.get() == wanted);
    found.ok_or_else(|| match brokers.registrations {
        Registrations::Listed => PageError::not_found(format!("node {wanted} does not exist")),
        Registrations::Unsupported | Registrations::Failed(_) => {
            PageError::unavailable(NODE_DOWN, format!("node {wanted} is offline or does not exist"))
        }
    })
}

fn check_up(brokers: &Brokers, id: BrokerId) -> Result<()> {
    match brokers.all.get(&id).and_then(BrokerHealth::problem) {
        Some(problem) => Err(PageError::unavailable(NODE_DOWN, format!("Node {id} is {problem}"))),
        None => Ok(()),
    }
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
    let may_delete = may_retain_less(policy_of(&entries), selected(request, &entries)?, &change.op);
    let question =
        format!("This change to {name} may delete existing records of {topic}. Apply it?");
    let dialog = if may_delete { render::unless_confirmed(request, &question) } else { None };
    let admin = request.console.dedicated_client().await?.admin();
    let resource = ConfigResource::topic(topic.as_str());
    // An unconfirmed change is only validated.
    admin.alter_configs(&resource, std::slice::from_ref(&change), dialog.is_some()).await?;
    if let Some(dialog) = dialog {
        return Ok(dialog);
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

    let brokers = topology::fetch(&request.console, Topics::All).await?.brokers;
    let broker = selected_broker(request, &brokers)?;
    check_up(&brokers, broker)?;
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
            brokers.all.keys().copied().collect(),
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

    let Effects { may_delete, notes, has_unchecked } =
        Box::pin(effects(&admin, &brokers, &affected, &change, source)).await;
    let question = format!(
        "This change to {name} may delete records of all topics that do not override it. Apply it?"
    );
    let dialog = if may_delete { render::unless_confirmed(request, &question) } else { None };
    admin.alter_configs(&resource, std::slice::from_ref(&change), dialog.is_some()).await?;
    if let Some(dialog) = dialog {
        return Ok(dialog);
    }
    let message = if has_unchecked {
        format!("Updated the cluster's default of {name}{notes}")
    } else {
        format!("Updated {name} for {scope}{notes}")
    };
    render::done(message, format!("/configs?broker={broker}"))
}

/// What a change of a broker config does to the nodes.
#[derive(Default)]
struct Effects {
    may_delete: bool,
    /// A line for each node that the change may not reach.
    notes: String,
    has_unchecked: bool,
}

async fn effects(
    admin: &Admin,
    brokers: &Brokers,
    affected: &[BrokerId],
    change: &AlterConfig,
    source: ConfigSource,
) -> Effects {
    let admin = admin.clone().within(DESCRIBE_TIMEOUT);
    let mut effects = Effects::default();
    let has_override = |entry: &ConfigEntry| {
        entry.name == change.name && entry.source == ConfigSource::Broker && entry.source != source
    };
    for broker in affected {
        let entries = match check_up(brokers, *broker) {
            Ok(()) => admin.try_configs_of(ConfigResource::broker(*broker), true).await,
            Err(_) => None,
        };
        match entries {
            Some(entries) if entries.iter().any(has_override) => {
                effects.notes += &format!("\nNode {broker} keeps its own value");
            }
            Some(entries) => effects.may_delete |= lowers_retention(&entries, change, source),
            None => {
                effects.may_delete |= change.name.starts_with("log.");
                if source == ConfigSource::BrokerDefault {
                    effects.has_unchecked = true;
                    effects.notes += &format!(
                        "\nNode {broker} could not be checked, because it does not respond. If it \
                         has its own value, it keeps that"
                    );
                }
            }
        }
    }
    effects
}

fn change_of(request: &PageRequest) -> AlterConfig {
    let name = request.text("config");
    let value = request.text("value").trim();
    let op = if request.has("unset") {
        AlterOp::Delete
    } else {
        AlterOp::Set(in_config_unit(name, value).unwrap_or_else(|| value.to_owned()))
    };
    AlterConfig { name: name.to_owned(), op }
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
