//! The flags of `klog mirror`.

use super::{Verb, many, one, plain, switch};
use crate::cmd;

pub const VERB: Verb = Verb {
    name: "mirror",
    about: "Copy topics, settings, records and the positions of groups to another cluster",
    more: "Partitions, keys, values, headers and timestamps stay as they are; offsets may differ, and what groups committed is \
           translated. A group that is further in the target stays there. What a topic was set in the source is set in the target, \
           too, and with --follow also what is changed or taken back later; settings that the target alone has stay, and so do its \
           defaults, with a warning where they keep less. Those that it does not know are left out with a warning, as is a retention, \
           compaction lag or cleanup policy by which a topic that has records in the target at the start might lose them. A run goes \
           on where the last one to this target ended: its positions are those of a group in the source (targets that share a cluster \
           id, as those of one container image do, need a --name each). A topic that the target does not have any more, or that was \
           made again there, is mirrored from its start, and so is a partition that has lost records there, behind those that it still \
           has. Where that happens during a run, the run ends and the next one does it; --follow ends for lost records only. With \
           --follow, a topic that is deleted in the source stays in the target, and a source that is away is waited for. Records that \
           the source deletes before they are mirrored are told. After a run that was killed, some records may come twice. A record \
           that the target refuses ends the run, and the next one goes on with it. A topic with message.timestamp.type=LogAppendTime \
           gives records the time at which the target gets them.\n\n\
           FROM and TO may be names of profiles: then the properties of each are for its side alone, such as the login that only one \
           of them wants. -X and --profile go for both sides.",
    examples: &[
        ("klog mirror old:9092 new:9092 --groups '.*'", "everything that is there, once"),
        ("klog mirror old:9092 new:9092 -t orders --follow", "one topic, until it is stopped"),
        ("klog mirror localhost:9092 prod", "to the brokers of profile prod, with its login"),
    ],
    flags: &[
        plain("from", "FROM", "Brokers of the source: host:port,…, or a profile").required(),
        plain("to", "TO", "Brokers of the target, or a profile").required(),
        many("topic", "TOPIC", "Only this topic [default: all but the brokers' own]").short('t').named(),
        switch("regex", "Topics are regular expressions, each matching a whole name").short('r'),
        many("groups", "REGEX", "Also what these groups committed"),
        one(
            "name",
            "GROUP",
            "The group that holds the mirror's positions in the source [default: klog-mirror-ID, with the target's cluster id]",
        )
        .named(),
        one("replicas", "N", "Replicas of topics that are made [default: the target's]"),
        switch("follow", "Go on with what comes"),
        switch("dry-run", "Only show what would be mirrored"),
    ],
    verbs: &[],
    run: Some(cmd::mirror::run),
};
