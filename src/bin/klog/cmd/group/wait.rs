//! `klog group wait`.

use std::collections::BTreeSet;

use klog::client::{Client, ClientError};
use klog::internal::cluster::PositionCheck;
use klog::internal::tools::admin::groups::GroupState;
use klog::internal::tools::admin::wait::{
    GroupWait, Shortfall, matched_topics, missing_members, poll,
};
use klog::types::{TopicName, TopicPartition};
use serde::Serialize;

use crate::args;
use crate::cmd::topic::wait::{TimeoutArgs, session_config};
use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::error::{Code, Failure};
use crate::output::report::count_of;
use crate::session::Session;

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
    /// Wait until no later record can be missed
    ///
    /// Returns when the group is stable, all partitions of its topics are assigned, and each member
    /// has fetched its partitions since their assignment. Committed offsets are not checked. It
    /// needs a local cluster.
    #[arg(long)]
    ready: bool,
    #[command(flatten)]
    timeout: TimeoutArgs,
}

#[derive(Serialize)]
struct WaitResult<'a> {
    group: &'a str,
    members: usize,
    partitions: usize,
    /// The topics that were checked.
    topics: BTreeSet<String>,
}

impl<'a> WaitResult<'a> {
    fn new(group: &'a str, members: usize, partitions: &[TopicPartition]) -> WaitResult<'a> {
        let topics = partitions.iter().map(|tp| tp.topic.to_string()).collect();
        WaitResult { group, members, partitions: partitions.len(), topics }
    }

    fn quoted_topics(&self) -> String {
        let quoted: Vec<_> = self.topics.iter().map(|topic| format!("'{topic}'")).collect();
        quoted.join(", ")
    }
}

pub fn command() -> Subcommand {
    Subcommand::new("wait", "Wait until a group has caught up, or has its members", run)
        .details(
            "Returns when the group has committed every record that existed when the command \
             started, in all topics that it subscribes to or has offsets in. A Kafka Streams \
             application must also commit what these records cause in its repartition topics. \
             Transaction markers and aborted records need no commit. Recognizing them needs the \
             right to read the topic.\n\nA group that does not exist yet, an unknown lag and a \
             transaction that was open at the start keep it waiting. After the timeout, it prints \
             what is missing and exits with 1. It also fails if records are deleted before the \
             group has committed them.",
        )
        .examples(&[
            (
                "klog group wait billing -t orders",
                "Wait until the current records of a topic are processed",
            ),
            ("klog group wait billing --members 2", "Wait for the end of a rebalance"),
            ("klog group wait billing --ready", "Wait before a test produces its first record"),
        ])
        .acls(&[(Resource::Topic, "describe"), (Resource::Group, "describe")])
}

fn run(args: WaitArgs, ctx: &Context) -> anyhow::Result<()> {
    let topics = args::unique(&args.topic)
        .into_iter()
        .map(TopicName::new)
        .collect::<Result<_, _>>()
        .map_err(ClientError::from)?;
    let result = if args.ready {
        wait_until_ready(&args, topics, ctx)?
    } else {
        wait_until_caught_up(&args, topics, ctx)?
    };

    if ctx.out.json {
        ctx.out.print_json(&result)?;
    }
    let partitions = count_of(result.partitions as u64, "partition");
    let topics = result.quoted_topics();
    ctx.out.info(match result.partitions {
        0 => format!("group '{}' has {}", args.group, count_of(result.members as u64, "member")),
        _ if args.ready => format!("group '{}' is ready in {partitions} of {topics}", args.group),
        _ => format!("group '{}' has caught up in {partitions} of {topics}", args.group),
    });
    Ok(())
}

fn wait_until_caught_up<'a>(
    args: &'a WaitArgs,
    topics: Vec<TopicName>,
    ctx: &Context,
) -> anyhow::Result<WaitResult<'a>> {
    let mut wait = GroupWait::new(args.group.clone(), topics, args.members);
    let timeout = args.timeout.wait_for_brokers(ctx)?;
    let session = Session::open_parallel(session_config(ctx)?)?;
    let shortfall = session.block_on(wait.run(&session.client, timeout, &ctx.out))?;
    args.timeout.check(&format!("group '{}'", args.group), shortfall)?;

    let result = WaitResult::new(&args.group, wait.members, &wait.partitions());
    if wait.has_no_members && args.topic.is_empty() && result.partitions > 0 {
        ctx.out.warn(format!(
            "group '{}' has no members, so its subscription is unknown and only {} could be \
             checked; name the topics with -t",
            args.group,
            result.quoted_topics()
        ));
    }
    Ok(result)
}

fn wait_until_ready<'a>(
    args: &'a WaitArgs,
    topics: Vec<TopicName>,
    ctx: &Context,
) -> anyhow::Result<WaitResult<'a>> {
    if args.members == Some(0) {
        return Err(Failure::usage("--ready needs at least one member, but --members is 0").into());
    }
    let timeout = args.timeout.wait_for_brokers(ctx)?;
    let config = session_config(ctx)?;
    let Some(home) = config.local_cluster() else {
        let message = format!(
            "--ready works only on a running local cluster, and {} is not one",
            config.client.bootstrap_servers.join(",")
        );
        return Err(Failure::failed(Code::NotLocal, message)
            .hint(
                "start one with 'klog cluster up', or use --members and auto.offset.reset=earliest",
            )
            .into());
    };

    let session = Session::open_parallel(config)?;
    let mut positions = PositionCheck::new(home, topics);
    let mut members = 0;
    let shortfall = session.block_on(poll(timeout, async || {
        let group = GroupState::fetch(&session.client.admin(), &args.group).await?;
        members = group.info.members.len();
        check_ready(&session.client, &group, args.members, &mut positions).await.map(Shortfall::of)
    }))?;
    args.timeout.check(&format!("group '{}'", args.group), shortfall)?;
    Ok(WaitResult::new(&args.group, members, positions.partitions()))
}

async fn check_ready(
    client: &Client,
    group: &GroupState,
    wanted_members: Option<usize>,
    positions: &mut PositionCheck,
) -> Result<Vec<String>, ClientError> {
    if !group.exists() {
        return Ok(vec!["it does not exist".to_owned()]);
    }
    if let Some(members) = missing_members(&group.info, wanted_members) {
        return Ok(vec![members]);
    }
    let matched = matched_topics(client, &group.info).await?;
    positions.run(client, &group.info, &matched).await
}
