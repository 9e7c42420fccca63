//! The tasks of a topology, and their conversion to and from Kafka's lists.

use std::sync::Arc;

use super::super::membership::Unit;
use crate::protocol::api::k88_streams_group_heartbeat::TaskIds;

/// One partition of one subtopology, in the role in which a member runs it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Task {
    /// The id of the subtopology.
    pub subtopology: Arc<str>,
    /// The partition of the subtopology's input topics.
    pub partition: i32,
    /// Whether it is active or standby.
    pub role: Role,
}

/// The role in which a member runs a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// It processes the input.
    Active,
    /// It keeps a copy of the state.
    Standby,
}

impl Unit for Task {
    fn is_exclusive(&self) -> bool {
        self.role == Role::Active
    }
}

impl Task {
    /// Returns the same task in another role.
    pub(super) fn in_role(&self, role: Role) -> Task {
        Task { role, ..self.clone() }
    }
}

/// Returns the tasks of one subtopology.
pub(super) fn tasks_of<'a>(
    role: Role,
    subtopology: &str,
    partitions: &'a [i32],
) -> impl Iterator<Item = Task> + use<'a> {
    let subtopology: Arc<str> = subtopology.into();
    partitions.iter().map(move |&partition| Task {
        subtopology: subtopology.clone(),
        partition,
        role,
    })
}

/// Returns the tasks in a list.
pub(super) fn from_list(role: Role, list: &[TaskIds]) -> impl Iterator<Item = Task> {
    list.iter().flat_map(move |ids| tasks_of(role, &ids.subtopology_id, &ids.partitions))
}

/// Lists the tasks that have `role`. The input must be sorted.
pub(super) fn to_list<'a>(role: Role, tasks: impl IntoIterator<Item = &'a Task>) -> Vec<TaskIds> {
    let mut list: Vec<TaskIds> = Vec::new();
    for task in tasks.into_iter().filter(|task| task.role == role) {
        match list.last_mut().filter(|last| *last.subtopology_id == *task.subtopology) {
            Some(last) => last.partitions.push(task.partition),
            None => list.push(TaskIds {
                subtopology_id: task.subtopology.to_string(),
                partitions: vec![task.partition],
            }),
        }
    }
    list
}
