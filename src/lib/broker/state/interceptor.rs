//! The request faults that a node of a local cluster has loaded, and the traces that are attached
//! to it.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::Notify;

use crate::broker::fault::store::{self, StoredFault};
use crate::broker::fault::{Filter, NODE_OF};
use crate::broker::runtime::lock::MutexExt as _;
use crate::protocol::api::k30008_trace::{TraceResponse, TracedRequest};

/// The approximate limit on the memory of one trace's queue.
const QUEUE_BYTES_MAX: usize = 4 << 20;

/// The faults and traces of one node.
#[derive(Default)]
pub struct Interceptor {
    /// The directory of the local cluster. Any other node has no faults or traces.
    dir: Option<PathBuf>,
    /// Whether `rules` has anything. This is all that a request reads otherwise.
    is_active: AtomicBool,
    rules: Mutex<Arc<Rules>>,
    /// Held while the files are read, so that an older listing cannot replace a newer one. Requests
    /// do not wait for it.
    loading: Mutex<()>,
    loaded: Notify,
}

/// The faults, oldest first, and the traces.
#[derive(Clone, Default)]
pub struct Rules {
    pub faults: Vec<Arc<StoredFault>>,
    pub traces: Vec<Arc<Trace>>,
}

impl Rules {
    /// Returns the id of the newest fault, or 0. Faults that are added later have higher ids.
    pub fn newest_id(&self) -> u64 {
        self.faults.last().map_or(0, |fault| fault.id)
    }
}

impl Interceptor {
    /// Loads the faults if this process is a node of a local cluster.
    pub fn from_environment() -> Interceptor {
        let interceptor = Interceptor {
            dir: std::env::var_os(NODE_OF).map(PathBuf::from),
            ..Interceptor::default()
        };
        interceptor.load();
        interceptor
    }

    /// Returns whether any fault or trace exists.
    #[inline]
    pub fn is_active(&self) -> bool {
        self.is_active.load(Ordering::Relaxed)
    }

    /// Returns whether this node can get faults.
    pub fn is_local_cluster(&self) -> bool {
        self.dir.is_some()
    }

    /// Waits for a fault that is newer than `id`, and returns the rules that have it.
    pub async fn added_after(&self, id: u64) -> Arc<Rules> {
        loop {
            let loaded = self.loaded.notified();
            let rules = self.rules();
            if rules.newest_id() > id {
                return rules;
            }
            loaded.await;
        }
    }

    /// Returns the current faults and traces.
    pub fn rules(&self) -> Arc<Rules> {
        Arc::clone(&self.rules.locked())
    }

    /// Reads the files of the faults again, and returns the ids of the readable ones.
    pub fn load(&self) -> Vec<u64> {
        match &self.dir {
            Some(dir) => self.load_from(dir),
            None => Vec::new(),
        }
    }

    /// Like [`Interceptor::load`], from any directory.
    pub fn load_from(&self, dir: &Path) -> Vec<u64> {
        let _loading = self.loading.locked();
        let mut faults = Vec::new();
        for id in store::ids(dir).into_iter().flatten() {
            if let Ok(fault) = StoredFault::read(dir, id) {
                faults.push(Arc::new(fault));
            }
        }
        let ids = faults.iter().map(|fault| fault.id).collect();
        self.change(|rules| rules.faults = faults);
        self.loaded.notify_waiters();
        ids
    }

    /// Waits for the time of a delay, or until its fault is removed. A request must not take effect
    /// long after its test has ended.
    pub async fn delay(&self, fault: &StoredFault, time: Duration) {
        let removed = async {
            loop {
                let loaded = self.loaded.notified();
                if fault.is_removed() {
                    return;
                }
                loaded.await;
            }
        };
        let _ = tokio::time::timeout(time, removed).await;
    }

    /// Starts a trace. Returns `None` outside a local cluster.
    pub fn attach(self: &Arc<Self>, filter: Filter, shows_all: bool) -> Option<AttachedTrace> {
        self.dir.as_ref()?;
        let trace =
            Arc::new(Trace { filter, shows_all, queue: Mutex::default(), pushed: Notify::new() });
        self.change(|rules| rules.traces.push(Arc::clone(&trace)));
        Some(AttachedTrace { interceptor: Arc::clone(self), trace })
    }

    fn change(&self, change: impl FnOnce(&mut Rules)) {
        let mut current = self.rules.locked();
        let rules = Arc::make_mut(&mut current);
        change(rules);
        self.is_active
            .store(!(rules.faults.is_empty() && rules.traces.is_empty()), Ordering::Relaxed);
    }
}

/// Ends its trace when it is dropped.
pub struct AttachedTrace {
    interceptor: Arc<Interceptor>,
    pub trace: Arc<Trace>,
}

impl Drop for AttachedTrace {
    fn drop(&mut self) {
        self.interceptor
            .change(|rules| rules.traces.retain(|trace| !Arc::ptr_eq(trace, &self.trace)));
    }
}

/// The completed requests that wait for one reader.
pub struct Trace {
    pub filter: Filter,
    /// Whether successful heartbeats and empty fetches are included.
    pub shows_all: bool,
    /// The next response, and its size.
    queue: Mutex<(TraceResponse, usize)>,
    pushed: Notify,
}

impl Trace {
    /// Queues a request, or counts it as lost if the queue is full. Never waits for the reader.
    pub fn push(&self, request: &TracedRequest) {
        let names = request
            .topics
            .iter()
            .chain(&request.groups)
            .chain(&request.txn_ids)
            .chain(request.partitions.iter().map(|partition| &partition.topic))
            .chain([&request.client_id]);
        let bytes_len = size_of::<TracedRequest>()
            + size_of_val(&request.partitions[..])
            + names.map(|name| size_of::<String>() + name.len()).sum::<usize>();
        let mut queue = self.queue.locked();
        if queue.1 >= QUEUE_BYTES_MAX {
            queue.0.lost_count += 1;
            return;
        }
        queue.0.requests.push(request.clone());
        queue.1 += bytes_len;
        drop(queue);
        self.pushed.notify_waiters();
    }

    /// Empties the queue. If it is empty already, first waits up to `wait` for a request.
    pub async fn take(&self, wait: Duration) -> TraceResponse {
        let pushed = self.pushed.notified();
        let is_empty = self.queue.locked().0.requests.is_empty();
        if is_empty && !wait.is_zero() {
            let _ = tokio::time::timeout(wait, pushed).await;
        }
        std::mem::take(&mut *self.queue.locked()).0
    }
}
