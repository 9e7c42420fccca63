//! What every command that is left running has: `--http`, and a log line at its start and its end.

use std::io::ErrorKind;
use std::sync::OnceLock;
use std::time::Instant;

use klog::internal::os::bind_listener;
use klog::internal::tools::Side;
use klog::internal::tools::admin::service;

use crate::error::Failure;
use crate::output::report::count_of;
use crate::output::{Output, STATUS};
use crate::process::signals;

#[derive(Clone, Debug, clap::Args)]
pub struct ServiceArgs {
    /// Serve /metrics and /health while running
    ///
    /// Metrics are in Prometheus format. /health fails during an outage, and if records are waiting
    /// but none was finished for a minute, or after a run of a backup that has left something out.
    #[arg(long, value_name = "HOST:PORT", hide_short_help = true)]
    pub http: Option<String>,
}

impl ServiceArgs {
    /// Runs `work`. If it `follows` or has `--http`, logs its start and its end. `activity` is a
    /// phrase such as "copying a to b".
    pub fn run(
        &self,
        follows: bool,
        activity: &str,
        out: Output,
        work: impl FnOnce() -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        match &self.http {
            Some(address) => {
                let address = serve(address)?;
                out.info(format!("started {activity}; metrics at http://{address}/metrics"));
            }
            None if follows => out.info(format!("started {activity}")),
            None => return work(),
        }
        let started = Instant::now();
        let result = work();
        let is_out = [Side::Source, Side::Target].iter().any(|side| STATUS.outage(*side).is_some());
        let state = if is_out { ", during an outage" } else { "" };
        out.info(format!(
            "stopped {activity} after {} s{state}: {} in, {} out, {} bad",
            started.elapsed().as_secs(),
            count_of(STATUS.records_in.get(), "record"),
            STATUS.records_out.get(),
            STATUS.bad_records.get()
        ));
        result
    }

    /// Starts the server before [`Self::run`], for a command that waits for its source topic.
    pub fn serve_early(&self, out: Output) -> anyhow::Result<()> {
        if let Some(address) = &self.http {
            out.info_once(format!("metrics at http://{}/metrics", serve(address)?));
        }
        Ok(())
    }
}

/// Starts the server unless it runs, and returns its address.
fn serve(address: &str) -> anyhow::Result<&'static str> {
    static BOUND: OnceLock<String> = OnceLock::new();
    if let Some(bound) = BOUND.get() {
        return Ok(bound.as_str());
    }
    let listener = bind_listener(address).map_err(|error| match error.kind() {
        ErrorKind::InvalidInput => {
            Failure::usage(format!("invalid --http '{address}': expected HOST:PORT"))
                .hint("for example, --http 127.0.0.1:9400")
        }
        _ => Failure::cannot_listen(&address, &error)
            .hint("to pick a free port, use --http 127.0.0.1:0"),
    })?;
    let bound = listener.local_addr()?.to_string();
    let server = service::server(listener, &STATUS)?;
    std::thread::Builder::new().spawn(move || {
        signals::block_in_this_thread();
        server();
    })?;
    Ok(BOUND.get_or_init(|| bound).as_str())
}
