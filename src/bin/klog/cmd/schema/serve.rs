//! Runs a schema registry, alone (`klog schema serve`) or inside a broker
//! (`klog serve --registry-listen`).

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4, TcpListener};
use std::num::NonZeroU8;
use std::time::Duration;

use klog::broker::ServerConfig;
use klog::client::Password;
use klog::internal::os::{Acceptor, Ipv6LoopbackInUse, bind_ipv6_loopback, bind_listener};
use klog::internal::registry::{
    Authorization, RegistryServer, RegistryServerConfig, RegistryStartError, ServerTls,
    compatibility_level,
};
use klog::internal::tools::admin::listeners::parse_listen_address;
use klog::types::TopicName;
use serde::Serialize;
use tokio::runtime::Builder;
use tracing::Level;

use crate::args;
use crate::cmd::{https, listen};
use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::error::Failure;
use crate::output::Output;
use crate::process::signals;
use crate::session::{self, SessionConfig};

const USERS_VARIABLE: &str = "KLOG_SCHEMA_REGISTRY_USERS";

#[derive(clap::Args)]
struct ServeArgs {
    /// HTTP listener [default: 127.0.0.1:8081]
    ///
    /// Port 0 picks a free port.
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:8081")]
    listen: String,
    /// Topic that stores the schemas [default: _schemas]
    #[arg(long, value_parser = parse_topic)]
    topic: Option<TopicName>,
    /// Replication factor if the topic is created
    ///
    /// Defaults to the number of brokers, at most 3.
    #[arg(long, value_name = "N", value_parser = args::integer::<NonZeroU8>)]
    replicas: Option<NonZeroU8>,
    /// Let anyone read and change every subject
    #[arg(long)]
    no_auth: bool,
    /// Apply the brokers' ACLs, and fail without SASL
    ///
    /// By default, they apply if the brokers have an authorizer.
    #[arg(long)]
    authorize: bool,
    /// Ignore the brokers' ACLs
    ///
    /// Every user of the registry can then read and change every subject.
    #[arg(long, conflicts_with = "authorize")]
    no_authorize: bool,
    /// Reject all changes
    #[arg(long)]
    read_only: bool,
    /// Level if none is set [default: BACKWARD]
    #[arg(long, value_name = "LEVEL", value_parser = compatibility_level)]
    compatibility: Option<&'static str>,
    /// Serve HTTPS with this certificate
    ///
    /// A PEM chain, or a PKCS #12 or JKS keystore. KLOG_TLS_KEY_PASSWORD holds the password of a
    /// keystore or an encrypted key.
    #[arg(long, value_name = "FILE")]
    tls_cert: Option<String>,
    /// PEM private key, if --tls-cert lacks it
    #[arg(long, value_name = "FILE")]
    tls_key: Option<String>,
}

/// Printed with `--json` when the registry accepts requests.
#[derive(Serialize)]
struct Ready<'a> {
    url: &'a str,
}

pub fn command() -> Subcommand {
    Subcommand::new("serve", "Run a schema registry on any Kafka cluster", run)
        .details(
            "Prints its URL when it is ready. Several instances can share one topic, and each \
             accepts writes. The brokers must support transactions.\n\n\
             If the registry authenticates to the brokers, its clients must authenticate too. It \
             accepts the brokers' SASL users and OAuth tokens, and the space-separated \
             USER:PASSWORD pairs in KLOG_SCHEMA_REGISTRY_USERS.\n\n\
             If the brokers have an authorizer, TOPIC-key and TOPIC-value follow the ACLs of \
             TOPIC: describe to read, write to register, delete to delete, and alter-configs to \
             configure. Global changes need alter on the cluster.",
        )
        .examples(&[("klog schema serve -b kafka:9092", "Serve on 127.0.0.1:8081")])
        .acls(&[(Resource::Topic, "create read write describe-configs"), (Resource::Txn, "write")])
}

