//! Consumer groups and share groups: members, lag, offset resets and deletion.

use std::collections::{BTreeMap, BTreeSet};

use axum::response::Response;
use serde_json::{Value, json};

use super::topics;
use crate::client::{Client, GroupMember, TopicInfo};
use crate::console::error::{PageError, Result, Warnings};
use crate::console::history::Series;
use crate::console::request::{PageRequest, encode};
use crate::console::scan::query::position_argument;
use crate::console::{chart, render, table, topology};
use crate::records::offset_expr::{OffsetExpr, parse_offset};
use crate::records::offsets_csv::GroupOffsets;
use crate::records::text::count_of;
use crate::records::time::now_ms;
use crate::tools::Reporter;
use crate::tools::admin::groups::{self, GroupState, TopicReader};
use crate::tools::admin::lag::LagSnapshot;
use crate::tools::admin::lag_age::LagAges;
use crate::tools::admin::reset::{ResetPlan, ResetTarget};
use crate::types::{Offset, TopicName, TopicPartition, visible};

/// The stylesheet shows one of these charts, whose labels would be too small if it scaled the
/// other.
const CHART_WIDTH: u32 = 1120;
const NARROW_CHART_WIDTH: u32 = 480;

/// A previewed change: the partition, its current offset and its new offset.
type PlannedOffset = (String, Option<i64>, i64);

pub async fn list(request: &PageRequest) -> Result<Response> {
    let client = request.console.client().await?;
    let warnings = Warnings::default();
    let admin = topology::best_effort(client);
    let (listings, failed) = admin.list_groups().await?;
    for (broker, error) in &failed {
        warnings.warn(&format!("The groups of node {broker} are missing: {error}"));
    }

    let names: Vec<_> = listings
        .into_iter()
        .map(|listing| listing.group)
        .filter(|name| request.filter_matches(name))
        .collect();
    let described = groups::describe(&admin, &names[table::needed(request, names.len())?]).await;
    let states: Vec<_> = described.iter().filter_map(|(_, state)| state.as_ref().ok()).collect();
    let lags = groups::fetch_lags(client, &states, &warnings).await?;
    let rows = Vec::from_iter(described.iter().map(|(name, state)| match state {
        Ok(state) => {
            let mut row = summary(state, &lags);
            row["lag_notes"] = json!(warnings.take_about_group(name));
            row
        }
        Err(error) => json!({ "name": name, "error": error.to_string() }),
    }));
    let (rows, pager) = table::arrange(request, rows, names.len())?;
    let context = json!({
        "command": request.command("group list"),
        "groups": rows,
        "is_complete": failed.is_empty(),
        "pager": pager,
        "warnings": warnings.take(),
    });
    render::page(request, "groups", context)
}

/// Lists the groups that read a topic, with their lag in it.
pub async fn of_topic(request: &PageRequest) -> Result<Response> {
    let topic = topics::find(request).await?.name;
    let warnings = Warnings::default();
    let client = request.console.client().await?;
    let (readers, is_complete) =
        Box::pin(groups::readers(client, std::slice::from_ref(&topic), &warnings)).await?;
    let rows = readers.iter().map(|TopicReader { info, lag, .. }| {
        json!({
            "name": info.group,
            "kind": info.kind.as_str(),
            "state": info.state,
            "members": info.members_count(),
            "lag": lag.value(),
            "lag_notes": warnings.take_about_group(&info.group),
        })
    });
    let (rows, pager) = table::arrange(request, rows.collect(), readers.len())?;
    let command = request.command("topic describe").arg(&topic).switch("--groups", true);
    render::page(
        request,
        "topic_consumers",
        json!({ "command": command, "groups": rows, "is_complete": is_complete, "pager": pager, "warnings": warnings.take() }),
    )
}

