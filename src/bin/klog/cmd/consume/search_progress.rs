//! Shows how far a search with `--grep` or `--jq` has come while it prints no match.

use std::io::{self, IsTerminal as _};

use klog::client::Fetched;
use klog::internal::tools::read::source::read_up_to;
use klog::types::Offset;

use crate::output::{self, Output, Progress, Unit};

pub struct SearchProgress {
    progress: Progress,
    /// The number of offsets that have been searched.
    searched: u64,
    /// Whether the matches may appear on the terminal, directly or through a pipe.
    may_share_terminal: bool,
    is_terminal: bool,
}

impl SearchProgress {
    /// `total` is the number of offsets to search, if that is known.
    pub fn new(total: Option<u64>, out: Output) -> SearchProgress {
        SearchProgress {
            progress: out.progress("searched", total, Unit::Records),
            searched: 0,
            may_share_terminal: !output::is_stdout_redirected(),
            is_terminal: io::stdout().is_terminal(),
        }
    }

    pub fn is_enabled(&self) -> bool {
        self.progress.is_enabled()
    }

    /// Counts the offsets of a fetch that precede `end`.
    pub fn add(&mut self, fetched: &Fetched, end: Option<Offset>) {
        let offsets_count = (read_up_to(fetched, end) - fetched.from_offset()).get();
        self.searched += u64::try_from(offsets_count).unwrap_or(0);
    }

    pub fn show(&mut self) {
        self.progress.set(self.searched);
    }

    pub fn hide(&mut self) {
        self.progress.hide();
    }

    /// Erases the bar before `output` is written to stdout.
    pub fn make_way_for(&mut self, output: &[u8]) {
        match output.last() {
            // The next bar would erase the unfinished line.
            Some(last) if *last != b'\n' && self.is_terminal => self.clear(),
            Some(_) if self.may_share_terminal => self.hide(),
            Some(_) | None => {}
        }
    }

    /// Erases the bar permanently.
    pub fn clear(&mut self) {
        self.progress.clear();
    }
}
