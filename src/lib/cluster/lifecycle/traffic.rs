//! The `klog produce` processes that the `traffic` key of `cluster.yaml` runs with a cluster.
//!
//! In the cluster's directory, `traffic.json` lists them. `traffic-N.out` is the stdout of one, to
//! which it writes each [`TrafficEvent`], and `traffic-N.log` is its stderr.

use std::ffi::OsString;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use super::start::{self, StartGuard};
use crate::cluster::store::home::{TRAFFIC, io_error_at};
use crate::cluster::system::process::{self, Process};
use crate::cluster::system::spawn;
use crate::cluster::{Cluster, ClusterError, DesiredState, Environment, Home, State};

const POLL_EVERY: Duration = Duration::from_millis(5);
/// How long a start waits for the first records. A slower producer is assumed to work.
const FIRST_RECORD_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest timeout that Kafka's clients accept, so that traffic outlasts any outage.
const DELIVERY_TIMEOUT: &str = "delivery.timeout.ms=2147483647";

/// What a producer reports to the launcher.
#[derive(Clone, Copy)]
pub enum TrafficEvent {
    /// A record was stored.
    Started,
    /// All records were stored.
    Finished,
}

/// The current state of an entry of `traffic`.
#[derive(Clone, Debug)]
pub struct TrafficStatus {
    /// The topic that it writes to.
    pub topic: String,
    /// The state of its process. One that has finished counts as stopped.
    pub state: State,
    /// Whether it has sent all its records.
    pub is_finished: bool,
    /// The process id, if it is alive.
    pub pid: Option<i32>,
    /// The log file.
    pub log: PathBuf,
}

#[derive(Default, Serialize, Deserialize)]
struct SavedTraffic {
    entries: Vec<Entry>,
    /// Identifies the cluster's directory, so that a copy does not own the original's processes.
    directory_inode: u64,
}

#[derive(Serialize, Deserialize)]
struct Entry {
    topic: String,
    /// The subcommand and its flags, with absolute paths.
    arguments: Vec<String>,
    /// `None` after a stop.
    process: Option<Process>,
}

impl TrafficEvent {
    /// Returns whether the launcher of a local cluster has started this process.
    pub fn is_expected() -> bool {
        std::env::var_os(spawn::SERVICE_OF).is_some()
    }

    /// Tells the launcher, if there is one.
    pub fn report(self) {
        if TrafficEvent::is_expected() {
            let _ = writeln!(io::stdout(), "{}", self.name());
        }
    }

    fn name(self) -> &'static str {
        match self {
            TrafficEvent::Started => "started",
            TrafficEvent::Finished => "finished",
        }
    }
}

impl TrafficStatus {
    /// Returns the end of the log.
    pub fn log_tail(&self) -> String {
        spawn::log_tail(&self.log, 0)
    }
}

impl Home {
    /// Returns the status of each entry of the cluster's `traffic`.
    #[doc(hidden)]
    pub fn traffic(&self) -> Vec<TrafficStatus> {
        let entries = self.saved_traffic().entries.into_iter().enumerate();
        entries.map(|(index, entry)| self.traffic_status(index, &entry)).collect()
    }

    /// Kills the producers, including any whose record was lost. They hold nothing of value.
    #[doc(hidden)]
    pub fn stop_traffic(&self) {
        let mut saved = self.saved_traffic();
        if saved.entries.is_empty() {
            return;
        }
        let is_producer =
            |pid: &i32| process::command_line(*pid).iter().any(|word| word == DELIVERY_TIMEOUT);
        let found = process::started_with(spawn::SERVICE_OF, self.dir()).filter(is_producer);
        let mut processes = Vec::from_iter(found.filter_map(Process::of));
        for entry in &mut saved.entries {
            processes.extend(entry.process.take());
        }
        // A full disk must not prevent the stop.
        self.save_traffic(&saved).unwrap_or_default();
        start::kill(&processes);
    }

    fn traffic_status(&self, index: usize, entry: &Entry) -> TrafficStatus {
        let wanted =
            if entry.process.is_some() { DesiredState::Running } else { DesiredState::Stopped };
        // Race: a producer reports before it exits, so its state must be read first.
        let state = State::of(entry.process.as_ref(), wanted);
        let is_finished = state == State::Died && self.has_reported(index, TrafficEvent::Finished);
        let pid = entry.process.as_ref().map(|process| process.pid);
        TrafficStatus {
            topic: entry.topic.clone(),
            state: if is_finished { State::Stopped } else { state },
            is_finished,
            pid: if state.is_alive() { pid } else { None },
            log: self.dir().join(file_name(index, "log")),
        }
    }

