//! `klog config`: the settings of brokers, one by one and for all of them.

use std::collections::BTreeMap;

use clap::ArgMatches;
use klog::client::{AlterConfig, AlterOp, ConfigEntry, ConfigKind, ConfigResource, ConfigSource, together};
use klog::toolkit::topic_config::{DESCRIBE_TIMEOUT, retains_less, synonym_as_topic_value};
use klog::types::BrokerId;
use serde_json::json;

use crate::cmd::settings::{config_json, set_by, source_of, tell_remarks, value_of};
use crate::exit::Failure;
use crate::flags::{number, setting, texts};
use crate::output::Talk;
use crate::output::report::{Report, or_dash};
use crate::session::Session;

/// Shows settings of every broker, or of one.
pub fn get(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let keys = texts(matches, "key");
    let session = Session::open(matches, talk)?;
    let resources = match broker(matches)? {
        Some(id) => vec![ConfigResource::broker(id)],
        None => brokers(&session)?,
    };
    let mut report = Report::new(talk, "configs", &["broker", "setting", "value", "source"]);
    let mut unknown: BTreeMap<&str, bool> = keys.iter().map(|key| (*key, true)).collect();
    let mut answered = false;
    for (resource, entries) in session.wait(session.client.admin().describe_configs(&resources, false))? {
        match entries {
            Ok(entries) => {
                answered = true;
                let shown = |entry: &&ConfigEntry| match keys.is_empty() {
                    true => talk.verbose || entry.source != ConfigSource::Default,
                    false => keys.contains(&entry.name.as_str()),
                };
                for entry in entries.iter().filter(shown) {
                    unknown.remove(entry.name.as_str());
                    let mut object = config_json(entry);
                    object["broker"] = json!(resource.name.parse::<i32>().ok());
                    report
                        .add(vec![resource.name.clone(), entry.name.clone(), value_of(entry), source_of(entry.source).to_owned()], object);
                }
            }
            Err(error) => report.fail(json!({ "broker": resource.name.parse::<i32>().ok() }), error),
        }
    }
    for key in unknown.into_keys().filter(|_| answered) {
        report.fail(json!({ "name": key }), no_setting(key));
    }
    report.finish()
}

/// Shows settings with all places that give them a value, and Kafka's explanations.
pub fn describe(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let keys = texts(matches, "key");
    let session = Session::open(matches, talk)?;
    let resource = match broker(matches)? {
        Some(id) => ConfigResource::broker(id),
        None => {
            let all = brokers(&session)?;
            let first = all.first().ok_or_else(|| Failure::failed("no_broker", "the cluster metadata lists no brokers"))?;
            if 1 < all.len() {
                talk.note(format!("showing broker {}; use --broker for another broker, or 'klog config get' for all brokers", first.name));
            }
            first.clone()
        }
    };
    let mut report = Report::new(talk, "configs", &["setting", "value", "source", "changes", "also", "about"]);
    let entries = session.wait(session.client.admin().configs_of(resource, true))?;
    for entry in entries.iter().filter(|entry| keys.is_empty() || keys.contains(&entry.name.as_str())) {
        let also = entry.synonyms.iter().filter(|synonym| (synonym.source, &synonym.value) != (entry.source, &entry.value));
        let also: Vec<String> =
            also.map(|synonym| format!("{}={} ({})", synonym.name, or_dash(synonym.value.as_ref()), source_of(synonym.source))).collect();
        let row = vec![
            entry.name.clone(),
            value_of(entry),
            source_of(entry.source).to_owned(),
            if entry.read_only { "at start" } else { "while running" }.to_owned(),
            or_dash(Some(also.join(", ")).filter(|also| !also.is_empty())),
            or_dash(entry.documentation.as_ref().filter(|text| !text.is_empty())),
        ];
        let mut object = config_json(entry);
        object["synonyms"] = entry
            .synonyms
            .iter()
            .map(|synonym| json!({ "name": synonym.name, "value": synonym.value, "source": source_of(synonym.source) }))
            .collect();
        object["documentation"] = json!(entry.documentation);
        report.add(row, object);
    }
    for key in keys.iter().filter(|key| !entries.iter().any(|entry| entry.name == **key)) {
        report.fail(json!({ "name": key }), no_setting(key));
    }
    report.finish()
}

/// Gives settings a value.
pub fn set(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let change = |text: &str| setting(text).map(|(name, value)| AlterConfig { name: name.to_owned(), op: AlterOp::Set(value.to_owned()) });
    let changes: Vec<AlterConfig> = texts(matches, "value").into_iter().map(change).collect::<Result<_, _>>()?;
    alter(matches, talk, &changes)
}

/// Takes values back.
pub fn unset(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let change = |key: &str| AlterConfig { name: key.to_owned(), op: AlterOp::Delete };
    alter(matches, talk, &texts(matches, "key").into_iter().map(change).collect::<Vec<_>>())
}

