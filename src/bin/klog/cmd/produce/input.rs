//! Parses the input files into records and passes them to the [`Sink`].

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use anyhow::Context as _;
use klog::internal::records::input::{Framing, InputError, ParseStep, RecordParser};
use klog::internal::tools::CancellationToken;

use super::failed_file::{InputProgress, without_leading_line_breaks};
use super::multiline::TextFeeder;
use super::options::{Input, Options};
use super::origins::LineRun;
use super::replay::Replay;
use super::sink::Sink;
use super::source::{FillResult, InputFile, TERMINAL_LINE_BYTES_MAX};
use super::stage::{ParseStage, Piece};
use super::tracker::DeliveryTracker;
use crate::error::{self, Code, Failure};
use crate::output::report::format_size;
use crate::output::{self, Output, Progress, STATUS, Unit};

const AVRO_AS_JSON: &str = "the records of the Avro container file are stored as JSON; to store \
     them as Avro, add --value-schema";
const KCAT_AVRO_AS_JSON: &str = "kcat has decoded these records, so they are stored as JSON; to \
     store them as Avro, add --value-schema";

/// How much input was read, and how reading ended.
#[derive(Debug, Default)]
pub struct InputStats {
    pub bytes: u64,
    pub records: u64,
    /// A signal stopped the reading. That is the normal end for input such as `tail -f`.
    pub is_interrupted: bool,
    /// Input is known to have remained when the signal arrived.
    pub is_incomplete: bool,
    /// `--count` or a failure has ended the run before the end of the input.
    pub is_cut_short: bool,
    /// The valid records, which `--count` limits.
    taken: u64,
    /// Each warning is printed once, not once per file.
    warnings_shown: BTreeSet<String>,
}

impl InputStats {
    fn warn_once(&mut self, warnings: impl IntoIterator<Item = impl AsRef<str>>, out: Output) {
        for text in warnings {
            let is_new = self.warnings_shown.insert(text.as_ref().to_owned());
            if is_new {
                out.info(text);
            }
        }
    }

    /// Updates the metrics.
    pub fn publish(&self) {
        STATUS.records_in.set(self.records);
        STATUS.bytes_in.set(self.bytes);
    }

    pub fn progress(&self, is_ok: bool) -> InputProgress {
        if is_ok && !(self.is_interrupted || self.is_incomplete || self.is_cut_short) {
            InputProgress::Complete(self.records)
        } else if self.records == 0 {
            InputProgress::Nothing
        } else {
            InputProgress::Partial
        }
    }
}

/// Sends the records of all inputs, and does so again with `--loop`.
pub fn read_inputs(
    options: &Options,
    sink: &mut Sink<'_>,
    tracker: &DeliveryTracker,
    shutdown: &CancellationToken,
    stats: &mut InputStats,
    out: Output,
) -> anyhow::Result<()> {
    let mut replay = options.traffic.speed.map(|speed| Replay::new(speed, out));
    loop {
        let taken_before = stats.taken;
        read_once(&mut replay, sink, tracker, shutdown, stats, out)?;
        if let Some(replay) = &mut replay {
            play(replay, sink, shutdown, stats)?;
            replay.finish_pass();
        }

        if !options.traffic.repeats || stats.is_cut_short || stats.taken == taken_before {
            break;
        }
        if tracker.failed() > 0 {
            stats.is_cut_short = true;
            break;
        }
        if stats.is_interrupted || shutdown.is_cancelled() {
            stats.is_interrupted = true;
            stats.is_incomplete = true;
            break;
        }
    }
    // A signal is the normal end of an endless run.
    stats.is_incomplete &= !options.traffic.is_endless();
    Ok(())
}

