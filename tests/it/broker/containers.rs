//! `klog serve --env` with environments in the style of the apache/kafka, Confluent and Bitnami
//! images, and the configs that klog ignores.

use std::fs::{self, File};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use klog::internal::protocol::api::k03_metadata::MetadataRequest;
use tempfile::TempDir;

use crate::support::port::Port;
use crate::support::raw::RawConnection;
use crate::support::{TEST_TIMEOUT, until};

const KLOG: &str = env!("CARGO_BIN_EXE_klog");
const TLS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/tls");
const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
/// Any later variable replaces one of these.
const LOOPBACK: &str = "KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:%0";

/// A directory and reserved ports. In variables and commands, `%0` to `%5` are the ports, `%D` the
/// directory and `%T` the certificates.
struct Host {
    dir: TempDir,
    ports: [Port; 6],
    nodes: Vec<Child>,
}

impl Host {
    fn new() -> Host {
        Host {
            dir: tempfile::tempdir().unwrap(),
            ports: std::array::from_fn(|_| Port::free()),
            nodes: Vec::new(),
        }
    }

    fn expand(&self, text: &str) -> String {
        let text = text.replace("%D", self.dir.path().to_str().unwrap()).replace("%T", TLS);
        self.ports.iter().enumerate().fold(text, |text, (i, port)| {
            text.replace(&format!("%{i}"), &port.address().port().to_string())
        })
    }

    fn file(self, name: &str, contents: impl AsRef<[u8]>) -> Host {
        let path = self.dir.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, contents).unwrap();
        self
    }

    fn command(&self, arguments: &str) -> Command {
        let mut command = Command::new(KLOG);
        command
            .env_clear()
            .env("HOME", self.dir.path())
            .current_dir(&self.dir)
            .stdin(Stdio::null());
        command.args(arguments.split_whitespace().map(|word| self.expand(word)));
        command
    }

    /// `variables` has one per line, with `%N` for a line break in a value.
    fn spawn(mut self, flags: &str, variables: &str) -> Host {
        let number = self.nodes.len();
        let log = File::create(self.dir.path().join(format!("{number}.log"))).unwrap();
        let variables = self.expand(&format!(
            "KLOG_DATA=data{number}\nKAFKA_VOLUME_DIR=%D/bitnami{number}\n{variables}"
        ));
        let pairs = variables
            .lines()
            .filter_map(|line| line.trim().split_once('='))
            .map(|(name, value)| (name, value.replace("%N", "\n")));
        let child = self
            .command(&format!("serve {flags}"))
            .envs(pairs)
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn();
        self.nodes.push(child.unwrap());
        self
    }

    fn log(&self, number: usize) -> String {
        let log = fs::read_to_string(self.dir.path().join(format!("{number}.log"))).unwrap();
        assert!(!log.contains("s3cret") && !log.contains("-pw"), "a password is in the log: {log}");
        log
    }

    fn starts(&mut self, number: usize) -> bool {
        until("the node starts or exits", TEST_TIMEOUT, || {
            match self.nodes[number].try_wait().unwrap() {
                Some(_) => Some(false),
                None => self.log(number).contains(" ready on ").then_some(true),
            }
        })
    }

    fn ready(mut self) -> Host {
        (0..self.nodes.len())
            .for_each(|number| assert!(self.starts(number), "{}", self.log(number)));
        self
    }

    fn start(self, variables: &str) -> Host {
        self.spawn("--env", variables).ready()
    }

    fn cluster_id(&self, port: usize) -> String {
        RawConnection::connect(&self.ports[port].address().to_string())
            .unwrap()
            .call(12, &MetadataRequest::default())
            .cluster_id
            .unwrap()
    }

    /// The names in the warning about configs without effect.
    fn ignored(&self) -> String {
        self.log(0)
            .lines()
            .filter_map(|line| Some(line.split_once("no effect in klog: ")?.1))
            .collect()
    }

    /// Runs a client command against port 0, and returns its stdout and stderr.
    fn klog(&self, arguments: &str) -> Result<String, String> {
        let mut command = assert_cmd::Command::from_std(self.command(arguments));
        let output = command
            .env("KLOG_BROKERS", self.expand("localhost:%0"))
            .write_stdin("hello\n")
            .timeout(TEST_TIMEOUT)
            .output()
            .unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        if output.status.success() { Ok(text) } else { Err(text) }
    }

    #[track_caller]
    fn shows(&self, arguments: &str, expected: &str) {
        let output = self.klog(arguments).unwrap();
        assert!(output.contains(expected), "{output}");
    }

    #[track_caller]
    fn serves_a_group(&self, client: &str) {
        self.klog(&format!("produce orders {client}")).unwrap();
        self.shows(&format!("consume orders -g billing -o beginning -c 1 {client}"), "hello\n");
        self.shows(&format!("group describe billing {client}"), "orders");
    }

    #[track_caller]
    fn rejects(&self, client: &str) {
        self.klog(&format!("topic list {client}")).unwrap_err();
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        self.nodes.iter_mut().for_each(|node| _ = node.kill().and_then(|()| node.wait()));
    }
}

