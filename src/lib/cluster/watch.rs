//! Looks at a cluster again and again and tells what changed, whoever changed it. Must never know what is done about a change.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Interval, MissedTickBehavior, interval};

use super::home::Home;
use super::process::Process;
use super::{ClusterState, Died, NodeState, State, spawn};
use crate::types::BrokerId;

/// Between two looks.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// A look at a cluster that changes.
#[derive(Debug)]
pub struct Watch {
    home: Home,
    seen: BTreeMap<BrokerId, (State, Option<Process>)>,
    /// The last process of each node whose death was told, or is from before.
    told: BTreeMap<BrokerId, Process>,
    next: Interval,
}

/// What became of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// It was started.
    Started(BrokerId),
    /// It stands still or goes on, was stopped or killed, as somebody asked for.
    Is(BrokerId, State),
    /// It ended though nobody asked it to.
    Died(Died),
}

impl Watch {
    /// From this state on. Needs a runtime around it.
    pub fn new(home: &Home, state: &ClusterState) -> Watch {
        // Race: a node may have died since the state was made. It ran then, so its end is still to be told.
        let seen_as = |node: &NodeState| match node.state() {
            State::Died => State::Running,
            state @ (State::Running | State::Paused | State::Stopped | State::Killed) => state,
        };
        let seen = state.nodes.iter().map(|node| (node.id(), (seen_as(node), node.process.clone()))).collect();
        let mut next = interval(LOOK_EVERY);
        next.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let told = state.nodes.iter().filter_map(|node| Some((node.id(), node.died.clone()?))).collect();
        Watch { home: home.clone(), seen, told, next }
    }

    /// Waits for changes.
    pub async fn changes(&mut self) -> Vec<Change> {
        loop {
            self.next.tick().await;
            let changes = self.look();
            if !changes.is_empty() {
                return changes;
            }
        }
    }

    /// What changed since the last look. A state file that cannot be read, or is gone, is no change: the next look may find it.
    pub fn look(&mut self) -> Vec<Change> {
        let Ok(Some(mut state)) = self.home.read() else { return Vec::new() };
        // Race: `klog cluster kill` writes down what it wants and then kills. Between our reading of the file and our look at the process both
        // may have happened; so the file is read again once an end is seen, and then says whether it was meant. An end that is first seen
        // after that is left for the next look, for the same holds of it.
        let ended: Vec<_> = state.nodes.iter().filter(|node| node.state() == State::Died).filter_map(|node| node.process.clone()).collect();
        if !ended.is_empty() {
            let Ok(Some(now)) = self.home.read() else { return Vec::new() };
            state = now;
        }
        state.nodes.iter().flat_map(|node| [self.look_for_death(node, &ended), self.look_at(node)]).flatten().collect()
    }

    /// A node may have died, and been started or stopped, between two looks.
    fn look_for_death(&mut self, node: &NodeState, ended: &[Process]) -> Option<Change> {
        let is_there = node.process.as_ref().is_some_and(|process| ended.contains(process)) && node.state() == State::Died;
        let process = if is_there { &node.process } else { &node.died }.clone()?;
        if self.told.insert(node.id(), process.clone()).is_some_and(|told| told == process) {
            return None;
        }
        // The log may end with the words of the next one.
        let last_words = if is_there { spawn::last_words(&node.log, 0) } else { String::new() };
        Some(Change::Died(Died { id: node.id(), how: process.reap(), last_words }))
    }

