//! Delivers records, commits them with their positions, and restarts after a failure.
//!
//! A resumable caller repeats one attempt until [`Job::recover`] gives up:
//!
//! ```text
//! load_progress → (send … put … commit)* → error → recover → load_progress → …
//! ```

mod burst;
mod progress;
mod recovery;
mod watcher;

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::client::{
    ClientError, CommittedOffset, CompressedRecords, DeliveryReport, GroupMetadata, NewRecord,
    Producer, PushError, TopicWriter,
};
use crate::tools::{CancellationToken, Endpoint, Reporter, Side, ToolError, ToolErrorKind};
use crate::types::{PartitionIndex, TopicPartition};
use burst::Burst;
pub use progress::{Entries, ProgressStore, replicas_of};
pub use recovery::{is_fenced, is_recoverable};
use watcher::{Activity, Watcher};

/// How long a transaction stays open. `read_committed` consumers of the target lag by this much.
const COMMIT_INTERVAL: Duration = Duration::from_secs(1);
/// How long after a cancellation the last records and their commit may take.
const CANCEL_GRACE: Duration = Duration::from_secs(3);

/// Marks the tag of a record that counts as a dead letter, and not as written.
pub(crate) const DEAD_LETTER: u64 = 1 << 62;

/// What a job promises about its records.
#[derive(Debug)]
pub enum Guarantee {
    /// Each record succeeds or fails by itself.
    Independent,
    /// Once a record fails, all later records of its partition fail too.
    Gapless,
    /// Like `Gapless`, and a later job with this transactional id fences it in each partition that
    /// it writes to.
    Exclusive(String),
    /// Records are committed in transactions with this id.
    Transactional(String),
    /// Each transaction also stores positions, from which a later run resumes exactly.
    Resumable(Box<ProgressStore>),
}

/// The parameters of a [`Job`].
pub struct JobParams {
    /// What the job promises about its records.
    pub guarantee: Guarantee,
    /// Whether the job runs until it is cancelled.
    pub follows: bool,
    /// Gets the result of each batch, except those of the progress. It runs on a background task
    /// and must not block.
    pub on_delivery: Arc<dyn Fn(&DeliveryReport) + Send + Sync>,
}

/// What a job has written.
#[derive(Clone, Copy, Debug, Default)]
pub struct Totals {
    /// The number of acknowledged records.
    pub records: u64,
    /// The size of the keys and values that were sent. A compressed batch that is sent as it is
    /// counts with its whole uncompressed size.
    pub bytes: u64,
    /// The number of acknowledged dead letters, which the other totals leave out.
    pub dead_letters: u64,
}

/// A producer with its transactions and progress. It reports stalls from a background task.
pub struct Job<'a> {
    /// Limits the waits for an unavailable target. An [`Guarantee::Independent`] job delivers its
    /// records even after a cancellation.
    pub cancellation: Option<CancellationToken>,
    to: Endpoint<'a>,
    params: JobParams,
    producer: Producer,
    activity: Arc<Activity>,
    _watcher: Option<Watcher>,
    /// `None` if the caller's input is not worth pacing, because no checkpoint waits for it.
    burst: Option<Burst>,
    is_open: bool,
    committed: Totals,
    committed_at: Instant,
    /// Whether a failure was reported since the last commit.
    has_reported_failure: bool,
    reporter: &'a dyn Reporter,
}

