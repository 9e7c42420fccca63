//! Keeps the cluster time current, and logs when this node's clock starts or stops differing from
//! the other nodes'.

use std::sync::Arc;
use std::time::Duration;

use crate::broker::runtime::peer_clocks::Agreement;
use crate::broker::telemetry::notices::Notice;
use crate::host::Instant;

use super::Replicator;

/// How often this node's own clock is read.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How often the peers' clocks are read while a majority agrees with this node's, and while it does
/// not.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(10);
const SAMPLE_INTERVAL_SKEWED: Duration = Duration::from_secs(3);

impl Replicator {
    /// Runs until dropped.
    pub(super) async fn watch_clock(self: Arc<Self>) {
        let clock = &self.peers.clocks;
        let mut logged = Agreement::Agrees;
        let mut sampled_at = Instant::now();
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            clock.retain(&self.peers.ids());
            let interval =
                if logged == Agreement::Agrees { SAMPLE_INTERVAL } else { SAMPLE_INTERVAL_SKEWED };
            // Confirm a change before logging it, because the peers' clocks may have been set too.
            let unconfirmed = clock.update();
            if unconfirmed != logged || sampled_at.elapsed() >= interval {
                self.peers.sample_clocks().await;
                sampled_at = Instant::now();
            }
            let agreement = clock.update();
            if agreement == logged {
                continue;
            }
            logged = agreement;
            self.partitions.notices().log(&match agreement {
                Agreement::Agrees => Notice::ClockAgrees,
                Agreement::Outvoted => Notice::ClockSkew { ahead_s: clock.skew_ms() / 1000 },
                Agreement::NoMajority => Notice::ClocksDisagree,
            });
        }
    }
}
