//! `config.yaml`: brokers and client properties under names, and which of them is current. It owns where the file lies, how it is laid
//! out and how it changes; it must never know what a connection does with it.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, fchown};
use std::path::{Path, PathBuf};

use anyhow::Context;
use serde::{Deserialize, Serialize};

use crate::exit::Failure;

/// The whole file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Profiles {
    /// The one that is used when none is named.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub current: Option<String>,
    /// All of them.
    #[serde(default)]
    pub profiles: BTreeMap<String, Profile>,
}

/// One profile.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Profile {
    /// `bootstrap.servers`; in the file also a list.
    #[serde(deserialize_with = "text_or_list")]
    pub brokers: String,
    /// Client properties by Kafka's names.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub properties: BTreeMap<String, String>,
}

/// A profile that may say whom to ask.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Picked<'a> {
    /// Its name.
    pub name: &'a str,
    /// What it says.
    pub profile: &'a Profile,
    /// Whether this command names it: otherwise it is the current one.
    pub typed: bool,
}

fn text_or_list<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Brokers {
        Text(String),
        List(Vec<String>),
    }
    Ok(match Brokers::deserialize(deserializer)? {
        Brokers::Text(text) => text,
        Brokers::List(list) => list.join(","),
    })
}

/// Where the file is; `None` where neither `XDG_CONFIG_HOME` nor `HOME` says it.
pub fn path() -> Option<PathBuf> {
    let set = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let folder = set("XDG_CONFIG_HOME").or_else(|| set("HOME").map(|home| home.join(".config")));
    folder.map(|folder| folder.join("klog/config.yaml"))
}

impl Profiles {
    /// What the file says; nothing where there is none.
    pub fn read() -> anyhow::Result<Profiles> {
        path().map_or_else(|| Ok(Profiles::default()), |path| Profiles::read_from(&path))
    }

    /// Changes the file, whole or not at all: a verb that reads it meanwhile sees the old one, one that changes it waits.
    pub fn change(change: impl FnOnce(&mut Profiles) -> Result<(), Failure>) -> anyhow::Result<()> {
        let path = path().ok_or_else(|| Failure::failed("no_home", "neither XDG_CONFIG_HOME nor HOME is set"))?;
        // It may be a link into somebody's collection of such files.
        let path = path.canonicalize().unwrap_or(path);
        let folder = path.parent().unwrap_or(Path::new("."));
        let made = || std::fs::DirBuilder::new().recursive(true).mode(0o700).create(folder);
        let lock = || made().and_then(|()| File::open(folder)).and_then(|held| held.lock().map(|()| held));
        let _turn = lock().with_context(|| folder.display().to_string())?;
        let mut profiles = Profiles::read_from(&path)?;
        change(&mut profiles)?;
        profiles.write(&path).with_context(|| path.display().to_string())
    }

    /// The one of that name, else the current one, if any.
    pub fn pick<'a>(&'a self, named: Option<&'a str>) -> Result<Option<Picked<'a>>, Failure> {
        let Some(name) = named.or(self.current.as_deref()) else { return Ok(None) };
        let place = path().map_or_else(String::new, |path| format!(" in {}", path.display()));
        let failure = || Failure::usage(format!("profile '{name}' does not exist{place}")).hint(self.known());
        let profile = self.profiles.get(name).ok_or_else(failure)?;
        Ok(Some(Picked { name, profile, typed: named.is_some() }))
    }

    /// Which there are, for somebody who asked for another.
    pub fn known(&self) -> String {
        let names: Vec<&str> = self.profiles.keys().map(String::as_str).collect();
        if names.is_empty() { "there are no profiles".to_owned() } else { format!("available profiles: {}", names.join(", ")) }
    }

    fn read_from(path: &Path) -> anyhow::Result<Profiles> {
        match klog::config::text::read(path) {
            Ok(text) => Profiles::parse(&text).with_context(|| path.display().to_string()),
            Err(error) if klog::cluster::is_absent(path, &error) => Ok(Profiles::default()),
            Err(error) => Err(error).with_context(|| path.display().to_string()),
        }
    }

    fn parse(text: &str) -> anyhow::Result<Profiles> {
        if text.trim().is_empty() {
            return Ok(Profiles::default());
        }
        serde_yaml::from_str(text).map_err(|error| Failure::usage(klog::config::yaml::problem(text, &error)).into())
    }

    fn write(&self, path: &Path) -> anyhow::Result<()> {
        let folder = path.parent().unwrap_or(Path::new("."));
        // Only one verb writes at a time, so it takes the place of what one left that was killed.
        let fresh = folder.join(".config.yaml.new");
        let _ = std::fs::remove_file(&fresh);
        // There may be passwords in it, and what was there may be somebody else's.
        let mut file = std::fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&fresh)?;
        // After `sudo` it is still for the user whose folder this is. Nobody but root can give a file away.
        let _ = folder.metadata().and_then(|owner| fchown(&file, Some(owner.uid()), None));
        file.write_all(serde_yaml::to_string(self)?.as_bytes())?;
        file.sync_all()?;
        std::fs::rename(&fresh, path)?;
        // So that a power cut does not undo it. Not every file system can, and it is done in any case.
        let _ = std::fs::File::open(folder).and_then(|folder| folder.sync_all());
        Ok(())
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
pub mod tests {
    use super::*;

    const FILE: &str = "current: dev\nprofiles:\n  dev: {brokers: 'd:1'}\n  prod: {brokers: [p:1, p:2], properties: {acks: '1'}}\n";

    pub fn example() -> Profiles {
        Profiles::parse(FILE).unwrap()
    }

    #[test]
    fn the_named_one_or_the_current_one() {
        let profiles = example();
        let dev = profiles.pick(None).unwrap().unwrap();
        assert_eq!((dev.name, dev.profile.brokers.as_str(), dev.typed), ("dev", "d:1", false));
        let prod = profiles.pick(Some("prod")).unwrap().unwrap();
        assert_eq!((prod.profile.brokers.as_str(), prod.profile.properties["acks"].as_str(), prod.typed), ("p:1,p:2", "1", true));
        assert!(Profiles::default().pick(None).unwrap().is_none());
    }

    #[test]
    fn profiles_that_are_wrong_are_told() {
        assert!(example().pick(Some("stage")).unwrap_err().hint.unwrap().contains("dev, prod"));
        assert!(Profiles::parse("current: a\nprofile: x").unwrap_err().to_string().contains("line 2"));
        assert!(Profiles::parse("").unwrap().pick(None).unwrap().is_none());
    }

    #[test]
    fn what_is_written_is_read() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("config.yaml");
        assert_eq!(Profiles::read_from(&path).unwrap(), Profiles::default());
        example().write(&path).unwrap();
        assert_eq!(Profiles::read_from(&path).unwrap(), example());
    }
}
