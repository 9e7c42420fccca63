//! Sends dead letters back to the topics that they came from, each at most once.
//!
//! [`Redrive::plan`] reads the dead-letter topic, applies the filter and checks every selected
//! record, without writing anything. [`Redrive::send`] reads the selected offsets again and sends
//! them in transactions, together with the updates of the ledger.

mod destination;
mod headers;
mod ledger;
mod newer_state;
mod originals;
mod plan;
mod send;

use std::collections::BTreeSet;
use std::ops::Range;

use crate::client::{ConsumerRecord, TopicInfo};
use crate::records::binary_headers::number;
use crate::records::offset_expr::OffsetRange;
use crate::records::text::excerpt;
use crate::tools::read::blocking::read_records;
use crate::tools::read::pipeline::Progress;
use crate::tools::write::job::ProgressStore;
use crate::tools::write::restored::RestoredTopics;
use crate::tools::{Endpoint, Silent, ToolError, ToolErrorKind};
use crate::types::{Offset, PartitionIndex, TopicName, TopicPartition};
use destination::Destination;
use headers::Framework;
pub(crate) use headers::{ErrorHeaders, is_error_header};
use ledger::OffsetSet;
use newer_state::{LetterId, NewerState};

/// Which dead letters to send, and where.
#[derive(Clone, Debug)]
pub struct RedriveParams {
    /// The dead-letter topic.
    pub topic: TopicName,
    /// The target of all records. `None` sends each to the topic in its headers.
    pub to: Option<TopicName>,
    /// The partitions to read. `None` means all.
    pub partitions: Option<BTreeSet<i32>>,
    /// The offsets or times to read.
    pub range: OffsetRange,
    /// The [`Redrive::offsets`] of an earlier plan. Later records are then left out, and do not
    /// move a range that counts from the end.
    pub offsets: Option<Vec<Range<Offset>>>,
    /// Whether to include the records that earlier runs have sent.
    pub again: bool,
    /// Whether to send the records that may replace newer state in a compacted target.
    pub overwrite: bool,
    /// Replaces the default topic of the ledger.
    pub progress_topic: Option<TopicName>,
    /// What the guards of the targets need to know.
    pub rules: RedriveRules,
}

/// The parts of [`TargetRules`](crate::tools::write::target::TargetRules) that apply to a redrive.
#[derive(Clone, Copy, Debug, Default)]
pub struct RedriveRules {
    /// Whether the user accepts records that compaction or consumers would treat wrongly.
    pub allows_loss: bool,
    /// Whether the user has named the partitioner.
    pub names_partitioner: bool,
}

impl RedriveParams {
    /// Returns whether earlier runs have sent records. [`Redrive::plan`] reports a failure.
    pub fn progress(&self, endpoint: Endpoint<'_>) -> Progress {
        let entries = self.ledger_store().peek(endpoint, &Silent).unwrap_or_default();
        if entries.is_empty() { Progress::None } else { Progress::Advanced }
    }

    fn ledger_store(&self) -> ProgressStore {
        ProgressStore::ledger(&self.topic, self.progress_topic.as_ref())
    }
}

/// A checked selection of dead letters. The client must have the
/// [`CLIENT_PROPERTIES`](crate::tools::copy::CLIENT_PROPERTIES) of a copy, except that its isolation level
/// is free: it applies only to dead letters and originals.
#[derive(Debug)]
pub struct Redrive {
    /// The records to send, sorted by target and then by decreasing count.
    pub counts: Vec<RedriveCount>,
    /// The number of records that match the range and the filter, but that earlier runs have sent.
    pub already_sent: u64,
    /// The number of records that may replace newer state. `counts` includes them only with
    /// [`RedriveParams::overwrite`].
    pub outdated: u64,
    /// The topics that are read besides the dead-letter topic and its ledger, sorted.
    pub also_read: Vec<TopicName>,
    /// Names the dead letters from the given start offset on that were deleted, if there are any.
    pub gap: Option<ToolError>,
    /// The offsets that the plan covers, by partition index.
    pub offsets: Vec<Range<Offset>>,
    params: RedriveParams,
    source: TopicInfo,
    targets: Vec<Destination>,
    newer_state: NewerState,
    restored: RestoredTopics,
    /// By partition index. The sets may include offsets without a record.
    selected: Vec<OffsetSet>,
}

/// The number of records with one target and one error.
#[derive(Clone, Debug)]
pub struct RedriveCount {
    /// The target topic.
    pub target: TopicName,
    /// The exception class, or a share group's reason. Empty if the headers have neither.
    pub error: String,
    /// The number of records.
    pub records: u64,
}

