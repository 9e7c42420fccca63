//! `--on-error`: what happens to a record that cannot be decoded, and the counts of such records.

use std::sync::atomic::{AtomicU64, Ordering};

use klog::internal::records::jq::JqFilter;
use klog::internal::records::record::RecordView;

use crate::error::Failure;
use crate::output::Output;
use crate::output::report::count_of;

/// The value of `--on-error`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum OnError {
    #[default]
    Fail,
    Skip,
    Raw,
}

/// What went wrong with a record that did not end the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProblemKind {
    Skipped,
    NotDecoded,
    WireType,
    TrailingBytes,
}

#[derive(Debug)]
pub struct Problem {
    pub kind: ProblemKind,
    /// Names the record and the cause.
    pub message: String,
}

/// Counts the records that had problems, and prints the totals when it is dropped.
#[derive(Debug)]
pub struct ProblemCounts {
    /// By [`ProblemKind`].
    counts: [AtomicU64; ProblemKind::ALL.len()],
    out: Output,
}

impl ProblemCounts {
    pub fn new(out: Output) -> ProblemCounts {
        ProblemCounts { counts: Default::default(), out }
    }

    /// Counts the problems of one record. The first of each kind is a warning, and `-v` shows the
    /// others.
    pub fn add(&self, problems: &[Problem]) {
        for kind in ProblemKind::ALL {
            let Some(Problem { message, .. }) = problems.iter().find(|found| found.kind == kind)
            else {
                continue;
            };
            let earlier_count = self.counts[kind as usize].fetch_add(1, Ordering::Relaxed);
            if earlier_count == 0 {
                self.out.warn(format!("{message}; {}", kind.consequence()));
            } else {
                self.out.debug(message);
            }
        }
    }
}

impl Drop for ProblemCounts {
    fn drop(&mut self) {
        for kind in ProblemKind::ALL {
            let count = *self.counts[kind as usize].get_mut();
            if count > 0 {
                self.out.warn(kind.total(&count_of(count, "record")));
            }
        }
    }
}

impl ProblemKind {
    const ALL: [ProblemKind; 4] = [
        ProblemKind::Skipped,
        ProblemKind::NotDecoded,
        ProblemKind::WireType,
        ProblemKind::TrailingBytes,
    ];

    fn consequence(self) -> &'static str {
        match self {
            ProblemKind::Skipped => "skipping such records (-v lists them)",
            ProblemKind::NotDecoded => "using the stored bytes of such records (-v lists them)",
            ProblemKind::WireType => "reading such fields as unknown, but the schema may be wrong",
            ProblemKind::TrailingBytes => "ignoring the extra bytes, but the schema may be wrong",
        }
    }

    fn total(self, records: &str) -> String {
        match self {
            ProblemKind::Skipped => format!("skipped {records} (--on-error skip)"),
            ProblemKind::NotDecoded => format!("left {records} undecoded (--on-error raw)"),
            ProblemKind::WireType => format!("{records} had a field of another wire type"),
            ProblemKind::TrailingBytes => format!("{records} had bytes after the payload"),
        }
    }
}

/// Checks that the key and the value are UTF-8 if `jq` reads them, because it would see null. The
/// error is for the caller to skip or report. `--on-error raw` adds a problem instead.
pub fn check_readable(
    jq: &JqFilter,
    view: &RecordView<'_>,
    on_error: OnError,
    problems: &mut Vec<Problem>,
) -> Result<(), Failure> {
    for (part, bytes) in [("key", view.key), ("value", view.value)] {
        if !jq.reads(part) || bytes.is_none_or(|bytes| str::from_utf8(bytes).is_ok()) {
            continue;
        }
        let message = format!(
            "--jq failed at {}-{}, offset {}: the {part} is not UTF-8",
            view.topic, view.partition, view.offset
        );
        if on_error != OnError::Raw {
            return Err(Failure::failed("jq_failed", message).hint(format!(
                "decode it with -s, read .{part}_b64, or skip such records with --on-error skip"
            )));
        }
        problems.push(Problem { kind: ProblemKind::NotDecoded, message });
    }
    Ok(())
}

/// Returns the failure of `--jq` on a record.
pub fn jq_failure(view: &RecordView<'_>, reason: String) -> Failure {
    let message = format!(
        "--jq failed at {}-{}, offset {}: {reason}",
        view.topic, view.partition, view.offset
    );
    Failure::failed("jq_failed", message)
        .hint("to skip such records, use --on-error skip or --jq 'try (EXPR)'")
}
