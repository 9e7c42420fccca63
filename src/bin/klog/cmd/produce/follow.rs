//! `produce --follow`: commits the lines of files together with their positions.

use std::time::{Duration, Instant};
use std::{fs, io};

use klog::client::Header;
use klog::internal::os::sys::raise_descriptor_limit;
use klog::internal::tools::follow::Follower;
use klog::internal::tools::write::job::replicas_of;
use klog::internal::tools::{CancellationToken, ToolError};

use super::multiline::{TextFeeder, millis_until};
use super::options::Options;
use super::sink::Sink;
use super::tracker::DeliveryTracker;
use crate::output::{STATUS, stream_metadata};
use crate::session::Session;

const FILE_HEADER: &[u8] = b"file";
/// The least time from one pass over the files to the next, which limits the rate of commits.
const PASS_INTERVAL_MIN: Duration = Duration::from_millis(50);
/// How long a transaction stays open while there is a backlog. Each commit drains the pipeline.
const TRANSACTION_TIME: Duration = Duration::from_millis(500);
/// With `--rate`, a record waits at most this long for later ones.
const PACED_TRANSACTION_TIME: Duration = Duration::from_millis(100);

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
        commit_at: None,
        committed_bytes: 0,
        behind_since: None,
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
    /// When the lines that were read must be committed.
    commit_at: Option<Instant>,
    committed_bytes: u64,
    /// When the files began to have unread lines.
    behind_since: Option<Instant>,
}

impl Shipper<'_> {
    /// Resumes from the stored positions after each failure that can pass.
    fn run(&mut self, sink: &mut Sink<'_>) -> anyhow::Result<()> {
        let mut result = self.attempt(sink);
        while let Err(error) = result {
            sink.delivery.recover(error)?;
            result = match sink.delivery.open_topic() {
                Ok(()) => self.attempt(sink),
                Err(error) => Err(error.into()),
            };
        }
        Ok(())
    }

    /// Ships with one producer, until it fails or a signal arrives.
    fn attempt(&mut self, sink: &mut Sink<'_>) -> anyhow::Result<()> {
        let entries = sink.delivery.job.load_progress(self.replication_factor()?)?;
        self.follower.restore(&entries)?;
        self.commit_at = None;
        self.feeder.bytes = self.committed_bytes;
        if self.feeder.records == 0 {
            let verb = if entries.is_empty() { "starting" } else { "resuming" };
            self.session.out.info_once(format!("{verb} with transactional id '{}'", self.id));
        }
        self.ship(sink)
    }

    /// Returns that of the topic, so that the positions survive what the records survive.
    fn replication_factor(&self) -> Result<Option<i16>, ToolError> {
        let Some(topic) = &self.options.topic else { return Ok(None) };
        let info = self.session.block_on(self.session.client.topic(topic, false))?;
        Ok(replicas_of(&info))
    }

    fn ship(&mut self, sink: &mut Sink<'_>) -> anyhow::Result<()> {
        let mut next_pass_at = Instant::now();
        let mut has_seen_files = false;
        while !self.shutdown.is_cancelled() {
            sink.wait_for_reader(self.shutdown);
            let has_read = self.send_chunk(sink)?;
            sink.delivery.check()?;
            self.report_lag();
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
        sink.delivery.job.begin()?;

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
        for (key, value) in self.follower.take_changes() {
            sink.delivery.job.put(&key, value.as_deref())?;
        }
        sink.delivery.commit()?;
        self.committed_bytes = self.feeder.bytes;
        Ok(())
    }

    /// Estimates the unread lines from their size, and from that of the lines so far.
    fn report_lag(&mut self) {
        let unread_bytes = self.follower.unread_bytes();
        let line_bytes = self.feeder.bytes.checked_div(self.feeder.records).unwrap_or(0);
        STATUS.lag_records.set(unread_bytes.div_ceil(line_bytes.max(1)));
        if unread_bytes == 0 {
            self.behind_since = None;
        } else if self.behind_since.is_none() {
            self.behind_since = Some(Instant::now());
        }
        let behind = self.behind_since.map_or(Duration::ZERO, |since| since.elapsed());
        STATUS.lag_ms.set(u64::try_from(behind.as_millis()).unwrap_or(u64::MAX));
    }
}
