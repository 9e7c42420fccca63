//! `klog serve`: runs one node in this process until a termination signal.

mod addresses;
mod args;
mod config_file;
mod flags;
mod kafka_keys;
mod logging;
mod server_config;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use klog::broker::{Server, ServerConfig, StartError};
use klog::internal::cluster::ShutdownSignals;
use klog::internal::cluster::containers::image::environment::Environment;
use klog::types::BrokerId;
use serde::Serialize;
use serde_json::json;
use tokio::runtime::Builder;

use super::schema::serve::EmbeddedRegistry;
use crate::command::{Names, Subcommand};
use crate::context::Context;
use crate::error::{Code, Failure};
use crate::output::Output;
use args::{LogFormat, ServeArgs};
use logging::Log;

/// The threads besides the workers: two for the quorum, and one each for the waker, the disk and
/// the log.
const EXTRA_THREADS_MIN: usize = 5;
/// How long a node that starts again in the same process waits for its ports and its data
/// directory.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(10);
const RELEASE_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The line that `--json` prints when the node is ready.
#[derive(Serialize)]
struct Ready<'a> {
    id: i32,
    address: String,
    #[serde(serialize_with = "crate::output::lossy_path")]
    data: &'a Path,
    metrics: Option<String>,
    /// The address of each listener after the first, by name.
    more_listeners: BTreeMap<&'a str, String>,
    registry: Option<&'a String>,
}

pub fn command() -> Subcommand {
    Subcommand::new("serve", "Run a broker", run)
        .complete("log_level", Names::Fixed(&["off", "error", "warn", "info", "debug", "trace"]))
        .details(
            "With no flags, the broker listens on 127.0.0.1:9092 and stores data in ./klog-data. \
             It prints one line with its address to stdout when it is ready. SIGTERM or Ctrl-C \
             shuts it down gracefully.\n\nKafka's node.id, listeners, advertised.listeners and \
             log.dirs configs also work; flags override them. 'listeners' can define several \
             listeners, each with its own security protocol (listener.security.protocol.map) and \
             advertised address. --listen and --advertise apply to the first. Clients receive the \
             broker addresses for the listener that they connected to.\n\n\
             A node in a cluster needs --internal-listen, --peers and the cluster secret. Set the \
             secret in KLOG_CLUSTER_SECRET or as 'secret:' in the config file.\n\n\
             A listen address of the form fd:N uses the socket inherited as file descriptor N.",
        )
        .examples(&[
            ("klog serve", "Run a broker for local clients"),
            (
                "klog serve --node-id 4 --internal-listen k4:9093 --peers \
                 1@k1:9093,2@k2:9093,3@k3:9093",
                "Join a cluster that has three voters",
            ),
            ("klog serve --env", "Replace a Kafka container, keeping its environment"),
            ("klog serve --http 127.0.0.1:9308", "Expose Prometheus metrics"),
            (
                "klog serve --log-level debug",
                "Log each request with its client ID, error and latency",
            ),
            (
                "klog serve --set sasl.enabled.mechanisms=SCRAM-SHA-512 --first-user admin",
                "Require SASL authentication and create the first user",
            ),
            (
                "klog serve --set listeners=PLAINTEXT://127.0.0.1:9092,SSL://:9094 -c \
                 tls.properties",
                "Serve plaintext locally and TLS remotely; tls.properties sets \
                 ssl.keystore.location",
            ),
            (
                "klog serve --listen 0.0.0.0:9092 --data /srv/klog --set num.partitions=3",
                "Accept clients from other machines",
            ),
        ])
}

fn run(mut args: ServeArgs, ctx: &Context) -> anyhow::Result<()> {
    if let Some(path) = &ctx.connection.file {
        return Err(Failure::usage("-F is for client properties")
            .hint(format!("use '-c {path}' to load a broker config file"))
            .into());
    }

    let filter = logging::filter(args.log_level.as_deref(), ctx.out)?;
    let (mut config, mut warnings) =
        server_config::load(&args, &Environment::new(std::env::vars_os()))?;
    let registry = prepare_listeners(&mut args, &mut config, &mut warnings, ctx)?;
    let workers_count = prepare_process()?;

    let is_json = args.log_format == Some(LogFormat::Json);
    let log = Log::install(filter, is_json)?;
    for warning in warnings.into_iter().chain(server_config::unreachable_warning(&config)) {
        tracing::warn!(target: "klog::broker", "{warning}");
    }

    let runtime = Builder::new_multi_thread()
        .worker_threads(workers_count)
        .enable_all()
        .build()
        .context("cannot start the runtime")?;
    let result = runtime.block_on(async {
        let mut signals = ShutdownSignals::new()?;
        let result = serve(config.clone(), registry, &mut signals, ctx.out, &log).await;
        // Inherited sockets are closed by now, so only the parent process can start such a node
        // again.
        if result.is_ok() || !Server::needs_restart(&config.data) || inherits_sockets(&config) {
            return result;
        }
        tracing::warn!(
            target: "klog::broker",
            node = config.node_id.get(),
            event = %"rejoining",
            "starting again to rejoin the cluster"
        );
        let registry = EmbeddedRegistry::prepare(&args.registry, ctx, &config)?;
        serve(config, registry, &mut signals, ctx.out, &log).await
    });

    // Do not wait for long disk work such as compaction. It ends as in a crash, which the next
    // start recovers from.
    runtime.shutdown_background();
    if is_json && let Err(error) = &result {
        // The caller prints the error as text, which a JSON log collector may drop.
        tracing::error!(target: "klog::broker", "{error}");
    }
    log.flush_briefly();
    result
}

