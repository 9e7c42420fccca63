//! The global options, and value parsers that several subcommands use.
//!
//! A parser's error decides the message. A [`Failure`] or `ToolError` is reported unchanged, and an
//! [`InvalidValue`] gets the flag's name and value as a prefix.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use klog::client::{Isolation, Property};
pub use klog::internal::config::items;
use klog::internal::config::{in_config_unit, without_separators};
use klog::internal::records::time::parse_duration;
use klog::internal::types::limits;
use klog::types::BrokerId;
use regex::Regex;

use crate::error::Failure;

/// The long help of `--registry`.
pub const REGISTRY_HELP: &str = "Schema registry\n\n\
    Defaults to the first of: schema.registry.url in -X or the -F file, --profile, \
    KLOG_SCHEMA_REGISTRY_URL, the current profile, the local cluster's registry. \
    KLOG_SCHEMA_REGISTRY_USER_INFO=USER:PASSWORD sets basic authentication.";

/// The global options that select and configure the brokers.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct ConnectionArgs {
    /// Bootstrap brokers
    ///
    /// Defaults to the first of: the -F file, --profile, KLOG_BROKERS, KLOG_CLUSTER, the current
    /// profile, a running local cluster, localhost:9092.
    #[arg(short, long, value_name = "HOST:PORT,…")]
    pub brokers: Option<String>,
    /// Set a Kafka client property (repeatable)
    ///
    /// 'klog profile properties' lists them. A duration may have a unit, as in linger.ms=2s. The
    /// environment variable KLOG_SASL_PASSWORD sets sasl.password.
    #[arg(short = 'X', long, value_name = "KEY=VALUE", value_parser = config_text)]
    pub property: Vec<String>,
    /// Read brokers and client properties from a file
    ///
    /// Accepts Kafka's client.properties and kcat's config files.
    #[arg(id = "properties", short = 'F', long, value_name = "FILE")]
    pub file: Option<String>,
    /// Use the brokers and client properties of this profile
    #[arg(long, value_name = "NAME")]
    pub profile: Option<String>,
    /// Connect through a SOCKS5 proxy, such as ssh -D
    ///
    /// The URL is socks5://HOST:PORT. The proxy resolves host names, and also carries requests to
    /// the schema registry.
    #[arg(long, value_name = "URL")]
    proxy: Option<String>,
    /// Reach a broker at another address (repeatable)
    ///
    /// Each side is HOST[:PORT], and the advertised host may start with *. TLS still verifies the
    /// advertised name.
    #[arg(long, value_name = "ADVERTISED=REACHABLE")]
    address_map: Vec<String>,
    /// Get the SASL password or token from a command
    ///
    /// It runs without a shell, and prints the secret on its first line.
    #[arg(long, value_name = "COMMAND")]
    password_command: Option<String>,
    /// Whether these are the options of a second cluster, to which the credentials and the registry
    /// in the environment do not apply.
    #[arg(skip)]
    pub ignores_environment: bool,
}

impl ConnectionArgs {
    /// Moves the flags that stand for a property into [`Self::property`]. All address map entries
    /// become one value.
    pub fn with_flags_as_properties(mut self) -> ConnectionArgs {
        let map_prefix = format!("{}=", Property::ADDRESS_MAP);
        // An empty value removes the earlier entries, so it stays separate.
        let start =
            self.property.iter().rposition(|property| *property == map_prefix).unwrap_or_default();
        let has_entries =
            |property: &mut String| property.starts_with(&map_prefix) && *property != map_prefix;
        let mut entries: Vec<String> = self
            .property
            .extract_if(start.., has_entries)
            .map(|mut text| text.split_off(map_prefix.len()))
            .collect();
        entries.append(&mut self.address_map);
        let flags = [
            (Property::ADDRESS_MAP, (!entries.is_empty()).then(|| entries.join(","))),
            (Property::PROXY, self.proxy.take()),
            (Property::PASSWORD_COMMAND, self.password_command.take()),
        ];
        self.property
            .extend(flags.into_iter().filter_map(|(key, value)| Some(format!("{key}={}", value?))));
        self
    }