/// Sends the records that `--speed` holds. Returns whether a signal has stopped that.
fn play(
    replay: &mut Replay,
    sink: &mut Sink<'_>,
    shutdown: &CancellationToken,
    stats: &mut InputStats,
) -> anyhow::Result<bool> {
    let played = replay.play(sink, shutdown);
    if !matches!(played, Ok(false)) {
        stats.records = replay.last_number;
    }
    let is_interrupted = played?;
    stats.is_interrupted |= is_interrupted;
    stats.is_incomplete |= is_interrupted;
    Ok(is_interrupted)
}

fn read_once(
    replay: &mut Option<Replay>,
    sink: &mut Sink<'_>,
    tracker: &DeliveryTracker,
    shutdown: &CancellationToken,
    stats: &mut InputStats,
    out: Output,
) -> anyhow::Result<()> {
    let options = sink.options();
    let is_text = options.framing.is_text();
    let files = match &options.input {
        Input::Stdin => {
            let read_error = {
                let mut source = InputFile::stdin(is_text, shutdown)?;
                read_source(replay, &mut source, sink, tracker, stats, out)?
            };
            return match read_error {
                None => Ok(()),
                // If some input was read, continue to the summary so that it reports those records.
                Some(error) if stats.bytes > 0 => handle_read_error(error, options, tracker, stats),
                Some(error) => Err(error),
            };
        }
        Input::Files(files) => files,
    };

    for (index, path) in files.iter().enumerate() {
        let name = || path.display().to_string();
        tracker.start_file(stats.records + 1, name());
        let opened = if path.as_os_str() == "-" {
            InputFile::stdin(is_text, shutdown)
        } else {
            InputFile::file(path, is_text, shutdown)
        };
        let read_error = match opened {
            Ok(mut source) => {
                read_source(replay, &mut source, sink, tracker, stats, out).with_context(name)?
            }
            Err(error) => Some(error.into()),
        };
        if let Some(error) = read_error {
            handle_read_error(error.context(name()), options, tracker, stats)?;
        }
        if options.traffic.count == Some(stats.taken) {
            break;
        }
        if stats.is_interrupted || shutdown.is_cancelled() {
            stats.is_incomplete |= index + 1 < files.len();
            break;
        }
    }
    Ok(())
}

/// Handles a source whose remainder cannot be read. The records read so far are stored, except in a
/// transaction, which fails.
fn handle_read_error(
    error: anyhow::Error,
    options: &Options,
    tracker: &DeliveryTracker,
    stats: &mut InputStats,
) -> anyhow::Result<()> {
    if options.txn.is_some() {
        return Err(error);
    }
    stats.is_cut_short = true;
    tracker.report_input_error(error::classify(&error));
    Ok(())
}

