//! `klog group describe`.

use std::io::{self, IsTerminal};
use std::time::Duration;

use klog::client::{GroupMember, MemberTasks, TaskId, Topics};
use klog::internal::records::time::now_ms;
use klog::internal::tools::admin::groups::{GroupState, PartitionLag, fetch_lags};
use klog::internal::tools::admin::lag::LagSnapshot;
use klog::internal::tools::admin::lag_age::{LagAges, format_age};
use klog::internal::tools::{Reporter as _, Side};

use serde::Serialize;

use super::{GroupSelector, explain_marker_lag};
use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::error;
use crate::output::keys::{GroupKey, PartitionKey};
use crate::output::report::{Item, Report, list_of, or_dash};
use crate::output::{self, Output, is_peer_closed};
use crate::session::Session;

const WATCH_INTERVAL: Duration = Duration::from_secs(2);

#[derive(clap::Args)]
struct DescribeArgs {
    /// Group IDs
    #[arg(required = true)]
    group: Vec<String>,
    /// Treat names as regular expressions
    ///
    /// Each must match a whole name.
    #[arg(short, long)]
    regex: bool,
    /// Refresh every two seconds
    #[arg(long)]
    watch: bool,
}

#[derive(Serialize)]
struct GroupItem<'a> {
    group: &'a str,
    state: &'a str,
    #[serde(rename = "type")]
    kind: &'a str,
    protocol: &'a str,
    protocol_type: &'a str,
    coordinator: i32,
    epoch: Option<i32>,
    last_rebalance: Option<Rebalance<'a>>,
    lag: Option<i64>,
    lag_age_ms: Option<u64>,
    uncounted: u64,
    topics: Vec<TopicLag>,
    partitions: Vec<PartitionState<'a>>,
    /// `None` if the members are unknown.
    members: Option<Vec<Member<'a>>>,
}

impl<'a> GroupItem<'a> {
    fn new(group: &'a GroupState, lags: &LagSnapshot, ages: &LagAges) -> Self {
        let info = &group.info;
        let lag = group.total_lag(lags);
        let topics = group.topic_lags(lags).into_iter().map(|(topic, lag)| TopicLag {
            topic: topic.to_string(),
            lag: lag.value(),
            uncounted: lag.uncounted,
        });
        let partitions =
            group.rows(lags).into_iter().map(|row| PartitionState::of(row, lags, ages));
        GroupItem {
            group: &info.group,
            state: &info.state,
            kind: info.kind.as_str(),
            protocol: &info.protocol,
            protocol_type: &info.protocol_type,
            coordinator: info.coordinator.get(),
            epoch: info.epoch,
            last_rebalance: (info.last_rebalance.as_ref())
                .map(|(at, reason)| Rebalance { at_ms: at.0, reason }),
            lag: lag.value(),
            lag_age_ms: ages.highest(&group.committed, lag, lags),
            uncounted: lag.uncounted,
            topics: topics.collect(),
            partitions: partitions.collect(),
            members: info.members_count().map(|_| info.members.iter().map(Member::of).collect()),
        }
    }
}

impl Item for GroupItem<'_> {
    const COLUMNS: &'static [&'static str] = &[
        "group",
        "topic",
        "partition",
        "committed",
        "end",
        "lag",
        "member",
        "client",
        "host",
        "age",
    ];

    fn rows(&self) -> Vec<Vec<String>> {
        let cells = |state: &PartitionState<'_>| {
            vec![
                self.group.to_owned(),
                state.tp.topic.clone(),
                state.tp.partition.to_string(),
                or_dash(state.committed),
                or_dash(state.end),
                or_dash(state.lag),
                list_of(state.members.iter().map(|member| &member.id)),
                list_of(state.members.iter().map(|member| &member.client_id)),
                list_of(state.members.iter().map(|member| &member.host)),
                or_dash(state.lag_age_ms.map(format_age)),
            ]
        };
        self.partitions.iter().map(cells).collect()
    }
}

#[derive(Serialize)]
struct Rebalance<'a> {
    at_ms: i64,
    reason: &'a str,
}

#[derive(Serialize)]
struct TopicLag {
    topic: String,
    lag: Option<i64>,
    uncounted: u64,
}

#[derive(Serialize)]
struct PartitionState<'a> {
    #[serde(flatten)]
    tp: PartitionKey,
    committed: Option<i64>,
    metadata: Option<&'a str>,
    end: Option<i64>,
    lag: Option<i64>,
    lag_age_ms: Option<u64>,
    /// The id of the last of `members`.
    member: Option<&'a str>,
    #[serde(skip)]
    members: Vec<&'a GroupMember>,
}