    /// Returns the `-X` properties in order, under Kafka's names. Skips those without `=`.
    pub fn properties(&self) -> impl DoubleEndedIterator<Item = (&str, &str)> {
        self.property.iter().filter_map(|property| property.split_once('=')).map(to_kafka_property)
    }

    /// Returns the last value that `-X` gives to `key`.
    pub fn property(&self, key: &str) -> Option<&str> {
        self.properties().rfind(|(name, _)| *name == key).map(|(_, value)| value)
    }

    /// Returns the brokers on the command line, and the flag that names them.
    pub fn explicit_brokers(&self) -> Option<(&str, &'static str)> {
        let from_property =
            self.property("bootstrap.servers").map(|brokers| (brokers, "-X bootstrap.servers"));
        from_property.or_else(|| Some((self.brokers.as_deref()?, "-b")))
    }
}

/// The global options that control the output.
#[derive(clap::Args)]
pub struct OutputArgs {
    /// Print results and errors as JSON
    ///
    /// Prints one object, or one object per line for streaming output.
    #[arg(long)]
    pub json: bool,
    /// Omit the header line of tables
    #[arg(long)]
    pub no_headers: bool,
    /// Print only data, warnings and errors
    #[arg(short, long)]
    pub quiet: bool,
    /// Print more detail
    #[arg(short, long)]
    pub verbose: bool,
}

/// The flags of a subcommand that destroys something.
#[derive(Clone, Copy, clap::Args)]
pub struct ConfirmArgs {
    /// Do not ask for confirmation
    #[arg(short, long)]
    pub yes: bool,
    /// Show the changes without making them
    #[arg(long)]
    pub dry_run: bool,
}

/// A parser error that is reported as "invalid --FLAG 'VALUE': REASON".
#[derive(Debug, thiserror::Error)]
#[error("{reason}")]
pub struct InvalidValue {
    pub reason: String,
    pub hint: Option<String>,
}

impl InvalidValue {
    pub fn new(reason: impl Into<String>) -> InvalidValue {
        InvalidValue { reason: reason.into(), hint: None }
    }

    pub fn hint(self, hint: impl Into<String>) -> InvalidValue {
        InvalidValue { hint: Some(hint.into()), ..self }
    }

    pub fn not_an_integer() -> InvalidValue {
        InvalidValue::new("not an integer, or out of range")
    }
}

/// The names of librdkafka properties, each with Kafka's equivalent.
const ALIASES: [(&str, &str); 7] = [
    ("metadata.broker.list", "bootstrap.servers"),
    ("compression.codec", "compression.type"),
    ("message.send.max.retries", "retries"),
    ("message.timeout.ms", "delivery.timeout.ms"),
    ("queue.buffering.max.ms", "linger.ms"),
    ("request.required.acks", "acks"),
    ("fetch.wait.max.ms", "fetch.max.wait.ms"),
];

/// Translates a librdkafka property, which kcat users know, to Kafka's name and value.
pub fn to_kafka_property<'a>((key, value): (&'a str, &'a str)) -> (&'a str, &'a str) {
    let key = ALIASES.iter().find(|(alias, _)| *alias == key).map_or(key, |(_, name)| name);
    // In librdkafka, 0 means no limit.
    (key, if (key, value) == ("delivery.timeout.ms", "0") { "4294967295" } else { value })
}

/// Removes repeated names and keeps the order.
pub fn unique(names: &[String]) -> Vec<&str> {
    let mut seen = BTreeSet::new();
    let mut unique = Vec::new();
    for name in names {
        let is_new = seen.insert(name);
        if is_new {
            unique.push(name.as_str());
        }
    }
    unique
}

/// Parses an integer type such as `NonZeroU8`. Fields of primitive integer types need no parser.
pub fn integer<T: FromStr>(text: &str) -> Result<T, InvalidValue> {
    without_separators(text).parse().map_err(|_| InvalidValue::not_an_integer())
}

