//! Reads the files of `klog apply`, and merges them. A later file overrides an earlier one, key by
//! key.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use klog::client::{Acl, QuotaOwner};
use klog::cluster::Topic;
use klog::internal::cluster::{Resources, SchemaEntry, TopicMap, User};
use klog::internal::config::text;

use super::{Kind, acls, topics};
use crate::cmd::cluster::secrets;
use crate::error::Failure;

/// What all files declare together. A kind is `None` if no file has its key.
#[derive(Default)]
pub struct Declared {
    pub topics: Option<topics::Declared>,
    /// Their passwords are resolved.
    pub users: Option<BTreeMap<String, User>>,
    pub acls: Option<BTreeSet<Acl>>,
    pub quotas: Option<BTreeMap<QuotaOwner, BTreeMap<String, f64>>>,
    pub group_configs: Option<BTreeMap<String, BTreeMap<String, String>>>,
    /// Each with the directory that its file is relative to.
    pub schemas: Option<Vec<(SchemaEntry, PathBuf)>>,
    pub local_keys: BTreeSet<&'static str>,
    /// The files without any key.
    pub empty_files: Vec<PathBuf>,
    /// The file that has each user's password.
    password_files: BTreeMap<String, PathBuf>,
}

/// Reads a file, or stdin for `-`.
pub fn read_text(path: &Path) -> anyhow::Result<String> {
    let mut bytes = Vec::new();
    let text = if path == "-" {
        io::stdin().read_to_end(&mut bytes).and_then(|_| text::decode(&bytes))
    } else {
        text::read(path)
    };
    text.with_context(|| path.display().to_string())
}

/// Reads files and directories, and leaves out the kinds in `without`.
pub fn read(paths: &[PathBuf], without: &[Kind]) -> anyhow::Result<Declared> {
    let mut declared = Declared::default();
    for path in paths {
        for file in if path.is_dir() { files_in(path)? } else { vec![path.clone()] } {
            let in_file = |failure: Failure| Failure {
                message: format!("{}: {}", file.display(), failure.message),
                ..failure
            };
            let mut resources =
                Resources::parse(&read_text(&file)?).map_err(Failure::usage).map_err(in_file)?;
            if resources.is_empty() {
                declared.empty_files.push(file.clone());
            }
            for kind in without {
                kind.remove_from(&mut resources);
            }
            declared.merge(resources, &file).map_err(in_file)?;
        }
    }

    // Only now, because the reference in an overridden password may not resolve.
    for (name, user) in declared.users.iter_mut().flatten() {
        let Some(file) = declared.password_files.get(name) else { continue };
        user.resolve_password(&|password| secrets::substitute(password, directory_of(file)))
            .map_err(|why| {
                Failure::usage(format!("{}: the password of '{name}': {why}", file.display()))
            })?;
    }
    Ok(declared)
}

/// Returns the YAML files of a directory, sorted by name.
fn files_in(directory: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let entries = directory.read_dir().and_then(Iterator::collect::<io::Result<Vec<_>>>);
    let mut files = BTreeSet::new();
    for entry in entries.with_context(|| directory.display().to_string())? {
        let name = entry.file_name().to_string_lossy().to_ascii_lowercase();
        if !name.starts_with('.') && (name.ends_with(".yaml") || name.ends_with(".yml")) {
            files.insert(entry.path());
        }
    }
    if files.is_empty() {
        let message = format!("{} has no .yaml or .yml file", directory.display());
        return Err(Failure::usage(message).hint("give each subdirectory its own -f").into());
    }
    Ok(files.into_iter().collect())
}

fn directory_of(file: &Path) -> &Path {
    file.parent().unwrap_or(Path::new(""))
}

impl Declared {
    pub(super) fn merge(&mut self, resources: Resources, file: &Path) -> Result<(), Failure> {
        let Resources { local_keys, topics, users, acls, quotas, group_configs, schemas, sasl: _ } =
            resources;
        self.local_keys.extend(local_keys);
        let in_entry = |key: &'static str, index: usize| {
            move |failure: Failure| Failure {
                message: format!("{key}[{index}]: {}", failure.message),
                ..failure
            }
        };

        if let Some(TopicMap(topics)) = topics {
            self.merge_topics(&topics)?;
        }
        if let Some(users) = users {
            self.merge_users(users, file);
        }
        if let Some(entries) = acls {
            let all = self.acls.get_or_insert_default();
            for (index, entry) in entries.iter().enumerate() {
                all.extend(acls::bindings(entry).map_err(in_entry("acls", index))?);
            }
        }
        if let Some(entries) = quotas {
            let all = self.quotas.get_or_insert_default();
            for (index, entry) in entries.iter().enumerate() {
                let owner =
                    entry.owner().map_err(Failure::usage).map_err(in_entry("quotas", index))?;
                all.entry(owner).or_default().extend(entry.limits());
            }
        }
        if let Some(groups) = group_configs {
            let all = self.group_configs.get_or_insert_default();
            for (group, configs) in groups {
                all.entry(group).or_default().extend(configs.0);
            }
        }
        if let Some(schemas) = schemas {
            self.merge_schemas(schemas, file);
        }
        Ok(())
    }

    fn merge_topics(&mut self, topics: &[Topic]) -> Result<(), Failure> {
        let all = self.topics.get_or_insert_default();
        for (name, mut topic) in
            topics::by_name(topics).map_err(|error| Failure::usage(error.to_string()))?
        {
            if let Some(mut earlier) = all.remove(&name) {
                topic.partitions = topic.partitions.or(earlier.partitions);
                topic.replicas = topic.replicas.or(earlier.replicas);
                earlier.configs.append(&mut topic.configs);
                topic.configs = earlier.configs;
            }
            all.insert(name, topic);
        }
        Ok(())
    }

    fn merge_users(&mut self, users: Vec<User>, file: &Path) {
        let all = self.users.get_or_insert_default();
        for User { name, password, mechanism, iterations } in users {
            if password.is_some() {
                self.password_files.insert(name.clone(), file.to_owned());
            }
            let earlier = all.remove(&name).unwrap_or_default();
            let user = User {
                name: name.clone(),
                password: password.or(earlier.password),
                mechanism: mechanism.or(earlier.mechanism),
                iterations: iterations.or(earlier.iterations),
            };
            all.insert(name, user);
        }
    }

    /// A file's versions of a subject replace the earlier ones, and so does its level.
    fn merge_schemas(&mut self, schemas: Vec<SchemaEntry>, file: &Path) {
        let has_text = |entry: &SchemaEntry| entry.file.is_some() || entry.schema.is_some();
        let subjects_with = |has: &dyn Fn(&SchemaEntry) -> bool| -> BTreeSet<&str> {
            schemas.iter().filter(|entry| has(entry)).map(|entry| entry.subject.as_str()).collect()
        };
        let with_text = subjects_with(&has_text);
        let mut levels = BTreeMap::new();
        for entry in &schemas {
            levels.extend(entry.compatibility.as_ref().map(|level| (&entry.subject, level)));
        }

        let all = self.schemas.get_or_insert_default();
        for (earlier, _) in all.iter_mut() {
            if with_text.contains(earlier.subject.as_str()) {
                earlier.file = None;
                earlier.schema = None;
            }
            if let Some(level) = levels.get(&earlier.subject) {
                earlier.compatibility = Some((*level).clone());
            }
        }
        all.extend(schemas.into_iter().map(|entry| (entry, directory_of(file).to_owned())));
    }
}
