//! `klog cluster logs`.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use klog::cluster::{Cluster, ClusterState, Home, NodeState, Service};
use klog::internal::cluster::ServiceStatus;
use serde::Serialize;
use serde_json::json;

use super::services::{self, NodeOrService, parse_target};
use super::{ClusterArgs, runtime};
use crate::command::{Scope, Subcommand};
use crate::context::Context;
use crate::output::{Output, is_peer_closed};
use crate::process::signals;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The log file of a node or service, which is read in complete lines.
struct LogFile {
    /// The node id or service name.
    name: String,
    source: LogSource,
    /// Whether each line is prefixed with `name`.
    has_prefix: bool,
    json: bool,
    path: PathBuf,
    input: Option<BufReader<File>>,
    /// The last line, if it is incomplete.
    partial: Vec<u8>,
}

/// The process that writes a log. It becomes the JSON field `node` or `service`.
#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "lowercase")]
enum LogSource {
    Node(i32),
    Service(Service),
}

/// A line as `--json` prints it.
#[derive(Serialize)]
struct LogLine<'a> {
    #[serde(flatten)]
    source: LogSource,
    line: &'a str,
}

#[derive(clap::Args)]
struct LogsArgs {
    /// Node IDs or services [default: all]
    #[arg(value_name = "N", value_parser = parse_target)]
    node: Vec<NodeOrService>,
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Keep printing new lines
    #[arg(short, long)]
    follow: bool,
    /// Print only the last LINES lines of each node
    #[arg(long, value_name = "LINES")]
    tail: Option<usize>,
}

pub fn command() -> Subcommand {
    Subcommand::new("logs", "Print the log output of nodes", run)
        .details(
            "If no node is given, --follow includes nodes that are added later. For a cluster \
             started by 'klog cluster run', it exits when that cluster is removed.",
        )
        .examples(&[("klog cluster logs 2 -f", "Follow the log of node 2")])
        .scope(Scope::LocalCluster)
}

fn run(args: LogsArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let home = args.cluster.home(ctx)?;
    let tail = args.tail;
    let state = Cluster::peek(&home)?;
    let (ids, services) = services::split(&args.node, &home)?;
    let show_all = ids.is_empty() && services.is_empty();
    let services = home
        .services()
        .into_iter()
        .filter(|status| show_all || services.contains(&status.service))
        .collect();

    let mut logs = Vec::new();
    let named: Result<Vec<&NodeState>, _> = ids.iter().map(|id| state.node(*id)).collect();
    add(&mut logs, if show_all { state.nodes.iter().collect() } else { named? }, services, out);
    for log in &mut logs {
        let lines = log.lines()?;
        let from = tail.map_or(0, |tail| lines.len().saturating_sub(tail));
        log.write(lines.get(from..).unwrap_or_default())?;
    }

    if args.follow {
        return runtime()?.block_on(follow(&home, &state, show_all, logs, out));
    }
    // Also print a last line that has no newline.
    for log in &mut logs {
        log.write_partial()?;
    }
    Ok(())
}

/// Adds the logs that are not in the list yet.
fn add(logs: &mut Vec<LogFile>, nodes: Vec<&NodeState>, services: Vec<ServiceStatus>, out: Output) {
    let nodes = nodes
        .into_iter()
        .map(|node| (node.id().to_string(), LogSource::Node(node.id().get()), node.log.clone()));
    let services = services
        .into_iter()
        .map(|status| (status.service.to_string(), LogSource::Service(status.service), status.log));
    for (name, source, path) in nodes.chain(services) {
        if logs.iter().all(|log| log.name != name) {
            logs.push(LogFile {
                name,
                source,
                has_prefix: false,
                json: out.json,
                path,
                input: None,
                partial: Vec::new(),
            });
        }
    }
    let several = logs.len() > 1;
    for log in logs {
        log.has_prefix = several;
    }
}

async fn follow(
    home: &Home,
    state: &ClusterState,
    show_all: bool,
    mut logs: Vec<LogFile>,
    out: Output,
) -> anyhow::Result<()> {
    let shutdown = signals::install(out)?;
    loop {
        // Check this before reading, so that the last lines of a removed cluster are not lost.
        let is_removed = state.owner.is_some() && !home.exists();
        if let Ok(Some(now)) = home.read()
            && show_all
        {
            add(&mut logs, now.nodes.iter().collect(), home.services(), out);
        }
        for log in &mut logs {
            let is_replaced = log.is_replaced();
            let lines = log.lines()?;
            log.write(&lines)?;
            if is_replaced {
                log.write_partial()?;
                log.input = None;
            }
        }

        // Notice a closed pipe, as after `| grep -m1`, even if there is nothing to write.
        if is_removed || is_peer_closed(&io::stdout()) {
            return Ok(());
        }
        tokio::select! {
            () = shutdown.cancelled() => return Ok(()),
            () = tokio::time::sleep(POLL_INTERVAL) => (),
        }
    }
}

impl LogFile {
    /// Returns whether the path now refers to another file, as after `rm` and `up`.
    fn is_replaced(&self) -> bool {
        let read = self.input.as_ref().and_then(|input| input.get_ref().metadata().ok());
        read.zip(self.path.metadata().ok())
            .is_some_and(|(read, current)| read.ino() != current.ino())
    }

    /// Reads the complete lines that were added since the last call. A missing file has none.
    fn lines(&mut self) -> anyhow::Result<Vec<Vec<u8>>> {
        let input = match &mut self.input {
            Some(input) => input,
            none => match File::open(&self.path) {
                Ok(file) => none.insert(BufReader::new(file)),
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
                Err(error) => return Err(error).with_context(|| self.path.display().to_string()),
            },
        };
        let mut lines = Vec::new();
        loop {
            let read = input
                .read_until(b'\n', &mut self.partial)
                .with_context(|| self.path.display().to_string())?;
            if read == 0 || !self.partial.ends_with(b"\n") {
                return Ok(lines);
            }
            lines.push(std::mem::take(&mut self.partial));
        }
    }

    fn write(&self, lines: &[Vec<u8>]) -> io::Result<()> {
        let mut stdout = io::stdout().lock();
        for line in lines {
            if self.json {
                let text = String::from_utf8_lossy(line.strip_suffix(b"\n").unwrap_or(line));
                writeln!(stdout, "{}", json!(LogLine { source: self.source, line: &text }))?;
                continue;
            }
            if self.has_prefix {
                write!(stdout, "{}: ", self.name)?;
            }
            stdout.write_all(line)?;
        }
        stdout.flush()
    }

    fn write_partial(&mut self) -> anyhow::Result<()> {
        if !self.partial.is_empty() {
            let mut line = std::mem::take(&mut self.partial);
            line.push(b'\n');
            self.write(&[line])?;
        }
        Ok(())
    }
}