fn parse_topic(text: &str) -> Result<TopicName, Failure> {
    TopicName::new(text).map_err(|error| Failure::usage(format!("invalid --topic: {error}")))
}

fn run(args: ServeArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let mut config = RegistryServerConfig::new(session::config(ctx)?.client);
    if let Some(topic) = args.topic {
        config.topic = topic;
    }
    config.replicas = args.replicas.map(|count| count.get().into());
    if args.no_auth {
        config.requires_auth = false;
    } else {
        add_users(&mut config)?;
    }
    config.authorization = authorization(args.authorize, args.no_authorize || args.no_auth);
    config.read_only = args.read_only;
    config.compatibility = args.compatibility;
    config.id_file = klog::internal::cluster::schema_id_file();
    config.tls = https::load(args.tls_cert.as_deref(), args.tls_key.as_deref(), "")?;
    check_authorize(&config, "")?;
    config.client.security.check_files()?;

    let listener = bind("--listen", &args.listen)?;
    let address = listener.local_addr()?;
    if !config.requires_auth && !config.read_only && !address.ip().is_loopback() {
        out.info(format!(
            "anyone who can reach {address} can change schemas; set {USERS_VARIABLE} to require a \
             password"
        ));
    }
    let url = url(&config, address);

    let log = tracing_subscriber::fmt()
        .with_writer(std::io::stderr)
        .with_max_level(if out.verbose { Level::DEBUG } else { Level::WARN });
    tracing::subscriber::set_global_default(log.finish())?;
    let runtime = signals::runtime(&mut Builder::new_current_thread())?;
    let outcome = runtime.block_on(async {
        let mut signals = klog::internal::cluster::ShutdownSignals::new()?;
        let listener = listen::with_ipv6_loopback(listener, out)?;
        let server = tokio::select! {
            loaded = RegistryServer::load(config) => loaded.map_err(|error| start_error(error, ""))?,
            _ = signals.next() => return Ok(()),
        };
        if out.json {
            out.print_json(&Ready { url: &url })?;
        } else {
            out.line(url)?;
        }
        server.serve(listener, Box::pin(async { _ = signals.next().await })).await;
        Ok(())
    });
    runtime.shutdown_background();
    outcome
}

/// The registry flags of `klog serve`.
#[derive(clap::Args)]
pub struct EmbeddedRegistryArgs {
    /// Also run a schema registry
    ///
    /// It connects to the first listener, as the --first-user if that requires SASL. -b and -X
    /// choose another listener, user or CA. See 'klog schema serve --help'.
    #[arg(long, value_name = "HOST:PORT")]
    pub registry_listen: Option<String>,
    /// Apply the ACLs to the registry; needs SASL
    #[arg(long)]
    registry_authorize: bool,
    /// Make the registry ignore the ACLs
    #[arg(long, conflicts_with = "registry_authorize")]
    registry_no_authorize: bool,
    /// Reject all changes to the registry
    #[arg(long)]
    registry_read_only: bool,
    /// Certificate for HTTPS on the registry
    #[arg(long, value_name = "FILE")]
    registry_tls_cert: Option<String>,
    /// PEM private key, if in a separate file
    #[arg(long, value_name = "FILE")]
    registry_tls_key: Option<String>,
}

/// The registry of `klog serve`. It is an ordinary client of the broker.
pub struct EmbeddedRegistry {
    pub url: String,
    listener: TcpListener,
    ipv6_loopback: Option<TcpListener>,
    /// Whether the broker's first listener is configured with an IPv4 address, which its
    /// certificate may name.
    is_broker_ipv4: bool,
    config: RegistryServerConfig,
}

