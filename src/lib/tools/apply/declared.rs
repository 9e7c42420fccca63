//! Merges what several files declare. A later file overrides an earlier one, key by key.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::error::ApplyError;
use super::{acls, topics};
use crate::client::{Acl, QuotaOwner};
use crate::resources::entries::{SchemaEntry, User};
use crate::resources::topics::Topic;
use crate::resources::{Resources, TopicMap};

/// What all files declare together. A kind is `None` if no file has its key.
#[derive(Default)]
pub struct Declared {
    pub topics: Option<topics::Declared>,
    pub users: Option<BTreeMap<String, User>>,
    pub acls: Option<BTreeSet<Acl>>,
    pub quotas: Option<BTreeMap<QuotaOwner, BTreeMap<String, f64>>>,
    pub group_configs: Option<BTreeMap<String, BTreeMap<String, String>>>,
    /// Each with the directory that its file is relative to.
    pub schemas: Option<Vec<(SchemaEntry, PathBuf)>>,
    pub local_keys: BTreeSet<&'static str>,
    /// The users whose declared password cannot be read.
    pub(super) unknown_passwords: BTreeSet<String>,
    /// The file that has each user's password.
    password_files: BTreeMap<String, PathBuf>,
}

impl Declared {
    /// Adds the keys of `file`.
    pub fn merge(&mut self, resources: Resources, file: &Path) -> Result<(), ApplyError> {
        let Resources { local_keys, topics, users, acls, quotas, group_configs, schemas, sasl: _ } =
            resources;
        self.local_keys.extend(local_keys);
        let in_entry = |key: &'static str, index: usize| {
            move |error: ApplyError| error.context(format!("{key}[{index}]"))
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
                let owner = entry
                    .owner()
                    .map_err(ApplyError::invalid)
                    .map_err(in_entry("quotas", index))?;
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

    /// Forgets the passwords whose secrets are missing, for a plan that is not performed. It still
    /// shows that they would be set. The arguments of `is_missing` are as in
    /// [`Self::resolve_passwords`].
    pub fn skip_passwords(&mut self, is_missing: &dyn Fn(&str, &Path) -> bool) {
        for (name, user) in self.users.iter_mut().flatten() {
            if let Some((password, file)) =
                user.password.as_ref().zip(self.password_files.get(name))
                && is_missing(password.reveal(), directory_of(file))
            {
                user.password = None;
                self.unknown_passwords.insert(name.clone());
            }
        }
    }

    /// Replaces each password with the result of `resolve`, which receives it as written, and the
    /// directory of its file. Call it after the last merge, because the reference in an overridden
    /// password may not resolve.
    pub fn resolve_passwords(
        &mut self,
        resolve: &dyn Fn(&str, &Path) -> Result<String, String>,
    ) -> Result<(), ApplyError> {
        for (name, user) in self.users.iter_mut().flatten() {
            let Some(file) = self.password_files.get(name) else { continue };
            user.resolve_password(&|password| resolve(password, directory_of(file))).map_err(
                |why| {
                    ApplyError::invalid(format!(
                        "{}: the password of '{name}': {why}",
                        file.display()
                    ))
                },
            )?;
        }
        Ok(())
    }

    fn merge_topics(&mut self, topics: &[Topic]) -> Result<(), ApplyError> {
        let all = self.topics.get_or_insert_default();
        for (name, mut topic) in topics::topics_by_name(topics)
            .map_err(|error| ApplyError::invalid(error.to_string()))?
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

fn directory_of(file: &Path) -> &Path {
    file.parent().unwrap_or(Path::new(""))
}
