//! `klog cluster run --hold`: describes a temporary cluster as JSON, and keeps it for the test
//! fixture that started this process.

use std::io::{self, IsTerminal as _, Read as _};
use std::time::Duration;

use klog::client::StoreSource;
use klog::cluster::{
    Change, ClusterState, CommandOutcome, Died, Home, Process, Service, ShutdownSignal,
    ShutdownSignals, Watch,
};
use klog::toolkit::properties;
use serde_json::{Value, json};
use tokio::sync::mpsc;

use crate::output::Output;
use crate::process::signals;

/// The user's values of these variables are meant for another cluster. klog treats an empty value
/// as unset.
const CLEARED_VARIABLES: [&str; 3] =
    ["KLOG_SASL_PASSWORD", "KLOG_SCHEMA_REGISTRY_URL", "KLOG_SCHEMA_REGISTRY_USER_INFO"];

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
    out.print_json(&details(home, state)?)?;
    let mut died = Vec::new();
    loop {
        let (changes, code) = tokio::select! {
            changes = watch.changes() => (changes, None),
            _ = released.recv() => (watch.look(), Some(0)),
            signal = shutdown.next() => {
                // Ctrl-C also reached the test process, which may need the cluster in its debugger
                // or its teardown.
                let is_for_owner = signal == ShutdownSignal::Interrupt && !io::stdin().is_terminal() && signals::take_ctrl_c();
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

fn details(home: &Home, state: &ClusterState) -> io::Result<Value> {
    let options = state.options();
    let security = state.security();
    let mut java =
        json!({ "bootstrap.servers": state.brokers(), "security.protocol": options.protocol() });
    let mut librdkafka = java.clone();
    if let Some([java_file, librdkafka_file]) = state.client_files() {
        for property in properties::read(java_file)? {
            java[property.key] = property.value.into();
        }
        // librdkafka's format has no escapes.
        for (key, value) in std::fs::read_to_string(librdkafka_file)?
            .lines()
            .filter_map(|line| line.split_once('='))
        {
            librdkafka[key] = value.into();
        }
    }
    let mut env = json!({});
    for (name, value) in home.variables(state) {
        env[name] = value.to_string_lossy().into();
    }
    let mut cli_env = env.clone();
    for name in CLEARED_VARIABLES {
        cli_env[name] = "".into();
    }
    // Hides the user's profiles.
    cli_env["XDG_CONFIG_HOME"] = home.folder().to_string_lossy().into();
    let ca_file = match &security.trusted.source {
        Some(StoreSource::File(path)) => Some(path),
        Some(StoreSource::Text(_)) | None => None,
    };
    Ok(json!({
        "brokers": state.brokers(),
        "directory": home.folder().to_string_lossy(),
        "security_protocol": options.protocol(),
        "ca_file": ca_file,
        "sasl_mechanism": options.sasl,
        "username": security.login.then_some(&security.username),
        "password": security.login.then_some(security.password.reveal()),
        "registry_url": home.service_url(Service::Registry),
        "token_url": home.service_url(Service::Issuer),
        "java_properties": java,
        "librdkafka_properties": librdkafka,
        "env": env,
        "cli_env": cli_env,
    }))
}