/// The result of [`Redrive::send`].
#[derive(Clone, Copy, Debug, Default)]
pub struct RedriveOutcome {
    /// The number of records in committed transactions.
    pub sent: u64,
    /// [`Redrive::already_sent`], plus the records that another run has sent since the plan was
    /// made.
    pub already_sent: u64,
    /// The number of records that were not sent because they may replace newer state.
    pub held_back: u64,
    /// The number of selected records that retention or a trim has deleted since the plan.
    pub deleted: u64,
    /// False if the run was cancelled.
    pub is_complete: bool,
}

impl Redrive {
    /// Returns the number of records to send.
    pub fn records(&self) -> u64 {
        self.counts.iter().map(|count| count.records).sum()
    }

    /// Returns the dead-letter topic as it was when the plan was made.
    pub fn source(&self) -> &TopicInfo {
        &self.source
    }

    /// Returns the outcome of a run that sends nothing.
    pub fn outcome_before_sending(&self) -> RedriveOutcome {
        let held_back = if self.params.overwrite { 0 } else { self.outdated };
        RedriveOutcome {
            sent: 0,
            already_sent: self.already_sent,
            held_back,
            deleted: 0,
            is_complete: true,
        }
    }

    /// Returns the name of a dead letter's target, which may be invalid.
    fn target_name<'a>(&'a self, errors: &ErrorHeaders<'a>) -> Option<&'a [u8]> {
        self.params.to.as_ref().map(|to| to.as_str().as_bytes()).or(errors.topic)
    }

    /// Returns the index in `targets`.
    fn target_index(&self, errors: &ErrorHeaders<'_>) -> Option<usize> {
        let name = self.target_name(errors)?;
        self.targets.iter().position(|target| target.info.name.as_str().as_bytes() == name)
    }
}

/// Returns the recorded partition of a dead letter that returns to its original topic.
fn recorded_partition(
    errors: &ErrorHeaders<'_>,
    target: &TopicInfo,
) -> Result<Option<PartitionIndex>, ToolError> {
    if errors.topic != Some(target.name.as_str().as_bytes()) {
        return Ok(None);
    }
    let Some(header) = errors.partition else {
        return Ok(None);
    };
    let Some(number) = number(header).and_then(|number| i32::try_from(number).ok()) else {
        return Err(cannot_redrive(format!(
            "its original partition '{}' is not a number",
            excerpt(header)
        )));
    };
    // Kafka Streams writes -1 if it does not know the partition.
    match PartitionIndex::new(number) {
        Some(partition) if target.partition(partition).is_none() => Err(cannot_redrive(format!(
            "its original partition {}-{partition} does not exist",
            target.name
        ))
        .hint("add partitions with 'klog topic grow', or choose another topic with --to")),
        partition => Ok(partition),
    }
}

/// Returns why the offset in the headers of a dead letter may name another record than its original.
fn stale_offset_reason(
    letter: &ConsumerRecord<'_>,
    errors: &ErrorHeaders<'_>,
    restored: &RestoredTopics,
) -> Option<&'static str> {
    let topic = str::from_utf8(errors.topic?).ok()?;
    if restored.is_renumbered_since(topic, letter.timestamp) {
        return Some("its topic has been restored since, and has other offsets");
    }
    // A broker writes the dead letters of a share group without a producer id.
    let is_copy =
        errors.framework == Some(Framework::ShareGroup) && letter.batch.producer.is_some();
    is_copy.then_some("the dead letter is a copy, so its offset may be that of another cluster")
}

/// Removes sorted dead letters from a selection, and returns how many of them it had.
fn remove_letters(selected: &mut [OffsetSet], letters: &[LetterId]) -> u64 {
    let mut removed = 0;
    for letters in letters.chunk_by(|a, b| a.partition == b.partition) {
        let set = &mut selected[letters[0].partition];
        let offsets: Vec<Offset> = letters
            .iter()
            .map(|letter| letter.offset)
            .filter(|offset| set.contains(*offset))
            .collect();
        removed += offsets.len() as u64;
        set.remove(&offsets);
    }
    removed
}

/// Returns whether a topic holds the state of a broker, a registry or klog. A redrive neither
/// copies from nor writes to such a topic.
pub(crate) fn is_reserved(name: &TopicName) -> bool {
    name.as_str().starts_with("__")
        || name.as_str() == crate::tools::admin::state_topics::SCHEMAS_TOPIC
}

fn cannot_redrive(message: impl Into<String>) -> ToolError {
    ToolError::new(ToolErrorKind::CannotRedrive, message)
}

fn missing_original(reason: &str) -> ToolError {
    cannot_redrive(format!("it has only headers, and its original is unavailable: {reason}"))
        .hint("leave such records out with -o, --grep or --jq")
}

/// Adds the position of the dead letter to its error.
fn at_record(error: ToolError, tp: &TopicPartition, offset: Offset) -> ToolError {
    error.context(format!("cannot redrive {tp}, offset {offset}"))
}

fn index_of(tp: &TopicPartition) -> usize {
    tp.partition.get().unsigned_abs() as usize
}
