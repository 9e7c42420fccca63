//! The flags of `klog mirror`.

use super::{Verb, many, one, plain, switch};
use crate::cmd;

pub const VERB: Verb = Verb {
    name: "mirror",
    about: "Copy topics, configs and group offsets to another cluster",
    more: "Records:\n\
           Partitions, keys, values, headers and timestamps are preserved, but offsets may differ. A target topic with \
           message.timestamp.type=LogAppendTime overwrites timestamps. Records that the source deletes before they are mirrored are \
           reported.\n\n\
           Configs:\n\
           Topic config overrides are copied, and --follow also copies later changes and removals. The target keeps its other overrides \
           and its defaults, with a warning if they retain less data. Configs that the target does not support are skipped with a \
           warning. So is a retention, compaction lag or cleanup policy that could delete records that the target topic held when the \
           run started.\n\n\
           Resuming:\n\
           Progress is committed to a consumer group on the source, and each run resumes where the last run to the same target stopped. \
           Records may be duplicated after a run is killed. If the target rejects a record, the run fails and the next run retries that \
           record.\n\n\
           Data loss on the target:\n\
           A topic that was deleted or recreated on the target is mirrored again from the start. So is a partition that lost records \
           there; the records are appended after those that remain. If this happens during a run, the run stops and the next one \
           recovers. With --follow, only lost records stop the run.\n\n\
           Authentication:\n\
           Use profile names for FROM and TO to give each cluster its own credentials and client properties. -X and --profile apply to \
           both clusters.",
    examples: &[
        ("klog mirror old:9092 new:9092 --groups '.*'", "Copy all topics and committed offsets, then exit"),
        ("klog mirror old:9092 new:9092 -t orders --follow", "Mirror one topic continuously"),
        ("klog mirror localhost:9092 prod", "Mirror to the profile 'prod', using its credentials"),
    ],
    flags: &[
        plain("from", "FROM", "Source brokers (HOST:PORT,…) or profile name").required(),
        plain("to", "TO", "Target brokers (HOST:PORT,…) or profile name").required(),
        many("topic", "TOPIC", "Mirror only this topic (repeatable)\nDefaults to all topics except internal ones.").short('t').named(),
        switch("regex", "Treat topic names as regular expressions\nEach must match a whole name.").short('r'),
        many(
            "groups",
            "REGEX",
            "Also copy the committed offsets of matching groups\n\
             Offsets are translated for the target. A group that is already further ahead there is not moved back. Can be repeated.",
        ),
        one(
            "name",
            "GROUP",
            "Source consumer group that stores the progress\n\
             Defaults to klog-mirror-ID, where ID is the target's cluster ID. Targets that share a cluster ID, such as containers from \
             one image, each need their own name.",
        )
        .named(),
        one("replicas", "N", "Replication factor of new topics\nDefaults to the target's default.replication.factor."),
        switch(
            "follow",
            "Keep mirroring new records\nWaits if the source is unavailable. Topics deleted on the source are kept on the target.",
        ),
        switch("dry-run", "Show what would be mirrored"),
    ],
    verbs: &[],
    run: Some(cmd::mirror::run),
};
