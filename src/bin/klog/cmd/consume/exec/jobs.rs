//! The commands and the writes of dead letters that are in progress, at most one for each
//! partition.

use std::collections::BTreeMap;
use std::io;
use std::process::ExitStatus;

use futures_util::future::BoxFuture;
use klog::client::ClientError;
use klog::types::TopicPartition;
use tokio::task::{AbortHandle, Id, JoinError, JoinSet};

use super::process_group::ProcessGroup;
use super::runner::{self, Invocation};

#[derive(Default)]
pub struct Jobs {
    tasks: JoinSet<(TopicPartition, JobResult)>,
    running: BTreeMap<TopicPartition, Job>,
    idle_groups: Vec<ProcessGroup>,
}

struct Job {
    task: AbortHandle,
    /// `None` for a dead letter.
    group: Option<ProcessGroup>,
}

pub enum JobResult {
    Command(io::Result<ExitStatus>),
    DeadLetter(Result<(), ClientError>),
}

/// A task that has ended. Pass it to [`Jobs::finish`].
pub type Joined = Result<(Id, (TopicPartition, JobResult)), JoinError>;

impl Jobs {
    pub fn count(&self) -> usize {
        self.running.len()
    }

    pub fn is_running(&self, tp: &TopicPartition) -> bool {
        self.running.contains_key(tp)
    }

    pub fn partitions(&self) -> Vec<TopicPartition> {
        self.running.keys().cloned().collect()
    }

    pub fn start_command(
        &mut self,
        tp: &TopicPartition,
        mut invocation: Invocation,
        input: Vec<u8>,
    ) -> anyhow::Result<()> {
        let mut group = self.take_group()?;
        group.add(&mut invocation);
        let child = invocation.spawn()?;
        let own_tp = tp.clone();
        let task = self
            .tasks
            .spawn(async move { (own_tp, JobResult::Command(runner::feed(child, &input).await)) });
        self.running.insert(tp.clone(), Job { task, group: Some(group) });
        Ok(())
    }

    pub fn start_dead_letter(
        &mut self,
        tp: &TopicPartition,
        write: BoxFuture<'static, Result<(), ClientError>>,
    ) {
        let own_tp = tp.clone();
        let task = self.tasks.spawn(async move { (own_tp, JobResult::DeadLetter(write.await)) });
        self.running.insert(tp.clone(), Job { task, group: None });
    }

    /// Waits for a task to end. Returns `None` at once if there is none. Cancel safe.
    pub async fn join_next(&mut self) -> Option<Joined> {
        self.tasks.join_next_with_id().await
    }

    pub fn try_join_next(&mut self) -> Option<Joined> {
        self.tasks.try_join_next_with_id()
    }

    /// Returns the result of a job, unless it was killed. Its partition may have a newer one.
    pub fn finish(
        &mut self,
        joined: Joined,
    ) -> Result<Option<(TopicPartition, JobResult)>, JoinError> {
        let (id, (tp, result)) = joined?;
        if self.running.get(&tp).is_none_or(|job| job.task.id() != id) {
            return Ok(None);
        }
        if let Some(Job { group: Some(group), .. }) = self.running.remove(&tp) {
            self.idle_groups.push(group);
        }
        Ok(Some((tp, result)))
    }

    /// Kills the partition's command, or stops waiting for its dead letter. Returns whether a
    /// command was running.
    pub fn kill(&mut self, tp: &TopicPartition) -> bool {
        let Some(Job { group: Some(group), .. }) = self.running.remove(tp) else {
            return false;
        };
        group.kill();
        true
    }

    fn take_group(&mut self) -> anyhow::Result<ProcessGroup> {
        while let Some(mut group) = self.idle_groups.pop() {
            if group.is_alive() {
                return Ok(group);
            }
        }
        ProcessGroup::start()
    }
}

impl Drop for Jobs {
    fn drop(&mut self) {
        for tp in self.partitions() {
            self.kill(&tp);
        }
    }
}
