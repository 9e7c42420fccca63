//! Runs a jq expression in a child process with an empty environment and limits on memory, time and
//! output.
//!
//! Both directions carry frames with a big-endian `u32` length. The first request is a [`WorkerParams`], and
//! its response is the expression's [`Needs`] or an error message. Each further request is a batch
//! of records, and its response has an [`Evaluated`] for each. All but the records are JSON.

use std::io::{self, Read, Write};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use rustix::process::Resource;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, Command};

use super::error::ScanError;
use crate::os::sys;
use crate::records::jq::{JqFilter, JqInput, JqResult};
use crate::records::jsonl::Embed;
use crate::records::record::{BatchMetadata, HeaderView, LogOffsets, RecordView};
use crate::tools::read::pipeline::{
    Expression, Need, Needs, OnError, PipelineError, PipelineErrorKind, Problem,
};

/// The `argv[0]` with which the binary must call [`run_jq_worker`].
pub const JQ_WORKER_NAME: &str = "klog-jq-worker";
/// The name of the expression in messages.
pub const EXPRESSION_NAME: &str = "the jq expression";

const EMBEDS: [Embed; 4] = [Embed::Nothing, Embed::Key, Embed::Value, Embed::Both];
/// The length of a null field. Kafka's lengths are 31-bit numbers.
const NULL_LEN: u32 = u32::MAX;
const MEMORY_BYTES_MAX: u64 = 256 << 20;
const STACK_BYTES_MAX: u64 = 8 << 20;
const RESPONSE_BYTES_MAX: usize = 4 << 20;
const START_TIMEOUT: Duration = Duration::from_secs(20);
const BATCH_TIMEOUT: Duration = Duration::from_secs(5);

/// The job of a worker.
#[derive(Serialize, Deserialize)]
pub struct WorkerParams {
    pub code: String,
    /// Whether the expression only selects.
    pub is_condition: bool,
    pub on_error: OnError,
    /// The need for a key that the results only pass on.
    pub shown_key: Need,
}

/// The outcome of the expression for one record.
#[derive(Serialize, Deserialize)]
pub struct Evaluated {
    pub outcome: Result<Outcome, Failure>,
    pub problems: Vec<Problem>,
}

#[derive(Serialize, Deserialize)]
pub enum Outcome {
    Dropped,
    /// The condition holds, or the only result is the input, as with `select`.
    Unchanged,
    /// One line of JSON for each result.
    Results(String),
}

/// The kinds of [`PipelineError`] that an expression has, with the message.
#[derive(Serialize, Deserialize)]
pub enum Failure {
    Unreadable(String),
    Edits(String),
    Failed { message: String, is_catchable: bool },
}

impl From<PipelineError> for Failure {
    fn from(PipelineError { kind, message }: PipelineError) -> Failure {
        if matches!(kind, PipelineErrorKind::Unreadable(_)) {
            Failure::Unreadable(message)
        } else if matches!(kind, PipelineErrorKind::Edits) {
            Failure::Edits(message)
        } else {
            let is_catchable =
                matches!(kind, PipelineErrorKind::Expression { is_catchable: true, .. });
            Failure::Failed { message, is_catchable }
        }
    }
}

impl From<Failure> for PipelineError {
    fn from(failure: Failure) -> PipelineError {
        let (kind, message) = match failure {
            Failure::Unreadable(message) => (PipelineErrorKind::Unreadable("value"), message),
            Failure::Edits(message) => (PipelineErrorKind::Edits, message),
            Failure::Failed { message, is_catchable } => {
                (PipelineErrorKind::Expression { name: EXPRESSION_NAME, is_catchable }, message)
            }
        };
        PipelineError { kind, message }
    }
}

/// The child process. Dropping it kills the process.
pub struct Sandbox(Child);

impl Sandbox {
    /// Starts a worker, and returns what it needs decoded. The worker also compiles the expression,
    /// so that it sees no environment.
    pub async fn start(program: &Path, job: &WorkerParams) -> Result<(Sandbox, Needs), ScanError> {
        let mut command = Command::new(program);
        command.arg0(JQ_WORKER_NAME).env_clear().kill_on_drop(true);
        let child =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn();
        let mut sandbox = Sandbox(child.map_err(|error| {
            ScanError::Internal(format!("cannot run {}: {error}", program.display()))
        })?);
        let request = serde_json::to_vec(job).expect("a job has only plain fields");
        let response = sandbox.exchange(&request, START_TIMEOUT).await?;
        let needs: Result<Needs, String> = parse_response(&response)?;
        Ok((sandbox, needs.map_err(ScanError::Invalid)?))
    }

    /// Evaluates the records that [`write_record`] has added to `batch`.
    pub async fn run(&mut self, batch: &[u8]) -> Result<Vec<Evaluated>, ScanError> {
        parse_response(&self.exchange(batch, BATCH_TIMEOUT).await?)
    }

    async fn exchange(&mut self, request: &[u8], timeout: Duration) -> Result<Vec<u8>, ScanError> {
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
            Ok(Err(_)) => format!("it needed more than {} MiB of memory", MEMORY_BYTES_MAX >> 20),
            Err(_) => {
                format!("it ran for more than {} s on one batch of records", timeout.as_secs())
            }
        };
        Err(ScanError::Invalid(format!("the jq expression was stopped: {reason}")))
    }
}

