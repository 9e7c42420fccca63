//! The flags of `klog bench`.

use super::{Flag, Live, Verb, one};
use crate::cmd::bench;

const TOPIC: Flag = one("topic", "TOPIC", "Topic to use and keep [default: a temporary topic]").short('t').live(Live::Topics);
const PARTITIONS: Flag = one("partitions", "N", "Number of partitions of a new topic [default: 1]").short('p');
const REPLICAS: Flag =
    one("replicas", "N", "Replication factor of a new topic\nDefaults to the broker's default.replication.factor.").short('r');
const COUNT: Flag = one("count", "N", "Number of records [default: 1000000]").short('c');
const SIZE: Flag = one("size", "BYTES", "Value size in bytes [default: 100]");
const ACKS: Flag = one("acks", "N", "Required acks: 0, 1 or all [default: all]").choices(&["0", "1", "all"]);
const COMPRESSION: Flag =
    one("compression", "CODEC", "none, gzip, snappy, lz4 or zstd [default: none]\nFor gzip and zstd you can add a level, e.g. zstd:9.")
        .short('z');

pub const VERB: Verb = Verb {
    name: "bench",
    about: "Benchmark throughput, latency and failover",
    more: "Values are random letters, so they compress poorly. Percentiles come from an HdrHistogram of all records. With --rate, the \
           latency of a delayed record is measured from its scheduled send time.",
    examples: &[
        ("klog bench produce --size 1000 -z lz4", "Produce one million records of 1000 bytes"),
        ("klog cluster run -n 1 -- klog bench latency", "Measure latency against a temporary broker"),
        ("klog bench failover", "Measure how long writes stall when a leader crashes"),
    ],
    flags: &[],
    verbs: &[
        Verb {
            name: "produce",
            about: "Measure producer throughput and acknowledgement latency",
            more: "With --acks 0, a record counts as soon as it is sent, whether or not the broker stores it.",
            examples: &[("klog bench produce --size 1000 -z lz4 --acks 1", "Produce one million records of 1000 bytes")],
            flags: &[
                TOPIC,
                PARTITIONS,
                REPLICAS,
                COUNT,
                SIZE,
                ACKS,
                COMPRESSION,
                one("rate", "N", "Records per second [default: unlimited]"),
            ],
            verbs: &[],
            run: Some(bench::produce),
        },
        Verb {
            name: "consume",
            about: "Measure consumer throughput",
            more: "A newly created topic is filled before the measurement starts.",
            examples: &[("klog bench consume -t orders", "Consume an existing topic")],
            flags: &[TOPIC, PARTITIONS, REPLICAS, COUNT, SIZE, COMPRESSION],
            verbs: &[],
            run: Some(bench::consume),
        },
        Verb {
            name: "latency",
            about: "Measure end-to-end latency from producer to consumer",
            more: "Values are at least 16 bytes long. Records from other producers are ignored.",
            examples: &[("klog bench latency --rate 5000 -c 50000", "Run for ten seconds at 5000 records per second")],
            flags: &[
                TOPIC,
                PARTITIONS,
                REPLICAS,
                SIZE,
                ACKS,
                one("count", "N", "Number of records [default: 10000]").short('c'),
                one("rate", "N", "Records per second [default: 1000]"),
            ],
            verbs: &[],
            run: Some(bench::latency),
        },
        Verb {
            name: "failover",
            about: "Measure how long writes stall when a partition leader is killed",
            more: "Produces continuously with acks=all to a partition with three replicas. Each round kills the leader (SIGKILL), \
                   reports the longest gap between acknowledgements, restarts the node, and waits until all replicas are in the ISR. \
                   The gap includes the normal interval between records (1/rate). Finally, the command verifies that every acknowledged \
                   record is in the log exactly once and in order.",
            examples: &[("klog bench failover --rounds 10", "Run ten failovers on a temporary three-node cluster")],
            flags: &[
                one("rounds", "N", "Number of leaders to kill [default: 5]"),
                one("rate", "N", "Records per second [default: 500]"),
                SIZE,
                one(
                    "name",
                    "NAME",
                    "Local cluster whose nodes are killed\n\
                     Defaults to the cluster of the enclosing 'klog cluster run', or else a temporary cluster.",
                )
                .live(Live::Clusters),
            ],
            verbs: &[],
            run: Some(bench::failover::run),
        },
    ],
    run: None,
};
