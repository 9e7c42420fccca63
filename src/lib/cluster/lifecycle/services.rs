//! Service processes that run with a local cluster. Each is a klog subcommand that takes `--listen`
//! and prints its URL when it is ready.
//!
//! In the cluster's directory, `NAME.json` records the process, `NAME.out` is its stdout and
//! `NAME.log` its stderr.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fmt, io};

use rustix::process::Signal;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use super::start::{self, PreviousState, READY_TIMEOUT, StartGuard};
use crate::cluster::security::credentials;
use crate::cluster::store::home::{SCHEMA_IDS, io_error_at};
use crate::cluster::system::ports::{self, HOST};
use crate::cluster::system::process::{self, Process};
use crate::cluster::system::spawn;
use crate::cluster::{Cluster, ClusterError, ClusterState, DesiredState, Home, State};
use crate::os::is_ipv6_loopback_in_use;

const POLL_EVERY: Duration = Duration::from_millis(2);
const STOP_TIMEOUT: Duration = Duration::from_secs(5);
/// Services prefer their usual ports if the first node has this one.
const KAFKA_PORT: u16 = 9092;

/// A kind of service. Services start in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Service {
    /// The OAuth token endpoint of a cluster that uses OAUTHBEARER.
    Issuer,
    /// The schema registry.
    Registry,
    /// The web console.
    Console,
    /// The HTTP proxy that produces and consumes.
    Rest,
}

struct Spec {
    name: &'static str,
    subcommand: &'static [&'static str],
    usual_port: u16,
    url_variable: &'static str,
    /// Whether applications in containers need it.
    is_exposed: bool,
}

impl Service {
    pub(in crate::cluster) const ALL: [Service; 4] =
        [Service::Issuer, Service::Registry, Service::Console, Service::Rest];
    /// The services that a definition can choose.
    pub(in crate::cluster) const OPTIONAL: [Service; 3] =
        [Service::Registry, Service::Console, Service::Rest];

    fn spec(self) -> Spec {
        let spec = |name, subcommand, usual_port, url_variable, is_exposed| Spec {
            name,
            subcommand,
            usual_port,
            url_variable,
            is_exposed,
        };
        match self {
            Service::Issuer => spec("issuer", &["cluster", "issuer"], 8089, "KLOG_TOKEN_URL", true),
            Service::Registry => {
                spec("registry", &["schema", "serve"], 8081, "SCHEMA_REGISTRY_URL", true)
            }
            Service::Console => spec("console", &["console"], 8080, "KLOG_CONSOLE_URL", false),
            Service::Rest => spec("rest", &["rest"], 8082, "KLOG_REST_URL", true),
        }
    }

    /// Returns the service with this name.
    pub fn named(name: &str) -> Option<Service> {
        Service::ALL.into_iter().find(|service| service.spec().name == name)
    }

    /// The variable in which `klog cluster run` exports the URL.
    pub(in crate::cluster) fn url_variable(self) -> &'static str {
        self.spec().url_variable
    }

    /// Returns what a sentence calls the service.
    pub fn noun(self) -> &'static str {
        if self == Service::Rest { "REST proxy" } else { self.spec().name }
    }

    /// Returns whether `--expose` applies to the service.
    pub fn is_exposed(self) -> bool {
        self.spec().is_exposed
    }

    pub(in crate::cluster) fn owns_file(name: &str) -> bool {
        name.split_once('.').is_some_and(|(stem, extension)| {
            Service::named(stem).is_some() && ["json", "out", "log"].contains(&extension)
        })
    }
}

impl fmt::Display for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.spec().name)
    }
}

/// The current state of a service.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ServiceStatus {
    /// Which service.
    pub service: Service,
    /// The state of its process.
    pub state: State,
    /// The process id, if the service is alive.
    pub pid: Option<i32>,
    /// The URL, if the service is alive. The console's may contain an access token.
    pub url: Option<String>,
    /// The log file.
    pub log: PathBuf,
}

impl ServiceStatus {
    /// Returns the last warnings and errors in the log.
    pub fn log_tail(&self) -> String {
        spawn::log_tail(&self.log, 0)
    }
}

/// The last successful start of a service.
#[derive(Serialize, Deserialize)]
struct Record {
    process: Process,
    wanted: DesiredState,
    address: SocketAddr,
    /// The part of the URL after the port.
    path: String,
    #[serde(default)]
    is_https: bool,
    /// Identifies the cluster's directory, so that a copy does not take over the original's
    /// process.
    directory_inode: u64,
}

impl Home {
    /// Returns the URL of a service, or `None` if it is not running.
    pub fn service_url(&self, service: Service) -> Option<String> {
        self.service_status(service).url
    }

    /// Returns the address that a service bound at its last start.
    #[doc(hidden)]
    pub fn bound_service_address(&self, service: Service) -> Option<SocketAddr> {
        self.record(service).map(|record| record.address)
    }

