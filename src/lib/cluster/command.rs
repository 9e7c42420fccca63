//! The command that a throw-away cluster is for: started with the brokers in its environment, watched together with the nodes, ended
//! together with us. It must never know what the command does.

use std::ffi::OsString;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use nix::libc::{SI_KERNEL, SIGINT, SIGQUIT};
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, getsid};
use signal_hook::iterator::SignalsInfo;
use signal_hook::iterator::exfiltrator::WithRawSiginfo;
use tokio::process::{Child, Command};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::timeout;

use super::home::{Home, VARIABLE};
use super::process::{self, Process};
use super::signals::{End, Ends, ignores_hangup};
use super::watch::{Change, Watch};
use super::{ClusterState, Died, Service, start};
use crate::os::end_with_us;

/// How long a command may take to end after an interrupt before it is told more firmly.
const PATIENCE: Duration = Duration::from_secs(3);
/// So often those are killed that the killed ones have started meanwhile.
const KILL_ROUNDS_MAX: usize = 5;

/// How the command ended.
#[derive(Debug)]
pub struct Ended {
    /// As a shell gives it: the exit code, or 128 and the signal's number.
    pub code: u8,
    /// The nodes that died while the command ran, though nobody killed them with `klog cluster kill`.
    pub died: Vec<Died>,
}

/// Runs `words` with the cluster's brokers in `KLOG_BROKERS` and `BOOTSTRAP_SERVERS`, its state's folder in `KLOG_CLUSTER`, and a link to
/// `program` first in `PATH`, so that `klog` is this klog and `klog cluster kill 1` means this cluster. `died` hears soon of a node that ends
/// meanwhile. The signals of `ends` end the command, not us; what ^C at a terminal means is up to the command alone. Where it fails
/// after a signal, what it has started ends with it.
pub async fn run(
    home: &Home,
    state: &ClusterState,
    program: &Path,
    words: &[OsString],
    ends: &mut Ends,
    died: impl Fn(&Died),
) -> io::Result<Ended> {
    let mut words = words.iter();
    let Some(name) = words.next() else {
        return Err(io::Error::from(io::ErrorKind::InvalidInput));
    };
    let brokers = state.brokers();
    let mut watch = Watch::new(home, state);
    let mut interrupts = SignalsInfo::<WithRawSiginfo>::new([SIGINT])?;
    // ^\ is the command's, too: a JVM shows its threads, and goes on.
    let (mut quits, mut quit) = (SignalsInfo::<WithRawSiginfo>::new([SIGQUIT])?, signal(SignalKind::quit())?);
    // Where our caller has that ignored, the system would keep no exit code for us.
    let _children = signal(SignalKind::child())?;
    let mut command = Command::new(name);
    end_with_us(command.as_std_mut());
    command.envs(home.services().into_iter().filter_map(|status| Some((status.service.url_variable(), status.url?))));
    // An inherited value would send klog's own commands to another registry.
    if home.service_url(Service::Registry).is_some() {
        command.env_remove("KLOG_SCHEMA_REGISTRY_URL");
    }
    command.envs(["KLOG_JAVA_PROPERTIES", "KLOG_LIBRDKAFKA_PROPERTIES"].into_iter().zip(state.client_files().into_iter().flatten()));
    command.envs(state.exposed_brokers().map(|brokers| ("KLOG_EXPOSED_BROKERS", brokers)));
    let mut child = command
        .args(words)
        .env("KLOG_BROKERS", &brokers)
        .env("BOOTSTRAP_SERVERS", &brokers)
        .env(VARIABLE, home.folder())
        .env("PATH", path_with(&link_to(program, home)?))
        .kill_on_drop(true)
        .spawn()?;
    let mut ended = Ended { code: 0, died: Vec::new() };
    let note = |changes: Vec<Change>, ended: &mut Ended| {
        for change in changes {
            if let Change::Died(found) = change {
                died(&found);
                ended.died.push(found);
            }
        }
    };
    let signal_came = ends.has_come()?;
    let mut was_told = false;
    let status = loop {
        tokio::select! {
            status = child.wait() => {
                // Both may have ended since we looked last.
                note(watch.look(), &mut ended);
                break status?;
            }
            changes = watch.changes() => note(changes, &mut ended),
            _ = quit.recv() => {
                let is_ours_alone = quits.pending().last().is_some_and(|sent| sent.si_code != SI_KERNEL);
                if let Some(id) = child.id().filter(|_| is_ours_alone) {
                    let _ = kill(Pid::from_raw(id.cast_signed()), Signal::SIGQUIT);
                }
            }
            asked = ends.next() => {
                // The command has got it, too, and may go on, as an interpreter does, or take its time to clean up.
                if asked == End::Interrupt && interrupts.pending().last().is_some_and(|sent| sent.si_code == SI_KERNEL) {
                    continue;
                }
                // It may have been sent to the command as well, so it is not sent again: twice means "at once" to many programs.
                let first = (asked != End::Interrupt).then_some(Signal::SIGTERM);
                was_told = true;
                break end(&mut child, first).await?;
            }
        }
    };
    // One that ends well after a ^C has dealt with it, and with what it has started.
    if was_told || signal_came.load(Ordering::SeqCst) && !status.success() {
        end_orphans(home).await;
    }
    Ok(Ended { code: code_of(status), ..ended })
}

