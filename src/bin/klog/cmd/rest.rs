//! `klog rest`: serves the REST proxy.

use std::io::ErrorKind;
use std::net::TcpListener;

use klog::internal::os::bind_listener;
use klog::internal::rest::{RestConfig, RestConfigError, RestServer, parse_origin};
use serde::Serialize;
use serde_json::json;
use tokio::runtime::{Builder, Runtime};

use crate::args::{self, InvalidValue};
use crate::command::Subcommand;
use crate::context::Context;
use crate::error::Failure;
use crate::process::signals;
use crate::session::{self, CommandProperties, SessionConfig};

const DEFAULT_ADDRESS: &str = "127.0.0.1:8082";
const WORKER_THREADS_MAX: usize = 8;
/// Each written topic and each tail has a thread, and each connection may be encoding records.
const BLOCKING_THREADS_MAX: usize = 2048;
/// A record must fail or succeed before an HTTP client gives up on its request.
const CLIENT_DEFAULTS: &[(&str, &str)] = &[
    ("client.id", "klog-rest"),
    ("allow.auto.create.topics", "true"),
    ("request.timeout.ms", "10000"),
    ("default.api.timeout.ms", "15000"),
];
const CLIENT_REQUIRED: &[(&str, &str)] =
    &[("acks", "all"), ("enable.idempotence", "true"), ("delivery.timeout.ms", "30000")];

#[derive(clap::Args)]
struct RestArgs {
    /// Listen address
    ///
    /// Port 0 picks a free port.
    #[arg(long, value_name = "HOST:PORT", default_value = DEFAULT_ADDRESS)]
    listen: String,
    /// Reject all writes and commits
    #[arg(long)]
    read_only: bool,
    /// Let the web pages of this origin use the proxy
    ///
    /// For example, http://localhost:3000. Repeat it for several. '*' allows every page that a
    /// browser opens.
    #[arg(long, value_name = "ORIGIN", value_parser = origin)]
    allow_origin: Vec<String>,
    /// Also answer to this host name
    ///
    /// Without logins, the proxy answers only to localhost and to IP addresses, because a web page
    /// can point its own name at it. Repeat it for several. '*' allows all names.
    #[arg(long, value_name = "NAME", value_parser = host_name)]
    allow_host: Vec<String>,
    /// Listen beyond loopback without logins
    #[arg(long)]
    allow_anonymous: bool,
    /// Take passwords without TLS beyond loopback
    ///
    /// Use it behind a load balancer that serves HTTPS.
    #[arg(long)]
    allow_http: bool,
    /// Accept records older than the retention
    ///
    /// The brokers may delete such a record within minutes.
    #[arg(long)]
    allow_expired: bool,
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

/// The line that `--json` prints when the proxy is ready.
#[derive(Serialize)]
struct Ready {
    url: String,
    address: String,
}

pub fn command() -> Subcommand {
    Subcommand::new("rest", "Produce and consume over HTTP", run)
        .details(
            "Prints the URL and serves it until interrupted. It works with any Kafka cluster, and \
             has the v2 API of Confluent's REST Proxy and the topics and records of v3. POST \
             /topics/TOPIC also stores a plain body, and GET /topics/TOPIC/records reads or \
             follows a topic.\n\n\
             If the connection to the brokers uses SASL, each request must have the HTTP Basic \
             credentials of a Kafka user, whose ACLs apply. The proxy does not use its own.",
        )
        .examples(&[
            ("klog rest", "Serve the current profile's brokers, or the running local cluster"),
            ("klog rest --profile prod --read-only", "Let programs read a cluster, but not write"),
            ("klog rest --allow-origin http://localhost:3000", "Let a web application use it"),
        ])
}

fn run(args: RestArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let properties = CommandProperties { defaults: CLIENT_DEFAULTS, required: CLIENT_REQUIRED };
    let SessionConfig { mut client, .. } = session::config_with(ctx, properties)?;
    client.security.check_files()?;
    client.read_only |= args.read_only;
    let registry = session::registry::find(ctx, args.registry.as_deref())?;
    let tls = super::https::load(args.tls_cert.as_deref(), args.tls_key.as_deref(), "")?;

    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let workers = cores.min(WORKER_THREADS_MAX);
    crate::process::threads::check(workers)?;
    let runtime = signals::runtime(
        Builder::new_multi_thread()
            .worker_threads(workers)
            .max_blocking_threads(BLOCKING_THREADS_MAX),
    )?;
    // The threads of the proxy block on it until the process exits.
    let runtime: &'static Runtime = Box::leak(Box::new(runtime));
    let config = RestConfig {
        client,
        registry,
        tls,
        allowed_origins: args.allow_origin,
        allowed_hosts: args.allow_host,
        allows_anonymous: args.allow_anonymous,
        allows_http: args.allow_http,
        allows_expired: args.allow_expired,
        program: super::cluster::current_exe()?,
        runtime,
        reporter: Box::new(out),
    };
    let has_logins = config.has_logins();

    runtime.block_on(async {
        let mut shutdown = signals::listen()?;
        let listener = super::listen::with_ipv6_loopback(bind(&args.listen)?, out)?;
        let server = RestServer::new(listener, config).map_err(config_failure)?;
        if out.json {
            let ready = Ready { url: server.url(), address: server.address().to_string() };
            out.print_json(&json!(ready))?;
        } else {
            out.line(server.url())?;
            if has_logins {
                out.info("each request needs the credentials of a Kafka user");
            }
        }
        server.serve(Box::pin(async { _ = shutdown.next().await })).await;
        Ok(())
    })
}

fn bind(address: &str) -> Result<TcpListener, Failure> {
    bind_listener(address).map_err(|error| match error.kind() {
        ErrorKind::InvalidInput => {
            Failure::usage(format!("invalid --listen '{address}': expected HOST:PORT"))
        }
        _ => Failure::cannot_listen(&address, &error)
            .hint("to pick a free port, use --listen 127.0.0.1:0"),
    })
}

fn config_failure(error: RestConfigError) -> Failure {
    let hint = match error {
        RestConfigError::OwnCredentials => {
            "connect to a SASL listener, as with -X security.protocol=SASL_SSL -X \
             sasl.mechanism=SCRAM-SHA-512"
        }
        RestConfigError::Anonymous(_) => {
            "connect to brokers that use SASL, or pass --allow-anonymous on a trusted network"
        }
        RestConfigError::PlainProxy(_) => {
            "serve HTTPS with --tls-cert, or pass --allow-http behind a load balancer that does"
        }
        RestConfigError::PlainRegistry(_) => "pass an https:// URL in --registry",
        RestConfigError::AnyOrigin => "name each origin in --allow-origin",
        RestConfigError::WeakAcks => "remove -X acks",
    };
    Failure::usage(format!("cannot start the REST proxy: {error}")).hint(hint)
}

fn origin(text: &str) -> Result<String, InvalidValue> {
    parse_origin(text).ok_or_else(|| {
        InvalidValue::new("expected an origin such as http://localhost:3000, or '*'")
    })
}

fn host_name(text: &str) -> Result<String, InvalidValue> {
    let has_port = text.split(':').count() == 2;
    if text.is_empty() || text.contains('/') || has_port {
        return Err(InvalidValue::new("expected a host name without a scheme or a port"));
    }
    Ok(text.to_owned())
}
