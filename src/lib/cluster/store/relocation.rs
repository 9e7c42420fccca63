//! Adjusts a cluster's state after its directory was copied or moved.
//!
//! The state file holds absolute paths, process ids and ports. A moved cluster keeps its processes
//! and ports. A copy must not touch the original's. Nothing here writes to disk.

use std::fs::File;
use std::path::{Path, PathBuf};

use super::home::{Home, is_same_file};
use super::recovery::log_path;
use super::state::DesiredState;
use crate::cluster::ClusterState;

/// Returns `state` with its name and paths adjusted to `home`, if it was written for another
/// directory.
pub fn relocate(home: &Home, mut state: ClusterState) -> ClusterState {
    let Some(old_dir) = written_for(home, &state) else { return state };
    let is_copy = old_dir.is_dir();
    let original = Home::at(&old_dir).read_as_written().ok().flatten();
    // Data outside the cluster's directory was not copied. It stays with the original, so that
    // removing the copy cannot delete it.
    let belongs_to_original = |data: &Path| {
        is_copy
            && original.as_ref().is_none_or(|original| {
                original.nodes.iter().any(|node| node.data.as_path() == data)
            })
    };
    state.name = home.name();
    for node in &mut state.nodes {
        let id = node.id();
        node.data = match node.data.strip_prefix(&old_dir) {
            Ok(relative) => home.dir().join(relative),
            Err(_) if belongs_to_original(&node.data) => home.dir().join(format!("node-{id}")),
            Err(_) => node.data.clone(),
        };
        node.log = log_path(home, id);
        if is_copy {
            // The processes belong to the original, and the copy must be free to choose other
            // ports.
            node.process = None;
            node.wanted = DesiredState::Stopped;
            node.port_fixed = false;
        }
    }
    if is_copy {
        state.owner = None;
    }
    state
}

/// Whether the directory is a copy whose state has not been rewritten yet, and whose original still
/// exists.
pub fn is_new_copy(home: &Home) -> bool {
    let state = home.read_as_written().ok().flatten();
    state.and_then(|state| written_for(home, &state)).is_some_and(|old_dir| old_dir.is_dir())
}

/// Returns the directory that the state was written for, if that is not `home`.
fn written_for(home: &Home, state: &ClusterState) -> Option<PathBuf> {
    let old_dir = state.dir()?;
    // Compare inodes too, because a symlink gives one directory several paths.
    let is_here = old_dir == home.dir()
        || File::open(old_dir).is_ok_and(|old_dir| is_same_file(&old_dir, home.dir()));
    (!is_here).then(|| old_dir.to_owned())
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::fs;

    use super::*;
    use crate::cluster::system::process::Process;
    use crate::cluster::{Cluster, NodeState};
    use crate::types::BrokerId;

    const RECORDS: &str = "t-0/00000000000000000000.log";

    /// Returns a running cluster with one node's data inside its directory and another's outside.
    fn cluster(dir: &Path) -> (Home, ClusterState) {
        let home = Home::at(&dir.join("dev"));
        home.create().unwrap();
        let node = |id: i32, data: PathBuf| {
            fs::create_dir_all(data.join("t-0")).unwrap();
            fs::write(data.join(RECORDS), "kept").unwrap();
            let id = BrokerId::new(id).unwrap();
            let mut node = NodeState::new(id, data, log_path(&home, id));
            node.port = 9092;
            node.port_fixed = true;
            node.wanted = DesiredState::Running;
            node.process = Process::of(std::process::id().cast_signed());
            node
        };
        let nodes = vec![node(1, home.dir().join("node-1")), node(2, dir.join("elsewhere/node-2"))];
        let state = ClusterState::new("dev".to_owned(), nodes);
        home.write(&state).unwrap();
        (home, state)
    }

    #[tokio::test]
    async fn removing_a_copy_leaves_the_original() {
        let dir = tempfile::tempdir().unwrap();
        let (home, state) = cluster(dir.path());
        let copy = Home::at(&dir.path().join("backup"));
        let secret = home.secret().unwrap();
        fs::create_dir_all(copy.dir().join("node-1/t-0")).unwrap();
        for file in ["cluster.json", "secret", &format!("node-1/{RECORDS}")] {
            fs::copy(home.dir().join(file), copy.dir().join(file)).unwrap();
        }
        let cluster = Cluster::open(&copy).await.unwrap();
        assert_eq!((cluster.state().name.as_str(), cluster.state().live_ids()), ("backup", vec![]));
        assert_ne!(copy.secret().unwrap(), secret, "the original's nodes must reject the copy's");
        cluster.remove().unwrap();
        assert!(!copy.exists());
        assert_eq!(home.read().unwrap(), Some(state.clone()));
        assert!(state.nodes.iter().all(|node| node.data.join(RECORDS).exists()));
    }

    #[tokio::test]
    async fn moved_directory_keeps_its_processes_and_data() {
        let dir = tempfile::tempdir().unwrap();
        let (home, state) = cluster(dir.path());
        let secret = home.secret().unwrap();
        let moved = Home::at(&dir.path().join("shop"));
        fs::rename(home.dir(), moved.dir()).unwrap();
        let cluster = Cluster::open(&moved).await.unwrap();
        assert_eq!((cluster.state().name.as_str(), moved.secret().unwrap()), ("shop", secret));
        assert_eq!(cluster.state().live_ids(), state.live_ids());
        assert!(
            cluster
                .state()
                .nodes
                .iter()
                .all(|node| node.data.join(RECORDS).exists() && node.port_fixed)
        );
    }

    #[test]
    fn symlinked_directory_is_not_a_copy() {
        let dir = tempfile::tempdir().unwrap();
        let (home, state) = cluster(dir.path());
        let link = dir.path().join("link");
        std::os::unix::fs::symlink(home.dir(), &link).unwrap();
        assert_eq!(Home::at(&link).read().unwrap(), Some(state));
    }
}
