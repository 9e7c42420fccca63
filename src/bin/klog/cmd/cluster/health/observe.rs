//! Collects what the brokers report about the cluster, and what they do not reveal.

use std::collections::{BTreeMap, BTreeSet};

use klog::client::{ClientError, Cluster, ErrorCode, LogDirInfo, Topics};
use klog::internal::tools::admin::balance::{Throttles, cordoned_brokers};
use klog::internal::tools::admin::health::{BrokerState, Brokers, Controller, Registrations};
use klog::types::{BrokerId, TopicName, TopicPartition};

use super::transactions::Transactions;
use super::{BROKER_TIMEOUT, is_deleted};
use crate::cmd::cluster::quorum::fetch_quorum;
use crate::cmd::topic::Reassignments;
use crate::context::Context;
use crate::error::{Code, Failure};
use crate::output::report::count_of;
use crate::session::Session;

/// A name that no ACL is likely to mention. Only a user with rights on all topics may describe it.
const PROBE_TOPIC: &str = "4f1c9e-klog-health-probe";

/// The state of a cluster, as far as this user can see it.
pub struct Observation {
    pub controller: Controller,
    pub brokers: Brokers,
    pub topics_count: usize,
    pub partitions_count: usize,
    pub offline: Vec<TopicPartition>,
    pub under_replicated: Vec<TopicPartition>,
    /// The partitions that have several replicas in one rack, and none in another.
    pub same_rack: Vec<TopicPartition>,
    pub visibility: Visibility,
    pub log_dirs: Result<LogDirs, ClientError>,
    pub transactions: Transactions,
    /// The topics that have throttled replicas, if the cluster has no reassignment.
    pub throttled: Vec<String>,
}

/// The brokers' log directories, and the error of each broker that has not described all of its own.
pub type LogDirs = (Vec<LogDirInfo>, BTreeMap<BrokerId, ClientError>);

/// Whether the metadata had all topics. Brokers silently omit those that the user may not describe.
pub enum Visibility {
    All,
    /// This many topics exist, but the user may not describe them.
    Hidden(usize),
    /// The user lacks the rights to find out.
    Unverified,
    /// The metadata of these topics has an error.
    Undescribed(Vec<String>),
    /// The search for hidden topics failed with this error.
    Failed(String),
}

impl Observation {
    pub fn fetch(ctx: &Context) -> anyhow::Result<Observation> {
        let mut session = Session::open(ctx)?;
        // This also moves the client away from an isolated broker, whose metadata is stale.
        let quorum = fetch_quorum(&session);
        if matches!(quorum, Ok(None)) {
            // Later requests on the connection would wait behind the one that timed out.
            session = Session::open(&ctx.quiet())?;
        }
        let cluster = session.block_on(session.client.metadata(Topics::All))?;
        let controller = Controller::of(quorum, &cluster);
        let brokers = session.block_on(Brokers::fetch(&session.client, &cluster, BROKER_TIMEOUT));
        let up = brokers.ids(BrokerState::Up);
        let admin = session.client.admin().within(BROKER_TIMEOUT);
        let log_dirs = session.block_on(admin.describe_log_dirs());
        let visibility =
            check_visibility(&session, &cluster, &up, &brokers.registrations, &log_dirs)
                .unwrap_or_else(|error| Visibility::Failed(error.to_string()));
        let transactions = match controller {
            Controller::Absent => Transactions::Unknown("not checked without a controller".into()),
            Controller::Active(_) | Controller::Unknown(_) => {
                Transactions::fetch(&session, &led_by(&cluster, &up))
            }
        };

        let throttled = match controller {
            Controller::Absent => Vec::new(),
            Controller::Active(_) | Controller::Unknown(_) => {
                forgotten_throttles(&session, &cluster)
            }
        };

        let mut observed = Observation {
            controller,
            brokers,
            topics_count: cluster.topics.len(),
            partitions_count: 0,
            offline: Vec::new(),
            under_replicated: Vec::new(),
            same_rack: Vec::new(),
            visibility,
            log_dirs,
            transactions,
            throttled,
        };
        observed.add_partitions(&session, &cluster);
        Ok(observed)
    }

    fn add_partitions(&mut self, session: &Session, cluster: &Cluster) {
        let reassignments = match self.controller {
            Controller::Absent => Reassignments::default(),
            Controller::Active(_) | Controller::Unknown(_) => {
                Reassignments::fetch(session, cluster.topics.values(), BROKER_TIMEOUT)
            }
        };
        let racks = self.open_racks(cluster);
        for topic in cluster.topics.values() {
            for partition in &topic.partitions {
                self.partitions_count += 1;
                if partition.is_leaderless() {
                    self.offline.push(topic.tp(partition));
                }
                let catching_up = reassignments.catching_up_count(topic, partition);
                if partition.synced().count() + catching_up < partition.replicas.len() {
                    self.under_replicated.push(topic.tp(partition));
                }
                // A moving partition lists its old and its new replicas.
                if catching_up == 0 && could_use_more_racks(cluster, &partition.replicas, &racks) {
                    self.same_rack.push(topic.tp(partition));
                }
            }
        }
    }

    /// Returns the racks in which a broker takes new replicas.
    fn open_racks<'c>(&self, cluster: &'c Cluster) -> BTreeSet<&'c str> {
        let cordoned = match &self.log_dirs {
            Ok((dirs, _)) => cordoned_brokers(dirs),
            Err(_) => BTreeSet::new(),
        };
        let open = cluster.brokers.values().filter(|broker| !cordoned.contains(&broker.id));
        open.filter_map(|broker| broker.rack.as_deref()).collect()
    }
}

