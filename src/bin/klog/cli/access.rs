//! The flags of `klog user`, `klog quota` and `klog acl`.

use super::{Flag, Live, Verb, many, one, plain, plains, switch};
use crate::cmd::{acl, quota, user};

const NAME: Flag = plain("user", "USER", "User name").required();
const MECHANISM: Flag =
    one("mechanism", "NAME", "SCRAM-SHA-256 or SCRAM-SHA-512 [default: both]").choices(&["SCRAM-SHA-256", "SCRAM-SHA-512"]);
const ITERATIONS: Flag = one("iterations", "N", "SCRAM iteration count, 4096 to 16384\nDefaults to the user's current count, or 4096.");
const FROM_STDIN: Flag = switch("password-stdin", "Read the password from the first line of stdin");
const YES: Flag = switch("yes", "Do not ask for confirmation").short('y');
const DRY: Flag = switch("dry-run", "Validate the change without making it");
/// Brokers have no trial for these.
const SHOW: Flag = switch("dry-run", "Show the changes without making them");

const PASSWORD: &str = "The password comes from stdin (--password-stdin), KLOG_NEW_PASSWORD or a prompt. Only a salted hash is sent to \
                        the brokers.";

pub const USER: Verb = Verb {
    name: "user",
    about: "Manage SCRAM users",
    more: "",
    examples: &[("klog user create alice", "Create a user, prompting for the password"), ("klog user list", "List all users")],
    flags: &[],
    verbs: &[
        Verb {
            name: "list",
            about: "List users with their SCRAM mechanisms and iteration counts",
            more: "",
            examples: &[("klog user list", "List all users")],
            flags: &[plains("user", "USER", "User names [default: all]")],
            verbs: &[],
            run: Some(user::list),
        },
        Verb {
            name: "create",
            about: "Create a user",
            more: PASSWORD,
            examples: &[("pass show alice | klog user create alice --password-stdin", "Read the password from a password manager")],
            flags: &[NAME, MECHANISM, ITERATIONS, FROM_STDIN],
            verbs: &[],
            run: Some(user::create),
        },
        Verb {
            name: "password",
            about: "Change a user's password",
            more: PASSWORD,
            examples: &[("klog user password alice --password-stdin < secret", "Read the new password from a file")],
            flags: &[NAME, MECHANISM, ITERATIONS, FROM_STDIN],
            verbs: &[],
            run: Some(user::password),
        },
        Verb {
            name: "delete",
            about: "Delete users, or their credentials for one mechanism",
            more: "The users' ACLs and quotas are kept. Their open connections stay authenticated until they must re-authenticate, \
                   which brokers require only if connections.max.reauth.ms is set.",
            examples: &[("klog user delete alice --dry-run", "Show which credentials would be deleted")],
            flags: &[plains("user", "USER", "User names").required(), MECHANISM, YES, SHOW],
            verbs: &[],
            run: Some(user::delete),
        },
    ],
    run: None,
};

const OF_USER: Flag = one("user", "NAME", "Quota for this user");
const OF_CLIENT: Flag = one("client-id", "NAME", "Quota for this client ID");
const OF_IP: Flag = one("ip", "ADDRESS", "Quota for this IP address");
const OF_USERS: Flag = switch("user-defaults", "Default quota for users without their own");
const OF_CLIENTS: Flag = switch("client-defaults", "Default quota for client IDs without their own");
const OF_IPS: Flag = switch("ip-defaults", "Default quota for IP addresses without their own");

