//! `klog group wait`.

use klog::client::ClientError;
use klog::toolkit::wait::GroupWait;
use klog::types::TopicName;
use serde::Serialize;

use crate::args;
use crate::cmd::topic::wait::{TimeoutArgs, open_session};
use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::output::report::count_of;

#[derive(clap::Args)]
struct WaitArgs {
    /// Group ID
    #[arg(value_parser = args::non_empty)]
    group: String,
    /// Wait only for this topic (repeatable)
    #[arg(short, long)]
    topic: Vec<String>,
    /// Wait until the group is stable with N members
    ///
    /// Committed offsets are then checked only in the topics of -t.
    #[arg(long, value_name = "N", value_parser = args::integer::<usize>)]
    members: Option<usize>,
    #[command(flatten)]
    timeout: TimeoutArgs,
}

#[derive(Serialize)]
struct WaitResult<'a> {
    group: &'a str,
    members: usize,
    partitions: usize,
}

pub fn command() -> Subcommand {
    Subcommand::new("wait", "Wait until a group has caught up, or has its members", run)
        .details(
            "Returns when the group has committed every record that existed when the command \
             started, in all topics that it subscribes to or has offsets in. Transaction markers \
             and aborted records need no commit. Recognizing them needs the right to read the \
             topic.\n\nA group that does not exist yet, an unknown lag and a transaction that was \
             open at the start keep it waiting. After the timeout, it prints what is missing and \
             exits with 1.",
        )
        .examples(&[
            (
                "klog group wait billing -t orders",
                "Wait until the current records of a topic are processed",
            ),
            ("klog group wait billing --members 2", "Wait for the end of a rebalance"),
        ])
        .acls(&[(Resource::Topic, "describe"), (Resource::Group, "describe")])
}

fn run(args: WaitArgs, ctx: &Context) -> anyhow::Result<()> {
    let topics = args::unique(&args.topic)
        .into_iter()
        .map(TopicName::new)
        .collect::<Result<_, _>>()
        .map_err(ClientError::from)?;
    let mut wait = GroupWait::new(args.group.clone(), topics, args.members);
    let session = open_session(ctx)?;
    let missing = session.block_on(wait.run(&session.client, args.timeout.get(), &ctx.out))?;
    args.timeout.check(&format!("group '{}'", args.group), missing)?;
    if ctx.out.json {
        ctx.out.print_json(&WaitResult {
            group: &args.group,
            members: wait.members,
            partitions: wait.partitions,
        })?;
    }
    ctx.out.info(match wait.partitions {
        0 => format!("group '{}' has {}", args.group, count_of(wait.members as u64, "member")),
        count => format!(
            "group '{}' has caught up in {}",
            args.group,
            count_of(count as u64, "partition")
        ),
    });
    Ok(())
}