/// A shell that is told to end tells nobody, and its clients would wait for good for a cluster that is gone. Daemons and nodes, which have left
/// our session, are meant to stay, and so is what ignores SIGHUP, as most programs under `nohup` do.
async fn end_orphans(home: &Home) {
    let stays = |pid: Pid| getsid(Some(pid)) != getsid(None) || ignores_hangup(pid) && !ignores_hangup(Pid::this());
    // Looked for anew each time: a script that has heard of nothing goes on starting others.
    let orphans = || -> Vec<Process> {
        process::started_with(VARIABLE, home.folder()).filter(|pid| !stays(Pid::from_raw(*pid))).filter_map(Process::of).collect()
    };
    // They may have had the signal too, and be cleaning up.
    wait_for_all(&orphans()).await;
    let told = orphans();
    // One that is gone already is what was wanted.
    told.iter().for_each(|orphan| _ = orphan.signal(rustix::process::Signal::TERM));
    wait_for_all(&told).await;
    std::iter::repeat_with(orphans).take(KILL_ROUNDS_MAX).take_while(|left| !left.is_empty()).for_each(|left| start::kill(&left));
}

async fn wait_for_all(processes: &[Process]) {
    let deadline = Instant::now() + PATIENCE;
    for process in processes {
        process.gone(deadline.saturating_duration_since(Instant::now())).await;
    }
}

/// Ends the command: by what it got already or gets now, after a while by SIGTERM, then by SIGKILL.
async fn end(child: &mut Child, first: Option<Signal>) -> io::Result<ExitStatus> {
    for tell in [first, Some(Signal::SIGTERM)] {
        if let (Some(signal), Some(pid)) = (tell, child.id()) {
            // It may have ended meanwhile, which is what was wanted.
            kill(Pid::from_raw(pid.cast_signed()), signal).unwrap_or_default();
        }
        if let Ok(status) = timeout(PATIENCE, child.wait()).await {
            return status;
        }
    }
    child.kill().await?;
    child.wait().await
}

fn code_of(status: ExitStatus) -> u8 {
    let code = status.code().unwrap_or_else(|| 128 + status.signal().unwrap_or_default());
    u8::try_from(code).unwrap_or(1)
}

/// A folder that has nothing but `klog`: that of the program itself may have a `python`, say, which is not the one that the command means.
fn link_to(program: &Path, home: &Home) -> io::Result<PathBuf> {
    let folder = home.folder().join("bin");
    std::fs::create_dir(&folder)?;
    std::os::unix::fs::symlink(program, folder.join("klog")).map(|()| folder)
}

fn path_with(folder: &Path) -> OsString {
    let mut folders = vec![folder.to_owned()];
    if let Some(path) = std::env::var_os("PATH") {
        folders.extend(std::env::split_paths(&path));
    }
    // Only a folder with a colon in its name cannot be joined; then PATH stays as it is.
    std::env::join_paths(folders).unwrap_or_else(|_| std::env::var_os("PATH").unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_are_those_of_a_shell() {
        assert_eq!(code_of(ExitStatus::from_raw(0)), 0);
        assert_eq!(code_of(ExitStatus::from_raw(7 << 8)), 7);
        assert_eq!(code_of(ExitStatus::from_raw(9)), 137);
    }

    #[test]
    fn the_folder_of_klog_comes_first() {
        let path = path_with(Path::new("/opt/x")).into_string().unwrap_or_default();
        assert!(path == "/opt/x" || path.starts_with("/opt/x:"), "{path}");
    }
}
