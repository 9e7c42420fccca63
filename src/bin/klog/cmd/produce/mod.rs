//! `klog produce`: turns stdin or files into records.
//!
//! `InputFile (reads, decodes) → RecordParser (splits) → Preparer (maps, applies the flags, encodes)
//! → Sink (paces) → Delivery (target, job) → DeliveryTracker (counts)`
//!
//! [`stage`] runs the parser and the preparer on several threads.

mod command;
mod delivery;
mod encoding;
mod failed_file;
mod file_reader;
mod follow;
mod follow_args;
mod generate;
mod inherit;
mod input;
mod map;
mod multiline;
mod options;
mod origins;
mod prepared;
mod preparer;
mod recovery;
mod replay;
mod sink;
mod source;
mod stage;
mod stdout;
mod tracker;
mod traffic;
mod traffic_args;
mod transaction;

use std::sync::Arc;
use std::time::{Duration, Instant};

use klog::client::Acks;
use klog::internal::cluster::TrafficEvent;
use klog::internal::records::input::Framing;
use klog::internal::tools::write::target::{
    SchemaFingerprints, SplitKeys, Subjects, TargetRules, create_deleted_topics,
};
use klog::internal::tools::{Lag, Reporter as _, Side};
use serde::Serialize;
use serde_json::Value;

use crate::context::Context;
use crate::error::{self, FAILED, Failure, SilentExit};
use crate::output::report::{count_of, format_size};
use crate::output::{Output, STATUS};
use crate::process::signals;
use crate::session::{self, CommandProperties, Session, SessionConfig, registry};
use command::ProduceArgs;
pub use command::command;
use delivery::Delivery;
use encoding::RecordEncoder;
use generate::GeneratedInput;
use input::{InputStats, read_inputs};
use options::Options;
use sink::Sink;
use stdout::BackgroundStdout;
use tracker::DeliveryTracker;

/// Default client properties. The transaction timeout is the brokers' default maximum, because the
/// input may be slow.
const DEFAULTS: &[(&str, &str)] =
    &[("allow.auto.create.topics", "true"), ("transaction.timeout.ms", "900000")];
/// With `--follow`, a killed run's transaction blocks consumers only for the usual timeout.
const FOLLOW_DEFAULTS: &[(&str, &str)] =
    &[("allow.auto.create.topics", "true"), ("transaction.timeout.ms", "60000")];
const TRANSACTION_PROPERTIES: &[(&str, &str)] = &[("acks", "all"), ("enable.idempotence", "true")];

/// The result with `--json`.
#[derive(Serialize)]
struct Summary {
    records: u64,
    /// The size of the input.
    bytes: u64,
    failed: u64,
    /// The failed records that were not acknowledged, if there are any.
    #[serde(skip_serializing_if = "Option::is_none")]
    may_be_stored: Option<u64>,
    seconds: f64,
    #[serde(skip_serializing_if = "Option::is_none")]
    transactions: Option<u64>,
    errors: Vec<Value>,
}

fn run(args: ProduceArgs, ctx: &Context) -> anyhow::Result<()> {
    let service = args.service.clone();
    let options = Options::new(args, ctx.out.json)?;
    let activity = match &options.topic {
        Some(topic) => format!("producing to {topic}"),
        None => "producing".to_owned(),
    };
    service.run(options.is_service(), &activity, ctx.out, || produce(&options, ctx))
}

