//! `klog group forget`: deletes a group's committed offsets for some topics, which may no longer
//! exist.

use klog::client::{ClientError, ErrorCode, GroupInfo, GroupKind, GroupMember};
use klog::internal::tools::admin::groups::GroupState;
use klog::types::{TopicName, TopicPartition};
use serde::Serialize;

use super::GroupPartitionKey;
use crate::args::{self, ConfirmArgs};
use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::output::report::{Report, Row, count_of};
use crate::session::Session;

#[derive(clap::Args)]
struct ForgetArgs {
    /// Group ID
    group: String,
    /// Topic names
    #[arg(required = true)]
    topic: Vec<String>,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

#[derive(Serialize)]
struct ForgetRow<'a> {
    #[serde(flatten)]
    key: GroupPartitionKey<'a>,
    #[serde(skip)]
    result: &'static str,
}

impl<'a> ForgetRow<'a> {
    fn planned(key: GroupPartitionKey<'a>) -> Self {
        ForgetRow { key, result: "would be forgotten" }
    }

    fn forgotten(key: GroupPartitionKey<'a>) -> Self {
        ForgetRow { key, result: "forgotten" }
    }
}

impl Row for ForgetRow<'_> {
    const HEADERS: &'static [&'static str] = &["group", "topic", "partition", "result"];

    fn cells(&self) -> Vec<String> {
        vec![
            self.key.group.to_owned(),
            self.key.tp.topic.clone(),
            self.key.tp.partition.to_string(),
            self.result.to_owned(),
        ]
    }
}

#[derive(Serialize)]
struct GroupTopicKey<'a> {
    group: &'a str,
    topic: &'a str,
}

pub fn command() -> Subcommand {
    Subcommand::new("forget", "Delete committed offsets for topics a group no longer consumes", run)
        .examples(&[(
            "klog group forget billing old-orders -y",
            "Delete the group's offsets for 'old-orders'",
        )])
        .acls(&[(Resource::Topic, "read"), (Resource::Group, "delete")])
}

fn run(args: ForgetArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let group = args.group.as_str();
    let topics = args::unique(&args.topic);

    let session = Session::open(ctx)?;
    let admin = session.client.admin();
    let mut described = session.block_on(admin.describe_groups(&[group.to_owned()]))?;
    // Only a dry run needs the members, so only it fails if the group cannot be described.
    let info = described.pop().map(|(_, info)| info).transpose();
    let share = info.iter().flatten().find(|info| info.kind == GroupKind::Share).cloned();
    let is_share = share.is_some();
    let (mut tps, committed) = match share {
        Some(info) => {
            let state = session.block_on(GroupState::with_offsets(&admin, info))?;
            (Vec::from_iter(state.partitions()), state.committed)
        }
        None => {
            let committed = session.block_on(admin.group_offsets(group, None))?;
            (committed.keys().cloned().collect(), committed)
        }
    };
    tps.retain(|tp| topics.contains(&tp.topic.as_str()));

    let mut report = Report::new(out, "partitions");
    let key = |tp: &TopicPartition| GroupPartitionKey::new(group, tp);
    for topic in topics.iter().filter(|topic| !tps.iter().any(|tp| tp.topic.as_str() == **topic)) {
        let error = missing_offsets_error(&session, group, topic);
        report.fail(GroupTopicKey { group, topic }, error);
    }

    if args.confirm.dry_run {
        let info = info?;
        for tp in &tps {
            match info.as_ref().and_then(|info| forget_error(info, &tp.topic)) {
                Some(code) => report.fail(key(tp), ClientError::broker(tp.to_string(), code, None)),
                None => report.add(ForgetRow::planned(key(tp))),
            }
        }
    } else if !tps.is_empty() {
        session.confirm(
            &format!(
                "Delete the committed offsets of group '{group}' for {}?",
                count_of(tps.len() as u64, "partition")
            ),
            args.confirm.yes,
        )?;
        let admin = admin.expecting(committed);
        let outcomes = if is_share {
            session.block_on(admin.delete_share_group_offsets(group, &tps))?
        } else {
            session.block_on(admin.delete_group_offsets(group, &tps))?
        };
        for (tp, outcome) in outcomes {
            match outcome {
                Ok(()) => report.add(ForgetRow::forgotten(key(&tp))),
                Err(error) => report.fail(key(&tp), error),
            }
        }
    }
    report.finish()
}

/// Finds out why a group has no offsets for a topic. Brokers omit the offsets of topics that the
/// user is not authorized to describe.
fn missing_offsets_error(session: &Session, group: &str, topic: &str) -> anyhow::Error {
    if let Ok(name) = TopicName::new(topic) {
        let found = session.block_on(session.client.refresh_topic(&name, false));
        if let Err(error) = found
            && error.code() == Some(ErrorCode::TopicAuthorizationFailed)
        {
            return error.into();
        }
    }
    let message = format!("group '{group}' has no committed offsets for topic '{topic}'");
    super::no_offsets(session, group, message).into()
}

/// Predicts the error with which the coordinator would refuse to delete a topic's offsets.
fn forget_error(info: &GroupInfo, topic: &TopicName) -> Option<ErrorCode> {
    if info.kind == GroupKind::Share {
        return (info.members_count() != Some(0)).then_some(ErrorCode::NonEmptyGroup);
    }
    let reads = |member: &GroupMember| {
        member.topics.iter().any(|name| name == topic.as_str())
            || member.assigned.iter().any(|tp| tp.topic == *topic)
    };
    // Unknown members may read any topic.
    (info.members_count().is_none() || info.members.iter().any(reads))
        .then_some(ErrorCode::GroupSubscribedToTopic)
}
