//! The flags with which every subcommand that reads records decodes and selects them.

use std::path::PathBuf;

use klog::client::Partitioner;
use klog::internal::records::filter::RecordFilter;
use klog::internal::registry::serdes::{Decoding, FileSelector};
use klog::internal::schema::SchemaType;
use klog::internal::tools::read::pipeline::{
    Decodings, Expression, KeyFilter, Need, OnError, Pipeline, Progress, Sample, Selection, Window,
};
use klog::internal::tools::read::survey;
use klog::types::TopicName;

use crate::args;
use crate::context::Context;
use crate::error::Failure;
use crate::session::{Session, registry};

const ACTIONS: &[(&str, OnError)] =
    &[("fail", OnError::Fail), ("skip", OnError::Skip), ("raw", OnError::Raw)];
/// The partitioners that hash the key.
const PARTITIONERS: &[(&str, Partitioner)] = &[
    ("murmur2", Partitioner::Murmur2),
    ("consistent", Partitioner::Consistent),
    ("consistent_random", Partitioner::ConsistentRandom),
    ("fnv1a", Partitioner::Fnv1a),
];
const INNER_KEY_HINT: &str = "name the type of the inner key after a colon: -s key=window:int64";

#[derive(Clone, Default, clap::Args)]
pub struct PipelineArgs {
    /// Only records for which a jq expression is true
    ///
    /// Its input has .key, .value, .headers, .topic, .partition, .offset and .timestamp, as in
    /// --where '.value.total > 10'. A record is selected if a result is neither false nor null, and
    /// it is never changed. If repeated, all must be true. A name that seems to be misspelled is an
    /// error at the start of a first run, unless a ? follows it.
    #[arg(long = "where", value_name = "EXPR")]
    pub conditions: Vec<String>,
    /// Only records with exactly this key
    ///
    /// The key is compared as it is decoded. An integer also finds a binary int16, int32 or int64.
    /// With -s key=window or key=session, the inner key finds all of its windows.
    /// All partitions are searched, unless --partitioner is given.
    #[arg(long, allow_negative_numbers = true)]
    pub key: Option<String>,
    /// With --key, read only that key's partition
    ///
    /// Name the producer's partitioner: Java uses murmur2, librdkafka consistent_random and sarama
    /// fnv1a. Records from before the topic last gained partitions may be in another one.
    #[arg(long, value_name = "NAME", requires = "key", hide_short_help = true)]
    #[arg(value_parser = args::choice(PARTITIONERS))]
    pub partitioner: Option<Partitioner>,
    /// Search the value, key (k:) or a header (h:NAME:)
    ///
    /// A leading ! negates the filter. If repeated, all filters must match. Write v: before a
    /// pattern for the value that starts with one of these prefixes.
    #[arg(long, value_name = "REGEX")]
    pub grep: Vec<String>,
    /// Only this share of the keys, e.g. 1%
    ///
    /// A hash of the decoded key decides, so a key keeps all of its records, and every run selects
    /// the same keys. Records without a key are sampled one by one.
    #[arg(long, value_name = "PERCENT", hide_short_help = true)]
    pub sample: Option<String>,
    /// Decode records: auto, avro, int64, FILE, …
    ///
    /// Write key=TYPE or value=TYPE to choose for only that part (repeatable). By default, a part
    /// that is needed is decoded with the schema that it names. 'klog consume --help' lists the
    /// deserializers.
    #[arg(short = 's', long, value_name = "TYPE")]
    pub deserializer: Vec<String>,
    /// On a bad record: fail (default), skip or raw
    ///
    /// 'fail' stops at a record that cannot be decoded or on which an expression fails, and does
    /// not commit it. 'skip' leaves it out, and is the default of 'klog browse'. 'raw' uses the
    /// stored bytes of what cannot be decoded. An unreachable registry always fails.
    #[arg(long, value_name = "ACTION", value_parser = args::choice(ACTIONS))]
    #[arg(hide_short_help = true)]
    pub on_error: Option<OnError>,
    /// Look for .proto imports in DIR (repeatable)
    #[arg(short = 'I', long, value_name = "DIR", hide_short_help = true)]
    pub proto_path: Vec<PathBuf>,
    /// Schema registry
    #[arg(long, value_name = "URL", value_parser = args::non_empty, hide_short_help = true)]
    #[arg(long_help = args::REGISTRY_HELP)]
    pub registry: Option<String>,
}

