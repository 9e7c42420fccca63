//! `klog group describe`.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

use clap::ArgMatches;
use klog::client::GroupMember;
use klog::toolkit::lag::LagSnapshot;
use klog::types::TopicPartition;
use serde_json::{Value, json};

use super::{Described, described, fetch_lags, find, tell_uncounted};
use crate::exit;
use crate::output::report::{Report, or_dash};
use crate::output::{self, Talk, is_abandoned};
use crate::session::Session;

const WATCH_EVERY: Duration = Duration::from_secs(2);

/// Shows groups, once or again and again.
pub fn run(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let session = Session::open(matches, talk)?;
    if !matches.get_flag("watch") {
        return show(&session, matches, talk);
    }
    loop {
        let shown = if output::next_picture(talk)? { show(&session, matches, talk) } else { Ok(()) };
        // A group that cannot be described now may be there the next time.
        match shown {
            Ok(()) => {}
            Err(error) if exit::explain(&error).status == exit::USAGE => return Err(error),
            Err(error) => _ = output::tell(&error),
        }
        if is_abandoned(&io::stdout()) {
            return Ok(());
        }
        session.wait(async { tokio::time::sleep(WATCH_EVERY).await });
    }
}

fn show(session: &Session, matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let (groups, missing) = find(session, matches)?;
    const HEADERS: &[&str] = &["group", "topic", "partition", "committed", "end", "lag", "member", "client", "host"];
    let mut report = Report::new(talk, "groups", HEADERS);
    let (mut found, mut failed) = (Vec::new(), Vec::new());
    for (name, group) in described(session, matches, &groups)? {
        match group {
            Ok(group) => found.push(group),
            Err(error) => failed.push((name, error)),
        }
    }
    let tps: BTreeSet<TopicPartition> = found.iter().flat_map(Described::partitions).collect();
    let lags = fetch_lags(session, &tps, talk)?;
    for group in &found {
        add(&mut report, group, &lags, talk.json);
        tell_uncounted(&lags, group, talk);
    }
    for (name, error) in failed {
        report.fail(json!({ "group": name }), error);
    }
    for missing in missing {
        report.fail(json!({ "group": missing.name }), missing.failure);
    }
    let outcome = report.finish();
    if !talk.json {
        show_members(&found, talk)?;
    }
    outcome
}

fn add(report: &mut Report, group: &Described, lags: &LagSnapshot, json: bool) {
    let owners: BTreeMap<&TopicPartition, &GroupMember> =
        group.info.members.iter().flat_map(|member| member.assigned.iter().map(move |tp| (tp, member))).collect();
    let mut objects = Vec::new();
    for tp in group.partitions() {
        let committed = group.committed.get(&tp).map(|committed| committed.offset);
        let lag = committed.and_then(|committed| lags.lag(&tp, committed));
        let (end, owner) = (lags.end(&tp), owners.get(&tp));
        if json {
            objects.push(json!({
                "topic": tp.topic.as_str(), "partition": tp.partition.get(), "committed": committed.map(|offset| offset.get()),
                "end": end.map(|offset| offset.get()), "lag": lag, "member": owner.map(|member| &member.id),
                "metadata": group.committed.get(&tp).map(|committed| &committed.metadata),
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
            or_dash(owner.map(|member| &member.id)),
            or_dash(owner.map(|member| &member.client_id)),
            or_dash(owner.map(|member| &member.host)),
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
        let object = json!({
            "group": info.group, "state": info.state, "type": info.kind.as_str(), "protocol": info.protocol, "protocol_type": info.protocol_type,
            "coordinator": info.coordinator.get(), "lag": lags.total(&group.committed), "partitions": objects,
            "members": info.members_count().map(|_| info.members.iter().map(member).collect::<Vec<_>>()),
        });
        report.add(Vec::new(), object);
    }
}

fn show_members(groups: &[Described], talk: Talk) -> anyhow::Result<()> {
    let mut rows = Vec::new();
    for Described { info, .. } in groups {
        for member in &info.members {
            rows.push(vec![
                info.group.clone(),
                info.state.clone(),
                member.id.clone(),
                or_dash(member.instance_id.as_ref()),
                member.client_id.clone(),
                member.host.clone(),
                or_dash(info.is_of_consumers().then_some(member.assigned.len())),
            ]);
        }
        if info.members.is_empty() {
            let nobody = || "-".to_owned();
            rows.push(vec![info.group.clone(), info.state.clone(), nobody(), nobody(), nobody(), nobody(), or_dash(info.members_count())]);
        }
    }
    if !rows.is_empty() {
        talk.line("")?;
        talk.table(&["group", "state", "member", "instance", "client", "host", "partitions"], &rows)?;
    }
    Ok(())
}
