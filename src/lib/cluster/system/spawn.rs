//! Spawns node and service processes, and reads the tail of their logs.
//!
//! A node is `klog serve` with its listening sockets already bound. Each process gets its own
//! session, so that neither Ctrl-C nor closing the terminal affects it.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{CString, OsStr, OsString};
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use nix::errno::Errno;
use nix::spawn::{PosixSpawnAttr, PosixSpawnFileActions, PosixSpawnFlags, posix_spawn};
use nix::sys::signal::SigSet;

use super::ports::BoundPort;
use super::process::{self, Process};
pub use crate::broker::fault::NODE_OF;
use crate::cluster::definition::options::MECHANISMS;
use crate::cluster::security::credentials;
use crate::cluster::store::home::random_secret;
use crate::cluster::{ClusterError, ClusterState, Home, NodeState, Service, VARIABLE};
use crate::config::{self, Key};
use crate::os::bridges::{ALL_PORTS, BRIDGED_PORTS};
use crate::os::sys;

/// The variable that passes the cluster secret to a node.
const SECRET: &str = "KLOG_CLUSTER_SECRET";
/// The variable that passes sensitive broker configs to a node, as a JSON object.
pub const SENSITIVE_CONFIGS: &str = "KLOG_CLUSTER_SENSITIVE_CONFIGS";
/// The marker variable of a service.
pub const SERVICE_OF: &str = "KLOG_CLUSTER_SERVICE_OF";
/// The variable that identifies the owner of a temporary cluster. Nodes and services exit when that
/// process does.
pub const OWNER: &str = "KLOG_CLUSTER_OWNER";
/// The variable that lists the ports of a node's listeners, in the order of their descriptors.
const PORTS: &str = "KLOG_CLUSTER_NODE_PORTS";
/// The descriptor of a node's client listener.
pub const CLIENT_LISTENER_FD: i32 = 3;
/// The descriptor of a node's inter-broker listener.
pub const INTERNAL_LISTENER_FD: i32 = 4;
/// The descriptor of the listener for containers, if there is one. The listeners of a Compose
/// project follow it or take its place.
pub const EXPOSED_LISTENER_FD: i32 = 5;
/// How much of a failed node's log is shown, in bytes.
const SHOWN_BYTES_MAX: usize = 4096;
/// How much of the end of the log is searched for warnings and errors, in bytes.
const TAIL_BYTES_MAX: u64 = 64 << 10;

/// The parameters that all nodes of a cluster are spawned with.
pub struct SpawnParams<'a> {
    /// The `klog` binary.
    pub program: &'a Path,
    /// The cluster's directory.
    pub home: &'a Path,
    /// The secret with which nodes authenticate each other.
    pub secret: &'a str,
}

/// Spawns a node and passes it `sockets`. Our copies are closed, so that its ports refuse
/// connections as soon as it exits.
pub fn spawn(
    params: &SpawnParams<'_>,
    state: &ClusterState,
    node: &NodeState,
    sockets: Vec<BoundPort>,
) -> Result<Process, ClusterError> {
    // Secrets go in the environment, because any user can read a command line.
    let mut environment = with_markers(std::env::vars_os().collect(), NODE_OF, params.home, state);
    environment.insert(SECRET.into(), params.secret.into());
    environment.insert(
        PORTS.into(),
        Vec::from_iter(sockets.iter().map(|socket| socket.port.to_string())).join(",").into(),
    );
    if state.options.is_bridged() {
        let published = state.options.published_listeners(node);
        let exposed = published.iter().filter(|listener| listener.is_exposed());
        let ports = exposed.map(|listener| listener.port).chain(node.exposed_port);
        let ports = Vec::from_iter(ports.map(|port| port.to_string()));
        environment.insert(BRIDGED_PORTS.into(), ports.join(",").into());
    }
    let mut sensitive = state.options.broker_configs(node);
    sensitive.retain(|name, _| is_sensitive(name));
    environment.insert(SENSITIVE_CONFIGS.into(), serde_json::json!(sensitive).to_string().into());

    let mut args = arguments(state, node);
    if state.options.sasl.is_some() {
        args.extend(["--first-user", credentials::USER].map(OsString::from));
        environment.insert("KLOG_NEW_PASSWORD".into(), state.security().password.reveal().into());
    }

    let spawned =
        spawn_detached(params.program, &args, &environment, [&node.log, &node.log], &sockets);
    spawned.map_err(|source| ClusterError::Spawn {
        id: node.id(),
        program: params.program.to_owned(),
        source,
    })
}