impl PipelineArgs {
    /// Validates the flags. Once the pipeline is complete, call [`PipelineArgs::find_registry`].
    pub fn parse(&self) -> Result<Pipeline, Failure> {
        let on_error = self.on_error.unwrap_or_default();
        let decodings = parse_decodings(&self.deserializer, &self.proto_path)?;
        let key = match (&self.key, self.partitioner) {
            (None, _) => None,
            (Some(key), None) => Some(KeyFilter::new(key)),
            (Some(_), Some(_)) if decodings.key_window.is_some() => {
                let message = "cannot use --partitioner for windowed keys: Kafka Streams may place \
                     them by the inner key, by the whole key or by their task";
                return Err(
                    Failure::usage(message).hint("omit --partitioner to search all partitions")
                );
            }
            (Some(key), Some(partitioner)) => {
                Some(KeyFilter::partitioned(key, partitioner, decodings.key.as_ref())?)
            }
        };
        let grep = self.grep.iter().map(|filter| RecordFilter::parse(filter));
        let conditions =
            self.conditions.iter().map(|code| Expression::parse("--where", code, on_error));
        let selection = Selection {
            key,
            sample: self.sample.as_deref().map(Sample::parse).transpose()?,
            grep: grep.collect::<Result<_, _>>()?,
            conditions: conditions.collect::<Result<_, _>>()?,
        };
        Ok(Pipeline { decodings, selection, on_error, ..Pipeline::default() })
    }

    /// Fails if the flags could pass on a record that a map has not edited.
    pub fn allow_map(&self) -> Result<(), Failure> {
        if self.on_error != Some(OnError::Raw) {
            return Ok(());
        }
        let message = "cannot use --on-error raw with --map: a record would be written unedited";
        Err(Failure::usage(message).hint("use --on-error skip"))
    }

    /// Gives the pipeline the known registry, if one of its stages can use it.
    pub fn find_registry(&self, pipeline: &mut Pipeline, ctx: &Context) -> anyhow::Result<()> {
        let mut strongest = Need::Unused;
        let mut is_required = false;
        let mut may_be_containers = false;
        for (decoding, need) in pipeline.decodings.in_use(pipeline.needs()) {
            match decoding {
                Some(Decoding::Primitive(_) | Decoding::Raw) => continue,
                // Avro containers bring their own schema.
                Some(Decoding::Registered(SchemaType::Avro)) => may_be_containers = true,
                Some(Decoding::Auto | Decoding::Registered(_)) => is_required = true,
                Some(Decoding::Local(_)) | None => {}
            }
            strongest = strongest.max(need);
        }

        let url = self.registry.as_deref();
        pipeline.decodings.registry = match strongest {
            Need::Unused => None,
            _ if is_required && !may_be_containers => Some(registry::require(ctx, url)?),
            Need::Displayed => registry::find(ctx, url).unwrap_or_else(|error| {
                ctx.out.warn(format!("records are not decoded: {error:#}"));
                None
            }),
            Need::Optional | Need::Passed | Need::Read | Need::Parsed => registry::find(ctx, url)?,
        };
        Ok(())
    }

    /// Returns the flags that select records, with their values.
    pub fn filters(&self) -> Vec<(&'static str, &str)> {
        let partitioner = self.partitioner.map(|chosen| name_of(PARTITIONERS, chosen));
        let mut flags = Vec::new();
        flags.extend(self.conditions.iter().map(|code| ("--where", code.as_str())));
        flags.extend(self.key.as_deref().map(|key| ("--key", key)));
        flags.extend(partitioner.map(|name| ("--partitioner", name)));
        flags.extend(self.grep.iter().map(|filter| ("--grep", filter.as_str())));
        flags.extend(self.sample.as_deref().map(|share| ("--sample", share)));
        flags
    }
}

/// Fails if the records of the topics show a likely mistake in an expression, and this is the first
/// run. `progress` is called only if that matters.
pub fn check_names(
    pipeline: &Pipeline,
    session: &Session,
    topics: &[TopicName],
    progress: impl FnOnce() -> Progress,
) -> Result<(), Failure> {
    let survey = session.block_on(survey::sample(&session.client, topics, pipeline));
    if survey.is_settled() {
        return Ok(());
    }
    Ok(survey.judge(progress(), &session.out)?)
}

