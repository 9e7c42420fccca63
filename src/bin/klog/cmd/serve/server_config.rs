//! Builds the broker's configuration from the config file, the environment and the flags.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;

use klog::broker::{ClusterConfig, FirstUser, ListenerConfig, ServerConfig};
use klog::client::Password;
use klog::internal::broker::peer::Secret;
use klog::internal::cluster::containers::image::environment::Environment;
use klog::internal::cluster::containers::image::ignored::Ignored;
use klog::internal::cluster::containers::image::{security, server_properties};
use klog::internal::config;
use klog::internal::tools::admin::listeners::{
    Listeners, check_standalone, host_of, parse_advertised_address, parse_host_port,
    parse_listen_address, parse_voters, with_default_host,
};
use klog::internal::types::{is_loopback, join_host_port};
use klog::types::{BrokerId, HostPort};

use super::args::ServeArgs;
use super::flags::{CLIENT_PORT, ClusterFlags, FLAGS};
use super::{addresses, config_file, kafka_keys};
use crate::cmd::user::new_password;
use crate::error::Failure;

const SECRET_VARIABLE: &str = "KLOG_CLUSTER_SECRET";

/// Merges the file, the environment and the flags, in rising precedence. Also returns the warnings
/// to log.
pub fn load(
    args: &ServeArgs,
    environment: &Environment,
) -> anyhow::Result<(ServerConfig, Vec<String>)> {
    let mut config = ServerConfig::default();
    let mut flags = ClusterFlags::default();
    let mut ignored = Ignored::default();
    let container = args.env.then_some(environment);

    if let Some(data) = container.and_then(Environment::default_data) {
        config.data = data;
    }
    if let Some(file) =
        args.config.as_ref().map(PathBuf::from).or_else(|| container?.mounted_config())
    {
        config_file::read(&file, &mut ignored.foreign, &mut |name, value| {
            set_flag(&mut config, &mut flags, name, value)
        })?;
    }
    if let Some(environment) = container {
        let variables = environment.configs(&config.settings)?;
        server_properties::apply_variables(variables, &mut ignored.foreign, &mut |name, value| {
            set_flag(&mut config, &mut flags, name, value)
        })?;
    }

    config.settings.extend(klog::internal::cluster::sensitive_node_configs());
    apply_arguments(args, &mut config, &mut flags).map_err(Failure::usage)?;
    flags.secret =
        std::env::var(SECRET_VARIABLE).ok().filter(|secret| !secret.is_empty()).or(flags.secret);

    if container.is_some() {
        addresses::derive_listeners(&mut config, &flags)?;
    }
    apply_listeners(&mut config, &mut flags)?;
    addresses::apply_legacy(&mut config, &mut flags, container.is_some(), &mut ignored)?;
    if container.is_some() {
        addresses::apply_container_defaults(&mut config, &mut flags, &ignored);
    }
    apply_cluster(&mut config, flags)?;

    if let Some(environment) = container {
        ignored.names.extend(security::apply(environment, &mut config)?);
        ignored.take_redundant_jaas(&mut config);
        ignored.take_stray_overrides(&mut config, &[])?;
    }
    config.check_listeners().map_err(|error| Failure::usage(error.to_string()))?;

    let mut warnings = ignored.into_warnings(&config)?;
    if container.is_none() {
        warnings.extend(environment.unread_warning());
    }
    config.fit_to_memory();
    if let Some(name) = &args.first_user {
        let password = Password::new(new_password(name, None)?);
        config.first_user = Some(FirstUser { name: name.clone(), password });
    }
    Ok((config, warnings))
}

/// Applies `--set`, and then the flags that override it.
fn apply_arguments(
    args: &ServeArgs,
    config: &mut ServerConfig,
    flags: &mut ClusterFlags,
) -> Result<(), String> {
    for setting in &args.set {
        set_config(config, flags, setting)?;
    }
    let values = [
        &args.node_id,
        &args.listen,
        &args.advertise,
        &args.internal_listen,
        &args.peers,
        &args.data,
        &args.http,
    ];
    for (flag, value) in FLAGS.into_iter().zip(values) {
        if let Some(value) = value {
            set_flag(config, flags, flag, value)?;
        }
    }
    Ok(())
}