impl EmbeddedRegistry {
    /// Validates the flags and binds the port, before the broker starts.
    pub fn prepare(
        args: &EmbeddedRegistryArgs,
        ctx: &Context,
        broker: &ServerConfig,
    ) -> anyhow::Result<Option<EmbeddedRegistry>> {
        let Some(address) = &args.registry_listen else {
            let flags = [
                ("registry-authorize", args.registry_authorize),
                ("registry-no-authorize", args.registry_no_authorize),
                ("registry-read-only", args.registry_read_only),
                ("registry-tls-cert", args.registry_tls_cert.is_some()),
                ("registry-tls-key", args.registry_tls_key.is_some()),
            ];
            if let Some((flag, _)) = flags.into_iter().find(|(_, is_given)| *is_given) {
                return Err(Failure::usage(format!("--{flag} needs --registry-listen")).into());
            }
            return Ok(None);
        };

        let mut config = RegistryServerConfig::new(client_config(ctx, broker)?.client);
        config.requires_auth |= broker.requires_authentication();
        add_users(&mut config)?;
        config.authorization = authorization(args.registry_authorize, args.registry_no_authorize);
        config.read_only = args.registry_read_only;
        config.tls = https::load(
            args.registry_tls_cert.as_deref(),
            args.registry_tls_key.as_deref(),
            "registry-",
        )?;
        check_authorize(&config, "registry-")?;
        // The registry would find this only once the broker has joined its cluster.
        let has_authorizer =
            broker.settings.get("authorizer.class.name").is_some_and(|class| !class.is_empty());
        let follows_brokers = config.authorization == Authorization::FollowBrokers;
        if has_authorizer && follows_brokers && !config.users.is_empty() {
            return Err(start_error(RegistryStartError::UnknownUsers, "registry-"));
        }
        // The other nodes may start much later, and the topic must not be created with fewer
        // replicas because of that.
        config.replicas =
            broker.cluster.as_ref().filter(|cluster| cluster.voters.len() >= 3).map(|_| 3);
        config.start_timeout = Duration::MAX;

        let listener = bind("--registry-listen", address)?;
        let url = url(&config, listener.local_addr()?);
        let is_broker_ipv4 = broker.listen.parse::<SocketAddrV4>().is_ok();
        Ok(Some(EmbeddedRegistry { url, listener, ipv6_loopback: None, is_broker_ipv4, config }))
    }

    /// Also serves `[::1]` if the registry serves `localhost`, unless one of the broker's
    /// `configured` listeners does so on that port.
    pub fn add_ipv6_loopback(
        &mut self,
        configured: &[SocketAddr],
    ) -> Result<(), Ipv6LoopbackInUse> {
        if let Ok(address) = self.listener.local_addr() {
            self.ipv6_loopback = bind_ipv6_loopback(address, configured)?;
        }
        Ok(())
    }

    /// Serves until `stop` completes, or fails to start. `broker` is the address of the first
    /// listener.
    pub async fn run(
        mut self,
        mut broker: SocketAddr,
        stop: impl Future<Output = ()> + Send,
    ) -> anyhow::Result<()> {
        if broker.ip().is_unspecified() {
            broker.set_ip(if broker.is_ipv4() || self.is_broker_ipv4 {
                Ipv4Addr::LOCALHOST.into()
            } else {
                Ipv6Addr::LOCALHOST.into()
            });
        }
        if self.config.client.bootstrap_servers.is_empty() {
            self.config.client.bootstrap_servers.push(broker.to_string());
        }
        let mut stop = Box::pin(stop);
        let server = tokio::select! {
            loaded = RegistryServer::load(self.config) => {
                loaded.map_err(|error| start_error(error, "registry-"))?
            }
            () = &mut stop => return Ok(()),
        };
        server.serve(Acceptor::new(self.listener, self.ipv6_loopback)?, stop).await;
        Ok(())
    }
}

