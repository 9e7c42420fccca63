//! `klog cluster logs`.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context;
use clap::ArgMatches;
use klog::cluster::{Cluster, ClusterState, Home, NodeState, ServiceStatus};
use serde_json::{Value, json};

use super::{failure, home, runtime, services};
use crate::flags::number;
use crate::output::{Talk, is_abandoned};
use crate::process::signals::Stop;

/// Between two looks for more.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// One node's log, read as far as there are whole lines.
struct Log {
    /// The node id or service name.
    name: String,
    /// The JSON fields that identify it.
    fields: Value,
    /// Lines begin with its number.
    is_named: bool,
    /// Lines are written as objects.
    json: bool,
    path: PathBuf,
    input: Option<BufReader<File>>,
    /// The start of a line that has no end yet.
    begun: Vec<u8>,
}

/// Shows the logs of nodes.
pub fn run(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let home = home(matches)?;
    let tail: Option<usize> = number(matches, "tail")?;
    let state = Cluster::peek(&home).map_err(failure)?;
    let (ids, services) = services::targets(matches, &home)?;
    let is_of_all = ids.is_empty() && services.is_empty();
    let services = home.services().into_iter().filter(|status| is_of_all || services.contains(&status.service)).collect();
    let mut logs = Vec::new();
    let named: Result<Vec<&NodeState>, _> = ids.iter().map(|id| state.node(*id)).collect();
    add(&mut logs, if is_of_all { state.nodes.iter().collect() } else { named.map_err(failure)? }, services, talk);
    for log in &mut logs {
        let lines = log.lines()?;
        let from = tail.map_or(0, |tail| lines.len().saturating_sub(tail));
        log.write(lines.get(from..).unwrap_or_default())?;
    }
    match matches.get_flag("follow") {
        true => runtime()?.block_on(follow(&home, &state, is_of_all, logs, talk)),
        // A last line without an end is data too.
        false => logs.iter_mut().try_for_each(Log::write_begun),
    }
}

/// Adds the logs that are not in the list yet.
fn add(logs: &mut Vec<Log>, nodes: Vec<&NodeState>, services: Vec<ServiceStatus>, talk: Talk) {
    let nodes = nodes.into_iter().map(|node| (node.id().to_string(), json!({ "node": node.id().get() }), node.log.clone()));
    let services = services.into_iter().map(|status| (status.service.to_string(), json!({ "service": status.service }), status.log));
    for (name, fields, path) in nodes.chain(services) {
        if logs.iter().all(|log| log.name != name) {
            logs.push(Log { name, fields, is_named: false, json: talk.json, path, input: None, begun: Vec::new() });
        }
    }
    let several = 1 < logs.len();
    logs.iter_mut().for_each(|log| log.is_named = several);
}

async fn follow(home: &Home, state: &ClusterState, is_of_all: bool, mut logs: Vec<Log>, talk: Talk) -> anyhow::Result<()> {
    let mut stop = Stop::install(talk)?;
    loop {
        // Before the last look: nothing that was said is left out.
        let is_over = state.owner.is_some() && !home.exists();
        if let Ok(Some(now)) = home.read()
            && is_of_all
        {
            add(&mut logs, now.nodes.iter().collect(), home.services(), talk);
        }
        for log in &mut logs {
            let is_replaced = log.is_replaced();
            let lines = log.lines()?;
            log.write(&lines)?;
            if is_replaced {
                log.write_begun()?;
                log.input = None;
            }
        }
        // A node may say nothing more, and `| grep -m1` has what it wanted.
        if is_over || is_abandoned(&io::stdout()) {
            return Ok(());
        }
        tokio::select! {
            () = stop.wait() => return Ok(()),
            () = tokio::time::sleep(LOOK_EVERY) => (),
        }
    }
}

impl Log {
    /// Whether another file has its name by now, as after `rm` and `up`.
    fn is_replaced(&self) -> bool {
        let read = self.input.as_ref().and_then(|input| input.get_ref().metadata().ok());
        read.zip(self.path.metadata().ok()).is_some_and(|(read, there)| read.ino() != there.ino())
    }

    /// The whole lines that came since the last time. A log that is not there yet has none.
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
            let read = input.read_until(b'\n', &mut self.begun).with_context(|| self.path.display().to_string())?;
            if read == 0 || !self.begun.ends_with(b"\n") {
                return Ok(lines);
            }
            lines.push(std::mem::take(&mut self.begun));
        }
    }

    fn write(&self, lines: &[Vec<u8>]) -> io::Result<()> {
        let mut stdout = io::stdout().lock();
        for line in lines {
            if self.json {
                let text = String::from_utf8_lossy(line.strip_suffix(b"\n").unwrap_or(line));
                let mut object = self.fields.clone();
                object["line"] = json!(text);
                writeln!(stdout, "{object}")?;
                continue;
            }
            if self.is_named {
                write!(stdout, "{}: ", self.name)?;
            }
            stdout.write_all(line)?;
        }
        stdout.flush()
    }

    fn write_begun(&mut self) -> anyhow::Result<()> {
        if !self.begun.is_empty() {
            let mut line = std::mem::take(&mut self.begun);
            line.push(b'\n');
            self.write(&[line])?;
        }
        Ok(())
    }
}