    /// Returns the status of each service that the cluster has.
    pub fn services(&self) -> Vec<ServiceStatus> {
        self.options()
            .unwrap_or_default()
            .services
            .into_keys()
            .map(|service| self.service_status(service))
            .collect()
    }

    fn service_status(&self, service: Service) -> ServiceStatus {
        let record = self.record(service);
        let state = record
            .as_ref()
            .map_or(State::Stopped, |record| State::of(Some(&record.process), record.wanted));
        let (pid, url) = match record {
            Some(record) if state.is_alive() => {
                (Some(record.process.pid), self.saved_service_url(service, None))
            }
            Some(_) | None => (None, None),
        };
        ServiceStatus { service, state, pid, url, log: self.dir().join(format!("{service}.log")) }
    }

    /// The URL at the last start, for clients that know this machine as `host`.
    pub(in crate::cluster) fn saved_service_url(
        &self,
        service: Service,
        host: Option<&str>,
    ) -> Option<String> {
        let Record { address, path, is_https, .. } = self.record(service)?;
        let local = if address.ip().is_unspecified() { HOST } else { address.ip() };
        let scheme = if is_https { "https" } else { "http" };
        Some(format!("{scheme}://{}:{}{path}", host.unwrap_or(&local.to_string()), address.port()))
    }

    /// Returns the port of each service at its last start.
    pub(super) fn service_ports(&self) -> impl Iterator<Item = u16> {
        Service::ALL
            .into_iter()
            .filter_map(|service| self.record(service))
            .map(|record| record.address.port())
    }

    pub(super) fn inode(&self) -> u64 {
        self.dir().metadata().map_or(0, |metadata| metadata.ino())
    }

    fn record(&self, service: Service) -> Option<Record> {
        let text = self.read_text(&format!("{service}.json")).ok()??;
        let record: Record = serde_json::from_str(&text).ok()?;
        (record.directory_inode == self.inode()).then_some(record)
    }

    fn write_record(&self, service: Service, record: &Record) -> Result<(), ClusterError> {
        self.write_private(&format!("{service}.json"), &serde_json::json!(record).to_string())
    }

    /// Saves `wanted` as the desired state of these services, which the caller is about to stop or
    /// kill. Returns their processes, including any whose record was lost.
    fn mark_for_shutdown(&self, services: &[Service], wanted: DesiredState) -> Vec<Process> {
        if services.is_empty() {
            return Vec::new();
        }
        let runs_one = |pid: &i32| {
            let args = process::command_line(*pid);
            services
                .iter()
                .map(|service| service.spec().subcommand)
                .any(|own| args.get(1..=own.len()).is_some_and(|args| args == own))
        };
        let mut processes: Vec<Process> = process::started_with(spawn::SERVICE_OF, self.dir())
            .filter(runs_one)
            .filter_map(Process::of)
            .collect();

        for service in services {
            let Some(record) = self.record(*service) else { continue };
            if !processes.contains(&record.process) {
                processes.push(record.process.clone());
            }
            // A full disk must not prevent the stop.
            self.write_record(*service, &Record { wanted, ..record }).unwrap_or_default();
        }
        processes
    }

    /// Kills all services, and the traffic.
    pub(in crate::cluster) fn kill_services(&self) {
        self.stop_traffic();
        let processes = self.mark_for_shutdown(&Service::ALL, DesiredState::Stopped);
        start::kill(&processes);
    }
}

impl Cluster {
    /// Kills services with SIGKILL.
    pub fn kill_services(&self, services: &[Service]) {
        let processes = self.home.mark_for_shutdown(services, DesiredState::Killed);
        start::kill(&processes);
    }

    /// Stops services with SIGTERM, and kills those that do not exit in time.
    pub async fn stop_services(&self, services: &[Service]) {
        let processes = self.home.mark_for_shutdown(services, DesiredState::Stopped);
        for process in &processes {
            let terminated = process.signal(Signal::TERM);
            if terminated.is_ok() {
                let _ = process.signal(Signal::CONT);
            }
            process.gone(STOP_TIMEOUT).await;
        }
        start::kill(&processes);
    }

    /// Stops the traffic and all services, then all nodes.
    pub async fn down(&mut self) -> Result<Vec<crate::cluster::Stopped>, ClusterError> {
        self.home.stop_traffic();
        self.stop_services(&Service::ALL).await;
        let stopped = self.stop(&self.state.ids()).await?;
        self.clear_request_faults()?;
        Ok(stopped)
    }

