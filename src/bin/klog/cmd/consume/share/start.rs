//! Sets where a share group starts in partitions that it has not consumed before, and the configs
//! of a new group.

use std::collections::BTreeSet;

use klog::client::{
    Admin, AlterConfig, AlterOp, Client, ClientError, ConfigSource, ErrorCode, GroupKind,
    Isolation, try_concurrently,
};
use klog::toolkit::format::offset_expr::{OffsetExpr, OffsetRange};
use klog::toolkit::groups::GroupState;
use klog::toolkit::offsets::{self, Watermarks};
use klog::types::TopicName;

use super::config::{ISOLATION_CONFIG, READ_COMMITTED, fetch_entries};
use crate::cmd::consume::selection::start_offset;
use crate::error::Failure;
use crate::error::hints::shell_quote;
use crate::output::Output;
use crate::output::report::list_of;

const RESET_CONFIG: &str = "share.auto.offset.reset";

/// Stores start offsets for the group's new topics, unless the group's config already decides where
/// they start.
pub async fn initialize(
    client: &Client,
    group: &str,
    topics: &[TopicName],
    from: Option<OffsetExpr>,
    out: Output,
) -> anyhow::Result<()> {
    let admin = client.admin();
    let cluster = client.cluster();
    let known = admin.share_group_offsets(group).await.map_err(explain_unsupported)?;
    let (old, new): (Vec<_>, Vec<_>) =
        topics.iter().cloned().partition(|topic| known.keys().any(|tp| tp.topic == *topic));
    if from.is_some() && !old.is_empty() {
        out.info(format!(
            "resuming share group '{group}'; -o applies only to topics that it has not consumed \
             before"
        ));
    }

    let partitions = old
        .iter()
        .filter_map(|name| cluster.topics.get(name))
        .flat_map(|topic| topic.partitions.iter().map(|p| topic.tp(p)));
    let added: Vec<_> = partitions.filter(|tp| !known.contains_key(tp)).collect();
    if new.is_empty() && added.is_empty() {
        return Ok(());
    }

    let configs = fetch_entries(&admin, group).await?;
    let entry = |name: &str| configs.iter().find(|entry| entry.name == name);
    let config = entry(RESET_CONFIG);
    let is_set = config.map(|entry| entry.source == ConfigSource::Group);
    let configured = match config.and_then(|entry| entry.value.as_deref()) {
        Some("earliest") => Some(OffsetExpr::Start),
        Some("latest") => Some(OffsetExpr::End),
        _ => None,
    };
    if !added.is_empty() && configured != Some(OffsetExpr::Start) && is_set != Some(true) {
        match store(client, group, &old, OffsetExpr::Start).await {
            Err(error) if error.code() == Some(ErrorCode::NonEmptyGroup) => out.warn(format!(
                "the group's active members skip existing records in new partitions unless \
                 {RESET_CONFIG} is earliest: {}",
                list_of(added)
            )),
            result => result?,
        }
    }

    if new.is_empty() {
        return Ok(());
    }
    let is_new_group = check_type(&admin, group).await?;
    // The broker's default would deliver aborted records. This precedes the group's creation, so
    // that no member fetches without it.
    let has_isolation =
        entry(ISOLATION_CONFIG).is_some_and(|entry| entry.source == ConfigSource::Group);
    if is_new_group
        && !has_isolation
        && let Err(error) = set_config(&admin, group, ISOLATION_CONFIG, READ_COMMITTED).await
    {
        out.warn(format!(
            "cannot set {ISOLATION_CONFIG}, so the group may receive aborted records: {error}"
        ));
    }

    let start =
        start_offset(OffsetRange { from, to: None }, client.config().consumer.offset_reset, false);
    if from.is_none() && start == OffsetExpr::Start && is_set == Some(true) {
        return Ok(());
    }
    match store(client, group, &new, start).await {
        // Members that start together race here, and the first one wins.
        Err(error) if error.code() == Some(ErrorCode::NonEmptyGroup) => {
            let missing = new_topics(&admin, group, &new).await?;
            if missing.is_empty() || configured == Some(start) {
                return Ok(());
            }
            let message = format!(
                "cannot set the start offsets of {}: share group '{group}' has active members",
                list_of(missing)
            );
            let hint = format!(
                "stop them, or omit -o after running: klog group config set {} \
                 {RESET_CONFIG}=earliest",
                shell_quote(group)
            );
            return Err(Failure::failed("group_active", message).hint(hint).into());
        }
        result => result?,
    }

    if is_set.is_none() {
        out.warn(format!(
            "set the start offsets without regard to {RESET_CONFIG}: reading it needs \
             DescribeConfigs on the group"
        ));
    }

    // With the broker's default, `latest`, the group would skip the first records of partitions
    // that are added later.
    if is_new_group
        && is_set == Some(false)
        && let Err(error) = set_config(&admin, group, RESET_CONFIG, "earliest").await
    {
        out.warn(format!(
            "cannot set {RESET_CONFIG}, so partitions that are added later may start at their \
             end: {error}"
        ));
    }
    Ok(())
}