impl<'a> PartitionState<'a> {
    fn of(row: PartitionLag<'a>, lags: &LagSnapshot, ages: &LagAges) -> Self {
        let lag_age_ms = ages.of(&row, lags);
        let PartitionLag { tp, committed, end, lag, members } = row;
        PartitionState {
            tp: PartitionKey::of(&tp),
            committed: committed.map(|commit| commit.offset.get()),
            metadata: committed.map(|commit| commit.metadata.as_str()),
            end: end.map(|offset| offset.get()),
            lag,
            lag_age_ms,
            member: members.last().map(|member| member.id.as_str()),
            members,
        }
    }
}

#[derive(Serialize)]
struct Member<'a> {
    id: &'a str,
    instance_id: Option<&'a str>,
    client_id: &'a str,
    host: &'a str,
    topics: &'a [String],
    pattern: Option<&'a str>,
    assigned: Vec<PartitionKey>,
    #[serde(flatten)]
    tasks: Option<Tasks<'a>>,
}

/// What only a member of a streams group has.
#[derive(Serialize)]
struct Tasks<'a> {
    process_id: &'a str,
    endpoint: Option<&'a str>,
    active_tasks: Vec<String>,
    standby_tasks: Vec<String>,
    warmup_tasks: Vec<String>,
}

impl<'a> Tasks<'a> {
    fn of(tasks: &'a MemberTasks) -> Self {
        let names = |ids: &[TaskId]| ids.iter().map(TaskId::to_string).collect();
        Tasks {
            process_id: &tasks.process_id,
            endpoint: tasks.endpoint.as_deref(),
            active_tasks: names(&tasks.active),
            standby_tasks: names(&tasks.standby),
            warmup_tasks: names(&tasks.warmup),
        }
    }
}

impl<'a> Member<'a> {
    fn of(member: &'a GroupMember) -> Self {
        Member {
            id: &member.id,
            instance_id: member.instance_id.as_deref(),
            client_id: &member.client_id,
            host: &member.host,
            topics: &member.topics,
            pattern: member.pattern.as_deref(),
            assigned: member.assigned.iter().map(PartitionKey::of).collect(),
            tasks: member.tasks.as_ref().map(Tasks::of),
        }
    }
}

pub fn command() -> Subcommand {
    Subcommand::new("describe", "Show members, assignments, committed offsets and lag", run)
        .details(
            "Lag is the last stable offset minus the committed offset. It includes transaction \
             markers, aborted records and records removed by compaction. On a terminal, a note \
             says if a small lag consists only of these. Unknown lag is shown as \
             '-', as for an offset past the end of the log. On a terminal, a last table sums the \
             lag by topic and by group; --json has these sums as 'topics' and 'lag'.\n\n\
             On a terminal and with --json, klog also shows the group's epoch, which each \
             rebalance increases. A klog broker adds when and why the group last rebalanced.\n\n\
             AGE is how old the first unread record is, by its timestamp. It needs the Read \
             permission on the topic.\n\n\
             For a share group, COMMITTED is the start offset, and lag counts the offsets that \
             are not yet accepted or archived.\n\n\
             For a streams group, another table has the tasks of each member, as \
             SUBTOPOLOGY_PARTITION.",
        )
        .examples(&[("klog group describe billing --watch", "Watch the lag")])
        .acls(&[(Resource::Topic, "describe"), (Resource::Group, "describe")])
}

fn run(args: DescribeArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let selector = GroupSelector::new(&args.group, args.regex)?;
    let session = Session::open(ctx)?;
    if !args.watch {
        return show(&session, &selector, out);
    }
    loop {
        let may_draw = output::clear_screen(out)?;
        // On a terminal, each frame replaces the last one and must repeat the error.
        let is_log = !out.json && !io::stdout().is_terminal();
        let should_show = may_draw && (!is_log || check_reachable(&session));
        let result = if should_show { show(&session, &selector, out) } else { Ok(()) };
        // Keep watching after an error, because the group may appear later.
        match result {
            Ok(()) => {}
            Err(error) if error::classify(&error).status == error::USAGE => return Err(error),
            Err(error) => {
                let _ = out.report(&error);
            }
        }
        if is_peer_closed(&io::stdout()) {
            return Ok(());
        }
        session.block_on(async { tokio::time::sleep(WATCH_INTERVAL).await });
    }
}

