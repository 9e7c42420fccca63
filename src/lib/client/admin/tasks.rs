//! The tasks of the members of a streams group.

use std::fmt;

/// The process and the tasks of a member of a streams group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberTasks {
    /// The instance of the application. Each of its threads is a member.
    pub process_id: String,
    /// The `application.server` of the instance, as `HOST:PORT`.
    pub endpoint: Option<String>,
    /// The tasks that process records.
    pub active: Vec<TaskId>,
    /// The tasks that keep a copy of another member's state.
    pub standby: Vec<TaskId>,
    /// The tasks that restore their state before they become active.
    pub warmup: Vec<TaskId>,
}

/// One partition of a subtopology. It is displayed as Kafka Streams logs it, such as `0_3`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TaskId {
    /// The id of the subtopology.
    pub subtopology: String,
    /// The partition that the task reads in each input topic.
    pub partition: i32,
}

impl fmt::Display for TaskId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}_{}", self.subtopology, self.partition)
    }
}