    fn look_at(&mut self, node: &NodeState) -> Option<Change> {
        let (id, now) = (node.id(), (node.state(), node.process.clone()));
        let before = self.seen.insert(id, now.clone());
        if before.as_ref() == Some(&now) {
            return None;
        }
        // Ours is the parent of the nodes that we started: their ends have to be taken from the kernel. How one died is asked with that.
        if let (State::Stopped | State::Killed, Some(process)) =
            (now.0, now.1.as_ref().or(before.as_ref().and_then(|before| before.1.as_ref())))
        {
            process.reap();
        }
        match (now.0, before) {
            (State::Died, _) => None,
            (State::Running, before) if before.as_ref().is_none_or(|before| before.1 != now.1) => Some(Change::Started(id)),
            // A stopped node's process is struck off a moment after it ended.
            (state, Some(before)) if state == before.0 => None,
            (state, _) => Some(Change::Is(id, state)),
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::super::{Wanted, start};
    use super::*;

    /// A cluster of one node, which is a process that waits for input.
    fn one_that_runs(folder: &std::path::Path) -> (Home, BrokerId, ClusterState, std::process::Child) {
        let home = Home::at(folder);
        let id = BrokerId::new(1).unwrap();
        let mut state = ClusterState::new("t".to_owned(), vec![NodeState::new(id, "d".into(), folder.join("log"))]);
        let child = std::process::Command::new("cat").stdin(std::process::Stdio::piped()).spawn().unwrap();
        (state.nodes[0].process, state.nodes[0].wanted) = (Process::of(child.id().cast_signed()), Wanted::Running);
        (home, id, state, child)
    }

    #[tokio::test]
    async fn an_end_before_the_first_look_is_told() {
        let folder = tempfile::tempdir().unwrap();
        let (home, id, state, mut child) = one_that_runs(folder.path());
        home.write(&state).unwrap();
        child.kill().unwrap();
        child.wait().unwrap();
        let mut watch = Watch::new(&home, &state);
        let changes = watch.changes().await;
        assert!(matches!(&changes[..], [Change::Died(died)] if died.id == id), "{changes:?}");
    }

    #[tokio::test]
    async fn a_kill_amid_a_look_is_no_death() {
        let folder = tempfile::tempdir().unwrap();
        let (home, _, state, mut child) = one_that_runs(folder.path());
        let mut watch = Watch::new(&home, &state);
        child.kill().unwrap();
        child.wait().unwrap();
        assert_eq!(watch.look_for_death(&state.nodes[0], &[]), None, "it still ran when the state was read");
    }

    #[tokio::test]
    async fn a_death_is_told_though_the_node_was_stopped_before_the_next_look() {
        let folder = tempfile::tempdir().unwrap();
        let (home, id, mut state, mut child) = one_that_runs(folder.path());
        state.owner = Process::of(std::process::id().cast_signed());
        let mut watch = Watch::new(&home, &state);
        child.kill().unwrap();
        child.wait().unwrap();
        super::super::stop(&home, &mut state, &[id]).await.unwrap();
        let changes = watch.look();
        assert!(matches!(&changes[..], [Change::Died(_), Change::Is(_, State::Stopped)]), "{changes:?}");
        assert_eq!((watch.look(), Watch::new(&home, &state).look()), (vec![], vec![]));
    }

    #[tokio::test]
    async fn changes_are_told_once_and_an_end_by_who_wanted_it() {
        let folder = tempfile::tempdir().unwrap();
        let home = Home::at(folder.path());
        let id = BrokerId::new(1).unwrap();
        let mut state = ClusterState::new("t".to_owned(), vec![NodeState::new(id, "d".into(), folder.path().join("log"))]);
        let mut watch = Watch::new(&home, &state);
        assert_eq!(watch.look(), [], "there is no file yet");

        let mut child = std::process::Command::new("cat").stdin(std::process::Stdio::piped()).spawn().unwrap();
        let process = Process::of(child.id().cast_signed()).unwrap();
        (state.nodes[0].process, state.nodes[0].wanted) = (Some(process.clone()), Wanted::Running);
        home.write(&state).unwrap();
        assert_eq!(watch.changes().await, [Change::Started(id)]);
        assert_eq!(watch.look(), []);

        process.signal(rustix::process::Signal::STOP).unwrap();
        assert_eq!(watch.changes().await, [Change::Is(id, State::Paused)]);

        start::kill(&[process]);
        let ended = watch.changes().await;
        assert!(matches!(&ended[..], [Change::Died(Died { .. })]), "{ended:?}");
        state.nodes[0].wanted = Wanted::Killed;
        home.write(&state).unwrap();
        assert_eq!(watch.changes().await, [Change::Is(id, State::Killed)]);
        let _ = child.wait();
    }
}