/// Returns whether a broker responds, and reports the start and the end of an outage.
fn check_reachable(session: &Session) -> bool {
    match session.block_on(session.client.metadata(Topics::None)) {
        Ok(_) => {
            session.out.recovered(Side::Source);
            true
        }
        Err(error) => {
            session.out.outage(Side::Source, &error, "waiting for a broker");
            false
        }
    }
}

fn show(session: &Session, selector: &GroupSelector, out: Output) -> anyhow::Result<()> {
    let (groups, missing) = selector.find(session)?;

    let mut found = Vec::new();
    let mut failed = Vec::new();
    for (name, group) in selector.describe(session, &groups) {
        match group {
            Ok(group) => found.push(group),
            Err(error) => failed.push((name, error)),
        }
    }
    let lags = session.block_on(fetch_lags(&session.client, &Vec::from_iter(&found), &out))?;
    let ages = session.block_on(LagAges::fetch(&session.client, &Vec::from_iter(&found), &lags));

    let mut report = Report::new(out, "groups");
    for group in &found {
        report.add(GroupItem::new(group, &lags, &ages));
    }
    for (name, error) in failed {
        report.fail(GroupKey { group: &name }, error);
    }
    for missing in missing {
        report.fail(GroupKey { group: &missing.name }, missing.failure);
    }
    let outcome = report.finish();

    if !out.json {
        show_members(&found, out)?;
        show_tasks(&found, out)?;
        // Scripts count and sum the rows of piped output.
        if io::stdout().is_terminal() {
            show_totals(&found, &lags, out)?;
            show_rebalances(&found, out)?;
        }
    }
    explain_marker_lag(session, &Vec::from_iter(&found), &lags);
    outcome
}

fn show_totals(groups: &[GroupState], lags: &LagSnapshot, out: Output) -> io::Result<()> {
    let mut rows = Vec::new();
    for group in groups {
        let topics =
            group.topic_lags(lags).into_iter().map(|(topic, lag)| (topic.to_string(), lag));
        let sums = topics.chain([("(total)".to_owned(), group.total_lag(lags))]);
        rows.extend(
            sums.map(|(name, lag)| vec![group.info.group.clone(), name, or_dash(lag.value())]),
        );
    }
    if rows.is_empty() {
        return Ok(());
    }
    out.line("")?;
    out.table(&["group", "topic", "lag"], &rows)
}

fn show_rebalances(groups: &[GroupState], out: Output) -> io::Result<()> {
    let mut rows = Vec::new();
    for GroupState { info, .. } in groups {
        let Some(epoch) = info.epoch else { continue };
        let (at, reason) = info.last_rebalance.clone().unzip();
        let age = at.map(|at| format_age(now_ms().saturating_sub(at.0).max(0).unsigned_abs()));
        rows.push(vec![info.group.clone(), epoch.to_string(), or_dash(age), or_dash(reason)]);
    }
    if rows.is_empty() {
        return Ok(());
    }
    out.line("")?;
    out.table(&["group", "epoch", "rebalanced", "reason"], &rows)
}

fn show_tasks(groups: &[GroupState], out: Output) -> io::Result<()> {
    let mut rows = Vec::new();
    for GroupState { info, .. } in groups {
        for member in &info.members {
            let Some(tasks) = &member.tasks else { continue };
            rows.push(vec![
                info.group.clone(),
                member.id.clone(),
                tasks.process_id.clone(),
                or_dash(tasks.endpoint.as_ref()),
                list_of(&tasks.active),
                list_of(&tasks.standby),
                list_of(&tasks.warmup),
            ]);
        }
    }
    if rows.is_empty() {
        return Ok(());
    }
    out.line("")?;
    out.table(&["group", "member", "process", "endpoint", "active", "standby", "warmup"], &rows)
}

fn show_members(groups: &[GroupState], out: Output) -> anyhow::Result<()> {
    let mut rows = Vec::new();
    for GroupState { info, .. } in groups {
        for member in &info.members {
            rows.push(vec![
                info.group.clone(),
                info.state.clone(),
                member.id.clone(),
                or_dash(member.instance_id.as_ref()),
                member.client_id.clone(),
                member.host.clone(),
                or_dash(info.assigns_partitions().then_some(member.assigned.len())),
            ]);
        }
        if info.members.is_empty() {
            let dash = || "-".to_owned();
            rows.push(vec![
                info.group.clone(),
                info.state.clone(),
                dash(),
                dash(),
                dash(),
                dash(),
                or_dash(info.members_count()),
            ]);
        }
    }

    if !rows.is_empty() {
        out.line("")?;
        out.table(
            &["group", "state", "member", "instance", "client", "host", "partitions"],
            &rows,
        )?;
    }
    Ok(())
}
