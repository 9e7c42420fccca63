//! The flags of `klog topic`.

use super::{Flag, Live, Verb, many, one, plain, plains, switch};
use crate::cmd::topic;

const YES: Flag = switch("yes", "Do not ask for confirmation").short('y');
const DRY: Flag = switch("dry-run", "Show the changes without making them");
const REGEX: Flag = switch("regex", "Treat names as regular expressions\nEach must match a whole name.").short('r');
const TOPICS: Flag = plains("topic", "TOPIC", "Topic names").live(Live::Topics);
const PARTITIONS: Flag = one("partitions", "N,…", "Only these partitions, e.g. 0,1,5-7").short('p');
const ASSIGN: Flag = one(
    "assign",
    "IDS,…",
    "Manual replica assignment, e.g. 1:2,2:3\n\
     Commas separate partitions, and colons separate the broker IDs of one partition.",
);

pub const VERB: Verb = Verb {
    name: "topic",
    about: "Create, inspect, alter and delete topics",
    more: "",
    examples: &[
        ("klog topic create orders -p 6 -c retention.ms=3600000", "Create a topic with six partitions and one hour of retention"),
        ("klog topic list", "List topics with record counts and sizes"),
    ],
    flags: &[],
    verbs: &[CREATE, LIST, DESCRIBE, DELETE, CONFIG, GROW, REPLICAS, TRIM, OFFSETS, APPLY, COPY],
    run: None,
};

const CREATE: Verb = Verb {
    name: "create",
    about: "Create topics",
    more: "",
    examples: &[
        ("klog topic create orders invoices -p 6 -r 3", "Create two topics, each with six partitions and replication factor 3"),
        ("klog topic create users -r 3 -c cleanup.policy=compact -c min.insync.replicas=2", "Create a compacted topic"),
    ],
    flags: &[
        TOPICS.required(),
        one("partitions", "N", "Number of partitions\nDefaults to the broker's num.partitions.").short('p'),
        one("replicas", "N", "Replication factor\nDefaults to the broker's default.replication.factor.").short('r'),
        many("config", "KEY=VALUE", "Set a topic config (repeatable)").short('c'),
        ASSIGN,
        switch("if-not-exists", "Succeed if the topic already exists"),
        DRY,
    ],
    verbs: &[],
    run: Some(topic::create::run),
};

const LIST: Verb = Verb {
    name: "list",
    about: "List topics with record counts and sizes",
    more: "Record counts are computed from offsets, so they include transaction markers, aborted records and records removed by \
           compaction. Sizes include all replicas.",
    examples: &[
        ("klog topic list -r 'order.*'", "List the topics whose names start with 'order'"),
        ("klog topic list --names --no-headers", "Print one name per line"),
    ],
    flags: &[TOPICS, REGEX, switch("internal", "Include internal topics").short('i'), switch("names", "Print only the names (faster)")],
    verbs: &[],
    run: Some(topic::list::run),
};

const DESCRIBE: Verb = Verb {
    name: "describe",
    about: "Show partitions, leaders, replicas, ISR, offsets and configs",
    more: "Configs that have Kafka's default value are shown only with -v.",
    examples: &[("klog topic describe --health under-replicated", "Show the under-replicated partitions of all topics")],
    flags: &[
        TOPICS,
        REGEX,
        one(
            "health",
            "STATE",
            "Show only unhealthy partitions, e.g. under-replicated\n\
             Fails if the cluster has no controller, because the brokers then cannot tell which nodes are down.",
        )
        .choices(&["under-replicated", "offline", "under-min-isr"]),
    ],
    verbs: &[],
    run: Some(topic::describe::run),
};

const DELETE: Verb = Verb {
    name: "delete",
    about: "Delete topics and all their records",
    more: "",
    examples: &[("klog topic delete -r 'test-.*' --dry-run", "Show which topics would be deleted")],
    flags: &[TOPICS.required(), REGEX, switch("if-exists", "Succeed if the topic does not exist"), YES, DRY],
    verbs: &[],
    run: Some(topic::delete::run),
};

