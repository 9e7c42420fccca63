//! The flags of `klog txn`.

use super::{Flag, Live, Verb, many, one, plains, switch};
use crate::cmd::txn;

const IDS: Flag = plains("id", "ID", "Transactional ids");
const REGEX: Flag = switch("regex", "The names are regular expressions, each matching a whole name").short('r');
const TOPICS: Flag = plains("topic", "TOPIC", "Topics [default: all]").live(Live::Topics);
const PARTITIONS: Flag = one("partitions", "N,…", "Only these partitions: 0,1,5-7").short('p');

pub const VERB: Verb = Verb {
    name: "txn",
    about: "Show transactions, and end those that hold up readers",
    more: "",
    examples: &[
        ("klog txn list --state Ongoing --longer-than 1m", "transactions that are open for more than a minute"),
        ("klog txn hanging", "those that nobody will ever end"),
    ],
    flags: &[],
    verbs: &[LIST, DESCRIBE, PRODUCERS, HANGING, ABORT],
    run: None,
};

const LIST: Verb = Verb {
    name: "list",
    about: "List transactional ids with the state of their last transaction",
    more: "",
    examples: &[("klog txn list --state Ongoing", "what is open now")],
    flags: &[
        IDS,
        REGEX,
        many("state", "STATE", "Only in this state").choices(&[
            "Empty",
            "Ongoing",
            "PrepareCommit",
            "PrepareAbort",
            "CompleteCommit",
            "CompleteAbort",
            "PrepareEpochFence",
            "Dead",
        ]),
        many("producer-id", "N", "Only of this producer"),
        one("longer-than", "DURATION", "Only with a transaction that has been open for longer: 30s, 5m"),
    ],
    verbs: &[],
    run: Some(txn::list::run),
};

const DESCRIBE: Verb = Verb {
    name: "describe",
    about: "Show who has a transactional id, and what its open transaction wrote to",
    more: "",
    examples: &[("klog txn describe payments", "one transactional id")],
    flags: &[IDS.required(), REGEX],
    verbs: &[],
    run: Some(txn::list::describe),
};

const PRODUCERS: Verb = Verb {
    name: "producers",
    about: "Show the idempotent producers that partitions remember",
    more: "OPEN FROM is the offset at which a transaction begins that is open in the partition.",
    examples: &[("klog txn producers orders -p 0", "who wrote to one partition")],
    flags: &[plains("topic", "TOPIC", "Topics").live(Live::Topics).required(), REGEX, PARTITIONS],
    verbs: &[],
    run: Some(txn::hanging::producers),
};

const HANGING: Verb = Verb {
    name: "hanging",
    about: "Find transactions that no coordinator knows of any more",
    more: "Nobody ends such a transaction, and readers of committed records wait at its first record for ever. \
           klog txn abort with topic, partition and offset ends it.",
    examples: &[("klog txn hanging --longer-than 1h", "silent for an hour")],
    flags: &[
        TOPICS,
        REGEX,
        PARTITIONS,
        one("longer-than", "DURATION", "Only where the producer has been silent for longer [default: 15m, the longest that brokers allow]"),
    ],
    verbs: &[],
    run: Some(txn::hanging::run),
};

const ABORT: Verb = Verb {
    name: "abort",
    about: "Abort open transactions",
    more: "Those of transactional ids are aborted by their coordinator, and the producers that have the ids are fenced. \
           With -t, -p and -o it is the hanging transaction that begins at this offset.",
    examples: &[
        ("klog txn abort billing-7", "the open transaction of a transactional id"),
        ("klog txn abort -t orders -p 3 -o 1200", "a hanging one, as klog txn hanging shows it"),
    ],
    flags: &[
        IDS,
        one("topic", "TOPIC", "The topic of a hanging transaction").short('t').live(Live::Topics),
        one("partition", "N", "Its partition").short('p'),
        one("offset", "N", "Where it begins").short('o'),
        switch("yes", "Do not ask").short('y'),
        switch("dry-run", "Only show what would be done"),
    ],
    verbs: &[],
    run: Some(txn::abort::run),
};
