//! Warns about records that make no progress.

use std::sync::Arc;
use std::time::Duration;

use klog::client::{Client, ClientError, RetryStatus, Topics};
use klog::internal::tools::{Reporter as _, Side};

use super::tracker::DeliveryTracker;
use crate::output::Output;

/// How often to check whether pending records make progress.
const STALL_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Retriable broker errors are reported after this many checks without progress.
const STALLED_CHECKS_MIN: u32 = 3;

/// Warns when records are stuck, which would otherwise go unreported until `delivery.timeout.ms`
/// expires.
///
/// The cause may be that no broker is reachable, that brokers return retriable errors, or that one
/// partition has no leader while others make progress.
pub async fn warn_when_stalled(
    client: Client,
    retry_status: Arc<RetryStatus>,
    tracker: DeliveryTracker,
    out: Output,
) {
    let seconds = client.config().producer.delivery_timeout.as_secs();
    let mut previous = None;
    let mut stalled_checks = 0;
    let mut has_warned = false;
    let mut stored_at_warning = None;
    loop {
        tokio::time::sleep(STALL_CHECK_INTERVAL).await;
        let settled = tracker.settled_if_pending();
        let partition_error = retry_status.stall_cause();
        let has_progress = settled.is_none() || settled != previous;
        if settled.is_some() {
            previous = settled;
        }
        stalled_checks = if has_progress { 0 } else { stalled_checks + 1 };
        if has_progress && partition_error.is_none() {
            has_warned = false;
            // Records that time out are progress too, but do not end the outage.
            if stored_at_warning.is_some_and(|stored| tracker.stored() > stored) {
                stored_at_warning = None;
                out.recovered(Side::Target);
            }
            continue;
        }
        if has_warned {
            continue;
        }

        let metadata = client.metadata(Topics::None).await;
        let last_error = retry_status.last_error();
        let (error, action) = match (&metadata, &partition_error, &last_error) {
            // The stall may have ended during the request.
            _ if !has_progress && tracker.settled_if_pending() != settled => continue,
            (Err(error @ ClientError::NoBroker { .. }), ..) => {
                (error, format!("waiting up to {seconds} s for a broker"))
            }
            (_, Some(error), _) => {
                (error, format!("retrying the affected records for up to {seconds} s"))
            }
            // A leader change also causes errors, but only briefly.
            (_, None, Some(error)) if stalled_checks >= STALLED_CHECKS_MIN => {
                (error, format!("retrying for up to {seconds} s"))
            }
            _ => continue,
        };
        out.outage(Side::Target, error, &format!("{action} (delivery.timeout.ms)"));
        has_warned = true;
        stored_at_warning = Some(tracker.stored());
    }
}