/// Applies `--partitioner`, and returns the only partition of the topic that needs to be read.
pub fn narrow(
    pipeline: &mut Pipeline,
    session: &Session,
    topic: &str,
) -> anyhow::Result<Option<i32>> {
    if !pipeline.selection.key.as_ref().is_some_and(KeyFilter::has_partitioner) {
        return Ok(None);
    }
    let partitions_count = session.partitions(topic, None)?.len();
    Ok(pipeline.narrow(partitions_count))
}

/// Parses the values of `-s`. `key=` and `value=` override a value without a prefix.
fn parse_decodings(arguments: &[String], proto_path: &[PathBuf]) -> Result<Decodings, Failure> {
    let mut decodings = Decodings::default();
    let mut both = None;
    for argument in arguments {
        let conflict = || Failure::usage(format!("-s {argument} conflicts with an earlier -s"));
        // Only keys have windows, so `key=` is optional.
        let key_name = argument.strip_prefix("key=").unwrap_or(argument);
        if let Some((window, inner)) = Window::parse(key_name) {
            if decodings.key.is_some() || decodings.key_window.is_some() {
                return Err(conflict().hint(INNER_KEY_HINT));
            }
            decodings.key_window = Some(window);
            decodings.key = inner.map(|name| parse_decoding(name, proto_path)).transpose()?;
            continue;
        }

        let (slot, name) = match argument.split_once('=') {
            Some(("key", _)) if decodings.key_window.is_some() => {
                return Err(conflict().hint(INNER_KEY_HINT));
            }
            Some(("value", name)) if Window::parse(name).is_some() => {
                let message = format!("invalid -s '{argument}': only keys have windows");
                return Err(Failure::usage(message).hint(format!("use -s key={name}")));
            }
            Some(("key", name)) => (&mut decodings.key, name),
            Some(("value", name)) => (&mut decodings.value, name),
            Some(("headers", "auto")) => {
                decodings.known_headers = true;
                continue;
            }
            _ if ["header:", "header=", "headers="].iter().any(|p| argument.starts_with(p)) => {
                decodings.headers.push(parse_header(argument)?);
                continue;
            }
            _ => (&mut both, argument.as_str()),
        };
        let earlier = slot.replace(parse_decoding(name, proto_path)?);
        if earlier.is_some() {
            return Err(conflict().hint("use -s key=TYPE -s value=TYPE"));
        }
    }

    // Topics with a value schema often have plain keys.
    let key = match &both {
        _ if decodings.key_window.is_some() => None,
        Some(Decoding::Auto | Decoding::Registered(_)) => Some(Decoding::Auto),
        Some(Decoding::Raw | Decoding::Primitive(_)) => both.clone(),
        Some(Decoding::Local(_)) | None => None,
    };
    Ok(Decodings { key: decodings.key.or(key), value: decodings.value.or(both), ..decodings })
}

fn parse_decoding(name: &str, proto_path: &[PathBuf]) -> Result<Decoding, Failure> {
    if let Some(file) = FileSelector::parse(name, proto_path) {
        return Ok(Decoding::Local(file.load()?));
    }
    Decoding::parse(name).map_err(|error| {
        Failure::usage(error.to_string())
            .hint("a schema file must end in .avsc, .proto or .json, or start with ./")
    })
}

/// Parses `header:NAME=TYPE`.
fn parse_header(argument: &str) -> Result<(String, Decoding), Failure> {
    let parts = argument.strip_prefix("header:").and_then(|rest| rest.rsplit_once('='));
    match parts.map(|(name, decoding)| (name, Decoding::parse(decoding))) {
        Some((name, Ok(decoding @ (Decoding::Primitive(_) | Decoding::Raw)))) => {
            Ok((name.to_owned(), decoding))
        }
        Some(_) | None => Err(Failure::usage(format!("invalid -s '{argument}'")).hint(
            "use -s headers=auto for Spring Kafka's headers, or -s header:NAME=TYPE with a number \
             type, uuid or a pack string",
        )),
    }
}

fn name_of<T: PartialEq>(choices: &[(&'static str, T)], chosen: T) -> &'static str {
    let found = choices.iter().find(|(_, value)| *value == chosen);
    found.expect("the value was parsed from these choices").0
}
