//! Remembers outside the topic which schema each id was given to.
//!
//! A reset of a local cluster replaces the topic while serializers keep their cached ids. With this
//! file, such an id means either the same schema or none.

use std::collections::BTreeSet;
use std::fs::{File, OpenOptions};
use std::io::{self, Read as _, Write as _};
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::definition::Definition;
use super::guid;
use super::state::State;
use crate::registry::model::{Version, qualify};

/// One line of the file.
#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Entry {
    context: String,
    id: i32,
    /// See [`identity`].
    schema: String,
}

/// The open file. It is locked, because a reset runs a second registry.
pub struct IdFile {
    file: File,
    entries: BTreeSet<Entry>,
}

impl IdFile {
    /// Locks and reads the file, and adds the ids of `state` that it lacks. Blocks.
    pub fn open(path: &Path, state: &State) -> io::Result<IdFile> {
        let mut file = OpenOptions::new().read(true).append(true).create(true).open(path)?;
        file.lock()?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;

        // A line that was not written completely has an id that no client received.
        let lines = bytes.split(|byte| *byte == b'\n');
        let entries = lines.filter_map(|line| serde_json::from_slice(line).ok()).collect();
        let mut ids = IdFile { file, entries };
        for stored in state.all() {
            ids.add(state, stored.context(), stored.id, &stored.definition)?;
        }
        Ok(ids)
    }

    /// Returns the id for a schema that `state` lacks: one that it had before the topic was
    /// replaced, or else one that was never used. Returns `None` if no id is left.
    pub fn next_id(&self, state: &State, context: &str, definition: &Definition) -> Option<i32> {
        let last_id = state.last_id(context);
        let schema = identity(state, context, definition);
        let later = || self.entries.iter().filter(|it| it.context == context && it.id > last_id);
        match later().find(|entry| entry.schema == schema) {
            Some(entry) => Some(entry.id),
            None => later().next_back().map_or(last_id, |entry| entry.id).checked_add(1),
        }
    }

    /// Records that `id` is given to a schema.
    pub fn add(
        &mut self,
        state: &State,
        context: &str,
        id: i32,
        definition: &Definition,
    ) -> io::Result<()> {
        let schema = identity(state, context, definition);
        let entry = Entry { context: context.to_owned(), id, schema };
        if !self.entries.contains(&entry) {
            let line = format!("\n{}", serde_json::to_string(&entry)?);
            self.file.write_all(line.as_bytes())?;
            self.entries.insert(entry);
        }
        Ok(())
    }
}

/// Returns a key that is equal only for equal schemas. It has the ids of the references, because
/// their subjects and versions may mean other schemas after a reset.
fn identity(state: &State, context: &str, definition: &Definition) -> String {
    let mut key = format!("{} {}", definition.text.schema_type, guid::of(definition, ""));
    for reference in &definition.text.references {
        let subject = qualify(context, &reference.subject);
        let target = state.version(&subject, Version::Number(reference.version), true);
        key += &format!(" {}", target.map_or(0, |target| target.id));
    }
    key
}