    /// Starts those of `services` that are not running, on their previous ports if possible, and
    /// waits until they are ready.
    pub async fn start_services(
        &self,
        services: &[Service],
        program: &Path,
    ) -> Result<(), ClusterError> {
        for service in Service::ALL.into_iter().filter(|service| services.contains(service)) {
            let mut undo =
                StartGuard::new(&self.home, PreviousState::Saved(Box::new(self.state.clone())));
            self.start_service(service, program, &mut undo).await?;
            undo.disarm();
        }
        Ok(())
    }

    /// Makes the running services match the options. `before` is the state that they were started
    /// with.
    pub(in crate::cluster) async fn reconcile_services(
        &self,
        before: Option<&ClusterState>,
        program: &Path,
        undo: &mut StartGuard,
    ) -> Result<(), ClusterError> {
        let wanted = &self.state.options.services;
        if let Some(before) = before {
            self.check_service_ports()?;
            // A service reads the brokers, credentials and the URLs of the issuer and the registry
            // only at its start.
            let connection = |state: &ClusterState| {
                (
                    state.brokers(),
                    state.security(),
                    state.options.expose.clone(),
                    state.options.expose_on,
                    state.options.compose.clone(),
                )
            };
            let is_current = |service: &Service| {
                connection(before) == connection(&self.state)
                    && before.options.services.get(service) == wanted.get(service)
                    && (*service != Service::Registry
                        || before.options.registry_authorizes
                            == self.state.options.registry_authorizes)
            };
            let is_outdated = |service: &Service| {
                let used = [Service::Issuer, Service::Registry];
                !is_current(service) || used.iter().any(|used| used < service && !is_current(used))
            };
            let outdated: Vec<Service> = Service::ALL.into_iter().filter(is_outdated).collect();
            self.stop_services(&outdated).await;
        }

        for service in wanted.keys() {
            self.start_service(*service, program, undo).await?;
        }
        credentials::write_client_files(&self.home, &self.state)
    }

    /// Finds a requested port that is in use before any working service is stopped for it.
    fn check_service_ports(&self) -> Result<(), ClusterError> {
        let running = Service::ALL
            .into_iter()
            .filter_map(|service| self.home.record(service))
            .filter(|record| record.process.is_alive());
        let own_ports: Vec<u16> = running.map(|record| record.address.port()).collect();
        for (service, port) in &self.state.options.services {
            let Some(port) = port.filter(|port| !own_ports.contains(port)) else { continue };
            let ip = self.service_address(*service).ip();
            let is_taken = self.home.take_port(ip, port).is_err();
            if is_taken {
                return Err(self.service_port_error(*service, port));
            }
        }
        Ok(())
    }

    fn service_port_error(&self, service: Service, port: u16) -> ClusterError {
        self.state.invalid(&format!(
            "port {port} is in use or not permitted; choose another with --with {service}:PORT"
        ))
    }

    async fn start_service(
        &self,
        service: Service,
        program: &Path,
        undo: &mut StartGuard,
    ) -> Result<(), ClusterError> {
        let ServiceStatus { state, log, .. } = self.home.service_status(service);
        if state.is_alive() {
            return Ok(());
        }
        if self.state.live_ids().is_empty() {
            return Err(self.state.invalid(&format!(
                "cannot start the {} while no node is running; run 'klog cluster up'",
                service.noun()
            )));
        }
        if log.exists() {
            // A launcher that was killed may have left a process without a record.
            self.stop_services(&[service]).await;
        }

        let mut address = self.service_address(service);
        let out = format!("{service}.out");
        let log_from = spawn::log_len(&log);
        // The service itself would only warn.
        if is_ipv6_loopback_in_use(address) && !self.home.has_had_port(address.port()) {
            return Err(self.service_port_error(service, address.port()));
        }
        let args = self.service_arguments(service, address);

        self.home.create_output(&out)?;
        let process = spawn::spawn_service(
            program,
            &self.home,
            &self.state,
            service,
            &args,
            [&self.home.dir().join(&out), &log],
        );
        let process = process.map_err(io_error_at(program))?;
        undo.kill_on_rollback(&process);

        let starting =
            StartingService { service, process: &process, out: &out, log: &log, log_from };
        let (port, path) = starting.wait_for_url(&self.home).await?;
        address.set_port(port);
        self.home.write_record(
            service,
            &Record {
                process,
                wanted: DesiredState::Running,
                address,
                path,
                is_https: self.uses_https(service),
                directory_inode: self.home.inode(),
            },
        )?;
        credentials::write_client_files(&self.home, &self.state)
    }