/// Returns the client that `-b` and `-X` describe. Without `-b`, it has no brokers yet and suits
/// the first listener.
fn client_config(ctx: &Context, broker: &ServerConfig) -> anyhow::Result<SessionConfig> {
    let explicit = ctx.connection.explicit_brokers();
    let (brokers, origin) = explicit.unwrap_or(("localhost:0", "this node"));
    let terse = Context { out: Output { verbose: false, ..ctx.out }, ..ctx.clone() };
    let mut config = session::config_for_brokers(&terse, brokers, origin)?;
    let client = &mut config.client;
    let security = &mut client.security;
    if explicit.is_none() {
        client.bootstrap_servers.clear();
        let listener = broker.client_security();
        security.tls = listener.tls;
        security.login = listener.login;
        security.mechanism = security.mechanism.or(listener.mechanism);
    }

    let has_secret = !security.password.reveal().is_empty()
        || security.oauth.endpoint.is_some()
        || security.has_external_credentials();
    if security.login && security.username.is_empty() && !has_secret {
        let missing = Failure::usage(
            "--registry-listen: the registry needs a user, because the listener requires SASL",
        );
        let user = broker.first_user.as_ref().ok_or(
            missing.hint("pass --first-user, or -X sasl.username=NAME with KLOG_SASL_PASSWORD"),
        )?;
        security.username = user.name.clone();
        security.password = user.password.clone();
    }
    security.check_files()?;
    Ok(config)
}

fn add_users(config: &mut RegistryServerConfig) -> Result<(), Failure> {
    for pair in
        std::env::var_os(USERS_VARIABLE).unwrap_or_default().to_string_lossy().split_whitespace()
    {
        if pair
            .split_once(':')
            .is_none_or(|(user, password)| user.is_empty() || password.is_empty())
        {
            return Err(Failure::usage(format!(
                "invalid {USERS_VARIABLE}: expected USER:PASSWORD pairs separated by spaces"
            )));
        }
        config.users.push(Password::new(pair));
        config.requires_auth = true;
    }
    if config.requires_auth && config.users.is_empty() && !config.client.security.login {
        let failure = Failure::usage(
            "the cluster requires authentication, but the registry has no SASL connection to \
             verify users with",
        );
        return Err(failure.hint(format!(
            "set {USERS_VARIABLE}=USER:PASSWORD, or select a SASL listener with -b"
        )));
    }
    Ok(())
}

fn authorization(is_required: bool, is_disabled: bool) -> Authorization {
    match (is_required, is_disabled) {
        (true, _) => Authorization::Always,
        (false, true) => Authorization::Never,
        (false, false) => Authorization::FollowBrokers,
    }
}

/// `prefix` starts the names of the registry's flags.
fn start_error(error: RegistryStartError, prefix: &str) -> anyhow::Error {
    if !matches!(error, RegistryStartError::UnknownUsers) {
        return error.into();
    }
    let hint = format!(
        "unset {USERS_VARIABLE} and connect with SASL, or let its users change every subject with \
         --{prefix}no-authorize"
    );
    Failure::usage(error.to_string()).hint(hint).into()
}

/// Fails if `--PREFIXauthorize` cannot work with the other options.
fn check_authorize(config: &RegistryServerConfig, prefix: &str) -> Result<(), Failure> {
    if config.authorization != Authorization::Always {
        return Ok(());
    }
    let obstacle = if !config.client.security.login {
        "needs a SASL connection to the brokers; select a SASL listener with -b".to_owned()
    } else if !config.requires_auth {
        "cannot be combined with --no-auth".to_owned()
    } else if !config.users.is_empty() {
        format!(
            "cannot be combined with {USERS_VARIABLE}, because the brokers do not know those users"
        )
    } else {
        return Ok(());
    };
    Err(Failure::usage(format!("--{prefix}authorize {obstacle}")))
}

fn url(config: &RegistryServerConfig, address: SocketAddr) -> String {
    format!("{}://{address}", ServerTls::scheme(config.tls.as_ref()))
}

fn bind(flag: &str, address: &str) -> Result<TcpListener, Failure> {
    let address = parse_listen_address(address)
        .map_err(|reason| Failure::usage(format!("{flag}: {reason}")))?;
    bind_listener(&address).map_err(|error| {
        Failure::cannot_listen(&address, &error).hint(format!("choose another address with {flag}"))
    })
}
