//! Detects cycles of mirrors in follow mode, without marking the records.
//!
//! Each mirror publishes the lineage of its target topics: the source topic, and everything in the
//! source topic's own lineage. There is a loop if the lineage of the source has a topic of the
//! target cluster.
//! A lineage is the metadata of an offset commit for partition 0. Entries expire, so a mirror that
//! was killed does not prevent a failback.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use super::names::Prefix;
use crate::client::{ClientError, CommittedOffset};
use crate::tools::checkpoint::METADATA_BYTES_MAX;
use crate::tools::{Endpoint, Reporter, ToolError, ToolErrorKind};
use crate::types::{Offset, TopicPartition};

const GROUP: &str = "klog-mirror-lineage";
/// Must exceed the clock skew between mirrors plus one checkpoint interval per hop.
const LIFETIME: Duration = Duration::from_secs(60);
/// How long an unavailable coordinator may delay copying.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// After this many failed requests without a successful commit, checks become less frequent.
const FAILURES_MAX: u32 = 3;
const BACKOFF: Duration = Duration::from_secs(30);

/// A topic whose records reach this one.
#[derive(Serialize, Deserialize)]
struct Upstream {
    origin: String,
    /// The source of the mirror that maintains this entry.
    via: String,
    /// Unix time in seconds.
    expires: i64,
}

type Lineages = BTreeMap<TopicPartition, Vec<Upstream>>;

/// Publishes and checks lineages. Dropping it withdraws its entries.
pub(super) struct LoopDetector<'a> {
    from: Endpoint<'a>,
    to: Endpoint<'a>,
    prefix: Prefix<'a>,
    reporter: &'a dyn Reporter,
    published: RefCell<BTreeMap<TopicPartition, Offset>>,
    has_warned: Cell<bool>,
    failures: Cell<u32>,
    retry_at: Cell<Instant>,
}

