//! The flags of `klog topic copy`.

use std::time::Duration;

use crate::args::{self, KeyValue};
use crate::cmd::service::ServiceArgs;
use crate::cmd::topic::filter::FilterArgs;

#[derive(clap::Args)]
pub struct CopyArgs {
    /// Source topic
    pub from: String,
    /// Target topic [default with --to: the source's name]
    #[arg(id = "to", value_name = "TO", required_unless_present = "to_cluster")]
    pub to_topic: Option<String>,
    /// That name, or its default.
    #[arg(skip)]
    pub to: String,
    /// Copy to this profile, local cluster or brokers
    ///
    /// The target uses only its own credentials and schema registry: -b, -F, --profile, the
    /// environment and the security properties of -X apply to the source. Schemas are registered in
    /// the target, and records get its ids.
    #[arg(long = "to", value_name = "CLUSTER", value_parser = args::non_empty)]
    pub to_cluster: Option<String>,
    /// Edit each record with a jq expression
    ///
    /// It may change .key, .value, .headers and .timestamp. No result drops the record, and several
    /// results write several. A tombstone stays a tombstone. A record with a schema is encoded
    /// again, and one whose key changes is partitioned again. hmac(KEY) gives stable pseudonyms.
    /// A first run fails before it starts if a name in EXPR seems to be misspelled, or if no record
    /// has a name that del or hmac masks. Write .value.email? to allow such a name.
    #[arg(long, value_name = "EXPR", conflicts_with = "no_records")]
    pub map: Option<String>,
    /// Encode values with this schema
    ///
    /// A file, or a subject of the target's registry, as for 'klog produce'. 'raw' copies plain
    /// JSON even into a topic whose records have schema ids.
    #[arg(long, value_name = "SCHEMA", conflicts_with = "no_records", hide_short_help = true)]
    pub value_schema: Option<String>,
    /// Encode keys with this schema
    #[arg(long, value_name = "SCHEMA", conflicts_with = "no_records", hide_short_help = true)]
    pub key_schema: Option<String>,
    /// Keep copying new records
    ///
    /// Waits for unavailable brokers. If records keep their partition, the target gains the
    /// partitions that the source gains.
    #[arg(long, conflicts_with_all = ["no_records", "partitioner"])]
    pub follow: bool,
    /// Copy exactly once with this transactional ID
    ///
    /// A later run with the same ID resumes where this one stopped.
    #[arg(long, value_name = "ID", value_parser = args::transactional_id)]
    pub txn: Option<String>,
    /// Store the progress of --txn in this topic
    ///
    /// It is in the target's cluster, and is created if it is missing. Every run must name it.
    /// Defaults to a name that starts with __klog-progress-.
    #[arg(long, value_name = "TOPIC", requires = "txn", hide_short_help = true)]
    pub progress_topic: Option<String>,
    /// Write bad records to this topic and continue
    ///
    /// They keep the form that they have in the source, and 'klog topic redrive' sends them back.
    /// The topic must exist in the source's cluster.
    #[arg(long, value_name = "TOPIC", conflicts_with_all = ["no_records", "on_error"])]
    pub dead_letter: Option<String>,
    /// Show a few records before and after
    ///
    /// Nothing is created, registered or written.
    #[arg(long, conflicts_with = "no_records")]
    pub dry_run: bool,
    /// Number of partitions [default: same as the source]
    #[arg(short, long, value_name = "N")]
    pub partitions: Option<i32>,
    /// Replication factor [default: same as the source]
    #[arg(short, long, value_name = "N")]
    pub replicas: Option<i16>,
    /// Override a config on the target (repeatable)
    #[arg(short, long, value_name = "KEY=VALUE", value_parser = args::key_value)]
    pub config: Vec<KeyValue>,
    /// Create the target without copying records
    #[arg(long, hide_short_help = true)]
    pub no_records: bool,
    /// Append to an existing target topic
    ///
    /// Records that an earlier run copied are copied again, unless both runs have the same --txn.
    #[arg(long)]
    pub append: bool,
    /// Schema registry of the target
    ///
    /// Defaults to that of its profile or local cluster.
    #[arg(long, value_name = "URL", value_parser = args::non_empty)]
    #[arg(requires = "to_cluster", hide_short_help = true)]
    pub to_registry: Option<String>,
    /// Leave schema ids as they are in the source
    ///
    /// Consumers must then decode the records with the source's schema registry.
    #[arg(long, requires = "to_cluster", hide_short_help = true)]
    pub keep_schema_ids: bool,
    #[command(flatten)]
    pub filter: FilterArgs,
    #[command(flatten)]
    pub safety: SafetyArgs,
    #[command(flatten)]
    pub service: ServiceArgs,
}

impl CopyArgs {
    /// Returns the values of `-c`.
    pub fn overrides(&self) -> impl Iterator<Item = (&str, &str)> + Clone {
        self.config.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }
}

/// The flags that `klog mirror` has too.
#[derive(clap::Args)]
pub struct SafetyArgs {
    /// Copy even if the target would lose records
    ///
    /// Without it, the copy fails if the target's configs would delete records that the source
    /// retains, or replace their timestamps. It also exits with 1 if the source has deleted records
    /// before they were copied.
    #[arg(long)]
    pub allow_loss: bool,
    #[command(flatten)]
    pub wait: SourceWaitArgs,
}

/// The flag of the subcommands that first wait until their source can be read to its end.
#[derive(clap::Args)]
pub struct SourceWaitArgs {
    /// Wait for open transactions [default: 30s]
    ///
    /// A transaction that is open at the start hides all later records of its partition. The
    /// command fails if it is still open after this time.
    #[arg(long, value_name = "DURATION", value_parser = args::duration)]
    timeout: Option<Duration>,
}

impl SourceWaitArgs {
    pub fn timeout(&self) -> Duration {
        self.timeout.unwrap_or(Duration::from_secs(30))
    }
}
