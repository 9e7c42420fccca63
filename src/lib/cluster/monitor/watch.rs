//! Polls a cluster and reports changes of node state, whichever process caused them.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Interval, MissedTickBehavior, interval};

use crate::cluster::store::home::Home;
use crate::cluster::system::process::Process;
use crate::cluster::system::spawn;
use crate::cluster::{ClusterState, Died, NodeState, State};
use crate::types::BrokerId;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Reports nodes that start, stop, pause or die, by polling the state file and the processes. It
/// does not lock the cluster.
#[derive(Debug)]
pub struct Watch {
    home: Home,
    last_states: BTreeMap<BrokerId, (State, Option<Process>)>,
    /// For each node, the last process whose death has been reported or predates this watch.
    reported_deaths: BTreeMap<BrokerId, Process>,
    ticker: Interval,
}

/// A change in the state of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// The node was started or restarted.
    Started(BrokerId),
    /// The node was paused, resumed, stopped or killed, and now has this state.
    Is(BrokerId, State),
    /// The node exited unexpectedly.
    Died(Died),
}

impl Watch {
    /// Starts watching for changes since `state`.
    ///
    /// # Panics
    ///
    /// Panics if called outside a Tokio runtime.
    pub fn new(home: &Home, state: &ClusterState) -> Watch {
        // A node may have died since `state` was read. Treat it as running, so that its death is
        // still reported.
        let initial_state = |node: &NodeState| match node.state() {
            State::Died => State::Running,
            state @ (State::Running | State::Paused | State::Stopped | State::Killed) => state,
        };
        let seen: BTreeMap<_, _> = state
            .nodes
            .iter()
            .map(|node| (node.id(), (initial_state(node), node.process.clone())))
            .collect();
        let mut next = interval(POLL_INTERVAL);
        next.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let reported_deaths: BTreeMap<_, _> =
            state.nodes.iter().filter_map(|node| Some((node.id(), node.died.clone()?))).collect();
        Watch { home: home.clone(), last_states: seen, reported_deaths, ticker: next }
    }

    /// Waits for at least one change, polling every 100 ms.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: no change is lost if the future is dropped.
    pub async fn changes(&mut self) -> Vec<Change> {
        loop {
            self.ticker.tick().await;
            let changes = self.poll();
            if !changes.is_empty() {
                return changes;
            }
        }
    }

    /// Returns the changes since the last poll, without waiting. A missing or unreadable state file
    /// counts as no change.
    pub fn poll(&mut self) -> Vec<Change> {
        let Ok(Some(mut state)) = self.home.read() else { return Vec::new() };
        // `klog cluster kill` saves its intent and then kills. Both can happen between our read of
        // the file and our check of the process, so an exit counts as a death only if a second read
        // still shows no intent. An exit first seen after that second read has the same race, and
        // is left for the next poll.
        let exited: Vec<_> = state
            .nodes
            .iter()
            .filter(|node| node.state() == State::Died)
            .filter_map(|node| node.process.clone())
            .collect();
        if !exited.is_empty() {
            let Ok(Some(now)) = self.home.read() else { return Vec::new() };
            state = now;
        }

        let mut changes = Vec::new();
        for node in &state.nodes {
            if let Some(death) = self.poll_death(node, &exited) {
                changes.push(death);
            }
            if let Some(change) = self.poll_state(node) {
                changes.push(change);
            }
        }
        changes
    }

    /// Reports a death once, even if the node was restarted or stopped between two polls.
    fn poll_death(&mut self, node: &NodeState, exited: &[Process]) -> Option<Change> {
        let is_current = node.process.as_ref().is_some_and(|process| exited.contains(process))
            && node.state() == State::Died;
        let process = if is_current { &node.process } else { &node.died }.clone()?;
        let reported = self.reported_deaths.insert(node.id(), process.clone());
        if reported.as_ref() == Some(&process) {
            return None;
        }
        // After a restart, the end of the log belongs to the new process.
        let log_tail = if is_current { spawn::log_tail(&node.log, 0) } else { String::new() };
        let exit_status = process.reap();
        Some(Change::Died(Died { id: node.id(), exit_status, log_tail }))
    }

