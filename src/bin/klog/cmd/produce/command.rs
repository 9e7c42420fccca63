//! The arguments and help of `klog produce`.

use std::path::PathBuf;

use encoding_rs::Encoding;
use klog::internal::records::escape::unescape;
use klog::internal::records::input::{DateOrder, DecimalMark};
use klog::internal::records::time::{invalid_time_message, now_ms, parse_time};
use klog::internal::tools::write::target::CreateSpec;
use klog::types::WallMs;

use super::follow_args::FollowArgs;
use super::traffic_args::{TrafficArgs, parse_factor};
use crate::args::{self, InvalidValue};
use crate::cmd::service::ServiceArgs;
use crate::command::{Resource, Scope, Subcommand};
use crate::error::Failure;

#[derive(clap::Args)]
pub struct ProduceArgs {
    /// Topic to produce to
    ///
    /// With -J or -f, each record can name its own topic.
    #[arg(value_name = "TOPIC")]
    pub to: Option<String>,
    /// Same as the TOPIC argument
    #[arg(short, long, hide_short_help = true)]
    pub topic: Option<String>,
    /// Key for records that have none in the input
    #[arg(short, long)]
    pub key: Option<String>,
    /// Split each line into key and value at DELIM
    #[arg(short = 'K', long, value_name = "DELIM", value_parser = unescape)]
    pub key_delimiter: Option<Bytes>,
    /// Record delimiter [default: \n]
    #[arg(short = 'D', long, value_name = "DELIM", value_parser = unescape, hide_short_help = true)]
    pub delimiter: Option<Bytes>,
    /// Add a header to every record (repeatable)
    ///
    /// NAME alone gives a null value, and NAME= an empty one.
    #[arg(short = 'H', long, value_name = "NAME=VALUE", value_parser = parse_header)]
    pub header: Vec<HeaderArg>,
    /// Send empty values as null (tombstones)
    ///
    /// Unlike in kcat, empty keys stay empty.
    #[arg(short = 'Z', long)]
    pub null: bool,
    /// Send every record to this partition
    #[arg(short, long, value_name = "N")]
    pub partition: Option<i32>,
    /// Partitioner [default: murmur2]
    ///
    /// The default matches the Java client; kcat uses consistent_random. round-robin places keys
    /// like the default, and sends records without one to each partition in turn. A compacted topic
    /// keeps the partitioner that has placed its keys.
    #[arg(long, value_name = "NAME", value_parser = PARTITIONERS, hide_short_help = true)]
    pub partitioner: Option<String>,
    /// Compression: none, gzip, snappy, lz4 or zstd
    ///
    /// For gzip and zstd you can add a level, e.g. zstd:9.
    #[arg(short = 'z', long, value_name = "CODEC")]
    pub compression: Option<String>,
    /// Required acks: 0, 1 or all [default: all]
    ///
    /// With 0, a broker rejects a record by closing the connection, which can lose later ones. With
    /// 1, retries can duplicate or reorder records; -X max.in.flight.requests.per.connection=1
    /// preserves the order.
    #[arg(long, value_parser = ["0", "1", "all"], hide_short_help = true)]
    pub acks: Option<String>,
    /// Read from these files (- for stdin)
    #[arg(short, long, value_name = "FILE", num_args = 0.., value_parser = args::path)]
    pub lines: Option<Vec<PathBuf>>,
    #[command(flatten)]
    pub following: FollowArgs,
    /// Send each file as one record
    ///
    /// Without FILE, sends all of stdin as one record.
    #[arg(long, value_name = "FILE", num_args = 0.., value_parser = args::path)]
    #[arg(hide_short_help = true)]
    pub whole: Option<Vec<PathBuf>>,
    /// Read records as printed by 'klog consume -J'
    ///
    /// Also reads the JSON output of kcat, rpk, kaf and kafkactl.
    #[arg(short = 'J', long)]
    pub json_lines: bool,
    /// Read values from json, csv, tsv, cri or docker
    ///
    /// Each JSON document, or element of a top-level array, becomes one compact value. Each row
    /// becomes a JSON object of strings, named by the header. A document or row is limited to 64
    /// MiB and 512 levels of nesting. cri and docker are the logs of containers: klog joins split
    /// lines, takes their timestamps, and adds the header 'stream'.
    #[arg(long, value_name = "TYPE")]
    pub input: Option<InputType>,
    /// Column names of CSV or TSV without a header
    #[arg(long, value_name = "NAME,…", value_delimiter = ',', hide_short_help = true)]
    pub columns: Option<Vec<String>>,
    /// Skip N lines at the start of CSV or TSV
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub skip_lines: Option<usize>,
    /// Encoding of the input [default: utf-8]
    ///
    /// For example windows-1252, which Excel uses for CSV, or shift_jis. A byte order mark
    /// overrides it.
    #[arg(long, value_name = "NAME", value_parser = parse_encoding, hide_short_help = true)]
    pub encoding: Option<&'static Encoding>,
    #[command(flatten)]
    pub traffic: TrafficArgs,
    /// Only records for which a jq expression is true
    ///
    /// As in 'klog consume', for example '.value.level != "debug"'. It runs before --map. If
    /// repeated, all must be true.
    #[arg(long = "where", value_name = "EXPR", hide_short_help = true)]
    pub conditions: Vec<String>,
    /// Edit each record with a jq expression
    ///
    /// As in 'klog topic copy', for example '.key = .value.id | .value.source = "test"'. It runs
    /// before the record is encoded with a schema, and sees the headers of -H and --follow. A name
    /// that seems to be misspelled is an error at the start, unless a ? follows it.
    #[arg(long, value_name = "EXPR", hide_short_help = true)]
    pub map: Option<String>,
    /// With --input, take the key from this field
    ///
    /// FIELD is a column name or a path such as customer.id.
    #[arg(long, value_name = "FIELD", value_parser = args::non_empty, hide_short_help = true)]
    pub key_field: Option<String>,
    /// With --input, take the timestamp from this field
    ///
    /// Accepts RFC 3339, a date such as 14.12.2026 10:30, or a time since 1970 in seconds,
    /// milliseconds, microseconds or nanoseconds.
    #[arg(long, value_name = "FIELD", value_parser = args::non_empty, hide_short_help = true)]
    pub timestamp_field: Option<String>,
    /// With --input, copy this field to a header (repeatable)
    #[arg(long, value_name = "[NAME=]FIELD", value_parser = args::non_empty)]
    #[arg(hide_short_help = true)]
    pub header_field: Vec<String>,
    /// Encode values: FILE, SUBJECT[:VERSION] or id:N
    ///
    /// The input is JSON or CSV. FILE is an .avsc, .proto or .json schema, which is registered
    /// under TOPIC-value. Without a registry, or with bare:FILE, records get no schema id.
    /// Append #MESSAGE for a Protobuf message other than the first. SCHEMA can also be int16,
    /// int32, int64, float, double, uuid or a pack string such as '>q'. By default, a value without
    /// a schema id is encoded with the subject TOPIC-value, if the registry has it and the topic is
    /// empty or its last records have ids. -J keeps its bytes. 'raw' sends values as they are.
    #[arg(long, value_name = "SCHEMA")]
    pub value_schema: Option<String>,
    /// Encode keys, like --value-schema
    ///
    /// A FILE is registered under TOPIC-key.
    #[arg(long, value_name = "SCHEMA", hide_short_help = true)]
    pub key_schema: Option<String>,
    /// Look for .proto imports in DIR (repeatable)
    #[arg(short = 'I', long, value_name = "DIR", hide_short_help = true)]
    pub proto_path: Vec<PathBuf>,
    /// Decimal mark of CSV numbers: point or comma
    ///
    /// By default, the file's unambiguous numbers decide.
    #[arg(long, value_name = "MARK", hide_short_help = true)]
    #[arg(value_parser = args::choice(DECIMAL_MARKS))]
    pub decimal_mark: Option<DecimalMark>,
    /// Order of dates such as 2/3/2026: dmy or mdy
    ///
    /// By default, the file's unambiguous dates decide.
    #[arg(long, value_name = "ORDER", hide_short_help = true)]
    #[arg(value_parser = args::choice(DATE_ORDERS))]
    pub date_order: Option<DateOrder>,
    /// Zone of timestamps without a UTC offset
    ///
    /// ZONE is UTC, an offset, or a name such as Europe/Berlin. For --timestamp-field, the default
    /// is the local zone.
    #[arg(long, value_name = "ZONE", hide_short_help = true)]
    pub time_zone: Option<String>,
    /// Schema registry
    #[arg(long, value_name = "URL", value_parser = args::non_empty, hide_short_help = true)]
    #[arg(long_help = args::REGISTRY_HELP)]
    pub registry: Option<String>,
    /// Parse the input with a format string
    #[arg(short, long)]
    pub format: Option<String>,
    /// Timestamp for every record
    ///
    /// Accepts RFC 3339, a local date, epoch seconds or milliseconds, or a relative time such as
    /// -1h.
    #[arg(long, value_name = "TIME", value_parser = parse_timestamp, hide_short_help = true)]
    pub timestamp: Option<WallMs>,
    /// Write records that are past the retention
    ///
    /// The broker deletes them within minutes. By default, the run stops before such a record,
    /// unless it has created the topic. --follow warns once, and writes them.
    #[arg(long, hide_short_help = true)]
    pub allow_expired: bool,
    /// Set retention.ms=-1 if a record is past it
    ///
    /// This is the default for a topic that the run has created, except with --follow.
    #[arg(long, hide_short_help = true, conflicts_with = "allow_expired")]
    pub keep_expired: bool,
    /// Keep the input's partitions in a compacted topic
    ///
    /// By default, the run stops if the partitions do not fit the keys that the topic has, or its
    /// partition count, because a later tombstone would not delete the record.
    #[arg(long, hide_short_help = true, conflicts_with = "partitioner")]
    pub keep_partitions: bool,
    /// Write even if records would be lost or misread
    ///
    /// Includes --allow-expired and --keep-partitions. Also lets --partitioner differ from the one
    /// that has placed the keys of a compacted topic, and writes schema ids, or records of
    /// _schemas, that conflict with the registry.
    #[arg(long, hide_short_help = true, conflicts_with = "keep_expired")]
    pub allow_loss: bool,
    /// Accept CSV or TSV that may be misread
    ///
    /// That is a header that looks like a row of data, a comment that looks like the header, and a
    /// quoted TSV cell with a line break and a tab, which may be several rows.
    #[arg(long, hide_short_help = true)]
    pub allow_ambiguous: bool,
    /// Send at most N records per second
    ///
    /// N can be a fraction, such as 0.5.
    #[arg(long, value_name = "N", value_parser = parse_factor, hide_short_help = true)]
    pub rate: Option<f64>,
    /// Send all input in one transaction
    ///
    /// ID is the transactional ID. Consumers that use read_committed, as 'klog consume' does, see
    /// all of the records or none. A failed record, invalid input or a signal aborts the
    /// transaction. A new producer with the same ID fences the previous one and aborts its open
    /// transaction.
    #[arg(long, value_name = "ID", value_parser = args::transactional_id)]
    pub txn: Option<String>,
    /// With --txn, commit after every N records
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub txn_every: Option<u64>,
    /// Create missing topics
    ///
    /// P is the partition count and RF the replication factor. Also applies to topics named in the
    /// input.
    #[arg(long, value_name = "P[:RF]", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "", value_parser = parse_create, hide_short_help = true)]
    pub create: Option<CreateSpec>,
    /// Add the input's partitions to an unused topic
    ///
    /// This is the default for a topic that the run has created.
    #[arg(long, hide_short_help = true)]
    pub grow_if_empty: bool,
    /// Save failed records to FILE as JSON lines
    ///
    /// Each has its file, line and the reason. An existing FILE is replaced. If the run may not
    /// have retried every record in the old FILE, klog keeps it as FILE.before. With --follow,
    /// klog appends to FILE.
    #[arg(long, value_name = "FILE", value_parser = args::path)]
    pub failed: Option<PathBuf>,
    /// Print a delivery report for each record
    ///
    /// FORMAT can use %t (topic), %p (partition), %o (offset), %i (record number), and %T or %d
    /// (timestamp).
    #[arg(long, value_name = "FORMAT", hide_short_help = true)]
    pub report: Option<String>,
    /// Also copy the values to stdout
    #[arg(short = 'T', long, hide_short_help = true)]
    pub tee: bool,
    #[command(flatten)]
    pub service: ServiceArgs,
}

