//! Finds and signals all processes of a command.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::CString;

use klog::internal::os::sys;
use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::{Pid, getpgid, getsid};

/// The variable that marks the processes of one command.
pub(super) const MARK: &str = "_KLOG_COMMAND_ID";
/// How often the search is repeated for processes that were started during the previous one.
const SEARCHES_MAX: usize = 8;

/// The processes of one command: those in its session, those with its mark in their environment,
/// and the descendants of the marked ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProcessTree {
    /// The shell, which leads the session and a process group.
    pub(super) leader: Pid,
    pub(super) mark: u64,
}

/// Process trees that are stopped.
pub(super) struct StoppedTrees {
    leaders: BTreeSet<Pid>,
    /// The processes that have left their leader's group, as `timeout` and `setsid` do.
    others: BTreeSet<Pid>,
}

/// Returns the environment entry for a mark.
pub(super) fn mark_variable(mark: u64) -> CString {
    CString::new(format!("{MARK}={mark:x}")).expect("it has no NUL")
}

impl StoppedTrees {
    /// Stops the processes, so that they can neither start others nor react to each other's end. It
    /// takes SIGSTOP, because the kernel discards SIGTSTP in a session without a job-control shell.
    pub fn stop(trees: &[ProcessTree]) -> StoppedTrees {
        let leaders: BTreeSet<Pid> = trees.iter().map(|tree| tree.leader).collect();
        let mut others = BTreeSet::new();
        for leader in &leaders {
            let _ = killpg(*leader, Signal::SIGSTOP);
        }
        let is_outside = |pid: &Pid| getpgid(Some(*pid)).is_ok_and(|it| !leaders.contains(&it));
        for _ in 0..SEARCHES_MAX {
            let known_count = others.len();
            for pid in members(trees).into_iter().filter(is_outside) {
                let _ = kill(pid, Signal::SIGSTOP);
                others.insert(pid);
            }
            if others.len() == known_count {
                break;
            }
        }
        StoppedTrees { leaders, others }
    }

    /// Sends SIGCONT or SIGKILL.
    pub fn signal(self, signal: Signal) {
        for pid in self.others {
            let _ = kill(pid, signal);
        }
        for leader in self.leaders {
            let _ = killpg(leader, signal);
        }
    }
}

fn members(trees: &[ProcessTree]) -> BTreeSet<Pid> {
    if trees.is_empty() {
        return BTreeSet::new();
    }
    let marks: BTreeSet<Vec<u8>> =
        trees.iter().map(|tree| mark_variable(tree.mark).into_bytes()).collect();
    let mut members = BTreeSet::new();
    let mut marked = Vec::new();
    let mut children: BTreeMap<i32, Vec<i32>> = BTreeMap::new();
    for pid in sys::all_pids() {
        let session = getsid(Some(Pid::from_raw(pid)));
        if trees.iter().any(|tree| session == Ok(tree.leader)) {
            members.insert(Pid::from_raw(pid));
        }
        if sys::variables(pid).any(|variable| marks.contains(&variable)) {
            marked.push(pid);
        } else if let Some(parent) = sys::parent_of(pid) {
            children.entry(parent).or_default().push(pid);
        }
    }
    while let Some(pid) = marked.pop() {
        members.insert(Pid::from_raw(pid));
        marked.extend(children.remove(&pid).unwrap_or_default());
    }
    members
}
