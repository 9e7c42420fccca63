//! The flags of `klog config` and `klog profile`.

use super::{Flag, Live, Verb, one, plain, plains, switch};
use crate::cmd::{config, profile};

const BROKER: Flag = one("broker", "ID", "Of this broker alone");
const DRY: Flag = switch("dry-run", "Only check whether it could be done");
const KEYS: Flag = plains("key", "KEY", "Settings");

pub const CONFIG: Verb = Verb {
    name: "config",
    about: "Show and change the settings of brokers",
    more: "Settings of topics: klog topic config.",
    examples: &[
        ("klog config get log.retention.ms", "what each broker has, and from where"),
        ("klog config set log.retention.ms=86400000", "for all brokers, while they run"),
    ],
    flags: &[],
    verbs: &[
        Verb {
            name: "get",
            about: "Show settings of every broker and where their values come from",
            more: "Without KEY, settings that have Kafka's default are shown with -v only.",
            examples: &[("klog config get log.retention.ms", "what each broker has, and from where")],
            flags: &[KEYS, BROKER],
            verbs: &[],
            run: Some(config::get),
        },
        Verb {
            name: "describe",
            about: "Show settings with every place that gives them a value, and what they are for",
            more: "",
            examples: &[("klog config describe num.io.threads", "what it is for, and whether it can change now")],
            flags: &[KEYS, BROKER],
            verbs: &[],
            run: Some(config::describe),
        },
        Verb {
            name: "set",
            about: "Give settings a value while the brokers run",
            more: "Without --broker it is the default of all brokers. What only counts at the start of a broker is refused by it.",
            examples: &[("klog config set log.retention.ms=3600000 --broker 1", "one broker keeps an hour")],
            flags: &[plains("value", "KEY=VALUE", "Settings and values").required(), BROKER, DRY],
            verbs: &[],
            run: Some(config::set),
        },
        Verb {
            name: "unset",
            about: "Take values back that were set while the brokers run",
            more: "",
            examples: &[("klog config unset log.retention.ms --broker 1", "as the others do")],
            flags: &[KEYS.required(), BROKER, DRY],
            verbs: &[],
            run: Some(config::unset),
        },
    ],
    run: None,
};

const PROFILE_NAME: Flag = plain("name", "NAME", "The profile").live(Live::Profiles);

pub const PROFILE: Verb = Verb {
    name: "profile",
    about: "Keep brokers and client properties under a name",
    more: "Profiles are in $XDG_CONFIG_HOME/klog/config.yaml (or ~/.config). A verb uses the one that --profile names, else the \
           current one; -b comes before it, and KLOG_BROKERS before the current one. The properties of a profile, and with them its password, are for its own \
           brokers; only with both -b and --profile they are used with others.",
    examples: &[
        ("klog profile set prod -b k1:9092,k2:9092 -X client.id=me", "a profile, made or changed"),
        ("klog profile use prod", "for every verb from now on"),
    ],
    flags: &[],
    verbs: &[
        Verb {
            name: "list",
            about: "List profiles",
            more: "",
            examples: &[("klog profile list --no-headers | cut -f1", "only the names")],
            flags: &[],
            verbs: &[],
            run: Some(profile::list),
        },
        Verb {
            name: "set",
            about: "Make a profile of -b, -F and -X, or change what they name",
            more: "What the file of -F says is copied; where it names other brokers, the profile begins anew. \
                   Properties that klog does not have are named and not used, as with every verb; nor are \
                   group.id, group.instance.id and enable.auto.commit, which are about another program.",
            examples: &[
                ("klog profile set prod -b k1:9092,k2:9092 -X client.id=me", "a profile, made or changed"),
                ("klog profile set cloud -F client.properties", "brokers and login that Kafka's tools or kcat have already"),
            ],
            flags: &[PROFILE_NAME.required()],
            verbs: &[],
            run: Some(profile::set),
        },
        Verb {
            name: "properties",
            about: "List the properties of clients, for -X",
            more: "KLOG_SASL_PASSWORD in the environment is sasl.password (under OAUTHBEARER the token, or the client's secret where none is set), where other users of the machine do not see it.",
            examples: &[("klog profile properties | grep ssl", "how brokers are trusted")],
            flags: &[],
            verbs: &[],
            run: Some(profile::properties),
        },
        Verb {
            name: "unset",
            about: "Take properties out of a profile",
            more: "",
            examples: &[("klog profile unset prod client.id", "the default again")],
            flags: &[PROFILE_NAME.required(), plains("key", "KEY", "Properties").required()],
            verbs: &[],
            run: Some(profile::unset),
        },
        Verb {
            name: "use",
            about: "Make a profile the current one; without NAME, none",
            more: "",
            examples: &[("klog profile use prod", "for every verb from now on")],
            flags: &[PROFILE_NAME],
            verbs: &[],
            run: Some(profile::use_it),
        },
        Verb {
            name: "delete",
            about: "Delete a profile",
            more: "",
            examples: &[("klog profile delete prod -y", "forget it")],
            flags: &[PROFILE_NAME.required(), switch("yes", "Do not ask").short('y'), switch("dry-run", "Only check whether it is there")],
            verbs: &[],
            run: Some(profile::delete),
        },
    ],
    run: None,
};