/// Applies `listeners` and `advertised.listeners`. Flags with higher precedence keep their values
/// for the first listener. In a cluster, the controller listener becomes the internal listener.
fn apply_listeners(config: &mut ServerConfig, flags: &mut ClusterFlags) -> Result<(), Failure> {
    let bound = Listeners::parse(&config.settings, "listeners")?;
    let advertised = Listeners::parse(&config.settings, "advertised.listeners")?;
    // A voter needs no controller listener in `listeners`, unless its voter address is that of a
    // client listener.
    let voter = flags.peers.as_ref().and_then(|peers| HostPort::parse(peers.get(&config.node_id)?));
    let mut clients = bound.clients.iter().filter_map(|(_, address)| HostPort::parse(address));
    let votes_on_client_port =
        voter.is_some_and(|voter| clients.any(|client| client.port == voter.port));
    bound.check_controller(&config.settings, votes_on_client_port)?;
    if flags.peers.is_none() {
        check_standalone(&config.settings, &bound, &advertised)?;
    }

    // A single voter lists no other node, but a secret shows that others are expected to join.
    let has_others =
        flags.peers.iter().flatten().any(|(id, _)| *id != config.node_id || flags.secret.is_some());
    // Without `listeners`, the only listener takes its name from `advertised.listeners`.
    let only_advertised = if bound.clients.is_empty() { advertised.clients.first() } else { None };
    let mut names = bound.clients.iter().chain(only_advertised);
    if let Some((name, _)) = advertised
        .clients
        .iter()
        .find(|(name, _)| !names.clone().any(|(own, _)| own.eq_ignore_ascii_case(name)))
    {
        return Err(Failure::usage(format!(
            "listener {name} is in advertised.listeners but not in listeners"
        ))
        .hint(format!("add {name}://HOST:PORT to listeners")));
    }

    if let Some((first, _)) = names.next() {
        config.listener_name = Some(first.clone());
        if config.advertise.is_none() {
            config.advertise = advertised_address(&bound, &advertised, first)?;
        }
        if !flags.has_listen
            && let Some(address) = bound.address_of(first)
        {
            config.listen = parse_bound_address(address)?;
            flags.has_listen = true;
        }
    }
    for (name, _) in names {
        let listen = match bound.address_of(name) {
            Some(address) => parse_bound_address(address)?,
            None => String::new(),
        };
        let advertise = advertised_address(&bound, &advertised, name)?;
        config.more_listeners.push(ListenerConfig { name: name.clone(), listen, advertise });
    }

    if has_others
        && flags.internal_listen.is_none()
        && let Some(address) = &bound.controller
    {
        flags.internal_listen = Some(parse_bound_address(address)?);
    }
    Ok(())
}

/// Parses an address in `listeners`, whose host may be empty.
fn parse_bound_address(address: &str) -> Result<String, Failure> {
    parse_listen_address(&with_default_host(address))
        .map_err(|reason| Failure::usage(format!("{reason} (in listeners)")))
}

/// Returns the address that `advertised.listeners` gives to the listener `name`, if any.
fn advertised_address(
    bound: &Listeners,
    advertised: &Listeners,
    name: &str,
) -> Result<Option<HostPort>, Failure> {
    let Some(address) = advertised.address_of(name) else { return Ok(None) };
    // An address with no host and the listener's own port adds nothing.
    if address.starts_with(':') && bound.address_of(name).is_some_and(|own| own.ends_with(address))
    {
        return Ok(None);
    }
    let parsed = parse_advertised_address(address)
        .map_err(|reason| Failure::usage(format!("{reason} (in advertised.listeners)")))?;
    Ok(Some(parsed))
}

