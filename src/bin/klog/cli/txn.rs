//! The flags of `klog txn`.

use super::{Flag, Live, Verb, many, one, plains, switch};
use crate::cmd::txn;

const IDS: Flag = plains("id", "ID", "Transactional IDs");
const REGEX: Flag = switch("regex", "Treat names as regular expressions\nEach must match a whole name.").short('r');
const TOPICS: Flag = plains("topic", "TOPIC", "Topic names [default: all]").live(Live::Topics);
const PARTITIONS: Flag = one("partitions", "N,…", "Only these partitions, e.g. 0,1,5-7").short('p');

pub const VERB: Verb = Verb {
    name: "txn",
    about: "Inspect and abort transactions",
    more: "",
    examples: &[
        ("klog txn list --state Ongoing --longer-than 1m", "List transactions that have been open for more than a minute"),
        ("klog txn hanging", "Find hanging transactions"),
    ],
    flags: &[],
    verbs: &[LIST, DESCRIBE, PRODUCERS, HANGING, ABORT],
    run: None,
};

const LIST: Verb = Verb {
    name: "list",
    about: "List transactional IDs and their transaction state",
    more: "",
    examples: &[("klog txn list --state Ongoing", "List open transactions")],
    flags: &[
        IDS,
        REGEX,
        many("state", "STATE", "Filter by state, e.g. Ongoing (repeatable)").choices(&[
            "Empty",
            "Ongoing",
            "PrepareCommit",
            "PrepareAbort",
            "CompleteCommit",
            "CompleteAbort",
            "PrepareEpochFence",
            "Dead",
        ]),
        many("producer-id", "N", "Filter by producer ID (repeatable)"),
        one("longer-than", "DURATION", "Only transactions open for longer, e.g. 30s"),
    ],
    verbs: &[],
    run: Some(txn::list::run),
};

const DESCRIBE: Verb = Verb {
    name: "describe",
    about: "Show a transaction's producer, state and partitions",
    more: "",
    examples: &[("klog txn describe payments", "Describe the transactional ID 'payments'")],
    flags: &[IDS.required(), REGEX],
    verbs: &[],
    run: Some(txn::list::describe),
};

const PRODUCERS: Verb = Verb {
    name: "producers",
    about: "Show the idempotent producer state of partitions",
    more: "OPEN FROM is the first offset of the producer's open transaction in the partition.",
    examples: &[("klog txn producers orders -p 0", "List the producers of partition 0")],
    flags: &[plains("topic", "TOPIC", "Topic names").live(Live::Topics).required(), REGEX, PARTITIONS],
    verbs: &[],
    run: Some(txn::hanging::producers),
};

const HANGING: Verb = Verb {
    name: "hanging",
    about: "Find open transactions that no coordinator tracks",
    more: "A hanging transaction never completes, and blocks read_committed consumers at its first offset. Abort it with 'klog txn \
           abort -t TOPIC -p PARTITION -o OFFSET'.",
    examples: &[("klog txn hanging --longer-than 1h", "Check only producers that have been idle for over an hour")],
    flags: &[
        TOPICS,
        REGEX,
        PARTITIONS,
        one(
            "longer-than",
            "DURATION",
            "Minimum producer idle time [default: 15m]\nThis matches the default of the broker's transaction.max.timeout.ms.",
        ),
    ],
    verbs: &[],
    run: Some(txn::hanging::run),
};

const ABORT: Verb = Verb {
    name: "abort",
    about: "Abort open transactions",
    more: "Given transactional IDs, the coordinator aborts their open transactions and fences their producers. Given -t, -p and -o, the \
           command aborts the hanging transaction that starts at that offset.",
    examples: &[
        ("klog txn abort billing-7", "Abort the open transaction of a transactional ID"),
        ("klog txn abort -t orders -p 3 -o 1200", "Abort a transaction reported by 'klog txn hanging'"),
    ],
    flags: &[
        IDS,
        one("topic", "TOPIC", "Topic of the hanging transaction").short('t').live(Live::Topics),
        one("partition", "N", "Partition of the hanging transaction").short('p'),
        one("offset", "N", "First offset of the hanging transaction").short('o'),
        switch("yes", "Do not ask for confirmation").short('y'),
        switch("dry-run", "Show the changes without making them"),
    ],
    verbs: &[],
    run: Some(txn::abort::run),
};