fn produce(options: &Options, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let config = client_config(options, ctx)?;
    generate::check_schema_files(options)?;

    let acks = config.client.producer.acks;
    let session = Session::open_parallel(config)?;
    let mut encoder = RecordEncoder::new(options, ctx)?;
    let generated = GeneratedInput::new(options, &mut encoder)?;
    let writes_stdout = options.tee.is_some() || options.report.is_some();
    let stdout = if writes_stdout { Some(BackgroundStdout::start(out)?) } else { None };
    let tracker = DeliveryTracker::new(options, stdout.clone(), out)?;
    let rules = target_rules(options, &session, ctx);
    let delivery = Delivery::new(&session, options, rules, tracker.clone())?;
    let mut sink = Sink::new(delivery, encoder, stdout.clone(), ctx.out)?;

    // No input was read before this point, so a signal could terminate the process at once.
    let shutdown = signals::install(out)?;
    sink.delivery.job.cancellation = Some(shutdown.clone());

    let started = Instant::now();
    let mut stats = InputStats::default();
    let result = if options.follows() {
        follow::ship(&session, options, &mut sink, &tracker, &shutdown, &mut stats.bytes)
    } else {
        // The length of the input is unknown, so only the job's pending records count.
        STATUS.set_lag(Some(Lag { records: 0, age_ms: Some(0) }));
        spawn_monitors(&sink.delivery);
        if let Some(notice) = options.traffic.notice() {
            out.info(notice);
        }
        match generated {
            Some(generated) => generated.run(&mut sink, &tracker, &shutdown, &mut stats, out),
            None => read_inputs(options, &mut sink, &tracker, &shutdown, &mut stats, out),
        }
    };
    let is_interrupted = (stats.is_interrupted || shutdown.is_cancelled())
        && (stats.is_incomplete || sink.delivery.job.is_open());
    let result = sink.delivery.finish_transaction(result, is_interrupted);
    let transactions = options.txn.as_ref().map(|_| tracker.transactions());
    // Records that were read before an input error are still delivered.
    let closed = sink.close();
    let result = if options.txn.is_some() { result.and(closed) } else { closed.and(result) };
    if result.is_ok() && tracker.is_clean() && !is_interrupted {
        out.recovered(Side::Target);
    }

    if stats.is_incomplete && options.txn.is_none() {
        let message = format!(
            "interrupted before the end of the input: nothing after record {} was stored",
            stats.records
        );
        tracker.report_input_error(Failure::interrupted(message));
    }
    // Write the `--failed` file even after an error.
    let written = tracker.finish(stats.progress(result.is_ok()));
    let is_stdout_ok = match &stdout {
        Some(stdout) => stdout.finish(),
        None => true,
    };

    // If some records were stored, print the summary with the error. Otherwise the user would
    // produce them again.
    match result {
        Err(error) if options.txn.is_none() && tracker.stored() > 0 => {
            let error = error
                .context(format!("record {} and later records were not stored", stats.records));
            tracker.report_input_error(error::classify(&error));
        }
        result => result?,
    }
    if written.is_ok() || !out.json {
        print_summary(
            &tracker,
            stats.bytes,
            started.elapsed().as_secs_f64(),
            transactions,
            acks,
            out,
        )?;
    }
    written?;
    if !(tracker.is_clean() && is_stdout_ok) {
        return Err(SilentExit(FAILED).into());
    }
    TrafficEvent::Finished.report();
    Ok(())
}

/// Builds the client config, including the properties that flags set.
fn client_config(options: &Options, ctx: &Context) -> anyhow::Result<SessionConfig> {
    // Apply the flags both before and after `-X`. Whether `enable.idempotence=true` is valid
    // depends on `--acks`, not on the profile's `acks`.
    let required = required_properties(options);
    let defaults = if options.follows() { FOLLOW_DEFAULTS } else { DEFAULTS };
    let mut config =
        session::config_with(ctx, CommandProperties { defaults, required: &required })?;
    for (key, value) in &options.properties {
        config.client.set(key, value)?;
    }
    if options.report.is_some() && config.client.producer.acks == Acks::None {
        return Err(Failure::usage("brokers do not return offsets with acks=0")
            .hint("--report needs --acks 1 or all")
            .into());
    }
    Ok(config)
}

/// Returns the client properties that only `-X` overrides.
fn required_properties(options: &Options) -> Vec<(&str, &str)> {
    // The checks of a topic read a few of its records.
    let mut required = vec![("fetch.min.bytes", "1")];
    required.extend(options.properties.iter().map(|(key, value)| (*key, value.as_str())));
    if options.txn.is_some() {
        required.extend(TRANSACTION_PROPERTIES);
    }
    required
}

