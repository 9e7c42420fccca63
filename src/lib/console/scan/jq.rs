//! Runs a jq expression in a child process with an empty environment and limits on memory, time and
//! output.
//!
//! Both directions carry frames with a big-endian `u32` length. The first request is the
//! expression, and its response is an error message or empty. Each further request is a batch of
//! JSON lines, and its response is a JSON array of [`JqOutcome`].

use std::io::{self, Read, Write};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use rustix::process::Resource;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, Command};

use crate::console::error::{PageError, Result};
use crate::os::sys;
use crate::records::jq::JqFilter;

/// The `argv[0]` with which `klog console` must call [`run_jq_worker`].
pub const JQ_WORKER_NAME: &str = "klog-jq-worker";

const MEMORY_BYTES_MAX: u64 = 256 << 20;
const STACK_BYTES_MAX: u64 = 8 << 20;
const RESPONSE_BYTES_MAX: usize = 4 << 20;
const START_TIMEOUT: Duration = Duration::from_secs(20);
const BATCH_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Serialize, Deserialize)]
pub enum JqOutcome {
    /// The expression has no result.
    Dropped,
    /// The only result is the input, as with `select`.
    Unchanged,
    /// One line of JSON for each result.
    Results(String),
    Failed(String),
}

/// The child process. Dropping it kills the process.
pub struct JqWorker(Child);

impl JqWorker {
    /// Starts a worker. It also compiles the expression, because deep nesting overflows the
    /// parser's stack.
    pub async fn start(program: &Path, code: &str) -> Result<JqWorker> {
        let mut command = Command::new(program);
        command.arg0(JQ_WORKER_NAME).arg("console").env_clear().kill_on_drop(true);
        let child =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn();
        let mut worker = JqWorker(child.map_err(|error| {
            PageError::internal(format!("cannot run {}: {error}", program.display()))
        })?);
        let error = worker.exchange(code.as_bytes(), START_TIMEOUT).await?;
        if error.is_empty() {
            Ok(worker)
        } else {
            Err(PageError::invalid(String::from_utf8_lossy(&error)))
        }
    }

    pub async fn run(&mut self, lines: &[u8]) -> Result<Vec<JqOutcome>> {
        let response = self.exchange(lines, BATCH_TIMEOUT).await?;
        serde_json::from_slice(&response).map_err(PageError::internal)
    }

    async fn exchange(&mut self, request: &[u8], timeout: Duration) -> Result<Vec<u8>> {
        let (stdin, stdout) =
            self.0.stdin.as_mut().zip(self.0.stdout.as_mut()).expect("both are piped");
        let exchange = async {
            stdin.write_u32(u32::try_from(request.len()).map_err(io::Error::other)?).await?;
            stdin.write_all(request).await?;
            let len = stdout.read_u32().await? as usize;
            if len > RESPONSE_BYTES_MAX {
                return Ok(None);
            }
            let mut response = vec![0; len];
            stdout.read_exact(&mut response).await.map(|_| Some(response))
        };

        let reason = match tokio::time::timeout(timeout, exchange).await {
            Ok(Ok(Some(response))) => return Ok(response),
            Ok(Ok(None)) => format!(
                "its results for one batch of records exceed {} MiB",
                RESPONSE_BYTES_MAX >> 20
            ),
            Ok(Err(_)) => format!(
                "it recursed too deeply or needed more than {} MiB of memory",
                MEMORY_BYTES_MAX >> 20
            ),
            Err(_) => {
                format!("it ran for more than {} s on one batch of records", timeout.as_secs())
            }
        };
        Err(PageError::invalid(format!("the jq expression was stopped: {reason}")))
    }
}

/// Serves the console's jq requests on stdin and stdout, after limiting the resources of this
/// process.
pub fn run_jq_worker() -> io::Result<()> {
    // An endless loop must end even if the console is killed.
    sys::confine_worker(MEMORY_BYTES_MAX)?;
    for (resource, limit) in
        [(Resource::Stack, STACK_BYTES_MAX), (Resource::Core, 0), (Resource::Nofile, 0)]
    {
        sys::lower_limit(resource, limit)?;
    }
    let code = read_frame()?;
    let filter = match JqFilter::parse(&String::from_utf8_lossy(&code)) {
        Ok(filter) => filter,
        Err(error) => return write_frame(PageError::from(error).message.as_bytes()),
    };
    let identity = JqFilter::parse(".").map_err(io::Error::other)?;
    write_frame(b"")?;
    loop {
        let batch = read_frame()?;
        let outcomes: Vec<_> = String::from_utf8_lossy(&batch)
            .lines()
            .map(|line| evaluate(&filter, &identity, line))
            .collect();
        write_frame(&serde_json::to_vec(&outcomes)?)?;
    }
}

fn evaluate(filter: &JqFilter, identity: &JqFilter, input: &str) -> JqOutcome {
    let run = |filter: &JqFilter| {
        let results = filter.run_json(input.as_bytes())?;
        Ok(results
            .iter()
            .map(|result| String::from_utf8_lossy(result.json()))
            .collect::<Vec<_>>()
            .join("\n"))
    };
    match run(filter) {
        Err(reason) => JqOutcome::Failed(reason),
        Ok(lines) if lines.is_empty() => JqOutcome::Dropped,
        // jq normalizes escapes, so an unchanged record can differ from its input text.
        Ok(lines)
            if lines == input
                || (lines.starts_with("{\"topic\":") && run(identity).as_ref() == Ok(&lines)) =>
        {
            JqOutcome::Unchanged
        }
        Ok(lines) => JqOutcome::Results(lines),
    }
}

fn read_frame() -> io::Result<Vec<u8>> {
    let mut len = [0; 4];
    io::stdin().read_exact(&mut len)?;
    let mut frame = vec![0; u32::from_be_bytes(len) as usize];
    io::stdin().read_exact(&mut frame).map(|()| frame)
}

fn write_frame(frame: &[u8]) -> io::Result<()> {
    let mut stdout = io::stdout().lock();
    stdout.write_all(&u32::try_from(frame.len()).map_err(io::Error::other)?.to_be_bytes())?;
    stdout.write_all(frame)?;
    stdout.flush()
}
