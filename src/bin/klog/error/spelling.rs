//! Suggests the topic or group that a misspelled name was meant to be.

use std::sync::OnceLock;
use std::time::Duration;

use klog::client::{Client, ClientConfig, ClientError, Topics};

use super::{Code, Failure};

/// A suggestion must not delay the error for long.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

/// Compares the names on the command line with those in the cluster. It lists the latter only after
/// a failure, and at most once.
#[derive(Debug, Default)]
pub struct Spelling {
    typed: OnceLock<Vec<String>>,
    connection: OnceLock<ClientConfig>,
    topics: OnceLock<Vec<String>>,
    groups: OnceLock<Vec<String>>,
}

#[derive(Clone, Copy)]
enum Kind {
    Topic,
    Group,
}

impl Spelling {
    /// Records the topic and group names on the command line.
    pub fn set_typed(&self, names: Vec<String>) {
        self.typed.get_or_init(|| names);
    }

    /// Records how to reach the cluster. If a subcommand uses two, the first one counts.
    pub fn set_connection(&self, config: &ClientConfig) {
        self.connection.get_or_init(|| config.clone());
    }

    /// Returns a question such as "did you mean 'orders'?" if `failure` is about a missing topic or
    /// group, and one with a similar name exists.
    pub fn suggest(&self, failure: &Failure) -> Option<String> {
        let (kind, cache) = if failure.code == Code::UnknownTopic {
            (Kind::Topic, &self.topics)
        } else if failure.code == Code::UnknownGroup {
            (Kind::Group, &self.groups)
        } else {
            return None;
        };
        let is_quoted = |name: &&String| failure.message.contains(&format!("'{name}'"));
        let typed = self.typed.get()?.iter().find(is_quoted)?;
        let connection = self.connection.get()?;
        let existing = cache.get_or_init(|| list_blocking(connection, kind).unwrap_or_default());
        nearest(typed, existing).map(|name| format!("did you mean '{name}'?"))
    }
}

/// Returns the name that differs least from `typed`, if a typo can explain the difference. Case and
/// the choice of separators do not count.
fn nearest<'a>(typed: &str, names: &'a [String]) -> Option<&'a String> {
    let simplified = |name: &str| name.to_lowercase().replace(['_', '.'], "-");
    let typos_max = (typed.chars().count() / 4).min(3);
    let wanted = simplified(typed);
    let distances =
        names.iter().map(|name| (strsim::osa_distance(&wanted, &simplified(name)), name));
    let (distance, name) = distances.min()?;
    (distance <= typos_max && !names.iter().any(|name| name == typed)).then_some(name)
}

/// Uses its own thread and client, because the subcommand's runtime may be gone or may be running
/// the caller.
fn list_blocking(connection: &ClientConfig, kind: Kind) -> Option<Vec<String>> {
    let config = connection.clone();
    let lookup = std::thread::Builder::new().spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().ok()?;
        let names = runtime
            .block_on(async { tokio::time::timeout(LOOKUP_TIMEOUT, list(config, kind)).await });
        runtime.shutdown_background();
        names.ok()?.ok()
    });
    lookup.ok()?.join().ok()?
}

async fn list(config: ClientConfig, kind: Kind) -> Result<Vec<String>, ClientError> {
    let client = Client::connect(config).await?;
    match kind {
        Kind::Topic => {
            let cluster = client.metadata(Topics::All).await?;
            Ok(cluster.topics.keys().map(ToString::to_string).collect())
        }
        Kind::Group => {
            let (groups, _) = client.admin().list_groups().await?;
            Ok(groups.into_iter().map(|listing| listing.group).collect())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_likely_typo_gets_a_suggestion() {
        let names = ["a", "orders", "orders-dlt", "user_events"].map(str::to_owned);
        for (typed, expected) in [
            ("order", Some("orders")),
            ("odrers", Some("orders")),
            ("ORDERS", Some("orders")),
            ("orders.dlq", Some("orders-dlt")),
            ("user-event", Some("user_events")),
            ("orders", None),
            ("offers", None),
            ("b", None),
        ] {
            assert_eq!(nearest(typed, &names).map(String::as_str), expected, "{typed}");
        }
    }
}
