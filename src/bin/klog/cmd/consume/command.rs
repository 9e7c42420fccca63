//! The declaration and help of `klog consume`.

use super::run::run;
use crate::command::{Resource, Scope, Subcommand};

pub fn command() -> Subcommand {
    Subcommand::new("consume", "Consume records and print them to stdout", run)
        .details(
            "By default, reads from the start and keeps waiting for new records. Partitions added \
             in the meantime, and new topics that match -r, are read from their start.\n\n\
             On a terminal, control characters in records are escaped and JSON is coloured \
             (unless NO_COLOR is set). Pipes and files get the bytes unchanged. If a schema \
             registry is known, records with a schema id are decoded for a terminal, and always \
             for filters, --jq and CSV. A filter does not change what a pipe gets.\n\n\
             Deserializers (-s):\nauto         any format from the registry, if there is a schema \
             id\navro         require this format; also protobuf, json-schema\n\
             FILE         a local .avsc, .proto[#MESSAGE] or .json schema, unless the registry has the \
             record's own\n\
             int64        a big-endian number; also int16, int32, float, double\n\
             uuid         a UUID, as text or 16 bytes\n\
             PACK         a kcat pack string such as '>q', of < > b B h H i I q Q c s $\n\
             window       a time-windowed key of Kafka Streams; also session, and window-store for a \
             window store's changelog\n\
             raw          no decoding\n\nA windowed key becomes JSON with its inner key and its times \
             in milliseconds. -s key=window:TYPE names the type of the inner key.\n\nauto, avro and an Avro FILE also read a value that is a \
             whole Avro container. \
             -s header:NAME=TYPE decodes a header as a number, a UUID \
             or with a pack string. -s headers=auto prints the binary partitions, offsets and \
             timestamps in Spring Kafka's headers in decimal.\n\n\
             Positions (-o):\nstart    the log start offset\n\
             end      the end of the partition\n\
             stored   the group's committed offset\n\
             N        offset N; 0 means the start, except in a range\n\
             +N       N offsets after the start\n\
             -N       N offsets before the end\n\
             @TIME    the first offset with a timestamp at or after TIME\n\
             FROM:TO  a range that excludes TO: N:M, :end, @T1:T2, @TIME:+1h\n\n\
             +N and -N count offsets, including those of transaction markers, aborted records and \
             records removed by compaction; use --tail to count records. A position past the end \
             means the end, but a range N:M waits for its offsets.\n\n\
             TIME is RFC 3339, a date, epoch seconds or milliseconds, or a relative time such as \
             -1h. Without a UTC offset it is local time (TZ). With a range or -e, only records \
             whose own timestamps lie in the range are printed. klog looks for late records up to \
             the end of the log. With -g, it stops at the first newer record.\n\n\
             Commits (-g):\nAn offset is committed only after its record has been read from \
             stdout, and klog waits for that before it exits. It commits once per second; change \
             this with -X auto.commit.interval.ms=MS or -X enable.auto.commit=false. The first \
             1000 records go through a pipe one at a time, so '| head -2' commits exactly two. \
             Later records go in batches sized to the reading program's speed. If that program \
             fails, klog moves the group back to where the run started and exits with 1.\n\n\
             Share groups (--share):\nA record is accepted after it has been read from stdout. -o \
             sets where a new group starts, and -e exits when the group has no records left.\n\n\
             Commands (--exec):\nCOMMAND runs with /bin/sh and gets the record on its stdin, as \
             klog would print it; -D '' omits the newline. The variables KLOG_RECORD_TOPIC, _PARTITION, \
             _OFFSET, _TIMESTAMP, _DELIVERY_COUNT, _KEY and _HEADER_<NAME> hold the metadata. \
             With --batch, they are KLOG_RECORD_TOPIC, _PARTITION, _FIRST_OFFSET, _LAST_OFFSET, \
             _COUNT and _DELIVERY_COUNT. If COMMAND ends in a pipeline, a failed stage fails the \
             record, unless it died of SIGPIPE. Exit status 126 or 127 ends the run. Commands have \
             no terminal, so they start no pager and cannot prompt. One that runs for 30s is \
             reported.\n\n\
             With -g, each record is processed at least once, and each partition in order; -j \
             runs partitions side by side. After the last retry, klog exits with 1 and leaves the \
             record uncommitted, or writes it to the --dead-letter topic. A batch that keeps \
             failing is tried record by record. A rebalance or a signal waits for running \
             commands, within max.poll.interval.ms. A command that outlives its partition is \
             killed.\n\n\
             With --share, records have no order. A failed record is retried up to the group's \
             delivery limit (5 by default). Unless the group has a dead-letter topic, klog exits \
             with 1 before the last delivery.\n\n\
             Output format (-f), as in kcat:\n\
             %t      topic\n%p      partition\n\
             %o      offset\n%k      key\n%v, %s  value\n\
             %K      key size (-1 for null)\n\
             %V, %S  value size (-1 for null)\n\
             %R      value size as 4 bytes\n\
             %h      headers as name=value,…\n\
             %h{…}   each header in a nested format (%k name, %v value)\n\
             %H      number of headers\n%T      timestamp in milliseconds\n\
             %d      timestamp in RFC 3339; %d{…} takes a strftime format\n\
             %e      leader epoch\n%x, %y  producer ID, producer epoch\n\
             %a{…}   attribute: compression, timestamp-type, txn or control\n\
             %[      log start offset\n%|      last stable offset\n\
             %]      high watermark\n%i      record number\n\
             %%      percent sign\n\nByte fields take the modifiers {hex}, {base64} and {json}, \
             e.g. %v{hex}. Numbers take {hex}, {big8} to {big64} and {little8} to {little64}.",
        )
        .examples(&[
            (
                "klog consume orders -e -f '%p %o %k: %s\\n'",
                "Print all records with partition, offset and key, then exit",
            ),
            ("klog consume orders -o @-1h:end -J", "Print the last hour as JSON lines"),
            (
                "klog consume orders -e --where '.value.total > 10' -K =",
                "Print the key and value of each large order",
            ),
            (
                "klog consume orders --tail 10",
                "Print the ten newest records across all partitions, then wait for more",
            ),
            (
                "klog consume orders -e --jq 'select(.value.total > 10) | .value' --output csv",
                "Export large orders for a spreadsheet",
            ),
            (
                "klog consume orders -s auto --registry http://localhost:8081",
                "Print Avro, Protobuf and JSON Schema records as JSON",
            ),
            ("klog consume prices --last-per-key -K =", "Print the current value of each key"),
            (
                "klog consume --backlog billing -c 10",
                "Print ten records that group 'billing' has not read yet",
            ),
            ("klog consume __consumer_offsets -e", "Print decoded offset commits"),
            (
                "klog consume orders -g billing -c 100",
                "Consume the next 100 records as group 'billing'",
            ),
            (
                "klog consume orders -g billing --exec ./bill.sh --dead-letter orders-dlt",
                "Process each order at least once, and set aside those that keep failing",
            ),
            (
                "klog consume jobs --share workers --exec ./resize.sh -j 4",
                "Process a work queue with four commands at a time",
            ),
        ])
        .acls(&[(Resource::Topic, "read"), (Resource::Group, "read")])
        .scope(Scope::Brokers)
}
