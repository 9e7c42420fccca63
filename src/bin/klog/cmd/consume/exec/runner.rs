//! Runs the command of `--exec`: feeds it, relays its output and limits its time.

use std::fmt;
use std::io::{self, IsTerminal as _};
use std::os::fd::AsFd;
use std::pin::pin;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use jiff::SignedDuration;
use tokio::io::AsyncWriteExt as _;
use tokio::net::unix::pipe::Sender;
use tokio::sync::{oneshot, watch};
use tokio::task::spawn_blocking;

use super::children::Children;
use super::invocation::Invocation;
use super::options::ExecOptions;
use super::process_tree::ProcessTree;
use super::relay::{Relay, Stream};
use super::script;
use super::shell::NO_SHELL;
use crate::error::{Code, Failure};
use crate::output::{Output, STATUS};

/// A command is reported after this time or half of its limit, and again whenever its time has
/// doubled.
const SLOW_AFTER: Duration = Duration::from_secs(30);
/// Reports do not come earlier than this, however short the limit is.
const SLOW_AFTER_MIN: Duration = Duration::from_secs(1);

/// Starts commands. Dropping it kills those that still run.
pub struct Runner<'a> {
    pub options: &'a ExecOptions,
    pub children: Arc<Children>,
    script: String,
    /// A command never gets a terminal, on which it would start a pager and wait for a key.
    relays_stdout: bool,
    stderr: StderrRoute,
    out: Output,
}

#[derive(Clone, Copy)]
enum StderrRoute {
    Inherited,
    Relayed,
    /// Both streams are terminals. One pipe keeps their order.
    WithStdout,
}

/// A command that has started. It gets its input once `outcome` is polled.
pub struct Running {
    pub tree: ProcessTree,
    pub outcome: BoxFuture<'static, io::Result<Outcome>>,
}

#[derive(Clone)]
pub struct Outcome {
    pub ending: Ending,
    /// The end of the command's stderr. It may be empty without `--dead-letter`.
    pub stderr: String,
}

/// How a command has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    Exited(ExitStatus),
    /// It was killed at this limit.
    TimedOut(Duration),
}

/// Waits for the end of one command.
struct Monitor {
    children: Arc<Children>,
    tree: ProcessTree,
    /// Names the command's records.
    records: String,
    limit: Option<Duration>,
    out: Output,
}

impl<'a> Runner<'a> {
    /// Fails if the command is invalid. Call it before any other thread starts.
    pub fn start(options: &'a ExecOptions, out: Output) -> anyhow::Result<Runner<'a>> {
        let script = script::for_command(&options.command)?;
        let relays_stdout = io::stdout().is_terminal();
        let stderr = match (options.dead_letter.is_some(), io::stderr().is_terminal()) {
            (false, false) => StderrRoute::Inherited,
            (false, true) if relays_stdout => StderrRoute::WithStdout,
            (true, _) | (false, true) => StderrRoute::Relayed,
        };
        let children = Children::start().context("cannot prepare to run commands")?;
        Ok(Runner { options, children, script, relays_stdout, stderr, out })
    }

    /// Starts a command. `records` names its records in messages.
    pub fn spawn(&self, invocation: &Invocation, records: String) -> anyhow::Result<Running> {
        self.try_spawn(invocation, records).context(NO_SHELL)
    }

    fn try_spawn(&self, invocation: &Invocation, records: String) -> io::Result<Running> {
        let (stdin, input_pipe) = io::pipe()?;
        let input_pipe = Sender::from_owned_fd(input_pipe.into())?;
        let stdout = self.relays_stdout.then(|| Relay::open(Stream::Stdout));
        let (stdout_relay, stdout) = stdout.transpose()?.unzip();
        let (stderr_relay, stderr) = match (self.stderr, &stdout) {
            (StderrRoute::Relayed, _) => Some(Relay::open(Stream::Stderr)?).unzip(),
            (StderrRoute::WithStdout, Some(stdout)) => (None, Some(stdout.try_clone()?)),
            (StderrRoute::Inherited | StderrRoute::WithStdout, _) => (None, None),
        };
        let streams = [
            Some(stdin.as_fd()),
            stdout.as_ref().map(AsFd::as_fd),
            stderr.as_ref().map(AsFd::as_fd),
        ];
        let (tree, exit) = self.children.spawn_command(&self.script, invocation, streams)?;

        let children = Arc::clone(&self.children);
        let monitor =
            Monitor { children, tree, records, limit: self.options.timeout, out: self.out };
        let input = invocation.input.clone();
        STATUS.bytes_out.add(input.len() as u64);
        let outcome = async move {
            let (exit_sender, exited) = watch::channel(());
            let relay = |relay| run_relay(relay, exited.clone(), &monitor.children);
            let ending = async {
                let mut ending = pin!(monitor.wait(exit));
                // The command does not have to read its input.
                let ending = tokio::select! {
                    ending = &mut ending => ending,
                    fed = feed(input_pipe, &input) => ending.await.and_then(|it| fed.map(|()| it)),
                };
                exit_sender.send_replace(());
                ending
            };
            let (ending, stdout, stderr) =
                tokio::join!(ending, relay(stdout_relay), relay(stderr_relay));
            stdout?;
            Ok(Outcome { ending: ending?, stderr: stderr? })
        };
        Ok(Running { tree, outcome: outcome.boxed() })
    }
}

impl Drop for Runner<'_> {
    fn drop(&mut self) {
        self.children.close();
    }
}

