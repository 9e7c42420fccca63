//! `klog group config`.

use clap::ArgMatches;
use klog::client::{AlterConfig, AlterOp};
use serde_json::json;

use crate::cmd::settings::{config_json, source_of, value_of};
use crate::exit::Failure;
use crate::exit::advice::word;
use crate::flags::{names, setting, text, texts};
use crate::output::Talk;
use crate::output::report::{Report, or_dash};
use crate::session::Session;

/// Shows the given configs, or all.
pub fn get(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let (group, keys) = (text(matches, "group").unwrap_or_default(), names(matches, "key"));
    let session = Session::open(matches, talk)?;
    let entries = session.wait(session.client.admin().group_configs(group))?;
    let mut report = Report::new(talk, "configs", &["setting", "value", "source"]);
    for entry in entries.iter().filter(|entry| keys.is_empty() || keys.contains(&entry.name.as_str())) {
        report.add(vec![entry.name.clone(), value_of(entry), source_of(entry.source).to_owned()], config_json(entry));
    }
    for key in keys.into_iter().filter(|key| entries.iter().all(|entry| entry.name != *key)) {
        let failure = Failure::failed("unknown_setting", format!("unknown group config '{key}'"));
        report.fail(json!({ "name": key }), failure.hint(format!("to list configs, run: klog group config get {}", word(group))));
    }
    report.finish()
}

/// Sets configs.
pub fn set(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let values = texts(matches, "value").into_iter().map(|text| setting(text).map(|(key, value)| (key, Some(value))));
    alter(matches, talk, values.collect::<Result<_, _>>()?)
}

/// Resets configs to their defaults.
pub fn unset(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    alter(matches, talk, names(matches, "key").into_iter().map(|key| (key, None)).collect())
}

fn alter(matches: &ArgMatches, talk: Talk, values: Vec<(&str, Option<&str>)>) -> anyhow::Result<()> {
    let (mut changes, mut report) = (Vec::new(), Report::new(talk, "configs", &["setting", "value"]));
    for (key, value) in values {
        changes.push(AlterConfig { name: key.to_owned(), op: value.map_or(AlterOp::Delete, |value| AlterOp::Set(value.to_owned())) });
        report.add(vec![key.to_owned(), or_dash(value)], json!({ "name": key, "value": value }));
    }
    let session = Session::open(matches, talk)?;
    session.wait(session.client.admin().alter_group_configs(text(matches, "group").unwrap_or_default(), &changes, talk.dry))?;
    report.finish()
}