/// A delimiter with its escape sequences resolved. The alias keeps clap from treating it as a list
/// of values.
type Bytes = Vec<u8>;

/// A header's name and value. `None` is a null value.
pub type HeaderArg = (Vec<u8>, Option<Vec<u8>>);

#[derive(Clone, Copy, clap::ValueEnum)]
pub enum InputType {
    Json,
    Csv,
    Tsv,
    Cri,
    Docker,
}

const PARTITIONERS: [&str; 7] =
    ["murmur2", "consistent", "consistent_random", "fnv1a", "round-robin", "random", "sticky"];
const FLAG_SECTIONS: &[(&str, &str)] = &[
    ("Input", "lines whole follow generate json-lines input format delimiter encoding"),
    (
        "Records",
        "key key-delimiter key-field header header-field null timestamp timestamp-field partition \
         partitioner where map value-schema key-schema proto-path registry",
    ),
    ("CSV and dates", "columns skip-lines decimal-mark date-order time-zone"),
    ("With --follow", "exclude offset exit multiline progress-topic"),
    ("Generating and replaying", "count seed keys speed retime loop"),
    ("Delivery", "compression acks rate txn txn-every create grow-if-empty failed report tee http"),
    ("Guards", "allow-expired keep-expired keep-partitions allow-loss allow-ambiguous"),
];
const DECIMAL_MARKS: &[(&str, DecimalMark)] =
    &[("point", DecimalMark::Point), ("comma", DecimalMark::Comma)];
