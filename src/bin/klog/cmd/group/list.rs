//! `klog group list`.

use klog::client::GroupInfo;
use klog::internal::tools::admin::groups::fetch_lags;
use klog::internal::tools::admin::lag::TotalLag;
use serde::Serialize;

use super::{GroupSelector, explain_marker_lag};
use crate::cmd::topic::Missing;
use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::output::keys::GroupKey;
use crate::output::report::{Report, Row, or_dash};
use crate::session::Session;

#[derive(clap::Args)]
struct ListArgs {
    /// Group IDs
    group: Vec<String>,
    /// Treat names as regular expressions
    ///
    /// Each must match a whole name.
    #[arg(short, long)]
    regex: bool,
    /// Print only the names (faster)
    #[arg(long)]
    names: bool,
}

#[derive(Serialize)]
struct GroupRow {
    group: String,
    state: String,
    #[serde(rename = "type")]
    kind: String,
    protocol: Option<String>,
    protocol_type: String,
    members: Option<usize>,
    lag: Option<i64>,
    uncounted: u64,
    coordinator: i32,
    /// The table omits the protocol type of consumers, share groups and streams groups.
    #[serde(skip)]
    shows_protocol_type: bool,
}

impl GroupRow {
    fn new(group: String, info: &GroupInfo, lag: TotalLag) -> Self {
        GroupRow {
            group,
            state: info.state.clone(),
            kind: info.kind.as_str().to_owned(),
            protocol: Some(info.protocol.clone()).filter(|protocol| !protocol.is_empty()),
            protocol_type: info.protocol_type.clone(),
            members: info.members_count(),
            lag: lag.value(),
            uncounted: lag.uncounted,
            coordinator: info.coordinator.get(),
            shows_protocol_type: !info.assigns_partitions(),
        }
    }
}

impl Row for GroupRow {
    const HEADERS: &'static [&'static str] =
        &["group", "state", "type", "protocol", "members", "lag", "coordinator"];

    fn cells(&self) -> Vec<String> {
        let prefix = if self.shows_protocol_type {
            format!("{}/", self.protocol_type)
        } else {
            String::new()
        };
        vec![
            self.group.clone(),
            self.state.clone(),
            self.kind.clone(),
            or_dash(self.protocol.as_ref().map(|protocol| format!("{prefix}{protocol}"))),
            or_dash(self.members),
            or_dash(self.lag),
            self.coordinator.to_string(),
        ]
    }
}

/// A row of `--names`.
#[derive(Serialize)]
struct NameRow {
    group: String,
}

impl Row for NameRow {
    const HEADERS: &'static [&'static str] = &["group"];

    fn cells(&self) -> Vec<String> {
        vec![self.group.clone()]
    }
}

pub fn command() -> Subcommand {
    Subcommand::new("list", "List groups with state, members and lag", run)
        .examples(&[("klog group list --names --no-headers", "Print one name per line")])
        .acls(&[(Resource::Topic, "describe"), (Resource::Group, "describe")])
}

fn run(args: ListArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;

    let selector = GroupSelector::new(&args.group, args.regex)?;
    let session = Session::open(ctx)?;
    let (groups, missing) = selector.find(&session)?;
    if args.names {
        return list_names(&session, &selector, groups, missing);
    }

    let described = selector.describe(&session, &groups);
    let found = described.iter().filter_map(|(_, group)| group.as_ref().ok());
    let lags = session.block_on(fetch_lags(&session.client, &Vec::from_iter(found), &out))?;

    let mut report = Report::new(out, "groups");
    let mut listed = Vec::new();
    for (name, group) in described {
        match group {
            Ok(group) => {
                report.add(GroupRow::new(name, &group.info, group.total_lag(&lags)));
                listed.push(group);
            }
            Err(error) => report.fail(GroupKey { group: &name }, error),
        }
    }
    for missing in missing {
        report.fail(GroupKey { group: &missing.name }, missing.failure);
    }
    let outcome = report.finish();
    explain_marker_lag(&session, &Vec::from_iter(&listed), &lags);
    outcome
}

fn list_names(
    session: &Session,
    selector: &GroupSelector,
    groups: Vec<String>,
    missing: Vec<Missing>,
) -> anyhow::Result<()> {
    let mut report = Report::new(session.out, "groups");
    // Explicit names must still be described, because they may not exist.
    if selector.is_by_name() {
        for (name, group) in selector.describe(session, &groups) {
            match group {
                Ok(_) => report.add(NameRow { group: name }),
                Err(error) => report.fail(GroupKey { group: &name }, error),
            }
        }
    } else {
        for group in groups {
            report.add(NameRow { group });
        }
    }
    for missing in missing {
        report.fail(GroupKey { group: &missing.name }, missing.failure);
    }
    report.finish()
}
