//! The arguments and help of `klog bench`.

use super::{consume, failover, latency, produce, value_size};
use crate::command::{Resource, Subcommand};

#[derive(clap::Args)]
pub struct TopicArgs {
    /// Topic to use and keep [default: a temporary topic]
    #[arg(short, long)]
    pub topic: Option<String>,
    /// Number of partitions of a new topic [default: 1]
    #[arg(short, long, value_name = "N")]
    pub partitions: Option<i32>,
    /// Replication factor of a new topic
    ///
    /// Defaults to the broker's default.replication.factor.
    #[arg(short, long, value_name = "N")]
    pub replicas: Option<i16>,
}

#[derive(clap::Args)]
pub struct ProduceArgs {
    #[command(flatten)]
    pub topic: TopicArgs,
    /// Number of records [default: 1000000]
    #[arg(short, long, value_name = "N", default_value = "1000000")]
    pub count: u64,
    /// Value size in bytes [default: 100]
    #[arg(long, value_name = "BYTES", default_value = "100", value_parser = value_size)]
    pub size: usize,
    /// Required acks: 0, 1 or all [default: all]
    #[arg(long, value_name = "N", value_parser = ["0", "1", "all"])]
    pub acks: Option<String>,
    /// none, gzip, snappy, lz4 or zstd [default: none]
    ///
    /// For gzip and zstd you can add a level, e.g. zstd:9.
    #[arg(short = 'z', long, value_name = "CODEC")]
    pub compression: Option<String>,
    /// Records per second [default: unlimited]
    #[arg(long, value_name = "N")]
    pub rate: Option<u32>,
}

#[derive(clap::Args)]
pub struct ConsumeArgs {
    #[command(flatten)]
    pub topic: TopicArgs,
    /// Number of records [default: 1000000]
    #[arg(short, long, value_name = "N", default_value = "1000000")]
    pub count: u64,
    /// Value size in bytes [default: 100]
    #[arg(long, value_name = "BYTES", value_parser = value_size)]
    pub size: Option<usize>,
    /// none, gzip, snappy, lz4 or zstd [default: none]
    ///
    /// For gzip and zstd you can add a level, e.g. zstd:9.
    #[arg(short = 'z', long, value_name = "CODEC")]
    pub compression: Option<String>,
}

#[derive(clap::Args)]
pub struct LatencyArgs {
    #[command(flatten)]
    pub topic: TopicArgs,
    /// Value size in bytes [default: 100]
    #[arg(long, value_name = "BYTES", default_value = "100", value_parser = value_size)]
    pub size: usize,
    /// Required acks: 0, 1 or all [default: all]
    #[arg(long, value_name = "N", value_parser = ["0", "1", "all"])]
    pub acks: Option<String>,
    /// Number of records [default: 10000]
    #[arg(short, long, value_name = "N", default_value = "10000")]
    pub count: u64,
    /// Records per second [default: 1000]
    #[arg(long, value_name = "N", default_value = "1000")]
    pub rate: u32,
}

pub fn command() -> Subcommand {
    Subcommand::group("bench", "Benchmark throughput, latency and failover")
        .details(
            "Values are random letters, so they compress poorly. Percentiles come from an \
             HdrHistogram of all records. With --rate, the latency of a delayed record is \
             measured from its scheduled send time.",
        )
        .examples(&[
            ("klog bench produce --size 1000 -z lz4", "Produce one million records of 1000 bytes"),
            (
                "klog cluster run -n 1 -- klog bench latency",
                "Measure latency against a temporary broker",
            ),
            ("klog bench failover", "Measure how long writes stall when a leader crashes"),
        ])
        .acls(&[(Resource::Topic, "read write")])
        .topic_acl_note("; without -t, the temporary topic also needs 'create delete'")
        .subcommands([produce_command(), consume_command(), latency_command(), failover::command()])
}

fn produce_command() -> Subcommand {
    Subcommand::new("produce", "Measure producer throughput and acknowledgement latency", produce)
        .details(
            "With --acks 0, a record counts as soon as it is sent, whether or not the broker \
             stores it.",
        )
        .examples(&[(
            "klog bench produce --size 1000 -z lz4 --acks 1",
            "Produce one million records of 1000 bytes",
        )])
}

fn consume_command() -> Subcommand {
    Subcommand::new("consume", "Measure consumer throughput", consume)
        .details("A newly created topic is filled before the measurement starts.")
        .examples(&[("klog bench consume -t orders", "Consume an existing topic")])
}

fn latency_command() -> Subcommand {
    Subcommand::new("latency", "Measure end-to-end latency from producer to consumer", latency)
        .details("Values are at least 16 bytes long. Records from other producers are ignored.")
        .examples(&[(
            "klog bench latency --rate 5000 -c 50000",
            "Run for ten seconds at 5000 records per second",
        )])
}