pub async fn show(request: &PageRequest) -> Result<Response> {
    let state = find(request).await?;
    let warnings = Warnings::default();
    let lags = groups::fetch_lags(request.console.client().await?, &[&state], &warnings).await?;
    let ages = LagAges::fetch(request.console.client().await?, &[&state], &lags).await;
    let rows = state.rows(&lags);
    let partitions = rows.iter().map(|row| {
        json!({
            "topic": row.tp.topic.as_str(),
            "index": row.tp.partition.get(),
            "committed": row.committed.map(|committed| committed.offset.get()),
            "end": row.end.map(Offset::get),
            "lag": row.lag,
            "age": ages.of(row, &lags),
            "clients": Vec::from_iter(row.members.iter().map(|member| &member.client_id)),
        })
    });

    let (partitions, pager) = table::arrange(request, partitions.collect(), rows.len())?;
    let points = request
        .console
        .history
        .samples()
        .lag
        .get(&state.info.group)
        .map(Series::points)
        .unwrap_or_default();
    let wide_chart = chart::area(&points, CHART_WIDTH, render::compact)?;
    let narrow_chart = chart::area(&points, NARROW_CHART_WIDTH, render::compact)?;
    let context = json!({
        "command": request.command("group describe").arg(&state.info.group),
        "group": summary(&state, &lags),
        "members": table::sorted(request, state.info.members.iter().map(member).collect()),
        "partitions": partitions,
        "age": ages.highest(&state.committed, state.total_lag(&lags), &lags),
        "lag_max": rows.iter().filter_map(|row| row.lag).max(),
        "svg": wide_chart + narrow_chart.as_str(),
        "pager": pager,
        "warnings": warnings.take(),
    });
    render::page(request, "group", context)
}

async fn find(request: &PageRequest) -> Result<GroupState> {
    let name = request.text("name");
    let state = Box::pin(GroupState::fetch(&request.console.client().await?.admin(), name)).await?;
    if state.exists() {
        Ok(state)
    } else {
        Err(PageError::not_found(format!("group '{name}' does not exist")))
    }
}

fn summary(state: &GroupState, lags: &LagSnapshot) -> Value {
    json!({
        "name": state.info.group,
        "kind": state.info.kind.as_str(),
        "state": state.info.state,
        "assignor": state.info.protocol,
        "coordinator": state.info.coordinator.get(),
        "members": state.info.members_count(),
        "topics": BTreeSet::from_iter(state.partitions().iter().map(|tp| tp.topic.as_str())),
        "lag": state.total_lag(lags).value(),
    })
}

fn member(member: &GroupMember) -> Value {
    let mut assigned = BTreeMap::<&str, BTreeSet<i32>>::new();
    for tp in &member.assigned {
        assigned.entry(tp.topic.as_str()).or_default().insert(tp.partition.get());
    }
    let mut tasks = Vec::new();
    if let Some(own) = &member.tasks {
        let roles = [("Active", &own.active), ("Standby", &own.standby), ("Warm-up", &own.warmup)];
        for (role, ids) in roles.into_iter().filter(|(_, ids)| !ids.is_empty()) {
            tasks.push((role, Vec::from_iter(ids.iter().map(ToString::to_string))));
        }
    }
    json!({
        "id": member.id,
        "instance": member.instance_id,
        "client": member.client_id,
        "host": member.host,
        "assigned": assigned,
        "tasks": tasks,
    })
}

/// Deletes a group, unless it has committed offsets since the confirmation was requested.
pub async fn delete(request: &PageRequest) -> Result<Response> {
    let state = find(request).await?;
    let name = request.text("name");
    if state.info.members_count() != Some(0) {
        return Err(PageError::conflict(format!(
            "group '{name}' has active members: stop its consumers first"
        )));
    }

    let offsets =
        json!(Vec::from_iter(state.committed.iter().map(|(tp, at)| format!("{tp}:{}", at.offset))))
            .to_string();
    if !request.has("confirmed") {
        let partitions = count_of(state.committed.len() as u64, "partition");
        let question = format!("Delete group '{}' and its offsets in {partitions}?", visible(name));
        return Ok(render::confirm(&question, &offsets));
    }

    if request.text("confirmed") != offsets {
        return Err(PageError::conflict(format!(
            "group '{name}' has just committed offsets, so it was not deleted"
        )));
    }

    let admin = request.console.dedicated_client().await?.admin().expecting(state.committed);
    for (_, deleted) in admin.delete_groups(std::slice::from_ref(&state.info.group)).await? {
        deleted?;
    }
    render::done(format!("Deleted group {}", visible(name)), "/groups".to_owned())
}

pub async fn preview_reset(request: &PageRequest) -> Result<Response> {
    let state = find(request).await?;
    let warnings = Warnings::default();
    let to = if request.has("to") { request.text("to").trim() } else { "earliest" };
    let scope = [request.text("topic"), request.text("partition")].join(":");
    let command = request
        .command("group reset")
        .arg(&state.info.group)
        .flag("--to", &position_argument(to))
        .flag("-t", scope.trim_end_matches(':'));
    let mut context =
        json!({ "command": command, "group": summary(&state, &LagSnapshot::default()), "to": to });
    if request.has("to") {
        match plan_reset(request, to, &warnings).await {
            Ok((planned, topic_ids)) => {
                context["topic_ids"] = json!(topic_ids);
                let plan = json!(planned);
                context["plan_json"] = json!(plan.to_string());
                context["plan"] = plan;
            }
            Err(error) => context["error"] = json!(error.message),
        }
    }
    context["warnings"] = json!(warnings.take());
    render::page(request, "group_reset", context)
}

