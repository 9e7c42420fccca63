//! `klog profile`: the file of profiles is shown and changed.

use std::collections::BTreeMap;

use clap::ArgMatches;
use klog::client::PROPERTIES;
use klog::registry::{RegistryConfig, RegistryProperty};
use serde_json::json;

use crate::exit::advice::word;
use crate::exit::{self, Failure};
use crate::flags::{in_kafkas_words, setting, text, texts};
use crate::output::Talk;
use crate::output::report::{Report, or_dash};
use crate::session;
use crate::session::client_file::{BROKERS, ClientFile, oauth_module, replaces};
use crate::session::profiles::Profiles;

/// Lists profiles.
pub fn list(_matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let file = Profiles::read()?;
    let mut report = Report::new(talk, "profiles", &["profile", "brokers", "properties", "current"]);
    for (name, profile) in &file.profiles {
        let current = file.current.as_ref() == Some(name);
        let shown = |(key, value): (&String, &String)| {
            (klog::types::shown_key(key), if is_secret(key, value) { "…".to_owned() } else { value.clone() })
        };
        let shown: BTreeMap<String, String> = profile.properties.iter().map(shown).collect();
        let properties: Vec<String> = shown.iter().map(|(key, value)| format!("{key}={value}")).collect();
        let row = vec![
            name.clone(),
            profile.brokers.clone(),
            or_dash(Some(properties.join(" ")).filter(|text| !text.is_empty())),
            if current { "*" } else { "-" }.to_owned(),
        ];
        report.add(row, json!({ "name": name, "brokers": profile.brokers, "properties": shown, "current": current }));
    }
    report.finish()
}

/// An unknown key may be a mistyped password property, and a registry URL may contain a password.
fn is_secret(key: &str, value: &str) -> bool {
    match RegistryProperty::find(key) {
        Some(property) => property.is_secret || value.contains('@'),
        None => PROPERTIES.iter().find(|property| property.key == key).is_none_or(|property| property.is_secret()),
    }
}

/// Lists what can be set.
pub fn properties(_matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let mut report = Report::new(talk, "properties", &["property", "takes"]);
    let of_registry = RegistryProperty::all().map(|property| (property.key, property.expects));
    for (key, expects) in PROPERTIES.iter().map(|property| (property.key.to_owned(), property.expects)).chain(of_registry) {
        report.add(vec![key.clone(), expects.to_owned()], json!({ "name": key, "takes": expects }));
    }
    report.finish()
}

/// Makes or changes one.
pub fn set(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let name = name(matches);
    let given = ClientFile::read(matches, talk)?;
    let (brokers, by) = given.brokers_unless(session::typed_brokers(matches)).unzip();
    let mut probe = session::servers(brokers.unwrap_or("localhost"), by.unwrap_or_default())?;
    let typed: Vec<(&str, &str)> = texts(matches, "property").into_iter().map(setting).collect::<Result<_, _>>()?;
    let typed = typed
        .into_iter()
        .map(in_kafkas_words)
        .flat_map(|(key, value)| oauth_module(key, value).unwrap_or_else(|| vec![(key, value.to_owned())]));
    let mut properties = Vec::new();
    for (key, value) in given.properties.iter().map(|(key, value)| (key.as_str(), value.clone())).chain(typed) {
        if let Some(property) = RegistryProperty::find(key) {
            match RegistryConfig::default().set(key, &value) {
                Ok(()) if property.is_file => properties.push((property.key, std::path::absolute(value.trim())?.display().to_string())),
                Ok(()) => properties.push((property.key, value)),
                Err(error) if crate::flags::property(matches, key).is_some() => return Err(error.into()),
                // The file is still good for the brokers.
                Err(error) => talk.note(format!("{}: ignored: {error}", given.path)),
            }
            continue;
        }
        // A profile that no verb could use is refused when it is made.
        probe.set(key, &value)?;
        // Verbs are typed in any folder.
        let is_file = PROPERTIES.iter().any(|property| property.key == key && property.is_file());
        let value = if is_file { std::path::absolute(value.trim())?.display().to_string() } else { value };
        properties.extend((key != BROKERS).then(|| (key.to_owned(), value)));
    }
    probe.security.check_files()?;
    Profiles::change(|file| {
        let is_new = !file.profiles.contains_key(name);
        if is_new && brokers.is_none() {
            return Err(Failure::usage(format!("a new profile needs brokers; run: klog profile set {} -b HOST:PORT", word(name))));
        }
        let profile = file.profiles.entry(name.to_owned()).or_default();
        if let Some(brokers) = brokers {
            // Nobody has typed that the login of the brokers before is for these.
            if by == Some(&given.path) && !session::is_of(brokers, profile) && !std::mem::take(&mut profile.properties).is_empty() {
                talk.note(format!("{} specifies different brokers; removing the previous properties of profile '{name}'", given.path));
            }
            brokers.clone_into(&mut profile.brokers);
            profile.properties.remove(BROKERS);
        }
        profile.properties = given.leaves(profile, talk);
        properties.into_iter().for_each(|(key, value)| keep(&mut profile.properties, key, value));
        // In the order in which verbs set them; one may be from before.
        for (key, value) in ["acks", session::IDEMPOTENCE].into_iter().filter_map(|key| profile.properties.get_key_value(key)) {
            probe.set(key, value).map_err(|error| exit::explain(&error.into()))?;
        }
        Ok(())
    })?;
    if given.has_variables {
        talk.note(format!("profile '{name}' stores the current values of the variables in {}, including passwords", given.path));
    }
    done(name, "set", talk)
}

