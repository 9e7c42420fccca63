//! Reads and writes `config.yaml`, which stores named sets of brokers and client properties.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, fchown};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use anyhow::Context as _;
use serde::{Deserialize, Serialize};

use crate::error::{Code, Failure};
use crate::output::Output;

/// A shorter wait for the lock is not reported.
const LOCK_NOTICE_AFTER: Duration = Duration::from_secs(1);

/// The contents of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Profiles {
    /// The profile to use without `--profile`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub current: Option<String>,
    #[serde(default)]
    pub profiles: BTreeMap<String, Profile>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Profile {
    /// The value of `bootstrap.servers`. The file may also give it as a list.
    #[serde(deserialize_with = "text_or_list")]
    pub brokers: String,
    /// Whether commands may change neither the cluster nor its schema registry.
    #[serde(default, rename = "read-only", skip_serializing_if = "std::ops::Not::not")]
    pub read_only: bool,
    /// Client properties under Kafka's names.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub properties: BTreeMap<String, String>,
}

/// The profile of an invocation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SelectedProfile<'a> {
    pub name: &'a str,
    pub profile: &'a Profile,
    /// Whether `--profile` selected it. Otherwise it is the current profile.
    pub explicit: bool,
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

/// Returns the path of the file, or `None` if neither `XDG_CONFIG_HOME` nor `HOME` is set.
pub fn path() -> Option<PathBuf> {
    let set = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let dir = set("XDG_CONFIG_HOME").or_else(|| set("HOME").map(|home| home.join(".config")));
    dir.map(|dir| dir.join("klog/config.yaml"))
}

impl Profiles {
    /// Reads the file. A missing file has no profiles.
    pub fn read() -> anyhow::Result<Profiles> {
        match path() {
            Some(path) => Profiles::read_from(&path),
            None => Ok(Profiles::default()),
        }
    }

    /// Updates the file atomically. Concurrent readers see the old contents, and concurrent updates
    /// wait for a lock on the directory.
    pub fn update(
        out: Output,
        change: impl FnOnce(&mut Profiles) -> Result<(), Failure>,
    ) -> anyhow::Result<()> {
        let path = path().ok_or_else(|| {
            Failure::failed(Code::NoHome, "neither XDG_CONFIG_HOME nor HOME is set")
        })?;
        // Resolve a symlink, for example into a dotfiles repository, so that the rename does not
        // replace it.
        let path = path.canonicalize().unwrap_or(path);
        let dir = path.parent().unwrap_or(Path::new("."));
        let _lock = lock_dir(dir, out).with_context(|| dir.display().to_string())?;
        let mut profiles = Profiles::read_from(&path)?;
        change(&mut profiles)?;
        profiles.write(&path).with_context(|| path.display().to_string())
    }

