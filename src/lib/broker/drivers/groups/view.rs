//! Derives what group coordinators need from the cluster metadata: topics, per-group configs and
//! ACLs. All coordinators of a node share the result.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use crate::broker::controller::{ClusterImage, Resource};
use crate::broker::coordinator::group::{Authorization, ClusterView, ConsumerGroupConfig};
use crate::broker::runtime::lock::MutexExt as _;
use crate::config::{GroupConsumerConfig, Scope, Settings, Value, key};
use crate::security::Authorizer;
use crate::types::{CollectMap as _, GroupId};

use super::GroupService;

/// The latest cluster view, and the image from which it was built.
#[derive(Default)]
pub(super) struct ViewCache {
    newest: Mutex<(Arc<ClusterImage>, Arc<ClusterView>)>,
}

impl ViewCache {
    /// Returns the current view. The `Arc` stays the same as long as nothing that affects groups
    /// has changed.
    pub(super) fn current(&self, service: &GroupService) -> Arc<ClusterView> {
        let mut newest = self.newest.locked();
        // Read the image under the lock, so that a thread that waited for the lock cannot install
        // an older one.
        let image = service.runtime.metadata.image();
        if !Arc::ptr_eq(&newest.0, &image) {
            let settings = service.runtime.metadata.config();
            let rules = |own: &Settings| {
                rules(&settings.group_consumer, |name| {
                    let key = key(Scope::Group, name).expect("a known group config key");
                    match service.runtime.metadata.layers(&image).own(key, own) {
                        Some(Value::Number(n)) => u64::try_from(n).unwrap_or(0),
                        other => unreachable!("{name} is a number, not {other:?}"),
                    }
                })
            };
            let group_configs: BTreeMap<GroupId, ConsumerGroupConfig> = image
                .resources_set()
                .filter_map(|resource| match resource {
                    Resource::Group(name) => {
                        Some((name.as_str().into(), rules(image.settings(resource))))
                    }
                    Resource::Topic(_) | Resource::Broker(_) | Resource::Cluster => None,
                })
                .collect_map();
            let mut view = ClusterView::new(rules(&Settings::new()), group_configs);
            let rights = |authorizer: &Authorizer| Authorization {
                authorizer: authorizer.clone(),
                acls: image.access().acls.clone(),
            };
            view.authorization = service.authorizer.as_ref().map(rights);
            for topic in image.topics() {
                view.add_topic(topic.name.clone(), topic.id, topic.partitions_count());
            }
            if *newest.1 != view {
                newest.1 = Arc::new(view);
            }
            newest.0 = image;
        }
        newest.1.clone()
    }
}

/// Returns a group's timeouts, clamped to the broker's current limits.
fn rules(
    allowed: &GroupConsumerConfig,
    number: impl Fn(&'static str) -> u64,
) -> ConsumerGroupConfig {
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