/// Reads one source until its end or a signal.
///
/// Returns `Ok(Some(error))` if the rest of this source is unreadable, and `Err` if no more records
/// can be produced at all.
fn read_source(
    replay: &mut Option<Replay>,
    source: &mut InputFile<'_>,
    sink: &mut Sink<'_>,
    tracker: &DeliveryTracker,
    stats: &mut InputStats,
    out: Output,
) -> anyhow::Result<Option<anyhow::Error>> {
    let options = sink.options();
    let framing = &options.framing;
    if let Some(encoding) = options.encoding {
        source.set_encoding(encoding);
    }
    if options.splitter.joins_lines() {
        return read_multiline(source, sink, tracker, stats, out);
    }
    let mut progress = out.progress("produced", source.length(), Unit::Bytes);
    if source.is_terminal() || sink.writes_stdout() && !output::is_stdout_redirected() {
        progress.clear();
    }
    let bytes_max = input_bytes_max(framing, sink.record_bytes_max());
    let run = LineRun::starting_at(stats.records + 1);
    if framing.is_text() {
        tracker.start_run(run);
    }
    if framing.is_slow_to_parse() && !sink.has_rate() {
        source.read_whole_chunks();
    }

    let parser = RecordParser::new(framing).with_schema(sink.table_schema());
    let mut feeder = Feeder {
        framing,
        parser,
        replay,
        sink,
        tracker,
        stats,
        progress,
        run,
        read: 0,
        parsed_len: 0,
    };
    loop {
        let sink = &mut *feeder.sink;
        // The first record may have found a subject.
        if framing.can_parse_ahead() && sink.can_prepare_ahead() {
            source.read_whole_chunks();
        }
        sink.wait_for_reader(source.shutdown());
        let mut filled = match source
            .fill(bytes_max, sink.delivery.check_after_ms(), || sink.delivery.send_now())
        {
            Ok(filled) => filled,
            Err(error) => {
                return Ok(Some(anyhow::Error::from(error).context("cannot read the input")));
            }
        };
        sink.delivery.check()?;

        if feeder.read == 0
            && let Err(failure) = feeder.check_start(source, out)
        {
            return Ok(Some(failure.into()));
        }
        let stop = feeder.feed_buffer(source, filled == FillResult::End)?;
        feeder.consume_parsed(source, out);

        match stop {
            Stop::NeedsInput => (),
            Stop::Unreadable(failure) => return Ok(Some(failure.into())),
            Stop::Count => {
                feeder.stats.is_cut_short = true;
                break;
            }
            Stop::Signal => {
                feeder.stats.is_incomplete |= !source.bytes().is_empty();
                if filled != FillResult::End {
                    filled = FillResult::Interrupted;
                }
            }
        }
        match filled {
            FillResult::More if source.bytes().len() >= bytes_max => {
                feeder.stats.records += 1;
                let number = feeder.stats.records;
                let limit = feeder.sink.record_bytes_max();
                let failure = record_too_long(framing, number, source.bytes().len(), limit);
                return Ok(Some(failure.into()));
            }
            FillResult::More => {}
            FillResult::End => break,
            FillResult::Interrupted => {
                feeder.on_interrupt(source, out);
                break;
            }
        }
    }
    feeder.progress.clear();
    Ok(None)
}

/// Like [`read_source`], for `--multiline` and the logs of containers.
fn read_multiline(
    source: &mut InputFile<'_>,
    sink: &mut Sink<'_>,
    tracker: &DeliveryTracker,
    stats: &mut InputStats,
    out: Output,
) -> anyhow::Result<Option<anyhow::Error>> {
    let mut feeder = TextFeeder::new(sink, tracker, source.shutdown(), stats.records, out);
    let result = feeder.read_source(sink, source);
    stats.records = feeder.records;
    stats.bytes += feeder.bytes;
    match result? {
        Ok(FillResult::Interrupted) => {
            stats.is_interrupted = true;
            stats.is_incomplete |= !source.bytes().is_empty() || source.has_more();
            Ok(None)
        }
        Ok(FillResult::More | FillResult::End) => Ok(None),
        Err(error) => Ok(Some(anyhow::Error::from(error).context("cannot read the input"))),
    }
}

/// Parses the buffered input of one source and passes its records to the sink.
struct Feeder<'a, 's> {
    framing: &'a Framing,
    parser: RecordParser<'a>,
    replay: &'a mut Option<Replay>,
    sink: &'a mut Sink<'s>,
    tracker: &'a DeliveryTracker,
    stats: &'a mut InputStats,
    progress: Progress,
    run: LineRun,
    /// The bytes that were consumed before the buffer.
    read: u64,
    /// The bytes of the buffer that are parsed.
    parsed_len: usize,
}

/// Why no more records of the buffer are parsed.
enum Stop {
    NeedsInput,
    /// `--count` is reached.
    Count,
    Signal,
    Unreadable(Failure),
}

