//! `klog cluster run --hold`: describes a temporary cluster as JSON, and keeps it for the test
//! fixture that started this process.

use std::collections::BTreeMap;
use std::io::{self, IsTerminal as _, Read as _};
use std::time::Duration;

use klog::client::StoreSource;
use klog::cluster::{ClusterState, Died, Home, Process, Service, Watch};
use klog::internal::cluster::{Change, CommandOutcome, ShutdownSignal, ShutdownSignals};
use klog::internal::config::properties;
use serde::Serialize;
use serde_json::json;
use tokio::sync::mpsc;

use crate::output::Output;
use crate::process::signals;

/// The user's values of these variables are meant for another cluster. klog treats an empty value
/// as unset.
const CLEARED_VARIABLES: [&str; 3] =
    ["KLOG_SASL_PASSWORD", "KLOG_SCHEMA_REGISTRY_URL", "KLOG_SCHEMA_REGISTRY_USER_INFO"];

/// What a test fixture needs to connect to the cluster.
#[derive(Serialize)]
struct Details {
    brokers: String,
    directory: String,
    security_protocol: &'static str,
    ca_file: Option<String>,
    sasl_mechanism: Option<String>,
    username: Option<String>,
    password: Option<String>,
    registry_url: Option<String>,
    token_url: Option<String>,
    java_properties: BTreeMap<String, String>,
    librdkafka_properties: BTreeMap<String, String>,
    /// The variables for applications.
    env: BTreeMap<&'static str, String>,
    /// The variables for klog's own commands.
    cli_env: BTreeMap<&'static str, String>,
    /// The warnings of the start, which are also on stderr.
    warnings: Vec<String>,
}

/// Prints the cluster's details and waits until it is released or a signal arrives.
pub async fn hold(
    home: &Home,
    state: &ClusterState,
    shutdown: &mut ShutdownSignals,
    out: Output,
    on_death: &dyn Fn(&Died),
) -> anyhow::Result<CommandOutcome> {
    let mut watch = Watch::new(home, state);
    let mut released = watch_owner()?;
    let details = details(home, state, out.take_warnings())?;
    out.print_json(&json!(details))?;
    let mut died = Vec::new();
    loop {
        let (changes, code) = tokio::select! {
            changes = watch.changes() => (changes, None),
            _ = released.recv() => (watch.poll(), Some(0)),
            signal = shutdown.next() => {
                // Ctrl-C also reached the test process, which may need the cluster in its debugger
                // or its teardown.
                let may_be_ctrl_c =
                    signal == ShutdownSignal::Interrupt && !io::stdin().is_terminal();
                let is_for_owner = if may_be_ctrl_c { signals::take_ctrl_c() } else { false };
                (Vec::new(), (!is_for_owner).then_some(signal.code()))
            }
        };
        for change in changes {
            if let Change::Died(death) = change {
                on_death(&death);
                died.push(death);
            }
        }
        if let Some(code) = code {
            return Ok(CommandOutcome { code, died });
        }
    }
}

/// Returns a channel that receives a message when stdin has input or is closed, or when the parent
/// process exits.
///
/// The end of stdin alone is not enough: a process that the parent forked keeps the pipe open.
fn watch_owner() -> io::Result<mpsc::Receiver<()>> {
    let (on_input, released) = mpsc::channel(1);
    if let Some(parent) = Process::of(std::os::unix::process::parent_id().cast_signed()) {
        let on_exit = on_input.clone();
        std::thread::Builder::new().spawn(move || {
            signals::block_in_this_thread();
            while !parent.wait_gone(Duration::from_secs(3600)) {}
            let _ = on_exit.try_send(());
        })?;
    }
    std::thread::Builder::new().spawn(move || {
        signals::block_in_this_thread();
        let _ = io::stdin().read_exact(&mut [0]);
        let _ = on_input.try_send(());
    })?;
    Ok(released)
}

fn details(home: &Home, state: &ClusterState, warnings: Vec<String>) -> io::Result<Details> {
    let options = state.options();
    let security = state.security();
    let mut java = BTreeMap::from([
        ("bootstrap.servers".to_owned(), state.brokers()),
        ("security.protocol".to_owned(), options.protocol().to_owned()),
    ]);
    let mut librdkafka = java.clone();
    if let Some([java_file, librdkafka_file]) = state.client_files() {
        for property in properties::read(java_file)? {
            java.insert(property.key, property.value);
        }
        // librdkafka's format has no escapes.
        let text = std::fs::read_to_string(librdkafka_file)?;
        for (key, value) in text.lines().filter_map(|line| line.split_once('=')) {
            librdkafka.insert(key.to_owned(), value.to_owned());
        }
    }

    let directory = home.dir().to_string_lossy().into_owned();
    let mut env = BTreeMap::new();
    for (name, value) in home.variables(state) {
        env.insert(name, value.to_string_lossy().into_owned());
    }
    let mut cli_env = env.clone();
    for name in CLEARED_VARIABLES {
        cli_env.insert(name, String::new());
    }
    // Hides the user's profiles.
    cli_env.insert("XDG_CONFIG_HOME", directory.clone());

    let ca_file = match &security.trusted.source {
        Some(StoreSource::File(path)) => Some(path.clone()),
        Some(StoreSource::Text(_)) | None => None,
    };
    Ok(Details {
        brokers: state.brokers(),
        directory,
        security_protocol: options.protocol(),
        ca_file,
        sasl_mechanism: options.sasl.clone(),
        username: security.login.then(|| security.username.clone()),
        password: security.login.then(|| security.password.reveal().to_owned()),
        registry_url: home.service_url(Service::Registry),
        token_url: home.service_url(Service::Issuer),
        java_properties: java,
        librdkafka_properties: librdkafka,
        env,
        cli_env,
        warnings,
    })
}
