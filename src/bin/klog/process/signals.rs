//! The signals that end a verb (^C, SIGTERM, a closed terminal): the first asks it to end well, the second ends it at once.

use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::Mutex;
use std::time::Duration;

use anyhow::Context;
use klog::cluster::{End, Ends};
use klog::toolkit::CancellationToken;
use nix::libc::{SI_KERNEL, SIGINT};
use nix::sys::signal::{Signal, killpg, raise};
use nix::unistd::tcgetpgrp;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use signal_hook::iterator::SignalsInfo;
use signal_hook::iterator::exfiltrator::WithRawSiginfo;
use signal_hook::low_level::emulate_default_handler;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;

use crate::output::Talk;

/// A verb that has not ended so long after a signal says why.
const LINGERS_AFTER: Duration = Duration::from_secs(3);
const LINGERING: &str = "finishing pending work; send a second signal to exit immediately without finishing";

/// Each SIGINT with who has sent it.
static INTERRUPTS: Mutex<Option<SignalsInfo<WithRawSiginfo>>> = Mutex::new(None);

/// What ^C or ^Z do where the terminal acts on them itself: everybody for whom it works hears of it.
pub fn as_by_key(signal: Signal) {
    let _ = match tcgetpgrp(io::stdin()) {
        Ok(group) => killpg(group, signal),
        Err(_) => raise(signal),
    };
}

/// Takes over the signals that end a verb. Needs a runtime around it.
pub fn ends() -> io::Result<Ends> {
    let ends = Ends::new()?;
    if let Ok(mut interrupts) = INTERRUPTS.lock()
        && interrupts.is_none()
    {
        *interrupts = Some(SignalsInfo::new([SIGINT])?);
    }
    Ok(ends)
}

/// Whether ^C was pressed since [`ends`], or since this was asked last.
pub fn take_key() -> bool {
    let Ok(mut interrupts) = INTERRUPTS.lock() else { return false };
    let sent: Vec<_> = interrupts.iter_mut().flat_map(SignalsInfo::pending).collect();
    sent.iter().any(|sent| sent.si_code == SI_KERNEL)
}

/// For a verb that has failed: ends by ^C where that was pressed. A shell, which has heard it too, takes any exit code to mean that the key was
/// dealt with, and goes on with its script or loop.
pub fn pass_key_on() {
    // The first process of a container cannot be ended so, and would abort.
    if take_key() && std::process::id() != 1 {
        let _ = emulate_default_handler(SIGINT);
    }
}

/// This thread leaves these signals to the main one: that may hold them back, and knows of one before it does anything else.
pub fn deafen() {
    let _ = (Signal::SIGINT | Signal::SIGTERM | Signal::SIGHUP).thread_block();
}

/// A runtime whose own threads are deaf, see [`deafen`].
pub fn runtime(builder: &mut Builder) -> anyhow::Result<Runtime> {
    builder.on_thread_start(deafen).enable_all().build().context("cannot start the async runtime")
}

/// Whether the verb was asked to end.
#[derive(Clone, Debug)]
pub struct Stop {
    pub token: CancellationToken,
}

/// The same for a thread that waits for a file rather than for a future.
#[derive(Debug)]
pub struct StopFd {
    stop: Stop,
    readable_when_asked: OwnedFd,
}

impl Stop {
    /// Takes over these signals.
    pub fn install(talk: Talk) -> io::Result<Stop> {
        Stop::install_with(talk, || {})
    }

    /// The same, and something that a thread can poll for.
    pub fn install_fd(talk: Talk) -> io::Result<StopFd> {
        let (readable_when_asked, writer) = rustix::pipe::pipe()?;
        let stop = Stop::install_with(talk, move || {
            let _ = rustix::io::write(&writer, b"!");
        })?;
        Ok(StopFd { stop, readable_when_asked })
    }

    fn install_with(talk: Talk, on_first: impl FnOnce() + Send + 'static) -> io::Result<Stop> {
        // A thread of its own: any other may stand in a write that nobody reads, or wait for one that does.
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let mut ends = {
            let _inside = runtime.enter();
            ends()?
        };
        let has_come = ends.has_come()?;
        let (sender, asked) = watch::channel(false);
        std::thread::Builder::new().spawn(move || {
            deafen();
            runtime.block_on(ends.next());
            sender.send_replace(true);
            on_first();
            let end = runtime.block_on(second(&mut ends, talk));
            pass_key_on();
            std::process::exit(end.code().into());
        })?;
        Ok(Stop { token: CancellationToken::new(asked, has_come) })
    }

    /// Whether it was asked.
    pub fn asked(&self) -> bool {
        self.token.is_cancelled()
    }

    /// Waits until it is asked.
    pub async fn wait(&mut self) {
        self.token.cancelled().await;
    }

    /// What `work` comes to; `None`, with the work dropped, where it is asked first.
    pub async fn unless_asked<T>(mut self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            done = work => Some(done),
            () = self.wait() => None,
        }
    }
}

/// Waits for the signal that ends at once, and says that there is one: to end well may take minutes where a broker is silent.
async fn second(ends: &mut Ends, talk: Talk) -> End {
    let mut next = async || loop {
        match ends.next().await {
            // That nobody looks any more is no reason to hurry.
            End::Hangup => (),
            end => break end,
        }
    };
    if let Ok(end) = tokio::time::timeout(LINGERS_AFTER, next()).await {
        return end;
    }
    // Stderr may stand still, too.
    let _ = std::thread::Builder::new().spawn(move || talk.note(LINGERING));
    next().await
}

/// What a wait for input ended with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ready {
    /// Input, or its end.
    Input,
    /// The time was over.
    Nothing,
    /// A signal.
    Stop,
}

impl StopFd {
    /// Whether it was asked.
    pub fn asked(&self) -> bool {
        self.stop.asked()
    }

    /// See [`Stop::unless_asked`].
    pub async fn unless_asked<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        self.stop.clone().unless_asked(work).await
    }

    /// Waits for input, a signal, or `wait_ms` at most (`None`: for as long as it takes).
    pub fn wait_for(&self, input: Option<BorrowedFd<'_>>, wait_ms: Option<u64>) -> io::Result<Ready> {
        let timeout = wait_ms.map(|ms| Timespec { tv_sec: (ms / 1000) as i64, tv_nsec: (ms % 1000 * 1_000_000) as i64 });
        let mut fds = vec![PollFd::new(&self.readable_when_asked, PollFlags::IN)];
        if let Some(input) = &input {
            fds.push(PollFd::from_borrowed_fd(input.as_fd(), PollFlags::IN));
        }
        match poll(&mut fds, timeout.as_ref()) {
            Ok(_) if fds.first().is_some_and(|fd| !fd.revents().is_empty()) => Ok(Ready::Stop),
            Ok(0) => Ok(Ready::Nothing),
            Ok(_) => Ok(Ready::Input),
            // A signal came in between: the thread that takes it writes into the pipe next.
            Err(rustix::io::Errno::INTR) => Ok(if self.asked() { Ready::Stop } else { Ready::Nothing }),
            Err(error) => Err(error.into()),
        }
    }
}