fn sasl(mechanism: &str, user: &str, password: &str) -> String {
    format!(
        "-X security.protocol=SASL_PLAINTEXT -X sasl.mechanism={mechanism} -X \
         sasl.username={user} -X sasl.password={password}"
    )
}

#[test]
fn apache_single_node_on_kubernetes() {
    let host = Host::new().start(
        "CLUSTER_ID=AnyTextIsAClusterIdxyz
        KAFKA_NODE_ID=7
        KAFKA_PROCESS_ROLES=broker,controller
        KAFKA_LISTENERS=CONTROLLER://:%2,PLAINTEXT://127.0.0.1:%1,PLAINTEXT_HOST://127.0.0.1:%0
        KAFKA_ADVERTISED_LISTENERS=PLAINTEXT_HOST://localhost:%0,PLAINTEXT://127.0.0.1:%1
        KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
        KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER
        KAFKA_CONTROLLER_QUORUM_VOTERS=7@localhost:%2
        KAFKA_LOG_DIRS=%D/logs
        KAFKA_LOG_RETENTION_HOURS=
        KAFKA_HEAP_OPTS=-Xmx1G
        KAFKA_JMX_PORT=9101
        KAFKA_LOG4J_LOGGERS=kafka.authorizer.logger=INFO
        KAFKA_PORT=tcp://127.0.0.1:9092
        KAFKA_TLS_PORT_9093_TCP_ADDR=127.0.0.1
        KAFKA_SERVICE_PORT_SASL=9094",
    );
    host.serves_a_group("");
    assert_eq!(host.cluster_id(0), "AnyTextIsAClusterIdxyz");
    assert!(
        fs::read_to_string(host.expand("%D/logs/meta.properties")).unwrap().contains("node.id=7")
    );
    assert_eq!(host.ignored(), "");
}

#[test]
fn three_nodes_with_either_prefix() {
    for (prefix, cluster_id) in [("KAFKA", "CLUSTER_ID"), ("KAFKA_CFG", "KAFKA_KRAFT_CLUSTER_ID")] {
        let variables = |id: usize| {
            format!(
                "KLOG_CLUSTER_SECRET=s3cret
                {cluster_id}=three-nodes
                {prefix}_NODE_ID={id}
                {prefix}_PROCESS_ROLES=controller,broker
                {prefix}_LISTENERS=PLAINTEXT://127.0.0.1:%{id},CONTROLLER://127.0.0.1:%{}
                {prefix}_CONTROLLER_LISTENER_NAMES=CONTROLLER
                {prefix}_CONTROLLER_QUORUM_VOTERS=0@localhost:%3,1@localhost:%4,2@localhost:%5
                {prefix}_OFFSETS_TOPIC_NUM_PARTITIONS=3
                {prefix}_DEFAULT_REPLICATION_FACTOR=3",
                id + 3
            )
        };
        let host = (0..3).fold(Host::new(), |host, id| host.spawn("--env", &variables(id))).ready();
        host.serves_a_group("");
        assert_eq!(host.cluster_id(2), "three-nodes");
    }
}