impl<'a> Job<'a> {
    /// Creates the producer. With a transactional id, that fences earlier runs.
    pub fn new(
        to: Endpoint<'a>,
        params: JobParams,
        reporter: &'a dyn Reporter,
    ) -> Result<Job<'a>, ToolError> {
        Job::on_side(Side::Target, to, params, reporter)
    }

    /// Like [`Self::new`]. A job that writes to a tool's source reports its outages as the source's.
    pub(crate) fn on_side(
        side: Side,
        to: Endpoint<'a>,
        params: JobParams,
        reporter: &'a dyn Reporter,
    ) -> Result<Job<'a>, ToolError> {
        let activity = Arc::new(Activity::new(side, params.transactional_id().is_some()));
        let producer = to.wait(new_producer(to, &params, &activity))?;
        let is_paced = matches!(
            params.guarantee,
            Guarantee::Gapless | Guarantee::Exclusive(_) | Guarantee::Resumable(_)
        );
        Ok(Job {
            cancellation: None,
            to,
            producer,
            _watcher: Watcher::start(to, &activity, params.follows, reporter),
            params,
            activity,
            burst: is_paced.then(Burst::default),
            is_open: false,
            committed: Totals::default(),
            committed_at: Instant::now(),
            has_reported_failure: false,
            reporter,
        })
    }

    /// Returns the producer, to open writers. They are closed when the job restarts.
    pub fn producer(&self) -> &Producer {
        &self.producer
    }

    /// Returns what was written, including the open transaction.
    pub fn totals(&self) -> Totals {
        self.activity.totals()
    }

    /// Returns what the committed transactions have written.
    pub fn committed(&self) -> Totals {
        self.committed
    }

    /// Returns whether the job has transactions.
    pub fn is_transactional(&self) -> bool {
        self.activity.is_transactional
    }

    /// Returns whether a transaction is open.
    pub fn is_open(&self) -> bool {
        self.is_open
    }

    /// Returns whether the job has transactions, and the last commit is long enough ago.
    pub fn is_commit_due(&self) -> bool {
        self.is_transactional() && self.committed_at.elapsed() >= COMMIT_INTERVAL
    }

    /// Returns whether a flush has ever been slow.
    pub(crate) fn is_target_slow(&self) -> bool {
        self.burst.as_ref().is_some_and(|burst| burst.is_target_slow)
    }

    /// Begins a transaction, if the job has transactions and none is open. [`Self::send`] and
    /// [`Self::put`] do that too.
    #[inline]
    pub fn begin(&mut self) -> Result<(), ToolError> {
        if self.is_transactional() && !self.is_open {
            self.request(self.producer.begin())??;
            self.is_open = true;
        }
        Ok(())
    }

    /// Passes a record to the producer, and waits while its buffer is full. The inner error
    /// concerns only this record, and is [`PushError::TooLarge`] or [`PushError::NoPartition`].
    #[inline]
    pub fn send(
        &mut self,
        writer: &mut TopicWriter,
        record: &NewRecord<'_>,
        tag: u64,
    ) -> Result<Result<PartitionIndex, PushError>, ToolError> {
        let pushed = self.push(writer, |writer| writer.push(record, tag))?;
        if pushed.is_ok() {
            let len = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
            let bytes_len = len(record.key) + len(record.value);
            self.activity.on_sent(1, if tag & DEAD_LETTER == 0 { bytes_len } else { 0 });
            if self.burst.is_some() {
                let headers = record.headers.iter();
                let headers_len: usize = headers.map(|it| it.key.len() + len(it.value)).sum();
                self.pace(bytes_len + headers_len)?;
            }
        }
        Ok(pushed)
    }

    /// Sends a compressed batch as it is. Returns false if its records must be sent one by one.
    pub(crate) fn send_compressed(
        &mut self,
        writer: &mut TopicWriter,
        records: &CompressedRecords<'_>,
        partition: PartitionIndex,
        first_tag: u64,
    ) -> Result<bool, ToolError> {
        let pushed =
            self.push(writer, |writer| writer.push_compressed(records, partition, first_tag))?;
        if !matches!(pushed, Ok(true)) {
            return Ok(false);
        }
        let count = records.records_count.unsigned_abs().into();
        self.activity.on_sent(count, records.uncompressed_len);
        self.pace(records.uncompressed_len)?;
        Ok(true)
    }

    #[inline]
    fn push<T>(
        &mut self,
        writer: &mut TopicWriter,
        push: impl Fn(&mut TopicWriter) -> Result<T, PushError>,
    ) -> Result<Result<T, PushError>, ToolError> {
        self.begin()?;
        loop {
            match push(writer) {
                Err(PushError::Full { bytes_len }) => self.wait_for_capacity(bytes_len)?,
                Err(PushError::Closed) => return Err(writer.close_reason().into()),
                pushed => return Ok(pushed),
            }
        }
    }

    #[cold]
    fn wait_for_capacity(&self, bytes_len: usize) -> Result<(), ToolError> {
        self.wait(self.producer.wait_for_capacity(bytes_len))
    }

    /// Flushes at the end of a burst.
    fn pace(&mut self, bytes_len: usize) -> Result<(), ToolError> {
        let Some(burst) = &mut self.burst else { return Ok(()) };
        if !burst.add(bytes_len) {
            return Ok(());
        }
        let began = Instant::now();
        self.flush()?;
        if let Some(burst) = &mut self.burst {
            burst.on_flush(began.elapsed());
        }
        Ok(())
    }

    /// Waits until each record has its result.
    pub fn flush(&self) -> Result<(), ToolError> {
        Ok(self.wait(self.producer.flush())??)
    }

    /// Adds the offsets of a group without members to the transaction.
    pub fn send_offsets(
        &mut self,
        group: &str,
        offsets: &[(TopicPartition, CommittedOffset)],
    ) -> Result<(), ToolError> {
        self.begin()?;
        Ok(self.request(self.producer.send_offsets(&GroupMetadata::of_group(group), offsets))??)
    }

    /// Flushes, and commits the transaction if one is open. A job that follows also calls this
    /// while it is idle, which shows that it is past its last failure.
    pub fn commit(&mut self) -> Result<(), ToolError> {
        self.flush()?;
        if self.is_open {
            self.request(self.producer.commit())??;
            self.is_open = false;
            self.committed = self.totals();
            self.committed_at = Instant::now();
            watcher::publish(self.committed, self.reporter);
        }
        self.has_reported_failure = false;
        self.activity.set_failing(false);
        Ok(())
    }

    /// Aborts the transaction if one is open. If that fails, the next run or the transaction's
    /// timeout aborts it.
    pub fn abort(&mut self) -> Result<(), ToolError> {
        if !std::mem::take(&mut self.is_open) {
            return Ok(());
        }
        let aborted = self.request(self.producer.abort());
        self.activity.reset(self.committed);
        Ok(aborted??)
    }

    /// Waits for the last records or the last marker, or aborts the open transaction.
    pub fn close(mut self) -> Result<(), ToolError> {
        if self.is_open {
            return self.abort();
        }
        if self.is_transactional() {
            self.wait_for_last_marker();
            return Ok(());
        }
        self.flush()?;
        watcher::publish(self.totals(), self.reporter);
        Ok(())
    }

    /// A commit is confirmed before its marker is readable. If the job ended in between, the next
    /// run would preview records that this one has sent.
    fn wait_for_last_marker(&self) {
        let Some(progress) = self.params.progress() else { return };
        let Some(offset) = self.activity.progress_offset() else { return };
        // A job that follows is stopped from outside, perhaps during an outage.
        if !self.params.follows {
            // The commit stands whatever happens here.
            let _ = progress.stable_range(self.to, Some(offset.next()));
        }
    }

    /// Blocks on a request that begins or ends a transaction. Its outcome matters unless a later
    /// run finds it in the progress.
    fn request<T>(&self, request: impl Future<Output = T>) -> Result<T, ToolError> {
        if matches!(self.params.guarantee, Guarantee::Resumable(_)) {
            return self.wait(request);
        }
        let _waiting = self.activity.waiting();
        Ok(self.to.wait(request))
    }

    /// Blocks on `work`, unless the job gives up after a cancellation.
    fn wait<T>(&self, work: impl Future<Output = T>) -> Result<T, ToolError> {
        let _waiting = self.activity.waiting();
        self.to.wait(async {
            tokio::select! {
                biased;
                done = work => Ok(done),
                () = self.give_up() => Err(interrupted()),
            }
        })
    }

    /// Completes when a cancelled job should no longer wait for the target.
    async fn give_up(&self) {
        let Some(cancellation) = &self.cancellation else { return std::future::pending().await };
        cancellation.cancelled().await;
        match self.params.guarantee {
            // The transaction will be aborted anyway.
            Guarantee::Transactional(_) => {}
            Guarantee::Exclusive(_) | Guarantee::Resumable(_) => {
                tokio::time::sleep(CANCEL_GRACE).await
            }
            // Its records never time out. A target that is only slow gets them all.
            Guarantee::Gapless if self.params.follows => loop {
                tokio::time::sleep(CANCEL_GRACE).await;
                if self.reporter.status().is_some_and(|it| it.outage(self.activity.side).is_some())
                {
                    return;
                }
            },
            Guarantee::Gapless | Guarantee::Independent => std::future::pending().await,
        }
    }
}

