//! Decides from the flags how `klog consume` reads.

use super::args::ConsumeArgs;
use super::exec::options::ExecOptions;
use super::share::ShareOptions;
use crate::args::ConnectionArgs;
use crate::error::Failure;

/// How a run reads. Each mode has its own loop and state.
pub enum Mode {
    /// Prints a range of the selected partitions, or follows them.
    Range,
    /// Starts with this many of the newest records across all partitions.
    Tail(usize),
    LastPerKey,
    /// Prints as a member of this consumer group.
    Group(String),
    /// Runs commands as a member of this consumer group.
    Exec(String, ExecOptions),
    Share(ShareOptions, Option<ExecOptions>),
}

impl Mode {
    /// [`Options::new`](super::options::Options::new) rejects the flags of two modes together.
    pub fn new(args: &ConsumeArgs, connection: &ConnectionArgs) -> Result<Mode, Failure> {
        let exec = ExecOptions::new(args)?;
        if let Some(share) = ShareOptions::new(args, connection)? {
            return Ok(Mode::Share(share, exec));
        }
        Ok(match (args.group.clone(), exec, args.tail) {
            (Some(group), Some(exec), _) => Mode::Exec(group, exec),
            (Some(group), None, _) => Mode::Group(group),
            (None, _, Some(count)) => Mode::Tail(count),
            (None, _, None) if args.last_per_key => Mode::LastPerKey,
            (None, _, None) => Mode::Range,
        })
    }

    /// Returns the consumer group that the run joins.
    pub fn group(&self) -> Option<&str> {
        match self {
            Mode::Group(group) | Mode::Exec(group, _) => Some(group),
            Mode::Range | Mode::Tail(_) | Mode::LastPerKey | Mode::Share(..) => None,
        }
    }

    pub fn exec(&self) -> Option<&ExecOptions> {
        match self {
            Mode::Exec(_, exec) => Some(exec),
            Mode::Share(_, exec) => exec.as_ref(),
            Mode::Range | Mode::Tail(_) | Mode::LastPerKey | Mode::Group(_) => None,
        }
    }
}
