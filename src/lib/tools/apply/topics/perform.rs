//! Performs the steps of a plan. Steps of one kind share their requests.

use std::collections::BTreeMap;

use super::step::Step;
use crate::client::{AlterConfig, ClientError, NewPartitions};
use crate::tools::admin::reassignment::Planner;
use crate::tools::admin::topics::is_already_deleted;
use crate::tools::apply::connection::Connection;
use crate::tools::apply::error::{ApplyError, Cause};
use crate::types::TopicName;

type ItemResults<K, T> = Vec<(K, Result<T, ClientError>)>;

/// Sends the requests of a plan, or has the brokers validate them.
struct Execution<'a> {
    connection: &'a dyn Connection,
    steps: &'a [Step],
    dry_run: bool,
    /// By the index of the step.
    failures: BTreeMap<usize, ApplyError>,
}

/// Returns the failure of each step that was not done, by its index.
pub fn perform(
    connection: &dyn Connection,
    steps: &[Step],
    dry_run: bool,
) -> BTreeMap<usize, ApplyError> {
    let mut execution = Execution { connection, steps, dry_run, failures: impossible(steps) };
    execution.create();
    execution.grow();
    execution.configure();
    if !dry_run {
        execution.await_partitions();
        execution.reassign();
    }
    execution.delete();
    execution.failures
}

/// Returns the failures of the steps that cannot be performed, by their index.
pub fn impossible(steps: &[Step]) -> BTreeMap<usize, ApplyError> {
    let mut failures = BTreeMap::new();
    for (index, step) in steps.iter().enumerate() {
        if let Step::Impossible { topic, reason } = step {
            failures.insert(
                index,
                ApplyError::new(Cause::Impossible, format!("topic '{topic}': {reason}")),
            );
        }
    }
    failures
}

impl<'a> Execution<'a> {
    fn create(&mut self) {
        let (indexes, topics) =
            self.select(|step| if let Step::Create(new) = step { Some(new.clone()) } else { None });
        let admin = self.connection.client().admin();
        let results = self.connection.block_on(admin.create_topics(&topics, self.dry_run));
        self.record(indexes.chunks(1), results);
    }

    fn grow(&mut self) {
        let (indexes, topics) = self.select(|step| {
            let Step::Grow { topic, to, .. } = step else { return None };
            Some(NewPartitions { topic: topic.clone(), count: *to, assignment: Vec::new() })
        });
        let admin = self.connection.client().admin();
        let results = self.connection.block_on(admin.grow_topics(&topics, self.dry_run));
        self.record(indexes.chunks(1), results);
    }

    /// The config changes of one topic are one item, which makes them atomic.
    fn configure(&mut self) {
        let steps = self.steps;
        let (indexes, _) = self.select(Step::change);
        let by_topic: Vec<&[usize]> =
            indexes.chunk_by(|a, b| steps[*a].topic() == steps[*b].topic()).collect();
        let mut topics = Vec::with_capacity(by_topic.len());
        for indexes in &by_topic {
            let changes: Vec<AlterConfig> =
                indexes.iter().filter_map(|index| steps[*index].change()).collect();
            topics.push((steps[indexes[0]].topic().to_owned(), changes));
        }
        let admin = self.connection.client().admin();
        let results = self.connection.block_on(admin.alter_topic_configs(topics, self.dry_run));
        self.record(by_topic.into_iter(), results);
    }

    /// Waits until the brokers know the new partitions, so that later steps and commands find them.
    fn await_partitions(&mut self) {
        let (indexes, topics) = self.select(|step| match step {
            Step::Create(new) => Some((TopicName::new(&new.name).ok()?, 1)),
            Step::Grow { topic, to, .. } => Some((topic.clone(), usize::try_from(*to).ok()?)),
            Step::Replicas { .. }
            | Step::Set { .. }
            | Step::Unset { .. }
            | Step::Delete { .. }
            | Step::Impossible { .. } => None,
        });
        let admin = self.connection.client().admin();
        let mut errors =
            self.connection.block_on(admin.wait_for_topics(&BTreeMap::from_iter(topics)));
        for index in indexes {
            if let Some(error) = errors.remove(self.steps[index].topic()) {
                self.fail(&[index], error);
            }
        }
    }

    fn reassign(&mut self) {
        let (indexes, topics) = self.select(|step| {
            if let Step::Replicas { topic, to, .. } = step { Some((topic, *to)) } else { None }
        });
        if topics.is_empty() {
            return;
        }
        // Plan again, to include the partitions that were added.
        let admin = self.connection.client().admin();
        let cluster = match self.connection.block_on(admin.after_reassignments()) {
            Ok((cluster, _)) => cluster,
            Err(error) => return self.fail(&indexes, error),
        };
        let cordoned =
            self.connection.block_on(admin.cordoned_brokers(cluster.brokers.keys().copied()));
        let mut planner = Planner::new(&cluster, &cordoned);

        let mut owners = Vec::new();
        let mut targets = Vec::new();
        for (index, (name, factor)) in indexes.into_iter().zip(topics) {
            let Some(topic) = cluster.topics.get(name) else {
                self.fail(&[index], ClientError::UnknownTopic { topic: name.clone() });
                continue;
            };
            match planner.plan_replication_factor(topic, factor) {
                Ok(changes) => {
                    for change in changes.into_iter().filter(|change| change.from != change.to) {
                        owners.push(index);
                        targets.push((change.tp, Some(change.to)));
                    }
                }
                Err(error) => {
                    self.failures.insert(index, error.into());
                }
            }
        }
        let results = self.connection.block_on(admin.reassign(&targets));
        self.record(owners.chunks(1), results);
    }

    fn delete(&mut self) {
        let (indexes, topics) =
            self.select(
                |step| if let Step::Delete { topic } = step { Some(topic.clone()) } else { None },
            );
        if self.dry_run {
            return;
        }
        let mut results =
            self.connection.block_on(self.connection.client().admin().delete_topics(&topics));
        for (_, result) in results.iter_mut().flatten() {
            if result.as_ref().is_err_and(is_already_deleted) {
                *result = Ok(());
            }
        }
        self.record(indexes.chunks(1), results);
    }

    /// Returns the steps that have not failed and for which `item` has a value: their indexes, and
    /// those values.
    fn select<T>(&self, item: impl Fn(&'a Step) -> Option<T>) -> (Vec<usize>, Vec<T>) {
        let steps = self.steps.iter().enumerate();
        steps
            .filter(|(index, _)| !self.failures.contains_key(index))
            .filter_map(|(index, step)| Some((index, item(step)?)))
            .unzip()
    }

    /// Records the failures of an admin call. `items` has the indexes of each item's steps.
    fn record<'i, K, T>(
        &mut self,
        items: impl Iterator<Item = &'i [usize]>,
        results: Result<ItemResults<K, T>, ClientError>,
    ) {
        let results = match results {
            Ok(results) => results,
            Err(error) => return self.fail(&Vec::from_iter(items.flatten().copied()), error),
        };
        for (indexes, (_, result)) in items.zip(results) {
            if let Err(error) = result {
                self.fail(indexes, error);
            }
        }
    }

    /// Fails these steps. A step keeps its first failure.
    fn fail(&mut self, indexes: &[usize], error: ClientError) {
        let configs = indexes.iter().flat_map(|index| self.steps[*index].configs());
        let failure = ApplyError::of_topic_request(error, configs);
        for index in indexes {
            self.failures.entry(*index).or_insert_with(|| failure.clone());
        }
    }
}
