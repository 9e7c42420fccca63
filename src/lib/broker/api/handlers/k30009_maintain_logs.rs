//! Key 30009, MaintainLogs: runs compaction or retention on this node's replicas of a topic now,
//! and responds when that is done.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::broker::api::node::Node;
use crate::broker::log::{Log, LogError};
use crate::broker::partition::CompactionTrigger;
use crate::broker::storage::partition::Partition;
use crate::broker::storage::partitions::Table;
use crate::protocol::api::k30009_maintain_logs::{
    CHECKPOINT, COMPACT, DESCRIBE, MaintainLogsRequest, MaintainLogsResponse, RequestPartition,
    ResponsePartition,
};
use crate::types::{Clock as _, Offset, WallMs};

/// How long to wait for the metadata log or for other replicas.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for a transaction's markers, which are written after its producer has been told
/// the outcome.
const MARKER_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Runs the action on the requested replicas, and describes them.
pub async fn handle(node: &Node, request: MaintainLogsRequest) -> MaintainLogsResponse {
    let (partitions, error_message) = match run(node, &request).await {
        Ok(replicas) => (replicas.iter().filter_map(|replica| describe(replica)).collect(), None),
        Err(message) => (Vec::new(), Some(message)),
    };
    MaintainLogsResponse {
        error_message,
        metadata_index: node.metadata.applied().cast_signed(),
        partitions,
    }
}

async fn run(node: &Node, request: &MaintainLogsRequest) -> Result<Vec<Arc<Partition>>, String> {
    let index = request.metadata_index.unsigned_abs();
    let is_current = node.metadata.wait_for(index, Instant::now() + CATCH_UP_TIMEOUT).await;
    if !is_current {
        return Err("its metadata is out of date".to_owned());
    }

    let table = node.partitions.table();
    if request.action == CHECKPOINT {
        checkpoint(node, table).await;
        return Ok(Vec::new());
    }

    let mut replicas = Vec::new();
    for requested in &request.partitions {
        match find_replica(&table, &request.topic, requested.index) {
            Ok(replica) => replicas.push(replica),
            // This node may not have created the replicas of a new topic yet.
            Err(_) if request.action == DESCRIBE => (),
            Err(message) => return Err(message),
        }
    }
    if request.action == DESCRIBE {
        return Ok(replicas);
    }

    for (replica, requested) in replicas.iter().zip(&request.partitions) {
        catch_up(replica, &|| has_reached(replica, requested)).await?;
        run_blocking(node, replica, Partition::roll).await?;
    }

    let marker_deadline = Instant::now() + MARKER_TIMEOUT;
    for replica in &replicas {
        // A producer may have appended more records before the roll.
        let end = replica.with_log(Log::active_base).unwrap_or_default();
        catch_up(replica, &|| replica.high_watermark() >= end).await?;
        if request.action == COMPACT {
            wait_until(marker_deadline, &|| {
                first_unstable(replica).is_none_or(|first| first >= end)
            })
            .await;
            compact(node, replica).await?;
        } else {
            run_blocking(node, replica, Partition::expire).await?;
        }
    }

    if request.action == COMPACT {
        for (replica, requested) in replicas.iter().zip(&request.partitions) {
            let common_end = Offset::new(requested.end_offset).unwrap_or_default();
            remove_blocked_tombstones(node, replica, common_end).await?;
        }
    }
    Ok(replicas)
}

/// Checkpoints all replicas on this node, and then their offsets.
async fn checkpoint(node: &Node, table: Arc<Table>) {
    let work = move || {
        for replica in table.partitions() {
            replica.checkpoint();
        }
    };
    let supervisor = node.tasks.supervisor();
    supervisor.spawn_blocking("a checkpoint", work).await;
    node.partitions.checkpoint_offsets().await;
}

/// Returns this node's replica of a partition, if its log is open and needs no repair.
fn find_replica(table: &Table, topic: &str, index: i32) -> Result<Arc<Partition>, String> {
    if let Some(replica) = table.topic(topic).and_then(|topic| topic.partition(index))
        && replica.with_log(|log| !log.needs_repair()) == Some(true)
    {
        return Ok(Arc::clone(replica));
    }
    Err(format!("its replica of {topic}-{index} is offline or damaged"))
}

