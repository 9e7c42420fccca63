//! The arguments of `klog consume`.

use std::time::Duration;

use klog::internal::records::escape::unescape;

use crate::args::{self, Partitions};
use crate::cmd::pipeline::PipelineArgs;
use crate::cmd::service::ServiceArgs;

#[derive(clap::Args)]
pub struct ConsumeArgs {
    /// Topics to consume
    #[arg(value_name = "TOPIC")]
    pub from: Vec<String>,
    /// Same as the TOPIC argument (repeatable)
    #[arg(short, long, hide_short_help = true)]
    pub topic: Vec<String>,
    /// Treat topic names as regular expressions
    ///
    /// Each must match a whole name.
    #[arg(short, long, hide_short_help = true)]
    pub regex: bool,
    /// Only these partitions, e.g. 0,1,5-7
    #[arg(short, long, value_name = "N,…", value_parser = args::partitions)]
    pub partitions: Option<Partitions>,
    /// Join this consumer group and commit offsets
    #[arg(short, long)]
    pub group: Option<String>,
    /// Group protocol [default: classic]
    ///
    /// 'consumer' selects the KIP-848 protocol.
    #[arg(long, value_name = "NAME", hide_short_help = true)]
    #[arg(value_parser = ["classic", "consumer"])]
    pub protocol: Option<String>,
    /// Join as a static member (group.instance.id)
    ///
    /// A static member can restart without a rebalance.
    #[arg(long, value_name = "ID", value_parser = args::non_empty, hide_short_help = true)]
    pub instance_id: Option<String>,
    /// Join this share group and acknowledge records
    ///
    /// See Share groups below.
    #[arg(long, value_name = "GROUP")]
    pub share: Option<String>,
    /// With -g or --share, run COMMAND for each record
    ///
    /// A record is committed or accepted only after exit status 0. See Commands below.
    #[arg(long, value_name = "COMMAND")]
    pub exec: Option<String>,
    /// Run up to N commands at a time [default: 1]
    #[arg(short, long, value_name = "N", hide_short_help = true)]
    pub jobs: Option<usize>,
    /// Kill a command after this time [default: no limit]
    ///
    /// Its children are killed too, and the attempt counts as a failure. 0s means no limit.
    #[arg(long, value_name = "DURATION", hide_short_help = true, value_parser = args::duration)]
    pub exec_timeout: Option<Duration>,
    /// Wait after a failed command [default: 200ms]
    ///
    /// The delay doubles with each further failure, up to 30s.
    #[arg(long, value_name = "DURATION", hide_short_help = true, value_parser = args::duration)]
    pub retry_delay: Option<Duration>,
    /// With -g, retry a command N times [default: 3]
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub retries: Option<u32>,
    /// With -g, move records that keep failing to TOPIC
    ///
    /// The topic must exist. 'klog topic redrive TOPIC' sends the records back.
    #[arg(long, value_name = "TOPIC", hide_short_help = true)]
    pub dead_letter: Option<String>,
    /// Exit after N dead letters in a row [default: 10]
    ///
    /// The limit keeps an outage from draining the topic. 0 means no limit.
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub max_dead_letters: Option<u64>,
    /// With --share, drop records that keep failing
    ///
    /// The broker archives a record at the group's delivery limit. Without this flag or a
    /// dead-letter topic, klog stops before that.
    #[arg(long, hide_short_help = true)]
    pub discard_failed: bool,
    /// With --share, do not set a new group's configs
    ///
    /// The brokers' defaults deliver aborted records, and skip the first records of partitions
    /// that are added later. Setting the configs needs 'alter-configs' on the group.
    #[arg(long, hide_short_help = true, requires = "share")]
    pub keep_group_configs: bool,
    /// With -g, give each command up to N records
    ///
    /// They are from one partition, and each ends with the delimiter. A batch ends near 16 MiB.
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub batch: Option<usize>,
    /// Wait for a batch to fill [default: 200ms]
    #[arg(long, value_name = "DURATION", hide_short_help = true, value_parser = args::duration)]
    pub batch_wait: Option<Duration>,
    /// Start offset, @TIME or range [default: start]
    ///
    /// With -g, the start applies only to partitions without a committed offset. See Positions
    /// below.
    #[arg(short, long, value_name = "POSITION")]
    pub offset: Vec<String>,
    /// Exit after N records
    #[arg(short, long, value_name = "N")]
    pub count: Option<u64>,
    /// Start with the last N records across partitions
    ///
    /// Records are chosen by timestamp. The result is approximate if timestamps are out of order,
    /// because the backward search stops at a run of old records.
    #[arg(long, value_name = "N")]
    pub tail: Option<usize>,
    /// Print the current value of each key, then exit
    ///
    /// Prints the last record of each key in each partition, unless it is a tombstone. Records
    /// without a key are skipped. Filters apply after this selection. With an end in -o,
    /// only the records before that end count.
    #[arg(long, hide_short_help = true)]
    pub last_per_key: bool,
    /// Print what GROUP has not read yet, then exit
    ///
    /// Starts at the group's committed offsets, without joining the group or committing. TOPIC
    /// defaults to the group's topics.
    #[arg(long, value_name = "GROUP", value_parser = args::non_empty, hide_short_help = true)]
    pub backlog: Option<String>,
    /// 'time' merges partitions by timestamp
    ///
    /// By default, records are printed as they arrive. The merge waits for every partition that may
    /// have an older record: up to 200 ms for an idle partition and 5 s for an unresponsive leader.
    /// With an end (-e), it waits for all partitions.
    #[arg(long, hide_short_help = true)]
    pub order: Option<Order>,
    /// Exit at the current end of the partitions
    #[arg(short, long)]
    pub exit: bool,
    #[command(flatten)]
    pub pipeline: PipelineArgs,
    /// Print records with a format string
    #[arg(short, long)]
    pub format: Option<String>,
    /// Print each record as a line of JSON
    #[arg(short = 'J', long)]
    pub json_lines: bool,
    /// Print text (default), json (same as -J) or csv
    ///
    /// CSV has one row per record, or per result of --jq. A cell that a spreadsheet would evaluate
    /// gets a leading apostrophe.
    #[arg(long, value_name = "TYPE")]
    pub output: Option<OutputType>,
    /// With --output csv, write cells unchanged
    ///
    /// Use it for a database. Formulas get no apostrophe, and an empty string is "" while null is
    /// empty.
    #[arg(long, hide_short_help = true)]
    pub exact_cells: bool,
    /// Filter and project records with a jq expression
    ///
    /// Its input is the object that '-J --value json' prints: .key, .value, .headers, .topic,
    /// .partition, .offset and .timestamp. Each result is one line; strings are quoted only with
    /// -J. An error in the expression stops the command, unless --on-error is skip.
    #[arg(long, value_name = "EXPR")]
    pub jq: Option<String>,
    /// Edit each record with a jq expression
    ///
    /// As in 'klog topic copy', for example 'del(.value.email)'. The output flags and --jq get the
    /// edited record. A value with a schema is printed as JSON.
    #[arg(long, value_name = "EXPR", hide_short_help = true)]
    pub map: Option<String>,
    /// With -J, print values as text (default) or json
    ///
    /// 'json' embeds JSON values instead of quoting them.
    #[arg(long, value_name = "TYPE", hide_short_help = true)]
    pub value: Option<ValueType>,
    /// Print the key and DELIM before each value
    #[arg(short = 'K', long, value_name = "DELIM", value_parser = unescape)]
    pub key_delimiter: Option<Bytes>,
    /// Record delimiter [default: \n]
    #[arg(short = 'D', long, value_name = "DELIM", value_parser = unescape)]
    #[arg(hide_short_help = true)]
    pub delimiter: Option<Bytes>,
    /// Print null keys and values (tombstones) as NULL
    #[arg(short = 'Z', long, hide_short_help = true)]
    pub null: bool,
    /// Isolation level [default: committed]
    ///
    /// 'committed' (read_committed) hides the records of open and aborted transactions.
    /// 'uncommitted' (read_uncommitted) shows them.
    #[arg(long, value_name = "LEVEL", value_parser = ["committed", "uncommitted"])]
    #[arg(hide_short_help = true)]
    pub isolation: Option<String>,
    /// Also print transaction markers (control records)
    #[arg(long, hide_short_help = true)]
    pub control: bool,
    /// Do not decode internal topics and markers
    ///
    /// Applies to __consumer_offsets, __transaction_state and transaction markers. Also turns off
    /// the automatic decoding of schemas.
    #[arg(long, hide_short_help = true)]
    pub raw: bool,
    /// Exit after this idle time, e.g. 10s
    ///
    /// Fails if -e, -c or the end of a range was not reached. With -g, the timer starts once the
    /// group has assigned partitions, and the command fails if no assignment arrives within
    /// default.api.timeout.ms plus this time. Searching the records that existed at the start is
    /// not idle time.
    #[arg(long, value_name = "DURATION", value_parser = args::duration)]
    #[arg(hide_short_help = true)]
    pub timeout: Option<Duration>,
    #[command(flatten)]
    pub service: ServiceArgs,
}

/// A delimiter with its escape sequences resolved. The alias keeps clap from treating it as a list
/// of values.
type Bytes = Vec<u8>;

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Order {
    Time,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum OutputType {
    Text,
    Json,
    Csv,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum ValueType {
    Text,
    Json,
}
