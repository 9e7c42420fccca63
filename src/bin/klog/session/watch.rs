//! Tells the user why a command makes no progress, while the command keeps retrying.

use std::time::{Duration, Instant};

use klog::client::Client;
use klog::internal::tools::admin::health::{Trouble, diagnose};

use crate::error::hints::Hint;
use crate::output::Output;

/// Total throttle time from which the user is told about the quota, because the command would seem
/// to hang.
pub const NOTICEABLE_THROTTLE: Duration = Duration::from_secs(2);
/// A diagnosis must end before the client gives up on an unreachable broker, after 3 s.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Failures belong together if they are this close, which is more than the longest backoff.
const FAILURE_GAP_MAX: Duration = Duration::from_secs(2);
/// The pause after a diagnosis, which opens a connection to each broker.
const DIAGNOSIS_INTERVAL: Duration = Duration::from_secs(10);

/// Reports the total throttle time once it is noticeable, and again whenever it has quadrupled.
pub async fn throttle(client: Client, out: Output) {
    let mut next = NOTICEABLE_THROTTLE;
    loop {
        tokio::time::sleep(NOTICEABLE_THROTTLE / 2).await;
        let throttled = client.throttled();
        if throttled >= next {
            out.info(format!(
                "throttled by a broker quota for {:.0} s so far (see 'klog quota list')",
                throttled.as_secs_f64().ceil()
            ));
            next = throttled.saturating_mul(4);
        }
    }
}

/// Looks for a cause in the cluster while requests keep failing, and reports it once. Their errors
/// name only symptoms, such as a refused connection.
pub async fn failures(client: Client, out: Output) {
    let mut failed_at = None;
    let mut found = None;
    let mut reported = None;
    loop {
        let count_before = client.failures_count();
        tokio::time::sleep(CHECK_INTERVAL).await;
        if client.failures_count() == count_before {
            continue;
        }
        let previous = failed_at.replace(Instant::now());
        if previous.is_none_or(|at| at.elapsed() > FAILURE_GAP_MAX) {
            continue;
        }

        let earlier = std::mem::replace(&mut found, diagnose(&client).await);
        // Without further evidence, a missing controller may be a slow election.
        let is_certain = |trouble: &Trouble| trouble.is_explained() || earlier == found;
        let trouble = found.clone().filter(is_certain);
        out.hints.set_cause(trouble.as_ref().map(hint_for));
        if let Some(trouble) = &trouble
            && reported.as_ref() != Some(trouble)
            && !out.is_drawing()
        {
            out.warn(format!("{trouble}; {}", out.hints.render(&hint_for(trouble))));
        }
        reported = trouble;
        tokio::time::sleep(DIAGNOSIS_INTERVAL).await;
    }
}

fn hint_for(trouble: &Trouble) -> Hint {
    match trouble {
        Trouble::NoController { .. } => Hint::NoController,
        Trouble::FullDisks(_) => "free some space there; 'klog cluster health' checks it".into(),
    }
}
