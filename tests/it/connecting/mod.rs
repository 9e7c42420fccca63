//! Clusters behind tunnels, and credentials from commands, from AWS and from OAuth providers.

mod commands;
mod kerberos;
mod msk;
mod registry;
mod secrets;
mod targets;
mod tunnels;

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use crate::support::consume_process::ConsumeProcess;
use crate::support::sandbox::{CommandOutput, Sandbox};

/// A user's home directory, in which klog runs.
struct User(Sandbox);

impl User {
    fn new() -> User {
        User(Sandbox::new())
    }

    /// Splits `line` like a shell. Leading `NAME=VALUE` words are the environment, and nothing else
    /// is inherited.
    ///
    /// `PATH` has only the home directory, so that a real AWS CLI never runs.
    fn command(&self, line: &str) -> Command {
        let words = shlex::split(line).unwrap();
        let home = self.0.dir.path();
        let (variables, arguments) =
            words.split_at(words.iter().position(|word| !word.contains('=')).unwrap());
        let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
        command
            .args(arguments)
            .current_dir(home)
            .stdin(Stdio::null())
            .env_clear()
            .env("HOME", home)
            .env("PATH", home);
        command.envs(variables.iter().filter_map(|variable| variable.split_once('=')));
        command
    }

    /// Every secret in these tests contains `s3cret`.
    #[track_caller]
    fn run(&self, line: &str) -> CommandOutput {
        let output = CommandOutput::from_output(&self.command(line).output().unwrap());
        assert!(
            !output.stdout.contains("s3cret") && !output.stderr.contains("s3cret"),
            "{line}: {output:?}"
        );
        output
    }

    #[track_caller]
    fn ok(&self, line: &str) -> String {
        self.run(line).assert_success().stdout
    }

    /// Starts a command, and returns it with its first line of output. That is empty if the command
    /// failed.
    fn spawn(&self, line: &str) -> (ConsumeProcess, String) {
        let mut child =
            self.command(line).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let mut process =
            ConsumeProcess { stdout: BufReader::new(child.stdout.take().unwrap()), child };
        let mut first = String::new();
        process.stdout.read_line(&mut first).unwrap();
        (process, first)
    }

    fn write(&self, name: &str, text: &str) {
        fs::create_dir_all(self.0.path(name).parent().unwrap()).unwrap();
        fs::write(self.0.path(name), text).unwrap();
    }

    /// Installs a shell script as the program `name`. It logs its arguments for
    /// [`User::take_runs`].
    fn install(&self, name: &str, script: &str) {
        self.write(
            "script",
            &format!("#!/bin/sh\nPATH=/usr/bin:/bin\necho \"$*\" >> runs\n{script}\n"),
        );
        // If a concurrent test forks while this process has the program open for writing, running
        // it fails with ETXTBSY.
        assert!(
            Command::new("install")
                .args(["script", name])
                .current_dir(self.0.dir.path())
                .status()
                .unwrap()
                .success()
        );
    }

    /// Returns the arguments of each run of an installed program since the last call.
    fn take_runs(&self) -> Vec<String> {
        let runs = fs::read_to_string(self.0.path("runs")).unwrap_or_default();
        self.write("runs", "");
        runs.lines().map(str::to_owned).collect()
    }
}

/// Returns the status and the body of a GET request.
fn http_get(url: &str, authorization: &str) -> (u16, String) {
    let agent =
        ureq::Agent::config_builder().proxy(None).http_status_as_error(false).build().new_agent();
    let mut response = agent
        .get(url)
        .header("authorization", authorization)
        .header("accept", "text/html")
        .call()
        .unwrap();
    (response.status().as_u16(), response.body_mut().read_to_string().unwrap())
}