impl<'a> LoopDetector<'a> {
    pub(super) fn new(
        from: Endpoint<'a>,
        to: Endpoint<'a>,
        prefix: Prefix<'a>,
        reporter: &'a dyn Reporter,
    ) -> LoopDetector<'a> {
        LoopDetector {
            from,
            to,
            prefix,
            reporter,
            published: RefCell::default(),
            has_warned: Cell::new(false),
            failures: Cell::new(0),
            retry_at: Cell::new(Instant::now()),
        }
    }

    /// Fails if a topic is part of a loop, and otherwise renews its lineage. Committing the
    /// target's `ends` keeps the group's lag low.
    pub(super) fn check(
        &self,
        mut ends: BTreeMap<TopicPartition, Offset>,
    ) -> Result<(), ToolError> {
        if Instant::now() < self.retry_at.get() {
            return Ok(());
        }
        ends.retain(|tp, _| tp.partition.get() == 0);
        // Check before publishing, so that the mirror that closes a loop fails and the established
        // ones continue.
        let Some(mut lineages) = self.check_source(&ends)? else { return Ok(()) };
        let expires = jiff::Timestamp::now().as_second() + LIFETIME.as_secs().cast_signed();
        for tp in ends.keys() {
            let Some(source) = identity(self.from, tp) else { continue };
            let lineage = lineages.entry(tp.clone()).or_default();
            for upstream in lineage.iter_mut() {
                upstream.via.clone_from(&source);
            }
            lineage.insert(0, Upstream { origin: source.clone(), via: source, expires });
        }
        self.publish(&ends, lineages);
        self.published.borrow_mut().extend(ends.clone());
        // Two mirrors that start together both pass the first check. The one that publishes last
        // fails this one.
        self.check_source(&ends).map(drop)
    }

    fn check_source(
        &self,
        ends: &BTreeMap<TopicPartition, Offset>,
    ) -> Result<Option<Lineages>, ToolError> {
        let lineages = self.read(self.from, &ends.keys().cloned().collect());
        // A prefix gives the topic another name on each round.
        let cluster = self.to.client.cluster();
        let mut targets: BTreeSet<String> =
            cluster.topics.values().filter_map(|topic| Some(topic.id?.to_string())).collect();
        for (tp, lineage) in lineages.iter().flatten() {
            targets.extend(identity(self.to, &self.prefix.tp(tp)));
            if lineage.iter().any(|upstream| targets.contains(&upstream.origin)) {
                let message = format!(
                    "mirror loop: topic '{}' is already being mirrored from the target to the \
                     source",
                    tp.topic
                );
                let hint = "stop the other mirror, or select different topics with -t or --exclude; \
                     if it was killed, retry in a minute";
                return Err(ToolError::new(ToolErrorKind::MirrorLoop, message).hint(hint));
            }
        }
        Ok(lineages)
    }

    /// Replaces this mirror's entries in the target. If two mirrors race, the loser restores its
    /// entries at its next checkpoint.
    fn publish(&self, ends: &BTreeMap<TopicPartition, Offset>, mut own: Lineages) {
        let Some(mut existing) =
            self.read(self.to, &self.prefix.tps(ends.keys()).into_iter().collect())
        else {
            return;
        };
        let mut commits = Vec::new();
        for (tp, end) in ends {
            let mut lineage = own.remove(tp).unwrap_or_default();
            let source = identity(self.from, tp);
            let tp = &self.prefix.tp(tp);
            lineage.extend(
                existing
                    .remove(tp)
                    .into_iter()
                    .flatten()
                    .filter(|upstream| Some(&upstream.via) != source.as_ref()),
            );
            let metadata = encode(&lineage);
            commits.push((tp.clone(), CommittedOffset { metadata, ..CommittedOffset::at(*end) }));
        }

        self.attempt(self.to, async {
            let outcomes = self
                .to
                .client
                .admin()
                .commit_group_offsets(GROUP, &commits, Some(LIFETIME))
                .await?;
            for (_, outcome) in outcomes {
                outcome?;
            }
            self.failures.set(0);
            Ok(())
        });
    }

    /// Returns the unexpired entries, or `None` if there are no topics or the request fails.
    fn read(&self, endpoint: Endpoint<'_>, tps: &BTreeSet<TopicPartition>) -> Option<Lineages> {
        if tps.is_empty() {
            return None;
        }
        // A request that names the partitions would fail as a whole if ACLs hid one of them.
        let mut committed =
            self.attempt(endpoint, endpoint.client.admin().group_offsets(GROUP, None))?;
        committed.retain(|tp, _| tps.contains(tp));
        let now = jiff::Timestamp::now().as_second();
        Some(
            committed
                .into_iter()
                .map(|(tp, committed)| (tp, decode(&committed.metadata, now)))
                .collect(),
        )
    }

    /// Mirroring continues if a request fails, and the next checkpoint tries again.
    fn attempt<T>(
        &self,
        endpoint: Endpoint<'_>,
        request: impl Future<Output = Result<T, ClientError>>,
    ) -> Option<T> {
        let (why, is_transient) =
            match endpoint.wait(async { tokio::time::timeout(REQUEST_TIMEOUT, request).await }) {
                Ok(Ok(response)) => return Some(response),
                Ok(Err(error)) if super::is_unknown_topic(&error) => return None,
                Ok(Err(error)) => (error.to_string(), error.is_retriable()),
                Err(_) => ("its coordinator does not respond".to_owned(), true),
            };
        if is_transient {
            self.failures.update(|count| count.saturating_add(1));
            if self.failures.get() < FAILURES_MAX {
                return None;
            }
            self.retry_at.set(Instant::now() + BACKOFF);
        }
        if !self.has_warned.get() {
            self.has_warned.set(true);
            self.reporter.warn(&format!(
                "mirror loops may go undetected: cannot use group '{GROUP}': {why}"
            ));
        }
        None
    }
}

impl Drop for LoopDetector<'_> {
    fn drop(&mut self) {
        self.publish(&self.published.take(), Lineages::new());
    }
}

/// Identifies one cluster's copy of a topic. Cluster ids are not always unique, but old brokers
/// have no topic ids.
fn identity(endpoint: Endpoint<'_>, tp: &TopicPartition) -> Option<String> {
    let cluster = endpoint.client.cluster();
    cluster.topic_id(&tp.topic).map(|id| id.to_string()).or_else(|| cluster.id.clone())
}

/// Encodes as many leading entries as fit in commit metadata.
fn encode(lineage: &[Upstream]) -> String {
    let mut prefixes =
        (0..=lineage.len()).rev().filter_map(|len| serde_json::to_string(lineage.get(..len)?).ok());
    prefixes.find(|text| text.len() <= METADATA_BYTES_MAX).unwrap_or_default()
}

fn decode(text: &str, now: i64) -> Vec<Upstream> {
    serde_json::from_str::<Vec<Upstream>>(text)
        .into_iter()
        .flatten()
        .filter(|upstream| upstream.expires > now)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_expire_and_fit_in_commit_metadata() {
        let lineage: Vec<_> = (1..=200)
            .map(|expires| Upstream { origin: "a".into(), via: "b".into(), expires })
            .collect();
        let text = encode(&lineage);
        assert!(text.len() <= METADATA_BYTES_MAX);
        assert_eq!(decode(&text, 7)[0].expires, 8);
        assert!(decode("other metadata", 0).is_empty());
    }
}
