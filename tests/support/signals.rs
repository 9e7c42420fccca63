//! The signals that tests can send to stop a command.

use klog::internal::os::sys;
use nix::sys::signal::Signal;
use nix::unistd::Pid;

/// Whether this process, and so its children, inherited `signal` as ignored: SIGHUP under `nohup`,
/// or SIGINT in a script's background job.
pub fn is_signal_ignored(signal: Signal) -> bool {
    sys::ignores_signal(Pid::this().as_raw(), signal)
}

/// The signals that stop a command gracefully. SIGHUP is left out if it is ignored, because the
/// command then keeps running.
pub fn shutdown_signals() -> Vec<Signal> {
    let signals = [Signal::SIGTERM, Signal::SIGINT, Signal::SIGHUP];
    signals
        .into_iter()
        .filter(|signal| *signal != Signal::SIGHUP || !is_signal_ignored(*signal))
        .collect()
}
