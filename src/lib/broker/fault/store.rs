//! The files of request faults in a cluster's directory. `fault-ID` has the definition on its first
//! line, followed by one byte per match.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufRead, BufReader, Seek, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use serde_json::{Value, json};

use super::{Action, FaultSpec, RequestFault};

const PREFIX: &str = "fault-";
/// Holds the last id that was assigned.
const LAST_ID: &str = "fault-id";

/// A fault of a local cluster.
#[derive(Debug)]
pub struct StoredFault {
    /// The id, which is never reused in the cluster.
    pub id: u64,
    pub(crate) fault: RequestFault,
    /// Whether the fault comes from `cluster.yaml`.
    pub(crate) is_declared: bool,
    path: PathBuf,
    definition_len: u64,
    /// The highest count of matches that this process has seen.
    matches_count: AtomicU64,
}

impl StoredFault {
    /// Reads a fault and its current count.
    pub(crate) fn read(dir: &Path, id: u64) -> io::Result<StoredFault> {
        let path = path_of(dir, id);
        let mut line = String::new();
        let file = File::open(&path)?;
        let definition_len = BufReader::new(&file).read_line(&mut line)? as u64;
        let (is_declared, spec): (bool, FaultSpec) = serde_json::from_str(&line)?;
        let matches_count = AtomicU64::new(file.metadata()?.len().saturating_sub(definition_len));
        Ok(StoredFault {
            id,
            fault: spec.parse().map_err(io::Error::other)?,
            is_declared,
            path,
            definition_len,
            matches_count,
        })
    }

    /// Counts a matching request, and returns whether the fault fires. It does not if it has been
    /// removed or the count cannot be written.
    pub(crate) fn fire(&self) -> bool {
        let count = || {
            // The file is opened for each match, because threads that shared a descriptor would
            // also share its position.
            let mut file = OpenOptions::new().append(true).open(&self.path)?;
            file.write_all(b".")?;
            file.stream_position()
        };
        let Ok(end) = count() else { return false };
        let Some(number) = end.checked_sub(self.definition_len) else {
            return false;
        };
        self.matches_count.fetch_max(number, Ordering::Relaxed);
        self.fault.hits(number) > self.fault.hits(number.saturating_sub(1))
    }

    pub(crate) fn is_removed(&self) -> bool {
        !self.path.exists()
    }

    /// Returns how often the fault has fired.
    pub fn hits(&self) -> u64 {
        self.fault.hits(self.matches_count.load(Ordering::Relaxed))
    }

    /// Returns whether the fault may fire again.
    pub fn is_active(&self) -> bool {
        Some(self.hits()) != self.fault.times
    }

    /// Describes the fault. `match` and `effect` are summaries for display.
    pub fn to_json(&self) -> Value {
        let RequestFault { filter, action, times, every, skip, is_after_write } = &self.fault;
        let (error, delay, throttle) = match action {
            Action::Error(code) => (Some(code.name()), None, None),
            Action::Delay(time) => (None, Some(time.as_millis() as u64), None),
            Action::Throttle(time) => (None, None, Some(time.as_millis() as u64)),
            Action::Disconnect | Action::DropResponse => (None, None, None),
        };
        let mut effect = action.to_string();
        if *is_after_write {
            effect.push_str(" after write");
        }
        if *skip > 0 {
            effect = format!("{effect} skip {skip}");
        }
        if *every > 1 {
            effect = format!("{effect} every {every}");
        }
        json!({
            "id": self.id,
            "api": filter.api.map(|api| api.name()),
            "topic": filter.topic,
            "partition": filter.partition,
            "group": filter.group,
            "txn_id": filter.txn_id,
            "client_id": filter.client_id,
            "node": filter.node,
            "action": action.name(),
            "error": error,
            "delay_ms": delay,
            "throttle_ms": throttle,
            "times": times,
            "every": every,
            "skip": skip,
            "after_write": is_after_write,
            "hits": self.hits(),
            "active": self.is_active(),
            "match": filter.to_string(),
            "effect": effect,
        })
    }
}

/// Returns the ids of the faults in ascending order.
pub fn ids(dir: &Path) -> io::Result<Vec<u64>> {
    let mut ids = Vec::new();
    for entry in fs::read_dir(dir)? {
        ids.extend(entry?.file_name().to_str().and_then(id_of));
    }
    ids.sort_unstable();
    Ok(ids)
}

/// Stores a fault and returns its id. The caller must hold the cluster's lock.
pub fn add(dir: &Path, spec: &FaultSpec, is_declared: bool) -> io::Result<u64> {
    let last = fs::read_to_string(dir.join(LAST_ID)).ok().and_then(|text| text.parse::<u64>().ok());
    let highest = ids(dir)?.pop();
    let id = last.max(highest).unwrap_or(0).saturating_add(1);
    let temporary = dir.join(LAST_ID).with_extension("tmp");
    for (path, text) in [
        (dir.join(LAST_ID), id.to_string()),
        (path_of(dir, id), format!("{}\n", json!([is_declared, spec]))),
    ] {
        fs::write(&temporary, text)?;
        fs::rename(&temporary, path)?;
    }
    Ok(id)
}

/// Deletes a fault if it exists. No node can fire it afterwards.
pub fn remove(dir: &Path, id: u64) -> io::Result<()> {
    match fs::remove_file(path_of(dir, id)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

/// Returns whether this module writes a file of that name.
pub fn owns_file(name: &str) -> bool {
    name == LAST_ID || id_of(name).is_some()
}

fn id_of(name: &str) -> Option<u64> {
    name.strip_prefix(PREFIX)?.parse().ok()
}

fn path_of(dir: &Path, id: u64) -> PathBuf {
    dir.join(format!("{PREFIX}{id}"))
}
