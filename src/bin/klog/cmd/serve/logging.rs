//! The log of `klog serve`: its level, its format, and a writer that never blocks the broker.

use std::io::{self, Write};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::Context as _;
use klog::internal::types::visible;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::{Layer as _, SubscriberExt as _};

use crate::error::Failure;
use crate::output::Output;

const FILTER_VARIABLE: &str = "KLOG_LOG";
const TARGETS: [&str; 7] = [
    "klog",
    "klog::broker",
    "klog::metadata",
    "klog::group",
    "klog::raft",
    "klog::registry",
    "klog::request",
];
/// Lines are dropped while this much is waiting for stderr.
const BUFFER_BYTES_MAX: usize = 1 << 20;
const FLUSH_TIMEOUT: Duration = Duration::from_millis(500);

/// Buffers log lines for a thread that writes them to stderr.
#[derive(Default)]
pub struct Log {
    is_json: bool,
    buffer: Mutex<Buffer>,
    changed: Condvar,
}

#[derive(Default)]
struct Buffer {
    lines: String,
    dropped_count: u64,
    is_writing: bool,
}

/// Returns the filter from `--log-level`, `KLOG_LOG`, or `-v` and `-q`, in that order of
/// precedence.
pub fn filter(log_level: Option<&str>, out: Output) -> Result<Targets, Failure> {
    let default = if out.verbose {
        LevelFilter::DEBUG
    } else if out.quiet {
        LevelFilter::WARN
    } else {
        LevelFilter::INFO
    };
    let (source, text) = match log_level {
        Some(text) => ("--log-level", text.to_owned()),
        None => (
            FILTER_VARIABLE,
            std::env::var_os(FILTER_VARIABLE).unwrap_or_default().to_string_lossy().into_owned(),
        ),
    };
    let level = |text: &str| match text.parse::<LevelFilter>() {
        Ok(level) if !text.is_empty() => Ok(level),
        Ok(_) | Err(_) => Err(Failure::usage(format!(
            "invalid level '{text}' in {source}: expected off, error, warn, info, debug or trace"
        ))),
    };

    let mut filter = Targets::new().with_default(default);
    for directive in text.split(',').map(str::trim).filter(|directive| !directive.is_empty()) {
        filter = match directive.split_once('=') {
            None => filter.with_default(level(directive)?),
            Some((target, text)) if TARGETS.contains(&target) => {
                filter.with_target(target, level(text)?)
            }
            Some((target, _)) => {
                return Err(Failure::usage(format!(
                    "invalid target '{target}' in {source}: expected one of {}",
                    TARGETS.join(", ")
                )));
            }
        };
    }
    Ok(filter)
}

impl Log {
    /// Starts the writer thread, and routes all events and panic messages of the process to it.
    pub fn install(filter: Targets, is_json: bool) -> anyhow::Result<Arc<Log>> {
        let log = Arc::new(Log { is_json, ..Log::default() });
        let writer = Arc::clone(&log);
        std::thread::Builder::new()
            .name("klog-log".to_owned())
            .spawn(move || writer.drain())
            .context("cannot start the log thread")?;

        let format = tracing_subscriber::fmt::layer().with_writer(Arc::clone(&log));
        let format =
            if is_json { format.json().flatten_event(true).boxed() } else { format.boxed() };
        tracing::subscriber::set_global_default(
            tracing_subscriber::registry().with(format).with(filter),
        )?;

        let flushed = Arc::clone(&log);
        std::panic::set_hook(Box::new(move |panic| {
            let backtrace = std::backtrace::Backtrace::capture();
            let backtrace = (backtrace.status() == std::backtrace::BacktraceStatus::Captured)
                .then(|| backtrace.to_string());
            let location = panic.location().map(ToString::to_string);
            let message = panic.payload_as_str().unwrap_or("no message");
            tracing::error!(
                target: "klog::broker",
                location,
                backtrace,
                "a thread panicked: {message}"
            );
            // The process may be about to abort.
            flushed.flush_briefly();
        }));
        Ok(log)
    }

    /// Waits until stderr has taken all lines, or until a short timeout.
    pub fn flush_briefly(&self) {
        drop(self.changed.wait_timeout_while(self.buffer(), FLUSH_TIMEOUT, |buffer| {
            buffer.is_writing || !buffer.lines.is_empty()
        }));
    }

    fn buffer(&self) -> MutexGuard<'_, Buffer> {
        // The buffer is valid after every statement, and the panic hook needs it.
        self.buffer.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn drain(&self) {
        loop {
            let mut buffer = self
                .changed
                .wait_while(self.buffer(), |buffer| buffer.lines.is_empty())
                .unwrap_or_else(PoisonError::into_inner);
            let Buffer { lines, dropped_count, .. } =
                std::mem::replace(&mut *buffer, Buffer { is_writing: true, ..Buffer::default() });
            drop(buffer);

            if dropped_count != 0 {
                tracing::warn!(
                    target: "klog::broker",
                    count = dropped_count,
                    "dropped log lines because stderr was not read fast enough"
                );
            }
            // There is nowhere to report that stderr is closed.
            let _ = io::stderr().write_all(lines.as_bytes());
            self.buffer().is_writing = false;
            self.changed.notify_all();
        }
    }
}

/// The subscriber writes each event in one call.
impl Write for &Log {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(event.trim_ascii_end());
        // One event is one line, whatever a client put into it. JSON is already escaped.
        let line = if self.is_json { text.into_owned() } else { visible(&text) };
        let mut buffer = self.buffer();
        if buffer.lines.len() < BUFFER_BYTES_MAX {
            buffer.lines.extend([line.as_str(), "\n"]);
        } else {
            buffer.dropped_count += 1;
        }
        if !buffer.is_writing {
            self.changed.notify_all();
        }
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