#[test]
fn broker_with_two_client_listeners_replaces_a_dedicated_controller() {
    let variables = "KLOG_CLUSTER_SECRET=s3cret
        KAFKA_NODE_ID=4
        KAFKA_PROCESS_ROLES=broker
        KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:%1,PLAINTEXT_HOST://127.0.0.1:%0
        KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
        KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER
        KAFKA_CONTROLLER_QUORUM_VOTERS=4@127.0.0.1:%2";
    Host::new().start(variables).serves_a_group("");
}

#[test]
fn confluent_with_zookeeper_derives_its_listeners() {
    let host = Host::new().start(
        "KAFKA_BROKER_ID=1
        KAFKA_ZOOKEEPER_CONNECT=zookeeper:2181
        KAFKA_HOST_NAME=127.0.0.1
        KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://127.0.0.1:%1,PLAINTEXT_HOST://localhost:%0
        KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
        KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1
        KAFKA_CONFLUENT_LICENSE=s3cret
        KAFKA_LOG_CLEANER_THREADS=0
        KAFKA_METRICS_NUM_SAMPLES=3",
    );
    host.serves_a_group("");
    assert_eq!(
        host.ignored(),
        "confluent.license, log.cleaner.threads, metrics.num.samples, zookeeper.connect"
    );
    assert!(
        host.log(0).contains("runs alone")
            && host.dir.path().join("data0/meta.properties").exists()
    );
}

#[test]
fn bitnami_with_zookeeper_and_a_mounted_file() {
    let file = "host.name=127.0.0.1\nzookeeper.clientCnxnSocket=a.B\n\
         max.request.size=1\nprocess.roles=controller";
    let host = Host::new().file("bitnami0/config/server.properties", file).start(
        "ALLOW_PLAINTEXT_LISTENER=yes
        KAFKA_CFG_ZOOKEEPER_CONNECT=zookeeper:2181
        KAFKA_CFG_ADVERTISED_HOST_NAME=localhost
        KAFKA_CFG_PORT=%0",
    );
    host.serves_a_group("");
    host.shows("config get advertised.listeners", &host.expand("PLAINTEXT://localhost:%0"));
    assert_eq!(
        host.ignored(),
        "max.request.size, process.roles, zookeeper.clientCnxnSocket, zookeeper.connect"
    );
    assert!(host.dir.path().join("bitnami0/data/meta.properties").exists());
}

#[test]
fn plain_users_from_a_jaas_file_or_a_variable() {
    let module = format!("{PLAIN}\n  user_admin=\"s3cret\"\n  user_bob=\"s3cret2\";");
    let inline = module.replace('\n', " \\%N");
    for users in [
        "KAFKA_OPTS=-Xmx1G -Djava.security.auth.login.config=%D/jaas.conf".to_owned(),
        format!(
            "KAFKA_LISTENER_NAME_SASL_PLAINTEXT_PLAIN_SASL_JAAS_CONFIG={inline}\n\
             KAFKA_SASL_JAAS_CONFIG={inline}"
        ),
    ] {
        let host = Host::new()
            .file("jaas.conf", format!("KafkaServer {{\n{module}\n}};\nClient {{}};"))
            .start(&format!(
                "KAFKA_LISTENERS=SASL_PLAINTEXT://127.0.0.1:%0
            KAFKA_SASL_ENABLED_MECHANISMS=PLAIN
            KAFKA_SECURITY_INTER_BROKER_PROTOCOL=SASL_PLAINTEXT
            KAFKA_AUTHORIZER_CLASS_NAME=kafka.security.authorizer.AclAuthorizer
            KAFKA_SUPER_USERS=User:admin
            {users}"
            ));
        host.serves_a_group(&sasl("PLAIN", "admin", "s3cret"));
        host.rejects(&sasl("PLAIN", "admin", "s3cret2"));
        let denied = host
            .klog(&format!("topic delete orders -y {}", sasl("PLAIN", "bob", "s3cret2")))
            .unwrap_err();
        assert!(denied.contains("AUTHORIZATION_FAILED"), "{denied}");
    }
}