const DATE_ORDERS: &[(&str, DateOrder)] =
    &[("dmy", DateOrder::DayFirst), ("mdy", DateOrder::MonthFirst)];

pub fn command() -> Subcommand {
    Subcommand::new("produce", "Produce records from stdin or files", super::run)
        .flag_sections(FLAG_SECTIONS)
        .details(
            "Each input line becomes one record, including empty lines and a last line without a \
             newline. Records are sent as they arrive unless linger.ms is set. The topic's \
             max.message.bytes limits the line length; a terminal limits typed lines to 4094 \
             bytes.\n\ngzip, zstd, a byte order mark, UTF-16 and CRLF or CR line endings are \
             detected at the start of the input and decoded. The records of an Avro container \
             file are read as JSON. With -D, -f or --whole, the input is read byte for byte, \
             except that a format of lines without sizes also accepts CRLF and a byte order \
             mark.\n\n\
             Input format (-f):\n%t      topic\n\
             %p      partition\n%k      key\n\
             %v, %s  value\n%K, %V  key size, value size (-1 for null); must precede the field\n\
             %T      timestamp in milliseconds\n\
             %d      timestamp as date and time\n\
             %o      offset (ignored)\n%h      headers as name=value,…\n\
             %h{…}   each header in a nested format\n\
             %H      number of headers; must precede %h{…}\n\n\
             Text fields take the modifiers {hex}, {base64}, {json} and {SIZE}. Numbers take \
             {big8} to {big64} and {little8} to {little64}. {json} reads what 'klog consume' \
             prints: a string becomes its text, {\"base64\":…} is decoded, null is null, and \
             other JSON is kept as is.\n\nA field without a size ends at the literal text that \
             follows it in the format. A record that does not match is reported. Reading \
             continues after it if the format has no sizes and ends in literal text.\n\n\
             With -J or -f, a record goes to the partition named in the input, unless -p or \
             --partitioner is given. A topic created by this run grows to fit those partitions, \
             up to 1,000. It does not grow if --create=P set the count, or once a record has been \
             partitioned by key.\n\nIf stdout cannot be written, -T and --report stop printing, \
             producing continues, and the exit code is 1.",
        )
        .examples(&[
            ("seq 1 1000 | klog produce numbers", "Produce one record per line"),
            (
                "klog produce orders -K: -z zstd -l orders.txt",
                "Produce the key:value lines of a file, compressed with zstd",
            ),
            (
                "klog produce orders --input csv --key-field id -l orders.csv",
                "Produce each row as a JSON object, keyed by its id column",
            ),
            (
                "klog produce orders --value-schema order.avsc -l orders.jsonl",
                "Encode lines of JSON as Avro",
            ),
            (
                "klog consume a -e -J | klog produce b -J",
                "Copy a topic with its keys, values, headers and timestamps",
            ),
            (
                "klog produce clicks --generate --value-schema click.avsc --rate 20",
                "Generate 20 plausible records per second",
            ),
            (
                "klog produce orders -J -l sample.jsonl --speed 10 --retime --loop",
                "Replay a dump at ten times its pace, again and again",
            ),
            (
                "klog produce logs --follow '/var/log/app/*.log'",
                "Ship each line of some log files exactly once",
            ),
            (
                "klog produce prices -l prices.txt --txn import",
                "Produce a file atomically, in one transaction",
            ),
        ])
        .acls(&[(Resource::Topic, "write"), (Resource::Txn, "write")])
        .topic_acl_note("; a topic that does not exist yet also needs 'create'")
        .scope(Scope::Brokers)
}