/// Returns whether two of the `replicas` share a rack, while one of `racks` has none. The rack of a
/// broker that is down is unknown, so its partitions are not judged.
fn could_use_more_racks(cluster: &Cluster, replicas: &[BrokerId], racks: &BTreeSet<&str>) -> bool {
    let mut used = BTreeSet::new();
    let mut is_shared = false;
    for id in replicas {
        let Some(broker) = cluster.brokers.get(id) else { return false };
        if let Some(rack) = broker.rack.as_deref() {
            is_shared |= !used.insert(rack);
        }
    }
    is_shared && !racks.is_subset(&used)
}

/// Returns the throttled topics whose configs the user may see, unless a reassignment is running.
/// A balance releases the topics that it has finished only later.
fn forgotten_throttles(session: &Session, cluster: &Cluster) -> Vec<String> {
    let admin = session.client.admin();
    let search = async {
        let throttles = Throttles::fetch(&admin, cluster).await.ok()?;
        throttles.topics().next()?;
        let moving = admin.list_reassignments(None).await.ok()?;
        moving.is_empty().then(|| throttles.topics().map(str::to_owned).collect())
    };
    let found = session.block_on(async { tokio::time::timeout(BROKER_TIMEOUT, search).await });
    found.ok().flatten().unwrap_or_default()
}

/// Fails if the brokers store a topic that the user may not describe. A plan would overlook it.
pub fn check_all_topics_visible(session: &Session, cluster: &Cluster) -> anyhow::Result<()> {
    let (dirs, _) =
        session.block_on(session.client.admin().within(BROKER_TIMEOUT).describe_log_dirs())?;
    match count_hidden(session, cluster, &dirs)? {
        0 => Ok(()),
        count => {
            let text = format!("this user may not describe {}", count_of(count as u64, "topic"));
            Err(Failure::failed(Code::TopicHidden, text)
                .hint("allow the user to describe all topics, so that the plan covers them")
                .into())
        }
    }
}

fn count_hidden(
    session: &Session,
    cluster: &Cluster,
    dirs: &[LogDirInfo],
) -> Result<usize, ClientError> {
    // A directory can also hold a topic that was just created or deleted.
    let stored = dirs.iter().flat_map(|dir| &dir.partitions).map(|replica| &replica.tp.topic);
    let omitted = BTreeSet::from_iter(stored.filter(|name| !cluster.topics.contains_key(*name)));
    count_denied(session, &Vec::from_iter(omitted.into_iter().cloned()))
}

/// Returns the partitions whose leader is one of `brokers`.
fn led_by(cluster: &Cluster, brokers: &[BrokerId]) -> Vec<TopicPartition> {
    let mut tps = Vec::new();
    for topic in cluster.topics.values() {
        let led =
            topic.partitions.iter().filter(|it| it.leader.is_some_and(|id| brokers.contains(&id)));
        tps.extend(led.map(|partition| topic.tp(partition)));
    }
    tps
}

/// Looks for topics that the metadata omitted. The log directories name all topics of a broker,
/// whatever the ACLs of those topics say.
fn check_visibility(
    session: &Session,
    cluster: &Cluster,
    up: &[BrokerId],
    registrations: &Registrations,
    log_dirs: &Result<LogDirs, ClientError>,
) -> Result<Visibility, ClientError> {
    let failed = cluster.failed.iter().filter(|(_, code)| !is_deleted(**code));
    let failed: Vec<String> = failed.map(|(name, code)| format!("{name} ({code})")).collect();
    if !failed.is_empty() {
        return Ok(Visibility::Undescribed(failed));
    }

    let (dirs, errors) = match log_dirs {
        Ok(described) => described,
        Err(error) => return Ok(Visibility::Failed(error.to_string())),
    };
    let has_listed = |id: &BrokerId| dirs.iter().any(|dir| dir.broker == *id);
    // Every broker has a log directory, and lists none if the user may not describe the cluster.
    let is_denied = |id: &BrokerId| match errors.get(id) {
        Some(error) => error.code() == Some(ErrorCode::ClusterAuthorizationFailed),
        None => !has_listed(id),
    };
    if up.iter().any(is_denied) {
        return Ok(Visibility::Unverified);
    }

    let hidden = count_hidden(session, cluster, dirs)?;
    if hidden > 0 {
        return Ok(Visibility::Hidden(hidden));
    }

    // Otherwise a hidden topic can be only on a broker that did not list its directories.
    let has_seen_all =
        matches!(registrations, Registrations::Listed) && cluster.brokers.keys().all(has_listed);
    if has_seen_all || count_denied(session, &[TopicName::new(PROBE_TOPIC)?])? == 0 {
        Ok(Visibility::All)
    } else {
        Ok(Visibility::Unverified)
    }
}

/// Returns how many of these topics the user may not describe.
fn count_denied(session: &Session, topics: &[TopicName]) -> Result<usize, ClientError> {
    if topics.is_empty() {
        return Ok(0);
    }
    let cluster = session.block_on(session.client.metadata(Topics::Named(topics)))?;
    Ok(cluster.failed.values().filter(|code| **code == ErrorCode::TopicAuthorizationFailed).count())
}
