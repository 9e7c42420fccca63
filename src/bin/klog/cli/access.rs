//! The flags of `klog user`, `klog quota` and `klog acl`.

use super::{Flag, Live, Verb, many, one, plain, plains, switch};
use crate::cmd::{acl, quota, user};

const NAME: Flag = plain("user", "USER", "The user").required();
const MECHANISM: Flag = one("mechanism", "NAME", "Of this mechanism alone [default: both]").choices(&["SCRAM-SHA-256", "SCRAM-SHA-512"]);
const ITERATIONS: Flag = one("iterations", "N", "How often the password is stretched, 4096 to 16384 [default: as before, else 4096]");
const FROM_STDIN: Flag = switch("password-stdin", "Read the password from the first line of stdin");
const YES: Flag = switch("yes", "Do not ask").short('y');
const DRY: Flag = switch("dry-run", "Only check whether it could be done");
/// Brokers have no trial for these.
const SHOW: Flag = switch("dry-run", "Only show what would be done");

const PASSWORD: &str = "The password is asked for on the terminal, or taken from KLOG_NEW_PASSWORD or from stdin (--password-stdin). \
                        Brokers get it salted and stretched, never as it is.";

pub const USER: Verb = Verb {
    name: "user",
    about: "Make and remove the users that log in with SCRAM",
    more: "",
    examples: &[("klog user create alice", "asks for her password"), ("klog user list", "who can log in")],
    flags: &[],
    verbs: &[
        Verb {
            name: "list",
            about: "List users and how their passwords are kept",
            more: "",
            examples: &[("klog user list", "who can log in")],
            flags: &[plains("user", "USER", "Users [default: all]")],
            verbs: &[],
            run: Some(user::list),
        },
        Verb {
            name: "create",
            about: "Make a user",
            more: PASSWORD,
            examples: &[("pass show alice | klog user create alice --password-stdin", "with a password from elsewhere")],
            flags: &[NAME, MECHANISM, ITERATIONS, FROM_STDIN],
            verbs: &[],
            run: Some(user::create),
        },
        Verb {
            name: "password",
            about: "Give a user another password",
            more: PASSWORD,
            examples: &[("klog user password alice --password-stdin < secret", "as a script does it")],
            flags: &[NAME, MECHANISM, ITERATIONS, FROM_STDIN],
            verbs: &[],
            run: Some(user::password),
        },
        Verb {
            name: "delete",
            about: "Remove users, or one of their credentials",
            more: "Their rules (klog acl) and quotas stay. So do connections over which they have logged in, until these have to log in again, \
                   which brokers ask for where connections.max.reauth.ms is set.",
            examples: &[("klog user delete alice --dry-run", "what would be taken away")],
            flags: &[plains("user", "USER", "Users").required(), MECHANISM, YES, SHOW],
            verbs: &[],
            run: Some(user::delete),
        },
    ],
    run: None,
};

const OF_USER: Flag = one("user", "NAME", "Of this user");
const OF_CLIENT: Flag = one("client-id", "NAME", "Of clients that name themselves so");
const OF_IP: Flag = one("ip", "ADDRESS", "Of clients from this address");
const OF_USERS: Flag = switch("user-defaults", "Of all users without a quota of their own");
const OF_CLIENTS: Flag = switch("client-defaults", "Of all client ids without a quota of their own");
const OF_IPS: Flag = switch("ip-defaults", "Of all addresses without a quota of their own");

