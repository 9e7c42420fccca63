//! `klog log`: dumps, verifies and repairs log segments without a broker.

use std::fmt::Display;
use std::io::{self, BufWriter, Write};
use std::ops::ControlFlow;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use klog::internal::broker::inspect::{
    self, BatchHeader, DataDir, DataDirError, FoundBatch, Partition, Piece,
};
use klog::internal::records::internal::DecodedRecord;
use klog::internal::records::jsonl::{self, Embed};
use klog::internal::records::output::OutputFormat;
use klog::internal::records::record::{BatchMetadata, HeaderView, LogOffsets, RecordView};
use klog::internal::records::time::format_time;
use serde::Serialize;
use serde_json::json;

use crate::args::ConfirmArgs;
use crate::command::Subcommand;
use crate::context::Context;
use crate::error::{Code, FAILED, Failure, SilentExit};
use crate::output::report::{Report, Row, count_of, format_size, or_dash};
use crate::output::{Output, Unit};

#[derive(clap::Args)]
struct DumpArgs {
    /// Data directory, partition directory or .log file
    #[arg(id = "folder", value_name = "DIR")]
    dir: PathBuf,
    /// Print records with a format string
    #[arg(short, long)]
    format: Option<String>,
    /// Print each record as a line of JSON
    #[arg(short = 'J', long)]
    json_lines: bool,
    /// Do not decode internal records
    #[arg(long)]
    raw: bool,
}

#[derive(clap::Args)]
struct VerifyArgs {
    /// Data directory, partition directory or .log file
    #[arg(id = "folder", value_name = "DIR")]
    dir: PathBuf,
}

#[derive(clap::Args)]
struct RepairArgs {
    /// Data directory, partition directory or .log file
    #[arg(id = "folder", value_name = "DIR")]
    dir: PathBuf,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

#[derive(Serialize)]
struct VerifiedRow<'a> {
    #[serde(flatten)]
    key: LogKey<'a>,
    #[serde(skip)]
    name: &'a str,
    segments: usize,
    batches: u64,
    records: u64,
    first: Option<i64>,
    last: Option<i64>,
    bytes: u64,
    problems: Vec<FoundProblem>,
}

impl<'a> VerifiedRow<'a> {
    fn new(partition: &'a Partition, verified: inspect::Verified) -> Self {
        let (first, last) = verified.offsets.unzip();
        let problems = verified.problems.into_iter().map(|problem| FoundProblem {
            file: problem.file,
            position: problem.position,
            what: problem.what,
        });
        VerifiedRow {
            key: LogKey::of(partition),
            name: &partition.name,
            segments: partition.segments.len(),
            batches: verified.batches_count,
            records: verified.records_count,
            first,
            last,
            bytes: verified.bytes_len,
            problems: problems.collect(),
        }
    }
}

impl Row for VerifiedRow<'_> {
    const HEADERS: &'static [&'static str] =
        &["partition", "segments", "batches", "records", "first", "last", "size", "problems"];

    fn cells(&self) -> Vec<String> {
        vec![
            self.name.to_owned(),
            self.segments.to_string(),
            self.batches.to_string(),
            self.records.to_string(),
            or_dash(self.first),
            or_dash(self.last),
            format_size(self.bytes),
            self.problems.len().to_string(),
        ]
    }
}

#[derive(Serialize)]
struct FoundProblem {
    #[serde(serialize_with = "crate::output::lossy_path")]
    file: PathBuf,
    position: Option<u64>,
    what: String,
}

#[derive(Serialize)]
struct LogKey<'a> {
    topic: &'a str,
    partition: i32,
}

impl<'a> LogKey<'a> {
    fn of(partition: &'a Partition) -> Self {
        LogKey { topic: &partition.topic, partition: partition.number }
    }
}

#[derive(Serialize)]
struct RepairRow {
    file: String,
    what: String,
    /// False in a dry run.
    done: bool,
}

impl Row for RepairRow {
    const HEADERS: &'static [&'static str] = &["file", "what"];

    fn cells(&self) -> Vec<String> {
        vec![self.file.clone(), self.what.clone()]
    }
}

