//! Names the retention that new topics get from the defaults of their cluster.

use std::collections::BTreeMap;

use super::step::Step;
use crate::client::ConfigResource;
use crate::records::text::count_of;
use crate::tools::admin::topic_config::{DESCRIBE_TIMEOUT, overrides, portable_overrides};
use crate::tools::apply::connection::Connection;

/// Reports each inherited value that is not Kafka's default, once for all topics that the `done`
/// steps have created. An export leaves out Kafka's defaults, so its topics may now retain less.
pub async fn report(connection: &dyn Connection, done: &[&Step]) {
    let created = done.iter().filter(|step| matches!(step, Step::Create(_)));
    let resources = Vec::from_iter(created.map(|step| ConfigResource::topic(step.topic())));
    let admin = connection.client().admin().within(DESCRIBE_TIMEOUT);
    let described = admin.describe_configs(&resources, false).await.unwrap_or_default();

    let mut inheriting: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (resource, entries) in described {
        let Ok(entries) = entries else { continue };
        let own = overrides(&entries);
        for (name, value) in portable_overrides(&entries) {
            if !own.contains_key(&name) {
                inheriting
                    .entry(format!("{name}={value}"))
                    .or_default()
                    .push(resource.name.clone());
            }
        }
    }
    for (config, topics) in inheriting {
        connection.reporter().info(&format!(
            "the brokers' default {config} applies to {}, such as '{}'",
            count_of(topics.len() as u64, "new topic"),
            topics[0]
        ));
    }
}
