//! `klog console`: serves the web console.

use std::io::ErrorKind;
use std::net::TcpListener;
use std::time::Duration;

use klog::client::ClientConfig;
use klog::internal::console::{
    ConsoleConfig, ConsoleServer, LoginConfigError, PublicUrl, TOKEN_VARIABLE,
};
use klog::internal::os::{bind_listener, is_ipv6_loopback_in_use};
use serde::Serialize;
use serde_json::json;
use tokio::runtime::Builder;

use crate::args::{self, InvalidValue};
use crate::command::Subcommand;
use crate::context::Context;
use crate::error::{Failure, hints};
use crate::output::Output;
use crate::process::signals;
use crate::session::{self, CommandProperties, SessionConfig};

const DEFAULT_ADDRESS: &str = "127.0.0.1:8080";
/// Replaces the default address if that is in use.
const FREE_ADDRESS: &str = "127.0.0.1:0";
const MIN_TOKEN_LEN: usize = 16;
const DEFAULT_SESSION_TIMEOUT: Duration = Duration::from_secs(8 * 3600);
const WORKER_THREADS: usize = 2;
/// Each scan has a thread. This leaves some for other work if all users run all of their scans.
const BLOCKING_THREADS_MAX: usize = 1024;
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
    ///
    /// A read-only profile implies this.
    #[arg(long)]
    read_only: bool,
    /// Let each person sign in as their Kafka user
    ///
    /// The console uses their SASL name and password for the brokers, so the cluster's ACLs apply.
    /// A schema registry gets them only with -X basic.auth.credentials.source=SASL_INHERIT, or if it
    /// is the local cluster's. Off loopback, this needs --tls-cert or an HTTPS --public-url.
    #[arg(long)]
    login: bool,
    /// Sign users out after this time [default: 8h]
    #[arg(long, value_name = "TIME", requires = "login", value_parser = parse_session_timeout)]
    session_timeout: Option<Duration>,
    /// URL at which a proxy serves the console
    ///
    /// It may have a path prefix, which the proxy may keep or remove. The console then requires a
    /// token or --login.
    #[arg(long, value_name = "URL", value_parser = parse_public_url)]
    public_url: Option<PublicUrl>,
    /// Serve HTTPS with this certificate
    ///
    /// A PEM chain, or a PKCS #12 or JKS keystore. KLOG_TLS_KEY_PASSWORD holds the password of a
    /// keystore or an encrypted key.
    #[arg(long, value_name = "FILE")]
    tls_cert: Option<String>,
    /// PEM private key, if not in the --tls-cert file
    #[arg(long, value_name = "FILE")]
    tls_key: Option<String>,
    /// Schema registry
    #[arg(long, value_name = "URL", value_parser = args::non_empty)]
    #[arg(long_help = args::REGISTRY_HELP)]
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
             --tls-cert.\n\n\
             With --login, there is no token. Each person signs in with their own SASL name and \
             password, and the cluster's ACLs decide what they see and do.",
        )
        .examples(&[
            ("klog console", "Browse the current profile's brokers, or the running local cluster"),
            (
                "klog console --profile prod --read-only",
                "Browse a cluster without being able to change it",
            ),
            ("klog console --profile prod --login", "Let each person sign in as their Kafka user"),
        ])
}

/// Returns the flags of the commands that pages show. They may be pasted into a shell that lacks the
/// variables of this one.
fn broker_flags(client: &ClientConfig, out: Output) -> String {
    let flags = out.hints.broker_flags();
    let is_by_variable =
        ["KLOG_CLUSTER", "KLOG_BROKERS"].iter().any(|name| std::env::var_os(name).is_some());
    if flags.is_empty() && is_by_variable {
        return hints::format_flag("-b", Some(&client.bootstrap_servers.join(",")));
    }
    flags
}

fn run(args: ConsoleArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let session =
        session::config_with(ctx, CommandProperties { defaults: CLIENT_DEFAULTS, required: &[] })?;
    let local = session.local_cluster();
    let SessionConfig { mut client, .. } = session;
    client.read_only |= args.read_only;
    client.security.check_files()?;
    let registry = session::registry::find(ctx, args.registry.as_deref())?;
    let tls = super::https::load(args.tls_cert.as_deref(), args.tls_key.as_deref(), "")?;
    let token = token()?;
    if args.login && token.is_some() {
        let failure = Failure::usage(format!("--login conflicts with {TOKEN_VARIABLE}"));
        return Err(failure.hint("unset the variable: passwords replace the token").into());
    }
    if args.login && registry.as_ref().is_some_and(|it| !it.takes_sasl_passwords()) {
        out.info(
            "all users share the console's access to the schema registry; to send it their Kafka \
             passwords instead, pass -X basic.auth.credentials.source=SASL_INHERIT",
        );
    }
    // A shown command may run in a shell without the variable.
    let names_registry = args.registry.is_some()
        || std::env::var_os(session::registry::URL_VARIABLE).is_some_and(|url| !url.is_empty());
    let named_registry = if names_registry { registry.as_ref() } else { None };
    let config = ConsoleConfig {
        local,
        tls,
        public_url: args.public_url.clone(),
        token,
        session_lifetime: args
            .login
            .then(|| args.session_timeout.unwrap_or(DEFAULT_SESSION_TIMEOUT)),
        program: super::cluster::current_exe()?,
        broker_flags: broker_flags(&client, out),
        // The URL on the command line may contain a password, so use the parsed one.
        registry_flags: hints::format_flag(
            "--registry",
            named_registry.map(|registry| registry.url()),
        ),
        client,
        registry,
    };

    crate::process::threads::check(WORKER_THREADS)?;
    let runtime = signals::runtime(
        Builder::new_multi_thread()
            .worker_threads(WORKER_THREADS)
            .max_blocking_threads(BLOCKING_THREADS_MAX),
    )?;
    let outcome = runtime.block_on(async {
        let mut shutdown = signals::listen()?;
        let listener = bind(args.listen.as_deref())?;
        config.check_login(listener.local_addr()?).map_err(login_failure)?;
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
        _ => Failure::cannot_listen(&address, &error)
            .hint("to pick a free port, use --listen 127.0.0.1:0"),
    })
}

fn login_failure(error: LoginConfigError) -> Failure {
    let hint = match error {
        LoginConfigError::NoPasswords => {
            "pass -X security.protocol=SASL_SSL -X sasl.mechanism=SCRAM-SHA-512, or the values of \
             your cluster; start a local cluster with 'klog cluster up --sasl SCRAM-SHA-512'"
        }
        LoginConfigError::PlainConsole => {
            "serve HTTPS with --tls-cert, or behind a proxy with an https:// --public-url"
        }
        LoginConfigError::PlainRegistry(_) => "pass an https:// URL in --registry",
    };
    Failure::usage(format!("cannot use --login: {error}")).hint(hint)
}

fn parse_session_timeout(text: &str) -> Result<Duration, InvalidValue> {
    let timeout = args::duration(text)?;
    if timeout < Duration::from_secs(1) {
        return Err(InvalidValue::new("expected at least 1s"));
    }
    Ok(timeout)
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
