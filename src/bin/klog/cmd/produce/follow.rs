//! `produce --follow`: commits the lines of files together with their positions.

use std::time::{Duration, Instant};
use std::{fs, io};

use klog::client::Header;
use klog::internal::os::sys::raise_descriptor_limit;
use klog::internal::tools::CancellationToken;
use klog::internal::tools::copy::progress::ProgressStore;
use klog::internal::tools::follow::Follower;
use klog::internal::tools::{Reporter as _, Side};

use super::multiline::{TextFeeder, millis_until};
use super::options::Options;
use super::recovery::{Recovery, RejectedRecords};
use super::sink::Sink;
use super::stall::warn_when_stalled;
use super::tracker::DeliveryTracker;
use crate::error::{self, Code, Failure};
use crate::output::stream_metadata;
use crate::session::Session;

const FILE_HEADER: &[u8] = b"file";
/// The least time from one pass over the files to the next, which limits the rate of commits.
const PASS_INTERVAL_MIN: Duration = Duration::from_millis(50);
/// How long a transaction stays open while there is a backlog. Each commit drains the pipeline.
const TRANSACTION_TIME: Duration = Duration::from_millis(500);
/// With `--rate`, a record waits at most this long for later ones.
const PACED_TRANSACTION_TIME: Duration = Duration::from_millis(100);
/// The wait after a failed transaction. It lets a shipper that has fenced this one announce itself.
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// How long after a signal the last transaction may take. The next run sends what it lacks.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// Ships lines until a signal arrives, and adds their size to `bytes`.
pub fn ship(
    session: &Session,
    options: &Options,
    sink: &mut Sink<'_>,
    tracker: &DeliveryTracker,
    shutdown: &CancellationToken,
    bytes: &mut u64,
) -> anyhow::Result<()> {
    let id = options.txn.as_ref().map_or("", |txn| txn.id.as_str());
    // Every followed file stays open.
    raise_descriptor_limit();
    // Reading what this process writes would never end.
    let mut outputs = Vec::new();
    outputs.extend(options.failed.as_ref().and_then(|path| fs::metadata(path).ok()));
    if sink.writes_stdout() {
        outputs.extend(stream_metadata(&io::stdout()).ok());
    }
    let mut shipper = Shipper {
        session,
        options,
        id,
        tracker,
        shutdown,
        feeder: TextFeeder::new(sink, tracker, shutdown, 0, session.out),
        follower: Follower::new(options.follow.clone(), options.splitter.clone(), &outputs),
        store: ProgressStore::new(id),
        commit_at: None,
        committed_bytes: 0,
        is_failing: false,
    };
    let result = shipper.run(sink);
    *bytes += shipper.committed_bytes;
    result
}

struct Shipper<'a> {
    session: &'a Session,
    options: &'a Options,
    id: &'a str,
    tracker: &'a DeliveryTracker,
    shutdown: &'a CancellationToken,
    feeder: TextFeeder<'a>,
    follower: Follower,
    store: ProgressStore,
    /// When the lines that were read must be committed.
    commit_at: Option<Instant>,
    committed_bytes: u64,
    /// Whether a failure was reported, and nothing was committed since.
    is_failing: bool,
}

