//! Handles the termination signals SIGINT, SIGTERM and SIGHUP. The first requests a graceful
//! shutdown, and the second exits at once.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, OnceLock};
use std::time::Duration;

use anyhow::Context as _;
use klog::internal::cluster::{ShutdownSignal, ShutdownSignals};
use klog::internal::os::sys;
use klog::internal::tools::CancellationToken;
use nix::libc::SIGINT;
use nix::sys::signal::{Signal, killpg, raise};
use nix::unistd::tcgetpgrp;
use signal_hook::iterator::SignalsInfo;
use signal_hook::iterator::exfiltrator::WithRawSiginfo;
use signal_hook::low_level::emulate_default_handler;
use tokio::runtime::{Builder, Runtime};

use crate::output::Output;

/// A shutdown that takes longer than this prints [`SLOW_SHUTDOWN_MESSAGE`].
const SLOW_SHUTDOWN_AFTER: Duration = Duration::from_secs(3);
const SLOW_SHUTDOWN_MESSAGE: &str =
    "finishing pending work; send a second signal to exit immediately without finishing";

/// The pending SIGINTs with their origin, which distinguishes Ctrl-C from `kill`.
static INTERRUPTS: Mutex<Option<SignalsInfo<WithRawSiginfo>>> = Mutex::new(None);
/// Whether a Ctrl-C was read from [`INTERRUPTS`] and not taken yet.
static HAS_CTRL_C: AtomicBool = AtomicBool::new(false);
/// See [`install_with`].
static ON_FIRST: OnceLock<fn()> = OnceLock::new();

/// Sends `signal` to the terminal's foreground process group, as Ctrl-C and Ctrl-Z do outside raw
/// mode.
pub fn send_to_foreground(signal: Signal) {
    let _ = match tcgetpgrp(io::stdin()) {
        Ok(group) => killpg(group, signal),
        Err(_) => raise(signal),
    };
}

/// Installs handlers for the termination signals. Must be called within a Tokio runtime.
pub fn listen() -> io::Result<ShutdownSignals> {
    let signals = ShutdownSignals::new()?;
    if let Ok(mut interrupts) = INTERRUPTS.lock()
        && interrupts.is_none()
    {
        *interrupts = Some(SignalsInfo::new([SIGINT])?);
    }
    Ok(signals)
}

/// Returns whether Ctrl-C was pressed since [`listen`] or the previous call.
pub fn take_ctrl_c() -> bool {
    has_ctrl_c() && HAS_CTRL_C.swap(false, Ordering::Relaxed)
}

/// Like [`take_ctrl_c`], but a later call reports the same Ctrl-C.
pub fn has_ctrl_c() -> bool {
    let Ok(mut interrupts) = INTERRUPTS.lock() else { return false };
    let received: Vec<_> = interrupts.iter_mut().flat_map(SignalsInfo::pending).collect();
    if received.iter().any(sys::is_from_terminal) {
        HAS_CTRL_C.store(true, Ordering::Relaxed);
    }
    HAS_CTRL_C.load(Ordering::Relaxed)
}

/// Terminates the process with SIGINT if Ctrl-C was pressed. Call it when a subcommand has failed.
///
/// The shell receives the signal too. If its child exits normally, it assumes that Ctrl-C was
/// handled and continues its script or loop.
pub fn reraise_ctrl_c() {
    // PID 1 in a container cannot be killed this way, and would abort instead.
    if take_ctrl_c() && std::process::id() != 1 {
        let _ = emulate_default_handler(SIGINT);
    }
}

/// Blocks the termination signals in the calling thread, so that the main thread receives them. The
/// main thread can then defer a signal, and it runs the handler before any other code.
pub fn block_in_this_thread() {
    let _ = (Signal::SIGINT | Signal::SIGTERM | Signal::SIGHUP).thread_block();
}

/// Builds a runtime whose threads block the termination signals. See [`block_in_this_thread`].
pub fn runtime(builder: &mut Builder) -> anyhow::Result<Runtime> {
    builder
        .on_thread_start(block_in_this_thread)
        .enable_all()
        .build()
        .context("cannot start the async runtime")
}

/// Like [`install`], and calls `on_first` on another thread at the first signal.
pub fn install_with(out: Output, on_first: fn()) -> io::Result<CancellationToken> {
    ON_FIRST.get_or_init(|| on_first);
    install(out)
}

/// Installs the signal handlers, unless that was done. The first signal cancels the token.
pub fn install(out: Output) -> io::Result<CancellationToken> {
    static INSTALLED: OnceLock<CancellationToken> = OnceLock::new();
    if let Some(token) = INSTALLED.get() {
        return Ok(token.clone());
    }
    // Signals get a dedicated thread, because any other thread may be blocked in a write to a full
    // pipe, or waiting for one that is.
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let mut signals = {
        let _guard = runtime.enter();
        listen()?
    };
    let token = CancellationToken::new(signals.received_flag()?)?;
    let cancelled = token.clone();
    std::thread::Builder::new().spawn(move || {
        block_in_this_thread();
        runtime.block_on(signals.next());
        cancelled.cancel();
        if let Some(on_first) = ON_FIRST.get() {
            on_first();
        }
        let end = runtime.block_on(second_signal(&mut signals, out));
        reraise_ctrl_c();
        std::process::exit(end.code().into());
    })?;
    Ok(INSTALLED.get_or_init(|| token).clone())
}

/// Waits for the signal that forces an exit, and tells the user about that option. A graceful
/// shutdown can take minutes if a broker is unresponsive.
async fn second_signal(signals: &mut ShutdownSignals, out: Output) -> ShutdownSignal {
    let mut next = async || loop {
        match signals.next().await {
            // A closed terminal is no reason to abandon pending work.
            ShutdownSignal::Hangup => (),
            end => break end,
        }
    };
    if let Ok(end) = tokio::time::timeout(SLOW_SHUTDOWN_AFTER, next()).await {
        return end;
    }
    // Print from another thread, because stderr may be blocked too.
    let _ = std::thread::Builder::new().spawn(move || out.info(SLOW_SHUTDOWN_MESSAGE));
    next().await
}
