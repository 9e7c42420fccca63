//! Derives what group coordinators need from the cluster metadata: topics, per-group configs and
//! ACLs. All coordinators of a node share the result.

use std::sync::{Arc, Mutex};

use crate::broker::controller::{ClusterImage, Resource};
use crate::broker::coordinator::group::{
    Authorization, ClusterView, ConsumerGroupConfig, StreamsGroupConfig,
};
use crate::broker::runtime::lock::MutexExt as _;
use crate::config::streams::StreamsConfig;
use crate::config::{BrokerConfig, GroupConsumerConfig, Layers, Scope, Settings, Value, key};

use super::GroupService;

/// The latest cluster view.
#[derive(Default)]
pub(super) struct ViewCache {
    newest: Mutex<BuiltView>,
}

/// A view, and the inputs from which it was built.
#[derive(Default)]
struct BuiltView {
    image: Arc<ClusterImage>,
    config: Option<Arc<BrokerConfig>>,
    view: Arc<ClusterView>,
}

impl ViewCache {
    /// Returns the current view. The `Arc` stays the same as long as nothing that affects groups
    /// has changed.
    pub(super) fn current(&self, service: &GroupService) -> Arc<ClusterView> {
        let mut newest = self.newest.locked();
        // Read the image under the lock, so that a thread that waited for the lock cannot install
        // an older one.
        let metadata = &service.runtime.metadata;
        let image = metadata.image();
        if !Arc::ptr_eq(&newest.image, &image) {
            let config = metadata.config();
            let mut view = newest.updated(&image, &config, &metadata.layers(&image));
            view.authorization = service.authorizer.as_ref().map(|authorizer| Authorization {
                authorizer: authorizer.clone(),
                acls: image.access().acls.clone(),
            });
            if *newest.view != view {
                newest.view = Arc::new(view);
            }
            newest.image = image;
            newest.config = Some(config);
        }
        newest.view.clone()
    }
}

impl BuiltView {
    /// Returns the view with the topics and group configs of `image`. Visits only what has changed.
    fn updated(
        &self,
        image: &ClusterImage,
        config: &Arc<BrokerConfig>,
        layers: &Layers<'_>,
    ) -> ClusterView {
        let mut view = ClusterView::clone(&self.view);
        for name in image.topics_changed_since(&self.image) {
            let topic = image.topic(name.as_str());
            let new = topic.map(|topic| (topic.id, topic.partitions_count()));
            if new == view.topic(name.as_str()) {
                continue;
            }
            view.remove_topic(name.as_str());
            if let Some((id, partitions_count)) = new {
                view.add_topic(name.clone(), id, partitions_count);
            }
        }

        let mut changed: Vec<&Resource> = image.resources_changed_since(&self.image).collect();
        // The broker configs give all groups their defaults and limits.
        let has_same_defaults = self.config.as_ref().is_some_and(|old| Arc::ptr_eq(old, config))
            && changed.iter().all(|resource| matches!(resource, Resource::Group(_)));
        if !has_same_defaults {
            view.rules = rules(&config.group_consumer, layers, &Settings::new());
            view.streams_rules = streams_rules(layers, &Settings::new());
            changed.extend(image.resources_set());
        }
        for resource in changed {
            let Resource::Group(name) = resource else { continue };
            let own = image.settings(resource);
            if own.is_empty() {
                view.group_configs.remove(name.as_str());
                view.streams_configs.remove(name.as_str());
            } else {
                let rules = rules(&config.group_consumer, layers, own);
                view.group_configs.insert(name.as_str().into(), rules);
                view.streams_configs.insert(name.as_str().into(), streams_rules(layers, own));
            }
        }
        view
    }
}

