//! Waits for the transactions that were open at the start of a run with an end. They hold back
//! records that were acknowledged before it.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use klog::client::Isolation;
use klog::internal::tools::offsets::Watermarks;
use klog::types::{Offset, TopicPartition};

use super::timeouts::POLL_TIMEOUT;
use crate::error::{Code, Failure};
use crate::output::Output;
use crate::session::Session;

const NOTICE_AFTER: Duration = Duration::from_secs(1);
/// The longest wait without `--timeout`.
const WAIT_MAX: Duration = Duration::from_secs(30);

/// For each partition, the wanted offsets from its last stable offset on.
pub type HeldBack = BTreeMap<TopicPartition, Range<Offset>>;

/// Returns the partitions whose last stable offset is before the `wanted` end.
pub fn held_back(
    stable: &Watermarks,
    wanted: impl IntoIterator<Item = (TopicPartition, Offset)>,
) -> HeldBack {
    let mut held = HeldBack::new();
    for (tp, end) in wanted {
        if let Some((_, stable_end)) = stable.of(&tp)
            && stable_end < end
        {
            held.insert(tp, stable_end..end);
        }
    }
    held
}

/// Blocks until no open transaction holds back any of these offsets.
pub fn wait(
    session: &Session,
    mut held: HeldBack,
    timeout: Option<Duration>,
) -> anyhow::Result<()> {
    let started = Instant::now();
    while let Some((tp, offsets)) = held.first_key_value() {
        check_wait(tp, offsets, started.elapsed(), timeout, session.out)?;
        // The pause grows, because the markers of a transaction that has just ended come quickly.
        let pause = (started.elapsed() / 4).min(POLL_TIMEOUT);
        session.block_on(async { tokio::time::sleep(pause).await });
        let tps: Vec<_> = held.keys().cloned().collect();
        let stable = session.watermarks_at(&tps, Isolation::ReadCommitted)?.require_all()?;
        held = held_back(&stable, held.into_iter().map(|(tp, offsets)| (tp, offsets.end)));
    }
    Ok(())
}

/// Explains a wait for the `offsets` of `tp`, and fails once it has lasted too long.
pub fn check_wait(
    tp: &TopicPartition,
    offsets: &Range<Offset>,
    waited: Duration,
    timeout: Option<Duration>,
    out: Output,
) -> Result<(), Failure> {
    if waited >= timeout.unwrap_or(WAIT_MAX) {
        let message = format!(
            "timed out: {tp} is readable only up to offset {} of {} because of an open transaction",
            offsets.start, offsets.end
        );
        return Err(Failure::failed(Code::Timeout, message).hint(format!(
            "see 'klog txn producers {}', or wait longer with --timeout",
            tp.topic
        )));
    }
    if waited >= NOTICE_AFTER {
        out.info_once(format!("waiting for an open transaction in {tp}"));
    }
    Ok(())
}
