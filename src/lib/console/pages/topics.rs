//! Lists, creates, grows, purges and deletes topics.

use std::collections::BTreeSet;

use axum::response::Response;
use serde_json::{Value, json};

use crate::client::{Admin, ConfigResource, Isolation, NewTopic, TopicInfo, Topics};
use crate::config::in_config_unit;
use crate::console::error::{PageError, Result};
use crate::console::request::PageRequest;
use crate::console::scan::query::{format_cursor, parse_cursor};
use crate::console::topology::{self, Topology, check_id, id_text};
use crate::console::{Console, render, table};
use crate::records::text::count_of;
use crate::tools::admin::topic_config::policy_of;
use crate::tools::admin::{retention, state_topics};
use crate::tools::offsets::{self, Watermarks};
use crate::types::{Offset, TopicName, TopicPartition};

pub async fn list(request: &PageRequest) -> Result<Response> {
    let console = &request.console;
    let topology = topology::fetch(console, Topics::All).await?;
    let with_internal = request.has("internal");
    let is_listed = |topic: &&TopicInfo| {
        (with_internal || !topic.internal) && request.filter_matches(topic.name.as_str())
    };
    let listed: Vec<_> = topology.cluster.topics.values().filter(is_listed).collect();
    let topics = &listed[table::needed(request, listed.len())?];
    let watermarks = topology::watermarks(console.client().await?, topics).await;
    let (rows, pager) = table::arrange(
        request,
        topics.iter().map(|topic| summary(console, &topology, topic, &watermarks)).collect(),
        listed.len(),
    )?;
    let mut command = request.command("topic list").switch("-i", with_internal);
    if request.has("q") {
        command = command
            .switch("-r", true)
            .arg(format!("(?i).*{}.*", regex::escape(request.text("q").trim())));
    }
    let context = json!({ "command": command, "topics": rows, "pager": pager });
    render::page(request, "topics", context)
}

/// Returns a topic's totals. A total is null unless it is known for every partition.
pub fn summary(
    console: &Console,
    topology: &Topology,
    topic: &TopicInfo,
    watermarks: &Watermarks,
) -> Value {
    let samples = console.history.samples();
    let tps = || topic.partitions.iter().map(|partition| topic.tp(partition));
    let health = topology.health([topic]);
    let replication_factor =
        topic.partitions.iter().map(|partition| partition.replicas.len()).min();
    let records = tps().map(|tp| watermarks.of(&tp).map(|(start, end)| (end - start).get()));
    let records = records.sum::<Option<i64>>();
    let size = tps().map(|tp| samples.partitions.get(&tp)?.size.value()).sum::<Option<i64>>();
    let rate = tps().map(|tp| samples.partitions.get(&tp)?.end.rate).sum::<Option<f64>>();
    json!({
        "name": topic.name.as_str(),
        "internal": topic.internal,
        "health": health,
        "problems": health.offline + health.under_replicated,
        "partitions": topic.partitions.len(),
        "replication_factor": replication_factor,
        "records": records,
        // The last sample may be older than the loss of a leader.
        "size": records.and(size),
        "rate": records.and(rate),
    })
}

/// Fetches the metadata of the topic in the URL.
pub async fn find(request: &PageRequest) -> Result<TopicInfo> {
    Ok(request.console.client().await?.refresh_topic(&request.topic()?, false).await?)
}

pub async fn create_form(request: &PageRequest) -> Result<Response> {
    render::page(
        request,
        "topic_create",
        json!({ "command": request.command("topic create").arg("NAME") }),
    )
}

pub async fn create(request: &PageRequest) -> Result<Response> {
    let name = request.topic()?;
    let partitions = request.number("partitions")?;
    let replicas = request.number("replicas")?;
    let mut topic =
        NewTopic { name: name.to_string(), partitions, replicas, ..NewTopic::default() };
    let mut command = request
        .command("topic create")
        .arg(&name)
        .flag("-p", request.text("partitions"))
        .flag("-r", request.text("replicas"));
    for line in request.text("configs").lines().filter(|line| !line.trim().is_empty()) {
        let (key, value) = line.split_once('=').ok_or_else(|| {
            PageError::invalid(format!("invalid config '{line}': expected KEY=VALUE"))
        })?;
        let key = key.trim();
        let value = value.trim();
        let converted = in_config_unit(key, value).unwrap_or_else(|| value.to_owned());
        topic.configs.insert(key.to_owned(), converted);
        command = command.flag("-c", &format!("{key}={value}"));
    }

    if request.has("preview") {
        return render::preview(command);
    }
    let admin = request.console.dedicated_client().await?.admin();
    for (_, created) in admin.create_topics(&[topic], false).await? {
        created?;
    }

    // The next page should find the topic. It has been created even if this wait fails.
    let _ = request.console.client().await?.wait_for_topic(&name, 1).await;
    render::done(format!("Created topic {name}"), format!("/topics/{name}"))
}