/// Returns what the flags mean for each topic.
fn target_rules<'a>(options: &Options, session: &Session, ctx: &Context) -> TargetRules<'a> {
    // The search for a local cluster's registry validates the brokers' properties again.
    let mut quiet = ctx.quiet();
    let required = required_properties(options).into_iter();
    quiet.connection.property.splice(..0, required.map(|(key, value)| format!("{key}={value}")));
    // An invalid config of the registry must not stop the producers of topics that do not use it.
    let (registry, registry_error) = match registry::find(&quiet, options.registry.as_deref()) {
        Ok(registry) => (registry, None),
        Err(error) => {
            ctx.out.warn(format!("cannot look for the topic's subjects: {error:#}"));
            (None, Some(format!("{error:#}")))
        }
    };
    let is_dump = matches!(options.framing, Framing::JsonLines);
    let mut fingerprints = None;
    if is_dump && !options.allows_loss {
        let cluster = session.client.config().clone();
        fingerprints = Some(Arc::new(SchemaFingerprints::new(registry.clone(), cluster)));
    }
    TargetRules {
        allows_loss: options.allows_loss,
        on_expired: options.expired,
        names_partitioner: options.has_partitioner
            || ctx.connection.property("partitioner").is_some(),
        checks_partitions: options.partition.is_none() && !options.keeps_partitions,
        split_keys: if options.has_partitioner { SplitKeys::Moved } else { SplitKeys::Ignore },
        fingerprints,
        unspecified_schemas: [options.key_schema.is_none(), options.value_schema.is_none()],
        subjects: registry
            .filter(|_| !is_dump)
            .map(|registry| Subjects { registry, scalars: options.scalars() }),
        registry_error: if is_dump { None } else { registry_error },
        ..TargetRules::default()
    }
}

/// Starts the tasks that report the first record and create deleted topics again.
fn spawn_monitors(Delivery { session, options, tracker, job, .. }: &Delivery<'_>) {
    if TrafficEvent::is_expected() {
        session.enter(|| tokio::spawn(report_first_record(tracker.clone())));
    }
    // A transaction cannot outlive its topic.
    if options.txn.is_none() {
        let client = session.client.clone();
        let status = job.producer().retry_status();
        let spec = options.create;
        let out = session.out;
        let create = async move { create_deleted_topics(client, status, spec, &out).await };
        session.enter(|| tokio::spawn(create));
    }
}

/// Tells the launcher of a local cluster that its traffic works.
async fn report_first_record(tracker: DeliveryTracker) {
    const POLL_EVERY: Duration = Duration::from_millis(5);
    while tracker.stored() == 0 {
        tokio::time::sleep(POLL_EVERY).await;
    }
    TrafficEvent::Started.report();
}

/// Prints the counts. `bytes_len` is the size of the input.
fn print_summary(
    tracker: &DeliveryTracker,
    bytes_len: u64,
    seconds: f64,
    transactions: Option<u64>,
    acks: Acks,
    out: Output,
) -> anyhow::Result<()> {
    let stored = tracker.stored();
    let failed = tracker.failed();
    let unconfirmed = tracker.unconfirmed();
    let rate = if seconds > 0.0 { stored as f64 / seconds } else { 0.0 };
    if out.json {
        let errors = tracker.take_errors();
        out.print_json(&Summary {
            records: stored,
            bytes: bytes_len,
            failed,
            may_be_stored: Some(unconfirmed).filter(|count| *count > 0),
            seconds,
            transactions,
            errors,
        })?;
    } else {
        let committed = match transactions {
            None => String::new(),
            Some(1) => ", committed".to_owned(),
            Some(transactions) => format!(", committed in {transactions} transactions"),
        };
        let sent = if acks == Acks::None { " sent without acknowledgement" } else { "" };
        let clause = |count: u64, label: &str| {
            if count == 0 { String::new() } else { format!(", {count} {label}") }
        };
        let lost = clause(failed.saturating_sub(unconfirmed), "not stored")
            + &clause(unconfirmed, "not acknowledged (may have been stored)");
        out.info(format!(
            "{}{sent}, {} in {seconds:.2} s ({rate:.0} records/s){committed}{lost}",
            count_of(stored, "record"),
            format_size(bytes_len)
        ));
    }
    Ok(())
}
