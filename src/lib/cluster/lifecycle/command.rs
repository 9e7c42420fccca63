//! Runs a user's command against a temporary cluster (`klog cluster run`), forwards signals to it
//! and reports nodes that die.

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use nix::libc::{SIGINT, SIGQUIT};
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, getsid};
use signal_hook::iterator::SignalsInfo;
use signal_hook::iterator::exfiltrator::WithRawSiginfo;
use tokio::process::{Child, Command};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::timeout;

use super::{start, temporary};
use crate::cluster::monitor::watch::{Change, Watch};
use crate::cluster::store::home::{Home, VARIABLE};
use crate::cluster::system::process::{self, Process};
use crate::cluster::system::signals::{ShutdownSignal, ShutdownSignals, ignores_hangup};
use crate::cluster::{ClusterState, Died, Service};
use crate::os::sys::{HAS_PARENT_DEATH_SIGNAL, is_from_terminal, terminate_with_parent};

/// How long the command gets to exit after each signal before a stronger one is sent.
const GRACE_PERIOD: Duration = Duration::from_secs(3);
/// How many times to search for orphans and kill them. An orphan can start another process just
/// before it is killed.
const KILL_ROUNDS_MAX: usize = 5;

/// The result of [`run`].
#[derive(Debug)]
pub struct CommandOutcome {
    /// The exit code as a shell reports it: 128 plus the signal number if a signal ended the
    /// command.
    pub code: u8,
    /// The nodes that exited unexpectedly while the command ran. Nodes that were stopped or killed
    /// on request are not included.
    pub died: Vec<Died>,
}

/// Runs the command line `args` against a cluster and waits for it to exit.
///
/// The command finds the bootstrap servers in `KLOG_BROKERS` and `BOOTSTRAP_SERVERS`, and the
/// cluster's directory in `KLOG_CLUSTER`. A link to `program` comes first in its `PATH`, so
/// `klog cluster kill 1` runs this binary against this cluster. `on_death` is called shortly after
/// a node exits unexpectedly.
///
/// A signal from `signals` terminates the command instead of this process. Ctrl-C at a terminal is
/// left to the command. If the command is terminated, or fails after a signal, the processes that
/// it started are terminated too.
///
/// # Errors
///
/// Fails if `args` is empty, or if the command cannot be started or waited for.
pub async fn run(
    home: &Home,
    state: &ClusterState,
    program: &Path,
    args: &[OsString],
    signals: &mut ShutdownSignals,
    on_death: impl Fn(&Died),
) -> io::Result<CommandOutcome> {
    let Some((name, args)) = args.split_first() else {
        return Err(io::Error::from(io::ErrorKind::InvalidInput));
    };
    let mut watch = Watch::new(home, state);
    let mut interrupts = SignalsInfo::<WithRawSiginfo>::new([SIGINT])?;
    // SIGQUIT (Ctrl-\) is also meant for the command. A JVM, for example, prints its threads and
    // continues.
    let mut quits = SignalsInfo::<WithRawSiginfo>::new([SIGQUIT])?;
    let mut quit = signal(SignalKind::quit())?;
    // If SIGCHLD was inherited as ignored, the kernel would discard the command's exit status.
    let _children = signal(SignalKind::child())?;

    let mut child = spawn(home, state, program, name, args)?;
    let mut died = Vec::new();
    let was_signalled = signals.received_flag()?;
    let mut was_terminated = false;
    let status = loop {
        tokio::select! {
            status = child.wait() => {
                // A node may have died since the last poll.
                let changes = watch.poll();
                record_deaths(changes, &on_death, &mut died);
                break status?;
            }
            changes = watch.changes() => record_deaths(changes, &on_death, &mut died),
            _ = quit.recv() => forward_quit(&mut quits, &child),
            received = signals.next() => {
                // The terminal sent SIGINT to the command too. It may continue, as an interpreter
                // does, or take time to clean up.
                if received == ShutdownSignal::Interrupt {
                    let sent = interrupts.pending().last();
                    if sent.is_some_and(|sent| is_from_terminal(&sent)) {
                        continue;
                    }
                }
                // The command may have received this SIGINT too. Many programs skip their cleanup
                // on a second one, so do not forward it.
                let first = (received != ShutdownSignal::Interrupt).then_some(Signal::SIGTERM);
                was_terminated = true;
                break terminate(&mut child, first).await?;
            }
        }
    };

    // A command that succeeds after Ctrl-C has handled the signal, and is responsible for its own
    // children.
    if was_terminated || was_signalled.load(Ordering::SeqCst) && !status.success() {
        terminate_orphans(home).await;
    }
    Ok(CommandOutcome { code: exit_code(status), died })
}

/// Starts the command with the cluster's variables, and arranges that it ends with this process.
fn spawn(
    home: &Home,
    state: &ClusterState,
    program: &Path,
    name: &OsStr,
    args: &[OsString],
) -> io::Result<Child> {
    let mut command = Command::new(name);
    terminate_with_parent(command.as_std_mut());
    // An inherited value would send klog's own commands to another registry.
    if home.service_url(Service::Registry).is_some() {
        command.env_remove("KLOG_SCHEMA_REGISTRY_URL");
    }
    command.args(args).envs(home.variables(state));
    let link_dir = link_to(program, home)?;
    command.env("PATH", path_with(&link_dir));
    let child = command.kill_on_drop(true).spawn()?;
    if !HAS_PARENT_DEATH_SIGNAL
        && let Some(command) = child.id().and_then(|id| Process::of(id.cast_signed()))
    {
        temporary::terminate_with_owner(home, &command)?;
    }
    Ok(child)
}

