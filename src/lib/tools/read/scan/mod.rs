//! Searches offset ranges on a blocking thread, for the console and `klog browse`. A scan ends at a
//! deadline or when nobody waits for it, and its jq expression cannot harm the process.

mod error;
mod sandbox;

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::backward_search::{Page, Timestamps};
use super::blocking::for_each_before;
use super::pipeline::{
    KeyFilter, Need, Needs, OnError, Pipeline, PipelineError, Presentation, Problem, ProblemKind,
    Progress, Selection, Worker,
};
use super::source::{Ranges, Source};
use super::survey;
use super::time_range::TimeFilter;
use crate::client::{Client, ClientConfig, ClientError, Consumer, Fetched, OffsetReset};
use crate::records::command_line::CommandLine;
use crate::records::filter::RecordFilter;
use crate::records::jq::NameCheck;
use crate::records::jsonl::Embed;
use crate::records::record::{HeaderView, RecordView};
use crate::tools::read::OwnedRecord;
use crate::tools::{Silent, ToolErrorKind};
use crate::types::{Offset, TopicName};
pub use error::ScanError;
use sandbox::{Evaluated, Outcome, Sandbox, WorkerParams};
pub use sandbox::{JQ_WORKER_NAME, run_jq_worker};

type Result<T> = std::result::Result<T, ScanError>;

/// After a round of windows that took less time, the next windows are larger.
const QUICK_ROUND: Duration = Duration::from_millis(500);
const JQ_BATCH_BYTES: usize = 64 << 10;

/// Receives each match, with the results of the jq expression (one per line) if they differ from
/// the record.
pub type Sink<'a> = dyn FnMut(&RecordView<'_>, Embed, Option<&str>) -> Result<()> + 'a;

/// What the user has typed to find records. Each kind is a flag of `klog consume`.
#[derive(Clone, Debug, PartialEq)]
pub enum Search {
    /// No filter.
    All,
    /// `--grep`.
    Grep(String),
    /// `--key`.
    Key(String),
    /// `--where`.
    Where(String),
    /// `--jq`.
    Jq(String),
}

impl Search {
    /// Adds the flags that find the same records as a scan with this policy.
    pub fn add_flags(&self, command: CommandLine, on_error: OnError) -> CommandLine {
        let action = match on_error {
            OnError::Fail => "",
            OnError::Skip => "skip",
            OnError::Raw => "raw",
        };
        let command = match self {
            Search::All => command,
            Search::Grep(text) => command.flag("--grep", text),
            Search::Key(key) => command.flag("--key", key),
            Search::Where(code) => command.flag("--where", code),
            Search::Jq(code) => command.flag("--jq", code),
        };
        command.flag("--on-error", action)
    }

    /// Returns whether it is an expression, which runs in another process.
    pub fn is_expression(&self) -> bool {
        matches!(self, Search::Where(_) | Search::Jq(_))
    }
}

/// Ends the waits of a scan.
#[derive(Clone)]
pub struct ScanLimit {
    abandoned: Arc<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>,
    deadline: Instant,
}

impl ScanLimit {
    /// Lets a scan run until the deadline, or until the receiver of its results is dropped.
    pub fn new<T: Send + 'static>(results: &mpsc::Sender<T>, deadline: Instant) -> ScanLimit {
        let results = results.clone();
        let abandoned = move || -> BoxFuture<'static, ()> {
            let results = results.clone();
            Box::pin(async move { results.closed().await })
        };
        ScanLimit { abandoned: Arc::new(abandoned), deadline }
    }

    /// Returns a limit with the same deadline, for work that must go on without its receiver.
    pub fn detached(&self) -> ScanLimit {
        let abandoned = || -> BoxFuture<'static, ()> { Box::pin(std::future::pending()) };
        ScanLimit { abandoned: Arc::new(abandoned), deadline: self.deadline }
    }

    /// Blocks on a future, unless the scan must end.
    pub fn wait<T>(&self, future: impl Future<Output = T>) -> Result<T> {
        let stopped = |reason: &str| Err(ScanError::Invalid(format!("the scan {reason}")));
        Handle::current().block_on(async {
            tokio::select! {
                biased;
                () = (self.abandoned)() => stopped("was cancelled"),
                () = tokio::time::sleep_until(self.deadline) => stopped("reached its time limit"),
                output = future => Ok(output),
            }
        })
    }
}

