//! `klog cluster trace`: prints one line for each client request to a local cluster.

use std::io::{self, Write};

use klog::internal::cluster::{
    FaultSpec, RequestTrace, TraceEvent, TracedPartition, TracedRequest,
};
use klog::internal::records::time::format_time;
use klog::internal::types::visible;
use klog::types::BrokerId;
use serde::Serialize;
use serde_json::json;

use super::fault::FilterArgs;
use super::{ClusterArgs, runtime};
use crate::command::{Scope, Subcommand};
use crate::context::Context;
use crate::error::{Failure, SilentExit};
use crate::output::report::{format_nodes, list_of};
use crate::output::{Output, is_peer_closed, stdout_error};
use crate::process::signals;

/// A line of text shows at most this many names of each kind.
const NAMES_MAX: usize = 3;
const PARTITIONS_MAX: usize = 12;

#[derive(clap::Args)]
struct TraceArgs {
    #[command(flatten)]
    filter: FilterArgs,
    /// Also show heartbeats and empty fetches
    #[arg(short, long)]
    all: bool,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// A request as `--json` prints it.
#[derive(Serialize)]
struct RequestLine<'a> {
    time: String,
    node: i32,
    client_id: &'a str,
    api: &'a str,
    version: i16,
    topics: &'a [String],
    groups: &'a [String],
    txn_ids: &'a [String],
    partitions: Vec<PartitionJson<'a>>,
    acks: Option<&'a str>,
    result: &'a str,
    faults: &'a [i64],
    latency_ms: f64,
}

#[derive(Serialize)]
struct PartitionJson<'a> {
    topic: &'a str,
    partition: i32,
    offset: Option<i64>,
    records: Option<i64>,
}

pub fn command() -> Subcommand {
    Subcommand::new("trace", "Stream the client requests to a local cluster", run)
        .details(
            "Prints the time, node, client id, API and version, topics or group, result and \
             latency of each request when it completes. Partitions appear as PARTITION@OFFSET, \
             where the request writes, reads, commits or trims. A Produce also has +RECORDS and \
             its acks. The first line on stderr means that all \
             running nodes are traced. Record data and credentials are never shown. A slow reader \
             loses lines, which are counted on stderr. Runs until it is interrupted or the \
             cluster is removed.",
        )
        .examples(&[
            ("klog cluster trace --client-id billing", "See what one application sends"),
            ("klog cluster trace --api OffsetCommit --json", "Print each commit as a JSON object"),
        ])
        .scope(Scope::LocalCluster)
}

fn run(args: TraceArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let filter = FaultSpec::from(args.filter);
    filter.filter().map_err(Failure::usage)?;
    filter.check_topic().map_err(Failure::usage)?;
    let home = args.cluster.home(ctx)?;
    let shutdown = signals::install(out)?;
    runtime()?.block_on(async {
        let mut trace = RequestTrace::attach(&home, &filter, args.all).await?;
        // Programs wait for this line, so -q does not hide it.
        out.warn(format!("tracing {}", format_nodes(trace.nodes())));
        let mut is_complete = true;
        loop {
            let is_done = shutdown.is_cancelled() || is_peer_closed(&io::stdout());
            let Some(events) = trace.next(is_done).await else { break };
            for event in events {
                if matches!(event, TraceEvent::Requests(_, _, 1..)) {
                    is_complete = false;
                }
                print(event, out).map_err(stdout_error)?;
            }
        }
        if !is_complete {
            // An error object would mix with the JSON lines on stdout.
            return Err(SilentExit(1).into());
        }
        Ok(())
    })
}

fn print(event: TraceEvent, out: Output) -> io::Result<()> {
    match event {
        TraceEvent::Attached(id) => out.info(format!("tracing node {id}")),
        TraceEvent::Detached(id) => out.info(format!("node {id} has stopped")),
        TraceEvent::Requests(id, requests, lost_count) => {
            let line = if out.json { json_line } else { text_line };
            let text: String = requests.iter().map(|request| line(id, request) + "\n").collect();
            io::stdout().write_all(text.as_bytes())?;
            if lost_count > 0 {
                out.warn(format!(
                    "lost {lost_count} lines from node {id}, because the output was read too \
                     slowly"
                ));
            }
        }
    }
    Ok(())
}

fn json_line(node: BrokerId, request: &TracedRequest) -> String {
    let TracedRequest {
        time_ms,
        client_id,
        api,
        version,
        topics,
        groups,
        txn_ids,
        result,
        faults,
        latency_us,
        acks,
        partitions,
    } = request;
    let line = RequestLine {
        time: format_time(*time_ms),
        node: node.get(),
        client_id,
        api,
        version: *version,
        topics,
        groups,
        txn_ids,
        partitions: partitions.iter().map(PartitionJson::new).collect(),
        acks: Some(acks.as_str()).filter(|acks| !acks.is_empty()),
        result,
        faults,
        latency_ms: *latency_us as f64 / 1000.0,
    };
    json!(line).to_string()
}

fn text_line(node: BrokerId, request: &TracedRequest) -> String {
    let TracedRequest {
        time_ms,
        client_id,
        api,
        version,
        topics,
        groups,
        txn_ids,
        result,
        faults,
        latency_us,
        acks,
        partitions,
    } = request;
    let mut line = format!(
        "{} node={node} client={} {api} v{version}",
        format_time(*time_ms),
        word(client_id)
    );
    for (label, names) in [("group", groups), ("txn", txn_ids), ("topic", topics)]
        .into_iter()
        .filter(|(_, names)| !names.is_empty())
    {
        let mut shown: Vec<String> = names.iter().take(NAMES_MAX).map(|name| word(name)).collect();
        if names.len() > NAMES_MAX {
            shown.push("…".to_owned());
        }
        line += &format!(" {label}={}", shown.join(","));
    }
    if !partitions.is_empty() {
        let text =
            |partition: &TracedPartition| PartitionJson::new(partition).text(topics.len() > 1);
        let mut shown: Vec<String> = partitions.iter().take(PARTITIONS_MAX).map(text).collect();
        if partitions.len() > PARTITIONS_MAX {
            shown.push("…".to_owned());
        }
        line += &format!(" partition={}", shown.join(","));
    }
    if !acks.is_empty() {
        line += &format!(" acks={acks}");
    }
    line += &format!(" {result} {:.1}ms", *latency_us as f64 / 1000.0);
    if !faults.is_empty() {
        line += &format!(" fault={}", list_of(faults));
    }
    line
}

impl PartitionJson<'_> {
    fn new(traced: &TracedPartition) -> PartitionJson<'_> {
        PartitionJson {
            topic: &traced.topic,
            partition: traced.partition,
            offset: Some(traced.offset).filter(|offset| *offset >= 0),
            records: Some(traced.records_count).filter(|count| *count >= 0),
        }
    }

    /// Formats `[TOPIC:]PARTITION[@OFFSET][+RECORDS]`.
    fn text(&self, names_topic: bool) -> String {
        let topic = if names_topic { format!("{}:", word(self.topic)) } else { String::new() };
        let offset = self.offset.map(|offset| format!("@{offset}")).unwrap_or_default();
        let records = self.records.map(|count| format!("+{count}")).unwrap_or_default();
        format!("{topic}{}{offset}{records}", self.partition)
    }
}

/// Escapes a name that a client chose, so that it cannot control the terminal or forge a field.
fn word(name: &str) -> String {
    let escaped = visible(name);
    if name.is_empty() || name.contains([' ', ',', '"']) {
        format!("\"{}\"", escaped.replace('"', "\\\""))
    } else {
        escaped
    }
}