const CONFIG: Verb = Verb {
    name: "config",
    about: "Show and change topic configs",
    more: "",
    examples: &[("klog topic config set orders cleanup.policy=compact", "Enable log compaction")],
    flags: &[],
    verbs: &[
        Verb {
            name: "get",
            about: "Show config values and their sources",
            more: "",
            examples: &[("klog topic config get orders retention.ms", "Show the retention time and where it is set")],
            flags: &[TOPIC, plains("key", "KEY", "Config keys [default: all]")],
            verbs: &[],
            run: Some(topic::config::get),
        },
        Verb {
            name: "set",
            about: "Set topic configs",
            more: "",
            examples: &[("klog topic config set orders retention.ms=3600000", "Retain records for one hour")],
            flags: &[TOPIC, VALUES, DRY],
            verbs: &[],
            run: Some(topic::config::set),
        },
        Verb {
            name: "unset",
            about: "Reset topic configs to their defaults",
            more: "",
            examples: &[("klog topic config unset orders retention.ms", "Use the broker's default retention")],
            flags: &[TOPIC, plains("key", "KEY", "Config keys").required(), DRY],
            verbs: &[],
            run: Some(topic::config::unset),
        },
        Verb {
            name: "append",
            about: "Add values to list configs",
            more: "",
            examples: &[("klog topic config append orders cleanup.policy=compact", "Add compaction to the cleanup policy")],
            flags: &[TOPIC, VALUES, DRY],
            verbs: &[],
            run: Some(topic::config::append),
        },
        Verb {
            name: "subtract",
            about: "Remove values from list configs",
            more: "",
            examples: &[("klog topic config subtract orders cleanup.policy=delete", "Stop deleting segments by age or size")],
            flags: &[TOPIC, VALUES, DRY],
            verbs: &[],
            run: Some(topic::config::subtract),
        },
    ],
    run: None,
};

const TOPIC: Flag = plain("topic", "TOPIC", "Topic name").live(Live::Topics).required();
const VALUES: Flag = plains("value", "KEY=VALUE", "Config keys and values").required();

const GROW: Verb = Verb {
    name: "grow",
    about: "Add partitions to a topic",
    more: "Changing the partition count changes which partition a key maps to. Existing records are not moved.",
    examples: &[("klog topic grow orders 12", "Increase the partition count to 12"), ("klog topic grow orders +2", "Add two partitions")],
    flags: &[TOPIC, plain("to", "N", "New partition count, or +N to add N partitions").required(), ASSIGN, DRY],
    verbs: &[],
    run: Some(topic::grow::run),
};

const REPLICAS: Verb = Verb {
    name: "replicas",
    about: "Change the replication factor or reassign partitions",
    more: "Without -r, --on, --assign or --cancel, lists the reassignments in progress.\n\n\
           Existing replicas stay in place if possible, and new ones go to the brokers with the fewest replicas. The command waits for \
           the reassignments to finish. After --timeout it reports which brokers it is waiting for, and the reassignments continue in \
           the background.",
    examples: &[
        ("klog topic replicas orders -r 3", "Change the replication factor to 3"),
        ("klog topic replicas orders --on 2,3 --dry-run", "Show the plan for reassigning the topic to brokers 2 and 3"),
    ],
    flags: &[
        TOPICS,
        switch("regex", "Treat names as regular expressions\nEach must match a whole name. Internal topics can match too."),
        PARTITIONS,
        one("replicas", "N", "New replication factor").short('r'),
        one("on", "IDS", "Place replicas only on these brokers, e.g. 1,2,3"),
        ASSIGN,
        switch("cancel", "Cancel reassignments in progress"),
        switch("no-wait", "Do not wait for the reassignments to finish"),
        one("timeout", "DURATION", "Maximum time to wait [default: 5m]"),
        YES,
        DRY,
    ],
    verbs: &[],
    run: Some(topic::replicas::run),
};

