//! `klog bench`: measures throughput and latency.

mod command;
mod failover;

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::Context as _;
use hdrhistogram::Histogram;
use klog::client::{
    ClientError, Consumer, DeliveryReport, Event, NewRecord, NewTopic, Position, Producer,
    PushError, TopicWriter,
};
use klog::internal::tools::CancellationToken;
use klog::internal::tools::offsets::NO_LEADER_TIMEOUT;
use klog::internal::types::limits;
use klog::types::{TopicName, TopicPartition};
use serde::Serialize;

use crate::args::{self, InvalidValue};
use crate::context::Context;
use crate::error::{self, Code, FAILED, Failure, SilentExit};
use crate::output::report::count_of;
use crate::output::{Output, Unit};
use crate::process::signals;
use crate::session::{self, CommandProperties, Session};
pub use command::command;
use command::{ConsumeArgs, LatencyArgs, ProduceArgs, TopicArgs};

const DEFAULT_VALUE_BYTES: usize = 100;

/// The largest latency that the histogram can hold: one day.
const LATENCY_MAX_US: u64 = 86_400_000_000;
/// How late a timer may fire. That delay is not counted as broker latency.
const TIMER_SLACK: Duration = Duration::from_millis(2);
/// `bench latency` polls the consumer after sending this many bytes, or one record.
const BURST_BYTES: usize = 64 << 10;
/// How long to wait for records in flight after a signal. Under a quota, flushing a full buffer
/// takes minutes.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);
const PERCENTILES: [(&str, f64); 4] =
    [("p50", 50.0), ("p95", 95.0), ("p99", 99.0), ("p99.9", 99.9)];
/// A value of `bench latency` starts with the run's id and the send time.
const STAMP_BYTES: usize = 16;
/// Values repeat after this many bytes. That exceeds a batch, because repetition within a batch
/// would compress to almost nothing.
const PAYLOAD_BYTES: usize = 2 << 20;
const INTERRUPTED: &str = "interrupted before the end of the benchmark";

/// A connection and the topic to measure.
struct Bench {
    session: Session,
    topic: TopicName,
    is_temporary: bool,
    shutdown: CancellationToken,
}

/// The delivery results, updated by the producer's callback.
#[derive(Clone)]
struct DeliveryStats {
    latencies: Histogram<u64>,
    stored: u64,
    failed: u64,
    reason: Option<String>,
}

struct Workload {
    count: u64,
    size: usize,
    rate: Option<u32>,
}

impl Workload {
    fn new(count: u64, size: usize, rate: Option<u32>) -> Result<Workload, Failure> {
        match (count, rate) {
            (0, _) => Err(Failure::usage("-c must be at least 1")),
            (_, Some(0)) => Err(Failure::usage("--rate must be at least 1")),
            _ => Ok(Workload { count, size, rate }),
        }
    }

    /// Returns when record `number` is scheduled, if there is a rate.
    fn due(&self, started: Instant, number: u64) -> Option<Instant> {
        self.rate.map(|rate| started + Duration::from_secs_f64(number as f64 / f64::from(rate)))
    }

    /// Like [`Workload::due`], but returns `None` once all records are `pushed`.
    fn next_due(&self, started: Instant, pushed: u64) -> Option<Instant> {
        if pushed < self.count { self.due(started, pushed) } else { None }
    }
}

/// With `-t`, rejects the flags that only describe the temporary topic or its contents.
fn reject_with_topic(topic: &TopicArgs, flags: [(&str, bool); 2]) -> Result<(), Failure> {
    match flags.iter().find(|(_, is_given)| *is_given && topic.topic.is_some()) {
        Some((flag, _)) => Err(Failure::usage(format!(
            "cannot use --{flag} with -t: it applies only to the temporary benchmark topic"
        ))),
        None => Ok(()),
    }
}

fn create_topic(session: &Session, topic: NewTopic) -> anyhow::Result<TopicName> {
    let name = TopicName::new(&topic.name).map_err(ClientError::from)?;
    for (_, result) in session.block_on(session.client.admin().create_topics(&[topic], false))? {
        result?;
    }
    session.block_on(session.client.wait_for_topic(&name, 1))?;
    Ok(name)
}