impl Feeder<'_, '_> {
    /// Adapts the parser to the first bytes of the source, and warns about their format.
    fn check_start(&mut self, source: &InputFile<'_>, out: Output) -> Result<(), Failure> {
        if source.is_avro() {
            self.parser
                .expect_avro_records()
                .map_err(|reason| Failure::failed(Code::BadInput, reason))?;
            if !self.sink.has_value_schema() {
                self.stats.warn_once([AVRO_AS_JSON], out);
            }
        }
        let first_line = || source.bytes().split(|byte| *byte == b'\n').next().unwrap_or_default();
        if matches!(self.framing, Framing::JsonLines)
            && memchr::memmem::find(first_line(), b"\"value_schema_id\":").is_some()
            && !self.sink.has_value_schema()
        {
            self.stats.warn_once([KCAT_AVRO_AS_JSON], out);
        }
        // Nothing is stored yet, so a second run with the right encoding repeats no record.
        if self.sink.options().failed.is_none()
            && let Some((index, reason)) = self.framing.encoding_error(source.bytes())
        {
            let message = format!("line {}: {reason}; no record of this input was sent", index + 1);
            return Err(Failure::failed(Code::BadInput, message));
        }
        self.stats.warn_once(self.framing.encoding_warning(source.bytes()), out);
        if self.stats.records == 0 {
            self.sink.look_ahead(source.bytes());
        }
        Ok(())
    }

    /// Removes the parsed bytes from the buffer, and shows the progress and the parser's warnings.
    fn consume_parsed(&mut self, source: &mut InputFile<'_>, out: Output) {
        let parsed_len = std::mem::take(&mut self.parsed_len);
        self.read += parsed_len as u64;
        self.stats.bytes += parsed_len as u64;
        self.stats.publish();
        source.consume(parsed_len);
        self.progress.set(source.position(self.read));
        self.stats.warn_once(self.parser.warnings(), out);
    }

    /// Records that a signal stopped the reading, and whether input remained.
    fn on_interrupt(&mut self, source: &InputFile<'_>, out: Output) {
        // Clear the progress bar first, because it cannot be erased once a message is printed below
        // it.
        self.progress.clear();
        self.stats.is_interrupted = true;
        let left = source.bytes().len();
        // If the input is already incomplete, the remainder includes complete records.
        if left > 0 && !self.stats.is_incomplete {
            out.info(format!("discarded {left} bytes of an incomplete record"));
        }
        self.stats.is_incomplete |=
            left > 0 || matches!(self.framing, Framing::Whole) || source.has_more();
    }

    /// Handles the complete records in the buffer.
    fn feed_buffer(&mut self, source: &InputFile<'_>, at_end: bool) -> anyhow::Result<Stop> {
        let bytes = source.bytes();
        let stage = ParseStage::new(&self.parser, self.sink, bytes.len());
        let flow = stage.run(bytes, &[], &mut |piece| {
            let stop = self.feed(source, piece, at_end).transpose();
            stop.map_or(ControlFlow::Continue(()), ControlFlow::Break)
        });
        flow.break_value().unwrap_or(Ok(Stop::NeedsInput))
    }