/// Parses `NAME=VALUE`. `NAME` alone has a null value, and `NAME=` an empty one.
fn parse_header(text: &str) -> Result<HeaderArg, Failure> {
    let (name, value) =
        text.split_once('=').map_or((text, None), |(name, value)| (name, Some(value)));
    // A name such as `dc:title` is valid. In HTTP's form, a `=` is part of the value, as in Base64.
    let is_http = name.contains(':') && (name.contains(' ') || matches!(value, None | Some("=")));
    if is_http && let Some((name, value)) = text.split_once(':') {
        return Err(Failure::usage(format!(
            "invalid -H '{text}': '=' separates the name from the value"
        ))
        .hint(format!("write -H '{name}={}'", value.trim_start())));
    }
    Ok((name.into(), value.map(Vec::from)))
}

fn parse_timestamp(text: &str) -> Result<WallMs, Failure> {
    match parse_time(text, now_ms()) {
        None => Err(Failure::usage(format!("'{text}' {}", invalid_time_message()))),
        Some(..-1) => {
            Err(Failure::usage(format!("invalid --timestamp '{text}': must not be before 1970")))
        }
        Some(ms) => Ok(WallMs(ms)),
    }
}

fn parse_encoding(text: &str) -> Result<&'static Encoding, InvalidValue> {
    Encoding::for_label_no_replacement(text.as_bytes()).ok_or_else(|| {
        InvalidValue::new("expected a name such as windows-1252, iso-8859-2, shift_jis or utf-16le")
    })
}