/// Returns whether the log start offset and the high watermark have reached the requested offsets.
fn has_reached(replica: &Partition, requested: &RequestPartition) -> bool {
    let Some(start) = replica.with_log(Log::start) else { return false };
    start.get() >= requested.start_offset && replica.high_watermark().get() >= requested.end_offset
}

async fn compact(node: &Node, replica: &Arc<Partition>) -> Result<(), String> {
    let keys_bytes_max = node.settings().cleaner_keys_bytes_max;
    // The first pass over a tombstone only sets the time at which it expires.
    let expires_at_once =
        replica.with_log(|log| log.config().topic.delete_retention_ms == 0) == Some(true);
    let passes = move |replica: &Partition, now| {
        replica.flush_closed(now)?;
        for _ in 0..=usize::from(expires_at_once) {
            while replica.compact(CompactionTrigger::Request, now, keys_bytes_max)? {}
        }
        Ok(())
    };
    run_blocking(node, replica, passes).await?;
    // A follower reports its progress with its next fetch.
    node.partitions.replication().leaders.follow(replica);
    Ok(())
}

/// An expired tombstone or marker stays until all replicas have compacted up to it. Waits for them,
/// and then compacts again.
///
/// Under a running producer each replica rolls at another offset, so the others are certain to
/// compact only up to `common_end`. Later tombstones were written after the command began.
async fn remove_blocked_tombstones(
    node: &Node,
    replica: &Arc<Partition>,
    common_end: Offset,
) -> Result<(), String> {
    let blocked_to = replica.compaction_report().blocked_to.min(common_end);
    if blocked_to <= replica.with_log(Log::start).unwrap_or_default() {
        return Ok(());
    }
    let is_unblocked = || replica.removal_limit() >= blocked_to;
    if first_unstable(replica).is_some()
        || replica.with_log(|log| log.config().topic.min_compaction_lag_ms > 0) == Some(true)
    {
        // Another replica may have these offsets in a segment that it must not compact yet.
        wait_until(Instant::now() + MARKER_TIMEOUT, &is_unblocked).await;
    } else {
        catch_up(replica, &is_unblocked).await?;
    }
    compact(node, replica).await
}

async fn run_blocking(
    node: &Node,
    replica: &Arc<Partition>,
    work: impl FnOnce(&Partition, WallMs) -> Result<(), LogError> + Send + 'static,
) -> Result<(), String> {
    let replica = replica.clone();
    let now = node.clock.wall();
    let done = node
        .tasks
        .supervisor()
        .spawn_blocking("log maintenance", move || work(&replica, now))
        .await;
    done.ok_or("it is shutting down")?.map_err(|error| error.to_string())
}

async fn catch_up(
    replica: &Partition,
    condition: &(dyn Fn() -> bool + Sync),
) -> Result<(), String> {
    if wait_until(Instant::now() + CATCH_UP_TIMEOUT, condition).await {
        return Ok(());
    }
    Err(format!(
        "the replicas of {} did not catch up with each other within {CATCH_UP_TIMEOUT:?}",
        replica.tp()
    ))
}

async fn wait_until(deadline: Instant, condition: &(dyn Fn() -> bool + Sync)) -> bool {
    while !condition() {
        if Instant::now() >= deadline {
            return false;
        }
        sleep(POLL_INTERVAL).await;
    }
    true
}

fn first_unstable(replica: &Partition) -> Option<Offset> {
    let high_watermark = replica.high_watermark();
    replica.with_log(|log| log.first_unstable(high_watermark))?
}

fn describe(replica: &Partition) -> Option<ResponsePartition> {
    let index = replica.tp().partition.get();
    let is_leader = replica.offsets(None).is_ok();
    replica.with_log(|log| ResponsePartition {
        index,
        is_leader,
        start_offset: log.start().get(),
        compacted_offset: log.cleaned_to().max(log.start()).get(),
        end_offset: log.end().get(),
        bytes: log.size_bytes().cast_signed(),
    })
}
