//! The flags of `klog consume`.

use super::{Live, Verb, many, one, plains, switch};
use crate::cmd;

pub const VERB: Verb = Verb {
    name: "consume",
    about: "Read records, and follow what comes",
    more: "Positions (-o): start, end, stored, N, +N (after the start), -N (before the end), @TIME, and ranges of them: N:M, :end, \
           @T1:T2, @TIME:+1h. The end of a range is not included. +N and -N count offsets, which markers of transactions, aborted and \
           compacted records have too; --tail counts records. TIME is RFC 3339, a date, epoch seconds or milliseconds, or a duration \
           back such as -1h. A date or time without an offset is local (TZ). In a group, a position counts where the group has \
           committed nothing yet. A position beyond the end is the end, but a range N:M is waited for. A time is the first offset with \
           that timestamp or a later one, which may be the marker of a transaction; where timestamps do not rise, it and --tail are \
           not exact: that reads no further back than a run of old records. Partitions that are added while it follows, and with -r \
           topics that are made, are read from their start.\n\n\
           A group's commits follow what the reader has taken from stdout, once a second (-X auto.commit.interval.ms, \
           -X enable.auto.commit=false for none), and a member ends when all is taken. The first 1000 records go through a pipe one by \
           one, so that `| head -2` commits two; later ones in steps as large as the reader keeps up with. What a reader has in a buffer \
           of its own counts as taken.\n\n\
           --order time waits for every partition that may have an older record; one that has nothing new is waited for \
           no longer than a fifth of a second, and a leader that is silent no longer than five seconds, unless there is an end \
           (-e) up to which all are read.\n\n\
           Formats (-f), as in kcat:\n\
           %t topic  %p partition  %o offset  %k key  %v value (also %s)  %K %V their sizes (-1 for null; also %S)\n\
           %R value size as 4 bytes  %h headers n=v,…  %h{…} each header through a format (%k name, %v value)\n\
           %H number of headers  %T timestamp in ms  %d RFC 3339  %d{strftime}  %e leader epoch\n\
           %x %y producer id and epoch  %a{compression} %a{timestamp-type} %a{txn} %a{control}\n\
           %[ %| %] log start, last stable offset, high watermark  %i number of the record  %% a percent sign\n\
           Modifiers: {hex} {base64} {json} of bytes; {hex} {big8..big64} {little8..little64} of numbers",
    examples: &[
        ("klog consume orders -e -f '%p %o %k: %s\\n'", "all there is, with partition, offset and key"),
        ("klog consume orders -o @-1h:end -J", "the last hour as JSON lines"),
        ("klog consume orders --tail 10", "the ten newest records of all partitions, then what comes"),
        ("klog consume __consumer_offsets -e", "what groups committed, decoded"),
        ("klog consume orders -g billing -c 100", "the next hundred records of a group"),
    ],
    flags: &[
        plains("from", "TOPIC", "Topics").live(Live::Topics),
        many("topic", "TOPIC", "A topic").short('t').live(Live::Topics),
        switch("regex", "Topics are regular expressions, each matching a whole name").short('r'),
        one("partitions", "N,…", "Only these partitions: 0,1,5-7").short('p'),
        one("group", "GROUP", "As a member of this consumer group").short('g').live(Live::Groups),
        one("protocol", "WHICH", "The group's protocol: consumer is that of KIP-848 [default: classic]").choices(&["classic", "consumer"]),
        one("instance-id", "ID", "A static member of the group, which may come back without a rebalance").named(),
        one("offset", "POSITION", "From where, and up to where [default: start]; in a group only where it committed nothing").short('o'),
        one("count", "N", "Stop after so many records").short('c'),
        one("tail", "N", "Begin with the last N records of all partitions together, by time"),
        one("order", "HOW", "time merges the partitions by timestamp [default: as they come]").choices(&["time"]),
        switch("exit", "Stop at the ends that partitions have now").short('e'),
        one("format", "FORMAT", "Write records in this format").short('f'),
        switch("json-lines", "Write JSON lines").short('J'),
        one("value", "AS", "How JSON lines show values [default: text]").choices(&["text", "json"]),
        one("key-delimiter", "DELIM", "Write key, DELIM, value").short('K'),
        one("delimiter", "DELIM", "What follows a record [default: \\n]").short('D'),
        switch("null", "Write NULL for null").short('Z'),
        many(
            "grep",
            "PLACE:REGEX",
            "Only records with a key (k:), value (v:) or header (h:NAME:) like this; ! before it negates; several must all hold",
        ),
        one("isolation", "LEVEL", "Whether records of open and aborted transactions show [default: committed]")
            .choices(&["committed", "uncommitted"]),
        switch("control", "Show the markers at the ends of transactions, too"),
        switch("raw", "Show __consumer_offsets, __transaction_state and markers as they are stored, not decoded"),
        one(
            "timeout",
            "DURATION",
            "Stop when nothing came for so long, such as 10s: a failure before an end or a count; in a group from when it \
             told us our share, and a failure where it does not within default.api.timeout.ms",
        ),
    ],
    verbs: &[],
    run: Some(cmd::consume::run),
};