pub const QUOTA: Verb = Verb {
    name: "quota",
    about: "Manage client quotas",
    more: "Quota keys:\n\
           producer_byte_rate        bytes produced per second\n\
           consumer_byte_rate        bytes fetched per second\n\
           request_percentage        percentage of one thread's time\n\
           controller_mutation_rate  partitions created or deleted per second\n\
           connection_creation_rate  connections per second (IP addresses only)\n\n\
           Quotas apply per broker. If several match a client, the most specific wins: user and client ID together, then user, then \
           client ID. As in Kafka, rates are measured over the last 11 s, so a client can exceed its quota if a single request uses \
           several seconds of it.",
    examples: &[
        ("klog quota set --user alice producer_byte_rate=1048576", "Limit alice to producing 1 MiB/s"),
        ("klog quota set --client-defaults request_percentage=200", "Limit each client ID to the time of two threads"),
    ],
    flags: &[],
    verbs: &[
        Verb {
            name: "list",
            about: "List quotas",
            more: "",
            examples: &[("klog quota list --client-id batch", "Show the quotas of one client ID")],
            flags: &[OF_USER, OF_USERS, OF_CLIENT, OF_CLIENTS, OF_IP, OF_IPS],
            verbs: &[],
            run: Some(quota::list),
        },
        Verb {
            name: "set",
            about: "Set quotas",
            more: "",
            examples: &[(
                "klog quota set producer_byte_rate=1048576 --client-id batch",
                "Limit the client ID 'batch' to producing 1 MiB/s",
            )],
            flags: &[
                plains("limit", "KEY=VALUE", "Quota keys and values\n'klog quota --help' lists the keys.").required(),
                OF_USER,
                OF_USERS,
                OF_CLIENT,
                OF_CLIENTS,
                OF_IP,
                OF_IPS,
                DRY,
            ],
            verbs: &[],
            run: Some(quota::set),
        },
        Verb {
            name: "remove",
            about: "Remove quotas",
            more: "",
            examples: &[("klog quota remove --client-id batch", "Remove all quotas of one client ID")],
            flags: &[plains("limit", "KEY", "Quota keys [default: all]"), OF_USER, OF_USERS, OF_CLIENT, OF_CLIENTS, OF_IP, OF_IPS, DRY],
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
const OPERATION: Flag = plains("operation", "OPERATION", "Operations, e.g. read, write, describe or all").choices(OPERATIONS);
const WHO: Flag = many("user", "NAME", "User name, or '*' for all users (repeatable)").named();
const TOPIC: Flag = many("topic", "TOPIC", "Topic name or 'PREFIX*' (repeatable)").short('t').live(Live::Topics);
const GROUP: Flag = many("group", "GROUP", "Consumer group ID or 'PREFIX*' (repeatable)").short('g').live(Live::Groups);
const TXN_ID: Flag = many("txn-id", "ID", "Transactional ID or 'PREFIX*' (repeatable)").named();
const CLUSTER: Flag = switch("cluster", "The cluster resource");
const FROM: Flag = one("from", "ADDRESS", "Client IP address [default: any]");

pub const ACL: Verb = Verb {
    name: "acl",
    about: "Manage access control lists (ACLs)",
    more: "ACLs are enforced only if the brokers have an authorizer (authorizer.class.name). By default it denies everything that no \
           ACL allows. Deny ACLs take precedence over allow ACLs. Allowing read, write, delete or alter also allows describe, and \
           allowing alter-configs also allows describe-configs.\n\n\
           A topic, group or transactional ID that ends in * is a prefix pattern. * alone matches every resource of that type, or every \
           user. If another client created an ACL whose literal name ends in *, that character is shown as \\*; write it the same way \
           to remove the ACL.",
    examples: &[
        ("klog acl add read --user alice --topic orders --group billing", "Allow alice to consume 'orders' in the group 'billing'"),
        ("klog acl add write create --user bob --topic 'logs-*'", "Allow bob to create and produce to topics that start with 'logs-'"),
        ("klog acl list --topic orders", "List the ACLs that apply to a topic"),
    ],
    flags: &[],
    verbs: &[
        Verb {
            name: "list",
            about: "List ACLs",
            more: "A resource filter lists every ACL that applies to the resource, including prefixed and wildcard ACLs. --user also \
                   lists the ACLs for all users.",
            examples: &[("klog acl list --user alice", "List the ACLs that apply to alice")],
            flags: &[WHO, TOPIC, GROUP, TXN_ID, CLUSTER],
            verbs: &[],
            run: Some(acl::list),
        },
        Verb {
            name: "add",
            about: "Add ACLs that allow or deny operations",
            more: "Adds one ACL for each combination of user, resource and operation that is valid for the resource. For example, 'read \
                   --topic orders --group billing' adds two ACLs per user.",
            examples: &[
                ("klog acl add read --user alice --topic orders --group billing", "Allow alice to consume 'orders' in the group 'billing'"),
                ("klog acl add all --user '*' --topic secret --deny --from 10.0.0.7", "Deny all access to a topic from one IP address"),
            ],
            flags: &[
                OPERATION.required(),
                WHO,
                TOPIC,
                GROUP,
                TXN_ID,
                CLUSTER,
                FROM,
                switch("deny", "Deny the operations instead of allowing them"),
                SHOW,
            ],
            verbs: &[],
            run: Some(acl::add),
        },
        Verb {
            name: "remove",
            about: "Remove ACLs",
            more: "Removes every ACL that matches the filters exactly. Omitted filters match anything.",
            examples: &[("klog acl remove --user alice", "Remove all of alice's ACLs")],
            flags: &[
                OPERATION,
                WHO,
                TOPIC,
                GROUP,
                TXN_ID,
                CLUSTER,
                FROM,
                switch("deny", "Remove only deny ACLs"),
                switch("all", "Remove all ACLs"),
                YES,
                switch("dry-run", "Show the matching ACLs without removing them"),
            ],
            verbs: &[],
            run: Some(acl::remove),
        },
    ],
    run: None,
};
