//! Runs a program that prints a secret: the user's password command, or the AWS CLI.

use std::fmt;
use std::io::{self, Read};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use nix::sys::signal::{SigSet, SigmaskHow};

use super::cache::{FetchError, Issued, Secret, SecretCache};
use super::error::{no_token, sanitize};
use super::jwt::jwt_lifetime;
use crate::client::{ClientError, CredentialFailure};
use crate::security::Password;

const OUTPUT_BYTES_MAX: usize = 1 << 20;
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Longer than a client retries its first connection, so that a user who cancels a prompt is not
/// asked again.
const FAILURE_BACKOFF: Duration = Duration::from_secs(5);
/// The program would get these as arguments, which is never what the user means.
const SHELL_OPERATORS: [&str; 6] = ["|", "||", "&&", ";", "<", ">"];

/// A program and its arguments, with the cached result. Only the program's name is shown, because
/// an argument may be a secret.
#[derive(Clone, PartialEq)]
pub struct SecretCommand {
    program: String,
    arguments: Vec<String>,
    cache: Arc<SecretCache>,
}

/// How to run a [`SecretCommand`].
pub struct Invocation {
    pub timeout: Duration,
    /// Extracts the secret and its lifetime from stdout. The error must not quote it.
    pub parse: fn(&str) -> Result<(Password, Duration), &'static str>,
    /// The cause of the error if there is no secret.
    pub failure: CredentialFailure,
}

impl SecretCommand {
    pub fn new(program: &str, arguments: Vec<String>, cache: Arc<SecretCache>) -> SecretCommand {
        SecretCommand { program: program.to_owned(), arguments, cache }
    }

    /// Splits a command line by the quoting rules of a POSIX shell, and expands nothing.
    pub fn parse(line: &str) -> Option<SecretCommand> {
        let words = shlex::split(line)
            .filter(|words| !words.iter().any(|word| SHELL_OPERATORS.contains(&word.as_str())))?;
        // A leading `NAME=VALUE` needs a shell too, and errors would show it as the program.
        let (program, arguments) = words
            .split_first()
            .filter(|(program, _)| !program.is_empty() && !program.contains('='))?;
        Some(SecretCommand::new(program, arguments.to_vec(), Arc::default()))
    }

    /// Returns the cached secret, and runs the program if that is about to expire.
    pub async fn get(
        &self,
        Invocation { timeout, parse, failure }: Invocation,
    ) -> Result<Secret, ClientError> {
        let command = self.clone();
        let source = self.to_string();
        let fetch = move || {
            let requested_at = Instant::now();
            let stdout = command.run(timeout);
            match stdout.and_then(|stdout| parse(&stdout).map_err(str::to_owned)) {
                Ok((text, lifetime)) => Ok(Issued { text, requested_at, lifetime }),
                Err(reason) => Err(FetchError {
                    retry_after: Some(FAILURE_BACKOFF),
                    ..no_token(&command.to_string(), reason).into()
                }),
            }
        };
        let secret = self.cache.get(&source, Box::new(fetch)).await;
        secret.map_err(|error| error.caused_by(failure))
    }

    /// Returns stdout, or why the program failed. Blocks.
    fn run(&self, timeout: Duration) -> Result<String, String> {
        let mut child = self.spawn().map_err(|error| format!("cannot run it: {error}"))?;
        let mut stdout = Vec::new();
        let mut stderr = Vec::new();
        let status = match wait(&mut child, timeout, [&mut stdout, &mut stderr]) {
            Ok(status) => status,
            Err(error) => {
                if child.kill().is_ok() {
                    let _ = child.wait();
                }
                return Err(error.to_string());
            }
        };
        if status.success() {
            return String::from_utf8(stdout).map_err(|_| "its output is not UTF-8".to_owned());
        }

        // A script that traces its commands repeats its output on stderr.
        let stdout = String::from_utf8_lossy(&stdout);
        let secrets = stdout.lines().map(str::trim).filter(|line| !line.is_empty());
        let stderr = secrets.fold(String::from_utf8_lossy(&stderr).into_owned(), |text, secret| {
            text.replace(secret, "…")
        });
        let message = sanitize(&Vec::from_iter(stderr.split_whitespace()).join(" "));
        let outcome = status.code().map_or_else(
            || format!("it was killed ({status})"),
            |code| format!("it exited with status {code}"),
        );
        Err(if message.is_empty() { outcome } else { format!("{outcome}: {message}") })
    }

    /// The program gets no stdin, which holds the records of `produce`. It can still prompt through
    /// the terminal.
    fn spawn(&self) -> io::Result<Child> {
        // A child inherits the signal mask, and this thread blocks all signals. Ctrl-C must reach
        // the child.
        let mask = SigSet::empty().thread_swap_mask(SigmaskHow::SIG_SETMASK)?;
        let child = Command::new(&self.program)
            .args(&self.arguments)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn();
        mask.thread_set_mask()?;
        child
    }
}

impl fmt::Display for SecretCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the command '{}'", sanitize(&self.program))
    }
}

impl fmt::Debug for SecretCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Takes the first line, because password managers print other fields after it. Anything but a JWT
/// is kept until it is rejected.
pub fn first_line(stdout: &str) -> Result<(Password, Duration), &'static str> {
    let line = stdout
        .lines()
        .next()
        .filter(|line| !line.is_empty())
        .ok_or("the first line of its output is empty")?;
    Ok((Password::new(line), jwt_lifetime(line).unwrap_or(Duration::MAX)))
}

/// Collects stdout and stderr until the child exits. It does not wait for the pipes to close,
/// because the child may have started an agent that inherited them.
fn wait(
    child: &mut Child,
    timeout: Duration,
    [stdout, stderr]: [&mut Vec<u8>; 2],
) -> io::Result<ExitStatus> {
    let started = Instant::now();
    let (mut stdout_pipe, mut stderr_pipe) =
        child.stdout.take().zip(child.stderr.take()).expect("both are piped");
    rustix::io::ioctl_fionbio(&stdout_pipe, true)?;
    rustix::io::ioctl_fionbio(&stderr_pipe, true)?;
    loop {
        let status = child.try_wait()?;
        read_available(&mut stdout_pipe, stdout)?;
        read_available(&mut stderr_pipe, stderr)?;
        if let Some(status) = status {
            return Ok(status);
        }
        if started.elapsed() >= timeout {
            return Err(io::Error::other(format!(
                "it did not finish within {} ms (sasl.command.timeout.ms)",
                timeout.as_millis()
            )));
        }
        std::thread::park_timeout(POLL_INTERVAL);
    }
}

fn read_available(pipe: &mut dyn Read, bytes: &mut Vec<u8>) -> io::Result<()> {
    match pipe.take(OUTPUT_BYTES_MAX as u64 + 1).read_to_end(bytes) {
        Err(error) if error.kind() != io::ErrorKind::WouldBlock => Err(error),
        _ if bytes.len() > OUTPUT_BYTES_MAX => {
            Err(io::Error::other(format!("it printed more than {OUTPUT_BYTES_MAX} bytes")))
        }
        _ => Ok(()),
    }
}
