//! `klog log`: files of logs without a broker.

use std::io::{self, BufWriter, Write};
use std::ops::ControlFlow;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use anyhow::Context;
use clap::ArgMatches;
use klog::inspect::{self, BatchHeader, DataFolder, FolderError, FoundBatch, Partition, Piece};
use klog::toolkit::format::internal::DecodedRecord;
use klog::toolkit::format::jsonl::{self, Embed};
use klog::toolkit::format::output::OutputFormat;
use klog::toolkit::format::record::{BatchMetadata, HeaderView, LogOffsets, RecordView};
use klog::toolkit::format::time::format_time;
use serde_json::{Value, json};

use crate::exit::{FAILED, Failure, Silent};
use crate::flags::text;
use crate::output::report::{Report, count_of, or_dash, size_of};
use crate::output::{Talk, Unit};

/// What a dump shows.
enum Shown {
    Batches,
    Format(Box<OutputFormat>),
    JsonLines,
}

/// Writes batches or records.
pub fn dump(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let shown = match (text(matches, "format"), matches.get_flag("json-lines")) {
        (Some(_), true) => return Err(Failure::usage("-f and -J cannot be used together: both set the output format").into()),
        (Some(format), false) => Shown::Format(Box::new(OutputFormat::parse(format, b"")?)),
        (None, true) => Shown::JsonLines,
        (None, false) => Shown::Batches,
    };
    let raw = matches.get_flag("raw");
    let partitions = find(matches)?;
    let mut out = BufWriter::with_capacity(256 << 10, io::stdout());
    let mut line = Vec::new();
    let (mut failed, mut index) = (false, 0);
    for partition in &partitions {
        if let Err(error) = partition.check_whole() {
            failed = true;
            talk.warn(format!("{}: {error}", partition.folder.display()));
        }
        for segment in &partition.segments {
            let (mut written, mut refused) = (Ok(()), None);
            let scanned = inspect::scan(&segment.path, |piece| {
                line.clear();
                let wrong = match (piece, &shown) {
                    (Piece::Batch(batch), Shown::Batches) => {
                        write_batch(&mut line, partition, batch, talk.json);
                        None
                    }
                    (Piece::Batch(batch), Shown::Format(_) | Shown::JsonLines) => {
                        let read = write_records(&mut line, partition, batch, &shown, raw, &mut index);
                        match read.map_err(anyhow::Error::downcast::<Failure>) {
                            Ok(()) => None,
                            Err(Ok(failure)) => {
                                refused = Some(failure);
                                None
                            }
                            Err(Err(error)) => Some(format!("byte {}: {error}", batch.position)),
                        }
                    }
                    (Piece::Damage { position, bytes_len, why, .. }, _) => {
                        Some(format!("byte {position}: {bytes_len} bytes are not a valid batch: {why}"))
                    }
                    (Piece::Room { .. }, _) => None,
                };
                if let Some(wrong) = wrong {
                    failed = true;
                    talk.warn(format!("{}: {wrong}", segment.path.display()));
                }
                written = out.write_all(&line);
                if written.is_ok() && refused.is_none() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            });
            written?;
            if let Some(failure) = refused {
                out.flush()?;
                return Err(failure.into());
            }
            if let Err(error) = scanned {
                failed = true;
                talk.warn(format!("{}: {error}", segment.path.display()));
            }
        }
    }
    out.flush()?;
    if failed { Err(Silent(FAILED).into()) } else { Ok(()) }
}

fn find(matches: &ArgMatches) -> anyhow::Result<Vec<Partition>> {
    let path = Path::new(text(matches, "folder").unwrap_or_default());
    let found = inspect::partitions(path).with_context(|| path.display().to_string())?;
    if found.is_empty() {
        let failure = Failure::failed("no_logs", format!("{}: no partition directories found", path.display()));
        return Err(failure.hint("a data directory contains directories named TOPIC-N").into());
    }
    Ok(found)
}