/// Configures cluster membership. A node with no internal listener and no peers runs standalone.
/// Any other node needs the secret.
fn apply_cluster(config: &mut ServerConfig, flags: ClusterFlags) -> Result<(), Failure> {
    let uses_kafka_voters = config.settings.contains_key("controller.quorum.voters");
    // A standalone Kafka node lists itself as the only voter.
    let names_others = |peers: &BTreeMap<BrokerId, String>| {
        !uses_kafka_voters || peers.keys().any(|id| *id != config.node_id)
    };
    if flags.internal_listen.is_none() && !flags.peers.as_ref().is_some_and(names_others) {
        return Ok(());
    }
    let internal_listen = flags.internal_listen.ok_or_else(|| {
        let named = if uses_kafka_voters { "controller.quorum.voters" } else { "--peers" };
        Failure::usage(format!(
            "{named} lists other nodes, but this node has no inter-broker listener"
        ))
        .hint("add --internal-listen HOST:PORT")
    })?;
    let secret = flags.secret.as_deref().and_then(Secret::new).ok_or_else(|| {
        Failure::usage("a node with an inter-broker listener requires the cluster secret").hint(
            format!(
                "add {SECRET_VARIABLE}=<one random string for all nodes> to the environment, or \
                 'secret:' to the config file (-c)"
            ),
        )
    })?;

    let alone = || BTreeMap::from([(config.node_id, internal_listen.clone())]);
    let voters = flags.peers.unwrap_or_else(alone);
    if let Some(host) =
        host_of(&internal_listen).filter(|host| !flags.has_listen && !is_loopback(host))
    {
        // The node is meant to be reachable from other machines, and every node returns the same
        // broker addresses to clients.
        config.listen = join_host_port(host, CLIENT_PORT);
    }

    // As in Kafka, advertise a listener's host name as given, because certificates contain it. A
    // host taken from the internal listener is not advertised by name, because clients may be
    // unable to resolve it.
    let is_name = |advertised: &HostPort| {
        advertised.host != "fd"
            && advertised.host.parse::<IpAddr>().is_err()
            && !is_loopback(&advertised.host)
    };
    let more = config.more_listeners.iter_mut().map(|more| (&more.listen, &mut more.advertise));
    let first = flags.has_listen.then_some((&config.listen, &mut config.advertise));
    for (listen, advertise) in first.into_iter().chain(more) {
        if advertise.is_none() {
            *advertise = parse_host_port(listen).filter(is_name);
        }
    }

    config.cluster = Some(ClusterConfig { internal_listen, voters, secret });
    Ok(())
}

/// Returns a warning if other nodes can reach this one but it advertises only loopback addresses to
/// clients.
pub fn unreachable_warning(config: &ServerConfig) -> Option<String> {
    let internal_listen = &config.cluster.as_ref()?.internal_listen;
    let is_remote = host_of(internal_listen).is_some_and(|host| !is_loopback(host));
    let is_local_only = config.listeners().iter().all(|listener| {
        listener.advertise.is_none() && host_of(&listener.listen).is_some_and(is_loopback)
    });
    let reason = || {
        format!(
            "clients on other machines cannot reach the advertised address {}; set --listen or \
             --advertise",
            config.listen
        )
    };
    (is_remote && is_local_only).then(reason)
}

/// Applies a flag or a broker config from the file, the environment or the command line.
fn set_flag(
    config: &mut ServerConfig,
    flags: &mut ClusterFlags,
    name: &str,
    value: &str,
) -> Result<(), String> {
    match name {
        "node-id" => {
            config.node_id =
                value.parse().ok().and_then(BrokerId::new).ok_or_else(|| {
                    format!("invalid node id '{value}': expected 0 to 2147483647")
                })?;
        }
        "listen" => {
            config.listen = parse_listen_address(value)?;
            flags.has_listen = true;
        }
        "advertise" => config.advertise = Some(parse_advertised_address(value)?),
        "internal-listen" => flags.internal_listen = Some(parse_listen_address(value)?),
        "peers" => flags.peers = Some(parse_voters(value)?),
        "secret" => flags.secret = Some(value.to_owned()),
        "data" => config.data = PathBuf::from(value),
        "http" => config.http = Some(parse_listen_address(value)?),
        key => set_config(config, flags, &format!("{key}={value}"))?,
    }
    Ok(())
}