/// Starts the process of a service. `output` names the files for stdout and stderr.
pub fn spawn_service(
    program: &Path,
    home: &Home,
    state: &ClusterState,
    service: Service,
    args: &[OsString],
    output: [&Path; 2],
) -> io::Result<Process> {
    let mut environment = with_markers(client_environment(home), SERVICE_OF, home.dir(), state);
    if service.is_exposed() && state.options.is_bridged() {
        environment.insert(BRIDGED_PORTS.into(), ALL_PORTS.into());
    }
    let needs_token =
        state.options.compose.as_ref().is_some_and(|project| project.console_needs_token);
    let keeps_token = needs_token || state.options.sasl.is_some();
    if keeps_token && let Some(token) = home.console_token() {
        environment.entry("KLOG_CONSOLE_TOKEN".into()).or_insert(token.into());
    } else if needs_token {
        environment.entry("KLOG_CONSOLE_TOKEN".into()).or_insert(random_secret()?.into());
    }
    spawn_detached(program, args, &environment, output, &[])
}

/// Starts a klog client that ends with the cluster, like a service.
pub fn spawn_client(
    program: &Path,
    home: &Home,
    state: &ClusterState,
    args: &[OsString],
    output: [&Path; 2],
) -> io::Result<Process> {
    let environment = with_markers(client_environment(home), SERVICE_OF, home.dir(), state);
    spawn_detached(program, args, &environment, output, &[])
}

fn spawn_detached(
    program: &Path,
    args: &[OsString],
    environment: &Variables,
    output: [&Path; 2],
    sockets: &[BoundPort],
) -> io::Result<Process> {
    let [stdout, stderr] =
        output.map(|path| OpenOptions::new().append(true).create(true).mode(0o600).open(path));
    // The sources close at exec. They are numbered above all targets, as the sockets are, so no
    // copy overwrites another's source.
    let standard = [File::open("/dev/null")?, stdout?, stderr?]
        .map(|file| rustix::io::fcntl_dupfd_cloexec(&file, EXPOSED_LISTENER_FD + 1));
    let standard = standard.into_iter().collect::<Result<Vec<_>, _>>()?;

    let mut files = PosixSpawnFileActions::init()?;
    let mut last = 0;
    for (source, number) in standard.iter().chain(sockets.iter().map(|socket| &socket.fd)).zip(0..)
    {
        last = number;
        files.add_dup2(source.as_raw_fd(), number)?;
    }
    // Our own descriptors are close-on-exec, but inherited ones may not be. The node would keep
    // them, and their locks, until it exits.
    for other in sys::inheritable_descriptors()?.into_iter().filter(|other| *other > last) {
        // libc rejects a descriptor above `ulimit -n`, which may have been lowered after it was
        // opened. It then stays open.
        match files.add_close(other) {
            Ok(()) | Err(Errno::EBADF) => (),
            Err(error) => return Err(error.into()),
        }
    }

    let mut attributes = PosixSpawnAttr::init()?;
    // The node must not inherit blocked signals, such as SIGTERM.
    attributes.set_sigmask(&SigSet::empty())?;
    attributes.set_flags(sys::SPAWN_DETACHED | PosixSpawnFlags::POSIX_SPAWN_SETSIGMASK)?;

    let args = c_strings(args.iter().map(OsString::as_os_str))?;
    let pairs: Vec<OsString> = environment
        .iter()
        .map(|(name, value)| [name.as_os_str(), value].join(OsStr::new("=")))
        .collect();
    let pairs = c_strings(pairs.iter().map(OsString::as_os_str))?;
    let pid = posix_spawn(program, &files, &attributes, &args, &pairs)?.as_raw();
    Process::child(pid).ok_or_else(|| io::Error::other("cannot find its process"))
}