    /// Handles the records that start in `piece`. An invalid record is reported and skipped if its
    /// end is known.
    fn feed(
        &mut self,
        source: &InputFile<'_>,
        mut piece: Piece,
        at_end: bool,
    ) -> anyhow::Result<Option<Stop>> {
        let Feeder {
            framing,
            parser,
            replay,
            sink,
            tracker,
            stats,
            progress,
            run,
            read,
            parsed_len,
        } = self;
        let options = sink.options();
        let bytes = source.bytes();
        while *parsed_len < piece.end {
            let rest = &bytes[*parsed_len..];
            let line = parser.line(rest);
            let mut count_record = || {
                stats.records += 1;
                if let Some(next) = line.and_then(|line| run.break_at(stats.records, line)) {
                    *run = next;
                    tracker.start_run(next);
                }
                stats.records
            };

            let mut stop = None;
            let (step, ahead) = piece.step(parser, (bytes, *parsed_len), at_end);
            match step {
                Ok(ParseStep::Record(_, consumed))
                    if source.is_truncated_within(*read + *parsed_len as u64, consumed) =>
                {
                    let reason = format!(
                        "the terminal truncates lines at {} bytes; use a pipe or -l FILE",
                        TERMINAL_LINE_BYTES_MAX
                    );
                    tracker.reject_input(count_record(), &rest[..consumed], &reason);
                    *parsed_len += consumed;
                }
                Ok(ParseStep::Record(parsed, consumed)) => {
                    let shutdown = source.shutdown();
                    if sink.is_paced() && replay.is_none() {
                        progress.set(source.position(*read + *parsed_len as u64));
                        let is_interrupted = sink.pace(shutdown)?;
                        if is_interrupted {
                            return Ok(Some(Stop::Signal));
                        }
                    }
                    *parsed_len += consumed;
                    let number = count_record();
                    if let Some(replay) = replay {
                        replay.hold(parsed, &rest[..consumed], number)?;
                        // A pipe may never end.
                        let is_due = replay.is_full() || source.length().is_none();
                        if is_due && play(replay, sink, shutdown, stats)? {
                            stop = Some(Stop::Signal);
                        }
                    } else {
                        sink.push(&parsed, &[], &rest[..consumed], number, ahead)?;
                    }
                    stats.taken += 1;
                    if options.traffic.count == Some(stats.taken) {
                        stop = stop.or(Some(Stop::Count));
                    }
                }
                Ok(ParseStep::Skip(consumed)) => {
                    count_record();
                    *parsed_len += consumed;
                }
                Ok(ParseStep::Padding(consumed)) => *parsed_len += consumed,
                Ok(ParseStep::More) => return Ok(Some(Stop::NeedsInput)),
                // In another encoding, many records would fail, and a second run would repeat the
                // others.
                Err(InputError { reason, consumed: Some(consumed) })
                    if options.failed.is_some()
                        || framing.encoding_error(&rest[..consumed]).is_none() =>
                {
                    let input = without_leading_line_breaks(framing, &rest[..consumed]);
                    tracker.reject_input(count_record(), input, &reason);
                    *parsed_len += consumed;
                }
                Err(InputError { reason, .. }) => {
                    let line = line.map(|line| format!("line {line}, ")).unwrap_or_default();
                    let number = count_record();
                    let message = format!("{line}record {number}: {reason}; stopped reading");
                    return Ok(Some(Stop::Unreadable(Failure::failed(Code::BadInput, message))));
                }
            }

            if stop.is_some() {
                return Ok(stop);
            }
            if sink.is_paced() {
                stats.publish();
                sink.delivery.check()?;
            }
            // This record was the whole input. Another step would yield an empty record.
            if matches!(framing, Framing::Whole) {
                return Ok(Some(Stop::NeedsInput));
            }
        }
        Ok(None)
    }
}

/// Returns how far to search for the end of a record. One that is only slightly too large should
/// not stop the ones after it.
fn input_bytes_max(framing: &Framing, record_bytes_max: usize) -> usize {
    let margin = match framing {
        // These may hold a record in hex or base64, or with escapes.
        Framing::JsonLines | Framing::Format(_) => record_bytes_max,
        Framing::Lines { .. }
        | Framing::Delimited(_)
        | Framing::Whole
        | Framing::Json(_)
        | Framing::Csv(_)
        | Framing::Tsv(_) => 1 << 20,
    };
    record_bytes_max.saturating_add(margin).max(64 << 20)
}

fn record_too_long(
    framing: &Framing,
    number: u64,
    bytes_len: usize,
    record_bytes_max: usize,
) -> Failure {
    let read = format_size(bytes_len as u64);
    let limit = format_size(record_bytes_max as u64);
    let message = format!(
        "record {number}: still incomplete after {read}, but the limit is {limit} \
         (max.request.size); stopped reading"
    );
    let failure = Failure::failed(Code::BadInput, message);
    if matches!(framing, Framing::Lines { .. } | Framing::Delimited(_)) {
        failure.hint("set the record delimiter with -D")
    } else {
        failure
    }
}