/// What a scan looks for.
pub struct ScanParams<'a> {
    pub topic: &'a TopicName,
    pub pipeline: Pipeline,
    /// A further filter.
    pub search: &'a Search,
    pub times: TimeFilter,
    /// The klog binary, which runs the expression of `search`.
    pub program: &'a Path,
}

/// Finds the records that match.
pub struct Scanner {
    pub client: Client,
    source: Source<'static>,
    limit: ScanLimit,
    times: TimeFilter,
    /// Selects records, and decodes them for `expression` or else for the sink.
    worker: Worker,
    expression: Option<SandboxedExpression>,
    /// Whether a record on which the expression fails is left out with a warning.
    skips_failures: bool,
    /// The first problem of each kind.
    problems: Vec<Problem>,
}

/// The last filter, which gets records in batches.
struct SandboxedExpression {
    sandbox: Sandbox,
    /// The records that await it: as they are stored, and as it sees them.
    pending: Vec<OwnedRecord>,
    batch: Vec<u8>,
    /// Decodes its matches for the sink.
    output: Worker,
}

impl Scanner {
    /// Checks the search, and connects.
    pub fn start(
        client: BoxFuture<'_, std::result::Result<Client, ClientError>>,
        params: ScanParams<'_>,
        limit: &ScanLimit,
    ) -> Result<Scanner> {
        Scanner::start_with(Progress::None, client, params, limit)
    }

    /// Like [`Scanner::start`]. A likely mistake in the search does not stop a scan that continues
    /// an earlier one.
    pub fn start_with(
        progress: Progress,
        client: BoxFuture<'_, std::result::Result<Client, ClientError>>,
        ScanParams { topic, mut pipeline, search, times, program }: ScanParams<'_>,
        limit: &ScanLimit,
    ) -> Result<Scanner> {
        let on_error = pipeline.on_error;
        let mut expression = None;
        match search {
            Search::All => {}
            Search::Grep(text) => {
                let filter = RecordFilter::parse(text);
                let filter = filter.map_err(|error| ScanError::Invalid(error.message))?;
                pipeline.selection.grep.push(filter);
            }
            Search::Key(key) => pipeline.selection.key = Some(KeyFilter::new(key)),
            Search::Where(code) | Search::Jq(code) => {
                let job = WorkerParams {
                    code: code.clone(),
                    is_condition: matches!(search, Search::Where(_)),
                    on_error,
                    shown_key: pipeline.output.needs.key,
                };
                let (sandbox, needs) = limit.wait(Box::pin(Sandbox::start(program, &job)))??;
                let mut output = Pipeline { selection: Selection::default(), ..pipeline.clone() };
                if !job.is_condition && on_error == OnError::Skip {
                    // As for `--jq`, a part that the results do not need cannot make a bad record.
                    output.output.needs = Needs::both(Need::Displayed);
                }
                pipeline.output = Presentation { needs, ..Presentation::default() };
                pipeline.output_names.push((sandbox::EXPRESSION_NAME, NameCheck::parse(code)));
                expression = Some(SandboxedExpression {
                    sandbox,
                    pending: Vec::new(),
                    batch: Vec::new(),
                    output: output.worker(),
                });
            }
        }
        let client = limit.wait(client)??;
        let topics = std::slice::from_ref(topic);
        let survey = limit.wait(Box::pin(survey::sample(&client, topics, &pipeline)))?;
        survey.judge(progress, &Silent)?;
        Ok(Scanner {
            source: Source::new(Consumer::new(&client), &Silent),
            client,
            limit: limit.clone(),
            times,
            worker: pipeline.worker(),
            expression,
            skips_failures: on_error == OnError::Skip,
            problems: Vec::new(),
        })
    }