    fn service_arguments(&self, service: Service, address: SocketAddr) -> Vec<OsString> {
        let flags = ["--listen", &address.to_string()];
        let mut args: Vec<OsString> = ["klog"]
            .iter()
            .chain(service.spec().subcommand)
            .chain(&flags)
            .map(OsString::from)
            .collect();
        args.extend(self.state.launcher_flags().map(OsString::from));
        if self.uses_https(service) {
            let keystore = self.home.dir().join(credentials::BROKER_KEYSTORE);
            args.extend(["--tls-cert".into(), keystore.into()]);
        }

        let authorizes = self.state.options.registry_authorizes;
        let flag = match (service, authorizes) {
            (Service::Registry, Some(true)) => Some("--authorize"),
            (Service::Registry, Some(false)) => {
                self.compose_flag(service).or(Some("--no-authorize"))
            }
            (Service::Registry, None) | (Service::Issuer | Service::Console | Service::Rest, _) => {
                self.compose_flag(service)
            }
        };
        args.extend(flag.map(OsString::from));
        if service == Service::Registry
            && let Some(project) = &self.state.options.compose
            && let Some(level) = &project.registry_compatibility
        {
            args.extend(["--compatibility".into(), level.into()]);
        }
        // `--expose` has its own checks and warnings, which the proxy must not repeat.
        if service == Service::Rest
            && let Some(host) = &self.state.options.expose
        {
            args.extend(["--allow-host".into(), host.into()]);
            if self.state.options.sasl.is_none() {
                args.push("--allow-anonymous".into());
            } else if !self.uses_https(service) {
                args.push("--allow-http".into());
            }
        }
        args
    }

    /// Clients send their passwords to a service, so one that leaves loopback is as encrypted as
    /// the nodes.
    fn uses_https(&self, service: Service) -> bool {
        let options = &self.state.options;
        service.is_exposed() && options.tls && options.expose.is_some()
    }

    /// The flag that makes a service behave like the container that it replaces.
    fn compose_flag(&self, service: Service) -> Option<&'static str> {
        let project = self.state.options.compose.as_ref()?;
        match service {
            Service::Issuer | Service::Rest => None,
            // The project's registry asks for no password, even if its brokers do.
            Service::Registry => {
                (project.is_secured && self.state.options.expose.is_none()).then_some("--no-auth")
            }
            Service::Console => project.console_is_read_only.then_some("--read-only"),
        }
    }

    /// Uses the requested port, or else the first free one of the previous port, the usual port and
    /// any port.
    fn service_address(&self, service: Service) -> SocketAddr {
        let options = &self.state.options;
        let spec = service.spec();
        let ip = if spec.is_exposed { options.exposed_ip().unwrap_or(HOST) } else { HOST };
        if let Some(Some(requested)) = options.services.get(&service) {
            return SocketAddr::new(ip, *requested);
        }

        let previous = self.home.record(service).map(|record| record.address.port());
        let has_kafka_port = self.state.nodes.first().is_some_and(|node| node.port == KAFKA_PORT);
        let usual = has_kafka_port.then_some(spec.usual_port);
        for port in previous.into_iter().chain(usual) {
            let is_free = ports::take(ip, port).is_ok();
            if is_free {
                return SocketAddr::new(ip, port);
            }
        }
        SocketAddr::new(ip, 0)
    }
}

/// A service that was just spawned.
struct StartingService<'a> {
    service: Service,
    process: &'a Process,
    /// The name of the file that has its stdout.
    out: &'a str,
    log: &'a Path,
    /// The length of `log` before this start, so that errors do not quote an earlier process.
    log_from: u64,
}

impl StartingService<'_> {
    /// Waits until the service has printed its URL, and returns the URL's port and path.
    async fn wait_for_url(&self, home: &Home) -> Result<(u16, String), ClusterError> {
        let deadline = Instant::now() + READY_TIMEOUT;
        loop {
            let printed = home.read_text(self.out)?.unwrap_or_default();
            if let Some((url, _)) = printed.split_once('\n') {
                return port_and_path(url).ok_or_else(|| self.error("it printed no URL"));
            }
            if !self.process.is_alive() {
                let how = self.process.reap().unwrap_or_else(|| "it exited".to_owned());
                return Err(self.error(&how));
            }
            if Instant::now() >= deadline {
                return Err(self.error(&format!("not ready after {READY_TIMEOUT:?}")));
            }
            sleep(POLL_EVERY).await;
        }
    }

    /// Returns the error for a failed start, with the end of the service's log.
    fn error(&self, reason: &str) -> ClusterError {
        let message = format!("{reason}\n{}", spawn::log_tail(self.log, self.log_from));
        ClusterError::Io {
            path: format!("cannot start the {}", self.service.noun()).into(),
            source: io::Error::other(message.trim_end()),
        }
    }
}

/// Returns the registry's file of schema ids, if this process is a service of a local cluster.
pub fn schema_id_file() -> Option<PathBuf> {
    std::env::var_os(spawn::SERVICE_OF).map(|home| Path::new(&home).join(SCHEMA_IDS))
}

fn port_and_path(url: &str) -> Option<(u16, String)> {
    let (_, rest) = url.split_once("://")?.1.split_once(':')?;
    let (port, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    Some((port.parse().ok()?, path.to_owned()))
}
