//! The commands and the writes of dead letters that are in progress, at most one for each
//! partition.

use std::collections::BTreeMap;
use std::io;

use futures_util::future::BoxFuture;
use klog::client::ClientError;
use klog::types::TopicPartition;
use tokio::task::{AbortHandle, Id, JoinError, JoinSet};

use super::invocation::Invocation;
use super::process_tree::ProcessTree;
use super::runner::{Outcome, Runner, Running};

pub struct Jobs<'a> {
    pub runner: &'a Runner<'a>,
    tasks: JoinSet<(TopicPartition, JobResult)>,
    running: BTreeMap<TopicPartition, RunningJob>,
}

struct RunningJob {
    task: AbortHandle,
    /// `None` for a dead letter.
    tree: Option<ProcessTree>,
}

pub enum JobResult {
    Command(io::Result<Outcome>),
    DeadLetter(Result<(), ClientError>),
}

/// A task that has ended. Pass it to [`Jobs::finish`].
pub type Joined = Result<(Id, (TopicPartition, JobResult)), JoinError>;

impl<'a> Jobs<'a> {
    pub fn new(runner: &'a Runner<'a>) -> Jobs<'a> {
        Jobs { runner, tasks: JoinSet::new(), running: BTreeMap::new() }
    }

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
        invocation: &Invocation,
        records: String,
    ) -> anyhow::Result<()> {
        let Running { tree, outcome } = self.runner.spawn(invocation, records)?;
        let own_tp = tp.clone();
        let task = self.tasks.spawn(async move { (own_tp, JobResult::Command(outcome.await)) });
        self.running.insert(tp.clone(), RunningJob { task, tree: Some(tree) });
        Ok(())
    }

    pub fn start_dead_letter(
        &mut self,
        tp: &TopicPartition,
        write: BoxFuture<'static, Result<(), ClientError>>,
    ) {
        let own_tp = tp.clone();
        let task = self.tasks.spawn(async move { (own_tp, JobResult::DeadLetter(write.await)) });
        self.running.insert(tp.clone(), RunningJob { task, tree: None });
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
        self.running.remove(&tp);
        Ok(Some((tp, result)))
    }

    /// Kills the partition's command, or stops waiting for its dead letter. Returns whether a
    /// command was running.
    pub fn kill(&mut self, tp: &TopicPartition) -> bool {
        let Some(RunningJob { tree: Some(tree), .. }) = self.running.remove(tp) else {
            return false;
        };
        self.runner.children.kill(tree);
        true
    }
}

impl Drop for Jobs<'_> {
    fn drop(&mut self) {
        for tp in self.partitions() {
            self.kill(&tp);
        }
    }
}
