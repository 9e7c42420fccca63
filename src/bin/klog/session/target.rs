//! Selects the cluster that `--to` names, beside the one that the global options select.

use klog::client::Property;

use super::config::{local_brokers, parse_brokers};
use super::profiles::Profiles;
use crate::args::ConnectionArgs;
use crate::context::Context;

/// The `-X` properties that apply to both clusters start with one of these. They tune a client, but
/// neither identify it nor decide where it connects.
const SHARED_PROPERTIES: &[&str] = &[
    "acks",
    "batch.",
    "buffer.",
    "check.crcs",
    "client.id",
    "compression.",
    "default.api.",
    "delivery.",
    "enable.idempotence",
    "fetch.",
    "isolation.",
    "linger.",
    "max.",
    "metadata.max.",
    "partitioner",
    "queued.",
    "reconnect.",
    "request.",
    "retr",
    "socket.",
    "transaction.",
];

/// Returns the options for a profile, a local cluster or a broker list. They have none of the
/// credentials of `ctx`, nor its schema registry.
pub fn context(ctx: &Context, cluster: &str) -> anyhow::Result<Context> {
    let mut connection = ConnectionArgs::default();
    connection.ignores_environment = true;
    for (key, value) in ctx.connection.properties() {
        let is_shared = SHARED_PROPERTIES.iter().any(|prefix| key.starts_with(prefix));
        if is_shared && Property::find(key).is_some() {
            connection.property.push(format!("{key}={value}"));
        }
    }

    let brokers = match Profiles::read()?.profiles.get(cluster) {
        Some(profile) => {
            connection.profile = Some(cluster.to_owned());
            profile.brokers.clone()
        }
        None => local_brokers(cluster)?.unwrap_or_else(|| cluster.to_owned()),
    };
    parse_brokers(&brokers, "--to")?;
    connection.brokers = Some(brokers);
    Ok(Context { out: ctx.out, connection })
}
