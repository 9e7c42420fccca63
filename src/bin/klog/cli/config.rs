//! The flags of `klog config` and `klog profile`.

use super::{Flag, Live, Verb, one, plain, plains, switch};
use crate::cmd::{config, profile};

const BROKER: Flag = one("broker", "ID", "Only this broker");
const DRY: Flag = switch("dry-run", "Validate the change without making it");
const KEYS: Flag = plains("key", "KEY", "Config keys");

pub const CONFIG: Verb = Verb {
    name: "config",
    about: "Show and change broker configs",
    more: "For topic configs, use 'klog topic config'.",
    examples: &[
        ("klog config get log.retention.ms", "Show the value and its source on each broker"),
        ("klog config set log.retention.ms=86400000", "Set the default retention to one day, without a restart"),
    ],
    flags: &[],
    verbs: &[
        Verb {
            name: "get",
            about: "Show each broker's config values and their sources",
            more: "Without KEY, configs that have Kafka's default value are shown only with -v.",
            examples: &[("klog config get log.retention.ms", "Show the value and its source on each broker")],
            flags: &[KEYS, BROKER],
            verbs: &[],
            run: Some(config::get),
        },
        Verb {
            name: "describe",
            about: "Show configs with their descriptions and all their sources",
            more: "",
            examples: &[("klog config describe num.io.threads", "Show what a config does and whether it is dynamic")],
            flags: &[KEYS, BROKER],
            verbs: &[],
            run: Some(config::describe),
        },
        Verb {
            name: "set",
            about: "Set dynamic broker configs",
            more: "Without --broker, sets the cluster-wide default. Brokers reject configs that can only be set at startup.",
            examples: &[("klog config set log.retention.ms=3600000 --broker 1", "Set the default retention to one hour on broker 1")],
            flags: &[plains("value", "KEY=VALUE", "Config keys and values").required(), BROKER, DRY],
            verbs: &[],
            run: Some(config::set),
        },
        Verb {
            name: "unset",
            about: "Remove dynamic broker configs",
            more: "",
            examples: &[("klog config unset log.retention.ms --broker 1", "Remove the override on broker 1")],
            flags: &[KEYS.required(), BROKER, DRY],
            verbs: &[],
            run: Some(config::unset),
        },
    ],
    run: None,
};

const PROFILE_NAME: Flag = plain("name", "NAME", "Profile name").live(Live::Profiles);

pub const PROFILE: Verb = Verb {
    name: "profile",
    about: "Manage connection profiles (brokers and client properties)",
    more: "Profiles are stored in $XDG_CONFIG_HOME/klog/config.yaml (by default under ~/.config). Commands use the profile given by \
           --profile, or else the current profile. -b overrides the brokers of either, and KLOG_BROKERS overrides the current \
           profile.\n\n\
           A profile's properties, including its password, are used only with its own brokers. To use them with other brokers, pass \
           both -b and --profile.",
    examples: &[
        ("klog profile set prod -b k1:9092,k2:9092 -X client.id=me", "Create or update the profile 'prod'"),
        ("klog profile use prod", "Use 'prod' by default"),
    ],
    flags: &[],
    verbs: &[
        Verb {
            name: "list",
            about: "List profiles",
            more: "",
            examples: &[("klog profile list --no-headers | cut -f1", "Print only the names")],
            flags: &[],
            verbs: &[],
            run: Some(profile::list),
        },
        Verb {
            name: "set",
            about: "Create or update a profile from -b, -F and -X",
            more: "The properties in the -F file are copied into the profile. If the file names different brokers, the profile's \
                   previous properties are removed. Unsupported properties in the file are reported and ignored. The file's group.id, \
                   group.instance.id and enable.auto.commit are ignored too, because they belong to another application.",
            examples: &[
                ("klog profile set prod -b k1:9092,k2:9092 -X client.id=me", "Create or update the profile 'prod'"),
                ("klog profile set cloud -F client.properties", "Import brokers and credentials from a Kafka or kcat config file"),
            ],
            flags: &[PROFILE_NAME.required()],
            verbs: &[],
            run: Some(profile::set),
        },
        Verb {
            name: "properties",
            about: "List the client properties that -X accepts",
            more: "The environment variable KLOG_SASL_PASSWORD sets sasl.password without exposing it in the process list. With \
                   OAUTHBEARER it holds the token, or the client secret if none is set.",
            examples: &[("klog profile properties | grep ssl", "List the TLS properties")],
            flags: &[],
            verbs: &[],
            run: Some(profile::properties),
        },
        Verb {
            name: "unset",
            about: "Remove properties from a profile",
            more: "",
            examples: &[("klog profile unset prod client.id", "Go back to the default client ID")],
            flags: &[PROFILE_NAME.required(), plains("key", "KEY", "Client property names").required()],
            verbs: &[],
            run: Some(profile::unset),
        },
        Verb {
            name: "use",
            about: "Set the current profile, or clear it if NAME is omitted",
            more: "",
            examples: &[("klog profile use prod", "Use 'prod' by default")],
            flags: &[PROFILE_NAME],
            verbs: &[],
            run: Some(profile::use_it),
        },
        Verb {
            name: "delete",
            about: "Delete a profile",
            more: "",
            examples: &[("klog profile delete prod -y", "Delete the profile without confirmation")],
            flags: &[
                PROFILE_NAME.required(),
                switch("yes", "Do not ask for confirmation").short('y'),
                switch("dry-run", "Only check that the profile exists"),
            ],
            verbs: &[],
            run: Some(profile::delete),
        },
    ],
    run: None,
};
