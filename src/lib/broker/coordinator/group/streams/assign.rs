//! The sticky task assignor.
//!
//! The members' numbers of active tasks differ by at most one. Within that balance, a task goes to
//! the member that has the least to restore. A process never gets a task twice, because its members
//! share one state directory.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::task::{Role, Task};
use crate::protocol::api::k88_streams_group_heartbeat::TaskOffset;

/// A subtopology as input to the assignor.
pub(super) struct SubtopologySpec {
    pub(super) id: Arc<str>,
    pub(super) tasks_count: i32,
    /// Whether it has changelog topics, from which a standby task can copy its state.
    pub(super) is_stateful: bool,
}

/// A member as input to the assignor.
pub(super) struct MemberSpec<'a> {
    pub(super) process: &'a str,
    pub(super) previous: &'a BTreeSet<Task>,
    /// How far the state on its disk has followed the changelogs.
    pub(super) offsets: &'a [TaskOffset],
}

/// How much of a task's state a member has, from most to least.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Claim {
    Previous(Role),
    OnDisk(Reverse<i64>),
}

/// A task without its role.
type TaskKey<'a> = (&'a str, i32);

/// An assignment in progress. Members are identified by their indexes.
struct Assignment<'a> {
    members: &'a [MemberSpec<'a>],
    targets: Vec<BTreeSet<Task>>,
    /// Each member's position among those of its process. Ties are broken by it, so that tasks
    /// spread over processes first.
    ranks: Vec<usize>,
    /// The number of tasks, rank and index of each member.
    by_load: BTreeSet<(usize, usize, usize)>,
    /// The processes that have each task, in any role.
    hosts: BTreeMap<TaskKey<'a>, Vec<&'a str>>,
}

/// Returns the tasks of each member, in the order of `members`.
pub(super) fn assign(
    subtopologies: &[SubtopologySpec],
    members: &[MemberSpec<'_>],
    standby_replicas: usize,
) -> Vec<BTreeSet<Task>> {
    if members.is_empty() {
        return Vec::new();
    }
    let tasks = |spec: &SubtopologySpec| {
        let id = spec.id.clone();
        (0..spec.tasks_count).map(move |partition| Task {
            subtopology: id.clone(),
            partition,
            role: Role::Active,
        })
    };
    let all: Vec<Task> = subtopologies.iter().flat_map(tasks).collect();
    let stateful: Vec<Task> =
        subtopologies.iter().filter(|spec| spec.is_stateful).flat_map(tasks).collect();
    let processes: BTreeSet<&str> = members.iter().map(|member| member.process).collect();
    let standbys_count = standby_replicas.min(processes.len() - 1);
    let load_max = (all.len() + stateful.len() * standbys_count).div_ceil(members.len());

    let claims = claims(members);
    let mut assignment = Assignment::new(members);
    assignment.place_active(&all, &claims);
    assignment.place_standbys(&stateful, &claims, standbys_count, load_max);
    assignment.targets
}

/// The members that have state of each task, the best first.
type Claims<'a> = BTreeMap<TaskKey<'a>, BTreeSet<(Claim, usize)>>;

fn claims<'a>(members: &[MemberSpec<'a>]) -> Claims<'a> {
    let mut claims = Claims::new();
    for (index, member) in members.iter().enumerate() {
        for task in member.previous {
            claims.entry(key(task)).or_default().insert((Claim::Previous(task.role), index));
        }
        for stored in member.offsets {
            let claim = Claim::OnDisk(Reverse(stored.offset));
            let task = (stored.subtopology_id.as_str(), stored.partition);
            claims.entry(task).or_default().insert((claim, index));
        }
    }
    claims
}

fn key(task: &Task) -> TaskKey<'_> {
    (&task.subtopology, task.partition)
}

