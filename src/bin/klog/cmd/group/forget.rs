//! `klog group forget`: deletes a group's committed offsets for some topics, which may no longer
//! exist.

use klog::client::{ClientError, ErrorCode, GroupInfo, GroupKind, GroupMember};
use klog::toolkit::groups::GroupState;
use klog::types::{TopicName, TopicPartition};
use serde_json::json;

use crate::args::{self, ConfirmArgs};
use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::error::Failure;
use crate::output::report::{OldReport, count_of};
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
    let info = session
        .block_on(admin.describe_groups(&[group.to_owned()]))?
        .pop()
        .map(|(_, info)| info)
        .transpose();
    let share = info.iter().flatten().find(|info| info.kind == GroupKind::Share).cloned();
    let is_share = share.is_some();
    let mut tps = match share {
        Some(info) => {
            Vec::from_iter(session.block_on(GroupState::with_offsets(&admin, info))?.partitions())
        }
        None => session.block_on(admin.group_offsets(group, None))?.into_keys().collect(),
    };
    tps.retain(|tp| topics.contains(&tp.topic.as_str()));
    let mut report = OldReport::new(out, "partitions", &["group", "topic", "partition", "result"]);
    let row = |tp: &TopicPartition, result: &str| {
        vec![group.to_owned(), tp.topic.to_string(), tp.partition.to_string(), result.to_owned()]
    };
    let object = |tp: &TopicPartition| json!({ "group": group, "topic": tp.topic.as_str(), "partition": tp.partition.get() });
    for topic in topics.iter().filter(|topic| !tps.iter().any(|tp| tp.topic.as_str() == **topic)) {
        let object = json!({ "group": group, "topic": topic });
        // Brokers omit the offsets of topics that the user is not authorized to describe.
        match TopicName::new(topic)
            .map(|name| session.block_on(session.client.refresh_topic(&name, false)))
        {
            Ok(Err(error)) if error.code() == Some(ErrorCode::TopicAuthorizationFailed) => {
                report.fail(object, error)
            }
            Ok(_) | Err(_) => report.fail(
                object,
                Failure::failed(
                    "nothing_committed",
                    format!("group '{group}' has no committed offsets for topic '{topic}'"),
                ),
            ),
        }
    }
    if args.confirm.dry_run {
        let info = info?;
        for tp in &tps {
            match info.as_ref().and_then(|info| forget_error(info, &tp.topic)) {
                Some(code) => {
                    report.fail(object(tp), ClientError::broker(tp.to_string(), code, None))
                }
                None => report.add(row(tp, "would be forgotten"), object(tp)),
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
        let outcomes = match is_share {
            true => session.block_on(admin.delete_share_group_offsets(group, &tps))?,
            false => session.block_on(admin.delete_group_offsets(group, &tps))?,
        };
        for (tp, outcome) in outcomes {
            match outcome {
                Ok(()) => report.add(row(&tp, "forgotten"), object(&tp)),
                Err(error) => report.fail(object(&tp), error),
            }
        }
    }
    report.finish()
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
