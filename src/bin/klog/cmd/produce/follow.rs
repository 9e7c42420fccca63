//! `produce --follow`: commits the lines of files together with their positions.

use std::collections::btree_map::{BTreeMap, Entry};
use std::time::{Duration, Instant};
use std::{fs, io};

use klog::client::{Header, TopicInfo};
use klog::internal::os::sys::raise_descriptor_limit;
use klog::internal::tools::follow::{Follower, Stored, pod_of};
use klog::internal::tools::write::job::replicas_of;
use klog::internal::tools::write::restored::RestoredTopics;
use klog::internal::tools::{CancellationToken, Lag, ToolError};

use super::file_reader::FileReader;
use super::inherit::inherit;
use super::multiline::{TextFeeder, millis_until};
use super::options::Options;
use super::sink::Sink;
use super::tracker::DeliveryTracker;
use crate::error::{Code, Failure};
use crate::output::report::count_of;
use crate::output::{STATUS, stream_metadata};
use crate::session::Session;

const FILE_HEADER: &str = "file";
const POD_HEADERS: [&str; 3] = ["namespace", "pod", "container"];
/// More readers than this are dropped, because most are then of files that are gone.
const READERS_MAX: usize = 10_000;
/// The least time from one pass over the files to the next, which limits the rate of commits.
const PASS_INTERVAL_MIN: Duration = Duration::from_millis(50);
/// How long a transaction stays open while there is a backlog. Each commit drains the pipeline.
const TRANSACTION_TIME: Duration = Duration::from_millis(500);
/// With `--rate`, a record waits at most this long for later ones.
const PACED_TRANSACTION_TIME: Duration = Duration::from_millis(100);

/// Ships lines until a signal arrives, or those that exist, and adds their size to `bytes`.
pub fn ship<'s>(
    session: &Session,
    options: &Options,
    sink: &mut Sink<'s>,
    tracker: &DeliveryTracker,
    shutdown: &CancellationToken,
    bytes: &mut u64,
) -> anyhow::Result<()> {
    let id = options.txn.as_ref().map_or("", |txn| txn.id.as_str());
    // A file that stays open can be read after its deletion.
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
        readers: BTreeMap::new(),
        has_committed: false,
        commit_at: None,
        committed_bytes: 0,
        behind_since: None,
    };
    let result = shipper.run(sink);
    *bytes += shipper.committed_bytes;
    result?;
    Ok(shipper.finish()?)
}

struct Shipper<'a, 's> {
    session: &'a Session,
    options: &'a Options,
    id: &'a str,
    tracker: &'a DeliveryTracker,
    shutdown: &'a CancellationToken,
    feeder: TextFeeder<'a>,
    follower: Follower,
    /// By the number of the generation.
    readers: BTreeMap<u64, FileReader<'s>>,
    has_committed: bool,
    /// When the lines that were read must be committed.
    commit_at: Option<Instant>,
    committed_bytes: u64,
    /// When the files began to have unread lines.
    behind_since: Option<Instant>,
}