/// Serves a scan's requests on stdin and stdout, after limiting the resources of this process.
pub fn run_jq_worker() -> io::Result<()> {
    // An endless loop must end even if the parent is killed.
    sys::confine_worker(MEMORY_BYTES_MAX)?;
    for (resource, limit) in
        [(Resource::Stack, STACK_BYTES_MAX), (Resource::Core, 0), (Resource::Nofile, 0)]
    {
        sys::lower_limit(resource, limit)?;
    }
    let job: WorkerParams = serde_json::from_slice(&read_frame()?)?;
    let parsed = Expression::parse(EXPRESSION_NAME, &job.code, job.on_error);
    let needs = match &parsed {
        Ok(expression) if job.is_condition => Ok(expression.condition_needs()),
        Ok(expression) => Ok(expression.needs_showing(job.shown_key)),
        Err(error) => Err(&error.message),
    };
    write_frame(&serde_json::to_vec(&needs)?)?;
    let Ok(expression) = parsed else { return Ok(()) };
    let identity = JqFilter::parse(".").map_err(io::Error::other)?;
    loop {
        let batch = read_frame()?;
        let mut rest = batch.as_slice();
        let mut response = Vec::new();
        while let Some(fields) = take_field(&mut rest) {
            let mut headers = Vec::new();
            let (view, embed) = read_record(fields, &mut headers)
                .ok_or_else(|| io::Error::other("malformed record"))?;
            let mut problems = Vec::new();
            let outcome = if job.is_condition {
                let holds = expression.holds(&view, embed, &mut problems);
                holds.map(|holds| if holds { Outcome::Unchanged } else { Outcome::Dropped })
            } else {
                let results = expression.evaluate(&view, &mut problems, |filter| {
                    filter.run(&JqInput::new(&view, embed))
                });
                results.map(|results| outcome_of(&results, &identity, &view, embed))
            };
            response.push(Evaluated { outcome: outcome.map_err(Failure::from), problems });
        }
        write_frame(&serde_json::to_vec(&response)?)?;
    }
}

fn outcome_of(
    results: &[JqResult],
    identity: &JqFilter,
    view: &RecordView<'_>,
    embed: Embed,
) -> Outcome {
    let is_input = |result: &JqResult| {
        result.json().starts_with(b"{\"topic\":")
            && identity
                .run(&JqInput::new(view, embed))
                .is_ok_and(|input| input[0].json() == result.json())
    };
    match results {
        [] => Outcome::Dropped,
        [result] if is_input(result) => Outcome::Unchanged,
        _ => {
            let lines = results.iter().map(|result| String::from_utf8_lossy(result.json()));
            Outcome::Results(Vec::from_iter(lines).join("\n"))
        }
    }
}

/// Appends what an expression can see of a record: a field that holds one field for each part.
pub fn write_record(batch: &mut Vec<u8>, view: &RecordView<'_>, embed: Embed) {
    let numbers = [
        view.partition.into(),
        view.offset,
        view.timestamp,
        view.batch.leader_epoch.into(),
        view.batch.log_append_time.into(),
        EMBEDS.iter().take_while(|known| **known != embed).count() as i64,
    ];
    let numbers = numbers.map(i64::to_be_bytes);
    let parts = [Some(numbers.as_flattened()), Some(view.topic.as_bytes()), view.key, view.value];
    let headers = view.headers.iter().flat_map(|header| [Some(header.name), header.value]);
    let mut fields = Vec::new();
    for field in parts.into_iter().chain(headers) {
        put_field(&mut fields, field);
    }
    put_field(batch, Some(&fields));
}

fn read_record<'v, 'r: 'v>(
    mut fields: &'r [u8],
    headers: &'v mut Vec<HeaderView<'r>>,
) -> Option<(RecordView<'v>, Embed)> {
    let (numbers, _) = take_field(&mut fields)?.as_chunks::<8>();
    let [partition, offset, timestamp, leader_epoch, log_append_time, embed] =
        <[[u8; 8]; 6]>::try_from(numbers).ok()?.map(i64::from_be_bytes);
    let topic = str::from_utf8(take_field(&mut fields)?).ok()?;
    let key = take_field(&mut fields);
    let value = take_field(&mut fields);
    while let Some(name) = take_field(&mut fields) {
        headers.push(HeaderView { name, value: take_field(&mut fields) });
    }
    let batch = BatchMetadata {
        leader_epoch: leader_epoch.try_into().ok()?,
        log_append_time: log_append_time != 0,
        ..BatchMetadata::default()
    };
    let view = RecordView {
        topic,
        partition: partition.try_into().ok()?,
        offset,
        timestamp,
        batch,
        key,
        value,
        headers,
        offsets: LogOffsets::default(),
        index: 0,
    };
    Some((view, *EMBEDS.get(usize::try_from(embed).ok()?)?))
}

fn put_field(out: &mut Vec<u8>, field: Option<&[u8]>) {
    out.extend(field.map_or(NULL_LEN, |bytes| bytes.len() as u32).to_be_bytes());
    out.extend_from_slice(field.unwrap_or_default());
}

/// Removes the first field of `rest`. Returns `None` if it is null, or if there is none.
fn take_field<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (len, after_len) = rest.split_first_chunk()?;
    *rest = after_len;
    match u32::from_be_bytes(*len) {
        NULL_LEN => None,
        len => rest.split_off(..len as usize),
    }
}

fn parse_response<T: DeserializeOwned>(response: &[u8]) -> Result<T, ScanError> {
    serde_json::from_slice(response).map_err(|error| ScanError::Internal(error.to_string()))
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