    /// Describes the records that were skipped or not decoded so far.
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        self.problems.iter().map(warning)
    }

    /// Returns whether a record was left out because the search could not judge it.
    pub fn has_skipped(&self) -> bool {
        self.problems.iter().any(|problem| problem.kind == ProblemKind::Skipped)
    }

    /// Passes the matches in `ranges` to `sink`, in offset order within each partition. Returns
    /// each range's outer timestamps.
    pub fn read(&mut self, ranges: Ranges, sink: &mut Sink<'_>) -> Result<Timestamps> {
        self.limit.wait(Box::pin(self.source.read(ranges)))??;
        let mut timestamps = Timestamps::new();
        while let Some((fetched, end)) =
            self.limit.wait(Box::pin(next_records(&mut self.source)))??
        {
            let mut outer = None;
            for_each_view(&fetched, end, &mut |view| {
                outer.get_or_insert((view.timestamp, view.timestamp)).1 = view.timestamp;
                self.examine(view, sink)
            })?;
            if let Some((first, last)) = outer {
                timestamps.entry(fetched.tp().partition.get()).or_insert((first, last)).1 = last;
            }
        }
        self.evaluate_pending(sink)?;
        Ok(timestamps)
    }

    /// Reads the next windows of `page`, which covers the partitions of `ranges`. `to_row` gets
    /// each match with its jq results, and makes its row.
    pub fn read_windows<T>(
        &mut self,
        page: &mut Page<T>,
        ranges: &Ranges,
        to_row: impl Fn(&RecordView<'_>, Option<&str>) -> T,
    ) -> Result<()> {
        let started = Instant::now();
        let windows = page.windows();
        let offsets =
            |window: &Range<i64>| Some(Offset::new(window.start)?..Offset::new(window.end)?);
        let ranges: BTreeMap<_, _> = ranges
            .keys()
            .filter_map(|tp| Some((tp.clone(), offsets(windows.get(&tp.partition.get())?)?)))
            .collect();
        let timestamps = self.read(ranges, &mut |view, _, results| {
            page.push(view.partition, view.offset, view.timestamp, to_row(view, results));
            Ok(())
        })?;
        page.complete(&windows, &timestamps, started.elapsed() < QUICK_ROUND);
        Ok(())
    }

    /// Returns whether one record matches.
    pub fn selects(&mut self, stored: &RecordView<'_>) -> Result<bool> {
        self.limit.wait(async {})?;
        let mut is_selected = false;
        let sink: &mut Sink<'_> = &mut |_, _, _| {
            is_selected = true;
            Ok(())
        };
        self.examine(stored, sink)?;
        self.evaluate_pending(sink)?;
        Ok(is_selected)
    }

    /// Passes a record to `sink` if it matches, at the latest in [`Scanner::evaluate_pending`].
    pub fn examine(&mut self, stored: &RecordView<'_>, sink: &mut Sink<'_>) -> Result<()> {
        if !self.times.contains(stored.timestamp) {
            return Ok(());
        }
        let Scanner { worker, expression, problems, .. } = self;
        let sunk = worker.process(stored, |selected| {
            let Some(expression) = expression else {
                return Ok(sink(&selected.view, selected.embed, None));
            };
            sandbox::write_record(&mut expression.batch, &selected.view, selected.embed);
            expression.pending.push(OwnedRecord::of(stored));
            Ok(Ok(()))
        })?;
        sunk.transpose()?;
        if !worker.problems().is_empty() {
            keep_first(problems, worker.problems());
            // Each unknown schema id blocks on the registry.
            self.limit.wait(async {})?;
        }
        let is_due = self.expression.as_ref().is_some_and(|it| it.batch.len() >= JQ_BATCH_BYTES);
        if is_due { self.evaluate_pending(sink) } else { Ok(()) }
    }

    /// Runs the expression on the records that await it.
    pub fn evaluate_pending(&mut self, sink: &mut Sink<'_>) -> Result<()> {
        let Some(expression) = self.expression.as_mut().filter(|it| !it.pending.is_empty()) else {
            return Ok(());
        };
        let SandboxedExpression { sandbox, pending, batch, output } = expression;
        let evaluated = self.limit.wait(Box::pin(sandbox.run(batch)))??;
        batch.clear();
        for (record, Evaluated { outcome, problems }) in pending.drain(..).zip(evaluated) {
            keep_first(&mut self.problems, &problems);
            let results = match outcome.map_err(PipelineError::from) {
                Ok(Outcome::Dropped) => continue,
                Ok(Outcome::Unchanged) => None,
                Ok(Outcome::Results(lines)) => Some(lines),
                Err(error) if self.skips_failures && error.kind.is_bad_record() => {
                    let skipped = Problem { kind: ProblemKind::Skipped, message: error.message };
                    keep_first(&mut self.problems, &[skipped]);
                    continue;
                }
                Err(error) => return Err(error.into()),
            };
            let headers = record.headers();
            let sunk = output.process(&record.view(&headers), |selected| {
                Ok(sink(&selected.view, selected.embed, results.as_deref()))
            })?;
            sunk.transpose()?;
            keep_first(&mut self.problems, output.problems());
        }
        Ok(())
    }
}

