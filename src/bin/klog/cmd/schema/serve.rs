//! Runs a schema registry, alone (`klog schema serve`) or inside a broker (`klog serve --registry-listen`).

use std::net::TcpListener;

use clap::ArgMatches;
use klog::client::Password;
use klog::registry::{RegistryServer, RegistryServerConfig};
use klog::toolkit::listeners::parse_listen_address;
use klog::types::TopicName;
use serde_json::json;
use tokio::runtime::Builder;
use tracing::Level;

use crate::exit::Failure;
use crate::flags::{number, text};
use crate::output::Talk;
use crate::process::signals;
use crate::session;

const USERS_VARIABLE: &str = "KLOG_SCHEMA_REGISTRY_USERS";

pub fn run(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let mut config = RegistryServerConfig::new(session::config(matches, talk)?.client);
    if let Some(topic) = text(matches, "topic") {
        config.topic = TopicName::new(topic).map_err(|error| Failure::usage(format!("invalid --topic: {error}")))?;
    }
    config.replicas = number::<std::num::NonZeroU8>(matches, "replicas")?.map(|count| count.get().into());
    if matches.get_flag("no-auth") {
        config.requires_auth = false;
    } else {
        add_users(&mut config)?;
    }
    config.client.security.check_files()?;
    let listener = bind("--listen", text(matches, "listen").unwrap_or("127.0.0.1:8081"))?;
    let address = listener.local_addr()?;
    if !config.requires_auth && !address.ip().is_loopback() {
        talk.note(format!("anyone who can reach {address} can change schemas; set {USERS_VARIABLE} to require a password"));
    }
    let log = tracing_subscriber::fmt().with_writer(std::io::stderr).with_max_level(if talk.verbose { Level::DEBUG } else { Level::WARN });
    tracing::subscriber::set_global_default(log.finish())?;
    let runtime = signals::runtime(&mut Builder::new_current_thread())?;
    let outcome = runtime.block_on(async {
        let mut signals = klog::cluster::Ends::new()?;
        let server = tokio::select! {
            loaded = RegistryServer::load(config) => loaded?,
            _ = signals.next() => return Ok(()),
        };
        let url = format!("http://{address}");
        if talk.json { talk.object(&json!({ "url": url })) } else { talk.line(url) }?;
        server.serve(listener.try_into()?, Box::pin(async { _ = signals.next().await })).await;
        Ok(())
    });
    runtime.shutdown_background();
    outcome
}

fn add_users(config: &mut RegistryServerConfig) -> Result<(), Failure> {
    for pair in std::env::var_os(USERS_VARIABLE).unwrap_or_default().to_string_lossy().split_whitespace() {
        if pair.split_once(':').is_none_or(|(user, password)| user.is_empty() || password.is_empty()) {
            return Err(Failure::usage(format!("invalid {USERS_VARIABLE}: expected USER:PASSWORD pairs separated by spaces")));
        }
        config.users.push(Password::new(pair));
        config.requires_auth = true;
    }
    if config.requires_auth && config.users.is_empty() && !config.client.security.login {
        let failure = Failure::usage("the cluster requires authentication, but the registry has no SASL connection to verify users with");
        return Err(failure.hint(format!("set {USERS_VARIABLE}=USER:PASSWORD, or select a SASL listener with -b")));
    }
    Ok(())
}

fn bind(flag: &str, address: &str) -> Result<TcpListener, Failure> {
    let address = parse_listen_address(address).map_err(|why| Failure::usage(format!("{flag}: {why}")))?;
    let bound = TcpListener::bind(&address).and_then(|listener| listener.set_nonblocking(true).map(|()| listener));
    bound.map_err(|error| {
        Failure::failed("io", format!("cannot listen on {address}: {error}")).hint(format!("choose another address with {flag}"))
    })
}