impl JobParams {
    fn transactional_id(&self) -> Option<&str> {
        match &self.guarantee {
            Guarantee::Independent | Guarantee::Gapless | Guarantee::Exclusive(_) => None,
            Guarantee::Transactional(id) => Some(id),
            Guarantee::Resumable(progress) => Some(progress.transactional_id()),
        }
    }

    fn progress(&self) -> Option<&ProgressStore> {
        if let Guarantee::Resumable(progress) = &self.guarantee { Some(progress) } else { None }
    }
}

/// Creates a producer whose results count until the job restarts.
async fn new_producer(
    to: Endpoint<'_>,
    params: &JobParams,
    activity: &Arc<Activity>,
) -> Result<Producer, ClientError> {
    let progress_topic = params.progress().map(|progress| progress.topic().clone());
    let forward = Arc::clone(&params.on_delivery);
    let shared = Arc::clone(activity);
    let generation = activity.generation();
    let on_delivery = move |report: &DeliveryReport| {
        // If the progress is not delivered, the commit fails.
        let is_progress = progress_topic.as_ref() == Some(&report.tp().topic);
        if is_progress {
            shared.on_progress_delivery(report);
        } else if shared.generation() == generation {
            shared.on_delivery(report);
            forward(report);
        }
    };
    let producer = match (params.transactional_id(), &params.guarantee) {
        (Some(id), _) => Producer::transactional(to.client, id, on_delivery).await?,
        (None, Guarantee::Gapless) => Producer::gapless(to.client, on_delivery),
        (None, Guarantee::Exclusive(id)) => Producer::exclusive(to.client, id, on_delivery).await?,
        (None, _) => Producer::new(to.client, on_delivery),
    };
    activity.watch(&producer);
    Ok(producer)
}

fn interrupted() -> ToolError {
    let message = "interrupted while waiting for the target to acknowledge the last records";
    ToolError::new(ToolErrorKind::Cancelled, message)
}
