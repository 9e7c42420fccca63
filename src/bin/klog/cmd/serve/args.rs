//! The arguments of `klog serve`.

use crate::cmd::schema::serve::EmbeddedRegistryArgs;

/// The flags that can also be set in the config file stay strings, so that one parser handles both
/// sources.
#[derive(clap::Args)]
pub struct ServeArgs {
    /// Read a YAML or .properties config file
    ///
    /// The file holds Kafka broker configs and flag names such as 'listen' and 'data'. It is read
    /// as YAML unless its name ends in .properties.
    #[arg(short, long, value_name = "FILE")]
    pub config: Option<String>,
    /// Read configs from KAFKA_* variables
    ///
    /// Follows the conventions of the apache/kafka, Confluent and Bitnami images:
    /// KAFKA_NUM_PARTITIONS or KAFKA_CFG_NUM_PARTITIONS sets num.partitions. Variables override the
    /// config file, and flags override both. Unless listeners are configured, the broker listens on
    /// all interfaces.
    #[arg(long)]
    pub env: bool,
    /// Set a Kafka broker config (repeatable)
    ///
    /// Overrides the config file and --env.
    #[arg(long, value_name = "KEY=VALUE", value_parser = crate::args::config_text)]
    pub set: Vec<String>,
    /// Node ID [default: 1]
    #[arg(long, value_name = "N")]
    pub node_id: Option<String>,
    /// Client listener [default: 127.0.0.1:9092]
    ///
    /// Port 0 picks a free port. With --internal-listen, the default is port 9092 on that host.
    #[arg(long, value_name = "HOST:PORT")]
    pub listen: Option<String>,
    /// Address advertised to clients
    ///
    /// Defaults to the address that each client connected to or, in a cluster, to the --listen
    /// address.
    #[arg(long, value_name = "HOST:PORT")]
    pub advertise: Option<String>,
    /// Listener for traffic between nodes
    #[arg(long, value_name = "HOST:PORT")]
    pub internal_listen: Option<String>,
    /// Controller quorum voters (1, 3 or 5)
    ///
    /// Give the ID and --internal-listen address of each.
    #[arg(long, value_name = "ID@HOST:PORT,…")]
    pub peers: Option<String>,
    /// Create a super user if no user exists
    ///
    /// Pass this flag on every node. The password comes from KLOG_NEW_PASSWORD or a prompt.
    #[arg(long, value_name = "NAME")]
    pub first_user: Option<String>,
    /// Data directory [default: ./klog-data]
    #[arg(long, value_name = "DIR")]
    pub data: Option<String>,
    /// Serve /metrics, /healthz and /readyz
    ///
    /// Metrics are in Prometheus format. Disabled by default.
    #[arg(long, value_name = "HOST:PORT")]
    pub http: Option<String>,
    #[command(flatten)]
    pub registry: EmbeddedRegistryArgs,
    /// Log level [default: info]
    ///
    /// One of off, error, warn, info, debug and trace. The log goes to stderr. debug logs every
    /// client request. Add TARGET=LEVEL for one target, as in 'warn,klog::request=debug'. The
    /// targets are klog::broker, klog::metadata, klog::group, klog::raft, klog::registry and
    /// klog::request. Overrides KLOG_LOG, which has the same syntax. Without either, -v selects
    /// debug and -q selects warn.
    #[arg(long, value_name = "LEVEL")]
    pub log_level: Option<String>,
    /// Log format [default: text]
    #[arg(long, value_name = "FORMAT")]
    pub log_format: Option<LogFormat>,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum LogFormat {
    Text,
    Json,
}