/// Default configs of local clusters. All nodes share one machine, so an unresponsive node can be
/// fenced after one second.
const LOCAL_SETTINGS: [(&str, &str); 2] =
    [("broker.heartbeat.interval.ms", "200"), ("broker.session.timeout.ms", "1000")];

fn arguments(state: &ClusterState, node: &NodeState) -> Vec<OsString> {
    let mut args: Vec<OsString> = ["klog", "serve", "--node-id"].map(OsString::from).to_vec();
    args.push(node.id().to_string().into());
    args.extend([
        "--listen".into(),
        format!("fd:{CLIENT_LISTENER_FD}").into(),
        "--internal-listen".into(),
        format!("fd:{INTERNAL_LISTENER_FD}").into(),
    ]);
    args.extend(["--peers".into(), state.peers().into()]);
    args.extend(["--data".into(), node.data.as_os_str().to_owned()]);
    for (key, value) in state.settings_of(node) {
        args.extend(["--set".into(), format!("{key}={value}").into()]);
    }
    args
}

impl ClusterState {
    /// Returns the broker configs that `node` gets at its next start, without sensitive ones.
    pub fn settings_of(&self, node: &NodeState) -> BTreeMap<String, String> {
        let mut settings: BTreeMap<String, String> =
            LOCAL_SETTINGS.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        if self.owner.is_some() {
            // The data of a temporary cluster does not outlive a power loss anyway.
            settings.insert("log.write.caching".to_owned(), "true".to_owned());
        }
        // The node's own settings come last, so that they win.
        settings.extend(
            self.settings
                .iter()
                .chain(&node.settings)
                .map(|(key, value)| (key.clone(), value.clone())),
        );
        settings.extend(self.options.broker_configs(node));
        if let Some((chosen, own)) =
            self.options.sasl.as_deref().zip(self.options.password_mechanism())
        {
            let mechanisms: BTreeSet<&str> =
                config::items_of(&settings, MECHANISMS).chain([chosen, own]).collect();
            settings.insert(MECHANISMS.to_owned(), Vec::from_iter(mechanisms).join(","));
        }
        // Any user can read a command line. A PEM key store needs no password.
        settings.retain(|name, _| !is_sensitive(name));
        settings
    }
}

fn is_sensitive(name: &str) -> bool {
    config::start_key(name).is_some_and(Key::is_sensitive)
}

type Variables = BTreeMap<OsString, OsString>;

/// Adds the variables that identify the cluster and its owner, replacing inherited ones.
fn with_markers(
    mut environment: Variables,
    marker: &str,
    home: &Path,
    state: &ClusterState,
) -> Variables {
    let inherited = [NODE_OF, SERVICE_OF, OWNER, BRIDGED_PORTS];
    environment.retain(|name, _| !inherited.iter().any(|own| name == own));
    environment.insert(marker.into(), home.into());
    if let Some(owner) = &state.owner {
        environment.insert(OWNER.into(), serde_json::json!(owner).to_string().into());
    }
    environment
}

/// The environment of a klog client of this cluster. The user's variables and profiles could point
/// it to another registry or user.
pub fn client_environment(home: &Home) -> Variables {
    let inherited = std::env::vars_os().filter(|(name, _)| {
        name == "KLOG_LOG" || name == "KLOG_CONSOLE_TOKEN" || !name.as_bytes().starts_with(b"KLOG_")
    });
    inherited
        .chain([VARIABLE, "XDG_CONFIG_HOME"].map(|name| (name.into(), home.dir().into())))
        .collect()
}