async fn set_config(
    admin: &Admin,
    group: &str,
    name: &str,
    value: &str,
) -> Result<(), ClientError> {
    let change = AlterConfig { name: name.to_owned(), op: AlterOp::Set(value.to_owned()) };
    admin.alter_group_configs(group, &[change], false).await
}

/// Fails if the group has another type. Returns whether it has yet to be created.
async fn check_type(admin: &Admin, group: &str) -> anyhow::Result<bool> {
    let state = match GroupState::fetch(admin, group).await {
        // Other members use topics that this principal may not describe. The broker still checks
        // the type.
        Err(error) if error.code() == Some(ErrorCode::TopicAuthorizationFailed) => {
            return Ok(false);
        }
        result => result?,
    };
    if state.exists() && state.info.kind != GroupKind::Share {
        let message =
            format!("group '{group}' is a {} group, not a share group", state.info.kind.as_str());
        return Err(Failure::failed("group_type", message)
            .hint("choose another name for --share")
            .into());
    }
    Ok(!state.exists())
}

/// Fetches the start and end offsets of all partitions of `topics`.
pub async fn watermarks(client: &Client, topics: &[TopicName]) -> Result<Watermarks, ClientError> {
    let tps = try_concurrently(
        topics.iter().map(|topic| offsets::list_partitions(client, topic.as_str(), None)),
    )
    .await?
    .concat();
    Watermarks::fetch(&client.admin(), &tps, Isolation::ReadUncommitted).await?.require_all()
}

async fn new_topics(
    admin: &Admin,
    group: &str,
    topics: &[TopicName],
) -> Result<Vec<TopicName>, ClientError> {
    let known: BTreeSet<TopicName> =
        admin.share_group_offsets(group).await?.into_keys().map(|tp| tp.topic).collect();
    Ok(topics.iter().filter(|topic| !known.contains(*topic)).cloned().collect())
}

/// Stores the start offset of each partition of `topics` that has none.
async fn store(
    client: &Client,
    group: &str,
    topics: &[TopicName],
    start: OffsetExpr,
) -> Result<(), ClientError> {
    let admin = client.admin();
    let ends = watermarks(client, topics).await?;
    let mut starts = offsets::resolve(&admin, start, &ends).await?;
    // The request is unconditional, so check again as late as possible: another member may have
    // come and gone.
    let known = admin.share_group_offsets(group).await?;
    starts.retain(|(tp, _)| !known.contains_key(tp));
    if starts.is_empty() {
        return Ok(());
    }
    for (_, result) in admin.alter_share_group_offsets(group, &starts).await? {
        result?;
    }
    Ok(())
}

fn explain_unsupported(error: ClientError) -> anyhow::Error {
    let is_unsupported = matches!(error, ClientError::Unsupported { .. })
        || error.code() == Some(ErrorCode::UnsupportedVersion);
    if !is_unsupported {
        return error.into();
    }
    anyhow::Error::from(error)
        .context("--share requires brokers with share groups (Kafka 4.2 or later)")
}
