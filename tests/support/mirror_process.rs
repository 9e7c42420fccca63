//! Runs `klog mirror` in the background.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::node::Node;
use super::wait::TEST_TIMEOUT;

/// A running `klog mirror --follow` process and its stderr lines.
pub struct MirrorProcess {
    pub child: Child,
    pub stderr_lines: Box<dyn Iterator<Item = String>>,
}

impl MirrorProcess {
    pub fn start(from: &str, to: &Node) -> MirrorProcess {
        let mut follower = MirrorProcess::spawn(Command::new(env!("CARGO_BIN_EXE_klog")).args([
            "mirror",
            from,
            to.address(),
            "--follow",
            "--groups",
            "g",
        ]));
        // Only some tests create the group.
        let stderr_lines =
            std::mem::replace(&mut follower.stderr_lines, Box::new(std::iter::empty()));
        let noise = ["no group in the source matches 'g'", "started mirroring"];
        follower.stderr_lines =
            Box::new(stderr_lines.filter(move |line| !noise.iter().any(|it| line.contains(it))));
        follower
    }

    pub fn spawn(command: &mut Command) -> MirrorProcess {
        let mut child = command.stderr(Stdio::piped()).spawn().unwrap();
        let (lines, (tell, message)) =
            (BufReader::new(child.stderr.take().unwrap()).lines(), mpsc::channel());
        std::thread::spawn(move || {
            lines.map_while(Result::ok).try_for_each(|line| tell.send(line))
        });
        let stderr_lines =
            Box::new(std::iter::from_fn(move || message.recv_timeout(TEST_TIMEOUT).ok()));
        MirrorProcess { child, stderr_lines }
    }

    /// Runs `meanwhile` with the mirror process stopped.
    pub fn while_stopped(&self, meanwhile: impl FnOnce()) {
        let pid = Pid::from_raw(self.child.id().cast_signed());
        kill(pid, Signal::SIGSTOP).unwrap();
        meanwhile();
        kill(pid, Signal::SIGCONT).unwrap();
    }

    #[track_caller]
    pub fn expect_stderr(&mut self, words: &str) {
        assert!(self.stderr_lines.any(|line| line.contains(words)), "it never says {words:?}");
    }
}

impl Drop for MirrorProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
