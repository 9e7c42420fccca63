//! Sets where a share group starts in topics that it has not consumed before.

use std::collections::BTreeSet;

use klog::client::{Admin, AlterConfig, AlterOp, Client, ClientError, ConfigSource, ErrorCode, GroupKind, Isolation, try_together};
use klog::toolkit::format::offset_expr::{OffsetExpr, OffsetRange};
use klog::toolkit::groups::GroupState;
use klog::toolkit::offsets::{self, Watermarks};
use klog::types::TopicName;

use crate::cmd::consume::first_edge;
use crate::exit::Failure;
use crate::exit::advice::word;
use crate::output::Talk;
use crate::output::report::list_of;

const RESET_CONFIG: &str = "share.auto.offset.reset";

/// Stores start offsets for the group's new topics. `from` takes precedence over the group's config, and that over `auto.offset.reset`.
pub async fn initialize(client: &Client, group: &str, topics: &[TopicName], from: Option<OffsetExpr>, talk: Talk) -> anyhow::Result<()> {
    let admin = client.admin();
    let new = new_topics(&admin, group, topics).await.map_err(explain_unsupported)?;
    if from.is_some() && new.len() < topics.len() {
        talk.note(format!("resuming share group '{group}'; -o applies only to topics that it has not consumed before"));
    }
    if new.is_empty() {
        return Ok(());
    }
    // Describing can be denied because of the other members' topics. The broker checks the type again.
    let state = GroupState::fetch(&admin, group).await.ok();
    if let Some(state) = state.as_ref().filter(|state| state.exists() && state.info.kind != GroupKind::Share) {
        let message = format!("group '{group}' is a {} group, not a share group", state.info.kind.as_str());
        return Err(Failure::failed("group_type", message).hint("choose another name for --share").into());
    }
    // Configs need their own ACLs, which a consumer may lack.
    let configs = admin.group_configs(group).await.ok();
    let is_configured = configs.map(|all| all.iter().any(|entry| entry.name == RESET_CONFIG && entry.source == ConfigSource::Group));
    if from.is_none() && is_configured == Some(true) {
        return Ok(());
    }
    let start = first_edge(OffsetRange { from, to: None }, client.config().consumer.offset_reset, false);
    match store(client, group, &new, start).await {
        // Members that start together race here, and the first one wins.
        Err(error) if error.code() == Some(ErrorCode::NonEmptyGroup) => {
            let missing = new_topics(&admin, group, &new).await?;
            if !missing.is_empty() && start != OffsetExpr::End {
                let message = format!("cannot set the start offsets of {}: share group '{group}' has active members", list_of(missing));
                let hint = format!("stop them, or omit -o after running: klog group config set {} {RESET_CONFIG}=earliest", word(group));
                return Err(Failure::failed("group_active", message).hint(hint).into());
            }
        }
        result => result?,
    }
    // With the broker's default, `latest`, the group would skip the first records of partitions that are added later.
    if start == OffsetExpr::Start && is_configured == Some(false) && state.is_some_and(|state| !state.exists()) {
        let change = AlterConfig { name: RESET_CONFIG.to_owned(), op: AlterOp::Set("earliest".to_owned()) };
        if let Err(error) = admin.alter_group_configs(group, &[change], false).await {
            talk.note(format!("cannot set {RESET_CONFIG}, so partitions that are added later start at their end: {error}"));
        }
    }
    Ok(())
}

/// Fetches the start and end offsets of all partitions of `topics`.
pub async fn watermarks(client: &Client, topics: &[TopicName]) -> Result<Watermarks, ClientError> {
    let tps = try_together(topics.iter().map(|topic| offsets::list_partitions(client, topic.as_str(), None))).await?.concat();
    Watermarks::fetch(&client.admin(), &tps, Isolation::ReadUncommitted).await?.require_all()
}

async fn new_topics(admin: &Admin, group: &str, topics: &[TopicName]) -> Result<Vec<TopicName>, ClientError> {
    let known: BTreeSet<TopicName> = admin.share_group_offsets(group).await?.into_keys().map(|tp| tp.topic).collect();
    Ok(topics.iter().filter(|topic| !known.contains(*topic)).cloned().collect())
}

async fn store(client: &Client, group: &str, topics: &[TopicName], start: OffsetExpr) -> Result<(), ClientError> {
    let admin = client.admin();
    let mut starts = offsets::resolve(&admin, start, &watermarks(client, topics).await?).await?;
    // The request is unconditional, so check again as late as possible: another member may have come and gone.
    let new = new_topics(&admin, group, topics).await?;
    starts.retain(|(tp, _)| new.contains(&tp.topic));
    if starts.is_empty() {
        return Ok(());
    }
    admin.alter_share_group_offsets(group, &starts).await?.into_iter().try_for_each(|(_, result)| result)
}

fn explain_unsupported(error: ClientError) -> anyhow::Error {
    match matches!(error, ClientError::Unsupported { .. }) || error.code() == Some(ErrorCode::UnsupportedVersion) {
        true => anyhow::Error::from(error).context("--share requires brokers with share groups (Kafka 4.2 or later)"),
        false => error.into(),
    }
}