/// A line of `log dump --json`.
#[derive(Serialize)]
struct BatchSummary<'a> {
    #[serde(flatten)]
    key: LogKey<'a>,
    first: i64,
    last: i64,
    position: u64,
    bytes: usize,
    records: i32,
    compression: &'static str,
    leader_epoch: i32,
    timestamp: i64,
    timestamp_type: &'static str,
    transactional: bool,
    control: bool,
    crc: u32,
    producer: Option<BatchProducer>,
}

#[derive(Serialize)]
struct BatchProducer {
    id: i64,
    epoch: i16,
    sequence: i32,
}

pub fn command() -> Subcommand {
    Subcommand::group("log", "Dump, verify and repair log segments offline")
        .details(
            "Reads the data directories of klog and Apache Kafka directly, without contacting a \
             broker. Stop the broker first.",
        )
        .examples(&[
            ("klog log verify klog-data", "Check all batches and indexes"),
            (
                "klog log dump klog-data/orders-0 -f '%o %k %s\\n'",
                "Print the records of one partition",
            ),
        ])
        .subcommands([dump_command(), verify_command(), repair_command()])
}

fn dump_command() -> Subcommand {
    Subcommand::new("dump", "Print the batches or records in log segments", dump)
        .details(
            "Prints one line per batch by default. -f and -J print records, in the formats of \
             'klog consume'. Corrupt data is reported, and valid batches after it are still \
             printed.",
        )
        .examples(&[(
            "klog log dump klog-data/orders-0 -f '%o %k: %s\\n'",
            "Print the records of one partition",
        )])
}

fn verify_command() -> Subcommand {
    Subcommand::new("verify", "Check checksums, offsets, indexes and leader epochs", verify)
        .examples(&[("klog log verify klog-data", "Verify every partition of a broker")])
}

fn repair_command() -> Subcommand {
    Subcommand::new("repair", "Remove corrupt data from logs and keep every valid batch", repair)
        .details(
            "If another broker has an in-sync replica, start this broker instead: it repairs the \
             log from that replica without loss. This command accepts the loss of corrupt and \
             missing records.\n\nRemoved data is saved next to the segment as \
             FILE.damaged-POSITION. Invalid indexes are deleted, and the broker rebuilds them at \
             its next start. If the marker of an aborted transaction is corrupt, that \
             transaction's records are removed too. A batch with a valid checksum is kept even if \
             its records cannot be decoded; the command reports it and fails.\n\n\
             A directory that a broker is using cannot be repaired.",
        )
        .examples(&[(
            "klog log repair klog-data --dry-run",
            "Show the repairs without making them",
        )])
}

/// What `log dump` prints.
enum DumpFormat {
    Batches,
    Format(Box<OutputFormat>),
    JsonLines,
}

fn dump(args: DumpArgs, ctx: &Context) -> anyhow::Result<()> {
    let dump_format = match (&args.format, args.json_lines) {
        (Some(_), true) => {
            return Err(Failure::usage(
                "-f and -J cannot be used together: both set the output format",
            )
            .into());
        }
        (Some(format), false) => DumpFormat::Format(Box::new(OutputFormat::parse(format, b"")?)),
        (None, true) => DumpFormat::JsonLines,
        (None, false) => DumpFormat::Batches,
    };
    let partitions = find_partitions(&args.dir)?;

    let mut dumper = Dumper {
        format: dump_format,
        raw: args.raw,
        out: ctx.out,
        stdout: BufWriter::with_capacity(256 << 10, io::stdout()),
        buffer: Vec::new(),
        index: 0,
        has_failed: false,
    };
    for partition in &partitions {
        if let Err(error) = partition.check_complete() {
            dumper.report_problem(&partition.dir, error);
        }
        dumper.dump_partition(partition)?;
    }
    for problem in inspect::verify_journal(&inspect::data_dir(&args.dir, &partitions))? {
        dumper.report_problem(&problem.file, &problem.what);
    }
    dumper.stdout.flush()?;
    if dumper.has_failed { Err(SilentExit(FAILED).into()) } else { Ok(()) }
}

/// Prints segments for `log dump`, and continues after corrupt data.
struct Dumper {
    format: DumpFormat,
    raw: bool,
    out: Output,
    stdout: BufWriter<io::Stdout>,
    /// The output for one batch.
    buffer: Vec<u8>,
    /// The number of records so far.
    index: u64,
    has_failed: bool,
}

