//! Keeps the number of partition replicas on each broker within its memory, and new replicas off
//! cordoned brokers (KIP-1066).

use std::collections::{BTreeMap, BTreeSet};

use crate::config::cordon;
use crate::types::{BrokerId, TopicName};

use super::command::Resource;
use super::error::ControllerError;
use super::image::ClusterImage;

/// Which brokers can take more replicas, while one command is decided.
#[derive(Clone, Debug)]
pub(super) struct Capacity {
    /// The replica counts of the brokers that have a limit.
    limited: BTreeMap<BrokerId, Usage>,
    cordoned: BTreeSet<BrokerId>,
}

#[derive(Clone, Copy, Debug)]
struct Usage {
    limit: usize,
    existing: usize,
    added: usize,
}

impl Capacity {
    pub(super) fn of(image: &ClusterImage) -> Capacity {
        let limits = image
            .annotations()
            .replica_limits
            .iter()
            .filter(|(id, _)| image.broker(**id).is_some());
        let mut brokers: BTreeMap<_, _> = limits
            .map(|(id, limit)| (*id, Usage { limit: *limit, existing: 0, added: 0 }))
            .collect();

        for (replicas, partitions_count) in image.replica_lists() {
            for id in replicas {
                if let Some(usage) = brokers.get_mut(id) {
                    usage.existing += partitions_count;
                }
            }
        }

        let cordoned =
            image.brokers().map(|broker| broker.id).filter(|id| image.is_cordoned(*id)).collect();
        Capacity { limited: brokers, cordoned }
    }

    /// Runs `decide` with the capacity that applies to a topic, and keeps its reservations only if
    /// it succeeds. Internal topics are exempt from the limits, because groups and transactions
    /// must work in a full cluster.
    pub(super) fn for_topic<T>(
        &mut self,
        name: &TopicName,
        decide: impl FnOnce(&mut Capacity) -> Result<T, ControllerError>,
    ) -> Result<T, ControllerError> {
        if name.is_internal() {
            return decide(&mut Capacity {
                limited: BTreeMap::new(),
                cordoned: self.cordoned.clone(),
            });
        }
        let mut attempt = self.clone();
        let decided = decide(&mut attempt)?;
        *self = attempt;
        Ok(decided)
    }

    pub(super) fn is_cordoned(&self, id: BrokerId) -> bool {
        self.cordoned.contains(&id)
    }

    pub(super) fn cordoned_count(&self) -> usize {
        self.cordoned.len()
    }

    pub(super) fn has_space(&self, id: BrokerId) -> bool {
        !self.is_cordoned(id)
            && self.limited.get(&id).is_none_or(|usage| usage.existing + usage.added < usage.limit)
    }

    /// Reserves one replica on each of `brokers`.
    pub(super) fn reserve(
        &mut self,
        brokers: impl IntoIterator<Item = BrokerId>,
    ) -> Result<(), ControllerError> {
        for id in brokers {
            if self.is_cordoned(id) {
                let why = format!(
                    "Broker {id} is cordoned and takes no new replicas. Choose another, or clear \
                     its {}.",
                    cordon::KEY
                );
                return Err(ControllerError::BadAssignment { why });
            }

            let Some(usage) = self.limited.get_mut(&id) else { continue };
            let Usage { limit, existing, added } = *usage;
            if existing + added >= limit {
                let why = format!(
                    "Not enough memory on broker {id}: its limit is {limit} partition replicas, \
                     it has {existing}, and this request needs more than {added}. Use fewer \
                     partitions, delete topics, or add memory or brokers."
                );
                return Err(ControllerError::BadAssignment { why });
            }
            usage.added += 1;
        }
        Ok(())
    }
}

impl ClusterImage {
    /// Returns whether `cordoned.log.dirs` keeps new replicas off a broker.
    pub(crate) fn is_cordoned(&self, id: BrokerId) -> bool {
        let dynamic = cordon::is_set_in(self.settings(&Resource::Broker(id)));
        dynamic.unwrap_or_else(|| self.annotations().static_cordons.get(&id) == Some(&true))
    }
}