/// Deletes the benchmark's topic, and only warns if that fails.
fn delete_topic(session: &Session, topic: &TopicName) {
    let results =
        session.block_on(session.client.admin().delete_topics(std::slice::from_ref(topic)));
    if let Err(error) =
        results.and_then(|results| results.into_iter().try_for_each(|(_, result)| result))
    {
        session.out.warn(format!("cannot delete the benchmark topic '{topic}': {error}"));
    }
}

impl Bench {
    /// Connects, and creates a temporary topic unless `-t` names one. `flags` are the client
    /// properties that flags may set.
    fn open(
        ctx: &Context,
        args: TopicArgs,
        flags: &[(&str, Option<String>)],
        defaults: &[(&str, &str)],
    ) -> anyhow::Result<Bench> {
        reject_with_topic(
            &args,
            [("partitions", args.partitions.is_some()), ("replicas", args.replicas.is_some())],
        )?;
        let named =
            args.topic.as_deref().map(TopicName::new).transpose().map_err(ClientError::from)?;
        let required: Vec<_> =
            flags.iter().filter_map(|(key, value)| Some((*key, value.as_deref()?))).collect();
        let mut config =
            session::config_with(ctx, CommandProperties { defaults, required: &required })?;
        // Flags override `-X`.
        for (key, value) in &required {
            config.client.set(key, value)?;
        }

        let session = Session::open_parallel(config)?;
        let shutdown = signals::install(ctx.out)?;
        if let Some(topic) = named {
            session.block_on(session.client.refresh_topic(&topic, false))?;
            return Ok(Bench { session, topic, is_temporary: false, shutdown });
        }

        let topic = NewTopic {
            name: format!("klog-bench-{}", std::process::id()),
            partitions: args.partitions.or(Some(1)),
            replicas: args.replicas,
            // The records have no keys, so the topic must not inherit compaction from the broker's
            // defaults.
            configs: [("cleanup.policy".to_owned(), "delete".to_owned())].into(),
            ..NewTopic::default()
        };
        let topic = create_topic(&session, topic)?;
        Ok(Bench { session, topic, is_temporary: true, shutdown })
    }

    /// Starts a producer that counts its delivery results. The tag of each record must be its
    /// [`send_time`] relative to `epoch`.
    fn start_producer(
        &self,
        epoch: Instant,
    ) -> anyhow::Result<(Producer, TopicWriter, Arc<Mutex<DeliveryStats>>)> {
        let stats = Arc::new(Mutex::new(DeliveryStats {
            latencies: histogram()?,
            stored: 0,
            failed: 0,
            reason: None,
        }));
        let shared = Arc::clone(&stats);
        let producer = self.session.enter(|| {
            Producer::new(&self.session.client, move |deliveries| {
                lock(&shared).record(deliveries, epoch)
            })
        });
        let writer = self.session.block_on(producer.topic(&self.topic))?;
        Ok((producer, writer, stats))
    }

    /// Runs `measure`, deletes the temporary topic even if it fails, and prints the result.
    fn measure(
        mut self,
        out: Output,
        verb: &str,
        measure: impl FnOnce(&mut Bench) -> anyhow::Result<Measurement>,
    ) -> anyhow::Result<()> {
        let result = measure(&mut self);
        let is_interrupted = self.shutdown.is_cancelled();
        if self.is_temporary {
            delete_topic(&self.session, &self.topic);
        }
        let mut measurement = result?;
        if is_interrupted {
            measurement.reason.get_or_insert_with(|| INTERRUPTED.to_owned());
        }
        measurement.print(out, verb)
    }

    fn produce_records(&mut self, workload: &Workload, out: Output) -> anyhow::Result<Measurement> {
        let payload = payload(workload.size);
        let started = Instant::now();
        let (producer, mut writer, stats) = self.start_producer(started)?;
        let mut progress = out.progress("produced", Some(workload.count), Unit::Records);
        let mut pushed = 0;
        let pace_start = Instant::now();
        while pushed < workload.count && !self.shutdown.is_cancelled() {
            let due = workload.due(pace_start, pushed);
            if let Some(due) = due {
                self.pace(due, || producer.send_now());
            }
            let value = value_at(&payload, workload.size, pushed);
            self.push((&producer, &mut writer), value, send_time(started, due))?;
            pushed += 1;
            if pushed % 1024 == 0 {
                progress.set(pushed);
                // Stop if every record fails, because sending the rest could take an hour.
                if matches!(*lock(&stats), DeliveryStats { stored: 0, failed: 1.., .. }) {
                    break;
                }
            }
        }

        let stats = self.close(producer, &stats)?;
        progress.clear();
        let seconds = started.elapsed().as_secs_f64();
        let records = stats.stored;
        Ok(Measurement {
            records,
            failed: stats.failed,
            reason: stats.reason,
            bytes: records * workload.size as u64,
            seconds,
            latencies: Some(stats.latencies),
        })
    }