/// Returns the timeouts of a group with the configs `own`, clamped to the broker's current limits.
fn rules(
    allowed: &GroupConsumerConfig,
    layers: &Layers<'_>,
    own: &Settings,
) -> ConsumerGroupConfig {
    let number = |name: &str| {
        let key = key(Scope::Group, name).expect("a known group config key");
        match layers.own(key, own) {
            Some(Value::Number(n)) => u64::try_from(n).unwrap_or(0),
            other => unreachable!("{name} is a number, not {other:?}"),
        }
    };
    let clamp = |n: u64, min: u64, max: u64| n.max(min).min(max.max(min));
    ConsumerGroupConfig {
        session_timeout_ms: clamp(
            number("consumer.session.timeout.ms"),
            allowed.session_ms_min,
            allowed.session_ms_max,
        ),
        heartbeat_interval_ms: clamp(
            number("consumer.heartbeat.interval.ms"),
            allowed.heartbeat_ms_min,
            allowed.heartbeat_ms_max,
        ),
        assignment_interval_ms: number("consumer.assignment.interval.ms"),
    }
}

fn streams_rules(layers: &Layers<'_>, own: &Settings) -> StreamsGroupConfig {
    let config = StreamsConfig { layers, own };
    let standby_replicas = config.number("num.standby.replicas");
    let task_offset_interval_ms = config.number("task.offset.interval.ms");
    StreamsGroupConfig {
        session_timeout_ms: config.number("session.timeout.ms"),
        heartbeat_interval_ms: config.number("heartbeat.interval.ms"),
        assignment_interval_ms: config.number("assignment.interval.ms"),
        initial_rebalance_delay_ms: config.number("initial.rebalance.delay.ms"),
        standby_replicas: usize::try_from(standby_replicas).unwrap_or(usize::MAX),
        task_offset_interval_ms: i32::try_from(task_offset_interval_ms).unwrap_or(i32::MAX),
        acceptable_recovery_lag: config.number("acceptable.recovery.lag").cast_signed(),
        rack_aware_tags: config.rack_aware_tags(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::controller::{Partition, Record};
    use crate::types::{PartitionIndex, TopicId, TopicName};

    fn id(number: u128) -> TopicId {
        TopicId::from_bytes(number.to_be_bytes())
    }

    fn topic(name: &str, number: u128) -> Record {
        Record::Topic { name: TopicName::new(name).expect("a name"), id: id(number) }
    }

    fn setting(resource: Resource, name: &str, value: Option<&str>) -> Record {
        Record::Setting { resource, name: name.to_owned(), value: value.map(str::to_owned) }
    }

    #[test]
    fn an_updated_view_equals_a_new_one_and_shares_other_topics() {
        let config = Arc::new(BrokerConfig::default());
        let none = Settings::new();
        let update = |built: &BuiltView, image: &ClusterImage| {
            let cluster = image.settings(&Resource::Cluster);
            let view =
                built.updated(image, &config, &Layers { node: &none, cluster, fixed: &none });
            let config = Some(Arc::clone(&config));
            BuiltView { image: Arc::new(image.clone()), config, view: Arc::new(view) }
        };
        let mut image = ClusterImage::default();
        for number in 0..500 {
            image.apply(&topic(&format!("t{number}"), number));
        }
        let mut built = update(&BuiltView::default(), &image);

        let index = PartitionIndex::new(0).expect("an index");
        let session =
            |value| setting(Resource::Group("g".to_owned()), "consumer.session.timeout.ms", value);
        for records in [
            vec![topic("new", 500)],
            vec![Record::Partition { topic: id(1), index, partition: Partition::default() }],
            vec![Record::RemoveTopic { id: id(2) }],
            vec![Record::RemoveTopic { id: id(3) }, topic("t3", 501)],
            vec![session(Some("50000"))],
            vec![setting(Resource::Cluster, "group.consumer.assignment.interval.ms", Some("7"))],
            vec![session(None)],
        ] {
            for record in &records {
                image.apply(record);
            }
            let next = update(&built, &image);
            assert!(next.view != built.view, "{records:?}");
            assert!(next.view == update(&BuiltView::default(), &image).view, "{records:?}");
            let address = |view: &ClusterView| view.name(id(250)).map(std::ptr::from_ref);
            assert_eq!(address(&next.view), address(&built.view), "{records:?}");
            built = next;
        }
    }
}
