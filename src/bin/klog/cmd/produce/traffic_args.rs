//! The flags of `klog produce` that generate and replay records.

use crate::args::InvalidValue;

/// The slowest `--rate` and `--speed`.
const FACTOR_MIN: f64 = 1e-6;
/// Every key is kept in memory.
const KEYS_MAX: usize = 1_000_000;

#[derive(clap::Args)]
pub struct TrafficArgs {
    /// Generate records from a schema or an example
    ///
    /// The values follow --value-schema, or else resemble the JSON document in -l FILE or on stdin.
    /// Without --count or --rate, klog sends 10 records per second until it is interrupted.
    #[arg(long, conflicts_with_all = ["follow", "multiline", "encoding"])]
    pub generate: bool,
    /// Stop after N records
    ///
    /// They are counted before --map.
    #[arg(long, value_name = "N", value_parser = parse_count, hide_short_help = true)]
    #[arg(conflicts_with_all = ["follow", "multiline"])]
    pub count: Option<u64>,
    /// With --generate, make the same records each time
    ///
    /// The times in values then start at --timestamp, or at 2026-01-01, and advance by one second
    /// per record. --retime keeps them current.
    #[arg(long, value_name = "N", requires = "generate", hide_short_help = true)]
    pub seed: Option<u64>,
    /// With --generate, use N different keys
    ///
    /// They are values of --key-field or --key-schema, or else key-1 to key-N.
    #[arg(long, value_name = "N", value_parser = parse_keys, hide_short_help = true)]
    #[arg(requires = "generate", conflicts_with = "key")]
    pub keys: Option<usize>,
    /// Replay with the gaps between the timestamps
    ///
    /// FACTOR 1 is the original pace, and 10 is ten times as fast. The partitions of a dump file
    /// are merged by time.
    #[arg(long, value_name = "FACTOR", value_parser = parse_factor, hide_short_help = true)]
    #[arg(conflicts_with_all = ["generate", "follow", "multiline"])]
    pub speed: Option<f64>,
    /// Give each record the time at which it is sent
    #[arg(long, conflicts_with = "timestamp", hide_short_help = true)]
    pub retime: bool,
    /// Repeat the files until interrupted
    ///
    /// Without --speed, --count or --rate, klog sends 10 records per second.
    #[arg(long = "loop", hide_short_help = true)]
    #[arg(conflicts_with_all = ["generate", "follow", "multiline"])]
    pub repeats: bool,
}

/// Parses a rate or a speed.
pub fn parse_factor(text: &str) -> Result<f64, InvalidValue> {
    let factor = text.parse().ok().filter(|factor| (FACTOR_MIN..f64::INFINITY).contains(factor));
    factor.ok_or_else(|| InvalidValue::new("expected a positive number, such as 20 or 0.5"))
}

fn parse_count(text: &str) -> Result<u64, InvalidValue> {
    let count = text.parse().ok().filter(|count| *count > 0);
    count.ok_or_else(|| InvalidValue::new("expected a whole number of at least 1"))
}

fn parse_keys(text: &str) -> Result<usize, InvalidValue> {
    let count = text.parse().ok().filter(|count| (1..=KEYS_MAX).contains(count));
    count.ok_or_else(|| InvalidValue::new(format!("expected a whole number from 1 to {KEYS_MAX}")))
}