pub async fn manage(request: &PageRequest) -> Result<Response> {
    let topic = find(request).await?;
    let context = json!({
        "command": request.command("topic grow").arg(&topic.name).arg(topic.partitions.len() + 1),
        "partitions": topic.partitions.len(),
        "internal": topic.internal,
        "dependents": state_topics::dependents(&topic.name),
        "id": id_text(topic.id),
    });
    render::page(request, "topic_manage", context)
}

pub async fn grow(request: &PageRequest) -> Result<Response> {
    let name = request.topic()?;
    let count = request.required_number("partitions")?;
    if request.has("preview") {
        return render::preview(request.command("topic grow").arg(&name).arg(count));
    }
    let client = request.console.dedicated_client().await?;
    let topic = client.refresh_topic(&name, false).await?;
    check_changeable(request, &topic)?;
    state_topics::check_growable(&name)?;
    if let Some(question) = Box::pin(retention::growth_question(&client, &topic)).await?
        && let Some(dialog) = render::unless_confirmed(request, &question)
    {
        client.admin().create_partitions(&name, count, &[], true).await?;
        return Ok(dialog);
    }
    client.admin().create_partitions(&name, count, &[], false).await?;
    render::done(
        format!("Topic {name} now has {count} partitions"),
        format!("/topics/{name}/partitions"),
    )
}

/// Deletes the records that the confirmation counted. Those that arrive later are kept.
pub async fn purge(request: &PageRequest) -> Result<Response> {
    let name = request.topic()?;
    let partition = request.number::<i32>("partition")?;
    if request.has("preview") {
        return render::preview(
            request
                .command("topic trim")
                .arg(&name)
                .flag("-o", "end")
                .flag("-p", request.text("partition").trim()),
        );
    }

    let client = request.console.dedicated_client().await?;
    let topic = client.refresh_topic(&name, false).await?;
    check_changeable(request, &topic)?;
    let admin = client.admin();
    check_not_compacted(&admin, &name).await?;

    let selected = partition.map(|partition| BTreeSet::from([partition]));
    let tps = offsets::list_partitions(&client, name.as_str(), selected.as_ref()).await?;
    if !request.has("confirmed") {
        return confirm_purge(&admin, &name, &tps).await;
    }

    let ends = parse_cursor(request.text("confirmed"))?;
    let targets =
        Vec::from_iter(tps.iter().filter_map(|tp| {
            Some((tp.clone(), Some(Offset::new(*ends.get(&tp.partition.get())?)?)))
        }));
    let results = admin.delete_records(&targets).await?;
    PageError::check_items(&results, "partitions were not purged")?;

    render::done(
        format!("Purged {} of {name}", count_of(results.len() as u64, "partition")),
        format!("/topics/{name}"),
    )
}

/// Fails for a topic whose only cleanup policy is compaction.
async fn check_not_compacted(admin: &Admin, name: &TopicName) -> Result<()> {
    let configs = admin.try_configs_of(ConfigResource::topic(name.as_str()), false).await;
    // The broker also rejects this, but without a reason.
    if policy_of(&configs.unwrap_or_default()) == "compact" {
        let advice = state_topics::dependents(name)
            .unwrap_or_else(|| "first set its cleanup.policy to compact,delete".to_owned());
        return Err(PageError::invalid(format!("cannot purge compacted topic '{name}': {advice}")));
    }
    Ok(())
}

/// Asks whether to delete the current records. The confirmation carries their end offsets.
async fn confirm_purge(
    admin: &Admin,
    name: &TopicName,
    tps: &[TopicPartition],
) -> Result<Response> {
    let watermarks =
        Watermarks::fetch(admin, tps, Isolation::ReadUncommitted).await?.require_all()?;
    let total: i64 =
        tps.iter().filter_map(|tp| watermarks.of(tp)).map(|(start, end)| (end - start).get()).sum();
    if total == 0 {
        return render::message("There are no records to delete".to_owned());
    }
    let records = count_of(total.unsigned_abs(), "record");
    let partitions = count_of(tps.len() as u64, "partition");
    let ends = watermarks.end_offsets().map(|(tp, end)| (tp.partition.get(), end.get())).collect();
    let question = format!("Permanently delete {records} from {partitions} of {name}?");
    Ok(render::confirm(&question, &format_cursor(&ends)))
}

pub async fn delete(request: &PageRequest) -> Result<Response> {
    let name = request.topic()?;
    if request.has("preview") {
        return render::preview(request.command("topic delete").arg(&name));
    }
    if request.text("confirm") != name.as_str() {
        return Err(PageError::invalid(format!("type '{name}' to confirm the deletion")));
    }
    let client = request.console.dedicated_client().await?;
    let topic = client.refresh_topic(&name, false).await?;
    check_changeable(request, &topic)?;
    for (_, deleted) in client.admin().delete_topics(std::slice::from_ref(&name)).await? {
        deleted?;
    }
    render::done(format!("Deleted topic {name}"), "/topics".to_owned())
}

fn check_changeable(request: &PageRequest, topic: &TopicInfo) -> Result<()> {
    if topic.internal {
        return Err(PageError::forbidden(format!(
            "topic '{}' is internal: the brokers manage it",
            topic.name
        )));
    }
    check_id(request.text("id"), topic)
}
