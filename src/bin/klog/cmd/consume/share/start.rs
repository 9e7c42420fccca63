//! Sets where a share group starts in partitions that it has not consumed before, and the configs
//! of a new group.

use std::collections::BTreeSet;

use klog::client::{
    Admin, AlterConfig, AlterOp, Client, ClientError, ConfigEntry, ConfigSource, ErrorCode,
    GroupKind, Isolation,
};
use klog::internal::client::try_concurrently;
use klog::internal::records::offset_expr::{OffsetExpr, OffsetRange};
use klog::internal::tools::ToolError;
use klog::internal::tools::admin::groups::GroupState;
use klog::internal::tools::offsets::{self, BEST_EFFORT_TIMEOUT, Watermarks};
use klog::internal::tools::read::source::gap_error;
use klog::types::TopicName;

use super::config::{ISOLATION_CONFIG, READ_COMMITTED, fetch_entries};
use super::options::ShareOptions;
use crate::cmd::consume::selection::start_offset;
use crate::error::hints::shell_quote;
use crate::error::{Code, Failure};
use crate::output::Output;
use crate::output::report::list_of;

const RESET_CONFIG: &str = "share.auto.offset.reset";

/// Stores start offsets for the group's new topics, unless the group's config already decides where
/// they start.
pub async fn initialize(
    client: &Client,
    share: &ShareOptions,
    topics: &[TopicName],
    from: Option<OffsetExpr>,
    out: Output,
) -> anyhow::Result<()> {
    let group = share.group.as_str();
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
    let config = configs.iter().find(|entry| entry.name == RESET_CONFIG);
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
    if is_new_group && !share.keeps_configs {
        set_safe_configs(&admin, group, &configs).await?;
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
            return Err(Failure::failed(Code::GroupActive, message).hint(hint).into());
        }
        result => result?,
    }

    if is_set.is_none() {
        out.warn(format!(
            "set the start offsets without regard to {RESET_CONFIG}: reading it needs \
             DescribeConfigs on the group"
        ));
    }
    Ok(())
}

/// Returns an error for each partition whose start offset, the group's or else `from`, was deleted.
/// Call it before a member fetches, because the brokers then move the start without a word.
pub async fn gaps(
    client: &Client,
    group: &str,
    topics: &[TopicName],
    from: Option<OffsetExpr>,
) -> anyhow::Result<Vec<ToolError>> {
    let known = client.admin().share_group_offsets(group).await.map_err(explain_unsupported)?;
    // The consumer reports a partition without a leader.
    let logs = tokio::time::timeout(BEST_EFFORT_TIMEOUT * 2, watermarks(client, topics)).await;
    let Ok(Ok(logs)) = logs else { return Ok(Vec::new()) };
    let gap = |tp| {
        let (log_start, _) = logs.of(tp)?;
        let start = match known.get(tp) {
            Some(known) => known.start?,
            None => offsets::named_start(from?, log_start),
        };
        gap_error(tp, start..log_start)
    };
    Ok(logs.partitions().filter_map(gap).collect())
}

/// Sets the configs that a new group does not have yet. The brokers' defaults would deliver aborted
/// records, and skip the first records of partitions that are added later. Call it before the group
/// is created, so that no member fetches without them.
async fn set_safe_configs(
    admin: &Admin,
    group: &str,
    entries: &[ConfigEntry],
) -> anyhow::Result<()> {
    let mut changes = Vec::new();
    for (name, value) in [(ISOLATION_CONFIG, READ_COMMITTED), (RESET_CONFIG, "earliest")] {
        if !entries.iter().any(|entry| entry.name == name && entry.source == ConfigSource::Group) {
            changes.push(AlterConfig { name: name.to_owned(), op: AlterOp::Set(value.to_owned()) });
        }
    }
    if changes.is_empty() {
        return Ok(());
    }

    match admin.alter_group_configs(group, &changes, false).await {
        Err(error) if !error.is_retriable() => {
            let message = format!(
                "cannot set the configs of the new share group '{group}', so it could run aborted \
                 records: {error}"
            );
            let hint = "have an administrator create the group with this command and -c 0, or pass \
                 --keep-group-configs";
            Err(Failure::failed(Code::GroupConfigs, message).hint(hint).into())
        }
        result => Ok(result?),
    }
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
        return Err(Failure::failed(Code::GroupType, message)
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
