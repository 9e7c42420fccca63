//! `klog group describe`.

use std::io::{self, IsTerminal};
use std::time::Duration;

use klog::client::{GroupKind, GroupMember};
use klog::toolkit::groups::{GroupState, PartitionLag, fetch_lags};
use klog::toolkit::lag::LagSnapshot;
use klog::types::TopicPartition;
use serde_json::{Value, json};

use super::GroupSelector;
use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::error;
use crate::output::report::{OldReport, list_of, or_dash};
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

pub fn command() -> Subcommand {
    Subcommand::new("describe", "Show members, assignments, committed offsets and lag", run)
        .details(
            "Lag is the last stable offset minus the committed offset. It includes transaction \
             markers, aborted records and records removed by compaction. Unknown lag is shown as \
             '-', as for an offset past the end of the log. On a terminal, a last table sums the \
             lag by topic and by group; --json has these sums as 'topics' and 'lag'.\n\n\
             For a share group, COMMITTED is the start offset, and lag counts the offsets that \
             are not yet accepted or archived.",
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
        let result =
            if output::clear_screen(out)? { show(&session, &selector, out) } else { Ok(()) };
        // Keep watching after an error, because the group may appear later.
        match result {
            Ok(()) => {}
            Err(error) if error::classify(&error).status == error::USAGE => return Err(error),
            Err(error) => _ = out.report(&error),
        }
        if is_peer_closed(&io::stdout()) {
            return Ok(());
        }
        session.block_on(async { tokio::time::sleep(WATCH_INTERVAL).await });
    }
}

fn show(session: &Session, selector: &GroupSelector, out: Output) -> anyhow::Result<()> {
    let (groups, missing) = selector.find(session)?;
    const HEADERS: &[&str] =
        &["group", "topic", "partition", "committed", "end", "lag", "member", "client", "host"];
    let mut report = OldReport::new(out, "groups", HEADERS);
    let mut found = Vec::new();
    let mut failed = Vec::new();
    for (name, group) in selector.describe(session, &groups) {
        match group {
            Ok(group) => found.push(group),
            Err(error) => failed.push((name, error)),
        }
    }
    let lags = session.block_on(fetch_lags(&session.client, &Vec::from_iter(&found), &out))?;
    for group in &found {
        add_rows(&mut report, group, &lags, out.json);
    }
    for (name, error) in failed {
        report.fail(json!({ "group": name }), error);
    }
    for missing in missing {
        report.fail(json!({ "group": missing.name }), missing.failure);
    }
    let outcome = report.finish();
    if !out.json {
        show_members(&found, out)?;
        // Scripts count and sum the rows of piped output.
        if io::stdout().is_terminal() {
            show_totals(&found, &lags, out)?;
        }
    }
    outcome
}

fn add_rows(report: &mut OldReport, group: &GroupState, lags: &LagSnapshot, json: bool) {
    let mut objects = Vec::new();
    for PartitionLag { tp, committed: commit, end, lag, members } in group.rows(lags) {
        let committed = commit.map(|commit| commit.offset);
        if json {
            objects.push(json!({
                "topic": tp.topic.as_str(), "partition": tp.partition.get(), "committed": committed.map(|offset| offset.get()),
                "end": end.map(|offset| offset.get()), "lag": lag, "member": members.last().map(|member| &member.id),
                "metadata": commit.map(|commit| &commit.metadata),
            }));
            continue;
        }
        let row = vec![
            group.info.group.clone(),
            tp.topic.to_string(),
            tp.partition.to_string(),
            or_dash(committed),
            or_dash(end),
            or_dash(lag),
            list_of(members.iter().map(|member| &member.id)),
            list_of(members.iter().map(|member| &member.client_id)),
            list_of(members.iter().map(|member| &member.host)),
        ];
        report.add(row, Value::Null);
    }
    if json {
        let member = |member: &GroupMember| {
            let assigned = |tp: &TopicPartition| json!({ "topic": tp.topic.as_str(), "partition": tp.partition.get() });
            json!({
                "id": member.id, "instance_id": member.instance_id, "client_id": member.client_id, "host": member.host,
                "topics": member.topics, "pattern": member.pattern, "assigned": member.assigned.iter().map(assigned).collect::<Vec<_>>(),
            })
        };
        let info = &group.info;
        let lag = group.total_lag(lags);
        let topics = group.topic_lags(lags).into_iter();
        let topics = topics.map(|(topic, lag)| json!({ "topic": topic.as_str(), "lag": lag.value(), "uncounted": lag.uncounted }));
        let object = json!({
            "group": info.group, "state": info.state, "type": info.kind.as_str(), "protocol": info.protocol,
            "protocol_type": info.protocol_type, "coordinator": info.coordinator.get(), "lag": lag.value(), "uncounted": lag.uncounted,
            "topics": topics.collect::<Vec<_>>(), "partitions": objects,
            "members": info.members_count().map(|_| info.members.iter().map(member).collect::<Vec<_>>()),
        });
        report.add(Vec::new(), object);
    }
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
                or_dash(
                    (info.is_of_consumers() || info.kind == GroupKind::Share)
                        .then_some(member.assigned.len()),
                ),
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