impl Monitor {
    async fn wait(&self, mut exit: oneshot::Receiver<ExitStatus>) -> io::Result<Ending> {
        let started = self.children.now();
        let mut limit = self.limit.unwrap_or(Duration::MAX);
        let mut report_at = (limit / 2).clamp(SLOW_AFTER_MIN, SLOW_AFTER);
        let mut elapsed = Duration::ZERO;
        let mut timed_out = None;
        loop {
            let wait = report_at.min(limit).saturating_sub(elapsed);
            if let Ok(status) = tokio::time::timeout(wait, &mut exit).await {
                return Ok(timed_out.unwrap_or(Ending::Exited(status.map_err(io::Error::other)?)));
            }
            elapsed = self.children.now().saturating_duration_since(started);
            if elapsed >= limit {
                let children = Arc::clone(&self.children);
                let tree = self.tree;
                let was_running = spawn_blocking(move || children.kill(tree)).await?;
                timed_out = was_running.then_some(Ending::TimedOut(limit));
                limit = Duration::MAX;
                // Only a command that survives SIGKILL is reported again.
                report_at = elapsed.saturating_mul(2).max(SLOW_AFTER);
            } else if elapsed >= report_at {
                self.report(report_at);
                report_at = report_at.saturating_mul(2);
            }
        }
    }

    fn report(&self, elapsed: Duration) {
        let limit = match self.limit {
            Some(limit) => format!("its limit is {}", duration_text(limit)),
            None => "--exec-timeout sets a limit".to_owned(),
        };
        let message = format!(
            "the command for {} is still running after {}; {limit}",
            self.records,
            duration_text(elapsed)
        );
        let out = self.out;
        // A blocked stderr must not delay the time limit.
        spawn_blocking(move || out.warn(message));
    }
}

impl Ending {
    pub fn is_success(self) -> bool {
        matches!(self, Ending::Exited(status) if status.success())
    }

    /// Fails on the shell's statuses for "not executable" and "not found". Every other record would
    /// fail too, so none may be given up. `consequence` says what happens to this one.
    pub fn check_runnable(self, consequence: impl FnOnce() -> String) -> Result<(), Failure> {
        if !matches!(self, Ending::Exited(status) if matches!(status.code(), Some(126 | 127))) {
            return Ok(());
        }
        let message = format!("the command of --exec cannot be run ({self}); {}", consequence());
        let hint = "check the program's path and permissions";
        Err(Failure::failed(Code::ExecFailed, message).hint(hint))
    }
}

impl fmt::Display for Ending {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Ending::Exited(status) => status.fmt(f),
            Ending::TimedOut(limit) => write!(f, "timed out after {}", duration_text(*limit)),
        }
    }
}

/// Writes a command's input and closes the pipe.
async fn feed(mut pipe: Sender, input: &[u8]) -> io::Result<()> {
    match pipe.write_all(input).await {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(error),
        Ok(()) | Err(_) => Ok(()),
    }
}

async fn run_relay(
    relay: Option<Relay>,
    exited: watch::Receiver<()>,
    children: &Children,
) -> io::Result<String> {
    match relay {
        Some(relay) => relay.run(exited, children).await,
        None => Ok(String::new()),
    }
}

/// Formats a duration as in `1m 30s`.
fn duration_text(duration: Duration) -> String {
    format!("{:#}", SignedDuration::try_from(duration).unwrap_or(SignedDuration::MAX))
}
