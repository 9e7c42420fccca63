//! What a node does without being asked: rolls, retention, syncs, forgotten producers, and notes for the next start.
//! Owns when; must never know what is due: the logs say that.

use std::sync::Arc;
use std::time::Duration;

use crate::os::{DESCRIPTORS, MAPPINGS, PrivateMemory};

use super::flushes::Flushes;
use super::node::Node;
use super::notices::{FileWork, Notice};

/// How often each log is asked what is due: settings that are given in milliseconds are kept to about that.
const HOUSEKEEPING_EVERY: Duration = Duration::from_secs(1);

/// Rounds that sync closed segments begin no more often: each asks every partition, and small segments are closed all the time.
const FLUSH_CLOSED_EVERY: Duration = Duration::from_millis(250);

/// How long files that could not be removed are left alone.
const REMOVED_AGAIN_AFTER: Duration = Duration::from_secs(3);

/// How often it is looked whether the node holds memory that it does not use.
const MEMORY_EVERY: Duration = Duration::from_secs(10);

/// Runs until it is dropped.
pub async fn housekeeping(node: Arc<Node>) {
    let mut retention_at = node.clock().tick().plus_ms(node.settings().retention_check_ms.min(node.settings().first_retention_ms));
    // Not the node's: a request that waits for a sync is not to stand in line behind thousands for which nobody does.
    let flushes = Flushes::default();
    loop {
        tokio::time::sleep(HOUSEKEEPING_EVERY).await;
        for (scarce, what, limit) in [(&DESCRIPTORS, "descriptors", "ulimit -Hn"), (&MAPPINGS, "mappings", "vm.max_map_count")] {
            if scarce.were_short() {
                node.partitions.notices().add(&Notice::Scarce { what, limit });
            }
        }
        let now = node.clock().tick();
        let retention = retention_at <= now && node.is_up_to_date();
        if retention {
            retention_at = now.plus_ms(node.settings().retention_check_ms);
        }
        let own = node.clone();
        let due = tokio::task::spawn_blocking(move || own.partitions.housekeeping(&own.clock, retention)).await.unwrap_or_default();
        let begun: Vec<_> = due.iter().map(|(partition, end)| flushes.begin(partition, *end, node.clock().wall())).collect();
        for flush in begun {
            // A log whose sync failed refuses appends itself.
            flush.succeeds().await;
        }
    }
}

/// Brings segments to the disk as soon as they are closed. A task of its own, for each takes seconds.
pub async fn flush_closed(node: Arc<Node>) {
    loop {
        node.partitions.rolled().await;
        let (node, rest) = (node.clone(), tokio::time::sleep(FLUSH_CLOSED_EVERY));
        // A log whose sync failed refuses appends itself.
        let _ = tokio::task::spawn_blocking(move || node.partitions.flush_closed(&node.clock)).await;
        rest.await;
    }
}

/// Compacts what is kept by key. A task of its own, for one run may take long.
pub async fn compaction(node: Arc<Node>) {
    let (mut has_failed, mut has_more) = (false, false);
    while node.settings().cleaner {
        let (began, rests) = (node.clock().tick(), !std::mem::take(&mut has_more));
        // The rest may be shortened meanwhile.
        while rests && let left_ms @ 1.. = began.plus_ms(node.settings().cleaner_rest_ms).ms_since(node.clock().tick()) {
            tokio::time::sleep(Duration::from_millis(left_ms).min(HOUSEKEEPING_EVERY)).await;
        }
        if !node.is_up_to_date() {
            continue;
        }
        let own = node.clone();
        let round = tokio::task::spawn_blocking(move || own.partitions.compact(&own.clock, own.settings().cleaner_keys_bytes_max)).await;
        has_more = matches!(round, Ok((true, _)));
        let failure = round.ok().and_then(|(_, done)| done.err()).map(|error| error.to_string());
        // Once is no news: a topic may have been deleted meanwhile. It is tried again after the next rest.
        let had_failed = std::mem::replace(&mut has_failed, failure.is_some());
        node.disk.note_compaction(failure.filter(|_| had_failed));
    }
}

/// Removes the files of partitions that are gone. A task of its own, for those of a big one take long.
pub async fn removal(node: Arc<Node>) {
    loop {
        let removals = node.partitions.removals().await;
        // A start that finds a mark and no folder takes that for a loss, where the name is given to this node again by then.
        node.checkpoint_marks().await;
        // The node is not held meanwhile: whoever stops it need not wait.
        let failures = move || removals.into_iter().filter_map(|removal| Some((removal.run().err()?, removal))).collect::<Vec<_>>();
        let (errors, left): (Vec<_>, Vec<_>) = tokio::task::spawn_blocking(failures).await.unwrap_or_default().into_iter().unzip();
        errors.iter().for_each(|error| node.partitions.faults().file_failed(FileWork::Delete, error));
        if !left.is_empty() {
            // These may be what fills the disk.
            tokio::time::sleep(REMOVED_AGAIN_AFTER).await;
            node.partitions.remove_later(left);
        }
    }
}

/// Notes how far the logs are, so that the next start reads little again.
pub async fn checkpoints(node: Arc<Node>) {
    loop {
        tokio::time::sleep(Duration::from_millis(node.settings().flush_checkpoint_ms)).await;
        let node = node.clone();
        let _ = tokio::task::spawn_blocking(move || node.partitions.checkpoint()).await;
    }
}

/// Notes how far the logs are committed, more often: a mark moves all the time, and the file is small.
pub async fn mark_checkpoints(node: Arc<Node>) {
    loop {
        tokio::time::sleep(Duration::from_millis(node.settings().mark_checkpoint_ms)).await;
        node.checkpoint_marks().await;
    }
}

/// Gives memory back that a storm of requests took.
pub async fn memory() {
    let mut memory = PrivateMemory::default();
    loop {
        tokio::time::sleep(MEMORY_EVERY).await;
        let looked = tokio::task::spawn_blocking(move || {
            // Where the system does not say how much there is, the heaps stay as they are.
            let _ = memory.give_back();
            memory
        });
        memory = looked.await.unwrap_or_default();
    }
}