impl<'s> Shipper<'_, 's> {
    /// Resumes from the stored positions after each failure that can pass.
    fn run(&mut self, sink: &mut Sink<'s>) -> anyhow::Result<()> {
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
    fn attempt(&mut self, sink: &mut Sink<'s>) -> anyhow::Result<()> {
        let session = self.session;
        let out = self.session.out;
        let target = sink.delivery.fixed_target().expect("--follow has a topic");
        let topic = session
            .block_on(session.client.topic(target.name(), false))
            .map_err(ToolError::from)?;
        // The positions belong to this topic, and not to a later one of its name.
        target.writer().pin(topic.id);
        // With the topic's replication factor, the positions survive what the records survive.
        let entries = sink.delivery.job.load_progress(replicas_of(&topic))?;
        let mut stored = Stored::read(&entries, &topic)?;
        let is_recreated = stored.is_recreated();
        if self.options.has_derived_id && !self.has_committed {
            inherit(session, &self.follower, &topic, sink.delivery.job.progress(), &mut stored)?;
        }
        if stored.is_new() && self.check_first_run(&topic)? {
            stored.mark_restored();
        } else if is_recreated {
            out.warn(format!(
                "topic '{}' was deleted and created again, so the files are shipped anew",
                topic.name
            ));
        }
        if self.feeder.records == 0 {
            let verb = if stored.is_new() { "starting" } else { "resuming" };
            out.info_once(format!("{verb} with transactional id '{}'", self.id));
        }
        self.feeder.doubts_format = !stored.has_lines();
        if !stored.is_new() {
            sink.resume(stored.has_lines());
        }
        self.follower.restore(stored);
        self.readers.clear();
        self.commit_at = None;
        self.feeder.bytes = self.committed_bytes;
        self.ship(sink)
    }

    /// Returns whether the topic has restored records.
    fn check_first_run(&self, topic: &TopicInfo) -> Result<bool, ToolError> {
        let to = self.session.endpoint();
        let restored = RestoredTopics::fetch(to, &self.session.out)?;
        restored.check_first_run(to, topic, self.options.names_start)
    }

    /// Names what was not shipped, and fails unless a later run will ship it.
    fn finish(&self) -> Result<(), Failure> {
        for (path, len) in self.follower.unfinished() {
            let bytes = count_of(len as u64, "byte");
            self.session.out.info(format!(
                "{path}: the last {bytes} will be sent when their record is complete"
            ));
        }
        let problems = [
            (STATUS.losses.get(), "lost lines"),
            (self.follower.unreadable_count() as u64, "could not be read"),
        ];
        let found = problems.iter().filter(|(count, _)| *count > 0);
        let found = Vec::from_iter(
            found.map(|(count, what)| format!("{} {what}", count_of(*count, "file"))),
        );
        if !found.is_empty() {
            let message =
                format!("{}, as reported above; the other lines were shipped", found.join(" and "));
            return Err(Failure::failed(Code::NotStored, message));
        }
        if self.options.follow.ends && !self.follower.has_ended() {
            return Err(Failure::interrupted("interrupted before the end of the files")
                .hint("run the same command again to resume"));
        }
        Ok(())
    }

    fn ship(&mut self, sink: &mut Sink<'s>) -> anyhow::Result<()> {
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
            if self.follower.has_ended() {
                if self.follower.has_no_files() {
                    self.session.out.info("no matching file has any lines");
                }
                break;
            }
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
    fn send_chunk(&mut self, sink: &mut Sink<'s>) -> anyhow::Result<bool> {
        if self.commit_at.is_none() && sink.has_rate() && sink.pace(self.shutdown)? {
            return Ok(true);
        }
        let Some(number) = self.follower.read(&self.session.out)? else { return Ok(false) };
        if self.follower.is_skipping() {
            self.follower.skip(number);
            return Ok(true);
        }
        if self.readers.len() > READERS_MAX {
            self.readers.clear();
        }
        let reader = match self.readers.entry(number) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) if self.options.has_cells() || self.options.encoding.is_some() => {
                let Some(head) = self.follower.head(number)? else { return Ok(true) };
                let chunk = self.follower.chunk(number);
                let columns = self.follower.columns(number);
                entry.insert(FileReader::new(sink, &head, &chunk, columns)?)
            }
            Entry::Vacant(_) => &mut FileReader::default(),
        };
        let chunk = self.follower.chunk(number);
        let time = if sink.has_rate() { PACED_TRANSACTION_TIME } else { TRANSACTION_TIME };
        let commit_at = *self.commit_at.get_or_insert_with(|| Instant::now() + time);
        // A rejected line must find the transaction open.
        sink.delivery.job.begin()?;

        self.tracker.start_file(self.feeder.records + 1, chunk.name.to_owned());
        self.feeder.start_at(chunk.line);
        let headers = headers_of(self.options, chunk.name);
        let fed_len = reader.feed(&mut self.feeder, sink, &chunk, &headers, Some(commit_at))?;
        if let Some(columns) = reader.take_columns() {
            self.follower.set_columns(number, columns);
        }
        self.follower.set_sent(number, self.feeder.sent);
        match fed_len {
            0 if !self.feeder.is_delayed => self.follower.wait_for_more(number),
            len => self.follower.consume(len),
        }
        Ok(true)
    }

    fn commit(&mut self, sink: &mut Sink<'s>) -> anyhow::Result<()> {
        self.commit_at = None;
        if self.follower.is_skipping() {
            return Ok(());
        }
        for (key, value) in self.follower.take_changes(&self.session.out) {
            sink.delivery.job.put(&key, value.as_deref())?;
        }
        sink.delivery.commit()?;
        self.committed_bytes = self.feeder.bytes;
        self.has_committed = true;
        Ok(())
    }

    /// Estimates the unread lines from their size, and from that of the lines so far.
    fn report_lag(&mut self) {
        let unread_bytes = self.follower.unread_bytes();
        let line_bytes = self.feeder.bytes.checked_div(self.feeder.records).unwrap_or(0);
        if unread_bytes == 0 {
            self.behind_since = None;
        } else if self.behind_since.is_none() {
            self.behind_since = Some(Instant::now());
        }
        let behind = self.behind_since.map_or(Duration::ZERO, |since| since.elapsed());
        STATUS.set_lag(Some(Lag {
            records: unread_bytes.div_ceil(line_bytes.max(1)),
            age_ms: u64::try_from(behind.as_millis()).ok(),
        }));
    }
}

/// Returns the headers that the path of a file gives, unless `-H` sets them.
fn headers_of<'h>(options: &Options, path: &'h str) -> Vec<Header<'h>> {
    let pod = options.splitter.container.and_then(|_| pod_of(path));
    let of_pod = POD_HEADERS.into_iter().zip(pod.into_iter().flatten());
    let all = [(FILE_HEADER, path)].into_iter().chain(of_pod);
    all.filter(|(name, _)| !options.headers.iter().any(|(set, _)| set == name.as_bytes()))
        .map(|(name, value)| Header { key: name.as_bytes(), value: Some(value.as_bytes()) })
        .collect()
}