    /// Sends a record. It is dropped if a signal arrives while the producer's buffer is full.
    fn push(
        &mut self,
        (producer, writer): (&Producer, &mut TopicWriter),
        value: &[u8],
        tag: u64,
    ) -> Result<(), PushError> {
        loop {
            match writer.push(&NewRecord { value: Some(value), ..NewRecord::default() }, tag) {
                Err(PushError::Full { .. }) if self.shutdown.is_cancelled() => return Ok(()),
                Err(PushError::Full { bytes_len }) => {
                    _ = self.session.block_on(
                        self.shutdown
                            .clone()
                            .run_until_cancelled(producer.wait_for_capacity(bytes_len)),
                    )
                }
                pushed => return pushed.map(drop),
            }
        }
    }

    /// Flushes and closes the producer, and returns the final counts. Records that are still
    /// pending [`SHUTDOWN_TIMEOUT`] after a signal count as neither stored nor failed.
    fn close(
        &mut self,
        producer: Producer,
        stats: &Mutex<DeliveryStats>,
    ) -> Result<DeliveryStats, ClientError> {
        let shutdown = &mut self.shutdown;
        let timeout = async {
            shutdown.cancelled().await;
            tokio::time::sleep(SHUTDOWN_TIMEOUT).await;
        };
        self.session.block_on(async {
            tokio::select! {
                flushed = producer.flush() => flushed,
                () = timeout => Ok(()),
            }
        })?;
        // Race: dropping the producer wakes its sender task, which fails every pending record with
        // `ClientError::Closed` on another thread. Counts taken after the drop could include those
        // failures, which would hide the interruption.
        let counts = lock(stats).clone();
        drop(producer);
        Ok(counts)
    }

    /// Waits until the next record is due.
    fn pace(&mut self, due: Instant, on_wait: impl Fn()) {
        if Instant::now() < due {
            on_wait();
            self.session.block_on(
                self.shutdown
                    .clone()
                    .run_until_cancelled(async { tokio::time::sleep_until(due.into()).await }),
            );
        }
    }

    /// Returns how long to wait before a record counts as lost. That allows for abandoning a
    /// stalled leader and finding the next one.
    fn receive_timeout(&self) -> Duration {
        self.session.client.config().request_timeout + NO_LEADER_TIMEOUT
    }

    fn partitions(&self) -> anyhow::Result<Vec<TopicPartition>> {
        Ok(self.session.partitions(self.topic.as_str(), None)?)
    }