/// Applies a Kafka broker config given as `KEY=VALUE`. Some of these keys are equivalent to flags.
fn set_config(
    config: &mut ServerConfig,
    flags: &mut ClusterFlags,
    setting: &str,
) -> Result<(), String> {
    config::set(&mut config.settings, setting).map_err(|error| error.to_string())?;
    let Some((key, value)) = setting.split_once('=').map(|(key, value)| (key.trim(), value.trim()))
    else {
        return Ok(());
    };
    // The later value wins.
    match key {
        "listeners" => flags.has_listen = false,
        "advertised.listeners" | "advertised.host.name" => config.advertise = None,
        _ => {}
    }
    let Some((flag, parsed)) = kafka_keys::flag_of(key, value, &config.settings) else {
        return Ok(());
    };
    let explain = |reason: String| format!("{reason} ({key} is equivalent to --{flag})");
    let value = parsed.map_err(explain)?;
    set_flag(config, flags, flag, &value).map_err(explain)
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;
    use klog::internal::tools::admin::listeners::wildcard_host;

    use super::*;

    fn config(arguments: &[&str]) -> Result<ServerConfig, String> {
        config_in("", arguments)
    }

    fn config_in(variables: &str, arguments: &[&str]) -> Result<ServerConfig, String> {
        let variables = variables.split(' ').filter_map(|pair| pair.split_once('='));
        let environment = Environment::new(
            variables.map(|(name, value)| (format!("KAFKA_{name}").into(), value.into())),
        );
        #[derive(clap::Parser)]
        struct Cli {
            #[command(flatten)]
            args: ServeArgs,
        }
        let cli =
            Cli::try_parse_from([&["serve"][..], arguments].concat()).expect("valid arguments");
        load(&cli.args, &environment).map(|(config, _)| config).map_err(|error| error.to_string())
    }

    #[test]
    fn container_addresses_have_the_images_defaults() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&file, "secret: s").expect("writes");
        for (variables, expected) in [
            ("PORT=tcp://10.0.0.1:1", "*:9092 localhost:9092 -"),
            ("ZOOKEEPER_CONNECT=z:2181", "*:9092 - -"),
            ("ADVERTISED_LISTENERS=PLAINTEXT://k:1", "*:1 k:1 -"),
            (
                "ADVERTISED_LISTENERS=PLAINTEXT://k:1 HOST_NAME=::1 ADVERTISED_HOST_NAME=old",
                "[::1]:1 k:1 -",
            ),
            ("ADVERTISED_HOST_NAME=k ADVERTISED_PORT=2 PORT=1", "*:1 k:2 -"),
            ("CFG_LISTENERS=PLAINTEXT://a:1,CONTROLLER://:2 LISTENERS=PLAINTEXT://b:3", "a:1 - -"),
            ("BROKER_ID=2 CONTROLLER_QUORUM_VOTERS=1@a:1,2@b:2,3@c:3", "*:9092 - *:2"),
            (
                "NODE_ID=5 PROCESS_ROLES=broker CONTROLLER_LISTENER_NAMES=CONTROLLER \
                 CONTROLLER_QUORUM_VOTERS=4@a:7,5@b:7,6@c:7 LISTENERS=PLAINTEXT://:1,HOST://:2 \
                 LISTENER_SECURITY_PROTOCOL_MAP=HOST:PLAINTEXT",
                "*:1 - *:7",
            ),
            ("NODE_ID=4 INITIAL_CONTROLLERS=1@a:7:directory", "*:9092 - *:7"),
        ] {
            let config =
                config_in(variables, &["--env", "-c", file.path().to_str().expect("a name")])
                    .expect(variables);
            let advertised = config
                .advertise
                .map_or("-".to_owned(), |address| format!("{}:{}", address.host, address.port));
            let internal = config.cluster.map_or("-".to_owned(), |cluster| cluster.internal_listen);
            assert_eq!(
                format!("{} {advertised} {internal}", config.listen).replace(wildcard_host(), "*"),
                expected,
                "{variables}"
            );
        }
        assert_eq!(
            config_in("LISTENERS=PLAINTEXT://:1", &["--set", "port=2"]).expect("a node").listen,
            "127.0.0.1:2"
        );
    }

    #[test]
    fn kafka_keys_are_equivalent_to_flags() {
        let arguments = [
            "node.id=2",
            "listeners=PLAINTEXT://:9095",
            "advertised.listeners=PLAINTEXT://kafka.example:9096",
            "log.dirs=/data",
            "controller.quorum.voters=2@kafka.example:9093",
        ];
        let set: Vec<&str> = arguments.iter().flat_map(|argument| ["--set", *argument]).collect();
        let describe = |arguments: &[&str]| {
            let config = config(arguments).expect("a node");
            let advertised = config.advertise.expect("an address");
            format!(
                "{} {} {}:{} {}",
                config.node_id,
                config.listen.replace(wildcard_host(), "*"),
                advertised.host,
                advertised.port,
                config.data.display()
            )
        };
        assert_eq!(describe(&set), "2 *:9095 kafka.example:9096 /data");
        let flags =
            ["--node-id", "2", "--listen", "127.0.0.1:1", "--advertise", "a:2", "--data", "d"];
        assert_eq!(describe(&[&flags[..], &set[..]].concat()), "2 127.0.0.1:1 a:2 d", "flags win");
        let dir = tempfile::tempdir().expect("a temporary directory");
        let file = dir.path().join("klog.yaml");
        let lines: Vec<String> =
            arguments.iter().map(|argument| argument.replacen('=', ": ", 1) + "\n").collect();
        std::fs::write(&file, lines.concat()).expect("writes");
        assert_eq!(
            describe(&["-c", file.to_str().expect("a name"), "--set", "log.dirs=/more"]),
            "2 *:9095 kafka.example:9096 /more"
        );
        assert!(
            config(&["--set", "listeners=SSL://:9092"])
                .expect_err("without a certificate")
                .contains("needs ssl.keystore.location")
        );
    }

    /// The keys of the `server.properties` in Kafka 4.3, except those that klog ignores.
    const KAFKA_DEFAULT_PROPERTIES: &str = "process.roles=broker,controller
        node.id=1
        controller.quorum.bootstrap.servers=localhost:9093
        listeners=PLAINTEXT://:9092,CONTROLLER://:9093
        inter.broker.listener.name=PLAINTEXT
        advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
        controller.listener.names=CONTROLLER
        listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL
        share.coordinator.state.topic.replication.factor=1
        share.coordinator.state.topic.min.isr=1";

    #[test]
    fn kafkas_default_properties_file_works() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let file = dir.path().join("server.properties");
        let check = |more: &str, expected: &str| {
            let secret = if expected.ends_with("alone") { "" } else { "secret=s" };
            std::fs::write(&file, format!("{KAFKA_DEFAULT_PROPERTIES}\n{secret}\n{more}"))
                .expect("writes");
            let got = config(&["-c", file.to_str().expect("a name")]).map(|config| {
                let advertised = config.advertise.map_or("-".to_owned(), |advertised| {
                    format!("{}:{}", advertised.host, advertised.port)
                });
                format!(
                    "{} {advertised} {}",
                    config.listen,
                    config.cluster.map_or("alone".to_owned(), |cluster| cluster.internal_listen)
                )
                .replace(wildcard_host(), "*")
            });
            assert!(
                got.as_ref().unwrap_or_else(|error| error).contains(expected),
                "{more}: {got:?}"
            );
        };
        check("", "*:9092 localhost:9092 alone");
        check("listen=a:1\nadvertise=b:2", "a:1 b:2 alone");
        check("listen=a:1\nlisteners=PLAINTEXT://c:3", "c:3 localhost:9092 alone");
        check("advertised.listeners=PLAINTEXT://a:1", "*:9092 a:1 alone");
        check(
            "advertised.listeners=PLAINTEXT://0.0.0.0:9092",
            "cannot advertise the wildcard address",
        );
        check("advertised.listeners=PLAINTEXT://:9092", "*:9092 - alone");
        check(
            "advertised.listeners=PLAINTEXT://kafka:9092\n\
             controller.quorum.bootstrap.servers=kafka:9093",
            "kafka:9092 alone",
        );
        check("controller.quorum.voters=1@localhost:9093", "alone");
        check("controller.quorum.voters=1@localhost:9093", "*:9093");
        check(
            "controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093",
            "*:9092 localhost:9092 *:9093",
        );
        check(
            "controller.quorum.bootstrap.servers=localhost:9093,b:9093",
            "contains b:9093, which is not a listener of this node",
        );
        check(
            "controller.quorum.voters=2@b:9093\nsecurity.inter.broker.protocol=SASL_SSL",
            "TLS between nodes, which needs",
        );
        check(
            "controller.quorum.voters=2@b:9093\nlistener.security.protocol.map=CONTROLLER:SSL",
            "TLS between nodes, which needs",
        );
        check("listener.security.protocol.map=PLAINTEXT:SASL_SSL", "PLAINTEXT uses SASL_SSL");
        check("controller.quorum.bootstrap.servers=localhost:9193", "contains localhost:9193");
    }

    #[test]
    fn each_listener_has_its_own_addresses() {
        let check = |more: &str, expected: &str| {
            let arguments =
                format!("--set listener.security.protocol.map=IN:PLAINTEXT,OUT:PLAINTEXT {more}");
            let describe = |ListenerConfig { name, listen, advertise }| {
                format!(
                    "{name} {listen} {}",
                    advertise.map_or("-".to_owned(), |advertised| format!(
                        "{}:{}",
                        advertised.host, advertised.port
                    ))
                )
            };
            let got = config(&arguments.split(' ').collect::<Vec<_>>())
                .map(|config| config.listeners().into_iter().map(describe).collect::<Vec<_>>());
            let got =
                got.map_or_else(|error| error, |all| all.join(", ").replace(wildcard_host(), "*"));
            assert_eq!(got, expected, "{more}");
        };
        let both = "--set listeners=IN://kafka:29092,OUT://:9092";
        check(both, "IN kafka:29092 -, OUT *:9092 -");
        check(
            &format!("{both} --set advertised.listeners=out://localhost:19092,in://k:1"),
            "IN kafka:29092 k:1, OUT *:9092 localhost:19092",
        );
        check(
            &format!("{both} --set advertised.listeners=OUT://b:2 --listen a:1 --advertise a:2"),
            "IN a:1 a:2, OUT *:9092 b:2",
        );
        check(
            &format!("{both} --set advertised.listeners=OUT://:9092"),
            "IN kafka:29092 -, OUT *:9092 -",
        );
        check(
            &format!("{both} --set advertised.listeners=SSL://a:1"),
            "listener SSL is in advertised.listeners but not in listeners",
        );
        let unnamed = "the controller listener is not in controller.listener.names, so it would \
             accept client connections";
        check(&format!("{both} --set process.roles=broker,controller"), unnamed);
        check(
            "--set listeners=IN://a:1,CONTROLLER://a:2 --set controller.listener.names=CONTROLER",
            unnamed,
        );
        check(
            &format!(
                "{both} --set controller.quorum.voters=1@a:9092 --set controller.listener.names=OTU"
            ),
            unnamed,
        );
        check(
            "--set listeners=IN://a:1,OUT://b",
            "invalid address 'b': expected HOST:PORT (in listeners)",
        );
        check("--set advertised.listeners=OUT://b:2", "OUT 127.0.0.1:9092 b:2");
        check(
            "--set advertised.listeners=OUT://b:2,IN://a:1",
            "listener IN is in advertised.listeners but not in listeners",
        );
    }

    #[test]
    fn client_listener_defaults_to_the_internal_host() {
        for (internal_listen, listen, expected, is_warned) in [
            ("10.0.0.4:9093", None, "10.0.0.4:9092", false),
            ("[fd00::4]:9093", None, "[fd00::4]:9092", false),
            ("0.0.0.0:9093", None, "0.0.0.0:9092", false),
            ("127.0.0.1:9093", None, "127.0.0.1:9092", false),
            ("fd:4", Some("fd:3"), "fd:3", false),
            ("inner:9093", None, "inner:9092", false),
            ("inner:9093", Some("outer:1"), "outer:1 as outer", false),
            ("10.0.0.4:9093", Some("10.0.0.5:1"), "10.0.0.5:1", false),
            ("10.0.0.4:9093", Some("localhost:1"), "localhost:1", true),
        ] {
            let mut config = ServerConfig::default();
            let mut flags =
                ClusterFlags { secret: Some("s".to_owned()), ..ClusterFlags::default() };
            let values = [("internal-listen", Some(internal_listen)), ("listen", listen)];
            for (flag, value) in values.into_iter().filter_map(|(flag, value)| Some((flag, value?)))
            {
                set_flag(&mut config, &mut flags, flag, value).expect("an address");
            }
            apply_cluster(&mut config, flags).expect("a node of a cluster");
            let advertised = config
                .advertise
                .as_ref()
                .map(|advertised| format!(" as {}", advertised.host))
                .unwrap_or_default();
            assert_eq!(
                (
                    (config.listen.clone() + &advertised).as_str(),
                    unreachable_warning(&config).is_some()
                ),
                (expected, is_warned),
                "{internal_listen}"
            );
        }
    }
}
