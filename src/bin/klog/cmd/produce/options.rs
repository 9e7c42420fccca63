//! Validates the flags of `klog produce`.

use std::fs::{self, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use encoding_rs::Encoding;
use klog::client::ClientError;
use klog::internal::records::input::{
    CellLocale, Delimited, Delimiter, FieldMapping, Framing, InputFormat,
};
use klog::internal::records::output::OutputFormat;
use klog::internal::schema::Scalars;
use klog::internal::tools::follow::{ContainerFormat, FollowParams, LineSplitter};
use klog::internal::tools::read::pipeline::{Decodings, Expression, Map, OnError, Pipeline};
use klog::internal::tools::write::target::{CreateSpec, OnExpired};
use klog::types::{PartitionIndex, TopicName, WallMs};

use super::command::{HeaderArg, InputType, ProduceArgs};
use super::traffic::Traffic;
use crate::error::Failure;
use crate::output;

/// The validated flags.
#[derive(Debug)]
pub struct Options {
    /// `None` if each record names its topic.
    pub topic: Option<TopicName>,
    pub input: Input,
    /// The files of `--follow`, which replace the input.
    pub follow: FollowParams,
    /// Whether `--follow` has derived its transactional id from the patterns.
    pub has_derived_id: bool,
    /// Whether `--offset` says where a first run of `--follow` starts.
    pub names_start: bool,
    pub progress_topic: Option<TopicName>,
    pub splitter: LineSplitter,
    pub framing: Framing,
    pub encoding: Option<&'static Encoding>,
    pub columns: Option<Vec<String>>,
    pub skipped_lines: usize,
    pub traffic: Traffic,
    /// `--where` and `--map`.
    pub pipeline: Option<Pipeline>,
    /// How CSV cells spell numbers and dates.
    pub locale: CellLocale,
    pub key_schema: Option<String>,
    pub value_schema: Option<String>,
    pub registry: Option<String>,
    pub proto_path: Vec<PathBuf>,
    pub key: Option<Vec<u8>>,
    pub headers: Vec<HeaderArg>,
    pub empty_is_null: bool,
    pub partition: Option<PartitionIndex>,
    /// Whether `--partitioner` is given, which overrides the partitions in the input.
    pub has_partitioner: bool,
    /// Whether a compacted topic also takes records in other partitions than their keys'.
    pub keeps_partitions: bool,
    pub allows_loss: bool,
    pub allows_ambiguous: bool,
    pub timestamp: Option<WallMs>,
    pub expired: OnExpired,
    pub rate: Option<f64>,
    pub create: Option<CreateSpec>,
    pub grows_if_empty: bool,
    pub txn: Option<TxnOptions>,
    pub failed: Option<PathBuf>,
    pub report: Option<OutputFormat>,
    /// With `-T`, the delimiter to print after each value.
    pub tee: Option<Vec<u8>>,
    /// The client properties that flags set.
    pub properties: Vec<(&'static str, String)>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Input {
    Stdin,
    Files(Vec<PathBuf>),
}

impl Input {
    /// Returns whether `file` is an input under any name. Only regular files count, because writing
    /// does not overwrite a device or pipe.
    fn includes(&self, file: io::Result<Metadata>) -> bool {
        let Some(file) = file.ok().filter(Metadata::is_file) else { return false };
        let is_same_file = |input: io::Result<Metadata>| {
            input.is_ok_and(|input| (input.dev(), input.ino()) == (file.dev(), file.ino()))
        };
        let stdin = || output::stream_metadata(&io::stdin());
        match self {
            Input::Stdin => is_same_file(stdin()),
            Input::Files(files) => files.iter().any(|path| {
                is_same_file(if path.as_os_str() == "-" { stdin() } else { fs::metadata(path) })
            }),
        }
    }
}

/// The values of `--txn` and `--txn-every`.
#[derive(Debug, PartialEq)]
pub struct TxnOptions {
    pub id: String,
    /// The number of records per transaction. `None` sends all input in one.
    pub every: Option<u64>,
}

impl Options {
    pub fn follows(&self) -> bool {
        !self.follow.patterns.is_empty()
    }

    /// Returns whether `--follow` runs until a signal.
    pub fn is_service(&self) -> bool {
        self.follows() && !self.follow.ends
    }

    /// Returns whether the input is CSV or TSV.
    pub fn has_cells(&self) -> bool {
        matches!(self.framing, Framing::Csv(_) | Framing::Tsv(_))
    }

    /// Returns how the values spell numbers and booleans.
    pub fn scalars(&self) -> Scalars {
        if self.has_cells() { Scalars::CsvCells } else { Scalars::Typed }
    }

    pub fn may_have_keys(&self) -> bool {
        self.key.is_some() || !matches!(self.framing, Framing::Lines { key: None } | Framing::Whole)
    }

    /// `json` is the global `--json` flag.
    pub fn new(args: ProduceArgs, json: bool) -> anyhow::Result<Options> {
        let topic = topic(&args)?;
        let framing = framing(&args)?;
        let pipeline = pipeline(&args)?;
        if topic.is_none() && !matches!(framing, Framing::JsonLines | Framing::Format(_)) {
            return Err(Failure::usage("no topic was given")
                .hint("usage: klog produce TOPIC")
                .into());
        }

        let report = report_format(&args)?;
        if args.timestamp.is_some() && args.timestamp_field.is_some() {
            return Err(Failure::usage(
                "cannot use --timestamp with --timestamp-field: both set the timestamp",
            )
            .into());
        }
        let table_flags = given(&[
            ("--columns", args.columns.is_some()),
            ("--skip-lines", args.skip_lines.is_some()),
        ]);
        if let (Some(flag), false) =
            (table_flags.first(), matches!(framing, Framing::Csv(_) | Framing::Tsv(_)))
        {
            return Err(Failure::usage(format!("{flag} requires --input csv or tsv")).into());
        }
        let container = container(&args)?;
        let traffic = Traffic::new(&args, &framing)?;

        let input = input(&args)?;
        check_outputs(&args, &input, json)?;
        args.following.check(&framing, args.encoding, topic.as_ref())?;
        let txn = txn(&args, topic.as_ref())?;
        Ok(Options {
            topic,
            input,
            locale: locale(&args, &framing)?,
            framing,
            partition: args.partition.map(partition).transpose()?,
            has_partitioner: args.partitioner.is_some(),
            keeps_partitions: args.keep_partitions,
            allows_loss: args.allow_loss,
            allows_ambiguous: args.allow_ambiguous,
            expired: on_expired(&args),
            txn,
            follow: args.following.params(),
            has_derived_id: args.txn.is_none(),
            names_start: args.following.names_start(),
            progress_topic: args.following.progress_topic,
            splitter: LineSplitter { first_line: args.following.multiline, container },
            key_schema: args.key_schema,
            value_schema: args.value_schema,
            registry: args.registry,
            proto_path: args.proto_path,
            key: args.key.map(String::into_bytes),
            headers: args.header,
            empty_is_null: args.null,
            timestamp: args.timestamp,
            rate: args.rate.or(traffic.default_rate),
            traffic,
            pipeline,
            encoding: args.encoding,
            columns: args.columns,
            skipped_lines: args.skip_lines.unwrap_or(0),
            create: args.create,
            grows_if_empty: args.grow_if_empty,
            failed: args.failed,
            report,
            tee: args.tee.then(|| args.delimiter.unwrap_or_else(|| b"\n".to_vec())),
            properties: [
                ("compression.type", args.compression),
                ("acks", args.acks),
                ("partitioner", args.partitioner),
            ]
            .into_iter()
            .filter_map(|(key, value)| Some((key, value?)))
            .collect(),
        })
    }
}

fn topic(args: &ProduceArgs) -> anyhow::Result<Option<TopicName>> {
    match (&args.topic, &args.to) {
        (Some(_), Some(_)) => Err(Failure::usage("the topic is given twice").into()),
        (Some(topic), None) | (None, Some(topic)) => {
            Ok(Some(TopicName::new(topic).map_err(ClientError::from)?))
        }
        (None, None) => Ok(None),
    }
}

fn partition(number: i32) -> Result<PartitionIndex, Failure> {
    PartitionIndex::new(number).ok_or_else(|| {
        Failure::usage(format!("invalid -p '{number}': partitions are numbered from 0"))
    })
}

/// Parses `--report`. A delivery result has no key, value or headers to print.
fn report_format(args: &ProduceArgs) -> anyhow::Result<Option<OutputFormat>> {
    let Some(format) = &args.report else { return Ok(None) };
    let format = OutputFormat::parse(format, b"")?;
    if format.needs_record() {
        return Err(Failure::usage("--report can print only record metadata, not contents")
            .hint("the supported placeholders are %t %p %o %i %T %d")
            .into());
    }
    Ok(Some(format))
}

/// Checks that at most one flag writes to stdout, and that no output overwrites the input.
fn check_outputs(args: &ProduceArgs, input: &Input, json: bool) -> Result<(), Failure> {
    let writers = given(&[("--json", json), ("-T", args.tee), ("--report", args.report.is_some())]);
    if let [.., first, second] = writers[..] {
        return Err(Failure::usage(format!(
            "cannot use {first} with {second}: both write to stdout"
        )));
    }
    if let Some(failed) = args.failed.as_ref().filter(|failed| input.includes(fs::metadata(failed)))
    {
        let message = format!(
            "--failed {}: this file is also the input, and would be truncated before it is read",
            failed.display()
        );
        return Err(Failure::usage(message).hint("choose another file"));
    }
    if !json
        && let Some(flag) = writers.first()
        && input.includes(output::stream_metadata(&io::stdout()))
    {
        let message = format!(
            "{flag} writes to stdout, which is also the input file: this would loop forever"
        );
        return Err(Failure::usage(message).hint("write to another file"));
    }
    Ok(())
}

fn on_expired(args: &ProduceArgs) -> OnExpired {
    if args.keep_expired {
        OnExpired::Keep
    } else if args.allow_expired {
        OnExpired::Allow
    } else if !args.following.follow.is_empty() {
        // An old line stays in its file, so it would stop a shipper at every start.
        OnExpired::Warn
    } else {
        OnExpired::Stop
    }
}

fn txn(args: &ProduceArgs, topic: Option<&TopicName>) -> Result<Option<TxnOptions>, Failure> {
    let follow_id = topic.and_then(|topic| args.following.transactional_id(topic));
    let flag = if follow_id.is_some() { "--follow" } else { "--txn" };
    match (args.txn.as_ref().or(follow_id.as_ref()), args.txn_every) {
        (None, None) => Ok(None),
        (None, Some(_)) => {
            Err(Failure::usage("--txn-every needs a transactional id")
                .hint("set one with --txn ID"))
        }
        (Some(_), Some(0)) => Err(Failure::usage("--txn-every must be at least 1")),
        _ if args.failed.is_some() && follow_id.is_none() => Err(Failure::usage(
            "cannot use --failed with --txn: a transaction stores all of its records or none",
        )),
        _ if args.acks.as_ref().is_some_and(|acks| acks != "all") => {
            Err(Failure::usage(format!("{flag} needs --acks all")))
        }
        (Some(id), every) => Ok(Some(TxnOptions { id: id.clone(), every })),
    }
}

fn pipeline(args: &ProduceArgs) -> Result<Option<Pipeline>, Failure> {
    if args.map.is_none() && args.conditions.is_empty() {
        return Ok(None);
    }
    let mut pipeline = Pipeline { decodings: Decodings::raw(), ..Pipeline::default() };
    for code in &args.conditions {
        pipeline.selection.conditions.push(Expression::parse("--where", code, OnError::Fail)?);
    }
    pipeline.map = args.map.as_deref().map(Map::parse).transpose()?;
    Ok(Some(pipeline))
}

fn framing(args: &ProduceArgs) -> Result<Framing, Failure> {
    // Generated values are JSON documents.
    let is_json = matches!(args.input, Some(InputType::Json));
    let input = args.input.or(args.traffic.generate.then_some(InputType::Json));
    let formats = given(&[
        ("--generate", args.traffic.generate && !is_json),
        ("-J", args.json_lines),
        ("-f", args.format.is_some()),
        ("--input", args.input.is_some()),
        ("--whole", args.whole.is_some()),
        ("-K", args.key_delimiter.is_some()),
    ]);
    match formats[..] {
        [first, second, ..] => {
            return Err(Failure::usage(format!(
                "cannot use {first} with {second}: both set the input format"
            )));
        }
        [flag] if flag != "-K" && args.delimiter.is_some() && !args.tee => {
            return Err(Failure::usage(format!(
                "cannot use -D with {flag}: -D applies only to delimited input"
            )));
        }
        _ => {}
    }

    let fields = field_mapping(args);
    let delimiter = |bytes: &Option<Vec<u8>>| {
        bytes
            .as_ref()
            .map(|bytes| {
                Delimiter::new(bytes)
                    .ok_or_else(|| Failure::usage("the delimiter must not be empty"))
            })
            .transpose()
    };
    Ok(match (input, &args.format) {
        (Some(InputType::Csv), _) => Framing::Csv(fields),
        (Some(InputType::Tsv), _) => Framing::Tsv(fields),
        (Some(InputType::Json), _) => Framing::Json(fields),
        (Some(InputType::Cri | InputType::Docker), _) => Framing::Lines { key: None },
        (None, _) if fields.paths().next().is_some() => {
            let failure =
                Failure::usage("--key-field, --timestamp-field and --header-field require --input");
            return Err(failure.hint("add --input json, csv or tsv"));
        }
        (None, Some(format)) => Framing::Format(InputFormat::parse(format)?),
        (None, None) if args.json_lines => Framing::JsonLines,
        (None, None) if args.whole.is_some() => Framing::Whole,
        (None, None) => match (delimiter(&args.key_delimiter)?, delimiter(&args.delimiter)?) {
            (key, None) => Framing::Lines { key },
            (key, Some(record)) => Framing::Delimited(Delimited { record, key }),
        },
    })
}

fn container(args: &ProduceArgs) -> Result<Option<ContainerFormat>, Failure> {
    let format = match args.input {
        Some(InputType::Cri) => ContainerFormat::Cri,
        Some(InputType::Docker) => ContainerFormat::Docker,
        Some(InputType::Json | InputType::Csv | InputType::Tsv) | None => return Ok(None),
    };
    if field_mapping(args).paths().next().is_some() {
        let message =
            "--key-field, --timestamp-field and --header-field do not read container logs";
        return Err(Failure::usage(message).hint("use --map, as in --map '.key = .value.id'"));
    }
    let traffic = &args.traffic;
    let flags = [
        ("--count", traffic.count.is_some()),
        ("--speed", traffic.speed.is_some()),
        ("--loop", traffic.repeats),
    ];
    match given(&flags).first() {
        Some(flag) => Err(Failure::usage(format!("cannot use {flag} with --input cri or docker"))),
        None => Ok(Some(format)),
    }
}

fn locale(args: &ProduceArgs, framing: &Framing) -> Result<CellLocale, Failure> {
    let has_typed_cells =
        matches!(framing, Framing::Csv(_) | Framing::Tsv(_)) && args.value_schema.is_some();
    let has_dates = has_typed_cells || args.timestamp_field.is_some();
    let as_written = "without a schema, cells are stored as they are written";
    if args.decimal_mark.is_some() && !has_typed_cells {
        let message = "--decimal-mark requires --input csv or tsv, and --value-schema";
        return Err(Failure::usage(message).hint(as_written));
    }
    let date_flags = given(&[
        ("--date-order", args.date_order.is_some()),
        ("--time-zone", args.time_zone.is_some()),
    ]);
    if !has_dates && let Some(flag) = date_flags.first() {
        let message = format!("{flag} requires --timestamp-field, or CSV with --value-schema");
        return Err(Failure::usage(message).hint(as_written));
    }
    // The generator writes its times in UTC.
    let zone_name = args.time_zone.as_deref().or(args.traffic.generate.then_some("UTC"));
    let time_zone = zone_name.map(CellLocale::parse_time_zone).transpose()?;
    Ok(CellLocale { decimal_mark: args.decimal_mark, date_order: args.date_order, time_zone })
}

fn field_mapping(args: &ProduceArgs) -> FieldMapping {
    let headers = args
        .header_field
        .iter()
        .map(|text| text.split_once('=').unwrap_or((text.trim_start_matches('.'), text)));
    FieldMapping {
        key: args.key_field.clone(),
        timestamp: args.timestamp_field.clone(),
        headers: headers.map(|(name, path)| (name.to_owned(), path.to_owned())).collect(),
    }
}

fn input(args: &ProduceArgs) -> Result<Input, Failure> {
    match (args.lines.as_deref(), args.whole.as_deref()) {
        (Some(_), Some(_)) => {
            Err(Failure::usage("cannot use -l with --whole: both specify input files"))
        }
        (Some([]), None) => Err(Failure::usage("-l needs at least one file")),
        (None, None | Some([])) => Ok(Input::Stdin),
        (Some(files), None) | (None, Some(files)) => Ok(Input::Files(files.to_vec())),
    }
}

/// Returns the names of the flags that are given.
fn given(flags: &[(&'static str, bool)]) -> Vec<&'static str> {
    flags.iter().filter(|(_, is_given)| *is_given).map(|(flag, _)| *flag).collect()
}
