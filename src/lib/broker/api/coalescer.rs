//! Write coalescing for pipelined Produce requests.

use std::sync::{Arc, Mutex};

use crate::broker::drivers::share::ShareConnection;
use crate::broker::fault::InjectedErrors;
use crate::broker::state::fetch_history::{CloseProbe, ConnectionFetches};
use crate::broker::state::interceptor::AttachedTrace;
use crate::broker::state::peers::ConnectionNumber;
use crate::broker::storage::partition::Partition;

use super::late_faults::LateFaults;
use super::sequence_gaps::SequenceGaps;

/// A buffered append could not be written.
pub struct WriteFailed;

/// Coalesces the appends of pipelined Produce requests into one write per partition. No response
/// may be sent until [`Self::end`] has succeeded.
#[derive(Default)]
pub struct WriteCoalescer {
    /// Whether another complete Produce request is already in the read buffer.
    pub has_next: bool,
    /// Whether the last Produce had acks=0.
    pub expects_no_response: bool,
    /// Recently rejected batches, which later ones must not overtake.
    pub gaps: SequenceGaps,
    /// The share sessions that end with the connection. They are here because this is the only
    /// handler state that lives as long as the connection.
    pub share_sessions: Option<ShareConnection>,
    /// Orders this connection among those of the same peer, if it is an inter-broker connection.
    pub connection_number: ConnectionNumber,
    /// The trace that this inter-broker connection polls.
    pub trace: Option<AttachedTrace>,
    /// The client of this connection and what it has fetched, on a local cluster.
    pub fetches: Option<Arc<Mutex<ConnectionFetches>>>,
    /// Lets the fetch history leave out this connection once it is closed.
    pub close_probe: Option<CloseProbe>,
    /// The partitions that request faults fail in the request that is starting.
    pub injected: InjectedErrors,
    /// The partitions of a starting Produce request that fail once their batches are stored.
    pub injected_after_write: InjectedErrors,
    /// For a fetch that is starting on a local cluster, the faults that will hit it while it waits.
    pub late_faults: Option<Arc<LateFaults>>,
    open: Vec<Arc<Partition>>,
}

impl WriteCoalescer {
    /// Records that `partition` has a buffered append.
    pub fn track(&mut self, partition: &Arc<Partition>) {
        if !self.open.last().is_some_and(|last| Arc::ptr_eq(last, partition)) {
            self.open.push(Arc::clone(partition));
        }
    }

    /// Writes all buffered appends. If this fails, the pending responses must not be sent, because
    /// they report success.
    pub fn end(&mut self) -> Result<(), WriteFailed> {
        let mut all = Ok(());
        for partition in self.open.drain(..) {
            if partition.publish().is_err() {
                all = Err(WriteFailed);
            }
        }
        all
    }
}

/// Writes the remaining buffered appends when the connection ends.
impl Drop for WriteCoalescer {
    fn drop(&mut self) {
        let _ = self.end();
    }
}