#[cfg(test)]
mod tests {
    use super::super::{
        Annotation, Assignment, Broker, Command, DecisionContext, NewTopic, Reassignment, Record,
        Replication, Reply, decide,
    };
    use super::*;
    use crate::config::{BrokerConfig, Settings};
    use crate::types::{BrokerEpoch, Uuid};

    /// Broker 1 has no limit, and broker 2 holds three replicas.
    fn two_brokers() -> ClusterImage {
        let (mut image, [large, small]) =
            (ClusterImage::default(), [1, 2].map(|id| BrokerId::new(id).expect("an id")));
        for id in [large, small] {
            image.apply(&Record::Broker(Broker::for_test(
                id,
                BrokerEpoch::new(1).expect("an epoch"),
            )));
        }
        image.apply(&Annotation::ReplicaLimit(small, 3).to_record());
        image
    }

    fn topic(name: &str, partitions: i32, factor: i16) -> NewTopic {
        let defaults = NewTopic::on_demand(name, &BrokerConfig::default());
        NewTopic {
            partitions: Some(partitions),
            replication: Replication::Exactly(factor),
            ..defaults
        }
    }

    /// Applies a command, and returns which of its items were rejected for lack of memory.
    fn run(image: &mut ClusterImage, command: Command) -> Vec<bool> {
        let config = BrokerConfig::default();
        let fixed = Settings::new();
        let mut last_id = image.topics().len() as u8;
        let mut new_id = || {
            last_id += 1;
            Uuid::from_random([last_id; 16])
        };
        let mut cx = DecisionContext {
            config: &config,
            fixed: &fixed,
            next_index: 9,
            new_id: &mut new_id,
            coming_count: 0,
            folds_case: false,
        };
        let decision = decide(image, &command, &mut cx);
        for record in &decision.records {
            image.apply(record);
        }
        let errors: Vec<Option<ControllerError>> = match decision.reply {
            Reply::Created(results) => {
                results.into_iter().map(|(_, result)| result.err()).collect()
            }
            Reply::Reassigned(results) => {
                results.into_iter().map(|(_, result)| result.err()).collect()
            }
            other => panic!("{other:?}"),
        };
        for error in errors.iter().flatten() {
            assert!(error.to_string().contains("broker 2: its limit is 3 "), "{error}")
        }
        errors.iter().map(Option::is_some).collect()
    }

    fn create(image: &mut ClusterImage, topics: &[NewTopic]) -> Vec<bool> {
        run(image, Command::CreateTopics { topics: topics.to_vec(), validate_only: false })
    }

    #[test]
    fn topics_fill_a_broker_to_its_limit_and_then_avoid_it() {
        let mut image = two_brokers();
        // The rejected topic reserves nothing for the rest of the request.
        assert_eq!(
            create(
                &mut image,
                &[topic("a", 4, 2), topic("b", 2, 2), topic("c", 2, 2), topic("d", 1, 2)]
            ),
            [true, false, true, false]
        );
        let assignments = vec![Assignment { partition: 0, replicas: vec![2] }];
        let assigned =
            NewTopic { assignments, ..NewTopic::on_demand("e", &BrokerConfig::default()) };
        assert_eq!(
            create(&mut image, &[assigned, topic("f", 5, 1), topic("__consumer_offsets", 5, 2)]),
            [true, false, false]
        );
    }

    #[test]
    fn a_reassignment_needs_memory_only_for_the_replicas_that_it_adds() {
        let mut image = two_brokers();
        assert_eq!(
            create(&mut image, &[topic("full", 3, 2), topic("other", 1, 1)]),
            [false, false]
        );
        let mut reassign = |topic: &str, replicas: &[i32]| {
            let partitions = vec![Reassignment {
                topic: topic.to_owned(),
                partition: 0,
                replicas: Some(replicas.to_vec()),
            }];
            run(&mut image, Command::Reassign { partitions, replication_may_change: true })
        };
        assert_eq!(reassign("other", &[1, 2]), [true]);
        assert_eq!(reassign("full", &[2, 1]), [false]);
        assert_eq!(reassign("full", &[1]), [false]);
        assert_eq!(reassign("other", &[1, 2]), [false]);
    }
}
