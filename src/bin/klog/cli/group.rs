//! The flags of `klog group`.

use super::{Flag, Live, Verb, many, one, plain, plains, switch};
use crate::cmd::group;

const YES: Flag = switch("yes", "Do not ask").short('y');
const DRY: Flag = switch("dry-run", "Only show what would be done");
const GROUP: Flag = plain("group", "GROUP", "The group").live(Live::Groups).required();
const GROUPS: Flag = plains("group", "GROUP", "Groups").live(Live::Groups);
const REGEX: Flag = switch("regex", "The names are regular expressions, each matching a whole name").short('r');

pub const VERB: Verb = Verb {
    name: "group",
    about: "Show consumer groups, and move or delete what they committed",
    more: "",
    examples: &[
        ("klog group describe billing", "members, and how far each partition is behind"),
        ("klog group reset billing --to @-1h --dry-run", "what going back an hour would mean"),
    ],
    flags: &[],
    verbs: &[LIST, DESCRIBE, RESET, EXPORT, DELETE, FORGET, KICK],
    run: None,
};

const LIST: Verb = Verb {
    name: "list",
    about: "List groups with state, members and lag",
    more: "",
    examples: &[("klog group list --names --no-headers", "a name a line")],
    flags: &[GROUPS, REGEX, switch("names", "Only their names: nothing else is asked for")],
    verbs: &[],
    run: Some(group::list::run),
};

const DESCRIBE: Verb = Verb {
    name: "describe",
    about: "Show members, assignments, committed offsets and lag",
    more: "Lag counts the offsets up to where a reader of committed transactions can read now: also those of markers, of aborted records and \
           of what compaction took. It is - where that is not known.",
    examples: &[("klog group describe billing --watch", "the lag, while it changes")],
    flags: &[GROUPS.required(), REGEX, switch("watch", "Show it again every two seconds")],
    verbs: &[],
    run: Some(group::describe::run),
};

const RESET: Verb = Verb {
    name: "reset",
    about: "Move what a group committed",
    more: "The plan is shown first. A group with members is refused: they would not notice. Without -t, a place in the log is for \
           all partitions of the topics in which it has committed, unless it is a mirror's or a copy's.\n\n\
           --to earliest, latest, current, N, +N and -N (from where it is now), @TIME, file:FILE (topic,partition,offset a line, \
           as klog group export or a spreadsheet writes them; of lines that begin with a group's name, those of GROUP) or group:OTHER (what another \
           group committed). A date or time without an offset is local (TZ). A time more than a day ahead is refused.",
    examples: &[("klog group reset billing --to earliest -t orders:0,1 -y", "two partitions of one topic from the start")],
    flags: &[
        GROUP,
        one("to", "WHERE", "Where to").required(),
        many("topic", "TOPIC[:N,…]", "Only this topic, or these partitions of it [default: all that the group committed]")
            .short('t')
            .live(Live::Topics),
        YES,
        DRY,
    ],
    verbs: &[],
    run: Some(group::reset::run),
};

const EXPORT: Verb = Verb {
    name: "export",
    about: "Write what a group committed as topic,partition,offset",
    more: "",
    examples: &[("klog group export billing > billing.csv", "for klog group reset billing --to file:billing.csv")],
    flags: &[GROUP],
    verbs: &[],
    run: Some(group::export::run),
};

const DELETE: Verb = Verb {
    name: "delete",
    about: "Delete groups without members, with all they committed",
    more: "",
    examples: &[("klog group delete -r 'test-.*' --dry-run", "which groups that would be")],
    flags: &[GROUPS.required(), REGEX, YES, DRY],
    verbs: &[],
    run: Some(group::remove::delete),
};

const FORGET: Verb = Verb {
    name: "forget",
    about: "Delete what a group committed for topics that it does not read now",
    more: "",
    examples: &[("klog group forget billing old-orders -y", "a topic that it reads no more")],
    flags: &[GROUP, plains("topic", "TOPIC", "Topics").live(Live::Topics).required(), YES, DRY],
    verbs: &[],
    run: Some(group::remove::forget),
};

const KICK: Verb = Verb {
    name: "kick",
    about: "Put members out of a group: others get their partitions",
    more: "A member that still runs joins again.",
    examples: &[("klog group kick billing --all -y", "everybody joins anew")],
    flags: &[GROUP, plains("member", "MEMBER", "Member ids, static ids or client ids"), switch("all", "All members"), YES, DRY],
    verbs: &[],
    run: Some(group::remove::kick),
};
