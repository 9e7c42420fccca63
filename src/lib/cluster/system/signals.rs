//! Listens for the signals that ask this process to exit: SIGINT, SIGTERM and SIGHUP.

use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use nix::unistd::Pid;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// The same signal within this window counts once. `timeout` signals both the process and its
/// process group.
const DUPLICATE_WINDOW: Duration = Duration::from_millis(200);

/// A listener for SIGINT, SIGTERM and SIGHUP. Once it is created, these signals no longer terminate
/// the process.
#[derive(Debug)]
pub struct ShutdownSignals {
    interrupt: Signal,
    terminate: Signal,
    /// `None` if SIGHUP was inherited as ignored, as under `nohup`, or has already been received.
    hangup: Option<Signal>,
    /// The last signal that was not a duplicate.
    last: Option<(ShutdownSignal, Instant)>,
}

/// A signal that asks the process to exit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShutdownSignal {
    /// SIGINT, usually from Ctrl-C.
    Interrupt,
    /// SIGTERM, usually from a service manager.
    Terminate,
    /// SIGHUP: the terminal was closed.
    Hangup,
}

impl ShutdownSignal {
    /// Returns the exit code that a shell reports for this signal.
    pub fn code(self) -> u8 {
        match self {
            ShutdownSignal::Interrupt => 130,
            ShutdownSignal::Terminate => 143,
            ShutdownSignal::Hangup => 129,
        }
    }
}

impl ShutdownSignals {
    /// Installs the signal handlers.
    ///
    /// # Panics
    ///
    /// Panics if called outside a Tokio runtime.
    pub fn new() -> io::Result<ShutdownSignals> {
        let hangup =
            if ignores_hangup(Pid::this()) { None } else { Some(signal(SignalKind::hangup())?) };
        Ok(ShutdownSignals {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hangup,
            last: None,
        })
    }

    /// Returns a flag that the signal handler sets immediately. [`ShutdownSignals::next`] sees the
    /// signal only after the runtime has woken up.
    pub fn received_flag(&self) -> io::Result<Arc<AtomicBool>> {
        let flag = Arc::new(AtomicBool::new(false));
        let hangup = self.hangup.is_some().then(SignalKind::hangup);
        for kind in [SignalKind::interrupt(), SignalKind::terminate()].into_iter().chain(hangup) {
            signal_hook::flag::register(kind.as_raw_value(), Arc::clone(&flag))?;
        }
        Ok(flag)
    }

    /// Waits for the next signal. A repeat of the previous signal within 200 ms is ignored.
    pub async fn next(&mut self) -> ShutdownSignal {
        loop {
            let received = self.next_any().await;
            if self
                .last
                .is_none_or(|(last, at)| last != received || at.elapsed() > DUPLICATE_WINDOW)
            {
                self.last = Some((received, Instant::now()));
                return received;
            }
        }
    }

    async fn next_any(&mut self) -> ShutdownSignal {
        let hangup = async {
            match &mut self.hangup {
                Some(hangup) => hangup.recv().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            _ = self.interrupt.recv() => ShutdownSignal::Interrupt,
            _ = self.terminate.recv() => ShutdownSignal::Terminate,
            _ = hangup => {
                // Closing a terminal sends SIGHUP twice: from the shell, and from the kernel once
                // the shell has exited.
                self.hangup = None;
                ShutdownSignal::Hangup
            }
        }
    }
}

/// Whether a process ignores SIGHUP, as under `nohup`.
pub(in crate::cluster) fn ignores_hangup(process: Pid) -> bool {
    crate::os::sys::ignores_signal(process.as_raw(), nix::sys::signal::SIGHUP)
}
