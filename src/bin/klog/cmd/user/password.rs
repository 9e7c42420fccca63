//! Reads a new password from stdin, the environment or a terminal prompt without echo.

use std::io::{self, BufRead, IsTerminal, Write};
use std::os::fd::AsFd;

use klog::internal::types::text::trim_boms;
use nix::sys::signal::{SigSet, SigmaskHow, Signal};
use nix::sys::termios::{
    LocalFlags, SetArg, SpecialCharacterIndices, Termios, tcgetattr, tcsetattr,
};

use crate::error::{Code, Failure};
use crate::process::signals;

const PASSWORD_VARIABLE: &str = "KLOG_NEW_PASSWORD";

/// Reads a new password. A prompt asks twice. `from_stdin` is the value of `--password-stdin`, or
/// `None` if the subcommand has no such flag.
pub fn new_password(user: &str, from_stdin: Option<bool>) -> Result<String, Failure> {
    let password = if from_stdin == Some(true) {
        read_stdin_line()?
    } else if let Ok(password) = std::env::var(PASSWORD_VARIABLE) {
        password
    } else if io::stdin().is_terminal() && io::stderr().is_terminal() {
        let password = prompt(&format!("New password for {user}: "))?;
        let retyped = prompt("Retype password: ")?;
        if retyped != password {
            return Err(Failure::failed(
                Code::Password,
                "passwords do not match; nothing was changed",
            ));
        }
        password
    } else {
        let message = format!("cannot prompt for the password of '{user}': no terminal");
        let flag = if from_stdin.is_some() { ", or use --password-stdin" } else { "" };
        let hint = format!("set {PASSWORD_VARIABLE} in the environment{flag}");
        return Err(Failure::failed(Code::Password, message).hint(hint));
    };

    if password.is_empty() {
        return Err(Failure::failed(Code::Password, format!("the password for '{user}' is empty")));
    }
    Ok(password)
}

fn read_stdin_line() -> Result<String, Failure> {
    let mut line = String::new();
    io::stdin().lock().read_line(&mut line).map_err(read_error)?;
    Ok(trim_boms(&line).trim_end_matches(['\r', '\n']).to_owned())
}

fn read_error(error: io::Error) -> Failure {
    Failure::failed(Code::Password, format!("cannot read the password from stdin: {error}"))
}

/// Prompts on the terminal with echo off.
fn prompt(question: &str) -> Result<String, Failure> {
    // Turn echo off before printing the prompt. Otherwise an immediate answer would be echoed and
    // then discarded.
    let guard = EchoGuard::new();
    let _ = write!(io::stderr(), "{question}");
    let _ = io::stderr().flush();
    let line = guard.wait_for_line().and_then(|()| read_terminal_line());
    let is_interrupted = line.as_ref().is_ok_and(|line| guard.is_ended_by_interrupt(line));
    drop(guard);
    let _ = writeln!(io::stderr());

    if is_interrupted {
        signals::send_to_foreground(Signal::SIGINT);
        return Err(Failure::interrupted("interrupted; nothing was changed"));
    }
    let line = line
        .and_then(|line| String::from_utf8(line).map_err(io::Error::other))
        .map_err(read_error)?;
    let password = line.trim_end_matches(['\r', '\n']);
    if password.contains(|letter: char| letter.is_control() && letter != '\t') {
        return Err(Failure::failed(
            Code::Password,
            "the password contains a control character (such as ^Z or an arrow key); nothing was \
             changed",
        )
        .hint("type it again, or pipe in a password that needs such characters"));
    }
    Ok(password.to_owned())
}

/// Reads once. In canonical mode that returns one line, whichever character ended it.
fn read_terminal_line() -> io::Result<Vec<u8>> {
    let mut stdin = io::stdin().lock();
    let line = stdin.fill_buf()?.to_vec();
    stdin.consume(line.len());
    Ok(line)
}

/// Turns off the terminal's echo until it is dropped.
///
/// A signal would kill the process before echo is restored. So Ctrl-C only ends the line, and
/// SIGINT and SIGTERM are blocked.
struct EchoGuard {
    saved: Option<Termios>,
    saved_mask: Option<SigSet>,
}

impl EchoGuard {
    fn new() -> EchoGuard {
        let saved_mask = EchoGuard::blocked_signals().thread_swap_mask(SigmaskHow::SIG_BLOCK).ok();
        let stdin = io::stdin();
        let saved = tcgetattr(stdin.as_fd()).ok();
        if let Some(saved) = &saved {
            let mut silent = saved.clone();
            silent.local_flags.remove(LocalFlags::ECHO | LocalFlags::ISIG);
            silent.control_chars[SpecialCharacterIndices::VEOL as usize] =
                EchoGuard::interrupt_key(saved);
            let _ = tcsetattr(stdin.as_fd(), SetArg::TCSAFLUSH, &silent);
        }
        EchoGuard { saved, saved_mask }
    }

    fn blocked_signals() -> SigSet {
        Signal::SIGTERM | Signal::SIGINT
    }

    /// Waits for a line, or fails if a signal arrives first. The signal is delivered when the guard
    /// is dropped.
    fn wait_for_line(&self) -> io::Result<()> {
        klog::internal::os::sys::wait_readable_unless(
            io::stdin().as_fd(),
            &EchoGuard::blocked_signals(),
        )
    }

    fn interrupt_key(saved: &Termios) -> u8 {
        saved.control_chars[SpecialCharacterIndices::VINTR as usize]
    }

    fn is_ended_by_interrupt(&self, line: &[u8]) -> bool {
        self.saved
            .as_ref()
            .is_some_and(|saved| line.last() == Some(&EchoGuard::interrupt_key(saved)))
    }
}

impl Drop for EchoGuard {
    fn drop(&mut self) {
        if let Some(saved) = &self.saved {
            let _ = tcsetattr(io::stdin().as_fd(), SetArg::TCSANOW, saved);
        }
        if let Some(mask) = &self.saved_mask {
            let _ = mask.thread_set_mask();
        }
    }
}
