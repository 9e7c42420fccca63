//! `klog console`: serves the web console.

use std::io::ErrorKind;
use std::net::TcpListener;

use klog::internal::console::{
    ConsoleConfig, ConsoleServer, JQ_WORKER_NAME, PublicUrl, TOKEN_VARIABLE, run_jq_worker,
};
use klog::internal::os::{bind_listener, is_ipv6_loopback_in_use};
use serde::Serialize;
use serde_json::json;
use tokio::runtime::Builder;

use crate::args::{self, InvalidValue};
use crate::command::Subcommand;
use crate::context::Context;
use crate::error::{Failure, hints};
use crate::process::signals;
use crate::session::{self, CommandProperties, SessionConfig};

const DEFAULT_ADDRESS: &str = "127.0.0.1:8080";
/// Replaces the default address if that is in use.
const FREE_ADDRESS: &str = "127.0.0.1:0";
const MIN_TOKEN_LEN: usize = 16;
const WORKER_THREADS: usize = 2;
/// Short timeouts keep pages responsive while a broker hangs.
const CLIENT_DEFAULTS: &[(&str, &str)] = &[
    ("client.id", "klog-console"),
    ("request.timeout.ms", "3000"),
    ("default.api.timeout.ms", "8000"),
];

#[derive(clap::Args)]
struct ConsoleArgs {
    /// Listen address [default: 127.0.0.1:8080]
    ///
    /// Port 0 picks a free port, as does the default if 8080 is in use.
    #[arg(long, value_name = "HOST:PORT")]
    listen: Option<String>,
    /// Reject all changes
    #[arg(long)]
    read_only: bool,
    /// URL at which a proxy serves the console
    ///
    /// It may have a path prefix, which the proxy may keep or remove. The console then requires a
    /// token.
    #[arg(long, value_name = "URL", value_parser = parse_public_url)]
    public_url: Option<PublicUrl>,
    /// Serve HTTPS with this certificate
    ///
    /// A PEM chain, or a PKCS #12 or JKS keystore. KLOG_TLS_KEY_PASSWORD holds the password of a
    /// keystore or an encrypted key.
    #[arg(long, value_name = "FILE")]
    tls_cert: Option<String>,
    /// PEM private key, if it is not in the --tls-cert file
    #[arg(long, value_name = "FILE")]
    tls_key: Option<String>,
    /// Schema registry
    ///
    /// Defaults to the first of: schema.registry.url in -X or the -F file,
    /// KLOG_SCHEMA_REGISTRY_URL, the profile, the local cluster's registry.
    /// KLOG_SCHEMA_REGISTRY_USER_INFO=USER:PASSWORD sets basic authentication.
    #[arg(long, value_name = "URL", value_parser = args::non_empty)]
    registry: Option<String>,
}

/// The line that `--json` prints when the console is ready.
#[derive(Serialize)]
struct Ready {
    url: String,
    address: String,
}

pub fn command() -> Subcommand {
    Subcommand::new("console", "Run a web console for topics, records, groups and schemas", run)
        .details(
            "Prints the URL and serves it until interrupted. It works with any Kafka cluster. For \
             a local cluster, it can also kill, pause, isolate and start nodes.\n\n\
             The console requires a token if it listens on an address other than loopback, or if \
             it connects with credentials. The printed URL contains the token. Set \
             KLOG_CONSOLE_TOKEN to choose it. Across an untrusted network, serve HTTPS with \
             --tls-cert.",
        )
        .examples(&[
            ("klog console", "Browse the current profile's brokers, or the running local cluster"),
            (
                "klog console --profile prod --read-only",
                "Browse a cluster without being able to change it",
            ),
        ])
}

fn run(args: ConsoleArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    if std::env::args_os().next().is_some_and(|name| name == JQ_WORKER_NAME) {
        return Ok(run_jq_worker()?);
    }

    let session =
        session::config_with(ctx, CommandProperties { defaults: CLIENT_DEFAULTS, required: &[] })?;
    let local = session.local_cluster();
    let SessionConfig { client, .. } = session;
    client.security.check_files()?;
    let registry = session::registry::find(ctx, args.registry.as_deref())?;
    let tls = super::https::load(args.tls_cert.as_deref(), args.tls_key.as_deref(), "")?;
    let config = ConsoleConfig {
        local,
        read_only: args.read_only,
        tls,
        public_url: args.public_url.clone(),
        token: token()?,
        program: super::cluster::current_exe()?,
        broker_flags: out.hints.broker_flags(),
        // The URL on the command line may contain a password, so use the parsed one.
        registry_flags: hints::format_flag(
            "--registry",
            args.registry.as_ref().and(registry.as_ref()).map(|registry| registry.url()),
        ),
        client,
        registry,
    };

    crate::process::threads::check(WORKER_THREADS)?;
    let runtime = signals::runtime(Builder::new_multi_thread().worker_threads(WORKER_THREADS))?;
    let outcome = runtime.block_on(async {
        let mut shutdown = signals::listen()?;
        let listener = bind(args.listen.as_deref())?;
        let listener = super::listen::with_ipv6_loopback(listener, out)?;
        let server = ConsoleServer::new(listener, config)?;
        if out.json {
            let ready = Ready { url: server.url(), address: server.address().to_string() };
            out.print_json(&json!(ready))?;
        } else {
            out.line(server.url())?;
            if args.public_url.is_some() {
                out.info(format!("listening on {}", server.address()));
            }
        }
        server.serve(Box::pin(async { _ = shutdown.next().await })).await;
        Ok(())
    });
    runtime.shutdown_background();
    outcome
}

fn bind(explicit: Option<&str>) -> Result<TcpListener, Failure> {
    let address = explicit.unwrap_or(DEFAULT_ADDRESS);
    let bound = match bind_listener(address) {
        Err(error) if explicit.is_none() && error.kind() == ErrorKind::AddrInUse => {
            bind_listener(FREE_ADDRESS)
        }
        Ok(listener)
            if explicit.is_none() && listener.local_addr().is_ok_and(is_ipv6_loopback_in_use) =>
        {
            bind_listener(FREE_ADDRESS)
        }
        bound => bound,
    };
    bound.map_err(|error| match error.kind() {
        ErrorKind::InvalidInput => {
            Failure::usage(format!("invalid --listen '{address}': expected HOST:PORT"))
        }
        _ => Failure::failed("io", format!("cannot listen on {address}: {error}"))
            .hint("to pick a free port, use --listen 127.0.0.1:0"),
    })
}

fn parse_public_url(text: &str) -> Result<PublicUrl, InvalidValue> {
    text.parse::<PublicUrl>().map_err(InvalidValue::new)
}

fn token() -> Result<Option<String>, Failure> {
    let Some(token) = std::env::var_os(TOKEN_VARIABLE) else { return Ok(None) };
    let token = token.to_string_lossy();
    if token.len() < MIN_TOKEN_LEN
        || !token.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
    {
        let message = format!(
            "invalid {TOKEN_VARIABLE}: expected at least {MIN_TOKEN_LEN} letters, digits, '-' or \
             '_'"
        );
        return Err(Failure::usage(message).hint("generate one with 'openssl rand -hex 16'"));
    }
    Ok(Some(token.into_owned()))
}