pub fn duration(text: &str) -> Result<Duration, InvalidValue> {
    parse_duration(text).ok_or_else(|| {
        InvalidValue::new("not a duration, or out of range").hint("examples: 10s, 2m, 500ms")
    })
}

/// Parses a duration in which a bare number is milliseconds.
pub fn duration_or_ms(text: &str) -> Option<Duration> {
    integer(text).ok().map(Duration::from_millis).or_else(|| parse_duration(text))
}

/// Converts the duration in `KEY=VALUE`, if it has one. The caller validates the text, because an
/// error must not repeat a secret.
pub fn config_text(text: &str) -> Result<String, Infallible> {
    let convert = |(key, value)| Some(format!("{key}={}", in_config_unit(key, value)?));
    Ok(text.split_once('=').and_then(convert).unwrap_or_else(|| text.to_owned()))
}

/// Accepts any path. clap's own parser rejects an empty one as a usage error, but scripts expect
/// the exit code of a missing file.
pub fn path(text: &str) -> Result<PathBuf, Infallible> {
    Ok(PathBuf::from(text))
}

/// Rejects an empty name, which usually comes from an unset shell variable.
pub fn non_empty(text: &str) -> Result<String, &'static str> {
    if text.is_empty() { Err("must not be empty") } else { Ok(text.to_owned()) }
}

/// Parses the value of `--txn`.
pub fn transactional_id(text: &str) -> Result<String, Failure> {
    non_empty(text)
        .map_err(|reason| Failure::usage(format!("--txn: the transactional id {reason}")))
}

/// Returns a parser that accepts the listed names and yields their values.
pub fn choice<T: Clone + Send + Sync + 'static>(
    choices: &'static [(&'static str, T)],
) -> impl TypedValueParser<Value = T> {
    let value = |text: String| {
        choices
            .iter()
            .find(|(name, _)| *name == text)
            .expect("clap accepts only the listed names")
            .1
            .clone()
    };
    PossibleValuesParser::new(choices.iter().map(|(name, _)| *name)).map(value)
}

pub const ISOLATION_LEVELS: &[(&str, Isolation)] =
    &[("committed", Isolation::ReadCommitted), ("uncommitted", Isolation::ReadUncommitted)];

/// A set of partition numbers.
pub type Partitions = BTreeSet<i32>;

/// Parses a list such as `0,1,5-7`.
pub fn partitions(list: &str) -> Result<Partitions, Failure> {
    let invalid = || {
        Failure::usage(format!("invalid partition list '{list}'"))
            .hint("use comma-separated numbers and ranges, e.g. 0,1,5-7")
    };
    let mut partitions = BTreeSet::new();
    for item in list.split(',') {
        let (first, last) = item.split_once('-').unwrap_or((item, item));
        let first: i32 = first.parse().ok().filter(|first| *first >= 0).ok_or_else(invalid)?;
        let last: i32 = last.parse().ok().filter(|last| first <= *last).ok_or_else(invalid)?;
        partitions.extend((first..=last).take(limits::NAMED_PARTITIONS_MAX + 1));
        if partitions.len() > limits::NAMED_PARTITIONS_MAX {
            let message = format!(
                "too many partitions at '{item}': at most {} can be listed",
                limits::NAMED_PARTITIONS_MAX
            );
            return Err(Failure::usage(message).hint("omit the list to select all partitions"));
        }
    }
    Ok(partitions)
}

/// Parses `TOPIC[:N,…]`.
pub fn topic_partitions(text: &str) -> Result<(String, Option<Partitions>), Failure> {
    Ok(match text.split_once(':') {
        Some((topic, list)) => (topic.to_owned(), Some(partitions(list)?)),
        None => (text.to_owned(), None),
    })
}

/// The replicas of each partition.
pub type Assignment = Vec<Vec<BrokerId>>;

