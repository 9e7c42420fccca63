//! `klog cluster issuer`: runs the OAuth token issuer of a local cluster.

use std::io::{self, Write as _};

use anyhow::Context as _;
use klog::client::{KeyStore, StoreSource};
use klog::internal::cluster::TokenIssuer;
use klog::internal::os::bind_listener;
use klog::internal::registry::ServerTls;
use serde::Serialize;
use serde_json::json;

use super::{ClusterArgs, runtime};
use crate::cmd::{https, listen};
use crate::command::{Scope, Subcommand};
use crate::context::Context;

#[derive(clap::Args)]
struct IssuerArgs {
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Address to listen on [default: 127.0.0.1:0]
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:0")]
    listen: String,
    /// Serve HTTPS with this PEM certificate and key
    #[arg(long, value_name = "FILE")]
    tls_cert: Option<String>,
}

/// The line that `--json` prints when the issuer is ready.
#[derive(Serialize)]
struct Ready {
    url: String,
}

pub fn command() -> Subcommand {
    Subcommand::new("issuer", "Serve OAuth tokens for a local cluster", run)
        .details(
            "'klog cluster up --sasl OAUTHBEARER' starts this service for you. It prints its URL \
             and issues JWTs that are valid for one hour. The client ID and secret are the name \
             and password of a user of the cluster.",
        )
        .examples(&[(
            "klog cluster issuer --listen 127.0.0.1:8090",
            "Serve tokens on an additional port",
        )])
        .scope(Scope::LocalCluster)
}

fn run(args: IssuerArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let address = args.listen.as_str();
    let issuer = TokenIssuer::new(&args.cluster.home(ctx)?)?;
    // An unusable file must fail before the URL is printed.
    let scheme = ServerTls::scheme(https::load(args.tls_cert.as_deref(), None, "")?.as_ref());
    let keystore = args
        .tls_cert
        .clone()
        .map(|path| KeyStore { source: Some(StoreSource::File(path)), ..KeyStore::default() });
    runtime()?.block_on(async {
        let listener =
            bind_listener(address).with_context(|| format!("cannot listen on {address}"))?;
        let listener = listen::with_ipv6_loopback(listener, out)?;
        let url = format!("{scheme}://{}/token", listener.address());
        if out.json {
            out.print_json(&json!(Ready { url }))?;
        } else {
            out.line(url)?;
        }
        io::stdout().flush()?;
        Ok(issuer.serve(listener, keystore.as_ref()).await?)
    })
}