impl Dumper {
    /// Fails only if stdout cannot be written or a record does not fit the format.
    fn dump_partition(&mut self, partition: &Partition) -> anyhow::Result<()> {
        let mut formatted = Ok(());
        let mut written = Ok(());
        partition.scan(|path, piece| {
            let Ok(piece) = piece.map_err(|error| self.report_problem(path, error)) else {
                return ControlFlow::Continue(());
            };
            formatted = self.format_piece(partition, path, piece);
            // The records before one that does not fit the format are still printed.
            written = self.stdout.write_all(&self.buffer);
            if written.is_ok() && formatted.is_ok() {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        });

        written?;
        if let Err(failure) = formatted {
            self.stdout.flush()?;
            return Err(failure.into());
        }
        Ok(())
    }

    /// Fills the buffer with the output for a batch, and reports corrupt data.
    fn format_piece(
        &mut self,
        partition: &Partition,
        path: &Path,
        piece: &Piece<'_>,
    ) -> Result<(), Failure> {
        self.buffer.clear();
        match piece {
            Piece::Batch(batch) if matches!(self.format, DumpFormat::Batches) => {
                write_batch(&mut self.buffer, partition, batch, self.out.json);
            }
            Piece::Batch(batch) => {
                let Dumper { buffer, format, raw, index, .. } = self;
                let read = write_records(buffer, partition, batch, format, *raw, index);
                // A `Failure` comes from the format, and any other error from the batch.
                match read.map_err(anyhow::Error::downcast::<Failure>) {
                    Ok(()) => {}
                    Err(Ok(failure)) => return Err(failure),
                    Err(Err(error)) => {
                        self.report_problem(path, format!("byte {}: {error}", batch.position))
                    }
                }
            }
            Piece::Damage { position, bytes_len, why: reason, .. } => {
                let problem =
                    format!("byte {position}: {bytes_len} bytes are not a valid batch: {reason}");
                self.report_problem(path, problem);
            }
            Piece::Preallocated { .. } => {}
        }
        Ok(())
    }

    fn report_problem(&mut self, path: &Path, problem: impl Display) {
        self.has_failed = true;
        self.out.warn(format!("{}: {problem}", path.display()));
    }
}

fn find_partitions(path: &Path) -> anyhow::Result<Vec<Partition>> {
    let found = inspect::partitions(path).with_context(|| path.display().to_string())?;
    if found.is_empty() {
        let failure = Failure::failed(
            Code::NoLogs,
            format!("{}: no partition directories found", path.display()),
        );
        return Err(failure.hint("a data directory contains directories named TOPIC-N").into());
    }
    Ok(found)
}

fn write_batch(buffer: &mut Vec<u8>, partition: &Partition, batch: &FoundBatch<'_>, as_json: bool) {
    let header = batch.header();
    let metadata = batch_metadata(header);
    let first = header.base_offset;
    let last = header.last_offset();
    let bytes_len = header.total_len();
    let producer = (header.producer_id >= 0).then_some(BatchProducer {
        id: header.producer_id,
        epoch: header.producer_epoch,
        sequence: header.base_sequence,
    });

    if as_json {
        let summary = BatchSummary {
            key: LogKey::of(partition),
            first,
            last,
            position: batch.position,
            bytes: bytes_len,
            records: header.records_count,
            compression: metadata.compression,
            leader_epoch: header.leader_epoch,
            timestamp: header.max_timestamp,
            timestamp_type: metadata.timestamp_type(),
            transactional: metadata.transactional,
            control: metadata.control,
            crc: header.crc,
            producer,
        };
        // A `Value` sorts the keys.
        buffer.extend_from_slice(json!(summary).to_string().as_bytes());
    } else {
        let mut fields = vec![
            format!("{} {first}-{last} at {}", partition.name, batch.position),
            count_of(u64::from(header.records_count.unsigned_abs()), "record"),
            format!("{bytes_len} bytes"),
            metadata.compression.to_owned(),
            format!("epoch {}", header.leader_epoch),
            format!("{} {}", metadata.timestamp_type(), format_time(header.max_timestamp)),
        ];
        if let Some(BatchProducer { id, epoch, sequence }) = producer {
            fields.push(format!("producer {id} epoch {epoch} sequence {sequence}"));
        }
        if metadata.transactional {
            fields.push("transactional".to_owned());
        }
        if metadata.control {
            fields.push("control".to_owned());
        }
        buffer.extend_from_slice(fields.join(", ").as_bytes());
    }
    buffer.push(b'\n');
}

fn write_records(
    buffer: &mut Vec<u8>,
    partition: &Partition,
    batch: &FoundBatch<'_>,
    dump_format: &DumpFormat,
    raw: bool,
    index: &mut u64,
) -> anyhow::Result<()> {
    let metadata = batch_metadata(batch.header());
    let mut written = Ok(());
    let read = batch.records(|offset, timestamp, record| {
        let headers: Vec<HeaderView<'_>> = record
            .headers
            .map(|header| HeaderView { name: header.key, value: header.value })
            .collect();
        let view = RecordView {
            topic: &partition.topic,
            partition: partition.number,
            offset,
            timestamp,
            batch: metadata,
            key: record.key,
            value: record.value,
            headers: &headers,
            offsets: LogOffsets { log_start: -1, last_stable: -1, high_watermark: -1 },
            index: *index,
        };
        *index += 1;
        let decoded = if raw { None } else { DecodedRecord::of(&view) };
        written = match &decoded {
            Some(decoded) => {
                let value = decoded.value.as_ref().map(String::as_bytes);
                write_record(
                    buffer,
                    &RecordView { key: Some(decoded.key.as_bytes()), value, ..view },
                    dump_format,
                    Embed::Both,
                )
            }
            None => write_record(buffer, &view, dump_format, Embed::Nothing),
        };
        if written.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    });
    read?;
    Ok(written?)
}

fn write_record(
    buffer: &mut Vec<u8>,
    view: &RecordView<'_>,
    dump_format: &DumpFormat,
    embed: Embed,
) -> Result<(), Failure> {
    match dump_format {
        DumpFormat::Batches => {}
        DumpFormat::Format(format) => {
            format.check_sizes(view)?;
            format.write(buffer, view);
        }
        DumpFormat::JsonLines => jsonl::write(buffer, view, embed),
    }
    Ok(())
}

fn batch_metadata(header: &BatchHeader) -> BatchMetadata {
    BatchMetadata {
        log_append_time: header.attributes.timestamp_type()
            == klog::client::TimestampType::LogAppendTime,
        leader_epoch: header.leader_epoch,
        producer_id: header.producer_id,
        producer_epoch: header.producer_epoch,
        compression: header.attributes.compression().map_or("unknown", |codec| codec.name()),
        transactional: header.attributes.is_transactional(),
        control: header.attributes.is_control(),
    }
}

fn verify(args: VerifyArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let partitions = find_partitions(&args.dir)?;

    let mut report = Report::new(out, "partitions");
    let mut progress = out.progress("verified", Some(partitions.len() as u64), Unit::Partitions);
    let mut problems_count = 0;
    for problem in inspect::verify_data_dir(&args.dir)? {
        out.warn(problem.to_string());
        problems_count += 1;
    }

    for (done, partition) in (1..).zip(&partitions) {
        let verified =
            inspect::verify(partition).with_context(|| partition.dir.display().to_string());
        progress.set(done);
        let verified = match verified {
            Ok(verified) => verified,
            Err(error) => {
                report.fail(LogKey::of(partition), error);
                continue;
            }
        };
        for problem in &verified.problems {
            if !out.json {
                out.warn(problem.to_string());
            }
        }
        problems_count += verified.problems.len();
        report.add(VerifiedRow::new(partition, verified));
    }
    progress.clear();
    report.finish()?;

    if problems_count == 0 {
        return Ok(());
    }
    if out.json {
        return Err(SilentExit(FAILED).into());
    }
    let found = Failure::failed(Code::Damaged, count_of(problems_count as u64, "problem"));
    let dir = inspect::data_dir(&args.dir, &partitions);
    let hint = if DataDir::is_in_use(&dir) {
        "a broker is using this directory, and writes in progress can look like corruption; \
             verify again, or stop the broker first"
    } else {
        "start the broker to repair this from other replicas; if there are none, 'klog log \
             repair' keeps the valid batches"
    };
    Err(found.hint(hint).into())
}

/// Rejects a repair by root in another user's directory. That user's broker could not open the new
/// files, and root would write through any symlinks that the user placed there.
fn reject_root(partitions: &[Partition]) -> Result<(), Failure> {
    if !rustix::process::geteuid().is_root() {
        return Ok(());
    }
    let non_root_owner = |partition: &Partition| {
        Some((partition.dir.clone(), partition.dir.metadata().ok()?.uid()))
            .filter(|(_, owner)| *owner != 0)
    };
    let Some((dir, owner)) = partitions.iter().find_map(non_root_owner) else {
        return Ok(());
    };
    let failure = Failure::failed(
        Code::OtherUser,
        format!(
            "{} belongs to user {owner}, whose broker could not open files written by root",
            dir.display()
        ),
    );
    Err(failure.hint(format!("run it as that user: sudo -u '#{owner}' klog log repair …")))
}

fn repair(args: RepairArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let path = &args.dir;
    let ConfirmArgs { yes, dry_run } = args.confirm;
    let partitions = find_partitions(path)?;
    let dir = inspect::data_dir(path, &partitions);
    // Hold the lock until the end, so that no broker can start during the repair.
    let _lock = lock_for_repair(&dir, &partitions, dry_run)?;

    let mut repaired = repair_all(path, &partitions, true)?;
    let is_intact = repaired.done.is_empty();
    if !dry_run && !is_intact {
        if !yes && !out.json {
            for repair in &repaired.done {
                out.warn(format!("{}: {}", repair.file.display(), repair.what));
            }
        }
        out.confirm(&format!("Apply {}?", count_of(repaired.done.len() as u64, "repair")), yes)?;
        remove_clean_shutdown_marker(&dir)?;
        repaired = repair_all(path, &partitions, false)?;
    }

    let mut report = Report::new(out, "repairs");
    for repair in repaired.done {
        let file = repair.file.display().to_string();
        report.add(RepairRow { file, what: repair.what, done: !dry_run });
    }
    report.finish()?;

    // A dry run's remaining problems include those that a real run would repair, so report them
    // only if there are no repairs.
    if !repaired.left.is_empty() && (!dry_run || is_intact) {
        for problem in &repaired.left {
            out.warn(problem.to_string());
        }
        let message =
            format!("{} cannot be repaired", count_of(repaired.left.len() as u64, "problem"));
        let hint = "batches with a valid checksum are kept; find their offsets with 'klog log \
             dump', then delete all records up to them with 'klog topic trim'";
        return Err(Failure::failed(Code::Damaged, message).hint(hint).into());
    }
    if is_intact {
        out.info("there is nothing to repair");
    }
    Ok(())
}

/// Locks the data directory. A dry run only checks that no broker is using it.
fn lock_for_repair(
    dir: &Path,
    partitions: &[Partition],
    dry_run: bool,
) -> anyhow::Result<Option<DataDir>> {
    let in_use = || {
        Failure::failed(Code::DataTaken, format!("a broker is using {}", dir.display()))
            .hint("stop the broker first")
    };
    if dry_run {
        return if DataDir::is_in_use(dir) { Err(in_use().into()) } else { Ok(None) };
    }
    reject_root(partitions)?;
    match DataDir::open(dir) {
        Err(DataDirError::Locked { .. }) => Err(in_use().into()),
        opened => Ok(Some(opened?)),
    }
}

/// The marker would make the broker trust files that are about to change.
fn remove_clean_shutdown_marker(dir: &Path) -> anyhow::Result<()> {
    match std::fs::remove_file(dir.join(".kafka_cleanshutdown")) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.context("cannot remove .kafka_cleanshutdown"),
    }
}

fn repair_all(
    path: &Path,
    partitions: &[inspect::Partition],
    dry_run: bool,
) -> anyhow::Result<inspect::Repaired> {
    let mut all = inspect::repair_data_dir(path, dry_run)?;
    for partition in partitions {
        let repaired = inspect::repair(partition, dry_run)
            .with_context(|| partition.dir.display().to_string())?;
        all.done.extend(repaired.done);
        all.left.extend(repaired.left);
    }
    Ok(all)
}