/// Parses a replica assignment such as `1:2,2:3`.
pub fn assignment(list: &str) -> Result<Assignment, InvalidValue> {
    let broker = |id: &str| id.parse().ok().and_then(BrokerId::new);
    let assigned = list
        .split(',')
        .map(|ids| ids.split(':').map(broker).collect::<Option<Vec<_>>>())
        .collect::<Option<Vec<_>>>();
    let are_distinct = |ids: &Vec<BrokerId>| BTreeSet::from_iter(ids).len() == ids.len();
    assigned.filter(|lists| lists.iter().all(are_distinct)).ok_or_else(|| {
        InvalidValue::new("expected distinct broker ids for each partition").hint(
            "1:2,2:3 assigns partition 0 to brokers 1 and 2, and partition 1 to brokers 2 and \
                 3",
        )
    })
}

pub type KeyValue = (String, String);

/// Parses `KEY=VALUE`, and converts a duration to the unit in the key.
pub fn key_value(text: &str) -> Result<KeyValue, Failure> {
    let (key, value) = text
        .split_once('=')
        .ok_or_else(|| Failure::usage(format!("invalid argument '{text}': expected KEY=VALUE")))?;
    Ok((key.to_owned(), in_config_unit(key, value).unwrap_or_else(|| value.to_owned())))
}

/// Compiles regular expressions that must match a whole name. Returns each with its source text.
pub fn patterns(texts: &[impl AsRef<str>]) -> Result<Vec<(String, Regex)>, Failure> {
    let texts: Vec<&str> = texts.iter().map(AsRef::as_ref).collect();
    // As a regular expression, `orders-*` matches `orders` but not `orders-1`, which is the
    // opposite of what a glob would select.
    let is_name_char = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
    let is_prefix =
        |text: &&str| !text.is_empty() && !text.ends_with('.') && text.chars().all(is_name_char);
    if let Some(prefix) = texts.iter().find_map(|text| text.strip_suffix('*').filter(is_prefix)) {
        let failure = Failure::usage(format!(
            "'{prefix}*' is a regular expression, not a glob: '*' repeats only the last character"
        ));
        return Err(failure.hint(format!("use '{prefix}.*' to match a prefix")));
    }

    // Compile the text on its own first, because `a)|(b` is valid only inside the added group.
    let compile = |text: &&str| match Regex::new(text)
        .and_then(|_| Regex::new(&format!("^(?:{text})$")))
    {
        Ok(regex) => Ok(((*text).to_owned(), regex)),
        Err(error) => Err(Failure::usage(format!("invalid regular expression '{text}': {error}"))),
    };
    texts.iter().map(compile).collect()
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn config_durations_take_the_unit_of_their_key() {
        for (text, expected) in [
            ("retention.ms=7d", "604800000"),
            ("retention.ms=1m30s", "90000"),
            ("linger.ms=5ms", "5"),
            ("log.retention.hours=2d", "48"),
            ("offsets.retention.minutes=1h", "60"),
            ("quota.window.size.seconds=2m", "120"),
            ("retention.ms=7", "7"),
            ("retention.ms=-1", "-1"),
            ("retention.ms=-1s", "-1s"),
            ("retention.ms=1mo", "1mo"),
            ("retention.ms=1M", "1M"),
            ("log.retention.hours=90m", "90m"),
            ("client.id=7d", "7d"),
        ] {
            let (key, value) = key_value(text).unwrap();
            assert_eq!(value, expected, "{text}");
            assert_eq!(config_text(text).unwrap(), format!("{key}={expected}"));
        }
    }

    #[test]
    fn partitions_are_numbers_and_ranges() {
        for (text, expected) in [("0", &[0][..]), ("2,0", &[0, 2]), ("1-3,7", &[1, 2, 3, 7])] {
            assert_eq!(
                partitions(text).unwrap().into_iter().collect::<Vec<_>>(),
                expected,
                "{text}"
            );
        }
        for text in ["", "-1", "x", "3-1", "1,,2", "1-", "0-100000"] {
            assert!(partitions(text).is_err(), "{text}");
        }
    }
}