async fn plan_reset(
    request: &PageRequest,
    to: &str,
    warnings: &Warnings,
) -> Result<(Vec<PlannedOffset>, Vec<String>)> {
    let topics = match (request.text("topic"), request.number("partition")?) {
        ("", None) => Vec::new(),
        ("", Some(_)) => {
            return Err(PageError::invalid("select a topic to reset a single partition"));
        }
        (topic, partition) => {
            vec![(topic.to_owned(), partition.map(|partition| BTreeSet::from([partition])))]
        }
    };
    let argument = position_argument(to);
    let target = ResetTarget::parse(&argument, now_ms()).map_err(|error| {
        if matches!(parse_offset(&argument, now_ms()), Ok(OffsetExpr::Time(_))) {
            return error.into();
        }
        let expected = "earliest, latest, an offset, a shift such as -100, or a past time such as \
             -1h or 2026-01-31 12:00";
        PageError::invalid(format!("invalid position '{to}': use {expected}"))
    })?;
    let client = request.console.dedicated_client().await?;
    let plan =
        Box::pin(ResetPlan::new(&client, request.text("name"), &target, &topics, warnings)).await?;
    let topics = topics_of(&client, &plan.offsets).await?;
    let topic_ids = topics.iter().map(|topic| topology::id_text(topic.id));
    Ok((planned_offsets(&plan), topic_ids.collect()))
}

/// Fetches the topics of a plan, in the order of their names.
async fn topics_of(client: &Client, offsets: &GroupOffsets) -> Result<Vec<TopicInfo>> {
    let names: BTreeSet<TopicName> = offsets.keys().map(|tp| tp.topic.clone()).collect();
    let mut topics = Vec::new();
    for name in &names {
        topics.push(client.refresh_topic(name, false).await?);
    }
    Ok(topics)
}

fn planned_offsets(plan: &ResetPlan) -> Vec<PlannedOffset> {
    plan.offsets
        .iter()
        .map(|(tp, offset)| (tp.to_string(), plan.previous(tp).map(Offset::get), offset.get()))
        .collect()
}

/// Applies exactly the offsets that the preview showed, if the group's offsets and its topics are
/// still the same.
pub async fn reset(request: &PageRequest) -> Result<Response> {
    let malformed = || PageError::invalid("the reset plan is malformed: preview it again");
    let previewed: Vec<PlannedOffset> =
        serde_json::from_str(request.text("plan")).map_err(|_| malformed())?;
    let offsets = previewed
        .iter()
        .map(|(tp, _, offset)| TopicPartition::parse(tp).zip(Offset::new(*offset)))
        .collect::<Option<GroupOffsets>>();
    let offsets = offsets.ok_or_else(malformed)?;
    let mut selected = BTreeMap::<String, BTreeSet<i32>>::new();
    for tp in offsets.keys() {
        selected.entry(tp.topic.to_string()).or_default().insert(tp.partition.get());
    }
    let topics = Vec::from_iter(selected.into_iter().map(|(name, indexes)| (name, Some(indexes))));
    let client = request.console.dedicated_client().await?;
    let current = topics_of(&client, &offsets).await?;
    for (index, topic) in current.iter().enumerate() {
        let previewed_id = request.all("topic_id").nth(index).ok_or_else(malformed)?;
        topology::check_id(previewed_id, topic)?;
    }

    let target = ResetTarget::File { name: "the preview".to_owned(), offsets };
    let name = request.text("name");
    let warnings = Warnings::default();
    let plan = Box::pin(ResetPlan::new(&client, name, &target, &topics, &warnings)).await?;
    if planned_offsets(&plan) != previewed {
        return Err(PageError::conflict(
            "the offsets have changed since the preview: preview the reset again",
        ));
    }

    let results = Box::pin(plan.apply(&client.admin(), &warnings)).await?;
    PageError::check_items(&results, "partitions were not reset")?;

    render::done(
        [vec!["Reset the offsets".to_owned()], warnings.take()].concat().join("\n"),
        format!("/groups/show?name={}", encode(name)),
    )
}