    /// Fills a temporary topic, then consumes the topic from its start.
    fn consume_records(&mut self, workload: &Workload, out: Output) -> anyhow::Result<Measurement> {
        if self.is_temporary {
            let filled = self.produce_records(workload, out)?;
            if filled.failed > 0 {
                return Ok(filled);
            }
        }

        let tps = self.partitions()?;
        let ends = self
            .session
            .watermarks_at(&tps, self.session.client.config().consumer.isolation)?
            .require_all()?;
        let total: i64 =
            tps.iter().filter_map(|tp| ends.of(tp)).map(|(start, end)| (end - start).get()).sum();

        let mut consumer = self.session.enter(|| Consumer::new(&self.session.client));
        let started = Instant::now();
        let positions: Vec<_> = tps.into_iter().map(|tp| (tp, Position::Earliest)).collect();
        self.session.block_on(consumer.assign(&positions))?;
        let mut progress = out.progress(
            "consumed",
            Some(workload.count.min(u64::try_from(total)?)),
            Unit::Records,
        );

        let mut records = 0;
        let mut bytes = 0;
        let mut last_record = Instant::now();
        while records < workload.count
            && !ends.are_reached(&consumer)
            && !self.shutdown.is_cancelled()
        {
            if let Some(event) = self.session.block_on(consumer.poll(Duration::from_millis(200)))? {
                last_record = Instant::now();
                for_each_value(event, |value| {
                    records += 1;
                    bytes += value.len() as u64;
                    if records < workload.count {
                        ControlFlow::Continue(())
                    } else {
                        ControlFlow::Break(())
                    }
                })?;
                progress.set(records);
            } else if last_record.elapsed() >= self.receive_timeout() {
                let message = format!(
                    "received {}, then nothing for {} s",
                    count_of(records, "record"),
                    self.receive_timeout().as_secs()
                );
                return Err(Failure::failed(Code::Timeout, message).into());
            }
        }
        progress.clear();

        if records == 0 && !self.shutdown.is_cancelled() {
            return Err(Failure::failed(
                Code::NoRecords,
                format!("topic '{}' has no records", self.topic),
            )
            .into());
        }
        Ok(Measurement {
            records,
            failed: 0,
            reason: None,
            bytes,
            seconds: started.elapsed().as_secs_f64(),
            latencies: None,
        })
    }

    /// Starts a consumer that receives only the records that are produced from now on.
    fn start_consumer_at_end(&self) -> anyhow::Result<Consumer> {
        let mut consumer = self.session.enter(|| Consumer::new(&self.session.client));
        consumer.set_retry_timeout(Some(NO_LEADER_TIMEOUT));
        let tps = self.partitions()?;
        let positions: Vec<_> = tps.iter().map(|tp| (tp.clone(), Position::Latest)).collect();
        self.session.block_on(consumer.assign(&positions))?;
        // The consumer would miss records that are produced before it has resolved its start
        // offsets.
        while tps.iter().any(|tp| consumer.position(tp).is_none()) && !self.shutdown.is_cancelled()
        {
            if let Some(event) = self.session.block_on(consumer.poll(Duration::from_millis(5)))? {
                for_each_value(event, |_| ControlFlow::Continue(()))?;
            }
        }
        Ok(consumer)
    }

    /// Produces records at the workload's rate, and measures the time until each is consumed.
    fn measure_latency(&mut self, workload: &Workload, out: Output) -> anyhow::Result<Measurement> {
        let payload = payload(workload.size);
        let started = Instant::now();
        let (producer, mut writer, stats) = self.start_producer(started)?;
        let mut consumer = self.start_consumer_at_end()?;

        let mut progress = out.progress("delivered", Some(workload.count), Unit::Records);
        let mut latencies = histogram()?;
        let mut pushed = 0;
        let mut received = 0;
        let mut last_record = Instant::now();
        // The id distinguishes this run's records from those of other producers.
        let run_id = fastrand::u64(..).to_be_bytes();
        let pace_start = Instant::now();
        while received + lock(&stats).failed < workload.count && !self.shutdown.is_cancelled() {
            let before = pushed;
            let burst_end = before + BURST_BYTES.div_ceil(workload.size) as u64;
            while pushed < burst_end
                && let Some(due) = workload.next_due(pace_start, pushed)
                && due <= Instant::now()
            {
                let mut value = value_at(&payload, workload.size, pushed).to_vec();
                let send_time = send_time(started, Some(due));
                write_stamp(&mut value, run_id, send_time);
                self.push((&producer, &mut writer), &value, send_time)?;
                pushed += 1;
            }
            if pushed > before {
                writer.send_now();
            }

            let wait = match workload.next_due(pace_start, pushed) {
                Some(due) => due.saturating_duration_since(Instant::now()),
                None => Duration::from_millis(200),
            };
            if let Some(event) = self.session.block_on(consumer.poll(wait))? {
                for_each_value(event, |value| {
                    if let Some(sent) = read_stamp(value, run_id) {
                        latencies.saturating_record(micros(started).saturating_sub(sent));
                        received += 1;
                        last_record = Instant::now();
                    }
                    ControlFlow::Continue(())
                })?;
                progress.set(received);
            }
            if last_record.elapsed() >= self.receive_timeout() {
                break;
            }
        }

        let stats = self.close(producer, &stats)?;
        progress.clear();
        let lost = if self.shutdown.is_cancelled() {
            0
        } else {
            workload.count - received.min(workload.count)
        };
        let mut reason = stats.reason;
        if reason.is_none() && lost > 0 {
            let timeout = self.receive_timeout().as_secs();
            reason = Some(format!("{lost} records were not received within {timeout} s"));
        }
        let seconds = pace_start.elapsed().as_secs_f64();
        Ok(Measurement {
            records: received,
            failed: lost,
            reason,
            bytes: received * workload.size as u64,
            seconds,
            latencies: Some(latencies),
        })
    }
}