/// Properties are kept in order of name, so an older one that says otherwise might count: that goes.
fn keep(kept: &mut BTreeMap<String, String>, key: String, value: String) {
    const MODULE: &str = "sasl.jaas.config";
    kept.retain(|other, _| !replaces(&key, other));
    // A module that is kept is that of a user with a password; those for OAuth are spelled out.
    if key == MODULE {
        kept.retain(|other, mechanism| !replaces("sasl.mechanism", other) || mechanism != "OAUTHBEARER");
    } else if key == "sasl.username" && value.is_empty() {
        kept.remove(MODULE);
    }
    if !(value.is_empty() && key.starts_with("sasl.")) {
        kept.insert(key, value);
    }
}

/// Takes properties out.
pub fn unset(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let name = name(matches);
    Profiles::change(|file| {
        let known = unknown(file, name);
        let profile = file.profiles.get_mut(name).ok_or(known)?;
        for (key, _) in texts(matches, "key").into_iter().map(|key| in_kafkas_words((key, ""))) {
            if profile.properties.remove(key).is_none() {
                return Err(Failure::failed("unknown_property", format!("profile '{name}' has no property '{key}'")));
            }
        }
        Ok(())
    })?;
    done(name, "changed", talk)
}

/// Makes one the current one, or none.
pub fn use_it(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let wanted = text(matches, "name");
    Profiles::change(|file| {
        if let Some(name) = wanted.filter(|name| !file.profiles.contains_key(*name)) {
            return Err(unknown(file, name));
        }
        file.current = wanted.map(str::to_owned);
        Ok(())
    })?;
    if let (Some(name), Ok(brokers)) = (wanted, std::env::var("KLOG_BROKERS"))
        && Profiles::read()?.profiles.get(name).is_some_and(|profile| !session::is_of(&brokers, profile))
    {
        talk.warn(format!("KLOG_BROKERS={brokers} overrides profile '{name}'; unset it to use the profile"));
    }
    done(wanted.unwrap_or("-"), "current", talk)
}

/// Deletes one.
pub fn delete(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let name = name(matches);
    let file = Profiles::read()?;
    let profile = file.profiles.get(name).ok_or_else(|| unknown(&file, name))?;
    if talk.dry {
        return done(name, "would be deleted", talk);
    }
    talk.confirm(&format!("Delete profile {name} ({})?", profile.brokers), matches.get_flag("yes"))?;
    Profiles::change(|file| {
        if file.profiles.remove(name).is_none() {
            return Err(unknown(file, name));
        }
        // A current profile that is not there would fail every verb.
        if file.current.as_deref() == Some(name) {
            file.current = None;
        }
        Ok(())
    })?;
    done(name, "deleted", talk)
}

fn name(matches: &ArgMatches) -> &str {
    text(matches, "name").unwrap_or_default()
}

fn done(name: &str, result: &str, talk: Talk) -> anyhow::Result<()> {
    let mut report = Report::new(talk, "profiles", &["profile", "result"]);
    report.add(vec![name.to_owned(), result.to_owned()], json!({ "name": name, "result": result }));
    report.finish()
}

fn unknown(file: &Profiles, name: &str) -> Failure {
    Failure::failed("unknown_profile", format!("profile '{name}' does not exist")).hint(file.known())
}