impl<'a> Assignment<'a> {
    fn new(members: &'a [MemberSpec<'a>]) -> Assignment<'a> {
        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        let mut ranks = Vec::with_capacity(members.len());
        for member in members {
            let count = counts.entry(member.process).or_default();
            ranks.push(*count);
            *count += 1;
        }
        Assignment {
            members,
            targets: vec![BTreeSet::new(); members.len()],
            by_load: ranks.iter().enumerate().map(|(index, rank)| (0, *rank, index)).collect(),
            ranks,
            hosts: BTreeMap::new(),
        }
    }

    fn place_active(&mut self, tasks: &'a [Task], claims: &Claims<'a>) {
        let share = tasks.len() / self.members.len();
        // The number of members that may still get one task more than their share.
        let mut extras_count = tasks.len() % self.members.len();

        // A member with too many tasks keeps its lowest partitions, so it gives up a part of every
        // subtopology rather than all of one.
        let mut by_partition: Vec<&Task> = tasks.iter().collect();
        by_partition.sort_by_key(|task| task.partition);
        for worst_claim in [Claim::Previous(Role::Active), Claim::OnDisk(Reverse(i64::MIN))] {
            for &task in &by_partition {
                if self.hosts.contains_key(&key(task)) {
                    continue;
                }
                let load_max = if extras_count > 0 { share + 1 } else { share };
                let claimants = claims.get(&key(task)).into_iter().flatten();
                let mut eligible = claimants.filter(|(claim, _)| *claim <= worst_claim);
                let Some(&(_, member)) = eligible.find(|(_, it)| self.load(*it) < load_max) else {
                    continue;
                };
                if self.load(member) == share {
                    extras_count -= 1;
                }
                self.give(member, task, Role::Active);
            }
        }

        for task in tasks {
            if !self.hosts.contains_key(&key(task)) {
                self.give_to_least_loaded(task, Role::Active);
            }
        }
    }

    fn place_standbys(
        &mut self,
        tasks: &'a [Task],
        claims: &Claims<'a>,
        standbys_count: usize,
        load_max: usize,
    ) {
        for task in tasks {
            for &(_, member) in claims.get(&key(task)).into_iter().flatten() {
                if self.hosts_of(task).len() <= standbys_count
                    && self.load(member) < load_max
                    && self.may_take(member, task)
                {
                    self.give(member, task, Role::Standby);
                }
            }
        }
        for task in tasks {
            for _ in self.hosts_of(task).len()..=standbys_count {
                self.give_to_least_loaded(task, Role::Standby);
            }
        }
    }

    fn load(&self, member: usize) -> usize {
        self.targets[member].len()
    }

    fn hosts_of(&self, task: &'a Task) -> &[&'a str] {
        self.hosts.get(&key(task)).map(Vec::as_slice).unwrap_or_default()
    }

    fn may_take(&self, member: usize, task: &'a Task) -> bool {
        !self.hosts_of(task).contains(&self.members[member].process)
    }

    fn give_to_least_loaded(&mut self, task: &'a Task, role: Role) {
        let mut members = self.by_load.iter().map(|(_, _, member)| *member);
        let member = members.find(|member| self.may_take(*member, task));
        self.give(member.expect("a task has fewer copies than there are processes"), task, role);
    }

    fn give(&mut self, member: usize, task: &'a Task, role: Role) {
        let load = self.load(member);
        self.by_load.remove(&(load, self.ranks[member], member));
        self.by_load.insert((load + 1, self.ranks[member], member));
        self.targets[member].insert(task.in_role(role));
        self.hosts.entry(key(task)).or_default().push(self.members[member].process);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn active(target: &BTreeSet<Task>) -> BTreeSet<&Task> {
        target.iter().filter(|task| task.role == Role::Active).collect()
    }

    /// Checks that every task has one owner and its standby copies, all in different processes.
    fn check_copies(
        subtopologies: &[SubtopologySpec],
        members: &[MemberSpec<'_>],
        targets: &[BTreeSet<Task>],
        standby_replicas: usize,
    ) {
        let processes: BTreeSet<&str> = members.iter().map(|member| member.process).collect();
        for spec in subtopologies {
            let copies_count =
                if spec.is_stateful { processes.len().min(standby_replicas + 1) } else { 1 };
            for partition in 0..spec.tasks_count {
                let task = Task { subtopology: spec.id.clone(), partition, role: Role::Active };
                let holders = |role| -> Vec<&str> {
                    let task = task.in_role(role);
                    let holding = members.iter().zip(targets).filter(|(_, it)| it.contains(&task));
                    holding.map(|(member, _)| member.process).collect()
                };
                assert_eq!(holders(Role::Active).len(), 1);
                let hosts = [holders(Role::Active), holders(Role::Standby)].concat();
                assert_eq!(hosts.len(), copies_count);
                assert_eq!(BTreeSet::from_iter(hosts).len(), copies_count);
            }
        }
    }

    #[test]
    fn assignments_are_complete_balanced_and_sticky() {
        for seed in 0..200 {
            let mut random = fastrand::Rng::with_seed(seed);
            let subtopologies: Vec<SubtopologySpec> = (0..random.u8(1..4))
                .map(|id| SubtopologySpec {
                    id: id.to_string().into(),
                    tasks_count: random.i32(1..9),
                    is_stateful: random.bool(),
                })
                .collect();
            let standby_replicas = random.usize(0..3);
            let mut group: Vec<(&str, BTreeSet<Task>)> = Vec::new();
            for _ in 0..12 {
                let joins = group.len() < 2 || random.bool();
                if joins {
                    group.push((["a", "b", "c", "d"][random.usize(0..4)], BTreeSet::new()));
                } else {
                    group.remove(random.usize(0..group.len()));
                }
                let members: Vec<MemberSpec<'_>> = group
                    .iter()
                    .map(|(process, previous)| MemberSpec { process, previous, offsets: &[] })
                    .collect();
                let targets = assign(&subtopologies, &members, standby_replicas);

                check_copies(&subtopologies, &members, &targets, standby_replicas);
                let loads: BTreeSet<usize> = targets.iter().map(|it| active(it).len()).collect();
                assert!(loads.iter().all(|a| loads.iter().all(|b| a.abs_diff(*b) <= 1)));
                // A member either gains or loses active tasks, and loses none when another leaves.
                for ((_, previous), target) in group.iter_mut().zip(targets) {
                    let keeps_all = active(previous).is_subset(&active(&target));
                    let gains_none = active(&target).is_subset(&active(previous));
                    assert!(keeps_all || (joins && gains_none), "seed {seed}");
                    *previous = target;
                }
            }
        }
    }
}