fn parse_create(text: &str) -> Result<CreateSpec, InvalidValue> {
    if text.is_empty() {
        return Ok(CreateSpec::default());
    }
    let invalid = |_| InvalidValue::new("expected PARTITIONS or PARTITIONS:REPLICATION_FACTOR");
    let (partitions, replicas) = match text.split_once(':') {
        None => (text, None),
        Some((partitions, replicas)) => (partitions, Some(replicas.parse().map_err(invalid)?)),
    };
    Ok(CreateSpec { partitions: Some(partitions.parse().map_err(invalid)?), replicas })
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn header_distinguishes_null_from_empty() {
        let bytes = |text: &str| text.as_bytes().to_vec();
        assert_eq!(parse_header("a=b=c").unwrap(), (bytes("a"), Some(bytes("b=c"))));
        assert_eq!(parse_header("a=").unwrap(), (bytes("a"), Some(bytes(""))));
        assert_eq!(parse_header("a").unwrap(), (bytes("a"), None));
    }

    #[test]
    fn header_in_the_form_of_http_is_rejected() {
        for text in ["a:b", "Authorization: Basic YQ==", "a:Basic YWI=", "a:YQ==", "a: b; c=d"] {
            assert!(parse_header(text).is_err(), "{text}");
        }
        for text in ["Authorization=Basic YQ==", "dc:title=a b", "dc:title=", "a b=c: d"] {
            assert!(parse_header(text).is_ok(), "{text}");
        }
    }

    #[test]
    fn create_takes_partitions_and_replication_factor() {
        assert_eq!(parse_create("").unwrap(), CreateSpec::default());
        assert_eq!(parse_create("6").unwrap(), CreateSpec { partitions: Some(6), replicas: None });
        assert_eq!(
            parse_create("6:3").unwrap(),
            CreateSpec { partitions: Some(6), replicas: Some(3) }
        );
        assert!(parse_create("6:").is_err());
        assert!(parse_create("x").is_err());
    }
}
