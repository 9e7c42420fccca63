//! The recipient of a reading with `--exec`.

use std::io;

use klog::types::TopicPartition;

use crate::cmd::consume::commits::Commits;
use crate::cmd::consume::options::Options;
use crate::cmd::consume::printer::Printer;
use crate::cmd::consume::recipient::Recipient;
use crate::cmd::consume::stdout::TrackedStdout;

/// Formats records for the commands. It outlives them, because the final commit needs it.
pub struct Feed<'a> {
    pub printer: Printer<'a>,
    /// Only the commands write to it, so a position never waits for a reader. A file is synced
    /// before each commit.
    pub stdout: TrackedStdout,
    /// The number of records that are finished. The printer runs ahead of that.
    pub finished_count: u64,
}

impl<'a> Feed<'a> {
    pub fn open(options: &'a Options) -> io::Result<Feed<'a>> {
        Ok(Feed {
            printer: Printer::for_exec(options),
            stdout: TrackedStdout::open(true)?,
            finished_count: 0,
        })
    }
}

impl Recipient for Feed<'_> {
    fn records_count(&self) -> u64 {
        self.finished_count
    }

    fn stdout(&mut self) -> &mut TrackedStdout {
        &mut self.stdout
    }

    fn resume(&mut self, tp: &TopicPartition) {
        self.printer.resume(tp);
    }

    fn write_pending(&mut self, commits: &mut Commits<'_>) -> anyhow::Result<()> {
        commits.source.keep_alive();
        commits.commit_if_due(&mut self.stdout)
    }

    fn drain(&mut self, commits: &mut Commits<'_>) -> anyhow::Result<()> {
        self.write_pending(commits)
    }
}