/// All changes or none, of one broker or of the default for all.
fn alter(matches: &ArgMatches, talk: Talk, changes: &[AlterConfig]) -> anyhow::Result<()> {
    let broker = broker(matches)?;
    let dry = talk.dry;
    let session = Session::open(matches, talk)?;
    let (resource, source) = match broker {
        Some(id) => (ConfigResource::broker(id), ConfigSource::Broker),
        None => (ConfigResource { kind: ConfigKind::Broker, name: String::new() }, ConfigSource::BrokerDefault),
    };
    let before = settings(&session, broker);
    session.wait(session.client.admin().alter_configs(&resource, changes, dry))?;
    // klog describes a config that it does not implement only once it is set.
    let is_new = |(name, _): (&str, &str)| before.values().next().is_some_and(|entries| entries.iter().all(|entry| entry.name != name));
    let after = set_by(changes).any(is_new).then(|| settings(&session, broker));
    let described = after.as_ref().unwrap_or(&before).values().max_by_key(|entries| entries.len());
    tell_remarks(described.map_or(&[], Vec::as_slice), talk, set_by(changes));
    let mut report = Report::new(talk, "configs", &["broker", "setting", "value", "result"]);
    for change in changes {
        let entries = || before.values().flatten().filter(|entry| entry.name == change.name);
        // Brokers take back what nobody has set, or ever heard of, and call it done.
        let is_idle = change.op == AlterOp::Delete && !before.is_empty() && !entries().any(|entry| is_set_by(entry, source));
        if is_idle && entries().next().is_none() {
            report.fail(json!({ "name": change.name }), no_setting(&change.name));
            continue;
        }
        tell_consequences(&before, change, source, talk);
        let value = match &change.op {
            AlterOp::Set(value) | AlterOp::Append(value) | AlterOp::Subtract(value) => Some(value),
            AlterOp::Delete => None,
        };
        let result = match (is_idle, dry) {
            (true, _) => "was not set",
            (false, true) => "could be changed",
            (false, false) => "changed",
        };
        let of = broker.map_or_else(|| "all".to_owned(), |id| id.to_string());
        let object = json!({ "broker": broker.map(|id| id.get()), "name": change.name, "value": value, "changed": !dry && !is_idle });
        report.add(vec![of, change.name.clone(), or_dash(value), result.to_owned()], object);
    }
    report.finish()
}

/// The settings of that broker or of all, by their ids, as far as they say them. Who may change them need not see them.
fn settings(session: &Session, broker: Option<BrokerId>) -> BTreeMap<String, Vec<ConfigEntry>> {
    let asked = broker.map_or_else(|| brokers(session).unwrap_or_default(), |id| vec![ConfigResource::broker(id)]);
    let admin = session.client.admin().within(DESCRIBE_TIMEOUT);
    let told = session.wait(together(asked.iter().map(|resource| admin.configs_if_told(resource.clone(), true))));
    asked.into_iter().zip(told).filter_map(|(resource, entries)| Some((resource.name, entries?))).collect()
}

fn is_set_by(entry: &ConfigEntry, source: ConfigSource) -> bool {
    entry.source == source || entry.synonyms.iter().any(|synonym| synonym.source == source)
}

/// Says which brokers a change does not reach, and where it costs records. `source` is what it changes.
fn tell_consequences(before: &BTreeMap<String, Vec<ConfigEntry>>, change: &AlterConfig, source: ConfigSource, talk: Talk) {
    let (name, mut may_delete) = (&change.name, false);
    for (id, entries) in before {
        match entries.iter().find(|entry| entry.name == *name && entry.source == ConfigSource::Broker && entry.source != source) {
            Some(own) => talk.warn(format!(
                "broker {id} overrides this with {name}={}; remove the override with 'klog config unset {name} --broker {id}'",
                value_of(own)
            )),
            None => may_delete |= has_topics_keep_less(entries, change, source),
        }
    }
    if may_delete {
        talk.note(format!("changing {name} may delete existing records in topics that do not override it"));
    }
}

/// Whether the topics of a broker with these settings keep fewer records after a change.
fn has_topics_keep_less(entries: &[ConfigEntry], change: &AlterConfig, source: ConfigSource) -> bool {
    let weaker: &[&str] = if change.name == "log.retention.ms" { &["log.retention.minutes", "log.retention.hours"] } else { &[] };
    let names = [change.name.as_str()].into_iter().chain(weaker.iter().copied());
    let found = names.filter_map(|name| entries.iter().find(|entry| entry.name == name));
    let mut given = found.flat_map(|entry| &entry.synonyms).filter(|synonym| synonym.value.is_some());
    let was = given.clone().next().and_then(synonym_as_topic_value);
    let will_be = match &change.op {
        AlterOp::Set(value) | AlterOp::Append(value) | AlterOp::Subtract(value) => Some(value.clone()),
        AlterOp::Delete => given.find(|synonym| synonym.source != source).and_then(synonym_as_topic_value),
    };
    let of_topics = change.name.strip_prefix("log.cleaner.").or_else(|| change.name.strip_prefix("log."));
    // Any of them may be compacted.
    of_topics.zip(will_be.zip(was)).is_some_and(|(name, (will_be, was))| retains_less("compact", name, &will_be, &was))
}

fn no_setting(key: &str) -> Failure {
    Failure::failed("unknown_setting", format!("unknown broker config '{key}'")).hint("list configs with 'klog config get -v'")
}

fn broker(matches: &ArgMatches) -> Result<Option<BrokerId>, Failure> {
    let id: Option<i32> = number(matches, "broker")?;
    id.map(|id| BrokerId::new(id).ok_or_else(|| Failure::usage(format!("invalid --broker '{id}': expected 0 or greater")))).transpose()
}

fn brokers(session: &Session) -> anyhow::Result<Vec<ConfigResource>> {
    let cluster = session.wait(session.client.admin().living(klog::client::Topics::None))?;
    Ok(cluster.brokers.keys().map(|id| ConfigResource::broker(*id)).collect())
}
