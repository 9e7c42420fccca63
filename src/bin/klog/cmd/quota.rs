//! `klog quota`: limits of clients by user, client id and address.

use clap::ArgMatches;
use klog::client::QuotaOwner;
use serde_json::{Value, json};

use crate::exit::Failure;
use crate::flags::{setting, text, texts};
use crate::output::Talk;
use crate::output::report::{Report, or_dash};
use crate::session::Session;

const HEADERS: &[&str] = &["user", "client id", "ip", "limit", "value"];

/// Shows quotas.
pub fn list(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let of = owner(matches)?;
    let session = Session::open(matches, talk)?;
    let mut report = Report::new(talk, "quotas", HEADERS);
    for (of, limits) in session.wait(session.client.admin().describe_quotas(&of))? {
        limits.iter().for_each(|(key, value)| add(&mut report, &of, key, Some(*value)));
    }
    report.finish()
}

/// Sets quotas of one owner, all or none.
pub fn set(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let read = |text: &str| -> Result<(String, Option<f64>), Failure> {
        let (key, value) = setting(text)?;
        let value = value.parse().map_err(|_| Failure::usage(format!("invalid quota '{text}': '{value}' is not a number")))?;
        Ok((key.to_owned(), Some(value)))
    };
    let limits = texts(matches, "limit").into_iter().map(read).collect::<Result<Vec<_>, _>>()?;
    if let Some(user) = text(matches, "user").filter(|user| user.ends_with('*') || user.starts_with("User:")) {
        let failure = Failure::usage(format!("invalid --user '{user}': expected an exact user name, without 'User:' or wildcards"));
        return Err(failure.hint("use --user NAME, or --user-defaults for all users").into());
    }
    if let Some(id) = text(matches, "client-id").filter(|id| id.ends_with('*')) {
        let failure = Failure::usage(format!("invalid --client-id '{id}': expected an exact client id, without wildcards"));
        return Err(failure.hint("use --client-defaults for all clients").into());
    }
    let of = somebody(matches)?;
    alter(&Session::open(matches, talk)?, talk, &of, &limits)
}

/// Takes quotas of one owner away, all of them where none is named.
pub fn remove(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let of = somebody(matches)?;
    let mut keys: Vec<String> = texts(matches, "limit").into_iter().map(str::to_owned).collect();
    let session = Session::open_current(matches, talk)?;
    let known = session.wait(session.client.admin().describe_quotas(&of))?;
    // All of them fit; brokers may write an address in their own way.
    let known = known.into_iter().find(|(owner, _)| owner.len() == of.len()).map(|(_, limits)| limits).unwrap_or_default();
    if let Some(missing) = keys.iter().find(|key| !known.contains_key(*key)).cloned().or(known.is_empty().then(|| "quota".to_owned())) {
        let failure = Failure::failed("no_quota", format!("{} has no {missing}", named(&of)));
        return Err(failure.hint("list quotas with 'klog quota list'").into());
    }
    if keys.is_empty() {
        keys = known.into_keys().collect();
    }
    alter(&session, talk, &of, &keys.into_iter().map(|key| (key, None)).collect::<Vec<_>>())
}

fn alter(session: &Session, talk: Talk, of: &QuotaOwner, limits: &[(String, Option<f64>)]) -> anyhow::Result<()> {
    session.wait(session.client.admin().alter_quotas(of, limits, talk.dry))?;
    let mut report = Report::new(talk, "quotas", HEADERS);
    limits.iter().for_each(|(key, value)| add(&mut report, of, key, *value));
    report.finish()
}

fn add(report: &mut Report, of: &QuotaOwner, key: &str, value: Option<f64>) {
    let part = |kind: &str| of.get(kind).map(|name| name.clone().unwrap_or_else(|| "(default)".to_owned()));
    let parts = ["user", "client-id", "ip"].map(|kind| or_dash(part(kind)));
    let owner: serde_json::Map<String, Value> = of.iter().map(|(kind, name)| (kind.clone(), json!(name))).collect();
    report.add([&parts[..], &[key.to_owned(), or_dash(value)]].concat(), json!({ "of": owner, "limit": key, "value": value }));
}

/// Whose quotas are meant; empty where nobody is named.
fn owner(matches: &ArgMatches) -> Result<QuotaOwner, Failure> {
    let mut owner = QuotaOwner::new();
    for (kind, default) in [("user", "user-defaults"), ("client-id", "client-defaults"), ("ip", "ip-defaults")] {
        match (text(matches, kind), matches.get_flag(default)) {
            (Some(_), true) => return Err(Failure::usage(format!("--{kind} and --{default} are mutually exclusive"))),
            (Some(name), false) => _ = owner.insert(kind.to_owned(), Some(name.to_owned())),
            (None, true) => _ = owner.insert(kind.to_owned(), None),
            (None, false) => (),
        }
    }
    Ok(owner)
}

fn somebody(matches: &ArgMatches) -> Result<QuotaOwner, Failure> {
    let owner = owner(matches)?;
    match owner.is_empty() {
        true => {
            Err(Failure::usage("no quota entity specified").hint("use --user, --client-id, --ip, or a default such as --user-defaults"))
        }
        false => Ok(owner),
    }
}

fn named(of: &QuotaOwner) -> String {
    let each = of.iter().map(|(kind, name)| name.as_ref().map_or_else(|| format!("the default {kind}"), |name| format!("{kind} '{name}'")));
    each.collect::<Vec<_>>().join(" with ")
}