fn produce(args: ProduceArgs, ctx: &Context) -> anyhow::Result<()> {
    let workload = Workload::new(args.count, args.size, args.rate)?;
    let bench = Bench::open(
        ctx,
        args.topic,
        &[("acks", args.acks), ("compression.type", args.compression)],
        &[],
    )?;
    bench.measure(ctx.out, "produced", |bench| bench.produce_records(&workload, ctx.out))
}

fn consume(args: ConsumeArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    reject_with_topic(
        &args.topic,
        [("size", args.size.is_some()), ("compression", args.compression.is_some())],
    )?;
    let workload = Workload::new(args.count, args.size.unwrap_or(DEFAULT_VALUE_BYTES), None)?;
    let bench = Bench::open(ctx, args.topic, &[("compression.type", args.compression)], &[])?;
    bench.measure(out, "consumed", |bench| bench.consume_records(&workload, out))
}

fn latency(args: LatencyArgs, ctx: &Context) -> anyhow::Result<()> {
    let workload = Workload::new(args.count, args.size.max(STAMP_BYTES), Some(args.rate))?;
    // With read_committed, another producer's open transaction would delay the records.
    let bench = Bench::open(
        ctx,
        args.topic,
        &[("acks", args.acks)],
        &[("isolation.level", "read_uncommitted")],
    )?;
    bench.measure(ctx.out, "delivered", |bench| bench.measure_latency(&workload, ctx.out))
}

/// Calls `f` with each value until it breaks. Fails if the event reports an error or a recreated
/// topic.
fn for_each_value(event: Event, mut f: impl FnMut(&[u8]) -> ControlFlow<()>) -> anyhow::Result<()> {
    match event {
        Event::Records(fetched) => {
            let _: ControlFlow<()> =
                fetched.for_each(|record| f(record.value.unwrap_or_default()))?;
            Ok(())
        }
        Event::Failed { error, .. } => Err(error.into()),
        Event::TopicRecreated(tps) => match tps.into_iter().next() {
            Some(tp) => Err(ClientError::TopicRecreated { tp }.into()),
            None => Ok(()),
        },
        // These occur only in a group.
        Event::Assigned(_) | Event::Revoked(_) | Event::Lost(_) => Ok(()),
    }
}

impl DeliveryStats {
    fn record(&mut self, deliveries: &DeliveryReport, started: Instant) {
        match deliveries.outcome() {
            Ok(_) => {
                let now = micros(started);
                for sent in deliveries.tags() {
                    self.latencies.saturating_record(now.saturating_sub(sent));
                }
                self.stored += deliveries.records_count();
            }
            Err(error) => {
                self.failed += deliveries.records_count();
                self.reason
                    .get_or_insert_with(|| error::from_client(error, error.to_string()).message);
            }
        }
    }
}

struct Measurement {
    records: u64,
    failed: u64,
    reason: Option<String>,
    bytes: u64,
    seconds: f64,
    latencies: Option<Histogram<u64>>,
}

/// A [`Measurement`] as printed with `--json`.
#[derive(Serialize)]
struct BenchResult<'a> {
    records: u64,
    failed: u64,
    reason: Option<&'a str>,
    bytes: u64,
    seconds: f64,
    records_per_second: f64,
    megabytes_per_second: f64,
    /// The mean, the [`PERCENTILES`] and the maximum. Empty if no latency was measured.
    latency_ms: BTreeMap<&'static str, f64>,
}

