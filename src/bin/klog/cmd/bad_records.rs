//! Reports the records that had a problem which did not end the run.

use std::sync::atomic::{AtomicU64, Ordering};

use klog::internal::tools::read::pipeline::{Problem, ProblemKind};

use crate::output::report::count_of;
use crate::output::{Output, STATUS};

const KINDS: [ProblemKind; 5] = [
    ProblemKind::Skipped,
    ProblemKind::NotDecoded,
    ProblemKind::ShownAsStored,
    ProblemKind::WireType,
    ProblemKind::TrailingBytes,
];

/// Counts the records that had problems, and prints the totals when it is dropped.
#[derive(Debug)]
pub struct ProblemCounts {
    /// For each of [`KINDS`].
    counts: [AtomicU64; KINDS.len()],
    out: Output,
}

impl ProblemCounts {
    pub fn new(out: Output) -> ProblemCounts {
        ProblemCounts { counts: Default::default(), out }
    }

    /// Counts the problems of one record. The first of each kind is a warning, and `-v` shows the
    /// others.
    #[inline]
    pub fn add(&self, problems: &[Problem]) {
        if problems.is_empty() {
            return;
        }
        for (kind, count) in KINDS.into_iter().zip(&self.counts) {
            let Some(Problem { message, .. }) = problems.iter().find(|found| found.kind == kind)
            else {
                continue;
            };
            STATUS.bad_records.add(u64::from(kind == ProblemKind::Skipped));
            let earlier_count = count.fetch_add(1, Ordering::Relaxed);
            if earlier_count == 0 {
                self.out.warn(format!("{message}; {}", consequence(kind)));
            } else {
                self.out.debug(message);
            }
        }
    }
}

impl Drop for ProblemCounts {
    fn drop(&mut self) {
        for (kind, count) in KINDS.into_iter().zip(&self.counts) {
            let count = count.load(Ordering::Relaxed);
            if count > 0 {
                self.out.warn(total(kind, &count_of(count, "record")));
            }
        }
    }
}

fn consequence(kind: ProblemKind) -> &'static str {
    match kind {
        ProblemKind::Skipped => "skipping such records (-v lists them)",
        ProblemKind::NotDecoded => "using the stored bytes of such records (-v lists them)",
        ProblemKind::ShownAsStored => "such records are printed as they are stored",
        ProblemKind::WireType => "reading such fields as unknown, but the schema may be wrong",
        ProblemKind::TrailingBytes => "ignoring the extra bytes, but the schema may be wrong",
    }
}

fn total(kind: ProblemKind, records: &str) -> String {
    match kind {
        ProblemKind::Skipped => format!("skipped {records} (--on-error skip)"),
        ProblemKind::NotDecoded => format!("left {records} undecoded (--on-error raw)"),
        ProblemKind::ShownAsStored => format!("printed {records} undecoded"),
        ProblemKind::WireType => format!("{records} had a field of another wire type"),
        ProblemKind::TrailingBytes => format!("{records} had bytes after the payload"),
    }
}
