//! Leaves a process that moves a group back if its reader fails only after klog has exited.
//!
//! A parent such as `timeout` keeps the pipe open until klog exits, and a program such as `gzip`
//! writes its output only at the end of its input. So klog starts its own command line again, as a
//! process that waits for the reader. That process connects in advance, because the shell starts the
//! next command as soon as the reader has ended.

use std::collections::BTreeMap;
use std::ffi::CString;
use std::io::{self, PipeReader, PipeWriter, Write as _};
use std::os::fd::{AsFd as _, AsRawFd as _};
use std::os::unix::ffi::OsStringExt as _;
use std::time::Duration;

use klog::internal::os::sys;
use klog::types::{Offset, TopicPartition};
use nix::spawn::{PosixSpawnAttr, PosixSpawnFileActions, PosixSpawnFlags, posix_spawn};
use nix::sys::signal::{SigSet, Signal, kill};
use nix::unistd::Pid;

use super::pipeline::Pipeline;

/// Makes `klog consume` a watcher. Its value identifies the pipe.
pub const VARIABLE: &str = "KLOG_WATCHED_PIPE";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

pub type Offsets = BTreeMap<TopicPartition, Offset>;
/// What the watcher reads from stdin: whether a termination signal is a normal end for the reader,
/// and where the run started.
pub type Task = (bool, Vec<(String, i32, i64)>);

/// A watcher that has no task yet. Dropping it kills the process.
pub struct Watcher {
    pid: Option<Pid>,
    input: PipeWriter,
    /// Becomes readable once the process has connected, or has failed to.
    ready: PipeReader,
    is_following: bool,
}

impl Watcher {
    pub fn start(pipeline: &Pipeline, is_following: bool) -> io::Result<Watcher> {
        let (stdin, input) = io::pipe()?;
        let (ready, stdout) = io::pipe()?;
        let stderr = pipeline.outside_stderr()?;
        let mut files = PosixSpawnFileActions::init()?;
        for (target, stream) in (0..).zip([stdin.as_fd(), stdout.as_fd(), stderr.as_fd()]) {
            files.add_dup2(stream.as_raw_fd(), target)?;
        }
        // An inherited descriptor may be the pipe itself, or hold a lock.
        for inherited in sys::inheritable_descriptors()?.into_iter().filter(|it| *it > 2) {
            files.add_close(inherited)?;
        }
        let mut attributes = PosixSpawnAttr::init()?;
        attributes.set_sigmask(&SigSet::empty())?;
        attributes.set_flags(sys::SPAWN_SESSION | PosixSpawnFlags::POSIX_SPAWN_SETSIGMASK)?;

        let args = std::env::args_os().map(|arg| CString::new(arg.into_vec()));
        let args = args.collect::<Result<Vec<_>, _>>()?;
        let pipe = (VARIABLE.into(), pipeline.input().unwrap_or_default().to_string().into());
        let variables = std::env::vars_os()
            .chain([pipe])
            .map(|(name, value)| CString::new([name.into_vec(), value.into_vec()].join(&b'=')));
        let variables = variables.collect::<Result<Vec<_>, _>>()?;
        let pid = posix_spawn(&std::env::current_exe()?, &files, &attributes, &args, &variables)?;
        Ok(Watcher { pid: Some(pid), input, ready, is_following })
    }

    /// Has the process move the group back to `starts` if the reader fails. The process reports its
    /// own errors.
    pub fn hand_over(mut self, starts: &Offsets) {
        let starts =
            starts.iter().map(|(tp, at)| (tp.topic.to_string(), tp.partition.get(), at.get()));
        let task: Task = (self.is_following, starts.collect());
        if let Ok(Some(_)) = sys::wait_readable(&[self.ready.as_fd()], Some(CONNECT_TIMEOUT)) {
            let _ = self.input.write_all(serde_json::json!(task).to_string().as_bytes());
            self.pid = None;
        }
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        if let Some(pid) = self.pid {
            let _ = kill(pid, Signal::SIGKILL);
        }
    }
}
