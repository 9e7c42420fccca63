//! The signals by which a person or a system ends us: ^C, SIGTERM, and the end of the terminal. Must never know what is ended.

use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use nix::unistd::Pid;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Bit of SIGHUP in the kernel's masks of signals.
const HANGUP_BIT: u64 = 1;
/// A signal that comes again so soon is the same wish: `timeout` sends one to the process, and one to its group.
const ECHO_WITHIN: Duration = Duration::from_millis(200);

/// Waits for these signals, which end nothing by themselves any more.
#[derive(Debug)]
pub struct Ends {
    interrupt: Signal,
    terminate: Signal,
    /// Not there where whoever started us has it ignored, as `nohup` does.
    hangup: Option<Signal>,
    /// The last one that counted.
    last: Option<(End, Instant)>,
}

/// Who wants an end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// A person, by ^C (SIGINT).
    Interrupt,
    /// A system, by SIGTERM.
    Terminate,
    /// Nobody looks any more: the terminal is gone (SIGHUP).
    Hangup,
}

impl End {
    /// The exit code that a shell gives for it.
    pub fn code(self) -> u8 {
        match self {
            End::Interrupt => 130,
            End::Terminate => 143,
            End::Hangup => 129,
        }
    }
}

impl Ends {
    /// Takes the signals over. Needs a runtime around it.
    pub fn new() -> io::Result<Ends> {
        let hangup = if ignores_hangup(Pid::this()) { None } else { Some(signal(SignalKind::hangup())?) };
        Ok(Ends { interrupt: signal(SignalKind::interrupt())?, terminate: signal(SignalKind::terminate())?, hangup, last: None })
    }

    /// What is true from the moment one of them comes: [`Ends::next`] hears of it some wake-ups later.
    pub fn has_come(&self) -> io::Result<Arc<AtomicBool>> {
        let has_come = Arc::new(AtomicBool::new(false));
        for kind in [SignalKind::interrupt(), SignalKind::terminate()].into_iter().chain(self.hangup.as_ref().map(|_| SignalKind::hangup()))
        {
            signal_hook::flag::register(kind.as_raw_value(), Arc::clone(&has_come))?;
        }
        Ok(has_come)
    }

    /// The next one that is no echo of the last.
    pub async fn next(&mut self) -> End {
        loop {
            let end = self.next_any().await;
            if self.last.is_none_or(|(last, at)| last != end || ECHO_WITHIN < at.elapsed()) {
                self.last = Some((end, Instant::now()));
                return end;
            }
        }
    }

    async fn next_any(&mut self) -> End {
        let hangup = async {
            match &mut self.hangup {
                Some(hangup) => hangup.recv().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            _ = self.interrupt.recv() => End::Interrupt,
            _ = self.terminate.recv() => End::Terminate,
            _ = hangup => {
                // A terminal that goes says so twice: the shell does, and the kernel when the shell is gone.
                self.hangup = None;
                End::Hangup
            }
        }
    }
}

/// Whether a process is to outlive its terminal, as under `nohup`.
pub(super) fn ignores_hangup(process: Pid) -> bool {
    let ignored = super::process::status_of(process.as_raw(), "SigIgn:");
    ignored.and_then(|mask| u64::from_str_radix(&mask, 16).ok()).is_some_and(|mask| mask & HANGUP_BIT != 0)
}