    fn poll_state(&mut self, node: &NodeState) -> Option<Change> {
        let id = node.id();
        let now = (node.state(), node.process.clone());
        let before = self.last_states.insert(id, now.clone());
        if before.as_ref() == Some(&now) {
            return None;
        }

        // Reap the nodes that this process started. `poll_death` reaps those that died, to get
        // their exit status.
        if let (State::Stopped | State::Killed, Some(process)) =
            (now.0, now.1.as_ref().or(before.as_ref().and_then(|before| before.1.as_ref())))
        {
            process.reap();
        }

        match (now.0, before) {
            (State::Died, _) => None,
            (State::Running, before) if before.as_ref().is_none_or(|before| before.1 != now.1) => {
                Some(Change::Started(id))
            }
            // The process of a stopped node is removed from the state shortly after it exits, which
            // is not a change.
            (state, Some(before)) if state == before.0 => None,
            (state, _) => Some(Change::Is(id, state)),
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::cluster::DesiredState;
    use crate::cluster::lifecycle::start;

    /// Returns a cluster whose only node is a `cat` process.
    fn single_node_cluster(
        dir: &std::path::Path,
    ) -> (Home, BrokerId, ClusterState, std::process::Child) {
        let home = Home::at(dir);
        let id = BrokerId::new(1).unwrap();
        let mut state = ClusterState::new(
            "t".to_owned(),
            vec![NodeState::new(id, "d".into(), dir.join("log"))],
        );
        let child =
            std::process::Command::new("cat").stdin(std::process::Stdio::piped()).spawn().unwrap();
        state.nodes[0].process = Process::of(child.id().cast_signed());
        state.nodes[0].wanted = DesiredState::Running;
        (home, id, state, child)
    }

    #[tokio::test]
    async fn death_before_first_poll_is_reported() {
        let dir = tempfile::tempdir().unwrap();
        let (home, id, state, mut child) = single_node_cluster(dir.path());
        home.write(&state).unwrap();
        child.kill().unwrap();
        child.wait().unwrap();
        let mut watch = Watch::new(&home, &state);
        let changes = watch.changes().await;
        assert!(matches!(&changes[..], [Change::Died(died)] if died.id == id), "{changes:?}");
    }

    #[tokio::test]
    async fn kill_during_poll_is_not_a_death() {
        let dir = tempfile::tempdir().unwrap();
        let (home, _, state, mut child) = single_node_cluster(dir.path());
        let mut watch = Watch::new(&home, &state);
        child.kill().unwrap();
        child.wait().unwrap();
        assert_eq!(
            watch.poll_death(&state.nodes[0], &[]),
            None,
            "it still ran when the state was read"
        );
    }

    #[tokio::test]
    async fn death_is_reported_even_if_node_was_stopped_before_next_poll() {
        let dir = tempfile::tempdir().unwrap();
        let (home, id, mut state, mut child) = single_node_cluster(dir.path());
        state.owner = Process::of(std::process::id().cast_signed());
        let mut watch = Watch::new(&home, &state);
        child.kill().unwrap();
        child.wait().unwrap();
        crate::cluster::stop(&home, &mut state, &[id]).await.unwrap();
        let changes = watch.poll();
        assert!(
            matches!(&changes[..], [Change::Died(_), Change::Is(_, State::Stopped)]),
            "{changes:?}"
        );
        assert_eq!((watch.poll(), Watch::new(&home, &state).poll()), (vec![], vec![]));
    }

    #[tokio::test]
    async fn changes_are_reported_once_and_exits_classified_by_desired_state() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::at(dir.path());
        let id = BrokerId::new(1).unwrap();
        let mut state = ClusterState::new(
            "t".to_owned(),
            vec![NodeState::new(id, "d".into(), dir.path().join("log"))],
        );
        let mut watch = Watch::new(&home, &state);
        assert_eq!(watch.poll(), [], "there is no file yet");

        let mut child =
            std::process::Command::new("cat").stdin(std::process::Stdio::piped()).spawn().unwrap();
        let process = Process::of(child.id().cast_signed()).unwrap();
        state.nodes[0].process = Some(process.clone());
        state.nodes[0].wanted = DesiredState::Running;
        home.write(&state).unwrap();
        assert_eq!(watch.changes().await, [Change::Started(id)]);
        assert_eq!(watch.poll(), []);

        process.signal(rustix::process::Signal::STOP).unwrap();
        assert_eq!(watch.changes().await, [Change::Is(id, State::Paused)]);

        start::kill(&[process]);
        let exited = watch.changes().await;
        assert!(matches!(&exited[..], [Change::Died(Died { .. })]), "{exited:?}");
        state.nodes[0].wanted = DesiredState::Killed;
        home.write(&state).unwrap();
        assert_eq!(watch.changes().await, [Change::Is(id, State::Killed)]);
        let _ = child.wait();
    }
}
