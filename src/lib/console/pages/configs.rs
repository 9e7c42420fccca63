//! Shows and changes topic configs.

use axum::response::Response;
use serde_json::{Value, json};

use super::topics;
use crate::client::{AlterConfig, AlterOp, ConfigEntry, ConfigResource, ConfigSource};
use crate::console::error::{PageError, Result};
use crate::console::render;
use crate::console::request::PageRequest;
use crate::toolkit::topic_config::{may_retain_less, policy_of, value_after};

pub async fn list(request: &PageRequest) -> Result<Response> {
    let mut entries = fetch(request).await?;
    entries.retain(|entry| request.filter_matches(&entry.name));
    entries.sort_by_key(|entry| entry.source != ConfigSource::Topic);
    let command = request.command("topic config get").arg(request.topic()?);
    render::page(request, "topic_configs", json!({ "command": command, "configs": Vec::from_iter(entries.iter().map(describe)) }))
}

pub async fn form(request: &PageRequest) -> Result<Response> {
    let entries = fetch(request).await?;
    let entry = selected(request, &entries)?;
    let command = request.command("topic config get").arg(request.topic()?).arg(&entry.name);
    render::page(request, "topic_config", json!({ "command": command, "config": describe(entry) }))
}

pub async fn alter(request: &PageRequest) -> Result<Response> {
    let (topic, name, value) = (request.topic()?, request.text("config"), request.text("value").trim());
    let (op, command) = match request.has("unset") {
        true => (AlterOp::Delete, request.command("topic config unset").arg(&topic).arg(name)),
        false => (AlterOp::Set(value.to_owned()), request.command("topic config set").arg(&topic).arg(format!("{name}={value}"))),
    };
    if request.has("preview") {
        return render::preview(command);
    }
    let entries = fetch(request).await?;
    let needs_confirmation = !request.has("confirmed") && may_retain_less(policy_of(&entries), selected(request, &entries)?, &op);
    let admin = request.console.dedicated_client().await?.admin();
    // An unconfirmed change is only validated.
    admin.alter_configs(&ConfigResource::topic(topic.as_str()), &[AlterConfig { name: name.to_owned(), op }], needs_confirmation).await?;
    if needs_confirmation {
        return Ok(render::json(&json!({ "confirm": format!("This change to {name} may delete existing records of {topic}. Apply it?") })));
    }
    render::done(format!("Updated {name}"), format!("/topics/{topic}/configs"))
}

async fn fetch(request: &PageRequest) -> Result<Vec<ConfigEntry>> {
    let resource = ConfigResource::topic(topics::find(request).await?.name.as_str());
    Ok(request.console.client().await?.admin().configs_of(resource, request.has("config")).await?)
}

fn selected<'a>(request: &PageRequest, entries: &'a [ConfigEntry]) -> Result<&'a ConfigEntry> {
    let name = request.text("config");
    entries.iter().find(|entry| entry.name == name).ok_or_else(|| PageError::not_found(format!("unknown topic config '{name}'")))
}

fn describe(entry: &ConfigEntry) -> Value {
    let source = match entry.source {
        ConfigSource::Topic => "topic",
        ConfigSource::Default => "default",
        ConfigSource::Broker | ConfigSource::BrokerDefault | ConfigSource::StaticBroker => "broker",
        ConfigSource::Group | ConfigSource::Other => "other",
    };
    json!({
        "name": entry.name,
        "value": entry.value,
        "readable": readable(entry),
        "fallback": value_after(entry, &AlterOp::Delete),
        "source": source,
        "read_only": entry.read_only,
        "documentation": entry.documentation.as_deref().map(without_markup),
    })
}

/// Removes the HTML tags from Kafka's config documentation, which the page would show as text.
fn without_markup(text: &str) -> String {
    let tag = regex::Regex::new(r"</?(a|b|br|code|em|i|li|p|ul)\b[^<>]*>").expect("the pattern is valid");
    tag.replace_all(&text.replace("<li>", " ").replace("<p>", " "), "").into_owned()
}

/// Restates a duration or a size in a larger unit.
fn readable(entry: &ConfigEntry) -> Option<String> {
    let number = entry.value.as_ref()?.parse::<i64>().ok().filter(|number| *number >= 1000)?;
    match entry.name.rsplit('.').next()? {
        _ if number == i64::MAX => Some("unlimited".to_owned()),
        "bytes" => Some(render::size(number as f64)),
        "ms" => {
            let (ms, unit) =
                [(86_400_000, "d"), (3_600_000, "h"), (60_000, "min"), (1000, "s")].into_iter().find(|(ms, _)| number % ms == 0)?;
            Some(format!("{} {unit}", number / ms))
        }
        _ => None,
    }
}