impl Shipper<'_> {
    /// Resumes from the stored positions after each failure that can pass.
    fn run(&mut self, sink: &mut Sink<'_>) -> anyhow::Result<()> {
        let out = self.session.out;
        let mut result = self.attempt(sink);
        while let Err(error) = result {
            let recovery = self.tracker.recovery().unwrap_or_else(|| Recovery::of(&error));
            let is_interrupted =
                self.shutdown.is_cancelled() && error::classify(&error).code == Code::Interrupted;
            match recovery {
                Recovery::Stop if !is_interrupted => return Err(error),
                Recovery::Stop => sink.discard_transaction(),
                Recovery::Skip(rejected) => {
                    sink.rejected.extend(rejected);
                    sink.discard_transaction();
                }
                Recovery::Retry(cause) => {
                    if !self.is_failing {
                        out.warn(format!("{cause}; resuming from the committed positions"));
                    }
                    self.is_failing = true;
                    sink.discard_transaction();
                    self.shutdown.wait_for(None, Some(RETRY_DELAY.as_millis() as u64))?;
                }
            }
            if self.shutdown.is_cancelled() {
                return Ok(());
            }
            result = self.resume(sink);
        }
        Ok(())
    }

    fn resume(&mut self, sink: &mut Sink<'_>) -> anyhow::Result<()> {
        if self.store.is_superseded(self.session.endpoint(), &self.session.out)? {
            let message = format!("another shipper has taken over transactional id '{}'", self.id);
            let hint = "run one shipper for these files, or give each its own id with --txn";
            return Err(Failure::failed(Code::Fenced, message).hint(hint).into());
        }
        sink.replace_producer()?;
        self.attempt(sink)
    }

    /// Ships with one producer, until it fails or a signal arrives.
    fn attempt(&mut self, sink: &mut Sink<'_>) -> anyhow::Result<()> {
        let session = self.session;
        let replicas = self.replication_factor()?;
        let entries =
            self.store.open(session.endpoint(), sink.producer(), replicas, &session.out)?;
        self.follower.restore(&entries)?;
        self.commit_at = None;
        self.feeder.bytes = self.committed_bytes;
        let verb = if entries.is_empty() { "starting" } else { "resuming" };
        if self.is_failing {
            session.out.recovered(Side::Target);
        } else {
            session.out.info_once(format!("{verb} with transactional id '{}'", self.id));
        }

        let client = session.client.clone();
        let warn = warn_when_stalled(client, sink.setback(), self.tracker.clone(), session.out);
        let monitor = session.enter(|| tokio::spawn(warn));
        let result = self.ship(sink);
        monitor.abort();
        result
    }

    /// Returns that of the topic, so that the positions survive what the records survive.
    fn replication_factor(&self) -> anyhow::Result<Option<i16>> {
        let Some(topic) = &self.options.topic else { return Ok(None) };
        let info = self.session.block_on(self.session.client.topic(topic, false))?;
        let counts = info.partitions.iter().map(|partition| partition.replicas.len());
        Ok(counts.min().and_then(|count| i16::try_from(count).ok()).filter(|count| *count > 0))
    }

    fn ship(&mut self, sink: &mut Sink<'_>) -> anyhow::Result<()> {
        let mut next_pass_at = Instant::now();
        let mut has_seen_files = false;
        while !self.shutdown.is_cancelled() {
            sink.wait_for_reader(self.shutdown);
            let has_read = self.send_chunk(sink)?;
            sink.check()?;
            if has_read {
                let now = Instant::now();
                let next_send_at = sink.next_due().map_or(now, |due| due.max(now));
                if self.commit_at.is_some_and(|at| next_send_at >= at) {
                    self.commit(sink)?;
                }
                continue;
            }

            self.commit(sink)?;
            if !has_seen_files && self.follower.has_no_files() {
                self.session.out.info("no matching file has any lines yet; waiting");
            }
            has_seen_files = true;
            self.shutdown.wait_for(None, Some(millis_until(next_pass_at)))?;
            let (events, at) = self.follower.wakeup();
            self.shutdown.wait_for(events, Some(millis_until(at)))?;
            next_pass_at = Instant::now() + PASS_INTERVAL_MIN;
        }
        self.commit(sink)
    }

    /// Sends some records of one file. Returns `false` if the pass over the files has ended.
    fn send_chunk(&mut self, sink: &mut Sink<'_>) -> anyhow::Result<bool> {
        if self.commit_at.is_none() && sink.has_rate() && sink.pace(self.shutdown)? {
            return Ok(true);
        }
        let Some(chunk) = self.follower.read(&self.session.out)? else { return Ok(false) };
        let time = if sink.has_rate() { PACED_TRANSACTION_TIME } else { TRANSACTION_TIME };
        let commit_at = *self.commit_at.get_or_insert_with(|| Instant::now() + time);
        // A rejected line must find the transaction open.
        sink.begin()?;

        self.tracker.start_file(self.feeder.records + 1, chunk.name.to_owned());
        self.feeder.start_at(chunk.line);
        let header = [Header { key: FILE_HEADER, value: Some(chunk.name.as_bytes()) }];
        let is_overridden = self.options.headers.iter().any(|(name, _)| name == FILE_HEADER);
        let headers = if is_overridden { &[][..] } else { &header[..] };
        let len = self.feeder.feed(sink, chunk.bytes, chunk.flush, headers, Some(commit_at))?;
        self.follower.consume(len);
        Ok(true)
    }

    fn commit(&mut self, sink: &mut Sink<'_>) -> anyhow::Result<()> {
        self.commit_at = None;
        if !sink.is_open() && !self.follower.has_changes() {
            return Ok(());
        }
        sink.begin()?;
        for (key, value) in self.follower.take_changes() {
            self.store.put(&key, value.as_deref())?;
        }
        let shutdown = self.shutdown;
        let timeout = async {
            shutdown.run_until_cancelled(std::future::pending::<()>()).await;
            tokio::time::sleep(SHUTDOWN_TIMEOUT).await;
        };
        self.session.block_on(async {
            tokio::select! {
                flushed = sink.producer().flush() => anyhow::Ok(flushed?),
                () = timeout => Err(Failure::interrupted("interrupted").into()),
            }
        })?;
        sink.check()?;
        self.tracker.save_rejected()?;
        sink.commit_flushed()?;

        sink.rejected = RejectedRecords::default();
        self.committed_bytes = self.feeder.bytes;
        if self.is_failing {
            self.is_failing = false;
            self.session.out.warn("recovered: transactions commit again");
        }
        Ok(())
    }
}
