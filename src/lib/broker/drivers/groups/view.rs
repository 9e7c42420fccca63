//! What groups have to know of the cluster, made of its image once for all coordinators of a node. Must never know what they do with it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use crate::access::Authorizer;
use crate::broker::runtime::lock::MutexExt as _;
use crate::config::{GroupConsumerConfig, Scope, Settings, Value, key};
use crate::controller::{ClusterImage, Resource};
use crate::group::{ClusterView, ConsumerRules, Rights};
use crate::types::GroupId;

use super::GroupService;

/// The newest view, and the image that it was made of.
#[derive(Default)]
pub(super) struct View {
    newest: Mutex<(Arc<ClusterImage>, Arc<ClusterView>)>,
}

impl View {
    /// The cluster as it is now: the same value as before where nothing has changed that groups care for.
    pub(super) fn of(&self, service: &GroupService) -> Arc<ClusterView> {
        let mut newest = self.newest.locked();
        // Under the lock: who waited for it must not bring an older one back.
        let image = service.runtime.metadata.image();
        if !Arc::ptr_eq(&newest.0, &image) {
            let settings = service.runtime.metadata.config();
            let rules = |own: &Settings| {
                rules(&settings.group_consumer, |name| {
                    let key = key(Scope::Group, name).expect("the names below stand in the table");
                    match service.runtime.metadata.layers(&image).own(key, own) {
                        Some(Value::Number(n)) => u64::try_from(n).unwrap_or(0),
                        other => unreachable!("{name} is a number, not {other:?}"),
                    }
                })
            };
            let own_rules: BTreeMap<GroupId, ConsumerRules> = image
                .resources_set()
                .filter_map(|resource| match resource {
                    Resource::Group(name) => Some((name.as_str().into(), rules(image.settings(resource)))),
                    Resource::Topic(_) | Resource::Broker(_) | Resource::Cluster => None,
                })
                .collect();
            let mut view = ClusterView::new(rules(&Settings::new()), own_rules);
            let rights = |authorizer: &Authorizer| Rights { authorizer: authorizer.clone(), acls: image.access().acls.clone() };
            view.rights = service.authorizer.as_ref().map(rights);
            image.topics().for_each(|topic| view.add_topic(topic.name.clone(), topic.id, topic.partitions_count()));
            if *newest.1 != view {
                newest.1 = Arc::new(view);
            }
            newest.0 = image;
        }
        newest.1.clone()
    }
}

/// A group's times, within what the operator allows by now.
fn rules(allowed: &GroupConsumerConfig, number: impl Fn(&'static str) -> u64) -> ConsumerRules {
    let within = |n: u64, min: u64, max: u64| n.max(min).min(max.max(min));
    ConsumerRules {
        session_timeout_ms: within(number("consumer.session.timeout.ms"), allowed.session_ms_min, allowed.session_ms_max),
        heartbeat_interval_ms: within(number("consumer.heartbeat.interval.ms"), allowed.heartbeat_ms_min, allowed.heartbeat_ms_max),
        assignment_interval_ms: number("consumer.assignment.interval.ms"),
    }
}
