//! Suggests the subcommand that another word, or a subcommand without its nodes, was meant to be.

use clap::Command;

/// Words that other tools use for the same action.
const SYNONYMS: &[&[&str]] = &[
    &["delete", "rm", "remove", "del", "destroy", "drop"],
    &["create", "up", "add", "new", "make", "init"],
    &["describe", "get", "status", "info", "show", "inspect"],
    &["list", "ps"],
    &["set", "alter", "update", "edit"],
    &["down", "shutdown"],
    &["trim", "purge", "truncate", "delete-records"],
    &["grow", "add-partitions", "resize"],
    &["reset", "seek", "reset-offsets"],
    &["health", "check"],
];

/// Subcommands that need nodes, each with the one that does the same to a whole cluster.
const FOR_WHOLE_CLUSTER: [(&str, &str, &str); 2] =
    [("klog cluster stop", "down", "stops"), ("klog cluster start", "up", "starts")];

/// Returns a question that names the subcommands of `parent` that mean the same as `typed`.
pub fn for_unknown(parent: &Command, command_name: &str, typed: &str) -> Option<String> {
    let words = SYNONYMS.iter().find(|words| words.contains(&typed))?;
    let existing = words.iter().filter(|word| parent.find_subcommand(word).is_some());
    let quoted: Vec<String> = existing.map(|word| format!("'{command_name} {word}'")).collect();
    (!quoted.is_empty()).then(|| format!("did you mean {}?", quoted.join(" or ")))
}

/// Returns a question for a subcommand that lacks its required arguments.
pub fn for_missing_arguments(command_name: &str) -> Option<String> {
    let (_, other, verb) = FOR_WHOLE_CLUSTER.iter().find(|(name, ..)| *name == command_name)?;
    Some(format!(
        "did you mean 'klog cluster {other}', which {verb} the whole cluster? If not, name a \
         node, as in '{command_name} 2'"
    ))
}
