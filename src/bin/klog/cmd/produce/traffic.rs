//! Validates the flags that generate and replay records.

use std::path::PathBuf;

use klog::internal::records::input::Framing;

use super::command::ProduceArgs;
use crate::error::Failure;

/// The records per second of an endless run without a pace. At full speed it would fill the disk.
const DEFAULT_RATE: f64 = 10.0;

/// The validated flags.
#[derive(Debug)]
pub struct Traffic {
    pub generates: bool,
    pub count: Option<u64>,
    pub seed: Option<u64>,
    pub keys: Option<usize>,
    pub speed: Option<f64>,
    pub retimes: bool,
    pub repeats: bool,
    /// The rate that applies although `--rate` is not given.
    pub default_rate: Option<f64>,
}

impl Traffic {
    pub fn new(args: &ProduceArgs, framing: &Framing) -> Result<Traffic, Failure> {
        let flags = &args.traffic;
        let files = args.lines.as_deref().or(args.whole.as_deref()).unwrap_or_default();
        if flags.generate && files.len() + usize::from(args.value_schema.is_some()) > 1 {
            let failure = Failure::usage("--generate takes either --value-schema or one example");
            return Err(failure.hint("to set fields of generated records, use --map"));
        }
        if flags.repeats && (files.is_empty() || files.iter().any(|file| file.as_os_str() == "-")) {
            return Err(Failure::usage("--loop cannot repeat stdin").hint("name a file with -l"));
        }
        // A file that is missing or unreadable is reported when it is opened.
        let is_stream = |file: &&PathBuf| {
            file.metadata().is_ok_and(|metadata| !metadata.is_file() && !metadata.is_dir())
        };
        if flags.repeats
            && let Some(stream) = files.iter().find(is_stream)
        {
            let message = format!("--loop cannot repeat {}, which is not a file", stream.display());
            return Err(Failure::usage(message).hint("save the input in a file first"));
        }
        let is_schema = |file: &&PathBuf| {
            matches!(file.extension().and_then(|it| it.to_str()), Some("avsc" | "avro" | "proto"))
        };
        if flags.generate
            && let Some(schema) = files.iter().find(is_schema)
        {
            let message = format!("{} is a schema, not an example", schema.display());
            return Err(Failure::usage(message).hint("pass it with --value-schema"));
        }
        if flags.speed.is_some() && !framing.may_have_timestamps() {
            return Err(Failure::usage("--speed needs input with timestamps")
                .hint("read it with -J, with --input and --timestamp-field, or with %T in -f"));
        }

        let is_endless = (flags.generate || flags.repeats) && flags.count.is_none();
        if is_endless && args.txn.is_some() && args.txn_every.is_none() {
            return Err(Failure::usage("the input never ends, so --txn would never commit")
                .hint("add --count or --txn-every"));
        }
        let has_pace = args.rate.is_some() || flags.speed.is_some();
        Ok(Traffic {
            generates: flags.generate,
            count: flags.count,
            seed: flags.seed,
            keys: flags.keys,
            speed: flags.speed,
            retimes: flags.retime,
            repeats: flags.repeats,
            default_rate: (is_endless && !has_pace).then_some(DEFAULT_RATE),
        })
    }

    /// Returns whether only a signal ends the run.
    pub fn is_endless(&self) -> bool {
        (self.generates || self.repeats) && self.count.is_none()
    }

    pub fn notice(&self) -> Option<String> {
        self.default_rate.map(|rate| {
            format!("sending {rate} records per second until interrupted; see --rate and --count")
        })
    }
}