impl Measurement {
    fn print(&self, out: Output, verb: &str) -> anyhow::Result<()> {
        let per_second = |amount: f64| if self.seconds > 0.0 { amount / self.seconds } else { 0.0 };
        let rate = per_second(self.records as f64);
        let megabytes = per_second(self.bytes as f64 / 1e6);
        let milliseconds = |us: u64| us as f64 / 1000.0;
        let mut latencies = Vec::new();
        if let Some(histogram) = self.latencies.as_ref().filter(|histogram| !histogram.is_empty()) {
            latencies.push(("mean", histogram.mean() / 1000.0));
            latencies.extend(
                PERCENTILES
                    .map(|(name, at)| (name, milliseconds(histogram.value_at_percentile(at)))),
            );
            latencies.push(("max", milliseconds(histogram.max())));
        }

        if out.json {
            out.print_json(&BenchResult {
                records: self.records,
                failed: self.failed,
                reason: self.reason.as_deref(),
                bytes: self.bytes,
                seconds: self.seconds,
                records_per_second: rate,
                megabytes_per_second: megabytes,
                latency_ms: latencies.into_iter().collect(),
            })?;
        } else {
            let records = count_of(self.records, "record");
            out.line(format!(
                "{records} {verb} in {:.2} s: {rate:.0} records/s, {megabytes:.1} MB/s",
                self.seconds
            ))?;
            if !latencies.is_empty() {
                let fields: Vec<String> =
                    latencies.iter().map(|(name, ms)| format!("{name} {ms:.2}")).collect();
                out.line(format!("latency in ms: {}", fields.join(", ")))?;
            }
        }

        match (self.failed, self.reason.as_deref()) {
            (0, None) => return Ok(()),
            _ if out.json => (),
            (0, Some(reason)) => out.warn(reason),
            (failed, reason) => out.warn(format!(
                "{} failed: {}",
                count_of(failed, "record"),
                reason.unwrap_or("unknown error")
            )),
        }
        Err(SilentExit(FAILED).into())
    }
}

fn histogram() -> anyhow::Result<Histogram<u64>> {
    Histogram::new_with_bounds(1, LATENCY_MAX_US, 3).context("cannot create the latency histogram")
}

/// Returns the time that a record's latency is measured from, in microseconds since `started`.
///
/// That is the current time, or `due` if the record is late. Otherwise a broker that blocks the
/// sender would hide the delay that it causes (coordinated omission).
fn send_time(started: Instant, due: Option<Instant>) -> u64 {
    let late = due.map_or(0, |due| micros(due + TIMER_SLACK));
    micros(started).saturating_sub(late)
}

/// Overwrites the start of `value` with the run's id and the [`send_time`].
fn write_stamp(value: &mut [u8], run_id: [u8; 8], send_time: u64) {
    value[..STAMP_BYTES].copy_from_slice([run_id, send_time.to_be_bytes()].as_flattened());
}

/// Returns the send time in `value`, if this run produced it.
fn read_stamp(value: &[u8], run_id: [u8; 8]) -> Option<u64> {
    let sent = value.strip_prefix(&run_id)?.first_chunk::<8>()?;
    Some(u64::from_be_bytes(*sent))
}

fn micros(since: Instant) -> u64 {
    u64::try_from(since.elapsed().as_micros()).unwrap_or(u64::MAX)
}

/// Returns random letters from which values of `size` bytes are sliced.
fn payload(size: usize) -> Vec<u8> {
    let mut random = fastrand::Rng::with_seed(1);
    (0..size + PAYLOAD_BYTES).map(|_| random.u8(b'a'..=b'z')).collect()
}

/// Returns value `number`. Consecutive values are adjacent in the payload.
fn value_at(payload: &[u8], size: usize, number: u64) -> &[u8] {
    let from = (number.wrapping_mul(size as u64) % PAYLOAD_BYTES as u64) as usize;
    &payload[from..from + size]
}

fn lock<T>(stats: &Mutex<T>) -> MutexGuard<'_, T> {
    stats.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Parses `--size`.
fn value_size(text: &str) -> Result<usize, InvalidValue> {
    let with_unit = klog::internal::config::parse_size(text).map(|bytes| bytes.to_string());
    match args::integer(with_unit.as_deref().unwrap_or(text))? {
        size @ ..=limits::FRAME_BYTES_MAX => Ok(size),
        _ => Err(InvalidValue::new(format!(
            "the maximum request size is {} bytes",
            limits::FRAME_BYTES_MAX
        ))),
    }
}