    /// Returns the named profile, or else the current one.
    pub fn select<'a>(
        &'a self,
        requested: Option<&'a str>,
    ) -> Result<Option<SelectedProfile<'a>>, Failure> {
        let Some(name) = requested.or(self.current.as_deref()) else { return Ok(None) };
        let location = path().map_or_else(String::new, |path| format!(" in {}", path.display()));
        let failure = || {
            let usage = Failure::usage(format!("profile '{name}' does not exist{location}"));
            Failure { code: Code::UnknownProfile, ..usage }.hint(self.list_hint())
        };
        let profile = self.profiles.get(name).ok_or_else(failure)?;
        Ok(Some(SelectedProfile { name, profile, explicit: requested.is_some() }))
    }

    /// Returns a hint that lists the existing profiles.
    pub fn list_hint(&self) -> String {
        let names: Vec<&str> = self.profiles.keys().map(String::as_str).collect();
        if names.is_empty() {
            "there are no profiles".to_owned()
        } else {
            format!("available profiles: {}", names.join(", "))
        }
    }

    fn read_from(path: &Path) -> anyhow::Result<Profiles> {
        match klog::internal::config::text::read(path) {
            Ok(text) => Profiles::parse(&text).with_context(|| path.display().to_string()),
            Err(error) if klog::internal::cluster::is_absent(path, &error) => {
                Ok(Profiles::default())
            }
            Err(error) => Err(error).with_context(|| path.display().to_string()),
        }
    }

    fn parse(text: &str) -> anyhow::Result<Profiles> {
        klog::internal::config::yaml::read(text).map_err(|reason| Failure::usage(reason).into())
    }

    fn write(&self, path: &Path) -> anyhow::Result<()> {
        let dir = path.parent().unwrap_or(Path::new("."));
        // The lock allows only one writer, so an existing temporary file was left by a killed
        // process.
        let temporary = dir.join(".config.yaml.new");
        let _ = std::fs::remove_file(&temporary);

        // The file may hold passwords, so never reuse an existing one, which could belong to
        // another user.
        let mut file = std::fs::OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&temporary)?;
        // Under `sudo`, give the file to the directory's owner. This fails harmlessly for other
        // users than root.
        if let Ok(owner) = dir.metadata() {
            let _ = fchown(&file, Some(owner.uid()), None);
        }

        file.write_all(serde_yaml::to_string(self)?.as_bytes())?;
        file.sync_all()?;
        std::fs::rename(&temporary, path)?;
        // Make the rename durable. Errors are ignored, because not every file system can sync a
        // directory.
        if let Ok(dir) = File::open(dir) {
            let _ = dir.sync_all();
        }
        Ok(())
    }
}

/// Creates the directory and locks it until the returned file is dropped.
fn lock_dir(dir: &Path, out: Output) -> std::io::Result<File> {
    std::fs::DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    let file = File::open(dir)?;
    let notice =
        format!("waiting for the lock of {}, which is held by another command", dir.display());
    // Dropping the sender ends the wait. Without the thread, only the notice is lost.
    let (_waiting, locked) = mpsc::sync_channel::<()>(0);
    let _ = std::thread::Builder::new().spawn(move || {
        if locked.recv_timeout(LOCK_NOTICE_AFTER) == Err(RecvTimeoutError::Timeout) {
            out.info(notice);
        }
    });
    file.lock()?;
    Ok(file)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
pub mod tests {
    use super::*;

    const FILE: &str = "current: dev\nprofiles:\n  dev: {brokers: 'd:1'}\n  prod: {brokers: [p:1, \
         p:2], properties: {acks: '1'}}\n";

    pub fn example() -> Profiles {
        Profiles::parse(FILE).unwrap()
    }

    #[test]
    fn selects_the_named_or_the_current_profile() {
        let profiles = example();
        let dev = profiles.select(None).unwrap().unwrap();
        assert_eq!((dev.name, dev.profile.brokers.as_str(), dev.explicit), ("dev", "d:1", false));
        let prod = profiles.select(Some("prod")).unwrap().unwrap();
        assert_eq!(
            (
                prod.profile.brokers.as_str(),
                prod.profile.properties["acks"].as_str(),
                prod.explicit
            ),
            ("p:1,p:2", "1", true)
        );
        assert!(Profiles::default().select(None).unwrap().is_none());
    }

    #[test]
    fn unknown_profiles_and_invalid_files_are_errors() {
        assert_eq!(
            example().select(Some("stage")).unwrap_err().hint,
            Some("available profiles: dev, prod".into())
        );
        assert!(
            Profiles::parse("current: a\nprofile: x").unwrap_err().to_string().contains("line 2")
        );
        assert!(Profiles::parse("").unwrap().select(None).unwrap().is_none());
    }

    #[test]
    fn written_file_reads_back() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("config.yaml");
        assert_eq!(Profiles::read_from(&path).unwrap(), Profiles::default());
        example().write(&path).unwrap();
        assert_eq!(Profiles::read_from(&path).unwrap(), example());
    }
}
