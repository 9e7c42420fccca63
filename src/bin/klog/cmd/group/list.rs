//! `klog group list`.

use std::collections::BTreeSet;

use clap::ArgMatches;
use klog::types::TopicPartition;
use serde_json::json;

use super::{Described, are_typed, described, fetch_lags, find, tell_uncounted};
use crate::output::Talk;
use crate::output::report::{Report, or_dash};
use crate::session::Session;

/// Lists groups.
pub fn run(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let session = Session::open(matches, talk)?;
    let (groups, missing) = find(&session, matches)?;
    let names_only = matches.get_flag("names");
    // Groups that were typed may not be there, which the brokers have to be asked first.
    if names_only && !are_typed(matches) {
        let mut report = Report::new(talk, "groups", &["group"]);
        groups.into_iter().for_each(|group| report.add(vec![group.clone()], json!({ "group": group })));
        missing.into_iter().for_each(|missing| report.fail(json!({ "group": missing.name }), missing.failure));
        return report.finish();
    }
    let described = described(&session, matches, &groups)?;
    let shown = described.iter().filter(|_| !names_only).filter_map(|(_, group)| group.as_ref().ok());
    let tps: BTreeSet<TopicPartition> = shown.clone().flat_map(Described::partitions).collect();
    let lags = fetch_lags(&session, &tps, talk)?;
    shown.for_each(|group| tell_uncounted(&lags, group, talk));
    let headers = &["group", "state", "type", "protocol", "members", "lag", "coordinator"];
    let mut report = Report::new(talk, "groups", if names_only { &headers[..1] } else { headers });
    for (name, group) in described {
        let Described { info, committed } = match group {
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
        let lag = lags.total(&committed);
        let kind = info.kind.as_str();
        let protocol = Some(info.protocol.clone()).filter(|protocol| !protocol.is_empty());
        let of_whom = if info.is_of_consumers() { String::new() } else { format!("{}/", info.protocol_type) };
        let row = vec![
            name.clone(),
            info.state.clone(),
            kind.to_owned(),
            or_dash(protocol.as_ref().map(|protocol| format!("{of_whom}{protocol}"))),
            or_dash(info.members_count()),
            or_dash(lag),
            info.coordinator.to_string(),
        ];
        let object = json!({
            "group": name, "state": info.state, "type": kind, "protocol": protocol, "members": info.members_count(), "lag": lag,
            "coordinator": info.coordinator.get(), "protocol_type": info.protocol_type,
        });
        report.add(row, object);
    }
    for missing in missing {
        report.fail(json!({ "group": missing.name }), missing.failure);
    }
    report.finish()
}
