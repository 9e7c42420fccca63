//! Copies records between topics or clusters, as they are or through a [`Transform`].
//!
//! The copy stops at the first record that cannot be delivered, so the target never has a gap.

mod checkpoints;
mod copier;
mod dead_letters;
mod delivery;
mod group;
pub mod mirror;
mod overwrites;
pub mod redrive;
pub mod resume;
pub(super) mod routes;
mod run;
pub(super) mod write;

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use crate::client::{Acks, Cluster, TopicInfo};
use crate::records::offset_expr::OffsetExpr;
use crate::records::record::{InputRecord, RecordView};
use crate::tools::offset_map::OffsetMap;
use crate::tools::{Endpoint, ToolError, ToolErrorKind};
use crate::types::{Offset, TopicName, TopicPartition};
use copier::CopierParams;
pub use copier::{Copier, CopyOutcome};
pub use group::check_checkpoint_group;

/// Client properties that a copy needs to preserve order, avoid duplicates, skip aborted records
/// and resume at the log start.
pub const CLIENT_PROPERTIES: &[(&str, &str)] = &[
    ("acks", "all"),
    ("enable.idempotence", "true"),
    ("isolation.level", "read_committed"),
    ("auto.offset.reset", "earliest"),
    ("fetch.min.bytes", "1"),
];

const GAP_HINT: &str = "the target lacks those records; raise the source's retention, or accept gaps with --allow-loss";

/// Selects and edits the records of a copy.
pub trait Transform {
    /// Returns what to write for a record. An error stops the copy, unless it is
    /// [`ToolErrorKind::RecordRejected`] and the copy has a dead-letter topic.
    fn apply<'r>(&mut self, record: &RecordView<'r>) -> Result<Transformed<'r>, ToolError>;

    /// Returns whether it replaces every record, and is faster with many at a time.
    fn is_parallel(&self) -> bool {
        false
    }

    /// Calls `take` with what replaces each record, in order, until it returns `Break`. Only a
    /// parallel transform needs it.
    fn apply_all<'r>(&mut self, _records: &[RecordView<'r>], _take: &mut TakeResults<'_, 'r>) {
        unreachable!("the transform is not parallel");
    }
}

/// Receives the results of [`Transform::apply_all`] for one record.
pub type TakeResults<'t, 'r> =
    dyn FnMut(Result<Vec<InputRecord<'r>>, ToolError>) -> ControlFlow<()> + 't;

/// The result of a [`Transform`].
#[derive(Debug)]
pub enum Transformed<'r> {
    /// The record itself.
    Unchanged,
    /// Any number of records. One without a partition is partitioned again.
    Replaced(Vec<InputRecord<'r>>),
}

/// The next offset of each source partition, and where its earlier records are in the target.
type Checkpoints = BTreeMap<TopicPartition, (Offset, OffsetMap)>;

/// Compares topic ids too, because clusters started from one container image share a cluster id.
fn is_same_cluster(source: &Cluster, target: &Cluster) -> bool {
    let is_on_both = |topic: &TopicInfo| {
        target.topics.get(&topic.name).is_some_and(|existing| existing.id == topic.id)
    };
    source.id.is_some()
        && source.id == target.id
        && (source.topics.is_empty() || source.topics.values().any(is_on_both))
}

/// Returns the bound of a range if the user has given it as an offset.
fn named_offset(bound: Option<OffsetExpr>) -> Option<Offset> {
    let Some(OffsetExpr::At(offset)) = bound else { return None };
    Offset::new(i64::try_from(offset).unwrap_or(i64::MAX))
}

pub(super) fn partitions_of(topic: &TopicInfo) -> Vec<TopicPartition> {
    topic.partitions.iter().map(|partition| topic.tp(partition)).collect()
}

/// Fails if the target client uses `acks=0`.
pub fn require_acks(to: Endpoint<'_>) -> Result<(), ToolError> {
    if to.client.config().producer.acks != Acks::None {
        return Ok(());
    }
    Err(ToolError::invalid(
        "cannot copy with acks=0: the target would not confirm writes or report their offsets",
    )
    .hint("remove -X acks=0"))
}

/// Returns the error for a target topic that was deleted during the run.
fn target_deleted(topic: &TopicName) -> ToolError {
    ToolError::new(
        ToolErrorKind::TargetDeleted,
        format!(
            "target topic '{topic}' was deleted during the run, along with the records copied so \
             far"
        ),
    )
}

/// Returns the error for a source partition that was truncated below a transactional copy's
/// checkpoint.
fn source_truncated(tp: &TopicPartition, copied_to: Offset) -> ToolError {
    let message = format!(
        "{tp} was copied up to offset {copied_to}, but the source no longer has all of those \
         records"
    );
    let hint =
        "if the source was truncated, copy into a new topic: new records reuse the lost offsets";
    ToolError::new(ToolErrorKind::SourceTruncated, message).hint(hint)
}