fn c_strings<'a>(args: impl Iterator<Item = &'a OsStr>) -> io::Result<Vec<CString>> {
    args.map(|word| CString::new(word.as_bytes()).map_err(io::Error::other)).collect()
}

/// Returns the end of a log, starting no earlier than byte `from`, without events below the warning
/// level.
pub fn log_tail(log: &Path, from: u64) -> String {
    let is_routine =
        |line: &str| matches!(line.split_whitespace().nth(1), Some("INFO" | "DEBUG" | "TRACE"));
    let tail = tail(log, from).unwrap_or_default();
    let starts_mid_line = log_len(log) > from.saturating_add(TAIL_BYTES_MAX);
    let mut text = tail
        .lines()
        .skip(usize::from(starts_mid_line))
        .filter(|line| !is_routine(line))
        .collect::<Vec<_>>()
        .join("\n");
    text.split_off(text.ceil_char_boundary(text.len().saturating_sub(SHOWN_BYTES_MAX)))
}

/// Returns the log's length in bytes, or 0 if it does not exist.
pub fn log_len(log: &Path) -> u64 {
    fs::metadata(log).map_or(0, |metadata| metadata.len())
}

fn tail(path: &Path, from: u64) -> io::Result<String> {
    let mut file = File::open(path)?;
    let length = file.metadata()?.len();
    file.seek(SeekFrom::Start(from.max(length.saturating_sub(TAIL_BYTES_MAX)).min(length)))?;
    let mut bytes = Vec::new();
    file.take(TAIL_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).trim_end().to_owned())
}

/// Returns the pid and arguments of each running node of the cluster in `home`, without using the
/// state file.
pub fn running_nodes_of(home: &Path) -> Vec<(i32, Vec<String>)> {
    let nodes = process::started_with(NODE_OF, home).map(|pid| (pid, process::command_line(pid)));
    nodes.filter(|(_, args)| args.get(1).is_some_and(|subcommand| subcommand == "serve")).collect()
}

/// Returns the port of a running node's listener. Without process handles, an isolated node's port
/// shows only in its environment.
pub fn port_of(node: &Process, descriptor: i32) -> Option<u16> {
    super::ports::port_of(node, descriptor).or_else(|| {
        let ports = variable_of(node.pid, PORTS)?;
        ports.split(',').nth(usize::try_from(descriptor - CLIENT_LISTENER_FD).ok()?)?.parse().ok()
    })
}

/// Reads the cluster secret from the environment of a running node.
pub fn secret_of_nodes(home: &Path) -> Option<String> {
    let (node, _) = running_nodes_of(home).into_iter().next()?;
    variable_of(node, SECRET)
}

fn variable_of(pid: i32, name: &str) -> Option<String> {
    let prefix = format!("{name}=");
    process::variables(pid)
        .find_map(|pair| String::from_utf8(pair.strip_prefix(prefix.as_bytes())?.to_vec()).ok())
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn routine_events_do_not_hide_why_a_node_failed() {
        let log = tempfile::NamedTempFile::new().expect("a file");
        let routine = "2027-01-02T12:00:00Z  INFO klog::metadata: ISR changed\n".repeat(1000);
        let warning = "2027-01-02T12:00:00Z  WARN klog::broker: the cause";
        fs::write(&log, format!("{routine}{warning}\n{routine}klog: failed\n")).expect("writes");
        assert_eq!(log_tail(log.path(), 0), format!("{warning}\nklog: failed"));
    }

    #[test]
    fn log_tail_is_bounded() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        fs::write(&path, format!("{}the end\n", "early talk\n".repeat(1000))).unwrap();
        let text = log_tail(&path, 0);
        assert!(text.ends_with("the end"));
        assert!(text.len() <= 4096);
        assert_eq!(log_tail(&path, log_len(&path) - 8), "the end");
        assert_eq!(log_tail(&path, 1 << 40), "");
        assert_eq!(log_tail(&dir.path().join("absent"), 0), "");
    }
}