const APPLY: Verb = Verb {
    name: "apply",
    about: "Create or update topics to match a YAML file",
    more: "File format:\n\
           topics: {NAME: {partitions: N, replicas: N, configs: {KEY: VALUE}}}\n\n\
           Only differences are applied. Anything that the file omits is left unchanged unless --prune is given. The command asks for \
           confirmation before it prunes, lowers a replication factor, or changes retention or cleanup.policy in a way that deletes \
           records.",
    examples: &[("klog topic apply -f topics.yaml --dry-run", "Show the plan and have the brokers validate it")],
    flags: &[
        one("file", "FILE", "YAML file (- for stdin)").short('f').live(Live::Files).required(),
        switch(
            "prune",
            "Delete topics and configs that are not in the file\nInternal topics and _schemas are kept. No topic is deleted if another change failed.",
        ),
        YES,
        DRY,
    ],
    verbs: &[],
    run: Some(topic::apply::run),
};

const COPY: Verb = Verb {
    name: "copy",
    about: "Copy a topic's configs and records to another topic",
    more: "Keys, values, headers and timestamps are preserved. Records keep their partition if both topics have the same partition \
           count, and their compression codec unless -X compression.type is set. A target with message.timestamp.type=LogAppendTime, \
           which it can inherit from the source, overwrites timestamps; use -c message.timestamp.type=CreateTime to keep them.\n\n\
           With --txn, each record is copied exactly once, even if the copy is stopped, killed or repeated. The source offsets are \
           committed to a group named ID in the same transactions as the records. By default they expire a week after the last run \
           (offsets.retention.minutes). Use a different ID for each target.\n\n\
           The copy fails if the source lost records in an unclean leader election, even if the source has since grown past the \
           committed offset. It cannot detect a second unclean election that restores an older, longer log.",
    examples: &[
        ("klog topic copy orders orders-test -p 12", "Copy the records to a new topic with 12 partitions"),
        ("klog topic copy orders archive --txn archiver", "Copy exactly once; a later run copies only new records"),
    ],
    flags: &[
        plain("from", "FROM", "Source topic").live(Live::Topics).required(),
        plain("to", "TO", "Target topic").required(),
        one("partitions", "N", "Number of partitions [default: same as the source]").short('p'),
        one("replicas", "N", "Replication factor [default: same as the source]").short('r'),
        many("config", "KEY=VALUE", "Override a config on the target (repeatable)").short('c'),
        switch("no-records", "Create the target without copying records"),
        switch("append", "Append to an existing target topic"),
        one("txn", "ID", "Copy exactly once with this transactional ID\nA later run with the same ID resumes where this one stopped."),
    ],
    verbs: &[],
    run: Some(topic::copy::run),
};

const TRIM: Verb = Verb {
    name: "trim",
    about: "Delete the records before an offset or time",
    more: "+N is relative to the start of the partition and -N to the end. Both count offsets, including those of transaction markers, \
           aborted records and records removed by compaction, so -N may leave fewer than N records.\n\n\
           A time without a UTC offset is local time (TZ). A time more than a day in the future is rejected; use 'end' to delete all \
           records.",
    examples: &[("klog topic trim orders -o @-7d", "Delete records older than seven days")],
    flags: &[TOPIC, one("offset", "POSITION", "First offset to keep: N, +N, -N, end or @TIME").short('o').required(), PARTITIONS, YES, DRY],
    verbs: &[],
    run: Some(topic::trim::run),
};

const OFFSETS: Verb = Verb {
    name: "offsets",
    about: "Show start and end offsets, or look up offsets by time",
    more: "",
    examples: &[("klog topic offsets orders -o @-1h", "Also show the first offset of the last hour")],
    flags: &[
        TOPICS.required(),
        PARTITIONS,
        many("offset", "POSITION", "Also look up N, +N, -N, start, end or @TIME\nCan be repeated.").short('o'),
        one("epoch", "N", "Also show the end offset of this leader epoch"),
        one(
            "isolation",
            "LEVEL",
            "Isolation level [default: uncommitted]\n\
             The end offset is the high watermark for 'uncommitted', and the last stable offset for 'committed'.",
        )
        .choices(&["committed", "uncommitted"]),
    ],
    verbs: &[],
    run: Some(topic::offsets::run),
};
