//! Mirrors topics, configs, records and consumer group offsets from one cluster to another.
//!
//! Checkpoints are offset commits in the source cluster, with an offset map as metadata. A run
//! resumes from the last checkpoint, so delivery is at-least-once.

mod checkpoints;
mod groups;
mod loops;
mod names;
mod plan;
mod run;
mod start;
mod topics;
mod validate;

use std::cell::{Cell, RefCell};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use super::{Checkpoints, is_same_cluster};
use crate::client::{Cluster, TopicInfo, Topics};
use crate::tools::admin::retention::LossCheck;
use crate::tools::admin::topic_config::Configs;
use crate::tools::offsets::is_unknown_topic;
use crate::tools::write::create::TopicCreator;
use crate::tools::write::target::SchemaIdCheck;
use crate::tools::{Endpoint, Reporter, ToolError, ToolErrorKind};
use crate::types::TopicName;
use names::Prefix;
pub use plan::PlanEvent;

/// The prefix of default checkpoint group names.
const GROUP_PREFIX: &str = "klog-mirror";
/// The hint for a target that lost records.
const RESTART_HINT: &str = "run the same command again to mirror it from the beginning";

/// Selects the topics to mirror from the source's current metadata.
pub type TopicSelector<'a> = &'a dyn Fn(&Cluster) -> Vec<TopicInfo>;

/// The parameters of a [`Mirror`].
pub struct MirrorOptions<'a> {
    /// The consumer group in the source that stores checkpoints. The default is derived from the
    /// target's cluster id and the prefix.
    pub name: Option<&'a str>,
    /// What precedes the name of each target topic.
    pub prefix: &'a str,
    /// The topics that are mirrored even if they come from the target.
    pub exact_names: &'a [String],
    /// Selects the groups whose offsets are synced. Each pattern is paired with its original text.
    pub groups: Vec<(String, regex::Regex)>,
    /// The replication factor of new topics, or `None` to follow the source.
    pub replicas: Option<i16>,
    /// Whether a target may delete records that the source keeps, or replace their timestamps.
    pub allows_loss: bool,
    /// Whether to copy records whose schema ids mean other schemas in the target.
    pub keeps_schema_ids: bool,
    /// How long to wait for the transactions that are open in the source, unless it follows.
    pub timeout: Duration,
    /// Whether to run until cancelled instead of stopping at the current end offsets.
    pub follows: bool,
    /// The arguments, with a leading space, that point a command suggested in a hint at the source.
    pub source_args: String,
    /// The same for the target.
    pub target_args: String,
    /// Called once for each topic or group that is skipped because of an error.
    pub on_skipped: &'a dyn Fn(&ToolError),
}

/// The result of [`Mirror::run`].
#[derive(Debug)]
pub struct MirrorSummary {
    /// The number of records that the target acknowledged.
    pub records: u64,
    /// The uncompressed size of the records that were sent.
    pub bytes: u64,
    /// The number of groups whose offsets changed in the target.
    pub groups: usize,
    /// The time spent copying.
    pub elapsed: Duration,
    /// Whether the run was cancelled before it reached the end offsets. Always false in follow
    /// mode.
    pub is_incomplete: bool,
    /// One error for each skipped topic or group.
    pub skipped: Vec<ToolError>,
}

/// Mirrors one cluster to another. Call [`Self::prepare_topics`], [`Self::start_offsets`] and
/// [`Self::run`] in that order.
pub struct Mirror<'a> {
    from: Endpoint<'a>,
    to: Endpoint<'a>,
    options: MirrorOptions<'a>,
    /// The checkpoint group in the source.
    name: String,
    prefix: Prefix<'a>,
    /// The source topics that a mirror with a prefix has copied from the target.
    returning: RefCell<BTreeSet<TopicName>>,
    /// The config overrides that each target topic was given, in the order of their next sync.
    topic_configs: RefCell<VecDeque<(TopicName, Configs)>>,
    /// The overrides of removed topics. They are unset in the target if the topic is recreated
    /// without them.
    removed_configs: RefCell<BTreeMap<TopicName, Configs>>,
    /// Whether each target topic had records when this run first saw it. If so, its retention is
    /// never lowered.
    had_records: RefCell<BTreeMap<TopicName, bool>>,
    /// Skipped topics and groups, with the reason.
    skipped: RefCell<BTreeMap<Skipped, ToolError>>,
    /// Groups already reported as having offsets too old to translate.
    untranslated_groups: RefCell<BTreeSet<String>>,
    /// Groups already reported as active in the target.
    active_groups: RefCell<BTreeSet<String>>,
    /// Group patterns already reported as matching nothing.
    unmatched_patterns: RefCell<BTreeSet<String>>,
    creator: TopicCreator<'a>,
    /// Compares the configs of targets with the records of the source.
    loss: LossCheck<'a>,
    /// `None` if the user accepts conflicting ids.
    schema_ids: Option<SchemaIdCheck<'a>>,
    /// Whether the user was told that the checkpoints can expire.
    has_reported_expiry: Cell<bool>,
    loops: loops::LoopDetector<'a>,
    reporter: &'a dyn Reporter,
}