#[test]
fn bitnami_users() {
    let host = Host::new().file("passwords", "s3cret,s3cret\"=\\\n").start(
        "KAFKA_CFG_LISTENERS=CLIENT://127.0.0.1:%0,CONTROLLER://:%1
        KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CLIENT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT
        KAFKA_KRAFT_BOOTSTRAP_SCRAM_USERS=true
        KAFKA_CLIENT_USERS=alice,bob
        KAFKA_CLIENT_PASSWORDS_FILE=%D/passwords
        KAFKA_CONTROLLER_PASSWORD=s3cret",
    );
    host.serves_a_group(&sasl("PLAIN", "bob", "s3cret\"=\\"));
    host.shows(&format!("topic list {}", sasl("SCRAM-SHA-256", "bob", "s3cret\"=\\")), "orders");
    assert!(
        !host
            .klog(&format!("config get -v {}", sasl("SCRAM-SHA-512", "alice", "s3cret")))
            .unwrap()
            .contains("s3cret")
    );
    host.rejects(&sasl("PLAIN", "user", "bitnami"));
    assert_eq!(host.ignored(), "KAFKA_CONTROLLER_PASSWORD");
}

const TLS_CLIENT: &str = "-X security.protocol=SSL -X ssl.ca.location=%T/ca.pem";
const KEYSTORE: &str = "KAFKA_LISTENERS=SSL://127.0.0.1:%0
    KAFKA_ADVERTISED_LISTENERS=SSL://localhost:%0
    KAFKA_SECURITY_PROTOCOL=SSL
    KAFKA_SSL_KEYSTORE_FILENAME=%T/localhost.jks
    KAFKA_SSL_KEYSTORE_CREDENTIALS=%D/store
    KAFKA_SSL_KEY_CREDENTIALS=%D/key";

fn with_credentials() -> Host {
    Host::new().file("store", "store-pw\n").file("key", "key-pw")
}

#[test]
fn confluent_keystore_variables() {
    with_credentials().start(KEYSTORE).serves_a_group(TLS_CLIENT);
}

#[test]
fn bitnami_certificates_default_to_mutual_tls() {
    let files = [
        ("keystore.pem", "localhost"),
        ("keystore.key", "localhost-key"),
        ("truststore.pem", "ca"),
    ];
    let mount = |host: Host, (to, from)| {
        host.file(
            &format!("bitnami0/config/certs/kafka.{to}"),
            fs::read(format!("{TLS}/{from}.pem")).unwrap(),
        )
    };
    let host = files.into_iter().fold(Host::new(), mount);
    let host = host.start(
        "KAFKA_CFG_LISTENERS=SSL://127.0.0.1:%0\n\
         KAFKA_CFG_ADVERTISED_LISTENERS=SSL://localhost:%0\n\
         KAFKA_TLS_TYPE=PEM",
    );
    host.serves_a_group(&format!(
        "{TLS_CLIENT} -X ssl.certificate.location=%T/client.pem -X \
         ssl.key.location=%T/client-key.pem"
    ));
    host.rejects(TLS_CLIENT);
}