fn write_batch(out: &mut Vec<u8>, partition: &Partition, batch: &FoundBatch<'_>, as_json: bool) {
    let header = batch.header();
    let facts = facts(header);
    let (first, last, bytes_len) = (header.base_offset, header.last_offset(), header.total_len());
    let producer = (0 <= header.producer_id).then_some((header.producer_id, header.producer_epoch, header.base_sequence));
    if as_json {
        let object = json!({
            "topic": partition.topic, "partition": partition.number, "first": first, "last": last, "position": batch.position,
            "bytes": bytes_len, "records": header.records_count, "compression": facts.compression, "leader_epoch": header.leader_epoch,
            "timestamp": header.max_timestamp, "timestamp_type": facts.timestamp_type(), "transactional": facts.transactional,
            "control": facts.control, "crc": header.crc,
            "producer": producer.map(|(id, epoch, sequence)| json!({ "id": id, "epoch": epoch, "sequence": sequence })),
        });
        out.extend_from_slice(object.to_string().as_bytes());
    } else {
        let mut words = vec![
            format!("{} {first}-{last} at {}", partition.name, batch.position),
            count_of(u64::from(header.records_count.unsigned_abs()), "record"),
            format!("{bytes_len} bytes"),
            facts.compression.to_owned(),
            format!("epoch {}", header.leader_epoch),
            format!("{} {}", facts.timestamp_type(), format_time(header.max_timestamp)),
        ];
        words.extend(producer.map(|(id, epoch, sequence)| format!("producer {id} epoch {epoch} sequence {sequence}")));
        words.extend(facts.transactional.then(|| "transactional".to_owned()));
        words.extend(facts.control.then(|| "control".to_owned()));
        out.extend_from_slice(words.join(", ").as_bytes());
    }
    out.push(b'\n');
}

fn write_records(
    out: &mut Vec<u8>,
    partition: &Partition,
    batch: &FoundBatch<'_>,
    shown: &Shown,
    raw: bool,
    index: &mut u64,
) -> anyhow::Result<()> {
    let facts = facts(batch.header());
    let mut written = Ok(());
    let read = batch.records(|offset, timestamp, record| {
        let headers: Vec<HeaderView<'_>> = record.headers.map(|header| HeaderView { name: header.key, value: header.value }).collect();
        let row = RecordView {
            topic: &partition.topic,
            partition: partition.number,
            offset,
            timestamp,
            batch: facts,
            key: record.key,
            value: record.value,
            headers: &headers,
            marks: LogOffsets { log_start: -1, last_stable: -1, high_watermark: -1 },
            index: *index,
        };
        *index += 1;
        let readable = if raw { None } else { DecodedRecord::of(&row) };
        written = match &readable {
            Some(readable) => {
                let value = readable.value.as_ref().map(String::as_bytes);
                write_record(out, &RecordView { key: Some(readable.key.as_bytes()), value, ..row }, shown, Embed::Both)
            }
            None => write_record(out, &row, shown, Embed::Nothing),
        };
        if written.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    });
    read?;
    Ok(written?)
}

fn write_record(out: &mut Vec<u8>, row: &RecordView<'_>, shown: &Shown, embed: Embed) -> Result<(), Failure> {
    match shown {
        Shown::Batches => {}
        Shown::Format(format) => format.check_sizes(row).map(|()| format.write(out, row))?,
        Shown::JsonLines => jsonl::write(out, row, embed),
    }
    Ok(())
}

fn facts(header: &BatchHeader) -> BatchMetadata {
    BatchMetadata {
        log_append_time: header.attributes.timestamp_type() == klog::client::TimestampType::LogAppendTime,
        leader_epoch: header.leader_epoch,
        producer_id: header.producer_id,
        producer_epoch: header.producer_epoch,
        compression: header.attributes.compression().map_or("unknown", |codec| codec.name()),
        transactional: header.attributes.is_transactional(),
        control: header.attributes.is_control(),
    }
}

/// Reads everything.
pub fn verify(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let partitions = find(matches)?;
    const HEADERS: &[&str] = &["partition", "segments", "batches", "records", "first", "last", "size", "problems"];
    let mut report = Report::new(talk, "partitions", HEADERS);
    let mut progress = talk.progress("verified", Some(partitions.len() as u64), Unit::Partitions);
    let mut problems_count = 0;
    for problem in inspect::verify_data_folder(Path::new(text(matches, "folder").unwrap_or_default()))? {
        talk.warn(problem.to_string());
        problems_count += 1;
    }
    for (done, partition) in (1..).zip(&partitions) {
        let verified = inspect::verify(partition).with_context(|| partition.folder.display().to_string());
        progress.set(done);
        let verified = match verified {
            Ok(verified) => verified,
            Err(error) => {
                report.fail(json!({ "topic": partition.topic, "partition": partition.number }), error);
                continue;
            }
        };
        for problem in &verified.problems {
            if !talk.json {
                talk.warn(problem.to_string());
            }
        }
        problems_count += verified.problems.len();
        let (first, last) = verified.offsets.unzip();
        let row = vec![
            partition.name.clone(),
            partition.segments.len().to_string(),
            verified.batches_count.to_string(),
            verified.records_count.to_string(),
            or_dash(first),
            or_dash(last),
            size_of(verified.bytes_len),
            verified.problems.len().to_string(),
        ];
        let problem = |problem: &inspect::Problem| json!({ "file": problem.file, "position": problem.position, "what": problem.what });
        let object = json!({
            "topic": partition.topic, "partition": partition.number, "segments": partition.segments.len(), "batches": verified.batches_count,
            "records": verified.records_count, "first": first, "last": last, "bytes": verified.bytes_len,
            "problems": verified.problems.iter().map(problem).collect::<Vec<Value>>(),
        });
        report.add(row, object);
    }
    progress.clear();
    report.finish()?;
    if problems_count == 0 {
        return Ok(());
    }
    if talk.json {
        return Err(Silent(FAILED).into());
    }
    let found = Failure::failed("damaged", count_of(problems_count as u64, "problem"));
    let folder = inspect::data_folder(Path::new(text(matches, "folder").unwrap_or_default()), &partitions);
    let hint = match DataFolder::is_in_use(&folder) {
        true => "a broker is using this directory, and writes in progress can look like corruption; verify again, or stop the broker first",
        false => "start the broker to repair this from other replicas; if there are none, 'klog log repair' keeps the valid batches",
    };
    Err(found.hint(hint).into())
}

