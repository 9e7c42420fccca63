//! The flags of `klog produce`.

use super::{Live, Verb, many, maybe, one, plain, several, switch};
use crate::cmd;

pub const VERB: Verb = Verb {
    name: "produce",
    about: "Store records: lines of stdin or of files",
    more: "Every line is a record, empty ones too, and so is a last line without newline. Lines that come slowly are stored at once, unless linger.ms is set.\n\
           A line may have the length that the broker's max.message.bytes allows; a terminal takes 4094 bytes. With --acks 0 nobody says what is refused, and what \
           follows a refused record may be lost with it. With --acks 1 what is sent again may come twice, or behind later records; \
           -X max.in.flight.requests.per.connection=1 keeps the order.\n\n\
           Input formats (-f):\n\
           %t topic  %p partition  %k key  %v value (also %s)  %T timestamp in ms  %d date and time\n\
           %K %V sizes of key and value, read before them (-1 for null)  %o an offset, ignored\n\
           %h headers n=v,…  %H number of headers, read before %h{…}: each through a format\n\
           Modifiers: {hex} {base64} {json} {SIZE} of text; {big8..big64} {little8..little64} of numbers\n\
           {json} reads what consume writes: a string is its text, {\"base64\":…} its bytes, null is null; other JSON stays as it is.\n\
           A field without a size ends where the text after it in the format begins. A record that does not fit is told, and the next ones \
           are read where the format has no sizes and ends in text of its own.\n\n\
           A record of -J or -f goes to the partition that it names, unless -p or --partitioner is given. A topic that \
           this run made gets the partitions that records name, up to 1,000, unless --create=P says how many it has or a key has \
           chosen its partition before.\n\n\
           What the file of --failed had before may be this run's input: a run that does not reach the end of its input, has a failure \
           while a pipe still brings more, or gets fewer records through a pipe than that has lines, keeps that as FILE.before, where \
           that name can be made. A stdout that cannot be written ends -T and --report, not the storing; the exit code is 1 then.\n\n\
           With --txn all of the input is one transaction. Readers of committed records, as klog consume is one, see it whole at its end, \
           or never: a record that cannot be stored, broken input or a signal aborts it. One transactional id has one writer; a new one \
           ends what the last one left open.",
    examples: &[
        ("seq 1 1000 | klog produce numbers", "a record a line"),
        ("klog produce orders -K: -z zstd -l orders.txt", "lines 'key:value' of a file, compressed"),
        ("klog consume a -e -J | klog produce b -J", "copy a topic, every byte, header and timestamp"),
        ("klog produce prices -l prices.txt --txn import", "readers see all of the file or nothing"),
    ],
    flags: &[
        plain("to", "TOPIC", "The topic; with -J and -f each record may name its own").live(Live::Topics),
        one("topic", "TOPIC", "The topic").short('t').live(Live::Topics),
        one("key", "KEY", "The key of every record that has none in the input").short('k'),
        one("key-delimiter", "DELIM", "A line is key, DELIM, value").short('K'),
        one("delimiter", "DELIM", "What ends a record [default: \\n]").short('D'),
        many("header", "NAME=VALUE", "A header of every record; NAME alone is null, NAME= is empty").short('H'),
        switch("null", "An empty value is null; unlike kcat's, an empty key stays one").short('Z'),
        one("partition", "N", "The partition of every record").short('p'),
        one("partitioner", "HOW", "Who chooses the partition [default: murmur2, as Java does; kcat has consistent_random]").choices(&[
            "murmur2",
            "consistent",
            "consistent_random",
            "fnv1a",
            "random",
            "sticky",
        ]),
        one("compression", "CODEC", "none, gzip, snappy, lz4 or zstd, with :LEVEL for gzip and zstd").short('z'),
        one("acks", "WHO", "Who has to have a record before it counts [default: all]").choices(&["0", "1", "all"]),
        several("lines", "FILE", "Lines of these files; - is stdin").short('l').live(Live::Files),
        several("whole", "FILE", "Each of these files is one record; without FILE all of stdin is one").live(Live::Files),
        switch("json-lines", "The input is JSON lines as klog consume -J writes them").short('J'),
        one("format", "FORMAT", "The input has this format").short('f'),
        one("timestamp", "TIME", "The time of every record: RFC 3339, a local date, epoch s or ms, or a duration back such as -1h"),
        one("rate", "N", "At most so many records a second"),
        one("txn", "ID", "All of the input is one transaction with this transactional id"),
        one("txn-every", "N", "With --txn: every N records are a transaction"),
        maybe("create", "P[:RF]", "", "Make a topic that is not there, also one that a record names"),
        one("failed", "FILE", "Write records that were not stored here as JSON lines, with line number and reason").live(Live::Files),
        one("report", "FORMAT", "Write where each record was stored: %t %p %o %i (its number) %T %d"),
        switch("tee", "Write the values to stdout as well").short('T'),
    ],
    verbs: &[],
    run: Some(cmd::produce::run),
};