    fn has_reported(&self, index: usize, event: TrafficEvent) -> bool {
        let text = self.read_text(&file_name(index, "out")).ok().flatten();
        text.is_some_and(|text| text.contains(event.name()))
    }

    fn saved_traffic(&self) -> SavedTraffic {
        let text = self.read_text(TRAFFIC).ok().flatten().unwrap_or_default();
        let mut saved: SavedTraffic = serde_json::from_str(&text).unwrap_or_default();
        if saved.directory_inode != self.inode() {
            saved.directory_inode = self.inode();
            for entry in &mut saved.entries {
                entry.process = None;
            }
        }
        saved
    }

    fn save_traffic(&self, saved: &SavedTraffic) -> Result<(), ClusterError> {
        if saved.entries.is_empty() {
            return self.remove_file(TRAFFIC);
        }
        self.write_private(TRAFFIC, &serde_json::json!(saved).to_string())
    }
}

impl Cluster {
    /// Replaces the traffic with that of a file. Fails, and saves nothing, if a producer fails
    /// before its first record.
    pub(super) async fn replace_traffic(
        &self,
        environment: &Environment,
        program: &Path,
        undo: &mut StartGuard,
    ) -> Result<(), ClusterError> {
        self.home.stop_traffic();
        let mut saved = SavedTraffic { entries: Vec::new(), directory_inode: self.home.inode() };
        let directory = environment.directory();
        let directory = std::path::absolute(directory).map_err(io_error_at(directory))?;
        for (index, seed) in environment.traffic.iter().enumerate() {
            let arguments = seed.in_directory(&directory).arguments();
            let process = self.spawn_producer(index, &arguments, program)?;
            undo.kill_on_rollback(&process);
            let topic = seed.topic.to_string();
            saved.entries.push(Entry { topic, arguments, process: Some(process) });
        }

        self.wait_for_first_records(&saved).await;
        for (index, entry) in saved.entries.iter().enumerate() {
            let status = self.home.traffic_status(index, entry);
            if status.state == State::Died {
                let message = format!("cannot start traffic[{index}]:\n{}", status.log_tail());
                return Err(io_error_at(&environment.path)(io::Error::other(message)));
            }
        }
        self.home.save_traffic(&saved)
    }

    /// Starts the saved traffic that has stopped or died. Failures show only in the status.
    pub(super) async fn resume_traffic(&self, program: &Path) -> Result<(), ClusterError> {
        let mut saved = self.home.saved_traffic();
        for index in 0..saved.entries.len() {
            let status = self.home.traffic_status(index, &saved.entries[index]);
            if status.state.is_alive() || status.is_finished {
                continue;
            }
            let process = self.spawn_producer(index, &saved.entries[index].arguments, program)?;
            saved.entries[index].process = Some(process);
            self.home.save_traffic(&saved)?;
        }
        self.wait_for_first_records(&saved).await;
        Ok(())
    }

    fn spawn_producer(
        &self,
        index: usize,
        arguments: &[String],
        program: &Path,
    ) -> Result<Process, ClusterError> {
        let names = ["out", "log"].map(|extension| file_name(index, extension));
        for name in &names {
            self.home.remove_file(name)?;
        }
        let [out, log] = names.map(|name| self.home.dir().join(name));
        let mut args = vec![OsString::from("klog")];
        args.extend(self.state.launcher_flags().map(OsString::from));
        args.extend(["-X", DELIVERY_TIMEOUT].map(OsString::from));
        args.extend(arguments.iter().map(OsString::from));
        spawn::spawn_client(program, &self.home, &self.state, &args, [&out, &log])
            .map_err(io_error_at(program))
    }

    async fn wait_for_first_records(&self, saved: &SavedTraffic) {
        let is_starting = |(index, entry): (usize, &Entry)| {
            entry.process.as_ref().is_some_and(Process::is_alive)
                && !self.home.has_reported(index, TrafficEvent::Started)
        };
        let deadline = Instant::now() + FIRST_RECORD_TIMEOUT;
        while saved.entries.iter().enumerate().any(is_starting) && Instant::now() < deadline {
            sleep(POLL_EVERY).await;
        }
    }
}

fn file_name(index: usize, extension: &str) -> String {
    format!("traffic-{index}.{extension}")
}