/// The cipher suites with which a handshake succeeds.
fn accepted_suites(host: &Host) -> Vec<&'static str> {
    use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
    use tokio_rustls::rustls::{ClientConfig, ClientConnection, RootCertStore};

    let accepted = ring::ALL_CIPHER_SUITES.iter().filter(|suite| {
        let mut roots = RootCertStore::empty();
        roots.add(fs::read(format!("{TLS}/ca.der")).unwrap().into()).unwrap();
        #[allow(deprecated)] // The broker uses the same provider.
        let provider = CryptoProvider { cipher_suites: vec![**suite], ..ring::default_provider() };
        let builder = ClientConfig::builder_with_provider(provider.into())
            .with_protocol_versions(&[suite.version()])
            .unwrap();
        let config = builder.with_root_certificates(roots).with_no_client_auth();
        let mut client =
            ClientConnection::new(config.into(), "localhost".try_into().unwrap()).unwrap();
        client
            .complete_io(&mut std::net::TcpStream::connect(host.ports[0].address()).unwrap())
            .is_ok()
    });
    accepted.map(|suite| suite.suite().as_str().unwrap()).collect()
}

#[test]
fn tls_versions_and_cipher_suites_are_enforced() {
    for (variable, count, prefix) in [
        ("KAFKA_SSL_PROTOCOL=TLSv1.3", 6, "TLS"),
        ("KAFKA_SSL_PROTOCOL=TLSv1.2", 3, "TLS_ECDHE"),
        ("KAFKA_SSL_ENABLED_PROTOCOLS=TLSv1.2,TLSv1.1", 3, "TLS_ECDHE"),
        ("KAFKA_LISTENER_NAME_SSL_SSL_ENABLED_PROTOCOLS=TLSv1.3", 3, "TLS13"),
        (
            "KAFKA_SSL_CIPHER_SUITES=TLS_AES_256_GCM_SHA384,TLS_RSA_WITH_AES_128_CBC_SHA",
            1,
            "TLS13_AES_256",
        ),
    ] {
        let host = with_credentials().start(&format!("{KEYSTORE}\n{variable}"));
        let suites = accepted_suites(&host);
        assert!(
            suites.len() == count && suites.iter().all(|suite| suite.starts_with(prefix)),
            "{variable}: {suites:?}"
        );
        host.klog(&format!("topic list {TLS_CLIENT}")).unwrap();
    }
}

#[test]
fn flags_win_over_variables_which_win_over_the_file() {
    let host = Host::new()
        .file("a.properties", "broker.rack=in-file\nnum.partitions=111\nfetch.max.bytes=1111");
    let variables = format!("{LOOPBACK}\nKAFKA_NUM_PARTITIONS=222\nKAFKA_FETCH_MAX_BYTES=2222");
    let host = host.spawn("--env -c a.properties --set fetch.max.bytes=3333", &variables).ready();
    for (key, value) in
        [("broker.rack", "in-file"), ("num.partitions", "222"), ("fetch.max.bytes", "3333")]
    {
        host.shows(&format!("config get {key}"), value);
    }
}

