//! The flags of `klog log`.

use super::{Flag, Live, Verb, one, plain, switch};
use crate::cmd::log;

const PLACE: Flag = plain("folder", "DIR", "Data directory, partition directory or .log file").live(Live::Files).required();

pub const VERB: Verb = Verb {
    name: "log",
    about: "Dump, verify and repair log segments offline",
    more: "Reads the data directories of klog and Apache Kafka directly, without contacting a broker. Stop the broker first.",
    examples: &[
        ("klog log verify klog-data", "Check all batches and indexes"),
        ("klog log dump klog-data/orders-0 -f '%o %k %s\\n'", "Print the records of one partition"),
    ],
    flags: &[],
    verbs: &[
        Verb {
            name: "dump",
            about: "Print the batches or records in log segments",
            more: "Prints one line per batch by default. -f and -J print records, in the formats of 'klog consume'. Corrupt data is \
                   reported, and valid batches after it are still printed.",
            examples: &[("klog log dump klog-data/orders-0 -f '%o %k: %s\\n'", "Print the records of one partition")],
            flags: &[
                PLACE,
                one("format", "FORMAT", "Print records with a format string").short('f'),
                switch("json-lines", "Print each record as a line of JSON").short('J'),
                switch("raw", "Do not decode internal records"),
            ],
            verbs: &[],
            run: Some(log::dump),
        },
        Verb {
            name: "verify",
            about: "Check checksums, offsets, indexes and leader epochs",
            more: "",
            examples: &[("klog log verify klog-data", "Verify every partition of a broker")],
            flags: &[PLACE],
            verbs: &[],
            run: Some(log::verify),
        },
        Verb {
            name: "repair",
            about: "Remove corrupt data from logs and keep every valid batch",
            more: "If another broker has an in-sync replica, start this broker instead: it repairs the log from that replica \
                   without loss. This command accepts the loss of corrupt and missing records.\n\n\
                   Removed data is saved next to the segment as FILE.damaged-POSITION. Invalid indexes are deleted, and the broker \
                   rebuilds them at its next start. If the marker of an aborted transaction is corrupt, that transaction's records are \
                   removed too. A batch with a valid checksum is kept even if its records cannot be decoded; the command reports it and \
                   fails.\n\n\
                   A directory that a broker is using cannot be repaired.",
            examples: &[("klog log repair klog-data --dry-run", "Show the repairs without making them")],
            flags: &[
                PLACE,
                switch("yes", "Do not ask for confirmation").short('y'),
                switch("dry-run", "Show the changes without making them"),
            ],
            verbs: &[],
            run: Some(log::repair),
        },
    ],
    run: None,
};