/// A resource that is not fully mirrored.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Skipped {
    Topic(TopicName),
    Group(String),
}

impl<'a> Mirror<'a> {
    /// Creates a mirror without sending any request. `target` is the current metadata of `to`.
    pub fn new(
        from: Endpoint<'a>,
        to: Endpoint<'a>,
        target: &Cluster,
        options: MirrorOptions<'a>,
        reporter: &'a dyn Reporter,
    ) -> Mirror<'a> {
        let prefix = Prefix(options.prefix);
        let mut creator = TopicCreator::new(to.client, reporter);
        creator.allows_loss = options.allows_loss;
        Mirror {
            from,
            to,
            name: options.name.map_or_else(|| prefix.group(target), str::to_owned),
            prefix,
            returning: RefCell::default(),
            schema_ids: (!options.keeps_schema_ids).then(|| SchemaIdCheck::new(from, to)),
            options,
            topic_configs: RefCell::default(),
            removed_configs: RefCell::default(),
            had_records: RefCell::default(),
            has_reported_expiry: Cell::new(false),
            skipped: RefCell::default(),
            active_groups: RefCell::default(),
            untranslated_groups: RefCell::default(),
            unmatched_patterns: RefCell::default(),
            creator,
            loss: LossCheck::new(from.client),
            loops: loops::LoopDetector::new(from, to, prefix, reporter),
            reporter,
        }
    }

    /// Skips a topic or group after a permanent error. A retriable error is returned instead.
    fn skip_unless_retriable(&self, what: Skipped, error: ToolError) -> Result<(), ToolError> {
        if error.is_retriable() {
            return Err(error);
        }
        self.skip(what, error);
        Ok(())
    }

    /// Records a skipped resource. It is reported once, although follow mode keeps retrying it.
    fn skip(&self, what: Skipped, why: ToolError) {
        if let Entry::Vacant(entry) = self.skipped.borrow_mut().entry(what) {
            (self.options.on_skipped)(entry.insert(why));
        }
    }

    /// Makes the run fail at its end, or only warns if the user accepts a loss of records.
    fn report_loss(&self, what: Skipped, why: ToolError) {
        if self.options.allows_loss {
            self.reporter.warn(&why.message);
        } else {
            self.skip(what, why);
        }
    }

    /// Handles a source topic that was deleted between two requests. This is an error except in
    /// follow mode.
    fn on_source_deleted(&self, topic: &TopicName) -> Result<(), ToolError> {
        if self.options.follows {
            self.reporter.info(&format!("deleted in the source: {topic}"));
            return Ok(());
        }
        self.skip_unless_retriable(Skipped::Topic(topic.clone()), source_deleted(topic))
    }

    /// Fetches the target's metadata, and checks that the target is not the source.
    fn target(&self, source: &Cluster) -> Result<Arc<Cluster>, ToolError> {
        let target = self.to.wait(self.to.client.metadata(Topics::All))?;
        require_distinct_clusters(source, &target)?;
        Ok(target)
    }
}

/// Fails if source and target are the same cluster.
pub fn require_distinct_clusters(source: &Cluster, target: &Cluster) -> Result<(), ToolError> {
    if is_same_cluster(source, target) {
        return Err(ToolError::invalid("source and target are the same cluster")
            .hint("use 'klog topic copy' to copy within a cluster"));
    }
    Ok(())
}

fn source_deleted(topic: &TopicName) -> ToolError {
    ToolError::new(
        ToolErrorKind::SourceDeleted,
        format!("topic '{topic}' was deleted in the source while mirroring"),
    )
}
