//! The options and services of a local cluster on the command line: their flags and output, and `klog cluster issuer`.

use std::io::{self, Write};
use std::path::Path;

use anyhow::Context;
use clap::ArgMatches;
use klog::cluster::{ClusterState, Description, Environment, Home, OptionChange, Service, ServiceStatus, TokenIssuer};
use klog::types::BrokerId;
use serde_json::{Value, json};
use tokio::net::TcpListener;

use super::{failure, home, runtime, unique_node_ids};
use crate::exit::Failure;
use crate::flags::{items, text, texts};
use crate::output::Talk;
use crate::output::report::Report;

/// Reads the file of `-f`, and applies the option flags on top of it.
pub fn definition(matches: &ArgMatches) -> Result<(Description, Environment), Failure> {
    let file = text(matches, "file").map(|file| Environment::read(Path::new(file)));
    let (description, mut environment) = file.transpose().map_err(failure)?.unwrap_or_default();
    environment.changes.extend(matches.get_flag("tls").then_some(OptionChange::Tls(true)));
    let mut add = |flag: &str, values: Vec<&str>, parse: fn(&str) -> Result<OptionChange, String>| {
        let changes: Result<Vec<_>, _> = values.into_iter().map(parse).collect();
        changes.map(|changes| environment.changes.extend(changes)).map_err(|why| Failure::usage(format!("--{flag}: {why}")))
    };
    let list = |flag| texts(matches, flag).into_iter().flat_map(items).collect();
    add("sasl", texts(matches, "sasl"), OptionChange::sasl)?;
    add("expose", texts(matches, "expose"), OptionChange::expose)?;
    add("with", list("with"), OptionChange::with)?;
    add("without", list("without"), OptionChange::without)?;
    Ok((description, environment))
}

/// Returns the nodes and services that the arguments name.
pub fn targets(matches: &ArgMatches, home: &Home) -> Result<(Vec<BrokerId>, Vec<Service>), Failure> {
    let words = texts(matches, "node");
    let services: Vec<Service> = words.iter().filter_map(|word| Service::named(word)).collect();
    if let Some(missing) = services.iter().find(|service| !all(home).contains(service)) {
        let flag = if *missing == Service::Issuer { "--sasl OAUTHBEARER".to_owned() } else { format!("--with {missing}") };
        let failure = Failure::failed("unknown_service", format!("cluster '{}' has no {missing}", home.name()));
        return Err(failure.hint(format!("add it with 'klog cluster up -d {flag}'")));
    }
    Ok((unique_node_ids(words.into_iter().filter(|word| Service::named(word).is_none()))?, services))
}

/// Returns all services of the cluster.
pub fn all(home: &Home) -> Vec<Service> {
    home.services().into_iter().map(|status| status.service).collect()
}

/// Adds the current state of `services` to a report about nodes.
pub fn report(report: &mut Report, home: &Home, services: &[Service]) {
    for status in home.services().iter().filter(|status| services.contains(&status.service)) {
        report.add(vec![status.service.to_string(), status.state.to_string()], object(status));
    }
}

fn object(status: &ServiceStatus) -> Value {
    json!({ "service": status.service, "state": status.state.to_string(), "pid": status.pid, "url": status.url, "log": status.log })
}

/// Adds the connection details to the JSON of a cluster that has options.
pub fn with_details(mut cluster: Value, home: &Home, state: &ClusterState) -> Value {
    if let Some([java, librdkafka]) = state.client_files() {
        cluster["security_protocol"] = json!(state.options().protocol());
        cluster["sasl_mechanism"] = json!(state.options().sasl);
        cluster["exposed_brokers"] = json!(state.exposed_brokers());
        cluster["client_properties"] = json!({ "java": java, "librdkafka": librdkafka });
        cluster["services"] = home.services().iter().map(object).collect();
    }
    cluster
}

/// Prints how clients connect to a cluster that is secured or exposed.
pub fn note_access(state: &ClusterState, talk: Talk) {
    let options = state.options();
    if let Some([java, librdkafka]) = state.client_files().filter(|_| options.tls || options.sasl.is_some()) {
        talk.note(format!("{} properties for Java: {}", options.protocol(), java.display()));
        talk.note(format!("{} properties for librdkafka: {}", options.protocol(), librdkafka.display()));
    }
    if let Some(brokers) = state.exposed_brokers() {
        talk.note(format!("brokers for containers: {brokers}"));
    }
}

/// Warns if other machines may be able to connect without authentication, or to read passwords despite TLS.
pub fn warn_if_open(state: &ClusterState, talk: Talk) {
    let options = state.options();
    let Some(ip) = options.exposed_ip().filter(|ip| !ip.is_loopback()) else { return };
    if options.sasl.is_none() {
        let address = if ip.is_unspecified() { "this machine".to_owned() } else { ip.to_string() };
        talk.warn(format!("anyone who can reach {address} can use the cluster; require authentication with --sasl"));
    } else {
        for service in options.services.keys().filter(|service| **service != Service::Console) {
            talk.warn(format!("the {service} is exposed over plain HTTP, so clients send it their passwords unencrypted"));
        }
    }
}

/// Runs the token issuer until it is terminated.
pub fn issuer(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let issuer = TokenIssuer::new(&home(matches)?).map_err(failure)?;
    let address = text(matches, "listen").unwrap_or("127.0.0.1:0");
    runtime()?.block_on(async {
        let listener = TcpListener::bind(address).await.with_context(|| format!("cannot listen on {address}"))?;
        let url = format!("http://{}/token", listener.local_addr()?);
        if talk.json { talk.object(&json!({ "url": url })) } else { talk.line(url) }?;
        io::stdout().flush()?;
        Ok(issuer.serve(listener).await?)
    })
}