/// Prepares a client config for scans. Whatever a profile sets, they must not create topics or act
/// as a group.
pub fn configure_client(config: &mut ClientConfig) {
    config.allow_auto_create = false;
    let consumer = &mut config.consumer;
    consumer.group_id = None;
    consumer.auto_commit = false;
    consumer.offset_reset = OffsetReset::Earliest;
    consumer.partition_bytes_max = 512 << 10;
    consumer.fetch_bytes_max = 2 << 20;
    consumer.queued_bytes_max = 4 << 20;
}

/// Returns the next records and the end of their range. Fails if the offsets no longer refer to the
/// records that were requested.
pub async fn next_records(source: &mut Source<'_>) -> Result<Option<(Fetched, Offset)>> {
    source.next_existing().await.map_err(|error| match error.kind {
        ToolErrorKind::Client(cause) if matches!(*cause, ClientError::TopicRecreated { .. }) => {
            ScanError::Changed("the topic was deleted and recreated during the scan".into())
        }
        ToolErrorKind::Client(cause) => ScanError::Client(*cause),
        _ => ScanError::Changed(error.message),
    })
}

/// Visits the records of a fetch that precede `end`, until `visit` fails.
pub fn for_each_view(
    fetched: &Fetched,
    end: Offset,
    visit: &mut dyn FnMut(&RecordView<'_>) -> Result<()>,
) -> Result<()> {
    for_each_before(fetched, end, |record| {
        visit(&RecordView::of(fetched, record, &HeaderView::all(record)))
    })
}

/// Describes a problem for a screen.
pub fn warning(Problem { kind, message }: &Problem) -> String {
    match kind {
        ProblemKind::Skipped => format!(
            "Records that cannot be decoded, or on which the expression fails, are skipped: \
                 {message}"
        ),
        ProblemKind::NotDecoded | ProblemKind::ShownAsStored => {
            format!("Records that cannot be decoded are shown as stored: {message}")
        }
        ProblemKind::WireType | ProblemKind::TrailingBytes => {
            format!("The schema may be wrong: {message}")
        }
    }
}

fn keep_first(known: &mut Vec<Problem>, problems: &[Problem]) {
    for problem in problems {
        if !known.iter().any(|earlier| earlier.kind == problem.kind) {
            known.push(problem.clone());
        }
    }
}
