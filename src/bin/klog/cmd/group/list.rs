//! `klog group list`.

use klog::client::GroupKind;
use klog::toolkit::groups::fetch_lags;
use serde_json::json;

use super::GroupSelector;
use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::output::report::{OldReport, or_dash};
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

pub fn command() -> Subcommand {
    Subcommand::new("list", "List groups with state, members and lag", run)
        .examples(&[("klog group list --names --no-headers", "Print one name per line")])
        .acls(&[(Resource::Topic, "describe"), (Resource::Group, "describe")])
}

fn run(args: ListArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let names_only = args.names;
    let selector = GroupSelector::new(&args.group, args.regex)?;
    let session = Session::open(ctx)?;
    let (groups, missing) = selector.find(&session)?;
    // Explicit names must still be described, because they may not exist.
    if names_only && !selector.is_by_name() {
        let mut report = OldReport::new(out, "groups", &["group"]);
        groups
            .into_iter()
            .for_each(|group| report.add(vec![group.clone()], json!({ "group": group })));
        missing
            .into_iter()
            .for_each(|missing| report.fail(json!({ "group": missing.name }), missing.failure));
        return report.finish();
    }
    let described = selector.describe(&session, &groups);
    let with_lag =
        described.iter().filter(|_| !names_only).filter_map(|(_, group)| group.as_ref().ok());
    let lags = session.block_on(fetch_lags(&session.client, &Vec::from_iter(with_lag), &out))?;
    let headers = &["group", "state", "type", "protocol", "members", "lag", "coordinator"];
    let mut report =
        OldReport::new(out, "groups", if names_only { &headers[..1] } else { headers });
    for (name, group) in described {
        let group = match group {
            Ok(group) => group,
            Err(error) => {
                report.fail(json!({ "group": name }), error);
                continue;
            }
        };
        if names_only {
            report.add(vec![name.clone()], json!({ "group": name }));
            continue;
        }
        let info = &group.info;
        let lag = group.total_lag(&lags);
        let kind = info.kind.as_str();
        let protocol = Some(info.protocol.clone()).filter(|protocol| !protocol.is_empty());
        let protocol_prefix = if info.is_of_consumers() || info.kind == GroupKind::Share {
            String::new()
        } else {
            format!("{}/", info.protocol_type)
        };
        let row = vec![
            name.clone(),
            info.state.clone(),
            kind.to_owned(),
            or_dash(protocol.as_ref().map(|protocol| format!("{protocol_prefix}{protocol}"))),
            or_dash(info.members_count()),
            or_dash(lag.value()),
            info.coordinator.to_string(),
        ];
        let object = json!({
            "group": name, "state": info.state, "type": kind, "protocol": protocol, "members": info.members_count(), "lag": lag.value(),
            "uncounted": lag.uncounted, "coordinator": info.coordinator.get(), "protocol_type": info.protocol_type,
        });
        report.add(row, object);
    }
    for missing in missing {
        report.fail(json!({ "group": missing.name }), missing.failure);
    }
    report.finish()
}