pub const QUOTA: Verb = Verb {
    name: "quota",
    about: "Limit how much clients may ask of the brokers",
    more: "Limits by Kafka's names: producer_byte_rate and consumer_byte_rate (bytes a second), request_percentage (of one thread's time), \
           controller_mutation_rate (partitions made or deleted a second); of addresses connection_creation_rate.\n\n\
           They hold on each broker. Of several that fit a client the most special counts: user and client id together, then the user, \
           then the client id. As in Kafka a rate is taken over the last 11 s: a client whose single requests are worth seconds of its \
           quota gets more than that.",
    examples: &[
        ("klog quota set --user alice producer_byte_rate=1048576", "1 MiB a second"),
        ("klog quota set --client-defaults request_percentage=200", "two threads for each client id"),
    ],
    flags: &[],
    verbs: &[
        Verb {
            name: "list",
            about: "List quotas",
            more: "",
            examples: &[("klog quota list --client-id batch", "what one client is allowed")],
            flags: &[OF_USER, OF_USERS, OF_CLIENT, OF_CLIENTS, OF_IP, OF_IPS],
            verbs: &[],
            run: Some(quota::list),
        },
        Verb {
            name: "set",
            about: "Set quotas",
            more: "",
            examples: &[("klog quota set producer_byte_rate=1048576 --client-id batch", "a mebibyte a second")],
            flags: &[plains("limit", "KEY=VALUE", "Limits").required(), OF_USER, OF_USERS, OF_CLIENT, OF_CLIENTS, OF_IP, OF_IPS, DRY],
            verbs: &[],
            run: Some(quota::set),
        },
        Verb {
            name: "remove",
            about: "Take quotas away",
            more: "",
            examples: &[("klog quota remove --client-id batch", "all of its limits")],
            flags: &[plains("limit", "KEY", "Limits [default: all]"), OF_USER, OF_USERS, OF_CLIENT, OF_CLIENTS, OF_IP, OF_IPS, DRY],
            verbs: &[],
            run: Some(quota::remove),
        },
    ],
    run: None,
};

/// All that can stand in an access rule.
const OPERATIONS: &[&str] = &[
    "all",
    "read",
    "write",
    "create",
    "delete",
    "alter",
    "describe",
    "cluster-action",
    "describe-configs",
    "alter-configs",
    "idempotent-write",
    "two-phase-commit",
];
const OPERATION: Flag = plains("operation", "OPERATION", "What they may do").choices(OPERATIONS);
const WHO: Flag = many("user", "NAME", "The user; '*' is everybody").named();
const TOPIC: Flag = many("topic", "TOPIC", "This topic").short('t').live(Live::Topics);
const GROUP: Flag = many("group", "GROUP", "This consumer group").short('g').live(Live::Groups);
const TXN_ID: Flag = many("txn-id", "ID", "This transactional id").named();
const CLUSTER: Flag = switch("cluster", "The cluster itself");
const FROM: Flag = one("from", "ADDRESS", "When they call from this address [default: any]");

pub const ACL: Verb = Verb {
    name: "acl",
    about: "Say who may do what with topics, groups and the cluster",
    more: "Rules count where the brokers have an authorizer (authorizer.class.name); there, who has no rights may do nothing. \
           The name of a topic, group or transactional id that ends in * stands for all that begin so; * alone is all there are, and as a \
           user everybody. Where another client has ended a whole name with a star, that is shown and removed as \\*.\n\n\
           To read, write, delete or alter is also to describe, and to alter-configs is also to describe-configs. What is denied stays denied, \
           whatever else is allowed.",
    examples: &[
        ("klog acl add read --user alice --topic orders --group billing", "alice consumes orders in the group billing"),
        ("klog acl add write create --user bob --topic 'logs-*'", "bob writes to topics that begin with logs-, and makes them"),
        ("klog acl list --topic orders", "who may do what with a topic"),
    ],
    flags: &[],
    verbs: &[
        Verb {
            name: "list",
            about: "List access rules",
            more: "With a topic, group or the like all rules that count for it, also those of its beginning and those for all; with a user also \
                   those for everybody.",
            examples: &[("klog acl list --user alice", "what alice may do")],
            flags: &[WHO, TOPIC, GROUP, TXN_ID, CLUSTER],
            verbs: &[],
            run: Some(acl::list),
        },
        Verb {
            name: "add",
            about: "Allow something, or deny it",
            more: "Each operation counts for all that it can be done with: `read --topic orders --group billing` is two rules.",
            examples: &[("klog acl add all --user '*' --topic secret --deny --from 10.0.0.7", "nothing of it goes there")],
            flags: &[OPERATION.required(), WHO, TOPIC, GROUP, TXN_ID, CLUSTER, FROM, switch("deny", "Deny it instead"), SHOW],
            verbs: &[],
            run: Some(acl::add),
        },
        Verb {
            name: "remove",
            about: "Remove access rules",
            more: "All that say just what is named, whatever else they say.",
            examples: &[("klog acl remove --user alice", "all that was said of alice")],
            flags: &[
                OPERATION,
                WHO,
                TOPIC,
                GROUP,
                TXN_ID,
                CLUSTER,
                FROM,
                switch("deny", "Only those that deny"),
                switch("all", "All rules"),
                YES,
                switch("dry-run", "Only show which"),
            ],
            verbs: &[],
            run: Some(acl::remove),
        },
    ],
    run: None,
};
