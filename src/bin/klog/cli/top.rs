//! The flags of `klog top`.

use super::{Live, Verb, many, one, switch};
use crate::cmd;

pub const VERB: Verb = Verb {
    name: "top",
    about: "Monitor throughput, consumer lag, leaders and node status",
    more: "Shows a live view if stdout is a terminal, and one snapshot otherwise.\n\n\
           Record rates count appended records. Byte rates measure how fast the leader replicas grow on disk, and are unknown while \
           records are being deleted. Lag is measured to the last stable offset. (+N?) counts the records in partitions for which a \
           group has no committed offset.\n\n\
           Press t or g to focus the topics or groups, and scroll with Up, Down, PgUp, PgDn, Home and End. n returns to the nodes. \
           / filters by name, and ? lists all keys.\n\n\
           Press q or Ctrl-C to quit. In a local cluster, select a node with Up, Down or a digit, then press:\n\
           k  to kill it\n\
           p  to pause it\n\
           r  to resume it\n\
           x  to stop it gracefully\n\
           s  to start it\n\
           i  to isolate it from the other nodes\n\
           h  to heal all network faults",
    examples: &[
        ("klog top", "Monitor the current profile's brokers, or the running local cluster"),
        ("klog top --json -t orders --interval 5s", "Measure one topic for five seconds and print the result as JSON"),
    ],
    flags: &[
        many("topic", "TOPIC", "Show only this topic (repeatable)\nDefaults to all topics except internal ones.")
            .short('t')
            .live(Live::Topics),
        switch("regex", "Treat topic names as regular expressions\nEach must match a whole name.").short('r'),
        switch("internal", "Include internal topics").short('i'),
        one("interval", "DURATION", "Sampling and refresh interval [default: 1s]"),
        switch("once", "Print one snapshot and exit, even on a terminal"),
    ],
    verbs: &[],
    run: Some(cmd::top::run),
};