/// Reports the deaths among `changes`, and appends them to `died`.
fn record_deaths(changes: Vec<Change>, on_death: &impl Fn(&Died), died: &mut Vec<Died>) {
    for change in changes {
        if let Change::Died(death) = change {
            on_death(&death);
            died.push(death);
        }
    }
}

/// Forwards the last SIGQUIT, unless the terminal has sent it to the command too.
fn forward_quit(quits: &mut SignalsInfo<WithRawSiginfo>, child: &Child) {
    let Some(sent) = quits.pending().last() else { return };
    if !is_from_terminal(&sent)
        && let Some(id) = child.id()
    {
        let _ = kill(Pid::from_raw(id.cast_signed()), Signal::SIGQUIT);
    }
}

impl Home {
    /// Returns the environment variables that tell an application where to find this cluster and
    /// its services.
    #[doc(hidden)]
    pub fn variables(&self, state: &ClusterState) -> Vec<(&'static str, OsString)> {
        let brokers = state.brokers().into();
        let published = state.application_brokers().into();
        let mut variables = vec![
            ("KLOG_BROKERS", brokers),
            ("BOOTSTRAP_SERVERS", published),
            (VARIABLE, self.dir().into()),
        ];
        variables.extend(
            self.services()
                .into_iter()
                .filter_map(|status| Some((status.service.url_variable(), status.url?.into()))),
        );
        if let Some([java, librdkafka]) = state.client_files() {
            variables.extend([
                ("KLOG_JAVA_PROPERTIES", java.into()),
                ("KLOG_LIBRDKAFKA_PROPERTIES", librdkafka.into()),
            ]);
        }
        if let Some(brokers) = state.exposed_brokers() {
            variables.push(("KLOG_EXPOSED_BROKERS", brokers.into()));
        }
        variables
    }
}

/// Terminates the processes that the command left behind.
///
/// A shell does not forward SIGTERM, so its children would wait forever for the removed cluster.
/// Processes in another session (daemons and nodes) are spared, and so are those that ignore
/// SIGHUP, as under `nohup`.
async fn terminate_orphans(home: &Home) {
    let is_spared = |pid: Pid| {
        getsid(Some(pid)) != getsid(None) || ignores_hangup(pid) && !ignores_hangup(Pid::this())
    };
    // Search again at each step, because a script that received no signal keeps starting processes.
    let orphans = || -> Vec<Process> {
        process::started_with(VARIABLE, home.dir())
            .filter(|pid| !is_spared(Pid::from_raw(*pid)))
            .filter_map(Process::of)
            .collect()
    };

    // They may have received the signal too and still be cleaning up.
    wait_for_all(&orphans()).await;
    let remaining = orphans();
    for orphan in &remaining {
        // It may have exited already.
        let _ = orphan.signal(rustix::process::Signal::TERM);
    }
    wait_for_all(&remaining).await;

    for _ in 0..KILL_ROUNDS_MAX {
        let left = orphans();
        if left.is_empty() {
            break;
        }
        start::kill(&left);
    }
}

async fn wait_for_all(processes: &[Process]) {
    let deadline = Instant::now() + GRACE_PERIOD;
    for process in processes {
        process.gone(deadline.saturating_duration_since(Instant::now())).await;
    }
}

/// Sends `first`, if any, then SIGTERM, then SIGKILL, until the command exits.
async fn terminate(child: &mut Child, first: Option<Signal>) -> io::Result<ExitStatus> {
    for next_signal in [first, Some(Signal::SIGTERM)] {
        if let (Some(signal), Some(pid)) = (next_signal, child.id()) {
            // The command may have exited already.
            kill(Pid::from_raw(pid.cast_signed()), signal).unwrap_or_default();
        }
        if let Ok(status) = timeout(GRACE_PERIOD, child.wait()).await {
            return status;
        }
    }
    child.kill().await?;
    child.wait().await
}

fn exit_code(status: ExitStatus) -> u8 {
    let code = status.code().unwrap_or_else(|| 128 + status.signal().unwrap_or_default());
    u8::try_from(code).unwrap_or(1)
}

/// Creates a directory that contains only a `klog` link. Putting the binary's own directory first
/// in `PATH` could shadow other programs, such as `python`.
fn link_to(program: &Path, home: &Home) -> io::Result<PathBuf> {
    let dir = home.dir().join("bin");
    std::fs::create_dir(&dir)?;
    std::os::unix::fs::symlink(program, dir.join("klog"))?;
    Ok(dir)
}

fn path_with(dir: &Path) -> OsString {
    let mut dirs = vec![dir.to_owned()];
    if let Some(path) = std::env::var_os("PATH") {
        dirs.extend(std::env::split_paths(&path));
    }
    // Joining fails only if a directory name contains a colon. PATH is then left unchanged.
    std::env::join_paths(dirs).unwrap_or_else(|_| std::env::var_os("PATH").unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exit_codes_match_the_shell() {
        assert_eq!(exit_code(ExitStatus::from_raw(0)), 0);
        assert_eq!(exit_code(ExitStatus::from_raw(7 << 8)), 7);
        assert_eq!(exit_code(ExitStatus::from_raw(9)), 137);
    }

    #[test]
    fn klog_directory_comes_first_in_path() {
        let path = path_with(Path::new("/opt/x")).into_string().unwrap_or_default();
        assert!(path == "/opt/x" || path.starts_with("/opt/x:"), "{path}");
    }
}