/// What root makes in a user's folder, that user's node cannot open; and it would write through whatever links the user has put there.
fn refuse_root(partitions: &[Partition]) -> Result<(), Failure> {
    let of_user = |one: &Partition| Some((one.folder.clone(), one.folder.metadata().ok()?.uid())).filter(|(_, owner)| *owner != 0);
    let Some((folder, owner)) = partitions.iter().find_map(of_user).filter(|_| rustix::process::geteuid().is_root()) else { return Ok(()) };
    let failure = Failure::failed(
        "other_user",
        format!("{} belongs to user {owner}, whose broker could not open files written by root", folder.display()),
    );
    Err(failure.hint(format!("run it as that user: sudo -u '#{owner}' klog log repair …")))
}

/// Mends.
pub fn repair(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let path = Path::new(text(matches, "folder").unwrap_or_default());
    let partitions = find(matches)?;
    let dry = talk.dry;
    let folder = inspect::data_folder(path, &partitions);
    let in_use = || Failure::failed("in_use", format!("a broker is using {}", folder.display())).hint("stop the broker first");
    // Held to the end: a broker that starts meanwhile is told so.
    let _lock = match dry {
        true if DataFolder::is_in_use(&folder) => return Err(in_use().into()),
        true => None,
        false => match refuse_root(&partitions).map(|()| DataFolder::open(&folder))? {
            Err(FolderError::Locked { .. }) => return Err(in_use().into()),
            taken => Some(taken?),
        },
    };
    let mut repaired = repair_all(path, &partitions, true)?;
    let is_needless = repaired.done.is_empty();
    if !dry && !is_needless {
        if !matches.get_flag("yes") && !talk.json {
            repaired.done.iter().for_each(|repair| talk.warn(format!("{}: {}", repair.file.display(), repair.what)));
        }
        talk.confirm(&format!("Apply {}?", count_of(repaired.done.len() as u64, "repair")), matches.get_flag("yes"))?;
        // A clean end vouches for files that are about to change.
        match std::fs::remove_file(folder.join(".kafka_cleanshutdown")) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error).context("cannot remove .kafka_cleanshutdown"),
            Ok(()) | Err(_) => {}
        }
        repaired = repair_all(path, &partitions, false)?;
    }
    let mut report = Report::new(talk, "repairs", &["file", "what"]);
    for repair in repaired.done {
        let file = repair.file.display().to_string();
        report.add(vec![file.clone(), repair.what.clone()], json!({ "file": file, "what": repair.what, "done": !dry }));
    }
    report.finish()?;
    // What a dry run leaves is also what it would have taken out.
    if !repaired.left.is_empty() && (!dry || is_needless) {
        repaired.left.iter().for_each(|problem| talk.warn(problem.to_string()));
        let message = format!("{} cannot be repaired", count_of(repaired.left.len() as u64, "problem"));
        let hint = "batches with a valid checksum are kept; find their offsets with 'klog log dump', \
             then delete all records up to them with 'klog topic trim'";
        return Err(Failure::failed("damaged", message).hint(hint).into());
    }
    if is_needless {
        talk.note("there is nothing to repair");
    }
    Ok(())
}

fn repair_all(path: &Path, partitions: &[inspect::Partition], dry: bool) -> anyhow::Result<inspect::Repaired> {
    let mut all = inspect::repair_data_folder(path, dry)?;
    for partition in partitions {
        let repaired = inspect::repair(partition, dry).with_context(|| partition.folder.display().to_string())?;
        all.done.extend(repaired.done);
        all.left.extend(repaired.left);
    }
    Ok(all)
}