#[test]
fn a_file_cannot_override_which_clients_a_variable_trusts() {
    for (config, variable) in [
        ("ssl.client.auth=none", "KAFKA_TLS_CLIENT_AUTH=required"),
        ("listener.name.ssl.ssl.client.auth=requested", "KAFKA_TLS_SSL_CLIENT_AUTH=required"),
        ("ssl.truststore.location=other.pem", "KAFKA_TLS_TRUSTSTORE_FILE=%T/ca.pem"),
    ] {
        let mut host = with_credentials()
            .file("a.properties", config)
            .spawn("--env -c a.properties", &format!("{KEYSTORE}\n{variable}"));
        assert!(
            !host.starts(0) && host.log(0).contains("conflicts with ssl."),
            "{variable}: {}",
            host.log(0)
        );
    }
    with_credentials()
        .start(&format!(
            "{KEYSTORE}\nKAFKA_TLS_CLIENT_AUTH=required\nKAFKA_TLS_SSL_CLIENT_AUTH=none"
        ))
        .serves_a_group(TLS_CLIENT);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn derived_listeners_use_the_host_of_the_listen_flag() {
    let variables = "KAFKA_HOST_NAME=127.0.0.2
        KAFKA_ADVERTISED_LISTENERS=A://localhost:%0,B://localhost:%1
        KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=A:PLAINTEXT,B:PLAINTEXT";
    let host = Host::new().spawn("--env --listen 127.0.0.1:%0", variables).ready();
    host.shows("config get listeners", &host.expand("B://127.0.0.1:%1"));
}

#[test]
fn a_listener_with_an_underscore_reads_a_secret_file() {
    let host = with_credentials().start(
        "KAFKA_LISTENERS=MY_CLIENTS://127.0.0.1:%0
        KAFKA_ADVERTISED_LISTENERS=MY_CLIENTS://localhost:%0
        KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=MY_CLIENTS:SSL
        KAFKA_SSL_KEYSTORE_FILENAME=%T/localhost.jks
        KAFKA_SSL_KEYSTORE_CREDENTIALS=%D/store
        KAFKA_LISTENER_NAME_MY_CLIENTS_SSL_KEY_PASSWORD_FILE=%D/key",
    );
    host.serves_a_group(TLS_CLIENT);
}

#[test]
fn sasl_failure_delay_and_request_size_are_enforced() {
    let host = Host::new().start(
        "KAFKA_LISTENERS=SASL_PLAINTEXT://127.0.0.1:%0
        KAFKA_SASL_ENABLED_MECHANISMS=PLAIN
        KAFKA_CLIENT_PASSWORDS=s3cret
        KAFKA_CONNECTION_FAILED_AUTHENTICATION_DELAY_MS=1000
        KAFKA_SASL_SERVER_MAX_RECEIVE_SIZE=200",
    );
    host.serves_a_group(&sasl("PLAIN", "user", "s3cret"));
    let start = Instant::now();
    host.rejects(&sasl("PLAIN", "user", "wrong"));
    assert!(start.elapsed() >= Duration::from_secs(1));
    let mut raw = RawConnection::connect(&host.ports[0].address().to_string()).unwrap();
    // The broker closes any unauthenticated connection after a minute.
    raw.set_read_timeout(Duration::from_secs(30));
    raw.send_bytes(&201_u32.to_be_bytes()).unwrap();
    assert_eq!(raw.read_frame().unwrap(), None);
    assert_eq!(host.ignored(), "");
}

#[test]
fn without_the_flag_variables_are_only_mentioned() {
    let host = Host::new()
        .spawn("--listen 127.0.0.1:%0", "KAFKA_NUM_PARTITIONS=invalid\nKAFKA_BROKERS=a:1")
        .ready();
    assert!(
        host.log(0).contains("read only with --env: KAFKA_NUM_PARTITIONS\n"),
        "{}",
        host.log(0)
    );
}

#[test]
fn unimplemented_configs_can_be_altered() {
    let host = Host::new().start(LOOPBACK);
    host.shows(
        "config set remote.fetch.max.wait.ms=1234",
        "remote.fetch.max.wait.ms has no effect",
    );
    host.shows("config get remote.fetch.max.wait.ms", "1234");
    host.shows("config unset remote.fetch.max.wait.ms", "changed");
    for rejected in [
        "remote.fetch.max.wait.ms=soon",
        "ssl.enabled.protocols=TLSv1.3",
        "create.topic.policy.class.name=a.B",
        "confluent.a=1",
    ] {
        host.klog(&format!("config set {rejected}")).unwrap_err();
    }
}

#[test]
fn security_configs_of_confluents_own_components_are_ignored() {
    let keys = [
        "confluent.security.event.logger.exporter.kafka.topic.replicas",
        "confluent.metadata.server.authentication.method",
        "confluent.ssl.truststore.location",
        "confluent.tier.s3.ssl.protocol",
    ];
    let variables = keys.map(|key| format!("KAFKA_{}=1", key.to_uppercase().replace('.', "_")));
    let host = Host::new().start(&format!("{LOOPBACK}\n{}", variables.join("\n")));
    let log = host.log(0);
    assert!(keys.iter().all(|key| log.contains(key)), "{log}");
}

#[test]
fn unsafe_environments_stop_the_start() {
    let sasl = "KAFKA_LISTENERS=SASL_PLAINTEXT://127.0.0.1:%0\nKAFKA_SASL_ENABLED_MECHANISMS=PLAIN";
    for (base, variable, expected) in [
        (LOOPBACK, "KAFKA_ATHORIZER_CLASSNAME=a", "did you mean authorizer.class.name"),
        (LOOPBACK, "KAFKA_SSL_KEYSTORE_PASWORD=s3cret", "did you mean ssl.keystore.password"),
        (LOOPBACK, "KAFKA_CONFLUENT_AUTHORIZER_ACCESS_RULE_PROVIDERS=a", "could weaken security"),
        (LOOPBACK, "KAFKA_CONFLUENT_SSL_CLIENT_AUTH=required", "could weaken security"),
        (LOOPBACK, "KAFKA_CREATE_TOPIC_POLICY_CLASS_NAME=a.B", "could weaken security"),
        (LOOPBACK, "KAFKA_CFG_LISTENER_PROTOCOL_MAP=PLAINTEXT:SSL", "could weaken security"),
        (LOOPBACK, "KAFKA_SECURITY_PROTOCOL=SASL_SSL", "no listener uses SSL"),
        (LOOPBACK, "KAFKA_SASL_JAAS_CONFIG=s3cret", "would be ignored"),
        (
            LOOPBACK,
            "KAFKA_NUM_PARTITIONS=1 KAFKA_SSL_KEY_PASSWORD=s3cret",
            "KAFKA_NUM_PARTITIONS: invalid value",
        ),
        (
            LOOPBACK,
            "KAFKA_LISTENERS=A://:1 KAFKA_SSL_KEY_PASSWORD=s3cret",
            "KAFKA_LISTENERS: invalid value",
        ),
        (LOOPBACK, "KAFKA_NODE_ID_COMMAND=hostname", "does not run commands"),
        (
            LOOPBACK,
            "KAFKA_ZOOKEEPER_CONNECT=z:1\nKAFKA_DEFAULT_REPLICATION_FACTOR=3",
            "needs several brokers",
        ),
        (LOOPBACK, "KAFKA_ZOOKEEPER_CONNECT=z:1\nKAFKA_BROKER_ID=2", "one of several"),
        (
            LOOPBACK,
            "KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:%1,2@localhost:%2,3@localhost:%3",
            "add KLOG_CLUSTER_SECRET=",
        ),
        (
            sasl,
            "KAFKA_LISTENER_NAME_SASL__PLAINTEXT_PLAIN_SASL_SERVER_CALLBACK_HANDLER_CLASS=a.B",
            "could weaken security",
        ),
        (sasl, "KAFKA_OPTS=-Djava.security.auth.login.config=%D/store", "invalid JAAS file"),
        (
            sasl,
            "KAFKA_CLIENT_USERS=a,b\nKAFKA_CLIENT_PASSWORDS=s3cret",
            "one password for each user",
        ),
        (
            KEYSTORE,
            "KAFKA_SSL_KEY_CREDENTIALS=%D/s3cret",
            "the file that KAFKA_SSL_KEY_CREDENTIALS names",
        ),
        (KEYSTORE, "KAFKA_SSL_ENABLED_PROTOCOLS=TLSv1.1", "must contain TLSv1.2 or TLSv1.3"),
        (KEYSTORE, "KAFKA_SSL_CIPHER_SUITES=,", "must contain one of"),
        (KEYSTORE, "KAFKA_TLS_OTHER_CLIENT_AUTH=required", "applies to no listener"),
        (KEYSTORE, "KAFKA_OPTS=-Djdk.tls.server.protocols=TLSv1.3", "could weaken TLS"),
    ] {
        let mut host = with_credentials().spawn("--env", &format!("{base}\n{variable}"));
        assert!(!host.starts(0) && host.log(0).contains(expected), "{variable}: {}", host.log(0));
    }
}