/// Binds the embedded schema registry, if there is one. With `--env`, also makes the wildcard
/// listeners serve IPv6.
fn prepare_listeners(
    args: &mut ServeArgs,
    config: &mut ServerConfig,
    warnings: &mut Vec<String>,
    ctx: &Context,
) -> anyhow::Result<Option<EmbeddedRegistry>> {
    let configured = addresses::configured(config, args.registry.registry_listen.as_deref());
    if args.env
        && let Some(address) = &mut args.registry.registry_listen
    {
        addresses::widen(address, &configured);
    }
    let mut registry = EmbeddedRegistry::prepare(&args.registry, ctx, config)?;
    if let Some(registry) = &mut registry {
        let added = registry.add_ipv6_loopback(&configured);
        if let Err(in_use) = added {
            warnings.push(in_use.to_string());
        }
    }
    if args.env {
        addresses::widen_all(config, &configured);
    }
    Ok(registry)
}

/// Sets the limits and signal handlers of the process. Returns the number of worker threads.
fn prepare_process() -> anyhow::Result<usize> {
    // Each connection and segment needs a descriptor, and the usual soft limit is low.
    klog::internal::os::sys::raise_descriptor_limit();
    // With a handler, a write past `ulimit -f` fails as on a full disk instead of killing the
    // process.
    signal_hook::flag::register(signal_hook::consts::SIGXFSZ, Arc::default())
        .context("cannot install the SIGXFSZ handler")?;
    let workers_count = klog::internal::broker::prepare_workers();
    klog::internal::cluster::admit_launcher();
    klog::internal::cluster::follow_owner();
    crate::process::threads::check(workers_count + EXTRA_THREADS_MIN)?;
    Ok(workers_count)
}

async fn serve(
    config: ServerConfig,
    registry: Option<EmbeddedRegistry>,
    signals: &mut ShutdownSignals,
    out: Output,
    log: &Log,
) -> anyhow::Result<()> {
    let id = config.node_id;
    let data = config.data.clone();
    let mut server = tokio::select! {
        started = start(config) => started.map_err(start_error)?,
        // A node that is still waiting for the rest of its cluster must also exit cleanly.
        _ = signals.next() => return Ok(()),
    };

    // Warnings about the data directory come before the ready line.
    log.flush_briefly();
    let address = server.address();
    let printed = print_ready(&server, id, &data, registry.as_ref(), out);
    // The node keeps serving even if stdout is unusable.
    if let Err(error) = printed {
        tracing::warn!(target: "klog::broker", "{error}; node {id} is ready on {address}");
    }

    // The registry stops first, because its requests in progress need the broker.
    let until_signal = async {
        let signal = async { _ = signals.next().await };
        let Some(registry) = registry else {
            signal.await;
            return Ok(());
        };
        registry.run(address, signal).await.context("cannot start the schema registry")
    };
    let result = tokio::select! {
        // A signal that arrives together with a fatal error must not turn it into a clean exit.
        biased;
        reason = server.failed() => {
            Err(anyhow::anyhow!("the node stopped after a fatal error: {reason}"))
        }
        result = until_signal => result,
    };

    let stopped = server.stop().await;
    result?;
    stopped.map_err(|error| anyhow::anyhow!("the node stopped without flushing all data: {error}"))
}

/// Prints the line that says that the node is ready, with its addresses.
fn print_ready(
    server: &Server,
    id: BrokerId,
    data: &Path,
    registry: Option<&EmbeddedRegistry>,
    out: Output,
) -> std::io::Result<()> {
    let address = server.address();
    let metrics = server.http_address().map(|address| format!("http://{address}/metrics"));
    let url = registry.map(|registry| &registry.url);
    if out.json {
        let more: BTreeMap<_, _> =
            server.listeners().skip(1).map(|(name, address)| (name, address.to_string())).collect();
        let ready = Ready {
            id: id.get(),
            address: address.to_string(),
            data,
            metrics,
            more_listeners: more,
            registry: url,
        };
        out.print_json(&json!(ready))
    } else {
        let metrics = metrics.map(|metrics| format!(", metrics {metrics}")).unwrap_or_default();
        let more: String = server
            .listeners()
            .skip(1)
            .map(|(name, address)| format!(", {name} on {address}"))
            .collect();
        let url = url.map(|url| format!(", registry {url}")).unwrap_or_default();
        out.line(format!(
            "klog node {id} ready on {address} (data {}{more}{metrics}{url})",
            data.display()
        ))
    }
}

/// Starts the node. If it has just stopped to rejoin its cluster, waits for its own tasks to
/// release the ports and the data directory.
async fn start(config: ServerConfig) -> Result<Server, StartError> {
    let deadline = Instant::now() + RELEASE_TIMEOUT;
    loop {
        let started = Server::start(config.clone()).await;
        let is_in_use = matches!(started, Err(StartError::Listen { .. } | StartError::DataDir(_)));
        if !is_in_use || !Server::needs_restart(&config.data) || Instant::now() >= deadline {
            return started;
        }
        tokio::time::sleep(RELEASE_POLL_INTERVAL).await;
    }
}

fn inherits_sockets(config: &ServerConfig) -> bool {
    let clients =
        config.more_listeners.iter().map(|listener| &listener.listen).chain([&config.listen]);
    let internal = config.cluster.iter().map(|cluster| &cluster.internal_listen);
    clients.chain(internal).chain(&config.http).any(|address| address.starts_with("fd:"))
}

fn start_error(error: StartError) -> anyhow::Error {
    match &error {
        StartError::Listen { error: cause, .. }
            if cause.kind() == std::io::ErrorKind::AddrInUse =>
        {
            Failure::failed(Code::PortTaken, error.to_string())
                .hint(
                    "find the process with 'ss -ltnp', or use another port (0 selects a free one)",
                )
                .into()
        }
        _ => error.into(),
    }
}
